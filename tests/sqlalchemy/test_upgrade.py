"""A database of release 0.5.0 is refused, and the documented conversion keeps its rows."""
import contextlib
import os
import runpy
import shutil
import uuid
from datetime import datetime, time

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
    """Imitates that release, as far as this one can."""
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
            INSERT INTO t VALUES (1, NULL, '7'), (2, '{uuid.UUID(int=1)}', NULL), (3, NULL, '{2**70 + 1}')""")
        for cause, repair in (("by_hand", "SELECT ringlet_alter('DROP INDEX by_hand')"), ("t.u", "DELETE FROM t WHERE id = 2"),
                              ("t.j", "DELETE FROM t WHERE id = 3")):
            with pytest.raises(ValueError, match=cause):
                convert(t.metadata, *urls)
            old.executescript(repair)

    assert convert(t.metadata, *urls) == {"t": 1}


def test_conversion_of_a_real_database(tmp_path):
    """$RINGLET_OLD_SITE may name a keyspace that tests/upgrade/fixtures/sqlalchemy_site.py has filled."""
    from ringlet.sqlalchemy import convert

    fixtures = os.environ["RINGLET_SOURCE"] + "/tests/upgrade/fixtures"
    shutil.unpack_archive(fixtures + "/0.5.0.tar.xz", tmp_path)
    table = runpy.run_path(fixtures + "/sqlalchemy_site.py")["users"]
    old = os.environ.get("RINGLET_OLD_SITE", f"ringlet:///{tmp_path}/sqlalchemy.db")
    with pytest.raises(sa.exc.InvalidRequestError, match="0.5.0.*convert"):
        sa.create_engine(old, poolclass=sa.NullPool).connect()

    for kind in sa.UniqueConstraint, sa.CheckConstraint:
        weaker = table.to_metadata(sa.MetaData())
        weaker.constraints = {each for each in weaker.constraints if not isinstance(each, kind)}
        with pytest.raises(ValueError, match="lacks a constraint"):
            convert(weaker.metadata, old, old + "_new")

    assert convert(table.metadata, old, old + "_new") == {"Users": 1, "frame": 1}
    engine = sa.create_engine(old + "_new", poolclass=sa.NullPool)
    assert run(engine, "SELECT * FROM Users, frame") == [(1, "ann", 7, 14, 5)]
    assert run(engine, table.insert().returning(table.c.id))[0][0] > 2
