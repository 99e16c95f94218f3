#!/bin/bash
# SQLite 3.55.0 (apsw 3.55.0.0): INSERT OR IGNORE ... RETURNING on a virtual table returns a row that was ignored, although
# changes() is 0. On an ordinary table it returns nothing.
#
# When xUpdate reports a constraint violation under OR IGNORE, SQLite discards the error and continues with the code for
# RETURNING, so a module cannot suppress the row. The example uses the built-in R*Tree module.
# The output seen is in `expected` below. Needs Python 3 with venv.
set -eu
dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT
python3 -m venv "$dir/venv"
"$dir/venv/bin/pip" install -q --disable-pip-version-check apsw==3.55.0.0 >&2
cat >"$dir/finding.py" <<'PYTHON'
import apsw

TABLES = {'ordinary': 'CREATE TABLE t(id INTEGER PRIMARY KEY, lo, hi)',
          'virtual': 'CREATE VIRTUAL TABLE t USING rtree_i32(id, lo, hi)'}

print('SQLite', apsw.sqlite_lib_version())
for kind, create in TABLES.items():
    db = apsw.Connection(':memory:')
    db.execute(create)
    db.execute('INSERT INTO t VALUES (1, 0, 10)')
    returned = list(db.execute('INSERT OR IGNORE INTO t VALUES (1, 0, 20) RETURNING id, hi'))
    print(f'{kind}: returned {returned}, changes {db.changes()}, stored', list(db.execute('SELECT id, hi FROM t')))
PYTHON
expected='SQLite 3.55.0
ordinary: returned [], changes 0, stored [(1, 10)]
virtual: returned [(1, 20)], changes 0, stored [(1, 10)]'
seen=$("$dir/venv/bin/python" "$dir/finding.py")
printf '%s\n' "$seen"
[ "$seen" = "$expected" ] || { printf 'changed; it was:\n%s\n' "$expected" >&2; exit 1; }
