/* The writes that a replica accepts when its disk is full
 * (docs/design/ordinary-tables.md#a-full-disk), or when it has reached a soft limit
 * (docs/design/writes.md).
 *
 * The soft limits are those of the change feeds and of the batchlog, which holds view updates. A
 * replica checks them before a write is promised, that is, accepted in Paxos or logged in a batch.
 * From then on the write is "owed", and may exceed them. */
#ifndef REPLICATION_CORE_SPACE_H
#define REPLICATION_CORE_SPACE_H

#include "model/schema/table.h"
#include "replication/core/core.h"

/* Returns NOSPACE if the encoded mutations would use space that is reserved for freeing the disk.
 * `is_repair` is set if other replicas already have them. */
BASE_MUST int repli_check_space(struct repl *repl, struct base_slice group, bool is_repair,
                                struct base_err *err);
/* Applies that check to an operation of the store, and sets op->err. Streamed blocks count as
 * ordinary writes. */
BASE_MUST int repli_check_op_space(struct repl *repl, struct repl_store_op *op);
/* Returns true if any write of this size is accepted. */
bool repli_has_space(struct repl *repl, size_t bytes);

/* Returns true if a soft limit can refuse writes to `table`, which may be NULL. */
static inline bool repli_has_soft_limits(const struct model_table *table)
{
    return table && (table->options.cdc || table->view_count);
}
/* Returns OVERLOADED if the batchlog takes no entries other than those of owed writes. */
BASE_MUST int repli_check_batchlog_limit(const struct repl *repl, struct base_err *err);
/* Returns NOSPACE if the table's change feed is full, and OVERLOADED if the batchlog has no room
 * for its view updates. An unknown table passes. */
BASE_MUST int repli_check_table_limits(struct repl *repl, struct base_uuid table_id,
                                       struct base_err *err);
/* Applies that check to the table of each encoded mutation. */
BASE_MUST int repli_check_soft_limits(struct repl *repl, struct base_slice group,
                                      struct base_err *err);

#endif
