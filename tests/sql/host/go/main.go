// Tests the extension under database/sql and mattn/go-sqlite3.
//
// Usage: go run . EXTENSION
//
// Most statements run on two databases, one with ordinary tables and one with Ringlet's, and must give the same Go
// values. The remaining checks cover the differences that docs/ecosystem.md lists.
package main

import (
	"database/sql"
	"errors"
	"fmt"
	"log"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/mattn/go-sqlite3"
)

// A session is a *sql.DB or a *sql.Tx.
type session interface {
	Exec(query string, arguments ...any) (sql.Result, error)
	Query(query string, arguments ...any) (*sql.Rows, error)
}

// A pair holds a session of each database.
type pair struct{ plain, ringlet session }

var (
	noon   = time.Date(2026, 12, 1, 12, 0, 0, 0, time.UTC)
	india  = time.FixedZone("IST", 5*3600+1800)
	hawaii = time.FixedZone("HST", -10*3600)
	failed = false
)

func must[T any](value T, err error) T {
	if err != nil {
		log.Panic(err)
	}
	return value
}

func expect(what string, got, want any) {
	if fmt.Sprint(got) != fmt.Sprint(want) {
		fmt.Printf("FAILED: %s\n    got  %v\n    want %v\n", what, got, want)
		failed = true
	}
}

// describeError omits the message of a constraint error, which applications recognize by its code.
func describeError(err error) string {
	var sqliteError sqlite3.Error
	if errors.As(err, &sqliteError) && sqliteError.Code == sqlite3.ErrConstraint {
		return fmt.Sprint("constraint ", int(sqliteError.ExtendedCode))
	}
	return "error: " + err.Error()
}

// execute returns the number of affected rows, or the error.
func execute(s session, statement string, arguments ...any) string {
	result, err := s.Exec(statement, arguments...)
	if err != nil {
		return describeError(err)
	}
	return fmt.Sprint(must(result.RowsAffected()))
}

// query returns the Go type and the value of every cell of the result, or the error.
func query(s session, statement string, arguments ...any) string {
	rows, err := s.Query(statement, arguments...)
	if err != nil {
		return describeError(err)
	}
	defer rows.Close()
	var cells []string
	for rows.Next() {
		row := make([]any, len(must(rows.Columns())))
		for i := range row {
			row[i] = new(any)
		}
		must(0, rows.Scan(row...))
		for _, cell := range row {
			cells = append(cells, fmt.Sprintf("%T(%[1]v)", *cell.(*any)))
		}
	}
	if rows.Err() != nil {
		return describeError(rows.Err())
	}
	return strings.Join(cells, " ")
}

func (p pair) compare(run func(session, string, ...any) string, statement string, arguments ...any) {
	want := run(p.plain, statement, arguments...)
	if want == "" || strings.HasPrefix(want, "error") {
		log.Panicf("%s: the ordinary table gives %q", statement, want)
	}
	expect(statement, run(p.ringlet, statement, arguments...), want)
}

func (p pair) create(name, columns string) {
	must(p.plain.Exec("CREATE TABLE " + name + "(" + columns + ")"))
	must(p.ringlet.Exec("CREATE VIRTUAL TABLE " + name + " USING ringlet(" + columns + ", allow_filtering=1)"))
}

// transact runs a function in a transaction of each database, and then ends both with Commit or Rollback.
func (p pair) transact(end func(*sql.Tx) error, body func(pair)) {
	plain, ringlet := must(p.plain.(*sql.DB).Begin()), must(p.ringlet.(*sql.DB).Begin())
	body(pair{plain, ringlet})
	must(0, end(plain))
	must(0, end(ringlet))
}

func testWrites(p pair) {
	p.create("users", `id INTEGER PRIMARY KEY ON CONFLICT ABORT, fullName TEXT NOT NULL, score REAL, photo BLOB,
		active BOOLEAN DEFAULT 1, seen DATETIME`)
	const insert, list = "INSERT INTO users VALUES (?, ?, ?, ?, ?, ?)", "SELECT * FROM users ORDER BY id"
	p.compare(execute, insert, 1, "Zoë", 0.1, []byte{0, 255}, false, noon)
	p.compare(execute, insert, int64(1)<<62, "", nil, []byte{}, true, sql.NullTime{})
	p.compare(execute, "INSERT INTO users(id, fullName) VALUES (:id, :name)", sql.Named("name", "Bo"), sql.Named("id", 2))
	p.compare(execute, insert, 1, "duplicate", nil, nil, true, nil)
	p.compare(execute, insert, 3, nil, nil, nil, true, nil)
	p.compare(execute, "UPDATE users SET score = score + ?, active = ? WHERE id = ?", 1, true, 1)
	p.compare(execute, "UPDATE users SET score = 0 WHERE id = ?", 404)
	p.compare(query, list)
	for _, end := range []func(*sql.Tx) error{(*sql.Tx).Rollback, (*sql.Tx).Commit} {
		p.transact(end, func(tx pair) {
			tx.compare(execute, insert, 4, "Di", 4, nil, false, noon)
			tx.compare(execute, insert, 4, "duplicate", 4, nil, false, noon)
			tx.compare(execute, "DELETE FROM users WHERE id = ?", 2)
			tx.compare(query, list)
		})
		p.compare(query, list)
	}
	p.compare(query, "SELECT name, upper(type), pk FROM pragma_table_info('users')")
}

// testMigration rebuilds a table. The reader is another connection of the pool, and has used the old table.
func testMigration(p pair) {
	const list = "SELECT * FROM users ORDER BY id"
	for _, end := range []func(*sql.Tx) error{(*sql.Tx).Rollback, (*sql.Tx).Commit} {
		p.transact(end, func(tx pair) {
			p.compare(query, list)
			tx.create("new_users", "id INTEGER PRIMARY KEY, name TEXT, stars INTEGER DEFAULT 3")
			tx.compare(execute, "INSERT INTO new_users(id, name) SELECT id, fullName FROM users")
			for _, s := range []session{tx.plain, tx.ringlet} {
				must(s.Exec("DROP TABLE users; ALTER TABLE new_users RENAME TO users"))
			}
		})
		p.transact((*sql.Tx).Commit, func(tx pair) {
			tx.compare(query, list)
			p.compare(query, list)
		})
	}
}

func testCompositeKey(p pair) {
	p.create("readings", "sensor TEXT, ts DATETIME, celsius REAL, PRIMARY KEY (sensor, ts DESC)")
	p.transact((*sql.Tx).Commit, func(tx pair) {
		for i := 0; i < 30; i++ {
			tx.compare(execute, "INSERT INTO readings VALUES (?, ?, ?)",
				fmt.Sprint("s", i%3), noon.Add(time.Duration(i)*1500*time.Millisecond), i)
		}
	})
	later := noon.Add(9 * time.Second)
	p.compare(query, "SELECT count(*) FROM readings")
	p.compare(query, "SELECT sensor, avg(celsius) FROM readings WHERE celsius > ? GROUP BY sensor ORDER BY sensor", 10)
	p.compare(query, "SELECT * FROM readings ORDER BY sensor, ts LIMIT ? OFFSET ?", 7, 7)
	p.compare(query, "SELECT * FROM readings WHERE sensor = ? AND ts < ? ORDER BY ts DESC LIMIT 2", "s0", later)
	p.compare(query, "SELECT * FROM readings WHERE (sensor, ts) > (?, ?) ORDER BY sensor, ts LIMIT 9", "s0", later)
	p.compare(query, "SELECT * FROM readings WHERE ts = ? OR ts < ? ORDER BY ts", later, noon.Add(time.Second))
	p.compare(execute, "UPDATE readings SET celsius = -1 WHERE sensor = ? AND ts = ?", "s0", later)
	p.compare(execute, "DELETE FROM readings WHERE sensor = ? AND ts BETWEEN ? AND ?", "s1", noon, later)
	p.compare(query, "SELECT * FROM readings ORDER BY ts")
}

// testTimes has no counterpart, because an ordinary table compares times in different zones as text.
func testTimes(db *sql.DB) {
	must(db.Exec("CREATE VIRTUAL TABLE times USING ringlet(id INTEGER, k DATETIME, v DATETIME(6), PRIMARY KEY (id, k))"))
	for id, at := range []time.Time{
		noon, noon.Add(123456789).In(india), noon.Add(999999999).In(hawaii), time.Now(), {},
		time.Date(1969, 12, 31, 23, 59, 59, 999999999, time.UTC), time.Date(9999, 12, 31, 23, 59, 59, 999999999, time.UTC),
	} {
		must(db.Exec("INSERT INTO times VALUES (?, ?, ?)", id, at.Truncate(time.Millisecond), at))
		stored := at.Truncate(time.Microsecond).UTC()
		expect(fmt.Sprint("read ", at), query(db, "SELECT k, v FROM times WHERE id = ?", id),
			fmt.Sprintf("time.Time(%v) time.Time(%v)", stored.Truncate(time.Millisecond), stored))
		for _, condition := range []string{"k = ?2", "v = ?2", "k BETWEEN ?2 AND ?2", "v >= ?2 AND v <= ?2",
			"k IN (?2, NULL)", "NOT (k < ?2 OR v > ?2 OR v <> ?2)"} {
			for _, operand := range []time.Time{at, stored, at.In(hawaii)} {
				expect(fmt.Sprint(condition, " with ", operand),
					query(db, "SELECT count(*) FROM times WHERE id = ?1 AND "+condition, id, operand), "int64(1)")
			}
		}
	}
	var at time.Time
	local := must(sql.Open("ringlet", "ringlet.db?_loc=auto"))
	must(0, local.QueryRow("SELECT k FROM times WHERE id = 0").Scan(&at))
	expect("_loc=auto", at, noon.Local())
	must(0, local.Close())
}

func testDates(db *sql.DB) {
	must(db.Exec("CREATE VIRTUAL TABLE days USING ringlet(day DATE PRIMARY KEY, ts TIMESTAMP)"))
	const insert = "INSERT INTO days VALUES (?, ?)"
	midnight := time.Date(2026, 12, 1, 0, 0, 0, 0, india)
	expect("midnight as a DATE", execute(db, insert, midnight, noon.In(india)), 1)
	expect("noon as a DATE", execute(db, insert, noon, nil), "constraint 3091") // SQLITE_CONSTRAINT_DATATYPE
	for _, condition := range []string{"day = ?1 AND day < ?2", "day BETWEEN ?1 AND ?2 AND allow_filtering = 1"} {
		expect(condition, query(db, "SELECT * FROM days WHERE "+condition, midnight, noon),
			"string(2026-12-01) string(2026-12-01 12:00:00)")
	}
}

// testPool writes from several goroutines, which change threads and connections between statements.
func testPool(db *sql.DB) {
	must(db.Exec("CREATE VIRTUAL TABLE events USING ringlet(worker INTEGER, n INTEGER, PRIMARY KEY (worker, n))"))
	var workers sync.WaitGroup
	for worker := 0; worker < 4; worker++ {
		workers.Add(1)
		go func(worker int) {
			defer workers.Done()
			for n := 0; n < 25; n++ {
				must(db.Exec("INSERT INTO events VALUES (?, ?)", worker, n))
			}
		}(worker)
	}
	workers.Wait()
	expect("the error of a scan", strings.Contains(query(db, "SELECT * FROM events"), "allow_filtering"), true)
	expect("rows of all workers", query(db, "SELECT count(*) FROM events WHERE allow_filtering = 1"), "int64(100)")
}

func main() {
	sql.Register("ringlet", &sqlite3.SQLiteDriver{Extensions: []string{os.Args[1]}})
	const source = "ringlet.db?_journal_mode=WAL&_busy_timeout=60000"
	plain, db := must(sql.Open("sqlite3", "plain.db?_journal_mode=WAL")), must(sql.Open("ringlet", source))
	both := pair{plain, db}
	testWrites(both)
	testMigration(both)
	testCompositeKey(both)
	testTimes(db)
	testDates(db)
	testPool(db)
	must(0, db.Close())
	db = must(sql.Open("ringlet", source))
	pair{plain, db}.compare(query, "SELECT * FROM users, readings ORDER BY id, ts")
	must(0, db.Close())
	if failed {
		os.Exit(1)
	}
}
