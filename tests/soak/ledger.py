"""The release test's workload on the ordinary tables of a replicated database."""
import contextlib
import sqlite3
import tempfile
import threading

from database_workload import TOO_OLD, TURN_LOST, UNAVAILABLE, UNKNOWN
from fixture import RequestError, rows, wait_until
from workloads import Bounded, Violation, require

ACCOUNTS = 20
TRANSFERS_KEPT = 100  # for each client

# The cache and the history are small, so that they are full within the first minutes.
DEFINITIONS = f"""
    BEGIN IMMEDIATE;
    CREATE TABLE IF NOT EXISTS ledger_accounts(id INTEGER PRIMARY KEY, opening INT, balance INT);
    CREATE TABLE IF NOT EXISTS ledger_transfers(client INT, number INT, source INT, target INT, amount INT, memo BLOB,
                                                UNIQUE (client, number));
    CREATE TRIGGER IF NOT EXISTS carry_forward AFTER DELETE ON ledger_transfers BEGIN
        UPDATE ledger_accounts SET opening = opening + old.amount * ((id = old.target) - (id = old.source));
    END;
    INSERT OR IGNORE INTO ledger_accounts VALUES {", ".join(f"({account}, 0, 0)" for account in range(ACCOUNTS))};
    COMMIT;
    PRAGMA ringlet_history = 30;
    PRAGMA ringlet_cache_size = 1"""

UNBALANCED = """SELECT * FROM ledger_accounts WHERE balance != opening +
                    (SELECT total(amount * ((id = target) - (id = source))) FROM ledger_transfers)"""


@contextlib.contextmanager
def open_export(cluster):
    """Yields a connection to a copy of the database. A new process makes the copy, so no cache can hide a lost page."""
    with tempfile.TemporaryDirectory(dir=cluster.directory) as directory:
        # The export of a named commit omits the partitioned tables.
        node, url = cluster.nodes[0], cluster.url() + "/soak"
        latest = node.tool("db", "status", url)["latest"]["commit"]
        node.tool("db", "export", url, directory + "/copy.db", "--commit", str(latest))
        with contextlib.closing(sqlite3.connect(directory + "/copy.db")) as db:
            problems = rows(db, "PRAGMA integrity_check")
            require(problems == [("ok",)], f"the database is corrupt: {problems}")
            yield db


def dump_database(cluster):
    """Returns the schema and the rows of the ordinary tables, as a set of SQL statements."""
    with open_export(cluster) as db:
        return set(db.iterdump())


class Ledger(Bounded):
    """Clients on both protocols make transfers, and each numbers its own. The bounds apply to a client's last number."""
    ROLES = ("app", None, "app", None)  # by thread; None stands for https://
    threads = len(ROLES)
    think = 0.5
    is_synced = True

    def __init__(self, client):
        super().__init__(client)
        self.local = threading.local()
        self.retry_script(DEFINITIONS)

    @contextlib.contextmanager
    def session(self, role):
        """Yields the thread's connection. Only the errors that a fault may cause become RequestError."""
        db = getattr(self.local, "db", None)
        try:
            if not db:
                db = self.local.db = self.client.cluster.open_database_as(role)
            yield db
        except sqlite3.Error as cause:
            code, text = cause.sqlite_errorcode, f"{cause}: {db and rows(db, 'PRAGMA ringlet_error')}"
            if db:
                require(code in (UNAVAILABLE, UNKNOWN, TURN_LOST, TOO_OLD, sqlite3.SQLITE_BUSY), f"error {code}, {text}")
                db.rollback()
            raise RequestError(code, text) from None

    def retry_script(self, script):
        def run():
            with self.session(None) as db:
                return db.executescript(script)
        wait_until(script, run)

    def transfer(self, db, thread, rng):
        # BEGIN IMMEDIATE makes the outcome of the previous transfer final.
        db.execute("BEGIN IMMEDIATE")
        (last,), = rows(db, "SELECT coalesce(max(number), 0) FROM ledger_transfers WHERE client = ?", thread)
        self.require_bounds("the last transfer of client", thread, last)
        self.least[thread] = self.most[thread] = last

        # A few memos are so large that their commits upload pages instead of only writing to the log.
        (source, target), amount = rng.sample(range(ACCOUNTS), 2), rng.randrange(1, 1000)
        memo = rng.randbytes(100) * (1000 if rng.random() < 0.005 else 1)
        rows(db, "UPDATE ledger_accounts SET balance = balance - ? WHERE id = ?", amount, source)
        rows(db, "INSERT INTO ledger_transfers VALUES (?, ?, ?, ?, ?, ?)", thread, last + 1, source, target, amount, memo)
        rows(db, "UPDATE ledger_accounts SET balance = balance + ? WHERE id = ?", amount, target)
        rows(db, "DELETE FROM ledger_transfers WHERE client = ? AND number = ?", thread, last + 1 - TRANSFERS_KEPT)

        self.most[thread] += 1
        try:
            db.execute("COMMIT")
        except sqlite3.Error as error:
            self.most[thread] -= error.sqlite_errorcode != UNKNOWN
            raise
        self.least[thread] += 1

    def insert_duplicate(self, db, client):
        """UNIQUE must refuse the number of any client's last acknowledged transfer."""
        db.execute("BEGIN IMMEDIATE")
        if number := self.least[client]:
            with contextlib.suppress(sqlite3.IntegrityError):
                rows(db, "INSERT INTO ledger_transfers (client, number) VALUES (?, ?)", client, number)
                db.execute("COMMIT")  # This fails if the turn was lost, in which case the snapshot may be older.
                raise Violation(f"transfer {number} of client {client} was inserted twice")
        db.execute("ROLLBACK")

    def audit(self, source):
        """Checks one snapshot of the connection that the context manager `source` yields."""
        least = self.least.copy()
        with source as db:
            db.execute("BEGIN")
            transfers = rows(db, "SELECT client, number FROM ledger_transfers ORDER BY number")
            totals = rows(db, "SELECT count(*), sum(balance) FROM ledger_accounts")
            unbalanced = rows(db, UNBALANCED)
            db.execute("COMMIT")

        require(totals == [(ACCOUNTS, 0)], f"the number and the sum of the ledger's accounts are {totals}")
        require(not unbalanced, f"the accounts {unbalanced} do not match the transfers")
        for thread in range(self.threads):
            numbers = [number for client, number in transfers if client == thread]
            last = max(numbers, default=0)
            require(least[thread] <= last <= self.most[thread] and numbers == list(range(1, last + 1)[-TRANSFERS_KEPT:]),
                    f"client {thread} has the transfers {numbers}, expected to end at {least[thread]} to {self.most[thread]}")

    def step(self, thread, rng):
        with self.session(self.ROLES[thread]) as db:
            self.transfer(db, thread, rng)
            if rng.random() < 0.1:
                self.insert_duplicate(db, rng.randrange(self.threads))

        if rng.random() < 0.1:
            self.audit(open_export(self.client.cluster) if rng.random() < 0.1 else self.session(self.ROLES[thread]))

    def settle(self):
        self.retry_script("BEGIN IMMEDIATE; ROLLBACK")

    def check(self):
        require(all(self.most[thread] for thread in range(self.threads)), f"a client has made no transfer: {self.most}")
        wait_until("the audit of the ledger", lambda: [self.audit(open_export(self.client.cluster))])
