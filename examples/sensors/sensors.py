"""Weather stations write through Cassandra's driver, and SQL finds dry spells and cold fronts. See README.md."""

import csv
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import ringlet
from cassandra import ConsistencyLevel
from cassandra.cluster import Cluster
from cassandra.concurrent import execute_concurrent_with_args

RECORDS = Path(__file__).resolve().parents[2] / "docs/data/weather.csv"

KEYSPACE = "CREATE KEYSPACE weather WITH replication = {'class': 'SimpleStrategy', 'replication_factor': 3}"
# One partition per station and year keeps partitions small, however long a station runs.
TABLE = """CREATE TABLE weather.days (station text, year int, day date, rain double, highest double,
    PRIMARY KEY ((station, year), day))"""

# For consecutive dry days, the date minus the row number is constant. That value identifies the spell.
DRY_SPELLS = """
WITH dry AS (
    SELECT station, day, julianday(day) - row_number() OVER (PARTITION BY station ORDER BY day) AS spell
    FROM partitions JOIN weather.days USING (station, year) WHERE rain = 0
)
SELECT station, count(*) AS days, min(day), max(day) FROM dry GROUP BY station, spell ORDER BY days DESC LIMIT 3
"""

# Compares each day's high with the mean of the preceding week.
COLD_FRONTS = """
SELECT station, day, highest, round(week, 1) FROM (
    SELECT station, day, highest, avg(highest) OVER (PARTITION BY station ORDER BY day ROWS BETWEEN 7 PRECEDING AND 1 PRECEDING) AS week
    FROM partitions JOIN weather.days USING (station, year)
) WHERE week IS NOT NULL ORDER BY highest - week LIMIT 3
"""


def station(cluster, name):
    """Simulate one device, which writes its records through its own CQL client."""
    with Cluster(cluster.contact_points, port=cluster.port) as client:
        session = client.connect("weather")
        insert = session.prepare("INSERT INTO days (station, year, day, rain, highest) VALUES (?, ?, ?, ?, ?)")
        insert.consistency_level = ConsistencyLevel.QUORUM
        rows = [
            (name, int(record["date"][:4]), record["date"], float(record["precipitation"]), float(record["temp_max"]))
            for record in records
            if record["location"] == name
        ]
        execute_concurrent_with_args(session, insert, rows, raise_on_first_error=True)


with open(RECORDS, encoding="utf-8", newline="") as file:
    records = list(csv.DictReader(file))
names = sorted({record["location"] for record in records})

with ringlet.Cluster(3) as cluster:
    cluster.execute(KEYSPACE)
    cluster.execute(TABLE)
    with ThreadPoolExecutor() as devices:
        list(devices.map(lambda name: station(cluster, name), names))
    cluster.kill(3)  # two of three replicas still form a quorum

    db = cluster.connect()
    db.execute("SELECT ringlet_import('weather')")
    db.execute("CREATE TABLE partitions (station TEXT, year INT)")  # a local table that lists the partitions to read
    db.executemany("INSERT INTO partitions VALUES (?, ?)", [(name, year) for name in names for year in range(2012, 2016)])

    print("The longest dry spells")
    for name, days, first, last in db.execute(DRY_SPELLS):
        print(f"  {name:<10} {days} days, from {first} to {last}")
    print("The coldest days relative to the preceding week")
    for name, day, highest, week in db.execute(COLD_FRONTS):
        print(f"  {name:<10} {day}: {highest} degrees after {week}")
