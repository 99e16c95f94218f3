"""Reads and writes tables as data frames, through Arrow's PyCapsule protocol."""

import contextlib
import ctypes
import dataclasses
import datetime
import errno
import hashlib
import json
import logging
import math
import os
import re
import sys
import threading
import time
import urllib.parse
from collections.abc import Generator, Iterable, Mapping, Sequence
from ctypes import byref
from decimal import Decimal
from typing import Any, Callable, NamedTuple, Optional, Union

from ringlet import capi, declarations
from ringlet.errors import StoreError
from ringlet.sqlite import split_url

_Path = Union[str, "os.PathLike[str]"]
_POLL_INTERVAL_S = 0.05
_SPARE_TABLES_KEPT = 2  # for each table, because the newest may belong to replacements that are still running


class Store:
    """An embedded store or a cluster. Threads may share it, and a forked child may use it.

    `location` is a database file, a data directory, or an http:// or cassandra:// URL. A path that does not exist is a
    database file unless it ends in a slash. The file itself is never opened. `connection` is a SQLite connection with
    Ringlet loaded; its definitions then decide what table names mean, and `write` declares new tables in it. It must not
    be in a transaction while the store reads, writes or drops a table.

    Ctrl-C stops the scans and loads of all threads, unless `interruptible` is false. The four paths of credentials are
    those of ringlet_connect in SQL. A URL may carry them and the keyspace instead, as for `ringlet.connect`.
    """

    def __init__(
        self,
        location: _Path,
        *,
        connection: Any = None,
        keyspace: Optional[str] = None,
        consistency: Optional[str] = None,
        read_only: bool = False,
        interruptible: bool = True,
        secret_file: Optional[_Path] = None,
        ca: Optional[_Path] = None,
        certificate: Optional[_Path] = None,
        key: Optional[_Path] = None,
    ) -> None:
        if not isinstance(location, (str, bytes, os.PathLike)):
            raise TypeError('the location must be a path or a URL, as in ringlet.open("app.db", connection=db)')
        url, paths = split_url(os.fsdecode(location)), {"secret_file": secret_file, "cacert": ca, "cert": certificate, "key": key}
        if url:
            paths = {name: url.options.pop(name, path) for name, path in paths.items()}
            location = f"{url.address}/{url.keyspace}?{urllib.parse.urlencode(url.options)}".rstrip("?")

        texts = map(capi.encode, (keyspace, consistency, *paths.values()))
        options = capi.OpenOptions(*texts, read_only, interruptible)
        self._connection = connection
        self._keyspace = keyspace or (url and url.keyspace) or "public"
        self._handle = capi.Handle("store", "ringlet_close")
        capi.call("ringlet_open", capi.encode(os.fsencode(location)), byref(options), byref(self._handle.pointer))
        #: The data directory or the cluster's URL.
        self.location = os.fsdecode(capi.library().ringlet_get_location(self._handle.pointer))

    def __enter__(self) -> "Store":
        return self

    def __exit__(self, *exception: object) -> None:
        self.close()

    def __repr__(self) -> str:
        return f"<ringlet.Store {self.location}>"

    def close(self) -> None:
        """Release the store. Scans, loads and feeds that have begun can finish."""
        self._handle.close()

    def interrupt(self) -> None:
        """Make the scans, loads and feeds that have begun fail."""
        with self._handle.use() as store:
            capi.library().ringlet_interrupt(store)

    def _call(self, function: str, table: str, *arguments: Any) -> None:
        if not isinstance(table, str):
            raise TypeError(f"a table name must be a string, not {type(table).__name__}")
        with self._handle.use() as store:
            capi.call(function, store, capi.encode(table), *arguments)

    def _find(self, name: str, connection: Any = None) -> str:
        """Return the quoted CQL name of an existing table."""
        declared = connection and declarations.find(connection, name, self.location)
        found = ctypes.create_string_buffer(capi.NAME_SIZE)
        try:
            self._call("ringlet_find_table", declared or name, found)
        except StoreError as error:
            if not declared or error.errno != errno.ENOENT:
                raise
            message = f"SQL declares {name}, but {declared} is not in {self.location}: restore, replace or drop the table"
            raise StoreError(message, errno.ENOENT) from None
        return found.value.decode()

    def _find_if_exists(self, name: str) -> Optional[str]:
        try:
            return self._find(name)
        except StoreError as error:
            if error.errno != errno.ENOENT:
                raise
            return None

    def _find_declaration(self, connection: Any, name: str, cql_name: str) -> Optional[str]:
        """Return `name`, with or without its keyspace, if the connection declares the table under it."""
        for sql_name in name, _strip_keyspace(name):
            with contextlib.suppress(StoreError):  # the name belongs to something else
                if declarations.find(connection, sql_name, self.location) == cql_name:
                    return sql_name
        return None

    def _list(self) -> dict[tuple[str, str], tuple[Optional[str], bool]]:
        """Map the keyspace and name of each table to the `definition` and `is_owned` of struct ringlet_table_info."""
        found = {}

        def add(_: object, info: Any) -> None:
            table = info[0]
            found[table.keyspace.decode(), table.name.decode()] = table.definition and table.definition.decode(), table.is_owned

        with self._handle.use() as store:
            capi.call("ringlet_list_tables", store, capi.EachTable(add), None)
        return found

    def tables(self) -> list[str]:
        """Return the CQL names of all tables and materialized views. Those in the store's own keyspace omit it."""
        names = ([part if part == part.lower() else f'"{part}"' for part in parts] for parts in self._list())
        return [name if keyspace.strip('"') == self._keyspace else f"{keyspace}.{name}" for keyspace, name in names]

    def table(self, name: str, *, ttl: bool = False, writetime: bool = False, cql_types: bool = False) -> "Table":
        """Return a table by its CQL name or, with a connection, its SQL name. `ttl` and `writetime` add those columns.

        A column has the Arrow type of the frame that created it, or that of its DECIMAL(p,s). Other decimals and varints
        have 38 digits. With `cql_types`, a column has the default for its CQL type instead, which holds every value.
        """
        declarations.check_no_transaction(self._connection)
        return Table(self, self._find(name, self._connection), ttl, writetime, cql_types=cql_types)

    def drop(self, name: str, *, connection: Any = None) -> None:
        """Delete a table and its rows, and its declaration in the connection. One that a file owns needs the connection."""
        connection = connection or self._connection
        declarations.check_no_transaction(connection)
        cql_name = (connection and declarations.find(connection, name, self.location)) or self._find(name)
        sql_name = connection and (self._find_declaration(connection, name, cql_name) or self._reclaim(connection, cql_name))
        if sql_name:
            declarations.drop(connection, sql_name)
        if not sql_name or self._find_if_exists(cql_name):  # SQL only detaches a shared table
            self._call("ringlet_drop_table", cql_name)

    def write(
        self,
        name: str,
        frame: Any,
        *,
        partition_key: Sequence[str] = (),
        clustering_key: Sequence[str] = (),
        options: Optional[str] = None,
        ttl_column: Optional[str] = None,
        writetime_column: Optional[str] = None,
        replace: bool = False,
        progress: Union[bool, Callable[[int], object], None] = None,
        connection: Any = None,
    ) -> int:
        """Write a frame, which is any object with `__arrow_c_stream__`, and return the number of rows.

        A missing table is created with the given keys, each one name or several, and the CQL `options` that would follow
        WITH. `progress` is True, to count rows on standard error, or a function that receives the count. If the call or
        the store has a `connection`, the table is declared in it.

        Rows that exist are updated, as by SQL's UPDATE, and the others are inserted. With `replace`, an existing table is
        dropped and created again, after the frame has been stored in a table whose name begins with `replacing_`.

        The write is atomic in an embedded store, but replacing a table is not. An exception that ends it, including
        KeyboardInterrupt, has the attributes `written` and `uncertain` of StoreError.
        """
        if not isinstance(name, str):
            raise TypeError(f'a table name must be a string, not {type(name).__name__}: write("name", frame)')
        connection = connection or self._connection
        declarations.check_no_transaction(connection)
        declared = connection and declarations.find(connection, name, self.location)
        if declared:
            existing = declared if replace else self._find(name, connection)
        else:
            if connection:
                declarations.finish_drops(connection, self.location)
            existing = self._find_if_exists(name) if connection or replace else None
        if replace and not partition_key:
            raise TypeError("replace=True creates the table again, and needs its partition_key")
        if replace and existing and re.search(r'(?i)\bid"?\s*=', "".join((options or "").split("'")[::2])):
            raise ValueError("replace=True cannot give a table an ID; drop the table first")

        request = capi.ImportOptions(
            *capi.encode_names(partition_key),
            *capi.encode_names(clustering_key),
            *map(capi.encode, (options, ttl_column, writetime_column)),
        )
        capsule, result = _export_frame(frame), capi.ImportResult()
        try:
            if replace and existing:
                self._replace(name, existing, capsule, request, result, progress, connection)
            else:
                # SQL may refuse the name of an existing table, for example because DROP TABLE has only detached it.
                if connection and existing and not declared:
                    self.declare(name, connection)
                self._import(declared or name, capsule, request, result, progress, replace)
                if connection and not existing:
                    self.declare(name, connection)

            if replace:
                self._drop_old_spares(existing or self._find(name))
        except BaseException as error:
            vars(error).update(written=result.written, uncertain=result.uncertain)
            if not isinstance(error, StoreError) and hasattr(error, "add_note"):
                error.add_note(f"The first {result.written} rows were written, and {result.uncertain} more may have been.")
            raise
        return int(result.written)

    def _import(self, name: str, capsule: Any, request: Any, result: Any, progress: Any, is_new: bool) -> None:
        failures: list[BaseException] = []
        report = progress if callable(progress) else _print_progress
        request.progress, request.context = _wrap_progress(report, failures) if progress else (capi.Progress(), None)
        try:
            function = "ringlet_import_new" if is_new else "ringlet_import"
            self._call(function, name, capi.get_stream(capsule), byref(request), byref(result))
        finally:
            if progress is True:
                print(file=sys.stderr)
            if failures:
                raise failures.pop() from None

    def _replace(
        self, name: str, cql_name: str, capsule: Any, request: Any, result: Any, progress: Any, connection: Any
    ) -> None:
        """Replace a table by a frame, so that the old rows or the new ones are in the store at every moment."""
        spare = f"{_get_spare_prefix(cql_name)}{time.time_ns():016x}{os.urandom(2).hex()}"
        declarations.check_no_transaction(self._connection)  # the scan of the spare table would refuse it
        sql_name = connection and (self._find_declaration(connection, name, cql_name) or _strip_keyspace(name))
        copy = Table(self, spare, bool(request.ttl_column), bool(request.writetime_column))._as_stored()
        try:
            self._import(spare, capsule, request, capi.ImportResult(), progress, True)
            try:
                copy.__arrow_c_stream__()
            except StoreError as error:
                message = f"replace=True cannot copy this frame, so drop the table and write without it: {error}"
                raise StoreError(message, error.errno) from None
            self.drop(name, connection=connection)
        except BaseException:
            with contextlib.suppress(StoreError):
                self._find(cql_name)  # an interrupt may have come after the drop
                self._call("ringlet_drop_table", spare)
            raise

        request.ttl_column = request.ttl_column and b"ttl"
        request.writetime_column = request.writetime_column and b"writetime"
        try:
            self._import(cql_name, copy.__arrow_c_stream__(), request, result, None, True)
        except BaseException as error:
            message = f"{cql_name} was dropped, and the new rows are in table {spare}; repeat the call"
            if isinstance(error, StoreError):
                raise StoreError(f"{error}; {message}", error.errno) from None
            logging.getLogger("ringlet").error(message)
            raise

        self._call("ringlet_drop_table", spare)
        if connection:
            self._declare(connection, sql_name, cql_name)

    def _drop_old_spares(self, cql_name: str) -> None:
        """Drop the tables that interrupted replacements have left, except the newest. Call it after one has succeeded."""
        names = (f'"{keyspace}".{table}' for keyspace, table in self._list())
        spares = sorted((name for name in names if name.startswith(_get_spare_prefix(cql_name))), reverse=True)
        for i, spare in enumerate(spares):
            outcome = "drop it unless that is still running"
            if i >= _SPARE_TABLES_KEPT:
                with contextlib.suppress(StoreError):
                    self._call("ringlet_drop_table", spare)
                    outcome = "it has been dropped"
            logging.getLogger("ringlet").warning("an unfinished replacement of %s left %s; %s", cql_name, spare, outcome)

    def _reclaim(self, connection: Any, cql_name: str) -> Optional[str]:
        """Declare a frame's table that the connection's file owns without a declaration, and return its SQL name.

        A crash during CREATE or DROP leaves such a table. Returns None for any other table.
        """
        keyspace, table = cql_name.replace('"', "").split(".")
        definition, is_owned = self._list().get((keyspace, table), (None, False))
        if definition and is_owned and not re.search("_[0-9a-f]{12}$", table):  # such a name stands for another SQL name
            with contextlib.suppress(Exception):  # another file owns it, and each module has its own error
                declarations.create(connection, table, cql_name, self.location, definition)
                return table
        return None

    def declare(self, name: str, connection: Any) -> None:
        """Make a table visible to a SQLite connection, under its name without the keyspace, unless it already is.

        If a frame has created the table, it then behaves as if that connection had: DROP TABLE deletes an embedded one.
        """
        self._declare(connection, _strip_keyspace(name), self._find(name))

    def _declare(self, connection: Any, sql_name: str, cql_name: str) -> None:
        declared = declarations.find(connection, sql_name, self.location)
        if declared is None:
            keyspace, table = cql_name.replace('"', "").split(".")
            definition, is_owned = self._list().get((keyspace, table), (None, False))
            if not (sql_name.lower() == table and self._reclaim(connection, cql_name)):
                declarations.create(connection, sql_name, cql_name, self.location, None if is_owned else definition)
        elif declared != cql_name:
            raise StoreError(f"cannot declare {cql_name}: the SQL table {sql_name} stands for {declared}", errno.EEXIST)

    def changes(self, table: str, cursor: Optional[str] = None, *, timeout: Optional[float] = None) -> "Feed":
        """Return an iterator over the changes after `cursor`, or over all retained ones, that waits for new ones.

        It ends when it has waited `timeout` seconds for an event, and can then be iterated again. It also waits for an
        unavailable cluster, and raises StoreError if the time runs out first.
        """
        handle = capi.Handle("feed", "ringlet_feed_close")
        self._call("ringlet_feed_open", self._find(table, self._connection), capi.encode(cursor), byref(handle.pointer))
        return Feed(handle, cursor, timeout)


@dataclasses.dataclass(frozen=True)
class Table:
    """A table, or some of its rows and columns. It holds no data: each Arrow consumer that receives it starts a scan."""

    store: Store
    name: str
    ttl: bool = False
    writetime: bool = False
    selected: tuple[str, ...] = ()
    conditions: tuple[tuple[str, str, str], ...] = ()
    cql_types: bool = False
    _function: str = dataclasses.field(default="ringlet_export_numbers", repr=False)

    def _as_stored(self) -> "Table":
        """Return the table with text for the numbers without a size, so that a copy keeps all their digits."""
        return dataclasses.replace(self, _function="ringlet_export")

    def select(self, *columns: Union[str, Sequence[str]]) -> "Table":
        """Return the table with only these columns, in this order."""
        names = tuple(name for item in columns for name in ([item] if isinstance(item, str) else item))
        if not names:
            raise ValueError("select needs at least one column")
        return dataclasses.replace(self, selected=names)

    def where(self, /, *comparison: Any, **values: Any) -> "Table":
        """Return the rows that also match `where(origin="JFK")` or `where("delay", ">", 60)`.

        The operators are =, !=, <, <=, >, >=, and "in" and "not in", which take a list. `where("delay", "is null")` and
        "is not null" take no value. A time must have a zone if and only if its column does, unless that zone is UTC.
        """
        if len(comparison) == 2 and str(comparison[1]).upper() in ("IS NULL", "IS NOT NULL"):
            comparison += (None,)
        elif len(comparison) == 3 and str(comparison[1]).upper() in ("IS", "IS NOT") and comparison[2] is None:
            comparison = comparison[0], comparison[1] + " NULL", None
        elif len(comparison) not in (0, 3) or (comparison and "NULL" in str(comparison[1]).upper()):
            raise TypeError('where takes column=value, or a column, an operator and a value: where("delay", ">", 60)')

        conditions = self.conditions
        for column, op, value in ([comparison] if comparison else []) + [(c, "=", v) for c, v in values.items()]:
            if not isinstance(column, str):
                raise TypeError(f"column names must be strings: {column!r}")
            operand = _to_json(value)
            if op.upper() not in ("IN", "NOT IN"):
                operand = _mark_literal(operand)
            elif isinstance(operand, list):
                operand = list(map(_mark_literal, operand))
            else:
                raise TypeError(f'"{op}" takes a list of values for column {column}, not {type(value).__name__}')
            conditions += ((column, "=" if op == "==" else op.upper(), json.dumps(operand)),)
        return dataclasses.replace(self, conditions=conditions)

    def __arrow_c_stream__(self, requested_schema: object = None) -> object:
        declarations.check_no_transaction(self.store._connection)
        filters = (capi.Filter * len(self.conditions))(*(capi.Filter(*map(capi.encode, c)) for c in self.conditions))
        request = capi.ExportOptions(*capi.encode_names(self.selected), filters, len(filters), self.ttl, self.writetime)
        capsule = capi.new_capsule()
        function = "ringlet_export_cql_types" if self.cql_types else self._function
        self.store._call(function, self.name, byref(request), capi.get_stream(capsule))
        return capsule


class Change(NamedTuple):
    """An event of a change feed. The fields are the columns of ringlet_changes in SQL, with their JSON decoded."""

    cursor: str
    id: str
    op: str
    event: dict[str, Any]
    key: Optional[dict[str, Any]] = None
    cells: Optional[dict[str, Any]] = None
    writetime: Optional[int] = None
    ttl: Optional[int] = None


class Feed:
    """The iterator of `Store.changes`."""

    def __init__(self, handle: capi.Handle, cursor: Optional[str], timeout: Optional[float]) -> None:
        self._handle = handle
        self._timeout = math.inf if timeout is None else timeout
        self._lock = threading.Lock()
        #: The cursor that resumes after the last event returned.
        self.cursor = cursor

    def __iter__(self) -> "Feed":
        return self

    def __next__(self) -> Change:
        deadline = time.monotonic() + self._timeout
        has_warned = False
        while True:
            is_last = time.monotonic() >= deadline
            try:
                # The first call may only end a pass that began before the latest writes.
                change = self._poll() or (self._poll() if is_last else None)
                if change:
                    self.cursor = change.cursor
                    return change
            except StoreError as error:
                if is_last or error.errno not in (errno.EAGAIN, errno.ETIMEDOUT):
                    raise
                if not has_warned:
                    logging.getLogger("ringlet").warning("%s; retrying", error)
                has_warned = True
            if is_last:
                raise StopIteration
            time.sleep(_POLL_INTERVAL_S)

    def _poll(self) -> Optional[Change]:
        text = ctypes.c_char_p()
        with self._lock, self._handle.use() as feed:
            capi.call("ringlet_feed_next", feed, byref(text))
            return Change(**json.loads(text.value, parse_float=_parse_number)) if text.value else None

    def close(self) -> None:
        self._handle.close()


def _strip_keyspace(name: str) -> str:
    return name.rpartition(".")[2].strip('"')


def _get_spare_prefix(cql_name: str) -> str:
    """Return how the names of a table's spare tables begin. The time of their creation follows."""
    return f"{cql_name.partition('.')[0]}.replacing_{hashlib.sha256(cql_name.encode()).hexdigest()[:12]}_"


def _parse_number(text: str) -> Union[float, Decimal]:
    """Return a float, unless that would lose digits of a decimal."""
    number, exact = float(text), Decimal(text)
    return number if Decimal(repr(number)) == exact else exact


class _Literal(str):
    """The text of a value that is not a string, such as a blob or a time."""


def _mark_literal(operand: Any) -> Any:
    """Return the operand in a form that a text column refuses unless it was a string (struct ringlet_filter)."""
    return {"literal": operand} if isinstance(operand, _Literal) else operand


def _to_json(value: Any) -> Any:
    """Convert the operand of a filter to a form that CQL's fromJson accepts."""
    if hasattr(value, "as_py"):  # a scalar of pyarrow
        value = value.as_py()
    elif type(value).__name__ == "datetime64":
        value = value.astype("datetime64[us]").item() if "T" in str(value) else value.item()
    if type(value).__name__ in ("NAType", "NaTType"):  # the nulls of pandas
        return None
    if isinstance(value, datetime.timedelta):
        return _Literal(f"{value // datetime.timedelta(microseconds=1) * 1000 + getattr(value, 'nanoseconds', 0)}ns")
    if isinstance(value, float) and not math.isfinite(value):
        return _Literal(json.dumps(value))
    if value is None or isinstance(value, (str, int, float)):
        return value
    if isinstance(value, (bytes, bytearray, memoryview)):
        return _Literal("0x" + value.hex())
    if isinstance(value, datetime.datetime):
        has_odd_offset = (value.utcoffset() or datetime.timedelta()).seconds % 60  # as in local mean time
        return _Literal((value.astimezone(datetime.timezone.utc) if has_odd_offset else value).isoformat())
    if isinstance(value, Mapping):
        return {_to_json(key): _to_json(item) for key, item in value.items()}
    if isinstance(value, Iterable):
        return [_to_json(item) for item in value]
    return _to_json(value.item()) if hasattr(value, "item") else _Literal(value)  # NumPy's scalars have `item`


def _export_frame(frame: Any) -> object:
    """Return the capsule of a frame's stream."""
    pandas = sys.modules.get("pandas")
    if pandas and isinstance(frame, pandas.DataFrame):
        for name in frame.index.names:
            if name in frame.columns and not frame.index.get_level_values(name).equals(pandas.Index(frame[name])):
                raise ValueError(f"the index {name} differs from the column of that name; rename or drop one of them")
        for level, name in enumerate(frame.index.names):
            if name is None and len(frame) and frame.index.get_level_values(level).inferred_type != "integer":
                raise ValueError('the index has values but no name; store it with rename_axis("NAME"), '
                                 "or omit it with reset_index(drop=True)")
        # Row numbers would become the column __index_level_0__, and a named RangeIndex would be lost.
        named = [name for name in frame.index.names if name is not None and name not in frame.columns]
        frame = (frame.reset_index(named) if named else frame).reset_index(drop=True)
    polars = sys.modules.get("polars")
    if polars and isinstance(frame, polars.DataFrame):
        for name, dtype in frame.schema.items():
            if dtype == polars.Object:  # polars would export the memory addresses of the objects
                raise TypeError(f"column {name} has the polars type Object; convert its values to strings or bytes")
    if not hasattr(frame, "__arrow_c_stream__"):
        raise TypeError(f"{type(frame).__name__} has no __arrow_c_stream__; pass a frame of pandas, polars, pyarrow or DuckDB")
    return frame.__arrow_c_stream__()


def _print_progress(rows: int) -> None:
    print(f"\r{rows:,} rows processed", end="", file=sys.stderr, flush=True)


def _wrap_progress(report: Callable[[int], object], failures: list[BaseException]) -> Any:
    """Return a C callback that calls `report`, and its context. An exception is added to `failures`, and stops the import."""

    # ctypes discards the exceptions of a callback. A function would raise a pending KeyboardInterrupt before it has
    # entered its try block, whereas a generator resumes inside it.
    def run() -> Generator[int, int, None]:
        try:
            while True:
                report((yield 0))
        except GeneratorExit:
            return
        except BaseException as error:
            failures.append(error)
        while True:
            yield 1

    generator = run()
    next(generator)
    return capi.Progress(type(generator).send), generator
