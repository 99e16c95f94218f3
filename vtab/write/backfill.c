/* Gives the existing rows the default or the derived value of a new column (write.h).
 *
 * Each value gets the timestamp and the expiry time of its row. The row therefore keeps its
 * writetime and its ttl, and any later write or deletion prevails. A default is as old as the row's
 * oldest part, so that it loses against every assignment that a push brings or meets. Only a
 * transaction that has written the table uses the current time.
 *
 * Where a transaction has a size limit, the committed rows are filled outside it. That is safe
 * because the column stays hidden unless the transaction commits. The rows that the transaction has
 * written are then filled in a second pass, inside it. */
#include "vtab/write/write.h"

#include "base/consistency.h"
#include "model/row/mutation.h"
#include "model/row/times.h"
#include "model/schema/outbox.h"
#include "model/schema/sql_definition.h"
#include "node/query/edits.h"
#include "node/session/past_reads.h"

#define BATCH_BYTES (64u << 10)

struct backfill {
    struct vtabi_write write; /* its writer holds the serialized default and the unsent mutations */
    const struct model_column *column;
    bool has_default;
    const char *problem; /* why no row may exist, or NULL */
    bool is_in_transaction, has_written;
    size_t mutation_count;
    int64_t first_expiry_s; /* of the other values of the current row */
};

static void note_part(struct vtabi_write *w, int64_t ts, int64_t expires_s)
{
    w->ts = ts > w->ts ? ts : w->ts;
    w->expires_s = expires_s > w->expires_s ? expires_s : w->expires_s;
}

/* Sets the times of the write to those of the row's other columns. Returns false if the row needs
 * no write, because it has `value` with that expiry time. A value without data is NULL. */
static bool adopt_row_times(struct backfill *b, const struct model_row *head,
                            struct base_slice value)
{
    struct vtabi_write *w = &b->write;
    struct model_cell cell;
    int64_t present_s = -1, oldest_ts = head->flags & MODEL_ROW_LIVENESS ? head->row_ts : INT64_MAX;
    w->ts = MODEL_TS_NONE;
    w->expires_s = 0;
    b->first_expiry_s = MODEL_EXPIRY_NEVER;

    if (head->flags & MODEL_ROW_LIVENESS)
        note_part(w, head->row_ts, head->ttl ? head->expires_s : MODEL_EXPIRY_NEVER);
    for (struct model_cells it = model_cells_begin(head); model_cells_next(&it, &cell) > 0;) {
        const int64_t expires_s =
            cell.flags & MODEL_CELL_EXPIRING ? cell.local_s : MODEL_EXPIRY_NEVER;
        if (model_cell_is_live(&cell) && cell.column == b->column->id) {
            present_s = b->has_default || base_slice_equal(cell.value, value) ? expires_s : 0;
        } else if (model_cell_is_live(&cell)) {
            note_part(w, cell.ts, expires_s);
            oldest_ts = cell.ts < oldest_ts ? cell.ts : oldest_ts;
            b->first_expiry_s = expires_s < b->first_expiry_s ? expires_s : b->first_expiry_s;
        }
    }

    if (b->has_default && present_s < 0 && oldest_ts < w->ts)
        w->ts = oldest_ts;

    /* A read may show the transaction's own writes with timestamps in the future, and the commit
     * may redate them, so this write takes its place in their order. */
    if (b->is_in_transaction && b->has_written)
        w->ts = node_table_timestamp(w->table->link->node, w->schema->id);
    return w->expires_s && (value.data ? w->expires_s != present_s : present_s >= 0);
}

static int send_mutations(struct backfill *b)
{
    struct node_session *session = b->write.table->link->session;
    const struct model_write spec = {.mutations = base_buf_view(&b->write.writer->mutation),
                                     .mutation_count = b->mutation_count,
                                     .consistency = b->write.consistency};
    const unsigned flags = NODE_WRITE_UNGUARDED | (b->has_written ? 0 : NODE_WRITE_GIVEN_TIMESTAMP);

    const int rc = !spec.mutation_count ? BASE_OK
                   : b->is_in_transaction
                       ? node_write_rows(session, b->write.schema, &spec, flags, b->write.err)
                       : node_write(session, b->write.schema, &spec, NULL, b->write.err);
    base_buf_reset(&b->write.writer->mutation);
    b->mutation_count = 0;
    return rc;
}

static int fill_row(struct backfill *b, const struct model_live_row *live)
{
    struct vtabi_writer *buffers = b->write.writer;
    struct model_row_builder row;
    struct model_row head;
    if (b->problem)
        return base_err_set(b->write.err, BASE_E_INVALID, "%s", b->problem);
    if (!live->ckey.len)
        return BASE_OK;
    if (!model_row_decode(live->row, &head))
        return BASE_E_CORRUPT;

    struct base_slice value = {0};
    if (b->has_default)
        value = buffers->value.len ? base_buf_view(&buffers->value) : BASE_SLICE_LIT("");
    if (!adopt_row_times(b, &head, value))
        return BASE_OK;

    base_buf_reset(&buffers->row);
    BASE_TRY(model_row_begin(&row, &buffers->row, b->write.ts));
    if (head.originals.len)
        BASE_TRY(model_row_put_originals(&row, head.originals));
    BASE_TRY(vtabi_put_value(&b->write, &row, b->column, value));
    model_row_end(&row);

    BASE_TRY(model_mutation_put_row(&buffers->mutation, b->write.schema->id, live->pkey, live->ckey,
                                    base_buf_view(&buffers->row)));
    b->mutation_count++;
    return b->is_in_transaction || buffers->mutation.len >= BATCH_BYTES ? send_mutations(b)
                                                                        : BASE_OK;
}

/* Scans the table once for the struct backfill at `arg`. */
static int fill_rows(void *arg, struct base_err *err)
{
    struct backfill *b = arg;
    struct node_read *read = NULL;
    struct model_live_row live;
    struct model_read cmd = MODEL_READ_INIT;
    cmd.table_id = b->write.schema->id;
    cmd.epoch = b->write.binding->schema->epoch;
    cmd.slices = model_slices_all;
    cmd.times = cmd.spares_cache = true;

    int rc = node_read_open(b->write.table->link->session, b->write.schema, &cmd,
                            b->write.consistency, &read, err);
    while (rc == BASE_OK && (rc = node_read_next(read, &live, err)) == BASE_OK && live.pkey.len)
        rc = fill_row(b, &live);
    node_read_free(read);

    return rc == BASE_OK ? send_mutations(b) : rc;
}

/* Serializes the default, or sets b->problem if it cannot be given to existing rows. */
static int prepare_value(struct backfill *b, int column)
{
    struct vtabi_write *w = &b->write;
    const struct vtabi_declared_column *declared = vtabi_get_declaration(w->table, b->column);
    const struct vtabi_default *clause = &declared->default_value;
    struct model_check_term term;
    b->has_default = clause->kind != VTABI_DEFAULT_NONE;
    if (!b->has_default && !declared->is_not_null)
        return BASE_OK;

    if (!b->has_default)
        b->problem = "Cannot add a NOT NULL column with default value NULL";
    else if (clause->kind != VTABI_DEFAULT_CONSTANT)
        b->problem = "Cannot add a column with non-constant default";
    else if (b->column->kind == MODEL_COLUMN_STATIC || model_table_has_counters(w->schema))
        b->problem = "Cannot add a STATIC or counter column with a default to a table with rows";
    else if (b->has_written && model_table_get_outbox(w->binding->schema, w->schema))
        b->problem = "Cannot add a default to a pushed table after the transaction has written it, "
                     "because all rows would get new write times; add the column first";
    if (b->problem)
        return BASE_OK;

    BASE_TRY(vtabi_serialize_new_value(w, column, &clause->constant));
    const int rc =
        b->column->check.len
            ? model_check_find_violation(w->schema, b->column, base_buf_view(&w->writer->value),
                                         NULL, &term, w->err)
            : BASE_OK;
    b->problem = rc == BASE_E_INVALID ? "CHECK constraint failed" : NULL;
    return b->problem ? BASE_OK : rc;
}

/* Returns true if the transaction may have written the table. */
static bool has_written(const struct vtabi_table *table)
{
    for (const struct vtabi_table *other = table->host->tables; other; other = other->next)
        if (other->wrote && other->binding &&
            base_uuid_equal(other->binding->table->id, table->binding->table->id))
            return true;
    return table->link->has_cql_write;
}

static int backfill(struct vtabi_table *table, uint32_t column_id, struct base_err *err)
{
    const struct vtabi_link *link = table->link;
    struct vtabi_binding *binding = table->binding;
    struct backfill b = {.write = {.table = table,
                                   .binding = binding,
                                   .schema = binding->table,
                                   .writer = &table->writer,
                                   .consistency = BASE_CL_QUORUM,
                                   .err = err},
                         .column = model_table_column_by_id(binding->table, column_id),
                         .has_written = has_written(table)};
    base_buf_reset(&table->writer.mutation);
    base_buf_reset(&table->writer.value);
    BASE_TRY(prepare_value(&b, binding->declared_by_id[column_id]));

    /* A standalone transaction has no limit unless its table has one of these properties. Its
     * snapshot would not show the first pass. */
    const bool is_limited =
        !node_is_standalone(link->node) ||
        ((binding->table->view_count || binding->table->options.transactional) &&
         !node_session_has_snapshot(link->session) && !b.has_written);
    if (is_limited && !b.problem) {
        node_txn_set_filling(link->session, binding->table->id, column_id);
        const int rc = node_run_outside_transaction(link->session, fill_rows, &b, err);
        node_txn_set_filling(link->session, binding->table->id, 0);
        if (rc != BASE_OK || !b.has_written)
            return rc;
    }

    b.is_in_transaction = true;
    return fill_rows(&b, err);
}

int vtabi_backfill(struct vtabi_table *table, uint32_t column_id, struct base_err *err)
{
    /* A function of the host may read the table, and so bind it again. */
    struct vtabi_binding *binding = vtabi_binding_acquire(table->binding);
    const int rc = backfill(table, column_id, err);
    vtabi_binding_release(binding);
    return rc;
}
