#!/bin/bash
# SQLite scans a virtual table instead of looking up both arms of an OR, if the table offers a discount for join terms.
#
# Each arm is planned with the terms of both other tables, of each one, and of neither. SQLite keeps three variants, and
# drops the last, which alone could begin the join. With equal costs it keeps that one.
# Seen with SQLite 3.55.0 (apsw 3.55.0.0, PyPI).
set -eu
dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT
python3 -m pip -q --disable-pip-version-check install --no-compile --target "$dir" apsw==3.55.0.0 >&2
seen=$(PYTHONPATH=$dir python3 - <<'PYTHON'
import apsw

class Table:
    def Connect(self, *arguments):
        return "CREATE TABLE t(k, other_key, x, y)", self

    def BestIndex(self, terms, order):
        if all(column > 1 for column, _ in terms):
            return None, 0, "scan", False, 1e30
        return list(range(len(terms))), 0, "lookup", False, 1000 * factor ** len(terms)

for factor in 1, 0.5:
    db = apsw.Connection(":memory:")
    db.create_module("t", Table(), eponymous_only=True)
    plan = db.execute("EXPLAIN QUERY PLAN SELECT 1 FROM t a, t b, t c"
                      " WHERE b.k = a.x AND c.k = a.y AND (a.k = 1 OR a.other_key = 2)").fetchall()
    print(f"factor {factor}: {str(plan).count(':scan')} scans")
PYTHON
)
expected='factor 1: 0 scans
factor 0.5: 1 scans'
printf '%s\n' "$seen"
[ "$seen" = "$expected" ] || { printf 'changed; it was:\n%s\n' "$expected" >&2; exit 1; }
