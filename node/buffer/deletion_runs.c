/* Runs of row deletions (deletion_runs.h).
 *
 * Invariants:
 *  1. A run is the last mutation of the buffer. buffer.c ends it whenever it appends or merges.
 *  2. A run grows only while nothing else depends on its length or its rows: no savepoint lies at
 *     its end, and the overlay, the written tokens and the written index lack it.
 *  3. Every read of a transaction that has written updates one of those. The timestamp of a run is
 *     therefore later than the reads that have found its rows.
 *  4. The first row has passed all checks of nodei_write(), which concern only the table and the
 *     partition. The commit repeats those whose result can change. */
#include "node/buffer/deletion_runs.h"

#include "model/row/mutation.h"
#include "node/buffer/spill.h"
#include "node/client.h"
#include "node/core/core.h"

enum { RUN_ROWS_MAX = INT8_MAX }; /* the row count is a varint that must remain one byte */

void node_begin_deletion_run(struct node_session *session, struct base_slice mutation)
{
    struct nodei_txn *txn = &session->txn;
    if (mutation.len == 0 || txn->buf.len < mutation.len || node_is_cql_only(session->node) ||
        (session->unlogged && node_is_standalone(session->node)))
        return;

    /* A write to a transactional table may have been given another timestamp. */
    const uint8_t *data = txn->buf.data, *start = data + txn->buf.len - mutation.len;
    if (memcmp(start, mutation.data, mutation.len) != 0)
        return;

    struct base_reader in = base_reader(base_slice(start, mutation.len));
    struct model_mutation m;
    struct base_slice ckey, row;
    const bool is_decoded = model_mutation_decode(&in, &m);
    const uint8_t *count = m.rows.next - 1;
    const bool has_row = is_decoded && model_mutation_next_row(&m.rows, &ckey, &row);
    BASE_ASSERT(has_row && m.row_count == 1 && *count == 1 && row.data[0] == MODEL_ROW_DELETION);

    txn->run = (struct nodei_deletion_run){.table_id = m.table_id,
                                           .pkey_at = (size_t)(m.pkey.data - data),
                                           .pkey_len = m.pkey.len,
                                           .count_at = (size_t)(count - data),
                                           .ckey_at = (size_t)(ckey.data - data),
                                           .ckey_len = ckey.len,
                                           .end = txn->buf.len};
}

/* Returns true if the transaction has a run that may grow (invariants 1 and 2). */
static bool is_run_open(const struct node_session *session)
{
    const struct nodei_txn *txn = &session->txn;
    const size_t end = txn->run.end;
    return end == txn->buf.len && txn->overlay_upto < end && session->written_tokens.upto < end &&
           !txn->written_index && !txn->aborted &&
           (!txn->savepoint_count || txn->savepoints[txn->savepoint_count - 1].len < end) &&
           txn->buf.data[txn->run.count_at] < RUN_ROWS_MAX;
}

bool node_extend_deletion_run(struct node_session *session, const struct model_table *table,
                              struct base_slice key)
{
    struct nodei_txn *txn = &session->txn;
    struct nodei_deletion_run *run = &txn->run;
    struct base_buf *buf = &txn->buf;

    /* No partition key is a prefix of another, so an equal prefix is the same partition. */
    if (!is_run_open(session) || !base_uuid_equal(run->table_id, table->id) ||
        key.len <= run->pkey_len || memcmp(key.data, buf->data + run->pkey_at, run->pkey_len) != 0)
        return false;
    const struct base_slice ckey = {key.data + run->pkey_len, key.len - run->pkey_len};
    if (base_slice_compare(ckey, base_slice(buf->data + run->ckey_at, run->ckey_len)) <= 0)
        return false;

    /* The new tombstone is a copy of the last one, including its length. */
    const size_t row_at = run->ckey_at + run->ckey_len, row_len = run->end - row_at;
    const size_t len = BASE_VARINT_LEN_MAX + ckey.len + row_len;
    if ((txn->spill && buf->len + len > buf->len_max / NODEI_SPILL_DIVISOR) ||
        base_buf_reserve(buf, len) != BASE_OK)
        return false;

    uint8_t *p = base_put_varint(buf->data + buf->len, ckey.len);
    memcpy(p, ckey.data, ckey.len);
    memcpy(p + ckey.len, buf->data + row_at, row_len);
    buf->data[run->count_at]++;
    run->ckey_at = (size_t)(p - buf->data);
    run->ckey_len = ckey.len;
    buf->len = run->ckey_at + ckey.len + row_len;

    /* The tally has the run's partition either way. */
    txn->tally.len = txn->tally.len == run->end ? buf->len : txn->tally.len;
    txn->tally.checked_count += txn->tally.checked_count > 0;
    run->end = buf->len;
    return true;
}
