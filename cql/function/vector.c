/* Vector similarity functions: similarity_cosine, similarity_euclidean and similarity_dot_product.
 * They score two float vectors as Lucene does, where 1 means identical and 0 means opposite. */
#include "base/arena.h"
#include "cql/core/message.h"
#include "cql/function/function.h"

#include "model/row/nearest.h"
#include "model/type/arith.h"

#include <math.h>

static double convert_to_score(enum model_metric metric, double distance)
{
    if (metric == MODEL_METRIC_EUCLIDEAN)
        return 1 / (1 + distance * distance);
    return metric == MODEL_METRIC_COSINE ? 1 - distance / 2 : (1 - distance) / 2;
}

static bool is_finite(uint32_t dimensions, struct base_slice vector)
{
    return model_nearest_check(MODEL_METRIC_EUCLIDEAN, dimensions, vector, NULL) == BASE_OK;
}

/* A column without an index may hold vectors that are not finite. Their score is NaN. */
static int run(const struct cqli_expr *call, const struct cql_value *args, struct cqli_eval *eval,
               struct cql_value *out)
{
    const enum model_metric metric = (enum model_metric)call->function->op;
    const uint32_t dimensions = call->items[0]->type->dimension;
    const struct base_slice a = args[0].bytes, b = args[1].bytes;
    struct model_nearest nearest;
    double distance, score = NAN;
    if (a.len != dimensions * sizeof(float) || b.len != a.len)
        return base_err_set(eval->err, BASE_E_CORRUPT, "malformed vector value");

    const int rc = model_nearest_init(&nearest, metric, dimensions, b, eval->arena, NULL);
    if (rc == BASE_E_NOMEM)
        return cqli_eval_no_memory(eval);
    if (rc == BASE_OK && model_nearest_measure(&nearest, a, &distance))
        score = convert_to_score(metric, distance);
    else if (is_finite(dimensions, a) && is_finite(dimensions, b))
        return base_err_set(eval->err, BASE_E_INVALID,
                            "Function system.%s doesn't support all-zero vectors.",
                            call->function->name);

    struct base_buf buf;
    cqli_eval_begin_buffer(eval, &buf);
    return cqli_eval_finish_buffer(eval, &buf, model_float_put((float)score, &buf), out);
}

/* Returns the type vector<float, dimension>, allocated in the arena, or NULL on failure. */
static const struct model_type *new_float_vector_type(struct base_arena *arena, uint32_t dimension)
{
    const struct model_type *element = model_type_scalar(MODEL_TYPE_FLOAT);
    const struct model_type *list =
        cqli_make_collection_type(arena, MODEL_TYPE_VECTOR, &element, 1);
    struct model_type *vector = list ? base_arena_alloc(arena, sizeof *vector) : NULL;
    if (!vector)
        return NULL;
    *vector = *list;
    vector->dimension = dimension;
    return vector;
}

/* Checks that argument `i` is a float vector. For a list literal, sets *type from its length. *type
 * stays NULL for a bind marker or null, which takes the other argument's type. */
static int check_vector_argument(struct cqli_scope *scope, const struct cqli_factory *factory,
                                 const struct cql_term *arg, uint32_t i,
                                 const struct model_type **type)
{
    char text[CQLI_TERM_TEXT_SIZE], name[CQLI_TYPE_TEXT_SIZE];

    if (arg->kind == CQL_TERM_LIST) {
        enum cqli_match match;
        if (!(*type = new_float_vector_type(scope->prepare->arena, arg->item_count)))
            return cqli_prepare_no_memory(scope->prepare);
        BASE_TRY(cqli_term_match(scope, arg, *type, &match));
        if (match == CQLI_MATCH_NONE || arg->item_count == 0)
            return base_err_set(
                scope->prepare->err, BASE_E_INVALID,
                "Type error: %s cannot be passed as argument %u of function system.%s of type %s",
                cqli_format_term(arg, text), i, factory->function.name,
                cqli_format_type(*type, name));
        return BASE_OK;
    }

    if (!*type || model_type_get_float_dimensions(*type))
        return BASE_OK;
    return base_err_set(
        scope->prepare->err, BASE_E_INVALID,
        "Function system.%s requires a float vector argument, but found argument %s of type %s",
        factory->function.name, cqli_format_term(arg, text), cqli_format_type(*type, name));
}

static int infer(struct cqli_scope *scope, const struct cqli_factory *factory,
                 const struct cql_term *call, const struct cqli_receiver *to,
                 const struct model_type **types, const struct model_type **result)
{
    const struct cql_term *arg = call->items;
    (void)to;
    for (uint32_t i = 0; i < 2; i++, arg = arg->next)
        BASE_TRY(check_vector_argument(scope, factory, arg, i, &types[i]));
    if (!types[0] && !types[1])
        return cqli_factory_untyped_error(scope, factory, call);
    types[0] = types[0] ? types[0] : types[1];
    types[1] = types[1] ? types[1] : types[0];
    if (types[0]->dimension != types[1]->dimension)
        return base_err_set(scope->prepare->err, BASE_E_INVALID,
                            "All arguments must have the same vector dimensions");
    *result = model_type_scalar(MODEL_TYPE_FLOAT);
    return BASE_OK;
}

#define FACTORY(name, op)                                                                          \
    {                                                                                              \
        {name, 0, run, MODEL_TYPE_FLOAT, 2, {0}, op}, "vector<float, n>, vector<float, n>", 2, 2,  \
            infer                                                                                  \
    }
static const struct cqli_factory factories[] = {
    /** `similarity_cosine(v, w)`, `similarity_euclidean(v, w)`, `similarity_dot_product(v, w)`:
     * Returns the similarity of two float vectors, as an index scores it. */
    FACTORY("similarity_cosine", MODEL_METRIC_COSINE),
    FACTORY("similarity_euclidean", MODEL_METRIC_EUCLIDEAN),
    FACTORY("similarity_dot_product", MODEL_METRIC_DOT_PRODUCT),
};
const struct cqli_factories cqli_factories_vector = {factories, BASE_COUNT(factories)};
