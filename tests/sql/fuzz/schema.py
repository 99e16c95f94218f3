"""Random schemas, and the plain SQLite tables that model Ringlet's tables in the reference database."""
import copy
import math

from script import CONTENTS, DEFAULT_KEYSPACE, DEFINE, DISCONNECT, INDEX, KEYSPACE, NEXT, NODE, SESSION, Step
from script import either, ringlet_only
from values import COUNTER, EMPTY, INT, INVALID, NEW_TIMES, OLD_TIMES, SQLITE_TYPE_NAMES, TERM_LENGTH, TEXT, TYPES, literal

# Kinds of table. The last two are ordinary SQLite objects in both databases.
PLAIN, TRANSACTIONAL, STATIC, COUNTERS, MATERIALIZED = "plain", "transactional", "static", "counters", "materialized"
LOCAL, VIEW = "local", "view"

LOCAL_DECLARATIONS = ["INTEGER", "TEXT", "TEXT", "", "", "REAL", "NUMERIC", "TEXT COLLATE NOCASE"]
QUOTED = ['"{}"', "[{}]", "`{}`"]
MANY_KEYS = list(range(40))  # Enough partitions for an IN to read several in one request.
ORDERED_TYPES = "tinyint smallint int bigint varint float double decimal timestamp datetime date time".split()
ORDERED_TYPES += [type_.name for type_ in NEW_TIMES]

ANALYSIS_OPTIONS = ["'case_sensitive': 'false'", "'normalize': 'true'", "'ascii': 'true'"]
# An SSTable gives a row with such a value its own block, which a query of other columns does not read.
LARGE_VALUES = {"text": "large" * 3400, "blob": b"large" * 3400}


class Column:
    """A column and the few values that it usually holds. Only columns of local tables have a `declaration`."""

    def __init__(self, name, type_, values, declaration=None):
        self.name, self.type, self.values, self.declaration = name, type_, values, declaration
        self.has_collation = type_.order is not None and declaration is None
        self.descending = self.static = self.in_partition_key = self.in_key = self.not_null = False
        self.default = self.check = None


class Table:
    def __init__(self, name, kind, partition, clustering, regular):
        self.name, self.kind = name, kind
        for column in partition + clustering:
            column.in_key = True
        self.partition, self.clustering, self.regular = partition, clustering, regular
        self.key = partition + clustering
        self.columns = self.key + regular
        self.is_ringlet = kind not in (LOCAL, VIEW)
        self.is_imported = self.rejects_duplicates = False
        self.keyspace = KEYSPACE
        self.indexed = []  # The columns that have an index now.
        for column in partition:
            column.in_partition_key = True


def draw_check(rng, column):
    """Returns an expression that some of the column's values satisfy, or None if its type can have no CHECK."""
    name, type_ = column.name, column.type
    values = [value for value in column.values if value not in (-math.inf, math.inf) and len(str(value)) < 100]
    forms = []
    if type_.name in ORDERED_TYPES:
        values = [literal(value) for value in sorted(values, key=type_.order)]
        low, high = values[rng.randrange(2)], values[-1 - rng.randrange(2)]
        forms = [f"{name} >= {low}", f"{low} < {name}", f"NOT {name} > {high}", f"{name} <> {rng.choice(values)}",
                 f"{name} BETWEEN {low} AND {high}", f"({name} < {high}) AND {name} != {values[0]}",
                 f"{name} >= {low} AND {name} > {rng.choice(values[:2])}", f"{name} NOT IN ({low}, {high})"]
    if type_.name in ("tinyint", "smallint", "int", "bigint", "boolean"):
        forms.append(f"{name} IN (0, 1)" if type_.name == "boolean" else f"{name} IN (3, -1, 0, 1)")
    if type_.name in ("text", "ascii", "blob"):
        forms = [f"length({name}) <= 2", f"length({name}) = 1", f"octet_length({name}) BETWEEN 1 AND 2"]
    if type_.name in ("text", "ascii"):
        forms += [f"{name} REGEXP '[a1]'", f"{name} NOT REGEXP '^.b$'", f"{name} <> ''", f"{name} != {literal(values[0])}",
                  f"{name} IN ({', '.join(map(literal, values))})", f"json_valid({name}) OR {name} IS NULL"]
    return rng.choice(["{1}", "{1}", "{0} IS NULL OR ({1})"]).format(name, rng.choice(forms)) if forms else None


def names(columns, prefix=""):
    return ", ".join([prefix + column.name for column in columns])


def rejected_values(table, column):
    return literal(INVALID) + (", '', x''" if [column] == table.partition else "")


def match_columns(columns, row):
    return " AND ".join(f"{column.name} = {row}.{column.name}" for column in columns)


def cql(text):
    return f"SELECT ringlet_cql({literal(text)})"


def format_primary_key(table):
    return f"PRIMARY KEY (({names(table.partition)}){''.join(', ' + column.name for column in table.clustering)})"


def needs_definition(table):
    """Returns whether a column has a type that CQL does not have."""
    return any(column.type.stored_as for column in table.columns)


def has_old_times(table):
    return any(column.type in OLD_TIMES for column in table.columns)


def find_indexable_columns(table):
    """Returns the columns of scalar types, except for a partition key that has only one column."""
    return [column for column in table.columns if table.kind != COUNTERS and [column] != table.partition
            and column.type.can_be_key and "<" not in column.type.name]


def format_options(table):
    options = ["transactional_mode = 'full'"] if table.kind == TRANSACTIONAL else []
    if any(column.descending for column in table.clustering):
        order = ", ".join(f"{column.name} {'DESC' if column.descending else 'ASC'}" for column in table.clustering)
        options.append(f"CLUSTERING ORDER BY ({order})")
    return " AND ".join(options)


def model_table(table, prefix=None):
    """Returns the statements that create the reference table and its triggers, whose names start with `prefix`.

    A CHECK that calls reject() turns a failed conversion into an error that OR IGNORE and OR FAIL do not handle,
    as in Ringlet. The column `marker` is Cassandra's row marker: a row without one disappears with its last value.
    The presence of an UPDATE trigger also makes SQLite find all rows before it changes one, as it does for a
    virtual table.
    """
    name, prefix, columns = table.name, prefix or table.name, []
    for column in table.columns:
        text = f"{column.name} {column.type.affinity}"
        if column.has_collation:
            text += f" COLLATE as_{column.type.identifier}"
        if column in table.partition or column in table.clustering and table.kind != STATIC or column.not_null:
            text += " NOT NULL"
        if column.default is not None:
            text += f" DEFAULT {literal(column.default)}"
        columns.append(f"{text} CHECK ({column.name} NOT IN ({rejected_values(table, column)}) OR {column.name} IS NULL"
                       f" OR reject({column.name}))")
    if table.kind == STATIC:  # The clustering columns can be NULL, so they cannot be in the primary key.
        key = f"id PRIMARY KEY DEFAULT (randomblob(16)), UNIQUE ({names(table.key)})"
    else:
        key = f"PRIMARY KEY ({names(table.key)})"
    key += "".join(f", CHECK ({column.check})" for column in table.regular if column.check)
    this_row = match_columns(table.key, "new")
    clear = "".join(f"UPDATE {name} SET {column.name} = NULL WHERE {this_row} AND {column.name} = {literal(EMPTY)}; "
                    for column in table.regular if column.type.can_be_empty)
    no_values = "".join(f" AND {column.name} IS NULL" for column in table.regular)
    clear += f"DELETE FROM {name} WHERE NOT new.marker AND {this_row} AND NOT marker{no_values};"
    mark_moved = f"UPDATE {name} SET marker = 1 WHERE NOT marker AND {this_row} AND NOT ({match_columns(table.key, 'old')}); "
    columns += ["allow_filtering DEFAULT 1", "marker DEFAULT 1"]
    statements = [f"CREATE TABLE {name}({', '.join(columns)}, {key}) WITHOUT ROWID",
                  "CREATE TABLE IF NOT EXISTS never_null(x NOT NULL)",
                  f"CREATE TRIGGER {prefix}_inserted AFTER INSERT ON {name} BEGIN {clear} END",
                  f"CREATE TRIGGER {prefix}_updated AFTER UPDATE ON {name} BEGIN {mark_moved}{clear} END"]
    # Ringlet checks the key columns in order, so an invalid value is reported before a NULL in a later column.
    # NOT NULL is checked before any of them.
    cases = "".join(f" WHEN new.{column.name} IS NULL THEN 0" for column in table.regular if column.not_null)
    cases += "".join(f" WHEN new.{column.name} IS NULL THEN 0 WHEN new.{column.name} IN ({rejected_values(table, column)})"
                     f" THEN reject(new.{column.name})" for column in table.key)
    statements.append(f"CREATE TRIGGER {prefix}_inserting BEFORE INSERT ON {name} BEGIN SELECT CASE{cases} END;"
                      f"{model_missing_key(table)} END")
    return statements + (model_static_column(table) if table.kind == STATIC else [])


def model_missing_key(table):
    """Returns the statements of a trigger that fail an INSERT without a key even if it has OR IGNORE.

    The first inherits the statement's conflict clause, so the second is reached only under OR IGNORE.
    """
    if table.kind not in (PLAIN, TRANSACTIONAL):
        return ""
    is_missing = " OR ".join(f"new.{column.name} IS NULL" for column in table.key)
    is_valid = "".join(f" AND new.{column.name} IS NOT NULL" for column in table.regular if column.not_null)
    where = f"WHERE ({is_missing}){is_valid}"
    return f" INSERT INTO never_null SELECT NULL {where}; SELECT reject(NULL) {where};"


def model_static_column(table):
    """Returns the statements that make the column `s` behave as a static column.

    A side table holds the value of each partition, and triggers copy it to every row. A partition that has a static
    value but no rows appears as one row whose clustering columns are NULL.
    """
    name, side, partition = table.name, f"{table.name}_static", names(table.partition)
    new, old = match_columns(table.partition, "new"), match_columns(table.partition, "old")
    first = table.clustering[0].name
    store = f"INSERT INTO {side} SELECT {names(table.partition, 'new.')}, new.s WHERE new.s IS NOT NULL"
    return [
        f"CREATE TABLE {side}({partition}, s)",
        f"CREATE TRIGGER {side}_inserted AFTER INSERT ON {name} WHEN new.{first} IS NOT NULL BEGIN"
        f" DELETE FROM {side} WHERE {new} AND new.marker = 2; {store};"
        f" DELETE FROM {name} WHERE {new} AND {first} IS NULL;"
        f" UPDATE {name} SET s = (SELECT s FROM {side} WHERE {new}) WHERE {new}; END",
        f"CREATE TRIGGER {side}_updated AFTER UPDATE OF s ON {name} WHEN new.s IS NOT old.s BEGIN"
        f" DELETE FROM {side} WHERE {new}; {store}; UPDATE {name} SET s = new.s WHERE {new};"
        f" DELETE FROM {name} WHERE {new} AND {first} IS NULL AND s IS NULL; END",
        f"CREATE TRIGGER {side}_deleted AFTER DELETE ON {name} WHEN NOT EXISTS (SELECT 1 FROM {name} WHERE {old}) BEGIN"
        f" DELETE FROM {side} WHERE {old} AND old.{first} IS NULL;"
        f" INSERT INTO {name}({partition}, s) SELECT * FROM {side} WHERE {old}; END",
    ]


class Schema:
    """The tables of one seed. `steps` creates them."""

    def __init__(self, rng, features, has_large_values):
        self.rng, self.features, self.has_large_values = rng, features, has_large_values
        # A seed uses few types and few values of each, so that keys overlap between tables and joins find rows.
        other_times = rng.choice([OLD_TIMES, NEW_TIMES])  # A table cannot have both spellings.
        types = [t for t in TYPES if t not in other_times]
        self.key_types = [INT, rng.choice([INT, TEXT])] + rng.sample([t for t in types if t.can_be_key], 2)
        self.types = self.key_types + rng.sample(types, 4)
        self.values = {t: rng.sample(t.values[:rng.choice([6, 99])], min(6, len(t.values))) for t in TYPES}
        for type_ in TYPES:
            groups = [group for group in type_.groups if features.long_values or len(group[0]) < TERM_LENGTH]
            if groups and rng.random() < 0.3:
                self.values[type_] = (rng.choice(groups) + self.values[type_])[:6]
        self.index_rate = rng.choice([0.25, 0.7])  # The proportion of columns that have an index.
        self.tables = []
        replication = f"{{'class': 'SimpleStrategy', 'replication_factor': {features.replication_factor}}}"
        self.steps = [Step(DEFINE, ringlet_only(cql(text))) for text in (
            f"CREATE KEYSPACE {KEYSPACE} WITH replication = {replication}",
            f"CREATE TYPE {KEYSPACE}.place (room text, floor int)")]

        # In an embedded store or a main database, a definition without a keyspace owns its table.
        self.has_owned_tables = features.is_main_database or not features.is_remote and rng.random() < 0.6
        if self.has_owned_tables:
            self.steps.append(Step(DEFINE, ringlet_only(cql("CREATE TYPE IF NOT EXISTS place (room text, floor int)"))))

        self.allows_filtering = rng.random() < 0.25
        if self.allows_filtering:
            self.steps.append(Step(SESSION, ringlet_only("SELECT ringlet_allow_filtering(1)")))

        # If every table names its node, connections need no ringlet_connect and read the columns from shadow tables.
        self.disconnects = features.is_remote and not features.is_main_database and rng.random() < 0.3

        first = self.add_table(PLAIN)
        self.add_table(PLAIN, like=first)
        self.add_table(PLAIN, partition=[Column("p", INT, MANY_KEYS)])
        if features.transactional_tables and rng.random() < 0.5:
            self.add_table(TRANSACTIONAL, like=rng.choice([None, self.add_table(TRANSACTIONAL)]))
        if rng.random() < 0.4 and features.counters:
            self.add_table(COUNTERS, like=self.add_table(COUNTERS))
        if rng.random() < 0.4:
            self.add_table(STATIC)
        self.indexable = self.select(PLAIN, TRANSACTIONAL, STATIC)
        base = rng.choice(self.tables[:3])
        if features.materialized_views and rng.random() < 0.6 and base.keyspace == KEYSPACE \
                and not needs_definition(base):
            self.add_materialized_view(base)
        if any(table.is_imported for table in self.tables):
            self.steps.append(Step(SESSION, ringlet_only(f"SELECT ringlet_import('{KEYSPACE}')")))
        if self.disconnects:
            self.steps.append(Step(DISCONNECT, ""))
        self.add_local_table("l0", self.tables[2].key + first.partition)
        self.add_local_table("l1", first.key + [rng.choice(first.regular)])

    def select(self, *kinds):
        return [table for table in self.tables if table.kind in kinds]

    def draw_columns(self, column_names, types, value_count):
        chosen = [self.rng.choice(types) for _ in column_names]
        return [Column(name, type_, self.values[type_][:value_count]) for name, type_ in zip(column_names, chosen)]

    def draw_table(self, name, kind, like=None, partition=None):
        """Returns a random Ringlet table. With `like`, it has the same key as that table."""
        rng = self.rng
        if like:
            partition, clustering = like.partition, like.clustering
        else:
            clustering_names = rng.choice(["", "c"] if partition else ["c", "cd", "cd", "cde", "c" * (kind == STATIC)])
            partition = partition or (self.draw_columns("p", self.key_types, 4) if rng.random() < 0.7
                                      else self.draw_columns("pq", self.key_types, 2))
            clustering = self.draw_columns(clustering_names, self.key_types, 8 - 2 * len(clustering_names))
            for column in clustering:
                column.descending = rng.random() < 0.35
        if kind == COUNTERS:
            regular = [Column(name, COUNTER, COUNTER.values) for name in "mn"]
        else:
            regular = self.draw_columns("v", [INT, TEXT], 6)
            regular += self.draw_columns(rng.choice(["w", "wx", "wxy"]), self.types, 6)
        if kind == STATIC:
            regular += self.draw_columns("s", self.key_types, 6)
            regular[-1].static = True
        for column in regular:
            if self.has_large_values and column.type.name in LARGE_VALUES:
                column.values = column.values[:-1] + [LARGE_VALUES[column.type.name]]
        return Table(name, kind, partition, clustering, regular)

    def draw_shape(self, kind, like):
        """Works like draw_table, but for a table that SQL may create at any time, which has no OLD_TIMES."""
        drawing = copy.copy(self)
        drawing.key_types = [t for t in self.key_types if t not in OLD_TIMES]
        drawing.types = [t for t in self.types if t not in OLD_TIMES]
        return drawing.draw_table("", kind, None if like and has_old_times(like) else like)

    def add_table(self, kind, like=None, partition=None):
        rng, table = self.rng, self.draw_table(f"t{len(self.tables)}", kind, like, partition)
        self.tables.append(table)
        self.define_table(table)
        self.steps += [self.create_index(table, column) for column in find_indexable_columns(table)
                       if rng.random() < self.index_rate]
        return table

    def create_index(self, table, column, connection=0):
        """Returns a step that creates a plain or a storage-attached index. The latter may analyze text."""
        text = f"CREATE INDEX {table.name}_{column.name} ON {table.keyspace}.{table.name} ({column.name})"
        if column.type.name != "blob" and self.rng.random() < 0.6:
            text += " USING 'sai'"
            options = [option for option in ANALYSIS_OPTIONS if self.rng.random() < 0.4]
            if options and column.type.name in ("text", "ascii") and column in table.regular:
                text += f" WITH OPTIONS = {{{', '.join(options)}}}"
        table.indexed.append(column)
        return Step(INDEX, ringlet_only(cql(text)), None, connection)

    def change_indexes(self, connection):
        """Yields steps that create an index on a random column, drop its index, or replace it."""
        table = self.rng.choice(self.indexable)
        column = self.rng.choice(find_indexable_columns(table))
        if column in table.indexed:
            table.indexed.remove(column)
            text = f"DROP INDEX {table.keyspace}.{table.name}_{column.name}"
            yield Step(INDEX, ringlet_only(cql(text)), None, connection)
        if self.rng.random() < self.index_rate:
            yield self.create_index(table, column, connection)

    def add_constraints(self, table):
        """Adds the constraints of a definition in SQLite's syntax. Only CHECK also binds CQL."""
        for column in table.regular:
            if not column.type.can_be_empty:  # NOT NULL would refuse an empty collection, even under OR IGNORE.
                column.not_null = self.rng.random() < 0.15
            if self.rng.random() < (0.6 if column.not_null else 0.25):
                column.default = self.rng.choice(column.values)
            if self.features.stores_definitions and self.rng.random() < 0.25:
                column.check = draw_check(self.rng, column)
        table.rejects_duplicates = self.rng.random() < 0.2

    def format_sqlite_definition(self, table):
        """Returns the arguments of CREATE VIRTUAL TABLE in SQLite's syntax, and the SQL names of the columns."""
        rng, items, sql_names = self.rng, [], []
        for column in table.columns:
            # CQL folds an unquoted name, so the CQL name is always in lower case.
            name = rng.choice([column.name, column.name.upper()] * 2 + [form.format(column.name) for form in QUOTED])
            sql_names.append(name.strip('"[]`'))
            type_name = rng.choice(SQLITE_TYPE_NAMES.get(column.type.name, [column.type.name]))
            if type_name == "INTEGER" and [column] == table.key:
                type_name = "BIGINT"  # INTEGER would set last_insert_rowid(), unlike the reference.
            if type_name == "FLOAT" and column.check:
                type_name = "REAL"  # The constants need not fit 32 bits.
            default = "" if column.default is None else f" DEFAULT {literal(column.default)}"
            items.append(f"{name} {type_name}{' STATIC' * column.static}{' NOT NULL' * column.not_null}{default}")
            if column.check:  # After a comma, it is a table constraint.
                items[-1] += f"{rng.choice(['', ','])}{rng.choice(['', ' CONSTRAINT valid'])} CHECK ({column.check})"
        clustering = "".join(f", {column.name}{' DESC' * column.descending}" for column in table.clustering)
        items.append(f"PRIMARY KEY (({names(table.partition)}){clustering})"
                     + " ON CONFLICT ABORT" * table.rejects_duplicates)
        items += ["transactional_mode='full'"] * (table.kind == TRANSACTIONAL)
        items += [f"node='{NODE}'"] * self.disconnects
        items += ["ttl='30d'"] * (table.kind == PLAIN and rng.random() < 0.1)
        return ", ".join(items), sql_names

    def define_table(self, table):
        columns = "".join(f"{c.name} {c.type.name}{' STATIC' * c.static}, " for c in table.columns)
        columns += format_primary_key(table)
        options = format_options(table)
        checks = []
        if needs_definition(table) or self.rng.random() < (0.6 if self.has_owned_tables else 0.35):
            if table.kind in (PLAIN, TRANSACTIONAL):
                self.add_constraints(table)
            arguments, sql_names = self.format_sqlite_definition(table)
            if self.has_owned_tables and self.rng.random() < 0.7:
                table.keyspace = DEFAULT_KEYSPACE
            else:
                arguments = f"keyspace='{KEYSPACE}', {arguments}"
            statements = [f"CREATE VIRTUAL TABLE {table.name} USING ringlet({arguments})"]
            if has_old_times(table):  # Without this entry, it is a table of release 0.4.0.
                statements.append(cql(f"ALTER TABLE {table.keyspace}.{table.name} WITH extensions = {{'sqlite_times': ''}}"))
            if table.keyspace == KEYSPACE and self.rng.random() < 0.5 and self.features.stores_definitions:
                statements += [f"DROP TABLE {table.name}"] + self.attach_table(table, may_import=False)
            checks = [Step(CONTENTS, either(f"SELECT group_concat(name) FROM pragma_table_info('{table.name}')",
                                            f"SELECT '{','.join(sql_names)}'"))]
        elif self.rng.random() < 0.25 and not self.disconnects and not has_old_times(table):
            columns = columns.replace(" float", " float4")
            with_options = f", with={literal(options)}" if options else ""
            statements = [f"CREATE VIRTUAL TABLE {table.name} USING ringlet(keyspace='{KEYSPACE}', {columns}"
                          f"{with_options})"]
        else:
            statements = [cql(f"CREATE TABLE {KEYSPACE}.{table.name} ({columns}){' WITH ' * bool(options)}{options}")]
            statements += self.attach_table(table)
        self.steps.append(Step(DEFINE, either(NEXT.join(statements), NEXT.join(model_table(table)))))
        self.steps += checks

    def attach_table(self, table, may_import=True):
        """Returns the statements that make an existing CQL table visible to SQL under its own name."""
        address = f", node='{NODE}'"
        arguments = address if self.disconnects else self.rng.choice([None] * may_import + ["", address])
        table.is_imported = arguments is None
        if table.is_imported:
            return []
        return [f"CREATE VIRTUAL TABLE {table.name} USING ringlet({KEYSPACE}.{table.name}{arguments})"]

    def add_materialized_view(self, base):
        rng = self.rng
        extra = rng.choice([column for column in base.regular if column.type.can_be_key])
        key = [Column(column.name, column.type, column.values) for column in base.key + [extra]]
        rng.shuffle(key)
        for column in key[1:]:
            column.descending = rng.random() < 0.35
        regular = [Column(column.name, column.type, column.values) for column in base.regular if column is not extra]
        view = Table("m0", MATERIALIZED, key[:1], key[1:], regular)
        present = " AND ".join(f"{column.name} IS NOT NULL" for column in key)
        options = format_options(view)
        statements = [cql(f"CREATE MATERIALIZED VIEW {KEYSPACE}.m0 AS SELECT * FROM {KEYSPACE}.{base.name} WHERE"
                          f" {present} {format_primary_key(view)}{' WITH ' * bool(options)}{options}")]
        model = f"CREATE VIEW m0 AS SELECT * FROM {base.name} WHERE {present} AND length({key[0].name}) > 0"
        self.steps.append(Step(DEFINE, either(NEXT.join(statements + self.attach_table(view)), model)))
        self.tables.append(view)

    def add_local_table(self, name, partners):
        """Adds an ordinary table with a column of arbitrary affinity for each of the columns `partners`."""
        regular = []
        for column in partners:
            declaration = self.rng.choice(LOCAL_DECLARATIONS) if self.rng.random() < 0.65 else column.type.affinity
            if column.has_collation and column.type.family != "number" and "TEXT" not in declaration:
                declaration = ""  # Numeric affinity would turn milliseconds into a number; see draw_local_value.
            if declaration == "REAL" and column.type.name == "decimal":
                declaration = "NUMERIC"  # Copying 1.0 back would store a second decimal that equals 1.
            regular.append(Column(f"k{len(regular)}", column.type, column.values, declaration))
        table = Table(name, LOCAL, [Column("id", INT, MANY_KEYS, "INTEGER PRIMARY KEY")], [], regular)
        columns = ", ".join(f"{column.name} {column.declaration}".strip() for column in table.columns)
        self.steps.append(Step(DEFINE, f"CREATE TABLE {name}({columns})"))
        self.tables.append(table)
        return table
