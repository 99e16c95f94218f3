"""Runs rounds of random transactions on a target, and checks the history of each round."""
import collections
import concurrent.futures
import contextlib
import threading

import fixture
from clients import BUSY, COMMITTED, CONFLICT, UNKNOWN, Client, describe
from liveness import check_errors
from rules import apply_rule_1, apply_rule_2
from serial import check_order
from statements import Generator
from tables import ALL_TABLES, BULK

KEYS_PER_BASE = 10  # more than any table has partitions


class Checker:
    """Checks one target, on which it can make any number of runs.

    A round starts from a known state and ends with a transaction that reads the new one. A write whose outcome is
    unknown might take effect even later, so the rounds after it use other partitions."""

    def __init__(self, target):
        self.target = target
        self.counts = collections.Counter()
        self.base = -KEYS_PER_BASE  # the first partition key in use
        self.state = None  # the rows of each table, if they are known
        self.initial_rows, self.history = {}, []  # of the current round

    def run(self, seed, rounds, is_stepped, has_faults=False, kind=Client, is_bulk=False):
        """Runs rounds with new clients of the class `kind`. Raises Violation.

        If the run `is_stepped`, one statement runs at a time, in an order that depends only on the seed. If it
        `is_bulk`, every round uses the bulk table."""
        self.is_bulk = is_bulk
        if is_bulk and BULK not in (self.state or ()):
            self.state = None
        self.rng = fixture.make_random("checker", seed)
        self.target.start_clients(waits=not is_stepped, kind=kind)
        self.has_stepped_faults = has_faults and is_stepped

        with self.injecting_faults() if has_faults and not is_stepped else contextlib.nullcontext():
            for number in range(rounds):
                try:
                    self.run_round(self.interleave if is_stepped else self.race)
                except Exception as error:
                    self.state = None
                    error.add_note(f"\nSeed {seed}, round {number}. {self.target.describe_clients()}")
                    error.add_note(f"The round began with {self.initial_rows}.\n{describe(self.history)}")
                    raise

    @contextlib.contextmanager
    def injecting_faults(self):
        is_ending = threading.Event()
        with concurrent.futures.ThreadPoolExecutor(1) as pool:
            injector = pool.submit(self.target.inject_faults, is_ending)
            try:
                yield
            finally:
                is_ending.set()
                injector.result()

    def run_round(self, schedule):
        while self.state is None:
            self.populate()

        tables = self.rng.sample(self.target.tables, self.rng.choice((1, 1, 2, 2, 3)))
        generator = self.begin_round([BULK, *tables[2:]] if self.is_bulk else tables)
        clients = self.rng.sample(self.target.clients, self.rng.randint(2, len(self.target.clients)))
        schedule({client: [generator.transaction() for _ in range(self.rng.randint(1, 5))] for client in clients})
        self.end_round(generator)

    def populate(self):
        self.base += KEYS_PER_BASE
        tables = ALL_TABLES if self.is_bulk else self.target.tables
        self.state = dict.fromkeys(tables, ())

        generator = self.begin_round(tables)
        has_committed = self.run_alone(generator.populate())
        self.end_round(generator)
        if not has_committed:
            self.state = None

    def begin_round(self, tables):
        self.history = []
        self.initial_rows = {table.name: self.state[table] for table in tables}
        return Generator(self.rng, self.target, tables, self.base)

    def run_alone(self, statements):
        """Runs a transaction on any client, and returns it if it has committed."""
        for _ in self.rng.choice(self.target.clients).run(statements, self.history):
            pass
        return self.history[-1] if self.history[-1].outcome == COMMITTED else None

    def interleave(self, work):
        """Runs each client's transactions, one step of a random client at a time."""
        def run_all(client):
            for statements in work[client]:
                yield from client.run(statements, self.history, attempts=3)

        def take_step():
            if self.has_stepped_faults and self.rng.random() < 0.01:
                self.target.kill_client()
            if self.rng.random() < 0.003:
                self.target.maintain()

            steps = ready.pop(self.rng.randrange(len(ready)))
            if next(steps, "finished") != "finished":
                ready.append(steps)

        def take_steps_in_pause():
            for _ in range(self.rng.randrange(5)):
                if ready:
                    take_step()

        # In a cluster, the promises of a paused statement would expire after some time, which a seed cannot repeat.
        ready = [run_all(client) for client in work]
        for client in work if self.target.rule == 1 else []:
            client.on_pause = take_steps_in_pause
        while ready:
            take_step()

    def race(self, work):
        """Runs each client's transactions as fast as it can."""
        barrier = threading.Barrier(len(work))

        def run_all(client):
            barrier.wait()
            for statements in work[client]:
                for _ in client.run(statements, self.history):
                    pass

        with concurrent.futures.ThreadPoolExecutor(len(work)) as pool:
            results = pool.map(run_all, work)
            if self.rng.random() < 0.1:
                self.target.maintain()
            list(results)

    def has_unknown_writes(self):
        return any(each.outcome == UNKNOWN and each.writes for each in self.history)

    def end_round(self, generator):
        def try_audit():
            check_errors(self.target, self.history)
            return self.run_alone(generator.audit(is_sealing=self.target.is_cluster and self.has_unknown_writes()))
        audit = fixture.wait_until("the audit to commit", try_audit)

        tables = generator.tables
        margin_ns = 2_000_000 * self.target.is_plain_cql  # Cassandra dates a conditional write in whole milliseconds.
        operations = list(apply_rule_1(self.history) if self.target.rule == 1 else apply_rule_2(self.history, self.counts, margin_ns))
        check_order(tables, tuple(self.state[table] for table in tables), operations)
        self.count()

        if self.has_unknown_writes():
            self.state = None
            return
        for table in tables:
            self.state[table] = tuple(row for step in audit.steps for read, _ in step.statement.reads if read == table
                                      for row in step.result)

    def count(self):
        self.counts["rounds"] += 1
        for transaction in self.history:
            self.counts[transaction.outcome + " writers" * bool(transaction.writes)] += 1
            for step in transaction.steps:
                if step.error:
                    self.counts[{BUSY: "busy", CONFLICT: "conflicts"}.get(step.error, "other errors")] += 1
                elif step.statement.kind and transaction.outcome == COMMITTED:
                    self.counts["kind " + step.statement.kind] += 1


def summarize(counts):
    return ", ".join(f"{name}: {count}" for name, count in sorted(counts.items()) if not name.startswith("kind "))


@contextlib.contextmanager
def checking(target):
    """Starts a target, and returns its Checker."""
    try:
        target.start()
        yield Checker(target)
    finally:
        target.close()
