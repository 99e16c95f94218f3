/* Internals of a `ringlet stress` worker: one event loop (worker.c) and its connections
 * (connection.c).
 *
 * 1. Connections are assigned to nodes round-robin: connection i of the run goes to node i %
 *    node_count, and every worker has at least one connection to each node.
 * 2. The worker owns a connection while it is OPEN. A LOST connection belongs to the reconnect
 *    thread, which runs as long as any connection is lost, because connecting can take seconds and
 *    must not delay the responses of other nodes. The state READY hands it back to the worker. */
#ifndef CLI_STRESS_WORKER_H
#define CLI_STRESS_WORKER_H

#include "cli/stress/stress_private.h"
#include "features/driver/driver.h"

enum { CLI_STRESS_TIMEOUT_S = 12 }; /* request timeout, as in cassandra-stress's driver */
#define CLI_STRESS_SECOND_NS 1000000000u

/* A request in flight. `due_ns` is its scheduled send time, `statement` indexes the workload's
 * statements, and `routed` is set if it went to a replica chosen by token. */
struct cli_stress_slot {
    uint64_t due_ns, sent_ns, partition, row;
    uint16_t statement;
    int16_t next_free; /* -1 ends the free list */
    bool busy, routed;
};
enum cli_stress_connection_state { CLI_STRESS_LOST, CLI_STRESS_READY, CLI_STRESS_OPEN };
struct cli_stress_connection {
    struct driver_connection cql;
    struct cli_stress_slot *slots; /* indexed by stream id */
    int16_t free;                  /* first free slot, or -1 */
    unsigned slot_count, in_flight;
    unsigned node; /* index into the cluster's nodes and the worker's targets */
    _Atomic enum cli_stress_connection_state state;
    bool wants_write; /* output is waiting for EPOLLOUT */
};
/* A worker's state for one node. `round_robin` selects the next of its connections, and `open`
 * counts those that are open. */
struct cli_stress_target {
    unsigned first, count; /* its connections are first, first + node_count, ... */
    unsigned round_robin, open, in_flight;
    uint64_t reconnect_at_ns; /* time of the next reconnection attempt */
};
struct cli_stress_worker {
    struct cli_stress_run *run;
    unsigned number, worker_count; /* `number` is this worker's index */
    struct cli_stress_connection *connections;
    unsigned connection_count, round_robin;
    struct cli_stress_target *targets; /* indexed by node */
    /* Open connections, requests in flight, and this worker's share of `threads`. */
    unsigned open, in_flight, in_flight_max;
    uint64_t disconnected_ns; /* when the last connection was lost; 0 if one is open */
    uint64_t polled_ns;       /* time of the last check for request timeouts */
    uint64_t scheduled;       /* operations sent in this phase, for rate limiting */
    int epoll;
    struct base_arena arena;
    struct base_buf scratch, key; /* generated values, and the partition key for routing */
    pthread_t thread, reconnector;
    bool started;
    bool reconnector_started;
    atomic_bool reconnecting;       /* the reconnect thread is active */
    volatile sig_atomic_t stopping; /* set to interrupt the reconnect thread */
    int rc;                         /* the error that ended the worker, or BASE_OK */
    struct base_err err;
    pthread_mutex_t lock; /* protects `counts` */
    struct cli_stress_counts counts;
};

/* Adds `count` to the worker's errors, and keeps `text` if it is the first error message. */
void cli_stress_count_errors(struct cli_stress_worker *w, uint64_t count, const char *text);

/* Opens the worker's connections, skipping unreachable nodes. Fails if none can be opened. */
BASE_MUST int cli_stress_connect(struct cli_stress_worker *w, struct base_err *err);
/* Closes a failed connection and marks it LOST. Its requests in flight count as errors. The reason
 * must be in w->err, which is cleared. */
void cli_stress_fail_connection(struct cli_stress_worker *w, struct cli_stress_connection *c);
/* Closes connections with timed-out requests, takes over reopened connections, and starts the
 * reconnect thread if needed. Call this periodically. Returns TIMEOUT if no connection has been
 * open for OUTAGE_S_MAX seconds, unless errors are ignored. */
BASE_MUST int cli_stress_maintain_connections(struct cli_stress_worker *w);
/* Adds or modifies the connection's epoll registration to match c->wants_write. `epoll_op` is the
 * epoll_ctl() operation. */
BASE_MUST int cli_stress_update_epoll(struct cli_stress_worker *w, struct cli_stress_connection *c,
                                      int epoll_op);
/* Stops the reconnect thread, and closes and frees all connections. */
void cli_stress_disconnect(struct cli_stress_worker *w);

static inline bool cli_stress_is_open(const struct cli_stress_connection *c)
{
    return atomic_load_explicit(&c->state, memory_order_acquire) == CLI_STRESS_OPEN;
}

#endif
