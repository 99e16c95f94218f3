/* The second pass of a load, which writes the spool. The rows of each block are sorted, so that
 * those of a partition share a mutation. */
#include "bindings/c/import/load.h"
#include "bindings/c/import/spool.h"
#include "model/row/index_terms.h"
#include "model/row/multicell.h"
#include "model/row/times.h"
#include "model/type/key.h"
#include "node/serial/isolation.h"

enum { MUTATION_SIZE = 32 << 10, MUTATION_ROWS_MAX = 256, BUCKET_BITS = 14, TICKS_PER_US = 10 };
#define LOCK_TIMEOUT_NS UINT64_C(60000000000) /* other loads may have to finish first */

struct writer {
    struct capi_load *load;
    struct base_buf block, records, sorted, rows, static_row, mutations;
    size_t mutation_count;
    uint64_t row_count;          /* in the blocks before the current one */
    bool writes_nulls;           /* a NULL may have to erase a stored value */
    struct node_session *reader; /* looks up the rows that exist; NULL if none can matter */
    bool assumes_empty;          /* NULLs are not written, because the table is empty */
    bool needs_empty;            /* a row relies on that, so the commit checks it */
    bool has_row_field, has_static_field; /* the frame has a regular, or a static, column */
    bool is_given;                        /* the last mutation has the frame's timestamps */
    int64_t block_ts, now_s;
    uint8_t random[8]; /* distinguishes the list positions of this load */
    /* The current record. `values` is indexed like the targets, and has no data for a NULL. */
    struct base_slice originals, values[MODEL_COLUMNS_MAX];
    int64_t ts, expires_s;
    bool has_null, has_row_value, has_writetime;
    uint16_t order[MODEL_COLUMNS_MAX]; /* the targets outside the key, by ascending column id */
    struct model_mutation_row_part parts[MUTATION_ROWS_MAX];
    struct capi_record *buckets[1 << BUCKET_BITS];
};

static int report_corrupt(struct writer *w)
{
    return base_err_set(w->load->err, BASE_E_CORRUPT, "the temporary file of the rows is corrupt");
}

/* Rows. */

static int64_t compute_expiry(const struct writer *w, int64_t ttl)
{
    return ttl ? w->now_s + ttl : MODEL_EXPIRY_NEVER;
}

/* Returns the TTL to store with an expiry time, which may have passed since it was read. */
static int32_t get_ttl(const struct writer *w, int64_t expires_s)
{
    const int64_t left_s = expires_s - w->now_s;
    return expires_s == MODEL_EXPIRY_NEVER ? 0
           : left_s < 1                    ? 1
           : left_s > MODEL_TTL_MAX        ? MODEL_TTL_MAX
                                           : (int32_t)left_s;
}

static bool decode_record(struct writer *w, const struct capi_record *record)
{
    const struct capi_load *load = w->load;
    struct base_reader in = {record->ckey.data + record->ckey.len, record->end};
    uint64_t ttl = 0, ts = base_zigzag(MODEL_TS_NONE), len;

    if (!base_get_bytes(&in, &w->originals) || (load->ttl && !base_get_varint(&in, &ttl)) ||
        (load->writetime && !base_get_varint(&in, &ts)))
        return false;

    w->expires_s = load->ttl ? compute_expiry(w, (int32_t)ttl) : record->expires_s;
    w->has_writetime = base_unzigzag(ts) != MODEL_TS_NONE;
    w->ts = w->has_writetime ? base_unzigzag(ts) : w->block_ts;

    w->has_null = w->has_row_value = false;
    for (size_t i = load->key_count; i < load->target_count; i++) {
        w->values[i].data = NULL;
        if (!base_get_varint(&in, &len) || (len && !base_get_raw(&in, len - 1, &w->values[i])))
            return false;
        w->has_null |= len == 0;
        w->has_row_value |=
            len && load->targets[i].field && load->targets[i].column.kind == MODEL_COLUMN_REGULAR;
    }

    w->needs_empty |= w->has_null && w->assumes_empty;
    return ttl <= MODEL_TTL_MAX;
}

/* Replaces a multi-cell value. List positions end at the present, so that appends follow them. */
static int put_elements(struct writer *w, struct model_row_builder *row,
                        const struct model_type *type, struct model_cell cell)
{
    const struct model_cell deletion = {.column = cell.column,
                                        .ts = cell.ts - 1,
                                        .flags = MODEL_CELL_COMPLEX_DELETION,
                                        .local_s = w->now_s};

    struct model_cell_splitter it = {0};
    BASE_TRY(model_row_put_cell(row, &deletion));

    int rc = model_cell_splitter_begin(&it, type, cell.value, w->load->err);
    for (bool is_end = false; rc == BASE_OK && !is_end;) {
        const struct base_uuid position =
            model_list_position(w->block_ts * TICKS_PER_US - it.elements.left, w->random);
        cell.value = cell.path_original = (struct base_slice){0};
        rc = model_cell_splitter_next(&it, type->kind == MODEL_TYPE_LIST ? &position : NULL, &cell,
                                      &is_end, w->load->err);
        if (rc == BASE_OK && !is_end)
            rc = model_row_put_cell(row, &cell);
    }

    model_cell_splitter_fini(&it);
    return rc;
}

static int put_cell(struct writer *w, struct model_row_builder *row,
                    const struct model_column *column, struct base_slice value, int64_t expires_s)
{
    const int32_t ttl = get_ttl(w, expires_s);
    const bool is_multicell = model_type_is_multicell(column->type);
    if (BASE_LIKELY(value.data && !ttl && !is_multicell))
        return model_row_put_value(row, column->id, value);
    struct model_cell cell = {.column = column->id, .ts = row->row_ts, .local_s = w->now_s};
    if (!value.data) {
        cell.flags = is_multicell ? MODEL_CELL_COMPLEX_DELETION : MODEL_CELL_DEAD;
        return w->writes_nulls ? model_row_put_cell(row, &cell) : BASE_OK;
    }
    cell.flags = ttl ? MODEL_CELL_EXPIRING : 0;
    cell.ttl = ttl;
    cell.local_s = ttl ? expires_s : 0;
    cell.value = value;
    return is_multicell ? put_elements(w, row, column->type, cell) : model_row_put_cell(row, &cell);
}

enum { PUT_VALUES = 1, PUT_NULLS = 2 };

/* Adds the cells of one kind of column, and ends the row. Only a row that does not exist takes the
 * defaults of the columns that the frame omits. `parts` is a set of PUT_ flags. */
static int finish_row(struct writer *w, struct model_row_builder *row, enum model_column_kind kind,
                      int64_t expires_s, bool exists, unsigned parts)
{
    const struct capi_load *load = w->load;
    for (size_t i = 0; i < load->target_count - load->key_count; i++) {
        const struct capi_target *target = &load->targets[w->order[i]];
        if (target->column.kind != kind || (exists && !target->field))
            continue;
        if (target->lacks_default)
            return base_err_set(load->err, BASE_E_INVALID,
                                "the row is new, and column %.*s %s, but is not in the "
                                "frame: add the column, or drop the new rows",
                                BASE_SLICE_ARG(target->column.name),
                                target->is_not_null ? "is NOT NULL"
                                                    : "has a DEFAULT that differs for each row");
        if (parts & (w->values[w->order[i]].data ? PUT_VALUES : PUT_NULLS))
            BASE_TRY(put_cell(w, row, &target->column, w->values[w->order[i]], expires_s));
    }

    model_row_end(row);
    return model_index_check_row(
        load->table, base_slice(row->out->data + row->start, row->out->len - row->start),
        load->err);
}

/* Builds the static row. Writing it twice at one timestamp would repeat the elements of a list, so
 * it either takes a new timestamp or is written only once. */
static int build_static_row(struct writer *w, const struct capi_record *record)
{
    struct capi_load *load = w->load;
    struct capi_static_times *times = capi_find_static_times(load, record->pkey);
    struct model_row_builder row;
    unsigned parts = PUT_NULLS;

    /* If a row lacks a timestamp, that row writes the values, with the clock's. */
    if (!times || !(times->is_written || (times->ts == MODEL_TS_NONE && w->has_writetime)))
        parts |= PUT_VALUES;
    if (times && parts & PUT_VALUES)
        times->is_written = true;

    BASE_TRY(model_row_begin(&row, &w->static_row,
                             times && times->ts != MODEL_TS_NONE
                                 ? times->ts
                                 : node_table_timestamp(load->op.node, load->table->id)));
    return finish_row(w, &row, MODEL_COLUMN_STATIC,
                      times && load->ttl ? compute_expiry(w, times->ttl) : record->static_expires_s,
                      record->has_static_row, parts);
}

/* Returns INVALID if the values of an existing row would not expire together. With write times, the
 * frame restores single columns, and may mean that. */
static int check_expiry(struct writer *w, const struct capi_record *record)
{
    if (w->expires_s == MODEL_EXPIRY_UNKNOWN)
        return base_err_set(w->load->err, BASE_E_INVALID,
                            "CQL does not report when this row expires, because it has no value: "
                            "give its TTL in a ttl_column");
    if (record->has_other_values && !w->load->writetime && w->expires_s != record->expires_s)
        return base_err_set(w->load->err, BASE_E_INVALID,
                            "the columns that the frame omits would keep their expiry: add them, "
                            "omit ttl_column, or use UPDATE to set ttl");
    return BASE_OK;
}

static int build_row(struct writer *w, const struct capi_record *record, bool is_first)
{
    struct model_row_builder row;
    if (!decode_record(w, record))
        return report_corrupt(w);
    if (is_first && w->load->has_statics && (w->has_static_field || !record->has_static_row))
        BASE_TRY(build_static_row(w, record));

    /* An existing row is left alone if there is nothing to assign. */
    const bool is_update = record->exists && !w->load->ttl && !w->load->writetime;
    if (!record->ckey.len || (is_update && !w->has_row_field) ||
        (w->expires_s == MODEL_EXPIRY_UNKNOWN && !w->has_row_value))
        return BASE_OK;
    BASE_TRY(check_expiry(w, record));

    /* A change feed takes a row without a marker for an update. */
    BASE_TRY(model_row_begin(&row, &w->rows, w->ts));
    if (model_table_writes_row_markers(w->load->table) &&
        !(is_update && w->load->table->options.cdc))
        BASE_TRY(model_row_put_liveness(&row, get_ttl(w, w->expires_s), w->expires_s));
    if (w->originals.len)
        BASE_TRY(model_row_put_originals(&row, w->originals));
    return finish_row(w, &row, MODEL_COLUMN_REGULAR, w->expires_s, record->exists,
                      PUT_VALUES | PUT_NULLS);
}

/* Mutations. */

/* Returns true if the frame gives the timestamp of the record. */
static bool has_given_timestamp(struct writer *w, const struct capi_record *record)
{
    return w->load->writetime && decode_record(w, record) && w->has_writetime;
}

/* Adds a mutation for some leading records of the sorted range [*next, end), and advances *next.
 * Either all its timestamps are given, or none. */
static int add_mutation(struct writer *w, const struct capi_record **next,
                        const struct capi_record *end)
{
    const struct capi_record *first = *next, *record = first;
    size_t count = 0, key_size = 0;
    BASE_ASSERT(first < end);
    w->rows.len = w->static_row.len = 0;
    w->is_given = has_given_timestamp(w, first);

    do {
        const size_t start = w->rows.len;
        const int rc = build_row(w, record, record == first);
        if (rc != BASE_OK)
            return base_err_set(w->load->err, rc, "row %llu: %s", (unsigned long long)record->row,
                                base_err_message(w->load->err, rc));
        if (w->rows.len > start)
            w->parts[count++] =
                (struct model_mutation_row_part){record->ckey, {NULL, w->rows.len - start}};
        key_size += record->ckey.len;
    } while (++record < end && count < MUTATION_ROWS_MAX &&
             w->rows.len + key_size < MUTATION_SIZE &&
             base_slice_equal(record->pkey, first->pkey) &&
             has_given_timestamp(w, record) == w->is_given);
    *next = record;

    for (size_t i = 0, at = 0; i < count; at += w->parts[i++].row.len)
        w->parts[i].row.data = w->rows.data + at;
    if (count == 0 && w->static_row.len == 0)
        return BASE_OK;

    w->mutation_count++;
    return model_mutation_put(&w->mutations, w->load->table->id, first->pkey, MODEL_DELETION_NONE,
                              base_buf_view(&w->static_row), NULL, 0, w->parts, count);
}

/* Passes the mutations to the session. In a cluster they are the next `row_count` rows. */
static int submit(struct writer *w, size_t row_count)
{
    struct capi_load *load = w->load;
    const struct model_write spec = {.mutations = base_buf_view(&w->mutations),
                                     .mutation_count = w->mutation_count,
                                     .consistency = load->op.consistency};
    const unsigned flags = (w->is_given ? NODE_WRITE_GIVEN_TIMESTAMP : 0) |
                           (w->needs_empty ? NODE_WRITE_EMPTY_TABLE : 0);

    int rc = BASE_OK;
    if (spec.mutation_count)
        rc = load->rejects_duplicates
                 ? node_insert_if_absent(load->op.session, load->table, &spec,
                                         load->is_atomic ? 0 : NODE_INSERT_ONLY_ROW, load->err)
                 : node_write_rows(load->op.session, load->table, &spec, flags, load->err);
    w->mutations.len = w->mutation_count = 0;

    if (load->is_atomic)
        return rc == BASE_E_LIMIT ? base_err_wrap(load->err, rc, "write the frame in parts") : rc;
    if (rc == BASE_OK)
        load->result.written += row_count;
    else if (rc != BASE_E_CONDITION && (rc != BASE_E_UNAUTHORIZED || load->result.written))
        load->result.uncertain = row_count;
    return rc;
}

static int compare_records(const void *left, const void *right)
{
    const struct capi_record *a = left, *b = right;
    const int order = base_slice_compare(a->pkey, b->pkey);
    return order ? order : base_slice_compare(a->ckey, b->ckey);
}

/* Appends the records of a bucket to w->sorted. */
static int sort_bucket(struct writer *w, const struct capi_record *record)
{
    const size_t start = w->sorted.len;
    bool is_sorted = true;
    for (; record; record = record->next) {
        is_sorted = is_sorted && (!record->next || compare_records(record, record->next) < 0);
        BASE_TRY(base_buf_put(&w->sorted, record, sizeof *record));
    }

    if (!is_sorted)
        qsort(w->sorted.data + start, (w->sorted.len - start) / sizeof *record, sizeof *record,
              compare_records);
    return BASE_OK;
}

/* Distributes the records by token first, which leaves a time series nothing more to sort. */
static int write_sorted(struct writer *w, struct capi_record *records, size_t count)
{
    memset(w->buckets, 0, sizeof w->buckets);
    for (struct capi_record *record = records + count; record > records;) {
        struct capi_record **bucket =
            &w->buckets[base_get_be16((--record)->pkey.data) >> (16 - BUCKET_BITS)];
        record->next = *bucket;
        *bucket = record;
    }

    w->sorted.len = 0;
    for (size_t i = 0; i < BASE_COUNT(w->buckets); i++)
        if (w->buckets[i])
            BASE_TRY(sort_bucket(w, w->buckets[i]));
    records = (void *)w->sorted.data;
    if (w->reader)
        BASE_TRY(capi_look_up_rows(w->load, w->reader, records, count));

    for (const struct capi_record *next = records; next < records + count;) {
        BASE_TRY(add_mutation(w, &next, records + count));
        if (w->load->is_atomic)
            BASE_TRY(submit(w, 0));
    }
    return submit(w, count);
}

/* Writes rows that must not exist yet. */
static int write_new(struct writer *w, const struct capi_record *records, size_t count)
{
    for (const struct capi_record *next = records; next < records + count;) {
        const unsigned long long row = next->row;
        BASE_TRY(add_mutation(w, &next, next + 1));
        const int rc = submit(w, 1);
        if (rc == BASE_E_CONDITION)
            return base_err_set(
                w->load->err, rc,
                "row %llu: UNIQUE constraint failed: the table already has this primary key", row);
        BASE_TRY(rc);
    }
    return BASE_OK;
}

static int write_block(struct writer *w)
{
    struct base_reader in = base_reader(base_buf_view(&w->block));
    size_t count = 0;
    w->now_s = node_now_s(w->load->op.node);
    const int64_t expires_s = compute_expiry(w, w->load->table->options.default_time_to_live_s);

    for (w->records.len = 0; base_reader_left(&in); count++) {
        struct capi_record record = {
            .row = w->row_count + count, .expires_s = expires_s, .static_expires_s = expires_s};
        struct base_slice bytes;
        uint32_t len;
        if (!base_get_u32le(&in, &len) || !base_get_raw(&in, len, &bytes))
            return report_corrupt(w);
        struct base_reader fields = base_reader(bytes);
        if (!base_get_bytes(&fields, &record.pkey) || !base_get_bytes(&fields, &record.ckey) ||
            record.pkey.len <= 8)
            return report_corrupt(w);
        record.end = fields.end;
        BASE_TRY(base_buf_put(&w->records, &record, sizeof record));
    }
    w->row_count += count;
    w->block_ts = node_table_timestamp(w->load->op.node, w->load->table->id);
    struct capi_record *records = (void *)w->records.data;
    return w->load->rejects_duplicates ? write_new(w, records, count)
                                       : write_sorted(w, records, count);
}

/* The callbacks of struct node_tracker. Those for a cluster run if a node takes over the store. */

static enum node_isolation choose_isolation(void *ctx)
{
    const struct capi_load *load = ctx;
    return load->is_locking ? NODE_ISOLATION_LOCK_TABLES : NODE_ISOLATION_TRANSACTION;
}

static uint64_t get_busy_timeout_ns(void *ctx)
{
    (void)ctx;
    return LOCK_TIMEOUT_NS;
}

static enum node_tracking choose_tracking(void *ctx, const struct model_table *table)
{
    (void)ctx, (void)table;
    return NODE_TRACK_NONE;
}

static bool is_protected(void *ctx, const struct model_table *table)
{
    return choose_tracking(ctx, table) != NODE_TRACK_NONE;
}

static const struct node_tracker tracker = {.choose_isolation = choose_isolation,
                                            .choose_tracking = choose_tracking,
                                            .is_protected = is_protected,
                                            .get_busy_timeout_ns = get_busy_timeout_ns};

/* Sets w->reader. In an embedded store it reads the snapshot of the load's transaction, without the
 * load's own writes, and the commit returns CONFLICT if the table has changed since. */
static int open_reader(struct writer *w)
{
    struct capi_load *load = w->load;
    struct node_snapshot_hold hold;
    if (!load->is_atomic) {
        w->reader = load->op.session;
        return BASE_OK;
    }

    BASE_TRY(node_session_new(load->op.node, &w->reader, load->err));
    BASE_TRY(node_session_hold_snapshot(load->op.session, load->table, &hold, load->err));
    const int rc = node_session_share_snapshot(load->op.session, load->table, w->reader, load->err);
    node_session_release_snapshot(load->op.session, hold);
    return rc;
}

/* Sets w->order, and returns true if the result depends on the rows that exist. */
static bool order_targets(struct writer *w)
{
    const struct capi_load *load = w->load;
    const struct model_table *table = load->table;
    bool has_omitted_target = false, has_omitted_column = false;
    for (size_t i = 0, count = 0; i < table->column_count; i++) {
        const struct model_column *column = &table->columns[table->columns_by_id[i]];
        size_t at = load->key_count;
        while (at < load->target_count && load->targets[at].column.id != column->id)
            at++;
        if (at < load->target_count)
            w->order[count++] = (uint16_t)at;

        const bool is_in_frame = at < load->target_count && load->targets[at].field;
        has_omitted_target |= at < load->target_count && !is_in_frame;
        w->has_row_field |= is_in_frame && column->kind == MODEL_COLUMN_REGULAR;
        w->has_static_field |= is_in_frame && column->kind == MODEL_COLUMN_STATIC;
        has_omitted_column |= !is_in_frame && column->kind == MODEL_COLUMN_REGULAR;
    }

    return !load->rejects_duplicates && (!load->ttl || has_omitted_target || w->has_static_field ||
                                         (has_omitted_column && !load->writetime));
}

static int prepare(struct writer *w)
{
    const struct capi_load *load = w->load;
    const struct model_table *table = load->table;
    bool is_empty = load->has_created && !load->is_locking;
    if (load->first_bare_row && !model_table_writes_row_markers(table))
        return base_err_set(load->err, BASE_E_INVALID,
                            "row %llu: a row of this table cannot have only NULL values",
                            (unsigned long long)load->first_bare_row - 1);

    const bool depends_on_rows = order_targets(w);
    if (depends_on_rows && load->is_atomic)
        node_session_set_tracker(load->op.session, &tracker, w->load);
    if (!is_empty && load->is_atomic && !load->is_locking)
        BASE_TRY(node_test_table_empty(load->op.node, table, &is_empty, load->err));
    w->needs_empty = depends_on_rows && is_empty && load->is_atomic;

    /* A NULL with a given time also erases values of that very time, and older ones that arrive
     * later. A change feed must report it as SQL's INSERT does. */
    w->writes_nulls = load->writetime || table->options.cdc ||
                      (load->rejects_duplicates ? load->has_statics : !is_empty);
    w->assumes_empty = !w->writes_nulls && load->is_atomic && !load->rejects_duplicates;

    node_random(w->random, sizeof w->random);
    if (load->is_atomic || load->rejects_duplicates)
        BASE_TRY(node_txn_begin(load->op.session, load->err));
    return depends_on_rows && !is_empty ? open_reader(w) : BASE_OK;
}

static int write_blocks(struct writer *w)
{
    struct capi_load *load = w->load;
    BASE_TRY(prepare(w));
    for (size_t i = 0; w->row_count < load->row_count; i++) {
        BASE_TRY(capi_report_progress(load, w->row_count));
        BASE_TRY(capi_spool_read_block(load->spool, i, &w->block, load->err));
        BASE_TRY(w->block.len ? write_block(w) : report_corrupt(w));
        if (load->is_atomic)
            node_txn_prefer_spill(load->op.session);
    }
    return capi_report_progress(load, w->row_count);
}

/* Writes the spool, and commits it if the load is atomic. Frees the spool unless the commit depends
 * on the rows of the table, in which case it returns CONFLICT if they have changed. */
static int write_spool(struct capi_load *load)
{
    struct writer *w = calloc(1, sizeof *w);
    if (!w)
        return BASE_E_NOMEM;
    struct base_buf *const buffers[] = {&w->block, &w->records,    &w->sorted,
                                        &w->rows,  &w->static_row, &w->mutations};
    for (size_t i = 0; i < BASE_COUNT(buffers); i++)
        base_buf_init(buffers[i], CAPI_ROW_SIZE_MAX);
    w->load = load;

    int rc = write_blocks(w);
    const bool has_snapshot = w->reader && load->is_atomic;
    if (has_snapshot)
        node_session_free(w->reader);
    if (!w->needs_empty && !has_snapshot) { /* the commit may need its disk space */
        capi_spool_free(load->spool);
        load->spool = NULL;
    }

    for (size_t i = 0; i < BASE_COUNT(buffers); i++)
        base_buf_fini(buffers[i]);
    free(w);
    if (rc != BASE_OK || !load->is_atomic)
        return rc;

    rc = node_txn_apply(load->op.session, load->err);
    if (rc == BASE_OK)
        load->result.written = load->row_count;
    else if (base_err_outcome(rc) == BASE_OUTCOME_MAYBE)
        load->result.uncertain = load->row_count;
    return rc;
}

int capi_apply_rows(struct capi_load *load)
{
    const int rc = write_spool(load);
    if (rc != BASE_E_CONFLICT || !load->spool)
        return rc;

    /* Another commit has written to the table, so the load starts again, and keeps others out. */
    load->is_locking = true;
    base_err_clear(load->err);
    node_txn_end(load->op.session);
    BASE_HASH_FOREACH (struct capi_static_times, times, &load->static_times, entry)
        times->is_written = false;
    return write_spool(load);
}
