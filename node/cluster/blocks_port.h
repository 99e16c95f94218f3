/* SSTable block streaming: implements the REPL_STORE_BLOCKS operation of replication's storage
 * interface (the store port) over lsm/. */
#ifndef NODE_CLUSTER_BLOCKS_PORT_H
#define NODE_CLUSTER_BLOCKS_PORT_H

#include "base/err.h"

struct lsm_store;
struct repl_blocks;

/* Executes the export or import step `blocks->step` and stores its outputs in *blocks. May block on
 * the disk. Returns the result of the corresponding lsm_export_* or lsm_import_* call. */
BASE_MUST int nodei_blocks_execute(struct lsm_store *store, struct repl_blocks *blocks,
                                   struct base_err *err);

#endif
