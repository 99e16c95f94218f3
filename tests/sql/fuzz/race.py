"""Two connections whose transactions race for a few rows.

Their statements are interleaved at random, also in the middle of a statement. Afterwards each row must be as a plain
SQLite table leaves it when the committed transactions run one after the other, in one of the two orders.
"""
import itertools
import random
import re
import sqlite3

from harness import Difference

KEYS = [(p, c) for p in range(2) for c in range(2)]
ROW = "p = {p} AND c = {c}"
# The call of hit() records each row that a statement changes. :seen is the result of READ.
HIT = "hit(p * 2 + c)"
READ = f"SELECT n, w FROM race WHERE {ROW}"
WRITE_BACK = f"UPDATE race SET n = iif({HIT}, (:seen * 2 + {{x}}) % 1000, 0) WHERE {ROW} AND :seen IS NOT NULL"
UPSERT = "REPLACE INTO race(p, c, n) VALUES ({p}, {c}, (coalesce(:seen, 0) * 2 + {x}) % 1000)"
CONDITIONAL = [f"UPDATE race SET n = iif({HIT}, (n * 3 + {{x}}) % 1000, 0) WHERE {{rows}}",
           f"UPDATE race SET w = iif({HIT}, {{x}}, 0) WHERE {{rows}} AND w IS NULL",
           f"UPDATE race SET w = iif({HIT}, NULL, 0) WHERE {{rows}} AND w >= 0",
           f"UPDATE race SET ttl = iif({HIT}, {{x}} * 10000, 0) WHERE {{rows}}",
           "INSERT OR IGNORE INTO race(p, c, n) VALUES ({p}, {c}, {x})",
           f"UPDATE race SET w = iif({HIT}, {{x}}, 0) WHERE {{rows}} AND n > 50",
           f"DELETE FROM race WHERE {{rows}} AND iif(n % 2, {HIT}, 0)"]
BLIND = "REPLACE INTO race(p, c, n) VALUES ({p}, {c}, {x})"
PADDING = f"REPLACE INTO race(p, c) SELECT 10 + {{x}}, value FROM json_each('{list(range(40))}')"
RETRYABLE = re.compile("run the (statement|transaction).* again")


class Transaction:
    """The statements of one connection in one round. `pending` holds pairs of a template and its fields."""

    def __init__(self, index, pending):
        self.index, self.pending = index, pending
        self.effects = {key: [] for key in KEYS}  # The statements that have changed each row, restricted to it.
        self.seen, self.hits = None, []
        self.is_running, self.error = False, None


class Race:
    def __init__(self, seed, harness):
        self.rng, self.harness = random.Random(f"race {seed}"), harness
        self.is_embedded, self.is_checked = not harness.backend.is_remote, not harness.backend.is_foreign
        self.transactions, self.log = [], []
        self.connections = [harness.ringlet.connect(index) for index in range(2)]
        self.reference = harness.reference.connect()
        self.reference.execute("CREATE TEMP TABLE race(p, c, n, w, ttl, PRIMARY KEY (p, c))")
        harness.driver.create_function(self.reference, "hit", lambda _: 1)
        keyspace, conflict = harness.backend.keyspace, self.rng.choice(["", "ON CONFLICT ABORT"])
        for index, connection in enumerate(self.connections):
            harness.driver.create_function(connection, "hit", lambda row, index=index: self.hit(index, KEYS[row]))
            connection.execute("SELECT ringlet_cql(?)", (
                f"CREATE KEYSPACE IF NOT EXISTS {keyspace} WITH replication = "
                f"{{'class': 'SimpleStrategy', 'replication_factor': {harness.backend.replication_factor}}}",)).fetchall()
            # SQLite would let only one connection write to a table of the database file.
            connection.execute(f"CREATE VIRTUAL TABLE temp.race USING ringlet(keyspace='{keyspace}',"
                               f" p INT, c INT, n INT, w INT, PRIMARY KEY (p, c) {conflict})")
            if not self.is_checked:
                connection.set_authorizer(lambda action, table, *_, index=index: self.forget_hits(index, action, table))

    def draw_transaction(self, index):
        rng, pending = self.rng, []
        templates, partition, length = [*CONDITIONAL], rng.randrange(2), rng.randrange(5)
        is_padded = self.is_embedded and length and rng.random() < 0.2
        # Timestamps decide between two blind writes, and for those of a transaction that has spilled.
        templates += [BLIND] * 3 * (self.is_embedded and index == 0 and not is_padded)
        for _ in range(max(length, 1)):
            fields = {"p": rng.randrange(2) if self.is_checked else partition, "c": rng.randrange(2),
                      "x": rng.randrange(1, 100)}
            fields["rows"] = rng.choice([ROW, ROW, "p = {p}"]).format(**fields)
            chosen = [rng.choice(templates)]
            if length and rng.random() < 0.2:
                chosen = [READ, rng.choice([WRITE_BACK, UPSERT])]
            pending += [(template, fields) for template in chosen]
        pending += [(PADDING, fields)] * bool(is_padded)
        return Transaction(index, [("BEGIN", {}), *pending, ("COMMIT", {})] if length else pending)

    def forget_hits(self, index, action, table):
        """An authorizer. SQLite recompiles a statement before it runs it again after a conflict."""
        if action in (sqlite3.SQLITE_UPDATE, sqlite3.SQLITE_DELETE) and table == "race" and self.transactions:
            self.transactions[index].hits = []
        return sqlite3.SQLITE_OK

    def hit(self, index, key):
        self.transactions[index].hits.append(key)
        other = self.transactions[1 - index]
        while other.pending and not other.is_running and self.rng.random() < 0.5:
            self.advance(other)
        return 1

    def advance(self, transaction):
        """Runs the next statement of a transaction."""
        connection, (template, fields) = self.connections[transaction.index], transaction.pending.pop(0)
        sql, indent = template.format(**fields), "    " * self.transactions[1 - transaction.index].is_running
        self.log.append(f"{indent}{transaction.index}: {sql}")
        transaction.is_running, transaction.hits = True, []
        try:
            result = connection.execute(sql, {"seen": transaction.seen}).fetchall()
        except self.harness.driver.error as error:
            self.log.append(f"{indent}{transaction.index}: -- {error}")
            rival = self.transactions[1 - transaction.index]
            if self.is_embedded and rival.is_running and "database is locked" in str(error):
                # The statement would wait for the one that has called hit(), which cannot go on in this thread.
                transaction.pending.insert(0, (template, fields))
                return
            transaction.pending, transaction.error = [], str(error)
            if connection.in_transaction:
                connection.execute("ROLLBACK")
            return
        finally:
            transaction.is_running = False
        if template == READ:
            transaction.seen = result[0][0] if result else None
        if template == READ or "VALUES" in template and self.count_changes(connection):
            transaction.hits = [(fields["p"], fields["c"])]
        for p, c in set(transaction.hits):
            transaction.effects[p, c].append(template.format(**{**fields, "rows": ROW.format(p=p, c=c)}))

    @staticmethod
    def count_changes(connection):
        return connection.execute("SELECT changes()").fetchall()[0][0]

    def read_row(self, connection, key):
        # With CQL only, an UPDATE that inherits the expiry may race with a renewal.
        ttl = "(ttl + 5000) / 10000 * 10000" if self.is_checked else "NULL"
        return connection.execute(f"SELECT p, c, n, w, {ttl} FROM race WHERE p = ? AND c = ?", key).fetchall()

    def run_serially(self, transactions, key, before):
        """Returns the row that the reference ends with, or None if one of the statements does not change it."""
        reference, seen = self.reference, None
        reference.execute("DELETE FROM race")
        reference.executemany("INSERT INTO race VALUES (?, ?, ?, ?, ?)", before)
        for sql in (sql for transaction in transactions for sql in transaction.effects[key]):
            result = reference.execute(sql, {"seen": seen}).fetchall()
            if sql.startswith("SELECT"):
                seen = result[0][0] if result else None
            elif not self.count_changes(reference):
                return None
        return self.read_row(reference, key)

    def run_round(self):
        """Raises Difference if no serial order explains the outcome. `log` then holds the round's statements."""
        rng = self.rng
        if rng.random() < 0.3:
            self.connections[0].execute("DELETE FROM race WHERE p = ? AND c = ?", rng.choice(KEYS))
        before = {key: self.read_row(self.connections[0], key) for key in KEYS}
        self.transactions, self.log = [self.draw_transaction(index) for index in range(2)], []
        while waiting := [transaction for transaction in self.transactions if transaction.pending]:
            self.advance(rng.choice(waiting))
        committed = [transaction for transaction in self.transactions if not transaction.error]
        self.harness.statistics.update({"races": 1, "races without a conflict": len(committed) == 2})
        for transaction in self.transactions:
            if transaction.error and not (committed and RETRYABLE.search(transaction.error)):
                raise Difference("success", transaction.error, "at most one retryable conflict")
        for key in KEYS:
            actual = self.read_row(rng.choice(self.connections), key)
            expected = [self.run_serially(order, key, before[key]) for order in itertools.permutations(committed)]
            if actual not in expected:
                raise Difference(f"the row {key}, which was {before[key]}", actual, " or ".join(map(str, expected)))
