/* Tests change logs (lsm/cdc/changes.h) case by case: their lifetime, limits, corruption and
 * handover. changes_model_test.c covers crashes and disk faults. */
#include <stdio.h>

#include "base/health/degraded.h"
#include "lsm/core/snapshot.h"
#include "tests/lib/ck.h"
#include "tests/unit/lsm/cdc/changes_lib.h"

enum { SMALL_SPACE = 64 << 10, CHANGES_MAX = 2000 };
#define SECOND_NS UINT64_C(1000000000)

static struct changes_world world, *const w = &world;
#define STORE (w->t.s.store)
#define ERR (w->t.s.err)

struct feed {
    size_t count;
    struct lsm_change changes[CHANGES_MAX]; /* without their bytes */
    struct base_uuid ids[CHANGES_MAX];
    uint64_t keys[CHANGES_MAX];
};
static struct feed feed;

static int add_change(void *ctx, const struct lsm_change *change)
{
    (void)ctx;
    ck_assert_uint_lt(feed.count, CHANGES_MAX);
    feed.changes[feed.count] = *change;
    feed.ids[feed.count] = lsm_change_get_id(change);
    feed.keys[feed.count++] = change->kind == LSM_CHANGE_MUTATION ? changes_get_key(change) : 0;
    return BASE_OK;
}

static struct lsm_change_log get_log(void)
{
    struct lsm_change_log log;
    ck_ok(changes_get_log(w, &log), ERR);
    return log;
}

/* Replaces `feed` with the changes after the position. */
static int read_from(uint64_t position)
{
    const struct lsm_changes_at at = {STORE_T1, get_log().id, position};
    feed.count = 0;
    return lsm_changes_read(STORE, &at, SIZE_MAX, add_change, NULL, &ERR);
}

/* Returns the number of retained changes, which it leaves in `feed`. */
static size_t read_all(void)
{
    ck_ok(read_from(get_log().floor), ERR);
    return feed.count;
}

static void trim_to(uint64_t position)
{
    const struct lsm_changes_at at = {STORE_T1, get_log().id, position};
    ck_ok(lsm_changes_trim(STORE, &at, SECOND_NS, &ERR), ERR);
}

static int write_row(struct base_uuid table_id, uint64_t key)
{
    char value[200] = {0};
    memset(value, 'v', sizeof value - 1);
    return store_write(&w->t, table_id, key, 1, value, LSM_DURABLE_LOG);
}

static void write_rows(uint64_t first, uint64_t count)
{
    for (uint64_t key = first; key < first + count; key++)
        ck_ok(write_row(STORE_T1, key), ERR);
}

/* Writes rows until one is refused for lack of space, and returns how many were accepted. */
static uint64_t fill_space(void)
{
    uint64_t count = 0;
    int rc;
    while ((rc = write_row(STORE_T1, count)) == BASE_OK)
        ck_assert_uint_lt(++count, CHANGES_MAX);
    ck_assert_msg(rc == BASE_E_NOSPACE, "%s", ERR.text);
    return count;
}

static void reopen(void)
{
    store_tables_close(&w->t, UINT64_MAX);
    changes_open(w);
}

struct search {
    const char *part;
    char path[256];
};

static void match_file(void *ctx, const char *path, uint64_t size)
{
    struct search *search = ctx;
    (void)size;
    if (!search->path[0] && strstr(path, search->part))
        snprintf(search->path, sizeof search->path, "%s", path);
}

/* Returns the first path that contains `part`, or "". The result lasts until the next call. */
static const char *find_file(const char *part)
{
    static struct search search;
    search = (struct search){.part = part};
    sim_fs_walk(w->t.s.fs, match_file, &search);
    return search.path;
}

static void set_up(void)
{
    changes_init(w, 1);
}

static void tear_down(void)
{
    changes_fini(w);
}

/* Opens the store with a log that a schema change has created, so that it may block writes. */
static void open_limited(uint64_t size_max, bool blocks_writes)
{
    w->options.size_max = size_max;
    w->options.blocks_writes = blocks_writes;
    w->captures_changes = false;
    changes_open(w);
    changes_set_capture(w, true);
}

/* The lifetime of a log. */

TEST_GROUP(.setup = set_up, .teardown = tear_down, .timeout_s = 120);

TEST(test_other_tables_create_no_files)
{
    w->captures_changes = false;
    changes_open(w);
    write_rows(0, 10);
    reopen();
    ck_assert_str_eq(find_file("cdc/"), "");
}

TEST(test_feed_begins_with_the_option)
{
    struct lsm_change_log log;
    w->captures_changes = false;
    changes_open(w);
    write_rows(0, 5);
    changes_set_capture(w, true);
    write_rows(5, 2);
    store_tables_die(&w->t, false);
    changes_open(w);
    ck_assert_uint_eq(read_all(), 2);
    ck_assert_uint_eq(feed.keys[0], 5);
    const struct base_uuid first_id = get_log().id;
    changes_set_capture(w, false);
    ck_fails(changes_get_log(w, &log), BASE_E_NOTFOUND, ERR);
    ck_assert_str_eq(find_file("cdc/"), "");
    changes_set_capture(w, true);
    ck_assert(!base_uuid_equal(get_log().id, first_id));
    ck_assert_uint_eq(read_all(), 0);
}

/* _i selects a DROP, a start after the option was cleared, or a start without cdc_enabled. */
TEST_LOOP(test_logs_are_removed, 0, 3)
{
    struct lsm_change_log log;
    changes_open(w);
    write_rows(0, 5);
    ck_assert_uint_eq(read_all(), 5);
    w->captures_changes = _i != 1;
    w->options.is_disabled = _i == 2;
    if (_i == 0)
        ck_ok(lsm_table_drop(STORE, w->t.table, &ERR), ERR);
    else
        reopen();
    ck_assert_str_eq(find_file("cdc/"), "");
    ck_fails(changes_get_log(w, &log), _i == 2 ? BASE_E_CONFIG : BASE_E_NOTFOUND, ERR);
}

/* The table's own epoch may come from a TRUNCATE that the schema has not recorded. Another replica
 * would not know it. */
TEST(test_changes_carry_the_epoch_of_the_schema)
{
    w->captures_changes = false;
    changes_open(w);
    lsm_table_set_truncated_epoch(w->t.table, ++w->epoch);
    changes_set_capture(w, true);
    write_rows(0, 1);
    ck_assert_uint_eq(read_all(), 1);
    ck_assert_uint_eq(feed.changes[0].truncated_epoch, 0);
}

TEST(test_copy_of_store_starts_a_new_feed)
{
    struct lsm_snapshot *snapshot;
    changes_open(w);
    write_rows(0, 5);
    const struct base_uuid original_id = get_log().id;
    ck_ok(base_fs_mkdir(w->t.s.options.fs, "copy", &ERR), ERR);
    ck_ok(lsm_snapshot_open(STORE, NULL, 0, &snapshot, &ERR), ERR);
    ck_ok(lsm_snapshot_save_store(snapshot, &(struct lsm_snapshot_target){.dir = "copy"}, &ERR),
          ERR);
    lsm_snapshot_close(snapshot);
    w->t.s.options.dir = "copy";
    w->options.dir = "copy_cdc";
    reopen();
    write_rows(5, 1);
    ck_assert_uint_eq(store_count(&w->t, w->t.table), 6);
    ck_assert_uint_eq(read_all(), 1);
    ck_assert(!base_uuid_equal(get_log().id, original_id));
}

/* Gaps. */

/* _i selects a log that is older than the store, or one that is newer. */
TEST_LOOP(test_mismatched_store_refuses_cursors, 0, 2)
{
    changes_open(w);
    write_rows(0, 5);
    const uint64_t cursor = get_log().end;
    if (_i == 0) {
        w->options.dir = "elsewhere";
        reopen();
        write_rows(5, 5);
        ck_ok(lsm_flush(STORE, NULL, NULL, &ERR), ERR);
        w->options.dir = "cdc";
    } else {
        w->t.s.options.dir = "older_store";
    }
    reopen();
    ck_fails(read_from(cursor), BASE_E_STALE, ERR);
    write_rows(10, 1);
    ck_assert_uint_eq(read_all(), 1);
}

/* The store runs without cdc_enabled. _i selects rows that stay in the commit log, are flushed, or
 * are loaded. Only the first can still be captured. */
TEST_LOOP(test_new_log_reveals_uncaptured_rows, 0, 3)
{
    w->options.is_disabled = true;
    changes_open(w);
    if (_i == 2)
        ck_ok(changes_load(w, 0, 5), ERR);
    else
        write_rows(0, 5);
    ck_ok(_i == 1 ? lsm_flush(STORE, NULL, NULL, &ERR) : lsm_sync(STORE, &ERR), ERR);
    w->options.is_disabled = false;
    for (uint64_t starts = 0; starts < 2; starts++) {
        store_tables_die(&w->t, false);
        changes_open(w);
        ck_assert_int_eq(read_from(0), _i ? BASE_E_STALE : BASE_OK);
        write_rows(5 + starts, 1);
        ck_assert_uint_eq(read_all(), (_i ? 1u : 6u) + starts);
    }
}

TEST(test_salvage_refuses_cursors)
{
    changes_open(w);
    write_rows(0, 5);
    const uint64_t cursor = get_log().end;
    write_rows(5, 5);
    ck_ok(lsm_sync(STORE, &ERR), ERR);
    write_rows(10, 1); /* its record shows that the others were synced */
    store_tables_die(&w->t, false);
    ck_assert(sim_fs_flip(w->t.s.fs, find_file("commitlog/0"), 2200, 0));
    w->may_salvage = true;
    changes_open(w);
    ck_fails(read_from(cursor), BASE_E_STALE, ERR);
    read_all();
    const size_t salvaged = feed.count;
    write_rows(11, 1);
    ck_assert_uint_eq(read_all(), salvaged + 1);
}

TEST(test_corruption_affects_one_block)
{
    uint64_t ends[3];
    changes_open(w);
    for (uint64_t i = 0; i < 3; i++) {
        write_rows(i, 1);
        ends[i] = get_log().end;
    }
    const char *path = find_file(".cdc");
    const size_t block_size = sim_fs_bytes(w->t.s.fs, path).len / 3;
    for (size_t offset = block_size + 10; offset < 2 * block_size - 10; offset += 7) {
        ck_assert(sim_fs_flip(w->t.s.fs, path, offset, 0));
        ck_ok(read_from(0), ERR);
        ck_assert_uint_eq(feed.count, 1);
        ck_fails(read_from(ends[0]), BASE_E_CORRUPT, ERR);
        ck_assert_ptr_nonnull(strstr(ERR.text, path));
        ck_ok(read_from(ends[1]), ERR);
        ck_assert_uint_eq(feed.keys[0], 2);
        ck_assert(sim_fs_flip(w->t.s.fs, path, offset, 0));
    }
}

/* _i is the number of corrupt copies of the state, minus one. */
TEST_LOOP(test_corrupt_state, 0, 2)
{
    changes_open(w);
    write_rows(0, 3);
    const struct base_uuid id = get_log().id;
    store_tables_close(&w->t, 0);
    for (int i = 0; i <= _i; i++)
        ck_assert(sim_fs_flip(w->t.s.fs, find_file("STATE"), 512 * (uint64_t)i + 30, 0));
    changes_open(w);
    ck_assert(base_uuid_equal(get_log().id, id) == !_i);
    ck_assert_uint_eq(read_all(), _i ? 0 : 3);
}

/* Space. */

TEST(test_oldest_changes_are_discarded)
{
    struct lsm_changes_stats stats;
    open_limited(SMALL_SPACE, false);
    write_rows(0, 1000);
    ck_fails(read_from(0), BASE_E_STALE, ERR);
    const size_t count = read_all();
    for (size_t i = 0; i < count; i++)
        ck_assert_uint_eq(feed.keys[i], 1000 - count + i);
    lsm_changes_get_stats(STORE, &stats);
    ck_assert(stats.size_bytes <= SMALL_SPACE && stats.size_bytes > SMALL_SPACE / 4 * 3);
    ck_assert_uint_gt(stats.discarded_bytes, SMALL_SPACE);
}

TEST(test_full_space_blocks_writes_until_a_trim)
{
    struct base_degraded report = {0};
    open_limited(SMALL_SPACE, true);
    const uint64_t count = fill_space();
    ck_assert_ptr_nonnull(strstr(ERR.text, "ringlet cdc trim"));
    reopen();
    ck_fails(write_row(STORE_T1, count), BASE_E_NOSPACE, ERR);
    ck_fails(changes_load(w, count, 1), BASE_E_NOSPACE, ERR);
    ck_ok(write_row(STORE_T2, 0), ERR);
    lsm_report_degraded(STORE, &report);
    ck_assert(base_degraded_has(report.states, BASE_DEGRADED_CDC_FULL));
    ck_assert_uint_eq(store_count(&w->t, w->t.table), count);
    ck_assert_uint_eq(read_all(), count);
    trim_to(feed.changes[count / 2].position);
    write_rows(count, 10);
}

/* Older releases ignored the option, so a table that has it may have no consumer. */
TEST(test_upgraded_table_blocks_only_once_it_is_read)
{
    w->options.size_max = SMALL_SPACE;
    w->options.blocks_writes = true;
    changes_open(w);
    write_rows(0, 500);
    reopen();
    write_rows(500, 500);
    read_all();
    reopen();
    fill_space();
}

/* _i selects whether the logs block writes. */
TEST_LOOP(test_load_that_exceeds_the_space, 0, 2)
{
    open_limited(SMALL_SPACE, _i);
    write_rows(0, 1);
    const uint64_t cursor = get_log().end;
    ck_assert_int_eq(changes_load(w, 1, 3000), _i ? BASE_E_NOSPACE : BASE_OK);
    ck_assert_uint_eq(store_count(&w->t, w->t.table), _i ? 1 : 3001);
    ck_assert_int_eq(read_from(cursor), _i ? BASE_OK : BASE_E_STALE);
    ck_assert_str_eq(find_file(".load"), "");
}

TEST(test_load_of_several_segments)
{
    open_limited(2 * SMALL_SPACE, true);
    write_rows(0, 1);
    ck_ok(changes_load(w, 1, 1000), ERR);
    write_rows(1001, 1);
    reopen();
    ck_assert_uint_eq(read_all(), 1002);
    ck_assert(feed.keys[0] == 0 && feed.keys[1001] == 1001);
}

TEST(test_full_disk_loses_no_change)
{
    open_limited(4 * SMALL_SPACE, true);
    write_rows(0, 1);
    read_all();
    sim_fs_set_capacity(w->t.s.fs, sim_fs_used_bytes(w->t.s.fs));
    const uint64_t count = 1 + fill_space();
    ck_assert_uint_gt(count, 100); /* the commit log is preallocated */
    store_tables_die(&w->t, false);
    sim_fs_set_capacity(w->t.s.fs, UINT64_MAX);
    changes_open(w);
    ck_assert_uint_eq(read_all(), count);
}

/* Opens a store whose disk has room for a third of the buffers, which hold SMALL_SPACE. */
static void open_on_small_disk(bool blocks_writes)
{
    w->t.s.options.commitlog_segment_size = 1 << 20;
    open_limited(4 * SMALL_SPACE, blocks_writes);
    ck_ok(write_row(STORE_T2, 0), ERR); /* allocates the commit log */
    sim_fs_set_capacity(w->t.s.fs, sim_fs_used_bytes(w->t.s.fs) + SMALL_SPACE / 3);
}

/* _i selects a crash after a part of the buffers was saved. */
TEST_LOOP(test_consumer_frees_a_full_disk, 0, 2)
{
    open_on_small_disk(true);
    const uint64_t count = fill_space();
    ck_assert_ptr_nonnull(strstr(ERR.text, "ringlet cdc trim"));
    ck_assert(get_log().is_incomplete);
    for (uint64_t next = 0; next < count;) {
        ck_assert_uint_gt(read_all(), 0);
        for (size_t i = 0; i < feed.count; i++)
            ck_assert_uint_eq(feed.keys[i], next++);
        ck_assert(get_log().is_incomplete == (next < count));
        trim_to(feed.changes[feed.count - 1].position);
        if (_i) {
            store_tables_die(&w->t, true);
            sim_fs_set_capacity(w->t.s.fs, UINT64_MAX);
            changes_open(w);
        }
    }
    ck_assert_uint_eq(read_all(), 0);
    write_rows(count, 10);
}

TEST(test_full_disk_discards_the_oldest_changes)
{
    open_on_small_disk(false);
    write_rows(0, 1000);
    ck_fails(read_from(0), BASE_E_STALE, ERR);
    store_tables_die(&w->t, false);
    sim_fs_set_capacity(w->t.s.fs, UINT64_MAX);
    changes_open(w);
    const size_t count = read_all();
    ck_assert_uint_gt(count, 0);
    for (size_t i = 0; i < count; i++)
        ck_assert_uint_eq(feed.keys[i], 1000 - count + i);
}

TEST(test_consumer_that_keeps_up_survives_a_full_disk)
{
    w->t.s.options.commitlog_segment_size = 1 << 20;
    open_limited(4 * SMALL_SPACE, false);
    write_rows(0, 1);
    sim_fs_set_capacity(w->t.s.fs, sim_fs_used_bytes(w->t.s.fs) + SMALL_SPACE);
    for (uint64_t key = 1; key < 1000; key += 10) {
        const uint64_t cursor = get_log().end;
        write_rows(key, 10);
        ck_ok(read_from(cursor), ERR);
        ck_assert_uint_eq(feed.count, 10);
    }
}

/* Turns capture off, and on again if *ctx is true, as soon as a load has begun to write its
 * changes. That is the last time that it polls, which a first load has counted. */
static unsigned poll_count, last_poll;
static bool toggle_capture(void *ctx, double fraction)
{
    (void)fraction;
    if (++poll_count == last_poll) {
        changes_set_capture(w, false);
        changes_set_capture(w, *(const bool *)ctx);
    }
    return true;
}

/* _i selects whether capture is turned on again. */
TEST_LOOP(test_capture_ends_during_a_load, 0, 2)
{
    bool restarts = _i;
    changes_open(w);
    w->load_wait = (struct lsm_wait){toggle_capture, &restarts};
    poll_count = last_poll = 0;
    ck_ok(changes_load(w, 100, 100), ERR);
    last_poll = 2 * poll_count;

    ck_assert_int_eq(changes_load(w, 0, 100), restarts ? BASE_E_CONFLICT : BASE_OK);
    ck_assert_uint_gt(w->epoch, 1);
    ck_assert_uint_eq(store_count(&w->t, w->t.table), restarts ? 100 : 200);
    ck_assert_str_eq(find_file(".load"), "");
}

/* Recent IDs and the handover. */

static int check_recent_id(void *ctx, uint64_t position, struct base_uuid id)
{
    size_t *at = ctx;
    ck_assert_uint_eq(position, feed.changes[*at].position);
    ck_assert(base_uuid_equal(id, feed.ids[(*at)++]));
    return BASE_OK;
}

TEST(test_recent_ids_survive_a_trim)
{
    open_limited(SMALL_SPACE, true);
    write_rows(0, 50);
    sim_clock_advance(&w->t.s.clock, 2 * SECOND_NS);
    write_rows(50, 100);
    read_all();
    const struct lsm_changes_at at = {STORE_T1, get_log().id, feed.changes[119].position};
    for (int round = 0; round < 2; round++) {
        size_t next = 50;
        ck_ok(lsm_changes_read_recent_ids(STORE, &at, SECOND_NS, check_recent_id, &next, &ERR),
              ERR);
        ck_assert_uint_eq(next, 120);
        trim_to(at.position);
        reopen();
    }
}

/* Sends up to `piece_count` pieces of the log, each twice. Returns the receiver's result. */
static int hand_over(struct changes_world *to, struct lsm_changes_at *at, size_t piece_count)
{
    struct base_buf piece;
    int rc = BASE_OK;
    base_buf_init(&piece, 1 << 20);
    do {
        base_buf_reset(&piece);
        ck_ok(lsm_changes_export(STORE, at, 3000, &piece, &at->position, &ERR), ERR);
        for (int i = 0; rc == BASE_OK && i < 2; i++)
            rc = lsm_changes_adopt(to->t.s.store, base_buf_view(&piece), NULL);
    } while (rc == BASE_OK && at->position && --piece_count > 0);
    base_buf_fini(&piece);
    return rc;
}

TEST(test_handover)
{
    static struct feed original;
    struct changes_world receiver;
    changes_init(&receiver, 2);
    changes_open(&receiver);
    changes_open(w);
    write_rows(0, 50);
    ck_ok(changes_truncate(w), ERR);
    changes_redefine(w);
    write_rows(50, 50);
    read_all();
    trim_to(feed.changes[9].position);
    ck_assert_uint_eq(read_all(), 92);
    original = feed;
    const struct lsm_change_log log = get_log();
    struct lsm_changes_at at = {STORE_T1, log.id, 0};
    struct lsm_store **store = &receiver.t.s.store;
    ck_assert_int_eq(hand_over(&receiver, &at, 2), BASE_OK);
    ck_fails(lsm_changes_read(*store, &at, SIZE_MAX, add_change, NULL, &ERR), BASE_E_NOTFOUND, ERR);
    store_tables_die(&receiver.t, true);
    changes_open(&receiver);
    ck_assert_int_eq(hand_over(&receiver, &at, SIZE_MAX), BASE_E_STALE);
    at.position = 0;
    ck_assert_int_eq(hand_over(&receiver, &at, SIZE_MAX), BASE_OK);
    store_tables_die(&receiver.t, true);
    changes_open(&receiver);
    ck_fails(lsm_changes_read(*store, &at, SIZE_MAX, add_change, NULL, &ERR), BASE_E_STALE, ERR);
    at.position = log.floor;
    feed.count = 0;
    ck_ok(lsm_changes_read(*store, &at, SIZE_MAX, add_change, NULL, &ERR), ERR);
    ck_assert_uint_eq(feed.count, original.count);
    for (size_t i = 0; i < feed.count; i++)
        ck_assert(feed.changes[i].position == original.changes[i].position &&
                  base_uuid_equal(feed.ids[i], original.ids[i]));
    changes_fini(&receiver);
}
