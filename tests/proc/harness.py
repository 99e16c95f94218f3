"""The options, the schedule and the report of the programs that inject the faults of faults.py into real clusters.

    class Example(Harness):
        FAULTS = ("kill", "pause", "isolate")

        def exercise(self):
            self.start(self.add_nodes(3))
            ...                   # start the clients
            self.inject_faults()
            ...                   # stop the clients, and raise an exception if their history is wrong

    Example(make_parser(__doc__).parse_args()).main()

A program may add methods for the faults of its own clients. A seed fixes the order of the faults, but not the timing."""
import argparse
import collections
import contextlib
import faulthandler
import os
import random
import re
import subprocess
import sys
import threading
import time
import traceback

import fixture
from faults import NEEDS, Churn, Faults
from power_disk import can_cut_power, enter_mount_namespace, skip


def make_parser(description, seconds=0, fault_seconds=4):
    """Returns a parser of the common options, with the given defaults."""
    parser = argparse.ArgumentParser(description=description, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--seconds", type=float, default=seconds, help="run this long, and until each fault has occurred")
    parser.add_argument("--seed", type=int, default=fixture.SEED)
    parser.add_argument("--faults", type=lambda text: text.split(","), nargs="?", const=[], metavar="NAME,...",
                        help="inject only these of the faults that the first line of the output lists")
    parser.add_argument("--fault-seconds", type=float, default=fault_seconds, help="hold a fault at most this long")
    parser.add_argument("--loopback", action="store_true", help="use no network namespaces, and therefore no partitions")
    parser.add_argument("--keep", action="store_true", help="keep the logs and data directories even after a success")
    parser.add_argument("--errors", type=int, default=10, help="print this many of the most frequent errors")
    return parser


def enter_network_namespace():
    """Runs the script again in namespaces in which it can create a Network. Returns false if that is impossible."""
    if "RINGLET_TEST_HAS_NETWORK_NAMESPACE" not in os.environ and fixture.can_have_namespaces():
        os.environ.update(RINGLET_TEST_HAS_NETWORK_NAMESPACE="1", RINGLET_TEST_HAS_MOUNT_NAMESPACE="1")
        os.execvp("unshare", fixture.in_namespaces(*sys.argv))
    return "RINGLET_TEST_HAS_NETWORK_NAMESPACE" in os.environ


class Harness(Faults):
    FAULTS = ()  # names of methods; "churn" instead adds a step of faults.Churn to each of the others
    NEEDS = NEEDS
    CALM_S = 0, 0  # the range of the time between two faults
    HEALS = True  # Otherwise, the next fault may hit a cluster that is still recovering.
    CLUSTER = fixture.Cluster

    def __init__(self, args, faults=None, node_count=3):
        """May run the script again in namespaces, so nothing must have been started. `faults` replaces FAULTS."""
        faults = self.FAULTS if faults is None else faults
        if unknown := set(args.faults or ()) - set(faults):
            sys.exit(f"--faults: {', '.join(unknown)} is not one of {', '.join(faults)}")
        faults = args.faults or [name for name in faults if not args.loopback or self.NEEDS.get(name) != "network"]

        probes = {"network": lambda: not args.loopback and enter_network_namespace(), "mounts": enter_mount_namespace,
                  "power": can_cut_power, "faketime": lambda: fixture.FAKETIME}
        needs = {need for need, probe in probes.items() if need in map(self.NEEDS.get, faults) and probe()}
        self.omitted = [name for name in faults if self.NEEDS.get(name) not in (None, *needs)]
        if args.faults and self.omitted:
            skip(f"this machine cannot inject {', '.join(self.omitted)}")

        network = fixture.Network(node_count + 1) if "network" in needs else None
        super().__init__(self.CLUSTER(network and network.SUBNET), network, needs, random.Random(args.seed))
        self.args, self.began = args, time.monotonic()
        self.faults = [name for name in faults if name not in self.omitted]
        self.schedule, self.fault, self.churn = self.make_schedule(), None, None
        self.stopping, self.violations = threading.Event(), []
        self.injected, self.errors, self.totals = (collections.Counter() for _ in range(3))

    def add_nodes(self, count, *options):
        """Adds permanent members, and returns all of them."""
        self.nodes += [self.add_node(*options) for _ in range(count)]
        if "churn" in self.faults:
            self.churn = Churn(self.add_node(*options), random.Random(f"{self.args.seed} churn"), self.log)
        return self.nodes

    # The schedule

    def make_schedule(self):
        """Yields the faults in shuffled rounds."""
        rng, names = random.Random(f"{self.args.seed} schedule"), [name for name in self.faults if name != "churn"]
        while True:
            yield from rng.sample(names, len(names)) or ["hold"]

    def hold(self):
        """Lets a fault last."""
        self.stopping.wait(self.rng.uniform(0.15, 1) * self.args.fault_seconds)

    def wait_for_progress(self):
        """A subclass waits here until its clients succeed again after a fault."""

    def inject_next(self):
        self.fault = next(self.schedule)
        self.log(self.fault)
        getattr(self, self.fault)()
        self.injected[self.fault] += 1

        if self.churn:
            self.churn.step()
            self.injected["churn"] += 1
        if self.HEALS:
            self.wait_healthy()
            self.wait_for_progress()
        self.stopping.wait(self.rng.uniform(*self.CALM_S))

    def is_complete(self, began):
        return time.monotonic() - began >= self.args.seconds and all(self.injected[name] for name in self.faults)

    def inject_faults(self):
        """Injects faults until the time is over and each has occurred, or until a violation. Then heals the cluster."""
        began = time.monotonic()
        self.wait_for_progress()
        while not self.is_complete(began) and not self.stopping.is_set():
            self.inject_next()
        self.heal()

    def heal(self):
        if self.churn:
            self.churn.finish()
            self.totals.update(left=self.churn.left, replaced=self.churn.replaced)
        self.wait_healthy()
        self.log("healed")

    # The report

    def log(self, text):
        print(f"{time.monotonic() - self.began:7.1f} {time.strftime('%T')} {text}", flush=True)

    def count_error(self, text, count=1):
        """Counts an error that a fault may cause."""
        self.errors[re.sub(r"[0-9a-f-]{36}|\d+", "N", text)[:200]] += count

    @contextlib.contextmanager
    def recording_failure(self):
        """Records an exception of any thread as a violation, which ends the faults."""
        try:
            yield
        except Exception:
            self.violations.append(traceback.format_exc())
            self.log("VIOLATION " + self.violations[-1])
            self.stopping.set()

    def main(self):
        """Calls `exercise`, requires every node to exit cleanly, prints the report and exits."""
        faulthandler.enable()
        directory = self.cluster.directory
        self.log(f"seed {self.args.seed}, logs in {directory}, faults: {','.join(self.faults)}")
        with contextlib.closing(self.cluster), self.cleanup:
            with self.recording_failure():
                self.exercise()
                for node in self.cluster.running():
                    node.stop()

            for node in self.cluster.nodes:
                node.kill()
            if self.violations:
                self.cluster.print_logs()
            if self.violations or self.args.keep:  # The disks vanish with this process's namespace.
                subprocess.run(["cp", "-a", directory, directory + "-kept"])
                self.log(f"logs and data directories are in {directory}-kept")

        for text, count in self.errors.most_common(self.args.errors):
            print(f"{count:7} {text}")
        print(f"totals: {dict(self.totals)}" + f"; {self.errors.total()} failed requests" * bool(self.errors))
        print(f"faults: {dict(self.injected)}")
        if self.omitted:
            print(f"skipped: this machine cannot inject {', '.join(self.omitted)}")
        self.log(f"{len(self.violations)} violations" + "".join("\n" + text[-300:] for text in self.violations[:1]))
        fixture.finish(not self.violations, self.args.seed)
