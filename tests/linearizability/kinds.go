package main

import (
	"fmt"
	"strconv"

	"github.com/gocql/gocql"
)

// A kind describes a type of object: its table, how clients write and read it, and how its history is checked.
type kind struct {
	table       string
	write, read func(*client, *Operation) *gocql.Query
	conditional bool // a write returns whether it was applied
	check       func(history []Operation, picture string) string
}

var kindNames = []string{"register", "set", "counter", "bank"}

var kinds = map[string]kind{
	"register": {
		table:       "register (k text PRIMARY KEY, v text)",
		write:       writeRegister,
		read:        selecting("SELECT v FROM register WHERE k = ?", gocql.Consistency(gocql.Serial)),
		conditional: true,
		check:       linearizable(registerModel),
	},
	"set": {
		table: "members (k text, v text, PRIMARY KEY (k, v))",
		write: func(c *client, op *Operation) *gocql.Query {
			op.Value = c.newValue()
			return c.session.Query("INSERT INTO members (k, v) VALUES (?, ?) IF NOT EXISTS", op.Key, op.Value)
		},
		read:        selecting("SELECT v FROM members WHERE k = ?", gocql.Consistency(gocql.Serial)),
		conditional: true,
		check:       grown,
	},
	"counter": {
		table: "counter (k text PRIMARY KEY, v counter)",
		write: func(c *client, op *Operation) *gocql.Query {
			return c.session.Query("UPDATE counter SET v = v + 1 WHERE k = ?", op.Key)
		},
		read:  selecting("SELECT v FROM counter WHERE k = ?", gocql.Quorum),
		check: counted,
	},
	"bank": {
		table: "account (id text PRIMARY KEY, balance int) WITH transactional_mode = 'full'",
		write: writeBank,
		read:  lookAtBank,
		check: linearizable(bankModel),
	},
}

func selecting(statement string, level gocql.Consistency) func(*client, *Operation) *gocql.Query {
	return func(c *client, op *Operation) *gocql.Query {
		query := c.session.Query(statement, op.Key)
		if c.load.reads != "" {
			return query.Consistency(gocql.ParseConsistency(c.load.reads))
		}
		return query.Consistency(level)
	}
}

// writeRegister replaces the value that the client last observed. It never expects a value that might not have been
// written.
func writeRegister(c *client, op *Operation) *gocql.Query {
	op.Expected = c.seen[op.Key]
	if op.Expected == "" {
		op.Value = c.newValue()
		return c.session.Query("INSERT INTO register (k, v) VALUES (?, ?) IF NOT EXISTS", op.Key, op.Value)
	}
	if c.random.Intn(20) == 0 {
		return c.session.Query("DELETE FROM register WHERE k = ? IF v = ?", op.Key, op.Expected)
	}
	op.Value = c.newValue()
	return c.session.Query("UPDATE register SET v = ? WHERE k = ? IF v = ?", op.Value, op.Key, op.Expected)
}

// newValue returns a unique value.
func (c *client) newValue() string {
	c.values++
	return fmt.Sprintf("%d.%d", c.number, c.values)
}

// text returns a column's value in the format of a history.
func text(value interface{}) string {
	if n, ok := value.(int64); ok {
		return strconv.FormatInt(n, 10)
	}
	return fmt.Sprint(value)
}
