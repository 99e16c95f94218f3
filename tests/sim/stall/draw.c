/* The options of the stall scenarios. They have a generator of their own, so the seeds of the other
 * scenarios do not depend on this file. Seed 1 of each scenario is its plainest case. */
#include <inttypes.h>

#include "tests/sim/stall/stall.h"

enum { KIB = 1 << 10, MIB = 1 << 20, MBIT = 125000, ROW_OVERHEAD_BYTES = 48 };

const char *const st_table_names[ST_TABLES] = {"plain", "viewed", "fed", "bystander", "by_state"};
const char *const st_kind_names[ST_KINDS] = {"commit", "LWT", "batch", "write", "read", "scan"};

/* Bounds. */

uint64_t st_get_rows_bytes(unsigned rows, size_t body_bytes)
{
    return rows * (uint64_t)(body_bytes + ROW_OVERHEAD_BYTES);
}

/* With two data centres, every member is a replica. Each copy for the other one counts, although
 * the cluster may forward a single copy. A body that exceeds the limit on messages also needs a
 * round trip for each of its pieces. */
uint64_t st_get_transfer_ns(const struct cluster_node *node, uint64_t bytes)
{
    const struct cluster_options *o = &node->world->options;
    const size_t message_bytes = o->config.message_size_max;
    const uint64_t pieces = bytes > message_bytes ? bytes / (message_bytes / 8) : 0;
    const uint64_t waits_ns = pieces * (2 * o->dc_delay_ns + o->delay_max_ns);

    if (o->dcs == 1)
        return waits_ns + bytes * CLUSTER_S / o->link_bytes_s;
    return waits_ns + bytes * (o->nodes / 2) * CLUSTER_S / o->dc_link_bytes_s;
}

uint64_t st_get_bound_ns(const struct cluster_node *node, enum st_kind kind, uint64_t bytes)
{
    const struct repl_config *config = &node->world->options.config;
    const uint64_t timeout_ns = kind == ST_SCAN   ? config->range_timeout_ns
                                : kind == ST_READ ? config->read_timeout_ns
                                : kind <= ST_LWT  ? config->conditional_timeout_ns
                                                  : config->write_timeout_ns;

    /* On a long link, the round trips of even an empty commit use up most of a timeout. */
    const uint64_t delay_ns = node->world->options.dc_delay_ns;
    const uint64_t least_ns = delay_ns > 50 * CLUSTER_MS ? 4 * 2 * delay_ns : 0;
    const uint64_t transfers_ns = 3 * st_get_transfer_ns(node, bytes);
    return (transfers_ns > least_ns ? transfers_ns : least_ns) + timeout_ns;
}

/* Options. */

/* Returns a number from `least` to `greatest`, in which each doubling is about equally likely. */
static uint64_t draw_size(struct rng *rng, uint64_t least, uint64_t greatest)
{
    unsigned doublings = 0;
    while (least << (doublings + 1) < greatest)
        doublings++;
    const uint64_t low = least << rng_below(rng, doublings + 1);
    return low + rng_below(rng, (2 * low < greatest ? 2 * low : greatest) - low + 1);
}

static struct st_plan draw_rows(struct rng *rng, enum st_kind kind, enum st_table table,
                                uint64_t bytes)
{
    const size_t body_bytes = draw_size(rng, 250, 4000);
    return (struct st_plan){.kind = kind,
                            .table = table,
                            .rows = (unsigned)(bytes / body_bytes) + 2,
                            .body_bytes = body_bytes,
                            .death_pct = (unsigned)rng_below(rng, 200)};
}

struct st_plan st_draw_plan(const struct st_options *o, struct rng *rng)
{
    const enum st_kind kind = (enum st_kind)rng_below(rng, ST_READ);
    const enum st_table table = (enum st_table)rng_below(rng, ST_BYSTANDER);
    struct st_plan plan = draw_rows(rng, kind, table, draw_size(rng, KIB, o->write_bytes_max));
    plan.is_update = rng_one_in(rng, 3) && !(o->fills_feed && table == ST_FED);
    plan.kills_client = rng_one_in(rng, 4);
    return plan;
}

/* Sets up one data centre with fast links, in which no write comes near a limit. */
static void draw_ordinary(struct st_options *o, struct rng *rng, uint64_t seed)
{
    struct cluster_options *w = &o->world;
    cluster_options_init(w);
    w->seed = seed;
    w->nodes = seed == 1 ? 3 : 3 + (unsigned)rng_below(rng, 3);
    w->coordinator_only_count = 2;
    w->link_bytes_s = w->dc_link_bytes_s = draw_size(rng, 100, 1000) * MBIT;
    w->refused_percent = 100;
    w->has_threads = true;
    w->job_max_ns = draw_size(rng, 4, 64) * CLUSTER_MS;
    w->varies_compaction = false;
    w->captures_changes = w->changes_block_writes = true;
    w->lsm.commitlog_segment_size = MIB;
    w->lsm.commitlog_total_size = 256 * MIB;
    w->lsm.memtable_size_max = 64 * MIB;
    w->lsm.cache_size_max = 16 * MIB;
    w->config.hints_size_max = 64 * MIB;

    o->rf = 3;
    o->random_writes = 8;
    o->write_bytes_max = 256 * KIB;
}

/* Draws the limits on messages, pages, batches and requests. */
static void draw_small_limits(struct st_options *o, struct rng *rng)
{
    struct repl_config *config = &o->world.config;
    config->message_size_max = draw_size(rng, 64 * KIB, 512 * KIB);
    config->page_size_bytes = draw_size(rng, 4 * KIB, 32 * KIB);
    config->batch_size_max = draw_size(rng, 32 * KIB, 512 * KIB);
    config->requests_max_bytes = draw_size(rng, 4 * MIB, 64 * MIB);
}

static void draw_hint_space(struct st_options *o, struct rng *rng)
{
    o->world.config.hints_size_max = draw_size(rng, 32 * KIB, 256 * KIB);
}

static void draw_view(struct st_options *o, struct rng *rng, enum st_kind kind)
{
    const size_t limit = draw_size(rng, 16 * KIB, 128 * KIB);
    o->world.config.view_updates_size_max = limit;
    o->first = draw_rows(rng, kind, ST_VIEWED, draw_size(rng, 5 * limit / 4, 4 * limit));
    o->first.is_update = true;
}

/* Draws a link that needs between a third of the timeout and twice the timeout for the write. */
static void draw_link(struct st_options *o, struct rng *rng, enum st_kind kind)
{
    struct cluster_options *w = &o->world;
    const bool is_plainest = w->seed == 1;
    const uint64_t bytes_s = (is_plainest ? 20 : draw_size(rng, 4, 20)) * MBIT;
    uint64_t bytes = bytes_s * (is_plainest ? 2400 : 600 + rng_below(rng, 3000)) / 1000;

    if (is_plainest || (!o->fault && !o->has_outage && rng_chance(rng, 70))) {
        w->dcs = 2;
        o->rf = w->nodes = is_plainest || rng_one_in(rng, 2) ? 2 : 4;
        w->dc_delay_ns = (is_plainest   ? 15
                          : w->seed % 3 ? 150
                                        : draw_size(rng, 15, 150)) *
                         CLUSTER_MS;
        w->dc_link_bytes_s = bytes_s;
        bytes /= w->nodes / 2;
    } else {
        w->link_bytes_s = bytes_s;
    }
    o->first = draw_rows(rng, kind, ST_PLAIN, bytes);
    if (w->config.requests_max_bytes < 8 * bytes)
        w->config.requests_max_bytes = 8 * bytes;
}

/* Draws a value of a few MiB for links that are fast. In every second pair of seeds, it travels in
 * pieces. */
static void draw_rounds(struct st_options *o, struct rng *rng, enum st_kind kind)
{
    o->world.link_bytes_s = draw_size(rng, 500, 1000) * MBIT;
    o->first = draw_rows(rng, kind, ST_PLAIN, draw_size(rng, MIB, 4 * MIB));
    o->first.is_followed_soon = true;
    if ((o->world.seed - 1) / 2 % 2)
        o->world.config.message_size_max = draw_size(rng, 128 * KIB, 512 * KIB);
}

static void draw_feed(struct st_options *o, struct rng *rng)
{
    o->fills_feed = true;
    o->world.changes_size_max = draw_size(rng, 256 * KIB, MIB);
}

/* The rewriting of a node's data takes between 10 and 40 seconds. */
static void draw_join(struct st_options *o, struct rng *rng)
{
    o->fault = ST_DEAD_JOINING_NODE;
    o->world.nodes = 4;
    o->world.late = 1;
    o->world.config.num_tokens = 8;
    o->load_bytes = draw_size(rng, 4 * MIB, 8 * MIB);
    o->compaction_bytes_s = o->load_bytes / draw_size(rng, 10, 40);
}

static void draw_backlog(struct st_options *o, struct rng *rng)
{
    o->has_backlog = true;
    o->world.nodes = 3;
    o->world.job_max_ns = o->world.disk_max_ns = o->world.delay_max_ns = CLUSTER_MS / 2;
    o->world.has_exact_timers = true;
    o->compaction_bytes_s = draw_size(rng, 16 * KIB, 64 * KIB);
    o->random_writes = 0;
}

/* Draws links that carry several hundred requests a second. The table has a view in every second
 * group of four seeds. */
static void draw_overload(struct st_options *o, struct rng *rng, enum st_kind kind)
{
    o->world.link_bytes_s = draw_size(rng, 5, 10) * MBIT;
    o->flood.kind = kind;
    o->flood.table = (o->world.seed - 1) / ST_READ % 2 ? ST_VIEWED : ST_PLAIN;
    o->flood_factor = o->world.seed == 1 ? 5 : (unsigned)draw_size(rng, 3, 12);
    o->random_writes = 0;
}

/* Combines the other scenarios, apart from the backlog. */
static void draw_mixture(struct st_options *o, struct rng *rng)
{
    draw_small_limits(o, rng);
    o->fault = (enum st_fault)rng_below(rng, ST_FAULTS);
    o->has_outage = !o->fault && rng_one_in(rng, 2);
    if (o->fault == ST_DEAD_JOINING_NODE)
        draw_join(o, rng);
    if (rng_one_in(rng, 3))
        draw_hint_space(o, rng);
    if (rng_one_in(rng, 3))
        draw_feed(o, rng);
    if (rng_one_in(rng, 2))
        draw_view(o, rng, (enum st_kind)rng_below(rng, ST_READ));
    if (rng_one_in(rng, 3))
        draw_link(o, rng, (enum st_kind)rng_below(rng, ST_READ));
    if (!o->first.rows)
        o->first = draw_rows(rng, (enum st_kind)rng_below(rng, ST_BATCH), ST_PLAIN,
                             o->world.config.requests_max_bytes / 16);
}

void st_draw_options(struct st_options *o, enum scene scene, uint64_t seed)
{
    struct rng rng = rng_seeded(seed ^ 0x7374616c6c73);
    const enum st_kind kind = (enum st_kind)((seed - 1) % ST_READ);
    *o = (struct st_options){.scene = scene};
    draw_ordinary(o, &rng, seed);

    switch (scene) {
    case SCENE_STALL_FAULTS:
        draw_small_limits(o, &rng);
        o->fault = (enum st_fault)(seed % ST_DEAD_JOINING_NODE);
        o->has_outage = !o->fault;
        break;
    case SCENE_STALL_VIEW:
        draw_view(o, &rng, kind);
        break;
    case SCENE_STALL_LINK:
        draw_link(o, &rng, kind);
        o->first.kills_client = (seed - 1) / ST_READ % 2 == 1;
        break;
    case SCENE_STALL_ROUNDS:
        draw_rounds(o, &rng, seed % 2 ? ST_COMMIT : ST_LWT);
        break;
    case SCENE_STALL_FEED:
        draw_feed(o, &rng);
        o->has_outage = seed % 2 == 1;
        break;
    case SCENE_STALL_HINTS:
        draw_hint_space(o, &rng);
        o->fault = seed % 2 ? ST_DEAD_NODE : ST_FULL_DISK;
        o->random_writes = 24;
        break;
    case SCENE_STALL_JOIN:
        draw_join(o, &rng);
        break;
    case SCENE_STALL_BACKLOG:
        draw_backlog(o, &rng);
        break;
    case SCENE_STALL_OVERLOAD:
        draw_overload(o, &rng, kind);
        break;
    default:
        draw_mixture(o, &rng);
    }
}

void st_print_options(const struct st_options *o)
{
    static const char *const faults[ST_FAULTS] = {"no lasting fault", "a dead node", "a full disk",
                                                  "a dead joining node"};
    const struct cluster_options *w = &o->world;
    const struct repl_config *c = &w->config;
    printf("seed %" PRIu64 ": scene %s, nodes %u, dcs %u, slowest link %" PRIu64
           " Mbit/s, jobs pause %" PRIu64 " ms; %s%s%s\n",
           w->seed, scene_names[o->scene], w->nodes, w->dcs,
           (w->dcs > 1 ? w->dc_link_bytes_s : w->link_bytes_s) / MBIT, w->job_max_ns / CLUSTER_MS,
           faults[o->fault], o->fills_feed ? ", a full feed" : "",
           o->has_outage ? ", an outage" : "");
    printf("  limits in KiB: view updates %zu, feed %" PRIu64 ", message %zu, batch %zu, requests "
           "%" PRIu64 ", hints %" PRIu64 "\n",
           c->view_updates_size_max / KIB, w->changes_size_max / KIB, c->message_size_max / KIB,
           c->batch_size_max / KIB, c->requests_max_bytes / KIB, c->hints_size_max / KIB);
    if (o->first.rows)
        printf("  first a %s of %u rows of %zu bytes to %s%s\n", st_kind_names[o->first.kind],
               o->first.rows, o->first.body_bytes, st_table_names[o->first.table],
               o->first.kills_client ? ", whose client dies" : "");
    if (o->compaction_bytes_s)
        printf("  %zu KiB loaded, compaction at %" PRIu64 " KiB/s\n", o->load_bytes / KIB,
               o->compaction_bytes_s / KIB);
}
