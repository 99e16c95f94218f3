#!/bin/bash
# Apache Cassandra 5.0.9 (Python driver 3.29.2): with a legacy secondary index on a static column, a query that restricts the
# partition key, a clustering column and that static column returns no rows, although each pair of these conditions finds
# the row. There is no error. After DROP INDEX the same query with ALLOW FILTERING returns the row.
#
# So a client that adds a known-true condition on the indexed column, to narrow a slice, silently loses its result.
# The output seen is in `expected` below. Needs a JDK 17, Maven and Python 3 with venv.
set -eu
dir=$(mktemp -d) server=
trap '[ -z "$server" ] || kill "$server" 2>/dev/null; wait 2>/dev/null; rm -rf "$dir"' EXIT
cat >"$dir/pom.xml" <<POM
<project xmlns="http://maven.apache.org/POM/4.0.0"><modelVersion>4.0.0</modelVersion>
<groupId>finding</groupId><artifactId>finding</artifactId><version>1</version>
<dependencies><dependency><groupId>org.apache.cassandra</groupId>
<artifactId>cassandra-all</artifactId><version>5.0.9</version></dependency></dependencies></project>
POM
(cd "$dir" && mvn -q -B dependency:copy-dependencies -DoutputDirectory=jars >&2)
python3 -m venv "$dir/venv"
"$dir/venv/bin/pip" install -q --disable-pip-version-check cassandra-driver==3.29.2 >&2
cat >"$dir/cassandra.yaml" <<YAML
cluster_name: finding
partitioner: org.apache.cassandra.dht.Murmur3Partitioner
data_file_directories: [$dir/data]
commitlog_directory: $dir/commitlog
saved_caches_directory: $dir/caches
hints_directory: $dir/hints
commitlog_sync: periodic
commitlog_sync_period: 10000ms
endpoint_snitch: SimpleSnitch
seed_provider:
  - class_name: org.apache.cassandra.locator.SimpleSeedProvider
    parameters: [{seeds: "127.0.0.1:27098"}]
listen_address: 127.0.0.1
storage_port: 27098
rpc_address: 127.0.0.1
native_transport_port: 29098
start_native_transport: true
YAML
echo '<configuration><root level="OFF"/></configuration>' >"$dir/logback.xml"
options=()
for m in java.base/jdk.internal.misc java.base/jdk.internal.ref java.base/sun.nio.ch java.management.rmi/com.sun.jmx.remote.internal.rmi \
    java.rmi/sun.rmi.registry java.rmi/sun.rmi.server java.sql/java.sql; do options+=(--add-exports "$m=ALL-UNNAMED"); done
for m in java.base/java.lang.module java.base/jdk.internal.loader java.base/jdk.internal.ref java.base/jdk.internal.reflect \
    java.base/jdk.internal.math java.base/jdk.internal.module java.base/jdk.internal.util.jar jdk.management/com.sun.management.internal \
    java.base/sun.nio.ch java.base/java.io java.base/java.lang java.base/java.lang.reflect java.base/java.util java.base/java.util.concurrent \
    java.base/java.util.concurrent.atomic java.base/java.nio java.base/jdk.internal.misc java.base/java.net
do options+=(--add-opens "$m=ALL-UNNAMED"); done
cd "$dir"
java "${options[@]}" -Xmx1G -Djdk.attach.allowAttachSelf=true "-javaagent:jars/jamm-0.4.0.jar" "-Dcassandra.storagedir=$dir" \
    "-Dcassandra.config=file://$dir/cassandra.yaml" "-Dlogback.configurationFile=file://$dir/logback.xml" -Dcassandra-foreground=yes \
    -Dcassandra.skip_wait_for_gossip_to_settle=0 -Dcassandra.ring_delay_ms=100 -cp "$dir:jars/*" \
    org.apache.cassandra.service.CassandraDaemon >server.log 2>&1 </dev/null &
server=$!
cat >finding.py <<'PYTHON'
import time
from cassandra.cluster import Cluster


def retry(action):
    for _ in range(600):
        try:
            return action()
        except Exception:
            time.sleep(0.5)
    return action()


session = retry(lambda: Cluster(['127.0.0.1'], port=29098).connect())
session.default_timeout = 60
print('Cassandra', session.execute('SELECT release_version FROM system.local').one()[0])
session.execute("CREATE KEYSPACE k WITH replication = {'class': 'SimpleStrategy', 'replication_factor': 1}")
session.execute('CREATE TABLE k.t (p int, c int, s int STATIC, PRIMARY KEY (p, c))')
session.execute('CREATE INDEX by_s ON k.t (s)')
session.execute('INSERT INTO k.t (p, c, s) VALUES (1, 1, 7)')
retry(lambda: session.execute('SELECT c FROM k.t WHERE s = 7'))  # fails until the index is built


def show(label, condition):
    print(f'{label}, {condition}:', [row.c for row in session.execute(f'SELECT c FROM k.t WHERE {condition} ALLOW FILTERING')])


for condition in 'p = 1 AND c > 0', 'p = 1 AND s = 7', 'p = 1 AND c > 0 AND s = 7':
    show('index', condition)
session.execute('DROP INDEX k.by_s')
show('no index', 'p = 1 AND c > 0 AND s = 7')
PYTHON
expected='Cassandra 5.0.9
index, p = 1 AND c > 0: [1]
index, p = 1 AND s = 7: [1]
index, p = 1 AND c > 0 AND s = 7: []
no index, p = 1 AND c > 0 AND s = 7: [1]'
seen=$("$dir/venv/bin/python" finding.py)
printf '%s\n' "$seen"
[ "$seen" = "$expected" ] || { printf 'changed; it was:\n%s\n' "$expected" >&2; exit 1; }
