/* Holds back chosen kinds of message on chosen links, and chosen kinds of store operation on chosen
 * nodes.
 *
 * Faults that strike all messages alike rarely line up. A plan therefore leaves most kinds alone
 * and treats a few very badly (Groce et al., "Swarm Testing"). It fixes a delay for each kind and
 * link, much as PCT fixes a priority for each thread (Burckhardt et al., "A Randomized Scheduler
 * with Probabilistic Guarantees of Finding Bugs"). Gossip and the metadata log are never held, so
 * all nodes seem healthy. */
#ifndef TESTS_SIM_CLUSTER_HOLD_H
#define TESTS_SIM_CLUSTER_HOLD_H

#include "tests/sim/cluster_world.h"

#define CH_DROPPED UINT64_MAX
/* With this dynamic_snitch_badness, reads do not avoid a replica whose messages are held. */
#define CH_BLIND_SNITCH 1e9

enum ch_kind {
    CH_PREPARE,
    CH_ACCEPT, /* also CHAIN */
    CH_WRITE,
    CH_DONE,
    CH_SYNC,
    CH_READ,
    CH_REPAIR, /* also hints */
    CH_LEASE,
    CH_LEADER,
    CH_VOTE_COUNTER, /* never held for so long that a starting node stops waiting for it */
    CH_STORE_READ,
    CH_STORE_ROWS,
    CH_STORE_PAXOS,
    CH_STORE_SYNC,
    CH_KINDS
};

/* A plan applies while cluster_world.holds points to it. */
struct ch_plan {
    uint64_t salt;    /* selects the links and their delays */
    uint64_t unit_ns; /* delays are between a quarter of this and 16 times as much */
    /* The percentage of links or nodes on which a kind is held. The second index is 1 for replies,
     * and for the completions of store operations. */
    unsigned percents[CH_KINDS][2];
    unsigned slow_percent; /* of links, which delay every kind */
    unsigned lag_percent;  /* of links, which delay ACCEPT and WRITE, so that reads overtake them */
    unsigned cut_percent;  /* of links, which hold all that follows an ACCEPT */
    unsigned drop_percent; /* of holds, which lose their messages */
    bool is_per_message;   /* each message is treated as if it had a link of its own */
    bool has_gates;        /* held messages are released together, at multiples of their delay */
    /* One member misses this percentage of the requests of each kind, whoever sends them. It
     * receives those that ask for rows late, and never receives the others. */
    size_t laggard;
    unsigned laggard_percents[CH_KINDS];
    bool splits_rounds; /* from each sender, it instead receives either all ACCEPTs or all DONEs */
};

struct ch_plan ch_draw_plan(struct cluster_world *w, uint64_t unit_ns);

/* Runs the cluster for about `events` events, under plans that change after some dozen units. */
void ch_run_with_plans(struct cluster_world *w, uint64_t events);

/* Returns the additional delay in nanoseconds of a message between two nodes, or CH_DROPPED. */
uint64_t ch_hold_message(struct cluster_world *w, size_t from, size_t to,
                         const struct base_message *message);

/* Returns the additional delay in nanoseconds before the operation, or before its completion. */
uint64_t ch_hold_store_op(struct cluster_node *node, const struct repl_store_op *op,
                          bool is_completion);

#endif
