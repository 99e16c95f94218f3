/* Ownership and permissions of new files in a data directory (docs/design/processes.md).
 *
 * A new file must not lock out the directory's owning user, or users to whom the directory was
 * opened up. It therefore inherits from its directory, and it gets its name only afterwards, so
 * that a process that is killed in between leaves nothing inaccessible. Only inodes that were just
 * created are changed, through their descriptors: root must not follow a link that another user
 * planted. */
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/err.h"
#include "node/os/link_fallback.h"
#include "node/os/os.h"

/* Gives `fd` the group of `from`, its owning user too if this process is root, and `mode`. Failures
 * are ignored: the file then stays private, as on file systems without permissions. */
static void inherit_permissions(int fd, const struct stat *from, mode_t mode)
{
    if (fchown(fd, geteuid() == 0 ? from->st_uid : (uid_t)-1, from->st_gid) != 0)
        mode &= ~(mode_t)S_IRWXG; /* these rights were meant for another group */
    (void)fchmod(fd, mode);
}

/* Creates a file that inherits from `parent`. Returns the descriptor, or -1 with errno set, which
 * is EEXIST if the name exists. */
static int create_inheriting(int dir_fd, const char *name, int flags, const struct stat *parent)
{
    const mode_t mode = 0600 | (parent->st_mode & 0066);
    int fd = openat(dir_fd, ".", O_TMPFILE | O_RDWR | O_CLOEXEC, 0600);
    if (fd >= 0) {
        char unnamed[32];
        snprintf(unnamed, sizeof unnamed, "/proc/self/fd/%d", fd);
        inherit_permissions(fd, parent, mode);
        if (linkat(AT_FDCWD, unnamed, dir_fd, name, AT_SYMLINK_FOLLOW) == 0)
            return fd;
        close(fd);
    }
    /* The file system has no O_TMPFILE, or the file exists. */
    fd = openat(dir_fd, name, flags | O_EXCL, 0600);
    if (fd >= 0)
        inherit_permissions(fd, parent, mode);
    return fd;
}

int nodei_create_file(int dir_fd, const char *name, int flags)
{
    struct stat parent;
    flags |= O_RDWR | O_CREAT | O_NOFOLLOW | O_CLOEXEC;
    /* A sticky directory such as /tmp is public; its permissions say nothing about its files. */
    if (fstat(dir_fd, &parent) != 0 || (parent.st_mode & S_ISVTX) ||
        (parent.st_uid == geteuid() && !(parent.st_mode & 0066)))
        return openat(dir_fd, name, flags, 0600);
    const int existing = flags & ~O_CREAT;
    if (flags & O_EXCL)
        return create_inheriting(dir_fd, name, flags, &parent);
    int fd = openat(dir_fd, name, existing);
    if (fd < 0 && errno == ENOENT)
        fd = create_inheriting(dir_fd, name, flags, &parent);
    return fd < 0 && errno == EEXIST ? openat(dir_fd, name, existing) : fd;
}

/* Creates the directory under a temporary name, sets its owning user and mode, and renames it.
 * A long name is cut to leave room for the suffix. Returns 0, also if the name exists, or an
 * errno. */
static int create_directory_at(int parent, const char *name, const struct stat *like, mode_t mode)
{
    char temporary[NODE_PATH_LEN_MAX];
    struct stat existing;
    if (fstatat(parent, name, &existing, AT_SYMLINK_NOFOLLOW) == 0)
        return 0;

    if (snprintf(temporary, sizeof temporary, "/proc/self/fd/%d/%.200s.XXXXXX", parent, name) >=
        (int)sizeof temporary)
        return ENAMETOOLONG;
    if (!mkdtemp(temporary))
        return errno;

    int fd = open(temporary, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
    if (fd >= 0) {
        inherit_permissions(fd, like, mode);
        close(fd);
    }

    if (node_rename_new(AT_FDCWD, temporary, parent, name) == 0)
        return 0;
    const int errnum = errno == EEXIST ? 0 : errno;
    (void)rmdir(temporary);
    return errnum;
}

int node_create_directory(const char *path, const struct stat *like, mode_t mode,
                          struct base_err *err)
{
    const char *name;
    int parent;
    BASE_TRY(node_open_parent(path, &parent, &name, err));
    errno = create_directory_at(parent, name, like, mode);
    int rc = errno ? base_err_errno(err, "make directory", path) : BASE_OK;
    close(parent);
    return rc;
}

void nodei_grant_socket_to_dir_user(int dir_fd, const char *name)
{
    struct stat dir;
    if (fstat(dir_fd, &dir) != 0 || dir.st_uid == geteuid())
        return;
    if (geteuid() == 0)
        (void)!fchownat(dir_fd, name, dir.st_uid, dir.st_gid, AT_SYMLINK_NOFOLLOW);
    else /* the listener checks the user of each connection */
        (void)fchmodat(dir_fd, name, 0666, AT_SYMLINK_NOFOLLOW);
}
