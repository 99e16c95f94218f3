/* The object store in a directory (objects.h). An object is the file whose relative path is its
 * key. It is written under PARTIAL_DIR, synced and then renamed. */
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/scoped.h"
#include "features/backup/objects/objects.h"
#include "node/os/host.h"

#define PARTIAL_DIR "partial~" /* not a valid key */
enum {
    CHUNK_SIZE = 256 << 10, /* fits in the CPU's cache between the read and the write */
    WINDOW_SIZE = 4 << 20,  /* the unit of writeback */
    PATH_SIZE = 2 * NODE_PATH_LEN_MAX,
};

struct directory {
    struct backup_objects base;
    char root[NODE_PATH_LEN_MAX];
};

static const char *get_root(struct backup_objects *store)
{
    return BASE_CONTAINER(store, struct directory, base)->root;
}

static int get_path(struct backup_objects *store, const char *key, char path[PATH_SIZE],
                    struct base_err *err)
{
    snprintf(path, PATH_SIZE, "%s/%s", get_root(store), key);
    return backupi_objects_check_key(key, err);
}

int backupi_sync_parent(char *path, struct base_err *err)
{
    char *slash = strrchr(path, '/');
    if (slash)
        *slash = 0;
    const char *parent = !slash ? "." : path[0] ? path : "/";
    const int fd = open(parent, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    /* Some network file systems cannot sync a directory, and do not need to. */
    const int rc = fd < 0 || (fsync(fd) != 0 && errno != EINVAL)
                       ? base_err_errno(err, "sync", parent)
                       : BASE_OK;
    if (fd >= 0)
        close(fd);
    if (slash)
        *slash = '/';
    return rc;
}

/* Durably creates the directories of `path` whose names end after its first `from` bytes. */
static int create_parents(char *path, size_t from, struct base_err *err)
{
    int rc = BASE_OK;
    for (char *slash = path + from; rc == BASE_OK && (slash = strchr(slash + 1, '/')) != NULL;) {
        *slash = 0;
        if (mkdir(path, 0700) == 0)
            rc = backupi_sync_parent(path, err);
        else if (errno != EEXIST)
            rc = base_err_errno(err, "create directory", path);
        *slash = '/';
    }
    return rc;
}

/* Starts writing the window that ends at `end`, and waits for an earlier one. Little dirty data
 * therefore accumulates, which would delay the final sync and the syncs of other programs. The wait
 * consumes a write error, so that a later fsync() would no longer report it. */
static bool write_back(int fd, off_t end)
{
    (void)sync_file_range(fd, end - WINDOW_SIZE, WINDOW_SIZE, SYNC_FILE_RANGE_WRITE);
    const off_t earlier = end - 3 * (off_t)WINDOW_SIZE;
    if (earlier < 0)
        return true;
    if (sync_file_range(fd, earlier, WINDOW_SIZE, SYNC_FILE_RANGE_WAIT_BEFORE) != 0)
        return errno == ENOSYS || errno == EINVAL || errno == ESPIPE;
    (void)posix_fadvise(fd, earlier, WINDOW_SIZE, POSIX_FADV_DONTNEED);
    return true;
}

static int write_contents(int fd, const char *path, const struct backup_object_input *input,
                          struct base_err *err)
{
    BASE_AUTO_FREE uint8_t *chunk = malloc(CHUNK_SIZE);
    if (!chunk)
        return base_err_no_memory(err, path);

    for (uint64_t done = 0; done < input->size_bytes;) {
        const uint64_t left = input->size_bytes - done;
        const size_t len = left < CHUNK_SIZE ? (size_t)left : CHUNK_SIZE;
        BASE_TRY(input->read(input->ctx, chunk, len, err));
        done += len;
        if (!backupi_write_fully(fd, base_slice(chunk, len)) ||
            (done % WINDOW_SIZE == 0 && !write_back(fd, (off_t)done)))
            return base_err_errno(err, "write", path);
    }
    return fsync(fd) == 0 ? BASE_OK : base_err_errno(err, "write", path);
}

static int put_object(struct backup_objects *store, const char *key,
                      const struct backup_object_input *input, struct base_err *err)
{
    char path[PATH_SIZE], partial[PATH_SIZE];
    const size_t root_len = strlen(get_root(store));
    snprintf(partial, sizeof partial, "%s/" PARTIAL_DIR "/%016" PRIx64, get_root(store),
             base_random_u64(node_real_random()));

    BASE_TRY(get_path(store, key, path, err));
    BASE_TRY(create_parents(partial, root_len, err));
    BASE_TRY(create_parents(path, root_len, err));

    const int fd = open(partial, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    if (fd < 0)
        return base_err_errno(err, "create", path);
    int rc = write_contents(fd, path, input, err);
    if (close(fd) != 0 && rc == BASE_OK)
        rc = base_err_errno(err, "write", path);

    /* The object appears under its key only when it is complete. */
    if (rc == BASE_OK && rename(partial, path) != 0)
        rc = base_err_errno(err, "create", path);
    if (rc != BASE_OK)
        unlink(partial);
    return rc == BASE_OK ? backupi_sync_parent(path, err) : rc;
}

static int get_object(struct backup_objects *store, const char *key, backup_object_write_fn *write,
                      void *ctx, struct base_err *err)
{
    char path[PATH_SIZE];
    struct stat st;

    BASE_TRY(get_path(store, key, path, err));
    const int fd = open(path, O_RDONLY | O_NONBLOCK | O_CLOEXEC); /* a FIFO must not block */
    if (fd < 0)
        return base_err_errno(err, "open", path);

    BASE_AUTO_FREE uint8_t *chunk = malloc(CHUNK_SIZE);
    int rc = BASE_OK;
    if (!chunk)
        rc = base_err_no_memory(err, path);
    else if (fstat(fd, &st) != 0 || !S_ISREG(st.st_mode))
        rc = base_err_set(err, BASE_E_CORRUPT, "%s is not a regular file", path);

    (void)posix_fadvise(fd, 0, 0, POSIX_FADV_SEQUENTIAL);
    for (ssize_t n; rc == BASE_OK && (n = read(fd, chunk, CHUNK_SIZE)) != 0;) {
        if (n > 0)
            rc = write(ctx, base_slice(chunk, (size_t)n), err);
        else if (errno != EINTR)
            rc = base_err_errno(err, "read", path);
    }

    close(fd);
    return rc;
}

struct listing {
    char path[PATH_SIZE]; /* of the directory being read, with a final slash */
    size_t key_offset;    /* where a key begins in `path` */
    backup_object_visit_fn *visit;
    void *ctx;
};

/* The length limit of keys also limits the depth of the recursion. */
static int list_directory(struct listing *l, struct base_err *err)
{
    const size_t len = strlen(l->path);
    DIR *dir = opendir(l->path);
    if (!dir)
        return errno == ENOENT ? BASE_OK : base_err_errno(err, "list", l->path);

    int rc = BASE_OK;
    for (struct dirent *entry; rc == BASE_OK && (errno = 0, entry = readdir(dir)) != NULL;) {
        struct stat st;
        snprintf(l->path + len, sizeof l->path - len, "%s", entry->d_name);
        const char *key = l->path + l->key_offset;
        if (!backup_objects_is_valid_key(key))
            continue;

        if (fstatat(dirfd(dir), entry->d_name, &st, AT_SYMLINK_NOFOLLOW) != 0) {
            rc = errno == ENOENT ? BASE_OK : base_err_errno(err, "examine", l->path);
        } else if (S_ISDIR(st.st_mode)) {
            strcat(l->path, "/");
            rc = list_directory(l, err);
        } else {
            rc = l->visit(l->ctx,
                          &(struct backup_object_info){key, (uint64_t)st.st_size, st.st_mtime});
        }
    }

    l->path[len] = 0;
    if (rc == BASE_OK && errno != 0)
        rc = base_err_errno(err, "list", l->path);
    closedir(dir);
    return rc;
}

static int list_objects(struct backup_objects *store, const char *prefix,
                        backup_object_visit_fn *visit, void *ctx, struct base_err *err)
{
    struct listing l = {.key_offset = strlen(get_root(store)) + 1, .visit = visit, .ctx = ctx};
    snprintf(l.path, sizeof l.path, "%s/%.*s", get_root(store), BACKUP_OBJECTS_KEY_LEN_MAX, prefix);
    return list_directory(&l, err);
}

static int remove_object(struct backup_objects *store, const char *key, struct base_err *err)
{
    char path[PATH_SIZE];
    BASE_TRY(get_path(store, key, path, err));
    if (unlink(path) != 0)
        return errno == ENOENT ? BASE_OK : base_err_errno(err, "remove", path);
    BASE_TRY(backupi_sync_parent(path, err));

    /* An emptied subdirectory goes too. The top ones stay, so that a full disk can still be
     * locked. */
    *strrchr(path, '/') = 0;
    if (strchr(key, '/') != strrchr(key, '/'))
        (void)rmdir(path);
    return BASE_OK;
}

/* The directory itself stays, because a full disk might have no room to create it again. */
static int remove_partial(struct backup_objects *store, const char *prefix, struct base_err *err)
{
    char path[PATH_SIZE];
    (void)prefix; /* all partial files are in one directory, which only this store uses */
    snprintf(path, sizeof path, "%s/" PARTIAL_DIR, get_root(store));
    const int fd = open(path, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
    DIR *dir = fd < 0 ? NULL : fdopendir(fd);
    int rc = dir || errno == ENOENT ? BASE_OK : base_err_errno(err, "list", path);
    for (struct dirent *entry; dir && rc == BASE_OK && (entry = readdir(dir)) != NULL;)
        if (entry->d_name[0] != '.' && unlinkat(fd, entry->d_name, 0) != 0 && errno != ENOENT)
            rc = base_err_errno(err, "remove a file in", path);
    if (dir)
        closedir(dir);
    else if (fd >= 0)
        close(fd);
    return rc;
}

static void close_directory(struct backup_objects *store)
{
    free(BASE_CONTAINER(store, struct directory, base));
}

int backup_objects_open_directory(const char *path, bool creates, struct backup_objects **out,
                                  struct base_err *err)
{
    static const struct backup_objects_ops ops = {put_object,    get_object,     list_objects,
                                                  remove_object, remove_partial, close_directory};
    char with_slash[PATH_SIZE];
    struct stat st;
    *out = NULL;
    if (!path[0] || strlen(path) >= NODE_PATH_LEN_MAX - BACKUP_OBJECTS_KEY_LEN_MAX)
        return base_err_set(err, BASE_E_INVALID, "the path of the backups is empty or too long");

    snprintf(with_slash, sizeof with_slash, "%s/", path);
    if (creates && stat(path, &st) != 0)
        BASE_TRY(create_parents(with_slash, 0, err));
    if (stat(with_slash, &st) != 0)
        return base_err_errno(err, "open directory", path);

    struct directory *d = calloc(1, sizeof *d);
    if (!d)
        return base_err_no_memory(err, path);
    d->base.ops = &ops;
    snprintf(d->root, sizeof d->root, "%s", path);
    *out = &d->base;
    return BASE_OK;
}
