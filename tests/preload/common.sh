# Sourced by the tests of `ringlet run`, which then work in $tmp with an allow-list of their own.
. "$(dirname "$0")/../proc/fixture.sh"
here=$source/tests/preload
export PYTHONDONTWRITEBYTECODE=1
export GOENV=${GOENV:-${XDG_CONFIG_HOME:-$HOME/.config}/go/env}
python_loads_extension || skip "other programs cannot load this build of the extension"
cd "$tmp" || exit 1

# link_to KEYSPACE: makes app.db a link to a new database, whose URL is $url. The first call starts a node.
link_to() {
    export XDG_CONFIG_HOME=$tmp/config
    [ -n "${node:-}" ] || start_node data
    url=http://127.0.0.1:$port/$1
    rm -f app.db
    run 0 "$ringlet" db link app.db "$url"
}

# The clients run this statement on app.db.
export INSERT='INSERT INTO visits VALUES (1)'
create_visits() { link_to shop && run 0 "$ringlet" sql "$url" -e 'CREATE TABLE visits(n)'; }

# expect_visits COUNT: requires that the cluster has this many rows, and deletes them.
expect_visits() {
    run 0 "$ringlet" sql "$url" -e "SELECT 'found ' || count(*) || ' rows' AS n FROM visits; DELETE FROM visits"
    expect_text "found $1 rows"
}

# inserts COMMAND…: requires that the command, under `ringlet run`, adds one row to the cluster and writes nothing to stderr.
inserts() { run 0 "$ringlet" run "$@" && check test ! -s err && expect_visits 1; }
