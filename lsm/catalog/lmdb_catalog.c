/* LMDB implementation of the catalog port.
 *
 * Invariants:
 *  1. Every stored value begins with an 8-byte XXH3 checksum, seeded with the XXH3 of its key.
 *     Reading a value that was altered or appears under another key returns CORRUPT and names the
 *     key.
 *  2. Every commit syncs (neither MDB_NOSYNC nor MDB_NOMETASYNC is set), so a write is durable when
 *     it returns.
 *  3. A reader slot belongs to its transaction, not to its thread (MDB_NOTLS). The host process
 *     owns the threads. There may be many, and they may exit after this library is unloaded, when a
 *     destructor for thread-local storage could no longer run.
 *  4. Transactions hold `map_lock` for reading, and resizing the map holds it for writing, because
 *     LMDB requires that the process has no open transaction then. No transaction outlives the call
 *     that began it.
 *  5. The map is read-only (no MDB_WRITEMAP), so a stray pointer in the host cannot corrupt it.
 *  6. Until its first write, an existing catalog is open read-only and without LMDB's lock file,
 *     which is far cheaper. The lock of the data directory excludes other writers.
 *
 * LMDB trusts its pages, so a corrupt file could crash the host. The file is therefore validated
 * (cat_file_validate()) before it is opened, and before a transaction if anything but our own
 * commits has changed it. LMDB also opens its files by name and would follow links, so the names
 * are checked first. docs/formats/catalog.md lists what remains undetected. */
#include "lsm/catalog/lmdb_catalog.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <lmdb.h>
#include <pthread.h>
#include <stdio.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "base/assert_locked.h"
#include "base/c_locale.h"
#include "base/checksum.h"
#include "lsm/catalog/catalog.h"
#include "lsm/catalog/lmdb_file.h"

#if MDB_VERSION_MAJOR != 0
#error "Ringlet requires LMDB 0.9, because LMDB 1.0 has another file format"
#endif

enum { CHECKSUM_LEN = 8, FORMAT_VERSION = 1 };
/* Initial map size. It reserves address space only; the file is as long as its contents. */
#define MAP_SIZE ((size_t)16 << 20)
#define RESERVE_SIZE ((off_t)64 << 10)
#define LOCK_FILE_SIZE ((off_t)8 << 10) /* what LMDB uses for its default of 126 readers */
#define MAP_SIZE_MAX ((size_t)1 << 40)

struct lmdb_catalog {
    struct cat_catalog base;
    MDB_env *env;
    MDB_dbi dbi;
    pthread_rwlock_t
        map_lock; /* held shared by a transaction, and exclusively to resize or reopen */
    pthread_mutex_t file_lock; /* guards `validated`; held by a writer; taken before `map_lock` */
    struct stat validated;     /* the data file when it was last known to be valid */
    size_t map_size, map_size_max;      /* guarded by `map_lock` */
    bool is_writable;                   /* likewise; see invariant 6 */
    _Atomic off_t size_at_last_reserve; /* the file's size when reserve_space last succeeded */
    struct stat opened_dir;             /* `dir` when the catalog was opened */
    char dir[];                         /* for messages */
};

static const struct base_slice key_format = {(const uint8_t *)"format", 6};

static struct lmdb_catalog *as_lmdb_catalog(struct cat_catalog *cat)
{
    return BASE_CONTAINER(cat, struct lmdb_catalog, base);
}

/* Converts an LMDB result or an errno to a Ringlet error code. */
static int translate_error(int mdb)
{
    switch (mdb) {
    case MDB_NOTFOUND:
        return BASE_E_NOTFOUND;
    case MDB_KEYEXIST:
        return BASE_E_EXISTS;
    case MDB_CORRUPTED:
    case MDB_PAGE_NOTFOUND:
    case MDB_INVALID:
    case MDB_INCOMPATIBLE:
        return BASE_E_CORRUPT;
    case MDB_VERSION_MISMATCH:
        return BASE_E_VERSION;
    case MDB_MAP_FULL:
        return BASE_E_NOSPACE;
    case MDB_READERS_FULL:
        return BASE_E_OVERLOADED;
    case MDB_BAD_VALSIZE:
        return BASE_E_LIMIT;
    case MDB_PANIC:
        return BASE_E_STOPPED;
    default:
        return mdb > 0 ? base_err_from_errno(mdb) : BASE_E_INTERNAL;
    }
}

/* Sets an error that names `key`. Keys are text, except that log keys end in a binary epoch. */
static int fail_key(const struct lmdb_catalog *c, struct base_slice key, int code,
                    const char *cause, struct base_err *err)
{
    if (key.len == 12 && memcmp(key.data, "log/", 4) == 0)
        return base_err_set(err, code, "catalog %s: key log/%llu: %s", c->dir,
                            (unsigned long long)base_get_be64(key.data + 4), cause);
    return base_err_set(err, code, "catalog %s: key %.*s: %s", c->dir, BASE_SLICE_ARG(key), cause);
}

/* Reports the LMDB error `mdb` for an operation on `key`. */
static int fail(const struct lmdb_catalog *c, struct base_slice key, int mdb, struct base_err *err)
{
    BASE_USE_C_LOCALE();
    return fail_key(c, key, translate_error(mdb), mdb_strerror(mdb), err);
}

/* Reports the LMDB error or errno `mdb` for the operation `what`, which concerns no particular
 * key. */
static int fail_env(const struct lmdb_catalog *c, const char *what, int mdb, struct base_err *err)
{
    BASE_USE_C_LOCALE();
    return base_err_set(err, translate_error(mdb), "catalog %s: %s: %s", c->dir, what,
                        mdb_strerror(mdb));
}

static uint64_t checksum(struct base_slice key, const void *value, size_t len)
{
    return base_checksum_seeded(value, len, base_checksum(key.data, key.len));
}

bool cati_value_verify(struct base_slice key, struct base_slice stored, struct base_slice *value)
{
    *value = (struct base_slice){0};
    if (stored.len < CHECKSUM_LEN ||
        base_get_le64(stored.data) !=
            checksum(key, stored.data + CHECKSUM_LEN, stored.len - CHECKSUM_LEN))
        return false;
    *value = base_slice(stored.data + CHECKSUM_LEN, stored.len - CHECKSUM_LEN);
    return true;
}

/* Verifies a stored value's checksum and sets *value to the bytes after it. */
static int verify_value(const struct lmdb_catalog *c, struct base_slice key, MDB_val stored,
                        struct base_slice *value, struct base_err *err)
{
    return cati_value_verify(key, base_slice(stored.mv_data, stored.mv_size), value)
               ? BASE_OK
               : fail_key(c, key, BASE_E_CORRUPT, "checksum mismatch", err);
}

/* Validating. */

static void get_data_path(const struct lmdb_catalog *c, char path[PATH_MAX])
{
    snprintf(path, PATH_MAX, "%s/data.mdb", c->dir);
}

/* Checks that a directory entry of the catalog, if it exists, has the given type and no other hard
 * link. `name` is "" for the directory itself. */
static int check_entry(const struct lmdb_catalog *c, const char *name, mode_t type,
                       struct base_err *err)
{
    char path[PATH_MAX];
    struct stat st;
    if (snprintf(path, sizeof path, "%s%s", c->dir, name) >= (int)sizeof path)
        return fail_env(c, "open", ENAMETOOLONG, err);
    if (lstat(path, &st) != 0)
        return errno == ENOENT ? BASE_OK : fail_env(c, "open", errno, err);
    if ((st.st_mode & S_IFMT) == type && (type == S_IFDIR || st.st_nlink <= 1))
        return BASE_OK;
    return base_err_set(err, BASE_E_CONFIG,
                        "%s is a symbolic link, has another hard link or is not a %s; remove it, "
                        "or replace it with a copy",
                        path, type == S_IFDIR ? "directory" : "regular file");
}

static int check_entries(const struct lmdb_catalog *c, struct base_err *err)
{
    BASE_TRY(check_entry(c, "", S_IFDIR, err));
    BASE_TRY(check_entry(c, "/data.mdb", S_IFREG, err));
    return check_entry(c, "/lock.mdb", S_IFREG, err);
}

/* Reads the whole data file into memory and checks it with cat_file_validate(). */
static int validate_file(struct lmdb_catalog *c, const char *path, size_t size,
                         struct base_err *err)
{
    FILE *file = fopen(path, "re");
    if (!file)
        return fail_env(c, "open", errno, err);
    uint8_t *bytes = malloc(size + 1);
    size_t len = bytes ? fread(bytes, 1, size, file) : 0;
    int rc = !bytes || ferror(file) ? fail_env(c, "read data.mdb", errno, err)
                                    : cat_file_validate(base_slice(bytes, len), path, err);
    fclose(file);
    free(bytes);
    return rc;
}

/* Validates the file unless its size and modification time match c->validated. A missing or
 * initially empty file passes, because LMDB initializes it. */
static int validate_if_changed(struct lmdb_catalog *c, struct base_err *err)
{
    BASE_ASSERT_LOCKED(&c->file_lock);

    char path[PATH_MAX];
    struct stat st;
    get_data_path(c, path);
    if (stat(path, &st) != 0)
        return errno == ENOENT ? BASE_OK : fail_env(c, "open", errno, err);
    if (st.st_size == c->validated.st_size &&
        (st.st_size == 0 || (st.st_mtim.tv_sec == c->validated.st_mtim.tv_sec &&
                             st.st_mtim.tv_nsec == c->validated.st_mtim.tv_nsec)))
        return BASE_OK;
    BASE_TRY(check_entries(c, err));
    BASE_TRY(validate_file(c, path, (size_t)st.st_size, err));
    c->validated = st;
    return BASE_OK;
}

/* Validates the file unless `file_lock` is taken. A reader does not wait for a writer, which has
 * just made the same check. */
static int validate_before_read(struct lmdb_catalog *c, struct base_err *err)
{
    if (pthread_mutex_trylock(&c->file_lock) != 0)
        return BASE_OK;
    int rc = validate_if_changed(c, err);
    pthread_mutex_unlock(&c->file_lock);
    return rc;
}

/* Resizing the map and managing transactions. */

/* Adopts the new map size after another process, such as a tool, has grown the file beyond our
 * map. */
static int adopt_map_size(struct lmdb_catalog *c)
{
    pthread_rwlock_wrlock(&c->map_lock);
    int mdb = c->env ? mdb_env_set_mapsize(c->env, 0) : MDB_PANIC;
    MDB_envinfo info;
    if (mdb == 0 && (mdb = mdb_env_info(c->env, &info)) == 0)
        c->map_size = info.me_mapsize;
    pthread_rwlock_unlock(&c->map_lock);
    return mdb;
}

/* Doubles the map, unless another thread has resized it since its size was `seen_map_size`. Returns
 * MDB_MAP_FULL at the maximum size. */
static int grow_map(struct lmdb_catalog *c, size_t seen_map_size)
{
    pthread_rwlock_wrlock(&c->map_lock);
    int mdb = 0;
    if (c->env && c->map_size == seen_map_size) {
        size_t size = c->map_size * 2;
        mdb = size > c->map_size_max ? MDB_MAP_FULL : mdb_env_set_mapsize(c->env, size);
        if (mdb == 0)
            c->map_size = size;
    }
    pthread_rwlock_unlock(&c->map_lock);
    return mdb;
}

static int open_database(struct lmdb_catalog *c)
{
    MDB_txn *txn;
    BASE_TRY(mdb_txn_begin(c->env, NULL, MDB_RDONLY, &txn));
    int mdb = mdb_dbi_open(txn, NULL, 0, &c->dbi);
    if (mdb == 0)
        return mdb_txn_commit(txn);
    mdb_txn_abort(txn);
    return mdb;
}

/* Allocates the disk blocks of lock.mdb. LMDB writes that file through a mapping, where a full disk
 * cannot be reported as an error. The environment must be closed, because closing a descriptor
 * releases the process's locks on the file. Returns 0 or an errno. */
static int allocate_lock_file(const struct lmdb_catalog *c)
{
    char path[PATH_MAX];
    struct stat st;
    snprintf(path, sizeof path, "%s/lock.mdb", c->dir);
    const int fd = open(path, O_RDWR | O_CREAT | O_NOFOLLOW | O_CLOEXEC, 0600);
    if (fd < 0)
        return errno;
    /* On a full disk some file systems refuse to allocate even the blocks that a file has. */
    const bool is_allocated =
        fstat(fd, &st) == 0 && st.st_size == LOCK_FILE_SIZE && st.st_blocks * 512 >= LOCK_FILE_SIZE;
    int errnum = is_allocated ? 0 : EINTR;
    while (errnum == EINTR)
        errnum = posix_fallocate(fd, 0, LOCK_FILE_SIZE);
    close(fd);
    return errnum;
}

/* Creates the environment, opens its files and sets FD_CLOEXEC on data.mdb. LMDB leaves that
 * descriptor open across exec, which would give every program that the application starts write
 * access to the catalog. Returns an LMDB code. The caller closes c->env, even after a failure. */
static int open_files(struct lmdb_catalog *c)
{
    mdb_filehandle_t fd;
    BASE_ASSERT(!c->env);
    BASE_TRY(mdb_env_create(&c->env));
    BASE_TRY(mdb_env_set_mapsize(c->env, c->map_size));
    if (c->is_writable)
        BASE_TRY(allocate_lock_file(c));
    BASE_TRY(mdb_env_open(c->env, c->dir,
                          MDB_NOTLS | (c->is_writable ? 0 : MDB_RDONLY | MDB_NOLOCK), 0600));
    /* Clear the reader slots of dead processes, which would pin old pages. */
    (void)mdb_reader_check(c->env, NULL);
    BASE_TRY(mdb_env_get_fd(c->env, &fd));
    return fcntl(fd, F_SETFD, FD_CLOEXEC) == 0 ? 0 : errno;
}

/* Reopens the environment, or leaves `env` NULL on failure. After a failed write of a meta page,
 * LMDB returns MDB_PANIC until it is reopened. The file then holds the old or the new transaction,
 * as after a crash. */
static int reopen_env(struct lmdb_catalog *c, bool is_writable)
{
    struct stat dir;
    /* The path may by now name the catalog of another data directory. */
    if (stat(c->dir, &dir) != 0 || dir.st_dev != c->opened_dir.st_dev ||
        dir.st_ino != c->opened_dir.st_ino)
        return ESTALE;

    pthread_rwlock_wrlock(&c->map_lock);
    if (c->env)
        mdb_env_close(c->env);
    c->env = NULL;

    c->is_writable = is_writable;
    int mdb = check_entries(c, NULL) == BASE_OK ? open_files(c) : MDB_INVALID;
    if (mdb == 0)
        mdb = open_database(c);
    if (mdb && c->env) {
        mdb_env_close(c->env);
        c->env = NULL;
    }

    pthread_rwlock_unlock(&c->map_lock);
    return mdb;
}

/* Begins a transaction. On success, `map_lock` is held for reading until end_txn(). */
static int begin_txn(struct lmdb_catalog *c, unsigned flags, MDB_txn **txn)
{
    const bool writes = !(flags & MDB_RDONLY);
    for (;;) {
        pthread_rwlock_rdlock(&c->map_lock);
        int mdb = c->env && (c->is_writable || !writes) ? mdb_txn_begin(c->env, NULL, flags, txn)
                                                        : MDB_PANIC;
        if (mdb == 0)
            return 0;
        pthread_rwlock_unlock(&c->map_lock);
        if (mdb == MDB_PANIC)
            mdb = reopen_env(c, writes);
        else if (mdb == MDB_MAP_RESIZED)
            mdb = adopt_map_size(c);
        if (mdb)
            return mdb;
    }
}

static void end_txn(struct lmdb_catalog *c)
{
    pthread_rwlock_unlock(&c->map_lock);
}

/* Port operations. */

static int lmdb_get(struct cat_catalog *cat, struct base_slice key, struct base_buf *out,
                    struct base_err *err)
{
    struct lmdb_catalog *c = as_lmdb_catalog(cat);
    MDB_txn *txn;

    BASE_TRY(validate_before_read(c, err));
    int mdb = begin_txn(c, MDB_RDONLY, &txn);
    if (mdb)
        return fail(c, key, mdb, err);

    MDB_val k = {key.len, (void *)(uintptr_t)key.data}, v;
    struct base_slice value = {0};
    mdb = mdb_get(txn, c->dbi, &k, &v);
    int rc = mdb ? fail(c, key, mdb, err) : verify_value(c, key, v, &value, err);
    if (rc == BASE_OK) {
        rc = base_buf_put_slice(out, value);
        if (rc != BASE_OK)
            rc = fail_key(c, key, rc, base_err_describe(rc), err);
    }

    mdb_txn_abort(txn);
    end_txn(c);
    return rc;
}

/* Stores the value behind its checksum, or deletes the key if value.data is NULL. Returns an LMDB
 * code. */
static int put_pair(struct lmdb_catalog *c, MDB_txn *txn, const struct cat_pair *pair)
{
    MDB_val k = {pair->key.len, (void *)(uintptr_t)pair->key.data}, v;
    if (!pair->value.data) {
        int mdb = mdb_del(txn, c->dbi, &k, NULL);
        return mdb == MDB_NOTFOUND ? 0 : mdb;
    }
    v = (MDB_val){CHECKSUM_LEN + pair->value.len, NULL};
    BASE_TRY(mdb_put(txn, c->dbi, &k, &v, MDB_RESERVE | (pair->must_be_new ? MDB_NOOVERWRITE : 0)));
    uint8_t *p = v.mv_data;
    base_put_le64(p, checksum(pair->key, pair->value.data, pair->value.len));
    if (pair->value.len)
        memcpy(p + CHECKSUM_LEN, pair->value.data, pair->value.len);
    return 0;
}

/* Attempts the write once. Sets *at to the key to name in an error message, and *seen to the map
 * size during the attempt. */
static int try_write(struct lmdb_catalog *c, const struct cat_pair *pairs, size_t n,
                     struct base_slice *at, size_t *seen_map_size)
{
    MDB_txn *txn;
    BASE_TRY(begin_txn(c, 0, &txn));
    int mdb = 0;
    *seen_map_size = c->map_size;
    for (size_t i = 0; i < n && mdb == 0; i++) {
        *at = pairs[i].key;
        mdb = put_pair(c, txn, &pairs[i]);
    }
    if (mdb == 0)
        mdb = mdb_txn_commit(txn); /* frees txn also when it fails */
    else
        mdb_txn_abort(txn);
    end_txn(c);
    return mdb;
}

/* Allocates RESERVE_SIZE bytes of disk beyond the end of the data file without changing its size.
 * LMDB grows into them, so a node can still record a start, a vote or a DROP TABLE when the disk is
 * full. This is best effort: the next write tries again. */
static void reserve_space(struct lmdb_catalog *c)
{
    mdb_filehandle_t fd;
    struct stat st;
    pthread_rwlock_rdlock(&c->map_lock);
    if (c->env && mdb_env_get_fd(c->env, &fd) == 0 && fstat(fd, &st) == 0 &&
        st.st_size != c->size_at_last_reserve &&
        fallocate(fd, FALLOC_FL_KEEP_SIZE, st.st_size, RESERVE_SIZE) == 0)
        c->size_at_last_reserve = st.st_size;
    pthread_rwlock_unlock(&c->map_lock);
}

/* Determines the cause of an EIO, which LMDB also reports for a short write. Returns the errno for
 * a full disk, an exceeded quota or the file size limit, or EIO if the data file can still grow. */
static int explain_io_error(struct lmdb_catalog *c)
{
    mdb_filehandle_t fd;
    struct stat st;
    struct statvfs disk;
    struct rlimit limit;
    int errnum = EIO;

    pthread_rwlock_rdlock(&c->map_lock);
    if (c->env && mdb_env_get_fd(c->env, &fd) == 0 && fstat(fd, &st) == 0) {
        if (getrlimit(RLIMIT_FSIZE, &limit) == 0 && (rlim_t)st.st_size >= limit.rlim_cur)
            errnum = EFBIG;
        else if (fstatvfs(fd, &disk) == 0 && disk.f_blocks &&
                 (uint64_t)disk.f_bavail * disk.f_frsize < (uint64_t)RESERVE_SIZE)
            errnum = ENOSPC;
        else if (fallocate(fd, FALLOC_FL_KEEP_SIZE, st.st_size, RESERVE_SIZE) != 0 &&
                 (errno == ENOSPC || errno == EDQUOT))
            errnum = errno;
    }
    pthread_rwlock_unlock(&c->map_lock);
    return errnum;
}

/* Writes the pairs in one transaction. When the map is full, it grows the map and retries. */
static int write_pairs(struct lmdb_catalog *c, const struct cat_pair *pairs, size_t n,
                       struct base_err *err)
{
    struct base_slice at = n ? pairs[0].key : (struct base_slice){0};
    for (size_t i = 0; i < n; i++)
        if (pairs[i].key.len == 0 || pairs[i].key.len > CAT_KEY_LEN_MAX)
            return base_err_set(err, BASE_E_LIMIT, "catalog %s: invalid key length of %zu bytes",
                                c->dir, pairs[i].key.len);

    for (;;) {
        size_t seen_map_size = 0;
        int mdb = try_write(c, pairs, n, &at, &seen_map_size);
        if (mdb == 0)
            reserve_space(c);
        if (mdb == EIO)
            mdb = explain_io_error(c);

        if (mdb != MDB_MAP_FULL)
            return mdb == 0 ? BASE_OK : fail(c, at, mdb, err);
        mdb = grow_map(c, seen_map_size);
        if (mdb)
            return fail_env(c, "grow", mdb, err);
    }
}

static int lmdb_write(struct cat_catalog *cat, const struct cat_pair *pairs, size_t n,
                      struct base_err *err)
{
    struct lmdb_catalog *c = as_lmdb_catalog(cat);
    char path[PATH_MAX];
    get_data_path(c, path);
    pthread_mutex_lock(&c->file_lock);
    int rc = validate_if_changed(c, err);
    if (rc == BASE_OK)
        rc = write_pairs(c, pairs, n, err);
    if (rc == BASE_OK)
        (void)!stat(path, &c->validated); /* if it fails, the file is validated again */
    pthread_mutex_unlock(&c->file_lock);
    return rc;
}

static int lmdb_scan(struct cat_catalog *cat, struct base_slice prefix,
                     int (*each)(void *ctx, struct base_slice key, struct base_slice value),
                     void *ctx, struct base_err *err)
{
    struct lmdb_catalog *c = as_lmdb_catalog(cat);
    MDB_txn *txn;
    MDB_cursor *cursor;

    BASE_TRY(validate_before_read(c, err));
    int mdb = begin_txn(c, MDB_RDONLY, &txn);
    if (mdb)
        return fail(c, prefix, mdb, err);

    mdb = mdb_cursor_open(txn, c->dbi, &cursor);
    int rc = BASE_OK;
    if (mdb == 0) {
        MDB_val k = {prefix.len, (void *)(uintptr_t)prefix.data}, v;
        mdb = mdb_cursor_get(cursor, &k, &v, prefix.len ? MDB_SET_RANGE : MDB_FIRST);
        while (mdb == 0 && rc == BASE_OK && k.mv_size >= prefix.len &&
               (prefix.len == 0 || memcmp(k.mv_data, prefix.data, prefix.len) == 0)) {
            struct base_slice key = base_slice(k.mv_data, k.mv_size), value;
            rc = verify_value(c, key, v, &value, err);
            if (rc == BASE_OK)
                rc = each(ctx, key, value);
            if (rc == BASE_OK)
                mdb = mdb_cursor_get(cursor, &k, &v, MDB_NEXT);
        }
        mdb_cursor_close(cursor);
    }

    mdb_txn_abort(txn);
    end_txn(c);
    if (rc == BASE_OK && mdb && mdb != MDB_NOTFOUND)
        rc = fail(c, prefix, mdb, err);
    return rc;
}

static void lmdb_close(struct cat_catalog *cat)
{
    struct lmdb_catalog *c = as_lmdb_catalog(cat);
    if (c->env)
        mdb_env_close(c->env);
    pthread_rwlock_destroy(&c->map_lock);
    pthread_mutex_destroy(&c->file_lock);
    free(c);
}

static const struct cat_ops lmdb_ops = {lmdb_get, lmdb_write, lmdb_scan, lmdb_close};

/* Opening. */

static int sync_dir(const char *dir)
{
    int fd = open(dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (fd < 0)
        return errno;
    int errnum = fsync(fd) == 0 ? 0 : errno;
    close(fd);
    return errnum;
}

/* Syncs the catalog directory and its parent, making the names of LMDB's files and of the directory
 * durable. */
static int sync_names(const struct lmdb_catalog *c, struct base_err *err)
{
    char parent[PATH_MAX]; /* check_entries() has accepted longer names */
    snprintf(parent, sizeof parent, "%s/..", c->dir);
    int errnum = sync_dir(c->dir);
    if (errnum == 0)
        errnum = sync_dir(parent);
    return errnum ? fail_env(c, "sync directory", errnum, err) : BASE_OK;
}

static int open_env(struct lmdb_catalog *c, bool *created, struct base_err *err)
{
    if (mkdir(c->dir, 0700) == 0)
        *created = true;
    else if (errno != EEXIST)
        return fail_env(c, "create directory", errno, err);

    if (stat(c->dir, &c->opened_dir) != 0)
        return fail_env(c, "open", errno, err);
    pthread_mutex_lock(&c->file_lock);
    const int rc = validate_if_changed(c, err);
    pthread_mutex_unlock(&c->file_lock);
    BASE_TRY(rc);

    c->is_writable = c->validated.st_size == 0;
    if (c->is_writable) /* otherwise the validation has checked them */
        BASE_TRY(check_entries(c, err));

    int mdb = open_files(c);
    if (mdb)
        return fail_env(c, "open", mdb, err);

    MDB_envinfo info;
    /* LMDB enlarges the map if the file is larger than requested */
    mdb = mdb_env_info(c->env, &info);
    c->map_size = info.me_mapsize;
    if (mdb == 0)
        mdb = open_database(c);
    return mdb ? fail_env(c, "open", mdb, err) : BASE_OK;
}

/* A scan callback that stops at the first pair, to test whether the catalog is empty. */
static int stop_at_first_pair(void *ctx, struct base_slice key, struct base_slice value)
{
    (void)ctx, (void)key, (void)value;
    return BASE_E_EXISTS;
}

/* Writes the format version to a new catalog, or checks that of an existing one. */
static int check_format(struct lmdb_catalog *c, struct base_err *err)
{
    uint8_t bytes[64];
    struct base_buf value = base_buf_fixed(bytes, sizeof bytes);
    int rc = lmdb_get(&c->base, key_format, &value, err);
    if (rc == BASE_E_NOTFOUND) {
        rc = lmdb_scan(&c->base, base_slice(NULL, 0), stop_at_first_pair, NULL, err);
        if (rc == BASE_E_EXISTS)
            return base_err_set(err, BASE_E_CORRUPT,
                                "catalog %s: missing format key: not a Ringlet catalog, or corrupt",
                                c->dir);

        base_put_le32(bytes, FORMAT_VERSION);
        const struct cat_pair pair = {.key = key_format, .value = base_slice(bytes, 4)};
        return rc == BASE_OK ? lmdb_write(&c->base, &pair, 1, err) : rc;
    }

    const uint32_t version = value.len == 4 ? base_get_le32(bytes) : 0;
    if (rc != BASE_OK || version == FORMAT_VERSION)
        return rc;
    return base_err_set(err, version > FORMAT_VERSION ? BASE_E_VERSION : BASE_E_CORRUPT,
                        "catalog %s: unsupported format version %u (supported: %d)", c->dir,
                        (unsigned)version, FORMAT_VERSION);
}

int cati_open_lmdb(const char *dir, size_t map_size, size_t map_size_max, struct cat_catalog **out,
                   struct base_err *err)
{
    int major, minor, patch;
    *out = NULL;
    mdb_version(&major, &minor, &patch);
    if (major != MDB_VERSION_MAJOR)
        return base_err_set(err, BASE_E_CONFIG,
                            "this process has loaded LMDB %d.%d.%d, which has another file format; "
                            "Ringlet requires LMDB 0.9",
                            major, minor, patch);

    struct lmdb_catalog *c = calloc(1, sizeof *c + strlen(dir) + 1);
    if (!c)
        return base_err_set(err, BASE_E_NOMEM, "catalog %s: out of memory", dir);

    strcpy(c->dir, dir);
    c->base.ops = &lmdb_ops;
    c->map_size = map_size;
    c->map_size_max = map_size_max;
    if (pthread_rwlock_init(&c->map_lock, NULL) != 0) {
        free(c);
        return base_err_set(err, BASE_E_NOMEM, "catalog %s: lock: out of memory", dir);
    }
    pthread_mutex_init(&c->file_lock, NULL);

    bool created = false;
    int rc = open_env(c, &created, err);
    if (rc == BASE_OK)
        rc = check_format(c, err);
    if (rc == BASE_OK && created)
        rc = sync_names(c, err);

    if (rc != BASE_OK)
        lmdb_close(&c->base);
    else
        *out = &c->base;
    return rc;
}

int cat_open_lmdb(const char *dir, struct cat_catalog **out, struct base_err *err)
{
    return cati_open_lmdb(dir, MAP_SIZE, MAP_SIZE_MAX, out, err);
}
