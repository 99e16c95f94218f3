/* Core of the cluster simulator: the event queue, machines and their processes, clocks and pauses.
 *
 * Invariants:
 *  1. The world owns the time. A node's clocks are advanced to it, with skew and drift, before any
 *     code of the node runs.
 *  2. A posted event is either in the heap or on its paused node's list, exactly once.
 *  3. The pending work of a process ends with it. Its port operations complete with STOPPED while
 *     it is DYING, a state in which it can neither send nor store, and then its repl is closed.
 *     Messages in transit survive, except for some of its last ones, which count as unsent.
 *  4. All randomness comes from the world's generator, so a seed always yields the same run. */
#include "tests/sim/cluster_world.h"

#include <inttypes.h>
#include <stdio.h>

#include "base/clock.h"
#include "cql/cql.h"
#include "lsm/catalog/catalog.h"
#include "lsm/fence.h"
#include "lsm/lsm.h"
#include "model/schema/change.h"
#include "node/cluster/fence_port.h"
#include "node/core/core.h"
#include "replication/replication.h"
#include "ring/members.h"
#include "ring/ring.h"
#include "tests/sim/cluster_threads.h"
#include "tests/sim/cluster_wire.h"

const char *const cluster_canary_names[CLUSTER_CANARY_COUNT] = {
    "none",           "early_ack",    "no_promise",    "no_repair",   "hints_dropped",
    "tombstone",      "batchlog",     "index",         "silence",     "one_partition",
    "repaired_early", "not_accepted", "purge",         "no_locate",   "void",
    "reserved_time",  "local_serial", "counted_twice", "view_update", "half_commit",
    "truncate",       "no_refetch",   "old_copy",      "unsynced",    "unsynced_pages",
    "unchecked_gap",  "unlisted_gap", "unrecalled",    "unkept",      "lease_forgotten",
    "shortened",      "slow_clock",   "client_sleep",  "slow_leader", "trusted_clock",
    "unrepeated",     "outbid",       "old_epoch",     "pending",     "read_early",
};

void *cluster_must(void *p)
{
    if (!p) {
        fprintf(stderr, "cluster world: out of memory\n");
        abort();
    }
    return p;
}

void cluster_fail(struct cluster_world *w, const char *what, ...)
{
    va_list args;
    fflush(stdout);
    fprintf(stderr, "FAILED at %" PRIu64 ".%06" PRIu64 " s of seed %" PRIu64 ": ",
            w->now_ns / CLUSTER_S, w->now_ns % CLUSTER_S / 1000, w->options.seed);
    va_start(args, what);
    vfprintf(stderr, what, args);
    va_end(args);
    fprintf(stderr, "\n");
    if (w->on_fail)
        w->on_fail(w);
    if (w->trace.out)
        fflush(w->trace.out);
    _Exit(1);
}

void cluster_log_if_needle(struct cluster_node *node, const char *what, size_t peer, unsigned verb,
                           struct base_slice bytes)
{
    const struct cluster_world *w = node->world;
    uint8_t needle[8];
    base_put_be64(needle, w->options.needle);
    if (w->options.needle && memmem(bytes.data, bytes.len, needle, sizeof needle))
        fprintf(stderr, "%" PRIu64 ".%06" PRIu64 " %s: %s %zu verb %u, %zu bytes\n",
                w->now_ns / CLUSTER_S, w->now_ns % CLUSTER_S / 1000, node->address, what, peer + 1,
                verb, bytes.len);
}

/* The queue: a binary heap by (at_ns, seq). */

static bool before(const struct cluster_event *a, const struct cluster_event *b)
{
    return a->at_ns < b->at_ns || (a->at_ns == b->at_ns && a->seq < b->seq);
}

static void heap_put(struct cluster_world *w, size_t place, struct cluster_event *event)
{
    w->heap[place] = event;
    event->place = place;
}

static void heap_up(struct cluster_world *w, size_t place)
{
    struct cluster_event *event = w->heap[place];
    for (; place > 1 && before(event, w->heap[place / 2]); place /= 2)
        heap_put(w, place, w->heap[place / 2]);
    heap_put(w, place, event);
}

static void heap_down(struct cluster_world *w, size_t place)
{
    struct cluster_event *event = w->heap[place];
    for (size_t child; (child = place * 2) <= w->heap_count; place = child) {
        if (child < w->heap_count && before(w->heap[child + 1], w->heap[child]))
            child++;
        if (!before(w->heap[child], event))
            break;
        heap_put(w, place, w->heap[child]);
    }
    heap_put(w, place, event);
}

static void heap_remove(struct cluster_world *w, struct cluster_event *event)
{
    size_t place = event->place;
    BASE_ASSERT(place && w->heap[place] == event);
    struct cluster_event *last = w->heap[w->heap_count--];
    event->place = 0;
    if (last != event) {
        heap_put(w, place, last);
        heap_up(w, place);
        heap_down(w, last->place);
    }
}

void cluster_post(struct cluster_world *w, struct cluster_event *event, struct cluster_node *node,
                  uint64_t after_ns,
                  void (*fire)(struct cluster_world *w, struct cluster_event *event))
{
    BASE_ASSERT(!cluster_is_posted(event));
    if (w->heap_count + 1 >= w->heap_cap) {
        w->heap_cap = w->heap_cap ? w->heap_cap * 2 : 256;
        w->heap = cluster_must(realloc(w->heap, w->heap_cap * sizeof *w->heap));
    }
    event->at_ns = w->now_ns + after_ns;
    event->seq = w->next_seq++;
    event->node = node;
    event->fire = fire;
    w->heap[++w->heap_count] = event;
    heap_up(w, w->heap_count);
}

static void unhold(struct cluster_node *node, struct cluster_event *event)
{
    struct cluster_event **at = &node->held;
    while (*at != event)
        at = &(*at)->next;
    *at = event->next;
    if (!*at)
        node->held_end = at;
    event->held = false;
}

void cluster_cancel(struct cluster_world *w, struct cluster_event *event)
{
    if (event->held)
        unhold(event->node, event);
    else if (event->place)
        heap_remove(w, event);
}

bool cluster_step(struct cluster_world *w)
{
    if (!w->heap_count)
        return false;
    struct cluster_event *event = w->heap[1];
    heap_remove(w, event);
    BASE_ASSERT(event->at_ns >= w->now_ns);
    w->now_ns = event->at_ns;
    struct cluster_node *node = event->node;
    if (node && node->paused) {
        event->held = true;
        event->next = NULL;
        *node->held_end = event;
        node->held_end = &event->next;
        return true;
    }
    w->events++;
    if (node)
        cluster_node_sync_clock(node);
    if (node && cluster_node_is_up(node))
        cluster_spoil_leader(node, NULL);
    event->fire(w, event);
    return true;
}

void cluster_run(struct cluster_world *w, uint64_t for_ns)
{
    uint64_t until = w->now_ns + for_ns;
    while (w->heap_count && w->heap[1]->at_ns <= until)
        cluster_step(w);
    w->now_ns = until;
}

bool cluster_run_until(struct cluster_world *w, bool (*is_so)(struct cluster_world *w, void *ctx),
                       void *ctx, uint64_t max_ns)
{
    uint64_t until = w->now_ns + max_ns;
    while (!is_so(w, ctx)) {
        if (!w->heap_count || w->heap[1]->at_ns > until) {
            w->now_ns = until;
            return is_so(w, ctx);
        }
        cluster_step(w);
    }
    return true;
}

uint64_t cluster_draw_ns(struct cluster_world *w, uint64_t max_ns)
{
    uint64_t cut = rng_below(&w->rng, 8); /* each halving as likely as the next */
    return max_ns ? rng_below(&w->rng, (max_ns >> cut) + 1) : 0;
}

/* Clocks, alarm. */

void cluster_node_sync_clock(struct cluster_node *node)
{
    struct cluster_world *w = node->world;
    uint64_t delta = w->now_ns - node->clock_at_ns;
    if (!delta)
        return;
    node->clock_at_ns = w->now_ns;
    if (node->paused && w->options.suspends) {
        node->suspended_ns += delta;
        sim_clock_jump_wall(&node->clock, (int64_t)(delta / 1000));
        return;
    }

    /* Odd nodes' clocks are fast, even ones slow, up to the option. */
    const uint64_t gain = delta / 1000 * w->options.rate_ppm / 1000;
    node->clock.mono_ns += node->index % 2 ? gain : -gain;
    uint64_t drift = delta / 1000000 * w->options.drift_ppm * (node->index % 4) / 3;
    sim_clock_advance(&node->clock, node->index % 2 ? delta + drift : delta - drift);
}

static uint64_t mono_of(struct cluster_node *node)
{
    return base_clock_mono(&node->clock.base).ns;
}

static struct base_mono_ns read_uptime(struct base_clock *clock)
{
    struct cluster_node *node = BASE_CONTAINER(clock, struct cluster_node, uptime);
    const uint64_t uptime_ns = mono_of(node) + node->suspended_ns;
    return (struct base_mono_ns){node->world->options.has_slow_uptime ? uptime_ns / 8 : uptime_ns};
}

static const struct base_clock_ops uptime_ops = {read_uptime, NULL};

static void alarm_fired(struct cluster_world *w, struct cluster_event *event)
{
    struct cluster_node *node = BASE_CONTAINER(event, struct cluster_node, alarm_event);
    BASE_ASSERT(node->state == CLUSTER_NODE_UP);
    uint64_t mono = mono_of(node);
    if (mono < node->alarm_at_ns) { /* its clock is slow */
        cluster_post(w, event, node, node->alarm_at_ns - mono, alarm_fired);
        return;
    }
    trace_add(&w->trace, "tick", node->address, w->now_ns, mono, (struct base_slice){0});
    repl_tick(node->repl);
}

static void alarm_set(struct repl_alarm *alarm, uint64_t at_ns)
{
    struct cluster_node *node = BASE_CONTAINER(alarm, struct cluster_node, alarm);
    struct cluster_world *w = node->world;
    cluster_cancel(w, &node->alarm_event);
    node->alarm_at_ns = at_ns;
    if (at_ns == UINT64_MAX || node->state != CLUSTER_NODE_UP)
        return;
    uint64_t mono = mono_of(node), late = !w->options.has_exact_timers && rng_one_in(&w->rng, 16)
                                              ? cluster_draw_ns(w, 20 * CLUSTER_MS)
                                              : 0;
    cluster_post(w, &node->alarm_event, node, (at_ns > mono ? at_ns - mono : 0) + late,
                 alarm_fired);
}

static const struct repl_alarm_ops alarm_ops = {alarm_set};

/* Background work. */

static void work_fired(struct cluster_world *w, struct cluster_event *event)
{
    struct cluster_node *node = BASE_CONTAINER(event, struct cluster_node, work_event);
    sim_executor_run(&node->executor, 1 + rng_below(&w->rng, 4));
    cluster_work_post(node);
}

void cluster_work_post(struct cluster_node *node)
{
    struct cluster_world *w = node->world;
    if (!node->executor.job_count || !node->store)
        return;
    uint64_t due = UINT64_MAX, mono = mono_of(node);
    for (const struct base_job *job = node->executor.jobs; job; job = job->next)
        due = job->due_ns < due ? job->due_ns : due;
    /* The event may have been posted for the store's timer, which is due long after a new job. */
    if (cluster_is_posted(&node->work_event) &&
        node->work_event.at_ns <= w->now_ns + (due > mono ? due - mono : 0) + 200 * CLUSTER_MS)
        return;
    cluster_cancel(w, &node->work_event);
    cluster_post(w, &node->work_event, node,
                 (due > mono ? due - mono : 0) + cluster_draw_ns(w, w->options.job_max_ns),
                 work_fired);
}

/* The process. */

static int64_t port_timestamp(void *ctx)
{
    return cluster_node_timestamp(ctx);
}

static void port_changed(void *ctx)
{
    struct cluster_node *node = ctx;
    if (node->world->on_changed && node->state == CLUSTER_NODE_UP && node->repl)
        node->world->on_changed(node);
}

static int read_ring(struct cluster_node *node, uint64_t epoch, struct ring_state **out,
                     struct base_err *err)
{
    struct base_buf bytes;
    base_buf_init(&bytes, 64u << 20);
    *out = NULL;
    int rc = cat_ring_load(node->catalog, &bytes, err);
    if (rc == BASE_OK)
        rc = ring_state_decode(base_buf_view(&bytes), out, err);
    else if (rc == BASE_E_NOTFOUND && epoch == 0)
        rc = (*out = ring_state_new()) ? BASE_OK : BASE_E_NOMEM;
    base_buf_fini(&bytes);
    return rc;
}

static int read_local(struct cluster_node *node, const char *key, struct base_buf *value,
                      struct base_err *err)
{
    base_buf_init(value, 1u << 20);
    int rc = cat_local_get(node->catalog, key, value, err);
    return rc == BASE_E_NOTFOUND ? BASE_OK : rc;
}

/* Writes a log line to the trace file. It is not part of the trace hash, because the wording may
 * change. */
static void write_log(struct base_log *log, enum base_log_level level, const char *text)
{
    struct cluster_node *node = BASE_CONTAINER(log, struct cluster_node, log);
    (void)level;
    fprintf(node->world->trace.out, "    %s %s\n", node->address, text);
}

struct base_log *cluster_node_log(struct cluster_node *node)
{
    return node->world->trace.out ? &node->log : NULL;
}

static int list_fences(void *ctx, struct repl_fence **out, size_t *count)
{
    return node_list_fences(((struct cluster_node *)ctx)->store, out, count);
}

static void hold_deletions(void *ctx, bool is_held)
{
    struct cluster_node *node = ctx;
    if (node->store)
        lsm_hold_deletions(node->store, is_held);
}

static void salvage_table(void *ctx, struct base_uuid table_id, bool keep)
{
    struct cluster_node *node = ctx;
    lsm_fences_salvage(node->store, table_id, keep);
    cluster_work_post(node);
}

static void report_fences(struct cluster_world *w, struct cluster_event *event)
{
    struct cluster_node *node = BASE_CONTAINER(event, struct cluster_node, fences_event);
    (void)w;
    repl_on_fences(node->repl);
    cluster_work_post(node);
}

static void on_fences_changed(void *ctx)
{
    struct cluster_node *node = ctx;
    if (!cluster_is_posted(&node->fences_event))
        cluster_post(node->world, &node->fences_event, node, 0, report_fences);
}

/* The estimate changes every 4 ms, and may exceed the whole budget. */
static size_t estimate_row_size(void *ctx, const struct model_read *cmd)
{
    static const size_t sizes[] = {0, 100000, 10 << 20, 40 << 20, 200 << 20};
    const struct cluster_world *w = ((struct cluster_node *)ctx)->world;
    (void)cmd;
    return w->options.lacks_read_memory ? sizes[(w->now_ns >> 22) % BASE_COUNT(sizes)] : 0;
}

static bool is_congested(void *ctx)
{
    const struct cluster_world *w = ((struct cluster_node *)ctx)->world;
    return w->options.lacks_read_memory && (w->now_ns >> 24) % 8 == 0;
}

static int open_repl(struct cluster_node *node, const struct repl_initial *initial,
                     struct base_err *err)
{
    struct cluster_world *w = node->world;
    struct repl_config config = w->options.config;
    config.host_id = node->host_id;
    config.generation = node->generation;
    config.initial_counter_id = node->initial_counter_id;
    config.versions = node->versions;
    config.cluster_name = base_slice_str(node->cluster_name ? node->cluster_name : "simulated");
    config.address = node->coordinator_only ? (struct base_slice){0} : node->addresses;
    config.dc = base_slice_str(node->dc);
    config.rack = base_slice_str(node->rack);
    config.seeds = node->own_seeds ? node->own_seeds : w->seeds;
    config.seed_count = node->own_seeds ? node->own_seed_count : w->options.seeds;
    config.coordinator_only = node->coordinator_only;
    config.replace = base_slice_str(node->replace ? node->replace : "");
    base_log_init(&node->log, BASE_LOG_TRACE, write_log);
    struct repl_ports ports = {
        .clock = &node->clock.base,
        .uptime_clock = &node->uptime,
        .random = &node->random.base,
        .log = cluster_node_log(node),
        .alarm = &node->alarm,
        .transport = &node->transport,
        .store = node->coordinator_only ? NULL : &node->store_port,
        .meta = node->coordinator_only ? NULL : &node->meta_port,
        .timestamp = port_timestamp,
        .list_fences = node->store ? list_fences : NULL,
        .salvage = salvage_table,
        .hold_deletions = hold_deletions,
        .changed = port_changed,
        .estimate_row_size = estimate_row_size,
        .is_congested = is_congested,
        .ctx = node,
    };
    return repl_open(&config, &ports, initial, &node->repl, err);
}

/* Ends a process and releases its resources. Also cleans up after a failed start. */
static void process_end(struct cluster_node *node, bool crash)
{
    struct cluster_world *w = node->world;
    node->state = CLUSTER_NODE_DYING;
    node->ended_ns = w->now_ns;
    ct_stop(node);
    cw_disconnect(node);
    cluster_ops_end(node, crash);
    if (node->store)
        lsm_fences_watch(node->store, NULL, NULL);
    if (node->repl && cluster_is_posted(&node->fences_event))
        repl_on_fences(node->repl);
    node->initial_counter_id = node->repl && (!crash || w->options.keeps_counter_host)
                                   ? repl_get_counter_id(node->repl)
                                   : (struct base_uuid){{0}};
    if (node->repl)
        repl_close(node->repl);
    node->repl = NULL;
    cluster_cancel(w, &node->alarm_event);
    cluster_cancel(w, &node->work_event);
    cluster_cancel(w, &node->fences_event);
    cluster_inbounds_free(node);
    if (!node->coordinator_only)
        cluster_store_close(node, crash);
    if (node->catalog)
        cat_close(node->catalog);
    node->catalog = NULL;
    sim_random_fini(&node->random);
    node->state = CLUSTER_NODE_DOWN;
}

static int open_process(struct cluster_node *node, struct base_err *err)
{
    struct repl_initial initial = {0};
    struct base_buf acceptor = {0}, votes = {0}, streamed = {0};
    int rc = BASE_OK;
    if (node->coordinator_only) {
        initial.schema = cluster_must(model_schema_new());
        initial.ring = cluster_must(ring_state_new());
    } else {
        node->catalog = mem_catalog_open(node->disk_catalog);
        rc = cat_schema_load(node->catalog, &initial.schema, err);
        if (rc == BASE_OK)
            rc = read_ring(node, initial.schema->epoch, &initial.ring, err);
        if (rc == BASE_OK)
            rc = read_local(node, REPL_ACCEPTOR_KEY, &acceptor, err);
        if (rc == BASE_OK)
            rc = read_local(node, REPL_VOTES_KEY, &votes, err);
        if (rc == BASE_OK)
            rc = read_local(node, REPL_STREAMED_KEY, &streamed, err);
        if (rc == BASE_OK &&
            cat_local_get_i64(node->catalog, REPL_CURRENT_KEY, &initial.current_s, NULL) != BASE_OK)
            initial.current_s = 0;
        struct base_buf repairs = base_buf_fixed(initial.repairs, sizeof initial.repairs);
        if (cat_local_get(node->catalog, REPL_REPAIRS_KEY, &repairs, NULL) != BASE_OK)
            memset(initial.repairs, 0, sizeof initial.repairs);
        struct base_buf missed = base_buf_fixed(initial.missed, sizeof initial.missed);
        if (cat_local_get(node->catalog, REPL_MISSED_KEY, &missed, NULL) != BASE_OK)
            memset(initial.missed, 0, sizeof initial.missed);
        if (node->world->options.canary == CLUSTER_CANARY_OLD_COPY)
            initial.current_s = INT64_MAX;
        if (rc == BASE_OK)
            rc = cluster_store_open(node, initial.schema, err);
        if (rc == BASE_OK)
            rc = cluster_follow_ring(node, initial.schema, NULL, NULL, initial.ring, err);
    }
    if (node->world->options.canary != CLUSTER_CANARY_NO_PROMISE)
        initial.acceptor = base_buf_view(&acceptor);
    initial.votes = base_buf_view(&votes);
    initial.streamed = base_buf_view(&streamed);
    if (rc == BASE_OK)
        rc = open_repl(node, &initial, err);
    base_buf_fini(&acceptor);
    base_buf_fini(&votes);
    base_buf_fini(&streamed);
    if (initial.schema)
        model_schema_release(initial.schema);
    if (initial.ring)
        ring_state_release(initial.ring);
    return rc;
}

/* Chooses the version for this start. A new node gets the newest version in the cluster, a
 * coordinator-only node gets the latest one, and a restart upgrades by one. */
static void take_program(struct cluster_node *node)
{
    const struct cluster_world *w = node->world;
    if (!w->options.upgrades)
        return;
    for (size_t i = 0; node->generation == 1 && i < w->node_count; i++)
        if (w->nodes[i].versions.greatest > node->versions.greatest)
            node->versions.greatest = w->nodes[i].versions.greatest;
    if (node->coordinator_only)
        node->versions.greatest = BASE_VERSION_GREATEST + 1;
    else if (node->generation > 1 && node->versions.greatest <= BASE_VERSION_GREATEST)
        node->versions.greatest++;

    /* A node that is not a member does not hold the cluster back, so it may be further behind. */
    for (const struct cluster_node *peer = w->nodes; peer < w->nodes + w->node_count; peer++)
        if (cluster_node_is_up(peer) && repl_version(peer->repl) > node->versions.greatest &&
            ring_member_find(repl_ring(peer->repl), node->host_id) < 0)
            node->versions.greatest = (uint8_t)repl_version(peer->repl);
}

bool cluster_node_start(struct cluster_node *node, struct base_err *err)
{
    struct cluster_world *w = node->world;
    BASE_ASSERT(node->state == CLUSTER_NODE_DOWN && !node->paused);
    cluster_node_sync_clock(node);
    base_err_clear(err);
    cluster_timestamps_open(node);
    node->power_off = false;
    node->generation++;
    take_program(node);
    node->alarm_at_ns = UINT64_MAX;
    sim_executor_init(&node->executor, &node->clock, rng_u64(&w->rng));
    sim_random_init(&node->random, rng_u64(&w->rng));
    ct_start(node);
    node->state = CLUSTER_NODE_UP;
    int rc = open_process(node, err);
    trace_add(&w->trace, "start", node->address, w->now_ns, (uint64_t)rc, (struct base_slice){0});
    if (rc != BASE_OK) {
        process_end(node, true);
        return false;
    }
    if (node->store)
        lsm_fences_watch(node->store, on_fences_changed, node);
    repl_start(node->repl);
    cluster_work_post(node);
    return true;
}

void cluster_node_kill(struct cluster_node *node, bool power)
{
    struct cluster_world *w = node->world;
    BASE_ASSERT(node->state == CLUSTER_NODE_UP);
    trace_add(&w->trace, power ? "power" : "kill", node->address, w->now_ns, 0,
              (struct base_slice){0});
    if (node->paused)
        cluster_node_resume(
            node); /* reposts held events; those of the process are cancelled below */
    cluster_node_sync_clock(node);
    cluster_messages_cut(node);
    node->power_off = power;
    if (node->fs && power)
        cluster_ops_tear(node);
    if (node->fs)
        sim_fs_power_off(node->fs); /* nothing of the process reaches the disk any more */
    process_end(node, true);
    if (node->fs && power)
        sim_fs_crash(node->fs);
    else if (node->fs)
        sim_fs_kill(node->fs);
}

void cluster_node_stop(struct cluster_node *node)
{
    struct cluster_world *w = node->world;
    BASE_ASSERT(node->state == CLUSTER_NODE_UP && !node->paused);
    cluster_node_sync_clock(node);
    trace_add(&w->trace, "stop", node->address, w->now_ns, 0, (struct base_slice){0});
    process_end(node, false);
    cluster_timestamps_close(node);
}

void cluster_node_move(struct cluster_node *node, const char *address)
{
    BASE_ASSERT(node->state == CLUSTER_NODE_DOWN);
    snprintf(node->address, sizeof node->address, "%s", address);
    node->addresses = base_slice_str(node->address);
}

void cluster_node_pause(struct cluster_node *node)
{
    trace_add(&node->world->trace, "pause", node->address, node->world->now_ns, 0,
              (struct base_slice){0});
    if (node->world->options.suspends)
        cluster_node_sync_clock(node);
    node->paused = true;
}

void cluster_node_resume(struct cluster_node *node)
{
    BASE_ASSERT(node->paused);
    struct cluster_world *w = node->world;
    struct cluster_event *event = node->held;
    trace_add(&w->trace, "resume", node->address, w->now_ns, 0, (struct base_slice){0});
    if (w->options.suspends)
        cluster_node_sync_clock(node);
    node->paused = false;
    node->resumed_ns = w->now_ns;
    node->held = NULL;
    node->held_end = &node->held;
    for (struct cluster_event *next; event; event = next) {
        next = event->next;
        event->held = false;
        cluster_post(w, event, node, 0, event->fire);
    }
}

bool cluster_all_members_serve(struct cluster_world *w, void *unused)
{
    (void)unused;
    for (size_t i = 0; i < w->node_count; i++)
        if (!w->nodes[i].coordinator_only && !w->nodes[i].outside &&
            (!cluster_node_is_up(&w->nodes[i]) || repl_stage(w->nodes[i].repl) != REPL_MEMBER))
            return false;
    return true;
}

/* Setup and teardown. */

void cluster_options_init(struct cluster_options *o)
{
    *o = (struct cluster_options){
        .seed = 1,
        .nodes = 3,
        .dcs = 1,
        .racks = 1,
        .seeds = 1,
        .stores = true,
        .done_percent = 50,
        .delay_min_ns = 50000,
        .delay_max_ns = 2 * CLUSTER_MS,
        .late_max_ns = 20 * CLUSTER_S,
        .refused_percent = 80,
        .disk_max_ns = 2 * CLUSTER_MS,
        .job_max_ns = 4 * CLUSTER_MS,
        .changes_size_max = 64 << 20,
    };
    lsm_options_init(&o->lsm);
    o->lsm.sync = LSM_SYNC_BATCH;
    o->lsm.commitlog_segment_size = 32 << 10;
    o->lsm.commitlog_total_size = 256 << 10;
    o->lsm.memtable_size_max = 256 << 10;
    o->lsm.cache_size_max = 256 << 10;
    for (size_t i = 0; i < LSM_CACHE_COUNT; i++)
        o->lsm.caches[i].save_period_ns = 0;
    o->varies_compaction = true;
    repl_config_init(&o->config);
    o->config.num_tokens = 4;
    o->config.repair_interval_ns = 0;
}

static void machine_init(struct cluster_world *w, size_t index)
{
    struct cluster_node *node = &w->nodes[index];
    const struct cluster_options *o = &w->options;
    node->world = w;
    node->index = index;
    node->versions = o->config.versions;
    node->coordinator_only = index >= o->nodes;
    snprintf(node->address, sizeof node->address, "10.0.%zu.%zu:7000", index / 250,
             index % 250 + 1);
    node->addresses = base_slice_str(node->address);
    snprintf(node->dc, sizeof node->dc, "dc%zu", 1 + index % o->dcs);
    snprintf(node->rack, sizeof node->rack, "rack%zu", 1 + index / o->dcs % o->racks);
    rng_fill(&w->rng, node->host_id.bytes, sizeof node->host_id.bytes);
    sim_clock_init(&node->clock, 0);
    int64_t skew = (int64_t)cluster_draw_ns(w, o->skew_max_us);
    sim_clock_jump_wall(&node->clock, rng_chance(&w->rng, 50) ? skew : -skew);
    /* The monotonic clocks of different nodes have unrelated origins. */
    sim_clock_advance(&node->clock, rng_below(&w->rng, 1000 * CLUSTER_S));
    sim_clock_jump_wall(&node->clock, -(int64_t)((mono_of(node) - 1000000000u) / 1000));
    node->held_end = &node->held;
    node->slow_disk = 1;
    node->uptime.ops = &uptime_ops;
    node->alarm.ops = &alarm_ops;
    node->transport.ops = &cluster_transport_ops;
    node->store_port.ops = &cluster_store_ops;
    node->meta_port.ops = &cluster_meta_ops;
    if (node->coordinator_only)
        return;
    node->disk_catalog = mem_catalog_new();
    if (o->stores)
        node->fs = sim_fs_new(rng_u64(&w->rng));
}

void cluster_world_init(struct cluster_world *w, const struct cluster_options *options,
                        FILE *trace_out)
{
    BASE_ASSERT(options->nodes && options->dcs && options->racks && options->seeds);
    BASE_ASSERT(options->seeds <= options->nodes && options->seeds <= BASE_COUNT(w->seeds));
    *w = (struct cluster_world){
        .options = *options, .rng = rng_seeded(options->seed), .trace = trace_begin(trace_out)};
    w->node_count = options->nodes + options->coordinator_only_count;
    w->nodes = cluster_must(calloc(w->node_count, sizeof *w->nodes));
    for (size_t i = 0; i < w->node_count; i++)
        machine_init(w, i);
    for (size_t i = options->nodes - options->late; i < options->nodes; i++)
        w->nodes[i].outside = true;
    for (size_t i = 0; i < options->seeds; i++)
        w->seeds[i] = w->nodes[i].addresses;
    cw_init(w);
}

static void forget_messages(struct cluster_world *w)
{
    while (w->heap_count) {
        struct cluster_event *event = w->heap[1];
        heap_remove(w, event);
        if (event->fire != alarm_fired && event->fire != work_fired)
            event->fire(w, event); /* its creator sees that all are down, and frees it */
    }
}

void cluster_world_fini(struct cluster_world *w)
{
    for (size_t i = 0; i < w->node_count; i++)
        if (cluster_node_is_up(&w->nodes[i]))
            cluster_node_kill(&w->nodes[i], false);
    forget_messages(w);
    cw_fini(w);
    for (size_t i = 0; i < w->node_count; i++) {
        if (w->nodes[i].fs)
            sim_fs_free(w->nodes[i].fs);
        if (w->nodes[i].disk_catalog)
            mem_catalog_free(w->nodes[i].disk_catalog);
    }
    free(w->nodes);
    free(w->links);
    free(w->heap);
    *w = (struct cluster_world){0};
}

/* Preformed clusters. */

static void append_everywhere(struct cluster_world *w, struct base_slice entry,
                              const struct model_schema *schema, const struct ring_state *ring)
{
    struct base_buf bytes;
    struct base_err err = {0};
    const struct cat_log_retention keep = cluster_log_keep(w);
    base_buf_init(&bytes, 64u << 20);
    int rc = ring_state_encode(ring, &bytes);
    for (size_t i = 0; rc == BASE_OK && i < w->options.nodes; i++) {
        struct cluster_node *node = &w->nodes[i];
        if (node->outside)
            continue;
        BASE_ASSERT(node->state == CLUSTER_NODE_DOWN);
        struct cat_catalog *cat = mem_catalog_open(node->disk_catalog);
        rc = cat_log_append(cat, schema->epoch, entry, schema, base_buf_view(&bytes), &keep, &err);
        cat_close(cat);
        if (rc == BASE_OK && w->on_append)
            w->on_append(node, schema->epoch, entry);
        if (rc == BASE_OK && w->on_state)
            w->on_state(node, schema->epoch, cluster_state_digest(schema, ring));
    }
    base_buf_fini(&bytes);
    if (rc != BASE_OK)
        cluster_fail(w, "an entry before the start: %s", err.text);
}

void cluster_world_change(struct cluster_world *w, const struct model_change *change)
{
    struct base_err err = {0};
    struct model_schema *schema = NULL, *schema_after = NULL;
    struct ring_state *ring = NULL, *ring_after = NULL;
    struct base_buf entry;
    base_buf_init(&entry, 1u << 20);
    struct cluster_node *node = &w->nodes[0];
    node->catalog = mem_catalog_open(node->disk_catalog);
    int rc = cat_schema_load(node->catalog, &schema, &err);
    if (rc == BASE_OK)
        rc = read_ring(node, schema->epoch, &ring, &err);
    struct model_change own = *change;
    own.expected_epoch = schema ? schema->epoch : 0;
    if (rc == BASE_OK)
        rc = model_change_encode(&own, &entry);
    if (rc == BASE_OK)
        repl_change_set_features(&own, ring);
    if (rc == BASE_OK)
        rc = model_schema_apply(schema, &own, &schema_after, &err);
    struct base_arena arena;
    base_arena_init(&arena);
    struct ring_change topology;
    if (rc == BASE_OK && own.kind == MODEL_CHANGE_TOPOLOGY) {
        rc = ring_change_decode(&arena, own.topology, &topology, &err);
        if (rc == BASE_OK)
            rc = ring_state_apply(ring, &topology, schema_after->epoch, schema, &ring_after, &err);
    } else if (rc == BASE_OK) {
        rc = ring_state_advance(ring, schema_after->epoch, schema, schema_after, &ring_after, &err);
    }
    if (rc == BASE_OK)
        rc = repl_entry_record(ring, base_buf_view(&entry), ring_after);
    base_arena_fini(&arena);
    cat_close(node->catalog);
    node->catalog = NULL;
    if (rc != BASE_OK)
        cluster_fail(w, "a change before the start: %s %s", base_err_describe(rc), err.text);
    append_everywhere(w, base_buf_view(&entry), schema_after, ring_after);
    base_buf_fini(&entry);
    model_schema_release(schema);
    model_schema_release(schema_after);
    ring_state_release(ring);
    ring_state_release(ring_after);
}

void cluster_world_apply_ddl(struct cluster_world *w, struct rng *rng, struct model_schema **schema,
                             const char *text)
{
    struct cql_context context = {.schema = *schema, .keyspace = BASE_SLICE_LIT("ks")};
    struct cql_statement *statement;
    struct cql_ddl ddl;
    struct base_arena arena;
    struct base_err err = {0};

    base_arena_init(&arena);
    rng_fill(rng, context.new_id.bytes, sizeof context.new_id.bytes);
    if (cql_parse(&arena, base_slice_str(text), &statement, &err) != BASE_OK ||
        cql_analyze_ddl(&arena, statement, &context, &ddl, &err) != BASE_OK)
        cluster_fail(w, "%s: %s", text, err.text);
    cluster_world_change(w, &ddl.change);
    base_arena_fini(&arena);

    struct cat_catalog *catalog = mem_catalog_open(w->nodes[0].disk_catalog);
    model_schema_release(*schema);
    if (cat_schema_load(catalog, schema, &err) != BASE_OK)
        cluster_fail(w, "%s: %s", text, err.text);
    cat_close(catalog);
}

static void topology_change(struct cluster_world *w, const struct ring_change *change)
{
    struct base_buf bytes;
    base_buf_init(&bytes, 1u << 20);
    int rc = ring_change_encode(change, &bytes);
    BASE_ASSERT(rc == BASE_OK);
    cluster_world_change(w, &(struct model_change){.kind = MODEL_CHANGE_TOPOLOGY,
                                                   .topology = base_buf_view(&bytes)});
    base_buf_fini(&bytes);
}

static void draw_tokens(struct cluster_world *w, struct cluster_node *node, size_t count,
                        int64_t *tokens)
{
    struct ring_state *ring;
    struct base_err err = {0};
    node->catalog = mem_catalog_open(node->disk_catalog);
    int rc = read_ring(node, UINT64_MAX, &ring, &err);
    cat_close(node->catalog);
    node->catalog = NULL;
    if (rc == BASE_OK) {
        rc = ring_allocate(ring, base_slice_str(node->dc), base_slice_str(node->rack), count, 3,
                           tokens, &err);
        ring_state_release(ring);
    }
    if (rc != BASE_OK)
        cluster_fail(w, "tokens before the start: %s", err.text);
}

void cluster_world_form(struct cluster_world *w)
{
    size_t count = w->options.config.num_tokens;
    int64_t *tokens = cluster_must(calloc(count, sizeof *tokens));
    for (size_t i = 0; i < w->options.nodes; i++) {
        struct cluster_node *node = &w->nodes[i];
        if (node->outside)
            continue;
        struct ring_change change = {
            .kind = i ? RING_CHANGE_JOIN : RING_CHANGE_FORM,
            .host_id = node->host_id,
            .cluster_name = base_slice_str("simulated"),
            .address = node->addresses,
            .dc = base_slice_str(node->dc),
            .rack = base_slice_str(node->rack),
            .version = node->versions.greatest,
            .tokens = tokens,
            .token_count = count,
        };
        rng_fill(&w->rng, change.cluster_id.bytes, sizeof change.cluster_id.bytes);
        if (i)
            draw_tokens(w, node, count, tokens);
        else
            ring_allocate_evenly_spaced(count, tokens);
        topology_change(w, &change);
    }
    free(tokens);
}
