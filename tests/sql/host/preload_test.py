"""Tests `gunicorn --preload` against an embedded store, http:// and cassandra://.

The master process uses its connection before it forks. The workers, which gunicorn keeps replacing, then race for
unique names and count the attempts. Without this test, they could lose acknowledged writes, or several could win one
name. This file is also the WSGI application.

    preload_test.py GUNICORN"""
import concurrent.futures
import os
import socket
import subprocess
import sys
import urllib.request

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path.insert(0, HERE + "/../../proc")
from fixture import ADDRESS, CQL_PORT, LONG_TIMEOUTS, PORT, TIMEOUT, Cluster, connect, cql, keyspace, rows

WORKERS, NAMES = 4, 50


def open_tables(url, directory, name):
    db = connect(":memory:" if url else directory + "/app.db")
    if url:
        rows(db, "SELECT ringlet_connect(?, ?)", url, f"secret_file={directory}/secret")
    cql(db, keyspace(name, 1))
    cql(db, f"CREATE TABLE IF NOT EXISTS {name}.users (name text PRIMARY KEY, request int)")
    cql(db, f"CREATE TABLE IF NOT EXISTS {name}.attempts (id int PRIMARY KEY, n counter)")
    rows(db, "SELECT ringlet_import(?)", name)
    return db


def make_application(*where):
    db = open_tables(*where)

    def application(environment, respond):
        request = int(environment["QUERY_STRING"])
        won = db.execute("INSERT OR IGNORE INTO users VALUES (?, ?)", (str(request // WORKERS), request)).rowcount
        db.execute("INSERT INTO attempts VALUES (0, 1)")
        respond("200 OK", [])
        return [b"%d %d" % (won, os.getpid())]
    return application


def check(*where):
    def ask(request):
        with urllib.request.urlopen("http://%s:%d/?%d" % (*address, request), timeout=TIMEOUT) as response:
            return [int(word) for word in response.read().split()]

    with socket.create_server((ADDRESS, 0)) as listener:  # requests queue here until the workers have started
        address = listener.getsockname()
        server = subprocess.Popen([sys.argv[1], "--preload", "--workers", str(WORKERS), "--max-requests", "30",
                                   "--timeout", str(TIMEOUT), "--log-level", "warning", "--bind", f"fd://{listener.fileno()}",
                                   "--pythonpath", HERE, f"preload_test:make_application{where!r}"],
                                  pass_fds=[listener.fileno()], env=dict(os.environ, PYTHONDONTWRITEBYTECODE="1"))
    try:
        with concurrent.futures.ThreadPoolExecutor(2 * WORKERS) as pool:
            answers = list(pool.map(ask, range(WORKERS * NAMES)))
    finally:
        server.terminate()
        status = server.wait(TIMEOUT)
    assert status == 0, f"gunicorn exited with {status}"
    assert len({pid for _, pid in answers}) > WORKERS, "no worker was replaced"
    winners = [request for request, (won, _) in enumerate(answers) if won]
    assert len(winners) == NAMES, f"{where}: {len(winners)} winners of {NAMES} names"
    db = open_tables(*where)
    assert [rows(db, "SELECT request FROM users WHERE name = ?", str(name))[0][0] for name in range(NAMES)] == winners
    assert rows(db, "SELECT n FROM attempts WHERE id = 0") == [(WORKERS * NAMES,)]
    db.close()


if __name__ == "__main__":
    cluster = Cluster()
    try:
        node, = cluster.start(1, *LONG_TIMEOUTS)
        check("", cluster.directory, "embedded")
        check(f"http://{node.host}:{PORT}", cluster.directory, "http")
        check(f"cassandra://{node.host}:{CQL_PORT}", cluster.directory, "native")
    finally:
        cluster.close()
