/* The write times and expiry times with which a device sends its rows (README.md, "Clocks").
 *
 * The functions do no I/O: the same rows, calendar, records and order give the same dates. A pass
 * relies on that to repeat a step after a crash, so a change of the rules is a change of the
 * outbox's format. Times are in microseconds since 1970. */
#ifndef FEATURES_PUSH_DATING_H
#define FEATURES_PUSH_DATING_H

#include "node/outbox/outbox.h"

#define PUSHI_SECOND_US INT64_C(1000000)
#define PUSHI_TOLERANCE_US (5 * PUSHI_SECOND_US) /* a clock that is wrong by less counts as right */
/* 2026-01-01. No store was written earlier, so an earlier wall clock is wrong. */
#define PUSHI_EARLIEST_US (INT64_C(1767225600) * PUSHI_SECOND_US)

/* The structs are stored with node_outbox_put_numbers(). */

/* A comparison of the device's clocks with the cluster's. */
struct pushi_reading {
    int64_t cluster_us; /* 0 if there has been no comparison */
    struct node_clocks clocks;
    int64_t since_us; /* by the cluster's clock, entries of later rounds are not older */
};
/* All that the date of the next row depends on. */
struct pushi_calendar {
    struct pushi_reading current, previous; /* at the start of this round, and of the one before */
    int64_t floor_us;                       /* the latest date so far */
    /* The timestamps that have been replaced by later dates, and by earlier ones. */
    struct pushi_replaced {
        int64_t is_set;
        int64_t ts_min_us, ts_max_us, date_min_us, date_max_us;
    } raised, lowered;
    int64_t was_slow; /* 1 once a row may have been written under a slow clock */
};

/* The record of how one timestamp of a row was first sent. */
struct pushi_date {
    int64_t date_us;
    int64_t lag_s; /* converts the expiry times of its values to the cluster's clock */
};

enum pushi_origin {
    PUSHI_ENTRY,
    PUSHI_ARRIVAL,  /* an entry that is dated after the calendar's floor */
    PUSHI_BACKFILL, /* a change that has a timestamp of its row, and so takes that one's date */
    PUSHI_FIRST_COPY,
    PUSHI_BACKDATED_COPY, /* a first copy that must lose against the cluster's data */
    PUSHI_RESEND,
};

/* The dating of the rows of one entry, or of the existing rows. */
struct pushi_dating {
    struct pushi_calendar *calendar;
    const struct model_table *table;
    struct node_clocks clocks; /* of the entry, or when the copy was requested */
    enum pushi_origin origin;
    /* `record` receives each timestamp of the row that gets another date. For a backfill or a
     * resend, `find` replaces *date with what was recorded, if anything. */
    void (*record)(void *ctx, int64_t ts_us, struct pushi_date date);
    int (*find)(void *ctx, int64_t ts_us, struct pushi_date *date);
    void *ctx;
};
/* Appends the encoded `row` with its dates, or nothing if it has only cells of dropped columns, and
 * advances the calendar. Sets *expires_s to the time by the cluster's clock at which its last value
 * expires, or to INT64_MAX. Returns CORRUPT, NOMEM, LIMIT or an error of `find`. */
BASE_MUST int pushi_date_row(const struct pushi_dating *dating, struct base_slice row,
                             struct base_buf *out, int64_t *expires_s);

#endif
