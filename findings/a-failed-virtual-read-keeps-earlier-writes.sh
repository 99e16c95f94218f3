#!/bin/bash
# SQLite 3.53.0 (by apsw 3.53.0.0): if a virtual table fails in the middle of an INSERT ... SELECT inside a transaction,
# the rows that the statement has inserted remain, and COMMIT stores them. They are undone if the target has a NOT NULL
# column, although no value is NULL. SQLite 3.55.0 undoes them in both cases.
#
# An application that repeats the statement after a timeout of a remote table stores some rows twice.
# What was seen: see `expected` below. Needs Python 3 with venv.
set -eu
dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT
python3 -m venv "$dir/venv"
"$dir/venv/bin/pip" install -q --disable-pip-version-check apsw==3.53.0.0
cat >"$dir/finding.py" <<'PYTHON'
import apsw
import apsw.ext


def remote():
    yield from [(1,), (2,)]
    raise TimeoutError


remote.columns, remote.column_access = ('v',), apsw.ext.VTColumnAccess.By_Index
for column in 'v', 'v NOT NULL':
    db = apsw.Connection(':memory:')
    apsw.ext.make_virtual_module(db, 'remote', remote)
    db.execute(f'CREATE TABLE copy({column}); BEGIN')
    try:
        db.execute('INSERT INTO copy SELECT v FROM remote')
    except TimeoutError:
        print(f"{column}: {db.execute('COMMIT; SELECT count(*) FROM copy').get} rows")
PYTHON
expected='v: 2 rows
v NOT NULL: 0 rows'
seen=$("$dir/venv/bin/python" "$dir/finding.py")
printf '%s\n' "$seen"
[ "$seen" = "$expected" ] || { printf 'changed; it was:\n%s\n' "$expected" >&2; exit 1; }
