/* CAST(x AS type).
 *
 * A number can be cast to any other numeric type (narrowing as in Java), to text and to ascii.
 * Temporal types can be cast to timestamp or date (except time) and to text. uuid, inet, boolean
 * and ascii can be cast to text. A cast to the same type is a no-op. */
/** `cast(x AS type)`: Converts between numbers, between times, or to text. Narrowed integers keep
 * their low bits, floats saturate, and NaN becomes 0. A float becomes the decimal that it prints
 * as. A cast from decimal to varint keeps all whole digits, whereas Cassandra keeps 64 bits. */
#include "cql/function/function.h"

#include "cql/core/message.h"
#include "model/type/arith.h"

/* Returns true for timestamp and date. */
static bool is_timestamp_or_date(enum model_type_kind kind)
{
    return kind == MODEL_TYPE_TIMESTAMP || kind == MODEL_TYPE_DATE;
}

static bool can_cast(const struct model_type *from, const struct model_type *to)
{
    if (model_type_is_textual(from))
        return from->kind == MODEL_TYPE_ASCII && to->kind == MODEL_TYPE_TEXT;
    if (model_type_is_textual(to))
        return model_type_is_scalar(from) && from->kind != MODEL_TYPE_BLOB &&
               from->kind != MODEL_TYPE_DURATION;
    if (model_type_is_number(from))
        return model_type_is_number(to) && to->kind != MODEL_TYPE_COUNTER;
    return is_timestamp_or_date(to->kind) &&
           (is_timestamp_or_date(from->kind) || from->kind == MODEL_TYPE_TIMEUUID);
}

static int cast_to_text(const struct model_type *from, struct base_slice value,
                        struct cqli_eval *eval, struct base_buf *out)
{
    if (from->kind == MODEL_TYPE_DOUBLE)
        return model_double_java_text(cqli_number_to_double(from, value), out);
    if (from->kind == MODEL_TYPE_FLOAT)
        return model_float_java_text(cqli_number_to_float(from, value), out);
    return model_value_to_text(from, value, out, eval->err);
}

/* Appends the low bits of a decimal's integer part. */
static int put_decimal_bits(struct base_slice value, enum model_type_kind to, struct base_buf *out)
{
    BASE_AUTO_BUF(integer, CQLI_VALUE_LEN_MAX);
    int rc = model_decimal_to_varint(value, &integer);
    if (rc == BASE_OK)
        rc = cqli_number_put_i64(to, model_varint_to_i64(base_buf_view(&integer)), out);
    else if (rc == BASE_E_LIMIT) /* a huge power of ten has zeros in all its low bits */
        rc = cqli_number_put_i64(to, 0, out);
    return rc;
}

static int cast_to_number(const struct model_type *from, enum model_type_kind to,
                          struct base_slice value, struct base_buf *out)
{
    const bool floating = from->kind == MODEL_TYPE_DOUBLE || from->kind == MODEL_TYPE_FLOAT;
    const bool exact = from->kind == MODEL_TYPE_VARINT || from->kind == MODEL_TYPE_DECIMAL;

    switch (to) {
    case MODEL_TYPE_VARINT:
        return cqli_number_to_varint(from, value, out);
    case MODEL_TYPE_DECIMAL:
        return cqli_number_to_decimal(from, value, out);
    case MODEL_TYPE_DOUBLE:
        return exact ? cqli_number_from_exact(from, value, to, out)
                     : model_double_put(cqli_number_to_double(from, value), out);
    case MODEL_TYPE_FLOAT:
        return exact ? cqli_number_from_exact(from, value, to, out)
                     : model_float_put(cqli_number_to_float(from, value), out);
    default:
        break;
    }

    if (from->kind == MODEL_TYPE_DECIMAL)
        return put_decimal_bits(value, to, out);
    int64_t v = cqli_number_to_i64(from, value);
    if (floating && to != MODEL_TYPE_BIGINT) /* narrow through int, as Java does */
        v = cqli_number_saturate(cqli_number_to_double(from, value), INT32_MIN, INT32_MAX);
    return cqli_number_put_i64(to, v, out);
}

static int run_cast(const struct cqli_expr *call, const struct cql_value *args,
                    struct cqli_eval *eval, struct cql_value *out)
{
    const struct model_type *from = call->items[0]->type;
    const enum model_type_kind to = call->type->kind;
    char a[CQLI_TYPE_TEXT_SIZE], b[CQLI_TYPE_TEXT_SIZE];
    struct base_buf buf;
    if (is_timestamp_or_date(to))
        return cqli_time_convert(call, args, eval, out);

    cqli_eval_begin_buffer(eval, &buf);
    int rc = model_type_is_textual(call->type) ? cast_to_text(from, args[0].bytes, eval, &buf)
                                               : cast_to_number(from, to, args[0].bytes, &buf);

    if (rc == BASE_E_INVALID && model_type_is_number(from))
        rc = cqli_function_failed(eval->err,
                                  (const char *const[]){"cast", cqli_format_type(from, a),
                                                        cqli_format_type(call->type, b)},
                                  3,
                                  "execution of 'cast %s as %s' failed: the value cannot be "
                                  "represented in the target type",
                                  a, b);
    return cqli_eval_finish_buffer(eval, &buf, rc, out);
}

static const struct cqli_function cast = {"cast", 0, run_cast, MODEL_TYPE_INT, 1, {0}, 0};

int cqli_cast_prepare(struct cqli_scope *scope, const struct cql_term *term,
                      const struct cqli_expr **out)
{
    const struct model_type *to, *from = cqli_literal_preferred_type(term->items);
    char text[CQLI_TERM_TEXT_SIZE], type[CQLI_TYPE_TEXT_SIZE];

    int rc = cqli_parse_type_name(scope, term->text, &to);
    if (rc == BASE_E_INVALID || (rc == BASE_OK && !model_type_is_scalar(to)))
        /* Cassandra's grammar allows only native types */
        return base_err_set(scope->prepare->err, BASE_E_SYNTAX,
                            "CAST requires a native target type, got %.*s",
                            BASE_SLICE_ARG(term->text));
    BASE_TRY(rc);

    if (!from)
        BASE_TRY(cqli_term_type(scope, term->items, &from));
    if (!from)
        return base_err_set(scope->prepare->err, BASE_E_INVALID,
                            "Ambiguous call to function system.cast_as_%s: use type hint to "
                            "disambiguate, example '(int) ?'",
                            cqli_format_type(to, type));

    if (cqli_type_same(from, to)) {
        const struct cqli_receiver same = {BASE_SLICE_LIT("[selection]"), to};
        return cqli_term_prepare(scope, term->items, &same, out);
    }
    if (!can_cast(from, to))
        return base_err_set(scope->prepare->err, BASE_E_INVALID, "%s cannot be cast to %s",
                            cqli_format_term(term->items, text), cqli_format_type(to, type));
    return cqli_call_make(scope, &cast, to, &from, term->items, 1, out);
}
