/* Applies NOT NULL and CHECK to the values of a write, and reports a missing or duplicate key.
 *
 * A violation sets w->sqlite_rc to SQLite's extended code for the constraint. A conflict clause
 * such as OR IGNORE applies to those errors, and to no others. */
#include "vtab/write/write.h"

#include "vtab/connection/txn.h"

/* Marks the error as a constraint violation. `sqlite_rc` is SQLITE_CONSTRAINT or one of its
 * extended codes. Returns `rc`. */
static int fail_constraint(struct vtabi_write *w, int sqlite_rc, int rc)
{
    w->sqlite_rc = sqlite_rc;
    return rc;
}

int vtabi_refuse_missing_key(struct vtabi_write *w, int rc)
{
    if (w->insert && w->conflict == SQLITE_IGNORE)
        return rc;
    return fail_constraint(w, SQLITE_CONSTRAINT_NOTNULL, rc);
}

int vtabi_refuse_duplicate_key(struct vtabi_write *w)
{
    return fail_constraint(w, SQLITE_CONSTRAINT_PRIMARYKEY,
                           vtabi_report_duplicate_key(w->table, w->err));
}

static int fail_not_null(struct vtabi_write *w, struct base_slice name)
{
    return fail_constraint(w, SQLITE_CONSTRAINT_NOTNULL,
                           base_err_set(w->err, BASE_E_INVALID,
                                        "NOT NULL constraint failed: %s.%.*s", w->table->name,
                                        BASE_SLICE_ARG(name)));
}

int vtabi_check_not_null(struct vtabi_write *w)
{
    for (int i = 0; w->table->has_not_null && i < w->table->column_count; i++) {
        const int column = i + w->table->first_user_column;
        if (w->table->declared[i].is_not_null && w->binding->columns[column] &&
            !(w->insert && column == w->table->sql_key_column &&
              strcmp(w->table->declared[i].sql_type, "INTEGER") == 0) &&
            vtabi_is_assigned(w, column) && vtabi_is_new_value_null(w, column))
            return fail_not_null(w, vtabi_column_name(w->table, column));
    }
    return BASE_OK;
}

/* Applies the constraint that the schema has for `c`, if the statement assigns that column. */
static int check_column(struct vtabi_write *w, const struct model_column *c)
{
    const int column = w->binding->declared_by_id[c->id]; /* negative if it was added later */
    struct model_sql_value sql = {.kind = MODEL_SQL_NULL};
    struct model_check_term term;

    if (column < 0 ? !w->insert : !vtabi_is_assigned(w, column))
        return BASE_OK;
    if (column >= 0)
        vtabi_get_new_value(w, column, &sql);
    if (sql.kind == MODEL_SQL_NULL && model_check_is_not_null(c))
        return fail_not_null(w, c->name);
    if (sql.kind == MODEL_SQL_NULL)
        return BASE_OK;

    base_buf_reset(&w->writer->value);
    BASE_TRY(vtabi_serialize_new_value(w, column, &sql));
    const int rc = model_check_find_violation(w->schema, c, base_buf_view(&w->writer->value), NULL,
                                              &term, w->err);
    if (rc != BASE_E_INVALID)
        return rc;

    const struct sql_check *check = sql_find_check(vtabi_get_declaration(w->table, c), &term);
    if (check)
        base_err_set(w->err, rc, "CHECK constraint failed: %.*s", BASE_SLICE_ARG(check->label));
    return fail_constraint(w, SQLITE_CONSTRAINT_CHECK, rc);
}

int vtabi_check_constraints(struct vtabi_write *w)
{
    for (size_t i = 0; w->schema->has_checks && i < w->schema->column_count; i++) {
        const struct model_column *c = &w->schema->columns[i];
        if (c->check.len && (c->kind != MODEL_COLUMN_REGULAR || w->writer->row.len))
            BASE_TRY(check_column(w, c));
    }
    return BASE_OK;
}
