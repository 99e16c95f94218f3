"""Migrations. Django's editor handles the ordinary tables, and this one adds the partitioned tables.

A partitioned table is created in the migration's transaction. Its later changes cannot be rolled back, so they wait until
the rest of the migration has committed. They are written in CQL, which every kind of store accepts, and can be repeated.
"""

from django.db import NotSupportedError
from django.db.backends.sqlite3 import schema as sqlite
from django.db.migrations.operations.base import Operation
from django.db.models.signals import pre_migrate
from django.dispatch import receiver

from ringlet.django import tables
from ringlet.django.options import TableOptions
from ringlet.django.tables import quote

#: Maps the first word of Django's column type to the types of SQL and CQL that hold the same values.
_TYPES = {
    **dict.fromkeys(["integer", "smallint", "bigint"], ("bigint", "bigint")),
    **dict.fromkeys(["char", "varchar"], ("text", "text")),
    "bool": ("bool", "boolean"),
    "datetime": ("datetime(6)", "bigint"),
    "decimal": ("numeric", "double"),
    "real": ("real", "double"),
    "time": ("time(6)", "time"),
}

_COPY_AND_SWITCH = "copy and switch to a new model (docs/migrations.md), and delete the old one in a later migration"

#: This stands for the waiting changes among the deferred SQL, so that Django records the migration only after them.
_PLACEHOLDER = "-- Partitioned tables change after the commit"


def _refusal(model, problem):
    return NotSupportedError(f"The partitioned model {model._meta.label} cannot {problem} (see docs/reference/python.md)")


class RunDeferredSQL(Operation):
    """Ends a migration, so that it commits together with its record.

    Django records a migration in a second transaction if it has deferred SQL left, and a crash before that needs manual repair.
    """

    def state_forwards(self, app_label, state):
        pass

    def database_forwards(self, app_label, editor, from_state, to_state):
        if isinstance(editor, DatabaseSchemaEditor) and not editor.changes:
            while editor.deferred_sql:
                editor.execute(editor.deferred_sql.pop(0), None)


@receiver(pre_migrate)
def _extend_plan(plan=(), **kwargs):
    """Django sends the signal once for each application. Its contenttypes extend the plan in the same way."""
    for migration, is_backwards in plan or ():
        if not is_backwards and not any(isinstance(each, RunDeferredSQL) for each in migration.operations):
            migration.operations.append(RunDeferredSQL())


class DatabaseSchemaEditor(sqlite.DatabaseSchemaEditor):
    def __init__(self, *args, **kwargs):
        super().__init__(*args, **kwargs)
        self.changes = []  # the SQL statements that wait for the commit
        self._dropped = set()  # the table names and (table, column) pairs that those statements drop
        self._removed = {}  # by table, the TableOptions that have been removed and not yet replaced
        self._pending_errors = {}  # by table, the error to raise unless a later operation deletes or repairs it

    def __exit__(self, kind, error, traceback):
        if not kind and self._pending_errors:
            error = self._pending_errors.popitem()[1]
            super().__exit__(type(error), error, None)
            raise error

        super().__exit__(kind, error, traceback)
        if not kind:
            self._apply_changes()

    def _apply_changes(self):
        if self.collect_sql:
            self.collected_sql += [f"{sql};" for sql in self.changes]
        elif self.changes:
            with self.connection.wrap_database_errors, self.connection.connect_as_admin() as raw:
                for sql in self.changes:
                    raw.execute(sql).fetchall()
        self.changes, self._dropped = [], set()

    def _change(self, sql):
        self.changes.append(sql)
        if not self.atomic_migration:
            self._apply_changes()
        elif _PLACEHOLDER not in self.deferred_sql:
            self.deferred_sql.append(_PLACEHOLDER)

    def _cql(self, verb, name, rest=""):
        """Make the change `VERB KEYSPACE.NAME REST`."""
        keyspace = self.connection.url.keyspace if self.connection.url else "public"
        statement = f"{verb} {quote(keyspace)}.{quote(name.lower())} {rest}"
        self._change(f"SELECT ringlet_cql({self.quote_value(statement.strip())})")

    def _options(self, model):
        return TableOptions.of(model) or self._removed.get(model._meta.db_table)

    def _check(self, model):
        for problem in self._options(model).problems(model):
            raise _refusal(model, f"have {problem}")

    def _has_rows(self, model, **conditions):
        return not self.collect_sql and model._base_manager.using(self.connection.alias).filter(**conditions).exists()

    # Definitions.

    def _types(self, field):
        """Return the field's types in SQL and in CQL, each with its CHECK."""
        declared = field.db_type(self.connection)
        sql, cql = _TYPES.get(declared.replace("(", " ").split()[0], (declared, declared))
        if check := field.db_check(self.connection):
            return f"{sql} CHECK ({check})", f"{cql} CHECK {'JSON' if field.get_internal_type() == 'JSONField' else check}"
        return sql, cql

    def _definition(self, model):
        options = self._options(model)
        partition, clustering = options.key(model)
        key = [f"({', '.join(quote(field.column) for field in partition)})"]
        for field in clustering:
            is_descending = {f"-{field.name}", f"-{field.attname}"} & set(options.clustering)
            key.append(quote(field.column) + (" DESC" if is_descending else ""))

        fields = model._meta.local_concrete_fields
        columns = [f"{quote(each.column)} {self._types(each)[0]}{'' if each.null else ' NOT NULL'}" for each in fields]
        conflict = "" if options.last_write_wins else " ON CONFLICT ABORT"
        return f"{', '.join(columns)}, PRIMARY KEY ({', '.join(key)}){conflict}, ttl={options.ttl_s}"

    def _partitioned_table_sql(self, model, prefix):
        """Return the CREATE statement of a partitioned model, with `prefix` before the table's name."""
        name = prefix + quote(model._meta.db_table)
        options = f"last_write_wins={int(self._options(model).last_write_wins)}, allow_filtering=1, short_names='no'"
        return f"CREATE VIRTUAL TABLE {name} USING ringlet({self._definition(model)}, {options})"

    def _store_definition(self, model):
        """Tell other clients what CQL does not record: NOT NULL and the types of SQL."""
        definition = self.quote_value(self._definition(model))
        self._cql("ALTER TABLE", model._meta.db_table, f"WITH extensions = {{'sqlite_definition': {definition}}}")

    def _check_existing_table(self, model):
        if self.collect_sql:
            return

        raw, table = self.connection.connection, model._meta.db_table
        found = dict(raw.execute("SELECT name, lower(type) FROM ringlet_columns(?)", [table]).fetchall())
        fields, key = model._meta.local_concrete_fields, sum(self._options(model).key(model), [])
        has_columns = all(self._types(each)[0].lower().startswith(found.get(each.column, "?")) for each in fields)
        if not has_columns or tables.key(raw, table) != [field.column for field in key]:
            raise _refusal(model, f"use the table {table}, whose columns differ; set managed = False, or choose another db_table")

    # Tables.

    def create_model(self, model):
        if model._meta.db_table in self._dropped:
            raise _refusal(model, "be deleted and created in one migration; use two")
        if not self._options(model):
            return super().create_model(model)

        # In a cluster, the table may remain from a migration that was interrupted.
        self._check(model)
        self.execute(self._partitioned_table_sql(model, "IF NOT EXISTS partitioned." if self.connection.url else ""), None)
        self._check_existing_table(model)
        for field in filter(self._is_indexed, model._meta.local_concrete_fields):
            self._set_index(model, field, True)

    def delete_model(self, model, **kwargs):
        if not self._options(model):
            return super().delete_model(model, **kwargs)

        table = model._meta.db_table
        self._removed.pop(table, None)
        self._pending_errors.pop(table, None)
        self._dropped.add(table)
        self._change(f"DROP TABLE IF EXISTS {quote(table)}")

    def alter_db_table(self, model, old_db_table, new_db_table):
        if self._options(model) and old_db_table != new_db_table:
            raise _refusal(model, f"rename its table; set db_table = {old_db_table!r} in an earlier migration")
        super().alter_db_table(model, old_db_table, new_db_table)

    def _remake_table(self, model, *args, **kwargs):
        """Django also rebuilds the tables that refer to a key whose type has changed."""
        if self._options(model):
            return self._check_existing_table(model)
        if tables.key(self.connection.connection, model._meta.db_table) and not self.collect_sql:
            raise _refusal(model, "be rebuilt as an ordinary table; add TableOptions to its CreateModel")

        super()._remake_table(model, *args, **kwargs)  # this empties deferred_sql
        if self.changes:
            self.deferred_sql.append(_PLACEHOLDER)

    # Fields.

    def add_field(self, model, field):
        if not self._options(model):
            return super().add_field(model, field)

        self._check(field.model)
        if field.primary_key or (model._meta.db_table, field.column) in self._dropped:
            raise _refusal(model, f"replace its key or a column; {_COPY_AND_SWITCH}")
        if (not field.null or self.effective_default(field) is not None) and self._has_rows(model):
            raise _refusal(model, f"fill {field.name} in its existing rows; add it with null=True and without a default")

        if field.concrete:
            self._cql("ALTER TABLE", model._meta.db_table, f"ADD IF NOT EXISTS {quote(field.column)} {self._types(field)[1]}")
            self._store_definition(field.model)
        if self._is_indexed(field):
            self._set_index(model, field, True)

    def remove_field(self, model, field):
        table = model._meta.db_table
        if not self._options(model):
            super().remove_field(model, field)
        elif field.primary_key or field in model._meta.pk_fields:
            self._pending_errors[table] = _refusal(model, f"change its key; {_COPY_AND_SWITCH}")
        elif field.concrete:
            self._set_index(model, field, False)
            self._dropped.add((table, field.column))
            self._cql("ALTER TABLE", table, f"DROP IF EXISTS {quote(field.column)}")

    def alter_field(self, model, old_field, new_field, strict=False):
        if not self._options(model):
            return super().alter_field(model, old_field, new_field, strict)

        if old_field.column != new_field.column:
            raise _refusal(model, f"rename a column; set db_column={old_field.column!r} in an earlier migration")
        old_key, new_key = ([each.column for each in field.model._meta.pk_fields] for field in (old_field, new_field))
        is_retyped = new_field.concrete and self._types(old_field) != self._types(new_field)
        if old_key != new_key or old_field.primary_key != new_field.primary_key or is_retyped:
            raise _refusal(model, f"change its key or the type of {new_field.name}; {_COPY_AND_SWITCH}")
        if old_field.null and not new_field.null and self._has_rows(model, **{f"{old_field.name}__isnull": True}):
            raise _refusal(model, f"fill {new_field.name} in its existing rows; update them first")
        self._check(new_field.model)

        if old_field.null != new_field.null:
            self._store_definition(new_field.model)
        if new_field.concrete and old_field.db_index != new_field.db_index:
            self._set_index(model, new_field, self._is_indexed(new_field))

    # Indexes.

    @staticmethod
    def _is_indexed(field, without=None):
        """Return True if the model declares an index of the field, apart from the one named `without`.

        A foreign key has db_index by default, even where the primary key serves the purpose.
        """
        meta = field.model._meta
        is_listed = any(each.name != without and {field.name, field.attname} & set(each.fields) for each in meta.indexes)
        return is_listed or (field.db_index and field not in meta.pk_fields)

    def _set_index(self, model, field, is_wanted):
        """A column has one index at most, which serves its db_index and all of its entries in Meta.indexes."""
        name = tables.index_name(self._create_index_name(model._meta.db_table, [field.column]))
        if is_wanted:
            kind = "" if self._types(field)[1].lower() == "blob" else "USING 'sai'"  # SAI cannot index a blob
            self._cql(f"CREATE INDEX IF NOT EXISTS {quote(name)} ON", model._meta.db_table, f"({quote(field.column)}) {kind}")
        else:
            self._cql("DROP INDEX IF EXISTS", name)

    def add_index(self, model, index):
        if not self._options(model):
            return super().add_index(model, index)
        self._check(model)
        self._set_index(model, model._meta.get_field(index.fields[0]), True)

    def remove_index(self, model, index):
        if not self._options(model):
            return super().remove_index(model, index)
        field = model._meta.get_field(index.fields[0])
        self._set_index(model, field, self._is_indexed(field, without=index.name))

    # Constraints. Django expresses a change of TableOptions as a removal that is followed by an addition.

    def alter_unique_together(self, model, *args):
        if self._options(model):
            self._check(model)
        super().alter_unique_together(model, *args)

    def remove_constraint(self, model, constraint):
        if not isinstance(constraint, TableOptions):
            return super().remove_constraint(model, constraint)
        self._removed[model._meta.db_table] = constraint
        self._pending_errors[model._meta.db_table] = _refusal(model, f"become an ordinary table; {_COPY_AND_SWITCH}")

    def add_constraint(self, model, constraint):
        if not self._options(model):
            return super().add_constraint(model, constraint)
        self._check(model)

        table = model._meta.db_table
        if old := self._removed.pop(table, None):
            if any(getattr(old, name) != getattr(constraint, name) for name in ("partition_key", "clustering", "last_write_wins")):
                raise _refusal(model, f"change an option other than ttl; {_COPY_AND_SWITCH}")
            del self._pending_errors[table]
            self._cql("ALTER TABLE", table, f"WITH default_time_to_live = {constraint.ttl_s}")
        elif self.atomic_migration and not self._has_rows(model):
            # If a new model has foreign keys, makemigrations may add its constraints in a second migration.
            super().delete_model(model)
            self.create_model(model)
        else:
            raise _refusal(model, f"replace an ordinary table that may have rows; {_COPY_AND_SWITCH}")
