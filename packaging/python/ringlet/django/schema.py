"""Migrations. The editor writes SQLite's statements, which ddl.py translates."""

import contextlib

from django.db import NotSupportedError, OperationalError, transaction
from django.db.backends.base.schema import BaseDatabaseSchemaEditor
from django.db.backends.sqlite3 import schema as sqlite

from ringlet.django import ddl
from ringlet.django.options import TableOptions


# A crash in COMMIT can store the rows of a transaction without its schema changes. A migration therefore adds a row
# with this `app` to django_migrations, and deletes it when the COMMIT has returned.
_UNCONFIRMED = "ringlet.unconfirmed"
_DELETE_MARK = f"DELETE FROM django_migrations WHERE app = '{_UNCONFIRMED}'"


def _has_records(db):
    return bool(db.query("SELECT 1 FROM sqlite_master WHERE name = 'django_migrations'"))


def check_last_commit(db):
    """Raise OperationalError if the COMMIT of a migration was interrupted."""
    if _has_records(db) and db.query("SELECT 1 FROM django_migrations WHERE app = %s", [_UNCONFIRMED]):
        raise OperationalError(
            "A migration was interrupted in COMMIT, and may be partly applied. It is the last one that showmigrations "
            "marks as applied, or the next. Running it again could lose values or change rows twice. Restore a backup, "
            'or complete it as described under "After a crash in COMMIT" in docs/migrations.md. '
            f"Then correct its record with migrate --fake, after running {_DELETE_MARK}."
        )


class DatabaseSchemaEditor(sqlite.DatabaseSchemaEditor):
    sql_create_inline_fk = sql_create_column_inline_fk = None

    _is_rebuilding = _is_marked = False

    # These two bypass SQLite's editor, which would check the foreign keys, by models that a migration need not match.

    def __enter__(self):
        db = self.connection
        self._is_marked = self.atomic_migration and not self.collect_sql and db.get_autocommit() and _has_records(db)
        BaseDatabaseSchemaEditor.__enter__(self)

        with contextlib.ExitStack() as rollback:
            if self._is_marked:
                rollback.push(self.atomic)
                db.query("INSERT INTO django_migrations (app, name, applied) VALUES (%s, '', datetime())", [_UNCONFIRMED])
            rollback.pop_all()
        return self

    def __exit__(self, kind, error, traceback):
        BaseDatabaseSchemaEditor.__exit__(self, kind, error, traceback)
        if self._is_marked and not kind and _has_records(self.connection):
            self.connection.query(_DELETE_MARK)

    def execute(self, sql, params=()):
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

    @staticmethod
    def _keep_rows_intact(sql):
        """Make the copy of a rebuild keep each row's expiry, and fail rather than merge rows under a new key."""
        target, source = sql[len("INSERT") :].split(") SELECT ", 1)
        values, table = source.rsplit(" FROM ", 1)
        return f"INSERT OR FAIL{target}, ringlet_ttl) SELECT {values}, ringlet_ttl FROM {table}"
