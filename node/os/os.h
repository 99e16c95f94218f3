/* Operating system implementations of the ports in base/: file system, clock, random numbers and
 * executor. node/ passes them to lsm/. Tests and benchmarks that need the real system also use
 * them. */
#ifndef NODE_OS_OS_H
#define NODE_OS_OS_H

#include <pthread.h>
#include <sys/stat.h>

#include "base/assert.h"
#include "base/executor.h"

struct base_clock;
struct base_err;
struct base_file;
struct base_fs;
struct base_random;

/* Returns the POSIX file system, a stateless singleton that is always valid. No operation follows a
 * symbolic link in any component of a path (see nodei_open_file()), so a user-supplied path must go
 * through nodei_resolve_path() first. */
struct base_fs *node_posix_fs(void);
/* Returns a read-only variant, in which every modifying operation returns READONLY. */
struct base_fs *nodei_read_only_fs(void);
/* Returns the descriptor of a file of node_posix_fs(). The file still owns it. */
int nodei_file_get_descriptor(struct base_file *file);
/* Sets *out to a file that owns `fd`, and that error messages call `name`. Closes `fd` on
 * failure. */
BASE_MUST int nodei_file_from_descriptor(int fd, const char *name, struct base_file **out,
                                         struct base_err *err);
/* Returns the clock that reads CLOCK_MONOTONIC and CLOCK_REALTIME. */
struct base_clock *node_real_clock(void);
/* Returns the kernel's cryptographic random number generator, getrandom(2). */
struct base_random *node_real_random(void);
/* Returns the pager port (base/pager.h), which accepts the files of node_posix_fs(). */
const struct base_pager *node_real_pager(void);

/* Starts a thread with all signals blocked, because signals belong to the host application. `name`,
 * of at most 15 bytes, appears in `top -H` and debuggers. On failure, returns LIMIT with a message
 * that names the cause and the remedy. */
BASE_MUST int nodei_thread_start(pthread_t *thread, const char *name, size_t stack_size,
                                 void *(*run)(void *ctx), void *ctx, struct base_err *err);

/* Sets the calling thread's nice value, which is per thread on Linux, to that of the main thread
 * plus `by`. Failures are ignored, because they affect only latency. */
void nodei_thread_lower_priority(int by);

/* Sends an sd_notify(3) state such as "READY=1" to the service manager, as a datagram to
 * $NOTIFY_SOCKET. Does nothing if that variable is unset or there is no listener. It is thread-safe
 * and never blocks. */
void nodei_notify_supervisor(const char *state);

/* Returns the number of CPUs on which this process may run, which is at least 1. */
unsigned nodei_count_cpus(void);
/* Returns the bytes of physical memory, or the limit of the process's cgroup if that is lower. The
 * first call reads them, and later calls return the same value. It is thread-safe. */
uint64_t nodei_get_available_memory(void);
/* Returns the lowest memory limit in bytes among the cgroups (version 1 or 2) that the file
 * `membership` lists and their ancestors, or UINT64_MAX if none can be read. The file has the
 * format of /proc/self/cgroup, and `mount` has the layout of /sys/fs/cgroup. */
uint64_t nodei_read_cgroup_memory_limit(const char *membership, const char *mount);
/* Limits the free memory that malloc() retains to what suits a limit of `memory_limit` bytes. Call
 * it before threads start. This function and the next affect the whole process, so only the daemon
 * may call them. */
void nodei_configure_allocator(uint64_t memory_limit);
/* Returns the free pages of the heap to the kernel. */
void nodei_release_free_memory(void);

/* Creates an executor with a limit of one thread per lane, that is, per queue of background jobs. A
 * thread starts when a job needs it, blocks all signals, and sleeps while no job is due. */
BASE_MUST int node_executor_open(struct base_executor **out, struct base_err *err);
/* Stops and frees the executor. Running steps finish, no new ones start, and the threads are
 * joined. Every unfinished job is then cancelled on the caller's thread: lane by lane, ready jobs
 * in queue order and then delayed ones. All posting must have stopped beforehand, so close the
 * store first. Do not call it from a step. */
void node_executor_close(struct base_executor *executor);
/* Starts the first thread of the lane, unless it has one. Posting cannot report a failure, so call
 * this first: without a thread, jobs advance only during base_executor_wait(). */
BASE_MUST int node_executor_start(struct base_executor *executor, enum base_lane lane,
                                  struct base_err *err);
/* Calls node_executor_start() for each lane that a store uses. */
BASE_MUST int node_executor_start_for_store(struct base_executor *executor, struct base_err *err);
#define NODE_LANE_THREADS_MAX 64
/* Lets up to `count` (1 to NODE_LANE_THREADS_MAX) jobs of the lane run their steps at once. Call it
 * before posting a job to the lane. */
void node_executor_set_threads_max(struct base_executor *executor, enum base_lane lane,
                                   unsigned count);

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

#define NODEI_PATH_LEN_MAX 4096

/* Writes the absolute form of `path`, without symbolic links, to `out`. The last component need not
 * exist, and it is resolved only if `follow_last` is set. */
BASE_MUST int nodei_resolve_path(const char *path, bool follow_last, char out[NODEI_PATH_LEN_MAX],
                                 struct base_err *err);
/* The next four functions return CONFIG if any component of `path` is a symbolic link. The caller
 * closes *fd, which is close-on-exec, and is -1 after an error. They are thread-safe.
 *
 * Opens a regular file with the `flags` of open(2); O_CREAT works as in nodei_create_file. Returns
 * CORRUPT for another type of file, and CONFIG if one with several hard links is opened for
 * writing. */
BASE_MUST int nodei_open_file(const char *path, int flags, int *fd, struct base_err *err);
/* Maps the first `size` bytes of the file `name` below `dir` for reading and writing, shared with
 * other processes. The file is extended with zeros if necessary. `flags` is O_CREAT or 0. Returns
 * the errors of nodei_open_file(), NOSPACE or NOMEM. */
BASE_MUST int nodei_map_file(const char *dir, const char *name, int flags, size_t size, void **out,
                             struct base_err *err);
/* Opens a directory. `flags` is O_RDONLY or O_PATH. */
BASE_MUST int nodei_open_directory(const char *path, int flags, int *fd, struct base_err *err);
/* Opens a Unix socket with O_PATH. Returns CORRUPT if the entry is not a socket or has several hard
 * links. */
BASE_MUST int nodei_open_socket(const char *path, int *fd, struct base_err *err);
/* Opens, with O_PATH, the directory that holds the last component. *name is set to that component,
 * which is not examined, and is valid as long as `path`. */
BASE_MUST int nodei_open_parent(const char *path, int *fd, const char **name, struct base_err *err);
/* Returns the error of nodei_open_file for the first symbolic link, FIFO or device at or below the
 * given entries of `dir`. Entries that are missing or unreadable pass. */
BASE_MUST int nodei_check_tree(const char *dir, const char *const *names, size_t count,
                               struct base_err *err);

/* Removes `path` and everything below it, without following symbolic links. A missing path is not
 * an error. */
BASE_MUST int nodei_remove_tree(const char *path, struct base_err *err);

/* Takes an open file description lock on DIR/LOCK and stores the descriptor that holds it in *fd.
 * Returns BUSY, naming the owner's process, if the lock is taken, or CONFIG if the owner runs on
 * another kernel. `remote` is the result of nodei_dirlock_is_remote(). If it is set and an owner on
 * another kernel did not exit cleanly, the call takes several seconds. */
BASE_MUST int nodei_dirlock_acquire(const char *dir, bool remote, int *fd, struct base_err *err);
/* Sets *is_locked if a process may be holding the lock, without taking it and without needing write
 * permission. Returns CONFIG if a process of another kernel uses the directory. */
BASE_MUST int nodei_dirlock_test(const char *dir, bool *is_locked, struct base_err *err);
/* Returns the process id that the lock file names, or 0. It is a hint and may be out of date. */
long nodei_dirlock_get_holder(const char *dir);
/* Announces that a daemon is waiting for the lock, by a shared lock on the directory itself.
 * Returns a descriptor to close when the wait is over, or -1 if the file system does not support
 * this. */
int nodei_dirlock_announce_daemon(const char *dir);
bool nodei_dirlock_is_daemon_waiting(const char *dir);
/* Returns true if the directory is on a file system served by another kernel (9P, virtiofs, NFS,
 * ...). Locks there may not be visible to all processes, so the owner must call
 * nodei_dirlock_heartbeat() every NODEI_DIRLOCK_HEARTBEAT_MS. */
bool nodei_dirlock_is_remote(const char *dir);
/* Increments the heartbeat in the lock file. Returns false if another process took over the
 * directory while this one was suspended, or if the write failed. */
bool nodei_dirlock_heartbeat(int fd);
#define NODEI_DIRLOCK_HEARTBEAT_MS 1000
#define NODEI_DIRLOCK_MISSED_HEARTBEATS_MAX 4
void nodei_dirlock_release(int fd); /* unlocks and closes; for the owner */
/* Writes the text that identifies this boot of the kernel, or "unknown" and returns false. */
#define NODEI_BOOT_ID_SIZE 40
bool nodei_read_boot_id(char out[NODEI_BOOT_ID_SIZE]);
/* Returns a hash of that text, or 0 if it is unknown. Only the first call reads it. */
uint64_t nodei_get_boot_hash(void);
/* Returns the time since that boot, including the time for which the machine was suspended. */
int64_t nodei_get_uptime_us(void);

/* Opens a file for reading and writing like openat(2) with O_CREAT, O_NOFOLLOW, O_CLOEXEC and
 * `flags`. A new file has mode 0600 plus the read and write permissions that its directory gives to
 * group and others. It gets the directory's group and, if the caller is root, its user. Returns
 * the descriptor, or -1 with errno set. */
int nodei_create_file(int dir_fd, const char *name, int flags);
/* Creates a directory, unless the name exists, with `mode`, the group of `like` and, if the caller
 * is root, its user. */
BASE_MUST int nodei_create_directory(const char *path, const struct stat *like, mode_t mode,
                                     struct base_err *err);
/* Lets the directory's owning user connect to a socket that another user has bound in the
 * directory. */
void nodei_grant_socket_to_dir_user(int dir_fd, const char *name);

#endif
