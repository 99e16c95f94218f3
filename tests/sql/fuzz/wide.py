"""A table with wide partitions, which the store keeps in columnar blocks and scans in batches.

The other tables of a seed are too small for that, and joins would take too long if they were larger. Each column
favours one encoding: `i` and `b` fixed, `r` and `f` decimal, `s` dictionary and `u` plain. Values rise with the
clustering key, so that the bounds of a block can decide a filter. Reals are multiples of 0.25, so sums are exact.
In half of the tables, narrow partitions lie between the wide ones, so that scans alternate between spans and batches.
"""
import math
import random

from schema import cql
from script import ACTION, CONTENTS, DEFINE, EXPIRE, KEYSPACE, NEXT, NODETOOL, ORDERED, ROWS, WRITE, Step
from script import either, optional, ringlet_only
from values import literal

ROUNDS = 4  # Each writes, flushes and queries.
QUERIES_PER_ROUND = 12
KEY_END = 700  # Clustering keys are below this.
EXPIRY_RATE = 0.03  # The proportion of rounds that wait, for up to a second, until some rows have expired.
NAME = f"{KEYSPACE}.wide"
KEY, REGULAR = ["p", "q", "c", "d"], ["i", "b", "r", "f", "s", "u"]
ALL = ", ".join(KEY + REGULAR)
PARTITIONS = [("a", 1), ("a", 2), ("b", 1)]
FLUSH = f"SELECT ringlet_nodetool('flush', '{KEYSPACE}')"


class WideTable:
    def __init__(self, seed, features):
        self.rng, self.features = random.Random(f"wide {seed}"), features
        self.narrow_rows = self.rng.choice([0, 0, 1, 3])  # The number of rows in a narrow partition.

    def generate(self):
        rng = self.rng
        yield self.define()
        for partition in PARTITIONS:
            yield Step(ACTION, self.insert(partition, 0, rng.choice([40, 300, KEY_END])))
        if self.narrow_rows:
            yield Step(ACTION, self.insert(None, 0, 300))
        for round_ in range(ROUNDS):
            for _ in range(rng.randint(1, 3) if round_ else 0):
                yield Step(ACTION, self.write())
            if round_ and not self.features.is_remote and rng.random() < EXPIRY_RATE:
                yield self.expire()
            yield Step(NODETOOL, ringlet_only(FLUSH))
            if rng.random() < 0.2:
                yield Step(NODETOOL, ringlet_only(FLUSH.replace("flush", "compact")))
            yield Step(CONTENTS, f"SELECT {ALL} FROM wide WHERE allow_filtering = 1")
            if round_ == 0 and self.features.reads_batches:
                yield Step(ROWS, either("SELECT value > 0 FROM ringlet_metrics WHERE name LIKE '%columnar_rows_read_total'",
                                        "SELECT 1"))
            in_transaction = rng.random() < 0.3
            if in_transaction:
                yield Step(ACTION, "BEGIN")
            if rng.random() < 0.6:  # These rows stay in the memtable or in the transaction.
                yield Step(ACTION, self.write())
            if rng.random() < 0.5:
                yield from self.delete_ranges(in_transaction)
            forms = [self.select_rows, self.select_ordered, self.select_groups] + [self.select_in_cql] * (not in_transaction)
            for _ in range(QUERIES_PER_ROUND):
                yield Step(*rng.choice(forms)())
            if in_transaction:
                yield Step(ACTION, rng.choice(["COMMIT", "ROLLBACK"]))

    def define(self):
        columns = "p text, q int, c bigint, d text, i int, b bigint, r double, f float, s text, u text"
        order = f"c {self.rng.choice(['ASC', 'DESC'])}, d {self.rng.choice(['ASC', 'DESC'])}"
        return Step(DEFINE, either(
            cql(f"CREATE TABLE {NAME} ({columns}, PRIMARY KEY ((p, q), c, d)) WITH CLUSTERING ORDER BY ({order})") + NEXT +
            f"CREATE VIRTUAL TABLE wide USING ringlet(keyspace='{KEYSPACE}', table='wide')",
            f"CREATE TABLE wide({columns}, allow_filtering DEFAULT 1, PRIMARY KEY (p, q, c, d)) WITHOUT ROWID"))

    # Writes.

    def draw_range(self):
        begin = self.rng.randrange(KEY_END)
        return begin, min(KEY_END, begin + self.rng.choice([1, 5, 40, 200]))

    def insert(self, partition, begin, end, ttl=None, step=1):
        """Replaces the rows whose `c` is from begin / 2 to below end / 2. Each `c` has two rows.

        If `partition` is None, the rows are spread over the narrow partitions.
        """
        rng = self.rng
        key = f"{literal(partition[0])}, {partition[1]}" if partition else f"'n', n / {self.narrow_rows}"
        shift, ttl = rng.randint(-300, 50), ttl or rng.choice([0, 0, 86400])
        values = [rng.choice([f"n + {shift}", f"n * 7 % 50 + {shift}"]), f"(n / 100 + {shift}) * 4000000000",
                  f"(n + {shift}) * 0.25", f"(n % 90 + {shift}) * 0.5",
                  "CASE n % 7 WHEN 0 THEN 'é' WHEN 1 THEN '' ELSE 'a common value' END", "'u' || (n * 7919 % 1009) || n"]
        if rng.random() < 0.3:
            special = rng.choice(["-0.0", "-9e999", "9e999"])
            values[2] = f"iif(n % 97 = 3, {special}, {values[2]})"
        values = [f"iif(n % {rng.choice([1, 2, 30])}, {value}, NULL)" if rng.random() < 0.15 else value for value in values]
        return (f"WITH RECURSIVE k(n) AS (VALUES ({begin}) UNION ALL SELECT n + {step} FROM k WHERE n + {step} < {end})"
                f" INSERT OR REPLACE INTO wide({ALL}{ringlet_only(', ttl')}) SELECT {key},"
                f" n / 2, iif(n % 2, 'x', ''), {', '.join(values)}{ringlet_only(f', {ttl}')} FROM k")

    def match_partition(self, partition=None):
        return "p = '{}' AND q = {}".format(*(partition or self.rng.choice(PARTITIONS)))

    def write(self):
        rng, (begin, end), chance = self.rng, self.draw_range(), self.rng.random()
        where = f"{self.match_partition()} AND c >= {begin // 2} AND c <= {end // 2}"
        if chance < 0.4:
            is_narrow = self.narrow_rows and rng.random() < 0.4
            return self.insert(None if is_narrow else rng.choice(PARTITIONS), begin, end, step=rng.choice([1, 1, 37]))
        if chance < 0.8 and rng.random() < 0.6:  # Scattered changes interrupt the batches of every block.
            where = f"allow_filtering = 1 AND c % {rng.choice([7, 20, 60])} = {rng.choice([3, 5])} AND d = 'x'"
        if chance < 0.65:
            return f"UPDATE wide SET {rng.choice(['i = NULL', 'i = -i', 'r = 1000.5', 's = u'])} WHERE {where}"
        if chance < 0.8:
            return f"DELETE FROM wide WHERE {where}"
        delete = f"DELETE FROM {NAME} WHERE {where if chance < 0.97 else self.match_partition()}"
        if self.narrow_rows and rng.random() < 0.5:
            keys = tuple(rng.sample(range(100), 8))
            delete = f"DELETE FROM {NAME} WHERE p = 'n' AND q IN {keys}{rng.choice(['', ' AND c > 25'])}"
        return either(cql(delete), delete.replace(NAME, "wide"))  # CQL writes a range or partition tombstone.

    def delete_ranges(self, in_transaction):
        """Deletes long runs of rows, whose tombstones share mutations, among other writes, reads and savepoints."""
        rng, partition = self.rng, self.rng.choice(PARTITIONS)
        has_savepoint = False
        for _ in range(rng.randint(1, 4)):
            begin, end = self.draw_range()
            if in_transaction and rng.random() < 0.5:
                yield Step(ACTION, "ROLLBACK TO runs" if has_savepoint else "SAVEPOINT runs")
                has_savepoint = True
            if rng.random() < 0.3:
                yield Step(ACTION, self.insert(partition, begin, end))
            partitions = rng.choice([self.match_partition(partition)] * 2 + ["p IN ('a', 'b') AND q IN (1, 2)"])
            spared = rng.choice(["", "", " AND c % 9 != 0", " AND d = 'x'", " AND i > 0", " AND (c + 1, d) > (20, '')"])
            yield Step(WRITE, f"DELETE FROM wide WHERE {partitions} AND c >= {begin // 2} AND c <= {end // 2}{optional(spared)}")
            if rng.random() < 0.5:
                yield Step(ROWS, f"SELECT c, d FROM wide WHERE {self.match_partition(partition)}")

    def expire(self):
        partition, (begin, end) = self.rng.choice(PARTITIONS), self.draw_range()
        insert = Step(ACTION, self.insert(partition, begin, end, ttl=1)).ringlet
        return Step(EXPIRE, either(insert + NEXT + FLUSH, f"DELETE FROM wide WHERE {self.match_partition(partition)}"
                                                          f" AND 2 * c + (d = 'x') BETWEEN {begin} AND {end - 1}"))

    # Queries.

    def draw_term(self, in_cql=False):
        """Returns a filter. In SQL, the operand may also lie between two values or have another type."""
        rng = self.rng
        column, n = rng.choice("iibfsc" if in_cql else "iibrrfscdq"), rng.randint(-300, KEY_END)
        operands = {"i": [n], "b": [n // 3 * 4000000000], "r": [n / 4, 0, -0.0, -math.inf, math.inf], "f": [n // 4 + 0.5],
                    "s": ["é", "", "b"], "c": [n // 2], "d": ["", "x"], "q": [1, 2]}[column]
        operand = literal(rng.choice(operands))
        if not in_cql and column in "ibrf" and rng.random() < 0.2:
            operand = literal(rng.choice([n + 0.1, 2**63 - 1, -1e300, "abc", None]))
        if not in_cql and rng.random() < 0.1:
            return f"{column} IN ({operand}, {literal(rng.choice(operands))})"
        return f"{column} {rng.choice(['<', '<=', '=', '>=', '>', '>'])} {operand}"

    def where(self, one_partition=False):
        scans = ["allow_filtering = 1", "allow_filtering = 1", "p IN ('a', 'b') AND q IN (2, 1)", "p = 'a' AND q IN (1, 2)"]
        first = self.match_partition() if one_partition or self.rng.random() < 0.3 else self.rng.choice(scans)
        return first + "".join(optional(" AND " + self.draw_term()) for _ in range(self.rng.choice([0, 1, 1, 2])))

    def draw_columns(self):
        return ", ".join(self.rng.sample(KEY + REGULAR, self.rng.randint(1, 4)))

    def select_rows(self):
        return ROWS, f"SELECT {self.draw_columns()} FROM wide WHERE {self.where()}"

    def select_ordered(self):
        rng = self.rng
        order = f"c {rng.choice(['ASC', 'DESC'])}, d {rng.choice(['ASC', 'DESC'])}"
        unreported = optional(" AND (c + 1, d) > (20, '')") if rng.random() < 0.3 else ""  # LIMIT is then too low a hint.
        limit = f" LIMIT {rng.choice([3, 19, 150])} OFFSET {rng.choice([0, 0, 30])}" if rng.random() < 0.7 else ""
        return ORDERED, f"SELECT {self.draw_columns()} FROM wide WHERE {self.where(True)}{unreported} ORDER BY {order}{limit}"

    def select_groups(self):
        rng = self.rng
        group = rng.choice(["p, q", "q, p", "p, q, c", "p", "q", "p, q, d", "c", "q, c"])
        aggregates = ", ".join(rng.sample(["count(*)", "count(i)", "sum(b)", "total(f)", "min(r)", "max(r)", "max(u)"], 2))
        text = rng.choice([f"SELECT {group}, {aggregates} FROM wide WHERE {self.where()} GROUP BY {group}"] * 2 +
                          [f"SELECT DISTINCT {group} FROM wide WHERE {self.where()}"])
        if rng.random() < 0.2:
            return ROWS, f"SELECT {aggregates} FROM wide WHERE {self.where()}"
        return (ORDERED, f"{text} ORDER BY {group}") if rng.random() < 0.35 else (ROWS, text)

    def select_in_cql(self):
        rng = self.rng
        terms = [self.match_partition()] * (rng.random() < 0.3) + [self.draw_term(True)] * (rng.random() < 0.6)
        where = " WHERE " + " AND ".join(terms) if terms else ""
        group = rng.choice(["", "", "p, q", "p, q, c"])
        selected = rng.sample(["count(*)", "count(i)", "min(i)", "max(b)", "max(c)", "max(u)", "min(s)"], 3)
        if group:
            selected += group.split(", ")
        elif rng.random() < 0.4:
            selected = rng.sample(KEY + ["i", "b", "s", "u"], 3)
        select_list = ", ".join(f"{text} AS v{index}" for index, text in enumerate(selected))
        rest = where + f" GROUP BY {group}" * bool(group)
        function = f"ringlet_query({literal(f'SELECT {select_list} FROM {NAME}{rest} ALLOW FILTERING')})"
        if not group and "(" not in select_list and len(terms) < 2 and "p = " not in where:
            function = f"ringlet_scan('{NAME}', {literal(select_list)}, {literal(''.join(terms))})"
        values = ", ".join(f"row ->> 'v{index}'" for index in range(len(selected)))
        return ROWS, either(f"SELECT {values} FROM {function}", f"SELECT {select_list} FROM wide{rest}")
