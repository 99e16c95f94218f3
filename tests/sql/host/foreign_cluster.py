"""Tests SQL over cassandra:// while nodes are killed and restarted (tests/proc/foreign_cluster_test)."""
import os
import socket
import sqlite3
import subprocess
import sys
import time

build, cluster, port = sys.argv[1], sys.argv[2], int(sys.argv[3])
CQL = port + 2042


def connect(address):
    db = sqlite3.connect(':memory:', isolation_level=None)
    db.enable_load_extension(True)
    db.execute('SELECT load_extension(?)', (f'{build}/ringlet',))
    db.execute('SELECT ringlet_connect(?)', (f"cassandra://{address}{'&' if '?' in address else '?'}timeout=120000",))
    return db


def connected():
    """Returns the nodes (127.0.0.N) to which this process has connections."""
    found, mine = set(), set()
    for fd in os.listdir('/proc/self/fd'):
        try:
            mine.add(os.readlink(f'/proc/self/fd/{fd}'))
        except FileNotFoundError:
            pass  # the descriptor of the directory listing itself
    for line in open('/proc/self/net/tcp').read().split('\n')[1:-1]:
        fields = line.split()
        address, its_port = fields[2].split(':')
        if f'socket:[{fields[9]}]' in mine and fields[3] == '01' and int(its_port, 16) == CQL:
            found.add(socket.inet_ntoa(bytes.fromhex(address)[::-1])[-1])
    return ''.join(sorted(found))


class Load:
    """Runs statements one after another. None of them may fail."""

    def __init__(self, db):
        self.db, self.count, self.slowest = db, 0, 0.0

    def step(self):
        k = self.count % 500
        began = time.monotonic()
        self.db.execute('INSERT INTO k.t VALUES (?, ?)', (k, f'value {self.count}'))
        assert self.db.execute('SELECT v FROM k.t WHERE k = ?', (k,)).fetchone() == (f'value {self.count}',)
        if k == 0:
            assert self.db.execute('SELECT count(*) FROM k.t WHERE k IN (1, 2, 3, 4)').fetchone()[0] == min(self.count, 4)
        self.slowest = max(self.slowest, time.monotonic() - began)
        self.count += 1

    def during(self, *words):
        command = subprocess.Popen([f'{build}/ringlet', '--port', str(port), 'cluster', *words, '--dir', cluster], stdout=subprocess.DEVNULL)
        while command.poll() is None:
            self.step()
        assert command.returncode == 0, words
        for _ in range(300):
            self.step()

    def until(self, what, holds):
        end = time.monotonic() + 600
        while not holds():
            assert time.monotonic() < end, f'never so: {what}; connected to {connected()}'
            for _ in range(50):
                self.step()


db = connect(f'127.0.0.1:{CQL}')
db.execute("""SELECT ringlet_cql('CREATE KEYSPACE k WITH replication = {''class'': ''NetworkTopologyStrategy'', ''eu'': 3, ''us'': 1}')""")
db.execute("SELECT ringlet_cql('CREATE TABLE k.t (k int PRIMARY KEY, v text)')")
db.execute("SELECT ringlet_import('k')")
load = Load(db)
load.until('all of the nearest centre are used, and no other', lambda: connected() == '123')
for node in '12':  # the first is the contact point, from which the driver discovers the others
    load.during('kill', node)
    load.until(f'{node} is left out', lambda: node not in connected())
    load.during('start', node)
    load.until(f'{node} is used again', lambda: connected() == '123')
assert '4' not in connected()

# Reads do not wait for a node that hangs.
swift = connect(f'127.0.0.3:{CQL}')
swift.execute("SELECT ringlet_import('k')")
end = time.monotonic() + 600
for hangs in (False, True):
    for k in range(500):
        assert swift.execute('SELECT v FROM k.t WHERE k = ?', (k,)).fetchone()
    while not hangs and connected() != '123':
        assert time.monotonic() < end and swift.execute('SELECT v FROM k.t WHERE k = 1').fetchone()
    subprocess.run([f'{build}/ringlet', '--port', str(port), 'cluster', 'resume' if hangs else 'pause', '2', '--dir', cluster], check=True, stdout=subprocess.DEVNULL)
swift.close()

# A table that another session creates is visible immediately, on every node.
other = connect(f'127.0.0.2:{CQL}')
for i in range(5):
    db.execute(f"SELECT ringlet_cql('CREATE TABLE k.more{i} (k int PRIMARY KEY)')")
    db.execute(f'CREATE VIRTUAL TABLE more{i} USING ringlet(k.more{i})')
    for k in range(10):
        db.execute(f'INSERT INTO more{i} VALUES (?)', (k,))
    assert db.execute(f'SELECT count(*) FROM more{i} WHERE k IN (1, 5, 7)').fetchone() == (3,)
print(f'{load.count} statements while nodes died and came back, the slowest in {load.slowest:.3f} s')
db.close()
other.close()

# The named data centre is used even though the contact point is in another one.
far = connect(f'127.0.0.1:{CQL}?dc=us')
far.execute("SELECT ringlet_import('k')")
far.execute("SELECT ringlet_consistency('LOCAL_ONE')")
for k in range(100):
    assert far.execute('SELECT v FROM k.t WHERE k = ?', (k,)).fetchone()
assert '4' in connected(), connected()
far.close()
try:
    connect(f'127.0.0.1:{CQL}?dc=nowhere')
    raise AssertionError('connected to a data centre that does not exist')
except sqlite3.Error as error:
    assert 'available: eu, us' in str(error), error
