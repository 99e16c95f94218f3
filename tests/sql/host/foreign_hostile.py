"""Tests SQL over cassandra:// against servers that are too old, do not respond, or send malformed responses.

It is run by tests/proc/foreign_test. Each attempt must end within its timeout, with rows or with a descriptive
error. A crash terminates this program. The last part puts a real node behind a proxy that corrupts its responses.
$RINGLET_TEST_SEED selects the corruptions, and $TRIES sets their number."""
import atexit
import contextlib
import os
import random
import select
import socket
import sqlite3
import subprocess
import sys
import threading
import time

build, tmp, port = sys.argv[1:]
SEED, TRIES = int(os.environ.get('RINGLET_TEST_SEED') or 1), int(os.environ.get('TRIES', 150))
TIME_LIMIT = 60  # seconds; far longer than the timeouts below, to allow for a busy machine
SYNC_KEY = b'RINGLET_SYNC'
SUPPORTED = bytes.fromhex('0001 000b') + b'CQL_VERSION' + bytes.fromhex('0001 0005') + b'3.0.0'


def connect(port, options='timeout=300'):
    db = sqlite3.connect(':memory:', isolation_level=None)
    db.enable_load_extension(True)
    db.execute('SELECT load_extension(?)', (f'{build}/ringlet',))
    db.execute('SELECT ringlet_connect(?)', (f'cassandra://127.0.0.1:{port}?extensions=0&{options}',))
    return db


def frame(version, stream, opcode, body):
    return bytes([version | 0x80, 0]) + stream.to_bytes(2, 'big') + bytes([opcode]) + len(body).to_bytes(4, 'big') + body


class Server(threading.Thread):
    """A fake server. answer(request, number of earlier requests) returns bytes, or None to close the connection."""

    def __init__(self, answer):
        super().__init__(daemon=True)
        self.answer, self.listener = answer, socket.create_server(('127.0.0.1', 0))
        self.port = self.listener.getsockname()[1]
        self.start()

    def stop(self):
        self.listener.shutdown(socket.SHUT_RDWR)
        self.listener.close()

    def run(self):
        while True:
            try:
                connection, _ = self.listener.accept()
            except OSError:
                return
            threading.Thread(target=self.serve, args=(connection,), daemon=True).start()

    def serve(self, connection):
        count = 0
        with connection:
            while True:
                try:
                    request = connection.recv(65536)
                    answer = self.answer(request, count) if request else None
                    if answer is None:
                        return
                    connection.sendall(answer)
                except OSError:
                    return
                count += 1


def fails(what, words, port, options='timeout=300'):
    began = time.monotonic()
    try:
        connect(port, options)
        raise AssertionError(f'{what}: it connected')
    except sqlite3.Error as error:
        assert words in str(error) and f':{port}' in str(error), f'{what}: "{error}" does not contain "{words}"'
    assert time.monotonic() - began < TIME_LIMIT, what


def greeted(then):
    """A server that completes the handshake correctly and then responds with `then`."""
    def answer(request, count):
        version, stream, opcode = request[0], int.from_bytes(request[2:4], 'big'), request[4]
        if version > 4:
            return frame(4, stream, 0, bytes.fromhex('0000000a 001d') + b'unsupported protocol version!')
        if opcode == 5:
            return frame(4, stream, 6, SUPPORTED)
        return frame(4, stream, 2, b'') if opcode == 1 else then(stream)
    return answer


old = bytes.fromhex('82 00 00 00 00000024 0000000a 001e') + b'Invalid protocol version: 5...'
fails('protocol 2', 'too old', Server(lambda request, count: old).port)
fails('protocol 3 wanted, 4 spoken', 'unsupported', Server(greeted(lambda stream: b'')).port, 'timeout=300&protocol=5')
fails('silent', 'timed out waiting for a response', Server(lambda request, count: b'').port)
fails('silent after the greeting', 'timed out waiting for a response', Server(greeted(lambda stream: b'')).port)
fails('closes', 'closed the connection', Server(lambda request, count: None).port)
fails('HTTP', "is the server's CQL port", Server(lambda request, count: b'HTTP/1.1 400 Bad Request\r\n\r\n').port)
fails('an answer to nobody', 'timed out waiting for a response', Server(greeted(lambda stream: frame(4, stream + 7, 8, bytes(4)))).port)
fails('a flood of them', '', Server(greeted(lambda stream: frame(4, stream + 7, 8, bytes(4)) * 300000)).port)
fails('a result without rows', '', Server(greeted(lambda stream: frame(4, stream, 8, bytes.fromhex('00000001')))).port)
fails('a type that is none', '', Server(greeted(lambda stream: frame(4, stream, 8, bytes.fromhex(
    '00000002 00000001 00000001 0001 61 0001 62 0001 63 00ff 00000001')))).port)
fails('more rows than bytes', '', Server(greeted(lambda stream: frame(4, stream, 8, bytes.fromhex(
    '00000002 00000001 00000001 0001 61 0001 62 0001 63 000c 7fffffff 00000001')))).port)
fails('a gigabyte', '', Server(greeted(lambda stream: bytes.fromhex('84 00') + stream.to_bytes(2, 'big') + bytes.fromhex('08 40000000'))).port)
noise = random.Random(SEED)
for _ in range(20):
    fails('noise', '', Server(lambda request, count: noise.randbytes(noise.randrange(1, 200))).port)

# This server accepts no connections because its listen queue is full.
full = socket.socket()
full.bind(('127.0.0.1', 0))
full.listen(0)
waiting = []
for _ in range(4):
    waiting.append(socket.socket())
    waiting[-1].setblocking(False)
    waiting[-1].connect_ex(full.getsockname())
fails('takes no connections', 'timed out waiting for a response', full.getsockname()[1])
# With several such servers and a working one, the client does not wait for each in sequence.
silent = [Server(lambda request, count: b'').port for _ in range(6)]

PORT = int(port)  # the caller has reserved this port and the next
log = open(f'{tmp}/hostile', 'w+')
node = subprocess.Popen([f'{build}/ringlet', 'node', '--data', f'{tmp}/hostile-data', '--listen', f'127.0.0.1:{PORT + 1}',
                         '--cql', f'127.0.0.1:{PORT}'], stdout=log, stderr=subprocess.STDOUT)
atexit.register(node.kill)
while 'serving CQL' not in open(log.name).read():
    assert node.poll() is None, open(log.name).read()
    time.sleep(0.02)
db = connect(',127.0.0.1:'.join(map(str, [*silent, full.getsockname()[1], PORT])), 'timeout=60000')
db.execute("""SELECT ringlet_cql('CREATE KEYSPACE k WITH replication = {''class'': ''SimpleStrategy'', ''replication_factor'': 1}')""")
db.execute("SELECT ringlet_cql('CREATE TABLE k.t (a int, b int, c set<text>, d decimal, e frozen<map<int, text>>, s text static, PRIMARY KEY (a, b))')")
db.execute("SELECT ringlet_cql('CREATE TABLE k.lists (a int PRIMARY KEY, l list<int>)')")
db.execute("SELECT ringlet_import('k')")
db.execute("""INSERT INTO k.t(a, b, c, d, e, s) VALUES (1, 1, '["x", "y"]', '1.50', '{"1": "a"}', 's'), (1, 2, NULL, '7', NULL, 's'), (2, 1, '["z"]', NULL, NULL, NULL)""")
db.close()


class Proxy(Server):
    """Forwards the node's responses, but corrupts them starting at byte `at`."""

    def __init__(self, seed):
        self.random, self.left = random.Random(seed), 0
        self.left = int(self.random.expovariate(1 / 4000)) + self.random.randrange(200)
        super().__init__(None)

    def spoil(self, data):
        at, self.left = self.left, self.left - len(data)
        if not 0 <= at < len(data):
            return data
        self.left = self.random.randrange(1, 3000)  # corrupt the stream again later
        data, kind = bytearray(data), self.random.randrange(6)
        if kind == 0:
            data[at] = self.random.randrange(256)
        elif kind == 1:
            data[at] ^= 1 << self.random.randrange(8)
        elif kind == 2:
            del data[at:at + self.random.randrange(1, 20)]
        elif kind == 3:
            data[at:at] = self.random.randbytes(self.random.randrange(1, 20))
        elif kind == 4:
            data[at:at + 4] = self.random.choice((b'\xff\xff\xff\xff', b'\x7f\xff\xff\xff', b'\0\0\0\0', b'\0\0\0\1'))
        else:
            return bytes(data[:at]) + b'END'
        return bytes(data)

    def serve(self, near):
        with near, socket.create_connection(('127.0.0.1', PORT)) as far:
            while True:
                for one in select.select([near, far], [], [])[0]:
                    try:
                        data = one.recv(65536)
                        if not data:
                            return
                        data = data if one is near else self.spoil(data)
                        (far if one is near else near).sendall(data[:-3] if data.endswith(b'END') else data)
                        if data.endswith(b'END'):
                            return
                    except OSError:
                        return


class Refusing(Server):
    """Forwards to the node, but responds to the first executions with the given errors (protocol version 4)."""

    def __init__(self, errors, is_cassandra_4=False):
        super().__init__(None)
        self.errors, self.is_cassandra_4 = errors, is_cassandra_4
        self.trigger = None  # bytes of the requests that get the errors, if these are not executions

    def serve(self, near):
        def message(one):
            data = b''
            while len(data) < 9 or len(data) < 9 + int.from_bytes(data[5:9], 'big'):
                got = one.recv(9 - len(data) if len(data) < 9 else 9 + int.from_bytes(data[5:9], 'big') - len(data))
                if not got:
                    return None
                data += got
            return data

        with contextlib.suppress(ConnectionError), near, socket.create_connection(('127.0.0.1', PORT)) as far:
            while request := message(near):
                far.sendall(request)
                answer = message(far)
                if self.errors and (self.trigger in request if self.trigger else request[4] == 10):
                    answer = frame(4, int.from_bytes(request[2:4], 'big'), 0, self.errors.pop(0))
                if request[4] == 5 and self.is_cassandra_4:
                    answer = answer.replace(SYNC_KEY, SYNC_KEY[::-1])
                if request[4] == 9 and self.is_cassandra_4 and b'WRITETIME(c)' in request:
                    text = b'Cannot use selection function writeTime on non-frozen collection c'
                    answer = frame(4, int.from_bytes(request[2:4], 'big'), 0, bytes.fromhex('00002200') + len(text).to_bytes(2, 'big') + text)
                near.sendall(answer)


def error(code, rest):
    return code.to_bytes(4, 'big') + b'\0\4says' + rest


READ = 'SELECT count(*) FROM k.t WHERE a = 1'
WRITE = "INSERT INTO k.t(a, b, d) VALUES (1, 1, '1.50')"
overloaded, timeout = error(0x1001, b''), error(0x1100, bytes.fromhex('0006 00000000 00000001 0006') + b'SIMPLE')
digests = error(0x1200, bytes.fromhex('0006 00000002 00000002 00'))  # enough replicas responded, but not the one with the data
for sql, errors, is_fine in (
        (READ, [digests], True), (READ, [digests, digests], False), (READ, [error(0x1200, bytes.fromhex('0006 00000001 00000002 00'))], False),
        (READ, [error(0x2500, b'\0\1x')], True),  # the server no longer has the prepared statement
        (WRITE, [error(0x1100, bytes.fromhex('0006 00000000 00000001 0009') + b'BATCH_LOG')], True),
        (WRITE, [error(0x1100, bytes.fromhex('0006 00000000 00000001 0006') + b'SIMPLE')], False),
        # A retry would duplicate the elements of the list.
        ("INSERT INTO k.lists VALUES (1, '[1]')", [error(0x1100, bytes.fromhex('0006 00000000 00000001 0009') + b'BATCH_LOG')], False),
        (READ, [overloaded] * 3, True), (WRITE, [overloaded] * 3, True)):
    refusing = Refusing([])
    db = connect(refusing.port, 'protocol=4&timeout=60000')
    db.execute("SELECT ringlet_import('k')")
    refusing.errors += errors
    try:
        db.execute(sql).fetchall()
        assert is_fine, (sql, errors)
    except sqlite3.Error as refused:
        assert not is_fine and 'says' in str(refused), (sql, errors, refused)
    assert not refusing.errors, (sql, errors)
    db.execute(sql).fetchall()
    db.close()
    refusing.stop()

# The node applies these writes, whatever the proxy responds. One that might have been applied must not be repeated.
# The bytes of 2021161080 are xxxx.
INSERT_LIST = "SELECT ringlet_cql('UPDATE k.lists SET l = l + [1] WHERE a = 2')"
for statements, trigger, errors, is_cassandra, left in (
        (["INSERT INTO k.lists VALUES (3, '[1]')"], None, [overloaded] * 2, True, 1),
        (["INSERT INTO k.lists VALUES (4, '[1]')"], None, [overloaded] * 2, False, 0),
        ([INSERT_LIST], b'l + [1]', [overloaded] * 2, True, 1),
        ([INSERT_LIST], b'l + [1]', [overloaded] * 2, False, 0),
        (["SELECT ringlet_batch('unlogged')", "INSERT INTO k.lists VALUES (5, '[2021161080]'), (6, '[2021161080]')"], b'xxxx', [overloaded] * 2, False, 0),
        (["SELECT ringlet_batch('unlogged')", "INSERT INTO k.lists VALUES (7, '[2021161080]'), (8, '[2021161080]')"], b'xxxx', [overloaded, timeout, timeout], False, 1)):
    refusing = Refusing([], is_cassandra)
    db = connect(refusing.port, 'protocol=4&timeout=60000')
    db.execute("SELECT ringlet_import('k')")
    refusing.trigger, refusing.errors = trigger, list(errors)
    try:
        for sql in statements:
            db.execute(sql).fetchall()
        assert not left, statements
    except sqlite3.Error as unknown:
        assert left and unknown.sqlite_errorname != 'SQLITE_BUSY', (statements, unknown)
    assert len(refusing.errors) == left, (statements, refusing.errors)
    db.close()
    refusing.stop()

# A server that does not report the times of collection elements is still copied, with a warning.
refusing = Refusing([], is_cassandra_4=True)
copy = subprocess.run([f'{build}/ringlet', 'copy', '--accept-ttl-loss', f'cassandra://127.0.0.1:{refusing.port}?extensions=0&protocol=4&timeout=60000', f'{tmp}/copied', 'k.t'],
                      capture_output=True, text=True, env={**os.environ, 'XDG_STATE_HOME': tmp})
assert copy.returncode == 0 and 'in 2 rows collection elements and UDT fields were copied without a TTL' in copy.stderr, copy
refusing.stop()

went = dict(answers=0, errors=0)
for seed in range(SEED, SEED + TRIES):
    began, proxy = time.monotonic(), Proxy(seed)
    try:
        # without checksums, as before protocol version 5, more corruption goes undetected
        db = connect(proxy.port, f"timeout=200&protocol={4 if seed % 5 else 5}{'' if seed % 3 else '&dc=datacenter1'}")
        for sql in ("SELECT ringlet_import('k')", 'SELECT * FROM k.t WHERE a = 1', 'SELECT * FROM k.t WHERE allow_filtering = 1',
                    "INSERT INTO k.t(a, b, d) VALUES (1, 1, '1.50')", "SELECT ringlet_cql('SELECT * FROM k.t')",
                    'SELECT count(*) FROM k.t WHERE a IN (1, 2)') * 3:
            try:
                db.execute(sql).fetchall()
                went['answers'] += 1
            except sqlite3.Error as error:
                assert str(error), sql
                went['errors'] += 1
        db.close()
    except sqlite3.Error as error:
        assert str(error), 'connect'
        went['errors'] += 1
    except UnicodeDecodeError:
        pass  # the proxy corrupted a text value
    proxy.stop()
    assert time.monotonic() - began < TIME_LIMIT * 10, f'seed {seed}: {time.monotonic() - began:.1f} s'
assert went['errors'], went  # some attempts also return rows, unless the machine is too slow for the timeout
print(f"hostile answers: {went}")
node.terminate()
node.wait()
