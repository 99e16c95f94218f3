/* Converts rows of the source table to rows of the target table, whose columns have the same names
 * but may have different ids.
 *
 * Every cell keeps its write time and TTL (column.c). A cassandra:// source does not report the row
 * marker (features/driver/README.md), so the copied marker gets the latest write time in the row,
 * or a default if none is known, and expires with the last cell if all cells expire. Only the
 * differences from the target's row are written. A cell's "floor" is the latest write time at which
 * target data yields to the source with --delete. README.md explains the timestamps. */
#include <stdlib.h>

#include "base/checksum.h"
#include "features/backup/copy/copy_private.h"
#include "model/row/index_terms.h"
#include "model/row/multicell.h"
#include "model/row/mutation.h"
#include "model/type/type.h"
#include "node/client.h"

/* The write time with which a merge copies a row that reports none. Any write or deletion at the
 * target prevails over it. */
#define OLDEST_US 1

/* A summary of the cells of a row. */
struct row_times {
    int64_t oldest, newest; /* known write times; INT64_MAX and MODEL_TS_UNKNOWN if there is none */
    bool has_cells;
    bool has_untimed;                 /* some element has no write time */
    bool has_permanent;               /* some cell has no TTL */
    struct model_cell last_to_expire; /* zero if no cell expires */
};

int backupi_row_copy_init(struct backupi_row_copy *copy, const struct backup_table_copy *table,
                          struct base_err *err)
{
    const struct model_table *from = table->source, *to = table->target;
    const bool is_foreign = node_is_foreign(table->job->to.node);
    *copy = (struct backupi_row_copy){.to = to,
                                      .is_conditional = is_foreign && to->options.transactional,
                                      .is_idempotent = !is_foreign && !table->deletes,
                                      .source_id = table->source_id,
                                      .now_us = table->now_us,
                                      .has_counters = model_table_has_counters(to),
                                      .span_count = from->next_column_id,
                                      .target_span_count = to->next_column_id,
                                      .pairs = calloc(to->column_count, sizeof *copy->pairs),
                                      .spans = calloc(from->next_column_id, sizeof *copy->spans),
                                      .target_spans =
                                          calloc(to->next_column_id, sizeof *copy->target_spans)};

    base_buf_init(&copy->row, SIZE_MAX / 2);
    base_buf_init(&copy->scratch, SIZE_MAX / 2);
    node_random(copy->list_node, sizeof copy->list_node);
    if (!copy->pairs || !copy->spans || !copy->target_spans)
        return base_err_no_memory(err, "copy");

    for (size_t i = 0; i < to->column_count; i++) {
        const struct model_column *column = &to->columns[to->columns_by_id[i]];
        if (model_column_is_key(column))
            continue;
        const bool is_multicell = model_type_is_multicell(column->type);
        copy->pairs[copy->pair_count++] = (struct backupi_column_pair){
            .type = column->type,
            .from = model_table_column(from, column->name)->id,
            .to = column->id,
            .is_multicell = is_multicell,
            .is_list = is_multicell && column->type->kind == MODEL_TYPE_LIST};
    }
    return BASE_OK;
}

void backupi_row_copy_fini(struct backupi_row_copy *copy)
{
    free(copy->pairs);
    free(copy->spans);
    free(copy->target_spans);
    base_buf_fini(&copy->row);
    base_buf_fini(&copy->scratch);
}

/* Decodes a row, which may be empty, and finds each column's cells and their times. Returns false
 * if the row is corrupt. */
static bool scan_row(struct base_slice encoded, struct model_row *row,
                     struct backupi_cell_span *spans, uint32_t span_count, struct row_times *times)
{
    *row = (struct model_row){.deletion = MODEL_DELETION_NONE, .row_ts = MODEL_TS_UNKNOWN};
    *times = (struct row_times){.oldest = INT64_MAX, .newest = MODEL_TS_UNKNOWN};
    memset(spans, 0, span_count * sizeof *spans);
    if (!encoded.len)
        return true;
    if (!model_row_decode(encoded, row))
        return false;

    struct model_cells it = model_cells_begin(row), before = it;
    struct model_cell cell;
    int more;
    for (; (more = model_cells_next(&it, &cell)) > 0; before = it) {
        if (cell.column >= span_count)
            return false;

        struct backupi_cell_span *span = &spans[cell.column];
        if (!span->count++) {
            span->at = before;
            span->oldest = span->newest = cell.ts;
        }
        span->oldest = cell.ts < span->oldest ? cell.ts : span->oldest;
        span->newest = cell.ts > span->newest ? cell.ts : span->newest;

        times->has_cells = true;
        if (!(cell.flags & MODEL_CELL_EXPIRING))
            times->has_permanent = true;
        else if (cell.local_s > times->last_to_expire.local_s)
            times->last_to_expire = cell;

        times->has_untimed |= cell.ts == MODEL_TS_UNKNOWN && cell.path.len;
        if (cell.ts == MODEL_TS_UNKNOWN)
            continue;
        times->oldest = cell.ts < times->oldest ? cell.ts : times->oldest;
        times->newest = cell.ts > times->newest ? cell.ts : times->newest;
    }
    return more == 0;
}

/* Returns the latest known write time of a row's cells and marker. */
static int64_t get_latest_time(const struct model_row *row, const struct row_times *times)
{
    return row->flags & MODEL_ROW_LIVENESS && row->row_ts > times->newest ? row->row_ts
                                                                          : times->newest;
}

/* Row markers. */

static bool has_row_marker(const struct backupi_row_copy *copy, const struct model_row *row)
{
    return row->flags & MODEL_ROW_LIVENESS && !copy->has_counters &&
           model_table_writes_row_markers(copy->to);
}

/* Returns the row marker as a cell without a value. If its timestamp is unknown, its expiry is
 * inferred from the row's cells. */
static struct model_cell get_row_marker(const struct model_row *row, const struct row_times *times)
{
    struct model_cell row_marker = {.ts = row->row_ts};
    if (row->row_ts == MODEL_TS_UNKNOWN && !times->has_permanent) {
        row_marker.ttl = times->last_to_expire.ttl;
        row_marker.local_s = times->last_to_expire.local_s;
    } else if (row->flags & MODEL_ROW_LIVENESS_TTL) {
        row_marker.ttl = row->ttl;
        row_marker.local_s = row->expires_s;
    }
    row_marker.flags = row_marker.ttl ? MODEL_CELL_EXPIRING : 0;
    return row_marker;
}

/* A row at the source and the same row at the target. Either may be empty. */
struct both_rows {
    struct model_row source, target;
    struct row_times source_times, target_times;
};

/* Returns true if a deletion of the target's row at `ts` would remove a cell above its floor. */
static bool shadows_other_writes(const struct model_row *target, int64_t ts,
                                 const struct backupi_row_overwrite *overwrite)
{
    struct model_cell cell;
    for (struct model_cells it = model_cells_begin(target); model_cells_next(&it, &cell) > 0;)
        if (cell.ts <= ts && cell.ts > backupi_written_floor(overwrite, &cell))
            return true;
    return false;
}

/* Begins the row with its row marker, or with the deletion of the target's marker. Sets *differs if
 * the row must be written even when no cell differs. A marker that cannot be compared is written
 * along with any cell. */
static int put_row_marker(struct backupi_row_copy *copy, const struct both_rows *rows,
                          struct backupi_row_overwrite *overwrite, struct model_row_builder *out,
                          bool *differs)
{
    const struct model_cell source = get_row_marker(&rows->source, &rows->source_times);
    const struct model_cell target = get_row_marker(&rows->target, &rows->target_times);
    const bool at_target = has_row_marker(copy, &rows->target);
    const int64_t ts = backupi_row_write_time(copy, overwrite, &source);
    int rc = model_row_begin(out, &copy->row, ts);
    *differs = false;
    if (rc == BASE_OK && has_row_marker(copy, &rows->source)) {
        *differs = backupi_cell_needs_write(&source, at_target ? &target : NULL, overwrite);

        /* Rows that an UPDATE has created on both sides are equal, although a marker is assumed. */
        if (overwrite->table->is_check && source.ts == MODEL_TS_UNKNOWN && !at_target &&
            rows->source_times.has_cells && rows->target_times.has_cells)
            *differs = false;
        if (!*differs && source.ts != MODEL_TS_UNKNOWN && target.ts != MODEL_TS_UNKNOWN)
            return BASE_OK;
        /* An expiry that is only inferred must not end the life of the target's row. */
        if (at_target && !overwrite->deletes && source.ts == MODEL_TS_UNKNOWN && source.ttl)
            return BASE_OK;

        copy->written_us = ts;
        return model_row_put_liveness(out, source.ttl, source.local_s);
    }
    if (rc != BASE_OK || !at_target || target.ts == MODEL_TS_UNKNOWN ||
        !backupi_cell_needs_delete(&target, overwrite))
        return rc;
    /* Only a row deletion removes a row marker, and it must not shadow the cells that stay. */
    *differs = target.ts < rows->source_times.oldest &&
               !shadows_other_writes(&rows->target, target.ts, overwrite);
    overwrite->has_later_time |= !*differs;
    const struct model_deletion deletion = {target.ts, copy->now_us / 1000000};
    return *differs ? model_row_put_deletion(out, deletion) : BASE_OK;
}

/* Counts the ways in which this row cannot be copied or compared exactly. */
static void count_caveats(struct backupi_row_copy *copy, const struct both_rows *rows)
{
    const struct row_times *times = &rows->source_times;
    copy->caveats[BACKUP_CAVEAT_SOURCE_ELEMENTS] += times->has_untimed;
    copy->caveats[BACKUP_CAVEAT_TARGET_ELEMENTS] += rows->target_times.has_untimed;
    if (!has_row_marker(copy, &rows->source))
        return;
    if (times->has_permanent)
        copy->caveats[BACKUP_CAVEAT_MARKER_ASSUMED] += rows->source.row_ts == MODEL_TS_UNKNOWN;
    else if (rows->source.row_ts == MODEL_TS_UNKNOWN)
        copy->caveats[times->has_cells ? BACKUP_CAVEAT_ALL_EXPIRE : BACKUP_CAVEAT_KEY_ONLY]++;
    else if (has_row_marker(copy, &rows->target) && rows->target.row_ts == MODEL_TS_UNKNOWN)
        copy->caveats[BACKUP_CAVEAT_TARGET_MARKER]++;
}

bool backupi_row_hides_expiry(struct base_slice encoded)
{
    struct model_row row;
    struct model_cell cell;
    if (!encoded.len || !model_row_decode(encoded, &row))
        return false;

    bool is_key_only = row.flags & MODEL_ROW_LIVENESS;
    for (struct model_cells it = model_cells_begin(&row); model_cells_next(&it, &cell) > 0;) {
        if (cell.ts == MODEL_TS_UNKNOWN && cell.path.len)
            return true;
        is_key_only = false;
    }
    return is_key_only && row.row_ts == MODEL_TS_UNKNOWN;
}

/* Counters. */

/* Sets *total to the value of a counter column in `row`, or to 0 if it has none. */
static int read_counter(struct backupi_row_copy *copy, struct base_slice row, uint32_t column,
                        const struct model_type *type, uint64_t *total)
{
    struct base_slice value;
    bool is_null;
    base_buf_reset(&copy->scratch);
    int rc = model_row_get_column(row, column, type, &copy->scratch, &value, &is_null, NULL);
    *total = rc == BASE_OK && value.len == 8 ? base_get_be64(value.data) : 0;
    return rc;
}

/* Appends an increment by the difference between the two sides, because a counter cannot be set.
 * A merge writes only a counter that the target lacks, since totals do not show which increments
 * both sides have. An idempotent write is a shard that is named after the source and has its write
 * time, so a later deletion prevails. */
static int put_counter(struct backupi_row_copy *copy, const struct backupi_column_pair *pair,
                       struct base_slice row, struct backupi_row_overwrite *overwrite,
                       struct model_row_builder *out)
{
    const bool is_new = copy->spans[pair->from].count && !copy->target_spans[pair->to].count;
    const bool is_gone = !copy->spans[pair->from].count && copy->target_spans[pair->to].count;
    uint64_t source, target;
    BASE_TRY(read_counter(copy, row, pair->from, pair->type, &source));
    BASE_TRY(read_counter(copy, overwrite->row, pair->to, pair->type, &target));
    if (source == target && !is_new && !is_gone)
        return BASE_OK;

    if (!overwrite->deletes && !is_new) {
        if (copy->spans[pair->from].count)
            overwrite->refusals |= 1u << BACKUP_CAVEAT_COUNTER;
        else
            overwrite->kept = true;
        return BASE_OK;
    }

    if (is_gone) /* A total of zero is not a null, and would keep its row alive. */
        return model_row_put_cell(out, &(struct model_cell){.column = pair->to,
                                                            .ts = overwrite->floor,
                                                            .local_s = overwrite->now_s,
                                                            .flags = MODEL_CELL_DEAD});

    struct model_cell cell = {
        .column = pair->to, .ts = copy->spans[pair->from].newest, .flags = MODEL_CELL_COUNTER};
    if (!backupi_cell_needs_write(&cell, NULL, overwrite))
        return BASE_OK;

    cell.ts =
        overwrite->deletes ? overwrite->floor : backupi_row_write_time(copy, overwrite, &cell);

    /* As in CQL, an increment over cassandra:// prevails over the target's earlier deletions. */
    if (!copy->is_idempotent && !overwrite->deletes && cell.ts < copy->now_us)
        cell.ts = copy->now_us;

    copy->written_us = cell.ts > copy->written_us ? cell.ts : copy->written_us;
    base_buf_reset(&copy->scratch);
    BASE_TRY(model_counter_put(copy->source_id.bytes, cell.ts > 0 ? cell.ts : 1,
                               (int64_t)(source - target), &copy->scratch));
    cell.value = base_buf_view(&copy->scratch);
    return model_row_put_cell(out, &cell);
}

/* Mutations. */

/* Builds the row in copy->row, and sets *differs if it contains anything to write. */
static int put_row(struct backupi_row_copy *copy, struct base_slice encoded,
                   const struct both_rows *rows, struct backupi_row_overwrite *overwrite,
                   bool *differs)
{
    struct model_row_builder out;
    base_buf_reset(&copy->row);
    copy->written_us = MODEL_TS_NONE;
    BASE_TRY(put_row_marker(copy, rows, overwrite, &out, differs));
    BASE_TRY(model_row_put_originals(&out, rows->source.originals));
    const size_t head_len = copy->row.len;
    for (size_t i = 0; i < copy->pair_count; i++) {
        const struct backupi_column_pair *pair = &copy->pairs[i];
        BASE_TRY(pair->type->kind == MODEL_TYPE_COUNTER
                     ? put_counter(copy, pair, encoded, overwrite, &out)
                     : backupi_column_copy(copy, pair, overwrite, &out));
    }
    *differs |= copy->row.len > head_len;
    model_row_end(&out);
    return BASE_OK;
}

static int put_mutation(const struct backupi_row_copy *copy, struct base_slice pkey,
                        struct base_slice ckey, struct base_buf *out)
{
    struct base_slice row = base_buf_view(&copy->row);
    return ckey.len ? model_mutation_put_row(out, copy->to->id, pkey, ckey, row)
                    : model_mutation_put(out, copy->to->id, pkey, MODEL_DELETION_NONE, row, NULL, 0,
                                         NULL, 0);
}

int backupi_row_copy_put(struct backupi_row_copy *copy, struct base_slice pkey,
                         struct base_slice ckey, struct base_slice encoded,
                         struct backupi_row_overwrite *overwrite, struct base_buf *out, bool *put,
                         struct base_err *err)
{
    struct both_rows rows;
    *put = false;
    if (!scan_row(encoded, &rows.source, copy->spans, copy->span_count, &rows.source_times) ||
        !scan_row(overwrite->row, &rows.target, copy->target_spans, copy->target_span_count,
                  &rows.target_times))
        return base_err_set(err, BASE_E_CORRUPT, "corrupt row");

    if (!overwrite->table->job->accepts_ttl_loss && backupi_row_hides_expiry(encoded))
        return base_err_set(err, BASE_E_INVALID, BACKUPI_UNKNOWN_TTL);

    const int64_t target_us = get_latest_time(&rows.target, &rows.target_times);
    if (!copy->has_counters && target_us > get_latest_time(&rows.source, &rows.source_times))
        overwrite->later_us = target_us;

    copy->default_us = rows.source_times.newest;
    if (copy->default_us == MODEL_TS_UNKNOWN)
        copy->default_us = overwrite->deletes ? overwrite->floor : OLDEST_US;
    count_caveats(copy, &rows);
    int rc = put_row(copy, encoded, &rows, overwrite, put);
    if (rc == BASE_OK &&
        (rc = model_index_check_row(copy->to, base_buf_view(&copy->row), err)) != BASE_OK)
        return base_err_wrap(
            err, rc, "an index of the target refuses a row (correct the row, or drop that index)");
    if (rc == BASE_OK && *put)
        rc = put_mutation(copy, pkey, ckey, out);
    return base_err_explain(err, rc, "copy row");
}

/* Returns true if the target's row is about to expire. Its original may have expired already. */
static bool expires_soon(const struct backupi_row_copy *copy, const struct model_row *row,
                         const struct row_times *times,
                         const struct backupi_row_overwrite *overwrite)
{
    const int64_t soon_s = overwrite->now_s + BACKUPI_EXPIRY_SLACK_S;
    const struct model_cell row_marker = get_row_marker(row, times);
    return !times->has_permanent && times->last_to_expire.local_s <= soon_s &&
           (!has_row_marker(copy, row) || (row_marker.ttl && row_marker.local_s <= soon_s));
}

/* Builds the deletion of the target's `row` in copy->row. Sets *put if it removes anything. */
static int put_row_deletion(struct backupi_row_copy *copy, const struct model_row *row,
                            struct backupi_row_overwrite *overwrite, bool *put)
{
    struct model_cell cell = {0};
    struct model_row_builder out;
    const bool has_marker = row->flags & MODEL_ROW_LIVENESS;
    int64_t ts = backupi_written_floor(overwrite, &cell);
    overwrite->kept = has_marker && row->row_ts > ts;
    for (struct model_cells it = model_cells_begin(row); model_cells_next(&it, &cell) > 0;) {
        const int64_t floor = backupi_written_floor(overwrite, &cell);
        overwrite->kept |= cell.ts > floor;
        ts = floor > ts ? floor : ts;
    }

    /* If anything stays, the cells that this run wrote need tombstones of their own. */
    const bool is_partial = overwrite->kept && !copy->has_counters;
    copy->written_us = ts = overwrite->kept ? overwrite->floor : ts;
    base_buf_reset(&copy->row);
    BASE_TRY(model_row_begin(&out, &copy->row, ts));
    if (!is_partial || !copy->is_conditional)
        BASE_TRY(model_row_put_deletion(&out, (struct model_deletion){ts, copy->now_us / 1000000}));

    const size_t head_len = copy->row.len;
    memset(copy->spans, 0, copy->span_count * sizeof *copy->spans);
    for (size_t i = 0; is_partial && i < copy->pair_count; i++)
        BASE_TRY(backupi_column_copy(copy, &copy->pairs[i], overwrite, &out));
    *put = !overwrite->kept || copy->row.len > head_len ||
           (has_marker && row->row_ts != MODEL_TS_UNKNOWN && row->row_ts <= ts);
    model_row_end(&out);
    return BASE_OK;
}

int backupi_row_copy_delete(struct backupi_row_copy *copy, struct base_slice pkey,
                            struct base_slice ckey, struct backupi_row_overwrite *overwrite,
                            struct base_buf *out, bool *put, struct base_err *err)
{
    struct model_row row;
    struct row_times times;
    *put = false;
    if (!scan_row(overwrite->row, &row, copy->target_spans, copy->target_span_count, &times))
        return base_err_set(err, BASE_E_CORRUPT, "corrupt row");
    if (expires_soon(copy, &row, &times, overwrite))
        return BASE_OK;

    overwrite->later_us = get_latest_time(&row, &times);
    int rc = put_row_deletion(copy, &row, overwrite, put);
    if (rc == BASE_OK && *put)
        rc = put_mutation(copy, pkey, ckey, out);
    return base_err_explain(err, rc, "delete row");
}

int backupi_row_checksum(const struct model_table *table, struct base_slice pkey,
                         struct base_slice ckey, struct base_slice row, struct base_buf *scratch,
                         uint64_t *sum, struct base_err *err)
{
    *sum = base_checksum(pkey.data, pkey.len) * 31 + base_checksum(ckey.data, ckey.len);
    for (uint32_t i = 0; row.len && i < table->column_count; i++) {
        const struct model_column *column = &table->columns[i];
        struct base_slice value;
        bool is_null;
        if (column->kind != (ckey.len ? MODEL_COLUMN_REGULAR : MODEL_COLUMN_STATIC))
            continue;
        base_buf_reset(scratch);
        BASE_TRY(
            model_row_get_column(row, column->id, column->type, scratch, &value, &is_null, err));
        if (!is_null)
            *sum += base_checksum(value.data, value.len) * (2 * i + 3);
    }
    return BASE_OK;
}
