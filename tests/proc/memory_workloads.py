"""The workloads of memory_test and bench/memory.

Each is a generator that checks its answers. After each phase it yields the phase's name, the peak resident MiB during
the phase, and the CPU seconds so far."""
import contextlib
import os
import subprocess
import time

from fixture import LONG_TIMEOUTS, PORT, Cluster, connect, cql, keyspace, rows, temporary_directory, wait_until

NUMBERS = "WITH RECURSIVE n(i) AS (SELECT ? UNION ALL SELECT i + 1 FROM n WHERE i + 1 < ?) "
TIMEOUT = 1800


def take_peak_mib(pid="self"):
    """Returns the peak resident memory of a process since the previous call."""
    with open(f"/proc/{pid}/status") as file:
        peak = next(int(line.split()[1]) for line in file if line.startswith("VmHWM"))
    with contextlib.suppress(OSError), open(f"/proc/{pid}/clear_refs", "w") as file:
        file.write("5")
    return peak / 1024


def get_cpu_seconds(pid):
    with open(f"/proc/{pid}/stat") as file:
        return sum(map(int, file.read().rsplit(")", 1)[1].split()[11:13])) / os.sysconf("SC_CLK_TCK")


def run_embedded(limit, count, batch, name_size=40):
    polling_cpu = 0  # depends on the load of the machine, so it is left out

    def end(phase):
        return phase, take_peak_mib(), time.process_time() - polling_cpu

    with temporary_directory() as directory, contextlib.closing(connect(directory + "/a.db")) as db:
        rows(db, "SELECT ringlet_open(?, ?)", directory + "/a.db-ringlet", f"memory_limit={limit}")
        db.execute("CREATE VIRTUAL TABLE t USING ringlet(id bigint PRIMARY KEY, name text, score int, allow_filtering=1)")
        for first in range(0, count, batch):
            rows(db, NUMBERS + "INSERT INTO t(id, name, score) SELECT i, hex(randomblob(?)), i % 100000 FROM n",
                 first, min(first + batch, count), name_size // 2)
        yield end("load")
        cql(db, "CREATE INDEX by_score ON t (score)")
        polling_cpu -= time.thread_time()
        wait_until("the index", lambda: "by_score" in cql(db, 'SELECT * FROM system."IndexInfo"'), TIMEOUT)
        polling_cpu += time.thread_time()
        yield end("index")
        rows(db, "SELECT ringlet_nodetool('flush'), ringlet_nodetool('compact')")
        yield end("compact")
        assert rows(db, "SELECT sum(id), sum(length(name)) FROM t") == [(count * (count - 1) // 2, name_size * count)]
        yield end("scan")
        assert rows(db, NUMBERS + "SELECT count(name) FROM n CROSS JOIN t ON id = i", 0, count // 50) == [(count // 50,)]
        assert sorted(rows(db, "SELECT id FROM t WHERE score = 7")) == [(i,) for i in range(7, count, 100000)]
        yield end("read")


def run_cluster(limit, count, value_size):
    commands = []  # the resource usage of each command

    def run(*arguments):
        """Runs a command, and returns its peak resident MiB."""
        with subprocess.Popen([one.program, "--host", one.host, "--secret-file", cluster.secret_file, *arguments],
                              stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True) as process:
            output = process.stdout.read()
            _, status, usage = os.wait4(process.pid, 0)
        assert status == 0, output
        commands.append(usage)
        return usage.ru_maxrss / 1024

    def end(phase, command_mib=0):
        pids = [node.process.pid for node in cluster.running()]
        return (phase, max(command_mib, *map(take_peak_mib, pids)),
                sum(map(get_cpu_seconds, pids)) + sum(usage.ru_utime + usage.ru_stime for usage in commands))

    options = (f"--memory_limit={limit}", "--stream_throughput_outbound=0MiB/s", "--auto_snapshot=false", *LONG_TIMEOUTS)
    with contextlib.closing(Cluster()) as cluster:
        (one,) = cluster.start(1, *options)
        one.cql(keyspace("k", 2))
        one.cql("CREATE TABLE k.t (id bigint PRIMARY KEY, value blob)")
        with contextlib.closing(cluster.connect()) as db:
            rows(db, "SELECT ringlet_consistency('ONE'), ringlet_batch('unlogged')")
            db.execute("CREATE VIRTUAL TABLE t USING ringlet(k.t)")
            for first in range(0, count, 1000):
                rows(db, NUMBERS + "INSERT OR REPLACE INTO t(id, value) SELECT i, randomblob(?) FROM n",
                     first, min(first + 1000, count), value_size)
        yield end("load")
        two = cluster.add(*options)
        two.spawn()
        wait_until("the bootstrap", lambda: two.is_ready() or time.sleep(0.5), TIMEOUT)
        cluster.wait_up()
        yield end("bootstrap")
        yield end("repair", run("repair", "-full", "k"))
        url, backups = f"http://{one.host}:{PORT}", cluster.directory + "/backups"
        yield end("backup", run("backup", "create", url, backups))
        one.cql("DROP TABLE k.t")
        yield end("restore", run("restore", backups, url, "k.t"))
        assert int(two.cql("SELECT count(*) FROM k.t", level="ONE")[0]["count"]) == count
        yield end("scan")


def run_steady(limit, count, value_size, rounds):
    """Overwrites, reads and scans the same rows in each round, over new connections."""
    with contextlib.closing(Cluster()) as cluster:
        (node,) = cluster.start(1, f"--memory_limit={limit}", *LONG_TIMEOUTS)
        for number in range(rounds):
            for command in "write", "read":
                done = node.run("stress", command, f"n={count}", "no-warmup", "-col", "n=1", f"size={value_size}",
                                "-node", node.host)
                assert done.returncode == 0, done.stdout + done.stderr
            assert int(node.cql("SELECT count(*) FROM keyspace1.standard1")[0]["count"]) == count
            yield f"round {number + 1}", take_peak_mib(node.process.pid), get_cpu_seconds(node.process.pid)
