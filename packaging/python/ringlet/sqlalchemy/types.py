"""Column types. Values are bound in the spelling that Ringlet returns, because expressions compare as plain text."""

from typing import Any, Callable

from sqlalchemy import types
from sqlalchemy.dialects.sqlite import base as sqlite


class _Time:
    def bind_processor(self, dialect: Any) -> Callable[[Any], Any]:
        write = super().bind_processor(dialect)  # type: ignore[misc]
        return lambda value: None if value is None else write(value).removesuffix(".000000")

    def result_processor(self, dialect: Any, coltype: Any) -> Callable[[Any], Any]:
        # A table that CQL has created marks its timestamps as UTC, and has nine digits in a time's fraction.
        read = super().result_processor(dialect, coltype)  # type: ignore[misc]
        length = 26 if isinstance(self, types.DateTime) else 15
        return lambda value: None if value is None else read(value.removesuffix("Z")[:length])


class DateTime(_Time, sqlite.DATETIME):
    pass


class Time(_Time, sqlite.TIME):
    pass


class UUID(types.UUID[Any]):
    """CQL's uuid, which has hyphens. The generic type Uuid is a CHAR(32), so that it sorts as it does in SQLite."""

    def bind_processor(self, dialect: Any) -> Callable[[Any], Any]:
        return lambda value: None if value is None else str(value)

    def literal_processor(self, dialect: Any) -> Callable[[Any], str]:
        return lambda value: types.String().literal_processor(dialect)(str(value))  # type: ignore[no-any-return]


COLSPECS = {**sqlite.colspecs, types.DateTime: DateTime, types.Time: Time, types.UUID: UUID}


class TypeCompiler(sqlite.SQLiteTypeCompiler):
    """Avoids the names that mean less than in SQLite: DECIMAL is text, DATETIME milliseconds, and FLOAT had 32 bits."""

    def visit_FLOAT(self, type_: Any, **kw: Any) -> str:
        return "REAL"

    def visit_DATETIME(self, type_: Any, **kw: Any) -> str:
        return "DATETIME(6)"

    def visit_TIME(self, type_: Any, **kw: Any) -> str:
        return "TIME(6)"

    visit_TIMESTAMP = visit_DATETIME
    visit_DECIMAL = sqlite.SQLiteTypeCompiler.visit_NUMERIC
    visit_BINARY = visit_VARBINARY = sqlite.SQLiteTypeCompiler.visit_BLOB
