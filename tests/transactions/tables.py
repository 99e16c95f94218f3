"""The tables of the checker, as Ringlet defines them and as plain SQLite imitates them.

Every table has the partition key k and the columns v and w. The values of v are few, so that conditions on it often
match. Those of w are large and depend on earlier values, so that a lost update cannot go unnoticed."""
import dataclasses

CLUSTERING = (1, 2, 3)
# A partition with a static column also has a row with this clustering key, which is never deleted or moved. Without it,
# the static value could outlive all rows, which an ordinary table cannot imitate.
ANCHOR = 0
# The further clustering keys of a bulk table. They are more than a run of deletions can hold, which is 127.
BULK_CLUSTERING = range(10, 210)


@dataclasses.dataclass(frozen=True)
class Table:
    name: str
    partition_count: int
    is_wide: bool = False  # has the clustering column c
    has_static: bool = False  # has the static column s
    is_indexed: bool = False  # has an index on v
    is_transactional: bool = False
    is_bulk: bool = False  # has ON CONFLICT ABORT, many rows, and the column `pad`, which only Ringlet has and nothing reads

    def __str__(self):
        return self.name

    @property
    def key(self):
        return "k, c" if self.is_wide else "k"

    @property
    def columns(self):
        return f"{self.key}, v, w" + ", s" * self.has_static

    def list_partitions(self, base):
        """Returns the partition keys that are in use. The first is `base`."""
        return range(base, base + self.partition_count)

    def list_rows(self, k):
        """Returns the primary keys that statements use in a partition."""
        return [(k, c) for c in CLUSTERING] if self.is_wide else [(k,)]

    def match(self, row):
        """Returns the condition that selects a row by its primary key."""
        return " AND ".join(f"{column} = {value}" for column, value in zip("kc", row))

    def define_in_ringlet(self):
        columns = self.columns.replace(",", " INT,") + " INT" + " STATIC" * self.has_static
        mode = ", transactional_mode='full'" * self.is_transactional
        pad, conflict = (", pad BLOB", " ON CONFLICT ABORT") if self.is_bulk else ("", "")
        yield f"CREATE VIRTUAL TABLE {self} USING ringlet({columns}{pad}, PRIMARY KEY ({self.key}){conflict}{mode})"

        if self.is_indexed:
            yield f"SELECT ringlet_cql('CREATE INDEX ON public.{self} (v)')"

    def define_in_sqlite(self):
        yield f"CREATE TABLE {self}({self.columns}, PRIMARY KEY ({self.key})) WITHOUT ROWID"

        if self.has_static:
            share = f"UPDATE {self} SET s = coalesce(new.s, (SELECT s FROM {self} WHERE k = new.k AND c = {ANCHOR}))"
            for name, event in ("inserted", "INSERT"), ("updated", "UPDATE OF s"):
                yield f"CREATE TRIGGER {self}_{name} AFTER {event} ON {self} BEGIN {share} WHERE k = new.k; END"


TABLES = (
    Table("narrow", 4, is_indexed=True),
    Table("bare", 3),
    Table("wide", 3, is_wide=True, is_indexed=True),
    Table("shared", 2, is_wide=True, has_static=True),
    Table("serial", 3, is_wide=True, is_transactional=True),
)
BULK = Table("bulk", 2, is_wide=True, is_bulk=True)  # Only runs with `is_bulk` use it.
ALL_TABLES = (*TABLES, BULK)

# Transactions write to this table in order to exceed transaction_size_max. Nothing reads it.
BALLAST = Table("ballast", 0)
BALLAST_DEFINITION = "CREATE VIRTUAL TABLE ballast USING ringlet(k INT PRIMARY KEY, filling BLOB)"
TRANSACTION_SIZE_MAX = 256 * 1024
