"""CREATE, DROP and RENAME of tables that belong to their definition, inside and outside transactions."""
import copy
import functools

from schema import PLAIN, QUOTED, TRANSACTIONAL, model_table
from script import ACTION, CONTENTS, DEFAULT_KEYSPACE, NEXT, Step, either
from writes import WriteBuilder

NAMES = ["a0", "a1", "a2", "a3"]


class Migrations:
    """Generates DDL statements for the tables in NAMES. Each of them has one of a few shapes (columns and constraints).

    The reference tells which tables exist, so a rollback needs no model. The names of a reference table's triggers,
    which a RENAME leaves unchanged, contain the number of its shape. Each step must be run before the next is requested.
    """

    def __init__(self, rng, schema, harness):
        self.rng, self.schema, self.harness = rng, schema, harness
        kinds = [PLAIN, PLAIN, TRANSACTIONAL if schema.select(TRANSACTIONAL) else PLAIN]
        self.shapes = [schema.draw_shape(kind, like) for kind, like in zip(kinds, [schema.tables[0], None, None])]
        for shape in self.shapes:
            shape.keyspace = DEFAULT_KEYSPACE
            schema.add_constraints(shape)
        self.get_table = functools.cache(self.make_table)
        self.created_count = 0

    def make_table(self, name, shape):
        table = copy.copy(self.shapes[shape])
        table.name, table.shape = name, shape
        return table

    def find_tables(self, connection):
        """Returns the tables that the connection sees. A name and a shape always give the same object."""
        found = self.harness.query_reference(
            connection, "SELECT tbl_name, name FROM sqlite_schema WHERE name GLOB 'shape_*_inserted' ORDER BY 1")
        return [self.get_table(name.lower(), int(trigger.split("_")[1])) for name, trigger in found]

    def spell(self, name):
        return self.rng.choice(["{}", "{}"] + QUOTED).format(self.rng.choice([name, name.upper()]))

    def create(self, table):
        self.created_count += 1
        arguments, _ = self.schema.format_sqlite_definition(table)
        model = model_table(table, f"shape_{table.shape}_{self.created_count}")
        return ACTION, either(f"CREATE VIRTUAL TABLE {self.spell(table.name)} USING ringlet({arguments})", NEXT.join(model))

    def drop(self, table):
        return ACTION, f"DROP TABLE {self.spell(table.name)}"

    def rename(self, table, name):
        return ACTION, f"ALTER TABLE {self.spell(table.name)} RENAME TO {self.spell(name)}"

    def draw_statements(self, tables):
        """Returns the statements of one migration. A few of them use a name that is taken."""
        rng, builder = self.rng, WriteBuilder(self.rng, self.schema, True, False)
        free = [name for name in NAMES if all(table.name != name for table in tables)]
        name, chance = rng.choice(free if free and rng.random() < 0.9 else NAMES), rng.random()
        if chance < 0.1 or len(tables) < 2 and chance < 0.6 or not tables:
            new = self.get_table(name, rng.randrange(len(self.shapes)))
            return [self.create(new), builder.insert_values(new, 6)]
        old, other = rng.choice(tables), rng.choice(tables)
        spare = self.get_table(name, old.shape)
        if chance < 0.25 or not free:
            return [self.drop(old)]
        if chance < 0.4:
            return [self.drop(old), self.create(old), builder.insert_values(old, 3)]
        if chance < 0.5:
            return [self.rename(old, name)]
        if chance < 0.65 and other is not old:
            return [self.rename(old, name), self.rename(other, old.name), self.rename(spare, other.name)]
        if chance < 0.85:
            return [self.create(spare), builder.copy_rows(old, spare), self.drop(old), self.rename(spare, old.name)]
        return [self.rename(old, name), self.create(old), builder.copy_rows(spare, old), self.drop(spare)]

    def migrate(self, connection):
        """Yields the steps of one migration, up to the first that fails."""
        # SQLite checks a new name against its cached schema, which find_tables refreshes only in the reference.
        yield Step(ACTION, "SELECT count(*) FROM sqlite_schema", None, connection)
        for kind, template in self.draw_statements(self.find_tables(connection)):
            yield Step(kind, template, None, connection)
            if self.harness.last_step_failed:
                break

    def check_cql_names(self, connection):
        """Returns a step that compares the tables of the store with the committed definitions."""
        return Step(CONTENTS, either(
            f"SELECT name FROM ringlet_tables WHERE keyspace = '{DEFAULT_KEYSPACE}' AND name NOT GLOB '[tm][0-9]'",
            "SELECT lower(name) FROM sqlite_schema WHERE type = 'table' AND lower(name) GLOB 'a[0-9]'"), None, connection)
