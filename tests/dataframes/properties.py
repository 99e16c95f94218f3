"""Property tests of Store.table and Store.write. tests/dataframes/run starts them.

The reference is a list of rows in Python. Exports are checked on rows that CQL wrote from literals, and imports by what
CQL reads, so that a mistake in one direction cannot hide its inverse in the other.
"""
import contextlib
import itertools
import json
import operator
import os
import random
import socket
import struct
import struct
import subprocess
import unittest

import duckdb
import polars
import pyarrow as pa
import pyarrow.parquet
import ringlet
from cql_types import COMPOSITES, SCALARS, draw_distinct, draw_type, normalize, storage

SEED = os.environ.get("RINGLET_TEST_SEED", "1")
ROUNDS = int(os.environ.get("RINGLET_TEST_ROUNDS", "1"))
OPERATORS = {"=": operator.eq, "!=": operator.ne, "<": operator.lt, "<=": operator.le, ">": operator.gt, ">=": operator.ge}
names = (f"t{n}" for n in itertools.count())
engine = duckdb.connect(config={"threads": 2})


def setUpModule():
    global resources, cluster
    resources, cluster = contextlib.ExitStack(), None
    unittest.addModuleCleanup(resources.close)


def get_cluster():
    global cluster
    if not cluster:
        timeouts = {f"{kind}_request_timeout": "60s" for kind in ("read", "write", "range", "metadata")}
        cluster = resources.enter_context(ringlet.Cluster(3, options=timeouts))
        cluster.execute("CREATE KEYSPACE public WITH replication = {'class': 'SimpleStrategy', 'replication_factor': 2}")
    return cluster


class Model:
    """A random table with a column of each of `kinds`. `rows` maps each normalized key to a row."""

    def __init__(self, rng, kinds):
        self.rng, self.rows = rng, {}
        self.partition = [f"p{i}" for i in range(rng.randint(1, 2))]
        self.clustering = [f"c{i}" for i in range(rng.randint(0, 2))]
        self.key = self.partition + self.clustering
        self.types = {name: draw_type(rng, 1, is_key=True) for name in self.key}
        self.types |= {f"v{i}": draw_type(rng, 3, kind=kind) for i, kind in enumerate(kinds)}
        self.unfrozen = {n for n, t in self.types.items() if n not in self.key and t.cql != t.frozen() and rng.random() < 0.6}
        self.keys = {name: draw_distinct(rng, self.types[name], 2 if self.clustering and name in self.partition else 40)
                     for name in self.key}
        self.definition = "(%s, PRIMARY KEY (%s))" % (
            ", ".join(f"{n} {t.cql if n in self.unfrozen else t.frozen()}" for n, t in self.types.items()),
            ", ".join(["(%s)" % ", ".join(self.partition), *self.clustering]))
        if self.clustering:
            self.definition += " WITH CLUSTERING ORDER BY (%s)" % ", ".join(
                f"{name} {rng.choice(['ASC', 'DESC'])}" for name in self.clustering)

    def draw_value(self, name, nulls):
        if name in self.key:
            return self.rng.choice(self.keys[name])
        value = None if self.rng.random() < nulls else self.types[name].draw(self.rng, False)
        has_no_cells = not value or isinstance(value, dict) and all(field is None for field in value.values())
        return None if name in self.unfrozen and has_no_cells else value

    def change(self, table, count, deletions):
        """Yields statements that write or delete rows, and applies them to the model."""
        nulls = self.rng.choice([0, 0.2, 0.2, 0.9])
        for _ in range(count):
            row = {name: self.draw_value(name, nulls) for name in self.types}
            key = tuple(normalize(self.types[name], row[name]) for name in self.key)
            literals = {n: self.types[n].literal(v) for n, v in row.items() if v is not None or key in self.rows}
            if self.rng.random() < deletions:
                self.rows.pop(key, None)
                yield f"DELETE FROM {table} WHERE " + " AND ".join(f"{name} = {literals[name]}" for name in self.key)
            else:
                self.rows[key] = row
                yield f"INSERT INTO {table} ({', '.join(literals)}) VALUES ({', '.join(literals.values())})"


# Each route passes an exported table through a library, and returns an Arrow producer with the same rows.

def through_slices(rng, table):
    table = pa.table(table)
    table = table.take(pa.array(rng.sample(range(len(table)), len(table)), pa.int32()))
    cuts = [0, *sorted(rng.choices(range(len(table) + 1), k=3)), len(table)]
    return pa.concat_tables(table.slice(begin, end - begin) for begin, end in zip(cuts, cuts[1:]))


def through_other_layouts(rng, table):
    def encode(column):
        if column.type in (pa.string(), pa.binary(), pa.int64()) and rng.random() < 0.5:
            return column.dictionary_encode(rng.choice(["mask", "encode"]))
        if pa.types.is_list(column.type):
            return column.cast(pa.large_list(column.type.value_type))
        return column.cast({pa.string(): pa.large_string(), pa.binary(): pa.large_binary()}.get(column.type, column.type))
    table = pa.table(table)
    return through_slices(rng, {name: encode(table[name]) for name in table.column_names})


def through_polars(rng, table):
    frame = polars.DataFrame(table)
    if rng.random() < 0.3:
        frame = frame.cast({polars.String: polars.Categorical})
    return polars.concat([frame, frame], rechunk=True).slice(rng.randint(0, len(frame)), len(frame))


def through_duckdb(rng, table):
    for setting in "arrow_lossless_conversion", "arrow_large_buffer_size":
        engine.execute(f"SET {setting} = {rng.random() < 0.5}")
    return engine.register("exported", table).sql("FROM exported")


def through_parquet(_, table):
    pa.parquet.write_table(pa.table(table), "table.parquet")
    return pa.parquet.ParquetFile("table.parquet").read()


class Properties:
    """The tests of every backend. A subclass provides `store`, `db` and `schema_count`."""

    def setUp(self):
        self.rng = random.Random(f"{SEED} {self.id()}")

    def cql(self, statement):
        self.db.execute("SELECT ringlet_cql(?)", [statement]).fetchall()

    def query(self, statement):
        return sorted(row for row, in self.db.execute("SELECT row FROM ringlet_query(?)", [statement]))

    def create(self, definition):
        name = next(names)
        self.cql(f"CREATE TABLE {name} {definition}")
        return name

    def nodetool(self, command):
        self.db.execute("SELECT ringlet_nodetool(?)", [command]).fetchall()

    def check_export(self, model, table, columns=None):
        types = {name: model.types[name] for name in columns or model.types}
        exported = pa.table(table)
        exported.validate(full=True)
        self.assertEqual({field.name: field.type for field in exported.schema}, {n: t.arrow for n, t in types.items()})
        rows = pa.table({n: exported[n].cast(storage(t)) for n, t in types.items()}).to_pylist()
        self.assertCountEqual(*([tuple(normalize(t, row[n]) for n, t in types.items()) for row in side]
                                for side in (rows, model.rows.values())))

    def check_round_trips(self, model):
        rng = model.rng
        for type in model.types.values():
            for part in type.walk():
                if part.kind == "udt":
                    self.cql(part.create())
        source = self.create(model.definition)
        table = self.store.table(source)._as_stored()  # the model's numbers have more than 38 digits
        self.check_export(model, table)
        for count, deletions, command in (70, 0, "flush"), (12, 0.3, rng.choice(["flush", "compact"])):
            for statement in model.change(source, count, deletions):
                self.cql(statement)
            self.check_export(model, table)
            self.nodetool(command)
            self.check_export(model, table)
            columns = rng.sample(list(model.types), 2)
            self.check_export(model, table.select(*columns), columns)
        expected = self.query(f"SELECT * FROM {source}")
        for route in through_slices, through_parquet, through_other_layouts, through_polars, through_duckdb:
            with self.subTest(route=route.__name__):
                keeps_metadata = route in (through_slices, through_parquet)
                copy = next(names) if keeps_metadata else self.create(model.definition)
                self.store.write(copy, route(rng, table), partition_key=model.partition, clustering_key=model.clustering)
                self.assertCountEqual(self.query(f"SELECT * FROM {copy}"), expected)
                self.check_export(model, self.store.table(copy)._as_stored())
                self.assertEqual(*({f.name: f.metadata[b"ringlet.type"] for f in pa.table(self.store.table(name)._as_stored()).schema}
                                   for name in (source, copy)))
                self.cql(f"DROP TABLE {copy}")
        self.cql(f"DROP TABLE {source}")

    def test_round_trips(self):
        """Every three schemas have all types. One of the three has only scalars, which are stored in columns."""
        for number in range(self.schema_count * ROUNDS):
            if number % 3 == 0:
                kinds = self.rng.sample(list(SCALARS), len(SCALARS)) + COMPOSITES
            model = Model(random.Random(self.rng.random()), [kinds[:9], kinds[9::2], kinds[10::2]][number % 3])
            with self.subTest(definition=model.definition):
                self.check_round_trips(model)

    def test_filters(self):
        rng = self.rng
        domains = {"p": ["a", "b", "é"], "q": [0, 1], "c": range(-10, 10), "d": range(20), "n": range(9),
                   "x": [-1.5, 0.0, 0.1, 7.0], "s": ["", "ok", "longer than twelve bytes"]}
        name = self.create("(p text, q int, c bigint, d int, n int, x double, s text, PRIMARY KEY ((p, q), c, d)) "
                           "WITH CLUSTERING ORDER BY (c DESC, d ASC)")
        rows = [dict(zip("pqcd", key)) | {column: rng.choice([*domains[column], None]) for column in "nxs"}
                for key in itertools.product(*(domains[column] for column in "pqcd"))]
        rng.shuffle(rows)
        self.store.write(name, pa.Table.from_pylist(rows[20:]))
        self.nodetool("flush")
        self.store.write(name, pa.Table.from_pylist(rows[:20]))
        for _ in range(10 * self.schema_count * ROUNDS):
            table, expected = self.store.table(name), rows
            conditions = [(column, rng.choice(["=", "in"])) for column in "pqcd"[:rng.randrange(5)]]
            conditions += [(rng.choice("pqccddnxs"), rng.choice([*OPERATORS, "in"])) for _ in range(rng.randrange(4))]
            conditions = [(c, op, rng.choices(domains[c], k=rng.randrange(6)) if op == "in" else rng.choice(domains[c]))
                          for c, op in conditions]
            for column, op, value in conditions:
                table = table.where(column, op, value)
                matches = OPERATORS.get(op, lambda item, items: item in items)
                expected = [row for row in expected if row[column] is not None and matches(row[column], value)]
            columns = rng.sample(list(domains), rng.randint(1, 3))
            with self.subTest(conditions=conditions, columns=columns):
                self.assertCountEqual(polars.DataFrame(table.select(*columns)).rows(),
                                      [tuple(row[column] for column in columns) for row in expected])

    def test_many_batches(self):
        name = next(names)
        engine.execute(f"""CREATE OR REPLACE TABLE original AS
            SELECT i % 3 AS p, i, nullif(hash(i) % 50, 0) / 10 AS x, 'status ' || nullif(i % 7, 0) AS s, i % 5 = 0 AS b
            FROM range({self.row_count}) AS numbers(i)""")
        self.store.write(name, engine.table("original"), partition_key="p", clustering_key="i")
        self.nodetool("flush")
        engine.register("exported", self.store.table(name).select("p", "i", "x", "s", "b"))
        differences = "(FROM exported EXCEPT ALL FROM original) UNION ALL (FROM original EXCEPT ALL FROM exported) LIMIT 5"
        self.assertEqual(engine.sql(differences).fetchall(), [])

    def test_static_columns(self):
        source, copy = (self.create("(p int, c int, s text STATIC, PRIMARY KEY (p, c))") for _ in range(2))
        for values in "1, 1, 'old'", "1, 2, 'new'", "2, 1, null":
            self.cql(f"INSERT INTO {source} (p, c, s) VALUES ({values})")
        self.cql(f"INSERT INTO {source} (p, s) VALUES (3, 'no rows')")
        self.store.write(copy, self.store.table(source))
        self.assertEqual(self.query(f"SELECT * FROM {copy}"), self.query(f"SELECT * FROM {source}"))

    def test_counters(self):
        name = self.create("(k int PRIMARY KEY, visits counter)")
        for amount in 5, -7:
            self.cql(f"UPDATE {name} SET visits = visits + {amount} WHERE k = 1")
        copy = next(names)
        with self.assertRaisesRegex(ringlet.RingletError, "visits"):
            self.store.write(name, self.store.table(name))
        self.store.write(copy, self.store.table(name), partition_key="k")
        self.assertEqual(polars.DataFrame(self.store.table(copy)).rows(), [(1, -2)])

    def test_ttls_and_write_times(self):
        source, copy = self.create("(k int PRIMARY KEY, v int)"), next(names)
        self.cql(f"INSERT INTO {source} (k, v) VALUES (1, 1) USING TTL 90000 AND TIMESTAMP 1700000000000001")
        self.cql(f"INSERT INTO {source} (k, v) VALUES (2, 2) USING TIMESTAMP 1700000000000002")
        frame = polars.DataFrame(self.store.table(source).select("k", "v", "ttl", "writetime"))
        self.store.write(copy, frame, partition_key="k", ttl_column="ttl", writetime_column="writetime")
        first, second = map(json.loads, self.query(f"SELECT k, ttl(v) AS t, writetime(v) AS w FROM {copy}"))
        self.assertIn(first["t"], range(80000, 90001))
        self.assertEqual((first["w"], second["t"], second["w"]), (1700000000000001, None, 1700000000000002))

    def test_columns_with_different_ttls_are_copied_separately(self):
        source, copy = (self.create("(k int, c int, s int STATIC, a int, b int, PRIMARY KEY (k, c))") for _ in range(2))
        self.cql(f"INSERT INTO {source} (k, c, a) VALUES (1, 1, 1)")
        self.cql(f"UPDATE {source} USING TTL 90000 SET b = 2 WHERE k = 1 AND c = 1")
        self.cql(f"UPDATE {source} USING TTL 50000 SET s = 3 WHERE k = 1")
        self.cql(f"INSERT INTO {source} (k, c, a) VALUES (1, 2, 4)")
        table = self.store.table(source, ttl=True, writetime=True)
        for x, y in "ab", "sb":
            self.assertRaisesRegex(Exception, f"columns {x} and {y} .* separately", pa.table, table.select(x, y))
        for column in "sab":
            self.store.write(copy, table.select("k", "c", column), ttl_column="ttl", writetime_column="writetime")
        self.assertEqual(*(self.query(f"SELECT * FROM {name}") for name in (source, copy)))
        (row,) = map(json.loads, self.query(f"SELECT ttl(s) AS s, ttl(a) AS a, ttl(b) AS b FROM {copy} LIMIT 1"))
        self.assertEqual((round(row["s"], -4), row["a"], round(row["b"], -4)), (50000, None, 90000))

    def test_options_must_match_an_existing_table(self):
        name, frame = next(names), pa.table({"k": [1], "c": [1], "V": [{"x": 1}]})
        both = "CLUSTERING ORDER BY (c DESC) AND default_time_to_live = 900"
        for options in both, both, "default_time_to_live=900":
            self.store.write(name, frame, partition_key="k", clustering_key="c", options=options)
        for options in "default_time_to_live = 0", "CLUSTERING ORDER BY (c ASC)", "COMPACT STORAGE", "nonsense":
            self.assertRaisesRegex(ringlet.StoreError, "existing table", self.store.write, name, frame, options=options)

    def test_refused_columns_are_named(self):
        for message, frame in (("column n.*arrow.opaque", duckdb.sql("SELECT 1 AS k, [1::BIGNUM] AS n")),
                               ("column a .*case", pa.table({"k": [1], "A": [1], "a": [1]})),
                               ("column k.*empty", pa.table({"k": [""]}))):
            self.assertRaisesRegex(ringlet.StoreError, message, self.store.write, next(names), frame, partition_key="k")
        self.store.write(next(names), pa.table({"k": pa.array(["{}"], pa.json_())}), partition_key="k")

    def test_infinite_timestamps(self):
        for value in 2**63 - 1, 1 - 2**63:
            frame = pa.table({"k": [1], "at": pa.array([value], pa.timestamp("us"))})
            self.assertRaisesRegex(ringlet.RingletError, "infinite", self.store.write, next(names), frame, partition_key="k")

    def test_a_bad_row_is_named_and_nothing_is_written(self):
        name = self.create("(k int PRIMARY KEY, small tinyint, x double, at timestamp, items list<int>)")
        for column, type, good, bad in [
                ("k", pa.int32(), None, None), ("k", pa.int32(), None, 0), ("small", pa.int64(), 1, 128),
                ("small", pa.float64(), 1.0, 1.5), ("x", pa.int64(), 1, 2**53 + 1), ("at", pa.timestamp("us"), 1000, -1),
                ("items", pa.list_(pa.int32()), [1], [None])]:
            row = self.rng.randrange(10, 100)
            values = list(range(100)) if column == "k" else [good] * 100
            values[row] = bad
            frame = pa.table({"k": range(100), column: pa.array(values, type)})
            with self.subTest(column=column, bad=bad), self.assertRaisesRegex(ringlet.RingletError, rf"\b{row}\b"):
                self.store.write(name, pa.Table.from_batches(frame.to_batches(7)))
        self.assertEqual(self.query(f"SELECT * FROM {name}"), [])


class Embedded(Properties, unittest.TestCase):
    schema_count, row_count = 12, 150_000

    @classmethod
    def setUpClass(cls):
        cls.db = resources.enter_context(contextlib.closing(ringlet.connect("app.db", isolation_level=None)))
        cls.store = resources.enter_context(ringlet.open("app.db"))

    def test_inconsistent_arrays(self):
        def strings(offsets, data):
            return pa.Array.from_buffers(pa.string(), 2, [None, pa.py_buffer(struct.pack("3i", *offsets)), pa.py_buffer(data)])
        for array in [strings([0, 3, 2], b"ab"), strings([0, -1, 2], b"ab"), strings([0, 1, 2], "é".encode()),
                      pa.DictionaryArray.from_arrays([0, 1], ["a"], safe=False), pa.ListArray.from_arrays([0, 3, 2], [1, 2])]:
            with self.assertRaisesRegex(ringlet.RingletError, "broken"):
                self.store.write(next(names), pa.table({"k": [1, 2], "broken": array}), partition_key="k")

    def test_streams_outlive_their_store(self):
        frame = pa.table({"k": [1], "at": pa.array([-2**63], pa.timestamp("ms", "UTC"))})
        with ringlet.open("other.db") as store:
            store.write("t", frame, partition_key="k")
            unread, read = (pa.RecordBatchReader.from_stream(store.table("t")) for _ in range(2))
        unread.close()
        exported = read.read_all()
        read.close()
        self.assertEqual(exported.columns, frame.columns)


class Coordinator(Properties, unittest.TestCase):
    schema_count, row_count = 3, 20_000

    @staticmethod
    def get_url():
        return cluster.url

    @classmethod
    def setUpClass(cls):
        cls.db = resources.enter_context(contextlib.closing(get_cluster().connect(isolation_level=None)))
        cls.store = resources.enter_context(ringlet.open(cls.get_url()))

    def nodetool(self, command):
        """Only one node runs the command, so the replicas hold the same rows in different forms."""
        subprocess.run([ringlet.files.PROGRAM, "--port", cluster.url.rsplit(":", 1)[1], command, "public"],
                       check=True, stdout=subprocess.DEVNULL)


class NativeProtocol(Coordinator):
    @staticmethod
    def get_url():
        return f"cassandra://{cluster.contact_points[0]}:{cluster.port}"

    def test_empty_tuple_is_refused(self):
        """No literal denotes this value, so the test sends STARTUP and a QUERY that binds it."""
        name = self.create("(k int PRIMARY KEY, t tuple<int, int>)")
        text = f"INSERT INTO public.{name} (k, t) VALUES (1, ?)".encode()
        query = struct.pack(f">i{len(text)}sHBHi", len(text), text, 5, 1, 1, 0)
        with socket.create_connection((cluster.contact_points[0], cluster.port)) as client:
            for opcode, body in (1, b"\0\1\0\x0bCQL_VERSION\0\x053.0.0"), (7, query):
                client.sendall(struct.pack(">BBHBi", 4, 0, 0, opcode, len(body)) + body)
                self.assertEqual(client.recv(9, socket.MSG_WAITALL)[4], opcode + 1)
        self.assertRaisesRegex(Exception, "column t: .*empty value", pa.table, self.store.table(name))


if __name__ == "__main__":
    unittest.main()
