"""A table whose partitions are drained and refilled from both ends within transactions, which skip the ranges that they have emptied."""
import random

from script import ACTION, CONTENTS, DEFINE, KEYSPACE, NODETOOL, ORDERED, WRITE, Step, either, ringlet_only

KEYS, TRANSACTIONS, STATEMENTS = 40, 3, 60


class Queues:
    def __init__(self, seed):
        self.rng = random.Random(f"queues {seed}")

    def match(self):
        rng = self.rng
        bound = rng.choice(["", "", "", f" AND c {rng.choice(['<', '<=', '>', '>='])} {rng.randrange(KEYS)}"])
        return f"p = {rng.choice([0, 0, 0, 1])}{bound}{rng.choice(['', '', '', ' AND v = 1'])}"

    def select_end(self, columns, where):
        order = self.rng.choice(["ASC", "ASC", "DESC"])
        return f"SELECT {columns} FROM queue WHERE {where} ORDER BY c {order} LIMIT {self.rng.choice([1, 1, 3])}"

    def draw_statement(self):
        rng, where = self.rng, self.match()
        partition, key = where[:5], rng.randrange(KEYS)
        insert = ACTION, f"INSERT OR REPLACE INTO queue(p, c, v) VALUES ({partition[-1]}, {key}, {rng.randrange(2)})"
        take = WRITE, f"DELETE FROM queue WHERE {partition} AND c IN ({self.select_end('c', where)})"
        peek = ORDERED, self.select_end("c, v", where)
        return rng.choice([insert, take, peek] * 4 + [
            (WRITE, f"DELETE FROM queue WHERE {partition} AND c BETWEEN {key} AND {key + 5}"),
            (WRITE, f"UPDATE queue SET v = 1 - v WHERE {where}"),
            (ORDERED, f"SELECT count(*), min(c), max(c) FROM queue WHERE {where}")])

    def generate(self):
        rng = self.rng
        columns = f"p INTEGER, c INTEGER, v INTEGER, PRIMARY KEY (p, c {rng.choice(['ASC', 'DESC'])})"
        yield Step(DEFINE, either(f"CREATE VIRTUAL TABLE queue USING ringlet(keyspace='{KEYSPACE}', {columns}, allow_filtering=1)",
                                  f"CREATE TABLE queue({columns}) WITHOUT ROWID"))
        for _ in range(TRANSACTIONS):
            rows = ", ".join(f"({p}, {c}, {rng.randrange(2)})" for p in (0, 1) for c in rng.sample(range(KEYS), KEYS // 2))
            yield Step(ACTION, f"INSERT OR REPLACE INTO queue(p, c, v) VALUES {rows}")
            if rng.random() < 0.5:
                yield Step(NODETOOL, ringlet_only(f"SELECT ringlet_nodetool('flush', '{KEYSPACE}')"))

            yield Step(ACTION, rng.choice(["BEGIN", "BEGIN IMMEDIATE"]))
            yield Step(ACTION, "SAVEPOINT s")
            for _ in range(STATEMENTS):
                yield Step(ACTION, rng.choice(["SAVEPOINT s", "ROLLBACK TO s"])) if rng.random() < 0.08 else Step(*self.draw_statement())
            yield Step(ACTION, rng.choice(["COMMIT", "COMMIT", "ROLLBACK"]))
            yield Step(CONTENTS, "SELECT p, c, v FROM queue")
