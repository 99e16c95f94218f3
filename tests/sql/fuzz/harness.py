"""Runs steps on a database with Ringlet tables and on the reference database, and compares the outcomes."""
import collections
import itertools
import os
import re
import shutil
import sys
import tempfile
import time
import zlib

from bulk import SAME_ERROR
from script import CONTENTS, DEFINE, DISCONNECT, EXPIRE, FEED, INDEX, NEXT, NODETOOL, ORDERED, QUERIES, REOPEN
from script import OUTAGE, SESSION, SUBSET, WRITE
from strict import MAY_REFUSE_FORM
from values import COUNTER, TYPES, empty_as_null
from vectors import K_REFUSAL, MAY_REFUSE_K, measure

sys.path.append(os.path.dirname(os.path.abspath(__file__)) + "/../../proc")
from feed_model import Mirror, OrderedMirror, normalize, read_table

# Errors with which Ringlet declines a valid statement, as the SQL guides say. The reference then skips it.
REFUSAL = re.compile("|".join([
    "allow_filtering",  # The plan needs a scan that the statement does not permit.
    "cannot look up a TEXT column by a number",  # SQLite hides whether 5 equals '05'.
    "SQLite does not report to a virtual table",  # It hides the collation of some comparisons.
    "the bound of a range must be",  # The operand is not of the column's type.
    "many time UUIDs have the same time",  # An equality compares a time UUID with a time.
    "'Inf' compares as text",  # SQLite would not match the infinity that a column stores for this text.
    "SQLite may have rounded a REAL",  # Text such as '1.0e+30' is compared with a VARINT or a DECIMAL.
    "a number is not a time",  # This and the next two are the rules of strict tables.
    "this number may have been rounded",
    "SQLite may compare without the column's type",
    "in another form, which SQLite would not match",  # An ordinary table has other spellings than its partner.
    "would read its own rows",  # An INSERT in a cluster reads its table again through a stored view.
    "SQLite does not report which INSERT",  # A trigger has two for one table, with different columns or OR ABORT.
    "sees only after COMMIT",  # CQL uses the name of a table that the transaction has dropped or renamed.
    "do not read it before",  # A cluster cannot repeat the reads of a transactional table that is then replaced.
]))
# SQLite does not show that a number with a COLLATE is a literal, so a time cannot be compared with it by <> or IS.
COLLATED_NUMBER = re.compile(r"[ (]-?[\d.e]+ COLLATE")
UNTYPED_REFUSAL = "could compare this value without the column's type"
UNCHECKABLE = "ringlet_last_write_wins"  # The remedy for a transaction that CQL cannot check.
FAILED_COPY_REFUSAL = "a copy had failed"  # A transaction has dropped a table after a failed write (docs/design/schema.md).
# The further refusals with CQL only. Any other backend fails the run with them.
FOREIGN_REFUSAL = re.compile("|".join([
    "also SET ringlet_ttl",  # The expiry of a row without values is unknown.
    "batch_size_fail_threshold",  # A write of many rows with long keys exceeds the server's limit.
    "only the scale of a decimal key",  # Cassandra would keep the old one.
    UNCHECKABLE,
]))
# The errors that the reference may report. Any other means that the generator wrote an invalid statement.
EXPECTED_ERROR = re.compile("constraint failed|user-defined function raised|rejected value|"
                            "already exists|already another table|duplicate column|no such index|after drop column|"
                            "cannot drop|Cannot add")
MATERIALIZED_VIEW = re.compile(r"\bm0\b")  # The name that schema.py gives it.
# The kinds of plan that are counted, and how EXPLAIN QUERY PLAN shows them.
INDEX_PLANS = {"plans with an index": r":index ", "plans with an index range": r":index [^\n]*[<>]=?\[",
               "plans with an index and IN": r":index [^\n]*~\[", "plans with several indexes": r":index .* using \w+,",
               "plans in the order of an index": r":index order ",
               "plans with a vector index": r" nearest \w+ using ",
               "plans with indexes for OR": r"MULTI-INDEX OR\n.*\n.*:index "}
EXPLAIN_ONE_IN = 16  # Statements. Explaining all of them would take too long.
CLOCK_MARGIN_S = 0.02  # A coarse clock may lag by this much.
PROGRESS_INTERVAL = 1_000_000  # Instructions of SQLite's virtual machine.
PROGRESS_CALLS_MAX = 30  # A statement that runs longer is considered endless and is interrupted.


class Difference(Exception):
    """The databases disagree about `aspect`. Differences with the same `signature` probably have the same cause."""

    def __init__(self, aspect, ringlet, reference):
        super().__init__(f"{aspect}\n  Ringlet:   {ringlet}\n  reference: {reference}")
        self.signature = (aspect, ringlet[:40], reference[:40]) if aspect == "success" else aspect


def reject(value):
    raise ValueError("rejected value")


def regexp(pattern, text):
    return None if text is None else re.search(pattern, text) is not None


def octet_length(value):
    return None if value is None else len(value.encode() if isinstance(value, str) else value)


def format_rows(rows):
    """Returns representations, which distinguish 1 from 1.0. A zero loses its sign, as it does in a plain table."""
    return [text.replace("-0.0,", "0.0,").replace("-0.0)", "0.0)") for text in map(repr, rows)]


def describe_rows(rows):
    return f"{len(rows)} rows: {' '.join(rows[:8])}{' ...' * (len(rows) > 8)}"


class Database:
    """A database file with up to two connections, which open when they are first used."""

    def __init__(self, driver, path, prepare):
        self.driver, self.path, self.prepare = driver, path, prepare
        self.connections = [None, None]
        self.session_statements = []
        self.traced_calls = self.progress_calls = 0

    def connect(self, index=0):
        connection = self.connections[index]
        if connection is None:
            connection = self.connections[index] = self.driver.open(self.path)
            for pragma in "synchronous = OFF", "journal_mode = WAL", "temp_store = MEMORY":
                connection.execute("PRAGMA " + pragma).fetchall()
            connection.set_progress_handler(self.is_endless, PROGRESS_INTERVAL)
            self.driver.create_function(connection, "traced", self.trace_call)
            self.prepare(connection)
            for sql in self.session_statements:
                connection.execute(sql).fetchall()
        return connection

    def trace_call(self, value):
        self.traced_calls += 1
        return value

    def is_endless(self):
        self.progress_calls += 1
        return self.progress_calls > PROGRESS_CALLS_MAX

    def execute(self, index, text, parameters):
        """Returns the rows of each statement in `text` and None, or None and the message of the first error."""
        self.traced_calls = self.progress_calls = 0
        try:
            connection = self.connect(index)
            return [connection.execute(sql, parameters).fetchall() for sql in text.split(NEXT) if sql], None
        except self.driver.error as error:
            return None, f"{getattr(error, 'sqlite_errorname', type(error).__name__)}: {error}"

    def in_transaction(self, index):
        return self.connections[index] is not None and self.connections[index].in_transaction

    def close(self, indexes=(0, 1)):
        for index in indexes:
            if self.connections[index] is not None:
                self.connections[index].close()
                self.connections[index] = None


class Harness:
    """The two databases of one history. Use it in a `with` statement."""

    def __init__(self, driver, backend, scratch, statistics=None):
        self.driver, self.backend = driver, backend
        self.statistics = collections.Counter() if statistics is None else statistics
        self.directory = tempfile.mkdtemp(dir=scratch)
        path = os.path.join(self.directory, "app.db")
        self.ringlet = Database(driver, path, self.prepare_ringlet)
        self.reference = Database(driver, os.path.join(self.directory, "reference.db"), self.prepare_reference)
        self.last_step_failed = self.is_disconnected = False
        # An INSERT into a local table sets last_insert_rowid() even if Ringlet then refuses a statement of its trigger.
        self.rowids_after_refusal = {}
        self.has_failed_write = self.drops_after_failure = False  # In the open transaction.
        self.consumers = {}  # Of the change feeds, by table.
        backend.begin_history(path)
        if backend.is_main_database:
            self.load_extension(driver.open(":memory:")).close()  # registers the VFS
            self.ringlet.path = f"{backend.node}/{backend.keyspace}"

    def __enter__(self):
        return self

    def __exit__(self, *exception):
        self.reference.close()
        self.ringlet.close()
        self.ringlet.session_statements.clear()
        self.is_disconnected = False
        self.backend.end_history(self.ringlet.connect)
        self.ringlet.close()
        shutil.rmtree(self.directory)

    def load_extension(self, connection):
        connection.enable_load_extension(True)
        connection.load_extension(f"{self.backend.build}/ringlet.so")
        return connection

    def prepare_ringlet(self, connection):
        self.load_extension(connection)
        if self.driver.version < (3, 42):
            # The Bloom filter of an automatic index loses values that are equal only under a collation.
            connection.execute("PRAGMA automatic_index = OFF")
        if not self.is_disconnected:
            self.backend.prepare_connection(connection)

    def prepare_reference(self, connection):
        connection.execute("PRAGMA automatic_index = OFF")  # The simpler its plans, the more reliable the reference.
        self.driver.create_function(connection, "reject", reject)
        self.driver.create_function(connection, "regexp", regexp, 2)
        if self.driver.version < (3, 43):
            self.driver.create_function(connection, "octet_length", octet_length)
        self.driver.create_function(connection, "measure", measure)
        self.driver.create_function(connection, "empty_as_null", empty_as_null)
        for type_ in TYPES + [COUNTER]:
            self.driver.create_function(connection, f"as_{type_.identifier}", type_.convert)
            self.driver.create_function(connection, f"as_key_{type_.identifier}", type_.convert_key)
            if type_.order:
                connection.create_collation(f"as_{type_.identifier}", type_.collate)

    def in_transaction(self, index):
        return self.reference.in_transaction(index)

    def query_reference(self, index, sql):
        return self.reference.connect(index).execute(sql).fetchall()

    def run(self, step):
        """Runs one step. Raises Difference if the databases disagree."""
        self.last_step_failed = False
        if step.kind not in (*QUERIES, INDEX) and self.in_transaction(1 - step.connection):
            return  # Only a shrunk history has two writers at once. race.py tests those.
        if self.in_transaction(step.connection) and MATERIALIZED_VIEW.search(step.ringlet):
            return  # Only a shrunk history reads the view here, where it lacks the transaction's writes.
        if step.kind in (REOPEN, DISCONNECT):
            self.is_disconnected |= step.kind == DISCONNECT
            self.ringlet.close()
            self.reference.close()
        elif step.kind == NODETOOL:
            self.run_nodetool(step)
        elif step.kind in (DEFINE, SESSION, INDEX):
            self.define(step)
        elif step.kind == OUTAGE:
            self.backend.set_outage(int(step.ringlet.split()[1]) if step.ringlet else None)
        elif step.kind == FEED:
            self.compare_feed(step)
        elif step.kind == EXPIRE:
            self.define(step)
            time.sleep(1 - time.time() % 1 + CLOCK_MARGIN_S)  # Values expire at the start of a second.
        else:
            self.run_statement(step)

    def run_nodetool(self, step):
        try:
            self.backend.run_nodetool(self.ringlet.connect(step.connection), self.backend.localize(step.ringlet))
        except self.driver.error as error:
            raise Difference("success", str(error), "succeeded") from None

    def compare_feed(self, step):
        table = self.backend.localize(step.ringlet).split("'")[1]
        if self.in_transaction(step.connection):
            return  # Only a shrunk history reads the feed here, where it lacks the transaction's writes.
        connection = self.ringlet.connect(step.connection)
        consumers = self.consumers.setdefault(table, [Mirror()] + [OrderedMirror()] * (not self.backend.is_remote))
        try:
            events = consumers[0].follow(connection, table)
            expected = read_table(connection, table)
        except self.driver.error as error:
            raise Difference("success", str(error), "succeeded") from None
        self.statistics["events"] += len(events)
        for consumer, event in itertools.product(consumers[1:], events):
            consumer.apply(event)
        for consumer in consumers:
            if (actual := normalize(consumer.get_rows())) != expected:
                raise Difference(f"rows that {type(consumer).__name__} rebuilt from the feed",
                                 "only in the feed, " + describe_rows([repr(r) for r in actual if r not in expected]),
                                 "only in the table, " + describe_rows([repr(r) for r in expected if r not in actual]))

    def define(self, step):
        errors = []
        for database, text in (self.ringlet, self.backend.localize(step.ringlet)), (self.reference, step.reference):
            errors.append(database.execute(step.connection, text, {})[1])
            if step.kind == SESSION and text and not errors[-1]:
                database.session_statements.append(text)
                database.close([1])
        if any(errors):
            raise Difference("success", *(error or "succeeded" for error in errors))

    def run_on_ringlet(self, step):
        """Every backend runs with its default settings, except that CQL can check only one partition. With CQL only,
        most transactions therefore turn the checks off, and a single statement does so after it has been refused."""
        index, text = step.connection, self.backend.localize(step.ringlet)
        if self.in_transaction(index) or not self.backend.is_foreign:
            return self.ringlet.execute(index, text, step.parameters)
        for last_write_wins in text == "BEGIN" or text.startswith("SAVEPOINT"), True:
            self.ringlet.execute(index, f"SELECT ringlet_last_write_wins({last_write_wins:d})", {})
            actual, error = self.ringlet.execute(index, text, step.parameters)
            if UNCHECKABLE not in (error or "") and "a write to counters cannot depend" not in (error or ""):
                break
        return actual, error

    def run_statement(self, step):
        index, statistics = step.connection, self.statistics
        statistics["checks" if step.kind == CONTENTS else "statements"] += 1
        if not (self.in_transaction(0) or self.in_transaction(1)):
            self.has_failed_write = self.drops_after_failure = False
        actual, error = self.run_on_ringlet(step)
        self.drops_after_failure |= self.has_failed_write and "DROP TABLE" in step.ringlet
        self.has_failed_write |= error is not None and step.kind not in QUERIES
        self.last_step_failed = error is not None
        if error and MAY_REFUSE_FORM in step.ringlet and (REFUSAL.search(error) or UNTYPED_REFUSAL in error):
            statistics["refused for its operand's form"] += 1
            return
        if error and step.kind != CONTENTS and (REFUSAL.search(error) or MAY_REFUSE_K in step.ringlet and K_REFUSAL in error or
                                                COLLATED_NUMBER.search(step.ringlet) and UNTYPED_REFUSAL in error or
                                                self.drops_after_failure and FAILED_COPY_REFUSAL in error or
                                                self.backend.is_foreign and FOREIGN_REFUSAL.search(error)):
            statistics["refused"] += 1
            statistics["refused by a precondition"] += UNCHECKABLE in error
            if step.ringlet == "RELEASE outermost":  # SQLite stays in a transaction after it has failed.
                self.ringlet.execute(index, "ROLLBACK", {})
            if step.ringlet in ("COMMIT", "RELEASE outermost"):
                self.reference.execute(index, "ROLLBACK", {})
            self.rowids_after_refusal[index] = [counts[1] for counts in self.read_counts(index)]
            return
        expected, expected_error = self.reference.execute(index, step.reference, step.parameters)
        if (error is None) != (expected_error is None):
            raise Difference("success", error or "succeeded", expected_error or "succeeded")
        if error != expected_error and SAME_ERROR in step.ringlet:
            raise Difference("error", error, expected_error)
        if self.ringlet.in_transaction(index) != self.in_transaction(index):
            raise Difference("open transaction", self.ringlet.in_transaction(index), self.in_transaction(index))
        if error:
            statistics["failed" if EXPECTED_ERROR.search(expected_error) else "invalid"] += 1
            statistics["failed a CHECK"] += "CHECK constraint failed" in error
        elif step.kind == WRITE:
            self.compare_counts(index)
        elif step.kind in QUERIES:
            self.compare_rows(step.kind, actual[0], expected)
        if not error and step.kind in (*QUERIES, WRITE) and step.kind != CONTENTS:
            self.count_plan(step)

    def count_plan(self, step):
        """Counts how often indexes are used, in a sample that depends only on the text of the statements."""
        if zlib.crc32(step.ringlet.encode()) % EXPLAIN_ONE_IN:
            return
        text = "EXPLAIN QUERY PLAN " + self.backend.localize(step.ringlet)
        results, error = self.ringlet.execute(step.connection, text, step.parameters)
        if error:
            raise Difference("success", error, "succeeded")
        plan = "\n".join(row[3] for row in results[0])
        found = [name for name, pattern in INDEX_PLANS.items() if re.search(pattern, plan)]
        self.statistics.update(["plans"] + (found or ["plans without an index"]))

    def read_counts(self, index):
        return [database.connect(index).execute("SELECT changes(), last_insert_rowid()").fetchall()[0]
                for database in (self.ringlet, self.reference)]

    def compare_counts(self, index):
        (changes, rowid), (expected_changes, expected_rowid) = self.read_counts(index)
        self.statistics["writes"] += 1
        self.statistics["writes without effect"] += expected_changes == 0
        if changes != expected_changes:
            raise Difference("changes()", changes, expected_changes)
        if rowid != expected_rowid and [rowid, expected_rowid] != self.rowids_after_refusal.get(index):
            raise Difference("last_insert_rowid()", rowid, expected_rowid)

    def compare_rows(self, kind, rows, results):
        if kind != CONTENTS:
            self.statistics["queries"] += 1
            self.statistics["queries without rows"] += not results[0]
        actual, expected = format_rows(rows), format_rows(results[0])
        if self.ringlet.traced_calls != self.reference.traced_calls and len(actual) == len(expected):
            raise Difference("calls of traced()", self.ringlet.traced_calls, self.reference.traced_calls)
        if actual == expected or kind != ORDERED and sorted(actual) == sorted(expected):
            return
        if kind == SUBSET:
            if len(actual) != len(expected):
                raise Difference("rows", describe_rows(actual), describe_rows(expected))
            expected = format_rows(results[1])
        extra = list((collections.Counter(actual) - collections.Counter(expected)).elements())
        missing = list((collections.Counter(expected) - collections.Counter(actual)).elements())
        if extra or missing and kind != SUBSET:
            raise Difference("rows", "only here, " + describe_rows(extra), "only here, " + describe_rows(missing))
        if kind == ORDERED:
            raise Difference("rows", "in this order, " + describe_rows(actual), describe_rows(expected))
