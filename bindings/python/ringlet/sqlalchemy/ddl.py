"""Creates and alters partitioned tables. SQLite's dialect does so for all others."""

import re
from datetime import timedelta
from typing import Any, NoReturn

from sqlalchemy import Column, Table, event, exc
from sqlalchemy.dialects.sqlite.base import SQLiteDDLCompiler, SQLiteExecutionContext
from sqlalchemy.schema import CreateIndex, CreateTable, DropIndex

#: The dialect's options, which have the prefix `ringlet_`, with their defaults.
OPTIONS = [
    (Table, {"partition_key": (), "clustering": (), "ttl": None, "last_write_wins": False, "options": None}),
    (Column, {"type": None}),
]

# In a partitioned table, these names would mean milliseconds, text, or no type at all.
_TYPES = {
    "DATETIME": "DATETIME(6)",
    "TIMESTAMP": "DATETIME(6)",
    "TIME": "TIME(6)",
    "DECIMAL": "NUMERIC",
    "INTEGER": "BIGINT",
    "BINARY": "BLOB",
    "VARBINARY": "BLOB",
}
_SECONDS = {"": 1, "s": 1, "m": 60, "h": 3600, "d": 86400, "w": 604800}

# Alembic's batch mode copies a table to one whose name has this prefix, and at most this length.
_COPY_PREFIX, _COPY_LENGTH = "_alembic_tmp_", 50

_COMMIT_FIRST = "commit first, or in Alembic use op.get_context().autocommit_block()"


def is_partitioned(table: Any) -> bool:
    """Return True for a Table that has one of the dialect's options."""
    return isinstance(table, Table) and any(name.startswith("ringlet_") for name in table.dialect_kwargs)


@event.listens_for(Table, "after_parent_attach")
def _avoid_returning(table: Table, _: Any) -> None:
    # RETURNING cannot show the defaults of a virtual table, so the ORM has to select them.
    if is_partitioned(table):
        table.implicit_returning = False


def get_key(table: Table) -> tuple[list[str], list[tuple[str, bool]]]:
    """Return the names of the partition key, and those of the clustering columns, each with True if it descends."""
    options, unused = table.dialect_options["ringlet"], {column.key: column for column in table.primary_key}

    def take(name: str) -> str:
        key = next((column.key for column in unused.values() if name in (column.key, column.name)), None)
        if key is None:
            raise exc.CompileError(
                f"{table.name}: ringlet_partition_key and ringlet_clustering take lists of distinct columns of the "
                f"primary key, not {name!r}"
            )
        return unused.pop(key).name

    partition = [take(name) for name in options["partition_key"] or list(unused)[:1]]
    clustering = [(take(name.removeprefix("-")), name.startswith("-")) for name in options["clustering"]]
    return partition, clustering + [(column.name, False) for column in unused.values()]


def get_ttl(table: Table) -> int:
    """Return the lifetime of new rows in seconds, or 0 if they do not expire."""
    ttl = table.dialect_options["ringlet"]["ttl"] or 0
    text = str(ttl.total_seconds() if isinstance(ttl, timedelta) else ttl).removesuffix(".0")
    if not re.fullmatch(r"\d+|(\d+[smhdw])+", text):
        raise exc.CompileError(f"{table.name}: ringlet_ttl takes whole seconds or a text such as '30d', not {ttl!r}")
    return sum(int(count) * _SECONDS[unit] for count, unit in re.findall(r"(\d+)(\D?)", text))


def get_declared_type(column: Any, dialect: Any) -> str:
    """Return the type that a column has in a partitioned table."""
    usual = dialect.type_compiler_instance.process(column.type, type_expression=column)
    return str(column.dialect_options["ringlet"]["type"] or _TYPES.get(usual.partition("(")[0], usual))


def _refuse(table: Any, feature: str, remedy: str = "use an ordinary table") -> NoReturn:
    raise exc.CompileError(f"the partitioned table {table.name} cannot have {feature}; {remedy}")


def _quote(value: Any) -> str:
    return "'" + str(value).replace("'", "''") + "'"


class PartitionedCompiler(SQLiteDDLCompiler):
    """Compiles the statements of a partitioned table, and refuses what CQL cannot express."""

    def visit_create_table(self, create: Any, **kw: Any) -> str:
        table, options = create.element, create.element.dialect_options["ringlet"]
        if not table.primary_key:
            _refuse(table, "rows without a primary key", "declare one")
        if table.autoincrement_column is not None or table.dialect_options["sqlite"]["autoincrement"]:
            _refuse(table, "a generated key", "set autoincrement=False and supply the keys, or use a time UUID")
        if table._prefixes:
            _refuse(table, "prefixes")
        for index in table.indexes:
            self.process(CreateIndex(index))  # a wrong index must fail before the table exists

        # The short names of the hidden columns would hide those of an outer table in a subquery.
        values = {"short_names": "no", "ttl": get_ttl(table) or None, **(options["options"] or {})}
        if options["last_write_wins"]:
            values["last_write_wins"] = 1

        arguments = [*map(self.process, create.columns), self.create_table_constraints(table)]
        arguments += [f"{name}={_quote(value)}" for name, value in values.items() if value is not None]
        name = "IF NOT EXISTS " * bool(create.if_not_exists) + self.preparer.format_table(table)
        return f"CREATE VIRTUAL TABLE {name} USING ringlet({', '.join(filter(None, arguments))})"

    def get_column_specification(self, column: Any, **kw: Any) -> str:
        if column.computed is not None or column.unique or column.foreign_keys:
            _refuse(column.table, f"a computed, unique or foreign key column such as {column.name}")

        name = self.preparer.format_column(column) + " "
        usual = self.type_compiler.process(column.type, type_expression=column)
        constraints = super().get_column_specification(column, **kw).removeprefix(name + usual)
        return name + get_declared_type(column, self.dialect) + constraints

    def visit_primary_key_constraint(self, constraint: Any, **kw: Any) -> str:
        (partition, clustering), quote = get_key(constraint.table), self.preparer.quote
        terms = [f"({', '.join(map(quote, partition))})", *(quote(name) + " DESC" * down for name, down in clustering)]
        is_checked = not constraint.table.dialect_options["ringlet"]["last_write_wins"]
        return f"PRIMARY KEY ({', '.join(terms)})" + " ON CONFLICT ABORT" * is_checked

    def visit_unique_constraint(self, constraint: Any, **kw: Any) -> NoReturn:
        _refuse(constraint.table, "a UNIQUE constraint")

    def visit_create_index(self, create: Any, *args: Any, **kw: Any) -> Any:
        index = create.element
        is_of_one_column = len(index.expressions) == 1 and isinstance(index.expressions[0], Column)
        if index.unique or not is_of_one_column or index.dialect_options["sqlite"]["where"] is not None:
            _refuse(index.table, f"the index {index.name}", "index one column, without UNIQUE or WHERE, or use an ordinary table")
        return super().visit_create_index(create, *args, **kw)


class DDLCompiler(SQLiteDDLCompiler):
    def visit_create_table(self, create: Any, **kw: Any) -> str:
        table = create.element
        if table.name.startswith(_COPY_PREFIX) and (is_partitioned(table) or not self.dialect.server_version_info):
            _refuse_rebuild(table)
        if is_partitioned(table):
            return PartitionedCompiler(self.dialect, create, self.schema_translate_map).string
        return super().visit_create_table(create, **kw)

    def get_column_specification(self, column: Any, **kw: Any) -> Any:
        # Only CREATE TABLE passes first_pk. The table of Alembic's ADD COLUMN has no options.
        if "first_pk" in kw and column.dialect_options["ringlet"]["type"]:
            raise exc.CompileError("ringlet_type needs a partitioned table; give the table a ringlet_partition_key")
        return super().get_column_specification(column, **kw)

    def visit_foreign_key_constraint(self, constraint: Any, **kw: Any) -> Any:
        if is_partitioned(constraint.referred_table):
            _refuse(constraint.referred_table, f"a foreign key from {constraint.table.name}", "use a plain column")
        return super().visit_foreign_key_constraint(constraint, **kw)


def _refuse_rebuild(copy: Table) -> NoReturn:
    raise exc.CompileError(
        f"batch mode cannot rebuild {copy.name.removeprefix(_COPY_PREFIX)}, because that is safe only for a table that "
        "is known to be ordinary. In a partitioned table, add, drop and rename columns with recreate='never', and "
        "otherwise copy and switch. To use --sql for an ordinary table, give Alembic the URL sqlite://"
    )


class ExecutionContext(SQLiteExecutionContext):
    """Asks the database for the kind of a table that is being altered, because a migration has only its name."""

    def pre_exec(self) -> None:
        if not self.isddl:
            return
        change, connection = self.compiled.statement, self.root_connection
        translations = self.execution_options.get("schema_translate_map") or {}
        is_in_shared_transaction = connection.connection.in_transaction and bool(connection.engine.url.host)

        def is_stored(name: str, schema: Any) -> bool:
            return bool(self.dialect.describe(connection, "columns", name, translations.get(schema, schema)))

        if isinstance(change, CreateTable) and change.element.name.startswith(_COPY_PREFIX):
            copy = change.element
            for name in self.dialect.get_table_names(connection, connection.schema_for_object(copy)):
                if (_COPY_PREFIX + name)[:_COPY_LENGTH].lower() == copy.name.lower() and is_stored(name, copy.schema):
                    _refuse_rebuild(copy)

        # The table would remain without its index, and a second create_all() would succeed.
        if isinstance(change, CreateTable) and change.element.indexes and is_partitioned(change.element):
            if is_in_shared_transaction:
                _refuse(change.element, "a new index in a transaction", _COMMIT_FIRST)

        # SQLite cannot index or alter a virtual table. Alembic's forms of ALTER TABLE have a table_name.
        if isinstance(change, (CreateIndex, DropIndex)) and change.element.table is not None:
            needs_function = is_stored(change.element.table.name, change.element.table.schema)
        else:
            needs_function = hasattr(change, "table_name") and is_stored(change.table_name, change.schema)

        if needs_function and is_in_shared_transaction:
            raise exc.CompileError(f"a table in a cluster cannot be altered or indexed in a transaction; {_COMMIT_FIRST}")
        if needs_function:
            compiled = PartitionedCompiler(self.dialect, change, translations or None, bool(translations))
            self.statement = f"SELECT 1 WHERE ringlet_alter({_quote(compiled)})"  # it leaves no row to fetch
