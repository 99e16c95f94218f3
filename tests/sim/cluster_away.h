/* A whole data centre, or one member, is away for longer than hints are kept for it and deletions
 * have to be. What it missed comes by the repair that goes by itself; or the others have forgotten
 * their deletions without the one, and what it had is void. */
#ifndef TESTS_SIM_CLUSTER_AWAY_H
#define TESTS_SIM_CLUSTER_AWAY_H

#include "tests/sim/cluster_fault.h"

/* The last one is dead, or only cut off, and then its own clients go on. */
void ca_leave(struct cluster_world *w, struct cf_faults *faults);
/* One member; the others are told to repair without it. */
void ca_leave_out(struct cluster_world *w, struct cf_faults *faults);
/* Nobody writes. Time passes, and stores forget what they may. */
void ca_pass(struct cluster_world *w, struct cl_load *load, uint64_t for_ns);
/* It reaches the others again (what is dead starts with cf_heal). */
void ca_return(struct cluster_world *w);
/* Every member has compared its ranges since: within the time that the interval allows. */
void ca_await_repairs(struct cluster_world *w, struct cl_load *load);

/* A backup of one node's disk. */
struct ca_backup {
    struct cluster_node *node;
    struct sim_fs *fs;
    struct mem_catalog *catalog;
};
/* Copies the disk of a random node as it is at this moment. */
struct ca_backup ca_take_backup(struct cluster_world *w);
/* Kills the node, which must be running, and starts it from the backup. Takes over the backup. */
void ca_restore(struct cl_load *load, struct ca_backup *backup);
/* Cuts a random node off until ca_return, and perhaps kills it. */
struct cluster_node *ca_cut_off(struct cluster_world *w, struct cf_faults *faults);

#endif
