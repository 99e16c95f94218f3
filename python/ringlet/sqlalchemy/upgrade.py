"""Recognizes and converts the databases of release 0.5.0, whose dialect made every table a partitioned one."""

import contextlib
from pathlib import Path
from typing import Any, Collection

import sqlalchemy as sa

from ringlet.sqlalchemy import ddl
from ringlet.sqlalchemy.reflection import NOT_INTERNAL, list_default_schemas

_HIDDEN_KEY = {"ringlet_partition", "ringlet_order"}  # the key of a table that had declared none
_BATCH_ROWS = 200


def refuse_old_database(connection: Any) -> None:
    """Raise InvalidRequestError if the dialect of release 0.5.0 has created the database."""

    def has_table(schema: str, pattern: str) -> bool:
        query = f"SELECT 1 FROM {schema}.sqlite_master WHERE sql GLOB ? AND {NOT_INTERNAL}"
        return bool(connection.exec_driver_sql(query, (pattern,)).all())

    # That dialect gave every table these two options. A file keeps its spelling of them. A cluster does not, but there
    # the release had no ordinary tables.
    is_old = has_table("main", "CREATE VIRTUAL*allow_filtering='1', short_names='no'*")
    if not is_old and not has_table("main", "CREATE TABLE*"):
        is_old = has_table(list_default_schemas(connection)[-1], "CREATE VIRTUAL*allow_filtering=1, short_names='no'*")

    if is_old:
        raise sa.exc.InvalidRequestError(
            "this database is from Ringlet 0.5.0, which stored every model in a partitioned table. Its rows are intact. "
            "Stop its writers, and copy it with ringlet.sqlalchemy.convert(metadata, OLD_URL, NEW_URL), as described "
            "under Upgrade from 0.5.0 in docs/sqlalchemy.md"
        )


def _choose_model(old: Any, metadata: sa.MetaData, skip: Collection[str], reader: Any) -> sa.Table:
    """Return the table that receives the rows of `old`. Raises ValueError if some of its data would be lost."""
    names = [column.name for column in old.c if column.name not in _HIDDEN_KEY]
    model = metadata.tables.get(old.name)

    # The tables of Alembic and of pandas have no models.
    if model is None and (old.name == "alembic_version" or len(names) < len(old.c)):
        columns = [sa.Column(c.name, c.type, primary_key=c.primary_key, nullable=c.nullable) for c in old.c[tuple(names)]]
        indexes = [sa.Index(index.name, *index.columns.keys(), unique=index.unique) for index in old.indexes]
        model = sa.Table(old.name, sa.MetaData(), *columns, *indexes)

    if model is None:
        raise ValueError(f"{old.name} has no model; add one to the metadata, or list the name in skip=")
    if missing := set(names) - {column.name for column in model.c}:
        raise ValueError(f"the model of {old.name} lacks the column {min(missing)}; drop it after the conversion")

    # Reflection omits the indexes of expressions.
    stored = reader.exec_driver_sql("SELECT name FROM ringlet_indexes(?) WHERE origin = 'c'", (old.name,)).scalars()
    index_names = {*stored, *(index.name for index in old.indexes)}
    if missing := index_names - {each.name for each in model.indexes | model.constraints} - set(skip):
        raise ValueError(f"the model of {old.name} lacks the index {min(missing)}; add it, or list the name in skip=")
    if ddl.is_partitioned(model) and {c.name for c in old.primary_key} - {c.name for c in model.primary_key}:
        raise ValueError(f"the partitioned model of {old.name} has another primary key, which could merge rows")
    return model


def _respell(column: Any) -> Any:
    """Return an expression for the text that SQLAlchemy stores in an ordinary table, which compares it as text."""
    text = sa.type_coerce(column, sa.Text)
    if isinstance(column.type, (sa.DateTime, sa.Time)):
        return sa.case((text.contains("."), text), else_=text + ".000000")
    if isinstance(column.type, sa.Uuid):
        return sa.func.replace(text, "-", "")
    return column


def _check_texts(reader: Any, old: Any, model: sa.Table) -> None:
    """Raise ValueError if the numeric affinity of the types UUID and JSON would change a value."""
    for column in model.c:
        kind = column.type.compile(reader.dialect)
        if kind not in ("UUID", "JSON") or column.name not in old.c or ddl.is_partitioned(model):
            continue

        text = sa.cast(_respell(old.c[column.name]), sa.Text).collate("BINARY")
        number = sa.cast(text, sa.NUMERIC)
        if found := reader.execute(sa.select(text).where(number == text, sa.cast(number, sa.Text) != text)).first():
            remedy = "the type Uuid" if kind == "UUID" else "a TypeDecorator of Text"
            raise ValueError(f"SQLite would store {found[0]} in {old.name}.{column.name} as another number; use {remedy}")


def _check_constraints(reader: Any, old: Any, model: sa.Table, statement: str) -> None:
    """Raise ValueError if the model, whose CREATE TABLE is `statement`, has fewer constraints of some kind than `old`."""
    definition = reader.exec_driver_sql("SELECT sql FROM ringlet_as_ordinary(?)", (old.name,)).scalar() or ""
    lacking = [kind for kind in ("UNIQUE", "CHECK", "GENERATED") if definition.count(kind) > statement.count(kind)]
    lacking += {each.name for each in old.indexes if each.unique} & {each.name for each in model.indexes if not each.unique}
    if lacking:
        raise ValueError(
            f"the model of {old.name} lacks a constraint ({lacking[0]}) of the table ({definition}); "
            f"add it, or list '{old.name}.constraints' in skip="
        )


def _copy_rows(reader: Any, old: Any, writer: Any, model: sa.Table) -> int:
    values = {c.name: old.c[c.name] for c in model.c if c.name in old.c and c.computed is None}
    if ddl.is_partitioned(old) and ddl.is_partitioned(model):
        values["ringlet_ttl"] = sa.literal_column("coalesce(ringlet_ttl, 0)")
    elif ddl.is_partitioned(old):
        values = {name: _respell(column) for name, column in values.items()}

    # The values bypass SQLAlchemy's types, which could round them.
    rows = reader.execute(sa.select(*(sa.type_coerce(value, sa.types.NULLTYPE) for value in values.values())))
    insert, count = sa.table(model.name, *map(sa.column, values)).insert(), 0
    for batch in rows.partitions(_BATCH_ROWS):
        writer.execute(insert, [dict(zip(values, row)) for row in batch])
        writer.commit()
        count += len(batch)

    last_key = reader.exec_driver_sql("SELECT CAST(last_key AS INT) FROM ringlet_as_ordinary(?)", (old.name,)).scalar()
    if last_key and model.dialect_options["sqlite"]["autoincrement"]:
        stored = writer.exec_driver_sql("DELETE FROM sqlite_sequence WHERE name = ? RETURNING seq", (model.name,)).scalar()
        writer.exec_driver_sql("INSERT INTO sqlite_sequence VALUES (?, ?)", (model.name, max(last_key, stored or 0)))
        writer.commit()
    return count


def _make_read_only(url: sa.URL) -> sa.URL:
    """Only a reader can open a store whose tables have the constraints of release 0.5.0."""
    if url.host or "host" in url.query or not url.database:
        return url
    name = url.database if "uri" in url.query else Path(url.database).resolve().as_uri()
    return url.set(database=name).update_query_dict({"mode": "ro", "uri": "true"})


def convert(metadata: sa.MetaData, old_url: Any, new_url: Any, skip: Collection[str] = ()) -> dict[str, int]:
    """Copy a database of release 0.5.0 to an empty one, and return the number of rows of each table.

    `metadata` defines the new tables. The objects named in `skip` are left behind. The old database keeps its rows, and
    must have no writers. After an error or a crash, delete the new database and call the function again.

    Raises ValueError, before it writes anything, if the new database has tables or if the models cannot hold all data.
    """
    with contextlib.ExitStack() as stack:
        source, target = (sa.create_engine(url, poolclass=sa.NullPool) for url in (_make_read_only(sa.make_url(old_url)), new_url))
        source.dialect.is_converting = True  # type: ignore[attr-defined]
        reader, writer = stack.enter_context(source.connect()), stack.enter_context(target.connect())

        found = sa.MetaData()
        found.reflect(reader, views=True, resolve_fks=False, only=lambda name, _: name not in skip)
        if not found.tables or sa.inspect(writer).get_table_names():
            raise ValueError("the old database must have tables, and the new one must have none")
        models = {old: _choose_model(old, metadata, skip, reader) for old in found.tables.values()}

        for old, model in models.items():
            _check_texts(reader, old, model)
            statement = sa.schema.CreateTable(model).compile(writer)  # a refusal must leave the new database empty
            if old.name + ".constraints" not in skip:
                _check_constraints(reader, old, model, str(statement))
        for model in models.values():
            model.create(writer)
            writer.commit()
        return {old.name: _copy_rows(reader, old, writer, model) for old, model in models.items()}
