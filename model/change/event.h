/* The events of change data capture. A captured mutation is split into events, each of which writes
 * one row or deletes one thing. docs/cdc.md specifies the events and their JSON.
 *
 * Splitting needs no schema, so an event has the same number whenever and wherever it is read. The
 * functions are thread-safe and do no I/O. */
#ifndef MODEL_CHANGE_EVENT_H
#define MODEL_CHANGE_EVENT_H

#include "model/row/mutation.h"

struct base_table;

enum base_event_op {
    BASE_EVENT_INSERT, /* writes a row marker, and perhaps cells */
    BASE_EVENT_UPDATE, /* writes or deletes cells of a row or of the static row */
    BASE_EVENT_DELETE,
    BASE_EVENT_DELETE_RANGE,
    BASE_EVENT_DELETE_PARTITION,
    BASE_EVENT_TRUNCATE,
    BASE_EVENT_SCHEMA,
};
/* Returns the name that users see, such as "delete_range". */
const char *base_event_get_op_name(enum base_event_op op);

/* The captured change that an event is part of. */
struct base_event_origin {
    struct base_uuid id;
    int64_t captured_us;          /* microseconds since 1970 */
    uint64_t truncated_epoch;     /* the epoch of the table's latest TRUNCATE, or 0 */
    uint64_t epoch;               /* TRUNCATE and SCHEMA: the metadata epoch of the change */
    struct base_slice definition; /* SCHEMA: the table's definition as CQL */
};

/* The slices borrow from the mutation. TRUNCATE and SCHEMA have only `op` and `number`. */
struct base_event {
    enum base_event_op op;
    uint64_t number; /* within the change, from 0 */
    struct base_slice pkey;
    /* The first and the last clustering position that the event affects. They are equal unless it
     * deletes a range or a partition. */
    struct base_slice ckey, end_ckey;
    struct base_row row;     /* INSERT, UPDATE and DELETE */
    struct base_cell marker; /* INSERT: `ts`, and with the flag EXPIRING `ttl` and `local_s` */
    int64_t writetime_us;    /* the greatest timestamp in the event */
    int32_t ttl_s;           /* the greatest TTL in the event, or 0 if nothing expires */
    /* INSERT and UPDATE: the change deletes the row up to this timestamp, or BASE_TS_NONE. The
     * cells of `row` that are not newer are no part of the event. */
    int64_t deleted_ts;
};
/* Returns whether the event comes from a mutation, and so has a key and a write time. */
static inline bool base_event_has_key(const struct base_event *event)
{
    return event->op != BASE_EVENT_TRUNCATE && event->op != BASE_EVENT_SCHEMA;
}
static inline bool base_event_has_cells(const struct base_event *event)
{
    return event->op == BASE_EVENT_INSERT || event->op == BASE_EVENT_UPDATE;
}

/* Returns whether a deletion in the same change hides all that the event writes. Such an event has
 * a number, but must not be shown. */
static inline bool base_event_is_hidden(const struct base_event *event)
{
    return base_event_has_cells(event) && event->writetime_us <= event->deleted_ts;
}

/* An iterator over the events of a mutation. Their order is the partition deletion, the range
 * deletions, the static row, and then for each row its deletion and its contents. A zeroed iterator
 * has no events. */
struct base_events {
    struct base_mutation rest; /* the parts that have not been returned */
    struct base_reader ranges; /* all range deletions */
    struct base_event write;   /* the contents of the row whose deletion was returned last */
    bool has_deletion, has_write;
    uint64_t count; /* the number of events returned so far */
};
/* Starts iterating over one encoded mutation, which must outlive the iterator and its events.
 * Returns CORRUPT if it is malformed. */
BASE_MUST int base_events_begin(struct base_events *events, struct base_slice mutation,
                                struct base_err *err);
bool base_events_has_next(const struct base_events *events);
/* Returns the next event, which must exist. Fails with CORRUPT. */
BASE_MUST int base_events_next(struct base_events *events, struct base_event *event,
                               struct base_err *err);

/* The textual forms of an event. */
enum base_event_form {
    BASE_EVENT_ID,           /* the change's ID, a colon and the event's number */
    BASE_EVENT_KEY,          /* JSON; needs base_event_has_key() */
    BASE_EVENT_CELLS,        /* JSON; needs base_event_has_cells() */
    BASE_EVENT_POSITION,     /* hexadecimal; needs base_event_has_key() */
    BASE_EVENT_END_POSITION, /* likewise */
    BASE_EVENT_ENVELOPE,     /* JSON on one line, with everything that is known about the event */
    BASE_EVENT_SUMMARY,      /* one line for people */
};
/* An event with what is needed to format it. */
struct base_event_view {
    const struct base_event *event;
    const struct base_event_origin *origin;
    /* The schema under which the change was written, or a later one. Cells that it hides because
     * their column was dropped are omitted. */
    const struct base_table *table;
    struct base_slice cursor; /* used only in the envelope */
};
/* Appends one form of the event. Fails with CORRUPT, NOMEM or LIMIT, leaving `out` unchanged. */
BASE_MUST int base_event_format(const struct base_event_view *view, enum base_event_form form,
                                struct base_buf *out, struct base_err *err);

#endif
