/* Multi-process access to one data directory. The first process that opens the directory owns it,
 * and other processes send their requests to that owner. See README.md. */
#ifndef NODE_IPC_IPC_H
#define NODE_IPC_IPC_H

#include "node/core/core.h"

/* Creates the owner's struct nodei_shared_state in memory that other processes can map. Call it
 * before the node's timestamps are opened. */
BASE_MUST int nodei_ipc_create_shared_state(struct node *node, struct base_err *err);
/* Creates the owner's socket and listener thread. Clients that connect wait until
 * nodei_ipc_start_accepting(), which cannot fail. */
BASE_MUST int nodei_ipc_open(struct node *node, struct base_err *err);
/* Starts accepting clients. Call it once the rest of the node is open and this process's own
 * sessions can use it. */
void nodei_ipc_start_accepting(struct node *node);
/* Disconnects all clients, waits for their threads and stops listening. Call it before closing any
 * other part of the node. */
void nodei_ipc_close(struct node *node);
/* Makes the server refuse clients with UNAVAILABLE, and call nodei_close_if_suspended() on its own
 * thread after a quarter of a second. Returns false if it has had a client, or has no timer. */
bool nodei_ipc_suspend(struct node *node);
/* Undoes that. Returns false if the socket has been replaced, as every other owner does. The caller
 * holds the directory's lock. */
bool nodei_ipc_resume(struct node *node);

/* Attaches this process to the directory's owner as a client. Returns UNAVAILABLE if no owner is
 * listening (yet, or any longer), and UNAUTHORIZED if the owner does not accept this user. Returns
 * VERSION, CONFIG or LIMIT with the owner's message if it rejects the handshake. */
BASE_MUST int nodei_attach(struct node *node, struct base_err *err);
/* Makes a reader (a node that has not enabled writes, and so does not become the owner) use its
 * secondary instance, a private read-only view of the directory's files. The instance is loaded or
 * brought up to date. Returns BUSY if concurrent writes prevent a consistent state, or the error of
 * reading the files. */
BASE_MUST int nodei_attach_to_files(struct node *node, struct base_err *err);
/* Stops using the secondary instance, if there is one, and frees its memory. Transactions keep
 * the snapshots that they have there, unless `keeps_snapshots` is false. */
void nodei_detach_from_files(struct node *node, bool keeps_snapshots);
/* Fetches the schema from the owner after attaching, unless the node already has one. The caller
 * must not hold node->owner_lock: if the owner exits during the request, this function takes that
 * lock to find a new owner. */
BASE_MUST int nodei_attach_schema(struct node *node, struct base_err *err);
/* Closes the connections to the owner and frees the client state. No request may be in flight. */
void nodei_detach(struct node *node);
extern const struct node_backend nodei_backend_attached;
/* Asks the owner to release the directory, which it does shortly after this returns. Returns BUSY
 * with the reason if it cannot. Other errors are as for nodei_attach(). */
BASE_MUST int nodei_ipc_request_takeover(struct node *node, struct base_err *err);
/* Switches the node to the client backend, so that its sessions send requests to whichever process
 * owns the directory next. An owner calls this when it releases the directory, and so does a forked
 * child, which connects on its first request. Returns NOMEM on failure. */
BASE_MUST int nodei_ipc_become_client(struct node *node);

#endif
