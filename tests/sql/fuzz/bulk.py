"""Statements on thousands of rows, which cross the sizes at which a cluster's client merges, splits or abbreviates writes.

A seed has one table with narrow partitions and one with wide ones. Row number n has the key k = n / width, c = n % width.
Each transaction stays within a window of partitions, which fits one checked commit unless the transaction is unlogged.
"""
import random

from schema import cql
from script import ACTION, CONTENTS, DEFINE, KEYSPACE, NEXT, NODETOOL, ROWS, SESSION, WRITE, Step
from script import either, optional, reference_only, ringlet_only

SAME_ERROR = "/* same error */"  # Marks a statement whose error must have SQLite's code and message.
TRANSACTIONS = 6  # The number of random transactions on each table.
RUN_ROWS, CHUNK_PARTITIONS, COMMIT_PARTITIONS, KIB = 127, 1024, 2048, 1024
LOOKUPS_MAX = 700  # Limits the rows of a statement that needs a round trip for each.
# What a run must have done at least once. The padding alone counts towards a size in bytes.
CROSSINGS = LONG_RUN, BRIEF, MERGED, BLIND_CHUNKS, CHECKED_CHUNKS, LATE_DUPLICATE = (
    "deletions of several runs", "checked writes above 16 KiB", "logged writes above 512 KiB",
    "blind unlogged writes above 1 MiB", "checked unlogged writes above 1,024 partitions", "duplicates outside BEGIN")


def generate_bulk(seed, features, harness):
    rng = random.Random(f"bulk {seed}")
    replication = f"{{'class': 'SimpleStrategy', 'replication_factor': {features.replication_factor}}}"
    yield Step(DEFINE, ringlet_only(cql(f"CREATE KEYSPACE {KEYSPACE} WITH replication = {replication}")))
    yield Step(SESSION, ringlet_only("SELECT ringlet_allow_filtering(1)"))
    yield from BulkTable(rng, harness, "narrow", rng.choice([1, 1, 3]), rng.choice([1300, 2600])).generate()
    yield from BulkTable(rng, harness, "wide", *rng.choice([(400, 6), (400, 20), (2000, 2), (5000, 4)])).generate()


class BulkTable:
    def __init__(self, rng, harness, name, width, partitions):
        self.rng, self.harness, self.name, self.width, self.partitions = rng, harness, name, width, partitions
        self.padding = rng.choice([1200, 2400]) * KIB // (width * partitions)  # In bytes, for each row.
        self.has_clustering = width > 1 or rng.random() < 0.5
        self.has_static = width > 1 and rng.random() < 0.4
        # A blind write loses to a value that is dated in the future, so a table that has such values gets none.
        self.has_future = rng.random() < 0.35
        self.is_loaded = False
        self.key = "k, c" if self.has_clustering else "k"
        self.columns = "k, c, v, w, pad" + ", s" * self.has_static

    def generate(self):
        rng = self.rng
        yield self.define()

        # These transactions cross every size, whatever the random ones do.
        yield from self.set_mode(is_unlogged=True)
        yield from self.load()
        self.is_loaded = True
        yield from self.write(f"UPDATE {self.name} SET w = w + 1")
        yield from self.set_mode(is_unlogged=False)
        yield from self.write(f"UPDATE {self.name} SET pad = {self.pad('w')} WHERE {self.match_window()}", is_padded=True)
        yield from self.write(f"DELETE FROM {self.name} WHERE {self.match_window()} AND c < {self.width // 2}")
        yield from self.insert_rows("", self.first * self.width, self.end * self.width)
        yield self.compare()

        for _ in range(TRANSACTIONS):
            yield from self.set_mode(is_unlogged=rng.random() < 0.3)
            yield from self.transaction()
            if rng.random() < 0.2:
                yield Step(NODETOOL, ringlet_only(f"SELECT ringlet_nodetool('flush', '{KEYSPACE}')"))
            yield self.compare()

    def define(self):
        """The reference keeps the static values in a side table."""
        rng, name = self.rng, self.name
        columns = "k INT, c INT, v INT, w BIGINT NOT NULL, pad TEXT" + f", s INT{ringlet_only(' STATIC')}" * self.has_static
        order = rng.choice(["", " DESC"]) * self.has_clustering
        body = f"{columns}, PRIMARY KEY ({self.key}{order}) ON CONFLICT ABORT"
        text = (ringlet_only(f"CREATE VIRTUAL TABLE {name} USING ringlet(keyspace='{KEYSPACE}', ") +
                reference_only(f"CREATE TABLE {name}(") + f"{body})" + reference_only(" WITHOUT ROWID"))

        if rng.random() < 0.4:
            text += ringlet_only(NEXT + cql(f"CREATE INDEX ON {KEYSPACE}.{name} (v)"))
        if self.has_static:
            share = f"INSERT INTO {name}_s VALUES (new.k, new.s) ON CONFLICT DO UPDATE SET s = new.s"
            text += reference_only(f"{NEXT}CREATE TABLE {name}_s(k INTEGER PRIMARY KEY, s)" + "".join(
                f"{NEXT}CREATE TRIGGER {name}_{event[0]} AFTER {event} ON {name} BEGIN {share}; END"
                for event in ("INSERT", "UPDATE OF s")))
        return Step(DEFINE, text)

    def set_mode(self, is_unlogged):
        """Also chooses the window, which has the partitions from `first` to below `end`."""
        count = self.partitions if is_unlogged else min(self.partitions, COMMIT_PARTITIONS - 48)
        self.is_unlogged, self.first = is_unlogged, self.rng.randint(0, self.partitions - count)
        self.end = self.first + count
        yield Step(ACTION, either(f"SELECT ringlet_batch('{'un' * is_unlogged}logged')", "SELECT 1"))

    def transaction(self):
        """Unlogged mode cannot undo writes, so it has no rollbacks and no statements that fail."""
        rng, has_savepoint = self.rng, False
        has_begin = rng.random() < 0.55
        if has_begin:
            yield Step(ACTION, "BEGIN")

        for _ in range(rng.randint(2, 4)):
            if has_begin and rng.random() < 0.35:
                yield Step(ACTION, "SAVEPOINT part")
                has_savepoint = True
            yield from rng.choice([self.insert, self.insert, self.update, self.update, self.delete, self.move])()
            if rng.random() < 0.4:
                yield self.select()
            if has_savepoint and rng.random() < 0.5:
                has_savepoint = not self.is_unlogged and rng.random() < 0.7
                yield Step(ACTION, "ROLLBACK TO part" if has_savepoint else "RELEASE part")

        if has_begin:
            yield Step(ACTION, "ROLLBACK" if not self.is_unlogged and rng.random() < 0.15 else "COMMIT")

    # Expressions.

    def pad(self, number):
        return f"printf('%0{self.padding}d', {number} + {self.rng.randrange(1000)})"

    def match_window(self):
        """A partition with a static column keeps its first row, so that the static value never outlives all rows."""
        return f"k BETWEEN {self.first} AND {self.end - 1}" + " AND c > 0" * self.has_static

    def draw_condition(self):
        rng = self.rng
        keys = rng.sample(range(self.first, self.end), min(self.end - self.first, rng.choice([1, 2, 12, 200])))
        partitions = rng.choice(["", "", f" AND k IN ({', '.join(map(str, keys))})"])
        rows = rng.choice(["", "", f" AND c < {self.width // 2 + 1}", f" AND c >= {self.width // 3}", " AND (k + c) % 200 > 0",
                           f" AND (k + c) % {rng.choice([2, 3, 16])} = 0", f" AND v = {rng.randrange(4)}", " AND w % 3 > 0"])
        return self.match_window() + partitions + optional(rows)

    # Statements.

    def write(self, sql, is_blind=False, is_padded=False):
        """Yields a write, and then counts the sizes that it has crossed."""
        yield Step(WRITE, f"{sql} {SAME_ERROR}")

        rows = 0 if self.harness.last_step_failed else self.harness.query_reference(0, "SELECT changes()")[0][0]
        size = rows * self.padding * is_padded
        crossed = {LONG_RUN: sql.startswith("DELETE") and rows > RUN_ROWS * (self.end - self.first),
                   BRIEF: not is_blind and size > 16 * KIB,
                   MERGED: not self.is_unlogged and size > 512 * KIB,
                   BLIND_CHUNKS: self.is_unlogged and is_blind and size > KIB * KIB,
                   CHECKED_CHUNKS: self.is_unlogged and not is_blind and rows > CHUNK_PARTITIONS * self.width,
                   LATE_DUPLICATE: self.harness.last_step_failed and "NULL" not in sql and sql.startswith("INSERT")
                   and not self.harness.in_transaction(0)}
        self.harness.statistics.update(name for name in CROSSINGS if crossed[name])
        self.harness.statistics["changed rows"] += rows

    def insert_rows(self, conflict, begin, end, number="i", w="n", writetime=None):
        """Inserts the row with the number `number` for each i from `begin` to below `end`."""
        k, stamp = f"n / {self.width}", self.rng.randrange(1000)
        values = f"{k}, n % {self.width}, (n + {stamp}) % 4, {w} + {stamp}, {self.pad('n')}" + f", {k} + {stamp}" * self.has_static
        column, value = (ringlet_only(", writetime"), ringlet_only(f", {writetime}")) if writetime else ("", "")
        where = f" WHERE n % {self.width} > 0" * (self.has_static and self.is_loaded)  # See match_window().
        return self.write(f"INSERT{conflict} INTO {self.name}({self.columns}{column}) WITH RECURSIVE series(i) AS"
                          f" (VALUES ({begin}) UNION ALL SELECT i + 1 FROM series WHERE i + 1 < {end})"
                          f" SELECT {values}{value} FROM (SELECT i, {number} AS n FROM series){where}",
                          is_blind="REPLACE" in conflict, is_padded=True)

    def load(self):
        future = f"(unixepoch() + iif(n % {self.rng.choice([7, 997])} = 5, 3600 + n % 3, -60)) * 1000000"
        return self.insert_rows(" OR REPLACE", 0, self.partitions * self.width, writetime=self.has_future and future)

    def insert(self):
        rng = self.rng
        conflict = rng.choice(["", "", " OR ABORT", " OR IGNORE"] + [" OR REPLACE"] * 2 * (not self.has_future))
        aborts = conflict in ("", " OR ABORT")
        count = (self.end - self.first) * self.width // rng.choice([1, 1, 2, 10])
        if conflict == " OR IGNORE" or aborts and self.harness.in_transaction(0):
            count = min(count, LOOKUPS_MAX)
        begin = rng.randint(self.first * self.width, self.end * self.width - count)
        end = begin + count

        # The rows come in ascending or descending order. One may repeat an earlier key, and one may violate NOT NULL.
        number, w = rng.choice(["i", f"{begin + end - 1} - i"]), "n"
        may_fail = aborts and not self.is_unlogged
        if rng.random() < 0.25 and (may_fail or not aborts):
            number = f"iif(i = {rng.randrange(begin, end)}, {rng.randrange(begin, end)}, {number})"
        if rng.random() < 0.25 and not self.is_unlogged:
            w = f"iif(i = {rng.randrange(begin, end)}, NULL, n)"

        # The deletion makes room for the rows, except perhaps for one.
        if aborts or rng.random() < 0.3:
            spared = rng.randrange(begin, end) if may_fail and rng.random() < 0.3 else -1
            n = f"k * {self.width} + c"
            yield from self.write(f"DELETE FROM {self.name} WHERE {self.match_window()}"
                                  f" AND {n} BETWEEN {begin} AND {end - 1} AND {n} <> {spared}")
        yield from self.insert_rows(conflict, begin, end, number, w)

    def update(self):
        stamp = self.rng.randrange(1000)
        assignment = self.rng.choice([f"w = w * 31 % 1000003 + {stamp}", "v = (v + 1) % 4", f"pad = {self.pad('w')}",
                                      f"pad = {self.pad('c')}, v = NULL"] + [f"s = k + {stamp}, w = w + 1"] * self.has_static)
        return self.write(f"UPDATE {self.name} SET {assignment} WHERE {self.draw_condition()}", is_padded="pad" in assignment)

    def delete(self):
        return self.write(f"DELETE FROM {self.name} WHERE {self.draw_condition()}")

    def move(self):
        """Changes keys. No row moves to the old key of another that moves, so their order does not matter."""
        rng = self.rng
        conflict = rng.choice([" OR IGNORE", " OR REPLACE"] + [""] * (not self.is_unlogged))
        moves_partition = self.width == 1 or not self.has_static and rng.random() < 0.5
        column, low, size = ("k", self.first, self.end - self.first) if moves_partition else ("c", 0, self.width)
        distance, spacing = (size + 1) // 2, (self.end - self.first) * self.width // LOOKUPS_MAX + 1
        return self.write(f"UPDATE{conflict} {self.name} SET {column} = {column} + {distance} WHERE {self.draw_condition()}"
                          f" AND {column} < {low + size - distance} AND (k + c) % {spacing} = 0", is_padded=True)

    def select(self):
        selected = self.rng.choice(["k, c, v, w", "count(*), sum(w), sum(v), max(pad)"])
        return Step(ROWS, f"SELECT {selected} FROM {self.name} WHERE {self.draw_condition()}")

    def compare(self):
        static = either(", s", f", (SELECT s FROM {self.name}_s WHERE k = t.k)") * self.has_static
        return Step(CONTENTS, f"SELECT k, c, v, w, length(pad), ltrim(pad, '0'){static} FROM {self.name} t")
