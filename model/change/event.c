/* Splits a mutation into events (model/change/event.h). The numbers of the events are part of their
 * IDs and of cursors, so the order here must never change. */
#include "model/change/event.h"

#include "model/row/merge.h"
#include "model/type/key.h"

static const uint8_t static_ckey[] = {MODEL_KEY_STATIC}, last_ckey[] = {MODEL_KEY_AFTER};

const char *model_event_get_op_name(enum model_event_op op)
{
    static const char *const names[] = {
        [MODEL_EVENT_INSERT] = "insert",
        [MODEL_EVENT_UPDATE] = "update",
        [MODEL_EVENT_DELETE] = "delete",
        [MODEL_EVENT_DELETE_RANGE] = "delete_range",
        [MODEL_EVENT_DELETE_PARTITION] = "delete_partition",
        [MODEL_EVENT_TRUNCATE] = "truncate",
        [MODEL_EVENT_SCHEMA] = "schema",
    };
    return names[op];
}

static int report_corrupt(struct base_err *err)
{
    return base_err_set(err, BASE_E_CORRUPT, "decode change: the mutation is malformed");
}

int model_events_begin(struct model_events *events, struct base_slice mutation,
                       struct base_err *err)
{
    struct base_reader in = base_reader(mutation);
    *events = (struct model_events){0};
    if (!model_mutation_decode(&in, &events->rest) || base_reader_left(&in) != 0) {
        *events = (struct model_events){0};
        return report_corrupt(err);
    }
    events->ranges = events->rest.ranges;
    events->has_deletion = !model_deletion_is_none(events->rest.deletion);
    return BASE_OK;
}

bool model_events_has_next(const struct model_events *events)
{
    const struct model_mutation *rest = &events->rest;
    return events->has_deletion || events->has_write || rest->range_count || rest->static_row.len ||
           rest->row_count;
}

static struct model_event make_deletion(enum model_event_op op, struct base_slice ckey,
                                        struct base_slice end_ckey, int64_t ts)
{
    return (struct model_event){.op = op, .ckey = ckey, .end_ckey = end_ckey, .writetime_us = ts};
}

/* Returns the timestamp of the newest partition or range deletion of the change over a row. */
static int64_t find_covering_ts(const struct model_events *events, struct base_slice ckey)
{
    struct base_reader ranges = events->ranges;
    struct model_range_deletion range;
    int64_t ts = events->rest.deletion.ts;
    while (ckey.data != static_ckey && base_reader_left(&ranges) &&
           model_mutation_next_range(&ranges, &range))
        if (range.deletion.ts > ts && base_slice_compare(range.lo, ckey) < 0 &&
            base_slice_compare(ckey, range.hi) < 0)
            ts = range.deletion.ts;
    return ts;
}

/* Sets *event to the contents of a row, and *deleted_ts to the timestamp of its deletion. Where one
 * of them is absent, its timestamp is MODEL_TS_NONE. In a materialized view, the view liveness cell
 * stands for the row marker or, if it is dead, for a deletion. */
static bool decode_row(struct base_slice ckey, struct base_slice encoded, int64_t covering_ts,
                       struct model_event *event, int64_t *deleted_ts)
{
    struct model_row row;
    struct model_cell cell;
    int more;
    if (!model_row_decode(encoded, &row) || model_row_is_empty(&row))
        return false;

    struct model_cell row_marker = {.ts = model_row_liveness_ts(&row)};
    if (row.flags & MODEL_ROW_LIVENESS_TTL)
        row_marker = (struct model_cell){.flags = MODEL_CELL_EXPIRING,
                                         .ts = row_marker.ts,
                                         .ttl = row.ttl,
                                         .local_s = row.expires_s};

    *event = (struct model_event){.ckey = ckey,
                                  .end_ckey = ckey,
                                  .row = row,
                                  .writetime_us = row_marker.ts,
                                  .deleted_ts = covering_ts > row.deletion.ts ? covering_ts
                                                                              : row.deletion.ts};
    if (row_marker.ts <= event->deleted_ts)
        row_marker = (struct model_cell){.ts = MODEL_TS_NONE};
    event->ttl_s = row_marker.ttl;
    *deleted_ts = row.deletion.ts;

    /* The event reports the newest timestamp and the longest TTL among the cells. */
    struct model_cells cells = model_cells_begin(&row);
    while ((more = model_cells_next(&cells, &cell)) > 0) {
        if (cell.column == MODEL_COLUMN_VIEW_LIVENESS && (cell.flags & MODEL_CELL_DEAD)) {
            *deleted_ts = cell.ts;
            event->writetime_us = MODEL_TS_NONE;
            return true;
        }
        if (cell.column == MODEL_COLUMN_VIEW_LIVENESS)
            row_marker = cell;
        if (cell.ts > event->writetime_us)
            event->writetime_us = cell.ts;
        if ((cell.flags & MODEL_CELL_EXPIRING) && cell.ts > event->deleted_ts &&
            cell.ttl > event->ttl_s)
            event->ttl_s = cell.ttl;
    }

    event->row_marker = row_marker;
    event->op = row_marker.ts == MODEL_TS_NONE ? MODEL_EVENT_UPDATE : MODEL_EVENT_INSERT;
    return more == 0;
}

/* Returns the first event of a row, and keeps the second, if there is one, for the next call. */
static bool split_row(struct model_events *events, struct base_slice ckey, struct base_slice row,
                      struct model_event *event)
{
    int64_t deleted_ts;
    if (!decode_row(ckey, row, find_covering_ts(events, ckey), event, &deleted_ts))
        return false;
    if (deleted_ts != MODEL_TS_NONE) {
        events->write = *event;
        events->has_write = event->writetime_us != MODEL_TS_NONE;
        *event = make_deletion(MODEL_EVENT_DELETE, ckey, ckey, deleted_ts);
        event->row = events->write.row;
    }
    return true;
}

static bool take_event(struct model_events *events, struct model_event *event)
{
    struct model_mutation *rest = &events->rest;
    struct base_slice ckey, row;
    if (events->has_write) {
        events->has_write = false;
        *event = events->write;
        return true;
    }

    if (events->has_deletion) {
        events->has_deletion = false;
        *event = make_deletion(MODEL_EVENT_DELETE_PARTITION, base_slice(static_ckey, 1),
                               base_slice(last_ckey, 1), rest->deletion.ts);
        return true;
    }

    if (rest->range_count) {
        struct model_range_deletion range;
        rest->range_count--;
        if (!model_mutation_next_range(&rest->ranges, &range))
            return false;
        *event = make_deletion(MODEL_EVENT_DELETE_RANGE, range.lo, range.hi, range.deletion.ts);
        return true;
    }

    if (rest->static_row.len) {
        row = rest->static_row;
        rest->static_row = (struct base_slice){0};
        return split_row(events, base_slice(static_ckey, 1), row, event);
    }

    BASE_ASSERT(rest->row_count > 0);
    rest->row_count--;
    return model_mutation_next_row(&rest->rows, &ckey, &row) && split_row(events, ckey, row, event);
}

int model_events_next(struct model_events *events, struct model_event *event, struct base_err *err)
{
    BASE_ASSERT(model_events_has_next(events));
    if (!take_event(events, event))
        return report_corrupt(err);
    event->pkey = events->rest.pkey;
    event->number = events->count++;
    return BASE_OK;
}
