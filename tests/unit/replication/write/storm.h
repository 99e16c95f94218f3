/* Seeded fault injection for the simulated cluster of write_lib.h. Nodes are killed, stopped,
 * paused and partitioned. Messages are lost, delayed and duplicated. Clocks are skewed, and a node
 * may join during the run. */
#ifndef TESTS_UNIT_REPLICATION_WRITE_STORM_H
#define TESTS_UNIT_REPLICATION_WRITE_STORM_H

#include "tests/unit/replication/write/write_lib.h"

struct rng;

struct wt_storm {
    struct rng *rng;
    uint64_t power_every_ns; /* minimum time between power cuts; UINT64_MAX for none */
    uint64_t until_ns, next_ns, power_ns;
};
/* Sets `*from` and `*upto` (inclusive) to the seeds of iteration `round` of a loop test. There are
 * `count` of them unless tests/lib/scale.h overrides it. Iterations do not share seeds. */
void wt_storm_seeds(int round, unsigned count, uint64_t *from, uint64_t *upto);
/* Derives network faults, clock skew and a late-joining node from `seed`, and sets all request
 * timeouts to one second. */
void wt_storm_tune(struct cluster_options *o, uint64_t seed);
/* Calls wt_init() with a topology derived from `seed`, and starts all nodes except a late-joining
 * one. The fault period lasts twelve seconds. */
void wt_storm_begin(struct wt_storm *storm, struct rng *rng, uint64_t seed,
                    const struct wt_options *options);
/* Advances the simulation a few steps and injects a fault if one is due. Returns false when the
 * fault period is over. */
bool wt_storm_goes_on(struct wt_storm *storm);
/* Returns a random running node, or SIZE_MAX if there is none. */
size_t wt_storm_node(struct rng *rng);
/* Ends all faults, starts all nodes and runs until the cluster has recovered. */
void wt_storm_end(void);

#endif
