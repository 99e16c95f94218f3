"""The history of one seed: a schema, initial rows, and then random statements, transactions and maintenance."""
import random
import re

from alterations import Alterations
from migrations import Migrations
from queries import Source
from queues import Queues
from schema import COUNTERS, LOCAL, MATERIALIZED, PLAIN, STATIC, TRANSACTIONAL, VIEW, Schema, Table, cql, names
from script import ACTION, CONTENTS, DEFAULT_KEYSPACE, DEFINE, FEED, KEYSPACE, NODETOOL, REOPEN, SESSION, WRITE, Step
from script import optional, ringlet_only
from strict import generate_comparisons
from values import literal
from vectors import VectorTable
from wide import WideTable
from writes import WriteBuilder

CHECK_INTERVAL = 100  # Statements between comparisons of all tables.
RERUN_RATE = 0.6  # The proportion of statements that repeat a prepared statement with other parameters.
REMEMBERED_MAX = 40  # Statements with parameters that are kept to be run again. The drivers cache more than this.
EXPIRY_RATE = 0.1  # The proportion of seeds that wait, for up to a second, until some values have expired.
WIDE_EVERY = 3  # One seed in this many ends with a table that has wide partitions.
ALTERATION_STEPS = 120  # Of every other seed.
FEED_RATE = 0.3  # The proportion of tables that capture their changes.
# Compaction options that divide even the few rows of a history. With the resolution MILLISECONDS, a minute is 60 ms.
STRATEGIES = [
    "'SizeTieredCompactionStrategy', 'min_threshold': 2",
    "'LeveledCompactionStrategy', 'fanout_size': 2, 'min_threshold': 2",
    "'TimeWindowCompactionStrategy', 'compaction_window_unit': 'MINUTES', 'timestamp_resolution': 'MILLISECONDS'",
    "'UnifiedCompactionStrategy', 'scaling_parameters': 'N', 'min_sstable_size': '0B'",
]
CACHING = ["'keys': 'NONE'", "'keys': 'ALL', 'rows_per_partition': 2", "'keys': 'ALL', 'rows_per_partition': 'ALL'"]


class Workload:
    """Generates steps. Each step must be run before the next is requested, because a failure can end a transaction.

    `harness` tells whether a transaction is open and whether the last step failed. At most one connection is in a
    transaction, and the other only reads meanwhile. race.py tests concurrent writers.
    """

    def __init__(self, seed, features, harness):
        self.rng, self.harness = random.Random(seed), harness
        self.schema = Schema(self.rng, features, has_large_values=features.large_values and seed % 4 == 0)
        self.stored = self.schema.select(PLAIN, TRANSACTIONAL, STATIC, COUNTERS, MATERIALIZED, LOCAL)
        self.targets = self.schema.select(PLAIN, TRANSACTIONAL, STATIC) * 2 + self.schema.select(LOCAL)
        self.strategy_rng = random.Random(seed)  # Separate, so that the statements of a seed do not depend on it.
        self.compacted = self.schema.select(PLAIN, TRANSACTIONAL, STATIC, COUNTERS, MATERIALIZED)
        if self.schema.disconnects:  # Only the definitions name the node then, so ringlet_cql cannot reach it.
            self.compacted = []
        feed_rng = random.Random(f"feeds {seed}")
        self.captured = [f"{table.keyspace}.{table.name}" for table in self.compacted
                         if features.change_feeds and table.kind != MATERIALIZED and feed_rng.random() < FEED_RATE]
        self.changes_indexes = features.changes_indexes and not self.schema.disconnects
        self.counters = self.schema.select(COUNTERS)
        can_rebuild = self.schema.has_owned_tables and not features.is_main_database
        self.migrations = Migrations(self.rng, self.schema, harness) if can_rebuild else None
        self.migrating = []  # The tables of `migrations` that are in schema.tables.
        self.wide = WideTable(seed, features) if seed % WIDE_EVERY == 1 and not self.schema.disconnects else None
        self.vectors = VectorTable(seed) if not self.wide and not self.schema.disconnects else None
        self.comparisons = generate_comparisons(seed) if not features.uses_cql and not self.schema.disconnects else ()
        has_alterations = not features.uses_cql and seed % 2 == 1 and not self.schema.disconnects
        self.alterations = Alterations(random.Random(f"alterations {seed}"), harness) if has_alterations else None
        self.queues = Queues(seed) if not features.uses_cql and not self.schema.disconnects else None
        self.remembered = []
        self.written = []  # The tables that the current transaction has written.
        self.count = 0

    def builder(self, in_transaction=False, can_bind=True):
        return WriteBuilder(self.rng, self.schema, in_transaction, can_bind)

    def find_migrating_tables(self, connection):
        """Returns the tables of `migrations` that the connection sees, and lets its next statement use them."""
        if self.migrations:
            fixed = [table for table in self.schema.tables if table not in self.migrating]
            self.migrating = self.migrations.find_tables(connection)
            self.schema.tables[:] = fixed + self.migrating
        return self.migrating

    def switch_strategy(self, table):
        kind = "MATERIALIZED VIEW" if table.kind == MATERIALIZED else "TABLE"
        options = f"compaction = {{'class': {self.strategy_rng.choice(STRATEGIES)}}}"
        options += f" AND caching = {{{self.strategy_rng.choice(CACHING)}}}"
        return Step(DEFINE, ringlet_only(cql(f"ALTER {kind} {table.keyspace}.{table.name} WITH {options}")))

    def generate(self, statement_count):
        rng = self.rng
        yield from self.schema.steps
        yield from map(self.switch_strategy, self.compacted)
        for name in self.captured:
            yield Step(DEFINE, ringlet_only(cql(f"ALTER TABLE {name} WITH cdc = true")))
        yield from self.fill_tables()
        yield from self.define_view_and_triggers()
        next_check = CHECK_INTERVAL
        next_expiry = rng.randrange(statement_count) if rng.random() < EXPIRY_RATE else statement_count
        while self.count < statement_count:
            connection, chance = int(rng.random() < 0.25), rng.random()
            if chance < 0.04:
                yield from self.run_transaction(connection)
            elif chance < 0.046:
                command = rng.choice(["flush", "flush", self.strategy_rng.choice(["compact", "garbagecollect"])])
                keyspace = rng.choice([KEYSPACE] + [DEFAULT_KEYSPACE] * self.schema.has_owned_tables)
                if self.compacted:
                    yield self.switch_strategy(self.strategy_rng.choice(self.compacted))
                yield Step(NODETOOL, ringlet_only(f"SELECT ringlet_nodetool('{command}', '{keyspace}')"))
            elif chance < 0.048:
                yield Step(REOPEN, "")
            elif chance < 0.056 and self.migrations:
                yield from self.migrations.migrate(connection)
                yield from self.check_migrations(rng.choice([0, 1]))
            elif chance > 0.98 and self.changes_indexes:
                yield from self.schema.change_indexes(connection)
            elif self.count >= next_expiry:
                next_expiry = statement_count
                yield from self.expire_cells()
            else:
                yield from self.run_statement(connection, self.targets + self.counters, False)
            if self.count >= next_check:
                next_check = self.count + CHECK_INTERVAL
                yield from self.check_tables(self.stored, connection)
                yield from self.check_feeds(connection)
        yield from self.check_tables(self.stored, 0)
        yield from self.check_migrations(0)
        yield from self.check_feeds(0)
        yield from self.comparisons
        if self.alterations:
            yield from self.alterations.run(ALTERATION_STEPS)
        if self.queues:
            yield from self.queues.generate()
        if self.wide:
            yield from self.wide.generate()
        if self.vectors:
            yield from self.vectors.generate()

    def expire_cells(self):
        builder = self.builder(can_bind=False)
        if tables := [table for table in self.schema.indexable if builder.can_update_in_cql(table)]:
            yield Step(*builder.expire_cells(tables))

    def fill_tables(self):
        for table in self.stored:
            builder = self.builder(can_bind=False)
            if table.kind == LOCAL:
                yield Step(*builder.insert_local(table, 25))
            elif table.kind != MATERIALIZED:
                for _ in range(4):
                    yield Step(*builder.insert_values(table, 6))

    def define_view_and_triggers(self):
        """Defines an SQL view of a Ringlet table, and triggers on a local table that read and write Ringlet tables."""
        rng, schema = self.rng, self.schema
        # Only temporary views and triggers can refer to the attached schema of ringlet_import.
        temporary = rng.random() < 0.3 or any(table.is_imported for table in schema.tables) and not schema.features.is_main_database
        kind, create = (SESSION, "CREATE TEMP") if temporary else (DEFINE, "CREATE")
        base = rng.choice(schema.select(PLAIN))
        builder = self.builder(True, can_bind=False)
        source = builder.add_source(base)
        condition = optional(" AND " + builder.term(source, [source], 2)) if rng.random() < 0.5 else ""
        yield Step(kind, f"{create} VIEW v0 AS SELECT {names(base.columns)} FROM {source.clause}"
                         f" WHERE allow_filtering = 1{condition}")
        schema.tables.append(Table("v0", VIEW, base.partition, base.clustering, base.regular))

        if schema.features.is_main_database:  # The local tables are then in an attached file.
            kind, create = SESSION, "CREATE TEMP"
        events = schema.select(LOCAL)[1]
        for event, row in ("INSERT", "new"), ("DELETE", "old"):
            if rng.random() < 0.6:
                builder = self.builder(True, can_bind=False)
                builder.trigger_row = Source(events, row)
                body = [builder.write(rng.choice(schema.select(PLAIN)))[1] for _ in range(2)]
                yield Step(kind, f"{create} TRIGGER on_{event.lower()} AFTER {event} ON {events.name} BEGIN"
                                 f" {optional(body[0] + '; ')}{body[1]}; END")

    def run_statement(self, connection, targets, in_transaction):
        """Yields a query, or a write to one of `targets`. A failed write is followed by a check of its table."""
        rng = self.rng
        self.count += 1
        step, migrating = None, self.find_migrating_tables(connection)
        if targets and targets is not self.counters:
            targets = targets + migrating * 2
        if self.remembered and rng.random() < RERUN_RATE:
            earlier, builder, table, used = rng.choice(self.remembered)
            is_valid = all(other in migrating for other in used)
            if is_valid and (table is None or table in targets) and not (in_transaction and builder.needs_autocommit):
                step = Step(earlier.kind, earlier.template, None, connection, (earlier.ringlet, earlier.reference))
        if not step:
            builder = self.builder(in_transaction)
            table = rng.choice(targets) if targets and rng.random() < (0.55 if in_transaction else 0.35) else None
            step = Step(*(builder.write(table) if table else builder.query()), None, connection)
            if builder.parameters:
                used = [other for other in migrating if re.search(rf"\b{other.name}\b", step.template)]
                self.remembered = self.remembered[-REMEMBERED_MAX:] + [(step, builder, table, used)]
        step.parameters = {name: draw() for name, draw in builder.parameters.items()}

        # A cluster refuses a write that depends on its counters, unless the connection accepts the race.
        accepts_race = table in self.counters and self.schema.features.is_remote
        if accepts_race:
            yield Step(ACTION, ringlet_only("SELECT ringlet_last_write_wins(1)"), None, connection)
        yield step
        has_failed = self.harness.last_step_failed
        if accepts_race:
            yield Step(ACTION, ringlet_only("SELECT ringlet_last_write_wins(0)"), None, connection)

        if table and table not in self.written and table not in migrating:
            self.written.append(table)
        if table and has_failed:
            # The failure may have rolled back the creation of the table.
            if table not in migrating or table in self.find_migrating_tables(connection):
                yield from self.check_tables([table], connection)

    def run_transaction(self, connection):
        rng = self.rng
        # A transaction writes either counters or other tables.
        targets = self.counters if self.counters and rng.random() < 0.2 else self.targets
        if rng.random() < 0.1:
            targets = []
        begin = rng.choice(["BEGIN", "BEGIN", "BEGIN IMMEDIATE", "SAVEPOINT outermost"])
        yield Step(ACTION, begin, None, connection)
        savepoints, self.written = [], []
        migrates = self.migrations and targets is self.targets and rng.random() < 0.4
        for _ in range(rng.choice([2, 4, 8, 16, 30])):
            chance = rng.random()
            if not self.harness.in_transaction(connection):
                break
            if chance < 0.1:
                savepoints.append(f"s{len(savepoints)}")
                yield Step(ACTION, f"SAVEPOINT {savepoints[-1]}", None, connection)
            elif chance < 0.22 and savepoints:
                index, release = rng.randrange(len(savepoints)), rng.random() < 0.4
                yield Step(ACTION, f"{'RELEASE' if release else 'ROLLBACK TO'} {savepoints[index]}", None, connection)
                del savepoints[index + (not release):]
            elif chance < 0.45 and migrates:
                yield from self.migrations.migrate(connection)
            elif chance > 0.99 and self.changes_indexes and not migrates:
                # A statement that reads a table leaves the file's list of indexes as it is. Rewriting that list would
                # outdate the transaction's snapshot, as SQLite's own CREATE INDEX does.
                for step in self.schema.change_indexes(1 - connection):
                    yield Step(step.kind, ringlet_only(step.ringlet + ", count(*) FROM sqlite_schema"), None, step.connection)
            elif chance > 0.92:
                yield from self.run_statement(1 - connection, [], False)
            else:
                yield from self.run_statement(connection, targets, True)
        if self.harness.in_transaction(connection):
            commit = "RELEASE outermost" if begin.startswith("SAVEPOINT") else "COMMIT"
            yield Step(ACTION, commit if rng.random() < 0.8 else "ROLLBACK", None, connection)
        yield from self.check_tables(self.written, rng.choice([0, 1]))
        yield from self.check_migrations(rng.choice([0, 1]))

    def check_migrations(self, connection):
        if self.migrations:
            yield from self.check_tables(self.find_migrating_tables(connection), connection)
            yield self.migrations.check_cql_names(connection)

    def check_feeds(self, connection):
        for name in self.captured:
            yield Step(FEED, ringlet_only(f"SELECT event FROM ringlet_changes('{name}')"), None, connection)

    def check_tables(self, tables, connection):
        for table in tables:
            where = " WHERE allow_filtering = 1" if table.is_ringlet else ""
            yield Step(CONTENTS, f"SELECT {names(table.columns)} FROM {table.name}{where}", None, connection)
