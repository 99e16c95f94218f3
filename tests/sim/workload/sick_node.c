/* See sick_node.h. */
#include "tests/sim/workload/sick_node.h"

#include "model/database/messages.h"
#include "replication/replication.h"
#include "ring/members.h"
#include "tests/sim/workload/workload.h"

#define PAUSE_MAX_NS (3 * CLUSTER_S)
#define EVICTION_NS (2 * CLUSTER_S)
#define RECOVERY_NS (3 * CLUSTER_S) /* lets gossip mark one node up before the next one fails */
#define TICK_NS (20 * CLUSTER_MS)

/* Each direction loses all messages, only requests, or nothing. */
static void break_links(struct cluster_world *w, size_t sick)
{
    const bool is_uniform = !rng_one_in(&w->rng, 3);
    uint64_t kinds = 1 + rng_below(&w->rng, 8);
    for (size_t peer = 0; peer < w->node_count; peer++) {
        kinds = is_uniform ? kinds : rng_below(&w->rng, 9);
        cluster_link(w, peer, sick)->blocked = kinds % 3 == 1;
        cluster_link(w, peer, sick)->drops_requests = kinds % 3 == 2;
        cluster_link(w, sick, peer)->blocked = kinds / 3 == 1;
        cluster_link(w, sick, peer)->drops_requests = kinds / 3 == 2;
        trace_add(&w->trace, "sick", w->nodes[sick].address, peer, kinds, (struct base_slice){0});
    }
}

/* Returns true if the node is no seed, and three members would remain without it. */
static bool can_remove(const struct wl_sick_node *s)
{
    const struct ring_state *ring = s->load->log.ring;
    size_t count = 0;
    for (size_t i = 0; i < ring->member_count; i++)
        count += ring->members[i].state == RING_MEMBER_NORMAL;
    return count > 3 && s->node->index >= s->load->w->options.seeds;
}

/* Proposes the removal of the dead node. Returns true if that is no longer needed. */
static bool try_removal(struct cluster_world *w, void *ctx)
{
    struct wl_sick_node *s = ctx;
    const struct ring_state *ring = s->load->log.ring;
    const int member = ring_member_find(ring, s->node->host_id);
    if (s->removal.pending || member < 0 || ring->members[member].gone)
        return !s->removal.pending;

    struct cluster_node *by = cmb_draw(w);
    if (by)
        cmb_propose(&s->removal, by,
                    &(struct ring_change){.kind = RING_CHANGE_REMOVE, .host_id = s->node->host_id});
    return false;
}

static void change_fault(struct cluster_world *w, struct wl_sick_node *s)
{
    if (s->is_broken) {
        cluster_heal_links(w);
        s->is_broken = false;
        s->change_ns = w->now_ns + RECOVERY_NS;
        return;
    }

    s->node = rng_one_in(&w->rng, 4) ? cmb_draw(w) : cluster_find_leader(w);
    if (!s->node)
        return;

    s->is_broken = true;
    s->is_dead = s->load->workloads->options.removes_sick_node && can_remove(s);
    s->change_ns = w->now_ns + 4 * CLUSTER_S + rng_below(&w->rng, 4 * CLUSTER_S);
    if (s->is_dead) {
        cl_kill(s->load, s->node, true);
        s->node->outside = true;
    } else {
        break_links(w, s->node->index);
    }
}

struct local_read {
    struct repl_leader_call call;
    struct base_buf request, reply;
};

static void free_read(struct repl_leader_call *call)
{
    struct local_read *read = BASE_CONTAINER(call, struct local_read, call);
    base_buf_fini(&read->request);
    base_buf_fini(&read->reply);
    free(read);
}

/* Keeps a sick leader at work, as a reader on its own machine would. */
static void start_local_read(const struct wl_sick_node *s)
{
    struct local_read *read = cluster_must(calloc(1, sizeof *read));
    base_buf_init(&read->request, SIZE_MAX / 2);
    base_buf_init(&read->reply, SIZE_MAX / 2);
    CL_OK(
        model_db_request_encode(&(struct model_db_request){.kind = MODEL_DB_READ}, &read->request));

    read->call =
        (struct repl_leader_call){.table_id = s->load->workloads->runs[WL_DATABASE].tables[0].id,
                                  .epoch = repl_epoch(s->node->repl),
                                  .timeout_ns = CLUSTER_S / 2,
                                  .request = base_buf_view(&read->request),
                                  .reply = &read->reply,
                                  .done = free_read};
    cluster_node_sync_clock(s->node);
    repl_leader_call_start(s->node->repl, &read->call);
}

static void on_tick(struct cluster_world *w, struct cluster_event *event)
{
    struct wl_sick_node *s = BASE_CONTAINER(event, struct wl_sick_node, tick);
    if (*s->commits != s->seen_commits)
        s->commit_ns = w->now_ns;
    s->seen_commits = *s->commits;
    if (w->now_ns - s->commit_ns > s->pause_max_ns)
        s->pause_max_ns = w->now_ns - s->commit_ns;

    /* The wait for a long lease extends only the pause in which it falls. */
    if (cluster_awaits_skipped_lease(w))
        s->lease_wait_ns = w->now_ns;
    const uint64_t limit_ns = PAUSE_MAX_NS + (s->has_pinned_writer ? EVICTION_NS : 0) +
                              (s->lease_wait_ns >= s->commit_ns ? MODEL_DB_LEASE_NS_MAX : 0);
    if (w->now_ns - s->commit_ns > limit_ns)
        cluster_fail(w, "commits have paused for too long; the sick node is %s",
                     s->is_broken ? s->node->address : "none");

    if (s->is_broken && cluster_node_is_up(s->node))
        start_local_read(s);

    if (s->is_dead)
        try_removal(w, s);
    else if (w->now_ns >= s->change_ns)
        change_fault(w, s);
    cluster_post(w, event, NULL, TICK_NS, on_tick);
}

void wl_sick_node_start(struct wl_sick_node *s, struct cl_load *load, const uint64_t *commits)
{
    s->load = load;
    s->commits = commits;
    s->commit_ns = load->w->now_ns;
    s->change_ns = load->w->now_ns + RECOVERY_NS;
    cluster_post(load->w, &s->tick, NULL, TICK_NS, on_tick);
}

static bool is_ring_stable(struct cluster_world *w, void *ctx)
{
    const struct wl_sick_node *s = ctx;
    (void)w;
    return s->load->log.ring->moves_count == 0;
}

void wl_sick_node_stop(struct wl_sick_node *s)
{
    if (!s->load)
        return;

    struct cluster_world *w = s->load->w;
    s->change_ns = UINT64_MAX;
    if (s->is_dead && !cluster_run_until(w, try_removal, s, 60 * CLUSTER_S))
        cluster_fail(w, "%s cannot be removed: %s", s->node->address,
                     s->removal.change.outcome.err.text);
    if (!cluster_run_until(w, is_ring_stable, s, 120 * CLUSTER_S))
        cluster_fail(w, "ranges are still moving two minutes after the last fault");

    cluster_cancel(w, &s->tick);
    cmb_proposal_fini(&s->removal);
    s->node = NULL;
}
