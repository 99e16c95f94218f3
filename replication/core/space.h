/* The writes that a replica accepts when its disk is full (docs/decisions/0141). */
#ifndef REPLICATION_CORE_SPACE_H
#define REPLICATION_CORE_SPACE_H

#include "replication/core/core.h"

#define REPLI_NO_SPACE "a replica has no space left on its disk"

/* Returns NOSPACE if the encoded mutations would use space that is reserved for freeing the disk.
 * `is_repair` is set if other replicas already have them. */
BASE_MUST int repli_check_space(struct repl *repl, struct base_slice group, bool is_repair,
                                struct base_err *err);
/* Applies that check to an operation of the store, and sets op->err. Streamed blocks count as
 * ordinary writes. */
BASE_MUST int repli_check_op_space(struct repl *repl, struct repl_store_op *op);
/* Returns true if any write of this size is accepted. */
bool repli_has_space(struct repl *repl, size_t bytes);

#endif
