/* The lock on a data directory: an open file description (OFD) lock on DIR/LOCK.
 *
 * A process-associated POSIX lock would be lost when any descriptor of the file is closed anywhere
 * in the process, and would not exclude a second opener in the same process. flock(2) has no effect
 * on some network file systems.
 *
 * Invariants:
 *  1. The lock is authoritative and the file's text is informational, so stale text is harmless.
 *     The exception is a remote ("far") file system, on which processes of two kernels may both
 *     obtain the lock. There the owner increments a heartbeat in the text, and a process that finds
 *     another kernel's heartbeat waits to see whether it advances.
 *  2. The lock belongs to the open file description, which a forked child shares.
 *     nodei_dirlock_release() unlocks it for all copies. A child only closes its own copy
 *     (net/fork.h), so that it does not keep the directory locked if the
 *     parent crashes. */
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/vfs.h>
#include <unistd.h>

#include "base/err.h"
#include "net/fork.h"
#include "node/os/os.h"

/* The contents of the lock file, one per line: the owner's process id, its kernel's boot id, and
 * the heartbeat used on remote file systems. An empty file means that the last owner exited
 * cleanly. */
struct owner {
    long pid;
    char boot_id[40];
    unsigned long long beat;
};

/* The boot id identifies the kernel. Processes on other kernels may see the files but not the
 * locks. */
bool node_read_boot_id(char out[NODE_BOOT_ID_SIZE])
{
    int fd = open("/proc/sys/kernel/random/boot_id", O_RDONLY | O_CLOEXEC);
    ssize_t n = fd >= 0 ? read(fd, out, 36) : 0;
    out[n > 0 ? n : 0] = 0;
    if (n <= 0)
        snprintf(out, NODE_BOOT_ID_SIZE, "unknown");
    if (fd >= 0)
        close(fd);
    return n > 0;
}

static struct owner read_owner(int fd)
{
    struct owner owner = {0};
    char text[96] = "";
    ssize_t n = pread(fd, text, sizeof text - 1, 0);
    if (n > 0 && sscanf(text, "%ld %39s %llu", &owner.pid, owner.boot_id, &owner.beat) < 1)
        owner = (struct owner){0};
    return owner;
}

/* Records this process in the lock file. Returns 0, or -1 on failure. */
static int write_owner(int fd, unsigned long long beat)
{
    char text[96], boot_id[40];
    (void)node_read_boot_id(boot_id);
    int len = snprintf(text, sizeof text, "%ld\n%s\n%llu\n", (long)getpid(), boot_id, beat);
    return pwrite(fd, text, (size_t)len, 0) == len && ftruncate(fd, len) == 0 ? 0 : -1;
}

static bool is_on_other_kernel(const struct owner *owner)
{
    char boot_id[40];
    (void)node_read_boot_id(boot_id);
    return owner->boot_id[0] && strcmp(owner->boot_id, boot_id) != 0;
}

/* Reports an owner on another kernel. The code is CONFIG rather than BUSY, because no local process
 * can attach to that owner. */
static int report_other_kernel(struct base_err *err, const char *dir, long pid)
{
    return base_err_set(err, BASE_E_CONFIG,
                        "directory %s is in use by process %ld on another machine, or in a "
                        "container with its own kernel; only processes on the same kernel can "
                        "share a directory. Run a node there (ringlet node) and connect to it",
                        dir, pid);
}

/* Returns CONFIG if the file names an owner on another kernel whose heartbeat is still advancing.
 * The text by itself proves nothing: it may predate a reboot, or be read while it is rewritten. */
static int check_remote_heartbeat(int fd, const char *dir, struct base_err *err)
{
    const struct owner before = read_owner(fd);
    for (int i = 0; i < NODEI_DIRLOCK_MISSED_HEARTBEATS_MAX && is_on_other_kernel(&before); i++) {
        usleep(NODEI_DIRLOCK_HEARTBEAT_MS * 1000);
        const struct owner now = read_owner(fd);
        if (!is_on_other_kernel(&now))
            break;
        if (now.beat != before.beat)
            return report_other_kernel(err, dir, before.pid);
    }
    return BASE_OK;
}

/* Reports who holds the lock. Returns BUSY, or CONFIG for a live owner on another kernel. */
static int report_busy(struct base_err *err, const char *dir, bool remote, int fd)
{
    if (remote)
        BASE_TRY(check_remote_heartbeat(fd, dir, err));
    struct owner owner = read_owner(fd);
    if (is_on_other_kernel(&owner)) /* usually, the new owner has not replaced the text yet */
        return base_err_set(err, BASE_E_BUSY,
                            "directory %s is in use by a process that is starting, or by process "
                            "%ld on another machine",
                            dir, owner.pid);
    if (owner.pid <= 0)
        return base_err_set(err, BASE_E_BUSY, "directory %s is in use by another process", dir);
    if (owner.pid == (long)getpid())
        return base_err_set(err, BASE_E_BUSY,
                            "directory %s is in use by process %ld (this process) through another "
                            "copy of the library",
                            dir, owner.pid);
    return base_err_set(err, BASE_E_BUSY, "directory %s is in use by process %ld", dir, owner.pid);
}

bool nodei_dirlock_is_remote(const char *dir)
{
    static const unsigned long remote[] = {0x01021997 /* 9P */, 0x65735546 /* FUSE, virtiofs */,
                                           0x6969 /* NFS */, 0xff534d42 /* CIFS */,
                                           0xfe534d42 /* SMB2 */};
    struct statfs fs;
    bool found = false;
    if (statfs(dir, &fs) != 0)
        return false;
    for (size_t i = 0; i < sizeof remote / sizeof remote[0]; i++)
        found = found || (unsigned long)fs.f_type == remote[i];
    return found;
}

bool nodei_dirlock_heartbeat(int fd)
{
    struct owner owner = read_owner(fd);
    return owner.pid == (long)getpid() && !is_on_other_kernel(&owner) &&
           write_owner(fd, owner.beat + 1) == 0;
}

/* Returns true if `path` still refers to the locked file. The directory may be removed and
 * recreated between opening and locking, in which case the lock protects nothing. */
static bool is_same_file(int fd, const char *path)
{
    struct stat mine, named;
    return fstat(fd, &mine) == 0 && stat(path, &named) == 0 && mine.st_dev == named.st_dev &&
           mine.st_ino == named.st_ino;
}

/* Writes this process's identity to the locked file `fd`, unless a remote owner is still alive. */
static int record_owner(int fd, const char *dir, const char *path, bool remote,
                        struct base_err *err)
{
    if (remote)
        BASE_TRY(check_remote_heartbeat(fd, dir, err));

    /* On a full local disk the node starts without the text, which is only informational. */
    if (write_owner(fd, 0) != 0 && (remote || base_err_from_errno(errno) != BASE_E_NOSPACE))
        return base_err_errno(err, "write", path);
    return BASE_OK;
}

int nodei_dirlock_acquire(const char *dir, bool remote, int *fd_out, struct base_err *err)
{
    char path[NODE_PATH_LEN_MAX];
    *fd_out = -1;
    if (snprintf(path, sizeof path, "%s/LOCK", dir) >= (int)sizeof path)
        return base_err_set(err, BASE_E_LIMIT, "directory %s: the path is too long", dir);

    for (;;) {
        net_block_forks();
        int rc = node_open_file(path, O_RDWR | O_CREAT, fd_out, err);
        net_close_on_fork(*fd_out);
        net_unblock_forks();
        BASE_TRY(rc);

        const int fd = *fd_out;
        struct flock lock = {.l_type = F_WRLCK, .l_whence = SEEK_SET};
        if (fcntl(fd, F_OFD_SETLK, &lock) != 0)
            rc = errno == EAGAIN || errno == EACCES ? report_busy(err, dir, remote, fd)
                                                    : base_err_errno(err, "lock", path);
        else if (is_same_file(fd, path) &&
                 (rc = record_owner(fd, dir, path, remote, err)) == BASE_OK)
            return BASE_OK;

        /* Without an error, the file was removed or replaced before it was locked. Try again. */
        *fd_out = -1;
        close(fd);
        BASE_TRY(rc);
    }
}

int nodei_dirlock_test(const char *dir, bool *is_locked, struct base_err *err)
{
    char path[NODE_PATH_LEN_MAX];
    struct flock lock = {.l_type = F_RDLCK, .l_whence = SEEK_SET};
    *is_locked = true;
    if (snprintf(path, sizeof path, "%s/LOCK", dir) >= (int)sizeof path)
        return base_err_set(err, BASE_E_LIMIT, "directory %s: the path is too long", dir);

    int fd;
    int rc = node_open_file(path, O_RDONLY, &fd, err);
    if (rc == BASE_E_NOTFOUND) {
        base_err_clear(err);
        *is_locked = false;
        return BASE_OK;
    }
    BASE_TRY(rc);

    *is_locked = fcntl(fd, F_OFD_GETLK, &lock) != 0 || lock.l_type != F_UNLCK;
    rc = nodei_dirlock_is_remote(dir) ? check_remote_heartbeat(fd, dir, err) : BASE_OK;
    close(fd);
    return rc;
}

long nodei_dirlock_get_holder(const char *dir)
{
    char path[NODE_PATH_LEN_MAX];
    snprintf(path, sizeof path, "%s/LOCK", dir);
    int fd;
    if (node_open_file(path, O_RDONLY, &fd, NULL) != BASE_OK)
        return 0;
    const long pid = read_owner(fd).pid;
    close(fd);
    return pid;
}

int nodei_dirlock_announce_daemon(const char *dir)
{
    struct flock lock = {.l_type = F_RDLCK, .l_whence = SEEK_SET};
    int fd;
    if (node_open_directory(dir, O_RDONLY, &fd, NULL) != BASE_OK ||
        fcntl(fd, F_OFD_SETLK, &lock) == 0)
        return fd;
    close(fd);
    return -1;
}

bool node_dirlock_is_daemon_waiting(const char *dir)
{
    struct flock lock = {.l_type = F_WRLCK, .l_whence = SEEK_SET};
    int fd;
    if (node_open_directory(dir, O_RDONLY, &fd, NULL) != BASE_OK)
        return false;
    const bool waiting = fcntl(fd, F_OFD_GETLK, &lock) == 0 && lock.l_type != F_UNLCK;
    close(fd);
    return waiting;
}

void nodei_dirlock_unlock(int fd)
{
    struct flock unlock = {.l_type = F_UNLCK, .l_whence = SEEK_SET};
    if (lseek(fd, 0, SEEK_END) != 0)
        (void)!ftruncate(fd, 0); /* the next owner need not wait for a heartbeat */
    int rc = fcntl(fd, F_OFD_SETLK, &unlock);
    BASE_ASSERT(rc == 0);
}

bool nodei_dirlock_relock(int fd)
{
    struct flock lock = {.l_type = F_WRLCK, .l_whence = SEEK_SET};
    return fcntl(fd, F_OFD_SETLK, &lock) == 0;
}

void nodei_dirlock_sign(int fd)
{
    (void)write_owner(fd, 0);
}

void nodei_dirlock_release(int fd)
{
    if (fd < 0)
        return;
    nodei_dirlock_unlock(fd);
    close(fd);
}
