"""Two data centres with permissions, each of which must serve plain local requests whatever happens to the other."""
import collections
import contextlib
import itertools
import sqlite3
import time

import native
from fixture import LONG_TIMEOUTS, PORT, RequestError, rows, wait_until
from soak import Soak
from workloads import Violation, Workload, require

DCS = ("dc1", "dc2")
VALIDITY_SECONDS = 2  # the default of roles_validity and permissions_validity
# Conditional writes may fail, so they keep their short timeout.
OPTIONS = ("--authenticator=PasswordAuthenticator", "--authorizer=CassandraAuthorizer",
           *(option for option in LONG_TIMEOUTS if "cas_" not in option))


class Conditions(Workload):
    """Keeps conditional writes at SERIAL in flight, so that the loss of a data centre strands some of them."""
    schema = ("CREATE TABLE IF NOT EXISTS soak.registers (k int PRIMARY KEY, n bigint, tag int)",
              "CREATE INDEX IF NOT EXISTS ON soak.registers (tag)")
    threads = 4  # each has one register, and one data centre
    think = 0.001

    def __init__(self, client, faults):
        super().__init__(client)
        self.faults = faults
        self.numbers = itertools.count(1)
        self.acknowledged = [0] * self.threads
        for k in range(self.threads):
            self.retry("INSERT INTO soak.registers (k, n, tag) VALUES (?, 0, 0)", k, level="ALL")

    def step(self, thread, rng):
        node, n = rng.choice(self.faults.get_data_centre(DCS[thread % 2])), next(self.numbers)
        try:
            result = node.cql("UPDATE soak.registers SET n = ? WHERE k = ? IF n < ?", n, thread, n, level="LOCAL_QUORUM")
        except RequestError as error:
            require("level SERIAL" not in str(error) or "LOCAL_SERIAL" in str(error), f"no remedy is named: {error}")
            time.sleep(0.05)
            raise
        require(result[0]["[applied]"], f"register {thread} is ahead of its only writer: {result}")
        self.acknowledged[thread] = n

    def check(self):
        pass


class LocalRequests(Workload):
    """Sends plain requests of every kind, each time over new connections. None may fail unless a fault affects the nodes
    of its own data centre, and reads must see what was acknowledged there."""
    schema = ("CREATE TABLE IF NOT EXISTS soak.plain (k int PRIMARY KEY, n bigint)",
              "CREATE MATERIALIZED VIEW IF NOT EXISTS soak.plain_by_n AS SELECT k, n FROM soak.plain"
              " WHERE n IS NOT NULL AND k IS NOT NULL PRIMARY KEY (n, k)",
              "CREATE TABLE IF NOT EXISTS soak.counts (k int PRIMARY KEY, n counter)",
              f"CREATE ROLE IF NOT EXISTS app WITH LOGIN = true AND HASHED PASSWORD = '{native.HASH}'",
              "CREATE ROLE IF NOT EXISTS writers", "GRANT SELECT, MODIFY ON KEYSPACE soak TO writers", "GRANT writers TO app")
    threads = len(DCS)
    KEYS = 8  # for each thread

    def __init__(self, client, faults, conditions):
        super().__init__(client)
        self.faults, self.conditions = faults, conditions
        self.numbers = itertools.count(1)
        self.steps = collections.Counter()  # by data centre
        self.logins = {}  # by data centre, a connection that stays open across faults of the other

    def step(self, thread, rng):
        dc = DCS[thread]
        disturbances = self.faults.disturbances[dc]
        if disturbances % 2:
            return False
        node = rng.choice(self.faults.get_data_centre(dc))
        try:
            if (dc, disturbances) not in self.logins:
                self.logins[dc, disturbances] = self.log_in(node)
            for connection in self.logins[dc, disturbances], self.log_in(node):
                self.use_native_protocol(connection, thread)
            self.use_http_and_sql(node, thread)
        except (RequestError, OSError, sqlite3.Error) as error:
            if self.faults.disturbances[dc] == disturbances:
                raise Violation(f"a plain local request failed in {dc}: {error}") from error
            return False
        self.steps[dc] += 1

    def log_in(self, node):
        connection = native.Connection(node.host, "app")
        if connection.login.message:
            raise RequestError(None, f"login: {connection.login.message}")
        return connection

    def check_registers(self, thread, read):
        """`read` returns pairs of a key and a number."""
        least = self.conditions.acknowledged.copy()
        found = dict(read())
        for k in range(thread, len(least), 2):
            require(found[k] >= least[k], f"register {k} is {found[k]} at LOCAL_QUORUM, but {least[k]} was acknowledged")

    def use_native_protocol(self, connection, thread):
        def run(text, level=native.LOCAL_QUORUM):
            response = connection.query(text, parameters=level)
            if response.code is not None:
                raise RequestError(None, f"{text}: {response.message}")
            return response.rows

        n, keys = next(self.numbers), range(thread * self.KEYS, (thread + 1) * self.KEYS)
        run("BEGIN BATCH " + "".join(f"UPDATE soak.plain SET n = {n} WHERE k = {k};" for k in keys) + "APPLY BATCH")
        run(f"UPDATE soak.counts SET n = n + 1 WHERE k = {thread}")
        run(f"UPDATE soak.plain SET n = {n} WHERE k = {keys[0]}", native.LOCAL_ONE)
        run(f"SELECT k FROM soak.plain_by_n WHERE n = {n}")
        run("SELECT k, n FROM soak.registers", native.LOCAL_ONE)
        require(run(f"SELECT n FROM soak.plain WHERE k = {keys[-1]}")[0][0] >= n, "a local read has missed a local write")
        for clause in "", "WHERE tag = 0", f"WHERE k IN {tuple(range(Conditions.threads))}":
            self.check_registers(thread, lambda: run("SELECT k, n FROM soak.registers " + clause))

    def use_http_and_sql(self, node, thread):
        self.check_registers(thread, lambda: [
            (row["k"], row["n"]) for row in node.cql("SELECT k, n FROM soak.registers", level="LOCAL_QUORUM")])
        with contextlib.closing(self.faults.cluster.connect(f"http://{node.host}:{PORT}")) as db:
            for table in "plain", "registers":
                db.execute(f"CREATE VIRTUAL TABLE temp.{table} USING ringlet(soak.{table})")
            db.execute("INSERT INTO plain (k, n) VALUES (?, 0), (?, 0)", (-1 - thread, -3 - thread))
            self.check_registers(thread, lambda: rows(db, "SELECT k, n FROM registers WHERE allow_filtering = 1"))

    def check(self):
        pass


class DataCentreSoak(Soak):
    """dc2 has two of the five nodes, and therefore no majority of the metadata log or of system_auth."""
    FAULTS = ("silence_dc1", "silence_dc2", "kill_dc1", "kill_dc2")
    REPLICATION = {"dc1": 2, "dc2": 2}
    OPTIONS = OPTIONS
    THINK = 0.1
    WORKLOADS = (Conditions, LocalRequests)

    def __init__(self, args):
        super().__init__(args)
        self.disturbances = collections.Counter()  # by data centre; odd while a fault affects its own nodes
        self.local = None

    def create_schema(self):
        super().create_schema()
        for node in self.nodes:  # A new cluster begins with one replica of its roles.
            wait_until("system_auth in both data centres",
                       lambda: "'dc1': '3', 'dc2': '2'" in node.cql("DESCRIBE KEYSPACE system_auth")[0]["create_statement"])
        self.wait_healthy()
        for table in "roles", "role_permissions":  # brings every replica up to date
            wait_until(table, lambda: self.client.cql(f"SELECT * FROM system_auth.{table}", level="ALL"))

    def create_workloads(self):
        conditions = Conditions(self.client, self)
        self.local = LocalRequests(self.client, self, conditions)
        return [conditions, self.local]

    def wait_for_local_progress(self, dc):
        """The first step to end may have begun before the fault."""
        wanted = self.local.steps[dc] + 2
        wait_until(f"local requests in {dc}", lambda: self.local.steps[dc] >= wanted or self.stopping.is_set())

    @contextlib.contextmanager
    def disturbing(self, dc):
        self.disturbances[dc] += 1
        yield self.get_data_centre(dc)
        self.cluster.wait_up()
        self.disturbances[dc] += 1

    def stand_alone(self, dc):
        """The data centre must go on until the permissions that it had read with the other's help have expired."""
        expired = time.monotonic() + VALIDITY_SECONDS
        while time.monotonic() < expired:
            self.wait_for_local_progress(dc)
        self.wait_for_local_progress(dc)

    def silence(self, lost, survivor):
        """The nodes stop responding, but count as alive at first."""
        with self.disturbing(lost) as nodes, self.paused(*nodes):
            self.stand_alone(survivor)

    def lose(self, lost, survivor):
        """The nodes die, and one of the survivors restarts without them."""
        with self.disturbing(lost) as nodes, self.killed(*nodes):
            self.stand_alone(survivor)
            with self.disturbing(survivor) as survivors, self.killed(self.rng.choice(survivors)):
                pass
            self.wait_for_local_progress(survivor)

    def silence_dc1(self):
        self.silence("dc1", "dc2")

    def silence_dc2(self):
        self.silence("dc2", "dc1")

    def kill_dc1(self):
        self.lose("dc1", "dc2")

    def kill_dc2(self):
        self.lose("dc2", "dc1")
