/* Runs random writes, loads, truncations and trims against a table that captures changes, under
 * power losses, process kills, I/O errors and a full disk. A consumer follows the feed meanwhile.
 *
 * Every write has a key of its own. The test checks that:
 *  - the table that the consumer builds equals the real one, so it saw nothing that a crash undid;
 *  - the consumer sees each acknowledged write once and in order, unless a crash may have lost it;
 *  - a change keeps its position;
 *  - a gap is reported as an error, and occurs only where lsm/cdc/README.md allows one. */
#include "tests/lib/ck.h"
#include "tests/lib/scale.h"
#include "tests/unit/lsm/cdc/changes_lib.h"

enum { SEEDS = 240, STEPS = 400, KEYS_PER_STEP_MAX = 12, KEYS_MAX = STEPS * KEYS_PER_STEP_MAX };

struct write {
    uint64_t step, truncated_epoch;
    uint64_t position; /* in the feed, or 0 if the consumer has not seen it */
    bool is_copy;
    bool has_failed;  /* it may still take effect, at any time */
    bool is_expected; /* it was acknowledged, and no crash can have lost it */
    bool is_synced;
};

struct model {
    struct changes_world w;
    struct rng rng;
    uint64_t seed, step;
    struct write writes[KEYS_MAX];
    uint64_t key_count;
    bool may_have_gap;
    /* The consumer: */
    struct base_uuid log_id;
    uint64_t position, last_step, truncated_epoch, definition;
    uint64_t trimmed;    /* the floor that the last successful trim has set */
    uint64_t first_key;  /* the keys before it may have been lost in a gap */
    bool has_recent_gap; /* since the last comparison */
};

#define EXPECT(m, condition)                                                                       \
    ck_assert_msg(condition, "seed %d, step %d: %s (%s)", (int)(m)->seed, (int)(m)->step,          \
                  #condition, (m)->w.t.s.err.text)

/* The consumer. */

static int consume_change(void *ctx, const struct lsm_change *change)
{
    struct model *m = ctx;
    EXPECT(m, change->position > m->position);
    m->position = change->position;
    if (change->kind == LSM_CHANGE_TRUNCATE)
        EXPECT(m, change->epoch > m->truncated_epoch && change->epoch == change->truncated_epoch);
    else
        EXPECT(m, change->truncated_epoch == m->truncated_epoch || m->has_recent_gap);
    m->truncated_epoch = change->truncated_epoch;
    if (change->kind == LSM_CHANGE_SCHEMA) {
        const uint64_t previous = m->definition;
        memcpy(&m->definition, change->bytes.data, sizeof m->definition);
        EXPECT(m, m->definition > previous);
    } else if (change->kind == LSM_CHANGE_MUTATION) {
        const uint64_t key = changes_get_key(change);
        EXPECT(m, key < m->key_count);
        struct write *write = &m->writes[key];
        EXPECT(m, !write->position && !write->is_copy);
        EXPECT(m, write->step >= m->last_step || write->has_failed);
        EXPECT(m, write->truncated_epoch == change->truncated_epoch);
        write->position = change->position;
        m->last_step = write->has_failed ? m->last_step : write->step;
    }
    return BASE_OK;
}

/* Reads the feed to its end, and returns the first error. */
static int follow_feed(struct model *m, struct lsm_change_log *log)
{
    struct store_world *s = &m->w.t.s;
    int rc = changes_get_log(&m->w, log);
    if (rc != BASE_OK)
        return rc;
    EXPECT(m, base_uuid_equal(log->id, m->log_id));
    EXPECT(m, log->end >= m->position && log->floor >= m->trimmed);
    while (rc == BASE_OK && m->position < log->end) {
        const struct lsm_changes_at at = {STORE_T1, log->id, m->position};
        rc = lsm_changes_read(s->store, &at, rng_below(&m->rng, 4000), consume_change, m, &s->err);
        EXPECT(m, rc != BASE_E_CORRUPT && (rc == BASE_E_STALE) == (at.position < log->floor));
        if (rc == BASE_E_STALE) {
            EXPECT(m, m->may_have_gap);
            m->position = log->floor;
            m->first_key = m->key_count;
            m->has_recent_gap = true;
            rc = BASE_OK;
        }
    }
    return rc;
}

static void consume_and_trim(struct model *m)
{
    struct lsm_change_log log;
    if (follow_feed(m, &log) != BASE_OK || m->key_count == 0 || rng_chance(&m->rng, 50))
        return;
    const uint64_t earlier = m->writes[rng_below(&m->rng, m->key_count)].position;
    const struct lsm_changes_at at = {STORE_T1, log.id,
                                      rng_chance(&m->rng, 50) ? m->position : earlier};
    if (lsm_changes_trim(m->w.t.s.store, &at, 1000000, NULL) == BASE_OK && at.position > m->trimmed)
        m->trimmed = at.position;
}

static int check_position(void *ctx, const struct lsm_change *change)
{
    struct model *m = ctx;
    if (change->kind == LSM_CHANGE_MUTATION)
        EXPECT(m, m->writes[changes_get_key(change)].position == change->position);
    return BASE_OK;
}

/* Compares the feed with the table. No fault may be set. */
static void compare_with_table(struct model *m)
{
    struct store_world *s = &m->w.t.s;
    struct lsm_change_log log;
    EXPECT(m, follow_feed(m, &log) == BASE_OK);
    EXPECT(m, m->has_recent_gap ||
                  (m->truncated_epoch == m->w.truncated_epoch && m->definition == m->w.definition));
    m->truncated_epoch = m->w.truncated_epoch;
    m->definition = m->w.definition;
    m->has_recent_gap = false;
    for (uint64_t key = 0; key < m->key_count; key++) {
        const struct write *write = &m->writes[key];
        if (write->is_copy || (key < m->first_key && !write->position))
            continue;
        EXPECT(m, write->position || !write->is_expected);
        if (write->truncated_epoch == m->truncated_epoch)
            EXPECT(m, (*store_get(&m->w.t, key) != 0) == (write->position != 0));
    }
    const struct lsm_changes_at at = {STORE_T1, log.id, log.floor};
    EXPECT(m, lsm_changes_read(s->store, &at, SIZE_MAX, check_position, m, &s->err) == BASE_OK);
    EXPECT(m, m->w.options.blocks_writes || log.size_bytes <= m->w.options.size_max);
}

/* The writer. */

/* Records the next `count` keys as written in this step. */
static void add_writes(struct model *m, uint64_t count, struct write write)
{
    write.step = m->step;
    write.has_failed = !write.is_expected;
    write.truncated_epoch = m->w.truncated_epoch;
    while (count-- > 0)
        m->writes[m->key_count++] = write;
}

static void write_group(struct model *m)
{
    static const enum lsm_durability levels[] = {LSM_DURABLE_MEMORY, LSM_DURABLE_LOG,
                                                 LSM_DURABLE_LOG, LSM_DURABLE_SYNCED};
    struct store_world *s = &m->w.t.s;
    const enum lsm_durability durability = levels[rng_below(&m->rng, BASE_COUNT(levels))];
    const uint64_t count = rng_below(&m->rng, 4);
    const bool is_copy = rng_one_in(&m->rng, 10), has_other = !count || rng_chance(&m->rng, 30);
    char value[1500] = {0};
    struct base_buf group;
    memset(value, 'v', 1 + rng_skewed(&m->rng, sizeof value - 2));
    base_buf_init(&group, 1 << 20);
    if (has_other)
        store_mutation(&group, STORE_T2, m->step, 1, value);
    for (uint64_t i = 0; i < count; i++)
        store_mutation(&group, STORE_T1, m->key_count + i, 1, value);
    const int rc = (is_copy ? lsm_write_copy_at : lsm_write_at)(
        s->store, UINT64_MAX, base_buf_view(&group), count + has_other, durability, 1000000, NULL);
    base_buf_fini(&group);
    add_writes(m, count,
               (struct write){.is_copy = is_copy,
                              .is_expected = rc == BASE_OK,
                              .is_synced = durability == LSM_DURABLE_SYNCED ||
                                           s->options.sync == LSM_SYNC_BATCH});
}

static void load_rows(struct model *m)
{
    const uint64_t count = 1 + rng_below(&m->rng, KEYS_PER_STEP_MAX);
    const bool is_committed = changes_load(&m->w, m->key_count, count) == BASE_OK;
    add_writes(m, count, (struct write){.is_expected = is_committed, .is_synced = true});
    m->may_have_gap |= m->w.t.s.err.code == BASE_E_IO && !sim_fs_is_off(m->w.t.s.fs);
    m->may_have_gap |= strstr(m->w.t.s.err.text, "after a restart") != NULL;
}

/* Faults. */

static void set_fault(struct model *m)
{
    struct sim_fs *fs = m->w.t.s.fs;
    const uint64_t at = rng_below(&m->rng, 40), times = 1 + rng_skewed(&m->rng, 30);
    const uint64_t kind = rng_below(&m->rng, 4);
    (void)sim_fs_clear_faults(fs);
    if (kind == 0)
        sim_fs_cut_power(fs, SIM_FS_CHANGING, at);
    else if (kind == 1)
        sim_fs_fail(fs, SIM_FS_CHANGING | SIM_FS_OPEN | SIM_FS_LIST, at, times, BASE_E_IO);
    else if (kind == 2)
        sim_fs_fail(fs, SIM_FS_CREATE | SIM_FS_WRITE | SIM_FS_MKDIR, at, times, BASE_E_NOSPACE);
    else
        sim_fs_set_capacity(fs, sim_fs_used_bytes(fs) + 256 * at);
    m->may_have_gap |= kind >= 2 && !m->w.options.blocks_writes;
}

static void clear_faults(struct model *m)
{
    (void)sim_fs_clear_faults(m->w.t.s.fs);
    sim_fs_set_capacity(m->w.t.s.fs, UINT64_MAX);
}

/* Crashes the store, sometimes again while it recovers, and opens it. */
static void restart(struct model *m)
{
    struct store_world *s = &m->w.t.s;
    for (uint64_t key = 0; key < m->key_count; key++)
        m->writes[key].is_expected &= m->writes[key].is_synced;
    store_tables_die(&m->w.t, sim_fs_is_off(s->fs) || rng_chance(&m->rng, 50));
    clear_faults(m);
    while (rng_chance(&m->rng, 40)) {
        set_fault(m);
        if (changes_try_open(&m->w) == BASE_OK) {
            store_tables_die(&m->w.t, true);
        } else {
            sim_fs_power_off(s->fs);
            sim_fs_crash(s->fs);
        }
        clear_faults(m);
    }
    EXPECT(m, changes_try_open(&m->w) == BASE_OK);
    if (rng_chance(&m->rng, 50))
        compare_with_table(m);
}

/* Removes the faults. Unless the commit log has stopped, the feed recovers without a restart. */
static void repair_disk(struct model *m)
{
    struct lsm_stats stats;
    clear_faults(m);
    lsm_get_stats(m->w.t.s.store, &stats);
    if (stats.stopped)
        restart(m);
    else
        compare_with_table(m);
}

static void run_step(struct model *m)
{
    struct store_world *s = &m->w.t.s;
    const uint64_t choice = rng_below(&m->rng, 100);
    if (choice < 60)
        write_group(m);
    else if (choice < 72)
        (void)sim_executor_run_for(&s->executor, 10, 50000000);
    else if (choice < 78)
        consume_and_trim(m);
    else if (choice < 81)
        load_rows(m);
    else if (choice < 83)
        (void)!lsm_flush(s->store, rng_chance(&m->rng, 50) ? m->w.t.table : m->w.t.other, NULL,
                         NULL);
    else if (choice < 85)
        changes_redefine(&m->w);
    else if (choice < 87)
        (void)changes_truncate(&m->w);
    else if (choice < 89)
        sim_clock_jump_wall(&s->clock, rng_between(&m->rng, -5000000, 5000000));
    else if (choice < 95)
        set_fault(m);
    else if (choice < 97)
        restart(m);
    else
        repair_disk(m);
    if (sim_fs_is_off(s->fs) || m->w.is_truncating)
        restart(m);
}

static void run_seed(struct model *m, uint64_t seed)
{
    struct lsm_change_log log;
    *m = (struct model){.rng = rng_seeded(seed), .seed = seed, .definition = 1};
    changes_init(&m->w, seed);
    m->w.t.s.options.sync = rng_one_in(&m->rng, 4) ? LSM_SYNC_BATCH : LSM_SYNC_PERIODIC;
    m->w.t.s.options.commitlog_segment_size = 1 << 14;
    m->w.t.s.options.commitlog_total_size = 1 << 16;
    m->w.options.blocks_writes = rng_chance(&m->rng, 70);
    m->w.options.size_max = rng_chance(&m->rng, 50) ? 16 << 10 : 1 << 20;
    m->may_have_gap = !m->w.options.blocks_writes && m->w.options.size_max < 1 << 20;
    m->w.captures_changes = false;
    changes_open(&m->w);
    changes_set_capture(&m->w, true);
    m->definition = m->w.definition;
    EXPECT(m, changes_get_log(&m->w, &log) == BASE_OK);
    m->log_id = log.id;
    for (m->step = 0; m->step < STEPS; m->step++)
        run_step(m);
    repair_disk(m);
    restart(m);
    compare_with_table(m);
    changes_fini(&m->w);
}

TEST_GROUP(.timeout_s = 600);

TEST(test_feed_equals_table)
{
    static struct model model;
    /* These found a damaged state file, and a refused write that a replay did not capture. */
    static const uint64_t regressions[] = {394, 3089};
    for (size_t i = 0; i < BASE_COUNT(regressions); i++)
        run_seed(&model, regressions[i]);
    for (uint64_t seed = test_seed(1); test_has_seed(seed, SEEDS); seed++)
        run_seed(&model, seed);
}
