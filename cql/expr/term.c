/* Preparation of terms that have an intrinsic type: columns, their fields, elements and slices, and
 * type hints. Calls are prepared in cql/function/function.c.
 *
 * Such a term is prepared once per scope (cqli_term_prepare_typed()) and then checked against its
 * receiver, which is the column or argument that takes the value. All other terms take their type
 * from the receiver (collection.c). The error messages are Cassandra's. */
#include "cql/core/context.h"
#include "cql/core/message.h"
#include "cql/expr/expr.h"
#include "cql/expr/tree.h"
#include "model/schema/schema.h"

/* Cache of prepared terms. */

static const struct cqli_expr *memo_find(const struct cqli_scope *scope,
                                         const struct cql_term *term)
{
    struct base_hash_entry *entry = base_hash_find(&scope->memo, (uintptr_t)term);
    return entry ? BASE_CONTAINER(entry, struct cqli_memo, in_table)->expr : NULL;
}

static int memo_put(struct cqli_scope *scope, const struct cql_term *term,
                    const struct cqli_expr *expr)
{
    struct cqli_memo *memo = base_arena_alloc(scope->prepare->arena, sizeof *memo);
    if (!memo)
        return cqli_prepare_no_memory(scope->prepare);
    memo->expr = expr;
    scope->memo.arena = scope->prepare->arena;
    base_hash_insert(&scope->memo, &memo->in_table, (uintptr_t)term);
    return BASE_OK;
}

/* Columns and their parts. */

/* Prepares a `row.column` reference in a transaction. */
static int prepare_let_reference(struct cqli_scope *scope, const struct cql_term *term,
                                 const struct cqli_expr **out)
{
    struct cqli_prepare *p = scope->prepare;
    const struct model_type *type = NULL;
    uint32_t number = 0;
    BASE_TRY(p->names->find(p->names, p, term, &number, &type));
    struct cqli_expr *expr = cqli_expr_new(p, CQLI_EXPR_BIND, type, 0);
    if (!expr)
        return cqli_prepare_no_memory(p);
    expr->number = number;
    return cqli_expr_finish(p, expr, out);
}

static int prepare_column(struct cqli_scope *scope, const struct cql_term *term,
                          const struct cqli_expr **out)
{
    struct cqli_prepare *p = scope->prepare;
    if (p->names)
        return prepare_let_reference(scope, term, out);
    if (!scope->selection || !p->table)
        return base_err_set(p->err, BASE_E_SYNTAX, /* a syntax error in Cassandra too */
                            "expected a value, got column name '%.*s'; put text in single quotes",
                            BASE_SLICE_ARG(term->text));
    const struct model_column *column;
    BASE_TRY(cqli_column_find(p, term->text, &column));
    struct cqli_expr *expr = cqli_expr_new(p, CQLI_EXPR_COLUMN, column->type, 0);
    if (!expr)
        return cqli_prepare_no_memory(p);
    expr->column = column;
    return cqli_expr_finish(p, expr, out);
}

static int prepare_field(struct cqli_scope *scope, const struct cql_term *term,
                         const struct cqli_expr **out)
{
    struct cqli_prepare *p = scope->prepare;
    const struct cqli_expr *container;
    char type[CQLI_TYPE_TEXT_SIZE], text[CQLI_TERM_TEXT_SIZE];
    if (p->names && term->items->kind == CQL_TERM_COLUMN)
        return prepare_let_reference(scope, term, out);

    BASE_TRY(cqli_term_prepare(scope, term->items, NULL, &container));
    if (container->type->kind != MODEL_TYPE_UDT)
        return base_err_set(
            p->err, BASE_E_INVALID, "Invalid field selection: %s of type %s is not a user type",
            cqli_format_term(term->items, text), cqli_format_type(container->type, type));

    const uint32_t i = cqli_find_field(container->type, term->text);
    if (i == container->type->param_count)
        return base_err_set(p->err, BASE_E_INVALID, "%s of type %s has no field %.*s",
                            cqli_format_term(term->items, text),
                            cqli_format_type(container->type, type), BASE_SLICE_ARG(term->text));

    struct cqli_expr *expr = cqli_expr_new(p, CQLI_EXPR_FIELD, container->type->params[i], 1);
    if (!expr)
        return cqli_prepare_no_memory(p);
    expr->items[0] = container;
    expr->number = i;
    return cqli_expr_finish(p, expr, out);
}

static bool is_bound_omitted(const struct cql_term *bound)
{
    return !bound || (bound->kind == CQL_TERM_NULL && !bound->text.len);
}

/* Prepares an element selection c[key] or a slice c[from..to]. */
static int prepare_element_or_slice(struct cqli_scope *scope, const struct cql_term *term,
                                    const struct cqli_expr **out)
{
    struct cqli_prepare *p = scope->prepare;
    const bool slice = term->kind == CQL_TERM_SLICE;
    const struct cql_term *from = term->items->next, *upto = slice && from ? from->next : NULL;
    const struct cqli_expr *container;
    char type_text[CQLI_TYPE_TEXT_SIZE], text[CQLI_TERM_TEXT_SIZE];

    BASE_TRY(cqli_term_prepare(scope, term->items, NULL, &container));
    const struct model_type *type = container->type;
    if (!model_type_is_collection(type))
        return base_err_set(p->err, BASE_E_INVALID,
                            "Invalid %s selection: %s is of type %s is not a collection",
                            slice ? "slice" : "element", cqli_format_term(term->items, text),
                            cqli_format_type(type, type_text));

    const bool list = type->kind == MODEL_TYPE_LIST;
    if (list && (slice || !p->names)) /* a[0] is allowed on a row read by a transaction */
        return base_err_set(p->err, BASE_E_INVALID,
                            "%s selection is only allowed on sets and maps, but %s is a list",
                            slice ? "Slice" : "Element", cqli_format_term(term->items, text));

    const struct model_type *result =
        slice ? model_type_freeze(p->arena, type) : type->params[type->kind == MODEL_TYPE_MAP];
    struct cqli_expr *expr = result ? cqli_expr_new(p, slice ? CQLI_EXPR_SLICE : CQLI_EXPR_ELEMENT,
                                                    result, slice ? 3 : 2)
                                    : NULL;
    if (!expr)
        return cqli_prepare_no_memory(p);
    expr->items[0] = container;

    struct cqli_receiver key = {.type = list ? model_type_scalar(MODEL_TYPE_INT) : type->params[0]};
    BASE_TRY(cqli_format_name(p, &key.name, type->kind == MODEL_TYPE_MAP ? "key(%s)" : "value(%s)",
                              cqli_format_term(term->items, text)));
    if (!slice || !is_bound_omitted(from))
        BASE_TRY(cqli_term_prepare(scope, from, &key, &expr->items[1]));
    if (slice && !is_bound_omitted(upto))
        BASE_TRY(cqli_term_prepare(scope, upto, &key, &expr->items[2]));
    return cqli_expr_finish(p, expr, out);
}

/* Type hints. */

static const struct model_type *resolve_user_type(void *ctx, struct base_slice keyspace,
                                                  struct base_slice name)
{
    const struct cqli_prepare *p = ctx;
    if (!keyspace.len)
        keyspace = p->table ? p->table->keyspace : p->context->keyspace;
    const struct model_user_type *found =
        p->context->schema ? model_schema_type(p->context->schema, keyspace, name) : NULL;
    return found ? found->type : NULL;
}

int cqli_parse_type_name(struct cqli_scope *scope, struct base_slice text,
                         const struct model_type **out)
{
    const struct model_type_resolver resolver = {resolve_user_type, scope->prepare};
    int rc = model_type_parse(scope->prepare->arena, text, &resolver, out, scope->prepare->err);
    if (rc != BASE_OK)
        return rc == BASE_E_NOTFOUND ? base_err_wrap(scope->prepare->err, BASE_E_INVALID,
                                                     "type %.*s", BASE_SLICE_ARG(text))
                                     : rc;
    if (!(*out = model_type_freeze(scope->prepare->arena, *out))) /* values are always frozen */
        return cqli_prepare_no_memory(scope->prepare);
    return BASE_OK;
}

/* Prepares a type hint, "(type) term", which acts as the receiver of its operand. */
static int prepare_type_hint(struct cqli_scope *scope, const struct cql_term *term,
                             const struct cqli_expr **out)
{
    struct cqli_receiver to = {.name = BASE_SLICE_LIT("[selection]")};
    char text[CQLI_TERM_TEXT_SIZE], type[CQLI_TYPE_TEXT_SIZE];
    enum cqli_match match;

    BASE_TRY(cqli_parse_type_name(scope, term->text, &to.type));
    BASE_TRY(cqli_term_match(scope, term->items, to.type, &match));
    if (match == CQLI_MATCH_NONE)
        return base_err_set(scope->prepare->err, BASE_E_INVALID, "Cannot cast value %s to type %s",
                            cqli_format_term(term->items, text), cqli_format_type(to.type, type));

    if (!scope->selection)
        BASE_TRY(cqli_term_name(scope->prepare, term, false, &to.name));
    BASE_TRY(cqli_term_prepare(scope, term->items, &to, out));

    /* If the operand has another compatible type, its bytes are reinterpreted. */
    if (cqli_type_same((*out)->type, to.type))
        return BASE_OK;

    struct cqli_expr *expr = cqli_expr_new(scope->prepare, CQLI_EXPR_REINTERPRET, to.type, 1);
    if (!expr)
        return cqli_prepare_no_memory(scope->prepare);
    expr->items[0] = *out;
    return cqli_expr_finish(scope->prepare, expr, out);
}

/* Terms with an intrinsic type. */

bool cqli_term_has_intrinsic_type(const struct cql_term *term)
{
    switch (term->kind) {
    case CQL_TERM_COLUMN:
    case CQL_TERM_FIELD:
    case CQL_TERM_ELEMENT:
    case CQL_TERM_SLICE:
    case CQL_TERM_TYPE_HINT:
    case CQL_TERM_CAST:
    case CQL_TERM_CALL:
    case CQL_TERM_BINARY:
    case CQL_TERM_NEGATE:
        return true;
    default:
        return false;
    }
}

int cqli_term_prepare_typed(struct cqli_scope *scope, const struct cql_term *term,
                            const struct cqli_expr **out)
{
    BASE_ASSERT(cqli_term_has_intrinsic_type(term));
    if ((*out = memo_find(scope, term)))
        return BASE_OK;
    if (term->kind == CQL_TERM_COLUMN)
        BASE_TRY(prepare_column(scope, term, out));
    else if (term->kind == CQL_TERM_FIELD)
        BASE_TRY(prepare_field(scope, term, out));
    else if (term->kind == CQL_TERM_ELEMENT || term->kind == CQL_TERM_SLICE)
        BASE_TRY(prepare_element_or_slice(scope, term, out));
    else if (term->kind == CQL_TERM_TYPE_HINT)
        BASE_TRY(prepare_type_hint(scope, term, out));
    else
        BASE_TRY(scope->prepare->calls->prepare(scope, term, NULL, out));
    return memo_put(scope, term, *out);
}
