/* Page decoding (page.h): validation, digests, iteration, and the commands that resume after a
 * page.
 *
 * Invariants:
 *  1. Pages come from peers, so every access is bounds-checked. repl_page_check() validates the
 *     whole page once, after which a source over it can fail only for lack of memory.
 *  2. A source that stops at `upto` closes the range tombstone that is open there, at the same key
 *     as a page that ended there would (invariant 3 of page_write.c). */
#include "base/page/page.h"
#include "base/arena.h"
#include "base/checksum.h"
#include "base/row/read.h"
#include "base/type/key.h"

/* One decoded record of a page. */

struct piece {
    enum repli_page_tag tag;
    struct base_slice pkey, ckey, row;  /* for PARTITION, `row` is the static row */
    struct base_deletion before, after; /* for PARTITION, `before` is its deletion */
    uint64_t rows, partition_rows;
};

static bool get_deletion(struct base_reader *in, bool there, struct base_deletion *deletion)
{
    *deletion = BASE_DELETION_NONE;
    return !there || base_deletion_get(in, deletion);
}

/* Decodes the next record. Returns false if it is malformed or the input is exhausted. */
static bool get_record(struct base_reader *in, struct piece *out)
{
    uint8_t tag;
    *out = (struct piece){.before = BASE_DELETION_NONE, .after = BASE_DELETION_NONE};
    if (!base_get_u8(in, &tag))
        return false;
    out->tag = (enum repli_page_tag)(tag & 0x0F);
    unsigned known =
        out->tag == REPLI_PAGE_PARTITION || out->tag == REPLI_PAGE_MARKER ? 0x3F : 0x0F;
    if (tag & ~known)
        return false;
    bool first = tag & REPLI_PAGE_DELETION, second = tag & REPLI_PAGE_STATIC;
    switch (out->tag) {
    case REPLI_PAGE_PARTITION:
        return base_get_bytes(in, &out->pkey) && get_deletion(in, first, &out->before) &&
               (!second || (base_get_bytes(in, &out->row) && out->row.len > 0));
    case REPLI_PAGE_ROW:
        return base_get_bytes(in, &out->ckey) && base_get_bytes(in, &out->row);
    case REPLI_PAGE_MARKER:
        return base_get_bytes(in, &out->ckey) && get_deletion(in, first, &out->before) &&
               get_deletion(in, second, &out->after);
    case REPLI_PAGE_END:
        return base_get_varint(in, &out->rows);
    case REPLI_PAGE_MORE:
        return base_get_varint(in, &out->rows) && base_get_bytes(in, &out->pkey) &&
               base_get_bytes(in, &out->ckey) &&
               (!out->ckey.len || base_get_varint(in, &out->partition_rows));
    case REPLI_PAGE_AFTER:
    case REPLI_PAGE_BEFORE:
        break; /* these are flags, not record types */
    }
    return false;
}

static bool ckey_is(struct base_slice ckey, bool at)
{
    if (ckey.len == 0 || ckey.len > BASE_CKEY_LEN_MAX)
        return false;
    uint8_t position = ckey.data[ckey.len - 1];
    return at ? position == BASE_KEY_AT : position == BASE_KEY_BEFORE || position == BASE_KEY_AFTER;
}

static int in_order(struct base_slice a, struct base_slice b, bool reversed)
{
    int c = base_slice_compare(a, b);
    return reversed ? -c : c;
}

/* Returns the bound at which a page that ends at `ckey` closes an open range tombstone. The result
 * is stored in `out`, which must hold ckey.len bytes. */
static struct base_slice closing_key(struct base_slice ckey, bool reversed, uint8_t *out)
{
    memcpy(out, ckey.data, ckey.len);
    if (out[ckey.len - 1] == BASE_KEY_AT)
        out[ckey.len - 1] = reversed ? BASE_KEY_BEFORE : BASE_KEY_AFTER;
    return base_slice(out, ckey.len);
}

/* Validation. */

struct checking {
    bool reversed, in_partition, has_content;
    struct base_slice pkey, ckey;
    struct base_deletion open;
};

static bool leave_partition(const struct checking *c)
{
    return !c->in_partition || (c->has_content && base_deletion_is_none(c->open));
}

static bool check_partition(struct checking *c, const struct piece *piece)
{
    if (!leave_partition(c) || base_pkey_len(piece->pkey) != piece->pkey.len ||
        piece->pkey.len == 0 || piece->pkey.len > BASE_PKEY_LEN_MAX ||
        (c->in_partition && base_slice_compare(c->pkey, piece->pkey) >= 0))
        return false;
    if (piece->row.len &&
        (!base_row_check(piece->row) ||
         (piece->row.data[0] & (BASE_ROW_LIVENESS | BASE_ROW_DELETION | BASE_ROW_ORIGINALS))))
        return false;
    c->in_partition = true;
    c->has_content = piece->row.len || !base_deletion_is_none(piece->before);
    c->pkey = piece->pkey;
    c->ckey = (struct base_slice){0};
    c->open = BASE_DELETION_NONE;
    return true;
}

static bool check_item(struct checking *c, const struct piece *piece)
{
    if (!c->in_partition || !ckey_is(piece->ckey, piece->tag == REPLI_PAGE_ROW) ||
        (c->ckey.len && in_order(c->ckey, piece->ckey, c->reversed) >= 0))
        return false;
    c->ckey = piece->ckey;
    c->has_content = true;
    if (piece->tag == REPLI_PAGE_ROW)
        return base_row_check(piece->row);
    struct base_deletion near = c->reversed ? piece->after : piece->before;
    if (base_deletion_equal(piece->before, piece->after) || !base_deletion_equal(near, c->open))
        return false;
    c->open = c->reversed ? piece->before : piece->after;
    return true;
}

/* Checks that the end position does not precede the page's contents. Only a closing marker directly
 * after the last row may follow it. */
static bool check_end(const struct checking *c, const struct piece *piece)
{
    if (!leave_partition(c))
        return false;
    if (piece->tag == REPLI_PAGE_END)
        return true;
    int order = c->in_partition ? base_slice_compare(piece->pkey, c->pkey) : 1;
    if (base_pkey_len(piece->pkey) != piece->pkey.len || piece->pkey.len == 0 ||
        piece->pkey.len > BASE_PKEY_LEN_MAX || order < 0)
        return false;
    if (!piece->ckey.len)
        return true;
    if (!ckey_is(piece->ckey, true) && !ckey_is(piece->ckey, false))
        return false;
    if (order > 0 || !c->ckey.len || in_order(c->ckey, piece->ckey, c->reversed) <= 0)
        return true;
    size_t len = piece->ckey.len; /* allow the closing marker directly after the row */
    return c->ckey.len == len && memcmp(c->ckey.data, piece->ckey.data, len - 1) == 0 &&
           piece->ckey.data[len - 1] == BASE_KEY_AT &&
           c->ckey.data[len - 1] == (c->reversed ? BASE_KEY_BEFORE : BASE_KEY_AFTER);
}

bool repl_page_check(struct base_slice page, bool reversed, struct repl_page_end *end)
{
    struct base_reader in = base_reader(page);
    struct checking c = {.reversed = reversed, .open = BASE_DELETION_NONE};
    struct piece piece;
    *end = (struct repl_page_end){0};
    for (;;) {
        size_t at = page.len - base_reader_left(&in);
        if (!get_record(&in, &piece))
            return false;
        switch (piece.tag) {
        case REPLI_PAGE_PARTITION:
            if (!check_partition(&c, &piece))
                return false;
            break;
        case REPLI_PAGE_ROW:
        case REPLI_PAGE_MARKER:
            if (!check_item(&c, &piece))
                return false;
            break;
        case REPLI_PAGE_END:
        case REPLI_PAGE_MORE:
        case REPLI_PAGE_BEFORE:
        case REPLI_PAGE_AFTER:
            if (!check_end(&c, &piece) || base_reader_left(&in))
                return false;
            *end = (struct repl_page_end){
                piece.tag == REPLI_PAGE_MORE, piece.pkey, piece.ckey, piece.rows,
                piece.partition_rows,         c.pkey,     at};
            return true;
        }
    }
}

static uint64_t part_width(uint64_t span)
{
    return span / REPL_PAGE_PARTS + 1;
}

uint64_t repl_page_subrange_offset(uint64_t span, uint64_t i)
{
    uint64_t at = i < REPL_PAGE_PARTS ? i * part_width(span) : span;
    return at < span ? at : span;
}

void repl_page_subrange_digests(struct base_slice page, int64_t after, int64_t upto,
                                uint64_t sums[REPL_PAGE_PARTS])
{
    struct base_reader in = base_reader(page);
    struct piece piece;
    uint64_t width = part_width((uint64_t)upto - (uint64_t)after), part = 0;
    memset(sums, 0, REPL_PAGE_PARTS * sizeof *sums);
    for (const uint8_t *at = in.p; get_record(&in, &piece); at = in.p) {
        if (piece.tag == REPLI_PAGE_END || piece.tag == REPLI_PAGE_MORE)
            return;
        if (piece.tag == REPLI_PAGE_PARTITION)
            part = ((uint64_t)base_token_get(piece.pkey.data) - (uint64_t)after - 1) / width;
        if (part < REPL_PAGE_PARTS) /* the digest depends on record order */
            sums[part] = sums[part] * 31 + base_checksum(at, (size_t)(in.p - at));
    }
}

void repl_page_digest(struct base_slice page, uint8_t digest[REPL_PAGE_DIGEST_LEN])
{
    _Static_assert(REPL_PAGE_DIGEST_LEN == BASE_DIGEST_LEN, "one kind of digest");
    base_digest(page.data, page.len, digest);
}

int repl_page_end_compare(const struct repl_page_end *a, const struct repl_page_end *b,
                          bool reversed)
{
    if (!a->more || !b->more)
        return (int)b->more - (int)a->more;
    int c = base_slice_compare(a->pkey, b->pkey);
    if (c)
        return c;
    if (!a->ckey.len || !b->ckey.len)
        return (a->ckey.len == 0) - (b->ckey.len == 0);
    return in_order(a->ckey, b->ckey, reversed);
}

/* A page as a source. */

struct page_source {
    struct base_source source;
    struct base_reader in;
    bool reversed, bounded, items_over, at_end;
    /* If `bounded`, where to stop. An empty `closing` includes the whole partition. */
    struct base_slice upto_pkey, closing;
    bool in_last; /* the current partition is `upto_pkey` */
    struct base_deletion open;
    uint8_t key[];
};

static int fail_corrupt(struct page_source *s, struct base_err *err)
{
    s->at_end = s->items_over = true;
    return base_err_set(err, BASE_E_CORRUPT, "a page between nodes cannot be read");
}

static int page_partition(struct base_source *source, struct base_partition *out,
                          struct base_err *err)
{
    struct page_source *s = BASE_CONTAINER(source, struct page_source, source);
    struct piece piece;
    *out = (struct base_partition){.deletion = BASE_DELETION_NONE};
    s->items_over = true;
    while (!s->at_end) {
        if (!get_record(&s->in, &piece))
            return fail_corrupt(s, err);
        if (piece.tag == REPLI_PAGE_ROW || piece.tag == REPLI_PAGE_MARKER)
            continue;
        int order = s->bounded ? base_slice_compare(piece.pkey, s->upto_pkey) : -1;
        if (piece.tag != REPLI_PAGE_PARTITION || order > 0) {
            s->at_end = true;
            break;
        }
        s->items_over = false;
        s->in_last = order == 0;
        s->open = BASE_DELETION_NONE;
        *out = (struct base_partition){
            .pkey = piece.pkey, .deletion = piece.before, .static_row = piece.row};
        break;
    }
    return BASE_OK;
}

/* Ends the partition at `upto`, and emits a closing marker if a range tombstone is open. */
static int close_at_upto(struct page_source *s, struct base_item *out)
{
    s->items_over = true;
    if (base_deletion_is_none(s->open))
        return BASE_OK;
    *out = (struct base_item){.kind = BASE_ITEM_MARKER,
                              .ckey = s->closing,
                              .before = s->reversed ? BASE_DELETION_NONE : s->open,
                              .after = s->reversed ? s->open : BASE_DELETION_NONE};
    return BASE_OK;
}

static int page_next(struct base_source *source, struct base_item *out, struct base_err *err)
{
    struct page_source *s = BASE_CONTAINER(source, struct page_source, source);
    struct piece piece;
    *out = (struct base_item){
        .kind = BASE_ITEM_END, .before = BASE_DELETION_NONE, .after = BASE_DELETION_NONE};
    if (s->items_over)
        return BASE_OK;
    struct base_reader before = s->in;
    if (!get_record(&s->in, &piece))
        return fail_corrupt(s, err);
    if (piece.tag != REPLI_PAGE_ROW && piece.tag != REPLI_PAGE_MARKER) {
        s->in = before; /* leave the record for page_partition() */
        s->items_over = true;
        return BASE_OK;
    }
    if (s->in_last && s->closing.len && in_order(piece.ckey, s->closing, s->reversed) >= 0)
        return close_at_upto(s, out);
    bool marker = piece.tag == REPLI_PAGE_MARKER;
    if (marker)
        s->open = s->reversed ? piece.before : piece.after;
    *out = (struct base_item){.kind = marker ? BASE_ITEM_MARKER : BASE_ITEM_ROW,
                              .ckey = piece.ckey,
                              .row = piece.row,
                              .before = piece.before,
                              .after = piece.after};
    return BASE_OK;
}

static void page_close(struct base_source *source)
{
    free(BASE_CONTAINER(source, struct page_source, source));
}

static const struct base_source_ops page_source_ops = {page_partition, page_next, page_close};

int repl_page_source(struct base_slice page, bool reversed, const struct repl_page_end *upto,
                     struct base_source **out, struct base_err *err)
{
    bool bounded = upto && upto->more;
    size_t room = bounded ? upto->pkey.len + upto->ckey.len : 0;
    *out = NULL;
    struct page_source *s = malloc(sizeof *s + room);
    if (!s)
        return base_err_no_memory(err, "a page");
    *s = (struct page_source){.source = {&page_source_ops},
                              .in = base_reader(page),
                              .reversed = reversed,
                              .bounded = bounded,
                              .items_over = true,
                              .open = BASE_DELETION_NONE};
    if (bounded) {
        memcpy(s->key, upto->pkey.data, upto->pkey.len);
        s->upto_pkey = base_slice(s->key, upto->pkey.len);
        if (upto->ckey.len)
            s->closing = closing_key(upto->ckey, reversed, s->key + upto->pkey.len);
    }
    *out = &s->source;
    return BASE_OK;
}

/* Resuming after a page. */

/* Returns whether the range contains no position for a row or a bound. */
static bool range_is_empty(struct base_slice lo, struct base_slice hi)
{
    return lo.len && hi.len && base_slice_compare(lo, hi) > 0;
}

/* Stores in `out` the parts of the command's slices that follow the bound `at` in read order. */
static int narrow(const struct base_read *cmd, struct base_slice at, struct base_arena *arena,
                  struct base_slices *out)
{
    struct base_range *ranges = base_arena_alloc(arena, (cmd->slices.count + 1) * sizeof *ranges);
    size_t count = 0;
    if (!ranges)
        return BASE_E_NOMEM;
    for (size_t i = 0; i < cmd->slices.count; i++) {
        struct base_slice lo = cmd->slices.ranges[i].lo, hi = cmd->slices.ranges[i].hi;
        if (!cmd->reversed && (!lo.len || base_slice_compare(lo, at) < 0))
            lo = at;
        if (cmd->reversed && (!hi.len || base_slice_compare(at, hi) < 0))
            hi = at;
        /* A slice that consists of this one bound has no rows. */
        bool over = base_slice_equal(lo, hi) && base_slice_equal(lo, at);
        if (!over && !range_is_empty(lo, hi))
            ranges[count++] = (struct base_range){lo, hi};
    }
    *out = (struct base_slices){ranges, count};
    return BASE_OK;
}

static int rest_of_range(const struct base_read *cmd, struct base_slice pkey,
                         struct base_arena *arena, struct base_read *range)
{
    struct base_buf next;
    base_buf_init_in_arena(&next, arena, BASE_PKEY_LEN_MAX);
    if (base_pkey_put_after(pkey, &next) != BASE_OK)
        return BASE_E_NOMEM;
    *range = *cmd;
    range->start_pkey = base_buf_view(&next);
    if (base_slice_compare(cmd->start_pkey, range->start_pkey) > 0)
        range->start_pkey = cmd->start_pkey;
    int64_t token = base_token_get(pkey.data);
    if (token > INT64_MIN && token - 1 > range->token_after)
        range->token_after = token - 1; /* other keys may have this token */
    return BASE_OK;
}

int repl_page_continue(const struct base_read *cmd, struct base_slice pkey, struct base_slice ckey,
                       struct base_arena *arena, struct base_read *partition, bool *has_partition,
                       struct base_read *range, bool *has_range)
{
    BASE_ASSERT(pkey.len >= 8);
    *has_partition = *has_range = false;
    if (ckey.len) {
        uint8_t *key = base_arena_alloc_aligned(arena, ckey.len, 1);
        if (!key)
            return BASE_E_NOMEM;
        *partition = *cmd;
        partition->start_pkey = (struct base_slice){0};
        partition->pkey = pkey;
        int rc = narrow(cmd, closing_key(ckey, cmd->reversed, key), arena, &partition->slices);
        if (rc != BASE_OK)
            return rc;
        *has_partition = partition->slices.count > 0;
    }
    if (cmd->pkey.len)
        return BASE_OK;
    int rc = rest_of_range(cmd, pkey, arena, range);
    *has_range = rc == BASE_OK && range->token_after < range->token_upto;
    return rc;
}
