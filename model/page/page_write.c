/* Page encoding (page.h). Serializes a merged source up to a limit.
 *
 * Invariants:
 *  1. The output depends only on the source's data. Rows have the canonical form that
 *     model/row/reconcile.c writes, expiry and purging are applied before limits are checked, and a
 *     limit ends the page only when another item is known to exist. Only columnar blocks, which the
 *     caller has to allow, show how the data is stored.
 *  2. A page ends at a row, at a marker that closes a range tombstone, or at the end of a
 *     partition. It never ends at a marker that only opens one, because the next page would reopen
 *     it at the same key and make no progress.
 *  3. No range tombstone is open at the end of a page. Either a closing marker directly follows the
 *     last row, or the last marker is rewritten to close it.
 *  4. The closing marker and the end record always fit, because each item leaves enough free space
 *     for them, including the copies of its keys.
 *  5. With hashing, a batch adds the same hashes and ends the page at the same row as its rows
 *     would one by one. If only the digest is wanted, records have keys but no rows.
 *  6. A span adds the same bytes and ends the page at the same row as its partitions would one by
 *     one. */
#include "base/checksum.h"
#include "base/scoped.h"
#include "model/columnar/columnar.h"
#include "model/page/block.h"
#include "model/page/page.h"
#include "model/page/projection.h"
#include "model/page/row_hash.h"
#include "model/row/read.h"
#include "model/row/span.h"
#include "model/schema/table.h"
#include "model/type/key.h"

#define ROW_LEN_MAX ((size_t)1 << 30)
#define END_RESERVE_BYTES 128 /* bytes kept free for the page's end, not counting keys */
/* One row must not end a projected page. That would cause a digest mismatch with a replica whose
 * source has omitted the values already, and all replicas would then send the whole row. */
#define OMITTED_ROW_BYTES_MAX (MODEL_PAGE_OMITTED_BYTES_MAX / 16)
/* With hashing, smaller omissions are not counted, because another replica may have the row in a
 * columnar block. The row limit bounds the work for such rows. */
#define HASHED_OMISSION_BYTES_MIN 2048
#define LARGE_ROW_BYTES ((size_t)4 << 20)
#define LARGE_STATIC_BYTES ((size_t)64 << 10)
#define BATCH_BACKOFF_MAX 32 /* the most items between two requests for a batch */
#define SPAN_WAIT 8          /* consecutive narrow partitions after which spans are requested */
#define SPAN_ROWS_MAX 256    /* so that the rows stay in the CPU's caches until they are written */
#define SPAN_ROWS_MIN 16     /* fewer rows do not repay the cost of reading ahead */
#define SPAN_ROW_BYTES_MAX 1024 /* nor do rows that are larger on average */
#define SHORT_LEN_MAX 0x7f      /* the greatest length whose varint has one byte */

void model_page_begin(struct model_page_writer *w, bool reversed, int64_t now_s,
                      int64_t gc_before_s, const struct model_page_limits *limits,
                      struct base_buf *out)
{
    *w = (struct model_page_writer){
        .out = out,
        .limits = *limits,
        .purge = {.now_s = now_s, .gc_before_s = gc_before_s, .purgeable_ts = INT64_MAX},
        .reversed = reversed,
        .start = out->len,
        .open = MODEL_DELETION_NONE,
        .marker_closes = MODEL_DELETION_NONE,
    };
    base_buf_init(&w->scratch, ROW_LEN_MAX);
    base_buf_init(&w->projected, ROW_LEN_MAX);
}

void model_page_project(struct model_page_writer *w, const uint32_t *columns, size_t count)
{
    BASE_ASSERT(columns && !w->has_content);
    w->columns = columns;
    w->column_count = count;
}

void model_page_allow_blocks(struct model_page_writer *w, enum model_page_blocks blocks)
{
    BASE_ASSERT(!w->has_content);
    w->blocks = blocks;
    w->batch_wait = w->batch_backoff = 1;
}

void model_page_allow_spans(struct model_page_writer *w, const struct model_read *cmd,
                            const struct model_table *table)
{
    w->takes_spans = model_span_serves(cmd, table) && w->limits.partition_rows_max == UINT64_MAX &&
                     !table->static_count && !model_table_has_counters(table);
}

void model_page_hash_content(struct model_page_writer *w, enum model_page_hashing hashing)
{
    BASE_ASSERT(!w->has_content);
    w->hashing = hashing;
}

bool model_page_counts_static_only(const struct model_read *cmd)
{
    const struct model_slices *slices = &cmd->slices;
    return slices->count == 0 ||
           (slices->count == 1 && !slices->ranges[0].lo.len && !slices->ranges[0].hi.len);
}

/* Encoding. */

/* Reserves space for an item of `bytes` bytes plus its tag, lengths and deletions. Returns LIMIT if
 * the item and an end record with keys of the given lengths would not both fit. */
static int reserve_item(struct model_page_writer *w, size_t bytes, size_t pkey_len, size_t ckey_len)
{
    size_t need = bytes + 8 * BASE_VARINT_LEN_MAX,
           end = pkey_len + 2 * ckey_len + END_RESERVE_BYTES;
    if (need > w->out->len_max || w->out->len + need + end > w->out->len_max)
        return BASE_E_LIMIT;
    return base_buf_reserve(w->out, need);
}

static void put_marker(struct model_page_writer *w, struct base_slice ckey,
                       struct model_deletion before, struct model_deletion after)
{
    uint8_t *tag = w->out->data + w->out->len, *p = base_put_bytes(tag + 1, ckey);
    *tag = MODEL_PAGE_MARKER;
    if (!model_deletion_is_none(before)) {
        *tag |= MODEL_PAGE_BEFORE;
        p = model_deletion_put(p, before);
    }
    if (!model_deletion_is_none(after)) {
        *tag |= MODEL_PAGE_AFTER;
        p = model_deletion_put(p, after);
    }
    w->out->len = (size_t)(p - w->out->data);
}

static struct base_slice last_ckey(const struct model_page_writer *w)
{
    return base_slice(w->out->data + w->ckey_at, w->ckey_len);
}

/* Closes the range tombstone that is open at the last position, if any. Space for this is
 * guaranteed (END_RESERVE_BYTES). */
static int close_open_tombstone(struct model_page_writer *w)
{
    if (model_deletion_is_none(w->open))
        return BASE_OK;

    struct base_buf *key = &w->scratch;
    BASE_TRY(base_buf_set(key, last_ckey(w)));
    BASE_TRY(base_buf_reserve(w->out, key->len + 4 * BASE_VARINT_LEN_MAX));
    BASE_ASSERT(key->len > 0);

    struct model_deletion ending = w->open;
    /* Rewrite the last marker so that it only closes. It does close a tombstone, by invariant 2. */
    if (w->marker_at) {
        BASE_ASSERT(!model_deletion_is_none(w->marker_closes));
        ending = w->marker_closes;
        w->out->len = w->marker_at;
    } else {
        key->data[key->len - 1] = w->reversed ? MODEL_KEY_BEFORE : MODEL_KEY_AFTER;
    }

    put_marker(w, base_buf_view(key), w->reversed ? MODEL_DELETION_NONE : ending,
               w->reversed ? ending : MODEL_DELETION_NONE);
    w->open = MODEL_DELETION_NONE;
    return BASE_OK;
}

/* Limits. */

static bool reaches_byte_limit(const struct model_page_writer *w, uint64_t size)
{
    return size >= w->free_bytes && size - w->free_bytes >= w->limits.bytes_max;
}

/* Records that a row of `len` bytes takes only `kept` bytes in the page. */
static void count_omitted_bytes(struct model_page_writer *w, uint64_t len, uint64_t kept)
{
    const uint64_t omitted = len > kept ? len - kept : 0;
    w->omitted_bytes += omitted < OMITTED_ROW_BYTES_MAX ? omitted : OMITTED_ROW_BYTES_MAX;
}

static bool is_full(const struct model_page_writer *w)
{
    return w->has_content &&
           (w->rows >= w->limits.rows_max ||
            reaches_byte_limit(w, w->hashing ? w->nominal_size : w->out->len - w->start) ||
            (w->omitted_bytes >= MODEL_PAGE_OMITTED_BYTES_MAX && !w->is_only_page));
}

/* Returns whether the page may end at the last position (invariant 2). */
static bool can_end_page(const struct model_page_writer *w)
{
    return w->has_content && (!w->marker_at || !model_deletion_is_none(w->marker_closes));
}

/* Rows. */

/* Stores in `out` the canonical form of the row after expiry and purging. The result is empty if
 * nothing is left. */
static int canonicalize_row(struct model_page_writer *w, struct base_slice row,
                            struct base_slice *out, bool *live)
{
    const uint8_t plain = MODEL_ROW_LIVENESS | MODEL_ROW_ORIGINALS;
    *out = (struct base_slice){0};
    *live = false;
    if (row.len < MODEL_ROW_HEAD_LEN)
        return BASE_E_CORRUPT;
    if (BASE_LIKELY(
            /* A row with one timestamp and no TTL or tombstone is already canonical. */
            !(row.data[0] & ~plain))) {
        *out = row;
        *live = true;
        return BASE_OK;
    }
    base_buf_reset(&w->scratch);
    BASE_TRY(model_row_purge(row, &w->purge, &w->scratch, NULL, live));
    *out = base_buf_view(&w->scratch);
    return BASE_OK;
}

/* The state of projecting one row. */
struct projection {
    const uint32_t *wanted, *end; /* the requested columns that the cells have not passed yet */
    enum model_cell_fate others;  /* the fate of the cells of all other columns */
};

static enum model_cell_fate choose_fate(void *ctx, const struct model_cell *cell)
{
    struct projection *p = ctx;
    while (p->wanted < p->end && *p->wanted < cell->column)
        p->wanted++;
    return p->wanted < p->end && *p->wanted == cell->column ? MODEL_CELL_FATE_KEEP : p->others;
}

/* Replaces the canonical row *encoded by its projection (model_page_project()).
 *
 * If a row has permanent liveness, and only permanent cells with the same timestamp, the liveness
 * stands for the cells that are not requested. Any other row keeps these cells with their times.
 * They may be what makes it live, and a replica that has missed a write to them must have a
 * different digest. */
static int project_row(struct model_page_writer *w, struct base_slice *encoded)
{
    struct model_row row;
    if (!model_row_decode(*encoded, &row))
        return BASE_E_CORRUPT;
    const bool is_uniform =
        !w->is_only_page && (row.flags & ~MODEL_ROW_ORIGINALS) == MODEL_ROW_LIVENESS;
    struct projection projection = {w->columns, w->columns + w->column_count,
                                    is_uniform ? MODEL_CELL_FATE_DROP : MODEL_CELL_FATE_EMPTY};
    BASE_TRY(model_row_project(&row, choose_fate, &projection, &w->projected));
    *encoded = base_buf_view(&w->projected);
    return BASE_OK;
}

/* Stores in `out` the row as the page has it. The result is empty if nothing is left. */
static int prepare_row(struct model_page_writer *w, struct base_slice row, struct base_slice *out,
                       bool *live)
{
    BASE_TRY(canonicalize_row(w, row, out, live));
    const size_t len = out->len;
    if (w->columns && len) {
        BASE_TRY(project_row(w, out));
        count_omitted_bytes(w, len, out->len);
    }
    return BASE_OK;
}

/* Returns `deletion`, or none if it is old enough to be purged. */
static struct model_deletion purge_deletion(const struct model_page_writer *w,
                                            struct model_deletion deletion)
{
    return deletion.local_s < w->purge.gc_before_s ? MODEL_DELETION_NONE : deletion;
}

/* Partitions. */

/* The partition being added. Its record is written only once it is known to have content. */
struct partition {
    struct base_slice pkey, static_row;
    struct model_deletion deletion;
    bool written, static_live;
};

/* Returns the nominal size that the page has once the partition record is written. */
static uint64_t get_nominal_size(const struct model_page_writer *w,
                                 const struct partition *partition)
{
    return w->nominal_size +
           (partition->written ? 0 : partition->pkey.len + partition->static_row.len);
}

/* Writes the partition record. The caller must have reserved the space. */
static void put_partition(struct model_page_writer *w, struct partition *partition)
{
    uint8_t *tag = w->out->data + w->out->len, *p = tag + 1;
    *tag = MODEL_PAGE_PARTITION;
    p = base_put_bytes(p, partition->pkey);
    w->pkey_len = partition->pkey.len;
    w->pkey_at = (size_t)(p - w->out->data) - w->pkey_len;

    if (!model_deletion_is_none(partition->deletion)) {
        *tag |= MODEL_PAGE_DELETION;
        p = model_deletion_put(p, partition->deletion);
    }
    if (partition->static_row.len) {
        *tag |= MODEL_PAGE_STATIC;
        p = base_put_bytes(p, partition->static_row);
    }
    w->out->len = (size_t)(p - w->out->data);

    w->ckey_len = 0;
    w->marker_at = 0;

    if (w->hashing) {
        w->partition_hash = base_checksum(tag, (size_t)(p - tag));
        w->hash += w->partition_hash;
        w->nominal_size = get_nominal_size(w, partition);
    }
    partition->written = w->has_content = true;
}

/* Adds an item of the last partition to the content digest. */
static void add_hash(struct model_page_writer *w, struct model_row_hash item)
{
    w->hash += model_hash_mix(w->partition_hash, item.hash);
    w->nominal_size += item.size;
}

/* Writes a record of type `tag` and makes item->ckey the last position. `row` is the row or the
 * payload of a block. The caller must have reserved the space. */
static void put_item(struct model_page_writer *w, enum model_page_tag tag,
                     const struct model_item *item, struct base_slice row)
{
    size_t at = w->out->len;

    if (tag == MODEL_PAGE_MARKER) {
        put_marker(w, item->ckey, item->before, item->after);
        w->marker_at = at;
        w->marker_closes = w->reversed ? item->after : item->before;
        w->open = w->reversed ? item->before : item->after;
        const size_t len = w->out->len - at;
        if (w->hashing)
            add_hash(w, (struct model_row_hash){base_checksum(w->out->data + at, len), len});
    } else {
        uint8_t *p = w->out->data + at;
        *p++ = (uint8_t)tag;
        p = base_put_bytes(p, item->ckey);
        p = base_put_bytes(p, row);
        w->out->len = (size_t)(p - w->out->data);
        w->marker_at = 0;
    }

    /* The last position is remembered as an offset into the page, whose buffer may move. */
    struct base_reader in = base_reader(base_slice(w->out->data + at + 1, w->out->len - at - 1));
    struct base_slice ckey;
    bool is_decoded = base_get_bytes(&in, &ckey);
    BASE_ASSERT(is_decoded);
    w->ckey_at = (size_t)(ckey.data - w->out->data);
    w->ckey_len = ckey.len;
}

/* Reserves space for an item, and for its partition record if that is not written yet. Sets
 * w->ended instead if the page ends before this item. */
static int reserve_or_end_page(struct model_page_writer *w, const struct partition *partition,
                               size_t ckey_len, size_t row_len, struct base_err *err)
{
    /* the page must not end before a partition's first item */
    bool awaits_first_item = partition->written && !w->ckey_len;
    bool can_end = !awaits_first_item && can_end_page(w);
    w->ended = can_end && is_full(w);
    if (w->ended)
        return BASE_OK;

    const size_t bytes = ckey_len + row_len;
    int rc = reserve_item(
        w, bytes + (partition->written ? 0 : partition->pkey.len + partition->static_row.len),
        partition->pkey.len, ckey_len);

    if (rc == BASE_E_LIMIT && can_end) {
        w->ended = true;
        return BASE_OK;
    }
    if (rc != BASE_E_LIMIT)
        return base_err_explain(err, rc, "encode page");
    return base_err_set(err, rc,
                        "a row of %zu bytes in the partition with token %lld exceeds the "
                        "limit of %zu bytes; upgrade all nodes, or delete part of the row",
                        bytes + partition->static_row.len,
                        (long long)model_token_get(partition->pkey.data), w->out->len_max);
}

static int add_item(struct model_page_writer *w, struct partition *partition,
                    enum model_page_tag tag, const struct model_item *item, struct base_slice row,
                    struct base_err *err)
{
    if (w->hashing == MODEL_PAGE_HASHING_ONLY)
        row.len = 0;
    BASE_TRY(reserve_or_end_page(w, partition, item->ckey.len, row.len, err));
    if (w->ended)
        return BASE_OK;
    if (!partition->written)
        put_partition(w, partition);
    put_item(w, tag, item, row);
    w->free_bytes += w->is_only_page && row.len >= LARGE_ROW_BYTES ? row.len : 0;
    return BASE_OK;
}

/* Removes purgeable tombstones from a marker. Returns false if the marker then has no effect. */
static bool purge_marker(const struct model_page_writer *w, struct model_item *item)
{
    item->before = purge_deletion(w, item->before);
    item->after = purge_deletion(w, item->after);
    return !model_deletion_equal(item->before, item->after);
}

/* Asks the source for a batch within the page's limits, and decides when to ask again. The page
 * gets the whole block of a batch, so a small part of a block is better sent as rows. */
static int request_batch(struct model_page_writer *w, struct model_source *source,
                         struct model_batch *batch, struct base_err *err)
{
    const uint64_t rows_left = w->limits.rows_max - w->rows,
                   partition_rows_left = w->limits.partition_rows_max - w->partition_rows;
    const struct model_batch_limits limits = {
        .deleted_ts = MODEL_TS_NONE,
        .rows_max = rows_left < partition_rows_left ? rows_left : partition_rows_left,
        .excludes_tombstones = w->blocks != MODEL_PAGE_BLOCKS_ANY,
        .is_whole = w->blocks == MODEL_PAGE_BLOCKS_WHOLE,
        .is_large = w->hashing != MODEL_PAGE_HASHING_ONLY};

    /* A block can be much larger than the nominal size of its batch, which a row cannot. */
    const bool has_room = !is_full(w) && !reaches_byte_limit(w, (w->out->len - w->start) / 2);
    const int rc =
        source->ops->batch && has_room ? source->ops->batch(source, &limits, batch, err) : BASE_OK;

    if (batch->begin < batch->end) {
        w->batch_backoff = 1;
    } else {
        w->batch_wait = w->batch_backoff;
        w->batch_backoff *= w->batch_backoff < BATCH_BACKOFF_MAX ? 2 : 1;
    }
    return rc;
}

/* Adds a batch as a columnar block, unless the page ends before it. */
static int add_block(struct model_page_writer *w, struct partition *partition,
                     const struct model_batch *batch, struct base_err *err)
{
    const int rc = model_page_block_encode(
        batch, w->reversed, w->columns, w->column_count,
        w->hashing == MODEL_PAGE_HASHING_ONLY ? NULL : &w->projected, &w->scratch);
    if (rc != BASE_OK)
        return base_err_explain(err, rc, "encode page");
    if (!w->hashing && batch->block->bytes.len > w->projected.len)
        w->omitted_bytes += batch->block->bytes.len - w->projected.len;
    const struct model_item last = {.kind = MODEL_ITEM_ROW, .ckey = base_buf_view(&w->scratch)};
    return add_item(w, partition, MODEL_PAGE_BLOCK, &last, base_buf_view(&w->projected), err);
}

static struct model_row_hasher make_hasher(const struct model_page_writer *w,
                                           const struct partition *partition)
{
    return (struct model_row_hasher){w->columns, w->column_count, w->purge.gc_before_s,
                                     model_deletion_max(partition->deletion, w->open)};
}

/* Adds a batch to the page and its content digest. If the byte limit falls inside the batch, the
 * function shortens the batch and sets *is_cut, and the caller must end the page. */
static int add_hashed_block(struct model_page_writer *w, struct partition *partition,
                            struct model_batch *batch, bool *is_cut, struct base_err *err)
{
    const struct model_row_hasher hasher = make_hasher(w, partition);
    BASE_SCOPED(struct model_row_hash, rows, MODEL_COLUMNAR_ROWS_MAX, err);
    const int rc = model_hash_batch(&hasher, batch, &w->scratch, rows);
    if (rc != BASE_OK)
        return base_err_explain(err, rc, "encode page");

    /* Take rows in read order until the byte limit is reached, but at least one. */
    uint64_t size = get_nominal_size(w, partition);
    uint32_t left = batch->end - batch->begin;
    do
        size += rows[w->reversed ? batch->begin + left - 1 : batch->end - left].size;
    while (--left > 0 && !reaches_byte_limit(w, size));

    *is_cut = left > 0;
    if (w->reversed)
        batch->begin += left;
    else
        batch->end -= left;

    BASE_TRY(add_block(w, partition, batch, err));
    if (w->ended)
        return BASE_OK;

    uint64_t sum = 0;
    for (uint32_t i = batch->begin; i < batch->end; i++)
        sum += model_hash_mix(w->partition_hash, rows[i].hash);
    w->hash += sum;
    w->nominal_size = size;
    return BASE_OK;
}

/* Works like prepare_row(), and also hashes the row if anything is left of it. */
static int prepare_hashed_row(struct model_page_writer *w, const struct partition *partition,
                              const struct model_item *item, struct base_slice *out, bool *live,
                              struct model_row_hash *hash)
{
    const struct model_row_hasher hasher = make_hasher(w, partition);
    BASE_TRY(canonicalize_row(w, item->row, out, live));
    if (!out->len)
        return BASE_OK;
    if (!model_hash_row(&hasher, item->ckey, *out, hash))
        return BASE_E_CORRUPT;
    if (!w->columns)
        return BASE_OK;
    if (out->len >= hash->size + HASHED_OMISSION_BYTES_MIN)
        count_omitted_bytes(w, out->len, hash->size);
    return w->hashing == MODEL_PAGE_HASHING_ONLY ? BASE_OK : project_row(w, out);
}

/* Adds a row or a marker, unless nothing is left of it or the page ends before it. Sets *live if it
 * is a live row. */
static int add_row_or_marker(struct model_page_writer *w, struct partition *partition,
                             struct model_item *item, bool *live, struct base_err *err)
{
    struct base_slice row = {0};
    if (item->kind == MODEL_ITEM_MARKER)
        return purge_marker(w, item) ? add_item(w, partition, MODEL_PAGE_MARKER, item, row, err)
                                     : BASE_OK;
    struct model_row_hash hash = {0};
    const int rc = w->hashing ? prepare_hashed_row(w, partition, item, &row, live, &hash)
                              : prepare_row(w, item->row, &row, live);
    if (rc != BASE_OK)
        return base_err_set(err, rc, "encode page: cannot read a row");
    if (!row.len)
        return BASE_OK;
    BASE_TRY(add_item(w, partition, MODEL_PAGE_ROW, item, row, err));
    if (w->hashing && !w->ended)
        add_hash(w, hash);
    return BASE_OK;
}

/* Adds the rows and markers of the current partition until it ends or a limit is reached. */
static int add_items(struct model_page_writer *w, struct model_source *source,
                     struct partition *partition, struct base_err *err)
{
    for (bool has_batch = false;;) {
        struct model_batch batch = {0};
        struct model_item item;
        bool live = false, is_cut = false;
        if (w->blocks && w->batch_wait == 0)
            BASE_TRY(request_batch(w, source, &batch, err));
        has_batch |= batch.begin < batch.end;

        if (batch.begin < batch.end) {
            BASE_TRY(w->hashing ? add_hashed_block(w, partition, &batch, &is_cut, err)
                                : add_block(w, partition, &batch, err));
        } else {
            w->batch_wait -= w->batch_wait > 0;
            BASE_TRY(source->ops->next(source, &item, err));
            if (item.kind == MODEL_ITEM_END && has_batch) /* the next partition will be alike */
                w->batch_wait = w->batch_backoff = 1;
            if (item.kind == MODEL_ITEM_END)
                return BASE_OK;
            BASE_TRY(add_row_or_marker(w, partition, &item, &live, err));
        }
        if (w->ended)
            return BASE_OK;

        const uint32_t live_count = batch.end - batch.begin + live;
        w->rows += live_count;
        w->partition_rows += live_count;

        w->ended = is_cut;
        if (is_cut)
            return BASE_OK;
        if (w->partition_rows >= w->limits.partition_rows_max) /* skip the rest of the partition */
            return close_open_tombstone(w);
    }
}

/* Starts a partition. Applies expiry and purging to its deletion and static row, and writes the
 * partition record now if either of them requires it. */
static int begin_partition(struct model_page_writer *w, const struct model_partition *from,
                           struct partition *partition, struct base_buf *static_row,
                           struct base_err *err)
{
    partition->pkey = from->pkey;
    partition->deletion = purge_deletion(w, from->deletion);
    if (from->static_row.len) {
        struct base_slice row;
        int rc = prepare_row(w, from->static_row, &row, &partition->static_live);
        base_buf_reset(static_row);
        if (rc == BASE_OK && row.len)
            rc = base_buf_put_slice(static_row, row); /* `scratch` is reused for the rows */
        BASE_TRY(base_err_explain(err, rc, "encode page: static row"));
        partition->static_row = base_buf_view(static_row);
    }

    /* A large static row would leave room for one row in each page that repeats it. Such a page
     * gets as many bytes of rows again, so that reading the partition takes linear time. */
    if (partition->static_row.len >= LARGE_STATIC_BYTES && !w->has_content)
        w->free_bytes = 2 * partition->static_row.len;

    /* Every page of a partition includes its deletion, because another replica may have rows that
     * it covers. It also includes the static row while more rows are wanted, because each page may
     * come from different replicas, and the one with the newest static row may have none of the
     * remaining rows. */
    bool wants_rows = w->partition_rows == 0 || w->partition_rows < w->limits.partition_rows_max;
    bool is_needed =
        !model_deletion_is_none(partition->deletion) || (partition->static_row.len && wants_rows);
    if (!is_needed)
        return BASE_OK; /* the partition is written with its first item, if any */

    BASE_TRY(reserve_or_end_page(w, partition, 0, 0, err));
    if (!w->ended)
        put_partition(w, partition);
    return BASE_OK;
}

static int add_partition(struct model_page_writer *w, struct model_source *source,
                         const struct model_partition *from, struct base_buf *static_row,
                         struct base_err *err)
{
    struct partition partition = {0};
    w->open = MODEL_DELETION_NONE;

    BASE_TRY(begin_partition(w, from, &partition, static_row, err));
    if (w->ended)
        return BASE_OK;

    if (w->partition_rows < w->limits.partition_rows_max)
        BASE_TRY(add_items(w, source, &partition, err));
    if (w->ended)
        return BASE_OK;

    w->static_counted = partition.written && w->partition_rows == 0 && partition.static_live &&
                        w->limits.count_static_only;
    w->rows += w->static_counted;
    if (partition.written) {
        w->ckey_len = 0; /* the whole partition was written or skipped */
        w->marker_at = 0;
    }
    return BASE_OK;
}

/* Spans. */

/* Copies a few bytes and returns the end of the copy. Most keys need no call of memcpy(). */
static inline uint8_t *put_short(uint8_t *p, const uint8_t *from, size_t len)
{
    if (len == 1) {
        *p = *from;
    } else if (len >= 8 && len <= 16) {
        memcpy(p, from, 8);
        memcpy(p + len - 8, from + len - 8, 8);
    } else {
        memcpy(p, from, len);
    }
    return p + len;
}

/* Writes the cells that prepare_row() leaves of a row whose only flag is LIVENESS, after the header
 * at `row`. Returns the length of the result, which is at most that of the original, or SIZE_MAX at
 * a cell that is not plain. */
__attribute__((noinline)) static size_t
put_plain_cells(const struct model_page_writer *w, const struct model_entry *entry, uint8_t *row)
{
    struct model_cells it = {
        .reader = {entry->row + MODEL_ROW_HEAD_LEN, entry->row + entry->row_len}};
    struct base_slice value = {0};
    uint32_t previous = 0;
    if (!w->columns)
        return (size_t)(put_short(row, entry->row, entry->row_len) - row);

    uint8_t *p = row + MODEL_ROW_HEAD_LEN;
    for (const uint32_t *id = w->columns; id < w->columns + w->column_count; id++) {
        while (it.column < *id && it.reader.next < it.reader.end)
            if (!model_cells_next_plain(&it, &value) || !value.len)
                return SIZE_MAX;
        if (it.column != *id || !value.len)
            continue;

        p = base_put_varint(p, *id - previous);
        *p++ = 0; /* the cell's flags */
        p = base_put_bytes(p, value);
        previous = *id;
    }
    return (size_t)(p - row);
}

/* Adds the entries from `at` on while they are rows of the most common kind, which are short and
 * have one timestamp, and while the page has room. Returns the first entry that is left. Each entry
 * after the first must begin a partition, and so does the first unless `is_written` is set. */
__attribute__((noinline)) static uint32_t add_plain_rows(struct model_page_writer *restrict w,
                                                         const struct model_span *restrict span,
                                                         uint32_t at, bool is_written)
{
    /* This exceeds what reserve_item() demands for any of these rows. */
    const size_t margin = 2 * SPAN_ROW_BYTES_MAX;
    if (w->hashing || w->out->cap < margin || w->omitted_bytes >= MODEL_PAGE_OMITTED_BYTES_MAX / 2)
        return at;
    size_t stop = w->out->cap - margin;
    if (stop > w->start && stop - w->start > w->limits.bytes_max)
        stop = w->start + w->limits.bytes_max;

    /* A row whose first cell comes after all requested columns keeps only its header. */
    const uint32_t first = at, id_max = !w->columns       ? UINT32_MAX
                                        : w->column_count ? w->columns[w->column_count - 1]
                                                          : 0;
    uint8_t *const data = w->out->data, *end = data + w->out->len, *ckey = NULL;
    for (uint64_t token = ~span->rows[at]->token; at < span->count && end < data + stop; at++) {
        const struct model_entry *restrict entry = span->rows[at];
        const size_t pkey_len = sizeof token + entry->key_len;
        if (entry->token == token || !entry->ckey_len ||
            entry->row_len - MODEL_ROW_HEAD_LEN > SPAN_ROW_BYTES_MAX ||
            *entry->row != MODEL_ROW_LIVENESS || (pkey_len | entry->ckey_len) > SHORT_LEN_MAX)
            break;

        uint8_t *p = end;
        token = entry->token;
        if (!is_written) {
            *p++ = MODEL_PAGE_PARTITION;
            *p++ = (uint8_t)pkey_len;
            base_put_be64(p, token);
            p = put_short(p + sizeof token, entry->key, entry->key_len);
        }
        *p++ = MODEL_PAGE_ROW;
        *p++ = (uint8_t)entry->ckey_len;
        uint8_t *row = put_short(p, entry->ckey, entry->ckey_len) + 1;
        size_t len = MODEL_ROW_HEAD_LEN;
        memcpy(row, entry->row, len);
        if (entry->row_len > len && (entry->row[len] & 0x7fu) <= id_max &&
            (len = put_plain_cells(w, entry, row)) > SHORT_LEN_MAX)
            break;

        row[-1] = (uint8_t)len;
        w->omitted_bytes += entry->row_len - len;
        end = row + len;
        ckey = p;
        is_written = false;
    }
    if (!ckey)
        return at;

    /* A partition's key ends two bytes before the key of its first row. */
    w->ckey_at = (size_t)(ckey - data);
    w->ckey_len = ckey[-1];
    if (w->ckey_at > w->out->len + 2) {
        w->pkey_len = sizeof(uint64_t) + span->rows[at - 1]->key_len;
        w->pkey_at = w->ckey_at - 2 - w->pkey_len;
        w->partition_rows = 0;
    }
    w->partition_rows++;
    w->rows += at - first;
    w->out->len = (size_t)(end - data);
    return at;
}

/* Adds any row or partition tombstone of a span. `pkey` is working space. */
static int add_entry(struct model_page_writer *w, struct partition *partition,
                     const struct model_entry *entry, struct base_buf *pkey, bool *live,
                     struct base_err *err)
{
    base_buf_reset(pkey);
    BASE_TRY(base_err_explain(err, model_entry_put_pkey(entry, pkey), "encode page"));
    partition->pkey = base_buf_view(pkey);

    if (!entry->ckey_len) {
        struct model_partition from = {.pkey = partition->pkey};
        memcpy(&from.deletion, entry->row, sizeof from.deletion);
        return begin_partition(w, &from, partition, NULL, err);
    }

    struct model_item item = {.kind = MODEL_ITEM_ROW,
                              .ckey = {entry->ckey, entry->ckey_len},
                              .row = {entry->row, entry->row_len}};
    return add_row_or_marker(w, partition, &item, live, err);
}

/* Adds a span to a page that already has content, until a limit is reached. The span must not
 * exceed the limit on rows. */
static int add_span(struct model_page_writer *w, const struct model_span *span,
                    struct base_buf *pkey, struct base_err *err)
{
    struct partition partition = {0};

    for (uint32_t i = 0; i < span->count; i++) {
        const struct model_entry *entry = span->rows[i];
        if (i == 0 || !model_entries_share_partition(span->rows[i - 1], entry)) {
            partition.deletion = MODEL_DELETION_NONE;
            partition.written = w->static_counted = false;
            w->partition_rows = w->ckey_len = 0;
        }

        const uint32_t next = add_plain_rows(w, span, i, partition.written);
        if (next > i) {
            if (!model_entries_share_partition(entry, span->rows[next - 1]))
                partition.deletion = MODEL_DELETION_NONE;
            partition.written = true;
            i = next - 1;
            continue;
        }

        bool live = false;
        BASE_TRY(add_entry(w, &partition, entry, pkey, &live, err));
        if (w->ended)
            return BASE_OK;
        w->rows += live;
        w->partition_rows += live;
    }

    w->ckey_len = 0; /* the last partition is whole */
    return BASE_OK;
}

/* Returns the number of rows that will probably fit into the page, given those that it has. */
static uint64_t estimate_rows_left(const struct model_page_writer *w)
{
    const uint64_t size = w->hashing ? w->nominal_size : w->out->len - w->start;
    if (size >= w->limits.bytes_max || is_full(w) ||
        size + w->omitted_bytes >= w->rows * SPAN_ROW_BYTES_MAX)
        return 0;

    const uint64_t by_size = (w->limits.bytes_max - size) / (size / w->rows + 1),
                   by_count = w->limits.rows_max - w->rows;
    return by_size < by_count ? by_size : by_count;
}

/* Adds spans until the source refuses or the page is nearly full. */
__attribute__((noinline)) static int add_spans(struct model_page_writer *w,
                                               struct model_source *source, struct base_buf *pkey,
                                               struct base_err *err)
{
    struct model_span span = {.consumed_count = 1};

    for (uint64_t left;
         span.consumed_count && !w->ended && (left = estimate_rows_left(w)) >= SPAN_ROWS_MIN;) {
        const uint32_t rows_max = left < SPAN_ROWS_MAX ? (uint32_t)left : SPAN_ROWS_MAX;
        BASE_TRY(source->ops->span(source, rows_max, &span, err));
        BASE_TRY(add_span(w, &span, pkey, err));
    }
    return BASE_OK;
}

int model_page_add(struct model_page_writer *w, struct model_source *source,
                   struct base_slice continued, uint64_t rows_before, struct base_err *err)
{
    struct model_partition from;
    struct base_buf space; /* holds a static row, or a key of a span */
    uint64_t narrow_count = 0;
    int rc = BASE_OK;
    w->continued = continued;
    w->rows_before = rows_before;
    base_buf_init(&space, ROW_LEN_MAX);
    for (bool first = true; rc == BASE_OK && !w->ended; first = false) {
        rc = source->ops->partition(source, &from, err);
        if (rc != BASE_OK || from.pkey.len == 0)
            break;
        w->partition_rows = first && base_slice_equal(from.pkey, continued) ? rows_before : 0;
        rc = add_partition(w, source, &from, &space, err);

        if (rc != BASE_OK || !w->takes_spans || w->partition_rows > MODEL_NARROW_ROWS_MAX)
            narrow_count = 0;
        else if (++narrow_count % SPAN_WAIT == 0 && source->ops->span)
            rc = add_spans(w, source, &space, err);
    }
    base_buf_fini(&space);
    return rc;
}

/* Building pages without a writer. */

/* Appends a record that consists of a tag, a key and, unless it is empty, a row. */
static int put_keyed_record(struct base_buf *out, uint8_t tag, struct base_slice key,
                            struct base_slice row)
{
    BASE_TRY(base_buf_reserve(out, 1 + 2 * BASE_VARINT_LEN_MAX + key.len + row.len));
    uint8_t *p = out->data + out->len;
    *p++ = tag;
    p = base_put_bytes(p, key);
    if (row.len)
        p = base_put_bytes(p, row);
    out->len = (size_t)(p - out->data);
    return BASE_OK;
}

int model_page_put_partition(struct base_buf *out, struct base_slice pkey,
                             struct base_slice static_row)
{
    return put_keyed_record(out, MODEL_PAGE_PARTITION | (static_row.len ? MODEL_PAGE_STATIC : 0),
                            pkey, static_row);
}

int model_page_put_row(struct base_buf *out, struct base_slice ckey, struct base_slice row)
{
    return put_keyed_record(out, MODEL_PAGE_ROW, ckey, row);
}

/* The end record. */

int model_page_put_end(struct base_buf *out, const struct model_page_end *end)
{
    BASE_TRY(base_buf_reserve(out, 5 * BASE_VARINT_LEN_MAX + end->pkey.len + end->ckey.len));
    uint8_t *p = out->data + out->len;
    *p++ = end->more ? MODEL_PAGE_MORE : MODEL_PAGE_END;
    p = base_put_varint(p, end->rows);
    if (end->more) {
        p = base_put_bytes(p, end->pkey);
        p = base_put_bytes(p, end->ckey);
        if (end->ckey.len)
            p = base_put_varint(p, end->partition_rows);
    }
    out->len = (size_t)(p - out->data);
    return BASE_OK;
}

/* Writes the content digest of a page whose end record begins at the offset `end_at`. */
static int put_content_digest(struct model_page_writer *w, size_t end_at)
{
    const uint64_t end_hash = base_checksum(w->out->data + end_at, w->out->len - end_at);
    if (w->hashing == MODEL_PAGE_HASHING_ONLY)
        w->out->len = w->start;
    BASE_TRY(base_buf_put_le64(w->out, w->hash));
    return base_buf_put_le64(w->out, end_hash);
}

int model_page_finish(struct model_page_writer *w, const struct model_page_end *end,
                      struct base_err *err)
{
    struct model_page_end position = {.more = w->ended, .rows = w->rows};
    int rc = BASE_OK;

    if (end) {
        position.more = end->more;
        position.pkey = end->pkey;
        position.ckey = end->ckey;
        if (w->has_content && end->ckey.len &&
            base_slice_equal(position.pkey, base_slice(w->out->data + w->pkey_at, w->pkey_len))) {
            position.partition_rows = w->partition_rows;
            /* The partition continues and may yet have a live row, so do not count its static
             * row. */
            position.rows -= w->static_counted;
        } else if (end->ckey.len && base_slice_equal(position.pkey, w->continued)) {
            position.partition_rows = w->rows_before; /* this page has nothing of that partition */
        }
    } else if (w->ended) {
        if (w->ckey_len)
            rc = close_open_tombstone(w);
        size_t end_size = 5 * BASE_VARINT_LEN_MAX + w->pkey_len + w->ckey_len;
        if (rc == BASE_OK)
            rc = base_buf_reserve(w->out,
                                  end_size); /* reserve first: `position` points into `out` */
        position.pkey = base_slice(w->out->data + w->pkey_at, w->pkey_len);
        position.ckey = last_ckey(w);
        position.partition_rows = w->partition_rows;
    }

    const size_t end_at = w->out->len;
    if (rc == BASE_OK)
        rc = model_page_put_end(w->out, &position);
    if (rc == BASE_OK && w->hashing)
        rc = put_content_digest(w, end_at);

    base_buf_fini(&w->scratch);
    base_buf_fini(&w->projected);
    if (rc != BASE_OK)
        w->out->len = w->start;
    return base_err_explain(err, rc, "encode page");
}

void model_page_abandon(struct model_page_writer *w)
{
    base_buf_fini(&w->scratch);
    base_buf_fini(&w->projected);
    w->out->len = w->start;
}

int model_page_write(struct model_source *source, bool reversed, int64_t now_s, int64_t gc_before_s,
                     const struct model_page_limits *limits, struct base_buf *out,
                     struct base_err *err)
{
    const struct model_read cmd = {.reversed = reversed, .now_s = now_s};
    return model_page_write_needed(source, &cmd, gc_before_s, limits, out, err);
}

int model_page_write_needed(struct model_source *source, const struct model_read *cmd,
                            int64_t gc_before_s, const struct model_page_limits *limits,
                            struct base_buf *out, struct base_err *err)
{
    struct model_page_writer w;
    model_page_begin(&w, cmd->reversed, cmd->now_s, gc_before_s, limits, out);
    if (cmd->omits_values && cmd->columns)
        model_page_project(&w, cmd->columns, cmd->column_count);
    w.is_only_page = true;
    int rc = model_page_add(&w, source, (struct base_slice){0}, 0, err);
    if (rc == BASE_OK)
        rc = model_page_finish(&w, NULL, err);
    else
        model_page_abandon(&w);
    return rc;
}
