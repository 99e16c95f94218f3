"""SQLite connections with Ringlet loaded.

Ringlet requires a SQLite that can load extensions. Many Python builds, such as pyenv's default, cannot. `connect` then
uses the package pysqlite3-binary, whose module has the same API as sqlite3.
"""

import contextlib
import functools
import os
import re
import sqlite3
import sys
import urllib.parse
from typing import Any, Dict, Iterator, NamedTuple, Optional, Union

from ringlet import files
from ringlet.errors import ExtensionError


def _choose() -> Any:
    if hasattr(sqlite3.Connection, "enable_load_extension"):
        return sqlite3
    try:
        import pysqlite3  # type: ignore[import-untyped]
    except ImportError:
        return sqlite3  # `load` reports the problem
    return pysqlite3


#: The DB-API module that `connect` uses: `sqlite3` if it can load extensions, otherwise `pysqlite3`. Catch its exceptions.
dbapi: Any = _choose()


def load(connection: Any) -> None:
    """Load Ringlet into a sqlite3, pysqlite3 or apsw connection.

    Extension loading is disabled on the connection afterwards. A process can load Ringlet into only one copy of SQLite,
    so loading it into a connection of a second one of these modules fails with an error.

    Raises ExtensionError if the connection cannot load extensions, or if the extension does not run on this system.
    """
    files.check()
    if isinstance(connection, (str, os.PathLike)):
        raise TypeError("load takes a connection; to open a file, call ringlet.connect(path)")
    if not hasattr(connection, "enable_load_extension"):
        kind = type(connection)
        raise ExtensionError(
            f"{kind.__module__}.{kind.__qualname__} cannot load extensions, because this Python was built without them. "
            "Use ringlet.connect(path), which finds another SQLite (pip install pysqlite3-binary), or an apsw connection"
        )
    connection.enable_load_extension(True)
    try:
        connection.load_extension(files.EXTENSION)
    except Exception as error:
        if any(words in str(error) for words in ("GLIBC", "ELF", "shared object", "file too short")):  # linker errors
            raise ExtensionError(f"{error}: {files.MADE_FOR}") from error
        raise
    finally:
        connection.enable_load_extension(False)


class ClusterURL(NamedTuple):
    """The parts of a cluster's URL."""

    address: str  #: The scheme and the hosts, such as `http://10.0.0.1:7000,10.0.0.2:7000`.
    keyspace: str  #: Empty if the URL names none.
    options: Dict[str, str]  #: The decoded query.


def split_url(database: Union[str, "os.PathLike[str]"]) -> Optional[ClusterURL]:
    """Split `SCHEME://HOST:PORT,…/KEYSPACE?OPTION=VALUE&…`. Return None if `database` is a file instead."""
    match = re.fullmatch(r"((?:https?|cassandra)://(?:[^/?]|(?<=:)//)*)/*([^?]*?)/*(?:\?(.*))?", str(database), re.DOTALL)
    if not match:
        return None

    pairs = (item.partition("=") for item in (match[3] or "").split("&") if item)
    return ClusterURL(match[1], match[2], {name: urllib.parse.unquote(value) for name, _, value in pairs})


#: pysqlite3 reports only primary result codes, and sqlite3 none before Python 3.11.
_LACKS_CODES = dbapi is not sqlite3 or sys.version_info < (3, 11)
#: The primary codes of a file's failures: PERM, READONLY, IOERR, CORRUPT, FULL, CANTOPEN, AUTH and NOTADB.
_FILE_CODES = 3, 8, 10, 11, 13, 14, 23, 26
#: How SQLite's own texts for them begin. They decide only whether a message is extended.
_VAGUE = "disk I/O", "database disk", "database or", "unable to open", "attempt to", "authoriz", "access", "file is not"


def _explain(error: Any) -> None:
    """Complete an error that has just been raised in this thread with Ringlet's code, and with its cause if it is vague."""
    reported = getattr(error, "sqlite_errorcode", None)
    if not _LACKS_CODES and (reported or 0) & 0xFF not in _FILE_CODES:
        return

    with contextlib.closing(dbapi.connect(":memory:")) as other:
        load(other)
        code, cause = other.execute("SELECT ringlet_errcode(), ringlet_last_error()").fetchone()
    if code and reported in (None, code, code & 0xFF):
        error.extendedresult = code
        if cause and str(error).startswith(_VAGUE) and cause not in str(error):
            error.args = (f"{error}: {cause}",)


_GAP = r"(?:\s|--[^\n]*\n|/\*(?:[^*]|\*(?!/))*\*/)"
#: The statements that `ringlet_alter` takes. The group matches those that SQLite would ignore for a partitioned table.
_ALTERATION = re.compile(rf"(?:{_GAP}|[;\ufeff])*(?:ALTER\b|CREATE{_GAP}+(?:INDEX|UNIQUE)\b|DROP{_GAP}+INDEX\b({_GAP}+IF\b)?)", re.I)


def _split(script: str) -> Iterator[str]:
    """Yield the statements of a script."""
    start = 0
    for token in re.finditer(r"""'[^']*'|"[^"]*"|`[^`]*`|\[[^]]*]|--[^\n]*|/\*.*?\*/|;""", script, re.DOTALL):
        if token[0] == ";" and dbapi.complete_statement(script[start : token.end()]):
            yield script[start : token.end()]
            start = token.end()
    yield script[start:]


@functools.lru_cache(maxsize=64)
def _altering(base: Any) -> Any:
    """Return a subclass of a class of connections or cursors that can alter and index partitioned tables."""
    if not isinstance(base, type):
        return base
    inherited: Any = base

    def execute(self: Any, sql: Any, *arguments: Any, **options: Any) -> Any:
        match = isinstance(sql, str) and _ALTERATION.match(sql)
        if not match or not match[1]:
            try:
                return inherited.execute(self, sql, *arguments, **options)
            except dbapi.OperationalError as error:
                if not match or getattr(error, "sqlite_errorcode", 1) != 1:
                    raise
        return dbapi.Cursor.execute(self, "SELECT 1 WHERE ringlet_alter(?)", (sql,))  # it returns no row

    def executemany(self: Any, sql: Any, rows: Any) -> Any:
        if not (isinstance(sql, str) and _ALTERATION.match(sql)):
            return inherited.executemany(self, sql, rows)
        for row in rows:
            execute(self, sql, row)
        return self

    def executescript(self: Any, script: Any) -> Any:
        statements = list(_split(script)) if isinstance(script, str) and re.search("(?i)alter|index", script) else []
        if not any(map(_ALTERATION.match, statements)):
            return inherited.executescript(self, script)

        # The empty script ends a transaction wherever any other would. No statement may then begin one implicitly.
        inherited.executescript(self, "")
        connection, level = self.connection, self.connection.isolation_level
        if not connection.in_transaction:
            connection.isolation_level = None
        try:
            for statement in statements:
                execute(self, statement).fetchall()
        finally:
            if level is not None:
                connection.isolation_level = level
        return self

    def cursor(self: Any, factory: Any = dbapi.Cursor) -> Any:
        return inherited.cursor(self, _altering(factory))

    shortcuts = {
        "execute": lambda self, *arguments: self.cursor().execute(*arguments),
        "executemany": lambda self, sql, rows: self.cursor().executemany(sql, rows),
        "executescript": lambda self, script: self.cursor().executescript(script),
    }
    methods: Dict[str, Any] = {"execute": execute, "executemany": executemany, "executescript": executescript}
    if hasattr(base, "cursor"):  # the original shortcuts do not call cursor()
        methods = {name: call for name, call in shortcuts.items() if getattr(base, name) is getattr(dbapi.Connection, name)}
        methods["cursor"] = cursor
    return type(base.__name__, (base,), {**methods, "__module__": base.__module__})


def _explained(method: Any) -> Any:
    def call(*arguments: Any, **options: Any) -> Any:
        try:
            return method(*arguments, **options)
        except dbapi.DatabaseError as error:
            _explain(error)
            raise

    return call


@functools.lru_cache(maxsize=64)
def _explaining(base: Any) -> Any:
    """Return a subclass of a class of connections or cursors whose errors have their causes."""
    if not isinstance(base, type):
        return base

    def iterate(self: Any) -> Iterator[Any]:  # several times cheaper for each row than a wrapper of __next__
        try:
            yield from iter(functools.partial(base.__next__, self), self)  # type: ignore[attr-defined]
        except dbapi.DatabaseError as error:
            _explain(error)
            raise

    def cursor(self: Any, factory: Any = dbapi.Cursor) -> Any:
        return base.cursor(self, _explaining(factory))  # type: ignore[attr-defined]

    names = "execute executemany executescript fetchone fetchmany fetchall __next__ commit backup __exit__".split()
    methods = {name: _explained(getattr(base, name)) for name in names if hasattr(base, name)}
    methods.update({"cursor": cursor} if hasattr(base, "cursor") else {"__iter__": iterate})
    return type(base.__name__, (base,), {**methods, "__module__": base.__module__})


@functools.lru_cache(maxsize=None)
def _register_vfs() -> None:
    with contextlib.closing(dbapi.connect(":memory:")) as connection:
        load(connection)


def _may_be_link(name: str) -> bool:
    """Return True for the marked path of a link, and for a file that is too small to be a typical database with a table.

    The file must not be read here, because closing it would release the locks that SQLite holds on it in this process.
    """
    path = urllib.parse.unquote(urllib.parse.urlsplit(name).path) if name.startswith("file:") else name
    try:
        return os.path.exists(f"{path}-ringlet-link") or 0 < os.path.getsize(path) < 8192
    except OSError:
        return False


def connect(database: Union[str, "os.PathLike[str]"] = ":memory:", **options: Any) -> sqlite3.Connection:
    """Open a database file with Ringlet loaded. Ringlet stores its data next to the file, in `DATABASE-ringlet/`.

    A URL such as `http://10.0.0.1:7000,10.0.0.2:7000/shop?secret_file=PATH` or `cassandra://USER@HOST/shop` opens the
    replicated database of that keyspace instead, together with its partitioned tables. The query may also have `password`,
    `admin`, `cacert`, `cert`, `key`, `durability`, `leases`, `mode=ro`, and the options of any cluster's URL.

    The path of a link opens the database that the link names. `connect("file:app.db?admin=1", uri=True)` adds an option.

    The connection executes ALTER TABLE, CREATE INDEX and DROP INDEX on partitioned tables too, outside a transaction.

    The keyword arguments are those of sqlite3.connect.
    """
    name, url = os.fsdecode(database), split_url(database)
    if url:
        if url.options.get("mode") == "memory":
            raise dbapi.OperationalError("mode=memory would store nothing in the cluster; remove it from the URL")
        query = urllib.parse.urlencode({**url.options, "vfs": "ringlet"}, quote_via=urllib.parse.quote)
        path = urllib.parse.quote(f"{url.address}/{url.keyspace}", safe=":/,@")
        name, options["uri"] = f"file:{path}?{query}", True

    # A local file needs the VFS too, so that it can attach a link.
    _register_vfs()

    options["factory"] = _altering(options.get("factory", dbapi.Connection))

    # Explanations cost time in every call, and the errors of a local file need none if they have their codes.
    if _LACKS_CODES or "vfs=ringlet" in name or _may_be_link(name):
        options["factory"] = _explaining(options["factory"])
        connection = _explained(dbapi.connect)(name, **options)
    else:
        connection = dbapi.connect(name, **options)

    try:
        load(connection)
    except BaseException:
        connection.close()
        raise
    return connection  # type: ignore[no-any-return]


#: Extended result codes. docs/guarantees.md says what each promises.
BUSY, BUSY_SNAPSHOT, UNAVAILABLE, UNKNOWN_OUTCOME = 5, 517, 25601, 25857
#: Those of a replicated database. docs/reference/ordinary-tables.md describes them.
IOERR_UNAVAILABLE, IOERR_UNKNOWN_OUTCOME, IOERR_TURN_LOST, IOERR_SNAPSHOT_TOO_OLD = 25610, 25866, 26122, 26378
IOERR_REPLACED, IOERR_PARTIAL_COMMIT, IOERR_NAME_COLLISION = 26634, 26890, 27146


def error_code(error: Optional[BaseException]) -> Optional[int]:
    """Return the extended result code of an error of sqlite3, pysqlite3 or apsw, or of one that was raised from it.

    Returns None for other exceptions. Without `connect`, pysqlite3 has only primary codes. Before Python 3.11, sqlite3 has
    only those of Ringlet's own errors, and only with `connect`.
    """
    while error is not None and not (isinstance(error, (sqlite3.Error, dbapi.Error)) or hasattr(error, "extendedresult")):
        error = error.__cause__
    return getattr(error, "extendedresult", getattr(error, "sqlite_errorcode", None))


def is_conflict(error: BaseException) -> bool:
    """Return True if a transaction has lost a conflict or waited too long for a lock. Roll it back and run it again.

    It has then written nothing, unless it is in unlogged mode. The result is False if the outcome is unknown.
    """
    return (error_code(error) or 0) & 0xFF == BUSY
