"""The workloads of the release test that behave as SQL applications and devices do."""
import contextlib
import itertools
import os
import sqlite3
import threading

from fixture import CQL_PORT, TIMEOUT, RequestError, connect, rows, wait_until
from secure import PASSWORDS
from workloads import Bounded, Workload, require

SQLITE_UNKNOWN_OUTCOME = 25857


class Application:
    """Opens the keyspace `soak` by its URL, with a connection for each thread."""

    def __init__(self, cluster):
        self.cluster = cluster
        self.local = threading.local()

    @contextlib.contextmanager
    def session(self):
        """Yields the connection, and turns its errors into RequestError, whose status is the extended result code."""
        db = getattr(self.local, "db", None)
        try:
            if not db:
                db = self.local.db = self.cluster.open_database_as(None)
                rows(db, "PRAGMA busy_timeout = 2000")
                rows(db, "SELECT ringlet_consistency('QUORUM'), ringlet_allow_filtering(1)")
            yield db
        except sqlite3.Error as cause:
            if db:
                db.rollback()
            raise RequestError(cause.sqlite_errorcode, str(cause)) from None

    def query(self, sql, *values):
        with self.session() as db:
            return rows(db, sql, *values)

    def retry(self, sql, *values):
        return wait_until(sql, lambda: [self.query(sql, *values)])[0]


class SqlWorkload(Workload):
    """A workload whose tables are defined in SQL. Each of its commits is checked, and therefore synced."""
    definitions = ()
    is_synced = True

    def __init__(self, client):
        super().__init__(client)
        self.application = Application(client.cluster)
        for definition in self.definitions:
            self.application.retry(definition)

    def copy(self, **attributes):
        other = super().copy(**attributes)
        other.application = Application(other.client.cluster)
        return other


class Members(SqlWorkload):
    """Three threads race to register the same addresses. One wins, and its row is never overwritten."""
    definitions = ("CREATE VIRTUAL TABLE IF NOT EXISTS members"
                   " USING ringlet(email TEXT PRIMARY KEY ON CONFLICT ABORT, id TIMEUUID, attempt BIGINT)",)
    threads = 3
    think = 1

    def __init__(self, client):
        super().__init__(client)
        self.serial = itertools.count(1)
        self.number = 0  # of the address that the threads compete for
        self.registered = {}  # address -> (id, attempt), as acknowledged
        self.refused = set()  # the attempts whose error promised that nothing was written

    def step(self, thread, rng):
        number, attempt = self.number, next(self.serial)
        email = f"member{number}@example.com"
        try:
            with self.application.session() as db:
                (key,), = rows(db, "INSERT INTO members VALUES (?, ringlet_timeuuid(), ?) RETURNING id", email, attempt)
        except RequestError as error:
            if error.status != SQLITE_UNKNOWN_OUTCOME:
                self.refused.add(attempt)
            if error.status != sqlite3.SQLITE_CONSTRAINT_PRIMARYKEY:
                raise
            key = None

        with self.lock:
            require(not (key and email in self.registered), f"{email} was registered twice")
            if key:
                self.registered[email] = key, attempt
            if not key or rng.random() < 0.5:  # otherwise the address is tried again, and must be refused
                self.number = max(self.number, number + 1)

        found = self.application.query("SELECT id, attempt FROM members WHERE email = ?", email)
        require(len(found) == 1 and (not key or found == [(key, attempt)]), f"{email} has the rows {found}, after key {key}")

    def check(self):
        table = self.application.retry("SELECT email, id, attempt FROM members")
        found = {email: (key, attempt) for email, key, attempt in table}
        require(self.registered.items() <= found.items(), f"members lacks {self.registered.items() - found.items()}")
        revived = self.refused & {attempt for _, _, attempt in table}
        require(not revived, f"members has the refused attempts {revived}")

    def settle(self):
        """A later insert of the same address decides the outcome of one that has failed."""
        self.application.retry("INSERT OR IGNORE INTO members (email) VALUES (?)", f"member{self.number}@example.com")

    def begin_backup(self):
        with self.lock:
            return self.copy(registered=self.registered.copy())


class Wallets(SqlWorkload, Bounded):
    """SQL transfers on a non-transactional table. They preserve the total, and each one counts itself in its thread's row.

    The last thread migrates the table instead, which must not lose a transfer."""
    COLUMNS = "k BIGINT PRIMARY KEY, n BIGINT NOT NULL"
    definitions = (f"CREATE VIRTUAL TABLE IF NOT EXISTS wallets USING ringlet({COLUMNS})",)
    threads = 3
    think = 0.5
    WRITERS, WALLETS = range(2), range(2, 8)  # both are keys

    def __init__(self, client):
        super().__init__(client)
        self.migrations = 0
        for k in (*self.WRITERS, *self.WALLETS):
            self.application.retry("INSERT OR IGNORE INTO wallets (k, n) VALUES (?, 0)", k)

    def transfer(self, thread, rng):
        source, target = rng.sample(self.WALLETS, 2)
        amount = rng.randrange(1, 1000)
        self.most[thread] += 1
        try:
            with self.application.session() as db:
                db.execute("BEGIN")
                for k, change in (source, -amount), (target, amount), (thread, 1):
                    require(db.execute("UPDATE wallets SET n = n + ? WHERE k = ?", (change, k)).rowcount == 1, f"no wallet {k}")
                db.execute("COMMIT")
        except RequestError as error:
            self.most[thread] -= error.status != SQLITE_UNKNOWN_OUTCOME
            raise
        self.least[thread] += 1

    def migrate(self):
        """Adds a column, or drops it again."""
        with self.application.session() as db:
            has_extra = rows(db, "SELECT 1 FROM ringlet_columns('wallets') WHERE name = 'extra'")
            rows(db, "SELECT ringlet_alter(?)", "ALTER TABLE wallets " + ("DROP extra" if has_extra else "ADD extra INT"))
        self.migrations += 1

    def audit(self, *writers):
        """A cluster has no snapshots, so the audit writes every row that it reads. Its COMMIT then checks them."""
        with self.application.session() as db:
            db.execute("BEGIN")
            found = dict(rows(db, "SELECT k, n FROM wallets"))
            db.execute("UPDATE wallets SET n = n")
            db.execute("COMMIT")

        require(found.keys() == {*self.WRITERS, *self.WALLETS} and sum(found[k] for k in self.WALLETS) == 0,
                f"the wallets {found} do not add up to 0")
        for thread in writers:
            self.require_bounds("the transfers of thread", thread, found[thread])
            self.least[thread] = found[thread]

    def step(self, thread, rng):
        if thread not in self.WRITERS:
            return self.migrate() if rng.random() < 0.05 or not self.migrations else False
        return self.audit(thread) if rng.random() < 0.2 else self.transfer(thread, rng)

    def settle(self):
        wait_until("the last transfer", lambda: [self.audit()])

    def check(self):
        require(self.migrations, "no migration has succeeded")
        wait_until("the audit", lambda: [self.audit(*self.WRITERS)])


class Devices(Workload):
    """Each thread is a device with a role of its own, which changes its embedded table and pushes it.

    After a successful pass, the cluster has exactly the device's rows. A failed one may have sent any of the changes."""
    NAMES = ("till1", "till2")
    schema = ("CREATE TABLE IF NOT EXISTS soak.sales (till text, id int, cents bigint, PRIMARY KEY (till, id))",
              *(statement for name in NAMES for statement in (
                  f"CREATE ROLE IF NOT EXISTS {name} WITH LOGIN = true AND PASSWORD = '{PASSWORDS[name]}'",
                  f"GRANT MODIFY ON soak.sales TO {name} WHERE till = CURRENT_ROLE")))
    threads = len(NAMES)
    think = 0.5
    is_synced = True
    IDS = 200

    def __init__(self, client):
        super().__init__(client)
        self.serial = itertools.count(1)
        self.local = threading.local()
        self.versions = {name: [{}] for name in self.NAMES}  # the device's rows, from the last successful pass on
        self.backups = []  # the models of the backups in progress
        self.directory = client.cluster.directory + "/devices"
        os.mkdir(self.directory)

    def open(self, name):
        db = connect(f"{self.directory}/{name}.db")
        db.execute("CREATE VIRTUAL TABLE IF NOT EXISTS sales USING ringlet(till TEXT, id INT, cents BIGINT, PRIMARY KEY (till, id))")
        return db

    def change(self, db, name, rng):
        key, cents = rng.randrange(self.IDS), next(self.serial)
        db.execute(rng.choices(["INSERT INTO sales VALUES (:till, :id, :cents)",
                                "UPDATE sales SET cents = :cents WHERE till = :till AND id BETWEEN :id AND :id + 3",
                                "DELETE FROM sales WHERE till = :till AND id BETWEEN :id AND :id + 3"], [6, 2, 1])[0],
                   {"till": name, "id": key, "cents": cents})

        version = dict(rows(db, "SELECT id, cents FROM sales WHERE till = ?", name))
        with self.lock:
            for model in self, *self.backups:
                model.versions[name].append(version)

    def push(self, db, name):
        cluster = self.client.cluster
        hosts = ",".join(f"{node.host}:{CQL_PORT}" for node in cluster.nodes)
        try:
            rows(db, "SELECT ringlet_push(?, 'sales', ?, ?)", f"cassandra://{name}@{hosts}/soak?tls=1&timeout={TIMEOUT * 500}",
                 "cacert=" + cluster.files["cacert"], f"secret_file={cluster.directory}/{name}.password")
        except sqlite3.Error as cause:
            raise RequestError(cause.sqlite_errorcode, str(cause)) from None

        rejects = rows(db, "SELECT key, reason FROM ringlet_push_rejects")
        require(not rejects, f"{name} has set aside {rejects}")
        with self.lock:
            del self.versions[name][:-1]

    def compare(self, execute, name):
        found = {row["id"]: row["cents"] for row in execute("SELECT id, cents FROM soak.sales WHERE till = ?", name)}
        for key in range(self.IDS):
            allowed = {version.get(key) for version in self.versions[name]}
            require(found.get(key) in allowed, f"sale {key} of {name} is {found.get(key)}, expected one of {allowed}")

    def step(self, thread, rng):
        name = self.NAMES[thread]
        if not hasattr(self.local, "db"):
            self.local.db = self.open(name)
        for _ in range(rng.randint(1, 5)):
            self.change(self.local.db, name, rng)
        self.push(self.local.db, name)
        self.compare(self.cql, name)

    def settle(self):
        for name in self.NAMES:
            with contextlib.closing(self.open(name)) as db:
                wait_until(f"the last pass of {name}", lambda: [self.push(db, name)])

    def check(self):
        for name in self.NAMES:
            self.compare(self.retry, name)

    def begin_backup(self):
        with self.lock:
            self.backups.append(self.copy(versions={name: versions.copy() for name, versions in self.versions.items()}))
            return self.backups[-1]

    def end_backup(self, model):
        with self.lock:
            self.backups.remove(model)
