"""URLs, connections and queries. The dialect keeps SQLite's name and transactions (docs/design/python.md)."""

from typing import Any, Callable, Iterator
from urllib.parse import quote, urlencode

from sqlalchemy import URL, BinaryExpression, exc, literal_column, pool, types, util
from sqlalchemy.dialects.sqlite.base import SQLiteCompiler
from sqlalchemy.sql import operators

import ringlet
from ringlet.sqlalchemy import ddl
from ringlet.sqlalchemy.reflection import NOT_INTERNAL, ReflectingDialect, list_default_schemas

_DRIVER_OPTIONS = ("timeout", "isolation_level", "detect_types", "check_same_thread", "cached_statements")

# For each type, the collation that compares its spellings, and a part of the declared types that need it.
_COLLATIONS = {
    types.DateTime: ("ringlet_microseconds", "TIME"),
    types.Interval: ("ringlet_microseconds", "TIME"),
    types.Time: ("ringlet_time", "TIME"),
    types.Uuid: ("ringlet_uuid", "UUID"),
}

# For each type, the expression that spells a partitioned value as SQLAlchemy spells an ordinary one.
_PADDED = "substr(rtrim(replace({0}, 'T', ' '), 'Z') || iif(instr({0}, '.'), '', '.') || '000000', 1, %d)"
_SPELLINGS = {
    types.DateTime: _PADDED % 26,
    types.Interval: _PADDED % 26,
    types.Time: _PADDED % 15,
    types.Uuid: "replace({0}, '-', '')",
}


def _find_partitioned_tables(expression: Any) -> Iterator[Any]:
    """Yield the partitioned tables that an expression or a query names, also through aliases and subqueries."""
    pending, seen = [expression], set()
    while pending:
        element = pending.pop()
        if ddl.is_partitioned(element):
            yield element
        elif element is not None and element not in seen:
            seen.add(element)
            pending += [*element.get_children(), getattr(element, "table", None)]


def _needs_respelling(column: Any) -> bool:
    return column.type._type_affinity in _SPELLINGS and any(list(_find_partitioned_tables(each)) for each in column.base_columns)


class Compiler(SQLiteCompiler):
    """The argument `respells` is true for the values that a statement merges with others or stores in an ordinary table."""

    def visit_compound_select(self, *args: Any, **kw: Any) -> Any:
        return super().visit_compound_select(*args, **{**kw, "respells": True})

    def visit_insert(self, statement: Any, **kw: Any) -> Any:
        return super().visit_insert(statement, **{**kw, "respells": not ddl.is_partitioned(statement.table)})

    def visit_update(self, statement: Any, **kw: Any) -> Any:
        return super().visit_update(statement, **{**kw, "respells": not ddl.is_partitioned(statement.table)})

    def order_by_clause(self, select: Any, **kw: Any) -> Any:
        return super().order_by_clause(select, **{**kw, "respells": False})

    def _label_select_column(self, select: Any, column: Any, populates: Any, asfrom: Any, arguments: Any, **kw: Any) -> Any:
        """A column that becomes an expression needs a label to keep its name."""
        needs_label = asfrom or (arguments.get("respells") and _needs_respelling(column))
        return super()._label_select_column(select, column, populates, needs_label, arguments, **kw)

    def visit_column(self, column: Any, **kw: Any) -> Any:
        text = super().visit_column(column, **kw)
        if kw.get("respells") and _needs_respelling(column):
            return _SPELLINGS[column.type._type_affinity].format(text)
        return text

    def visit_binary(self, binary: Any, *args: Any, **kw: Any) -> Any:
        """Compare times and UUIDs by value, because a partitioned table does not spell them as SQLAlchemy does."""
        left, right, operator = binary.left, binary.right, binary.operator
        collation, word = _COLLATIONS.get(left.type._type_affinity, ("", ""))
        if operators.is_comparison(operator):
            kw["respells"] = False  # an expression would hide a key from the planner

        # SQLite takes the collation of a column on the left, which is right if that column is partitioned.
        if not collation or not operators.is_comparison(operator) or ddl.is_partitioned(getattr(left, "table", None)):
            return super().visit_binary(binary, *args, **kw)

        columns = (column for table in _find_partitioned_tables(binary) for column in table.c if not column.type._isnull)
        if any(word in ddl.get_declared_type(column, self.dialect).upper() for column in columns):
            left = left.op("COLLATE", precedence=100)(literal_column(collation))
            binary = BinaryExpression(left, right, operator, binary.type, binary.negate, binary.modifiers)
        return super().visit_binary(binary, *args, **kw)

    def for_update_clause(self, select: Any, **kw: Any) -> Any:
        if list(_find_partitioned_tables(select)):
            raise exc.CompileError("with_for_update() cannot lock a partitioned table; change the row in one UPDATE")
        return super().for_update_clause(select, **kw)


def _list_hosts(url: URL) -> list[str]:
    hosts = [f"[{host}]" if ":" in host else host for host in url.host.split(",")] if url.host else []
    return [f"{host}:{url.port}" if url.port else host for host in hosts] + list(url.normalized_query.get("host", ()))


def _is_admin(url: URL) -> bool:
    return util.asbool(url.normalized_query.get("admin", "0")[-1])


def _refuse_old_database(connection: Any) -> None:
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
        raise exc.InvalidRequestError(
            "this database is from Ringlet 0.5.0, which stored every model in a partitioned table. Its rows are intact. "
            "Copy it with ringlet.sqlalchemy.convert of Ringlet 0.6.0 (see docs/upgrade.md)"
        )


class RingletDialect(ReflectingDialect):
    driver = "http"
    supports_statement_cache = True

    statement_compiler = Compiler
    ddl_compiler = ddl.DDLCompiler
    execution_ctx_cls = ddl.ExecutionContext
    construct_arguments = ddl.OPTIONS

    @classmethod
    def import_dbapi(cls) -> Any:
        return ringlet.dbapi

    @classmethod
    def get_pool_class(cls, url: URL) -> Any:
        return pool.QueuePool if _list_hosts(url) else super().get_pool_class(url)

    def create_connect_args(self, url: URL) -> Any:
        hosts, scheme = ",".join(_list_hosts(url)), url.get_driver_name()
        if (url.username or url.password) and not (hosts and url.username and scheme == "cassandra"):
            raise exc.ArgumentError(
                "a user and a password need the form ringlet+cassandra://USER:PASSWORD@HOST/KEYSPACE; "
                "ringlet://HOST:PORT/KEYSPACE takes ?secret_file=PATH, and a link names its own user"
            )

        if hosts:
            for_driver = {name: value for name, value in url.query.items() if name in _DRIVER_OPTIONS}
            _, options = super().create_connect_args(URL.create("sqlite", database="file", query=for_driver))

            query = {**url.difference_update_query(["host", *for_driver]).query, "admin": int(_is_admin(url))}
            if url.password:
                query["password"] = str(url.password)
            user = f"{url.username}@" if url.username else ""
            name = f"{scheme}://{user}{hosts}/{url.database or ''}?{urlencode(query, doseq=True, quote_via=quote)}"
        else:
            (name,), options = super().create_connect_args(url.difference_update_query(["admin"]))

            # The file may be a link, which takes this option only from a URI.
            if _is_admin(url):
                name = name if name.startswith("file:") else "file:" + quote(name)
                name, options["uri"] = name + ("&" if "?" in name else "?") + "admin=1", True

        return [name], {"timeout": 30, **options}

    def connect(self, *arguments: Any, **options: Any) -> Any:
        return ringlet.connect(*arguments, **options)

    def on_connect_url(self, url: URL) -> Callable[[Any], None]:
        add_functions: Any = self.on_connect()

        def prepare(connection: Any) -> None:
            add_functions(connection)
            connection.execute("SELECT ringlet_allow_filtering(1)").fetchall()
            if not _is_admin(url):
                connection.execute("SELECT ringlet_restrict()").fetchall()

        return prepare

    def initialize(self, connection: Any) -> None:
        super().initialize(connection)
        _refuse_old_database(connection)

    def is_disconnect(self, error: Any, connection: Any, cursor: Any) -> bool:
        """Make the pool replace its connections after a backup has been restored."""
        is_replaced = ringlet.error_code(error) == ringlet.sqlite.IOERR_REPLACED
        return is_replaced or super().is_disconnect(error, connection, cursor)
