"""Tests that a frame comes back with its types, and that Store has the results of the equivalent SQL."""
import contextlib
import datetime
import decimal
import itertools
import json
import math
import os
import random
import shutil
import subprocess
import sys
import tempfile
import unittest
from unittest import mock

import duckdb
import pandas
import polars
import polars.testing
import properties
import pyarrow as pa
import ringlet
from cql_types import draw_integer
from fixture import build_killer
from properties import ROUNDS, SEED, names
from ringlet import transfer

setUpModule = properties.setUpModule


def draw_decimal(rng, type):
    limit = 10**type.precision - 1
    return decimal.Decimal(f"{rng.choice([0, 1, limit, -limit, rng.randint(-limit, limit)])}E{-type.scale}")


def draw_scalars(rng):
    """Returns Arrow types, each with a function that draws a value for pyarrow.array()."""
    scalars = [(pa.date64(), lambda: draw_integer(rng, 32) * 86400000), (pa.binary(3), lambda: rng.randbytes(3)),
               (pa.large_string(), lambda: "é" * rng.randrange(20)), (pa.large_binary(), lambda: rng.randbytes(2)),
               (pa.float16(), lambda: rng.choice([math.inf, 65504.0, 2**-24, -2**-14, rng.randrange(-999, 999) / 8])),
               (pa.month_day_nano_interval(), lambda: (rng.randrange(99), rng.randrange(99), rng.getrandbits(60)))]
    for type, bits in (pa.uint8(), 8), (pa.uint16(), 16), (pa.uint32(), 32), (pa.uint64(), 63):
        scalars.append((type, lambda bits=bits: rng.choice([0, 2**bits - 1, rng.getrandbits(bits)])))
    for make, digits in (pa.decimal32, 9), (pa.decimal64, 18), (pa.decimal128, 38), (pa.decimal256, 76):
        precision = rng.choice([digits, rng.randint(1, digits)])
        type = make(precision, rng.randint(0, precision))
        scalars.append((type, lambda type=type: draw_decimal(rng, type)))
    for unit, per_second in ("s", 1), ("ms", 10**3), ("us", 10**6), ("ns", 10**9):
        per_ms = max(1, per_second // 1000)
        zone = rng.choice([None, None, "UTC", "America/New_York", "+05:30"])
        scalars += [(pa.timestamp(unit, zone), lambda n=per_ms: draw_integer(rng, 42) * n),
                    (pa.duration(unit), lambda: draw_integer(rng, 33)),
                    ((pa.time32 if per_ms == 1 else pa.time64)(unit), lambda n=per_second: rng.randrange(86400 * n))]
    return scalars


def nest(rng, type, draw):
    def draw_list():
        return [draw() for _ in range(rng.randrange(3))]

    return rng.choice([(type, draw)] * 4 + [
        (pa.list_(type), draw_list), (pa.large_list(type), draw_list), (pa.list_(type, 2), lambda: [draw(), draw()]),
        (pa.struct({"a": pa.int8(), "b": type}), lambda: {"a": 1, "b": rng.choice([None, draw()])}),
        (pa.map_(pa.large_string(), type), lambda: [("a", draw()), ("b", draw())])])


def draw_frame(rng):
    """Returns a frame with every scalar, in a random order of columns. Its key is (p, k)."""
    count = 40
    columns = {"k": pa.array(range(count), pa.timestamp("s")), "p": pa.array([7] * count, pa.uint8())}
    for i, (type, draw) in enumerate(nest(rng, *scalar) for scalar in draw_scalars(rng)):
        columns[f"V{i}"] = pa.array([draw() if rng.random() < 0.8 else None for _ in range(count)], type)
    indexes = pa.array([rng.choice([0, 1, 3, None]) for _ in range(count)], rng.choice([pa.int8(), pa.uint32()]))
    columns["size"] = pa.DictionaryArray.from_arrays(indexes, ["small", "", "unused", "large"], ordered=rng.random() < 0.5)
    return pa.table(dict(rng.sample(list(columns.items()), len(columns))))


class Equivalence:
    """The tests of every backend. A subclass provides `store`, which has the connection `db`."""

    def setUp(self):
        self.rng = random.Random(f"{SEED} {self.id()}")

    def sql(self, statement, *values):
        return self.db.execute(statement, values).fetchall()

    def create(self, definition):
        name = next(names)
        self.sql(f"CREATE VIRTUAL TABLE {name} USING ringlet({definition}, allow_filtering=1)")
        return name

    def check_frame(self, table, frame):
        exported = pa.table(table)
        exported.validate(full=True)
        self.assertEqual(exported.column_names, frame.column_names)
        for name in frame.column_names:
            self.assertEqual(exported[name], frame[name], name)

    def test_types_come_back(self):
        for _ in range(self.round_count * ROUNDS):
            name, copy, frame = next(names), next(names), draw_frame(self.rng)
            self.store.write(name, frame, partition_key="p", clustering_key="k")
            self.check_frame(self.store.table(name), frame)
            self.store.write(copy, self.store.table(name), partition_key="p", clustering_key="k")
            self.check_frame(self.store.table(copy), frame)

    def test_types_widen_for_later_frames(self):
        def make_frame(k, price, n, at, size):
            return pa.table({"k": [k], "price": [[decimal.Decimal(price)]], "n": n, "at": at,
                             "size": pa.array([size]).dictionary_encode()})

        name = next(names)
        first = make_frame(0, "9.9", pa.array([1], pa.uint8()), pa.array([1], pa.timestamp("s")), "b")
        second = make_frame(1, "-100.25", [-1], pa.array([1], pa.timestamp("ms")), "a")
        for frame in first, second:
            self.store.write(name, frame, partition_key="k")
        stored = pa.table(self.store.table(name)).sort_by("k")
        self.assertEqual(stored.to_pylist(), first.to_pylist() + second.to_pylist())
        self.assertEqual(stored.schema.types[1:4], [pa.list_(pa.decimal128(5, 2)), pa.int16(), pa.timestamp("ms")])

        zoned = pa.table({"k": [2], "at": pa.array([0], pa.timestamp("s", "Asia/Tokyo"))})
        self.assertRaisesRegex(ringlet.StoreError, "Asia/Tokyo in the values", self.store.write, name, zoned)

    def test_microseconds(self):
        at = datetime.datetime(2026, 6, 1, 20, 0, 0, 123456, datetime.timezone.utc)
        times = [at, at + datetime.timedelta(microseconds=1), at.replace(year=1960, microsecond=0)]
        frame = pa.table({"k": pa.array(times, pa.timestamp("us", "UTC")), "v": pa.array(times, pa.timestamp("us", "UTC")),
                          "t": pa.array([time.time() for time in times], pa.time64("us"))})
        declared, created, copied = self.create("k DATETIME(6) PRIMARY KEY, v TIMESTAMP(6), t TIME(6)"), next(names), next(names)
        self.store.write(declared, frame)
        self.store.write(created, frame, partition_key="k")
        self.store.write(copied, self.store.table(declared), partition_key="k")

        for name in declared, created, copied:
            self.check_frame(self.store.table(name), frame)
            self.check_frame(self.store.table(name).where("k", "=", at), frame[:1])
            self.check_frame(self.store.table(name).where("v", ">", at), frame[1:2])
            self.assertEqual(self.sql(f"SELECT * FROM {name} WHERE k IN ('{at}', '1960-06-01 20:00') ORDER BY k"),
                             [("1960-06-01 20:00:00", "1960-06-01 20:00:00", "20:00:00"),
                              ("2026-06-01 20:00:00.123456", "2026-06-01 20:00:00.123456", "20:00:00.123456")])
            finer = pa.table({"k": pa.array([1], pa.timestamp("ns", "UTC"))})
            self.assertRaisesRegex(ringlet.StoreError, "fraction of a microsecond", self.store.write, name, finer)

    def test_declared_decimals(self):
        name = self.create("k INT PRIMARY KEY, a DECIMAL(10, 2), b decimal(20), c DECIMAL")
        self.sql(f"INSERT INTO {name} VALUES (1, -1.5, '1e19', '1.50')")
        expected = {"k": pa.array([1], pa.int32()), "a": pa.array([decimal.Decimal("-1.50")], pa.decimal128(10, 2)),
                    "b": pa.array([decimal.Decimal(10**19)], pa.decimal128(20, 0)),
                    "c": pa.array([decimal.Decimal("1.5")], pa.decimal128(38, 18))}
        self.check_frame(self.store.table(name), pa.table(expected))

        for value in "1.005", "100000000":
            frame = pa.table({"k": [1], "a": [decimal.Decimal(value)]})
            self.assertRaisesRegex(ringlet.StoreError, r"DECIMAL\(10,2\): round", self.store.write, name, frame)
            self.sql(f"UPDATE {name} SET a = ?", value)
            self.assertRaisesRegex(Exception, "column a: .*cql_types=True", pa.table, self.store.table(name))
            self.assertEqual(pa.table(self.store.table(name, cql_types=True))["a"].to_pylist(), [value])

    def test_numbers_without_a_size(self):
        name = self.create("k DECIMAL PRIMARY KEY, d DECIMAL, n VARINT, l LIST<DECIMAL>")
        self.sql(f"INSERT INTO {name} VALUES ('1.5', 9, 9, '[0.5]'), ('1.50', 10, 10, NULL)")
        frame = pandas.DataFrame.from_arrow(self.store.table(name))
        self.assertEqual((frame["d"].sum(), frame["n"].max(), frame["l"].dropna().item()[0]), (19, 10, 0.5))
        self.store.write(name, self.store.table(name))
        self.assertCountEqual(self.sql(f"SELECT k, d FROM {name}"), [("1.5", "9"), ("1.50", "10")])

        self.sql(f"UPDATE {name} SET d = '1E-19' WHERE d = 9")
        self.assertRaisesRegex(Exception, "column d: .*cql_types=True", pa.table, self.store.table(name))

    def test_key_refuses_digits_that_it_cannot_keep(self):
        name = self.create("at DATETIME PRIMARY KEY")
        for at in "2026-01-01 10:00:00.000001", datetime.datetime(2026, 1, 1, 10, 0, 0, 1):
            self.assertRaises(ringlet.StoreError, self.store.write, name, pa.table({"at": [at]}))

    def test_write_is_update_or_insert(self):
        """Writes random frames to one table, and the equivalent statements to its twin."""
        rng = self.rng
        domains = {"a": [1, 2], "b": ["x", "y", None], "d": [3, 4], "e": [[0.1, 1e-50], [1.0, 2.0], None], "l": [[1], None]}
        for options in ["", ", ttl=500000"] * ROUNDS:
            twins = [self.create("p INT, c INT, a INT NOT NULL, b TEXT, d INT DEFAULT 9, e FLOAT[2], l LIST<INT>, "
                                 "PRIMARY KEY (p, c DESC)" + options) for _ in range(2)]
            keys, stored = [(p, c) for p in range(3) for c in range(4)], set()
            for key in rng.sample(keys, 6):
                stored.add(key)
                ttl = rng.choice([0, 100000, 900000])
                for name in twins:
                    self.sql(f"INSERT INTO {name}(p, c, a, b, d, ttl) VALUES (?, ?, 0, 'old', 0, ?)", *key, ttl)

            for _ in range(2 * self.round_count):
                columns = rng.sample(list(domains), rng.randint(0, len(domains)))
                rows = [(key, [rng.choice(domains[c]) for c in columns])
                        for key in rng.sample(keys if "a" in columns else sorted(stored), 4)]
                self.store.write(twins[0], pa.Table.from_pylist([dict(zip(["p", "c", *columns], [*k, *v])) for k, v in rows]))
                for key, values in rows:
                    values = [json.dumps(value) if isinstance(value, list) else value for value in values]
                    if key not in stored:
                        self.sql(f"INSERT INTO {twins[1]}({', '.join(columns)}, p, c) VALUES ({'?, ' * len(values)}?, ?)",
                                 *values, *key)
                    elif columns:
                        self.sql(f"UPDATE {twins[1]} SET {' = ?, '.join(columns)} = ? WHERE p = ? AND c = ?", *values, *key)
                    stored.add(key)
                self.assertEqual(*(self.sql(f"SELECT *, round(ttl / 1e5) FROM {name}") for name in twins))
                self.assertEqual(*([[round((value or 0) / 1e5) for value in json.loads(row).values()] for row, in self.sql(
                    "SELECT row FROM ringlet_query(?)", f"SELECT ttl(a), ttl(b), ttl(d), ttl(e) FROM public.{name}")]
                    for name in twins))

            new_row = pa.table({"p": [9], "c": [9]})
            self.assertRaisesRegex(ringlet.StoreError, "column a is NOT NULL", self.store.write, twins[0], new_row)

    def test_expiry_of_wide_partitions_and_static_values(self):
        name = self.create("p INT, c INT, v INT, s INT STATIC, PRIMARY KEY (p, c)")
        keys = {"p": [c // 150 for c in range(450)], "c": range(450)}
        ttls = pa.table({**keys, "v": [0] * 450, "s": [0] * 450, "t": [100000 * (1 + c % 3) for c in range(450)]})
        self.store.write(name, ttls.take(list(range(0, 450, 2))), ttl_column="t")
        self.store.write(name, pa.table({**keys, "v": [1] * 450}))
        self.assertEqual(self.sql(f"SELECT round(ttl / 1e5) FROM {name} ORDER BY c"),
                         [(None if c % 2 else 1 + c % 3,) for c in range(450)])

        self.store.write(name, pa.table({"p": [0], "c": [0], "s": [1]}))
        ((row,),) = self.sql("SELECT row FROM ringlet_query(?)", f"SELECT s, ttl(s) AS t FROM public.{name} WHERE p = 0 LIMIT 1")
        self.assertEqual((json.loads(row)["s"], round(json.loads(row)["t"], -5)), (1, 300000))
        renewal = pa.table({"p": [0], "c": [0], "t": [5000]})
        self.assertRaisesRegex(ringlet.StoreError, "keep their expiry", self.store.write, name, renewal, ttl_column="t")

    def test_null_erases_a_static_value(self):
        name = self.create("p INT, c INT, s INT STATIC, PRIMARY KEY (p, c)")
        for p, ttl_column in enumerate([None, "t"]):
            for keys in [2], [0, 2]:
                self.sql(f"INSERT INTO {name} VALUES (?, 1, 3)", p)
                frame = pa.Table.from_pylist([{"p": p, "c": c, "s": None, "t": 0} for c in keys])
                self.store.write(name, frame if ttl_column else frame.drop_columns("t"), ttl_column=ttl_column)
                self.assertEqual(self.sql(f"SELECT DISTINCT s FROM {name} WHERE p = ?", p), [(None,)])

    def test_where_is_sql(self):
        rng = self.rng
        numbers = [-math.inf, math.inf, -2**63, 1e30, -1e30, -1, 0, -0.0, 0.5, 1, 2]
        name = self.create("p INT, c INT, n TINYINT, x REAL, d DECIMAL(5,1), s INT STATIC, t TEXT, l LIST<INT>, PRIMARY KEY (p, c)")
        for p, c in rng.sample([(p, c) for p in range(-1, 3) for c in range(-1, 3)], 12):
            self.sql(f"INSERT INTO {name} VALUES (?, ?, ?, ?, ?, ?, ?, ?)", p, c, *map(rng.choice, (
                [-1, 1, None], [-math.inf, 0.0, 0.5, None], [-1, 0.5, None], [p or None], ["", "a", None], ["[1]", None])))

        for _ in range(60 * self.round_count * ROUNDS):
            table, terms, values = self.store.table(name), [], []
            for _ in range(rng.randint(1, 2)):
                op = rng.choice([*properties.OPERATORS, "in", "not in", "not in", "is null", "is not null"])
                column = rng.choice("pcnxdstl" if "null" in op else "pcnxdst")
                count = 0 if "null" in op else rng.randrange(4) if "in" in op else 1
                operands = rng.choices(["", "a", "b"] if column == "t" else numbers, k=count)
                table = table.where(column, op, *([operands] if op.endswith("in") else operands))
                terms.append(f"+{column} {op} " + ("(%s)" if op.endswith("in") else "%s") % ", ".join("?" * count))
                values += operands
            self.assertCountEqual(polars.DataFrame(table.select("p", "c")).rows(),
                                  self.sql(f"SELECT p, c FROM {name} WHERE {' AND '.join(terms)}", *values), (terms, values))

    def test_columns_of_nulls(self):
        values = {"INT": 1, "TEXT": "a", "UUID": "0" * 32, "TIMESTAMP": "2026-01-01", "FLOAT[1]": "[1]", "MAP<INT, INT>": '{"1": 1}'}
        name = self.create("k INT PRIMARY KEY, " + ", ".join(f"v{i} {type}" for i, type in enumerate(values)))
        nulls, nans = ({"k": [1, 2], **{f"v{i}": [value] * 2 for i in range(len(values))}} for value in (None, math.nan))
        frame = pa.table(nulls)
        for source in (frame, polars.DataFrame(nulls), pandas.DataFrame(nulls), duckdb.from_arrow(frame), polars.DataFrame(nans),
                       pandas.DataFrame(nulls).astype({"v1": "category"})):
            self.sql(f"INSERT INTO {name} VALUES (1{', ?' * len(values)})", *values.values())
            self.store.write(name, source)
            self.assertEqual(self.sql(f"SELECT * FROM {name} WHERE k = 1"), [(1, *[None] * len(values))])

    def test_replacement_does_not_merge_with_a_rival(self):
        name = next(names)

        def batches():
            self.store.write(name, pa.table({"k": [1]}), partition_key="k", replace=True)
            yield pa.record_batch({"k": [2]})

        frame = pa.RecordBatchReader.from_batches(pa.schema({"k": pa.int64()}), batches())
        self.assertRaisesRegex(ringlet.StoreError, "another writer", self.store.write, name, frame, partition_key="k", replace=True)
        self.assertEqual(pa.table(self.store.table(name))["k"].to_pylist(), [1])

    def test_list_replace_and_drop(self):
        name = next(names)
        self.store.write(name, pa.table({"k": [1], "old": [1]}), partition_key="k")
        self.assertIn(name, self.store.tables())
        self.assertRaisesRegex(ringlet.StoreError, "duplicates", self.store.write, name, pa.table({"k": [1, 1]}),
                               partition_key="k", replace=True)

        own_rows = duckdb.from_arrow(self.store.table(name)).project("k + 1 AS id, 1.5 AS new, 90000 AS t")
        self.store.write(name, own_rows, partition_key="id", ttl_column="t", replace=True)
        self.assertEqual(self.sql(f"SELECT id, new, round(ttl / 1e4) FROM {name} WHERE allow_filtering = 1"), [(2, "1.5", 9)])
        self.assertEqual(pa.table(self.store.table(name)).schema.field("new").type, pa.decimal128(2, 1))

        self.store.drop(name)
        self.assertEqual([table for table in self.store.tables() if table == name or "replacing" in table], [])
        self.assertRaisesRegex(ringlet.Error, "no such table", self.sql, f"SELECT * FROM {name}")

    def test_rows_do_not_return_after_drop_table(self):
        name = next(names)
        self.store.write(name, pa.table({"k": [1], "c": [1]}), partition_key="k", clustering_key="c",
                         options="CLUSTERING ORDER BY (c DESC) AND default_time_to_live = 90000")
        self.sql(f"DROP TABLE {name}")
        if "://" in self.store.location:
            self.assertRaisesRegex(ringlet.Error, "only detached", self.store.write, name, pa.table({"k": [2], "c": [2]}))
            self.store.drop(name)
        self.store.write(name, pa.table({"k": [3]}), partition_key="k")
        self.assertEqual(self.sql(f"SELECT * FROM {name} WHERE allow_filtering = 1"), [(3,)])


class Embedded(Equivalence, unittest.TestCase):
    round_count = 4

    def setUp(self):
        super().setUp()
        self.enterContext(contextlib.chdir(self.enterContext(tempfile.TemporaryDirectory())))
        self.db = self.enterContext(contextlib.closing(ringlet.connect("app.db", isolation_level=None)))
        self.store = self.enterContext(ringlet.open("app.db", connection=self.db))

    def read_keys(self, name):
        return sorted(pa.table(self.store.table(name))["k"].to_pylist())

    def test_refused_replacement_keeps_the_table(self):
        self.store.write("t", pa.table({"k": [1]}), partition_key="k")
        for column, arguments in (("ttl", {"ttl_column": "e"}), ("WriteTime", {"writetime_column": "e"}),
                                  ("v", {"options": "ID = 5a1c395e-b41f-11e5-9f22-ba0be0483c18"})):
            self.assertRaisesRegex(Exception, "drop the table", self.store.write, "t", pa.table({"k": [2], column: [7], "e": [999]}),
                                   partition_key="k", replace=True, **arguments)
            self.assertEqual((self.store.tables(), self.read_keys("t")), (["t"], [1]))

    def test_declared_table_that_cql_has_dropped(self):
        frame = pa.table({"k": [1]})
        for _ in range(2):
            self.store.write("t", frame, partition_key="k", replace=True)
            self.assertEqual(self.sql("SELECT k FROM t WHERE k = 1"), [(1,)])
            self.sql("SELECT ringlet_cql('DROP TABLE t')")
        self.assertRaisesRegex(ringlet.StoreError, "replace or drop", self.store.write, "t", frame)
        self.store.drop("t")
        self.assertRaisesRegex(ringlet.Error, "no such table", self.sql, "SELECT * FROM t")

    def test_only_success_drops_old_spare_tables(self):
        def interrupt(name):
            with mock.patch.object(self.store, "drop", side_effect=lambda *a, drop=self.store.drop, **k: (drop(*a, **k), 1 / 0)):
                self.assertRaises(ZeroDivisionError, replace, name, k)

        def replace(name, k):
            self.store.write(name, pa.table({"k": [k]}), partition_key="k", replace=True)

        for k, name in enumerate("utttt"):
            self.store.write(name, pa.table({"k": [9]}), partition_key="k")
            interrupt(name)
        self.assertEqual(len(self.store.tables()), 5)
        with self.assertLogs("ringlet") as logs:
            replace("t", 5)
        self.assertEqual((sorted(map(self.read_keys, self.store.tables())), len(logs.output)), ([[0], [3], [4], [5]], 4))

    @unittest.skipUnless(shutil.which("cc"), "needs a C compiler")
    def test_retry_after_an_interrupted_drop(self):
        """Kills a process between the commit of DROP TABLE in the file and its completion in the store."""
        self.store.write("t", pa.table({"k": [1]}), partition_key="k")
        self.store.close()
        self.db.close()
        os.mkdir("before")
        for file in "app.db", "app.db-ringlet":
            os.rename(file, "before/" + file)
        environment = os.environ | build_killer(os.getcwd())
        script = "import ringlet, sys; ringlet.connect(sys.argv[1], isolation_level=None).execute('DROP TABLE t')"
        environment["PYTHONPATH"] = os.path.dirname(ringlet.__path__[0])
        for step in itertools.count(1):
            shutil.copytree("before", str(step), ignore=shutil.ignore_patterns("socket"))
            process = subprocess.run([sys.executable, "-c", script, f"{step}/app.db"], env=environment | {"KILL_AT": str(step)})
            self.assertEqual(process.returncode, -9)
            with contextlib.closing(ringlet.connect(f"{step}/app.db")) as db:
                if not db.execute("SELECT 1 FROM sqlite_master WHERE name = 't'").fetchall():
                    break

        frame = pa.table({"k": [2]})
        for action, has_connection in itertools.product(["write", "replace", "drop"], [False, True]):
            path = shutil.copytree(str(step), f"{action}{has_connection}", ignore=shutil.ignore_patterns("socket")) + "/app.db"
            with contextlib.closing(ringlet.connect(path, isolation_level=None)) as db, \
                    ringlet.open(path, connection=db if has_connection else None) as self.store:
                self.assertEqual(self.store.tables(), ["t"])
                if action == "write" and not has_connection:
                    self.assertRaisesRegex(ringlet.StoreError, "begun to drop", self.store.write, "t", frame)
                if action == "drop" or (action == "write" and not has_connection):
                    self.store.drop("t")
                self.store.write("t", frame, partition_key="k", replace=action == "replace")
                db.execute("CREATE VIRTUAL TABLE other USING ringlet(k INT PRIMARY KEY)")
                self.assertEqual((self.store.tables(), self.read_keys("t")), (["other", "t"], [2]))

    def test_table_whose_declaration_did_not_commit(self):
        for finish in lambda: self.store.drop("t"), lambda: (self.store.declare("t", self.db), self.sql("DROP TABLE t")):
            with ringlet.open("app.db") as store:
                store.write("t", pa.table({"k": [1]}), partition_key="k")
            self.sql("BEGIN")
            self.store.declare("t", self.db)
            self.sql("ROLLBACK")
            finish()
            self.assertEqual(self.store.tables(), [])

    def test_types_survive(self):
        def run(*arguments):
            subprocess.run([ringlet.files.PROGRAM, *arguments], check=True, capture_output=True)

        frame = draw_frame(self.rng)
        self.store.write("t", frame, partition_key="p", clustering_key="k")
        self.sql("SELECT ringlet_backup('backup.db'), ringlet_cql('CREATE TABLE twin LIKE t')")
        self.check_frame(self.store.table("twin"), frame[:0])
        self.sql("SELECT ringlet_cql('ALTER TABLE t RENAME k TO time')")
        self.sql("SELECT ringlet_cql('CREATE MATERIALIZED VIEW v AS SELECT time, p FROM t "
                 "WHERE time IS NOT NULL AND p IS NOT NULL PRIMARY KEY (time, p)')")
        for name in "t", "v":
            self.assertEqual(pa.table(self.store.table(name))["time"].type, frame["k"].type)

        url = properties.get_cluster().url
        run("copy", "backup.db-ringlet", "copied-ringlet")
        run("copy", "backup.db-ringlet", url)
        run("backup", "create", "backup.db-ringlet", "repository")
        run("restore", "repository", "restored-ringlet")
        for location in "backup.db", "copied-ringlet", "restored-ringlet", url:
            with self.subTest(location=location), ringlet.open(location) as store:
                self.check_frame(store.table("t"), frame)

    def test_frames_of_pandas_and_polars_come_back(self):
        times = pandas.to_datetime(["2026-01-01 02:00", None])
        frame = pandas.DataFrame({
            "size": pandas.Categorical(["large", None], ["small", "large"], ordered=True), "k": [1, 2], "at": times,
            "local": times.tz_localize("Asia/Tokyo"), "wait": times - times[0], "price": [decimal.Decimal("9.99"), None]})
        self.store.write("a", frame, partition_key="k")
        pandas.testing.assert_frame_equal(pandas.DataFrame.from_arrow(self.store.table("a")).sort_values("k", ignore_index=True), frame)

        frame = polars.from_pandas(frame).with_columns(n=polars.col("k").cast(polars.UInt32), tags=polars.lit(["a"]))
        self.store.write("b", frame, partition_key="k")
        polars.testing.assert_frame_equal(polars.DataFrame(self.store.table("b")).sort("k"), frame)
        self.assertEqual(len(pandas.DataFrame.from_arrow(self.store.table("b"))), 2)
        for file in "a.parquet", "a.csv":
            transfer.run("export", ["app.db", "a", file])

    def test_categories_outgrow_their_dictionary(self):
        for count, expected in (100, pa.int8()), (200, pa.int32()), (5000, None):
            texts = pa.array(map(str, range(count)))
            column = texts.dictionary_encode().cast(pa.dictionary(pa.int8(), pa.string())) if count == 100 else texts
            self.store.write("t", pa.table({"k": range(count), "v": column}), partition_key="k")
            stored = pa.table(self.store.table("t")).sort_by("k")["v"]
            self.assertEqual((getattr(stored.type, "index_type", None), stored.to_pylist()), (expected, texts.to_pylist()))

    def test_frames_follow_the_connection(self):
        frame = pa.table({"k": [1]})
        self.store.write("t", frame, partition_key="k")
        table = self.store.table("t")
        self.sql("BEGIN")
        for call in lambda: self.store.write("t", frame), lambda: pa.table(table), lambda: self.store.drop("t"):
            self.assertRaisesRegex(ringlet.StoreError, "commit first", call)
        self.sql("COMMIT")
        with ringlet.open("app.db") as store:
            self.assertRaisesRegex(ringlet.StoreError, "belongs to a database file", store.drop, "t")

        url = properties.get_cluster().url
        for function, location in ("ringlet_open", "other"), ("ringlet_connect", url):
            with contextlib.closing(ringlet.connect("app.db")) as db, ringlet.open("app.db", connection=db) as store:
                db.execute(f"SELECT {function}(?)", [location]).fetchall()
                for name in "t", "new":
                    self.assertRaisesRegex(ringlet.StoreError, location, store.write, name, frame, partition_key="k")
                self.assertRaisesRegex(ringlet.StoreError, location, store.table, "t")

    def test_values_that_sql_refuses(self):
        name = self.create("k REAL PRIMARY KEY, n REAL NOT NULL, e FLOAT[1]")
        for change in {"k": [math.nan]}, {"n": [math.nan]}, {"e": [[math.inf]]}, {"e": [[1e300]]}:
            frame = pa.table({"k": [1.0], "n": [1.0]} | change)
            self.assertRaisesRegex(ringlet.StoreError, f"column {next(iter(change))}", self.store.write, name, frame)
        self.store.write(name, duckdb.sql("SELECT 1 AS k, 1 AS n, [0.123456789012] AS e"))

    def test_update_keeps_the_expiry_of_an_earlier_commit(self):
        for rows in "(1, 1)", "(1, 1), (2, 2)", None:
            name = self.create("k INT PRIMARY KEY, v INT")
            if rows:
                self.sql(f"INSERT INTO {name} VALUES {rows}")
            pending = [f"INSERT INTO {name}(k, v, ttl) VALUES (2, 0, 90000)"]
            self.store.write(name, pa.table({"k": [2], "v": [3]}), progress=lambda _: pending and self.sql(pending.pop()))
            self.assertEqual(self.sql(f"SELECT v, round(ttl / 1e4) FROM {name} WHERE k = 2"), [(3, 9)])

    def test_change_feed_reports_updates(self):
        name = self.create("k INT PRIMARY KEY, v INT, cdc=true")
        for value in 1, 2:
            self.store.write(name, pa.table({"k": [1], "v": [value]}))
        self.assertEqual([change.op for change in self.store.changes(name, timeout=0)], ["insert", "update"])

    def test_local_times_and_zoned_ones_do_not_mix(self):
        local = pandas.Timestamp("2026-06-01 20:00")
        zoned, day = local.tz_localize("America/New_York"), local.date()
        self.store.write("t", pandas.DataFrame({"k": [1], "local": [local], "zoned": [zoned], "day": [day]}), partition_key="k")

        for column, right, wrong in ("local", local, zoned), ("zoned", zoned, local), ("zoned", zoned, day), ("day", day, zoned):
            self.assertEqual(len(pa.table(self.store.table("t").where(column, "=", right))), 1)
            self.assertRaisesRegex(ringlet.StoreError, "time zone", self.store.write, "t", pandas.DataFrame({"k": [1], column: [wrong]}))
            if column != "day":
                self.assertRaisesRegex(ringlet.StoreError, "time zone", pa.table, self.store.table("t").where(column, "in", [wrong]))

    def test_number_is_not_a_time(self):
        self.store.write("t", pa.table({"k": [1], "at": [datetime.datetime(2026, 1, 1)]}), partition_key="k")
        self.assertRaisesRegex(ringlet.StoreError, "not a time", pa.table, self.store.table("t").where("at", ">", 1790000000000))
        self.assertRaisesRegex(ringlet.StoreError, "not a time", self.store.write, "t", pa.table({"k": [1], "at": ["1790000000000"]}))

    def test_csv_with_offsets_does_not_shift_local_times(self):
        local = pandas.DataFrame({"k": [1], "at": [datetime.datetime(2026, 6, 1, 0, 30)]})
        self.store.write("t", local, partition_key="k")
        local.assign(at=local["at"].dt.tz_localize("Europe/Zurich")).to_csv("zoned.csv", index=False)

        self.assertRaisesRegex(SystemExit, "has a time zone", transfer.run, "import", ["app.db", "t", "zoned.csv"])

    def test_where_does_not_make_text_of_other_values(self):
        self.store.write("t", pa.table({"k": [1], "city": ["Oslo"]}), partition_key="k")
        for value in (["Oslo"], ("Oslo",), {"Oslo"}, {"a": 1}, pa.array(["Oslo"]), b"Oslo", True, 1.5, math.nan, object(),
                      decimal.Decimal(1), datetime.datetime(2026, 1, 1), datetime.timedelta(1)):
            for comparison in ("=", value), ("!=", value), ("not in", ["Rome", value]):
                self.assertRaisesRegex(ringlet.StoreError, "with a string", pa.table, self.store.table("t").where("city", *comparison))

    def test_csv_export_of_every_type_is_imported(self):
        reals = [self.rng.uniform(-1, 1) * 10.0**(i % 24) for i in range(480)] + [123456789.5, -0.0, 1e-44, 3.4028235e38, math.inf]
        times = ["0000-01-01", "1969-12-31 23:59:59.999999", "9999-12-31 23:59:59"]
        samples = {"FLOAT4": reals, "FLOAT": reals + [5e-324, 1.7e308], "DATETIME": times, "DATETIME(6)": times,
                   "DATE": ["0000-01-01", "9999-12-31"], "TIME": ["00:00:00", "23:59:59.999999999"], "TIME(6)": ["10:00:00.000001"],
                   "BIGINT": [-2**63], "VARINT": ["9" * 50], "DECIMAL": ["1.50", "1E+40"], "DECIMAL(30,9)": ["0.000000001"],
                   "DECIMAL(9,2)": [1.5], "NUMERIC": [2**53, 0.1], "BOOLEAN": [0, 1], "BLOB": [b"", b"'"], "INET": ["::1"],
                   "TEXT": ["", "NA", "007", ' "\r\n'], "UUID": ["0" * 32]}
        for type, values in samples.items():
            with self.subTest(type):
                source, copy = (self.create(f"k INT PRIMARY KEY, v {type}") for _ in range(2))
                self.db.executemany(f"INSERT INTO {source} VALUES (?, ?)", enumerate(values + [None]))
                transfer.run("export", ["app.db", source, "t.csv"])
                transfer.run("import", ["app.db", copy, "t.csv"])
                self.assertEqual(*(repr(self.sql(f"SELECT * FROM {name}")) for name in (source, copy)))

    def test_csv_files_of_pandas_and_ringlet(self):
        definition = ("k INT PRIMARY KEY, n INT, x REAL, t TEXT, b BLOB, at DATETIME, d DURATION, l LIST<TEXT>, m MAP<INT, INT>, "
                      "e FLOAT[2], v VECTOR<FLOAT, 2>")
        frame = pandas.DataFrame({
            "k": [1, 2], "n": [5, None], "x": [math.inf, None], "t": ['a"\\\n', None], "b": [b"\0'", None],
            "at": [datetime.datetime(2026, 1, 2, 3, 4), None], "d": pandas.to_timedelta(["-26h 1ns", None]),
            "l": [["it's", "b"], None], "e": [[0.1, 2.0], None], "v": [pandas.Series([1e-5, 2.0]).to_numpy(), None]})
        source = self.create(definition)
        self.store.write(source, frame)
        frame.to_csv("pandas.csv")
        frame.to_csv("quoted.csv", quoting=1)
        frame.set_axis([5, 3]).to_parquet("pandas.parquet")
        with open("ringlet.csv", "wb") as file:
            subprocess.run([ringlet.files.PROGRAM, "sql", "--csv", "app.db", "-e", f"SELECT * FROM {source}"], check=True, stdout=file)

        for file in "pandas.csv", "quoted.csv", "pandas.parquet", "ringlet.csv":
            with self.subTest(file=file):
                copy, new = self.create(definition), next(names)
                transfer.run("import", ["app.db", copy, file])
                columns = "*" if file != "quoted.csv" else "k, n, x, b, at, d, l, e, v"  # its empty text is a value
                self.assertEqual(*(self.sql(f"SELECT {columns} FROM {name}") for name in (source, copy)))
                transfer.run("import", ["app.db", new, file, "--partition-key=k", "--replace"])
                self.assertEqual(pa.table(self.store.table(new)).column_names[:3], ["k", "n", "x"])

        self.store.write("typed", frame[["k", "b", "at", "d"]], partition_key="k")
        expected = pa.table(self.store.table("typed"))
        transfer.run("export", ["app.db", "typed", "typed.csv"])
        self.sql("DELETE FROM typed WHERE k = 1")
        transfer.run("import", ["app.db", "typed", "typed.csv"])
        self.check_frame(self.store.table("typed"), expected)


class Coordinator(Equivalence, unittest.TestCase):
    round_count = 1

    @staticmethod
    def get_url():
        return properties.get_cluster().url

    def setUp(self):
        super().setUp()
        self.db = self.enterContext(contextlib.closing(ringlet.connect(isolation_level=None)))
        self.sql("SELECT ringlet_connect(?)", self.get_url())
        self.store = self.enterContext(ringlet.open(self.get_url(), connection=self.db))

    def test_url_with_a_keyspace(self):
        url = f"{self.get_url()}/Frames{type(self).__name__}"
        db = self.enterContext(contextlib.closing(ringlet.connect(url, isolation_level=None)))
        db.execute("CREATE TABLE ordinary AS SELECT 1 AS k")
        for name, connection in ("plain", None), ("declared", db):
            with ringlet.open(url, connection=connection) as store:
                store.write(name, pa.table({"k": [1], "v": [2]}), partition_key="k")
                self.assertEqual(pa.table(store.table(name)).to_pydict(), {"k": [1], "v": [2]})
                self.assertIn(name, store.tables())
                self.assertEqual(db.execute(f"SELECT v FROM ordinary JOIN {name} USING (k)").fetchall(), [(2,)])
                self.assertRaisesRegex(ringlet.StoreError, "only SQL|not a Ringlet table", store.table, "ordinary")
                store.drop(name)

        self.assertRaisesRegex(ringlet.StoreError, "omit the option", ringlet.open, url, keyspace="other")
        if url.startswith("http"):  # without a role, the other protocol reads no password
            self.assertRaisesRegex(ringlet.StoreError, "/absent", ringlet.open, url + "?secret_file=/absent")


class NativeProtocol(Coordinator):
    @staticmethod
    def get_url():
        cluster = properties.get_cluster()
        return f"cassandra://{cluster.contact_points[0]}:{cluster.port}"


if __name__ == "__main__":
    unittest.main()
