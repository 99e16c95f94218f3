#!/bin/bash
# SQLite 3.55.0 (by apsw 3.55.0.0): a table-valued function returns no rows if its 17th argument is NULL, although NULL
# is fine as its 16th. A condition on one of its columns lowers that position by one, even if the condition is true.
#
# SQLite honours `omit` only for the first 16 constraints, and tests the later arguments again with `=`.
# What was seen: see `expected` below. Needs Python 3 with venv.
set -eu
dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT
python3 -m venv "$dir/venv"
"$dir/venv/bin/pip" install -q --disable-pip-version-check apsw==3.55.0.0
cat >"$dir/finding.py" <<'PYTHON'
import apsw


class OneRow:
    def Create(self, *arguments):
        return 'CREATE TABLE x(value, %s)' % ', '.join(f'a{i} HIDDEN' for i in range(17)), self

    def BestIndex(self, constraints, order):
        return [[(column - 1, True) if column else None for column, _ in constraints]]

    def Open(self):
        return self

    def Filter(self, number, name, arguments):
        self.row = (1, *arguments)

    def Column(self, column):
        return self.row[column]

    def Eof(self):
        return self.row is None

    def Next(self):
        self.row = None

    Close = Next


db = apsw.Connection(':memory:')
db.create_module('one_row', OneRow())
db.execute('CREATE VIRTUAL TABLE f USING one_row')
for position, where in (16, ''), (17, ''), (16, ' WHERE value > 0'):
    rows = db.execute(f"SELECT count(*) FROM f({'0, ' * (position - 1)}NULL){where}").get
    print(f'NULL as argument {position}{where}: {rows}')
PYTHON
expected='NULL as argument 16: 1
NULL as argument 17: 0
NULL as argument 16 WHERE value > 0: 0'
seen=$("$dir/venv/bin/python" "$dir/finding.py")
printf '%s\n' "$seen"
[ "$seen" = "$expected" ] || { printf 'changed; it was:\n%s\n' "$expected" >&2; exit 1; }
