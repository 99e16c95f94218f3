/* ringlet_backup() and the check behind PRAGMA integrity_check (backup.h).
 *
 * If the store's schema changes between the file's snapshot and the store's checkpoint, the file
 * could define a table that the store has dropped, so a backup starts again. */
#include "vtab/backup/backup.h"

#include <sys/stat.h>

#include "base/json.h"
#include "features/admin/admin.h"
#include "vtab/schema/ownership.h"
#include "vtab/schema/table.h"

#define RETRY_US 10000000 /* for how long locks and schema changes are waited out */

/* Returns STALE unless the store still has the schema `store`. */
static int stage_once(struct vtab_instant *source, struct backup_store_copy *copy,
                      const struct model_schema *store, bool needs_file, struct base_err *err)
{
    uint64_t epoch = 0;
    BASE_TRY(vtab_instant_begin(source, err));
    BASE_TRY(backup_store_copy_begin(copy, &epoch, err));
    BASE_TRY(vtab_instant_end(source, err));
    if (epoch != store->epoch)
        return base_err_set(err, BASE_E_STALE, "the schema keeps changing; try again later");

    BASE_TRY(vtabi_check_tables_present(sqlite3_db_handle(source->pin),
                                        source->is_contended ? "main" : source->schema, store,
                                        node_dir(node_session_node(source->session)), err));
    if (needs_file || source->is_contended)
        return vtab_instant_save(source, backup_store_copy_get_file(copy), err);
    return BASE_OK;
}

int vtabi_backup_stage(struct vtab_instant *source, struct backup_store_copy *copy, bool needs_file,
                       uint64_t *size_bytes, struct base_err *err)
{
    const int64_t deadline_us = node_wall_us() + RETRY_US;
    for (;;) {
        struct model_schema *store = node_schema(node_session_node(source->session));
        int rc = stage_once(source, copy, store, needs_file, err);
        model_schema_release(store);
        vtab_instant_release(source);

        if (rc == BASE_OK)
            rc = backup_store_copy_stage(copy, size_bytes, err);
        if ((rc != BASE_E_BUSY && rc != BASE_E_STALE) || node_wall_us() >= deadline_us)
            return rc;
        sqlite3_sleep(1);
    }
}

int vtabi_backup_write(sqlite3 *db, const char *path, uint64_t *size_bytes, struct base_err *err)
{
    struct vtab_instant source = {.db = db, .schema = "main"};
    struct backup_store_copy *copy = NULL;
    struct stat st;
    bool has_tables;
    BASE_TRY(vtab_check_one_store(db, &has_tables, err));

    int rc = vtab_instant_open(&source, !has_tables, err);
    if (rc == BASE_OK)
        rc = backup_store_copy_open(source.session, path, VTABI_STORE_SUFFIX, false, &copy, err);
    if (rc == BASE_OK)
        rc = vtabi_backup_stage(&source, copy, true, size_bytes, err);
    if (rc == BASE_OK && stat(backup_store_copy_get_file(copy), &st) == 0)
        *size_bytes += (uint64_t)st.st_size;
    if (rc == BASE_OK)
        rc = backup_store_copy_publish(copy, err);

    backup_store_copy_close(copy);
    vtab_instant_close(&source);
    return rc;
}

static int verify_files(struct node_session *session, const struct model_table *table,
                        struct base_err *err)
{
    char keyspace[MODEL_NAME_LEN_MAX + 1], name[MODEL_NAME_LEN_MAX + 1];
    BASE_AUTO_BUF(report, SIZE_MAX);
    sqlite3_snprintf(sizeof keyspace, keyspace, "%.*s", BASE_SLICE_ARG(table->keyspace));
    sqlite3_snprintf(sizeof name, name, "%.*s", BASE_SLICE_ARG(table->name));
    int rc = admin_run(node_session_node(session), session, "verify",
                       (const char *[]){keyspace, name}, 2, &report, err);
    if (rc == BASE_OK &&
        !base_slice_equal(base_json_member(base_buf_view(&report), "ok"), BASE_SLICE_LIT("true")))
        rc =
            base_err_set(err, BASE_E_CORRUPT,
                         "files of %s.%s in %s are corrupt or missing; `ringlet verify --data DIR` "
                         "shows what is affected; restore a backup, or run `ringlet scrub`",
                         keyspace, name, node_dir(node_session_node(session)));
    return rc;
}

int vtabi_verify_table(struct node_session *session, const struct model_table *table,
                       struct base_err *err)
{
    BASE_TRY(verify_files(session, table, err));
    for (size_t i = 0; i < table->view_count; i++)
        BASE_TRY(verify_files(session, table->views[i], err));
    return BASE_OK;
}
