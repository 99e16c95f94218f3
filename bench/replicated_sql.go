// The dqlite node and the client that bench/replicated_sql runs.
//
//	replicated_sql node ID ADDRESS DIRECTORY
//	replicated_sql dqlite COUNT ADDRESS…
//	replicated_sql partitioned|ordinary COUNT EXTENSION URL
//
// The client checks every answer. For each workload it prints a label, a tab and the elapsed microseconds per operation.
package main

import (
	"context"
	"database/sql"
	"fmt"
	"log"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/canonical/go-dqlite"
	"github.com/canonical/go-dqlite/client"
	"github.com/canonical/go-dqlite/driver"
	"github.com/mattn/go-sqlite3"
)

const (
	batchRows = 100
	readings  = "sensor INT, ts BIGINT, value BIGINT, note TEXT, PRIMARY KEY (sensor, ts)"
	accounts  = "id INT PRIMARY KEY, balance BIGINT"
)

func check(err error) {
	if err != nil {
		log.Panic(err)
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}

func serve(id int, address, directory string) {
	check(must(dqlite.New(uint64(id), address, directory, dqlite.WithBindAddress(address))).Start())
	fmt.Println("ready")
	for {
		time.Sleep(time.Hour)
	}
}

// openDqlite makes every node a voter, and connects to the leader.
func openDqlite(addresses []string) *sql.DB {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	store := client.NewInmemNodeStore()
	check(store.Set(ctx, []client.NodeInfo{{Address: addresses[0]}}))
	leader := must(client.FindLeader(ctx, store))
	for i, address := range addresses[1:] {
		check(leader.Add(ctx, client.NodeInfo{ID: uint64(i + 2), Address: address, Role: client.Voter}))
	}
	sql.Register("dqlite", must(driver.New(store)))
	return createTables(must(sql.Open("dqlite", "bench")))
}

func openOrdinary(extension, url string) *sql.DB {
	sql.Register("ringlet", &sqlite3.SQLiteDriver{Extensions: []string{extension}})
	check(must(sql.Open("ringlet", ":memory:")).Ping())
	return createTables(must(sql.Open("sqlite3", "file:"+url+"/w?vfs=ringlet")))
}

func createTables(db *sql.DB) *sql.DB {
	must(db.Exec("CREATE TABLE readings(" + readings + ") WITHOUT ROWID"))
	must(db.Exec("CREATE TABLE accounts(" + accounts + ") WITHOUT ROWID"))
	return db
}

func openPartitioned(extension, url string) *sql.DB {
	sql.Register("ringlet", &sqlite3.SQLiteDriver{Extensions: []string{extension}})
	db := must(sql.Open("ringlet", ":memory:"))
	must(db.Exec("SELECT ringlet_connect(?)", url))
	must(db.Exec("SELECT ringlet_consistency('QUORUM')"))
	must(db.Exec("SELECT ringlet_cql(?)",
		"CREATE KEYSPACE w WITH replication = {'class': 'SimpleStrategy', 'replication_factor': 3}"))
	must(db.Exec("CREATE VIRTUAL TABLE readings USING ringlet(keyspace='w', " + readings + ", allow_filtering=1)"))
	must(db.Exec("CREATE VIRTUAL TABLE accounts USING ringlet(keyspace='w', " + accounts +
		", with='transactional_mode = ''full''')"))
	return db
}

func measure(label string, count int, operation func(int)) {
	begin := time.Now()
	for i := 0; i < count; i++ {
		operation(i)
	}
	fmt.Printf("%s\t%f\n", label, time.Since(begin).Seconds()*1e6/float64(count))
}

func expect(row *sql.Row, wanted int) (value int) {
	check(row.Scan(&value))
	if value != wanted {
		log.Panicf("read %d instead of %d", value, wanted)
	}
	return value
}

func run(db *sql.DB, count int) {
	const insertSQL, rowSQL = "INSERT INTO readings(sensor, ts, value, note) VALUES ", "(?, ?, ?, 'battery is fine')"
	insert := must(db.Prepare(insertSQL + rowSQL))
	measure("insert a row", count, func(i int) { must(insert.Exec(i%batchRows, -1-i, 0)) })

	// A batch is one statement, so that it costs dqlite's client only one round trip.
	var rows []string
	for sensor := 0; sensor < batchRows; sensor++ {
		rows = append(rows, fmt.Sprintf("(%d, ?1, ?1, 'battery is fine')", sensor))
	}
	batch, batches := must(db.Prepare(insertSQL+strings.Join(rows, ", "))), count/2
	measure(fmt.Sprintf("insert into %d partitions", batchRows), batches, func(i int) { must(batch.Exec(i)) })

	read := must(db.Prepare("SELECT value FROM readings WHERE sensor = ? AND ts = ?"))
	measure("read by key", 5*count, func(i int) {
		ts := i / 3 * 7919 % batches
		expect(read.QueryRow(i%batchRows, ts), ts)
	})
	sum := must(db.Prepare("SELECT sum(value) FROM readings"))
	measure(fmt.Sprintf("sum of %d rows", count+batches*batchRows), 10, func(int) {
		expect(sum.QueryRow(), batchRows*batches*(batches-1)/2)
	})

	open := must(db.Prepare("INSERT INTO accounts(id, balance) VALUES (?, 100)"))
	measure("serializable insert", count/2, func(i int) { must(open.Exec(i)) })
	get := must(db.Prepare("SELECT balance FROM accounts WHERE id = ?"))
	set := must(db.Prepare("UPDATE accounts SET balance = ? WHERE id = ?"))
	measure("serializable read-modify-write", count/2, func(i int) {
		tx := must(db.Begin())
		must(tx.Stmt(set).Exec(expect(tx.Stmt(get).QueryRow(i), 100)+1, i))
		check(tx.Commit())
	})
	measure("serializable read", count/2, func(i int) { expect(get.QueryRow(i), 101) })
}

func main() {
	number, rest := must(strconv.Atoi(os.Args[2])), os.Args[3:]
	switch os.Args[1] {
	case "node":
		serve(number, rest[0], rest[1])
	case "dqlite":
		run(openDqlite(rest), number)
	case "ordinary":
		run(openOrdinary(rest[0], rest[1]), number)
	case "partitioned":
		run(openPartitioned(rest[0], rest[1]), number)
	}
}
