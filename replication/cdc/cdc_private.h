/* The state that client.c and server.c share. */
#ifndef REPLICATION_CDC_CDC_PRIVATE_H
#define REPLICATION_CDC_CDC_PRIVATE_H

#include <sys/queue.h>

#include "replication/cdc/messages.h"
#include "replication/core/core.h"

struct repli_cdc {
    LIST_HEAD(, repli_cdc_call) calls;      /* to other members, on behalf of clients */
    LIST_HEAD(, repli_cdc_call) probes;     /* one for each member that has stopped responding */
    LIST_HEAD(, repli_cdc_request) waiting; /* LIST requests that wait for Paxos */
    size_t paxos_waiter_count;              /* includes those whose requests have moved on */
    size_t adoption_count;                  /* ADOPT requests in the store */
};

/* Serves a peer's request, or the request of a client of this node. (server.c) */
void repli_cdc_handle(struct repl *repl, struct repl_inbound *in);
void repli_cdc_serve_locally(struct repl *repl, struct repl_log_call *call);
/* Fails the requests that wait for Paxos. (server.c) */
void repli_cdc_abort_waits(struct repl *repl);

#endif
