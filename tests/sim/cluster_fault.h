/* Random fault injection for a simulated cluster, and healing at the end of a run.
 * tests/sim/README.md describes the fault model. */
#ifndef TESTS_SIM_CLUSTER_FAULT_H
#define TESTS_SIM_CLUSTER_FAULT_H

#include <signal.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>

#include "tests/sim/cluster_load.h"

struct cl_load;
struct cluster_event;
struct cluster_options;
struct cluster_world;
struct rng;

/* clang-format off */
#define CF_FAULTS(X) \
    X(kill) X(power) X(pause) X(partition) X(isolate) X(one_way) X(slow_link) X(clock_jump) \
    X(disk_error) X(full_disk) X(slow_disk) X(catalog_error) X(restart_stopped) X(stop) X(kill_two)
/* clang-format on */
enum cf_kind {
#define X(name) CF_##name,
    CF_FAULTS(X)
#undef X
        CF_KINDS
};

struct cf_options {
    bool allowed[CF_KINDS];
    uint64_t every_max_ns; /* maximum interval between faults */
    uint64_t lasts_max_ns;
    unsigned down_max; /* maximum number of nodes down or paused at once */
    uint64_t jump_max_us;
    bool quick_restarts;   /* a stopped process restarts within half a second */
    bool isolates_leaders; /* CF_isolate strikes the leader of a database, and one node at a time */
    bool splits_dcs;       /* a partition separates the data centres */
    /* Percentage of power cuts that strike several or all nodes at once, whatever `down_max` is. */
    unsigned wide_cut_percent;
    /* Percentage of new metadata log entries at which the first node to append the entry is killed,
     * along with a second node that restarts immediately. */
    unsigned at_entry_percent;
    /* Percentage of logged batches whose coordinator is killed midway. */
    unsigned at_batch_percent;
};
struct cf_faults;
struct cf_node {
    struct cf_faults *faults;
    struct cluster_event event; /* restarts, resumes or stops the node */
    uint64_t stop_by_ns;
    struct cluster_event disk; /* ends the disk fault */
};
struct cf_faults {
    struct cluster_world *w;
    struct cl_load *load;
    struct cf_options options;
    struct cluster_event event, links, strike;
    size_t struck;   /* index of the node that `strike` kills */
    bool strike_two; /* `strike` also kills a random node */
    struct cf_node *nodes;
    uint64_t counts[CF_KINDS], wide_cuts;
};

/* Draws random options. Power loss is allowed only if the store's sync mode promises that every
 * write survives it. The scenario `power` covers the other mode. */
void cf_options_draw(struct cf_options *o, struct rng *rng, const struct cluster_options *world);
void cf_options_print(const struct cf_options *o, FILE *out);
bool cf_any(const struct cf_options *o);
/* Returns whether a disk fault may prevent a node from storing hints or batchlog entries. */
bool cf_harms_disks(const struct cf_options *o);
void cf_begin(struct cf_faults *f, struct cluster_world *w, struct cl_load *load,
              const struct cf_options *options);
/* Kills a node and restarts it after `for_ns`. Has no effect if the node is down, paused or
 * stopping. */
void cf_kill(struct cf_faults *f, size_t index, uint64_t for_ns);
/* Ends fault injection, restores links and disks, and resumes or restarts all nodes. */
void cf_heal(struct cf_faults *f);
/* Records which faults occurred (cluster_batch.h). */
void cf_record_coverage(const struct cf_faults *f);
void cf_fini(struct cf_faults *f);

#endif
