"""Recommends events from shared attendance, using a materialized view. See README.md."""

import ringlet

# Eighteen women of Natchez, Mississippi, and which of fourteen social events each attended in one year of the 1930s
# (Davis, Gardner, Gardner: Deep South, Chicago 1941).
ATTENDANCE = """
Evelyn Jefferson: 1 2 3 4 5 6 8 9
Laura Mandeville: 1 2 3 5 6 7 8
Theresa Anderson: 2 3 4 5 6 7 8 9
Brenda Rogers: 1 3 4 5 6 7 8
Charlotte McDowd: 3 4 5 7
Frances Anderson: 3 5 6 8
Eleanor Nye: 5 6 7 8
Pearl Oglethorpe: 6 8 9
Ruth DeSand: 5 7 8 9
Verne Sanderson: 7 8 9 12
Myra Liddel: 8 9 10 12
Katherina Rogers: 8 9 10 12 13 14
Sylvia Avondale: 7 8 9 10 12 13 14
Nora Fayette: 6 7 9 10 11 12 13 14
Helen Lloyd: 7 8 10 11 12
Dorothy Murchison: 8 9
Olivia Carleton: 9 11
Flora Price: 9 11
"""

SCHEMA = [
    "CREATE KEYSPACE town WITH replication = {'class': 'SimpleStrategy', 'replication_factor': 3}",
    # The events of each person.
    "CREATE TABLE town.visits (guest text, event int, PRIMARY KEY (guest, event))",
    # The attendees of each event: the same rows under the other key, maintained by the cluster.
    """CREATE MATERIALIZED VIEW town.guests AS SELECT * FROM town.visits
        WHERE event IS NOT NULL AND guest IS NOT NULL PRIMARY KEY (event, guest)""",
]

# Joins her events to their attendees and on to their events. Returns the most attended events that she missed.
RECOMMEND = """
SELECT theirs.event, count(*) AS meetings
FROM town.visits AS hers
JOIN town.guests AS met ON met.event = hers.event AND met.guest <> hers.guest
JOIN town.visits AS theirs ON theirs.guest = met.guest
WHERE hers.guest = :guest AND theirs.event NOT IN (SELECT event FROM town.visits WHERE guest = :guest)
GROUP BY theirs.event ORDER BY meetings DESC, theirs.event LIMIT 3
"""


def recommend(db, guest):
    found = ", ".join(f"{event} ({meetings})" for event, meetings in db.execute(RECOMMEND, {"guest": guest}))
    print(f"{guest} may like the events {found}")


with ringlet.Cluster(3) as cluster:
    for statement in SCHEMA:
        cluster.execute(statement)
    db = cluster.connect()
    db.execute("SELECT ringlet_import('town')")
    with db:
        for line in ATTENDANCE.strip().splitlines():
            guest, events = line.split(": ")
            db.executemany("INSERT INTO town.visits VALUES (?, ?)", [(guest, int(event)) for event in events.split()])

    recommend(db, "Frances Anderson")
    recommend(db, "Flora Price")
    with db:
        db.execute("INSERT INTO town.visits VALUES ('Flora Price', 8)")
    (others,) = db.execute("SELECT count(*) - 1 FROM town.guests WHERE event = 8").fetchone()
    print(f"Flora Price goes to event 8, and meets {others} others")
    recommend(db, "Flora Price")
