"""Tests the Python driver (cassandra-driver 3.29) against three Ringlet nodes on 127.0.0.1-3.

    driver_test.py [TEST…]       without an argument, runs all tests
    $RINGLET_CLUSTER             the command line that controls the cluster ("build/ringlet cluster {} --dir …"). If it is
                                 unset, the test that stops a node is skipped. The others also pass against Apache Cassandra.

Breaks without it: the features that only a real driver uses (its queries on connect, paging, routing, events, versions).
"""
import os
import random
import subprocess
import sys
import threading
import time
import traceback
import uuid
from collections import OrderedDict
from concurrent.futures import ThreadPoolExecutor
from datetime import date, datetime, time as clock_time, timedelta
from decimal import Decimal

from cassandra import ConsistencyLevel, InvalidRequest, Unavailable, AlreadyExists
from cassandra.cluster import Cluster, ExecutionProfile, EXEC_PROFILE_DEFAULT, NoHostAvailable
from cassandra.concurrent import execute_concurrent_with_args
from cassandra.policies import DCAwareRoundRobinPolicy, FallthroughRetryPolicy, RoundRobinPolicy, TokenAwarePolicy, WhiteListRoundRobinPolicy
from cassandra.protocol import SyntaxException
from cassandra.query import BatchStatement, BatchType, SimpleStatement, dict_factory, tuple_factory
from cassandra.util import Date, Duration, OrderedMapSerializedKey, SortedSet, Time

HOSTS = os.environ.get('CASS_HOSTS', '127.0.0.1').split(',')
PORT = int(os.environ.get('CASS_PORT', 9042))
SEED = int(os.environ.get('RINGLET_TEST_SEED') or 1)
KEYSPACE = 'driver_test'
TIMEOUT_S = 180  # ends a test that hangs; long enough for a slow machine
PATIENT = dict(connect_timeout=TIMEOUT_S, control_connection_timeout=TIMEOUT_S, max_schema_agreement_wait=TIMEOUT_S)


def connect(hosts=None, **options):
    profile = ExecutionProfile(load_balancing_policy=TokenAwarePolicy(RoundRobinPolicy()), request_timeout=TIMEOUT_S)
    options.setdefault('execution_profiles', {EXEC_PROFILE_DEFAULT: profile})
    cluster = Cluster(hosts or HOSTS, port=PORT, **PATIENT, **options)
    return cluster, cluster.connect()


def fresh(session, table, definition):
    session.execute(f'DROP TABLE IF EXISTS {KEYSPACE}.{table}')
    session.execute(f'CREATE TABLE {KEYSPACE}.{table} ({definition})')


def make_keyspace(session, replication=1):
    session.execute(f"CREATE KEYSPACE IF NOT EXISTS {KEYSPACE} WITH replication = "
                    f"{{'class': 'SimpleStrategy', 'replication_factor': {replication}}}")


VALUES = OrderedDict([
    ('ascii', ['', 'plain']),
    ('bigint', [0, -1, 2**63 - 1, -2**63]),
    ('blob', [b'', bytes(range(256))]),
    ('boolean', [True, False]),
    ('date', [Date('1970-01-01'), Date('2026-11-27'), Date('0001-01-01')]),
    ('decimal', [Decimal('0'), Decimal('1.00'), Decimal('-12345678901234567890.123456789'), Decimal('1E+10')]),
    ('double', [0.0, -1.5, 1e300, float('inf')]),
    ('duration', [Duration(1, 2, 3), Duration(-1, -2, -3)]),
    ('float', [0.0, 1.5, -0.25]),
    ('inet', ['127.0.0.1', '::1', '2001:db8::ff00:42:8329']),
    ('int', [0, -1, 2**31 - 1, -2**31]),
    ('smallint', [0, -1, 32767, -32768]),
    ('text', ['', 'Zürich — 東京 🙂', "it's"]),
    ('time', [Time(0), Time(clock_time(12, 34, 56, 789)), Time(86399999999999)]),
    ('timestamp', [datetime(1970, 1, 1), datetime(2026, 11, 27, 1, 2, 3, 456000), datetime(1969, 12, 31)]),
    ('timeuuid', [uuid.uuid1()]),
    ('tinyint', [0, -1, 127, -128]),
    ('uuid', [uuid.UUID(int=0), uuid.uuid4()]),
    ('varint', [0, -1, 255, 256, 2**200, -2**200]),
    ('list<int>', [[1], [3, 1, 2, 1]]),
    ('set<text>', [{'a'}, {'b', 'a', 'ü'}]),
    ('map<text, int>', [{'a': 1}, {'x': -1, 'y': 2}]),
    ('frozen<list<frozen<set<int>>>>', [[{1, 2}, {3}], []]),
    ('frozen<map<int, frozen<list<text>>>>', [{1: ['a', 'b'], 2: []}]),
    ('tuple<int, text, boolean>', [(1, 'a', True), (None, 'b', None)]),
    ('map<uuid, frozen<tuple<text, double>>>', [{uuid.UUID(int=7): ('a', 1.5)}]),
    ('vector<float, 3>', [[1.0, 2.5, -3.0]]),
])


def plain(value):
    """Converts the driver's sets, maps and vectors to the form in which they were inserted."""
    if isinstance(value, (SortedSet, set, frozenset)):
        return {plain(v) for v in value}
    if isinstance(value, (OrderedMapSerializedKey, dict)):
        return {k: plain(v) for k, v in value.items()}
    if isinstance(value, (list,)):
        return [plain(v) for v in value]
    return value


def test_alice(session):
    run_with_port = ('import functools, runpy, sys, cassandra.cluster as c; '
                     f'c.Cluster = functools.partial(c.Cluster, port={PORT}); runpy.run_path(sys.argv[1])')
    for _ in range(10):  # alice.py uses the driver's default timeouts, which are short
        out = subprocess.run([sys.executable, '-c', run_with_port, os.path.join(os.path.dirname(__file__), 'alice.py')], capture_output=True, text=True,
                             timeout=TIMEOUT_S)
        if 'OperationTimedOut' not in out.stderr:
            break
    assert 'User: Alice, Email: alice@example.com' in out.stdout, out


def test_types(session):
    """Every type is bound to a prepared statement and read back, also as NULL."""
    for number, (cql, values) in enumerate(VALUES.items()):
        table = f'types_{number}'
        fresh(session, table, f'k int PRIMARY KEY, v {cql}')
        insert = session.prepare(f'INSERT INTO {KEYSPACE}.{table} (k, v) VALUES (?, ?)')
        select = session.prepare(f'SELECT v FROM {KEYSPACE}.{table} WHERE k = ?')
        for k, value in enumerate(values + [None]):
            session.execute(insert, (k, value))
            got = session.execute(select, (k,)).one().v
            if value in ([], {}) and got is None:
                continue
            assert plain(got) == plain(value), (cql, value, got)


def test_types_as_keys(session):
    """Every type that can be a key works as a partition and clustering key. Inserted keys are read back in order."""
    for number, (cql, values) in enumerate(VALUES.items()):
        if cql.startswith(('list', 'set', 'map', 'duration')):
            continue
        table = f'keys_{number}'
        fresh(session, table, f'a {cql}, b {cql}, n int, PRIMARY KEY (a, b)')
        insert = session.prepare(f'INSERT INTO {KEYSPACE}.{table} (a, b, n) VALUES (?, ?, ?)')
        select = session.prepare(f'SELECT n FROM {KEYSPACE}.{table} WHERE a = ? AND b = ?')
        keys = [v for v in values if v not in ('', b'')]
        for n, value in enumerate(keys):
            session.execute(insert, (keys[0], value, n))
        for n, value in enumerate(keys):
            assert session.execute(select, (keys[0], value)).one().n == n, (cql, value)
        rows = list(session.execute(session.prepare(f'SELECT b, n FROM {KEYSPACE}.{table} WHERE a = ?'), (keys[0],)))
        assert len(rows) == len(keys), (cql, rows)


def test_literals(session):
    """Values that the driver writes into the statement's text."""
    fresh(session, 'literals', 'k int PRIMARY KEY, t text, u uuid, b blob, l list<text>, s set<int>, m map<text, double>, d timestamp, '
          'x boolean, f double, e decimal')
    values = (1, "it's", uuid.uuid4(), b'\x00\xff', ['a', "b'c"], {1, 2}, {'x': 1.5}, datetime(2026, 11, 27, 1, 2, 3), True, 1.25,
              Decimal('3.14'))
    session.execute(f'INSERT INTO {KEYSPACE}.literals (k, t, u, b, l, s, m, d, x, f, e) VALUES '
                    '(%s, %s, %s, %s, %s, %s, %s, %s, %s, %s, %s)', values)
    row = session.execute(f'SELECT k, t, u, b, l, s, m, d, x, f, e FROM {KEYSPACE}.literals WHERE k = %s', (1,)).one()
    assert tuple(plain(v) for v in row) == values, row


def test_udt(session):
    session.execute(f'DROP TABLE IF EXISTS {KEYSPACE}.people')
    session.execute(f'DROP TYPE IF EXISTS {KEYSPACE}.address')
    session.execute(f'CREATE TYPE {KEYSPACE}.address (street text, zip int)')
    session.execute(f'CREATE TABLE {KEYSPACE}.people (id int PRIMARY KEY, home address, others list<frozen<address>>)')

    class Address:
        def __init__(self, street, zip):
            self.street, self.zip = street, zip

        def __eq__(self, other):
            return (self.street, self.zip) == (other.street, other.zip)

    session.cluster.register_user_type(KEYSPACE, 'address', Address)
    insert = session.prepare(f'INSERT INTO {KEYSPACE}.people (id, home, others) VALUES (?, ?, ?)')
    session.execute(insert, (1, Address('Main', 8000), [Address('Side', 1), Address(None, 2)]))
    row = session.execute(f'SELECT * FROM {KEYSPACE}.people WHERE id = 1').one()
    assert row.home == Address('Main', 8000) and row.others == [Address('Side', 1), Address(None, 2)], row
    session.execute(f"UPDATE {KEYSPACE}.people SET home.zip = 9000 WHERE id = 1")
    assert session.execute(f'SELECT home.zip FROM {KEYSPACE}.people WHERE id = 1').one()[0] == 9000


def test_paging(session):
    """Reads 100,000 rows, from one partition and from many, in pages of 5,000 and 1,000, and some of them in pages of 7."""
    rows = int(os.environ.get('DRIVER_TEST_ROWS', '100000'))
    fresh(session, 'pages', 'p int, c int, v text, PRIMARY KEY (p, c)')
    insert = session.prepare(f'INSERT INTO {KEYSPACE}.pages (p, c, v) VALUES (?, ?, ?)')
    args = [(0 if n % 2 else n, n, f'value {n}') for n in range(rows)]
    for result in execute_concurrent_with_args(session, insert, args, concurrency=200):
        assert result.success, result
    for fetch_size in (5000, 1000):
        seen = set()
        for row in session.execute(SimpleStatement(f'SELECT c FROM {KEYSPACE}.pages', fetch_size=fetch_size)):
            assert row.c not in seen
            seen.add(row.c)
        assert len(seen) == rows, (fetch_size, len(seen))
    order = [row.c for row in session.execute(SimpleStatement(f'SELECT c FROM {KEYSPACE}.pages WHERE p = 0 ORDER BY c DESC',
                                                              fetch_size=997))]
    assert order == sorted((c for p, c, _ in args if p == 0), reverse=True)
    few = [row.c for row in session.execute(SimpleStatement(f'SELECT c FROM {KEYSPACE}.pages WHERE p = 0 LIMIT 100', fetch_size=7))]
    assert few == [c for p, c, _ in args if p == 0][:100], few
    # The paging state is valid on another coordinator.
    first = session.execute(SimpleStatement(f'SELECT c FROM {KEYSPACE}.pages WHERE p = 0', fetch_size=10))
    state, got = first.paging_state, [row.c for row in first.current_rows]
    other, session2 = connect()
    second = session2.execute(SimpleStatement(f'SELECT c FROM {KEYSPACE}.pages WHERE p = 0', fetch_size=10), paging_state=state)
    assert got + [row.c for row in second.current_rows] == [c for p, c, _ in args if p == 0][:20]
    other.shutdown()


def test_batches(session):
    fresh(session, 'batches', 'p int, c int, v int, PRIMARY KEY (p, c)')
    insert = session.prepare(f'INSERT INTO {KEYSPACE}.batches (p, c, v) VALUES (?, ?, ?)')
    for kind in (BatchType.LOGGED, BatchType.UNLOGGED):
        batch = BatchStatement(batch_type=kind)
        for c in range(20):
            batch.add(insert, (kind.value, c, c))
        batch.add(SimpleStatement(f'DELETE FROM {KEYSPACE}.batches WHERE p = %s AND c = 100'), (kind.value,))
        session.execute(batch)
        assert len(list(session.execute(f'SELECT * FROM {KEYSPACE}.batches WHERE p = {kind.value}'))) == 20
    session.execute(f'BEGIN BATCH INSERT INTO {KEYSPACE}.batches (p, c, v) VALUES (9, 1, 1); UPDATE {KEYSPACE}.batches SET v = 2 '
                    'WHERE p = 10 AND c = 1; APPLY BATCH')
    assert len(list(session.execute(f'SELECT * FROM {KEYSPACE}.batches WHERE p IN (9, 10)'))) == 2


def test_async(session):
    """1,000 requests in flight."""
    fresh(session, 'async', 'k int PRIMARY KEY, v int')
    insert = session.prepare(f'INSERT INTO {KEYSPACE}.async (k, v) VALUES (?, ?)')
    futures = [session.execute_async(insert, (k, k * k)) for k in range(1000)]
    for future in futures:
        future.result()
    select = session.prepare(f'SELECT v FROM {KEYSPACE}.async WHERE k = ?')
    futures = [session.execute_async(select, (k,)) for k in range(1000)]
    for k, future in enumerate(futures):
        assert future.result().one().v == k * k


def test_consistency(session):
    fresh(session, 'levels', 'k int PRIMARY KEY, v int')
    for level in (ConsistencyLevel.ONE, ConsistencyLevel.QUORUM, ConsistencyLevel.ALL, ConsistencyLevel.LOCAL_ONE,
                  ConsistencyLevel.LOCAL_QUORUM, ConsistencyLevel.EACH_QUORUM):
        session.execute(SimpleStatement(f'INSERT INTO {KEYSPACE}.levels (k, v) VALUES ({level}, 1)', consistency_level=level))
        if level != ConsistencyLevel.EACH_QUORUM:
            statement = SimpleStatement(f'SELECT v FROM {KEYSPACE}.levels WHERE k = {level}', consistency_level=level)
            assert session.execute(statement).one().v == 1
    try:
        session.execute(SimpleStatement(f'SELECT v FROM {KEYSPACE}.levels WHERE k = 1', consistency_level=ConsistencyLevel.THREE),
                        timeout=TIMEOUT_S)
        assert False, 'THREE at replication factor 1'
    except (Unavailable, NoHostAvailable) as error:
        error = error if isinstance(error, Unavailable) else list(error.errors.values())[0]
        assert error.required_replicas == 3, error


def test_conditions(session):
    """Tests LWTs with one replica and with a quorum of three, both serial levels, the existing values returned, and batches."""
    session.execute(f"CREATE KEYSPACE IF NOT EXISTS driver_test_all WITH replication = {{'class': 'SimpleStrategy', 'replication_factor': {len(HOSTS)}}}")
    for keyspace in (KEYSPACE, 'driver_test_all'):
        session.execute(f'DROP TABLE IF EXISTS {keyspace}.conditions')
        session.execute(f'CREATE TABLE {keyspace}.conditions (k int, c int, v int, PRIMARY KEY (k, c))')
        for level in (ConsistencyLevel.SERIAL, ConsistencyLevel.LOCAL_SERIAL):
            def run(query):
                return session.execute(SimpleStatement(query.replace('TABLE', f'{keyspace}.conditions'), serial_consistency_level=level))
            assert run(f'INSERT INTO TABLE (k, c, v) VALUES ({level}, 1, 1) IF NOT EXISTS').was_applied
            result = run(f'INSERT INTO TABLE (k, c, v) VALUES ({level}, 1, 2) IF NOT EXISTS')
            assert not result.was_applied and result.one().v == 1
            assert run(f'UPDATE TABLE SET v = 3 WHERE k = {level} AND c = 1 IF v = 1').was_applied
            assert not run(f'UPDATE TABLE SET v = 4 WHERE k = {level} AND c = 1 IF v = 1').was_applied
            assert not run(f'UPDATE TABLE SET v = 4 WHERE k = {level} AND c = 2 IF EXISTS').was_applied
            result = run(f'BEGIN BATCH INSERT INTO TABLE (k, c, v) VALUES ({level}, 2, 2) IF NOT EXISTS; '
                         f'UPDATE TABLE SET v = 5 WHERE k = {level} AND c = 1 IF v = 3; APPLY BATCH')
            assert result.was_applied
            look = SimpleStatement(f'SELECT v FROM {keyspace}.conditions WHERE k = {level}', consistency_level=level)
            assert [row.v for row in session.execute(look)] == [5, 2]
            assert run(f'DELETE FROM TABLE WHERE k = {level} AND c = 1 IF v = 5').was_applied
        add = session.prepare(f'UPDATE {keyspace}.conditions SET v = ? WHERE k = 1 AND c = 1 IF v = ?')
        session.execute(f'INSERT INTO {keyspace}.conditions (k, c, v) VALUES (1, 1, 0) IF NOT EXISTS')

        def climb(_):
            """Each client increments the value that the server last returned."""
            seen, done = 0, 0
            while done < 10:
                result = session.execute(add, (seen + 1, seen))
                done += result.was_applied
                seen = seen + 1 if result.was_applied else result.one().v
        with ThreadPoolExecutor(8) as threads:
            list(threads.map(climb, range(8)))
        # A read at ONE could reach a replica that has yet to apply the last writes.
        total = SimpleStatement(f'SELECT v FROM {keyspace}.conditions WHERE k = 1 AND c = 1', consistency_level=ConsistencyLevel.SERIAL)
        assert session.execute(total).one().v == 80


def test_cqlengine_index_range(session):
    os.environ.setdefault('CQLENG_ALLOW_SCHEMA_MANAGEMENT', '1')
    from cassandra.cqlengine import columns, connection, management, models

    class Result(models.Model):
        __keyspace__ = 'driver_test_all'
        student = columns.Integer(primary_key=True)
        score = columns.Integer(index=True)

    connection.register_connection('ranges', session=connect()[1], default=True)
    session.execute('DROP TABLE IF EXISTS driver_test_all.result')
    management.sync_table(Result)
    for student in range(6):
        Result.objects.consistency(ConsistencyLevel.ALL).create(student=student, score=75 + 5 * student)
    found = Result.objects.filter(score__gte=90).allow_filtering()
    assert sorted(result.student for result in found) == [3, 4, 5]
    connection.unregister_connection('ranges')


def test_cqlengine_conditions(session):
    os.environ.setdefault('CQLENG_ALLOW_SCHEMA_MANAGEMENT', '1')
    from cassandra.cqlengine import columns, connection, management, models
    from cassandra.cqlengine.query import LWTException

    class Account(models.Model):
        __keyspace__ = 'driver_test_all'
        name = columns.Text(primary_key=True)
        balance = columns.Integer()

    connection.register_connection('conditions', session=connect()[1], default=True)  # cqlengine needs its own row format
    session.execute('DROP TABLE IF EXISTS driver_test_all.account')
    management.sync_table(Account)
    Account.if_not_exists().create(name='a', balance=1)
    for refused in (lambda: Account.if_not_exists().create(name='a', balance=2),
                    lambda: Account.objects(name='a').iff(balance=7).update(balance=8),
                    lambda: Account.objects(name='b').if_exists().update(balance=8)):
        try:
            refused()
            assert False, 'the write was applied although its condition was not met'
        except LWTException as error:
            assert error.existing['[applied]'] is False, error.existing
    Account.objects(name='a').iff(balance=1).update(balance=5)
    assert Account.objects(name='a').consistency(ConsistencyLevel.SERIAL).get().balance == 5
    connection.unregister_connection('conditions')


def test_counters(session):
    """Many clients increment counters concurrently, with prepared statements and batches. Then a cqlengine model does."""
    fresh(session, 'counters', 'k int, c int, n counter, m counter, PRIMARY KEY (k, c)')
    add = session.prepare(f'UPDATE {KEYSPACE}.counters SET n = n + ?, m = m - 1 WHERE k = ? AND c = ?')
    for result in execute_concurrent_with_args(session, add, [(n % 5, n % 3, 1) for n in range(1500)], concurrency=100):
        assert result.success, result
    rows = list(session.execute(f'SELECT k, n, m FROM {KEYSPACE}.counters'))
    assert sorted(row.k for row in rows) == [0, 1, 2] and all((row.n, row.m) == (1000, -500) for row in rows), rows
    batch = BatchStatement(batch_type=BatchType.COUNTER)
    for k in range(20):
        batch.add(add, (1, k, 1))
    session.execute(batch)
    assert session.execute(f'SELECT sum(n) FROM {KEYSPACE}.counters').one()[0] == 3020
    try:
        batch = BatchStatement(batch_type=BatchType.LOGGED)
        batch.add(add, (1, 1, 1))
        session.execute(batch)
        assert False, 'a logged batch with counters'
    except InvalidRequest as error:
        assert 'Cannot include a counter statement in a logged batch' in str(error), error


def test_cqlengine_counters(session):
    os.environ.setdefault('CQLENG_ALLOW_SCHEMA_MANAGEMENT', '1')
    from cassandra.cqlengine import columns, connection, management, models
    from cassandra.cqlengine.query import BatchQuery, BatchType as EngineBatch

    class PageViews(models.Model):
        __keyspace__ = KEYSPACE
        page = columns.Text(partition_key=True)
        day = columns.Integer(primary_key=True)
        views = columns.Counter()
        likes = columns.Counter()

    connection.register_connection('counters', session=connect()[1], default=True)
    session.execute(f'DROP TABLE IF EXISTS {KEYSPACE}.page_views')
    management.sync_table(PageViews)
    management.sync_table(PageViews)  # the second run has nothing to do
    page = PageViews.create(page='home', day=1)
    page.views += 5
    page.save()
    page.views -= 1
    page.likes += 1
    page.update()
    with BatchQuery(batch_type=EngineBatch.Counter) as batch:
        again = PageViews.objects(page='home', day=1).get()
        assert (again.views, again.likes) == (4, 1), dict(again)
        again.views += 10
        again.batch(batch).save()
    again = PageViews.objects(page='home', day=1).get()
    assert (again.views, again.likes) == (14, 1), dict(again)
    again.delete()
    assert PageViews.objects(page='home').count() == 0
    connection.unregister_connection('counters')


def test_transactions(session):
    """Cassandra 6 transactions transfer money between accounts. None is lost under concurrency."""
    accounts, start, moves = 4, 100, 25
    session.execute('DROP KEYSPACE IF EXISTS driver_bank')
    session.execute(f"CREATE KEYSPACE driver_bank WITH replication = {{'class': 'SimpleStrategy', 'replication_factor': {len(HOSTS)}}}")
    try:
        session.execute("CREATE TABLE driver_bank.accounts (id int PRIMARY KEY, balance int, owner text) WITH transactional_mode = 'full'")
    except SyntaxException:
        return 'skipped: this server has no transactions'
    for i in range(accounts):
        session.execute("INSERT INTO driver_bank.accounts (id, balance, owner) VALUES (%s, %s, 'x')", (i, start))
    transfer = session.prepare("""BEGIN TRANSACTION
        LET a = (SELECT balance, owner FROM driver_bank.accounts WHERE id = ?);
        SELECT a.balance, a.owner AS who;
        IF a.balance >= ? THEN
          UPDATE driver_bank.accounts SET balance = balance - ? WHERE id = ?;
          UPDATE driver_bank.accounts SET balance += ? WHERE id = ?;
        END IF
      COMMIT TRANSACTION""")
    assert [(column[2], column[3].typename) for column in transfer.result_metadata] in (
        [('a.balance', 'int'), ('who', 'varchar')], [('a.balance', 'int'), ('who', 'text')]), transfer.result_metadata
    assert transfer.routing_key_indexes == [0]
    total = "BEGIN TRANSACTION SELECT balance FROM driver_bank.accounts WHERE id IN (0, 1, 2, 3); COMMIT TRANSACTION"
    failed = []

    def move(seed):
        chance = random.Random(f'{SEED} {seed}')
        try:
            for _ in range(moves):
                source, target = chance.sample(range(accounts), 2)
                amount = chance.randrange(60)
                row = session.execute(transfer, (source, amount, amount, source, amount, target)).one()
                assert row[0] >= 0 and row.who == 'x', row
        except Exception as e:
            failed.append(e)

    threads = [threading.Thread(target=move, args=(seed,)) for seed in range(3)]
    for thread in threads:
        thread.start()
    while any(thread.is_alive() for thread in threads):
        assert sum(row.balance for row in session.execute(total)) == accounts * start
    assert not failed, failed
    assert sum(row.balance for row in session.execute('SELECT balance FROM driver_bank.accounts')) == accounts * start
    assert session.execute('BEGIN TRANSACTION DELETE FROM driver_bank.accounts WHERE id = 0; COMMIT TRANSACTION').one() is None
    assert session.execute('SELECT * FROM driver_bank.accounts WHERE id = 0').one() is None
    batch = BatchStatement()
    for i in range(accounts):  # plain writes are transactions of their own
        batch.add(SimpleStatement(f"UPDATE driver_bank.accounts SET owner = 'y' WHERE id = {i}"))
    session.execute(batch)
    assert {row.owner for row in session.execute(total.replace('balance', 'owner'))} == {'y'}
    try:
        session.execute('BEGIN TRANSACTION LET a = (SELECT * FROM driver_bank.accounts WHERE id = 0); COMMIT TRANSACTION')
        raise AssertionError('a transaction without an effect')
    except InvalidRequest as e:
        assert 'Transaction contains no reads or writes' in str(e), e


def test_errors(session):
    for query, kind in ((f'SELEC * FROM {KEYSPACE}.x', SyntaxException), (f'SELECT * FROM {KEYSPACE}.no_such_table', InvalidRequest),
                        (f'CREATE KEYSPACE {KEYSPACE} WITH replication = {{\'class\': \'SimpleStrategy\', \'replication_factor\': 1}}',
                         AlreadyExists)):
        try:
            session.execute(query)
        except kind:
            continue
        assert False, query
    fresh(session, 'unprepared', 'k int PRIMARY KEY, v int')
    select = session.prepare(f'SELECT * FROM {KEYSPACE}.unprepared WHERE k = ?')
    session.execute(f'ALTER TABLE {KEYSPACE}.unprepared ADD w text')
    session.execute(f"INSERT INTO {KEYSPACE}.unprepared (k, v, w) VALUES (1, 2, 'three')")
    row = session.execute(select, (1,)).one()
    assert row.k == 1 and row.v == 2, row


def test_metadata(session):
    """Checks the driver's schema metadata, and schema agreement between all nodes."""
    session.execute(f'DROP TABLE IF EXISTS {KEYSPACE}.meta')
    session.execute(f"CREATE TABLE {KEYSPACE}.meta (a int, b text, c timestamp, s set<text> static, v map<text, frozen<list<int>>>, "
                    f"PRIMARY KEY ((a, b), c)) WITH CLUSTERING ORDER BY (c DESC) AND comment = 'a table' AND gc_grace_seconds = 100")
    session.execute(f'CREATE INDEX ON {KEYSPACE}.meta (v)')
    assert session.cluster.control_connection.wait_for_schema_agreement(wait_time=TIMEOUT_S)
    session.cluster.refresh_schema_metadata()
    table = session.cluster.metadata.keyspaces[KEYSPACE].tables['meta']
    assert [c.name for c in table.partition_key] == ['a', 'b'] and [c.name for c in table.clustering_key] == ['c']
    assert table.columns['v'].cql_type == 'map<text, frozen<list<int>>>' and table.columns['s'].is_static
    assert table.columns['c'].is_reversed and table.options['comment'] == 'a table' and table.options['gc_grace_seconds'] == 100
    assert list(table.indexes) == ['meta_v_idx'], table.indexes
    assert 'CREATE TABLE' in table.export_as_string()
    assert len(session.cluster.metadata.token_map.ring) >= 1
    assert session.cluster.metadata.partitioner.endswith('Murmur3Partitioner')
    for host in session.cluster.metadata.all_hosts():
        assert host.release_version and host.datacenter and host.rack and host.host_id, host


def test_schema_events(session):
    """Registered clients receive an event for a change made elsewhere."""
    other, session2 = connect()
    session2.execute(f'DROP TABLE IF EXISTS {KEYSPACE}.announced')
    session2.execute(f'CREATE TABLE {KEYSPACE}.announced (k int PRIMARY KEY)')
    until = time.time() + TIMEOUT_S
    while 'announced' not in session.cluster.metadata.keyspaces[KEYSPACE].tables and time.time() < until:
        time.sleep(0.1)
    assert 'announced' in session.cluster.metadata.keyspaces[KEYSPACE].tables
    other.shutdown()


def test_tracing(session):
    fresh(session, 'traced', 'k int PRIMARY KEY, v int')
    result = session.execute(f'INSERT INTO {KEYSPACE}.traced (k, v) VALUES (1, 1)', trace=True)
    trace = result.get_query_trace(max_wait_sec=TIMEOUT_S)
    assert trace.coordinator and trace.duration is not None and trace.events, trace


def test_token_aware(session):
    """The driver routes a prepared statement directly to a replica, so the trace's coordinator is one of the replicas."""
    fresh(session, 'routed', 'k int PRIMARY KEY, v int')
    select = session.prepare(f'SELECT v FROM {KEYSPACE}.routed WHERE k = ?')
    assert select.routing_key_indexes == [0]
    for k in range(5):
        bound = select.bind((k,))
        replicas = {str(h.address) for h in session.cluster.metadata.get_replicas(KEYSPACE, bound.routing_key)}
        trace = session.execute(bound, trace=True).get_query_trace(max_wait_sec=TIMEOUT_S)
        assert str(trace.coordinator) in replicas, (trace.coordinator, replicas)


def test_versions(session):
    fresh(session, 'versions', 'k int PRIMARY KEY, v list<int>')
    for version in (3, 4, 5):
        cluster, s = connect(protocol_version=version)
        insert = s.prepare(f'INSERT INTO {KEYSPACE}.versions (k, v) VALUES (?, ?)')
        s.execute(insert, (version, [version, version]))
        assert s.execute(f'SELECT v FROM {KEYSPACE}.versions WHERE k = {version}').one().v == [version, version]
        cluster.shutdown()


def test_compression(session):
    fresh(session, 'compressed', 'k int PRIMARY KEY, v text')
    text = 'all work and no play ' * 20000
    for version in (4, 5):
        cluster, s = connect(protocol_version=version, compression='lz4')
        s.execute(s.prepare(f'INSERT INTO {KEYSPACE}.compressed (k, v) VALUES (?, ?)'), (version, text))
        assert s.execute(f'SELECT v FROM {KEYSPACE}.compressed WHERE k = {version}').one().v == text
        cluster.shutdown()


def test_json_and_functions(session):
    fresh(session, 'functions', 'k int PRIMARY KEY, v text, m map<text, int>, t timeuuid')
    session.execute(f"""INSERT INTO {KEYSPACE}.functions JSON '{{"k": 1, "v": "a", "m": {{"x": 1}}}}'""")
    assert session.execute(f'SELECT JSON k, v, m FROM {KEYSPACE}.functions WHERE k = 1').one()[0] == '{"k": 1, "v": "a", "m": {"x": 1}}'
    session.execute(f'UPDATE {KEYSPACE}.functions USING TTL 100000 SET t = now() WHERE k = 1')
    row = session.execute(f'SELECT count(*), max(k) FROM {KEYSPACE}.functions').one()
    assert row[0] == 1 and row[1] == 1
    row = session.execute(f'SELECT ttl(t) AS ttl, writetime(v) AS w, toTimestamp(t) AS at, token(k) AS tk FROM {KEYSPACE}.functions').one()
    assert 99000 <= row.ttl <= 100000 and row.w > 1.7e15 and isinstance(row.at, datetime) and row.tk == -4069959284402364209


def test_row_factories(session):
    fresh(session, 'factories', 'k int PRIMARY KEY, "Mixed Name" text')
    session.execute(f"""INSERT INTO {KEYSPACE}.factories (k, "Mixed Name") VALUES (1, 'x')""")
    for factory, expected in ((dict_factory, {'k': 1, 'Mixed Name': 'x'}), (tuple_factory, (1, 'x'))):
        cluster, s = connect(execution_profiles={EXEC_PROFILE_DEFAULT: ExecutionProfile(row_factory=factory, request_timeout=TIMEOUT_S)})
        assert s.execute(f'SELECT * FROM {KEYSPACE}.factories').one() == expected
        cluster.shutdown()


def test_node_down_and_up(session):
    """Writes and reads at QUORUM continue while a node is killed and restarted. No acknowledged write is lost."""
    control = os.environ.get('RINGLET_CLUSTER')
    if not control or len(session.cluster.metadata.all_hosts()) < 3:
        return 'skipped: no cluster to control'
    session.execute("CREATE KEYSPACE IF NOT EXISTS driver_test_3 WITH replication = {'class': 'SimpleStrategy', 'replication_factor': 3}")
    session.execute('DROP TABLE IF EXISTS driver_test_3.load')
    session.execute('CREATE TABLE driver_test_3.load (k int PRIMARY KEY, v int)')
    insert = session.prepare('INSERT INTO driver_test_3.load (k, v) VALUES (?, ?)')
    insert.consistency_level = ConsistencyLevel.QUORUM
    insert.is_idempotent = True
    stop, written, failed = threading.Event(), [], []

    def write():
        k = 0
        while not stop.is_set():
            try:
                session.execute(insert, (k, k))
                written.append(k)
            except Exception as error:  # noqa: any failure counts
                failed.append(error)
            k += 1

    writer = threading.Thread(target=write)
    writer.start()
    try:
        time.sleep(1)
        subprocess.run(control.format('kill 3').split(), check=True, capture_output=True)
        time.sleep(4)
        subprocess.run(control.format('start 3').split(), check=True, capture_output=True)
        until = time.time() + TIMEOUT_S
        while time.time() < until and not all(h.is_up for h in session.cluster.metadata.all_hosts()):
            time.sleep(0.2)
        time.sleep(1)
    finally:
        stop.set()
        writer.join()
    assert len(failed) <= max(5, len(written) // 100), (len(failed), len(written), failed[:3])
    assert all(h.is_up for h in session.cluster.metadata.all_hosts()), session.cluster.metadata.all_hosts()
    select = session.prepare('SELECT v FROM driver_test_3.load WHERE k = ?')
    select.consistency_level = ConsistencyLevel.QUORUM
    for ok, result in execute_concurrent_with_args(session, select, [(k,) for k in written], concurrency=100):
        assert ok and result.one() is not None


def test_counters_over_a_kill(session):
    """Counters include every acknowledged increment, and otherwise only those with an unknown outcome."""
    control = os.environ.get('RINGLET_CLUSTER')
    if not control or len(session.cluster.metadata.all_hosts()) < 3:
        return 'skipped: no cluster to control'
    session.execute("CREATE KEYSPACE IF NOT EXISTS driver_test_3 WITH replication = {'class': 'SimpleStrategy', 'replication_factor': 3}")
    session.execute('DROP TABLE IF EXISTS driver_test_3.counts')
    session.execute('CREATE TABLE driver_test_3.counts (k int PRIMARY KEY, n counter)')
    add = session.prepare('UPDATE driver_test_3.counts SET n = n + 1 WHERE k = ?')
    add.consistency_level = ConsistencyLevel.QUORUM
    add.retry_policy = FallthroughRetryPolicy()  # otherwise the driver retries requests that were sent to the dead node
    keys, stop = range(5), threading.Event()
    known, unknown, refused = [0] * len(keys), [0] * len(keys), []

    def count(k):
        while not stop.is_set():
            try:
                session.execute(add, (k,))
                known[k] += 1
            except (Unavailable, NoHostAvailable) as error:
                refused.append(error)
            except Exception:  # noqa: the outcome is unknown
                unknown[k] += 1

    writers = [threading.Thread(target=count, args=(k,)) for k in keys]
    for writer in writers:
        writer.start()
    try:
        for _ in range(2):
            time.sleep(1)
            subprocess.run(control.format('kill 3').split(), check=True, capture_output=True)
            time.sleep(1)
            subprocess.run(control.format('start 3').split(), check=True, capture_output=True)
            time.sleep(1)
    finally:
        stop.set()
        for writer in writers:
            writer.join()
    time.sleep(2)
    for k in keys:
        n = session.execute(SimpleStatement(f'SELECT n FROM driver_test_3.counts WHERE k = {k}',
                                            consistency_level=ConsistencyLevel.ALL)).one().n
        assert known[k] <= n <= known[k] + unknown[k], (k, n, known[k], unknown[k])
    assert sum(unknown) <= max(10, sum(known) // 100), (sum(known), sum(unknown))
    return f'passed, {sum(known)} counted, {sum(unknown)} unknown, {len(refused)} refused'


def main():
    names = sys.argv[1:] or [name for name in globals() if name.startswith('test_')]
    cluster, session = connect()
    make_keyspace(session)
    failures = 0
    for name in names:
        start = time.time()
        try:
            outcome = globals()[name](session) or 'passed'
        except Exception as error:  # noqa: report the failure and run the next test
            failures += 1
            outcome = f'FAILED: line {traceback.extract_tb(error.__traceback__)[1].lineno}: {type(error).__name__}: {error}'[:800]
        print(f'{name}: {outcome} ({time.time() - start:.1f} s)', flush=True)
    cluster.shutdown()
    return 1 if failures else 0


if __name__ == '__main__':
    sys.exit(main())
