/* Functions that measure values or print quantities: length, octet_length, format_bytes and
 * format_time. */
#include "cql/core/message.h"
#include "cql/function/function.h"
#include "model/text/length.h"

#include <stdio.h>

/* length and octet_length. */

enum { UTF16_UNITS, OCTETS };

static int run_length(const struct cqli_expr *call, const struct cql_value *args,
                      struct cqli_eval *eval, struct cql_value *out)
{
    uint8_t bytes[4];
    if (args[0].state != CQL_VALUE_SET)
        return BASE_OK;
    const size_t length = call->function->op == OCTETS
                              ? args[0].bytes.len
                              : model_text_count_utf16_units(args[0].bytes);
    base_put_be32(bytes, (uint32_t)length);
    return cqli_eval_copy(eval, bytes, sizeof bytes, out);
}

static int infer_length(struct cqli_scope *scope, const struct cqli_factory *factory,
                        const struct cql_term *call, const struct cqli_receiver *to,
                        const struct model_type **types, const struct model_type **result)
{
    (void)to;
    *result = model_type_scalar(MODEL_TYPE_INT);
    if (factory->function.op == OCTETS)
        return types[0] ? BASE_OK : cqli_factory_untyped_error(scope, factory, call);
    if (types[0] && !model_type_is_textual(types[0]))
        return base_err_set(scope->prepare->err, BASE_E_INVALID,
                            "Function system.length requires text: use octet_length for the size "
                            "of another value, or collection_count");
    types[0] = model_type_scalar(MODEL_TYPE_TEXT);
    return BASE_OK;
}

/* format_bytes and format_time. */

struct unit {
    const char *name;
    uint64_t size; /* a multiple of the size of every smaller unit */
};
struct scale {
    const struct unit *units; /* in ascending order, and ended by one without a name */
    const struct unit *default_unit;
    const char *names; /* for error messages */
};

static const struct unit size_units[] = {
    {"B", 1}, {"KiB", 1 << 10}, {"MiB", 1 << 20}, {"GiB", 1 << 30}, {NULL, 0}};
#define SECOND_NS UINT64_C(1000000000)
static const struct unit time_units[] = {{"ns", 1},
                                         {"us", 1000},
                                         {"µs", 1000},
                                         {"ms", 1000000},
                                         {"s", SECOND_NS},
                                         {"m", 60 * SECOND_NS},
                                         {"h", 3600 * SECOND_NS},
                                         {"d", 86400 * SECOND_NS},
                                         {NULL, 0}};
enum { SIZE, TIME };
static const struct scale scales[] = {
    [SIZE] = {size_units, &size_units[0], "B, KiB, MiB or GiB"},
    [TIME] = {time_units, &time_units[3], "ns, us, ms, s, m, h or d"},
};

static int find_unit(const struct cqli_function *function, const struct cql_value *name,
                     const struct unit **out, struct base_err *err)
{
    const struct scale *scale = &scales[function->op];
    for (*out = scale->units; name->state == CQL_VALUE_SET && (*out)->name; ++*out)
        if (base_slice_equal_nocase(base_slice_str((*out)->name), name->bytes))
            return BASE_OK;
    return base_err_set(err, BASE_E_INVALID, "Unsupported unit in call to system.%s: use %s",
                        function->name, scale->names);
}

/* Chooses the unit in which to print `amount` default units. As in Cassandra, a time must reach the
 * unit, whereas a size must exceed it. */
static const struct unit *choose_unit(const struct cqli_function *function, uint64_t amount)
{
    const struct unit *from = scales[function->op].default_unit, *unit = from;
    while (unit[1].name && amount >= unit[1].size / from->size + (function->op == SIZE))
        unit++;
    return unit;
}

/* Reads an integer or its decimal text. Returns false unless it is from 0 to INT64_MAX. */
static bool get_amount(const struct model_type *type, struct base_slice value, uint64_t *out)
{
    const bool is_text = model_type_is_textual(type);
    const unsigned radix = is_text ? 10 : 256;
    *out = 0;
    if (is_text && value.len && value.data[0] == '+')
        value = base_slice(value.data + 1, value.len - 1);
    if (!value.len || value.data[0] & 0x80)
        return false;
    for (size_t i = 0; i < value.len; i++) {
        const unsigned digit = is_text ? (unsigned)(value.data[i] - '0') : value.data[i];
        if (digit >= radix || *out > ((uint64_t)INT64_MAX - digit) / radix)
            return false;
        *out = *out * radix + digit;
    }
    return true;
}

/* Converts an amount between units, and prints it rounded half up to at most two decimals. */
static int print_amount(uint64_t amount, const struct unit *from, const struct unit *to,
                        struct cqli_eval *eval, struct cql_value *out)
{
    uint64_t whole, hundredths = 0;
    char text[48];

    if (from->size < to->size) {
        const uint64_t ratio = to->size / from->size;
        hundredths = (amount % ratio * 100 + ratio / 2) / ratio;
        whole = amount / ratio + hundredths / 100;
    } else if (__builtin_mul_overflow(amount, from->size / to->size, &whole)) {
        return base_err_set(eval->err, BASE_E_INVALID,
                            "The value is too large to be printed in %s: use a larger unit",
                            to->name);
    }

    size_t len = (size_t)snprintf(text, sizeof text, "%llu.%02u", (unsigned long long)whole,
                                  (unsigned)(hundredths % 100));
    while (text[len - 1] == '0')
        len--;
    if (text[len - 1] == '.')
        len--;
    len += (size_t)snprintf(text + len, sizeof text - len, " %s", to->name);
    return cqli_eval_copy(eval, text, len, out);
}

static int run_format(const struct cqli_expr *call, const struct cql_value *args,
                      struct cqli_eval *eval, struct cql_value *out)
{
    const struct cqli_function *function = call->function;
    const struct unit *from = scales[function->op].default_unit, *to;
    uint64_t amount;
    if (cqli_value_is_missing(call->items[0]->type, &args[0]))
        return BASE_OK;
    if (!get_amount(call->items[0]->type, args[0].bytes, &amount))
        return base_err_set(eval->err, BASE_E_INVALID,
                            "The value for system.%s must be a non-negative integer below 2^63",
                            function->name);
    if (call->item_count == 3)
        BASE_TRY(find_unit(function, &args[1], &from, eval->err));
    if (call->item_count == 1)
        to = choose_unit(function, amount);
    else
        BASE_TRY(find_unit(function, &args[call->item_count - 1], &to, eval->err));
    return print_amount(amount, from, to, eval, out);
}

static int infer_format(struct cqli_scope *scope, const struct cqli_factory *factory,
                        const struct cql_term *call, const struct cqli_receiver *to,
                        const struct model_type **types, const struct model_type **result)
{
    char type[CQLI_TYPE_TEXT_SIZE];
    (void)to;
    *result = model_type_scalar(MODEL_TYPE_TEXT);
    for (uint32_t i = 1; i < call->item_count; i++)
        types[i] = *result;

    if (!types[0])
        types[0] = model_type_scalar(MODEL_TYPE_BIGINT);

    switch (types[0]->kind) {
    case MODEL_TYPE_TINYINT:
    case MODEL_TYPE_SMALLINT:
    case MODEL_TYPE_INT:
    case MODEL_TYPE_BIGINT:
    case MODEL_TYPE_COUNTER:
    case MODEL_TYPE_VARINT:
    case MODEL_TYPE_ASCII:
    case MODEL_TYPE_TEXT:
        return cqli_check_arguments(scope, factory->function.name, call, types, call->item_count);
    default:
        return base_err_set(scope->prepare->err, BASE_E_INVALID,
                            "Function system.%s requires an integer or text, but found %s: convert "
                            "the value with CAST",
                            factory->function.name, cqli_format_type(types[0], type));
    }
}

#define FUNCTION(name, run, op)                                                                    \
    .function = {name, CQLI_FN_ACCEPTS_NULLS, run, MODEL_TYPE_INT, 1, {0}, op}
static const struct cqli_factory factories[] = {
    /** `length(text)`, `octet_length(x)`: Counts the UTF-16 code units of a text, or the bytes of
     * any value. */
    {FUNCTION("length", run_length, UTF16_UNITS), "text", 1, 1, infer_length},
    {FUNCTION("octet_length", run_length, OCTETS), "any", 1, 1, infer_length},
    /** `format_bytes(n [[, from], to])`, `format_time(…)`: Formats a non-negative integer with at
     * most two decimals, as in `1.18 MiB`. The units are B, KiB, MiB and GiB, or ns, us, ms, s, m,
     * h and d. By default `from` is B or ms, and `to` suits the value. A result of 2^64 or more is
     * an error. */
    {FUNCTION("format_bytes", run_format, SIZE), "integer, [text], [text]", 1, 3, infer_format},
    {FUNCTION("format_time", run_format, TIME), "integer, [text], [text]", 1, 3, infer_format},
};
const struct cqli_factories cqli_factories_measure = {factories, BASE_COUNT(factories)};
