/* Error reporting and table lookup during statement preparation (cql/expr/expr.h). */
#include "cql/core/ast.h"
#include "cql/core/context.h"
#include "cql/expr/expr.h"
#include "cql/parse/parse.h"
#include "model/schema/schema.h"

int cqli_prepare_no_memory(struct cqli_prepare *p)
{
    return base_err_no_memory(p->err, NULL);
}

int cqli_format_bind_name(struct cqli_prepare *p, const char *part, struct base_slice column,
                          struct base_slice *out)
{
    struct base_buf text;
    base_buf_init_in_arena(&text, p->arena, MODEL_COLUMN_NAME_LEN_MAX + 32);
    if (base_buf_printf(&text, "%s(%.*s)", part, BASE_SLICE_ARG(column)) != BASE_OK)
        return cqli_prepare_no_memory(p);
    *out = base_buf_view(&text);
    return BASE_OK;
}

int cqli_column_find(struct cqli_prepare *p, struct base_slice name,
                     const struct model_column **out)
{
    *out = model_table_column(p->table, name);
    return *out ? BASE_OK : cqli_undefined_column_error(p->err, p->table, name);
}

static int find_table(struct cqli_prepare *p, struct base_slice keyspace, struct base_slice name,
                      const struct model_table **out)
{
    const struct model_schema *const schemas[] = {p->context->schema, p->context->system};
    bool has_keyspace = false;
    for (size_t i = 0; i < BASE_COUNT(schemas); i++) {
        if (!schemas[i])
            continue;
        has_keyspace = has_keyspace || model_schema_keyspace(schemas[i], keyspace);
        *out = model_schema_table(schemas[i], keyspace, name);
        if (*out)
            return BASE_OK;
    }
    if (!has_keyspace)
        return base_err_set(p->err, BASE_E_INVALID, "keyspace %.*s does not exist",
                            BASE_SLICE_ARG(keyspace));
    return base_err_set(p->err, BASE_E_INVALID, "table %.*s does not exist", BASE_SLICE_ARG(name));
}

int cqli_prepare_table(struct cqli_prepare *p, const struct cql_name *name,
                       const struct model_table **out)
{
    struct base_slice keyspace = name->keyspace.data ? name->keyspace : p->context->keyspace;
    *out = NULL;
    if (keyspace.len == 0)
        return base_err_set(p->err, BASE_E_INVALID,
                            "No keyspace has been specified. USE a keyspace, or explicitly specify "
                            "keyspace.tablename");
    return find_table(p, keyspace, name->name, out);
}
