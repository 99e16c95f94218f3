"""Without these tests, a migration could drop a partitioned table or make it an ordinary one."""
import contextlib
import io
from datetime import datetime, timedelta

import pytest
import sqlalchemy as sa
from alembic import command
from alembic.autogenerate import compare_metadata
from alembic.config import Config
from alembic.operations import Operations
from alembic.runtime.migration import MigrationContext
from alembic.util import CommandError
from conftest import CASSANDRA, is_partitioned, run
from sqlalchemy import Column, Integer, String

pytestmark = pytest.mark.filterwarnings("error")


def make_model(**options):
    metadata = sa.MetaData()
    sa.Table("teams", metadata, Column("id", Integer, primary_key=True), Column("name", String))
    sa.Table("notes", metadata, Column("team", Integer, primary_key=True), Column("n", Integer, primary_key=True),
             Column("title", String(20), index=True), Column("score", sa.Float, server_default="1.5"),
             Column("price", sa.DECIMAL(20, 2)), Column("uid", sa.Uuid), Column("span", sa.Interval), Column("opens", sa.Time),
             Column("seen", sa.TIMESTAMP, server_default=sa.func.now()), Column("tags", sa.JSON, ringlet_type="LIST<TEXT>"),
             **{"ringlet_clustering": ["-n"], "ringlet_ttl": timedelta(days=1), **options})
    return metadata


def make_ordinary_notes():
    return sa.Table("notes", sa.MetaData(), Column("team", Integer, primary_key=True), Column("n", Integer, primary_key=True))


@contextlib.contextmanager
def migrate(engine):
    with engine.begin() as connection:
        yield Operations(MigrationContext.configure(connection))


def get_differences(engine, metadata):
    with engine.connect() as connection:
        options = {"compare_server_default": True, "include_schemas": True}
        return compare_metadata(MigrationContext.configure(connection, opts=options), metadata)


@pytest.fixture
def notes(engine):
    make_model().create_all(engine)
    run(engine, "INSERT INTO notes(team, n, title) VALUES (1, 1, 'a')")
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
    assert [is_partitioned(engine, name) for name in ("alembic_version", "teams", "notes")] == [False, False, True]

    for table in config.attributes["model"].tables.values():
        table.append_column(Column("made", sa.DateTime, index=True))
    command.revision(config, autogenerate=True, rev_id="two")
    command.upgrade(config, "head")
    assert get_differences(engine, table.metadata) == []
    assert run(engine, table.insert().values(team=1, n=1, made=datetime.max), sa.select(table.c.made)) == [(datetime.max,)]

    command.downgrade(config, "one")
    assert get_differences(engine, make_model()) == []
    command.downgrade(config, "base")
    assert sa.inspect(engine).get_table_names() == ["alembic_version"]


def test_autogenerate_keeps_partitioned_tables(notes):
    assert [(kind, table.name) for kind, table in get_differences(notes, sa.MetaData())] == [("remove_table", "teams")]

    teams = sa.Table("teams", sa.MetaData(), Column("id", Integer, primary_key=True), ringlet_ttl=5)
    for model in make_ordinary_notes().metadata, teams.metadata, make_model(ringlet_ttl="2d"), make_model(ringlet_clustering=[]):
        with pytest.raises(CommandError, match="but its model is"):
            get_differences(notes, model)


def test_batch_mode(notes):
    score = "score" if CASSANDRA else "stars"  # Cassandra can rename only the columns of a key.
    for name, options in (("notes", {}), ("NOTES", {}), ("notes", {"copy_from": make_ordinary_notes()}),
                          ("teams", {"table_kwargs": {"ringlet_ttl": 5}})):
        with pytest.raises(sa.exc.CompileError, match="cannot rebuild"), migrate(notes) as op:
            with op.batch_alter_table(name, recreate="always", **options):
                pass

    with migrate(notes) as op:
        with op.batch_alter_table("notes", recreate="never") as batch:
            if not CASSANDRA:
                batch.alter_column("score", new_column_name=score)
            batch.drop_column("price")
        with op.batch_alter_table("teams") as batch:
            batch.create_unique_constraint("one_name", ["name"])

    assert sa.inspect(notes).get_table_names() == ["notes", "teams"]
    assert run(notes, f"SELECT title, {score}, ringlet_ttl > 0 FROM notes") == [("a", 1.5, 1)]


def test_only_an_embedded_table_is_renamed(notes):
    is_cluster = bool(notes.url.host)
    with pytest.raises(sa.exc.OperationalError, match="switch") if is_cluster else contextlib.nullcontext(), migrate(notes) as op:
        op.rename_table("notes", "memos")
    assert is_partitioned(notes, "notes" if is_cluster else "memos")


def test_change_after_a_write(notes):
    with notes.connect() as connection:
        context = MigrationContext.configure(connection, opts={"transactional_ddl": True})
        with context.begin_transaction():
            op = Operations(context)
            op.execute("INSERT INTO teams VALUES (1, 'a')")
            if notes.url.host:
                with pytest.raises(sa.exc.CompileError, match="autocommit_block"):
                    op.drop_column("notes", "price")
            with context.autocommit_block() if notes.url.host else contextlib.nullcontext():
                op.drop_column("notes", "price")
    assert run(notes, "SELECT name FROM teams UNION ALL SELECT name FROM ringlet_columns('notes') WHERE name = 'price'") == [("a",)]


def test_explicit_move_to_an_ordinary_table(notes):
    with notes.connect() as connection:
        context = MigrationContext.configure(connection, opts={"transactional_ddl": True})
        with context.begin_transaction():
            op = Operations(context)
            op.execute("INSERT INTO teams SELECT team, title FROM notes")
            with context.autocommit_block():
                op.drop_table("notes")
            op.rename_table("teams", "notes")
    assert run(notes, "SELECT * FROM notes") == [(1, "a")]


def test_refused_operations(notes):
    for change in (lambda op: op.add_column("notes", Column("code", String, unique=True)),
                   lambda op: op.create_index("one_title", "notes", ["title"], unique=True),
                   lambda op: op.create_index("two", "notes", ["title", "score"]),
                   lambda op: op.add_column("notes", Column("twice", Integer, sa.Computed("n * 2"))),
                   lambda op: op.add_column("notes", Column("stars", Integer, server_default="3")),
                   lambda op: op.alter_column("notes", "title", type_=Integer)):
        with pytest.raises((sa.exc.CompileError, sa.exc.OperationalError)), migrate(notes) as op:
            change(op)
    assert get_differences(notes, make_model()) == []


def test_offline_script_cannot_rebuild():
    op = Operations(MigrationContext.configure(url="ringlet://", opts={"as_sql": True, "output_buffer": io.StringIO()}))
    with pytest.raises(sa.exc.CompileError, match="cannot rebuild"):
        with op.batch_alter_table("notes", recreate="always", copy_from=make_ordinary_notes()):
            pass
