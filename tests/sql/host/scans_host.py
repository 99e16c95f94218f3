"""Tests that old and new versions of SQLite run the same scans. Usage: scans_host.py EXTENSION sqlite3|apsw"""
import importlib
import itertools
import sys
import unittest

EXTENSION = sys.argv.pop(1)
driver = importlib.import_module(sys.argv.pop(1))
KEYSPACE = "CREATE KEYSPACE lab WITH replication = {'class': 'SimpleStrategy', 'replication_factor': 1}"
# Each query has a LIMIT, and must nevertheless visit every row to produce its result.
QUERIES = [
    ("SELECT v FROM {} ORDER BY v DESC LIMIT 2", (), [5, 4]),
    ("SELECT v FROM {} ORDER BY v LIMIT ? OFFSET ?", (2, 1), [2, 3]),
    ("SELECT v FROM {} ORDER BY v LIMIT -1 OFFSET 3", (), [4, 5]),
    ("SELECT v FROM {} WHERE v = ? LIMIT ?", (3, -1), [3]),
    ("SELECT v FROM {} WHERE v IN (2, 9000000) LIMIT 2", (), [2]),
    ("SELECT v FROM {} WHERE k > '4' AND v >= 0 LIMIT 50000", (), [5]),
    ("SELECT v FROM {} LIMIT 1 OFFSET 20000", (), []),
    ("SELECT sum(v) FROM (SELECT v FROM {} LIMIT 20000)", (), [15]),
    ("SELECT 1 WHERE 5 IN (SELECT v FROM {} ORDER BY v DESC LIMIT 1)", (), [1]),
    ("SELECT (SELECT v FROM {} ORDER BY v LIMIT 1)", (), [1]),
    ("WITH s AS (SELECT v FROM {} ORDER BY v LIMIT 2) SELECT max(v) FROM s", (), [2]),
]


class Scans(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.db = driver.Connection(":memory:")
        cls.addClassCleanup(cls.db.close)
        cls.db.enable_load_extension(True)
        cls.db.load_extension(EXTENSION)
        cls.db.execute("SELECT ringlet_cql(?)", (KEYSPACE,)).fetchall()
        for table, count in ("small", 5), ("large", 10001):
            cls.db.execute(f"CREATE VIRTUAL TABLE {table} USING ringlet(keyspace='lab', k TEXT PRIMARY KEY, v INT)")
            cls.db.execute(f"WITH RECURSIVE n(i) AS (VALUES (1) UNION ALL SELECT i + 1 FROM n WHERE i < {count})"
                           f" INSERT INTO {table} SELECT i, i FROM n")

    def values(self, sql, parameters=()):
        return [row[0] for row in self.db.execute(sql, parameters)]

    def commit(self):
        if self.db.in_transaction:
            self.db.execute("COMMIT")

    def assert_refused(self, sql, parameters=()):
        with self.assertRaisesRegex(driver.Error, "allow_filtering = 1"):
            self.values(sql, parameters)

    def test_limit_permits_a_bounded_scan(self):
        for sql, parameters, expected in QUERIES:
            with self.subTest(sql):
                self.assertEqual(self.values(sql.format("small"), parameters), expected)
                self.assert_refused(sql.format("large"), parameters)
        self.assertEqual(len(self.values("SELECT v FROM large LIMIT ? OFFSET 9995", (5,))), 5)

    def test_limit_of_an_aggregate_or_a_join_permits_nothing(self):
        self.assert_refused("SELECT count(*) FROM small LIMIT 1")
        self.assert_refused("SELECT 1 FROM small a, small b LIMIT 1")

    def test_setting_applies_to_prepared_statements(self):
        """Both drivers cache their statements."""
        self.addCleanup(self.values, "SELECT ringlet_allow_filtering(0)")
        queries = {"SELECT count(*) FROM large": 10001, "SELECT v FROM large ORDER BY v LIMIT 1": 1}
        for allowed in 1, 0, 1:
            self.values("SELECT ringlet_allow_filtering(?)", (allowed,))
            for sql, expected in queries.items():
                if allowed:
                    self.assertEqual(self.values(sql), [expected])
                else:
                    self.assert_refused(sql)

    def test_integer_keys_with_zero_bytes_anywhere(self):
        for kind, size in ("INT", 4), ("BIGINT", 8):
            self.db.execute(f"CREATE VIRTUAL TABLE k{size} USING ringlet(keyspace='lab', k {kind} PRIMARY KEY, v {kind})")
            keys = sorted(int.from_bytes(key, "big", signed=True) for key in itertools.product((0, 1, 255), repeat=size))
            rows = [(key, ~key if key else None) for key in keys]
            self.db.executemany(f"INSERT INTO k{size} VALUES (?, ?)", rows)
            query = f"SELECT k, v FROM k{size} WHERE allow_filtering = 1"
            self.assertEqual(sorted(self.db.execute(query)), rows)
            self.assertEqual(sorted(self.db.execute(query + " AND v > 0")), [row for row in rows if row[0] < -1])

    def test_selective_filters_on_a_memtable_that_shadows_matches(self):
        columns = "p INT, c INT, d DOUBLE, v INT, PRIMARY KEY (p, c)"
        self.db.execute(f"CREATE VIRTUAL TABLE m USING ringlet(keyspace='lab', {columns})")
        self.db.execute(f"CREATE TABLE reference({columns})")
        for rows in [(c, 300, 300) for c in range(0, 3000, 450)], [(c, c % 301 or None, c % 307 or None) for c in range(3000)]:
            self.commit()
            self.values("SELECT ringlet_nodetool('flush')")
            for table in "m", "reference":
                self.db.executemany(f"INSERT OR REPLACE INTO {table} VALUES (1, ?, ?, ?)", rows)
                self.db.execute(f"DELETE FROM {table} WHERE p = 1 AND c = 1350")
        self.commit()
        for column, term, order in itertools.product("dv", ("> 299", ">= 299", "= 300", "< 2", "<= 2"), ("ASC", "DESC")):
            query = f"SELECT c FROM {{}} WHERE p = 1 AND {column} {term} ORDER BY c {order}"
            self.assertEqual(self.values(query.format("m")), self.values(query.format("reference")), query)

    def test_index_order_beyond_memory(self):
        db = driver.Connection(":memory:")
        self.addCleanup(db.close)
        db.enable_load_extension(True)
        db.load_extension(EXTENSION)
        db.execute("CREATE VIRTUAL TABLE o USING ringlet(p INT, c INT, s INT STATIC, v TEXT, w TEXT, PRIMARY KEY (p, c))")
        db.execute("SELECT ringlet_cql('CREATE INDEX ON o (v)')").fetchall()
        rows = [(i % 7, i, i % 7, "x" * (i % 12) + str(i % 50), str(i).ljust(1000)) for i in range(10001)]
        db.executemany("INSERT INTO o VALUES (?, ?, ?, ?, ?)", rows)
        rows.sort(key=lambda row: row[3], reverse=True)
        query = "SELECT * FROM o WHERE c >= 5 {} ORDER BY v DESC, c LIMIT 20000"
        self.assertTrue(list(db.execute(query.format("AND allow_filtering = 1"))) == [row for row in rows if row[1] >= 5])
        with self.assertRaisesRegex(driver.Error, "allow_filtering = 1"):
            list(db.execute(query.format("")))


unittest.main()
