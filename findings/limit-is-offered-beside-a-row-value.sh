#!/bin/bash
# SQLite 3.55.0 (apsw 3.55.0.0): for keyset pagination, (c, d) > (?, ?) ... LIMIT n, xBestIndex is offered exactly the same
# constraints as for c >= ? ... LIMIT n, including the LIMIT.
#
# SQLite retests the row value itself even if the module asks to omit it. A module that applies every constraint it was offered,
# and then the LIMIT, therefore returns a short page: here one row instead of two.
# The output seen is in `expected` below. Needs Python 3 with venv.
set -eu
dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT
python3 -m venv "$dir/venv"
"$dir/venv/bin/pip" install -q --disable-pip-version-check apsw==3.55.0.0 >&2
cat >"$dir/finding.py" <<'PYTHON'
import apsw

ROWS = [(1, 1), (1, 2), (2, 1)]
NAMES = {apsw.SQLITE_INDEX_CONSTRAINT_GE: 'c >=', apsw.SQLITE_INDEX_CONSTRAINT_LIMIT: 'LIMIT'}
offered = []


class Module:
    """The module, its table and its cursor in one."""

    def Connect(self, *arguments):
        return 'CREATE TABLE x(c INTEGER, d INTEGER)', self

    def BestIndexObject(self, info):
        offered[:] = [NAMES[info.get_aConstraint_op(i)] for i in range(info.nConstraint)]
        for i in range(info.nConstraint):
            info.set_aConstraintUsage_argvIndex(i, i + 1)
            info.set_aConstraintUsage_omit(i, True)
        return True

    def Open(self):
        return self

    def Filter(self, number, text, arguments):
        lower, limit = arguments
        self.rows = [row for row in ROWS if row[0] >= lower][:limit]

    def Eof(self):
        return not self.rows

    def Next(self):
        self.rows.pop(0)

    def Column(self, number):
        return self.rows[0][number]

    def Close(self):
        pass

    Create = Connect
    Disconnect = Destroy = Close


db = apsw.Connection(':memory:')
db.create_module('m', Module(), use_bestindex_object=True)
db.execute('CREATE VIRTUAL TABLE t USING m')
print('SQLite', apsw.sqlite_lib_version())
for condition in 'c >= 1', '(c, d) > (1, 1)':
    rows = db.execute(f'SELECT c, d FROM t WHERE {condition} LIMIT 2').fetchall()
    print(f'{condition}: offered {offered}, returns {rows}')
PYTHON
expected="SQLite 3.55.0
c >= 1: offered ['c >=', 'LIMIT'], returns [(1, 1), (1, 2)]
(c, d) > (1, 1): offered ['c >=', 'LIMIT'], returns [(1, 2)]"
seen=$("$dir/venv/bin/python" "$dir/finding.py")
printf '%s\n' "$seen"
[ "$seen" = "$expected" ] || { printf 'changed; it was:\n%s\n' "$expected" >&2; exit 1; }
