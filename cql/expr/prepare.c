/* Error reporting and table lookup during statement preparation (cql/expr/expr.h). */
#include "cql/core/ast.h"
#include "cql/core/context.h"
#include "cql/expr/expr.h"
#include "model/schema/schema.h"

int cqli_prepare_no_memory(struct cqli_prepare *p)
{
    return base_err_no_memory(p->err, NULL);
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
