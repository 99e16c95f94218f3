/* Row decoding, validation and statistics. row_build.c encodes rows and reconcile.c merges them.
 *
 * Invariants:
 *  1. No input causes a read past the end of the encoded bytes.
 *  2. A timestamp is row_ts minus a zigzag delta, modulo 2^64, so every pair of timestamps has a
 *     delta. MODEL_TS_NONE is never the timestamp of existing data.
 *  3. A row that model_row_check() accepts decodes completely and merges without CORRUPT. */
#include "model/row/row.h"

#define ROW_FLAGS_KNOWN                                                                            \
    (MODEL_ROW_LIVENESS | MODEL_ROW_LIVENESS_TTL | MODEL_ROW_DELETION | MODEL_ROW_ORIGINALS |      \
     MODEL_ROW_MORTAL | MODEL_ROW_OWN_TS | MODEL_ROW_LATER)

static bool get_ts(struct base_reader *in, int64_t row_ts, int64_t *ts)
{
    uint64_t delta;
    if (!base_get_varint(in, &delta))
        return false;
    *ts = (int64_t)((uint64_t)row_ts - (uint64_t)base_unzigzag(delta));
    return true;
}

/* The length of the varint of every time since 1978. */
enum { SECONDS_LEN = 5 };

/* Returns the value of a varint of SECONDS_LEN bytes, or more than MODEL_EXPIRES_MAX if the varint
 * at `p` has another length. */
static inline uint64_t get_usual_seconds(const uint8_t *p)
{
    const uint32_t low = base_get_le32(p);
    if ((low & 0x80808080) != 0x80808080)
        return UINT64_MAX;
    return (low & 0x7f) | (low >> 1 & 0x3f80) | (low >> 2 & 0x1fc000) | (low >> 3 & 0xfe00000) |
           (uint64_t)p[4] << 28;
}

/* Returns true, and sets *out, if the row is only a deletion and has its usual encoding. A DELETE
 * leaves many such rows, and each is decoded several times by its commit, flush and compaction. */
static inline bool decode_tombstone(struct base_slice encoded, struct model_deletion *out)
{
    if (encoded.len != MODEL_ROW_HEAD_LEN + 1 + SECONDS_LEN ||
        encoded.data[0] != MODEL_ROW_DELETION || encoded.data[MODEL_ROW_HEAD_LEN] != 0)
        return false;

    const uint64_t local_s = get_usual_seconds(encoded.data + MODEL_ROW_HEAD_LEN + 1);
    *out = (struct model_deletion){(int64_t)base_get_le64(encoded.data + 1), (int64_t)local_s};
    return out->ts != MODEL_TS_NONE && local_s <= (uint64_t)MODEL_EXPIRES_MAX;
}

static inline bool get_seconds(struct base_reader *in, int64_t *seconds)
{
    uint64_t v = base_reader_left(in) >= SECONDS_LEN ? get_usual_seconds(in->next) : UINT64_MAX;
    if (BASE_LIKELY(v <= (uint64_t)MODEL_EXPIRES_MAX)) {
        in->next += SECONDS_LEN;
        *seconds = (int64_t)v;
        return true;
    }

    bool ok = base_get_varint(in, &v) && v <= (uint64_t)MODEL_EXPIRES_MAX;
    *seconds = ok ? (int64_t)v : 0;
    return ok;
}

static bool get_ttl(struct base_reader *in, int32_t *ttl)
{
    uint64_t v;
    bool ok = base_get_varint(in, &v) && v >= 1 && v <= MODEL_TTL_MAX;
    *ttl = ok ? (int32_t)v : 0;
    return ok;
}

/* Decodes into the empty row `r`, which may be partly filled after a failure. This is not
 * inlined, so that a tombstone needs no stack frame. */
__attribute__((noinline)) static bool decode_row(struct base_slice encoded, struct model_row *r)
{
    if (encoded.len < MODEL_ROW_HEAD_LEN)
        return false;

    struct base_reader in = base_reader(encoded);
    in.next += MODEL_ROW_HEAD_LEN;
    r->flags = encoded.data[0];
    r->row_ts = (int64_t)base_get_le64(encoded.data + 1);
    if ((r->flags & ~ROW_FLAGS_KNOWN) || r->row_ts == MODEL_TS_NONE)
        return false;

    if (r->flags & MODEL_ROW_LIVENESS_TTL) {
        if (!(r->flags & MODEL_ROW_LIVENESS) || !get_ttl(&in, &r->ttl) ||
            !get_seconds(&in, &r->expires_s))
            return false;
    }
    if (r->flags & MODEL_ROW_DELETION) {
        if (!get_ts(&in, r->row_ts, &r->deletion.ts) || !get_seconds(&in, &r->deletion.local_s) ||
            r->deletion.ts == MODEL_TS_NONE)
            return false;
    }

    if (r->flags & MODEL_ROW_ORIGINALS) {
        if (!base_get_bytes(&in, &r->originals) || r->originals.len == 0)
            return false;
    }
    struct base_slice later;
    if ((r->flags & MODEL_ROW_LATER) && (!base_get_bytes(&in, &later) || later.len == 0))
        return false;

    r->cells = base_slice(in.next, base_reader_left(&in));
    return true;
}

bool model_row_decode_slow(struct base_slice encoded, struct model_row *row)
{
    static const struct model_row empty = {.deletion.ts = MODEL_TS_NONE};
    struct model_deletion deletion;
    *row = empty;
    if (decode_tombstone(encoded, &deletion)) {
        row->flags = MODEL_ROW_DELETION;
        row->row_ts = deletion.ts;
        row->deletion = deletion;
        row->cells.data = encoded.data + encoded.len;
        return true;
    }

    if (BASE_LIKELY(decode_row(encoded, row)))
        return true;
    *row = empty;
    return false;
}

/* Returns whether the flags are a valid combination. A cell is at most one of dead, expiring and
 * counter. A complex deletion has only its times. */
static bool are_cell_flags_valid(uint8_t flags)
{
    if (flags & MODEL_CELL_COMPLEX_DELETION)
        return !(flags & ~(MODEL_CELL_COMPLEX_DELETION | MODEL_CELL_OWN_TS));
    if ((flags & MODEL_CELL_PATH_ORIGINAL) && !(flags & MODEL_CELL_PATH))
        return false;
    uint8_t kind = flags & (MODEL_CELL_DEAD | MODEL_CELL_EXPIRING | MODEL_CELL_COUNTER);
    if (kind & (kind - 1))
        return false;
    return !(flags & MODEL_CELL_EMPTY) || !(flags & (MODEL_CELL_DEAD | MODEL_CELL_COUNTER));
}

int model_cells_next_slow(struct model_cells *it, struct model_cell *cell)
{
    struct base_reader *in = &it->reader;
    *cell = (struct model_cell){0};
    if (base_reader_left(in) == 0)
        return 0;

    /* The cell is filled in place, because copying a struct just after writing it stalls. */
    cell->ts = it->row_ts;
    uint64_t delta;
    if (!base_get_varint(in, &delta) || delta > UINT32_MAX - it->column ||
        !base_get_u8(in, &cell->flags) || !are_cell_flags_valid(cell->flags))
        goto corrupt;
    it->column += (uint32_t)delta;
    cell->column = it->column;

    if ((cell->flags & MODEL_CELL_OWN_TS) &&
        (!get_ts(in, it->row_ts, &cell->ts) || cell->ts == MODEL_TS_NONE))
        goto corrupt;
    if ((cell->flags & MODEL_CELL_EXPIRING) && !get_ttl(in, &cell->ttl))
        goto corrupt;
    if ((cell->flags & (MODEL_CELL_DEAD | MODEL_CELL_EXPIRING | MODEL_CELL_COMPLEX_DELETION)) &&
        !get_seconds(in, &cell->local_s))
        goto corrupt;

    if ((cell->flags & MODEL_CELL_PATH) &&
        (!base_get_bytes(in, &cell->path) || cell->path.len == 0))
        goto corrupt;
    if ((cell->flags & MODEL_CELL_PATH_ORIGINAL) &&
        (!base_get_bytes(in, &cell->path_original) || cell->path_original.len == 0))
        goto corrupt;
    if (!(cell->flags & (MODEL_CELL_DEAD | MODEL_CELL_COMPLEX_DELETION | MODEL_CELL_EMPTY)) &&
        !base_get_bytes(in, &cell->value))
        goto corrupt;
    return 1;

corrupt:
    *cell = (struct model_cell){0};
    base_reader_fail(in);
    return -1;
}

bool model_row_check(struct base_slice encoded)
{
    struct model_row row;
    if (!model_row_decode(encoded, &row) || model_row_is_empty(&row))
        return false;

    struct model_cells it = model_cells_begin(&row);
    struct model_cell cell, last = {0};
    uint8_t flags = 0;
    int more;
    for (bool first = true; (more = model_cells_next(&it, &cell)) > 0; first = false) {
        if (!first && model_cell_order(&last, &cell) >= 0)
            return false;

        bool has_value =
            !(cell.flags & (MODEL_CELL_DEAD | MODEL_CELL_COMPLEX_DELETION | MODEL_CELL_EMPTY));
        if (has_value && cell.value.len == 0 && !(cell.flags & MODEL_CELL_COUNTER))
            return false; /* the canonical encoding of an empty value is the EMPTY flag */
        int64_t total;
        if ((cell.flags & MODEL_CELL_COUNTER) && !model_counter_total(cell.value, &total))
            return false;

        if (cell.flags & (MODEL_CELL_DEAD | MODEL_CELL_EXPIRING | MODEL_CELL_COMPLEX_DELETION))
            flags |= MODEL_ROW_MORTAL;
        if (cell.flags & MODEL_CELL_OWN_TS)
            flags |= MODEL_ROW_OWN_TS;
        last = cell;
    }

    /* The row's summary flags must agree with its cells. */
    return more == 0 && flags == (row.flags & (MODEL_ROW_MORTAL | MODEL_ROW_OWN_TS));
}

static void record_timestamp(struct model_row_stats *stats, int64_t ts)
{
    if (ts < stats->ts_min)
        stats->ts_min = ts;
    if (ts > stats->ts_max)
        stats->ts_max = ts;
}

static void record_local_time(struct model_row_stats *stats, int64_t local_s)
{
    if (local_s < stats->local_s_min)
        stats->local_s_min = local_s;
    if (local_s > stats->local_s_max)
        stats->local_s_max = local_s;
}

static void record_ttl(struct model_row_stats *stats, int32_t ttl, int64_t expires_s)
{
    if (ttl > stats->ttl_max)
        stats->ttl_max = ttl;
    stats->expiring_count++;
    record_local_time(stats, expires_s);
}

bool model_row_stats(struct base_slice encoded, struct model_row_stats *stats)
{
    struct model_row row;
    if (!model_row_decode(encoded, &row))
        return false;

    if (row.flags & MODEL_ROW_LIVENESS)
        record_timestamp(stats, row.row_ts);
    if (row.flags & MODEL_ROW_LIVENESS_TTL)
        record_ttl(stats, row.ttl, row.expires_s);
    else if (row.flags & MODEL_ROW_LIVENESS)
        stats->permanent_count++;
    if (row.flags & MODEL_ROW_DELETION) {
        record_timestamp(stats, row.deletion.ts);
        record_local_time(stats, row.deletion.local_s);
        stats->tombstone_count++;
    }

    /* Plain cells share the row's timestamp, so they only need to be counted. */
    struct model_cells it = model_cells_begin(&row);
    uint32_t plain_count = 0;
    for (struct base_slice value; model_cells_next_plain(&it, &value);)
        plain_count++;
    if (plain_count > 0)
        record_timestamp(stats, row.row_ts);
    stats->cell_count += plain_count;
    stats->permanent_count += plain_count;

    while (base_reader_left(&it.reader)) {
        struct model_cell cell;
        if (model_cells_next(&it, &cell) <= 0)
            return false;
        record_timestamp(stats, cell.ts);
        if (cell.flags & MODEL_CELL_EXPIRING)
            record_ttl(stats, cell.ttl, cell.local_s);
        if (!model_cell_is_live(&cell)) {
            record_local_time(stats, cell.local_s);
            stats->tombstone_count++;
        } else if (!(cell.flags & MODEL_CELL_EXPIRING)) {
            stats->permanent_count++;
        }

        if (!(cell.flags & MODEL_CELL_COMPLEX_DELETION))
            stats->cell_count++;
    }
    return true;
}
