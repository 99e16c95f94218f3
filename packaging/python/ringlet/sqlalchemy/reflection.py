"""Reflection. SQLite's pragmas describe ordinary tables and views, and Ringlet's functions the tables of the store."""

import json
import re
from typing import Any, Iterator, Optional

from sqlalchemy import text, types
from sqlalchemy.dialects.sqlite.base import JSON
from sqlalchemy.dialects.sqlite.pysqlite import SQLiteDialect_pysqlite
from sqlalchemy.engine import reflection

from ringlet.sqlalchemy import tokens
from ringlet.sqlalchemy.ddl import HIDDEN_KEY

_IMPLIED = ("allow_filtering=1", "short_names='no'")  # the dialect gives these options to every table
_SHADOW = "%(position INTEGER PRIMARY KEY, name TEXT NOT NULL, type TEXT NOT NULL)"

# The types that SQLite's rules would misjudge, by the pattern of their declaration. The first match counts.
_TYPES = {
    r"DATETIME\b|TIMESTAMP\b": types.DATETIME,
    r"TIME\b": types.TIME,
    r"(TIME)?UUID$": types.UUID,
    r"COUNTER$": types.BIGINT,
    r"FLOAT\[": types.BLOB,
    r".*<": JSON,
    r"(ASCII|DURATION|INET|VARINT|DECIMAL)$|DECIMAL\((1[6-9]|[2-9]\d|\d{3})": types.TEXT,
}


def _escape(sql: str) -> str:
    """Prevent SQLAlchemy from taking a colon in the SQL for the start of a parameter."""
    return re.sub(r"(?<![:\w\\]):(?=\w+(?![:\w]))", r"\\:", sql)


class ReflectingDialect(SQLiteDialect_pysqlite):
    """The part of the dialect that describes the database."""

    @reflection.cache
    def _describe(self, connection: Any, function: str, table: str, schema: Optional[str], **kw: Any) -> Any:
        """Return the rows of ringlet_columns, ringlet_definition or ringlet_indexes. Other tables have none."""
        return connection.exec_driver_sql(f"SELECT * FROM ringlet_{function}(?, ?)", (table, schema)).all()

    def _list_columns(self, connection: Any, table: str, schema: Optional[str], **kw: Any) -> list[Any]:
        rows = self._describe(connection, "columns", table, schema, **kw)
        return [row for row in rows if row.name not in HIDDEN_KEY]

    def _list_constraints(self, connection: Any, table: str, schema: Any, word: str, **kw: Any) -> Iterator[Any]:
        """Yield the name, the group in parentheses and the later words of each constraint that starts with `word`."""
        for kind, sql in self._describe(connection, "definition", table, schema, **kw):
            words = tokens.split(sql) if kind != "option" else []
            for i in range(kind == "column", len(words)):
                if words[i].upper() == word:
                    name = tokens.unquote(words[i - 1]) if i > 1 and words[i - 2].upper() == "CONSTRAINT" else None
                    has_group = words[i + 1 :] and words[i + 1][0] == "("
                    rest = [each.upper() for each in words[i + 1 + bool(has_group) :]]
                    yield name, words[i + 1] if has_group else word == "UNIQUE" and f"({words[0]})", rest

    def get_schema_names(self, connection: Any, **kw: Any) -> Any:
        return [name for name in super().get_schema_names(connection, **kw) if name != "ringlet_transaction"]

    def _sqlite_main_query(self, *arguments: Any) -> Any:
        condition = f" AND name <> 'ringlet_owned_tables' AND sql NOT LIKE '%_columns\"{_SHADOW}' ORDER BY name"
        return super()._sqlite_main_query(*arguments).removesuffix(" ORDER BY name") + condition

    def _describe_column(self, row: Any, key_length: int) -> dict[str, Any]:
        declared, words = row.type.upper().replace(" (", "("), [word.upper() for word in tokens.split(row.sql)[1:]]
        special = next((kind for pattern, kind in _TYPES.items() if re.match(pattern, declared)), None)
        is_known = re.match(r"BLOB|BOOL|DATE|DEC|DOUB|FLOAT|.*INT|JSON|NUM|N?(VAR)?CHAR|REAL", declared)
        kind = special() if special else self._resolve_type_affinity(declared if is_known else "TEXT")
        default = row.default and (row.default[1:-1] if row.default[0] == "(" else row.default)
        is_generated = declared == "INTEGER" and row.key == key_length == 1 and not default
        column = dict(name=row.name, type=kind, nullable=not row.not_null and not row.key, default=default)
        column.update(primary_key=row.key, autoincrement=is_generated)
        if row.generated:
            column["computed"] = {"sqltext": _escape(row.generated[1:-1]), "persisted": "STORED" in words}

        # A rebuild must keep what SQLAlchemy's type cannot express.
        extras = [word for word in words if word in ("STATIC", "HIDDEN")]
        extras += re.findall(r"(?i)\bdistance_metric ?= ?\S+", row.sql)
        if extras or self.type_compiler_instance.process(kind).replace(" ", "") != declared.replace(" ", ""):
            column["dialect_options"] = {"ringlet_type": " ".join([row.type, *extras])}
        return column

    def get_columns(self, connection: Any, table_name: str, schema: Any = None, **kw: Any) -> Any:
        rows = self._list_columns(connection, table_name, schema, **kw)
        if not rows:
            return super().get_columns(connection, table_name, schema, **kw)
        return [self._describe_column(row, max(each.key for each in rows)) for row in rows]

    def get_pk_constraint(self, connection: Any, table_name: str, schema: Any = None, **kw: Any) -> Any:
        rows = sorted(self._list_columns(connection, table_name, schema, **kw), key=lambda row: row.key)
        if not rows:
            return super().get_pk_constraint(connection, table_name, schema, **kw)
        name = next(self._list_constraints(connection, table_name, schema, "PRIMARY", **kw))[0]
        return {"constrained_columns": [row.name for row in rows if row.key], "name": name}

    def get_unique_constraints(self, connection: Any, table_name: str, schema: Any = None, **kw: Any) -> Any:
        names = {row.name.lower(): row.name for row in self._list_columns(connection, table_name, schema, **kw)}
        if not names:
            return super().get_unique_constraints(connection, table_name, schema, **kw)

        found = []
        for name, group, rest in self._list_constraints(connection, table_name, schema, "UNIQUE", **kw):
            columns = [names[tokens.unquote(tokens.split(item)[0]).lower()] for item in tokens.split_list(group)]
            found.append({"name": name, "column_names": columns})
            if rest[:3] == ["ON", "CONFLICT", "REPLACE"]:
                found[-1]["dialect_options"] = {"sqlite_on_conflict": "REPLACE"}
        return sorted(found, key=lambda each: each["name"] or "~")

    def get_check_constraints(self, connection: Any, table_name: str, schema: Any = None, **kw: Any) -> Any:
        if not self._list_columns(connection, table_name, schema, **kw):
            return super().get_check_constraints(connection, table_name, schema, **kw)

        checks = self._list_constraints(connection, table_name, schema, "CHECK", **kw)
        found = [{"name": name, "sqltext": _escape(group[1:-1].strip())} for name, group, _ in checks if group]
        return sorted(found, key=lambda each: each["name"] or "~")

    def get_indexes(self, connection: Any, table_name: str, schema: Any = None, **kw: Any) -> Any:
        if not self._list_columns(connection, table_name, schema, **kw):
            return super().get_indexes(connection, table_name, schema, **kw)

        found = []
        for row in self._describe(connection, "indexes", table_name, schema, **kw):
            columns = json.loads(row.columns)
            index = {"name": row.name, "column_names": columns, "unique": bool(row.unique), "dialect_options": {}}
            if row.origin == "cql":
                index["dialect_options"]["ringlet_cql"] = True
            elif row.origin == "c":
                words = tokens.split(row.sql)
                group = words[words.index("ON") + 2]
                _describe_terms(index, tokens.split_list(group))
                if len(words) > words.index("ON") + 3:
                    condition = row.sql.split(group, 1)[1].strip()[len("WHERE") :].strip()
                    index["dialect_options"]["sqlite_where"] = text(_escape(condition))
            found += [index] if row.origin != "u" else []
        return sorted(found, key=lambda each: each["name"])

    def get_table_options(self, connection: Any, table_name: str, schema: Any = None, **kw: Any) -> Any:
        rows = self._list_columns(connection, table_name, schema, **kw)
        if not rows:
            return super().get_table_options(connection, table_name, schema, **kw)

        definition = self._describe(connection, "definition", table_name, schema, **kw)
        pairs = (sql.split("=", 1) for kind, sql in definition if kind == "option" and sql not in _IMPLIED)
        others = {name: tokens.unquote(value) for name, value in pairs}
        key = sorted((row for row in rows if row.key), key=lambda row: row.key)
        partition = [row.name for row in key if row.partition]
        clustering = ["-" * row.descending + row.name for row in key if not row.partition]

        options = {
            "ringlet_partition_key": len(partition) > 1 and partition,
            "ringlet_clustering": any(row.descending for row in key) and clustering,
            "ringlet_ttl": int(others.pop("ttl", 0)),
            "ringlet_last_write_wins": bool(others.pop("last_write_wins", False)),
            "ringlet_options": others,
            "sqlite_autoincrement": any(re.search(r"(?i)\bautoincrement\b", sql) for _, sql in definition),
        }
        return {name: value for name, value in options.items() if value}


def _describe_terms(index: dict[str, Any], terms: list[str]) -> None:
    """Add the order of each column to a reflected index, and the text of its terms if one is more than a column."""
    for i, term in enumerate(terms):
        suffix = [word.upper() for word in tokens.split(term)[1:]]
        if index["column_names"][i] and suffix == ["DESC"]:
            index.setdefault("column_sorting", {})[index["column_names"][i]] = ("desc",)
        elif not index["column_names"][i] or suffix not in ([], ["ASC"]):
            index["column_names"][i], index["expressions"] = None, [_escape(each) for each in terms]
