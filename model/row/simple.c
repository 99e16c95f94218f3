/* Recognizing and reading simple rows (simple.h).
 *
 * Most of the work of decoding a row with a TTL is in its times. The liveness and the cells of a
 * row, and often those of its neighbours, have the same TTL and expiry time, so the bytes of these
 * are first compared with the last ones that were decoded.
 *
 * A function that takes the position `p` returns the position after what it has read, or NULL if
 * the row is not simple. */
#include "model/row/simple.h"

#include "model/schema/table.h"

#define ALWAYS_INLINE static inline __attribute__((always_inline))

enum {
    ROW_FLAGS = MODEL_ROW_LIVENESS | MODEL_ROW_LIVENESS_TTL | MODEL_ROW_MORTAL | MODEL_ROW_OWN_TS,
    CELL_FLAGS = MODEL_CELL_EXPIRING | MODEL_CELL_OWN_TS | MODEL_CELL_EMPTY | MODEL_CELL_DEAD,
    TIMES_LEN_MAX = 10, /* a TTL and an expiry time */
};

/* The encoding of a TTL and an expiry time that is later than `now_s`. */
struct known_times {
    int64_t now_s;
    uint64_t head, head_mask; /* up to 8 of the first bytes */
    uint16_t tail;            /* the last two bytes */
    size_t len;
};
/* No bytes match the initial `head`, because its mask is 0. */
#define KNOWN_TIMES_INIT(time_s) ((struct known_times){.now_s = (time_s), .head = 1})

__attribute__((noinline)) static const uint8_t *decode_times(const uint8_t *p, const uint8_t *end,
                                                             struct known_times *known)
{
    struct base_reader in = {p, end};
    uint64_t ttl, expires_s;
    if (!base_get_varint(&in, &ttl) || ttl == 0 || ttl > MODEL_TTL_MAX ||
        !base_get_varint(&in, &expires_s) || expires_s > MODEL_EXPIRES_MAX ||
        (int64_t)expires_s <= known->now_s || in.next - p > TIMES_LEN_MAX)
        return NULL;
    if (end - p >= TIMES_LEN_MAX) {
        known->len = (size_t)(in.next - p);
        known->head_mask = known->len < 8 ? (UINT64_C(1) << 8 * known->len) - 1 : UINT64_MAX;
        known->head = base_get_le64(p) & known->head_mask;
        known->tail = base_get_le16(in.next - 2);
    }
    return in.next;
}

ALWAYS_INLINE const uint8_t *skip_times(const uint8_t *p, const uint8_t *end,
                                        struct known_times *known)
{
    if (BASE_LIKELY(end - p >= TIMES_LEN_MAX &&
                    (base_get_le64(p) & known->head_mask) == known->head &&
                    base_get_le16(p + known->len - 2) == known->tail))
        return p + known->len;
    return decode_times(p, end, known);
}

/* Reads the header of a row that has at least MODEL_ROW_HEAD_LEN bytes. */
ALWAYS_INLINE const uint8_t *skip_header(struct base_slice row, struct known_times *known)
{
    const uint8_t flags = row.data[0], *p = row.data + MODEL_ROW_HEAD_LEN;
    if (flags & MODEL_ROW_LIVENESS_TTL)
        p = flags & MODEL_ROW_LIVENESS ? skip_times(p, row.data + row.len, known) : NULL;
    if (BASE_LIKELY(!(flags & ~ROW_FLAGS)) || !p)
        return p;
    /* INSERT OR REPLACE writes a row deletion that is older than the rest of the row. */
    struct model_row header;
    if (flags & (MODEL_ROW_OWN_TS | MODEL_ROW_ORIGINALS | MODEL_ROW_LATER) ||
        !model_row_decode_slow(row, &header) || header.deletion.ts >= header.row_ts)
        return NULL;
    return row.data + row.len - header.cells.len;
}

struct cell {
    const uint8_t *end; /* NULL if the row is not simple */
    size_t len;         /* of the value, which precedes `end` */
};

__attribute__((noinline)) static struct cell read_unusual_cell(const uint8_t *p, const uint8_t *end,
                                                               struct known_times *known)
{
    const uint8_t flags = p[1];
    struct base_reader in = {p + 2, end};
    struct base_slice value = {0};
    uint64_t time;
    bool ok = !(flags & ~CELL_FLAGS);
    if (ok && flags & MODEL_CELL_OWN_TS)
        ok = base_get_varint(&in, &time);
    if (ok && flags & MODEL_CELL_EXPIRING)
        ok = (in.next = skip_times(in.next, end, known)) != NULL;
    if (ok && flags & MODEL_CELL_DEAD)
        ok = !(flags & (MODEL_CELL_EXPIRING | MODEL_CELL_EMPTY)) && base_get_varint(&in, &time);
    else if (ok && !(flags & MODEL_CELL_EMPTY))
        ok = base_get_bytes(&in, &value);
    return (struct cell){ok ? in.next : NULL, value.len};
}

/* Reads a cell that has the step to its column in p[0] and its flags in p[1]. */
ALWAYS_INLINE struct cell read_cell(const uint8_t *p, const uint8_t *end, struct known_times *known)
{
    const uint8_t *len = p[1] == MODEL_CELL_EXPIRING ? skip_times(p + 2, end, known)
                         : p[1] == 0                 ? p + 2
                                                     : NULL;
    if (BASE_LIKELY(len && len < end && *len < 0x80 && *len < end - len))
        return (struct cell){len + 1 + *len, *len};

    /* The NULL of an INSERT has only a deletion time, which has had five bytes since 1978. */
    if (p[1] == MODEL_CELL_DEAD && end - p >= 7 &&
        (base_get_le32(p + 2) & 0x80808080) == 0x80808080 && p[6] - 1u < 0x0f)
        return (struct cell){p + 7, 0};
    return read_unusual_cell(p, end, known);
}

static bool was_dropped(const struct model_purge *purge, uint32_t id)
{
    for (size_t i = 0; i < purge->drop_filter_count; i++)
        if (purge->drop_filters[i].id == id)
            return true;
    return false;
}

ALWAYS_INLINE bool is_simple(struct base_slice row, const struct model_purge *purge,
                             bool allows_dead_cells, struct known_times *known)
{
    if (row.len < MODEL_ROW_HEAD_LEN)
        return false;
    const uint8_t *p = skip_header(row, known), *const end = row.data + row.len;
    if (!(row.data[0] & MODEL_ROW_LIVENESS)) { /* only its cells keep the row alive */
        allows_dead_cells = false;
        if (p == end)
            return false;
    }
    for (uint32_t id = 0; p && end - p >= 2; p = read_cell(p, end, known).end) {
        id += p[0];
        if (p[0] == 0 || p[0] >= 0x80 || (p[1] & MODEL_CELL_DEAD && !allows_dead_cells) ||
            was_dropped(purge, id))
            return false;
    }
    return p == end;
}

bool model_simple_is_intact(struct base_slice row, const struct model_purge *purge)
{
    struct known_times known = KNOWN_TIMES_INIT(purge->now_s);
    return row.len && !(row.data[0] & MODEL_ROW_DELETION) && is_simple(row, purge, false, &known);
}

size_t model_simple_count(const struct model_keyed_row *rows, size_t count,
                          const struct model_batch_limits *limits)
{
    struct known_times known = KNOWN_TIMES_INIT(limits->purge->now_s);
    for (size_t i = 0; i < count; i++) {
        const struct base_slice row = rows[i].row;
        if (!is_simple(row, limits->purge, !limits->excludes_tombstones, &known) ||
            (int64_t)base_get_le64(row.data + 1) <= limits->deleted_ts ||
            (row.data[0] & MODEL_ROW_OWN_TS && limits->deleted_ts != MODEL_TS_NONE))
            return i;
    }
    return count;
}

ALWAYS_INLINE bool is_rejected(struct base_slice row, const struct model_rejected_rows *rejected,
                               struct known_times *known)
{
    if (row.len < MODEL_ROW_HEAD_LEN)
        return false;
    const uint8_t *p = skip_header(row, known), *const end = row.data + row.len;
    for (uint32_t id = 0; p && end - p >= 2 && p[0] < 0x80;) {
        if ((id += p[0]) > rejected->column)
            return true;
        const struct cell cell = read_cell(p, end, known);
        if (id == rejected->column && cell.end) {
            const struct base_slice value = {cell.end - cell.len, cell.len};
            bool holds;
            return p[1] & MODEL_CELL_DEAD ||
                   (rejected->test(rejected->ctx, value, &holds) == BASE_OK && !holds);
        }
        p = cell.end;
    }
    return p == end;
}

size_t model_simple_count_rejected(const struct model_keyed_row *rows, size_t count,
                                   const struct model_rejected_rows *rejected)
{
    struct known_times known = KNOWN_TIMES_INIT(INT64_MIN);
    size_t i = 0;
    while (i < count && is_rejected(rows[i].row, rejected, &known))
        i++;
    return i;
}

void model_simple_get_values(const struct model_keyed_row *rows, size_t count, uint32_t first_id,
                             uint32_t id_count, struct base_slice *out)
{
    struct known_times known = KNOWN_TIMES_INIT(INT64_MIN);
    memset(out, 0, id_count * count * sizeof *out);
    for (size_t i = 0; i < count; i++) {
        const struct base_slice row = rows[i].row;
        const uint8_t *p = skip_header(row, &known), *const end = row.data + row.len;
        for (uint32_t id = 0; p < end && (id += p[0]) < first_id + id_count;) {
            const struct cell cell = read_cell(p, end, &known);
            if (id >= first_id && !(p[1] & MODEL_CELL_DEAD))
                out[(id - first_id) * count + i] =
                    (struct base_slice){cell.end - cell.len, cell.len};
            p = cell.end;
        }
    }
}
