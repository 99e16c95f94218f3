"""A table with generated columns, general CHECKs, and UNIQUE indexes that have expressions and conditions.

The reference runs the same statements directly. Its columns have few values, so that many writes violate a constraint."""
import random

from script import ACTION, CONTENTS, DEFINE, KEYSPACE, NODETOOL, REOPEN, WRITE, Step, either, ringlet_only
from values import literal

STATEMENT_COUNT = 120
CONFLICTS = ["", "", " OR ABORT", " OR IGNORE", " OR IGNORE", " OR REPLACE", " OR REPLACE", " OR FAIL", " OR ROLLBACK"]
VALUES = {"p": range(4), "c": range(4), "a": [None, *range(8)], "b": [None, "3", *range(3, 12)],
          "r": [None, 0.0, 1.0, 1.5, 2.0], "t": [None, "", "x", "X", "a", "b", "B", "12", 7, "y" * 200]}
COLUMNS = "p INT NOT NULL, c INT NOT NULL, {a} INT, b INTEGER, r REAL, t TEXT"
GENERATED = ["INTEGER AS ({a} + b)", "TEXT GENERATED ALWAYS AS (lower(t)) STORED", "REAL AS (coalesce(r, {a}) * 2) VIRTUAL",
             "TEXT AS (CASE WHEN {a} IS NULL THEN t ELSE {a} || 'a' END)", "INT AS (p * 4 + c) NOT NULL", "TEXT AS (b)",
             "INT AS (nullif(b, 5)) NOT NULL", "INT AS (b - {a}) CHECK ({self} <> 2)", "BOOLEAN AS ({a} BETWEEN p AND b)"]
CHECKS = ["{a} <= b", "t NOT LIKE 'b%' OR r IS NOT NULL", "({a} + p) % 5", "t <> {a}", "g0 IS NOT 6", "length(t) <> c + 1"]
INDEXES = ["(lower(t))", "({a}) WHERE r IS NULL", "(p, {a} % 3 DESC)", "(g0)", "(g1, c) WHERE b > 6", "(coalesce(r, {a}, 'a'))",
           "(t, b) WHERE t IN ('a', 'x') OR {a} > 3"]


class ComputedTable:
    def __init__(self, seed, harness):
        self.rng, self.harness = random.Random(f"computed {seed}"), harness

    def find_columns(self, connection):
        """Returns the names that the connection sees. The third is that of the column a, which gets renamed."""
        self.harness.query_reference(connection, "SELECT count(*) FROM sqlite_schema")  # refreshes the cached schema
        return [row[1] for row in self.harness.query_reference(connection, "SELECT * FROM pragma_table_xinfo('computed')")]

    def value(self, column):
        value = self.rng.choice(VALUES[column])
        return literal(value[:2] if isinstance(value, str) and not self.harness.backend.long_values else value)

    def draw_write(self, columns):
        a = columns[2]
        rng, chance, key = self.rng, self.rng.random(), f"p = {self.value('p')} AND c = {self.value('c')}"
        if chance < 0.55:
            rows = ", ".join(f"({', '.join(map(self.value, VALUES))})" for _ in range(rng.choice([1, 1, 2, 4])))
            return WRITE, f"INSERT{rng.choice(CONFLICTS)} INTO computed(p, c, {a}, b, r, t) VALUES {rows}"
        if chance < 0.92:  # of one row, because the result would depend on the order of several
            changes = ", ".join(f"{a if column == 'a' else column} = {self.value(column)}"
                                for column in rng.sample(list(VALUES), rng.randint(1, 2)))
            return WRITE, f"UPDATE{rng.choice(CONFLICTS)} computed SET {changes} WHERE {key}"
        return WRITE, f"DELETE FROM computed WHERE {key}"

    def draw_change(self, columns):
        """SQLite cannot add a STORED column, and its older versions test no existing row for an added one."""
        rng, a, index, added = self.rng, columns[2], f"computed_{self.rng.randrange(3)}", f"h{self.rng.randrange(2)}"
        generated = rng.choice([text for text in GENERATED if not any(word in text for word in ("STORED", "NOT NULL", "CHECK"))])
        text = rng.choice([f"CREATE UNIQUE INDEX {index} ON computed {rng.choice(INDEXES)}"] * 4 + [
            f"DROP INDEX {index}", f"ALTER TABLE computed {'DROP ' + added if added in columns else f'ADD {added} {generated}'}",
            f"ALTER TABLE computed RENAME {a} TO {'z' if a == 'a' else 'a'}"]).format(a=a)
        return ACTION, either(f"SELECT ringlet_alter({literal(text)})", text)

    def generate(self):
        rng, connection = self.rng, 0
        parts = [COLUMNS, *(f"g{i} {text.replace('{self}', f'g{i}')}" for i, text in enumerate(rng.sample(GENERATED, 2))),
                 "chained TEXT AS (typeof(g0) || quote(g1))", "PRIMARY KEY (p, c)",
                 *(f"{rng.choice(['', 'CONSTRAINT named '])}CHECK ({text})" for text in rng.sample(CHECKS, rng.randrange(3)))]
        columns = ", ".join(parts).format(a="a")
        yield Step(DEFINE, either(f"CREATE VIRTUAL TABLE computed USING ringlet(keyspace='{KEYSPACE}', {columns}, "
                                  f"allow_filtering=1{rng.choice(['', '', ', ttl=86400'])})",
                                  f"CREATE TABLE computed({columns}) WITHOUT ROWID"))

        for _ in range(STATEMENT_COUNT):
            chance, is_open = rng.random(), self.harness.in_transaction(connection)
            connection = connection if is_open else rng.randrange(2)
            if chance < 0.7:
                draw = self.draw_write if chance < 0.58 else self.draw_change
                yield Step(*draw(self.find_columns(connection)), None, connection)
            elif chance < 0.8:
                for text in [rng.choice(["COMMIT", "COMMIT", "ROLLBACK", "ROLLBACK TO s"])] if is_open else ["BEGIN", "SAVEPOINT s"]:
                    yield Step(ACTION, text, None, connection)
            elif chance < 0.97 or is_open:
                test = rng.choice(["1", f"g0 = {self.value('b')}", f"g1 = {self.value('t')}"])
                yield Step(CONTENTS, f"SELECT * FROM computed WHERE {test}", None, connection)
            else:
                yield rng.choice([Step(REOPEN, ""), Step(NODETOOL, ringlet_only(f"SELECT ringlet_nodetool('flush', '{KEYSPACE}')"))])

            if is_open:  # After a rollback, SQLite 3.40 can keep the columns of an ordinary table from before it.
                yield Step(ACTION, either("SELECT 1", "PRAGMA writable_schema = RESET"), None, connection)

        if self.harness.in_transaction(connection):
            yield Step(ACTION, "COMMIT", None, connection)
        yield Step(CONTENTS, "SELECT * FROM computed", None, connection)
