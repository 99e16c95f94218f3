#!/bin/bash
# Runs Apache Cassandra 5 or 6 on loopback, as a reference for tests and benchmarks. It needs JDK 17 and Maven
# (openjdk-17-jdk-headless, maven), and keeps the jars and data in $RINGLET_CACHE (default ~/.cache/ringlet).
#   bench/cassandra.sh fetch        Download the jars, unless they are in the cache.
#   bench/cassandra.sh start        Do that, start a node and wait until it accepts clients.
#   bench/cassandra.sh stop         Stop the node.
#   bench/cassandra.sh clear        Stop the node and delete its data.
#   bench/cassandra.sh pid          Print the node's process ID.
#   bench/cassandra.sh compare [N]  Run `ringlet stress` with N operations (default 300000) against Cassandra and then
#                                   Ringlet, each with an empty directory. Print throughput, server CPU time and latency.
# The node uses a periodic commit log, 16 tokens and no authenticator by default. These environment variables apply:
#   CASSANDRA_VERSION  The release to run (default 5.0.9). With 6.0-alpha2, transactions are enabled, and cursor
#                      compaction is disabled, because it deletes live rows and reverses ties there.
#   ADDRESS, PORT      The CQL address (default 127.0.0.1 and 9042).
#   HEAP               The JVM's heap (default 1G, or 2G for compare).
#   LATEST=1           Use the trie memtables and BTI SSTables of cassandra_latest.yaml.
#   PAXOS=v2           Set paxos_variant.
#   PATIENT=1          Set the request timeouts to one minute.
#   AUTH=1             Use PasswordAuthenticator and CassandraAuthorizer, with no caches, cheap password hashes and
#                      no limit on password changes. The superuser is cassandra, with the password cassandra.
#   YAML               Lines to append to cassandra.yaml. They override earlier lines with the same key.
#   JVM_OPTS           More options for the JVM.
#   SEED               Join the cluster of the node at this address. This needs RING_DELAY=2000 (ms) or more.
#   THREADS, RATE      For compare: the requests in flight (default 64), and the fixed rate per second (default 2000).
set -eu
version=${CASSANDRA_VERSION:-5.0.9}
cache=${RINGLET_CACHE:-${XDG_CACHE_HOME:-$HOME/.cache}/ringlet}
lib=$cache/cassandra-$version
address=${ADDRESS:-127.0.0.1}
port=${PORT:-9042}
run=$cache/cassandra-run-$address-$port
here=$(cd "$(dirname "$0")/.." && pwd)
ringlet=${RINGLET:-$here/build/ringlet}

# Cassandra 5 does not run on a later JDK, which may be the default one.
java=$(ls /usr/lib/jvm/java-17-openjdk-*/bin/java 2>/dev/null | head -1)

say() { printf '%s\n' "$*" >&2; }

fetch() {
    [ -e "$lib/done" ] && return
    say "fetching cassandra-all $version and its dependencies"
    mkdir -p "$lib"
    cat >"$lib/pom.xml" <<POM
<project xmlns="http://maven.apache.org/POM/4.0.0"><modelVersion>4.0.0</modelVersion>
<groupId>ringlet</groupId><artifactId>peer</artifactId><version>1</version>
<dependencies><dependency><groupId>org.apache.cassandra</groupId>
<artifactId>cassandra-all</artifactId><version>$version</version></dependency></dependencies></project>
POM
    (cd "$lib" && flock . mvn -q -B dependency:copy-dependencies -DoutputDirectory=jars)
    touch "$lib/done"
}

configure() {
    mkdir -p "$run/conf" "$run/log"
    cat >"$run/conf/cassandra.yaml" <<YAML
cluster_name: Peer
num_tokens: 16
allocate_tokens_for_local_replication_factor: 3
partitioner: org.apache.cassandra.dht.Murmur3Partitioner
data_file_directories: [$run/data]
commitlog_directory: $run/commitlog
saved_caches_directory: $run/saved_caches
hints_directory: $run/hints
cdc_raw_directory: $run/cdc_raw
commitlog_sync: periodic
commitlog_sync_period: 10000ms
disk_failure_policy: stop
endpoint_snitch: SimpleSnitch
stream_throughput_outbound: 0MiB/s
entire_sstable_stream_throughput_outbound: 0MiB/s
seed_provider:
  - class_name: org.apache.cassandra.locator.SimpleSeedProvider
    parameters: [{seeds: "${SEED:-$address}:$((port - 2042))"}]
listen_address: $address
storage_port: $((port - 2042))
rpc_address: $address
native_transport_port: $port
start_native_transport: true
materialized_views_enabled: true
user_defined_functions_enabled: true
YAML
    [ -z "${LATEST:-}" ] || cat >>"$run/conf/cassandra.yaml" <<YAML
memtable:
  configurations:
    skiplist: {class_name: SkipListMemtable}
    trie: {class_name: TrieMemtable}
    default: {inherits: trie}
memtable_allocation_type: offheap_objects
sstable:
  selected_format: bti
storage_compatibility_mode: NONE
YAML
    [ "${version%%.*}" -lt 6 ] || cat >>"$run/conf/cassandra.yaml" <<YAML
accord: {enabled: true}
cursor_compaction_enabled: false
YAML
    [ -z "${PAXOS:-}" ] || echo "paxos_variant: $PAXOS" >>"$run/conf/cassandra.yaml"
    [ -z "${PATIENT:-}" ] || for request in read range write counter_write truncate ''; do
        echo "${request:+${request}_}request_timeout: 60s" >>"$run/conf/cassandra.yaml"
    done
    [ -z "${AUTH:-}" ] || cat >>"$run/conf/cassandra.yaml" <<YAML
authenticator: PasswordAuthenticator
authorizer: CassandraAuthorizer
roles_validity: 0ms
permissions_validity: 0ms
credentials_validity: 0ms
YAML
    printf '%s\n' "${YAML:-}" >>"$run/conf/cassandra.yaml"
    cat >"$run/conf/logback.xml" <<XML
<configuration><appender name="F" class="ch.qos.logback.core.FileAppender"><file>$run/log/system.log</file>
<encoder><pattern>%-5level [%thread] %date{ISO8601} %F:%L - %msg%n</pattern></encoder></appender>
<root level="INFO"><appender-ref ref="F"/></root></configuration>
XML
}

# The access to JDK modules that Cassandra's conf/jvm17-server.options grants.
exports="java.base/jdk.internal.misc java.base/jdk.internal.ref java.base/sun.nio.ch java.management.rmi/com.sun.jmx.remote.internal.rmi
java.rmi/sun.rmi.registry java.rmi/sun.rmi.server java.sql/java.sql jdk.compiler/com.sun.tools.javac.file
java.base/java.lang.ref java.base/java.lang.reflect jdk.unsupported/sun.misc"
opens="java.base/java.lang.module java.base/jdk.internal.loader java.base/jdk.internal.ref java.base/jdk.internal.reflect
java.base/jdk.internal.math java.base/jdk.internal.module java.base/jdk.internal.util.jar jdk.management/com.sun.management.internal
java.base/sun.nio.ch java.base/java.io java.base/java.lang java.base/java.lang.reflect java.base/java.util
java.base/java.util.concurrent java.base/java.util.concurrent.atomic java.base/java.nio java.base/jdk.internal.misc
java.base/java.net"

running() { [ -e "$run/pid" ] && kill -0 "$(cat "$run/pid")" 2>/dev/null; }
listening() { (: <"/dev/tcp/$address/$port") 2>/dev/null; }

start() {
    fetch
    if running; then
        say "Cassandra is already running as process $(cat "$run/pid")"
        return
    fi
    configure
    options=()
    for m in $exports; do options+=(--add-exports "$m=ALL-UNNAMED"); done
    for m in $opens; do options+=(--add-opens "$m=ALL-UNNAMED"); done
    [ -z "${AUTH:-}" ] || options+=(-Dcassandra.auth_bcrypt_gensalt_log2_rounds=4 -Dcassandra.superuser_setup_delay_ms=0
        -Dcassandra.role_password_update_min_interval_in_ms=0)
    options+=(${JVM_OPTS:-})
    heap=${HEAP:-1G}
    cd "$run"
    setsid "${java:-java}" "${options[@]}" "-Xms$heap" "-Xmx$heap" -Xss256k -XX:+UseG1GC -XX:MaxGCPauseMillis=300 -XX:+ParallelRefProcEnabled \
        -XX:+AlwaysPreTouch -XX:+UseTLAB -XX:+UseNUMA -Djava.net.preferIPv4Stack=true \
        -Djdk.attach.allowAttachSelf=true "-javaagent:$(echo "$lib"/jars/jamm-*.jar)" -ea:org.apache.cassandra... -da:net.openhft... \
        -Dcassandra.storagedir="$run" -Dcassandra.config="file://$run/conf/cassandra.yaml" -Dlogback.configurationFile="file://$run/conf/logback.xml" \
        -Dcassandra.logdir="$run/log" -Dcassandra-foreground=yes -Dcassandra.skip_wait_for_gossip_to_settle=0 -Dcassandra.ring_delay_ms=${RING_DELAY:-100} \
        -Djava.io.tmpdir="$run" -Dio.netty.tryReflectionSetAccessible=true \
        -cp "$run/conf:$lib/jars/*" org.apache.cassandra.service.CassandraDaemon >"$run/log/out" 2>&1 </dev/null &
    echo $! >"$run/pid"
    for ((i = 0; i < 3000; i++)); do
        listening && { say "Apache Cassandra $version on $address:$port, process $(cat "$run/pid")"; return; }
        running || break
        sleep 0.2
    done
    say "Cassandra did not start; $run/log/out ends with:"
    tail -20 "$run/log/out" >&2
    return 1
}

stop() {
    running || return 0
    pid=$(cat "$run/pid")
    kill "$pid"
    for ((i = 0; i < 150; i++)); do kill -0 "$pid" 2>/dev/null || break; sleep 0.2; done
    kill -9 "$pid" 2>/dev/null || true
    rm -f "$run/pid"
}

# --- compare -------------------------------------------------------------------------------------------------------

# member NAME [OBJECT]: extracts a number from a line of JSON, optionally from the nested OBJECT.
member() { sed -E "s/.*${2:+\"$2\": \{[^\}]*}\"$1\": ([0-9.]+).*/\1/"; }

# measure NAME PID LOAD WORD…: runs `ringlet stress` and prints one row of the table.
measure() {
    name=$1 pid=$2 load=$3
    shift 3
    json=$("$ringlet" --json stress "$@" cl=ONE -node "$address" -port native="$port" -log quiet -pid "$pid") ||
        { say "$name: $* failed"; exit 1; }
    printf '| %s | %s | %.0f | %.1f | %.0f | %.2f | %.2f | %.2f |\n' "$name" "$load" "$(echo "$json" | member operations_per_second)" \
        "$(echo "$json" | member server_cpu_us_per_operation)" "$(echo "$json" | member operations_per_cpu_second)" \
        "$(echo "$json" | member p50 latency_ms)" "$(echo "$json" | member p99 latency_ms)" "$(echo "$json" | member p999 latency_ms)"
}

# runs NAME PID N: runs the measurements after a warm-up, which a JIT compiler needs.
runs() {
    rate="threads=${THREADS:-64} connections=8" at=${RATE:-2000}
    for load in write read; do
        "$ringlet" --json stress $load n="$3" no-warmup cl=ONE -pop seq=1.."$3" -node "$address" -port native="$port" -log quiet -rate $rate >/dev/null
    done
    pop="-pop dist=uniform(1..$3)"
    measure "$1" "$2" write write n="$3" no-warmup -rate $rate
    measure "$1" "$2" read read n="$3" no-warmup $pop -rate $rate
    measure "$1" "$2" "write at $at/s" write duration="${SECONDS_AT_RATE:-20}s" no-warmup $pop -rate $rate fixed="$at"/s
    measure "$1" "$2" "read at $at/s" read duration="${SECONDS_AT_RATE:-20}s" no-warmup $pop -rate $rate fixed="$at"/s
}

compare() {
    n=${1:-300000}
    HEAP=${HEAP:-2G}
    echo "| server | load | op/s | CPU µs/op | op/CPU s | p50 ms | p99 ms | p99.9 ms |"
    echo "|---|---|---|---|---|---|---|---|"
    stop
    rm -rf "$run"
    trap stop EXIT
    start
    runs "Apache Cassandra $version" "$(cat "$run/pid")" "$n"
    stop
    ours=$cache/ringlet-run-$address-$port
    rm -rf "$ours"
    mkdir -p "$ours"
    "$ringlet" node --data "$ours/data" --listen "$address:$((port - 2042))" --cql "$address:$port" >"$ours/out" 2>&1 &
    pid=$!
    trap 'kill $pid 2>/dev/null' EXIT
    for ((i = 0; i < 200; i++)); do listening && break; sleep 0.05; done
    listening || { say "the Ringlet node did not start; $ours/out ends with:"; tail "$ours/out" >&2; exit 1; }
    runs Ringlet "$pid" "$n"
    kill "$pid"
    wait "$pid" || true
    trap - EXIT
}

case ${1:-} in
fetch) fetch ;;
start) start ;;
pid) cat "$run/pid" ;;
clear) stop && rm -rf "$run" ;;
stop) stop ;;
compare) compare "${2:-}" ;;
*) sed -n '2,/^set /s/^# \{0,1\}//p' "$0" >&2; exit 2 ;;
esac
