/* What a resend needs and the table does not have (device.h): the dates that have replaced its
 * timestamps, and the latest deletions.
 *
 * A date is recorded under a hash of its row's keys and its timestamp, in the commit that
 * acknowledges it. A device whose clock has always been right records none. Records are collected
 * by copying those that are still in use to the other of two partitions. */
#include "features/push/device.h"

#include "base/checksum.h"
#include "node/core/parts.h"

enum {
    COLLECTION_MIN = 16384, /* records that may be garbage in a table of any size */
    COLLECTION_STEP_ROWS = 4096,
    DELETION_BYTES_MAX = 8 << 20,
    DELETION_ROW_BYTES = 4096, /* a row of the outbox ends with the tombstone that reaches this */
};

/* Dates. */

static enum node_outbox_part get_dates_part(const struct pushi_state *state)
{
    return NODE_OUTBOX_DATES + (state->dates_part != 0);
}

static int64_t get_position(const struct pushi_dates *dates, int64_t ts_us)
{
    return (int64_t)(base_checksum_seeded(&ts_us, sizeof ts_us, (uint64_t)dates->key_hash) >> 5);
}

void pushi_record_date(void *ctx, int64_t ts_us, struct pushi_date date)
{
    struct pushi_dates *dates = ctx;
    date.lag_s -= dates->next->cluster_steps_s;
    if (date.date_us < 1) /* The timestamp was given, and may not be a valid number of an outbox. */
        date.date_us = 1;

    pushi_add_numbers(dates->device, get_dates_part(dates->next), get_position(dates, ts_us), &date,
                      sizeof date);
    dates->next->date_count++;
}

static int decode_date(void *date, int64_t position, struct base_slice data)
{
    struct base_reader in = base_reader(data);
    (void)position;
    return node_outbox_get_numbers(&in, date, sizeof(struct pushi_date)) ? BASE_OK : BASE_E_CORRUPT;
}

static bool may_be_replaced(const struct pushi_replaced *range, int64_t ts_us)
{
    return range->is_set &&
           (ts_us >= range->ts_min_us || range->ts_min_us == -NODE_OUTBOX_NUMBER_MAX) &&
           (ts_us <= range->ts_max_us || range->ts_max_us == NODE_OUTBOX_NUMBER_MAX);
}

int pushi_find_date(void *ctx, int64_t ts_us, struct pushi_date *date)
{
    struct pushi_dates *dates = ctx;
    const struct pushi_state *state = &dates->device->state;
    const struct pushi_calendar *calendar = &dates->next->calendar;
    const bool may_be_lowered = may_be_replaced(&calendar->lowered, ts_us);
    if (!may_be_lowered && !may_be_replaced(&calendar->raised, ts_us))
        return BASE_OK;

    struct pushi_date found = {0};
    const int64_t position = get_position(dates, ts_us);
    BASE_TRY(pushi_read_outbox(dates->device, get_dates_part(state), position, position + 1,
                               decode_date, &found, dates->err));

    /* If the date is unknown, the earliest possible one at least overwrites nothing newer. */
    const bool is_unrecorded = !found.date_us && ts_us <= state->unrecorded_upto_us;
    dates->is_inexact |= is_unrecorded || found.date_us == PUSHI_EARLIEST_US;
    if (is_unrecorded && may_be_lowered && calendar->lowered.date_min_us < date->date_us)
        date->date_us = calendar->lowered.date_min_us;
    if (!found.date_us)
        return BASE_OK;

    /* The floor falls if the cluster replaces a table that was dated ahead. The value then gets its
     * true time if the device's clock has shown that, and otherwise one that overwrites nothing. */
    *date = (struct pushi_date){found.date_us, found.lag_s + state->cluster_steps_s};
    if (found.date_us > calendar->floor_us)
        date->date_us = ts_us <= calendar->floor_us ? ts_us : PUSHI_EARLIEST_US;

    if (date->date_us != found.date_us || dates->next->dates_part != state->dates_part)
        pushi_record_date(dates, ts_us, *date);
    return BASE_OK;
}

struct collector {
    struct pushi_dates dates; /* its `next` has the other partition, so finding a date copies it */
    struct pushi_dating dating;
    struct base_buf row;
    uint64_t row_count;
};

static int copy_row_dates(struct collector *c, struct base_slice pkey, struct base_slice ckey,
                          struct base_slice row)
{
    int64_t expires_s;
    c->dates.key_hash = pushi_hash_keys(pkey, ckey);
    base_buf_reset(&c->row);
    return row.len ? pushi_date_row(&c->dating, row, &c->row, &expires_s) : BASE_OK;
}

static int copy_dates(void *collector, const struct model_live_row *row)
{
    struct collector *c = collector;
    BASE_TRY(copy_row_dates(c, row->pkey, (struct base_slice){0}, row->static_row));
    BASE_TRY(copy_row_dates(c, row->pkey, row->ckey, row->row));
    return ++c->row_count % COLLECTION_STEP_ROWS ? BASE_OK : PUSHI_STOP;
}

int pushi_collect_dates(struct pushi_device *d, struct base_err *err)
{
    if (d->state.kept_date_count >= 0 &&
        d->state.date_count < 2 * d->state.kept_date_count + COLLECTION_MIN)
        return BASE_OK;

    struct pushi_state next = d->state;
    struct base_buf position = {.len_max = SIZE_MAX / 2};
    struct collector c = {.dates = {d, &next, .err = err},
                          .dating = {&next.calendar, d->table, next.calendar.current.clocks,
                                     PUSHI_RESEND, pushi_record_date, pushi_find_date, &c.dates},
                          .row = position};
    next.dates_part = !next.dates_part;
    next.date_count = 0;

    /* The scan includes the rows that have expired, because the clock may be fast. */
    int rc;
    do {
        rc = pushi_scan_table(d, &position, 1, copy_dates, &c, err);
        if (rc == BASE_OK)
            rc = pushi_save(d, &d->state, err);
        if (rc == BASE_OK && node_interrupted(d->session))
            rc = base_err_set(err, BASE_E_INTERRUPTED, "interrupted");
    } while (rc == BASE_OK && position.len);
    base_buf_fini(&position);
    base_buf_fini(&c.row);
    BASE_TRY(rc);

    /* The next collection must also pay for the rows that have no record. */
    next.kept_date_count = next.date_count + (int64_t)(c.row_count / 8);
    pushi_add_deletion(d, get_dates_part(&d->state), 0, INT64_MAX);
    return pushi_save(d, &next, err);
}

/* Deletions. */

/* Replaces the contents of `out` with the tombstones of a row, or with nothing. */
static int extract_tombstones(struct base_slice encoded, struct base_buf *out)
{
    struct model_row row;
    struct model_row_builder builder;
    if (!model_row_decode(encoded, &row))
        return BASE_E_CORRUPT;

    struct model_cells cells = model_cells_begin(&row);
    row.flags &= (uint8_t)~MODEL_ROW_LIVENESS;
    base_buf_reset(out);
    BASE_TRY(model_row_begin_like(&builder, out, &row));
    for (struct model_cell cell; model_cells_next(&cells, &cell) > 0;)
        if (!model_cell_is_live(&cell))
            BASE_TRY(model_row_put_cell(&builder, &cell));
    model_row_end(&builder);
    return BASE_OK;
}

int pushi_retain_deletions(struct pushi_device *d, struct pushi_state *next,
                           struct base_slice batch)
{
    struct base_buf row = {.len_max = SIZE_MAX / 2}, data = row;
    int rc = BASE_OK;
    for (struct base_reader in = base_reader(batch); rc == BASE_OK && base_reader_left(&in);) {
        struct pushi_change change;
        rc = pushi_get_change(&in, &change) ? extract_tombstones(change.row, &row) : BASE_E_CORRUPT;
        if (rc == BASE_OK && row.len)
            rc = node_put_row_change(&data, d->table->id, change.pkey, change.ckey,
                                     base_buf_view(&row));

        if (data.len >= DELETION_ROW_BYTES || (data.len && !base_reader_left(&in))) {
            pushi_add_row(d, NODE_OUTBOX_DELETIONS, next->deletions_end, base_buf_view(&data));
            next->deletions_end += (int64_t)data.len;
            base_buf_reset(&data);
        }
    }
    base_buf_fini(&row);
    base_buf_fini(&data);

    if (next->deletions_end - next->deletions_start > DELETION_BYTES_MAX) {
        next->deletions_start = next->deletions_end - DELETION_BYTES_MAX;
        pushi_add_deletion(d, NODE_OUTBOX_DELETIONS, 0, next->deletions_start);
    }
    return rc;
}
