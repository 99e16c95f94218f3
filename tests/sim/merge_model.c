/* Model-based test of memtables, SSTables and the merge, without a store. Random writes go to
 * several overlays, which are occasionally flushed to an SSTable or rolled back to a mark. SSTables
 * are compacted and tombstones purged as time advances. All sources are merged in both directions
 * and with random slices. A failure here points to base/, the memtable or an SSTable, not to the
 * commit log or a race.
 *
 *   merge_model [--seed N] [--ops N] [--runs N] [--canary N] */
#include <inttypes.h>
#include <stdio.h>

#include "lsm/compaction/compaction.h"
#include "lsm/lsm.h"
#include "lsm/sstable/sstable.h"
#include "model/row/mutation.h"
#include "model/row/read.h"
#include "tests/lib/scale.h"
#include "tests/sim/world.h"

#define OVERLAYS 3
#define SSTABLES 4
#define ROLLED_SEQ (UINT64_C(1) << 62)

struct run {
    struct world w;
    struct lsm_overlay *overlays[OVERLAYS];
    struct lsm_sstable *sstables[SSTABLES]; /* NULL: none */
    struct lsmi_sst_source sst_sources[SSTABLES];
    struct lsmi_cache *cache;
    int64_t ts_min[OVERLAYS]; /* of all writes to the overlay */
    uint64_t reads, rows, flushes, compactions, files;
    uint64_t tombstones_left; /* by the last compaction */
};

static struct lsmi_sst_params sst_params(struct run *run, char path[32])
{
    struct world *w = &run->w;
    const struct lsm_table_desc *desc = &w->tables[1].desc;
    snprintf(path, 32, "%" PRIu64 ".sst", ++run->files);
    return (struct lsmi_sst_params){
        .fs = sim_fs_port(w->fs),
        .path = path,
        .id = run->files,
        .table_id = desc->id,
        .table_name = desc->name,
        .compressor = desc->compressor,
        .block_size = w->options.lsm.block_size,
        .columnar = w->options.lsm.columnar,
        .bloom_fp_chance = desc->bloom_fp_chance,
        .partition_count_hint = 100,
    };
}

static struct lsm_sstable *sst_open(struct run *run, const char *path)
{
    struct world *w = &run->w;
    struct lsm_sstable *sst;
    WORLD_OK(w, lsmi_sst_open(sim_fs_port(w->fs), path, rng_chance(&w->rng, 70) ? run->cache : NULL,
                              &sst, &w->err));
    WORLD_OK(w, lsm_sstable_verify(sst, NULL, &w->err));
    return sst;
}

/* Compaction. */

struct outside {
    struct run *run;
    bool input[SSTABLES];
};

/* The oldest timestamp that this partition may have outside the compaction's inputs. */
static int64_t overlap_ts(void *ctx, struct base_slice pkey)
{
    struct outside *o = ctx;
    int64_t ts = INT64_MAX;
    if (o->run->w.options.canary == CANARY_PURGE)
        return ts;
    for (size_t i = 0; i < OVERLAYS; i++)
        ts = o->run->ts_min[i] < ts ? o->run->ts_min[i] : ts;
    for (size_t i = 0; i < SSTABLES; i++) {
        struct lsm_sstable *sst = o->run->sstables[i];
        if (!sst || o->input[i] || !lsmi_sst_may_contain(sst, pkey))
            continue;
        int64_t least = lsmi_sst_info(sst)->ts_min;
        ts = least < ts ? least : ts;
    }
    return ts;
}

/* Compacts some or all SSTables into one, or into none if no data remains. */
static void compact(struct run *run, bool all)
{
    struct world *w = &run->w;
    struct outside outside = {.run = run};
    struct lsm_sstable *inputs[SSTABLES];
    struct lsm_sstable_info info;
    struct lsmi_compaction *c;
    char path[32];
    size_t n = 0;
    for (size_t i = 0; i < SSTABLES; i++)
        if (run->sstables[i] && (all || rng_chance(&w->rng, 70))) {
            outside.input[i] = true;
            inputs[n++] = run->sstables[i];
        }
    if (n == 0)
        return;
    int64_t now_s = world_now_s(w);
    struct lsmi_compaction_config config = {
        .out = sst_params(run, path),
        .inputs = inputs,
        .input_count = n,
        .now_s = now_s,
        .gc_before_s = now_s - w->tables[1].desc.gc_grace_s,
        .overlap_ts = overlap_ts,
        .ctx = &outside,
    };
    WORLD_OK(w, lsmi_compaction_open(&config, &c, &w->err));
    for (bool done = false; !done;)
        WORLD_OK(w, lsmi_compaction_step(c, 1 + (size_t)rng_skewed(&w->rng, 100000), &done, &info,
                                         &w->err));
    lsmi_compaction_close(c);
    run->tombstones_left = info.tombstone_count + info.marker_count;
    for (size_t i = 0; i < SSTABLES; i++)
        if (outside.input[i]) {
            lsmi_sst_mark_removed(run->sstables[i]);
            lsmi_sst_source_fini(&run->sst_sources[i]);
            run->sst_sources[i] = (struct lsmi_sst_source){0};
            lsmi_sst_release(run->sstables[i]);
            run->sstables[i] = NULL;
        }
    for (size_t i = 0; i < SSTABLES && info.partition_count; i++)
        if (outside.input[i]) {
            run->sstables[i] = sst_open(run, path);
            break;
        }
    run->compactions++;
}

/* Flush. */

/* Writes an overlay as an SSTable into a free slot, and replaces it with an empty overlay. */
static void flush(struct run *run, size_t at)
{
    struct world *w = &run->w;
    struct model_read cmd = MODEL_READ_INIT;
    struct model_merge_options o = {
        .keep_tombstones = true,
        .purge = {.now_s = world_now_s(w), .gc_before_s = INT64_MIN, .purgeable_ts = INT64_MIN}};
    struct model_source *raw, *merged;
    struct lsmi_sst_writer *writer;
    struct lsm_sstable_info info;
    char path[32];
    size_t slot = 0;
    while (slot < SSTABLES && run->sstables[slot])
        slot++;
    if (slot == SSTABLES)
        return;
    cmd.table_id = w->tables[1].desc.id;
    cmd.slices = model_slices_all;
    WORLD_OK(w, lsm_overlay_read(run->overlays[at], &cmd, &raw, &w->err));
    WORLD_OK(w, model_merge_open(&raw, 1, &o, &merged, &w->err));
    struct lsmi_sst_params params = sst_params(run, path);
    WORLD_OK(w, lsmi_sst_writer_open(&params, &writer, &w->err));
    for (;;) {
        struct model_partition partition;
        struct model_item item;
        WORLD_OK(w, merged->ops->partition(merged, &partition, &w->err));
        if (partition.pkey.len == 0)
            break;
        WORLD_OK(w, lsmi_sst_writer_partition(writer, &partition, &w->err));
        for (;;) {
            WORLD_OK(w, merged->ops->next(merged, &item, &w->err));
            if (item.kind == MODEL_ITEM_END)
                break;
            WORLD_OK(w, lsmi_sst_writer_item(writer, &item, &w->err));
        }
    }
    WORLD_OK(w, lsmi_sst_writer_finish(writer, &info, &w->err));
    merged->ops->close(merged);
    run->sstables[slot] = sst_open(run, path);
    run->ts_min[at] = INT64_MAX;
    run->flushes++;
    lsm_overlay_release(run->overlays[at]);
    run->overlays[at] = lsm_overlay_new();
    BASE_ASSERT(run->overlays[at]);
}

static void check_read(struct run *run, const struct model_read *cmd)
{
    struct world *w = &run->w;
    struct model_source *sources[OVERLAYS + SSTABLES];
    size_t n = 0;
    struct reader r;
    reader_begin(w, &r, &w->tables[1], cmd, "read");
    for (size_t i = 0; i < OVERLAYS; i++)
        WORLD_OK(w, lsm_overlay_read(run->overlays[i], &r.cmd, &sources[n++], &w->err));
    for (size_t i = 0; i < SSTABLES; i++) {
        struct lsm_sstable *sst = run->sstables[i];
        if (!sst || (r.cmd.pkey.len && !lsmi_sst_may_contain(sst, r.cmd.pkey)))
            continue;
        WORLD_OK(w, lsmi_sst_source_init(&run->sst_sources[i], sst, &r.cmd, &w->err));
        sources[n++] = &run->sst_sources[i].source;
    }
    if (rng_chance(&w->rng, 50)) { /* nested merges must give the same result */
        struct model_merge_options o = {
            .reversed = cmd->reversed,
            .keep_tombstones = true,
            .purge = {.now_s = cmd->now_s, .gc_before_s = INT64_MIN, .purgeable_ts = INT64_MIN}};
        size_t half = 1 + (size_t)rng_below(&w->rng, n - 1);
        struct model_source *merged;
        WORLD_OK(w, model_merge_open(sources, half, &o, &merged, &w->err));
        sources[half - 1] = merged;
        reader_feed_raw(w, &r, sources + half - 1, n - half + 1);
    } else {
        reader_feed_raw(w, &r, sources, n);
    }
    reader_step(w, &r, rng_chance(&w->rng, 80) ? SIZE_MAX : 3);
    run->reads++;
    run->rows += r.at;
    reader_close(w, &r, false);
}

static int64_t row_ts_min(const struct w_row *row)
{
    int64_t ts = row->live_ts != MODEL_TS_NONE ? row->live_ts : INT64_MAX;
    ts = !model_deletion_is_none(row->deletion) && row->deletion.ts < ts ? row->deletion.ts : ts;
    for (size_t i = 0; i < row->cell_count; i++)
        ts = row->cells[i].ts < ts ? row->cells[i].ts : ts;
    return ts;
}

static int64_t mutation_ts_min(const struct w_mutation *m)
{
    int64_t ts = model_deletion_is_none(m->deletion) ? INT64_MAX : m->deletion.ts;
    for (size_t i = 0; i < m->range_count; i++)
        ts = m->ranges[i].deletion.ts < ts ? m->ranges[i].deletion.ts : ts;
    for (size_t i = 0; i < m->row_count + (m->static_row ? 1 : 0); i++) {
        int64_t least = row_ts_min(i < m->row_count ? &m->rows[i] : m->static_row);
        ts = least < ts ? least : ts;
    }
    return ts;
}

static void apply(struct run *run, size_t at, uint64_t seq)
{
    struct world *w = &run->w;
    struct w_mutation m;
    gen_mutation(&w->gen, w->tables[1].desc.id, &w->tables[1].times, &m);
    base_buf_reset(&w->group);
    w_mutation_encode(&m, &w->group);
    struct base_reader in = base_reader(base_buf_view(&w->group));
    struct model_mutation decoded;
    if (!model_mutation_decode(&in, &decoded) || base_reader_left(&in) ||
        !model_mutation_check(&decoded))
        world_fail(w, "a good mutation is called damaged");
    WORLD_OK(w, lsm_overlay_apply(run->overlays[at], base_buf_view(&w->group), &w->err));
    sim_model_apply(w->model, seq, &m);
    int64_t ts = mutation_ts_min(&m);
    run->ts_min[at] = ts < run->ts_min[at] ? ts : run->ts_min[at];
}

static void one_op(struct run *run)
{
    struct world *w = &run->w;
    struct model_read cmd;
    size_t at = (size_t)rng_below(&w->rng, OVERLAYS);
    world_forget(w);
    world_advance(w, rng_one_in(&w->rng, 100) ? rng_below(&w->rng, 90) * 1000000000
                                              : rng_skewed(&w->rng, 100000000));
    if (rng_one_in(&w->rng, 300)) {
        flush(run, at);
    } else if (rng_one_in(&w->rng, 600)) {
        compact(run, false);
    } else if (rng_chance(&w->rng, 55)) {
        apply(run, at, ++w->seq);
        sim_model_set_floor(w->model, w->seq);
    } else if (rng_chance(&w->rng, 95)) {
        gen_read(&w->gen, w->tables[1].desc.id, &cmd);
        check_read(run, &cmd);
    } else {
        uint64_t mark = lsm_overlay_get_savepoint(run->overlays[at]);
        for (uint64_t i = 1; i < 6; i++)
            apply(run, at, ROLLED_SEQ + i);
        gen_read(&w->gen, w->tables[1].desc.id, &cmd);
        check_read(run, &cmd);
        lsm_overlay_rollback(run->overlays[at], mark);
        sim_model_rollback(w->model, w->seq);
    }
}

/* Checks that a major compaction after gc_grace has passed leaves no tombstones. */
static void check_nothing_dead_is_kept(struct run *run)
{
    struct world *w = &run->w;
    struct model_read cmd = MODEL_READ_INIT;
    for (size_t i = 0; i < OVERLAYS; i++) {
        compact(run, true);
        flush(run, i);
    }
    world_advance(w, UINT64_C(20) * 86400 * 1000000000);
    compact(run, true);
    if (run->tombstones_left)
        world_fail(w, "%" PRIu64 " tombstones are left after the last compaction",
                   run->tombstones_left);
    world_forget(w);
    cmd.slices = model_slices_all;
    cmd.now_s = world_now_s(w);
    check_read(run, &cmd);
}

/* Returns the number of rows that were read in batches. */
static uint64_t run_seed(uint64_t seed, uint64_t ops, enum canary canary)
{
    struct world_options o;
    struct run *run = calloc(1, sizeof *run);
    BASE_ASSERT(run);
    world_options_draw(&o, seed, false);
    o.canary = canary;
    if (seed % 3 != 0) { /* few partitions have enough rows for columnar blocks otherwise */
        o.gen.has_typed_values = true;
        o.lsm.columnar = MODEL_COLUMNAR_ALWAYS;
    }
    printf("seed %" PRIu64 "\n", seed);
    gen_options_print(&o.gen, stdout);
    world_init(&run->w, &o, NULL);
    for (size_t i = 0; i < OVERLAYS; i++) {
        run->overlays[i] = lsm_overlay_new();
        BASE_ASSERT(run->overlays[i]);
        run->ts_min[i] = INT64_MAX;
    }
    run->cache = lsmi_cache_new(o.lsm.cache_size_max);
    BASE_ASSERT(run->cache);
    for (run->w.op = 1; run->w.op <= ops; run->w.op++)
        one_op(run);
    check_nothing_dead_is_kept(run);
    printf("  %" PRIu64 " writes, %" PRIu64 " reads of %" PRIu64 " rows (%" PRIu64
           " in batches), %" PRIu64 " SSTables, %" PRIu64 " compactions\n",
           run->w.seq, run->reads, run->rows, run->w.batch_rows, run->flushes, run->compactions);
    for (size_t i = 0; i < OVERLAYS; i++)
        lsm_overlay_release(run->overlays[i]);
    for (size_t i = 0; i < SSTABLES; i++) {
        lsmi_sst_source_fini(&run->sst_sources[i]);
        if (run->sstables[i])
            lsmi_sst_release(run->sstables[i]);
    }
    lsmi_cache_free(run->cache);
    const uint64_t batch_rows = run->w.batch_rows;
    world_fini(&run->w);
    free(run);
    return batch_rows;
}

/* Seeds that once failed. They run first unless --seed is given. */
static const uint64_t regressions[] = {132};
/* This seed also runs first. At least a twentieth of its 6,000 rows must arrive in batches. */
enum { BATCH_SEED = 4, BATCH_OPS = 3000, BATCH_ROWS_MIN = 300 };

int main(int argc, char **argv)
{
    struct world_args a = {.seed = test_seed(1), .ops = 3000, .runs = test_rounds(20)};
    if (!world_args_get(argc, argv, &a) || a.trace)
        return 2;
    for (size_t i = 0; i < BASE_COUNT(regressions) && !a.chosen && !a.canary; i++)
        run_seed(regressions[i], a.ops, a.canary);
    if (!a.chosen && !a.canary && run_seed(BATCH_SEED, BATCH_OPS, a.canary) < BATCH_ROWS_MIN) {
        fprintf(stderr, "seed %d read fewer than %d rows in batches\n", BATCH_SEED, BATCH_ROWS_MIN);
        return 1;
    }
    for (uint64_t i = 0; i < a.runs; i++)
        run_seed(a.seed + i, a.ops, a.canary);
    return 0;
}
