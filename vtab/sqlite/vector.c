/* The SQL functions of vectors (vector.h). They do not take sqlite-vec's names, so that both
 * extensions can be loaded into one connection in either order. */
#include "vtab/sqlite/vector.h"

#include "base/arena.h"
#include "model/row/nearest.h"
#include "vtab/sqlite/value.h"

SQLITE_EXTENSION_INIT3

struct function {
    const char *name;
    enum model_metric metric; /* NONE for a conversion, which has one argument instead of two */
    enum model_sql_kind result;
};

int vtabi_vector_to_blob(struct base_slice value, struct base_buf *scratch,
                         struct model_sql_value *out, struct base_err *err)
{
    base_buf_reset(scratch);
    if (base_buf_put_slice(scratch, value) != BASE_OK)
        return base_err_no_memory(err, NULL);
    for (size_t at = 0; at + sizeof(float) <= value.len; at += sizeof(float))
        base_put_le32(scratch->data + at, base_get_be32(value.data + at));
    *out = (struct model_sql_value){.kind = MODEL_SQL_BLOB, .bytes = base_buf_view(scratch)};
    return BASE_OK;
}

/* Returns the number of dimensions that the value has if it is a vector, and at least 1. */
static uint32_t count_dimensions(const struct model_sql_value *in)
{
    uint32_t count = 1;
    if (in->kind == MODEL_SQL_BLOB)
        return in->bytes.len < sizeof(float) ? 1 : (uint32_t)(in->bytes.len / sizeof(float));
    if (in->kind == MODEL_SQL_TEXT || in->kind == MODEL_SQL_JSON)
        for (size_t i = 0; i < in->bytes.len; i++)
            count += in->bytes.data[i] == ',';
    return count;
}

/* Computes the function of `args`, which are not NULL. *out is allocated in `arena`. */
static int evaluate(const struct function *function, const struct model_sql_value *args,
                    struct base_arena *arena, struct model_sql_value *out, struct base_err *err)
{
    const struct model_type *element = model_type_scalar(MODEL_TYPE_FLOAT);
    const struct model_type type = {.kind = MODEL_TYPE_VECTOR,
                                    .frozen = true,
                                    .params = &element,
                                    .param_count = 1,
                                    .dimension = count_dimensions(&args[0])};

    struct base_buf first, second;
    struct model_nearest nearest;
    base_buf_init_in_arena(&first, arena, VTABI_BUF_MAX);
    base_buf_init_in_arena(&second, arena, VTABI_BUF_MAX);

    BASE_TRY(model_value_from_sql(&type, &args[0], &first, err));
    if (function->result == MODEL_SQL_BLOB)
        return vtabi_vector_to_blob(base_buf_view(&first), &second, out, err);
    if (function->result == MODEL_SQL_JSON)
        return model_value_to_sql(&type, base_buf_view(&first), out, &second, err);

    BASE_TRY(model_value_from_sql(&type, &args[1], &second, err));
    BASE_TRY(model_nearest_init(&nearest, function->metric, type.dimension, base_buf_view(&second),
                                arena, err));
    out->kind = MODEL_SQL_REAL;
    return model_nearest_measure(&nearest, base_buf_view(&first), &out->real)
               ? BASE_OK
               : model_nearest_check(function->metric, type.dimension, base_buf_view(&first), err);
}

static void call_function(sqlite3_context *context, int argc, sqlite3_value **argv)
{
    const struct function *function = sqlite3_user_data(context);
    struct model_sql_value args[2] = {0}, result = {0};
    BASE_AUTO_ARENA(arena);
    struct base_err err;

    for (int i = 0; i < argc; i++) {
        vtabi_value_get(argv[i], &args[i]);
        if (args[i].kind == MODEL_SQL_NULL)
            return;
    }

    base_err_clear(&err);
    const int rc = evaluate(function, args, &arena, &result, &err);
    if (result.kind == MODEL_SQL_JSON)
        result.kind = MODEL_SQL_TEXT; /* an index on an expression would not keep a subtype */

    if (rc == BASE_OK)
        vtabi_set_result(context, &result);
    else
        vtabi_fail_function(context, base_err_wrap(&err, rc, "%s", function->name), &err);
}

int vtabi_vector_functions_register(sqlite3 *db)
{
    static const struct function functions[] = {
        /** `ringlet_distance_cosine(a, b)`, `ringlet_distance_l2(a, b)`, `ringlet_distance_dot(a,
         * b)`: Returns the distance between two vectors. */
        {"ringlet_distance_cosine", MODEL_METRIC_COSINE, MODEL_SQL_REAL},
        {"ringlet_distance_dot", MODEL_METRIC_DOT_PRODUCT, MODEL_SQL_REAL},
        {"ringlet_distance_l2", MODEL_METRIC_EUCLIDEAN, MODEL_SQL_REAL},
        /** `ringlet_vector_blob(v)`, `ringlet_vector_json(v)`: Converts a vector to a BLOB or to
         * JSON. */
        {"ringlet_vector_blob", MODEL_METRIC_NONE, MODEL_SQL_BLOB},
        {"ringlet_vector_json", MODEL_METRIC_NONE, MODEL_SQL_JSON},
    };
    for (const struct function *f = functions; f < functions + BASE_COUNT(functions); f++)
        BASE_TRY(sqlite3_create_function(db, f->name, f->metric ? 2 : 1,
                                         SQLITE_UTF8 | SQLITE_DETERMINISTIC | SQLITE_INNOCUOUS,
                                         (void *)(uintptr_t)f, call_function, NULL, NULL));
    return SQLITE_OK;
}
