/* Preparation of terms that take their type from their receiver, which is the column or argument
 * that takes the value: literals, bind markers, null and collection literals.
 *
 * A collection is checked element by element, so that an error can name the element. The receiver
 * resolves ambiguous syntax: {} is an empty map or set, (x) is just x unless a tuple is expected,
 * and [x, y] is a list or a vector. */
#include "cql/core/context.h"
#include "cql/core/message.h"
#include "cql/expr/expr.h"
#include "cql/expr/tree.h"
#include "model/schema/table.h"

/* Matching. */

/* Returns true if `term` consists only of numeric literals and arithmetic, so that its type can
 * still be chosen, and `type` accepts every literal in it. */
static bool all_numbers_fit(const struct cql_term *term, const struct model_type *type)
{
    if (term->kind == CQL_TERM_INTEGER || term->kind == CQL_TERM_FLOAT)
        return cqli_literal_match(term, type) != CQLI_MATCH_NONE;
    if (term->kind == CQL_TERM_NEGATE || (term->kind == CQL_TERM_TUPLE && term->item_count == 1))
        return all_numbers_fit(term->items, type);
    return term->kind == CQL_TERM_BINARY && all_numbers_fit(term->items, type) &&
           all_numbers_fit(term->items->next, type);
}

bool cqli_term_is_assignable_number(const struct cql_term *term, const struct model_type *type)
{
    return model_type_is_number(type) && all_numbers_fit(term, type);
}

bool cqli_term_is_temporal(const struct cql_term *term)
{
    while (term->kind == CQL_TERM_TUPLE && term->item_count == 1) /* parentheses */
        term = term->items;
    if (term->kind != CQL_TERM_BINARY || (term->op != '+' && term->op != '-') ||
        term->items->next->kind != CQL_TERM_DURATION)
        return false;
    return term->items->kind == CQL_TERM_STRING || term->items->kind == CQL_TERM_INTEGER ||
           cqli_term_is_temporal(term->items);
}

/* Returns true if the syntax and item count of the collection literal `term` suit `type`. */
static bool is_literal_shape_valid(const struct cql_term *term, const struct model_type *type)
{
    switch (term->kind) {
    case CQL_TERM_MAP:
        return type->kind == MODEL_TYPE_MAP || (type->kind == MODEL_TYPE_SET && !term->items);
    case CQL_TERM_SET:
        return type->kind == MODEL_TYPE_SET;
    case CQL_TERM_LIST:
        return type->kind == MODEL_TYPE_LIST ||
               (type->kind == MODEL_TYPE_VECTOR && term->item_count == type->dimension);
    case CQL_TERM_TUPLE:
        return type->kind == MODEL_TYPE_TUPLE && term->item_count <= type->param_count;
    case CQL_TERM_UDT:
        return type->kind == MODEL_TYPE_UDT;
    default:
        return false;
    }
}

uint32_t cqli_find_field(const struct model_type *type, struct base_slice name)
{
    uint32_t i = 0;
    while (i < type->param_count && !base_slice_equal(type->field_names[i], name))
        i++;
    return i;
}

/* Returns the index of the type parameter for the i-th item. For a UDT without such a field,
 * returns param_count. */
static uint32_t item_index(const struct model_type *type, const struct cql_term *item, uint32_t i)
{
    return type->kind == MODEL_TYPE_UDT     ? cqli_find_field(type, item->field)
           : type->kind == MODEL_TYPE_TUPLE ? i
           : type->kind == MODEL_TYPE_MAP   ? i & 1
                                            : 0;
}

/* Sets *out to the worst match among the items of a collection literal. */
static int match_items(struct cqli_scope *scope, const struct cql_term *term,
                       const struct model_type *type, enum cqli_match *out)
{
    uint32_t i = 0;
    *out = CQLI_MATCH_NONE;
    if (!is_literal_shape_valid(term, type))
        return BASE_OK;
    enum cqli_match worst = CQLI_MATCH_EXACT;
    for (const struct cql_term *item = term->items; item; item = item->next, i++) {
        const uint32_t at = item_index(type, item, i);
        enum cqli_match match = CQLI_MATCH_NONE;
        if (at < type->param_count)
            BASE_TRY(cqli_term_match(scope, item, type->params[at], &match));
        if (match == CQLI_MATCH_NONE)
            return BASE_OK;
        worst = match < worst ? match : worst;
    }
    *out = worst;
    return BASE_OK;
}

/* Rewrites the UDT literal {a: x} as a map literal whose key is the value of column a. That is its
 * meaning in a selector where a map is expected. */
static int rewrite_as_map_of_columns(struct cqli_scope *scope, const struct cql_term *term,
                                     const struct cql_term **out)
{
    struct cql_term *terms = base_arena_zalloc(scope->prepare->arena,
                                               (2 * term->item_count + 1) * sizeof *terms),
                    *at = terms + 1;
    if (!terms)
        return cqli_prepare_no_memory(scope->prepare);
    *terms = *term;
    terms->kind = CQL_TERM_MAP;
    terms->items = at;
    terms->item_count = 2 * term->item_count;
    for (const struct cql_term *item = term->items; item; item = item->next, at += 2) {
        at[0] = (struct cql_term){.kind = CQL_TERM_COLUMN, .text = item->field, .next = &at[1]};
        at[1] = *item;
        at[1].next = item->next ? &at[2] : NULL;
    }
    *out = terms;
    return BASE_OK;
}

static bool is_map_of_columns(const struct cqli_scope *scope, const struct cql_term *term,
                              const struct model_type *type)
{
    return scope->selection && term->kind == CQL_TERM_UDT && type->kind == MODEL_TYPE_MAP;
}

int cqli_term_match(struct cqli_scope *scope, const struct cql_term *term,
                    const struct model_type *type, enum cqli_match *out)
{
    *out = CQLI_MATCH_NONE;
    if (cqli_term_is_literal(term)) {
        *out = cqli_literal_match(term, type);
        return BASE_OK;
    }
    if (term->kind == CQL_TERM_NULL || term->kind == CQL_TERM_BIND) {
        *out = term->kind == CQL_TERM_NULL && type->kind == MODEL_TYPE_COUNTER ? CQLI_MATCH_NONE
                                                                               : CQLI_MATCH_WEAK;
        return BASE_OK;
    }

    /* Parentheses around a single term only group it, unless a tuple is expected. */
    if (term->kind == CQL_TERM_TUPLE && term->item_count == 1 && type->kind != MODEL_TYPE_TUPLE)
        return cqli_term_match(scope, term->items, type, out);
    if (is_map_of_columns(scope, term, type))
        BASE_TRY(rewrite_as_map_of_columns(scope, term, &term));
    if (!cqli_term_has_intrinsic_type(term))
        return match_items(scope, term, type, out);

    if (term->kind == CQL_TERM_CALL && scope->prepare->calls->takes_receiver(term)) {
        *out = CQLI_MATCH_WEAK;
        return BASE_OK;
    }
    if (cqli_term_is_temporal(term)) {
        *out = type->kind == MODEL_TYPE_TIMESTAMP || type->kind == MODEL_TYPE_DATE
                   ? CQLI_MATCH_WEAK
                   : CQLI_MATCH_NONE;
        return BASE_OK;
    }

    const struct cqli_expr *prepared;
    BASE_TRY(cqli_term_prepare_typed(scope, term, &prepared));
    *out = cqli_type_match(type, prepared->type);
    if (*out == CQLI_MATCH_NONE && cqli_term_is_assignable_number(term, type))
        *out = CQLI_MATCH_WEAK;
    return BASE_OK;
}

/* Type inference. */

/* Builds the type of a collection literal from its element types. Leaves *out unchanged if one of
 * them is unknown. */
static int make_collection_type(struct cqli_scope *scope, const struct cql_term *term,
                                const struct model_type *params[2], const struct model_type **out)
{
    const bool map = term->kind == CQL_TERM_MAP;
    if (!params[0] || (map && !params[1]))
        return BASE_OK;
    *out = cqli_make_collection_type(scope->prepare->arena,
                                     map                           ? MODEL_TYPE_MAP
                                     : term->kind == CQL_TERM_LIST ? MODEL_TYPE_LIST
                                                                   : MODEL_TYPE_SET,
                                     params, map ? 2 : 1);
    return *out ? BASE_OK : cqli_prepare_no_memory(scope->prepare);
}

/* Returns the item that is `step` places after `item`, or NULL. `step` is 1 or 2. */
static const struct cql_term *skip_items(const struct cql_term *item, unsigned step)
{
    return step == 2 && item->next ? item->next->next : item->next;
}

/* Finds the first intrinsic type among every `step`-th item, starting at `item`. */
static int find_first_type(struct cqli_scope *scope, const struct cql_term *item, unsigned step,
                           const struct model_type **out)
{
    *out = NULL;
    for (; item && !*out; item = skip_items(item, step))
        BASE_TRY(cqli_term_type(scope, item, out));
    return BASE_OK;
}

/* Builds the type of a tuple literal. Leaves *out unchanged if an item has no intrinsic type or the
 * nesting is too deep. */
static int infer_tuple_type(struct cqli_scope *scope, const struct cql_term *term,
                            const struct model_type **out)
{
    const struct model_type **params =
        base_arena_zalloc(scope->prepare->arena, (term->item_count + 1) * sizeof *params);
    uint32_t i = 0;
    if (!params)
        return cqli_prepare_no_memory(scope->prepare);
    if (term->depth > MODEL_TYPE_DEPTH_MAX)
        return BASE_OK;
    for (const struct cql_term *item = term->items; item; item = item->next, i++) {
        BASE_TRY(cqli_term_type(scope, item, &params[i]));
        if (!params[i])
            return BASE_OK;
    }
    *out = cqli_make_collection_type(scope->prepare->arena, MODEL_TYPE_TUPLE, params, i);
    return *out ? BASE_OK : cqli_prepare_no_memory(scope->prepare);
}

int cqli_term_type(struct cqli_scope *scope, const struct cql_term *term,
                   const struct model_type **out)
{
    const struct model_type *params[2] = {NULL, NULL};
    const struct cqli_expr *prepared;
    const bool map = term->kind == CQL_TERM_MAP;
    *out = NULL;

    if (term->kind == CQL_TERM_TUPLE)
        return term->item_count == 1 ? cqli_term_type(scope, term->items, out)
                                     : infer_tuple_type(scope, term, out);

    if (cqli_term_has_intrinsic_type(term)) {
        if ((term->kind == CQL_TERM_CALL && scope->prepare->calls->takes_receiver(term)) ||
            cqli_term_is_temporal(term))
            return BASE_OK;
        int rc = cqli_term_prepare_typed(scope, term, &prepared);
        *out = rc == BASE_OK ? prepared->type : NULL;
        return rc;
    }

    if ((!map && term->kind != CQL_TERM_LIST && term->kind != CQL_TERM_SET) ||
        term->depth > MODEL_TYPE_DEPTH_MAX)
        return BASE_OK; /* not a collection, or nested too deeply for any type */
    BASE_TRY(find_first_type(scope, term->items, map ? 2 : 1, &params[0]));
    if (map && term->items)
        BASE_TRY(find_first_type(scope, term->items->next, 2, &params[1]));
    return make_collection_type(scope, term, params, out);
}

/* Ranks the preferred types of literals. A type with a higher rank holds more values. */
static int type_rank(const struct model_type *type)
{
    switch (type->kind) {
    case MODEL_TYPE_INT:
    case MODEL_TYPE_ASCII:
    case MODEL_TYPE_TIMEUUID:
        return 1;
    case MODEL_TYPE_BIGINT:
    case MODEL_TYPE_TEXT:
    case MODEL_TYPE_UUID:
        return 2;
    case MODEL_TYPE_VARINT:
        return 3;
    case MODEL_TYPE_DOUBLE:
        return 4;
    default:
        return 5;
    }
}

/* Sets *out to whether every `step`-th item, starting at `item`, fits `type`. */
static int check_all_fit(struct cqli_scope *scope, const struct cql_term *item, unsigned step,
                         const struct model_type *type, bool *out)
{
    *out = true;
    for (; item && *out; item = skip_items(item, step)) {
        enum cqli_match match;
        BASE_TRY(cqli_term_match(scope, item, type, &match));
        const struct model_type *preferred = cqli_literal_preferred_type(item);
        *out = match != CQLI_MATCH_NONE && (!preferred || type_rank(preferred) <= type_rank(type));
    }
    return BASE_OK;
}

/* Finds the first inferred type among every `step`-th item that fits all of those items. Only a few
 * distinct types are tried, because there can be many items. */
static int infer_common_type(struct cqli_scope *scope, const struct cql_term *items, unsigned step,
                             const struct model_type **out)
{
    const struct model_type *type = NULL, *failed[6];
    size_t failed_count = 0;
    bool fits = false;
    for (const struct cql_term *item = items; item && !fits && failed_count < BASE_COUNT(failed);
         item = skip_items(item, step)) {
        BASE_TRY(cqli_term_infer_type(scope, item, &type));
        bool should_skip = !type;
        for (size_t i = 0; i < failed_count; i++)
            should_skip = should_skip || cqli_type_same(failed[i], type);
        if (should_skip)
            continue;
        BASE_TRY(check_all_fit(scope, items, step, type, &fits));
        failed[failed_count++] = type;
    }
    *out = fits ? type : NULL;
    return BASE_OK;
}

int cqli_term_infer_type(struct cqli_scope *scope, const struct cql_term *term,
                         const struct model_type **out)
{
    const struct model_type *params[2] = {NULL, NULL};
    const bool map = term->kind == CQL_TERM_MAP;
    if (term->kind == CQL_TERM_TUPLE && term->item_count == 1)
        return cqli_term_infer_type(scope, term->items, out);
    if ((*out = cqli_literal_preferred_type(term)))
        return BASE_OK;
    if ((!map && term->kind != CQL_TERM_LIST && term->kind != CQL_TERM_SET) || !term->items ||
        term->depth > MODEL_TYPE_DEPTH_MAX)
        return cqli_term_type(scope, term, out);
    BASE_TRY(infer_common_type(scope, term->items, map ? 2 : 1, &params[0]));
    if (map)
        BASE_TRY(infer_common_type(scope, term->items->next, 2, &params[1]));
    return make_collection_type(scope, term, params, out);
}

/* Preparation. */

static const char *literal_name(const struct cql_term *term)
{
    switch (term->kind) {
    case CQL_TERM_MAP:
        return term->items ? "map" : "set"; /* Cassandra calls {} a set */
    case CQL_TERM_SET:
        return "set";
    case CQL_TERM_TUPLE:
        return "tuple type";
    default:
        return "user type";
    }
}

/* Reports a collection literal whose syntax or item count does not suit the receiver `to`. */
static int invalid_literal_error(struct cqli_scope *scope, const struct cql_term *term,
                                 const struct cqli_receiver *to)
{
    char type[CQLI_TYPE_TEXT_SIZE];
    struct base_err *err = scope->prepare->err;
    cqli_format_type(to->type, type);

    if (term->kind == CQL_TERM_TUPLE && to->type->kind == MODEL_TYPE_TUPLE)
        return base_err_set(
            err, BASE_E_INVALID,
            "Invalid tuple literal for %.*s: too many elements. Type %s expects %u but got %u",
            BASE_SLICE_ARG(to->name), type, to->type->param_count, term->item_count);
    if (term->kind == CQL_TERM_LIST && to->type->kind == MODEL_TYPE_VECTOR)
        return base_err_set(
            err, BASE_E_INVALID,
            "Invalid vector literal for %.*s of type %s; expected %u elements, but given %u",
            BASE_SLICE_ARG(to->name), type, to->type->dimension, term->item_count);
    if (term->kind == CQL_TERM_LIST)
        return base_err_set(err, BASE_E_INVALID,
                            "Unexpected receiver type '%s'; only list and vector are expected",
                            type);
    return base_err_set(err, BASE_E_INVALID, "Invalid %s literal for %.*s of type %s",
                        literal_name(term), BASE_SLICE_ARG(to->name), type);
}

/* Reports that the i-th item of a literal is not of the type `wanted`. */
static int invalid_item_error(struct cqli_scope *scope, const struct cql_term *item, uint32_t i,
                              const struct cqli_receiver *to, const struct model_type *wanted)
{
    char type[CQLI_TYPE_TEXT_SIZE], text[CQLI_TERM_TEXT_SIZE];
    struct base_err *err = scope->prepare->err;
    cqli_format_type(wanted, type);

    switch (to->type->kind) {
    case MODEL_TYPE_TUPLE:
        return base_err_set(err, BASE_E_INVALID,
                            "Invalid tuple literal for %.*s: component %u is not of type %s",
                            BASE_SLICE_ARG(to->name), i, type);
    case MODEL_TYPE_UDT:
        return base_err_set(err, BASE_E_INVALID,
                            "Invalid user type literal for %.*s: field %.*s is not of type %s",
                            BASE_SLICE_ARG(to->name), BASE_SLICE_ARG(item->field), type);
    case MODEL_TYPE_MAP:
        return base_err_set(
            err, BASE_E_INVALID, "Invalid map literal for %.*s: %s %s is not of type %s",
            BASE_SLICE_ARG(to->name), i % 2 ? "value" : "key", cqli_format_term(item, text), type);
    default:
        return base_err_set(err, BASE_E_INVALID,
                            "Invalid %s literal for %.*s: value %s is not of type %s",
                            model_type_traits[to->type->kind]->name, BASE_SLICE_ARG(to->name),
                            cqli_format_term(item, text), type);
    }
}

/* Builds the receiver name of the i-th item, such as "key(m)", "value(s)", "u.field" or "t[0]". */
static int make_item_name(struct cqli_scope *scope, const struct cql_term *item, uint32_t i,
                          const struct cqli_receiver *to, struct base_slice *out)
{
    struct cqli_prepare *p = scope->prepare;
    if (to->type->kind == MODEL_TYPE_UDT)
        return cqli_format_name(p, out, "%.*s.%.*s", BASE_SLICE_ARG(to->name),
                                BASE_SLICE_ARG(item->field));
    if (to->type->kind == MODEL_TYPE_TUPLE)
        return cqli_format_name(p, out, "%.*s[%u]", BASE_SLICE_ARG(to->name), i);
    const bool is_key = to->type->kind == MODEL_TYPE_MAP && i % 2 == 0;
    return cqli_format_name(p, out, is_key ? "key(%.*s)" : "value(%.*s)", BASE_SLICE_ARG(to->name));
}

static int prepare_items(struct cqli_scope *scope, const struct cql_term *term,
                         const struct cqli_receiver *to, const struct cqli_expr **out)
{
    const struct model_type *type = to->type;
    const bool udt = type->kind == MODEL_TYPE_UDT;
    char text[CQLI_TYPE_TEXT_SIZE];
    if (!is_literal_shape_valid(term, type))
        return invalid_literal_error(scope, term, to);

    struct cqli_expr *expr = cqli_expr_new(scope->prepare, CQLI_EXPR_COLLECTION, type,
                                           udt ? type->param_count : term->item_count);
    struct cqli_receiver inner[2] = {{{0}, NULL}, {{0}, NULL}};
    if (!expr)
        return cqli_prepare_no_memory(scope->prepare);

    uint32_t i = 0;
    for (const struct cql_term *item = term->items; item; item = item->next, i++) {
        const uint32_t at = item_index(type, item, i);
        if (at >= type->param_count)
            return base_err_set(scope->prepare->err, BASE_E_INVALID,
                                "Unknown field '%.*s' in value of user defined type %s",
                                BASE_SLICE_ARG(item->field), cqli_format_type(type, text));

        struct cqli_receiver *receiver = &inner[type->kind == MODEL_TYPE_MAP ? at : 0];
        enum cqli_match match = CQLI_MATCH_WEAK;
        if (!receiver->type || model_type_has_fields(type))
            BASE_TRY(make_item_name(scope, item, i, to, &receiver->name));
        receiver->type = type->params[at];
        if (!cqli_term_has_intrinsic_type(item)) /* calls are checked when they are prepared */
            BASE_TRY(cqli_term_match(scope, item, receiver->type, &match));
        if (match == CQLI_MATCH_NONE)
            return invalid_item_error(scope, item, i, to, receiver->type);

        BASE_TRY(cqli_term_prepare(scope, item, receiver, &expr->items[udt ? at : i]));
    }
    return cqli_expr_finish(scope->prepare, expr, out);
}

/* Prepares a bind marker and records its column spec. Returns INVALID if the marker was already
 * prepared with another type. */
static int prepare_bind(struct cqli_scope *scope, const struct cql_term *term,
                        const struct cqli_receiver *to, const struct cqli_expr **out)
{
    struct cqli_prepare *p = scope->prepare;
    BASE_ASSERT(term->number < p->bind_count);
    struct cqli_expr *expr = cqli_expr_new(p, CQLI_EXPR_BIND, to->type, 0);
    if (!expr)
        return cqli_prepare_no_memory(p);
    expr->number = term->number;

    struct cql_column_spec *spec = &p->binds[term->number];
    if (!spec->type)
        *spec = (struct cql_column_spec){
            .keyspace = p->table ? p->table->keyspace : p->context->keyspace,
            .table = p->table ? p->table->name : (struct base_slice){0},
            .name = term->text.len ? term->text : to->name,
            .type = to->type};
    else if (!cqli_type_same(spec->type, to->type))
        return base_err_set(p->err, BASE_E_INVALID,
                            "bind marker :%.*s is used for values of two different types",
                            BASE_SLICE_ARG(term->text));
    return cqli_expr_finish(p, expr, out);
}

static int prepare_constant(struct cqli_scope *scope, const struct cql_term *term,
                            const struct cqli_receiver *to, const struct cqli_expr **out)
{
    struct cqli_prepare *p = scope->prepare;
    struct cqli_expr *expr = cqli_expr_new(p, CQLI_EXPR_CONSTANT, to->type, 0);
    if (!expr)
        return cqli_prepare_no_memory(p);
    if (cqli_term_is_literal(term))
        BASE_TRY(cqli_literal_prepare(p, term, to, &expr->value));
    else if (to->type->kind == MODEL_TYPE_COUNTER)
        return base_err_set(p->err, BASE_E_INVALID,
                            "Invalid null value for counter increment/decrement");
    else
        expr->value.state = CQL_VALUE_NULL;
    return cqli_expr_finish(p, expr, out);
}

/* Reports a term that has neither an intrinsic type nor a receiver. */
static int untyped_term_error(struct cqli_scope *scope, const struct cql_term *term)
{
    char text[CQLI_TERM_TEXT_SIZE];
    return base_err_set(
        scope->prepare->err, BASE_E_INVALID,
        "Cannot infer type for term %s in selection clause (try using a cast to force a type)",
        cqli_format_term(term, text));
}

/* Prepares a term that has an intrinsic type, and checks it against the receiver `to`, which may be
 * NULL. */
static int prepare_typed(struct cqli_scope *scope, const struct cql_term *term,
                         const struct cqli_receiver *to, const struct cqli_expr **out)
{
    const bool call = term->kind == CQL_TERM_CALL || term->kind == CQL_TERM_BINARY ||
                      term->kind == CQL_TERM_NEGATE;
    char text[CQLI_TERM_TEXT_SIZE], type[CQLI_TYPE_TEXT_SIZE];
    if (to && call)
        return scope->prepare->calls->prepare(scope, term, to, out);
    BASE_TRY(cqli_term_prepare_typed(scope, term, out));
    if (!to || cqli_type_match(to->type, (*out)->type) != CQLI_MATCH_NONE)
        return BASE_OK;
    return base_err_set(scope->prepare->err, BASE_E_INVALID,
                        "Cannot assign value %s to %.*s of type %s", cqli_format_term(term, text),
                        BASE_SLICE_ARG(to->name), cqli_format_type(to->type, type));
}

int cqli_term_prepare(struct cqli_scope *scope, const struct cql_term *term,
                      const struct cqli_receiver *to, const struct cqli_expr **out)
{
    *out = NULL;
    if (cqli_term_has_intrinsic_type(term))
        return prepare_typed(scope, term, to, out);
    if (term->kind == CQL_TERM_TUPLE && term->item_count == 1 &&
        (!to || to->type->kind != MODEL_TYPE_TUPLE))
        return cqli_term_prepare(scope, term->items, to, out);

    /* Without a receiver, the term itself must reveal its type. */
    struct cqli_receiver inferred = {BASE_SLICE_LIT("[selection]"), NULL};
    if (!to) {
        BASE_TRY(cqli_term_type(scope, term, &inferred.type));
        if (!inferred.type)
            return untyped_term_error(scope, term);
        to = &inferred;
    }

    if (is_map_of_columns(scope, term, to->type))
        BASE_TRY(rewrite_as_map_of_columns(scope, term, &term));
    switch (term->kind) {
    case CQL_TERM_BIND:
        return prepare_bind(scope, term, to, out);
    case CQL_TERM_MAP:
    case CQL_TERM_SET:
    case CQL_TERM_LIST:
    case CQL_TERM_TUPLE:
    case CQL_TERM_UDT:
        return prepare_items(scope, term, to, out);
    case CQL_TERM_WORD:
    case CQL_TERM_STAR:
        return base_err_set(scope->prepare->err, BASE_E_INVALID, "expected a value, got %.*s",
                            BASE_SLICE_ARG(term->text));
    default:
        return prepare_constant(scope, term, to, out);
    }
}
