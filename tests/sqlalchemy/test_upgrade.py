"""A database of release 0.5.0 is refused, and the documented conversion keeps its rows.

If $RINGLET_OLD_PACKAGE is a directory in which that release's wheel is installed, its dialect creates the database.
Otherwise the test runs the equivalent SQL.
"""
import contextlib
import os
import subprocess
import sys
import uuid
from datetime import datetime, time

import pandas
import pytest
import ringlet
import sqlalchemy as sa
from conftest import is_partitioned, run
from sqlalchemy import Column, Integer, String

NOON = datetime(2026, 1, 2, 12)
ANN = dict(id=7, name="ann", seen=NOON, wakes=time(6), token=uuid.UUID(int=0xA << 124), doc={"a": 1})

metadata = sa.MetaData()
users = sa.Table("Users", metadata, Column("id", Integer, primary_key=True), Column("name", String, unique=True),
                 Column("seen", sa.DateTime), Column("wakes", sa.Time), Column("token", sa.UUID), Column("doc", sa.JSON),
                 Column("twice", Integer, sa.Computed("id * 2")))
sa.Table("events", metadata, Column("k", String, primary_key=True), Column("n", Integer), ringlet_ttl=90000)

OLD_TABLES = {
    "Users": "id INTEGER PRIMARY KEY, name VARCHAR, seen DATETIME(6), wakes TIME(6), token UUID, doc JSON, twice INTEGER",
    "events": "k VARCHAR PRIMARY KEY, n INTEGER, ttl='90000'",
    "alembic_version": "version_num VARCHAR(32) PRIMARY KEY",
    "frame": "n BIGINT, ringlet_partition INT HIDDEN DEFAULT 0, ringlet_order TIMEUUID HIDDEN DEFAULT (ringlet_timeuuid()), "
             "PRIMARY KEY (ringlet_partition, ringlet_order)",
}
OLD_ROWS = [
    "INSERT INTO Users(id, name, seen, wakes, token, doc) "
    f"""VALUES (7, 'ann', '{NOON}', '06:00:00', '{ANN["token"]}', '{{"a": 1}}')""",
    "INSERT INTO events(k, n, ringlet_ttl) VALUES ('brief', 1, 5000), ('lasting', 2, 0)",
    "INSERT INTO alembic_version VALUES ('one')",
    "INSERT INTO frame VALUES " + ", ".join(f"({n})" for n in range(450)),
]


def create_old_database(url):
    if "RINGLET_OLD_PACKAGE" in os.environ:
        subprocess.run([sys.executable, __file__, url], env=os.environ | {"PYTHONPATH": os.environ["RINGLET_OLD_PACKAGE"]}, check=True)
        return

    with contextlib.closing(ringlet.connect(url.removeprefix("ringlet:///").replace("ringlet://", "http://"))) as db:
        for name, definition in OLD_TABLES.items():
            db.execute(f"CREATE VIRTUAL TABLE {name} USING ringlet({definition}, allow_filtering='1', short_names='no')")
        db.executescript(";".join(OLD_ROWS))


def test_conversion(make_url, engine):
    from ringlet.sqlalchemy import convert

    old = sa.create_engine(make_url())
    create_old_database(str(old.url))
    for use in metadata.create_all, sa.inspect, sa.Engine.connect:
        with pytest.raises(sa.exc.InvalidRequestError, match="0.5.0.*convert"):
            use(old)

    partial = sa.Table("Users", sa.MetaData(), Column("id", Integer)).metadata
    for skip, cause in (["Users"], "events has no model"), (["events"], "lacks the column"):
        with pytest.raises(ValueError, match=cause):
            convert(partial, old.url, engine.url, skip)

    assert convert(metadata, old.url, engine.url) == {"Users": 1, "alembic_version": 1, "events": 2, "frame": 450}
    assert [name for name in OLD_TABLES if is_partitioned(engine, name)] == ["events"]
    assert run(engine, sa.select(users).filter_by(**ANN)) == [(*ANN.values(), 14)]
    assert run(engine, users.insert().returning(users.c.id)) == [(8,)]
    assert run(engine, "SELECT n, ringlet_ttl <= 5000 FROM events ORDER BY n") == [(1, 1), (2, None)]
    assert run(engine, "SELECT * FROM frame") == [(n,) for n in range(450)]
    assert run(engine, "SELECT * FROM alembic_version") == [("one",)]

    with pytest.raises(ValueError, match="must have none"):
        convert(metadata, old.url, engine.url)


def test_conversion_loses_nothing(tmp_path):
    from ringlet.sqlalchemy import convert

    t = sa.Table("t", sa.MetaData(), Column("id", Integer, primary_key=True), Column("u", sa.UUID), Column("j", sa.JSON),
                 sqlite_autoincrement=True)
    urls = f"ringlet:///{tmp_path}/old", f"ringlet:///{tmp_path}/new"
    with contextlib.closing(ringlet.connect(tmp_path / "old", isolation_level=None)) as old:
        old.executescript(f"""
            CREATE VIRTUAL TABLE t USING ringlet(id INTEGER PRIMARY KEY, u UUID, j JSON, allow_filtering='1', short_names='no');
            SELECT ringlet_alter('CREATE INDEX by_hand ON t(u)');
            INSERT INTO t(u, j) VALUES (NULL, '7'), ('{uuid.UUID(int=1)}', NULL), (NULL, '{2**70 + 1}')""")
        for cause, repair in (("by_hand", "SELECT ringlet_alter('DROP INDEX by_hand')"), ("t.u", "DELETE FROM t WHERE id = 2"),
                              ("t.j", "DELETE FROM t WHERE id = 3")):
            with pytest.raises(ValueError, match=cause):
                convert(t.metadata, *urls)
            old.executescript(repair)

    assert convert(t.metadata, *urls) == {"t": 1}
    assert run(sa.create_engine(urls[1], poolclass=sa.NullPool), t.insert().returning(t.c.id))[0][0] > 3


if __name__ == "__main__":
    database = sa.create_engine(sys.argv[1])
    sa.Table("alembic_version", metadata, Column("version_num", String(32), primary_key=True))
    metadata.create_all(database)
    pandas.DataFrame({"n": []}, dtype=int).to_sql("frame", database, index=False)
    run(database, *OLD_ROWS)
