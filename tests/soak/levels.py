"""Samples the resources of the nodes, and decides whether they level off.

The samples are divided into thirds. The first third is the warm-up. A resource has grown if the median of the last third
exceeds that of the middle third by more than its tolerance. A restart hides a leak of memory, descriptors or threads,
so only the steady node can show one. The other nodes must stay within the higher of its level and their own.
If no node is steady, these resources of the nodes are only printed."""
import collections
import contextlib
import glob
import math
import os
import re
import statistics
import time

from workloads import Workload, require

MIB = 1 << 20
CHECKED_SECONDS_MIN = 1800  # a shorter run does not reach the steady state in its first third
# The tolerance of each resource: a share of its level, and a constant. Other resources are only printed.
TOLERANCES = {"memory MiB": (0.1, 2), "descriptors": (0, 20), "threads": (0, 3), "disk MiB": (0.1, 1.5),
              "heap rest MiB": (0, 1.5),  # allocated outside the caches, so a leak appears here first
              "log MiB": (0, 8),  # the commit log, which fills up and is then released
              "reserve MiB": (0, 8),  # follows the peak of the data, and counts the 4 MiB of memtables twice
              "checkpoints": (0, 4)}  # a node that is killed during a backup keeps one for ten minutes
# A node keeps these files open. Their number varies, so they count only as disk space until they are deleted.
STORE_FILE = r"/store/(sst|commitlog)/[^ ]*$"
RESET_BY_RESTART = ("memory MiB", "descriptors", "threads")
COLUMNS = 9  # of the printed table


def measure_process(pid):
    with open(f"/proc/{pid}/status") as file:
        status = dict(line.split(":", 1) for line in file)
    descriptors = 0
    for name in os.listdir(f"/proc/{pid}/fd"):
        with contextlib.suppress(FileNotFoundError):
            descriptors += not re.search(STORE_FILE, os.readlink(f"/proc/{pid}/fd/{name}"))
    return {"memory MiB": sum(int(status[name].split()[0]) for name in ("RssAnon", "VmSwap")) / 1024,
            "descriptors": descriptors, "threads": int(status["Threads"])}


def measure_directory(path, excluded=()):
    """Returns MiB. A file with several links counts once, and each directory as a block."""
    sizes = {}
    for directory, subdirectories, names in os.walk(path):
        subdirectories[:] = set(subdirectories) - set(excluded)
        sizes[directory] = 4096
        for name in set(names) - set(excluded):
            with contextlib.suppress(FileNotFoundError):
                status = os.stat(f"{directory}/{name}")
                sizes[status.st_ino] = status.st_blocks * 512
    return sum(sizes.values()) / MIB


def measure_node(node):
    return measure_process(node.process.pid) | {
        "disk MiB": measure_directory(node.data, excluded=("commitlog", "checkpoints", "reserve")),
        "reserve MiB": os.path.getsize(node.data + "/reserve") / MIB,
        "log MiB": measure_directory(node.data + "/store/commitlog"),
        "checkpoints": len(glob.glob(node.data + "/checkpoints/*"))}


def measure_cpu(pid):
    """Returns the CPU seconds of a process and of the children that it has waited for."""
    with open(f"/proc/{pid}/stat") as file:
        return sum(map(int, file.read().rsplit(")", 1)[1].split()[11:15])) / os.sysconf("SC_CLK_TCK")


def find_medians(values, parts):
    return [statistics.median(values[len(values) * i // parts:len(values) * (i + 1) // parts] or [0]) for i in range(parts)]


class Levels(Workload):
    think = 2
    is_periodic = True
    REPORT_SECONDS = 60

    def __init__(self, client, steady, heap, backups, log):
        super().__init__(client)
        self.steady, self.heap, self.backups, self.log = steady, heap, backups, log
        self.samples = collections.defaultdict(list)  # by resource and owner
        self.began = self.sampled = time.monotonic()
        self.reported = self.began, self.measure_all_cpu()

    def measure_all_cpu(self):
        total = measure_cpu("self")
        for node in self.client.cluster.nodes:
            with contextlib.suppress(OSError, AttributeError):  # the node is down
                total += measure_cpu(node.process.pid)
        return total

    def record(self, owner, measurements):
        for resource, value in measurements.items():
            self.samples[resource, owner].append(value)

    def step(self, thread, rng):
        for node in self.client.cluster.nodes:
            with contextlib.suppress(OSError, AttributeError, KeyError):  # the node is down, or exits meanwhile
                self.record(node.name, measure_node(node))
        if self.steady:
            self.record(self.steady.name, self.heap.measure())
        self.record("clients", measure_process("self"))
        self.record("backups", {"disk MiB": measure_directory(self.backups)})
        self.sampled = time.monotonic()
        if self.sampled - self.reported[0] >= self.REPORT_SECONDS:
            (then, before), self.reported = self.reported, (self.sampled, self.measure_all_cpu())
            name = self.client.cluster.nodes[0].name
            levels = (f"{resource} {values[-1]:.4g}" for (resource, owner), values in self.samples.items() if owner == name)
            self.log(f"{name}: {', '.join(levels)}; the test uses"
                     f" {(self.reported[1] - before) / (self.sampled - then):.2f} cores")

    def find_limit(self, resource, owner):
        """Returns the greatest acceptable median of the last third."""
        if resource not in TOLERANCES:
            return math.inf

        peers = [owner]
        if owner.startswith("node") and resource in RESET_BY_RESTART:
            if not self.steady:
                return math.inf
            peers.append(self.steady.name)

        level = max(find_medians(self.samples[resource, peer], 3)[1] for peer in peers)
        share, constant = TOLERANCES[resource]
        # The clients' process also holds the models, which grow, and the backups hold several copies of all nodes.
        factor = 4 if (resource, owner) in (("memory MiB", "clients"), ("disk MiB", "backups")) else 1
        return level + factor * (share * level + constant)

    def check(self):
        seconds, grown = self.sampled - self.began, []
        print(f"{f'medians of {seconds / COLUMNS:.0f} s each':{22 + 7 * COLUMNS}} | middle   last  limit per hour")
        for (resource, owner), values in sorted(self.samples.items()):
            (_, middle, last), limit = find_medians(values, 3), self.find_limit(resource, owner)
            grown += [f"{resource} of {owner}"] * (last > limit)
            print(f"{resource:14}{owner:8}" + "".join(f"{median:7.1f}" for median in find_medians(values, COLUMNS)) +
                  f" |{middle:7.1f}{last:7.1f}{limit:7.1f}{(last - middle) * 3 * 3600 / seconds:+9.1f}" +
                  " grows" * (last > limit))
        if seconds < CHECKED_SECONDS_MIN:
            self.log(f"growth is not checked in runs of less than {CHECKED_SECONDS_MIN} s")
        else:
            require(not grown, f"these did not level off: {', '.join(grown)}")
