"""Checks that the rules allow every error in a history. Without this, a store that refused everything would pass."""
from clients import BUSY, CONFLICT, DIED, UNKNOWN
from rules import ClusterTransaction, overlap
from serial import Violation

HOLD_NS = 10**9  # In a cluster, a statement that takes longer may lose its turn (docs/design/transactions.md#contention).


class UnexpectedRefusal(Violation):
    """A statement failed although the rules promise that it succeeds or waits."""


def intersect(first, second):
    """Returns whether two collections of partitions have one in common. A key of None stands for a whole table."""
    return any(a == b and (k is None or other is None or k == other) for a, k in first for b, other in second)


def list_partitions(transaction, reads=True):
    """Returns the partitions that the transaction has tried to write, and optionally those it has tried to read."""
    return [partition for step in transaction.steps for partition in step.statement.writes + step.statement.reads * reads]


def get_interval(transaction):
    return transaction.start, float("inf") if transaction.outcome == UNKNOWN else transaction.end


def evaluate_busy(transaction, step, others):
    """Returns why a statement should not have been busy, or None."""
    layout = transaction.client.layout
    running = [other for other in others if overlap((other.start, other.end), (step.start, step.end))]

    if layout.is_shared and any(other.client.layout.is_shared for other in running):
        # SQLite's file locks apply. It does not wait for one if the transaction has already read the file.
        if not layout.waits or not (transaction.is_autocommit or transaction.is_immediate):
            return None

    if layout.waits:
        return "it must wait under busy_timeout"
    if not transaction.is_immediate and not list_partitions(transaction, reads=False):
        return "writers must not block a reader"
    if not any(other.is_immediate or (other.is_autocommit and other.statements[0].writes) for other in running):
        return "no other transaction can hold a lock"
    return None


def evaluate_embedded_conflict(transaction, others, has_fault):
    """Returns why a transaction of an embedded store should not have had a conflict, or None."""
    partitions, is_reader = list_partitions(transaction), not list_partitions(transaction, reads=False)

    if has_fault:  # The owner may have changed.
        tables = [(table, None) for table, _ in partitions]
        is_unchanged = not any(intersect(tables, other.writes) for other in others)
        return "no table that it reads has changed" if is_reader and is_unchanged else None

    if is_reader:
        return "a reader must not fail because of writers"
    if transaction.is_autocommit or transaction.is_immediate:
        return "a single statement and BEGIN IMMEDIATE must wait instead"
    if not any(intersect(partitions, other.writes) for other in others):
        return "no other transaction has written its partitions"
    return None


def evaluate_cluster_conflict(transaction, others):
    """Returns why a transaction of a cluster should not have had a conflict, or None."""
    statements = [step.statement for step in transaction.steps]
    written = list_partitions(transaction, reads=False)
    transactional = [partition for partition in list_partitions(transaction) if partition[0].is_transactional]
    by_key = [partition for statement in statements for partition in statement.reads  # A join looks up keys that it finds.
              if written and (partition[1] is not None or " JOIN " in statement.sql)]

    # A blind write does not wait for the statement, whose check may notice it.
    has_blind_rival = any(each.is_blind and intersect(each.written, written) for each in map(ClusterTransaction, others))
    must_wait = statements[0].waits and transaction.end - transaction.start < HOLD_NS and not has_blind_rival

    if transaction.is_autocommit and must_wait:
        return "a statement by key must wait instead"
    if not transactional and not by_key and not any(intersect(statement.reads, written) for statement in statements):
        return "it has read nothing on which a write depends"
    if not any(intersect(written + transactional + by_key, list_partitions(other, reads=False)) for other in others):
        return "no other transaction has tried to write the partitions that it checks"
    return None


def evaluate_error(target, transaction, step, others):
    """Returns why a step should not have failed, or None."""
    has_fault = any(overlap(fault, (transaction.start, step.end)) for fault in target.faults)

    if has_fault and (target.is_cluster or step.error == DIED):
        return None
    if target.is_plain_cql and step.error != CONFLICT and "ringlet_last_write_wins" in step.message:
        has_range = any(each.statement.kind in ("select_range", "aggregate_partition") for each in transaction.steps)
        return None if has_range else "conditions can protect all that it has read"
    if step.error == BUSY:
        return evaluate_busy(transaction, step, others)
    if step.error == CONFLICT and target.is_cluster:
        return evaluate_cluster_conflict(transaction, others)
    if step.error == CONFLICT and target.is_embedded:
        return evaluate_embedded_conflict(transaction, others, has_fault)
    if step.error == CONFLICT:  # SQLite's own tables conflict with any write to their file.
        return None
    if has_fault and transaction.outcome == UNKNOWN and (transaction.writes or not step.statement.reference):
        return None
    if target.is_cluster and transaction.outcome == UNKNOWN and "conditional write: interrupted by a concurrent" in step.message:
        # A rival may have completed and overwritten a proposal (invariant 4 of replication/paxos/proposer.c).
        if any(intersect(step.statement.writes, list_partitions(other)) for other in others):
            return None
    return "the rules allow no such error"


def check_errors(target, history):
    for transaction in history:
        others = [other for other in history
                  if other is not transaction and overlap(get_interval(other), get_interval(transaction))]

        for step in transaction.steps:
            if step.error and (reason := evaluate_error(target, transaction, step, others)):
                raise UnexpectedRefusal(f"{transaction.name} failed, but {reason}\n  {step.statement.sql}\n"
                                        f"  {step.error}: {step.message}")
