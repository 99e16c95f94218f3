/* The file system port (base/fs.h) implemented with POSIX calls.
 *
 * Invariants:
 *  1. Every descriptor is close-on-exec, so it does not leak to programs that the host executes.
 *  2. Calls that are cut short by a signal or by the kernel's size limit are resumed. The caller
 *     sees a complete operation or an error.
 *  3. preallocate first reserves the space, so that a full disk is detected before anything is
 *     written, and then writes zeros past the old end. Only written blocks make a later fdatasync
 *     cheap, because unwritten extents must first be converted in the journal (baselines: 200
 *     versus 350 µs). The zeros go through the page cache, so that later small appends need no
 *     read.
 *  4. BASE_OPEN_DIRECT is a hint. A write whose offset, length and buffer are aligned bypasses the
 *     page cache through a second descriptor. Other writes, and all writes on a file system without
 *     direct I/O, are buffered. Linux keeps the two coherent as long as concurrent writes do not
 *     overlap, and the port's users have only one writer at a time.
 *  5. BASE_OPEN_STREAM is a hint. Writeback of each STREAM_CHUNK starts as soon as it is full, so
 *     that the final sync has little to wait for. Linux reports a failed writeback only once, to
 *     the first call that waits for it, so the file keeps that error for all later syncs.
 *  6. Every path is resolved by paths.c, which follows no symbolic link.
 *  7. A file that is opened with BASE_OPEN_CACHED borrows its descriptor from file_cache.c for each
 *     operation.
 *  8. A write or an allocation that finds the disk full draws on the file's reserve, if any. */
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "base/err.h"
#include "base/fs.h"
#include "node/os/file_cache.h"
#include "node/os/link_fallback.h"
#include "node/os/os.h"
#include "node/os/reserve.h"

#define DIRECT_ALIGN 4096u
#define ZERO_CHUNK (256u * 1024)
#define STREAM_CHUNK (UINT64_C(4) << 20)

struct posix_file {
    struct base_file file;
    struct nodei_cached_file *cached; /* if not NULL, the file has no descriptor of its own */
    int fd;
    int direct_fd; /* -1: none */
    bool has_early_writeback;
    int writeback_errno;          /* not 0 once written bytes may have been lost */
    struct node_reserve *reserve; /* may be NULL */
    char path[];
};

static struct posix_file *posix_file(struct base_file *f)
{
    return BASE_CONTAINER(f, struct posix_file, file);
}

/* File operations. */

/* Sets *fd to the file's descriptor. After a success, the caller calls release_descriptor(). */
static int acquire_descriptor(struct posix_file *file, int *fd, struct base_err *err)
{
    *fd = file->fd;
    return file->cached ? nodei_cached_file_acquire(file->cached, fd, err) : BASE_OK;
}

static void release_descriptor(struct posix_file *file)
{
    if (file->cached)
        nodei_cached_file_release(file->cached);
}

static int posix_read(struct base_file *f, uint64_t offset, void *buf, size_t len, size_t *got,
                      struct base_err *err)
{
    struct posix_file *file = posix_file(f);
    int fd, rc = BASE_OK;
    *got = 0;

    BASE_TRY(acquire_descriptor(file, &fd, err));
    while (*got < len) {
        ssize_t n = pread(fd, (uint8_t *)buf + *got, len - *got, (off_t)(offset + *got));
        if (n < 0 && errno == EINTR)
            continue;
        if (n < 0) {
            *got = 0;
            rc = base_err_errno(err, "read", file->path);
        }
        if (n <= 0)
            break;
        *got += (size_t)n;
    }

    release_descriptor(file);
    return rc;
}

void nodei_file_use_reserve(struct base_file *file, struct node_reserve *reserve)
{
    posix_file(file)->reserve = reserve;
}

/* Returns true if a call that has failed with errno should be repeated. */
static bool should_repeat(struct posix_file *file)
{
    return errno == EINTR ||
           ((errno == ENOSPC || errno == EDQUOT) && nodei_reserve_draw(file->reserve));
}

/* Writes the whole buffer. Returns 0, or -1 with errno set. */
static int write_all(struct posix_file *file, int fd, uint64_t offset, const uint8_t *buf,
                     size_t len)
{
    while (len) {
        ssize_t n = pwrite(fd, buf, len, (off_t)offset);
        if (n < 0 && should_repeat(file))
            continue;
        if (n < 0)
            return -1;
        if (n == 0) {
            errno = ENOSPC;
            return -1;
        }
        buf += n;
        offset += (uint64_t)n;
        len -= (size_t)n;
    }
    return 0;
}

/* Calls sync_file_range, unless the system lacks it. Returns 0, or -1 with errno set. */
static int write_back(struct posix_file *file, uint64_t offset, uint64_t len, unsigned flags)
{
    if (sync_file_range(file->fd, (off_t)offset, (off_t)len, flags) == 0 || errno == ENOSYS)
        return 0;
    file->writeback_errno = errno;
    return -1;
}

static bool is_direct_write(uint64_t offset, const void *buf, size_t len)
{
    return len && ((offset | (uintptr_t)buf | len) & (DIRECT_ALIGN - 1)) == 0;
}

static int posix_write(struct base_file *f, uint64_t offset, const void *buf, size_t len,
                       struct base_err *err)
{
    struct posix_file *file = posix_file(f);
    if (file->direct_fd >= 0 && is_direct_write(offset, buf, len)) {
        if (write_all(file, file->direct_fd, offset, buf, len) == 0)
            return BASE_OK;
        if (errno != EINVAL)
            return base_err_errno(err, "write", file->path);
        /* The device requires a larger alignment, so fall back to a buffered write. */
    }

    if (write_all(file, file->fd, offset, buf, len) != 0)
        return base_err_errno(err, "write", file->path);

    uint64_t begun = offset / STREAM_CHUNK * STREAM_CHUNK,
             full = (offset + len) / STREAM_CHUNK * STREAM_CHUNK;
    if (!file->has_early_writeback || full == begun)
        return BASE_OK;

    /* Wait for the previous chunk's writeback first. Otherwise other syncs, such as the commit
     * log's, would queue behind all the accumulated data. */
    if ((begun > 0 &&
         write_back(file, begun - STREAM_CHUNK, STREAM_CHUNK, SYNC_FILE_RANGE_WAIT_BEFORE) != 0) ||
        write_back(file, begun, full - begun, SYNC_FILE_RANGE_WRITE) != 0)
        return base_err_errno(err, "write", file->path);
    return BASE_OK;
}

static int posix_sync(struct base_file *f, struct base_err *err)
{
    struct posix_file *file = posix_file(f);
    if (file->writeback_errno) {
        errno = file->writeback_errno;
        return base_err_errno(err, "sync", file->path);
    }

    int rc;
    do {
        rc = fdatasync(file->fd);
    } while (rc != 0 && errno == EINTR);
    return rc == 0 ? BASE_OK : base_err_errno(err, "sync", file->path);
}

static int posix_size(struct base_file *f, uint64_t *size, struct base_err *err)
{
    struct posix_file *file = posix_file(f);
    struct stat st;
    int fd, rc = BASE_OK;
    *size = 0;
    BASE_TRY(acquire_descriptor(file, &fd, err));
    if (fstat(fd, &st) == 0)
        *size = (uint64_t)st.st_size;
    else
        rc = base_err_errno(err, "stat", file->path);
    release_descriptor(file);
    return rc;
}

static int posix_truncate(struct base_file *f, uint64_t size, struct base_err *err)
{
    struct posix_file *file = posix_file(f);
    int rc;
    do {
        rc = ftruncate(file->fd, (off_t)size);
    } while (rc != 0 && errno == EINTR);
    return rc == 0 ? BASE_OK : base_err_errno(err, "truncate", file->path);
}

static int posix_preallocate(struct base_file *f, uint64_t size, struct base_err *err)
{
    static const uint8_t zeros[ZERO_CHUNK];
    struct posix_file *file = posix_file(f);
    struct stat st;
    if (fstat(file->fd, &st) != 0)
        return base_err_errno(err, "stat", file->path);

    uint64_t old_size = (uint64_t)st.st_size;
    int rc;
    do {
        rc = size ? fallocate(file->fd, 0, 0, (off_t)size) : 0;
    } while (rc != 0 && should_repeat(file));
    /* If the file system lacks fallocate, writing the zeros allocates the space. */
    if (rc != 0 && errno != EOPNOTSUPP && errno != ENOSYS)
        goto fail;

    for (uint64_t at = old_size; at < size;) {
        size_t n = size - at < ZERO_CHUNK ? (size_t)(size - at) : ZERO_CHUNK;
        /* Syncs of other files would wait behind a large amount of zeros in the disk's queue. */
        if (write_all(file, file->fd, at, zeros, n) != 0 ||
            write_back(file, at, n, SYNC_FILE_RANGE_WRITE | SYNC_FILE_RANGE_WAIT_AFTER) != 0)
            goto fail;
        at += n;
    }
    return BASE_OK;

fail:
    rc = base_err_errno(err, "preallocate", file->path);
    /* Release the allocated space. If that fails too, the extra bytes still read as zeros. */
    (void)!ftruncate(file->fd, (off_t)old_size);
    return rc;
}

static void posix_close(struct base_file *f)
{
    struct posix_file *file = posix_file(f);
    if (file->direct_fd >= 0)
        close(file->direct_fd);
    if (file->cached)
        nodei_cached_file_close(file->cached);
    else
        close(file->fd);
    free(file);
}

static const struct base_file_ops posix_file_ops = {
    .read = posix_read,
    .write = posix_write,
    .sync = posix_sync,
    .size = posix_size,
    .truncate = posix_truncate,
    .preallocate = posix_preallocate,
    .close = posix_close,
};

int nodei_file_get_descriptor(struct base_file *file)
{
    BASE_ASSERT(file->ops == &posix_file_ops && !posix_file(file)->cached);
    return posix_file(file)->fd;
}

/* Returns a file that has no descriptor yet, or NULL if memory runs out. */
static struct posix_file *new_file(const char *name)
{
    const size_t len = strlen(name) + 1;
    struct posix_file *file = malloc(sizeof *file + len);
    if (!file)
        return NULL;
    *file = (struct posix_file){.file.ops = &posix_file_ops, .fd = -1, .direct_fd = -1};
    memcpy(file->path, name, len);
    return file;
}

int nodei_file_from_descriptor(int fd, const char *name, struct base_file **out,
                               struct base_err *err)
{
    struct posix_file *file = new_file(name);
    *out = NULL;
    if (!file) {
        close(fd);
        return base_err_set(err, BASE_E_NOMEM, "open %s: out of memory", name);
    }
    file->fd = fd;
    *out = &file->file;
    return BASE_OK;
}

/* Path operations. */

static int posix_open(struct base_fs *fs, const char *path, int flags, struct base_file **out,
                      struct base_err *err)
{
    (void)fs;
    BASE_ASSERT(flags & (BASE_OPEN_READ | BASE_OPEN_WRITE));
    BASE_ASSERT(!(flags & BASE_OPEN_EXCLUSIVE) || (flags & BASE_OPEN_CREATE));
    BASE_ASSERT(!(flags & BASE_OPEN_CACHED) || flags == (BASE_OPEN_READ | BASE_OPEN_CACHED));

    *out = NULL;
    int how = flags & BASE_OPEN_WRITE ? O_RDWR : O_RDONLY;
    how |= flags & BASE_OPEN_CREATE ? O_CREAT : 0;
    how |= flags & BASE_OPEN_EXCLUSIVE ? O_EXCL : 0;

    struct posix_file *file = new_file(path); /* first, so that a failure creates nothing */
    if (!file)
        return base_err_set(err, BASE_E_NOMEM, "open %s: out of memory", path);
    const int rc = flags & BASE_OPEN_CACHED ? nodei_cached_file_open(path, &file->cached, err)
                                            : node_open_file(path, how, &file->fd, err);
    if (rc != BASE_OK) {
        free(file);
        return rc;
    }

    file->has_early_writeback = flags & BASE_OPEN_STREAM;
    if ((flags & BASE_OPEN_DIRECT) && (flags & BASE_OPEN_WRITE)) /* O_DIRECT may be unsupported */
        (void)!node_open_file(path, O_WRONLY | O_DIRECT, &file->direct_fd, NULL);
    *out = &file->file;
    return BASE_OK;
}

static int remove_entry(const char *path, int flags, const char *operation, struct base_err *err)
{
    const char *name;
    int parent;
    BASE_TRY(node_open_parent(path, &parent, &name, err));
    int rc = unlinkat(parent, name, flags) == 0 ? BASE_OK : base_err_errno(err, operation, path);
    close(parent);
    return rc;
}

static int posix_remove(struct base_fs *fs, const char *path, struct base_err *err)
{
    (void)fs;
    nodei_file_cache_pin(path);
    return remove_entry(path, 0, "remove", err);
}

/* Stands in for a hard link on a file system that has none. */
static int copy_file(const char *from, int to_dir, const char *to_name, const char *to,
                     struct base_err *err)
{
    int source;
    BASE_TRY(node_open_file(from, O_RDONLY, &source, err));
    const int rc =
        node_copy_new(source, to_dir, to_name) == 0 ? BASE_OK : base_err_errno(err, "copy to", to);
    close(source);
    return rc;
}

/* Creates the hard link `to` if `keep_old` is set, and otherwise renames `from` to `to`. */
static int link_or_rename(const char *from, const char *to, bool keep_old, struct base_err *err)
{
    const char *from_name, *to_name;
    int from_dir, to_dir;
    BASE_TRY(node_open_parent(from, &from_dir, &from_name, err));
    int rc = node_open_parent(to, &to_dir, &to_name, err);
    if (rc == BASE_OK) {
        if (keep_old && linkat(from_dir, from_name, to_dir, to_name, 0) != 0)
            rc = node_lacks_hard_links(errno) ? copy_file(from, to_dir, to_name, to, err)
                                              : base_err_errno(err, "link", to);
        if (!keep_old && renameat(from_dir, from_name, to_dir, to_name) != 0)
            rc = base_err_errno(err, "rename", from);
        close(to_dir);
    }
    close(from_dir);
    return rc;
}

static int posix_rename(struct base_fs *fs, const char *from, const char *to, struct base_err *err)
{
    (void)fs;
    nodei_file_cache_pin(from);
    nodei_file_cache_pin(to);
    return link_or_rename(from, to, false, err);
}

static int posix_link(struct base_fs *fs, const char *from, const char *to, struct base_err *err)
{
    (void)fs;
    return link_or_rename(from, to, true, err);
}

static int posix_mkdir(struct base_fs *fs, const char *path, struct base_err *err)
{
    (void)fs;
    const char *name;
    int parent, existing = -1;
    BASE_TRY(node_open_parent(path, &parent, &name, err));
    int rc = BASE_OK;
    if (mkdirat(parent, name, 0700) != 0)
        rc = errno == EEXIST ? node_open_directory(path, O_PATH, &existing, err)
                             : base_err_errno(err, "make directory", path);
    if (existing >= 0)
        close(existing);
    close(parent);
    return rc;
}

static int posix_rmdir(struct base_fs *fs, const char *path, struct base_err *err)
{
    (void)fs;
    return remove_entry(path, AT_REMOVEDIR, "remove directory", err);
}

static int posix_list(struct base_fs *fs, const char *path, int (*each)(void *, const char *),
                      void *ctx, struct base_err *err)
{
    (void)fs;
    int fd;
    BASE_TRY(node_open_directory(path, O_RDONLY, &fd, err));

    DIR *dir = fdopendir(fd);
    int rc = BASE_OK;
    if (!dir) {
        rc = base_err_errno(err, "list", path);
        close(fd);
        return rc;
    }

    while (rc == BASE_OK) {
        errno = 0;
        const struct dirent *entry = readdir(dir);
        if (!entry) {
            if (errno)
                rc = base_err_errno(err, "list", path);
            break;
        }
        if (strcmp(entry->d_name, ".") != 0 && strcmp(entry->d_name, "..") != 0)
            rc = each(ctx, entry->d_name);
    }

    closedir(dir);
    return rc;
}

static int posix_sync_dir(struct base_fs *fs, const char *path, struct base_err *err)
{
    (void)fs;
    int fd;
    BASE_TRY(node_open_directory(path, O_RDONLY, &fd, err));
    int rc = BASE_OK;
    do {
        rc = fsync(fd);
    } while (rc != 0 && errno == EINTR);
    rc = rc == 0 ? BASE_OK : base_err_errno(err, "sync directory", path);
    close(fd);
    return rc;
}

static uint64_t posix_get_free_space(struct base_fs *fs, const char *path)
{
    (void)fs;
    struct statvfs disk;
    /* Some virtual file systems report no size at all. */
    return statvfs(path, &disk) == 0 && disk.f_blocks ? (uint64_t)disk.f_bavail * disk.f_frsize
                                                      : UINT64_MAX;
}

static const struct base_fs_ops posix_fs_ops = {
    .open = posix_open,
    .remove = posix_remove,
    .rename = posix_rename,
    .link = posix_link,
    .mkdir = posix_mkdir,
    .rmdir = posix_rmdir,
    .list = posix_list,
    .sync_dir = posix_sync_dir,
    .get_free_space = posix_get_free_space,
};

struct base_fs *node_posix_fs(void)
{
    static struct base_fs fs = {.ops = &posix_fs_ops}; /* never modified */
    return &fs;
}

/* The read-only implementation. */

static int refuse_change(struct base_fs *fs, const char *path, struct base_err *err)
{
    (void)fs;
    return base_err_set(err, BASE_E_READONLY, "cannot change %s: the store is open read-only",
                        path);
}

static int refuse_new_name(struct base_fs *fs, const char *from, const char *to,
                           struct base_err *err)
{
    (void)from;
    return refuse_change(fs, to, err);
}

static int open_read_only(struct base_fs *fs, const char *path, int flags, struct base_file **out,
                          struct base_err *err)
{
    return flags & (BASE_OPEN_WRITE | BASE_OPEN_CREATE) ? refuse_change(fs, path, err)
                                                        : posix_open(fs, path, flags, out, err);
}

struct base_fs *node_read_only_fs(void)
{
    static const struct base_fs_ops ops = {
        .open = open_read_only,
        .remove = refuse_change,
        .rename = refuse_new_name,
        .link = refuse_new_name,
        .mkdir = refuse_change,
        .rmdir = refuse_change,
        .list = posix_list,
        .sync_dir = refuse_change,
    };
    static struct base_fs fs = {.ops = &ops}; /* never modified */
    return &fs;
}
