/* Miscellaneous native functions: uuid, token, to_json and from_json. */
#include "cql/function/function.h"

#include "base/json.h"
#include "model/schema/table.h"
#include "model/type/key.h"

/* Returns a random (version 4) UUID. */
static int run_uuid(const struct cqli_expr *call, const struct cql_value *args,
                    struct cqli_eval *eval, struct cql_value *out)
{
    (void)call, (void)args;
    uint8_t id[16];
    eval->ports->ops->random(eval->ports, id, 16);
    id[6] = (uint8_t)((id[6] & 0x0F) | 0x40);
    id[8] = (uint8_t)((id[8] & 0x3F) | 0x80);
    return cqli_eval_copy(eval, id, sizeof id, out);
}

static const struct cqli_function functions[] = {
    /** `uuid()`: Returns a random uuid. */
    {"uuid", CQLI_FN_IMPURE, run_uuid, MODEL_TYPE_UUID, 0, {0}, 0},
};
const struct cqli_signatures cqli_functions_basic = {functions, BASE_COUNT(functions)};

/* Token. */

/* Computes the token of the partition key formed by the arguments. A single component is used as
 * is. In a composite key, each component has a 2-byte length prefix and a trailing zero byte. */
static int run_token(const struct cqli_expr *call, const struct cql_value *args,
                     struct cqli_eval *eval, struct cql_value *out)
{
    struct base_buf key;
    uint8_t token[8];
    base_buf_init_in_arena(&key, eval->arena, CQLI_VALUE_LEN_MAX);
    for (uint32_t i = 0; i < call->item_count; i++)
        BASE_TRY(model_key_check_length(args[i].bytes.len, eval->err));
    for (uint32_t i = 0; call->item_count > 1 && i < call->item_count; i++) {
        base_buf_record(&key, base_buf_put_be16(&key, (uint16_t)args[i].bytes.len));
        base_buf_add_slice(&key, args[i].bytes);
        base_buf_add_u8(&key, 0);
    }
    if (base_buf_end(&key) != BASE_OK)
        return cqli_eval_no_memory(eval);
    base_put_be64(token, (uint64_t)model_token(key.len ? base_buf_view(&key) : args[0].bytes));
    return cqli_eval_copy(eval, token, sizeof token, out);
}

/* Checks that the arguments match the partition key columns of the statement's table. */
static int infer_token(struct cqli_scope *scope, const struct cqli_factory *factory,
                       const struct cql_term *call, const struct cqli_receiver *to,
                       const struct model_type **types, const struct model_type **result)
{
    const struct model_table *table = scope->prepare->table;
    (void)factory, (void)to;
    if (!table)
        return base_err_set(scope->prepare->err, BASE_E_INVALID, "token() requires a table");
    for (uint32_t i = 0; i < call->item_count && i < table->partition_key_count; i++)
        types[i] = table->columns[i].type;
    *result = model_type_scalar(MODEL_TYPE_BIGINT);
    return cqli_check_arguments(scope, "token", call, types, table->partition_key_count);
}

/* JSON. */

static int run_to_json(const struct cqli_expr *call, const struct cql_value *args,
                       struct cqli_eval *eval, struct cql_value *out)
{
    struct base_buf json;
    const struct model_type *type = call->items[0]->type;
    if (cqli_value_is_missing(type, &args[0]) &&
        (args[0].state != CQL_VALUE_SET ||
         (model_type_is_scalar(type) && type->kind != MODEL_TYPE_DURATION)))
        return cqli_eval_copy(eval, "null", 4, out);
    cqli_eval_begin_buffer(eval, &json);
    return cqli_eval_finish_buffer(
        eval, &json, model_value_to_json(call->items[0]->type, args[0].bytes, &json, eval->err),
        out);
}

static int infer_to_json(struct cqli_scope *scope, const struct cqli_factory *factory,
                         const struct cql_term *call, const struct cqli_receiver *to,
                         const struct model_type **types, const struct model_type **result)
{
    (void)to;
    if (!types[0])
        return cqli_factory_untyped_error(scope, factory, call);
    *result = model_type_scalar(MODEL_TYPE_TEXT);
    return BASE_OK;
}

static bool is_json_null(struct base_slice json)
{
    struct base_json_reader reader;
    struct base_json_token token;
    base_json_begin(&reader, json);
    return base_json_next(&reader, &token, NULL) == BASE_OK && token.kind == BASE_JSON_NULL &&
           base_json_next(&reader, &token, NULL) == BASE_OK && token.kind == BASE_JSON_END;
}

static int run_from_json(const struct cqli_expr *call, const struct cql_value *args,
                         struct cqli_eval *eval, struct cql_value *out)
{
    struct base_slice json = args[0].bytes;
    struct base_buf value;
    if (is_json_null(json))
        return BASE_OK;
    cqli_eval_begin_buffer(eval, &value);
    int rc = model_value_from_json(call->type, json, MODEL_JSON_OF_CQL, &value, eval->err);
    if (rc == BASE_E_INVALID || rc == BASE_E_SYNTAX) {
        rc = base_err_wrap(eval->err, BASE_E_FUNCTION, "Could not decode JSON string '%.*s'",
                           json.len > 200 ? 200 : (int)json.len, (const char *)json.data);
        base_err_set_function(eval->err, (const char *const[]){"from_json", "text"}, 2);
    }
    return cqli_eval_finish_buffer(eval, &value, rc, out);
}

static int infer_from_json(struct cqli_scope *scope, const struct cqli_factory *factory,
                           const struct cql_term *call, const struct cqli_receiver *to,
                           const struct model_type **types, const struct model_type **result)
{
    (void)factory, (void)call;
    if (!to)
        return base_err_set(scope->prepare->err, BASE_E_INVALID,
                            "%s() cannot be used in the selection clause of a SELECT statement",
                            factory->function.name);
    types[0] = model_type_scalar(MODEL_TYPE_TEXT);
    *result = to->type;
    return BASE_OK;
}

static const struct cqli_factory factories[] = {
    /** `to_json(x)`: Returns x as JSON text. A null, NaN or an infinity becomes `null`. */
    {{"to_json", CQLI_FN_ACCEPTS_NULLS | CQLI_FN_LEGACY_NAME, .run = run_to_json},
     "any",
     1,
     1,
     infer_to_json},
    /** `from_json(text)`: Returns a value of the type that the context expects. It is not allowed
     * in a select list. */
    {{"from_json", CQLI_FN_TYPE_FROM_RECEIVER | CQLI_FN_LEGACY_NAME, .run = run_from_json},
     "text",
     1,
     1,
     infer_from_json},
    /** `token(column…)`: Returns the Murmur3 token of a partition key. */
    {{"token", .run = run_token}, "partition key", 0, UINT32_MAX, infer_token},
};
const struct cqli_factories cqli_factories_basic = {factories, BASE_COUNT(factories)};
