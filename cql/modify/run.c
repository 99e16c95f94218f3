/* Execution of INSERT, UPDATE, DELETE and BATCH. Each statement in turn is evaluated, reads the
 * rows that it depends on and adds its changes. A single write then carries all changes.
 *
 * Invariants:
 *  1. The statements of a batch read the data as it was before the batch and never see each other's
 *     changes, as in Cassandra.
 *  2. Nothing is written unless every statement was evaluated and collected successfully.
 *  3. At most one read or write is in flight. After CQL_PENDING, cqli_exec_finish() is called
 *     exactly once.
 *  4. A lightweight transaction (LWT) takes its timestamp from this node, never from the client,
 *     because the latest decision must win. Its partition and range tombstones get a separate,
 *     earlier timestamp, so rows that the same batch writes there survive. Row and column
 *     tombstones get it too on a transactional table. Otherwise they share the timestamp of the
 *     writes and therefore win over them.
 *  5. The statements of a transaction have ascending timestamps, and each builds on the earlier
 *     ones (sequence.c). Partition, range and row tombstones precede them all. The commit drops
 *     what is shadowed, and then assigns the final timestamps. */
#include "base/budget.h"
#include "base/checksum.h"
#include "base/consistency.h"
#include "cql/core/guard.h"
#include "cql/modify/modify.h"
#include "cql/modify/modify_private.h"
#include "model/row/multicell.h"
#include "model/schema/table.h"

/* Cell paths of list elements. */

#define TICKS_PER_US 10

struct base_uuid cqli_next_list_path(struct cqli_run *run, bool prepend)
{
    struct cql_ports *ports = run->exec->ports;
    if (run->list_path_ticks_left == 0) {
        if (run->list_path_us == 0)
            ports->ops->random(ports, run->list_path_node, sizeof run->list_path_node);
        run->list_path_us =
            cql_date_write(ports, &run->update.modify->table->id, ports->ops->timestamp(ports));
        run->list_path_ticks_left = TICKS_PER_US;
    }
    int64_t ticks =
        run->list_path_us * TICKS_PER_US + (TICKS_PER_US - (int64_t)run->list_path_ticks_left--);
    return model_list_position(prepend ? 2 * MODEL_LIST_MIDDLE_TICKS - ticks : ticks,
                               run->list_path_node);
}

/* Read before write. */

static void read_ready(struct cql_read *read);

/* Stores the ids of the columns that operations [from, to) read in run->columns. Returns their
 * number. */
static size_t list_columns_to_read(struct cqli_run *run, size_t from, size_t to)
{
    const struct cqli_modify *m = run->update.modify;
    size_t n = 0;
    for (size_t i = from; i < to; i++)
        if (cqli_operation_needs_read(m->operations[i].kind) &&
            (n == 0 || run->columns[n - 1] != m->operations[i].column->id))
            run->columns[n++] = m->operations[i].column->id;
    return n;
}

/* Checks that the consistency level allows reads, and allocates the state that all reads of the
 * execution share. */
static int prepare_read(struct cqli_run *run)
{
    struct cql_exec *exec = run->exec;
    size_t operation_count_max = 0;
    if (exec->consistency == BASE_CL_ANY)
        return base_err_set(
            &exec->err, BASE_E_INVALID,
            "Write operation require a read but consistency ANY is not supported on reads");
    for (size_t i = 0; i < run->item_count; i++)
        if (run->items[i].modify->operation_count > operation_count_max)
            operation_count_max = run->items[i].modify->operation_count;
    run->read = base_arena_alloc(exec->arena, sizeof *run->read);
    run->columns = base_arena_alloc(exec->arena, (operation_count_max + 1) * sizeof *run->columns);
    return run->read && run->columns ? BASE_OK : base_err_no_memory(&run->exec->err, NULL);
}

/* The result of an earlier statement's read of one row, which may be the static row. */
struct cqli_known_read {
    struct base_hash_entry by_key;
    struct base_slice key;       /* the table, the partition, the slice and the columns */
    struct base_slice ckey, row; /* `row` is empty if there was none */
};

/* Appends a row of the current read to the statement's list of stored rows. */
static int add_stored_row(struct cqli_run *run, struct base_slice ckey, struct base_slice row)
{
    struct cqli_stored_row *found = base_arena_alloc(run->exec->arena, sizeof *found);
    if (!found)
        return BASE_E_NOMEM;
    *found = (struct cqli_stored_row){run->read_position / 2, ckey, row, NULL};

    if (run->update.found_last)
        run->update.found_last->next = found;
    else
        run->update.found = found;
    run->update.found_last = found;
    return BASE_OK;
}

/* Returns true if an earlier statement has executed run->cmd, and takes its row (invariant 1).
 * Otherwise it may set run->known_read. A transaction numbers its reads, so it repeats them. */
static bool reuse_read(struct cqli_run *run)
{
    const struct model_read *cmd = &run->cmd;
    struct base_buf key;
    run->known_read = NULL;
    if (!run->is_batch || cmd->slices.count > 1)
        return false;

    base_buf_init_in_arena(&key, run->exec->arena, CQLI_WRITE_LEN_MAX);
    base_buf_add(&key, &cmd->table_id, sizeof cmd->table_id);
    base_buf_add_bytes(&key, cmd->pkey);
    base_buf_add_bytes(&key, base_slice(cmd->columns, cmd->column_count * sizeof *cmd->columns));
    if (cmd->slices.count)
        base_buf_add_bytes(&key, cmd->slices.ranges[0].lo);
    if (base_buf_end(&key) != BASE_OK)
        return false;

    const uint64_t hash = base_checksum(key.data, key.len);
    BASE_HASH_FOREACH_MATCH (struct cqli_known_read, known, &run->known_reads, hash, by_key)
        if (base_slice_equal(known->key, base_buf_view(&key)))
            return !known->row.len || add_stored_row(run, known->ckey, known->row) == BASE_OK;

    if ((run->known_read = base_arena_zalloc(run->exec->arena, sizeof *run->known_read))) {
        run->known_read->key = base_buf_view(&key);
        base_hash_insert(&run->known_reads, &run->known_read->by_key, hash);
    }
    return false;
}

/* Sets up the next read, for either the static row or the regular rows of a partition. Returns
 * false if no read remains. */
static bool set_up_next_read(struct cqli_run *run)
{
    struct cqli_update *u = &run->update;
    const struct cqli_modify *m = u->modify;

    /* Each partition has two positions: an even one for its static row, and an odd one for its
     * regular rows. */
    for (; run->read_position < 2 * u->target.pkey_count; run->read_position++) {
        bool rows = run->read_position & 1;
        size_t n = rows ? list_columns_to_read(run, m->static_count, m->operation_count)
                        : list_columns_to_read(run, 0, m->static_count);
        if (n == 0)
            continue;

        run->cmd = MODEL_READ_INIT;
        run->cmd.table_id = m->table->id;
        run->cmd.epoch = m->epoch;
        run->cmd.pkey = u->target.pkeys[run->read_position / 2];
        run->cmd.slices = rows ? u->target.slices : (struct model_slices){NULL, 0};
        run->cmd.columns = run->columns;
        run->cmd.column_count = n;
        run->cmd.now_s = run->now_s;
        if (reuse_read(run))
            continue;

        *run->read = (struct cql_read){.cmd = &run->cmd,
                                       .table = m->table,
                                       .consistency = run->exec->consistency,
                                       .ready = read_ready,
                                       .ctx = run};
        return true;
    }
    return false;
}

/* Copies the row that was just read to the end of the statement's list of stored rows. */
static int save_stored_row(struct cqli_run *run)
{
    const struct model_live_row *row = &run->read->row;
    bool rows = run->read_position & 1;
    if (rows && !row->ckey.len)
        return BASE_OK;

    struct cqli_known_read unshared = {0}, *copy = run->known_read ? run->known_read : &unshared;
    int rc = rows ? base_arena_copy(run->exec->arena, row->ckey, &copy->ckey) : BASE_OK;
    if (rc == BASE_OK)
        rc = base_arena_copy(run->exec->arena, rows ? row->row : row->static_row, &copy->row);
    if (rc == BASE_OK)
        rc = add_stored_row(run, copy->ckey, copy->row);
    return rc == BASE_OK ? rc : base_err_no_memory(&run->exec->err, NULL);
}

/* Continues the current statement's reads. Returns CQL_DONE, with the status in *rc, when all have
 * completed or one has failed. */
static enum cql_progress continue_reads(struct cqli_run *run, int *rc)
{
    struct cql_ports *ports = run->exec->ports;
    for (;;) {
        if (ports->ops->read_next(ports, run->read) == CQL_PENDING)
            return CQL_PENDING;

        *rc = run->read->rc;
        bool more = *rc == BASE_OK && run->read->row.pkey.len;
        if (more)
            *rc = save_stored_row(run);
        if (more && *rc == BASE_OK)
            continue;
        if (*rc != BASE_OK && run->read->rc != BASE_OK) {
            run->exec->err = run->read->err;
            run->exec->outcome = run->read->outcome;
        }

        ports->ops->read_close(ports, run->read);
        run->read_position++;
        if (*rc != BASE_OK || !set_up_next_read(run))
            return CQL_DONE;
    }
}

/* Processing the statements in order. */

static int collect_conditions(struct cqli_run *run)
{
    for (int statics = 0; statics < 2; statics++) {
        struct cqli_row_conditions *row_conditions =
            &run->row_conditions[run->row_conditions_count];
        BASE_TRY(cqli_update_encode_conditions(&run->update, statics != 0, row_conditions));
        run->row_conditions_count += row_conditions->count > 0;
    }
    return BASE_OK;
}

/* Adds the current statement's conditions and changes to the execution. The first pass of a
 * transaction adds only the footprint, that is, the keys that may be written. */
static int collect_statement(struct cqli_run *run)
{
    if (run->is_first_pass)
        return cqli_update_build_footprint(&run->update, &run->mutations);
    if (run->update.modify->if_kind != CQLI_IF_NONE)
        BASE_TRY(collect_conditions(run));

    int rc = cqli_update_build(&run->update, &run->mutations);
    if (rc != BASE_E_INVALID || !run->conditional)
        return rc;

    /* An error such as a list index out of bounds is reported only if the conditions hold, so save
     * it for later. */
    if (run->deferred_err)
        return BASE_OK;
    struct base_err *err = base_arena_alloc(run->exec->arena, sizeof(struct base_err));
    if (!err)
        return base_err_no_memory(&run->exec->err, NULL);
    base_err_copy(err, &run->exec->err);
    run->deferred_err = err;
    return BASE_OK;
}

/* Evaluates the remaining statements in order. Returns CQL_PENDING while a read is in flight, and
 * otherwise CQL_DONE with the status in *rc. */
static enum cql_progress run_items(struct cqli_run *run, int *rc)
{
    *rc = BASE_OK;
    for (;;) {
        if (run->stage == CQLI_RUN_READING) {
            if (continue_reads(run, rc) == CQL_PENDING)
                return CQL_PENDING;
            run->stage = CQLI_RUN_EVALUATING;
        } else {
            if (run->next == run->item_count)
                return CQL_DONE;
            *rc = cqli_update_begin(run, &run->items[run->next],
                                    run->item_ts ? run->item_ts[run->next] : run->ts, &run->update);
            if (*rc == BASE_OK && run->update.modify->reads && !run->update.target.nothing) {
                *rc = run->read ? BASE_OK : prepare_read(run);
                run->read_position = 0;
                if (*rc == BASE_OK && set_up_next_read(run)) {
                    run->stage = CQLI_RUN_READING;
                    continue;
                }
            }
        }

        if (*rc == BASE_OK)
            *rc = collect_statement(run);
        if (*rc != BASE_OK)
            return CQL_DONE;
        run->next++;
    }
}

/* Writing. */

/* Turns the outcome of the write into the execution's status and result. A failed LWT may need
 * another read, in which case this returns CQL_PENDING. */
static enum cql_progress finish_write(struct cqli_run *run)
{
    struct cql_exec *exec = run->exec;
    const struct cql_write *write = &run->write;
    base_shared_release(write->spec.bytes);
    exec->rc = write->rc;
    exec->outcome = write->outcome;
    if (run->deferred_err && write->rc == BASE_OK) {
        base_err_copy(&exec->err, run->deferred_err);
        exec->rc = exec->err.code;
    } else if (run->conditional && (write->rc == BASE_OK || write->rc == BASE_E_CONDITION)) {
        return cqli_build_lwt_result(run, write->rc == BASE_OK);
    } else if (write->rc != BASE_OK) {
        exec->err = write->err;
    }
    return CQL_DONE;
}

static void write_ready(struct cql_write *write)
{
    struct cqli_run *run = write->ctx;
    if (finish_write(run) == CQL_DONE)
        cqli_exec_finish(run->exec);
}

/* Encodes the conditions of all statements into *out. If one could not be evaluated, its error
 * becomes run->deferred_err, and the later conditions only fetch their rows. */
static int put_conditions(struct cqli_run *run, struct base_slice *out)
{
    struct base_buf all, list;
    const struct base_err *deferred = NULL;
    size_t count = 0;
    if (!run->conditional)
        return BASE_OK;

    if (run->mutations.partitions.count != 1)
        return base_err_set(&run->exec->err, BASE_E_INVALID,
                            run->mutations.partitions.count
                                ? "Batch with conditions cannot span multiple partitions"
                                : "A conditional statement must specify a partition");
    BASE_TRY(cqli_batch_check_conditions(run));

    base_buf_init_in_arena(&all, run->exec->arena, CQLI_WRITE_LEN_MAX);
    base_buf_init_in_arena(&list, run->exec->arena, CQLI_WRITE_LEN_MAX);
    for (size_t i = 0; i < run->row_conditions_count; i++) {
        const struct cqli_row_conditions *row_conditions = &run->row_conditions[i];
        if (deferred)
            base_buf_record(
                &list, model_condition_put_row(&list, MODEL_CONDITION_FETCH, row_conditions->ckey));
        else
            base_buf_add_slice(&list, row_conditions->conditions);
        count += deferred ? 1 : row_conditions->count;
        deferred = deferred ? deferred : row_conditions->deferred;
    }

    if (deferred)
        run->deferred_err = deferred;

    base_buf_record(&all, base_buf_end(&list));
    base_buf_add_varint(&all, count);
    base_buf_add_slice(&all, base_buf_view(&list));
    *out = base_buf_view(&all);
    return cqli_check_alloc(&run->exec->err, base_buf_end(&all));
}

/* Encodes the collected conditions and mutations, and applies the guardrails of the whole write. */
static int encode_write(struct cqli_run *run, struct base_slice *conditions, struct base_buf *bytes,
                        size_t *count)
{
    BASE_TRY(put_conditions(run, conditions));
    for (const struct cqli_partition *p = run->mutations.first; p; p = p->next)
        BASE_TRY(cqli_guard_replica_disks(run->exec, p->table, p->pkey));

    /* A statement with a deferred error must change nothing, but its conditions are still
     * tested. */
    if (run->deferred_err)
        cqli_mutations_clear(&run->mutations);
    BASE_TRY(cqli_mutations_encode(&run->mutations, bytes, count));

    if (!run->is_batch || run->conditional)
        return BASE_OK;
    return cqli_batch_check_size(run, *count, bytes->len, cqli_get_limits(run->exec->ports));
}

/* Issues the write of everything that the statements have collected. */
static enum cql_progress write_all(struct cqli_run *run)
{
    struct cql_exec *exec = run->exec;
    struct cql_write *write = &run->write;
    struct base_slice conditions = {0};
    struct base_buf bytes;
    size_t count = 0;

    base_buf_init_shared(&bytes, CQLI_WRITE_LEN_MAX);
    exec->rc = encode_write(run, &conditions, &bytes, &count);
    if (exec->rc != BASE_OK || count == 0) {
        base_buf_fini(&bytes);
        return CQL_DONE;
    }

    write->spec = (struct model_write){
        .mutations = base_buf_view(&bytes),
        .mutation_count = count,
        .condition = conditions,
        /* A counter batch at ANY is written at ONE. */
        .consistency =
            run->is_counter && exec->consistency == BASE_CL_ANY ? BASE_CL_ONE : exec->consistency,
        .local_serial = exec->serial_consistency == BASE_CL_LOCAL_SERIAL,
        /* Only several partitions need the batchlog. Equal keys in two tables count as two
         * partitions. */
        .logged = run->is_batch && run->kind == CQL_BATCH_LOGGED && !run->conditional &&
                  run->mutations.partitions.count > 1,
        /* The sender of pushed rows discards its record of them after the response. */
        .is_synced = run->items[0].modify->rows != NULL,
    };
    write->spec.bytes = base_buf_share(&bytes);

    write->table = run->mutations.first->table;
    write->ready = write_ready;
    write->rc = BASE_OK;
    base_err_clear(&write->err);
    write->outcome = (struct cql_outcome){0};
    base_buf_init_in_arena(&write->current, exec->arena, CQLI_WRITE_LEN_MAX);
    write->ctx = run;
    write->state = NULL;

    run->stage = CQLI_RUN_WRITING;
    if (!exec->enclosing)
        base_account_excuse(exec->arena->account);
    if (exec->tracing)
        exec->ports->ops->trace(exec->ports, "Sending %zu mutation%s of %zu bytes to replicas",
                                count, count == 1 ? "" : "s", write->spec.mutations.len);
    if (exec->ports->ops->write(exec->ports, write) == CQL_PENDING)
        return CQL_PENDING;
    return finish_write(run);
}

static enum cql_progress continue_run(struct cqli_run *run)
{
    int rc;
    if (run_items(run, &rc) == CQL_PENDING)
        return CQL_PENDING;
    run->exec->rc = rc;
    if (rc == BASE_OK && run->item_count == 1 && cqli_rows_have_conditions(run))
        return cqli_rows_write_conditionally(run);
    return rc == BASE_OK ? write_all(run) : CQL_DONE;
}

static void read_ready(struct cql_read *read)
{
    struct cqli_run *run = read->ctx;
    BASE_ASSERT(run->stage == CQLI_RUN_READING);
    base_account_begin_turn(run->exec->arena->account);
    if (continue_run(run) == CQL_DONE)
        cqli_exec_finish(run->exec);
}

/* Start and cancellation. */

static int check_consistency_levels(const struct cqli_run *run)
{
    struct cql_exec *exec = run->exec;
    int serial = exec->serial_consistency;
    if (run->is_counter && !run->is_batch && exec->consistency == BASE_CL_ANY)
        return base_err_set(&exec->err, BASE_E_INVALID,
                            "Consistency level ANY is not yet supported for counter table %.*s",
                            BASE_SLICE_ARG(run->items[0].modify->table->name));
    if (run->is_counter &&
        (exec->consistency == BASE_CL_SERIAL || exec->consistency == BASE_CL_LOCAL_SERIAL))
        return base_err_set(&exec->err, BASE_E_INVALID,
                            "Counter operations are inherently non-serializable");

    if (exec->consistency == BASE_CL_SERIAL || exec->consistency == BASE_CL_LOCAL_SERIAL)
        return base_err_set(
            &exec->err, BASE_E_INVALID,
            run->conditional
                ? "%s is not supported as conditional update commit consistency. Use ANY if you "
                  "mean \"make sure it is "
                  "accepted but I don't care how many replicas commit it for non-SERIAL reads\""
                : "You must use conditional updates for serializable writes",
            exec->consistency == BASE_CL_SERIAL ? "SERIAL" : "LOCAL_SERIAL");

    if (run->conditional && serial != BASE_CL_SERIAL && serial != BASE_CL_LOCAL_SERIAL &&
        serial != 0)
        return base_err_set(
            &exec->err, BASE_E_INVALID,
            "Invalid consistency for conditional update. Must be one of SERIAL or LOCAL_SERIAL");
    return BASE_OK;
}

/* Adapts run->ts, which the node has issued, to the table of each statement. The statements on one
 * table keep sharing a timestamp. */
static int date_items(struct cqli_run *run)
{
    run->item_ts = base_arena_alloc(run->exec->arena, (run->item_count + 1) * sizeof *run->item_ts);
    if (!run->item_ts)
        return base_err_no_memory(&run->exec->err, NULL);

    for (size_t i = 0; i < run->item_count; i++) {
        const struct base_uuid *id = &run->items[i].modify->table->id;
        size_t first = 0;
        while (!base_uuid_equal(run->items[first].modify->table->id, *id))
            first++;
        if (first < i)
            run->item_ts[i] = run->item_ts[first];
        else /* Pushed rows have their own timestamps, and must not raise the table's floor. */
            run->item_ts[i] =
                cql_date_write(run->exec->ports, run->items[i].modify->rows ? NULL : id, run->ts);
    }

    /* An LWT has only one table. */
    if (run->conditional && run->item_ts[0] != run->ts)
        run->before_ts = run->item_ts[0] - 1;
    return BASE_OK;
}

/* Chooses the timestamp for statements that have no USING TIMESTAMP of their own. */
static int choose_timestamp(struct cqli_run *run, const struct cqli_expr *timestamp)
{
    struct cql_exec *exec = run->exec;
    struct cqli_eval eval = {.arena = exec->arena,
                             .values = exec->values,
                             .value_count = exec->value_count,
                             .ports = exec->ports,
                             .now_us = run->now_us,
                             .err = &exec->err};
    struct cql_value value;

    if (timestamp) {
        BASE_TRY(cqli_expr_eval(timestamp, &eval, &value));
        if (value.state == CQL_VALUE_NULL)
            return base_err_set(&exec->err, BASE_E_INVALID, "Invalid null value of timestamp");
        if (value.state == CQL_VALUE_SET && value.bytes.len == 8) {
            run->ts = (int64_t)base_get_be64(value.bytes.data);
            return BASE_OK;
        }
    }

    if (exec->has_timestamp && !run->conditional) {
        run->ts = exec->timestamp_us;
        return BASE_OK;
    }

    if (run->conditional)
        run->before_ts = exec->ports->ops->timestamp(exec->ports);
    run->ts = exec->ports->ops->timestamp(exec->ports);
    return date_items(run);
}

static enum cql_progress start(struct cqli_run *run, struct cql_exec *exec,
                               const struct cqli_item *items, size_t count, bool is_batch,
                               enum cql_batch_kind kind, const struct cqli_expr *timestamp)
{
    run->exec = exec;
    run->items = items;
    run->item_count = count;
    run->is_batch = is_batch;
    run->kind = kind;
    run->known_reads.arena = run->stored_lists.arena = exec->arena;
    run->now_us = exec->ports->ops->now_us(exec->ports);
    run->now_s = exec->now_s ? exec->now_s : run->now_us / 1000000;
    run->write.has_using_timestamp = timestamp != NULL;
    bool ignores_timestamp = false;
    for (size_t i = 0; i < count; i++) {
        run->conditional = run->conditional || items[i].modify->if_kind != CQLI_IF_NONE;
        run->write.has_using_timestamp |= items[i].modify->timestamp != NULL;
        ignores_timestamp |= (timestamp || items[i].modify->timestamp) &&
                             items[i].modify->table->options.transactional;
    }
    /* This cannot be an error, because SQL over cassandra:// dates every plain write. */
    if (ignores_timestamp)
        cqli_warn(exec, "USING TIMESTAMP has no effect on a transactional table, which orders "
                        "writes by their commits; use IF with a version column instead");

    run->is_counter = count > 0 && model_table_has_counters(items[0].modify->table);
    run->mutations = (struct cqli_mutations){.arena = exec->arena,
                                             .partitions.arena = exec->arena,
                                             .err = &exec->err,
                                             .keep_empty = run->conditional || run->is_first_pass};
    exec->result.kind = CQL_RESULT_VOID;
    exec->rc = check_consistency_levels(run);
    if (exec->rc == BASE_OK && is_batch)
        exec->rc = cqli_batch_check(kind, timestamp != NULL, items, count, &exec->err);
    if (exec->rc == BASE_OK && run->conditional &&
        !(run->row_conditions =
              base_arena_alloc(exec->arena, 2 * count * sizeof *run->row_conditions)))
        exec->rc = base_err_no_memory(&run->exec->err, NULL);
    if (exec->rc == BASE_OK)
        exec->rc = choose_timestamp(run, timestamp);
    if (exec->rc == BASE_OK && count == 1 && items[0].modify->rows)
        exec->rc = cqli_rows_collect(run, items[run->next++].modify);
    return exec->rc == BASE_OK ? continue_run(run) : CQL_DONE;
}

static struct cqli_run *new_run(struct cql_exec *exec)
{
    struct cqli_run *run = base_arena_alloc(exec->arena, sizeof *run);
    exec->state = run;
    if (run)
        memset(run, 0, offsetof(struct cqli_run, write));
    else
        exec->rc = base_err_no_memory(&exec->err, NULL);
    return run;
}

enum cql_progress cqli_run_start(struct cql_exec *exec, const struct cqli_item *items, size_t count,
                                 bool is_batch, enum cql_batch_kind kind,
                                 const struct cqli_expr *timestamp)
{
    struct cqli_run *run = new_run(exec);
    return run ? start(run, exec, items, count, is_batch, kind, timestamp) : CQL_DONE;
}

enum cql_progress cqli_modify_run_in_transaction(struct cql_exec *exec,
                                                 const struct cql_prepared *changes, size_t count,
                                                 struct cqli_saved_keys **saved_keys)
{
    const bool is_first_pass = !*saved_keys;
    struct cqli_run *run = new_run(exec);
    struct cqli_item *items = base_arena_alloc(exec->arena, (count + 1) * sizeof *items);
    if (is_first_pass)
        *saved_keys = base_arena_zalloc(exec->arena, (count + 1) * sizeof **saved_keys);
    if (!run || !items || !*saved_keys) {
        exec->rc = base_err_no_memory(&exec->err, NULL);
        return CQL_DONE;
    }
    for (size_t i = 0; i < count; i++)
        items[i] = (struct cqli_item){changes[i].modify, exec->values, exec->value_count};
    run->is_first_pass = is_first_pass;
    run->saved_keys = *saved_keys;
    run->written_rows.arena = exec->arena;
    return start(run, exec, items, count, false, CQL_BATCH_UNLOGGED, NULL);
}

enum cql_progress cqli_modify_start(struct cql_exec *exec)
{
    const struct cqli_modify *m = exec->prepared->modify;
    size_t count = m->kind == CQL_BATCH ? m->child_count : 1;
    struct cqli_item *items = base_arena_alloc(exec->arena, (count + 1) * sizeof *items);
    if (!items) {
        exec->rc = base_err_no_memory(&exec->err, NULL);
        return CQL_DONE;
    }
    for (size_t i = 0; i < count; i++)
        items[i] = (struct cqli_item){m->kind == CQL_BATCH ? m->children[i].modify : m,
                                      exec->values, exec->value_count};
    return cqli_run_start(exec, items, count, m->kind == CQL_BATCH, m->batch,
                          m->kind == CQL_BATCH ? m->timestamp : NULL);
}

bool cqli_modify_cancel(struct cql_exec *exec)
{
    struct cqli_run *run = exec->state;
    if (!run || run->stage == CQLI_RUN_EVALUATING)
        return true;
    if (run->stage == CQLI_RUN_WRITING)
        return false;
    exec->ports->ops->read_close(exec->ports, run->read);
    return true;
}
