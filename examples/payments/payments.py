"""Three shops, each a separate process, take payments concurrently while a node dies. See README.md."""

import random
import time
from concurrent.futures import ProcessPoolExecutor
from multiprocessing import get_context

import ringlet

CUSTOMERS, SHOPS = ["ann", "bob", "cem", "dora"], ["books", "cafe", "tools"]
BALANCE, PRICE = 100, 10  # each customer can afford ten of eighteen orders

SCHEMA = [
    "CREATE KEYSPACE bank WITH replication = {'class': 'SimpleStrategy', 'replication_factor': 3}",
    "CREATE TABLE bank.accounts (owner text PRIMARY KEY, opened_with int, balance int) WITH transactional_mode = 'full'",
    "CREATE TABLE bank.payments (id text PRIMARY KEY, payer text, payee text, amount int) WITH transactional_mode = 'full'",
]

# Compares the account balances with the balances that the payments imply.
AUDIT = """
WITH moved(owner, amount) AS (
    SELECT payee, amount FROM bank.payments WHERE allow_filtering = 1
    UNION ALL SELECT payer, -amount FROM bank.payments WHERE allow_filtering = 1
), audited AS (
    SELECT balance, opened_with + (SELECT total(amount) FROM moved WHERE owner = a.owner) AS should
    FROM bank.accounts a WHERE allow_filtering = 1
)
SELECT sum(balance), min(balance), count(*) FILTER (WHERE balance <> should) FROM audited
"""


def connect(url):
    db = ringlet.connect(isolation_level=None)  # transactions begin only with an explicit BEGIN
    db.execute("SELECT ringlet_connect(?)", (url,))
    db.execute("SELECT ringlet_import('bank')")
    return db


def pay(db, id, payer, payee, amount):
    """Transfer money, at most once per id. Return False if the payer's balance is too low."""
    with db:  # commits at the end of the block, or rolls back after an error
        db.execute("BEGIN")
        if db.execute("SELECT id FROM bank.payments WHERE id = ?", (id,)).fetchone():
            return True  # this order was paid before
        (balance,) = db.execute("SELECT balance FROM bank.accounts WHERE owner = ?", (payer,)).fetchone()
        if balance < amount:
            return False
        db.execute("UPDATE bank.accounts SET balance = balance - ? WHERE owner = ?", (amount, payer))
        db.execute("UPDATE bank.accounts SET balance = balance + ? WHERE owner = ?", (amount, payee))
        db.execute("INSERT INTO bank.payments VALUES (?, ?, ?, ?)", (id, payer, payee, amount))
        return True


def pay_with_retry(db, *order):
    """Retry after a conflict or a lost response. The id makes the retry safe."""
    for attempt in range(100):
        try:
            return pay(db, *order)
        except ringlet.dbapi.OperationalError:
            time.sleep(random.random() * attempt / 100)
    return pay(db, *order)


def shop(url, name):
    """Run one shop: six orders per customer, each sent twice."""
    db = connect(url)
    orders = [(f"{name}-{customer}-{number}", customer) for customer in CUSTOMERS for number in range(6)] * 2
    random.shuffle(orders)
    return len({id for id, customer in orders if pay_with_retry(db, id, customer, name, PRICE)})


if __name__ == "__main__":
    with ringlet.Cluster(3) as cluster, ProcessPoolExecutor(len(SHOPS), get_context("spawn")) as processes:
        for statement in SCHEMA:
            cluster.execute(statement)
        db = connect(cluster.url)
        accounts = [(owner, BALANCE, BALANCE) for owner in CUSTOMERS] + [(owner, 0, 0) for owner in SHOPS]
        db.executemany("INSERT INTO bank.accounts(owner, opened_with, balance) VALUES (?, ?, ?)", accounts)

        shops = [processes.submit(shop, cluster.url, name) for name in SHOPS]
        first = "SELECT 1 FROM bank.payments WHERE allow_filtering = 1 LIMIT 1"
        while not db.execute(first).fetchone() and not any(each.done() for each in shops):
            time.sleep(0.01)
        cluster.kill(3)  # while payments are in progress
        print(sum(each.result() for each in shops), "of 72 orders were paid")
        total, least, wrong = db.execute(AUDIT).fetchone()
        print(f"total balance: {total}; lowest balance: {least}; balances that disagree with the payments: {wrong}")
