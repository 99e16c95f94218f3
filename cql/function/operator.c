/* Arithmetic operators (+, -, *, /, % and negation): type rules and evaluation.
 *
 * 1. The result has the size of the wider operand, from 1 byte for tinyint to 8 for bigint and
 *    double; varint and decimal are unbounded. It is a floating type if either operand is: int +
 *    float is float, bigint + float is double, and varint + float is decimal. Fixed-size integers
 *    wrap around.
 * 2. A duration can be added to or subtracted from a timestamp or date. With a string or integer
 *    literal on the left, the receiver decides between timestamp and date. + also concatenates
 *    strings.
 * 3. Arithmetic on numeric literals only takes its receiver's type. The type of an untyped operand
 *    (a bind marker or null) is inferred from the other operand and the receiver, if they allow
 *    only one type. */
/** `x + y`, `x - y`, `x * y`, `x / y`, `x % y`: Computes in the wider of two numeric types,
 * concatenates texts, or moves a timestamp or date by a duration, in UTC. Integers wrap around.
 * Decimal quotients have at least 32 digits. Decimal sums and products are exact, whereas Cassandra
 * rounds them to 10,000 digits; a result of more than 149,400 digits is an error. */
#include "cql/function/function.h"

#include "cql/core/message.h"
#include "model/type/arith.h"

#include <math.h>
#include <stdio.h>

/* Types. */

enum { SIZE_UNBOUNDED = 100 };

static int size_of(const struct model_type *type)
{
    const int size = model_type_traits[type->kind]->size;
    return size ? size : SIZE_UNBOUNDED;
}

static enum model_type_kind numeric_result_kind(const struct model_type *a,
                                                const struct model_type *b)
{
    const int size = size_of(a) > size_of(b) ? size_of(a) : size_of(b);
    if (model_type_traits[a->kind]->floating || model_type_traits[b->kind]->floating)
        return size <= 4 ? MODEL_TYPE_FLOAT : size <= 8 ? MODEL_TYPE_DOUBLE : MODEL_TYPE_DECIMAL;
    return size == 1   ? MODEL_TYPE_TINYINT
           : size == 2 ? MODEL_TYPE_SMALLINT
           : size <= 4 ? MODEL_TYPE_INT
           : size <= 8 ? MODEL_TYPE_BIGINT
                       : MODEL_TYPE_VARINT;
}

/* Returns the result type of `a op b`, or NULL if the operation does not exist. */
static const struct model_type *result_type(char op, const struct model_type *a,
                                            const struct model_type *b)
{
    if (model_type_is_number(a) && model_type_is_number(b))
        return model_type_scalar(numeric_result_kind(a, b));
    if ((op == '+' || op == '-') &&
        (a->kind == MODEL_TYPE_TIMESTAMP || a->kind == MODEL_TYPE_DATE) &&
        b->kind == MODEL_TYPE_DURATION)
        return a;
    if (op == '+' && model_type_is_textual(a) && model_type_is_textual(b))
        return model_type_scalar(a->kind == MODEL_TYPE_ASCII && b->kind == MODEL_TYPE_ASCII
                                     ? MODEL_TYPE_ASCII
                                     : MODEL_TYPE_TEXT);
    return NULL;
}

/* Evaluation. */

/* Reports that the binary operation `call` failed for the reason `why`. Returns FUNCTION. */
static int operation_error(const struct cqli_expr *call, struct cqli_eval *eval, const char *why)
{
    char a[CQLI_TYPE_TEXT_SIZE], b[CQLI_TYPE_TEXT_SIZE];
    cqli_format_type(call->items[0]->type, a);
    cqli_format_type(call->items[1]->type, b);
    return cqli_function_failed(eval->err, (const char *const[]){call->function->name, a, b}, 3,
                                "the operation '%s %c %s' failed: %s", a, call->function->op, b,
                                why);
}

static int64_t compute_wrapping(char op, int64_t x, int64_t y)
{
    switch (op) {
    case '+':
        return (int64_t)((uint64_t)x + (uint64_t)y);
    case '-':
        return (int64_t)((uint64_t)x - (uint64_t)y);
    case '*':
        return (int64_t)((uint64_t)x * (uint64_t)y);
    case '/':
        return y == -1 ? (int64_t)(0 - (uint64_t)x) : x / y;
    default:
        return y == -1 ? 0 : x % y;
    }
}

/* Also used for floats. A double has more than twice the precision of a float, so rounding its
 * result gives the same value as float arithmetic. */
static double compute_double(char op, double x, double y)
{
    switch (op) {
    case '+':
        return x + y;
    case '-':
        return x - y;
    case '*':
        return x * y;
    case '/':
        return x / y;
    default:
        return fmod(x, y);
    }
}

static enum model_arith_op to_arith_op(char op)
{
    return op == '+'   ? MODEL_ADD
           : op == '-' ? MODEL_SUBTRACT
           : op == '*' ? MODEL_MULTIPLY
           : op == '/' ? MODEL_DIVIDE
                       : MODEL_MODULO;
}

/* Converts an operand of decimal arithmetic. As in Cassandra, the conversion goes through the text
 * of a double, so 7 becomes 7.0, which affects the result's scale. Varints, decimals and integers
 * beyond 2^53 are converted directly. */
static int operand_to_decimal(const struct model_type *type, struct base_slice value,
                              struct base_buf *out)
{
    const bool exact = type->kind == MODEL_TYPE_VARINT || type->kind == MODEL_TYPE_DECIMAL;
    const bool floating = type->kind == MODEL_TYPE_FLOAT || type->kind == MODEL_TYPE_DOUBLE;
    const int64_t integer = exact || floating ? 0 : cqli_number_to_i64(type, value);
    uint8_t bytes[8];
    struct base_buf as_double = {.data = bytes, .cap = sizeof bytes, .len_max = sizeof bytes};
    if (exact || integer > 1LL << 53 || integer < -(1LL << 53))
        return cqli_number_to_decimal(type, value, out);
    BASE_TRY(model_double_put(cqli_number_to_double(type, value), &as_double));
    return cqli_number_to_decimal(model_type_scalar(MODEL_TYPE_DOUBLE), base_buf_view(&as_double),
                                  out);
}

/* Computes an operation whose result is a varint or decimal. */
static int compute_exact(const struct cqli_expr *call, const struct cql_value *args,
                         struct cqli_eval *eval, struct base_buf *out)
{
    const bool decimal = call->type->kind == MODEL_TYPE_DECIMAL;
    struct base_buf operands[2];
    int rc = BASE_OK;

    /* Both operands are converted to the type of the result. */
    for (int i = 0; i < 2; i++)
        base_buf_init(&operands[i], CQLI_VALUE_LEN_MAX);
    for (int i = 0; i < 2 && rc == BASE_OK; i++) {
        const struct model_type *type = call->items[i]->type;
        rc = decimal ? operand_to_decimal(type, args[i].bytes, &operands[i])
                     : cqli_number_to_varint(type, args[i].bytes, &operands[i]);
        if (rc == BASE_E_INVALID)
            rc = operation_error(call, eval,
                                 isnan(cqli_number_to_double(type, args[i].bytes))
                                     ? "A NaN cannot be converted into a decimal"
                                     : "An infinite number cannot be converted into a decimal");
    }

    if (rc == BASE_OK) {
        const enum model_arith_op op = to_arith_op((char)call->function->op);
        const struct base_slice a = base_buf_view(&operands[0]), b = base_buf_view(&operands[1]);
        rc = decimal ? model_decimal_arith(op, a, b, out) : model_varint_arith(op, a, b, out);
        if (rc == BASE_E_INVALID)
            rc =
                operation_error(call, eval,
                                decimal && call->function->op == '%' ? "Division by zero"
                                                                     : "BigInteger divide by zero");
        else if (rc == BASE_E_LIMIT)
            rc = operation_error(call, eval, "the result has too many digits");
    }

    base_buf_fini(&operands[0]);
    base_buf_fini(&operands[1]);
    return rc;
}

static int run_number(const struct cqli_expr *call, const struct cql_value *args,
                      struct cqli_eval *eval, struct cql_value *out)
{
    const struct model_type *a = call->items[0]->type, *b = call->items[1]->type;
    const char op = (char)call->function->op;
    struct base_buf buf;
    cqli_eval_begin_buffer(eval, &buf);

    int rc;
    switch (call->type->kind) {
    case MODEL_TYPE_VARINT:
    case MODEL_TYPE_DECIMAL:
        rc = compute_exact(call, args, eval, &buf);
        break;
    case MODEL_TYPE_DOUBLE:
        rc = model_double_put(compute_double(op, cqli_number_to_double(a, args[0].bytes),
                                             cqli_number_to_double(b, args[1].bytes)),
                              &buf);
        break;
    case MODEL_TYPE_FLOAT:
        rc = model_float_put((float)compute_double(op, cqli_number_to_float(a, args[0].bytes),
                                                   cqli_number_to_float(b, args[1].bytes)),
                             &buf);
        break;
    default: {
        int64_t x = cqli_number_to_i64(a, args[0].bytes), y = cqli_number_to_i64(b, args[1].bytes);
        rc = (op == '/' || op == '%') && y == 0
                 ? operation_error(call, eval, "/ by zero")
                 : cqli_number_put_i64(call->type->kind, compute_wrapping(op, x, y), &buf);
        break;
    }
    }
    return cqli_eval_finish_buffer(eval, &buf, rc, out);
}

/* Adds a duration to a timestamp or date, or subtracts it. */
static int run_temporal(const struct cqli_expr *call, const struct cql_value *args,
                        struct cqli_eval *eval, struct cql_value *out)
{
    const struct model_type *type = call->items[0]->type;
    struct model_duration duration;
    uint8_t bytes[8];
    int64_t ms;
    if (!model_duration_decode(args[1].bytes, &duration))
        return operation_error(call, eval, "malformed duration");

    const bool date = type->kind == MODEL_TYPE_DATE;
    if (date ? duration.ns != 0 : duration.ns % 1000000 != 0) {
        struct base_buf text;
        base_buf_init_in_arena(&text, eval->arena, 256);
        BASE_TRY(model_value_to_text(call->items[1]->type, args[1].bytes, &text, eval->err));
        char why[256];
        snprintf(why, sizeof why, "The duration must have a %s precision. Was: %.*s",
                 date ? "day" : "millisecond", (int)text.len, (const char *)text.data);
        return operation_error(call, eval, why);
    }

    if (!model_timestamp_add(cqli_time_to_ms(type, args[0].bytes), &duration,
                             call->function->op == '-' ? -1 : 1, &ms))
        return operation_error(call, eval, "the result is out of range");

    if (type->kind == MODEL_TYPE_TIMESTAMP) {
        base_put_be64(bytes, (uint64_t)ms);
        return cqli_eval_copy(eval, bytes, 8, out);
    }
    return cqli_time_ms_to_date(ms, bytes)
               ? cqli_eval_copy(eval, bytes, 4, out)
               : operation_error(call, eval, "the result is out of range");
}

static int run_concat(const struct cqli_expr *call, const struct cql_value *args,
                      struct cqli_eval *eval, struct cql_value *out)
{
    struct base_buf buf;
    (void)call;
    cqli_eval_begin_buffer(eval, &buf);
    base_buf_add_slice(&buf, args[0].bytes);
    base_buf_add_slice(&buf, args[1].bytes);
    return cqli_eval_finish_buffer(eval, &buf, base_buf_end(&buf), out);
}

static int run_negate(const struct cqli_expr *call, const struct cql_value *args,
                      struct cqli_eval *eval, struct cql_value *out)
{
    struct base_buf buf;
    struct base_slice value = args[0].bytes;
    cqli_eval_begin_buffer(eval, &buf);

    int rc;
    switch (call->type->kind) {
    case MODEL_TYPE_VARINT:
        rc = model_varint_arith(MODEL_SUBTRACT, base_slice("\0", 1), value, &buf);
        break;
    case MODEL_TYPE_DECIMAL:
        rc = model_decimal_negate(value, &buf);
        break;
    case MODEL_TYPE_DOUBLE:
        rc = model_double_put(-cqli_number_to_double(call->type, value), &buf);
        break;
    case MODEL_TYPE_FLOAT:
        rc = model_float_put(-cqli_number_to_float(call->type, value), &buf);
        break;
    default:
        rc = cqli_number_put_i64(call->type->kind,
                                 compute_wrapping('-', 0, cqli_number_to_i64(call->type, value)),
                                 &buf);
        break;
    }
    return cqli_eval_finish_buffer(eval, &buf, rc, out);
}

/* Preparation. */

#define OPERATION(name, run, op)                                                                   \
    {                                                                                              \
        name, 0, run, MODEL_TYPE_INT, 2, {0}, op                                                   \
    }
/* "substract" is Cassandra's spelling, which drivers show. */
static const struct cqli_function on_numbers[] = {
    OPERATION("_add", run_number, '+'),      OPERATION("_substract", run_number, '-'),
    OPERATION("_multiply", run_number, '*'), OPERATION("_divide", run_number, '/'),
    OPERATION("_modulo", run_number, '%'),
};
static const struct cqli_function on_temporals[] = {OPERATION("_add", run_temporal, '+'),
                                                    OPERATION("_substract", run_temporal, '-')};
static const struct cqli_function on_strings[] = {OPERATION("_add", run_concat, '+')};
static const struct cqli_function negation = {"_negate", 0,   run_negate, MODEL_TYPE_INT,
                                              1,         {0}, '-'};

/* Returns the implementation of the binary operator `op` for the left operand type `a` and the type
 * `result`. The operation must exist. */
static const struct cqli_function *find_operator_function(char op, const struct model_type *a,
                                                          const struct model_type *result)
{
    const bool number = model_type_is_number(result),
               temporal = !number && !model_type_is_textual(a);
    const struct cqli_function *table = number ? on_numbers : temporal ? on_temporals : on_strings;
    while (table->op != op)
        table++;
    return table;
}

/* Sets *out to the operand's intrinsic type or a literal's preferred type, or to NULL if the
 * operand is untyped. */
static int operand_type(struct cqli_scope *scope, const struct cql_term *term,
                        const struct model_type **out)
{
    while (term->kind == CQL_TERM_TUPLE && term->item_count == 1) /* parentheses */
        term = term->items;
    *out = cqli_literal_preferred_type(term);
    return *out ? BASE_OK : cqli_term_type(scope, term, out);
}

/* Reports that the operand types are unsupported or, if `ambiguous` is set, cannot be inferred.
 * Returns INVALID. */
static int operand_type_error(struct cqli_scope *scope, const struct cql_term *term, bool ambiguous)
{
    char a[CQLI_TERM_TEXT_SIZE], b[CQLI_TERM_TEXT_SIZE];
    if (term->kind == CQL_TERM_NEGATE)
        return base_err_set(
            scope->prepare->err, BASE_E_INVALID,
            ambiguous ? "Ambiguous negation: use type hint to disambiguate, example '(int) ?'"
                      : "the '-' operation is not supported on %s",
            cqli_format_term(term->items, a));
    return base_err_set(scope->prepare->err, BASE_E_INVALID,
                        ambiguous ? "Ambiguous '%c' operation with args %s and %s: use type hint "
                                    "to disambiguate, example '(int) ?'"
                                  : "the '%c' operation is not supported between %s and %s",
                        term->op, cqli_format_term(term->items, a),
                        cqli_format_term(term->items->next, b));
}

/* The operand and result types of an operation. */
struct operation {
    const struct model_type *types[2], *result;
};

static const struct model_type *operation_result(const struct cql_term *term,
                                                 const struct model_type *a,
                                                 const struct model_type *b)
{
    if (term->kind == CQL_TERM_NEGATE)
        return model_type_is_number(a) ? a : NULL;
    return result_type(term->op, a, b);
}

/* Computes o->result, and sets *out to whether the operands match o->types and the receiver accepts
 * the result. */
static int operands_fit(struct cqli_scope *scope, const struct cql_term *term,
                        const struct cqli_receiver *to, struct operation *o, bool *out)
{
    enum cqli_match match = CQLI_MATCH_NONE;
    *out = false;
    o->result = operation_result(term, o->types[0], o->types[1]);
    if (!o->result || (to && cqli_type_match(to->type, o->result) == CQLI_MATCH_NONE))
        return BASE_OK;
    int rc = cqli_term_match(scope, term->items, o->types[0], &match);
    if (rc == BASE_OK && match != CQLI_MATCH_NONE && o->types[1])
        rc = cqli_term_match(scope, term->items->next, o->types[1], &match);
    *out = rc == BASE_OK && match != CQLI_MATCH_NONE;
    return rc;
}

/* Infers the type of an untyped operand (a bind marker or null) from the other operand and the
 * receiver. For example, "? - 5m" for a timestamp has a timestamp operand, and "1 + ?" for a
 * tinyint has tinyint operands. If the choice is ambiguous, the statement needs a type hint. */
static int infer_operand_types(struct cqli_scope *scope, const struct cql_term *term,
                               const struct cqli_receiver *to, struct operation *out)
{
    const bool binary = term->kind == CQL_TERM_BINARY;
    size_t count = 0;
    bool fit;

    /* Try every combination of scalar types, and count those that fit. */
    for (enum model_type_kind a = 0; a < MODEL_TYPE_LIST; a++)
        for (enum model_type_kind b = 0; b < (binary ? MODEL_TYPE_LIST : 1); b++) {
            struct operation o = {.types = {model_type_scalar(a), model_type_scalar(b)}};
            if (!o.types[0] || (binary && !o.types[1]))
                continue;
            BASE_TRY(operands_fit(scope, term, to, &o, &fit));
            if (fit && count++ == 0)
                *out = o;
        }
    if (count == 1)
        return BASE_OK;

    const bool is_bind_marker =
        term->items->kind == CQL_TERM_BIND || (binary && term->items->next->kind == CQL_TERM_BIND);
    if (count && to && !is_bind_marker) { /* a null operand: try the receiver's type for all */
        struct operation o = {.types = {to->type, binary ? to->type : NULL}};
        int rc = operands_fit(scope, term, to, &o, &fit);
        *out = o;
        if (rc != BASE_OK || fit)
            return rc;
    }
    return operand_type_error(scope, term, count > 0);
}

int cqli_operator_prepare(struct cqli_scope *scope, const struct cql_term *term,
                          const struct cqli_receiver *to, const struct cqli_expr **out)
{
    struct operation o = {.types = {NULL, NULL}};
    const bool binary = term->kind == CQL_TERM_BINARY;
    BASE_TRY(operand_type(scope, term->items, &o.types[0]));
    if (binary)
        BASE_TRY(operand_type(scope, term->items->next, &o.types[1]));
    if (!o.types[0] || (binary && !o.types[1]) || (to && cqli_term_is_temporal(term))) {
        BASE_TRY(infer_operand_types(scope, term, to, &o));
    } else if (!(o.result = operation_result(term, o.types[0], o.types[1]))) {
        return operand_type_error(scope, term, cqli_term_is_temporal(term));
    } else if (to && cqli_type_match(to->type, o.result) != CQLI_MATCH_EXACT &&
               cqli_term_is_assignable_number(term, to->type)) {
        o.types[0] = o.types[1] = o.result = to->type;
    }
    const struct cqli_function *function =
        binary ? find_operator_function(term->op, o.types[0], o.result) : &negation;
    return cqli_call_make(scope, function, o.result, o.types, term->items, binary ? 2 : 1, out);
}

int cqli_operator_combine(struct cqli_prepare *p, char op, const struct cqli_expr *a,
                          const struct cqli_expr *b, const struct cqli_expr **out)
{
    BASE_ASSERT(model_type_is_number(a->type) || model_type_is_textual(a->type));
    struct cqli_expr *expr = cqli_expr_new(p, CQLI_EXPR_CALL, a->type, 2);
    if (!expr)
        return cqli_prepare_no_memory(p);
    expr->function = find_operator_function(op, a->type, a->type);
    expr->items[0] = a;
    expr->items[1] = b;
    return cqli_expr_finish(p, expr, out);
}
