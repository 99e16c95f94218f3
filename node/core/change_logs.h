/* Connects the node's options to the store's change logs (lsm/cdc/changes.h). */
#ifndef NODE_CORE_CHANGE_LOGS_H
#define NODE_CORE_CHANGE_LOGS_H

#include "base/err.h"

struct node;

/* Passes the cdc_* options to the store, which has no open table yet. */
BASE_MUST int nodei_change_logs_configure(struct node *node, struct base_err *err);

#endif
