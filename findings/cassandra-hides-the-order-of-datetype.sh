#!/bin/bash
# Apache Cassandra 5.0.9 reports a column of the class DateType as `timestamp`, but sorts its times before 1970 after all others.
#
# A client therefore cannot tell from the schema in which order a partition arrives, and a range misses those rows.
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
"$dir/venv/bin/pip" install -q --disable-pip-version-check cassandra-driver==3.30.1 >&2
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
    parameters: [{seeds: "127.0.0.1:27157"}]
listen_address: 127.0.0.1
storage_port: 27157
rpc_address: 127.0.0.1
native_transport_port: 29157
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
java "${options[@]}" -Xmx1G -XX:TieredStopAtLevel=1 -Djdk.attach.allowAttachSelf=true "-javaagent:jars/jamm-0.4.0.jar" "-Dcassandra.storagedir=$dir" \
    "-Dcassandra.config=file://$dir/cassandra.yaml" "-Dlogback.configurationFile=file://$dir/logback.xml" -Dcassandra-foreground=yes \
    -Dcassandra.skip_wait_for_gossip_to_settle=0 -Dcassandra.ring_delay_ms=100 -cp "$dir:jars/*" \
    org.apache.cassandra.service.CassandraDaemon >server.log 2>&1 </dev/null &
server=$!
cat >finding.py <<'PYTHON'
import time
from cassandra.cluster import Cluster

for _ in range(300):
    try:
        session = Cluster(['127.0.0.1'], port=29157).connect()
        break
    except Exception:
        time.sleep(1)
session.execute("CREATE KEYSPACE k WITH replication = {'class': 'SimpleStrategy', 'replication_factor': 1}")
for table, declared in ('new', 'timestamp'), ('old', "'DateType'"):
    session.execute(f'CREATE TABLE k.{table} (id int, at {declared}, PRIMARY KEY (id, at))', timeout=60)
    for year in 1969, 1971:
        session.execute(f"INSERT INTO k.{table} (id, at) VALUES (0, '{year}-06-01')")
    reported = session.execute("SELECT type FROM system_schema.columns WHERE keyspace_name = 'k' AND table_name = %s AND column_name = 'at'",
                               [table]).one().type
    print(table, reported, *([row.at.year for row in session.execute(f'SELECT at FROM k.{table} WHERE id = 0 {condition}')]
                             for condition in ('', "AND at < '1980-01-01'")))
PYTHON
expected='new timestamp [1969, 1971] [1969, 1971]
old timestamp [1971, 1969] [1971]'
seen=$(HOME=$dir TZ=UTC venv/bin/python finding.py 2>errors) || { tail errors server.log >&2; exit 1; }
printf '%s\n' "$seen"
[ "$seen" = "$expected" ] || { printf 'changed; it was:\n%s\n' "$expected" >&2; exit 1; }
