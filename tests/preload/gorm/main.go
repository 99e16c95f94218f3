// This program uses GORM's AutoMigrate and associations on app.db, and knows nothing of Ringlet.
package main

import (
	"errors"
	"fmt"

	"gorm.io/driver/sqlite"
	"gorm.io/gorm"
	"gorm.io/gorm/logger"
)

type Customer struct {
	ID     uint
	Email  string  `gorm:"uniqueIndex;not null"`
	Credit int     `gorm:"default:5;check:credit >= 0"`
	Orders []Order `gorm:"constraint:OnDelete:CASCADE"`
	Tags   []Tag   `gorm:"many2many:customer_tags"`
}

type Order struct {
	ID, CustomerID uint
	Item           string
}

type Tag struct {
	ID   uint
	Name string
}

func must(err error) {
	if err != nil {
		panic(err)
	}
}

func main() {
	db, err := gorm.Open(sqlite.Open("app.db?_foreign_keys=1&_journal_mode=WAL"), &gorm.Config{Logger: logger.Discard})
	must(err)

	// The second migration rebuilds a table that has a row, and the third finds nothing to do.
	type OldCustomer struct {
		ID    uint
		Email string
	}
	must(db.Table("customers").AutoMigrate(&OldCustomer{}))
	must(db.Table("customers").Create(&OldCustomer{Email: "old"}).Error)
	must(db.AutoMigrate(&Customer{}, &Order{}))
	must(db.AutoMigrate(&Customer{}, &Order{}))

	ada := Customer{Email: "ada", Orders: []Order{{Item: "teapot"}}, Tags: []Tag{{Name: "new"}}}
	bob := Customer{Email: "bob", Orders: []Order{{Item: "cup"}}}
	must(db.Create([]*Customer{&ada, &bob}).Error)
	must(db.Model(&ada).Association("Tags").Replace(&Tag{Name: "regular"}))
	must(db.Model(&ada).Association("Orders").Append(&Order{Item: "tea"}))
	must(db.Delete(&bob).Error)

	fmt.Println(db.Create(&Customer{Email: "ada"}).Error, db.Create(&Order{CustomerID: 99}).Error)
	fmt.Println(db.Transaction(func(tx *gorm.DB) error {
		must(tx.Create(&Customer{Email: "undone"}).Error)
		return errors.New("rolled back")
	}))

	var customers []Customer
	must(db.Preload("Orders").Preload("Tags").Find(&customers).Error)
	fmt.Println(customers)
}
