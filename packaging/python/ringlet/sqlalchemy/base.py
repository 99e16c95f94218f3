"""Connections, transactions and the execution of statements (docs/decisions/0119).

The driver's `isolation_level` records SQLAlchemy's. The dialect issues BEGIN itself, because the driver would do so
only for INSERT, UPDATE and DELETE.
"""

import re
from typing import Any, Callable, Optional
from urllib.parse import quote, urlencode

from sqlalchemy import URL, exc, pool
from sqlalchemy.dialects.sqlite.base import SQLiteExecutionContext
from sqlalchemy.engine.cursor import FullyBufferedCursorFetchStrategy

import ringlet
from ringlet.sqlalchemy import compiler, ddl, tokens, types
from ringlet.sqlalchemy.reflection import ReflectingDialect

_LEVELS = {"READ COMMITTED": "IMMEDIATE", "SERIALIZABLE": "EXCLUSIVE", "AUTOCOMMIT": None}
_DRIVER_OPTIONS = ("timeout", "detect_types", "check_same_thread", "cached_statements")

_START = r"(?is)(?:\s|--[^\n]*\n|/\*(?:[^*]|\*(?!/))*\*/)*"
_CONTROL = re.compile(_START + r"(attach|begin|commit|detach|end|pragma|rollback|vacuum)\b")
_QUERY = re.compile(_START + r"(explain|select|values|with(?!.*\b(into|update|delete)\b))(?!.*ringlet_(alter|cql))")
#: Matches the statements that SQLite cannot run on a virtual table, and that ringlet_alter takes.
ALTERATION = re.compile(_START + r"(alter\s+table|(create|create\s+unique|drop)\s+index)\b")
_ORDINARY_TABLE = re.compile(_START + r"create\s+table\b")


class ExecutionContext(SQLiteExecutionContext):
    #: The description and the rows of the result, if the dialect has fetched them.
    fetched: Optional[tuple[Any, list[Any]]] = None

    def post_exec(self) -> None:
        if self.fetched:
            self.cursor_fetch_strategy = FullyBufferedCursorFetchStrategy(self.cursor, *self.fetched)


def _run_pair(cursor: Any, statement: str, parameter_sets: Any, context: Any) -> None:
    """Run the two statements that the compiler has joined."""
    first, is_for_each, second = statement.partition(compiler.FOR_EACH)
    if not is_for_each:
        first, _, second = statement.partition(compiler.NEXT)
    if context.isddl:
        create, connection = context.compiled.statement, context.root_connection
        schema = connection.schema_for_object(create.table)
        if not (create.if_not_exists and context.dialect.has_table(connection, create.table.name, schema)):
            cursor.execute(first).execute(second)
        return

    count, rows = tokens.count_parameters(first), []
    for parameters in parameter_sets:
        keys = cursor.execute(first, parameters[:count]).fetchall()
        for key in keys if is_for_each else [()] * cursor.rowcount:
            rows += cursor.execute(second, (*parameters[count:], *key)).fetchall() if second else [key]

    # If no row was inserted, the second statement has yet to describe its columns.
    if second and not rows:
        cursor.execute(second, [None] * tokens.count_parameters(second)).fetchall()
    context.fetched, context._rowcount = (cursor.description, rows), len(rows)


def _lock_rows(cursor: Any, context: Any) -> None:
    """Fetch the result of a SELECT … FOR UPDATE in a cluster, and make the commit check its rows."""
    tables = context.compiled.locked_tables
    translations = context.execution_options.get("schema_translate_map") or {}
    schemas = [translations.get(table.schema, table.schema) for table in tables]
    names = [f"{schema}.{table.name}" if schema else table.name for schema, table in zip(schemas, tables)]
    description, rows = cursor.description, cursor.fetchall()

    # Under AUTOCOMMIT, a lock would end with its statement.
    for row in rows if cursor.connection.in_transaction else ():
        for name, key in zip(names, row[-len(tables) :]):
            cursor.execute("SELECT ringlet_lock(?, ?)", (name, key)).fetchall()
    context.fetched = description[: -len(tables)], [row[: -len(tables)] for row in rows]


class RingletDialect(ReflectingDialect):
    name = "ringlet"
    driver = "http"
    supports_statement_cache = True

    statement_compiler = compiler.Compiler
    ddl_compiler = ddl.DDLCompiler
    type_compiler_cls = types.TypeCompiler
    execution_ctx_cls = ExecutionContext
    colspecs = types.COLSPECS
    construct_arguments = ddl.OPTIONS

    # An INSERT with RETURNING runs once for each set of parameters, and so returns its rows in their order.
    use_insertmanyvalues = supports_default_metavalue = False
    insert_executemany_returning = insert_executemany_returning_sort_by_parameter_order = True
    update_returning = update_returning_multifrom = delete_returning = False

    #: Set by the first connection.
    is_cluster = False

    def __init__(self, use_insertmanyvalues: Any = None, **options: Any) -> None:
        """Ignore the option use_insertmanyvalues, because its batches would bypass the query for RETURNING."""
        super().__init__(**options)

    # Connections.

    @classmethod
    def import_dbapi(cls) -> Any:
        return ringlet.dbapi

    @classmethod
    def get_pool_class(cls, url: URL) -> Any:
        return pool.QueuePool if url.host or "host" in url.query else super().get_pool_class(url)

    def create_connect_args(self, url: URL) -> Any:
        query = dict(url.normalized_query)
        hosts = [f"[{host}]" if ":" in host else host for host in url.host.split(",")] if url.host else []
        hosts = [f"{host}:{url.port}" if url.port else host for host in hosts] + list(query.pop("host", ()))
        if url.username or url.password or (url.port and not url.host):
            raise exc.ArgumentError("a Ringlet URL has the form ringlet://HOST:PORT/KEYSPACE?secret_file=PATH")

        if hosts:
            for_driver = {name: query.pop(name)[-1] for name in _DRIVER_OPTIONS if name in query}
            options = super().create_connect_args(URL.create("sqlite", database="file", query=for_driver))[1]
            rest = urlencode(query, doseq=True, quote_via=quote)
            arguments = [f"{url.get_driver_name()}://{','.join(hosts)}/{url.database or ''}?{rest}"]
        else:
            arguments, options = super().create_connect_args(url)  # type: ignore[assignment]
        return arguments, {"timeout": 30, "isolation_level": _LEVELS["READ COMMITTED"], **options}

    def connect(self, *arguments: Any, **options: Any) -> Any:
        return ringlet.sqlite.connect_mirror(*arguments, **options)

    def on_connect(self) -> Callable[[Any], None]:
        add_functions: Any = super().on_connect()

        def prepare(connection: Any) -> None:
            add_functions(connection)
            (location,) = connection.execute("SELECT ringlet_location()").fetchone()
            connection.execute("SELECT ringlet_allow_filtering(1)").fetchall()
            self.is_cluster = "://" in (location or "")

        return prepare

    # Transactions.

    def get_isolation_level_values(self, dbapi_connection: Any) -> Any:
        return [level for level in _LEVELS if level != "SERIALIZABLE" or not self.is_cluster]

    def get_isolation_level(self, dbapi_connection: Any) -> Any:
        return "SERIALIZABLE" if dbapi_connection.isolation_level == _LEVELS["SERIALIZABLE"] else "READ COMMITTED"

    def set_isolation_level(self, dbapi_connection: Any, level: Any) -> None:
        dbapi_connection.isolation_level = _LEVELS[level]

    def _begin_if_needed(self, connection: Any, statement: str, context: Any) -> None:
        """Begin the transaction at its first statement, or in an embedded store at the first that needs the lock."""
        if connection.in_transaction:
            return
        if self.is_cluster:
            connection.execute("SELECT ringlet_refresh()").fetchall()
        if connection.isolation_level is None or _CONTROL.match(statement):
            return

        is_strict = self.is_cluster or connection.isolation_level == _LEVELS["SERIALIZABLE"]
        if is_strict or getattr(getattr(context, "compiled", None), "locks", False) or not _QUERY.match(statement):
            connection.execute("BEGIN IMMEDIATE")

    # Statements.

    def do_execute(self, cursor: Any, statement: str, parameters: Any, context: Any = None) -> None:
        if self.is_cluster and _ORDINARY_TABLE.match(statement):
            raise ringlet.NotSupportedError(
                "in a cluster, an ordinary table would end with its connection; create it from a Table, or write "
                "CREATE VIRTUAL TABLE … USING ringlet(…) or CREATE TEMP TABLE"
            )

        self._begin_if_needed(cursor.connection, statement, context)
        if ALTERATION.match(statement) and not parameters:
            cursor.connection.execute("SELECT ringlet_alter(?)", [statement]).fetchall()
        elif compiler.NEXT in statement or compiler.FOR_EACH in statement:
            _run_pair(cursor, statement, [parameters], context)
        else:
            cursor.execute(statement, parameters)
            if getattr(getattr(context, "compiled", None), "locked_tables", None):
                _lock_rows(cursor, context)

    def do_execute_no_params(self, cursor: Any, statement: str, context: Any = None) -> None:
        self.do_execute(cursor, statement, (), context)

    def do_executemany(self, cursor: Any, statement: str, parameters: Any, context: Any = None) -> None:
        self._begin_if_needed(cursor.connection, statement, context)
        if compiler.NEXT in statement or compiler.FOR_EACH in statement:
            _run_pair(cursor, statement, parameters, context)
        else:
            cursor.executemany(statement, parameters)
