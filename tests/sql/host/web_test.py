"""Tests docs/examples/web_app.py under gunicorn.

The workers fork from a process that has the tables open, and a shell uses the tables at the same time. The test
kills the workers and their parent. It detects state that is wrongly shared across a fork, and the loss of an
acknowledged entry."""
import concurrent.futures
import http.client
import json
import os
import signal
import subprocess
import sys
import time
import urllib.error
import urllib.parse
import urllib.request

GUNICORN, EXTENSION, EXAMPLES = sys.argv[1:4]
WORKERS = 4
PORT = int(sys.argv[4])
URL = "http://127.0.0.1:%d/book/" % PORT
# The errors that clients of a killed worker see: a failed connection, a reset, or a truncated response.
BROKEN = (urllib.error.URLError, http.client.HTTPException, ConnectionError)


def start():
    environment = dict(os.environ, RINGLET=EXTENSION, BOOK=os.path.abspath("book.db"))
    server = subprocess.Popen([GUNICORN, "--chdir", EXAMPLES, "--preload", "--workers", str(WORKERS), "--timeout", "120",
                               "--bind", "127.0.0.1:%d" % PORT, "web_app:app"], env=environment, stderr=open("gunicorn.log", "a"))
    for _ in range(600):
        try:
            get(1)
            return server
        except BROKEN:
            time.sleep(0.1)
    raise AssertionError("gunicorn is not responding: " + open("gunicorn.log").read()[-2000:])


def get(year):
    with urllib.request.urlopen(URL + str(year), timeout=60) as answer:
        return json.load(answer)


def post(year, name):
    data = urllib.parse.urlencode({"name": name, "text": "hello"}).encode()
    for _ in range(50):  # a killed worker drops its connections; the entry has a key, so a retry is safe
        try:
            with urllib.request.urlopen(URL + str(year), data, timeout=60) as answer:
                return json.load(answer)["worker"]
        except BROKEN:
            time.sleep(0.05)
    raise AssertionError("no answer to " + name)


def shell(sql):
    done = subprocess.run(["sqlite3", "book.db", ".load " + EXTENSION, sql], capture_output=True, text=True, timeout=120, check=False)
    assert done.returncode == 0 and not done.stderr, done.stderr
    return done.stdout.split()


def names(year):
    return set(shell("SELECT ringlet_import('book'); SELECT name FROM book.lines WHERE year = %d" % year)[1:])


server = start()
with concurrent.futures.ThreadPoolExecutor(16) as pool:
    workers = list(pool.map(lambda i: post(2026, "n%d" % i), range(400)))
assert len(set(workers)) > 1, workers
assert names(2026) == {"n%d" % i for i in range(400)}
# The workers see what the shell writes.
shell("SELECT ringlet_import('book'); INSERT INTO book.lines VALUES (2027, '2027-01-01', 'shell', 'beside')")
assert [entry["name"] for entry in get(2027)] == ["shell"]
# Kill the workers one at a time while the others write. Then kill the parent, which owns the directory, together
# with all workers.
with concurrent.futures.ThreadPoolExecutor(8) as pool:
    written = pool.map(lambda i: post(2028, "k%d" % i), range(400))
    for pid in sorted(set(workers))[:3]:
        time.sleep(0.1)
        os.kill(pid, signal.SIGKILL)
    list(written)
assert names(2028) == {"k%d" % i for i in range(400)}
server.kill()
server.wait()
for pid in subprocess.run(["pgrep", "-f", "127.0.0.1:%d" % PORT], capture_output=True, text=True, check=False).stdout.split():
    os.kill(int(pid), signal.SIGKILL)
assert names(2028) == {"k%d" % i for i in range(400)}
server = start()
assert post(2029, "again") and names(2029) == {"again"}
server.terminate()
assert server.wait(60) == 0, "gunicorn did not exit cleanly"
assert names(2026) == {"n%d" % i for i in range(400)}
print("gunicorn: %d workers, %d entries" % (len(set(workers)), 802))
