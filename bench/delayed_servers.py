"""Three servers of Ringlet or PostgreSQL behind a relay that delays all traffic. Set RINGLET_BUILD before importing this module."""
import contextlib, glob, multiprocessing, os, shutil, sqlite3, subprocess, sys

os.environ['RINGLET_TEST_LEASE_SCALE'] = '1'
sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)) + '/../tests/proc')
import fixture
from slow_network import SlowNetwork

POSTGRESQL_PORT = 5432
fork = multiprocessing.get_context('fork')


def start_postgresql(cluster, network, stack):
    def run(program, *options):
        subprocess.run([max(glob.glob(f'/usr/lib/postgresql/*/bin/{program}')), *options], user='postgres', cwd=cluster.directory,
                       check=True, stdout=subprocess.DEVNULL)

    shutil.chown(cluster.directory, 'postgres')
    for number in 1, 2, 3:
        host = f'{cluster.subnet}.{number}'
        if number == 1:
            run('initdb', '-A', 'trust', host)
        else:
            run('pg_basebackup', '-h', network.hosts[0], '-R', '-c', 'fast', '-D', host)
        run('pg_ctl', '-D', host, '-l', f'{host}.log', '-o', f"-h {host} -k '' -c synchronous_standby_names='ANY 1 (*)'", 'start')
        stack.callback(run, 'pg_ctl', '-D', host, '-m', 'immediate', 'stop')
    return f'postgresql://postgres@{network.hosts[0]}'


def start(side, rtt_ms, stack):
    """Starts the servers of a side, and returns the URI of its database. If `rtt_ms` is None, there is no relay."""
    cluster = fixture.Cluster()
    stack.callback(cluster.close)
    if side == 'file':
        return f'file:{cluster.directory}/bank.db?vfs=unix'

    ports = fixture.PORT, fixture.CQL_PORT, POSTGRESQL_PORT
    network = None if rtt_ms is None else stack.enter_context(SlowNetwork(cluster.subnet, rtt_ms, ports))
    if side == 'postgresql':
        return start_postgresql(cluster, network, stack)

    role = fixture.Role(cluster) if side == 'role' else None
    options = role.node_options if role else []
    nodes = network.start(cluster, 3, *options) if network else cluster.start(3, *options)
    if role:
        nodes[0].cql(fixture.keyspace('bank', 3))
        role.create('CREATE, SELECT, MODIFY ON KEYSPACE bank')

    prefix, port, query = {'http': ('http://', fixture.PORT, f'&secret_file={cluster.secret_file}'),
                           'cassandra': ('cassandra://', fixture.CQL_PORT, ''),
                           'plain': ('cassandra://', fixture.CQL_PORT, '&extensions=0'),
                           'role': ('cassandra://app@', fixture.CQL_PORT, role and '&'.join(['&tls=1', *role.arguments[1:]]))}[side]
    return f'file:{prefix}{",".join(f"{node.relayed_host or node.host}:{port}" for node in nodes)}/bank?vfs=ringlet{query}'


@contextlib.contextmanager
def connect(uri):
    """Yields a function that executes one statement."""
    if uri.startswith('postgresql:'):
        import psycopg
        with psycopg.connect(uri, autocommit=True) as db:
            yield lambda sql, *values: db.execute(sql.replace('?', '%s').replace(' IMMEDIATE', ''), values)
        return

    fixture.connect(':memory:').close()  # registers the VFS
    with contextlib.closing(sqlite3.connect(uri, uri=True, isolation_level=None, timeout=30)) as db:
        yield lambda sql, *values: db.execute(sql, values)


def in_child(function, *arguments):
    """This process never loads the extension, so each child begins without connections."""
    with fork.Pool(1) as pool:
        return pool.apply(function, arguments)


def print_table(title, sides, rows):
    width = max(map(len, [title, *rows]))
    for name, cells in {title: sides, **rows}.items():
        print(f'{name:{width}}' + ''.join(f'{cell:>12}' for cell in cells))
