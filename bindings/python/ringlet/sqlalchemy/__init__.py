"""The SQLAlchemy dialect for `ringlet:///app.db` and `ringlet://HOST:PORT/KEYSPACE` (docs/sqlalchemy.md).

It adds partitioned tables to SQLAlchemy's SQLite dialect. SQLAlchemy finds it through an entry point, so applications
need not import it.
"""

import importlib
import importlib.util

from ringlet.sqlalchemy.base import RingletDialect as dialect

if importlib.util.find_spec("alembic"):
    importlib.import_module("ringlet.sqlalchemy.autogenerate")

__all__ = ["dialect"]
