/* File system port (docs/architecture.md, What the store promises). The production implementation
 * is node/os/posix_fs.c. The simulated one, tests/lib/sim_fs.c, can inject power loss at every
 * write and sync, torn writes and errors.
 *
 * Callers may rely on these guarantees and no others:
 *  - Written bytes are visible to reads immediately and survive a crash of the process.
 *  - They survive power loss after `sync` of the file. The creation, renaming or removal of a name
 *    survives it after `sync_dir` of the directory.
 *  - Any subset of the unsynced 512-byte sectors may survive, regardless of write order.
 *  - After a failed sync, the state of the file's unsynced bytes is unknown.
 *
 * Paths are absolute or relative to the working directory. Functions return 0 or BASE_E_IO,
 * NOSPACE, NOTFOUND, EXISTS, UNAUTHORIZED or NOMEM, with a message that names the operation, the
 * path and the cause. All are thread-safe and may block. */
#ifndef BASE_FS_H
#define BASE_FS_H

#include <stdint.h>
#include <stdio.h>

struct base_err;
struct base_file_ops;
struct base_fs_ops;

struct base_file {
    const struct base_file_ops *ops;
};

enum base_open_flag {
    BASE_OPEN_READ = 1,
    BASE_OPEN_WRITE = 2,
    BASE_OPEN_CREATE = 4,    /* create the file with mode 0600 if it does not exist */
    BASE_OPEN_EXCLUSIVE = 8, /* with CREATE, fail with EXISTS if the file exists */
    BASE_OPEN_DIRECT = 16,   /* hint: large aligned writes that will not be read soon */
    BASE_OPEN_STREAM = 32, /* hint: written sequentially, then synced; writeback may start early */
    /* With READ only: the file never changes, and any number of such files may be open. `read` and
     * `size` may then fail for reasons that say nothing about the contents: with OVERLOADED if the
     * process is out of descriptors, and with BUSY if the file was removed or replaced by other
     * means than `remove` or `rename` of its own path in this process. */
    BASE_OPEN_CACHED = 64,
};

struct base_file_ops {
    /* Reads up to `len` bytes at `offset`. `*got` is less than `len` only at end of file. */
    int (*read)(struct base_file *f, uint64_t offset, void *buf, size_t len, size_t *got,
                struct base_err *err);
    /* Writes all bytes at `offset`. After an error, some of them may have been written. */
    int (*write)(struct base_file *f, uint64_t offset, const void *buf, size_t len,
                 struct base_err *err);
    int (*sync)(struct base_file *f, struct base_err *err); /* syncs data and size */
    int (*size)(struct base_file *f, uint64_t *size, struct base_err *err);
    int (*truncate)(struct base_file *f, uint64_t size, struct base_err *err);
    /* Allocates disk space for [0, size). Unwritten parts read as zeros. */
    int (*preallocate)(struct base_file *f, uint64_t size, struct base_err *err);
    void (*close)(struct base_file *f); /* never fails; only `sync` establishes durability */
};

struct base_fs {
    const struct base_fs_ops *ops;
};
struct base_fs_ops {
    int (*open)(struct base_fs *fs, const char *path, int flags, struct base_file **out,
                struct base_err *err);
    int (*remove)(struct base_fs *fs, const char *path, struct base_err *err);
    /* Renames `from`, replacing `to` if it exists. */
    int (*rename)(struct base_fs *fs, const char *from, const char *to, struct base_err *err);
    /* Creates a hard link, or a synced copy where that is impossible. `from` must never change. */
    int (*link)(struct base_fs *fs, const char *from, const char *to, struct base_err *err);
    /* Creates a directory with mode 0700. Succeeds if it already exists. */
    int (*mkdir)(struct base_fs *fs, const char *path, struct base_err *err);
    int (*rmdir)(struct base_fs *fs, const char *path, struct base_err *err);
    /* Calls `each` for every name in the directory except . and .., in unspecified order. Stops
     * when `each` returns nonzero. */
    int (*list)(struct base_fs *fs, const char *path, int (*each)(void *ctx, const char *name),
                void *ctx, struct base_err *err);
    int (*sync_dir)(struct base_fs *fs, const char *path, struct base_err *err);
    /* Returns the number of bytes that can still be written in the directory, or UINT64_MAX if it
     * is unknown. A quota may stop writes earlier. A read-only file system may leave this NULL. */
    uint64_t (*get_free_space)(struct base_fs *fs, const char *path);
};

/* Convenience wrappers for the operations above. */
static inline int base_fs_open(struct base_fs *fs, const char *path, int flags,
                               struct base_file **out, struct base_err *err)
{
    *out = NULL;
    return fs->ops->open(fs, path, flags, out, err);
}
static inline int base_fs_remove(struct base_fs *fs, const char *path, struct base_err *err)
{
    return fs->ops->remove(fs, path, err);
}
static inline int base_fs_rename(struct base_fs *fs, const char *from, const char *to,
                                 struct base_err *err)
{
    return fs->ops->rename(fs, from, to, err);
}
static inline int base_fs_link(struct base_fs *fs, const char *from, const char *to,
                               struct base_err *err)
{
    return fs->ops->link(fs, from, to, err);
}
static inline int base_fs_mkdir(struct base_fs *fs, const char *path, struct base_err *err)
{
    return fs->ops->mkdir(fs, path, err);
}
static inline int base_fs_rmdir(struct base_fs *fs, const char *path, struct base_err *err)
{
    return fs->ops->rmdir(fs, path, err);
}
static inline int base_fs_list(struct base_fs *fs, const char *path,
                               int (*each)(void *, const char *), void *ctx, struct base_err *err)
{
    return fs->ops->list(fs, path, each, ctx, err);
}
static inline int base_fs_sync_dir(struct base_fs *fs, const char *path, struct base_err *err)
{
    return fs->ops->sync_dir(fs, path, err);
}
static inline int base_file_read(struct base_file *f, uint64_t offset, void *buf, size_t len,
                                 size_t *got, struct base_err *err)
{
    *got = 0;
    return f->ops->read(f, offset, buf, len, got, err);
}
static inline int base_file_write(struct base_file *f, uint64_t offset, const void *buf, size_t len,
                                  struct base_err *err)
{
    return f->ops->write(f, offset, buf, len, err);
}
static inline int base_file_sync(struct base_file *f, struct base_err *err)
{
    return f->ops->sync(f, err);
}
static inline int base_file_size(struct base_file *f, uint64_t *size, struct base_err *err)
{
    *size = 0;
    return f->ops->size(f, size, err);
}
static inline int base_file_truncate(struct base_file *f, uint64_t size, struct base_err *err)
{
    return f->ops->truncate(f, size, err);
}
static inline int base_file_preallocate(struct base_file *f, uint64_t size, struct base_err *err)
{
    return f->ops->preallocate(f, size, err);
}
static inline void base_file_close(struct base_file *f)
{
    if (f)
        f->ops->close(f);
}

#endif
