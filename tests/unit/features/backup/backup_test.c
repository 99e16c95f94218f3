/* Tests the repository of backups with made-up checkpoints. Without these tests, an interrupted
 * create or prune could damage earlier backups, a manifest could write outside the target, and a
 * backup without a quorum could pass for complete. */
#include <fcntl.h>
#include <inttypes.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdio.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/checksum.h"
#include "features/backup/repository/backup_private.h"
#include "model/schema/schema.h"
#include "node/os/os.h"
#include "ring/members.h"
#include "tests/lib/ck.h"

#define EXPECT(code, expr)                                                                         \
    do {                                                                                           \
        const int rc_ = (expr);                                                                    \
        ck_assert_msg(rc_ == (code), "%s: %d %s", #expr, rc_, err.text);                           \
    } while (0)
#define OK(expr) EXPECT(BASE_OK, expr)
#define SAYS(part) ck_assert_msg(strstr(err.text, part), "%s lacks %s", err.text, part)
#define HOST "00000000-0000-0000-0000-000000000001"
#define FIRST_FILE "files/" HOST "/store/any/1.sst.1000.a"

enum { FILE_SIZE = 1000, CATALOG_SIZE = 10 };

static char dir[256];
static struct base_err err;
static struct backup_objects *real;

/* A store that injects a fault before or after an operation of `real`. */

static enum { KILL, FILL } fault;
static atomic_int steps_left; /* until the fault; negative for none */
static atomic_bool has_hit;

static int take_step(bool needs_space, struct base_err *e)
{
    if (steps_left-- == 0)
        has_hit = true;
    if (has_hit && fault == KILL)
        raise(SIGKILL);
    return has_hit && needs_space ? base_err_set(e, BASE_E_NOSPACE, "full") : BASE_OK;
}

static int read_with_fault(void *ctx, void *buf, size_t len, struct base_err *e)
{
    const struct backup_object_input *input = ctx;
    const int rc = take_step(true, e);
    return rc == BASE_OK ? input->read(input->ctx, buf, len, e) : rc;
}

static int put_with_fault(struct backup_objects *store, const char *key,
                          const struct backup_object_input *input, struct base_err *e)
{
    struct backup_object_input inner = *input, outer = {input->size_bytes, read_with_fault, &inner};
    (void)store;
    const int rc = real->ops->put(real, key, &outer, e);
    return rc == BASE_OK ? take_step(false, e) : rc;
}

static int remove_with_fault(struct backup_objects *store, const char *key, struct base_err *e)
{
    (void)store;
    const int rc = real->ops->remove(real, key, e);
    return rc == BASE_OK ? take_step(false, e) : rc;
}

static int get_object(struct backup_objects *store, const char *key,
                      int (*write)(void *ctx, struct base_slice bytes, struct base_err *err),
                      void *ctx, struct base_err *e)
{
    (void)store;
    return real->ops->get(real, key, write, ctx, e);
}

static int list_objects(struct backup_objects *store, const char *prefix,
                        int (*visit)(void *ctx, const struct backup_object_info *info), void *ctx,
                        struct base_err *e)
{
    (void)store;
    return real->ops->list(real, prefix, visit, ctx, e);
}

static int remove_partial(struct backup_objects *store, const char *prefix, struct base_err *e)
{
    (void)store;
    return real->ops->remove_partial(real, prefix, e);
}

static struct backup_objects faulty = {
    .ops = &(const struct backup_objects_ops){put_with_fault, get_object, list_objects,
                                              remove_with_fault, remove_partial, NULL}};

/* The fixture. */

static uint8_t source_rot; /* added to every byte of the source */
static struct backup_copy copy;
static char last_id[BACKUP_ID_SIZE];

static void setup(void)
{
    const char *tmp = getenv("TMPDIR");
    snprintf(dir, sizeof dir, "%s/ringlet-backup-test-XXXXXX", tmp ? tmp : "/tmp");
    ck_assert(mkdtemp(dir));
    OK(backup_objects_open(dir, false, NULL, &real, &err));
    steps_left = -1;
    has_hit = false;
    source_rot = 0;
}

static void teardown(void)
{
    backup_objects_close(real);
    OK(node_remove_tree(dir, &err));
}

static int advance(struct backup_meter *m, uint64_t bytes, struct base_err *e)
{
    (void)m, (void)bytes, (void)e;
    return BASE_OK;
}

static void expect(struct backup_meter *m, uint64_t bytes)
{
    (void)m, (void)bytes;
}

static struct backup_meter meter = {advance, expect};

static int read_source(void *ctx, size_t worker, const struct backup_node *node,
                       const struct backup_file *file, uint64_t offset, void *buf, size_t len,
                       struct base_err *e)
{
    (void)ctx, (void)worker, (void)node, (void)offset, (void)e;
    memset(buf, (uint8_t)(base_checksum(file->path, strlen(file->path)) + source_rot), len);
    return BASE_OK;
}

static void tick(void *ctx)
{
    (void)ctx;
}

/* Backs up a store that has the immutable files `first` and `first + 1`. They are outside
 * store/sst/, because their contents are not those of SSTables. */
static int create(const char *source, int first, bool is_full)
{
    char text[1024];
    struct backup_set *backup;
    struct backup_lock *lock;
    snprintf(text, sizeof text,
             "{\"cluster_name\":\"c\",\"host_id\":\"" HOST "\",\"taken_us\":1,\"epoch\":0,"
             "\"schema\":\"010000\",\"files\":["
             "{\"path\":\"store/any/%d.sst\",\"size\":%d,\"tag\":\"a\"},"
             "{\"path\":\"store/any/%d.sst\",\"size\":%d,\"tag\":\"a\"},"
             "{\"path\":\"catalog/data.mdb\",\"size\":%d}]}",
             first, FILE_SIZE, first + 1, FILE_SIZE, CATALOG_SIZE);
    copy = (struct backup_copy){
        .read = read_source, .tick = tick, .meter = &meter, .is_full = is_full};
    int rc = backup_new(real, source, &backup, &err);
    if (rc == BASE_OK)
        rc = backup_add_node(backup, "node", base_slice_str(text), &err);
    if (rc == BASE_OK &&
        (rc = backup_lock_acquire(&faulty, BACKUP_LOCK_CREATE, &lock, &err)) == BASE_OK) {
        backup_set_time(backup, 1000000 * (int64_t)time(NULL), 0);
        rc = backup_write(&faulty, lock, backup, &copy, &err);
        memcpy(last_id, backup->id, sizeof last_id);
        backup_lock_release(lock);
    }
    backup_free(backup);
    return rc;
}

static void note_problem(void *ctx, const char *id, const char *text)
{
    (void)id;
    snprintf(ctx, BASE_ERR_TEXT_SIZE, "%s", text);
}

/* Returns the number of backups, of which `bad_count` must be damaged. */
static size_t verify(size_t bad_count)
{
    char problem[BASE_ERR_TEXT_SIZE] = "";
    struct backup_verify v = {.report = note_problem, .ctx = problem, .meter = &meter};
    OK(backup_verify(real, NULL, &v, &err));
    ck_assert_msg(v.bad_count == bad_count, "%zu are damaged: %s", v.bad_count, problem);
    strcpy(err.text, problem);
    return v.backup_count;
}

static void ignore_removal(void *ctx, const struct backup_summary *backup)
{
    (void)ctx, (void)backup;
}

static int prune(struct backup_prune p)
{
    p.report = ignore_removal;
    p.meter = &meter;
    return backup_prune(&faulty, &p, &err);
}
#define PRUNE(...) prune((struct backup_prune){__VA_ARGS__})

static size_t count_objects(const char *prefix)
{
    struct backupi_listing listing;
    OK(backupi_listing_read(&listing, real, prefix, &err));
    const size_t count = listing.count;
    backupi_listing_fini(&listing);
    return count;
}

static void put(const char *key, const char *text)
{
    OK(backup_objects_put_bytes(real, key, base_slice_str(text), &err));
}

/* Runs `action` in a process that is killed at the given step. Returns whether it got that far. */
static bool run_and_kill(int step, int (*action)(void))
{
    int status;
    const pid_t pid = fork();
    if (pid == 0) {
        fault = KILL;
        steps_left = step;
        _exit(action());
    }
    ck_assert(waitpid(pid, &status, 0) == pid);
    ck_assert(WIFSIGNALED(status) ? WTERMSIG(status) == SIGKILL : WEXITSTATUS(status) == BASE_OK);
    return WIFSIGNALED(status);
}

static int create_second(void)
{
    return create("/a", 2, false);
}

static int keep_one(void)
{
    return PRUNE(.keep = 1);
}

/* Prunes, and checks that nothing is left but one backup. */
static void check_cleanup(void)
{
    char partial[512];
    OK(keep_one());
    ck_assert_uint_eq(verify(0), 1);
    ck_assert_uint_eq(count_objects("files/"), 5);
    ck_assert_uint_eq(count_objects("locks/"), 0);
    snprintf(partial, sizeof partial, "%s/partial~", dir);
    ck_assert_int_eq(rmdir(partial), 0);
}

/* Faults. */

TEST_GROUP(.setup = setup, .teardown = teardown, .timeout_s = 300);

TEST(create_can_be_killed_at_every_step)
{
    int step = 0;
    for (bool is_killed = true; is_killed; step++) {
        OK(create("/a", 1, false));
        is_killed = run_and_kill(step, create_second);
        verify(0);
        const size_t file_count = count_objects("files/" HOST "/store/");
        OK(create_second());
        if (file_count == 6) /* the new SSTable and its sidecar had arrived */
            ck_assert_uint_eq(copy.sent_bytes, CATALOG_SIZE);
        check_cleanup();
        OK(PRUNE(.ids = &(const char *){last_id}, .id_count = 1, .is_forced = true));
    }
    ck_assert_int_gt(step, 8);
}

TEST(prune_can_be_killed_at_every_step)
{
    int step = 0;
    for (bool is_killed = true; is_killed; step++) {
        OK(create("/a", 1, false));
        OK(create_second());
        is_killed = run_and_kill(step, keep_one);
        verify(0);
        OK(create("/a", 1, false)); /* it must not reuse what is half removed */
        check_cleanup();
    }
    ck_assert_int_gt(step, 6);
}

TEST(a_full_destination_keeps_its_backups_and_can_be_pruned)
{
    fault = FILL;
    OK(create("/a", 1, false));
    for (int step = 0, rc = BASE_E_NOSPACE; rc != BASE_OK; step++) {
        steps_left = step;
        rc = create_second();
        ck_assert(rc == BASE_OK || rc == BASE_E_NOSPACE);
        ck_assert_uint_eq(verify(0), rc == BASE_OK ? 2 : 1);
        check_cleanup();
        has_hit = false;
    }
}

TEST(damage_is_named_and_healed)
{
    char other[FILE_SIZE + 1] = "";
    memset(other, '?', FILE_SIZE);
    OK(create("/a", 1, false));
    put(FIRST_FILE, "short");
    verify(1);
    SAYS("store/any/1.sst of node");
    OK(create("/a", 1, false));
    ck_assert_uint_eq(copy.reused_bytes, FILE_SIZE);
    verify(0);
    OK(real->ops->remove(real, FIRST_FILE, &err));
    verify(2);
    SAYS("missing");
    put(FIRST_FILE, other);
    verify(2);
    SAYS("checksum mismatch");
    OK(create("/a", 1, true));
    ck_assert_uint_eq(verify(0), 3);
    source_rot = 1;
    EXPECT(BASE_E_CORRUPT, create("/a", 1, true));
    ck_assert_uint_eq(verify(0), 3);
}

/* Pruning and locks. */

TEST(prune_keeps_the_last_backup_of_each_source)
{
    struct backup_set *backup;
    OK(create("/b", 5, false));
    for (int i = 1; i <= 3; i++)
        OK(create("/a", i, false));
    EXPECT(BASE_E_INVALID, backup_load_at(real, BACKUP_NEWEST, NULL, &backup, &err));
    put("files/foreign", "x");
    OK(PRUNE(.keep = 1, .is_dry_run = true));
    OK(PRUNE(.keep = 1, .older_than_s = INT64_MAX));
    ck_assert_uint_eq(verify(0), 4);
    OK(PRUNE(.keep = 2, .older_than_s = -1)); /* every backup is older than that */
    ck_assert_uint_eq(verify(0), 3);
    OK(PRUNE(.older_than_s = -1));
    ck_assert_uint_eq(verify(0), 2);
    ck_assert_uint_eq(count_objects("files/"), 11);
    EXPECT(BASE_E_INVALID, PRUNE(.ids = &(const char *){last_id}, .id_count = 1));
    EXPECT(BASE_E_NOTFOUND, PRUNE(.ids = &(const char *){"0"}, .id_count = 1));
    put("backups/0.json", "{");
    EXPECT(BASE_E_CORRUPT, keep_one());
    OK(PRUNE(.ids = &(const char *){"0"}, .id_count = 1));
    ck_assert_uint_eq(verify(0), 2);
}

/* Release 0.3.0 could give the greatest ID to an older backup. */
TEST(prune_keeps_the_backup_that_was_stored_last)
{
    char path[512];
    OK(create("/a", 1, false));
    OK(create("/a", 2, false));
    snprintf(path, sizeof path, "%s/backups/%s.json", dir, last_id);
    ck_assert_int_eq(utimensat(AT_FDCWD, path, (struct timespec[2]){{1, 0}, {1, 0}}, 0), 0);
    OK(keep_one());
    ck_assert_uint_eq(verify(0), 2);
}

TEST(prune_excludes_everything_else)
{
    static const char remote[] = "locks/prune.0123456789abcdef.999999999.0";
    char path[512];
    struct backup_lock *lock;
    OK(backup_lock_acquire(real, BACKUP_LOCK_CREATE, &lock, &err));
    OK(create("/a", 1, false));
    EXPECT(BASE_E_BUSY, keep_one());
    backup_lock_release(lock);
    put(remote, "");
    EXPECT(BASE_E_BUSY, keep_one());
    EXPECT(BASE_E_BUSY, create_second());
    SAYS("another machine");
    snprintf(path, sizeof path, "%s/%s", dir, remote);
    ck_assert_int_eq(utimensat(AT_FDCWD, path, (struct timespec[2]){{1, 0}, {1, 0}}, 0), 0);
    check_cleanup();
}

/* Points. Times are in seconds from a midnight in the past, and also serve as log positions. */

enum { HOUR = 3600, DAY = 24 * HOUR };

static int64_t get_time_us(int time_s)
{
    return (INT64_C(19000) * DAY + time_s) * 1000000;
}

static struct backup_set *describe(const char *source, int time_s)
{
    char text[512];
    struct backup_set *backup;
    snprintf(text, sizeof text,
             "{\"cluster_name\":\"c\",\"host_id\":\"" HOST "\",\"taken_us\":1,\"epoch\":0,"
             "\"schema\":\"010000\",\"log_position\":%d,\"log_check\":\"0000000000000001\"}",
             time_s);
    OK(backup_new(real, source, &backup, &err));
    OK(backup_add_node(backup, "node", base_slice_str(text), &err));
    backup->taken_us = get_time_us(time_s);
    backup->is_followed = true;
    return backup;
}

/* Stores a base, and up to three points at intervals of ten seconds. Their first piece of log ends
 * where the base does, as it may if a follower ships it after it has adopted the base. */
static void follow(const char *source, int time_s, int point_count)
{
    struct backup_set *base = describe(source, time_s);
    struct backup_log logs[4];
    struct backup_file files[4];
    OK(backupi_put_manifest(real, NULL, base, &err));
    memcpy(last_id, base->id, sizeof last_id);

    for (int i = 0; point_count > 0 && i <= point_count; i++) {
        struct backup_set *point = describe(source, time_s + 10 * i);
        struct backup_node *node = point->nodes;
        OK(backup_write_log(real, node->host_id, node->log_position, BASE_SLICE_LIT("log"), &meter,
                            &logs[i], &err));
        files[i] = (struct backup_file){logs[i].path, NULL, logs[i].size_bytes,
                                        .checksum = logs[i].checksum};
        node->files = files;
        node->file_count = (size_t)i + 1;
        if (i > 0)
            OK(backup_write_point(real, base, point, &err));
        backup_free(point);
    }
    backup_free(base);
}

static int apply_retention(void)
{
    static const struct backup_retention retention = {HOUR, 2 * DAY, 7 * DAY};
    struct backup_set *newest;
    BASE_TRY(backup_load(real, last_id, &newest, &err));
    const int rc = PRUNE(.retention = &retention, .newest = newest);
    backup_free(newest);
    return rc;
}

/* Checks that every point has its base and its logs, and returns their number. */
static size_t check_points(void)
{
    struct backupi_listing listing;
    OK(backupi_listing_read(&listing, real, BACKUPI_POINTS_PREFIX, &err));
    const size_t count = listing.count;

    for (size_t i = 0; i < count; i++) {
        char id[BACKUP_ID_SIZE], base_id[BACKUP_ID_SIZE];
        struct backup_set *p;
        ck_assert(backupi_parse_point_key(listing.objects[i].key, id, base_id));
        OK(backup_load(real, id, &p, &err));
        ck_assert_uint_ge(10 * p->nodes->log_count,
                          p->nodes->log_position - p->base->nodes->log_position);
        for (size_t k = 0; k < p->nodes->file_count; k++)
            OK(backup_fetch(real, p, p->nodes, &p->nodes->files[k], NULL, NULL, &err));
        backup_free(p);
    }
    backupi_listing_fini(&listing);
    return count;
}

static void check_choice(int64_t at_us, const struct backup_set *of, int expected_s)
{
    struct backup_set *backup;
    OK(backup_load_at(real, at_us, of, &backup, &err));
    ck_assert_int_eq(backup->taken_us, get_time_us(expected_s));
    backup_free(backup);
}

TEST(retention_thins_out_backups_over_weeks)
{
    enum { DAILY = 60, HOURLY = 5 * HOUR, OTHER = HOURLY + 900 };
    OK(create("/a", 1, false)); /* retention spares this backup and the next */
    follow("/b", 1, 0);

    for (int day = 0; day < 15; day++) {
        follow("/a", day * DAY + DAILY, 1);
        follow("/a", day * DAY + HOURLY, 1);
        follow("/a", day * DAY + OTHER, 1);
        OK(apply_retention());
        ck_assert_uint_eq(check_points(), 2);
    }

    struct backup_set *of = describe("/a", 0);
    for (int day = 8; day < 15; day++)
        check_choice(get_time_us(day * DAY + DAILY + 10), of, day * DAY + DAILY);
    check_choice(get_time_us(13 * DAY + HOURLY + 10), of, 13 * DAY + HOURLY);
    check_choice(get_time_us(14 * DAY + HOURLY + 10), of, 14 * DAY + HOURLY + 10);
    ck_assert_uint_eq(count_objects("backups/"), 2 + 7 + 2 + 1);

    /* The last points stay at any age. */
    follow("/a", 40 * DAY, 0);
    OK(apply_retention());
    ck_assert_uint_eq(check_points(), 1);
    ck_assert_uint_eq(count_objects("backups/"), 2 + 2);
    backup_free(of);
}

TEST(a_follower_keeps_the_files_of_a_node_that_failed_during_its_base)
{
    static const char key[] = "files/00000000-0000-0000-0000-000000000002/store/sst/1.sst.1.a";
    static const struct backup_retention retention = {DAY, 0, 0};
    char path[512];
    follow("/a", 0, 0);
    struct backup_set *newest = describe("/a", 0);
    newest->member_count = 2;

    put(key, "x");
    put(FIRST_FILE, "x");
    OK(PRUNE(.retention = &retention, .newest = newest));
    ck_assert_uint_eq(count_objects("files/"), 1);

    snprintf(path, sizeof path, "%s/%s", dir, key);
    ck_assert_int_eq(utimensat(AT_FDCWD, path, (struct timespec[2]){{1, 0}, {1, 0}}, 0), 0);
    OK(PRUNE(.retention = &retention, .newest = newest));
    ck_assert_uint_eq(count_objects("files/"), 0);
    backup_free(newest);
}

TEST(prune_with_points_can_be_killed_at_every_step)
{
    int step = 0;
    for (bool is_killed = true; is_killed; step++) {
        follow("/a", 60, 2);  /* loses its points */
        follow("/a", 900, 1); /* is removed */
        follow("/a", DAY, 2);
        is_killed = run_and_kill(step, apply_retention);
        check_points();

        OK(apply_retention());
        ck_assert_uint_eq(check_points(), 2);
        ck_assert_uint_eq(count_objects("backups/"), 2);
        ck_assert_uint_eq(count_objects("logs/"), 2);
        teardown();
        setup();
    }
    ck_assert_int_gt(step, 10);
}

TEST(a_time_selects_the_last_state_up_to_it)
{
    struct backup_set *backup, *of = describe("/a", 0);
    EXPECT(BASE_E_NOTFOUND, backup_load_at(real, BACKUP_NEWEST, NULL, &backup, &err));
    follow("/a", 100, 3);
    follow("/a", 125, 1); /* the points of the first base continue during its upload */
    check_choice(BACKUP_NEWEST, NULL, 135);
    check_choice(get_time_us(110) - 1, NULL, 100);
    check_choice(get_time_us(110), NULL, 110);
    check_choice(get_time_us(129), NULL, 125);
    check_choice(get_time_us(134), NULL, 130);
    check_choice(get_time_us(150), NULL, 135);

    follow("/a", 300, 0);
    check_choice(BACKUP_NEWEST, NULL, 300);
    check_choice(BACKUP_NEWEST, of, 135);
    EXPECT(BASE_E_NOTFOUND, backup_load_at(real, get_time_us(99), NULL, &backup, &err));
    EXPECT(BASE_E_NOTFOUND, backup_load_at(real, get_time_us(150) + 1, NULL, &backup, &err));
    SAYS("earlier: 2022-01-08T00:02:15.000Z, later: 2022-01-08T00:05:00.000Z");

    follow("/b", 101, 1);
    EXPECT(BASE_E_INVALID, backup_load_at(real, get_time_us(112), NULL, &backup, &err));
    check_choice(get_time_us(112), of, 110);
    backup_free(of);
}

/* Stores a base with a file and points, and then removes or damages its manifest. */
static void lose_base(int time_s, bool is_removed, char id[BACKUP_ID_SIZE])
{
    char key[BACKUPI_KEY_SIZE];
    follow("/a", time_s, 2);
    strcpy(id, last_id);
    snprintf(key, sizeof key, "files/" HOST "/LOCK.0.%s", id);
    put(key, "");

    backupi_get_manifest_key(id, key);
    put(key, "{");
    if (is_removed)
        OK(real->ops->remove(real, key, &err));
}

TEST_LOOP(a_lost_base_is_neither_skipped_nor_pruned, 0, 2)
{
    char id[BACKUP_ID_SIZE], advice[128];
    struct backup_set *backup;
    follow("/a", 100, 1);
    snprintf(advice, sizeof advice, "--backup %s-p0000010000", last_id);
    lose_base(200, _i, id);

    EXPECT(BASE_E_CORRUPT, backup_load_at(real, BACKUP_NEWEST, NULL, &backup, &err));
    SAYS(advice);
    EXPECT(BASE_E_CORRUPT, backup_load_at(real, get_time_us(20000 * DAY), NULL, &backup, &err));
    SAYS(advice);
    check_choice(get_time_us(110), NULL, 110);

    EXPECT(BASE_E_CORRUPT, keep_one());
    SAYS(id);
    ck_assert_uint_eq(count_objects("points/"), 3);
    OK(PRUNE(.ids = &(const char *){id}, .id_count = 1));
    check_choice(BACKUP_NEWEST, NULL, 110);
}

TEST_LOOP(a_follower_removes_a_lost_base_after_its_retention, 0, 2)
{
    char id[BACKUP_ID_SIZE], path[512];
    put("backups/20990101-000000-00000000.json", ""); /* These two fix the order of the IDs. */
    lose_base(100, _i, id);
    put("backups/20990102-000000-00000000.json", "");
    follow("/a", 200, 1);
    OK(real->ops->remove(real, "backups/20990101-000000-00000000.json", &err));
    OK(real->ops->remove(real, "backups/20990102-000000-00000000.json", &err));
    check_choice(BACKUP_NEWEST, NULL, 210);
    EXPECT(BASE_E_CORRUPT, apply_retention());

    snprintf(path, sizeof path, "%s/backups/%s.json", dir, last_id);
    ck_assert_int_eq(utimensat(AT_FDCWD, path, (struct timespec[2]){{1, 0}, {1, 0}}, 0), 0);
    OK(apply_retention());
    ck_assert_uint_eq(check_points(), 1);
    ck_assert_uint_eq(count_objects("files/"), 0);
}

/* Encryption. */

static int append_bytes(void *buf, struct base_slice bytes, struct base_err *e)
{
    (void)e;
    return base_buf_put_slice(buf, bytes);
}

/* Stores the first `len` bytes of `sealed` as an object, and reads it back as `plain`. */
static int unseal(const char *key, const struct base_buf *sealed, size_t len,
                  struct base_slice plain)
{
    struct base_buf out = {.len_max = SIZE_MAX};
    OK(backup_objects_put_bytes(real, key, base_slice(sealed->data, len), &err));
    const int rc = backupi_get_sealed(real, key, plain.len, append_bytes, &out, &err);
    if (rc == BASE_OK && real->keys->can_decrypt)
        ck_assert(base_slice_equal(base_buf_view(&out), plain));
    base_buf_fini(&out);
    return rc;
}

TEST_LOOP(sealed_objects_are_authenticated_at_every_size, 0, 5)
{
    static const size_t sizes[] = {0, 1, 65535, 65536, 65537};
    static uint8_t bytes[65537];
    struct backup_keys keys[2] = {0}; /* of the job and of a restore */
    char path[512];
    snprintf(path, sizeof path, "%s/k", dir);
    OK(backup_keys_generate(path, &err));
    for (size_t i = 0; i < 2; i++) {
        snprintf(path, sizeof path, "%s/k.%s", dir, i ? "key" : "sign");
        OK(backup_keys_load(&keys[i], i ? BACKUP_KEY_IDENTITY : BACKUP_KEY_SIGNING, path, &err));
    }
    for (size_t i = 0; i < sizeof bytes; i++)
        bytes[i] = (uint8_t)(1 + i % 251);

    struct base_slice plain = base_slice(bytes, sizes[_i]), rest = plain;
    const struct backup_object_input input = {plain.len, backupi_read_from_slice, &rest};
    struct base_buf sealed = {.len_max = SIZE_MAX};
    real->keys = keys;
    OK(backupi_put_sealed(real, "a", &input, &err));
    OK(real->ops->get(real, "a", append_bytes, &sealed, &err));
    const size_t len = sealed.len;
    ck_assert_uint_eq(len, backupi_get_sealed_size(plain.len));
    ck_assert(!memmem(sealed.data, len, bytes, 16));
    OK(base_buf_put_u8(&sealed, 0));

    for (; real->keys < keys + 2; real->keys++) {
        const size_t offsets[] = {0, len / 2, len - BACKUP_SIGNATURE_SIZE, len - 1};
        OK(unseal("a", &sealed, len, plain));
        EXPECT(BASE_E_CORRUPT, unseal("b", &sealed, len, plain));
        EXPECT(BASE_E_CORRUPT, unseal("a", &sealed, len + 1, plain));
        for (size_t i = 0; i < BASE_COUNT(offsets); i++) {
            EXPECT(BASE_E_CORRUPT, unseal("a", &sealed, offsets[i], plain));
            sealed.data[offsets[i]] ^= 1;
            EXPECT(BASE_E_CORRUPT, unseal("a", &sealed, len, plain));
            sealed.data[offsets[i]] ^= 1;
        }
    }
    real->keys = NULL;
    base_buf_fini(&sealed);
}

/* Manifests. */

static int load_manifest(int format, const char *id, const char *file, uint64_t checksum_error)
{
    char body[512], text[640];
    struct backup_set *backup;
    snprintf(
        body, sizeof body,
        "{\"id\":\"%s\",\"source\":\"/a\",\"source_id\":\"0000000000000000\","
        "\"cluster_name\":\"c\",\"taken_us\":1,\"schema\":\"010000\",\"nodes\":[{\"name\":\"n\","
        "\"host_id\":\"" HOST "\",\"files\":[{%s,\"checksum\":\"0000000000000000\"}]}]}",
        id, file);
    snprintf(text, sizeof text, "{\"format\":%d,\"checksum\":\"%016" PRIx64 "\",\"backup\":%s}",
             format, base_checksum(body, strlen(body)) ^ checksum_error, body);
    for (size_t len = 1; checksum_error && len < strlen(text); len++) {
        backup = calloc(1, sizeof *backup);
        base_arena_init(&backup->arena);
        EXPECT(BASE_E_CORRUPT, backupi_manifest_decode(base_slice(text, len), NULL, backup, &err));
        backup_free(backup);
    }
    put("backups/1.json", text);
    const int rc = backup_load(real, "1", &backup, &err);
    backup_free(backup);
    return rc;
}

TEST(manifests_are_validated)
{
    static const char valid[] = "\"path\":\"store/a/b\",\"size\":1";
    static const char *const invalid[] = {"\"path\":\"../b\",\"size\":1",
                                          "\"path\":\"store/a/../../b\",\"size\":1",
                                          "\"path\":\"/b\",\"size\":1",
                                          "\"path\":\"ringlet.yaml\",\"size\":1",
                                          "\"path\":\"store/a\\u0000\",\"size\":1",
                                          "\"path\":\"\",\"size\":1",
                                          "\"path\":\"store/a\",\"size\":-1",
                                          "\"path\":\"store/a\",\"size\":9999999999999999",
                                          "\"path\":\"store/a\",\"size\":1,\"tag\":\"/../x\""};
    OK(load_manifest(1, "1", valid, 0));
    EXPECT(BASE_E_VERSION, load_manifest(5, "1", valid, 0));
    EXPECT(BASE_E_CORRUPT, load_manifest(1, "2", valid, 0));
    EXPECT(BASE_E_CORRUPT, load_manifest(1, "1", valid, 1));
    SAYS("backups/1.json");
    for (size_t i = 0; i < BASE_COUNT(invalid); i++)
        EXPECT(BASE_E_CORRUPT, load_manifest(1, "1", invalid[i], 0));
}

/* Coverage. */

/* Returns a ring in which members 1 to 3 are in dc1, and 4 is in dc2. */
static struct ring_state *make_ring(void)
{
    struct ring_state *ring = ring_state_new(), *next;
    for (uint8_t i = 1; i <= 4; i++) {
        char address[16];
        snprintf(address, sizeof address, "n%d:7000", i);
        const struct ring_change change = {.kind = i == 1 ? RING_CHANGE_FORM : RING_CHANGE_JOIN,
                                           .host_id = {{i}},
                                           .cluster_id = {{9}},
                                           .cluster_name = BASE_SLICE_LIT("c"),
                                           .address = base_slice_str(address),
                                           .dc = base_slice_str(i < 4 ? "dc1" : "dc2"),
                                           .rack = BASE_SLICE_LIT("r"),
                                           .tokens = &(int64_t){100 * i},
                                           .token_count = 1};
        OK(ring_state_apply(ring, &change, i, NULL, &next, &err));
        ring_state_release(ring);
        ring = next;
    }
    return ring;
}

static void count_warning(void *count, const char *text)
{
    (void)text;
    ++*(int *)count;
}

/* Nodes 1 and 3 may have acknowledged a write that node 2 has missed. */
TEST_LOOP(a_lost_replica_still_counts_as_missing, 0, 2)
{
    const struct model_option options[] = {
        {BASE_SLICE_LIT("class"), BASE_SLICE_LIT("NetworkTopologyStrategy")},
        {BASE_SLICE_LIT("dc1"), BASE_SLICE_LIT("3")}};
    const struct model_keyspace keyspace = {
        .name = BASE_SLICE_LIT("lab"), .replication = {options, 2}, .table_count = 1};
    struct model_schema schema = {.keyspaces = &keyspace, .keyspace_count = 1};
    const struct ring_change changes[] = {{.kind = RING_CHANGE_REMOVE, .host_id = {{1}}},
                                          {.kind = RING_CHANGE_REPLACE,
                                           .host_id = {{5}},
                                           .other = {{1}},
                                           .address = BASE_SLICE_LIT("n1:7000"),
                                           .dc = BASE_SLICE_LIT("dc1"),
                                           .rack = BASE_SLICE_LIT("r")}};
    struct ring_state *before = make_ring(), *ring;
    OK(ring_state_apply(before, &changes[_i], 5, &schema, &ring, &err));

    struct backup_node nodes[] = {{.host_id = {{2}}}, {.host_id = {{3}}}};
    struct backup_set b = {
        .schema = &schema, .ring = ring, .member_count = 4, .nodes = nodes, .node_count = 2};
    OK(backup_check_coverage(&b, NULL, NULL, &err));
    b.node_count = 1;
    EXPECT(BASE_E_UNAVAILABLE, backup_check_coverage(&b, NULL, NULL, &err));
    ck_assert_ptr_null(strstr(err.text, "repeat")); /* A restore prints this message too. */

    ring_state_release(ring);
    ring_state_release(before);
}

TEST(the_nodes_must_intersect_every_quorum)
{
    static const struct {
        const char *dc1, *dc2, *present;
        int rc, warning_count;
    } cases[] = {
        {"3", "0", "12", BASE_OK, 0},           {"3", "0", "14", BASE_E_UNAVAILABLE, 0},
        {"2", "0", "13", BASE_OK, 0},           {"2", "0", "1", BASE_E_UNAVAILABLE, 0},
        {"1", "0", "123", BASE_OK, 0},          {"1", "0", "124", BASE_E_UNAVAILABLE, 0},
        {"3", "1", "123", BASE_OK, 1},          {"3", "1", "14", BASE_OK, 1},
        {"3", "1", "4", BASE_E_UNAVAILABLE, 0}, {"5", "0", "23", BASE_OK, 0},
    };
    struct ring_state *ring = make_ring();
    for (size_t i = 0; i < BASE_COUNT(cases); i++) {
        const struct model_option options[] = {
            {BASE_SLICE_LIT("class"), BASE_SLICE_LIT("NetworkTopologyStrategy")},
            {BASE_SLICE_LIT("dc1"), base_slice_str(cases[i].dc1)},
            {BASE_SLICE_LIT("dc2"), base_slice_str(cases[i].dc2)}};
        const struct model_keyspace keyspace = {
            .name = BASE_SLICE_LIT("lab"), .replication = {options, 3}, .table_count = 1};
        struct model_schema schema = {.keyspaces = &keyspace, .keyspace_count = 1};
        struct backup_node nodes[4] = {0};
        struct backup_set b = {.schema = &schema, .ring = ring, .member_count = 4, .nodes = nodes};
        for (const char *n = cases[i].present; *n; n++)
            nodes[b.node_count++].host_id.bytes[0] = (uint8_t)(*n - '0');
        int warning_count = 0;
        EXPECT(cases[i].rc, backup_check_coverage(&b, count_warning, &warning_count, &err));
        ck_assert_int_eq(warning_count, cases[i].warning_count);
        if (strcmp(cases[i].present, "124") != 0)
            continue;
        SAYS("without n3:7000,");
        SAYS("keyspace lab");
        int64_t *bounds;
        size_t count;
        OK(backup_get_ranges(&b, &nodes[1], &keyspace, &bounds, &count, &err));
        ck_assert(count == 1 && bounds[0] == 100 && bounds[1] == 200);
        free(bounds);
    }
    ring_state_release(ring);
}
