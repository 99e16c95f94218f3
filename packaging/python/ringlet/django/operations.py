"""The SQL in which Ringlet differs from SQLite."""

from django.db import NotSupportedError
from django.db.backends.sqlite3 import operations as sqlite

FOR_UPDATE = "/* FOR UPDATE */"  # the compiler takes the locks


class DatabaseOperations(sqlite.DatabaseOperations):
    compiler_module = "ringlet.django.compiler"

    def for_update_sql(self, nowait=False, skip_locked=False, of=(), no_key=False):
        if nowait or skip_locked:
            raise NotSupportedError("Ringlet supports neither NOWAIT nor SKIP LOCKED.")
        return FOR_UPDATE

    def combine_duration_expression(self, connector, sub_expressions):
        """A duration is a whole number of microseconds."""
        sql = super().combine_duration_expression(connector, sub_expressions)
        return f"django_round_duration({sql})" if connector in "*/" else sql

    def _quote_params_for_last_executed_query(self, params):
        """Django 6 would call getlimit(), which pysqlite3 lacks."""
        return tuple(self.connection.connection.execute("SELECT quote(?)", [each]).fetchone()[0] for each in params)

    def sql_flush(self, style, tables, *, reset_sequences=False, allow_cascade=False):
        """Only a new table has a new sequence. It also spares a cluster the deletion of each row."""
        statements = []
        for table in tables:
            name = self.quote_name(table)
            if reset_sequences and not self.connection.introspection.is_ordinary(table):
                create, indexes = self.connection.introspection.get_schema_sql(table)
                statements += [f"DROP TABLE {name};", f"{create % {'table': name}};", *(f"{sql};" for sql in indexes)]
            else:
                statements.append(f"{style.SQL_KEYWORD('DELETE')} {style.SQL_KEYWORD('FROM')} {style.SQL_FIELD(name)};")
        return statements

    def execute_sql_flush(self, sql_list):
        """A cluster limits the rows that one transaction deletes, unless it gives up atomicity."""
        if not self.connection.in_cluster or self.connection.in_atomic_block:
            return super().execute_sql_flush(sql_list)

        ((mode,),) = self.connection.query("SELECT ringlet_batch()")
        self.connection.query("SELECT ringlet_batch('unlogged')")
        try:
            super().execute_sql_flush(sql_list)
        finally:
            self.connection.query("SELECT ringlet_batch(%s)", [mode])

    def sequence_reset_by_name_sql(self, style, sequences):
        """Rebuild each table, after which its keys continue from the greatest one."""
        introspection = self.connection.introspection
        statements = []
        for table in sorted({sequence["table"] for sequence in sequences}):
            if introspection.is_ordinary(table):
                continue
            create, indexes = introspection.get_schema_sql(table)
            old, new = self.quote_name(table), self.quote_name(f"new__{table}")
            columns = ", ".join([*map(self.quote_name, introspection.get_stored_columns(table)), "ringlet_ttl"])
            statements += [
                create % {"table": new},
                f"INSERT INTO {new} ({columns}) SELECT {columns} FROM {old}",
                f"DROP TABLE {old}",
                f"ALTER TABLE {new} RENAME TO {old}",
                *indexes,
            ]
        return statements
