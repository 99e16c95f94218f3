"""SQLite connections with Ringlet loaded.

Ringlet requires a SQLite that can load extensions. Many Python builds, such as pyenv's default, cannot. `connect` then
uses the package pysqlite3-binary, whose module has the same API as sqlite3.
"""

import os
import sqlite3
from typing import Any, Union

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


#: The DB-API module that `connect` uses: `sqlite3` if it can load extensions, otherwise `pysqlite3`. Catch its
#: exceptions, and pass it to SQLAlchemy as `create_engine(…, module=ringlet.dbapi)`.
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


def connect(database: Union[str, "os.PathLike[str]"] = ":memory:", **options: Any) -> sqlite3.Connection:
    """Open a database file with Ringlet loaded. Ringlet stores its data next to the file, in `DATABASE-ringlet/`.

    The options are those of sqlite3.connect.
    """
    if str(database).startswith(("http://", "https://", "cassandra://")):
        raise dbapi.OperationalError(
            'connect takes a file; for a cluster, call '
            'db = ringlet.connect(), then db.execute("SELECT ringlet_connect(?)", [url])'
        )
    connection = dbapi.connect(os.fspath(database), **options)
    try:
        load(connection)
    except BaseException:
        connection.close()
        raise
    return connection  # type: ignore[no-any-return]
