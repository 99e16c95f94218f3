/* The part of the features' interface (node/README.md) that gives access to the host: its files,
 * clock, random numbers and threads. These functions need no node. */
#ifndef NODE_OS_HOST_H
#define NODE_OS_HOST_H

#include <pthread.h>
#include <stdatomic.h>
#include <sys/stat.h>

#include "base/err.h"
#include "base/executor.h"
#include "base/fs.h"

struct base_clock;
struct base_random;

/* Ports and threads. */

/* Returns the POSIX file system, a stateless singleton that is always valid. No operation follows a
 * symbolic link in any component of a path (see node_open_file()), so a user-supplied path must go
 * through node_resolve_path() first. */
struct base_fs *node_posix_fs(void);
/* Returns a read-only variant, in which every modifying operation returns READONLY. */
struct base_fs *node_read_only_fs(void);

/* Returns the clock that reads CLOCK_MONOTONIC and CLOCK_REALTIME. */
struct base_clock *node_real_clock(void);
/* Returns the same with CLOCK_BOOTTIME, which also advances while the machine is suspended. */
struct base_clock *node_uptime_clock(void);
/* Returns the kernel's cryptographic random number generator, getrandom(2). */
struct base_random *node_real_random(void);

/* Starts a thread with all signals blocked, because signals belong to the host application. `name`,
 * of at most 15 bytes, appears in `top -H` and debuggers. On failure, returns LIMIT with a message
 * that names the cause and the remedy. */
BASE_MUST int node_thread_start(pthread_t *thread, const char *name, size_t stack_size,
                                void *(*run)(void *ctx), void *ctx, struct base_err *err);

/* Sets the calling thread's nice value, which is per thread on Linux, to that of the main thread
 * plus `by`. Failures are ignored, because they affect only latency. */
void node_thread_lower_priority(int by);

/* Returns the CPU time that the calling thread has used. */
uint64_t node_thread_get_cpu_ns(void);

/* Returns the number of CPUs on which this process may run, which is at least 1. */
unsigned node_count_cpus(void);

/* Creates an executor with a limit of one thread per lane, that is, per queue of background jobs. A
 * thread starts when a job needs it, blocks all signals, and sleeps while no job is due. */
BASE_MUST int node_executor_open(struct base_executor **out, struct base_err *err);
/* Stops and frees the executor. Running steps finish, no new ones start, and the threads are
 * joined. Every unfinished job is then cancelled on the caller's thread: lane by lane, ready jobs
 * in queue order and then delayed ones. All posting must have stopped beforehand, so close the
 * store first. Do not call it from a step. */
void node_executor_close(struct base_executor *executor);

/* Starts the first thread of each lane that a store uses. */
BASE_MUST int node_executor_start_for_store(struct base_executor *executor, struct base_err *err);

struct node_lane_stats {
    uint64_t pending;              /* queued and running jobs, except timers that are not due */
    uint64_t completed;            /* jobs that returned DONE */
    uint64_t steps;                /* Calls of a job's step function. */
    uint64_t wakeups;              /* times a thread woke up; constant while idle */
    uint64_t active;               /* threads that are running a step */
    uint64_t threads, threads_max; /* threads that have been started, and their limit */
};
void node_executor_get_stats(struct base_executor *executor, enum base_lane lane,
                             struct node_lane_stats *stats);

#define NODE_BOOT_ID_SIZE 40
/* Writes the text that identifies this boot of the kernel, or "unknown" and returns false. */
bool node_read_boot_id(char out[NODE_BOOT_ID_SIZE]);

/* Files and directories. */

#define NODE_PATH_LEN_MAX 4096

/* Writes the absolute form of `path`, without symbolic links, to `out`. The last component need not
 * exist, and it is resolved only if `follow_last` is set. */
BASE_MUST int node_resolve_path(const char *path, bool follow_last, char out[NODE_PATH_LEN_MAX],
                                struct base_err *err);
/* The functions that open a path return CONFIG if any component of `path` is a symbolic link. The
 * caller closes *fd, which is close-on-exec, and is -1 after an error. They are thread-safe.
 *
 * Opens a regular file with the `flags` of open(2); O_CREAT works as in nodei_create_file. Returns
 * CORRUPT for another type of file, and CONFIG if one with several hard links is opened for
 * writing. */
BASE_MUST int node_open_file(const char *path, int flags, int *fd, struct base_err *err);

/* Opens a directory. `flags` is O_RDONLY or O_PATH. */
BASE_MUST int node_open_directory(const char *path, int flags, int *fd, struct base_err *err);

/* Opens, with O_PATH, the directory that holds the last component. *name is set to that component,
 * which is not examined, and is valid as long as `path`. */
BASE_MUST int node_open_parent(const char *path, int *fd, const char **name, struct base_err *err);

/* Removes `path` and everything below it, without following symbolic links. A missing path is not
 * an error. */
BASE_MUST int node_remove_tree(const char *path, struct base_err *err);

/* Returns true if a daemon is waiting for the lock of the data directory `dir`. */
bool node_dirlock_is_daemon_waiting(const char *dir);

/* Creates a directory, unless the name exists, with `mode`, the group of `like` and, if the caller
 * is root, its user. */
BASE_MUST int node_create_directory(const char *path, const struct stat *like, mode_t mode,
                                    struct base_err *err);

/* The file system that keeps an owner out of a directory that has replaced its own (owner_fs.h). */

struct node_reserve { /* reserve.h */
    pthread_mutex_t mutex;
    int fd;
    /* In bytes. The file system reports what exceeds `kept` as free, for compactions to use. */
    _Atomic uint64_t size, kept;
};

struct node_owner_fs {
    struct base_fs fs; /* node_posix_fs() with the check; it is thread-safe */
    const char *dir;
    atomic_bool is_armed;
    _Atomic dev_t lock_device;
    _Atomic ino_t lock_inode;
    struct node_reserve reserve; /* what `fs` draws on if the disk is full */
};

/* Returns IO if the file system is armed and the directory is no longer the locked one. Call it
 * before changing the directory by other means than owner_fs->fs. */
BASE_MUST int node_owner_fs_check(const struct node_owner_fs *owner_fs, struct base_err *err);
/* Calls node_remove_tree() after the check. */
BASE_MUST int node_owner_fs_remove_tree(const struct node_owner_fs *owner_fs, const char *path,
                                        struct base_err *err);

/* Returns the microseconds since the kernel booted, including the time for which the machine was
 * suspended. Setting the wall clock does not affect it. */
int64_t node_get_uptime_us(void);

/* Returns the nanoseconds for which a waiting thread sleeps until its next check for an interrupt,
 * given its previous sleep, or 0 at first. The sleeps grow from 20 ms to 250 ms. At a fixed 20 ms,
 * a thousand threads that wait for an overloaded cluster would spend a core on waking up. */
uint64_t node_get_next_poll_ns(uint64_t previous_ns);

/* Exponential backoff with jitter, for one request. Zero it before the first attempt. */
struct node_backoff {
    uint64_t began_ns; /* monotonic time of the first call of node_back_off() */
    uint64_t delay_ns; /* the mean of the latest wait */
};

/* Sleeps before the next attempt and returns true. The time is random, and grows from about 10 ms
 * to about a second. Returns false instead if `period_ns` have passed since the first call, or
 * within 250 ms after `is_interrupted(ctx)` holds. That function may be NULL. */
bool node_back_off(struct node_backoff *backoff, uint64_t period_ns, bool (*is_interrupted)(void *),
                   void *ctx);

#endif
