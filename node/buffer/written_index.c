/* The index of a transaction's own writes (written_index.h).
 *
 * The entries are the rows of one partition of a private overlay. When the transaction spills, they
 * move to a private spill, so memory is bounded as it is for the writes themselves. The clustering
 * key of an entry consists of:
 *  - the position of its table in `tables`, and that of its index in the indexer, 16 bits each;
 *  - the term, MODEL_KEY_AT, the pkey and the ckey;
 *  - the length of the term in 16 bits, and MODEL_KEY_AT.
 *
 * Entries are never removed, so a rollback within the buffer needs no attention. */
#include "node/buffer/written_index.h"

#include "lsm/spill/spill.h"
#include "model/row/mutation.h"
#include "model/type/key.h"
#include "node/buffer/buffer.h"
#include "node/buffer/spill.h"
#include "node/core/core.h"

enum { PREFIX_LEN = 4, SUFFIX_LEN = 3, ENTRY_OVERHEAD_BYTES = 128 };

/* The pkey of the entries, with the token 0 and the key "i". Their table has the zero id. */
static const struct base_slice entry_pkey = {
    (const uint8_t[]){0x80, 0, 0, 0, 0, 0, 0, 0, 'i', 0, 1}, 11};

struct indexed_table {
    struct base_uuid id;
    struct model_indexer *indexer;
};

struct nodei_written_index {
    struct indexed_table *tables;
    size_t table_count, table_cap;
    struct lsm_overlay *overlay;
    size_t size_bytes;       /* an estimate for `overlay` */
    struct lsm_spill *spill; /* or NULL */
    struct base_buf row;     /* the encoded row of every entry */
    struct base_buf ckey, mutation, term;
    /* The row whose terms are being added. */
    size_t table;
    struct base_slice row_pkey, row_ckey;
};

void nodei_written_index_discard(struct node_session *session)
{
    struct nodei_written_index *ix = session->txn.written_index;
    if (!ix)
        return;

    for (size_t i = 0; i < ix->table_count; i++)
        model_indexer_release(ix->tables[i].indexer);
    if (ix->overlay)
        lsm_overlay_release(ix->overlay);
    lsm_spill_release(ix->spill);
    struct base_buf *const buffers[] = {&ix->row, &ix->ckey, &ix->mutation, &ix->term};
    for (size_t i = 0; i < BASE_COUNT(buffers); i++)
        base_buf_fini(buffers[i]);
    free(ix->tables);
    free(ix);
    session->txn.written_index = NULL;
}

static int create_index(struct node_session *session)
{
    struct nodei_written_index *ix = session->txn.written_index = calloc(1, sizeof *ix);
    struct model_row_builder row;
    if (!ix || !(ix->overlay = lsm_overlay_new()))
        return BASE_E_NOMEM;

    struct base_buf *const buffers[] = {&ix->row, &ix->ckey, &ix->mutation, &ix->term};
    for (size_t i = 0; i < BASE_COUNT(buffers); i++)
        base_buf_init(buffers[i], SIZE_MAX / 2);

    BASE_TRY(model_row_begin(&row, &ix->row, 1));
    BASE_TRY(model_row_put_liveness(&row, 0, 0));
    model_row_end(&row);
    return BASE_OK;
}

/* Returns the position of a table, or table_count if it is not indexed. */
static size_t find_table(const struct nodei_written_index *ix, struct base_uuid id)
{
    size_t i = 0;
    while (i < ix->table_count && !base_uuid_equal(ix->tables[i].id, id))
        i++;
    return i;
}

/* Returns the command that reads the entries in `slices`. */
static struct model_read make_command(struct model_slices slices)
{
    struct model_read cmd = MODEL_READ_INIT;
    cmd.pkey = entry_pkey;
    cmd.slices = slices;
    return cmd;
}

static void add_u16(struct base_buf *out, size_t n)
{
    base_buf_add_u8(out, (uint8_t)(n >> 8));
    base_buf_add_u8(out, (uint8_t)n);
}

static void add_prefix(struct base_buf *out, size_t table, size_t index)
{
    add_u16(out, table);
    add_u16(out, index);
}

/* Adding entries. */

/* Replaces the contents of ix->mutation with the mutation that writes an entry. */
static int encode_entry(struct nodei_written_index *ix, struct base_slice ckey)
{
    base_buf_reset(&ix->mutation);
    return model_mutation_put_row(&ix->mutation, (struct base_uuid){{0}}, entry_pkey, ckey,
                                  base_buf_view(&ix->row));
}

/* Implements model_index_emit_fn. */
static int add_entry(void *ctx, size_t index, struct base_slice term)
{
    struct nodei_written_index *ix = ctx;
    base_buf_reset(&ix->ckey);
    add_prefix(&ix->ckey, ix->table, index);
    base_buf_add_slice(&ix->ckey, term);
    base_buf_add_u8(&ix->ckey, MODEL_KEY_AT);
    base_buf_add_slice(&ix->ckey, ix->row_pkey);
    base_buf_add_slice(&ix->ckey, ix->row_ckey);
    add_u16(&ix->ckey, term.len);
    base_buf_add_u8(&ix->ckey, MODEL_KEY_AT);
    BASE_TRY(base_buf_end(&ix->ckey));

    ix->size_bytes += ix->ckey.len + ENTRY_OVERHEAD_BYTES;
    BASE_TRY(encode_entry(ix, base_buf_view(&ix->ckey)));
    return lsm_overlay_apply(ix->overlay, base_buf_view(&ix->mutation), NULL);
}

static int stage_entries(struct nodei_written_index *ix, struct model_source *entries,
                         struct base_err *err)
{
    struct model_partition partition;
    BASE_TRY(entries->ops->partition(entries, &partition, err));
    for (;;) {
        struct model_item item;
        struct model_mutation m;
        BASE_TRY(entries->ops->next(entries, &item, err));
        if (item.kind == MODEL_ITEM_END)
            return BASE_OK;

        BASE_TRY(encode_entry(ix, item.ckey));
        struct base_reader in = base_reader(base_buf_view(&ix->mutation));
        BASE_TRY(model_mutation_decode(&in, &m) ? lsm_spill_stage(ix->spill, &m, true, err)
                                                : BASE_E_INTERNAL);
    }
}

/* Moves the entries to the spill if they have outgrown the buffer of a transaction that spills. */
static int spill_if_needed(struct node_session *session, struct base_err *err)
{
    struct nodei_written_index *ix = session->txn.written_index;
    const struct model_read all = make_command(model_slices_all);
    struct model_source *entries;
    if (!session->txn.spill || ix->size_bytes <= session->txn.buf.len_max / NODEI_SPILL_DIVISOR)
        return BASE_OK;
    if (!ix->spill && !(ix->spill = nodei_spill_new(session->node)))
        return BASE_E_NOMEM;

    BASE_TRY(lsm_overlay_read(ix->overlay, &all, &entries, err));
    const int rc = stage_entries(ix, entries, err);
    entries->ops->close(entries);
    BASE_TRY(rc);
    BASE_TRY(lsm_spill_flush(ix->spill, 0, err));

    lsm_overlay_release(ix->overlay);
    ix->size_bytes = 0;
    ix->overlay = lsm_overlay_new();
    return ix->overlay ? lsm_spill_compact(ix->spill, NULL, 0, NULL, err) : BASE_E_NOMEM;
}

/* Adds the terms of a row of ix->table. An empty `ckey` stands for the partition, whose `row` is
 * its static row or is empty. */
static int add_row(struct node_session *session, struct base_slice pkey, struct base_slice ckey,
                   struct base_slice row, struct base_err *err)
{
    struct nodei_written_index *ix = session->txn.written_index;
    const struct model_indexer *indexer = ix->tables[ix->table].indexer;
    const struct model_index_emit emit = {add_entry, ix, &ix->term};
    ix->row_pkey = pkey;
    ix->row_ckey = ckey;

    if (ckey.len) {
        BASE_TRY(model_indexer_emit_row_terms(indexer, ckey, row, &emit));
        BASE_TRY(model_indexer_emit_null_terms(indexer, row, &emit));
    } else {
        BASE_TRY(model_indexer_emit_key_terms(indexer, pkey, &emit));
        BASE_TRY(row.len ? model_indexer_emit_static_terms(indexer, row, &emit) : BASE_OK);
    }
    return spill_if_needed(session, err);
}

/* Adds the terms of those mutations whose tables are at the position `first` or later. */
static int add_mutations(struct node_session *session, struct base_slice mutations, size_t first,
                         struct base_err *err)
{
    struct nodei_written_index *ix = session->txn.written_index;
    struct model_mutation m;
    for (struct base_reader in = base_reader(mutations);
         base_reader_left(&in) && model_mutation_decode(&in, &m);) {
        struct base_slice ckey = {0}, row;
        ix->table = find_table(ix, m.table_id);
        if (ix->table < first || ix->table == ix->table_count)
            continue;

        BASE_TRY(add_row(session, m.pkey, ckey, m.static_row, err));
        for (uint64_t i = 0; i < m.row_count && model_mutation_next_row(&m.rows, &ckey, &row); i++)
            BASE_TRY(add_row(session, m.pkey, ckey, row, err));
    }
    return BASE_OK;
}

void nodei_written_index_add(struct node_session *session, struct base_slice mutations)
{
    if (add_mutations(session, mutations, 0, &(struct base_err){0}) != BASE_OK)
        nodei_written_index_discard(session);
}

/* Building. */

static int add_source(struct node_session *session, struct model_source *writes,
                      struct base_err *err)
{
    for (;;) {
        struct model_partition partition;
        struct model_item item;
        BASE_TRY(writes->ops->partition(writes, &partition, err));
        if (!partition.pkey.len)
            return BASE_OK;

        BASE_TRY(
            add_row(session, partition.pkey, (struct base_slice){0}, partition.static_row, err));
        do {
            BASE_TRY(writes->ops->next(writes, &item, err));
            if (item.kind == MODEL_ITEM_ROW)
                BASE_TRY(add_row(session, partition.pkey, item.ckey, item.row, err));
        } while (item.kind != MODEL_ITEM_END);
    }
}

/* Indexes the earlier writes to a table. The buffer is read directly, because the overlay would
 * hide versions that a rollback can uncover. */
static int add_table(struct node_session *session, const struct model_table *table,
                     struct base_err *err)
{
    struct nodei_written_index *ix = session->txn.written_index;
    struct indexed_table added = {.id = table->id};
    BASE_TRY(base_array_reserve((void **)&ix->tables, &ix->table_cap, ix->table_count + 1,
                                sizeof added));
    BASE_TRY(model_indexer_new(table, &added.indexer, err));
    ix->tables[ix->table = ix->table_count++] = added;

    if (session->txn.spill) {
        struct model_read cmd = MODEL_READ_INIT;
        struct model_source *writes = NULL;
        cmd.table_id = table->id;
        cmd.slices = model_slices_all;

        BASE_TRY(lsm_spill_read(session->txn.spill, &cmd, &writes, err));
        const int rc = writes ? add_source(session, writes, err) : BASE_OK;
        model_source_close(writes);
        BASE_TRY(rc);
    }
    return add_mutations(session, nodei_txn_get_buffer(&session->txn), ix->table_count - 1, err);
}

static bool has_same_indexes(const struct model_indexer *indexer, const struct model_table *table)
{
    size_t count = 0;
    for (size_t i = 0; i < table->index_count; i++)
        for (size_t k = 0; k < model_indexer_count(indexer); k++)
            count += table->indexes[i].id == model_indexer_id(indexer, k);
    return count == table->index_count && count == model_indexer_count(indexer);
}

int nodei_written_index_open(struct node_session *session, const struct model_table *table,
                             const struct model_indexer **out, struct base_err *err)
{
    const struct nodei_written_index *ix = session->txn.written_index;
    const size_t at = ix ? find_table(ix, table->id) : 0;
    if (ix && at < ix->table_count && has_same_indexes(*out = ix->tables[at].indexer, table))
        return BASE_OK;
    if (ix && (at < ix->table_count || at > UINT16_MAX))
        nodei_written_index_discard(session);

    int rc = session->txn.written_index ? BASE_OK : create_index(session);
    if (rc == BASE_OK)
        rc = add_table(session, table, err);
    if (rc != BASE_OK) {
        nodei_written_index_discard(session);
        return base_err_wrap(err, rc, "index the transaction's writes");
    }

    ix = session->txn.written_index;
    *out = ix->tables[ix->table_count - 1].indexer;
    return BASE_OK;
}

/* Walking. */

/* Sets *out to the bounds of a walk, which borrow from ix->ckey. */
static int make_bounds(struct nodei_written_index *ix, size_t table,
                       const struct nodei_written_walk *walk, struct model_range *out)
{
    const struct model_term_range *range = &walk->range;
    struct base_buf *bounds = &ix->ckey;
    base_buf_reset(bounds);
    add_prefix(bounds, table, walk->index);
    base_buf_add_slice(bounds, range->lo.len ? range->lo : NODEI_NULL_TERM);
    if (walk->start_pkey.len) { /* the terminator 00 01 becomes 00 00 */
        base_buf_add_u8(bounds, MODEL_KEY_AT);
        base_buf_add_slice(bounds, base_slice(walk->start_pkey.data, walk->start_pkey.len - 1));
        base_buf_add_u8(bounds, 0);
    }
    base_buf_add_u8(bounds,
                    range->excludes_lo || !range->lo.len ? MODEL_KEY_AFTER : MODEL_KEY_BEFORE);

    const size_t lo_len = bounds->len;
    add_prefix(bounds, table, walk->index);
    base_buf_add_slice(bounds, range->hi.len ? range->hi : BASE_SLICE_LIT("\xff"));
    base_buf_add_u8(bounds, range->excludes_hi ? MODEL_KEY_BEFORE : MODEL_KEY_AFTER);
    BASE_TRY(base_buf_end(bounds));

    *out = (struct model_range){base_slice(bounds->data, lo_len),
                                base_slice(bounds->data + lo_len, bounds->len - lo_len)};
    return BASE_OK;
}

static int visit_entries(struct model_source *entries, const struct nodei_written_walk *walk,
                         struct base_err *err)
{
    struct model_partition partition;
    BASE_TRY(entries->ops->partition(entries, &partition, err));
    for (bool goes_on = partition.pkey.len > 0; goes_on;) {
        struct model_item item;
        BASE_TRY(entries->ops->next(entries, &item, err));
        if (item.kind == MODEL_ITEM_END)
            break;

        const uint8_t *suffix = item.ckey.data + item.ckey.len - SUFFIX_LEN;
        const struct base_slice term = {item.ckey.data + PREFIX_LEN, base_get_be16(suffix)};
        const uint8_t *key = term.data + term.len + 1;
        BASE_TRY(walk->visit(walk->ctx, term, base_slice(key, (size_t)(suffix - key)), &goes_on));
    }
    return BASE_OK;
}

int nodei_written_index_walk(struct node_session *session, struct base_uuid table_id,
                             const struct nodei_written_walk *walk, struct base_err *err)
{
    struct nodei_written_index *ix = session->txn.written_index;
    struct model_source *entries;
    struct model_range bounds;
    BASE_TRY(make_bounds(ix, find_table(ix, table_id), walk, &bounds));
    if (base_slice_compare(bounds.lo, bounds.hi) >= 0)
        return BASE_OK;

    struct model_read cmd = make_command((struct model_slices){&bounds, 1});
    cmd.reversed = walk->is_descending;
    BASE_TRY(lsm_overlay_read(ix->overlay, &cmd, &entries, err));
    BASE_TRY(ix->spill ? lsm_spill_read(ix->spill, &cmd, &entries, err) : BASE_OK);

    const int rc = visit_entries(entries, walk, err);
    entries->ops->close(entries);
    return rc;
}
