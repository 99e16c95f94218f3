"""A cluster for the benchmarks, by default on 127.0.7.1 to 127.0.7.3."""
import contextlib, ctypes, os, subprocess, sys, tempfile, time, unittest.mock

HOSTS = [f'127.0.7.{i}' for i in (1, 2, 3)]
START_TIMEOUT_S = 60


def cpu_clock(pid):
    clock = ctypes.c_int()
    assert ctypes.CDLL(None).clock_getcpuclockid(pid, ctypes.byref(clock)) == 0
    return clock.value


class Cluster(contextlib.ExitStack):
    """Starts the nodes with the `ringlet` program at the path `program`. Closing it stops them and removes their data.
    `advertised` lists the hosts at which the nodes are reached, if these differ."""

    def __init__(self, program, hosts=HOSTS, options=(), advertised=None):
        super().__init__()
        seeds = ','.join(f'{host}:7000' for host in advertised or hosts)
        self.hosts, self.url = hosts, f'http://{seeds}'
        self.program, self.clocks, self.pids = program, [time.CLOCK_PROCESS_CPUTIME_ID], []
        with contextlib.ExitStack() as stack:
            folder = self.folder = stack.enter_context(tempfile.TemporaryDirectory())
            for host in hosts:
                command = [program, 'node', '--data', f'{folder}/{host}', '--listen', f'{host}:7000', '--seeds', seeds, *options]
                command += [f'--broadcast_address={advertised[hosts.index(host)]}'] if advertised else []
                node = stack.enter_context(subprocess.Popen(command, stderr=subprocess.DEVNULL))
                stack.callback(node.terminate)
                self.clocks.append(cpu_clock(node.pid))
                self.pids.append(node.pid)
            deadline = time.monotonic() + START_TIMEOUT_S
            while any(output.count('\nUN') < len(hosts) for output in self.nodetool('status', check=False)):
                assert time.monotonic() < deadline, 'the cluster did not start'
                time.sleep(.1)
            self.push(stack.pop_all())

    def nodetool(self, command, check=True):
        """Runs the command on every node, and returns the outputs."""
        return [subprocess.run([self.program, '--host', host, command], capture_output=True, text=True, check=check).stdout for host in self.hosts]

    def cpu_time(self):
        """Returns the CPU seconds that this process and the nodes have used."""
        return sum(map(time.clock_gettime, self.clocks))


@contextlib.contextmanager
def start_with_role(program):
    """Starts three nodes with a secret, and with an ordinary role that connects over TLS and may create keyspaces. Its password
    has the default bcrypt cost. Yields the Role of tests/proc/fixture.py and the CPU clocks of the nodes."""
    sys.path.append(os.path.dirname(os.path.abspath(__file__)) + '/../tests/proc')
    with unittest.mock.patch.dict(os.environ):  # The fixture's variables would enable the hooks of tests.
        import fixture, native

    with contextlib.closing(fixture.Cluster()) as cluster:
        role = fixture.Role(cluster)
        for node in [cluster.add(*role.node_options) for _ in range(3)]:
            node.program = program
            node.spawn()
        cluster.wait_up()

        role.create('CREATE ON ALL KEYSPACES')
        node.cql(f"ALTER ROLE app WITH PASSWORD = '{native.PASSWORD}'")
        yield role, [cpu_clock(node.process.pid) for node in cluster.nodes]
