"""Adapts Alembic's autogenerate to partitioned tables, through its hooks for comparisons."""

import logging
from typing import Any

from alembic.autogenerate import comparators
from alembic.operations import ops
from alembic.util import CommandError, DispatchPriority, PriorityDispatchResult

from ringlet.sqlalchemy import ddl
from ringlet.sqlalchemy.base import RingletDialect

_log = logging.getLogger("alembic.autogenerate.ringlet")


def _summarize(table: Any) -> str:
    if not ddl.is_partitioned(table):
        return "ordinary"

    partition, clustering = ddl.get_key(table)
    return (
        f"partitioned with ringlet_partition_key={partition}, "
        f"ringlet_clustering={['-' * down + name for name, down in clustering]}, ringlet_ttl={ddl.get_ttl(table)}, "
        f"ringlet_last_write_wins={bool(table.dialect_options['ringlet']['last_write_wins'])}"
    )


@comparators.dispatch_for("table", qualifier="sqlite")
def _compare_options(context: Any, _: Any, schema: Any, name: str, stored: Any, model: Any) -> None:
    if not isinstance(context.dialect, RingletDialect) or stored is None or model is None:
        return

    if _summarize(stored) != _summarize(model):
        raise CommandError(
            f"the table {name} is {_summarize(stored)}, but its model is {_summarize(model)}. Correct the model, change "
            "the TTL with CQL's ALTER TABLE, or give the model a new table and copy the rows"
        )


@comparators.dispatch_for("column", qualifier="sqlite", subgroup="types")
def _compare_types(context: Any, _: Any, schema: Any, table: str, name: str, stored: Any, model: Any) -> Any:
    """Prevent Alembic from reporting the dialect's own choice of a type as a change."""
    if ddl.is_partitioned(stored.table):
        old, new = (ddl.get_declared_type(each, context.dialect).replace(" ", "").upper() for each in (stored, model))
        if old == new:
            return PriorityDispatchResult.STOP
    return PriorityDispatchResult.CONTINUE


@comparators.dispatch_for("schema", qualifier="sqlite", priority=DispatchPriority.LAST)
def _revise(context: Any, upgrade: Any, schemas: Any) -> None:
    """Keep the partitioned tables that have no model, because any client of the keyspace may have created them."""
    kept = set()
    for op in upgrade.ops:
        if isinstance(op, ops.DropTableOp) and ddl.is_partitioned(op.to_table()):
            _log.warning("Keeping the partitioned table %r; write op.drop_table() to delete its rows", op.table_name)
            kept.add((op.schema, op.table_name))
        elif isinstance(op, ops.CreateTableOp) and "ringlet_ttl" in op.kw:
            op.kw["ringlet_ttl"] = ddl.get_ttl(op.to_table())  # a revision does not import timedelta

    upgrade.ops[:] = [op for op in upgrade.ops if (getattr(op, "schema", None), getattr(op, "table_name", "")) not in kept]
