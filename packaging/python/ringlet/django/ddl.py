"""Translates SQLite's schema statements into Ringlet's.

The cursor applies this to every statement, so that the tables of RunSQL and createcachetable are in the store too.
"""

import re

from django.db import NotSupportedError

_SPACE = r"(?:\s|--[^\n]*\n|/\*.*?\*/)"
_QUOTED = r"""(?:"[^"]*")+|(?:'[^']*')+|`[^`]*`|\[[^\]]*\]"""
_NAME = rf"(?:{_QUOTED}|\w+)"
_FLAGS = re.IGNORECASE | re.DOTALL

_SCHEMA_STATEMENT = re.compile(rf"{_SPACE}*((?:CREATE|ALTER|DROP\s+INDEX)\b.*)", _FLAGS)
_CREATE_TABLE = re.compile(rf"CREATE\s+TABLE\s+((?:IF\s+NOT\s+EXISTS\s+)?{_NAME})\s*\((.*)\)[^()]*", _FLAGS)
_ALTERATION = re.compile(r"ALTER|DROP|CREATE\s+(?:UNIQUE\s+)?INDEX", _FLAGS)
_PORTABLE = re.compile(r"CREATE\s+(?:TEMP|VIRTUAL\s+TABLE\s.*?\bUSING\s+ringlet\b)", _FLAGS)

#: A table without a key gets this one. A migration that replaces a model's key has such a table in between.
_HIDDEN_KEY = "ringlet_order TIMEUUID HIDDEN DEFAULT (ringlet_timeuuid())"

# The last alternative of these two skips strings and quoted names.
_TYPE = re.compile(
    rf"((?:^|,|\bADD(?:\s+COLUMN)?){_SPACE}*{_NAME}\s+)(datetime|timestamp|time|decimal)\b(?!\s*\()|{_QUOTED}", _FLAGS
)
_KEY = re.compile(
    rf"(PRIMARY\s+KEY(?:\s*\((?:{_QUOTED}|[^()\"'`\[]|\((?:{_QUOTED}|[^()\"'`\[])*\))*\)|\s+(?:ASC|DESC))?)"
    rf"(\s+ON\s+CONFLICT)?|{_QUOTED}",
    _FLAGS,
)


def _widen_type(match):
    """Django's times have microseconds, and its decimals are numbers, whereas Ringlet's plain DECIMAL is text."""
    if not match[1]:
        return match[0]
    return match[1] + ("numeric" if match[2].lower() == "decimal" else match[2] + "(6)")


def _reject_duplicates(match):
    return match[0] + " ON CONFLICT ABORT" if match[1] and not match[2] else match[0]


def translate(sql, in_cluster):
    """Return the statement that has the effect of `sql` on the store, which for most statements is `sql` itself.

    Raises NotSupportedError for an object that would silently be created outside the store.
    """
    match = _SCHEMA_STATEMENT.match(sql)
    if not match:
        return sql
    statement = match[1]

    if table := _CREATE_TABLE.fullmatch(statement):
        definition = _TYPE.sub(_widen_type, table[2])
        if not any(key[1] for key in _KEY.finditer(definition)):
            definition = f"{_HIDDEN_KEY}, {definition}, PRIMARY KEY (ringlet_order)"
        elif "last_write_wins=1" not in definition:
            definition = _KEY.sub(_reject_duplicates, definition)
        return f"CREATE VIRTUAL TABLE {table[1]} USING ringlet({definition}, allow_filtering=1, short_names='no')"

    if _ALTERATION.match(statement):
        statement = _TYPE.sub(_widen_type, statement) if statement[0] in "Aa" else statement
        return "SELECT ringlet_alter('%s')" % statement.replace("'", "''")

    if statement.split(None, 2)[1:2] in (["TABLE"], ["table"]) or (in_cluster and not _PORTABLE.match(statement)):
        raise NotSupportedError(
            f"Ringlet cannot store the result of {' '.join(statement.split()[:4])} …; it stores tables that list their "
            "columns, and their indexes. Create other objects as TEMP on each connection"
        )
    return sql
