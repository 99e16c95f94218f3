/* Bootstrap and decommission of members while clients write and read. */
#ifndef TESTS_SIM_CLUSTER_MEMBERS_H
#define TESTS_SIM_CLUSTER_MEMBERS_H

#include "tests/sim/cluster_load.h"

struct ring_change;

/* A topology change proposed by a node. Zero it before use, and free it with
 * cmb_proposal_fini(). */
struct cmb_proposal {
    struct repl_change change;
    struct model_change body;
    struct base_buf topology;
    bool pending;
};
/* Proposes `change` through the running member `by`. The previous proposal must have completed. */
void cmb_propose(struct cmb_proposal *p, struct cluster_node *by, const struct ring_change *change);
/* Picks a random node. Returns it if it is a running, reachable member, and NULL otherwise. */
struct cluster_node *cmb_draw(struct cluster_world *w);
void cmb_proposal_fini(struct cmb_proposal *p);

struct cmb_options {
    uint64_t every_max_ns; /* maximum interval between changes */
    bool leaves;
};
struct cmb_members {
    struct cluster_world *w;
    struct cl_load *load;
    struct cmb_options options;
    struct cluster_event event, look;
    bool stopping;
    struct cmb_proposal leave;
};

void cmb_begin(struct cmb_members *m, struct cluster_world *w, struct cl_load *load,
               const struct cmb_options *options);
/* Stops starting joins and decommissions. Those in progress continue. */
void cmb_stop(struct cmb_members *m);
void cmb_fini(struct cmb_members *m);

#endif
