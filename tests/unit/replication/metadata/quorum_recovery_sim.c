/* Randomized simulation of quorum recovery. A majority of the metadata log's voters is permanently
 * lost, and the survivors form a new group while clients change the schema.
 *
 *   quorum_recovery_sim [SEED [COUNT]]     runs one seed, or COUNT seeds starting at SEED
 *   quorum_recovery_sim --canary […]       nodes lose their votes on restart; must fail
 *
 * The lost nodes are either dead or, unknown to the operator, partitioned and still running. One or
 * two survivors start the recovery, while messages are lost and nodes crash. Then the lost nodes
 * return.
 *
 * Invariants:
 *  1. There is exactly one new group, and all survivors are in it with the same state (log_lib.c).
 *  2. The new group has every change acknowledged through a survivor. If the lost voters were not a
 *     majority (two of four), it has every acknowledged change.
 *  3. A returning node is rejected, even after a restart. It keeps its old state and acknowledges
 *     no change.
 *
 * Quorum recovery is the only command that could split a cluster in two. */
#include <stdio.h>

#include "tests/lib/scale.h"
#include "tests/unit/replication/metadata/log_lib.h"

#include "replication/replication.h"
#include "ring/members.h"

#define NODES_MAX 7

static bool canary;

struct run {
    struct rng rng;
    bool lost[NODES_MAX];
    size_t lost_count;
    bool cut_off;          /* the lost nodes are still running */
    bool keeps_everything; /* every majority includes a survivor */
};
static struct {
    uint64_t ok, kept, gone, refused, again, kills;
} total;

struct order {
    struct repl_quorum_recovery quorum_recovery;
    bool pending;
};
static struct order orders[NODES_MAX];

static void ordered(struct repl_quorum_recovery *quorum_recovery)
{
    struct order *o = quorum_recovery->ctx;
    o->pending = false;
    free(quorum_recovery->lost);
    total.ok += quorum_recovery->outcome.rc == BASE_OK;
    total.again += quorum_recovery->outcome.rc != BASE_OK;
}

/* Starts a quorum recovery at `node`, naming the lost nodes as an operator would. */
static void order(const struct run *r, size_t node)
{
    static struct base_uuid lost[NODES_MAX];
    size_t count = 0;
    for (size_t i = 0; i < lw.w.options.nodes; i++)
        if (r->lost[i])
            lost[count++] = lw.w.nodes[i].host_id;
    struct order *o = &orders[node];
    struct cluster_node *n = &lw.w.nodes[node];
    if (o->pending || !cluster_node_is_up(n) || n->paused)
        return;
    *o = (struct order){
        .quorum_recovery = {.expected = lost, .expected_count = count, .done = ordered, .ctx = o},
        .pending = true};
    cluster_node_sync_clock(n);
    repl_quorum_recovery_start(n->repl, &o->quorum_recovery);
}

static void create_at(size_t node)
{
    char name[48];
    if (!cluster_node_is_up(&lw.w.nodes[node]) || lw.change_count >= LOG_CHANGES_MAX - 8)
        return;
    snprintf(name, sizeof name, "ks%zu", lw.change_count);
    log_create(node, name);
}

static size_t draw(struct run *r, bool lost)
{
    for (;;) {
        size_t node = rng_below(&r->rng, lw.w.options.nodes);
        if (r->lost[node] == lost)
            return node;
    }
}

static void some_changes(struct run *r, unsigned steps, bool everywhere)
{
    for (unsigned k = 0; k < steps; k++) {
        create_at(everywhere ? rng_below(&r->rng, lw.w.options.nodes) : draw(r, false));
        cluster_run(&lw.w, rng_below(&r->rng, 40) * CLUSTER_MS);
    }
}

/* Loses just enough voters to break the quorum, and sometimes more nodes. */
static void lose(struct run *r)
{
    const struct ring_state *ring = repl_ring(lw.w.nodes[0].repl);
    size_t voters = ring_voter_count(ring), lost = 0, enough = (voters + 1) / 2;
    while (lost < enough || (r->lost_count + 1 < lw.w.options.nodes && rng_one_in(&r->rng, 5))) {
        size_t node = draw(r, false);
        int member = ring_member_find(ring, lw.w.nodes[node].host_id);
        if (r->lost_count + 1 == lw.w.options.nodes)
            break;
        r->lost[node] = true;
        r->lost_count++;
        lost += member >= 0 && ring->members[member].voter;
    }
    r->keeps_everything = lost <= voters / 2;
    if (rng_chance(&r->rng, 70)) { /* a last change, which survivors may know only by their votes */
        size_t node = draw(r, true);
        char name[48];
        snprintf(name, sizeof name, "ks%zu", lw.change_count);
        log_run_until_done(log_create(node, name));
    }
    for (size_t i = 0; i < lw.w.options.nodes; i++)
        for (size_t k = 0; k < lw.w.options.nodes; k++)
            if (r->lost[i] != r->lost[k])
                cluster_link(&lw.w, i, k)->blocked = true;
    for (size_t i = 0; i < lw.w.options.nodes; i++)
        if (r->lost[i] && !r->cut_off)
            cluster_node_kill(&lw.w.nodes[i], false);
}

static void restart_survivors(struct run *r)
{
    for (size_t i = 0; i < lw.w.options.nodes; i++)
        if (!r->lost[i] && rng_chance(&r->rng, 40)) {
            cluster_node_kill(&lw.w.nodes[i], rng_chance(&r->rng, 50));
            log_start(i);
        }
}

static void start_survivors(const struct run *r)
{
    for (size_t i = 0; i < lw.w.options.nodes; i++)
        if (!r->lost[i] && lw.w.nodes[i].state == CLUSTER_NODE_DOWN)
            log_start(i);
}

static bool has_new_group(const struct run *r)
{
    uint64_t epoch = 0;
    for (size_t i = 0; i < lw.w.options.nodes; i++) {
        if (r->lost[i])
            continue;
        if (!cluster_node_is_up(&lw.w.nodes[i]) || ring_group(log_epoch(i)) == 0 ||
            (epoch && log_epoch(i) != epoch))
            return false;
        epoch = log_epoch(i);
    }
    return true;
}

/* A recovery completes the entry that a survivor has accepted, because it may have been chosen. A
 * lost majority may have chosen another one in its place, which no survivor can know
 * (docs/design/membership.md#quorum-recovery). Until the first recovery begins, all logs must
 * agree. */
static void allow_fork(const struct run *r)
{
    uint64_t shared = 0;
    if (r->keeps_everything || lw.lost)
        return;
    for (size_t i = 0; i < lw.w.options.nodes; i++)
        if (!r->lost[i] && cluster_node_is_up(&lw.w.nodes[i]) && log_epoch(i) > shared)
            shared = log_epoch(i);
    log_allow_fork(r->lost, shared);
}

/* Retries quorum recovery, while survivors crash, until the new group has formed. */
static void quorum_recovery(struct run *r)
{
    for (unsigned k = 0; k < 60 && !has_new_group(r); k++) {
        if (k < 30 && rng_chance(&r->rng, 20)) {
            struct cluster_node *node = &lw.w.nodes[draw(r, false)];
            if (cluster_node_is_up(node)) {
                cluster_node_kill(node, rng_chance(&r->rng, 50));
                total.kills++;
            }
        }
        cluster_run(&lw.w, rng_below(&r->rng, 3000) * CLUSTER_MS);
        start_survivors(r);
        cluster_run(&lw.w, CLUSTER_S);
        allow_fork(r);
        order(r, draw(r, false));
        if (rng_chance(&r->rng, 30))
            order(r, draw(r, false));
        if (rng_chance(&r->rng, 50))
            create_at(draw(r, r->cut_off && rng_chance(&r->rng, 30)));
        cluster_run(&lw.w, rng_below(&r->rng, 8000) * CLUSTER_MS);
        if (k == 30) {
            lw.w.quiet_net = true;
            start_survivors(r);
        }
    }
    if (!has_new_group(r))
        cluster_fail(&lw.w, "quorum recovery failed (lost: %zu)", r->lost_count);
}

static void check_changes(const struct run *r, size_t node)
{
    for (size_t k = 0; k < lw.change_count; k++) {
        const struct log_change *c = &lw.changes[k];
        bool there = log_has_keyspace(node, c->name), by_lost = r->lost[c->node];
        if (!c->creates || !c->done)
            continue;
        total.kept += there;
        total.gone += !there && c->change.outcome.rc == BASE_OK;
        if (c->change.outcome.rc == BASE_OK && !there && (!by_lost || r->keeps_everything))
            cluster_fail(&lw.w, "%s was acknowledged by node %zu and is gone", c->name, c->node);
        if (c->change.outcome.rc == BASE_E_STALE && by_lost && !r->keeps_everything)
            continue; /* a survivor may have completed it: see allow_fork() */
        if (c->change.outcome.rc != BASE_OK && c->change.outcome.rc != BASE_E_UNKNOWN && there)
            cluster_fail(&lw.w, "%s was refused (%s) and is there", c->name,
                         base_err_describe(c->change.outcome.rc));
    }
}

/* Brings the lost nodes back and checks that they are rejected. */
static void come_back(struct run *r)
{
    cluster_heal_links(&lw.w);
    size_t before = lw.change_count;
    for (int times = 0; times < 2; times++) {
        for (size_t i = 0; i < lw.w.options.nodes; i++) {
            struct cluster_node *node = &lw.w.nodes[i];
            if (r->lost[i] && times && cluster_node_is_up(node))
                cluster_node_kill(node, false);
            if (r->lost[i] && node->state == CLUSTER_NODE_DOWN)
                log_start(i);
        }
        for (int k = 0; k < 20; k++) {
            cluster_run(&lw.w, 20 * CLUSTER_MS);
            if (!r->cut_off || times)
                create_at(draw(r, true));
        }
        cluster_run(&lw.w, 20 * CLUSTER_S);
        for (size_t i = 0; i < lw.w.options.nodes; i++) {
            if (r->lost[i] && repl_stage(lw.w.nodes[i].repl) != REPL_REFUSED)
                cluster_fail(&lw.w, "node %zu was lost, is back, and is not shut out: %s", i,
                             repl_stage_text(lw.w.nodes[i].repl));
            if (r->lost[i] && ring_group(log_epoch(i)))
                cluster_fail(&lw.w, "node %zu was lost, and has taken the new state over", i);
        }
    }
    for (size_t k = before; k < lw.change_count; k++)
        if (r->lost[lw.changes[k].node] && lw.changes[k].change.outcome.rc == BASE_OK)
            cluster_fail(&lw.w, "%s was acknowledged by node %zu, which was shut out",
                         lw.changes[k].name, lw.changes[k].node);
}

static void run(uint64_t seed)
{
    struct run r = {.rng = rng_seeded(seed * 7877 + 5)};
    struct cluster_options o;
    cluster_options_init(&o);
    memset(orders, 0, sizeof orders);
    o.seed = seed;
    o.canary = canary ? CLUSTER_CANARY_NO_PROMISE : CLUSTER_CANARY_NONE;
    o.nodes = 2 + (unsigned)rng_below(&r.rng, NODES_MAX - 1);
    o.seeds = 1;
    o.stores = false;
    o.done_percent = (unsigned)rng_below(&r.rng, 101);
    o.delay_max_ns = (1 + rng_below(&r.rng, 20)) * CLUSTER_MS;
    if (rng_chance(&r.rng, 60)) {
        o.loss_permille = (unsigned)rng_below(&r.rng, 100);
        o.repeat_permille = (unsigned)rng_below(&r.rng, 100);
        o.late_permille = (unsigned)rng_below(&r.rng, 100);
        o.late_max_ns = 3 * CLUSTER_S;
    }
    o.disk_max_ns = (1 + rng_below(&r.rng, 20)) * CLUSTER_MS;
    o.config.num_tokens = 2;
    o.config.metadata_timeout_ns = 4 * CLUSTER_S;
    if (rng_chance(&r.rng, 50))
        o.config.metadata_log_entries = 1 + rng_below(&r.rng, 10);
    r.cut_off = !canary && rng_chance(&r.rng, 30);
    log_world_begin(&o, true);
    log_start_all();
    cluster_run(&lw.w, 5 * CLUSTER_S);
    some_changes(&r, 5 + (unsigned)rng_below(&r.rng, 20), true);
    lose(&r);
    restart_survivors(&r);
    some_changes(&r, (unsigned)rng_below(&r.rng, 10), r.cut_off);
    quorum_recovery(&r);
    lw.w.quiet_net = true;
    for (int tries = 0;; tries++) {
        struct log_change *c = log_create(draw(&r, false), "after");
        log_run_until_done(c);
        if (c->change.outcome.rc == BASE_OK)
            break;
        c->creates = false;
        if (tries > 20)
            cluster_fail(&lw.w, "the new group rejected a change: %s", c->change.outcome.err.text);
        cluster_run(&lw.w, CLUSTER_S);
    }
    cluster_run(&lw.w, 20 * CLUSTER_S);
    check_changes(&r, draw(&r, false));
    come_back(&r);
    check_changes(&r, draw(&r, false));
    log_world_end();
}

int main(int argc, char **argv)
{
    canary = argc > 1 && strcmp(argv[1], "--canary") == 0;
    argc -= canary;
    argv += canary;
    uint64_t first = argc > 1 ? strtoull(argv[1], NULL, 10) : 1,
             runs = argc > 1 ? 1 : scale_rounds(300);
    if (argc > 2)
        runs = strtoull(argv[2], NULL, 10);
    for (uint64_t seed = first; seed < first + runs; seed++)
        run(seed);
    printf("%llu seeds: %llu new groups, %llu orders without one, %llu kills; of acknowledged "
           "changes %llu are kept, %llu only the lost knew\n",
           (unsigned long long)runs, (unsigned long long)total.ok, (unsigned long long)total.again,
           (unsigned long long)total.kills, (unsigned long long)total.kept,
           (unsigned long long)total.gone);
    return 0;
}
