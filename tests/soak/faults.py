"""Faults and operations of the soak test. Each one returns when it has undone what an operator would have to undo."""
import contextlib
import glob
import os
import shutil
import subprocess
import time

from fixture import FAKETIME, TIMEOUT, wait_until
from power_disk import PowerDisk

DISK_SIZE = "1g"
HOSTS = range(1, 30)  # the last numbers of the addresses that nodes may have


class Faults:
    """Owns the nodes: three in dc1 and two in dc2, and at times a fourth in dc1."""
    DATA_CENTRES = ("dc1", "dc1", "dc2", "dc1", "dc2")
    REPLICATION = {"class": "NetworkTopologyStrategy", "dc1": 3, "dc2": 2}

    def __init__(self, cluster, client, rng, log, private_disks):
        self.cluster, self.client, self.rng, self.log = cluster, client, rng, log
        self.private_disks = private_disks
        self.hours_ahead = 0
        self.extra = None
        self.replication = dict(self.REPLICATION)
        self.nodes = [self.add(dc) for dc in self.DATA_CENTRES]
        self.steady = None  # a node whose process no fault ends

    def list_local_faults(self):
        """Returns the faults that affect one node and leave the ring as it is."""
        return [self.crash, self.restart, self.pause, self.flip_bits, self.lose_file, self.replace, self.maintain,
                *[self.fill_disk] * self.private_disks]

    def list_faults(self):
        return [*self.list_local_faults(), self.lose_data_centre, self.change_addresses, self.join_or_leave,
                self.change_replication, *[self.restore_old_copy] * bool(FAKETIME)]

    def add(self, dc):
        node = self.cluster.add("--dc", dc)
        node.disk = node.data
        node.data += "/data"
        os.mkdir(node.disk)
        if self.private_disks:
            self.mount(node)
        node.host = self.unused_host()
        self.set_clock(node)
        return node

    def mount(self, node):
        subprocess.run(["mount", "-t", "tmpfs", "-o", "size=" + DISK_SIZE, "none", node.disk], check=True)

    def resize(self, node, size):
        subprocess.run(["mount", "-o", f"remount,size={size}", node.disk], check=True)

    def close(self):
        for node in self.cluster.nodes:
            node.kill()
            if self.private_disks:
                subprocess.run(["umount", node.disk], check=True)

    def unused_host(self):
        used = {node.host for node in self.cluster.nodes}
        return self.rng.choice(sorted({f"{self.cluster.subnet}.{i}" for i in HOSTS} - used))

    def set_clock(self, node):
        if self.hours_ahead:
            node.prefix = ["env", "LD_PRELOAD=" + FAKETIME[0], f"FAKETIME=+{self.hours_ahead}h", "NO_FAKE_STAT=1",
                           "FAKETIME_DONT_FAKE_MONOTONIC=1", "FAKETIME_FORCE_MONOTONIC_FIX=0"]

    def pick(self, will_stop=True):
        node = self.rng.choice([node for node in self.cluster.running() if not (will_stop and node is self.steady)])
        self.log(f"  {node.name} at {node.host}")
        return node

    def linger(self):
        time.sleep(self.rng.uniform(0.5, 4))

    def start(self, nodes):
        for node in nodes:
            node.spawn()
        self.cluster.wait_up()

    def run_tool(self, node, *arguments):
        wait_until(f"{' '.join(arguments)} on {node.name}", lambda: node.tool(*arguments) is not None)

    def wait_healthy(self):
        """Waits until no range is moving or fenced, so that no fault destroys the last copy of a write."""
        self.cluster.wait_up()
        for node in self.cluster.running():
            wait_until(f"{node.name} to recover", lambda: not (
                node.tool("netstats")["streams"]["ranges_moving"] or node.metric("ringlet_degraded")))

    def crash(self):
        """SIGKILL and an immediate restart, up to three times."""
        node = self.pick()
        for _ in range(self.rng.randint(1, 3)):
            node.kill()
            node.start()
            time.sleep(self.rng.uniform(0, 0.5))

    def restart(self):
        node = self.pick()
        node.stop()
        self.linger()
        node.start()

    def pause(self):
        node = self.pick(will_stop=False)
        node.pause()
        self.linger()
        node.resume()

    def lose_data_centre(self):
        nodes = [node for node in self.nodes if "dc2" in node.options]
        for node in nodes:
            node.kill()
        self.linger()
        self.start(nodes)

    def sstables(self, node):
        return sorted(glob.glob(node.data + "/store/sst/*"))

    def flush_some_rows(self, node):
        """Early in a run, the node may not have received a write yet."""
        def has_sstable():
            self.run_tool(node, "flush")
            return self.sstables(node)
        wait_until(f"an SSTable on {node.name}", has_sstable)

    def flip_bits(self):
        """Corrupts files under a running node. Clients, compaction or `verify` find the corruption."""
        node = self.pick(will_stop=False)
        self.flush_some_rows(node)
        for path in self.rng.choices(self.sstables(node), k=3):
            with contextlib.suppress(FileNotFoundError), open(path, "r+b") as file:  # compaction may remove it
                offset = self.rng.randrange(max(1, os.fstat(file.fileno()).st_size))
                for byte in os.pread(file.fileno(), 1, offset):
                    os.pwrite(file.fileno(), bytes([byte ^ 1 << self.rng.randrange(8)]), offset)
        if self.rng.random() < 0.5 and node is not self.steady:  # empties the caches
            node.kill()
            node.start()
        self.linger()
        node.run("verify")

    def lose_file(self):
        node = self.pick()
        self.flush_some_rows(node)
        node.stop()
        os.remove(self.rng.choice(self.sstables(node)))
        node.start()

    def fill_disk(self):
        node = self.pick(will_stop=False)
        self.resize(node, shutil.disk_usage(node.disk).used + (64 << 20))
        filler = node.disk + "/filler"
        with contextlib.suppress(OSError), open(filler, "wb", buffering=0) as file:
            while True:
                file.write(bytes(1 << 20))
        node.run("flush")
        self.linger()
        if self.rng.random() < 0.5 and node is not self.steady:
            node.kill()
            node.spawn()
            self.linger()
        os.remove(filler)
        self.resize(node, DISK_SIZE)

    def change_addresses(self):
        """Restarts one, two or all nodes at new addresses or at each other's, with one correct seed."""
        running = self.cluster.running()
        nodes = self.rng.sample(running, self.rng.choice((1, 2, len(running))))
        for node in nodes:
            self.rng.choice((node.kill, node.stop))()
        hosts = [node.host for node in nodes]
        swap = len(nodes) > 1 and self.rng.random() < 0.5
        for node, other_host in zip(nodes, hosts[1:] + hosts[:1]):
            node.host = other_host if swap else self.unused_host()
            self.log(f"  {node.name} moves to {node.host}")
        seed = self.rng.choice(running).host
        for node in nodes:
            node.seeds = [seed]
        self.start(nodes)
        for node in nodes:
            node.seeds = None

    def join_or_leave(self):
        if self.extra:
            self.extra.tool("decommission")
            self.extra.process.wait(TIMEOUT)
            self.extra.process = self.extra = None
        else:
            self.extra = self.add("dc1")
            self.extra.start()

    def replace(self):
        node = self.pick()
        node.kill()
        shutil.rmtree(node.data)
        node.start("--replace=" + node.host)

    def change_replication(self):
        self.replication["dc2"] = 3 - self.replication["dc2"]
        wait_until("ALTER KEYSPACE", lambda: [self.client.cql(f"ALTER KEYSPACE soak WITH replication = {self.replication}")])

    def maintain(self):
        node = self.pick(will_stop=False)
        for command in (["flush"], self.rng.choice((["repair", "soak"], ["repair", "-full", "soak"])), ["compact"]):
            self.run_tool(node, *command)

    def restore_old_copy(self):
        """Starts a node from a copy that is older than deletions which the other replicas have purged."""
        node = self.pick()
        copy = node.disk + "/copy"
        node.stop()
        subprocess.run(["cp", "-a", node.data, copy], check=True)
        self.start([node])
        self.linger()
        running = self.cluster.running()
        self.hours_ahead += 5
        for other in running:
            other.stop()
        for other in running:
            self.set_clock(other)
            other.spawn("--repair_interval=2s")
        self.cluster.wait_up()
        horizon = time.time() + (self.hours_ahead - 2) * 3600
        for other in running:
            wait_until("the purge horizon to advance", lambda: other.tool("status")["repaired_at"] > horizon)
            self.run_tool(other, "flush")
            self.run_tool(other, "compact")
        node.stop()
        shutil.rmtree(node.data)
        os.rename(copy, node.data)
        node.start()
        set_aside = node.data + "/store/set_aside"
        wait_until(f"{node.name} to set its files aside", lambda: os.path.isdir(set_aside))
        self.cluster.wait_up()
        shutil.rmtree(set_aside)


class ThreeNodeFaults(Faults):
    """Owns three nodes in one data centre. The first runs from start to end, so that its leaks accumulate."""
    DATA_CENTRES = ("dc1",) * 3
    REPLICATION = {"class": "NetworkTopologyStrategy", "dc1": 3}

    def __init__(self, *arguments):
        super().__init__(*arguments)
        self.steady = self.nodes[0]

    def list_faults(self):
        return self.list_local_faults()


class PowerFaults(ThreeNodeFaults):
    """Owns three nodes on ext4 disks whose power can be cut. No node is steady, because a cut may end all of them."""

    def __init__(self, *arguments):
        self.disks = {}
        super().__init__(*arguments)
        self.steady = None
        self.pause_unsynced_workloads = None  # Soak's method of this name

    def list_faults(self):
        return [*super().list_faults(), self.cut_one, self.cut_two, self.cut_all]

    def mount(self, node):
        self.disks[node] = PowerDisk(size_mib=256, path=node.disk)

    def resize(self, node, size):
        """The disk is small enough to be filled as it is."""

    def close(self):
        for node, disk in self.disks.items():
            node.kill()
            disk.close()

    def cut(self, nodes):
        self.log("  " + ", ".join(node.name for node in nodes))
        for node in nodes:
            self.disks[node].cut()
        for node in nodes:
            node.kill()
            self.disks[node].restart()
        self.linger()
        self.start(nodes)

    def cut_majority(self, count):
        """A cut of a majority may lose the latest plain writes, so only the workloads with synced writes continue."""
        with self.pause_unsynced_workloads():
            for disk in self.disks.values():
                disk.sync()
            self.linger()
            self.cut(self.rng.sample(self.nodes, count))

    def cut_one(self):
        self.cut([self.rng.choice(self.nodes)])

    def cut_two(self):
        self.cut_majority(2)

    def cut_all(self):
        self.cut_majority(3)
