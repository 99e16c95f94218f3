"""Tests the extension in Debian's Python: values, errors, threads, fork and a second process."""
import contextlib
import os
import sqlite3
import subprocess
import sys
import threading
import time

EXTENSION = sys.argv[1]
KEYSPACE = ("SELECT ringlet_cql('CREATE KEYSPACE lab WITH replication = "
            "{''class'': ''SimpleStrategy'', ''replication_factor'': 1}')")


def connect(path="app.db"):
    db = sqlite3.connect(path, isolation_level=None, check_same_thread=False, timeout=300)
    db.enable_load_extension(True)
    db.load_extension(EXTENSION)
    return db


def fails(db, sql, *words):
    try:
        db.execute(sql).fetchall()
    except sqlite3.Error as error:
        for word in words:
            assert word in str(error), (word, str(error))
        return
    raise AssertionError("no error: " + sql)


if sys.argv[2:] == ["second"]:  # another process on the same directory
    other = connect()
    assert other.execute("SELECT c, v FROM r WHERE a = 'x'").fetchall() == [(1, 1.5)]
    other.execute("INSERT INTO r(a, c) VALUES ('second', 1)")
    columns = [row[1] for row in other.execute("PRAGMA table_info(attached)")]
    assert columns == ["a", "c", "v", "b", "m"], columns
    other.execute("ALTER TABLE attached RENAME TO other")
    other.execute("DROP TABLE other")
    assert other.execute("SELECT count(*) FROM sqlite_schema WHERE name LIKE 'other%'").fetchone() == (0,)
    sys.exit(0)

db = connect()
db.execute(KEYSPACE)
db.execute("CREATE VIRTUAL TABLE r USING ringlet(keyspace='lab', a TEXT, c INT, v DOUBLE, b BLOB, m MAP<TEXT,INT>, "
           "PRIMARY KEY (a, c))")
db.execute("INSERT INTO r VALUES (?, ?, ?, ?, ?)", ("x", 1, 1.5, b"\x00\xff", '{"k": 1}'))
assert db.execute("SELECT a, c, v, b, m ->> '$.k' FROM r WHERE a = ?", ("x",)).fetchall() == [("x", 1, 1.5, b"\x00\xff", 1)]
db.executemany("INSERT INTO r(a, c, v) VALUES ('many', ?, ?)", [(i, i / 2) for i in range(1000)])
assert db.execute("SELECT count(*), sum(v) FROM r WHERE a = 'many'").fetchone() == (1000, 249750.0)
fails(db, "SELECT * FROM r WHERE v > 1", "a", "allow_filtering = 1")
fails(db, "INSERT INTO r(a, c, v) VALUES ('x', 2, 'warm')", "r.v", "warm", "double")

# Connections of one process share the node; each thread has its own.
errors = []


def work(number):
    try:
        mine = connect()
        for i in range(200):
            mine.execute("BEGIN")
            mine.execute("INSERT INTO r(a, c, v) VALUES (?, ?, ?)", ("t%d" % number, i, i))
            mine.execute("COMMIT")
        assert mine.execute("SELECT count(*) FROM r WHERE a = ?", ("t%d" % number,)).fetchone() == (200,)
        mine.close()
    except Exception as error:  # pylint: disable=broad-except
        errors.append(error)


# In rollback-journal mode, a commit waits for the readers of the database file before it writes anything.
reader, newcomer = connect(), sqlite3.connect("app.db", timeout=0)
reader.execute("BEGIN")
reader.execute("SELECT * FROM sqlite_master").fetchall()
writer = threading.Thread(target=db.execute, args=("INSERT INTO r(a, c) VALUES ('waited', 1)",))
writer.start()
with contextlib.suppress(sqlite3.OperationalError):  # A commit that waits keeps new readers out.
    while writer.is_alive():
        newcomer.execute("SELECT * FROM sqlite_master").fetchall()
assert reader.execute("SELECT count(*) FROM r WHERE a = 'waited'").fetchone() == (0,)
reader.close()
newcomer.close()
writer.join()
assert db.execute("SELECT count(*) FROM r WHERE a = 'waited'").fetchone() == (1,)

# A write locks its schema's file, as any SQLite write does, so the threads wait for each other.
db.execute("PRAGMA journal_mode = WAL")
threads = [threading.Thread(target=work, args=(n,)) for n in range(4)]
for thread in threads:
    thread.start()
for thread in threads:
    thread.join()
assert not errors, errors
assert db.execute("SELECT count(*) FROM r WHERE a IN ('t0', 't1', 't2', 't3')").fetchone() == (800,)

db.execute("CREATE VIRTUAL TABLE attached USING ringlet(lab.r)")

# A second process sends its requests to this one.
assert subprocess.run([sys.executable, __file__, EXTENSION, "second"], check=False).returncode == 0
assert db.execute("SELECT count(*) FROM r WHERE a = 'second'").fetchone() == (1,)

# A forked child does the same, using the inherited connection. The parent continues to work.
child = os.fork()
if child == 0:
    status = 1
    try:
        assert db.execute("SELECT c, v FROM r WHERE a = 'x'").fetchall() == [(1, 1.5)]
        db.execute("INSERT INTO r(a, c) VALUES ('child', 1)")
        db.close()
        status = 0
    finally:
        os._exit(status)
assert os.waitstatus_to_exitcode(os.waitpid(child, 0)[1]) == 0
assert db.execute("SELECT count(*) FROM r WHERE a = 'child'").fetchone() == (1,)
db.execute("INSERT INTO r(a, c) VALUES ('parent', 1)")


def await_expiry(key):
    while watcher.execute("SELECT 1 FROM r WHERE a = ?", (key,)).fetchall():
        time.sleep(0.02)
    return 5000


# A row that expires between the scan and the write is renewed as a whole, or not at all.
watcher = connect()
db.create_function("await_expiry", 1, await_expiry)
for column, expected in ("v", []), ("ttl", [(1.5,)]):
    changes = 0
    while not changes:  # The row can also expire before the scan.
        db.execute("INSERT INTO r(a, c, v, ttl) VALUES ('late', 1, 1.5, 1)")
        changes = db.execute(f"UPDATE r SET {column} = await_expiry(a) WHERE a = 'late'").rowcount
    assert db.execute("SELECT v FROM r WHERE a = 'late'").fetchall() == expected
watcher.close()

# A statement gives the same rows or the same error in a view and while others are open.
db.execute("INSERT INTO r(a, c) VALUES ('5', 1), ('05', 1)")
db.execute("CREATE TEMP TABLE zips(zip INTEGER)")
db.execute("INSERT INTO zips VALUES (5), (5), (5)")
db.execute("CREATE TEMP VIEW zipped AS SELECT zip FROM zips JOIN r ON a = zip")
for sql in ("SELECT 1 FROM r WHERE a = ?", "SELECT 1 FROM zips JOIN r ON a = zip WHERE zip = ?",
            "SELECT 1 FROM zipped WHERE zip = ?"):
    try:
        db.execute(sql, (5,))
        raise AssertionError(sql)
    except sqlite3.OperationalError as error:
        assert "bind text, or write CAST" in str(error), error
cursor = db.execute("SELECT 1 FROM zips WHERE 'a' IN (SELECT 'A' COLLATE NOCASE)")
assert db.execute("SELECT count(*) FROM r WHERE a IN ('5', '05')").fetchone() == (2,)
cursor.close()

# Close the connection while statements are open, then reopen it.
cursor = db.execute("SELECT * FROM r WHERE a = 'many'")
cursor.fetchone()
cursor.close()
db.close()
db = connect()
assert db.execute("SELECT count(*) FROM r WHERE a = 'many'").fetchone() == (1000,)
interrupting = db.execute("SELECT c FROM r WHERE a = 'many' ORDER BY c DESC LIMIT 3").fetchall()
assert interrupting == [(999,), (998,), (997,)]
db.close()
print("python %s, SQLite %s" % (sys.version.split()[0], sqlite3.sqlite_version))
