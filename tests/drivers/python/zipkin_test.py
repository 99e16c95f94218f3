"""Starts Zipkin with its default schema, sends it spans and compares its searches with the spans.

    zipkin_test.py JAR           $CASS_HOSTS and $CASS_PORT name the nodes

Breaks without it: Zipkin's schema and the queries that it runs on its SASI indexes."""
import json
import os
import socket
import subprocess
import sys
import tempfile
import time
import urllib.parse
import urllib.request
import uuid

START_US = (int(time.time()) - 600) * 10**6
SERVICES, PATHS = ('web', 'webshop', 'db'), ('/a', '/ab', '/b', '/c', '/é')
SPANS = [{'traceId': f'{i + 1:016x}', 'id': f'{i + 1:016x}', 'kind': 'CLIENT', 'name': ('get', 'put')[i % 2],
          'timestamp': START_US + i * 10**6, 'duration': (i + 1) * 10000,
          'localEndpoint': {'serviceName': SERVICES[i % 3]}, 'remoteEndpoint': {'serviceName': f'peer{i % 4}'},
          'annotations': [{'timestamp': START_US, 'value': 'retry' if i % 4 == 0 else 'retrying'}],
          'tags': {'path': PATHS[i % 5]}} for i in range(60)]
# Each search with the positions of the spans that it finds.
SEARCHES = [
    ({}, range(60)),
    ({'serviceName': 'web'}, range(0, 60, 3)),
    ({'serviceName': 'web', 'spanName': 'put'}, range(3, 60, 6)),
    ({'serviceName': 'web', 'remoteServiceName': 'peer0'}, range(0, 60, 12)),
    ({'annotationQuery': 'retry'}, range(0, 60, 4)),
    ({'annotationQuery': 'path=/é'}, range(4, 60, 5)),
    ({'annotationQuery': 'path=/'}, ()),
    ({'annotationQuery': 'retry and path=/a'}, range(0, 60, 20)),
    ({'serviceName': 'web', 'annotationQuery': 'path=/a'}, range(0, 60, 15)),
    ({'serviceName': 'web', 'minDuration': 310000}, range(30, 60, 3)),
    ({'minDuration': 110000, 'maxDuration': 200000}, range(10, 20)),
]

with socket.create_server(('127.0.0.1', 0)) as probe:
    PORT = probe.getsockname()[1]


def call(path, body=None, **query):
    request = urllib.request.Request(f'http://127.0.0.1:{PORT}/api/v2/{path}?{urllib.parse.urlencode(query)}',
                                     body and json.dumps(body).encode(), {'Content-Type': 'application/json'})
    with urllib.request.urlopen(request, timeout=60) as response:
        return json.loads(response.read() or 'null')


def expect(zipkin, expected, path, **query):
    """Waits for a list in any order, because Zipkin starts and stores spans asynchronously."""
    deadline = time.monotonic() + 180
    while True:
        try:
            found = call(path, **query)
            if len(found) == len(expected) and all(item in found for item in expected):
                return
        except OSError as error:
            found = error
        assert zipkin.poll() is None and time.monotonic() < deadline, (path, query, found)
        time.sleep(0.5)


def check(zipkin):
    expect(zipkin, [], 'services')
    call('spans', SPANS)
    expect(zipkin, SERVICES, 'services')
    expect(zipkin, ['get', 'put'], 'spans', serviceName='web')
    expect(zipkin, PATHS, 'autocompleteValues', key='path')
    for query, positions in SEARCHES:
        expect(zipkin, [[SPANS[i]] for i in positions], 'traces', limit=100, **query)


def main():
    hosts = ','.join(f'{host}:{os.environ.get("CASS_PORT", 9042)}' for host in os.environ['CASS_HOSTS'].split(','))
    env = dict(os.environ, STORAGE_TYPE='cassandra3', CASSANDRA_CONTACT_POINTS=hosts, QUERY_PORT=str(PORT),
               CASSANDRA_KEYSPACE=f'zipkin_{uuid.uuid4().hex[:12]}', AUTOCOMPLETE_KEYS='path')
    command = ['java', '-XX:TieredStopAtLevel=1', '-Xmx256m', '-Ddatastax-java-driver.basic.request.timeout=60s', '-jar', sys.argv[1]]
    with tempfile.TemporaryFile('w+') as log, subprocess.Popen(command, env=env, stdout=log, stderr=log) as zipkin:
        try:
            check(zipkin)
        except BaseException:
            log.seek(0)
            sys.stderr.writelines([line for line in log if not line.startswith('\t')][-40:])
            raise
        finally:
            zipkin.kill()
    print('zipkin: passed')


main()
