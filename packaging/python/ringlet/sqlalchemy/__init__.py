"""The SQLAlchemy dialect for `ringlet:///app.db` and `ringlet://HOST:PORT/KEYSPACE` (docs/sqlalchemy.md).

It extends SQLAlchemy's SQLite dialect. SQLAlchemy finds it through an entry point, so applications need not import it.
"""

import importlib
import importlib.util

from ringlet.sqlalchemy.base import RingletDialect as dialect

# Alembic looks for its part of a dialect only among the modules that have been imported.
if importlib.util.find_spec("alembic"):
    importlib.import_module("ringlet.sqlalchemy.migration")

__all__ = ["dialect"]
