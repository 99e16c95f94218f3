#!/bin/bash
# SQLite 3.55.0 (by apsw 3.55.0.0): a foreign key whose parent is a WITHOUT ROWID virtual table is accepted, but a valid
# INSERT into the child then fails with SQLITE_CORRUPT, although the database is intact.
#
# An application that believes the error may discard a healthy database.
# What was seen: see `expected` below. Needs Python 3 with venv.
set -eu
dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT
python3 -m venv "$dir/venv"
"$dir/venv/bin/pip" install -q --disable-pip-version-check apsw==3.55.0.0
cat >"$dir/finding.py" <<'PYTHON'
import apsw


class Table:
    def Create(self, *arguments):
        return 'CREATE TABLE x(id TEXT PRIMARY KEY) WITHOUT ROWID', self


db = apsw.Connection(':memory:')
db.create_module('keys', Table())
db.execute('PRAGMA foreign_keys = ON; CREATE VIRTUAL TABLE parent USING keys; CREATE TABLE child(id REFERENCES parent(id))')
try:
    db.execute("INSERT INTO child VALUES ('a')")
except apsw.Error as error:
    print(f"{error}; integrity_check: {db.pragma('integrity_check')}")
PYTHON
expected='database disk image is malformed; integrity_check: ok'
seen=$("$dir/venv/bin/python" "$dir/finding.py")
printf '%s\n' "$seen"
[ "$seen" = "$expected" ] || { printf 'changed; it was:\n%s\n' "$expected" >&2; exit 1; }
