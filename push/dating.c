/* The dates of pushed rows (dating.h).
 *
 * Invariant: if one entry overwrites another, it gets the later date. It has the later timestamp
 * (node/session/outbox.h), so that holds if it keeps a timestamp above `raised_us`, and also if it
 * gets a date above `floor_us`. */
#include "push/dating.h"

#include <stdlib.h>

#define TOLERANCE_US (5 * PUSHI_SECOND_US) /* a clock that is wrong by less counts as right */

static int64_t min_of(int64_t a, int64_t b)
{
    return a < b ? a : b;
}

static int64_t max_of(int64_t a, int64_t b)
{
    return a > b ? a : b;
}

/* Estimating the time of a commit. */

/* The times, by the cluster's clock, between which a commit happened. */
struct interval {
    int64_t earliest_us, latest_us;
};

/* Widens *known to include the time of `clocks` according to `reading`, if that is possible. */
static void consider(struct interval *known, struct interval possible,
                     const struct pushi_reading *reading, struct node_clocks clocks,
                     bool uses_uptime)
{
    if (uses_uptime && (!clocks.boot || clocks.boot != reading->clocks.boot))
        return;

    const int64_t time_us =
        reading->cluster_us + (uses_uptime ? clocks.uptime_us - reading->clocks.uptime_us
                                           : clocks.wall_us - reading->clocks.wall_us);
    if (time_us < possible.earliest_us - TOLERANCE_US ||
        time_us > possible.latest_us + TOLERANCE_US)
        return;

    known->earliest_us = min_of(known->earliest_us, min_of(time_us, possible.latest_us));
    known->latest_us = max_of(known->latest_us, min_of(time_us, possible.latest_us));
}

/* The uptime is not affected by steps of the wall clock, but only relates times of the same boot.
 * Failing that, the wall clock is assumed to have been as wrong as at one of the two readings. */
static struct interval estimate(const struct pushi_calendar *calendar, struct node_clocks clocks)
{
    const int64_t now_us = calendar->current.cluster_us;
    const struct interval possible = {
        min_of(max_of(calendar->previous.since_us, PUSHI_EARLIEST_US), now_us), now_us};
    struct interval known = {INT64_MAX, INT64_MIN};

    consider(&known, possible, &calendar->current, clocks, true);
    consider(&known, possible, &calendar->previous, clocks, true);
    if (known.latest_us == INT64_MIN) {
        consider(&known, possible, &calendar->current, clocks, false);
        consider(&known, possible, &calendar->previous, clocks, false);
    }
    return known.latest_us == INT64_MIN ? possible : known;
}

void pushi_calendar_begin_copy(struct pushi_calendar *calendar, struct node_clocks clocks)
{
    /* Rows that are sent again must not overtake what others have written since their dates. */
    const int64_t now_us = calendar->current.cluster_us;
    calendar->copy_limit_us = calendar->floor_us ? min_of(calendar->floor_us, now_us) : now_us;

    /* A repeated step may not find the rows that it has sent, so this covers any. */
    calendar->floor_us = max_of(calendar->floor_us, calendar->copy_limit_us);
    if (estimate(calendar, clocks).latest_us - clocks.wall_us > TOLERANCE_US)
        calendar->raised_us = max_of(calendar->raised_us, calendar->copy_limit_us);
}

/* Choosing the dates of a row. */

struct rule {
    const struct pushi_dating *dating;
    struct interval time;
    int64_t lag_us; /* by how much the wall clock may have been slow; negative if it was fast */
    /* The timestamps that are replaced, ascending. They get consecutive dates from `first_us`. */
    int64_t *replaced;
    size_t replaced_count, replaced_cap;
    int64_t first_us;
};

static int compare_times(const void *a, const void *b)
{
    const int64_t x = *(const int64_t *)a, y = *(const int64_t *)b;
    return (x > y) - (x < y);
}

/* Lists `ts_us` for replacement if it is at least `from_us`, and otherwise keeps it. */
static int sort_timestamp(struct rule *rule, int64_t ts_us, int64_t from_us)
{
    struct pushi_calendar *calendar = rule->dating->calendar;
    if (ts_us < from_us) {
        calendar->floor_us = max_of(calendar->floor_us, ts_us);
        return BASE_OK;
    }

    BASE_TRY(base_array_reserve((void **)&rule->replaced, &rule->replaced_cap,
                                rule->replaced_count + 1, sizeof *rule->replaced));
    rule->replaced[rule->replaced_count++] = ts_us;
    return BASE_OK;
}

/* Decides which timestamps of an entry's row are replaced, and by what. */
static int choose_dates(struct rule *rule, const struct model_row *row,
                        struct model_row_stats stats)
{
    struct pushi_calendar *calendar = rule->dating->calendar;
    const bool is_slow = rule->dating->clocks.wall_us < rule->time.earliest_us - TOLERANCE_US;
    const bool replaces_all =
        is_slow || (calendar->raised_us && stats.ts_min <= calendar->raised_us);
    const int64_t from_us = replaces_all ? INT64_MIN : rule->time.latest_us + TOLERANCE_US;
    if (stats.ts_max < from_us)
        return sort_timestamp(rule, stats.ts_max, from_us);

    struct model_cells cells = model_cells_begin(row);
    if (row->flags & MODEL_ROW_LIVENESS)
        BASE_TRY(sort_timestamp(rule, row->row_ts, from_us));
    if (row->flags & MODEL_ROW_DELETION)
        BASE_TRY(sort_timestamp(rule, row->deletion.ts, from_us));
    for (struct model_cell cell; model_cells_next(&cells, &cell) > 0;)
        BASE_TRY(sort_timestamp(rule, cell.ts, from_us));

    size_t distinct = 1;
    qsort(rule->replaced, rule->replaced_count, sizeof *rule->replaced, compare_times);
    for (size_t i = 1; i < rule->replaced_count; i++)
        if (rule->replaced[i] != rule->replaced[distinct - 1])
            rule->replaced[distinct++] = rule->replaced[i];
    rule->replaced_count = distinct;

    rule->first_us = max_of(rule->time.earliest_us, calendar->floor_us + 1);
    calendar->floor_us = rule->first_us + (int64_t)distinct - 1;
    if (rule->first_us > rule->replaced[0])
        calendar->raised_us = calendar->floor_us;
    return BASE_OK;
}

/* An existing row has no tombstones, so the order of its dates does not matter. */
static int64_t date_existing(const struct rule *rule, int64_t ts_us)
{
    const int64_t limit_us = rule->dating->calendar->copy_limit_us;
    const bool is_by_clock = ts_us <= rule->dating->clocks.wall_us + TOLERANCE_US;
    const bool is_wrong =
        rule->lag_us > TOLERANCE_US || (rule->lag_us < -TOLERANCE_US && ts_us > limit_us);
    return min_of(is_by_clock && is_wrong ? ts_us + rule->lag_us : ts_us, limit_us);
}

static int64_t get_date(const struct rule *rule, int64_t ts_us)
{
    if (rule->dating->is_copy)
        return date_existing(rule, ts_us);

    const int64_t *found =
        rule->replaced_count
            ? bsearch(&ts_us, rule->replaced, rule->replaced_count, sizeof ts_us, compare_times)
            : NULL;
    return found ? rule->first_us + (found - rule->replaced) : ts_us;
}

/* Converts an expiry to the cluster's clock. A value that was written later than the clocks were
 * read belongs to another setting of the wall clock, and gets at most its whole TTL. */
static int64_t get_expiry(const struct rule *rule, int32_t ttl, int64_t expires_s)
{
    const int64_t wall_us = rule->dating->clocks.wall_us;
    const bool is_wrong = rule->lag_us > PUSHI_SECOND_US || rule->lag_us < -TOLERANCE_US;
    if ((expires_s - ttl) * PUSHI_SECOND_US > wall_us + TOLERANCE_US)
        return min_of(expires_s, rule->time.latest_us / PUSHI_SECOND_US + ttl);
    if (!is_wrong)
        return expires_s;

    if (expires_s == MODEL_EXPIRES_MAX) /* it was capped */
        expires_s = wall_us / PUSHI_SECOND_US + ttl;
    return max_of(1, expires_s + rule->lag_us / PUSHI_SECOND_US);
}

/* Writing the row. */

static bool is_dropped(const struct model_table *table, const struct model_cell *cell)
{
    const struct model_dropped_column *dropped = model_table_find_dropped(table, cell->column);
    return dropped && cell->ts <= dropped->dropped_us;
}

/* Raises *expires_s to the expiry of each value. */
static int put_dated_row(const struct rule *rule, const struct model_row *row, struct base_buf *out,
                         int64_t *expires_s)
{
    struct model_row_builder builder;
    BASE_TRY(model_row_begin(&builder, out, get_date(rule, row->row_ts)));
    if (row->flags & MODEL_ROW_LIVENESS) {
        *expires_s = row->ttl ? get_expiry(rule, row->ttl, row->expires_s) : INT64_MAX;
        BASE_TRY(model_row_put_liveness(&builder, row->ttl, *expires_s));
    }
    if (row->flags & MODEL_ROW_DELETION)
        BASE_TRY(model_row_put_deletion(
            &builder,
            (struct model_deletion){get_date(rule, row->deletion.ts), row->deletion.local_s}));
    if (row->originals.len)
        BASE_TRY(model_row_put_originals(&builder, row->originals));

    struct model_cells cells = model_cells_begin(row);
    for (struct model_cell cell; model_cells_next(&cells, &cell) > 0;) {
        if (is_dropped(rule->dating->table, &cell))
            continue;

        const bool is_expiring = cell.flags & MODEL_CELL_EXPIRING;
        cell.ts = get_date(rule, cell.ts);
        if (is_expiring)
            cell.local_s = get_expiry(rule, cell.ttl, cell.local_s);
        if (model_cell_is_live(&cell))
            *expires_s = max_of(*expires_s, is_expiring ? cell.local_s : INT64_MAX);
        BASE_TRY(model_row_put_cell(&builder, &cell));
    }

    model_row_end(&builder);
    return BASE_OK;
}

int pushi_date_row(const struct pushi_dating *dating, struct base_slice encoded,
                   struct base_buf *out, int64_t *expires_s)
{
    struct model_row row;
    struct model_row_stats stats = MODEL_ROW_STATS_INIT;
    *expires_s = 0;
    if (!model_row_decode(encoded, &row) || !model_row_stats(encoded, &stats) ||
        model_row_is_empty(&row))
        return BASE_E_CORRUPT;

    struct rule rule = {.dating = dating, .time = estimate(dating->calendar, dating->clocks)};
    rule.lag_us = rule.time.latest_us - dating->clocks.wall_us;
    dating->calendar->was_slow |= rule.lag_us > TOLERANCE_US;

    int rc = dating->is_copy ? BASE_OK : choose_dates(&rule, &row, stats);
    if (rc == BASE_OK)
        rc = put_dated_row(&rule, &row, out, expires_s);
    if (!*expires_s) /* the row has only tombstones */
        *expires_s = INT64_MAX;

    free(rule.replaced);
    return rc;
}
