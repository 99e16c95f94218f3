/* The lines of the slow-query log that describe SQL statements (docs/design/sql.md). */
#ifndef VTAB_CONNECTION_SLOW_LOG_H
#define VTAB_CONNECTION_SLOW_LOG_H

#include <stdbool.h>
#include <stdint.h>

struct vtabi_site;
struct vtabi_table;

/* What a statement has read through one cursor, or written to one table. */
struct vtabi_usage {
    uint64_t began_ns; /* from vtabi_usage_begin(); 0 if nothing is being measured */
    uint64_t rows;     /* read before filtering, or written */
    uint64_t tombstones;
    bool has_uncounted_tombstones; /* another process may have skipped some */
    bool is_full_scan;
    bool has_failed;
};

/* Starts the clock. `site` may be NULL or closed. */
void vtabi_usage_begin(struct vtabi_usage *usage, const struct vtabi_site *site);

/* Stops the clock, and logs the running statement if it was slow or has scanned. `plan` must
 * contain no values. *quiet_until_ns is the plan's record of when it may next be logged as a scan,
 * and may be NULL if it never is. This function runs no SQL, and waits only if it logs. */
void vtabi_usage_end(struct vtabi_usage *usage, const struct vtabi_table *table, const char *plan,
                     uint64_t *quiet_until_ns);

#endif
