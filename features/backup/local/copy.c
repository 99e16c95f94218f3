/* Copying a standalone store (copy.h).
 *
 * The owner of the store, which may be another process, writes a checkpoint
 * (features/backup/local/checkpoint.h). This process copies its files, so the owner needs no access
 * to the destination. The file is renamed last, so that it never exists without its data
 * directory. */
#include "features/backup/local/copy.h"

#include <arpa/inet.h>
#include <errno.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <stdio.h>
#include <sys/file.h>
#include <unistd.h>

#include "base/c_locale.h"
#include "base/fs.h"
#include "base/json.h"
#include "base/scoped.h"
#include "features/backup/local/checkpoint.h"
#include "features/backup/local/marks.h"
#include "lsm/inspect/checksums.h"
#include "model/schema/schema.h"
#include "node/client.h"
#include "node/core/parts.h"

#define RENEWAL_PERIOD_NS UINT64_C(60000000000)
enum { CHUNK_SIZE = 1 << 20, PATH_SIZE = NODE_PATH_LEN_MAX };

struct backup_store_copy {
    struct node_session *session;
    struct base_fs *fs;
    char file[PATH_SIZE], dir[PATH_SIZE]; /* the final names */
    char staging[PATH_SIZE], staged_file[PATH_SIZE], staged_dir[PATH_SIZE];
    char old_dir[PATH_SIZE]; /* the place in `staging` of a store that is replaced */
    bool joins_file;
    bool keeps_old_file; /* so the store in `old_dir` must return if the copy is abandoned */
    int staging_fd;      /* holds a lock on `staging`, or is -1 */
    char checkpoint[37]; /* its ID; empty if there is none */
    uint64_t renewed_ns;
    struct base_buf response; /* of the latest step of the checkpoint */
    uint8_t chunk[CHUNK_SIZE];
};

static int format_path(char out[PATH_SIZE], const char *head, const char *separator,
                       struct base_slice tail, struct base_err *err)
{
    if (snprintf(out, PATH_SIZE, "%s%s%.*s", head, separator, BASE_SLICE_ARG(tail)) >= PATH_SIZE)
        return base_err_set(err, BASE_E_LIMIT, "the path is too long; choose a shorter one");
    return BASE_OK;
}

/* The destination. */

/* Sets `out` to the absolute path that `path` will have once its missing directories exist. */
static int resolve_future_path(const char *path, char out[PATH_SIZE], struct base_err *err)
{
    char next[PATH_SIZE];
    BASE_TRY(node_resolve_path(path[0] == '/' ? "/" : ".", true, out, err));
    while (*(path += strspn(path, "/"))) {
        const struct base_slice name = base_slice(path, strcspn(path, "/"));
        path += name.len;
        BASE_TRY(format_path(next, out, "/", name, err));
        if (base_slice_equal(name, BASE_SLICE_LIT(".")))
            continue;
        if (base_slice_equal(name, BASE_SLICE_LIT(".."))) {
            char *slash = strrchr(out, '/');
            slash[slash == out] = 0;
        } else if (node_resolve_path(next, true, out, NULL) != BASE_OK) {
            snprintf(out, PATH_SIZE, "%s", next);
        }
    }
    return BASE_OK;
}

bool backup_is_data_directory(const char *path)
{
    char sstables[PATH_SIZE];
    return format_path(sstables, path, "/", BASE_SLICE_LIT("store/sst"), NULL) == BASE_OK &&
           access(sstables, F_OK) == 0;
}

/* Recognizes a store's subdirectory of cdc_raw_directory by the name that node/core/change_logs.c
 * gives it, so that the store need not be known. */
static bool is_change_log_directory(const char *path)
{
    enum { NAME_LEN = 45 }; /* a host ID, a dot and a checksum */
    const char *name = strrchr(path, '/') + 1;
    int len = 0;
    sscanf(name, "%*36[0-9a-f-].%*8[0-9a-f]%n", &len);
    return len == NAME_LEN && !name[len];
}

/* Returns whether SQLite would take `path` for a temporary file of an existing database. */
static bool is_journal_name(const char *path)
{
    const char *suffix = strrchr(path, '-');
    char database[PATH_SIZE];
    struct stat st;
    if (!suffix || (strcmp(suffix, "-journal") != 0 && strcmp(suffix, "-wal") != 0 &&
                    strcmp(suffix, "-shm") != 0))
        return false;
    snprintf(database, sizeof database, "%.*s", (int)(suffix - path), path);
    return stat(database, &st) == 0 && S_ISREG(st.st_mode);
}

int backup_check_path(const char *path, struct base_err *err)
{
    char prefix[PATH_SIZE];
    BASE_TRY(resolve_future_path(path, prefix, err));
    for (char *slash; (slash = strrchr(prefix, '/')) != NULL; *slash = 0) {
        if (backup_is_data_directory(prefix) || is_change_log_directory(prefix))
            return base_err_set(err, BASE_E_INVALID,
                                "cannot write a backup to %s, because a store manages the contents "
                                "of %s; choose a path outside that directory",
                                path, prefix);
        if (is_journal_name(prefix))
            return base_err_set(err, BASE_E_INVALID,
                                "SQLite reserves the name %s for the database beside it; choose "
                                "another name",
                                prefix);
    }
    return BASE_OK;
}

int backup_check_directory_name(const char *name, const char *path, struct base_err *err)
{
    /* These match the first component, so "./" before a name avoids them. */
    static const char *const addresses[] = {
        "*:",          "*:80", "*:[1-9][0-9][0-9]*", "*:*@*",   "http:*", "https:*",
        "cassandra:*", "s3:*", "localhost",          "[[]*:*]", "*.com",  "*.net",
        "*.org",       "*.io", "*.internal"};
    char first[PATH_SIZE];
    struct in_addr ip;
    if (access(path, F_OK) == 0)
        return BASE_OK;

    snprintf(first, sizeof first, "%.*s", (int)strcspn(name, "/,?"), name);
    bool is_address = strstr(name, "://") || name[strlen(first)] == ',' ||
                      (first[0] && strncmp(name + strlen(first), "//", 2) == 0) ||
                      inet_pton(AF_INET, first, &ip) == 1;
    BASE_USE_C_LOCALE();
    for (size_t i = 0; !is_address && i < BASE_COUNT(addresses); i++)
        is_address = fnmatch(addresses[i], first, FNM_CASEFOLD) == 0;

    if (!is_address || (first[0] && access(first, F_OK) == 0))
        return BASE_OK;
    return base_err_set(err, BASE_E_INVALID,
                        "the directory does not exist, and its name looks like an address; name a "
                        "cluster as http://HOST:PORT or cassandra://HOST:PORT (in SQL, with "
                        "ringlet_connect or node=), or put ./ before the name of a directory");
}

/* The checkpoint. */

/* Runs a step of the checkpoint. `flag` may be NULL. */
static int run_step(struct backup_store_copy *c, const char *step, const char *flag,
                    struct base_err *err)
{
    const char *const args[] = {step, c->checkpoint, flag};
    base_buf_reset(&c->response);
    /* The owner of the store, which may be another process, takes the checkpoint. */
    struct node *node = node_session_node(c->session);
    const int rc =
        node->features->run_admin(node, NULL, "checkpoint", args, flag ? 3 : 2, &c->response, err);
    if (rc == BASE_E_READONLY)
        return base_err_set(err, rc,
                            "the connection is read-only, and no other process has the store open; "
                            "use a connection that may write");
    return rc == BASE_E_NOTFOUND || rc == BASE_E_UNKNOWN
               ? base_err_wrap(err, BASE_E_STALE, "the store has changed its owner")
               : rc;
}

static void end_checkpoint(struct backup_store_copy *c, const char *flag)
{
    if (c->checkpoint[0])
        (void)!run_step(c, "end", flag, NULL); /* otherwise it expires */
    c->checkpoint[0] = 0;
}

/* Returns INVALID if a restore has not finished loading one of the store's tables. */
static int check_tables_complete(const struct backup_store_copy *c, struct base_err *err)
{
    struct model_schema *schema = node_schema(node_session_node(c->session));
    int rc = BASE_OK;
    for (size_t i = 0; rc == BASE_OK && i < schema->table_count; i++) {
        const struct model_table *table = schema->tables_by_id[i];
        if (backup_is_incomplete(table))
            rc = base_err_set(err, BASE_E_INVALID,
                              "table %.*s.%.*s may be incomplete, because a restore has not "
                              "loaded all of it; finish that restore, or drop the table",
                              BASE_SLICE_ARG(table->keyspace), BASE_SLICE_ARG(table->name));
    }

    model_schema_release(schema);
    return rc;
}

int backup_store_copy_begin(struct backup_store_copy *c, uint64_t *epoch, struct base_err *err)
{
    end_checkpoint(c, NULL);
    base_uuid_print(node_uuid_v4(node_real_random()), c->checkpoint);
    *epoch = 0;
    BASE_TRY(check_tables_complete(c, err));
    BASE_TRY(node_remove_tree(c->staged_file, err));
    BASE_TRY(node_remove_tree(c->staged_dir, err));
    BASE_TRY(run_step(c, "begin", NULL, err));
    *epoch = base_json_get_u64(base_buf_view(&c->response), "epoch", 0);
    return BASE_OK;
}

/* Opening and closing. */

int backup_check_store_unused(const char *file, const char *dir_suffix, struct base_err *err)
{
    char path[PATH_SIZE];
    struct flock lock = {.l_type = F_WRLCK};
    snprintf(path, sizeof path, "%s%s/LOCK", file, dir_suffix);
    const int fd = open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK);
    if (fd < 0)
        return BASE_OK;

    const bool is_unused = fcntl(fd, F_OFD_GETLK, &lock) == 0 && lock.l_type == F_UNLCK;
    close(fd);
    return is_unused ? BASE_OK
                     : base_err_set(err, BASE_E_EXISTS,
                                    "%s%s is in use, and cannot be replaced; close its connections",
                                    file, dir_suffix);
}

static int check_names_are_free(const struct backup_store_copy *c, struct base_err *err)
{
    if (c->joins_file && (backup_is_data_directory(c->dir) || access(c->dir, F_OK) != 0))
        return backup_check_store_unused(c->dir, "", err);

    /* SQLite would apply an old journal to the new file. */
    static const char *const journals[] = {"-wal", "-journal"};
    char path[PATH_SIZE];
    struct stat st;
    const char *taken = lstat(c->dir, &st) == 0    ? c->dir
                        : lstat(c->file, &st) == 0 ? c->file
                                                   : NULL;
    for (size_t i = 0; !taken && i < BASE_COUNT(journals); i++)
        if (format_path(path, c->file, "", base_slice_str(journals[i]), NULL) == BASE_OK &&
            lstat(path, &st) == 0)
            taken = path;
    return taken ? base_err_set(err, BASE_E_EXISTS,
                                "%s already exists; remove it or choose another name", taken)
                 : BASE_OK;
}

static int set_paths(struct backup_store_copy *c, const char *file, const char *dir_suffix,
                     struct base_err *err)
{
    BASE_TRY(node_resolve_path(file, false, c->file, err));
    BASE_TRY(format_path(c->dir, c->file, "", base_slice_str(dir_suffix), err));
    BASE_TRY(format_path(c->staging, c->file, "", BASE_SLICE_LIT("-partial"), err));
    BASE_TRY(format_path(c->staged_file, c->staging, "/", BASE_SLICE_LIT("copied-file"), err));
    BASE_TRY(format_path(c->staged_dir, c->staging, "/", BASE_SLICE_LIT("copied-store"), err));
    BASE_TRY(format_path(c->old_dir, c->staging, "/", BASE_SLICE_LIT("old-store"), err));
    return backup_check_path(c->file, err);
}

static int lock_staging(struct backup_store_copy *c, struct base_err *err)
{
    struct stat st;
    int fd;
    BASE_TRY(base_fs_mkdir(c->fs, c->staging, err));
    BASE_TRY(node_open_directory(c->staging, O_RDONLY, &fd, err));
    if (flock(fd, LOCK_EX | LOCK_NB) == 0 && fstat(fd, &st) == 0 && st.st_nlink > 0) {
        c->staging_fd = fd;
        return BASE_OK;
    }
    close(fd);
    return base_err_set(err, BASE_E_BUSY, "another backup is being written to %s", c->file);
}

int backup_store_copy_open(struct node_session *session, const char *file, const char *dir_suffix,
                           bool joins_file, struct backup_store_copy **out, struct base_err *err)
{
    struct backup_store_copy *c = calloc(1, sizeof *c);
    *out = NULL;
    if (!c)
        return base_err_no_memory(err, "copy the store");

    c->session = session;
    c->fs = node_posix_fs();
    c->joins_file = joins_file;
    c->staging_fd = -1;
    base_buf_init(&c->response, SIZE_MAX);

    int rc = set_paths(c, file, dir_suffix, err);
    if (rc == BASE_OK)
        rc = lock_staging(c, err);
    if (rc == BASE_OK)
        rc = check_names_are_free(c, err);
    if (rc == BASE_OK)
        rc = node_remove_tree(c->old_dir, err);

    if (rc == BASE_OK)
        *out = c;
    else
        backup_store_copy_close(c);
    return rc;
}

const char *backup_store_copy_get_file(const struct backup_store_copy *c)
{
    return c->staged_file;
}

void backup_store_copy_close(struct backup_store_copy *c)
{
    if (!c)
        return;
    end_checkpoint(c, NULL);
    if (c->keeps_old_file)
        (void)rename(c->old_dir, c->dir);

    /* While a file has no store, the staging directory has all that can repair it. */
    const bool is_needed = access(c->old_dir, F_OK) == 0 && access(c->dir, F_OK) != 0;
    if (c->staging_fd >= 0 && !is_needed) { /* one that holds other files is kept too */
        (void)!node_remove_tree(c->staged_file, NULL);
        (void)!node_remove_tree(c->staged_dir, NULL);
        (void)!node_remove_tree(c->old_dir, NULL);
        (void)rmdir(c->staging);
    }
    if (c->staging_fd >= 0)
        close(c->staging_fd);
    base_buf_fini(&c->response);
    free(c);
}

/* Copying. */

/* The group's rights must not go to another group. Some file systems have no permissions. */
void backup_copy_permissions(const char *path, const struct stat *original)
{
    const bool has_group =
        chown(path, geteuid() == 0 ? original->st_uid : (uid_t)-1, original->st_gid) == 0;
    const mode_t mode = original->st_mode & 0777;
    (void)chmod(path, has_group ? mode : (mode & 0707) | (mode & 0007) << 3);
}

/* Gives an entry of the staged store the permissions that it has in the original. */
static void follow_original(const struct backup_store_copy *c, const char *name,
                            const char *fallback)
{
    char path[2 * PATH_SIZE];
    struct stat st;
    snprintf(path, sizeof path, "%s%s", node_dir(node_session_node(c->session)), name);
    if (stat(path, &st) != 0 && (!fallback || stat(fallback, &st) != 0))
        return;
    snprintf(path, sizeof path, "%s%s", c->staged_dir, name);
    backup_copy_permissions(path, &st);
}

/* Checks for an interrupt, and renews the checkpoint's lease when that is due. */
static int keep_alive(struct backup_store_copy *c, struct base_err *err)
{
    const uint64_t now_ns = base_clock_mono(node_real_clock()).ns;
    if (node_interrupted(c->session))
        return base_err_set(err, BASE_E_INTERRUPTED, "interrupted");
    if (now_ns - c->renewed_ns < RENEWAL_PERIOD_NS)
        return BASE_OK;
    c->renewed_ns = now_ns;
    const int rc = run_step(c, "renew", NULL, err);
    return rc == BASE_E_STALE ? BASE_OK : rc; /* if the checkpoint is gone, copying fails */
}

static int read_exactly(void *file, uint64_t offset, void *buf, size_t len, struct base_err *err)
{
    size_t got;
    BASE_TRY(base_file_read(file, offset, buf, len, &got, err));
    return got < len ? base_err_set(err, BASE_E_CORRUPT, "the file has become shorter") : BASE_OK;
}

/* Copies the first `size` bytes of `from`, and syncs them. An SSTable is verified on the way. */
static int copy_contents(struct backup_store_copy *c, struct base_file *from, struct base_file *to,
                         uint64_t size, bool is_sstable, struct base_err *err)
{
    struct lsm_verifier *verifier = NULL;
    int rc = is_sstable ? lsm_verifier_open(size, read_exactly, from, &verifier, err) : BASE_OK;
    for (uint64_t at = 0; rc == BASE_OK && at < size; at += CHUNK_SIZE) {
        const size_t len = size - at < CHUNK_SIZE ? (size_t)(size - at) : CHUNK_SIZE;
        rc = keep_alive(c, err);
        if (rc == BASE_OK)
            rc = read_exactly(from, at, c->chunk, len, err);
        if (rc == BASE_OK && verifier)
            rc = lsm_verifier_feed(verifier, base_slice(c->chunk, len), err);
        if (rc == BASE_OK)
            rc = base_file_write(to, at, c->chunk, len, err);
    }
    lsm_verifier_close(verifier);
    return rc == BASE_OK ? base_file_sync(to, err) : rc;
}

/* Copies the file that `description`, an element of the checkpoint's `files`, describes. */
static int copy_file(struct backup_store_copy *c, const char *source_dir,
                     struct base_slice description, struct base_err *err)
{
    BASE_SCOPED(char, source, PATH_SIZE, err);
    BASE_SCOPED(char, target, PATH_SIZE, err);
    struct base_file *from = NULL, *to = NULL;
    BASE_AUTO_BUF(name, PATH_SIZE);

    int rc = base_json_get_string(description, "path", &name);
    if (rc != BASE_OK || memmem(name.data, name.len, "..", 2))
        rc = base_err_set(err, BASE_E_CORRUPT, "the checkpoint's list of files is invalid");
    if (rc == BASE_OK)
        rc = format_path(source, source_dir, "/", base_buf_view(&name), err);
    if (rc == BASE_OK)
        rc = format_path(target, c->staged_dir, "/", base_buf_view(&name), err);

    if (rc == BASE_OK)
        rc = base_fs_open(c->fs, source, BASE_OPEN_READ, &from, err);
    if (rc == BASE_OK)
        rc = base_fs_open(c->fs, target, BASE_OPEN_WRITE | BASE_OPEN_CREATE | BASE_OPEN_STREAM, &to,
                          err);

    const bool is_sstable = lsm_verifier_accepts_path(base_buf_view(&name));
    if (rc == BASE_OK && (rc = copy_contents(c, from, to, base_json_get_u64(description, "size", 0),
                                             is_sstable, err)) != BASE_OK)
        base_err_wrap(err, rc, "copy %.*s", BASE_SLICE_ARG(base_buf_view(&name)));

    base_file_close(from);
    base_file_close(to);
    if (rc == BASE_OK)
        follow_original(c, target + strlen(c->staged_dir), source);
    return rc;
}

/* Applies base_fs_mkdir or base_fs_sync_dir to the directories of the copy. */
static int for_each_directory(struct backup_store_copy *c,
                              int (*apply)(struct base_fs *, const char *, struct base_err *),
                              struct base_err *err)
{
    static const char *const names[] = {"", "/catalog", "/store", "/store/sst"};
    char path[PATH_SIZE];
    for (size_t i = 0; i < BASE_COUNT(names); i++) {
        BASE_TRY(format_path(path, c->staged_dir, "", base_slice_str(names[i]), err));
        BASE_TRY(apply(c->fs, path, err));
        if (apply == base_fs_sync_dir)
            follow_original(c, names[i], NULL);
    }
    return BASE_OK;
}

static int copy_checkpoint(struct backup_store_copy *c, struct base_slice description,
                           uint64_t *size_bytes, struct base_err *err)
{
    char source_dir[PATH_SIZE];
    struct base_json_walk files;
    bool more;
    if (base_json_get_u64(description, "members", 0) > 1)
        return base_err_set(err, BASE_E_INVALID,
                            "the store is a member of a cluster and has only a part of its data; "
                            "use `ringlet backup create URL DEST`");
    BASE_TRY(format_path(source_dir, node_dir(node_session_node(c->session)),
                         "/" BACKUP_CHECKPOINTS_DIR "/", base_slice_str(c->checkpoint), err));
    int rc = for_each_directory(c, base_fs_mkdir, err);

    base_json_walk_begin(&files, base_json_member(description, "files"));
    while (rc == BASE_OK && (rc = base_json_walk_next(&files, &more, err)) == BASE_OK && more) {
        rc = copy_file(c, source_dir, files.value, err);
        *size_bytes += base_json_get_u64(files.value, "size", 0);
    }
    return rc == BASE_OK ? for_each_directory(c, base_fs_sync_dir, err) : rc;
}

int backup_store_copy_remove_old(struct backup_store_copy *c, bool is_file_replaced,
                                 struct base_err *err)
{
    BASE_ASSERT(c->joins_file);
    c->keeps_old_file = !is_file_replaced;
    BASE_TRY(check_names_are_free(c, err));
    return rename(c->dir, c->old_dir) == 0 || errno == ENOENT
               ? BASE_OK
               : base_err_errno(err, "replace", c->dir);
}

/* The options of a store that is replaced belong to its place, not to its data. */
static int replace_store(struct backup_store_copy *c, struct base_err *err)
{
    char from[PATH_SIZE], to[PATH_SIZE];
    BASE_TRY(backup_store_copy_remove_old(c, true, err));
    BASE_TRY(format_path(from, c->old_dir, "/", BASE_SLICE_LIT("ringlet.yaml"), err));
    BASE_TRY(format_path(to, c->staged_dir, "/", BASE_SLICE_LIT("ringlet.yaml"), err));
    return rename(from, to) == 0 || errno == ENOENT ? BASE_OK : base_err_errno(err, "move", from);
}

static int publish(struct backup_store_copy *c, struct base_err *err)
{
    char parent[PATH_SIZE];
    const int parent_len = (int)(strrchr(c->file, '/') - c->file);
    snprintf(parent, sizeof parent, "%.*s", parent_len ? parent_len : 1, c->file);
    BASE_TRY(c->joins_file ? replace_store(c, err) : check_names_are_free(c, err));
    BASE_TRY(base_fs_rename(c->fs, c->staged_dir, c->dir, err));
    int rc = base_fs_sync_dir(c->fs, parent, err);
    if (rc == BASE_OK && !c->joins_file)
        rc = base_fs_rename(c->fs, c->staged_file, c->file, err);
    if (rc == BASE_OK)
        return base_fs_sync_dir(c->fs, parent, err);
    if (!c->joins_file)
        (void)!node_remove_tree(c->dir, NULL);
    return rc;
}

int backup_store_copy_stage(struct backup_store_copy *c, uint64_t *size_bytes, struct base_err *err)
{
    BASE_ASSERT(c->checkpoint[0] && c->staging_fd >= 0);
    *size_bytes = 0;

    int rc = run_step(c, "write", NULL, err);
    struct base_buf description = c->response; /* later steps must not overwrite it */
    base_buf_init(&c->response, SIZE_MAX);
    c->renewed_ns = base_clock_mono(node_real_clock()).ns;

    if (rc == BASE_OK)
        rc = copy_checkpoint(c, base_buf_view(&description), size_bytes, err);
    base_buf_fini(&description);
    return rc;
}

int backup_store_copy_publish(struct backup_store_copy *c, struct base_err *err)
{
    BASE_TRY(publish(c, err));
    end_checkpoint(c, "--backed-up");
    return BASE_OK;
}
