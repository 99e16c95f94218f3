/* Builds summaries (overwrite.h). A summary reports the timestamps of the stored data that a
 * mutation overwrites. It is encoded as a mutation without values. */
#include "base/arena.h"
#include "model/row/overwrite/lists.h"
#include "model/row/overwrite/overwrite.h"

#define SUMMARY_LEN_MAX ((size_t)16 << 20)

/* Sorts the ranges and joins those that overlap. Returns how many are left. */
static size_t join_ranges(struct model_range *ranges, size_t count)
{
    size_t n = 0;
    if (count > 1)
        qsort(ranges, count, sizeof *ranges, model_compare_ranges);
    for (size_t i = 0; i < count; i++) {
        if (n == 0 || base_slice_compare(ranges[i].lo, ranges[n - 1].hi) > 0)
            ranges[n++] = ranges[i];
        else if (base_slice_compare(ranges[i].hi, ranges[n - 1].hi) > 0)
            ranges[n - 1].hi = ranges[i].hi;
    }
    return n;
}

int model_overwrite_find_slices(const struct model_mutation *all, size_t count,
                                struct base_arena *arena, struct model_slices *out)
{
    size_t n = 0;
    *out = model_slices_all;

    for (size_t i = 0; i < count; i++) {
        if (!model_deletion_is_none(all[i].deletion))
            return BASE_OK;
        n += all[i].row_count + all[i].range_count;
    }

    struct model_range *ranges = base_arena_alloc(arena, (n + 1) * sizeof *ranges), *next = ranges;
    if (!ranges)
        return BASE_E_NOMEM;

    for (size_t i = 0; i < count; i++) {
        struct model_mutation m = all[i];
        struct model_range_deletion range;
        struct base_slice ckey, row;
        while (m.row_count-- > 0) {
            if (!model_mutation_next_row(&m.rows, &ckey, &row))
                return BASE_E_CORRUPT;
            *next++ = (struct model_range){ckey, ckey};
        }
        while (m.range_count-- > 0) {
            if (!model_mutation_next_range(&m.ranges, &range))
                return BASE_E_CORRUPT;
            *next++ = (struct model_range){range.lo, range.hi};
        }
    }

    *out = (struct model_slices){ranges, join_ranges(ranges, n)};
    return BASE_OK;
}

int model_overwrite_make_footprint(const struct model_table *table, const struct model_mutation *m,
                                   bool lacks_cells, struct base_arena *arena,
                                   struct base_slice *out)
{
    struct base_slice static_row = {0};
    struct model_mutation_parts parts;
    struct base_buf bytes;
    BASE_TRY(model_mutation_list_parts(m, 1, arena, &parts));
    for (struct model_mutation_row_part *p = parts.rows; p < parts.rows + parts.row_count; p++)
        BASE_TRY(modeli_make_footprint_row(table, p->row, lacks_cells, false, arena, &p->row));
    if (lacks_cells || m->static_row.len)
        BASE_TRY(
            modeli_make_footprint_row(table, m->static_row, lacks_cells, true, arena, &static_row));
    base_buf_init_in_arena(&bytes, arena, SIZE_MAX / 2);
    int rc = model_mutation_put(&bytes, m->table_id, m->pkey, m->deletion, static_row, parts.ranges,
                                parts.range_count, parts.rows, parts.row_count);
    *out = base_buf_view(&bytes);
    return rc;
}

/* Adds the timestamps of a row or a range tombstone to *stats. Returns false if it is corrupt. */
static bool add_timestamps(const struct model_item *item, struct model_row_stats *stats)
{
    if (item->kind == MODEL_ITEM_ROW)
        return model_row_stats(item->row, stats);
    if (item->kind != MODEL_ITEM_MARKER || model_deletion_is_none(item->before))
        return true;
    stats->ts_min = item->before.ts < stats->ts_min ? item->before.ts : stats->ts_min;
    stats->ts_max = item->before.ts > stats->ts_max ? item->before.ts : stats->ts_max;
    return true;
}

static int watch_timestamps(struct model_overwrite_watch *watch, struct model_item item,
                            struct base_err *err)
{
    return add_timestamps(&item, &watch->stats)
               ? BASE_OK
               : base_err_set(err, BASE_E_CORRUPT, "read timestamps: a row is corrupt");
}

static int watch_partition(struct model_source *source, struct model_partition *out,
                           struct base_err *err)
{
    struct model_overwrite_watch *w = BASE_CONTAINER(source, struct model_overwrite_watch, source);
    BASE_TRY(w->watched->ops->partition(w->watched, out, err));
    if (!out->pkey.len)
        return BASE_OK;

    if (out->static_row.len)
        BASE_TRY(watch_timestamps(
            w, (struct model_item){.kind = MODEL_ITEM_ROW, .row = out->static_row}, err));
    return watch_timestamps(
        w, (struct model_item){.kind = MODEL_ITEM_MARKER, .before = out->deletion}, err);
}

static int watch_item(struct model_source *source, struct model_item *out, struct base_err *err)
{
    struct model_overwrite_watch *w = BASE_CONTAINER(source, struct model_overwrite_watch, source);
    BASE_TRY(w->watched->ops->next(w->watched, out, err));
    return watch_timestamps(w, *out, err);
}

void model_overwrite_watch(struct model_overwrite_watch *watch, struct model_source *watched)
{
    static const struct model_source_ops ops = {.partition = watch_partition, .next = watch_item};
    *watch = (struct model_overwrite_watch){{&ops}, watched, MODEL_ROW_STATS_INIT};
}

int model_overwrite_find_timestamp_range(struct model_source *source, int64_t *oldest,
                                         int64_t *newest, struct base_err *err)
{
    struct model_overwrite_watch watch;
    struct model_partition partition;
    int rc;

    model_overwrite_watch(&watch, source);
    while ((rc = watch_partition(&watch.source, &partition, err)) == BASE_OK &&
           partition.pkey.len) {
        for (struct model_item item = {.kind = MODEL_ITEM_ROW};
             rc == BASE_OK && item.kind != MODEL_ITEM_END;)
            rc = watch_item(&watch.source, &item, err);
        if (rc != BASE_OK)
            break;
    }

    *oldest = watch.stats.ts_min;
    *newest = watch.stats.ts_max;
    return rc;
}

/* Building the summary. */

struct summary {
    const struct model_table *table;
    bool extends_list; /* the write appends or prepends to a list */
    int64_t since_us;  /* older stored data is omitted */
    struct base_arena *arena;
    bool deletes_partition;
    /* the write's range deletions, with the newest stored timestamp in each */
    struct model_range_deletion *deleted_ranges;
    size_t deleted_count;
    /* the write that is summarized; its rows are consumed as the source advances */
    struct model_mutation written;
    struct base_slice written_ckey, written_row; /* the row of `written` that was read last */
    struct base_buf last_marker;                 /* where the current range tombstone began */
    size_t len;                                  /* bytes of keys and rows copied so far */
    /* The result: */
    struct model_deletion deletion;
    struct base_slice static_row;
    struct base_buf ranges; /* struct model_range_deletion */
    struct base_buf rows;   /* struct model_mutation_row_part */
};

/* Raises `*newest` to `ts`, unless `ts` is too old for the summary. */
static void record_newest(const struct summary *s, int64_t ts, struct model_deletion *newest)
{
    if (ts >= s->since_us && ts > newest->ts)
        *newest = (struct model_deletion){ts, 0};
}

/* Copies the recent timestamps of a row without its values, and the positions of the lists that
 * the row `written` extends. *out is empty if there are none. */
static int strip_row_values(struct summary *s, struct base_slice encoded, struct base_slice written,
                            struct base_slice *out)
{
    struct model_row_builder builder;
    struct model_row row;
    struct model_cell cell;
    struct base_buf bytes;
    uint32_t column = MODEL_COLUMN_VIEW_LIVENESS;
    bool is_extended = false;
    int more = 0;
    if (!model_row_decode(encoded, &row))
        return BASE_E_CORRUPT;

    base_buf_init_in_arena(&bytes, s->arena, SUMMARY_LEN_MAX);
    int rc = model_row_begin(&builder, &bytes, row.row_ts);
    if (rc == BASE_OK && model_row_liveness_ts(&row) >= s->since_us)
        rc = model_row_put_liveness(&builder, 0, 0);
    if (rc == BASE_OK && row.deletion.ts >= s->since_us)
        rc = model_row_put_deletion(&builder, row.deletion);

    struct model_cells it = model_cells_begin(&row);
    while (rc == BASE_OK && (more = model_cells_next(&it, &cell)) > 0) {
        const bool is_recent = cell.ts >= s->since_us;
        const struct model_cell stripped = {.column = cell.column,
                                            .flags = cell.flags & MODEL_CELL_COMPLEX_DELETION,
                                            .ts = is_recent ? cell.ts : MODEL_TS_UNKNOWN,
                                            .path = cell.path};
        if (cell.column != column)
            is_extended = s->extends_list && modeli_extends_list(s->table, written, cell.column);
        column = cell.column;
        if (is_recent || (is_extended && cell.path.len))
            rc = model_row_put_cell(&builder, &stripped);
    }

    if (rc == BASE_OK)
        model_row_end(&builder);
    *out = base_buf_view(&bytes);
    s->len += out->len;
    return more < 0 ? BASE_E_CORRUPT : rc;
}

/* Copies `key` into the arena. Returns LIMIT if the summary would exceed SUMMARY_LEN_MAX. */
static int copy_key(struct summary *s, struct base_slice key, struct base_slice *out)
{
    s->len += key.len;
    return s->len > SUMMARY_LEN_MAX ? BASE_E_LIMIT : base_arena_copy(s->arena, key, out);
}

/* Returns true if the mutation writes the row. Calls must have ascending keys. */
static bool is_written(struct summary *s, struct base_slice ckey)
{
    while (base_slice_compare(s->written_ckey, ckey) < 0 && s->written.row_count > 0 &&
           model_mutation_next_row(&s->written.rows, &s->written_ckey, &s->written_row))
        s->written.row_count--;
    return base_slice_equal(s->written_ckey, ckey);
}

/* Records a stored row, whose greatest timestamp is `newest_us`, in the write's range deletions
 * that cover it. If the mutation also writes the row, adds its timestamps to the summary. */
static int add_row(struct summary *s, const struct model_item *item, int64_t newest_us)
{
    struct model_mutation_row_part part;
    for (size_t i = 0; i < s->deleted_count; i++)
        if (base_slice_compare(s->deleted_ranges[i].lo, item->ckey) < 0 &&
            base_slice_compare(item->ckey, s->deleted_ranges[i].hi) < 0)
            record_newest(s, newest_us, &s->deleted_ranges[i].deletion);
    if (!is_written(s, item->ckey))
        return BASE_OK;
    BASE_TRY(strip_row_values(s, item->row, s->written_row, &part.row));
    BASE_TRY(copy_key(s, item->ckey, &part.ckey));
    return part.row.len ? base_buf_put(&s->rows, &part, sizeof part) : BASE_OK;
}

/* Adds the range tombstone that ends at the marker. */
static int add_range(struct summary *s, const struct model_item *marker)
{
    struct model_range_deletion range = {.deletion = marker->before};
    if (s->last_marker.len == 0)
        return BASE_E_CORRUPT;
    BASE_TRY(copy_key(s, base_buf_view(&s->last_marker), &range.lo));
    BASE_TRY(copy_key(s, marker->ckey, &range.hi));
    return base_slice_compare(range.lo, range.hi) < 0
               ? base_buf_put(&s->ranges, &range, sizeof range)
               : BASE_OK;
}

/* Adds a stored row or range tombstone marker to the summary. The static row is passed as a row
 * with an empty key. */
static int add_item(struct summary *s, const struct model_item *item)
{
    struct model_row_stats stats = MODEL_ROW_STATS_INIT;
    if (!add_timestamps(item, &stats))
        return BASE_E_CORRUPT;

    const bool has_positions = s->extends_list && item->kind == MODEL_ITEM_ROW;
    if (stats.ts_max >= s->since_us || has_positions) {
        if (s->deletes_partition)
            record_newest(s, stats.ts_max, &s->deletion);
        else if (item->kind == MODEL_ITEM_MARKER)
            BASE_TRY(add_range(s, item));
        else if (item->ckey.len)
            BASE_TRY(add_row(s, item, stats.ts_max));
        else
            BASE_TRY(strip_row_values(s, item->row, s->written.static_row, &s->static_row));
    }

    if (item->kind != MODEL_ITEM_MARKER)
        return BASE_OK;
    return base_buf_set(&s->last_marker, item->ckey);
}

/* Returns `rc`, after setting a message in `err` if it is an error. */
static int describe_failure(int rc, struct base_err *err)
{
    return base_err_explain(err, rc, "read the timestamps that a write overwrites");
}

/* Adds the stored partition's tombstone, static row, rows and range tombstones to the summary. */
static int scan_partition(struct summary *s, struct model_source *stored, struct base_err *err)
{
    struct model_partition partition;
    BASE_TRY(stored->ops->partition(stored, &partition, err));
    if (partition.pkey.len == 0)
        return BASE_OK;
    record_newest(s, partition.deletion.ts, &s->deletion);
    struct model_item item = {.kind = MODEL_ITEM_ROW, .row = partition.static_row};
    if (item.row.len)
        BASE_TRY(describe_failure(add_item(s, &item), err));
    int rc = BASE_OK;
    while (rc == BASE_OK && (rc = stored->ops->next(stored, &item, err)) == BASE_OK &&
           item.kind != MODEL_ITEM_END)
        rc = describe_failure(add_item(s, &item), err);
    return rc;
}

/* Fills s->deleted_ranges with the write's range deletions, initially without a timestamp. */
static int list_deleted_ranges(struct summary *s)
{
    s->deleted_ranges =
        base_arena_alloc(s->arena, (s->deleted_count + 1) * sizeof *s->deleted_ranges);
    if (!s->deleted_ranges)
        return BASE_E_NOMEM;
    for (size_t i = 0; i < s->deleted_count; i++) {
        if (!model_mutation_next_range(&s->written.ranges, &s->deleted_ranges[i]))
            return BASE_E_CORRUPT;
        s->deleted_ranges[i].deletion = MODEL_DELETION_NONE;
    }
    return BASE_OK;
}

/* Encodes the collected timestamps as a mutation. Leaves *out unchanged if there are none. */
static int encode_summary(struct summary *s, struct base_slice *out)
{
    struct base_buf bytes;
    for (size_t i = 0; i < s->deleted_count; i++)
        if (!model_deletion_is_none(s->deleted_ranges[i].deletion))
            BASE_TRY(base_buf_put(&s->ranges, &s->deleted_ranges[i], sizeof s->deleted_ranges[i]));
    if (model_deletion_is_none(s->deletion) && !s->static_row.len && !s->ranges.len && !s->rows.len)
        return BASE_OK;
    const struct model_range_deletion *ranges = (const void *)s->ranges.data;
    const struct model_mutation_row_part *rows = (const void *)s->rows.data;
    base_buf_init_in_arena(&bytes, s->arena, SIZE_MAX / 2);
    int rc = model_mutation_put(&bytes, s->written.table_id, s->written.pkey, s->deletion,
                                s->static_row, ranges, s->ranges.len / sizeof *ranges, rows,
                                s->rows.len / sizeof *rows);
    *out = base_buf_view(&bytes);
    return rc;
}

int model_overwrite_summarize(const struct model_table *table, const struct model_mutation *m,
                              struct model_source *stored, int64_t since_us,
                              struct base_arena *arena, struct base_slice *out,
                              struct base_err *err)
{
    struct summary s = {.table = table,
                        .extends_list = model_overwrite_extends_list(table, m),
                        .since_us = since_us > MODEL_TS_NONE ? since_us : MODEL_TS_NONE + 1,
                        .arena = arena,
                        .deletes_partition = !model_deletion_is_none(m->deletion),
                        .deleted_count = m->range_count,
                        .written = *m,
                        .deletion = MODEL_DELETION_NONE};

    *out = (struct base_slice){0};
    base_buf_init(&s.last_marker, SUMMARY_LEN_MAX);
    base_buf_init(&s.ranges, SIZE_MAX / 2);
    base_buf_init(&s.rows, SIZE_MAX / 2);

    int rc = describe_failure(list_deleted_ranges(&s), err);
    if (rc == BASE_OK)
        rc = scan_partition(&s, stored, err);
    if (rc == BASE_OK)
        rc = describe_failure(encode_summary(&s, out), err);

    base_buf_fini(&s.last_marker);
    base_buf_fini(&s.ranges);
    base_buf_fini(&s.rows);
    return rc;
}
