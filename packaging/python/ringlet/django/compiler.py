"""Replaces the clauses FOR UPDATE, RETURNING and ON CONFLICT, which SQLite does not support on a virtual table."""

import contextlib
import copy
from itertools import chain

from django.db import IntegrityError, NotSupportedError, OperationalError
from django.db.models import AutoField, UniqueConstraint, Value
from django.db.models.constants import OnConflict
from django.db.models.expressions import DatabaseDefault
from django.db.models.sql import compiler
from django.db.models.sql.compiler import SQLAggregateCompiler, SQLDeleteCompiler  # noqa: F401
from django.db.models.sql.constants import CURSOR, MULTI, SINGLE

from ringlet.django.options import TableOptions
from ringlet.django.transaction import Conflict
from ringlet.sqlite import error_code


class SQLCompiler(compiler.SQLCompiler):
    """Implements select_for_update(). In a cluster, it selects the key of each row too, and passes it to ringlet_lock.

    An embedded transaction is serializable, so it needs nothing more.
    """

    locked_tables = None  # while the query runs, the table of each key that follows the selected columns

    def as_sql(self, with_limits=True, with_col_aliases=False):
        query = self.query
        sql = super().as_sql(with_limits, with_col_aliases)
        if query.select_for_update and self.connection.in_cluster:
            if query.subquery or with_col_aliases or query.combinator or query.distinct or query.group_by or self.qualify:
                raise NotSupportedError(
                    "In a cluster, select_for_update() cannot be used in a subquery, or with union(), distinct(), "
                    "aggregates or a filter on a window function."
                )
        return sql

    def get_extra_select(self, order_by, select):
        columns = super().get_extra_select(order_by, select)
        if self.locked_tables is None:
            return columns

        chosen = {name.strip('"') for name in self.get_select_for_update_of_arguments()}
        for alias, table in self.query.alias_map.items():
            if self.query.alias_refcount[alias] and (not chosen or alias.strip('"') in chosen):
                self.locked_tables.append(table.table_name.strip('"'))
                columns.append((Value(None), (f"{self.connection.ops.quote_name(alias)}.ringlet_key", []), None))
        return columns

    def execute_sql(self, result_type=MULTI, *args, **kwargs):
        db = self.connection
        if not self.query.select_for_update or self.query.explain_info or result_type not in (MULTI, SINGLE):
            return super().execute_sql(result_type, *args, **kwargs)
        if not db.get_autocommit() and not db.connection.in_transaction:  # sqlite3 would begin only at the first write
            db.query(f"BEGIN {db.transaction_mode or ''}")
        if not db.in_cluster:
            return super().execute_sql(result_type, *args, **kwargs)

        self.locked_tables = []
        with super().execute_sql(CURSOR) or contextlib.nullcontext() as cursor:
            rows = cursor.fetchall() if cursor else []

        try:
            for lock in dict.fromkeys(chain.from_iterable(zip(self.locked_tables, row[self.col_count :]) for row in rows)):
                db.query("SELECT ringlet_lock(%s, %s)", lock)
        except OperationalError as error:
            if error_code(error) == 1:  # SQLITE_ERROR: a refusal, not a conflict or an unavailable replica
                raise NotSupportedError(*error.args) from error
            raise

        rows = [row[: self.col_count] for row in rows]
        return [rows] if result_type == MULTI else next(iter(rows), None)


class SQLUpdateCompiler(compiler.SQLUpdateCompiler):
    def as_sql(self):
        self.connection.unchecked_tables.add(self.query.get_meta().db_table)
        self.query.select_for_update = False  # the subquery of a join would inherit it
        return super().as_sql()


class SQLInsertCompiler(compiler.SQLInsertCompiler):
    """Chooses the keys before the INSERT, and then uses them to read the other values that Django wants returned."""

    keys = None  # if they are wanted, the primary key of each object as a list of database values

    def execute_sql(self, returning_fields=None):
        opts = self.query.get_meta()
        self.connection.unchecked_tables.add(opts.db_table)
        fields = list(returning_fields or ())
        is_upsert = self.query.on_conflict == OnConflict.UPDATE
        has_auto_key = isinstance(opts.pk, AutoField) and opts.pk not in self.query.fields

        if not is_upsert and not fields:
            return super().execute_sql()
        if not is_upsert and has_auto_key and fields == [opts.pk] and len(self.query.objs) == 1:
            return self._convert([[self._insert().lastrowid]], fields)
        if not opts.managed and self.connection.introspection.is_ordinary(opts.db_table):
            return super().execute_sql(returning_fields)

        if has_auto_key:
            self.query.fields = [opts.pk, *self.query.fields]

        def write():
            keys = self._upsert() if is_upsert else self._insert_with_keys()
            rows = [self._read(key, fields) for key in keys]
            return self._convert(rows, fields) if fields else []

        is_single_statement = not is_upsert and set(fields) <= set(opts.pk_fields)
        return write() if is_single_statement else self.connection.atomically(write)

    def as_sql(self):
        statements = super().as_sql()
        if self.query.on_conflict or not self._must_replace():
            return statements
        return [(sql.replace("INSERT", "INSERT OR REPLACE", 1), params) for sql, params in statements]

    def _must_replace(self):
        """Under last_write_wins, a plain INSERT of NULL would keep the existing value. With UNIQUE, it fails instead."""
        if not (any(field.null for field in self.query.fields) and TableOptions.of(self.query.model).last_write_wins):
            return False
        table = self.query.get_meta().db_table.strip('"')
        return not self.connection.query('SELECT 1 FROM ringlet_indexes(%s) WHERE "unique"', [table])

    def _insert(self):
        with self.connection.cursor() as cursor:
            for sql, params in self.as_sql():
                cursor.execute(sql, params)
            return cursor

    def _convert(self, rows, fields):
        converters = self.get_converters([field.get_col(self.query.get_meta().db_table) for field in fields])
        return [tuple(row) for row in self.apply_converters(rows, converters)]

    def _match(self, fields, placeholders=None):
        """Return an equality for each field."""
        quote = self.connection.ops.quote_name
        return [f"{quote(field.column)} = {value}" for field, value in zip(fields, placeholders or ["%s"] * len(fields))]

    def _select(self, fields, conditions, params):
        quote = self.connection.ops.quote_name
        columns = ", ".join(quote(field.column) for field in fields)
        table = quote(self.query.get_meta().db_table)
        return self.connection.query(f"SELECT {columns} FROM {table} WHERE {' AND '.join(conditions)}", params)

    def _read(self, key, fields):
        key_fields = self.query.get_meta().pk_fields
        if set(fields) <= set(key_fields):
            return [key[key_fields.index(field)] for field in fields]
        return self._select(fields, self._match(key_fields), key)[0]

    # Keys.

    def _insert_with_keys(self):
        self.keys = []
        self._insert()
        return self.keys

    def pre_save_val(self, field, obj):
        """Write a key's default out, so that Django does not omit the column."""
        value = super().pre_save_val(field, obj)
        is_default_key = isinstance(value, DatabaseDefault) and field in self.query.get_meta().pk_fields
        return value.expression if is_default_key else value

    def assemble_as_sql(self, fields, value_rows):
        if self.keys is not None:
            value_rows = [list(row) for row in value_rows]
            positions = [list(fields).index(field) for field in self.query.get_meta().pk_fields]
            for row in value_rows:
                for position in positions:
                    row[position] = self._evaluate_key(fields[position], row[position])
                self.keys.append([row[position] for position in positions])
        return super().assemble_as_sql(fields, value_rows)

    def _evaluate_key(self, field, value):
        if value is None and field.db_type(self.connection) == "integer":
            return self.connection.query("SELECT ringlet_next_key(%s)", [field.model._meta.db_table.strip('"')])[0][0]
        if hasattr(value, "as_sql"):
            sql, params = self.compile(value)
            return self.connection.query(f"SELECT {sql}", params)[0][0]
        return value

    # bulk_create(update_conflicts=True).

    def _upsert(self):
        """Write each object, and yield its key before a later one can change the row."""
        opts = self.query.get_meta()
        unique = list(chain.from_iterable(getattr(field, "fields", [field]) for field in self.query.unique_fields))
        self._check_unique(unique)
        table = self.connection.ops.quote_name(opts.db_table)

        for obj in self.query.objs:
            lookup = self._match_object(unique, obj)
            existing = self._select(opts.pk_fields, *lookup)
            if existing:
                assignments, params = self._match_object(self.query.update_fields, obj)
                sql = f"UPDATE {table} SET {', '.join(assignments)} WHERE {' AND '.join(self._match(opts.pk_fields))}"
                with self.connection.cursor() as cursor:
                    cursor.execute(sql, [*params, *existing[0]])
                yield existing[0]
            else:
                query = copy.copy(self.query)
                query.objs, query.on_conflict = [obj], None
                try:
                    yield from query.get_compiler(connection=self.connection)._insert_with_keys()
                except IntegrityError as error:
                    if not self._select(opts.pk_fields, *lookup):
                        raise
                    raise Conflict("another client has inserted the row; run the transaction again", alias=self.connection.alias) from error

    def _match_object(self, fields, obj):
        """Return an equality of each field with the value that the INSERT has for it, and their parameters."""
        values = [self.prepare_value(field, self.pre_save_val(field, obj)) for field in fields]
        (placeholders,), (params,) = super().assemble_as_sql(fields, [values])
        return self._match(fields, placeholders), params

    def _check_unique(self, fields):
        opts = self.query.get_meta().concrete_model._meta
        names = [
            *([field.name] for field in opts.local_concrete_fields if field.unique),
            *opts.unique_together,
            *(each.fields for each in opts.constraints if isinstance(each, UniqueConstraint) and not each.condition),
        ]
        is_unique = set(fields) in [set(opts.pk_fields), *({opts.get_field(name) for name in each} for each in names)]
        if not is_unique or any(field.generated for field in fields):
            raise OperationalError(
                f"unique_fields must be the primary key of {opts.label} or one of its unique constraints, without "
                "generated fields"
            )
