/* Row encoding. A row is a set of timestamped cells, with the same encoding in memory, on disk, in
 * the commit log and between nodes. It does not depend on the schema: columns are numeric ids and
 * cell paths are order-preserving bytes. docs/formats/row.md is the specification.
 *
 * A row consists of:
 *  - flags: u8
 *  - row_ts: le64; the timestamp of the liveness, or else of the first cell, or else of the
 *    deletion
 *  - if LIVENESS_TTL: ttl varint, expires_s varint
 *  - if DELETION: zigzag(row_ts - ts) varint, local deletion time varint
 *  - if ORIGINALS: varint length, bytes; holds each original clustering value as length, bytes
 *  - if LATER: varint length, bytes
 *  - cells up to the end, ascending by (column, complex deletion first, path)
 *
 * A cell consists of:
 *  - column: varint delta from the previous cell's column, or from 0 for the first cell
 *  - flags: u8
 *  - if OWN_TS: zigzag(row_ts - ts) varint
 *  - if EXPIRING: ttl varint
 *  - if DEAD, EXPIRING or COMPLEX_DELETION: local deletion time varint, in seconds
 *  - if PATH: varint length, path
 *  - if PATH_ORIGINAL: varint length, the element's original bytes
 *  - unless DEAD, COMPLEX_DELETION or EMPTY: varint length, value
 *
 * Timestamps are in microseconds since 1970 and may be negative. TTLs and *_s fields are in
 * seconds. */
#ifndef MODEL_ROW_ROW_H
#define MODEL_ROW_ROW_H

#include "base/bytes.h"

#define MODEL_TS_NONE INT64_MIN /* absent liveness or deletion */
/* for rows read without timestamps; older than all others */
#define MODEL_TS_UNKNOWN (INT64_MIN + 1)
#define MODEL_TTL_MAX 630720000 /* 20 years, as in Cassandra */
/* 2106-02-07; later expiry times are capped, as in Cassandra 5 */
#define MODEL_EXPIRES_MAX 4294967294LL

enum model_row_flag {
    MODEL_ROW_LIVENESS = 0x01, /* has primary key liveness (Cassandra's LivenessInfo) */
    MODEL_ROW_LIVENESS_TTL = 0x02,
    MODEL_ROW_DELETION = 0x04,
    /* Has "originals": the clustering values as the client wrote them, which are stored if the
     * clustering key does not decode to the same bytes (for example decimal 1.00). */
    MODEL_ROW_ORIGINALS = 0x08,
    MODEL_ROW_MORTAL = 0x10, /* has a dead or expiring cell or a complex deletion */
    MODEL_ROW_OWN_TS = 0x20, /* some cell's timestamp differs from row_ts */
    MODEL_ROW_LATER = 0x40,  /* has bytes from a later format version, which are skipped */
};

/* Reserved column id of the view liveness cell in a materialized view's row (docs/design/views.md).
 * The row exists only while this cell is live. Of two versions of the row, the one with the later
 * liveness cell (greater timestamp, then greater path) replaces the other. */
#define MODEL_COLUMN_VIEW_LIVENESS 0u

enum model_cell_flag {
    MODEL_CELL_DEAD = 0x01, /* a cell tombstone */
    MODEL_CELL_EXPIRING = 0x02,
    MODEL_CELL_OWN_TS = 0x04, /* the timestamp differs from row_ts */
    MODEL_CELL_EMPTY = 0x08,  /* live, with a value of zero bytes */
    MODEL_CELL_PATH = 0x10,
    MODEL_CELL_PATH_ORIGINAL = 0x20,
    MODEL_CELL_COMPLEX_DELETION = 0x40, /* tombstone for all older cells of the column */
    MODEL_CELL_COUNTER = 0x80,          /* the value is a counter context, merged by shard */
};

/* A tombstone that deletes everything with a timestamp <= `ts`. MODEL_TS_NONE means no deletion. */
struct model_deletion {
    int64_t ts;
    int64_t local_s; /* local deletion time, for gc_grace_seconds */
};
#define MODEL_DELETION_NONE ((struct model_deletion){MODEL_TS_NONE, 0})
static inline bool model_deletion_is_none(struct model_deletion d)
{
    return d.ts == MODEL_TS_NONE;
}
static inline bool model_deletion_equal(struct model_deletion a, struct model_deletion b)
{
    return a.ts == b.ts && a.local_s == b.local_s;
}
/* Returns whether `a` takes precedence over `b`. */
static inline bool model_deletion_supersedes(struct model_deletion a, struct model_deletion b)
{
    return a.ts > b.ts || (a.ts == b.ts && a.local_s > b.local_s);
}
/* Returns the deletion with the greater `ts`, or on a tie the greater `local_s`. */
static inline struct model_deletion model_deletion_max(struct model_deletion a,
                                                       struct model_deletion b)
{
    return a.ts > b.ts || (a.ts == b.ts && a.local_s >= b.local_s) ? a : b;
}
/* Encodes a deletion as in mutations and read pages. Returns the position after it. */
static inline uint8_t *model_deletion_put(uint8_t *p, struct model_deletion d)
{
    p = base_put_varint(p, base_zigzag(d.ts));
    return base_put_varint(p, (uint64_t)d.local_s);
}
static inline bool model_deletion_get(struct base_reader *in, struct model_deletion *out)
{
    uint64_t ts, local_s;
    bool ok = base_get_varint(in, &ts) && base_get_varint(in, &local_s) &&
              local_s <= (uint64_t)MODEL_EXPIRES_MAX && base_unzigzag(ts) != MODEL_TS_NONE;
    *out = ok ? (struct model_deletion){base_unzigzag(ts), (int64_t)local_s} : MODEL_DELETION_NONE;
    return ok;
}

/* A row with a decoded header. The cells remain encoded. All slices borrow from the encoded row. */
struct model_row {
    uint8_t flags;
    int64_t row_ts;
    int32_t ttl;                    /* set with LIVENESS_TTL */
    int64_t expires_s;              /* set with LIVENESS_TTL */
    struct model_deletion deletion; /* none without DELETION */
    struct base_slice originals;    /* original clustering values; empty without ORIGINALS */
    struct base_slice cells;
};
struct model_cell {
    uint32_t column;
    uint8_t flags;
    int64_t ts;
    int32_t ttl;
    int64_t local_s; /* deletion time for DEAD and COMPLEX_DELETION; expiry time for EXPIRING */
    struct base_slice path;
    /* The element's original bytes, if `path` does not decode to them. */
    struct base_slice path_original;
    struct base_slice value;
};

/* Returns whether the cell is not a tombstone. Expiry is not considered. */
static inline bool model_cell_is_live(const struct model_cell *cell)
{
    return !(cell->flags & (MODEL_CELL_DEAD | MODEL_CELL_COMPLEX_DELETION));
}
/* Compares cells in row order: by column, with the complex deletion first, then by path. */
static inline int model_cell_order(const struct model_cell *a, const struct model_cell *b)
{
    if (a->column != b->column)
        return a->column < b->column ? -1 : 1;
    if (BASE_LIKELY(!((a->flags | b->flags) & (MODEL_CELL_COMPLEX_DELETION | MODEL_CELL_PATH))))
        return 0;
    bool a_first = a->flags & MODEL_CELL_COMPLEX_DELETION,
         b_first = b->flags & MODEL_CELL_COMPLEX_DELETION;
    if (a_first != b_first)
        return a_first ? -1 : 1;
    return base_slice_compare(a->path, b->path);
}

#define MODEL_ROW_HEAD_LEN 9 /* flags and row_ts, with which every row begins */
bool model_row_decode_slow(struct base_slice encoded, struct model_row *row);
/* Decodes the row's header. Returns false if it is corrupt. With LIVENESS, `row_ts` is the liveness
 * timestamp. The common case (no TTL, no deletion, canonical clustering values) is inlined. */
BASE_MUST static inline bool model_row_decode(struct base_slice encoded, struct model_row *row)
{
    if (BASE_LIKELY(
            encoded.len >= MODEL_ROW_HEAD_LEN &&
            !(encoded.data[0] & ~(MODEL_ROW_LIVENESS | MODEL_ROW_MORTAL | MODEL_ROW_OWN_TS)) &&
            (int64_t)base_get_le64(encoded.data + 1) != MODEL_TS_NONE)) {
        *row = (struct model_row){
            .flags = encoded.data[0],
            .row_ts = (int64_t)base_get_le64(encoded.data + 1),
            .deletion = MODEL_DELETION_NONE,
            .cells = {encoded.data + MODEL_ROW_HEAD_LEN, encoded.len - MODEL_ROW_HEAD_LEN},
        };
        return true;
    }
    return model_row_decode_slow(encoded, row);
}
/* Returns whether the row has no liveness, deletion or cells. Such rows are never stored or
 * sent. */
static inline bool model_row_is_empty(const struct model_row *row)
{
    return !(row->flags & (MODEL_ROW_LIVENESS | MODEL_ROW_DELETION)) && row->cells.len == 0;
}
static inline int64_t model_row_liveness_ts(const struct model_row *row)
{
    return row->flags & MODEL_ROW_LIVENESS ? row->row_ts : MODEL_TS_NONE;
}

/* Iterator over a row's cells. A cell has a path or a value if that slice is not empty. An encoded
 * path is never empty, because an empty element has a tag byte (model/type/key.h). A live cell
 * without value bytes holds the empty value. */
struct model_cells {
    struct base_reader reader;
    int64_t row_ts;
    uint32_t column;
};
static inline struct model_cells model_cells_begin(const struct model_row *row)
{
    return (struct model_cells){base_reader(row->cells), row->row_ts, 0};
}
/* Decodes the header of an encoded row and starts iterating over its cells. Returns false if the
 * header is corrupt. */
BASE_MUST static inline bool model_cells_open(struct base_slice encoded, struct model_cells *it)
{
    struct model_row row;
    if (!model_row_decode(encoded, &row))
        return false;
    *it = model_cells_begin(&row);
    return true;
}
/* Decodes the next cell if it is "plain": it has no flags, and thus the row's timestamp, and its
 * varints have one byte each. Its column is then it->column. Returns false without moving at any
 * other cell and at the end. */
static inline bool model_cells_next_plain(struct model_cells *it, struct base_slice *value)
{
    const uint8_t *p = it->reader.next;
    if (BASE_LIKELY(it->reader.end - p >= 3 && p[0] < 0x80 && p[1] == 0 && p[2] < 0x80)) {
        size_t len = p[2];
        if (BASE_LIKELY((size_t)(it->reader.end - p) >= 3 + len)) {
            it->column += p[0];
            *value = (struct base_slice){p + 3, len};
            it->reader.next = p + 3 + len;
            return true;
        }
    }
    return false;
}
int model_cells_next_slow(struct model_cells *it, struct model_cell *cell);
/* Decodes the next cell. Returns 1 for a cell, 0 at the end, or -1 if the row is corrupt. */
static inline int model_cells_next(struct model_cells *it, struct model_cell *cell)
{
    struct base_slice value;
    if (BASE_UNLIKELY(!model_cells_next_plain(it, &value)))
        return model_cells_next_slow(it, cell);
    *cell = (struct model_cell){.column = it->column, .ts = it->row_ts, .value = value};
    return 1;
}
/* Returns true if the row begins with a view liveness cell (MODEL_COLUMN_VIEW_LIVENESS). */
static inline bool model_row_has_view_liveness(const struct model_row *row)
{
    struct model_cells cells = model_cells_begin(row);
    struct model_cell first;
    return model_cells_next(&cells, &first) > 0 && first.column == MODEL_COLUMN_VIEW_LIVENESS;
}
/* Starts iterating over the cells of a row whose only flag is LIVENESS, the most common case,
 * without decoding its header. Returns false for other rows, which need model_row_decode(). */
static inline bool model_cells_begin_plain(struct base_slice encoded, struct model_cells *it)
{
    if (BASE_UNLIKELY(encoded.len < 9 || encoded.data[0] != MODEL_ROW_LIVENESS))
        return false;
    *it = (struct model_cells){.reader = {encoded.data + 9, encoded.data + encoded.len},
                               .row_ts = (int64_t)base_get_le64(encoded.data + 1)};
    return true;
}
/* Validates an untrusted row. Returns true if it decodes and is not empty, its cells are strictly
 * ascending, its times are in range, its counter contexts are well formed, and its MORTAL and
 * OWN_TS flags, on which readers rely, match the cells. */
BASE_MUST bool model_row_check(struct base_slice encoded);
/* Validates a static row. As in Cassandra, it has only cells, without liveness or a row deletion.
 * It has no clustering key, so it cannot have original clustering values either. */
static inline bool model_row_check_static(struct base_slice row)
{
    return model_row_check(row) &&
           !(row.data[0] & (MODEL_ROW_LIVENESS | MODEL_ROW_DELETION | MODEL_ROW_ORIGINALS));
}

/* Builder that appends a row to `out`. Call model_row_begin(); optionally put the liveness, the
 * deletion and the originals, in that order; put the cells in order; then call model_row_end(). On
 * any error, `out` is truncated to where the row began. model_row_end() removes a row that has no
 * content. Times beyond MODEL_EXPIRES_MAX are capped. */
struct model_row_builder {
    struct base_buf *out;
    size_t start;    /* offset of the row in `out` */
    size_t cells_at; /* offset of the first cell in `out` */
    int64_t row_ts;
    uint32_t column; /* column of the last cell */
    uint8_t flags;
};
/* Starts a row. If the row will have liveness, `row_ts` must be its timestamp. Otherwise any value
 * is valid; the encoding above gives the canonical choice. */
BASE_MUST int model_row_begin(struct model_row_builder *b, struct base_buf *out, int64_t row_ts);
/* Adds liveness at `row_ts`. If `ttl` is 0, it does not expire and `expires_s` is ignored. */
BASE_MUST int model_row_put_liveness(struct model_row_builder *b, int32_t ttl, int64_t expires_s);
BASE_MUST int model_row_put_deletion(struct model_row_builder *b, struct model_deletion deletion);
BASE_MUST int model_row_put_originals(struct model_row_builder *b, struct base_slice originals);
/* Starts a row with the `row_ts`, liveness, deletion and originals of `header`, ready for cells. */
BASE_MUST int model_row_begin_like(struct model_row_builder *b, struct base_buf *out,
                                   const struct model_row *header);
/* Appends a cell. The flags DEAD, EXPIRING, COMPLEX_DELETION and COUNTER are taken from
 * cell->flags. OWN_TS, EMPTY, PATH and PATH_ORIGINAL are derived from the other fields. */
BASE_MUST int model_row_put_cell(struct model_row_builder *b, const struct model_cell *cell);
/* Appends a cell with the row's timestamp, no TTL and no path. */
BASE_MUST int model_row_put_value(struct model_row_builder *b, uint32_t column,
                                  struct base_slice value);
void model_row_end(struct model_row_builder *b);

/* Reconciliation. This is its only implementation. */

/* Compares two cells of the same column and path. Returns <0 if `a` wins, >0 if `b` wins, or 0 if
 * they are identical.
 *
 * The greater timestamp wins. Ties are broken as in Cassandra's Cells.resolveRegular
 * (CASSANDRA-14592): dead over live, expiring over non-expiring, the later local deletion time, the
 * smaller TTL, the greater value. The greater `path_original` breaks any remaining tie. A dead cell
 * always wins against a counter cell (CASSANDRA-7346). Two live counter cells must be merged with
 * model_counter_merge() instead. */
int model_cell_compare(const struct model_cell *a, const struct model_cell *b);

/* Appends the merge of two counter contexts. A context is a sequence of shards (host id 16 bytes,
 * clock zigzag varint, count zigzag varint), ascending by host id. For each host the greater clock
 * wins, or on a tie the greater count. Fails with CORRUPT, NOMEM or LIMIT. */
BASE_MUST int model_counter_merge(struct base_slice a, struct base_slice b, struct base_buf *out);
/* Appends a context with one shard. With a fresh random host id, it represents an increment. */
BASE_MUST int model_counter_put(const uint8_t host[16], int64_t clock, int64_t count,
                                struct base_buf *out);
/* model_counter_encode() writes the same shard to an array of this size and returns its length. */
#define MODEL_COUNTER_SHARD_LEN_MAX (16 + 2 * BASE_VARINT_LEN_MAX)
size_t model_counter_encode(const uint8_t host[16], int64_t clock, int64_t count,
                            uint8_t out[MODEL_COUNTER_SHARD_LEN_MAX]);
/* Reads the shard of `host`, or zeros if there is none. Returns false if the context is corrupt. */
BASE_MUST bool model_counter_get_shard(struct base_slice context, const uint8_t host[16],
                                       int64_t *clock, int64_t *count);
/* Computes the counter's value, which is the wrapping sum of the shards' counts. Returns false if
 * the context is corrupt. */
BASE_MUST bool model_counter_total(struct base_slice context, int64_t *total);

/* Merges `n` >= 1 encoded versions of a row (same ckey) and appends the result to `out`, or appends
 * nothing if no content remains. With `n` == 1, it normalizes the row. Fails with CORRUPT, NOMEM or
 * LIMIT.
 *
 * `covering` is the partition or range deletion over the row, if any. Cells and liveness that are
 * shadowed by it, by a row deletion or by a complex deletion are dropped, as is a row deletion that
 * `covering` supersedes or equals. The originals come from the version with the newest content,
 * including deletions. On a tie the greatest bytes win, and absent originals rank lowest.
 *
 * On its own results, the merge is commutative, associative and idempotent, byte for byte. */
BASE_MUST int model_row_merge(const struct base_slice *versions, size_t n,
                              struct model_deletion covering, struct base_buf *out);

/* Parameters for applying expiry, tombstone purging and dropped columns to a merged row. */
struct model_purge {
    int64_t now_s;        /* cells and liveness with expires_s <= now_s are expired */
    int64_t gc_before_s;  /* a tombstone is purgeable if local_s < gc_before_s ... */
    int64_t purgeable_ts; /* ... and ts < purgeable_ts (nothing older exists elsewhere) */
    bool live_only;       /* for reads: drop all tombstones and expired data */
    const struct model_drop_filter *drop_filters; /* dropped columns, ascending by id */
    size_t drop_filter_count;
    bool keep_newer; /* for compaction: keep dropped columns' cells that may become visible again */
    /* If not NULL, model_row_purge() adds the number of the row's tombstones, as Cassandra counts
     * them for its thresholds: one for each deleted or expired cell, or else one for a deleted or
     * expired row. Tombstones from before `gc_before_s` do not count, nor do those with the
     * timestamp of the row's live liveness. */
    uint64_t *tombstone_count;
};
/* Appends the row as it is at purge->now_s, or nothing if no content remains. Fails with CORRUPT,
 * NOMEM or LIMIT.
 *
 * Expired cells become tombstones whose local deletion time is the expiry time minus the TTL, as in
 * Cassandra. Purgeable tombstones, cells of dropped columns and data shadowed by the row's own
 * deletions are removed. With `live_only`, all tombstones are removed, and so is a row that is not
 * live.
 *
 * If `*changed` is set to false, nothing is appended and the input can be used as it is. If
 * `changed` is NULL, the remaining content is always appended. `*live` is set if the row has live
 * liveness or a live cell; `live` may be NULL. */
BASE_MUST int model_row_purge(struct base_slice encoded, const struct model_purge *purge,
                              struct base_buf *out, bool *changed, bool *live);

/* Statistics over rows: the ranges of timestamps and local times, and cell counts.
 * model_row_stats() adds a row to them, and returns false if the row is corrupt. */
struct model_row_stats {
    int64_t ts_min, ts_max; /* INT64_MAX and MODEL_TS_NONE if there are none */
    /* Local times of tombstones and expiring cells, or INT64_MAX and INT64_MIN if there are
     * none. */
    int64_t local_s_min, local_s_max;
    int32_t ttl_max;
    uint32_t cell_count, tombstone_count;
    /* Numbers of live cells and primary key livenesses that have a TTL, and that have none. */
    uint32_t expiring_count, permanent_count;
};
#define MODEL_ROW_STATS_INIT                                                                       \
    ((struct model_row_stats){INT64_MAX, MODEL_TS_NONE, INT64_MAX, INT64_MIN, 0, 0, 0, 0, 0})
BASE_MUST bool model_row_stats(struct base_slice encoded, struct model_row_stats *stats);

#endif
