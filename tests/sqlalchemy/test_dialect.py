"""Tests what the compliance suite does not: where rows are stored, the ORM, transactions, options and pandas."""
import enum
import os
import re
import uuid
from concurrent.futures import ThreadPoolExecutor
from datetime import date, datetime, time, timedelta
from decimal import Decimal
from pathlib import Path

import pandas
import pytest
import ringlet
import sqlalchemy as sa
from conftest import create_keyspace, is_stored, run
from sqlalchemy import Column, Integer, String, func, insert, select
from sqlalchemy.dialects import sqlite
from sqlalchemy.ext.automap import automap_base
from sqlalchemy.orm import DeclarativeBase, Session, joinedload, relationship

Size = enum.Enum("Size", "small large")


class Base(DeclarativeBase):
    pass


class User(Base):
    __tablename__ = "users"
    id = Column(sa.BigInteger().with_variant(Integer, "sqlite"), primary_key=True)
    name = Column(String(20), unique=True)
    visits = Column(Integer, sa.CheckConstraint("visits >= 0"), server_default="3")
    double = Column(Integer, sa.Computed("visits * 2"))
    posts = relationship("Post", cascade="all, delete-orphan")


class Post(Base):
    __tablename__ = "posts"
    id = Column(String, primary_key=True, server_default=sa.text("(lower(hex(randomblob(8))))"))
    user_id = Column(sa.ForeignKey("users.id"), index=True)


@pytest.fixture
def shop(engine):
    Base.metadata.create_all(engine)
    run(engine, insert(User).values([{"name": "ann"}, {"name": "bob"}]))
    return engine


@pytest.fixture
def embedded(tmp_path):
    engine = sa.create_engine(f"ringlet:///{tmp_path}/app.db?timeout=300")
    yield engine
    engine.dispose()


VALUES = {
    sa.Integer(): [-2**63, 0, 2**63 - 1],
    sa.Float(): [0.1, 1e300, 16777217.0],
    sa.Numeric(10, 2): [Decimal("2.55"), Decimal("10.00"), Decimal("-0.10")],
    sa.DECIMAL(20, 4): [Decimal("9.5000"), Decimal("10.0000"), Decimal("100.2500")],
    sa.Uuid(): [uuid.UUID(int=5, version=4), uuid.UUID(int=2**127, version=1), uuid.UUID(int=0)],
    sa.JSON(): [{"a": [1, None]}, "1", [7]],
    sa.Enum(Size, create_constraint=True): [Size.small, Size.large],
    sa.Boolean(create_constraint=True): [True, False],
    sa.LargeBinary(): [b"", b"0x00", b"\0\xff"],
    sa.Text(): ["", "007", "é"],
    sa.Interval(): [timedelta(days=-3), timedelta(0), timedelta(seconds=5, microseconds=1)],
    sa.DateTime(): [datetime(1, 1, 1), datetime(2026, 1, 2, 3), datetime(2026, 1, 2, 3, 0, 0, 500000), datetime.max],
    sa.TIMESTAMP(): [datetime(2026, 1, 2, 3), datetime(2026, 1, 2, 3, 0, 0, 1)],
    sa.Date(): [date.min, date(2026, 1, 2)],
    sa.Time(): [time(0), time(10), time(10, 0, 0, 120000)],
}


@pytest.mark.parametrize("kind", VALUES, ids=lambda kind: type(kind).__name__)
def test_values_behave_as_in_sqlite(kind):
    def observe(url):
        t = sa.Table("t", sa.MetaData(), Column("id", Integer, primary_key=True), Column("x", kind))
        engine = sa.create_engine(url)
        t.create(engine)
        seen = [run(engine, insert(t).values([{"x": value} for value in VALUES[kind]]).returning(t))]
        seen.append(run(engine, select(t).order_by(t.c.x)))

        grouped = select(func.max(t.c.x).label("x")).group_by(t.c.id).subquery()
        for value in (sa.literal(value, kind) for value in VALUES[kind]):
            seen.append(len(run(engine, sa.union(select(t.c.x), select(value)))))
            for x in t.c.x, func.coalesce(t.c.x, t.c.x), grouped.c.x:
                tests = x == value, x != value, x > value, x <= value, x.in_([value]), x.between(value, value)
                seen.append([len(run(engine, select(x).where(test))) for test in tests])
        engine.dispose()
        return seen

    assert observe("ringlet://") == observe("sqlite://")


def test_orm(shop):
    with Session(shop) as session:
        users = [User(name=f"user{i}", posts=[Post(), Post()]) for i in range(3)]
        session.add_all(users)
        session.flush()
        assert [(user.visits, user.double) for user in users] == [(3, 6)] * 3
        session.delete(users[0])
        users[1].visits = User.visits + 1
        session.commit()

        found = session.scalars(select(User).options(joinedload(User.posts)).order_by(User.id).offset(2).limit(5)).unique()
        assert [(user.name, user.double, len(user.posts)) for user in found] == [("user1", 8, 2), ("user2", 6, 2)]
        assert session.execute(sa.update(User).where(func.abs(User.visits) == 3).values(visits=5)).rowcount == 3
        assert users[2].visits == 5
        taken = users[1].id

    for wrong in dict(id=taken), dict(name="ann"), dict(visits=-1):
        with pytest.raises(sa.exc.IntegrityError):
            run(shop, insert(User).values(wrong))
    assert is_stored(shop, "users") and is_stored(shop, "posts")


def test_returning_shows_the_stored_rows(shop):
    t = User.__table__
    with Session(shop) as session:
        rows = [{"name": str(i)} for i in range(20)]
        assert [user.name for user in session.scalars(insert(User).returning(User), rows)] == [row["name"] for row in rows]
        assert len(session.scalars(insert(User).values([{"name": "c"}, {"name": "d"}]).returning(User.id)).all()) == 2

        execute = session.connection().execute
        assert execute(insert(t).returning(t.c.visits, t.c.id > 2), {"id": None, "visits": "8"}).all() == [(8, True)]
        assert execute(insert(t).values(id=sa.literal(40) + 40).returning(t.c.id, t.c.double + 1)).all() == [(80, 7)]
        assert execute(insert(t).values(name="ann").prefix_with("OR IGNORE").returning(t)).all() == []
        assert execute(insert(t).from_select(["id"], select(sa.literal(90))).returning(t.c.visits)).all() == [(3,)]
        assert execute(insert(t).values(visits=None).returning(t.c.visits)).all() == [(None,)]
        assert execute(insert(t).values(id=sa.bindparam("n")).returning(t.c.id), [{"n": 500}, {"n": 501}]).all() == [(500,), (501,)]


def test_keys_that_the_database_supplies():
    engine = sa.create_engine("ringlet://", use_insertmanyvalues=True)
    given = sa.Table("given", sa.MetaData(), Column("k", Integer, primary_key=True, server_default="5"))
    counted = sa.Table("counted", given.metadata, Column("k", Integer, sa.Sequence("s"), primary_key=True, autoincrement=False))
    with engine.begin() as connection:
        given.metadata.create_all(connection)
        assert connection.execute(insert(given)).inserted_primary_key == (5,)
        assert connection.execute(insert(counted)).inserted_primary_key == (1,)
        assert connection.scalars(insert(counted).returning(counted), [{"k": 7}, {"k": None}]).all() == [7, 8]
        assert sa.Table("given", sa.MetaData(), autoload_with=connection).autoincrement_column is None
    engine.dispose()


def test_unsupported_statements_fail(embedded):
    Base.metadata.create_all(embedded)
    for statement in (sqlite.insert(User).values(id=1).on_conflict_do_update(set_={"name": "x"}),
                      sqlite.insert(User).values(id=1).on_conflict_do_nothing(), select(User).with_for_update(nowait=True)):
        with pytest.raises(sa.exc.CompileError, match="Ringlet does not support"):
            run(embedded, statement)
    for statement in sa.update(User).values(name="x"), sa.delete(User):
        with pytest.raises(sa.exc.OperationalError, match="RETURNING"):
            run(embedded, statement.returning(User.id))


def test_rollback_undoes_schema_changes_and_savepoints(shop):
    t = sa.Table("t", sa.MetaData(), Column("x", Integer, index=True))
    with shop.connect() as connection:
        with connection.begin_nested():
            connection.execute(insert(User).values(name="cat"))
        with pytest.raises(sa.exc.IntegrityError), connection.begin_nested():
            connection.execute(insert(User), [{"name": "dog"}, {"name": "ann"}])
        assert connection.scalar(select(func.count(User.id))) == 3
        connection.rollback()

        t.create(connection)
        Post.__table__.drop(connection)
        connection.exec_driver_sql("ALTER TABLE users ADD COLUMN extra TEXT")
        connection.rollback()

    assert sa.inspect(shop).get_table_names() == ["posts", "users"]
    assert [len(row) for row in run(shop, "SELECT * FROM users")] == [4, 4]


def test_open_reader_does_not_block_a_writer(shop):
    with Session(shop) as reader:
        ann = reader.scalars(select(User).filter_by(name="ann")).one()
        run(shop, insert(User).values(name="cat"))
        ann.visits = 9
        reader.commit()


@pytest.mark.parametrize("protection", ["with_for_update", "SERIALIZABLE"])
def test_embedded_writers_wait(embedded, protection):
    Base.metadata.create_all(embedded)
    run(embedded, insert(User).values(id=1, visits=0))
    engine = embedded.execution_options(isolation_level=protection) if protection == "SERIALIZABLE" else embedded

    def increment(_):
        with Session(engine) as session, session.begin():
            session.scalars(select(User)).all()
            user = session.get(User, 1, with_for_update=protection == "with_for_update" or None, populate_existing=True)
            user.visits += 1

    with ThreadPoolExecutor(4) as threads:
        list(threads.map(increment, range(60)))
    assert run(embedded, select(User.visits)) == [(60,)]


def test_cluster_checks_written_and_locked_rows(cluster):
    engine = sa.create_engine(create_keyspace(cluster))
    Base.metadata.create_all(engine)
    run(engine, insert(User).values(id=1, visits=0))

    for locks in False, True:
        with Session(engine) as session, pytest.raises(sa.exc.OperationalError) as failure:
            query = select(User).options(joinedload(User.posts))
            user = session.scalars(query.with_for_update() if locks else query).unique().one()
            run(engine, sa.update(User).values(visits=User.visits + 1))
            session.add(Post(user_id=1)) if locks else setattr(user, "visits", 77)
            session.commit()
        assert ringlet.sqlite.is_conflict(failure.value)

    alias = User.__table__.alias()
    assert run(engine, select(alias.c.visits).with_for_update(of=alias.c.id)) == [(2,)]
    with pytest.raises(sa.exc.CompileError, match="with_for_update"):
        run(engine, select(User.name).distinct().with_for_update())
    engine.dispose()


def test_options_survive_reflection(engine):
    options = dict(ringlet_partition_key=["sensor", "day"], ringlet_clustering=["-at"], ringlet_ttl=3600,
                   ringlet_last_write_wins=True, ringlet_options={"comment": "it's", "gc_grace_seconds": "0"})
    t = sa.Table("t", sa.MetaData(), Column("at", Integer, primary_key=True), Column("day", Integer, primary_key=True),
                 Column("sensor", String, primary_key=True), Column("tags", sa.JSON, ringlet_type="SET<TEXT>"),
                 **{**options, "ringlet_ttl": timedelta(hours=1)})
    t.create(engine)
    run(engine, insert(t).values([(1, 1, "s", ["b", "a"]), (2, 1, "s", ["c"]), (2, 1, "s", ["d"])]))

    engine.dispose()
    reflected = sa.Table("t", sa.MetaData(), autoload_with=engine)
    assert dict(reflected.dialect_kwargs) == options
    assert reflected.primary_key.columns.keys() == ["sensor", "day", "at"]
    assert run(engine, select(reflected.c.tags, sa.text("ringlet_ttl > 0"))) == [(["d"], 1), (["a", "b"], 1)]

    wrong = sa.Table("u", sa.MetaData(), Column("a", Integer, primary_key=True), ringlet_partition_key=["b"])
    with pytest.raises(sa.exc.CompileError, match="columns of the primary key"):
        wrong.create(engine)


def test_tables_of_sql_and_cql(embedded):
    """Their values have other spellings than those of the dialect's own tables."""
    run(embedded, "CREATE VIRTUAL TABLE items USING ringlet(id INT PRIMARY KEY, price DECIMAL(10,2), n INT UNIQUE DEFAULT 7)",
        "CREATE TABLE plain(id INTEGER PRIMARY KEY, x TEXT NOT NULL)")
    run(embedded, "SELECT ringlet_cql('CREATE TABLE public.v (id uuid PRIMARY KEY, at timestamp, opens time, big varint)')")
    run(embedded, "CREATE VIRTUAL TABLE visits USING ringlet(public.v)")

    base = automap_base()
    base.prepare(autoload_with=embedded)
    assert sorted(base.metadata.tables) == ["items", "plain", "visits"]
    assert sa.inspect(embedded).get_unique_constraints("items") == [{"name": None, "column_names": ["n"]}]
    Visit, Item = base.classes.visits, base.classes["items"]

    with Session(embedded) as session:
        visits = [Visit(id=uuid.UUID(int=i, version=4), at=datetime(2026, 12, 1, i), opens=time(i), big="1") for i in range(4)]
        others = [Item(id=1, price=Decimal("2.55")), base.classes.plain(x="x")]
        session.add_all(visits + others)
        session.commit()
        assert (visits[1].at, others[0].price, others[0].n, others[1].id) == (datetime(2026, 12, 1, 1), Decimal("2.55"), 7, 1)

        for column in Visit.id, Visit.at, Visit.opens:
            value = getattr(visits[1], column.key)
            inner = select(func.max(column).label("x")).group_by(Visit.id).subquery()
            for x in func.coalesce(column, column), inner.c.x:
                tests = x == value, x != value, x > value, x >= value, x.in_([value]), x.between(value, value)
                assert [len(session.execute(select(x).where(test)).all()) for test in tests] == [1, 3, 2, 3, 1, 1], x

    given = sa.Table("visits", sa.MetaData(), Column("id", sa.Uuid))
    assert len(run(embedded, select(given).where(func.coalesce(given.c.id, None) == uuid.UUID(int=1, version=4)))) == 1


def test_pandas(engine):
    frame = pandas.DataFrame({
        "n": range(3000), "Mixed Case": [0.1, None, 3.0] * 1000, "ttl": ["a", None, ""] * 1000, "ok": [True, False] * 1500,
        "at": pandas.date_range("2026-01-01", periods=3000, freq="500ms", unit="us")})
    for if_exists in "fail", "replace":
        assert frame.to_sql("My Frame", engine, if_exists=if_exists) == 3000
    assert is_stored(engine, "My Frame")
    pandas.testing.assert_frame_equal(pandas.read_sql("My Frame", engine, index_col="index").rename_axis(None), frame)

    frame.to_sql("My Frame", engine, if_exists="append", method="multi", chunksize=500)
    run(engine, """INSERT INTO "My Frame" VALUES (0, -1, 0, '', 0, NULL)""")
    found = pandas.read_sql('SELECT * FROM "My Frame"', engine)
    assert list(found.columns) == ["index", *frame.columns]
    assert list(found.n) == [*frame.n, *frame.n, -1]


def test_urls():
    def get_target(url):
        engine = sa.create_engine(url)
        (target,), options = engine.dialect.create_connect_args(engine.url)
        return target, options["timeout"]

    assert get_target("ringlet:////tmp/app.db?timeout=2") == ("/tmp/app.db", 2)
    assert get_target("ringlet://a,b:7000/shop?timeout=2&secret_file=/a+b") == ("http://a:7000,b:7000/shop?secret_file=%2Fa%20b", 2)
    assert get_target("ringlet+https://[::1]:1/shop?host=b:2&host=c:3") == ("https://[::1]:1,b:2,c:3/shop?", 30)
    with pytest.raises(sa.exc.ArgumentError):
        get_target("ringlet://ann:secret@a/shop")


def test_documentation(cluster, tmp_path, monkeypatch, capsys):
    page = Path(os.environ["RINGLET_SOURCE"], "docs/sqlalchemy.md").read_text()
    code = "".join(re.findall(r"```python\n(.*?)```", page, re.S))
    monkeypatch.chdir(tmp_path)

    for url in "ringlet:///app.db", create_keyspace(cluster):
        names = {}
        exec(code.replace("ringlet:///app.db", url), names)
        names["engine"].dispose()
        assert capsys.readouterr().out == "".join(re.findall(r"```text\n(.*?)```", page, re.S))


def test_raw_table_is_refused_where_it_would_be_lost(engine):
    with engine.connect() as connection:
        if engine.dialect.is_cluster:
            with pytest.raises(sa.exc.NotSupportedError, match="USING ringlet"):
                connection.exec_driver_sql("CREATE TABLE raw (id INTEGER PRIMARY KEY)")
        connection.exec_driver_sql("CREATE TEMP TABLE raw (id INTEGER PRIMARY KEY)")
