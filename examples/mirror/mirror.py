"""Rebuilds a table of a cluster from its change feed. See README.md."""

import ringlet
from feed_mirror import Mirror

SCHEMA = [
    "CREATE KEYSPACE shop WITH replication = {'class': 'SimpleStrategy', 'replication_factor': 3}",
    "CREATE TABLE shop.prices (item text PRIMARY KEY, cents int) WITH cdc = true",
]
STEPS = [
    ("Tea has a price", "INSERT INTO shop.prices (item, cents) VALUES ('tea', 300) USING TIMESTAMP 20"),
    ("An older price arrives", "UPDATE shop.prices USING TIMESTAMP 10 SET cents = 250 WHERE item = 'tea'"),
    ("Tea is deleted", "DELETE FROM shop.prices USING TIMESTAMP 40 WHERE item = 'tea'"),
    ("An older insert arrives", "INSERT INTO shop.prices (item, cents) VALUES ('tea', 350) USING TIMESTAMP 30"),
]

with ringlet.Cluster(3) as cluster:
    for statement in SCHEMA:
        cluster.execute(statement)
    db, mirror = ringlet.connect(isolation_level=None), Mirror()
    db.execute("SELECT ringlet_connect(?)", (cluster.url,))
    db.execute("SELECT ringlet_consistency('QUORUM')")
    for title, statement in STEPS:
        db.execute("SELECT ringlet_cql(?)", (statement,)).fetchall()
        mirror.follow(db, "shop.prices")
        print(f"{title}: {mirror.get_rows()}")
    db.close()
