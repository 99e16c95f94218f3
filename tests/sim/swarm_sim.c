/* Swarm testing of Paxos on the simulated cluster. Each seed forms a cluster and runs many short
 * episodes. An episode sends a few requests to one or two new partitions while a random plan holds
 * back messages (cluster_hold.h). It then heals the cluster, requires progress, and checks that its
 * history is strictly serializable.
 *
 *   swarm_sim [--scene NAME] [--seed N] [--runs N] [--canary NAME] [--keep-going] [--trace FILE]
 *   [--quiet]
 *
 * Without arguments it runs the first seeds of every scene. With a canary it stops at the first
 * seed that fails, unless --keep-going is given. */
#include <getopt.h>
#include <inttypes.h>

#include "replication/gossip/rollback.h"
#include "ring/members.h"
#include "tests/lib/scale.h"
#include "tests/sim/cluster_away.h"
#include "tests/sim/cluster_batch.h"
#include "tests/sim/cluster_hold.h"
#include "tests/sim/cluster_members.h"
#include "tests/sim/swarm/canaries.h"
#include "tests/sim/swarm/clients.h"

SW_WRAP_CANARIES;

#define SETTLE_MAX_NS (300 * CLUSTER_S)

struct run {
    struct cluster_world w;
    struct model_schema *schema;
    unsigned rf; /* in each data centre */
    unsigned episode_count;
    uint64_t writes, reads; /* that have succeeded */
    struct sw_episode episode;
    struct ch_plan plan;
    struct cluster_node *moving; /* the node that is joining or leaving, or NULL */
    bool is_leaving;
    struct cmb_proposal leave;
};

struct scene {
    const char *name;
    void (*run_episode)(struct run *run);
    unsigned episodes; /* of each seed */
    unsigned seeds;    /* that run by default */
    bool moves;        /* nodes join and leave */
};

static struct {
    const struct scene *scene;
    const char *canary;
    FILE *trace;
    bool is_quiet, keeps_going;
} settings;

/* The cluster. */

static struct cluster_options draw_options(struct run *run, uint64_t seed)
{
    static const struct {
        unsigned nodes, dcs, rf;
    } shapes[] = {{3, 1, 3}, {3, 1, 3}, {3, 1, 3}, {3, 1, 3}, {4, 1, 3},
                  {4, 1, 3}, {3, 1, 2}, {5, 1, 5}, {4, 2, 2}, {6, 2, 3}};
    struct rng rng = rng_seeded(seed ^ 0x737761726d);
    const size_t shape = seed % BASE_COUNT(shapes);
    struct cluster_options o;
    cluster_options_init(&o);
    o.seed = seed;
    o.late = settings.scene->moves ? 2 : 0;
    o.nodes = shapes[shape].nodes + o.late;
    o.dcs = shapes[shape].dcs;
    o.coordinator_only_count = (unsigned)rng_below(&rng, 6);
    run->rf = shapes[shape].rf;

    o.done_percent = (unsigned)rng_below(&rng, 101);
    o.repeat_permille = rng_one_in(&rng, 5) ? 20 : 0;
    o.skew_max_us = rng_one_in(&rng, 3) ? 500000 : 0;
    o.config.hinted_handoff_enabled = rng_one_in(&rng, 2);
    if (!rng_one_in(&rng, 4))
        o.config.dynamic_snitch_badness = CH_BLIND_SNITCH;
    o.varies_compaction = false;
    o.lsm.sync = rng_one_in(&rng, 4) ? LSM_SYNC_BATCH : LSM_SYNC_PERIODIC;
    return o;
}

static void create_tables(struct run *run)
{
    char text[200], second_dc[32] = "";
    if (run->w.options.dcs > 1)
        snprintf(second_dc, sizeof second_dc, ", 'dc2': %u", run->rf);
    snprintf(
        text, sizeof text,
        "CREATE KEYSPACE ks WITH replication = {'class': 'NetworkTopologyStrategy', 'dc1': %u%s}",
        run->rf, second_dc);

    run->schema = cluster_must(model_schema_new());
    cluster_world_apply_ddl(&run->w, &run->w.rng, &run->schema, text);

    /* A speculative read often hides what a slow replica would have returned. */
    for (int is_strict = 0; is_strict <= 1; is_strict++) {
        snprintf(text, sizeof text,
                 "CREATE TABLE ks.%s (k int, c int, v bigint, PRIMARY KEY (k, c)) "
                 "WITH transactional_mode = '%s' AND speculative_retry = '%s'",
                 is_strict ? "strict" : "plain", is_strict ? "full" : "off",
                 rng_one_in(&run->w.rng, 4) ? "99p" : "NONE");
        cluster_world_apply_ddl(&run->w, &run->w.rng, &run->schema, text);
    }
}

static void start_nodes(struct cluster_world *w)
{
    struct base_err err;
    for (struct cluster_node *node = w->nodes; node < w->nodes + w->node_count; node++)
        if (!node->outside && !cluster_node_is_up(node) && !cluster_node_start(node, &err))
            cluster_fail(w, "%s does not start: %s", node->address, err.text);
}

static struct cluster_node *draw_member(struct cluster_world *w)
{
    struct cluster_node *node;
    while (!(node = cmb_draw(w)))
        cluster_step(w);
    return node;
}

/* The parts of an episode. */

static void begin_episode(struct run *run)
{
    struct sw_episode *e = &run->episode;
    struct rng *rng = &run->w.rng;
    *e = (struct sw_episode){.w = &run->w, .first_key = SW_KEYS * run->episode_count++};
    e->key_count = rng_one_in(rng, 3) ? 2 : 1;
    e->is_local = run->w.options.dcs > 1 && rng_one_in(rng, 4);
    e->deletes = rng_one_in(rng, 5);
    e->unit_ns = 4 * CLUSTER_MS << rng_below(rng, rng_one_in(rng, 2) ? 4 : 7);

    for (unsigned key = 0; key < e->key_count; key++) {
        const char *name = e->is_local || rng_one_in(rng, 2) ? "plain" : "strict";
        e->tables[key] =
            model_schema_table(run->schema, BASE_SLICE_LIT("ks"), base_slice_str(name));
    }
    if (settings.trace)
        fprintf(settings.trace, "    episode %u\n", run->episode_count);
}

/* Starts requests under a new plan, and runs the cluster until a random moment among them. */
static void enter_burst(struct run *run)
{
    struct cluster_world *w = &run->w;
    run->plan = ch_draw_plan(w, run->episode.unit_ns);
    w->holds = &run->plan;
    cluster_run(w, rng_below(&w->rng, sw_start_burst(&run->episode)));
}

/* Checks the partitions with reads, which complete no round, and then with a write. */
static void end_episode(struct run *run)
{
    struct sw_episode *e = &run->episode;
    sw_await_requests(e);
    run->w.holds = NULL;

    unsigned all = 0;
    for (unsigned key = 0; key < e->key_count; key++) {
        sw_require_success(e, SW_SERIAL_READ, sw_get_cells(key), 0);
        all |= sw_get_cells(key);
    }
    sw_require_success(e, SW_TRANSACTION, all, 1);
    sw_require_success(e, SW_SERIAL_READ, sw_get_cells(0), 0);
    if (!sw_history_is_serializable(&e->history))
        cluster_fail(&run->w, "the history is not strictly serializable");

    for (enum sw_kind kind = 0; kind < SW_KINDS; kind++)
        *(kind <= SW_LARGE ? &run->writes : &run->reads) += e->successes[kind];
}

static void propose_leave(struct run *run)
{
    const struct ring_change change = {.kind = RING_CHANGE_LEAVE, .host_id = run->moving->host_id};
    cmb_propose(&run->leave, run->moving, &change);
}

/* Starts a join or a decommission, if one is possible. */
static void begin_move(struct run *run)
{
    struct cluster_world *w = &run->w;
    struct cluster_node *member = draw_member(w), *unused = NULL;
    unsigned in_dc = 0;
    for (struct cluster_node *node = w->nodes; node < w->nodes + w->options.nodes; node++) {
        in_dc += !node->outside && cl_node_dc(node) == cl_node_dc(member);
        unused = node->generation ? unused : node;
    }

    run->is_leaving = in_dc > run->rf && member->index >= w->options.seeds;
    run->moving = run->is_leaving ? member : unused;
    if (run->is_leaving) {
        propose_leave(run);
    } else if (unused) {
        unused->outside = false;
        start_nodes(w);
    }
}

static bool has_moved(const struct run *run)
{
    if (!run->moving)
        return true;

    const struct ring_state *ring = repl_ring(run->w.nodes[0].repl);
    const int member = ring_member_find(ring, run->moving->host_id);
    return run->is_leaving ? member < 0 && !run->leave.pending
                           : member >= 0 && ring->members[member].state == RING_MEMBER_NORMAL;
}

static void finish_move(struct run *run)
{
    struct cluster_world *w = &run->w;
    sw_await_requests(&run->episode);
    w->holds = NULL;

    /* A proposal that has failed could still take effect later, so it is repeated. */
    for (const uint64_t deadline_ns = w->now_ns + SETTLE_MAX_NS; !has_moved(run);) {
        if (w->now_ns > deadline_ns)
            cluster_fail(w, "%s does not finish %s", run->moving->address,
                         run->is_leaving ? "leaving" : "joining");
        if (run->is_leaving && !run->leave.pending && run->leave.change.outcome.rc != BASE_OK)
            propose_leave(run);
        cluster_run(w, 100 * CLUSTER_MS);
    }

    if (run->moving && run->is_leaving) {
        sw_kill(&run->episode, run->moving, false);
        run->moving->outside = true;
    }
    run->moving = NULL;
}

/* Starts a move, and soon cuts one member off for some seconds, so that streams change sources. */
static void begin_interrupted_move(struct run *run)
{
    struct cluster_world *w = &run->w;
    cluster_run(w, CLUSTER_S); /* A node that has just started must first hear from its peers. */
    struct cluster_node *member = draw_member(w);
    begin_move(run);
    cluster_run(w, cluster_draw_ns(w, 200 * CLUSTER_MS));

    member->apart = true;
    cluster_run(w, rng_below(&w->rng, 20 * CLUSTER_S));
    member->apart = false;
}

/* The scenes. */

static void run_holds(struct run *run)
{
    begin_episode(run);
    enter_burst(run);
    if (rng_one_in(&run->w.rng, 4))
        enter_burst(run);
    end_episode(run);
}

/* Some or all nodes are killed or lose power. They restart before or during a second burst. */
static void run_crashes(struct run *run)
{
    struct cluster_world *w = &run->w;
    begin_episode(run);
    enter_burst(run);

    const unsigned percent = rng_one_in(&w->rng, 5) ? 100 : 30;
    for (struct cluster_node *node = w->nodes; node < w->nodes + w->node_count; node++)
        if (rng_chance(&w->rng, percent))
            sw_kill(&run->episode, node, rng_chance(&w->rng, 70));
    if (rng_one_in(&w->rng, 3))
        enter_burst(run);

    cluster_run(w, cluster_draw_ns(w, CLUSTER_S));
    start_nodes(w);
    cluster_run(w, cluster_draw_ns(w, 4 * CLUSTER_S));
    enter_burst(run);
    end_episode(run);
}

static void run_moves(struct run *run)
{
    begin_episode(run);
    enter_burst(run);
    begin_move(run);
    enter_burst(run);
    if (rng_one_in(&run->w.rng, 2))
        finish_move(run);
    enter_burst(run);
    finish_move(run);
    end_episode(run);
}

/* A node whose next vote is awaited. The vote resets it to NULL. */
static const struct repl *awaited_voter;

void __real_repli_rollback_note_vote(struct repl *repl);
void __wrap_repli_rollback_note_vote(struct repl *repl);

void __wrap_repli_rollback_note_vote(struct repl *repl)
{
    if (repl == awaited_voter)
        awaited_voter = NULL;
    __real_repli_rollback_note_vote(repl);
}

/* Copies a member's directory, and lets its peers learn of a later vote.
 * docs/design/membership.md#forgotten-votes promises nothing about a more recent copy. */
static struct ca_backup take_old_copy(struct run *run)
{
    struct cluster_world *w = &run->w;
    struct cluster_node *node = draw_member(w);
    const struct ca_backup copy = {node, sim_fs_clone(node->fs, rng_u64(&w->rng)),
                                   mem_catalog_clone(node->disk_catalog)};

    for (awaited_voter = node->repl; awaited_voter;) {
        begin_episode(run);
        end_episode(run);
    }
    cluster_run(w, 3 * CLUSTER_S);
    return copy;
}

static void roll_back(struct run *run, const struct ca_backup *copy)
{
    struct cluster_node *node = copy->node;
    sw_kill(&run->episode, node, false);
    sim_fs_free(node->fs);
    mem_catalog_free(node->disk_catalog);
    node->fs = copy->fs;
    node->disk_catalog = copy->catalog;

    cluster_run(&run->w, cluster_draw_ns(&run->w, CLUSTER_S));
    start_nodes(&run->w);
}

static void finish_repair(struct repl_repair *repair)
{
    repair->ctx = repair;
}

static bool has_repair_ended(struct cluster_world *w, void *repair)
{
    (void)w;
    return ((struct repl_repair *)repair)->ctx;
}

/* Runs `repair -full` on the node until it no longer reports a rollback. */
static void repair_rollback(struct cluster_node *node)
{
    struct cluster_world *w = node->world;
    for (unsigned attempt = 0; repli_rollback_get_detection(node->repl); attempt++) {
        struct repl_repair repair = {
            .after = INT64_MIN, .upto = INT64_MAX, .full = true, .done = finish_repair};
        cluster_node_sync_clock(node);
        repl_repair_start(node->repl, &repair);
        if (!cluster_run_until(w, has_repair_ended, &repair, SETTLE_MAX_NS) || attempt == 10)
            cluster_fail(w, "no repair ends the rollback of %s: %s", node->address,
                         repair.outcome.err.text);
        cluster_run(w, attempt * CLUSTER_S);
    }
}

/* A member restarts from an old copy, during a burst or after it. */
static void run_rollbacks(struct run *run)
{
    struct cluster_world *w = &run->w;
    const struct ca_backup copy = take_old_copy(run);
    begin_episode(run);
    enter_burst(run);
    if (rng_one_in(&w->rng, 2))
        sw_await_requests(&run->episode);

    roll_back(run, &copy);
    if (rng_one_in(&w->rng, 2))
        cluster_run(w, cluster_draw_ns(w, 4 * CLUSTER_S));
    if (settings.scene->moves && rng_one_in(&w->rng, 2))
        begin_interrupted_move(run);
    else if (settings.scene->moves)
        begin_move(run);
    if (settings.scene->moves && rng_one_in(&w->rng, 2))
        finish_move(run);
    enter_burst(run);
    finish_move(run);

    cluster_run(w, CLUSTER_S);
    if (!copy.node->outside) {
        if (!repli_rollback_get_detection(copy.node->repl))
            cluster_fail(w, "%s does not report its rollback", copy.node->address);
        repair_rollback(copy.node);
    }
    enter_burst(run);
    end_episode(run);
}

static const struct scene scenes[] = {
    {"holds", run_holds, 50, 50, false},
    {"crashes", run_crashes, 20, 20, false},
    {"moves", run_moves, 5, 20, true},
    {"rollbacks", run_rollbacks, 8, 60, false},
    {"rollback_moves", run_rollbacks, 4, 20, true},
};

/* Seeds. */

static void print_failure(struct cluster_world *w)
{
    struct run *run = BASE_CONTAINER(w, struct run, w);
    fprintf(stderr, "episode %u%s:\n", run->episode_count,
            run->episode.is_local ? ", at LOCAL_SERIAL" : "");
    sw_history_print(&run->episode.history, stderr);
    fprintf(stderr, "repeat it: tests/sim/swarm_sim --scene %s --seed %" PRIu64 " --canary %s\n",
            settings.scene->name, w->options.seed, settings.canary ? settings.canary : "none");
}

/* Returns the hash of the trace. */
static uint64_t run_seed(uint64_t seed)
{
    struct run *run = cluster_must(calloc(1, sizeof *run));
    struct cluster_world *w = &run->w;
    const struct cluster_options o = draw_options(run, seed);
    if (!settings.is_quiet)
        printf("%s, seed %" PRIu64 ": %u members, %u coordinator-only nodes, %u x %u replicas\n",
               settings.scene->name, seed, o.nodes - o.late, o.coordinator_only_count, o.dcs,
               run->rf);

    cluster_world_init(w, &o, settings.trace);
    w->on_fail = print_failure;
    cluster_world_form(w);
    create_tables(run);
    start_nodes(w);
    cluster_run(w, 5 * CLUSTER_S);

    for (unsigned n = 0; n < settings.scene->episodes; n++)
        settings.scene->run_episode(run);
    if (!settings.is_quiet)
        printf("  %" PRIu64 " writes, %" PRIu64 " reads, %" PRIu64 " events in %" PRIu64 " s\n",
               run->writes, run->reads, w->events, w->now_ns / CLUSTER_S);

    const uint64_t hash = w->trace.hash;
    cluster_world_fini(w);
    cmb_proposal_fini(&run->leave);
    model_schema_release(run->schema);
    free(run);
    return hash;
}

static void run_in_batch(const void *unused, uint64_t seed)
{
    (void)unused;
    run_seed(seed);
}

/* Returns whether all seeds pass. A single seed runs in this process, for a debugger. */
static bool run_seeds(uint64_t first, uint64_t runs)
{
    if (runs == 1) {
        run_seed(first);
        return true;
    }
    return cb_run_seeds(
        &(struct cb_options){.first_seed = first,
                             .runs = runs,
                             .stops_at_failure = settings.canary && !settings.keeps_going,
                             .run_seed = run_in_batch});
}

static bool run_default(void)
{
    bool passes = true;
    for (settings.scene = scenes; settings.scene < scenes + BASE_COUNT(scenes); settings.scene++) {
        if (run_seed(1) != run_seed(1)) {
            fprintf(stderr, "scene %s is not deterministic\n", settings.scene->name);
            return false;
        }
        passes &= run_seeds(test_seed(1), test_rounds(settings.scene->seeds));
    }
    return passes;
}

static const struct scene *find_scene(const char *name)
{
    for (size_t i = 0; i < BASE_COUNT(scenes); i++)
        if (strcmp(scenes[i].name, name) == 0)
            return &scenes[i];
    fprintf(stderr, "no such scene: %s\n", name);
    exit(2);
}

int main(int argc, char **argv)
{
    static const struct option options[] = {
        {"seed", required_argument, NULL, 's'},  {"runs", required_argument, NULL, 'r'},
        {"scene", required_argument, NULL, 'S'}, {"canary", required_argument, NULL, 'c'},
        {"trace", required_argument, NULL, 't'}, {"keep-going", no_argument, NULL, 'k'},
        {"quiet", no_argument, NULL, 'q'},       {NULL, 0, NULL, 0},
    };
    uint64_t seed = 1, runs = 1;
    settings.scene = scenes;
    for (int c; (c = getopt_long(argc, argv, "", options, NULL)) != -1;) {
        if (c == 's')
            seed = strtoull(optarg, NULL, 0);
        else if (c == 'r')
            runs = strtoull(optarg, NULL, 0);
        else if (c == 'S')
            settings.scene = find_scene(optarg);
        else if (c == 'c')
            settings.canary = optarg;
        else if (c == 't')
            settings.trace = fopen(optarg, "w");
        else if (c == 'k')
            settings.keeps_going = true;
        else if (c == 'q')
            settings.is_quiet = true;
        else
            return 2;
    }

    if (settings.canary && !sw_enable_canary(settings.canary)) {
        fprintf(stderr, "no such canary: %s\n", settings.canary);
        return 2;
    }
    return (argc == 1 ? run_default() : run_seeds(seed, runs)) ? 0 : 1;
}
