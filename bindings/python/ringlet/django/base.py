"""Connections, and the few places in which Django's SQLite backend must know about partitioned tables."""

import contextlib
import datetime
import decimal
import os
import warnings
from collections.abc import Mapping

from django.core.exceptions import ImproperlyConfigured
from django.db.backends.base.introspection import TableInfo
from django.db.backends.sqlite3 import base as sqlite
from django.utils.asyncio import async_unsafe
from django.utils.functional import cached_property

import ringlet
from ringlet.django import names, tables
from ringlet.django.creation import DatabaseCreation
from ringlet.django.options import partitioned_models
from ringlet.django.schema import DatabaseSchemaEditor

Database = ringlet.dbapi

if Database.Connection is sqlite.Database.Connection:
    Cursor = sqlite.SQLiteCursorWrapper
else:
    # This Python cannot load extensions. Its substitute, pysqlite3, lacks what Django has added to the module sqlite3.
    for name in "BOOL", "DATE", "TIME", "DATETIME", "TIMESTAMP":
        Database.register_converter(name, sqlite.Database.converters[name])
    Database.register_adapter(decimal.Decimal, str)
    Database.register_adapter(datetime.date, sqlite.adapt_date)
    Database.register_adapter(datetime.datetime, sqlite.adapt_datetime)

    class Cursor(Database.Cursor):
        def _convert(self, query, params):
            keys = list(params) if isinstance(params, Mapping) else None
            return sqlite.SQLiteCursorWrapper.convert_query(self, query, param_names=keys)

        def execute(self, query, params=None):
            if params is None:
                return super().execute(query)
            return super().execute(self._convert(query, params), params)

        def executemany(self, query, param_list):
            param_list = list(param_list)
            return super().executemany(self._convert(query, param_list and param_list[0]), param_list)


class Connection(Database.Connection):
    if not hasattr(Database.Connection, "getlimit"):

        def getlimit(self, category):
            """Django 6 asks for the limits on parameters and columns. This is the lower of SQLite's two defaults."""
            return 2000


class DatabaseFeatures(sqlite.DatabaseFeatures):
    def __init__(self, connection):
        super().__init__(connection)
        self.supports_json_field = True  # Django's probe would take the database's lock

    @cached_property
    def can_return_rows_from_update(self):
        """SQLite refuses UPDATE … RETURNING on a virtual table. Without it, Django 6 reads a value at its first use."""
        return not partitioned_models()


class DatabaseIntrospection(sqlite.DatabaseIntrospection):
    def get_table_list(self, cursor):
        partitioned = [TableInfo(name, "t") for name in tables.partitioned(self.connection.connection)]
        return sorted({*super().get_table_list(cursor), *partitioned} - {("ringlet_owned_tables", "t")})

    def get_primary_key_columns(self, cursor, table_name):
        return tables.key(self.connection.connection, table_name) or super().get_primary_key_columns(cursor, table_name)

    def get_constraints(self, cursor, table_name):
        if key := tables.key(self.connection.connection, table_name):
            flags = {"primary_key": True, "unique": False, "foreign_key": None, "check": False, "index": False}
            return {"__primary__": {"columns": key, **flags}}
        return super().get_constraints(cursor, table_name)


class DatabaseOperations(sqlite.DatabaseOperations):
    def execute_sql_flush(self, sql_list):
        """Empty the partitioned tables separately, because a cluster cannot do so in the others' transaction."""
        self.connection.ensure_connection()
        raw = self.connection.connection
        separate = {f"DELETE FROM {self.quote_name(table)};" for table in tables.partitioned(raw)} & set(sql_list)

        super().execute_sql_flush([sql for sql in sql_list if sql not in separate])
        for sql in separate:
            with self.connection.wrap_database_errors, tables.unlogged(raw):
                raw.execute(sql)


class DatabaseClient(sqlite.DatabaseClient):
    @classmethod
    def settings_to_cmd_args_env(cls, settings_dict, parameters):
        """The password goes into the environment, because other users can see the arguments."""
        is_admin, password = settings_dict["OPTIONS"].get("admin", False), settings_dict["PASSWORD"]
        load = f'.load "{ringlet.EXTENSION}"'
        commands = [load, f'.open "{names.to_uri({**settings_dict, "PASSWORD": ""}, is_admin)}"', load, ".timeout 5000"]
        if not is_admin:
            commands += [f".output {os.devnull}", "SELECT ringlet_restrict()", ".output"]

        options = [argument for command in commands for argument in ("-cmd", command)]
        return [cls.executable_name, *options, ":memory:", *parameters], {"RINGLET_PASSWORD": password} if password else None


class DatabaseWrapper(sqlite.DatabaseWrapper):
    # The vendor remains "sqlite", by which Django and other applications choose their SQL.
    Database = Database
    SchemaEditorClass = DatabaseSchemaEditor
    client_class = DatabaseClient
    creation_class = DatabaseCreation
    features_class = DatabaseFeatures
    introspection_class = DatabaseIntrospection
    ops_class = DatabaseOperations

    #: The ClusterURL of the open database, or None if it is local.
    url = None

    def get_connection_params(self):
        settings = self.settings_dict
        if settings["HOST"] or settings["PORT"]:
            raise ImproperlyConfigured("Remove HOST and PORT, and put them into NAME, as in cassandra://HOST:PORT/KEYSPACE")
        if "admin=" in str(settings["NAME"]).partition("?")[2]:
            raise ImproperlyConfigured('Remove the option admin from NAME, and set "OPTIONS": {"admin": True} if you need it')

        parameters = super().get_connection_params()
        if "transaction_mode" not in settings["OPTIONS"]:
            self.transaction_mode = "IMMEDIATE"
        return parameters

    @async_unsafe
    def get_new_connection(self, conn_params):
        parameters = {"factory": Connection, **conn_params}
        is_admin = parameters.pop("admin", False)
        raw = ringlet.connect(**{**parameters, "database": names.to_uri(self.settings_dict, is_admin)})

        try:
            self.url = names.url_of(self.settings_dict["NAME"]) if tables.schema(raw) == "partitioned" else None
            self._check_credentials()
            if not is_admin:
                raw.execute("SELECT ringlet_restrict()")

            sqlite.register_functions(raw)
            for command in "PRAGMA foreign_keys = ON", "PRAGMA legacy_alter_table = OFF", *self.init_commands:
                raw.execute(command)
            self._prepare_tables(raw)
        except BaseException:
            raw.close()
            raise
        return raw

    def _check_credentials(self):
        """Refuse a USER or a PASSWORD that has had no effect. A test database inherits them, and may be local."""
        name, user, password = (self.settings_dict[key] for key in ("NAME", "USER", "PASSWORD"))
        if not (user or password) or isinstance(name, names.TestName):
            return

        address = names.url_of(names.to_uri(self.settings_dict, False)).address if self.url else ""
        if "@" not in address or not address.startswith(f"cassandra://{user}@" if user else "cassandra://"):
            raise ImproperlyConfigured(
                "USER and PASSWORD apply only to the role of a cassandra:// URL. Remove them, or make NAME "
                f"cassandra://{user or 'USER'}@HOST/KEYSPACE or a link to that URL"
            )

    def _prepare_tables(self, raw):
        partitioned = tables.partitioned(raw)
        if "django_migrations" in partitioned:
            raise ImproperlyConfigured(
                "This is a site of Ringlet 0.5.0, whose models are all partitioned. Convert it with "
                "`python -m ringlet.django.convert` of Ringlet 0.6.0 (see docs/upgrade.md)"
            )
        if raw.execute("PRAGMA main.table_info(unfinished_ringlet_conversion)").fetchall():
            raise ImproperlyConfigured("The conversion of this site is incomplete; run ringlet.django.convert of Ringlet 0.6.0 again")

        # This is not an error, because `migrate` must be able to connect.
        for model in partitioned_models():
            table = tables.quote(model._meta.db_table)
            if model._meta.db_table not in partitioned and tables.values(raw, f"PRAGMA main.table_info({table})"):
                if tables.values(raw, f"SELECT 1 FROM main.{table} LIMIT 1"):
                    remedy = "create a new model with them, and copy the rows"
                    warnings.warn(f"{table} is an ordinary table, so its TableOptions do not apply; {remedy}", RuntimeWarning)

        if partitioned:
            raw.execute("SELECT ringlet_allow_filtering(1)")  # for the tables of unmanaged models

    def connect_as_admin(self, name=None):
        """Return a context manager for a separate DB-API connection in autocommit mode with the administrative functions.

        It uses the same role, and the same database unless `name` is given.
        """
        uri = names.to_uri({**self.settings_dict, "NAME": name or self.settings_dict["NAME"]}, True)
        return contextlib.closing(ringlet.connect(uri, uri=True, isolation_level=None, timeout=60))

    def create_cursor(self, name=None):
        return self.connection.cursor(factory=Cursor)
