"""Apache Cassandra's data model in SQLite, and test clusters.

>>> import ringlet
>>> connection = ringlet.connect("app.db")   # a SQLite connection with Ringlet's tables and functions
>>> ringlet.load(connection)                 # load Ringlet into an existing connection
>>> store = ringlet.open("app.db")           # the same tables as data frames
>>> with ringlet.Cluster(3) as cluster:      # three nodes on loopback that speak Cassandra's protocol
...     cluster.contact_points, cluster.port
"""

from typing import TYPE_CHECKING, Any

from ringlet.cluster import Cluster, Node
from ringlet.errors import ClusterError, ExtensionError, RingletError, StoreError
from ringlet.files import EXTENSION, PROGRAM
from ringlet.sqlite import connect, dbapi, error_code, load

if TYPE_CHECKING:
    from ringlet.store import Change, Feed, Store, Table

    open = Store

# These names come from the module that `connect` uses. Those of sqlite3 do not work with a connection of pysqlite3.
Binary = dbapi.Binary
Connection = dbapi.Connection
Cursor = dbapi.Cursor
DataError = dbapi.DataError
DatabaseError = dbapi.DatabaseError
Date = dbapi.Date
DateFromTicks = dbapi.DateFromTicks
Error = dbapi.Error
IntegrityError = dbapi.IntegrityError
InterfaceError = dbapi.InterfaceError
InternalError = dbapi.InternalError
NotSupportedError = dbapi.NotSupportedError
OperationalError = dbapi.OperationalError
PARSE_COLNAMES = dbapi.PARSE_COLNAMES
PARSE_DECLTYPES = dbapi.PARSE_DECLTYPES
ProgrammingError = dbapi.ProgrammingError
Row = dbapi.Row
Time = dbapi.Time
TimeFromTicks = dbapi.TimeFromTicks
Timestamp = dbapi.Timestamp
TimestampFromTicks = dbapi.TimestampFromTicks
Warning = dbapi.Warning
apilevel = dbapi.apilevel
paramstyle = dbapi.paramstyle
register_adapter = dbapi.register_adapter
register_converter = dbapi.register_converter
sqlite_version = dbapi.sqlite_version
sqlite_version_info = dbapi.sqlite_version_info
threadsafety = dbapi.threadsafety

# Warning and open are omitted, because `from ringlet import *` would hide the built-in names.
__all__ = [
    "EXTENSION",
    "PARSE_COLNAMES",
    "PARSE_DECLTYPES",
    "PROGRAM",
    "Binary",
    "Change",
    "Cluster",
    "ClusterError",
    "Connection",
    "Cursor",
    "DataError",
    "DatabaseError",
    "Date",
    "DateFromTicks",
    "Error",
    "ExtensionError",
    "Feed",
    "IntegrityError",
    "InterfaceError",
    "InternalError",
    "Node",
    "NotSupportedError",
    "OperationalError",
    "ProgrammingError",
    "RingletError",
    "Row",
    "Store",
    "StoreError",
    "Table",
    "Time",
    "TimeFromTicks",
    "Timestamp",
    "TimestampFromTicks",
    "__version__",
    "apilevel",
    "connect",
    "dbapi",
    "error_code",
    "load",
    "paramstyle",
    "register_adapter",
    "register_converter",
    "sqlite_version",
    "sqlite_version_info",
    "threadsafety",
]


def __getattr__(name: str) -> Any:
    if name in ("Change", "Feed", "Store", "Table", "open"):
        from ringlet import store  # imported lazily: some builds of Python lack ctypes

        return getattr(store, "Store" if name == "open" else name)
    if name != "__version__":
        raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
    from importlib.metadata import version  # imported lazily: it would double this package's import time

    return version("ringlet")
