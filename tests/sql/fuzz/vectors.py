"""A table with two vector columns, whose searches are compared with distances that Python computes.

Components are small integers, so that sums are exact and many rows tie. `v` is a BLOB and may have an index. `w` is JSON
and has none. An approximate search must return the right number of rows, with their exact distances. The reference of a
search with k is a subquery with a LIMIT, which breaks ties by the stored order of the keys.
"""
import functools
import json
import math
import random
import re
import struct

from schema import cql
from script import ACTION, DEFINE, KEYSPACE, NEXT, NODETOOL, ORDERED, REOPEN, ROWS, SUBSET, WRITE, Step
from script import either, optional, reference_only, ringlet_only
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
# A statement with this comment may get that error. Any other search with k must be answered.
MAY_REFUSE_K, K_REFUSAL = "/* may refuse k */", "use ORDER BY distance LIMIT"
# Statements around a search, which is the subquery, CTE or view `near`. `l` is an ordinary table.
CONTEXTS = [
    (ROWS, "SELECT c, distance FROM near"),
    (ROWS, "SELECT c FROM near WHERE {term}"),
    (ROWS, "SELECT count(*), round(total(distance), 3) FROM near WHERE {term}"),
    (ROWS, "SELECT c FROM near WHERE c = :n OR c > 20"),
    (ROWS, "SELECT id, distance FROM l {join} near ON c = id"),
    (ROWS, "SELECT id, c FROM l {join} near ON p = id AND id < 3"),
    (ROWS, "SELECT id, c FROM near {join} l ON c = id WHERE id = :n OR id IS NULL"),
    (ROWS, "SELECT id FROM near, l WHERE c = id AND id = :n"),
    (ROWS, "SELECT id FROM l WHERE id {negation} IN (SELECT c FROM near)"),
    (ROWS, "SELECT id FROM l WHERE {negation} EXISTS (SELECT 1 FROM near WHERE c = id)"),
    (ROWS, "SELECT id, (SELECT count(*) FROM near WHERE i = id) FROM l WHERE id < 4"),
    (ROWS, "SELECT c FROM near WHERE {term} UNION ALL SELECT c FROM near"),
    (WRITE, "UPDATE l SET n = n + 1 WHERE EXISTS (SELECT 1 FROM near WHERE c = id)"),
    (WRITE, "UPDATE l SET n = c FROM near WHERE c = id"),
    (WRITE, "DELETE FROM l WHERE id % 5 = :n AND EXISTS (SELECT 1 FROM near WHERE c = id)"),
    (WRITE, "INSERT OR REPLACE INTO l SELECT c, i FROM near WHERE c < 25"),
    (WRITE, "DELETE FROM vec WHERE c IN (SELECT c FROM near WHERE c % 9 = :n) AND p IN (0, 1, 2, 3)"),
]


def compute_token(*columns):
    """Returns Cassandra's Murmur3 token of a key of one or two ints, which is shorter than a block."""
    key = struct.pack(">i", *columns) if len(columns) == 1 else b"".join(struct.pack(">hix", 4, x) for x in columns)
    mask, c1, c2 = 2**64 - 1, 0x87C37B91114253D5, 0x4CF5AD432745937F

    def scramble(part, first, bits, second):
        word = 0
        for i, byte in enumerate(struct.unpack(f"{len(part)}b", part)):
            word ^= byte << 8 * i & mask
        word = word * first & mask
        return (word << bits | word >> 64 - bits) * second & mask ^ len(key)

    def mix(h):
        for factor in 0xFF51AFD7ED558CCD, 0xC4CEB9FE1A85EC53:
            h = (h ^ h >> 33) * factor & mask
        return h ^ h >> 33

    h1, h2 = scramble(key[:8], c1, 31, c2), scramble(key[8:], c2, 33, c1)
    return (mix(h1 + h2 & mask) + mix(h1 + 2 * h2 & mask) + 2**63 & mask) - 2**63


@functools.lru_cache(maxsize=1 << 14)
def measure(arguments):
    """Implements the reference's measure(json_array(metric, a, b)). A vector is JSON, or a BLOB in hexadecimal. The metric
    'token' takes the columns of a partition key instead."""
    metric, *vectors = json.loads(arguments)
    if metric == "token":
        return compute_token(*vectors)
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
        self.key, self.ties = self.rng.choice([
            (key, f"measure(json_array('token', {partition})), {clustering}") for key, partition, clustering in
            [("c", "c", "c"), ("p, c", "p", "c"), ("p, c DESC", "p", "c DESC"), ("(p, c)", "p, c", "c")]])

    def generate(self):
        rng = self.rng
        yield self.define()
        yield Step(DEFINE, "CREATE TABLE l(id INTEGER PRIMARY KEY, n INT)" + NEXT +
                   "INSERT INTO l WITH s(i) AS (SELECT 0 UNION SELECT i + 1 FROM s LIMIT 25) SELECT i, 0 FROM s")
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
                yield from self.search_in_context()
            yield Step(ROWS, "SELECT * FROM l")
            if in_transaction:
                yield Step(ACTION, rng.choice(["COMMIT", "ROLLBACK"]))

    def define(self):
        index = f" distance_metric={self.metric}" if self.metric else ""
        statements = [f"CREATE VIRTUAL TABLE vec USING ringlet(keyspace='{KEYSPACE}', p INT, c INT, i INT, s TEXT,"
                      f" v FLOAT[{DIMENSIONS}]{index}, w VECTOR<FLOAT, {DIMENSIONS}>, PRIMARY KEY ({self.key}))"]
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

    def draw_parameters(self, query):
        return {"q": self.rng.choice([pack, str])(query), "json": str(query), "n": self.rng.randrange(6),
                "s": self.draw_text(), "k": self.rng.choice([1, 3, 10, 40, 2000])}

    def search_in_context(self):
        rng, query = self.rng, self.draw_vector()
        parameters, has_k = self.draw_parameters(query), rng.random() < 0.6
        measured = f"(SELECT *, measure(json_array('{self.metric or 'l2'}', hex(v), :json)) AS distance FROM vec)"
        terms = rng.sample(COUNTED_TERMS + OTHER_TERMS, rng.choice([0, 0, 1, 2]))
        where = "".join(rng.choice([" AND {}", " AND ({})"]).format(term) for term in terms)
        first = " AND k = :k" if has_k else " ORDER BY distance LIMIT :k"
        near = either(f"SELECT p, c, i, s, distance FROM vec WHERE v MATCH :q AND search_effort = 'exact'{where}{first}",
                      f"SELECT p, c, i, s, distance FROM {measured} WHERE distance NOT NULL{where}"
                      f" ORDER BY distance, {self.ties} LIMIT :k")

        kind, statement = rng.choice(CONTEXTS)
        if has_k and (set(terms) & set(OTHER_TERMS) or statement != CONTEXTS[0][1]):
            statement += ringlet_only(" " + MAY_REFUSE_K)
        statement = statement.format(term=rng.choice(COUNTED_TERMS + OTHER_TERMS), negation=rng.choice(["", "NOT"]),
                                     join=rng.choice(["JOIN", "LEFT JOIN", "CROSS JOIN"]))

        form = rng.choice(["view", "cte", "subquery"])
        if form == "view":
            near = re.sub(r":(\w+)", lambda name: literal(parameters[name[1]]), near)
            yield Step(ACTION, f"CREATE TEMP VIEW near AS {near}")
        elif form == "cte":
            statement = f"WITH near AS {rng.choice(['', 'MATERIALIZED', 'NOT MATERIALIZED'])} ({near}) {statement}"
        else:
            statement = statement.replace(" near", f" ({near})")
        yield Step(kind, statement, parameters)
        if form == "view":
            yield Step(ACTION, "DROP VIEW near")

    def search(self):
        rng, query = self.rng, self.draw_vector()
        column, metric, stored = rng.choice([("v", self.metric or "l2", "hex(v)")] * 3 + [("w", "l2", "w")])
        parameters = self.draw_parameters(query)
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
            (ORDERED, f"{select} WHERE {where}{exact} ORDER BY distance{reference_only(', ' + self.ties)} LIMIT :k OFFSET :n"),
            (ORDERED, f"{select} WHERE {where} AND c % 19 = :n {order} LIMIT 40"),  # fewer rows match, so none may be missed
            (ORDERED, f"SELECT DISTINCT i, distance FROM {table} WHERE {where} ORDER BY distance, i LIMIT :k"),
            (ORDERED, f"SELECT c, 1 - distance AS score FROM {table} WHERE {where}{exact} AND score < 0.5 {order} LIMIT :k"),
            (ORDERED, f"{select} JOIN l ON id = c WHERE {where}{exact} ORDER BY distance, id LIMIT :k"),
            (ORDERED, f"SELECT distance FROM {table} WHERE {counted}{exact}{first}"),
            (ORDERED, f"{select} JOIN json_each('[1, 4]') ON i = value WHERE {where}{exact} {order} LIMIT 7"),
            (ROWS, f"SELECT c, {either(f'ringlet_distance_{metric}({column}_blob, :q)', 'distance')} FROM {table} WHERE {where}"),
            (SUBSET, f"{select} WHERE {counted}{first}" + either("", NEXT + Step(ROWS, f"{select} WHERE {counted}").reference)),
            (WRITE, rng.choice(["DELETE FROM vec", "UPDATE vec SET i = :n", f"UPDATE vec SET v = {literal(pack(query))}"]) +
             f" WHERE {either('', f'c IN (SELECT c FROM {measured} WHERE ')}{near}{either('', ')')}"),
        ]), parameters)
