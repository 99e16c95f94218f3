/* Name resolution for LET variables. A reference row.column may appear wherever a value may. It
 * resolves to an index in the array of values, after those of the bind markers: column i of a LET
 * has the index `first` + i. */
#include "cql/transaction/transaction_private.h"

const struct cqli_let *cqli_let_find(const struct cqli_transaction *t, struct base_slice name)
{
    for (size_t i = 0; i < t->let_count; i++)
        if (base_slice_equal(t->lets[i].name, name))
            return &t->lets[i];
    return NULL;
}

const struct cqli_let *cqli_find_referenced_let(const struct cqli_transaction *t,
                                                const struct cql_term *term)
{
    const struct cqli_let *let =
        term->kind == CQL_TERM_COLUMN ? cqli_let_find(t, term->text) : NULL;
    for (const struct cql_term *item = term->items; !let && item; item = item->next)
        let = cqli_find_referenced_let(t, item);
    return let;
}

/* Resolves row.column to its index in the array of values (*number) and its type. */
static int find_name(const struct cqli_let_resolver *names, struct cqli_prepare *p,
                     const struct cql_term *term, uint32_t *number, const struct model_type **type)
{
    const struct cqli_transaction *t = BASE_CONTAINER(names, struct cqli_transaction, names);
    const struct cql_term *row = term->kind == CQL_TERM_FIELD ? term->items : term;
    const struct cqli_let *let = cqli_let_find(t, row->text);

    if (!let)
        return base_err_set(p->err, BASE_E_INVALID, "Cannot resolve reference to tuple '%.*s'.",
                            BASE_SLICE_ARG(row->text));
    if (row == term)
        return base_err_set(
            p->err, BASE_E_INVALID,
            "Row reference (%.*s) can only be used with IS NULL/IS NOT NULL conditions",
            BASE_SLICE_ARG(row->text));

    for (uint32_t i = 0; i < let->select.column_count; i++)
        if (base_slice_equal(let->select.columns[i].name, term->text)) {
            *number = let->first + i;
            *type = let->select.columns[i].type;
            return BASE_OK;
        }

    return base_err_set(p->err, BASE_E_INVALID, "Column '%.*s' does not exist in tuple '%.*s'.",
                        BASE_SLICE_ARG(term->text), BASE_SLICE_ARG(row->text));
}

void cqli_names_init(struct cqli_transaction *t)
{
    t->names.find = find_name;
}
