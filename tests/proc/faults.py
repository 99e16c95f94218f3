"""The faults that tests inject into real clusters, and the healing after them. harness.py schedules them.

An outage is a context manager, which lasts as long as its block. A fault is a method without required arguments. It
chooses its victims, and returns when it has undone what an operator would have to undo."""
import contextlib
import glob
import json
import os
import resource
import shutil
import subprocess
import time

from fixture import CQL_PORT, TIMEOUT, RequestError, limited, shift_clock, spawn, wait_until
from power_disk import PowerDisk

HOSTS = range(1, 30)  # the last numbers of the addresses that nodes may have
TMPFS_SIZE = "1g"
CLIENTS = 0  # their number in fixture.Network

# What a fault needs of the machine.
NEEDS = {**dict.fromkeys(("cut_link", "isolate", "hide", "partition"), "network"),
         **dict.fromkeys(("power_one", "power_two", "power_all"), "power"),
         **dict.fromkeys(("skew_clock", "restore_old_copy"), "faketime"),
         "fill_disk": "mounts"}
OUTAGES = ("kill", "restart", "kill_in_turn", "pause", "cut_link", "isolate", "hide", "overlap")


def run_tool(node, *arguments):
    """Repeats a `ringlet` command until it succeeds."""
    wait_until(f"{' '.join(arguments)} on {node.name}", lambda: node.tool(*arguments) is not None)


def list_sstables(node):
    return sorted(glob.glob(node.data + "/store/sst/*"))


def flush_some_rows(node):
    """Early in a run, the node may not have received a write yet."""
    wait_until(f"an SSTable on {node.name}", lambda: run_tool(node, "flush") or list_sstables(node))


def set_clock(node, seconds):
    """Shifts the node's wall clock from its next start on."""
    node.prefix = node.namespace + (["env", *map("=".join, shift_clock(seconds).items())] if seconds else [])


class Faults:
    """Owns the nodes of a cluster, their disks and their network. A subclass provides `log` and `hold`."""
    DESTROYS_DATA = False
    POWER_DISK_MIB = 256  # small enough for fill_disk
    KEYSPACE, REPLICATION = None, {}  # for the faults that repair or alter a keyspace; the factors are by data centre

    def __init__(self, cluster, network, needs, rng):
        self.cluster, self.network, self.needs, self.rng = cluster, network, needs, rng
        self.cleanup = contextlib.ExitStack()  # is closed after the nodes have ended
        self.nodes = []  # the permanent members
        self.steady = None  # one of them whose process no fault ends
        self.extra = None  # the member that join_or_leave has added
        self.hours_ahead, self.replication = 0, dict(self.REPLICATION)

    def add_node(self, *options):
        """Returns a new node, with the namespace and the disk that the faults need. It is not started."""
        node = self.cluster.add(*options)
        node.kill_times = []  # time.time() before and after each kill
        if node.number not in HOSTS or any(other.host == node.host for other in self.cluster.nodes[:-1]):
            node.host = self.find_unused_host()

        # `ip netns exec` would copy the mounts, and so keep the disks of other nodes from restarting.
        node.namespace = ["nsenter", f"--net=/run/netns/n{node.number}"] if self.network else []
        if self.network:
            node.options += [f"--cql={node.host}:{CQL_PORT}", "--allow_all_beyond_loopback=true"]
        set_clock(node, self.hours_ahead * 3600)

        node.disk, node.data = node.data, node.data + "/data"
        os.mkdir(node.disk)
        if "power" in self.needs:
            node.power = self.cleanup.enter_context(PowerDisk(self.POWER_DISK_MIB, node.disk))
        elif "mounts" in self.needs:
            subprocess.run(["mount", "-t", "tmpfs", "-o", "size=" + TMPFS_SIZE, "none", node.disk], check=True)
            self.cleanup.callback(subprocess.run, ["umount", "--lazy", node.disk])
        return node

    def find_unused_host(self):
        used = {node.host for node in self.cluster.nodes}
        return self.rng.choice(sorted({f"{self.cluster.subnet}.{i}" for i in HOSTS} - used))

    def get_members(self):
        return self.nodes + [self.extra] * bool(self.extra)

    def get_data_centre(self, name):
        return [node for node in self.nodes if name in node.options]

    def choose(self, count=1, will_stop=True):
        """Returns the victims of a fault."""
        nodes = self.rng.sample([node for node in self.get_members() if not (will_stop and node is self.steady)], count)
        self.log("  " + ", ".join(f"{node.name} at {node.host}" for node in nodes))
        return nodes

    # Healing

    def start(self, nodes):
        for node in nodes:
            node.spawn()
        self.cluster.wait_up()

    def wait_healthy(self):
        """Waits until all nodes are up. If faults destroy data, also waits until no range is moving and no node is
        degraded, so that the next one does not destroy the last copy of a write."""
        self.cluster.wait_up()
        for node in self.cluster.running() if self.DESTROYS_DATA else ():
            wait_until(f"{node.name} to recover", lambda: not (
                json.loads(node.request("GET", "/api/v1/netstats"))["streams"]["ranges_moving"] or node.metric("ringlet_degraded")))

    def wait_for_deferred_writes(self):
        wait_until("the replay of all hints and batchlog entries", lambda: not any(
            node.metric("ringlet_hints_bytes") + node.metric("ringlet_batches_kept") for node in self.nodes))

    # Outages

    @contextlib.contextmanager
    def killed(self, *nodes):
        for node in nodes:
            assert node.process.poll() is None, f"{node.name} has exited with {node.process.returncode}"
            began = time.time()
            node.kill()
            node.kill_times.append((began, time.time()))
        yield
        for node in nodes:
            node.spawn()

    @contextlib.contextmanager
    def stopped(self, node):
        # A process that has only just started does not handle SIGTERM yet.
        wait_until(f"{node.name} to respond", lambda: [node.request("GET", "/healthz")])
        node.stop()
        yield
        node.spawn()

    @contextlib.contextmanager
    def paused(self, *nodes):
        for node in nodes:
            node.pause()
        yield
        for node in nodes:
            node.resume()

    @contextlib.contextmanager
    def dropping(self, links):
        """Drops the packets of each link, which is a pair of a sender's and a receiver's number."""
        for link in links:
            self.network.cut(*link)
        yield
        self.network.heal()

    def unlinked(self, node):
        """Separates the node from one peer, in one direction or in both."""
        link = node.number, self.rng.choice([other.number for other in self.nodes if other is not node])
        return self.dropping([link, link[::-1]][:self.rng.randint(1, 2)])

    def isolated(self, node):
        links = [(node.number, other.number) for other in self.nodes if other is not node]
        return self.dropping(links + [link[::-1] for link in links])

    def hidden(self, node):
        return self.dropping([(CLIENTS, node.number)])

    def endure(self, *outages):
        with contextlib.ExitStack() as stack:
            for outage in outages:
                stack.enter_context(outage)
            self.hold()

    # Faults of processes

    def kill(self):
        self.endure(self.killed(*self.choose()))

    def kill_quorum(self):
        self.endure(self.killed(*self.choose(2)))

    def kill_in_turn(self):
        """Kills a node, and then ends a second one, which may have had to complete the first one's writes."""
        first, second = self.choose(2)
        with self.killed(first):
            time.sleep(self.rng.uniform(1, 2))
            self.endure(self.killed(second) if self.rng.random() < 0.7 else self.stopped(second))

    def lose_data_centre(self):
        self.endure(self.killed(*self.get_data_centre("dc2")))

    def crash(self):
        """Kills a node and restarts it at once, up to three times."""
        node, = self.choose()
        for _ in range(self.rng.randint(1, 3)):
            node.kill()
            node.start()
            time.sleep(self.rng.uniform(0, 0.5))

    def restart(self):
        self.endure(self.stopped(*self.choose()))

    def pause(self):
        self.endure(self.paused(*self.choose(will_stop=False)))

    def pause_quorum(self):
        self.endure(self.paused(*self.choose(2, will_stop=False)))

    def overlap(self):
        """Gives each of two nodes a random outage."""
        outages = [self.killed, self.stopped, self.paused] + [self.unlinked, self.isolated, self.hidden] * bool(self.network)
        self.endure(*(self.rng.choice(outages)(node) for node in self.choose(2)))

    def skew_clock(self):
        node, = self.choose()
        for seconds in self.rng.choice([-3600, -5, 5, 3600]), 0:
            node.kill()
            set_clock(node, self.hours_ahead * 3600 + seconds)
            node.spawn()
            self.hold()

    # Faults of the network

    def cut_link(self):
        self.endure(self.unlinked(*self.choose()))

    def isolate(self):
        self.endure(self.isolated(*self.choose()))

    def hide(self):
        """Keeps the clients from reaching a node."""
        self.endure(self.hidden(*self.choose()))

    def partition(self):
        numbers = [node.number for node in self.nodes]
        links = [(a, b) for a in [CLIENTS, *numbers] for b in numbers if a != b]
        self.endure(self.dropping(self.rng.sample(links, self.rng.randint(1, 5))))

    # Faults of disks

    def cut_power(self, nodes):
        for node in nodes:
            node.power.cut()
        for node in nodes:
            node.kill()
            node.power.restart()
        self.hold()
        self.start(nodes)

    def power_one(self):
        self.cut_power(self.choose())

    def power_two(self):
        self.cut_power(self.choose(2))

    def power_all(self):
        self.cut_power(self.nodes)

    def refuse_writes(self):
        """Makes every write to a file fail, on up to three nodes."""
        nodes = self.choose(self.rng.randint(1, 3), will_stop=False)
        self.endure(*(limited(node.process.pid, resource.RLIMIT_FSIZE, 0) for node in nodes))

    def fill_disk(self):
        def resize(size):
            if "power" not in self.needs:
                subprocess.run(["mount", "-o", f"remount,size={size}", node.disk], check=True)

        node, = self.choose(will_stop=False)
        resize(shutil.disk_usage(node.disk).used + (64 << 20))
        with contextlib.suppress(OSError), open(node.disk + "/filler", "wb", buffering=0) as file:
            while True:
                file.write(bytes(1 << 20))

        node.run("flush")
        self.hold()
        if self.rng.random() < 0.5 and node is not self.steady:
            node.kill()
            node.spawn()
            self.hold()

        os.remove(node.disk + "/filler")
        resize(TMPFS_SIZE)

    def flip_bits(self):
        """Corrupts files under a running node. Clients, compaction or `verify` find the corruption."""
        node, = self.choose(will_stop=False)
        flush_some_rows(node)
        for path in self.rng.choices(list_sstables(node), k=3):
            with contextlib.suppress(FileNotFoundError), open(path, "r+b") as file:  # compaction may remove it
                offset = self.rng.randrange(max(1, os.fstat(file.fileno()).st_size))
                for byte in os.pread(file.fileno(), 1, offset):
                    os.pwrite(file.fileno(), bytes([byte ^ 1 << self.rng.randrange(8)]), offset)

        if self.rng.random() < 0.5 and node is not self.steady:  # empties the caches
            node.kill()
            node.start()
        self.hold()
        node.run("verify")

    def lose_file(self):
        node, = self.choose()
        flush_some_rows(node)
        with self.stopped(node):
            os.remove(self.rng.choice(list_sstables(node)))

    def restore_old_copy(self):
        """Starts a node from a copy that is older than deletions which the other replicas have purged."""
        node, = self.choose()
        copy, set_aside, members = node.disk + "/copy", node.data + "/store/set_aside", self.get_members()
        with self.stopped(node):
            subprocess.run(["cp", "-a", node.data, copy], check=True)
        self.cluster.wait_up()
        self.hold()

        self.hours_ahead += 5
        for other in members:
            other.stop()
        for other in members:
            set_clock(other, self.hours_ahead * 3600)
            other.spawn("--repair_interval=2s")
        self.cluster.wait_up()

        horizon = time.time() + (self.hours_ahead - 2) * 3600
        for other in members:
            wait_until("the purge horizon to advance", lambda: other.tool("status")["repaired_at"] > horizon)
            run_tool(other, "flush")
            run_tool(other, "compact")

        with self.stopped(node):
            shutil.rmtree(node.data)
            os.rename(copy, node.data)
        wait_until(f"{node.name} to set its files aside", lambda: os.path.isdir(set_aside))
        self.cluster.wait_up()
        shutil.rmtree(set_aside)

    # Operations

    def change_addresses(self):
        """Restarts one, two or all nodes at new addresses or at each other's, with one correct seed."""
        members = self.get_members()
        nodes = self.choose(self.rng.choice((1, 2, len(members))))
        for node in nodes:
            self.rng.choice((node.kill, node.stop))()

        hosts = [node.host for node in nodes]
        swap = len(nodes) > 1 and self.rng.random() < 0.5
        for node, other_host in zip(nodes, hosts[1:] + hosts[:1]):
            node.host = other_host if swap else self.find_unused_host()
            self.log(f"  {node.name} moves to {node.host}")

        seed = self.rng.choice(members).host
        for node in nodes:
            node.seeds = [seed]
            node.spawn()
            node.seeds = None

    def join_or_leave(self):
        if self.extra:
            self.extra.tool("decommission")
            self.extra.process.wait(TIMEOUT)
            self.extra.process = self.extra = None
        else:
            self.extra = self.add_node(*self.nodes[0].options)
            self.extra.start()

    def replace(self):
        node, = self.choose()
        node.kill()
        shutil.rmtree(node.data)
        node.start(f"--replace={node.host},force")

    def change_replication(self):
        self.replication["dc2"] = 3 - self.replication["dc2"]
        replication = {"class": "NetworkTopologyStrategy", **self.replication}
        statement = f"ALTER KEYSPACE {self.KEYSPACE} WITH replication = {replication}"
        node, = self.choose(will_stop=False)
        wait_until(statement, lambda: [node.cql(statement)])

    def maintain(self):
        node, = self.choose(will_stop=False)
        for command in ["flush"], ["repair", *self.rng.choice(([], ["-full"])), self.KEYSPACE], ["compact"]:
            run_tool(node, *command)


class Churn:
    """Lets an additional node join, crash, lose its disk and leave. No step waits, so other faults interrupt them all."""

    def __init__(self, node, rng, log):
        self.node, self.rng, self.log = node, rng, log
        self.decommission, self.options = None, []
        self.log_offset = None  # the length of the node's log when it was first asked to leave
        self.left = self.replaced = 0

    def step(self):
        if not self.node.process:
            self.respawn("joins")
        elif self.is_leaving():
            self.poll_decommission()
        elif self.rng.random() < 0.2:
            self.respawn("crashes")
        elif (not self.replaced or self.rng.random() < 0.4) and self.is_member():
            self.node.kill()
            shutil.rmtree(self.node.data)
            self.options, self.replaced = [f"--replace={self.node.host},force"], self.replaced + 1
            self.respawn("has lost its disk, and is replaced")
        elif self.rng.random() < 0.5:
            self.log(f"  {self.node.name} leaves")
            self.leave()

    def respawn(self, reason):
        self.log(f"  {self.node.name} {reason}")
        self.node.kill()
        self.node.spawn(*self.options)

    def is_member(self):
        with contextlib.suppress(RequestError):
            return any(member["code"] == "UN" and member["address"].startswith(self.node.host + ":")
                       for member in self.node.tool("status")["nodes"])

    def has_departed(self):
        """A node may complete its decommission even after the command has failed. If it then crashes just before its
        exit, it refuses to start again."""
        status = self.node.process and self.node.process.poll()
        return status == 0 or status and self.log_offset is not None and "to rejoin, start it" in self.node.log()[self.log_offset:]

    def is_leaving(self):
        return self.decommission or self.has_departed()

    def leave(self):
        if self.log_offset is None:
            self.log_offset = len(self.node.log())
        with open(self.node.log_path, "ab") as log:
            self.decommission = spawn([self.node.program, "--host", self.node.host, "decommission", "--force"], stdout=log, stderr=log)

    def poll_decommission(self):
        """A node that is not a member yet refuses the command. Otherwise it exits."""
        status = self.decommission.poll() if self.decommission else 0
        if status == 0:
            self.node.process.wait(TIMEOUT)
            self.node.process, self.log_offset, self.options, self.left = None, None, [], self.left + 1
            shutil.rmtree(self.node.data)
            self.log(f"  {self.node.name} has left")
        if status is not None:
            self.decommission = None

    def finish(self):
        def has_left():
            if self.is_leaving():
                self.poll_decommission()
            elif self.node.process:
                assert not self.node.process.poll() or self.has_departed(), f"{self.node.name} has exited with {self.node.process.returncode}"
                self.leave()
            return not self.node.process

        wait_until(f"{self.node.name} to leave", has_left)
