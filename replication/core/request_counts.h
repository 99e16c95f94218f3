/* How writes count in struct repl_stats (admission.c). A write counts when it ends: once as a
 * request, once in the histogram of the same type, and at most once as a failure. */
#ifndef REPLICATION_CORE_REQUEST_COUNTS_H
#define REPLICATION_CORE_REQUEST_COUNTS_H

#include "model/row/transaction.h"
#include "model/schema/table.h"

struct repl;

/* Counts a write that has ended with `rc`. An unavailable one counts as a plain write that took no
 * time, so that repl_adjust_write_failures() can retract it exactly. Call this on the loop. */
void repl_count_write(struct repl *repl, int rc, bool is_conditional, uint64_t elapsed_ns);

/* Returns true if the transaction only waits for the rivals of a statement. If it is unavailable,
 * it is not counted, because the statement continues and meets the failure again. */
static inline bool repl_is_optional_hold(const struct model_transaction *spec)
{
    return spec->pauses && spec->read_count && !spec->reads->table->options.transactional;
}

#endif
