"""The workloads that only the release test runs. workloads.py describes their interface."""
import collections
import contextlib
import itertools
import json
import time

from fixture import TIMEOUT, rows, wait_until
from follower import Follower, parse_time
from levels import measure_directory
from secure import SqlClient
from workloads import Bounded, Workload, require


class Series(Workload):
    """Appends chunks of rows with a TTL to long partitions. Aggregates count each live row, and no expired one."""
    TTL, CHUNK_ROWS, PARTITION_CHUNKS = 120, 40, 25
    schema = ("CREATE TABLE IF NOT EXISTS soak.series (p int, c int, v bigint, noise bigint, level double,"
              f" PRIMARY KEY (p, c)) WITH default_time_to_live = {TTL} AND gc_grace_seconds = 30"
              " AND tombstone_gc = {'mode': 'timeout'} AND compaction = {'class': 'TimeWindowCompactionStrategy',"
              " 'compaction_window_unit': 'MINUTES', 'compaction_window_size': 1}",)
    think = 0.25
    AGGREGATES = "SELECT count(*), sum(v), min(v), max(v) FROM {} WHERE p = ? AND c >= ? AND c < ?"

    def __init__(self, client):
        super().__init__(client)
        self.coordinator = SqlClient(client.cluster, None)
        self.lifetimes = []  # for each acknowledged chunk, the earliest and the latest time at which it can expire
        self.first_attempt = None  # at the next chunk

    def locate(self, chunk):
        """Returns the partition of a chunk, and the range of its clustering values."""
        return chunk // self.PARTITION_CHUNKS, range(chunk * self.CHUNK_ROWS, (chunk + 1) * self.CHUNK_ROWS)

    @staticmethod
    def value(c):
        return c * c % 1009

    def append(self, rng):
        p, keys = self.locate(len(self.lifetimes))
        is_repeated, self.first_attempt = bool(self.first_attempt), self.first_attempt or time.time()
        with self.client.session("series") as db:
            db.execute("BEGIN")
            db.executemany("INSERT INTO series (p, c, v, noise, level) VALUES (?, ?, ?, ?, ?)",
                           [(p, c, self.value(c), rng.getrandbits(63), rng.random()) for c in keys])
            db.execute("COMMIT")
        # A node that was paused may still execute an attempt that has failed.
        self.lifetimes.append((self.first_attempt + self.TTL - 2, time.time() + self.TTL + (60 if is_repeated else 2)))
        self.first_attempt = None

    def read_cql(self, *bounds):
        return tuple(self.cql(self.AGGREGATES.format("soak.series"), *bounds)[0].values())

    def read_sql(self, client, *bounds):
        with client.session("series") as db:
            return rows(db, self.AGGREGATES.format("series"), *bounds)[0]

    def compare(self, read, first):
        """Aggregates the acknowledged chunks of one partition, from the chunk `first` on."""
        p, keys = self.locate(first)
        lifetimes = self.lifetimes[first:(p + 1) * self.PARTITION_CHUNKS]
        keys = range(keys.start, keys.start + len(lifetimes) * self.CHUNK_ROWS)
        began, found, ended = time.time(), read(p, keys.start, keys.stop), time.time()
        what = f"the aggregates of {keys} in partition {p} are {found}"
        if all(ended < earliest for earliest, _ in lifetimes):
            values = [self.value(c) for c in keys]
            require(found == (len(values), sum(values), min(values), max(values)), what)
        least = sum(ended < earliest for earliest, _ in lifetimes) * self.CHUNK_ROWS
        most = sum(began < latest for _, latest in lifetimes) * self.CHUNK_ROWS
        require(least <= found[0] <= most, f"{what}, expected {least} to {most} rows")

    def step(self, thread, rng):
        self.append(rng)
        if rng.random() < 0.3:
            client = rng.choice((self.client, self.coordinator, None))
            first = rng.choice(range(len(self.lifetimes))[-int(2 * self.TTL / self.think):])
            self.compare((lambda *bounds: self.read_sql(client, *bounds)) if client else self.read_cql, first)

    def check(self):
        for first in range(0, len(self.lifetimes), self.PARTITION_CHUNKS):
            wait_until("the aggregates", lambda: [self.compare(self.read_cql, first)])

    def begin_backup(self):
        return self.copy(lifetimes=self.lifetimes.copy())


class Pairs(Bounded):
    """SQL transactions over https:// and cassandra:// that write one serial number to two partitions."""
    schema = ("CREATE TABLE IF NOT EXISTS soak.pairs (k int PRIMARY KEY, v bigint, padding blob) WITH cdc = true",)
    KEYS = 100

    def __init__(self, client):
        super().__init__(client)
        self.coordinator = SqlClient(client.cluster, None)
        self.serial = itertools.count(1)
        self.acknowledged = collections.deque()  # (k, v), until Feed takes them

    def step(self, thread, rng):
        writer, reader = rng.sample((self.client, self.coordinator), 2)
        key, v = rng.randrange(self.KEYS), next(self.serial)
        pair = key, key + self.KEYS
        self.most[key] = v
        with writer.session("pairs") as db:
            db.execute("BEGIN")
            db.executemany("INSERT INTO pairs (k, v, padding) VALUES (?, ?, ?)", [(k, v, rng.randbytes(200)) for k in pair])
            db.execute("COMMIT")
        self.least[key] = v
        self.acknowledged += [(k, v) for k in pair]
        with reader.session("pairs") as db:
            found = rows(db, "SELECT v FROM pairs WHERE k IN (?, ?)", *pair)
        require(found == [(v,), (v,)], f"pair {key} is {found}, expected {v}")

    def check(self):
        found = {row["k"]: row["v"] for row in self.retry("SELECT k, v FROM soak.pairs", level="ALL")}
        for key in range(self.KEYS):
            first, second = found.get(key, 0), found.get(key + self.KEYS, 0)
            require(first == second, f"pair {key} is {first} and {second}")
            self.require_bounds("pair", key, first)


class Feed(Workload):
    """Follows the change feed of Pairs and trims it. A query returns every write that was acknowledged before it."""
    think = 1

    def __init__(self, pairs):
        super().__init__(pairs.coordinator)
        self.pairs = pairs
        self.cursor = None
        self.due, self.received = set(), set()  # (k, v); a write leaves both once it is in both

    def step(self, thread, rng):
        while self.pairs.acknowledged:
            self.due.add(self.pairs.acknowledged.popleft())
        with self.client.session() as db:
            query = "SELECT cursor, key, cells FROM ringlet_changes('soak.pairs', ?)"
            for self.cursor, key, cells in db.execute(query, (self.cursor,)):
                self.received.add((json.loads(key)["k"], json.loads(cells)["v"]))
            require(self.due <= self.received, f"the feed lacks the writes {sorted(self.due - self.received)}")
            self.due, self.received = set(), self.received - self.due
            if self.cursor:  # a renewed cursor survives the replacement of one more node
                self.cursor = rows(db, "SELECT ringlet_changes_cursor('soak.pairs', ?)", self.cursor)[0][0]
                rows(db, "SELECT ringlet_changes_trim('soak.pairs', ?)", self.cursor)

    def check(self):
        wait_until("the end of the feed", lambda: [self.step(0, None)])


@contextlib.contextmanager
def modelling_backup(workloads):
    """Yields the models of a backup whose instant lies within the block."""
    models = [workload.begin_backup() for workload in workloads]
    try:
        yield models
    finally:
        for workload, model in zip(workloads, models):
            workload.end_backup(model)


class Backups(Workload):
    """Backs the cluster up and prunes, whatever fault is in progress. `latest` has an ID and the backup's models."""
    think = 20
    is_periodic = True

    def __init__(self, client, workloads):
        super().__init__(client)
        self.workloads = workloads
        self.directory = client.cluster.directory + "/backups"
        self.latest, self.attempts, self.successes = None, 0, 0

    def run(self, *arguments):
        return self.client.cluster.nodes[0].tool("backup", *arguments)

    def create(self):
        return self.run("create", self.client.cluster.url(), self.directory)["id"]

    def step(self, thread, rng):
        self.attempts += 1
        with modelling_backup(self.workloads) as models:
            backup = self.create()
        self.latest = backup, models
        self.run("prune", self.directory, "--keep", "3")
        self.successes += 1

    def check(self):
        require(self.successes * 2 >= self.attempts, f"only {self.successes} of {self.attempts} backups succeeded")
        self.run("verify", self.directory)


class Points(Workload):
    """Runs an encrypted `ringlet backup follow`, whatever fault is in progress, and kills it in every ninth step.

    `modelled` has the times and the models of some recent points, beginning with the oldest."""
    think = 10  # also the time for which a killed follower stays down
    is_periodic = True
    INTERVAL_S, KEEP_S = 5, 600
    SIZE_MIB_MAX = 2048

    def __init__(self, client, workloads, log):
        super().__init__(client)
        self.workloads, self.log = workloads, log
        self.modelled, self.steps, self.kills = [], 0, 0

        cluster = client.cluster
        self.follower = Follower(cluster, cluster.directory + "/points")
        self.follower.url = cluster.url()
        self.follower.credentials += [f"--{name}={path}" for name, path in cluster.files.items()]
        self.follower.encrypt()
        self.start()

    def start(self, *options):
        self.is_killed = False
        self.follower.start(f"--interval={self.INTERVAL_S}s", "--base-interval=2m",
                            *(f"--keep-{what}={self.KEEP_S}s" for what in ("points", "hourly", "daily")), *options)

    def kill(self):
        require(self.is_killed or self.follower.process.poll() is None, f"the follower has exited:\n{self.follower.log()[-3000:]}")
        self.follower.kill()
        self.is_killed = True

    def step(self, thread, rng):
        if self.is_killed:
            self.start()
        with modelling_backup(self.workloads) as models:
            at = self.follower.wait_for_point(poll_s=1)["last_point_at"]
        self.modelled = [point for point in self.modelled[-2:] if time.time() - parse_time(point[0]) < self.KEEP_S / 4]
        self.modelled.append((at, models))

        size_mib = measure_directory(self.follower.dest)
        require(size_mib <= self.SIZE_MIB_MAX, f"the points take {size_mib:.0f} MiB despite their retention")

        self.steps += 1
        if self.steps % 9 == 1:
            time.sleep(rng.uniform(0, self.INTERVAL_S))  # any moment of its round
            self.kill()
            self.kills += 1
            self.log(f"killed the follower, whose backups take {size_mib:.0f} MiB")

    def settle(self):
        """From now on no point expires, however long the checks take, and no periodic base replaces the logs."""
        self.kill()
        self.start("--keep-points=1d", "--base-interval=1d")

    def check(self):
        """Ends the follower after a point that has all writes."""
        self.follower.wait_for_point(poll_s=1)
        self.follower.process.terminate()
        require(self.follower.process.wait(TIMEOUT) == 0, f"the follower has failed:\n{self.follower.log()[-3000:]}")
        verified = self.follower.ringlet("backup", "verify", self.follower.dest, *self.follower.identity)
        self.log(f"verified the points after {self.kills} kills of the follower: {verified}")
