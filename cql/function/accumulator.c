/* Accumulators for count, min, max, sum and avg, with Cassandra's result types. A sum has the type
 * of its inputs and wraps around. An average of integers is an integer, computed from the exact
 * sum.
 *
 * Floating-point sums match Cassandra's bit for bit, including its rounding errors. They use Kahan
 * summation in doubles, which can lose small numbers next to large ones. */
#include "cql/function/aggregate.h"

#include "base/arena.h"
#include "cql/function/function.h"
#include "model/type/arith.h"

#include <math.h>

static bool is_float(const struct model_type *type)
{
    return type->kind == MODEL_TYPE_FLOAT || type->kind == MODEL_TYPE_DOUBLE;
}

static bool is_arbitrary_precision(const struct model_type *type)
{
    return type->kind == MODEL_TYPE_VARINT || type->kind == MODEL_TYPE_DECIMAL;
}

void cqli_accumulator_init(struct cqli_accumulator *a, struct base_arena *arena,
                           enum cqli_aggregate op, const struct model_type *type)
{
    BASE_ASSERT(!cqli_aggregate_adds(op) || model_type_is_number(type));
    *a = (struct cqli_accumulator){.op = op, .type = type};
    base_buf_init_in_arena(&a->value, arena, SIZE_MAX / 4);
}

void cqli_accumulator_reset(struct cqli_accumulator *a)
{
    *a = (struct cqli_accumulator){.op = a->op, .type = a->type, .value = a->value};
}

/* Copies `value` into the accumulator's buffer and makes it the current value. */
static int retain_value(struct cqli_accumulator *a, struct base_slice value, struct base_err *err)
{
    if (base_buf_set(&a->value, value) != BASE_OK)
        return base_err_no_memory(err, NULL);
    a->has_value = true;
    return BASE_OK;
}

static const uint8_t zero[5]; /* 0 as a serialized decimal */

static int add_arbitrary_precision(struct cqli_accumulator *a, struct base_slice value,
                                   struct base_err *err)
{
    if (!a->has_value && a->type->kind == MODEL_TYPE_VARINT)
        return retain_value(a, value, err);
    if (!a->has_value) /* start from 0 so the exponent is never positive: 1E+3 becomes 1000 */
        BASE_TRY(retain_value(a, base_slice(zero, sizeof zero), err));

    BASE_AUTO_BUF(sum, CQLI_VALUE_LEN_MAX);
    int rc = a->type->kind == MODEL_TYPE_VARINT
                 ? model_varint_arith(MODEL_ADD, base_buf_view(&a->value), value, &sum)
                 : model_decimal_arith(MODEL_ADD, base_buf_view(&a->value), value, &sum);

    if (rc == BASE_OK)
        rc = retain_value(a, base_buf_view(&sum), err);
    else if (rc == BASE_E_LIMIT)
        rc = base_err_set(err, BASE_E_INVALID, "the sum has too many digits");
    else
        rc = base_err_set(err, rc, "%s", base_err_describe(rc));
    return rc;
}

/* Performs one step of Kahan summation. If the sum for AVG overflows a double, the summation
 * continues in a long double. */
static void add_float(struct cqli_accumulator *a, double v)
{
    double before = a->floats.sum, corrected = v - a->floats.compensation;
    if (a->floats.has_overflowed) {
        a->floats.wide_sum += (long double)v;
        return;
    }
    a->floats.naive_sum += v;
    a->floats.sum = before + corrected;
    a->floats.compensation = (a->floats.sum - before) - corrected;
    if (a->op == CQLI_AVG && isinf(a->floats.sum) && !isinf(v)) {
        a->floats.has_overflowed = true;
        a->floats.wide_sum = (long double)before + (long double)v;
    }
}

int cqli_accumulator_add(struct cqli_accumulator *a, struct base_slice value, struct base_err *err)
{
    const struct cql_value given = {.bytes = value};
    if (cqli_aggregate_adds(a->op) && cqli_value_is_missing(a->type, &given))
        return BASE_OK; /* an empty number counts as null */

    a->count++;
    switch (a->op) {
    case CQLI_COUNT:
        return BASE_OK;
    case CQLI_MIN:
    case CQLI_MAX:
        if (a->has_value) {
            int c = model_value_compare(a->type, value, base_buf_view(&a->value));
            if (a->op == CQLI_MIN ? c >= 0 : c <= 0)
                return BASE_OK;
        }
        return retain_value(a, value, err);
    case CQLI_SUM:
    case CQLI_AVG:
        break;
    }

    if (is_arbitrary_precision(a->type))
        return add_arbitrary_precision(a, value, err);
    if (is_float(a->type))
        add_float(a, cqli_number_to_double(a->type, value));
    else
        a->integer_sum += cqli_number_to_i64(a->type, value);
    return BASE_OK;
}

/* Appends the sum or average of varints or decimals. */
static int put_arbitrary_precision(const struct cqli_accumulator *a, struct base_buf *out)
{
    const bool varint = a->type->kind == MODEL_TYPE_VARINT;
    if (!a->has_value)
        return base_buf_put(out, zero, varint ? 1 : sizeof zero);
    if (a->op == CQLI_SUM)
        return base_buf_put_slice(out, base_buf_view(&a->value));
    if (!varint)
        return model_decimal_average(base_buf_view(&a->value), a->count, out);
    uint8_t count[8];
    base_put_be64(count, a->count);
    return model_varint_arith(MODEL_DIVIDE, base_buf_view(&a->value),
                              base_slice(count, sizeof count), out);
}

/* Appends the sum or average of floats or doubles. */
static int put_float(const struct cqli_accumulator *a, struct base_buf *out)
{
    double total = a->floats.sum + a->floats.compensation;
    if (isnan(total) && isinf(a->floats.naive_sum)) /* all infinite inputs had the same sign */
        total = a->floats.naive_sum;
    if (a->floats.has_overflowed)
        total = (double)(a->floats.wide_sum / (long double)a->count);
    else if (a->op == CQLI_AVG)
        total = a->count ? total / (double)a->count : 0;
    return a->type->kind == MODEL_TYPE_FLOAT ? model_float_put((float)total, out)
                                             : model_double_put(total, out);
}

int cqli_accumulator_result(const struct cqli_accumulator *a, struct cqli_eval *eval,
                            struct cql_value *out)
{
    struct base_buf buf;
    *out = (struct cql_value){.state = CQL_VALUE_NULL};
    if (a->op == CQLI_MIN || a->op == CQLI_MAX)
        return a->has_value ? cqli_eval_copy(eval, a->value.data, a->value.len, out) : BASE_OK;

    cqli_eval_begin_buffer(eval, &buf);
    int rc;
    if (a->op == CQLI_COUNT)
        rc = cqli_number_put_i64(MODEL_TYPE_BIGINT, (int64_t)a->count, &buf);
    else if (is_arbitrary_precision(a->type))
        rc = put_arbitrary_precision(a, &buf);
    else if (is_float(a->type))
        rc = put_float(a, &buf);
    else if (a->op == CQLI_SUM)
        rc = cqli_number_put_i64(a->type->kind,
                                 (int64_t)(uint64_t)(unsigned __int128)a->integer_sum, &buf);
    else
        rc = cqli_number_put_i64(
            a->type->kind, a->count ? (int64_t)(a->integer_sum / (__int128)a->count) : 0, &buf);
    return cqli_eval_finish_buffer(eval, &buf, rc, out);
}
