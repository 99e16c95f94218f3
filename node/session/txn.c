/* The path of a write through a session, and the beginning and the end of its transaction. A write
 * that is allowed is shown to the protocol (protocol.h), and then buffered (node/buffer/buffer.h)
 * or committed at once.
 *
 * Invariants:
 *  1. A write reaches the backend only through the protocol's `commit`.
 *  2. A failed commit leaves the writes as they were, so COMMIT can be retried. Unlogged writes
 *     that are not idempotent are the exception; see node_forbid_resending().
 *  3. Only node_txn_end() clears `aborted`. */
#include "model/row/mutation.h"
#include "model/row/overwrite/overwrite.h"
#include "model/schema/legacy.h"
#include "model/schema/outbox.h"
#include "node/backend/backends.h"
#include "node/buffer/buffer.h"
#include "node/buffer/spill.h"
#include "node/checked/chunks.h"
#include "node/checked/read_validation.h"
#include "node/serial/isolation.h"
#include "node/session/outcome.h"
#include "node/session/protocol.h"
#include "node/session/session.h"
#include "node/session/write_checks.h"

#define UNLOGGED_CHUNK (1u << 20) /* unlogged writes are sent in chunks of this many bytes */

bool nodei_is_counter_write(const struct node_session *session, const struct model_table *table,
                            const struct model_write *spec)
{
    return (table ? model_table_has_counters(table) : session->txn.counts) &&
           !spec->keeps_timestamps;
}

/* Committing. */

int nodei_txn_send(struct node_session *session, const struct node_write_request *write,
                   struct base_err *err)
{
    if (session->txn.spill && !write->table)
        return nodei_spill_commit(session, write->order.flags, err);

    /* Each counter update of an unlogged write is a request of its own, and some may succeed. */
    const bool may_repeat = write->spec->logged || write->spec->mutation_count == 1 ||
                            !nodei_is_counter_write(session, write->table, write->spec);

    for (struct node_backoff retries = {0};;) {
        const struct node_backend *backend = session->node->backend;
        const int rc = backend->write(session, write, err);
        if (rc == BASE_E_OVERLOADED && may_repeat && node_await_retry(session, &retries))
            base_err_clear(err);
        else if (rc != BASE_E_CLOSED || session->node->backend == backend)
            return rc;
    }
}

/* Returns `rc`, the result of sending writes. If they failed in unlogged mode, adds to the error
 * that the failure is not atomic: earlier writes and a part of these may be stored. CONFLICT asks
 * for the whole transaction to be run again, so it becomes UNKNOWN once a chunk is stored. */
static int report_unlogged_failure(struct node_session *session, int rc, struct base_err *err)
{
    if (!session->txn.open || !node_session_is_batch_unlogged(session))
        return rc;

    session->txn.has_stored_chunk |= rc == BASE_OK;
    if (rc == BASE_E_CONFLICT && session->txn.has_stored_chunk)
        rc = BASE_E_UNKNOWN;
    return rc == BASE_OK
               ? rc
               : base_err_wrap(err, rc, "in unlogged mode, other writes may remain stored");
}

int nodei_txn_finish_chunk(struct node_session *session, struct base_err *err)
{
    if (BASE_LIKELY(!session->checked.chunk))
        return BASE_OK;
    return report_unlogged_failure(session, nodei_finish_chunk(session, err), err);
}

/* Why the buffer is sent. The last two occur only in unlogged mode. */
enum occasion { AT_COMMIT, BEFORE_REQUEST, WHEN_FULL };

/* Commits the writes of the transaction, unless they depend on rows that have changed. */
static int apply_buffer(struct node_session *session, enum occasion occasion, struct base_err *err)
{
    struct nodei_txn *txn = &session->txn;
    BASE_TRY(nodei_txn_finish_chunk(session, err));
    if (txn->count == 0)
        return BASE_OK;
    if (txn->spill)
        BASE_TRY(nodei_txn_move_to_spill(session, err));

    const struct model_write spec = {.mutations = nodei_txn_get_buffer(txn),
                                     .bytes = txn->first,
                                     .mutation_count = txn->count,
                                     .consistency = txn->consistency,
                                     .local_serial = txn->is_local_serial,
                                     .logged = !node_session_is_batch_unlogged(session) &&
                                               txn->count > 1};
    const struct node_write_request write = {
        .spec = &spec,
        .may_overlap = occasion == WHEN_FULL && !txn->savepoint_count,
        .durable = txn->durable,
        .order = {NODEI_ORDER_BY_CLOCK | (txn->needs_empty_table ? NODEI_ORDER_NEEDS_EMPTY : 0),
                  base_slice(txn->given, txn->given_count)}};
    const bool prepares = session->serial.prepared_id != 0;
    const int rc = nodei_get_protocol(session)->commit(session, &write,
                                                       occasion == AT_COMMIT && !prepares, err);

    /* The buffer stays only if it may be sent again (invariant 2). */
    if (rc != BASE_OK && txn->counts)
        node_forbid_resending(session, rc, err);
    if ((rc == BASE_OK && !prepares) || txn->aborted)
        nodei_txn_discard_writes(session);
    if (rc == BASE_E_OVERLOADED && txn->aborted) /* that code would invite a retry */
        return nodei_check_not_aborted(session, err);
    return report_unlogged_failure(session, rc, err);
}

int nodei_txn_send_chunk(struct node_session *session, struct base_err *err)
{
    return apply_buffer(session, BEFORE_REQUEST, err);
}

/* Writing. */

/* Returns true if the write may include a transactional table and so needs append_stamped().
 * `table` is the table of only one mutation, so any write of several mutations qualifies. Returns
 * false for a backend without transactions (cassandra://), where the server orders the writes.
 * A single mutation that is known to have the current time needs it only if it extends a list. */
static bool needs_stamping(const struct node_session *session, const struct model_table *table,
                           const struct model_write *spec)
{
    struct base_reader in = base_reader(spec->mutations);
    struct model_mutation m;
    if (!atomic_load_explicit(&session->node->transactional, memory_order_relaxed) ||
        !session->node->backend->transact)
        return false;
    return spec->mutation_count > 1 ||
           (table->options.transactional &&
            (session->txn.has_given_timestamps || !model_mutation_decode(&in, &m) ||
             model_overwrite_extends_list(table, &m)));
}

/* Like nodei_txn_append_write(), but first gives the mutations of transactional tables the current
 * time. */
static int append_stamped(struct node_session *session, struct node_write_request write,
                          struct base_err *err)
{
    struct model_write spec = *write.spec;
    write.spec = &spec;

    struct base_arena arena;
    base_arena_init(&arena);
    int rc = nodei_stamp_buffered(session, &arena, &spec, err);
    if (rc == BASE_OK)
        rc = nodei_txn_append_write(session, &write, err);
    base_arena_fini(&arena);
    return rc;
}

/* Sends an unconditional write immediately, or buffers it in the open transaction. In unlogged
 * mode, where a transaction is not atomic, the buffer is sent whenever it would exceed one
 * chunk. A write that must itself be atomic (spec->logged), such as the two halves of a row that
 * changes its key, is then sent alone, after the buffer. */
static int write_plain(struct node_session *session, struct node_write_request *write,
                       struct base_err *err)
{
    const struct model_table *table = write->table;
    const struct model_write *spec = write->spec;
    struct nodei_txn *txn = write->txn;

    /* The check is repeated if the store changes owners during it. */
    int rc = nodei_check_consistency(spec->consistency, true, err);
    for (const struct node_backend *backend = NULL;
         rc == BASE_OK || (rc == BASE_E_CLOSED && backend != session->node->backend);) {
        backend = session->node->backend;
        rc = backend->check_table(session, table, &write->durable, err);
        if (rc == BASE_OK)
            break;
    }
    if (rc != BASE_OK && txn)
        return nodei_reject_write(session, rc, err);
    BASE_TRY(rc);

    session->needs_flush |= !write->durable;
    bool bypasses_buffer = !txn || !txn->open;
    if (!bypasses_buffer && node_session_is_batch_unlogged(session)) {
        size_t chunk = nodei_fit_chunk(session, UNLOGGED_CHUNK);
        if (chunk > txn->buf.len_max)
            chunk = txn->buf.len_max;
        bypasses_buffer = spec->logged || spec->mutations.len > chunk;
        txn->was_raised = false;
        if (bypasses_buffer || txn->buf.len + spec->mutations.len > chunk)
            BASE_TRY(apply_buffer(session, bypasses_buffer ? BEFORE_REQUEST : WHEN_FULL, err));
        bypasses_buffer |= txn->was_raised; /* invariant 4 of node/checked/checked_commit.c */
    }

    if (bypasses_buffer) {
        write->order.flags = write->is_timestamp_given ? 0 : NODEI_ORDER_BY_CLOCK;
        rc = nodei_get_protocol(session)->commit(session, write, false, err);
        if (txn)
            rc = report_unlogged_failure(session, rc, err);
        return rc;
    }

    if (BASE_UNLIKELY(needs_stamping(session, table, spec)))
        rc = append_stamped(session, *write, err);
    else
        rc = nodei_txn_append_write(session, write, err);
    return rc == BASE_OK ? rc : nodei_reject_write(session, rc, err);
}

/* Executes a conditional write. `is_validated` comes from nodei_protocol.prepare_write. */
static int write_conditional(struct node_session *session, struct node_write_request *write,
                             bool is_validated, struct base_err *err)
{
    const bool is_open = write->txn && write->txn->open;
    session->needs_flush = write->durable = true; /* only the owner checks durable_writes */

    if ((is_validated && write->txn) || (is_open && !session->node->backend->evaluates_remotely))
        return nodei_evaluate_and_write(session, write, err);
    if (!is_open)
        return nodei_get_protocol(session)->commit(session, write, false, err);
    return base_err_set(
        err, BASE_E_INVALID,
        "a conditional write in a cluster is evaluated immediately, so it cannot be part of an "
        "SQL transaction; commit first, or use a transactional table");
}

/* Returns an error if the state of the transaction or of the table forbids the write. */
static int check_write_allowed(struct node_session *session, const struct model_table *table,
                               const struct model_write *spec, struct base_err *err)
{
    BASE_TRY(nodei_check_not_aborted(session, err));
    if (table->view)
        return base_err_set(
            err, BASE_E_INVALID,
            "cannot modify materialized view %.*s.%.*s directly; write to its base table",
            BASE_SLICE_ARG(table->keyspace), BASE_SLICE_ARG(table->name));
    if (BASE_UNLIKELY(model_table_is_outbox(table)) && !spec->keeps_timestamps)
        return model_outbox_refuse_change(table, err); /* only a pass or a restore sets that */
    if (BASE_UNLIKELY(table->needs_upgrade) && !spec->keeps_timestamps)
        return model_legacy_refuse_write(table, err);

    const struct model_table *only = spec->mutation_count > 1 ? NULL : table;
    return node_check_not_dropping(session->node, only, spec->mutations, err);
}

int nodei_write(struct node_session *session, struct node_write_request *write,
                struct base_err *err)
{
    const struct model_table *table = write->table;
    const struct model_write *spec = write->spec;
    BASE_ASSERT(spec->mutation_count > 0 && spec->mutations.len > 0);
    BASE_TRY(node_begin_request(session, err));
    BASE_TRY(check_write_allowed(session, table, spec, err));

    /* A write of several mutations may concern any table. */
    struct nodei_changes *changes = &session->backend.changes;
    changes->count += spec->mutation_count > 1 || !base_uuid_equal(changes->table_id, table->id);
    changes->table_id = table->id;
    changes->write_count++;

    const bool was_open = session->txn.open;
    const struct nodei_protocol *protocol = nodei_get_protocol(session);
    bool is_validated = false;
    int rc = BASE_OK;
    if (protocol->prepare_write)
        rc = protocol->prepare_write(session, write, &is_validated, err);
    if (!was_open && session->txn.open) /* a write of CQL has just joined the transaction */
        session->txn.has_given_timestamps = true;
    BASE_TRY(rc);

    if (spec->condition.len)
        rc = write_conditional(session, write, is_validated, err);
    else
        rc = write_plain(session, write, err);

    if (rc == BASE_OK || rc == BASE_E_CONDITION)
        return rc;
    return base_err_wrap(err, rc, "write to %.*s.%.*s", BASE_SLICE_ARG(table->keyspace),
                         BASE_SLICE_ARG(table->name));
}

int node_write(struct node_session *session, const struct model_table *table,
               const struct model_write *spec, struct base_buf *current, struct base_err *err)
{
    /* Later writes must win over copied rows even if the clock then steps back. */
    if (spec->keeps_timestamps)
        (void)node_table_timestamp(session->node, table->id);

    session->txn.has_given_timestamps |= session->txn.open;
    struct node_write_request write = {table, spec, &session->txn, current,
                                       .is_timestamp_given = true};
    return nodei_write(session, &write, err);
}

int nodei_transact(struct node_session *session, struct model_transaction *spec,
                   struct base_err *err)
{
    BASE_TRY(nodei_txn_finish_chunk(session, err));
    if (session->txn.count)
        return base_err_set(err, BASE_E_INVALID,
                            "CQL BEGIN TRANSACTION is a separate transaction and cannot run after "
                            "the SQL transaction has written; commit first");

    BASE_TRY(nodei_reject_unvalidated_read(session, NULL, "CQL BEGIN TRANSACTION", err));
    BASE_TRY(nodei_check_not_aborted(session, err));
    BASE_TRY(node_check_not_dropping(session->node, NULL, spec->footprint, err));

    session->backend.changes.count++;
    return nodei_transact_now(session, spec, err);
}

int nodei_transact_now(struct node_session *session, struct model_transaction *spec,
                       struct base_err *err)
{
    BASE_TRY(node_begin_request(session, err));
    for (struct node_backoff retries = {0};;) {
        const struct node_backend *backend = session->node->backend;
        BASE_TRY(nodei_backend_wait(backend, session->node, session, err));
        if (!backend->transact)
            return base_err_set(
                err, BASE_E_INVALID,
                "a transaction cannot read a transactional table of a server that gets only "
                "CQL; use CQL BEGIN TRANSACTION");

        const int rc = backend->transact(session, spec, err);
        if (rc == BASE_E_OVERLOADED && node_await_retry(session, &retries))
            base_err_clear(err);
        else if (rc != BASE_E_CLOSED || session->node->backend == backend)
            return rc;
    }
}

/* Beginning and ending. */

int node_txn_begin(struct node_session *session, struct base_err *err)
{
    BASE_TRY(node_begin_request(session, err));
    if (session->txn.open)
        return BASE_OK;

    session->needs_flush = false;
    session->txn.write_count_before = atomic_load(&session->node->shared_state->write_count);
    session->txn.began_us = atomic_load(&session->node->shared_state->last_us);
    session->txn.open = true;
    return BASE_OK;
}

bool node_txn_has_writes(const struct node_session *session)
{
    return session->txn.count > 0;
}

int node_txn_apply(struct node_session *session, struct base_err *err)
{
    int rc = node_begin_request(session, err);
    const bool has_writes = node_txn_has_writes(session);
    if (rc == BASE_OK)
        rc = nodei_check_not_aborted(session, err);
    if (rc == BASE_OK)
        rc = apply_buffer(session, AT_COMMIT, err);
    if (rc == BASE_OK && has_writes)
        atomic_fetch_add_explicit(&session->node->transactions, 1, memory_order_relaxed);
    return rc == BASE_OK ? BASE_OK : base_err_wrap(err, rc, "commit");
}

void node_txn_end(struct node_session *session)
{
    struct nodei_txn *txn = &session->txn;
    txn->savepoint_count = 0;
    nodei_discard_chunk(session);
    nodei_txn_discard_writes(session);
    txn->open = txn->aborted = txn->has_given_timestamps = txn->sets_writetime = false;
    txn->needs_empty_table = txn->has_stored_chunk = false;
    node_txn_discard_reads(session);
}

void nodei_txn_fini(struct node_session *session)
{
    node_txn_end(session);
    node_read_free(session->existence_read);
    nodei_isolation_fini(session);
    free(session->conditional.preconditions);
    free(session->txn.savepoints);
    free(session->txn.given);
    base_buf_fini(&session->txn.buf);
}

int node_session_set_batch(struct node_session *session, bool unlogged, struct base_err *err)
{
    if (session->unlogged != unlogged && session->txn.count > 0)
        return base_err_set(
            err, BASE_E_INVALID,
            "the batch mode cannot change inside a transaction that has written: commit first");
    session->unlogged = unlogged;
    return BASE_OK;
}

bool node_session_is_batch_unlogged(const struct node_session *session)
{
    return session->unlogged && !nodei_has_validated_reads(session);
}
