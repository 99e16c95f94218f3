#!/bin/bash
# Apache Cassandra 5.0.9 and its Python driver 3.29.2: valid concurrent INSERTs into a table with a vector index fail with WriteFailure on a
# small machine. The same rows succeed one at a time, and concurrently if the table has no index.
#
# The index's graph has a pool that is sized by the number of CPUs, and a writer that finds it empty fails instead of waiting.
# The default of concurrent_writes is 32. The script tells the JVM that it has two CPUs.
# What was seen: see `expected` below. Needs a JDK 17, Maven and Python 3 with venv.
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
    parameters: [{seeds: "127.0.0.1:27099"}]
listen_address: 127.0.0.1
storage_port: 27099
rpc_address: 127.0.0.1
native_transport_port: 29099
start_native_transport: true
write_request_timeout: 60s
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
java "${options[@]}" -Xmx1G -XX:ActiveProcessorCount=2 -Djdk.attach.allowAttachSelf=true "-javaagent:jars/jamm-0.4.0.jar" "-Dcassandra.storagedir=$dir" \
    "-Dcassandra.config=file://$dir/cassandra.yaml" "-Dlogback.configurationFile=file://$dir/logback.xml" -Dcassandra-foreground=yes \
    -Dcassandra.skip_wait_for_gossip_to_settle=0 -Dcassandra.ring_delay_ms=100 -cp "$dir:jars/*" \
    org.apache.cassandra.service.CassandraDaemon >server.log 2>&1 </dev/null &
server=$!
cat >finding.py <<'PYTHON'
import random, time
from cassandra.cluster import Cluster
from cassandra.concurrent import execute_concurrent_with_args

for _ in range(300):
    try:
        session = Cluster(['127.0.0.1'], port=29099).connect()
        session.default_timeout = 120
        break
    except Exception:
        time.sleep(1)
session.execute("CREATE KEYSPACE k WITH replication = {'class': 'SimpleStrategy', 'replication_factor': 1}")
rows = [(i, [random.random() for _ in range(64)]) for i in range(1500)]
for table, is_indexed, concurrency in ('plain', False, 32), ('serial', True, 1), ('parallel', True, 32):
    session.execute(f'CREATE TABLE k.{table} (id int PRIMARY KEY, v vector<float, 64>)')
    if is_indexed:
        session.execute(f"CREATE INDEX ON k.{table} (v) USING 'sai'")
    insert = session.prepare(f'INSERT INTO k.{table} (id, v) VALUES (?, ?)')
    results = execute_concurrent_with_args(session, insert, rows, concurrency, raise_on_first_error=False)
    print(table, sorted({type(result).__name__ for ok, result in results if not ok}))
PYTHON
expected="plain []
serial []
parallel ['WriteFailure']"
seen=$(venv/bin/python finding.py 2>errors) || { tail errors server.log >&2; exit 1; }
printf '%s\n' "$seen"
[ "$seen" = "$expected" ] || { printf 'changed; it was:\n%s\n' "$expected" >&2; exit 1; }
