#!/bin/bash
# SQLite 3.55.0 (by apsw 3.55.0.0): when a VFS handles a pragma, the column of the result is named after its value instead of the
# pragma. The VFS also receives the same arguments with and without a schema name, and the unqualified form then skips attached files.
#
# A driver that returns rows as objects therefore has no key `journal_mode`, and an attached file silently keeps its mode.
# What was seen: see `expected` below. Needs Python 3 with venv.
set -eu
dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT
cd "$dir"
python3 -m venv venv
venv/bin/pip install -q --disable-pip-version-check apsw==3.55.0.0
cat >finding.py <<'PYTHON'
import apsw


class File(apsw.VFSFile):
    def xFileControl(self, operation, pointer):
        if operation != apsw.SQLITE_FCNTL_PRAGMA:
            return False
        pragma = apsw.VFSFcntlPragma(pointer)
        print('the VFS receives', pragma.name, pragma.value)
        pragma.result = 'wal'
        return True


class VFS(apsw.VFS):
    def xOpen(self, name, flags):
        return File('', name, flags)


vfs = VFS('own', '')
for name in 'unix', 'own':
    db = apsw.Connection(name, vfs=name, flags=apsw.SQLITE_OPEN_READWRITE | apsw.SQLITE_OPEN_CREATE | apsw.SQLITE_OPEN_URI)
    db.execute(f"ATTACH 'file:{name}.attached?vfs=unix' AS other; PRAGMA main.journal_mode = WAL").fetchall()
    cursor = db.execute('PRAGMA journal_mode = WAL')
    column = cursor.description[0][0]
    cursor.fetchall()
    print(f'{name}: column {column}, attached file', db.execute('PRAGMA other.journal_mode').get)
PYTHON
expected='unix: column journal_mode, attached file wal
the VFS receives journal_mode WAL
the VFS receives journal_mode WAL
own: column wal, attached file delete'
seen=$(venv/bin/python finding.py)
printf '%s\n' "$seen"
[ "$seen" = "$expected" ] || { printf 'changed; it was:\n%s\n' "$expected" >&2; exit 1; }
