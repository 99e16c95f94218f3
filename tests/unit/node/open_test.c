/* Tests opening, sharing and closing a data directory, also across fork(). Without these tests, two
 * processes could own one directory, a forked child could write to its parent's files, or a
 * backward clock step could repeat timestamps. */
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "tests/unit/node/node_fixture.h"

#include "base/consistency.h"
#include "base/message.h"
#include "lsm/catalog/catalog.h"
#include "model/row/read.h"
#include "node/client.h"
#include "node/cluster/cluster.h"
#include "node/os/os.h"
#include "tests/lib/ck.h"

static int open_with(const char *dir, const char *name, const char *value, struct node **out)
{
    struct node_option option = {name, value};
    struct node_config config = {.features = fixture_features(),
                                 .dir = dir,
                                 .options = &option,
                                 .option_count = name ? 1 : 0};
    return node_open(&config, out, &fixture.err);
}

TEST_GROUP(.name = "directory", .setup = fixture_make_dir, .teardown = fixture_remove_dir,
           .timeout_s = 30);

TEST(identity_is_generated_once)
{
    fixture_open();
    struct cat_identity first = fixture.node->identity;
    ck_assert_uint_eq(first.generation, 1);
    ck_assert_uint_eq(first.host_id.bytes[6] >> 4, 4);
    struct stat st;
    ck_assert_int_eq(stat(fixture.dir, &st), 0);
    ck_assert_int_eq(st.st_mode & 0777, 0700);
    fixture_close();
    fixture_open();
    ck_assert(base_uuid_equal(first.host_id, fixture.node->identity.host_id));
    ck_assert_uint_eq(fixture.node->identity.generation, 1);
    (void)node_timestamp(fixture.node);
    ck_assert_uint_eq(fixture.node->identity.generation, 2); /* only writers are counted */
    fixture_close();
}

TEST(one_directory_is_one_node)
{
    struct node *a, *b;
    char spelling[160], link[128];
    OK(open_with(fixture.dir, NULL, NULL, &a));
    snprintf(spelling, sizeof spelling, "%.60s/../%.60s/", fixture.dir,
             fixture.dir + strlen("/tmp/"));
    OK(open_with(spelling, NULL, NULL, &b));
    ck_assert_ptr_eq(a, b);
    node_release(b);
    snprintf(link, sizeof link, "%s-link", fixture.dir);
    ck_assert_int_eq(symlink(fixture.dir, link), 0);
    OK(open_with(link, "memtable_space", "64MiB", &b)); /* matches the current setting */
    ck_assert_ptr_eq(a, b);
    unlink(link);
    node_release(b);
    FAILS(BASE_E_CONFIG, open_with(fixture.dir, "memtable_space", "32MiB", &b));
    SAYS("memtable_heap_space = 64MiB, not 32MiB");
    FAILS(BASE_E_CONFIG, open_with(fixture.dir, "memtable_spaces", "32MiB", &b));
    node_release(a);
    OK(open_with(fixture.dir, "memtable_space", "32MiB", &a));
    ck_assert_uint_eq(a->settings.memtable_space, 32u << 20);
    node_release(a);
}

TEST(unrelated_directory_is_refused)
{
    char path[128];
    struct node *node;
    snprintf(path, sizeof path, "%s/letters.txt", fixture.dir);
    fclose(fopen(path, "w"));
    FAILS(BASE_E_CONFIG, open_with(fixture.dir, NULL, NULL, &node));
    ck_assert_ptr_null(node);
    SAYS("letters.txt");
    FAILS(BASE_E_IO, open_with(path, NULL, NULL, &node)); /* a file */
    SAYS("Not a directory");
    FAILS(BASE_E_NOTFOUND, open_with("/nonexistent/x", NULL, NULL, &node));
}

/* If the catalog is missing, the store must be preserved so that the catalog can be restored from a
 * backup. It must not be emptied as if it belonged to no table. */
TEST(missing_catalog_is_reported_as_corrupt)
{
    struct node *node;
    char catalog[160], away[160];
    fixture_open();
    fixture_close();
    snprintf(catalog, sizeof catalog, "%.100s/catalog/data.mdb", fixture.dir);
    snprintf(away, sizeof away, "%.100s/catalog/away", fixture.dir);
    ck_assert_int_eq(rename(catalog, away), 0);
    for (int i = 0; i < 2; i++) {
        FAILS(BASE_E_CORRUPT, open_with(fixture.dir, NULL, NULL, &node));
        SAYS("catalog/data.mdb is missing or empty");
    }
    ck_assert_int_eq(rename(away, catalog), 0);
    fixture_open();
    ck_assert_uint_eq(fixture.node->identity.generation, 1);
    fixture_close();
}

static void speak(int greatest)
{
    char versions[16];
    snprintf(versions, sizeof versions, "1-%d", greatest);
    setenv("RINGLET_TEST_VERSIONS", versions, 1);
}

/* An embedded node has no other members to wait for. Once a later version has opened the directory,
 * an older one must refuse it. */
TEST(an_older_program_is_refused)
{
    struct node *node;
    speak(BASE_VERSION_GREATEST + 1);
    fixture_open();
    fixture_close();
    unsetenv("RINGLET_TEST_VERSIONS");
    for (int i = 0; i < 2; i++) {
        FAILS(BASE_E_VERSION, open_with(fixture.dir, NULL, NULL, &node));
        SAYS("requires a newer Ringlet release");
        SAYS("nothing was changed");
    }
    speak(BASE_VERSION_GREATEST + 2);
    fixture_open();
    ck_assert_uint_eq(fixture.node->identity.generation, 2); /* failed opens are not counted */
    fixture_close();
    unsetenv("RINGLET_TEST_VERSIONS");
}

/* The listener opens shortly before the node can serve sessions. A readiness check in that interval
 * must report that the node is starting. */
TEST(a_node_that_starts_is_not_ready)
{
    fixture_open();
    const struct node_backend *backend = atomic_load(&fixture.node->backend);
    OK(node_cluster_check_ready(fixture.node, &fixture.err));
    atomic_store(&fixture.node->backend, NULL);
    FAILS(BASE_E_STOPPED, node_cluster_check_ready(fixture.node, &fixture.err));
    SAYS("it is starting");
    atomic_store(&fixture.node->backend, backend);
    fixture_close();
}

TEST(config_file_in_directory_is_applied)
{
    char path[128];
    struct node *node;
    snprintf(path, sizeof path, "%s/ringlet.yaml", fixture.dir);
    FILE *f = fopen(path, "w");
    fputs("memtable_space: 16MiB\ncluster_name: ours\n", f);
    fclose(f);
    OK(open_with(fixture.dir, "file_cache_size", "2MiB", &node));
    ck_assert_uint_eq(node->settings.memtable_space, 16u << 20);
    ck_assert_uint_eq(node->settings.file_cache_size, 2u << 20);
    ck_assert_str_eq(node->identity.cluster_name, "ours");
    node_release(node);
    unlink(path);
    OK(open_with(fixture.dir, NULL, NULL, &node));
    ck_assert_str_eq(node->identity.cluster_name, "ours");
    node_release(node);
    FAILS(BASE_E_CONFIG, open_with(fixture.dir, "cluster_name", "theirs", &node));
    SAYS("belongs to \"ours\"");
}

TEST(temporary_directory_is_removed)
{
    char inner[96];
    struct node *node;
    snprintf(inner, sizeof inner, "%s/t", fixture.dir);
    struct node_config config = {.features = fixture_features(), .dir = inner, .temporary = true};
    OK(node_open(&config, &node, &fixture.err));
    ck_assert_int_eq(access(inner, F_OK), 0);
    ck_assert(node_timestamp(node) > 0);
    node_release(node);
    ck_assert_int_ne(access(inner, F_OK), 0);
}

TEST_GROUP(.name = "node", .setup = fixture_setup, .teardown = fixture_teardown, .timeout_s = 30);

static int run_child(int (*body)(void))
{
    int status;
    pid_t child = fork();
    if (child == 0)
        _exit(body());
    waitpid(child, &status, 0);
    return status;
}

/* Functions that run in a forked child. Each returns 0 on success. */
static int child_uses_parents_node(void)
{
    struct node *node;
    if (node_is_forked(fixture.node) || fixture_get(fixture.session, "s1", 1) != 20)
        return 1;
    if (open_with(fixture.dir, NULL, NULL, &node) != BASE_OK || node != fixture.node)
        return 2;
    node_release(node);
    if (open_with(fixture.dir, "num_tokens", "1", &node) != BASE_E_CONFIG)
        return 3;
    fixture_close(); /* closes only the child's state, without a flush or an unlock */
    return 0;
}

TEST(forked_child_attaches_to_parent)
{
    OK(fixture_write(fixture.session, "s1", 1, 20));
    ck_assert_int_eq(run_child(child_uses_parents_node), 0);
    OK(fixture_write(fixture.session, "s1", 2, 21));
    ck_assert_int_eq(fixture_get(fixture.session, "s1", 1), 20);
    ck_assert_int_eq(fixture_get(fixture.session, "s1", 2), 21);
    FAILS(BASE_E_CONFIG,
          /* the parent still has the node open */
          open_with(fixture.dir, "num_tokens", "1", &(struct node *){NULL}));
}

/* A surviving child must not keep the directory locked after the parent has released it. */
TEST(a_childs_copy_of_the_lock_does_not_hold)
{
    int pipe_fd[2];
    ck_assert_int_eq(pipe(pipe_fd), 0);
    pid_t child = fork();
    if (child == 0) {
        char c;
        close(pipe_fd[1]);
        _exit(read(pipe_fd[0], &c, 1) == 0 ? 0 : 1);
    }
    close(pipe_fd[0]);
    fixture_close();
    fixture_open();
    fixture_find_table();
    ck_assert_int_eq(fixture_count(fixture.session), 0);
    close(pipe_fd[1]);
    int status;
    waitpid(child, &status, 0);
    ck_assert_int_eq(status, 0);
}

static int child_opens_after_parent(void)
{
    struct node *node;
    struct node_config config = {.features = fixture_features(), .dir = fixture.dir};
    for (int i = 0; i < 12000; i++) {
        int rc = node_open(&config, &node, &fixture.err);
        if (rc == BASE_OK) {
            node_release(node);
            return 0;
        }
        if (rc != BASE_E_BUSY)
            return 1;
        usleep(10000);
    }
    return 2;
}

/* A child can take over the directory with a node of its own, although it inherited the memory of
 * the parent's node registry. */
TEST(a_child_can_take_over)
{
    pid_t child = fork();
    if (child == 0)
        _exit(child_opens_after_parent());
    usleep(50000);
    fixture_close();
    int status;
    waitpid(child, &status, 0);
    ck_assert_int_eq(status, 0);
    fixture_open();
}

TEST(the_lock_names_its_owner)
{
    char command[256];
    snprintf(command, sizeof command, "test \"$(head -1 %s/LOCK)\" = %ld", fixture.dir,
             (long)getpid());
    ck_assert_int_eq(system(command), 0);
}

/* Timestamps. */

#define STAMPS 20000
static int64_t stamps[4 * STAMPS]; /* each thread fills a quarter */

static void *draw(void *arg)
{
    int64_t *out = arg;
    for (int i = 0; i < STAMPS; i++)
        out[i] = node_timestamp(fixture.node);
    return NULL;
}

static int by_value(const void *a, const void *b)
{
    int64_t x = *(const int64_t *)a, y = *(const int64_t *)b;
    return (x > y) - (x < y);
}

TEST(timestamps_never_repeat)
{
    pthread_t threads[4];
    for (int i = 0; i < 4; i++)
        ck_assert_int_eq(pthread_create(&threads[i], NULL, draw, &stamps[i * STAMPS]), 0);
    for (int i = 0; i < 4; i++)
        pthread_join(threads[i], NULL);
    for (int i = 1; i < 4 * STAMPS; i++)
        ck_assert(i % STAMPS == 0 || stamps[i - 1] < stamps[i]);
    qsort(stamps, 4 * STAMPS, sizeof stamps[0], by_value);
    for (int i = 1; i < 4 * STAMPS; i++)
        ck_assert_int_lt(stamps[i - 1], stamps[i]);
}

/* Simulates a backward clock step by raising the stored timestamp floor. The node cannot
 * distinguish the two. tests/proc/timestamp_floors_test has steps of over a minute. */
TEST(timestamps_increase_after_clock_steps_back)
{
    struct cat_catalog *catalog;
    char path[96];
    int64_t limit, before = node_timestamp(fixture.node);
    OK(cat_local_get_i64(fixture.node->catalog, "timestamp_floor_us", &limit, &fixture.err));
    ck_assert_int_gt(limit, before); /* the floor that a crash would leave now */
    fixture_close();
    snprintf(path, sizeof path, "%s/catalog", fixture.dir);
    OK(cat_open_lmdb(path, &catalog, &fixture.err));
    OK(cat_local_get_i64(catalog, "timestamp_floor_us", &limit, &fixture.err));
    ck_assert_int_eq(limit, before + 1); /* a clean close stores the exact value */
    int64_t ahead = before + 50 * 1000000LL;
    OK(cat_local_put_i64(catalog, "timestamp_floor_us", ahead, &fixture.err));
    cat_close(catalog);
    fixture_open();
    ck_assert_int_gt(node_timestamp(fixture.node), ahead);
}

/* The timestamp floor is renewed in the background, well before timestamps reach it. */
TEST(the_floor_moves_ahead_in_time)
{
    struct nodei_shared_state *t = fixture.node->shared_state;
    _Atomic int64_t *durable = &fixture.node->timestamps.durable_us;
    int64_t first = node_timestamp(fixture.node), limit = atomic_load(durable);
    ck_assert_int_ge(limit, first + 5000000);
    atomic_store(&t->last_us, limit - 1000000); /* nine seconds later */
    ck_assert_int_lt(node_timestamp(fixture.node), limit);
    UNTIL(atomic_load(durable) != limit, "the floor stays");
    ck_assert_int_ge(atomic_load(durable), limit + 8000000);
}

static uint64_t pending(int lane)
{
    struct node_lane_stats stats;
    node_executor_get_stats(fixture.node->executor, (enum base_lane)lane, &stats);
    return stats.pending;
}

TEST(nothing_wakes_up_when_idle)
{
    struct node_lane_stats before[BASE_LANE_COUNT], after[BASE_LANE_COUNT];
    OK(fixture_write(fixture.session, "s1", 1, 20));
    ck_assert_int_eq(fixture_get(fixture.session, "s1", 1), 20);
    for (int i = 0; i < BASE_LANE_COUNT; i++) /* wait for the commit log sync */
        UNTIL(pending(i) == 0, "lane %d: jobs do not end", i);
    usleep(200000);
    for (int i = 0; i < BASE_LANE_COUNT; i++)
        node_executor_get_stats(fixture.node->executor, (enum base_lane)i, &before[i]);
    usleep(700000);
    for (int i = 0; i < BASE_LANE_COUNT; i++) {
        node_executor_get_stats(fixture.node->executor, (enum base_lane)i, &after[i]);
        ck_assert_uint_eq(before[i].wakeups, after[i].wakeups);
        ck_assert_uint_eq(after[i].pending, 0);
    }
}
