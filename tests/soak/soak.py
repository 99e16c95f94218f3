"""Runs the workloads on threads while the harness injects one fault after another."""
import contextlib
import random
import threading
import time

from fixture import TIMEOUT, RequestError, keyspace, wait_until
from harness import Harness
from workloads import WORKLOADS, Violation

REQUEST_SECONDS_MAX = 60  # the longest server timeout, and time for a paused process
# These faults affect one node and leave the ring as it is.
LOCAL_FAULTS = ("crash", "restart", "pause", "flip_bits", "lose_file", "replace", "maintain", "fill_disk")


class Client:
    """Sends each statement through a random running node."""

    def __init__(self, cluster, seed):
        self.cluster = cluster
        self.rng = random.Random(f"{seed} client")

    def cql(self, query, *values, level="QUORUM"):
        node = self.rng.choice(self.cluster.running() or self.cluster.nodes)
        began = time.monotonic()
        try:
            return node.cql(query, *values, level=level)
        finally:
            if time.monotonic() - began > REQUEST_SECONDS_MAX:
                raise Violation(f"{node.name} took {time.monotonic() - began:.0f} s to end {query}")


class Soak(Harness):
    FAULTS = (*LOCAL_FAULTS, "lose_data_centre", "change_addresses", "join_or_leave", "change_replication", "restore_old_copy")
    DESTROYS_DATA = True
    DATA_CENTRES = ("dc1", "dc1", "dc2", "dc1", "dc2")  # of each node
    KEYSPACE, REPLICATION = "soak", {"dc1": 3, "dc2": 2}
    OPTIONS = ()
    THINK = 0.02  # the default of the option --think
    WORKLOADS = WORKLOADS

    def __init__(self, args, faults=None):
        super().__init__(args, faults)
        for dc in self.DATA_CENTRES:
            self.add_nodes(1, "--dc", dc, *self.OPTIONS)
        self.client = Client(self.cluster, args.seed)
        self.workloads = []
        self.unsynced_locks = []  # each client whose writes are not synced holds one during a step

    def run_client(self, workload, thread):
        name = type(workload).__name__
        rng = random.Random(f"{self.args.seed} {name} {thread}")
        lock = threading.Lock()
        self.unsynced_locks += [lock] * (not workload.is_synced)
        with self.recording_failure():
            while not self.stopping.wait(workload.think or self.args.think or self.THINK):
                try:
                    with lock:
                        has_succeeded = workload.step(thread, rng) is not False
                    self.totals[name] += has_succeeded
                except RequestError as error:
                    self.count_error(f"{error.status} {error}")

    def cut_power(self, nodes):
        """A cut of a majority may lose the latest plain writes, so only the workloads with synced writes continue."""
        with contextlib.ExitStack() as held:
            if len(nodes) > 1:
                for lock in self.unsynced_locks:
                    held.enter_context(lock)
                for node in self.nodes:
                    node.power.sync()
                self.hold()
            super().cut_power(nodes)

    def wait_for_progress(self):
        """Every workload must succeed again after a fault. The first step to end may have begun during the fault."""
        before = self.totals.copy()
        for name in (type(workload).__name__ for workload in self.workloads if not workload.is_periodic):
            wait_until(f"{name} to succeed", lambda: self.totals[name] > before[name] + 1 or self.stopping.is_set())

    def create_schema(self):
        self.execute(keyspace(self.KEYSPACE, self.REPLICATION),
                     *(statement for workload in self.WORKLOADS for statement in workload.schema))

    def execute(self, *statements):
        for statement in statements:
            wait_until(statement, lambda: [self.client.cql(statement)])

    def create_workloads(self):
        return [workload(self.client) for workload in self.WORKLOADS]

    def check(self):
        for workload in self.workloads:
            workload.check()

    def exercise(self):
        self.start(self.nodes)
        self.create_schema()
        self.workloads = self.create_workloads()
        threads = [threading.Thread(target=self.run_client, args=(workload, thread), daemon=True)
                   for workload in self.workloads for thread in range(workload.threads)]
        for thread in threads:
            thread.start()

        try:
            self.inject_faults()
        finally:
            self.stopping.set()
        for thread in threads:
            thread.join(TIMEOUT)
            assert not thread.is_alive(), "a client hangs"
        self.check()
