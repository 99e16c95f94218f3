/* Encoding, decoding and validation of mutations (docs/formats/mutation.md).
 *
 * Decoding checks all lengths once, so iterating over a decoded mutation's ranges and rows fails
 * only on corruption. The contents of rows are validated by model_mutation_check(). */
#include "model/row/mutation.h"

#include <stdlib.h>

#include "base/arena.h"
#include "model/row/merge.h"
#include "model/type/key.h"

#define MUTATION_FLAGS_KNOWN                                                                       \
    (MODEL_MUTATION_PARTITION_DELETION | MODEL_MUTATION_STATIC | MODEL_MUTATION_RANGES |           \
     MODEL_MUTATION_ROWS | MODEL_MUTATION_EPOCH)

bool model_mutation_next_range(struct base_reader *ranges, struct model_range_deletion *out)
{
    struct model_range_deletion range;
    *out = (struct model_range_deletion){.deletion = MODEL_DELETION_NONE};
    if (!base_get_bytes(ranges, &range.lo) || !base_get_bytes(ranges, &range.hi) ||
        !model_deletion_get(ranges, &range.deletion))
        return false;
    *out = range;
    return true;
}

bool model_mutation_next_row(struct base_reader *rows, struct base_slice *ckey,
                             struct base_slice *row)
{
    if (base_get_bytes(rows, ckey) && base_get_bytes(rows, row))
        return true;
    *ckey = *row = (struct base_slice){0};
    return false;
}

/* Decodes into the empty mutation `m`, which may be partly filled after a failure. */
/* This is not inlined, so that a short mutation needs no stack frame. */
__attribute__((noinline)) static bool decode_mutation(struct base_reader *in,
                                                      struct model_mutation *m)
{
    struct base_slice id;
    uint8_t flags;
    if (!base_get_raw(in, 16, &id) || !base_get_bytes(in, &m->pkey) || m->pkey.len == 0 ||
        !base_get_u8(in, &flags) || (flags & ~MUTATION_FLAGS_KNOWN))
        return false;
    memcpy(m->table_id.bytes, id.data, 16);

    if ((flags & MODEL_MUTATION_EPOCH) && (!base_get_varint(in, &m->epoch) || m->epoch == 0))
        return false;
    if ((flags & MODEL_MUTATION_PARTITION_DELETION) && !model_deletion_get(in, &m->deletion))
        return false;
    if ((flags & MODEL_MUTATION_STATIC) &&
        (!base_get_bytes(in, &m->static_row) || m->static_row.len == 0))
        return false;

    /* Ranges and rows are only traversed here, to find where they end. */
    if (flags & MODEL_MUTATION_RANGES) {
        if (!base_get_varint(in, &m->range_count) || m->range_count == 0)
            return false;
        m->ranges.next = in->next;
        struct model_range_deletion range;
        for (uint64_t i = 0; i < m->range_count; i++) {
            if (!model_mutation_next_range(in, &range))
                return false;
        }
        m->ranges.end = in->next;
    }

    if (flags & MODEL_MUTATION_ROWS) {
        if (!base_get_varint(in, &m->row_count) || m->row_count == 0)
            return false;
        m->rows.next = in->next;
        struct base_slice ckey, row;
        for (uint64_t i = 0; i < m->row_count; i++) {
            if (!base_get_bytes(in, &ckey) || !base_get_bytes(in, &row))
                return false;
        }
        m->rows.end = in->next;
    }
    return true;
}

/* Decodes the usual mutation, which has only one row, and whose lengths fit in one byte each. A
 * commit decodes each mutation several times. Returns false, having changed nothing, for others. */
static bool decode_short_mutation(struct base_reader *in, struct model_mutation *m)
{
    const uint8_t *p = in->next;
    const size_t len = base_reader_left(in), id_len = sizeof m->table_id.bytes;
    if (len <= id_len || p[id_len] == 0 || p[id_len] > INT8_MAX)
        return false;

    const size_t flags_at = id_len + 1 + p[id_len], ckey_at = flags_at + 2;
    if (len <= ckey_at || p[flags_at] != MODEL_MUTATION_ROWS || p[flags_at + 1] != 1 ||
        p[ckey_at] > INT8_MAX)
        return false;

    const size_t row_at = ckey_at + 1 + p[ckey_at];
    if (len <= row_at || p[row_at] > INT8_MAX || len <= row_at + p[row_at])
        return false;

    memcpy(m->table_id.bytes, p, id_len);
    m->pkey = base_slice(p + id_len + 1, p[id_len]);
    m->row_count = 1;
    m->rows = (struct base_reader){p + ckey_at, p + row_at + 1 + p[row_at]};
    in->next = m->rows.end;
    return true;
}

bool model_mutation_decode(struct base_reader *in, struct model_mutation *out)
{
    static const struct model_mutation empty = {.deletion.ts = MODEL_TS_NONE};
    *out = empty;
    if (BASE_LIKELY(decode_short_mutation(in, out) || decode_mutation(in, out)))
        return true;
    *out = empty;
    return base_reader_fail(in);
}

bool model_mutation_check(const struct model_mutation *m)
{
    size_t end = m->pkey.len;
    if (end < 8 + 2 || m->pkey.data[end - 2] != 0x00 || m->pkey.data[end - 1] != 0x01)
        return false;

    if (m->static_row.len && !model_row_check_static(m->static_row))
        return false;

    struct base_reader in = m->ranges;
    for (uint64_t i = 0; i < m->range_count; i++) {
        struct model_range_deletion range;
        if (!model_mutation_next_range(&in, &range) || !model_ckey_is_valid(range.lo, false) ||
            !model_ckey_is_valid(range.hi, false) || base_slice_compare(range.lo, range.hi) >= 0)
            return false;
    }

    in = m->rows;
    struct base_slice last = {0};
    for (uint64_t i = 0; i < m->row_count; i++) {
        struct base_slice ckey, row;
        if (!model_mutation_next_row(&in, &ckey, &row) || !model_ckey_is_valid(ckey, true) ||
            !model_row_check(row) || base_slice_compare(last, ckey) >= 0)
            return false;
        last = ckey;
    }
    return true;
}

int model_mutation_put_row(struct base_buf *out, struct base_uuid table_id, struct base_slice pkey,
                           struct base_slice ckey, struct base_slice row)
{
    BASE_ASSERT(pkey.len > 0);
    BASE_ASSERT(row.len >= MODEL_ROW_HEAD_LEN);
    BASE_TRY(
        base_buf_reserve(out, 16 + 2 + 3 * BASE_VARINT_LEN_MAX + pkey.len + ckey.len + row.len));
    uint8_t *p = out->data + out->len;
    memcpy(p, table_id.bytes, 16);
    p = base_put_bytes(p + 16, pkey);
    *p++ = MODEL_MUTATION_ROWS;
    *p++ = 1;
    p = base_put_bytes(p, ckey);
    p = base_put_bytes(p, row);
    out->len = (size_t)(p - out->data);
    return BASE_OK;
}

/* Returns an upper bound on the encoded size, so that model_mutation_put() can fail before
 * writing. */
static size_t max_encoded_size(struct base_slice pkey, struct base_slice static_row,
                               const struct model_range_deletion *ranges, size_t range_count,
                               const struct model_mutation_row_part *rows, size_t row_count)
{
    size_t need = 16 + 1 + 6 * BASE_VARINT_LEN_MAX + pkey.len + static_row.len;
    for (size_t i = 0; i < range_count; i++)
        need += 4 * BASE_VARINT_LEN_MAX + ranges[i].lo.len + ranges[i].hi.len;
    for (size_t i = 0; i < row_count; i++)
        need += 2 * BASE_VARINT_LEN_MAX + rows[i].ckey.len + rows[i].row.len;
    return need;
}

int model_mutation_put(struct base_buf *out, struct base_uuid table_id, struct base_slice pkey,
                       struct model_deletion deletion, struct base_slice static_row,
                       const struct model_range_deletion *ranges, size_t range_count,
                       const struct model_mutation_row_part *rows, size_t row_count)
{
    BASE_ASSERT(pkey.len > 0);

    BASE_TRY(base_buf_reserve(
        out, max_encoded_size(pkey, static_row, ranges, range_count, rows, row_count)));

    uint8_t *p = out->data + out->len;
    memcpy(p, table_id.bytes, 16);
    p = base_put_bytes(p + 16, pkey);
    *p++ = (uint8_t)((model_deletion_is_none(deletion) ? 0 : MODEL_MUTATION_PARTITION_DELETION) |
                     (static_row.len ? MODEL_MUTATION_STATIC : 0) |
                     (range_count ? MODEL_MUTATION_RANGES : 0) |
                     (row_count ? MODEL_MUTATION_ROWS : 0));

    if (!model_deletion_is_none(deletion))
        p = model_deletion_put(p, deletion);
    if (static_row.len)
        p = base_put_bytes(p, static_row);

    if (range_count)
        p = base_put_varint(p, range_count);
    for (size_t i = 0; i < range_count; i++) {
        p = base_put_bytes(p, ranges[i].lo);
        p = base_put_bytes(p, ranges[i].hi);
        p = model_deletion_put(p, ranges[i].deletion);
    }

    if (row_count)
        p = base_put_varint(p, row_count);
    for (size_t i = 0; i < row_count; i++) {
        BASE_ASSERT(i == 0 || base_slice_compare(rows[i - 1].ckey, rows[i].ckey) < 0);
        p = base_put_bytes(p, rows[i].ckey);
        p = base_put_bytes(p, rows[i].row);
    }

    out->len = (size_t)(p - out->data);
    return BASE_OK;
}

int model_mutations_put_with_epoch(struct base_buf *out, struct base_slice mutations,
                                   uint64_t epoch)
{
    struct base_reader in = base_reader(mutations);
    if (epoch == 0) /* a peer may send 0, but no table exists at that epoch */
        return BASE_E_CORRUPT;

    while (base_reader_left(&in) > 0) {
        const uint8_t *start = in.next;
        struct model_mutation m;
        if (!model_mutation_decode(&in, &m))
            return BASE_E_CORRUPT;

        BASE_TRY(base_buf_reserve(out, (size_t)(in.next - start) + BASE_VARINT_LEN_MAX));

        /* The flags follow the partition key, and the epoch is inserted after them. */
        const uint8_t *flags = m.pkey.data + m.pkey.len;
        const size_t head_len = (size_t)(flags - start), tail_len = (size_t)(in.next - flags) - 1;
        uint8_t *p = out->data + out->len;
        memcpy(p, start, head_len);
        p += head_len;
        *p++ = *flags | MODEL_MUTATION_EPOCH;
        if (m.epoch == 0)
            p = base_put_varint(p, epoch);
        memcpy(p, flags + 1, tail_len);
        out->len = (size_t)(p + tail_len - out->data);
    }
    return BASE_OK;
}

bool model_mutation_get_timestamp_range(const struct model_mutation *m, int64_t *oldest,
                                        int64_t *newest)
{
    struct model_row_stats stats = MODEL_ROW_STATS_INIT;
    struct base_reader ranges = m->ranges, rows = m->rows;
    struct model_range_deletion range = {.deletion = m->deletion};
    bool ok = !m->static_row.len || model_row_stats(m->static_row, &stats);

    *oldest = INT64_MAX;
    *newest = MODEL_TS_NONE;
    for (uint64_t i = 0; ok; i++) { /* the partition deletion first, then the ranges */
        if (!model_deletion_is_none(range.deletion)) {
            *oldest = range.deletion.ts < *oldest ? range.deletion.ts : *oldest;
            *newest = range.deletion.ts > *newest ? range.deletion.ts : *newest;
        }
        if (i == m->range_count)
            break;
        ok = model_mutation_next_range(&ranges, &range);
    }

    for (uint64_t i = 0; i < m->row_count && ok; i++) {
        struct base_slice ckey, row;
        ok = model_mutation_next_row(&rows, &ckey, &row) && model_row_stats(row, &stats);
    }

    *oldest = stats.ts_min < *oldest ? stats.ts_min : *oldest;
    *newest = stats.ts_max > *newest ? stats.ts_max : *newest;
    return ok;
}

/* Merging mutations. */

int model_mutation_compare_row_parts(const void *a, const void *b)
{
    const struct model_mutation_row_part *x = a, *y = b;
    return base_slice_compare(x->ckey, y->ckey);
}

int model_mutation_list_parts(const struct model_mutation *all, size_t count,
                              struct base_arena *arena, struct model_mutation_parts *out)
{
    *out = (struct model_mutation_parts){.deletion = MODEL_DELETION_NONE};
    for (size_t i = 0; i < count; i++) {
        out->deletion = model_deletion_max(out->deletion, all[i].deletion);
        out->range_count += all[i].range_count;
        out->row_count += all[i].row_count;
    }

    out->ranges = base_arena_alloc(arena, (out->range_count + 1) * sizeof *out->ranges);
    out->rows = base_arena_alloc(arena, (out->row_count + 1) * sizeof *out->rows);
    if (!out->ranges || !out->rows)
        return BASE_E_NOMEM;

    for (size_t i = 0, r = 0, n = 0; i < count; i++) {
        struct base_reader ranges = all[i].ranges, rows = all[i].rows;
        for (uint64_t k = 0; k < all[i].range_count; k++)
            if (!model_mutation_next_range(&ranges, &out->ranges[r++]))
                return BASE_E_CORRUPT;
        for (uint64_t k = 0; k < all[i].row_count; k++, n++)
            if (!model_mutation_next_row(&rows, &out->rows[n].ckey, &out->rows[n].row))
                return BASE_E_CORRUPT;
    }

    bool is_sorted = true;
    for (size_t n = 1; is_sorted && n < out->row_count; n++)
        is_sorted = model_mutation_compare_row_parts(&out->rows[n - 1], &out->rows[n]) <= 0;
    if (!is_sorted)
        qsort(out->rows, out->row_count, sizeof *out->rows, model_mutation_compare_row_parts);
    return BASE_OK;
}

int model_mutation_merge_rows(struct model_mutation_row_part *rows, size_t *count,
                              struct base_arena *arena)
{
    struct base_slice *versions = base_arena_alloc(arena, (*count + 1) * sizeof *versions);
    size_t kept = 0;
    int rc = versions ? BASE_OK : BASE_E_NOMEM;

    for (size_t i = 0, n; rc == BASE_OK && i < *count; i += n) {
        struct base_buf merged;
        for (n = 0; i + n < *count && base_slice_equal(rows[i].ckey, rows[i + n].ckey); n++)
            versions[n] = rows[i + n].row;
        rows[kept] = rows[i];

        if (n > 1) {
            base_buf_init_in_arena(&merged, arena, SIZE_MAX / 2);
            rc = model_row_merge(versions, n, MODEL_DELETION_NONE, &merged);
            rows[kept].row = base_buf_view(&merged);
        }
        kept += rows[kept].row.len > 0;
    }
    *count = kept;
    return rc;
}

int model_mutation_put_merged(struct base_buf *out, const struct model_mutation *all, size_t count,
                              struct base_arena *arena)
{
    struct model_mutation_parts parts;
    size_t static_count = 0;
    BASE_ASSERT(count > 0);
    BASE_TRY(model_mutation_list_parts(all, count, arena, &parts));
    struct model_mutation_row_part *statics = base_arena_zalloc(arena, count * sizeof *statics);
    if (!statics)
        return BASE_E_NOMEM;
    for (size_t i = 0; i < count; i++)
        if (all[i].static_row.len)
            statics[static_count++].row = all[i].static_row;
    BASE_TRY(model_mutation_merge_rows(statics, &static_count, arena));
    BASE_ASSERT(static_count <= 1);
    BASE_TRY(model_mutation_merge_rows(parts.rows, &parts.row_count, arena));
    return model_mutation_put(out, all->table_id, all->pkey, parts.deletion, statics->row,
                              parts.ranges, parts.range_count, parts.rows, parts.row_count);
}

/* Splitting a mutation. */

struct splitter {
    const struct model_mutation *whole;
    size_t size_bytes;
    int (*emit)(void *ctx, struct base_slice mutation);
    void *ctx;
    int emit_rc;
    struct base_buf row, mutation;
};

static int emit_mutation(struct splitter *s)
{
    return s->emit_rc = s->emit(s->ctx, base_buf_view(&s->mutation));
}

static int emit_deletions(struct splitter *s)
{
    const struct model_mutation *m = s->whole;
    struct base_reader in = m->ranges;
    if (!m->range_count && model_deletion_is_none(m->deletion))
        return BASE_OK;
    struct model_range_deletion *ranges = calloc((size_t)m->range_count + 1, sizeof *ranges);
    int rc = ranges ? BASE_OK : BASE_E_NOMEM;
    for (size_t i = 0; rc == BASE_OK && i < m->range_count; i++)
        rc = model_mutation_next_range(&in, &ranges[i]) ? BASE_OK : BASE_E_CORRUPT;
    if (rc == BASE_OK)
        rc = model_mutation_put(&s->mutation, m->table_id, m->pkey, m->deletion,
                                (struct base_slice){0}, ranges, (size_t)m->range_count, NULL, 0);
    free(ranges);
    return rc == BASE_OK ? emit_mutation(s) : rc;
}

/* Emits s->row under `ckey`, which is empty for the static row. */
static int emit_part(struct splitter *s, struct base_slice ckey)
{
    const struct model_mutation *m = s->whole;
    const struct base_slice row = base_buf_view(&s->row);
    base_buf_reset(&s->mutation);
    BASE_TRY(ckey.len ? model_mutation_put_row(&s->mutation, m->table_id, m->pkey, ckey, row)
                      : model_mutation_put(&s->mutation, m->table_id, m->pkey, MODEL_DELETION_NONE,
                                           row, NULL, 0, NULL, 0));
    return emit_mutation(s);
}

/* Begins a part of `row` in s->row. Only the first part has the liveness and the deletion. Every
 * part has the original clustering values, because a merge takes them from the newest version. */
static int begin_part(struct splitter *s, const struct model_row *row, bool is_first,
                      const struct model_cell *first_cell, struct model_row_builder *b)
{
    base_buf_reset(&s->row);
    if (is_first)
        return model_row_begin_like(b, &s->row, row);
    BASE_TRY(model_row_begin(b, &s->row, first_cell->ts));
    return model_row_put_originals(b, row->originals);
}

static int emit_row(struct splitter *s, struct base_slice ckey, struct base_slice encoded)
{
    struct model_row row;
    struct model_row_builder b;
    struct model_cell cell;
    if (!model_row_check(encoded) || !model_row_decode(encoded, &row))
        return BASE_E_CORRUPT;

    struct model_cells cells = model_cells_begin(&row);
    bool has_cell = model_cells_next(&cells, &cell) > 0;

    /* Each part takes at least one cell, and then as many as fit. */
    for (bool is_first = true; is_first || has_cell; is_first = false) {
        BASE_TRY(begin_part(s, &row, is_first, &cell, &b));

        while (has_cell) {
            const size_t used = s->row.len - b.cells_at;
            if (used &&
                used + cell.path.len + cell.path_original.len + cell.value.len > s->size_bytes)
                break;
            BASE_TRY(model_row_put_cell(&b, &cell));
            has_cell = model_cells_next(&cells, &cell) > 0;
        }

        model_row_end(&b);
        BASE_TRY(emit_part(s, ckey));
    }
    return BASE_OK;
}

int model_mutation_split(const struct model_mutation *m, size_t size_bytes,
                         int (*emit)(void *ctx, struct base_slice mutation), void *ctx,
                         struct base_err *err)
{
    struct splitter s = {.whole = m, .size_bytes = size_bytes, .emit = emit, .ctx = ctx};
    struct base_reader rows = m->rows;
    struct base_slice ckey = {0}, row;
    base_buf_init(&s.row, SIZE_MAX / 2);
    base_buf_init(&s.mutation, SIZE_MAX / 2);
    int rc = emit_deletions(&s);
    if (rc == BASE_OK && m->static_row.len)
        rc = emit_row(&s, ckey, m->static_row);
    for (uint64_t i = 0; rc == BASE_OK && i < m->row_count; i++)
        rc = model_mutation_next_row(&rows, &ckey, &row) ? emit_row(&s, ckey, row) : BASE_E_CORRUPT;
    base_buf_fini(&s.row);
    base_buf_fini(&s.mutation);
    return rc == s.emit_rc ? rc : base_err_explain(err, rc, "split a row");
}
