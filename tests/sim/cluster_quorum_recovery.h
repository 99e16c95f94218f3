/* Quorum recovery scenario. A majority of the metadata log's voters is lost permanently while
 * clients write and read, and an operator runs quorum recovery on a survivor. The removed members
 * may still be running and may reconnect. */
#ifndef TESTS_SIM_CLUSTER_QUORUM_RECOVERY_H
#define TESTS_SIM_CLUSTER_QUORUM_RECOVERY_H

#include "replication/core/ports.h"
#include "tests/sim/cluster_fault.h"

struct cg_quorum_recovery {
    struct cluster_world *w;
    struct cl_load *load;
    struct cf_faults *faults;
    struct base_uuid *hosts;
    size_t count;
    struct repl_quorum_recovery order;
    bool ordered; /* a recovery request is in flight */
};

/* Returns whether the run loses all of dc1, which the keyspaces then drop. */
static inline bool cg_loses_dc(const struct cluster_options *o)
{
    return o->seed % 2 == 0;
}

/* Cuts off at least half of the voters, and possibly other members. In half of the runs it also
 * kills them. */
void cg_lose(struct cg_quorum_recovery *g, struct cluster_world *w, struct cl_load *load,
             struct cf_faults *faults);
/* Requests quorum recovery from random survivors until it succeeds. */
void cg_recover(struct cg_quorum_recovery *g);
/* Reconnects the lost members to the others. */
void cg_open(struct cg_quorum_recovery *g);
/* Checks that the lost members are rejected, also after a restart, and then starts new nodes in
 * their place. All nodes must be running. */
void cg_shut_out(struct cg_quorum_recovery *g);
void cg_fini(struct cg_quorum_recovery *g);

#endif
