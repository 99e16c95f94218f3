/* The schema changes of SQL statements (alter_table.h). A table is copied to a draft, which
 * model_schema_apply() later validates. */
#include "node/query/alter_table.h"

#include <stdlib.h>

#include "base/json.h"
#include "base/scoped.h"
#include "cql/cql.h"
#include "model/schema/change.h"
#include "model/schema/guardrails.h"
#include "model/schema/hidden.h"
#include "model/schema/outbox.h"
#include "model/schema/sql_definition.h"
#include "model/schema/table_changes.h"
#include "model/type/type.h"
#include "node/backend/relay.h"
#include "node/client.h"
#include "node/core/core.h"
#include "node/core/parts.h"
#include "node/query/guardrails.h"
#include "node/query/owned_tables.h"
#include "node/query/statements.h"

/* Drafts. */

/* Returns a copy of an array with the capacity for one more item, or NULL. */
static void *copy_array(struct base_arena *arena, const void *items, size_t count, size_t size)
{
    void *copy = base_arena_alloc(arena, (count + 1) * size);
    if (copy && count)
        memcpy(copy, items, count * size);
    return copy;
}

/* Removes the index `index_id` and those of the column `column_id`. No id is 0. */
static int remove_indexes(struct base_arena *arena, struct model_table *draft, uint32_t index_id,
                          uint32_t column_id)
{
    struct model_index *indexes =
        copy_array(arena, draft->indexes, draft->index_count, sizeof *indexes);
    size_t count = 0;
    if (!indexes)
        return BASE_E_NOMEM;

    for (size_t i = 0; i < draft->index_count; i++)
        if (indexes[i].id != index_id && indexes[i].column != column_id)
            indexes[count++] = indexes[i];
    draft->indexes = indexes;
    draft->index_count = count;
    return BASE_OK;
}

/* Orders the columns outside the primary key as struct model_table requires. */
static int compare_columns(const void *a, const void *b)
{
    const struct model_column *x = a, *y = b;
    return x->kind != y->kind ? (int)x->kind - (int)y->kind : base_slice_compare(x->name, y->name);
}

/* Renames or drops a->column. */
static int change_column(struct node *node, struct base_arena *arena,
                         const struct node_alteration *a, struct model_table *draft)
{
    struct model_column *columns =
        copy_array(arena, draft->columns, draft->column_count, sizeof *columns);
    struct model_dropped_column *dropped =
        copy_array(arena, draft->dropped, draft->dropped_count, sizeof *dropped);
    if (!columns || !dropped)
        return BASE_E_NOMEM;

    /* A column that CQL has dropped and added again already has a record, which must have the
     * column's name. */
    struct model_column *column = &columns[a->column - a->table->columns];
    size_t at = 0;
    BASE_ASSERT(column->id == a->column->id);
    while (at < draft->dropped_count && dropped[at].id != column->id)
        at++;

    if (a->new_name.len) {
        column->name = dropped[at].name = a->new_name;
    } else {
        /* The record gets another name, so that a later column may have any type. */
        struct base_buf name;
        base_buf_init_in_arena(&name, arena, SIZE_MAX / 2);
        base_buf_addf(&name, MODEL_SQL_ORPHAN_PREFIX "%u_%.*s", (unsigned)column->id,
                      BASE_SLICE_ARG(column->name));
        BASE_TRY(base_buf_end(&name));
        BASE_TRY(remove_indexes(arena, draft, 0, column->id));

        dropped[at] =
            (struct model_dropped_column){.id = column->id,
                                          .name = base_buf_view(&name),
                                          .type = column->type,
                                          .is_static = column->kind == MODEL_COLUMN_STATIC,
                                          .dropped_us = node_table_timestamp(node, draft->id),
                                          .was_masked = column->mask.len > 0};
        draft->dropped_count += at == draft->dropped_count;
        draft->static_count -= dropped[at].is_static;
        *column = columns[--draft->column_count];
    }

    const size_t key_count = draft->partition_key_count + draft->clustering_count;
    qsort(columns + key_count, draft->column_count - key_count, sizeof *columns, compare_columns);
    draft->columns = columns;
    draft->columns_by_id = NULL;
    draft->dropped = dropped;
    return model_record_first_types(arena, a->table, draft);
}

/* Applies the parts of the alteration that are not CQL statements. Returns NOMEM on failure. */
static int edit_draft(struct node *node, struct base_arena *arena, const struct node_alteration *a,
                      struct model_table *draft)
{
    BASE_TRY(remove_indexes(arena, draft, a->dropped_index_id, 0));
    if (a->column)
        BASE_TRY(change_column(node, arena, a, draft));

    for (size_t i = 0; i < a->entry_count; i++)
        BASE_TRY(model_options_set(arena, &draft->options.extensions, a->entries[i].key,
                                   a->entries[i].value));
    return BASE_OK;
}

/* Altering. */

/* Returns true if `now`, which may be NULL, has the name, the columns and the indexes of `old`. */
static bool is_unchanged(const struct model_table *old, const struct model_table *now)
{
    if (!now || !base_slice_equal(now->name, old->name) || now->column_count != old->column_count ||
        now->index_count != old->index_count || now->view_count != old->view_count)
        return false;

    for (size_t i = 0; i < old->column_count; i++)
        if (now->columns[i].id != old->columns[i].id ||
            !base_slice_equal(now->columns[i].name, old->columns[i].name))
            return false;

    const char *const keys[] = {MODEL_SQL_DEFINITION_KEY, MODEL_SQL_DROPPED_KEY,
                                MODEL_SQL_INDEXES_KEY};
    for (size_t i = 0; i < BASE_COUNT(keys); i++)
        if (!base_slice_equal(model_options_get(&now->options.extensions, keys[i]),
                              model_options_get(&old->options.extensions, keys[i])))
            return false;
    return true;
}

/* Replaces *schema, of which the caller has a reference, with the snapshot that the CQL statement
 * `text` would produce. Does nothing if `text` is NULL. */
static int simulate_cql(struct node *node, struct base_arena *arena, const char *text,
                        struct model_schema **schema, struct base_err *err)
{
    const struct cql_context context = node_cql_context(node, "", *schema);
    struct cql_statement *statement;
    struct cql_ddl ddl = {0};
    struct model_schema *next;
    if (!text)
        return BASE_OK;

    BASE_TRY(cql_parse(arena, base_slice_str(text), &statement, err));
    BASE_TRY(cql_analyze_ddl(arena, statement, &context, &ddl, err));
    if (ddl.nothing)
        return BASE_OK;
    BASE_TRY(model_schema_apply(*schema, &ddl.change, &next, err));

    model_schema_release(*schema);
    *schema = next;
    return BASE_OK;
}

int nodei_build_alteration(struct node *node, struct base_arena *arena,
                           const struct model_schema *schema, const struct node_alteration *a,
                           struct model_change *out, struct base_err *err)
{
    struct model_schema *edited = model_schema_acquire((struct model_schema *)(uintptr_t)schema);
    struct base_buf encoded;
    base_buf_init_in_arena(&encoded, arena, NODE_CHANGE_SIZE_MAX);

    int rc = simulate_cql(node, arena, a->add_column, &edited, err);
    if (rc == BASE_OK)
        rc = simulate_cql(node, arena, a->create_index, &edited, err);
    if (rc == BASE_OK) {
        struct model_table *draft =
            node_begin_alter(arena, schema, model_schema_table_by_id(edited, a->table->id), out);
        rc = draft ? edit_draft(node, arena, a, draft) : BASE_E_NOMEM;
        rc =
            base_err_explain(err, rc == BASE_OK ? model_change_encode(out, &encoded) : rc, "alter");
    }

    /* The draft borrows from `edited`, and its decoded copy does not. */
    model_schema_release(edited);
    return rc == BASE_OK ? model_change_decode(arena, base_buf_view(&encoded), out, err) : rc;
}

/* The body of NODE_RELAY_ALTER is the table's ID, the IDs of the column and of the dropped index or
 * 0 (varints), and then strings (varint length, bytes): the two statements with their NULs or
 * empty, the new name, and the key and the value of each entry. */

static void put_statement(const char *text, struct base_buf *out)
{
    base_buf_add_bytes(out, base_slice(text, text ? strlen(text) + 1 : 0));
}

static bool get_statement(struct base_reader *in, const char **out)
{
    struct base_slice text;
    if (!base_get_bytes(in, &text))
        return false;
    *out = text.len ? (const char *)text.data : NULL;
    return !text.len || !text.data[text.len - 1];
}

static int encode_alteration(const struct node_alteration *a, struct base_buf *out)
{
    base_buf_add(out, a->table->id.bytes, sizeof a->table->id.bytes);
    base_buf_add_varint(out, a->column ? a->column->id : 0);
    base_buf_add_varint(out, a->dropped_index_id);
    put_statement(a->add_column, out);
    put_statement(a->create_index, out);
    base_buf_add_bytes(out, a->new_name);

    for (size_t i = 0; i < a->entry_count; i++) {
        base_buf_add_bytes(out, a->entries[i].key);
        base_buf_add_bytes(out, a->entries[i].value);
    }
    return base_buf_end(out);
}

bool node_may_drop_column(const struct model_table *table, const struct model_column *column)
{
    return !model_column_is_key(column) && !table->view_count && !table->options.compact &&
           !(column->type->kind == MODEL_TYPE_UDT && !column->type->frozen);
}

bool nodei_decode_alteration(struct base_reader *in, const struct model_schema *schema,
                             struct node_alteration *a)
{
    struct base_uuid id;
    uint64_t column_id, index_id;
    if (!base_get_uuid(in, &id) || !(a->table = model_schema_table_by_id(schema, id)) ||
        !base_get_varint(in, &column_id) || !base_get_varint(in, &index_id) ||
        !get_statement(in, &a->add_column) || !get_statement(in, &a->create_index) ||
        !base_get_bytes(in, &a->new_name) || !base_utf8_valid(a->new_name) || a->table->view)
        return false;

    for (struct model_option *e = a->entries; base_reader_left(in); e++)
        if (a->entry_count++ == NODE_ALTERATION_ENTRIES_MAX || !base_get_bytes(in, &e->key) ||
            !base_get_bytes(in, &e->value) || !base_utf8_valid(e->key))
            return false;

    a->dropped_index_id = (uint32_t)index_id;
    a->column = column_id ? model_table_column_by_id(a->table, (uint32_t)column_id) : NULL;
    return !column_id || (a->column && !a->add_column &&
                          (a->new_name.len || node_may_drop_column(a->table, a->column)));
}

/* Has the node that serves a role derive and make a change. `schema` is the one that the caller has
 * examined. */
static int relay_change(struct node_session *session, const struct model_schema *schema,
                        enum node_relay_kind kind, struct base_slice body, struct base_err *err)
{
    struct base_buf response;
    struct node_relay_call call = {.kind = kind,
                                   .epoch = schema->epoch,
                                   .parts = &body,
                                   .part_count = 1,
                                   .effect = NODE_RELAY_ONCE,
                                   .response = &response};
    BASE_TRY(node_prepare_write(session, err));

    base_buf_init(&response, SIZE_MAX / 2);
    const int rc = session->node->backend->relay(session, &call, err);
    base_buf_fini(&response);
    return rc;
}

static int report_conflict(const struct model_table *table, struct base_err *err)
{
    return base_err_set(err, BASE_E_CONFLICT,
                        "another connection has altered table %.*s.%.*s; try again",
                        BASE_SLICE_ARG(table->keyspace), BASE_SLICE_ARG(table->name));
}

/* Implements node_ddl_fn for the alteration at `ctx`. */
static int analyze_alteration(struct node_session *session, struct base_arena *arena,
                              const struct model_schema *schema, void *ctx,
                              struct model_change *change, bool *nothing, struct base_err *err)
{
    const struct node_alteration *a = ctx;
    if (!is_unchanged(a->table, model_schema_table_by_id(schema, a->table->id)))
        return report_conflict(a->table, err);

    *nothing = session->node->backend->relay != NULL;
    if (!*nothing) {
        BASE_TRY(nodei_build_alteration(session->node, arena, schema, a, change, err));
        return nodei_check_masks(session->node, schema, change->table_new, err);
    }

    struct base_buf body;
    base_buf_init_in_arena(&body, arena, NODE_CHANGE_SIZE_MAX);
    BASE_TRY(base_err_explain(err, encode_alteration(a, &body), "alter"));
    return relay_change(session, schema, NODE_RELAY_ALTER, base_buf_view(&body), err);
}

int node_alter_table(struct node_session *session, const struct node_alteration *alteration,
                     struct base_err *err)
{
    return node_run_ddl(session, analyze_alteration, (void *)(uintptr_t)alteration, err);
}

/* Altering in a transaction. */

int nodei_check_guardrails(struct node *node, const struct model_schema *schema,
                           const struct model_change *change, struct base_err *err)
{
    return model_change_check_guardrails(schema, change,
                                         nodei_settings_forbidden_changes(&node->settings), err);
}

int node_defer_alteration(struct base_arena *arena, const struct model_schema *schema,
                          const struct node_alteration *a, struct node_deferred_alteration *out,
                          struct base_err *err)
{
    struct base_buf encoded;
    base_buf_init_in_arena(&encoded, arena, NODE_CHANGE_SIZE_MAX);
    if (!is_unchanged(a->table, model_schema_table_by_id(schema, a->table->id)))
        return report_conflict(a->table, err);
    BASE_TRY(base_err_explain(err, encode_alteration(a, &encoded), "alter"));

    *out = (struct node_deferred_alteration){
        .origin = model_schema_extract(schema, model_schema_table_by_id(schema, a->table->id)),
        .encoded = base_buf_view(&encoded),
        .creates_index = a->create_index != NULL};
    return out->origin ? BASE_OK : base_err_no_memory(err, NULL);
}

int node_draft_alteration(struct node *node, const struct node_deferred_alteration *deferred,
                          struct model_schema **schema, struct base_buf *changes,
                          struct base_err *err)
{
    /* The transaction's rows already use the IDs that new columns are to get. */
    const struct model_table *old = deferred->origin->tables_by_id[0];
    struct base_reader in = base_reader(deferred->encoded);
    struct node_alteration a = {0};
    if (!nodei_decode_alteration(&in, *schema, &a) || !is_unchanged(old, a.table) ||
        a.table->next_column_id != old->next_column_id ||
        a.table->next_index_id != old->next_index_id || model_table_get_outbox(*schema, a.table))
        return report_conflict(old, err);

    BASE_AUTO_ARENA(arena);
    struct model_change change;
    struct model_schema *next;
    BASE_TRY(nodei_build_alteration(node, &arena, *schema, &a, &change, err));
    BASE_TRY(nodei_check_masks(node, *schema, change.table_new, err));
    BASE_TRY(nodei_check_guardrails(node, *schema, &change, err));
    BASE_TRY(model_schema_apply(*schema, &change, &next, err));
    model_schema_release(*schema);
    *schema = next;
    if (!changes)
        return BASE_OK;

    BASE_AUTO_BUF(encoded, NODE_CHANGE_SIZE_MAX);
    base_buf_record(changes, model_change_encode(&change, &encoded));
    base_buf_add_bytes(changes, base_buf_view(&encoded));
    return base_err_explain(err, base_buf_end(changes), "alter");
}

/* Dropping. */

struct removal {
    const struct base_uuid *ids;
    size_t count;
    bool is_trial, is_only_if_hidden;
};

static bool is_removed(const struct removal *removal, const struct model_table *table)
{
    return base_uuids_contain(removal->ids, removal->count, table->id) ||
           (table->view && base_uuids_contain(removal->ids, removal->count, table->view->table_id));
}

int nodei_build_removal(struct base_arena *arena, const struct model_schema *schema,
                        const struct base_uuid *ids, size_t id_count, struct model_change *change,
                        struct base_err *err)
{
    const struct removal removal = {.ids = ids, .count = id_count};
    struct model_change *parts = base_arena_alloc(arena, (schema->table_count + 1) * sizeof *parts);
    size_t count = 0;
    if (!parts)
        return base_err_no_memory(err, NULL);

    /* The first pass takes the views, which must be dropped before their base tables. */
    for (int pass = 0; pass < 2; pass++)
        for (size_t i = 0; i < schema->table_count; i++) {
            const struct model_table *table = schema->tables_by_id[i];
            if ((table->view != NULL) == (pass == 0) && is_removed(&removal, table))
                parts[count++] = (struct model_change){.kind = MODEL_CHANGE_TABLE_DROP,
                                                       .expected_epoch = schema->epoch,
                                                       .keyspace = table->keyspace,
                                                       .name = table->name,
                                                       .table_id = table->id};
        }

    *change = (struct model_change){.kind = MODEL_CHANGE_TABLES_REPLACE,
                                    .expected_epoch = schema->epoch,
                                    .parts = parts,
                                    .part_count = count};
    if (count == 1)
        *change = parts[0];
    return BASE_OK;
}

/* Implements node_ddl_fn for the removal at `ctx`. */
static int analyze_removal(struct node_session *session, struct base_arena *arena,
                           const struct model_schema *schema, void *ctx,
                           struct model_change *change, bool *nothing, struct base_err *err)
{
    const struct removal *removal = ctx;
    BASE_TRY(nodei_build_removal(arena, schema, removal->ids, removal->count, change, err));
    *nothing = change->kind == MODEL_CHANGE_TABLES_REPLACE && !change->part_count;
    if (!*nothing && removal->is_only_if_hidden)
        *nothing = !model_table_is_hidden(model_schema_table_by_id(schema, removal->ids[0]));
    if (*nothing)
        return BASE_OK;

    *nothing = removal->is_trial || session->node->backend->relay;
    if (!session->node->backend->relay)
        return removal->is_trial ? nodei_check_guardrails(session->node, schema, change, err)
                                 : BASE_OK;
    return relay_change(session, schema,
                        removal->is_trial ? NODE_RELAY_CHECK_DROP : NODE_RELAY_DROP,
                        base_slice(removal->ids, removal->count * sizeof *removal->ids), err);
}

int node_drop_tables(struct node_session *session, const struct base_uuid *ids, size_t count,
                     struct base_err *err)
{
    return node_run_ddl(session, analyze_removal, &(struct removal){.ids = ids, .count = count},
                        err);
}

int node_check_drop(struct node_session *session, const struct base_uuid *ids, size_t count,
                    struct base_err *err)
{
    return node_run_ddl(session, analyze_removal, &(struct removal){ids, count, .is_trial = true},
                        err);
}

int node_drop_hidden_table(struct node_session *session, struct base_uuid id, struct base_err *err)
{
    return node_run_ddl(session, analyze_removal,
                        &(struct removal){&id, 1, .is_only_if_hidden = true}, err);
}
