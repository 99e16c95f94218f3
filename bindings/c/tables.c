/* Lists and drops tables. */
#include "bindings/c/store.h"

#include "model/schema/database.h"
#include "model/schema/hidden.h"
#include "model/schema/sql_definition.h"
#include "model/schema/system_keyspaces.h"
#include "model/sql/text/alter.h"
#include "node/query/owned_tables.h"

#define TEXT_SIZE_MAX (16u << 20)

/* Returns true if a database file that still exists drops and renames the table. */
static bool is_owned(struct node *node, const struct model_table *table)
{
    return node_is_standalone(node) && !node_is_abandoned_table(table, node_dir(node));
}

/* Appends the definition that the table stores, or else one that lists its columns and its key.
 * Returns false if there is none, because that would contradict a CHECK. */
static bool add_definition(const struct model_schema *schema, const struct model_table *table,
                           struct base_buf *out)
{
    const struct base_slice stored = model_table_get_sql_definition(table);
    base_buf_add_slice(out, stored);
    if (stored.len || table->has_checks)
        return stored.len > 0;

    struct sql_definition definition = {0};
    BASE_AUTO_ARENA(arena);
    const int rc = sql_definition_complete(&arena, schema, table, &definition, NULL);
    if (rc == BASE_OK)
        base_buf_add_slice(out, definition.arguments);
    base_buf_record(out, rc == BASE_E_NOMEM ? rc : BASE_OK);
    return rc == BASE_OK;
}

static int report_table(struct node *node, const struct model_schema *schema,
                        const struct model_table *table,
                        void (*each)(void *, const struct ringlet_table_info *), void *context)
{
    BASE_AUTO_BUF(text, TEXT_SIZE_MAX);
    base_buf_addf(&text, "%.*s%c%.*s%c", BASE_SLICE_ARG(table->keyspace), 0,
                  BASE_SLICE_ARG(table->name), 0);
    const size_t start = text.len;
    const bool has_definition =
        model_table_get_arrow_types(table).len && add_definition(schema, table, &text);
    base_buf_add_u8(&text, 0);

    const int rc = base_buf_end(&text);
    const char *p = (const char *)text.data;
    if (rc == BASE_OK)
        each(context, &(struct ringlet_table_info){p, p + table->keyspace.len + 1,
                                                   has_definition ? p + start : NULL,
                                                   is_owned(node, table)});
    return rc;
}

int ringlet_list_tables(struct ringlet_store *store,
                        void (*each)(void *context, const struct ringlet_table_info *),
                        void *context, struct ringlet_error *error)
{
    struct base_err err = {0};
    struct capi_operation op;
    BASE_TRY(capi_report(capi_begin(store, &op, &err), &err, error));
    int rc = node_refresh_schema(op.session, true, &err);

    struct model_schema *schema = node_schema(op.node);
    for (size_t k = 0; k < schema->keyspace_count; k++) {
        const struct model_keyspace *keyspace = &schema->keyspaces[k];
        for (size_t i = 0; rc == BASE_OK && i < keyspace->table_count; i++)
            if (!model_is_system_keyspace(keyspace->name) &&
                !model_is_database_table(keyspace->tables[i]->name) &&
                !model_table_is_hidden(keyspace->tables[i]))
                rc = report_table(op.node, schema, keyspace->tables[i], each, context);
    }

    model_schema_release(schema);
    capi_end(&op);
    return capi_report(rc, &err, error);
}

static int drop_table(struct capi_operation *op, const struct model_schema *schema,
                      const char *text, struct base_err *err)
{
    const struct model_table *table;
    struct model_table_name name;
    BASE_TRY(capi_find_table(op, schema, text, &table, &name, err));
    if (is_owned(op->node, table) && !model_table_is_dropping(table))
        return base_err_set(err, BASE_E_INVALID,
                            "cannot drop table %s, because it belongs to a database file: run DROP "
                            "TABLE there, or pass connection= in Python",
                            name.table);

    char space[2][2 * RINGLET_NAME_SIZE];
    struct base_buf cql = base_buf_fixed(space[0], sizeof space[0]),
                    result = base_buf_fixed(space[1], sizeof space[1]);
    BASE_TRY(base_buf_printf(&cql, "DROP TABLE \"%s\".\"%s\"", name.keyspace, name.table));
    return node_cql(op->session, base_buf_view(&cql), &result, err);
}

int ringlet_drop_table(struct ringlet_store *store, const char *table, struct ringlet_error *error)
{
    struct base_err err = {0};
    struct capi_operation op;
    BASE_TRY(capi_report(capi_begin(store, &op, &err), &err, error));

    struct model_schema *schema = node_schema(op.node);
    const int rc = drop_table(&op, schema, table, &err);
    model_schema_release(schema);
    capi_end(&op);
    return capi_report(rc, &err, error);
}
