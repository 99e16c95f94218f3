/* Deterministic simulation of the replicated database's protocol on a model of its store. Each seed
 * runs clients under faults, heals them, and then checks the file and the collection of garbage.
 *
 *   database_sim [--seed N] [--runs N] [--canary NAME] [--trace FILE] [--quiet]
 *
 * Without arguments it runs a few seeds twice (the traces must match), and then many more. */
#include <getopt.h>
#include <inttypes.h>

#include "base/checksum.h"
#include "tests/lib/alloc_fault.h"
#include "tests/lib/scale.h"
#include "tests/sim/cluster_batch.h"
#include "tests/sim/database/clients.h"
#include "tests/sim/database/store.h"

enum { TRANSACTIONS_MAX = 1000, COMMITS_MAX = 200, EVENTS_MAX = 40000 };

static const char *const canary_names[DBS_CANARY_COUNT] = {
    "none",       "stale_head",  "unconditional", "false_refusal",
    "unverified", "one_replica", "fast_clock",    "no_sweep"};

static struct {
    enum dbs_canary canary;
    FILE *trace;
    bool is_quiet;
} settings;

/* The faults that do not belong to one client process. */
enum fault {
    BAD_REPLICA,
    FAILURES,
    OUTAGES,
    DAMAGE,
    NO_MEMORY,
    RESTORE,
    FULL_DISKS,
    LOST_HISTORY,
    CLOCK_AHEAD,
    FAULT_COUNT
};

static const struct {
    const char *name;
    unsigned errors;
} faults[FAULT_COUNT] = {
    [BAD_REPLICA] = {"bad_replica", 0},
    [FAILURES] = {"failures", DBS_OUTAGE_ERRORS},
    [OUTAGES] = {"outages", DBS_OUTAGE_ERRORS},
    [DAMAGE] = {"damage", DBS_OUTAGE_ERRORS | DBS_ERROR(CORRUPT)},
    [NO_MEMORY] = {"no_memory", DBS_ERROR(NOMEM)},
    [RESTORE] = {"restore", 0}, /* until it happens */
    [FULL_DISKS] = {"full_disks", DBS_ERROR(NOSPACE)},
    [LOST_HISTORY] = {"lost_history", DBS_ERROR(CORRUPT) | DBS_ERROR(UNKNOWN)},
    [CLOCK_AHEAD] = {"clock_ahead", DBS_ERROR(STALE) | DBS_ERROR(NOTFOUND)},
};

struct run {
    struct cluster_world w;
    struct dbs_store *store;
    struct dbs_clients *clients;
    bool faults[FAULT_COUNT];
    struct cluster_event next_fault;
};

uint64_t __real_base_checksum_seeded(const void *data, size_t len, uint64_t seed);
uint64_t __wrap_base_checksum_seeded(const void *data, size_t len, uint64_t seed);

uint64_t __wrap_base_checksum_seeded(const void *data, size_t len, uint64_t seed)
{
    if (settings.canary == DBS_CANARY_UNVERIFIED && len == PAGES_BLOCK_SIZE)
        len -= 100;
    return __real_base_checksum_seeded(data, len, seed);
}

static void inject_fault(struct cluster_world *w, struct cluster_event *event)
{
    struct run *run = BASE_CONTAINER(event, struct run, next_fault);
    if (run->faults[OUTAGES] && rng_one_in(&w->rng, 100))
        run->store->outage_until_ns = w->now_ns + cluster_draw_ns(w, 40 * CLUSTER_S);
    if (run->faults[FULL_DISKS] && rng_one_in(&w->rng, 50))
        run->store->full_until_ns = w->now_ns + cluster_draw_ns(w, 5 * CLUSTER_S);
    if (run->faults[LOST_HISTORY] && rng_one_in(&w->rng, 30))
        dbs_store_lose_history(run->store, rng_one_in(&w->rng, 2) ? 20 : 400);
    if (run->faults[CLOCK_AHEAD] && rng_one_in(&w->rng, 60))
        run->store->ahead_until_ns = w->now_ns + CLUSTER_S + cluster_draw_ns(w, 5 * CLUSTER_S);
    if (run->faults[NO_MEMORY]) {
        const uint64_t count = 1 + rng_below(&w->rng, 3);
        alloc_fault_set(rng_below(&w->rng, 200), count);
    }

    cluster_post(w, event, NULL, cluster_draw_ns(w, 300 * CLUSTER_MS), inject_fault);
}

static void configure_store(struct run *run)
{
    struct rng *rng = &run->w.rng;
    struct dbs_store *store = run->store;
    store->canary = settings.canary;
    store->delay_max_ns = 100000 + rng_below(rng, 5 * CLUSTER_MS);
    store->late_max_ns = rng_one_in(rng, 2) ? CLUSTER_S : 60 * CLUSTER_S;

    if (run->faults[BAD_REPLICA]) {
        store->bad_replica = 1 + (unsigned)rng_below(rng, DBS_REPLICAS);
        /* A client knows that an object is lost only once all replicas have said so. */
        store->is_bad_replica_down = rng_one_in(rng, 4) && !run->faults[LOST_HISTORY];
    }
    if (run->faults[FAILURES]) {
        store->failure_permille = 1 + (unsigned)rng_below(rng, 200);
        store->delay_max_ns *= rng_one_in(rng, 4) ? 100 : 1;
    }
    if (run->faults[DAMAGE])
        store->damage_permille = 1 + (unsigned)rng_below(rng, 100);
}

/* One run in three has only those faults that must not cause any error. */
static void start(struct run *run)
{
    static const unsigned fault_percents[] = {0, 15, 40};
    struct rng *rng = &run->w.rng;
    const unsigned percent = fault_percents[rng_below(rng, BASE_COUNT(fault_percents))];
    struct dbs_options options = dbs_draw_options(rng, percent);
    for (size_t i = 0; i < FAULT_COUNT; i++)
        run->faults[i] =
            (i <= RESTORE || settings.canary == DBS_CANARY_NONE) && rng_chance(rng, percent);
    options.faults[DBS_PAUSE] |= settings.canary == DBS_CANARY_UNCONDITIONAL;
    options.faults[DBS_KILL] = rng_chance(rng, 40);
    options.faults[DBS_WALL_CLOCK] = rng_chance(rng, 40);
    run->faults[BAD_REPLICA] = rng_chance(rng, 40);
    for (size_t i = 0; i < FAULT_COUNT; i++)
        if (run->faults[i])
            options.allowed_errors |= faults[i].errors;

    options.reads_past = settings.canary == DBS_CANARY_NONE;
    options.has_clock_jumps = run->faults[CLOCK_AHEAD];
    options.purges = options.reads_past && rng_chance(rng, 25);
    options.ends_turns = options.reads_past && rng_chance(rng, percent);
    if (options.ends_turns)
        options.allowed_errors |= DBS_ERROR(CONFLICT);

    run->store = dbs_store_new(&run->w);
    configure_store(run);
    run->clients = dbs_clients_start(&run->w, &run->store->cluster, &options);
    cluster_post(&run->w, &run->next_fault, NULL, 0, inject_fault);
}

static void print_options(const struct run *run)
{
    printf("seed %" PRIu64 ": delay %" PRIu64 " us; faults:", run->w.options.seed,
           run->store->delay_max_ns / 1000);
    for (size_t i = 0; i < FAULT_COUNT; i++)
        if (run->faults[i])
            printf(" %s", faults[i].name);
    printf("\n");
    dbs_print_options(&run->clients->options);
}

/* Runs the clients until they have done `percent` of the work of a run. */
static void advance(struct run *run, uint64_t percent)
{
    while (run->clients->transactions * 100 < TRANSACTIONS_MAX * percent &&
           run->clients->commits * 100 < COMMITS_MAX * percent &&
           run->w.events * 100 < EVENTS_MAX * percent)
        cluster_step(&run->w);
}

/* Takes a backup, and restores it later under the running clients. */
static void back_up_and_restore(struct run *run)
{
    struct dbs_history *history = &run->clients->history;
    const uint64_t percent = rng_below(&run->w.rng, 40);
    advance(run, percent);
    struct dbs_tables *backup = dbs_store_back_up(run->store);
    struct dbs_version *latest = history->latest;

    advance(run, percent + rng_skewed(&run->w.rng, 30));
    cluster_run(&run->w, cluster_draw_ns(&run->w, 50 * CLUSTER_MS));
    dbs_store_restore(run->store, backup);
    dbs_history_restore(history, latest);
    run->clients->options.allowed_errors |=
        DBS_OUTAGE_ERRORS | DBS_ERROR(CLOSED) | DBS_ERROR(STALE);
}

/* The bad replica stays as it is. */
static void heal(struct run *run)
{
    struct dbs_store *store = run->store;
    cluster_cancel(&run->w, &run->next_fault);
    alloc_fault_clear();
    store->failure_permille = store->damage_permille = 0;
    store->outage_until_ns = store->full_until_ns = store->ahead_until_ns = 0;
    store->delay_max_ns = CLUSTER_MS;

    dbs_clients_join(run->clients);
    cluster_run(&run->w, store->late_max_ns);
    run->clients->options.allowed_errors = 0;
    run->clients->options.has_clock_jumps = false;
}

/* After the retention time and some further commits, each object that the clients have written must
 * be gone, or be needed for reading the file. */
static void check_garbage(struct run *run)
{
    const uint64_t last_chunk = run->store->tables.last_chunk;
    run->clients->options.retention_s = 5;
    dbs_check_commits(run->clients, 4, 60 * CLUSTER_S);
    dbs_store_forget_fetches(run->store);
    dbs_check_contents(run->clients);

    /* Only its own writer can delete a batch that was delayed beyond the retention time. */
    const bool *of_clients = run->clients->options.faults;
    const bool ignores_late = of_clients[DBS_KILL] || of_clients[DBS_PARTITION] ||
                              run->faults[FAILURES] || run->faults[OUTAGES] ||
                              run->faults[DAMAGE] || run->faults[RESTORE];
    const struct dbs_object *garbage =
        dbs_store_find_unfetched(run->store, last_chunk, ignores_late);
    if (garbage)
        cluster_fail(&run->w, "garbage is never reclaimed: %zu bytes in chunk %" PRIu64,
                     garbage->len, garbage->ref.chunk);
}

/* Returns the hash of the trace. */
static uint64_t run_seed(uint64_t seed)
{
    struct run run = {0};
    dbs_world_init(&run.w, seed, settings.trace);
    start(&run);
    if (!settings.is_quiet)
        print_options(&run);

    if (run.faults[RESTORE])
        back_up_and_restore(&run);
    advance(&run, 100);

    heal(&run);
    dbs_check_contents(run.clients);
    check_garbage(&run);
    if (!settings.is_quiet)
        dbs_clients_print_outcomes(run.clients);

    const uint64_t hash = run.w.trace.hash;
    dbs_clients_free(run.clients);
    dbs_store_free(run.store);
    cluster_world_fini(&run.w);
    return hash;
}

static void run_in_batch(const void *unused, uint64_t seed)
{
    (void)unused;
    run_seed(seed);
}

/* Returns the exit status. A single seed runs in this process, for a debugger. */
static int run_seeds(uint64_t first, uint64_t runs)
{
    if (runs == 1) {
        run_seed(first);
        return 0;
    }

    const struct cb_options batch = {.first_seed = first,
                                     .runs = runs,
                                     .stops_at_failure = settings.canary != DBS_CANARY_NONE,
                                     .run_seed = run_in_batch};
    return cb_run_seeds(&batch) ? 0 : 1;
}

static int run_default(void)
{
    for (uint64_t seed = 1; seed <= scale_rounds(3); seed++) {
        if (run_seed(seed) != run_seed(seed)) {
            fprintf(stderr, "seed %" PRIu64 " is not deterministic\n", seed);
            return 1;
        }
    }
    return run_seeds(test_seed(4), test_rounds(64));
}

static enum dbs_canary find_canary(const char *name)
{
    for (size_t i = 0; i < DBS_CANARY_COUNT; i++)
        if (strcmp(canary_names[i], name) == 0)
            return (enum dbs_canary)i;
    fprintf(stderr, "no such canary: %s\n", name);
    exit(2);
}

int main(int argc, char **argv)
{
    static const struct option options[] = {
        {"seed", required_argument, NULL, 's'},   {"runs", required_argument, NULL, 'r'},
        {"canary", required_argument, NULL, 'c'}, {"trace", required_argument, NULL, 't'},
        {"quiet", no_argument, NULL, 'q'},        {NULL, 0, NULL, 0},
    };
    uint64_t seed = 1, runs = 1;
    for (int c; (c = getopt_long(argc, argv, "", options, NULL)) != -1;) {
        if (c == 's')
            seed = strtoull(optarg, NULL, 0);
        else if (c == 'r')
            runs = strtoull(optarg, NULL, 0);
        else if (c == 'c')
            settings.canary = find_canary(optarg);
        else if (c == 't')
            settings.trace = fopen(optarg, "w");
        else if (c == 'q')
            settings.is_quiet = true;
        else
            return 2;
    }

    if (argc == 1)
        return run_default();
    return run_seeds(seed, runs);
}
