/* One data directory, any number of processes: who opens it first owns it, the others ask it.
 * README.md says how. */
#ifndef NODE_SHARE_SHARE_H
#define NODE_SHARE_SHARE_H

#include "node/core/core.h"

struct node;
struct nodei_backend;

/* The owner. Before its timestamps are opened: memory that the others will see. */
BASE_MUST int nodei_share_prepare(struct node *node, struct base_err *err);
/* The door, still shut: who comes waits. After this nothing can fail any more. */
BASE_MUST int nodei_share_open(struct node *node, struct base_err *err);
/* Let others in. Everything else is open, and sessions of this process use it. */
void nodei_share_let_in(struct node *node);
/* Nobody is in any more, and nobody comes. Before anything else is closed. */
void nodei_share_close(struct node *node);

/* The others. UNAVAILABLE: nobody answers (yet, or any more); VERSION, CONFIG, LIMIT: it refuses,
 * and says why; UNAUTHORIZED: it does not accept this user. */
BASE_MUST int nodei_attach(struct node *node, struct base_err *err);
/* Makes a reader use its secondary instance, which is loaded or brought up to date. Returns BUSY if
 * concurrent writes prevent a consistent state, or the error of reading the files. */
BASE_MUST int nodei_attach_to_files(struct node *node, struct base_err *err);
/* Stops using the secondary instance, if there is one, and frees its memory. */
void nodei_detach_from_files(struct node *node);
/* … and then, when it is the first time, its schema. Not under the node's owner_lock: the owner may
 * have gone meanwhile, and another one is looked for. */
BASE_MUST int nodei_attach_schema(struct node *node, struct base_err *err);
/* Forget the owner; nothing is under way. */
void nodei_detach(struct node *node);
extern const struct nodei_backend nodei_backend_attached;
/* Ask the owner to give the directory up; it does so soon after. BUSY: it cannot, and says why;
 * else as nodei_attach. */
BASE_MUST int nodei_share_ask_for(struct node *node, struct base_err *err);
/* The owner gives it up: sessions are to ask whoever owns it next. NOMEM. */
BASE_MUST int nodei_share_turn_away(struct node *node);

/* Over a fork: what the child goes through is still; then it closes its copies of sockets, and asks
 * the owner itself. */
void nodei_share_fork(struct node *node, enum nodei_fork_phase phase);
#endif
