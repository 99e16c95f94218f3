/* Collection functions: map_keys, map_values, collection_count, collection_min, collection_max,
 * collection_sum and collection_avg. */
#include "cql/core/message.h"
#include "cql/function/aggregate.h"
#include "cql/function/function.h"

enum { KEYS, VALUES, COUNT, MIN, MAX, SUM, AVG };

/* Evaluation. */

/* Implements map_keys and map_values. The map's key order is already that of the resulting set. */
static int run_keys_or_values(const struct cqli_expr *call, const struct cql_value *args,
                              struct cqli_eval *eval, struct cql_value *out)
{
    const struct model_type *type = call->items[0]->type;
    struct model_elements it;
    struct base_buf buf;
    if (!model_elements_begin(&it, type, args[0].bytes))
        return cqli_eval_corrupt(eval, type);

    cqli_eval_begin_buffer(eval, &buf);
    int rc = base_buf_put(&buf, args[0].bytes.data, 4);
    while (rc == BASE_OK && it.left) {
        struct base_slice entry[2];
        bool is_null[2];
        if (!model_elements_next(&it, &entry[0], &is_null[0]) ||
            !model_elements_next(&it, &entry[1], &is_null[1]) || is_null[0] || is_null[1]) {
            rc = cqli_eval_corrupt(eval, type);
            break;
        }

        rc = model_element_put(call->type, call->type->params[0],
                               entry[call->function->op == VALUES], false, &buf);
    }
    return cqli_eval_finish_buffer(eval, &buf, rc, out);
}

/* Implements collection_count. A serialized collection starts with its 4-byte element count. */
static int run_count(const struct cqli_expr *call, const struct cql_value *args,
                     struct cqli_eval *eval, struct cql_value *out)
{
    if (args[0].bytes.len < 4)
        return cqli_eval_corrupt(eval, call->items[0]->type);
    return cqli_eval_copy(eval, args[0].bytes.data, 4, out);
}

static int run_aggregate(const struct cqli_expr *call, const struct cql_value *args,
                         struct cqli_eval *eval, struct cql_value *out)
{
    static const enum cqli_aggregate ops[] = {
        [MIN] = CQLI_MIN, [MAX] = CQLI_MAX, [SUM] = CQLI_SUM, [AVG] = CQLI_AVG};
    const struct model_type *type = call->items[0]->type;
    struct cqli_accumulator a;
    struct model_elements it;

    cqli_accumulator_init(&a, eval->arena, ops[call->function->op], type->params[0]);
    if (!model_elements_begin(&it, type, args[0].bytes))
        return cqli_eval_corrupt(eval, type);

    while (it.left) {
        struct base_slice element;
        bool is_null;
        if (!model_elements_next(&it, &element, &is_null))
            return cqli_eval_corrupt(eval, type);
        if (!is_null)
            BASE_TRY(cqli_accumulator_add(&a, element, eval->err));
    }
    return cqli_accumulator_result(&a, eval, out);
}

/* Type inference. */

static bool accepts_type(int op, const struct model_type *type)
{
    switch (op) {
    case KEYS:
    case VALUES:
        return type->kind == MODEL_TYPE_MAP;
    case COUNT:
        return model_type_is_collection(type);
    default:
        return (type->kind == MODEL_TYPE_LIST || type->kind == MODEL_TYPE_SET) &&
               (op < SUM || model_type_is_number(type->params[0]));
    }
}

static const char *expected_type_name(int op)
{
    return op <= VALUES  ? "map"
           : op == COUNT ? "collection"
           : op < SUM    ? "set or list"
                         : "numeric set/list";
}

static int infer(struct cqli_scope *scope, const struct cqli_factory *factory,
                 const struct cql_term *call, const struct cqli_receiver *to,
                 const struct model_type **types, const struct model_type **result)
{
    const int op = factory->function.op;
    char text[CQLI_TERM_TEXT_SIZE], type[CQLI_TYPE_TEXT_SIZE];
    (void)to;

    if (!types[0])
        return cqli_factory_untyped_error(scope, factory, call);
    if (!accepts_type(op, types[0]))
        return base_err_set(
            scope->prepare->err, BASE_E_INVALID,
            "Function system.%s requires a %s argument, but found argument %s of type %s",
            factory->function.name, expected_type_name(op), cqli_format_term(call->items, text),
            cqli_format_type(types[0], type));

    if (op == COUNT)
        *result = model_type_scalar(MODEL_TYPE_INT);
    else if (op <= VALUES)
        *result = cqli_make_collection_type(scope->prepare->arena,
                                            op == KEYS ? MODEL_TYPE_SET : MODEL_TYPE_LIST,
                                            &types[0]->params[op == VALUES], 1);
    else
        *result = types[0]->params[0];
    return *result ? BASE_OK : cqli_prepare_no_memory(scope->prepare);
}

#define FACTORY(name, run, op, parameter_text)                                                     \
    {                                                                                              \
        {name, 0, run, MODEL_TYPE_INT, 1, {0}, op}, parameter_text, 1, 1, infer                    \
    }
static const struct cqli_factory factories[] = {
    /** `map_keys(map)`, `map_values(map)`: Returns the keys as a set, or the values as a list. */
    FACTORY("map_keys", run_keys_or_values, KEYS, "map"),
    FACTORY("map_values", run_keys_or_values, VALUES, "map"),
    /** `collection_count(c)`: Returns the number of elements. */
    FACTORY("collection_count", run_count, COUNT, "collection"),
    /** `collection_min(c)`, `collection_max(c)`, `collection_sum(c)`, `collection_avg(c)`:
     * Aggregates the elements of a list or set, in the element type. */
    FACTORY("collection_min", run_aggregate, MIN, "numeric_set_or_list"),
    FACTORY("collection_max", run_aggregate, MAX, "numeric_set_or_list"),
    FACTORY("collection_sum", run_aggregate, SUM, "numeric_set_or_list"),
    FACTORY("collection_avg", run_aggregate, AVG, "numeric_set_or_list"),
};
const struct cqli_factories cqli_factories_collection = {factories, BASE_COUNT(factories)};
