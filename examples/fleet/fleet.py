"""Twenty weather stations record offline, and push to a cluster through a link that keeps breaking. See README.md."""

import contextlib
import csv
import random
import select
import socket
import socketserver
import tempfile
import threading
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import ringlet

RECORDS = Path(__file__).resolve().parents[2] / "docs/data/weather.csv"
STATION_COUNT = 20
TABLE = """CREATE VIRTUAL TABLE days USING ringlet(
    city TEXT, day DATE, station INT, rain REAL, highest REAL, weather TEXT, PRIMARY KEY (city, day))"""
SUMMARY = """SELECT city, count(*), count(DISTINCT station), round(sum(rain)), max(highest) FROM days
    WHERE city IN ('New York', 'Seattle') GROUP BY city"""


class BadLink(socketserver.BaseRequestHandler):
    """Forwards a connection to the cluster, and cuts it after a few kilobytes."""

    def handle(self):
        remaining = random.randrange(5000)
        with contextlib.suppress(OSError), socket.create_connection((cluster.contact_points[0], cluster.port)) as node:
            while remaining:
                source = select.select([self.request, node], [], [])[0][0]
                data = source.recv(remaining)
                if not data:
                    return
                (node if source is self.request else self.request).sendall(data)
                remaining -= len(data)
            cuts.append(self.client_address)


def push(db):
    """Make one pass. After a failure, the next one continues where this one has stopped."""
    try:
        db.execute("SELECT ringlet_push(?, 'days')", (url,))
        return True
    except ringlet.OperationalError:
        return False


def run_station(number):
    """Record every twentieth row of the data, and try to push after each year."""
    with contextlib.closing(ringlet.connect(f"{directory}/station{number}.db", isolation_level=None)) as db:
        db.execute(TABLE)
        for year in "2012", "2013", "2014", "2015":
            db.executemany("INSERT INTO days VALUES (?, ?, ?, ?, ?, ?)", [
                (record["location"], record["date"], number, record["precipitation"], record["temp_max"], record["weather"])
                for record in records[number::STATION_COUNT] if record["date"].startswith(year)])
            push(db)

        if number == 7:  # its thermometer was faulty in 2015
            db.execute("DELETE FROM days WHERE city IN ('New York', 'Seattle') AND day >= '2015-01-01'")
        if not any(push(db) for _ in range(200)):
            raise SystemExit(db.execute("SELECT last_error FROM ringlet_pushes").fetchone()[0])
        return db.execute("SELECT * FROM days WHERE allow_filtering = 1").fetchall()


with open(RECORDS, encoding="utf-8", newline="") as file:
    records = list(csv.DictReader(file))
cuts = []

with ringlet.Cluster(3) as cluster, tempfile.TemporaryDirectory() as directory:
    cluster.execute("CREATE KEYSPACE public WITH replication = {'class': 'SimpleStrategy', 'replication_factor': 3}")
    hub = cluster.connect()
    hub.execute(TABLE.replace("day))", "day), keyspace='public')"))

    with socketserver.ThreadingTCPServer(("127.0.0.1", 0), BadLink) as link, ThreadPoolExecutor(STATION_COUNT) as stations:
        link.socket.listen(STATION_COUNT)
        threading.Thread(target=link.serve_forever, daemon=True).start()
        url = f"cassandra://127.0.0.1:{link.server_address[1]}"
        held = sorted(row for rows in stations.map(run_station, range(STATION_COUNT)) for row in rows)
        link.shutdown()

    print(f"The stations hold {len(held)} rows. The link was cut {'often' if len(cuts) >= 10 else 'seldom'}.")
    print("The cluster has the same rows:", held == sorted(hub.execute("SELECT * FROM days WHERE allow_filtering = 1")))
    for city, days, station_count, rain, highest in hub.execute(SUMMARY):
        print(f"  {city:<9} {days} days from {station_count} stations, {rain:.0f} mm of rain, at most {highest} degrees")
