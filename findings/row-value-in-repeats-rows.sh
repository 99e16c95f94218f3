#!/bin/bash
# SQLite 3.40.1 (Debian 12): with t.k = 1 AND (t.k, l.c) IN (SELECT ...), a join returns each row of a virtual table once for
# every row of the subquery that has k = 1. An ordinary table returns it once.
#
# SQLite substitutes the constant for t.k and tests the IN in the outer loop. It also offers the IN to xBestIndex as an equality
# on k, and then loops over the subquery's rows instead of its distinct values of k. The example uses the built-in R*Tree module.
# The output seen is in `expected` below. Needs Debian 12's /usr/bin/python3.
set -eu
seen=$(/usr/bin/python3 - <<'PYTHON'
import sqlite3

TABLES = {'ordinary': 'CREATE TABLE t(id INTEGER PRIMARY KEY, k INT, m INT)',
          'virtual': 'CREATE VIRTUAL TABLE t USING rtree_i32(id, k, m)'}

print('SQLite', sqlite3.sqlite_version)
for kind, create in TABLES.items():
    db = sqlite3.connect(':memory:')
    db.execute(create)
    db.executescript('INSERT INTO t VALUES (1, 1, 1); CREATE TABLE l(k INT, c INT); INSERT INTO l VALUES (1, 1), (1, 2)')
    query = 'SELECT l.c FROM l CROSS JOIN t WHERE t.k = 1 AND (t.k, l.c) IN (SELECT k, c FROM l)'
    print(f'{kind}:', [c for c, in db.execute(query)])
PYTHON
)
expected='SQLite 3.40.1
ordinary: [1, 2]
virtual: [1, 1, 2, 2]'
printf '%s\n' "$seen"
[ "$seen" = "$expected" ] || { printf 'changed; it was:\n%s\n' "$expected" >&2; exit 1; }
