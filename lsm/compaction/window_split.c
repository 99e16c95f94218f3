/* Splitting by time window (window_split.h).
 *
 * Invariants:
 *  1. A window keeps the writer that it got first, so both ends of a range tombstone reach the same
 *     sink, and each sink receives a normalized stream.
 *  2. A sink receives a partition only if it also receives some of the partition's data. */
#include "lsm/compaction/window_split.h"

#include <stdlib.h>

#include "lsm/sstable/sink.h"

typedef uint32_t writer_set; /* bit n stands for writers[n] */
_Static_assert(LSMI_WINDOW_WRITERS_MAX <= 32, "a writer_set has a bit for each writer");

struct writer {
    int64_t window;         /* unused for the shared writer */
    struct lsmi_sink *sink; /* NULL until there is data for it */
};

struct lsmi_window_split {
    struct lsmi_window_split_config config;
    struct writer writers[LSMI_WINDOW_WRITERS_MAX];
    size_t window_count; /* number of windows that have their own writer */
    struct base_slice pkey;
    writer_set entered;    /* the writers that have received the current partition */
    struct base_buf piece; /* one writer's part of a row */
};

static int fail(int rc, struct base_err *err)
{
    return base_err_explain(err, rc, "split by time window");
}

/* Returns the index of the writer for this timestamp. */
static size_t find_writer(struct lsmi_window_split *s, int64_t ts)
{
    const int64_t window = lsmi_get_window(ts, s->config.window_length);
    size_t n = 0;
    while (n < s->window_count && s->writers[n].window != window)
        n++;
    if (n == s->window_count && n + 1 < s->config.writers_max)
        s->writers[s->window_count++].window = window;
    return n;
}

/* Returns the set that contains the writer for `ts`, or the empty set for MODEL_TS_NONE. */
static writer_set find_writer_set(struct lsmi_window_split *s, int64_t ts)
{
    return ts == MODEL_TS_NONE ? 0 : (writer_set)1 << find_writer(s, ts);
}

/* Sets *out to the writers that receive parts of the row. Returns false if the row is corrupt. */
static bool find_row_writers(struct lsmi_window_split *s, struct base_slice encoded,
                             writer_set *out)
{
    struct model_row row;
    struct model_row_stats stats = MODEL_ROW_STATS_INIT;
    struct model_cell cell;
    if (!model_row_decode(encoded, &row))
        return false;

    if (!(row.flags & (MODEL_ROW_OWN_TS | MODEL_ROW_DELETION))) {
        *out = find_writer_set(s, row.row_ts);
        return true;
    }

    if (!model_row_stats(encoded, &stats))
        return false;
    struct model_cells cells = model_cells_begin(&row);
    int more = model_cells_next(&cells, &cell);
    *out = find_writer_set(s, stats.ts_max);
    if ((more > 0 && cell.column == MODEL_COLUMN_VIEW_LIVENESS) ||
        lsmi_is_one_window(stats.ts_min, stats.ts_max, s->config.window_length))
        return true;

    *out |= find_writer_set(s, model_row_liveness_ts(&row));
    *out |= find_writer_set(s, row.deletion.ts);
    for (; more > 0; more = model_cells_next(&cells, &cell))
        *out |= find_writer_set(s, cell.ts);
    return true;
}

/* Builds in s->piece the part of a row that belongs to `writer`. Every part keeps the original
 * clustering values. The row has been decoded before, so it is not corrupt. */
static int build_piece(struct lsmi_window_split *s, struct base_slice encoded, writer_set writer)
{
    struct model_row row;
    struct model_row_builder builder;
    struct model_cell cell;
    (void)!model_row_decode(encoded, &row);
    const bool has_liveness = find_writer_set(s, model_row_liveness_ts(&row)) == writer,
               has_deletion = find_writer_set(s, row.deletion.ts) == writer;

    struct model_cells cells = model_cells_begin(&row);
    int more;
    while ((more = model_cells_next(&cells, &cell)) > 0 && find_writer_set(s, cell.ts) != writer)
        continue;

    base_buf_reset(&s->piece);
    BASE_TRY(model_row_begin(&builder, &s->piece,
                             has_liveness ? row.row_ts
                             : more > 0   ? cell.ts
                                          : row.deletion.ts));
    if (has_liveness)
        BASE_TRY(model_row_put_liveness(&builder, row.ttl, row.expires_s));
    if (has_deletion)
        BASE_TRY(model_row_put_deletion(&builder, row.deletion));
    BASE_TRY(model_row_put_originals(&builder, row.originals));

    for (; more > 0; more = model_cells_next(&cells, &cell))
        if (find_writer_set(s, cell.ts) == writer)
            BASE_TRY(model_row_put_cell(&builder, &cell));
    model_row_end(&builder);
    return BASE_OK;
}

/* Sets *out to the part of `row` for `writer`, given the set of all `writers` of the row. The
 * result is valid until the next call. */
static int get_piece(struct lsmi_window_split *s, struct base_slice row, writer_set writers,
                     writer_set writer, struct base_slice *out, struct base_err *err)
{
    *out = writers == writer ? row : (struct base_slice){0};
    if (writers == writer || !(writers & writer))
        return BASE_OK;
    int rc = build_piece(s, row, writer);
    *out = base_buf_view(&s->piece);
    return rc == BASE_OK ? rc : fail(rc, err);
}

static writer_set get_first_writer(writer_set writers)
{
    return writers & (~writers + 1);
}

static int enter_partition(struct lsmi_window_split *s, writer_set writer,
                           const struct model_partition *partition, struct base_err *err)
{
    const size_t n = (size_t)__builtin_ctz(writer);
    struct lsmi_sink **sink = &s->writers[n].sink;
    int rc = *sink ? BASE_OK
                   : s->config.open_sink(s->config.ctx, n + 1 == s->config.writers_max, sink, err);
    s->entered |= writer;
    return rc == BASE_OK ? (*sink)->partition(*sink, partition, err) : rc;
}

static int write_item(struct lsmi_window_split *s, writer_set writer, const struct model_item *item,
                      struct base_err *err)
{
    if (!(s->entered & writer)) {
        const struct model_partition partition = {.pkey = s->pkey, .deletion = MODEL_DELETION_NONE};
        BASE_TRY(enter_partition(s, writer, &partition, err));
    }
    struct lsmi_sink *sink = s->writers[__builtin_ctz(writer)].sink;
    return sink->item(sink, item, err);
}

int lsmi_window_split_partition(struct lsmi_window_split *s,
                                const struct model_partition *partition, struct base_err *err)
{
    writer_set row_writers = 0, deletion_writer = find_writer_set(s, partition->deletion.ts);
    s->pkey = partition->pkey;
    s->entered = 0;
    if (partition->static_row.len && !find_row_writers(s, partition->static_row, &row_writers))
        return fail(BASE_E_CORRUPT, err);
    for (writer_set left = row_writers | deletion_writer; left; left &= left - 1) {
        const writer_set writer = get_first_writer(left);
        struct model_partition part = {.pkey = partition->pkey,
                                       .deletion = writer == deletion_writer ? partition->deletion
                                                                             : MODEL_DELETION_NONE};
        BASE_TRY(get_piece(s, partition->static_row, row_writers, writer, &part.static_row, err));
        BASE_TRY(enter_partition(s, writer, &part, err));
    }
    return BASE_OK;
}

/* A marker between range tombstones of two windows ends one in its sink and begins the other. */
static int split_marker(struct lsmi_window_split *s, const struct model_item *marker,
                        struct base_err *err)
{
    const writer_set before = find_writer_set(s, marker->before.ts),
                     after = find_writer_set(s, marker->after.ts);
    for (writer_set left = before | after; left; left &= left - 1) {
        const writer_set writer = get_first_writer(left);
        struct model_item part = *marker;
        part.before = writer == before ? marker->before : MODEL_DELETION_NONE;
        part.after = writer == after ? marker->after : MODEL_DELETION_NONE;
        BASE_TRY(write_item(s, writer, &part, err));
    }
    return BASE_OK;
}

int lsmi_window_split_item(struct lsmi_window_split *s, const struct model_item *item,
                           struct base_err *err)
{
    writer_set writers;
    if (item->kind == MODEL_ITEM_MARKER)
        return split_marker(s, item, err);
    if (!find_row_writers(s, item->row, &writers))
        return fail(BASE_E_CORRUPT, err);
    for (writer_set left = writers; left; left &= left - 1) {
        struct model_item part = *item;
        BASE_TRY(get_piece(s, item->row, writers, get_first_writer(left), &part.row, err));
        BASE_TRY(write_item(s, get_first_writer(left), &part, err));
    }
    return BASE_OK;
}

struct lsmi_window_split *lsmi_window_split_new(const struct lsmi_window_split_config *config)
{
    BASE_ASSERT(config->window_length > 0);
    BASE_ASSERT(config->writers_max >= 1 && config->writers_max <= LSMI_WINDOW_WRITERS_MAX);
    struct lsmi_window_split *s = calloc(1, sizeof *s);
    if (!s)
        return NULL;
    s->config = *config;
    base_buf_init(&s->piece, (size_t)1 << 31);
    return s;
}

void lsmi_window_split_free(struct lsmi_window_split *s)
{
    if (!s)
        return;
    base_buf_fini(&s->piece);
    free(s);
}
