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

#include "backup/repository/backup_private.h"
#include "base/checksum.h"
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

static char dir[64];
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
    strcpy(dir, "/tmp/ringlet-backup-test-XXXXXX");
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
    char partial[128];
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
    char path[256];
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
    char path[128];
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
    EXPECT(BASE_E_VERSION, load_manifest(3, "1", valid, 0));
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
