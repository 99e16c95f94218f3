/* Automatic snapshots before a DROP or TRUNCATE. parts.h declares the state of all snapshots. */
#ifndef NODE_CORE_BACKUPS_H
#define NODE_CORE_BACKUPS_H

#include "node/core/parts.h"

/* auto_snapshot.c. The caller of both functions holds ddl_mutex. */

/* Applies the option auto_snapshot to the change from node->schema to `after`, before that is
 * recorded. The saved tables reject writes with STALE until nodei_auto_snapshot_end(), so every
 * write that the change removes is in the snapshots. After a failure the change must not be
 * recorded. A cluster member gets no error for a full disk, and then has no snapshot. */
BASE_MUST int nodei_auto_snapshot_begin(struct node *node, const struct model_schema *after,
                                        struct base_err *err);
/* Lets the saved tables accept writes again, once they are truncated or the change from `before`
 * has been given up. */
void nodei_auto_snapshot_end(struct node *node, const struct model_schema *before,
                             const struct model_schema *after);

#endif
