/* Writes encoded rows (rows.h) whose validity depends on the stored ones. The partitions are
 * written in *chunks*, one after another. Each is a transaction that keeps the rows' timestamps,
 * and writes nothing if one of its rows is at fault. */
#include "cql/modify/rows.h"

#include "cql/core/guard.h"
#include "cql/exec.h"
#include "cql/modify/modify_private.h"
#include "model/row/mutation.h"
#include "model/row/transaction.h"
#include "model/schema/schema.h"
#include "model/type/key.h"

enum { CHUNK_PARTITIONS = MODEL_TRANSACTION_PARTITIONS_MAX / 2 };

struct writer {
    struct cqli_run *run;
    struct cql_rows *rows;
    struct cqli_mutations chunk;
    struct cqli_partition *rest; /* the partitions of the later chunks */
    size_t fault_len;            /* of the faults of the earlier chunks */
    struct cql_transaction port;
};

/* Returns a required column that has no value in the row after a deletion at `deleted_us`, or NULL.
 * A dead row needs none. */
static const struct model_column *find_missing(const struct cqli_run *run,
                                               const struct model_row *row, int64_t deleted_us)
{
    const struct cql_rows *rows = run->items->modify->rows;
    bool is_live =
        model_row_liveness_ts(row) > deleted_us && (!row->ttl || row->expires_s > run->now_s);
    size_t found = 0;
    struct model_cell cell;

    for (struct model_cells it = model_cells_begin(row); model_cells_next(&it, &cell) > 0;) {
        const bool has_value = model_cell_is_live(&cell) && cell.ts > deleted_us;
        is_live |= has_value;
        found +=
            found < rows->required_count && has_value && cell.column == rows->required[found]->id;
    }
    return is_live && found < rows->required_count ? rows->required[found] : NULL;
}

/* A row has a condition if its newest values lack a required one, since a stored tombstone may
 * delete the older ones. */
static bool has_condition(const struct cqli_run *run, const struct cqli_row_part *part)
{
    struct model_row row;
    struct model_cell cell;
    if (run->items->modify->rows->are_new || !model_row_decode(part->row, &row))
        return run->items->modify->rows->are_new;

    int64_t newest_us = model_row_liveness_ts(&row);
    for (struct model_cells it = model_cells_begin(&row); model_cells_next(&it, &cell) > 0;)
        if (model_cell_is_live(&cell) && cell.ts > newest_us)
            newest_us = cell.ts;
    return newest_us != MODEL_TS_NONE && find_missing(run, &row, newest_us - 1);
}

bool cqli_rows_have_conditions(const struct cqli_run *run)
{
    const struct cql_rows *rows = run->items->modify->rows;
    if (!rows || !(rows->are_new || rows->required_count))
        return false;

    for (const struct cqli_partition *p = run->mutations.first; p; p = p->next)
        for (const struct cqli_row_part *part = p->rows; part; part = part->next)
            if (has_condition(run, part))
                return true;
    return false;
}

/* Deciding. */

/* Makes the expiring cells of an update end with the stored row, whose required values do. */
static int limit_expiry(struct writer *w, struct cqli_row_part *part, const struct model_row *row,
                        int64_t expires_s)
{
    struct model_row_builder builder;
    struct model_cell cell;
    struct base_buf out;
    base_buf_init_in_arena(&out, w->chunk.arena, CQLI_WRITE_LEN_MAX);

    BASE_TRY(model_row_begin_like(&builder, &out, row));
    for (struct model_cells it = model_cells_begin(row); model_cells_next(&it, &cell) > 0;) {
        if (cell.flags & MODEL_CELL_EXPIRING && cell.local_s > expires_s)
            cell.local_s = expires_s;
        BASE_TRY(model_row_put_cell(&builder, &cell));
    }
    model_row_end(&builder);
    part->row = base_buf_view(&out);
    return BASE_OK;
}

/* Lists the row if it is at fault. `stored` is the live row with its key, or NULL, and
 * `deleted_us` the time of the latest tombstone that covers it. */
static int check_row(struct writer *w, const struct cqli_partition *p, struct cqli_row_part *part,
                     const struct model_row *stored, int64_t deleted_us)
{
    struct model_row row;
    struct base_err reason = {0};
    if (!model_row_decode(part->row, &row))
        return BASE_E_CORRUPT;

    const struct model_column *missing = find_missing(w->run, &row, deleted_us);
    if (w->rows->are_new && stored && model_row_liveness_ts(stored) != model_row_liveness_ts(&row))
        base_err_set(&reason, BASE_E_INVALID,
                     "UNIQUE constraint failed: the cluster has another row with this key; change "
                     "the key on the device, or delete one of the rows");
    else if (missing && (!stored || row.flags & MODEL_ROW_DELETION))
        base_err_set(&reason, BASE_E_INVALID,
                     "NOT NULL constraint failed: %.*s, because the cluster does not have the rest "
                     "of the row; write the whole row on the device, or delete it there",
                     BASE_SLICE_ARG(missing->name));
    else if (missing && stored->ttl && p->table->options.default_time_to_live_s)
        return limit_expiry(w, part, &row, stored->expires_s);
    else
        return BASE_OK;

    BASE_AUTO_BUF(pk, MODEL_PKEY_LEN_MAX);
    BASE_TRY(model_pkey_decode(p->pkey, &pk, NULL));
    return cql_rows_put_fault(&w->rows->faults, base_buf_view(&pk), part->ckey,
                              base_slice_str(reason.text));
}

static int check_partition(struct writer *w, const struct cqli_partition *p,
                           struct model_source *source, struct base_err *err)
{
    struct model_partition partition = {.deletion = MODEL_DELETION_NONE};
    BASE_TRY(source->ops->partition(source, &partition, err));
    struct model_item item = {.kind = partition.pkey.len ? MODEL_ITEM_MARKER : MODEL_ITEM_END};
    const struct model_purge purge = {.now_s = w->run->now_s, .live_only = true};
    BASE_AUTO_BUF(live, CQLI_WRITE_LEN_MAX);
    int64_t range_us = item.after.ts = MODEL_TS_NONE;

    for (struct cqli_row_part *part = p->rows; part; part = part->next) {
        while (item.kind != MODEL_ITEM_END && base_slice_compare(item.ckey, part->ckey) < 0) {
            range_us = item.kind == MODEL_ITEM_MARKER ? item.after.ts : range_us;
            BASE_TRY(source->ops->next(source, &item, err));
        }

        struct model_row stored = {.deletion = MODEL_DELETION_NONE};
        bool exists = false;
        base_buf_reset(&live);
        if (item.kind == MODEL_ITEM_ROW && base_slice_equal(item.ckey, part->ckey) &&
            model_row_decode(item.row, &stored))
            BASE_TRY(
                cqli_check_alloc(err, model_row_purge(item.row, &purge, &live, NULL, &exists)));

        int64_t deleted_us = partition.deletion.ts > range_us ? partition.deletion.ts : range_us;
        deleted_us = stored.deletion.ts > deleted_us ? stored.deletion.ts : deleted_us;
        exists = exists && model_row_decode(base_buf_view(&live), &stored);
        BASE_TRY(cqli_check_alloc(err, check_row(w, p, part, exists ? &stored : NULL, deleted_us)));
    }
    return BASE_OK;
}

static int encode_chunk(struct writer *w, struct base_slice *out, size_t *count)
{
    struct base_buf bytes;
    base_buf_init_in_arena(&bytes, w->chunk.arena, CQLI_WRITE_LEN_MAX);
    BASE_TRY(cqli_mutations_encode(&w->chunk, &bytes, count));
    *out = base_buf_view(&bytes);
    return BASE_OK;
}

/* Implements model_transaction.decide. */
static int decide(struct model_transaction *t, struct base_err *err)
{
    struct writer *w = t->ctx;
    const struct model_transaction_read *read = t->reads;
    w->rows->faults.len = w->fault_len;
    w->chunk.err = err;
    for (const struct cqli_partition *p = w->chunk.first; p; p = p->next)
        BASE_TRY(check_partition(w, p, read++->rows, err));

    t->mutations = (struct base_slice){0};
    t->mutation_count = 0;
    return w->rows->faults.len > w->fault_len ? BASE_OK
                                              : encode_chunk(w, &t->mutations, &t->mutation_count);
}

/* Running the chunks. */

/* Sets *out to a read of the partition's rows that have conditions, without their values. */
static int plan_read(struct writer *w, const struct cqli_partition *p,
                     struct model_transaction_read *out)
{
    static const uint32_t no_columns[1];
    struct model_read *cmd = base_arena_alloc(w->chunk.arena, sizeof *cmd);
    struct model_range *ranges =
        base_arena_alloc(w->chunk.arena, (p->row_count + 1) * sizeof *ranges);
    if (!cmd || !ranges)
        return base_err_no_memory(w->chunk.err, NULL);
    if (p->unsorted)
        return base_err_set(w->chunk.err, BASE_E_INVALID, "the rows of a partition must ascend");

    *cmd = MODEL_READ_INIT;
    cmd->table_id = p->table->id;
    cmd->epoch = w->run->exec->prepared->schema->epoch;
    cmd->pkey = p->pkey;
    cmd->columns = no_columns;
    cmd->omits_values = true;
    cmd->now_s = w->run->now_s;
    cmd->slices.ranges = ranges;
    for (const struct cqli_row_part *part = p->rows; part; part = part->next)
        if (has_condition(w->run, part))
            ranges[cmd->slices.count++] = (struct model_range){part->ckey, part->ckey};

    *out = (struct model_transaction_read){p->table, .cmd = cmd};
    return BASE_OK;
}

static void on_chunk_done(struct cql_transaction *port);

/* Moves the next partitions from w->rest to w->chunk, and prepares their transaction. */
static int plan_chunk(struct writer *w)
{
    struct cql_exec *exec = w->run->exec;
    struct model_transaction *t = &w->port.spec;
    struct model_transaction_partition *partitions =
        base_arena_alloc(exec->arena, CHUNK_PARTITIONS * sizeof *partitions);
    w->port = (struct cql_transaction){
        .spec = {.reads = base_arena_alloc(exec->arena, CHUNK_PARTITIONS * sizeof *t->reads),
                 .partitions = partitions,
                 .keeps_timestamps = true,
                 .keeps_tombstones = true,
                 .consistency = exec->consistency,
                 .decide = decide,
                 .ctx = w},
        .ready = on_chunk_done,
        .ctx = w};
    if (!partitions || !t->reads)
        return base_err_no_memory(&exec->err, NULL);

    w->chunk = (struct cqli_mutations){.arena = exec->arena, .first = w->rest, .err = &exec->err};
    for (; w->rest && t->read_count < CHUNK_PARTITIONS; w->rest = w->rest->next) {
        const struct cqli_partition *p = w->chunk.last = w->rest;
        BASE_TRY(cqli_guard_replica_disks(exec, p->table, p->pkey));
        partitions[t->read_count] = (struct model_transaction_partition){p->table->id, p->pkey};
        BASE_TRY(plan_read(w, p, &t->reads[t->read_count++]));
    }
    w->chunk.last->next = NULL;

    w->fault_len = w->rows->faults.len;
    t->partition_count = model_transaction_sort_partitions(partitions, t->read_count);
    return encode_chunk(w, &t->footprint, &(size_t){0});
}

/* Takes the outcome of the previous chunk, if any, and continues with the others. */
static enum cql_progress continue_chunks(struct writer *w)
{
    struct cql_exec *exec = w->run->exec;
    while (w->port.rc == BASE_OK && w->rest && w->rows->faults.len < CQL_ROWS_FAULT_BYTES_MAX) {
        if ((exec->rc = plan_chunk(w)) != BASE_OK)
            return CQL_DONE;
        if (exec->ports->ops->transact(exec->ports, &w->port) == CQL_PENDING)
            return CQL_PENDING;
    }

    exec->rc = w->port.rc;
    exec->err = w->port.err;
    exec->outcome = w->port.outcome;
    if (exec->rc == BASE_OK && w->rows->faults.len)
        exec->rc = base_err_set(&exec->err, BASE_E_INVALID, "rows violate the table's constraints");

    /* A transaction that is too large may succeed with a part of the rows. */
    w->rows->is_row_fault =
        exec->rc != BASE_OK && (w->port.rc == BASE_OK || w->port.rc == BASE_E_LIMIT);
    return CQL_DONE;
}

static void on_chunk_done(struct cql_transaction *port)
{
    struct writer *w = port->ctx;
    if (continue_chunks(w) == CQL_DONE)
        cqli_exec_finish(w->run->exec);
}

enum cql_progress cqli_rows_write_conditionally(struct cqli_run *run)
{
    struct writer *w = base_arena_alloc(run->exec->arena, sizeof *w);
    if (!w) {
        run->exec->rc = base_err_no_memory(&run->exec->err, NULL);
        return CQL_DONE;
    }

    *w = (struct writer){run, run->items->modify->rows, .rest = run->mutations.first};
    run->stage = CQLI_RUN_WRITING;
    return continue_chunks(w);
}
