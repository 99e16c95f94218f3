"""Joins of three tables, out of four partitioned ones and an ordinary one.

The tables have hundreds of rows, so that a join repeats lookups, fetches several groups of them, and reads an ordered
index in several rounds. All have the same columns, but different keys and indexes. `k` is unique, `p` and `c` are its
quotient and remainder, `r` refers to a `k` that may be absent, and `t` is the text of one. `g` is skewed, `o` has ties,
and `s` is sometimes long. A backend with outages stops another node in each round, so that every replica misses writes.
"""
import random

from schema import cql
from script import ACTION, DEFINE, KEYSPACE, NEXT, NODETOOL, ORDERED, OUTAGE, REOPEN, ROWS, SESSION, WRITE, Step
from script import either, optional, reference_only, ringlet_only
from values import literal

ROUNDS = 3
QUERIES_PER_BATCH = 6  # A round has three batches: before its writes, among them, and after them.
ROWS_PER_PARTITION = 5
COLUMNS = "k INT, p INT, c INT, n TEXT, r INT, t TEXT, g INT, o BIGINT, s TEXT"
KEYS = {"by_number": "k", "by_name": "n", "by_pair": "(p, c)", "clustered": "p, c"}
ORDINARY = "ordinary"
# The ways to find rows of a table, `{b}`, from a row of an earlier one, `{a}`.
LOOKUPS = {
    "by_number": ["{b}.k = {a}.r", "{b}.k = {a}.k", "{b}.k = {a}.g", "{b}.k = {a}.r + 1", "{b}.k IN ({a}.r, {a}.p)",
                  "{b}.k = {a}.r * 0.5", "({b}.k = {a}.r OR {b}.k = {a}.o)", "{b}.k IS {a}.r"],
    "by_name": ["{b}.n = {a}.t", "{b}.n = {a}.n", "{b}.n = 'n' || {a}.p", "{b}.n = coalesce({a}.t, 'n1')"],
    "by_pair": ["{b}.p = {a}.p AND {b}.c = {a}.g", "{b}.p = {a}.r AND {b}.c = :g", "{b}.p = {a}.p AND {b}.c IN (0, 3)",
                "{b}.p = {a}.p AND {b}.c = {first}.c"],
    "clustered": ["{b}.p = {a}.p", "{b}.p = {a}.r", "{b}.p = {a}.p AND {b}.c = {a}.g", "{b}.p = {a}.p AND {b}.c > {a}.c",
                  "{b}.p = {a}.g AND {b}.c <= :g", "{b}.p = {a}.p AND {b}.c >= {first}.g"],
}
LOOKUPS[ORDINARY] = LOOKUPS["by_number"]
OTHER_LOOKUPS = ["{b}.r = {a}.k", "{b}.t = {a}.n", "{b}.o = {a}.r", "{b}.r = {a}.r AND {b}.g = {a}.g"]  # by an index or a scan
TERMS = ["{a}.g = :g", "{a}.g = 0", "{a}.g IN (1, :g)", "{a}.g <> :g", "{a}.o > :k", "{a}.o <= :k", "{a}.r < :k", "{a}.r = :k",
         "{a}.k % 7 = :g", "{a}.r IS NULL", "{a}.o IS NOT NULL", "{a}.s LIKE 'b%'", "{a}.c = :g", "{a}.p IN (1, 2, 5, :k)"]


class Joins:
    def __init__(self, seed, features):
        self.rng, self.features = random.Random(f"joins {seed}"), features
        self.sizes = {table: self.rng.choice([8, 60, 150, 400]) for table in LOOKUPS}

    def generate(self):
        rng = self.rng
        replication = f"{{'class': 'SimpleStrategy', 'replication_factor': {self.features.replication_factor}}}"
        yield Step(DEFINE, ringlet_only(cql(f"CREATE KEYSPACE IF NOT EXISTS {KEYSPACE} WITH replication = {replication}")))
        yield Step(SESSION, ringlet_only("SELECT ringlet_allow_filtering(1)"))
        for table, size in self.sizes.items():
            yield self.define(table)
            for first in range(0, size, 100):
                yield self.insert(table, range(first, min(first + 100, size)))
        if rng.random() < 0.5:
            yield Step(ACTION, f"ANALYZE {ORDINARY}")

        for node in rng.sample(range(ROUNDS), ROUNDS):
            if rng.random() < 0.5:
                yield Step(NODETOOL, ringlet_only(f"SELECT ringlet_nodetool('flush', '{KEYSPACE}')"))
            if rng.random() < 0.2:
                yield Step(REOPEN, "")
            yield Step(OUTAGE, f"SELECT {node}")
            yield from self.run_round()

    def run_round(self):
        """The same prepared statements run in each batch, so they must forget what they have read."""
        rng = self.rng
        forms = [self.select_rows, self.select_groups, self.select_first, self.select_first, self.select_nested]
        queries = [rng.choice(forms)() for _ in range(QUERIES_PER_BATCH)]

        def run_batch():
            return (Step(*query, self.draw_parameters()) for query in queries)

        yield from run_batch()
        for table in self.sizes:
            yield self.write(table, connection=rng.randrange(2))

        yield Step(ACTION, "BEGIN")
        for table in rng.sample(list(self.sizes), rng.randrange(4)):
            yield self.write(table)
        yield from run_batch()
        yield Step(ACTION, rng.choice(["COMMIT", "COMMIT", "ROLLBACK"]))

        yield Step(OUTAGE, "")
        yield from run_batch()

    def define(self, table):
        rng = self.rng
        plain = f"CREATE TABLE {table}({COLUMNS}, PRIMARY KEY (k))"
        reference_indexes = "".join(f"{NEXT}CREATE INDEX {table}_{column} ON {table}({column})" for column in "pnrto")
        if table == ORDINARY:
            return Step(DEFINE, plain + reference_only(reference_indexes))

        options = f"read_repair = '{rng.choice(['NONE', 'NONE', 'BLOCKING'])}'"
        if table == "clustered":
            options += f" AND CLUSTERING ORDER BY (c {rng.choice(['ASC', 'DESC'])})"
        statements = [cql(f"CREATE TABLE {KEYSPACE}.{table} ({COLUMNS}, PRIMARY KEY ({KEYS[table]})) WITH {options}")]
        statements += [cql(f"CREATE INDEX ON {KEYSPACE}.{table} ({column}) USING 'sai'") for column in "rtgo" if rng.random() < 0.7]
        statements += [f"CREATE VIRTUAL TABLE {table} USING ringlet(keyspace='{KEYSPACE}', table='{table}')"]
        return Step(DEFINE, either(NEXT.join(statements), plain + " WITHOUT ROWID" + reference_indexes))

    def draw_key(self):
        return self.rng.randrange(self.rng.choice(list(self.sizes.values())) + 3)

    def draw_group(self):
        return min(int(self.rng.expovariate(0.7)), 6)

    def draw_parameters(self):
        return {"k": self.draw_key(), "g": self.draw_group(), "limit": self.rng.choice([1, 7, 50])}

    # Writes.

    def insert(self, table, keys, connection=0):
        rng, rows = self.rng, []
        for k in keys:
            values = self.draw_key(), f"n{self.draw_key()}", self.draw_group(), rng.randrange(self.sizes[table])
            values = [k, *divmod(k, ROWS_PER_PARTITION), f"n{k}", *(None if rng.random() < 0.05 else v for v in values)]
            length = 90_000 if self.features.large_values and rng.random() < 0.02 else rng.randrange(1, 9)
            rows.append(f"({', '.join(map(literal, values))}, printf('%.{length}c', '{rng.choice('abc')}'))")
        return Step(ACTION, f"INSERT OR REPLACE INTO {table}(k, p, c, n, r, t, g, o, s) VALUES " + ", ".join(rows), None, connection)

    def write(self, table, connection=0):
        """Many writes move or delete the rows at the ends of an index, which a stale replica then still offers first."""
        rng, size = self.rng, self.sizes[table]
        if rng.random() < 0.25:
            return self.insert(table, rng.sample(range(size + 20), 20), connection)

        other = rng.choice([name for name in self.sizes if name != table])
        correlated = f"FROM {other} b WHERE {self.draw_lookup(other, 'b', [table])}"
        where = rng.choice([f"o > {size * 0.85:.0f}", f"o < {size * 0.15:.0f}", "k % 6 = :g", "p % 6 = :g",
                            f"c = 1 AND EXISTS (SELECT 1 {correlated})"])
        change = rng.choice([f"o = {size} - o", "o = NULL, r = k", "g = (g + 1) % 4", "r = r + 1, t = n",
                             f"r = (SELECT max(b.r) {correlated})"])
        statement = f"DELETE FROM {table}" if rng.random() < 0.3 else f"UPDATE {table} SET {change}"
        return Step(WRITE, f"{statement} WHERE {where}", self.draw_parameters(), connection)

    # Queries.

    def draw_lookup(self, table, alias, earlier):
        form = self.rng.choice(OTHER_LOOKUPS if self.rng.random() < 0.2 else LOOKUPS[table])
        return form.format(a=self.rng.choice(earlier), b=alias, first=earlier[0])

    def draw_term(self, aliases):
        return self.rng.choice(TERMS).format(a=self.rng.choice(aliases))

    def maybe_add_term(self, aliases):
        return optional(" AND " + self.draw_term(aliases)) if self.rng.random() < 0.25 else ""

    def draw_join(self, aliases="abc"):
        rng = self.rng
        text = f"FROM {rng.choice(list(self.sizes))} a"
        for i, alias in list(enumerate(aliases))[1:]:
            table = rng.choice(list(self.sizes))
            text += (f" {rng.choice(['JOIN', 'JOIN', 'LEFT JOIN', 'CROSS JOIN'])} {table} {alias}"
                     f" ON {self.draw_lookup(table, alias, aliases[:i])}{self.maybe_add_term(alias)}")
        if rng.random() < 0.6:
            text += optional(f" WHERE {self.draw_term('a' + aliases)}{self.maybe_add_term(aliases)}")
        return text

    def draw_columns(self, aliases):
        forms = ["{}.k", "{}.c", "{}.r", "{}.t", "{}.g", "{}.o", "length({}.s)"]
        return ", ".join(self.rng.choice(forms).format(self.rng.choice(aliases)) for _ in range(self.rng.randint(1, 4)))

    def select_rows(self):
        return ROWS, f"SELECT {self.rng.choice(['', '', 'DISTINCT '])}{self.draw_columns('abc')} {self.draw_join()}"

    def select_groups(self):
        rng = self.rng
        if rng.random() < 0.5:
            return ROWS, f"SELECT {rng.choice('abc')}.{rng.choice('gp')}, count(*), sum(c.o) {self.draw_join()} GROUP BY 1"
        aliases = rng.choice(["a", "abc"])
        total = rng.choice(["count(*)", "count({}.r)", "min({}.o)", "max({}.o)", "min({}.c)"]).format(rng.choice(aliases))
        return ROWS, f"SELECT {total} {self.draw_join(aliases)}"

    def select_first(self):
        """Rows that tie may come in any order, so the result has only the columns of the order, unless it is complete."""
        rng = self.rng
        aliases = rng.choice(["a", "ab", "abc", "abc"])
        alias = rng.choice("aa" + aliases)
        columns = [f"{alias}.{rng.choice('ooor')}"] + [f"{alias}.k"] * (rng.random() < 0.3)
        order = ", ".join(reference_only("+") + column + rng.choice(["", " DESC", " DESC"]) for column in columns)
        join = self.draw_join(aliases)
        if rng.random() < 0.2:
            return ROWS, f"SELECT {self.draw_columns(aliases)} {join} ORDER BY {order}"
        limit = rng.choice(["1", "5", "20", "200", ":limit", "5 OFFSET 30"])
        return ORDERED, f"SELECT {', '.join(columns)} {join} ORDER BY {order} LIMIT {limit}"

    def select_nested(self):
        rng = self.rng
        table = rng.choice([*self.sizes, "clustered"])
        inner = f"FROM {table} c WHERE {self.draw_lookup(table, 'c', 'ab')}{self.maybe_add_term('c')}"
        forms = [f"(SELECT max(c.c) {inner})", f"(SELECT min(c.c) {inner})", f"(SELECT min(c.o) {inner})",
                 f"(SELECT count(*) {inner})", f"EXISTS (SELECT 1 {inner})", f"EXISTS (SELECT 1 {inner} AND c.k % 3 = a.k % 3)",
                 f"(SELECT c.c {inner} ORDER BY c.c DESC LIMIT 1 OFFSET {rng.randrange(3)})", f"a.g IN (SELECT c.g {inner})"]
        return ROWS, f"SELECT a.k, {', '.join(rng.sample(forms, rng.randint(1, 2)))} {self.draw_join('ab')}"
