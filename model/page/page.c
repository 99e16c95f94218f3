/* Page decoding (page.h): validation, digests, iteration, and the commands that resume after a
 * page.
 *
 * Invariants:
 *  1. Pages come from peers, so every access is bounds-checked. model_page_validate() validates the
 *     whole page once, after which a source over it can fail only for lack of memory, or at a
 *     malformed row of a columnar block. Such rows are validated only if they are rebuilt.
 *  2. A source that stops at `upto` closes the range tombstone that is open there, at the same key
 *     as a page that ended there would (invariant 3 of page_write.c). */
#include "model/page/page.h"
#include "base/arena.h"
#include "base/checksum.h"
#include "model/page/block.h"
#include "model/row/read.h"
#include "model/row/span.h"
#include "model/type/key.h"

/* One decoded record of a page. */

struct record {
    enum model_page_tag tag;
    /* For PARTITION, `row` is the static row. For BLOCK, it is the payload, and `ckey` is the key
     * of the last row. */
    struct base_slice pkey, ckey, row;
    struct model_deletion before, after; /* for PARTITION, `before` is its deletion */
    uint64_t rows, partition_rows;
};

/* Decodes the next record. Returns false if it is malformed or the input is exhausted. */
static bool get_record(struct base_reader *in, struct record *out)
{
    uint8_t tag;
    if (!base_get_u8(in, &tag))
        return false;

    /* Most records are rows, which leave the other members unset. */
    if (tag == MODEL_PAGE_ROW) {
        out->tag = MODEL_PAGE_ROW;
        out->before = out->after = MODEL_DELETION_NONE;
        return base_get_bytes(in, &out->ckey) && base_get_bytes(in, &out->row);
    }

    *out = (struct record){.tag = (enum model_page_tag)(tag & 0x0F),
                           .before = MODEL_DELETION_NONE,
                           .after = MODEL_DELETION_NONE};
    unsigned known =
        out->tag == MODEL_PAGE_PARTITION || out->tag == MODEL_PAGE_MARKER ? 0x3F : 0x0F;
    if (tag & ~known)
        return false;
    bool first = tag & MODEL_PAGE_DELETION, second = tag & MODEL_PAGE_STATIC;

    switch (out->tag) {
    case MODEL_PAGE_PARTITION:
        return base_get_bytes(in, &out->pkey) && (!first || model_deletion_get(in, &out->before)) &&
               (!second || (base_get_bytes(in, &out->row) && out->row.len > 0));
    case MODEL_PAGE_ROW:
    case MODEL_PAGE_BLOCK:
        return base_get_bytes(in, &out->ckey) && base_get_bytes(in, &out->row);
    case MODEL_PAGE_MARKER:
        return base_get_bytes(in, &out->ckey) && (!first || model_deletion_get(in, &out->before)) &&
               (!second || model_deletion_get(in, &out->after));
    case MODEL_PAGE_END:
        return base_get_varint(in, &out->rows);
    case MODEL_PAGE_MORE:
        return base_get_varint(in, &out->rows) && base_get_bytes(in, &out->pkey) &&
               base_get_bytes(in, &out->ckey) &&
               (!out->ckey.len || base_get_varint(in, &out->partition_rows));
    case MODEL_PAGE_AFTER:
    case MODEL_PAGE_BEFORE:
        break; /* these are flags, not record types */
    }
    return false;
}

/* Decodes a ROW record whose key is below 128 bytes and whose row is below 16 KiB. Returns false,
 * and consumes nothing, if anything else follows. */
__attribute__((always_inline)) static inline bool
get_row_record(struct base_reader *in, struct base_slice *ckey, struct base_slice *row)
{
    const uint8_t *p = in->next;
    if (in->end - p < 2 || p[0] != MODEL_PAGE_ROW || p[1] >= 0x80 || in->end - p < 4 + p[1])
        return false;
    *ckey = base_slice(p + 2, p[1]);

    p += 2 + p[1];
    *row = p[0] < 0x80 ? base_slice(p + 1, p[0]) : base_slice(p + 2, p[0] - 0x80u + 0x80u * p[1]);
    if (row->len >= 0x80 * 0x80 || row->len > (size_t)(in->end - row->data))
        return false;
    in->next = row->data + row->len;
    return true;
}

/* Decodes the key of a PARTITION record with the given flags in the same way. */
__attribute__((always_inline)) static inline bool
get_partition_record(struct base_reader *in, unsigned flags, struct base_slice *pkey)
{
    const uint8_t *p = in->next;
    if (in->end - p < 2 || p[0] != (MODEL_PAGE_PARTITION | flags) || p[1] >= 0x80 ||
        in->end - p < 2 + p[1])
        return false;
    *pkey = base_slice(p + 2, p[1]);
    in->next = p + 2 + p[1];
    return true;
}

/* Compares two clustering keys in the direction of the read. */
static int compare_in_read_order(struct base_slice a, struct base_slice b, bool reversed)
{
    int c = base_slice_compare(a, b);
    return reversed ? -c : c;
}

/* Returns the bound at which a page that ends at `ckey` closes an open range tombstone. The result
 * is stored in `out`, which must hold ckey.len bytes. */
static struct base_slice make_closing_key(struct base_slice ckey, bool reversed, uint8_t *out)
{
    memcpy(out, ckey.data, ckey.len);
    if (out[ckey.len - 1] == MODEL_KEY_AT)
        out[ckey.len - 1] = reversed ? MODEL_KEY_BEFORE : MODEL_KEY_AFTER;
    return base_slice(out, ckey.len);
}

/* Validation. */

struct validator {
    bool reversed, in_partition, has_content;
    /* the last partition key, and the last clustering key in that partition */
    struct base_slice pkey, ckey;
    struct model_deletion open; /* the range tombstone that is open at the last position */
    uint64_t block_rows, item_count;
};

/* Returns whether the current partition, if any, may end here: it is not empty and has no open
 * range tombstone. */
static bool can_end_partition(const struct validator *c)
{
    return !c->in_partition || (c->has_content && model_deletion_is_none(c->open));
}

/* Works like model_row_check(), but needs no call for a row with one timestamp and short values. */
static inline bool is_valid_row(struct base_slice row)
{
    struct model_cells it;
    struct base_slice value;
    bool is_plain = model_cells_begin_plain(row, &it) && it.row_ts != MODEL_TS_NONE;

    /* A cell begins with the difference between its column and the previous one. */
    while (is_plain && base_reader_left(&it.reader))
        is_plain = *it.reader.next && model_cells_next_plain(&it, &value) && value.len;
    return BASE_LIKELY(is_plain) || model_row_check(row);
}

/* Validates a partition record and makes it the current partition. */
static bool check_partition(struct validator *c, const struct record *record)
{
    if (!can_end_partition(c) || !model_pkey_is_valid(record->pkey) ||
        (c->in_partition && base_slice_compare(c->pkey, record->pkey) >= 0))
        return false;
    if (record->row.len && !model_row_check_static(record->row))
        return false;
    c->in_partition = true;
    c->has_content = record->row.len || !model_deletion_is_none(record->before);
    c->pkey = record->pkey;
    c->ckey = (struct base_slice){0};
    c->open = MODEL_DELETION_NONE;
    return true;
}

/* Validates a row or a range tombstone marker, including its order in the partition. */
static bool check_item(struct validator *c, const struct record *record)
{
    if (!c->in_partition || !model_ckey_is_valid(record->ckey, record->tag == MODEL_PAGE_ROW) ||
        (c->ckey.len && compare_in_read_order(c->ckey, record->ckey, c->reversed) >= 0))
        return false;
    c->ckey = record->ckey;
    c->has_content = true;
    if (record->tag == MODEL_PAGE_ROW)
        return is_valid_row(record->row);
    struct model_deletion closed = c->reversed ? record->after : record->before;
    if (model_deletion_equal(record->before, record->after) ||
        !model_deletion_equal(closed, c->open))
        return false;
    c->open = c->reversed ? record->before : record->after;
    return true;
}

/* Works like model_pkey_is_valid(), but needs no call for a key of moderate length. */
static inline bool is_valid_pkey(struct base_slice pkey)
{
    if (pkey.len < 11 || pkey.len > MODEL_PKEY_LEN_MAX ||
        base_get_be16(pkey.data + pkey.len - 2) != 1)
        return model_pkey_is_valid(pkey);

    /* Each zero before the terminator must be followed by 0xFF. The first word may overlap the
     * token, which can only cause a needless call. */
    uint64_t unescaped = 0;
    for (size_t end = pkey.len - 2; end > 8; end -= 8) {
        const uint64_t low = UINT64_C(0x7f7f7f7f7f7f7f7f),
                       bytes = base_get_le64(pkey.data + end - 8),
                       next = base_get_le64(pkey.data + end - 7);
        unescaped |= ~(((bytes & low) + low) | bytes) & (((~next & low) + low) | ~next) & ~low;
    }
    return BASE_LIKELY(!unescaped) || model_pkey_is_valid(pkey);
}

/* Accepts the following partitions as long as they are evidently valid, each up to its first row.
 * This is a shortcut for tables with one row in each partition. It leaves every doubt to
 * check_partition() and check_item(). */
__attribute__((noinline)) static void pass_plain_partitions(struct validator *c,
                                                            struct base_reader *in)
{
    struct base_reader ahead = *in;
    struct base_slice pkey, ckey, row;
    uint64_t token = base_get_be64(c->pkey.data);

    while (get_partition_record(&ahead, 0, &pkey) && is_valid_pkey(pkey) &&
           token < base_get_be64(pkey.data) && get_row_record(&ahead, &ckey, &row) &&
           model_ckey_is_valid(ckey, true)) {
        if (!is_valid_row(row))
            return;

        token = base_get_be64(pkey.data);
        c->pkey = pkey;
        c->ckey = ckey;
        in->next = ahead.next;
    }
}

/* Validates the structure and the keys of a columnar block. Fails with CORRUPT or NOMEM. */
static int check_block(struct validator *c, const struct record *record)
{
    struct model_page_block block = {0};
    int rc =
        c->in_partition ? model_page_block_open(&block, record->row, c->reversed) : BASE_E_CORRUPT;
    if (rc == BASE_OK)
        rc = model_page_block_check_keys(&block, c->ckey, record->ckey);
    c->block_rows += block.end - block.begin;
    c->ckey = record->ckey;
    c->has_content = true;
    model_page_block_close(&block);
    return rc;
}

/* Checks that the end position does not precede the page's contents. Only a closing marker directly
 * after the last row may follow it. */
static bool check_end(const struct validator *c, const struct record *record)
{
    if (!can_end_partition(c))
        return false;
    if (record->tag == MODEL_PAGE_END)
        return true;

    int order = c->in_partition ? base_slice_compare(record->pkey, c->pkey) : 1;
    if (!model_pkey_is_valid(record->pkey) || order < 0)
        return false;
    if (!record->ckey.len)
        return true;

    if (!model_ckey_is_valid(record->ckey, true) && !model_ckey_is_valid(record->ckey, false))
        return false;
    if (order > 0 || !c->ckey.len || compare_in_read_order(c->ckey, record->ckey, c->reversed) <= 0)
        return true;
    size_t len = record->ckey.len; /* allow the closing marker directly after the row */
    return c->ckey.len == len && memcmp(c->ckey.data, record->ckey.data, len - 1) == 0 &&
           record->ckey.data[len - 1] == MODEL_KEY_AT &&
           c->ckey.data[len - 1] == (c->reversed ? MODEL_KEY_BEFORE : MODEL_KEY_AFTER);
}

int model_page_validate(struct base_slice page, bool reversed, bool allows_blocks,
                        struct model_page_end *end)
{
    struct base_reader in = base_reader(page);
    struct validator c = {.reversed = reversed, .open = MODEL_DELETION_NONE};
    struct record record;
    *end = (struct model_page_end){0};

    for (;;) {
        size_t at = page.len - base_reader_left(&in);
        if (!get_record(&in, &record))
            return BASE_E_CORRUPT;
        if (record.tag == MODEL_PAGE_ROW || record.tag == MODEL_PAGE_MARKER) {
            if (!check_item(&c, &record))
                return BASE_E_CORRUPT;
            c.item_count++;
            if (base_reader_left(&in) && *in.next == MODEL_PAGE_PARTITION && can_end_partition(&c))
                pass_plain_partitions(&c, &in);
        } else if (record.tag == MODEL_PAGE_PARTITION) {
            if (!check_partition(&c, &record))
                return BASE_E_CORRUPT;
        } else if (record.tag == MODEL_PAGE_BLOCK) {
            BASE_TRY(allows_blocks ? check_block(&c, &record) : BASE_E_CORRUPT);
        } else {
            if (!check_end(&c, &record) || base_reader_left(&in))
                return BASE_E_CORRUPT;
            *end = (struct model_page_end){record.tag == MODEL_PAGE_MORE,
                                           record.pkey,
                                           record.ckey,
                                           record.rows,
                                           record.partition_rows,
                                           c.pkey,
                                           at,
                                           c.block_rows,
                                           c.item_count};
            return BASE_OK;
        }
    }
}

bool model_page_check(struct base_slice page, bool reversed, struct model_page_end *end)
{
    return model_page_validate(page, reversed, false, end) == BASE_OK;
}

struct base_slice model_page_take_record(struct base_reader *in)
{
    const uint8_t *const start = in->next, *const end = in->end;
    struct record record;
    if (!get_record(in, &record))
        in->next = in->end = end; /* a reader that has failed points elsewhere */
    return base_slice(start, (size_t)(in->next - start));
}

void model_page_subrange_digests(struct base_slice page, int64_t after, int64_t upto,
                                 uint64_t digests[MODEL_PAGE_SUBRANGES])
{
    struct base_reader in = base_reader(page);
    struct record record;
    uint64_t width = ((uint64_t)upto - (uint64_t)after) / MODEL_PAGE_SUBRANGES + 1, subrange = 0;
    memset(digests, 0, MODEL_PAGE_SUBRANGES * sizeof *digests);
    for (const uint8_t *at = in.next; get_record(&in, &record); at = in.next) {
        if (record.tag == MODEL_PAGE_END || record.tag == MODEL_PAGE_MORE)
            return;
        if (record.tag == MODEL_PAGE_PARTITION)
            subrange = ((uint64_t)model_token_get(record.pkey.data) - (uint64_t)after - 1) / width;
        if (subrange < MODEL_PAGE_SUBRANGES) /* the digest depends on record order */
            digests[subrange] = digests[subrange] * 31 + base_checksum(at, (size_t)(in.next - at));
    }
}

void model_page_digest(struct base_slice page, uint8_t digest[MODEL_PAGE_DIGEST_LEN])
{
    _Static_assert(MODEL_PAGE_DIGEST_LEN == BASE_DIGEST_LEN, "one kind of digest");
    base_digest(page.data, page.len, digest);
}

int model_page_end_compare(const struct model_page_end *a, const struct model_page_end *b,
                           bool reversed)
{
    if (!a->more || !b->more)
        return (int)b->more - (int)a->more;
    int c = base_slice_compare(a->pkey, b->pkey);
    if (c)
        return c;
    if (!a->ckey.len || !b->ckey.len)
        return (a->ckey.len == 0) - (b->ckey.len == 0);
    return compare_in_read_order(a->ckey, b->ckey, reversed);
}

/* A page as a source. */

struct page_source {
    struct model_source source;
    struct base_reader in;
    const uint8_t *partition_at; /* the record of the current partition */
    bool reversed, bounded, items_ended, at_end;
    /* If `bounded`, where to stop. An empty `closing_ckey` includes the whole partition. */
    struct base_slice upto_pkey, closing_ckey;
    bool in_last_partition; /* the current partition is `upto_pkey` */
    struct model_deletion open;
    struct model_keyed_row previous; /* the record before `in`, if that is a ROW */
    struct model_page_block block;   /* the BLOCK record before `in`, if it still has rows */
    uint8_t key[];                   /* storage for `upto_pkey` and `closing_ckey` */
};

static int fail_corrupt(struct page_source *s, struct base_err *err)
{
    s->at_end = s->items_ended = true;
    return base_err_set(err, BASE_E_CORRUPT, "malformed internode page");
}

static bool is_item(const struct record *record)
{
    return record->tag == MODEL_PAGE_ROW || record->tag == MODEL_PAGE_MARKER ||
           record->tag == MODEL_PAGE_BLOCK;
}

struct base_slice model_page_take_partitions(struct base_reader *in, int64_t upto)
{
    const uint8_t *const start = in->next;
    struct record record;
    for (struct base_reader ahead = *in; get_record(&ahead, &record); *in = ahead)
        if (!is_item(&record) &&
            (record.tag != MODEL_PAGE_PARTITION || model_token_get(record.pkey.data) > upto))
            break;
    return base_slice(start, (size_t)(in->next - start));
}

static int open_block(struct page_source *s, const struct record *record, struct base_err *err)
{
    const int rc = model_page_block_open(&s->block, record->row, s->reversed);
    s->block.previous = s->previous;
    s->previous.ckey.len = 0;
    if (rc != BASE_E_NOMEM)
        return rc == BASE_OK ? rc : fail_corrupt(s, err);
    s->at_end = s->items_ended = true;
    return base_err_no_memory(err, "page");
}

static int page_next_partition(struct model_source *source, struct model_partition *out,
                               struct base_err *err)
{
    struct page_source *s = BASE_CONTAINER(source, struct page_source, source);
    struct record record;
    *out = (struct model_partition){.deletion = MODEL_DELETION_NONE};
    s->items_ended = true;
    s->block.begin = s->block.end;
    s->previous.ckey.len = 0;

    while (!s->at_end) {
        s->partition_at = s->in.next;
        if (!get_record(&s->in, &record))
            return fail_corrupt(s, err);
        if (is_item(&record))
            continue;

        int order = s->bounded ? base_slice_compare(record.pkey, s->upto_pkey) : -1;
        if (record.tag != MODEL_PAGE_PARTITION || order > 0) {
            s->at_end = true;
            break;
        }

        s->items_ended = false;
        s->in_last_partition = order == 0;
        s->open = MODEL_DELETION_NONE;
        *out = (struct model_partition){
            .pkey = record.pkey, .deletion = record.before, .static_row = record.row};
        break;
    }
    return BASE_OK;
}

/* Ends the partition at `upto`, and emits a closing marker if a range tombstone is open. */
static int close_at_upto(struct page_source *s, struct model_item *out)
{
    s->items_ended = true;
    if (model_deletion_is_none(s->open))
        return BASE_OK;
    *out = (struct model_item){.kind = MODEL_ITEM_MARKER,
                               .ckey = s->closing_ckey,
                               .before = s->reversed ? MODEL_DELETION_NONE : s->open,
                               .after = s->reversed ? s->open : MODEL_DELETION_NONE};
    return BASE_OK;
}

/* Returns whether `upto` may end the current partition. */
static bool is_partition_cut(const struct page_source *s)
{
    return s->in_last_partition && s->closing_ckey.len;
}

static bool is_past_upto(const struct page_source *s, struct base_slice ckey)
{
    return is_partition_cut(s) && compare_in_read_order(ckey, s->closing_ckey, s->reversed) >= 0;
}

/* Rebuilds the next row of the open block. */
static int next_block_row(struct page_source *s, struct model_item *out, struct base_err *err)
{
    struct base_slice ckey, row;
    if (!model_page_block_take_row(&s->block, &ckey, &row))
        return fail_corrupt(s, err);
    if (is_past_upto(s, ckey))
        return close_at_upto(s, out);
    out->kind = MODEL_ITEM_ROW;
    out->ckey = ckey;
    out->row = row;
    return BASE_OK;
}

static int page_next(struct model_source *source, struct model_item *out, struct base_err *err)
{
    struct page_source *s = BASE_CONTAINER(source, struct page_source, source);
    struct record record;
    *out = (struct model_item){
        .kind = MODEL_ITEM_END, .before = MODEL_DELETION_NONE, .after = MODEL_DELETION_NONE};

    if (s->items_ended)
        return BASE_OK;
    if (model_page_block_has_rows(&s->block))
        return next_block_row(s, out, err);

    struct base_reader before = s->in;
    if (!get_record(&s->in, &record))
        return fail_corrupt(s, err);
    if (!is_item(&record)) {
        s->in = before; /* leave the record for page_next_partition() */
        s->items_ended = true;
        return BASE_OK;
    }

    if (record.tag == MODEL_PAGE_BLOCK) {
        BASE_TRY(open_block(s, &record, err));
        return next_block_row(s, out, err);
    }

    if (is_past_upto(s, record.ckey))
        return close_at_upto(s, out);

    bool marker = record.tag == MODEL_PAGE_MARKER;
    if (marker)
        s->open = s->reversed ? record.before : record.after;
    s->previous =
        (struct model_keyed_row){marker ? (struct base_slice){0} : record.ckey, record.row};
    *out = (struct model_item){.kind = marker ? MODEL_ITEM_MARKER : MODEL_ITEM_ROW,
                               .ckey = record.ckey,
                               .row = record.row,
                               .before = record.before,
                               .after = record.after};
    return BASE_OK;
}

static int page_batch(struct model_source *source, const struct model_batch_limits *limits,
                      struct model_batch *out, struct base_err *err)
{
    struct page_source *s = BASE_CONTAINER(source, struct page_source, source);
    struct record record;
    *out = (struct model_batch){0};
    if (s->items_ended || is_partition_cut(s))
        return BASE_OK;
    if (!model_page_block_has_rows(&s->block)) {
        if (!base_reader_left(&s->in) || *s->in.next != MODEL_PAGE_BLOCK)
            return BASE_OK;
        BASE_TRY(get_record(&s->in, &record) ? open_block(s, &record, err) : fail_corrupt(s, err));
    }
    *out = model_page_block_take_batch(&s->block, limits);
    return BASE_OK;
}

/* Lists the partition tombstone that `in` begins with. Returns its end, or NULL if out of
 * memory. */
static const uint8_t *gather_deletion(struct base_reader in, struct model_entry *entry,
                                      struct base_arena *arena)
{
    struct model_deletion *deletion = base_arena_alloc(arena, sizeof *deletion);
    entry->row = (const uint8_t *)deletion;
    return deletion && model_deletion_get(&in, deletion) ? in.next : NULL;
}

/* Implements model_source_ops.gather. It may also be called directly after partition(), and then
 * gives that partition back first.
 *
 * The entries point into the page. The function therefore leaves the page's last partition, which
 * the next page may continue, and marks the list as full. Its owner then reads no further until it
 * has consumed the entries. */
static int page_gather(struct model_source *source, struct model_entries *restrict list,
                       struct base_err *err)
{
    struct page_source *s = BASE_CONTAINER(source, struct page_source, source);
    if (!s->items_ended)
        s->in.next = s->partition_at;
    s->items_ended = true;
    if (s->bounded || s->at_end)
        return BASE_OK;

    struct base_reader in = s->in;
    struct base_slice pkey, ckey, row;
    struct model_entry *const first = list->items + list->count, *const end =
                                                                     list->items + list->count_max;
    struct model_entry *entry = first, *whole = first;
    while (entry < end) {
        const bool is_deleted = *in.next == (MODEL_PAGE_PARTITION | MODEL_PAGE_DELETION);
        if (!get_partition_record(&in, is_deleted ? MODEL_PAGE_DELETION : 0, &pkey))
            break;

        const struct model_entry key = {.token = base_get_be64(pkey.data),
                                        .key = pkey.data + sizeof key.token,
                                        .key_len = (uint32_t)(pkey.len - sizeof key.token)};
        if (BASE_UNLIKELY(is_deleted)) {
            *entry = key;
            if (!(in.next = gather_deletion(in, entry++, &list->arena)))
                return base_err_no_memory(err, "page");
        }
        while (entry < end && get_row_record(&in, &ckey, &row))
            model_entry_set_row(entry++, &key, ckey, row,
                                model_entry_flags_are_permanent(row.data[0]));

        if ((*in.next & 0x0F) != MODEL_PAGE_PARTITION)
            break;
        s->in.next = in.next;
        whole = entry;
    }

    list->count += (uint32_t)(whole - first);
    if (whole > first)
        list->size_bytes = MODEL_ENTRIES_BYTES_MAX;
    return BASE_OK;
}

static void page_close(struct model_source *source)
{
    struct page_source *s = BASE_CONTAINER(source, struct page_source, source);
    model_page_block_close(&s->block);
    free(s);
}

static const struct model_source_ops page_source_ops = {.partition = page_next_partition,
                                                        .next = page_next,
                                                        .close = page_close,
                                                        .batch = page_batch,
                                                        .gather = page_gather};

int model_page_open_source(struct base_slice page, bool reversed, const struct model_page_end *upto,
                           struct model_source **out, struct base_err *err)
{
    bool bounded = upto && upto->more;
    size_t key_size = bounded ? upto->pkey.len + upto->ckey.len : 0;
    *out = NULL;

    struct page_source *s = malloc(sizeof *s + key_size);
    if (!s)
        return base_err_no_memory(err, "page");
    *s = (struct page_source){.source = {&page_source_ops},
                              .in = base_reader(page),
                              .reversed = reversed,
                              .bounded = bounded,
                              .items_ended = true,
                              .open = MODEL_DELETION_NONE};

    if (bounded) {
        memcpy(s->key, upto->pkey.data, upto->pkey.len);
        s->upto_pkey = base_slice(s->key, upto->pkey.len);
        if (upto->ckey.len)
            s->closing_ckey = make_closing_key(upto->ckey, reversed, s->key + upto->pkey.len);
    }
    *out = &s->source;
    return BASE_OK;
}

/* Resuming after a page. */

int model_slices_continue(const struct model_slices *all, struct base_slice ckey, bool reversed,
                          struct base_arena *arena, struct model_slices *out)
{
    uint8_t *key = base_arena_alloc_aligned(arena, ckey.len, 1);
    struct model_range *ranges = base_arena_alloc(arena, (all->count + 1) * sizeof *ranges);
    size_t count = 0;
    if (!key || !ranges)
        return BASE_E_NOMEM;

    const struct base_slice at = make_closing_key(ckey, reversed, key);
    for (size_t i = 0; i < all->count; i++) {
        struct base_slice lo = all->ranges[i].lo, hi = all->ranges[i].hi;
        if (!reversed && (!lo.len || base_slice_compare(lo, at) < 0))
            lo = at;
        if (reversed && (!hi.len || base_slice_compare(at, hi) < 0))
            hi = at;

        /* A slice that consists of this one bound has no rows. */
        bool is_single_bound = base_slice_equal(lo, hi) && base_slice_equal(lo, at);
        bool is_empty = lo.len && hi.len && base_slice_compare(lo, hi) > 0;
        if (!is_single_bound && !is_empty)
            ranges[count++] = (struct model_range){lo, hi};
    }
    *out = (struct model_slices){ranges, count};
    return BASE_OK;
}

/* Sets `*range` to the part of the range read `cmd` that follows the partition `pkey`. */
static int narrow_token_range(const struct model_read *cmd, struct base_slice pkey,
                              struct base_arena *arena, struct model_read *range)
{
    struct base_buf next;
    base_buf_init_in_arena(&next, arena, MODEL_PKEY_LEN_MAX);
    if (model_pkey_put_after(pkey, &next) != BASE_OK)
        return BASE_E_NOMEM;
    *range = *cmd;
    range->start_pkey = base_buf_view(&next);
    if (base_slice_compare(cmd->start_pkey, range->start_pkey) > 0)
        range->start_pkey = cmd->start_pkey;
    int64_t token = model_token_get(pkey.data);
    if (token > INT64_MIN && token - 1 > range->token_after)
        range->token_after = token - 1; /* other keys may have this token */
    return BASE_OK;
}

int model_page_continue(const struct model_read *cmd, struct base_slice pkey,
                        struct base_slice ckey, struct base_arena *arena,
                        struct model_read *partition, bool *has_partition, struct model_read *range,
                        bool *has_range)
{
    BASE_ASSERT(pkey.len >= 8);
    *has_partition = *has_range = false;

    /* The rest of the partition is one read, and the partitions after it are another. */
    if (ckey.len) {
        *partition = *cmd;
        partition->start_pkey = (struct base_slice){0};
        partition->pkey = pkey;
        BASE_TRY(
            model_slices_continue(&cmd->slices, ckey, cmd->reversed, arena, &partition->slices));
        *has_partition = partition->slices.count > 0;
    }

    if (cmd->pkey.len)
        return BASE_OK;
    int rc = narrow_token_range(cmd, pkey, arena, range);
    *has_range = rc == BASE_OK && range->token_after < range->token_upto;
    return rc;
}
