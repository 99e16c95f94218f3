"""Lists and copies tables. Each `raw`, `source` and `target` is a DB-API connection with Ringlet loaded."""

import contextlib


def quote(name):
    return '"%s"' % name.replace('"', '""')


def index_name(name):
    """Return Django's name of an index in the characters that CQL allows. Its hash keeps it unique."""
    return "".join(c if c.isascii() and c.isalnum() else "_" for c in name.lower())


def values(raw, sql, *parameters):
    """Return the first column of a query's result."""
    return [row[0] for row in raw.execute(sql, parameters).fetchall()]


def schema(raw):
    """Return the schema that defines the partitioned tables, which is `main` for a local database."""
    return "partitioned" if any(row[1] == "partitioned" for row in raw.execute("PRAGMA database_list").fetchall()) else "main"


def partitioned(raw):
    """Return the names of the partitioned tables."""
    return values(raw, f"SELECT name FROM {schema(raw)}.sqlite_schema WHERE sql LIKE 'CREATE VIRTUAL %USING ringlet%(%'")


def key(raw, table):
    """Return the columns of a partitioned table's primary key, or an empty list for any other name."""
    return values(raw, 'SELECT name FROM ringlet_columns(?) WHERE "key" ORDER BY "key"', table)


@contextlib.contextmanager
def unlogged(raw):
    """Let the statements of the block write any number of partitioned rows, at the price of their atomicity."""
    (mode,) = values(raw, "SELECT ringlet_batch()")
    raw.execute("SELECT ringlet_batch('unlogged')")
    try:
        yield
    finally:
        raw.execute("SELECT ringlet_batch(?)", [mode])


def copy_definition(source, target, table):
    """Create a partitioned table like that of `source`, without its indexes."""
    definition = ", ".join(values(source, "SELECT sql FROM ringlet_definition(?)", table))
    target.execute(f"CREATE VIRTUAL TABLE {quote(table)} USING ringlet({definition})")


def copy_rows(source, target, table):
    """Replace the rows of a table of either kind with those in `source`, and return their number.

    A partitioned row keeps its expiry. Both connections must be in autocommit mode, and the copy is not atomic.
    """
    visible = "SELECT name FROM pragma_table_xinfo(?) WHERE hidden <> 1"
    generated = values(target, visible + " AND hidden", table)
    columns = [quote(name) for name in values(source, visible, table) if name not in generated]
    selected, verb, mode = list(columns), "INSERT", contextlib.nullcontext()
    if key(target, table):
        verb, mode = "REPLACE", unlogged(target)
        columns.append("ringlet_ttl")
        selected.append("coalesce(max(ringlet_ttl, 1), 0)")  # 0 means that the row never expires

    for raw in source, target:
        raw.execute("SELECT ringlet_allow_filtering(1)")
    rows = source.execute(f"SELECT {', '.join(selected)} FROM {quote(table)}")
    insert = f"{verb} INTO {quote(table)} ({', '.join(columns)}) VALUES ({', '.join('?' * len(columns))})"
    with mode, target:
        target.execute(f"DELETE FROM {quote(table)}")
        target.execute("BEGIN")
        return target.executemany(insert, rows).rowcount
