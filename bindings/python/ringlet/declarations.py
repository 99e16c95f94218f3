"""Reads and creates the definitions of virtual tables, always through the application's own connection."""

import errno
import os
from typing import Any, Optional

from ringlet.errors import StoreError


def _query(connection: Any, sql: str, *values: str) -> Optional[str]:
    """Return the first value of a query, whatever factories the connection has."""
    cursor = connection.cursor()
    if hasattr(cursor, "row_factory"):
        cursor.row_factory = None
    rows = list(cursor.execute(sql, values))
    return os.fsdecode(rows[0][0]) if rows and rows[0][0] is not None else None


def _quote(text: str, mark: str = '"') -> str:
    return mark + text.replace(mark, mark * 2) + mark


def get_file(connection: Any) -> str:
    """Return the path of the main database, or "" if it is in memory."""
    return _query(connection, "SELECT file FROM pragma_database_list WHERE name = 'main'") or ""


def _is_same_store(connection: Any, node: str, location: str) -> bool:
    if "://" in node:  # two addresses of one cluster cannot be recognized as such
        return "://" in location
    return os.path.realpath(os.path.join(os.path.dirname(get_file(connection)), node)) == location


def _get_default_store(connection: Any) -> str:
    """Return the directory or URL of the tables that have no `node=`, or "" if they are temporary."""
    file, selected = get_file(connection), _query(connection, "SELECT ringlet_location()")
    if selected:
        return selected if "://" in selected else os.path.abspath(selected)
    return file and file + "-ringlet"


def finish_drops(connection: Any, location: str) -> None:
    """Make a new connection finish the drops that its file has committed, as it does when it first uses its store."""
    default = _get_default_store(connection)
    if default and "://" not in default and _is_same_store(connection, default, location):
        _query(connection, "SELECT ringlet_cql('SELECT key FROM system.local')")


def check_no_transaction(connection: Any) -> None:
    """Raise StoreError if the connection has a transaction, whose rows a frame would neither see nor join."""
    try:
        is_open = connection and connection.in_transaction
    except Exception:  # each module has its own error for a closed connection
        is_open = False

    if is_open:
        raise StoreError(
            "the connection has an open transaction, and frames cannot be part of it: commit first, or open the store "
            "without connection=",
            errno.EINVAL,
        )


def find(connection: Any, name: str, location: str) -> Optional[str]:
    """Return the CQL name of the virtual table `name` of the main database, or None if the name is free.

    Raises StoreError if the name belongs to anything but a table of the store at `location`.
    """
    default = _get_default_store(connection)
    is_default = bool(default) and _is_same_store(connection, default, location)
    if not is_default and _is_same_store(connection, get_file(connection) + "-ringlet", location):
        raise StoreError(f"the connection uses {default} instead of {location}; pass that to ringlet.open", errno.ENOENT)
    if _query(connection, "SELECT name FROM temp.sqlite_master WHERE name = ? COLLATE NOCASE AND type <> 'trigger'", name):
        raise StoreError(f"{name} is a temporary table of the connection; use another name", errno.EEXIST)

    if not _query(connection, "SELECT name FROM main.sqlite_master WHERE name = ? COLLATE NOCASE AND type <> 'trigger'", name):
        return None

    node, _, cql_name = (_query(connection, "SELECT ringlet_location(?)", name) or "").rpartition("/")
    if not cql_name:
        raise StoreError(f"{name} exists in the database, but is not a Ringlet table; use another name", errno.EEXIST)
    if not (_is_same_store(connection, node, location) if node else is_default):
        store = node or default or "a temporary directory"
        raise StoreError(f"table {name} is stored in {store}; pass that to ringlet.open", errno.ENOENT)
    return cql_name


def create(connection: Any, name: str, cql_name: str, location: str, definition: Optional[str]) -> None:
    """Declare a table of the store at `location` in the main database.

    With its `definition`, the table behaves as if SQL had created it, so that DROP TABLE deletes an embedded one. It is
    only attached if there is none, or if the SQL name does not lead to its CQL name.
    """
    default = _get_default_store(connection)
    node = "" if default and _is_same_store(connection, default, location) else ", node=" + _quote(location, "'")
    is_named = cql_name == '"public".' + _quote(name.lower()) and len(name) <= 48
    arguments = definition if definition and is_named else cql_name
    _query(connection, f"CREATE VIRTUAL TABLE main.{_quote(name)} USING ringlet({arguments}{node})")


def drop(connection: Any, name: str) -> None:
    _query(connection, f"DROP TABLE main.{_quote(name)}")
