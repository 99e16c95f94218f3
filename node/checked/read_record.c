/* The record of a transaction's reads from a cluster (read_record.h).
 *
 * A recorder sits between the pages of a read and their merge with the transaction's own writes, so
 * it sees exactly the committed rows that the reader has consumed. It keeps a digest of each. For a
 * read of one partition it also keeps the range that was passed and the sum of its digests, which
 * covers absent rows too.
 *
 * An application may write in a loop over a SELECT that it began before the transaction. Each
 * cursor therefore has a trail, which takes what is read outside the transaction and lasts as long
 * as the cursor. Most SELECTs are followed by no write, so a trail only copies the latest pages
 * until the session first writes its table.
 *
 * Invariants:
 *  1. A row of a materialized view is recorded under the key of its base row.
 *  2. Once the session has committed a write, the record has no digest of the rows written and no
 *     range of their partitions, other than from later reads.
 *  3. The sets of columns outlive all digests, recorders and trails.
 *  4. An unconfirmed row borrows from the source. It is recorded before the source moves on, and
 *     before a commit uses or changes the record. */
#include "node/checked/read_record.h"
#include "model/schema/schema.h"

#include "base/checksum.h"
#include "base/consistency.h"
#include "base/container/hash_table.h"
#include "model/page/page.h"
#include "model/row/rank.h"
#include "model/type/key.h"
#include "model/view/view.h"
#include "node/checked/row_digests.h"
#include "node/session/read.h"
#include "node/session/reuse.h"
#include "node/session/session.h"
#include "node/session/sql_writes.h"

#define RANGES_BYTES_MAX ((size_t)32 << 20)
/* The commit reads two rows with one range if their positions differ by no more than this. */
#define NEIGHBOUR_DISTANCE 2
#define TRAIL_BYTES ((size_t)2 << 20) /* a trail has at least this much of the latest pages */

/* The clustering key of the row in a table without clustering columns. CQL deletes that row by
 * deleting its partition. */
static const struct base_slice only_row_key = {(const uint8_t[]){MODEL_KEY_AT}, 1};

/* What a digest covers. The struct is compared bytewise from `has_times` on. */
struct nodei_columns {
    struct nodei_columns *next;
    size_t count;
    bool has_times, is_view;
    /* The regular column of the base table that is in the view's key, or 0. A view has only the
     * timestamp of its cell. */
    uint32_t moving_id;
    /* `count` entries, by column ID. Later columns are all covered, because a write that replaces
     * the row could erase them unseen. */
    bool is_wanted[];
};

/* The columns of a row that is assumed to be absent without having been read. */
static const struct nodei_columns unread_columns;

struct range {
    struct base_hash_entry by_partition, by_content;
    struct nodei_observation observation;
};

/* What is needed to record the rows of a read. */
struct reading {
    struct base_uuid table_id;
    const struct nodei_columns *columns;
    int64_t now_s;
    bool is_reversed;
};

struct node_trail {
    LIST_ENTRY(node_trail) link;
    struct base_uuid table_id; /* of the base table */
    struct base_buf pages[2];  /* older and newer pages, each after its struct reading */
    struct nodei_row_digests rows;
    uint64_t version;       /* counts how often the older pages were dropped */
    bool is_followed;       /* rows go to `rows`, and pages are no longer kept */
    bool is_released;       /* the cursor is closed */
    bool is_in_transaction; /* it is kept until the transaction ends */
};

struct nodei_recorder {
    struct model_source source, *stored;
    LIST_ENTRY(nodei_recorder) link;
    struct nodei_record *record;
    struct reading reading;
    struct model_schema *schema;            /* NULL unless `table` is a view */
    const struct model_table *table, *base; /* `base` is NULL unless `table` is a view */
    struct node_trail *trail;               /* may be NULL */
    bool is_in_transaction;                 /* the rows belong to the record, not to the trail */
    struct base_slice pkey;                 /* of the current partition */
    uint64_t partition;                     /* its hash */
    const struct model_read *range_cmd;     /* the command if its range is recorded, or NULL */
    bool may_read_ahead;                    /* so the trail must keep even a huge page */
    bool has_begun, has_ended;              /* the range */
    uint64_t sum;
    uint64_t position, step; /* of the last row, and what each row adds to it */
    /* The last row of a scan, while the reader may still reject it. Otherwise `ckey` is empty. */
    struct base_slice unconfirmed_ckey, unconfirmed_row;
    struct base_buf last_ckey;
    struct base_arena scratch;
};

struct nodei_record {
    struct nodei_columns *column_sets;
    LIST_HEAD(, node_trail) trails;
    LIST_HEAD(, nodei_recorder) recorders;
    /* The members from here on belong to the transaction. */
    struct base_arena arena;
    size_t size_bytes;
    struct base_hash_table ranges;   /* of struct range; a table that was read has an empty one */
    struct base_hash_table contents; /* the same ranges, to find duplicates */
    struct nodei_row_digests rows;
    uint64_t read_count;
    size_t row_len_max; /* of the rows that were read, in bytes */
    bool has_weak_read;
    /* Why a read could not be recorded. Only a write to a table that was read fails for it. */
    struct base_err failure;
};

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

static uint64_t hash_row(uint64_t partition, struct base_slice ckey)
{
    return mix(partition, ckey) | 1;
}

/* Returns the set of the columns that `cmd` reads, or NULL if memory is exhausted. */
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
static bool add_range(struct nodei_record *record, uint64_t partition, uint64_t content,
                      struct nodei_observation observation)
{
    const size_t count = observation.slices.count;
    struct range *range =
        base_arena_alloc(&record->arena, sizeof *range + count * sizeof(struct model_range));
    if (!range)
        return false;
    record->size_bytes += sizeof *range;

    struct model_range *copies = (struct model_range *)(range + 1);
    for (size_t i = 0; i < count; i++) {
        const struct model_range *from = &observation.slices.ranges[i];
        if (base_arena_copy(&record->arena, from->lo, &copies[i].lo) != BASE_OK ||
            base_arena_copy(&record->arena, from->hi, &copies[i].hi) != BASE_OK)
            return false;
        record->size_bytes += sizeof *from + from->lo.len + from->hi.len;
    }

    range->observation = observation;
    range->observation.slices.ranges = copies;
    base_hash_insert(&record->ranges, &range->by_partition, partition);
    base_hash_insert(&record->contents, &range->by_content, content);
    return true;
}

/* Sets *out to the part of the command's slices that the read has passed. Returns false if memory
 * is exhausted. */
static bool find_passed_slices(struct nodei_recorder *r, struct model_slices *out)
{
    const struct model_slices all = r->range_cmd->slices;
    const struct base_slice last = base_buf_view(&r->last_ckey);
    *out = r->has_ended ? all : (struct model_slices){0};
    if (r->has_ended || !last.len)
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

/* Records the range that the read has passed so far. If there is no room for it, the partition gets
 * a digest without columns instead. */
static void record_range(struct nodei_recorder *r)
{
    struct nodei_record *record = r->record;
    struct nodei_observation seen = {
        .has_static_row = true, .columns = r->reading.columns, .digest = r->sum | 1};
    if (!r->range_cmd || !r->has_begun)
        return;
    bool is_recorded = find_passed_slices(r, &seen.slices);

    uint64_t content = mix_times(r->partition, (intptr_t)seen.columns, (int64_t)r->sum, 0);
    for (size_t i = 0; i < seen.slices.count; i++)
        content = mix(mix(content, seen.slices.ranges[i].lo), seen.slices.ranges[i].hi);

    const struct nodei_row_digest overflow = {r->partition | 1, 1, NULL, 0};
    if (is_recorded && !base_hash_find(&record->contents, content))
        is_recorded = record->size_bytes < RANGES_BYTES_MAX
                          ? add_range(record, r->partition, content, seen)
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
    return r->trail && r->trail->is_followed ? &r->trail->rows : NULL;
}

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
    const struct nodei_row_digest entry = {hash_row(partition, ckey), digest | 1,
                                           r->reading.columns, r->position};
    r->sum += digest;
    if (row.len > r->record->row_len_max)
        r->record->row_len_max = row.len;
    if (!digest && ckey.len)
        return BASE_OK;
    if (!r->is_in_transaction)
        return nodei_digests_add(rows, entry, err);

    /* A transaction that only reads must not fail for want of a temporary file. */
    if (nodei_digests_add(rows, entry, &r->record->failure) != BASE_OK)
        nodei_digests_fini(rows);
    return BASE_OK;
}

/* Records the unconfirmed row, if there is one (invariant 4). */
static void confirm_row(struct nodei_recorder *r)
{
    if (r->unconfirmed_ckey.len && r->is_in_transaction)
        (void)record_row(r, r->unconfirmed_ckey, r->unconfirmed_row, &r->record->failure);
    r->unconfirmed_ckey.len = 0;
}

void nodei_recorder_reject(struct nodei_recorder *r, struct base_slice ckey)
{
    if (r->unconfirmed_ckey.data == ckey.data)
        r->unconfirmed_ckey.len = 0;
}

static int pass_partition(struct model_source *source, struct model_partition *out,
                          struct base_err *err)
{
    struct nodei_recorder *r = BASE_CONTAINER(source, struct nodei_recorder, source);
    confirm_row(r);
    BASE_TRY(r->stored->ops->partition(r->stored, out, err));
    r->has_ended |= !r->has_begun && !out->pkey.len;
    r->has_begun = true;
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
    confirm_row(r);
    BASE_TRY(r->stored->ops->next(r->stored, out, err));
    r->has_ended |= out->kind == MODEL_ITEM_END;
    if (out->kind != MODEL_ITEM_ROW)
        return BASE_OK;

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

/* Refuses batches while rows are recorded, because a digest needs the encoded row. */
static int pass_batch(struct model_source *source, const struct model_batch_limits *limits,
                      struct model_batch *out, struct base_err *err)
{
    struct nodei_recorder *r = BASE_CONTAINER(source, struct nodei_recorder, source);
    *out = (struct model_batch){0};
    return get_destination(r) ? BASE_OK : r->stored->ops->batch(r->stored, limits, out, err);
}

/* Refuses likewise. The trail has the pages of the rows that are read ahead. */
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
    confirm_row(r);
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
    r->position = ++r->record->read_count << 40;
    r->step = NEIGHBOUR_DISTANCE + 1;
    base_buf_init(&r->last_ckey, SIZE_MAX / 2);
    base_arena_init(&r->scratch);
    LIST_INSERT_HEAD(&r->record->recorders, r, link);
    return r;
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
           add_range(record, table, table, (struct nodei_observation){0});
}

/* Makes the recorder's rows part of the transaction. Returns false if memory is exhausted. */
static bool join_transaction(struct nodei_recorder *r, struct model_read *cmd, int consistency)
{
    struct nodei_record *record = r->record;
    r->is_in_transaction = true;
    record->has_weak_read |= consistency == BASE_CL_ONE || consistency == BASE_CL_LOCAL_ONE;
    cmd->takes_batches = false;

    /* An index would hide the rows of the range that do not match. Only a vector search keeps it,
     * and then counts as a scan. */
    if (cmd->pkey.len && !r->table->view && !(cmd->rank && cmd->rank->order.nearest)) {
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

    const bool may_write =
        must_record || tracker->choose_tracking(session->tracker_ctx, table) != NODE_TRACK_NONE;
    if (!may_write && !trail)
        return BASE_OK;

    struct nodei_recorder *r = *out = new_recorder(session, table);
    if (r)
        r->reading = (struct reading){table->id, find_columns(r, cmd), cmd->now_s, cmd->reversed};
    if (!r || !r->reading.columns || (may_write && !join_transaction(r, cmd, consistency)))
        return base_err_no_memory(err, "read");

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
    r->may_read_ahead = cmd->takes_batches && !cmd->pkey.len;
    return BASE_OK;
}

static int refuse_assumed(void *ctx, struct nodei_row_digest *entry)
{
    return entry->columns == &unread_columns ? nodei_report_existing_row(ctx) : BASE_OK;
}

int nodei_assume_absent(struct node_session *session, struct base_uuid table_id,
                        struct base_slice pkey, struct base_slice ckey, struct base_err *err)
{
    struct nodei_record *record = get_record(session);
    const uint64_t key = hash_row(nodei_hash_partition(table_id, pkey), ckey);
    if (!record || !add_table(record, table_id))
        return base_err_no_memory(err, "insert");

    BASE_TRY(nodei_digests_visit(&record->rows, key, refuse_assumed, err, err));
    return nodei_digests_add(&record->rows, (struct nodei_row_digest){key, 1, &unread_columns, 0},
                             err);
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

static int follow_trail(struct node_session *session, struct node_trail *trail,
                        struct base_err *err)
{
    struct model_schema *schema = node_schema(session->node);
    struct base_slice head, page;
    struct reading reading;
    int rc = BASE_OK;

    trail->is_followed = true;
    for (size_t i = 0; rc == BASE_OK && i < BASE_COUNT(trail->pages); i++) {
        struct base_reader in = base_reader(base_buf_view(&trail->pages[i]));
        while (rc == BASE_OK && base_get_raw(&in, sizeof reading, &head) &&
               base_get_bytes(&in, &page)) {
            memcpy(&reading, head.data, sizeof reading);
            const struct model_table *table = model_schema_table_by_id(schema, reading.table_id);
            rc = table ? replay_page(session, trail, table, reading, page, err) : BASE_OK;
        }
    }
    trail->is_followed = rc == BASE_OK;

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
        if (!trail->is_followed && base_uuid_equal(trail->table_id, table_id))
            BASE_TRY(follow_trail(session, trail, err));
    return BASE_OK;
}

/* Frees the trails that are released, and the whole record if nothing needs it. */
static void free_unused(struct node_session *session)
{
    struct nodei_record *record = session->checked.record;
    for (struct node_trail *trail = LIST_FIRST(&record->trails), *next; trail; trail = next) {
        next = LIST_NEXT(trail, link);
        if (!trail->is_released || trail->is_in_transaction)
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
    if (trail->pages[1].len || trail->rows.count)
        trail->is_in_transaction =
            session->txn.open ||
            session->tracker->choose_tracking(session->tracker_ctx, NULL) == NODE_TRACK_RECORDED;

    trail->is_released = true;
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

    if (from->row_len_max > record->row_len_max)
        record->row_len_max = from->row_len_max;
    trail->rows = from->rows;
    trail->is_followed = trail->is_in_transaction = trail->is_released = true;
    LIST_INSERT_HEAD(&record->trails, trail, link);
    from->rows = (struct nodei_row_digests){0};

    for (struct nodei_columns *set; (set = from->column_sets) != NULL; record->column_sets = set) {
        from->column_sets = set->next;
        set->next = record->column_sets;
    }
}

/* The commit's view of the record. */

bool nodei_has_recorded(const struct node_session *session, struct base_uuid table_id,
                        struct base_slice pkey)
{
    return session->checked.record &&
           base_hash_find(&session->checked.record->ranges, nodei_hash_partition(table_id, pkey));
}

bool nodei_has_weak_read(const struct node_session *session)
{
    return session->checked.record->has_weak_read;
}

size_t nodei_get_longest_row_read(const struct node_session *session)
{
    return session->checked.record ? session->checked.record->row_len_max : 0;
}

void nodei_complete_record(struct node_session *session)
{
    struct nodei_recorder *r;
    LIST_FOREACH (r, &session->checked.record->recorders, link) {
        confirm_row(r);
        record_range(r);
    }
}

static int prepend(struct nodei_observation observation, struct base_arena *arena,
                   struct nodei_observation **list, struct base_err *err)
{
    struct nodei_observation *copy = base_arena_alloc(arena, sizeof *copy);
    if (!copy)
        return base_err_no_memory(err, NULL);
    *copy = observation;
    copy->next = *list;
    *list = copy;
    return BASE_OK;
}

/* Calls `visit` for each digest with `key` in the record and its trails. */
static int visit_digests(struct nodei_record *record, uint64_t key,
                         int (*visit)(void *ctx, struct nodei_row_digest *entry), void *ctx,
                         struct base_err *err)
{
    struct node_trail *trail;
    LIST_FOREACH (trail, &record->trails, link)
        BASE_TRY(nodei_digests_visit(&trail->rows, key, visit, ctx, err));
    return nodei_digests_visit(&record->rows, key, visit, ctx, err);
}

/* Collects the digests of the rows of one mutation into observations. */
struct listing {
    struct nodei_record *record;
    uint64_t partition;
    struct base_arena *arena;
    struct nodei_observation **list;
    struct base_slice ckey; /* of the current row; empty for the static row */
    /* The unused ranges of the first observation of `list`, which has room for `capacity`. */
    struct model_range *next, *end;
    size_t capacity;
    uint64_t position; /* of the previous digest */
    struct base_err *err;
};

/* Adds the digest of the current row to the first observation, if that is of the same kind and
 * has room. Otherwise it begins another. */
static int list_digest(void *ctx, struct nodei_row_digest *entry)
{
    struct listing *l = ctx;
    const bool has_neighbour =
        entry->position - l->position + NEIGHBOUR_DISTANCE <= 2 * NEIGHBOUR_DISTANCE &&
        entry->position != l->position && l->position;
    const bool is_same = l->next && (*l->list)->columns == entry->columns &&
                         (*l->list)->has_neighbours == has_neighbour;
    l->position = entry->position;

    if (!is_same || l->next == l->end || !l->ckey.len) {
        l->capacity = is_same ? 2 * l->capacity : 1;
        if (!(l->next = base_arena_alloc(l->arena, l->capacity * sizeof *l->next)))
            return base_err_no_memory(l->err, NULL);
        l->end = l->next + l->capacity;
        BASE_TRY(prepend((struct nodei_observation){.slices = {l->next, 0},
                                                    .has_static_row = !l->ckey.len,
                                                    .is_assumed = entry->columns == &unread_columns,
                                                    .has_neighbours = has_neighbour,
                                                    .columns = entry->columns,
                                                    .digest = 1},
                         l->arena, l->list, l->err));
    }

    (*l->list)->digest += entry->digest - 1;
    if (l->ckey.len) {
        *l->next++ = (struct model_range){l->ckey, l->ckey};
        (*l->list)->slices.count++;
    }
    return BASE_OK;
}

static int list_row(struct listing *l, struct base_slice ckey)
{
    l->ckey = ckey;
    return visit_digests(l->record, hash_row(l->partition, ckey), list_digest, l, l->err);
}

/* Fails for the digest that stands for the ranges of a partition that did not fit. */
static int refuse_overflow(void *ctx, struct nodei_row_digest *entry)
{
    (void)entry;
    return base_err_set(ctx, BASE_E_LIMIT,
                        "the transaction has made too many lookups to check them all; nothing was "
                        "written: read the other rows before BEGIN, or SELECT "
                        "ringlet_batch('unlogged'), which checks only the rows that it writes");
}

int nodei_list_observations(struct node_session *session, const struct model_mutation *m,
                            bool is_first, struct base_arena *arena,
                            struct nodei_observation **list, struct base_err *err)
{
    struct nodei_record *record = session->checked.record;
    const uint64_t partition = nodei_hash_partition(m->table_id, m->pkey);
    struct listing listing = {record, partition, arena, list, .err = err};
    struct base_reader rows = m->rows;
    struct base_slice ckey, row;

    const int failure = base_err_code(&record->failure);
    if (failure && nodei_has_recorded(session, m->table_id, (struct base_slice){0}))
        return base_err_set(err, failure, "cannot check what the transaction has read: %s",
                            base_err_text(&record->failure));

    for (uint64_t i = 0; i < m->row_count && model_mutation_next_row(&rows, &ckey, &row); i++)
        BASE_TRY(list_row(&listing, ckey));
    if (!model_deletion_is_none(m->deletion))
        BASE_TRY(list_row(&listing, only_row_key));
    if (!is_first)
        return BASE_OK;

    BASE_TRY(list_row(&listing, (struct base_slice){0}));
    BASE_HASH_FOREACH_MATCH (struct range, range, &record->ranges, partition, by_partition)
        BASE_TRY(prepend(range->observation, arena, list, err));

    /* Unlogged mode promises only to check the rows that it writes. */
    if (record->size_bytes < RANGES_BYTES_MAX || node_session_is_batch_unlogged(session))
        return BASE_OK;
    return nodei_digests_visit(&record->rows, partition | 1, refuse_overflow, err, err);
}

int nodei_project_observed(const struct nodei_observation *list, const struct model_table *table,
                           struct base_arena *arena, struct model_read *cmd)
{
    uint32_t *ids = base_arena_alloc(arena, table->next_column_id * sizeof *ids);
    size_t count = 0;
    bool omits_values = false;
    if (!ids)
        return BASE_E_NOMEM;

    for (uint32_t id = 0; id < table->next_column_id; id++) {
        const struct model_column *column = model_table_column_by_id(table, id);
        if (!column ||
            column < table->columns + table->partition_key_count + table->clustering_count)
            continue;

        const struct nodei_observation *o = list;
        while (o && o->columns && !(id < o->columns->count && o->columns->is_wanted[id]))
            o = o->next;
        if (o)
            ids[count++] = id;
        omits_values |= !o;
    }

    cmd->omits_values = omits_values;
    cmd->columns = omits_values ? ids : NULL;
    cmd->column_count = omits_values ? count : 0;
    return BASE_OK;
}

static int remove_digest(void *ctx, struct nodei_row_digest *entry)
{
    (void)ctx;
    entry->digest = 0;
    return BASE_OK;
}

/* A digest that an I/O error leaves behind can only cause a conflict. */
static void forget_row(struct nodei_record *record, uint64_t key)
{
    (void)!visit_digests(record, key, remove_digest, NULL, NULL);
}

void nodei_forget_written(struct node_session *session, struct base_slice mutations)
{
    struct nodei_record *record = session->checked.record;
    struct base_reader in = base_reader(mutations);
    struct base_slice ckey, row;
    struct model_mutation m;
    struct nodei_recorder *r;

    if (!record)
        return;
    LIST_FOREACH (r, &record->recorders, link)
        confirm_row(r);

    while (base_reader_left(&in) && model_mutation_decode(&in, &m)) {
        const uint64_t partition = nodei_hash_partition(m.table_id, m.pkey);
        for (uint64_t i = 0; i < m.row_count && model_mutation_next_row(&m.rows, &ckey, &row); i++)
            forget_row(record, hash_row(partition, ckey));
        if (!model_deletion_is_none(m.deletion))
            forget_row(record, hash_row(partition, only_row_key));
        if (m.static_row.len || !model_deletion_is_none(m.deletion))
            forget_row(record, hash_row(partition, (struct base_slice){0}));

        for (struct base_hash_entry *at; (at = base_hash_find(&record->ranges, partition));) {
            base_hash_remove(&record->ranges, at);
            base_hash_remove(&record->contents,
                             &BASE_CONTAINER(at, struct range, by_partition)->by_content);
        }
        LIST_FOREACH (r, &record->recorders, link)
            if (r->stored && r->partition == partition)
                r->range_cmd = NULL;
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
        r->is_in_transaction = false;
        r->range_cmd = NULL;
    }
    LIST_FOREACH (trail, &record->trails, link)
        trail->is_in_transaction = false;

    base_hash_fini(&record->ranges);
    base_hash_fini(&record->contents);
    base_arena_fini(&record->arena);
    base_arena_init(&record->arena);
    nodei_digests_fini(&record->rows);
    record->size_bytes = record->row_len_max = 0;
    record->has_weak_read = false;
    base_err_clear(&record->failure);
    free_unused(session);
}
