/* Turns edits into a schema change (edits.h). Each table that they concern is copied to a draft,
 * which model_schema_apply() later validates. */
#include "node/query/edits.h"

#include <stdlib.h>

#include "model/row/write_fence.h"
#include "model/schema/change.h"
#include "model/schema/sql_definition.h"
#include "model/schema/table_changes.h"
#include "model/type/type.h"
#include "node/client.h"
#include "node/query/owned_tables.h"
#include "node/session/ddl.h"
#include "node/session/fence.h"
#include "node/session/session.h"

struct request {
    struct node_session *session; /* the caller's; NULL for a preview that only drops columns */
    const struct node_edit *edits;
    size_t count;
};

/* A table, and its arrays in a form that can be changed. */
struct draft {
    struct model_table table;
    struct model_column *columns;
    struct model_dropped_column *dropped;
    struct model_index *indexes;
};

/* Returns a copy of an array with the capacity for `extra` more items, or NULL. */
static void *copy_array(struct base_arena *arena, const void *items, size_t count, size_t extra,
                        size_t size)
{
    void *copy = base_arena_alloc(arena, (count + extra + 1) * size);
    return copy && count ? memcpy(copy, items, count * size) : copy;
}

static struct draft *make_draft(struct base_arena *arena, const struct model_table *old,
                                size_t edit_count)
{
    struct draft *d = base_arena_alloc(arena, sizeof *d);
    if (!d)
        return NULL;

    d->table = *old;
    d->table.columns_by_id = NULL;
    d->table.columns = d->columns =
        copy_array(arena, old->columns, old->column_count, 0, sizeof *d->columns);
    d->table.dropped = d->dropped =
        copy_array(arena, old->dropped, old->dropped_count, edit_count, sizeof *d->dropped);
    d->table.indexes = d->indexes =
        copy_array(arena, old->indexes, old->index_count, 0, sizeof *d->indexes);
    return d->columns && d->dropped && d->indexes ? d : NULL;
}

static int fail_changed(const struct model_table *table, struct base_err *err)
{
    return base_err_set(err, BASE_E_CONFLICT,
                        "another connection has altered table %.*s.%.*s: ROLLBACK, and run the "
                        "migration again",
                        BASE_SLICE_ARG(table->keyspace), BASE_SLICE_ARG(table->name));
}

/* Removes the index `index_id` and those of the column `column_id`. No id is 0. */
static void remove_indexes(struct draft *d, uint32_t index_id, uint32_t column_id)
{
    size_t count = 0;
    for (size_t i = 0; i < d->table.index_count; i++)
        if (d->indexes[i].id != index_id && d->indexes[i].column != column_id)
            d->indexes[count++] = d->indexes[i];
    d->table.index_count = count;
}

bool node_can_drop_column(const struct model_table *table, const struct model_column *column)
{
    return !table->view_count && !table->options.compact &&
           !(column->type->kind == MODEL_TYPE_UDT && !column->type->frozen);
}

static void drop_column(struct node_session *session, struct draft *d, struct model_column *column)
{
    const int64_t now_us =
        session ? node_table_timestamp(node_session_node(session), d->table.id) : node_wall_us();
    const bool is_static = column->kind == MODEL_COLUMN_STATIC;
    size_t at = 0;
    while (at < d->table.dropped_count && d->dropped[at].id != column->id)
        at++;

    d->table.dropped_count += at == d->table.dropped_count;
    d->dropped[at] = (struct model_dropped_column){.id = column->id,
                                                   .name = column->name,
                                                   .type = column->type,
                                                   .is_static = is_static,
                                                   .dropped_us = now_us,
                                                   .was_masked = column->mask.len > 0};
    d->table.static_count -= is_static;
    *column = d->columns[--d->table.column_count];
}

static int edit_column(struct node_session *session, struct draft *d, const struct node_edit *edit,
                       struct base_err *err)
{
    struct model_column *column = d->columns, *end = column + d->table.column_count;
    while (column < end && column->id != edit->id)
        column++;
    if (column == end || (edit->old_value.len && !base_slice_equal(column->name, edit->old_value)))
        return fail_changed(&d->table, err);

    if (edit->kind != NODE_EDIT_RENAME_COLUMN) {
        column->check.len = 0;
        remove_indexes(d, 0, column->id);
    }

    if (edit->kind == NODE_EDIT_DROP_COLUMN) {
        drop_column(session, d, column);
        return BASE_OK;
    }

    /* A column that CQL has dropped and added again must have the name of its record. */
    column->name = edit->name;
    for (size_t i = 0; i < d->table.dropped_count; i++)
        if (d->dropped[i].id == column->id)
            d->dropped[i].name = edit->name;
    return BASE_OK;
}

static int set_entry(struct base_arena *arena, struct model_table *table,
                     const struct node_edit *edit, struct base_err *err)
{
    struct model_options *entries = &table->options.extensions;
    const char *key = base_arena_strdup(arena, edit->name);
    if (key && !base_slice_equal(model_options_get(entries, key), edit->old_value))
        return fail_changed(table, err);

    return key && node_set_extension(arena, entries, edit->name, edit->value) == BASE_OK
               ? BASE_OK
               : base_err_no_memory(err, NULL);
}

static int apply_edit(const struct request *request, struct base_arena *arena, struct draft *d,
                      const struct node_edit *edit, struct base_err *err)
{
    switch (edit->kind) {
    case NODE_EDIT_CHECK_FENCE:
        return node_fence_check(request->session, &d->table, err);
    case NODE_EDIT_DROP_INDEX:
        remove_indexes(d, edit->id, 0);
        return BASE_OK;
    case NODE_EDIT_SET_ENTRY:
        return set_entry(arena, &d->table, edit, err);
    default:
        return edit_column(request->session, d, edit, err);
    }
}

/* Orders the columns outside the primary key as struct model_table requires. */
static int compare_columns(const void *a, const void *b)
{
    const struct model_column *x = a, *y = b;
    return x->kind != y->kind ? (int)x->kind - (int)y->kind : base_slice_compare(x->name, y->name);
}

/* Sets *out to the change that applies all edits of the table `old`. */
static int build_table_change(const struct request *request, struct base_arena *arena,
                              const struct model_table *old, struct model_change *out,
                              struct base_err *err)
{
    const size_t key_count = old->partition_key_count + old->clustering_count;
    struct draft *d = make_draft(arena, old, request->count);
    if (!d)
        return base_err_no_memory(err, NULL);

    for (size_t i = 0; i < request->count; i++)
        if (base_uuid_equal(request->edits[i].table_id, old->id))
            BASE_TRY(apply_edit(request, arena, d, &request->edits[i], err));

    qsort(d->columns + key_count, d->table.column_count - key_count, sizeof *d->columns,
          compare_columns);
    if (model_record_first_types(arena, old, &d->table) != BASE_OK)
        return base_err_no_memory(err, NULL);

    *out = (struct model_change){.kind = MODEL_CHANGE_TABLE_ALTER,
                                 .keyspace = old->keyspace,
                                 .name = old->name,
                                 .table_id = old->id,
                                 .table_new = &d->table};
    return BASE_OK;
}

/* Implements node_ddl_fn for the request at `ctx`. */
static int build_change(struct node_session *session, struct base_arena *arena,
                        const struct model_schema *schema, void *ctx, struct model_change *change,
                        bool *nothing, struct base_err *err)
{
    const struct request *request = ctx;
    struct model_change *parts = base_arena_alloc(arena, (request->count + 1) * sizeof *parts);
    size_t count = 0;
    (void)session;
    if (!parts)
        return base_err_no_memory(err, NULL);

    for (size_t i = 0; i < request->count; i++) {
        const struct model_table *old =
            model_schema_table_by_id(schema, request->edits[i].table_id);
        for (size_t k = 0; old && k < count; k++)
            old = base_uuid_equal(parts[k].table_id, old->id) ? NULL : old;
        if (old)
            BASE_TRY(build_table_change(request, arena, old, &parts[count++], err));
    }

    *nothing = count == 0;
    *change = count == 1 ? parts[0]
                         : (struct model_change){.kind = MODEL_CHANGE_TABLES_REPLACE,
                                                 .parts = parts,
                                                 .part_count = count};
    change->expected_epoch = schema->epoch;
    return BASE_OK;
}

int node_preview_edits(struct node_session *session, struct model_schema *schema,
                       const struct node_edit *edits, size_t count, struct model_schema **out,
                       struct base_err *err)
{
    struct request request = {session, edits, count};
    struct model_change change;
    struct base_arena arena;
    bool nothing;
    *out = NULL;
    base_arena_init(&arena);

    int rc = build_change(session, &arena, schema, &request, &change, &nothing, err);
    if (rc == BASE_OK && nothing)
        *out = model_schema_acquire(schema);
    else if (rc == BASE_OK && (rc = model_schema_apply(schema, &change, out, err)) == BASE_OK)
        (*out)->epoch = schema->epoch;

    base_arena_fini(&arena);
    return rc;
}

int node_apply_edits(struct node_session *session, const struct node_edit *edits, size_t count,
                     struct base_err *err)
{
    struct request request = {session, edits, count};
    struct node_session *helper;
    BASE_TRY(node_session_new(node_session_node(session), &helper, err));

    const int rc = node_run_ddl(helper, build_change, &request, err);
    node_session_free(helper);
    return rc;
}

int node_run_outside_transaction(struct node_session *session,
                                 int (*run)(void *arg, struct base_err *err), void *arg,
                                 struct base_err *err)
{
    const struct nodei_suspended_txn suspended = nodei_txn_suspend(session);
    const int rc = run(arg, err);
    nodei_txn_resume(session, suspended);
    return rc;
}

/* The remains of migrations in backups and copies. */

/* Initializes `edits` to an array that drops the pending columns. Returns its number of items, and
 * leaves out those for which there is no memory. */
static size_t list_pending_columns(const struct model_schema *schema, struct base_buf *edits)
{
    base_buf_init(edits, SIZE_MAX / 2);
    for (size_t t = 0; t < schema->table_count; t++) {
        const struct model_table *table = schema->tables_by_id[t];
        for (size_t i = 0; !table->view && i < table->column_count; i++) {
            const struct model_column *c = &table->columns[i];
            const struct node_edit edit = {NODE_EDIT_DROP_COLUMN, table->id, .id = c->id};
            if (!model_column_is_key(c) && node_can_drop_column(table, c) &&
                model_sql_has_prefix(c->name, MODEL_SQL_PENDING_PREFIX))
                base_buf_add(edits, &edit, sizeof edit);
        }
    }
    return edits->len / sizeof(struct node_edit);
}

bool node_omit_pending_columns(struct model_schema **schema)
{
    struct base_buf edits;
    struct model_schema *rest;
    const size_t count = list_pending_columns(*schema, &edits);
    if (count &&
        node_preview_edits(NULL, *schema, (void *)edits.data, count, &rest, NULL) == BASE_OK) {
        model_schema_release(*schema);
        *schema = rest;
    }

    base_buf_fini(&edits);
    return count > 0;
}

/* Implements node_ddl_fn. It lifts the fence of the table whose ID is at `ctx`. */
static int lift_fence(struct node_session *session, struct base_arena *arena,
                      const struct model_schema *schema, void *ctx, struct model_change *change,
                      bool *nothing, struct base_err *err)
{
    const struct model_table *table = model_schema_table_by_id(schema, *(struct base_uuid *)ctx);
    (void)session;
    *nothing = !model_table_get_fence(table).holder;
    return *nothing ? BASE_OK
                    : base_err_explain(err, model_lift_fence(arena, schema, table, false, change),
                                       "fence");
}

int node_abandon_migrations(struct node_session *session, struct base_err *err)
{
    struct model_schema *schema = node_schema(node_session_node(session));
    struct base_buf edits;
    const size_t count = list_pending_columns(schema, &edits);
    int rc = BASE_OK;

    for (size_t i = 0; rc == BASE_OK && i < schema->table_count; i++) {
        struct base_uuid id = schema->tables_by_id[i]->id;
        if (model_table_get_fence(schema->tables_by_id[i]).holder)
            rc = node_run_ddl(session, lift_fence, &id, err);
    }
    if (rc == BASE_OK && count)
        rc = node_apply_edits(session, (void *)edits.data, count, err);

    base_buf_fini(&edits);
    model_schema_release(schema);
    return rc;
}
