"""Tests SQLite's session extension on Ringlet tables, as docs/quirks.md describes it.

Ringlet recognizes the extension by its prepared statements. Without this test, a SQLite that words them differently
would let a changeset overwrite rows without a conflict. Usage: session_host.py EXTENSION"""
import sys
import unittest

import apsw

EXTENSION = sys.argv.pop(1)


class Session(unittest.TestCase):
    def create(self, columns, added=""):
        """Creates the table as an ordinary one in the source, and as Ringlet's in the target."""
        self.source, self.target, self.conflicts = apsw.Connection(":memory:"), apsw.Connection(":memory:"), []
        self.addCleanup(self.target.close)
        self.target.enable_load_extension(True)
        self.target.load_extension(EXTENSION)
        self.source.execute(f"CREATE TABLE t({columns})")
        self.target.execute(f"CREATE VIRTUAL TABLE t USING ringlet({columns}{added}, allow_filtering=1)")

    def record(self, db, sql):
        session = apsw.Session(db, "main")
        session.attach()
        db.execute(sql)
        changeset = session.changeset()
        session.close()
        return changeset

    def apply(self, sql, resolution=apsw.SQLITE_CHANGESET_OMIT, flags=0):
        """Applies the changes of `sql` in the source to the target, and returns the target's rows."""
        apsw.Changeset.apply(self.record(self.source, sql), self.target, flags=flags,
                             conflict=lambda reason, _: self.conflicts.append(reason) or resolution)
        return self.target.execute("SELECT * FROM t ORDER BY 1").fetchall()

    def test_changes_are_applied(self):
        self.create("k TEXT PRIMARY KEY, v INT")
        self.assertEqual(self.apply("INSERT INTO t VALUES ('a', 1), ('b', 2)"), [("a", 1), ("b", 2)])
        self.assertEqual(self.apply("UPDATE t SET v = NULL WHERE k = 'a'; DELETE FROM t WHERE k = 'b'"), [("a", None)])
        self.assertEqual(self.conflicts, [])

    def test_an_existing_key_is_a_conflict(self):
        for resolution, row in (apsw.SQLITE_CHANGESET_OMIT, (1, "mine")), (apsw.SQLITE_CHANGESET_REPLACE, (1, None)):
            for begin, flags in ("", 0), ("BEGIN", 0), ("", apsw.SQLITE_CHANGESETAPPLY_NOSAVEPOINT):
                self.create("k INTEGER PRIMARY KEY, v TEXT")
                self.target.execute(begin + "; INSERT INTO t VALUES (1, 'mine')")
                self.assertEqual(self.apply("INSERT INTO t VALUES (1, NULL), (2, 'b')", resolution, flags), [row, (2, "b")])
                self.assertEqual(self.conflicts, [apsw.SQLITE_CHANGESET_CONFLICT])

                # The same statement is an upsert if the application runs it.
                self.target.execute('INSERT INTO main."t"("k", "v") VALUES(?, ?)', (1, "again"))

    def test_a_table_of_only_a_key(self):
        self.create("k INTEGER PRIMARY KEY")
        self.target.execute("INSERT INTO t VALUES (1)")
        self.apply("INSERT INTO t VALUES (1)")
        self.assertEqual(self.conflicts, [apsw.SQLITE_CHANGESET_CONFLICT])

    def test_a_default_does_not_replace_null(self):
        self.create("k INT PRIMARY KEY, v INT DEFAULT 7", ", added INT DEFAULT 8")
        self.assertEqual(self.apply("INSERT INTO t VALUES (1, 1)"), [(1, 1, 8)])
        self.assertIn((3, None, 8), self.apply("INSERT INTO t VALUES (2, 2), (3, NULL)"))

    def test_what_sqlite_does_not_pass_to_a_virtual_table(self):
        self.create("p INT, c INT, PRIMARY KEY (p, c)")
        self.assertEqual(self.apply("INSERT INTO t VALUES (1, 1)"), [])
        self.assertEqual(self.record(self.target, "INSERT INTO t VALUES (2, 2)"), b"")


unittest.main()
