/* Finds tables by their CQL names. */
#include <stdio.h>

#include "bindings/c/store.h"
#include "model/schema/database.h"
#include "model/schema/schema.h"

/* Copies a name without its double quotes or, if it has none and `folds` is set, in lower case.
 * Returns false if it is not valid in CQL. */
static bool parse_part(struct base_slice text, bool folds, char out[MODEL_NAME_LEN_MAX + 1])
{
    const bool is_quoted = text.len > 2 && text.data[0] == '"' && text.data[text.len - 1] == '"';
    if (is_quoted)
        text = base_slice(text.data + 1, text.len - 2);
    if (!model_name_valid(text))
        return false;
    snprintf(out, MODEL_NAME_LEN_MAX + 1, "%.*s", BASE_SLICE_ARG(text));
    for (char *c = out; folds && !is_quoted && *c; c++)
        if (*c >= 'A' && *c <= 'Z')
            *c = (char)(*c - 'A' + 'a');
    return true;
}

static bool parse_name(const struct capi_operation *op, const char *text, bool folds,
                       struct capi_name *name)
{
    const char *dot = strchr(text, '.');
    const char *keyspace = op->keyspace[0] ? op->keyspace : NODE_DEFAULT_KEYSPACE;
    return parse_part(dot ? base_slice(text, (size_t)(dot - text)) : base_slice_str(keyspace),
                      folds, name->keyspace) &&
           parse_part(base_slice_str(dot ? dot + 1 : text), folds, name->table);
}

static const struct model_table *look_up(const struct model_schema *schema,
                                         const struct capi_name *name)
{
    return model_schema_table(schema, base_slice_str(name->keyspace), base_slice_str(name->table));
}

int capi_find_table(const struct capi_operation *op, const struct model_schema *schema,
                    const char *text, const struct model_table **table, struct capi_name *name,
                    struct base_err *err)
{
    struct capi_name folded = {0}, exact;
    const bool is_valid =
        parse_name(op, text, true, &folded) && parse_name(op, text, false, &exact);
    *table = NULL;
    if (model_is_database_table(base_slice_str(folded.table)))
        return base_err_set(
            err, BASE_E_INVALID,
            "%s is reserved for the pages of ordinary tables; use those through SQL", text);

    *table = is_valid ? look_up(schema, &folded) : NULL;
    if (!*table && is_valid)
        *table = look_up(schema, &exact);

    if (name)
        *name = folded;
    if (name && *table) {
        parse_part((*table)->keyspace, false, name->keyspace);
        parse_part((*table)->name, false, name->table);
    }

    if (*table)
        return BASE_OK;
    if (!is_valid)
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
