/* Loading a source into a table (load.h). The source is cut into mutations, which are collected in
 * batches. A batch is written in one of three ways:
 *
 *  - A standalone store adds it to a large transaction, which commits as SSTables
 *    (docs/design/storage.md#large-transactions), unless the table's writes depend on the stored
 *    rows.
 *  - A process with an event loop for the cluster keeps several batches in flight.
 *  - Otherwise the load waits for each batch.
 *
 * Mutations commute and are idempotent, so batches may overtake each other and be repeated.
 *
 * A batch is written at ALL, because the process may end before a slower replica has it or a hint
 * is stored. If that fails, the load continues at QUORUM and reports it. */
#include "features/backup/local/load.h"

#include <semaphore.h>
#include <time.h>

#include "base/consistency.h"
#include "base/scoped.h"
#include "model/row/merge.h"
#include "model/row/mutation.h"
#include "model/row/overwrite/overwrite.h"
#include "model/sql/column.h"
#include "model/type/type.h"
#include "node/client.h"
#include "node/core/parts.h"

#define BATCH_SIZE ((size_t)256 << 10)
/* For tables whose writes first read the stored rows or run a round of Paxos. */
#define SLOW_BATCH_SIZE ((size_t)64 << 10)
#define COMMIT_SIZE ((size_t)512 << 20) /* bounds the temporary files of a transaction */
#define PROGRESS_BYTES ((uint64_t)1 << 20)
/* A cluster writes a batch of a transactional table as one transaction, whose rounds for all
 * partitions must end within one timeout. */
enum { TRANSACTION_MUTATIONS_MAX = 16 };
enum { BATCH_COUNT = 4, ATTEMPTS_MAX = 10, PAUSE_MS_MIN = 25, PAUSE_MS_MAX = 2000 };
enum { ATTEMPTS_FOR_DOWN_REPLICA = 6 }; /* a client that has just connected may be misinformed */

/* Comparing tables. */

bool backup_load_is_same_type(const struct model_type *from, const struct model_type *to,
                              bool may_grow)
{
    const bool is_udt = from->kind == MODEL_TYPE_UDT;
    if (from->kind != to->kind || from->frozen != to->frozen || from->dimension != to->dimension ||
        from->param_count > to->param_count ||
        (from->param_count < to->param_count && !(is_udt && may_grow)))
        return false;
    for (uint32_t i = 0; i < from->param_count; i++)
        if (!backup_load_is_same_type(from->params[i], to->params[i], may_grow) ||
            (is_udt && !base_slice_equal(from->field_names[i], to->field_names[i])))
            return false;
    return true;
}

static int check_type(const struct model_column *from, const struct model_column *to,
                      struct base_err *err)
{
    /* Another field would change the bytes of a partition key, and so its token. */
    if (backup_load_is_same_type(from->type, to->type, from->kind != MODEL_COLUMN_PARTITION_KEY))
        return BASE_OK;

    /* Both types are printed into one buffer for the error message. */
    BASE_AUTO_BUF(text, SIZE_MAX);
    int rc = model_type_print(from->type, &text);
    const size_t len = text.len;
    if (rc == BASE_OK)
        rc = model_type_print(to->type, &text);
    if (rc != BASE_OK)
        return base_err_no_memory(err, NULL);

    const struct base_slice saved = {text.data, len}, live = {text.data + len, text.len - len};
    return base_err_set(err, BASE_E_INVALID,
                        "column %.*s has type %.*s in the saved rows, but %.*s%s in the table%s",
                        BASE_SLICE_ARG(from->name), BASE_SLICE_ARG(saved), BASE_SLICE_ARG(live),
                        base_slice_equal(saved, live) ? " with other fields" : "",
                        model_sql_explain_floats(from->type, to->type));
}

static int check_key_column(const struct model_table *from, const struct model_table *to, size_t i,
                            struct base_err *err)
{
    const struct model_column *saved = &from->columns[i], *live = &to->columns[i];
    const bool is_renamed =
        base_uuid_equal(from->id, to->id) && !model_table_column(to, saved->name);
    if (!base_slice_equal(saved->name, live->name) && !is_renamed)
        return base_err_set(err, BASE_E_INVALID,
                            "column %zu of the primary key is %.*s in the saved rows, but %.*s in "
                            "the table",
                            i + 1, BASE_SLICE_ARG(saved->name), BASE_SLICE_ARG(live->name));
    if (saved->descending != live->descending)
        return base_err_set(err, BASE_E_INVALID,
                            "the clustering order of column %.*s is %s in the saved rows, but %s "
                            "in the table",
                            BASE_SLICE_ARG(saved->name), saved->descending ? "DESC" : "ASC",
                            live->descending ? "DESC" : "ASC");
    return check_type(saved, live, err);
}

/* Returns the timestamp up to which a drop hides the cells of this column, or INT64_MIN. */
static int64_t get_dropped_us(const struct model_table *table, struct base_slice name)
{
    int64_t dropped_us = INT64_MIN;
    for (size_t i = 0; i < table->dropped_count; i++)
        if (base_slice_equal(table->dropped[i].name, name) &&
            table->dropped[i].dropped_us > dropped_us)
            dropped_us = table->dropped[i].dropped_us;
    return dropped_us;
}

static int check_value_column(const struct model_table *from, const struct model_column *saved,
                              const struct model_table *to, struct base_err *err)
{
    const struct model_column *live = model_table_column(to, saved->name);
    if (!live)
        return base_err_set(err, BASE_E_INVALID,
                            "the saved rows have a column %.*s, which the table lacks",
                            BASE_SLICE_ARG(saved->name));
    if (live->kind != saved->kind)
        return base_err_set(err, BASE_E_INVALID,
                            "column %.*s is %s in the saved rows, but not in the table",
                            BASE_SLICE_ARG(saved->name),
                            saved->kind == MODEL_COLUMN_STATIC ? "static" : "a regular column");
    if (get_dropped_us(to, saved->name) > get_dropped_us(from, saved->name))
        return base_err_set(
            err, BASE_E_INVALID,
            "column %.*s was dropped and added again, which would hide its saved values",
            BASE_SLICE_ARG(saved->name));
    return check_type(saved, live, err);
}

int backup_load_check_tables(const struct model_table *from, const struct model_table *to,
                             struct base_err *err)
{
    int rc = BASE_OK;
    if (to->view)
        return base_err_set(err, BASE_E_INVALID,
                            "cannot load rows into the materialized view %.*s.%.*s; load its base "
                            "table, which fills the view",
                            BASE_SLICE_ARG(to->keyspace), BASE_SLICE_ARG(to->name));
    if (from->view)
        return base_err_set(err, BASE_E_INVALID,
                            "cannot load the rows of the materialized view %.*s.%.*s; load those "
                            "of its base table",
                            BASE_SLICE_ARG(from->keyspace), BASE_SLICE_ARG(from->name));

    if (from->partition_key_count != to->partition_key_count ||
        from->clustering_count != to->clustering_count)
        rc = base_err_set(err, BASE_E_INVALID,
                          "the saved rows have %zu partition key and %zu clustering columns, but "
                          "the table has %zu and %zu",
                          from->partition_key_count, from->clustering_count,
                          to->partition_key_count, to->clustering_count);
    for (size_t i = 0; rc == BASE_OK && i < from->column_count; i++)
        rc = model_column_is_key(&from->columns[i])
                 ? check_key_column(from, to, i, err)
                 : check_value_column(from, &from->columns[i], to, err);
    if (rc == BASE_OK && model_table_has_counters(from) != model_table_has_counters(to))
        rc = base_err_set(err, BASE_E_INVALID, "only one of the two has counters");

    if (rc != BASE_E_INVALID)
        return rc;
    return base_err_set(err, rc,
                        "the saved rows do not fit table %.*s.%.*s: %s; load them into a new table "
                        "with their definition",
                        BASE_SLICE_ARG(to->keyspace), BASE_SLICE_ARG(to->name), base_err_text(err));
}

/* The state of a load. */

/* What becomes of the cells of one saved column. */
struct column_map {
    uint32_t from_id, to_id;
    int64_t dropped_ts; /* cells up to this timestamp are left out */
};

/* While a batch is in flight, the event loop reads `mutations` and owns `write`. It then posts
 * `done`. The session's thread owns everything else in a load. */
struct batch {
    struct base_buf mutations;
    size_t count;
    bool is_in_flight;
    sem_t done;
    struct node_async_write write;
};

struct loader {
    struct node_session *session;
    const struct backup_load *load;
    struct base_err *err;
    struct column_map *columns; /* ascending by from_id */
    size_t column_count;
    int64_t ts_max; /* later data gets this timestamp, and a later deletion the one before it */
    /* The cells and the encoding of a row that is being converted. */
    struct model_cell *cells;
    size_t cell_cap;
    struct base_buf converted;

    /* The parts of the mutation that is being collected. Its rows and ranges point into `arena`. */
    struct model_partition partition;
    struct base_arena arena;
    struct model_mutation_row_part *rows;
    struct model_range_deletion *ranges;
    size_t row_count, row_cap, range_count, range_cap, size;
    struct base_buf mutation; /* its encoding */
    /* The start of the range deletion that is open, if any. */
    struct base_buf open_bound;
    struct model_deletion open_deletion;

    struct batch batches[BATCH_COUNT];
    size_t current, batch_size;
    bool uses_transactions;
    size_t uncommitted_size;
    uint64_t total_rows, total_bytes, reported_bytes;
};

/* Converting rows. */

static int compare_maps(const void *a, const void *b)
{
    const struct column_map *x = a, *y = b;
    return (x->from_id > y->from_id) - (x->from_id < y->from_id);
}

static int map_columns(struct loader *l)
{
    const struct model_table *from = l->load->from;
    l->columns = calloc(from->column_count + from->dropped_count, sizeof *l->columns);
    if (!l->columns)
        return BASE_E_NOMEM;

    for (size_t i = from->partition_key_count + from->clustering_count; i < from->column_count; i++)
        l->columns[l->column_count++] = (struct column_map){
            from->columns[i].id, model_table_column(l->load->to, from->columns[i].name)->id,
            MODEL_TS_NONE};

    const size_t live_count = l->column_count;
    for (size_t i = 0; i < from->dropped_count; i++) {
        size_t at = 0;
        while (at < live_count && l->columns[at].from_id != from->dropped[i].id)
            at++;
        if (at < live_count) /* it was added again */
            l->columns[at].dropped_ts = from->dropped[i].dropped_us;
        else
            l->columns[l->column_count++] = (struct column_map){from->dropped[i].id, 0, INT64_MAX};
    }

    qsort(l->columns, l->column_count, sizeof *l->columns, compare_maps);
    return BASE_OK;
}

/* Applies l->ts_max to *ts, and returns whether that has changed it. Data that a deletion did not
 * cover stays above it. */
static bool lower_timestamp(const struct loader *l, int64_t *ts, bool is_deletion)
{
    if (!l->load->latest_us || *ts <= l->ts_max - is_deletion)
        return false;
    *ts = l->ts_max - is_deletion;
    l->load->notes->has_lowered_timestamps = true;
    return true;
}

static int compare_cells(const void *a, const void *b)
{
    return model_cell_order(a, b);
}

int backup_load_encode_row(struct model_row head, struct model_cell *cells, size_t count,
                           struct base_buf *out)
{
    struct model_row_builder b;
    if (count > 1)
        qsort(cells, count, sizeof *cells, compare_cells);

    /* This is the canonical timestamp of a row without a marker. */
    if (!(head.flags & MODEL_ROW_LIVENESS) && (count || head.flags & MODEL_ROW_DELETION))
        head.row_ts = count ? cells[0].ts : head.deletion.ts;

    base_buf_reset(out);
    BASE_TRY(model_row_begin_like(&b, out, &head));
    for (size_t i = 0; i < count; i++)
        BASE_TRY(model_row_put_cell(&b, &cells[i]));
    model_row_end(&b);
    return BASE_OK;
}

bool backup_row_has_expired(struct base_slice encoded, int64_t saved_us)
{
    struct model_row row;
    struct model_cell cell;
    if (!encoded.len || !model_row_decode(encoded, &row) ||
        !(row.flags & (MODEL_ROW_LIVENESS_TTL | MODEL_ROW_MORTAL)))
        return false;

    const int64_t saved_s = saved_us / 1000000, now_s = base_clock_wall_s(node_real_clock());
    for (struct model_cells it = model_cells_begin(&row); model_cells_next(&it, &cell) > 0;)
        if (cell.flags & MODEL_CELL_EXPIRING && cell.local_s > saved_s && cell.local_s <= now_s)
            return true;
    return row.flags & MODEL_ROW_LIVENESS_TTL && row.expires_s > saved_s && row.expires_s <= now_s;
}

/* Sets *out to a copy of the row in l->arena with the target's column ids, or to an empty slice if
 * nothing remains of it. A row that needs no change is not encoded again. */
static int convert_row(struct loader *l, struct base_slice encoded, struct base_slice *out)
{
    const struct column_map *map = l->columns, *end = map + l->column_count;
    struct model_row row;
    struct model_cell cell;
    size_t count = 0;
    bool is_changed = false, has_lowered_cell = false;
    if (!model_row_check(encoded) || !model_row_decode(encoded, &row))
        return BASE_E_CORRUPT;
    if (l->load->saved_us)
        l->load->notes->expired_count += backup_row_has_expired(encoded, l->load->saved_us);

    struct model_row head = row; /* the cells are decoded against the original row_ts */
    is_changed |= row.flags & MODEL_ROW_LIVENESS && lower_timestamp(l, &head.row_ts, false);
    is_changed |= lower_timestamp(l, &head.deletion.ts, true);

    /* The cells and the map are both sorted by column id, so one pass suffices. */
    for (struct model_cells it = model_cells_begin(&row); model_cells_next(&it, &cell) > 0;) {
        while (map < end && map->from_id < cell.column)
            map++;
        if (map == end || map->from_id != cell.column)
            return BASE_E_CORRUPT;

        is_changed |= cell.ts <= map->dropped_ts || map->to_id != cell.column;
        if (cell.ts <= map->dropped_ts)
            continue;

        if (base_array_reserve((void **)&l->cells, &l->cell_cap, count + 1, sizeof cell) != BASE_OK)
            return BASE_E_NOMEM;
        has_lowered_cell |= lower_timestamp(l, &cell.ts, cell.flags & MODEL_CELL_COMPLEX_DELETION);
        cell.column = map->to_id;
        l->cells[count++] = cell;
    }

    /* A list that keeps its timestamps keeps its positions too, or a device that sends its elements
     * again would duplicate them. */
    is_changed |= has_lowered_cell;
    if (has_lowered_cell)
        BASE_TRY(model_overwrite_renumber_lists(l->load->to, l->cells, count, l->ts_max, &l->arena,
                                                &is_changed));
    if (is_changed)
        BASE_TRY(backup_load_encode_row(head, l->cells, count, &l->converted));
    return base_arena_copy(&l->arena, is_changed ? base_buf_view(&l->converted) : encoded, out);
}

/* Writing batches. */

static bool waits_for_all(const struct loader *l)
{
    return !l->load->notes->has_missed_replica &&
           !node_is_standalone(node_session_node(l->session));
}

static struct model_write describe_batch(const struct loader *l, const struct batch *batch)
{
    return (struct model_write){.mutations = base_buf_view(&batch->mutations),
                                .mutation_count = batch->count,
                                .consistency = waits_for_all(l) ? BASE_CL_ALL : BASE_CL_QUORUM,
                                .keeps_timestamps = true};
}

static bool is_transient(int rc)
{
    return rc == BASE_E_TIMEOUT || rc == BASE_E_OVERLOADED || rc == BASE_E_UNAVAILABLE ||
           rc == BASE_E_UNKNOWN || rc == BASE_E_BUSY || rc == BASE_E_CONFLICT;
}

/* Reports the progress, and returns INTERRUPTED if the caller wants the load to end. */
static int report_progress(struct loader *l)
{
    const struct backup_load *load = l->load;
    l->reported_bytes = l->total_bytes;
    if (node_interrupted(l->session) ||
        (load->progress && !load->progress(load->ctx, l->total_rows, l->total_bytes)))
        return base_err_set(l->err, BASE_E_INTERRUPTED, "interrupted");
    return BASE_OK;
}

/* Writes `batch`, or commits the transaction if that is NULL, and retries transient failures. */
static int write_with_retries(struct loader *l, const struct batch *batch)
{
    long pause_ms = PAUSE_MS_MIN;
    for (int attempt = 1;; attempt++) {
        const struct model_write spec = batch ? describe_batch(l, batch) : (struct model_write){0};
        base_err_clear(l->err);
        int rc = batch ? node_write(l->session, l->load->to, &spec, NULL, l->err)
                       : node_txn_apply(l->session, l->err);
        const int attempts_max =
            rc == BASE_E_UNAVAILABLE && waits_for_all(l) ? ATTEMPTS_FOR_DOWN_REPLICA : ATTEMPTS_MAX;
        if (!is_transient(rc) || attempt >= attempts_max || (rc = report_progress(l)) != BASE_OK)
            return rc;
        nanosleep(&(struct timespec){pause_ms / 1000, pause_ms % 1000 * 1000000}, NULL);
        pause_ms = pause_ms * 2 < PAUSE_MS_MAX ? pause_ms * 2 : PAUSE_MS_MAX;
    }
}

/* Does the same, and settles for a quorum if a replica keeps failing. */
static int write_and_wait(struct loader *l, const struct batch *batch)
{
    const int rc = write_with_retries(l, batch);
    if (!is_transient(rc) || !waits_for_all(l))
        return rc;
    l->load->notes->has_missed_replica = true;
    return write_with_retries(l, batch);
}

static int commit(struct loader *l)
{
    const int rc = l->uncommitted_size ? write_and_wait(l, NULL) : BASE_OK;
    node_txn_end(l->session);
    l->uncommitted_size = 0;
    return rc;
}

static int add_to_transaction(struct loader *l, const struct batch *batch)
{
    const struct model_write spec = describe_batch(l, batch);
    if (spec.mutations.len > node_txn_get_spilled_size_max(l->session)) {
        BASE_TRY(commit(l)); /* a row is too large for the transaction's buffer */
        return write_and_wait(l, batch);
    }
    BASE_TRY(node_txn_begin(l->session, l->err));
    BASE_TRY(node_write(l->session, l->load->to, &spec, NULL, l->err));
    l->uncommitted_size += spec.mutations.len;
    return l->uncommitted_size >= COMMIT_SIZE ? commit(l) : BASE_OK;
}

static void signal_batch(struct node_async_write *write)
{
    sem_post(&BASE_CONTAINER(write, struct batch, write)->done);
}

/* Waits until the batch is no longer in flight, and returns whether it failed. */
static bool wait_for_batch(struct batch *batch)
{
    if (!batch->is_in_flight)
        return false;
    while (sem_wait(&batch->done) != 0)
        continue;
    batch->is_in_flight = false;
    return batch->write.rc != BASE_OK;
}

/* Completes the write of the batch if it is in flight, and empties the batch. */
static int finish_batch(struct loader *l, struct batch *batch)
{
    const int rc = wait_for_batch(batch) ? write_and_wait(l, batch) : BASE_OK;
    base_buf_reset(&batch->mutations);
    batch->count = 0;
    return rc;
}

/* Writes the current batch or starts to, and makes an empty batch the current one. */
static int send_batch(struct loader *l)
{
    struct batch *batch = &l->batches[l->current];
    struct node *node = node_session_node(l->session);
    int rc;
    if (batch->count == 0)
        return BASE_OK;
    BASE_ASSERT(!batch->is_in_flight);
    if (node->cluster) {
        batch->write =
            (struct node_async_write){.spec = describe_batch(l, batch), .done = signal_batch};
        rc = node_write_start(node, &batch->write, l->err);
        batch->is_in_flight = rc == BASE_OK;
        l->current = (l->current + 1) % BATCH_COUNT;
    } else {
        rc = l->uses_transactions ? add_to_transaction(l, batch) : write_and_wait(l, batch);
    }
    return rc == BASE_OK ? finish_batch(l, &l->batches[l->current]) : rc;
}

/* Cutting the source into mutations. */

/* Completes the message for a failure of a function that reports none. */
static int describe_failure(const struct loader *l, int rc)
{
    return rc == BASE_OK ? rc
           : rc == BASE_E_CORRUPT
               ? base_err_set(l->err, rc, "a saved row is malformed or has an unknown column")
               : base_err_set(l->err, rc, "%s", base_err_describe(rc));
}

/* Appends a mutation to the current batch of the loader at `ctx`, and sends a full batch. */
static int add_mutation(void *ctx, struct base_slice mutation)
{
    struct loader *l = ctx;
    struct batch *batch = &l->batches[l->current];
    BASE_TRY(describe_failure(l, base_buf_put_slice(&batch->mutations, mutation)));
    batch->count++;
    l->total_bytes += mutation.len;
    if (batch->mutations.len >= l->batch_size ||
        (l->load->to->options.transactional && batch->count >= TRANSACTION_MUTATIONS_MAX))
        BASE_TRY(send_batch(l));
    return l->total_bytes - l->reported_bytes >= PROGRESS_BYTES ? report_progress(l) : BASE_OK;
}

/* Moves the collected parts to the batches as one mutation, or as several if a row is large. */
static int end_mutation(struct loader *l)
{
    struct model_partition *p = &l->partition;
    struct model_mutation m;

    base_buf_reset(&l->mutation);
    int rc = model_mutation_put(&l->mutation, l->load->to->id, p->pkey, p->deletion, p->static_row,
                                l->ranges, l->range_count, l->rows, l->row_count);
    struct base_reader in = base_reader(base_buf_view(&l->mutation));
    if (rc == BASE_OK && (!model_mutation_decode(&in, &m) || !model_mutation_check(&m)))
        rc = BASE_E_CORRUPT;

    *p = (struct model_partition){.pkey = p->pkey, .deletion = MODEL_DELETION_NONE};
    l->total_rows += l->row_count;
    l->row_count = l->range_count = l->size = 0;
    base_arena_reset(&l->arena);

    if (rc != BASE_OK || model_mutation_is_empty(&m))
        return describe_failure(l, rc);
    return l->mutation.len > MODEL_SPLIT_BYTES
               ? model_mutation_split(&m, MODEL_SPLIT_BYTES, add_mutation, l, l->err)
               : add_mutation(l, base_buf_view(&l->mutation));
}

static int add_row(struct loader *l, const struct model_item *item)
{
    struct model_mutation_row_part part = {0};
    if (l->row_count && base_slice_compare(l->rows[l->row_count - 1].ckey, item->ckey) >= 0)
        return BASE_E_CORRUPT;
    BASE_TRY(base_array_reserve((void **)&l->rows, &l->row_cap, l->row_count + 1, sizeof part));
    BASE_TRY(convert_row(l, item->row, &part.row));
    if (part.row.len == 0)
        return BASE_OK;
    int rc = base_arena_copy(&l->arena, item->ckey, &part.ckey);
    l->rows[l->row_count++] = part;
    l->size += part.ckey.len + part.row.len;
    return rc;
}

/* Adds the range deletion that the marker closes, and remembers the one that it opens. */
static int add_marker(struct loader *l, const struct model_item *item)
{
    if (!model_deletion_is_none(l->open_deletion)) {
        struct model_range_deletion range = {.deletion = l->open_deletion};
        if (base_array_reserve((void **)&l->ranges, &l->range_cap, l->range_count + 1,
                               sizeof range) != BASE_OK ||
            base_arena_copy(&l->arena, base_buf_view(&l->open_bound), &range.lo) != BASE_OK ||
            base_arena_copy(&l->arena, item->ckey, &range.hi) != BASE_OK)
            return BASE_E_NOMEM;
        l->ranges[l->range_count++] = range;
        l->size += range.lo.len + range.hi.len + sizeof range.deletion;
    }
    l->open_deletion = item->after;
    lower_timestamp(l, &l->open_deletion.ts, true);
    return base_buf_set(&l->open_bound, item->ckey);
}

static int load_partition(struct loader *l, struct model_source *source)
{
    struct base_slice *static_row = &l->partition.static_row;
    struct model_item item;
    lower_timestamp(l, &l->partition.deletion.ts, true);
    BASE_TRY(
        describe_failure(l, static_row->len ? convert_row(l, *static_row, static_row) : BASE_OK));
    int rc = BASE_OK;
    while (rc == BASE_OK && (rc = source->ops->next(source, &item, l->err)) == BASE_OK &&
           item.kind != MODEL_ITEM_END) {
        rc = describe_failure(l, item.kind == MODEL_ITEM_ROW ? add_row(l, &item)
                                                             : add_marker(l, &item));
        if (rc == BASE_OK && l->size >= l->batch_size)
            rc = end_mutation(l);
    }
    if (rc == BASE_OK && !model_deletion_is_none(l->open_deletion))
        rc = base_err_set(l->err, BASE_E_CORRUPT, "a saved range deletion has no end");
    return rc == BASE_OK ? end_mutation(l) : rc;
}

static int load_partitions(struct loader *l, struct model_source *source)
{
    BASE_TRY(describe_failure(l, map_columns(l)));
    for (;;) {
        BASE_TRY(source->ops->partition(source, &l->partition, l->err));
        if (!l->partition.pkey.len)
            break;
        BASE_TRY(load_partition(l, source));
    }
    BASE_TRY(send_batch(l));
    for (size_t i = 0; i < BATCH_COUNT; i++)
        BASE_TRY(finish_batch(l, &l->batches[i]));
    BASE_TRY(commit(l));
    if (l->load->progress) /* it is too late to cancel */
        l->load->progress(l->load->ctx, l->total_rows, l->total_bytes);
    return BASE_OK;
}

static void init_loader(struct loader *l)
{
    const struct model_table *to = l->load->to;
    const bool is_slow = to->view_count || to->options.transactional;
    /* A batch can reach twice its nominal size. */
    const size_t size_max = node_txn_get_spilled_size_max(l->session) / 4;
    l->uses_transactions = node_is_standalone(node_session_node(l->session)) && !is_slow &&
                           !model_table_has_counters(to);
    l->batch_size = is_slow ? SLOW_BATCH_SIZE : BATCH_SIZE;
    if (l->uses_transactions && l->batch_size > size_max)
        l->batch_size = size_max;

    l->open_deletion = MODEL_DELETION_NONE;
    l->ts_max = l->load->latest_us;
    for (size_t i = 0; i < to->dropped_count; i++) /* a drop must not hide the lowered cells */
        if (to->dropped[i].dropped_us >= l->ts_max - 1)
            l->ts_max = to->dropped[i].dropped_us < INT64_MAX - 1 ? to->dropped[i].dropped_us + 2
                                                                  : INT64_MAX;

    base_arena_init(&l->arena);
    base_buf_init(&l->converted, SIZE_MAX / 2);
    base_buf_init(&l->mutation, SIZE_MAX / 2);
    base_buf_init(&l->open_bound, SIZE_MAX / 2);
    for (size_t i = 0; i < BATCH_COUNT; i++) {
        base_buf_init(&l->batches[i].mutations, SIZE_MAX / 2);
        sem_init(&l->batches[i].done, 0, 0);
    }
}

static void fini_loader(struct loader *l)
{
    for (size_t i = 0; i < BATCH_COUNT; i++) {
        wait_for_batch(&l->batches[i]);
        sem_destroy(&l->batches[i].done);
        base_buf_fini(&l->batches[i].mutations);
    }
    node_txn_end(l->session);
    base_buf_fini(&l->mutation);
    base_buf_fini(&l->open_bound);
    base_buf_fini(&l->converted);
    base_arena_fini(&l->arena);
    free(l->ranges);
    free(l->rows);
    free(l->cells);
    free(l->columns);
}

int backup_load_source(struct node_session *session, const struct backup_load *load,
                       struct model_source *source, struct base_err *err)
{
    BASE_ASSERT(!node_txn_view(session).is_open);
    if (node_session_node(session)->foreign)
        return base_err_set(err, BASE_E_INVALID,
                            "cannot load saved rows over cassandra://, which cannot carry counter "
                            "shards or deletion times; connect with http://");
    BASE_TRY(backup_load_check_tables(load->from, load->to, err));
    BASE_TRY(node_prepare_write(session, err));
    BASE_SCOPED(struct loader, l, 1, err);
    *l = (struct loader){.session = session, .load = load, .err = err};
    init_loader(l);
    int rc = load_partitions(l, source);
    fini_loader(l);
    return rc == BASE_OK
               ? rc
               : base_err_wrap(err, rc, "load rows into %.*s.%.*s",
                               BASE_SLICE_ARG(load->to->keyspace), BASE_SLICE_ARG(load->to->name));
}
