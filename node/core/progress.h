/* The file store/PROGRESS records how far the store has advanced: the last applied metadata epoch
 * and the end of the commit log. A start compares them with the catalog and the commit log, and so
 * detects that one of those was replaced by an older copy (docs/design/storage.md#corruption,
 * docs/formats/data_directory.md).
 *
 * Both numbers are lower bounds. They are written after the state that they describe is durable, so
 * a crash, a failed write or a release that does not know the file only makes them too low. A
 * missing or corrupt file imposes no bound. */
#ifndef NODE_CORE_PROGRESS_H
#define NODE_CORE_PROGRESS_H

#include "node/core/parts.h"

#define NODEI_CATALOG_REMEDY                                                                       \
    "put back the catalog that belongs to store/, restore the whole data directory from one "      \
    "backup, or replace this node"

/* Returns what is recorded, or zeros. The owner caches it, so its calls must not overlap. */
struct nodei_progress nodei_progress_read(struct node *node);

/* Returns CORRUPT if the catalog is older than the store or belongs to another node, or if it has
 * tables but the store is missing. It needs node->catalog and node->identity, and changes
 * nothing. */
BASE_MUST int nodei_progress_check_catalog(struct node *node, struct base_err *err);

/* Durably raises the recorded numbers to at least the given ones, and logs a failure. Only the
 * directory's owner may call it, and calls must not overlap. */
void nodei_progress_advance(struct node *node, uint64_t epoch, uint64_t log_end);

#endif
