/* Tells the session what a cursor has read from a cluster, so that it can check the writes that
 * depend on it (docs/design/transactions.md#plain-cql). Only cassandra:// needs this. */
#include "vtab/read/cursor.h"

#include "model/type/key.h"

/* Notes the columns of `kind` that the statement uses as NULL in an absent row. */
static int note_nulls(struct cursor *c, const struct model_live_row *row,
                      enum model_column_kind kind, struct base_err *err)
{
    for (int i = 0; i < c->binding->cell_count; i++) {
        const int column = c->binding->cells[i];
        const struct model_column *stored = c->binding->columns[column];
        if (stored->kind == kind && vtabi_is_column_used(c->plan.columns_used, column))
            BASE_TRY(node_txn_note_values(c->site->session, c->binding->table, row, stored, err));
    }
    return BASE_OK;
}

int vtabi_cursor_note_absences(struct cursor *c, struct part_read *part,
                               const struct model_live_row *live, struct base_err *err)
{
    static const uint8_t only_row = MODEL_KEY_AT;
    const struct model_read *cmd = &part->cmd;
    const bool is_end = !live->pkey.len;
    struct model_live_row row = {.pkey = cmd->pkey, .ckey = base_slice(&only_row, 1)};

    if (c->plan.kind != VTABI_PLAN_PARTITION || !cmd->pkey.len || cmd->filter_count || cmd->rank)
        return BASE_OK;

    if (!c->plan.prefix_count && !c->plan.lower && !c->plan.upper)
        return part->passed_count++ == 0 && is_end
                   ? note_nulls(c, &row,
                                vtabi_cursor_looks_up_rows(c) ? MODEL_COLUMN_REGULAR
                                                              : MODEL_COLUMN_STATIC,
                                err)
                   : BASE_OK;

    /* A read that reaches its limit is repeated without one, so an end is a real one. */
    while (vtabi_cursor_looks_up_rows(c) && part->passed_count < cmd->slices.count) {
        const size_t i = part->passed_count++;
        row.ckey = cmd->slices.ranges[cmd->reversed ? cmd->slices.count - 1 - i : i].lo;
        if (!is_end && base_slice_equal(row.ckey, live->ckey))
            break;
        BASE_TRY(note_nulls(c, &row, MODEL_COLUMN_REGULAR, err));
    }
    return BASE_OK;
}

/* Sets the keys of *row, a row of `table`, from its `values`. They are allocated in `arena`. */
static int encode_keys(const struct model_table *table, struct model_live_row *row,
                       struct base_arena *arena, struct base_err *err)
{
    const size_t count = table->partition_key_count;
    struct base_slice *parts = base_arena_alloc(arena, count * sizeof *parts);
    struct base_buf pk, pkey, ckey;
    bool is_exact;
    if (!parts)
        return base_err_no_memory(err, "read");

    base_buf_init_in_arena(&pk, arena, MODEL_KEY_LEN_MAX);
    base_buf_init_in_arena(&pkey, arena, MODEL_PKEY_LEN_MAX);
    base_buf_init_in_arena(&ckey, arena, MODEL_CKEY_LEN_MAX);

    for (size_t i = 0; i < count; i++)
        parts[i] = row->values[table->columns[i].id];
    int rc = model_pk_compose(parts, count, &pk, err);

    for (size_t i = 0; rc == BASE_OK && i < table->clustering_count; i++) {
        const struct model_column *column = &table->columns[count + i];
        rc = model_ckey_put(column->type, column->descending, row->values[column->id], &ckey,
                            &is_exact, err);
    }

    if (rc == BASE_OK && (model_pkey_put(base_buf_view(&pk), &pkey) != BASE_OK ||
                          model_ckey_end(MODEL_KEY_AT, &ckey) != BASE_OK))
        rc = base_err_no_memory(err, "read");
    row->pkey = base_buf_view(&pkey);
    row->ckey = base_buf_view(&ckey);
    return rc;
}

/* Notes a column of a materialized view, and the view's key, as values of its base table's row. */
static int note_in_base_row(struct cursor *c, const struct model_column *read,
                            struct base_arena *arena, struct base_err *err)
{
    const struct model_table *view = c->binding->table;
    const struct model_table *table =
        model_schema_table_by_id(c->binding->schema, view->view->table_id);
    const size_t key_count = view->partition_key_count + view->clustering_count;
    const struct model_column **columns =
        base_arena_alloc(arena, (key_count + 1) * sizeof *columns);
    struct base_slice *values = base_arena_zalloc(arena, table->next_column_id * sizeof *values);
    struct model_live_row row = {.values = values};

    if (!columns || !values)
        return base_err_no_memory(err, "read");

    for (size_t i = 0; i <= key_count; i++) {
        const struct model_column *column = i < key_count ? &view->columns[i] : read;
        struct base_slice value;
        bool is_present;
        if (!(columns[i] = model_table_column(table, column->name)))
            return base_err_set(err, BASE_E_STALE, "a column was changed concurrently");
        BASE_TRY(vtabi_row_get_value(&c->row, column, &value, &is_present, err));
        if (is_present && base_arena_copy(arena, value, &values[columns[i]->id]) != BASE_OK)
            return base_err_no_memory(err, "read");
    }

    BASE_TRY(encode_keys(table, &row, arena, err));
    for (size_t i = 0; i <= key_count; i++)
        BASE_TRY(node_txn_note_values(c->site->session, table, &row, columns[i], err));
    return BASE_OK;
}

int vtabi_cursor_note_value(struct cursor *c, int column, struct base_err *err)
{
    const struct model_column *stored = c->binding->columns[column];
    BASE_AUTO_ARENA(arena);
    if (!stored)
        return BASE_OK;
    if (!c->binding->table->view)
        return node_txn_note_values(c->site->session, c->binding->table, &c->row.live, stored, err);
    return note_in_base_row(c, stored, &arena, err);
}
