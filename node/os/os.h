/* Operating system implementations of the ports in base/: file system, clock, random numbers and
 * executor. node/ passes them to lsm/. Tests and benchmarks that need the real system also use
 * them. */
#ifndef NODE_OS_OS_H
#define NODE_OS_OS_H

#include "node/os/host.h"

/* Returns the descriptor of a file of node_posix_fs(). The file still owns it. */
int nodei_file_get_descriptor(struct base_file *file);
/* Sets *out to a file that owns `fd`, and that error messages call `name`. Closes `fd` on
 * failure. */
BASE_MUST int nodei_file_from_descriptor(int fd, const char *name, struct base_file **out,
                                         struct base_err *err);
/* Returns the pager port (base/pager.h), which accepts the files of node_posix_fs(). */
const struct base_pager *node_real_pager(void);

/* Sends an sd_notify(3) state such as "READY=1" to the service manager, as a datagram to
 * $NOTIFY_SOCKET. Does nothing if that variable is unset or there is no listener. It is thread-safe
 * and never blocks. */
void nodei_notify_supervisor(const char *state);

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

/* Starts the first thread of the lane, unless it has one. Posting cannot report a failure, so call
 * this first: without a thread, jobs advance only during base_executor_wait(). */
BASE_MUST int node_executor_start(struct base_executor *executor, enum base_lane lane,
                                  struct base_err *err);
#define NODE_LANE_THREADS_MAX 64
/* Lets up to `count` (1 to NODE_LANE_THREADS_MAX) jobs of the lane run their steps at once. Call it
 * before posting a job to the lane. */
void node_executor_set_threads_max(struct base_executor *executor, enum base_lane lane,
                                   unsigned count);

/* Maps the first `size` bytes of the file `name` below `dir` for reading and writing, shared with
 * other processes. The file is created, or extended with zeros, if necessary. Returns
 * the errors of node_open_file(), NOSPACE or NOMEM. */
BASE_MUST int nodei_map_file(const char *dir, const char *name, size_t size, void **out,
                             struct base_err *err);
/* Opens a Unix socket with O_PATH, under the rules of node_open_file(). Returns CORRUPT if the
 * entry is not a socket or has several hard links. */
BASE_MUST int nodei_open_socket(const char *path, int *fd, struct base_err *err);
/* Returns the error of node_open_file for the first symbolic link, FIFO or device at or below the
 * given entries of `dir`. Entries that are missing or unreadable pass. */
BASE_MUST int nodei_check_tree(const char *dir, const char *const *names, size_t count,
                               struct base_err *err);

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
/* Releases the lock, but leaves `fd` open for nodei_dirlock_relock(). */
void nodei_dirlock_unlock(int fd);
/* Takes the lock on a local file system again, or returns false. The caller checks that the file is
 * still DIR/LOCK. The file names no process until nodei_dirlock_sign(), because that costs more
 * than a short connection's read. */
bool nodei_dirlock_relock(int fd);
void nodei_dirlock_sign(int fd);
/* Returns a hash of the text of node_read_boot_id(), or 0 if it is unknown. Only the first call
 * reads it. */
uint64_t nodei_get_boot_hash(void);

/* Opens a file for reading and writing like openat(2) with O_CREAT, O_NOFOLLOW, O_CLOEXEC and
 * `flags`. A new file has mode 0600 plus the read and write permissions that its directory gives to
 * group and others. It gets the directory's group and, if the caller is root, its user. Returns
 * the descriptor, or -1 with errno set. */
int nodei_create_file(int dir_fd, const char *name, int flags);
/* Lets the directory's owning user connect to a socket that another user has bound in the
 * directory. */
void nodei_grant_socket_to_dir_user(int dir_fd, const char *name);

#endif
