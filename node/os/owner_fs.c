/* The file system of a data directory's owner (owner_fs.h). */
#include "node/os/owner_fs.h"

#include <errno.h>
#include <stdio.h>
#include <sys/stat.h>

#include "base/err.h"
#include "node/os/reserve.h"

int node_owner_fs_check(const struct node_owner_fs *owner_fs, struct base_err *err)
{
    char path[NODE_PATH_LEN_MAX];
    struct stat st;
    if (!owner_fs->is_armed)
        return BASE_OK;
    snprintf(path, sizeof path, "%s/LOCK", owner_fs->dir);
    const bool exists = lstat(path, &st) == 0;
    if (!exists && errno != ENOENT && errno != ENOTDIR)
        return base_err_errno(err, "examine", path);
    if (exists && st.st_dev == owner_fs->lock_device && st.st_ino == owner_fs->lock_inode)
        return BASE_OK;
    return base_err_set(err, BASE_E_IO,
                        "cannot use data directory %s: it was replaced or removed after it was "
                        "opened; close this process's connections to it and open them again",
                        owner_fs->dir);
}

static int check_directory(struct base_fs *fs, struct base_err *err)
{
    return node_owner_fs_check(BASE_CONTAINER(fs, struct node_owner_fs, fs), err);
}

static struct node_reserve *get_reserve(struct base_fs *fs)
{
    return &BASE_CONTAINER(fs, struct node_owner_fs, fs)->reserve;
}

/* Precedes an operation that adds a name to a directory, which may need a new block. */
static int prepare_name(struct base_fs *fs, struct base_err *err)
{
    nodei_reserve_make_room(get_reserve(fs));
    return check_directory(fs, err);
}

static int owner_open(struct base_fs *fs, const char *path, int flags, struct base_file **out,
                      struct base_err *err)
{
    *out = NULL;
    BASE_TRY(flags & BASE_OPEN_CREATE ? prepare_name(fs, err) : check_directory(fs, err));
    BASE_TRY(base_fs_open(node_posix_fs(), path, flags, out, err));
    nodei_file_use_reserve(*out, get_reserve(fs));
    return BASE_OK;
}

static int owner_remove(struct base_fs *fs, const char *path, struct base_err *err)
{
    BASE_TRY(check_directory(fs, err));
    return base_fs_remove(node_posix_fs(), path, err);
}

static int owner_rename(struct base_fs *fs, const char *from, const char *to, struct base_err *err)
{
    BASE_TRY(prepare_name(fs, err));
    return base_fs_rename(node_posix_fs(), from, to, err);
}

static int owner_link(struct base_fs *fs, const char *from, const char *to, struct base_err *err)
{
    BASE_TRY(prepare_name(fs, err));
    return base_fs_link(node_posix_fs(), from, to, err);
}

static int owner_mkdir(struct base_fs *fs, const char *path, struct base_err *err)
{
    BASE_TRY(prepare_name(fs, err));
    return base_fs_mkdir(node_posix_fs(), path, err);
}

static int owner_rmdir(struct base_fs *fs, const char *path, struct base_err *err)
{
    BASE_TRY(check_directory(fs, err));
    return base_fs_rmdir(node_posix_fs(), path, err);
}

static int owner_list(struct base_fs *fs, const char *path, int (*each)(void *, const char *),
                      void *ctx, struct base_err *err)
{
    BASE_TRY(check_directory(fs, err));
    return base_fs_list(node_posix_fs(), path, each, ctx, err);
}

static int owner_sync_dir(struct base_fs *fs, const char *path, struct base_err *err)
{
    BASE_TRY(check_directory(fs, err));
    return base_fs_sync_dir(node_posix_fs(), path, err);
}

static uint64_t get_free_space(struct base_fs *fs, const char *path)
{
    const uint64_t size = get_reserve(fs)->size, kept = get_reserve(fs)->kept;
    const uint64_t free_bytes = node_posix_fs()->ops->get_free_space(node_posix_fs(), path);
    return free_bytes + (size > kept && free_bytes < UINT64_MAX ? size - kept : 0);
}

int node_owner_fs_remove_tree(const struct node_owner_fs *owner_fs, const char *path,
                              struct base_err *err)
{
    BASE_TRY(node_owner_fs_check(owner_fs, err));
    return node_remove_tree(path, err);
}

void nodei_owner_fs_init(struct node_owner_fs *owner_fs, const char *dir)
{
    static const struct base_fs_ops ops = {
        .open = owner_open,
        .remove = owner_remove,
        .rename = owner_rename,
        .link = owner_link,
        .mkdir = owner_mkdir,
        .rmdir = owner_rmdir,
        .list = owner_list,
        .sync_dir = owner_sync_dir,
        .get_free_space = get_free_space,
    };
    *owner_fs = (struct node_owner_fs){.fs = {.ops = &ops}, .dir = dir};
    nodei_reserve_init(&owner_fs->reserve);
}

int nodei_owner_fs_arm(struct node_owner_fs *owner_fs, int lock_fd, struct base_err *err)
{
    struct stat st;
    if (fstat(lock_fd, &st) != 0)
        return base_err_errno(err, "examine the lock of", owner_fs->dir);
    owner_fs->lock_device = st.st_dev;
    owner_fs->lock_inode = st.st_ino;
    owner_fs->is_armed = true;
    return BASE_OK;
}

void nodei_owner_fs_revoke(struct node_owner_fs *owner_fs)
{
    owner_fs->lock_inode = 0; /* no file has this number */
}

void nodei_owner_fs_disarm(struct node_owner_fs *owner_fs)
{
    owner_fs->is_armed = false;
    nodei_reserve_close(&owner_fs->reserve);
}
