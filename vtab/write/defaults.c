/* Makes the defaults of an INSERT fill only a new row (docs/design/sql.md).
 *
 * A row is built with its defaults, and node_upsert_rows() removes them if the row exists. The
 * lookups in a cluster are faster in groups, so the rows of a statement are "deferred" in the
 * writer until there are enough or the statement ends. */
#include "vtab/write/write.h"

#include "vtab/connection/txn.h"

#define DEFERRED_BYTES_MAX ((size_t)1 << 20)

static enum sql_default_kind get_omitted_default(const struct vtabi_write *w, int column)
{
    const int index = column - w->table->first_user_column;
    return w->naming[index] == VTABI_OMITTED ? w->table->declared[index].default_value.kind
                                             : SQL_DEFAULT_NONE;
}

static bool has_random_default(const struct vtabi_write *w, const int *columns, size_t count)
{
    for (size_t i = 0; i < count; i++)
        if (sql_default_varies_by_row(get_omitted_default(w, columns[i])))
            return true;
    return false;
}

/* Returns true if the INSERT takes a default for a column of this kind, and must first look whether
 * that is new. */
static bool needs_lookup(const struct vtabi_write *w, enum model_column_kind kind)
{
    const struct vtabi_binding *binding = w->binding;
    bool has_default = false;
    for (int i = 0;
         w->insert_flags & VTABI_INSERT_OMITS_DEFAULT && !has_default && i < binding->cell_count;
         i++)
        has_default = get_omitted_default(w, binding->cells[i]) != SQL_DEFAULT_NONE &&
                      vtabi_write_get_column(w, binding->cells[i])->kind == kind;

    return has_default && w->conflict != SQLITE_REPLACE && !w->has_writetime &&
           !vtabi_table_is_blind(w->table) && !model_table_has_counters(w->schema) &&
           !has_random_default(w, binding->partition, w->schema->partition_key_count) &&
           (kind == MODEL_COLUMN_STATIC ||
            !has_random_default(w, binding->clustering, w->schema->clustering_count));
}

int vtabi_choose_static_defaults(struct vtabi_write *w)
{
    struct model_live_row live;
    if (!w->binding->has_static || !needs_lookup(w, MODEL_COLUMN_STATIC))
        return BASE_OK;

    const int rc = vtabi_probe(w, base_buf_view(&w->writer->pkey), (struct base_slice){0}, 0, &live,
                               &w->has_static_values);
    vtabi_close_probe(w);
    return rc;
}

bool vtabi_has_conditional_defaults(const struct vtabi_write *w)
{
    return w->writer->row.len && needs_lookup(w, MODEL_COLUMN_REGULAR);
}

static void discard_rows(struct vtabi_table *table)
{
    struct vtabi_deferred_rows *d = &table->writer->deferred;
    vtabi_binding_release(d->binding);
    d->binding = NULL;
    d->spec.mutation_count = 0;
    base_buf_reset(&d->mutations);
}

static int submit_rows(struct vtabi_table *table, struct base_err *err)
{
    struct vtabi_deferred_rows *d = &table->writer->deferred;
    if (BASE_LIKELY(!d->spec.mutation_count))
        return BASE_OK;

    d->spec.mutations = base_buf_view(&d->mutations);
    const int rc = node_upsert_rows(table->site->session, d->binding->table, &d->spec,
                                    d->is_default.data, d->flags, err);
    discard_rows(table);
    return rc;
}

void vtabi_end_statement_rows(struct vtabi_table *table, bool is_undone)
{
    struct base_err err;
    table->writer->columns.is_pinned = false;
    table->writer->columns.unpinned_count = 0;
    if (is_undone)
        discard_rows(table);

    base_err_clear(&err);
    const int rc = submit_rows(table, &err);
    if (rc != BASE_OK)
        node_txn_abort(table->site->session, rc, &err);
}

/* Begins a group of deferred rows that are like the present one. */
static int begin_group(struct vtabi_write *w)
{
    struct vtabi_deferred_rows *d = &w->writer->deferred;
    discard_rows(w->table);
    d->flags = 0;
    if (node_txn_get_protection(w->table->site->session, NULL) == NODE_PROTECT_VALUES)
        BASE_TRY(vtabi_txn_prepare_conditional_insert(w->table, w->conflict, &d->flags, w->err));

    base_buf_reset(&d->is_default);
    for (uint32_t id = 0; id < w->binding->id_count; id++) {
        const int column = w->binding->declared_by_id[id];
        base_buf_add_u8(&d->is_default,
                        column >= 0 && get_omitted_default(w, column) != SQL_DEFAULT_NONE);
    }
    d->binding = vtabi_binding_acquire(w->binding);
    d->spec = (struct model_write){.consistency = w->consistency, .local_serial = w->local_serial};
    d->first_value = w->argv[0];
    return base_buf_end(&d->is_default);
}

int vtabi_upsert_row(struct vtabi_write *w)
{
    struct vtabi_deferred_rows *d = &w->writer->deferred;
    const struct vtabi_column_lists *c = &w->writer->columns;
    if (d->binding != w->binding || d->spec.consistency != w->consistency)
        BASE_TRY(submit_rows(w->table, w->err));
    if (!d->spec.mutation_count)
        BASE_TRY(begin_group(w));

    w->table->wrote = true;
    BASE_TRY(base_buf_put_slice(&d->mutations, base_buf_view(&w->writer->mutation)));
    d->spec.mutation_count++;

    /* The next step of a trigger may read the row. */
    const bool may_wait =
        c->is_pinned && c->is_direct && d->mutations.len < DEFERRED_BYTES_MAX &&
        d->spec.mutation_count < node_max_grouped_upserts(w->table->site->session, w->schema);
    return may_wait ? BASE_OK : submit_rows(w->table, w->err);
}
