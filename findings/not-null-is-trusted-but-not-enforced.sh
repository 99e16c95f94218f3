#!/bin/bash
# SQLite 3.55.0 (PyPI apsw 3.55.0.0): NOT NULL in the declaration of a virtual table is not enforced, but the query planner
# relies on it. A DEFAULT is accepted and discarded.
#
# A module may declare these constraints only so that ORMs find them in PRAGMA table_info. SQLite then passes NULL to xUpdate
# and returns it from SELECT, but `WHERE v IS NULL` finds no row. The output seen is in `expected` below. Needs Python 3 with
# venv.
set -eu
dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT
python3 -m venv "$dir/venv"
"$dir/venv/bin/pip" install -q --disable-pip-version-check --only-binary :all: apsw==3.55.0.0 >&2
cat >"$dir/finding.py" <<'PYTHON'
import apsw

rows = []


class Table:
    def Create(self, *arguments): return "CREATE TABLE x(k, v NOT NULL DEFAULT 7)", self
    def BestIndex(self, *arguments): return None
    def Open(self): return Cursor()
    def UpdateInsertRow(self, rowid, fields): rows.append(fields); return len(rows)
    def Disconnect(self): pass
    Connect = Create


class Cursor:
    def Filter(self, *arguments): self.at = 0
    def Eof(self): return self.at == len(rows)
    def Next(self): self.at += 1
    def Rowid(self): return self.at + 1
    def Column(self, number): return rows[self.at][number]
    def Close(self): pass


db = apsw.Connection(":memory:")
db.create_module("list", Table())
db.execute("CREATE VIRTUAL TABLE t USING list; INSERT INTO t(k) VALUES (1)")
print("SQLite", apsw.sqlite_lib_version())
for query in ("SELECT \"notnull\", dflt_value FROM pragma_table_info('t') WHERE name = 'v'", "SELECT k, v FROM t",
              "SELECT k FROM t WHERE v IS NULL"):
    print(list(db.execute(query)))
PYTHON
expected='SQLite 3.55.0
[(1, None)]
[(1, None)]
[]'
seen=$("$dir/venv/bin/python" "$dir/finding.py")
printf '%s\n' "$seen"
[ "$seen" = "$expected" ] || { printf 'changed; it was:\n%s\n' "$expected" >&2; exit 1; }
