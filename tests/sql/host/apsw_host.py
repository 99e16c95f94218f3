"""Calls every function and module of the extension under apsw, in the configurations that hosts use.

apsw carries a recent SQLite built with SQLITE_STRICT_SUBTYPE. Without this test, a missing or wrong flag would show
only in such hosts. Usage: apsw_host.py EXTENSION"""
import glob
import json
import os
import shutil
import sys
import tempfile
import unittest

import apsw

EXTENSION = sys.argv.pop(1)
KEYSPACE = "CREATE KEYSPACE lab WITH replication = {'class': 'SimpleStrategy', 'replication_factor': 1}"
INNOCUOUS = ["ringlet_version()", "ringlet_uuid()", "ringlet_timeuuid()", "ringlet_min_timeuuid('2026-01-01')",
             "ringlet_max_timeuuid('2026-01-01')", "ringlet_timeuuid_time(ringlet_timeuuid())",
             "ringlet_distance_cosine('[1]', '[2]')", "ringlet_distance_dot('[1]', '[2]')",
             "ringlet_distance_l2('[1]', '[2]')", "ringlet_vector_blob('[1]')", "ringlet_vector_json('[1]')"]
DIRECT_ONLY = ["ringlet_cql('SELECT * FROM lab.t')", "ringlet_source('script.cql')", "ringlet_consistency('ONE')",
               "ringlet_alter('DROP INDEX IF EXISTS i')",
               "ringlet_batch('logged')", "ringlet_token('lab.t', 1)", "ringlet_endpoints('lab.t', 1)",
               "ringlet_nodetool('flush')", "ringlet_import('lab')", "ringlet_close()", "ringlet_open('app.db-ringlet')",
               "ringlet_allow_filtering()", "ringlet_backup('copy.db')", "ringlet_changes_cursor('lab.t')", "ringlet_location()",
               "ringlet_changes_trim('lab.t', ringlet_changes_cursor('lab.t'))",
               "ringlet_last_write_wins()", "ringlet_plain_cql()", "ringlet_errcode()", "ringlet_last_error()",
               "ringlet_serial_consistency()", "ringlet_connect('http://127.0.0.1', 'nonsense')", "ringlet_restrict()"]
NEED_A_PUSH = ["ringlet_push('cassandra://127.0.0.1:1', 't')", "ringlet_push_forget('t')"]
LISTINGS = ["ringlet_tables", "ringlet_metrics", "ringlet_status", "ringlet_ring", "ringlet_peers", "ringlet_pushes",
            "ringlet_push_rejects"]
DIRECT_ONLY_MODULES = ["ringlet_query('SELECT * FROM lab.t')", "ringlet_scan('lab.t')", "ringlet_changes('lab.t')",
                       "ringlet_indexes('t')", "ringlet_columns('t')", "ringlet_definition('t')"]


def names(calls):
    return {call.split("(")[0] for call in calls}


class Default(unittest.TestCase):
    def configure(self, db):
        pass

    def connect(self):
        db = apsw.Connection("app.db")
        self.addCleanup(db.close)
        self.configure(db)
        db.enable_load_extension(True)
        db.load_extension(EXTENSION)
        return db

    def setUp(self):
        directory = tempfile.TemporaryDirectory()
        self.addCleanup(directory.cleanup)
        os.chdir(directory.name)
        with open("script.cql", "w") as script:
            script.write("INSERT INTO lab.t (id, name) VALUES (2, 'b');")
        self.db = self.connect()
        self.rows("SELECT ringlet_cql(?)", KEYSPACE)
        self.rows("CREATE VIRTUAL TABLE t USING ringlet(keyspace='lab', id INTEGER PRIMARY KEY, name TEXT, price DECIMAL, "
                  "tags SET<TEXT>, with='cdc = true')")
        self.rows("INSERT INTO t VALUES (1, 'Āé😀', '10', json_array('x'))")

    def rows(self, sql, *values):
        return self.db.execute(sql, values).fetchall()

    def test_every_function_and_module_is_covered(self):
        self.db.authorizer = None
        for pragma, calls in ("function_list", INNOCUOUS + DIRECT_ONLY + NEED_A_PUSH), (
                "module_list", LISTINGS + DIRECT_ONLY_MODULES + ["ringlet", "ringlet_enlist"]):
            public = {row[0] for row in self.rows("PRAGMA " + pragma) if row[0].startswith("ringlet")}
            self.assertEqual(public, names(calls))

    def test_functions(self):
        for call in INNOCUOUS + DIRECT_ONLY[:-2]:
            self.rows("SELECT " + call)
        with self.assertRaisesRegex(apsw.SQLError, "is not a valid option; expected secret_file="):
            self.rows("SELECT " + DIRECT_ONLY[-2])
        self.rows("SELECT " + DIRECT_ONLY[-1])
        self.assertRaisesRegex(apsw.Error, "admin=1", self.rows, "SELECT " + DIRECT_ONLY[0])

    def test_modules(self):
        for module in LISTINGS + DIRECT_ONLY_MODULES:
            self.rows("SELECT * FROM " + module)

    def test_reading_transaction_enlists(self):
        """A read of a transactional table inside BEGIN uses the internal module ringlet_enlist."""
        self.rows("SELECT ringlet_cql(?)", "CREATE TABLE lab.x (id int PRIMARY KEY) WITH transactional_mode = 'full'")
        self.rows("CREATE VIRTUAL TABLE x USING ringlet(lab.x)")
        self.rows("INSERT INTO x VALUES (1)")
        self.assertEqual(self.rows("BEGIN; SELECT id FROM x WHERE id = 1; COMMIT"), [(1,)])

    def test_json_results_keep_their_subtype(self):
        for value in ("ringlet_cql('SELECT id FROM lab.t')", "ringlet_endpoints('lab.t', 1)",
                      "ringlet_nodetool('version')", "tags"):
            (text,), = self.rows(f"SELECT json_array({value}) FROM t WHERE id = 1")
            self.assertNotIsInstance(json.loads(text)[0], str, value)

    def test_attached_table_lifecycle(self):
        self.rows("CREATE VIRTUAL TABLE a USING ringlet(lab.t)")
        self.rows("ALTER TABLE a RENAME TO b")
        self.db.close()
        self.db = self.connect()
        self.assertEqual(self.rows("SELECT name, price FROM b WHERE id = 1"), [("Āé😀", "10")])
        self.rows("DROP TABLE b")
        self.assertEqual(self.rows("SELECT name FROM sqlite_schema"), [("t",), ("ringlet_owned_tables",)])

    def test_import_twice(self):
        for _ in range(2):
            self.rows("SELECT ringlet_import('lab')")
            self.assertEqual(self.rows("SELECT name FROM lab.t WHERE id = 1"), [("Āé😀",)])

    def test_users_table_with_the_shadow_suffix_is_writable(self):
        self.rows("CREATE TABLE t_columns(x)")
        self.db.close()
        self.db = self.connect()
        self.rows("INSERT INTO t_columns VALUES (1)")
        self.rows("DROP TABLE t")
        self.assertEqual(self.rows("SELECT x FROM t_columns"), [(1,)])

    def test_loading_twice_keeps_the_state(self):
        self.rows("SELECT ringlet_consistency('ALL')")
        self.db.load_extension(EXTENSION)
        self.assertEqual(self.rows("SELECT ringlet_consistency()"), [("ALL",)])

    def test_schema_may_use_innocuous_functions_and_its_own_tables(self):
        self.rows(f"CREATE TABLE local(id, a DEFAULT ({INNOCUOUS[0]}), b DEFAULT ({INNOCUOUS[1]}), "
                  f"c DEFAULT ({INNOCUOUS[2]}))")
        self.rows("CREATE TRIGGER copy AFTER INSERT ON local BEGIN INSERT INTO t(id) VALUES (new.id); END")
        self.rows("CREATE VIEW five AS SELECT id FROM t WHERE id = 5")
        self.rows("INSERT INTO local(id) VALUES (5)")
        self.assertEqual(self.rows("SELECT * FROM five"), [(5,)])

    def test_parameter_that_replaces_a_numeric_column(self):
        self.rows("CREATE VIRTUAL TABLE words USING ringlet(keyspace='lab', p int, c text, PRIMARY KEY (p, c))")
        self.rows("INSERT INTO words VALUES (1, '10'); CREATE TABLE l(n INTEGER); INSERT INTO l VALUES (9)")
        found = self.db.execute("SELECT c FROM words CROSS JOIN l WHERE p = 1 AND c >= n AND n = ?", (9,))
        self.assertEqual(found.fetchall(), [("10",)])
        with self.assertRaisesRegex(apsw.SQLError, "bind text"):
            self.rows("SELECT c FROM l JOIN words w ON w.c = l.n WHERE p = 1 AND n = ?", 9)

    def test_exceeded_limit_fails_only_its_statement(self):
        self.rows("CREATE VIRTUAL TABLE words USING ringlet(keyspace='lab', word TEXT PRIMARY KEY)")
        self.rows("BEGIN; INSERT INTO words VALUES ('before')")
        self.assertRaises(apsw.Error, self.rows, "INSERT INTO words VALUES (?)", "x" * 70000)
        self.rows("INSERT INTO words VALUES ('after'); COMMIT")
        self.assertEqual(self.rows("SELECT word FROM words WHERE allow_filtering = 1 ORDER BY word"), [("after",), ("before",)])

    def test_aborted_transaction_stores_no_later_row(self):
        self.rows("CREATE VIRTUAL TABLE files USING ringlet(keyspace='lab', id INT PRIMARY KEY, size INT, data BLOB)")
        # A view prevents the transaction from continuing in temporary files.
        self.rows("SELECT ringlet_cql('CREATE MATERIALIZED VIEW lab.by_size AS SELECT id, size FROM lab.files "
                  "WHERE id IS NOT NULL AND size IS NOT NULL PRIMARY KEY (size, id)')")
        self.rows("BEGIN")
        with self.assertRaisesRegex(apsw.Error, "transaction_size_max"):
            for number in range(100):
                self.rows("INSERT INTO files VALUES (?, 1, zeroblob(1000000))", number)
        self.assertRaisesRegex(apsw.Error, "aborted", self.rows, "INSERT INTO files (id) VALUES (-1)")
        self.rows("ROLLBACK")
        self.assertEqual(self.rows("SELECT id FROM files WHERE allow_filtering = 1"), [])

    def test_schema_may_not_use_the_rest(self):
        for i, source in enumerate(DIRECT_ONLY + NEED_A_PUSH + ["* FROM " + module for module in DIRECT_ONLY_MODULES]):
            self.rows(f"CREATE VIEW v{i} AS SELECT {source}")
            with self.assertRaisesRegex(apsw.SQLError, "unsafe use"):
                self.rows(f"SELECT * FROM v{i}")


class Hardened(Default):
    def configure(self, db):
        db.config(apsw.SQLITE_DBCONFIG_DEFENSIVE, 1)
        for option in apsw.SQLITE_DBCONFIG_TRUSTED_SCHEMA, apsw.SQLITE_DBCONFIG_DQS_DDL, apsw.SQLITE_DBCONFIG_DQS_DML:
            db.config(option, 0)

    def test_untrusted_schema_does_not_reach_other_stores(self):
        self.rows("CREATE VIRTUAL TABLE named USING ringlet(lab.t, node='app.db-ringlet')")
        for i, table in enumerate(["named"] + LISTINGS):
            self.rows(f"CREATE VIEW v{i} AS SELECT * FROM {table}")
            with self.assertRaisesRegex(apsw.SQLError, "unsafe use"):
                self.rows(f"SELECT * FROM v{i}")
        self.rows("CREATE VIEW own AS SELECT id FROM t WHERE id = 1")
        self.rows("SELECT ringlet_close()")
        self.rows("SELECT ringlet_open('other')")
        with self.assertRaisesRegex(apsw.SQLError, "trusted_schema"):
            self.rows("SELECT * FROM own")


class Utf16(Default):
    def configure(self, db):
        db.execute("PRAGMA encoding = 'UTF-16le'")


class WithoutIntrospection(Default):
    """An ignored pragma returns no rows, like one that SQLITE_OMIT_INTROSPECTION_PRAGMAS removed."""

    def configure(self, db):
        db.authorizer = lambda action, name, *rest: (
            apsw.SQLITE_IGNORE if action == apsw.SQLITE_PRAGMA and name != "query_only" else apsw.SQLITE_OK)


class Integrity(unittest.TestCase):
    """SQLite 3.44 and later ask a virtual table to check itself."""

    def setUp(self):
        os.chdir(self.enterContext(tempfile.TemporaryDirectory()))
        self.run_sql("CREATE VIRTUAL TABLE t USING ringlet(k INT PRIMARY KEY, v BLOB);"
                     "INSERT INTO t VALUES (1, randomblob(100000)); SELECT ringlet_nodetool('flush')")
        self.sstable, = glob.glob("app.db-ringlet/store/sst/*.sst")

    def run_sql(self, sql, flags=apsw.SQLITE_OPEN_READWRITE | apsw.SQLITE_OPEN_CREATE):
        db = apsw.Connection("app.db", flags=flags)
        try:
            db.enable_load_extension(True)
            db.load_extension(EXTENSION)
            return db.execute(sql).fetchall()
        finally:
            db.close()

    def assert_reports(self, pattern):
        for flags in apsw.SQLITE_OPEN_READONLY, apsw.SQLITE_OPEN_READWRITE:
            for pragma in "integrity_check", "quick_check", "integrity_check(t)":
                (report,), = self.run_sql("PRAGMA " + pragma, flags)
                self.assertRegex(report, pattern)

    def test_intact_store(self):
        self.assert_reports("^ok$")

    def test_missing_store(self):
        shutil.rmtree("app.db-ringlet")
        self.assert_reports("main.t: data directory .* ringlet_backup")
        self.assertFalse(os.path.exists("app.db-ringlet"))

    def test_missing_file(self):
        os.remove(self.sstable)
        self.assert_reports("corrupt or missing")

    def test_corrupt_block(self):
        with open(self.sstable, "r+b") as file:
            file.seek(50000)
            file.write(bytes(16))
        self.assert_reports("corrupt or missing")

    def test_corrupt_manifest(self):
        with open("app.db-ringlet/store/CURRENT", "w") as file:
            file.write("nonsense")
        self.assert_reports("CURRENT")

    def test_damaged_copy(self):
        self.run_sql("SELECT ringlet_backup('copy.db')")
        shutil.rmtree("app.db-ringlet")
        os.rename("copy.db-ringlet", "app.db-ringlet")
        os.rename("copy.db", "app.db")
        sstables = glob.glob("app.db-ringlet/store/sst/*")
        manifest, = glob.glob("app.db-ringlet/store/MANIFEST-*")
        os.truncate(manifest, os.path.getsize(manifest) - 40)
        self.assert_reports("MANIFEST-.* truncated")
        os.remove("app.db-ringlet/store/CURRENT")
        self.assert_reports("CURRENT is missing")
        self.assertCountEqual(glob.glob("app.db-ringlet/store/sst/*"), sstables)
        shutil.rmtree("app.db-ringlet/store")
        self.assert_reports("CURRENT is missing")


unittest.main()
