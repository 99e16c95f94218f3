/* Function overload resolution (Cassandra's FunctionResolver) and preparation of calls.
 *
 * 1. Among the overloads of a name, an exact match wins. Otherwise there must be exactly one weak
 *    match, whose arguments are assignable but not of the same types. If there is a receiver (`to`,
 *    the column or parameter that takes the result), only overloads whose result it accepts are
 *    considered. The error messages are Cassandra's.
 * 2. All functions are in the system keyspace. Those that were spelled differently before Cassandra
 *    5, such as toDate, have both names.
 * 3. A function receives nulls only if it has CQLI_FN_ACCEPTS_NULLS. Otherwise a null argument
 *    makes the result null. */
#include "cql/function/function.h"
#include "base/arena.h"
#include "cql/core/message.h"

#include <stdio.h>

static const struct cqli_signatures *const tables[] = {&cqli_functions_basic, &cqli_functions_time,
                                                       &cqli_functions_math, &cqli_functions_blob};
static const struct cqli_factories *const factory_tables[] = {
    &cqli_factories_basic, &cqli_factories_collection, &cqli_factories_mask,
    &cqli_factories_measure, &cqli_factories_vector};

/* Name lookup. */

/* Returns true if `name` equals `declared_name` or, with CQLI_FN_LEGACY_NAME, equals it without
 * underscores (the Cassandra 4 spelling). */
static bool name_matches(const char *declared_name, unsigned flags, struct base_slice name)
{
    if (base_slice_equal(base_slice_str(declared_name), name))
        return true;
    if (!(flags & CQLI_FN_LEGACY_NAME))
        return false;
    size_t i = 0;
    for (; *declared_name; declared_name++) {
        if (*declared_name == '_')
            continue;
        if (i >= name.len || name.data[i] != (uint8_t)*declared_name)
            return false;
        i++;
    }
    return i == name.len;
}

static const struct cqli_factory *find_factory(struct base_slice name)
{
    for (size_t t = 0; t < BASE_COUNT(factory_tables); t++)
        for (size_t i = 0; i < factory_tables[t]->count; i++)
            if (name_matches(factory_tables[t]->items[i].function.name,
                             factory_tables[t]->items[i].function.flags, name))
                return &factory_tables[t]->items[i];
    return NULL;
}

/* Returns the next overload of `name`, or NULL. *table and *at hold the iteration state. */
static const struct cqli_function *next_signature(struct base_slice name, size_t *table, size_t *at)
{
    for (; *table < BASE_COUNT(tables); ++*table, *at = 0)
        while (*at < tables[*table]->count) {
            const struct cqli_function *f = &tables[*table]->items[(*at)++];
            if (name_matches(f->name, f->flags, name))
                return f;
        }
    return NULL;
}

/* Returns true if the called function takes its result type from the receiver, as from_json
 * does. */
static bool takes_receiver(const struct cql_term *term)
{
    BASE_ASSERT(term->kind == CQL_TERM_CALL);
    const struct cqli_factory *factory = find_factory(term->name.name);
    return factory && (factory->function.flags & CQLI_FN_TYPE_FROM_RECEIVER);
}

/* Arguments. */

int cqli_call_make(struct cqli_scope *scope, const struct cqli_function *function,
                   const struct model_type *result, const struct model_type *const *arg_types,
                   const struct cql_term *arg, uint32_t arg_count, const struct cqli_expr **out)
{
    struct cqli_prepare *p = scope->prepare;
    struct cqli_expr *expr =
        cqli_expr_new(p, function->flags & CQLI_FN_AGGREGATE ? CQLI_EXPR_AGGREGATE : CQLI_EXPR_CALL,
                      result, arg_count);
    if (!expr)
        return cqli_prepare_no_memory(p);
    expr->function = function;

    for (uint32_t i = 0; i < arg_count; i++, arg = arg->next) {
        struct cqli_receiver to = {.type = arg_types[i]};
        BASE_ASSERT(arg);
        BASE_TRY(cqli_format_name(p, &to.name, "arg%u(system.%s)", i, function->name));
        BASE_TRY(cqli_term_prepare(scope, arg, &to, &expr->items[i]));
        if (expr->kind == CQLI_EXPR_AGGREGATE && expr->items[i]->has_aggregate)
            return base_err_set(
                p->err, BASE_E_INVALID,
                "aggregate functions cannot be used as arguments of aggregate functions");
    }
    return cqli_expr_finish(p, expr, out);
}

/* Signatures. */

static int put_signature(const struct cqli_function *f, struct base_buf *out)
{
    char text[CQLI_TYPE_TEXT_SIZE];
    BASE_TRY(base_buf_printf(out, "%ssystem.%s : (", out->len ? ", " : "", f->name));
    for (uint32_t i = 0; i < f->arg_count; i++)
        BASE_TRY(base_buf_printf(out, "%s%s", i ? ", " : "",
                                 cqli_format_type(model_type_scalar(f->args[i]), text)));
    return base_buf_printf(out, ") -> %s", cqli_format_type(model_type_scalar(f->result), text));
}

/* Sets *out to how well `call` matches the overload `f`, which is the weakest match of any
 * argument. */
static int match_signature(struct cqli_scope *scope, const struct cqli_function *f,
                           const struct cql_term *call, const struct cqli_receiver *to,
                           enum cqli_match *out)
{
    *out = CQLI_MATCH_NONE;
    if (f->arg_count != call->item_count ||
        (to && cqli_type_match(to->type, model_type_scalar(f->result)) == CQLI_MATCH_NONE))
        return BASE_OK;
    enum cqli_match weakest = CQLI_MATCH_EXACT;
    uint32_t i = 0;
    for (const struct cql_term *arg = call->items; arg; arg = arg->next, i++) {
        enum cqli_match match;
        BASE_TRY(cqli_term_match(scope, arg, model_type_scalar(f->args[i]), &match));
        if (match == CQLI_MATCH_NONE)
            return BASE_OK;
        weakest = match < weakest ? match : weakest;
    }
    *out = weakest;
    return BASE_OK;
}

int cqli_check_arguments(struct cqli_scope *scope, const char *name, const struct cql_term *call,
                         const struct model_type *const *types, size_t count)
{
    char text[CQLI_TERM_TEXT_SIZE], type[CQLI_TYPE_TEXT_SIZE];
    uint32_t i = 0;
    if (count != call->item_count)
        return base_err_set(scope->prepare->err, BASE_E_INVALID,
                            "Invalid number of arguments in call to function system.%s: %zu "
                            "required but %u provided",
                            name, count, call->item_count);

    for (const struct cql_term *arg = call->items; arg; arg = arg->next, i++) {
        enum cqli_match match;
        BASE_TRY(cqli_term_match(scope, arg, types[i], &match));
        if (match == CQLI_MATCH_NONE)
            return base_err_set(
                scope->prepare->err, BASE_E_INVALID,
                "Type error: %s cannot be passed as argument %u of function system.%s of type %s",
                cqli_format_term(arg, text), i, name, cqli_format_type(types[i], type));
    }
    return BASE_OK;
}

/* Reports that no overload or more than one matches, and lists the candidates. */
static int report_overload_error(struct cqli_scope *scope, const struct cql_term *call,
                                 const struct cqli_receiver *to, bool ambiguous)
{
    size_t table = 0, at = 0;
    BASE_AUTO_BUF(known, 1 << 20);

    for (const struct cqli_function *f; (f = next_signature(call->name.name, &table, &at));) {
        enum cqli_match match = CQLI_MATCH_WEAK;
        int rc = ambiguous ? match_signature(scope, f, call, to, &match) : BASE_OK;
        if (rc == BASE_OK && match != CQLI_MATCH_NONE)
            rc = put_signature(f, &known);
        if (rc != BASE_OK)
            break; /* report a truncated list */
    }

    base_err_set(scope->prepare->err, BASE_E_INVALID,
                 ambiguous ? "Ambiguous call to function %.*s (can be matched by following "
                             "signatures: %.*s): use type hint to disambiguate, example '(int) ?'"
                           : "Invalid call to function %.*s, none of its type signatures match "
                             "(known type signatures: %.*s)",
                 BASE_SLICE_ARG(call->name.name), (int)known.len, (const char *)known.data);
    return BASE_E_INVALID;
}

/* Selects the overload for `call`. Sets *out to NULL if no function has that name. */
static int resolve_overload(struct cqli_scope *scope, const struct cql_term *call,
                            const struct cqli_receiver *to, const struct cqli_function **out)
{
    const struct cqli_function *weak = NULL, *only = NULL;
    size_t table = 0, at = 0, count = 0;
    bool several = false;
    *out = NULL;

    for (const struct cqli_function *f; (f = next_signature(call->name.name, &table, &at)); count++)
        only = f;

    if (count <= 1) {
        /* With a single signature, the error can name the bad argument. */
        const struct model_type *types[CQLI_FUNCTION_ARGS_MAX] = {0};
        for (uint32_t i = 0; only && i < only->arg_count; i++)
            types[i] = model_type_scalar(only->args[i]);
        *out = only;
        return only ? cqli_check_arguments(scope, only->name, call, types, only->arg_count)
                    : BASE_OK;
    }

    /* An exact match wins at once. Otherwise exactly one overload must match weakly. */
    table = at = 0;
    for (const struct cqli_function *f; (f = next_signature(call->name.name, &table, &at));) {
        enum cqli_match match;
        BASE_TRY(match_signature(scope, f, call, to, &match));
        if (match == CQLI_MATCH_EXACT) {
            *out = f;
            return BASE_OK;
        }
        several = several || (match == CQLI_MATCH_WEAK && weak);
        if (match == CQLI_MATCH_WEAK && !weak)
            weak = f;
    }

    if (!weak || several)
        return report_overload_error(scope, call, to, several);
    *out = weak;
    return BASE_OK;
}

/* Factories. */

/* Prepares a call of a generic function, whose factory infers the argument and result types. */
static int prepare_factory(struct cqli_scope *scope, const struct cqli_factory *factory,
                           const struct cql_term *call, const struct cqli_receiver *to,
                           const struct cqli_expr **out)
{
    struct cqli_prepare *p = scope->prepare;
    const struct model_type **types =
                                base_arena_zalloc(p->arena, (call->item_count + 1) * sizeof *types),
                            *result = NULL;
    uint32_t i = 0;
    if (!types)
        return cqli_prepare_no_memory(p);
    if (call->item_count < factory->arg_min || call->item_count > factory->arg_max)
        return base_err_set(p->err, BASE_E_INVALID,
                            "Invalid number of arguments for function system.%s(%s)",
                            factory->function.name, factory->parameter_text);
    for (const struct cql_term *arg = call->items; arg; arg = arg->next, i++)
        BASE_TRY(cqli_term_infer_type(scope, arg, &types[i]));
    BASE_TRY(factory->infer(scope, factory, call, to, types, &result));
    return cqli_call_make(scope, &factory->function, result, types, call->items, call->item_count,
                          out);
}

int cqli_factory_untyped_error(struct cqli_scope *scope, const struct cqli_factory *factory,
                               const struct cql_term *call)
{
    char text[CQLI_TERM_TEXT_SIZE];
    return base_err_set(scope->prepare->err, BASE_E_INVALID,
                        "Cannot infer type of argument %s in call to function system.%s(%s): use "
                        "type casts to disambiguate",
                        cqli_format_term(call->items, text), factory->function.name,
                        factory->parameter_text);
}

/* Calls. */

static int prepare_function_call(struct cqli_scope *scope, const struct cql_term *call,
                                 const struct cqli_receiver *to, const struct cqli_expr **out)
{
    struct cqli_prepare *p = scope->prepare;
    const struct cqli_function *function = NULL;
    const bool native =
        !call->name.keyspace.len || base_slice_equal(call->name.keyspace, BASE_SLICE_LIT("system"));

    if (native && cqli_find_row_function(call))
        return cqli_row_function_prepare(scope, call, out);
    if (native && cqli_find_aggregate(call))
        return cqli_aggregate_prepare(scope, call, out);
    const struct cqli_factory *factory = native ? find_factory(call->name.name) : NULL;
    if (factory)
        return prepare_factory(scope, factory, call, to, out);

    if (native)
        BASE_TRY(resolve_overload(scope, call, to, &function));
    if (!function) {
        const char *dot = call->name.keyspace.len ? "." : "";
        return base_err_set(p->err, BASE_E_INVALID,
                            scope->selection ? "Unknown function '%.*s%s%.*s'"
                                             : "Unknown function %.*s%s%.*s called",
                            BASE_SLICE_ARG(call->name.keyspace), dot,
                            BASE_SLICE_ARG(call->name.name));
    }

    const struct model_type *types[CQLI_FUNCTION_ARGS_MAX];
    for (uint32_t i = 0; i < function->arg_count; i++)
        types[i] = model_type_scalar(function->args[i]);
    return cqli_call_make(scope, function, model_type_scalar(function->result), types, call->items,
                          call->item_count, out);
}

/* Checks that the receiver accepts the result type of `expr`. */
static int check_result(struct cqli_scope *scope, const struct cql_term *term,
                        const struct cqli_receiver *to, const struct cqli_expr *expr)
{
    char from[CQLI_TYPE_TEXT_SIZE], type[CQLI_TYPE_TEXT_SIZE];
    if (cqli_type_match(to->type, expr->type) != CQLI_MATCH_NONE)
        return BASE_OK;
    cqli_format_type(expr->type, from);
    cqli_format_type(to->type, type);
    if (term->kind == CQL_TERM_BINARY)
        return base_err_set(
            scope->prepare->err, BASE_E_INVALID,
            "Type error: cannot assign result of operation %c (type %s) to %.*s (type %s)",
            term->op, from, BASE_SLICE_ARG(to->name), type);
    struct base_slice name =
        term->kind == CQL_TERM_NEGATE ? BASE_SLICE_LIT("_negate") : term->name.name;
    return base_err_set(
        scope->prepare->err, BASE_E_INVALID,
        "Type error: cannot assign result of function system.%.*s (type %s) to %.*s (type %s)",
        BASE_SLICE_ARG(name), from, BASE_SLICE_ARG(to->name), type);
}

static int prepare_call(struct cqli_scope *scope, const struct cql_term *term,
                        const struct cqli_receiver *to, const struct cqli_expr **out)
{
    BASE_TRY(term->kind == CQL_TERM_CALL   ? prepare_function_call(scope, term, to, out)
             : term->kind == CQL_TERM_CAST ? cqli_cast_prepare(scope, term, out)
                                           : cqli_operator_prepare(scope, term, to, out));
    return to ? check_result(scope, term, to, *out) : BASE_OK;
}

/* Evaluation errors. */

int cqli_function_failed(struct base_err *err, const char *const *words, size_t count,
                         const char *fmt, ...)
{
    char text[512];
    va_list ap;
    va_start(ap, fmt);
    vsnprintf(text, sizeof text, fmt, ap);
    va_end(ap);
    int rc = base_err_set(err, BASE_E_FUNCTION, "%s", text);
    base_err_set_function(err, words, count);
    return rc;
}

const struct cqli_function_library cqli_native_calls = {prepare_call, takes_receiver,
                                                        cqli_operator_combine};
