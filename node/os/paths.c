/* Path resolution for data directories, whose contents are untrusted input.
 *
 * The name that a user gave is resolved once, by node_resolve_path. Every later access walks the
 * path one component at a time and refuses symbolic links, so it stays inside the directory even if
 * another user replaces entries meanwhile. Where possible, openat2 does the walk in one call. */
#include <assert.h>
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>
#ifdef SYS_openat2
#include <linux/openat2.h>
#endif

#include "base/c_locale.h"
#include "base/err.h"
#include "node/os/file_cache.h"
#include "node/os/os.h"

#define TREE_DEPTH_MAX 8 /* The store uses three levels, and ignores whatever is deeper. */

static_assert(NODE_PATH_LEN_MAX >= PATH_MAX, "realpath needs PATH_MAX bytes");

/* Checking entries. */

/* Reports that the entry named by the first `len` bytes of `path` has the wrong type. */
static int refuse_type(const char *path, size_t len, mode_t mode, const char *expected,
                       struct base_err *err)
{
    if (S_ISLNK(mode))
        return base_err_set(err, BASE_E_CONFIG,
                            "%.*s is a symbolic link, and links in a data directory are not "
                            "followed; remove it, or move or mount its target in its place",
                            (int)len, path);
    return base_err_set(err, BASE_E_CORRUPT, "%.*s is not a %s; remove it", (int)len, path,
                        expected);
}

static int check_file(const char *path, const struct stat *st, bool writes, struct base_err *err)
{
    if (!S_ISREG(st->st_mode))
        return refuse_type(path, strlen(path), st->st_mode, "regular file", err);
    /* The store links only SSTables, and never opens an existing one for writing. */
    if (writes && st->st_nlink > 1)
        return base_err_set(
            err, BASE_E_CONFIG,
            "%s has another hard link, which a write would also modify; replace it with a copy",
            path);
    return BASE_OK;
}

/* Reports a failure to open the directory `name`, which the first `len` bytes of `path` name. */
static int explain_directory_error(int parent, const char *name, const char *path, size_t len,
                                   struct base_err *err)
{
    const int errnum = errno;
    struct stat st;
    if (fstatat(parent, name, &st, AT_SYMLINK_NOFOLLOW) == 0 && S_ISLNK(st.st_mode))
        return refuse_type(path, len, st.st_mode, "directory", err);
    errno = errnum;
    return base_err_errno(err, "open", path);
}

/* Opening. */

/* Calls openat(2), or nodei_create_file() for O_CREAT. If the process has run out of descriptors,
 * it takes some from the cache. */
static int open_at(int parent, const char *name, int flags)
{
    for (;;) {
        const int fd =
            flags & O_CREAT ? nodei_create_file(parent, name, flags) : openat(parent, name, flags);
        const int errnum = errno;
        if (fd >= 0)
            return fd;
        if (errnum == EINTR ||
            ((errnum == EMFILE || errnum == ENFILE) && nodei_file_cache_shrink()))
            continue;
        errno = errnum;
        return -1;
    }
}

/* Opens the directory that the first `len` bytes of `path` name, unless that involves a link.
 * Returns -1 and sets errno on any failure, and also under a system call filter, which might kill
 * the process. */
static int open_without_walk(const char *path, size_t len, int flags)
{
#ifdef SYS_openat2
    char dir[NODE_PATH_LEN_MAX];
    const struct open_how how = {.flags = (unsigned)(flags | O_DIRECTORY | O_CLOEXEC),
                                 .resolve = RESOLVE_NO_SYMLINKS};
    errno = ENOSYS;
    if (len >= sizeof dir || prctl(PR_GET_SECCOMP) != 0)
        return -1;
    memcpy(dir, path, len);
    dir[len] = 0;
    return (int)syscall(SYS_openat2, AT_FDCWD, dir, &how, sizeof how);
#else
    (void)path, (void)len, (void)flags;
    errno = ENOSYS;
    return -1;
#endif
}

int node_open_parent(const char *path, int *fd, const char **name, struct base_err *err)
{
    const char *slash = strrchr(path, '/');
    if (slash && slash[1] && (*fd = open_without_walk(path, (size_t)(slash - path), O_PATH)) >= 0) {
        *name = slash + 1;
        return BASE_OK;
    }

    *name = path;
    *fd = open_at(AT_FDCWD, path[0] == '/' ? "/" : ".", O_PATH | O_DIRECTORY | O_CLOEXEC);
    if (*fd < 0)
        return base_err_errno(err, "open", path);

    /* The path is opened one component at a time, so that no symbolic link is followed. */
    for (const char *end; (end = strchr(*name, '/')); *name = end + 1) {
        char component[NAME_MAX + 2]; /* the kernel rejects a truncated name as too long */
        if (end == *name)
            continue;
        snprintf(component, sizeof component, "%.*s", (int)(end - *name), *name);
        const int next = open_at(*fd, component, O_PATH | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
        int rc = next >= 0
                     ? BASE_OK
                     : explain_directory_error(*fd, component, path, (size_t)(end - path), err);
        close(*fd);
        *fd = next;
        BASE_TRY(rc);
    }

    if (!**name) /* the path ends with a slash */
        *name = ".";
    return BASE_OK;
}

int node_open_directory(const char *path, int flags, int *fd, struct base_err *err)
{
    const char *name;
    int parent;
    if ((*fd = open_without_walk(path, strlen(path), flags)) >= 0)
        return BASE_OK;
    if (errno == ENOENT)
        return base_err_errno(err, "open", path);
    BASE_TRY(node_open_parent(path, &parent, &name, err));
    *fd = open_at(parent, name, flags | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
    int rc = *fd >= 0 ? BASE_OK : explain_directory_error(parent, name, path, strlen(path), err);
    close(parent);
    return rc;
}

static int open_file_at(int parent, const char *name, const char *path, int flags, int *fd,
                        struct base_err *err)
{
    const bool writes = (flags & O_ACCMODE) != O_RDONLY || (flags & O_CREAT);
    struct stat st;
    /* Check the type first, because merely opening a device can have side effects. */
    if (!(flags & O_EXCL) && fstatat(parent, name, &st, AT_SYMLINK_NOFOLLOW) == 0)
        BASE_TRY(check_file(path, &st, writes, err));
    *fd = open_at(parent, name, flags | O_NOFOLLOW | O_NONBLOCK | O_NOCTTY | O_CLOEXEC);
    if (*fd < 0)
        return base_err_errno(err, "open", path);
    /* The entry may have been replaced since the first check. */
    int rc = fstat(*fd, &st) == 0 ? check_file(path, &st, writes, err)
                                  : base_err_errno(err, "stat", path);
    if (rc != BASE_OK) {
        close(*fd);
        *fd = -1;
    }
    return rc;
}

int node_open_file(const char *path, int flags, int *fd, struct base_err *err)
{
    const char *name;
    int parent;
    *fd = -1;
    BASE_TRY(node_open_parent(path, &parent, &name, err));
    int rc = open_file_at(parent, name, path, flags, fd, err);
    close(parent);
    return rc;
}

int nodei_open_socket(const char *path, int *fd, struct base_err *err)
{
    const char *name;
    struct stat st;
    int parent;
    *fd = -1;

    BASE_TRY(node_open_parent(path, &parent, &name, err));
    const int entry = openat(parent, name, O_PATH | O_NOFOLLOW | O_CLOEXEC);
    int rc = BASE_OK;
    if (entry < 0 || fstat(entry, &st) != 0)
        rc = base_err_errno(err, "open", path);
    else if (!S_ISSOCK(st.st_mode) || st.st_nlink > 1)
        rc = refuse_type(path, strlen(path), st.st_mode, "socket with a single hard link", err);
    else
        *fd = entry;

    if (rc != BASE_OK && entry >= 0)
        close(entry);
    close(parent);
    return rc;
}

/* Resolving user-supplied paths. */

/* Removes any "/" and "/." from the end, which would make the kernel follow a link before them. */
static void trim_path(char *path)
{
    size_t len = strlen(path);
    while (len > 1 && (path[len - 1] == '/' || (path[len - 1] == '.' && path[len - 2] == '/')))
        path[--len] = 0;
}

int node_resolve_path(const char *path, bool follow_last, char out[NODE_PATH_LEN_MAX],
                      struct base_err *err)
{
    char parent[NODE_PATH_LEN_MAX];
    if (snprintf(parent, sizeof parent, "%s", path) >= (int)sizeof parent)
        return base_err_set(err, BASE_E_LIMIT, "open %.100s...: the path is too long", path);

    trim_path(parent);
    char *slash = strrchr(parent, '/');
    const char *name = slash ? slash + 1 : parent;
    const bool is_entry = name[0] && strcmp(name, ".") != 0 && strcmp(name, "..") != 0;

    if ((follow_last || !is_entry) && realpath(parent, out))
        return BASE_OK;
    if (!is_entry)
        return base_err_errno(err, "open", path);

    /* Only the parent is resolved, because the entry may be missing or a symbolic link. */
    if (slash)
        *slash = 0;
    if (!realpath(!slash ? "." : parent[0] ? parent : "/", out))
        return base_err_errno(err, "open", path);

    const size_t len = out[1] ? strlen(out) : 0;
    if ((size_t)snprintf(out + len, NODE_PATH_LEN_MAX - len, "/%s", name) >=
        NODE_PATH_LEN_MAX - len)
        return base_err_set(err, BASE_E_LIMIT, "open %.100s...: the path is too long", path);
    return BASE_OK;
}

/* Checking a whole tree. */

/* Opens the subdirectory `name` for reading. Returns NULL if that fails or `depth` is too large. */
static DIR *open_subdirectory(int parent, const char *name, int depth)
{
    if (depth >= TREE_DEPTH_MAX)
        return NULL;
    const int fd = openat(parent, name, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
    DIR *dir = fd >= 0 ? fdopendir(fd) : NULL;
    if (!dir && fd >= 0)
        close(fd);
    return dir;
}

/* Checks the entry `name` of `parent`. `path` names that entry, and is extended and restored for
 * the entries below it. `type` is from readdir. */
static int check_entry(int parent, const char *name, unsigned char type, char *path, int depth,
                       struct base_err *err)
{
    const size_t len = strlen(path);
    struct stat st;
    if (type == DT_REG || fstatat(parent, name, &st, AT_SYMLINK_NOFOLLOW) != 0 ||
        S_ISREG(st.st_mode) || S_ISSOCK(st.st_mode))
        return BASE_OK;
    if (!S_ISDIR(st.st_mode))
        return refuse_type(path, len, st.st_mode, "regular file", err);

    DIR *dir = open_subdirectory(parent, name, depth);
    if (!dir)
        return BASE_OK;
    int rc = BASE_OK;
    for (const struct dirent *entry; rc == BASE_OK && (entry = readdir(dir));) {
        if (strcmp(entry->d_name, ".") == 0 || strcmp(entry->d_name, "..") == 0)
            continue;
        snprintf(path + len, NODE_PATH_LEN_MAX - len, "/%s", entry->d_name);
        rc = check_entry(dirfd(dir), entry->d_name, entry->d_type, path, depth + 1, err);
    }

    path[len] = 0;
    closedir(dir);
    return rc;
}

int nodei_check_tree(const char *dir, const char *const *names, size_t count, struct base_err *err)
{
    char path[NODE_PATH_LEN_MAX];
    int fd;
    BASE_TRY(node_open_directory(dir, O_PATH, &fd, err));
    int rc = BASE_OK;
    for (size_t i = 0; i < count && rc == BASE_OK; i++) {
        snprintf(path, sizeof path, "%s/%s", dir, names[i]);
        rc = check_entry(fd, names[i], DT_UNKNOWN, path, 0, err);
    }
    close(fd);
    return rc;
}

/* Removes the entry of the directory `parent_fd`, and everything below it. Returns 0 or an errno
 * value. */
static int remove_entry(int parent_fd, const char *name, int depth)
{
    if (unlinkat(parent_fd, name, 0) == 0 || errno == ENOENT)
        return 0;
    DIR *dir = open_subdirectory(parent_fd, name, depth);
    for (const struct dirent *entry; dir && (entry = readdir(dir));)
        if (strcmp(entry->d_name, ".") != 0 && strcmp(entry->d_name, "..") != 0)
            remove_entry(dirfd(dir), entry->d_name, depth + 1);
    if (dir)
        closedir(dir);
    return unlinkat(parent_fd, name, AT_REMOVEDIR) == 0 || errno == ENOENT ? 0 : errno;
}

int node_remove_tree(const char *path, struct base_err *err)
{
    const char *name;
    int fd;
    const int rc = node_open_parent(path, &fd, &name, err);
    if (rc == BASE_E_NOTFOUND)
        base_err_clear(err);
    if (rc != BASE_OK)
        return rc == BASE_E_NOTFOUND ? BASE_OK : rc;
    const int errnum = remove_entry(fd, name, 0);
    close(fd);
    errno = errnum;
    return errnum ? base_err_errno(err, "cannot remove", path) : BASE_OK;
}

int nodei_map_file(const char *dir, const char *name, size_t size, void **out, struct base_err *err)
{
    char path[NODE_PATH_LEN_MAX];
    struct stat file;
    int fd;
    snprintf(path, sizeof path, "%s/%s", dir, name);
    BASE_TRY(node_open_file(path, O_RDWR | O_CREAT, &fd, err));

    /* Writing to a hole in a mapped file would raise a signal if the disk were full. */
    const bool is_allocated = fstat(fd, &file) == 0 && (size_t)file.st_size >= size &&
                              (size_t)file.st_blocks * 512 >= size;
    int errnum = is_allocated ? 0 : posix_fallocate(fd, 0, (off_t)size);
    void *at = errnum ? NULL : mmap(NULL, size, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
    errnum = at == MAP_FAILED ? errno : errnum;
    close(fd);

    *out = errnum ? NULL : at;
    return errnum ? base_err_set(err, base_err_from_errno(errnum), "map %s: %s", path,
                                 base_strerror(errnum))
                  : BASE_OK;
}
