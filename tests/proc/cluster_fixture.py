"""Shared fixture of the tests that run a cluster of real nodes. They run in build/ or with $RINGLET_BUILD set.

    class Example(ClusterCase):
        def test_quorum_survives_one_node(self):
            one, two, three = self.cluster.start(3)
            one.cql(keyspace("k", 3))
            three.kill()
            ...

Each cluster has a loopback subnet of its own and uses the default ports, so tests may run in parallel."""
import http.client
import json
import os
import random
import secrets
import signal
import socket
import subprocess
import sys
import tempfile
import time
import unittest

from sql_fixture import BUILD, connect

PORT = 7000
TIMEOUT = 120  # seconds; only a failing test waits this long


def wait_until(what, condition, timeout=TIMEOUT):
    """Returns the first true result of `condition`. A RequestError counts as false."""
    deadline = time.monotonic() + timeout
    while True:
        try:
            last = condition()
            if last:
                return last
        except RequestError as error:
            last = error
        if time.monotonic() > deadline:
            raise AssertionError(f"timed out after {timeout} s waiting for {what}; the last result was {last}")
        time.sleep(0.05)


def keyspace(name, factor):
    """Returns CREATE KEYSPACE for a replication factor, or for a dictionary of factors by data centre."""
    if isinstance(factor, dict):
        replication = {"class": "NetworkTopologyStrategy", **factor}
    else:
        replication = {"class": "SimpleStrategy", "replication_factor": factor}
    return f"CREATE KEYSPACE IF NOT EXISTS {name} WITH replication = {replication}"


class RequestError(Exception):
    """A request failed. `status` is the HTTP status, or None if no response arrived."""

    def __init__(self, status, text):
        super().__init__(text)
        self.status = status


class Node:
    """One `ringlet node`. A test may change `host`, `data`, `seeds`, `options` and `prefix` between starts."""

    def __init__(self, cluster, number, options):
        self.cluster = cluster
        self.name = f"node{number}"
        self.host = f"{cluster.subnet}.{number}"
        self.data = f"{cluster.directory}/{self.name}"
        self.log_path = self.data + ".log"
        self.seeds = None  # a list of hosts; by default the current hosts of the first three nodes
        self.options = list(options)
        self.has_secret = True
        self.prefix = []  # a command that executes the node, such as ["prlimit", "--nofile=64"]
        self.program = BUILD + "/ringlet"
        self.process = None

    def spawn(self, *options):
        """Starts the process and returns at once. `options` apply to this start only."""
        seeds = self.seeds or [node.host for node in self.cluster.nodes[:3]]
        command = [*self.prefix, self.program, "node", "--data", self.data, "--listen", f"{self.host}:{PORT}",
                   "--seeds=" + ",".join(f"{host}:{PORT}" for host in seeds),
                   *["--cluster_secret_file=" + self.cluster.secret_file] * self.has_secret, *self.options, *options]
        with open(self.log_path, "ab") as log:
            self.process = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=log, stderr=log)

    def start(self, *options):
        self.spawn(*options)
        self.wait_ready()

    def wait_ready(self):
        def check():
            assert self.process.poll() is None, f"{self.name} exited with {self.process.returncode}"
            return self.is_ready()
        wait_until(f"{self.name} to be ready", check)

    def stop(self):
        """Sends SIGTERM and requires a clean exit."""
        self.process.terminate()
        status = self.process.wait(TIMEOUT)
        self.process = None
        assert status == 0, f"{self.name} exited with {status} after SIGTERM"

    def kill(self):
        if self.process:
            self.process.kill()
            self.process.wait()
            self.process = None

    def pause(self):
        self.process.send_signal(signal.SIGSTOP)

    def resume(self):
        self.process.send_signal(signal.SIGCONT)

    def log(self):
        with open(self.log_path, errors="replace") as log:
            return log.read()

    def request(self, method, path, body=None, timeout=TIMEOUT):
        """Returns the body of an HTTP response with status 200, or raises RequestError."""
        connection = http.client.HTTPConnection(self.host, PORT, timeout=timeout)
        headers = {"Authorization": "Bearer " + self.cluster.secret, "Content-Type": "application/json"}
        try:
            connection.request(method, path, body, headers)
            response = connection.getresponse()
            text = response.read().decode()
        except (OSError, http.client.HTTPException) as error:
            raise RequestError(None, f"{self.name}: {error!r}") from None
        finally:
            connection.close()
        if response.status != 200:
            raise RequestError(response.status, f"{self.name}: {text.strip()}")
        return text

    def is_ready(self):
        try:
            self.request("GET", "/readyz")
        except RequestError:
            return False
        return True

    def cql(self, query, *values, level="QUORUM"):
        """Executes one statement with this node as coordinator. Returns the rows of all pages as dictionaries."""
        request, rows = {"query": query, "values": values, "consistency": level}, []
        while True:
            page = json.loads(self.request("POST", "/api/v1/cql", json.dumps(request)))
            rows += page.get("rows", [])
            if not page.get("paging_state"):
                return rows
            request["paging_state"] = page["paging_state"]

    def run(self, *arguments):
        """Runs a `ringlet` command against this node and returns the completed process."""
        command = [self.program, "--host", self.host, "--secret-file", self.cluster.secret_file, *arguments]
        return subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=TIMEOUT)

    def tool(self, *arguments):
        """Returns the JSON result of a `ringlet` command, or raises RequestError."""
        done = self.run("--json", *arguments)
        if done.returncode != 0:
            raise RequestError(None, f"{self.name}: {' '.join(arguments)}: {done.stderr}{done.stdout}".strip())
        return json.loads(done.stdout)

    def metric(self, name):
        """Returns the sum of a metric over its labels."""
        samples = (line.rsplit(" ", 1) for line in self.request("GET", "/metrics").splitlines() if " " in line)
        return sum(float(value) for series, value in samples if series.split("{")[0] == name)


class Cluster:
    """Nodes that share a temporary directory, a secret and the loopback subnet `subnet` ("127.x.y")."""

    def __init__(self):
        self.temporary = tempfile.TemporaryDirectory(prefix="ringlet-cluster-")
        self.directory = self.temporary.name
        os.environ["XDG_STATE_HOME"] = self.directory + "/state"
        self.secret = secrets.token_urlsafe(32)
        self.secret_file = self.directory + "/secret"
        with open(os.open(self.secret_file, os.O_WRONLY | os.O_CREAT, 0o600), "w") as file:
            file.write(self.secret)
        self.subnet, self.subnet_lock = self.reserve_subnet()
        self.nodes = []

    @staticmethod
    def reserve_subnet():
        """A listening socket on the last address keeps other tests away from the subnet."""
        generator = random.SystemRandom()
        for _ in range(100):
            subnet = f"127.{generator.randrange(128, 255)}.{generator.randrange(255)}"
            try:
                return subnet, socket.create_server((subnet + ".254", PORT - 1))
            except OSError:
                continue
        raise RuntimeError("no loopback subnet is free")

    def add(self, *options):
        """Returns a new node that has not been started."""
        self.nodes.append(Node(self, len(self.nodes) + 1, options))
        return self.nodes[-1]

    def start(self, count, *options):
        """Starts `count` new nodes, waits until the cluster is up, and returns them."""
        nodes = [self.add(*options) for _ in range(count)]
        for node in nodes:
            node.spawn()
        self.wait_up()
        return nodes

    def running(self):
        return [node for node in self.nodes if node.process]

    def wait_up(self):
        """Waits until every running node is ready and sees every other running node as up and normal."""
        wanted = {f"{node.host}:{PORT}" for node in self.running()}
        for node in self.running():
            node.wait_ready()
            wait_until(f"{node.name} to see the others", lambda: wanted <= {
                member["address"] for member in node.tool("status")["nodes"] if member["code"] == "UN"})

    def connect(self, contacts=None):
        """Returns a SQLite connection to the cluster over http://."""
        db = connect(":memory:")
        contacts = contacts or ",".join(f"http://{node.host}:{PORT}" for node in self.running())
        db.execute("SELECT ringlet_connect(?, ?)", (contacts, "secret_file=" + self.secret_file)).fetchall()
        return db

    def print_logs(self, lines=15):
        for node in self.nodes:
            if os.path.exists(node.log_path):
                print(f"--- {node.name}", *node.log().splitlines()[-lines:], sep="\n", file=sys.stderr)

    def close(self):
        for node in self.nodes:
            node.kill()
        self.subnet_lock.close()
        self.temporary.cleanup()


class ClusterCase(unittest.TestCase):
    """Gives each test an empty cluster, `self.cluster`, and prints the end of each log if the test fails."""

    def run(self, result):
        self.cluster = Cluster()
        problems = len(result.failures) + len(result.errors)
        try:
            return super().run(result)
        finally:
            if len(result.failures) + len(result.errors) > problems:
                self.cluster.print_logs()
            self.cluster.close()
