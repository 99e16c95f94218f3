/* A transaction's buffer. Writes are kept in order, as encoded mutations, and COMMIT writes them as
 * one group.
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
 *  4. If the bytes of the first write are reference-counted, they are kept by reference (`first`)
 *     and copied only if something other than COMMIT follows. Most transactions have one write.
 *  5. Every other write passes the checks of node/session/write_checks.h before it counts as
 *     buffered. */
#include "node/buffer/buffer.h"

#include "base/consistency.h"
#include "lsm/dead_ranges/gaps.h"
#include "lsm/spill/spill.h"
#include "model/row/mutation.h"
#include "model/row/overwrite/overwrite.h"
#include "model/schema/schema.h"
#include "node/buffer/spill.h"
#include "node/buffer/written_index.h"
#include "node/buffer/written_rows.h"
#include "node/client.h"
#include "node/core/core.h"
#include "node/session/session.h"
#include "node/session/sync.h"
#include "node/session/write_checks.h"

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

void nodei_txn_forget_gaps(struct nodei_txn *txn)
{
    lsm_gaps_free(txn->gaps);
    txn->gaps = NULL;
    txn->gaps_version++;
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
    nodei_txn_forget_gaps(txn);
    txn->overlay_upto = txn->settled_len = 0;
    release_first_write(txn);
    txn->given_count = 0;
    txn->tally = (struct node_write_totals){0};
    base_buf_free_if_large(&txn->buf, keep_bytes);
    base_buf_reset(&txn->buf);
    for (size_t i = 0; i < txn->savepoint_count; i++)
        txn->savepoints[i] = (struct nodei_savepoint){.level = txn->savepoints[i].level,
                                                      .count = txn->savepoints[i].count};
}

void nodei_txn_discard_writes(struct node_session *session)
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

int nodei_txn_move_to_spill(struct node_session *session, struct base_err *err)
{
    BASE_TRY(nodei_spill_buffer(session, err));
    clear_buffer(session, NODEI_KEEP_BYTES);
    return BASE_OK;
}

void node_txn_prefer_spill(struct node_session *session)
{
    enum { BUFFER_LEN_MIN = 4 << 20 }; /* less would make many small SSTables */
    const struct nodei_txn *txn = &session->txn;
    if (!txn->spill && txn->buf.len >= BUFFER_LEN_MIN &&
        nodei_spill_begin(session, NULL, NULL) == BASE_OK)
        (void)!nodei_txn_move_to_spill(session, NULL);
}

/* Adding writes. */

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

int nodei_txn_append_write(struct node_session *session, const struct node_write_request *write,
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

    /* Invariant 4. */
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

    /* A change feed lists each mutation of a blind write. One of several may concern any table. */
    const bool is_listed = write->table->options.cdc || spec->mutation_count > 1;
    if (write->is_timestamp_given || counts || (is_listed && !txn->tally.checked_count))
        txn->settled_len = nodei_txn_get_buffer(txn).len;
    return BASE_OK;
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

/* Savepoints. */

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
    session->backend.changes.count++;

    if (txn->savepoint_count == 0) {
        nodei_txn_discard_writes(session);
        return;
    }

    const struct nodei_savepoint *mark = &txn->savepoints[txn->savepoint_count - 1];
    BASE_ASSERT(mark->len <= txn->buf.len); /* invariant 1 */
    if (txn->overlay && txn->overlay_upto > mark->len) {
        lsm_overlay_rollback(txn->overlay, mark->overlay_mark);
        txn->overlay_upto = mark->len;
        nodei_txn_forget_gaps(txn);
    }

    nodei_truncate_written_tokens(session, mark->len);
    txn->buf.len = mark->len;
    txn->count = mark->count;
    if (txn->settled_len > mark->len)
        txn->settled_len = mark->len;
    if (mark->count < txn->spilled_count) {
        nodei_spill_rollback(session, mark->count);
        nodei_txn_forget_gaps(txn);
        nodei_written_index_discard(session);
    }

    if (txn->given_count > txn->count - txn->spilled_count)
        txn->given_count = txn->count - txn->spilled_count;
    txn->tally = mark->tally;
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
    BASE_ASSERT(!txn->first && txn->overlay_upto <= txn->buf.len); /* invariants 2 and 4 */

    while (next_mark < txn->savepoint_count && txn->savepoints[next_mark].len < txn->overlay_upto)
        next_mark++;

    while (txn->overlay_upto < txn->buf.len) {
        mark_overlay(txn, &next_mark);
        struct base_reader reader = {txn->buf.data + txn->overlay_upto,
                                     txn->buf.data + txn->buf.len};
        const uint8_t *from = reader.next;
        struct model_mutation mutation;
        model_mutation_decode_valid(&reader, &mutation); /* our own encoding */
        size_t len = (size_t)(reader.next - from);
        BASE_TRY(lsm_overlay_apply(txn->overlay, base_slice(from, len), err));
        txn->overlay_upto += len;
        lsm_gaps_note_write(&txn->gaps, mutation, deletes_rows(mutation));
        txn->gaps_version++;
    }

    mark_overlay(txn, &next_mark);
    return BASE_OK;
}

/* Appends the mutations of `spec` to `out` as one for each partition, and sets *count. */
static int merge_by_partition(const struct model_write *spec, struct base_buf *out, size_t *count)
{
    struct base_arena arena, scratch;
    struct model_mutation *all;
    base_arena_init(&arena);
    base_arena_init(&scratch);

    int rc = node_sort_mutations(spec, &arena, &all);
    for (size_t at = 0; rc == BASE_OK && at < spec->mutation_count; ++*count) {
        base_arena_reset(&scratch);
        rc = node_merge_partition(all, spec->mutation_count, &at, out, &scratch);
    }

    base_arena_fini(&scratch);
    base_arena_fini(&arena);
    return rc;
}

void nodei_txn_merge_writes(struct node_session *session, size_t len_min)
{
    struct nodei_txn *txn = &session->txn;
    size_t start = txn->settled_len;
    if (txn->savepoint_count && txn->savepoints[txn->savepoint_count - 1].len > start)
        start = txn->savepoints[txn->savepoint_count - 1].len; /* invariant 1 */
    if (txn->first || txn->spill || txn->buf.len < start + len_min)
        return;
    if (txn->overlay_upto > start && update_overlay(txn, NULL) != BASE_OK) /* invariant 2 */
        return;

    struct model_write spec = {.mutations = {txn->buf.data + start, txn->buf.len - start}};
    struct base_reader in = base_reader(spec.mutations);
    for (struct model_mutation m; base_reader_left(&in) && model_mutation_decode(&in, &m);)
        spec.mutation_count++;

    struct base_buf merged;
    size_t count = 0;
    base_buf_init(&merged, SIZE_MAX / 2);
    if (merge_by_partition(&spec, &merged, &count) == BASE_OK && merged.len <= spec.mutations.len) {
        memcpy(txn->buf.data + start, merged.data, merged.len);
        txn->tally.len = txn->tally.len == txn->buf.len ? start + merged.len : 0;
        txn->buf.len = start + merged.len;
        txn->count -= spec.mutation_count - count;
        txn->overlay_upto = txn->overlay_upto > start ? txn->buf.len : txn->overlay_upto;
        nodei_truncate_written_tokens(session, start);
    }
    txn->settled_len = txn->buf.len;
    txn->run.end = 0;
    base_buf_fini(&merged);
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
    if (BASE_UNLIKELY(cmd->row_keys.len))
        return nodei_open_writes_by_key(session, cmd, out, err);

    if (copy_first_to_buffer(txn) != BASE_OK ||
        (!txn->overlay && !(txn->overlay = lsm_overlay_new())))
        return base_err_no_memory(err, "read the transaction's writes");

    bool is_needed = true;
    int rc = update_overlay(txn, err);
    /* A read that merges a source can neither use an index nor omit columns, so it gets none that
     * would be empty. */
    if (rc == BASE_OK && (cmd->filter_count || cmd->rank || (cmd->omits_values && !cmd->pkey.len)))
        rc = find_writes(txn, cmd, &is_needed, err);
    if (rc == BASE_OK && is_needed)
        rc = open_writes(txn, cmd, out, err);

    return rc == BASE_OK ? BASE_OK : base_err_wrap(err, rc, "read the transaction's writes");
}

bool nodei_txn_skip_gaps(struct node_session *session, const struct model_read *cmd,
                         uint64_t snapshot, struct base_arena *arena, struct model_slices *out)
{
    struct nodei_txn *txn = &session->txn;
    if (txn->gaps_snapshot != snapshot)
        nodei_txn_forget_gaps(txn);
    txn->gaps_snapshot = snapshot;

    /* A cluster does not check the partition of a write that has a given timestamp. */
    return txn->overlay && !txn->given_count && !node_session_is_batch_unlogged(session) &&
           nodei_may_have_written(session, cmd->pkey) && update_overlay(txn, NULL) == BASE_OK &&
           txn->gaps && lsm_gaps_narrow(txn->gaps, cmd, arena, out);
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
