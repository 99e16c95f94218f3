/* Ownership and permissions of new files in a data directory (docs/decisions/0041).
 *
 * A new file must not lock out the directory's owner, or users to whom the directory was opened up.
 * It therefore inherits from its directory, and it gets its name only afterwards, so that a process
 * that is killed in between leaves nothing inaccessible. Only inodes that were just created are
 * changed, through their descriptors: root must not follow a link that another user planted. */
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/err.h"
#include "node/os/os.h"

/* Failures are ignored: the file then stays private, as on file systems without permissions. */
static void inherit(int fd, const struct stat *from, mode_t mode)
{
    if (fchown(fd, geteuid() == 0 ? from->st_uid : (uid_t)-1, from->st_gid) != 0)
        mode &= ~(mode_t)S_IRWXG; /* these rights were meant for another group */
    (void)fchmod(fd, mode);
}

static int create_inheriting(const char *path, int flags, const char *dir,
                             const struct stat *parent)
{
    const mode_t mode = 0600 | (parent->st_mode & 0066);
    int fd = open(dir, O_TMPFILE | O_RDWR | O_CLOEXEC, 0600);
    if (fd >= 0) {
        char unnamed[32];
        snprintf(unnamed, sizeof unnamed, "/proc/self/fd/%d", fd);
        inherit(fd, parent, mode);
        if (linkat(AT_FDCWD, unnamed, AT_FDCWD, path, AT_SYMLINK_FOLLOW) == 0)
            return fd;
        close(fd);
    }
    fd =
        open(path, flags | O_EXCL, 0600); /* the file system has no O_TMPFILE, or the file exists */
    if (fd >= 0)
        inherit(fd, parent, mode);
    return fd;
}

int nodei_create_file(const char *path, int flags)
{
    char dir[NODEI_PATH_LEN_MAX];
    struct stat parent;
    const char *slash = strrchr(path, '/');
    snprintf(dir, sizeof dir, "%.*s.", slash ? (int)(slash + 1 - path) : 0, path);
    flags |= O_RDWR | O_CREAT | O_CLOEXEC;
    /* A sticky directory such as /tmp is public; its permissions say nothing about its files. */
    if (stat(dir, &parent) != 0 || (parent.st_mode & S_ISVTX) ||
        (parent.st_uid == geteuid() && !(parent.st_mode & 0066)))
        return open(path, flags, 0600);
    const int existing = (flags & ~O_CREAT) | O_NOFOLLOW;
    if (flags & O_EXCL)
        return create_inheriting(path, flags, dir, &parent);
    int fd = open(path, existing);
    if (fd < 0 && errno == ENOENT)
        fd = create_inheriting(path, flags, dir, &parent);
    return fd < 0 && errno == EEXIST ? open(path, existing) : fd;
}

int nodei_create_directory(const char *path, const struct stat *owner, mode_t mode,
                           struct base_err *err)
{
    char temporary[NODEI_PATH_LEN_MAX];
    if (access(path, F_OK) == 0)
        return BASE_OK;
    if (snprintf(temporary, sizeof temporary, "%s.XXXXXX", path) >= (int)sizeof temporary)
        return base_err_set(err, BASE_E_LIMIT, "make directory %s: the path is too long", path);
    if (!mkdtemp(temporary))
        return base_err_errno(err, "make directory", path);
    int fd = open(temporary, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
    if (fd >= 0) {
        inherit(fd, owner, mode);
        close(fd);
    }
    if (renameat2(AT_FDCWD, temporary, AT_FDCWD, path, RENAME_NOREPLACE) == 0 ||
        (errno == EINVAL && rename(temporary, path) == 0))
        return BASE_OK;
    int rc = errno == EEXIST ? BASE_OK : base_err_errno(err, "make directory", path);
    (void)rmdir(temporary);
    return rc;
}

void nodei_share_socket_with_owner(int dir_fd, const char *name)
{
    struct stat dir;
    if (fstat(dir_fd, &dir) != 0 || dir.st_uid == geteuid())
        return;
    if (geteuid() == 0)
        (void)!fchownat(dir_fd, name, dir.st_uid, dir.st_gid, AT_SYMLINK_NOFOLLOW);
    else /* the listener checks the user of each connection */
        (void)fchmodat(dir_fd, name, 0666, AT_SYMLINK_NOFOLLOW);
}
