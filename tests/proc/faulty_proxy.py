"""A TCP proxy that counts bytes, and breaks or freezes connections, for tests and benchmarks of clients on bad links.

    with FaultyProxy(node.host, 9042) as proxy:
        proxy.choose_fault = lambda: (CUT, 20000)
        ...              # connect to proxy.address"""
import contextlib
import select
import socket
import threading

# A fault begins when a connection has carried a given number of bytes, in both directions together.
CUT = "cut"  # Both sides are closed, usually in the middle of a message.
DROP = "drop"  # The server still receives the requests, but its next response is replaced by closing the connection.
DELAY = "delay"  # The client is closed, and its last bytes reach the server only when deliver_delayed() is called.


class FaultyProxy:
    """Forwards the connections to `address` ("HOST:PORT") to a server, each in a thread of its own.

    `choose_fault` is called for each new connection, and returns None or a fault and its number of bytes. `byte_count`
    is the TCP payload that has been forwarded, and `fault_count` the number of connections that have been broken.
    `request_count` is the number of pieces that clients have sent, which is at least the number of their round trips."""

    def __init__(self, host, port, address=("127.0.44.1", 0)):
        self.server = host, port
        self.choose_fault = lambda: None
        self.byte_count = self.fault_count = self.connection_count = self.request_count = 0
        self.delayed, self.connections = [], []
        self.thawed = threading.Event()
        self.thawed.set()
        self.lock = threading.Lock()
        self.listener = socket.create_server(address)
        self.address = "%s:%d" % self.listener.getsockname()
        threading.Thread(target=self.accept, daemon=True).start()

    def __enter__(self):
        return self

    def __exit__(self, *exception):
        self.listener.shutdown(socket.SHUT_RDWR)
        self.listener.close()
        for server, _ in self.delayed:
            server.close()

    def freeze(self, close_clients=False, close_servers=False):
        """Forwards nothing until thaw(), not even the end of a connection. It can also close either side of each connection."""
        self.thawed.clear()
        for client, server in list(self.connections):
            for each in [client] * close_clients + [server] * close_servers:
                with contextlib.suppress(OSError):
                    each.shutdown(socket.SHUT_RDWR)

    def thaw(self):
        self.thawed.set()

    def deliver_delayed(self):
        """Sends the bytes that DELAY has held back, as a slow network would after the client has given up."""
        while self.delayed:
            server, data = self.delayed.pop()
            with server, contextlib.suppress(OSError):
                server.settimeout(0.1)  # no response comes if the bytes are not a whole request
                server.sendall(data)
                server.recv(1)

    def accept(self):
        with contextlib.suppress(OSError):
            while True:
                client, _ = self.listener.accept()
                self.connection_count += 1
                threading.Thread(target=self.serve, args=(client, self.choose_fault()), daemon=True).start()

    def serve(self, client, plan):
        fault, remaining = plan or (None, float("inf"))
        with client, contextlib.suppress(OSError), socket.create_connection(self.server) as server:
            for each in client, server:
                each.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            self.connections.append((client, server))

            while True:
                source = select.select([client, server], [], [])[0][0]
                data = source.recv(1 << 16)
                self.thawed.wait()
                if not data:
                    return

                is_broken = len(data) > remaining and (fault == CUT or (source is server) == (fault == DROP))
                if is_broken and fault == DELAY:
                    self.delayed.append((server.dup(), data))
                if is_broken:
                    data = data[:remaining] if fault == CUT else b""
                remaining -= len(data)
                with self.lock:
                    self.byte_count += len(data)
                    self.request_count += source is client
                    self.fault_count += is_broken

                (server if source is client else client).sendall(data)
                if is_broken:
                    return
