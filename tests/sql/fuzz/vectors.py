"""A table with two vector columns, whose searches are compared with distances that Python computes.

Components are small integers, so that sums are exact and many rows tie. `v` is a BLOB and may have an index. `w` is JSON
and has none. An approximate search must return the right number of rows, with their exact distances.
"""
import json
import math
import random
import struct

from schema import cql
from script import ACTION, DEFINE, KEYSPACE, NEXT, NODETOOL, ORDERED, REOPEN, ROWS, SUBSET, WRITE, Step
from script import either, optional, ringlet_only
from values import literal

ROUNDS = 4  # Each writes, may flush, and searches.
SEARCHES_PER_ROUND = 12
DIMENSIONS = 3
# Conditions that apply before k, and those that SQLite does not pass to a virtual table.
COUNTED_TERMS = ["p = :n", "p IN (1, :n)", "p = 2 AND c > 9 * :n", "c < 40", "c IN (3, 4, 5, :n)", "i = :n", "i >= 3.5",
                 "i IN (0, :n)", "i <> :n", "i IS :n", "i IS NOT :n", "i IS NULL", "s IS NOT NULL", "s = :s", "s > :s",
                 "s IS :s", "s <> :s", "s IN (:s, 'b')", "s LIKE 'A%'", "s GLOB '*b'", "i BETWEEN 1 AND :n",
                 "distance > 0.7001", "distance <= :n + 0.0001"]
OTHER_TERMS = ["c % 17 = :n", "(i = 1 OR s = :s)", "(c = 1 AND p = 1 OR c = 2 AND p = 2)", "s = :s COLLATE NOCASE",
               "(p, i) IN (SELECT 1, 2 UNION SELECT 2, :n)", "i NOT IN (1, 2)"]


def measure(arguments):
    """Implements the reference's measure(json_array(metric, a, b)). A vector is JSON, or a BLOB in hexadecimal."""
    metric, *vectors = json.loads(arguments)
    if not all(vectors):
        return None
    a, b = (json.loads(v) if v[0] == "[" else struct.unpack(f"<{DIMENSIONS}f", bytes.fromhex(v)) for v in vectors)
    ab, aa, bb = (float(sum(x * y for x, y in zip(*pair))) for pair in ((a, b), (a, a), (b, b)))
    return 1 - ab / math.sqrt(aa * bb) if metric == "cosine" else -ab if metric == "dot" else math.sqrt(aa + bb - 2 * ab)


def pack(vector):
    return vector and struct.pack(f"<{DIMENSIONS}f", *vector)


class VectorTable:
    def __init__(self, seed):
        self.rng = random.Random(f"vectors {seed}")
        self.metric = self.rng.choice([None, "cosine", "l2", "dot"])
        self.size = self.rng.choice([30, 200, 700])

    def generate(self):
        rng = self.rng
        yield self.define()
        for first in range(0, self.size, 100):
            yield self.insert(range(first, min(first + 100, self.size)))
        for _ in range(ROUNDS):
            if rng.random() < 0.6:
                yield Step(NODETOOL, ringlet_only(f"SELECT ringlet_nodetool('flush', '{KEYSPACE}')"))
            if rng.random() < 0.1:
                yield Step(REOPEN, "")
            in_transaction = rng.random() < 0.3
            if in_transaction:
                yield Step(ACTION, "BEGIN")
            yield self.insert(rng.sample(range(self.size), 10))
            for _ in range(SEARCHES_PER_ROUND):
                yield self.search()
            if in_transaction:
                yield Step(ACTION, rng.choice(["COMMIT", "ROLLBACK"]))

    def define(self):
        key = self.rng.choice(["c", "p, c", "p, c DESC", "(p, c)"])
        index = f" distance_metric={self.metric}" if self.metric else ""
        statements = [f"CREATE VIRTUAL TABLE vec USING ringlet(keyspace='{KEYSPACE}', p INT, c INT, i INT, s TEXT,"
                      f" v FLOAT[{DIMENSIONS}]{index}, w VECTOR<FLOAT, {DIMENSIONS}>, PRIMARY KEY ({key}))"]
        statements += [cql(f"CREATE INDEX ON {KEYSPACE}.vec ({column}) USING 'sai'")
                       for column in "is" if self.rng.random() < 0.4]
        return Step(DEFINE, either(NEXT.join(statements), "CREATE TABLE vec(p INT, c INT PRIMARY KEY, i INT, s TEXT,"
                                                          " v BLOB, w TEXT) WITHOUT ROWID"))

    def draw_vector(self):
        vector = [float(self.rng.randint(-4, 4)) for _ in range(DIMENSIONS)]
        return vector if any(vector) else self.draw_vector()

    def draw_text(self):
        return self.rng.choice(["a", "ab", "Ab", "b", "", None])

    def insert(self, keys):
        rng, rows = self.rng, []
        for c in keys:
            v, w = (self.draw_vector() if rng.random() < 0.9 else None for _ in "vw")
            v, w = ([literal(pack(x)), literal(x and str(x))] for x in (v, w))
            rows.append(f"({c % 4}, {c}, {literal(rng.choice([*range(6), None]))}, {literal(self.draw_text())},"
                        f" {either(rng.choice(v), v[0])}, {either(rng.choice(w), w[1])})")
        return Step(ACTION, "INSERT OR REPLACE INTO vec VALUES " + ", ".join(rows))

    def search(self):
        rng, query = self.rng, self.draw_vector()
        column, metric, stored = rng.choice([("v", self.metric or "l2", "hex(v)")] * 3 + [("w", "l2", "w")])
        parameters = {"q": rng.choice([pack, str])(query), "json": str(query), "n": rng.randrange(6),
                      "s": self.draw_text(), "k": rng.choice([1, 3, 10, 40, 2000])}
        measured = f"(SELECT *, measure(json_array('{metric}', {stored}, :json)) AS distance FROM vec)"
        table, match = either("vec", measured), either(f"{column} MATCH :q", "distance NOT NULL")
        exact = ringlet_only(" AND search_effort = 'exact'")
        counted, where = (match + "".join(optional(" AND " + term) for term in rng.sample(terms, rng.choice([0, 1, 1, 2])))
                          for terms in (COUNTED_TERMS, COUNTED_TERMS + OTHER_TERMS * 2))
        select = f"SELECT c, distance{rng.choice(['', ', v', ', s, w'])} FROM {table}"
        order = f"ORDER BY distance, {rng.choice(['c', 'i DESC, c', 'c DESC'])}"
        first = either(" AND k = :k", " ORDER BY distance LIMIT :k")
        near = f"{where} AND distance < {dict(cosine=0.03, l2=1.5, dot=-30)[metric]}"
        return Step(*rng.choice([
            (ORDERED, f"{select} WHERE {where}{exact} {order} LIMIT :k OFFSET {rng.choice([0, 0, 5])}"),
            (ORDERED, f"{select} WHERE {where} {order}"),
            (ORDERED, f"SELECT distance FROM {table} WHERE {counted}{exact}{first}"),
            (ORDERED, f"{select} JOIN json_each('[1, 4]') ON i = value WHERE {where}{exact} {order} LIMIT 7"),
            (ROWS, f"SELECT c, {either(f'ringlet_distance_{metric}({column}_blob, :q)', 'distance')} FROM {table} WHERE {where}"),
            (SUBSET, f"{select} WHERE {counted}{first}" + either("", NEXT + Step(ROWS, f"{select} WHERE {counted}").reference)),
            (WRITE, rng.choice(["DELETE FROM vec", "UPDATE vec SET i = :n", f"UPDATE vec SET v = {literal(pack(query))}"]) +
             f" WHERE {either('', f'c IN (SELECT c FROM {measured} WHERE ')}{near}{either('', ')')}"),
        ]), parameters)
