/* Error reporting and table lookup during statement preparation (cql/expr/expr.h). */
#include "cql/core/ast.h"
#include "cql/core/context.h"
#include "cql/expr/expr.h"
#include "cql/parse/parse.h"
#include "model/schema/hidden.h"
#include "model/schema/schema.h"

int cqli_prepare_no_memory(struct cqli_prepare *p)
{
    return base_err_no_memory(p->err, NULL);
}

int cqli_format_name(struct cqli_prepare *p, struct base_slice *out, const char *fmt, ...)
{
    char text[128]; /* most names fit, and are formatted only once */
    va_list args;
    va_start(args, fmt);
    const int len = vsnprintf(text, sizeof text, fmt, args);
    va_end(args);
    char *name = len < 0 ? NULL : base_arena_alloc(p->arena, (size_t)len + 1);
    if (!name)
        return cqli_prepare_no_memory(p);
    va_start(args, fmt);
    if ((size_t)len < sizeof text)
        memcpy(name, text, (size_t)len);
    else
        vsnprintf(name, (size_t)len + 1, fmt, args);
    va_end(args);
    *out = base_slice(name, (size_t)len);
    return BASE_OK;
}

int cqli_column_find(struct cqli_prepare *p, struct base_slice name,
                     const struct model_column **out)
{
    *out = model_table_column(p->table, name);
    return *out ? BASE_OK : cqli_undefined_column_error(p->err, p->table, name);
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

    const struct model_schema *const schemas[] = {p->context->schema, p->context->system};
    bool has_keyspace = false;
    for (size_t i = 0; i < BASE_COUNT(schemas); i++) {
        if (!schemas[i])
            continue;
        has_keyspace = has_keyspace || model_schema_keyspace(schemas[i], keyspace);
        *out = model_schema_table(schemas[i], keyspace, name->name);
        if (*out && !model_table_is_hidden(*out))
            return BASE_OK;
    }

    if (!has_keyspace)
        return base_err_set(p->err, BASE_E_INVALID, "keyspace %.*s does not exist",
                            BASE_SLICE_ARG(keyspace));
    return base_err_set(p->err, BASE_E_INVALID, "table %.*s does not exist",
                        BASE_SLICE_ARG(name->name));
}

int cqli_expr_prepare_part(struct cqli_prepare *p, const struct cql_term *term, const char *part,
                           const struct model_column *column, const struct model_type *type,
                           const struct cqli_expr **out)
{
    struct base_slice name = {0};
    BASE_TRY(cqli_format_name(p, &name, "%s(%.*s)", part, BASE_SLICE_ARG(column->name)));
    return cqli_expr_prepare(p, term, name, type, out);
}
