/* The progress of a statement, which SQLite does not report. */
#ifndef VTAB_SQLITE_ROW_COUNTS_H
#define VTAB_SQLITE_ROW_COUNTS_H

#include <stdint.h>

/* The rows of partitioned tables that a connection has processed. Any thread may load the counts.
 * Only the thread that uses the connection may change them, for example to reset them. */
struct vtab_row_counts {
    _Atomic uint64_t read;    /* by cursors, including rows that a filter then rejects */
    _Atomic uint64_t written; /* inserted, updated or deleted, whether or not they are committed */
};

#endif
