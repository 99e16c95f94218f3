"""The kinds of statement, and the random transactions that consist of them.

To add a kind, write a function with the decorator @kind. It receives a Generator and a table, and returns a Statement.
`query` and `change` build the statements that use one partition. Any other statement needs a `split` function for
Rule 2, which README.md explains."""
import collections
import dataclasses
import typing

from tables import ANCHOR, BALLAST, BULK, BULK_CLUSTERING, CLUSTERING, TRANSACTION_SIZE_MAX

# A result is a list of rows, a number of changed rows, or one of these.
CONSTRAINT = "constraint failed"
ANY = None

MODULUS = 1000003  # keeps w within 32 bits


@dataclasses.dataclass(frozen=True)
class Part:
    """What a statement did in one partition, as a statement for plain SQLite and its result."""
    partition: tuple  # the table and the value of k
    sql: str
    result: typing.Any
    reads: bool = True
    writes: bool = False
    row: tuple = None  # the primary key, if the part concerns exactly one row
    is_scanned: bool = False  # The row was read by a scan or through an index.


@dataclasses.dataclass(frozen=True)
class Statement:
    sql: str
    reference: str = None  # the statement for plain SQLite, or None if it has no effect on the checked tables
    # The partitions that it may read or write. Each is a table and a value of k, or None for the whole table.
    reads: tuple = ()
    writes: tuple = ()
    split: typing.Callable = lambda result, seen: []  # returns its Parts
    waits: bool = False  # Outside BEGIN, it waits for its rivals even in a cluster.
    has_result: bool = True  # The result is to be compared with that of `reference`.
    is_undone: bool = False  # A later ROLLBACK TO undoes it.
    kind: str = None


def control(sql):
    return Statement(sql, has_result=False)


def has_changed(result):
    return result not in (0, CONSTRAINT)


def query(table, k, sql):
    """Returns a statement that reads one partition."""
    return Statement(sql, sql, reads=((table, k),), split=lambda result, seen: [Part((table, k), sql, result)])


def change(table, k, sql, reference=None, row=None, is_blind=False, has_result=True):
    """Returns a statement that writes one partition, and that reads it too unless it is blind."""
    reference, partitions = reference or sql, ((table, k),)

    def split(result, seen):
        return [Part((table, k), reference, result, not is_blind, has_changed(result), row)]
    return Statement(sql, reference, () if is_blind else partitions, partitions, split, True, has_result)


def spell(*values):
    return ", ".join("NULL" if value is None else str(value) for value in values)


def insert_into(table, source, conflict=""):
    return f"INSERT {conflict}INTO {table}({table.key}, v, w) {source}"


def as_upsert(table, insert, is_cql=False):
    """Returns the equivalent of one of Ringlet's INSERTs, which merges the columns that it names into an existing row.
    CQL ignores ON CONFLICT ABORT."""
    if insert.startswith("INSERT OR") or (table.is_bulk and not is_cql):
        return insert
    named = insert[insert.index("(") + 1:insert.index(")")].replace(",", " ").split()
    merges = (f"{column} = excluded.{column}" for column in "vws" if column in named)
    return f"{insert} ON CONFLICT DO UPDATE SET {', '.join(merges)}"


def insert_rows(table, rows, conflict=""):
    """Returns an INSERT of rows of one partition. Each row consists of its key, v and w."""
    sql = insert_into(table, "VALUES " + ", ".join(f"({spell(*row)})" for row in rows), conflict)
    row = rows[0][:-2] if len(rows) == 1 else None
    is_blind = conflict == "OR REPLACE " or not (conflict or table.is_bulk)
    statement = change(table, rows[0][0], sql, as_upsert(table, sql), row, is_blind)
    return dataclasses.replace(statement, waits=len(rows) == 1)


Kind = collections.namedtuple("Kind", "make weight writes needs is_embedded_only is_alone")
KINDS = []


def kind(weight, writes=False, needs=None, is_embedded_only=False, is_alone=False):
    """Registers a kind of statement. `needs` names an attribute that the table must have. A kind that `is_alone` occurs
    only outside BEGIN."""
    def register(make):
        KINDS.append(Kind(make, weight, writes, needs, is_embedded_only, is_alone))
        return make
    return register


# Reads by key


@kind(6)
def select_row(g, table):
    row = g.row(table)
    columns = g.choose(table.columns, "v, w", "v", "1", "count(*)", *["s"] * 2 * table.has_static)
    return query(table, row[0], f"SELECT {columns} FROM {table} WHERE {table.match(row)}")


@kind(4, needs="is_wide")
def select_range(g, table):
    k = g.row(table)[0]
    order = g.choose("c", "c DESC") + g.choose("", " LIMIT 1", " LIMIT 2", " LIMIT 1 OFFSET 1")
    return query(table, k, f"SELECT c, v, w FROM {table} WHERE k = {k}{g.range(table)} ORDER BY {order}")


@kind(3, needs="is_wide")
def aggregate_partition(g, table):
    k = g.row(table)[0]
    aggregate = g.choose("count(*)", "max(c)", "min(c)", "sum(w)")
    return query(table, k, f"SELECT {aggregate} FROM {table} WHERE k = {k}{g.range(table)}")


@kind(2)
def select_partitions(g, table):
    keys = g.rng.sample(table.list_partitions(g.base), 2)
    select = f"SELECT {table.key}, v, w FROM {table} WHERE {g.pause('k IN (%s)')} ORDER BY {table.key}"

    def split(result, seen):
        return [Part((table, k), select % k, [row for row in result if row[0] == k]) for k in keys]
    return Statement(select % spell(*keys), select % spell(*keys), tuple((table, k) for k in keys), split=split)


@kind(2)
def join(g, table):
    k, other = g.row(table)[0], g.choose(*g.tables)
    sql = (f"SELECT a.w, b.v, b.w FROM {table} a CROSS JOIN {other} b ON b.k = {g.base} + a.v "
           f"WHERE {g.pause(f'a.k = {k}', 'a.k')} ORDER BY 1, 2, 3")
    return Statement(sql, sql, ((table, k), (other, None)))


# Scans and index lookups


@kind(5)
def search(g, table):
    select, condition = f"SELECT {table.key}, v, w FROM {table} WHERE ", g.condition(table)
    sql = f"{select}{g.pause(condition)} ORDER BY {table.key}"
    keys = [row for k in table.list_partitions(g.base) for row in table.list_rows(k)]

    def split(result, seen):
        return [Part((table, key[0]), f"{select}{condition} AND {table.match(key)}",
                     [row for row in result if row[:-2] == key], row=key, is_scanned=True) for key in keys]
    return Statement(sql, sql, ((table, None),), split=split)


@kind(2)
def aggregate_table(g, table):
    sql = f"SELECT {g.choose('count(*)', 'count(*), sum(w)', 'max(v)')} FROM {table}"
    sql += f" WHERE +k >= {g.base}" if g.base else ""
    return Statement(sql, sql, ((table, None),))


@kind(1, needs="is_indexed", is_embedded_only=True)
def select_top_rows(g, table):
    sql = f"SELECT v FROM {table} WHERE {g.in_use('v >= 1')} ORDER BY {g.choose('v', 'v DESC')} LIMIT 2"
    return Statement(sql, sql, ((table, None),))


@kind(0.3, is_embedded_only=True, is_alone=True)
def scan_function(g, table):
    sql = f"SELECT count(*), sum(row ->> 'w') FROM ringlet_scan('public.{table}') WHERE row ->> 'k' >= {g.base}"
    return Statement(sql, f"SELECT count(*), sum(w) FROM {table} WHERE k >= {g.base}", ((table, None),))


# Inserts


@kind(4, writes=True)
def insert(g, table):
    return insert_rows(table, [(*g.row(table), g.choose(g.value(), g.value(), None), g.stamp())])


@kind(2, writes=True)
def replace(g, table):
    return insert_rows(table, [(*g.row(table), g.choose(g.value(), None), g.stamp())], "OR REPLACE ")


@kind(4, writes=True)
def insert_if_absent(g, table):
    return insert_rows(table, [(*g.row(table), g.value(), g.stamp())], g.choose("OR IGNORE ", "OR IGNORE ", "OR FAIL "))


@kind(1, writes=True, needs="is_wide")
def insert_several(g, table):
    keys = g.rng.sample(table.list_rows(g.row(table)[0]), 2)
    return insert_rows(table, [(*key, g.value(), g.stamp()) for key in keys], g.choose("", "OR IGNORE "))


def insert_computed(g, table, source, k):
    """Returns an INSERT of a row that is computed from partition k of `source`, or from all if k is None."""
    row, conflict = g.row(table), g.choose("", "OR IGNORE ", "OR REPLACE ")
    select = (f"SELECT count(*) % 4 AS x, (coalesce(sum(w), 0) + {g.stamp()}) % {MODULUS} AS y FROM {source} "
              f"WHERE {g.condition(source) if k is None else f'k = {k}'}")
    sql = insert_into(table, f"SELECT {spell(*row)}, x, y FROM ({select}) WHERE {g.watch('y >= 0', 'x, y')}", conflict)

    def split(result, seen):
        reads = [] if k is None else [Part((source, k), select, seen)]
        return reads + insert_rows(table, [row + seen[0]], conflict).split(result, []) if seen else []
    return Statement(sql, as_upsert(table, sql), ((source, k), (table, row[0])), ((table, row[0]),), split)


@kind(2, writes=True)
def insert_from_partition(g, table):
    source = g.choose(*g.tables)
    return insert_computed(g, table, source, g.row(source)[0])


@kind(1, writes=True)
def insert_from_scan(g, table):
    return insert_computed(g, g.choose(*g.tables), table, None)


@kind(1, writes=True)
def write_in_cql(g, table):
    row = g.row(table)
    written = insert_into(table, f"VALUES ({spell(*row, g.value(), g.stamp())})")
    deleted = f"DELETE FROM {table} WHERE {table.match(row)}"

    cql, reference = g.choose((written, as_upsert(table, written, is_cql=True)), (deleted, deleted))
    sql = f"SELECT ringlet_cql('{cql.replace(table.name, f'public.{table}')}')"
    return change(table, row[0], sql, reference, row, is_blind=True, has_result=False)


# Updates and deletions


@kind(10, writes=True)
def change_row(g, table):
    row = g.row(table)
    condition = table.match(row) + g.choose("", "", f" AND +v <> {g.value()}")
    return change(table, row[0], f"{g.action(table)} WHERE {g.pause(condition)}", row=row)


@kind(3, writes=True, needs="is_wide")
def change_range(g, table):
    k = g.row(table)[0]
    return change(table, k, f"{g.action(table)} WHERE {g.pause(f'k = {k}{g.range(table)}')}")


@kind(5, writes=True, needs="has_static")
def change_static(g, table):
    row = g.row(table)
    update = f"UPDATE {table} SET s = (s * 31 + {g.stamp()}) % {MODULUS} WHERE {table.match(row)}"
    written = f"INSERT INTO {table}({table.columns}) VALUES ({spell(*row, g.value(), g.stamp(), g.stamp())})"
    return g.choose(change(table, row[0], update), change(table, row[0], update),
                    change(table, row[0], written, as_upsert(table, written), row, is_blind=True))


@kind(3, writes=True)
def change_partitions(g, table):
    keys, action = g.rng.sample(table.list_partitions(g.base), 2), g.action(table)
    rest = f" AND c = {g.choose(*CLUSTERING)}" if table.is_wide else ""
    sql = f"{action} WHERE {g.watch(f'k IN ({spell(*keys)}){rest}', 'k')}"
    partitions = tuple((table, k) for k in keys)

    def split(result, seen):
        return [Part((table, k), f"{action} WHERE k = {k}{rest}", seen.count((k,)), writes=(k,) in seen) for k in keys]
    return Statement(sql, sql, partitions, partitions, split, waits=True)


@kind(3, writes=True)
def change_found_rows(g, table):
    action, condition = g.action(table), g.condition(table)
    sql = f"{action} WHERE {g.watch(condition, table.key)}"

    def split(result, seen):
        return [Part((table, row[0]), f"{action} WHERE {condition} AND {table.match(row)}", 1, writes=True, row=row)
                for row in seen]
    return Statement(sql, sql, ((table, None),), ((table, None),), split)


@kind(2, writes=True, needs="is_wide")
def move_within_partition(g, table):
    row = g.row(table)
    c = g.choose(*(c for c in CLUSTERING if c != row[1]))
    sql = f"UPDATE {g.choose('', 'OR IGNORE ', 'OR REPLACE ')}{table} SET c = {c} WHERE {table.match(row)}"
    return change(table, row[0], sql)


@kind(2, writes=True)
def move_to_partition(g, table):
    if table.has_static:  # Ringlet refuses to leave static values behind.
        return move_within_partition(g, table)

    old = g.row(table)
    new = (g.choose(*(k for k in table.list_partitions(g.base) if k != old[0])), *old[1:])
    conflict = g.choose("", "OR IGNORE ", "OR REPLACE ")
    sql = f"UPDATE {conflict}{table} SET k = {new[0]} WHERE {g.watch(table.match(old), 'v, w')}"
    source, target = (table, old[0]), (table, new[0])

    def split(result, seen):
        parts = [Part(source, f"SELECT v, w FROM {table} WHERE {table.match(old)}", seen)]
        if seen:
            parts += insert_rows(table, [new + seen[0]], conflict or "OR FAIL ").split(1 if result is ANY else result, [])
        if seen and has_changed(result):
            parts.append(Part(source, f"DELETE FROM {table} WHERE {table.match(old)}", 1, writes=True, row=old))
        return parts
    return Statement(sql, sql, (source, target), (source, target), split, waits=True)


# Statements on many rows. They pad their rows, so that a cluster's commit has brief footprints (from 16 KiB on) or its
# buffer is merged (from 512 KiB on). They may take longer than their turn lasts, so they need not wait for rivals.


@kind(16, writes=True, needs="is_bulk")
def insert_many(g, table):
    keys = g.rng.sample(table.list_partitions(g.base), g.choose(1, 1, 2))
    (first, last), stamp = g.bulk_range(), g.stamp()
    conflict = g.choose("", "", "OR REPLACE ")
    parts = [(table, k) for k in keys]

    def spell_insert(keys, column="", value=""):
        return (f"INSERT {conflict}INTO {table}(k, c, v, w{column}) "
                f"WITH n(c) AS (VALUES ({first}) UNION SELECT c + 1 FROM n WHERE c < {last}) "
                f"SELECT value, c, c % 4, c + {stamp}{value} FROM json_each('{keys}') CROSS JOIN n")

    def split(result, seen):
        if result == CONSTRAINT and len(keys) > 1:  # The duplicate may be in either partition.
            return []
        each = result // len(keys) if isinstance(result, int) else result
        return [Part((table, k), spell_insert([k]), each, not conflict, has_changed(result)) for k in keys]
    return Statement(spell_insert(keys, ", pad", f", {g.padding(len(keys))}"), spell_insert(keys),
                     () if conflict else tuple(parts), tuple(parts), split)


def change_many(g, table, action, padding=""):
    k, (first, last) = g.row(table)[0], g.bulk_range()
    where = f" WHERE k = {k} AND c BETWEEN {first} AND {last}" + g.choose("", "", " AND c % 150 > 0", " AND v <> 1")
    return dataclasses.replace(change(table, k, action + padding + where, action + where), waits=False)


@kind(12, writes=True, needs="is_bulk")
def update_many(g, table):
    return change_many(g, table, f"UPDATE {table} SET w = (w * 31 + {g.stamp()}) % {MODULUS}", f", pad = {g.padding()}")


@kind(10, writes=True, needs="is_bulk")
def delete_many(g, table):
    return change_many(g, table, f"DELETE FROM {table}")


# Apache Cassandra checks only the rows of one partition that a statement names.
PLAIN_CQL_KINDS = (select_row, select_range, aggregate_partition, insert, replace, insert_if_absent, insert_several,
                   change_row, change_static, move_within_partition)


class Generator:
    """Draws the transactions of one round. A transaction is a list of statements, including BEGIN and its end.

    Each round uses only some tables, rows and kinds, so that rare combinations meet more often than in an even mixture."""

    def __init__(self, rng, target, tables, base):
        self.rng, self.target, self.tables, self.base = rng, target, tables, base
        self.last_rows = {}  # by table
        self.partition = None  # over plain CQL, the only one that the current transaction uses

        self.rows = {}  # the primary keys that statements choose from, by table
        for table in tables:
            rows = [row for k in table.list_partitions(base) for row in table.list_rows(k)]
            self.rows[table] = rng.sample(rows, rng.choice((2, 3, len(rows))))

        share = rng.choice((0.4, 0.7, 1))
        self.kinds = [each for each in KINDS if each.needs != "is_bulk"
                      and (rng.random() < share or each.make in (select_row, change_row, insert))]
        if BULK in tables:  # A join of its partitions would return too many rows.
            self.kinds = [each for each in KINDS if each.needs == "is_bulk" or (each in self.kinds and each.make != join)]

    def choose(self, *choices):
        return self.rng.choice(choices)

    def value(self):
        return self.rng.randrange(4)

    def stamp(self):
        return self.rng.randrange(1000, MODULUS)

    def row(self, table):
        """Returns a primary key. It is often the previous one, as in a transaction that reads a row and writes it."""
        if table not in self.last_rows or self.rng.random() < 0.7:
            self.last_rows[table] = self.choose(*self.rows[table])
        return self.last_rows[table]

    def range(self, table):
        """Returns a condition on c to follow one on k. It excludes the anchor row."""
        whole = f" AND c > {ANCHOR}" if table.has_static else ""
        return self.choose(whole, whole, " AND c >= 2", " AND c BETWEEN 1 AND 2", " AND c IN (1, 3)")

    def bulk_range(self):
        """Returns the first and the last of at least 140 consecutive keys of BULK_CLUSTERING."""
        return self.choose(*BULK_CLUSTERING[:31:30]), self.choose(*BULK_CLUSTERING[-31::30])

    def padding(self, partition_count=1):
        """Returns a value for `pad`. In 140 rows of each partition, the larger ones exceed 16 KiB and 512 KiB."""
        return f"zeroblob({self.choose(1, 200, 200, 4000 // partition_count)})"

    def in_use(self, condition):
        """Restricts a condition to the partitions that are in use."""
        return f"{condition} AND +k >= {self.base}" if self.base else condition

    def condition(self, table):
        """Returns a condition that needs a scan, or an index if there is one. It excludes the anchor row."""
        condition = self.choose(f"v = {self.value()}", f"v = {self.value()}", "v >= 2", "v IN (0, 3)", "w % 2 = 0", "w >= 0")
        return self.in_use(condition + f" AND +c > {ANCHOR}" * table.has_static)

    def action(self, table):
        """Returns an UPDATE or a DELETE without its WHERE clause."""
        mix = f"w = (w * 31 + {self.stamp()}) % {MODULUS}"
        assignment = self.choose(mix, mix, f"v = (v + 1) % 4, {mix}", f"v = {self.value()}", f"w = {self.stamp()}")
        return f"DELETE FROM {table}" if self.rng.random() < 0.25 else f"UPDATE {table} SET {assignment}"

    def watch(self, condition, columns):
        """Extends a condition so that `split` learns these columns of the rows that meet it."""
        if self.target.rule == 1:
            return self.pause(condition, columns)
        return f"{condition} AND iif({condition}, seen({columns}), 0)"

    def pause(self, condition, columns="k"):
        """Sometimes extends a condition so that other clients run between the rows of the statement."""
        return f"{condition} AND seen({columns})" if self.target.rule == 1 and self.rng.random() < 0.4 else condition

    def is_possible(self, each, table, is_alone):
        if (self.target.is_cluster and each.is_embedded_only) or (self.target.is_plain_cql and each.make not in PLAIN_CQL_KINDS):
            return False
        return (not each.needs or getattr(table, each.needs)) and (is_alone or not each.is_alone)

    def statement(self, writes, is_alone=False):
        table = self.choose(*self.tables)
        kinds = [each for each in self.kinds if self.is_possible(each, table, is_alone) and each.writes == writes]
        chosen, = self.rng.choices(kinds, [each.weight for each in kinds])
        statement = dataclasses.replace(chosen.make(self, table), kind=chosen.make.__name__)

        if self.target.is_plain_cql:
            self.partition = self.partition or (statement.reads + statement.writes)[0]
            if self.partition not in statement.reads + statement.writes:
                return self.statement(writes, is_alone)
        return statement

    def add_savepoint(self, body):
        first = self.rng.randrange(len(body))
        last = self.rng.randint(first + 1, len(body))
        is_undone = self.rng.random() < 0.7

        inner = [dataclasses.replace(statement, is_undone=is_undone) for statement in body[first:last]]
        begin, end = (Statement(sql, sql, has_result=False)
                      for sql in ("SAVEPOINT inner", "ROLLBACK TO inner" if is_undone else "RELEASE inner"))
        body[first:last] = [begin, *inner, end]

    def add_ballast(self, body):
        """Makes the transaction continue in temporary files, which a transactional table would forbid."""
        if any(table.is_transactional for statement in body for table, _ in statement.reads + statement.writes):
            return

        first = self.stamp() * 20
        sql = (f"INSERT INTO ballast WITH n(k) AS (VALUES ({first}) UNION SELECT k + 1 FROM n WHERE k < {first + 19}) "
               f"SELECT k, zeroblob({TRANSACTION_SIZE_MAX // 16}) FROM n")
        ballast = Statement(sql, writes=((BALLAST, first),), has_result=False, kind="ballast")
        body.insert(self.rng.randint(0, len(body)), ballast)

    def transaction(self):
        self.last_rows.clear()
        self.partition = None
        shape, = self.rng.choices(("statement", "BEGIN", "BEGIN IMMEDIATE", "read only", "flush", "compact"),
                                  (32, 42, 12, 12, 1, 0.5))
        if shape == "statement" or (shape in ("flush", "compact") and not self.target.is_embedded):
            return [self.statement(writes=self.rng.random() < 0.7, is_alone=True)]
        if shape in ("flush", "compact"):
            return [Statement(f"SELECT ringlet_nodetool('{shape}')", has_result=False, kind=shape)]

        # Reads come first more often than not, as they do in applications.
        count = self.rng.randint(1, 5)
        reads = count if shape == "read only" else self.rng.randrange(count)
        body = [self.statement(writes=i >= reads and self.rng.random() < 0.8) for i in range(count)]

        if self.target.is_embedded and shape != "read only" and self.rng.random() < 0.05:
            self.add_ballast(body)
        if self.rng.random() < 0.15:
            self.add_savepoint(body)
        return [control("BEGIN" if shape == "read only" else shape), *body,
                control("ROLLBACK" if self.rng.random() < 0.07 else "COMMIT")]

    def populate(self):
        """Returns the transaction that fills new partitions."""
        body = []
        for table in self.tables:
            for k in table.list_partitions(self.base):
                if table.has_static:
                    sql = f"INSERT INTO {table}({table.columns}) VALUES ({spell(k, ANCHOR, 0, 0, self.stamp())})"
                    body.append(change(table, k, sql, is_blind=True))
                body.append(insert_rows(table, [(*self.choose(*table.list_rows(k)), self.value(), self.stamp())]))
        return [control("BEGIN"), *body, control("COMMIT")]

    def audit(self, is_sealing):
        """Returns the transaction that reads every partition. If it `is_sealing`, it also writes each of them, so that
        it commits only if it has seen all or nothing of each transaction whose outcome is unknown."""
        partitions = [(table, k) for table in self.tables for k in table.list_partitions(self.base)]
        body = [query(table, k, f"SELECT {table.columns} FROM {table} WHERE k = {k} ORDER BY {table.key}")
                for table, k in partitions]

        if is_sealing:
            body += [insert_rows(table, [(*table.list_rows(k)[0], 0, self.stamp())], "OR REPLACE " * table.is_bulk)
                     for table, k in partitions]
        return [control("BEGIN"), *body, control("COMMIT")]
