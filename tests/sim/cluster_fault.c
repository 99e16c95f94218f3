/* Fault injection. Faults start one after another and may overlap. Each ends after a random time,
 * or at the latest in cf_heal(). */
#include "tests/sim/cluster_fault.h"

#include <inttypes.h>
#include <stdio.h>
#include <unistd.h>

#include "lsm/lsm.h"
#include "replication/replication.h"
#include "tests/sim/cluster_batch.h"

#define STOP_MAX_NS (5 * CLUSTER_S) /* as in node/cluster/cluster.c */

static const char *const names[CF_KINDS] = {
#define X(name) #name,
    CF_FAULTS(X)
#undef X
};

void cf_options_draw(struct cf_options *o, struct rng *rng, const struct cluster_options *world)
{
    *o = (struct cf_options){
        .every_max_ns = (500 + rng_below(rng, 8000)) * CLUSTER_MS,
        .lasts_max_ns = (500 + rng_below(rng, 15000)) * CLUSTER_MS,
        .down_max = rng_one_in(rng, 4) ? world->nodes
                    : world->nodes > 2 ? (world->nodes - 1) / 2
                                       : 1,
        .jump_max_us = rng_chance(rng, 50) ? 100000 : 30000000,
    };
    if (rng_one_in(rng, 8))
        return; /* a run without faults */
    unsigned percent = 10 + (unsigned)rng_below(rng, 60);
    for (size_t i = 0; i < CF_KINDS; i++)
        o->allowed[i] = rng_chance(rng, percent);
    if (world->lsm.sync != LSM_SYNC_BATCH)
        o->allowed[CF_power] = false; /* this mode may lose acknowledged writes */
    o->at_batch_percent = o->allowed[CF_kill] ? (unsigned)rng_below(rng, 60) : 0;
    o->allowed[CF_kill_two] &= o->allowed[CF_kill];
    o->allowed[CF_restart_stopped] = o->allowed[CF_disk_error];
}

void cf_options_print(const struct cf_options *o, FILE *out)
{
    fprintf(out, "  faults: every %" PRIu64 " ms for %" PRIu64 " ms, down at most %u:",
            o->every_max_ns / CLUSTER_MS, o->lasts_max_ns / CLUSTER_MS, o->down_max);
    for (size_t i = 0; i < CF_KINDS; i++)
        if (o->allowed[i])
            fprintf(out, " %s", names[i]);
    fprintf(out, "%s\n", !cf_any(o) ? " none" : o->quick_restarts ? ", quick restarts" : "");
}

bool cf_any(const struct cf_options *o)
{
    for (size_t i = 0; i < CF_KINDS; i++)
        if (o->allowed[i])
            return true;
    return false;
}

bool cf_harms_disks(const struct cf_options *o)
{
    return o->allowed[CF_disk_error] || o->allowed[CF_full_disk] || o->allowed[CF_catalog_error];
}

/* Nodes. */

static uint64_t draw_duration(struct cf_faults *f)
{
    return 10 * CLUSTER_MS + cluster_draw_ns(f->w, f->options.lasts_max_ns);
}

static uint64_t draw_downtime(struct cf_faults *f)
{
    return f->options.quick_restarts ? cluster_draw_ns(f->w, 500 * CLUSTER_MS) : draw_duration(f);
}

static void disk_heals(struct cluster_node *node)
{
    if (!node->fs)
        return;
    sim_fs_clear_faults(node->fs);
    sim_fs_set_capacity(node->fs, UINT64_MAX);
    mem_catalog_fail_at(node->disk_catalog, -1, MEM_CATALOG_REFUSE, BASE_E_IO);
    node->slow_disk = 1;
}

static void comes_back(struct cluster_world *w, struct cluster_event *event)
{
    struct cf_node *n = BASE_CONTAINER(event, struct cf_node, event);
    struct cluster_node *node = &w->nodes[n - n->faults->nodes];
    struct base_err err;
    if (node->paused)
        cluster_node_resume(node);
    const uint64_t wait_ns = n->faults->options.quick_restarts && !cluster_node_is_up(node)
                                 ? cluster_timestamps_get_wait_ns(node)
                                 : 0;
    if (wait_ns) {
        cluster_post(w, event, NULL, wait_ns, comes_back);
        return;
    }
    if (cluster_node_is_up(node) || cluster_node_start(node, &err))
        return;
    disk_heals(node); /* the next start finds a disk that works */
    cluster_post(w, event, NULL, draw_duration(n->faults), comes_back);
}

static void disk_event(struct cluster_world *w, struct cluster_event *event)
{
    struct cf_node *n = BASE_CONTAINER(event, struct cf_node, disk);
    disk_heals(&w->nodes[n - n->faults->nodes]);
}

/* Polls a node that is draining after SIGTERM, and stops it when it is idle or the deadline has
 * passed. */
static void stopping(struct cluster_world *w, struct cluster_event *event)
{
    struct cf_node *n = BASE_CONTAINER(event, struct cf_node, event);
    struct cluster_node *node = &w->nodes[n - n->faults->nodes];
    cluster_node_sync_clock(node);
    if (!repl_is_idle(node->repl) && w->now_ns < n->stop_by_ns) {
        cluster_post(w, event, NULL, 2 * CLUSTER_MS, stopping);
        return;
    }
    cl_node_ends(n->faults->load, node);
    cluster_node_stop(node);
    cluster_post(w, event, NULL, draw_downtime(n->faults), comes_back);
}

static void stop(struct cf_faults *f, struct cluster_node *node)
{
    struct cf_node *n = &f->nodes[node->index];
    cluster_node_sync_clock(node);
    repl_drain(node->repl);
    n->stop_by_ns = f->w->now_ns + STOP_MAX_NS;
    cluster_post(f->w, &n->event, NULL, 0, stopping);
}

static size_t down_count(const struct cluster_world *w)
{
    size_t n = 0;
    for (size_t i = 0; i < w->node_count; i++)
        n += !w->nodes[i].outside && (!cluster_node_is_up(&w->nodes[i]) || w->nodes[i].paused);
    return n;
}

/* Picks a random member or, optionally, coordinator-only node. Returns NULL if that node is down,
 * paused or stopping. */
static struct cluster_node *pick(struct cf_faults *f, bool with_coordinator_only)
{
    struct cluster_world *w = f->w;
    struct cluster_node *node =
        &w->nodes[rng_below(&w->rng, with_coordinator_only ? w->node_count : w->options.nodes)];
    return cluster_node_is_up(node) && !node->paused &&
                   !cluster_is_posted(&f->nodes[node->index].event)
               ? node
               : NULL;
}

static bool take_down(struct cf_faults *f, enum cf_kind kind)
{
    struct cluster_node *node = pick(f, true);
    if (!node || down_count(f->w) >= f->options.down_max)
        return false;
    if (kind == CF_stop) {
        stop(f, node);
        return true;
    }
    if (kind == CF_pause && f->options.allowed[CF_kill])
        cl_abandon(f->load, node); /* it may be killed before it resumes */
    if (kind == CF_pause)
        cluster_node_pause(node);
    else
        cl_kill(f->load, node, kind == CF_power);
    cluster_post(f->w, &f->nodes[node->index].event, NULL, draw_downtime(f), comes_back);
    return true;
}

/* Cuts the power of one node, of a random half, or of all nodes. */
static bool cut_power(struct cf_faults *f)
{
    struct cluster_world *w = f->w;
    if (!f->options.wide_cut_percent || !rng_chance(&w->rng, f->options.wide_cut_percent))
        return take_down(f, CF_power);

    const bool is_total = rng_one_in(&w->rng, 2);
    size_t count = 0;
    for (struct cluster_node *node = w->nodes; node < w->nodes + w->node_count; node++) {
        struct cluster_event *event = &f->nodes[node->index].event;
        if (!cluster_node_is_up(node) || node->paused || cluster_is_posted(event) ||
            (!is_total && rng_one_in(&w->rng, 2)))
            continue;

        cl_kill(f->load, node, true);
        cluster_post(w, event, NULL, draw_downtime(f), comes_back);
        count++;
    }

    f->wide_cuts += count > 1;
    return count > 0;
}

static bool restart_stopped(struct cf_faults *f)
{
    for (size_t i = 0; i < f->w->options.nodes; i++) {
        struct cluster_node *node = &f->w->nodes[i];
        if (!cluster_node_is_up(node) || node->paused || !cluster_node_is_stopped(node) ||
            cluster_is_posted(&f->nodes[i].event))
            continue;
        cl_kill(f->load, node, false);
        disk_heals(node);
        cluster_post(f->w, &f->nodes[i].event, NULL, draw_duration(f), comes_back);
        return true;
    }
    return false;
}

static bool harm_disk(struct cf_faults *f, enum cf_kind kind)
{
    static const unsigned ops[] = {SIM_FS_WRITE,  SIM_FS_SYNC,     SIM_FS_READ,
                                   SIM_FS_CREATE, SIM_FS_SYNC_DIR, SIM_FS_ANY};
    struct rng *rng = &f->w->rng;
    struct cluster_node *node = pick(f, false);
    if (!node || !node->fs || cluster_is_posted(&f->nodes[node->index].disk))
        return false;
    switch (kind) {
    case CF_disk_error:
        if (rng_chance(rng, 30))
            sim_fs_fail(node->fs, SIM_FS_WRITE | SIM_FS_CREATE, rng_below(rng, 20),
                        1 + rng_below(rng, 3), BASE_E_NOSPACE);
        else
            sim_fs_fail(node->fs, ops[rng_below(rng, BASE_COUNT(ops))], rng_below(rng, 20),
                        1 + rng_below(rng, 3), BASE_E_IO);
        break;
    case CF_full_disk:
        sim_fs_set_capacity(node->fs, sim_fs_used_bytes(node->fs) + rng_below(rng, 40000));
        break;
    case CF_slow_disk:
        node->slow_disk = 2 + rng_below(rng, 500);
        break;
    default:
        mem_catalog_fail_at(node->disk_catalog, (long)rng_below(rng, 3),
                            rng_chance(rng, 50) ? MEM_CATALOG_REFUSE : MEM_CATALOG_LOSE, BASE_E_IO);
    }
    cluster_post(f->w, &f->nodes[node->index].disk, NULL, draw_duration(f), disk_event);
    return true;
}

static bool jump_clock(struct cf_faults *f)
{
    struct cluster_node *node = pick(f, true);
    if (!node)
        return false;
    cm_see_clocks(&f->load->model, f->w);
    sim_clock_jump_wall(&node->clock, rng_between(&f->w->rng, -(int64_t)f->options.jump_max_us,
                                                  (int64_t)f->options.jump_max_us));
    return true;
}

/* Links. */

static void links_heal(struct cluster_world *w, struct cluster_event *event)
{
    (void)event;
    cluster_heal_links(w);
}

/* Partitions the network. side[i] is the side of node i. */
static void cut(struct cluster_world *w, const bool *side, bool both_ways)
{
    for (size_t from = 0; from < w->node_count; from++)
        for (size_t to = 0; to < w->node_count; to++)
            if (side[from] != side[to] && (both_ways || side[from]))
                cluster_link(w, from, to)->blocked = true;
}

static bool harm_links(struct cf_faults *f, enum cf_kind kind)
{
    struct cluster_world *w = f->w;
    if (w->node_count < 2)
        return false;

    const bool is_aimed = kind == CF_isolate && f->options.isolates_leaders;
    const struct cluster_node *leader = is_aimed ? cluster_find_leader(w) : NULL;
    if (is_aimed && (!leader || cluster_is_posted(&f->links)))
        return false;

    bool *side = cluster_must(calloc(w->node_count, sizeof *side));
    size_t one = leader ? leader->index : rng_below(&w->rng, w->node_count);
    for (size_t i = 0; i < w->node_count; i++)
        side[i] = kind == CF_isolate ? i == one : rng_chance(&w->rng, 50);
    for (size_t i = 0; f->options.splits_dcs && i < w->node_count; i++)
        side[i] = cl_node_dc(&w->nodes[i]) == one % 2;
    if (kind == CF_slow_link) {
        struct cluster_link *link = cluster_link(w, one, rng_below(&w->rng, w->node_count));
        link->slow = 2 + (uint32_t)rng_below(&w->rng, 1000);
    } else {
        cut(w, side, kind != CF_one_way);
    }
    free(side);
    if (!cluster_is_posted(&f->links))
        cluster_post(w, &f->links, NULL, draw_duration(f), links_heal);
    return true;
}

void cf_kill(struct cf_faults *f, size_t index, uint64_t for_ns)
{
    struct cluster_node *node = &f->w->nodes[index];
    if (!cluster_node_is_up(node) || node->paused || cluster_is_posted(&f->nodes[index].event))
        return;
    cl_kill(f->load, node, false);
    cluster_post(f->w, &f->nodes[index].event, NULL, for_ns, comes_back);
}

static void strike(struct cluster_world *w, struct cluster_event *event)
{
    struct cf_faults *f = BASE_CONTAINER(event, struct cf_faults, strike);
    cf_kill(f, f->struck, 100 * CLUSTER_MS + draw_duration(f));
    if (f->strike_two)
        cf_kill(f, rng_below(&w->rng, w->options.nodes), 1 + rng_below(&w->rng, 20 * CLUSTER_MS));
}

/* Kills a node and, once its writes should have been hinted, a second node that may hold those
 * hints. */
static bool kill_two(struct cf_faults *f)
{
    struct cluster_world *w = f->w;
    size_t second = rng_below(&w->rng, w->options.nodes);
    if (cluster_is_posted(&f->strike) || !cluster_node_is_up(&w->nodes[second]) ||
        !take_down(f, CF_kill))
        return false;
    if (cluster_is_posted(&f->strike)) /* the kill triggered a hook that posted a strike */
        return true;
    f->struck = second;
    f->strike_two = false;
    cluster_post(w, &f->strike, NULL, f->load->duty_ns + cluster_draw_ns(w, CLUSTER_S), strike);
    return true;
}

static void on_new_entry(void *ctx, struct cluster_node *node)
{
    struct cf_faults *f = ctx;
    if (cluster_is_posted(&f->strike) || !rng_chance(&f->w->rng, f->options.at_entry_percent))
        return;
    f->struck = node->index;
    f->strike_two = true;
    cluster_post(f->w, &f->strike, NULL, cluster_draw_ns(f->w, f->w->options.delay_max_ns), strike);
}

static void on_batch(void *ctx, struct cluster_node *node)
{
    struct cf_faults *f = ctx;
    if (cluster_is_posted(&f->strike) || !rng_chance(&f->w->rng, f->options.at_batch_percent))
        return;
    f->struck = node->index;
    f->strike_two = false;
    uint64_t trip =
        f->w->options.delay_min_ns + f->w->options.delay_max_ns + f->w->options.disk_max_ns;
    cluster_post(f->w, &f->strike, NULL, cluster_draw_ns(f->w, 3 * trip), strike);
}

/* Random choice of faults. */

static bool do_fault(struct cf_faults *f, enum cf_kind kind)
{
    switch (kind) {
    case CF_power:
        return cut_power(f);
    case CF_kill:
    case CF_pause:
    case CF_stop:
        return take_down(f, kind);
    case CF_kill_two:
        return kill_two(f);
    case CF_partition:
    case CF_isolate:
    case CF_one_way:
    case CF_slow_link:
        return harm_links(f, kind);
    case CF_clock_jump:
        return jump_clock(f);
    case CF_disk_error:
    case CF_full_disk:
    case CF_slow_disk:
    case CF_catalog_error:
        return harm_disk(f, kind);
    case CF_restart_stopped:
        return restart_stopped(f);
    case CF_KINDS:
        break;
    }
    return false;
}

static void next_fault(struct cluster_world *w, struct cluster_event *event)
{
    struct cf_faults *f = BASE_CONTAINER(event, struct cf_faults, event);
    enum cf_kind kind = (enum cf_kind)rng_below(&w->rng, CF_KINDS);
    for (size_t i = 0; i < CF_KINDS && !f->options.allowed[kind]; i++)
        kind = (enum cf_kind)((kind + 1) % CF_KINDS);
    bool done = do_fault(f, kind);
    f->counts[kind] += done;
    trace_add(&w->trace, "fault", names[kind], w->now_ns, done, (struct base_slice){0});
    cluster_post(w, event, NULL, cluster_draw_ns(w, f->options.every_max_ns), next_fault);
}

void cf_begin(struct cf_faults *f, struct cluster_world *w, struct cl_load *load,
              const struct cf_options *options)
{
    *f = (struct cf_faults){.w = w, .load = load, .options = *options};
    f->nodes = cluster_must(calloc(w->node_count, sizeof *f->nodes));
    for (size_t i = 0; i < w->node_count; i++)
        f->nodes[i].faults = f;
    if (cf_any(options))
        cluster_post(w, &f->event, NULL, cluster_draw_ns(w, options->every_max_ns), next_fault);
    load->hooks_ctx = f;
    load->on_new_entry = options->at_entry_percent ? on_new_entry : NULL;
    load->on_batch = options->at_batch_percent ? on_batch : NULL;
}

static void cancel_all(struct cf_faults *f)
{
    cluster_cancel(f->w, &f->event);
    cluster_cancel(f->w, &f->links);
    cluster_cancel(f->w, &f->strike);
    f->load->on_new_entry = f->load->on_batch = NULL;
    for (size_t i = 0; i < f->w->node_count; i++) {
        cluster_cancel(f->w, &f->nodes[i].event);
        cluster_cancel(f->w, &f->nodes[i].disk);
    }
}

void cf_heal(struct cf_faults *f)
{
    struct cluster_world *w = f->w;
    struct base_err err;
    cancel_all(f);
    cluster_heal_links(w);
    w->quiet_net = true;
    for (size_t i = 0; i < w->node_count; i++) {
        struct cluster_node *node = &w->nodes[i];
        disk_heals(node);
        if (node->paused)
            cluster_node_resume(node);
        if (cluster_node_is_up(node) && cluster_node_is_stopped(node) && !f->counts[CF_disk_error])
            cluster_fail(w, "%s: its store has stopped without an I/O error", node->address);
        bool drained = cluster_node_is_up(node) && repl_stage(node->repl) == REPL_DRAINED;
        if (drained || (cluster_node_is_up(node) && cluster_node_is_stopped(node)))
            cl_kill(f->load, node, false);
        if (!node->outside && !cluster_node_is_up(node) && !cluster_node_start(node, &err))
            cluster_fail(w, "%s does not start although its disk is whole: %s", node->address,
                         err.text);
    }
}

void cf_record_coverage(const struct cf_faults *f)
{
    for (size_t i = 0; i < CF_KINDS; i++)
        cb_record_feature(f->load->workloads, names[i], f->counts[i] > 0);
    cb_record_feature(f->load->workloads, "power of several", f->wide_cuts > 0);
}

void cf_fini(struct cf_faults *f)
{
    cancel_all(f);
    free(f->nodes);
}
