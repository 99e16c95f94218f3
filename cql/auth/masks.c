/* Finds the uses of masked columns in a statement (masks.h). A view's columns have the names and
 * the ids of their base columns. */
#include "cql/auth/masks.h"

#include "cql/auth/requirements.h"
#include "model/type/type.h"

static void note(const struct model_column **use, const struct model_column *column)
{
    if (column && column->mask.len)
        *use = column;
}

static void note_names(const struct model_column **use, const struct model_table *owner,
                       const struct cql_name_item *item)
{
    for (; item; item = item->next)
        note(use, model_table_column(owner, item->name));
}

static void note_relations(const struct model_column **use, const struct model_table *owner,
                           const struct cql_relation *relation)
{
    for (; relation; relation = relation->next)
        note_names(use, owner, relation->columns);
}

/* Notes the columns in a selector: all of them if `all` is set, and otherwise the multi-cell ones
 * inside writetime, maxwritetime or ttl, whose results show which cells exist. */
static void note_selector(const struct model_column **use, const struct model_table *owner,
                          const struct cql_term *term, bool all, bool in_times)
{
    static const char *const times[] = {"writetime", "maxwritetime", "ttl"};
    const struct model_column *column =
        term->kind == CQL_TERM_COLUMN ? model_table_column(owner, term->text) : NULL;
    if (column && (all || (in_times && model_type_is_multicell(column->type))))
        note(use, column);
    for (size_t i = 0; term->kind == CQL_TERM_CALL && i < BASE_COUNT(times); i++)
        in_times |= base_slice_equal(term->name.name, base_slice_str(times[i]));
    for (const struct cql_term *item = term->items; item; item = item->next) {
        if (all && term->kind == CQL_TERM_UDT) /* it may be a map whose keys are columns */
            note(use, model_table_column(owner, item->field));
        note_selector(use, owner, item, all, in_times);
    }
}

/* Notes the columns that `table`, if it is a view, compares with a value to choose its rows. */
static void note_view_filter(const struct model_column **use, const struct model_table *owner,
                             const struct model_table *table)
{
    for (size_t i = 0; table->view && i < table->view->condition_count; i++)
        if (table->view->conditions[i].test != MODEL_VIEW_NOT_NULL)
            note(use, model_table_column_by_id(owner, table->view->conditions[i].column));
}

/* Notes the columns by which a SELECT chooses, orders or groups its rows. The stored order and
 * the groups of the primary key do not count, because they involve no value from the client. */
static void note_row_choice(const struct model_column **use, const struct model_table *owner,
                            const struct cql_prepared *p)
{
    const struct cql_statement *s = p->statement;
    note_relations(use, owner, s->where);
    note_view_filter(use, owner, p->table);
    if (p->sorts_rows)
        note_names(use, owner, s->select.order_by);
    for (const struct cql_term *term = s->select.group_by; term; term = term->next)
        if (term->kind != CQL_TERM_COLUMN)
            note_selector(use, owner, term, true, false);
}

/* A transaction would test and store the values of a LET, so they are never masked. */
static void note_select(struct cqli_mask_uses *uses, const struct model_table *owner,
                        const struct cql_statement *s)
{
    for (size_t i = 0; s->let.len && s->select.star && i < owner->column_count; i++)
        note(&uses->revealed, &owner->columns[i]);
    for (const struct cql_selector *each = s->select.selectors; each; each = each->next) {
        const bool is_marked = base_slice_equal(each->alias, BASE_SLICE_LIT(CQL_UNMASKED_ALIAS));
        note_selector(&uses->revealed, owner, each->term, s->let.len || is_marked, false);
    }
}

/* The errors of a sum may quote it. Changing a list by index or by value reads the list. */
static void note_write(struct cqli_mask_uses *uses, const struct model_table *owner,
                       const struct cql_modify *m)
{
    note_relations(&uses->tested, owner, m->conditions);
    for (const struct cql_assignment *a = m->assignments; a; a = a->next) {
        const struct model_column *column = model_table_column(owner, a->column);
        const struct model_type *type = column->type;
        const bool is_sum =
            a->value->kind == CQL_TERM_BINARY && a->value->items->kind == CQL_TERM_COLUMN;
        if (is_sum && !model_type_is_collection(type) && type->kind != MODEL_TYPE_COUNTER)
            note(&uses->revealed, column);
        if (type->kind == MODEL_TYPE_LIST && (a->element || (is_sum && a->value->op == '-')))
            note(&uses->tested, column);
    }
    for (const struct cql_deletion *d = m->deletions; d; d = d->next) {
        const struct model_column *column = model_table_column(owner, d->column);
        if (d->element && column->type->kind == MODEL_TYPE_LIST)
            note(&uses->tested, column);
    }
}

struct cqli_mask_uses cqli_find_mask_uses(const struct cql_prepared *p,
                                          const struct model_table *owner)
{
    const struct cql_statement *s = p->statement;
    const struct cql_modify *m = &s->modify;
    struct cqli_mask_uses uses = {0};

    if (p->kind == CQL_SELECT) {
        note_select(&uses, owner, s);
        note_row_choice(&uses.tested, owner, p);
    } else if (p->kind == CQL_CREATE_VIEW) {
        note_relations(&uses.tested, owner, s->where);
    } else if (p->kind == CQL_ALTER_TABLE) {
        note_names(&uses.revealed, owner, s->names);
        if (s->alter == CQL_ALTER_MASK)
            note(&uses.revealed, model_table_column(owner, s->columns->name));
    } else {
        const bool tests_key =
            m->if_exists || m->if_not_exists || m->conditions || p->computes_from_row;

        /* A conditional write reveals whether a row with the given key exists. */
        for (size_t i = 0; tests_key && i < owner->partition_key_count + owner->clustering_count;
             i++)
            note(&uses.tested, &owner->columns[i]);
        note_write(&uses, owner, m);
    }
    return uses;
}

struct cqli_mask_uses cqli_find_access_mask_uses(const struct cql_access *access,
                                                 const struct model_table *owner)
{
    struct cqli_mask_uses uses = {.revealed = access->masked};
    if (access->permission == CQL_PERMISSION_SELECT)
        note_view_filter(&uses.tested, owner, access->table);
    return uses;
}

bool cqli_sees_masks(const struct cql_exec *exec, const struct model_table *owner)
{
    const struct cql_prepared *p = exec->prepared;
    if (p && p->kind == CQL_SELECT && cqli_find_mask_uses(p, owner).revealed)
        return false; /* it began with UNMASK, and a REVOKE since then must not give it masks */

    struct cql_access read = {CQL_PERMISSION_SELECT, .table = owner};
    for (size_t i = 0; i < owner->column_count; i++)
        note(&read.masked, &owner->columns[i]);
    return cqli_authorize(exec, &read, NULL) != BASE_OK;
}
