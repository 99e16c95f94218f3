/* The read subsystem: coordinator and replica sides of a read. */
#ifndef REPLICATION_READ_READ_H
#define REPLICATION_READ_READ_H

#include "model/row/merge.h"
#include "replication/core/subsystem.h"

struct model_table;
struct repl_read;
struct ring_placement;

/* Returns false if the table has the option read_repair = 'NONE'. */
bool repli_has_read_repair(const struct model_table *table);

/* Computes a read repair. Appends to `out` the mutations that `replica_version` lacks relative to
 * `merged`, and stores their number in *count. Both sources must come from the same command and
 * keep tombstones. Closes both. */
BASE_MUST int repli_repair_compute_difference(struct base_uuid table_id, bool reversed,
                                              struct model_source *merged,
                                              struct model_source *replica_version,
                                              struct base_buf *out, size_t *count,
                                              struct base_err *err);

/* Appends to `out` the current page of a single-partition read as mutations, and stores their
 * number in *count. Appends nothing if the local replica has returned the same page. Returns
 * CORRUPT, NOMEM or LIMIT, with the message in the read's outcome. */
BASE_MUST int repli_read_put_missing_rows(struct repl_read *read, struct base_buf *out,
                                          size_t *count);

/* Returns whether `member`, which may be -1, is in the read set of all the tokens (after, upto], or
 * with `for_writes` in their write set. */
bool repli_is_replica_of(const struct ring_placement *placement, int member, int64_t after,
                         int64_t upto, bool for_writes);

/* Returns the monotonic time before which the streaming throttle allows no more data to be sent.
 * All streams to nodes that take over ranges share this throttle. */
uint64_t repli_stream_throttle_until_ns(const struct repl *repl);
/* Charges `bytes`, which are being sent now, to the streaming throttle. */
void repli_stream_throttle_charge(struct repl *repl, uint64_t bytes);

extern const struct repli_subsystem repli_reads_subsystem;
/* Returns `bytes`, or less if the throttle would take too long to pay for a page of that size. The
 * next COPY waits for that, and must not time out. */
uint64_t repli_limit_copy_page(const struct repl *repl, uint64_t bytes);

#endif
