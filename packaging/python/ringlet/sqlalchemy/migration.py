"""Alembic's part of the dialect. What ringlet_alter cannot do is a rebuild of the table, in or outside batch mode."""

import contextlib
import re
from typing import Any, Iterator, Optional

from alembic.ddl import base
from alembic.ddl.impl import ComparisonResult
from alembic.ddl.sqlite import SQLiteImpl, visit_rename_table
from alembic.operations import Operations
from alembic.runtime.migration import MigrationContext
from alembic.util import CommandError
from sqlalchemy import CheckConstraint, Column, Computed, ForeignKeyConstraint, event, literal_column, text, types
from sqlalchemy.ext.compiler import compiles
from sqlalchemy.sql.base import _NONE_NAME

from ringlet.sqlalchemy import tokens
from ringlet.sqlalchemy.base import ALTERATION

compiles(base.RenameTable, "ringlet")(visit_rename_table)

# A crash in COMMIT can store the rows of a transaction without its schema changes. Alembic then finds this in place of
# a version, and prints it in its error.
_INTERRUPTED = (
    "(a revision was interrupted in COMMIT, and may be partly applied; running it again could lose values or change "
    "rows twice; restore a backup, or complete it as described under After a crash in COMMIT in docs/migrations.md, "
    "and then run alembic stamp --purge with its revision)"
)


@event.listens_for(CheckConstraint, "after_parent_attach")
def _keep_unnamed_check(constraint: Any, parent: Any) -> None:
    # Batch mode omits a reflected CHECK whose name is None, but keeps one that has SQLAlchemy's marker for no name.
    if constraint.name is None and parent.info.get("reflected_by_alembic_for_ringlet"):
        constraint.name = _NONE_NAME


def _is_foreign_key(operation: tuple[str, Any, Any]) -> bool:
    return operation[0].endswith("_constraint") and isinstance(operation[1][0], ForeignKeyConstraint)


class RingletImpl(SQLiteImpl):
    __dialect__ = "ringlet"
    transactional_ddl = True

    def static_output(self, sql: str) -> None:
        if ALTERATION.match(sql):
            sql = f"SELECT ringlet_alter({tokens.quote_string(sql.removesuffix(';'))});"
        super().static_output(sql)

    _may_have_changed_schema = False

    def _exec(self, construct: Any, *args: Any, **kw: Any) -> Any:
        """Commit a revision's schema changes before its version, with a mark that only the version's commit removes."""
        is_dml = getattr(construct, "is_dml", False)
        is_version = is_dml and construct.table.name == self.context_opts.get("version_table", "alembic_version")
        if self.as_sql or not (is_version and self._may_have_changed_schema):
            self._may_have_changed_schema |= not is_dml
            return super()._exec(construct, *args, **kw)

        versions = construct.table
        super()._exec(versions.insert().inline().values(version_num=_INTERRUPTED))
        self.connection.connection.commit()

        super()._exec(versions.delete().where(versions.c.version_num == _INTERRUPTED))
        result = super()._exec(construct, *args, **kw)
        self.connection.connection.commit()
        self._may_have_changed_schema = False
        return result

    # Operations outside batch mode.

    @contextlib.contextmanager
    def _rebuild(self, table: str, schema: Optional[str]) -> Iterator[Any]:
        """Yield an object with the methods of this class, and then apply their changes by rebuilding the table."""
        if self.as_sql:
            raise CommandError(f"this change rebuilds {table}; with --sql, use batch_alter_table(copy_from=…)")
        operations = Operations(MigrationContext.configure(self.connection))
        with operations.batch_alter_table(table, schema, recreate="always") as batch:
            yield batch.impl
        self._may_have_changed_schema = True

    def add_column(self, table_name: str, column: Any, *, schema: Any = None, **kw: Any) -> None:
        default = self.dialect.ddl_compiler(self.dialect, None).get_column_default_string(column) or "0"
        if column.computed is None and re.fullmatch(r"(?is)[-+]?[\d.]+|x?'([^']|'')*'|true|false|null", default):
            return super().add_column(table_name, column, schema=schema, **{**kw, "inline_references": False})
        with self._rebuild(table_name, schema) as batch:
            batch.add_column(table_name, column)

    def alter_column(self, table_name: str, column_name: str, *, schema: Any = None, **kw: Any) -> None:
        name, changes_default = kw.pop("name", None), kw.get("server_default", False) is not False
        if changes_default or kw.get("nullable") is not None or kw.get("type_") is not None:
            with self._rebuild(table_name, schema) as batch:
                batch.alter_column(table_name, column_name, **kw)
        if name is not None:
            self._exec(base.ColumnName(table_name, column_name, name, schema=schema))

    def add_constraint(self, const: Any, **kw: Any) -> None:
        compiler = self.dialect.ddl_compiler(self.dialect, None)
        if not isinstance(const, ForeignKeyConstraint) and (not const._create_rule or const._create_rule(compiler)):
            const.name = const.name or _NONE_NAME
            with self._rebuild(const.table.name, const.table.schema) as batch:
                batch.add_constraint(const)

    def drop_constraint(self, const: Any, **kw: Any) -> None:
        if not isinstance(const, ForeignKeyConstraint):
            with self._rebuild(const.table.name, const.table.schema) as batch:
                batch.drop_constraint(const)

    # Batch mode.

    def requires_recreate_in_batch(self, batch_op: Any) -> bool:
        batch_op.batch[:] = [operation for operation in batch_op.batch if not _is_foreign_key(operation)]
        return super().requires_recreate_in_batch(batch_op)

    def autogen_column_reflect(self, inspector: Any, table: Any, column_info: Any) -> None:
        table.info["reflected_by_alembic_for_ringlet"] = True
        super().autogen_column_reflect(inspector, table, column_info)

    def cast_for_batch_migrate(self, existing: Any, existing_transfer: Any, new_type: Any) -> None:
        # A column converts its values or refuses them, whereas CAST would turn a date into its year, and 'abc' into 0.
        existing.dialect_options["ringlet"]["type"] = None
        kinds = {existing.type._type_affinity, new_type._type_affinity}
        if kinds <= {types.Integer, types.Numeric, types.Float} or types._Binary in kinds:
            super().cast_for_batch_migrate(existing, existing_transfer, new_type)

    def prep_table_for_batch(self, batch_impl: Any, table: Any) -> None:
        """Add to the new table what Alembic would lose."""
        new, transfers = batch_impl.new_table, batch_impl.column_transfers
        for constraint in [*batch_impl.named_constraints.values(), *batch_impl.unnamed_constraints]:
            unknown = {column.key for column in constraint.columns} - {*transfers, *table.c.keys()}
            if unknown and not isinstance(constraint, ForeignKeyConstraint):
                raise CommandError(f"{table.name} has no column {unknown.pop()}; rename it in an earlier batch")

        for index in batch_impl.indexes.values():
            index._column_flag = False
        for column in new.columns:
            if column.computed is not None:
                transfers[column.key] = {}
        self._follow_columns(batch_impl, table)

        if self.as_sql or self._inherit_options(new, table):
            new.append_column(Column("ringlet_ttl", types.Integer, system=True))
            transfers["ringlet_ttl"] = {"expr": literal_column("ringlet_ttl")}

    def _follow_columns(self, batch_impl: Any, old: Any) -> None:
        """Give renamed columns their new names in SQL text, and remove the CHECKs of dropped columns."""
        new, quote = batch_impl.new_table, self.dialect.identifier_preparer.quote
        names = {c.name.lower(): quote(batch_impl.columns[c.name].name) for c in old.c if c.name in batch_impl.columns}
        dropped = {c.name.lower(): "" for c in old.c if c.name not in batch_impl.columns}

        def follow(clause: Any) -> Any:
            return text(tokens.rename(clause.text, names)) if hasattr(clause, "text") else clause

        for item in [*new.constraints, *(column.computed for column in new.columns)]:
            sql = getattr(getattr(item, "sqltext", None), "text", "")
            if isinstance(item, CheckConstraint) and tokens.rename(sql, dropped) != sql:
                new.constraints.remove(item)
            elif isinstance(item, (CheckConstraint, Computed)):
                item.sqltext = follow(item.sqltext)

        for index in batch_impl.indexes.values():
            index.expressions = index._table_bound_expressions = [follow(term) for term in index.expressions]
            if index.dialect_options["sqlite"]["where"] is not None:
                index.dialect_options["sqlite"]["where"] = follow(index.dialect_options["sqlite"]["where"])

    def _inherit_options(self, new: Any, old: Any) -> bool:
        """Give the new table the options that `copy_from` omits. Returns False if the old table is an ordinary one."""
        words = tokens.split(self.dialect._get_table_sql(self.connection, old.name, old.schema))
        arguments = " ".join(tokens.split(words[-1][1:-1]))
        if words[1] == "VIRTUAL" and re.search(r"(?i)^\S+ \. \S+( ,|$)|(^|, )(keyspace|table|node) =", arguments):
            raise CommandError(
                f"{old.name} is a shared table, and a rebuild would leave its other users behind; use add_column, "
                "drop_column or a rename outside batch mode"
            )

        for name, value in self.dialect.get_table_options(self.connection, old.name, old.schema).items():
            if name.startswith("ringlet_") and name not in list(new.dialect_kwargs):
                new.dialect_kwargs[name] = value
        return bool(words[1] == "VIRTUAL")

    # Autogenerate.

    def correct_for_autogen_constraints(self, *constraints: Any) -> None:
        """Unlike SQLite's dialect, this one reflects indexes of expressions, and so need not skip them."""

    def correct_for_autogen_foreignkeys(self, conn_fks: Any, metadata_fks: Any) -> None:
        conn_fks.clear()
        metadata_fks.clear()

    def compare_type(self, inspector_column: Any, metadata_column: Any) -> bool:
        if metadata_column is metadata_column.table.autoincrement_column:
            return not isinstance(inspector_column.type, types.Integer)

        declared = [c.dialect_options["ringlet"]["type"] or "" for c in (inspector_column, metadata_column)]
        if declared[1] and declared[0].replace(" ", "").lower() == declared[1].replace(" ", "").lower():
            return False
        return super().compare_type(inspector_column, metadata_column)

    def compare_indexes(self, metadata_index: Any, reflected_index: Any) -> ComparisonResult:
        def describe(index: Any) -> str:
            terms = [*index.expressions, index.dialect_options["sqlite"]["where"]]
            sql = ",".join(self.render_ddl_sql_expr(term) for term in terms if term is not None)
            return "unique " * bool(index.unique) + re.sub(r'(?i) asc\b|[\s"()]', "", sql).lower()

        old, new = describe(reflected_index), describe(metadata_index)
        return ComparisonResult.Equal() if old == new else ComparisonResult.Different(f"{old} to {new}")
