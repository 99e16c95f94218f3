/* Breaks the links of one node at a time, usually a database's leader, and fails the run if commits
 * pause for too long. tests/sim/README.md has the faults and the bounds. */
#ifndef TESTS_SIM_WORKLOAD_SICK_NODE_H
#define TESTS_SIM_WORKLOAD_SICK_NODE_H

#include "tests/sim/cluster_members.h"

struct wl_sick_node {
    struct cl_load *load;
    const uint64_t *commits;   /* the clients' count */
    struct cluster_node *node; /* whose links are broken or have just been restored, or NULL */
    bool is_broken, is_dead;   /* a dead node is removed from the ring */
    bool has_pinned_writer;    /* the first writer uses only `node`, and may have to be evicted */
    uint64_t change_ns;        /* when the fault next begins or ends */
    uint64_t lease_wait_ns;    /* when cluster_awaits_skipped_lease() was last true */
    uint64_t seen_commits, commit_ns, pause_max_ns;
    struct cluster_event tick;
    struct cmb_proposal removal;
};

/* Starts the faults and the check. *s must be zeroed, except for `has_pinned_writer`. */
void wl_sick_node_start(struct wl_sick_node *s, struct cl_load *load, const uint64_t *commits);
/* Starts no further fault, and runs the world with the check until no ranges are moving. Has no
 * effect without a start. */
void wl_sick_node_stop(struct wl_sick_node *s);

#endif
