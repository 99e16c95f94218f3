# The shared fixture of the test scripts, sourced by Bash. fixture.py is its counterpart for Python.
#
# Sourcing it sets these variables:
#   $source    the source tree
#   $build     $RINGLET_BUILD; by default the current directory if it is a build tree, and otherwise build/
#   $ringlet   the program
#   $tmp       a temporary directory
#   $seed      $RINGLET_TEST_SEED, by default 1
# When the script exits, the fixture calls `cleanup` (which a script may redefine), ends the script's background jobs,
# nodes and cluster, and removes $tmp. After a failure it prints the seed. Any number of tests may run at once.
set -u
source=$(cd "$(dirname "${BASH_SOURCE[0]}")/../.." && pwd) || exit 1
if [ -f ringlet ]; then build=.; else build=$source/build; fi
build=$(cd "${RINGLET_BUILD:-$build}" && pwd) || exit 1
export RINGLET_BUILD=$build
ringlet=$build/ringlet
[ -x "$ringlet" ] || { echo "$ringlet has not been built"; exit 1; }
cache=${XDG_CACHE_HOME:-$HOME/.cache}/ringlet-tests
seed=${RINGLET_TEST_SEED:-1}
tmp=$(mktemp -d) || exit 1
export XDG_STATE_HOME=$tmp/state
export RINGLET_TEST_LEASE_SCALE=${RINGLET_TEST_LEASE_SCALE:-3} RINGLET_TEST_PAUSE=$tmp/pause- # see docs/testing.md
failures=0 checks=0
exec </dev/null

cleanup() { :; }

on_exit() {
    local status=$? pids
    cleanup
    pids=$(jobs -pr; jobs -ps)
    # shellcheck disable=SC2086
    [ -z "$pids" ] || { kill $pids; kill -CONT $pids; wait $pids; } 2>/dev/null
    [ ! -e "$tmp/command-not-found" ] || status=1
    rm -rf "$tmp"
    [ $status = 0 ] || [ $status = 77 ] || echo "RINGLET_TEST_SEED=$seed"
    exit $status
}
trap on_exit EXIT
trap 'exit 1' HUP INT TERM

# Checks

# Bash calls this in a subshell. It fails the test, because a misspelled check would otherwise be skipped silently.
command_not_found_handle() { echo "FAILED: $1: command not found" >&2; : >"$tmp/command-not-found"; return 127; }

# fail MESSAGE: records a failure and prints it with the output of the last `run`. The script continues.
fail() {
    echo "FAILED: $*"
    cat "$tmp/out" "$tmp/err" 2>/dev/null | head -60 | sed 's/^/    /'
    failures=$((failures + 1))
    return 1
}
die() { fail "$@"; exit 1; }
skip() { echo "skipped: $*"; exit 77; }

# has_program NAME: succeeds if the program is installed, and otherwise reports that a part of the test is skipped.
has_program() { type -P "$1" >/dev/null || ! echo "skipped: $1 is not installed"; }

# finish: prints the totals and exits, with status 1 if a check has failed.
finish() { echo "$checks checks, $failures failed"; exit $((failures > 0)); }

# check COMMAND…: requires the command to succeed.
check() { checks=$((checks + 1)); "$@" || fail "$*"; }

# run STATUS COMMAND…: requires this exit status, and stores the output in $tmp/out and $tmp/err.
run() {
    checks=$((checks + 1))
    "${@:2}" >"$tmp/out" 2>"$tmp/err"
    local status=$?
    [ $status = "$1" ] || fail "exit status $status instead of $1: ${*:2}"
}

# These require that the output of the last `run` contains a text, or matches a basic regular expression.
expect_text() { checks=$((checks + 1)); grep -qF -- "$1" "$tmp/out" "$tmp/err" || fail "the output does not contain: $1"; }
expect_match() { checks=$((checks + 1)); grep -q -- "$1" "$tmp/out" "$tmp/err" || fail "the output does not match: $1"; }

# wait_until COMMAND…: repeats the command until it succeeds. The time limit only ends a test that hangs.
wait_until() {
    local deadline=$((SECONDS + 300))
    checks=$((checks + 1))
    until "$@" >/dev/null 2>&1; do
        [ $SECONDS -lt $deadline ] || { fail "timed out waiting for: $*"; return; }
        sleep 0.05
    done
}

# json_field FILE PATH: prints a value of a JSON file, such as '$.port'.
json_field() { sqlite3 :memory: "SELECT json_extract(CAST(readfile('$1') AS TEXT), '$2')"; }

# Ports, nodes and clusters

# reserve_port: sets $port and $cql_port on 127.0.0.x, and $address, a loopback address on which every port is free.
# They stay reserved until the script and its children have exited. reserve_slot in fixture.py describes the method.
reserve_port() {
    local slot lock
    for slot in {0..149}; do
        port=$((20000 + 10 * slot)) cql_port=$((22042 + 10 * slot)) address=127.$((100 + slot)).0.1
        mkdir -p -m 755 "/tmp/ringlet-test-slot-$slot" && exec {lock}<"/tmp/ringlet-test-slot-$slot" || continue
        flock -n $lock && ! is_listening $port && ! is_listening $cql_port && return
        exec {lock}<&-
    done
    die "no port is free"
}
is_listening() { (: <>"/dev/tcp/127.0.0.1/$1") 2>/dev/null; }

# Options of nodes with which a slow machine causes no timeout, and the same for `ringlet shell`.
long_timeouts=({write_request,read_request,range_request,counter_write_request,cas_contention,metadata_request}_timeout=60s)
shell_timeouts=(--connect-timeout 120 --request-timeout 300)

has_started() { grep -qs "$2" "$3" || ! kill -0 "$1"; } # PID PATTERN FILE; also true if the process has exited

# start_node NAME [OPTION…]: starts a node on 127.0.0.1 with the data directory $tmp/NAME and the log $tmp/NAME.log.
# Sets $node to its process ID, $port to its HTTP port and $cql_port.
start_node() {
    reserve_port
    "$ringlet" node --data "$tmp/$1" --listen "127.0.0.1:$port" --cql "127.0.0.1:$cql_port" "${long_timeouts[@]/#/--}" \
        "${@:2}" >"$tmp/$1.log" 2>&1 &
    node=$!
    wait_until has_started $node 'serving CQL' "$tmp/$1.log"
    grep -q 'serving CQL' "$tmp/$1.log" || die "the node did not start: $(cat "$tmp/$1.log")"
}
stop_node() { kill "$node" && wait "$node"; }

# start_cluster ARGUMENT…: starts a development cluster on 127.0.0.x, in the directory $dir. Sets $port and $cql_port.
# The arguments are those of `ringlet cluster run`, which keeps the port reserved while nodes are stopped, and which
# destroys the cluster when its pipe closes, even if the script is killed.
start_cluster() {
    local pipe
    dir=$tmp/cluster
    mkfifo "$tmp/cluster.pipe"
    "$ringlet" --json cluster run --any-port --dir "$dir" "$@" <"$tmp/cluster.pipe" >"$tmp/cluster.json" 2>"$tmp/cluster.log" &
    exec {pipe}>"$tmp/cluster.pipe"
    wait_until has_started $! '"port".*}$' "$tmp/cluster.json"
    grep -q '"port"' "$tmp/cluster.json" || die "the cluster did not start: $(cat "$tmp/cluster.json" "$tmp/cluster.log")"
    port=$(json_field "$tmp/cluster.json" '$.port')
    cql_port=$(json_field "$tmp/cluster.json" '$.native_transport_port')
}

# The following functions work on the cluster in $dir. NODE is a number.
cluster() { run "$1" "$ringlet" --port "$port" cluster "${@:2}" --dir "$dir"; }                    # STATUS ARGUMENT…
nodetool() { run "$1" "$ringlet" --port "$port" "${@:2}"; }                                        # STATUS ARGUMENT…
cql_at() { run "$1" "$ringlet" shell "127.0.0.$2" "$cql_port" "${shell_timeouts[@]}" -e "$3"; }    # STATUS NODE CQL
# output_matches NODE PATTERN ARGUMENT…: succeeds if the output of a nodetool command matches.
output_matches() { "$ringlet" --host "127.0.0.$1" --port "$port" "${@:3}" | grep -q -- "$2"; }
# has_state NODE CODE: succeeds if node 1 reports this state for the node, such as UN or DN.
has_state() { output_matches 1 "^$2  *127.0.0.$1[: ]" status; }
# has_no_moving_ranges NODE…
has_no_moving_ranges() {
    local number
    for number; do output_matches "$number" '"ranges_moving": *\(0\|false\)' --json netstats || return; done
}

# kill_at POINT COMMAND…: runs the command until it reaches a pause point, and kills it there.
kill_at() {
    local point=$RINGLET_TEST_PAUSE$1
    touch "$point"
    "${@:2}" >"$tmp/out" 2>"$tmp/err" &
    wait_until test -e "$point.reached"
    { kill -KILL $! && wait $!; } 2>/dev/null
    rm "$point.reached"
}

# Packages from registries, which are cached between runs

# ./runtests first runs a script with $RINGLET_TEST_PREPARE set. The script then exits at end_preparation, which it calls
# once it has installed and compiled all that it needs.
is_preparing() { [ -n "${RINGLET_TEST_PREPARE:-}" ]; }
end_preparation() { ! is_preparing || exit 0; }

# install_once NAME COMMAND…: runs the command in the new directory $cache/NAME, unless it has succeeded before.
# Returns 77 if it fails. Tests that need the same directory wait for each other.
install_once() (
    directory=$cache/$1
    mkdir -p "$cache" && exec 9>"$directory.lock" && flock 9 || exit 77
    [ -f "$directory/.complete" ] && exit
    rm -rf "$directory" && mkdir "$directory" && cd "$directory" || exit 77
    "${@:2}" >"$directory.log" 2>&1 || { tail -5 "$directory.log" >&2; exit 77; }
    touch .complete
)

# create_conda_environment PACKAGE…: installs packages of conda-forge in ./env. Debian has no package of micromamba.
create_conda_environment() {
    local program=micromamba
    if ! type -P micromamba >/dev/null; then
        program=$cache/micromamba-2.0.5/bin/micromamba
        install_once micromamba-2.0.5 download_micromamba || return
    fi
    "$program" create -y -q -p "$PWD/env" --no-rc --override-channels -c conda-forge "$@"
}
download_micromamba() {
    local machine
    machine=$(uname -m)
    curl -fsSL "https://conda.anaconda.org/conda-forge/linux-${machine#x86_}/micromamba-2.0.5-0.tar.bz2" | tar -xj bin/micromamba
}

# use_conda NAME PACKAGE…: puts the programs of these packages first in $PATH.
use_conda() { install_once "$1" create_conda_environment "${@:2}" && PATH=$cache/$1/env/bin:$PATH; }

# use_venv NAME PACKAGES…: sets $python to the interpreter of a virtual environment. Each further argument holds the
# arguments of one `pip install`.
use_venv() { python=$cache/$1/bin/python; install_once "$1" create_venv "${@:2}"; }
use_apsw() { use_venv apsw-3.55.0.0 "--only-binary :all: apsw==3.55.0.0"; } # its wheel has a recent, strict SQLite
# use_django VERSION: sets $python to an interpreter with that release. Django 6 needs a newer Python than Debian's.
use_django() {
    [[ $1 == 6.* ]] || { use_venv "django-$1" "Django==$1"; return; }
    python=$cache/django-$1/env/bin/python
    install_once pip-24.0 create_pip && install_once "django-$1" create_django_6 "$1"
}
create_django_6() { create_conda_environment python=3.12 pip && env/bin/pip install -q "Django==$1"; }
# assemble_package: puts the Python package in $tmp as the wheel has it, with the binaries of this build.
assemble_package() {
    cp -r "$source/bindings/python/ringlet" "$tmp" && rm -rf "$tmp/ringlet/native" &&
        mkdir -p "$tmp"/ringlet/native/{bin,lib/ringlet} && ln -s "$ringlet" "$tmp/ringlet/native/bin" &&
        ln -s "$build/ringlet.so" "$tmp/ringlet/native/lib/ringlet"
}
create_venv() {
    local packages
    install_once pip-24.0 create_pip || return
    "$cache/pip-24.0/bin/python" -m venv --without-pip "$PWD" || return
    for packages; do
        # shellcheck disable=SC2086
        "$cache/pip-24.0/bin/python" -m pip --python "$PWD/bin/python" install -q --disable-pip-version-check --no-compile \
            $packages || return
    done

    # pip would also compile the packages' own tests, which are most of pandas. Like pip, this ignores files that do not compile.
    bin/python -m compileall -qq -x /tests/ lib || true
}
# All environments share one pip, which takes longer to install than most packages. Later versions reject the metadata of
# django-cassandra-engine.
create_pip() {
    /usr/bin/python3 -m venv "$PWD" || python3 -m venv --clear "$PWD" || return
    bin/python -m pip install -q --disable-pip-version-check pip==24.0
}

# use_node_modules NAME ARGUMENT…: sets $modules to a node_modules directory. The arguments are for `npm install`.
use_node_modules() { modules=$cache/$1/node_modules; install_once "$1" create_node_modules "${@:2}"; }
create_node_modules() { echo '{"private": true}' >package.json && npm install --no-audit --no-fund "$@"; }

# use_seaweedfs: sets $weed to SeaweedFS's program.
use_seaweedfs() { weed=$cache/seaweedfs-4.18/env/bin/weed; install_once seaweedfs-4.18 create_conda_environment seaweedfs=4.18; }

# use_browser: sets $modules to a directory with Playwright, and $CHROMIUM to the browser unless it is set. Returns 77 if
# Node.js, Chromium or Playwright is not available.
use_browser() {
    type -P node >/dev/null && type -P npm >/dev/null || return 77
    CHROMIUM=${CHROMIUM:-$(command -v chromium || command -v chromium-browser || command -v google-chrome)} || return 77
    use_node_modules playwright-core-1.55 playwright-core@1.55.1 axe-core@4.10.3
}

# Succeeds if /usr/bin/python3 can load the extension. It cannot load a build with sanitizers, for example.
python_loads_extension() {
    /usr/bin/python3 -c 'import sqlite3, sys
db = sqlite3.connect(":memory:")
db.enable_load_extension(True)
db.load_extension(sys.argv[1])' "$build/ringlet" 2>/dev/null
}
