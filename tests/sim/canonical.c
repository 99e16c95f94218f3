/* Canonical encoding of a live row, so that the store's and the model's results can be compared as
 * bytes, and conversion of a write to the store's encoding. The model uses this file only to encode
 * its results, not to compute them. */
#include <inttypes.h>
#include <stdio.h>

#include "tests/sim/model.h"

#include "model/row/mutation.h"

static void put_number(struct base_buf *out, int64_t v)
{
    int rc = base_buf_put_le64(out, (uint64_t)v);
    BASE_ASSERT(rc == BASE_OK);
}

static void put_bytes(struct base_buf *out, struct base_slice s)
{
    put_number(out, (int64_t)s.len);
    int rc = base_buf_put_slice(out, s);
    BASE_ASSERT(rc == BASE_OK);
}

void canonical_put_live(struct base_buf *out, int64_t ts, int32_t ttl, int64_t expires_s)
{
    put_number(out, ts);
    put_number(out, ttl);
    put_number(out, expires_s);
}

void canonical_put_cell(struct base_buf *out, const struct w_cell *c)
{
    put_number(out, c->column);
    canonical_put_live(out, c->ts, c->kind == CELL_EXPIRING ? c->ttl : 0,
                       c->kind == CELL_EXPIRING ? c->local_s : 0);
    put_bytes(out, c->path);
    put_bytes(out, c->value);
}

/* Views. */

void view_init(struct view *view)
{
    *view = (struct view){0};
    base_buf_init(&view->bytes, SIZE_MAX);
}

void view_fini(struct view *view)
{
    base_buf_fini(&view->bytes);
    free(view->entries);
}

void view_reset(struct view *view)
{
    base_buf_reset(&view->bytes);
    view->count = 0;
}

bool canonical_row(struct base_slice encoded, int64_t now_s, struct base_buf *out)
{
    struct model_row row;
    if (!model_row_decode(encoded, &row))
        return false;
    bool live = row.flags & MODEL_ROW_LIVENESS, ttl = row.flags & MODEL_ROW_LIVENESS_TTL;
    if (!model_deletion_is_none(row.deletion) || (ttl && row.expires_s <= now_s))
        return false;
    canonical_put_live(out, live ? row.row_ts : MODEL_TS_NONE, ttl ? row.ttl : 0,
                       ttl ? row.expires_s : 0);
    struct model_cells it = model_cells_begin(&row);
    struct model_cell cell;
    int more;
    while ((more = model_cells_next(&it, &cell)) == 1) {
        bool expiring = cell.flags & MODEL_CELL_EXPIRING;
        if (cell.flags & (MODEL_CELL_DEAD | MODEL_CELL_COMPLEX_DELETION) ||
            (expiring && cell.local_s <= now_s))
            return false;
        canonical_put_cell(out, &(struct w_cell){cell.column, expiring ? CELL_EXPIRING : CELL_LIVE,
                                                 cell.ts, cell.ttl, cell.local_s, cell.path,
                                                 cell.value});
    }
    return more == 0;
}

static int64_t get_number(struct base_reader *in)
{
    uint64_t v = 0;
    return base_get_u64le(in, &v) ? (int64_t)v : 0;
}

static struct base_slice get_bytes(struct base_reader *in)
{
    struct base_slice s = {0};
    return base_get_raw(in, (size_t)get_number(in), &s) ? s : (struct base_slice){0};
}

/* Reads a timestamp, a TTL and an expiry time from each row, and returns true if they are equal. */
static bool match_times(struct base_reader *a, struct base_reader *b)
{
    bool is_equal = true;
    for (int i = 0; i < 3; i++)
        is_equal &= get_number(a) == get_number(b);
    return is_equal;
}

bool canonical_match_projected(struct base_slice expected, struct base_slice got, uint32_t column,
                               uint64_t *omitted)
{
    struct base_reader a = base_reader(expected), b = base_reader(got);
    bool is_equal = match_times(&a, &b);
    while (is_equal && base_reader_left(&a) && base_reader_left(&b)) {
        const int64_t id = get_number(&a);
        is_equal = id == get_number(&b) && match_times(&a, &b) &&
                   base_slice_equal(get_bytes(&a), get_bytes(&b));
        const struct base_slice whole = get_bytes(&a), value = get_bytes(&b);
        if (id != column && whole.len > 0 && value.len == 0)
            ++*omitted;
        else
            is_equal &= base_slice_equal(whole, value);
    }
    return is_equal && !base_reader_left(&a) && !base_reader_left(&b);
}

static void print_bytes(FILE *out, struct base_reader *in)
{
    struct base_slice s;
    size_t len = (size_t)get_number(in);
    if (!base_get_raw(in, len, &s))
        return;
    for (size_t i = 0; i < s.len && i < 24; i++)
        fprintf(out, "%02x", s.data[i]);
    if (s.len > 24)
        fprintf(out, "… (%zu bytes)", s.len);
}

void canonical_print(FILE *out, struct base_slice canonical)
{
    struct base_reader in = base_reader(canonical);
    int64_t ts = get_number(&in), ttl = get_number(&in), expires = get_number(&in);
    if (ts == MODEL_TS_NONE)
        fprintf(out, "    no liveness\n");
    else
        fprintf(out, "    live ts %" PRId64 " ttl %" PRId64 " expires %" PRId64 "\n", ts, ttl,
                expires);
    while (base_reader_left(&in)) {
        int64_t column = get_number(&in);
        ts = get_number(&in), ttl = get_number(&in), expires = get_number(&in);
        fprintf(out,
                "    column %" PRId64 " ts %" PRId64 " ttl %" PRId64 " expires %" PRId64 " path ",
                column, ts, ttl, expires);
        print_bytes(out, &in);
        fprintf(out, " value ");
        print_bytes(out, &in);
        fprintf(out, "\n");
    }
}

/* The store's encoding. */

static void row_encode(const struct w_row *row, struct base_buf *out)
{
    struct model_row_builder b;
    int64_t row_ts = row->live_ts != MODEL_TS_NONE ? row->live_ts
                     : row->cell_count             ? row->cells[0].ts
                                                   : row->deletion.ts;
    int rc = model_row_begin(&b, out, row_ts);
    if (!rc && row->live_ts != MODEL_TS_NONE)
        rc = model_row_put_liveness(&b, row->live_ttl, row->live_expires_s);
    if (!rc && !model_deletion_is_none(row->deletion))
        rc = model_row_put_deletion(&b, row->deletion);
    for (size_t i = 0; !rc && i < row->cell_count; i++) {
        static const uint8_t flags[] = {0, MODEL_CELL_EXPIRING, MODEL_CELL_DEAD,
                                        MODEL_CELL_COMPLEX_DELETION};
        const struct w_cell *c = &row->cells[i];
        rc = model_row_put_cell(&b, &(struct model_cell){.column = c->column,
                                                         .flags = flags[c->kind],
                                                         .ts = c->ts,
                                                         .ttl = c->ttl,
                                                         .local_s = c->local_s,
                                                         .path = c->path,
                                                         .value = c->value});
    }
    BASE_ASSERT(rc == BASE_OK);
    model_row_end(&b);
}

void w_mutation_encode(const struct w_mutation *m, struct base_buf *out)
{
    struct base_buf rows;
    base_buf_init(&rows, SIZE_MAX);
    size_t n = m->row_count, *ends = calloc(n + 1, sizeof *ends);
    struct model_mutation_row_part *parts = calloc(n + 1, sizeof *parts);
    BASE_ASSERT(ends && parts);
    if (m->static_row)
        row_encode(m->static_row, &rows);
    ends[0] = rows.len;
    for (size_t i = 0; i < n; i++) {
        row_encode(&m->rows[i], &rows);
        ends[i + 1] = rows.len;
    }
    for (size_t i = 0; i < n; i++)
        parts[i] = (struct model_mutation_row_part){
            m->rows[i].ckey, base_slice(rows.data + ends[i], ends[i + 1] - ends[i])};
    int rc =
        model_mutation_put(out, m->table_id, m->pkey, m->deletion, base_slice(rows.data, ends[0]),
                           m->ranges, m->range_count, parts, n);
    BASE_ASSERT(rc == BASE_OK);
    free(parts);
    free(ends);
    base_buf_fini(&rows);
}
