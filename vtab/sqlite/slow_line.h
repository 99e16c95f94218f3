/* The line of the slow-query log for an SQL statement on either kind of table. */
#ifndef VTAB_SQLITE_SLOW_LINE_H
#define VTAB_SQLITE_SLOW_LINE_H

#include "base/bytes.h"

struct node_session;

/* From this threshold on, the coarse clock is precise enough to time statements. */
#define VTABI_COARSE_TIMEOUT_MIN_NS UINT64_C(100000000)

struct vtabi_slow_line {
    struct base_slice heading; /* the measurements, without values */
    struct base_slice text;    /* of the statement, with its literals */
    /* Returns true if a token in double quotes is known to name a table or a column. */
    bool (*is_name)(const void *ctx, struct base_slice token);
    const void *ctx;
    uint64_t omitted; /* from node_admit_slow_line() */
    bool has_failed;
    bool may_wait; /* as in node_log_statement() */
};

/* Redacts the text, and writes the line to the slow-query log and to SQLite's. It runs no SQL. */
void vtabi_write_slow_line(struct node_session *session, const struct vtabi_slow_line *line);

#endif
