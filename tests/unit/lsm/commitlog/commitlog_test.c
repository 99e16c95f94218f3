/* Tests the commit log. A torn tail must not prevent the store from opening. Corruption of synced
 * data must not be mistaken for a torn tail, which would silently lose acknowledged writes. Old
 * records in a recycled segment must not be replayed. */
#include <math.h>
#include <pthread.h>
#include <semaphore.h>
#include <stdio.h>
#include <unistd.h>

#include "base/fs.h"
#include "lsm/commitlog/commitlog.h"
#include "lsm/core/record.h"
#include "tests/lib/ck.h"
#include "tests/lib/sim_fs.h"
#include "tests/lib/sim_random.h"

static struct sim_random sim_random;

static struct lsmi_log_config config_of(struct sim_fs *fs, uint64_t low)
{
    return (struct lsmi_log_config){.fs = sim_fs_port(fs),
                                    .random = &sim_random.base,
                                    .dir = "log",
                                    .segment_size = 4096,
                                    .low = low};
}

/* Creates the log directory durably, as the store does before it opens the log. */
static struct sim_fs *fs_new(uint64_t seed)
{
    struct base_err err;
    struct sim_fs *fs = sim_fs_new(seed);
    ck_ok(base_fs_mkdir(sim_fs_port(fs), "log", &err), err);
    ck_ok(base_fs_sync_dir(sim_fs_port(fs), ".", &err), err);
    return fs;
}

struct seen {
    uint64_t count, first, last; /* groups are numbered from 0 in their first 8 bytes */
    uint64_t position_last;
};

static int see(void *ctx, uint64_t position, struct base_slice group, struct base_err *err)
{
    (void)err;
    struct seen *seen = ctx;
    uint64_t n = base_get_le64(group.data);
    for (size_t i = 8; i < group.len; i++)
        ck_assert_uint_eq(group.data[i], (uint8_t)(n + i));
    if (seen->count++ == 0)
        seen->first = n;
    else
        ck_assert_uint_eq(n, seen->last + 1); /* no gap, no repeat */
    ck_assert_uint_gt(position, seen->position_last);
    seen->last = n;
    seen->position_last = position;
    return BASE_OK;
}

static int open_log(struct sim_fs *fs, uint64_t low, struct lsmi_log **log, struct seen *seen,
                    struct base_err *err)
{
    *seen = (struct seen){0};
    struct lsmi_log_config config = config_of(fs, low);
    int rc = lsmi_log_open(&config, log, err);
    if (rc != BASE_OK)
        return rc;
    struct lsmi_log_sink sink = {.apply = see, .ctx = seen};
    rc = lsmi_log_replay(*log, &sink, err);
    if (rc != BASE_OK) {
        (void)!lsmi_log_close(*log, NULL);
        *log = NULL;
    }
    return rc;
}

static int append(struct lsmi_log *log, uint64_t n, size_t len, uint64_t *position,
                  struct base_err *err)
{
    uint8_t group[8192];
    base_put_le64(group, n);
    for (size_t i = 8; i < len; i++)
        group[i] = (uint8_t)(n + i);
    return lsmi_log_append(log, base_slice(group, len), 1, position, err);
}

static size_t len_of(uint64_t n)
{
    return n % 50 == 49 ? 6000 : 8 + n * 37 % 300; /* some larger than a segment */
}

TEST_GROUP(.timeout_s = 120);

TEST(test_record)
{
    uint8_t bytes[128] = {0};
    struct lsm_record record;
    memcpy(bytes + LSMI_RECORD_HEADER, "payload", 7);
    lsmi_record_seal(bytes, 7, LSM_RECORD_GROUP, 3, 99, 1234, 512);
    ck_assert_uint_eq(lsmi_record_decode(base_slice(bytes, sizeof bytes), 1234, 512, &record), 40);
    ck_assert(base_slice_equal(record.payload, BASE_SLICE_LIT("payload")));
    ck_assert(record.kind == LSM_RECORD_GROUP && record.count == 3 && record.synced == 99);
    /* The seed of another file is rejected. */
    ck_assert_uint_eq(lsmi_record_decode(base_slice(bytes, sizeof bytes), 1235, 512, &record), 0);
    /* Another offset is rejected. */
    ck_assert_uint_eq(lsmi_record_decode(base_slice(bytes, sizeof bytes), 1234, 520, &record), 0);
    ck_assert_uint_eq(lsmi_record_decode(base_slice(bytes, 39), 1234, 512, &record), 0);
    for (size_t bit = 0; bit < 8 * (LSMI_RECORD_HEADER + 7); bit++) {
        bytes[bit / 8] ^= (uint8_t)(1u << bit % 8);
        ck_assert_uint_eq(lsmi_record_decode(base_slice(bytes, sizeof bytes), 1234, 512, &record),
                          0);
        bytes[bit / 8] ^= (uint8_t)(1u << bit % 8);
    }
}

/* Opens the log as a node does, which knows where its last successful close left it. */
static struct lsmi_log *reopen(struct sim_fs *fs, uint64_t low, uint64_t known_end)
{
    struct base_err err;
    struct lsmi_log *log;
    struct seen seen = {0};
    const struct lsmi_log_config config = config_of(fs, low);
    ck_ok(lsmi_log_open(&config, &log, &err), err);
    lsmi_log_expect_end(log, known_end);
    ck_ok(lsmi_log_replay(log, &(struct lsmi_log_sink){.apply = see, .ctx = &seen}, &err), err);
    return log;
}

/* All groups have been flushed, so nothing but the END record depends on the close's last sync. */
TEST_LOOP(test_end_record_after_a_close, 0, 64)
{
    const bool does_sync_fail = _i > 0;
    struct base_err err;
    struct sim_fs *fs = fs_new((uint64_t)_i);
    struct lsmi_log *log = reopen(fs, 0, 0);
    uint64_t position;

    ck_ok(append(log, 0, 1000, &position, &err), err);
    ck_ok(lsmi_log_sync(log, UINT64_MAX, &err), err);
    const uint64_t end = lsmi_log_get_end(log);
    sim_fs_fail(fs, SIM_FS_SYNC, 0, does_sync_fail, BASE_E_IO);
    ck_assert_int_eq(lsmi_log_close(log, &err), does_sync_fail ? BASE_E_IO : BASE_OK);
    sim_fs_clear_faults(fs);

    /* A start after a successful close changes no file. */
    const uint64_t changes = sim_fs_count(fs, SIM_FS_CHANGING);
    log = reopen(fs, end, does_sync_fail ? 0 : end);
    ck_assert(does_sync_fail || sim_fs_count(fs, SIM_FS_CHANGING) == changes);

    /* The next record reports the END as synced, so the END must survive a power cut. */
    ck_ok(append(log, 1, 8, &position, &err), err);
    ck_ok(lsmi_log_sync(log, UINT64_MAX, &err), err);
    sim_fs_crash(fs);
    (void)!lsmi_log_close(log, NULL);

    struct seen seen;
    ck_ok(open_log(fs, end, &log, &seen, &err), err);
    ck_assert_uint_eq(seen.last, 1);
    ck_ok(lsmi_log_close(log, &err), err);
    sim_fs_free(fs);
}

TEST(test_unknown_record_kinds)
{
    /* Replaces the segment's END record with a record of an unknown kind. */
    static const struct {
        uint32_t kind;
        const char *refused;
    } cases[] = {{LSM_RECORD_REQUIRES_FEATURE - 1, NULL},
                 {LSM_RECORD_REQUIRES_FEATURE, "requires wishes; upgrade"}};
    for (size_t i = 0; i < BASE_COUNT(cases); i++) {
        struct base_err err;
        struct sim_fs *fs = fs_new(12);
        struct lsmi_log *log;
        struct seen seen;
        uint64_t position;
        uint8_t record[48] = {0};
        ck_ok(open_log(fs, 0, &log, &seen, &err), err);
        ck_ok(append(log, 0, 200, &position, &err), err);
        ck_ok(lsmi_log_close(log, &err), err);
        struct base_slice bytes = sim_fs_bytes(fs, "log/0000000001.log");
        uint64_t at = bytes.len - LSMI_RECORD_HEADER, id = 1,
                 seed = base_checksum_seeded(&id, sizeof id, base_get_le64(bytes.data + 24));
        memcpy(record + LSMI_RECORD_HEADER, "\x06wishes", 7);
        lsmi_record_seal(record, 7, cases[i].kind, 1, 0, seed, at);
        struct base_file *file;
        ck_ok(base_fs_open(sim_fs_port(fs), "log/0000000001.log", BASE_OPEN_WRITE, &file, &err),
              err);
        ck_ok(base_file_write(file, at, record, lsmi_record_size(7), &err), err);
        base_file_close(file);
        if (cases[i].refused) {
            ck_fails(open_log(fs, 0, &log, &seen, &err), BASE_E_VERSION, err);
            ck_assert_msg(strstr(err.text, "0000000001.log") && strstr(err.text, cases[i].refused),
                          "%s", err.text);
        } else {
            ck_ok(open_log(fs, 0, &log, &seen, &err), err);
            ck_ok(lsmi_log_close(log, &err), err);
        }
        ck_assert_uint_eq(seen.count, cases[i].refused ? 0 : 1);
        sim_fs_free(fs);
    }
}

TEST(test_append_replay)
{
    struct base_err err;
    struct sim_fs *fs = fs_new(1);
    struct lsmi_log *log;
    struct seen seen;
    uint64_t n = 0, position;
    for (int life = 0; life < 6; life++) {
        ck_ok(open_log(fs, 0, &log, &seen, &err), err);
        ck_assert_uint_eq(seen.count, n);
        for (int i = 0; i < 100; i++, n++) {
            ck_ok(append(log, n, len_of(n), &position, &err), err);
            if (i % 7 == 0)
                ck_ok(lsmi_log_sync(log, position + 1, &err), err);
            if (lsmi_log_wants_spare(log))
                lsmi_log_prepare_spare(log);
        }
        if (life % 2) {
            ck_ok(lsmi_log_close(log, &err), err);
        } else {
            sim_fs_kill(fs);
            (void)!lsmi_log_close(log, NULL);
        }
    }
    sim_fs_free(fs);
}

/* Discarded segments are recycled, and their old records are never replayed. */
TEST(test_recycle)
{
    struct base_err err;
    struct sim_fs *fs = fs_new(2);
    struct lsmi_log *log;
    struct seen seen;
    uint64_t position = 0, low = 0;
    ck_ok(open_log(fs, 0, &log, &seen, &err), err);
    for (uint64_t n = 0; n < 2000; n++) {
        ck_ok(append(log, n, 100, &position, &err), err);
        if (n % 10 == 0)
            ck_ok(lsmi_log_sync(log, UINT64_MAX, &err), err);
        if (n % 100 == 60) {
            low = position;
            lsmi_log_discard(log, low);
        }
        if (lsmi_log_wants_spare(log))
            lsmi_log_prepare_spare(log);
    }
    struct lsmi_log_stats stats;
    lsmi_log_get_stats(log, &stats);
    ck_assert_uint_le(stats.segment_count, 5);
    sim_fs_power_off(fs);
    (void)!lsmi_log_close(log, NULL);
    sim_fs_crash(fs);
    for (uint64_t within = 0; within < 2; within++) { /* 0.2.0 stored an offset inside the record */
        ck_ok(open_log(fs, low + within, &log, &seen, &err), err);
        ck_assert_uint_eq(seen.first, 1960);
        ck_assert_uint_ge(seen.last, 1990);
        ck_ok(lsmi_log_close(log, &err), err);
    }
    sim_fs_free(fs);
}

TEST(test_cancel)
{
    struct base_err err;
    struct sim_fs *fs = fs_new(3);
    struct lsmi_log *log;
    struct seen seen;
    uint64_t position;
    ck_ok(open_log(fs, 0, &log, &seen, &err), err);
    ck_ok(append(log, 0, 50, &position, &err), err);
    ck_ok(append(log, 77, 50, &position, &err), err);
    ck_ok(lsmi_log_cancel(log, position, &err), err);
    ck_ok(append(log, 1, 50, &position, &err), err);
    ck_ok(lsmi_log_close(log, &err), err);
    ck_ok(open_log(fs, 0, &log, &seen, &err), err);
    ck_assert_uint_eq(seen.count, 2);
    ck_ok(lsmi_log_close(log, &err), err);
    sim_fs_free(fs);
}

/* Cuts the power at each disk modification. Replay must yield a prefix that includes every synced
 * group, and the log must accept new writes. */
TEST(test_power)
{
    struct base_err err;
    for (uint64_t cut = 0;; cut++) {
        struct sim_fs *fs = fs_new(cut);
        struct lsmi_log *log;
        struct seen seen;
        uint64_t position, synced = 0, n = 0;
        int rc = open_log(fs, 0, &log, &seen, &err);
        ck_assert_int_eq(rc, BASE_OK);
        sim_fs_cut_power(fs, SIM_FS_CHANGING, cut);
        for (; n < 70 && rc == BASE_OK; n++) {
            rc = append(log, n, len_of(n), &position, &err);
            if (rc == BASE_OK && n % 5 == 0 &&
                (rc = lsmi_log_sync(log, UINT64_MAX, &err)) == BASE_OK)
                synced = n + 1;
        }
        bool done = !sim_fs_is_off(fs);
        sim_fs_power_off(fs);
        (void)!lsmi_log_close(log, NULL);
        sim_fs_crash(fs);
        for (int again = 0; again < 2; again++) {
            ck_ok(open_log(fs, 0, &log, &seen, &err), err);
            ck_assert_msg(seen.count >= synced && seen.count <= n + (uint64_t)again,
                          "cut %d: %d of %d synced, %d written", (int)cut, (int)seen.count,
                          (int)synced, (int)n);
            ck_ok(append(log, seen.count, 500, &position, &err), err);
            ck_ok(lsmi_log_sync(log, UINT64_MAX, &err), err);
            synced = n = seen.count + 1;
            sim_fs_kill(fs);
            (void)!lsmi_log_close(log, NULL);
        }
        sim_fs_free(fs);
        if (done)
            break;
    }
}

/* A process dies before it has synced its END record. The next one writes records that report the
 * END as synced, so it must make that true. */
TEST(test_unsynced_end)
{
    for (uint64_t seed = 1; seed <= 20; seed++) {
        struct base_err err;
        struct sim_fs *fs = fs_new(seed);
        struct lsmi_log *log;
        struct seen seen;
        uint64_t position;
        for (uint64_t n = 0; n < 2; n++) {
            ck_ok(open_log(fs, 0, &log, &seen, &err), err);
            ck_ok(append(log, n, 100, &position, &err), err);
            ck_ok(lsmi_log_sync(log, UINT64_MAX, &err), err);
            sim_fs_fail(fs, SIM_FS_SYNC, 0, UINT32_MAX, BASE_E_IO);
            (void)!lsmi_log_close(log, NULL);
            ck_assert_uint_gt(sim_fs_clear_faults(fs), 0);
        }
        sim_fs_power_off(fs);
        sim_fs_crash(fs);
        ck_ok(open_log(fs, 0, &log, &seen, &err), err);
        ck_assert_uint_eq(seen.count, 2);
        ck_ok(lsmi_log_close(log, &err), err);
        sim_fs_free(fs);
    }
}

/* A process dies while it creates a segment. The position after the next start must not depend on
 * that segment, because a power loss may still remove it. */
TEST(test_unfinished_segment)
{
    for (uint64_t seed = 1; seed <= 20; seed++) {
        struct base_err err;
        struct sim_fs *fs = fs_new(seed);
        struct lsmi_log *log;
        struct seen seen;
        uint64_t position;
        ck_ok(open_log(fs, 0, &log, &seen, &err), err);
        sim_fs_fail(fs, SIM_FS_SYNC_DIR | SIM_FS_REMOVE, 0, UINT32_MAX, BASE_E_IO);
        ck_fails(append(log, 0, 100, &position, &err), BASE_E_IO, err);
        (void)!lsmi_log_close(log, NULL);
        sim_fs_clear_faults(fs);
        ck_ok(open_log(fs, 0, &log, &seen, &err), err);
        const uint64_t promised = lsmi_log_position(log);
        sim_fs_power_off(fs);
        (void)!lsmi_log_close(log, NULL);
        sim_fs_crash(fs);
        ck_ok(open_log(fs, 0, &log, &seen, &err), err);
        ck_assert_uint_ge(lsmi_log_position(log), promised);
        ck_ok(lsmi_log_close(log, &err), err);
        sim_fs_free(fs);
    }
}

/* A flipped bit in synced data must either cause an error that names the file, or be harmless
 * because no record covers it. */
TEST(test_flip)
{
    struct base_err err;
    struct sim_fs *whole = fs_new(4);
    struct lsmi_log *log;
    struct seen seen;
    uint64_t position;
    enum { GROUPS = 40 };
    ck_ok(open_log(whole, 0, &log, &seen, &err), err);
    for (uint64_t n = 0; n < GROUPS; n++)
        ck_ok(append(log, n, 8 + n * 11 % 300, &position, &err), err);
    ck_ok(lsmi_log_sync(log, UINT64_MAX, &err), err);
    sim_fs_kill(whole);
    (void)!lsmi_log_close(log, NULL);
    char path[64];
    size_t refused = 0;
    for (unsigned segment = 1; segment <= 2; segment++) {
        snprintf(path, sizeof path, "log/%010u.log", segment);
        size_t size = sim_fs_bytes(whole, path).len;
        ck_assert_uint_gt(size, 0);
        for (size_t at = 0; at < size; at += at < 600 ? 1 : 13) {
            struct sim_fs *fs = sim_fs_clone(whole, at);
            ck_assert(sim_fs_flip(fs, path, at, (unsigned)(at % 8)));
            int rc = open_log(fs, 0, &log, &seen, &err);
            if (rc == BASE_OK) {
                ck_assert_uint_eq(seen.count, GROUPS);
                (void)!lsmi_log_close(log, NULL);
            } else {
                ck_assert_msg(rc == BASE_E_CORRUPT || rc == BASE_E_VERSION, "%s at %zu: %s", path,
                              at, err.text);
                ck_assert_ptr_nonnull(strstr(err.text, path));
                refused++;
            }
            sim_fs_free(fs);
        }
    }
    ck_assert_uint_gt(refused, 200);
    sim_fs_free(whole);
}

TEST(test_missing_segment)
{
    struct base_err err;
    struct sim_fs *fs = fs_new(5);
    struct lsmi_log *log;
    struct seen seen;
    uint64_t position;
    ck_ok(open_log(fs, 0, &log, &seen, &err), err);
    for (uint64_t n = 0; n < 100; n++)
        ck_ok(append(log, n, 200, &position, &err), err);
    ck_ok(lsmi_log_close(log, &err), err);
    ck_ok(base_fs_remove(sim_fs_port(fs), "log/0000000002.log", &err), err);
    ck_fails(open_log(fs, 0, &log, &seen, &err), BASE_E_CORRUPT, err);
    ck_assert_ptr_nonnull(strstr(err.text, "0000000002.log"));
    sim_fs_free(fs);
}

/* On a full disk, an append fails and leaves no trace. Appends succeed again once space is free. */
TEST(test_no_space)
{
    struct base_err err;
    struct sim_fs *fs = fs_new(6);
    struct lsmi_log *log;
    struct seen seen;
    uint64_t position, n = 0;
    ck_ok(open_log(fs, 0, &log, &seen, &err), err);
    sim_fs_set_capacity(fs, 10000);
    int rc;
    while ((rc = append(log, n, 200, &position, &err)) == BASE_OK)
        n++;
    ck_assert_int_eq(rc, BASE_E_NOSPACE);
    ck_assert_uint_gt(n, 5);
    ck_fails(append(log, n, 200, &position, &err), BASE_E_NOSPACE, err);
    sim_fs_set_capacity(fs, UINT64_MAX);
    for (int i = 0; i < 50; i++)
        ck_ok(append(log, n++, 200, &position, &err), err);
    ck_ok(lsmi_log_close(log, &err), err);
    ck_ok(open_log(fs, 0, &log, &seen, &err), err);
    ck_assert_uint_eq(seen.count, n);
    ck_ok(lsmi_log_close(log, &err), err);
    sim_fs_free(fs);
}

/* Writers that wait while the spare segment is being created must all use that segment. */

static sem_t opening, may_open;
static const struct base_fs_ops *real_ops;

static int open_slowly(struct base_fs *fs, const char *path, int flags, struct base_file **out,
                       struct base_err *err)
{
    ck_assert_int_eq(sem_post(&opening), 0);
    ck_assert_int_eq(sem_wait(&may_open), 0);
    return real_ops->open(fs, path, flags, out, err);
}

static void *prepare(void *log)
{
    lsmi_log_prepare_spare(log);
    return NULL;
}

static void *write_one(void *log)
{
    static const uint8_t group[300];
    struct base_err err;
    uint64_t position;
    ck_ok(lsmi_log_append(log, base_slice(group, sizeof group), 1, &position, &err), err);
    return NULL;
}

TEST(test_waiting_writers_share_one_spare)
{
    struct base_err err;
    struct sim_fs *fs = fs_new(8);
    struct base_fs *port = sim_fs_port(fs);
    struct lsmi_log *log;
    struct seen seen;
    struct lsmi_log_stats stats;
    pthread_t preparing, writers[6];
    ck_ok(open_log(fs, 0, &log, &seen, &err), err);
    for (int i = 0; i < 10; i++) /* fill the 4096-byte segment */
        write_one(log);
    real_ops = port->ops;
    struct base_fs_ops slow = *real_ops;
    slow.open = open_slowly;
    port->ops = &slow;
    ck_assert(sem_init(&opening, 0, 0) == 0 && sem_init(&may_open, 0, 0) == 0);
    ck_assert_int_eq(pthread_create(&preparing, NULL, prepare, log), 0);
    ck_assert_int_eq(sem_wait(&opening), 0);
    for (size_t i = 0; i < BASE_COUNT(writers); i++)
        ck_assert_int_eq(pthread_create(&writers[i], NULL, write_one, log), 0);
    usleep(50000); /* let the writers block; a late one cannot cause a false failure */
    for (size_t i = 0; i <= BASE_COUNT(writers); i++)
        ck_assert_int_eq(sem_post(&may_open), 0);
    ck_assert_int_eq(pthread_join(preparing, NULL), 0);
    for (size_t i = 0; i < BASE_COUNT(writers); i++)
        ck_assert_int_eq(pthread_join(writers[i], NULL), 0);
    port->ops = real_ops;
    lsmi_log_get_stats(log, &stats);
    ck_assert_uint_eq(stats.segment_count, 2);
    ck_ok(lsmi_log_close(log, &err), err);
    sim_fs_free(fs);
}

TEST(test_io_error_stops_the_log)
{
    struct base_err err;
    struct lsmi_log *log;
    struct seen seen;
    uint64_t position;
    for (int sync = 0; sync < 2; sync++) {
        struct sim_fs *fs = fs_new(7);
        ck_ok(open_log(fs, 0, &log, &seen, &err), err);
        ck_ok(append(log, 0, 200, &position, &err), err);
        sim_fs_fail(fs, sync ? SIM_FS_SYNC : SIM_FS_WRITE, 0, 1, BASE_E_IO);
        if (sync)
            ck_fails(lsmi_log_sync(log, UINT64_MAX, &err), BASE_E_IO, err);
        else
            ck_fails(append(log, 1, 200, &position, &err), BASE_E_IO, err);
        ck_fails(append(log, 1, 200, &position, &err), BASE_E_STOPPED, err);
        ck_fails(lsmi_log_check_usable(log, &err), BASE_E_STOPPED, err);
        /* Close fails because the last writes may not be durable. */
        ck_fails(lsmi_log_close(log, &err), BASE_E_IO, err);
        ck_ok(open_log(fs, 0, &log, &seen, &err), err);
        /* The group whose write failed may or may not be present. */
        ck_assert_uint_ge(seen.count, 1);
        ck_assert_uint_le(seen.count, sync ? 1 : 2);
        ck_ok(lsmi_log_close(log, &err), err);
        sim_fs_free(fs);
    }
}

/* Counts the traced writes that may force the kernel to read a block: those that cover part of a
 * block that has not been written since the segment's last sync. */
static unsigned count_reads_for_writes(FILE *calls)
{
    static bool cached[64][32]; /* by segment and block */
    unsigned reads = 0, segment;
    char line[512], what[16];
    unsigned long long offset, len;
    rewind(calls);
    while (fgets(line, sizeof line, calls)) {
        if (sscanf(line, "%*u %15s log/%u.log %llu %llu", what, &segment, &offset, &len) != 4)
            continue;
        len /= 64; /* tests/lib/sim_fs.c packs the result into this number */
        ck_assert_uint_lt(segment, BASE_COUNT(cached));
        bool *blocks = cached[segment];
        if (strcmp(what, "sync") == 0)
            memset(blocks, 0, sizeof cached[0]);
        if (strcmp(what, "write") != 0)
            continue;
        uint64_t end = offset + len, from = offset / 4096, last = (end - 1) / 4096;
        ck_assert_uint_lt(last, BASE_COUNT(cached[0]));
        bool part_of_first = offset % 4096 || (from == last && end % 4096);
        reads += part_of_first && !blocks[from];
        reads += from != last && end % 4096 && !blocks[last];
        memset(blocks + from, true, last - from + 1);
    }
    return reads;
}

/* Appends must not cause read-modify-write. Otherwise, when other files fill the page cache, the
 * first write to each block waits for a read that queues behind all other writes to the disk. */
TEST(test_writes_need_no_read)
{
    struct base_err err;
    struct lsmi_log *log;
    struct seen seen;
    uint64_t position;
    struct sim_fs *fs = fs_new(9);
    struct lsmi_log_config config = config_of(fs, 0);
    config.segment_size = 16 * 4096;
    ck_ok(lsmi_log_open(&config, &log, &err), err);
    ck_ok(lsmi_log_replay(log, &(struct lsmi_log_sink){.apply = see, .ctx = &seen}, &err), err);
    struct trace trace = trace_begin(tmpfile());
    ck_assert_ptr_nonnull(trace.out);
    sim_fs_set_trace(fs, &trace);
    for (uint64_t n = 0; n < 300; n++) {
        ck_ok(append(log, n, 8 + n * 97 % 5000, &position, &err), err);
        if (n % 7 == 0)
            ck_ok(lsmi_log_sync(log, UINT64_MAX, &err), err);
        if (n % 50 == 49) /* recycle segments */
            lsmi_log_discard(log, position);
    }
    sim_fs_set_trace(fs, NULL);
    ck_assert_uint_eq(count_reads_for_writes(trace.out), 0);
    ck_assert_int_eq(fclose(trace.out), 0);
    ck_ok(lsmi_log_close(log, &err), err);
    config.low = position;
    seen = (struct seen){0};
    ck_ok(lsmi_log_open(&config, &log, &err), err);
    ck_ok(lsmi_log_replay(log, &(struct lsmi_log_sink){.apply = see, .ctx = &seen}, &err), err);
    ck_assert_uint_eq(seen.last, 299);
    ck_ok(lsmi_log_close(log, &err), err);
    sim_fs_free(fs);
}

int main(int argc, char **argv)
{
    sim_random_init(&sim_random, 1);
    return ck_main(argc > 1 ? argv[1] : NULL);
}
