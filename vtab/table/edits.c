/* The schema edits of a transaction (edits.h). A commit has these steps:
 *
 *  1. If the transaction has written rows, its pending columns become orphans. They may be about to
 *     receive the only copy of some values, and no later migration removes an orphan. The UNIQUE
 *     constraints that it drops are suspended, because its rows may lack their claims.
 *  2. The rows are applied and synced.
 *  3. One schema change applies all edits. A dropped column only becomes an orphan.
 *  4. SQLite commits its files.
 *  5. The columns that step 3 has made orphans are dropped.
 *
 * No value is therefore deleted unless every part of the transaction has committed. */
#include "vtab/table/edits.h"

#include "base/container/arena_array.h"
#include "model/schema/sql_definition.h"
#include "node/session/fence.h"
#include "node/session/sync.h"
#include "vtab/definition/alter.h"
#include "vtab/table/fence.h"

enum state { STATE_PENDING, STATE_CANCELLED, STATE_PUBLISHED };

struct record {
    struct node_edit edit;
    enum vtabi_edit_role role;
    enum state state;
    int level;      /* the number of savepoints that enclose it */
    bool is_paused; /* step 1 has suspended the constraint that it drops */
};

struct vtabi_edits {
    struct base_arena arena; /* holds everything below */
    struct record *records;
    size_t count, cap;
    struct node_edit *batch; /* the edits of the next schema change */
    size_t batch_count, batch_cap;
    /* The latest private snapshot, or NULL, and the table whose edits it shows. A change of the
     * pending edits discards it. It saves copying the whole schema for each lookup. */
    struct model_schema *preview;
    struct base_uuid preview_id;
    bool may_have_applied; /* step 2 may have taken effect */
};

static void discard_preview(struct vtabi_edits *e)
{
    model_schema_release(e->preview);
    e->preview = NULL;
}

int vtabi_edits_add(struct vtabi_link *link, struct node_edit edit, enum vtabi_edit_role role,
                    struct base_err *err)
{
    if (!link->edits && (link->edits = sqlite3_malloc64(sizeof *link->edits))) {
        *link->edits = (struct vtabi_edits){0};
        base_arena_init(&link->edits->arena);
    }

    struct vtabi_edits *e = link->edits;
    if (!e || base_arena_copy(&e->arena, edit.name, &edit.name) != BASE_OK ||
        base_arena_copy(&e->arena, edit.old_value, &edit.old_value) != BASE_OK ||
        base_arena_copy(&e->arena, edit.value, &edit.value) != BASE_OK ||
        base_arena_array_reserve(&e->arena, (void **)&e->records, &e->cap, e->count + 1,
                                 sizeof *e->records) != BASE_OK)
        return base_err_no_memory(err, NULL);

    discard_preview(e);
    e->records[e->count++] =
        (struct record){edit, role, STATE_PENDING, link->savepoint_count, false};
    return BASE_OK;
}

int vtabi_edits_raise_fence(struct vtabi_table *table, struct base_err *err)
{
    BASE_TRY(vtabi_fence_raise(table, err));

    const struct node_edit edit = {.kind = NODE_EDIT_CHECK_FENCE,
                                   .table_id = table->binding->table->id};
    return vtabi_edits_add(table->link, edit, VTABI_EDIT_PLAIN, err);
}

bool vtabi_edits_include(const struct vtabi_link *link, enum node_edit_kind kind,
                         struct base_uuid table_id)
{
    for (size_t i = 0; link->edits && i < link->edits->count; i++) {
        const struct record *r = &link->edits->records[i];
        if (r->state == STATE_PENDING && r->edit.kind == kind &&
            base_uuid_equal(r->edit.table_id, table_id))
            return true;
    }
    return false;
}

bool vtabi_edits_drop_column(const struct vtabi_link *link)
{
    for (size_t i = 0; link->edits && i < link->edits->count; i++) {
        const struct record *r = &link->edits->records[i];
        if (r->state == STATE_PENDING && r->edit.kind == NODE_EDIT_HIDE_COLUMN)
            return true;
    }
    return false;
}

bool vtabi_edits_list_index(const struct vtabi_link *link, struct base_slice name)
{
    for (size_t i = 0; link->edits && i < link->edits->count; i++)
        if (vtabi_indexes_may_list(link->edits->records[i].edit.value, name))
            return true;
    return false;
}

void vtabi_edits_release(struct vtabi_link *link, int level)
{
    for (size_t i = 0; i < link->edits->count; i++)
        if (link->edits->records[i].level > level)
            link->edits->records[i].level = level;
}

void vtabi_edits_rollback_to(struct vtabi_link *link, int level)
{
    discard_preview(link->edits);
    for (size_t i = 0; i < link->edits->count; i++) {
        struct record *r = &link->edits->records[i];
        if (r->level > level && r->state == STATE_PENDING)
            r->state = STATE_CANCELLED;
    }
}

/* Batches. */

static int add_to_batch(struct vtabi_edits *e, struct node_edit edit)
{
    BASE_TRY(base_arena_array_reserve(&e->arena, (void **)&e->batch, &e->batch_cap,
                                      e->batch_count + 1, sizeof edit));
    e->batch[e->batch_count++] = edit;
    return BASE_OK;
}

/* Makes the batch consist of the pending edits of one table, or of all if `table` is NULL. */
static int collect_pending(struct vtabi_edits *e, const struct model_table *table,
                           struct base_err *err)
{
    e->batch_count = 0;
    for (const struct record *r = e->records; r < e->records + e->count; r++)
        if (r->state == STATE_PENDING && (!table || base_uuid_equal(r->edit.table_id, table->id)) &&
            add_to_batch(e, r->edit) != BASE_OK)
            return base_err_no_memory(err, NULL);
    return BASE_OK;
}

static int apply_batch(const struct vtabi_link *link, struct base_err *err)
{
    const struct vtabi_edits *e = link->edits;
    return e->batch_count ? node_apply_edits(link->session, e->batch, e->batch_count, err)
                          : BASE_OK;
}

/* Sets *out to `schema` with the pending edits of `table`, or of all tables if that is NULL. */
static int preview(struct vtabi_link *link, struct model_schema *schema,
                   const struct model_table *table, struct model_schema **out, struct base_err *err)
{
    struct vtabi_edits *e = link->edits;
    BASE_TRY(collect_pending(e, table, err));
    return node_preview_edits(link->session, schema, e->batch, e->batch_count, out, err);
}

int vtabi_edits_preview(struct vtabi_link *link, struct model_schema **schema,
                        const struct model_table **found, struct base_err *err)
{
    struct vtabi_edits *e = link->edits;
    const struct model_table *table = *found;
    *found = NULL;
    if (!e->preview || e->preview->epoch != (*schema)->epoch ||
        !base_uuid_equal(e->preview_id, table->id)) {
        discard_preview(e);
        e->preview_id = table->id;
        BASE_TRY(preview(link, *schema, table, &e->preview, err));
    }

    *found = model_schema_table_by_id(e->preview, table->id);
    model_schema_release(*schema);
    *schema = model_schema_acquire(e->preview);
    return BASE_OK;
}

/* Committing. */

static int protect_new_columns(struct vtabi_link *link, struct base_err *err)
{
    struct vtabi_edits *e = link->edits;
    e->batch_count = 0;

    for (const struct record *r = e->records; r < e->records + e->count; r++) {
        if (r->state != STATE_PENDING || r->role != VTABI_EDIT_NEW_COLUMN)
            continue;
        struct base_buf name;
        struct node_edit edit = r->edit;
        base_buf_init_in_arena(&name, &e->arena, VTABI_BUF_MAX);
        model_sql_put_orphan_name(edit.id, edit.name, &name);
        edit.name = base_buf_view(&name);
        if (base_buf_end(&name) != BASE_OK || add_to_batch(e, edit) != BASE_OK)
            return base_err_no_memory(err, NULL);
    }
    return apply_batch(link, err);
}

/* Checks that the edits still apply, and implements the part of step 1 that concerns columns. */
static int prepare_commit(struct vtabi_link *link, struct base_err *err)
{
    /* The transaction may have copied a column that it drops. */
    BASE_TRY(node_session_lock_reads(link->session, err));
    BASE_TRY(node_refresh_schema(link->session, true, err));

    struct model_schema *schema = node_schema(link->node), *edited = NULL;
    const int rc = preview(link, schema, NULL, &edited, err);
    model_schema_release(edited);
    model_schema_release(schema);

    return rc == BASE_OK && (link->has_updated || link->has_cql_write)
               ? protect_new_columns(link, err)
               : rc;
}

int vtabi_edits_commit(struct vtabi_link *link, struct base_err *err)
{
    struct vtabi_edits *e = link->edits;
    BASE_TRY(prepare_commit(link, err));

    int rc = node_txn_apply(link->session, err);
    e->may_have_applied |= rc != BASE_E_CONFLICT && rc != BASE_E_BUSY;
    BASE_TRY(rc);
    BASE_TRY(collect_pending(e, NULL, err));
    if (e->batch_count)
        BASE_TRY(node_sync(link->session, err));

    /* The code must not invite a retry, which would apply the rows twice. */
    if ((rc = apply_batch(link, err)) != BASE_OK)
        return link->has_updated || link->has_cql_write
                   ? base_err_wrap(err, BASE_E_UNKNOWN,
                                   "the transaction's rows are stored, but its schema changes may "
                                   "not be")
                   : rc;

    for (struct record *r = e->records; r < e->records + e->count; r++)
        r->state = r->state == STATE_PENDING ? STATE_PUBLISHED : r->state;
    return BASE_OK;
}

/* Cleaning up. */

/* Returns true if the end of the transaction drops a column of `table`. A migration that commits
 * also removes the pending columns of those that were interrupted. One that is still running then
 * fails before it applies its rows. */
static bool is_obsolete(const struct vtabi_edits *e, const struct model_table *table,
                        const struct model_column *column, bool is_committed)
{
    const bool is_pending = model_sql_has_prefix(column->name, MODEL_SQL_PENDING_PREFIX);
    if (!model_sql_is_hidden_column(column) || !node_can_drop_column(table, column))
        return false;

    for (const struct record *r = e->records; r < e->records + e->count; r++) {
        const bool is_own = r->edit.id == column->id && (r->role == VTABI_EDIT_NEW_COLUMN ||
                                                         r->edit.kind == NODE_EDIT_HIDE_COLUMN);
        if (base_uuid_equal(r->edit.table_id, table->id) &&
            (is_own ? is_pending || is_committed || !e->may_have_applied
                    : is_pending && r->state == STATE_PUBLISHED))
            return true;
    }
    return false;
}

/* Adds the removal of the CQL index that SQL has created for a column, unless an SQL index still
 * starts with that column. */
static int sweep_index(struct vtabi_edits *e, const struct model_table *table, uint32_t column_id)
{
    struct vtabi_index *indexes;
    BASE_TRY(vtabi_indexes_read(&e->arena, table, &indexes, NULL));
    for (const struct vtabi_index *index = indexes; index; index = index->next) {
        const struct model_column *first = vtabi_find_sql_column(table, index->columns[0]);
        if (first && first->id == column_id)
            return BASE_OK;
    }

    for (size_t i = 0; i < table->index_count; i++)
        if (table->indexes[i].column == column_id && model_sql_is_own_index(&table->indexes[i]))
            BASE_TRY(add_to_batch(e, (struct node_edit){.kind = NODE_EDIT_DROP_INDEX,
                                                        .table_id = table->id,
                                                        .id = table->indexes[i].id}));
    return BASE_OK;
}

/* Makes the batch consist of the edits that remove what is no longer needed. */
static int collect_garbage(const struct vtabi_link *link, const struct model_schema *schema,
                           bool is_committed)
{
    struct vtabi_edits *e = link->edits;
    e->batch_count = 0;
    for (const struct record *r = e->records; r < e->records + e->count; r++) {
        const struct model_table *table = model_schema_table_by_id(schema, r->edit.table_id);
        if (table && r->role == VTABI_EDIT_INDEX)
            BASE_TRY(sweep_index(e, table, r->edit.id));
    }

    for (size_t t = 0; t < schema->table_count; t++) {
        const struct model_table *table = schema->tables_by_id[t];
        for (const struct model_column *c = table->columns;
             c < table->columns + table->column_count; c++) {
            if (!is_obsolete(e, table, c, is_committed))
                continue;
            BASE_TRY(add_to_batch(e, (struct node_edit){.kind = NODE_EDIT_DROP_COLUMN,
                                                        .table_id = table->id,
                                                        .id = c->id,
                                                        .old_value = c->name}));
        }
    }
    return BASE_OK;
}

/* Implements step 5, and undoes what a cancelled edit has created. */
static int clean_up(struct vtabi_link *link, bool is_committed, struct base_err *err)
{
    struct vtabi_edits *e = link->edits;
    sqlite3 *db = link->host->db;
    const char *name;

    struct model_schema *schema = node_schema(link->node);
    const int rc = collect_garbage(link, schema, is_committed);

    /* A power loss must not undo a commit that has copied a column's values to a file. */
    int result = base_err_explain(err, rc, "list the leftovers");
    for (int i = 0; result == BASE_OK && is_committed && e->batch_count &&
                    (name = vtabi_get_schema_name(db, i));
         i++)
        result = vtabi_sync_database(db, name, err);
    if (result == BASE_OK)
        result = apply_batch(link, err);

    model_schema_release(schema);
    return result;
}

void vtabi_edits_end(struct vtabi_link *link, bool is_committed)
{
    struct vtabi_edits *e = link->edits;
    struct base_err err = {0};

    if (link->session && !node_is_forked(link->node)) {
        const int rc = clean_up(link, is_committed, &err);
        if (rc != BASE_OK)
            sqlite3_log(SQLITE_WARNING,
                        "ringlet: a migration has left a hidden column or index: %s",
                        base_err_message(&err, rc));
    }

    discard_preview(e);
    base_arena_fini(&e->arena);
    sqlite3_free(e);
    link->edits = NULL;
}
