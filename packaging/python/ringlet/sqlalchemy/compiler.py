"""Compiles queries and writes. Some become two statements, which base.py runs (docs/decisions/0119)."""

from typing import Any

from sqlalchemy import BinaryExpression, DefaultClause, Join, TableClause, exc, func, literal_column, types
from sqlalchemy.dialects.sqlite.base import SQLiteCompiler
from sqlalchemy.sql import operators

from ringlet.sqlalchemy import tokens

#: Separates two statements. The second runs if the first has changed something.
NEXT = ";\n/* next */ "
#: Separates two statements. The second runs for each row of the first, whose values are its last parameters.
#: Without a second one, those rows are the result.
FOR_EACH = ";\n/* for each row */ "

_COLLATIONS = {types.DateTime: "ringlet_microseconds", types.Time: "ringlet_time", types.Uuid: "ringlet_uuid"}
_EQUALITIES = (operators.eq, operators.ne, operators.in_op, operators.not_in_op)


def _is_column(expression: Any) -> bool:
    return any(isinstance(getattr(c, "table", None), TableClause) for c in getattr(expression, "proxy_set", ()))


def _is_generated(column: Any) -> bool:
    """Return True for a key column that is generated if it is omitted, even without `autoincrement`."""
    has_default = isinstance(column.server_default, DefaultClause) or not getattr(column.default, "is_sequence", True)
    return len(column.table.primary_key) == 1 and column.type._type_affinity is types.Integer and not has_default


class Compiler(SQLiteCompiler):
    #: The statement has FOR UPDATE.
    locks = False
    #: In a cluster, the tables of such a statement, whose ringlet_key follows the selected columns in this order.
    locked_tables: tuple[TableClause, ...] = ()

    def visit_binary(self, binary: Any, *args: Any, **kw: Any) -> Any:
        """Give an expression the collation that a column of its type has, because other tables have other spellings."""
        left, operator = binary.left, binary.operator
        collation = _COLLATIONS.get(left.type._type_affinity)
        applies = operator in _EQUALITIES or (operators.is_comparison(operator) and collation != "ringlet_uuid")
        is_query = self.statement is not None and not _is_column(left) and not _is_column(binary.right)

        if collation and applies and is_query:
            left = left.op("COLLATE", precedence=100)(literal_column(collation))
            binary = BinaryExpression(left, binary.right, operator, binary.type, binary.negate, binary.modifiers)
        return super().visit_binary(binary, *args, **kw)

    # FOR UPDATE.

    def for_update_clause(self, select: Any, **kw: Any) -> str:
        if select._for_update_arg.nowait or (select._for_update_arg.skip_locked and self.dialect.is_cluster):
            raise exc.CompileError("Ringlet does not support with_for_update(nowait=True), or skip_locked in a cluster")
        self.locks = True
        return ""

    def _compose_select_body(self, text: str, select: Any, state: Any, columns: Any, froms: Any, *args: Any) -> Any:
        if select._for_update_arg is not None and self.dialect.is_cluster:
            named = select._for_update_arg.of or froms
            sources = dict.fromkeys(s for item in named for s in item._from_objects if not isinstance(s, Join))
            sources = [source for source in sources if not isinstance(getattr(source, "element", None), Join)]
            self.locked_tables = tuple(getattr(source, "element", source) for source in sources)

            is_simple = len(self.stack) == 1 and not select._distinct and not select._group_by_clauses
            if not is_simple or not all(isinstance(table, TableClause) for table in self.locked_tables):
                raise exc.CompileError(
                    "in a Ringlet cluster, with_for_update() cannot be used with DISTINCT, GROUP BY or a subquery in "
                    "FROM, nor inside a subquery; select the rows to lock from their table"
                )
            columns = columns + [self.process(s, ashint=True) + ".ringlet_key" for s in sources]
        return super()._compose_select_body(text, select, state, columns, froms, *args)

    # INSERT.

    def visit_insert(self, insert: Any, **kw: Any) -> Any:
        """Make the statement supply the generated keys that last_insert_rowid() cannot give to RETURNING."""
        for column in insert.table.primary_key if insert.select is None else ():
            if isinstance(column.server_default, DefaultClause) and column.default is None:
                value = column.server_default.arg
                value = literal_column(tokens.quote_string(value)) if isinstance(value, str) else value
            elif insert._multi_values and insert._returning and _is_generated(column):
                value = func.ringlet_next_key(column.table.fullname)
            else:
                continue

            def complete(row: Any) -> Any:
                is_given = not isinstance(row, dict) or any(getattr(key, "key", key) == column.key for key in row)
                return row if is_given else {**row, column.key: value}

            insert = insert._generate()
            if insert._multi_values:
                insert._multi_values = tuple([complete(row) for row in rows] for rows in insert._multi_values)
            elif self.column_keys is not None and column.key not in self.column_keys:
                insert = insert.values(complete(dict(insert._values or {})))
        return super().visit_insert(insert, **kw)

    def returning_clause(self, stmt: Any, returning_cols: Any, **kw: Any) -> str:
        """Select the inserted rows by key, because SQLite would return neither defaults nor converted values."""
        clause: str = super().returning_clause(stmt, returning_cols, **kw)
        table = stmt.table
        if not stmt.is_insert:
            return clause
        if not table.primary_key:
            return clause + FOR_EACH

        values = []
        for column in table.primary_key:
            bind = self.binds.get(column.key)
            is_given = any(getattr(key, "key", key) == column.key for key in stmt._values or ())
            if stmt._multi_values or stmt.select is not None:
                break
            if bind is not None and bind._is_crud:
                value = self.process(bind)
                values.append(f"coalesce({value}, last_insert_rowid())" if _is_generated(column) else value)
            elif _is_generated(column) and not is_given:
                values.append("last_insert_rowid()")

        names = ", ".join(self.preparer.quote(column.name) for column in table.primary_key)
        query = f"SELECT{clause.removeprefix('RETURNING')} FROM {self.preparer.format_table(table)} WHERE ({names}) = "
        if len(values) == len(table.primary_key):
            return f"{NEXT}{query}({', '.join(values)})"
        return f"RETURNING {names}{FOR_EACH}{query}({', '.join('?' * len(table.primary_key))})"

    def visit_on_conflict_do_nothing(self, on_conflict: Any, **kw: Any) -> str:
        raise exc.CompileError(
            "Ringlet does not support INSERT … ON CONFLICT; use Session.merge(), or prefix_with('OR IGNORE') or "
            "prefix_with('OR REPLACE')"
        )

    visit_on_conflict_do_update = visit_on_conflict_do_nothing
