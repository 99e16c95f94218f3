/* Preparation of a WHERE clause. Relations are converted to one restriction per column; the columns
 * of a multi-column relation share theirs.
 *
 * Invariants:
 * 1. A restriction's columns are adjacent.
 * 2. Every expression is prepared with its column's type, so its value can be used as a key
 *    component. */
#include "cql/restrictions/restrictions.h"
#include "cql/expr/expr.h"
#include "model/schema/table.h"
#include "model/type/type.h"

/* Bind marker names. */

/* Builds a bind marker name from a range of columns, such as "(a,b)" or "in(a)". */
static int format_tuple_bind_name(struct cqli_prepare *p, const char *before, uint32_t first,
                                  uint32_t count, struct base_slice *out)
{
    struct base_buf text;
    base_buf_init_in_arena(&text, p->arena, 1 << 20);
    base_buf_addf(&text, "%s", before);
    for (uint32_t i = 0; i < count; i++)
        base_buf_addf(&text, i ? ",%.*s" : "%.*s",
                      BASE_SLICE_ARG(p->table->columns[first + i].name));
    base_buf_add_u8(&text, ')');
    *out = base_buf_view(&text);
    return base_buf_end(&text) == BASE_OK ? BASE_OK : cqli_prepare_no_memory(p);
}

/* Operands. */

/* Sets *out to the type of column `first` or, if `multi` is set, to the tuple of the types of
 * `count` columns. */
static int column_type(struct cqli_prepare *p, uint32_t first, uint32_t count, bool multi,
                       const struct model_type **out)
{
    *out = p->table->columns[first].type;
    if (!multi)
        return BASE_OK;
    const struct model_type **params =
        base_arena_alloc(p->arena, count * sizeof(const struct model_type *));
    if (!params)
        return cqli_prepare_no_memory(p);
    for (uint32_t i = 0; i < count; i++)
        params[i] = p->table->columns[first + i].type;
    *out = cqli_make_collection_type(p->arena, MODEL_TYPE_TUPLE, params, count);
    return *out ? BASE_OK : cqli_prepare_no_memory(p);
}

static int prepare_operand(struct cqli_prepare *p, const struct cqli_restriction *r,
                           const struct cql_term *term, struct cqli_operand *out)
{
    const struct model_type *type;
    struct base_slice name;
    *out = (struct cqli_operand){.count = r->count};

    if (r->multi && term->kind != CQL_TERM_TUPLE) {
        BASE_TRY(column_type(p, r->first, r->count, true, &type));
        BASE_TRY(format_tuple_bind_name(p, "(", r->first, r->count, &name));
        return cqli_expr_prepare(p, term, name, type, &out->whole);
    }

    if (r->multi && term->item_count != r->count)
        return base_err_set(p->err, BASE_E_INVALID,
                            "Expected %u elements in value tuple, but got %u: %.*s", r->count,
                            term->item_count, BASE_SLICE_ARG(term->source));
    out->items = base_arena_zalloc(p->arena, r->count * sizeof *out->items);
    if (!out->items)
        return cqli_prepare_no_memory(p);

    const struct cql_term *item = r->multi ? term->items : term;
    for (uint32_t i = 0; i < r->count; i++, item = item->next) {
        const struct model_column *column = &p->table->columns[r->first + i];
        BASE_TRY(cqli_expr_prepare(p, item, column->name, column->type, &out->items[i]));
    }
    return BASE_OK;
}

/* Prepares the right-hand side of IN, which is a list of operands or one bind marker for the whole
 * list. */
static int prepare_in(struct cqli_prepare *p, struct cqli_restriction *r,
                      const struct cql_term *term)
{
    if (term->kind != CQL_TERM_TUPLE) {
        const struct model_type *item;
        struct base_slice name;
        BASE_TRY(column_type(p, r->first, r->count, r->multi, &item));
        const struct model_type *type =
            cqli_make_collection_type(p->arena, MODEL_TYPE_LIST, &item, 1);
        if (!type)
            return cqli_prepare_no_memory(p);
        BASE_TRY(format_tuple_bind_name(p, "in(", r->first, r->count, &name));
        return cqli_expr_prepare(p, term, name, type, &r->list);
    }

    r->operands = base_arena_zalloc(p->arena, (term->item_count + 1) * sizeof *r->operands);
    if (!r->operands)
        return cqli_prepare_no_memory(p);
    for (const struct cql_term *item = term->items; item; item = item->next) {
        BASE_TRY(prepare_operand(p, r, item, &r->operands[r->operand_count]));
        r->operand_count++;
    }

    if (r->operand_count == 1)
        r->kind = CQLI_RESTRICTION_EQ; /* as in Cassandra, IN with one value is = */
    return BASE_OK;
}

/* Column relations. */

enum cql_operator cqli_operator_strip_not(enum cql_operator op)
{
    switch (op) {
    case CQL_OP_NE:
        return CQL_OP_EQ;
    case CQL_OP_NOT_IN:
        return CQL_OP_IN;
    case CQL_OP_NOT_CONTAINS:
        return CQL_OP_CONTAINS;
    case CQL_OP_NOT_CONTAINS_KEY:
        return CQL_OP_CONTAINS_KEY;
    default:
        return op;
    }
}

/* Returns true for [NOT] CONTAINS [KEY]. */
static bool is_containment(enum cql_operator op)
{
    op = cqli_operator_strip_not(op);
    return op == CQL_OP_CONTAINS || op == CQL_OP_CONTAINS_KEY;
}

static int check_slice_type(struct cqli_prepare *p, const struct model_column *column)
{
    const struct model_type *type = column->type;
    if (!model_type_has_duration(type))
        return BASE_OK;
    const char *what = type->kind == MODEL_TYPE_DURATION ? "duration columns"
                       : type->kind == MODEL_TYPE_TUPLE  ? "tuples containing durations"
                       : type->kind == MODEL_TYPE_UDT    ? "UDTs containing durations"
                                                         : "collections containing durations";
    return base_err_set(p->err, BASE_E_INVALID, "Slice restrictions are not supported on %s", what);
}

static const char *type_text(struct cqli_prepare *p, const struct model_type *type)
{
    struct base_buf text;
    base_buf_init_in_arena(&text, p->arena, 1 << 16);
    if (model_type_print(type, &text) != BASE_OK || base_buf_put_u8(&text, 0) != BASE_OK)
        return "";
    return (const char *)text.data;
}

/* Checks that the column's type supports the relation. The checks are in Cassandra's order. */
static int check_column(struct cqli_prepare *p, const struct cql_relation *relation,
                        const struct model_column *column)
{
    const struct model_type *type = column->type;
    struct base_slice name = column->name;
    bool element = relation->left == CQL_LEFT_ELEMENT;
    const enum cql_operator op = cqli_operator_strip_not(relation->op);

    if (op == CQL_OP_CONTAINS_KEY && type->kind != MODEL_TYPE_MAP)
        return base_err_set(p->err, BASE_E_INVALID, "Cannot use %s on non-map column %.*s",
                            cqli_operator_text(relation->op), BASE_SLICE_ARG(name));
    if (op == CQL_OP_CONTAINS && !model_type_is_collection(type))
        return base_err_set(p->err, BASE_E_INVALID, "Cannot use %s on non-collection column %.*s",
                            cqli_operator_text(relation->op), BASE_SLICE_ARG(name));

    if (element && type->kind == MODEL_TYPE_LIST)
        return base_err_set(
            p->err, BASE_E_INVALID,
            "Indexes on list entries (%.*s[index] = value) are not currently supported.",
            BASE_SLICE_ARG(name));
    if (element && type->kind != MODEL_TYPE_MAP)
        return base_err_set(p->err, BASE_E_INVALID, "Column %.*s cannot be used as a map",
                            BASE_SLICE_ARG(name));
    if (element && type->frozen)
        return base_err_set(
            p->err, BASE_E_INVALID,
            "Map-entry equality predicates on frozen map column %.*s are not supported",
            BASE_SLICE_ARG(name));
    if (element && op != CQL_OP_EQ)
        return base_err_set(p->err, BASE_E_INVALID,
                            "Only EQ relations are supported on map entries");

    if (model_type_is_multicell(type) && type->kind == MODEL_TYPE_UDT)
        return base_err_set(
            p->err, BASE_E_INVALID,
            "Non-frozen UDT column '%.*s' (%s) cannot be restricted by any relation",
            BASE_SLICE_ARG(name), type_text(p, type));
    if (model_type_is_multicell(type) && !element && !is_containment(op))
        return base_err_set(p->err, BASE_E_INVALID,
                            "Collection column '%.*s' (%s) cannot be restricted by a '%s' relation",
                            BASE_SLICE_ARG(name), type_text(p, type),
                            cqli_operator_text(relation->op));
    return BASE_OK;
}

/* Prepares a CONTAINS, CONTAINS KEY or map[key] = value relation, or the negation of one. */
static int prepare_contains(struct cqli_prepare *p, const struct cql_relation *relation,
                            struct cqli_restriction *r)
{
    const struct model_column *column = &p->table->columns[r->first];
    const struct model_type *type = column->type;
    struct cqli_containment *c = base_arena_zalloc(p->arena, sizeof *c);
    if (!c)
        return cqli_prepare_no_memory(p);

    r->kind = CQLI_RESTRICTION_CONTAINS;
    r->contains = c;
    const enum cql_operator op = cqli_operator_strip_not(relation->op);
    const bool is_negated = op != relation->op;

    if (op == CQL_OP_CONTAINS_KEY) {
        c->op = is_negated ? MODEL_FILTER_NOT_CONTAINS_KEY : MODEL_FILTER_CONTAINS_KEY;
        return cqli_expr_prepare_part(p, relation->value, "key", column, type->params[0],
                                      &c->value);
    }

    if (op == CQL_OP_CONTAINS) {
        c->op = is_negated ? MODEL_FILTER_NOT_CONTAINS : MODEL_FILTER_CONTAINS;
    } else {
        c->op = is_negated ? MODEL_FILTER_NOT_ENTRY : MODEL_FILTER_ENTRY;
        BASE_TRY(
            cqli_expr_prepare_part(p, relation->element, "key", column, type->params[0], &c->key));
    }
    return cqli_expr_prepare_part(p, relation->value, "value", column,
                                  type->params[type->kind == MODEL_TYPE_MAP ? 1 : 0], &c->value);
}

static int prepare_like(struct cqli_prepare *p, const struct cql_relation *relation,
                        struct cqli_restriction *r)
{
    const struct model_column *column = &p->table->columns[r->first];
    r->kind = CQLI_RESTRICTION_CONTAINS;
    if (!(r->contains = base_arena_zalloc(p->arena, sizeof *r->contains)))
        return cqli_prepare_no_memory(p);
    r->contains->op = MODEL_FILTER_LIKE;
    BASE_TRY(
        cqli_expr_prepare(p, relation->value, column->name, column->type, &r->contains->value));
    if (model_type_is_textual(column->type))
        return BASE_OK;
    return base_err_set(p->err, BASE_E_INVALID,
                        "Cannot use LIKE on non-text column %.*s: use = or a range instead",
                        BASE_SLICE_ARG(column->name));
}

static bool is_equality_or_bound(enum cql_operator op)
{
    return op == CQL_OP_EQ || op == CQL_OP_LT || op == CQL_OP_LE || op == CQL_OP_GT ||
           op == CQL_OP_GE;
}

/* Makes the new restriction `r` an equality or a one-sided slice. Returns its operand, which the
 * caller prepares, or NULL if memory is exhausted. */
static struct cqli_operand *begin_comparison(struct cqli_prepare *p, enum cql_operator op,
                                             struct cqli_restriction *r)
{
    BASE_ASSERT(is_equality_or_bound(op));
    if (op == CQL_OP_EQ) {
        r->kind = CQLI_RESTRICTION_EQ;
        r->operands = base_arena_zalloc(p->arena, sizeof *r->operands);
        r->operand_count = 1;
        return r->operands;
    }
    r->kind = CQLI_RESTRICTION_SLICE;
    r->lo_inclusive = op == CQL_OP_GE;
    r->hi_inclusive = op == CQL_OP_LE;
    return op == CQL_OP_GT || op == CQL_OP_GE ? &r->lo : &r->hi;
}

/* Prepares the right-hand side of `relation` into the new restriction `r`, whose `first` and
 * `count` are already set. */
static int prepare_right_side(struct cqli_prepare *p, const struct cql_relation *relation,
                              struct cqli_restriction *r)
{
    if (is_containment(relation->op) || relation->left == CQL_LEFT_ELEMENT)
        return prepare_contains(p, relation, r);
    if (relation->op == CQL_OP_LIKE)
        return prepare_like(p, relation, r);

    const enum cql_operator op = cqli_operator_strip_not(relation->op);
    if (op != relation->op) { /* A negation is an unbounded slice that excludes its operands. */
        struct cqli_restriction *excluded = base_arena_alloc(p->arena, sizeof *excluded);
        if (!excluded)
            return cqli_prepare_no_memory(p);
        *excluded = *r;
        r->kind = CQLI_RESTRICTION_SLICE;
        r->excluded = excluded;
        r = excluded;
    }

    r->is_between = relation->is_between;
    if (op == CQL_OP_IN) {
        r->kind = CQLI_RESTRICTION_IN;
        return prepare_in(p, r, relation->value);
    }

    for (uint32_t i = 0; op != CQL_OP_EQ && i < r->count; i++)
        BASE_TRY(check_slice_type(p, &p->table->columns[r->first + i]));
    struct cqli_operand *operand = begin_comparison(p, op, r);
    return operand ? prepare_operand(p, r, relation->value, operand) : cqli_prepare_no_memory(p);
}

static int find_column(struct cqli_prepare *p, struct base_slice name, uint32_t *out)
{
    const struct model_column *column;
    BASE_TRY(cqli_column_find(p, name, &column));
    *out = (uint32_t)(column - p->table->columns);
    return BASE_OK;
}

/* Resolves the columns of a multi-column relation, which must be consecutive clustering columns. */
static int resolve_tuple_columns(struct cqli_prepare *p, const struct cql_relation *relation,
                                 struct cqli_restriction *r)
{
    const struct model_table *table = p->table;
    r->multi = true;
    for (const struct cql_name_item *item = relation->columns; item; item = item->next) {
        uint32_t at;
        BASE_TRY(find_column(p, item->name, &at));

        if (table->columns[at].kind != MODEL_COLUMN_CLUSTERING)
            return base_err_set(p->err, BASE_E_INVALID,
                                "Multi-column relations can only be applied to clustering columns "
                                "but was applied to: %.*s",
                                BASE_SLICE_ARG(item->name));
        if (r->count && at >= r->first && at < r->first + r->count)
            return base_err_set(p->err, BASE_E_INVALID,
                                "Column \"%.*s\" appeared twice in a relation: %s",
                                BASE_SLICE_ARG(item->name), cqli_relation_text(p, relation));
        if (r->count && at != r->first + r->count)
            return base_err_set(p->err, BASE_E_INVALID,
                                "Clustering columns must appear in the PRIMARY KEY order in "
                                "multi-column relations: %s",
                                cqli_relation_text(p, relation));

        if (r->count == 0)
            r->first = at;
        r->count++;
    }
    return BASE_OK;
}

/* Token relations. */

static int check_token_columns(struct cqli_prepare *p, const struct cql_relation *relation)
{
    const struct model_table *table = p->table;
    size_t n = 0, key_column_count = 0;
    bool in_order = true;

    for (const struct cql_name_item *item = relation->columns; item; item = item->next, n++) {
        uint32_t at;
        BASE_TRY(find_column(p, item->name, &at));
        key_column_count += table->columns[at].kind == MODEL_COLUMN_PARTITION_KEY;
        in_order = in_order && at == n;
    }

    if (in_order && n == table->partition_key_count)
        return BASE_OK;

    if (key_column_count < table->partition_key_count)
        return base_err_set(
            p->err, BASE_E_INVALID,
            "The token() function must be applied to all partition key components or none of them");
    if (key_column_count > table->partition_key_count)
        return base_err_set(p->err, BASE_E_INVALID,
                            "The token() function contains duplicate partition key components");
    if (n > key_column_count)
        return base_err_set(p->err, BASE_E_INVALID,
                            "The token() function must contains only partition key components");
    const struct cqli_restriction key = {.count = (uint32_t)table->partition_key_count};
    return base_err_set(p->err, BASE_E_INVALID,
                        "The token function arguments must be in the partition key order: %s",
                        cqli_common_columns(p, &key, &key));
}

/* Prepares a relation on token() and merges it into r->token. */
static int add_token_relation(struct cqli_prepare *p, struct cqli_restrictions *r,
                              const struct cql_relation *relation)
{
    struct cqli_restriction *added = base_arena_zalloc(p->arena, sizeof *added);
    BASE_TRY(added ? check_token_columns(p, relation) : cqli_prepare_no_memory(p));
    added->count = (uint32_t)p->table->partition_key_count;

    if (!is_equality_or_bound(relation->op))
        return base_err_set(p->err, BASE_E_INVALID, "%s cannot be used with the token function",
                            cqli_operator_text(relation->op));

    struct cqli_operand *operand = begin_comparison(p, relation->op, added);
    if (!operand)
        return cqli_prepare_no_memory(p);
    operand->count = added->count;
    BASE_TRY(cqli_expr_prepare(p, relation->value, BASE_SLICE_LIT("partition key token"),
                               model_type_scalar(MODEL_TYPE_BIGINT), &operand->whole));

    if (!r->token) {
        r->token = added;
        return BASE_OK;
    }
    if (r->token->kind != added->kind && r->token->kind == CQLI_RESTRICTION_SLICE)
        return base_err_set(
            p->err, BASE_E_INVALID,
            "Columns \"%s\" cannot be restricted by both an equality and an inequality relation",
            cqli_common_columns(p, added, added));
    return cqli_restriction_merge(p, r->token, added);
}

/* The whole clause. */

static int add_relation(struct cqli_prepare *p, struct cqli_restrictions *r,
                        const struct cql_relation *relation)
{
    if (relation->left == CQL_LEFT_TOKEN)
        return add_token_relation(p, r, relation);

    struct cqli_restriction *added = base_arena_zalloc(p->arena, sizeof *added);
    if (!added)
        return cqli_prepare_no_memory(p);

    if (relation->left == CQL_LEFT_TUPLE) {
        BASE_TRY(resolve_tuple_columns(p, relation, added));
    } else {
        added->count = 1;
        BASE_TRY(find_column(p, relation->columns->name, &added->first));
    }

    if (relation->op == CQL_OP_IS_NOT_NULL)
        return base_err_set(p->err, BASE_E_INVALID, "Unsupported restriction: %s",
                            cqli_relation_text(p, relation));
    if (relation->left == CQL_LEFT_FIELD)
        return base_err_set(p->err, BASE_E_INVALID,
                            "A field of a user type cannot be restricted in WHERE: %s",
                            cqli_relation_text(p, relation));
    if (r->use != CQLI_FOR_SELECT && (is_containment(relation->op) || relation->op == CQL_OP_LIKE))
        return base_err_set(p->err, BASE_E_INVALID, "Cannot use %s with %s",
                            cqli_restrictions_statement_name(r), cqli_operator_text(relation->op));

    if (!added->multi)
        BASE_TRY(check_column(p, relation, &p->table->columns[added->first]));
    BASE_TRY(prepare_right_side(p, relation, added));
    cqli_restriction_find_index(p, r, added);

    if (relation->op == CQL_OP_LIKE && !added->indexed && !r->allow_filtering)
        return base_err_set(
            p->err, BASE_E_INVALID,
            "%s needs ALLOW FILTERING, or a prefix pattern and an index other than SAI",
            cqli_relation_text(p, relation));
    return cqli_restrictions_add(p, r, added);
}

static bool is_static(const struct cqli_prepare *p, struct base_slice name)
{
    const struct model_column *column = model_table_column(p->table, name);
    return column && column->kind == MODEL_COLUMN_STATIC;
}

/* Returns true if an UPDATE or DELETE writes only static columns and has IF conditions on no
 * others. */
static bool uses_only_statics(const struct cqli_prepare *p)
{
    const struct cql_modify *modify = &p->statement->modify;
    for (const struct cql_assignment *a = modify->assignments; a; a = a->next) {
        if (!is_static(p, a->column))
            return false;
    }
    for (const struct cql_deletion *d = modify->deletions; d; d = d->next) {
        if (!is_static(p, d->column))
            return false;
    }
    for (const struct cql_relation *r = modify->conditions; r; r = r->next) {
        if (!r->columns || !is_static(p, r->columns->name))
            return false;
    }
    return modify->assignments || modify->deletions;
}

int cqli_restrictions_prepare(struct cqli_prepare *p, const struct cql_relation *where,
                              enum cqli_restrict_for use, bool allow_filtering,
                              bool selects_only_statics, const struct cqli_restrictions **out)
{
    BASE_ASSERT(p->table);
    struct cqli_restrictions *r = base_arena_zalloc(p->arena, sizeof *r);
    *out = NULL;
    if (!r)
        return cqli_prepare_no_memory(p);

    r->use = use;
    r->table = p->table;
    r->allow_filtering = allow_filtering;
    r->only_statics = use == CQLI_FOR_SELECT ? selects_only_statics : uses_only_statics(p);
    r->by_column = base_arena_zalloc(p->arena, p->table->column_count * sizeof *r->by_column);
    if (!r->by_column)
        return cqli_prepare_no_memory(p);

    for (; where; where = where->next)
        BASE_TRY(add_relation(p, r, where));
    BASE_TRY(cqli_restrictions_validate(p, r));
    *out = r;
    return BASE_OK;
}

/* Returns the marker number if `c` is an equality with a bare bind marker, and -1 otherwise. */
static int pk_bind(const struct cqli_restriction *c)
{
    if (!c || c->kind != CQLI_RESTRICTION_EQ || c->operand_count != 1 || c->operands[0].whole)
        return -1;
    return cqli_expr_bind_number(c->operands[0].items[0]);
}

int cqli_restrictions_pk_binds(struct cqli_prepare *p, const struct cqli_restrictions *r,
                               const uint16_t **out, size_t *count)
{
    size_t n = r->table->partition_key_count;
    uint16_t *binds = base_arena_alloc(p->arena, n * sizeof *binds);
    *out = NULL;
    *count = 0;
    if (!binds)
        return cqli_prepare_no_memory(p);
    for (size_t i = 0; i < n; i++) {
        int bind = pk_bind(r->by_column[i]);
        if (bind < 0)
            return BASE_OK;
        binds[i] = (uint16_t)bind;
    }
    *out = binds;
    *count = n;
    return BASE_OK;
}
