#!/bin/bash
# SQLite 3.55.0 (apsw 3.55.0.0): inside a transaction, an UPDATE ... FROM on a virtual table that fails on its second row keeps
# the change to its first row. The same UPDATE with a subquery is undone, and so are both forms on an ordinary table.
#
# SQLite opens no statement savepoint for this form, so the module's xRollbackTo is never called. The example uses the
# built-in R*Tree module, which rejects a lower bound above the upper one.
# The output seen is in `expected` below. Needs Python 3 with venv.
set -eu
dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT
python3 -m venv "$dir/venv"
"$dir/venv/bin/pip" install -q --disable-pip-version-check apsw==3.55.0.0 >&2
cat >"$dir/finding.py" <<'PYTHON'
import apsw

TABLES = {'ordinary': 'CREATE TABLE t(id INTEGER PRIMARY KEY, lo, hi, CHECK (lo <= hi))',
          'virtual': 'CREATE VIRTUAL TABLE t USING rtree_i32(id, lo, hi)'}
UPDATES = {'subquery': 'UPDATE t SET lo = (SELECT v FROM x WHERE x.id = t.id)',
           'FROM': 'UPDATE t SET lo = v FROM x WHERE x.id = t.id'}

print('SQLite', apsw.sqlite_lib_version())
for kind, create in TABLES.items():
    for form, update in UPDATES.items():
        db = apsw.Connection(':memory:')
        db.execute(create)
        db.execute('INSERT INTO t VALUES (1, 0, 10), (2, 0, 10); CREATE TABLE x(id, v); INSERT INTO x VALUES (1, 5), (2, 99)')
        db.execute('BEGIN')
        try:
            db.execute(update)
            outcome = 'succeeded'
        except apsw.ConstraintError:
            outcome = 'failed'
        db.execute('COMMIT')
        print(f'{kind}, {form}: {outcome}, lo =', [lo for lo, in db.execute('SELECT lo FROM t ORDER BY id')])
PYTHON
expected='SQLite 3.55.0
ordinary, subquery: failed, lo = [0, 0]
ordinary, FROM: failed, lo = [0, 0]
virtual, subquery: failed, lo = [0, 0]
virtual, FROM: failed, lo = [5, 0]'
seen=$("$dir/venv/bin/python" "$dir/finding.py")
printf '%s\n' "$seen"
[ "$seen" = "$expected" ] || { printf 'changed; it was:\n%s\n' "$expected" >&2; exit 1; }
