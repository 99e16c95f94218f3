"""Connections and cursors."""

import contextlib
import datetime
import decimal
import os
import weakref
from collections.abc import Mapping
from itertools import chain

from django.apps import apps
from django.core.exceptions import ImproperlyConfigured
from django.db import IntegrityError, NotSupportedError
from django.db.backends.sqlite3 import base as sqlite
from django.db.models import Exists, OuterRef, QuerySet
from django.utils.asyncio import async_unsafe

import ringlet
from ringlet.django import ddl, pool, transaction
from ringlet.django.client import DatabaseClient
from ringlet.django.creation import DatabaseCreation
from ringlet.django.features import DatabaseFeatures
from ringlet.django.introspection import DatabaseIntrospection
from ringlet.django.operations import FOR_UPDATE, DatabaseOperations
from ringlet.django.schema import DatabaseSchemaEditor, check_last_commit

Database = ringlet.dbapi

#: How long a writer waits for others, in seconds, unless OPTIONS has a "timeout".
TIMEOUT_S = 30

if Database.Connection is not sqlite.Database.Connection:  # pysqlite3 lacks what Django has registered with sqlite3
    for name in "BOOL", "DATE", "TIME", "DATETIME", "TIMESTAMP":
        Database.register_converter(name, sqlite.Database.converters[name])
    Database.register_adapter(decimal.Decimal, str)
    Database.register_adapter(datetime.date, sqlite.adapt_date)
    Database.register_adapter(datetime.datetime, sqlite.adapt_datetime)


def _decimal_type(field):
    """Ringlet's DECIMAL is a number only up to 15 digits and outside the partition key. NUMERIC is what SQLite stores."""
    if field["max_digits"] is None:
        return "numeric"
    name = "numeric" if field["max_digits"] > 15 or field["primary_key"] else "decimal"
    return f"{name}({field['max_digits']},{field['decimal_places']})"


def _round_duration(microseconds):
    """Round a half to the even neighbour, as timedelta does and SQLite's round() does not."""
    return None if microseconds is None else round(microseconds)


class Cursor(transaction.Cursor):
    """Takes Django's placeholders, and sends schema changes to the store."""

    convert_query = sqlite.SQLiteCursorWrapper.convert_query

    def execute(self, query, params=None):
        if FOR_UPDATE in query and self.db.in_cluster and "ringlet_key" not in query and not query.startswith("EXPLAIN"):
            raise NotSupportedError("In a cluster, raw SQL cannot lock rows with FOR UPDATE; use select_for_update().")
        if params is not None:
            query = self.convert_query(query, param_names=list(params) if isinstance(params, Mapping) else None)
        return super().execute(ddl.translate(query, self.db.in_cluster), () if params is None else params)

    def executemany(self, query, param_list):
        param_list = list(param_list)
        names = list(param_list[0]) if param_list and isinstance(param_list[0], Mapping) else None
        return super().executemany(self.convert_query(query, param_names=names), param_list)


class DatabaseWrapper(transaction.TransactionMixin, sqlite.DatabaseWrapper):
    # The vendor remains "sqlite", which selects the SQL of Django's functions and of other applications'.
    display_name = "Ringlet"
    is_ringlet = True
    # Ringlet's SMALLINT has 16 bits, whereas Django assumes that all integers of SQLite have 64.
    data_types = {**sqlite.DatabaseWrapper.data_types, "DecimalField": _decimal_type, "SmallIntegerField": "int2"}

    Database = Database
    SchemaEditorClass = DatabaseSchemaEditor
    client_class = DatabaseClient
    creation_class = DatabaseCreation
    features_class = DatabaseFeatures
    introspection_class = DatabaseIntrospection
    ops_class = DatabaseOperations

    def __init__(self, *args, **kwargs):
        super().__init__(*args, **kwargs)
        self.unchecked_tables = set()  # those that the transaction has written since its foreign keys were checked
        self._cursors = weakref.WeakSet()

    @property
    def in_cluster(self):
        return str(self.settings_dict["NAME"]).startswith(("http://", "https://", "cassandra://"))

    # Connections.

    def get_connection_params(self):
        parameters = {"timeout": TIMEOUT_S, **super().get_connection_params()}
        if not self.in_cluster:
            self.transaction_mode = self.transaction_mode or "IMMEDIATE"
        return parameters

    @async_unsafe
    def get_new_connection(self, conn_params):
        self._pool_key = (conn_params, self.init_commands, os.getpid())
        if connection := pool.take(self._pool_key):
            self._refresh(connection)
            return connection

        connection = ringlet.sqlite.connect_mirror(**conn_params)
        sqlite.register_functions(connection)
        connection.create_function("django_round_duration", 1, _round_duration, deterministic=True)
        for command in "SELECT ringlet_allow_filtering(1)", "PRAGMA legacy_alter_table = OFF", *self.init_commands:
            connection.execute(command)

        if connection.execute("SELECT 1 FROM sqlite_master WHERE name = 'django_migrations' AND rootpage").fetchall():
            connection.close()
            raise ImproperlyConfigured(
                f"{conn_params['database']} holds the tables of Django's SQLite backend, which are not in Ringlet's store. "
                "Run `dumpdata --natural-foreign -e contenttypes -e auth.permission` with that backend. "
                "Then choose a new NAME for Ringlet, and run migrate and loaddata"
            )
        return connection

    def _refresh(self, connection):
        """Follow the migrations of the cluster's other clients, and end an earlier request's unlogged mode.

        After a failure, the next statement reports the cause.
        """
        if self.in_cluster and connection:
            with contextlib.suppress(Database.Error):
                connection.execute("SELECT ringlet_batch('logged'), ringlet_refresh()").fetchall()

    def close_if_unusable_or_obsolete(self):
        super().close_if_unusable_or_obsolete()
        self._refresh(self.connection)

    def _close(self):
        """Return the connection to the pool. An unfinished query would hold its snapshot in the next request."""
        cursors, self._cursors = self._cursors, weakref.WeakSet()
        if self.in_atomic_block or not self.is_usable():  # in a block, Django keeps its reference to the connection
            return super()._close()

        with self.wrap_database_errors:
            for cursor in cursors:
                cursor.close()
            self.connection.rollback()
        pool.give(self._pool_key, self.connection)

    def is_usable(self):
        """Ringlet reconnects to a cluster by itself, so only a closed connection is unusable."""
        try:
            return self.connection is not None and bool(self.connection.cursor())
        except Database.Error:
            return False

    def create_cursor(self, name=None):
        cursor = self.connection.cursor(factory=Cursor)
        cursor.db = self
        self._cursors.add(cursor)
        return cursor

    def query(self, sql, params=()):
        """Return the rows of a statement that Django's log of queries does not show."""
        self.ensure_connection()
        with self.wrap_database_errors:
            return self.create_cursor().execute(sql, params).fetchall()

    # Transactions.

    def prepare_database(self):
        """`migrate` calls this first."""
        check_last_commit(self)

    def _start_transaction_under_autocommit(self):
        self.unchecked_tables.clear()
        super()._start_transaction_under_autocommit()

    # Foreign keys are not enforced, but loaddata and TestCase can check them by the models.

    def disable_constraint_checking(self):
        return True

    def enable_constraint_checking(self):
        pass

    def check_constraints(self, table_names=None):
        tables = set(self.unchecked_tables if table_names is None else table_names)
        self.unchecked_tables -= tables

        models = (model for model in apps.get_models(include_auto_created=True) if model._meta.db_table in tables)
        for field in chain.from_iterable(model._meta.local_concrete_fields for model in models if model._meta.managed):
            if field.remote_field and field.db_constraint:
                self._check_foreign_key(field)

    def _check_foreign_key(self, field):
        table, target = field.model._meta.db_table, field.target_field
        parents = QuerySet(target.model).filter(**{target.attname: OuterRef(field.attname)})
        orphans = QuerySet(field.model, using=self.alias).filter(~Exists(parents), **{f"{field.attname}__isnull": False})

        sql, params = orphans.order_by().values_list(field.attname, "pk")[:1].query.get_compiler(connection=self).as_sql()
        for value, *key in self.query(sql, params):
            raise IntegrityError(
                f"The row in table '{table}' with primary key '{', '.join(map(str, key))}' has an invalid foreign key: "
                f"{table}.{field.column} contains a value '{value}' that does not have a corresponding value in "
                f"{target.model._meta.db_table}.{target.column}."
            )
