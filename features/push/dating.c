/* The dates of pushed rows (dating.h).
 *
 * Invariant: if one entry overwrites another, it gets the later date. It has the later timestamp
 * (node/outbox/outbox.h), so that holds if it keeps a timestamp that follows no raised one or is
 * above all their dates, and also if it gets a date above `floor_us`. */
#include "features/push/dating.h"

#include <stdlib.h>

#include "base/container/compare.h"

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
    if (time_us < possible.earliest_us - PUSHI_TOLERANCE_US ||
        time_us > possible.latest_us + PUSHI_TOLERANCE_US)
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

/* Choosing the dates of a row. */

struct rule {
    const struct pushi_dating *dating;
    struct interval time;
    int64_t lag_us; /* by how much the wall clock may have been slow; negative if it was fast */
    /* The timestamps that are replaced, ascending. They get consecutive dates from `first_us`. */
    int64_t *replaced;
    size_t replaced_count, replaced_cap;
    int64_t first_us;
    /* The timestamp that was dated last, and the result. Most rows have only one. */
    int64_t ts_us;
    struct pushi_date date;
};

/* Records in the calendar that a timestamp is sent as `date_us`, and returns that. */
static int64_t note_date(struct pushi_calendar *calendar, int64_t ts_us, int64_t date_us)
{
    calendar->floor_us = max_of(calendar->floor_us, date_us);
    if (date_us == ts_us)
        return date_us;

    struct pushi_replaced *r = date_us > ts_us ? &calendar->raised : &calendar->lowered;
    ts_us = max_of(-NODE_OUTBOX_NUMBER_MAX, min_of(ts_us, NODE_OUTBOX_NUMBER_MAX));
    if (!r->is_set)
        *r = (struct pushi_replaced){true, ts_us, ts_us, date_us, date_us};
    *r = (struct pushi_replaced){true, min_of(r->ts_min_us, ts_us), max_of(r->ts_max_us, ts_us),
                                 min_of(r->date_min_us, date_us), max_of(r->date_max_us, date_us)};
    return date_us;
}

/* Lists `ts_us` for replacement if it is at least `from_us`, and otherwise keeps it. */
static int sort_timestamp(struct rule *rule, int64_t ts_us, int64_t from_us)
{
    if (ts_us < from_us) {
        (void)note_date(rule->dating->calendar, ts_us, ts_us);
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
    const bool is_slow = rule->dating->clocks.wall_us < rule->time.earliest_us - PUSHI_TOLERANCE_US;
    const struct pushi_replaced *raised = &calendar->raised;
    const bool replaces_all = is_slow || rule->dating->origin == PUSHI_ARRIVAL ||
                              (raised->is_set && stats.ts_max >= raised->ts_min_us &&
                               stats.ts_min <= raised->date_max_us);
    const int64_t from_us = replaces_all ? INT64_MIN : rule->time.latest_us + PUSHI_TOLERANCE_US;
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
    qsort(rule->replaced, rule->replaced_count, sizeof *rule->replaced, base_compare_i64);
    for (size_t i = 1; i < rule->replaced_count; i++)
        if (rule->replaced[i] != rule->replaced[distinct - 1])
            rule->replaced[distinct++] = rule->replaced[i];
    rule->replaced_count = distinct;

    rule->first_us = max_of(rule->time.earliest_us, calendar->floor_us + 1);
    for (size_t i = 0; i < distinct; i++)
        (void)note_date(calendar, rule->replaced[i], rule->first_us + (int64_t)i);
    return BASE_OK;
}

/* An existing row has no tombstones, so the order of its dates does not matter. */
static int64_t date_existing(const struct rule *rule, int64_t ts_us)
{
    const int64_t wall_us = rule->dating->clocks.wall_us, earliest_us = rule->time.earliest_us;
    const bool is_by_clock = ts_us <= wall_us + PUSHI_TOLERANCE_US;
    const bool is_slow = wall_us < earliest_us - PUSHI_TOLERANCE_US;
    if (ts_us < rule->time.latest_us + PUSHI_TOLERANCE_US && !(is_by_clock && is_slow))
        return ts_us;

    return is_by_clock ? min_of(ts_us + (earliest_us - wall_us), earliest_us) : earliest_us;
}

static int64_t choose_first_date(const struct rule *rule, int64_t ts_us)
{
    struct pushi_calendar *calendar = rule->dating->calendar;
    if (rule->dating->origin == PUSHI_FIRST_COPY)
        return note_date(calendar, ts_us, date_existing(rule, ts_us));
    if (rule->dating->origin == PUSHI_BACKDATED_COPY)
        return note_date(calendar, ts_us, min_of(ts_us, PUSHI_EARLIEST_US));

    const int64_t *found =
        rule->replaced_count
            ? bsearch(&ts_us, rule->replaced, rule->replaced_count, sizeof ts_us, base_compare_i64)
            : NULL;
    return found ? rule->first_us + (found - rule->replaced) : ts_us;
}

/* Replaces the timestamp at *ts_us with its date, and sets rule->date. */
static int apply_date(struct rule *rule, int64_t *ts_us)
{
    const struct pushi_dating *dating = rule->dating;
    const bool was_sent = dating->origin == PUSHI_RESEND || dating->origin == PUSHI_BACKFILL;
    if (*ts_us != rule->ts_us && was_sent) {
        /* A timestamp above the floor has no date that holds, so it must overwrite nothing. */
        const int64_t floor_us = dating->calendar->floor_us;
        rule->date = (struct pushi_date){
            *ts_us <= floor_us ? *ts_us : min_of(floor_us, PUSHI_EARLIEST_US), 0};
        BASE_TRY(dating->find(dating->ctx, *ts_us, &rule->date));
    } else if (*ts_us != rule->ts_us) {
        rule->date =
            (struct pushi_date){choose_first_date(rule, *ts_us), rule->lag_us / PUSHI_SECOND_US};
        if (rule->date.date_us != *ts_us)
            dating->record(dating->ctx, *ts_us, rule->date);
    }

    rule->ts_us = *ts_us;
    *ts_us = rule->date.date_us;
    return BASE_OK;
}

/* Converts an expiry to the cluster's clock. A value that was written later than the clocks were
 * read belongs to another setting of the wall clock, and gets at most its whole TTL. */
static int64_t get_expiry(const struct rule *rule, int32_t ttl, int64_t expires_s)
{
    const int64_t latest_s = rule->time.latest_us / PUSHI_SECOND_US + ttl;
    if (rule->dating->origin == PUSHI_RESEND && expires_s == MODEL_EXPIRES_MAX)
        return min_of(expires_s, latest_s);
    if (rule->dating->origin == PUSHI_RESEND)
        return max_of(1, min_of(expires_s + rule->date.lag_s, latest_s));

    const int64_t wall_us = rule->dating->clocks.wall_us;
    const bool is_wrong = rule->lag_us > PUSHI_SECOND_US || rule->lag_us < -PUSHI_TOLERANCE_US;
    if ((expires_s - ttl) * PUSHI_SECOND_US > wall_us + PUSHI_TOLERANCE_US)
        return min_of(expires_s, latest_s);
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
static int put_dated_row(struct rule *rule, const struct model_row *row, struct base_buf *out,
                         int64_t *expires_s)
{
    struct model_row_builder builder;
    int64_t row_ts = row->row_ts;
    BASE_TRY(apply_date(rule, &row_ts));
    BASE_TRY(model_row_begin(&builder, out, row_ts));
    if (row->flags & MODEL_ROW_LIVENESS) {
        *expires_s = row->ttl ? get_expiry(rule, row->ttl, row->expires_s) : INT64_MAX;
        BASE_TRY(model_row_put_liveness(&builder, row->ttl, *expires_s));
    }
    if (row->flags & MODEL_ROW_DELETION) {
        struct model_deletion deletion = row->deletion;
        BASE_TRY(apply_date(rule, &deletion.ts));
        BASE_TRY(model_row_put_deletion(&builder, deletion));
    }
    if (row->originals.len)
        BASE_TRY(model_row_put_originals(&builder, row->originals));

    struct model_cells cells = model_cells_begin(row);
    for (struct model_cell cell; model_cells_next(&cells, &cell) > 0;) {
        if (is_dropped(rule->dating->table, &cell))
            continue;

        const bool is_expiring = cell.flags & MODEL_CELL_EXPIRING;
        BASE_TRY(apply_date(rule, &cell.ts));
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

    struct rule rule = {.dating = dating,
                        .time = estimate(dating->calendar, dating->clocks),
                        .ts_us = MODEL_TS_NONE};
    rule.lag_us = rule.time.latest_us - dating->clocks.wall_us;
    dating->calendar->was_slow |= rule.lag_us > PUSHI_TOLERANCE_US;

    int rc = BASE_OK;
    if (dating->origin == PUSHI_ENTRY || dating->origin == PUSHI_ARRIVAL)
        rc = choose_dates(&rule, &row, stats);
    if (rc == BASE_OK)
        rc = put_dated_row(&rule, &row, out, expires_s);
    if (!*expires_s) /* the row has only tombstones */
        *expires_s = INT64_MAX;

    free(rule.replaced);
    return rc;
}
