"""Tests URLs, rights, the two kinds of table, and pandas."""
import enum
import os
import re
import subprocess
import uuid
from concurrent.futures import ThreadPoolExecutor
from datetime import date, datetime, time, timedelta
from decimal import Decimal
from pathlib import Path

import pandas
import pytest
import ringlet
import sqlalchemy as sa
from conftest import create_keyspace, is_partitioned, run
from sqlalchemy import Column, Integer, String, func, insert, select
from sqlalchemy.dialects import sqlite
from sqlalchemy.ext.automap import automap_base
from sqlalchemy.orm import DeclarativeBase, Session

Size = enum.Enum("Size", "small large")


class Base(DeclarativeBase):
    pass


class User(Base):
    __tablename__ = "users"
    id = Column(sa.BigInteger().with_variant(Integer, "sqlite"), primary_key=True)
    name = Column(String(20), unique=True)
    visits = Column(Integer, sa.CheckConstraint("visits >= 0"), server_default="3")
    double = Column(Integer, sa.Computed("visits * 2"))
    seen = Column(sa.DateTime)


class Visit(Base):
    __tablename__ = "visits"
    __table_args__ = {"ringlet_clustering": ["-at"]}
    user = Column(Integer, primary_key=True)
    at = Column(sa.DateTime, primary_key=True)
    page = Column(String, server_default="/", index=True)


NOON = datetime(2026, 1, 2, 12)


@pytest.fixture
def shop(engine):
    Base.metadata.create_all(engine)
    run(engine, insert(User).values([{"name": "ann"}, {"name": "bob"}]))
    return engine


@pytest.fixture
def embedded(tmp_path):
    engine = sa.create_engine(f"ringlet:///{tmp_path}/app.db?admin=1")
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
        t = sa.Table("t", sa.MetaData(), Column("id", Integer, primary_key=True, autoincrement=False), Column("x", kind),
                     ringlet_partition_key=["id"])
        engine = sa.create_engine(url)
        t.create(engine)
        seen = [run(engine, insert(t).values([{"id": i, "x": x} for i, x in enumerate(VALUES[kind])]).returning(t))]
        seen.append(run(engine, select(t).order_by(t.c.x)))

        grouped = select(func.max(t.c.x).label("x")).group_by(t.c.id).subquery()
        for value in (sa.literal(value, kind) for value in VALUES[kind]):
            for x in t.c.x, func.coalesce(t.c.x, t.c.x), grouped.c.x:
                tests = x == value, x != value, x > value, x <= value, x.in_([value]), x.between(value, value)
                seen.append([len(run(engine, select(x).where(test))) for test in tests])

        o = sa.Table("o", t.metadata, Column("id", Integer), Column("x", kind))
        o.create(engine)
        run(engine, insert(o).values([{"id": i, "x": x} for i, x in enumerate(VALUES[kind])]))
        for combine in sa.union, sa.intersect, sa.except_:
            seen += [run(engine, combine(select(a.c.x), select(b.c.x)).order_by("x")) for a, b in ((o, t), (t, o), (o, grouped))]
        for copy in (insert(o).from_select(["id", "x"], select(t)), o.update().values(x=t.c.x).where(o.c.id == t.c.id),
                     o.update().values(x=select(t.c.x).where(t.c.id == o.c.id).scalar_subquery())):
            seen.append(run(engine, copy, "SELECT x FROM o ORDER BY id"))
        engine.dispose()
        return seen

    assert observe("ringlet://") == observe("sqlite://")


def test_ordinary_models_are_those_of_sqlite(shop):
    control = sa.create_engine("sqlite://")
    Base.metadata.create_all(control)
    definition = "SELECT sql FROM sqlite_master WHERE name = 'users'"
    assert run(shop, definition) == run(control, definition)
    control.dispose()

    upsert = sqlite.insert(User).values(name="bob").on_conflict_do_update(set_={"visits": 4})
    assert run(shop, upsert.returning(User.id, User.double)) == [(2, 8)]


def test_reflection_is_that_of_sqlite(engine):
    def observe(engine):
        with engine.connect() as connection:
            connection.connection.executescript("""
                CREATE TABLE a(id INTEGER PRIMARY KEY AUTOINCREMENT, n INT CHECK (n > 0), m INT AS (n + 1), UNIQUE (n));
                CREATE TABLE "B b"(k TEXT PRIMARY KEY, a INT REFERENCES a ON DELETE CASCADE) WITHOUT ROWID;
                CREATE INDEX i ON "B b"(a) ; CREATE VIEW v AS SELECT n FROM a; CREATE TEMP TABLE t(x);
                CREATE VIRTUAL TABLE words USING fts5(x)""")
            inspector, everything = sa.inspect(connection), dict(kind=sa.engine.ObjectKind.ANY, scope=sa.engine.ObjectScope.ANY)
            parts = "columns pk_constraint foreign_keys indexes unique_constraints check_constraints table_options".split()
            found = [getattr(inspector, "get_multi_" + part)(**everything) for part in parts]
            with pytest.raises(sa.exc.NoSuchTableError):
                inspector.get_columns("missing")
            return re.sub(r" at 0x\w+", "", repr(found)), inspector.get_schema_names(), inspector.has_table("a", "missing")

    assert observe(engine) == observe(sa.create_engine("sqlite://", poolclass=sa.NullPool))


def test_concurrent_sessions(shop):
    def visit(n):
        with Session(shop) as session, session.begin():
            session.add_all([User(name=str(n)), Visit(user=n, at=NOON)])
        run(shop, insert(Visit).values(user=n, at=datetime.min), sa.update(User).filter_by(id=1).values(visits=User.visits + 1))

    with ThreadPoolExecutor(4) as threads:
        list(threads.map(visit, range(20)))
    assert run(shop, select(func.max(User.visits), select(func.count(Visit.at)).scalar_subquery())) == [(23, 40)]


def test_partitioned_model(shop):
    Base.metadata.create_all(shop)
    with Session(shop) as session:
        visits = [Visit(user=1, at=NOON + timedelta(microseconds=i)) for i in range(3)]
        session.add_all(visits)
        session.flush()
        assert visits[0].page == "/"
        session.commit()

        visits[0].page = "/tea"
        session.delete(visits[1])
        session.commit()

    run(shop, sa.update(User).values(seen=NOON))
    for same_time in User.seen == Visit.at, Visit.at == User.seen, User.seen.in_(select(func.min(Visit.at))) & (Visit.page > "/"):
        assert run(shop, select(User.name, Visit.page).where(User.id == Visit.user, same_time)) == [("ann", "/tea")]
    with pytest.raises(sa.exc.IntegrityError):
        run(shop, insert(Visit).values(user=1, at=NOON))
    with pytest.raises(sa.exc.CompileError, match="cannot lock"):
        run(shop, select(Visit).with_for_update())

    assert is_partitioned(shop, "visits") and sa.inspect(shop).get_table_names() == ["users", "visits"]
    Base.metadata.drop_all(shop)
    assert sa.inspect(shop).get_table_names() == []


def test_partitioned_writes_do_not_wait_for_the_lock(cluster):
    engine = sa.create_engine(create_keyspace(cluster) + "?timeout=0")
    Base.metadata.create_all(engine)
    with engine.connect() as holder:
        holder.exec_driver_sql("BEGIN IMMEDIATE")
        for write in insert(Visit).values(user=1, at=NOON), sa.update(Visit).values(page="/tea"), sa.delete(Visit):
            run(engine, write)
        with pytest.raises(sa.exc.OperationalError, match="locked"):
            run(engine, insert(User))
    engine.dispose()


def test_refused_definitions(engine):
    def key():
        return Column("k", String, primary_key=True)

    for items in ([], [Column("k", Integer, primary_key=True)], [key(), sa.UniqueConstraint("x")],
                  [key(), Column("y", Integer, sa.Computed("x"))], [key(), sa.ForeignKeyConstraint(["x"], ["t.k"])],
                  [key(), sa.Index("i", "x", unique=True)], [key(), sa.Index("i", "x", "k")], [key(), sa.Index("i", sa.text("-x"))],
                  [key(), sa.Index("i", "x", sqlite_where=sa.text("x"))]):
        with pytest.raises(sa.exc.CompileError, match="partitioned table t cannot have"):
            sa.Table("t", sa.MetaData(), Column("x", Integer), *items, ringlet_ttl=5).create(engine)

    with pytest.raises(sa.exc.OperationalError, match="ordinary table"):
        sa.Table("t", sa.MetaData(), Column("x", String), key(), sa.CheckConstraint("x < k"), ringlet_ttl=5).create(engine)

    if engine.url.host:
        with pytest.raises(sa.exc.CompileError, match="commit first"):
            run(engine, "BEGIN", sa.schema.CreateTable(Visit.__table__))

    for column in Column("x", sa.ForeignKey(Visit.user)), Column("x", sa.JSON, ringlet_type="SET<INT>"):
        with pytest.raises(sa.exc.CompileError, match="partitioned table"):
            sa.Table("t", sa.MetaData(), column).create(engine)
    assert sa.inspect(engine).get_table_names() == []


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

    wrong = sa.Table("u", sa.MetaData(), Column("a", String, primary_key=True), ringlet_partition_key=["b"])
    with pytest.raises(sa.exc.CompileError, match="columns of the primary key"):
        wrong.create(engine)


def test_tables_of_sql_and_cql(embedded):
    run(embedded, "CREATE VIRTUAL TABLE items USING ringlet(id INT PRIMARY KEY, price DECIMAL(10,2), n INT DEFAULT 7)",
        "CREATE TABLE plain(id INTEGER PRIMARY KEY, x TEXT NOT NULL)")
    run(embedded, "SELECT ringlet_cql('CREATE TABLE public.v (id uuid PRIMARY KEY, at timestamp, opens time, big varint)')")
    run(embedded, "CREATE VIRTUAL TABLE visits USING ringlet(public.v)")

    base = automap_base()
    base.prepare(autoload_with=embedded)
    assert sorted(base.metadata.tables) == ["items", "plain", "visits"]
    Visit, Item = base.classes.visits, base.classes["items"]

    with Session(embedded) as session:
        visits = [Visit(id=uuid.UUID(int=i, version=4), at=datetime(2026, 12, 1, i), opens=time(i), big="1") for i in range(4)]
        others = [Item(id=1, price=Decimal("2.55")), base.classes.plain(x="x")]
        session.add_all(visits + others)
        session.commit()
        assert (visits[1].at.replace(tzinfo=None), others[0].price, others[0].n, others[1].id) == (datetime(2026, 12, 1, 1), Decimal("2.55"), 7, 1)

        for column in Visit.id, Visit.at, Visit.opens:
            value = getattr(visits[1], column.key)
            inner = select(func.max(column).label("x")).group_by(Visit.id).subquery()
            for x in func.coalesce(column, column), inner.c.x:
                tests = x == value, x != value, x > value, x >= value, x.in_([value]), x.between(value, value)
                assert [len(session.execute(select(x).where(test)).all()) for test in tests] == [1, 3, 2, 3, 1, 1], x


def test_pandas(engine):
    frame = pandas.DataFrame({
        "n": range(3000), "Mixed Case": [0.1, None, 3.0] * 1000, "ttl": ["a", None, ""] * 1000, "ok": [True, False] * 1500,
        "at": pandas.date_range("2026-01-01", periods=3000, freq="500ms", unit="us")})
    for if_exists in "fail", "replace":
        assert frame.to_sql("My Frame", engine, if_exists=if_exists) == 3000
    assert not is_partitioned(engine, "My Frame")
    pandas.testing.assert_frame_equal(pandas.read_sql("My Frame", engine, index_col="index").rename_axis(None), frame)

    Base.metadata.create_all(engine)
    visits = pandas.DataFrame({"user": 1, "at": frame["at"][9::-1].values, "page": "/"})
    assert visits.to_sql("visits", engine, if_exists="append", index=False) == 10
    pandas.testing.assert_frame_equal(pandas.read_sql("visits", engine), visits)
    assert is_partitioned(engine, "visits")


def test_urls():
    def get_target(url):
        engine = sa.create_engine(url)
        (target,), options = engine.dialect.create_connect_args(engine.url)
        return target, options["timeout"]

    assert get_target("ringlet:////tmp/app.db?timeout=2") == ("/tmp/app.db", 2)
    assert get_target("ringlet://a,b:7000/shop?timeout=2&secret_file=/a+b") == ("http://a:7000,b:7000/shop?secret_file=%2Fa%20b&admin=0", 2)
    assert get_target("ringlet+https://[::1]:1/shop?host=b:2&host=c:3") == ("https://[::1]:1,b:2,c:3/shop?admin=0", 30)
    for url in "ringlet://ann:secret@a/shop", "ringlet://ann@/app.db", "ringlet+cassandra://:secret@a/shop":
        with pytest.raises(sa.exc.ArgumentError, match="USER:PASSWORD"):
            get_target(url)


def test_role(cluster):
    own, other = (sa.create_engine(create_keyspace(cluster), poolclass=sa.NullPool) for _ in range(2))
    run(other, "CREATE TABLE secrets(x)")
    cluster.execute("CREATE ROLE shop WITH PASSWORD = 'a &%41+?#' AND LOGIN = true")
    cluster.execute(f"GRANT ALL ON KEYSPACE {own.url.database} TO shop")
    url = sa.URL.create("ringlet+cassandra", "shop", "a &%41+?#", cluster.contact_points[0], cluster.port, own.url.database)

    engine = sa.create_engine(url, poolclass=sa.NullPool)
    events = sa.Table("events", sa.MetaData(), Column("at", sa.DateTime, primary_key=True), ringlet_ttl="1h")
    for table in events, User.__table__:
        table.create(engine)
    run(engine, insert(events).values(at=NOON), insert(User))
    assert run(own, select(events)) == [(NOON,)] and is_partitioned(engine, "events")
    Visit.__table__.create(sa.create_engine(url.update_query_dict({"extensions": "0"}), poolclass=sa.NullPool))
    assert sa.inspect(engine).get_indexes("visits")

    for wrong, cause in (url.set(password="wrong"), "password"), (url.set(database=other.url.database), "permission"):
        with pytest.raises(sa.exc.DBAPIError, match=cause):
            run(sa.create_engine(wrong), "SELECT * FROM secrets")


@pytest.mark.parametrize("kind", ["memory", "file", "link", "url"])
def test_administrative_functions_need_an_option(kind, cluster, tmp_path):
    url = {"memory": "ringlet://", "url": create_keyspace(cluster)}.get(kind, f"ringlet:///{tmp_path}/a #.db")
    if kind == "link":
        subprocess.run([ringlet.PROGRAM, "db", "link", tmp_path / "a #.db", f"{cluster.url}/linked"], check=True)

    query = "SELECT ringlet_cql('SELECT key FROM system.local')"
    assert "local" in run(sa.create_engine(url + "?admin=1", poolclass=sa.NullPool), query)[0][0]
    with pytest.raises(sa.exc.DBAPIError, match="ringlet_cql"):
        run(sa.create_engine(url, poolclass=sa.NullPool), query)


def test_link(cluster, tmp_path):
    url, link = create_keyspace(cluster), tmp_path / "app.db"
    subprocess.run([ringlet.PROGRAM, "db", "link", link, url.replace("ringlet", "http")], check=True)
    engine = sa.create_engine(f"ringlet:///{link}", poolclass=sa.NullPool)
    Base.metadata.create_all(engine)
    assert sa.inspect(sa.create_engine(url, poolclass=sa.NullPool)).get_table_names() == ["users", "visits"]

    # SQLite itself would give no cause for these errors.
    with pytest.raises(sa.exc.OperationalError, match="partitioned table named visits"):
        run(engine, "CREATE TABLE visits(x)")
    link.write_text("Ringlet link 1\nhttp://127.0.0.1:1/shop\n")
    with pytest.raises(sa.exc.DBAPIError, match="ringlet db link"):
        engine.connect()


def test_documentation(cluster, tmp_path, monkeypatch, capsys):
    page = Path(os.environ["RINGLET_SOURCE"], "docs/sqlalchemy.md").read_text()
    code = "".join(re.findall(r"```python\n(.*?)```", page, re.S))
    monkeypatch.chdir(tmp_path)

    for url in "ringlet:///app.db", create_keyspace(cluster):
        names = {}
        exec(code.replace("ringlet:///app.db", url), names)
        names["engine"].dispose()
        assert capsys.readouterr().out == "".join(re.findall(r"```text\n(.*?)```", page, re.S))
