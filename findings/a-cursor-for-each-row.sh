#!/bin/bash
# SQLite 3.46.1 (by apsw 3.46.1.0): a correlated subquery over a virtual table opens a new cursor for every outer row, and the next one before the last
# is closed. In a join the same table has one cursor, which is filtered again for every row.
#
# So what a module keeps in its cursor (a prepared request, a connection, what it read ahead) is lost between the rows of a subquery, though the statement
# and the question are the same. SQLite's documentation says that xFilter may be called repeatedly on one cursor; it does not say when it is not.
# This holds up to SQLite 3.50.4 only.
# What was seen: see `expected` below. Needs Python 3 with venv.
set -eu
dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT
python3 -m venv "$dir/venv"
"$dir/venv/bin/pip" install -q --disable-pip-version-check apsw==3.46.1.0 >&2
cat >"$dir/finding.py" <<'PYTHON'
import apsw

calls = []


class Cursor:
    def Filter(self, number, text, arguments):
        calls.append('filter')
        self.key, self.left = arguments[0] if arguments else None, 1

    def Eof(self):
        return self.left == 0

    def Next(self):
        self.left -= 1

    def Rowid(self):
        return 1

    def Column(self, number):
        return self.key if number == 0 else 'value'

    def Close(self):
        calls.append('close')


class Table:
    def BestIndex(self, constraints, orderbys):
        by_key = [0 if c == (0, apsw.SQLITE_INDEX_CONSTRAINT_EQ) else None for c in constraints]
        return by_key, 0, None, False, 1 if 0 in by_key else 1e9

    def Open(self):
        calls.append('open')
        return Cursor()

    def Disconnect(self):
        pass

    Destroy = Disconnect


class Module:
    def Connect(self, db, module, database, name, *arguments):
        return 'CREATE TABLE x(k, v)', Table()

    Create = Connect


db = apsw.Connection(':memory:')
db.create_module('remote', Module())
db.execute('CREATE VIRTUAL TABLE r USING remote; CREATE TABLE l(k); INSERT INTO l VALUES (1), (2), (3)')
print('SQLite', apsw.sqlite_lib_version())
for what, statement in (('join', 'SELECT v FROM l CROSS JOIN r ON r.k = l.k'),
                        ('subquery', 'SELECT (SELECT v FROM r WHERE r.k = l.k) FROM l')):
    calls.clear()
    assert len(db.execute(statement).fetchall()) == 3
    print(f'{what}:', *calls)
PYTHON
expected='SQLite 3.46.1
join: open filter filter filter close
subquery: open filter open close filter open close filter close'
seen=$("$dir/venv/bin/python" "$dir/finding.py")
printf '%s\n' "$seen"
[ "$seen" = "$expected" ] || { printf 'changed; it was:\n%s\n' "$expected" >&2; exit 1; }
