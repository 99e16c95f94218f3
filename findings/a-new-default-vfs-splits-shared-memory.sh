#!/bin/bash
# SQLite 3.40.1 (by apsw 3.40.1.0): the VFS is a part of the identity of a shared in-memory database, although that uses no file.
# After an extension has registered a default VFS that only passes calls on, the same URI opens a second, empty database.
#
# What was seen: see `expected` below. Needs Python 3 with venv.
set -eu
dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT
cd "$dir"
python3 -m venv venv
venv/bin/pip install -q --disable-pip-version-check apsw==3.40.1.0
cat >finding.py <<'PYTHON'
import apsw


def connect():
    return apsw.Connection('file:app?mode=memory&cache=shared', flags=apsw.SQLITE_OPEN_READWRITE | apsw.SQLITE_OPEN_CREATE | apsw.SQLITE_OPEN_URI)


first = connect()
first.execute('CREATE TABLE t(k)')
print('tables before:', connect().execute('SELECT count(*) FROM sqlite_schema').fetchone()[0])
vfs = apsw.VFS('own', '', makedefault=True)
print('tables after:', connect().execute('SELECT count(*) FROM sqlite_schema').fetchone()[0])
PYTHON
expected='tables before: 1
tables after: 0'
seen=$(venv/bin/python finding.py)
printf '%s\n' "$seen"
[ "$seen" = "$expected" ] || { printf 'changed; it was:\n%s\n' "$expected" >&2; exit 1; }
