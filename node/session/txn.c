/* SQL transactions. Writes are buffered in order, as encoded mutations, and COMMIT writes the
 * buffer as one group.
 *
 * Reads see the buffered writes through an overlay, a private memtable. It is brought up to date
 * with the buffer before each read that may include a written partition, so a transaction that
 * never reads its own writes does not pay for it.
 *
 * In a standalone store, a buffer that is full moves to temporary files, the spill (spill.h). Reads
 * then merge the spill with the overlay, and COMMIT loads the spill into the store.
 *
 * Invariants:
 *  1. A savepoint is an offset in the buffer, plus a mark in the overlay once the overlay has
 *     reached that offset. A rollback truncates both, discards the later part of the spill, and
 *     cannot fail.
 *  2. overlay_upto <= buf.len, and it lies on a mutation boundary.
 *  3. `savepoints` is in ascending order of both level and len.
 *  4. A failed apply leaves the buffer as it was, so COMMIT can be retried. Unlogged writes
 *     that are not idempotent are the exception; see node_forbid_resending().
 *  5. If the bytes of the first write are reference-counted, they are kept by reference (`first`)
 *     and copied only if something other than COMMIT follows. Most transactions have one write.
 *  6. Every other write passes the checks of write_checks.h before it counts as buffered. Only
 *     node_txn_end clears `aborted`. */
#include "base/consistency.h"
#include "lsm/lsm.h"
#include "lsm/spill/spill.h"
#include "model/row/mutation.h"
#include "model/row/overwrite/overwrite.h"
#include "model/schema/outbox.h"
#include "node/session/isolation.h"
#include "node/session/outcome.h"
#include "node/session/protocol.h"
#include "node/session/session.h"
#include "node/session/spill.h"
#include "node/session/sync.h"
#include "node/session/write_checks.h"
#include "node/session/written_index.h"
#include "node/session/written_rows.h"

#include <stdio.h>
#include <unistd.h>

#define UNLOGGED_CHUNK (1u << 20) /* unlogged writes are sent in chunks of this many bytes */

/* Returns the stronger of two consistency levels. A transaction commits at the strongest level of
 * its writes. */
static int stronger_consistency(int a, int b)
{
    static const uint8_t rank[] = {
        [BASE_CL_ANY] = 0,    [BASE_CL_LOCAL_ONE] = 1,    [BASE_CL_ONE] = 2,
        [BASE_CL_TWO] = 3,    [BASE_CL_THREE] = 4,        [BASE_CL_LOCAL_QUORUM] = 5,
        [BASE_CL_QUORUM] = 6, [BASE_CL_EACH_QUORUM] = 7,  [BASE_CL_ALL] = 8,
        [BASE_CL_SERIAL] = 9, [BASE_CL_LOCAL_SERIAL] = 9,
    };
    return rank[a] >= rank[b] ? a : b;
}

bool nodei_is_counter_write(const struct node_session *session, const struct model_table *table,
                            const struct model_write *spec)
{
    return (table ? model_table_has_counters(table) : session->txn.counts) &&
           !spec->keeps_timestamps;
}

/* The buffer. */

struct base_slice nodei_txn_get_buffer(const struct nodei_txn *txn)
{
    return txn->first ? txn->first_mutations : base_buf_view(&txn->buf);
}

static void release_first_write(struct nodei_txn *txn)
{
    base_shared_release(txn->first);
    txn->first = NULL;
}

/* Copies the write held in `first` into the buffer. Changes nothing on LIMIT or NOMEM. */
static int copy_first_to_buffer(struct nodei_txn *txn)
{
    if (BASE_LIKELY(!txn->first))
        return BASE_OK;
    BASE_TRY(base_buf_put_slice(&txn->buf, txn->first_mutations));
    release_first_write(txn);
    return BASE_OK;
}

/* Empties the buffer, and frees its memory if that exceeds `keep_bytes`. Savepoints move to its
 * start, but keep their counts. */
static void clear_buffer(struct node_session *session, size_t keep_bytes)
{
    struct nodei_txn *txn = &session->txn;
    nodei_truncate_written_tokens(session, 0);
    if (txn->overlay)
        lsm_overlay_release(txn->overlay);
    txn->overlay = NULL;
    txn->overlay_upto = 0;
    release_first_write(txn);
    txn->given_count = 0;
    txn->tally = (struct node_write_totals){0};
    if (txn->buf.cap > keep_bytes)
        base_buf_fini(&txn->buf);
    base_buf_reset(&txn->buf);
    for (size_t i = 0; i < txn->savepoint_count; i++)
        txn->savepoints[i] = (struct nodei_savepoint){.level = txn->savepoints[i].level,
                                                      .count = txn->savepoints[i].count};
}

/* Discards all writes, buffered or spilled. Savepoints remain and move to the start. */
static void discard_writes(struct node_session *session)
{
    struct nodei_txn *txn = &session->txn;
    if (BASE_UNLIKELY(txn->spill != NULL))
        nodei_spill_rollback(session, 0);
    clear_buffer(session, NODEI_KEEP_BYTES);
    nodei_written_index_discard(session);
    txn->count = 0;
    txn->durable = txn->stays_in_memory = false;
    txn->consistency = BASE_CL_ANY;
    for (size_t i = 0; i < txn->savepoint_count; i++)
        txn->savepoints[i].count = 0;
}

int nodei_txn_send(struct node_session *session, const struct node_write_request *write,
                   struct base_err *err)
{
    if (session->txn.spill && !write->table)
        return nodei_spill_commit(session, write->order.flags, err);

    for (;;) {
        const struct node_backend *backend = session->node->backend;
        int rc = backend->write(session, write, err);
        if (rc != BASE_E_CLOSED || session->node->backend == backend)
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

/* Commits the writes of the transaction, unless they depend on rows that have changed. `is_last` is
 * false for a chunk in unlogged mode. */
static int apply_buffer(struct node_session *session, bool is_last, struct base_err *err)
{
    struct nodei_txn *txn = &session->txn;
    if (txn->count == 0)
        return BASE_OK;
    if (txn->spill) {
        BASE_TRY(nodei_spill_buffer(session, err));
        clear_buffer(session, NODEI_KEEP_BYTES);
    }

    const struct model_write spec = {.mutations = nodei_txn_get_buffer(txn),
                                     .bytes = txn->first,
                                     .mutation_count = txn->count,
                                     .consistency = txn->consistency,
                                     .local_serial = txn->is_local_serial,
                                     .logged = !node_session_is_batch_unlogged(session) &&
                                               txn->count > 1};
    const struct node_write_request write = {
        .spec = &spec,
        .durable = txn->durable,
        .order = {NODEI_ORDER_BY_CLOCK | (txn->needs_empty_table ? NODEI_ORDER_NEEDS_EMPTY : 0),
                  base_slice(txn->given, txn->given_count)}};
    const int rc = nodei_get_protocol(session)->commit(session, &write, is_last, err);

    /* The buffer stays only if it may be sent again (invariant 4). */
    if (rc != BASE_OK && txn->counts)
        node_forbid_resending(session, rc, err);
    if (rc == BASE_OK || txn->aborted)
        discard_writes(session);
    if (rc == BASE_E_OVERLOADED && txn->aborted) /* that code would invite a retry */
        return nodei_check_not_aborted(session, err);
    return report_unlogged_failure(session, rc, err);
}

int nodei_txn_send_chunk(struct node_session *session, struct base_err *err)
{
    return apply_buffer(session, false, err);
}

void node_txn_prefer_spill(struct node_session *session)
{
    enum { BUFFER_LEN_MIN = 4 << 20 }; /* less would make many small SSTables */
    const struct nodei_txn *txn = &session->txn;
    if (!txn->spill && txn->buf.len >= BUFFER_LEN_MIN &&
        nodei_spill_begin(session, NULL, NULL) == BASE_OK &&
        nodei_spill_buffer(session, NULL) == BASE_OK)
        clear_buffer(session, NODEI_KEEP_BYTES);
}

/* Buffering writes. */

/* Spills the buffer if a write of `len` bytes to `table` requires it. */
static int make_room(struct node_session *session, const struct model_table *table, size_t len,
                     struct base_err *err)
{
    struct nodei_txn *txn = &session->txn;
    const size_t spill_size = txn->buf.len_max / NODEI_SPILL_DIVISOR;
    bool has_spilled;
    if (BASE_LIKELY(!txn->spill && txn->buf.len + len <= spill_size))
        return BASE_OK;
    const int rc = nodei_spill_if_needed(session, table, len, &has_spilled, err);
    if (has_spilled)
        clear_buffer(session, 2 * spill_size);
    return rc;
}

/* Copies a write into the buffer, unless COMMIT at `consistency` would then be known to fail. */
static int buffer_write(struct node_session *session, const struct model_table *table,
                        struct base_slice mutations, int consistency, struct base_err *err)
{
    struct nodei_txn *txn = &session->txn;
    int rc = copy_first_to_buffer(txn);
    if (rc != BASE_OK)
        return nodei_describe_full_buffer(session, rc, err);
    BASE_TRY(make_room(session, table, mutations.len, err));
    rc = base_buf_put_slice(&txn->buf, mutations);
    if (rc != BASE_OK)
        return nodei_describe_full_buffer(session, rc, err);
    rc = nodei_check_buffered_writes(session, table, consistency, err);
    if (rc != BASE_OK)
        txn->buf.len -= mutations.len;
    return rc;
}

/* Records that the `count` mutations that are about to be counted keep their timestamps. */
static void mark_given(struct nodei_txn *txn, size_t count)
{
    const size_t first = txn->count - txn->spilled_count;
    for (; txn->given_count < first + count; txn->given_count++)
        txn->given[txn->given_count] = txn->given_count >= first;
}

/* Adds a write to the transaction, by reference if invariant 5 allows it. */
static int append_write(struct node_session *session, const struct node_write_request *write,
                        struct base_err *err)
{
    struct nodei_txn *txn = write->txn;
    const struct model_write *spec = write->spec;
    const bool counts = model_table_has_counters(write->table);
    const int consistency =
        txn->count ? stronger_consistency(txn->consistency, spec->consistency) : spec->consistency;
    txn->run.end = 0;
    if (txn->count && txn->counts != counts) /* Cassandra's rule for batches */
        return base_err_set(
            err, BASE_E_INVALID,
            "a transaction cannot modify both counter and non-counter tables; commit in between");
    if (write->is_timestamp_given &&
        base_array_reserve((void **)&txn->given, &txn->given_cap,
                           txn->count - txn->spilled_count + spec->mutation_count, 1) != BASE_OK)
        return base_err_no_memory(err, NULL);

    if (spec->bytes && txn->count == 0 && txn->savepoint_count == 0 &&
        spec->mutations.len <= txn->buf.len_max) {
        txn->first = base_shared_acquire(spec->bytes);
        txn->first_mutations = spec->mutations;
    } else {
        BASE_TRY(buffer_write(session, write->table, spec->mutations, consistency, err));
    }

    if (write->is_timestamp_given)
        mark_given(txn, spec->mutation_count);
    txn->consistency = consistency;
    txn->is_local_serial = spec->local_serial && (txn->count == 0 || txn->is_local_serial);
    txn->counts = counts;
    txn->count += spec->mutation_count;
    txn->durable = txn->durable || write->durable;
    if (BASE_UNLIKELY(txn->written_index != NULL))
        nodei_written_index_add(session, spec->mutations);
    return BASE_OK;
}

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

/* Like append_write(), but first gives the mutations of transactional tables the current time. */
static int append_stamped(struct node_session *session, struct node_write_request write,
                          struct base_err *err)
{
    struct model_write spec = *write.spec;
    write.spec = &spec;

    struct base_arena arena;
    base_arena_init(&arena);
    int rc = nodei_stamp_buffered(session, &arena, &spec, err);
    if (rc == BASE_OK)
        rc = append_write(session, &write, err);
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
        size_t chunk = txn->buf.len_max < UNLOGGED_CHUNK ? txn->buf.len_max : UNLOGGED_CHUNK;
        bypasses_buffer = spec->logged || spec->mutations.len > chunk;
        txn->was_raised = false;
        if (bypasses_buffer || txn->buf.len + spec->mutations.len > chunk)
            BASE_TRY(nodei_txn_send_chunk(session, err));
        bypasses_buffer |= txn->was_raised; /* invariant 4 of checked_commit.c */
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
        rc = append_write(session, write, err);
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
    if (session->txn.count)
        return base_err_set(err, BASE_E_INVALID,
                            "CQL BEGIN TRANSACTION is a separate transaction and cannot run after "
                            "the SQL transaction has written; commit first");

    BASE_TRY(nodei_reject_unvalidated_read(session, NULL, "CQL BEGIN TRANSACTION", err));
    BASE_TRY(nodei_check_not_aborted(session, err));
    BASE_TRY(node_check_not_dropping(session->node, NULL, spec->footprint, err));
    return nodei_transact_now(session, spec, err);
}

int nodei_transact_now(struct node_session *session, struct model_transaction *spec,
                       struct base_err *err)
{
    BASE_TRY(node_begin_request(session, err));
    for (;;) {
        const struct node_backend *backend = session->node->backend;
        BASE_TRY(nodei_backend_wait(backend, session->node, session, err));
        if (!backend->transact)
            return base_err_set(err, BASE_E_INVALID,
                                "a transaction cannot read a transactional table over "
                                "cassandra://; connect with http://, or use CQL BEGIN TRANSACTION");
        const int rc = backend->transact(session, spec, err);
        if (rc != BASE_E_CLOSED || session->node->backend == backend)
            return rc;
    }
}

/* Begin, savepoints, end. */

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

int node_txn_savepoint(struct node_session *session, int level, struct base_err *err)
{
    struct nodei_txn *txn = &session->txn;
    BASE_ASSERT(txn->open);
    node_txn_savepoint_release(session, level); /* redeclaring a level moves it here */
    if (copy_first_to_buffer(txn) != BASE_OK ||
        base_array_reserve((void **)&txn->savepoints, &txn->savepoint_cap, txn->savepoint_count + 1,
                           sizeof *txn->savepoints) != BASE_OK)
        return base_err_no_memory(err, "savepoint");
    struct nodei_savepoint mark = {
        .level = level, .len = txn->buf.len, .count = txn->count, .tally = txn->tally};
    if (txn->overlay && txn->overlay_upto == mark.len)
        mark.overlay_mark = lsm_overlay_get_savepoint(txn->overlay);
    BASE_ASSERT(!txn->savepoint_count ||
                txn->savepoints[txn->savepoint_count - 1].len <= mark.len); /* invariant 3 */
    txn->savepoints[txn->savepoint_count++] = mark;
    return BASE_OK;
}

void node_txn_savepoint_release(struct node_session *session, int level)
{
    struct nodei_txn *txn = &session->txn;
    while (txn->savepoint_count && txn->savepoints[txn->savepoint_count - 1].level >= level)
        txn->savepoint_count--;
}

void node_txn_rollback_to(struct node_session *session, int level)
{
    struct nodei_txn *txn = &session->txn;
    node_txn_savepoint_release(session, level + 1);

    if (txn->savepoint_count == 0) {
        discard_writes(session);
        return;
    }

    const struct nodei_savepoint *mark = &txn->savepoints[txn->savepoint_count - 1];
    BASE_ASSERT(mark->len <= txn->buf.len); /* invariant 1 */
    if (txn->overlay && txn->overlay_upto > mark->len) {
        lsm_overlay_rollback(txn->overlay, mark->overlay_mark);
        txn->overlay_upto = mark->len;
    }

    nodei_truncate_written_tokens(session, mark->len);
    txn->buf.len = mark->len;
    txn->count = mark->count;
    if (mark->count < txn->spilled_count) {
        nodei_spill_rollback(session, mark->count);
        nodei_written_index_discard(session);
    }

    if (txn->given_count > txn->count - txn->spilled_count)
        txn->given_count = txn->count - txn->spilled_count;
    txn->tally = mark->tally;
}

bool node_txn_has_writes(const struct node_session *session)
{
    return session->txn.count > 0;
}

/* A row that is deleted and written at once is merely replaced. */
static bool deletes_rows(struct model_mutation m)
{
    struct base_slice ckey, encoded;
    struct model_row row;
    for (uint64_t i = 0; i < m.row_count; i++)
        if (!model_mutation_next_row(&m.rows, &ckey, &encoded) ||
            !model_row_decode(encoded, &row) ||
            ((row.flags & MODEL_ROW_DELETION) && model_row_liveness_ts(&row) <= row.deletion.ts))
            return true;
    return m.range_count || !model_deletion_is_none(m.deletion);
}

int node_txn_prepare_barrier(struct node_session *session, bool checks_servers,
                             struct base_err *err)
{
    struct nodei_txn *txn = &session->txn;
    if (txn->spill || txn->has_stored_chunk)
        return base_err_set(err, BASE_E_LIMIT, "its rows exceed one batch; use two transactions");
    txn->consistency = stronger_consistency(txn->consistency, BASE_CL_LOCAL_QUORUM);

    struct model_schema *schema = node_schema(session->node);
    struct base_reader in = base_reader(nodei_txn_get_buffer(txn));
    struct model_mutation m;
    char keyspace[MODEL_SHORT_NAME_LEN_MAX + 1] = "";
    int rc = BASE_OK;
    while (rc == BASE_OK && model_mutation_decode(&in, &m)) {
        const struct model_table *table = model_schema_table_by_id(schema, m.table_id);
        if (table && deletes_rows(m)) {
            rc = BASE_E_CONDITION;
        } else if (table && checks_servers && !node_is_standalone(session->node) &&
                   !base_slice_equal(table->keyspace, base_slice_str(keyspace))) {
            snprintf(keyspace, sizeof keyspace, "%.*s", BASE_SLICE_ARG(table->keyspace));
            rc = node_check_durability(session, keyspace, err);
        }
    }

    model_schema_release(schema);
    return rc;
}

int node_txn_apply(struct node_session *session, struct base_err *err)
{
    int rc = node_begin_request(session, err);
    const bool has_writes = node_txn_has_writes(session);
    if (rc == BASE_OK)
        rc = nodei_check_not_aborted(session, err);
    if (rc == BASE_OK)
        rc = apply_buffer(session, true, err);
    if (rc == BASE_OK && has_writes)
        atomic_fetch_add_explicit(&session->node->transactions, 1, memory_order_relaxed);
    return rc == BASE_OK ? BASE_OK : base_err_wrap(err, rc, "commit");
}

void node_txn_end(struct node_session *session)
{
    struct nodei_txn *txn = &session->txn;
    txn->savepoint_count = 0;
    discard_writes(session);
    txn->open = txn->aborted = txn->has_given_timestamps = txn->sets_writetime = false;
    txn->needs_empty_table = txn->has_stored_chunk = false;
    node_txn_discard_reads(session);
}

void nodei_txn_fini(struct node_session *session)
{
    node_txn_end(session);
    node_read_free(session->existence_read);
    nodei_isolation_fini(session);
    free(session->txn.guards);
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

/* Reading one's own writes. */

/* Sets the overlay mark of the savepoints at the buffer offset that the overlay has reached. */
static void mark_overlay(struct nodei_txn *txn, size_t *next_mark)
{
    while (*next_mark < txn->savepoint_count &&
           txn->savepoints[*next_mark].len == txn->overlay_upto)
        txn->savepoints[(*next_mark)++].overlay_mark = lsm_overlay_get_savepoint(txn->overlay);
}

/* Applies the buffered mutations that the overlay does not have yet. */
static int update_overlay(struct nodei_txn *txn, struct base_err *err)
{
    size_t next_mark = 0;
    BASE_ASSERT(!txn->first && txn->overlay_upto <= txn->buf.len); /* invariants 2 and 5 */

    while (next_mark < txn->savepoint_count && txn->savepoints[next_mark].len < txn->overlay_upto)
        next_mark++;

    while (txn->overlay_upto < txn->buf.len) {
        mark_overlay(txn, &next_mark);
        struct base_reader reader = {txn->buf.data + txn->overlay_upto,
                                     txn->buf.data + txn->buf.len};
        const uint8_t *from = reader.next;
        struct model_mutation mutation;
        bool decoded = model_mutation_decode(&reader, &mutation);
        BASE_ASSERT(decoded); /* our own encoding */
        size_t len = (size_t)(reader.next - from);
        BASE_TRY(lsm_overlay_apply(txn->overlay, base_slice(from, len), err));
        txn->overlay_upto += len;
    }

    mark_overlay(txn, &next_mark);
    return BASE_OK;
}

static int open_writes(struct nodei_txn *txn, const struct model_read *cmd,
                       struct model_source **out, struct base_err *err)
{
    BASE_TRY(lsm_overlay_read(txn->overlay, cmd, out, err));
    return txn->spill ? lsm_spill_read(txn->spill, cmd, out, err) : BASE_OK;
}

/* Sets *found to whether the transaction has written to a partition that the command reads. */
static int find_writes(struct nodei_txn *txn, const struct model_read *cmd, bool *found,
                       struct base_err *err)
{
    struct model_source *writes;
    struct model_partition first;
    BASE_TRY(open_writes(txn, cmd, &writes, err));
    int rc = writes->ops->partition(writes, &first, err);
    *found = rc == BASE_OK && first.pkey.len > 0;
    writes->ops->close(writes);
    return rc;
}

int nodei_txn_open_source(struct node_session *session, const struct model_read *cmd,
                          struct model_source **out, struct base_err *err)
{
    struct nodei_txn *txn = &session->txn;
    *out = NULL;
    if (txn->count == 0)
        return BASE_OK;
    if (node_session_is_batch_unlogged(session))
        return nodei_txn_send_chunk(session, err);

    if (cmd->pkey.len && !nodei_may_have_written(session, cmd->pkey))
        return BASE_OK;
    if (BASE_UNLIKELY(cmd->row_keys.len) && !session->node->foreign)
        return nodei_open_writes_by_key(session, cmd, out, err);

    if (copy_first_to_buffer(txn) != BASE_OK ||
        (!txn->overlay && !(txn->overlay = lsm_overlay_new())))
        return base_err_no_memory(err, "read the transaction's writes");

    bool is_needed = true;
    int rc = update_overlay(txn, err);
    /* A read that merges a source cannot use an index, so it gets none that would be empty. */
    if (rc == BASE_OK && (cmd->filter_count || cmd->rank))
        rc = find_writes(txn, cmd, &is_needed, err);
    if (rc == BASE_OK && is_needed)
        rc = open_writes(txn, cmd, out, err);

    return rc == BASE_OK ? BASE_OK : base_err_wrap(err, rc, "read the transaction's writes");
}

int nodei_txn_open_shifted(struct node_session *session, const struct model_read *cmd,
                           uint64_t shift_us, struct model_source **out, struct base_err *err)
{
    BASE_TRY(nodei_txn_open_source(session, cmd, out, err));
    if (!*out || !shift_us || model_overwrite_shift(out, shift_us) == BASE_OK)
        return BASE_OK;

    (*out)->ops->close(*out);
    *out = NULL;
    return base_err_no_memory(err, "read the transaction's writes");
}
