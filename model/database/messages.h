/* The requests of a replicated database's clients to its leader, and the replies
 * (docs/design/ordinary-tables.md#the-leader). The leader is the replica of the head that queues
 * the writers, replaces the registers for them and grants leases.
 *
 * The turn is the database's write lock, and a ticket is a writer's place in the queue for it.
 * A lease promises that the latest commit stays the same. Its ID is a secret of the client, which
 * never uses an ID again once it has declared it ended. Any request may be delivered late or twice.
 *
 * A leader declines a request with BUSY. That has no effect, and the client then reads or writes
 * the head itself. */
#ifndef MODEL_DATABASE_MESSAGES_H
#define MODEL_DATABASE_MESSAGES_H

#include "model/database/head.h"

/* The usual length of a lease, and the greatest. Both include the margin for clocks. Only a cluster
 * with several data centres exceeds the first
 * (docs/design/ordinary-tables.md#several-data-centres). */
#define MODEL_DB_LEASE_NS UINT64_C(200000000)
#define MODEL_DB_LEASE_NS_MAX UINT64_C(2000000000)
#define MODEL_DB_WAIT_NS_MAX UINT64_C(400000000)

/* A client asks for the replica at this place until it knows the leader. A place beyond the last
 * replica selects one in the client's data centre. Nodes of release 0.7.0 and the driver take the
 * place modulo the number of replicas, which gives the first for all usual numbers. */
enum { MODEL_DB_NEAREST_REPLICA = 240 };

/* Returns the length of the longest lease that an acceptor grants to a leader. */
static inline uint64_t model_db_get_longest_lease_ns(bool has_several_dcs)
{
    return has_several_dcs ? MODEL_DB_LEASE_NS_MAX : MODEL_DB_LEASE_NS;
}

/* Returns for how long its holder may rely on a lease that its grantor observes for `ns`. The
 * difference allows their clocks to differ in rate by 3 %. */
static inline uint64_t model_db_shorten_lease(uint64_t ns)
{
    return ns - ns / 32;
}

/* The kinds from MODEL_DB_AWAIT on need the right to write. */
enum model_db_kind {
    MODEL_DB_READ,  /* reads the head, and asks for `lease` */
    MODEL_DB_WATCH, /* waits until `lease` is extended or recalled; the reply has no rows */
    MODEL_DB_LIST, /* reads the head, and the names of the waiting writers as MODEL_DB_SLOT_NAMES */
    MODEL_DB_AWAIT, /* queues `ticket`, and waits until it holds the turn or the head has news */
    MODEL_DB_LEAVE, /* withdraws the tickets that the connection had before `ticket` */
    /* Replaces a register, or returns CONDITION. The leader may add a waiting writer to a state. */
    MODEL_DB_SWAP,
};

/* The members before `expected` are sent as they lie in memory. */
struct model_db_request {
    uint64_t kind;
    uint64_t lease, ended_lease; /* IDs, or 0 */
    /* The reply may have the commits after this one, unless it is 0. In a WATCH, this is instead
     * the ID of the commit for which the lease was granted. */
    uint64_t after;
    /* For how long a WATCH or an AWAIT may be held. If it is not 0 in a SWAP, the new state ends
     * with `ticket` only for the client's next transaction. The leader then drops the ticket at
     * once, or grants `lease` and keeps the ticket for at least this long, and until the
     * request's connection has closed. */
    uint64_t wait_ns;
    /* The time since the ticket first asked for the turn, which orders the queue. In a READ or a
     * WATCH, this is instead the client's latest round trip to the leader, or 0. */
    uint64_t waited_ns;
    uint64_t distrusts_clock; /* the reply must not rest on the leader's own lease */
    uint64_t slot;            /* of a SWAP */
    struct model_db_ticket ticket;
    struct base_slice expected, data, commit; /* of a SWAP; `commit` is the next row of the log */
};

/* A reply is this struct, and then rows: a slot as a varint, and the data after its length. They
 * show the head at one instant after the request's arrival, which is just after a SWAP. */
struct model_db_reply {
    uint64_t replica; /* the leader's place among the replicas of the head, from 1 */
    /* If not 0, the replica through which the next AWAIT should go. That one can announce the turn
     * half a round trip before the leader. */
    uint64_t await_replica;
    uint64_t held_ns;  /* from the request's arrival to the reply */
    uint64_t lease_ns; /* from the request's arrival to the end of `lease`, or 0 without one */
    uint64_t position; /* of a ticket that waits at the leader, from 1; otherwise 0 */
};
/* This row has MODEL_DB_NAME_SIZE bytes for each writer, and then the leader's address in fewer
 * bytes than that. Release 0.7.0 omits and ignores the address. */
enum { MODEL_DB_SLOT_NAMES = MODEL_DB_SLOT_LOG + MODEL_DB_LOG_COMMITS_MAX };

/* Returns NOMEM or LIMIT on failure. */
BASE_MUST int model_db_request_encode(const struct model_db_request *request, struct base_buf *out);
/* Returns false if the untrusted bytes are malformed. *out borrows from them. */
bool model_db_request_decode(struct base_slice bytes, struct model_db_request *out);

#endif
