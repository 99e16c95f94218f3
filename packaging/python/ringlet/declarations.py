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
    return os.fsdecode(rows[0][0]) if rows else None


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


def find(connection: Any, name: str, location: str) -> Optional[str]:
    """Return the CQL name of the virtual table `name` of the main database, or None if the name is free.

    Raises StoreError if the name belongs to anything but a table of the store at `location`.
    """
    sql = _query(connection, "SELECT sql FROM main.sqlite_master WHERE name = ? COLLATE NOCASE AND type <> 'trigger'", name)
    if sql is None:
        return None
    tokens = [token for token in _TOKEN.findall(sql) if token]
    words = [_unquote(token) for token in tokens]
    if words[1] != "virtual" or words[5].lower() != "ringlet":  # CREATE VIRTUAL TABLE name USING ringlet (
        raise StoreError(f"{name} exists in the database, but is not a Ringlet table; use another name", errno.EEXIST)
    options = {words[i - 1]: words[i + 1] for i, token in enumerate(tokens) if token == "="}
    if "node" in options and not _is_same_store(connection, options["node"], location):
        raise StoreError(f"table {name} is stored in {options['node']}; pass that to ringlet.open", errno.ENOENT)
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


def create(connection: Any, name: str, cql_name: str, location: str) -> None:
    """Attach a table of the store at `location` to the main database."""
    is_beside = _is_same_store(connection, get_file(connection) + "-ringlet", location)
    node = "" if is_beside else ", node=" + _quote(location, "'")
    _query(connection, f"CREATE VIRTUAL TABLE main.{_quote(name)} USING ringlet({cql_name}{node})")
