"""Test clusters are ready immediately, can run side by side, and are removed however the test ends."""

import os
import signal
import subprocess
import sys
import time
from pathlib import Path

import pytest
import ringlet
from cassandra import ConsistencyLevel
from cassandra.cluster import Cluster, NoHostAvailable
from cassandra.query import SimpleStatement

TIMEOUT_S = 120  # ends a test that hangs; a machine may be slow


def runs(process_id: int) -> bool:
    try:
        return os.path.basename(os.readlink(f"/proc/{process_id}/exe")).startswith("ringlet")
    except OSError:
        return False  # gone, or a zombie


def soon(what) -> None:
    until = time.monotonic() + TIMEOUT_S
    while not what():
        assert time.monotonic() < until
        time.sleep(0.02)


def test_a_driver_on_the_fixture(ringlet_cluster, ringlet_keyspace):
    with Cluster(ringlet_cluster.contact_points, port=ringlet_cluster.port) as client:
        session = client.connect(ringlet_keyspace)
        session.default_timeout = TIMEOUT_S
        session.execute("CREATE TABLE t (k int PRIMARY KEY, v text)")
        session.execute(SimpleStatement("INSERT INTO t (k, v) VALUES (1, 'a')", consistency_level=ConsistencyLevel.ALL))
        assert len(client.metadata.all_hosts()) == 3
    assert ringlet_cluster.execute(f"SELECT v FROM {ringlet_keyspace}.t WHERE k = ?", 1) == [{"v": "a"}]


def test_the_replicated_database(ringlet_cluster, ringlet_keyspace):
    url = f"{ringlet_cluster.url}/{ringlet_keyspace}"
    db = ringlet.connect(url, timeout=TIMEOUT_S)
    db.executescript("CREATE TABLE o AS SELECT 1 AS k; CREATE VIRTUAL TABLE p USING ringlet(k INT PRIMARY KEY)")
    assert list(ringlet.connect(url + "?mode=ro").execute("SELECT k FROM o")) == [(1,)]

    for run in (db.execute, db.executescript, db.cursor().execute):
        with pytest.raises(ringlet.OperationalError, match="^disk I/O error: [^:]*partitioned table named p[^:]*$") as caught:
            run("CREATE TABLE p(k)")
        assert ringlet.error_code(caught.value) == ringlet.sqlite.IOERR_NAME_COLLISION

    with pytest.raises(ringlet.OperationalError, match="partitioned") as caught, db:
        db.execute("INSERT INTO p VALUES (1)")
        db.execute("CREATE TABLE p(k)")
    assert ringlet.error_code(caught.value) == ringlet.sqlite.IOERR_PARTIAL_COMMIT


def test_urls(ringlet_cluster, ringlet_keyspace):
    url = f"{ringlet_cluster.url}/{ringlet_keyspace}"
    with pytest.raises(ringlet.Error, match="must name a keyspace"):
        ringlet.connect(ringlet_cluster.url)
    with pytest.raises(ringlet.Error, match="/no such file"):
        ringlet.connect(url + "?secret_file=/no%20such%20file")
    assert ringlet.sqlite.split_url("app.db") is None
    assert ringlet.sqlite.split_url("https://a:1,b/shop?dc=x") == ("https://a:1,b", "shop", {"dc": "x"})


def test_the_fixture_is_as_large_as_configured(tmp_path):
    (tmp_path / "test_size.py").write_text("def test_size(ringlet_cluster): assert len(ringlet_cluster.nodes()) == 1")
    command = [sys.executable, "-m", "pytest", "-q", "-p", "no:cacheprovider", "-o", "ringlet_nodes=1", "test_size.py"]
    done = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True)
    assert done.returncode == 0, done.stdout


def test_sql_on_the_fixture(ringlet_cluster, ringlet_keyspace):
    ringlet_cluster.execute(f"CREATE TABLE {ringlet_keyspace}.t (k int PRIMARY KEY, v text)")
    db = ringlet_cluster.connect()
    db.execute(f"CREATE VIRTUAL TABLE t USING ringlet({ringlet_keyspace}.t)")
    with db:
        db.executemany("INSERT INTO t VALUES (?, ?)", [(i, str(i)) for i in range(200)])
    db.close()
    assert len(ringlet_cluster.execute(f"SELECT k FROM {ringlet_keyspace}.t")) == 200  # the result spans several pages


def test_nodes_come_and_go():
    with ringlet.Cluster(2) as cluster:
        cluster.kill(1)
        assert [node.state for node in cluster.nodes()] == ["stopped", "running"]
        assert cluster.execute("SELECT key FROM system.local", consistency="ONE") == [{"key": "local"}]  # node2 answers
        cluster.start(1)
        cluster.pause("node2")
        assert cluster.nodes()[1].state == "paused"
        cluster.resume("127.0.0.2")
        cluster.pause(1)
        assert cluster.execute("SELECT key FROM system.local", consistency="ONE") == [{"key": "local"}]  # node2 again
        cluster.resume(1)
        with pytest.raises(ringlet.ClusterError, match='node "9" does not exist'):
            cluster.kill(9)
    assert not os.path.exists(cluster.directory)
    assert repr(cluster) == "<ringlet.Cluster, closed>"


def test_what_is_wrong_is_said():
    with ringlet.Cluster(1) as cluster:
        port = int(cluster.url.rsplit(":", 1)[1])
        with pytest.raises(ringlet.ClusterError, match=f"127.0.0.1:{port} is in use by the ringlet node"):
            ringlet.Cluster(1, port=port)
        with pytest.raises(ringlet.ClusterError, match="CREATE|create|expected"):
            cluster.execute("CREATE TABEL t")


def test_options_are_the_nodes():
    with ringlet.Cluster(1, options={"authenticator": "PasswordAuthenticator", "num_tokens": 4}) as cluster:
        with pytest.raises(NoHostAvailable, match="[Aa]uthentication"):
            Cluster(cluster.contact_points, port=cluster.port).connect()
        (row,) = cluster.execute("SELECT tokens FROM system.local")
        assert len(row["tokens"]) == 4
    with pytest.raises(ringlet.ClusterError, match='unknown option "nope"'):
        ringlet.Cluster(1, options={"nope": 1})


def test_a_node_that_does_not_start_says_why():
    """The error includes the last lines of the node's log. A low file descriptor limit makes the node fail during startup."""
    code = (
        "import resource, ringlet\n"
        "resource.setrlimit(resource.RLIMIT_NOFILE, (16, 16))\n"
        "try: ringlet.Cluster(1)\n"
        "except ringlet.ClusterError as error: print(error)"
    )
    said = subprocess.run([sys.executable, "-c", code], capture_output=True, text=True, check=True).stdout
    assert "node1: ringlet: open " in said and "node1 exited with status 1" in said


@pytest.mark.parametrize("child", ["", "if os.fork() == 0: time.sleep(1000)\n"])
def test_killed_it_leaves_nothing(child):
    """This also holds when a child created by fork() is still running."""
    code = (
        "import os, ringlet, time\n"
        "cluster = ringlet.Cluster(2)\n"
        f"{child}"
        "print(cluster.directory, *(node.process_id for node in cluster.nodes()), flush=True)\n"
        "time.sleep(1000)"
    )
    process = subprocess.Popen([sys.executable, "-c", code], stdout=subprocess.PIPE, text=True, start_new_session=True)
    try:
        directory, *nodes = process.stdout.readline().split()
        assert all(runs(int(node)) for node in nodes) and len(nodes) == 2
        process.kill()
        soon(lambda: not Path(directory).exists())
        assert not any(runs(int(node)) for node in nodes)
    finally:
        os.killpg(process.pid, signal.SIGKILL)
        process.wait()
        process.stdout.close()
