/* Randomized simulation of the metadata log. Messages are lost, delayed, duplicated and reordered.
 * Nodes are killed, lose power, pause and are partitioned. Meanwhile the cluster may still be
 * forming, and clients change the schema concurrently at all nodes, including a coordinator-only
 * node. All faults are then removed.
 *
 *   metadata_sim [SEED [COUNT]]     runs one seed, or COUNT seeds starting at SEED
 *   metadata_sim --canary […]       nodes lose their votes on restart; must fail
 *
 * Invariants:
 *  1. No two nodes ever append different entries at one epoch, or have different states there,
 *     whether from entries or from a metadata snapshot (log_lib.c).
 *  2. An acknowledged change stays in every node's schema. A refused change (STALE, UNAVAILABLE,
 *     EXISTS, BUSY …) never appears, which can be checked because each name is created once. Only
 *     an UNKNOWN change may go either way, and all nodes agree on it.
 *  3. After the faults end, all nodes reach the same epoch and the cluster accepts changes again.
 *     Every client gets a response in time.
 *
 * This checks the guarantee of docs/design/membership.md#the-metadata-log on schedules that no
 * hand-written test covers. */
#include <stdio.h>

#include "tests/lib/scale.h"
#include "tests/unit/replication/metadata/log_lib.h"

#include "replication/replication.h"

#define TIMEOUT_S 4

/* Seeds that once failed:
 *  - 215: a coordinator-only node's change was reported as refused, then proposed again when its
 *    message was duplicated.
 *  - 427: a restarted coordinator-only node numbers its messages from 1 again.
 *  - 2353: an acceptor with a synchronous disk carried its vote for one entry over to the next.
 *  - 335: a node whose join was cancelled left permanently instead of joining again. */
static const uint64_t regressions[] = {215, 335, 427, 2353};

struct counts {
    uint64_t ok, stale, unavailable, unknown, other, kills, epochs, installs;
} total;
static bool canary;

static void draw_options(struct cluster_options *o, struct rng *rng, uint64_t seed)
{
    static const uint64_t delays_us[] = {300, 2000, 20000};
    cluster_options_init(o);
    o->seed = seed;
    o->canary = canary ? CLUSTER_CANARY_NO_PROMISE : CLUSTER_CANARY_NONE;
    o->nodes = 2 + (unsigned)rng_below(rng, 6);
    o->coordinator_only_count = (unsigned)rng_below(rng, 2);
    o->seeds = 1 + (unsigned)rng_below(rng, o->nodes < 3 ? o->nodes : 3);
    o->stores = false;
    o->done_percent = (unsigned)rng_below(rng, 101);
    o->delay_max_ns = delays_us[rng_below(rng, BASE_COUNT(delays_us))] * 1000;
    if (rng_chance(rng, 70)) {
        o->loss_permille = (unsigned)rng_below(rng, 200);
        o->repeat_permille = (unsigned)rng_below(rng, 100);
        o->late_permille = (unsigned)rng_below(rng, 100);
        o->late_max_ns = 3 * CLUSTER_S;
    }
    o->disk_max_ns = (1 + rng_below(rng, 20)) * CLUSTER_MS;
    /* A separate RNG leaves the other draws unchanged. The log is often so short that most
     * returning nodes need a metadata snapshot. */
    struct rng apart = rng_seeded(seed * 104729 + 3);
    if (rng_chance(&apart, 60))
        o->config.metadata_log_entries = 1 + rng_below(&apart, 10);
    o->config.num_tokens = 2;
    o->config.metadata_timeout_ns = TIMEOUT_S * CLUSTER_S;
    o->config.gossip_interval_ns = (200 + rng_below(rng, 800)) * CLUSTER_MS;
}

static struct cluster_node *random_node(struct rng *rng, bool members_only)
{
    return &lw.w.nodes[rng_below(rng, members_only ? lw.w.options.nodes : lw.w.node_count)];
}

static void create_somewhere(struct rng *rng)
{
    char name[48];
    struct cluster_node *node = random_node(rng, false);
    if (!cluster_node_is_up(node) || node->paused || lw.change_count >= LOG_CHANGES_MAX - 8)
        return;
    snprintf(name, sizeof name, "ks%zu", lw.change_count);
    log_create(node->index, name);
}

static void harm(struct rng *rng)
{
    struct cluster_node *node = random_node(rng, rng_chance(rng, 80));
    struct base_err err;
    switch (rng_below(rng, 8)) {
    case 0:
    case 1:
        if (cluster_node_is_up(node)) {
            cluster_node_kill(node, rng_chance(rng, 50) && !node->coordinator_only);
            total.kills++;
        }
        break;
    case 2:
    case 3:
    case 4:
        for (size_t i = 0; i < lw.w.node_count; i++)
            if (lw.w.nodes[i].state == CLUSTER_NODE_DOWN && rng_chance(rng, 60) &&
                !cluster_node_start(&lw.w.nodes[i], &err))
                cluster_fail(&lw.w, "node %zu does not start: %s", i, err.text);
        break;
    case 5:
        if (cluster_node_is_up(node) && !node->paused)
            cluster_node_pause(node);
        else if (cluster_node_is_up(node))
            cluster_node_resume(node);
        break;
    case 6:
        log_isolate(node->index, rng_chance(rng, 60));
        break;
    case 7:
        if (rng_chance(rng, 40))
            cluster_heal_links(&lw.w);
        else
            cluster_link(&lw.w, node->index, rng_below(rng, lw.w.node_count))->blocked = true;
        break;
    }
}

static void clear_faults(void)
{
    struct base_err err;
    cluster_heal_links(&lw.w);
    lw.w.quiet_net = true;
    for (size_t i = 0; i < lw.w.node_count; i++) {
        struct cluster_node *node = &lw.w.nodes[i];
        if (node->paused)
            cluster_node_resume(node);
        if (cluster_node_is_stopped(node) && cluster_node_is_up(node))
            cluster_node_kill(node, false);
        if (node->state == CLUSTER_NODE_DOWN && !cluster_node_start(node, &err))
            cluster_fail(&lw.w, "node %zu does not start: %s", i, err.text);
    }
}

static bool all_serve(struct cluster_world *w, void *unused)
{
    (void)unused;
    for (size_t i = 0; i < w->node_count; i++)
        if (!cluster_node_is_up(&w->nodes[i]) || repl_stage(w->nodes[i].repl) != REPL_MEMBER)
            return false;
    return true;
}

/* Restarts nodes whose join was refused because a peer did not respond, as an operator would. */
static void start_refused_again(void)
{
    for (size_t i = 0; i < lw.w.node_count; i++)
        if (repl_stage(lw.w.nodes[i].repl) == REPL_REFUSED) {
            if (!strstr(repl_stage_text(lw.w.nodes[i].repl), "the members consider it down"))
                cluster_fail(&lw.w, "node %zu is refused: %s", i,
                             repl_stage_text(lw.w.nodes[i].repl));
            cluster_node_kill(&lw.w.nodes[i], false);
            log_start(i);
        }
}

static void check_changes(void)
{
    for (size_t k = 0; k < lw.change_count; k++) {
        const struct log_change *c = &lw.changes[k];
        if (!c->creates)
            continue;
        bool there = log_has_keyspace(0, c->name);
        int rc = c->change.outcome.rc;
        for (size_t i = 1; i < lw.w.node_count; i++)
            if (log_has_keyspace(i, c->name) != there)
                cluster_fail(&lw.w, "%s is at node 0 or at node %zu, not at both", c->name, i);
        if (!c->done)
            cluster_fail(&lw.w, "%s received no response", c->name);
        if (rc == BASE_OK && !there)
            cluster_fail(&lw.w, "%s was acknowledged but is missing", c->name);
        if (rc != BASE_OK && rc != BASE_E_UNKNOWN && there)
            cluster_fail(&lw.w, "%s of node %zu of %zu was refused (%s: %s) and is there", c->name,
                         c->node, lw.w.node_count, base_err_describe(rc),
                         c->change.outcome.err.text);
        if (c->ended_ns - c->asked_ns > (TIMEOUT_S + 60) * CLUSTER_S)
            cluster_fail(&lw.w, "%s waited too long", c->name);
        total.ok += rc == BASE_OK;
        total.stale += rc == BASE_E_STALE;
        total.unavailable += rc == BASE_E_UNAVAILABLE;
        total.unknown += rc == BASE_E_UNKNOWN;
        total.other +=
            rc != BASE_OK && rc != BASE_E_STALE && rc != BASE_E_UNAVAILABLE && rc != BASE_E_UNKNOWN;
    }
    total.epochs += lw.greatest;
    total.installs += lw.w.installs;
}

static void run(uint64_t seed)
{
    struct rng rng = rng_seeded(seed * 7919 + 1);
    struct cluster_options o;
    draw_options(&o, &rng, seed);
    bool formed = rng_chance(&rng, 70);
    log_world_begin(&o, formed);
    for (size_t i = 0; i < lw.w.node_count; i++)
        if (formed || rng_chance(&rng, 70))
            log_start(i);
    unsigned steps = 20 + (unsigned)rng_below(&rng, 120),
             harm_percent = (unsigned)rng_below(&rng, 30);
    for (unsigned k = 0; k < steps; k++) {
        cluster_run(&lw.w, rng_below(&rng, (rng_chance(&rng, 80) ? 60 : 1500)) * CLUSTER_MS);
        if (rng_chance(&rng, harm_percent))
            harm(&rng);
        else
            for (uint64_t n = 1 + rng_below(&rng, 3); n; n--)
                create_somewhere(&rng);
    }
    clear_faults();
    for (int i = 0; i < 60 && !cluster_run_until(&lw.w, all_serve, NULL, 7 * CLUSTER_S); i++)
        start_refused_again(); /* an abandoned join is rolled back first, within five minutes */
    log_run_until_all_serve(7 * CLUSTER_S);
    cluster_run(&lw.w, (TIMEOUT_S + 1) * CLUSTER_S);
    for (int tries = 0;; tries++) { /* also completes unfinished proposals */
        struct log_change *c = log_create(rng_below(&rng, lw.w.options.nodes), "last");
        log_run_until_done(c);
        if (c->change.outcome.rc == BASE_OK)
            break;
        if (c->change.outcome.rc != BASE_E_STALE || tries > 3)
            cluster_fail(&lw.w, "no change is accepted after recovery: %s",
                         c->change.outcome.err.text);
        c->creates = false; /* the name is tried again */
    }
    cluster_run(&lw.w, 2 * CLUSTER_S);
    /* a coordinator-only node refreshes on use or when notified */
    if (lw.w.node_count > lw.w.options.nodes) {
        struct log_change *c = log_create(lw.w.node_count - 1, "used");
        log_run_until_done(c);
    }
    log_run_until_even(60 * CLUSTER_S);
    check_changes();
    log_world_end();
}

int main(int argc, char **argv)
{
    canary = argc > 1 && strcmp(argv[1], "--canary") == 0;
    argc -= canary;
    argv += canary;
    uint64_t first = argc > 1 ? strtoull(argv[1], NULL, 10) : 1,
             runs = argc > 1 ? 1 : scale_rounds(2000);
    if (argc > 2)
        runs = strtoull(argv[2], NULL, 10);
    for (size_t i = 0; argc == 1 && i < BASE_COUNT(regressions); i++)
        run(regressions[i]);
    for (uint64_t seed = first; seed < first + runs; seed++)
        run(seed);
    printf("%llu seeds: %llu entries; %llu changes ok, %llu stale, %llu unavailable, %llu unknown, "
           "%llu else; %llu kills; %llu checkpoints installed\n",
           (unsigned long long)runs, (unsigned long long)total.epochs, (unsigned long long)total.ok,
           (unsigned long long)total.stale, (unsigned long long)total.unavailable,
           (unsigned long long)total.unknown, (unsigned long long)total.other,
           (unsigned long long)total.kills, (unsigned long long)total.installs);
    return 0;
}
