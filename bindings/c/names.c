/* Finds tables by their CQL names. */
#include <stdio.h>

#include "bindings/c/store.h"
#include "model/schema/database.h"
#include "model/schema/schema.h"

int capi_find_table(const struct capi_operation *op, const struct model_schema *schema,
                    const char *text, const struct model_table **table,
                    struct model_table_name *name, struct base_err *err)
{
    /* The store's keyspace is also the user's text, so the same rules apply to it. */
    char qualified[RINGLET_NAME_SIZE];
    const bool has_keyspace = strchr(text, '.') || !op->keyspace[0];
    snprintf(qualified, sizeof qualified, "%s.%s", op->keyspace, text);

    struct model_table_name folded;
    const struct model_table *found = model_schema_resolve_table(
        schema, base_slice_str(has_keyspace ? text : qualified), NODE_DEFAULT_KEYSPACE, &folded);
    *table = NULL;
    if (model_is_database_table(base_slice_str(folded.table)))
        return base_err_set(
            err, BASE_E_INVALID,
            "%s is reserved for the pages of ordinary tables; use those through SQL", text);

    if (name)
        *name = folded;
    if (name && found) {
        snprintf(name->keyspace, sizeof name->keyspace, "%.*s", BASE_SLICE_ARG(found->keyspace));
        snprintf(name->table, sizeof name->table, "%.*s", BASE_SLICE_ARG(found->name));
    }

    if ((*table = found))
        return BASE_OK;
    if (!folded.table[0])
        return base_err_set(
            err, BASE_E_INVALID,
            "there is no table %s: a CQL name has 1 to %d letters, digits or underscores; use the "
            "CQL name, or pass connection= in Python to use a SQL name",
            text, MODEL_NAME_LEN_MAX);
    return base_err_set(
        err, BASE_E_NOTFOUND,
        "there is no table %s.%s in %s; use the CQL name, KEYSPACE.TABLE, or pass "
        "connection= in Python to use a SQL name; only SQL can read an ordinary table",
        folded.keyspace, folded.table, node_dir(op->node));
}

int ringlet_find_table(struct ringlet_store *store, const char *table, char out[RINGLET_NAME_SIZE],
                       struct ringlet_error *error)
{
    struct base_err err = {0};
    struct capi_operation op;
    const struct model_table *found;
    BASE_TRY(capi_report(capi_begin(store, &op, &err), &err, error));

    struct model_schema *schema = node_schema(op.node);
    int rc = capi_find_table(&op, schema, table, &found, NULL, &err);
    /* Another client may have created the table a moment ago. */
    if (rc == BASE_E_NOTFOUND && (rc = node_refresh_schema(op.session, true, &err)) == BASE_OK) {
        model_schema_release(schema);
        schema = node_schema(op.node);
        rc = capi_find_table(&op, schema, table, &found, NULL, &err);
    }

    if (rc == BASE_OK)
        snprintf(out, RINGLET_NAME_SIZE, "\"%.*s\".\"%.*s\"", BASE_SLICE_ARG(found->keyspace),
                 BASE_SLICE_ARG(found->name));
    model_schema_release(schema);
    capi_end(&op);
    return capi_report(rc, &err, error);
}
