/* The random choice of a simulated run's options (cluster_draw.h). */
#include "tests/sim/cluster_draw.h"

#include <inttypes.h>

#include "model/type/key.h"
#include "tests/lib/draw_caches.h"
#include "tests/sim/cluster_hold.h"
#include "tests/sim/cluster_quorum_recovery.h"

static void draw_world(struct cluster_options *o, struct rng *rng, const struct settings *s,
                       uint64_t seed)
{
    static const uint64_t delays_us[] = {200, 1000, 5000, 30000};
    cluster_options_init(o);
    o->seed = seed;
    o->canary = s->canary;
    o->needle = s->needle;
    o->nodes = s->nodes ? s->nodes : rng_one_in(rng, 3) ? 3 : 1 + (unsigned)rng_below(rng, 7);
    o->coordinator_only_count = rng_one_in(rng, 3) ? 1 : 0;
    o->dcs = o->nodes >= 3 && rng_one_in(rng, 4) ? 2 : 1;
    o->racks = 1 + (unsigned)rng_below(rng, 3);
    o->seeds = o->nodes < 3 ? 1 : 1 + (unsigned)rng_below(rng, 2);
    o->done_percent = (unsigned)rng_below(rng, 101);
    o->delay_max_ns = delays_us[rng_below(rng, BASE_COUNT(delays_us))] * 1000;
    if (rng_chance(rng, 60)) {
        o->loss_permille = (unsigned)rng_below(rng, 50);
        o->repeat_permille = (unsigned)rng_below(rng, 50);
        o->late_permille = (unsigned)rng_below(rng, 30);
    }
    o->disk_max_ns = (1 + rng_below(rng, 10)) * CLUSTER_MS;
    o->skew_max_us = rng_chance(rng, 50) ? 0 : rng_chance(rng, 70) ? 200000 : 20000000;
    o->drift_ppm = rng_chance(rng, 50) ? 0 : 500;
    o->lsm.sync = rng_one_in(rng, 4) ? LSM_SYNC_PERIODIC : LSM_SYNC_BATCH;
    o->lsm.memtable_size_max = (uint64_t)(32 + rng_below(rng, 200)) << 10;
    o->lsm.file_size_min = o->lsm.memtable_size_max >> 10 & 1 ? 4096 : o->lsm.file_size_min;
    struct repl_config *c = &o->config;
    c->num_tokens = 1u << rng_below(rng, 4);
    c->gossip_interval_ns = (200 + rng_below(rng, 800)) * CLUSTER_MS;
    c->read_timeout_ns = (300 + rng_below(rng, 2000)) * CLUSTER_MS;
    c->range_timeout_ns = 2 * c->read_timeout_ns;
    c->write_timeout_ns = (300 + rng_below(rng, 2000)) * CLUSTER_MS;
    c->conditional_timeout_ns = c->write_timeout_ns;
    c->metadata_timeout_ns = (1000 + rng_below(rng, 4000)) * CLUSTER_MS;
    if (rng_one_in(rng, 4))
        c->page_size_bytes = 200 + rng_below(rng, 2000);
}

bool cd_is_calm(const struct run *r)
{
    return r->scene <= SCENE_NONE && !cf_any(&r->faults) && !r->world.loss_permille &&
           !r->world.repeat_permille && !r->world.late_permille;
}

/* Configures a stress test of the metadata log, with many concurrent changes and frequent kills. */
static void draw_changes(struct run *r, struct rng *rng)
{
    r->world.nodes = 3 + (unsigned)rng_below(rng, 3);
    r->world.coordinator_only_count = 0;
    r->world.loss_permille = (unsigned)rng_below(rng, 150);
    r->world.late_permille = (unsigned)rng_below(rng, 60);
    r->world.late_max_ns = 2 * CLUSTER_S;
    for (size_t i = 0; i < BASE_COUNT(r->load.rf); i++)
        if (r->load.rf[i] > r->world.nodes / r->world.dcs)
            r->load.rf[i] = r->world.nodes / r->world.dcs;
    r->load.changes = 95;
    r->load.clients = 3 + (unsigned)rng_below(rng, 4);
    r->load.think_max_ns = (1 + rng_below(rng, 100)) * CLUSTER_MS;
    r->faults.every_max_ns = (50 + rng_below(rng, 1000)) * CLUSTER_MS;
    r->faults.lasts_max_ns = (50 + rng_below(rng, 1000)) * CLUSTER_MS;
    r->faults.down_max = 1 + (unsigned)rng_below(rng, r->world.nodes);
    r->faults.allowed[CF_kill] = true;
    r->faults.at_entry_percent = (unsigned)rng_below(rng, 60);
}

/* In most runs, limits the metadata log so that a returning node needs a metadata snapshot. This
 * and the following functions use separate generators, so that they do not change the other options
 * of a seed. */
static void draw_log(struct run *r, uint64_t seed)
{
    struct rng apart = rng_seeded(seed ^ 0x6d657461646174);
    if (rng_chance(&apart, 60))
        r->world.config.metadata_log_entries = 1 + rng_below(&apart, 12);
}

static bool is_regression(uint64_t seed)
{
    for (size_t i = 0; i < BASE_COUNT(regressions); i++)
        if (regressions[i] == seed)
            return true;
    return false;
}

/* Gives one run in three indexes. Regression seeds are not affected. */
static void draw_indexes(struct run *r, const struct settings *s, uint64_t seed)
{
    struct rng rng = rng_seeded(seed ^ 0x696e646578);
    bool wanted =
        s->canary ? s->canary == CLUSTER_CANARY_INDEX : !is_regression(seed) && rng_one_in(&rng, 3);
    if (!wanted)
        return;
    r->load.indexes = 20 + (unsigned)rng_below(&rng, 60);
    if (r->load.changes < 3)
        r->load.changes = 3;
}

/* Configures a run whose only faults are process exits, which all nodes detect immediately. A
 * coordinator must then deliver or hint each write long before the write timeout. */
static void draw_duties(struct run *r, const struct settings *s, uint64_t seed)
{
    struct rng rng = rng_seeded(seed ^ 0x647574696573);
    bool batches = s->canary ? s->canary != CLUSTER_CANARY_SILENCE : rng_one_in(&rng, 2);
    bool wanted = s->canary ? s->canary == CLUSTER_CANARY_SILENCE ||
                                  s->canary == CLUSTER_CANARY_BATCHLOG ||
                                  s->canary == CLUSTER_CANARY_ONE_PARTITION
                            : !is_regression(seed) && !s->nodes && rng_one_in(&rng, 6);
    if (!wanted)
        return;
    struct cluster_options *o = &r->world;
    o->nodes = 3 + (unsigned)rng_below(&rng, 2);
    o->dcs = 1;
    o->coordinator_only_count = 0;
    o->loss_permille = o->repeat_permille = o->late_permille = 0;
    o->refused_percent = 100;
    o->delay_max_ns = (1 + rng_below(&rng, 5)) * CLUSTER_MS;
    o->disk_max_ns = (1 + rng_below(&rng, 3)) * CLUSTER_MS;
    o->config.write_timeout_ns = 8 * CLUSTER_S;
    for (size_t i = 0; i < BASE_COUNT(r->load.rf); i++)
        r->load.rf[i] = 3;
    r->load.changes = 0;
    r->load.tables = batches ? CL_NAMES : 1;
    r->load.indexes = 0;
    r->load.reads = r->load.range_reads = 0; /* read repair would hide missing writes */
    r->load.partitions = CM_PARTITIONS_MAX;
    r->load.rows = CM_ROWS_MAX; /* a lost write shows only if it is not overwritten */
    r->load.clients = 3 + (unsigned)rng_below(&rng, 4);
    r->load.think_max_ns = (1 + rng_below(&rng, 20)) * CLUSTER_MS;
    r->faults = (struct cf_options){
        .every_max_ns = (300 + rng_below(&rng, 1000)) * CLUSTER_MS,
        .lasts_max_ns = (100 + rng_below(&rng, 500)) * CLUSTER_MS,
        .down_max = 1,
        .at_batch_percent = batches ? 5 + (unsigned)rng_below(&rng, 40) : 0,
    };
    r->load.logged = batches ? 20 + (unsigned)rng_below(&rng, 40) : 0;
    r->faults.allowed[CF_kill_two] = true;
    r->faults.allowed[CF_kill] = true;
    r->faults.allowed[CF_stop] = rng_one_in(&rng, 2);
    r->formed = true;
    r->prompt = true;
}

static bool is_of_moves(enum cluster_canary canary)
{
    return canary >= CLUSTER_CANARY_OLD_EPOCH;
}

/* Makes members join and leave in some runs. */
static void draw_members(struct run *r, const struct settings *s, uint64_t seed)
{
    struct rng rng = rng_seeded(seed ^ 0x6d656d62657273);
    bool wanted = s->canary ? is_of_moves(s->canary) : !is_regression(seed) && rng_one_in(&rng, 3);
    if (!wanted || !r->formed || r->prompt || s->nodes)
        return;
    r->world.late = 1 + (unsigned)rng_below(&rng, 3);
    r->world.nodes += r->world.late;
    r->members.every_max_ns = (200 + rng_below(&rng, 4000)) * CLUSTER_MS;
    r->members.leaves = rng_one_in(&rng, 2);
}

/* Changes replication factors in some runs. */
static void draw_alters(struct run *r, const struct settings *s, uint64_t seed)
{
    struct rng rng = rng_seeded(seed ^ 0x616c746572);
    if (s->canary || is_regression(seed) || !r->formed || r->prompt || cd_is_calm(r) ||
        !rng_one_in(&rng, 4))
        return;
    r->load.alters = true;
    r->load.changes = r->load.changes > 3 ? r->load.changes : 3;
}

/* Makes TRUNCATE race with the writers in some runs. */
static void draw_truncations(struct run *r, const struct settings *s, uint64_t seed)
{
    struct rng rng = rng_seeded(seed ^ 0x7472756e63);
    r->load.truncates = s->canary ? s->canary == CLUSTER_CANARY_TRUNCATE
                                  : !is_regression(seed) && !r->prompt && rng_one_in(&rng, 4);
    if (r->load.truncates && r->load.changes < 4)
        r->load.changes = 4;
}

/* Enables continuous auto repair in some runs. It is off otherwise, because it would hide failures
 * of the other mechanisms. */
static void draw_repairs(struct run *r, const struct settings *s, uint64_t seed)
{
    struct rng rng = rng_seeded(seed ^ 0x726570616972);
    bool wanted = s->canary ? s->canary == CLUSTER_CANARY_REPAIRED_EARLY
                            : !is_regression(seed) && rng_one_in(&rng, 4);
    if (!wanted || r->prompt)
        return;
    r->world.config.repair_interval_ns = (2000 + rng_below(&rng, 20000)) * CLUSTER_MS;
    r->world.config.repair_bytes_s = rng_one_in(&rng, 2) ? 0 : 1000 + rng_below(&rng, 100000);
    /* Without hints, the final repair by each member must restore consistency (cluster_end.c). */
    r->world.config.hinted_handoff_enabled = !s->canary && rng_one_in(&rng, 2);

    /* Each recorded repair outdates the requests in transit. With real sizes, the receiver keeps
     * their bytes for the retry, but it keeps only two messages. In the smallest pieces, a large
     * key would thus never arrive between two repairs. */
    if (r->load.odd_data && r->world.config.message_size_max == 1024)
        r->world.config.message_size_max = 128 << 10;
}

/* Enables rolling upgrades in some runs, and in some the rejection of writes by a coordinator with
 * a skewed clock. */
static void draw_operators(struct run *r, const struct settings *s, uint64_t seed)
{
    struct rng rng = rng_seeded(seed ^ 0x6f7073);
    if (s->canary || is_regression(seed) || r->prompt)
        return;
    r->world.upgrades = rng_one_in(&rng, 4);
    if (r->world.upgrades)
        r->world.config.versions.greatest = BASE_VERSION_LEAST;
    /* Some runs with small pages also send messages in pieces. So do half of those with several
     * data centres, whose pages then count as large and cross as digests or deltas. */
    if (r->world.config.page_size_bytes % 4 == 1 || (r->world.dcs > 1 && seed % 2 == 1))
        r->world.config.message_size_max = 1024;
    if (r->world.config.page_size_bytes % 3 == 1 && !s->canary)
        r->world.config.view_updates_size_max = 100; /* most view updates need several pieces */
    if (rng_one_in(&rng, 4))
        r->world.config.clock_fail_ns = (200 + rng_below(&rng, 15000)) * CLUSTER_MS;
}

static void draw_recover(struct run *r, struct rng *rng)
{
    struct cluster_options *o = &r->world;
    o->dcs = 1 + (unsigned)rng_below(rng, 2);
    o->late = o->dcs * (2 + (unsigned)rng_below(rng, o->dcs > 1 ? 2 : 5));
    if (cg_loses_dc(o)) { /* many writes reach only a bare quorum */
        o->dcs = 2;
        o->late = 6;
        o->write_loss_permille = 300;
        o->config.hinted_handoff_enabled = false;
    }
    o->nodes = 2 * o->late;                      /* one spare node for each member */
    if (r->load.think_max_ns < 200 * CLUSTER_MS) /* the scenario is long */
        r->load.think_max_ns = 200 * CLUSTER_MS;
    o->seeds = o->late;      /* at least one seed survives */
    if (rng_chance(rng, 50)) /* leaves voters with accepted entries of unknown outcome */
        r->load.changes = 10 + (unsigned)rng_below(rng, 50);
}

static void draw_away(struct run *r, struct rng *rng)
{
    struct cluster_options *o = &r->world;
    o->late = 0;
    o->dcs = 2;
    o->nodes = 2 * (1 + (unsigned)rng_below(rng, 3));
    o->seeds = 2;
    o->config.gossip_interval_ns = CLUSTER_S;
    o->config.max_hint_window_ns = rng_below(rng, 5000) * CLUSTER_MS;
    o->config.repair_interval_ns = (200 + rng_below(rng, 2000)) * CLUSTER_S;
    o->config.repair_bytes_s = 0;
    r->load.gc_grace_s = 1 + (int32_t)rng_below(rng, 60);
    r->load.logged = 0; /* batchlog entries would expire just as early */
    r->load.delete_percent += 10;
    /* Tombstones may have to be this much older than the repair to be purged
     * (replication/repair/auto_repair.c). */
    r->away_ns = rng_chance(rng, 50) ? 600 * CLUSTER_S : 6000 * CLUSTER_S;
}

/* Without repairs, only the range movement can bring the remaining data centre up to date. */
static void draw_drop_dc(struct run *r, struct rng *rng)
{
    draw_away(r, rng);
    r->world.config.repair_interval_ns = 0;
}

/* Configures the outage of one member, like that of a data centre. Data that only it holds is
 * lost. */
static void draw_left_out(struct run *r, struct rng *rng)
{
    draw_away(r, rng);
    r->world.dcs = 1;
    r->world.nodes = 3 + (unsigned)rng_below(rng, 4);
    r->load.leaves_out = true;
}

/* Configures the scenarios in which a node has rows whose tombstones the others have purged. */
static void draw_outdated(struct run *r, struct rng *rng)
{
    draw_left_out(r, rng);
    r->world.nodes = 3 + (unsigned)rng_below(rng, 2);
    r->world.config.repair_interval_ns = (200 + rng_below(rng, 300)) * CLUSTER_S;
    r->away_ns = (r->scene == SCENE_OLD_COPY ? 5400 : 600) * CLUSTER_S;
    r->load.alters = r->scene == SCENE_REGAIN;
    r->load.changes = r->load.alters ? 10 : r->load.changes;
    r->load.alter_rf = 3;
}

/* Configures one workload over several replicas, in most runs with membership changes. */
static void draw_single_workload(struct run *r, struct rng *rng, enum wl_kind kind)
{
    struct cluster_options *o = &r->world;
    r->workloads.enabled[kind] = true;
    r->workloads.clients = 1 + (unsigned)rng_below(rng, WL_CLIENTS_MAX);
    o->dcs = 1;
    o->nodes = 3 + (unsigned)rng_below(rng, 3);
    o->late = rng_chance(rng, 70) ? 1 + (unsigned)rng_below(rng, 3) : 0;
    o->nodes += o->late;
    r->members.every_max_ns = o->late ? (200 + rng_below(rng, 4000)) * CLUSTER_MS : 0;
    r->members.leaves = rng_chance(rng, 60);
    r->load.alters = rng_one_in(rng, 4);
    r->load.changes = r->load.alters && r->load.changes < 5 ? 5 : r->load.changes;
}

/* Configures the index workload. Lost writes, mostly without hints, leave replicas stale. */
static void draw_index_scene(struct run *r, struct rng *rng)
{
    draw_single_workload(r, rng, WL_INDEXES);
    r->workloads.clients = WL_CLIENTS_MAX;
    r->workloads.ddl_percent = (unsigned)rng_below(rng, 5);
    r->load.clients = 1;
    r->load.indexes = 0;
    r->world.write_loss_permille = 100 + (unsigned)rng_below(rng, 200);
    r->world.config.write_timeout_ns = 300 * CLUSTER_MS;
    r->world.config.hinted_handoff_enabled &= rng_one_in(rng, 4);
}

/* Replicas miss many writes and agree on short gaps, so that they often differ in what they
 * omit. */
static void draw_queue_scene(struct run *r, struct rng *rng)
{
    struct cluster_options *o = &r->world;
    draw_single_workload(r, rng, WL_QUEUE);
    r->workloads.clients = WL_CLIENTS_MAX;
    r->load.clients = 1;
    r->load.alters = false;
    r->load.think_max_ns = (1 + rng_below(rng, 40)) * CLUSTER_MS;
    o->write_loss_permille = (unsigned)rng_below(rng, 300);
    o->config.write_timeout_ns = 300 * CLUSTER_MS;
    o->config.hinted_handoff_enabled &= rng_one_in(rng, 4);
    o->config.gap_items_min = 1 + rng_below(rng, 3);

    if (rng_one_in(rng, 4)) {
        o->dcs = 2;
        o->nodes = o->late + 6;
    }
}

/* Configures the index workload on many ranges with different replicas, which keep moving. */
static void draw_survey_scene(struct run *r, struct rng *rng)
{
    struct cluster_options *o = &r->world;
    draw_index_scene(r, rng);
    r->workloads.spans_ranges = true;
    r->workloads.repairs_reads = o->seed % 2;
    o->write_loss_permille = (unsigned)rng_below(rng, 200);
    o->config.num_tokens = 8;

    o->dcs = rng_one_in(rng, 4) ? 2 : 1;
    o->late = 2;
    o->nodes = o->late + (o->dcs > 1 ? 6 : 4 + (unsigned)rng_below(rng, 2));
    r->members.every_max_ns = (200 + rng_below(rng, 2000)) * CLUSTER_MS;

    /* Slow streams leave time for a pending replica to miss writes after its copy. */
    if (r->workloads.repairs_reads) {
        o->config.stream_bytes_s = 2000;
        o->write_loss_permille += 100;
    }
}

/* Configures frequent decommissions. Lost writes, without hints, are in a bare quorum of logs. */
static void draw_feed_scene(struct run *r, struct rng *rng)
{
    draw_single_workload(r, rng, WL_FEED);
    r->world.nodes += 2;
    r->world.late += 2;
    r->world.seeds = 1;
    r->members = (struct cmb_options){.every_max_ns = (200 + rng_below(rng, 1000)) * CLUSTER_MS,
                                      .leaves = true};
    r->workloads.clients = WL_CLIENTS_MAX;
    r->load.clients = 1;
    r->world.write_loss_permille = 100 + (unsigned)rng_below(rng, 200);
    r->world.config.write_timeout_ns = 300 * CLUSTER_MS;
    r->world.config.hinted_handoff_enabled = false;
}

/* Configures power cuts in the periodic mode, whose stores lose their latest writes. Only those
 * workloads run whose guarantees do not depend on the sync mode. */
static void draw_power_scene(struct run *r, struct rng *rng, const struct settings *s)
{
    static const uint64_t periods_ms[] = {10, 300, 2000, 10000};
    struct cluster_options *o = &r->world;
    o->lsm.sync = LSM_SYNC_PERIODIC;
    o->lsm.sync_period_ns = periods_ms[rng_below(rng, BASE_COUNT(periods_ms))] * CLUSTER_MS;
    o->nodes = 2 + (unsigned)rng_below(rng, 4);
    o->dcs = 1;
    o->late = 0;
    o->coordinator_only_count = rng_one_in(rng, 3);
    r->safety_ns += 10 * CLUSTER_S;

    r->faults = (struct cf_options){.every_max_ns = (500 + rng_below(rng, 6000)) * CLUSTER_MS,
                                    .lasts_max_ns = (100 + rng_below(rng, 3000)) * CLUSTER_MS,
                                    .down_max = o->nodes,
                                    .wide_cut_percent = 60};
    r->faults.allowed[CF_power] = true;
    r->faults.allowed[CF_kill] = rng_one_in(rng, 3);
    r->faults.allowed[CF_isolate] = rng_one_in(rng, 3);

    r->workloads.clients = WL_CLIENTS_MAX;
    r->workloads.enabled[WL_TRANSACTIONS] = s->canary || !rng_one_in(rng, 4);
    r->workloads.enabled[WL_VIEWS] = !s->canary && rng_one_in(rng, 2);
    r->workloads.enabled[WL_REGISTERS] = !s->canary;
    r->workloads.may_lose_plain_writes = true;
    r->load.logged = s->canary ? 0 : 10 + (unsigned)rng_below(rng, 20);
}

/* Configures frequent faults that are about as long as the lease of a leader. */
static void draw_short_faults(struct run *r, struct rng *rng, enum cluster_canary canary)
{
    struct cluster_options *o = &r->world;
    o->nodes = 3 + (unsigned)rng_below(rng, 2);
    o->dcs = 1;
    o->late = 0;
    o->config.gossip_interval_ns = 200 * CLUSTER_MS;
    o->late_max_ns = CLUSTER_S;
    o->write_loss_permille = rng_one_in(rng, 2) ? (unsigned)rng_below(rng, 300) : 0;
    r->faults = (struct cf_options){.every_max_ns = (1000 + rng_below(rng, 5000)) * CLUSTER_MS,
                                    .lasts_max_ns = (500 + rng_below(rng, 3000)) * CLUSTER_MS,
                                    .down_max = o->nodes,
                                    .isolates_leaders = true,
                                    .quick_restarts = rng_one_in(rng, 2)};

    static const enum cf_kind kinds[] = {CF_kill, CF_stop, CF_pause, CF_isolate, CF_one_way};
    for (size_t i = 0; i < BASE_COUNT(kinds); i++)
        r->faults.allowed[kinds[i]] = rng_one_in(rng, 2);

    if (canary == CLUSTER_CANARY_SLOW_LEADER || canary == CLUSTER_CANARY_TRUSTED_CLOCK) {
        r->faults = (struct cf_options){.allowed[CF_isolate] = true,
                                        .isolates_leaders = true,
                                        .every_max_ns = 6 * CLUSTER_S,
                                        .lasts_max_ns = 8 * CLUSTER_S};
        o->config.gossip_interval_ns = CLUSTER_S;
        o->has_slow_uptime = true;
    } else if (canary == CLUSTER_CANARY_SHORTENED) {
        r->faults.allowed[CF_isolate] = true;
    } else if (canary == CLUSTER_CANARY_LEASE_FORGOTTEN) {
        r->faults = (struct cf_options){.allowed[CF_kill] = true,
                                        .every_max_ns = 3 * CLUSTER_S,
                                        .lasts_max_ns = 10 * CLUSTER_MS,
                                        .down_max = 1};
        o->nodes = 1;
    } else if (canary == CLUSTER_CANARY_UNREPEATED) {
        o->write_loss_permille = 500;
        o->config.hinted_handoff_enabled = false;
    }
}

/* Spreads a run with short faults over two data centres, whose leases are long. */
static void draw_distance(struct run *r, struct rng *rng)
{
    struct cluster_options *o = &r->world;
    o->nodes = rng_one_in(rng, 2) ? 4 : 6;
    o->dcs = 2;
    o->dc_delay_ns = (20 + rng_below(rng, 130)) * CLUSTER_MS;
    o->config.versions.greatest = BASE_VERSION_GREATEST;
    o->upgrades = false;

    /* Every step takes longer, so the faults must leave time for it. */
    o->config.read_timeout_ns += 2 * CLUSTER_S;
    o->config.write_timeout_ns += 2 * CLUSTER_S;
    o->config.conditional_timeout_ns = 1800 * CLUSTER_MS;
    o->config.gossip_interval_ns = CLUSTER_S;
    o->config.repair_interval_ns = 0;
    o->config.message_size_max = 1 << 20;
    o->loss_permille /= 8;
    o->write_loss_permille /= 8;
    r->faults.every_max_ns *= 8;
    r->safety_ns += 20 * CLUSTER_S;
}

/* Configures a run in which no client of the database may fail, or wait long for its turn. */
static void draw_calm_database(struct run *r, struct rng *rng)
{
    struct cluster_options *o = &r->world;
    o->nodes = 1 + (unsigned)rng_below(rng, 4);
    o->dcs = 1;
    o->late = o->loss_permille = o->repeat_permille = o->late_permille = 0;
    o->has_slow_uptime = false;
    o->config.clock_fail_ns = 0;
    r->faults = (struct cf_options){0};
}

/* Configures a healthy network on which members may join and leave (workload/sick_node.h). */
static void draw_sick_node(struct run *r, struct rng *rng)
{
    draw_calm_database(r, rng);
    draw_single_workload(r, rng, WL_DATABASE);
    r->load.alters = false;
    r->members.every_max_ns *= 4;
    r->world.delay_max_ns = (1 + rng_below(rng, 10)) * CLUSTER_MS;
    r->world.config.conditional_timeout_ns = 1800 * CLUSTER_MS;
}

/* Configures the replicated database. A run has power cuts in the periodic mode, or short faults,
 * or the usual faults and changes of the topology, or one sick node, or no faults. */
static void draw_database_scene(struct run *r, struct rng *rng, const struct settings *s)
{
    enum plan { POWER, SHORT, USUAL, CALM, SICK };
    static const enum plan plans[] = {POWER, POWER, SHORT, SHORT, USUAL, USUAL, CALM};
    enum plan plan = plans[rng_below(rng, BASE_COUNT(plans))];
    if (s->canary)
        plan = cluster_is_leader_canary(s->canary) ? SHORT : POWER;
    else if (r->world.seed % 3 == 0)
        plan = SICK;

    const bool is_distant =
        s->canary ? s->canary == CLUSTER_CANARY_SHORTENED : r->world.seed % 6 == 1;
    if (is_distant)
        plan = SHORT;

    /* The clocks of clients have the same error, so two rates differ by up to 2.5 %. */
    r->world.rate_ppm = rng_one_in(rng, 3) ? 0 : 12000;
    r->world.suspends = rng_one_in(rng, 2);
    r->world.has_slow_uptime = !s->canary && rng_one_in(rng, 8);

    if (plan == POWER) {
        draw_power_scene(r, rng, s);
        r->world.nodes = rng_one_in(rng, 5) ? 1 : 3 + (unsigned)rng_below(rng, 2);
        r->world.seeds = 1;
    } else {
        if (plan == SHORT)
            draw_short_faults(r, rng, s->canary);
        else if (plan == USUAL)
            draw_single_workload(r, rng, WL_DATABASE);
        else if (plan == SICK)
            draw_sick_node(r, rng);
        else
            draw_calm_database(r, rng);
        if (is_distant)
            draw_distance(r, rng);
        r->world.seeds = 1;
        r->world.coordinator_only_count = rng_one_in(rng, 3);
        r->safety_ns += 10 * CLUSTER_S;
    }
    r->load.reads += !r->load.reads; /* a coordinator-only node may have to read */

    r->workloads = (struct wl_options){.enabled[WL_DATABASE] = true,
                                       .is_calm = plan == CALM,
                                       .has_sick_node = plan == SICK,
                                       .removes_sick_node =
                                           plan == SICK && !r->members.leaves && r->world.seed % 2,
                                       .may_lose_plain_writes = r->workloads.may_lose_plain_writes};
    r->load.clients = 1;
    r->load.think_max_ns = CLUSTER_S;
    r->world.lsm.memtable_size_max += 256 << 10;

    /* In smaller pieces, a large commit could never be sent within the timeout. */
    if (r->world.config.message_size_max == 1024)
        r->world.config.message_size_max = 16 << 10;
}

/* Configures the replicated database on a healthy cluster, whose messages are held back. */
static void draw_held_database_scene(struct run *r, struct rng *rng, const struct settings *s)
{
    const struct cluster_options drawn = r->world;
    cluster_options_init(&r->world);
    r->world.seed = drawn.seed;
    r->world.canary = s->canary;
    r->world.done_percent = drawn.done_percent;
    r->world.nodes = rng_one_in(rng, 4) ? 5 : 3;
    r->world.coordinator_only_count = (unsigned)rng_below(rng, 3);
    r->world.config.dynamic_snitch_badness = CH_BLIND_SNITCH;

    r->faults = (struct cf_options){0};
    r->workloads = (struct wl_options){.enabled[WL_DATABASE] = true, .is_held = true};
    r->load.clients = 1;
    r->load.think_max_ns = 10 * CLUSTER_S;
    r->load.reads += !r->load.reads;
    r->load.changes = r->load.indexes = 0;
    r->load.odd_data = false;
}

/* Configures two data centres that lose writes, nodes and their link, and a client in the first.
 * Neither reads nor repairs may bring a write that was lost. */
static void draw_regions(struct run *r, struct rng *rng)
{
    struct cluster_options *o = &r->world;
    o->dcs = 2;
    o->late = 0;
    o->nodes = 6;
    o->coordinator_only_count = 1;
    o->loss_permille = o->late_permille = 0;
    o->write_loss_permille = (unsigned)rng_below(rng, 200);
    o->config.repair_interval_ns = 0;
    o->config.hinted_handoff_enabled = true;
    o->config.versions.greatest = BASE_VERSION_GREATEST;
    o->upgrades = false;

    r->faults = (struct cf_options){
        .allowed = {[CF_kill] = true, [CF_stop] = true, [CF_partition] = true, [CF_one_way] = true},
        .every_max_ns = (200 + rng_below(rng, 1000)) * CLUSTER_MS,
        .lasts_max_ns = (200 + rng_below(rng, 3000)) * CLUSTER_MS,
        .down_max = 1,
        .quick_restarts = true,
        .splits_dcs = true};
    r->load.checks_custody = true;
    r->load.value_len_max = 2000;
    r->load.changes = r->load.indexes = r->load.reads = r->load.range_reads = 0;
    r->load.partitions = CM_PARTITIONS_MAX;
    r->load.rows = CM_ROWS_MAX;
}

/* Gives a few runs a scenario. */
static void draw_scene(struct run *r, const struct settings *s, uint64_t seed)
{
    struct rng rng = rng_seeded(seed ^ 0x7363656e65);
    r->scene = s->scene;
    if (r->scene == SCENE_DRAWN)
        r->scene =
            s->canary || is_regression(seed) || s->nodes || !rng_one_in(&rng, 12)
                ? SCENE_NONE
                : (enum scene)(SCENE_RECOVER + rng_below(&rng, SCENE_DROP_DC - SCENE_RECOVER));
    if (r->scene == SCENE_NONE)
        return;
    r->world.coordinator_only_count = 0;
    r->members = (struct cmb_options){0};
    r->load.alters = r->prompt = false;
    r->formed = true;
    if (r->scene == SCENE_RECOVER)
        draw_recover(r, &rng);
    else if (r->scene == SCENE_AWAY)
        draw_away(r, &rng);
    else if (r->scene == SCENE_DROP_DC)
        draw_drop_dc(r, &rng);
    else if (r->scene == SCENE_LEFT_OUT)
        draw_left_out(r, &rng);
    else if (r->scene == SCENE_REGAIN || r->scene == SCENE_OLD_COPY)
        draw_outdated(r, &rng);
    else if (r->scene == SCENE_INDEXES)
        draw_index_scene(r, &rng);
    else if (r->scene == SCENE_SURVEYS)
        draw_survey_scene(r, &rng);
    else if (r->scene == SCENE_QUEUE)
        draw_queue_scene(r, &rng);
    else if (r->scene == SCENE_FEED)
        draw_feed_scene(r, &rng);
    else if (r->scene == SCENE_HELD_DATABASE)
        draw_held_database_scene(r, &rng, s);
    else if (r->scene == SCENE_REGIONS)
        draw_regions(r, &rng);
    else if (r->scene == SCENE_POWER)
        draw_power_scene(r, &rng, s);
    else if (r->scene == SCENE_DATABASE)
        draw_database_scene(r, &rng, s);
    else
        draw_single_workload(r, &rng, WL_REGISTERS);
    unsigned there = (r->world.nodes - r->world.late) / r->world.dcs;
    for (size_t i = 0; i < BASE_COUNT(r->load.rf); i++) {
        r->load.per_dc[i] |= r->world.dcs > 1;
        r->load.rf[i] = r->scene == SCENE_REGISTERS || r->scene == SCENE_REGAIN ||
                                r->scene == SCENE_OLD_COPY || r->scene == SCENE_INDEXES ||
                                r->scene == SCENE_SURVEYS || r->workloads.has_sick_node ||
                                rng_chance(&rng, 70)
                            ? 3
                            : 1 + (unsigned)rng_below(&rng, 5);
        /* With one replica, every read of a moving range at QUORUM needs the pending one. */
        if (r->workloads.repairs_reads && r->world.seed % 4 == 3)
            r->load.rf[i] = 1;
        if (r->load.rf[i] > there)
            r->load.rf[i] = there;
        /* A single replica decides a conditional write without Paxos, as durably as any write. */
        if (r->scene == SCENE_POWER && r->load.rf[i] == 1) {
            r->workloads.enabled[WL_REGISTERS] = false;
            r->workloads.enabled[WL_TRANSACTIONS] = true;
        }
    }
}

/* Returns the workload whose checker must catch the canary, or WL_KINDS. */
static enum wl_kind get_canary_workload(enum cluster_canary canary)
{
    return canary == CLUSTER_CANARY_LOCAL_SERIAL    ? WL_REGISTERS
           : canary == CLUSTER_CANARY_RESERVED_TIME ? WL_ORDERING
           : canary == CLUSTER_CANARY_COUNTED_TWICE ? WL_COUNTERS
           : canary == CLUSTER_CANARY_VIEW_UPDATE   ? WL_VIEWS
           : canary == CLUSTER_CANARY_HALF_COMMIT   ? WL_TRANSACTIONS
                                                    : WL_KINDS;
}

/* These seeds failed before the index workload existed, so they run without it. */
static bool is_storage_regression(uint64_t seed)
{
    for (size_t i = 0; i < BASE_COUNT(storage_regressions); i++)
        if (storage_regressions[i] == seed)
            return true;
    return false;
}

/* Two ordinary runs in three have workloads. Half of these have all of them, together with indexes
 * and schema changes. The options come from a separate generator. */
static void draw_workloads(struct run *r, const struct settings *s, uint64_t seed)
{
    struct rng rng = rng_seeded(seed ^ 0x776f726b6c6f6164);
    struct wl_options *o = &r->workloads;
    const enum wl_kind canary_workload = get_canary_workload(s->canary);
    const bool wanted =
        s->canary ? canary_workload != WL_KINDS : !is_regression(seed) && !rng_one_in(&rng, 3);
    if (!wanted || r->scene != SCENE_NONE)
        return;
    const bool all = !s->canary && rng_one_in(&rng, 2);
    const enum wl_kind kinds = is_storage_regression(seed) ? WL_INDEXES : WL_FEED;
    const enum wl_kind first = s->canary ? canary_workload : (enum wl_kind)rng_below(&rng, kinds);
    for (enum wl_kind kind = 0; kind < kinds; kind++)
        o->enabled[kind] = all || kind == first || (!s->canary && rng_one_in(&rng, 4));
    o->clients = 2 + (unsigned)rng_below(&rng, WL_CLIENTS_MAX - 1);
    if (r->prompt) /* Its deadlines for hints assume that the schema does not change. */
        return;
    o->ddl_percent = all || rng_one_in(&rng, 2) ? 1 + (unsigned)rng_below(&rng, 5) : 0;
    o->truncates = o->ddl_percent && rng_one_in(&rng, 2);
    if (all && !r->load.indexes)
        r->load.indexes = 20 + (unsigned)rng_below(&rng, 60);
    if (all && r->load.changes < 3)
        r->load.changes = 3;
}

/* Corrupts SSTables in every other run, unless the run itself removes replicas. */
static void draw_corruption(struct run *r, const struct settings *s, uint64_t seed)
{
    struct rng rng = rng_seeded(seed ^ 0x636f7272757074);
    const bool wanted = s->canary ? s->canary == CLUSTER_CANARY_NO_REFETCH
                                  : !is_regression(seed) && rng_one_in(&rng, 2);
    if (wanted && r->scene == SCENE_NONE && !r->prompt && !r->load.alters && !cd_is_calm(r))
        r->corrupt_every_ns = (100 + rng_below(&rng, 1000)) * CLUSTER_MS;
}

/* The ordering workload needs correct clocks. Most of its runs restart nodes often and quickly. */
static void draw_clocks(struct run *r, const struct settings *s, uint64_t seed)
{
    struct rng rng = rng_seeded(seed ^ 0x636c6f636b73);
    struct wl_options *o = &r->workloads;
    unsigned others = 0;
    for (enum wl_kind kind = 0; kind < WL_KINDS; kind++)
        others += o->enabled[kind] && kind != WL_ORDERING;
    if (others && rng_one_in(&rng, 2)) /* the other workloads must meet wrong clocks too */
        o->enabled[WL_ORDERING] = false;
    if (!o->enabled[WL_ORDERING]) {
        r->faults.quick_restarts |= !s->canary && !is_regression(seed) && rng_one_in(&rng, 6);
        return;
    }
    r->world.skew_max_us = r->world.drift_ppm = 0;
    r->world.exact_clocks = true;
    r->faults.allowed[CF_clock_jump] = false;
    if (r->prompt || (!s->canary && rng_one_in(&rng, 4)))
        return;
    r->faults.quick_restarts = r->faults.allowed[CF_kill] = r->faults.allowed[CF_stop] = true;
    r->faults.every_max_ns = (500 + rng_below(&rng, 3000)) * CLUSTER_MS;
}

/* Gives one partition a key of the maximum length. Every message for the partition carries it, so
 * the load is reduced to keep the run as short as the others. */
static void draw_long_key(struct run *r)
{
    r->load.odd_key_len = MODEL_KEY_LEN_MAX;
    r->load.partitions = 2;
    r->load.tables = 1;
    r->load.clients = 2;
    if (r->load.think_max_ns < 300 * CLUSTER_MS)
        r->load.think_max_ns = 300 * CLUSTER_MS;
}

uint64_t cd_get_duty_ns(const struct run *r)
{
    const struct cluster_options *o = &r->world;
    uint64_t trip = o->delay_min_ns + o->delay_max_ns + o->disk_max_ns;
    if (r->prompt)
        return 6 * trip + 10 * CLUSTER_MS;
    return o->config.write_timeout_ns + 4 * trip + 100 * CLUSTER_MS +
           (r->faults.allowed[CF_slow_disk] ? 1000 * o->disk_max_ns : 0);
}

/* Nodes restart at other addresses. */
static void draw_addresses(struct run *r, const struct settings *s, uint64_t seed)
{
    struct rng rng = rng_seeded(seed ^ 0x61646472657373);
    bool wanted = s->canary ? s->canary == CLUSTER_CANARY_NO_LOCATE
                            : !is_regression(seed) && !s->scene && rng_one_in(&rng, 4);
    if (wanted && r->formed && !r->prompt && cf_any(&r->faults) &&
        (r->scene == SCENE_NONE || r->scene == SCENE_REGISTERS))
        r->moves_every_ns = (4000 + rng_below(&rng, 16000)) * CLUSTER_MS;
}

static bool is_scene_regression(uint64_t seed, enum scene scene)
{
    for (size_t i = 0; i < BASE_COUNT(scene_regressions); i++)
        if (scene_regressions[i].seed == seed && scene_regressions[i].scene == scene)
            return true;
    return false;
}

/* Adds a change feed to the scenarios that change the topology, except for the seeds that failed
 * without one. */
static void draw_feed(struct run *r, const struct settings *s, uint64_t seed)
{
    struct wl_options *o = &r->workloads;
    const bool changes_topology = r->scene == SCENE_FEED || r->scene == SCENE_RECOVER ||
                                  r->scene == SCENE_REGISTERS || r->scene == SCENE_REGAIN ||
                                  r->scene == SCENE_DROP_DC;
    if (!changes_topology || s->canary || is_scene_regression(seed, s->scene))
        return;
    r->world.captures_changes = o->enabled[WL_FEED] = true;
    o->clients += !o->clients;
    o->may_lose_logs = r->scene == SCENE_RECOVER || cf_harms_disks(&r->faults);
}

/* Varies compaction, the caches and the blocks, except for the seeds that failed without them. */
static void draw_storage(struct run *r, const struct settings *s, uint64_t seed)
{
    struct rng rng = rng_seeded(seed ^ 0x636163686573);
    const bool is_old = is_regression(seed) || is_scene_regression(seed, s->scene);
    r->world.varies_compaction = s->canary || !is_old;
    if (s->canary || is_old)
        return;
    draw_cache_options(&rng, r->world.lsm.caches);
    r->world.caching = draw_table_caching(&rng);
    if (rng_chance(&rng, 50))
        r->world.lsm.columnar = MODEL_COLUMNAR_ALWAYS;
}

/* Lets power cuts strike several nodes, except for the seeds that failed without that. */
static void draw_wide_cuts(struct run *r, const struct settings *s, uint64_t seed)
{
    if (r->scene == SCENE_NONE && !s->canary && !is_regression(seed))
        r->faults.wide_cut_percent = 30;
}

void cd_draw_run(struct run *r, const struct settings *s, uint64_t seed)
{
    struct rng rng = rng_seeded(seed ^ 0x72696e676c6574);
    *r = (struct run){0};
    draw_world(&r->world, &rng, s, seed);
    cl_options_draw(&r->load, &rng, &r->world);
    r->load.odd_data = seed % 4 == 3 && !is_regression(seed);
    r->load.odd_key_len = 400;
    if (r->load.odd_data) /* some keys take 128 KiB */
        r->world.lsm.memtable_size_max += 4 << 20;
    cf_options_draw(&r->faults, &rng, &r->world);
    if (!s->nodes && rng_one_in(&rng, 8))
        draw_changes(r, &rng);
    r->formed = !rng_one_in(&rng, 5);
    if (!r->formed)
        r->load.changes = r->load.changes > 12 ? r->load.changes : 12;
    draw_indexes(r, s, seed);
    r->safety_ns = (3 + rng_below(&rng, rng_one_in(&rng, 4) ? 40 : 12)) * CLUSTER_S;
    draw_log(r, seed);
    r->load.tables = is_regression(seed) ? 1 : 1 + (unsigned)(seed % CL_NAMES);
    draw_duties(r, s, seed);
    draw_members(r, s, seed);
    draw_operators(r, s, seed);
    draw_repairs(r, s, seed);
    draw_alters(r, s, seed);
    draw_truncations(r, s, seed);
    draw_scene(r, s, seed);
    draw_addresses(r, s, seed);
    r->load.decided = r->scene == SCENE_NONE && !s->canary && !is_regression(seed);
    /* Without hints, only repair completes an unacknowledged batch, and a replica that holds part
     * of it may lose the range before a repair runs. */
    if (!r->world.config.hinted_handoff_enabled && (r->world.late || r->load.alters))
        r->load.logged = 0;
    if (seed % 64 == 19 && !r->away_ns)
        draw_long_key(r);
    draw_workloads(r, s, seed);
    draw_clocks(r, s, seed);
    draw_corruption(r, s, seed);
    draw_storage(r, s, seed);
    draw_feed(r, s, seed);
    draw_wide_cuts(r, s, seed);
    r->load.clients += r->workloads.clients;
}

void cd_print_run(const struct run *r)
{
    const struct cluster_options *o = &r->world;
    printf("seed %" PRIu64
           ": nodes %u coordinator-only %u dcs %u racks %u tokens %u done %u%% delay %" PRIu64
           " us loss %u repeat %u late %u"
           " disk %" PRIu64 " us skew %" PRIu64 " us drift %u sync %s memtables %" PRIu64
           " timeouts %" PRIu64 "/%" PRIu64 "/%" PRIu64 " ms pages %" PRIu64 " gossip %" PRIu64
           " ms log %" PRIu64 " safety %" PRIu64 " s%s%s\n",
           o->seed, o->nodes, o->coordinator_only_count, o->dcs, o->racks, o->config.num_tokens,
           o->done_percent, o->delay_max_ns / 1000, o->loss_permille, o->repeat_permille,
           o->late_permille, o->disk_max_ns / 1000, o->skew_max_us, o->drift_ppm,
           o->lsm.sync == LSM_SYNC_BATCH ? "batch" : "periodic", o->lsm.memtable_size_max,
           o->config.read_timeout_ns / CLUSTER_MS, o->config.write_timeout_ns / CLUSTER_MS,
           o->config.metadata_timeout_ns / CLUSTER_MS, o->config.page_size_bytes,
           o->config.gossip_interval_ns / CLUSTER_MS, o->config.metadata_log_entries,
           r->safety_ns / CLUSTER_S, r->formed ? "" : " not formed",
           r->prompt       ? " prompt"
           : cd_is_calm(r) ? " calm"
                           : "");
    if (r->members.every_max_ns)
        printf("  members: %u come%s, every %" PRIu64 " ms\n", o->late,
               r->members.leaves ? ", others leave" : "", r->members.every_max_ns / CLUSTER_MS);
    if (o->config.repair_interval_ns)
        printf("  repairs: every %" PRIu64 " ms, %" PRIu64 " bytes a second%s\n",
               o->config.repair_interval_ns / CLUSTER_MS, o->config.repair_bytes_s,
               o->config.hinted_handoff_enabled ? "" : ", no hints");
    if (r->moves_every_ns)
        printf("  addresses change every %" PRIu64 " ms\n", r->moves_every_ns / CLUSTER_MS);
    if (o->upgrades)
        printf("  programs are upgraded\n");
    if (o->config.clock_fail_ns)
        printf("  a clock that is wrong by %" PRIu64 " ms coordinates no writes\n",
               o->config.clock_fail_ns / CLUSTER_MS);
    if (r->scene > SCENE_NONE)
        printf("  scene: %s\n", scene_names[r->scene]);
    if (r->workloads.may_lose_plain_writes)
        printf("  commit logs are synced every %" PRIu64 " ms\n",
               o->lsm.sync_period_ns / CLUSTER_MS);
    if (r->load.alters)
        printf("  keyspaces get other replication factors\n");
    if (r->corrupt_every_ns)
        printf("  SSTables are corrupted every %" PRIu64 " ms\n", r->corrupt_every_ns / CLUSTER_MS);
    if (o->caching.rows_per_partition)
        printf("  a row cache of %" PRIu64 " bytes holds %" PRIu32 " rows per partition\n",
               o->lsm.caches[LSM_CACHE_ROW].size_max, o->caching.rows_per_partition);
    cl_options_print(&r->load, stdout);
    wl_print_options(&r->workloads, stdout);
    cf_options_print(&r->faults, stdout);
}
