"""A relay that delays all traffic of a cluster, both from clients and between its nodes, for tests and benchmarks.

    with SlowNetwork(cluster.subnet, round_trip_ms=2) as network:
        nodes = network.start(cluster, 3)
        ...              # connect to node.relayed_host

The address SUBNET.(10 + N) leads to SUBNET.N. The relay is a process, so the caller's threads do not delay it."""
import asyncio
import contextlib
import itertools
import resource
import select
import selectors
import socket
import subprocess
import sys

from fixture import CQL_PORT, PORT

HOST_COUNT = 3


class SlowNetwork:
    def __init__(self, subnet, round_trip_ms, ports=(PORT, CQL_PORT)):
        self.hosts = [f"{subnet}.{11 + n}" for n in range(HOST_COUNT)]
        self.process = subprocess.Popen([sys.executable, "-B", __file__, subnet, str(round_trip_ms), *map(str, ports)],
                                        stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        assert self.process.stdout.readline(), "the relay did not start"

    def __enter__(self):
        return self

    def __exit__(self, *exception):
        self.process.kill()
        self.process.communicate()

    def add(self, node):
        """Makes a node that has not been started advertise its address at the relay."""
        node.relayed_host, node.seeds = self.hosts[node.number - 1], self.hosts
        node.options += [f"--broadcast_address={node.relayed_host}", f"--broadcast_rpc_address={node.relayed_host}"]

    def start(self, cluster, count, *options):
        """Works like Cluster.start."""
        nodes = [cluster.add(*options) for _ in range(count)]
        for node in nodes:
            self.add(node)
            node.spawn()
        cluster.wait_up()
        return nodes


class PreciseSelector(selectors.EpollSelector):
    """epoll rounds its timeouts up to a millisecond, and select cannot watch the sockets of hundreds of clients."""

    def select(self, timeout=None):
        if timeout != 0:
            select.select([self], [], [], timeout)
        return super().select(0)


def relay(subnet, round_trip_ms, *ports):
    """Runs until standard input ends."""
    resource.setrlimit(resource.RLIMIT_NOFILE, resource.getrlimit(resource.RLIMIT_NOFILE)[1:] * 2)
    loop = asyncio.SelectorEventLoop(PreciseSelector())
    delay_s = float(round_trip_ms) / 2000

    class End(asyncio.Protocol):
        """One of the two sockets of a relayed connection."""

        def connection_made(self, transport):
            self.transport = transport

        def data_received(self, data):
            loop.call_later(delay_s, self.other.send, data)

        def connection_lost(self, error):
            loop.call_later(delay_s, lambda: self.other.transport.close())

        def send(self, data):
            if not self.transport.is_closing():
                self.transport.write(data)

    def accept(listener, target):
        client, _ = listener.accept()
        with contextlib.suppress(OSError):  # The server may be down.
            sockets, ends = (client, socket.create_connection(target, timeout=1)), (End(), End())
            for each, end, other in zip(sockets, ends, reversed(ends)):
                each.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
                end.other = other
                loop.create_task(loop.connect_accepted_socket(lambda end=end: end, each))

    for n, port in itertools.product(range(HOST_COUNT), map(int, ports)):
        listener = socket.create_server((f"{subnet}.{11 + n}", port), backlog=1024)
        loop.add_reader(listener, accept, listener, (f"{subnet}.{1 + n}", port))
    loop.add_reader(0, loop.stop)
    print("ready", flush=True)
    loop.run_forever()


if __name__ == "__main__":
    relay(*sys.argv[1:])
