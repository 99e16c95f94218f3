#!/bin/bash
# DuckDB's TPC-H generator repeats primary keys of partsupp at some small scale factors, also above the usual 0.01.
#
# Its tables have no constraints, so it reports nothing. A database that checks the key then refuses the data, and one
# whose INSERT overwrites, as Cassandra's does, silently ends up with fewer rows. The factors 0.01 and 0.02 are sound.
# Seen with duckdb and duckdb-extension-tpch 1.5.5 (PyPI). Needs Python 3.10 or newer.
set -eu
dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT
python3 -m pip -q --disable-pip-version-check install --no-compile --target "$dir" duckdb==1.5.5 duckdb-extension-tpch==1.5.5 >&2
seen=$(PYTHONPATH=$dir python3 - "$(find "$dir" -name tpch.duckdb_extension)" <<'PYTHON'
import duckdb, sys
for scale in 0.001, 0.01, 0.015, 0.02:
    db = duckdb.connect()
    db.execute(f"SET enable_progress_bar = false; LOAD '{sys.argv[1]}'; CALL dbgen(sf = {scale})")
    print(scale, "%d rows, %d keys" % db.sql("SELECT count(*), count(DISTINCT (ps_partkey, ps_suppkey)) FROM partsupp").fetchone())
PYTHON
)
expected='0.001 800 rows, 700 keys
0.01 8000 rows, 8000 keys
0.015 12000 rows, 11850 keys
0.02 16000 rows, 16000 keys'
printf '%s\n' "$seen"
[ "$seen" = "$expected" ] || { printf 'changed; it was:\n%s\n' "$expected" >&2; exit 1; }
