/* Imports snapshots into a live table (snapshots.h). Their SSTables are merged and written through
 * backup_load_source(), so the store never adopts a file, and the rows reach the present
 * replicas. */
#include "base/fs.h"
#include "base/json.h"
#include "features/backup/local/load.h"
#include "features/backup/local/protection.h"
#include "features/backup/local/snapshot_files.h"
#include "features/backup/local/snapshots.h"
#include "lsm/inspect/inspect.h"
#include "lsm/lsm.h"
#include "model/row/merge.h"
#include "model/schema/database.h"
#include "node/client.h"
#include "node/session/sync.h"

/* A snapshot that has been opened. */
struct saved_table {
    char dir[NODE_PATH_LEN_MAX];
    struct backupi_snapshot_schema schema;
    struct lsm_sstable **sstables;
    size_t sstable_count, sstable_capacity;
};

/* Opening and checking. */

static int count_sstable(void *count, const char *name)
{
    *(size_t *)count += backupi_is_sstable_name(name);
    return 0;
}

static bool keep_verifying(void *ctx, double fraction)
{
    const struct backup_import *import = ctx;
    (void)fraction;
    return import->keep_going(import->ctx);
}

/* Opens the SSTable that an element of the snapshot's list names. */
static int open_sstable(struct base_fs *fs, struct saved_table *saved,
                        const struct base_json_token *element, struct base_err *err)
{
    char name[BACKUPI_SNAPSHOT_NAME_SIZE] = "", path[NODE_PATH_LEN_MAX];
    struct lsm_sstable_info info;
    if (element->kind == BASE_JSON_STRING && element->text.len < sizeof name)
        memcpy(name, element->text.data, element->text.len);
    if (!backupi_is_sstable_name(name))
        return base_err_set(err, BASE_E_CORRUPT,
                            "the snapshot %s lists a file that is not an SSTable", saved->dir);

    if (base_array_reserve((void **)&saved->sstables, &saved->sstable_capacity,
                           saved->sstable_count + 1, sizeof(struct lsm_sstable *)) != BASE_OK)
        return base_err_no_memory(err, "open a snapshot");
    struct lsm_sstable **sstable = &saved->sstables[saved->sstable_count];
    const int rc =
        lsm_sstable_open_file(fs, backupi_join_path(path, saved->dir, name), sstable, err);
    if (rc == BASE_E_NOTFOUND)
        return base_err_set(err, BASE_E_CORRUPT, "the snapshot is incomplete: %s is missing", path);
    BASE_TRY(rc);

    saved->sstable_count++;
    lsm_sstable_get_info(*sstable, &info);
    if (!base_uuid_equal(info.table_id, saved->schema.table->id))
        return base_err_set(err, BASE_E_CORRUPT, "%s belongs to another table than the snapshot",
                            path);
    return BASE_OK;
}

/* Hides the range that an element of the snapshot's list describes in the preceding SSTable. */
static int hide_range(struct saved_table *saved, struct base_slice element, struct base_err *err)
{
    const struct lsm_token_range tokens = {
        (int64_t)base_json_get_u64(element, "hidden_after", INT64_MAX),
        (int64_t)base_json_get_u64(element, "hidden_upto", (uint64_t)INT64_MIN)};
    if (!saved->sstable_count || tokens.after >= tokens.upto)
        return base_err_set(err, BASE_E_CORRUPT, "the snapshot %s lists an invalid hidden range",
                            saved->dir);
    return lsm_sstable_hide(saved->sstables[saved->sstable_count - 1], tokens, 0, err);
}

/* Opens the SSTables of the list. Other SSTables are refused rather than ignored, because the
 * caller expects their rows, and the saved schema may not describe them. */
static int open_sstables(struct base_fs *fs, struct saved_table *saved, struct base_err *err)
{
    struct base_json_walk walk;
    size_t present_count = 0;
    bool has_more;
    int rc;
    base_json_walk_begin(&walk, saved->schema.files);
    while ((rc = base_json_walk_next(&walk, &has_more, err)) == BASE_OK && has_more)
        BASE_TRY(walk.first.kind == BASE_JSON_OBJECT ? hide_range(saved, walk.value, err)
                                                     : open_sstable(fs, saved, &walk.first, err));
    BASE_TRY(rc);
    BASE_TRY(base_fs_list(fs, saved->dir, count_sstable, &present_count, err));
    if (present_count != saved->sstable_count)
        return base_err_set(err, BASE_E_INVALID,
                            "%s has %zu SSTables, but its snapshot lists %zu; keep each snapshot "
                            "in a directory of its own",
                            saved->dir, present_count, saved->sstable_count);
    return rc;
}

static int open_snapshot(struct base_fs *fs, struct backup_import *import, const char *dir,
                         struct saved_table *saved, struct base_err *err)
{
    const struct lsm_wait wait = {keep_verifying, import};
    int rc = node_resolve_path(dir, true, saved->dir, err);
    if (rc == BASE_OK)
        rc = backupi_snapshot_read_schema(fs, saved->dir, &saved->schema, err);
    if (rc == BASE_E_NOTFOUND)
        return base_err_set(err, BASE_E_INVALID,
                            "the directory does not hold all files of a Ringlet snapshot (%s); "
                            "`listsnapshots --json` shows the directories",
                            base_err_text(err));
    BASE_TRY(rc);
    BASE_TRY(backup_load_check_tables(saved->schema.table, import->table, err));
    BASE_TRY(open_sstables(fs, saved, err));
    for (size_t i = 0; !import->skips_verification && i < saved->sstable_count; i++)
        BASE_TRY(lsm_sstable_verify(saved->sstables[i], &wait, err));
    return BASE_OK;
}

/* Refuses data that later writes could not change. Lowering its timestamps, as a restore does,
 * could let an old version win against a newer one in another snapshot or in the table. */
static int check_timestamps(struct node *node, const struct saved_table *saved,
                            struct base_err *err)
{
    const int64_t now_us = node_cluster_timestamp(node);
    int64_t newest_us = now_us;
    for (size_t i = 0; i < saved->sstable_count; i++) {
        struct lsm_sstable_info info;
        lsm_sstable_get_info(saved->sstables[i], &info);
        newest_us = info.ts_max > newest_us ? info.ts_max : newest_us;
    }
    if (newest_us == now_us)
        return BASE_OK;
    return base_err_set(err, BASE_E_INVALID,
                        "the snapshot has write times up to %lld s ahead of the clock, so UPDATE "
                        "and DELETE would not change those rows until then; import it later, or "
                        "accept that with `import --keep-timestamps` (%s)",
                        (long long)((newest_us - now_us) / 1000000 + 1), saved->dir);
}

static void close_snapshot(struct saved_table *saved)
{
    for (size_t i = 0; i < saved->sstable_count; i++)
        lsm_sstable_close(saved->sstables[i]);
    free(saved->sstables);
    backupi_snapshot_schema_fini(&saved->schema);
}

/* Adds a line to `losses` for each protection that the saved rows would lose, and one if their
 * tombstones or TTLs would remove data from the table. A table's own snapshot has only its own
 * deletions. */
static int add_losses(struct node_session *session, const struct model_table *table,
                      const struct saved_table *saved, struct base_buf *losses,
                      struct base_err *err)
{
    const struct model_table *from = saved->schema.table;
    const size_t range_count = base_uuid_equal(from->id, table->id) ? 0 : saved->schema.range_count;
    uint64_t count = 0;
    backup_add_lost_protection(from, table, table, false, losses);

    for (size_t i = 0; i < range_count; i++) {
        const int64_t *bounds = &saved->schema.bounds[2 * i];
        struct model_source *source;
        BASE_TRY(lsm_sstables_read(saved->sstables, saved->sstable_count, bounds[0], bounds[1],
                                   &source, err));
        const int rc = backup_count_deleted_rows(session, from, table, source, bounds, &count, err);
        source->ops->close(source);
        BASE_TRY(rc);
    }

    if (count)
        base_buf_addf(losses,
                      "the deletions and TTLs in %s remove data from %llu row%s of the table\n",
                      saved->dir, (unsigned long long)count, count == 1 ? "" : "s");
    return BASE_OK;
}

/* Returns INVALID, with a list, if importing the `count` snapshots would lose anything. */
static int check_losses(struct node_session *session, const struct model_table *table,
                        const struct saved_table *saved, size_t count, struct base_err *err)
{
    BASE_AUTO_BUF(losses, SIZE_MAX);
    int rc = BASE_OK;
    for (size_t i = 0; rc == BASE_OK && i < count; i++)
        rc = add_losses(session, table, &saved[i], &losses, err);
    if (base_buf_end(&losses) != BASE_OK && rc == BASE_OK)
        rc = base_err_no_memory(err, "import a snapshot");

    if (rc == BASE_OK && losses.len)
        rc = base_err_set(err, BASE_E_INVALID,
                          "nothing was imported; use a new table with the snapshot's definition, "
                          "or accept these losses with --yes:\n%.*s",
                          (int)losses.len - 1, (const char *)losses.data);
    return rc;
}

/* Loading. */

struct load_progress {
    const struct backup_import *import;
    uint64_t row_count;
};

static bool note_progress(void *ctx, uint64_t rows, uint64_t bytes)
{
    struct load_progress *progress = ctx;
    (void)bytes;
    progress->row_count = rows;
    return progress->import->keep_going(progress->import->ctx);
}

/* Loads the rows in the ranges that the node owned. Its other rows may have missed deletions. */
static int load_snapshot(struct node_session *session, struct backup_import *import,
                         const struct saved_table *saved, struct base_err *err)
{
    struct load_progress progress = {.import = import};
    const struct backup_load load = {.from = saved->schema.table,
                                     .to = import->table,
                                     .notes = &import->notes,
                                     .progress = note_progress,
                                     .ctx = &progress};
    const int64_t *bounds = saved->schema.bounds;

    int rc = BASE_OK;
    for (size_t i = 0; rc == BASE_OK && i < saved->schema.range_count; i++) {
        struct model_source *source;
        rc = lsm_sstables_read(saved->sstables, saved->sstable_count, bounds[2 * i],
                               bounds[2 * i + 1], &source, err);
        if (rc != BASE_OK)
            break;
        rc = backup_load_source(session, &load, source, err);
        source->ops->close(source);
        import->row_count += progress.row_count;
        if (rc == BASE_OK && !import->keep_going(import->ctx))
            rc = base_err_set(err, BASE_E_INTERRUPTED, "interrupted");
    }

    import->sstable_count += saved->sstable_count;
    return rc == BASE_OK ? rc
                         : base_err_set(err, rc,
                                        "%s; some rows may have been imported, and it is safe to "
                                        "repeat the command",
                                        base_err_text(err));
}

int backup_import_snapshots(struct node_session *session, struct backup_import *import,
                            const char *const *dirs, size_t dir_count, struct base_err *err)
{
    if (model_is_database_table(import->table->name))
        return base_err_set(err, BASE_E_INVALID,
                            "cannot import the pages of ordinary tables, because snapshots are not "
                            "of one instant and cannot be merged; use `ringlet backup create` and "
                            "`ringlet restore`, or VACUUM INTO");

    struct saved_table *saved = calloc(dir_count, sizeof *saved);
    if (!saved)
        return base_err_no_memory(err, "import a snapshot");
    int rc = BASE_OK;
    for (size_t i = 0; rc == BASE_OK && i < dir_count; i++)
        rc = open_snapshot(node_session_node(session)->fs, import, dirs[i], &saved[i], err);
    for (size_t i = 0; rc == BASE_OK && !import->accepts_future && i < dir_count; i++)
        rc = check_timestamps(node_session_node(session), &saved[i], err);
    if (rc == BASE_OK && !import->accepts_losses)
        rc = check_losses(session, import->table, saved, dir_count, err);

    for (size_t i = 0; rc == BASE_OK && i < dir_count; i++)
        rc = load_snapshot(session, import, &saved[i], err);
    for (size_t i = 0; i < dir_count; i++)
        close_snapshot(&saved[i]);
    free(saved);
    return rc == BASE_OK ? node_sync_cluster(session, err) : rc;
}

/* Refreshing. */

struct removal {
    struct base_fs *fs;
    const char *dir;
    int rc;
    struct base_err *err;
};

static int count_snapshot_file(void *count, const char *name)
{
    *(size_t *)count += backupi_is_snapshot_file_name(name);
    return 0;
}

static int remove_snapshot_file(void *ctx, const char *name)
{
    struct removal *r = ctx;
    char path[NODE_PATH_LEN_MAX];
    if (backupi_is_snapshot_file_name(name))
        r->rc = base_fs_remove(r->fs, backupi_join_path(path, r->dir, name), r->err);
    return r->rc;
}

int backup_refresh_table(struct node_session *session, struct backup_import *import,
                         struct base_err *err)
{
    char path[NODE_PATH_LEN_MAX];
    struct removal removal = {
        node_session_node(session)->fs,
        backup_table_get_path(node_session_node(session), import->table, path), BASE_OK, err};
    size_t count = 0;
    int rc = base_fs_list(removal.fs, path, count_snapshot_file, &count, err);
    if (rc == BASE_E_NOTFOUND || (rc == BASE_OK && count == 0)) {
        base_err_clear(err);
        return BASE_OK;
    }
    BASE_TRY(rc);

    BASE_TRY(backup_import_snapshots(session, import, &removal.dir, 1, err));
    rc = base_fs_list(removal.fs, path, remove_snapshot_file, &removal, err);
    if (removal.rc != BASE_OK)
        return base_err_wrap(err, removal.rc, "the rows were imported, but their files remain");
    return rc == BASE_OK ? base_fs_sync_dir(removal.fs, path, err) : rc;
}
