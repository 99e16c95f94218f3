/* Builds the record of a transaction's reads from a cluster (read_record.h), which is the read set
 * of optimistic concurrency control. observations.c has the commit's use of it.
 *
 * A recorder sits between the pages of a read and their merge with the transaction's own writes, so
 * it sees exactly the committed rows that the reader has consumed. It keeps a digest of each. For a
 * read of one partition it also keeps the range of clustering keys that the reader has passed and
 * the sum of the digests in it, so that the commit also notices a row that has appeared since.
 *
 * An application may write in a loop over a SELECT that it began before the transaction. Each
 * cursor therefore has a trail: a small record of its own, which receives the rows that are read
 * outside the transaction and lasts as long as the cursor. Most SELECTs are followed by no write,
 * so a trail only copies the latest pages, and computes digests once the session writes its table.
 *
 * read_record_private.h has the structures, their states and the invariants. */
#include "node/checked/read_record_private.h"

#include "base/consistency.h"
#include "model/page/page.h"
#include "model/row/rank.h"
#include "model/schema/schema.h"
#include "model/view/view.h"
#include "node/session/read.h"
#include "node/session/reuse.h"
#include "node/session/sql_writes.h"

#define TRAIL_BYTES ((size_t)2 << 20) /* a trail has at least this much of the latest pages */

const struct nodei_columns nodei_unread_columns;

/* Digests. */

static uint64_t mix(uint64_t digest, struct base_slice bytes)
{
    return base_checksum_seeded(bytes.data, bytes.len, digest);
}

static uint64_t mix_times(uint64_t digest, int64_t id, int64_t expires_s, int64_t ts)
{
    const int64_t numbers[] = {id, expires_s, ts};
    return base_checksum_seeded(numbers, sizeof numbers, digest);
}

uint64_t nodei_digest_row(const struct nodei_columns *columns, int64_t now_s,
                          struct base_slice ckey, struct base_slice encoded)
{
    static const struct nodei_columns all;
    const struct nodei_columns *set = columns ? columns : &all;
    struct model_row row;
    struct model_cell cell;
    if (!encoded.len || !model_row_decode(encoded, &row))
        return 0;

    const int64_t marker_s = row.flags & MODEL_ROW_LIVENESS_TTL ? row.expires_s : INT64_MAX;
    bool is_live = row.flags & MODEL_ROW_LIVENESS && marker_s > now_s;
    uint64_t digest = mix(0, ckey);
    if (is_live && !set->is_view)
        digest = mix_times(mix(digest, row.originals), 0, marker_s, set->has_times * row.row_ts);

    for (struct model_cells it = model_cells_begin(&row); model_cells_next(&it, &cell) > 0;) {
        const int64_t expires_s = cell.flags & MODEL_CELL_EXPIRING ? cell.local_s : INT64_MAX;
        const bool is_dead = !model_cell_is_live(&cell) || expires_s <= now_s;
        if (is_dead && cell.column == MODEL_COLUMN_VIEW_LIVENESS)
            return 0;
        if (is_dead)
            continue;

        is_live = true;
        if (cell.column == MODEL_COLUMN_VIEW_LIVENESS || cell.column == set->moving_id)
            digest += mix_times(0, 0, 0, cell.ts);
        else if (cell.column >= set->count || set->is_wanted[cell.column])
            digest += mix_times(mix(mix(0, cell.path), cell.value), cell.column, expires_s,
                                set->has_times * cell.ts);
    }
    return is_live ? mix(digest, ckey) & ~UINT64_C(1) : 0;
}

/* Returns the set of the columns that `cmd` reads or filters by, or NULL if memory is exhausted.
 * The record owns it, and returns the same address for equal sets. */
static const struct nodei_columns *find_columns(const struct nodei_recorder *r,
                                                const struct model_read *cmd)
{
    const struct model_table *table = r->table;
    const size_t count = (r->base ? r->base : table)->next_column_id;
    struct nodei_columns *set = calloc(1, sizeof *set + count);
    if (!set)
        return NULL;
    set->count = count;
    set->has_times = cmd->times;
    set->is_view = r->base != NULL;

    for (size_t i = 0; i < table->column_count; i++) {
        const uint32_t id = table->columns[i].id;
        bool is_wanted = !cmd->columns;
        for (size_t k = 0; cmd->columns && k < cmd->column_count; k++)
            is_wanted |= cmd->columns[k] == id;
        for (size_t k = 0; k < cmd->filter_count; k++)
            is_wanted |= cmd->filters[k].column == id;
        if (id < count)
            set->is_wanted[id] = is_wanted;

        const struct model_column *in_base = r->base ? model_table_column_by_id(r->base, id) : NULL;
        if (in_base && in_base->kind == MODEL_COLUMN_REGULAR &&
            table->columns[i].kind != MODEL_COLUMN_REGULAR)
            set->moving_id = id;
    }

    const size_t len = sizeof *set - offsetof(struct nodei_columns, has_times) + count;
    for (const struct nodei_columns *known = r->record->column_sets; known; known = known->next)
        if (known->count == count && memcmp(&known->has_times, &set->has_times, len) == 0) {
            free(set);
            return known;
        }
    set->next = r->record->column_sets;
    return r->record->column_sets = set;
}

/* Ranges. */

/* Adds a range to the record, with copies of its bounds. Returns false if memory is exhausted. */
static bool add_range(struct nodei_record *record, struct base_uuid table_id,
                      struct base_slice pkey, uint64_t content,
                      struct nodei_observation observation)
{
    const size_t count = observation.slices.count;
    struct range *range =
        base_arena_alloc(&record->arena, sizeof *range + count * sizeof(struct model_range));
    if (!range || base_arena_copy(&record->arena, pkey, &range->pkey) != BASE_OK)
        return false;
    record->size_bytes += sizeof *range + pkey.len;

    struct model_range *copies = (struct model_range *)(range + 1);
    for (size_t i = 0; i < count; i++) {
        const struct model_range *from = &observation.slices.ranges[i];
        if (base_arena_copy(&record->arena, from->lo, &copies[i].lo) != BASE_OK ||
            base_arena_copy(&record->arena, from->hi, &copies[i].hi) != BASE_OK)
            return false;
        record->size_bytes += sizeof *from + from->lo.len + from->hi.len;
    }

    record->range_count += pkey.len > 0;
    range->table_id = table_id;
    range->observation = observation;
    range->observation.slices.ranges = copies;
    base_hash_insert(&record->ranges, &range->by_partition, nodei_hash_partition(table_id, pkey));
    base_hash_insert(&record->contents, &range->by_content, content);
    return true;
}

/* Sets *out to the part of the command's slices that the read has passed, which ends at its last
 * row unless the read is complete. Returns false if memory is exhausted. */
static bool find_passed_slices(struct nodei_recorder *r, struct model_slices *out)
{
    const struct model_slices all = r->range_cmd->slices;
    const struct base_slice last = base_buf_view(&r->last_ckey);
    *out = r->progress == RANGE_COMPLETE ? all : (struct model_slices){0};
    if (r->progress == RANGE_COMPLETE || !last.len)
        return true;

    struct model_range *passed = base_arena_alloc(&r->scratch, all.count * sizeof *passed);
    out->ranges = passed;
    for (size_t i = 0; passed && i < all.count; i++) {
        struct model_range range = all.ranges[i];
        struct base_slice *end = r->reading.is_reversed ? &range.lo : &range.hi;
        if (model_slices_contain(&(struct model_slices){&range, 1}, last))
            *end = last;
        else if ((base_slice_compare(range.lo, last) < 0) == r->reading.is_reversed)
            continue;
        passed[out->count++] = range;
    }
    return passed != NULL;
}

/* Records the range that the read has passed so far, unless the record has an equal one. If the
 * ranges have reached RANGES_BYTES_MAX, it adds an overflow marker instead: a digest under the hash
 * of the partition, which makes a commit that writes the partition fail with LIMIT. */
static void record_range(struct nodei_recorder *r)
{
    struct nodei_record *record = r->record;
    struct nodei_observation seen = {
        .has_static_row = true, .columns = r->reading.columns, .digest = r->sum | 1};
    if (!r->range_cmd || r->progress == RANGE_UNREAD)
        return;

    BASE_ASSERT(r->is_in_transaction); /* a trail has no ranges */
    bool is_recorded = find_passed_slices(r, &seen.slices);

    uint64_t content = mix_times(r->partition, (intptr_t)seen.columns, (int64_t)r->sum, 0);
    for (size_t i = 0; i < seen.slices.count; i++)
        content = mix(mix(content, seen.slices.ranges[i].lo), seen.slices.ranges[i].hi);

    const struct nodei_row_digest overflow = {r->partition | 1, 1, NULL, 0};
    if (is_recorded && !base_hash_find(&record->contents, content))
        is_recorded = record->size_bytes < RANGES_BYTES_MAX
                          ? add_range(record, r->table->id, r->range_cmd->pkey, content, seen)
                          : nodei_digests_add(&record->rows, overflow, NULL) == BASE_OK;
    if (!is_recorded)
        (void)base_err_no_memory(&record->failure, "read");
}

/* The recorder as a source. */

/* Returns the set that receives the recorder's rows, or NULL if they are not recorded now. */
static struct nodei_row_digests *get_destination(const struct nodei_recorder *r)
{
    if (r->is_in_transaction)
        return base_err_code(&r->record->failure) ? NULL : &r->record->rows;
    return r->trail && r->trail->content == TRAIL_DIGESTS ? &r->trail->rows : NULL;
}

/* Adds the digest of a row to the recorder's destination, if it has one. `ckey` is empty for the
 * static row, whose absence is recorded too. Only a trail's failure is returned; that of the
 * transaction is left in its record for the commit. */
static int record_row(struct nodei_recorder *r, struct base_slice ckey, struct base_slice row,
                      struct base_err *err)
{
    struct nodei_row_digests *rows = get_destination(r);
    uint64_t partition = r->partition;
    if (!rows)
        return BASE_OK;

    if (r->base) {
        struct model_view_row key;
        base_arena_reset(&r->scratch);
        BASE_TRY(model_view_find_base_key(r->base, r->table,
                                          &(struct model_view_row){r->pkey, ckey, row}, &r->scratch,
                                          &key, err));
        partition = nodei_hash_partition(r->base->id, key.pkey);
        ckey = key.ckey;
    }

    const uint64_t digest = nodei_digest_row(r->reading.columns, r->reading.now_s, ckey, row);
    const struct nodei_row_digest entry = {nodei_hash_row(partition, ckey), digest | 1,
                                           r->reading.columns, r->position};
    r->sum += digest;
    if (row.len > r->record->row_len_max)
        r->record->row_len_max = row.len;
    if ((!digest && ckey.len) || r->skips_rows)
        return BASE_OK;
    if (!r->is_in_transaction)
        return nodei_digests_add(rows, entry, err);

    /* A transaction that only reads must not fail for want of a temporary file. */
    if (nodei_digests_add(rows, entry, &r->record->failure) != BASE_OK)
        nodei_digests_fini(rows);
    return BASE_OK;
}

void nodei_confirm_row(struct nodei_recorder *r)
{
    if (r->unconfirmed_ckey.len && r->is_in_transaction)
        (void)record_row(r, r->unconfirmed_ckey, r->unconfirmed_row, &r->record->failure);
    r->unconfirmed_ckey.len = 0;
}

int nodei_recorder_advance(struct nodei_recorder *r, const struct model_live_row *row,
                           struct base_err *err)
{
    return r->scan ? base_err_explain(err, nodei_advance_scan(r->scan, row), "read") : BASE_OK;
}

void nodei_recorder_reject(struct nodei_recorder *r, struct base_slice ckey)
{
    if (r->unconfirmed_ckey.data == ckey.data)
        r->unconfirmed_ckey.len = 0;
    if (r->scan)
        r->scan->progress = SCAN_INEXACT;
}

static int pass_partition(struct model_source *source, struct model_partition *out,
                          struct base_err *err)
{
    struct nodei_recorder *r = BASE_CONTAINER(source, struct nodei_recorder, source);
    nodei_confirm_row(r);
    BASE_TRY(r->stored->ops->partition(r->stored, out, err));
    if (r->progress == RANGE_UNREAD)
        r->progress = out->pkey.len ? RANGE_PARTIAL : RANGE_COMPLETE;
    if (!out->pkey.len)
        return BASE_OK;

    r->pkey = out->pkey;
    r->partition = nodei_hash_partition(r->table->id, out->pkey);
    return r->table->static_count ? record_row(r, (struct base_slice){0}, out->static_row, err)
                                  : BASE_OK;
}

static int pass_item(struct model_source *source, struct model_item *out, struct base_err *err)
{
    struct nodei_recorder *r = BASE_CONTAINER(source, struct nodei_recorder, source);
    nodei_confirm_row(r);
    BASE_TRY(r->stored->ops->next(r->stored, out, err));
    if (out->kind == MODEL_ITEM_END)
        r->progress = RANGE_COMPLETE;
    if (out->kind != MODEL_ITEM_ROW)
        return BASE_OK;

    /* The reader of a scan may reject the row, and the transaction then does not depend on it. */
    r->position += r->step;
    if (r->is_in_transaction && !r->range_cmd) {
        r->unconfirmed_ckey = out->ckey;
        r->unconfirmed_row = out->row;
        return BASE_OK;
    }

    base_buf_reset(&r->last_ckey);
    if (r->range_cmd && base_buf_put_slice(&r->last_ckey, out->ckey) != BASE_OK)
        (void)base_err_no_memory(&r->record->failure, "read");
    return record_row(r, out->ckey, out->row, err);
}

/* Returns an empty batch while rows are recorded, because a digest needs the encoded row. The
 * reader then takes the rows one by one. */
static int pass_batch(struct model_source *source, const struct model_batch_limits *limits,
                      struct model_batch *out, struct base_err *err)
{
    struct nodei_recorder *r = BASE_CONTAINER(source, struct nodei_recorder, source);
    *out = (struct model_batch){0};
    return get_destination(r) ? BASE_OK : r->stored->ops->batch(r->stored, limits, out, err);
}

/* Gathers nothing while rows are recorded, for the same reason. Otherwise the rows bypass the
 * recorder, and a trail can still find them in its pages. */
static int pass_gather(struct model_source *source, struct model_entries *list,
                       struct base_err *err)
{
    struct nodei_recorder *r = BASE_CONTAINER(source, struct nodei_recorder, source);
    if (get_destination(r) || !r->stored->ops->gather)
        return BASE_OK;
    return r->stored->ops->gather(r->stored, list, err);
}

static void close_source(struct model_source *source)
{
    struct nodei_recorder *r = BASE_CONTAINER(source, struct nodei_recorder, source);
    nodei_confirm_row(r);
    record_range(r);
    r->range_cmd = NULL;
    r->stored->ops->close(r->stored);
}

struct model_source *nodei_recorder_wrap(struct nodei_recorder *r, struct model_source *stored)
{
    static const struct model_source_ops ops = {.partition = pass_partition,
                                                .next = pass_item,
                                                .close = close_source,
                                                .batch = pass_batch,
                                                .gather = pass_gather};
    r->source.ops = &ops;
    r->stored = stored;
    return &r->source;
}

/* Returns the session's record, which it creates if necessary, or NULL if memory is exhausted. */
static struct nodei_record *get_record(struct node_session *session)
{
    if (!session->checked.record &&
        (session->checked.record = calloc(1, sizeof *session->checked.record)))
        base_arena_init(&session->checked.record->arena);
    nodei_confirm_protocol(session, &nodei_protocol_checked);
    return session->checked.record;
}

/* Returns a recorder without a destination, or NULL if memory is exhausted. */
static struct nodei_recorder *new_recorder(struct node_session *session,
                                           const struct model_table *table)
{
    struct nodei_recorder *r = get_record(session) ? calloc(1, sizeof *r) : NULL;
    if (!r)
        return NULL;

    r->record = session->checked.record;
    r->table = table;
    if (table->view) {
        r->schema = node_schema(session->node);
        r->base = model_schema_table_by_id(r->schema, table->view->table_id);
    }

    /* Rows of different reads are never neighbours, nor are any others until `step` is lowered. */
    r->position = ++r->record->read_count << READ_NUMBER_SHIFT;
    r->step = NEIGHBOUR_DISTANCE + 1;
    base_buf_init(&r->last_ckey, SIZE_MAX / 2);
    base_arena_init(&r->scratch);
    LIST_INSERT_HEAD(&r->record->recorders, r, link);
    return r;
}

bool nodei_recorder_keeps_range(const struct nodei_recorder *r)
{
    return r && r->range_cmd;
}

void nodei_recorder_free(struct nodei_recorder *r)
{
    if (!r)
        return;
    LIST_REMOVE(r, link);
    model_schema_release(r->schema);
    base_buf_fini(&r->last_ckey);
    base_arena_fini(&r->scratch);
    free(r);
}

/* Notes that the transaction has read the table. Returns false if memory is exhausted. */
static bool add_table(struct nodei_record *record, struct base_uuid table_id)
{
    const uint64_t table = nodei_hash_partition(table_id, (struct base_slice){0});
    return base_hash_find(&record->ranges, table) ||
           add_range(record, table_id, (struct base_slice){0}, table,
                     (struct nodei_observation){0});
}

/* Returns true if the commit can repeat the read in its partition. A vector search needs its index,
 * and so counts as a scan. */
static bool is_by_key(const struct model_table *table, const struct model_read *cmd)
{
    return cmd->pkey.len && !table->view && !(cmd->rank && cmd->rank->order.nearest);
}

/* Makes the recorder's rows part of the transaction. Returns false if memory is exhausted. */
static bool join_transaction(struct nodei_recorder *r, struct model_read *cmd, int consistency)
{
    struct nodei_record *record = r->record;
    BASE_ASSERT(!r->is_in_transaction && r->progress == RANGE_UNREAD);

    r->is_in_transaction = true;
    record->has_weak_read |= consistency == BASE_CL_ONE || consistency == BASE_CL_LOCAL_ONE;
    cmd->takes_batches = false;

    /* An index would hide the rows of the range that do not match. */
    if (is_by_key(r->table, cmd)) {
        cmd->no_index = true;
        r->range_cmd = cmd;
        r->partition = nodei_hash_partition(cmd->table_id, cmd->pkey);
    }

    return add_table(record, r->base ? r->base->id : cmd->table_id);
}

int nodei_begin_recording(struct node_session *session, const struct model_table *table,
                          struct model_read *cmd, int consistency, unsigned flags,
                          struct node_trail **trail, struct nodei_recorder **out,
                          struct base_err *err)
{
    const struct node_tracker *tracker = session->tracker;
    const bool must_record = flags & NODEI_READ_RECORDED || session->checked.records_all_reads;
    *out = NULL;
    if (!must_record && (!tracker || !tracker->is_protected(session->tracker_ctx, table)))
        return BASE_OK;

    const enum node_tracking tracking =
        must_record ? NODE_TRACK_RECORDED : tracker->choose_tracking(session->tracker_ctx, table);
    const bool is_unlogged = node_session_is_batch_unlogged(session);

    /* A statement outside BEGIN also depends on its reads by key in the tables that it does not
     * write. */
    const bool is_source =
        tracking == NODE_TRACK_NONE && session->txn.open && !is_unlogged && is_by_key(table, cmd);
    const bool may_write = tracking != NODE_TRACK_NONE || is_source;
    if (!may_write && !trail)
        return BASE_OK;

    struct nodei_recorder *r = *out = new_recorder(session, table);
    if (r)
        r->reading = (struct reading){table->id, find_columns(r, cmd), cmd->now_s, cmd->reversed};
    if (!r || !r->reading.columns || (may_write && !join_transaction(r, cmd, consistency)))
        return base_err_no_memory(err, "read");
    r->skips_rows = is_source;

    /* A single unlogged statement would pay for marking all its rows (invariant 2). */
    if (!cmd->pkey.len && !table->view && !must_record &&
        (tracking == NODE_TRACK_RECORDED || (may_write && !is_unlogged)))
        BASE_TRY(base_err_explain(err,
                                  nodei_add_scan(r->record, cmd, r->reading.columns,
                                                 r->position >> READ_NUMBER_SHIFT, &r->scan),
                                  "read"));

    /* Such a read skips no live row, so the rows that it returns one after another are adjacent. */
    if (cmd->slices.count == 1 && (!cmd->filter_count || cmd->no_index) && !cmd->row_keys.len &&
        !cmd->rank && !table->view)
        r->step = 1;

    if (trail && !*trail) {
        if (!(*trail = calloc(1, sizeof **trail)))
            return base_err_no_memory(err, "read");
        (*trail)->table_id = table->view ? table->view->table_id : table->id;
        base_buf_init(&(*trail)->pages[0], SIZE_MAX / 2);
        base_buf_init(&(*trail)->pages[1], SIZE_MAX / 2);
        LIST_INSERT_HEAD(&r->record->trails, *trail, link);
    }
    r->trail = trail ? *trail : NULL;
    BASE_ASSERT(!r->trail || r->trail->lifetime == TRAIL_OPEN);
    r->may_read_ahead = cmd->takes_batches && !cmd->pkey.len;
    return BASE_OK;
}

/* Fails if the transaction has already assumed that the row is absent, and so has inserted it. */
static int refuse_assumed(void *ctx, struct nodei_row_digest *entry)
{
    return entry->columns == &nodei_unread_columns ? nodei_report_existing_row(ctx) : BASE_OK;
}

static int add_absent(struct node_session *session, struct base_uuid table_id,
                      struct base_slice pkey, struct base_slice ckey,
                      const struct nodei_columns *columns, struct base_err *err)
{
    struct nodei_record *record = get_record(session);
    const uint64_t key = nodei_hash_row(nodei_hash_partition(table_id, pkey), ckey);
    if (!record || !add_table(record, table_id))
        return base_err_no_memory(err, "insert");

    if (columns == &nodei_unread_columns)
        BASE_TRY(nodei_digests_visit(&record->rows, key, refuse_assumed, err, err));
    return nodei_digests_add(&record->rows, (struct nodei_row_digest){key, 1, columns, 0}, err);
}

int nodei_assume_absent(struct node_session *session, struct base_uuid table_id,
                        struct base_slice pkey, struct base_slice ckey, struct base_err *err)
{
    return add_absent(session, table_id, pkey, ckey, &nodei_unread_columns, err);
}

int nodei_require_absent(struct node_session *session, struct base_uuid table_id,
                         struct base_slice pkey, struct base_slice ckey, struct base_err *err)
{
    static const struct nodei_columns no_columns;
    return add_absent(session, table_id, pkey, ckey, &no_columns, err);
}

/* Trails. */

uint64_t node_trail_get_version(const struct node_trail *trail)
{
    return trail ? trail->version : 0;
}

int nodei_recorder_add_page(struct nodei_recorder *r, struct base_slice page, bool is_long,
                            struct base_err *err)
{
    if (get_destination(r) || !r->trail ||
        (page.len > 2 * TRAIL_BYTES && !r->may_read_ahead && !is_long))
        return BASE_OK;

    /* When the newer buffer is full, the older one is emptied and takes its place. */
    struct base_buf *pages = r->trail->pages;
    if (pages[1].len >= TRAIL_BYTES) {
        const struct base_buf older = pages[0];
        pages[0] = pages[1];
        pages[1] = older;
        base_buf_reset(&pages[1]);
        r->trail->version++;
    }

    if (base_buf_reserve(&pages[1], sizeof r->reading + BASE_VARINT_LEN_MAX + page.len) != BASE_OK)
        return base_err_no_memory(err, "read");
    base_buf_add(&pages[1], &r->reading, sizeof r->reading);
    base_buf_add_bytes(&pages[1], page);
    return BASE_OK;
}

/* Records the rows of a page that the trail has kept. */
static int replay_page(struct node_session *session, struct node_trail *trail,
                       const struct model_table *table, struct reading reading,
                       struct base_slice page, struct base_err *err)
{
    struct model_source *source;
    struct model_partition partition;
    struct nodei_recorder *r = new_recorder(session, table);
    int rc = r ? model_page_open_source(page, reading.is_reversed, NULL, &source, err)
               : base_err_no_memory(err, "read");

    if (rc == BASE_OK) {
        r->reading = reading;
        r->trail = trail;
        source = nodei_recorder_wrap(r, source);
        while (rc == BASE_OK && (rc = pass_partition(source, &partition, err)) == BASE_OK &&
               partition.pkey.len)
            for (struct model_item item = {.kind = MODEL_ITEM_ROW};
                 rc == BASE_OK && item.kind != MODEL_ITEM_END;)
                rc = pass_item(source, &item, err);
        close_source(source);
    }

    nodei_recorder_free(r);
    return rc;
}

/* Moves a trail from TRAIL_PAGES to TRAIL_DIGESTS. After a failure, the next write tries again. */
static int follow_trail(struct node_session *session, struct node_trail *trail,
                        struct base_err *err)
{
    struct model_schema *schema = node_schema(session->node);
    struct base_slice head, page;
    struct reading reading;
    int rc = BASE_OK;

    trail->content = TRAIL_DIGESTS; /* so that the replayed rows have a destination */
    for (size_t i = 0; rc == BASE_OK && i < BASE_COUNT(trail->pages); i++) {
        struct base_reader in = base_reader(base_buf_view(&trail->pages[i]));
        while (rc == BASE_OK && base_get_raw(&in, sizeof reading, &head) &&
               base_get_bytes(&in, &page)) {
            memcpy(&reading, head.data, sizeof reading);
            const struct model_table *table = model_schema_table_by_id(schema, reading.table_id);
            rc = table ? replay_page(session, trail, table, reading, page, err) : BASE_OK;
        }
    }
    trail->content = rc == BASE_OK ? TRAIL_DIGESTS : TRAIL_PAGES;

    model_schema_release(schema);
    return rc;
}

int nodei_follow_trails(struct node_session *session, struct base_uuid table_id,
                        struct base_err *err)
{
    if (!session->checked.record)
        return BASE_OK;

    struct node_trail *trail;
    LIST_FOREACH (trail, &session->checked.record->trails, link)
        if (trail->content == TRAIL_PAGES && base_uuid_equal(trail->table_id, table_id))
            BASE_TRY(follow_trail(session, trail, err));
    return BASE_OK;
}

/* Frees the trails in the state TRAIL_UNUSED, and the whole record if nothing needs it. */
static void free_unused(struct node_session *session)
{
    struct nodei_record *record = session->checked.record;
    for (struct node_trail *trail = LIST_FIRST(&record->trails), *next; trail; trail = next) {
        next = LIST_NEXT(trail, link);
        if (trail->lifetime != TRAIL_UNUSED)
            continue;
        LIST_REMOVE(trail, link);
        base_buf_fini(&trail->pages[0]);
        base_buf_fini(&trail->pages[1]);
        nodei_digests_fini(&trail->rows);
        free(trail);
    }

    if (record->ranges.count || !LIST_EMPTY(&record->trails) || !LIST_EMPTY(&record->recorders))
        return;
    for (struct nodei_columns *set; (set = record->column_sets) != NULL; free(set))
        record->column_sets = set->next;
    free(record);
    session->checked.record = NULL;
}

void node_trail_release(struct node_session *session, struct node_trail *trail)
{
    if (node_is_forked(session->node))
        return;

    /* A query that began before the transaction and ends inside it has read for it. */
    BASE_ASSERT(trail->lifetime == TRAIL_OPEN);
    const bool is_needed =
        (trail->pages[1].len || trail->rows.count) &&
        (session->txn.open ||
         session->tracker->choose_tracking(session->tracker_ctx, NULL) == NODE_TRACK_RECORDED);

    trail->lifetime = is_needed ? TRAIL_RETAINED : TRAIL_UNUSED;
    free_unused(session);
}

void nodei_adopt_reads(struct node_session *session, struct node_session *helper,
                       struct base_uuid table_id)
{
    struct nodei_record *record = session->checked.record, *from = helper->checked.record;
    if (!from || !nodei_has_recorded(session, table_id, (struct base_slice){0}))
        return;

    struct node_trail *trail = calloc(1, sizeof *trail);
    if (!trail || base_err_code(&from->failure)) {
        record->failure = from->failure;
        if (!trail)
            (void)base_err_no_memory(&record->failure, "scan");
        free(trail);
        return;
    }

    /* The digests become a trail without a cursor, and their sets of columns move with them. */
    if (from->row_len_max > record->row_len_max)
        record->row_len_max = from->row_len_max;
    trail->rows = from->rows;
    trail->content = TRAIL_DIGESTS;
    trail->lifetime = TRAIL_RETAINED;
    LIST_INSERT_HEAD(&record->trails, trail, link);
    from->rows = (struct nodei_row_digests){0};

    for (struct nodei_columns *set; (set = from->column_sets) != NULL; record->column_sets = set) {
        from->column_sets = set->next;
        set->next = record->column_sets;
    }
}

/* The commit, and the end of the transaction. */

void nodei_complete_record(struct node_session *session)
{
    struct nodei_recorder *r;
    LIST_FOREACH (r, &session->checked.record->recorders, link) {
        nodei_confirm_row(r);
        record_range(r);
    }
}

void nodei_discard_record(struct node_session *session)
{
    struct nodei_record *record = session->checked.record;
    struct nodei_recorder *r;
    struct node_trail *trail;
    if (!record)
        return;

    LIST_FOREACH (r, &record->recorders, link) {
        r->is_in_transaction = r->skips_rows = false;
        r->range_cmd = NULL;
        r->scan = NULL;
    }
    LIST_FOREACH (trail, &record->trails, link)
        trail->lifetime = trail->lifetime == TRAIL_OPEN ? TRAIL_OPEN : TRAIL_UNUSED;

    base_hash_fini(&record->ranges);
    base_hash_fini(&record->contents);
    base_arena_fini(&record->arena);
    base_arena_init(&record->arena);
    nodei_digests_fini(&record->rows);
    record->size_bytes = record->row_len_max = record->range_count = record->scan_count = 0;
    record->scans = NULL;
    record->has_weak_read = false;
    base_err_clear(&record->failure);
    free_unused(session);
}
