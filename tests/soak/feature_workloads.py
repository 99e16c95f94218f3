"""The workloads of the release test that check conditional updates, masks, index searches and Arrow streams."""
import ctypes
import errno
import random
import time

from fixture import BUILD, RequestError, rows, wait_until
from secure import SqlClient, is_denial
from workloads import Bounded, Workload, require


class Stock(Bounded):
    """A supplier and two sellers race to update one row in SQL. No update is lost, and the stock is never negative.

    `tally` has a bit field for each thread, with the units that it has moved. All updates thus write the same cells, and
    no merge of replicas can mix two of them."""
    schema = ("CREATE TABLE IF NOT EXISTS soak.stock (k int PRIMARY KEY, stock int CHECK stock >= 0, tally bigint)",)
    threads = 3
    think = 0.1
    is_synced = True
    BITS = 21

    def __init__(self, client):
        super().__init__(client)
        self.coordinator = SqlClient(client.cluster, None)
        self.retry("INSERT INTO soak.stock (k, stock, tally) VALUES (0, 0, 0) IF NOT EXISTS")

    def read(self, execute, *threads):
        row, = execute("SELECT stock, tally FROM soak.stock WHERE k = 0", level="SERIAL")
        moved = [(row["tally"] >> self.BITS * thread) % (1 << self.BITS) for thread in range(self.threads)]
        require(0 <= row["stock"] == moved[0] - sum(moved[1:]), f"the stock is {row['stock']} after the moves {moved}")
        for thread in threads:
            self.require_bounds("the tally of thread", thread, moved[thread])
            self.least[thread] = moved[thread]
        return row["tally"]

    def step(self, thread, rng):
        time.sleep(-time.monotonic() % 1)  # the threads start together, so that they collide even at this low rate
        units = rng.randint(1, 5)
        self.most[thread] += units
        try:
            with rng.choice((self.client, self.coordinator)).session("stock") as db:
                db.execute("UPDATE stock SET stock = stock - ?, tally = tally + ? WHERE k = 0",
                           (units if thread else -units, units << self.BITS * thread))
        except RequestError as error:
            if str(error.status).startswith(("SQLITE_BUSY_SNAPSHOT", "SQLITE_CONSTRAINT")):  # these write nothing
                self.most[thread] -= units
            raise
        self.least[thread] += units
        self.read(self.cql, thread)

    def check(self):
        self.read(self.retry, *range(self.threads))

    def settle(self):
        wait_until("the last update of the stock", lambda: self.cql(
            "UPDATE soak.stock SET tally = ? WHERE k = 0 IF tally = ?", *[self.read(self.cql)] * 2)[0]["[applied]"])


class Masks(Workload):
    """`app` lacks UNMASK. It receives the mask or a denial, and never the clear value, not even in an error."""
    schema = ("CREATE TABLE IF NOT EXISTS soak.cards (k int PRIMARY KEY, card text MASKED WITH mask_inner(0, 4))",)
    think = 1
    CLEAR, MASKED = "undisclosed-1234", "************1234"
    ALLOWED = tuple(f"SELECT ringlet_cql('{query}')" for query in (
        "SELECT * FROM soak.cards", "SELECT toJson(card) FROM soak.cards WHERE k = 1",
        "INSERT INTO soak.cards (k) VALUES (1) IF NOT EXISTS"))
    DENIED = ("SELECT card FROM cards WHERE k = 1",
              "SELECT ringlet_cql('DELETE FROM soak.cards WHERE k = 1 IF card = ''guess''')")

    def __init__(self, client):
        super().__init__(client)
        self.app = SqlClient(client.cluster, "app", may_be_denied=True)
        self.retry("INSERT INTO soak.cards (k, card) VALUES (1, ?)", self.CLEAR)

    def probe(self, client, query):
        try:
            with client.session("cards") as db:
                found = str(rows(db, query))
        except RequestError as error:
            require(self.CLEAR not in str(error), f"an error has the clear value: {error}")
            if query in self.DENIED and is_denial(error):
                return
            raise
        require(query in self.ALLOWED and self.MASKED in found and self.CLEAR not in found, f"{query} returned {found}")

    def step(self, thread, rng):
        self.probe(self.app, rng.choice(self.ALLOWED + self.DENIED))

    def check(self):
        app, admin = SqlClient(self.client.cluster, "app", may_be_denied=True), SqlClient(self.client.cluster, None)
        for query in self.ALLOWED + self.DENIED:
            wait_until(query, lambda: [self.probe(app, query)])
        found, = wait_until("the clear value", lambda: [admin.cql("SELECT card FROM soak.cards")])
        require(found == [{"card": self.CLEAR}], f"the cards are {found}")


class Versioned(Bounded):
    """A table of products. The version `v` determines a row and is its write time, so a late write changes nothing."""
    COLUMNS = "(p int, c int, v int, name text, price int, embedding vector<float, 3>, PRIMARY KEY (p, c))"

    @staticmethod
    def product(v):
        rng = random.Random(v)
        return {"p": rng.randrange(8), "c": rng.randrange(8), "v": v, "name": "".join(rng.choices("abc", k=4)),
                "price": rng.randrange(100), "embedding": rng.choices(range(16), k=3)}

    def scan(self, execute, table, level):
        """Checks all rows against the bounds, and returns them."""
        found = execute(f"SELECT * FROM soak.{table}", level=level)
        require(all(row == self.product(row["v"]) for row in found), f"{table} has a row that was not written: {found}")
        versions = {(row["p"], row["c"]): row["v"] for row in found}
        for key in {*versions, *self.least}:
            self.require_bounds(f"the version of {table}", key, versions.get(key, 0))
        return found


class Searches(Versioned):
    """Overwrites indexed rows and searches them. A failed write is repeated first, so every row is known to a search."""
    schema = (f"CREATE TABLE IF NOT EXISTS soak.products {Versioned.COLUMNS}",
              "CREATE CUSTOM INDEX IF NOT EXISTS ON soak.products (name) USING 'org.apache.cassandra.index.sasi.SASIIndex'",
              "CREATE INDEX IF NOT EXISTS ON soak.products (price) USING 'sai'",
              "CREATE INDEX IF NOT EXISTS ON soak.products (embedding) USING 'sai'"
              " WITH OPTIONS = {'similarity_function': 'euclidean'}")
    think = 0.5
    LIMIT = 5

    def __init__(self, client):
        super().__init__(client)
        self.version = 1  # of the next write

    def write(self, execute):
        row = self.product(self.version)
        self.most[row["p"], row["c"]] = self.version
        execute(f"INSERT INTO soak.products ({', '.join(row)}) VALUES (?, ?, ?, ?, ?, ?) USING TIMESTAMP ?",
                *row.values(), self.version)
        self.least[row["p"], row["c"]] = self.version
        self.version += 1

    def list_searches(self):
        """Returns pairs of a clause and a function of a row: the predicate of WHERE, or the sort key of ORDER BY."""
        p, c, _, name, low, vector = self.product(self.version).values()
        return ((f"WHERE name LIKE '{name[:2]}%'", lambda row: row["name"].startswith(name[:2])),
                (f"WHERE price BETWEEN {low} AND {low + 20} AND price NOT IN ({low + 1}, {low + 2})",
                 lambda row: row["price"] - low in (0, *range(3, 21))),
                (f"WHERE p = {p} AND c NOT IN ({c}, {c + 2})", lambda row: row["p"] == p and row["c"] not in (c, c + 2)),
                ("ORDER BY price", lambda row: row["price"]),
                ("ORDER BY price DESC", lambda row: -row["price"]),
                (f"ORDER BY embedding ANN OF {vector}", lambda row: sum((a - b) ** 2 for a, b in zip(row["embedding"], vector))))

    def search(self, execute, current, clause, function):
        is_ordered = clause.startswith("ORDER")
        found = execute(f"SELECT * FROM soak.products {clause}" + f" LIMIT {self.LIMIT}" * is_ordered)
        what = f"{clause} returned {found} from {current}"
        require(all(row in current and found.count(row) == 1 for row in found), what)
        if is_ordered:  # ties may come in any order, and a vector index may miss a near row
            expected = sorted(map(function, found if "ANN" in clause else current))[:self.LIMIT]
            require(list(map(function, found)) == expected and len(found) == min(self.LIMIT, len(current)), what)
        else:
            require(all((row in found) == function(row) for row in current), what)

    def step(self, thread, rng):
        self.write(self.cql)
        self.search(self.cql, [self.product(v) for v in self.least.values()], *rng.choice(self.list_searches()))

    def settle(self):
        self.write(self.retry)

    def check(self):
        current = self.scan(self.retry, "products", "ALL")
        for search in self.list_searches():
            self.search(self.retry, current, *search)


class ExportOptions(ctypes.Structure):
    _fields_ = (("columns_and_filters", ctypes.c_void_p * 4), ("ttl", ctypes.c_int), ("writetime", ctypes.c_int))


class Arrow(Versioned):
    """Pipes the table of Searches into a copy with its write times. Arrays of pointers stand for most of the C structs."""
    think = 3

    def __init__(self, source):
        super().__init__(source.client)
        self.source, self.most = source, source.most
        self.retry(f"CREATE TABLE IF NOT EXISTS soak.copies {self.COLUMNS}")
        self.library, self.store = ctypes.CDLL(BUILD + "/ringlet.so"), ctypes.c_void_p()
        cluster = self.client.cluster
        options = (ctypes.c_char_p * 8)(b"soak", b"QUORUM", *map(str.encode, (cluster.secret_file, *cluster.files.values())))
        wait_until("the store", lambda: [self.call("ringlet_open", cluster.url().encode(), options, ctypes.byref(self.store))])

    def call(self, function, *arguments):
        error = ctypes.create_string_buffer(1024)
        if code := getattr(self.library, function)(*arguments, error):
            raise RequestError(errno.errorcode.get(code), f"{function}: {error.value.decode(errors='replace')}")

    def step(self, thread, rng):
        acknowledged, stream, options = self.source.least.copy(), (ctypes.c_void_p * 5)(), (ctypes.c_char_p * 9)()
        options[6] = b"writetime"  # writetime_column
        self.call("ringlet_export", self.store, b"products", ctypes.byref(ExportOptions(writetime=1)), stream)
        self.call("ringlet_import", self.store, b"copies", stream, options, None)
        self.least = acknowledged
        self.scan(self.cql, "copies", "QUORUM")

    def settle(self):
        wait_until("the last import", lambda: [self.step(0, None)])

    def check(self):
        self.scan(self.retry, "copies", "ALL")
