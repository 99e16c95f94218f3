/* Data masking functions: mask_null, mask_default, mask_replace, mask_inner, mask_outer and
 * mask_hash. */
#include "cql/function/mask.h"
#include "base/checksum.h"
#include "cql/core/message.h"
#include "cql/function/function.h"

enum { INNER, OUTER };

/* mask_null and mask_replace. */

static int run_null(const struct cqli_expr *call, const struct cql_value *args,
                    struct cqli_eval *eval, struct cql_value *out)
{
    (void)call, (void)args, (void)eval, (void)out;
    return BASE_OK;
}

static int run_replace(const struct cqli_expr *call, const struct cql_value *args,
                       struct cqli_eval *eval, struct cql_value *out)
{
    (void)call, (void)eval;
    *out = args[1];
    return BASE_OK;
}

/* mask_default. */

/* Appends the fixed value that mask_default returns for `type`. Tuples, UDTs and vectors are masked
 * element by element. */
static int put_default(const struct model_type *type, struct base_buf *out)
{
    static const uint8_t zeros[16];
    const struct model_type_traits *traits = model_type_traits[type->kind];
    if (traits->default_mask.data)
        return base_buf_put_slice(out, traits->default_mask);
    if (traits->size)
        return base_buf_put(out, zeros, traits->size);
    if (model_type_is_collection(type))
        return base_buf_put(out, zeros, 4); /* an element count of zero */

    const bool vector = type->kind == MODEL_TYPE_VECTOR;
    const uint32_t count = vector ? type->dimension : type->param_count;
    int rc = BASE_OK;
    for (uint32_t i = 0; rc == BASE_OK && i < count; i++) {
        const struct model_type *inner = type->params[vector ? 0 : i];
        struct base_buf element;
        base_buf_init(&element, out->len_max);
        rc = put_default(inner, &element);
        if (rc == BASE_OK)
            rc = model_element_put(type, inner, base_buf_view(&element), false, out);
        base_buf_fini(&element);
    }
    return rc;
}

static int run_default(const struct cqli_expr *call, const struct cql_value *args,
                       struct cqli_eval *eval, struct cql_value *out)
{
    struct base_buf buf;
    (void)args;
    cqli_eval_begin_buffer(eval, &buf);
    return cqli_eval_finish_buffer(eval, &buf, put_default(call->type, &buf), out);
}

/* mask_inner and mask_outer. */

static size_t utf8_char_len(const uint8_t *p, const uint8_t *end)
{
    size_t n = 1;
    while (p + n < end && (p[n] & 0xC0) == 0x80)
        n++;
    return n;
}

static int64_t int_or_zero(const struct cql_value *value)
{
    return value->state == CQL_VALUE_SET && value->bytes.len == 4
               ? (int32_t)base_get_be32(value->bytes.data)
               : 0;
}

/* Implements mask_inner and mask_outer. The second and third arguments count the characters at the
 * start and end of the text. mask_inner replaces the characters between those with the padding, and
 * mask_outer replaces those at the ends. */
static int run_partial(const struct cqli_expr *call, const struct cql_value *args,
                       struct cqli_eval *eval, struct cql_value *out)
{
    struct base_slice text = args[0].bytes, padding = BASE_SLICE_LIT("*");
    struct base_buf buf;
    if (args[0].state != CQL_VALUE_SET)
        return BASE_OK;

    if (call->item_count > 3 && args[3].state == CQL_VALUE_SET)
        padding = args[3].bytes;
    if (base_utf8_count(padding) != 1)
        return base_err_set(eval->err, BASE_E_INVALID,
                            "The padding argument for function system.%s should be "
                            "single-character, but '%.*s' has %lld characters.",
                            call->function->name, padding.len > 100 ? 100 : (int)padding.len,
                            (const char *)padding.data, (long long)base_utf8_count(padding));

    const int64_t begin = int_or_zero(&args[1]),
                  end = (int64_t)base_utf8_count(text) - 1 - int_or_zero(&args[2]);
    cqli_eval_begin_buffer(eval, &buf);
    int rc = BASE_OK;
    int64_t at = 0;
    for (size_t i = 0, n; rc == BASE_OK && i < text.len; i += n, at++) {
        const bool inside = at >= begin && at <= end;
        n = utf8_char_len(text.data + i, text.data + text.len);
        rc = inside == (call->function->op == INNER) ? base_buf_put_slice(&buf, padding)
                                                     : base_buf_put(&buf, text.data + i, n);
    }
    return cqli_eval_finish_buffer(eval, &buf, rc, out);
}

/* mask_hash. */

static int run_hash(const struct cqli_expr *call, const struct cql_value *args,
                    struct cqli_eval *eval, struct cql_value *out)
{
    struct base_slice name = BASE_SLICE_LIT("SHA-256");
    uint8_t hash[BASE_DIGEST_NAMED_LEN_MAX];
    if (call->item_count > 1 && args[1].state == CQL_VALUE_SET)
        name = args[1].bytes;
    size_t size = base_digest_named(name, args[0].bytes, hash);
    if (size == 0)
        return base_err_set(eval->err, BASE_E_INVALID, "Hash algorithm not found: %.*s",
                            name.len > 100 ? 100 : (int)name.len, (const char *)name.data);
    return args[0].state == CQL_VALUE_SET ? cqli_eval_copy(eval, hash, size, out) : BASE_OK;
}

/* Type inference. */

static int infer(struct cqli_scope *scope, const struct cqli_factory *factory,
                 const struct cql_term *call, const struct cqli_receiver *to,
                 const struct model_type **types, const struct model_type **result)
{
    cqli_function_run_fn *const run = factory->function.run;
    char text[CQLI_TERM_TEXT_SIZE], type[CQLI_TYPE_TEXT_SIZE];

    if (!types[0] && run == run_partial)
        types[0] = model_type_scalar(MODEL_TYPE_TEXT);
    if (!types[0] && to && run == run_replace)
        types[0] = to->type;
    if (!types[0])
        return cqli_factory_untyped_error(scope, factory, call);

    *result = run == run_hash ? model_type_scalar(MODEL_TYPE_BLOB) : types[0];
    if (run == run_replace)
        types[1] = types[0];
    else if (run == run_hash)
        types[1] = call->item_count > 1 ? model_type_scalar(MODEL_TYPE_TEXT) : NULL;
    else if (run == run_partial) {
        if (!model_type_is_textual(types[0]))
            return base_err_set(scope->prepare->err, BASE_E_INVALID,
                                "Function system.%s requires an argument of type "
                                "[text|varchar|ascii], but found argument %s of type %s",
                                factory->function.name, cqli_format_term(call->items, text),
                                cqli_format_type(types[0], type));
        types[1] = types[2] = model_type_scalar(MODEL_TYPE_INT);
        if (call->item_count > 3)
            types[3] = model_type_scalar(types[0]->kind); /* the padding must fit the result type */
    }
    return BASE_OK;
}

#define FACTORY(name, run, op, parameter_text, min, max)                                           \
    {                                                                                              \
        {name, CQLI_FN_ACCEPTS_NULLS, run, MODEL_TYPE_INT, max, {0}, op}, parameter_text, min,     \
            max, infer                                                                             \
    }
static const struct cqli_factory factories[] = {
    /** `mask_null(x)`, `mask_default(x)`, `mask_replace(x, y)`: Returns null, a fixed value of x's
     * type, or y, even if x is null. */
    FACTORY("mask_null", run_null, 0, "any", 1, 1),
    FACTORY("mask_default", run_default, 0, "any", 1, 1),
    FACTORY("mask_replace", run_replace, 0, "any, same", 2, 2),
    /** `mask_hash(x [, algorithm])`: Returns a hash as a blob. The default is `'SHA-256'`; MD5,
     * SHA-1 and the other sizes of SHA-2 and SHA-3 have their Java names. */
    FACTORY("mask_hash", run_hash, 0, "any, [text]", 1, 2),
    /** `mask_inner(text, begin, end [, padding])`, `mask_outer(…)`: Replaces with asterisks all but
     * the first `begin` and last `end` characters, or only those. */
    FACTORY("mask_inner", run_partial, INNER, "[text|varchar|ascii], int, int, [text]", 3, 4),
    FACTORY("mask_outer", run_partial, OUTER, "[text|varchar|ascii], int, int, [text]", 3, 4),
};
const struct cqli_factories cqli_factories_mask = {factories, BASE_COUNT(factories)};

/* Masks of columns. */

static const struct cqli_function *find_function(struct base_slice name)
{
    for (size_t i = 0; i < BASE_COUNT(factories); i++)
        if (base_slice_equal(name, base_slice_str(factories[i].function.name)))
            return &factories[i].function;
    return NULL;
}

int cqli_mask_apply(const struct model_column *column, struct cqli_eval *eval,
                    struct cql_value *value)
{
    struct model_mask mask;
    struct cql_value args[CQLI_FUNCTION_ARGS_MAX] = {*value};
    *value = (struct cql_value){.state = CQL_VALUE_NULL};
    if (!model_mask_decode(column, &mask))
        return base_err_set(eval->err, BASE_E_INVALID,
                            "The masking function of column %.*s must return the column's type; "
                            "mask_hash can mask only a blob",
                            BASE_SLICE_ARG(column->name));
    for (size_t i = 0; i < mask.count; i++)
        args[i + 1] = (struct cql_value){mask.arguments[i].is_null ? CQL_VALUE_NULL : CQL_VALUE_SET,
                                         mask.arguments[i].value};
    const struct cqli_expr call = {.type = column->type,
                                   .function = find_function(mask.function),
                                   .item_count = (uint32_t)mask.count + 1};
    return call.function->run(&call, args, eval, value);
}

/* Prepares `call` as a selector, with the column as its first argument. */
static int prepare_call(struct cqli_prepare p, struct base_slice keyspace, struct cql_term call,
                        const struct model_column *column, const struct cqli_expr **out)
{
    const struct model_table table = {.keyspace = keyspace, .columns = column, .column_count = 1};
    struct cql_term first = {.kind = CQL_TERM_COLUMN, .text = column->name, .next = call.items};
    call.items = &first;
    call.item_count++;
    p.table = &table;
    p.calls = &cqli_native_calls;
    return cqli_expr_prepare_selector(&p, &call, out);
}

int cqli_mask_prepare(const struct cqli_prepare *p, struct base_slice keyspace,
                      const struct cql_term *call, struct model_column *column)
{
    struct model_mask mask = {.function = call->name.name, .count = call->item_count};
    const struct cqli_expr *expr = NULL;
    bool is_valid = find_function(mask.function) && !p->statement->bind_count;

    if (is_valid)
        BASE_TRY(prepare_call(*p, keyspace, *call, column, &expr));
    for (size_t i = 0; is_valid && i < mask.count; i++) {
        const struct cqli_expr *argument = expr->items[i + 1];
        is_valid = argument->is_constant;
        mask.arguments[i].value = argument->value.bytes;
        mask.arguments[i].is_null = argument->value.state != CQL_VALUE_SET;
    }

    if (!is_valid)
        return base_err_set(p->err, BASE_E_INVALID,
                            "Invalid mask for column %.*s: call mask_default, mask_null, "
                            "mask_replace, mask_inner, mask_outer or mask_hash with constants",
                            BASE_SLICE_ARG(column->name));

    struct base_buf encoded;
    base_buf_init_in_arena(&encoded, p->arena, SIZE_MAX / 4);
    BASE_TRY(base_err_explain(p->err, model_mask_encode(&mask, &encoded), "encode the mask"));
    column->mask = base_buf_view(&encoded);

    /* A trial finds a bad padding or algorithm, which would otherwise make every read fail. */
    struct cqli_eval eval = {.arena = p->arena, .err = p->err};
    return cqli_mask_apply(column, &eval, &(struct cql_value){CQL_VALUE_SET, BASE_SLICE_LIT("")});
}
