/* Vector similarity functions: similarity_cosine, similarity_euclidean and similarity_dot_product.
 * They score two float vectors as Lucene does, where 1 means identical and 0 means opposite. */
#include "base/arena.h"
#include "cql/core/message.h"
#include "cql/function/function.h"

#include "model/type/arith.h"

#include <math.h>

enum { COSINE, EUCLIDEAN, DOT_PRODUCT };

static int run(const struct cqli_expr *call, const struct cql_value *args, struct cqli_eval *eval,
               struct cql_value *out)
{
    const size_t dimension = call->items[0]->type->dimension;
    double dot = 0, a_square = 0, b_square = 0, distance = 0, score;
    if (args[0].bytes.len != dimension * 4 || args[1].bytes.len != dimension * 4)
        return base_err_set(eval->err, BASE_E_CORRUPT, "malformed vector value");
    for (size_t i = 0; i < dimension; i++) {
        double a = model_float_get(base_slice(args[0].bytes.data + 4 * i, 4));
        double b = model_float_get(base_slice(args[1].bytes.data + 4 * i, 4));
        dot += a * b;
        a_square += a * a;
        b_square += b * b;
        distance += (a - b) * (a - b);
    }
    if (call->function->op == COSINE && (a_square == 0 || b_square == 0))
        return base_err_set(eval->err, BASE_E_INVALID,
                            "Function system.%s doesn't support all-zero vectors.",
                            call->function->name);
    switch (call->function->op) {
    case COSINE:
        score = (1 + dot / sqrt(a_square * b_square)) / 2;
        break;
    case EUCLIDEAN:
        score = 1 / (1 + distance);
        break;
    default:
        score = (1 + dot) / 2;
        break;
    }
    struct base_buf buf;
    base_buf_init(&buf, 4);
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
        if (!(*type = new_float_vector_type(scope->p->arena, arg->item_count)))
            return cqli_prepare_no_memory(scope->p);
        BASE_TRY(cqli_term_match(scope, arg, *type, &match));
        if (match == CQLI_MATCH_NONE || arg->item_count == 0)
            return base_err_set(
                scope->p->err, BASE_E_INVALID,
                "Type error: %s cannot be passed as argument %u of function system.%s of type %s",
                cqli_format_term(arg, text), i, factory->function.name,
                cqli_format_type(*type, name));
        return BASE_OK;
    }
    if (!*type ||
        ((*type)->kind == MODEL_TYPE_VECTOR && (*type)->params[0]->kind == MODEL_TYPE_FLOAT))
        return BASE_OK;
    return base_err_set(
        scope->p->err, BASE_E_INVALID,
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
        return cqli_factory_untyped_error(scope, factory, call, 0);
    types[0] = types[0] ? types[0] : types[1];
    types[1] = types[1] ? types[1] : types[0];
    if (types[0]->dimension != types[1]->dimension)
        return base_err_set(scope->p->err, BASE_E_INVALID,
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
    FACTORY("similarity_cosine", COSINE),
    FACTORY("similarity_euclidean", EUCLIDEAN),
    FACTORY("similarity_dot_product", DOT_PRODUCT),
};
const struct cqli_factories cqli_factories_vector = {factories, BASE_COUNT(factories)};
