"""Client workloads of the soak test, each with a model of the answers that it may receive.

A workload creates its tables (`schema`), runs `step` in a loop on `threads` threads while faults are injected, and
examines the final state in `check` once the cluster is healthy. A request that raises RequestError has an unknown
outcome: the models allow it to take effect or not. A wrong answer raises Violation.

A backup that is taken under load has a model of its own. `begin_backup` returns a copy of the workload that knows what
has been acknowledged, and `end_backup` adds what has been attempted since. The copy's `check` examines the restored
tables."""
import collections
import copy
import itertools
import threading

from fixture import wait_until


class Violation(Exception):
    """The cluster returned an answer that no correct execution can produce."""


def require(condition, text):
    if not condition:
        raise Violation(text)


class Workload:
    schema = ()
    threads = 1
    think = None  # seconds between steps, if they differ from the option --think
    is_periodic = False  # the next fault does not wait for a successful step
    is_synced = False  # a write is acknowledged only after it is synced, so it survives any power cut

    def __init__(self, client):
        self.client = client
        self.lock = threading.Lock()

    def cql(self, query, *values, level="QUORUM"):
        return self.client.cql(query, *values, level=level)

    def retry(self, query, *values, level="QUORUM"):
        """Repeats an idempotent statement until it succeeds, and returns its rows."""
        return wait_until(query, lambda: [self.cql(query, *values, level=level)])[0]

    def copy(self, **attributes):
        other = copy.copy(self)
        vars(other).update(attributes)
        return other

    def settle(self):
        """Makes the outcome of failed conditional writes and transactions final, after the last step."""

    def begin_backup(self):
        return self.copy()

    def end_backup(self, model):
        pass


class Bounded(Workload):
    """A workload with numbers that only rise. Each lies between `least`, as acknowledged, and `most`, as attempted."""

    def __init__(self, client):
        super().__init__(client)
        self.least, self.most = collections.defaultdict(int), collections.defaultdict(int)

    def require_bounds(self, what, key, number):
        require(self.least[key] <= number <= self.most[key],
                f"{what} {key} is {number}, expected {self.least[key]} to {self.most[key]}")

    def begin_backup(self):
        return self.copy(least=self.least.copy())

    def end_backup(self, model):
        model.most = self.most.copy()


class Rows(Workload):
    """Inserts, updates and deletes with server-assigned timestamps, on a table with an index and a view.

    Each row has a single sequential writer that changes coordinators, so the last acknowledged write must win."""
    schema = ("CREATE TABLE IF NOT EXISTS soak.rows (p int, c int, tag int, v bigint, padding text, PRIMARY KEY (p, c))"
              " WITH gc_grace_seconds = 600",
              "CREATE INDEX IF NOT EXISTS ON soak.rows (tag)",
              "CREATE MATERIALIZED VIEW IF NOT EXISTS soak.rows_by_tag AS SELECT p, c, tag, v FROM soak.rows"
              " WHERE tag IS NOT NULL AND p IS NOT NULL AND c IS NOT NULL PRIMARY KEY (tag, p, c)")
    threads = 2
    PARTITIONS, ROWS, TAGS = 100, 8, 16  # for each thread

    def __init__(self, client):
        super().__init__(client)
        self.possible = collections.defaultdict(lambda: {None})  # (p, c) -> values of v; None is no row
        self.backups = []  # the models of the backups in progress
        self.serial = itertools.count(1)

    def tag(self, p, v):
        return p // self.PARTITIONS * self.TAGS + v % self.TAGS

    def keys(self, partitions):
        return list(itertools.product(partitions, range(self.ROWS)))

    def write(self, keys, value, query, *values):
        with self.lock:
            for key in keys:
                for model in self, *self.backups:
                    model.possible[key].add(value)
        self.cql(query, *values)
        for key in keys:
            self.possible[key] = {value}

    def compare(self, what, keys, rows, selects=lambda p, v: True):
        """`rows` must hold those of `keys` whose value `selects` accepts."""
        found = {(row["p"], row["c"]): row["v"] for row in rows}
        require(len(found) == len(rows) and found.keys() <= set(keys), f"{what} returned unexpected rows: {rows}")
        for key in keys:
            allowed = {v if v and selects(key[0], v) else None for v in self.possible[key]}
            require(found.get(key) in allowed, f"{what}: row {key} is {found.get(key)}, expected one of {allowed}")

    def step(self, thread, rng):
        partitions = range(thread * self.PARTITIONS, (thread + 1) * self.PARTITIONS)
        p = rng.choice(partitions[:2] if rng.random() < 0.5 else partitions)  # hot rows expose timestamp order
        c, v, choice = rng.randrange(self.ROWS), next(self.serial), rng.random()
        if choice < 0.45:
            self.write([(p, c)], v, "INSERT INTO soak.rows (p, c, tag, v, padding) VALUES (?, ?, ?, ?, ?)",
                       p, c, self.tag(p, v), v, rng.randbytes(100).hex())
        elif choice < 0.55:
            self.write([(p, c)], None, "DELETE FROM soak.rows WHERE p = ? AND c = ?", p, c)
        elif choice < 0.57:
            self.write(self.keys([p])[c:], None, "DELETE FROM soak.rows WHERE p = ? AND c >= ?", p, c)
        elif choice < 0.58:
            self.write(self.keys([p]), None, "DELETE FROM soak.rows WHERE p = ?", p)
        elif choice < 0.95:
            self.compare("a partition read", self.keys([p]), self.cql("SELECT p, c, v FROM soak.rows WHERE p = ?", p))
        else:
            tag = self.tag(p, v)
            rows = self.cql("SELECT p, c, v FROM soak.rows WHERE tag = ?", tag)
            self.compare(f"an index read of {tag}", self.keys(partitions), rows, lambda p, v: self.tag(p, v) == tag)

    def check(self):
        def contents(table):
            rows = self.retry(f"SELECT p, c, tag, v FROM soak.{table}", level="ALL")
            return {tuple(row.values()) for row in rows}

        self.compare("the final scan", self.keys(range(self.threads * self.PARTITIONS)),
                     self.retry("SELECT p, c, v FROM soak.rows", level="ALL"))
        try:
            wait_until("the view", lambda: contents("rows") == contents("rows_by_tag"))
        except AssertionError:
            base, view = contents("rows"), contents("rows_by_tag")
            raise Violation(f"the view lacks {base - view} and has {view - base} in excess") from None

    def begin_backup(self):
        with self.lock:
            self.backups.append(self.copy(possible=copy.deepcopy(self.possible.copy())))
            return self.backups[-1]

    def end_backup(self, model):
        with self.lock:
            self.backups.remove(model)


class Registers(Workload):
    """Lightweight transactions that append to shared lists. All observed lists must be prefixes of one history."""
    schema = ("CREATE TABLE IF NOT EXISTS soak.registers (k int PRIMARY KEY, length int, items list<bigint>)",)
    threads = 2
    is_synced = True
    LENGTH_MAX = 40  # the clients move to the next key at this length

    def __init__(self, client):
        super().__init__(client)
        self.history = collections.defaultdict(list)  # the longest list known to be committed
        self.serial = itertools.count(1)
        self.key = 0

    def observe(self, key, items):
        with self.lock:
            known = self.history[key]
            common = min(len(known), len(items))
            require(known[:common] == items[:common], f"register {key} was both {known} and {items}")
            self.history[key] = max(known, items, key=len)

    def read(self, execute, key):
        known = self.history[key]
        rows = execute("SELECT length, items FROM soak.registers WHERE k = ?", key, level="SERIAL")
        length, items = (rows[0]["length"], rows[0]["items"]) if rows else (0, [])
        require(len(items) == length >= len(known), f"register {key} is {rows} after {known} was committed")
        self.observe(key, items)
        return items

    def step(self, thread, rng):
        key, item = self.key, next(self.serial)
        items = self.read(self.cql, key)
        if len(items) >= self.LENGTH_MAX:
            self.key = key + 1
        elif self.cql("UPDATE soak.registers SET length = ?, items = items + ? WHERE k = ? IF length = ?",
                      len(items) + 1, [item], key, len(items) or None)[0]["[applied]"]:
            self.observe(key, items + [item])

    def check(self):
        for key in list(self.history):
            self.read(self.retry, key)

    def settle(self):
        while True:
            length = len(self.read(self.retry, self.key))
            if length == 0 or self.retry("UPDATE soak.registers SET length = ? WHERE k = ? IF length = ?",
                                         length, self.key, length)[0]["[applied]"]:
                return

    def begin_backup(self):
        return self.copy(history=self.history.copy())


class Counters(Bounded):
    """Increments. A counter lies between the acknowledged and the attempted sum."""
    schema = ("CREATE TABLE IF NOT EXISTS soak.counters (k int PRIMARY KEY, n counter)",)
    KEYS = 50

    def read(self, execute, key):
        rows = execute("SELECT n FROM soak.counters WHERE k = ?", key)
        self.require_bounds("counter", key, rows[0]["n"] if rows else 0)

    def step(self, thread, rng):
        key = rng.randrange(self.KEYS)
        self.most[key] += 1
        self.cql("UPDATE soak.counters SET n = n + 1 WHERE k = ?", key)
        self.least[key] += 1
        self.read(self.cql, key)

    def check(self):
        for key in range(self.KEYS):
            self.read(self.retry, key)


class Bank(Bounded):
    """Transactions over three tables. Transfers preserve the total, and each one counts itself in a ledger."""
    schema = tuple(f"CREATE TABLE IF NOT EXISTS soak.{table} (k int PRIMARY KEY, n bigint) WITH transactional_mode = 'full'"
                   for table in ("checking", "savings", "ledger"))
    threads = 2
    is_synced = True
    ACCOUNTS = [(table, k) for table in ("checking", "savings") for k in range(3)]

    def __init__(self, client):
        super().__init__(client)
        self.rows = self.ACCOUNTS + [("ledger", thread) for thread in range(self.threads)]
        for table, k in self.rows:
            self.retry(f"INSERT INTO soak.{table} (k, n) VALUES (?, 0) IF NOT EXISTS", k)

    def audit(self, execute, thread):
        rows = self.ACCOUNTS + [("ledger", thread)]
        reads = " ".join(f"LET {table}{k} = (SELECT n FROM soak.{table} WHERE k = {k});" for table, k in rows)
        columns = ", ".join(f"{table}{k}.n" for table, k in rows)
        *balances, count = execute(f"BEGIN TRANSACTION {reads} SELECT {columns}; COMMIT TRANSACTION")[0].values()
        require(None not in balances and sum(balances) == 0, f"the balances {balances} do not add up to 0")
        self.require_bounds("ledger", thread, count)
        self.least[thread] = count

    def step(self, thread, rng):
        if rng.random() < 0.3:
            return self.audit(self.cql, thread)
        (source, s), (target, t) = rng.sample(self.ACCOUNTS, 2)
        amount = rng.randrange(1, 1000)
        self.most[thread] += 1
        self.cql(f"BEGIN TRANSACTION UPDATE soak.{source} SET n = n - {amount} WHERE k = {s};"
                 f" UPDATE soak.{target} SET n = n + {amount} WHERE k = {t};"
                 f" UPDATE soak.ledger SET n = n + 1 WHERE k = {thread}; COMMIT TRANSACTION")
        self.least[thread] += 1

    def check(self):
        for thread in range(self.threads):
            self.audit(self.retry, thread)

    def settle(self):
        updates = " ".join(f"UPDATE soak.{table} SET n = n + 0 WHERE k = {k};" for table, k in self.rows)
        self.retry(f"BEGIN TRANSACTION {updates} COMMIT TRANSACTION")


class Truncation(Workload):
    """Inserts with arbitrary old timestamps, and TRUNCATE. Acknowledged rows stay until the next TRUNCATE only."""
    schema = ("CREATE TABLE IF NOT EXISTS soak.queue (k bigint PRIMARY KEY, v int)",
              "CREATE MATERIALIZED VIEW IF NOT EXISTS soak.queue_by_v AS SELECT * FROM soak.queue"
              " WHERE v IS NOT NULL AND k IS NOT NULL PRIMARY KEY (v, k)")

    def __init__(self, client):
        super().__init__(client)
        self.serial = itertools.count(1)
        self.present, self.truncated = set(), set()  # keys of acknowledged inserts
        self.truncating = False  # a TRUNCATE has failed, and may or may not have happened
        self.truncations = 0  # attempts
        self.uncertain = set()  # keys of failed inserts

    def read(self, execute, level):
        for table in ("queue_by_v", "queue"):
            keys = {row["k"] for row in execute(f"SELECT k FROM soak.{table}", level=level)}
            require(not keys & self.truncated, f"{table}: rows {sorted(keys & self.truncated)} survived TRUNCATE")
        require(self.truncating or self.present <= keys, f"queue: rows {sorted(self.present - keys)} are lost")

    def step(self, thread, rng):
        choice, key = rng.random(), next(self.serial)
        if self.truncating or choice < 0.01:
            self.truncating = True
            self.truncations += 1
            self.cql("TRUNCATE soak.queue")
            self.truncated |= self.present
            self.present, self.truncating = set(), False
        elif choice < 0.1:
            self.read(self.cql, "QUORUM")
        else:
            insert = f"INSERT INTO soak.queue (k, v) VALUES ({key}, {key % 7})"
            self.uncertain.add(key)
            self.cql(rng.choice((insert, insert + " USING TIMESTAMP 1", insert + " IF NOT EXISTS")))
            self.uncertain.remove(key)
            self.present.add(key)

    def check(self):
        self.read(self.retry, "ALL")

    def settle(self):
        for key in self.uncertain:
            self.retry("INSERT INTO soak.queue (k, v) VALUES (?, ?) IF NOT EXISTS", key, key % 7)

    def begin_backup(self):
        model = self.copy()
        model.truncated, model.present = self.truncated.copy(), model.present.copy()
        return model

    def end_backup(self, model):
        model.truncating |= self.truncations != model.truncations


class Schema(Workload):
    """Takes one table after another through its life cycle. Every statement is repeated until it succeeds."""
    STATEMENTS = ("CREATE TABLE IF NOT EXISTS soak.{0} (k int PRIMARY KEY, a int)",
                  "INSERT INTO soak.{0} (k, a) VALUES (1, 2)",
                  "ALTER TABLE soak.{0} ADD IF NOT EXISTS b int",
                  "UPDATE soak.{0} SET b = 3 WHERE k = 1",
                  "CREATE INDEX IF NOT EXISTS ON soak.{0} (b)",
                  "SELECT k, a, b FROM soak.{0} WHERE b = 3",
                  "DROP TABLE IF EXISTS soak.{0}")

    def __init__(self, client):
        super().__init__(client)
        self.done = 0

    def step(self, thread, rng):
        if rng.random() < 0.9:  # schema changes are rare
            return False
        number, position = divmod(self.done, len(self.STATEMENTS))
        statement = self.STATEMENTS[position].format(f"scratch{number}")
        rows = self.cql(statement)
        require(not statement.startswith("SELECT") or rows == [{"k": 1, "a": 2, "b": 3}], f"{statement} returned {rows}")
        self.done += 1

    def check(self):
        dropped = {f"scratch{number}" for number in range(self.done // len(self.STATEMENTS))}
        for node in self.client.cluster.running():
            rows = node.cql("SELECT table_name FROM system_schema.tables WHERE keyspace_name = 'soak'", level="ONE")
            back = dropped & {row["table_name"] for row in rows}
            require(not back, f"{node.name} has the dropped tables {back}")


WORKLOADS = (Rows, Registers, Counters, Bank, Truncation, Schema)
