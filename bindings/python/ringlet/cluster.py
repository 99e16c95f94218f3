"""Test clusters: real nodes on loopback that are removed when the test ends.

The nodes belong to `ringlet cluster run`, which exits when the pipe to its standard input closes. They therefore stop
at the end of the `with` block or of this process, even if it is killed.
"""

import json
import os
import subprocess
import sys
import urllib.error
import urllib.request
import weakref
from collections.abc import Mapping
from dataclasses import dataclass
from types import TracebackType
from typing import IO, Any, Optional, Union

from ringlet import files
from ringlet.errors import ClusterError
from ringlet.sqlite import connect

_ENDS_WITHIN_S = 60


@dataclass(frozen=True)
class Node:
    """The state of one node when the cluster was last queried."""

    name: str  #: "node1"
    host: str  #: "127.0.0.1"
    state: str  #: The state of its process: "running", "stopped" or "paused".
    data_center: str
    rack: str
    process_id: int  #: 0 if the node has no process.


class Cluster:
    """A cluster of `n` nodes on 127.0.0.1, .2, .3 …, which are ready when the constructor returns.

    Any number of clusters can run at the same time. Each has its own port, which all of its nodes use. Use the cluster
    in a `with` statement, or call `close`.

    dc: the number of nodes in each data centre, such as "paris:2,rome:1". It replaces `n`.
    options: options for all nodes, named as in cassandra.yaml: `{"authenticator": "PasswordAuthenticator"}`.
    port: a fixed HTTP port. The CQL port is 2042 higher, so `port=7000` selects the default ports 7000 and 9042.

    Raises ClusterError, which includes the end of the log, if a node does not start.
    """

    #: The addresses for drivers: `cassandra.cluster.Cluster(cluster.contact_points, port=cluster.port)`.
    contact_points: list[str]
    #: The CQL port of all nodes.
    port: int
    #: The URL of the cluster. With `/KEYSPACE` appended, it is that of a database for `ringlet.connect`.
    url: str
    #: Contains the nodes' logs, `nodeN/log`, until the cluster is closed.
    directory: str

    def __init__(
        self,
        n: int = 3,
        *,
        dc: Optional[str] = None,
        options: Optional[Mapping[str, object]] = None,
        port: Optional[int] = None,
    ) -> None:
        files.check()
        if isinstance(n, (list, tuple)):
            raise TypeError('Cluster(3) starts new nodes; to use running ones, call ringlet.open("http://HOST:7000")')
        shape = ["--dc", dc] if dc else ["-n", str(n)]
        for name, value in (options or {}).items():
            shape += ["--set", f"{name}={str(value).lower() if isinstance(value, bool) else value}"]
        command = [files.PROGRAM, "--json", *(["--port", str(port)] if port else []), "cluster", "run", *shape]
        # Use a separate session, so that Ctrl-C reaches only the test, which may need its nodes to clean up.
        try:
            self._process = subprocess.Popen(
                command if port else [*command, "--any-port"],
                stdin=subprocess.PIPE,
                stdout=subprocess.PIPE,
                stderr=subprocess.PIPE,
                start_new_session=True,
            )
        except OSError as error:
            raise ClusterError(f"{files.PROGRAM}: {error.strerror}: {files.MADE_FOR}") from error
        self._end = weakref.finalize(self, _end, self._process, os.getpid())
        _running.add(self._process)
        assert self._process.stdout is not None
        try:
            line = self._process.stdout.readline()
            if not line:
                _, stderr = self._process.communicate()
                raise ClusterError(stderr.decode(errors="replace").strip() or f"{files.PROGRAM} exited without output")
        except BaseException:
            self.close()
            raise
        about = json.loads(line)
        self._paused: set[str] = set()
        self.directory = about["directory"]
        self.port = about["native_transport_port"]
        self.contact_points = [_host(node) for node in about["nodes"]]
        self.url = "http://" + ",".join(node["address"] for node in about["nodes"])

    def __enter__(self) -> "Cluster":
        return self

    def __exit__(
        self, kind: Optional[type[BaseException]], error: Optional[BaseException], trace: Optional[TracebackType]
    ) -> None:
        self.close()

    def __repr__(self) -> str:
        return f"<ringlet.Cluster {self.url}>" if self._end.alive else "<ringlet.Cluster, closed>"

    def close(self) -> None:
        """Stop the nodes and remove their data. Further calls have no effect."""
        self._end()

    def execute(self, query: str, *values: Any, consistency: str = "QUORUM") -> list[dict[str, Any]]:
        """Run a CQL statement without a driver, for example to create a schema or to check what was written.

        Values must be JSON values, and rows have the format of `toJson`. Raises ClusterError if the statement fails.
        """
        body = {"query": query, "values": values, "consistency": consistency}
        with open(os.path.join(self.directory, "secret"), encoding="ascii") as secret:
            headers = {"Authorization": f"Bearer {secret.read().strip()}"}
        rows: list[dict[str, Any]] = []
        while True:
            result = self._post("/api/v1/cql", json.dumps(body).encode(), headers)
            rows += result.get("rows", [])
            if not result.get("paging_state"):
                return rows
            body["paging_state"] = result["paging_state"]

    def _post(self, path: str, body: bytes, headers: dict[str, str]) -> dict[str, Any]:
        """Use the first node that accepts the connection. A refused connection has no effect. A paused node also
        accepts."""
        for host in self.url[len("http://") :].split(","):
            if host.rsplit(":", 1)[0] in self._paused:
                continue
            try:
                with _direct.open(urllib.request.Request(f"http://{host}{path}", body, headers)) as response:
                    return dict(json.load(response))
            except urllib.error.HTTPError as refused:
                raise ClusterError(json.load(refused)["error"]) from None
            except urllib.error.URLError as error:
                if not isinstance(error.reason, ConnectionRefusedError):
                    raise
        raise ClusterError("no node of the cluster is running; start one with cluster.start(1)")

    def connect(self, database: str = ":memory:", **options: Any) -> Any:
        """Return a SQLite connection to the local `database` that also reaches the cluster's partitioned tables.

        Its ordinary tables stay local. To keep them in the cluster too, call `ringlet.connect(f"{cluster.url}/KEYSPACE")`.
        """
        connection = connect(database, **options)
        connection.execute("SELECT ringlet_connect(?)", (self.url,)).fetchone()
        return connection

    def nodes(self) -> list[Node]:
        """Return the current state of the nodes."""
        return [
            Node(
                name=node["name"],
                host=_host(node),
                state=node["state"],
                data_center=node["dc"],
                rack=node["rack"],
                process_id=node["process_id"],
            )
            for node in json.loads(self._run("status"))["nodes"]
        ]

    def kill(self, node: Union[int, str]) -> None:
        """Send SIGKILL to a node, specified as 2, "node2" or "127.0.0.2"."""
        self._change("kill", node)

    def stop(self, node: Union[int, str]) -> None:
        """Drain a node and stop it."""
        self._change("stop", node)

    def start(self, node: Union[int, str]) -> None:
        """Start a node that was stopped or killed, and wait until all nodes see each other."""
        self._change("start", node)

    def pause(self, node: Union[int, str]) -> None:
        """Send SIGSTOP to simulate a hung node. `execute` then uses other nodes."""
        self._change("pause", node)

    def resume(self, node: Union[int, str]) -> None:
        """Send SIGCONT to resume a paused node."""
        self._change("resume", node)

    def _change(self, command: str, node: Union[int, str]) -> None:
        now = json.loads(self._run(command, node))
        self._paused = {_host(one) for one in now["nodes"] if one["state"] == "paused"}

    def _run(self, command: str, *nodes: Union[int, str]) -> str:
        arguments = [files.PROGRAM, "--json", "cluster", command, "--dir", self.directory, *map(str, nodes)]
        done = subprocess.run(arguments, capture_output=True, text=True, stdin=subprocess.DEVNULL)
        if done.returncode != 0:
            raise ClusterError(done.stderr.strip())
        return done.stdout


# Ignore proxies set in the environment, because the nodes are on loopback.
_direct = urllib.request.build_opener(urllib.request.ProxyHandler({}))


def _host(node: dict[str, Any]) -> str:
    return str(node["address"]).rsplit(":", 1)[0]


def _close(pipe: Optional[IO[bytes]]) -> None:
    if pipe:
        pipe.close()


def _end(process: "subprocess.Popen[bytes]", owner: int) -> None:
    _close(process.stdin)
    if os.getpid() != owner:
        return  # the exit of a forked child does not stop the cluster
    try:
        process.wait(_ENDS_WITHIN_S)
    except subprocess.TimeoutExpired:
        process.kill()  # this also kills its nodes
        process.wait()
        print(f"ringlet: the cluster did not stop within {_ENDS_WITHIN_S} s and was killed", file=sys.stderr)
    _close(process.stdout)
    _close(process.stderr)


# A forked child inherits the pipe, which would keep the cluster running after the parent is killed.
_running: "weakref.WeakSet[subprocess.Popen[bytes]]" = weakref.WeakSet()


def _close_inherited_pipes() -> None:
    for process in _running:
        _close(process.stdin)


os.register_at_fork(after_in_child=_close_inherited_pipes)
