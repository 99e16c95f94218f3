/* What goes wrong in a simulated cluster, by the dice; and how it is all mended at the end.
 * tests/sim/README.md, the fault model. */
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
    uint64_t every_max_ns; /* from one fault to the next */
    uint64_t lasts_max_ns;
    unsigned down_max; /* nodes that are down or paused at one time */
    uint64_t jump_max_us;
    bool quick_restarts; /* a process that ends is started again within half a second */
    /* of new entries of the log: who has it first is killed, and another, which comes back at
     * once */
    unsigned at_entry_percent;
    unsigned at_batch_percent; /* of logged batches: its coordinator is killed in the middle */
};
struct cf_faults;
struct cf_node {
    struct cf_faults *faults;
    struct cluster_event event; /* it comes back: from being down or paused; or it is stopping */
    uint64_t stop_by_ns;
    struct cluster_event disk; /* its disk is whole again */
};
struct cf_faults {
    struct cluster_world *w;
    struct cl_load *load;
    struct cf_options options;
    struct cluster_event event, links, strike;
    size_t struck;   /* whom the strike is for */
    bool strike_two; /* and somebody else */
    struct cf_node *nodes;
    uint64_t counts[CF_KINDS];
};

/* power: the store is in a mode that promises to survive it. */
void cf_options_draw(struct cf_options *o, struct rng *rng, const struct cluster_options *world);
void cf_options_print(const struct cf_options *o, FILE *out);
bool cf_any(const struct cf_options *o);
/* Does a disk refuse what a node has to keep for others? */
bool cf_harms_disks(const struct cf_options *o);
void cf_begin(struct cf_faults *f, struct cluster_world *w, struct cl_load *load,
              const struct cf_options *options);
/* A node's process ends and starts again after that time. No effect when it is down, or about to
 * be. */
void cf_kill(struct cf_faults *f, size_t index, uint64_t for_ns);
/* Everything is mended: links, disks, paused and dead nodes; nothing goes wrong any more. */
void cf_heal(struct cf_faults *f);
/* Records which faults occurred (cluster_batch.h). */
void cf_record_coverage(const struct cf_faults *f);
void cf_fini(struct cf_faults *f);

#endif
