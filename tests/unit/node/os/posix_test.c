/* Tests the real file system, clock and RNG. Without these tests, the store would rely on
 * guarantees of base/fs.h that only the simulator is known to meet, such as short reads, error
 * codes and zeros after preallocation. */
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/err.h"
#include "base/fs.h"
#include "node/os/os.h"
#include "tests/lib/ck.h"

static char dir[64];
static struct base_err err;

static void make_dir(void)
{
    snprintf(dir, sizeof dir, "/tmp/ringlet-posix-XXXXXX");
    ck_assert_ptr_nonnull(mkdtemp(dir));
}

static void remove_dir(void)
{
    char command[128];
    snprintf(command, sizeof command, "rm -rf %s", dir);
    ck_assert_int_eq(system(command), 0);
}

static const char *path_of(const char *name)
{
    static char path[2][128];
    static int turn;
    turn = !turn;
    snprintf(path[turn], sizeof path[turn], "%s/%s", dir, name);
    return path[turn];
}

static struct base_file *open_file(const char *name, int flags)
{
    struct base_file *f;
    ck_assert_msg(base_fs_open(node_posix_fs(), path_of(name), flags, &f, &err) == 0, "%s",
                  err.text);
    return f;
}

TEST_GROUP(.setup = make_dir, .teardown = remove_dir);

TEST(reads_are_short_only_at_the_end)
{
    struct base_file *f = open_file("a", BASE_OPEN_READ | BASE_OPEN_WRITE | BASE_OPEN_CREATE);
    char buf[16] = {0};
    size_t got;
    ck_assert_int_eq(base_file_write(f, 3, "hello", 5, &err), 0);
    ck_assert_int_eq(base_file_read(f, 0, buf, sizeof buf, &got, &err), 0);
    ck_assert_uint_eq(got, 8);
    ck_assert_mem_eq(buf, "\0\0\0hello", 8);
    ck_assert_int_eq(base_file_read(f, 8, buf, sizeof buf, &got, &err), 0);
    ck_assert_uint_eq(got, 0);
    ck_assert_int_eq(base_file_read(f, 1000, buf, sizeof buf, &got, &err), 0);
    ck_assert_uint_eq(got, 0);
    uint64_t size;
    ck_assert_int_eq(base_file_size(f, &size, &err), 0);
    ck_assert_uint_eq(size, 8);
    ck_assert_int_eq(base_file_truncate(f, 4, &err), 0);
    ck_assert_int_eq(base_file_sync(f, &err), 0);
    ck_assert_int_eq(base_file_read(f, 0, buf, sizeof buf, &got, &err), 0);
    ck_assert_uint_eq(got, 4);
    base_file_close(f);
    struct stat st;
    ck_assert_int_eq(stat(path_of("a"), &st), 0);
    ck_assert_int_eq(st.st_mode & 0777, 0600);
}

TEST(open_reports_missing_and_existing_files)
{
    struct base_file *f;
    ck_assert_int_eq(base_fs_open(node_posix_fs(), path_of("no"), BASE_OPEN_READ, &f, &err),
                     BASE_E_NOTFOUND);
    ck_assert_ptr_null(f);
    ck_assert_ptr_nonnull(strstr(err.text, path_of("no")));
    int exclusive = BASE_OPEN_WRITE | BASE_OPEN_CREATE | BASE_OPEN_EXCLUSIVE;
    base_file_close(open_file("b", exclusive));
    ck_assert_int_eq(base_fs_open(node_posix_fs(), path_of("b"), exclusive, &f, &err),
                     BASE_E_EXISTS);
}

TEST(preallocation_takes_space_and_reads_zeros)
{
    struct base_file *f = open_file("c", BASE_OPEN_READ | BASE_OPEN_WRITE | BASE_OPEN_CREATE);
    ck_assert_int_eq(base_file_write(f, 0, "x", 1, &err), 0);
    ck_assert_int_eq(base_file_preallocate(f, 1000000, &err), 0);
    uint64_t size;
    ck_assert_int_eq(base_file_size(f, &size, &err), 0);
    ck_assert_uint_eq(size, 1000000);
    static uint8_t buf[1000000];
    size_t got;
    ck_assert_int_eq(base_file_read(f, 0, buf, sizeof buf, &got, &err), 0);
    ck_assert_uint_eq(got, sizeof buf);
    ck_assert_uint_eq(buf[0], 'x');
    static const uint8_t zeros[sizeof buf - 1];
    ck_assert_int_eq(memcmp(buf + 1, zeros, sizeof zeros), 0);
    struct stat st;
    ck_assert_int_eq(stat(path_of("c"), &st), 0);
    ck_assert_int_ge(st.st_blocks * 512, 1000000);
    /* Preallocating a smaller size must not discard written data. */
    ck_assert_int_eq(base_file_preallocate(f, 10, &err), 0);
    ck_assert_int_eq(base_file_size(f, &size, &err), 0);
    ck_assert_uint_eq(size, 1000000);
    base_file_close(f);
}

/* Simulates a full disk with a file size limit. The kernel writes part of the data and then
 * fails. */
TEST(a_full_disk_is_named)
{
    signal(SIGXFSZ, SIG_IGN);
    struct rlimit before, limit;
    ck_assert_int_eq(getrlimit(RLIMIT_FSIZE, &before), 0);
    struct base_file *f = open_file("d", BASE_OPEN_READ | BASE_OPEN_WRITE | BASE_OPEN_CREATE);
    limit = before;
    limit.rlim_cur = 10000;
    ck_assert_int_eq(setrlimit(RLIMIT_FSIZE, &limit), 0);
    static const uint8_t buf[20000];
    struct base_err full = {0};
    int rc = base_file_write(f, 0, buf, sizeof buf, &full);
    int rc2 = base_file_preallocate(f, 1000000, &err);
    ck_assert_int_eq(setrlimit(RLIMIT_FSIZE, &before), 0);
    ck_assert_int_eq(rc, BASE_E_NOSPACE);
    ck_assert_ptr_nonnull(strstr(full.text, "write "));
    ck_assert_ptr_nonnull(strstr(full.text, dir));
    ck_assert_int_eq(rc2, BASE_E_NOSPACE);
    uint64_t size;
    ck_assert_int_eq(base_file_size(f, &size, &err), 0);
    ck_assert_uint_le(size, 10000);
    ck_assert_int_eq(base_file_write(f, 0, buf, sizeof buf, &err), 0);
    base_file_close(f);
}

TEST(only_regular_files_are_opened)
{
    struct base_file *f;
    ck_assert_int_eq(mkfifo(path_of("fifo"), 0600), 0);
    const char *const paths[] = {path_of("fifo"), "/dev/null", dir};
    for (size_t i = 0; i < sizeof paths / sizeof paths[0]; i++)
        ck_assert_int_eq(base_fs_open(node_posix_fs(), paths[i], BASE_OPEN_READ, &f, &err),
                         BASE_E_CORRUPT);
}

static int ignore_name(void *ctx, const char *name)
{
    (void)ctx, (void)name;
    return BASE_OK;
}

/* This is what protects a store from a link that appears after the node has opened it. */
TEST(no_operation_follows_a_link)
{
    struct base_fs *fs = node_posix_fs();
    struct base_file *f;
    const int create = BASE_OPEN_WRITE | BASE_OPEN_CREATE, refused = BASE_E_CONFIG;
    ck_assert_int_eq(base_fs_mkdir(fs, path_of("real"), &err), 0);
    ck_assert_int_eq(base_fs_mkdir(fs, path_of("real/sub"), &err), 0);
    base_file_close(open_file("real/file", create));
    ck_assert_int_eq(symlink("real", path_of("link")), 0);
    ck_assert_int_eq(symlink("real/new", path_of("dangling")), 0);

    ck_assert_int_eq(base_fs_open(fs, path_of("dangling"), create, &f, &err), refused);
    ck_assert_int_eq(base_fs_open(fs, path_of("link/new"), create, &f, &err), refused);
    ck_assert_ptr_nonnull(strstr(err.text, "/link is a symbolic link"));
    ck_assert_int_eq(
        base_fs_open(node_read_only_fs(), path_of("link/file"), BASE_OPEN_READ, &f, &err), refused);
    ck_assert_int_eq(base_fs_remove(fs, path_of("link/file"), &err), refused);
    ck_assert_int_eq(base_fs_rename(fs, path_of("link/file"), path_of("new"), &err), refused);
    ck_assert_int_eq(base_fs_rename(fs, path_of("real/file"), path_of("link/new"), &err), refused);
    ck_assert_int_eq(base_fs_link(fs, path_of("link/file"), path_of("new"), &err), refused);
    ck_assert_int_eq(base_fs_mkdir(fs, path_of("link"), &err), refused);
    ck_assert_int_eq(base_fs_mkdir(fs, path_of("link/new"), &err), refused);
    ck_assert_int_eq(base_fs_rmdir(fs, path_of("link/sub"), &err), refused);
    ck_assert_int_eq(base_fs_list(fs, path_of("link"), ignore_name, NULL, &err), refused);
    ck_assert_int_eq(base_fs_list(fs, path_of("link/"), ignore_name, NULL, &err), refused);
    ck_assert_int_eq(base_fs_sync_dir(fs, path_of("link/sub"), &err), refused);
    ck_assert_int_ne(access(path_of("real/new"), F_OK), 0);
}

TEST(direct_is_only_a_hint)
{
    struct base_file *f =
        open_file("e", BASE_OPEN_WRITE | BASE_OPEN_CREATE | BASE_OPEN_EXCLUSIVE | BASE_OPEN_DIRECT);
    uint8_t *block = aligned_alloc(4096, 16384), buf[16384 + 7];
    ck_assert_ptr_nonnull(block);
    for (size_t i = 0; i < 16384; i++)
        block[i] = (uint8_t)(i * 7 + i / 4096);
    ck_assert_int_eq(base_file_write(f, 0, block, 16384, &err), 0);
    ck_assert_int_eq(base_file_write(f, 16384, "trailer", 7, &err), 0);
    ck_assert_int_eq(base_file_sync(f, &err), 0);
    base_file_close(f);
    f = open_file("e", BASE_OPEN_READ);
    size_t got;
    ck_assert_int_eq(base_file_read(f, 0, buf, sizeof buf, &got, &err), 0);
    ck_assert_uint_eq(got, sizeof buf);
    ck_assert_mem_eq(buf, block, 16384);
    ck_assert_mem_eq(buf + 16384, "trailer", 7);
    base_file_close(f);
    free(block);
}

static int gather(void *ctx, const char *name)
{
    strcat(ctx, name);
    return 0;
}

static int stop_at_once(void *ctx, const char *name)
{
    (void)name;
    ++*(int *)ctx;
    return 77;
}

TEST(names)
{
    struct base_fs *fs = node_posix_fs();
    ck_assert_int_eq(base_fs_mkdir(fs, path_of("sub"), &err), 0);
    ck_assert_int_eq(base_fs_mkdir(fs, path_of("sub"), &err), 0);
    base_file_close(open_file("sub/f", BASE_OPEN_WRITE | BASE_OPEN_CREATE));
    ck_assert_int_ne(base_fs_mkdir(fs, path_of("sub/f"), &err), 0);
    ck_assert_int_eq(base_fs_link(fs, path_of("sub/f"), path_of("sub/g"), &err), 0);
    ck_assert_int_eq(base_fs_link(fs, path_of("sub/f"), path_of("sub/g"), &err), BASE_E_EXISTS);
    ck_assert_int_eq(base_fs_rename(fs, path_of("sub/f"), path_of("sub/h"), &err), 0);
    ck_assert_int_eq(base_fs_rename(fs, path_of("sub/f"), path_of("sub/h"), &err), BASE_E_NOTFOUND);
    ck_assert_int_eq(base_fs_rename(fs, path_of("sub/g"), path_of("sub/i"), &err), 0);
    char found[32] = "";
    ck_assert_int_eq(base_fs_list(fs, path_of("sub"), gather, found, &err), 0);
    ck_assert(strcmp(found, "hi") == 0 || strcmp(found, "ih") == 0);
    int calls = 0;
    ck_assert_int_eq(base_fs_list(fs, path_of("sub"), stop_at_once, &calls, &err), 77);
    ck_assert_int_eq(calls, 1);
    ck_assert_int_eq(base_fs_list(fs, path_of("none"), gather, found, &err), BASE_E_NOTFOUND);
    ck_assert_int_eq(base_fs_sync_dir(fs, path_of("sub"), &err), 0);
    ck_assert_int_ne(base_fs_rmdir(fs, path_of("sub"), &err), 0);
    ck_assert_int_eq(base_fs_remove(fs, path_of("sub/h"), &err), 0);
    ck_assert_int_eq(base_fs_remove(fs, path_of("sub/h"), &err), BASE_E_NOTFOUND);
    ck_assert_int_eq(base_fs_remove(fs, path_of("sub/i"), &err), 0);
    ck_assert_int_eq(base_fs_rmdir(fs, path_of("sub"), &err), 0);
}

TEST(descriptors_are_not_inherited_by_programs)
{
    struct base_file *f = open_file("z", BASE_OPEN_WRITE | BASE_OPEN_CREATE | BASE_OPEN_DIRECT);
    char command[128];
    snprintf(command, sizeof command, "! ls -l /proc/self/fd | grep -q %s/z", dir);
    ck_assert_int_eq(system(command), 0);
    base_file_close(f);
}

/* Creates a file whose only byte is the first of its name, and opens it through the cache. */
static struct base_file *open_cached(const char *name)
{
    struct base_file *f = open_file(name, BASE_OPEN_WRITE | BASE_OPEN_CREATE);
    ck_assert_int_eq(base_file_write(f, 0, name, 1, &err), 0);
    base_file_close(f);
    return open_file(name, BASE_OPEN_READ | BASE_OPEN_CACHED);
}

/* Returns the file's first byte, or the negated error. */
static int read_byte(struct base_file *f)
{
    char byte;
    size_t got;
    const int rc = base_file_read(f, 0, &byte, 1, &got, NULL);
    return rc ? -rc : byte;
}

TEST(evicted_files_keep_their_contents)
{
    struct base_fs *fs = node_posix_fs();
    struct base_file *f[5];
    setenv("RINGLET_OPEN_FILES_MAX", "1", 1);
    for (int i = 0; i < 5; i++)
        f[i] = open_cached((char[]){(char)('a' + i), 0});
    ck_assert_int_eq(base_fs_remove(fs, path_of("a"), &err), 0);
    ck_assert_int_eq(base_fs_rename(fs, path_of("b"), path_of("c"), &err), 0);
    ck_assert_int_eq(unlink(path_of("d")), 0); /* as by another process */
    ck_assert_int_eq(read_byte(f[3]), -BASE_E_BUSY);
    ck_assert_int_eq(link(path_of("e"), path_of("d")), 0);
    for (int i = 0; i < 5; i++) {
        ck_assert_int_eq(read_byte(f[i]), i == 3 ? -BASE_E_BUSY : 'a' + i);
        base_file_close(f[i]);
    }
    setenv("RINGLET_OPEN_FILES_MAX", "many", 1);
    ck_assert_int_eq(base_fs_open(fs, path_of("e"), BASE_OPEN_READ | BASE_OPEN_CACHED, f, &err),
                     BASE_E_CONFIG);
    unsetenv("RINGLET_OPEN_FILES_MAX");
}

enum { SHARED_COUNT = 8 };

static void *read_shared_files(void *ctx)
{
    struct base_file **files = ctx;
    for (int i = 0; i < 2000; i++)
        if (read_byte(files[i % SHARED_COUNT]) != 'a' + i % SHARED_COUNT)
            return ctx;
    return NULL;
}

TEST(threads_never_read_through_an_evicted_descriptor)
{
    struct base_file *files[SHARED_COUNT];
    pthread_t threads[4];
    void *failure;
    setenv("RINGLET_OPEN_FILES_MAX", "2", 1);
    for (int i = 0; i < SHARED_COUNT; i++)
        files[i] = open_cached((char[]){(char)('a' + i), 0});
    for (int i = 0; i < 4; i++)
        ck_assert_int_eq(pthread_create(&threads[i], NULL, read_shared_files, files), 0);
    ck_assert_int_eq(base_fs_rename(node_posix_fs(), path_of("a"), path_of("b"), &err), 0);
    for (int i = 0; i < 4; i++)
        ck_assert(pthread_join(threads[i], &failure) == 0 && !failure);
    for (int i = 0; i < SHARED_COUNT; i++)
        base_file_close(files[i]);
    unsetenv("RINGLET_OPEN_FILES_MAX");
}

TEST(clock_and_random)
{
    struct base_clock *clock = node_real_clock();
    struct base_mono_ns a = base_clock_mono(clock), b = base_clock_mono(clock);
    ck_assert_uint_ge(b.ns, a.ns);
    ck_assert_int_gt(base_clock_wall_s(clock), 1600000000);
    uint64_t x = base_random_u64(node_real_random()), y = base_random_u64(node_real_random());
    ck_assert(x != y);
    uint8_t large[100000] = {0};
    struct base_random *random = node_real_random();
    random->ops->fill(random, large, sizeof large);
    size_t zeros = 0;
    for (size_t i = 0; i < sizeof large; i++)
        zeros += large[i] == 0;
    ck_assert_uint_lt(zeros, 1000);
}
