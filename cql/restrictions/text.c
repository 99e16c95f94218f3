/* Formatting of relations for error messages, as Cassandra prints them. */
#include "cql/expr/expr.h"
#include "cql/restrictions/restrictions.h"

static const char *const op_texts[] = {
    [CQL_OP_EQ] = "=",
    [CQL_OP_NE] = "!=",
    [CQL_OP_LT] = "<",
    [CQL_OP_LE] = "<=",
    [CQL_OP_GT] = ">",
    [CQL_OP_GE] = ">=",
    [CQL_OP_IN] = "IN",
    [CQL_OP_CONTAINS] = "CONTAINS",
    [CQL_OP_LIKE] = "LIKE",
    [CQL_OP_CONTAINS_KEY] = "CONTAINS KEY",
    [CQL_OP_IS_NOT_NULL] = "IS NOT",
    [CQL_OP_NOT_IN] = "NOT IN",
    [CQL_OP_NOT_CONTAINS] = "NOT CONTAINS",
    [CQL_OP_NOT_CONTAINS_KEY] = "NOT CONTAINS KEY",
};

const char *cqli_operator_text(enum cql_operator op)
{
    return op_texts[op];
}

static void print_columns(const struct cql_name_item *item, struct base_buf *out)
{
    base_buf_add_u8(out, '(');
    for (; item; item = item->next)
        base_buf_addf(out, item->next ? "%.*s, " : "%.*s)", BASE_SLICE_ARG(item->name));
}

static int print_relation(const struct cql_relation *relation, struct base_buf *out)
{
    if (relation->left == CQL_LEFT_TOKEN)
        base_buf_addf(out, "token");
    if (relation->left == CQL_LEFT_TOKEN || relation->left == CQL_LEFT_TUPLE)
        print_columns(relation->columns, out);
    else
        base_buf_add_slice(out, relation->columns->name);

    if (relation->left == CQL_LEFT_ELEMENT) {
        base_buf_add_u8(out, '[');
        base_buf_add_slice(out, relation->element->source);
        base_buf_add_u8(out, ']');
    }

    base_buf_addf(out, " %s ", op_texts[relation->op]);
    if (relation->value)
        base_buf_add_slice(out, relation->value->source);
    else
        base_buf_addf(out, "NULL");
    return base_buf_end(out);
}

const char *cqli_relation_text(struct cqli_prepare *p, const struct cql_relation *relation)
{
    struct base_buf text;
    base_buf_init_in_arena(&text, p->arena, 1 << 16);
    if (print_relation(relation, &text) != BASE_OK || base_buf_put_u8(&text, 0) != BASE_OK)
        return "the relation";
    return (const char *)text.data;
}
