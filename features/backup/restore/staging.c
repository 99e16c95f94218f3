/* The staging directory of a restore, and the publication of a copy (restore.h).
 *
 * A copy is staged inside its target, because that may be a mount point or have a parent that
 * cannot be written. A node refuses a directory that has an unknown entry and no LOCK file. The
 * target is therefore unusable until the staging directory is removed, which commits the copy. */
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <sys/file.h>
#include <unistd.h>

#include "base/checksum.h"
#include "base/fs.h"
#include "features/backup/restore/restore_private.h"
#include "model/schema/schema.h"
#include "node/os/testing.h"

#define STAGING_NAME "restore-in-progress"
enum { DIR_LEN_MAX = NODE_PATH_LEN_MAX - 512 };

/* The entries that publishing moves. A store without its catalog cannot be opened. */
static const char *const moved_names[] = {"store", "catalog"};

/* The selected tables. */

static int compare_id_with_table(const void *id, const void *table)
{
    return memcmp(id, &(*(const struct model_table *const *)table)->id, sizeof(struct base_uuid));
}

struct backupi_staged_table *backupi_restore_find_table(const struct backup_restore *r,
                                                        struct base_uuid table_id)
{
    const struct model_schema *schema = r->input.backup->schema;
    const struct model_table *const *found =
        schema->table_count ? bsearch(&table_id, schema->tables_by_id, schema->table_count,
                                      sizeof *schema->tables_by_id, compare_id_with_table)
                            : NULL;
    return found ? &r->tables[found - schema->tables_by_id] : NULL;
}

bool backupi_restore_is_selected(const struct backup_restore *r, struct base_uuid table_id)
{
    const struct backupi_staged_table *table = backupi_restore_find_table(r, table_id);
    return table && table->is_selected;
}

/* Examining a target. */

struct contents {
    bool has_staging, has_moved_entry, has_other_entry;
};

static int classify_entry(void *ctx, const char *name)
{
    struct contents *c = ctx;
    if (strcmp(name, STAGING_NAME) == 0)
        c->has_staging = true;
    else if (strcmp(name, moved_names[0]) == 0 || strcmp(name, moved_names[1]) == 0)
        c->has_moved_entry = true;
    else if (strcmp(name, "ringlet.yaml") != 0 && strcmp(name, "token") != 0)
        c->has_other_entry = true;
    return 0;
}

bool backup_restore_can_copy_to(const char *dir)
{
    char path[NODE_PATH_LEN_MAX];
    struct contents c = {0};
    if (access(dir, F_OK) != 0)
        return errno == ENOENT;
    return node_resolve_path(dir, true, path, NULL) == BASE_OK &&
           base_fs_list(node_posix_fs(), path, classify_entry, &c, NULL) == BASE_OK &&
           !c.has_other_entry && (c.has_staging || !c.has_moved_entry);
}

/* Opening and closing. */

const char *backup_get_default_work_dir(void)
{
    const char *dir = getenv("TMPDIR");
    return dir && dir[0] ? dir : "/var/tmp";
}

static int resolve_directory(const char *dir, char out[NODE_PATH_LEN_MAX], struct base_err *err)
{
    BASE_TRY(node_resolve_path(dir, true, out, err));
    return strlen(out) > DIR_LEN_MAX
               ? base_err_set(err, BASE_E_LIMIT, "the path %.100s... is too long", out)
               : BASE_OK;
}

/* The context of a visit to the entries of `dir`. */
struct tree {
    const struct backup_restore *restore;
    const char *dir;
    struct base_err *err;
};

static int remove_entry(void *ctx, const char *name)
{
    const struct tree *tree = ctx;
    char path[NODE_PATH_LEN_MAX];
    return node_remove_tree(backupi_join_path(path, tree->dir, name), tree->err);
}

/* Creates, locks and empties r->staging. Its name is predictable, and its parent may be writable
 * for everyone, so it must belong to this user alone. */
static int acquire_staging(struct backup_restore *r, struct base_err *err)
{
    struct stat st;
    int fd;
    if (mkdir(r->staging, 0700) != 0 && errno != EEXIST)
        return base_err_errno(err, "create directory", r->staging);
    BASE_TRY(node_open_directory(r->staging, O_RDONLY, &fd, err));

    int rc = BASE_OK;
    if (flock(fd, LOCK_EX | LOCK_NB) != 0 || fstat(fd, &st) != 0 || st.st_nlink == 0)
        rc = base_err_set(err, BASE_E_BUSY,
                          "another restore to the same target is using %s; wait until it ends",
                          r->staging);
    else if (st.st_uid != geteuid() || (st.st_mode & 0077))
        rc = base_err_set(err, BASE_E_CONFIG, "%s is not private to this user; remove it",
                          r->staging);
    if (rc != BASE_OK) {
        close(fd);
        return rc;
    }

    r->staging_fd = fd;
    return base_fs_list(node_posix_fs(), r->staging, remove_entry,
                        &(struct tree){r, r->staging, err}, err);
}

static int create_node_directories(struct backup_restore *r, struct base_err *err)
{
    static const char *const names[] = {"", "catalog", "store", "store/sst", "store/commitlog"};
    char path[NODE_PATH_LEN_MAX], index[24];
    for (size_t i = 0; i < r->input.backup->node_count; i++) {
        snprintf(index, sizeof index, "%zu", i);
        backupi_join_path(r->nodes[i].dir, r->staging, index);
        for (size_t k = 0; k < BASE_COUNT(names); k++)
            if (mkdir(backupi_join_path(path, r->nodes[i].dir, names[k]), 0700) != 0)
                return base_err_errno(err, "create directory", path);
    }
    return BASE_OK;
}

static int acquire_work_dir(struct backup_restore *r, struct base_err *err)
{
    char parent[NODE_PATH_LEN_MAX], path[NODE_PATH_LEN_MAX], name[48];
    const char *target = r->input.target;
    if (node_resolve_path(target, true, path, NULL) == BASE_OK) /* it is not a URL */
        target = path;
    snprintf(name, sizeof name, "ringlet-restore-%016" PRIx64,
             base_checksum_seeded(target, strlen(target), geteuid()));
    BASE_TRY(resolve_directory(r->input.work_dir, parent, err));
    backupi_join_path(r->staging, parent, name);
    return acquire_staging(r, err);
}

static int remove_moved_entries(const struct backup_restore *r, struct base_err *err)
{
    for (size_t i = BASE_COUNT(moved_names); i-- > 0;)
        BASE_TRY(remove_entry(&(struct tree){r, r->target, err}, moved_names[i]));
    return BASE_OK;
}

static int check_target_is_new(const struct backup_restore *r, struct base_err *err)
{
    return backup_restore_can_copy_to(r->target)
               ? BASE_OK
               : base_err_set(err, BASE_E_EXISTS,
                              "another process has begun to use %s; repeat the restore", r->target);
}

/* Syncs a file or directory of a copy. If the caller is root, it first gives it to the owning user
 * of the target. */
static int sync_path(const struct backup_restore *r, const char *path, struct base_err *err)
{
    const struct stat *like = &r->target_stat;
    const int fd = open(path, O_RDONLY | O_NOFOLLOW | O_CLOEXEC);
    if (fd < 0)
        return base_err_errno(err, "open", path);
    const int rc = geteuid() == 0 && like->st_uid != 0 && fchown(fd, like->st_uid, like->st_gid)
                       ? base_err_errno(err, "change the owner of", path)
                   : fsync(fd) != 0 ? base_err_errno(err, "sync", path)
                                    : BASE_OK;
    close(fd);
    return rc;
}

static int acquire_target(struct backup_restore *r, struct base_err *err)
{
    BASE_ASSERT(r->input.backup->node_count == 1);
    BASE_TRY(resolve_directory(r->input.target, r->target, err));
    r->has_created_target = mkdir(r->target, 0700) == 0;
    if (!r->has_created_target && errno != EEXIST)
        return base_err_errno(err, "create directory", r->target);
    if (stat(r->target, &r->target_stat) != 0)
        return base_err_errno(err, "examine", r->target);

    backupi_join_path(r->staging, r->target, STAGING_NAME);
    BASE_TRY(check_target_is_new(r, err));
    BASE_TRY(acquire_staging(r, err));

    /* No node can acquire the target from now on, but one may have done so since the check. */
    BASE_TRY(check_target_is_new(r, err));
    BASE_TRY(remove_moved_entries(r, err));
    return sync_path(r, r->target, err);
}

static int set_up_restore(struct backup_restore *r, struct base_err *err)
{
    r->nodes = calloc(r->input.backup->node_count, sizeof *r->nodes);
    r->tables = calloc(r->input.backup->schema->table_count + 1, sizeof *r->tables);
    if (!r->nodes || !r->tables)
        return base_err_no_memory(err, "begin the restore");
    for (size_t i = 0; i < r->input.table_count; i++)
        backupi_restore_find_table(r, r->input.tables[i]->id)->is_selected = true;
    BASE_TRY(r->is_copy ? acquire_target(r, err) : acquire_work_dir(r, err));
    BASE_TRY(create_node_directories(r, err));

    node_pause_point("restore-staged");
    return BASE_OK;
}

int backup_restore_open(const struct backup_restore_input *input, struct backup_restore **out,
                        struct base_err *err)
{
    struct backup_restore *r = malloc(sizeof *r);
    *out = NULL;
    if (!r)
        return base_err_no_memory(err, "begin the restore");
    *r = (struct backup_restore){.input = *input, .is_copy = !input->work_dir, .staging_fd = -1};
    const int rc = set_up_restore(r, err);
    if (rc == BASE_OK)
        *out = r;
    else
        backup_restore_close(r);
    return rc;
}

void backup_restore_close(struct backup_restore *r)
{
    if (!r)
        return;
    backupi_restore_close_stores(r);

    /* The staging directory is what keeps nodes out of a failed copy. It therefore stays if the
     * entries that were already moved cannot be removed. */
    const bool is_published = r->stage == BACKUPI_RESTORE_PUBLISHED,
               is_failed_copy = r->is_copy && !is_published;
    if (r->staging_fd >= 0) {
        if (!is_published && (!is_failed_copy || !backup_restore_can_copy_to(r->target) ||
                              remove_moved_entries(r, NULL) == BASE_OK))
            (void)!node_remove_tree(r->staging, NULL); /* otherwise the next restore does */
        close(r->staging_fd);
    }
    if (is_failed_copy && r->has_created_target)
        (void)rmdir(r->target);

    free(r->nodes);
    free(r->tables);
    free(r);
}

/* Publishing a copy. */

const char *backup_restore_get_staged_dir(const struct backup_restore *r)
{
    return r->nodes[0].dir;
}

/* Applies sync_path() to an entry and to everything below it. */
static int sync_entry(void *ctx, const char *name)
{
    const struct tree *tree = ctx;
    char path[NODE_PATH_LEN_MAX];
    struct stat st;
    if (lstat(backupi_join_path(path, tree->dir, name), &st) != 0)
        return base_err_errno(tree->err, "examine", path);
    if (S_ISDIR(st.st_mode))
        BASE_TRY(base_fs_list(node_posix_fs(), path, sync_entry,
                              &(struct tree){tree->restore, path, tree->err}, tree->err));
    return sync_path(tree->restore, path, tree->err);
}

/* Creates the LOCK file, which marks a data directory, and makes the target's name durable. */
static int mark_data_directory(const struct backup_restore *r, struct base_err *err)
{
    char path[NODE_PATH_LEN_MAX];
    BASE_TRY(backupi_create_lock_file(node_posix_fs(), r->target, err));
    BASE_TRY(sync_path(r, r->target, err));
    if (!r->has_created_target)
        return BASE_OK;
    const int parent_len = (int)(strrchr(r->target, '/') - r->target);
    snprintf(path, sizeof path, "%.*s", parent_len ? parent_len : 1, r->target);
    return base_fs_sync_dir(node_posix_fs(), path, err);
}

int backup_restore_publish(struct backup_restore *r, struct base_err *err)
{
    char from[NODE_PATH_LEN_MAX], to[NODE_PATH_LEN_MAX];
    BASE_ASSERT(r->is_copy && r->stage == BACKUPI_RESTORE_RECOVERED);
    BASE_ASSERT(r->staging_fd >= 0);

    backupi_restore_close_stores(r);
    BASE_TRY(check_target_is_new(r, err));
    if (chmod(r->target, 0700) != 0)
        return base_err_errno(err, "restrict the permissions of", r->target);

    for (size_t i = 0; i < BASE_COUNT(moved_names); i++) {
        BASE_TRY(sync_entry(&(struct tree){r, r->nodes[0].dir, err}, moved_names[i]));
        BASE_TRY(base_fs_rename(node_posix_fs(),
                                backupi_join_path(from, r->nodes[0].dir, moved_names[i]),
                                backupi_join_path(to, r->target, moved_names[i]), err));
    }
    BASE_TRY(sync_path(r, r->target, err));

    BASE_TRY(node_remove_tree(r->staging, err));
    r->stage = BACKUPI_RESTORE_PUBLISHED;
    return mark_data_directory(r, err);
}
