"""Without these tests, a migration could move a table out of the store, or lose a constraint, an option or a TTL."""
import contextlib
import io
from datetime import datetime

import pytest
import sqlalchemy as sa
from alembic import command
from alembic.autogenerate import compare_metadata
from alembic.config import Config
from alembic.operations import Operations
from alembic.runtime.migration import MigrationContext
from alembic.util import CommandError
from conftest import is_stored, run
from sqlalchemy import Column, Integer, String

pytestmark = pytest.mark.filterwarnings("error")


def make_model():
    metadata = sa.MetaData()
    sa.Table("teams", metadata, Column("id", sa.BigInteger, primary_key=True), Column("score", sa.Float, server_default="1.5"),
             Column("price", sa.DECIMAL(20, 2)), Column("uid", sa.Uuid, unique=True), Column("doc", sa.JSON),
             Column("span", sa.Interval), Column("seen", sa.TIMESTAMP, server_default=sa.func.now()), Column("opens", sa.Time),
             Column("ok", sa.Boolean, server_default=sa.false()), Column("tags", sa.JSON, ringlet_type="LIST<TEXT>"))
    sa.Table("log", metadata, Column("line", sa.Text, index=True), Column("size", sa.Enum("s", "m", name="size")))
    notes = sa.Table(
        "notes", metadata, Column("team", sa.ForeignKey("teams.id", name="fk"), primary_key=True),
        Column("n", Integer, primary_key=True), Column("title", String(20), nullable=False),
        Column("stars", Integer, server_default="3"), Column("day", String), Column("code", String, unique=True, index=True),
        Column("twice", Integer, sa.Computed("stars * 2", persisted=True)), sa.UniqueConstraint("team", "title", name="uq_title"),
        sa.CheckConstraint("stars < 10"), sa.CheckConstraint(r"title <> '\:title'", name="ck_title"),
        ringlet_clustering=["-n"], ringlet_ttl=100000)
    sa.Index("by_stars", notes.c.stars.desc(), notes.c.day)
    sa.Index("one_title", sa.func.lower(notes.c.title), unique=True, sqlite_where=notes.c.stars > 4)
    return metadata


@contextlib.contextmanager
def migrate(engine):
    with engine.connect() as connection:
        context = MigrationContext.configure(connection)
        with context.begin_transaction():
            yield Operations(context)


def get_differences(engine, metadata):
    with engine.connect() as connection:
        return compare_metadata(MigrationContext.configure(connection, opts={"compare_server_default": True}), metadata)


def describe(engine):
    engine.dispose()
    return (sorted(run(engine, "SELECT sql FROM ringlet_definition('notes')")),
            sorted(run(engine, "SELECT sql FROM ringlet_indexes('notes') WHERE origin = 'c'")),
            run(engine, "SELECT *, ringlet_ttl > 1000 FROM notes WHERE team = 1"))


@pytest.fixture
def notes(engine):
    make_model().create_all(engine)
    run(engine, "INSERT INTO notes(team, n, title, stars, day, ringlet_ttl) VALUES (1, 1, 'a', NULL, '2026-01-02 03:04', 0), "
                "(1, 2, 'b', 5, NULL, 900), (1, 3, 'c', 1, NULL, NULL)")
    return engine


def test_autogenerate_and_upgrade(engine, tmp_path):
    config = Config(tmp_path / "alembic.ini")
    command.init(config, str(tmp_path / "migrations"))
    script = tmp_path / "migrations/env.py"
    script.write_text(script.read_text().replace("fileConfig(config.config_file_name)", "pass")
                      .replace("target_metadata = None", "target_metadata = config.attributes['model']"))
    config = Config(tmp_path / "alembic.ini", attributes={"model": make_model()})
    config.set_main_option("sqlalchemy.url", str(engine.url).replace("%", "%%"))

    command.revision(config, autogenerate=True, rev_id="one")
    command.upgrade(config, "head")
    assert get_differences(engine, config.attributes["model"]) == []
    assert is_stored(engine, "alembic_version") and is_stored(engine, "log")
    assert sa.inspect(engine).get_table_options("notes") == {"ringlet_clustering": ["-n"], "ringlet_ttl": 100000}

    teams = config.attributes["model"].tables["teams"]
    teams.append_column(Column("made", sa.DateTime, server_default=sa.func.now(), nullable=False, index=True))
    teams.append_constraint(sa.UniqueConstraint("score", name="uq_score"))
    teams.c.doc.nullable, teams.c.price.type = False, String()
    assert len(get_differences(engine, teams.metadata)) == 5
    command.revision(config, autogenerate=True, rev_id="two")

    def crash(connection, cursor, statement, *_):
        if statement.startswith("UPDATE alembic_version"):
            raise InterruptedError

    # A revision whose commit is not confirmed must not run twice.
    sa.event.listen(sa.Engine, "before_cursor_execute", crash)
    with pytest.raises(InterruptedError):
        command.upgrade(config, "head")
    sa.event.remove(sa.Engine, "before_cursor_execute", crash)
    with pytest.raises(CommandError, match="interrupted in COMMIT"):
        command.upgrade(config, "head")
    command.stamp(config, "two", purge=True)
    command.upgrade(config, "head")
    assert get_differences(engine, teams.metadata) == []

    command.downgrade(config, "one")
    assert get_differences(engine, make_model()) == []
    command.downgrade(config, "base")
    assert sa.inspect(engine).get_table_names() == ["alembic_version"]


@pytest.mark.parametrize("copies", [False, True], ids=["reflected", "copy_from"])
def test_rebuild_keeps_everything(notes, copies):
    before, model = describe(notes), make_model().tables["notes"]
    del model.dialect_options["ringlet"]["ttl"]

    with migrate(notes) as op, op.batch_alter_table("notes", recreate="always", copy_from=model if copies else None):
        pass
    assert describe(notes) == before
    assert [row[-1] for row in before[2]] == [1, 0, None]


def test_batch_changes(notes):
    with migrate(notes) as op:
        with op.batch_alter_table("notes") as batch:
            batch.alter_column("title", new_column_name="Heading")
            batch.alter_column("stars", new_column_name="rank")
            batch.alter_column("n", new_column_name="number")
            batch.alter_column("day", type_=sa.DateTime)
            batch.drop_constraint("fk", type_="foreignkey")
            batch.create_foreign_key("fk2", "teams", ["team"], ["id"])
        op.execute("UPDATE notes SET rank = 6 WHERE number = 2")

    assert is_stored(notes, "notes")
    t = sa.Table("notes", sa.MetaData(), autoload_with=notes)
    assert run(notes, sa.select(t.c.Heading, t.c.twice, t.c.day)) == [("c", 2, None), ("b", 12, None), ("a", None, datetime(2026, 1, 2, 3, 4))]
    for wrong in dict(Heading="a"), dict(Heading="B", rank=5), dict(Heading=":title"), dict(Heading="d", rank=10):
        with pytest.raises(sa.exc.IntegrityError):
            run(notes, t.insert().values(team=1, number=9, **wrong))


def test_plain_operations(notes):
    run(notes, "INSERT INTO log VALUES " + ", ".join(f"('{i}', 's')" for i in range(20)))
    with migrate(notes) as op:
        op.add_column("log", Column("n", Integer, server_default="4", nullable=False))
        op.add_column("log", Column("key", String, unique=True))
        op.add_column("log", Column("team", Integer, sa.ForeignKey("teams.id")))
        op.alter_column("log", "line", type_=Integer, new_column_name="number")
        op.create_check_constraint("positive", "log", "n > 0")
        op.drop_column("log", "size")
        op.rename_table("log", "lines")
        op.drop_constraint("uq_title", "notes")

    assert is_stored(notes, "lines")
    assert run(notes, "SELECT * FROM lines") == [(i, 4, None, None) for i in range(20)]
    for wrong in "key = 'same'", "n = 0":
        with pytest.raises(sa.exc.IntegrityError):
            run(notes, f"UPDATE lines SET {wrong}")
    run(notes, "INSERT INTO notes(team, n, title) VALUES (1, 9, 'a')")


def test_failed_migration_changes_nothing(notes):
    before = describe(notes)
    with pytest.raises(sa.exc.IntegrityError), migrate(notes) as op:
        op.add_column("notes", Column("extra", Integer, server_default="1"))
        op.alter_column("notes", "title", type_=sa.Text)
        op.create_unique_constraint("impossible", "notes", ["extra"])
    assert describe(notes) == before

    # Alembic would omit this constraint without a word.
    with pytest.raises(CommandError, match="no column heading"), migrate(notes) as op, op.batch_alter_table("notes") as batch:
        batch.alter_column("title", new_column_name="heading")
        batch.create_unique_constraint("uq", ["heading"])
    assert sa.inspect(notes).get_table_names() == ["log", "notes", "teams"]


def test_table_of_cql_keeps_its_types(engine):
    keyspace = engine.url.database if engine.url.host else "public"
    run(engine, "CREATE VIRTUAL TABLE first USING ringlet(k INT PRIMARY KEY)")
    for text in "TABLE {}.t (k uuid, c int, s text STATIC, f float, l list<int>, PRIMARY KEY (k, c))", "INDEX by_f ON {}.t (f)":
        run(engine, f"SELECT ringlet_cql('CREATE {text.format(keyspace)}')")

    if not engine.url.host:
        run(engine, "CREATE VIRTUAL TABLE t USING ringlet(public.t)")
        with pytest.raises(CommandError, match="shared table"), migrate(engine) as op:
            op.alter_column("t", "f", nullable=False)
        return

    with migrate(engine) as op:
        op.alter_column("t", "f", nullable=False)
    assert [sql for sql, in run(engine, "SELECT sql FROM ringlet_columns('t')")] == [
        "k UUID NOT NULL", "c int NOT NULL", "s text STATIC", "f float4 NOT NULL", "l list<int>"]
    assert [index["name"] for index in sa.inspect(engine).get_indexes("t")] == ["by_f"]


def test_offline_script_runs_in_sqlite():
    script = io.StringIO()
    op = Operations(MigrationContext.configure(dialect_name="ringlet", opts={"as_sql": True, "output_buffer": script}))
    op.create_table("t", Column("id", Integer, primary_key=True), Column("a", String, index=True))
    op.add_column("t", Column("b", String, server_default="it's"))

    engine = sa.create_engine("ringlet://")
    engine.raw_connection().executescript(script.getvalue())
    assert run(engine, "INSERT INTO t DEFAULT VALUES", "SELECT * FROM t") == [(1, None, "it's")]
    engine.dispose()
