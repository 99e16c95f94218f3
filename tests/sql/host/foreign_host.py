"""Tests SQL over cassandra:// with a server that stops, restarts, is slow or requires a password.

It is run by tests/proc/foreign_test."""
import os
import re
import signal
import sqlite3
import subprocess
import sys
import time
import urllib.request

sys.dont_write_bytecode = True
sys.path.append(os.path.dirname(os.path.abspath(__file__)) + '/../../proc')
from fixture import interrupting

build, tmp, port = sys.argv[1:]
PORT = int(port)  # the caller has reserved this port and the next
URL = f'cassandra://127.0.0.1:{PORT}?extensions=0'
os.environ.pop('RINGLET_CONNECT', None)


def connect(url=None, *options):
    db = sqlite3.connect(':memory:', isolation_level=None, check_same_thread=False)
    db.enable_load_extension(True)
    db.execute('SELECT load_extension(?)', (f'{build}/ringlet',))
    if url:
        db.execute(f"SELECT ringlet_connect({', '.join('?' * (1 + len(options)))})", (url, *options))
    return db


def start(*options):
    log = open(f'{tmp}/log', 'w+')
    node = subprocess.Popen([f'{build}/ringlet', 'node', '--data', f'{tmp}/far', '--listen', f'127.0.0.1:{PORT + 1}',
                             '--cql', f'127.0.0.1:{PORT}', *options], stdout=log, stderr=subprocess.STDOUT)
    while 'serving CQL' not in open(log.name).read():
        assert node.poll() is None, open(log.name).read()
        time.sleep(0.02)
    return node


def fails(words, db, sql, *values):
    try:
        db.execute(sql, values).fetchall()
    except sqlite3.Error as error:
        assert words in str(error), f'{sql}: "{error}" does not say "{words}"'
        return
    raise AssertionError(f'{sql}: no error')


def one(db, sql):
    return db.execute(sql).fetchone()[0]


db = connect()
fails('Connection refused', db, 'SELECT ringlet_connect(?)', URL)
fails('Connection refused', db, 'SELECT ringlet_connect(?)', URL)  # the call can be retried
for url, words in (('cassandra://', 'no host'), ('cassandra://me:secret@host', 'not contain a password'), ('cassandra://host?x=1', 'unknown')):
    fails(words, connect(), 'SELECT ringlet_connect(?)', url)

node = start()
db = connect(URL)
db.execute("""SELECT ringlet_cql('CREATE KEYSPACE k WITH replication = {''class'': ''SimpleStrategy'', ''replication_factor'': 1}')""")
db.execute("CREATE VIRTUAL TABLE t USING ringlet(keyspace='k', a INT, b INT, v TEXT, PRIMARY KEY (a, b))")
db.execute("INSERT INTO t VALUES (1, 1, 'x'), (1, 2, 'y')")

# CQL reports the expiry of values only, so a row without one gets a value or moves only if it is given a TTL.
db.execute("INSERT INTO t(a, b, v, ttl) VALUES (7, 1, NULL, 3600), (7, 2, 'x', 3600), (7, 3, 'x', 0)")
for assignment in 'a = 8', "v = 'y'":
    fails('also SET ringlet_ttl', db, f'UPDATE t SET {assignment} WHERE a = 7 AND b = 1')
db.execute("UPDATE t SET v = 'y', ringlet_ttl = 0 WHERE a = 7 AND b = 1")
db.execute('SELECT ringlet_last_write_wins(1)')  # the rows move to another partition
db.execute('UPDATE t SET a = 8 WHERE a = 7')
assert db.execute('SELECT b, ttl > 0 FROM t WHERE a = 8').fetchall() == [(1, None), (2, 1), (3, None)]
db.execute('DELETE FROM t WHERE a = 8')

# A transaction cannot add to a counter that it has deleted, unless it has undone the deletion.
db.execute("SELECT ringlet_cql('CREATE TABLE k.n (a int, b int, m counter, n counter, PRIMARY KEY (a, b))')")
db.execute('CREATE VIRTUAL TABLE n USING ringlet(k.n)')
db.execute('INSERT INTO n VALUES (1, 1, 1, 1)')
for deletion in ("SELECT ringlet_cql('DELETE FROM k.n WHERE a = 1 AND b = 1')",
                 "SELECT ringlet_cql('DELETE n FROM k.n WHERE a = 1 AND b = 1')",
                 "SELECT ringlet_cql('DELETE FROM k.n WHERE a = 1 AND b < 2')", "SELECT ringlet_cql('DELETE FROM k.n WHERE a = 1')"):
    db.execute('BEGIN')
    db.execute('INSERT INTO n VALUES (2, 1, 1, 1)')
    db.execute('SAVEPOINT s')
    db.execute(deletion).fetchall()
    fails('has deleted this counter', db, 'INSERT INTO n VALUES (1, 1, NULL, 3)')
    db.execute('INSERT INTO n VALUES (2, 1, 1, 1)')
    if 'b' in deletion:
        db.execute('INSERT INTO n VALUES (1, 2, 1, 1)')
    if 'DELETE n' in deletion:
        db.execute('INSERT INTO n VALUES (1, 1, 1, NULL)')
    db.execute('ROLLBACK TO s')
    db.execute('INSERT INTO n VALUES (1, 1, NULL, 3)')
    db.execute('COMMIT')
assert one(db, 'SELECT n FROM n WHERE a = 1 AND b = 1') == 13
db.execute("SELECT ringlet_cql('DROP TABLE k.n')")

# An unreachable contact point is skipped.
assert one(connect(f'cassandra://127.0.0.1:1,127.0.0.1:{PORT}'), "SELECT ringlet_import('k')") == 'k.t'

# A schema change by another client is visible without reopening anything.
other = connect(URL)
other.execute("SELECT ringlet_cql('ALTER TABLE k.t ADD w TEXT')")
time.sleep(1.1)
assert one(db, "SELECT ringlet_cql('SELECT w FROM k.t WHERE a = 1 AND b = 1')") == '[{"w": null}]'

# The same holds within a transaction, whose buffered writes still reach the intended columns.
db.execute('BEGIN')
db.execute("INSERT INTO t(a, b, v) VALUES (5, 5, 'mine')")
other.execute("SELECT ringlet_cql('ALTER TABLE k.t ADD aa TEXT')")
time.sleep(1.1)
assert one(db, "SELECT v FROM t WHERE a = 5") == 'mine'
fails('commit first', db, "SELECT ringlet_cql('CREATE TYPE k.refused (a TEXT)')")
db.execute('COMMIT')
assert one(other, "SELECT ringlet_cql('SELECT aa, v, w FROM k.t WHERE a = 5')") == '[{"aa": null, "v": "mine", "w": null}]'

# USE in one session does not affect another.
other.execute("SELECT ringlet_cql('USE k')")
assert one(other, "SELECT ringlet_cql('SELECT count(*) FROM t')") == '[{"count": 3}]'
fails('keyspace', db, "SELECT ringlet_cql('SELECT count(*) FROM t')")

# CQL paging resumes consistently, both within a transaction that has written and across one.
db.execute("SELECT ringlet_batch('unlogged')")
db.execute('BEGIN')
db.executemany("INSERT INTO t(a, b, v) VALUES (?, 1, 'many')", ((a,) for a in range(1000, 4500)))
db.execute('COMMIT')
db.execute("SELECT ringlet_batch('logged')")
db.execute('BEGIN')
db.execute("INSERT INTO t(a, b, v) VALUES (999, 1, 'own')")
assert one(db, "SELECT count(*) FROM ringlet_query('SELECT * FROM k.t')") == 3504
db.execute('ROLLBACK')
db.execute("INSERT INTO t(a, b, v) SELECT row ->> 'a', 2, 'again' FROM ringlet_query('SELECT a FROM k.t WHERE b = 1 ALLOW FILTERING') WHERE row ->> 'a' >= 1000 LIMIT 40")
assert one(db, "SELECT count(*) FROM ringlet_query('SELECT * FROM k.t')") == 3543
db.execute("SELECT ringlet_batch('unlogged')")
db.execute('DELETE FROM t WHERE a >= 1000 AND allow_filtering = 1')
db.execute("SELECT ringlet_batch('logged')")

# An IN requests many keys at once, and returns the same rows as native SQLite tables.
def requests():
    metrics = urllib.request.urlopen(f'http://127.0.0.1:{PORT + 1}/metrics').read().decode()
    return int(float(re.search(r'^ringlet_native_requests_total(?:{.*})? (\S+)$', metrics, re.M)[1]))


joins = connect(URL)
joins.execute("""SELECT ringlet_cql('CREATE KEYSPACE j WITH replication = {''class'': ''SimpleStrategy'', ''replication_factor'': 1}')""")
joins.execute("CREATE VIRTUAL TABLE o USING ringlet(keyspace='j', c INT, id INT, v INT, PRIMARY KEY (c, id))")
joins.execute("CREATE VIRTUAL TABLE p USING ringlet(keyspace='j', a INT, b TEXT, v INT, PRIMARY KEY ((a, b)))")
joins.execute('CREATE TABLE l(id INTEGER PRIMARY KEY, x INT, y INT)')
joins.execute("""WITH RECURSIVE n(i) AS (VALUES(1) UNION ALL SELECT i + 1 FROM n WHERE i < 1500)
                 INSERT INTO l SELECT i, iif(i % 50, i * 7919 % 1000, NULL), i % 7 FROM n""")
joins.execute("SELECT ringlet_batch('unlogged')")
joins.execute('BEGIN')
joins.execute("INSERT INTO o SELECT DISTINCT x, value, x * value FROM l, json_each('[1, 2, 3, 4, 5]') WHERE x % 3")
joins.execute("INSERT INTO p SELECT DISTINCT x, 'b' || x % 5, x + 1 FROM l WHERE x % 4")
joins.execute('COMMIT')
joins.execute('CREATE TABLE own_o AS SELECT * FROM o WHERE allow_filtering')
joins.execute('CREATE TABLE own_p AS SELECT * FROM p WHERE allow_filtering')
joins.execute('CREATE INDEX own_o_key ON own_o(c, id)')
joins.execute('CREATE INDEX own_p_key ON own_p(a, b)')
KEYS = 'IN (SELECT x FROM l)'
for few, sql in (
    (50, f'SELECT l.id, o.id, v FROM {{}}o o CROSS JOIN l ON o.c = l.x WHERE o.c {KEYS}'),
    (50, f'SELECT c, v FROM {{}}o WHERE c {KEYS} AND id > 3 AND v > 100'),
    (50, f'SELECT c, v FROM {{}}o WHERE c {KEYS} AND id = 2'),
    (50, f'SELECT c, sum(v) FROM {{}}o WHERE c {KEYS} GROUP BY c'),
    (9999, f'SELECT c, v FROM {{}}o WHERE c {KEYS} AND id IN (1, 5)'),
    (9999, f"SELECT a, v FROM {{}}p WHERE a {KEYS} AND b = '0'"),
):
    before = requests()
    far = joins.execute(sql.format('')).fetchall()
    asked = requests() - before
    assert far and sorted(far) == sorted(joins.execute(sql.format('own_'))), sql
    assert asked < few, f'{asked} requests: {sql}'
joins.execute('BEGIN')
for prefix in '', 'own_':
    joins.execute(f'DELETE FROM {prefix}o WHERE c IN (1, 2)')
    joins.execute(f'INSERT INTO {prefix}o VALUES (3, 1, -1), (5000, 1, -1)')
assert sorted(joins.execute(f'SELECT * FROM o WHERE c {KEYS}')) == sorted(joins.execute(f'SELECT * FROM own_o WHERE c {KEYS}'))
joins.execute('ROLLBACK')
joins.close()

# The server is killed and restarted. An open transaction is unaffected.
node.kill()
node.wait()
fails('Connection refused', db, 'SELECT * FROM t WHERE a = 1')
node = start()
assert one(db, 'SELECT count(*) FROM t WHERE a = 1') == 2
db.execute('BEGIN')
db.execute("INSERT INTO t(a, b, v) VALUES (1, 3, 'in'), (2, 2, 'other')")
node.terminate()
node.wait()
node = start()
db.execute('COMMIT')
assert one(db, 'SELECT count(*) FROM t WHERE a IN (1, 2)') == 4

# A forked child opens its own connections, and the parent keeps the existing ones.
child = os.fork()
if child == 0:
    db.execute("INSERT INTO t(a, b, v) VALUES (9, 9, 'child')")
    os._exit(one(db, 'SELECT count(*) FROM t WHERE a = 1') != 3)
assert os.waitpid(child, 0)[1] == 0
assert one(db, 'SELECT v FROM t WHERE a = 9') == 'child'

# The same holds for a coordinator-only node, whose child fetches the members and the tables again.
coordinator = connect(f'http://127.0.0.1:{PORT + 1}')
assert one(coordinator, "SELECT ringlet_import('k')") == 'k.t'
child = os.fork()
if child == 0:
    signal.alarm(60)
    again = connect(f'http://127.0.0.1:{PORT + 1}')
    os._exit(one(again, "SELECT ringlet_import('k')") != 'k.t' or one(coordinator, 'SELECT count(*) FROM k.t WHERE a = 1') != 3)
assert os.waitpid(child, 0)[1] == 0
coordinator.close()

# Pages end within large partitions whose data is on disk.
db.execute("SELECT ringlet_batch('unlogged')")
db.execute('BEGIN')
db.executemany("INSERT INTO t(a, b, v) VALUES (?, ?, 'a value of some length, so that blocks fill')", ((100 + i // 700, i) for i in range(21000)))
db.execute('COMMIT')
node.terminate()
node.wait()
node = start()
assert one(db, 'SELECT count(*) FROM t WHERE a >= 100 AND allow_filtering = 1') == 21000

# A statement can be interrupted while the server does not respond.
os.kill(node.pid, signal.SIGSTOP)
os.waitpid(node.pid, os.WUNTRACED)
with interrupting(db):
    fails('interrupted', db, 'SELECT count(*) FROM t WHERE a = 1')
os.kill(node.pid, signal.SIGCONT)
assert one(db, 'SELECT count(*) FROM t WHERE a = 1') == 3

# A table definition can name only a local server. A remote one requires ringlet_connect.
fails('ringlet_connect', connect(), "CREATE VIRTUAL TABLE far USING ringlet(k.t, node='cassandra://192.0.2.1:9042')")
near = connect()
near.execute(f"CREATE VIRTUAL TABLE near USING ringlet(k.t, node='{URL}')")
assert one(near, 'SELECT count(*) FROM near WHERE a = 1') == 3

# Passwords come from the environment or a file, never from the URL.
node.terminate()
node.wait()
node = start('--authenticator=PasswordAuthenticator')
for _ in range(300):  # the first role is created shortly after startup
    if b'cassandra' in subprocess.run([f'{build}/ringlet', 'shell', '127.0.0.1', str(PORT), '-u', 'cassandra', '-p', 'cassandra', '-e',
                                       'LIST ROLES'], capture_output=True).stdout:
        break
    time.sleep(0.1)
user = URL.replace('//', '//cassandra@') + '&timeout=60000'  # hashing a password is slow on a busy machine
for opened in (db, other, near):  # open clients are shared within a process
    opened.close()
fails('password', connect(), 'SELECT ringlet_connect(?)', URL)
with open(f'{tmp}/password', 'w') as file:
    file.write('cassandra\n')
db = connect(user, f'secret_file={tmp}/password')
assert one(db, "SELECT ringlet_import('k')") == 'k.t'
db.close()
os.environ['RINGLET_PASSWORD'] = 'wrong-one'
fails('incorrect', connect(), 'SELECT ringlet_connect(?)', user)
node.terminate()
node.wait()
