/* Binds, compares and reports the UNIQUE constraints of a virtual table (unique.h). */
#include "vtab/table/unique.h"

#include "node/query/unique.h"

int vtabi_uniques_bind(struct vtabi_binding *binding, struct base_err *err)
{
    const struct model_table *table = binding->table;
    struct model_unique u;
    for (struct base_reader in = model_uniques_begin(table); model_uniques_next(table, &in, &u);) {
        if (u.state == MODEL_UNIQUE_PENDING)
            continue;
        struct vtabi_unique *all =
            sqlite3_realloc64(binding->uniques, (binding->unique_count + 1) * sizeof *all);
        if (!all)
            return base_err_no_memory(err, NULL);

        /* SQLite tests the newest constraint first. */
        memmove(all + 1, all, binding->unique_count++ * sizeof *all);
        all[0] = (struct vtabi_unique){u, model_unique_get_claims(binding->schema, table, u.tag)};
        binding->uniques = all;
    }
    return BASE_OK;
}

int vtabi_uniques_compare(const struct vtabi_definition *wanted,
                          const struct vtabi_definition *stored, const struct model_table *found,
                          struct base_err *err)
{
    struct model_unique u;
    size_t unnamed_count = 0;
    for (struct base_reader in = model_uniques_begin(found); model_uniques_next(found, &in, &u);)
        unnamed_count += u.name.len == 0;

    /* The definition may use the names that the columns had before an ALTER TABLE. */
    const bool is_as_stored =
        base_slice_equal(wanted->uniques, stored->uniques) && unnamed_count == wanted->unique_count;
    if (is_as_stored || (unnamed_count <= wanted->unique_count &&
                         model_table_covers_uniques(found, base_reader(wanted->uniques))))
        return BASE_OK;
    return base_err_set(err, BASE_E_EXISTS,
                        "table %.*s.%.*s exists with a different definition: it has other UNIQUE "
                        "constraints; declare those, and add more with ringlet_alter('CREATE "
                        "UNIQUE INDEX …')",
                        BASE_SLICE_ARG(found->keyspace), BASE_SLICE_ARG(found->name));
}

int vtabi_unique_build(struct vtabi_table *table, struct base_slice name,
                       const uint32_t *column_ids, size_t count, bool keeps_pending, uint32_t *tag,
                       struct base_err *err)
{
    struct model_unique unique = {.name = name, .column_count = count};
    if (count > MODEL_UNIQUE_COLUMNS_MAX)
        return base_err_set(err, BASE_E_LIMIT, "a UNIQUE index can have at most %d columns",
                            MODEL_UNIQUE_COLUMNS_MAX);
    for (size_t i = 0; i < count; i++)
        unique.columns[i] = model_table_column_by_id(table->binding->table, column_ids[i]);

    struct node_session *session = table->link->session;
    struct vtabi_binding *binding = vtabi_binding_acquire(table->binding);
    int rc = node_unique_build(session, binding->table->id, &unique, keeps_pending, err);
    if (rc == BASE_E_CONDITION)
        rc = vtabi_unique_fail(table, &unique, err);
    vtabi_binding_release(binding);

    /* Another session has written the claims. */
    *tag = unique.tag;
    return rc == BASE_OK ? node_session_advance_snapshot(session, err) : rc;
}

int vtabi_unique_fail(const struct vtabi_table *table, const struct model_unique *unique,
                      struct base_err *err)
{
    const struct vtabi_binding *binding = table->binding;
    struct base_buf names;
    base_buf_init(&names, VTABI_BUF_MAX);

    /* The hidden column of an index comes first if it has an expression, and otherwise last. */
    if (model_sql_is_index_column(unique->columns[0]))
        base_buf_addf(&names, "index '%.*s'", BASE_SLICE_ARG(unique->name));
    for (size_t i = 0; i < unique->column_count && !model_sql_is_index_column(unique->columns[i]);
         i++) {
        const struct model_column *column = unique->columns[i];
        const int declared = binding->declared_by_id[column->id];
        const struct base_slice name =
            declared < 0 ? column->name : vtabi_column_name(table, declared);
        base_buf_addf(&names, "%s%s.%.*s", i ? ", " : "", table->name, BASE_SLICE_ARG(name));
    }

    const int rc = base_buf_end(&names) == BASE_OK
                       ? base_err_set(err, BASE_E_CONDITION, "UNIQUE constraint failed: %.*s",
                                      BASE_SLICE_ARG(base_buf_view(&names)))
                       : base_err_no_memory(err, NULL);
    base_buf_fini(&names);
    return rc;
}
