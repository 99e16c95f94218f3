#!/bin/bash
# SQLite 3.46.1 (by apsw 3.46.1.0): a connection that last saw a database empty erases all tables that another connection has created since, if it
# begins a transaction with SAVEPOINT, writes, rolls back to that savepoint and releases it. No error is raised, and the file passes its integrity check.
#
# Two processes that migrate a new database can meet this. With BEGIN and ROLLBACK, the tables stay.
# What was seen: see `expected` below. Needs Python 3 with venv.
set -eu
dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT
python3 -m venv "$dir/venv"
"$dir/venv/bin/pip" install -q --disable-pip-version-check apsw==3.46.1.0 >&2
cat >"$dir/finding.py" <<'PYTHON'
import apsw, sys

print('SQLite', apsw.sqlite_lib_version())
for name, begin, undo in ('BEGIN', 'BEGIN', 'ROLLBACK'), ('SAVEPOINT', 'SAVEPOINT s', 'ROLLBACK TO s; RELEASE s'):
    file = f'{sys.argv[1]}/{name}.db'
    one, other = apsw.Connection(file), apsw.Connection(file)
    one.execute('SELECT * FROM sqlite_schema').fetchall()
    other.execute('CREATE TABLE kept(v); INSERT INTO kept VALUES (1)')

    one.execute(f'{begin}; CREATE TABLE undone(v); {undo}')
    fresh = apsw.Connection(file)
    print(f'{name}:', fresh.execute('SELECT name FROM sqlite_schema').fetchall(), fresh.execute('PRAGMA integrity_check').get)
PYTHON
expected="SQLite 3.46.1
BEGIN: [('kept',)] ok
SAVEPOINT: [] ok"
seen=$("$dir/venv/bin/python" "$dir/finding.py" "$dir")
printf '%s\n' "$seen"
[ "$seen" = "$expected" ] || { printf 'changed; it was:\n%s\n' "$expected" >&2; exit 1; }
