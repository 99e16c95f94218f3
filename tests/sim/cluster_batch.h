/* Runs many seeds and reports what they covered.
 *
 * Each seed runs in a child process, so that a violation or a crash in one does not stop the
 * others. The children record coverage in shared memory: for each feature (a fault, a kind of
 * schema change, a topology), the number of runs in which it occurred, alone and together with each
 * workload. */
#ifndef TESTS_SIM_CLUSTER_BATCH_H
#define TESTS_SIM_CLUSTER_BATCH_H

#include <stdbool.h>
#include <stdint.h>

struct wl_mix;

/* A batch of at least this many seeds must cover every feature with every workload. */
#define CB_LONG_RUNS 500

struct cb_options {
    uint64_t first_seed, runs;
    bool stops_at_failure;
    bool is_representative; /* no option restricts what the seeds draw */
    /* Runs one seed. It ends the process with a nonzero status if the seed fails. */
    void (*run_seed)(const void *ctx, uint64_t seed);
    const void *ctx;
};

/* Prints the coverage and all failing seeds. Returns false if a seed failed, or if a long
 * representative batch left a gap in the coverage. */
bool cb_run_seeds(const struct cb_options *options);
/* Records whether a feature occurred in the run that has just passed. Every run must record every
 * feature once. Has no effect outside cb_run_seeds. */
void cb_record_feature(const struct wl_mix *workloads, const char *name, bool occurred);

#endif
