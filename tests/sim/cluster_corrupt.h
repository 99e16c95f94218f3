/* Corruption in a simulated cluster: flipped bits in SSTables, and SSTables that are lost.
 *
 * The faults never destroy the only copy of a row, so the checkers demand as much as in any other
 * run: every acknowledged write survives, and no deleted row returns. */
#ifndef TESTS_SIM_CLUSTER_CORRUPT_H
#define TESTS_SIM_CLUSTER_CORRUPT_H

#include "tests/sim/cluster_fault.h"

#define CC_PATH_LEN 128

/* Flushes the table and finds one of its SSTables; `choice` is taken modulo their number, oldest
 * first. Returns the size of the file's data blocks in bytes, or 0 if there is no SSTable. */
uint64_t cc_find_sstable(struct cluster_node *node, struct base_uuid table_id, uint64_t choice,
                         char path[CC_PATH_LEN]);
/* Reads all SSTables of a running node, as the scrubber does. Returns whether all are sound and the
 * store has no fence. */
bool cc_verify(struct cluster_node *node);
/* For cluster_run_until: returns whether no running node has a fence. */
bool cc_no_fences(struct cluster_world *w, void *unused);

struct cc_corruption {
    struct cf_faults *faults;
    struct cluster_event event;
    uint64_t every_max_ns; /* 0: nothing is corrupted */
    bool *is_damaged;      /* by node: it may not have healed yet */
    uint64_t flips, lost_files, paxos_losses;
};
void cc_begin(struct cc_corruption *c, struct cf_faults *faults, uint64_t every_max_ns);
/* Call it after cf_heal. Has all remaining corruption detected, and fails unless it heals. */
void cc_finish(struct cc_corruption *c);
void cc_record_coverage(const struct cc_corruption *c);

#endif
