/* Tests log shipping (lsm/core/shipping.h). Without these tests, a point of a continuous backup
 * could differ from its store unnoticed, or a stalled reader could fill the disk. */
#include <stdio.h>

#include "base/clock.h"
#include "base/compress.h"
#include "lsm/core/record.h"
#include "lsm/core/shipping.h"
#include "lsm/core/snapshot.h"
#include "tests/lib/ck.h"
#include "tests/unit/lsm/store_tables.h"

#define OK(expr) ck_ok(expr, err)
enum { KEY_COUNT = 24, VALUE_SIZE = 200, SEGMENT_SIZE = 4096, LOG_SIZE = 64 << 10 };

static struct store_tables w;
static struct base_err err;
static int64_t last_ts;

/* The backup: a disk with a saved snapshot, and the log up to `cursor`. */
static struct sim_fs *base;
static char base_dir[32];
static struct base_buf frames;
static struct lsm_log_cursor cursor;

/* The store. */

static struct lsm_log_cursor mark(void)
{
    struct lsm_log_cursor at;
    OK(lsm_shipping_start(w.s.store, &err));
    OK(lsm_shipping_mark(w.s.store, &at, &err));
    return at;
}

static void open_world(uint64_t seed, uint64_t log_size)
{
    store_tables_init(&w, seed);
    w.s.options.commitlog_segment_size = SEGMENT_SIZE;
    w.s.options.commitlog_total_size = log_size;
    store_tables_open(&w);

    base_buf_init(&frames, SIZE_MAX);
    last_ts = 0;
    cursor = mark();
}

static void close_world(void)
{
    store_tables_close(&w, UINT64_MAX);
    store_tables_fini(&w);
    base_buf_fini(&frames);
    if (base)
        sim_fs_free(base);
    base = NULL;
}

/* Returns a new value, and advances last_ts. */
static const char *make_value(void)
{
    static char value[VALUE_SIZE + 1];
    snprintf(value, sizeof value, "%-*d", VALUE_SIZE, (int)++last_ts);
    return value;
}

static void put_rows(size_t count)
{
    while (count-- > 0) {
        const char *value = make_value();
        store_put(&w, (uint64_t)last_ts % KEY_COUNT, last_ts, value);
    }
}

/* Writes at least `size_bytes` of log, which the store itself then no longer needs. */
static void fill_log(size_t size_bytes)
{
    put_rows(size_bytes / VALUE_SIZE);
    OK(lsm_flush(w.s.store, NULL, NULL, &err));
}

static void crash(bool cuts_power)
{
    store_tables_die(&w, cuts_power);
    sim_fs_clear_faults(w.s.fs);
    store_tables_open(&w);
}

static void add_log_size(void *sum, const char *path, uint64_t size)
{
    *(uint64_t *)sum += strstr(path, "store/commitlog/") ? size : 0;
}

/* Returns the size of the log's files, less a margin for the active and the spare segments. */
static uint64_t get_retained_bytes(void)
{
    uint64_t sum = 0;
    sim_fs_walk(w.s.fs, add_log_size, &sum);
    return sum > 5 * SEGMENT_SIZE ? sum - 5 * SEGMENT_SIZE : 0;
}

/* The backup. */

/* Saves a snapshot, with which the log from `cursor` on may overlap. */
static void save_base(void)
{
    struct lsm_snapshot *snapshot;
    snprintf(base_dir, sizeof base_dir, "base%d", (int)++last_ts);
    OK(base_fs_mkdir(w.s.options.fs, base_dir, &err));
    OK(lsm_snapshot_open(w.s.store, NULL, 0, &snapshot, &err));
    OK(lsm_snapshot_save_store(snapshot, &(struct lsm_snapshot_target){.dir = base_dir}, &err));
    lsm_snapshot_close(snapshot);

    if (base)
        sim_fs_free(base);
    base = sim_fs_clone(w.s.fs, 1);
    base_buf_reset(&frames);
}

static int ship(struct lsm_log_cursor upto)
{
    do
        BASE_TRY(
            lsm_shipping_read(w.s.store, &cursor, upto.position, cursor.position, &frames, &err));
    while (cursor.position != upto.position);
    ck_assert_uint_eq(cursor.check, upto.check);
    return BASE_OK;
}

struct rows {
    size_t count[2];
    int value[2][KEY_COUNT]; /* 0 for an absent row */
};

static struct rows read_rows(struct store_tables *from)
{
    struct rows rows;
    for (size_t t = 0; t < 2; t++) {
        struct lsm_table *table = t ? from->other : from->table;
        rows.count[t] = store_count(from, table);
        for (size_t key = 0; key < KEY_COUNT; key++)
            rows.value[t][key] = atoi(store_get_from(from, table, key));
    }
    return rows;
}

static void check_restore(struct rows expected)
{
    struct store_tables copy;
    store_tables_init(&copy, 1);
    sim_fs_free(copy.s.fs);
    copy.s.fs = sim_fs_clone(base, 1);
    copy.s.options.fs = sim_fs_port(copy.s.fs);
    copy.s.options.dir = base_dir;
    store_tables_open(&copy);
    OK(lsm_shipping_apply(copy.s.store, base_buf_view(&frames), &err));

    const struct rows restored = read_rows(&copy);
    for (size_t t = 0; t < 2; t++) {
        ck_assert_uint_eq(restored.count[t], expected.count[t]);
        for (size_t key = 0; key < KEY_COUNT; key++)
            ck_assert_int_eq(restored.value[t][key], expected.value[t][key]);
    }
    store_tables_close(&copy, UINT64_MAX);
    store_tables_fini(&copy);
}

/* Checks a point, which must not include the write that follows its mark. */
static void check_point(void)
{
    const struct lsm_log_cursor upto = mark();
    const struct rows expected = read_rows(&w);
    put_rows(1);
    OK(ship(upto));
    check_restore(expected);
}

/* Checks that the cursor is rejected, and begins a new backup. */
static void check_stale(void)
{
    ck_assert_int_eq(ship(mark()), BASE_E_STALE);
    cursor = mark();
    save_base();
}

/* The model. */

static uint64_t choose(uint64_t count)
{
    return base_random_u64(&w.s.random.base) % count;
}

static int write_group(size_t count, uint64_t key_count)
{
    static const enum lsm_durability levels[] = {LSM_DURABLE_MEMORY, LSM_DURABLE_LOG,
                                                 LSM_DURABLE_SYNCED};
    struct base_buf group = {.len_max = SIZE_MAX};
    for (size_t i = 0; i < count; i++) {
        const char *value = make_value();
        const struct base_uuid table = choose(2) ? STORE_T1 : STORE_T2;
        const uint64_t key = choose(key_count);
        store_mutation(&group, table, key, last_ts, choose(5) ? value : NULL);
    }

    const int rc = lsm_write(w.s.store, base_buf_view(&group), count, levels[choose(3)],
                             UINT64_C(10000000000), &err);
    base_buf_fini(&group);
    return rc;
}

static void recreate_table(void)
{
    const struct lsm_table_desc desc = store_table(STORE_T2);
    OK(lsm_table_drop(w.s.store, w.other, &err));
    OK(lsm_table_open(w.s.store, &desc, &w.other, &err));
}

static void crash_while_writing(void)
{
    sim_fs_cut_power(w.s.fs, SIM_FS_CHANGING, choose(30));
    while (!sim_fs_is_off(w.s.fs))
        (void)!write_group(1 + choose(6), KEY_COUNT);
    crash(choose(2));
}

static void take_step(void)
{
    const uint64_t step = choose(32);
    if (step == 0) {
        OK(lsm_table_truncate(choose(2) ? w.table : w.other, &err));
    } else if (step == 1) {
        recreate_table();
    } else if (step <= 4) {
        OK(lsm_flush(w.s.store, choose(3) ? NULL : w.table, NULL, &err));
    } else if (step == 5) {
        OK(lsm_compact(w.s.store, NULL, NULL, &err));
    } else if (step == 6) {
        store_tables_close(&w, choose(2) ? 0 : UINT64_MAX);
        store_tables_open(&w);
    } else if (step == 7) {
        crash(choose(2));
    } else if (step == 8) {
        crash_while_writing();
    } else if (step == 9) {
        save_base();
    } else if (step <= 11) {
        ck_assert(lsm_shipping_expire(w.s.store, 1000));
    } else if (step <= 13) {
        check_point();
    } else if (step == 14 && choose(4) == 0) {
        OK(lsm_shipping_stop(w.s.store, &err));
        put_rows(choose(2));
        check_stale();
    } else {
        OK(write_group(1 + choose(step == 15 ? 40 : 4), KEY_COUNT));
    }
}

TEST_GROUP(.timeout_s = 120);

/* The log stays within its limits, so only lsm_shipping_stop() justifies STALE. */
TEST_LOOP(test_snapshot_and_log_equal_the_store, 0, 24)
{
    open_world((uint64_t)_i, 1 << 20);
    save_base();
    for (int i = 0; i < 200; i++)
        take_step();
    check_point();
    close_world();
}

TEST(test_groups_may_exceed_a_frame)
{
    open_world(1, 16 << 20);
    save_base();
    OK(write_group(12000, 20000));
    OK(write_group(1, KEY_COUNT));
    check_point();

    ck_assert_uint_gt(base_get_le32(frames.data), 2 << 20);
    ck_assert_uint_gt(frames.len, 8 + base_get_le32(frames.data + 4)); /* a second frame */
    close_world();
}

/* Faults. */

TEST_LOOP(test_base_has_no_write_that_a_power_cut_undoes, 0, 4)
{
    open_world((uint64_t)_i, LOG_SIZE);
    put_rows(8);
    save_base();
    crash(true);
    check_point();
    close_world();
}

/* A power cut can leave a recycled segment under its old name, with its new header. */
TEST(test_invalid_segment_does_not_cost_the_later_ones)
{
    open_world(1, LOG_SIZE);
    save_base();
    fill_log(2 * SEGMENT_SIZE);
    check_point();
    fill_log(4 * SEGMENT_SIZE);

    ck_assert(sim_fs_flip(w.s.fs, "store/commitlog/0000000001.log", 16, 1));
    crash(false);
    check_point();
    close_world();
}

TEST(test_failed_truncation_is_not_shipped)
{
    bool has_failed = true;
    for (uint64_t step = 0; has_failed; step++) {
        open_world(step, LOG_SIZE);
        fill_log(SEGMENT_SIZE);
        save_base();
        sim_fs_fail(w.s.fs, SIM_FS_WRITE, step, 1, BASE_E_NOSPACE);
        (void)!lsm_table_truncate(w.table, &err);
        has_failed = sim_fs_clear_faults(w.s.fs) > 0;

        if (!has_failed || ship(mark()) != BASE_E_STALE)
            check_point();
        close_world();
    }
}

TEST(test_failed_read_keeps_the_cursor)
{
    struct base_buf small = {.len_max = 16};
    open_world(1, LOG_SIZE);
    save_base();
    put_rows(3);
    ck_assert_int_eq(lsm_shipping_read(w.s.store, &cursor, mark().position, 1, &small, &err),
                     BASE_E_LIMIT);
    check_point();
    base_buf_fini(&small);
    close_world();
}

/* _i selects whether the cursor is in the last segment of the old disk, or in a later one. */
TEST_LOOP(test_rolled_back_disk_rejects_the_cursor, 0, 2)
{
    open_world(1, LOG_SIZE);
    struct sim_fs *old = sim_fs_clone(w.s.fs, 2);
    if (_i)
        crash(false);
    put_rows(2);
    OK(ship(mark()));

    store_tables_close(&w, UINT64_MAX);
    sim_fs_free(w.s.fs);
    w.s.options.fs = sim_fs_port(w.s.fs = old);
    store_tables_open(&w);
    put_rows(2);
    if (_i)
        ck_assert_uint_eq(mark().position, cursor.position);
    check_stale();
    close_world();
}

/* Retention. */

TEST(test_expiry_frees_what_was_read_and_stops_without_a_reader)
{
    open_world(1, LOG_SIZE);
    save_base();
    fill_log(LOG_SIZE);
    ck_assert(lsm_shipping_expire(w.s.store, 2));
    check_point();
    ck_assert(lsm_shipping_expire(w.s.store, 2));
    ck_assert_uint_gt(get_retained_bytes(), 0); /* the reader may not have stored it yet */
    check_point();
    ck_assert(lsm_shipping_expire(w.s.store, 2));
    ck_assert_uint_eq(get_retained_bytes(), 0);

    fill_log(LOG_SIZE);
    ck_assert(lsm_shipping_expire(w.s.store, 2));
    ck_assert(!lsm_shipping_expire(w.s.store, 2));
    ck_assert_uint_eq(get_retained_bytes(), 0);
    crash(true);
    ck_assert(!lsm_shipping_expire(w.s.store, 2));
    check_stale();
    close_world();
}

/* _i selects the limit: four times the log's size, or a quarter of the disk. */
TEST_LOOP(test_retention_is_limited, 0, 2)
{
    enum { LIMIT = 4 * LOG_SIZE };
    open_world(1, _i ? 16 << 20 : LOG_SIZE);
    if (_i)
        sim_fs_set_capacity(w.s.fs, 4 * LIMIT);
    save_base();
    fill_log(LIMIT / 3);
    check_point();

    fill_log(LIMIT);
    ck_assert_uint_le(get_retained_bytes(), LIMIT);
    check_stale();
    check_point();
    close_world();
}

/* Malformed frames. */

/* Applies a frame that overstates the size of its changes by `size_error`. */
static int apply_changes(struct base_slice changes, uint32_t size_error)
{
    base_buf_reset(&frames);
    OK(base_buf_put_le64(&frames, (uint32_t)changes.len + size_error));
    OK(base_compress(BASE_COMPRESS_ZSTD, 1, changes, &frames));
    base_put_le32(frames.data + 4, (uint32_t)frames.len - 8);
    return lsm_shipping_apply(w.s.store, base_buf_view(&frames), &err);
}

TEST(test_malformed_frames_are_rejected)
{
    static const uint8_t kinds[] = {LSM_RECORD_GROUP, LSM_RECORD_TRUNCATE, LSM_RECORD_CANCEL, 99};
    static const uint32_t size_errors[] = {1, UINT32_MAX, 1u << 30};
    struct base_buf mutation = {.len_max = SIZE_MAX}, changes = {.len_max = SIZE_MAX};
    open_world(1, LOG_SIZE);
    store_mutation(&mutation, STORE_T1, 1, 1, "value");
    base_buf_add_varint(&changes, LSM_RECORD_GROUP);
    base_buf_add_bytes(&changes, base_buf_view(&mutation));

    for (size_t i = 0; i < BASE_COUNT(kinds); i++) {
        const uint8_t change[] = {kinds[i], 1, 0};
        ck_assert_int_eq(apply_changes(base_slice(change, sizeof change), 0), BASE_E_CORRUPT);
    }
    for (size_t i = 0; i < BASE_COUNT(size_errors); i++)
        ck_assert_int_eq(apply_changes(base_buf_view(&changes), size_errors[i]), BASE_E_CORRUPT);
    for (size_t len = 0; len < changes.len; len++)
        ck_assert_int_eq(apply_changes(base_slice(changes.data, len), 0), BASE_E_CORRUPT);
    ck_assert_uint_eq(store_count(&w, w.table), 0);

    OK(apply_changes(base_buf_view(&changes), 0));
    ck_assert_str_eq(store_get(&w, 1), "value");
    for (size_t len = 1; len < frames.len; len++)
        ck_assert_int_eq(lsm_shipping_apply(w.s.store, base_slice(frames.data, len), &err),
                         BASE_E_CORRUPT);

    /* A flipped bit may yield another valid mutation. */
    for (size_t bit = 0; bit < 8 * changes.len; bit++) {
        changes.data[bit / 8] ^= (uint8_t)(1 << bit % 8);
        const int rc = apply_changes(base_buf_view(&changes), 0);
        ck_assert_msg(rc == BASE_OK || rc == BASE_E_CORRUPT, "%s", err.text);
        changes.data[bit / 8] ^= (uint8_t)(1 << bit % 8);
    }

    base_buf_fini(&mutation);
    base_buf_fini(&changes);
    close_world();
}
