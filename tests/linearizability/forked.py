"""Records the history of SQLite clients that fork from one process with an open connection, as web workers do.

  forked.py URL SECRET_FILE REPLICATION_FACTOR SEED FILE

The clients write and read registers and counters until stdin ends. FILE gets their operations in the format of
history.go. Their keys are their own, so the file can be appended to a history that has another clock."""
import itertools, json, os, select, sqlite3, sys, time

sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)) + '/../proc')
from fixture import connect, cql, keyspace, make_random, rows, run_in_child, wait_for, wait_until

CLIENTS = 4
KEY_LIFE = 4  # seconds; new clients are then forked, with new keys


def query(db, level, statement, *values):
    rows(db, 'SELECT ringlet_consistency(?)', level)
    result = rows(db, f'SELECT ringlet_cql(?{", ?" * len(values)})', statement, *values)[0][0]
    return json.loads(result) if str(result).startswith('[') else []


def execute(db, op, table):
    """Executes the operation, and returns the rows of its result."""
    if op['read']:
        return query(db, 'SERIAL' if op['kind'] == 'register' else 'QUORUM', f'SELECT v FROM {table} WHERE k = ?', op['key'])
    if op['kind'] == 'counter':
        return query(db, 'QUORUM', f'UPDATE {table} SET v = v + 1 WHERE k = ?', op['key'])
    if op['expected']:
        return query(db, 'QUORUM', f'UPDATE {table} SET v = ? WHERE k = ? IF v = ?', op['value'], op['key'], op['expected'])
    return query(db, 'QUORUM', f'INSERT INTO {table} (k, v) VALUES (?, ?) IF NOT EXISTS', op['key'], op['value'])


def run_client(db, client, life, history):
    rng, seen, end = make_random(seed, client, life), '', time.monotonic() + KEY_LIFE
    for number in itertools.count():
        if time.monotonic() > end or select.select([sys.stdin], [], [], rng.uniform(0, 0.02))[0]:
            return
        kind = rng.choice(('register', 'counter'))
        op = dict(client=client, kind=kind, key=f'forked-{url.split(":")[0]}-{factor}-{life}', read=rng.random() < 0.4)
        if kind == 'register' and not op['read']:
            op.update(expected=seen, value=f'{client}.{number}')
        op['begin'] = time.monotonic_ns()
        try:
            result = execute(db, op, f'forked{factor}.{kind}')
            op.update(outcome='done', applied=not op['read'] and all(row['[applied]'] for row in result),
                      found=[str(row['v']) for row in result if row.get('v') is not None])
            if kind == 'register':
                seen = op['value'] if op['applied'] else ''.join(op['found'])
        except sqlite3.Error as error:
            op.update(outcome='unknown', error=str(error))
        op['end'] = time.monotonic_ns()
        os.write(history, json.dumps(op).encode() + b'\n')


url, secret_file, factor, seed, path = sys.argv[1:]
parent = connect(':memory:')
wait_until('a connection', lambda: rows(parent, 'SELECT ringlet_connect(?, ?)', url, 'secret_file=' + secret_file))
for statement in (keyspace(f'forked{factor}', int(factor)),
                  f'CREATE TABLE IF NOT EXISTS forked{factor}.register (k text PRIMARY KEY, v text)',
                  f'CREATE TABLE IF NOT EXISTS forked{factor}.counter (k text PRIMARY KEY, v counter)'):
    wait_until(statement, lambda: [cql(parent, statement)])
history = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_APPEND)
for life in itertools.count():
    children = [run_in_child(run_client, parent, client, life, history) for client in range(CLIENTS)]
    if any([wait_for(child) for child in children]):
        sys.exit('a forked client failed')
    if select.select([sys.stdin], [], [], 0)[0]:
        break
