/* Repeats the reads of a transaction under a fence (past_reads.h). */
#include "node/session/past_reads.h"

#include "base/consistency.h"
#include "model/row/rank.h"
#include "model/schema/schema.h"
#include "node/client.h"
#include "node/core/core.h"
#include "node/session/backend.h"
#include "node/session/read_record.h"
#include "node/session/session.h"

/* Copying a command. */

struct copier {
    struct base_arena *arena;
    size_t size_bytes;
    bool has_failed;
};

/* Returns a copy of `size` bytes, or NULL if `from` is NULL or memory is exhausted. */
static void *copy(struct copier *c, const void *from, size_t size)
{
    void *to = from ? base_arena_alloc(c->arena, size + 1) : NULL;
    c->has_failed |= from && !to;
    c->size_bytes += size;
    return to ? memcpy(to, from, size) : NULL;
}

static void copy_slice(struct copier *c, struct base_slice *slice)
{
    slice->data = copy(c, slice->data, slice->len);
}

struct nodei_past_read *nodei_past_read_new(struct base_arena *arena, const struct model_read *cmd,
                                            size_t *size_bytes)
{
    struct copier c = {.arena = arena, .has_failed = cmd->rank && cmd->rank->order.nearest};
    struct nodei_past_read read = {.cmd = *cmd, .row_count_max = UINT64_MAX};
    copy_slice(&c, &read.cmd.pkey);
    copy_slice(&c, &read.cmd.start_pkey);
    copy_slice(&c, &read.cmd.row_keys);
    read.cmd.columns = copy(&c, cmd->columns, cmd->column_count * sizeof *cmd->columns);
    read.cmd.rank = copy(&c, cmd->rank, cmd->rank ? sizeof *cmd->rank : 0);
    read.cmd.tombstones = NULL;

    struct model_range *ranges = copy(&c, cmd->slices.ranges, cmd->slices.count * sizeof *ranges);
    read.cmd.slices.ranges = ranges;
    for (size_t i = 0; ranges && i < cmd->slices.count; i++) {
        copy_slice(&c, &ranges[i].lo);
        copy_slice(&c, &ranges[i].hi);
    }

    struct model_filter *filters = copy(&c, cmd->filters, cmd->filter_count * sizeof *filters);
    read.cmd.filters = filters;
    for (size_t i = 0; filters && i < cmd->filter_count; i++) {
        copy_slice(&c, &filters[i].operand);
        copy_slice(&c, &filters[i].element);
    }

    struct nodei_past_read *result = copy(&c, &read, sizeof read);
    *size_bytes += c.size_bytes;
    return c.has_failed ? NULL : result;
}

/* Repeating a read. */

/* Reads as far as `past` has, and sets *holds if the rows are the same. */
static int repeat_read(struct node_session *session, const struct model_schema *schema,
                       const struct model_table *table, const struct nodei_past_read *past,
                       bool *holds, struct base_err *err)
{
    struct nodei_past_read again = {.cmd = past->cmd,
                                    .columns = past->columns,
                                    .row_count_max = past->row_count + past->has_ended};
    struct model_rank_limit rank = past->cmd.rank ? *past->cmd.rank : (struct model_rank_limit){0};
    rank.table = table;
    again.cmd.rank = past->cmd.rank ? &rank : NULL;
    again.cmd.epoch = schema->epoch;

    struct nodei_recorder *recorder = nodei_recorder_new_for_repeat(session, table, &again);
    struct node_stream stream = {.recorder = recorder};
    if (!recorder)
        return base_err_no_memory(err, NULL);

    const struct nodei_suspended_txn suspended = nodei_txn_suspend(session);
    int rc = session->node->backend->read(session, table, &again.cmd, BASE_CL_ALL, &stream, err);
    nodei_txn_resume(session, suspended);

    /* The transaction's deletions may have made the reader pass more rows than its limit. */
    if (rc == BASE_OK) {
        struct model_read unlimited = again.cmd;
        struct model_rows rows;
        unlimited.row_limit = UINT64_MAX;
        model_rows_open(&rows, &unlimited, table, stream.source);
        stream.source = NULL;

        struct model_live_row row;
        while (again.row_count < again.row_count_max &&
               (rc = model_rows_next(&rows, &row, err)) == BASE_OK && row.pkey.len)
            ;
        model_rows_close(&rows);
    }

    nodei_stream_fini(&stream);
    nodei_recorder_free(recorder);
    *holds = again.row_count == past->row_count && again.digest == past->digest;
    return rc;
}

int node_repeat_reads(struct node_session *session, struct base_uuid table_id, struct base_err *err)
{
    struct model_schema *schema = node_schema(session->node);
    const struct model_table *fenced = model_schema_table_by_id(schema, table_id);
    const struct base_slice name = fenced ? fenced->name : BASE_SLICE_LIT("");
    bool is_complete, holds = fenced != NULL;
    const struct nodei_past_read *past = nodei_list_past_reads(session, &is_complete);

    /* The reads of a transactional table are not among the past reads. */
    int rc = BASE_OK;
    if (fenced && (!is_complete || fenced->options.transactional))
        rc = base_err_set(err, BASE_E_INVALID,
                          "cannot replace table %.*s, because other clients may have written to it "
                          "since the transaction read it; ROLLBACK, and do not read it before "
                          "the INSERT ... SELECT into the new table, which keeps them away",
                          BASE_SLICE_ARG(name));

    for (; rc == BASE_OK && holds && past; past = past->earlier) {
        const struct model_table *table = model_schema_table_by_id(schema, past->cmd.table_id);
        holds = table != NULL;
        if (table && base_uuid_equal(table->view ? table->view->table_id : table->id, table_id))
            rc = repeat_read(session, schema, table, past, &holds, err);
    }

    if (rc == BASE_OK && !holds)
        rc = base_err_set(err, BASE_E_CONFLICT,
                          "cannot replace table %.*s, because another client has written to it "
                          "since the transaction read it; nothing was written: run the "
                          "transaction again",
                          BASE_SLICE_ARG(name));
    model_schema_release(schema);
    return rc;
}
