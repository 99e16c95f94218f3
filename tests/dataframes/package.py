"""Tests how the Python package finds stores and tables, and its interrupts, forks, feeds and files."""

import contextlib
import datetime
import os
import signal
import subprocess
import sys
import tempfile
import threading
import unittest
import uuid
from unittest import mock

import duckdb
import pandas
import polars
import pyarrow as pa
import ringlet
from ringlet import transfer

ROW = pa.table({"k": [1], "v": ["a"]})


class Package(unittest.TestCase):
    def setUp(self):
        self.enterContext(contextlib.chdir(self.enterContext(tempfile.TemporaryDirectory())))
        self.db = self.enterContext(contextlib.closing(ringlet.connect("app.db", isolation_level=None)))
        self.store = self.enterContext(ringlet.open("app.db"))

    def create(self, name, options=""):
        self.db.execute(f'CREATE VIRTUAL TABLE "{name}" USING ringlet(k INTEGER PRIMARY KEY, v TEXT{options})')
        self.db.execute(f'INSERT INTO "{name}" VALUES (0, ?)', (name,))

    def read(self, name, store=None):
        return sorted(pa.table((store or self.store).table(name))["v"].to_pylist())

    def test_tables_of_pages_are_hidden(self):
        self.create("t")
        self.db.execute("SELECT ringlet_cql('CREATE TABLE ringlet_db_head (k bigint PRIMARY KEY, v text)')")
        self.assertNotIn("ringlet_db_head", str(self.store.tables()))
        for name in "ringlet_db_head", "public.RINGLET_DB_OBJECTS":
            for use in self.read, self.store.drop, lambda name: self.store.write(name, ROW, partition_key="k", replace=True):
                self.assertRaisesRegex(Exception, "reserved for the pages", use, name)

    def test_default_replaces_no_stored_value(self):
        self.db.execute("CREATE VIRTUAL TABLE t USING ringlet(k INTEGER PRIMARY KEY, v TEXT DEFAULT 'none')")
        self.store.write("t", ROW.select(["k"]))
        self.assertEqual(self.read("t"), ["none"])
        self.store.write("t", ROW)
        self.store.write("t", pa.table({"k": [1, 2]}))
        self.assertEqual(self.read("t"), ["a", "none"])

    def test_export_reads_one_snapshot(self):
        count = 140000  # three record batches
        keys = pa.table({"p": [i % 4 for i in range(count)], "c": range(count)})

        def load(version):
            self.store.write("t", keys.append_column("v", pa.repeat(version, count)), partition_key="p", clustering_key="c")

        load(0)
        code = ("import pyarrow as pa, ringlet; stream = pa.RecordBatchReader.from_stream(ringlet.open('app.db').table('t'));"
                "first = stream.read_next_batch(); print(flush=True); input();"
                "print(pa.Table.from_batches([first, *stream])['v'].unique().to_pylist())")
        environment = {**os.environ, "PYTHONPATH": os.path.dirname(ringlet.__path__[0])}
        other = subprocess.Popen([sys.executable, "-c", code], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True,
                                 env=environment)
        other.stdout.readline()
        stream = pa.RecordBatchReader.from_stream(self.store.table("t").where("p", "in", [0, 1, 2, 3]))
        first = stream.read_next_batch()
        load(1)
        self.assertEqual(other.communicate("\n")[0], "[0]\n")
        self.assertEqual(pa.Table.from_batches([first, *stream])["v"].to_pylist(), [0] * count)

    def write_with_rival(self, table, frame, rival, **options):
        """Writes a frame, and calls `rival` once after its rows have their timestamps."""
        pending = [rival]
        self.store.write(table, frame, progress=lambda done: done == len(frame) and pending and pending.pop()(), **options)
        self.assertFalse(pending)

    def test_load_follows_an_earlier_commit(self):
        for count in 10, 8000:  # the second frame spills
            for was_empty in True, False:
                name = f"t{count}_{was_empty}"
                self.db.execute(f"CREATE VIRTUAL TABLE {name} USING ringlet(k INTEGER PRIMARY KEY, a TEXT, b TEXT)")
                if not was_empty:
                    self.db.execute(f"INSERT INTO {name} VALUES (0, 'old', 'old')")
                frame = pa.table({"k": range(count), "a": ["x" * 600] * count, "b": pa.nulls(count, pa.string())})
                rival = pa.table({"k": range(count), "a": ["y" * 600] * count, "b": ["rival"] * count})
                self.write_with_rival(name, frame, lambda: self.store.write(name, rival))
                self.assertTrue(pa.table(self.store.table(name)).sort_by("k").to_pydict() == frame.to_pydict(), name)

    def test_default_does_not_replace_the_value_of_an_earlier_commit(self):
        self.db.execute("CREATE VIRTUAL TABLE t USING ringlet(k INTEGER PRIMARY KEY, v TEXT DEFAULT 'none')")
        self.write_with_rival("t", ROW.select(["k"]), lambda: self.store.write("t", ROW))
        self.assertEqual(self.read("t"), ["a"])

    def test_only_rows_without_a_writetime_follow_an_earlier_commit(self):
        self.db.execute("CREATE VIRTUAL TABLE t USING ringlet(k INTEGER, c INTEGER, v TEXT, s TEXT STATIC, PRIMARY KEY (k, c))")
        frame = pa.table({"k": [1] * 3, "c": [1, 2, 3], "v": ["frame"] * 3, "s": ["frame"] * 3, "at": [10, None, 30]})
        self.write_with_rival("t", frame, lambda: self.db.execute("INSERT INTO t VALUES (1, 1, 'rival', 'rival'), (1, 2, 'rival', NULL)"),
                              writetime_column="at")
        self.assertEqual(self.db.execute("SELECT v, s FROM t WHERE k = 1").fetchall(), [("rival", "frame"), *[("frame", "frame")] * 2])

    def test_index_with_the_name_of_a_column(self):
        frame = ROW.to_pandas().set_index("k", drop=False)
        self.store.write("t", frame, partition_key="k")
        self.assertRaisesRegex(ValueError, "index k differs", self.store.write, "t", frame.assign(k=2))

    def test_index_without_a_name(self):
        frame = ROW.to_pandas()
        self.store.write("t", frame.set_axis([7]), partition_key="k")
        for index in pandas.date_range("2026-01-01", periods=1), ["a"], pandas.MultiIndex.from_tuples([(1, 0.5)]):
            self.assertRaisesRegex(ValueError, "rename_axis", self.store.write, "t", frame.set_axis(index))

    def test_mixed_write_times(self):
        for frame in {"a": [1], "b": [1], "at": [10]}, {"b": [2], "at": [30]}:
            self.store.write("t", pa.table({"k": [1], **frame}), partition_key="k", writetime_column="at")
        exact = self.store.table("t", writetime=True)
        self.assertRaisesRegex(Exception, "a and b have different write times", pa.table, exact)
        for table, expected in (exact.select("a"), 10), (self.store.table("t").select("a", "writetime"), 30):
            self.assertEqual(pa.table(table)["writetime"].to_pylist(), [expected])

    def test_last_progress_report_can_cancel(self):
        self.create("t")
        self.assertRaises(ZeroDivisionError, self.store.write, "t", ROW, progress=lambda rows: 1 / (rows - 1))
        self.assertEqual(self.read("t"), ["t"])

    def test_locations(self):
        self.create("t")
        os.symlink("app.db", "link.db")
        self.db.execute("BEGIN EXCLUSIVE")
        for path in "link.db", "app.db", "app.db-ringlet":
            with ringlet.open(path, read_only=True) as store:
                self.assertEqual(self.read("t", store), ["t"])
                self.assertRaisesRegex(ringlet.StoreError, "read-only", store.write, "t", ROW)
        probe = "import sqlite3; sqlite3.connect('app.db', timeout=0).execute('BEGIN EXCLUSIVE')"
        self.assertIn(b"locked", subprocess.run([sys.executable, "-c", probe], capture_output=True).stderr)
        self.assertRaisesRegex(ValueError, "closed", store.table, "t")
        os.symlink("app.db-ringlet", "untrusted.db-ringlet")
        for path in ":memory:", "localhost:7000", "untrusted.db":
            self.assertRaises(ringlet.StoreError, ringlet.open, path)

    def test_sql_names(self):
        replication = {"class": "SimpleStrategy", "replication_factor": 1}
        self.db.execute("SELECT ringlet_cql(?)", (f"CREATE KEYSPACE lab WITH replication = {replication}",))
        connected = self.enterContext(ringlet.open("app.db", connection=self.db))
        for name in "Mixed", "two words", "a.b", "温度", "x" * 60, "Readings":
            self.create(name, ", keyspace='lab'" * (name == "Readings"))
            self.assertEqual(self.read(name, connected), [name])
        for name in "two-words", "湿度", "readings":
            self.assertRaisesRegex(ringlet.StoreError, "CQL name.*connection=", self.store.table, name)
            self.assertRaisesRegex(ringlet.StoreError, "CQL name.*connection=", self.store.write, name, ROW)
        self.store.write("readings", ROW, partition_key="k")
        self.assertEqual([self.read("public.readings"), self.read("lab.readings")], [["a"], ["Readings"]])
        self.db.execute("ALTER TABLE mixed RENAME TO Renamed")
        self.assertEqual(self.read("RENAMED"), ["Mixed"])
        self.db.execute("CREATE VIRTUAL TABLE alias USING ringlet(lab.readings)")
        connected.write("alias", ROW)
        self.assertEqual(self.read("lab.readings"), ["Readings", "a"])
        self.create("remote", ", node='other'")
        self.assertRaisesRegex(ringlet.StoreError, "stored in other", connected.write, "remote", ROW)

    def test_declaration(self):
        for name, store in ("Here", self.store), ("there", self.enterContext(ringlet.open("other/"))):
            for _ in range(2):
                store.write(name, ROW, partition_key="k", connection=self.db)
            self.assertEqual(self.db.execute(f"SELECT v FROM {name} WHERE k = 1").fetchall(), [("a",)])
        self.db.execute("CREATE TABLE plain(k)")
        self.assertRaisesRegex(ringlet.StoreError, "not a Ringlet", self.store.write, "plain", ROW, connection=self.db)

    def test_types_follow_a_migration(self):
        frame = pa.table({"k": [1], "at": pa.array([1], pa.timestamp("us")), "n": pa.array([2], pa.uint8())})
        self.store.write("t", frame, partition_key="k", connection=self.db)
        for change in "RENAME at TO seen", "DROP n", "ADD n SMALLINT":
            self.db.execute("SELECT ringlet_alter(?)", ("ALTER TABLE t " + change,))
        self.store.write("t", pa.table({"k": [2], "n": [-1]}))
        found = pa.table(self.store.table("t")).sort_by("k")
        self.assertEqual(found.schema.types[1:], [pa.timestamp("us"), pa.int16()])
        self.assertEqual(found.to_pydict(), {"k": [1, 2], "seen": [frame["at"][0].as_py(), None], "n": [None, -1]})

    def test_write_reaches_only_the_declared_table(self):
        self.create("a+")
        for store, name in (self.store, "a-"), (self.enterContext(ringlet.open("other/")), "a+"):
            with self.assertRaisesRegex(ringlet.StoreError, "no table|stored in .*app.db-ringlet"):
                store.write(name, ROW, partition_key="k", connection=self.db)
        self.db.execute("CREATE VIRTUAL TABLE in€ USING ringlet(k INTEGER PRIMARY KEY, v TEXT)")
        self.store.write("in€", ROW, connection=self.db)
        self.assertRaisesRegex(ringlet.StoreError, "no table", self.store.write, "a-", ROW)
        connected = self.enterContext(ringlet.open("app.db", connection=self.db))
        self.assertEqual([self.read("a+", connected), self.read("in€", connected)], [["a+"], ["a"]])

    def test_numbers_in_csv(self):
        texts = "007", "+1", "0x10", "12E3", "1e+999", "89014103211118510721", "0.1234567890123456789", "word"
        cases = {text: text for text in texts} | {"9007199254740993": 2**53 + 1, "1.50": 1.5, "0.1": 0.1, "": None}
        names = [f"c{i}" for i in range(len(cases))]
        for last in 0, 100:  # in the first block, and in a later one
            with open("t.csv", "w") as file:
                for row in ["k", *names], *([k] + [1] * len(cases) for k in range(last)), [last, *cases]:
                    print(*row, sep=",", file=file)
            with mock.patch.object(transfer, "_CSV_BLOCK_BYTES", 512):
                transfer.run("import", ["app.db", f"t{last}", "t.csv", "--partition-key=k"])
            (row,) = pa.table(self.store.table(f"t{last}").where(k=last)).to_pylist()
            self.assertEqual([row[name] for name in names], list(cases.values()))

    def test_unnamed_index_of_times_in_a_file(self):
        ROW.to_pandas().set_axis(pandas.date_range("2026-01-01", periods=1)).to_parquet("t.parquet")
        with self.assertRaisesRegex(SystemExit, "rename_axis"):
            transfer.run("import", ["app.db", "t", "t.parquet", "--partition-key=k"])

    def test_range_index_in_parquet(self):
        index = pandas.RangeIndex(5, 140_000, 2, name="k")  # more than one batch
        pandas.DataFrame({"p": 0, "v": index}, index=index).to_parquet("t.parquet")
        transfer.run("import", ["app.db", "t", "t.parquet", "--partition-key=p", "--clustering-key=k"])
        stored = pa.table(self.store.table("t"))
        self.assertTrue(stored["k"].to_pylist() == stored["v"].to_pylist() == list(index))

    def test_refused_arguments(self):
        self.create("t")
        frame = polars.DataFrame({"k": [1], "id": [uuid.uuid4()]})
        self.assertRaisesRegex(TypeError, "column id .* Object", self.store.write, "new", frame, partition_key="k")
        for value in "ab", b"ab", 1, None:
            self.assertRaisesRegex(TypeError, "takes a list", self.store.table("t").where, "v", "in", value)
        self.assertEqual(len(pa.table(self.store.table("t").where("v", "in", {"t", "u"}))), 1)

    def test_interrupted_scan(self):
        self.create("t")
        table, signals = self.store.table("t"), []

        class Interrupted:
            def __arrow_c_stream__(self, requested_schema=None):
                capsule = table.__arrow_c_stream__()
                signal.raise_signal(signal.SIGINT)
                return capsule

        # The handler raises nothing, so only the stream can stop the consumer.
        self.addCleanup(signal.signal, signal.SIGINT, signal.signal(signal.SIGINT, lambda *_: signals.append(1)))
        for consume in pa.table, polars.DataFrame, lambda source: duckdb.from_arrow(source).fetchall():
            self.assertRaisesRegex(Exception, "interrupted", consume, Interrupted())
            self.assertEqual(len(consume(table)), 1)
        self.assertGreaterEqual(len(signals), 3)

    def test_interrupted_load(self):
        self.create("t")
        frame = pa.table({"k": range(100000)})
        self.addCleanup(signal.signal, signal.SIGINT, signal.getsignal(signal.SIGINT))
        for handler, expected in (signal.default_int_handler, KeyboardInterrupt), (lambda *_: None, ringlet.StoreError):
            signal.signal(signal.SIGINT, handler)
            with self.assertRaises(expected) as caught:
                self.store.write("t", frame, progress=lambda rows: signal.raise_signal(signal.SIGINT))
            self.assertEqual((caught.exception.written, self.read("t")), (0, ["t"]))

    def test_fork(self):
        self.create("t")
        reader = pa.RecordBatchReader.from_stream(self.store.table("t"))
        if os.fork() == 0:
            try:
                self.assertRaisesRegex(OSError, "fork", reader.read_all)
                reader.close()
                self.store.write("t", ROW)
            finally:
                os._exit(0)
        os.wait()
        self.assertEqual(self.read("t"), ["a", "t"])
        self.assertIn("t", reader.read_all()["v"].to_pylist())

    def test_changes(self):
        self.create("t", ", cdc=true")
        (first,) = self.store.changes("t", timeout=0)
        self.assertEqual((first.op, first.key, first.cells), ("insert", {"k": 0}, {"v": "t"}))
        feed = self.store.changes("t", first.cursor)
        writer = threading.Thread(target=self.store.write, args=("t", ROW))
        writer.start()
        self.assertEqual(next(feed).key, {"k": 1})
        writer.join()

    def test_changes_keep_nan_and_infinity(self):
        self.store.write("t", pa.table({"k": [float("inf")], "v": [float("nan")]}), partition_key="k", options="cdc = true")
        (change,) = self.store.changes("t", timeout=0)
        self.assertEqual((change.key, change.cells), ({"k": "Infinity"}, {"v": "NaN"}))

    def test_files_and_operands(self):
        row = {"v": "007", "b": b"\0\xff", "u": uuid.uuid4(), "f": 0.1, "yes": True, "day": datetime.date(2026, 1, 2),
               "at": datetime.datetime(2026, 1, 2, 3, 4, 5, 6000), "clock": datetime.time(1, 2, 3, 4)}
        frame = pa.Table.from_pylist([{"k": 1, **row}, {"k": 2, "v": "", "b": b""}, {"k": 3}])
        self.store.write("t", frame, partition_key="k")
        self.assertEqual(len(pa.table(self.store.table("t").where(**row))), 1)
        self.store.write("csv", frame[:0], partition_key="k")
        for name, file in ("csv", "t.csv.gz"), ("parquet", "t.parquet"):
            transfer.run("export", ["app.db", "t", file, "--ttl", "--writetime"])
            transfer.run("import", ["app.db", name, file, "--ttl", "--writetime", "--partition-key=k"])
            self.assertEqual(*(pa.table(self.store.table(t, writetime=True)).to_pylist() for t in ("t", name)))


if __name__ == "__main__":
    unittest.main()
