/* The requests of one episode. Each has its own client and a random coordinator, and adds what it
 * has seen and written to the history. */
#ifndef TESTS_SIM_SWARM_CLIENTS_H
#define TESTS_SIM_SWARM_CLIENTS_H

#include "tests/sim/cluster_world.h"
#include "tests/sim/swarm/history.h"

enum sw_kind {
    SW_LWT,
    SW_TRANSACTION,
    SW_PAUSED, /* a transaction that reads, pauses, and is then continued */
    SW_LARGE,
    SW_FAILING_LWT, /* this one and later ones write nothing */
    SW_READ_ONLY,
    SW_ABORTED,
    SW_SERIAL_READ,
    SW_QUORUM_READ,
    SW_RANGE_READ,
    SW_KINDS
};

struct sw_request;

/* The caller sets the first group of fields and zeroes the rest. */
struct sw_episode {
    struct cluster_world *w;
    unsigned key_count; /* 1 to SW_KEYS */
    uint32_t first_key; /* the keys are consecutive, below 2^30, and have not been used before */
    /* The table of each key, with the columns (k int, c int, v bigint, PRIMARY KEY (k, c)). */
    const struct model_table *tables[SW_KEYS];
    bool is_local;    /* all requests use LOCAL_SERIAL in the first data centre */
    bool deletes;     /* some writes delete their rows */
    uint64_t unit_ns; /* the typical time between two writes */

    struct sw_history history;
    struct sw_request *requests; /* those that have not ended */
    uint16_t last_value;
    uint16_t known[SW_CELLS]; /* the values last reported, which conditions expect */
    unsigned read_kinds;      /* a bit for each kind of read in this burst */
    struct base_err last_error;
    uint64_t successes[SW_KINDS];
};

/* Schedules a few writes and reads, of a random subset of the kinds. Returns the time in
 * nanoseconds within which the writes start. */
uint64_t sw_start_burst(struct sw_episode *e);

/* Runs the cluster until all requests have ended. Fails the run if one hangs. */
void sw_await_requests(struct sw_episode *e);

/* Repeats a request on these cells until it succeeds. Fails the run if that takes too long. */
void sw_require_success(struct sw_episode *e, enum sw_kind kind, unsigned reads, unsigned writes);

/* Kills a running node, or cuts its power, and ends the requests that it coordinates. */
void sw_kill(struct sw_episode *e, struct cluster_node *node, bool cuts_power);

/* Returns the cells of a partition. */
static inline unsigned sw_get_cells(unsigned key)
{
    return ((1u << SW_ROWS) - 1) << key * SW_ROWS;
}

#endif
