/* INSERT JSON. Maps the members of a JSON object to columns. As in CQL, names are folded to lower
 * case unless they are quoted ("\"Name\""). An omitted column is set to null, or left unchanged
 * with DEFAULT UNSET. If a name occurs twice, the last value is used. */
#include "base/json.h"
#include "cql/modify/modify_private.h"
#include "model/schema/table.h"
#include "model/type/type.h"

static int decode_column_name(struct cqli_update *u, const struct base_json_token *key,
                              struct base_slice *out)
{
    struct base_buf name;
    base_buf_init_in_arena(&name, u->eval.arena, CQLI_WRITE_LEN_MAX);
    BASE_TRY(cqli_check_alloc(u->eval.err, base_json_unescape(key, &name)));
    *out = base_buf_view(&name);
    if (name.len > 1 && name.data[0] == '"' && name.data[name.len - 1] == '"') {
        *out = base_slice(name.data + 1, name.len - 2);
        return BASE_OK;
    }
    for (size_t i = 0; i < name.len; i++)
        name.data[i] = base_to_lower(name.data[i]);
    return BASE_OK;
}

/* Returns where the value of `column` must be stored. */
static struct cql_value *find_value_slot(struct cqli_update *u, struct cql_value *keys,
                                         const struct model_column *column)
{
    const struct model_table *table = u->modify->table;
    size_t at = (size_t)(column - table->columns);
    if (at < table->partition_key_count + table->clustering_count)
        return &keys[at];

    const struct cqli_operation *all = u->modify->operations,
                                *found = bsearch(&(struct cqli_operation){.column = column}, all,
                                                 u->modify->operation_count, sizeof *all,
                                                 cqli_compare_operations);
    BASE_ASSERT(found); /* INSERT JSON has an operation for every column */
    return &u->operands[found - all].value;
}

static int decode_value(struct cqli_update *u, const struct model_column *column,
                        const struct base_json_walk *walk, struct cql_value *out)
{
    struct base_buf bytes;
    *out = (struct cql_value){.state = CQL_VALUE_NULL};
    if (walk->first.kind == BASE_JSON_NULL)
        return BASE_OK;
    base_buf_init_in_arena(&bytes, u->eval.arena, CQLI_WRITE_LEN_MAX);
    int rc =
        model_value_from_json(column->type, walk->value, MODEL_JSON_OF_CQL, &bytes, u->eval.err);
    if (rc != BASE_OK)
        return base_err_wrap(u->eval.err, rc, "Error decoding JSON value for %.*s",
                             BASE_SLICE_ARG(column->name));
    *out = (struct cql_value){CQL_VALUE_SET, base_buf_view(&bytes)};
    return BASE_OK;
}

static int not_a_map_error(struct cqli_update *u, struct base_slice text)
{
    return base_err_set(u->eval.err, BASE_E_INVALID,
                        "Could not decode JSON string as a map: %s. (String was: %.*s)",
                        base_err_text(u->eval.err), (int)(text.len < 200 ? text.len : 200),
                        (const char *)text.data);
}

int cqli_json_eval(struct cqli_update *u, struct cql_value *keys)
{
    const struct model_table *table = u->modify->table;
    struct cql_value document;
    struct base_json_walk walk;
    bool more = true;

    BASE_TRY(cqli_expr_eval(u->modify->json, &u->eval, &document));
    if (document.state != CQL_VALUE_SET)
        return base_err_set(u->eval.err, BASE_E_INVALID, "Got null for INSERT JSON values");

    /* A column that the document omits becomes null, or stays unchanged with DEFAULT UNSET. */
    for (size_t i = 0; i < table->partition_key_count + table->clustering_count; i++)
        keys[i] = (struct cql_value){.state = CQL_VALUE_NULL};
    for (size_t i = 0; i < u->modify->operation_count; i++)
        u->operands[i].value =
            (struct cql_value){.state = u->modify->json_unset ? CQL_VALUE_UNSET : CQL_VALUE_NULL};

    size_t blank = 0;
    while (blank < document.bytes.len && strchr(" \t\r\n", document.bytes.data[blank]))
        blank++;
    if (blank == document.bytes.len || document.bytes.data[blank] != '{') {
        (void)base_err_set(u->eval.err, BASE_E_INVALID, "expected a JSON object");
        return not_a_map_error(u, document.bytes);
    }

    for (base_json_walk_begin(&walk, document.bytes);;) {
        struct base_slice name;
        if (base_json_walk_next(&walk, &more, u->eval.err) != BASE_OK)
            return not_a_map_error(u, document.bytes);
        if (!more)
            return BASE_OK;

        BASE_TRY(decode_column_name(u, &walk.key, &name));
        const struct model_column *column = model_table_column(table, name);
        if (!column)
            return base_err_set(u->eval.err, BASE_E_INVALID,
                                "JSON values map contains unrecognized column: %.*s",
                                BASE_SLICE_ARG(name));
        BASE_TRY(decode_value(u, column, &walk, find_value_slot(u, keys, column)));
    }
}
