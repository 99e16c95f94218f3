"""A table whose columns and indexes change through ringlet_alter, between writes, transactions and savepoints.

The reference runs the same statements directly, and tells which columns exist, so a rollback needs no model."""
from script import ACTION, CONTENTS, DEFINE, KEYSPACE, ORDERED, ROWS, WRITE, Step, either
from values import literal

COLUMNS = ["a", "b", "c", "Mixed", "two words", "desc"]
INDEXES = ["i", "j", "an index with a name that is far too long for CQL, and not valid there"]
VALUES = {"INTEGER": [0, 1, 2, 3, 5, 8, 13, 21, 34], "TEXT": ["a", "b", "c", "it's", "e", "f", "g"]}


class Alterations:
    def __init__(self, rng, harness):
        self.rng, self.harness = rng, harness

    def spell(self, name):
        forms = ['"{}"', "`{}`", "[{}]"] + ["{}"] * (name.isidentifier() and name != "desc")
        return self.rng.choice(forms).format(name)

    def find_columns(self, connection):
        """Returns the name, type, NOT NULL and default of each column that the connection sees."""
        self.harness.query_reference(connection, "SELECT count(*) FROM sqlite_schema")  # refreshes the cached schema
        return self.harness.query_reference(
            connection, "SELECT name, type, \"notnull\", dflt_value FROM pragma_table_info('alt')")

    def draw_column(self, name):
        rng = self.rng
        type_ = rng.choice(list(VALUES))
        return f"{self.spell(name)} {type_}" + rng.choice(
            ["", "", f" CHECK ({self.spell(name)} <> {literal(rng.choice(VALUES[type_]))})"])

    def alter(self, columns):
        rng = self.rng
        old, new = self.spell(rng.choice(columns)[0]), rng.choice(COLUMNS)
        table, index = rng.choice(["alt", '"ALT"', "main.alt"]), self.spell(rng.choice(INDEXES))
        text = rng.choice([f"ALTER TABLE {table} ADD {rng.choice(['', 'COLUMN'])} {self.draw_column(new)}"] * 3 + [
            f"ALTER TABLE {table} DROP COLUMN {old}", f"ALTER TABLE {table} DROP {old}",
            f"ALTER TABLE {table} RENAME {old} TO {self.spell(new)}",
            f"CREATE INDEX {rng.choice(['', 'IF NOT EXISTS'])} {index} ON alt ({old})",
            f"DROP INDEX {rng.choice(['', 'IF EXISTS'])} {index}"])
        if "CREATE" in text and old.strip('"`[]') == columns[0][0]:  # the partition key cannot be indexed
            return self.query(columns)
        return ACTION, either(f"SELECT ringlet_alter({literal(text)})", text)

    def write(self, columns):
        rng, key = self.rng, self.spell(columns[0][0])
        values = {self.spell(name): literal(rng.choice(VALUES[type_])) for name, type_, *_ in columns[1:] if rng.random() < 0.7}
        row, chance = rng.randrange(8), rng.random()
        if chance < 0.55 or not values:
            return ACTION, (f"INSERT {rng.choice(['', 'OR REPLACE', 'OR IGNORE'])} INTO alt({', '.join([key, *values])})"
                            f" VALUES ({', '.join([str(row), *values.values()])})")
        if chance < 0.7:
            return WRITE, f"DELETE FROM alt WHERE {key} {rng.choice('=>')} {row}"
        name, value = rng.choice(list(values.items()))
        return WRITE, f"UPDATE alt SET {name} = {rng.choice([value, 'NULL'])} WHERE {key} {rng.choice('=<<')} {row}"

    def query(self, columns):
        name, type_, *_ = self.rng.choice(columns)
        test = self.rng.choice(["IS NULL", *(f"{op} {literal(self.rng.choice(VALUES[type_]))}" for op in "==<>")])
        return ROWS, f"SELECT * FROM alt WHERE {self.spell(name)} {test}"

    def check(self, connection):
        yield Step(CONTENTS, "SELECT * FROM alt", None, connection)
        yield Step(ORDERED, "SELECT name, type FROM pragma_table_info('alt')", None, connection)
        yield Step(CONTENTS, either(
            "SELECT name, \"unique\", columns FROM ringlet_indexes('alt')",
            "SELECT l.name, \"unique\", (SELECT json_group_array(name) FROM pragma_index_info(l.name))"
            " FROM pragma_index_list('alt') l WHERE origin = 'c'"), None, connection)

    def run(self, count):
        rng, connection, savepoints = self.rng, 0, 0
        columns = "k INTEGER PRIMARY KEY ON CONFLICT ABORT, a INTEGER NOT NULL DEFAULT 1, b TEXT CHECK (b <> 'c')"
        yield Step(DEFINE, either(f"CREATE VIRTUAL TABLE alt USING ringlet(keyspace='{KEYSPACE}', {columns}, allow_filtering=1)",
                                  f"CREATE TABLE alt({columns})"))
        for _ in range(count):
            chance = rng.random()
            if not self.harness.in_transaction(connection):
                connection, savepoints = rng.choice([0, 1]), 0
                control = [rng.choice(["BEGIN", "BEGIN IMMEDIATE"])]
            else:
                control = ["COMMIT", "COMMIT", "ROLLBACK", f"SAVEPOINT s{savepoints}", f"SAVEPOINT s{savepoints}"]
                control += [f"{verb} s{savepoints - 1}" for verb in ("RELEASE", "ROLLBACK TO", "ROLLBACK TO") if savepoints]
            if chance < 0.2:
                text = rng.choice(control)
                savepoints += text.startswith("SAVEPOINT") - text.startswith("RELEASE")
                yield Step(ACTION, text, None, connection)
            else:
                may_alter = not (self.harness.backend.is_remote and self.harness.in_transaction(connection))
                draw = self.alter if chance < 0.6 and may_alter else self.write if chance < 0.85 else self.query
                yield Step(*draw(self.find_columns(connection)), None, connection)
            if chance < 0.45:
                yield from self.check(rng.choice([connection, connection, 1 - connection]))
        if self.harness.in_transaction(connection):
            yield Step(ACTION, "COMMIT", None, connection)
        yield from self.check(1 - connection)
