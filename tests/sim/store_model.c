/* Model-based test of the store. It runs random writes, reads, flushes, compactions, restarts,
 * crashes, truncations, discards, file corruption, expiry, schema changes, transactions, loads and
 * snapshots while time advances. It finds bugs that unit tests miss, such as a merge that drops a
 * tombstone, a flush that races with a write, or a replay that skips a record.
 *
 *   store_model [--seed N] [--ops N] [--runs N] [--canary N] [--trace FILE]
 *
 * It runs seeds N, N+1 and so on. Each prints its options first and its trace hash at the end. */
#include <inttypes.h>
#include <stdatomic.h>
#include <stdio.h>

#include "model/page/page.h"
#include "tests/lib/columnar_census.h"
#include "tests/lib/draw_strategy.h"
#include "tests/lib/scale.h"
#include "tests/sim/world.h"

#include "lsm/fence.h"
#include "lsm/read/snapshot.h"
#include "lsm/spill/spill.h"
#include "model/row/read.h"
#include "tests/lib/draw_caches.h"

#define READERS_MAX 4
#define CHANGE_CACHES_EVERY_OPS 100
#define OVERLAY_SEQ (UINT64_C(1) << 62)

enum { SNAPSHOTS_MAX = 3, SNAPSHOT_READS = 6, SNAPSHOT_EVERY_OPS = 4, LOAD_EVERY_OPS = 170 };
enum { DISCARD_EVERY_OPS = 230 };

/* A snapshot, and reads whose expected results were fixed when it was taken. */
struct held_snapshot {
    struct lsm_read_snapshot *snapshot; /* NULL: free */
    struct reader readers[SNAPSHOT_READS];
    size_t drop_filter_counts[SNAPSHOT_READS];
    size_t count; /* of the reads that remain */
    /* The source of the last read, which the next one of the same table moves; or NULL. */
    struct model_source *last;
    struct base_uuid last_table;
};

struct run {
    struct world w;
    struct held_snapshot snapshots[SNAPSHOTS_MAX];
    bool draws_strategies; /* false for regression seeds, which failed with size-tiered tables */
    struct reader readers[READERS_MAX]; /* held open across other operations; source NULL: free */
    uint64_t writes, reads, rows_read, crashes, reopens, overlays, truncates, drops, fences;
    uint64_t flushes, compactions, expired; /* of stores that are closed by now */
};

static uint64_t batch_rows, span_rows;       /* of all seeds */
static uint64_t cache_hits[LSM_CACHE_COUNT]; /* of all seeds */
static uint64_t omitted_values, outdated_snapshot_rows, moved_rows, map_hits;

/* Readers. */

static void release_snapshot(struct world *w, struct held_snapshot *held)
{
    while (held->count)
        reader_close(w, &held->readers[--held->count], false);
    model_source_close(held->last);
    held->last = NULL;
    lsm_read_snapshot_release(held->snapshot);
    held->snapshot = NULL;
}

static void close_readers(struct run *run)
{
    for (size_t i = 0; i < SNAPSHOTS_MAX; i++)
        release_snapshot(&run->w, &run->snapshots[i]);

    for (size_t i = 0; i < READERS_MAX; i++) {
        struct reader *r = &run->readers[i];
        if (!r->source)
            continue;
        if (rng_chance(&run->w.rng, 50))
            while (reader_step(&run->w, r, 100))
                continue;
        reader_close(&run->w, r, false);
    }
}

static void op_read(struct run *run)
{
    struct world *w = &run->w;
    struct world_table *t = world_random_table(w);
    struct model_read cmd;
    struct reader r;
    if (!t)
        return;
    world_forget(w);
    gen_read(&w->gen, t->desc.id, &cmd);
    int flags = (rng_chance(&w->rng, 25) ? READER_TOMBSTONES : 0) |
                (rng_chance(&w->rng, 50) ? READER_REUSE : 0);
    reader_open(w, &r, t, &cmd, NULL, flags,
                flags & READER_TOMBSTONES ? "read with tombstones" : "read");
    /* Simulates a LIMIT by closing the reader early. */
    size_t limit = rng_chance(&w->rng, 25) ? 1 + (size_t)rng_below(&w->rng, 10) : SIZE_MAX;
    reader_step(w, &r, limit);
    run->reads++;
    run->rows_read += r.at;
    reader_close(w, &r, !(flags & READER_TOMBSTONES) && rng_chance(&w->rng, 60));
}

static void op_held_reader(struct run *run)
{
    struct world *w = &run->w;
    struct reader *r = &run->readers[rng_below(&w->rng, READERS_MAX)];
    if (r->source) {
        if (!reader_step(w, r, 1 + (size_t)rng_below(&w->rng, 20)) || rng_one_in(&w->rng, 10))
            reader_close(w, r, false);
        return;
    }
    struct world_table *t = world_random_table(w);
    struct model_read cmd;
    if (!t)
        return;
    world_forget(w);
    gen_read(&w->gen, t->desc.id, &cmd);
    reader_open(w, r, t, &cmd, NULL, rng_chance(&w->rng, 30) ? READER_TOMBSTONES : 0,
                "held reader");
}

static void take_snapshot(struct world *w, struct held_snapshot *held)
{
    world_advance(w, 0); /* an earlier operation may have waited */
    WORLD_OK(w, lsm_read_snapshot_take(w->store, &held->snapshot, &w->err));

    for (struct world_table *t; held->count < SNAPSHOT_READS && (t = world_random_table(w));) {
        struct model_read cmd;
        world_forget(w);
        gen_read(&w->gen, t->desc.id, &cmd);
        cmd.keeps_pins = true;
        held->drop_filter_counts[held->count] = t->desc.drop_filter_count;
        reader_begin(w, &held->readers[held->count++], t, &cmd, "read of a snapshot");
    }
}

/* Takes a snapshot or performs one of its reads. It skips a read whose table has been dropped or
 * has lost a column. */
static void op_snapshot(struct run *run)
{
    struct world *w = &run->w;
    /* The later slots are chosen less often, so their snapshots grow older. */
    const uint64_t draw = rng_below(&w->rng, 20);
    struct held_snapshot *held = &run->snapshots[draw == 0 ? 2 : draw < 5];
    if (!held->count) {
        release_snapshot(w, held);
        take_snapshot(w, held);
        return;
    }

    struct reader *r = &held->readers[--held->count];
    for (struct world_table *t = w->tables; t < w->tables + WORLD_TABLES_MAX; t++) {
        if (!t->model || !base_uuid_equal(t->desc.id, r->cmd.table_id) ||
            t->desc.drop_filter_count != held->drop_filter_counts[held->count])
            continue;

        const bool is_moved = held->last && r->cmd.pkey.len &&
                              base_uuid_equal(held->last_table, t->desc.id) &&
                              lsm_read_move(held->last, &r->cmd, &w->err) == BASE_OK;
        if (!is_moved)
            WORLD_OK(w, lsm_read_at(held->snapshot, t->handle, &r->cmd, false, NULL, 0, held->last,
                                    &held->last, &w->err));
        held->last_table = t->desc.id;

        r->source = held->last;
        reader_step(w, r, w->op % 3 ? SIZE_MAX : 2);
        r->source = NULL;
        moved_rows += is_moved ? r->at : 0;
        if (!lsm_read_snapshot_is_current(held->snapshot, t->handle))
            outdated_snapshot_rows += r->at;
    }
    reader_close(w, r, false);
}

/* Commits a few mutations as a load, which also makes all earlier groups durable. */
static void op_load(struct run *run)
{
    struct world *w = &run->w;
    const struct lsm_spill_options options = {
        .fs = sim_fs_port(w->fs), .random = &w->random.base, .store_dir = WORLD_DIR};
    struct lsm_spill *spill = lsm_spill_new(&options);
    struct lsm_load *load;
    struct world_table *t;

    for (int n = 0; n < 8 && (t = world_random_table(w)); n++) {
        struct w_mutation generated;
        struct model_mutation m;
        world_forget(w);
        gen_mutation(&w->gen, t->desc.id, &t->times, &generated);
        base_buf_reset(&w->group);
        w_mutation_encode(&generated, &w->group);
        struct base_reader in = base_reader(base_buf_view(&w->group));
        if (!model_mutation_decode(&in, &m))
            world_fail(w, "a generated mutation is malformed");
        WORLD_OK(w, lsm_spill_stage(spill, &m, false, &w->err));
        sim_model_apply(w->model, w->seq, &generated);
    }

    WORLD_OK(w, lsm_spill_flush(spill, 0, &w->err));
    WORLD_OK(w, lsm_load_open(w->store, spill, &load, &w->err));
    WORLD_OK(w, lsm_load_write(load, NULL, &w->err));
    WORLD_OK(w, lsm_load_commit(load, &w->err));
    w->synced_seq = w->seq;

    lsm_load_close(load);
    lsm_spill_release(spill);
}

/* Reads a transaction's uncommitted writes over the table, with savepoints, and then rolls back. */
static void op_overlay(struct run *run)
{
    struct world *w = &run->w;
    struct world_table *t = world_random_table(w);
    if (!t)
        return;
    struct lsm_overlay *overlay = lsm_overlay_new();
    BASE_ASSERT(overlay);
    uint64_t n = 0, mark = 0, mark_n = 0;
    for (int steps = (int)rng_between(&w->rng, 1, 12); steps > 0; steps--) {
        unsigned what = (unsigned)rng_below(&w->rng, 10);
        world_forget(w);
        if (what < 5) {
            struct w_mutation m;
            gen_mutation(&w->gen, t->desc.id, &t->times, &m);
            base_buf_reset(&w->group);
            w_mutation_encode(&m, &w->group);
            WORLD_OK(w, lsm_overlay_apply(overlay, base_buf_view(&w->group), &w->err));
            sim_model_apply(w->model, OVERLAY_SEQ + ++n, &m);
        } else if (what == 5) {
            mark = lsm_overlay_get_savepoint(overlay);
            mark_n = n;
        } else if (what == 6) {
            lsm_overlay_rollback(overlay, mark);
            sim_model_rollback(w->model, OVERLAY_SEQ + mark_n);
            n = mark_n;
        } else {
            struct model_read cmd;
            struct model_source *own;
            struct reader r;
            gen_read(&w->gen, t->desc.id, &cmd);
            WORLD_OK(w, lsm_overlay_read(overlay, &cmd, &own, &w->err));
            reader_open(w, &r, t, &cmd, own, rng_chance(&w->rng, 25) ? READER_TOMBSTONES : 0,
                        "read over a transaction");
            reader_step(w, &r, SIZE_MAX);
            reader_close(w, &r, false);
        }
    }
    sim_model_rollback(w->model, w->seq);
    lsm_overlay_release(overlay);
    run->overlays++;
}

/* Restarts, crashes and schema changes. */

static void note_stats(struct run *run)
{
    struct lsm_stats s;
    lsm_get_stats(run->w.store, &s);
    run->flushes += s.flushes;
    run->compactions += s.compactions;
    run->expired += s.expired_sstables;
    if (s.stopped)
        world_fail(&run->w, "the store has stopped in a world without faults");
}

static void op_reopen(struct run *run)
{
    struct world *w = &run->w;
    close_readers(run);
    note_stats(run);
    WORLD_OK(w, world_close(w, rng_chance(&w->rng, 50) ? 0 : UINT64_MAX, &w->err));
    world_reopen(w);
    world_check_all(w);
    run->reopens++;
}

static void op_crash(struct run *run)
{
    struct world *w = &run->w;
    close_readers(run);
    note_stats(run);
    world_crash(w, rng_chance(&w->rng, 60));
    world_reopen(w);
    world_check_all(w);
    run->crashes++;
}

static void op_truncate(struct run *run)
{
    struct world *w = &run->w;
    struct world_table *t = world_random_table(w);
    if (!t)
        return;
    WORLD_OK(w, lsm_table_truncate(t->handle, &w->err));
    sim_model_table_truncate(w->model, t->model);
    run->truncates++;
}

/* Discards up to three token ranges. In half of the cases it stops the cleanup, so that the rows
 * stay in their files during later operations. Held readers must keep their rows, unless they use
 * the row cache. Read snapshots exist only in standalone stores, which discard nothing. */
static void op_discard(struct run *run)
{
    struct world *w = &run->w;
    struct world_table *t = world_random_table(w);
    struct lsm_token_range ranges[3];
    size_t count = 0;
    if (!t)
        return;

    for (size_t i = 0; i < SNAPSHOTS_MAX; i++)
        release_snapshot(w, &run->snapshots[i]);
    if (t->desc.caching.rows_per_partition)
        close_readers(run);

    /* The bounds are sixteenths of the ring. */
    for (int64_t at = -8 + (int64_t)rng_below(&w->rng, 8); at < 8 && count < BASE_COUNT(ranges);) {
        const int64_t end = at + 1 + (int64_t)rng_below(&w->rng, 4), part = INT64_C(1) << 60;
        ranges[count++] = (struct lsm_token_range){at * part, end < 8 ? end * part : INT64_MAX};
        at = end + (int64_t)rng_below(&w->rng, 5);
    }

    WORLD_OK(w, lsm_table_discard(t->handle, ranges, count, &w->err));
    for (size_t i = 0; i < count; i++)
        sim_model_table_discard(w->model, t->model, ranges[i].after, ranges[i].upto);
    if (rng_chance(&w->rng, 50))
        lsm_stop_tasks(w->store, 1u << LSM_TASK_CLEANUP);
    w->gen.now_us = atomic_load(&w->clock.wall_us);
    world_check_all(w);
}

static void op_alter(struct run *run)
{
    struct world *w = &run->w;
    struct world_table *t = world_random_table(w);
    if (!t)
        return;
    if (rng_chance(&w->rng, 50) && t->desc.drop_filter_count < 3) {
        static const uint32_t columns[] = {3, 11, 20};
        t->drop_filters[t->desc.drop_filter_count] = (struct model_drop_filter){
            .id = columns[t->desc.drop_filter_count],
            .is_readded = true, /* the workload keeps writing to the column */
            .ts_max = w->gen.now_us - (int64_t)rng_below(&w->rng, 5000000),
        };
        t->desc.drop_filter_count++;
        sim_model_table_set_gone(t->model, t->drop_filters, t->desc.drop_filter_count);
    }
    t->desc.compaction.min_threshold = (int64_t)rng_between(&w->rng, 2, 4);
    if (run->draws_strategies)
        draw_strategy(&t->desc.compaction,
                      (enum model_strategy)rng_below(&w->rng, MODEL_STRATEGY_COUNT), &w->rng);
    WORLD_OK(w, lsm_table_alter(t->handle, &t->desc, &w->err));
}

/* Empties or resizes a cache, saves the keys, or changes a table's `caching`. */
static void op_change_caches(struct run *run)
{
    struct world *w = &run->w;
    struct world_table *t = world_random_table(w);
    const enum lsm_cache which = (enum lsm_cache)rng_below(&w->rng, LSM_CACHE_COUNT);
    const uint64_t d = rng_below(&w->rng, 5);
    if (d == 0) {
        lsm_cache_invalidate(w->store, which);
    } else if (d == 1) {
        lsm_cache_set_capacity(w->store, which, draw_cache_size(&w->rng));
    } else if (d == 2 && t) {
        t->desc.caching = draw_table_caching(&w->rng);
        WORLD_OK(w, lsm_table_alter(t->handle, &t->desc, &w->err));
    } else {
        lsm_save_caches(w->store);
    }
    world_check_cached_rows(w);
}

static void op_drop_or_create(struct run *run)
{
    struct world *w = &run->w;
    size_t slot = 1 + (size_t)rng_below(&w->rng, w->options.table_count);
    if (!w->tables[slot].model) {
        world_table_create(w, slot);
    } else {
        world_table_drop(w, slot);
        run->drops++;
    }
}

static void op_maintain(struct run *run, unsigned what)
{
    struct world *w = &run->w;
    struct world_table *t = world_random_table(w);
    if (!t || rng_chance(&w->rng, 30))
        t = NULL;
    if (what == 0) {
        WORLD_OK(w,
                 t ? lsm_flush(w->store, t->handle, NULL, &w->err) : world_flush_all(w, &w->err));
    } else if (what == 1) {
        WORLD_OK(w, lsm_compact(w->store, t ? t->handle : NULL, NULL, &w->err));
    } else {
        WORLD_OK(w, lsm_quiesce(w->store, &w->err));
    }
}

/* Expiry. */

enum { EXPIRE_EVERY_OPS = 790, TTL_MAX_S = 60 };

/* Writes some groups, all of whose data expires if `is_temporary` is set, and usually flushes. */
static void write_burst(struct world *w, struct world_table *t, bool is_temporary)
{
    const unsigned ttl_percent = w->gen.options.ttl_percent;
    w->gen.options.ttl_percent = is_temporary ? 100 : ttl_percent;
    for (uint64_t n = 1 + rng_below(&w->rng, 12); n > 0; n--) {
        world_advance(w, rng_below(&w->rng, 500000000));
        WORLD_OK(w, world_write(w, 3, LSM_DURABLE_LOG, &w->err));
    }
    w->gen.options.ttl_percent = ttl_percent;
    if (rng_chance(&w->rng, 80))
        WORLD_OK(w, lsm_flush(w->store, t->handle, NULL, &w->err));
}

/* Mixes SSTables that expire as a whole with others, lets the table idle until they have expired,
 * and runs the commands that rewrite SSTables. The model finds any data that reappears. */
static void op_expire(struct run *run)
{
    struct world *w = &run->w;
    struct world_table *t = world_random_table(w);
    if (!t)
        return;
    t->desc.flush_period_ms = rng_one_in(&w->rng, 4) ? 20000 : 0;
    t->desc.compaction.tombstone_threshold = (double)rng_below(&w->rng, 4) / 10;
    t->desc.compaction.tombstone_compaction_interval_s = (int64_t)rng_below(&w->rng, 3) * 20;
    t->desc.compaction.unchecked_tombstone_compaction = rng_chance(&w->rng, 50);
    t->desc.compaction.provide_overlapping_tombstones = (int64_t)rng_below(&w->rng, 3);
    WORLD_OK(w, lsm_table_alter(t->handle, &t->desc, &w->err));
    if (rng_chance(&w->rng, 30)) {
        WORLD_OK(w, lsm_table_truncate(t->handle, &w->err));
        sim_model_table_truncate(w->model, t->model);
    }
    WORLD_OK(w, lsm_flush(w->store, t->handle, NULL, &w->err));
    lsm_table_set_auto_compaction(t->handle, false);
    for (uint64_t n = 1 + rng_below(&w->rng, 3); n > 0; n--)
        write_burst(w, t, rng_chance(&w->rng, 70));
    world_advance(w,
                  ((uint64_t)t->desc.gc_grace_s + rng_below(&w->rng, 2 * TTL_MAX_S)) * 1000000000);
    lsm_table_set_auto_compaction(t->handle, true);
    sim_executor_run_for(&w->executor, 1000, UINT64_C(2) * TTL_MAX_S * 1000000000);
    const uint64_t command = rng_below(&w->rng, 4);
    if (command == 0)
        WORLD_OK(w, lsm_upgrade_sstables(t->handle, true, NULL, &w->err));
    else if (command < 3)
        WORLD_OK(w, lsm_collect_garbage(
                        t->handle, command == 1 ? MODEL_OVERLAPPING_ROW : MODEL_OVERLAPPING_CELL,
                        NULL, &w->err));
    w->gen.now_us = atomic_load(&w->clock.wall_us);
    world_check_all(w);
}

/* Corruption. */

enum { CORRUPT_EVERY_OPS = 500, PATH_LEN_MAX = 128 };
static const struct lsm_token_range all_tokens = {INT64_MIN, INT64_MAX};

struct victim {
    struct world *w;
    char path[PATH_LEN_MAX];
    uint64_t size, candidates;
};

static void draw_victim(void *ctx, const char *path, uint64_t size)
{
    struct victim *v = ctx;
    if (strstr(path, ".sst") && rng_one_in(&v->w->rng, ++v->candidates)) {
        snprintf(v->path, sizeof v->path, "%s", path);
        v->size = size;
    }
}

/* Returns the table of the SSTable, or NULL if it is not one that the model has. */
static struct world_table *find_owner(struct world *w, const char *path)
{
    struct lsm_sstable *sst;
    struct lsm_sstable_info info;
    WORLD_OK(w, lsm_sstable_open_file(sim_fs_port(w->fs), path, &sst, &w->err));
    lsm_sstable_get_info(sst, &info);
    lsm_sstable_close(sst);
    for (size_t i = 1; i <= w->options.table_count; i++)
        if (w->tables[i].model && base_uuid_equal(w->tables[i].desc.id, info.table_id))
            return &w->tables[i];
    return NULL;
}

/* Exports the whole table as one piece, which plays the part of another replica. Returns false if
 * the table has hidden rows. */
static bool export_table(struct world *w, struct base_uuid id, struct base_buf *piece)
{
    struct lsm_export_info info;
    struct base_buf next;
    const int rc = lsm_export_open(w->store, id, &all_tokens, 1, NULL, &info, NULL);
    if (rc == BASE_E_BUSY)
        return false;

    WORLD_OK(w, rc);
    base_buf_init(&next, 1 << 20);
    WORLD_OK(w, lsm_export_read(w->store, info.number, base_slice(NULL, 0), 1 << 29, piece, &next,
                                &w->err));
    lsm_export_close(w->store, info.number);
    base_buf_fini(&next);
    return true;
}

/* Appends the table to `pages` as a range read returns it, with a length before each page. */
static void export_pages(struct world *w, struct lsm_table *table, struct base_buf *pages)
{
    struct model_read all = MODEL_READ_INIT, parts[2];
    struct model_page_limits limits = MODEL_PAGE_LIMITS_NONE;
    struct model_page_end end = {.more = true};
    struct base_arena arena;
    bool has[2] = {false, true};
    all.slices = model_slices_all;
    parts[1] = all;
    limits.bytes_max = 200;
    base_arena_init(&arena);

    while (end.more) {
        struct model_page_writer writer;
        struct base_buf page;
        base_buf_init_in_arena(&page, &arena, 1 << 30);
        model_page_begin(&writer, false, 0, INT64_MIN, &limits, &page);
        for (int i = 0; i < 2; i++) {
            struct model_source *rows;
            if (!has[i] || writer.ended)
                continue;
            WORLD_OK(w, lsm_read(table, &parts[i], true, NULL, 0, NULL, &rows, &w->err));
            WORLD_OK(w, model_page_add(&writer, rows, end.pkey, end.partition_rows, &w->err));
            rows->ops->close(rows);
        }
        WORLD_OK(w, model_page_finish(&writer, NULL, &w->err));

        WORLD_OK(w, base_buf_put_varint(pages, page.len));
        WORLD_OK(w, base_buf_put_slice(pages, base_buf_view(&page)));
        WORLD_OK(w, model_page_validate(base_buf_view(&page), false, false, &end));
        if (end.more)
            WORLD_OK(w, model_page_continue(&all, end.pkey, end.ckey, &arena, &parts[0], &has[0],
                                            &parts[1], &has[1]));
    }
    base_arena_fini(&arena);
}

static void damage_file(struct world *w, const struct victim *v)
{
    struct base_file *file;
    uint64_t kind = rng_below(&w->rng, 10);
    for (uint64_t n = kind ? 1 + rng_below(&w->rng, 4) : 0; n > 0; n--)
        (void)!sim_fs_flip(w->fs, v->path, rng_below(&w->rng, v->size), 0);
    if (kind == 0) {
        WORLD_OK(w, base_fs_remove(sim_fs_port(w->fs), v->path, &w->err));
    } else if (kind <= 2) {
        WORLD_OK(w, base_fs_open(sim_fs_port(w->fs), v->path, BASE_OPEN_WRITE, &file, &w->err));
        WORLD_OK(w, base_file_truncate(file, rng_below(&w->rng, v->size), &w->err));
        base_file_close(file);
    }
}

/* Corrupts an SSTable and restores only the fenced ranges. The store must then equal the model, so
 * a fence that is too narrow fails, and so does a salvage that loses or invents a deletion. */
static void op_corrupt(struct run *run)
{
    struct world *w = &run->w;
    struct victim v = {.w = w};
    struct lsm_verify_report report = {0};
    struct lsm_fence fence;
    struct base_buf piece;
    close_readers(run);
    WORLD_OK(w, world_flush_all(w, &w->err));
    WORLD_OK(w, lsm_quiesce(w->store, &w->err));
    sim_fs_walk(w->fs, draw_victim, &v);
    struct world_table *t = v.candidates ? find_owner(w, v.path) : NULL;
    if (!t)
        return;
    base_buf_init(&piece, 1 << 30);
    const bool by_pages = v.size % 2 || !export_table(w, t->desc.id, &piece);
    if (by_pages)
        export_pages(w, t->handle, &piece);
    damage_file(w, &v);
    if (rng_chance(&w->rng, 50)) {
        note_stats(run);
        WORLD_OK(w, world_close(w, UINT64_MAX, &w->err));
        WORLD_OK(w, world_open(w, &w->err));
    }
    WORLD_OK(w, lsm_verify(w->store, t->desc.id, NULL, &report, &w->err));
    if (rng_chance(&w->rng, 50))
        WORLD_OK(w, lsm_compact(w->store, t->handle, NULL, &w->err));
    lsm_fences_salvage(w->store, t->desc.id, false);
    WORLD_OK(w, lsm_quiesce(w->store, &w->err));
    for (; lsm_fences_list(w->store, &fence, 1); run->fences++) {
        struct lsm_token_range tokens = {fence.first - 1, fence.last};
        uint64_t import;
        WORLD_OK(w, lsm_import_open(w->store, t->desc.id, &tokens, 1, &import, &w->err));
        struct base_slice page;
        for (struct base_reader in = base_reader(base_buf_view(&piece));
             by_pages && base_get_bytes(&in, &page);)
            WORLD_OK(w, lsm_import_add_page(w->store, import, page, tokens.upto, &w->err));
        if (!by_pages)
            WORLD_OK(w, lsm_import_add_piece(w->store, import, base_buf_view(&piece), &w->err));
        WORLD_OK(w, lsm_import_commit(w->store, import, 0, &w->err));
        WORLD_OK(w, lsm_fence_clear(w->store, t->desc.id, fence.id, NULL, &w->err));
    }
    base_buf_fini(&piece);
    w->gen.now_us = atomic_load(&w->clock.wall_us);
    world_check_all(w);
}

static void pass_time(struct world *w)
{
    if (rng_one_in(&w->rng, 5000))
        world_advance(w, UINT64_C(11) * 86400 * 1000000000);
    else if (rng_one_in(&w->rng, 100))
        world_advance(w, rng_below(&w->rng, 90) * 1000000000);
    else
        world_advance(w, rng_skewed(&w->rng, 100000000));
}

static void one_op(struct run *run)
{
    struct world *w = &run->w;
    pass_time(w);
    if (rng_chance(&w->rng, w->options.steps_percent)) {
        sim_executor_run(&w->executor, 1 + (size_t)rng_below(&w->rng, 4));
        w->gen.now_us = atomic_load(&w->clock.wall_us);
    }
    uint64_t d = rng_below(&w->rng, 10000);
    if (d < 300) {
        WORLD_OK(w, world_write_memory(w, (size_t)rng_skewed(&w->rng, 3), &w->err));
    } else if (d < 6000) {
        enum lsm_durability durability =
            rng_one_in(&w->rng, 50) ? LSM_DURABLE_SYNCED : LSM_DURABLE_LOG;
        WORLD_OK(w, world_write(w, (size_t)rng_skewed(&w->rng, 5), durability, &w->err));
        run->writes++;
    } else if (d < 8800) {
        op_read(run);
    } else if (d < 9400) {
        op_held_reader(run);
    } else if (d < 9750) {
        op_overlay(run);
    } else if (d < 9800) {
        WORLD_OK(w, world_sync(w, &w->err));
    } else if (d < 9880) {
        op_maintain(run, 0);
    } else if (d < 9920) {
        op_maintain(run, 1);
    } else if (d < 9930) {
        op_maintain(run, 2);
    } else if (d < 9950) {
        op_reopen(run);
    } else if (d < 9975) {
        op_crash(run);
    } else if (d < 9983) {
        op_truncate(run);
    } else if (d < 9990) {
        op_alter(run);
    } else if (d < 9996) {
        op_drop_or_create(run);
    } else {
        world_check_all(w);
    }
    w->gen.now_us = atomic_load(&w->clock.wall_us); /* waiting may have moved it */
}

/* Runs one seed and returns its fingerprint. `has_extra_ops` adds corruption, cache changes,
 * expiry, discards, loads and snapshots to the operations. */
static uint64_t run_seed(uint64_t seed, uint64_t ops, enum canary canary, bool has_extra_ops,
                         bool quiet, FILE *trace)
{
    struct world_options o;
    struct run *run = calloc(1, sizeof *run);
    BASE_ASSERT(run);
    struct world *w = &run->w;
    run->draws_strategies = has_extra_ops || canary;
    world_options_draw(&o, seed, run->draws_strategies);
    if (has_extra_ops)
        world_options_draw_caches(&o);
    if (has_extra_ops && seed % 3 == 1)
        o.gen.large_percent = 2;
    o.canary = canary;
    if (!quiet)
        world_options_print(&o, stdout);
    world_init(w, &o, trace);
    world_reopen(w);
    for (w->op = 1; w->op <= ops; w->op++) {
        one_op(run);
        if (has_extra_ops && w->op % CORRUPT_EVERY_OPS == 0)
            op_corrupt(run);
        if (has_extra_ops && w->op % CHANGE_CACHES_EVERY_OPS == 0)
            op_change_caches(run);
        if (has_extra_ops && w->op % EXPIRE_EVERY_OPS == 0)
            op_expire(run);
        if (has_extra_ops && w->op % DISCARD_EVERY_OPS == 0)
            op_discard(run);
        if (has_extra_ops && w->op % LOAD_EVERY_OPS == 0)
            op_load(run);
        if (has_extra_ops && w->op % SNAPSHOT_EVERY_OPS == 0)
            op_snapshot(run);
    }
    close_readers(run);
    world_check_all(w);
    note_stats(run);
    WORLD_OK(w, world_close(w, 0, &w->err));
    uint64_t hash = w->trace.hash;
    batch_rows += w->batch_rows;
    span_rows += w->span_rows;
    for (size_t i = 0; i < LSM_CACHE_COUNT; i++)
        cache_hits[i] += w->cache_hits[i];
    omitted_values += w->omitted_values;
    map_hits += w->map_hits;
    if (!quiet)
        printf("  %" PRIu64 " operations: %" PRIu64 " groups, %" PRIu64 " reads of %" PRIu64
               " rows, %" PRIu64 " transactions, %" PRIu64 " flushes, %" PRIu64
               " compactions, %" PRIu64 " restarts, %" PRIu64 " crashes, %" PRIu64
               " truncations, %" PRIu64 " drops, %" PRIu64 " fences, %" PRIu64
               " expired SSTables; %" PRIu64 " port calls, trace %016" PRIx64 "\n",
               ops, run->writes, run->reads, run->rows_read, run->overlays, run->flushes,
               run->compactions, run->reopens, run->crashes, run->truncates, run->drops,
               run->fences, run->expired, w->trace.count, hash);
    fflush(stdout);
    world_fini(w);
    free(run);
    return hash;
}

/* Seeds that once failed. They run first unless --seed is given. */
static const struct {
    uint64_t seed, ops;
} regressions[] = {{9, 4000},    {16, 4000},   {29, 4000},   {61, 4000},
                   {1078, 2000}, {1440, 4000}, {20193, 8000}};

int main(int argc, char **argv)
{
    struct world_args a = {.seed = test_seed(1), .ops = 4000, .runs = test_rounds(24)};
    if (!world_args_get(argc, argv, &a))
        return 2;
    for (size_t i = 0; i < BASE_COUNT(regressions) && !a.chosen && !a.canary; i++)
        run_seed(regressions[i].seed, regressions[i].ops, a.canary, false, false, a.trace);
    for (uint64_t i = 0; i < a.runs; i++) {
        uint64_t hash = run_seed(a.seed + i, a.ops, a.canary, !a.canary, false, a.trace);
        /* Repeating the first seed must give the same trace. */
        if (i == 0 && hash != run_seed(a.seed, a.ops, a.canary, !a.canary, true, NULL)) {
            fprintf(stderr, "FAILED: seed %" PRIu64 " gave two different runs\n", a.seed);
            return 1;
        }
    }
    if (a.trace)
        fclose(a.trace);
    printf("cache hits: keys %" PRIu64 " rows %" PRIu64 " counters %" PRIu64 "\n",
           cache_hits[LSM_CACHE_KEY], cache_hits[LSM_CACHE_ROW], cache_hits[LSM_CACHE_COUNTER]);
    printf("rows in batches: %" PRIu64 ", in spans: %" PRIu64 "\n", batch_rows, span_rows);
    const bool is_thorough = a.runs >= 20 && a.ops >= 4000 && !a.canary;
    if ((batch_rows == 0 || span_rows == 0) && is_thorough) {
        fprintf(stderr, "FAILED: batches or spans were not tested\n");
        return 1;
    }
    printf("rows of moved reads: %" PRIu64 ", hits of block maps: %" PRIu64 "\n", moved_rows,
           map_hits);
    if ((moved_rows == 0 || map_hits == 0) && is_thorough) {
        fprintf(stderr, "FAILED: no read was moved, or no block map had a hit\n");
        return 1;
    }
    printf("rows of outdated snapshots: %" PRIu64 "\n", outdated_snapshot_rows);
    if (outdated_snapshot_rows == 0 && is_thorough) {
        fprintf(stderr, "FAILED: no snapshot was read after a change\n");
        return 1;
    }
    if (is_thorough && !columnar_census_has(CENSUS_ALL & ~CENSUS_COUNTERS))
        return 1;
    for (size_t i = 0; i < LSM_CACHE_COUNT; i++)
        if (cache_hits[i] == 0 && is_thorough) {
            fprintf(stderr, "FAILED: a cache had no hits, so it was not tested\n");
            return 1;
        }
    printf("omitted large values: %" PRIu64 "\n", omitted_values);
    if (omitted_values == 0 && a.runs >= 20 && a.ops >= 4000 && !a.canary) {
        fprintf(stderr, "FAILED: no read used an outline, so they were not tested\n");
        return 1;
    }
    return 0;
}
