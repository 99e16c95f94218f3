"""Client processes for a replicated database, and the check of their history.

Each write transaction changes some blobs, and appends a row to the table `commits`. The row has the transaction's ID,
the ID of the row before it, and the sum of the blobs' checksums. The final table therefore states the serial order, and
any snapshot can be verified by itself. The clients record their operations with times from the machine's monotonic
clock. A history is strictly serializable if every operation has seen a prefix of the final table, and if that prefix
includes whatever had been acknowledged or read before the operation began."""
import bisect
import collections
import contextlib
import itertools
import json
import os
import random
import select
import sqlite3
import subprocess
import sys
import threading
import time
import traceback
import zlib

from fixture import CQL_PORT, PORT, SOURCE, TIMEOUT, connect, rows, run_in_child, shift_clock, wait_for, wait_until

# The extended result codes of docs/reference/ordinary-tables.md.
UNAVAILABLE, UNKNOWN, TURN_LOST, TOO_OLD, REPLACED = (sqlite3.SQLITE_IOERR | n << 8 for n in range(100, 105))
KEYS = 100
LAST = "SELECT position, id, total FROM commits ORDER BY position DESC LIMIT 1"
SHORT_TIMEOUT_S = 0.2
QUIET_PERIOD_S, QUIET_S = 2, 0.7  # Beside busy readers, writers begin nothing for QUIET_S of each period.


def get_urls(nodes, keyspace):
    """Returns the keyspace's URL for each of the two protocols."""
    return [f"{scheme}://{','.join(f'{node.relayed_host or node.host}:{port}' for node in nodes)}/{keyspace}"
            for scheme, port in (("http", PORT), ("cassandra", CQL_PORT))]


def add_option(url, option):
    return f"{url}{'&' if '?' in url else '?'}{option}"


def find_leaders(node, keyspace):
    """Returns the replicas of the database's head, in the order of the ring."""
    addresses = node.run("getendpoints", keyspace, "ringlet_db_head", "0").stdout.split()
    nodes = {each.relayed_host or each.host: each for each in node.cluster.nodes}
    return [nodes[address.split(":")[0]] for address in addresses]


def find_old_builds():
    """Returns the build directory of each release that tests/upgrade/run has built, by version."""
    cache = (os.environ.get("XDG_CACHE_HOME") or os.path.expanduser("~/.cache")) + "/ringlet-upgrade"
    with open(SOURCE + "/tests/upgrade/releases") as file:
        builds = {version: f"{cache}/{commit}/build" for version, commit in (line.split() for line in file if line[0] != "#")}
    return {version: build for version, build in builds.items() if os.path.exists(build + "/ringlet.so")}


def open_database(url):
    connect(":memory:").close()
    db = sqlite3.connect("file:" + add_option(url, "vfs=ringlet"), uri=True, isolation_level=None, timeout=TIMEOUT)
    db.create_function("crc", 1, zlib.crc32)
    return db


def create(url, retention_s):
    with contextlib.closing(open_database(url)) as db:
        db.executescript(f"""
            BEGIN IMMEDIATE;
            CREATE TABLE commits(position INTEGER PRIMARY KEY, id TEXT UNIQUE, parent TEXT, total INT);
            CREATE TABLE blobs(key INTEGER PRIMARY KEY, data BLOB);
            INSERT INTO commits VALUES (0, 'first', NULL, 0);
            COMMIT;
            PRAGMA ringlet_history = {retention_s}""")


def verify_snapshot(db):
    assert rows(db, "PRAGMA integrity_check") == [("ok",)], rows(db, "PRAGMA integrity_check")
    assert rows(db, "SELECT total(crc(data)) FROM blobs")[0][0] == rows(db, LAST)[0][2], "the blobs are of another commit"


def read_commits(url):
    """Verifies the database in a new process, which has no cached pages. Returns the IDs of its commits in order."""
    return json.loads(subprocess.check_output([sys.executable, "-B", __file__, url], timeout=TIMEOUT))


def print_commits(url):
    db = open_database(url)
    db.execute("BEGIN")
    try:
        verify_snapshot(db)
    except sqlite3.Error as error:
        sys.exit(f"{error}: {rows(db, 'PRAGMA ringlet_error')}")
    ids, parents = zip(*rows(db, "SELECT id, parent FROM commits ORDER BY position"))
    assert parents[1:] == ids[:-1], "a commit did not see its predecessor"
    print(json.dumps(ids))


def change_blobs(db, id, rng, count, size):
    """Performs the statements of a write transaction."""
    [(position, parent, total)] = rows(db, LAST)
    for key in rng.sample(range(KEYS), count):
        data = rng.randbytes(rng.randrange(1, size))
        total += zlib.crc32(data) - sum(crc for crc, in rows(db, "SELECT crc(data) FROM blobs WHERE key = ?", key))
        db.execute("REPLACE INTO blobs VALUES (?, ?)", (key, data))
    db.execute("INSERT INTO commits VALUES (?, ?, ?, ?)", (position + 1, id, parent, total))


def write(db, id, rng):
    """Runs a random write transaction, and returns the fields of its event."""
    kind, = rng.choices(["statement", "small", "large", "rollback", "vacuum"], [30, 55, 10, 4, 1])
    if kind == "statement":
        db.execute(f"INSERT INTO commits SELECT position + 1, ?, id, total FROM ({LAST})", (id,))
    elif kind == "vacuum":
        db.execute("VACUUM")
        return dict(outcome="vacuumed")
    else:
        db.execute("BEGIN IMMEDIATE")
        change_blobs(db, id, rng, *((2, 200) if kind == "small" else (8, 24000)))
        if kind == "rollback":
            db.execute("ROLLBACK")
            return dict(outcome="rolled back")
        db.execute("COMMIT")
    return dict(outcome="acknowledged", saw=id)


def write_impatiently(db, id, rng):
    """Works like write, but may give up its place in the queue. SQLITE_BUSY before the timeout remains an error."""
    timeout_s, began = rng.choice([SHORT_TIMEOUT_S, TIMEOUT]), time.monotonic()
    db.execute(f"PRAGMA busy_timeout = {1000 * timeout_s:.0f}")
    try:
        return write(db, id, rng)
    except sqlite3.Error as error:
        if error.sqlite_errorcode != sqlite3.SQLITE_BUSY or db.in_transaction or time.monotonic() < began + timeout_s:
            raise
        return dict(outcome="busy")


def read(db, id, rng):
    db.execute("BEGIN")
    last = rows(db, LAST)[0][1]
    if rng.random() < 0.1:
        verify_snapshot(db)
    db.execute("COMMIT")
    return dict(outcome="read", saw=last)


def record(**event):
    os.write(1, json.dumps(event).encode() + b"\n")


def record_error(id, url, db, error, **fields):
    """VACUUM can reduce a code to SQLITE_IOERR, and an integrity check replaces it with SQLITE_INTERRUPT."""
    code = error.sqlite_errorcode if db else UNAVAILABLE
    with contextlib.closing(connect(":memory:")) as other:
        [(original,)] = rows(other, "SELECT ringlet_errcode()")
        if original and code in (sqlite3.SQLITE_IOERR, sqlite3.SQLITE_INTERRUPT):
            code = original

    record(id=id, outcome="unknown" if code == UNKNOWN else "refused", code=code, **fields,
           error=f"{url.split(':')[0]}: {error}: {db and rows(db, 'PRAGMA ringlet_error')}")


def pause(seconds):
    """Returns false as soon as standard input has ended."""
    return not select.select([0], [], [], seconds)[0]


def run_thread(url, name, operation, think_s, quiet_s):
    """Repeats the operation until standard input ends. The start is recorded too, because the process may be killed."""
    rng, db = random.Random(name), None
    for id in (f"{name}-{n}" for n in itertools.count()):
        pause(rng.choice([0, rng.uniform(0, 4 * think_s)]))
        if not pause(max(0, quiet_s - time.monotonic() % QUIET_PERIOD_S)):
            break

        record(id=id, began=time.monotonic(), outcome="interrupted")
        try:
            if not db:
                db = open_database(url)
                db.executescript("PRAGMA cache_size = 20; PRAGMA ringlet_cache_size = 1")  # Pages spill, and are fetched again.
            record(id=id, **operation(db, id, rng), ended=time.monotonic())
        except sqlite3.Error as error:
            record_error(id, url, db, error)
            if db:
                db.rollback()
            pause(0.1)
    if db:
        db.close()


def run_client(url, name, think_s, quiet_s):
    threading.excepthook = lambda failure: (traceback.print_exception(failure.exc_value), os._exit(1))
    for number, operation in enumerate([write, write_impatiently, read]):
        threading.Thread(target=run_thread, args=(url, f"{name}.{number}", operation, float(think_s), float(quiet_s))).start()


def read_busily(url, db, name, seconds):
    """Reads the last commit about once a millisecond, and returns the connection. Of consecutive reads that see the same
    commit, it records only the first, which constrains the other clients most, and the last, which is likeliest to be stale."""
    latest, end = None, time.monotonic() + seconds
    for id in (f"{name}-{n}" for n in itertools.count()):
        if not pause(0.001) or (began := time.monotonic()) > end:
            break

        try:
            db = db or open_database(url)
            event = dict(id=id, began=began, outcome="read", saw=rows(db, LAST)[0][1], ended=time.monotonic())
        except sqlite3.Error as error:
            record_error(id, url, db, error, began=began)
            pause(0.1)
            continue

        if not latest or latest["saw"] != event["saw"]:
            for each in filter(None, [latest, event]):
                record(**each)
        latest = event

    if latest:
        record(**latest)
    return db


def run_reader(url, name):
    """Reads until standard input ends. About once a second it forks, and the child reads on the inherited connection too."""
    rng, db = random.Random(name), None
    for number in itertools.count():
        db = read_busily(url, db, f"{name}.{number}", rng.uniform(0, 1.5))
        if not pause(0):
            break

        child = run_in_child(read_busily, url, db, f"{name}.{number}.child", 0.25)
        db = read_busily(url, db, f"{name}.{number}.parent", 0.25)
        assert wait_for(child) == 0


class Workload:
    """In a `with` statement, runs one client process for each URL. A client has two writing threads and a reading one,
    which pause for `think_s` on average between their operations. `builds` maps the index of a URL to the build of
    another release. With `has_readers`, each URL also has a process that only reads, and the writers have common quiet
    times, in which the readers can come to rely on what they have cached."""

    def __init__(self, directory, urls, seed, think_s=0.05, builds=None, has_readers=False):
        self.directory, self.urls, self.think_s = directory, urls, think_s
        self.builds, self.has_readers = builds or {}, has_readers
        self.names = (f"{seed}.{n}" for n in itertools.count())
        self.clients, self.readers, self.logs = {}, {}, []
        self.events = collections.defaultdict(dict)
        self.earlier_errors = {}  # for each code of allow_from_now, the IDs of the operations that had failed before

    def __enter__(self):
        for index in range(len(self.urls)):
            self.start_client(index)
            if self.has_readers:
                self.start_reader(index)
        return self

    def __exit__(self, *exception):
        for client in self.get_processes():
            client.kill()
            client.stdin.close()
            client.wait()
        for log in self.logs:
            log.close()

    def get_processes(self):
        return [*self.clients.values(), *self.readers.values()]

    def start_client(self, index, clock_s=0):
        """Starts a client whose clock is off by `clock_s`, and kills its predecessor."""
        self.start(self.clients, index, [self.think_s, QUIET_S * self.has_readers], shift_clock(clock_s) if clock_s else {})

    def start_reader(self, index):
        """Starts a busy reader, and kills its predecessor."""
        self.start(self.readers, index, [], {})

    def start(self, processes, index, arguments, environment):
        if old := processes.get(index):
            assert old.poll() is None, f"client {old.name} exited with {old.returncode}"
            old.kill()
            old.communicate()

        name = next(self.names)
        if index in self.builds:
            environment = {**environment, "RINGLET_BUILD": self.builds[index]}
        with open(f"{self.directory}/client{name}.log", "ab") as log:
            processes[index] = subprocess.Popen(
                [sys.executable, "-B", __file__, self.urls[index], name, *map(str, arguments)], stdin=subprocess.PIPE,
                stdout=log, env={**os.environ, **environment})
        processes[index].name = name
        self.logs.append(open(log.name, "rb"))

    def get_events(self):
        for log in self.logs:
            *lines, rest = log.read().split(b"\n")
            log.seek(-len(rest), os.SEEK_CUR)
            for event in map(json.loads, lines):
                self.events[event["id"]].update(event)
        return list(self.events.values())

    def get_acknowledged(self):
        return {event["id"] for event in self.get_events() if event["outcome"] == "acknowledged"}

    def wait_for_commits(self, count=3):
        """Waits until each client has committed `count` more transactions."""
        def has_progressed(client):
            assert client.poll() is None, f"client {client.name} exited with {client.returncode}"
            return sum(id.startswith(client.name + ".") for id in self.get_acknowledged() - before) >= count

        before = self.get_acknowledged()
        for client in self.clients.values():
            wait_until(f"commits of client {client.name}", lambda: has_progressed(client))

    def wait_for_readers(self):
        """Waits until each busy reader has completed a read that begins after this call."""
        def has_read(reader):
            assert reader.poll() is None, f"reader {reader.name} exited with {reader.returncode}"
            return any(event["id"].startswith(reader.name + ".") and "saw" in event and event["began"] > now
                       for event in self.get_events())

        now = time.monotonic()
        for reader in self.readers.values():
            wait_until(f"a read of reader {reader.name}", lambda: has_read(reader))

    def allow_from_now(self, code):
        """Makes `finish` accept later errors with this code. Their transactions must still have had no effect."""
        self.earlier_errors.setdefault(code, {event["id"] for event in self.get_events() if "code" in event})

    def finish(self, allowed_codes=()):
        """Stops the clients, checks their history, and returns the number of operations with each outcome."""
        def is_allowed(id, code=None, **_):
            return code in (None, *allowed_codes) or code in self.earlier_errors and id not in self.earlier_errors[code]

        for client in self.get_processes():
            client.stdin.close()
        for client in self.get_processes():
            assert client.wait(TIMEOUT) == 0, f"client {client.name} exited with {client.returncode}"

        events = self.get_events()
        problems = list(find_anomalies(events, read_commits(self.urls[0])))
        problems += [f"unexpected error: {event}" for event in events if not is_allowed(**event)]
        assert not problems, "\n".join([f"{len(problems)} problems", *problems[:10]])
        return collections.Counter(event["outcome"] for event in events)


def find_anomalies(events, commits):
    """Yields a description of each event that contradicts the serial order `commits`."""
    positions = {id: position for position, id in enumerate(commits)}
    observations = sorted((event["ended"], positions[event["saw"]]) for event in events if event.get("saw") in positions)
    latest = [0, *itertools.accumulate((position for _, position in observations), max)]

    for event in events:
        known = latest[bisect.bisect_left(observations, (event["began"],))]
        if "saw" in event and event["saw"] not in positions:
            yield f"lost commit: {event}"
        elif event["id"] in positions and event["outcome"] not in ("acknowledged", "unknown", "interrupted"):
            yield f"failed commit is present: {event}"
        elif event["id"] in positions and positions[event["id"]] <= known:
            yield f"commit precedes {commits[known]}: {event}"
        elif "saw" in event and positions[event["saw"]] < known:
            yield f"stale read, which lacks {commits[known]}: {event}"


if __name__ == "__main__":
    if len(sys.argv) == 2:
        print_commits(sys.argv[1])
    elif len(sys.argv) == 3:
        run_reader(*sys.argv[1:])
    else:
        run_client(*sys.argv[1:])
