/* Internal functions for starting and stopping a node. */
#ifndef NODE_NODE_PRIVATE_H
#define NODE_NODE_PRIVATE_H

#include <sys/types.h>

#include "node/core/core.h"

/* Like node_open(), but with the daemon's configuration and callback (struct nodei_daemon). */
BASE_MUST int nodei_open_configured(const struct node_config *config,
                                    const struct nodei_daemon *daemon, struct node **out,
                                    struct base_err *err);

/* Shared by open.c and fork.c. */
/* Starts a coordinator-only node: publishes an empty schema, chooses a host id, sets up timestamps,
 * and opens the cluster's event loop or the native-protocol backend. */
BASE_MUST int nodei_start_coordinator_only(struct node *node, struct base_err *err);
/* Starts the coordinator-only node of a forked child, unless another thread has done so, and waits
 * until it is ready. After a failure, the next request tries again. */
BASE_MUST int nodei_reconnect(struct node *node, const struct node_session *session,
                              struct base_err *err);
/* Handles one phase of fork() for an open node. The registry's fork handlers call it. */
void nodei_handle_fork(struct node *node, enum node_fork_phase phase);

/* Makes this process the owner of the data directory, which must exist, or attaches it to the
 * current owner (ownership.c). */
BASE_MUST int nodei_own_or_attach(struct node *node, const struct nodei_daemon *daemon,
                                  struct base_err *err);
/* Decides whether the node starts as a reader, which does not write to the directory or own it, and
 * sets `is_reader` (docs/design/processes.md). */
BASE_MUST int nodei_choose_access(struct node *node, struct base_err *err);
/* Turns a reader into a node that can write. Implements node_enable_writes(). */
BASE_MUST int nodei_enable_writes(struct node *node, struct base_err *err);
/* Takes over the directory after its owner has gone, or attaches to the new owner. */
BASE_MUST int nodei_take_over_or_attach(struct node *node, struct base_err *err);
/* Gives up the directory so that a daemon can own it. This process stays the owner if its store
 * cannot be closed in time. */
void nodei_yield_ownership(struct node *node);
/* Flushes the store while attached processes are still being served, so that the next owner has
 * little commit log to replay. */
void nodei_flush_before_release(struct node *node);
/* Closes the store, executor and catalog and releases the lock, skipping those that are not
 * open. */
void nodei_release_ownership(struct node *node);
/* These implement `suspend` and `resume` of struct nodei_lifecycle. */
bool nodei_suspend(struct node *node);
bool nodei_resume(struct node *node);

#endif
