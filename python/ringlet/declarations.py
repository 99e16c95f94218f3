"""Reads and creates the definitions of virtual tables, always through the application's own connection."""

import errno
import os
import re
from typing import Any, Optional

from ringlet.errors import StoreError

_TOKEN = re.compile(r"""(?s)--[^\n]*|/\*.*?\*/|((?:'[^']*')+|(?:"[^"]*")+|(?:`[^`]*`)+|\[[^]]*]|[\w$\x80-\U0010ffff]+|\S)""")


def _query(connection: Any, sql: str, *values: str) -> Optional[str]:
    """Return the first value of a query, whatever factories the connection has."""
    cursor = connection.cursor()
    if hasattr(cursor, "row_factory"):
        cursor.row_factory = None
    rows = list(cursor.execute(sql, values))
    return os.fsdecode(rows[0][0]) if rows and rows[0][0] is not None else None


def _quote(text: str, mark: str = '"') -> str:
    return mark + text.replace(mark, mark * 2) + mark


def _unquote(token: str) -> str:
    return token[1:-1].replace(token[-1] * 2, token[-1]) if token[0] in "'\"`[" else token.lower()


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


def has_option(options: str, name: str) -> bool:
    """Return true if the CQL that follows WITH sets the option `name`."""
    words = [_unquote(token) for token in _TOKEN.findall(options) if token]
    return (name, "=") in zip(words, words[1:])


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

    sql = _query(connection, "SELECT sql FROM main.sqlite_master WHERE name = ? COLLATE NOCASE AND type <> 'trigger'", name)
    if sql is None:
        return None
    tokens = [token for token in _TOKEN.findall(sql) if token]
    words = [_unquote(token) for token in tokens]
    if words[1] != "virtual" or words[5].lower() != "ringlet":  # CREATE VIRTUAL TABLE name USING ringlet (
        raise StoreError(f"{name} exists in the database, but is not a Ringlet table; use another name", errno.EEXIST)
    options = {words[i - 1]: words[i + 1] for i, token in enumerate(tokens) if token == "="}
    if not (_is_same_store(connection, options["node"], location) if "node" in options else is_default):
        store = options.get("node", default) or "a temporary directory"
        raise StoreError(f"table {name} is stored in {store}; pass that to ringlet.open", errno.ENOENT)
    if tokens[8] == ".":
        options.update(keyspace=words[7], table=words[9])
    elif tokens[8] in ",)":
        options.update(table=words[7])
    if "table" not in options and not re.fullmatch(r"\w{1,48}", name, re.ASCII):
        # This is the name that node_make_provisional_name() gives the table.
        table_id = _query(connection, "SELECT id FROM main.ringlet_owned_tables WHERE name = ? AND state = 'live'", name)
        if table_id is None:
            raise StoreError(f"the database has no record of table {name}; use its CQL name", errno.ENOENT)
        options["table"] = re.sub(rb"\W", b"_", name.encode().lower()[:35]).decode() + "_" + table_id.replace("-", "")[:12]
    return _quote(options.get("keyspace", "public")) + "." + _quote(options.get("table", name.lower()))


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
