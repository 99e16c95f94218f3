"""Tests vector searches with a query for which the index misses a row. No statement may come out short because of
that, and the plain ones must still use the index. Usage: vectors_host.py EXTENSION sqlite3|apsw"""
import importlib
import random
import struct
import sys
import tempfile
import unittest

EXTENSION = sys.argv.pop(1)
DRIVER = importlib.import_module(sys.argv.pop(1))
ROWS, DIMENSIONS = 10000, 24
SEARCH = "SELECT id FROM t WHERE v MATCH :q"
FIRST = "ORDER BY distance LIMIT 10"


def draw_vector(rng):
    return struct.pack(f"<{DIMENSIONS}f", *(rng.gauss(0, 1) for _ in range(DIMENSIONS)))


class MissedRow(unittest.TestCase):
    @classmethod
    def ids(cls, sql):
        return [row[0] for row in cls.db.execute(sql, {"q": cls.query, "ten": 10, "real": 10.0, "s": "all"})]

    @classmethod
    def setUpClass(cls):
        directory = tempfile.TemporaryDirectory()
        cls.addClassCleanup(directory.cleanup)
        db = cls.db = DRIVER.Connection(directory.name + "/app.db")
        cls.addClassCleanup(db.close)
        db.enable_load_extension(True)
        db.load_extension(EXTENSION)
        db.execute("CREATE VIRTUAL TABLE t USING ringlet(id INT PRIMARY KEY, s TEXT, mark TEXT, "
                   f"v FLOAT[{DIMENSIONS}] distance_metric=l2)")
        rng = random.Random(1)
        with db:
            db.executemany("INSERT INTO t(id, s, v) VALUES (?, 'all', ?)", [(i, draw_vector(rng)) for i in range(ROWS)])
        db.execute("SELECT ringlet_nodetool('flush')").fetchall()
        for _ in range(3000):
            cls.query = draw_vector(rng)
            cls.exact = cls.ids(f"{SEARCH} AND k = 10 AND search_effort = 'exact'")
            if all(cls.ids(f"{SEARCH} AND k = {k}")[:9] != cls.exact[:9] for k in (10, 11)):
                break
        else:
            raise AssertionError("the index misses no row; use harder data")
        with db:
            db.execute("CREATE TABLE l(id INTEGER PRIMARY KEY)")
            db.executemany("INSERT INTO l VALUES (?)", zip(cls.exact))
            db.executemany("UPDATE t SET mark = 'near' WHERE id = ?", zip(cls.exact))

    def test_no_row_is_lost(self):
        bound = f"(SELECT ringlet_distance_l2(v, :q) FROM t WHERE id = {self.exact[-1]})"
        terms = ["+id IN l", "length(mark)", "mark LIKE '%r'", "mark GLOB 'n*'", "mark <> ''", "mark > s",
                 "(s = :s AND length(mark))", "mark = 'NEAR' COLLATE NOCASE", "(s, mark) > ('all', '')",
                 "(mark = 'near' OR id < 0)", f"distance <= {bound}"]
        for sql in [f"{SEARCH} AND {term} {FIRST}" for term in terms] + [
                f"{SEARCH} AND mark IS NOT NULL AND k = 10",
                f"SELECT id FROM t JOIN l USING (id) WHERE v MATCH :q {FIRST}",
                f"SELECT id, length(mark) AS n FROM t WHERE v MATCH :q AND n = 4 {FIRST}",
                f"SELECT id, count(*) OVER () FROM t WHERE v MATCH :q {FIRST}",
                f"SELECT id FROM ({SEARCH} ORDER BY distance) WHERE +id IN l LIMIT 10"]:
            with self.subTest(sql):
                self.assertEqual(self.ids(sql), self.exact)
        self.assertEqual(self.ids("SELECT count(*) FROM t WHERE v MATCH :q LIMIT 10"), [ROWS])

    def test_plain_searches_use_the_index(self):
        terms = ["s = :s", "s IN ('all', 'b')", "id <> -1", "s LIKE 'a%'", "id BETWEEN 0 AND 9999", "distance < 99",
                 "s IS NOT NULL", "consistency = 'ONE'"]
        for sql in [f"{SEARCH} AND {term} {FIRST}" for term in terms] + [
                f"{SEARCH} {FIRST};", f"{SEARCH} LIMIT :ten", f"{SEARCH} ORDER BY distance, id LIMIT :real OFFSET 0",
                f'SELECT a.id, round(distance) FROM main."t" AS a WHERE a.v MATCH ringlet_vector_blob(:q) {FIRST}',
                f"WITH near AS ({SEARCH} {FIRST}) SELECT id FROM near LEFT JOIN l USING (id)"]:
            with self.subTest(sql):
                found = set(self.ids(sql))
                self.assertEqual(len(found), 10)
                self.assertNotEqual(found, set(self.exact))

    def test_misleading_text_gives_an_error(self):
        with self.assertRaisesRegex(DRIVER.Error, "the index missed it"):
            self.ids(f"WITH t AS (SELECT id, v, distance FROM main.t WHERE length(mark)) {SEARCH} {FIRST}")


unittest.main()
