"""The places where Ringlet's tables can live. A backend lasts for a whole run and serves many histories."""
import os
import re
import subprocess
import sys

from script import DEFAULT_KEYSPACE, KEYSPACE, NODE

sys.path.append(os.path.dirname(os.path.abspath(__file__)) + "/../../proc")
from fixture import CQL_PORT, LONG_TIMEOUTS, PORT, STAY_STALE, Cluster, Role


class Standalone:
    """The fuzzer's process owns the store, which lies beside the database file. Reopening restarts the store."""

    transactional_tables = materialized_views = counters = changes_indexes = long_values = change_feeds = True
    large_values = stores_definitions = True
    is_remote = is_foreign = False  # The tables are in a cluster; it is reached with CQL only.
    is_main_database = False  # The keyspace replaces the database file.
    reads_batches = True  # Scans read columnar blocks directly.
    replication_factor = 1
    hosts = ()  # The hosts or URLs of the nodes.

    def __init__(self, options, scratch):
        self.build = options.build
        self.keyspace, self.node = KEYSPACE, None

    def begin_history(self, database):
        self.node = database + "-ringlet"

    def end_history(self, connect):
        """Removes what a history stored. `connect` returns a connection to the backend."""

    def prepare_connection(self, connection):
        pass

    def localize(self, sql):
        """Replaces the placeholders for the keyspace and the node."""
        return sql.replace(KEYSPACE, self.keyspace).replace(NODE, self.node)

    def run_nodetool(self, connection, sql):
        connection.execute(sql).fetchall()

    def set_outage(self, index):
        """If the backend has outages, leaves exactly the node with this index stopped, or none if it is None."""

    def close(self):
        pass


class Spilling(Standalone):
    """A store whose transactions move to temporary files after a few rows. Some kinds of table rule that out."""

    transactional_tables = materialized_views = counters = long_values = large_values = False

    def prepare_connection(self, connection):
        connection.execute("SELECT ringlet_open(?, 'transaction_size_max=1KiB')", (self.node,)).fetchall()


class Evicting(Standalone):
    """A store whose block cache holds a few blocks, so that blocks are evicted while cursors are open."""

    def prepare_connection(self, connection):
        connection.execute("SELECT ringlet_open(?, 'file_cache_size=16KiB')", (self.node,)).fetchall()


class Shared(Standalone):
    """A store that outlives a history, which therefore drops its keyspace."""

    process = None
    reads_batches = False

    def begin_history(self, database):
        pass

    def end_history(self, connect):
        for keyspace in [self.keyspace] + [DEFAULT_KEYSPACE] * (not self.is_remote):
            connect().execute(f"SELECT ringlet_cql('DROP KEYSPACE IF EXISTS {keyspace}')").fetchall()

    def prepare_connection(self, connection):
        connection.execute("SELECT ringlet_connect(?)", (self.node,)).fetchall()

    def close(self):
        if self.process:
            self.process.terminate()
            self.process.wait()


class SecondProcess(Shared):
    """Another process owns the store, and the fuzzer's process sends it requests."""

    OWNER = """if True:
        import sqlite3, sys
        connection = sqlite3.connect(":memory:")
        connection.enable_load_extension(True)
        connection.load_extension(sys.argv[1])
        connection.execute("SELECT ringlet_open(?)", (sys.argv[2],)).fetchall()
        connection.execute("SELECT count(*) FROM ringlet_tables").fetchall()
        print("ready", flush=True)
        sys.stdin.read()"""

    def __init__(self, options, scratch):
        super().__init__(options, scratch)
        self.node = os.path.join(scratch, "store")
        self.process = subprocess.Popen([sys.executable, "-c", self.OWNER, f"{self.build}/ringlet.so", self.node],
                                        stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        if not self.process.stdout.readline():
            sys.exit("the process that should own the store did not start")

    def prepare_connection(self, connection):
        connection.execute("SELECT ringlet_open(?)", (self.node,)).fetchall()


class Http(Shared):
    """Nodes of our own, with three replicas of every row. The fuzzer's process is a coordinator-only member."""

    is_remote = True
    replication_factor = 3
    node_options = LONG_TIMEOUTS

    def __init__(self, options, scratch):
        super().__init__(options, scratch)
        self.cluster, self.nodetool_count = Cluster(), 0
        nodes = [self.cluster.add(*self.node_options) for _ in range(options.nodes)]
        self.node, self.hosts = f"http://{nodes[0].host}:{PORT}", [node.host for node in nodes]
        try:
            self.start()
        except BaseException:
            self.close()
            raise

    def start(self):
        for node in self.cluster.nodes:
            node.program = f"{self.build}/ringlet"
            node.spawn()
        self.cluster.wait_up()

    def begin_history(self, database):
        self.nodetool_count = 0

    def run_nodetool(self, connection, sql):
        """Each command omits another node, so that the replicas store the same rows in different ways."""
        self.nodetool_count += 1
        for node in self.cluster.running():
            if (node.number + self.nodetool_count) % 3:
                node.tool(sql.split("'")[1], self.keyspace)

    def close(self):
        """A quorum hides the crash of one node from the statements, so it is reported here."""
        crashed = [node.name for node in self.cluster.running() if node.process.poll() is not None]
        if crashed:
            self.cluster.print_logs()
        self.cluster.close()
        assert not crashed, f"these nodes have exited: {crashed}"


class AsRole(Http):
    """The same nodes and expectations, but an ordinary role relays its requests over cassandra:// with TLS."""

    def start(self):
        role = Role(self.cluster)
        for node in self.cluster.nodes:
            node.options += role.node_options
        super().start()

        role.create("CREATE ON ALL KEYSPACES", "DROP ON ALL KEYSPACES")
        self.node, self.hosts = role.url, [role.url]
        os.environ.update(role.environment)  # Some connections find the cluster only in a definition, which has no credentials.


class Stale(Http):
    """The same, but nodes have outages, and neither hinted handoff nor repair brings them the writes that they miss."""

    node_options = LONG_TIMEOUTS + STAY_STALE

    def __init__(self, options, scratch):
        super().__init__(options, scratch)
        self.node = "http://" + ",".join(f"{host}:{PORT}" for host in self.hosts)  # A connection may open during an outage.

    def set_outage(self, index):
        for node in self.cluster.nodes:
            if not node.process:
                node.start()
                self.cluster.wait_up()
        if index is not None:
            self.cluster.nodes[index].stop()

    def end_history(self, connect):
        self.set_outage(None)
        super().end_history(connect)


class Keyspace(Http):
    """The same, but each connection opens the keyspace's URL. The ordinary tables are in an attached file."""

    is_main_database = True
    stores_definitions = False  # The test of that would drop a table, and here DROP TABLE deletes it.

    def begin_history(self, database):
        super().begin_history(database)
        self.keyspace, self.database = DEFAULT_KEYSPACE, database

    def prepare_connection(self, connection):
        connection.execute("ATTACH ? AS file", (self.database,)).fetchall()
        connection.execute("PRAGMA file.journal_mode = WAL").fetchall()

    def localize(self, sql):
        """The tables of CQL need not be attached, and a definition cannot name the keyspace."""
        sql = re.sub(rf"CREATE VIRTUAL TABLE \w+ USING ringlet\(({KEYSPACE}\.|keyspace='\w+', table=)[^)]*\)", "SELECT 1", sql)
        sql = sql.replace("main.", "partitioned.")
        return super().localize(re.sub("^CREATE TABLE ", r"\g<0>file.", sql).replace(f"keyspace='{KEYSPACE}', ", ""))


class Cassandra(Http):
    """The same nodes, reached with CQL only, as Apache Cassandra is."""

    large_values = False  # They would exceed batch_size_fail_threshold.
    transactional_tables = change_feeds = False
    is_foreign = True

    def __init__(self, options, scratch):
        super().__init__(options, scratch)
        self.node = f"cassandra://{self.hosts[0]}:{CQL_PORT}?extensions=0"


class ExistingServer(Shared):
    """A server that is already running, usually Apache Cassandra 5.0 with its default configuration."""

    large_values = False  # They would exceed batch_size_fail_threshold.
    transactional_tables = materialized_views = change_feeds = False
    is_remote = True

    def __init__(self, options, scratch):
        super().__init__(options, scratch)
        self.is_foreign = options.connect.startswith("cassandra")
        self.hosts = [options.connect]
        self.node, self.keyspace = options.connect, f"{KEYSPACE}_{os.getpid()}"

    def run_nodetool(self, connection, sql):
        pass  # The native protocol has no such commands.


BACKENDS = {"standalone": Standalone, "second-process": SecondProcess, "http": Http, "role": AsRole, "cassandra": Cassandra,
            "spilling": Spilling, "evicting": Evicting, "keyspace": Keyspace, "stale": Stale}
