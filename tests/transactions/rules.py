"""The two rules of docs/transactions.md. Each turns a history into operations that must have a serial order."""
import collections
import itertools

from clients import ABORTED, UNKNOWN
from serial import Operation


def find_commit_interval(transaction):
    commit = transaction.steps[-1]
    return commit.start, float("inf") if transaction.outcome == UNKNOWN else commit.end


def overlap(first, second):
    return first[0] <= second[1] and second[0] <= first[1]


def apply_rule_1(history):
    """An embedded store is serializable.

    All that a writer has read holds during its COMMIT. Every other transaction, even one that failed, has read one
    state that existed while it ran."""
    def list_results(steps):
        return [(step.statement.reference, step.result) for step in steps if step.statement.reference]

    for transaction in history:
        if transaction.writes:
            results = list_results(transaction.effective_steps)
            yield Operation(transaction.name, *find_commit_interval(transaction), results, keeps_writes=True)

        if not transaction.writes or transaction.outcome == UNKNOWN:
            results = list_results(step for step in transaction.steps if not step.error)
            yield Operation(transaction.name, transaction.start, transaction.end, results)


class ClusterTransaction:
    """A transaction whose statements are split by partition, and sorted by what Rule 2 promises for each Part."""

    def __init__(self, transaction):
        self.transaction = transaction
        parts = [(step, part) for step in transaction.effective_steps if step.statement.writes or not step.error
                 for part in step.statement.split(step.result, step.seen)]
        writes = [(step, part) for step, part in parts if part.writes and not step.statement.is_undone]
        self.written = set() if transaction.outcome == ABORTED else {part.partition for _, part in writes}

        self.checked = []  # pairs of a Step and a Part that hold together when the transaction takes effect
        self.unchecked = []  # pairs whose Part is a plain read of what other transactions have committed
        self.sort_parts(parts, writes)

        self.is_blind = not any(part.reads or part.partition[0].is_transactional for _, part in self.checked)
        # The timestamp of a blind write is that of its statement, so it competes with other writes from then on.
        start, end = find_commit_interval(transaction)
        self.write_interval = writes[0][0].start if self.is_blind and writes else start, end

    def sort_parts(self, parts, writes):
        is_query = self.transaction.is_autocommit and not self.transaction.statements[0].writes
        dirty, dirty_until_rollback = set(), set()

        for step, part in parts:
            if not step.statement.is_undone:
                dirty_until_rollback.clear()

            if part.is_scanned:
                is_checked = part.result and part.partition in self.written and any(
                    (write.partition, write.row) == (part.partition, part.row) and later.start > step.start
                    for later, write in writes)
            else:
                is_checked = bool(self.written) or (part.partition[0].is_transactional and not is_query)

            # Writes that are undone need no check, and neither do the reads that have seen them.
            is_transient = part.partition in dirty_until_rollback or (part.writes and step.statement.is_undone)
            if is_checked and not is_transient:
                self.checked.append((step, part))
            elif part.reads and not step.error and part.partition not in dirty | dirty_until_rollback:
                self.unchecked.append((step, part))

            if part.writes:
                (dirty_until_rollback if step.statement.is_undone else dirty).add(part.partition)


def find_races(writers, margin_ns):
    """Returns the partitions in which a blind write was simultaneous with another commit. It may have escaped a check,
    and timestamps decide which cells remain."""
    return {partition for partition, transactions in writers.items()
            for first, second in itertools.combinations(transactions, 2)
            if (first.is_blind or second.is_blind)
            and overlap((first.write_interval[0] - margin_ns, first.write_interval[1] + margin_ns), second.write_interval)}


def apply_rule_2(history, counts, margin_ns=0):
    """A cluster checks what the writes of a transaction depend on.

    All writes of a transaction take effect at one moment of its COMMIT, at which its checked reads hold. Every other
    read sees the commits that ended before it, and perhaps one that is in progress."""
    transactions = [ClusterTransaction(transaction) for transaction in history]
    writers = collections.defaultdict(list)
    for each in transactions:
        for partition in each.written:
            writers[partition].append(each)

    # A partition that a commit only checks can have a race too.
    users = collections.defaultdict(list)
    for each in transactions:
        for partition in each.written | {part.partition for _, part in each.checked if each.written}:
            users[partition].append(each)

    races = find_races(users, margin_ns)
    counts.update({"written partitions": len(writers), "partitions with blind races": len(races)})

    for each in transactions:
        transaction = each.transaction
        if each.written:
            results = [(part.sql, part.result) for _, part in each.checked if part.partition not in races]
            yield Operation(transaction.name, *find_commit_interval(transaction), results, keeps_writes=True)

        if not each.written or transaction.outcome == UNKNOWN:
            results = [(part.sql, part.result) for step, part in each.checked
                       if part.partition[0].is_transactional and not step.error]
            yield Operation(transaction.name, transaction.start, transaction.end, results)

        for step, part in each.unchecked:
            commits = [find_commit_interval(writer.transaction) for writer in writers.get(part.partition, [])]
            in_progress = [commit for commit in commits if overlap(commit, (step.start, step.end))]

            # A commit reaches its partitions one by one, so a read may precede it even if an earlier read has seen it.
            # The responses of several replicas may combine into a state that never existed if several are in progress.
            if part.partition not in races and len(in_progress) < 2:
                start = min([step.start] + [commit[0] for commit in in_progress])
                yield Operation(transaction.name, start, step.end, [(part.sql, part.result)])
