/* What must be true of a cluster when everything is mended (cluster_end.c). */
#ifndef TESTS_SIM_CLUSTER_END_H
#define TESTS_SIM_CLUSTER_END_H

#include <stdbool.h>

#include "tests/sim/cluster_fault.h"

struct cl_load;
struct cluster_world;

/* All members serve, all guests know the ring. */
void ce_await_service(struct cluster_world *w, struct cl_load *load);
/* Requests end; the log is the same everywhere; hints and batches are gone; replicas agree; nothing
 * waits; processes end well. disks_failed: some may have: then what they were to keep for others
 * may be lost until it is read. */
void ce_converge(struct cluster_world *w, struct cl_load *load, bool disks_failed);
/* Repairs every table, waits until the cluster is idle, and removes unowned rows. */
void ce_repair_and_settle(struct cluster_world *w, struct cl_load *load);
/* Fails the run unless all replicas of the table, and no other nodes, hold the same data. A table
 * that no longer exists passes. */
void ce_compare_table(struct cluster_world *w, const struct cl_load *load,
                      const struct cm_table *t);

#endif
