/* See cluster_batch.h. */
#include "tests/sim/cluster_batch.h"

#include <inttypes.h>
#include <sys/mman.h>
#include <sys/wait.h>

#include "tests/sim/workload/workload.h"

enum { FEATURES_MAX = 64, FAILURES_LISTED_MAX = 100 };

struct feature {
    char name[32];
    uint64_t runs, with_workload[WL_FEED], with_all_workloads;
};

struct coverage {
    struct feature features[FEATURES_MAX];
    size_t count;
};

static struct coverage *coverage; /* shared with the children, which run one at a time */

static struct feature *find_or_add_feature(const char *name)
{
    for (size_t i = 0; i < coverage->count; i++)
        if (strcmp(coverage->features[i].name, name) == 0)
            return &coverage->features[i];
    BASE_ASSERT(coverage->count < FEATURES_MAX);
    struct feature *feature = &coverage->features[coverage->count++];
    BASE_ASSERT(strlen(name) < sizeof feature->name);
    strcpy(feature->name, name);
    return feature;
}

/* The workloads from WL_FEED on run only in scenarios, so they cannot meet every feature. */
void cb_record_feature(const struct wl_mix *workloads, const char *name, bool occurred)
{
    struct feature *feature = coverage ? find_or_add_feature(name) : NULL;
    bool all = true;
    if (!feature || !occurred)
        return;
    feature->runs++;
    for (enum wl_kind kind = 0; kind < WL_FEED; kind++) {
        const bool was_active = workloads->runs[kind].outcomes[CM_ACKED] > 0;
        feature->with_workload[kind] += was_active;
        all &= was_active;
    }
    feature->with_all_workloads += all;
}

/* The ordering workload checks a promise that holds only with correct clocks. */
static bool may_occur_with(const struct feature *feature, enum wl_kind kind)
{
    return kind != WL_ORDERING || strcmp(feature->name, "clock_jump") != 0;
}

/* Returns the number of features that never occurred together with some workload. */
static size_t print_coverage(void)
{
    size_t gaps = 0;
    printf("%-24s %6s", "coverage", "runs");
    for (enum wl_kind kind = 0; kind < WL_FEED; kind++)
        printf(" %12s", wl_workloads[kind]->name);
    printf(" %12s\n", "all of them");
    for (size_t i = 0; i < coverage->count; i++) {
        const struct feature *feature = &coverage->features[i];
        bool has_gap = false;
        printf("  %-22s %6" PRIu64, feature->name, feature->runs);
        for (enum wl_kind kind = 0; kind < WL_FEED; kind++) {
            printf(" %12" PRIu64, feature->with_workload[kind]);
            has_gap |= feature->with_workload[kind] == 0 && may_occur_with(feature, kind);
        }
        printf(" %12" PRIu64 "%s\n", feature->with_all_workloads, has_gap ? "  gap" : "");
        gaps += has_gap;
    }
    return gaps;
}

static bool run_in_child(const struct cb_options *options, uint64_t seed)
{
    int status;
    fflush(NULL);
    const pid_t child = fork();
    if (child == 0) {
        options->run_seed(options->ctx, seed);
        exit(0);
    }
    if (child < 0 || waitpid(child, &status, 0) != child) {
        perror("cluster_sim: cannot run a seed in a child process");
        exit(2);
    }
    if (WIFSIGNALED(status))
        fprintf(stderr, "seed %" PRIu64 " ends with signal %d\n", seed, WTERMSIG(status));
    return WIFEXITED(status) && WEXITSTATUS(status) == 0;
}

bool cb_run_seeds(const struct cb_options *options)
{
    uint64_t failed[FAILURES_LISTED_MAX], failures = 0, runs = 0;
    coverage =
        mmap(NULL, sizeof *coverage, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    cluster_must(coverage == MAP_FAILED ? NULL : coverage);
    for (; runs < options->runs && !(failures && options->stops_at_failure); runs++) {
        if (run_in_child(options, options->first_seed + runs))
            continue;
        if (failures < FAILURES_LISTED_MAX)
            failed[failures] = options->first_seed + runs;
        failures++;
    }
    const size_t gaps = options->is_representative ? print_coverage() : 0;
    munmap(coverage, sizeof *coverage);
    coverage = NULL;
    printf("%" PRIu64 " seeds, %" PRIu64 " failed%s", runs, failures, failures ? ":" : "");
    for (uint64_t i = 0; i < failures && i < FAILURES_LISTED_MAX; i++)
        printf(" %" PRIu64, failed[i]);
    printf("%s\n", failures > FAILURES_LISTED_MAX ? " and more" : "");
    const bool lacks_coverage = gaps > 0 && runs >= CB_LONG_RUNS;
    if (lacks_coverage)
        printf("%zu features never occurred with some workload: see \"gap\" above\n", gaps);
    return failures == 0 && !lacks_coverage;
}
