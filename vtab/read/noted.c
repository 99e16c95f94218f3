/* Tells the session what a cursor has read from a cluster, so that it can check the writes that
 * depend on it (docs/design/transactions.md#plain-cql). Only plain CQL needs this. */
#include "vtab/read/cursor.h"

#include "model/type/key.h"
#include "node/conditional/dependencies.h"

/* Returns true if the cursor finds the rows of an UPDATE or a DELETE. SQLite opens that cursor
 * before those of subqueries. */
static bool is_target(const struct cursor *c)
{
    const struct vtabi_write_facts facts = vtabi_table_classify_write(c->table);
    if (!c->table->joined || !facts.may_be_target || facts.is_insert)
        return false;

    for (const struct cursor *o = c->next_open; o; o = o->next_open)
        if (o->table == c->table &&
            (!o->execution.filter_calls || o->plan.statement_number == c->plan.statement_number))
            return false;
    return true;
}

void vtabi_cursor_choose_role(struct cursor *c)
{
    c->role = !is_target(c)                        ? VTABI_GUARD
              : c->plan.columns_used == UINT64_MAX ? VTABI_UPDATED
                                                   : VTABI_DELETED;
    if (c->role == VTABI_DELETED)
        c->cmd.times = true;
}

/* Returns true if the statement uses one of the table's columns of that kind. */
static bool uses_kind(const struct cursor *c, enum model_column_kind kind)
{
    for (int i = 0, at = c->table->first_user_column; i < c->table->column_count; i++, at++)
        if (c->binding->columns[at] && c->binding->columns[at]->kind == kind &&
            vtabi_is_column_used(c->plan.columns_used, at))
            return true;
    return false;
}

/* Notes the static columns that the statement uses as NULL in an empty partition. */
static int note_nulls(struct cursor *c, const struct model_live_row *row, struct base_err *err)
{
    for (int i = 0; i < c->binding->cell_count; i++) {
        const int column = c->binding->cells[i];
        const struct model_column *stored = c->binding->columns[column];
        if (stored->kind == MODEL_COLUMN_STATIC &&
            vtabi_is_column_used(c->plan.columns_used, column))
            BASE_TRY(node_txn_note_values(c->site->session, c->binding->table, row, stored, err));
    }
    return BASE_OK;
}

/* Notes the rows that `part` has looked up in vain before `live`, and that row itself. */
static int note_lookups(struct cursor *c, struct part_read *part, const struct model_live_row *live,
                        struct base_err *err)
{
    static const uint8_t only_row = MODEL_KEY_AT;
    const struct model_read *cmd = &part->cmd;
    const struct model_table *table = c->binding->table;
    const bool is_guard = c->role == VTABI_GUARD;
    struct model_live_row row = {.pkey = cmd->pkey, .ckey = base_slice(&only_row, 1)};

    /* A read that reaches its limit is repeated without one, so an end is a real one. */
    while (cmd->pkey.len && part->passed_count < cmd->slices.count) {
        const size_t i = part->passed_count++;
        if (table->clustering_count)
            row.ckey = cmd->slices.ranges[cmd->reversed ? cmd->slices.count - 1 - i : i].lo;
        if (live->pkey.len && base_slice_equal(row.ckey, live->ckey))
            break;
        BASE_TRY(node_txn_note_lookup(c->site->session, table, &row, is_guard, err));
    }
    return live->ckey.len ? node_txn_note_lookup(c->site->session, table, live, is_guard, err)
                          : BASE_OK;
}

/* Returns true if the run finds the rows of a partition for another purpose than to change them.
 * The conditions on static values protect a read of nothing else. */
static bool is_range_guard(const struct cursor *c)
{
    return c->role == VTABI_GUARD && c->plan.kind == VTABI_PLAN_PARTITION &&
           !c->binding->table->view && !vtabi_cursor_looks_up_rows(c) &&
           (!c->binding->has_static || !uses_kind(c, MODEL_COLUMN_STATIC) ||
            uses_kind(c, MODEL_COLUMN_CLUSTERING) || uses_kind(c, MODEL_COLUMN_REGULAR));
}

static enum node_search classify_search(const struct cursor *c, bool is_at_end)
{
    if (is_range_guard(c))
        return is_at_end ? NODE_SEARCH_WHOLE_RANGE : NODE_SEARCH_FIRST_ROWS;
    return c->role == VTABI_GUARD &&
                   (c->plan.kind != VTABI_PLAN_PARTITION || c->binding->table->view)
               ? NODE_SEARCH_SCAN
               : NODE_SEARCH_OWN_ROWS;
}

int vtabi_cursor_note_match(struct cursor *c, struct base_err *err)
{
    const struct vtabi_host *host = c->table->host;
    return !sqlite3_get_autocommit(host->db) && !host->unlogged && c->row.live.ckey.len &&
                   is_range_guard(c)
               ? node_txn_note_lookup(c->site->session, c->binding->table, &c->row.live, true, err)
               : BASE_OK;
}

int vtabi_cursor_note_row(struct cursor *c, struct part_read *part, bool is_first,
                          const struct model_live_row *live, struct base_err *err)
{
    const struct model_table *table = c->binding->table;
    const struct model_read *cmd = &part->cmd;
    const bool is_by_partition = c->plan.kind == VTABI_PLAN_PARTITION && !table->view;
    if (c->role == VTABI_DELETED && live->pkey.len && table->clustering_count &&
        cmd->slices.count == 1 && !cmd->filter_count && !cmd->rank && !cmd->reversed &&
        !vtabi_cursor_looks_up_rows(c) && c->plan.kind != VTABI_PLAN_KEY && !part->result)
        BASE_TRY(node_txn_note_deletable(c->site->session, table, live, is_first,
                                         c->execution.began_us, err));

    if (!c->route.notes_values)
        return BASE_OK;
    if (is_by_partition && vtabi_cursor_looks_up_rows(c))
        return note_lookups(c, part, live, err);
    if (is_first && !live->pkey.len && is_by_partition && cmd->pkey.len && !c->plan.prefix_count &&
        !c->plan.lower && !c->plan.upper && !cmd->filter_count && !cmd->rank)
        BASE_TRY(note_nulls(c, &(struct model_live_row){.pkey = cmd->pkey}, err));

    const enum node_search kind = classify_search(c, !live->pkey.len);
    if (!c->plan.filter_count)
        BASE_TRY(vtabi_cursor_note_match(c, err));
    if (c->execution.is_noted && kind != NODE_SEARCH_WHOLE_RANGE)
        return BASE_OK;

    c->execution.is_noted = true;
    return node_txn_note_search(c->site->session, table->view ? table->view->table_id : table->id,
                                kind, err);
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
