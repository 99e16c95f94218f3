"""Runs workloads on threads, injects one fault after another, and reports the violations."""
import collections
import contextlib
import random
import re
import subprocess
import threading
import time
import traceback

from fixture import TIMEOUT, Cluster, RequestError, wait_until
from faults import Faults
from workloads import WORKLOADS, Violation

REQUEST_SECONDS_MAX = 60  # the longest server timeout, and time for a paused process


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


class Soak:
    THINK = 0.02  # the default of the option --think
    CALM = 0  # seconds between faults
    WORKLOADS = WORKLOADS

    def __init__(self, arguments, cluster_kind=Cluster, faults_kind=Faults):
        self.arguments = arguments
        self.began = time.monotonic()
        self.cluster = cluster_kind()
        self.client = Client(self.cluster, arguments.seed)
        self.rng = random.Random(arguments.seed)
        self.faults = faults_kind(self.cluster, self.client, self.rng, self.log, arguments.private_disks)
        self.stopping = threading.Event()
        self.workloads, self.violations = [], []
        self.unsynced_locks = []  # each client whose writes are not synced holds one during a step
        self.succeeded, self.errors, self.injected = (collections.Counter() for _ in range(3))

    def log(self, text):
        print(f"{time.monotonic() - self.began:7.1f} {time.strftime('%T')} {text}", flush=True)

    @contextlib.contextmanager
    def recording_failure(self):
        """Records an exception as a violation, which ends the load."""
        try:
            yield
        except Exception:
            self.violations.append(traceback.format_exc())
            self.log("VIOLATION " + self.violations[-1])
            self.stopping.set()

    def run_client(self, workload, thread):
        name = type(workload).__name__
        rng = random.Random(f"{self.arguments.seed} {name} {thread}")
        lock = threading.Lock()
        self.unsynced_locks += [lock] * (not workload.is_synced)
        with self.recording_failure():
            while not self.stopping.wait(workload.think or self.arguments.think or self.THINK):
                try:
                    with lock:
                        has_succeeded = workload.step(thread, rng) is not False
                    self.succeeded[name] += has_succeeded
                except RequestError as error:
                    self.errors[f"{error.status} " + re.sub(r"[0-9a-f-]{36}|\d+", "N", str(error))[:200]] += 1

    @contextlib.contextmanager
    def pause_unsynced_workloads(self):
        """Waits for the current steps of the workloads whose writes are not synced, and delays their next ones."""
        with contextlib.ExitStack() as held:
            for lock in self.unsynced_locks:
                held.enter_context(lock)
            yield

    def wait_for_progress(self):
        """Every workload must succeed again after a fault. The first step to end may have begun during the fault."""
        before = self.succeeded.copy()
        for name in (type(workload).__name__ for workload in self.workloads if not workload.is_periodic):
            wait_until(f"{name} to succeed", lambda: self.succeeded[name] > before[name] + 1 or self.stopping.is_set())

    def inject_faults(self):
        """Runs the faults in shuffled rounds until the time is over, and each at least once."""
        faults = [fault for fault in self.faults.list_faults()
                  if not self.arguments.faults or fault.__name__ in self.arguments.faults]
        deadline = time.monotonic() + self.arguments.seconds
        while True:
            for fault in self.rng.sample(faults, len(faults)):
                if self.stopping.wait(self.CALM) or (time.monotonic() > deadline and len(self.injected) == len(faults)):
                    return
                self.log(fault.__name__)
                fault()
                self.injected[fault.__name__] += 1
                self.faults.wait_healthy()
                self.wait_for_progress()

    def create_schema(self):
        create_keyspace = f"CREATE KEYSPACE IF NOT EXISTS soak WITH replication = {self.faults.REPLICATION}"
        self.execute(create_keyspace, *(statement for workload in self.WORKLOADS for statement in workload.schema))

    def execute(self, *statements):
        for statement in statements:
            wait_until(statement, lambda: [self.client.cql(statement)])

    def create_workloads(self):
        return [workload(self.client) for workload in self.WORKLOADS]

    def check(self):
        for workload in self.workloads:
            workload.check()

    def exercise(self):
        self.faults.start(self.faults.nodes)
        self.create_schema()
        self.workloads = self.create_workloads()
        threads = [threading.Thread(target=self.run_client, args=(workload, thread), daemon=True)
                   for workload in self.workloads for thread in range(workload.threads)]
        for thread in threads:
            thread.start()
        try:
            self.wait_for_progress()
            self.inject_faults()
        finally:
            self.stopping.set()
        for thread in threads:
            thread.join(TIMEOUT)
            assert not thread.is_alive(), "a client hangs"
        self.check()
        for node in self.cluster.running():
            node.stop()

    def run(self):
        self.log(f"seed {self.arguments.seed}, logs in {self.cluster.directory}")
        with self.recording_failure():
            self.exercise()
        for text, count in self.errors.most_common(self.arguments.errors):
            print(f"{count:7} {text}")
        print(f"steps: {dict(self.succeeded)}; {sum(self.errors.values())} failed requests\nfaults: {dict(self.injected)}")
        if self.violations:
            self.cluster.print_logs()
            self.save()
        self.faults.close()
        self.cluster.close()
        print(f"{len(self.violations)} violations")
        return not self.violations

    def save(self):
        for node in self.cluster.nodes:
            node.kill()
        subprocess.run(["cp", "-a", self.cluster.directory, self.cluster.directory + "-failed"])
        print(f"logs and data directories are in {self.cluster.directory}-failed")
