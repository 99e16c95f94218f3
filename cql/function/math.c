/* Math functions: abs, exp, log, log10 and round. Each accepts any numeric type and returns the
 * same type, computing and narrowing as Java does. */
#include "cql/function/function.h"

#include "model/type/arith.h"

#include <math.h>

enum { ABS, EXP, LOG, LOG10, ROUND };

/* Rounds halves toward positive infinity, like Java's Math.round. The caller then saturates a
 * double to the range of a long, and a float to that of an int. */
static double round_half_up(double v)
{
    double low = floor(v);
    return v - low >= 0.5 ? low + 1 : low;
}

static double apply_to_double(int op, double v)
{
    switch (op) {
    case ABS:
        return fabs(v);
    case EXP:
        return exp(v);
    case LOG:
        return log(v);
    case LOG10:
        return log10(v);
    default:
        return round_half_up(v);
    }
}

static int put_integer(const struct cqli_expr *call, int64_t v, struct base_buf *out)
{
    const enum model_type_kind kind = call->type->kind;
    const bool wide = model_type_traits[kind]->size == 8;
    switch (call->function->op) {
    case ABS:
        return cqli_number_put_i64(kind, v < 0 ? (int64_t)(0 - (uint64_t)v) : v, out);
    case ROUND:
        return cqli_number_put_i64(kind, v, out);
    default: /* compute as a double, then narrow */
        v = cqli_number_saturate(apply_to_double(call->function->op, (double)v),
                                 wide ? INT64_MIN : INT32_MIN, wide ? INT64_MAX : INT32_MAX);
        return cqli_number_put_i64(kind, v, out);
    }
}

static enum model_decimal_function decimal_function(int op)
{
    return op == EXP ? MODEL_DECIMAL_EXP : op == LOG ? MODEL_DECIMAL_LOG : MODEL_DECIMAL_LOG10;
}

static int put_decimal(int op, struct base_slice value, struct base_buf *out)
{
    switch (op) {
    case ABS:
        return model_decimal_abs(value, out);
    case ROUND:
        return model_decimal_round(value, out);
    default:
        return model_decimal_apply(decimal_function(op), value, out);
    }
}

static int put_varint(int op, struct base_slice value, struct base_buf *out)
{
    if (op == ABS)
        return model_varint_abs(value, out);
    if (op == ROUND)
        return base_buf_put_slice(out, value);
    BASE_AUTO_BUF(decimal, CQLI_VALUE_LEN_MAX);
    BASE_AUTO_BUF(result, CQLI_VALUE_LEN_MAX);
    BASE_TRY(model_decimal_from_varint(value, &decimal));
    BASE_TRY(model_decimal_apply(decimal_function(op), base_buf_view(&decimal), &result));
    return model_decimal_to_varint(base_buf_view(&result), out);
}

static int run(const struct cqli_expr *call, const struct cql_value *args, struct cqli_eval *eval,
               struct cql_value *out)
{
    const struct model_type *type = call->type;
    const int op = call->function->op;
    struct base_slice value = args[0].bytes;
    struct base_buf buf;
    cqli_eval_begin_buffer(eval, &buf);

    int rc;
    switch (type->kind) {
    case MODEL_TYPE_DECIMAL:
        rc = put_decimal(op, value, &buf);
        break;
    case MODEL_TYPE_VARINT:
        rc = put_varint(op, value, &buf);
        break;
    case MODEL_TYPE_DOUBLE: {
        double v = apply_to_double(op, cqli_number_to_double(type, value));
        rc = model_double_put(
            op == ROUND ? (double)cqli_number_saturate(v, INT64_MIN, INT64_MAX) : v, &buf);
        break;
    }
    case MODEL_TYPE_FLOAT: {
        double v = apply_to_double(op, cqli_number_to_double(type, value));
        rc = model_float_put(
            op == ROUND ? (float)cqli_number_saturate(v, INT32_MIN, INT32_MAX) : (float)v, &buf);
        break;
    }
    default:
        rc = put_integer(call, cqli_number_to_i64(type, value), &buf);
        break;
    }

    if (rc == BASE_E_INVALID)
        rc = cqli_function_failed(
            eval->err,
            (const char *const[]){call->function->name,
                                  type->kind == MODEL_TYPE_VARINT ? "varint" : "decimal"},
            2, "execution of 'system.%s' failed: %s of number zero or less", call->function->name,
            op == LOG ? "Natural log" : "Log10");
    return cqli_eval_finish_buffer(eval, &buf, rc, out);
}

#define FUNCTION(name, type, op)                                                                   \
    {                                                                                              \
        name, 0, run, type, 1, {type}, op                                                          \
    }
/** `abs(x)`, `exp(x)`, `log(x)`, `log10(x)`, `round(x)`: Returns a number of the type of x.
 * Decimals are computed to 32 digits or as many as x has, up to 1,000, and `exp` accepts them up to
 * a million. */
#define OVERLOADS(type, name, id)                                                                  \
    FUNCTION("abs", MODEL_TYPE_##type, ABS), FUNCTION("exp", MODEL_TYPE_##type, EXP),              \
        FUNCTION("log", MODEL_TYPE_##type, LOG), FUNCTION("log10", MODEL_TYPE_##type, LOG10),      \
        FUNCTION("round", MODEL_TYPE_##type, ROUND),
static const struct cqli_function functions[] = {MODEL_TYPE_NUMBERS(OVERLOADS)};
const struct cqli_signatures cqli_functions_math = {functions, BASE_COUNT(functions)};
