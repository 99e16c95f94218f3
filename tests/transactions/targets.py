"""The systems under test: plain SQLite, an embedded store, a cluster and Apache Cassandra. Each creates the tables and
its clients."""
import dataclasses
import os
import shutil
import time

import fixture
from clients import Client, Process
from statements import control
from tables import ALL_TABLES, BALLAST, BALLAST_DEFINITION, TABLES, TRANSACTION_SIZE_MAX

EXTENSION = fixture.BUILD + "/ringlet.so"


@dataclasses.dataclass
class Layout:
    """How a connection reaches the tables."""
    name: str
    path: str
    extension: str
    setup: list  # statements
    is_shared: bool = False  # Other connections use the same database file, and therefore its locks.
    waits: bool = True  # It has a busy timeout.


class Target:
    """`faults` has the intervals in which a process was killed or the cluster was disturbed."""
    is_embedded = is_cluster = is_plain_cql = False
    tables = TABLES
    rule = 1

    def __init__(self, rng):
        self.rng = rng
        self.directory = fixture.make_directory()
        self.processes, self.clients, self.faults = [], [], []

    def create_tables(self, layout, statements):
        process = Process(1)
        try:
            client = Client("creator", process, 0, layout)
            client.open()
            for sql in statements:
                step = client.execute(control(sql))
                assert not step.error, f"{sql}: {step.message}"
        finally:
            process.kill()

    def start_clients(self, waits, kind=Client):
        """Replaces the clients with four new ones, which are in one to four processes."""
        self.stop_clients()
        for count in self.rng.choice(((4,), (2, 2), (2, 1, 1), (2, 1, 1), (1, 1, 1, 1))):
            self.processes.append(Process(count))
            for index in range(count):
                name = "ABCD"[len(self.clients)]
                layout = self.choose_layout(name)
                if not waits:
                    layout = dataclasses.replace(layout, waits=False, setup=[*layout.setup, "PRAGMA busy_timeout = 0"])
                self.clients.append(kind(name, self.processes[-1], index, layout))

        for client in self.clients:
            client.open()

    def stop_clients(self):
        for process in self.processes:
            process.kill()
        self.processes, self.clients = [], []

    def describe_clients(self):
        return ", ".join(f"{client.name}: process {self.processes.index(client.process) + 1}, {client.layout.name}"
                         for client in self.clients)

    def kill_client(self):
        """Kills one client process. In an embedded store, it may be the owner."""
        fault = [time.monotonic_ns(), float("inf")]
        self.faults.append(fault)
        self.rng.choice(self.processes).kill()
        fault[1] = time.monotonic_ns()

    def maintain(self):
        """Flushes or compacts the tables, where a client cannot do that in SQL."""

    def inject_faults(self, is_ending):
        """Runs in a thread of its own until the event is set. Progress sets the pace, so a slow machine makes some."""
        def count():
            return sum(client.transaction_count for client in self.clients)

        next_fault = 20
        while not is_ending.wait(0.005):
            if count() >= next_fault:
                self.inject_fault()
                next_fault = count() + self.rng.randint(5, 40)

    def inject_fault(self):
        self.kill_client()

    def close(self):
        self.stop_clients()
        shutil.rmtree(self.directory)


class Sqlite(Target):
    """Ordinary tables, which are known to be serializable. A violation here is a bug in the checker."""
    journals = "WAL", "DELETE"

    def start(self):
        journal = self.rng.choice(self.journals)
        self.layout = Layout(f"{journal} file", self.directory + "/app.db", None, [], is_shared=True)
        self.create_tables(self.layout, [f"PRAGMA journal_mode = {journal}",
                                         *(sql for table in ALL_TABLES for sql in table.define_in_sqlite())])

    def choose_layout(self, name):
        return self.layout


class SqliteUnderRule2(Sqlite):
    """Tests how statements are split by partition. With a rollback journal, every read sees the latest commit, and so
    SQLite obeys Rule 2 as well."""
    rule = 2
    journals = ("DELETE",)


class Ringlet(Target):
    """`connect` is the statement that opens the store or the cluster."""

    def make_layout(self, name, path, *setup, is_shared=False):
        return Layout(name, path, EXTENSION, [self.connect, "SELECT ringlet_allow_filtering(1)", *setup], is_shared)

    def choose_layout(self, name):
        """Returns a layout that shares no database file with other connections."""
        if self.rng.random() < 0.6:
            return self.make_layout("imported", ":memory:", "SELECT ringlet_import('public')")

        tables = [*ALL_TABLES, BALLAST] if self.is_embedded else self.tables if self.is_plain_cql else ALL_TABLES
        attach = [f"CREATE VIRTUAL TABLE IF NOT EXISTS {('main', 'second')[i % 2]}.{table} USING ringlet(public.{table})"
                  for i, table in enumerate(tables)]
        return self.make_layout("two files of its own", f"{self.directory}/{name}1.db",
                                f"ATTACH '{self.directory}/{name}2.db' AS second", "PRAGMA main.synchronous = OFF",
                                "PRAGMA second.synchronous = OFF", *attach)


class Embedded(Ringlet):
    is_embedded = True

    def start(self):
        journal, path = self.rng.choice(("WAL", "DELETE")), self.directory + "/app.db"
        cache = "auto" if journal == "WAL" else "16KiB"  # The small one evicts blocks while statements are paused.
        self.connect = (f"SELECT ringlet_open('{path}-ringlet', 'transaction_size_max={TRANSACTION_SIZE_MAX // 1024}KiB', "
                        f"'file_cache_size={cache}')")
        self.shared = self.make_layout(f"the defining {journal} file", path, is_shared=True)
        self.shared_fraction = self.rng.choice((0, 0.4, 0.4, 1))

        self.create_tables(self.shared, [f"PRAGMA journal_mode = {journal}", BALLAST_DEFINITION,
                                         *(sql for table in ALL_TABLES for sql in table.define_in_ringlet())])

    def choose_layout(self, name):
        return self.shared if self.rng.random() < self.shared_fraction else super().choose_layout(name)


class Cluster(Ringlet):
    """Three nodes with replication factor 3. They suffer faults only if they belong to a harness.Harness."""
    is_cluster = True
    rule = 2

    def __init__(self, rng, harness=None):
        super().__init__(rng)
        self.harness, self.cluster = harness, harness.cluster if harness else fixture.Cluster()
        self.nodes = harness.add_nodes(3) if harness else [self.cluster.add(*fixture.LONG_TIMEOUTS) for _ in range(3)]

    def start(self):
        for node in self.nodes:
            node.spawn()
        self.cluster.wait_up()
        fixture.wait_until("the keyspace", lambda: [self.nodes[0].cql(fixture.keyspace("public", 3))])

        url = "http://" + ",".join(f"{node.host}:{fixture.PORT}" for node in self.nodes)
        self.connect = f"SELECT ringlet_connect('{url}', 'secret_file={self.cluster.secret_file}')"
        self.create_tables(self.make_layout("creator", ":memory:"),
                           [sql for table in ALL_TABLES for sql in table.define_in_ringlet()])

    def start_clients(self, waits, kind=Client):
        super().start_clients(True, kind)  # A cluster holds no lock between statements.

    def maintain(self):
        done = self.rng.choice(self.nodes).run(self.rng.choice(("flush", "flush", "compact")), "public")
        assert done.returncode == 0 or self.faults, done.stderr

    def inject_faults(self, is_ending):
        # Clients notice a recovery only after a while, so any statement may fail from now on.
        self.faults.append((time.monotonic_ns(), float("inf")))
        self.harness.stopping = is_ending
        super().inject_faults(is_ending)

    def inject_fault(self):
        self.kill_client()
        self.harness.inject_next()

    def close(self):
        super().close()
        if not self.harness:
            self.cluster.close()


class ClusterAsRole(Cluster):
    """The same, but the clients log in as an ordinary role, over cassandra:// with TLS."""

    def start(self):
        role = fixture.Role(self.cluster)
        for node in self.nodes:
            node.options += role.node_options
        super().start()

        role.create("SELECT, MODIFY ON KEYSPACE public")
        self.connect = f"SELECT ringlet_connect{tuple(role.arguments)}"


class Cassandra(Ringlet):
    """The Apache Cassandra at $CASSANDRA (HOST:PORT), whose keyspace `public` is replaced."""
    is_cluster = is_plain_cql = True
    rule = 2
    tables = tuple(table for table in TABLES if not table.is_transactional)

    def start(self):
        self.connect = f"SELECT ringlet_connect('cassandra://{os.environ['CASSANDRA']}?timeout=60000')"
        self.create_tables(self.make_layout("creator", ":memory:"),
                           ["SELECT ringlet_cql('DROP KEYSPACE IF EXISTS public')",
                            "SELECT ringlet_cql('%s')" % fixture.keyspace("public", 1).replace("'", "''"),
                            *(sql for table in self.tables for sql in table.define_in_ringlet())])

    def start_clients(self, waits, kind=Client):
        super().start_clients(True, kind)
