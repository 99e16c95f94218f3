/* Deterministic cluster simulation. Each seed runs a safety phase with faults, then heals them and
 * checks that the cluster converges.
 *
 *   cluster_sim [--seed N] [--runs N] [--nodes N] [--steps N] [--canary NAME] [--trace FILE]
 *   [--scene NAME] [--needle VALUE] [--twice] [--quiet]
 *
 * Without arguments it runs the regression seeds, a few seeds twice (the traces must match), and
 * then a hundred more. cluster_more.sh runs further seeds. A failure prints the seed, and --seed N
 * reproduces it. With --runs, all seeds run even if some fail, and the coverage is printed
 * (cluster_batch.h).
 *
 * It tests everything that docs/architecture.md promises of a cluster under faults. */
#include <getopt.h>
#include <inttypes.h>
#include <stdio.h>

#include "replication/gossip/rollback.h"
#include "tests/lib/columnar_census.h"
#include "tests/lib/scale.h"
#include "tests/sim/cluster_addresses.h"
#include "tests/sim/cluster_away.h"
#include "tests/sim/cluster_batch.h"
#include "tests/sim/cluster_corrupt.h"
#include "tests/sim/cluster_draw.h"
#include "tests/sim/cluster_end.h"
#include "tests/sim/cluster_hold.h"
#include "tests/sim/cluster_members.h"
#include "tests/sim/cluster_quorum_recovery.h"
#include "tests/sim/stall/stall.h"
#include "tests/sim/swarm/canaries.h"
#include "tests/sim/workload/workload.h"

#include "lsm/lsm.h"
#include "model/type/key.h"
#include "ring/members.h"

SW_WRAP_CANARIES;

/* Maximum number of events in a safety phase, unless --steps is given. It keeps all runs at a
 * similar size. */
#define STEPS_MAX 15000
/* A run without arguments includes the stall scenarios before this one. SCENES selects all. */
#define STALL_SCENES_END SCENE_STALLS

static void print_end(const struct cluster_world *w, const struct cl_load *load)
{
    wl_print_outcomes(load->workloads, stdout);
    wl_print_database(load->workloads, stdout);
    if (w->options.late)
        printf("  %zu members at the end, epoch of the last move %" PRIu64 "\n",
               load->log.ring->member_count, load->log.ring->placement_epoch);
    printf("  cache hits before restarts: keys %" PRIu64 " rows %" PRIu64 " counters %" PRIu64 "\n",
           w->cache_hits[LSM_CACHE_KEY], w->cache_hits[LSM_CACHE_ROW],
           w->cache_hits[LSM_CACHE_COUNTER]);
    if (load->options.alters)
        printf("  replication altered %" PRIu64 " times\n", load->alters);
    printf("  %" PRIu64 " events %" PRIu64 " messages; %" PRIu64 " acknowledged %" PRIu64
           " unknown %" PRIu64 " refused; %" PRIu64 " reads checked, %" PRIu64
           " values seen; %" PRIu64 " changes of indexes %" PRIu64 " reads by them %" PRIu64
           " rows found; epoch %zu, %" PRIu64 " checkpoints installed; trace %016" PRIx64 "\n",
           w->events, w->net.messages, load->model.acked, load->model.unknown, load->model.refused,
           load->model.reads_checked, load->model.seen_values, load->index_changes,
           load->index_reads, load->index_finds, load->log.count, w->installs, w->trace.hash);
}

static void record_coverage(const struct cl_load *load, const struct cf_faults *faults)
{
    const struct cluster_world *w = load->w;
    const struct wl_mix *mix = load->workloads;
    bool joined = false, left = false;
    for (size_t i = 0; i < w->options.nodes; i++) {
        const struct cluster_node *node = &w->nodes[i];
        joined |= i >= w->options.nodes - w->options.late && !node->outside;
        left |= node->outside && node->generation > 0;
    }
    cb_record_feature(mix, "any run", true);
    cb_record_feature(mix, "two data centres", w->options.dcs > 1);
    cb_record_feature(mix, "coordinator-only node", w->options.coordinator_only_count > 0);
    cb_record_feature(mix, "reads by index", load->index_finds > 0);
    cb_record_feature(mix, "blocks in pages", load->block_rows > 0);
    cb_record_feature(mix, "content digests", load->compared_block_rows > 0);
    cb_record_feature(mix, "ALTER TABLE", load->applied_changes[MODEL_CHANGE_TABLE_ALTER] > 0);
    cb_record_feature(mix, "DROP TABLE or VIEW",
                      load->applied_changes[MODEL_CHANGE_TABLE_DROP] > 0);
    cb_record_feature(mix, "TRUNCATE", load->applied_changes[MODEL_CHANGE_TABLE_TRUNCATE] > 0);
    cb_record_feature(mix, "ALTER KEYSPACE",
                      load->applied_changes[MODEL_CHANGE_KEYSPACE_ALTER] > 0);
    cb_record_feature(mix, "bootstrap", joined);
    cb_record_feature(mix, "node removed", left);
    cb_record_feature(mix, "lost messages", w->net.lost > 0);
    cb_record_feature(mix, "repeated messages", w->net.repeated > 0);
    cf_record_coverage(faults);
    wl_record_database_coverage(mix);
}

static enum scene asked_scene;

static void on_fail(struct cluster_world *w)
{
    fprintf(stderr, "repeat it: tests/sim/cluster_sim --seed %" PRIu64 "%s%s%s%s\n",
            w->options.seed, w->options.canary ? " --canary " : "",
            w->options.canary ? cluster_canary_names[w->options.canary] : "",
            asked_scene ? " --scene " : "", asked_scene ? scene_names[asked_scene] : "");
}

static void start_all(struct cluster_world *w)
{
    struct base_err err;
    for (size_t i = 0; i < w->node_count; i++) {
        if (w->nodes[i].outside)
            continue;
        cluster_run(w, cluster_draw_ns(w, 500 * CLUSTER_MS));
        if (!cluster_node_start(&w->nodes[i], &err))
            cluster_fail(w, "%s does not start: %s", w->nodes[i].address, err.text);
    }
}

static void safety_phase(struct cluster_world *w, const struct run *r, const struct settings *s,
                         struct cl_load *load)
{
    uint64_t until = w->now_ns + r->safety_ns, steps = s->steps ? s->steps : STEPS_MAX;
    if (r->scene == SCENE_DATABASE && !s->steps) /* its waiting writers poll */
        steps *= 4;
    for (uint64_t i = 0; i < steps && (s->steps || w->now_ns < until); i++) {
        cluster_step(w);
        wl_poll_feed(load->workloads);
    }
}

/* Runs the quorum recovery scenario. The lost members reconnect before or after the last safety
 * phase. */
static void recover(struct cluster_world *w, const struct run *r, const struct settings *s,
                    struct cl_load *load, struct cf_faults *faults)
{
    struct cg_quorum_recovery g;
    safety_phase(w, r, s, load);
    cg_lose(&g, w, load, faults);
    cluster_run(w, cluster_draw_ns(w, 10 * CLUSTER_S));
    cg_recover(&g);
    if (rng_chance(&w->rng, 50))
        cg_open(&g);
    safety_phase(w, r, s, load);
    cl_stop(load);
    cf_heal(faults);
    cg_shut_out(&g);
    cg_fini(&g);
}

/* One data centre, or one member, misses writes for a long time and then returns. */
static void leave_and_return(struct cluster_world *w, const struct run *r, const struct settings *s,
                             struct cl_load *load, struct cf_faults *faults)
{
    safety_phase(w, r, s, load);
    if (r->scene == SCENE_LEFT_OUT)
        ca_leave_out(w, faults);
    else
        ca_leave(w, faults);
    load->local = true;
    safety_phase(w, r, s, load);
    load->local = false;
    ca_pass(w, load, r->away_ns);
    ca_return(w);
    cf_heal(faults);
}

static void go_away(struct cluster_world *w, const struct run *r, const struct settings *s,
                    struct cl_load *load, struct cf_faults *faults)
{
    leave_and_return(w, r, s, load, faults);
    cl_begin(load); /* clients run while the returned nodes are still behind */
    safety_phase(w, r, s, load);
    ca_await_repairs(w, load);
}

/* The second data centre misses writes and returns, and then the first one loses its replicas. */
static void drop_dc(struct cluster_world *w, const struct run *r, const struct settings *s,
                    struct cl_load *load, struct cf_faults *faults)
{
    leave_and_return(w, r, s, load, faults);
    ce_await_service(w, load);
    cl_drop_first_dc(load);
}

/* The factor goes from 3 to 1 and back while a node is away, and tombstones are purged between. */
static void regain_ranges(struct cluster_world *w, const struct run *r, const struct settings *s,
                          struct cl_load *load, struct cf_faults *faults)
{
    safety_phase(w, r, s, load);
    ca_cut_off(w, faults);
    load->options.alter_rf = 1;
    safety_phase(w, r, s, load);
    safety_phase(w, r, s, load);
    ca_pass(w, load, r->away_ns);
    load->options.alter_rf = 3;
    cl_begin(load);
    safety_phase(w, r, s, load);
    ca_return(w);
    cf_heal(faults);
    safety_phase(w, r, s, load);
    ca_await_repairs(w, load);
}

/* A node starts from a backup that is older than the purge horizon. */
static void restore_old_copy(struct cluster_world *w, const struct run *r, const struct settings *s,
                             struct cl_load *load, struct cf_faults *faults)
{
    safety_phase(w, r, s, load);
    struct ca_backup backup = ca_take_backup(w);
    safety_phase(w, r, s, load);
    cf_heal(faults);
    ca_pass(w, load, r->away_ns);
    ca_restore(load, &backup);
    cl_begin(load);
    safety_phase(w, r, s, load);
    ca_await_repairs(w, load);
}

/* No fault but a restore may look like a rollback. A detection would have lasted until now. */
static void check_no_rollback(struct cluster_world *w)
{
    for (size_t i = 0; i < w->node_count; i++) {
        struct cluster_node *node = &w->nodes[i];
        if (cluster_node_is_up(node) && !node->coordinator_only &&
            repli_rollback_get_detection(node->repl))
            cluster_fail(w, "%s reports a rollback that did not happen", node->address);
    }
}

/* Returns whether the metadata log records the current version of every running member. */
static bool versions_are_known(struct cluster_world *w, void *unused)
{
    (void)unused;
    for (size_t i = 0; i < w->options.nodes; i++) {
        const struct cluster_node *node = &w->nodes[i];
        if (node->outside || !cluster_node_is_up(node))
            continue;
        const struct ring_state *ring = repl_ring(node->repl);
        int member = ring_member_find(ring, node->host_id);
        if (member >= 0 && ring->members[member].version != node->versions.greatest)
            return false;
    }
    return true;
}

static uint64_t run_seed(const struct settings *s, uint64_t seed)
{
    if (s->scene >= SCENE_STALL_FAULTS)
        return st_run_seed(s, seed);

    struct run r;
    struct cluster_world *w = cluster_must(calloc(1, sizeof *w));
    struct cl_load load;
    struct cf_faults faults;
    struct cc_corruption corruption;
    struct cmb_members members;
    struct cad_moves moves;
    struct wl_mix *workloads = cluster_must(calloc(1, sizeof *workloads));
    cd_draw_run(&r, s, seed);
    if (!s->quiet)
        cd_print_run(&r);
    fflush(stdout);
    cluster_world_init(w, &r.world, s->trace);
    w->on_fail = on_fail;
    if (r.moves_every_ns)
        cad_name_seeds(w);
    cl_init(&load, w, &r.load);
    wl_init(workloads, &load, &r.workloads);
    load.calm = cd_is_calm(&r) && r.scene != SCENE_HELD_DATABASE;
    load.may_be_fenced = r.corrupt_every_ns || r.faults.allowed[CF_disk_error];
    load.duty_ns = cd_get_duty_ns(&r);
    if (r.formed) {
        cluster_world_form(w);
        cl_schema_before_start(&load);
        wl_create_tables(workloads);
    }
    w->quiet_net = true;
    start_all(w);
    ce_await_service(w, &load);
    wl_start_feed(workloads);
    w->quiet_net = false;
    cl_begin(&load);
    cf_begin(&faults, w, &load, &r.faults);
    cc_begin(&corruption, &faults, r.corrupt_every_ns);
    cmb_begin(&members, w, &load, &r.members);
    cad_begin(&moves, &faults, r.moves_every_ns);
    wl_set_up(workloads);
    if (r.scene == SCENE_RECOVER)
        recover(w, &r, s, &load, &faults);
    else if (r.scene == SCENE_AWAY || r.scene == SCENE_LEFT_OUT)
        go_away(w, &r, s, &load, &faults);
    else if (r.scene == SCENE_DROP_DC)
        drop_dc(w, &r, s, &load, &faults);
    else if (r.scene == SCENE_REGAIN)
        regain_ranges(w, &r, s, &load, &faults);
    else if (r.scene == SCENE_HELD_DATABASE)
        ch_run_with_plans(w, s->steps ? s->steps : 4 * STEPS_MAX);
    else if (r.scene == SCENE_OLD_COPY)
        restore_old_copy(w, &r, s, &load, &faults);
    else
        safety_phase(w, &r, s, &load);
    if (r.scene == SCENE_REGIONS) /* The client's last writes are never overwritten. */
        cf_kill(&faults, w->options.nodes, CLUSTER_S);
    cl_stop(&load);
    cmb_stop(&members);
    cad_stop(&moves);
    cf_heal(&faults);
    wl_stop_database(workloads);
    cc_finish(&corruption);
    cad_check(w);
    ce_converge(w, &load, cf_harms_disks(&r.faults));
    if (r.scene != SCENE_OLD_COPY)
        check_no_rollback(w);
    if (!cluster_run_until(w, versions_are_known, NULL, 60 * CLUSTER_S))
        cluster_fail(w, "a member's version does not match the version that its program supports");
    if (!s->quiet)
        print_end(w, &load);
    record_coverage(&load, &faults);
    cc_record_coverage(&corruption);
    uint64_t hash = w->trace.hash;
    cmb_fini(&members);
    cf_fini(&faults);
    wl_fini(workloads);
    free(workloads);
    cl_fini(&load);
    cluster_world_fini(w);
    free(w);
    return hash;
}

static void run_twice(const struct settings *s, uint64_t seed)
{
    uint64_t first = run_seed(s, seed), second = run_seed(s, seed);
    if (first == second)
        return;
    fprintf(stderr, "seed %" PRIu64 " is not deterministic: %016" PRIx64 " and %016" PRIx64 "\n",
            seed, first, second);
    exit(1);
}

static void run_requested(const void *ctx, uint64_t seed)
{
    const struct settings *s = ctx;
    if (s->twice)
        run_twice(s, seed);
    else
        run_seed(s, seed);
}

/* Returns the exit status. */
static int run_seeds(const struct settings *s, uint64_t first, uint64_t runs)
{
    if (runs == 1) { /* in this process, for a debugger */
        run_requested(s, first);
        return 0;
    }
    const struct cb_options batch = {.first_seed = first,
                                     .runs = runs,
                                     .stops_at_failure = s->canary != CLUSTER_CANARY_NONE,
                                     .is_representative =
                                         !s->canary && !s->scene && !s->nodes && !s->steps,
                                     .run_seed = run_requested,
                                     .ctx = s};
    return cb_run_seeds(&batch) ? 0 : 1;
}

static int run_default(struct settings *s)
{
    s->quiet = false;
    for (size_t i = 0; i < BASE_COUNT(regressions); i++)
        run_seed(s, regressions[i]);
    for (size_t i = 0; i < BASE_COUNT(scene_regressions); i++) {
        s->scene = asked_scene = scene_regressions[i].scene;
        run_seed(s, scene_regressions[i].seed);
    }
    s->scene = asked_scene = SCENE_DRAWN;
    for (size_t i = 0; i < BASE_COUNT(storage_regressions); i++)
        run_seed(s, storage_regressions[i]);
    for (size_t i = 0; i < BASE_COUNT(recent_regressions); i++)
        run_seed(s, recent_regressions[i]);
    for (uint64_t seed = 1; seed <= 5; seed++)
        run_twice(s, seed);
    s->scene = asked_scene = SCENE_INDEXES;
    if (run_seeds(s, test_seed(1), test_rounds(20)) != 0)
        return 1;
    s->scene = asked_scene = SCENE_SURVEYS;
    if (run_seeds(s, test_seed(1), test_rounds(10)) != 0)
        return 1;
    s->scene = asked_scene = SCENE_QUEUE;
    if (run_seeds(s, test_seed(1), test_rounds(10)) != 0)
        return 1;
    s->scene = asked_scene = SCENE_FEED;
    if (run_seeds(s, test_seed(1), test_rounds(10)) != 0)
        return 1;
    s->scene = asked_scene = SCENE_HELD_DATABASE;
    if (run_seeds(s, test_seed(1), test_rounds(8)) != 0)
        return 1;
    s->scene = asked_scene = SCENE_POWER;
    if (run_seeds(s, test_seed(1), test_rounds(40)) != 0)
        return 1;
    s->scene = asked_scene = SCENE_DATABASE;
    if (run_seeds(s, test_seed(1), test_rounds(16)) != 0)
        return 1;
    if (run_seeds(s, 307, 1) != 0) /* Distant recovery rounds outbid each other. */
        return 1;
    s->scene = asked_scene = SCENE_REGIONS;
    if (run_seeds(s, test_seed(1), test_rounds(10)) != 0)
        return 1;
    for (s->scene = SCENE_STALL_FAULTS; s->scene != STALL_SCENES_END; s->scene++)
        if (run_seeds(s, test_seed(1), test_rounds(8)) != 0)
            return 1;
    s->scene = asked_scene = SCENE_DRAWN;
    const uint64_t runs = test_rounds(100);
    if (run_seeds(s, test_seed(6), runs) != 0)
        return 1;
    /* No workload writes decimals or collections. */
    return runs >= 100 && !columnar_census_has(CENSUS_ALL & ~(CENSUS_DECIMAL | CENSUS_COLLECTIONS));
}

static enum cluster_canary canary_named(const char *name)
{
    for (size_t i = 0; i < CLUSTER_CANARY_COUNT; i++)
        if (strcmp(cluster_canary_names[i], name) == 0)
            return (enum cluster_canary)i;
    fprintf(stderr, "no such canary: %s\n", name);
    exit(2);
}

static enum scene scene_named(const char *name)
{
    for (size_t i = 0; i < SCENES; i++)
        if (strcmp(scene_names[i], name) == 0)
            return (enum scene)i;
    fprintf(stderr, "no such scene: %s\n", name);
    exit(2);
}

int main(int argc, char **argv)
{
    static const struct option options[] = {
        {"seed", required_argument, NULL, 's'},
        {"runs", required_argument, NULL, 'r'},
        {"nodes", required_argument, NULL, 'n'},
        {"steps", required_argument, NULL, 'k'},
        {"canary", required_argument, NULL, 'c'},
        {"trace", required_argument, NULL, 't'},
        {"needle", required_argument, NULL, 'e'},
        {"scene", required_argument, NULL, 'S'},
        {"twice", no_argument, NULL, '2'},
        {"quiet", no_argument, NULL, 'q'},
        {NULL, 0, NULL, 0},
    };
    struct settings s = {0};
    for (int c; (c = getopt_long(argc, argv, "", options, NULL)) != -1;) {
        switch (c) {
        case 's':
            s.seed = strtoull(optarg, NULL, 0);
            break;
        case 'r':
            s.runs = strtoull(optarg, NULL, 0);
            break;
        case 'n':
            s.nodes = (unsigned)strtoul(optarg, NULL, 0);
            break;
        case 'k':
            s.steps = strtoull(optarg, NULL, 0);
            break;
        case 'c':
            if (!sw_enable_canary(optarg))
                s.canary = canary_named(optarg);
            break;
        case 't':
            s.trace = fopen(optarg, "w");
            break;
        case 'e':
            s.needle = strtoull(optarg, NULL, 0);
            break;
        case 'S':
            s.scene = asked_scene = scene_named(optarg);
            break;
        case '2':
            s.twice = true;
            break;
        case 'q':
            s.quiet = true;
            break;
        default:
            return 2;
        }
    }
    if (argc == 1)
        return run_default(&s);
    return run_seeds(&s, s.seed ? s.seed : 1, s.runs ? s.runs : 1);
}
