/* Result set of a lightweight transaction (LWT). It has the column [applied] and, if that is false,
 * the current values of the columns that Cassandra returns:
 *
 *   IF [NOT] EXISTS   all columns of the table
 *   IF c = …          the columns in the conditions, preceded by the primary key in a batch
 *
 * The result has one row for each existing row that the conditions name, with the static columns
 * repeated. If the conditions apply only to the static row, the partition's first row is returned.
 * If there is no such row, the static row is returned by itself. If nothing exists, the result has
 * only [applied].
 *
 * Cassandra reads only the columns that it needs and returns null for the others, and so does this
 * file. A regular column has its value if a row is written or a condition tests the column. The
 * same applies to static columns. */
#include "base/consistency.h"
#include "cql/auth/masks.h"
#include "cql/function/mask.h"
#include "cql/modify/modify_private.h"
#include "model/row/multicell.h"
#include "model/type/key.h"

/* State for building the result. `columns` lists the `count` columns that follow [applied]. */
struct result_builder {
    struct cqli_run *run;
    const struct model_table *table;
    const struct model_column **columns;
    size_t count;
    bool statics, regulars;       /* return the values of all static or all regular columns */
    struct base_slice static_row; /* the current static row, or empty */
    struct base_buf scratch;
    bool sees_masks;
};

static int corrupt_error(struct result_builder *s)
{
    return base_err_set(&s->run->exec->err, BASE_E_CORRUPT,
                        "cannot decode the current values returned for a failed condition");
}

/* Column selection. */

static void add_result_column(struct result_builder *s, const struct model_column *column)
{
    for (size_t i = 0; i < s->count; i++)
        if (s->columns[i] == column)
            return;
    s->columns[s->count++] = column;
}

static int choose_columns(struct result_builder *s)
{
    const struct cqli_run *run = s->run;
    size_t keys = s->table->partition_key_count + s->table->clustering_count;
    bool all = false;

    s->columns =
        base_arena_alloc(run->exec->arena, (s->table->column_count + 1) * sizeof(*s->columns));
    if (!s->columns)
        return base_err_no_memory(&s->run->exec->err, NULL);

    for (size_t i = 0; i < run->item_count; i++) {
        const struct cqli_modify *m = run->items[i].modify;
        all = all || m->if_kind == CQLI_IF_EXISTS || m->if_kind == CQLI_IF_NOT_EXISTS;
        s->statics = s->statics || (m->static_count && m->if_kind != CQLI_IF_NONE);
        s->regulars = s->regulars || m->has_row;
    }

    /* IF EXISTS and IF NOT EXISTS return every column. Other conditions return the columns that
     * they test, after the primary key in a batch. */
    for (size_t i = 0; i < (all ? s->table->column_count : run->is_batch ? keys : 0); i++)
        add_result_column(s, &s->table->columns[i]);
    for (size_t i = 0; i < run->item_count && !all; i++)
        for (size_t j = 0; j < run->items[i].modify->condition_count; j++)
            add_result_column(s, run->items[i].modify->conditions[j].column);
    return BASE_OK;
}

/* Returns true if Cassandra would have read the column, in which case its value is returned. */
static bool is_column_fetched(const struct result_builder *s, const struct model_column *column)
{
    const struct cqli_run *run = s->run;
    if (column->kind == MODEL_COLUMN_STATIC ? s->statics : s->regulars)
        return true;
    for (size_t i = 0; i < run->item_count; i++)
        for (size_t j = 0; j < run->items[i].modify->condition_count; j++)
            if (run->items[i].modify->conditions[j].column == column)
                return true;
    return false;
}

/* Sets the result's column metadata to [applied] followed by the first `value_column_count`
 * selected columns. */
static int set_column_metadata(struct result_builder *s, size_t value_column_count)
{
    struct cql_result *result = &s->run->exec->result;
    struct cql_column_spec *specs =
        base_arena_alloc(s->run->exec->arena, (value_column_count + 1) * sizeof *specs);
    if (!specs)
        return base_err_no_memory(&s->run->exec->err, NULL);
    specs[0] =
        (struct cql_column_spec){s->table->keyspace, s->table->name, BASE_SLICE_LIT("[applied]"),
                                 model_type_scalar(MODEL_TYPE_BOOLEAN)};
    for (size_t i = 0; i < value_column_count; i++)
        specs[i + 1] = (struct cql_column_spec){s->table->keyspace, s->table->name,
                                                s->columns[i]->name, s->columns[i]->type};
    result->kind = CQL_RESULT_ROWS;
    result->columns = specs;
    result->column_count = value_column_count + 1;
    return BASE_OK;
}

/* Values. */

/* Decodes the clustering values of a row into `values`, indexed by position. If the key holds only
 * their normalized form (1 for the decimal 1.00), the row stores the bytes as written, and those
 * are used. */
static int decode_clustering(struct result_builder *s, struct base_slice ckey,
                             struct base_slice row, struct base_slice *values)
{
    struct model_row head = {0};
    if (row.len && !model_row_decode(row, &head))
        return corrupt_error(s);
    if (!head.originals.len)
        return cqli_ckey_decode_values(s->table, ckey, s->run->exec->arena, values,
                                       &s->run->exec->err);
    struct base_reader originals = base_reader(head.originals);
    for (size_t i = 0; i < s->table->clustering_count; i++)
        if (!base_get_bytes(&originals, &values[i]))
            return corrupt_error(s);
    return BASE_OK;
}

/* Appends one value to the result in the native protocol's [bytes] format. */
static int put_bytes(struct result_builder *s, bool is_null, struct base_slice value)
{
    const struct cql_value cell = {is_null ? CQL_VALUE_NULL : CQL_VALUE_SET, value};
    return cqli_check_alloc(&s->run->exec->err, cqli_put_value(&s->run->exec->result.rows, &cell));
}

/* Appends the value of a column as the client may see it. */
static int put_value(struct result_builder *s, const struct model_column *column, bool is_null,
                     struct base_slice bytes)
{
    struct cql_value value = {is_null ? CQL_VALUE_NULL : CQL_VALUE_SET, bytes};
    struct cqli_eval eval = {.arena = s->run->exec->arena, .err = &s->run->exec->err};
    if (s->sees_masks && column->mask.len)
        BASE_TRY(cqli_mask_apply(column, &eval, &value));
    return put_bytes(s, value.state != CQL_VALUE_SET, value.bytes);
}

static int put_column(struct result_builder *s, const struct model_column *column,
                      const struct base_slice *clustering, struct base_slice row)
{
    struct base_slice value = {0};
    bool is_null = true;

    base_buf_reset(&s->scratch);
    switch (column->kind) {
    case MODEL_COLUMN_PARTITION_KEY:
        BASE_TRY(model_pkey_get_value(s->run->mutations.first->pkey, s->table->partition_key_count,
                                      column->position, &s->scratch, &value, &s->run->exec->err));
        return put_value(s, column, false, value);
    case MODEL_COLUMN_CLUSTERING:
        return put_value(s, column, !clustering, clustering ? clustering[column->position] : value);
    case MODEL_COLUMN_STATIC:
        row = s->static_row;
        break;
    case MODEL_COLUMN_REGULAR:
        break;
    }

    if (is_column_fetched(s, column))
        BASE_TRY(model_row_get_column(row, column->id, column->type, &s->scratch, &value, &is_null,
                                      &s->run->exec->err));
    return put_value(s, column, is_null, value);
}

/* Appends a result row with [applied] = false. If `ckey` is empty, it shows only the static row. */
static int put_row(struct result_builder *s, struct base_slice ckey, struct base_slice row)
{
    struct base_slice *clustering = NULL;
    static const uint8_t no;
    if (ckey.len) {
        clustering = base_arena_alloc(s->run->exec->arena,
                                      (s->table->clustering_count + 1) * sizeof *clustering);
        if (!clustering)
            return base_err_no_memory(&s->run->exec->err, NULL);
        BASE_TRY(decode_clustering(s, ckey, row, clustering));
    }
    BASE_TRY(put_bytes(s, false, base_slice(&no, 1)));
    for (size_t i = 0; i < s->count; i++)
        BASE_TRY(put_column(s, s->columns[i], clustering, row));
    s->run->exec->result.row_count++;
    return BASE_OK;
}

/* Returns true if the static row has a cell in a column for which is_column_fetched() is true. */
static bool has_statics(const struct result_builder *s)
{
    struct model_cells it;
    struct model_cell cell;
    if (!s->static_row.len || !model_cells_open(s->static_row, &it))
        return false;
    while (model_cells_next(&it, &cell) > 0) {
        const struct model_column *column = model_table_column_by_id(s->table, cell.column);
        if (column && is_column_fetched(s, column))
            return true;
    }
    return false;
}

/* Appends a result row for each existing row in `current`, the encoded rows that the failed write
 * returned. Saves the static row in s->static_row. Sets *any if a row was appended. */
static int put_current_rows(struct result_builder *s, struct base_slice current, bool *any)
{
    struct base_reader in = base_reader(current);
    struct base_slice ckey, row;
    uint64_t count;
    if (current.len == 0)
        return BASE_OK;

    if (!base_get_varint(&in, &count))
        return corrupt_error(s);
    for (uint64_t i = 0; i < count; i++) {
        if (!base_get_bytes(&in, &ckey) || !base_get_bytes(&in, &row))
            return corrupt_error(s);

        if (ckey.len == 0) {
            s->static_row = row;
        } else if (row.len) {
            *any = true;
            BASE_TRY(put_row(s, ckey, row));
        }
    }
    return BASE_OK;
}

/* Builds the result for conditions that did not hold. `first` is the partition's first row if the
 * conditions name no row, and NULL otherwise. */
static int build_not_applied_result(struct cqli_run *run, const struct model_live_row *first)
{
    struct result_builder s = {.run = run, .table = run->mutations.first->table};
    bool any = false;
    s.sees_masks = s.table->has_masks && cqli_sees_masks(run->exec, s.table);
    BASE_TRY(choose_columns(&s));

    base_buf_init(&s.scratch, CQLI_WRITE_LEN_MAX);
    int rc = put_current_rows(&s, base_buf_view(&run->write.current), &any);
    if (rc == BASE_OK && !any && ((first && first->ckey.len) || has_statics(&s))) {
        any = true;
        rc = put_row(&s, first ? first->ckey : (struct base_slice){0},
                     first ? first->row : (struct base_slice){0});
    }
    base_buf_fini(&s.scratch);

    BASE_TRY(rc);
    return set_column_metadata(&s, any ? s.count : 0);
}

/* Builds a result that has only the [applied] column. */
static int build_applied_column(struct cqli_run *run, bool applied)
{
    struct result_builder s = {.run = run, .table = run->mutations.first->table};
    uint8_t value = applied;
    run->exec->result.row_count = 1;
    BASE_TRY(put_bytes(&s, false, base_slice(&value, 1)));
    return set_column_metadata(&s, 0);
}

static void finish_not_applied(struct cqli_run *run, const struct model_live_row *first)
{
    struct cql_exec *exec = run->exec;
    exec->rc = build_not_applied_result(run, first);
    if (exec->rc == BASE_OK && exec->result.row_count == 0)
        exec->rc = build_applied_column(run, false);
}

/* Reading the partition's first row. */

static enum cql_progress poll_first_row(struct cqli_run *run)
{
    struct cql_ports *ports = run->exec->ports;
    if (ports->ops->read_next(ports, run->read) == CQL_PENDING)
        return CQL_PENDING;
    /* The write was not applied regardless of this read. If the read fails, omit the row. */
    finish_not_applied(run, run->read->rc == BASE_OK ? &run->read->row : NULL);
    ports->ops->read_close(ports, run->read);
    return CQL_DONE;
}

static void first_row_ready(struct cql_read *read)
{
    struct cqli_run *run = read->ctx;
    BASE_ASSERT(run->stage == CQLI_RUN_READING_RESULT);
    if (poll_first_row(run) == CQL_DONE)
        cqli_exec_finish(run->exec);
}

/* Starts reading the partition's first row, which a failed LWT returns when its conditions name
 * only the static row. The read is serial, so that the row is no older than the conditions. */
static enum cql_progress read_first_row(struct cqli_run *run)
{
    const struct cqli_partition *partition = run->mutations.first;
    struct cql_exec *exec = run->exec;
    if (!run->read && !(run->read = base_arena_alloc(exec->arena, sizeof *run->read))) {
        exec->rc = base_err_no_memory(&exec->err, NULL);
        return CQL_DONE;
    }

    run->cmd = MODEL_READ_INIT;
    run->cmd.table_id = partition->table->id;
    run->cmd.epoch = run->items[0].modify->epoch;
    run->cmd.pkey = partition->pkey;
    run->cmd.slices = model_slices_all;
    run->cmd.row_limit = 1;
    run->cmd.now_s = run->now_s;

    *run->read = (struct cql_read){
        .cmd = &run->cmd,
        .table = partition->table,
        .consistency = run->write.spec.local_serial ? BASE_CL_LOCAL_SERIAL : BASE_CL_SERIAL,
        .ready = first_row_ready,
        .ctx = run};
    run->stage = CQLI_RUN_READING_RESULT;
    return poll_first_row(run);
}

enum cql_progress cqli_build_lwt_result(struct cqli_run *run, bool applied)
{
    bool conditions_have_row = run->mutations.first->table->clustering_count == 0;
    for (size_t i = 0; i < run->row_conditions_count; i++)
        conditions_have_row = conditions_have_row || run->row_conditions[i].ckey.len;
    if (!applied && !conditions_have_row)
        return read_first_row(run);
    if (applied)
        run->exec->rc = build_applied_column(run, true);
    else
        finish_not_applied(run, NULL);
    return CQL_DONE;
}
