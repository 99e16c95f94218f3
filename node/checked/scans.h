/* The scans of a transaction. The record has digests only of the rows that a scan has found. A
 * commit that writes another row tests whether the scan would find it now, which is a conflict:
 * the row has arrived or changed since, and the transaction has acted as if it had seen it. */
#ifndef NODE_CHECKED_SCANS_H
#define NODE_CHECKED_SCANS_H

#include "model/row/read.h"

struct nodei_columns;
struct nodei_record;

/* A read of several partitions, by an index or otherwise. It is allocated in the record's arena. */
struct nodei_scan {
    struct nodei_scan *next; /* in its group */
    uint64_t number;         /* of its recorder */
    struct model_read cmd;
    uint64_t row_count;
    /* The state only moves down this list. */
    enum {
        SCAN_PARTIAL,  /* the reader has seen the rows up to the one with `pkey` and `ckey` */
        SCAN_COMPLETE, /* it has seen all */
        SCAN_INEXACT,  /* it has rejected a row by a test of its own, which cannot be repeated */
    } progress;
    struct base_buf pkey, ckey;
};

/* The scans of one table whose digests cover the same columns, in the order of their numbers. */
struct nodei_scan_group {
    struct nodei_scan_group *next;
    struct base_uuid table_id;
    const struct nodei_columns *columns;
    struct nodei_scan *first, **end;
};

/* Adds the scan `cmd` to the record, and sets *out to it. *out is NULL if the scan does not return
 * its rows in the order of their keys, or if the record has too many. Returns NOMEM on failure. */
BASE_MUST int nodei_add_scan(struct nodei_record *record, const struct model_read *cmd,
                             const struct nodei_columns *columns, uint64_t number,
                             struct nodei_scan **out);
/* Notes that the reader has received `row`, which has no pkey at the end. Returns NOMEM on
 * failure. */
BASE_MUST int nodei_advance_scan(struct nodei_scan *scan, const struct model_live_row *row);
/* Sets *is_missed if `scan`, or a later one of its group with a number below `end`, has passed the
 * place of the live `row` and would return it. It changes nothing, so any thread may call it. */
BASE_MUST int nodei_test_scans(const struct nodei_scan *scan, uint64_t end,
                               const struct model_table *table, const struct model_live_row *row,
                               bool *is_missed, struct base_err *err);

#endif
