"""Migrations. The editor writes SQLite's statements, which ddl.py translates."""

from django.db import NotSupportedError, transaction
from django.db.backends.base.schema import BaseDatabaseSchemaEditor
from django.db.backends.sqlite3 import schema as sqlite

from ringlet.django import ddl
from ringlet.django.options import TableOptions


class _NeverEmpty(list):
    def __bool__(self):
        return True


class DatabaseSchemaEditor(sqlite.DatabaseSchemaEditor):
    sql_create_inline_fk = sql_create_column_inline_fk = None

    # SQLite's editor would check the foreign keys, by models that a migration need not match.
    __enter__ = BaseDatabaseSchemaEditor.__enter__
    __exit__ = BaseDatabaseSchemaEditor.__exit__

    _is_rebuilding = False

    def execute(self, sql, params=()):
        # A crash in COMMIT can store the rows of a transaction without its schema changes, which must not leave the
        # migration recorded. Django records it in a later transaction if there is deferred SQL.
        if type(getattr(self, "deferred_sql", None)) is list:
            self.deferred_sql = _NeverEmpty(self.deferred_sql)

        sql = str(sql)
        if self._is_rebuilding and sql.startswith("INSERT INTO "):
            sql = self._keep_rows_intact(sql)
        super().execute(ddl.translate(sql, self.connection.in_cluster) if self.collect_sql else sql, params)

    def table_sql(self, model):
        self._model = model
        return super().table_sql(model)

    def _pk_constraint_sql(self, columns):
        return self.sql_pk_constraint % {"columns": TableOptions.of(self._model).key_sql(self._model, self.quote_name)}

    def _unique_supported(self, *args, **kwargs):
        """Django would omit the constraint."""
        if not super()._unique_supported(*args, **kwargs):
            raise NotSupportedError(
                "Ringlet cannot create a UniqueConstraint with deferrable, include or nulls_distinct; remove that argument"
            )
        return True

    # Rebuilds.

    def _remake_table(self, model, *args, **kwargs):
        """A rebuild must be one transaction, even in a migration that is not atomic."""
        self._is_rebuilding = not self.connection.introspection.is_ordinary(model._meta.db_table)
        try:
            with transaction.atomic(using=self.connection.alias, savepoint=False):
                super()._remake_table(model, *args, **kwargs)
        finally:
            self._is_rebuilding = False
            self.deferred_sql = _NeverEmpty(self.deferred_sql)

    @staticmethod
    def _keep_rows_intact(sql):
        """Make the copy of a rebuild keep each row's expiry, and fail rather than merge rows under a new key."""
        target, source = sql[len("INSERT") :].split(") SELECT ", 1)
        values, table = source.rsplit(" FROM ", 1)
        return f"INSERT OR FAIL{target}, ringlet_ttl) SELECT {values}, ringlet_ttl FROM {table}"
