/* Preconditions protect the writes of SQL over plain CQL, which can express nothing else. Other
 * connections to a cluster use node/checked/checked_commit.c.
 *
 * A precondition is a test of the partition that a buffered mutation writes, which the commit
 * repeats: its row must still be absent or present, and must have the values that the transaction
 * has read, as must the rows that guard it (docs/design/transactions.md#plain-cql).
 *
 * Invariants:
 *  1. session->conditional.preconditions is in the order of the buffer. Their number is part of
 *     txn->tally, so a rollback to a savepoint removes them with their mutations.
 *  2. A precondition applies to the committed state. It therefore includes nothing that the
 *     transaction has read from its own writes.
 *  3. Once a precondition has `must_be_alone`, all later ones do, and the buffer has one
 *     partition. */
#include "model/row/mutation.h"
#include "model/schema/schema.h"
#include "node/backend/backends.h"
#include "node/buffer/buffer.h"
#include "node/checked/read_validation.h"
#include "node/conditional/commit.h"
#include "node/conditional/dependencies.h"
#include "node/conditional/known_keys.h"
#include "node/conditional/range_deletions.h"
#include "node/conditional/read_values.h"
#include "node/os/host.h"
#include "node/session/outcome.h"
#include "node/session/read.h"
#include "node/session/session.h"
#include "node/session/sql_writes.h"

enum { BUFFERED_LEN_MAX = 4096 }; /* of a write that is sure to fit a chunk of unlogged mode */
enum { RERUNS_MAX = 20 };         /* Debian's SQLite repeats a statement up to 25 times */
#define RERUN_DELAY_NS UINT64_C(5000000)

static int report_not_alone(struct base_err *err)
{
    return base_err_set(
        err, BASE_E_INVALID,
        "over plain CQL, a transaction that updates or deletes a row, or that depends on one, can "
        "write only one partition, or else it could lose an update; commit each partition "
        "separately, or accept lost updates with SELECT ringlet_last_write_wins(1)");
}

static int report_unprotected(struct base_err *err)
{
    return base_err_set(
        err, BASE_E_INVALID,
        "over plain CQL, a commit can check only rows of the one partition that it writes, and "
        "only those that were read by their whole key; read the others before BEGIN, or accept the "
        "race with SELECT ringlet_last_write_wins(1)");
}

/* Returns true inside BEGIN, unless the transaction has given up its atomicity. */
static bool is_atomic_transaction(struct node_session *session, const struct model_table *table)
{
    return session->tracker && !node_session_is_batch_unlogged(session) &&
           session->tracker->choose_tracking(session->tracker_ctx, table) == NODE_TRACK_RECORDED;
}

static int open_conditional_read(struct node_read *read, struct base_err *err)
{
    const struct nodei_txn *txn = &read->session->txn;
    bool is_validated;
    BASE_TRY(nodei_read_prepare(read, err));
    BASE_TRY(nodei_prepare_transactional_access(read->session, read->table, &read->cmd,
                                                &is_validated, err));
    if (is_validated)
        return nodei_read_validated(read, err);

    /* A conditional write gets its timestamp from the server, whichever one it had before. */
    read->cmd.prefers_own_writes &= txn->tally.precondition_count || !txn->has_given_timestamps;
    return nodei_read_from_backend(read, err);
}

/* Returns true if all `mutations` belong to the partition of the first one in `reference`. */
static bool is_one_partition(struct base_slice reference, struct base_slice mutations)
{
    struct base_reader in = base_reader(reference);
    struct model_mutation first, m;
    bool is_same = model_mutation_decode(&in, &first);
    for (in = base_reader(mutations); is_same && base_reader_left(&in);)
        is_same = model_mutation_decode(&in, &m) && nodei_compare_partitions(&m, &first) == 0;
    return is_same;
}

static bool must_be_alone(const struct node_session *session)
{
    const size_t count = session->txn.tally.precondition_count;
    return count && session->conditional.preconditions[count - 1].must_be_alone;
}

static int prepare_write(struct node_session *session, const struct node_write_request *write,
                         bool *is_validated, struct base_err *err)
{
    BASE_TRY(nodei_prepare_transactional_access(session, write->table, NULL, is_validated, err));
    if (write->txn && must_be_alone(session) &&
        !is_one_partition(nodei_txn_get_buffer(write->txn), write->spec->mutations))
        return report_not_alone(err); /* invariant 3 */
    return BASE_OK;
}

/* Adds `spec` to the transaction with `count` preconditions, whose offsets are relative to it. In
 * unlogged mode it is committed at once, after the earlier writes, unless it is a small change of a
 * row that the statement has found. */
static int write_conditionally(struct node_session *session, struct node_write_request *write,
                               const struct nodei_precondition *preconditions, size_t count,
                               struct base_err *err)
{
    const struct model_write *spec = write->spec;
    struct nodei_txn *txn = &session->txn;
    const bool is_immediate =
        node_session_is_batch_unlogged(session) &&
        (spec->logged || spec->mutations.len > BUFFERED_LEN_MAX || !preconditions->is_found);
    if (is_immediate)
        BASE_TRY(node_txn_apply(session, err));

    const bool is_first_alone = preconditions[count - 1].must_be_alone && !must_be_alone(session);
    if (is_first_alone && (nodei_has_validated_reads(session) ||
                           !is_one_partition(spec->mutations, spec->mutations) ||
                           !is_one_partition(spec->mutations, nodei_txn_get_buffer(txn))))
        return report_not_alone(err);
    if (is_immediate) {
        BASE_TRY(nodei_commit_by_partition(session, write, preconditions, count, err));
        nodei_forget_written_values(session, spec->mutations);
        return BASE_OK;
    }

    if (base_array_reserve((void **)&session->conditional.preconditions,
                           &session->conditional.precondition_cap,
                           txn->tally.precondition_count + count,
                           sizeof *session->conditional.preconditions) != BASE_OK)
        return base_err_no_memory(err, "conditional write");
    BASE_TRY(nodei_write(session, write, err));
    session->conditional.is_local_serial =
        spec->local_serial &&
        (txn->tally.precondition_count == 0 || session->conditional.is_local_serial);

    const size_t offset = nodei_txn_get_buffer(txn).len - spec->mutations.len;
    for (size_t i = 0; i < count; i++) {
        struct nodei_precondition precondition = preconditions[i];
        precondition.offset += offset;
        precondition.must_be_alone |= must_be_alone(session);
        const size_t at = txn->tally.precondition_count++;
        BASE_ASSERT(at == 0 || session->conditional.preconditions[at - 1].offset <
                                   precondition.offset); /* invariant 1 */
        session->conditional.preconditions[at] = precondition;
    }
    return BASE_OK;
}

/* Chooses the precondition of a mutation whose row the transaction has found absent. If the
 * transaction itself has deleted the row, the committed row must stay as it is now. */
static int choose_precondition(struct node_session *session, const struct node_write_request *write,
                               struct nodei_target *target, struct nodei_precondition *precondition,
                               struct base_err *err)
{
    struct nodei_own_write own;
    BASE_TRY(nodei_find_own_write(session, &target->cmd, 0, &own, err));
    int rc = BASE_OK;
    if (own.has_row)
        rc = nodei_check_absent(session, write, target, NODEI_READ_COMMITTED, err);
    precondition->is_absent = rc == BASE_OK;
    precondition->has_values = true;
    if (rc != BASE_E_CONDITION)
        return rc;
    base_err_clear(err);
    return BASE_OK;
}

/* Makes *precondition protect what the target depends on, unless that is nothing. `flags` are those
 * of node_write_rows() that apply to it. */
static int add_dependence(struct node_session *session, const struct node_write_request *write,
                          const struct nodei_target *target, unsigned flags,
                          struct nodei_precondition *precondition, struct base_err *err)
{
    struct nodei_dependence on;
    struct nodei_own_write own = {.has_row = true};
    BASE_TRY(nodei_test_dependence(session, &target->mutation, flags, &on, err));
    const bool is_atomic = is_atomic_transaction(session, write->table);
    if (is_atomic && on.is_unprotected)
        return report_unprotected(err);

    if (flags & NODE_WRITE_FOUND_ROW && target->row.lo.len)
        BASE_TRY(nodei_find_own_write(session, &target->cmd, 0, &own, err));

    const bool is_atomic_statement =
        !node_session_is_batch_unlogged(session) || write->spec->logged;
    precondition->is_found = !own.has_row;
    precondition->has_values |= on.has_values;
    precondition->must_be_alone =
        (on.is_computed && is_atomic_statement) ||
        (is_atomic && !precondition->is_absent && (precondition->is_found || on.has_values));
    return BASE_OK;
}

static int write_rows(struct node_session *session, struct node_write_request *write,
                      unsigned flags, struct base_err *err)
{
    if (!(session->conditional.values || flags & (NODE_WRITE_NEW_ROW | NODE_WRITE_FOUND_ROW)) ||
        write->table->options.transactional)
        return nodei_write(session, write, err);

    const struct model_write *spec = write->spec;
    struct nodei_precondition preconditions[2];
    struct nodei_target target;
    size_t count = 0;
    BASE_ASSERT(spec->mutation_count <= BASE_COUNT(preconditions));

    for (size_t offset = 0; offset < spec->mutations.len; offset += target.bytes.len) {
        struct nodei_precondition *p = &preconditions[count];
        nodei_decode_target(spec->mutations, offset, node_now_s(session->node), &target);
        const bool is_new = offset == 0 && flags & NODE_WRITE_NEW_ROW;
        const bool is_last = offset + target.bytes.len == spec->mutations.len;

        *p = (struct nodei_precondition){.offset = offset};
        if (is_new)
            BASE_TRY(choose_precondition(session, write, &target, p, err));
        if (!(flags & NODE_WRITE_BLIND))
            BASE_TRY(add_dependence(session, write, &target, is_last ? flags : 0, p, err));
        count += is_new || p->is_found || p->has_values || p->must_be_alone;
    }

    return count ? write_conditionally(session, write, preconditions, count, err)
                 : nodei_write(session, write, err);
}

static int insert(struct node_session *session, struct node_write_request *write,
                  struct nodei_target *target, unsigned flags, struct base_err *err)
{
    if (flags & NODE_INSERT_AFTER_BEGIN &&
        (flags & NODE_INSERT_BLIND || write->table->options.transactional))
        return nodei_insert_unless_found(session, write, target, 0, err);

    struct nodei_precondition precondition = {0};
    BASE_TRY(nodei_try_insert_alone(session, write, target, flags, err));
    if (target->is_written)
        return BASE_OK;

    BASE_TRY(nodei_check_probably_absent(session, write, target, !(flags & NODE_INSERT_AFTER_BEGIN),
                                         err));
    BASE_TRY(choose_precondition(session, write, target, &precondition, err));
    if (!(flags & NODE_INSERT_BLIND))
        BASE_TRY(add_dependence(session, write, target, 0, &precondition, err));
    return write_conditionally(session, write, &precondition, 1, err);
}

/* Commit. */

static int commit(struct node_session *session, const struct node_write_request *write,
                  bool is_last, struct base_err *err)
{
    const struct nodei_txn *txn = &session->txn;
    const bool is_buffer = !write->table;
    struct model_write conditional = *write->spec;
    const size_t count = txn->tally.precondition_count;
    (void)is_last;
    /* Invariant 1 of node/session/protocol.c. */
    BASE_ASSERT(!session->checked.record && !session->serial.txn_state);

    /* CQL can validate a scan of a transactional table only by repeating it beforehand. */
    if (is_buffer && nodei_has_validated_reads(session)) {
        if (must_be_alone(session))
            return report_not_alone(err);
        BASE_TRY(nodei_validate_reads(session, write->spec, false, err));
    }

    /* The conditional writes of write_partition() come back here, with their table. */
    if (!is_buffer)
        return nodei_txn_send(session, write, err);

    BASE_ASSERT(!must_be_alone(session) ||
                is_one_partition(conditional.mutations, conditional.mutations)); /* invariant 3 */
    if (txn->sets_writetime && count)
        return base_err_set(
            err, BASE_E_INVALID,
            "over plain CQL, a transaction with a conditional insert, an UPDATE or a DELETE cannot "
            "keep a given writetime; nothing was written: commit the statements that set one "
            "separately");
    conditional.local_serial = session->conditional.is_local_serial;
    const struct node_write_request by_partition = {.spec = &conditional, .order = write->order};
    const int rc = count || nodei_may_delete_ranges(session)
                       ? nodei_commit_by_partition(session, &by_partition,
                                                   session->conditional.preconditions, count, err)
                       : nodei_txn_send(session, write, err);

    /* In unlogged mode, the transaction goes on. */
    if (rc != BASE_OK && count)
        node_forbid_resending(session, rc, err);
    if (rc == BASE_OK && node_session_is_batch_unlogged(session) && session->conditional.values)
        nodei_forget_written_values(session, conditional.mutations);
    return rc;
}

bool node_txn_await_rerun(struct node_session *session, unsigned rerun_count)
{
    struct node_backoff backoff = {.delay_ns = rerun_count * RERUN_DELAY_NS};
    return rerun_count < RERUNS_MAX &&
           node_back_off(&backoff, UINT32_MAX, session->interrupted, session->interrupt_ctx);
}

static void end(struct node_session *session)
{
    nodei_forget_values(session);
    nodei_forget_deletable(session);
    nodei_forget_known_keys(session);
    session->conditional.has_upserts = false;
    nodei_protocol_checked.end(session); /* discards the reads of transactional tables */
}

const struct nodei_protocol nodei_protocol_conditional = {
    .protection = NODE_PROTECT_VALUES,
    .open_read = open_conditional_read,
    .write_rows = write_rows,
    .insert = insert,
    .prepare_write = prepare_write,
    .commit = commit,
    .has_read = nodei_has_noted_values,
    .end = end,
};
