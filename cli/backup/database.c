/* The database file in backups, restores and exports (database.h). */
#include "cli/backup/database.h"

#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <sqlite3.h>
#include <stdio.h>
#include <sys/file.h>

#include "cli/backup/copy.h"
#include "node/client.h"
#include "node/os/host.h"
#include "node/session/sync.h"
#include "vtab/extension.h"
#include "vtab/move.h"

#define SCRATCH_SUFFIX "-scratch" /* of the store that first receives an export */
enum { BUSY_TIMEOUT_MS = 5000 };

/* Opens a file with the extension. The caller closes *out even after a failure. */
static int open_file(const char *path, sqlite3 **out, struct base_err *err)
{
    sqlite3_auto_extension((void (*)(void))sqlite3_ringlet_init);
    const int code = sqlite3_open_v2(path, out, SQLITE_OPEN_READWRITE, NULL);
    sqlite3_cancel_auto_extension((void (*)(void))sqlite3_ringlet_init);
    if (code != SQLITE_OK)
        return base_err_set(err, BASE_E_IO, "cannot open %s: %s", path, sqlite3_errmsg(*out));

    sqlite3_busy_timeout(*out, BUSY_TIMEOUT_MS);
    return BASE_OK;
}

/* Saving. */

bool cli_get_file_of_store(const char *dir, char path[PATH_MAX])
{
    const size_t suffix_len = strlen(BACKUP_STORE_SUFFIX);
    size_t len = strlen(dir);
    while (len > 0 && dir[len - 1] == '/')
        len--;
    return len > suffix_len && dir[len - suffix_len - 1] != '/' &&
           memcmp(dir + len - suffix_len, BACKUP_STORE_SUFFIX, suffix_len) == 0 &&
           snprintf(path, PATH_MAX, "%.*s", (int)(len - suffix_len), dir) < PATH_MAX;
}

static int run_step(struct backup_database *port, enum backup_database_step step, const char *path,
                    struct base_err *err)
{
    struct vtab_instant *instant = &((struct cli_saved_file *)port)->instant;
    if (step == BACKUP_DATABASE_BEGIN)
        return vtab_instant_begin(instant, err);
    if (step == BACKUP_DATABASE_END)
        return vtab_instant_end(instant, err);

    const int rc = path ? vtab_instant_save(instant, path, err) : BASE_OK;
    vtab_instant_release(instant);
    return rc;
}

int cli_saved_file_open(struct cli_saved_file *file, const char *dir, struct base_err *err)
{
    file->port.run_step = run_step;
    file->instant = (struct vtab_instant){.schema = "main", .dir = dir};
    return open_file(file->path, &file->instant.db, err);
}

void cli_saved_file_close(struct cli_saved_file *file)
{
    if (!file->instant.db)
        return;
    vtab_instant_close(&file->instant);
    sqlite3_close(file->instant.db);
}

/* A new database. */

/* SQLite would apply a former file's journal to the new one. */
static int check_names_are_free(const char *file, bool has_store, struct base_err *err)
{
    static const char *const suffixes[] = {"", "-journal", "-wal", BACKUP_STORE_SUFFIX};
    char path[PATH_MAX + 16];
    for (size_t i = 0; i < BASE_COUNT(suffixes) - !has_store; i++) {
        snprintf(path, sizeof path, "%s%s", file, suffixes[i]);
        if (access(path, F_OK) == 0)
            return base_err_set(err, BASE_E_EXISTS, "%s exists; choose another name", path);
    }
    return BASE_OK;
}

static int remove_staged(const struct cli_new_database *new, struct base_err *err)
{
    static const char *const suffixes[] = {"",     "-journal",          "-wal",
                                           "-shm", BACKUP_STORE_SUFFIX, SCRATCH_SUFFIX};
    char path[sizeof new->store];
    for (size_t i = 0; i < BASE_COUNT(suffixes); i++) {
        snprintf(path, sizeof path, "%s%s", new->file, suffixes[i]);
        BASE_TRY(node_remove_tree(path, err));
    }
    return BASE_OK;
}

int cli_new_database_begin(struct cli_new_database *new, const char *path, bool has_store,
                           struct base_err *err)
{
    *new = (struct cli_new_database){.path = path, .lock_fd = -1};
    BASE_TRY(check_names_are_free(path, has_store, err));
    snprintf(new->dir, sizeof new->dir, "%s-partial", path);
    if (mkdir(new->dir, 0700) != 0 && errno != EEXIST)
        return base_err_errno(err, "create directory", new->dir);

    /* The store's functions take only absolute paths. */
    char dir[PATH_MAX];
    const int fd = open(new->dir, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
    if (fd < 0 || !realpath(new->dir, dir) || flock(fd, LOCK_EX | LOCK_NB) != 0) {
        const int rc =
            errno == EWOULDBLOCK
                ? base_err_set(err, BASE_E_BUSY, "another restore or export is writing %s", path)
                : base_err_errno(err, "lock", new->dir);
        close(fd);
        return rc;
    }

    new->lock_fd = fd;
    snprintf(new->dir, sizeof new->dir, "%s", dir);
    snprintf(new->file, sizeof new->file, "%s/" BACKUP_DATABASE_PATH, dir);
    snprintf(new->store, sizeof new->store, "%s" BACKUP_STORE_SUFFIX, new->file);
    return remove_staged(new, err);
}

int cli_new_database_define(const struct cli_new_database *new, struct base_err *err)
{
    sqlite3 *db = NULL;
    int rc = open_file(new->file, &db, err);
    if (rc == BASE_OK)
        rc = vtab_define_tables(db, err);
    sqlite3_close(db);
    return rc;
}

int cli_new_database_publish(const struct cli_new_database *new, struct base_err *err)
{
    char path[PATH_MAX + 16], parent[sizeof new->dir];
    const bool has_store = access(new->store, F_OK) == 0;
    snprintf(path, sizeof path, "%s" BACKUP_STORE_SUFFIX, new->path);
    memcpy(parent, new->dir, sizeof parent);
    const char *directory = dirname(parent);
    BASE_TRY(check_names_are_free(new->path, has_store, err));
    BASE_TRY(node_sync_path(new->file, err));

    if (has_store && rename(new->store, path) != 0)
        return base_err_errno(err, "create", path);
    BASE_TRY(node_sync_path(directory, err));
    if (rename(new->file, new->path) != 0)
        return base_err_errno(err, "create", new->path);
    return node_sync_path(directory, err);
}

void cli_new_database_end(struct cli_new_database *new)
{
    if (new->lock_fd < 0)
        return;
    (void)!remove_staged(new, NULL);
    (void)rmdir(new->dir);
    close(new->lock_fd);
}

/* Exporting. */

static int refuse_losses(void *ctx, struct base_err *err)
{
    (void)ctx;
    return base_err_set(err, BASE_E_INVALID,
                        "the export would lose what is listed above; use `ringlet backup create` "
                        "or `ringlet copy`");
}

static void ignore_table(const struct backup_copy_job *job, const struct backup_table_copy *copy,
                         const struct backup_copy_pass *pass)
{
    (void)job, (void)copy, (void)pass;
}

static int copy_tables(sqlite3 *source, sqlite3 *target,
                       char keyspace[MODEL_SHORT_NAME_LEN_MAX + 1], struct base_err *err)
{
    struct vtab_move_plan plan = {0};
    struct backup_copy_job job = cli_make_copy_job(NULL);
    int rc = vtab_plan_export(source, target, &plan, keyspace, err);

    if (rc == BASE_OK) {
        job.from = (struct backup_copy_side){"the source", node_session_node(plan.from), plan.from};
        job.to = (struct backup_copy_side){"the export", node_session_node(plan.to), plan.to};
        job.names = (struct backup_copy_names){&keyspace, 1};
        job.schema = plan.schema;
        job.skips_databases = job.skips_check = job.accepts_future = true;
        job.confirm = refuse_losses;
        job.on_table_done = ignore_table;
        rc = backup_copy_run(&job, err);
    }
    model_schema_release(plan.schema);
    BASE_TRY(rc);

    return job.different || job.lacks_objects ? refuse_losses(NULL, err) : node_sync(plan.to, err);
}

/* A copy can rename a keyspace only if it reads a standalone store, so it passes through one. */
int cli_new_database_export(const struct cli_new_database *new, sqlite3 *source,
                            struct base_err *err)
{
    char keyspace[MODEL_SHORT_NAME_LEN_MAX + 1], sql[2 * sizeof new->file + 64];
    sqlite3 *scratch = NULL, *db = NULL;
    sqlite3_snprintf(sizeof sql, sql, "SELECT ringlet_open('%q" SCRATCH_SUFFIX "')", new->file);

    int rc = open_file(":memory:", &scratch, err);
    if (rc == BASE_OK && sqlite3_exec(scratch, sql, NULL, NULL, NULL) != SQLITE_OK)
        rc = base_err_set(err, BASE_E_IO, "%s", sqlite3_errmsg(scratch));
    if (rc == BASE_OK)
        rc = copy_tables(source, scratch, keyspace, err);
    if (rc == BASE_OK && (rc = open_file(new->file, &db, err)) == BASE_OK)
        rc = copy_tables(scratch, db, keyspace, err);

    sqlite3_close(scratch);
    sqlite3_close(db);
    return rc == BASE_OK ? cli_new_database_define(new, err) : rc;
}
