/* Rebuilds the history of the metadata log, that is, the hashes of its recent entries, when the
 * stored ring state lacks it. This happens in a cluster that is not fully upgraded. */
#ifndef NODE_CLUSTER_LOG_HISTORY_H
#define NODE_CLUSTER_LOG_HISTORY_H

#include "base/bytes.h"

struct cat_catalog;
struct ring_state;

/* Gives `ring`, which has just been decoded from `catalog`, the hashes of the entries that the
 * catalog keeps, unless it has a history already. The history ends before an unreadable entry.
 * Blocks on the disk. Returns NOMEM on failure. */
BASE_MUST int nodei_log_history_load(struct cat_catalog *catalog, struct ring_state *ring,
                                     struct base_err *err);

#endif
