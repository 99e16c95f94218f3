/* The order of the steps of a restore (target.h).
 *
 * A whole single store that goes to a new directory is copied, unless it is a point. Everything
 * else is loaded through the target's write path. In both cases nothing changes before all files
 * have been verified. */
#include <inttypes.h>

#include "features/backup/target/target_private.h"
#include "model/row/merge.h"
#include "model/schema/database.h"
#include "model/schema/schema.h"
#include "node/core/parts.h"
#include "node/os/testing.h"
#include "node/session/sync.h"

struct restore {
    const struct backup_target *target;
    struct backup_target_request request;
    struct backupi_selection selection;
    struct backup_restore *files;
    struct node_session *session;
    struct base_arena *arena;
    bool is_copy;
    bool is_changed; /* the target has a part of the backup */
    struct backup_load_notes notes;
    uint64_t recovered_count, role_count;
    uint64_t row_count; /* of the table that is being loaded */
};

/* Steps that both methods use. */

/* Fetches and verifies the files of the tables that lack their rows, and runs the recovery. */
static int fetch_files(struct restore *r, struct base_err *err)
{
    const struct backupi_selection *s = &r->selection;
    const struct model_table **tables =
        base_arena_alloc(r->arena, (s->table_count + 2) * sizeof *tables);
    struct backup_restore_input input = {.store = r->request.repository,
                                         .backup = r->request.backup,
                                         .tables = tables,
                                         .meter = r->target->meter,
                                         .target = r->target->name,
                                         .warn = r->target->warn,
                                         .ctx = r->target->ctx,
                                         .work_dir = r->is_copy ? NULL : r->request.work_dir};
    if (!tables)
        return base_err_no_memory(err, "select the tables");

    for (size_t i = 0; i < s->table_count; i++)
        if (s->tables[i].state != BACKUP_TARGET_LOADED)
            tables[input.table_count++] = s->tables[i].from;
    if (s->roles)
        tables[input.table_count++] = s->roles;
    if (s->grants)
        tables[input.table_count++] = s->grants;

    int rc = backup_restore_open(&input, &r->files, err);
    r->target->begin_phase("fetching", 0);
    if (rc == BASE_OK)
        rc = backup_restore_fetch(r->files, err);
    if (rc == BASE_E_NOSPACE && !r->is_copy)
        base_err_set(err, rc, "%s; choose a larger disk with --work-dir", base_err_text(err));
    if (rc == BASE_E_CORRUPT && input.backup->base)
        base_err_set(err, rc, "%s; `ringlet backup verify` shows which earlier points are intact",
                     base_err_text(err));
    BASE_TRY(rc);

    r->target->begin_phase("replaying", input.backup->log_bytes);
    return backup_restore_recover(r->files, &r->recovered_count, err);
}

static bool count_rows(void *restore, uint64_t rows, uint64_t bytes)
{
    struct restore *r = restore;
    (void)bytes;
    r->row_count = rows;
    return r->target->check_cancelled(NULL) == BASE_OK;
}

static void warn_of_expiry(const struct restore *r, const struct backup_target_table *t,
                           uint64_t count)
{
    if (count > 0 && !model_is_database_table(t->name))
        backupi_warn(
            &r->selection,
            "%" PRIu64 " %s of " BACKUP_NAME_FMT
            " expired wholly or in part after the backup was taken; a restore does not extend TTLs",
            count, count == 1 ? "row" : "rows", BACKUP_NAME_ARG(t));
}

static int load_table(struct restore *r, struct backup_target_table *t, struct base_err *err)
{
    struct model_schema *schema = node_schema(node_session_node(r->session));
    const struct model_table *to = r->is_copy ? model_schema_table_by_id(schema, t->from->id)
                                              : backupi_find_table(schema, &r->selection, t);
    const bool lowers_timestamps = !r->is_copy && !r->request.keeps_timestamps;
    const struct backup_load load = {
        .from = t->from,
        .to = to,
        .latest_us = lowers_timestamps ? backupi_get_start_us(r->session, to) : 0,
        .saved_us = r->is_copy ? 0 : r->request.backup->taken_us,
        .notes = &r->notes,
        .progress = count_rows,
        .ctx = r};

    struct model_source *source = NULL;
    int rc = load.to
                 ? backup_restore_read(r->files, t->from,
                                       r->is_copy ? BACKUP_RESTORE_RECOVERED : BACKUP_RESTORE_ALL,
                                       NULL, &source, err)
                 : base_err_set(err, BASE_E_NOTFOUND,
                                "table " BACKUP_NAME_FMT " was dropped during the restore",
                                BACKUP_NAME_ARG(t));

    if (rc == BASE_OK) {
        r->row_count = 0;
        t->loaded_id = load.to->id;
        t->loaded_truncated_us = load.to->truncated_us;
        r->notes.has_lowered_timestamps = false;
        r->notes.expired_count = 0;
        rc = backup_load_source(r->session, &load, source, err);
        source->ops->close(source);
        t->row_count = r->row_count;
        warn_of_expiry(r, t, r->notes.expired_count);
        node_pause_point("restore-loaded");
    }

    if (rc == BASE_OK && r->notes.has_lowered_timestamps)
        backupi_warn(&r->selection,
                     "write times in " BACKUP_NAME_FMT " were ahead of the clock and have been "
                     "lowered to it, so that UPDATE and DELETE take effect; if they were intended, "
                     "restore again with --keep-timestamps --overwrite",
                     BACKUP_NAME_ARG(t));

    /* The store advises an application, which could write less or consume its feed. */
    if (rc == BASE_E_NOSPACE && load.to->options.cdc)
        base_err_set(err, rc,
                     "%s. If the change logs are full, trimming does not suffice, "
                     "because " BACKUP_NAME_FMT
                     " is loaded from its start: raise cdc_total_space or set cdc_block_writes to "
                     "false in the target's "
                     "ringlet.yaml, and restart the processes that use the target",
                     base_err_message(err, rc), BACKUP_NAME_ARG(t));
    model_schema_release(schema);
    return rc;
}

/* Makes the rows of a directory survive a power failure. A cluster relies on its replicas. */
static int flush_target(struct restore *r, struct base_err *err)
{
    struct node *node = node_session_node(r->session);
    BASE_AUTO_BUF(result, SIZE_MAX);
    if (r->target->is_cluster)
        return BASE_OK;
    return node->features->run_admin(node, r->session, "flush", NULL, 0, &result, err);
}

static void close_target(struct restore *r)
{
    node_session_free(r->session);
    r->session = NULL;
}

/* Copying. */

static int open_copy(struct restore *r, struct base_err *err)
{
    return r->target->open(r->target->ctx, backup_restore_get_staged_dir(r->files), &r->session,
                           err);
}

/* Refuses a copy whose rows later writes could not change. An embedded store continues after the
 * timestamps that it has assigned, but the clients of a node use their own clocks. */
static int check_copied_timestamps(struct restore *r, struct base_err *err)
{
    int64_t newest_us, now_us = node_wall_us();
    int rc = backup_restore_find_newest_write(r->files, &newest_us, err);
    if (rc != BASE_OK || newest_us <= now_us)
        return rc;

    const bool continues = !r->request.backup->ring && (rc = open_copy(r, err)) == BASE_OK &&
                           newest_us <= node_timestamp(node_session_node(r->session));
    close_target(r);

    if (continues)
        backupi_warn(&r->selection,
                     "the backup has write times that are ahead of the clock; the embedded "
                     "store continues after them, but if you run a node on it, UPDATE and "
                     "DELETE by its clients will not change those rows; name the keyspaces to "
                     "load them with lowered write times");
    if (rc != BASE_OK || continues)
        return rc;
    return base_err_set(err, BASE_E_INVALID,
                        "the backup has write times up to %" PRId64 " s ahead of the clock, so "
                        "UPDATE and DELETE would not change those rows in a copy until then; name "
                        "the keyspaces to load them with lowered write times, or accept that with "
                        "--keep-timestamps",
                        (newest_us - now_us) / 1000000 + 1);
}

/* Writes the recovered mutations to the staged store. The store of a
 * cluster's only node would otherwise lack them for as long as it is used as an embedded store. */
static int complete_copy(struct restore *r, struct base_err *err)
{
    const struct model_table *const auth[] = {r->selection.roles, r->selection.grants};
    int rc = open_copy(r, err);

    for (size_t i = 0; rc == BASE_OK && i < r->selection.table_count; i++)
        rc = load_table(r, &r->selection.tables[i], err);
    for (size_t i = 0; rc == BASE_OK && i < BASE_COUNT(auth) && auth[i]; i++) {
        struct backup_target_table t = {
            .from = auth[i], .keyspace = auth[i]->keyspace, .name = auth[i]->name};
        rc = load_table(r, &t, err);
    }
    if (rc == BASE_OK)
        rc = flush_target(r, err);
    close_target(r);
    return rc;
}

static int restore_by_copy(struct restore *r, struct base_err *err)
{
    BASE_TRY(fetch_files(r, err));
    for (size_t i = 0; i < r->selection.table_count; i++) {
        uint64_t count;
        BASE_TRY(backup_restore_count_expired(r->files, r->selection.tables[i].from, &count, err));
        warn_of_expiry(r, &r->selection.tables[i], count);
    }

    if (!r->request.keeps_timestamps)
        BASE_TRY(check_copied_timestamps(r, err));
    if (r->recovered_count > 0)
        BASE_TRY(complete_copy(r, err));
    return backup_restore_publish(r->files, err);
}

/* Loading. */

static int check_target(struct restore *r, struct base_err *err)
{
    if (!r->session)
        BASE_TRY(r->target->open(r->target->ctx, NULL, &r->session, err));
    return backupi_check_schema(r->session, &r->selection, err);
}

static int write_roles(struct restore *r, struct base_err *err)
{
    if (!r->selection.roles)
        return BASE_OK;
    r->is_changed = true;
    BASE_TRY(
        backupi_write_roles(r->session, r->files, &r->selection, &r->role_count, &r->notes, err));
    return flush_target(r, err);
}

static int load_tables(struct restore *r, struct base_err *err)
{
    struct backupi_selection *s = &r->selection;
    for (struct backup_target_table *t = s->tables; t < s->tables + s->table_count; t++) {
        if (t->state == BACKUP_TARGET_LOADED)
            continue;
        BASE_TRY(load_table(r, t, err));
        BASE_TRY(flush_target(r, err));
        if (model_is_database_table(t->name)) /* Later commits rely on every page. */
            BASE_TRY(node_sync_cluster(r->session, err));
        BASE_TRY(backupi_mark_loaded(r->session, s, t, err));
    }
    return BASE_OK;
}

/* Cleans up after a staged restore has failed with `rc`, and says what the target has. If the
 * failure was that of the replacement, the change may have been made nonetheless. Dropping the
 * staged tables settles that, so the function can return OK. */
static int abandon_staging(struct restore *r, int rc, bool was_replacing, struct base_err *err)
{
    const struct backup_target_table *first = r->selection.tables;
    const bool is_disturbed = rc == BASE_E_CONFLICT || rc == BASE_E_NOTFOUND || rc == BASE_E_STALE;
    const bool is_clean = backupi_drop_staged(r->session, &r->selection, NULL) == BASE_OK;

    struct model_schema *schema = node_schema(node_session_node(r->session));
    const struct model_table *table = model_schema_table(schema, first->keyspace, first->name);
    const bool is_replaced = table && base_uuid_equal(table->id, first->loaded_id);
    const bool has_remains = backupi_has_marks(schema, &r->selection);
    model_schema_release(schema);

    if (is_replaced) {
        base_err_clear(err);
        return BASE_OK;
    }
    return base_err_set(err, rc, "%s%s; %s%s", base_err_message(err, rc),
                        is_disturbed ? "; another restore may be running on the target" : "",
                        was_replacing && !is_clean ? "either all tables were replaced or none"
                                                   : "no table was replaced",
                        has_remains ? "; repeat the command, or drop the tables named restore_*"
                                    : "");
}

/* With --overwrite, nothing is replaced before all rows are loaded. Without it, the roles come
 * first, because their grants depend on which tables the marks show as created. */
static int write_target(struct restore *r, struct base_err *err)
{
    struct backupi_selection *s = &r->selection;
    uint64_t total_bytes = s->roles ? backup_restore_get_size(r->files, s->roles) : 0;
    total_bytes += s->grants ? backup_restore_get_size(r->files, s->grants) : 0;
    for (size_t i = 0; i < s->table_count; i++)
        total_bytes += backup_restore_get_size(r->files, s->tables[i].from);

    int rc = backupi_create_schema(r->session, s, err);
    r->target->begin_phase("loading", total_bytes);
    if (rc == BASE_OK && !s->may_overwrite)
        rc = write_roles(r, err);
    if (rc == BASE_OK)
        rc = load_tables(r, err);

    const bool is_loaded = rc == BASE_OK;
    if (is_loaded)
        rc = backupi_finish_tables(r->session, s, err);
    if (rc != BASE_OK && s->is_staged && (rc = abandon_staging(r, rc, is_loaded, err)) != BASE_OK)
        return rc;
    if (rc == BASE_OK && s->may_overwrite)
        rc = write_roles(r, err);

    struct model_schema *schema = node_schema(node_session_node(r->session));
    r->is_changed |= backupi_has_marks(schema, s);
    model_schema_release(schema);
    if (rc == BASE_OK || !r->is_changed)
        return rc;
    return base_err_set(err, rc,
                        "%s; the target is partly restored, so repeat the command with --backup %s "
                        "to finish",
                        base_err_message(err, rc), r->request.backup->id);
}

static int restore_by_load(struct restore *r, struct base_err *err)
{
    const struct backupi_selection *s = &r->selection;
    BASE_TRY(backupi_follow_renames(&r->selection, err));
    /* The first check spares the fetching if the target is unsuitable. Opening would create a new
     * directory, so that waits until the backup is verified. */
    if (r->target->is_cluster || !backup_restore_can_copy_to(r->target->name))
        BASE_TRY(check_target(r, err));
    BASE_TRY(fetch_files(r, err));
    BASE_TRY(check_target(r, err));
    if (s->roles && !s->may_overwrite)
        BASE_TRY(backupi_check_roles(r->session, r->files, s, err));
    BASE_TRY(backupi_confirm_losses(r->session, r->files, s, err));

    BASE_TRY(write_target(r, err));
    if (r->notes.has_missed_replica)
        backupi_warn(&r->selection, BACKUP_LOAD_MISSED_REPLICA_TEXT);
    return BASE_OK;
}

/* A backup that lacks the nodes of some keyspaces can still restore the others. */
static int check_coverage(const struct restore *r, struct base_err *err)
{
    const struct backup_set *b = r->request.backup;
    const struct backupi_selection *s = &r->selection;
    if (!b->complete_id) {
        const int rc = backup_check_coverage(b, r->target->warn, r->target->ctx, err);
        if (rc != BASE_E_UNAVAILABLE || b->node_count == 0 || b->is_followed)
            return rc;

        /* Release 0.6.0 accepted fewer nodes, and its backup may be the only one. */
        backupi_warn(s, "%s; prefer a backup with more nodes if there is one", base_err_text(err));
        return BASE_OK;
    }

    for (size_t i = 0; i < s->table_count + (s->roles != NULL); i++) {
        const struct model_table *table = i < s->table_count ? s->tables[i].from : s->roles;
        const int rc = backup_check_keyspace(b, model_schema_keyspace(b->schema, table->keyspace),
                                             r->target->warn, r->target->ctx, err);
        if (rc == BASE_OK)
            continue;

        char id[BACKUP_ID_SIZE];
        const bool has_other =
            backup_find_keyspace(r->request.repository, b, table->keyspace, id, NULL) == BASE_OK &&
            id[0];
        return base_err_set(err, rc, "%s; name only the other keyspaces%s%s", base_err_text(err),
                            has_other ? ", and restore this one with --backup " : "",
                            has_other ? id : "");
    }
    return BASE_OK;
}

static int run_restore(struct restore *r, struct base_err *err)
{
    const struct backup_target_request *q = &r->request;
    BASE_TRY(backupi_select(r->target, q, r->arena, &r->selection, err));
    BASE_TRY(check_coverage(r, err));
    BASE_TRY(backupi_read_registry(r->arena, &r->selection, err));
    for (size_t i = 0; i < r->selection.table_count; i++) {
        const struct backup_target_table *t = &r->selection.tables[i];
        backup_warn_if_incomplete(t->from, r->target->warn, r->target->ctx);
        if (!r->target->is_cluster &&
            base_slice_equal(t->name, BASE_SLICE_LIT(MODEL_DATABASE_HEAD)))
            backupi_warn(&r->selection,
                         "only a node can serve the ordinary tables of %.*s; to get an SQLite "
                         "file instead, restore that keyspace to a new name such as app.db",
                         BASE_SLICE_ARG(t->keyspace));
    }

    if (q->backup->incomplete && q->backup->incomplete[0])
        backupi_warn(&r->selection,
                     "the backup lacks pages of the database of %s; afterwards run `ringlet db "
                     "salvage`, or choose an earlier backup with --backup",
                     q->backup->incomplete);

    r->is_copy = q->backup->member_count == 1 && !q->backup->base && q->name_count == 0 &&
                 !r->target->is_cluster && backup_restore_can_copy_to(r->target->name) &&
                 !r->selection.may_repeat_drop;
    return r->is_copy ? restore_by_copy(r, err) : restore_by_load(r, err);
}

int backup_target_restore(const struct backup_target *target,
                          const struct backup_target_request *request, struct base_arena *arena,
                          struct backup_target_result *out, struct base_err *err)
{
    struct restore r = {.target = target, .request = *request, .arena = arena};
    const int rc = run_restore(&r, err);
    close_target(&r);
    backup_restore_close(r.files);
    *out = (struct backup_target_result){r.selection.tables, r.selection.table_count, r.is_copy,
                                         r.recovered_count, r.role_count};
    return rc;
}
