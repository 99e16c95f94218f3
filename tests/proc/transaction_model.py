"""Random CQL transactions and conditional batches, and a model of their effect (docs/reference/cql.md, "Transactions").

The model stores a row as a dictionary from (column, path) to a value. The key of a row is (p, c), and c is None for the
static row. transaction_model_test checks Ringlet against it, and bench/compare_transactions also Apache Cassandra."""
import collections
import itertools

COLUMNS = ("p int, c int, s int static, sl list<int> static, v int, w int, l list<int>, e set<int>, m map<int, int>, "
           "PRIMARY KEY (p, c)")
STATIC, REGULAR, CLUSTERING = ("s", "sl"), ("v", "w", "l", "e", "m"), range(3)
MARKER = ("row marker", None)
positions = itertools.count(1)  # of list elements

# `text` is a statement, which affects the rows `keys`. `change` is None if it deletes them. Otherwise it maps a row to
# the list of columns to clear and the dictionary of cells to write, in which None deletes a cell.
Write = collections.namedtuple("Write", "text keys column change", defaults=(None, None))


class Refused(Exception):
    """The statement must fail and write nothing."""


def list_cells(row, column):
    return sorted(cell for cell in row if cell[0] == column)


def find_element(row, column, index):
    if index >= len(list_cells(row, column)):
        raise Refused
    return list_cells(row, column)[index]


def choose_change(random, column, is_batch):
    """Returns a SET assignment or "DELETE selector", and its `change`."""
    x, y, i = random.randrange(4), random.randrange(4), random.randrange(2)
    whole = (column, None)
    choices = [(f"{column} = null", lambda row: ([column], {})), (f"DELETE {column}", lambda row: ([column], {}))]
    if column in ("s", "v", "w"):
        choices += [(f"{column} = {x}", lambda row: ([], {whole: x}))] * 2
        choices += [(f"{column} += {x}", lambda row: ([], {whole: row[whole] + x} if whole in row else {})),
                    (f"{column} -= {x}", lambda row: ([], {whole: row[whole] - x} if whole in row else {}))] * 2 * (not is_batch)
    elif column in ("sl", "l"):
        choices += [(f"{column} = [{x}, {y}]",
                     lambda row: ([column], {(column, next(positions)): x, (column, next(positions)): y})),
                    (f"{column} += [{x}]", lambda row: ([], {(column, next(positions)): x})),
                    (f"{column} = [{x}] + {column}", lambda row: ([], {(column, -next(positions)): x})),
                    (f"{column} -= [{x}]", lambda row: ([], {cell: None for cell in list_cells(row, column) if row[cell] == x})),
                    (f"{column}[{i}] = {x}", lambda row: ([], {find_element(row, column, i): x})),
                    (f"DELETE {column}[{i}]", lambda row: ([], {find_element(row, column, i): None}))]
    elif column == "e":
        choices += [(f"e = {{{x}}}", lambda row: (["e"], {("e", x): x})), (f"e += {{{x}}}", lambda row: ([], {("e", x): x})),
                    (f"e -= {{{x}}}", lambda row: ([], {("e", x): None}))]
    else:
        choices += [(f"m = {{{x}: {y}}}", lambda row: (["m"], {("m", x): y})), (f"m[{x}] = {y}", lambda row: ([], {("m", x): y})),
                    (f"DELETE m[{x}]", lambda row: ([], {("m", x): None}))]
    return random.choice(choices)


def choose_write(random, table, partitions, columns, is_batch):
    p, c, kind = random.choice(partitions), random.choice(CLUSTERING), random.randrange(16)
    if kind == 0:
        return Write(f"DELETE FROM {table} WHERE p = {p}", [(p, each) for each in (None, *CLUSTERING)])
    if kind == 1:
        return Write(f"DELETE FROM {table} WHERE p = {p} AND c >= {c}", [(p, each) for each in CLUSTERING[c:]])
    if kind <= 3:
        return Write(f"DELETE FROM {table} WHERE p = {p} AND c = {c}", [(p, c)])
    if kind <= 5:
        return Write(f"INSERT INTO {table} (p, c, v) VALUES ({p}, {c}, {kind})", [(p, c)], "v",
                     lambda row: ([], {MARKER: True, ("v", None): kind}))
    column = random.choice(columns)
    text, change = choose_change(random, column, is_batch)
    has_in = kind <= 7 and not is_batch
    ps = partitions if has_in and kind == 6 else [p]
    cs = [None] if column in STATIC else [0, 1] if has_in and kind == 7 else [c]
    where = " AND ".join(f"{name} = {values[0]}" if len(values) == 1 else f"{name} IN {tuple(values)}"
                         for name, values in (("p", ps), ("c", cs)) if values != [None])
    text = f"{text} FROM {table}" if text.startswith("DELETE") else f"UPDATE {table} SET {text}"
    return Write(f"{text} WHERE {where}", list(itertools.product(ps, cs)), column, change)


class Trial:
    """One random transaction or conditional batch, on two partitions that no other trial uses."""

    def __init__(self, random, table, number):
        self.table, self.partitions, self.stored = table, [2 * number, 2 * number + 1], collections.defaultdict(dict)
        self.inserts = []  # the statements that create `stored`
        for p, c in itertools.product(self.partitions, (None, *CLUSTERING)):
            if random.random() < 0.8:
                self.add_stored_row(p, c)
        self.is_batch = random.random() < 0.25
        columns = random.sample(STATIC + REGULAR, random.choice((1, 2, 7)))
        partitions = self.partitions[:1] if self.is_batch or random.random() < 0.5 else self.partitions
        self.writes = [choose_write(random, table, partitions, columns, self.is_batch) for _ in range(random.randint(2, 6))]
        body = " ".join(write.text + ";" for write in self.writes)
        self.text = (f"BEGIN BATCH UPDATE {table} SET v = null WHERE p = {partitions[0]} AND c = 9 IF v = null; {body} APPLY BATCH"
                     if self.is_batch else f"BEGIN TRANSACTION {body} COMMIT TRANSACTION")

    def add_stored_row(self, p, c):
        number, sequence = ("s", "sl") if c is None else ("v", "l")
        self.stored[p, c] = {(number, None): 100, (sequence, next(positions)): 1, (sequence, next(positions)): 2}
        if c is None:
            self.inserts.append(f"INSERT INTO {self.table} (p, s, sl) VALUES ({p}, 100, [1, 2])")
        else:
            self.stored[p, c] |= {MARKER: True, ("e", 1): 1, ("m", 1): 1}
            self.inserts.append(f"INSERT INTO {self.table} (p, c, v, l, e, m) VALUES ({p}, {c}, 100, [1, 2], {{1}}, {{1: 1}})")

    def apply(self):
        """Returns the rows after the writes, or raises Refused."""
        rows = collections.defaultdict(dict, {key: dict(row) for key, row in self.stored.items()})
        written = collections.defaultdict(set)
        for write in self.writes:
            for key in write.keys if write.change else ():
                row = rows[key]
                # In a batch, a statement sees the stored row, and a written value beats a deletion and a lesser value.
                kept = {cell: row[cell] for cell in written[key]} if self.is_batch else {}
                cleared, cells = write.change(self.stored[key] if self.is_batch else row)
                rows[key] = {cell: value for cell, value in row.items() if cell[0] not in cleared and cell not in cells} | kept
                rows[key] |= {cell: max(value, kept.get(cell, value)) for cell, value in cells.items() if value is not None}
                written[key] |= {cell for cell, value in cells.items() if value is not None}
        for key in (key for write in self.writes if not write.change for key in write.keys):
            rows[key] = {cell: value for cell, value in rows[key].items() if cell in written[key]}
        return rows

    def predict(self):
        """Returns what observe() must return."""
        try:
            rows, is_refused = self.apply(), False
        except Refused:
            rows, is_refused = self.stored, True

        def decode(row, column):
            cells = list_cells(row, column)
            return (None if not cells else {str(cell[1]): row[cell] for cell in cells} if column == "m"
                    else row[cells[0]] if cells[0][1] is None else [row[cell] for cell in cells])

        result = []
        for p in self.partitions:
            for c in [c for c in CLUSTERING if rows[p, c]] or [None] * bool(rows[p, None]):
                result.append({"p": p, "c": c} | {column: decode(rows[p, None if column in STATIC else c], column)
                                                  for column in STATIC + REGULAR})
        return is_refused, result

    def store(self, execute, using=""):
        if self.inserts:
            execute(f"BEGIN UNLOGGED BATCH {using} {'; '.join(self.inserts)}; APPLY BATCH")

    def observe(self, execute):
        """Runs the trial on the stored rows. Returns whether it was refused, and the rows afterwards. `execute` returns
        the rows of a statement as they are in JSON, or raises Refused."""
        try:
            execute(self.text)
            is_refused = False
        except Refused:
            is_refused = True
        return is_refused, [row for p in self.partitions for row in execute(f"SELECT * FROM {self.table} WHERE p = {p}")]
