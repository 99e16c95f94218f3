"""Reflects partitioned tables, as members of the default schema. SQLite's dialect reflects all others."""

import json
import re
from typing import Any, Optional

from sqlalchemy import types
from sqlalchemy.dialects.sqlite.base import JSON
from sqlalchemy.dialects.sqlite.pysqlite import SQLiteDialect_pysqlite
from sqlalchemy.engine import reflection

#: A condition on sqlite_master that excludes the extension's own tables.
NOT_INTERNAL = (
    "name <> 'ringlet_owned_tables' AND sql NOT GLOB 'CREATE VIRTUAL TABLE ringlet_* USING ringlet_*' "
    "AND sql NOT GLOB '*_columns\"(position INTEGER PRIMARY KEY, name TEXT NOT NULL, type TEXT NOT NULL)'"
)

# The types that SQLite's rules would misjudge, by the pattern of their declaration. The first match counts.
_TYPES = {
    r"DATETIME\b|TIMESTAMP\b": types.DATETIME,
    r"TIME\b": types.TIME,
    r"(TIME)?UUID$": types.Uuid,
    r"COUNTER$": types.BIGINT,
    r"FLOAT\[": types.BLOB,
    r".*<": JSON,
    r"(VARINT|DECIMAL)$|DECIMAL\((1[6-9]|[2-9]\d|\d{3})": types.TEXT,
    r"(?!BLOB|BOOL|DATE|DEC|DOUB|FLOAT|.*INT|JSON|NUM|N?(VAR)?CHAR|REAL)": types.TEXT,
}


def list_default_schemas(connection: Any) -> list[str]:
    """Return `main`, followed by `partitioned` if the database is replicated."""
    return [row[1] for row in connection.exec_driver_sql("PRAGMA database_list") if row[1] in ("main", "partitioned")]


class ReflectingDialect(SQLiteDialect_pysqlite):
    @reflection.cache
    def describe(self, connection: Any, function: str, table: str, schema: Optional[str], **kw: Any) -> Any:
        """Return the rows of ringlet_columns, ringlet_definition or ringlet_indexes. An ordinary table has none."""
        return connection.exec_driver_sql(f"SELECT * FROM ringlet_{function}(?, ?)", (table, schema)).all()

    # SQLite's dialect looks only in main and temp. These methods make it find the attached database `partitioned`.

    def get_schema_names(self, connection: Any, **kw: Any) -> Any:
        names = super().get_schema_names(connection, **kw)
        return [name for name in names if name not in ("partitioned", "ringlet_transaction")]

    def _sqlite_main_query(self, *arguments: Any) -> Any:
        return f"{super()._sqlite_main_query(*arguments).removesuffix('ORDER BY name')} AND {NOT_INTERNAL} ORDER BY name"

    def get_table_names(self, connection: Any, schema: Any = None, *args: Any, **kw: Any) -> Any:
        list_names, schemas = super().get_table_names, [schema] if schema else list_default_schemas(connection)
        return sorted(name for each in schemas for name in list_names(connection, each, *args, **kw))

    def _get_table_pragma(self, connection: Any, pragma: str, table_name: str, schema: Any = None) -> Any:
        rows = super()._get_table_pragma(connection, pragma, table_name, schema)
        if rows or schema or "partitioned" not in list_default_schemas(connection):
            return rows
        return super()._get_table_pragma(connection, pragma, table_name, "partitioned")

    def _get_table_sql(self, connection: Any, table_name: str, schema: Any = None, **kw: Any) -> Any:
        rows = self.describe(connection, "definition", table_name, schema, **kw)
        if not rows:
            return super()._get_table_sql(connection, table_name, schema, **kw)
        return "CREATE TABLE t (\n%s\n)" % ", \n".join(sql for kind, sql in rows if kind != "option")

    # SQLite's pragmas do not know the following properties of a virtual table.

    def get_columns(self, connection: Any, table_name: str, schema: Any = None, **kw: Any) -> Any:
        columns = []
        for row in self.describe(connection, "columns", table_name, schema, **kw):
            declared = row.type.upper().replace(" (", "(")
            special = next((kind for pattern, kind in _TYPES.items() if re.match(pattern, declared)), None)
            kind = special() if special else self._resolve_type_affinity(declared)

            column = dict(name=row.name, type=kind, nullable=not row.not_null and not row.key, default=row.default)
            column.update(primary_key=row.key, autoincrement=False, dialect_options={"ringlet_type": row.type})
            columns.append(column)
        return columns or super().get_columns(connection, table_name, schema, **kw)

    def get_indexes(self, connection: Any, table_name: str, schema: Any = None, **kw: Any) -> Any:
        if not self.describe(connection, "columns", table_name, schema, **kw):
            return super().get_indexes(connection, table_name, schema, **kw)

        rows = self.describe(connection, "indexes", table_name, schema, **kw)
        indexes = [dict(name=row.name, column_names=json.loads(row.columns), unique=bool(row.unique)) for row in rows]
        return [index for index in indexes if index["name"] and all(index["column_names"])]

    def get_table_options(self, connection: Any, table_name: str, schema: Any = None, **kw: Any) -> Any:
        columns = self.describe(connection, "columns", table_name, schema, **kw)
        if not columns:
            return super().get_table_options(connection, table_name, schema, **kw)

        definition = self.describe(connection, "definition", table_name, schema, **kw)
        pairs = (sql.split("=", 1) for kind, sql in definition if kind == "option" and sql != "short_names='no'")
        others = {name: value.removeprefix("'").removesuffix("'").replace("''", "'") for name, value in pairs}
        key = sorted((row for row in columns if row.key), key=lambda row: row.key)

        options = {
            "ringlet_partition_key": [row.name for row in key if row.partition],
            "ringlet_clustering": ["-" * row.descending + row.name for row in key if not row.partition],
            "ringlet_ttl": int(others.pop("ttl", 0)),
            "ringlet_last_write_wins": bool(others.pop("last_write_wins", False)),
            "ringlet_options": others,
        }
        return {name: value for name, value in options.items() if value}
