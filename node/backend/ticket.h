/* Overload control (replication/core/overload.h) for the requests that this process coordinates for
 * its own sessions. The threads of an `http://` client thus wait here, before a replica has seen
 * any part of their requests. */
#ifndef NODE_BACKEND_TICKET_H
#define NODE_BACKEND_TICKET_H

#include "replication/core/ports.h"

struct node_cluster;
struct node_session;

enum nodei_ticket_kind {
    NODEI_TICKET_READ,
    NODEI_TICKET_LOOKUP, /* by an index */
    NODEI_TICKET_SCAN,
    NODEI_TICKET_WRITE,
    NODEI_TICKET_PAXOS
};

struct nodei_ticket {
    struct repl_ticket inner;
    struct node_cluster *cluster;
    struct base_uuid table_id;
    struct repl_outcome *outcome;
    void (*proceed)(struct nodei_ticket *ticket, bool is_refused);
};

/* Prepares a ticket on the session's thread. `proceed` will be called once on the loop's thread,
 * either to start the request, or with `is_refused` after *outcome has been set to OVERLOADED. The
 * request never waits if `table_id` is NULL, or if the session has a timeout of its own. */
void nodei_ticket_init(struct nodei_ticket *ticket, const struct node_session *session,
                       const struct base_uuid *table_id, enum nodei_ticket_kind kind,
                       struct repl_outcome *outcome,
                       void (*proceed)(struct nodei_ticket *ticket, bool is_refused));
/* Starts or queues the request. Call it on the loop's thread. */
void nodei_ticket_submit(struct nodei_ticket *ticket);
/* Ends the request or its wait, on the loop's thread. `has_run` is false if it was cancelled. Does
 * nothing if the ticket is zeroed or has already ended. */
void nodei_ticket_end(struct nodei_ticket *ticket, bool has_run);

#endif
