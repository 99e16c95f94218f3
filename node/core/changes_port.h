/* Serves the requests for change logs (replication/cdc/messages.h) from a store. Every transport
 * ends here. The simulator uses it too. */
#ifndef NODE_CORE_CHANGES_PORT_H
#define NODE_CORE_CHANGES_PORT_H

#include "base/bytes.h"

struct model_schema;
struct lsm_store;

/* Validates and executes a request, and appends its response to `out`. A MEMBERS request describes
 * the store as a cluster of one. The errors are those of lsm/cdc/changes.h, and CORRUPT for a
 * malformed request. Thread-safe, and may block on the disk. */
BASE_MUST int nodei_changes_execute(struct lsm_store *store, struct base_slice request,
                                    struct base_buf *out, struct base_err *err);
/* Captures the truncations and the new definitions of the tables in `schema`. Call it when the
 * store has applied the schema, before it is published. Fails only with NOMEM. */
BASE_MUST int nodei_changes_note_schema(struct lsm_store *store, const struct model_schema *schema,
                                        struct base_err *err);

#endif
