/* Refuses the INSERTs that would silently store or return something else than they specify, because
 * SQLite passes too little to xUpdate. The statement's text supplies the missing facts, and selects
 * only refusals (docs/design/sql.md). */
#include "vtab/write/write.h"

/* Returns INVALID if the INSERT stores a default in a column that its
 * RETURNING clause uses. SQLite evaluates that clause on the values as supplied, and would return
 * NULL. */
static int check_no_returned_default(struct vtabi_write *w)
{
    const struct vtabi_table *table = w->table;
    for (int i = 0; i < table->column_count; i++) {
        const int column = table->first_user_column + i;
        if (table->declared[i].default_value.kind == SQL_DEFAULT_NONE ||
            sqlite3_value_type(w->argv[column]) != SQLITE_NULL)
            continue;

        const struct base_slice clause = vtabi_write_get_statement(w)->returning;
        if (clause.len == 0)
            break;

        const struct base_slice name = vtabi_column_name(table, column);
        if (vtabi_may_return_column(clause, name) && vtabi_write_get_column(w, column) &&
            vtabi_takes_default(w, column))
            return base_err_set(w->err, BASE_E_INVALID,
                                "%s.%.*s: RETURNING cannot show the default of a virtual table's "
                                "column: supply the value, or SELECT it after the INSERT",
                                table->name, BASE_SLICE_ARG(name));
    }
    return BASE_OK;
}

static bool is_from_changeset(struct vtabi_table *table)
{
    if (BASE_LIKELY(table->plan_count_without_changeset == table->host->plan_count))
        return false;

    /* The session extension plans a read of the table before it inserts. */
    sqlite3_stmt *insert = vtabi_find_changeset_insert(table->host->db, table->name);
    if (!insert)
        table->plan_count_without_changeset = table->host->plan_count;
    return insert && sqlite3_stmt_busy(insert);
}

/* Over cassandra://, a mirror shows a table without a stored definition in CQL's order of columns,
 * which need not be that of its CREATE statement. */
static int check_order_is_known(struct vtabi_write *w)
{
    const struct vtabi_table *table = w->table;
    if (!table->is_mirrored || !table->attached || table->column_count == 1 ||
        vtabi_site_can(table->site, VTABI_EDIT_DEFINITIONS) ||
        vtabi_find_source(vtabi_write_get_statement(w),
                          vtabi_column_name(table, table->first_user_column)) !=
            VTABI_SOURCE_POSITION)
        return BASE_OK;

    return base_err_set(w->err, BASE_E_INVALID,
                        "the cluster does not store the order of the columns of %s; list them in "
                        "the INSERT",
                        table->name);
}

int vtabi_check_insert(struct vtabi_write *w)
{
    BASE_TRY(check_order_is_known(w));
    w->is_from_changeset = is_from_changeset(w->table);
    return check_no_returned_default(w);
}
