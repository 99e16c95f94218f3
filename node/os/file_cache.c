/* The cache of descriptors (file_cache.h). Eviction follows the CLOCK algorithm, so that a hit only
 * changes atomic variables of its own file.
 *
 * Invariants:
 *  1. `users` is CLOSED if the file has no descriptor, and otherwise counts the threads and pins
 *     that use `fd`. It changes from or to CLOSED only under the mutex, and to CLOSED only from 0.
 *  2. A file is in `queue` exactly if it has a descriptor.
 *  3. A file is in one of the `buckets` until it is pinned or closed.
 *  4. No other lock is taken, and no file is opened, while the mutex is held. */
#include "node/os/file_cache.h"

#include <fcntl.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <sys/queue.h>
#include <sys/resource.h>
#include <unistd.h>

#include "base/assert_locked.h"
#include "base/checksum.h"
#include "base/err.h"
#include "node/os/os.h"

#define CAPACITY_VARIABLE "RINGLET_OPEN_FILES_MAX"
enum {
    CLOSED = -1,
    LIMIT_DIVISOR = 4,   /* the cache's share of RLIMIT_NOFILE */
    RESERVE_DIVISOR = 8, /* the share of RLIMIT_NOFILE that the cache tries to leave free */
    SHRUNK_MIN = 16,     /* descriptors that the cache does not give up, so that reads can go on */
    BUCKET_COUNT = 1024,
};

/* Distinguishes a file from a later one at the same path, which may reuse its inode number. */
struct identity {
    uint64_t device, inode;
    int64_t created_s, created_ns; /* the time of modification if the file system lacks this one */
};

struct nodei_cached_file {
    atomic_int users;
    atomic_bool was_used; /* since the file last reached the head of the queue */
    int fd;
    unsigned refs; /* the opener, and threads that are pinning the file; guarded by the mutex */
    bool is_pinned;
    struct identity identity;
    TAILQ_ENTRY(nodei_cached_file) in_queue;
    LIST_ENTRY(nodei_cached_file) in_bucket;
    char path[];
};

LIST_HEAD(bucket, nodei_cached_file);

static struct {
    pthread_mutex_t mutex;
    TAILQ_HEAD(, nodei_cached_file) queue;
    size_t count;           /* of the files in the queue */
    atomic_size_t capacity; /* from the environment, or 0 */
    struct bucket buckets[BUCKET_COUNT];
} cache = {.mutex = PTHREAD_MUTEX_INITIALIZER, .queue = TAILQ_HEAD_INITIALIZER(cache.queue)};

static struct bucket *get_bucket(const char *path)
{
    return &cache.buckets[base_checksum(path, strlen(path)) % BUCKET_COUNT];
}

/* Eviction. */

/* Closes idle descriptors until `count` are left, and returns whether it has closed any. */
static bool evict_down_to(size_t count)
{
    BASE_ASSERT_LOCKED(&cache.mutex);

    const size_t before = cache.count;
    for (size_t steps = 2 * before; steps > 0 && cache.count > count; steps--) {
        struct nodei_cached_file *file = TAILQ_FIRST(&cache.queue);
        int idle = 0;
        TAILQ_REMOVE(&cache.queue, file, in_queue);
        if (!atomic_exchange(&file->was_used, false) &&
            atomic_compare_exchange_strong(&file->users, &idle, CLOSED)) {
            close(file->fd);
            cache.count--;
        } else {
            TAILQ_INSERT_TAIL(&cache.queue, file, in_queue);
        }
    }
    return cache.count < before;
}

/* Closes half of the descriptors, but leaves at least `count_min`. */
static bool halve(size_t count_min)
{
    pthread_mutex_lock(&cache.mutex);
    const bool has_closed =
        evict_down_to(cache.count / 2 > count_min ? cache.count / 2 : count_min);
    pthread_mutex_unlock(&cache.mutex);
    return has_closed;
}

bool nodei_file_cache_shrink(void)
{
    return halve(SHRUNK_MIN);
}

/* Opening. */

/* Adds a user to the file, unless it has no descriptor. */
static bool try_acquire(struct nodei_cached_file *file)
{
    int users = atomic_load_explicit(&file->users, memory_order_relaxed);
    while (users != CLOSED && !atomic_compare_exchange_weak(&file->users, &users, users + 1))
        continue;
    return users != CLOSED;
}

/* Takes ownership of `fd`, a descriptor of the file, and adds a user. */
static void insert(struct nodei_cached_file *file, int fd)
{
    struct rlimit limit = {.rlim_cur = RLIM_INFINITY};
    (void)getrlimit(RLIMIT_NOFILE, &limit); /* each time, because the host may change it */
    const size_t chosen = atomic_load(&cache.capacity);

    pthread_mutex_lock(&cache.mutex);
    if (try_acquire(file)) { /* another thread was faster */
        close(fd);
    } else {
        file->fd = fd;
        atomic_store(&file->users, 1);
        TAILQ_INSERT_TAIL(&cache.queue, file, in_queue);
        cache.count++;
        evict_down_to(chosen ? chosen : (size_t)(limit.rlim_cur / LIMIT_DIVISOR));
    }
    pthread_mutex_unlock(&cache.mutex);

    /* The kernel assigns the lowest free number, so a high one means that few are left. */
    if ((rlim_t)fd >= limit.rlim_cur - limit.rlim_cur / RESERVE_DIVISOR)
        nodei_file_cache_shrink();
}

static bool identify(int fd, struct identity *out)
{
    struct stat st;
    struct statx extended;
    if (fstat(fd, &st) != 0)
        return false;
    *out = (struct identity){st.st_dev, st.st_ino, st.st_mtim.tv_sec, st.st_mtim.tv_nsec};
    if (statx(fd, "", AT_EMPTY_PATH, STATX_BTIME, &extended) == 0 &&
        (extended.stx_mask & STATX_BTIME)) {
        out->created_s = extended.stx_btime.tv_sec;
        out->created_ns = extended.stx_btime.tv_nsec;
    }
    return true;
}

static int open_descriptor(const char *path, int *fd, struct identity *identity,
                           struct base_err *err)
{
    int rc = node_open_file(path, O_RDONLY, fd, err);
    if (rc == BASE_OK && !identify(*fd, identity)) {
        rc = base_err_errno(err, "stat", path);
        close(*fd);
    }
    return rc;
}

static int read_capacity(struct base_err *err)
{
    const char *text = getenv(CAPACITY_VARIABLE);
    char *end = "";
    const long long capacity = text ? strtoll(text, &end, 10) : 0;
    if (*end || (text && *text && capacity < 1))
        return base_err_set(err, BASE_E_CONFIG,
                            CAPACITY_VARIABLE " must be a positive number, not \"%s\"", text);
    atomic_store(&cache.capacity, (size_t)capacity);
    return BASE_OK;
}

int nodei_cached_file_open(const char *path, struct nodei_cached_file **out, struct base_err *err)
{
    const size_t path_size = strlen(path) + 1;
    struct nodei_cached_file *file = calloc(1, sizeof *file + path_size);
    int fd, rc = file ? read_capacity(err) : base_err_no_memory(err, path);
    *out = NULL;
    if (rc != BASE_OK || (rc = open_descriptor(path, &fd, &file->identity, err)) != BASE_OK) {
        free(file);
        return rc;
    }

    memcpy(file->path, path, path_size);
    atomic_init(&file->users, CLOSED);
    file->refs = 1;
    insert(file, fd);

    pthread_mutex_lock(&cache.mutex);
    LIST_INSERT_HEAD(get_bucket(path), file, in_bucket);
    pthread_mutex_unlock(&cache.mutex);
    nodei_cached_file_release(file);
    *out = file;
    return BASE_OK;
}

void nodei_cached_file_close(struct nodei_cached_file *file)
{
    pthread_mutex_lock(&cache.mutex);
    BASE_ASSERT(file->refs > 0);
    const bool is_last = --file->refs == 0, is_open = atomic_load(&file->users) != CLOSED;
    if (is_last && !file->is_pinned)
        LIST_REMOVE(file, in_bucket);
    if (is_last && is_open) {
        TAILQ_REMOVE(&cache.queue, file, in_queue);
        cache.count--;
    }
    pthread_mutex_unlock(&cache.mutex);
    if (is_last && is_open)
        close(file->fd); /* without the mutex, because freeing a removed file takes time */
    if (is_last)
        free(file);
}

/* Using. */

/* Opens a file whose descriptor was evicted, and adds a user. */
static int reopen(struct nodei_cached_file *file, struct base_err *err)
{
    struct base_err cause = {0};
    struct identity identity;
    int fd, rc;

    do /* IO includes a lack of descriptors, and a read may take even the last ones of the cache */
        rc = open_descriptor(file->path, &fd, &identity, &cause);
    while (rc == BASE_E_IO && halve(0));
    if (rc == BASE_OK && memcmp(&identity, &file->identity, sizeof identity) == 0) {
        insert(file, fd);
        return BASE_OK;
    }

    if (rc == BASE_OK)
        close(fd);
    if (try_acquire(file)) /* it was pinned meanwhile */
        return BASE_OK;

    if (rc == BASE_OK || rc == BASE_E_NOTFOUND)
        return base_err_set(err, BASE_E_BUSY, "%s was replaced or removed after it was opened",
                            file->path);
    return base_err_set(err,
                        rc == BASE_E_IO || rc == BASE_E_NOMEM ? BASE_E_OVERLOADED : BASE_E_BUSY,
                        "%s", cause.text);
}

int nodei_cached_file_acquire(struct nodei_cached_file *file, int *fd, struct base_err *err)
{
    const int rc = try_acquire(file) ? BASE_OK : reopen(file, err);
    *fd = rc == BASE_OK ? file->fd : -1;
    atomic_store_explicit(&file->was_used, true, memory_order_relaxed);
    return rc;
}

void nodei_cached_file_release(struct nodei_cached_file *file)
{
    atomic_fetch_sub_explicit(&file->users, 1, memory_order_release);
}

void nodei_file_cache_pin(const char *path)
{
    for (;;) {
        struct nodei_cached_file *file;
        int fd;
        pthread_mutex_lock(&cache.mutex);
        file = LIST_FIRST(get_bucket(path));
        while (file && strcmp(file->path, path) != 0)
            file = LIST_NEXT(file, in_bucket);
        if (file) {
            LIST_REMOVE(file, in_bucket);
            file->is_pinned = true;
            file->refs++;
        }
        pthread_mutex_unlock(&cache.mutex);

        if (!file)
            return;
        (void)!nodei_cached_file_acquire(file, &fd, NULL); /* a failure recurs at the next read */
        nodei_cached_file_close(file);
    }
}

/* Forking. */

void nodei_file_cache_before_fork(void)
{
    pthread_mutex_lock(&cache.mutex);
}

void nodei_file_cache_after_fork(bool is_child)
{
    BASE_ASSERT_LOCKED(&cache.mutex);

    if (is_child) {
        /* The threads that were using descriptors do not exist in the child. */
        for (struct nodei_cached_file *file = TAILQ_FIRST(&cache.queue); file;
             file = TAILQ_NEXT(file, in_queue))
            atomic_store(&file->users, file->is_pinned ? 1 : 0);
        evict_down_to(0);
    }
    pthread_mutex_unlock(&cache.mutex);
}
