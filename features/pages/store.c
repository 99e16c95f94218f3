/* The store of a replicated database on a node's session (store.h).
 *
 * Invariants:
 *  1. The head reads as empty only if a majority of the members has confirmed that it has no table.
 *     A local read is the exception.
 *  2. Once it has read the head, it neither reads the head of other tables nor writes to them.
 *  3. No timestamp that matters comes from this machine's clock. Objects and their deletions carry
 *     the servers' time, and a conditional write is dated above the data that it replaces.
 *  4. A call soon gives up on a silent node, because the protocol repeats it. The timeout follows
 *     the duration of the previous call of its kind, so a slow cluster still makes progress.
 *  5. The objects in flight occupy the link for about WINDOW_MS, unless a single one is larger. The
 *     renewals of the turn, which may queue behind them, thus arrive in time. */
#include "features/pages/store.h"

#include <stdlib.h>

#include "base/consistency.h"
#include "base/scoped.h"
#include "features/pages/tables.h"
#include "model/row/condition.h"
#include "model/row/mutation.h"
#include "model/row/read.h"
#include "model/schema/database.h"
#include "model/schema/schema.h"
#include "node/backend/backend.h"
#include "node/client.h"
#include "node/core/parts.h"
#include "node/session/sync.h"

enum {
    TIMEOUT_MS_MIN = 500,
    TIMEOUT_MS_MAX = 10000,
    LISTED_SLOTS_MAX = 64, /* as many rows as one SELECT lists over cassandra:// */
    READS_MAX = 256,       /* in flight */
    /* The windows. The first size takes 0.4 s to reach three replicas at 1 Mbit/s. */
    WINDOW_MS = 250,
    WINDOW_MIN = 8 << 10,
    WINDOW_FIRST = 16 << 10,
    WINDOW_MAX = 2 << 20,
    WINDOW_GROWTH_MAX = 8,
    ROW_BYTES_MIN = 4096, /* what a row counts at least */
    UPLOAD_TIME_AGE_MS = 10000,
    DECLINED_MS = 250,  /* for which reads bypass a leader that has declined one */
    AVOIDED_MS = 10000, /* for which no reply leads back to a replica that has failed */
    AVOIDED_MAX = 16,
    DISTANT_MS = 1000, /* for the round trips of a leader among several data centres */
};

enum call {
    CALL_READ_HEAD,
    CALL_READ_LOCAL,
    CALL_SWAP,
    CALL_FETCH,
    CALL_WRITE,
    CALL_OTHER,
    CALL_COUNT
};
enum traffic { TRAFFIC_UPLOAD, TRAFFIC_DOWNLOAD, TRAFFIC_DELETION, TRAFFIC_COUNT };

struct store {
    struct pages_store port;
    struct pages_store_config config;
    struct node_session *session;
    struct pages_tables tables;
    uint64_t identity; /* pages_tables_identify() at the first read of the head */
    bool is_replaced;
    uint64_t prepared_epoch; /* of the schema with which prepare_write() has last succeeded */

    enum call call; /* the call in progress */
    uint64_t began_ms, durations_ms[CALL_COUNT];
    uint64_t latencies_ms[CALL_COUNT]; /* the shorter of the last two durations */
    struct base_arena arena;           /* reset after each call */
    struct node_read *reads[READS_MAX];
    size_t windows[TRAFFIC_COUNT]; /* the bytes of the rows that are transferred at once */

    /* The replica of the head that is asked for the leader, from 0. */
    unsigned leader;
    unsigned await_replica; /* as in the latest reply */
    uint64_t avoided_until_ms[AVOIDED_MAX], declined_until_ms;

    int64_t server_us;       /* the latest reading of the servers' clock, or 0 */
    uint64_t server_read_ms; /* when it was taken, on the monotonic clock */
};

static size_t get_min(uint64_t a, uint64_t b)
{
    return (size_t)(a < b ? a : b);
}

static size_t get_max(size_t a, size_t b)
{
    return a > b ? a : b;
}

/* Calls. */

static uint64_t get_now_ms(void)
{
    return node_get_monotonic_ns(true) / 1000000;
}

static struct store *begin_call(struct pages_store *port, enum call call)
{
    struct store *s = BASE_CONTAINER(port, struct store, port);
    s->call = call;
    s->began_ms = get_now_ms();

    uint64_t timeout_ms = (call == CALL_WRITE ? 2000 : TIMEOUT_MS_MIN) + 2 * s->durations_ms[call];
    if (call == CALL_SWAP) /* one that is given up goes on competing with its own repetition */
        timeout_ms += get_min(16 * s->latencies_ms[CALL_READ_HEAD], 800);

    const uint64_t deadline_ms = port->deadline_ns / 1000000;
    if (deadline_ms && s->began_ms + timeout_ms > deadline_ms + TIMEOUT_MS_MIN)
        timeout_ms = TIMEOUT_MS_MIN + (deadline_ms > s->began_ms ? deadline_ms - s->began_ms : 0);

    *node_session_policy(s->session) = (struct node_request_policy){
        .is_synced = true,
        .timeout_ms = timeout_ms < TIMEOUT_MS_MAX ? (unsigned)timeout_ms : TIMEOUT_MS_MAX};
    return s;
}

/* Translates the node's result into one of the port. */
static int end_call(struct store *s, int rc, struct base_err *err)
{
    const uint64_t duration_ms = get_now_ms() - s->began_ms;
    s->latencies_ms[s->call] = get_min(duration_ms, s->durations_ms[s->call]);
    s->durations_ms[s->call] = duration_ms;
    base_arena_reset(&s->arena);

    if (rc == BASE_E_NOSPACE)
        return base_err_set(err, rc,
                            "the disks of the cluster are full; free some space, for "
                            "example with `ringlet db purge`");

    /* This client or a server may have missed a schema change. INVALID also stands for an internal
     * error of a CQL server. */
    const bool is_outdated = rc == BASE_E_INVALID || rc == BASE_E_NOTFOUND || rc == BASE_E_STALE;
    if (is_outdated && node_refresh_schema(s->session, true, NULL) == BASE_E_NOMEM)
        base_err_no_memory(err, NULL);

    /* Apache Cassandra can refuse to commit a value that Paxos has already chosen. */
    const bool is_refusal =
        rc == BASE_E_UNAVAILABLE || rc == BASE_E_OVERLOADED || rc == BASE_E_NOMEM;
    const bool is_in_doubt = is_refusal && s->call == CALL_SWAP && node_is_cql_only(s->config.node);
    if (!is_outdated && !is_in_doubt && rc != BASE_E_BUSY && rc != BASE_E_CLOSED &&
        rc != BASE_E_CONFLICT && rc != BASE_E_CORRUPT && rc != BASE_E_STOPPED)
        return rc;

    return base_err_set(err, s->call == CALL_SWAP ? BASE_E_UNKNOWN : BASE_E_UNAVAILABLE, "%s",
                        base_err_message(err, rc));
}

/* Windows. */

static void set_window(struct store *s, enum traffic traffic, uint64_t bytes)
{
    s->windows[traffic] = get_min(get_max(bytes, WINDOW_MIN), WINDOW_MAX);

    /* A swap delays the renewals once, whereas windows delay each of a renewal's three requests. */
    s->port.log_bytes_max = 3 * s->windows[TRAFFIC_UPLOAD];
}

/* Adapts a window to a transfer of `bytes` that has just ended with `rc`. The time that a small
 * request takes is not counted, because a smaller window would not save it. */
static void adapt_window(struct store *s, enum traffic traffic, size_t bytes, uint64_t began_ms,
                         int rc)
{
    const uint64_t elapsed_ms = get_now_ms() - began_ms + 1;
    const uint64_t target_ms =
        WINDOW_MS + s->latencies_ms[traffic == TRAFFIC_DOWNLOAD ? CALL_READ_HEAD : CALL_SWAP];
    const uint64_t fitting = get_min(bytes * target_ms / elapsed_ms, bytes * WINDOW_GROWTH_MAX);

    if (rc == BASE_E_TIMEOUT || rc == BASE_E_UNKNOWN)
        set_window(s, traffic, get_min(fitting, s->windows[traffic]) / 4);
    else if (rc == BASE_OK && (elapsed_ms > target_ms || fitting > s->windows[traffic]))
        set_window(s, traffic, fitting);
}

/* A write that exceeds the window gets more time in proportion. */
static unsigned get_extra_ms(const struct store *s, enum traffic traffic, size_t bytes)
{
    return (unsigned)(2 * WINDOW_MS * (bytes / s->windows[traffic]));
}

static int send_write(struct store *s, enum traffic traffic, const struct model_table *table,
                      const struct model_write *write, size_t bytes, struct base_err *err)
{
    struct node_request_policy *policy = node_session_policy(s->session);
    const unsigned extra_ms = get_extra_ms(s, traffic, bytes);
    const uint64_t began_ms = get_now_ms();

    policy->timeout_ms += extra_ms;
    const int rc = node_write(s->session, table, write, NULL, err);
    policy->timeout_ms -= extra_ms;

    if (bytes >= WINDOW_MIN)
        adapt_window(s, traffic, bytes, began_ms, rc);
    return rc;
}

/* Tables. */

/* Updates s->tables. It sends requests only if the known schema has no usable tables. */
static int find_tables(struct store *s, struct base_err *err)
{
    const char *keyspace = s->config.keyspace;
    if (pages_tables_find(s->session, keyspace, &s->tables, NULL) == BASE_OK && s->tables.head)
        return BASE_OK;

    BASE_TRY(node_wait_ready(s->session, err));
    if (s->port.is_local)
        BASE_TRY(node_refresh_schema(s->session, false, err));
    else if (pages_tables_find(s->session, keyspace, &s->tables, NULL) != BASE_OK ||
             !s->tables.head)
        BASE_TRY(s->config.node->backend->discover_table(s->session, keyspace, MODEL_DATABASE_HEAD,
                                                         err));
    return pages_tables_find(s->session, keyspace, &s->tables, err);
}

static int report_replaced(const struct store *s, int rc, struct base_err *err)
{
    return base_err_set(err, rc,
                        "the database in keyspace %s was dropped or replaced; open it again",
                        s->config.keyspace);
}

/* Works like find_tables(), and enforces invariant 2. */
static int find_same_tables(struct store *s, struct base_err *err)
{
    BASE_TRY(find_tables(s, err));
    if (s->tables.head && (!s->identity || s->identity == pages_tables_identify(&s->tables)))
        return BASE_OK;

    return report_replaced(s, s->call == CALL_SWAP ? BASE_E_CONDITION : BASE_E_CONFIG, err);
}

static int prepare_tables(struct store *s, struct base_err *err)
{
    /* For Ringlet's nodes, the result depends only on the schema, which the snapshot has
     * checked. */
    struct node *node = s->config.node;
    if (node->backend->call_leader && s->prepared_epoch &&
        s->prepared_epoch == node_schema_epoch(node))
        return BASE_OK;

    BASE_TRY(node_wait_ready(s->session, err));
    BASE_TRY(find_tables(s, err));
    if (!s->config.skips_durability_check)
        BASE_TRY(node_check_durability(s->session, s->config.keyspace, err));
    if (s->tables.head) {
        s->prepared_epoch = s->tables.schema->epoch;
        return BASE_OK;
    }

    /* If two nodes of Apache Cassandra 5 create a table at once, they give it different IDs, and
     * the writes to one of the two are lost. All clients therefore ask the same node. */
    *node_session_policy(s->session) = (struct node_request_policy){.replica = 1};
    return pages_tables_create(s->session, s->config.keyspace, err);
}

static int prepare_write(struct pages_store *port, struct base_err *err)
{
    struct store *s = begin_call(port, CALL_OTHER);
    return end_call(s, prepare_tables(s, err), err);
}

static unsigned count_replicas(struct pages_store *port)
{
    const struct pages_tables *tables = &BASE_CONTAINER(port, struct store, port)->tables;
    if (!tables->head)
        return 1;

    /* Every option but the class is a replication factor. */
    const struct model_options *options =
        &model_schema_keyspace(tables->schema, tables->head->keyspace)->replication;
    unsigned count = 0;
    for (size_t i = 0; i < options->count; i++) {
        char digits[4];
        snprintf(digits, sizeof digits, "%.*s", BASE_SLICE_ARG(options->items[i].value));
        count += (unsigned)abs(atoi(digits));
    }
    return count ? count : 1;
}

/* Reads. A row of the head is treated as an object of chunk 0 whose checksum is its slot. */

struct model_read *pages_build_read(const struct model_table *table,
                                    const struct model_db_ref *refs, size_t count, bool is_range,
                                    struct base_arena *arena)
{
    struct model_read *cmd = base_arena_alloc(arena, sizeof *cmd);
    struct model_range *ranges = base_arena_alloc(arena, (count + 1) * sizeof *ranges);
    struct model_db_key *keys = base_arena_alloc(arena, (count + 2) * sizeof *keys);
    if (!cmd || !ranges || !keys)
        return NULL;

    if (is_range) {
        ranges->lo = model_db_encode_key(table, refs[0].checksum, MODEL_KEY_BEFORE, keys++);
        ranges->hi = model_db_encode_key(table, refs[count - 1].checksum, MODEL_KEY_AFTER, keys++);
    } else {
        for (size_t i = 0; i < count; i++)
            ranges[i].lo = ranges[i].hi =
                model_db_encode_key(table, refs[i].checksum, MODEL_KEY_AT, keys++);
        qsort(ranges, count, sizeof *ranges, model_compare_ranges);
    }

    *cmd = MODEL_READ_INIT;
    cmd->table_id = table->id;
    cmd->pkey = model_db_encode_key(table, refs->chunk, 0, keys);
    cmd->slices = count ? (struct model_slices){ranges, is_range ? 1 : count} : model_slices_all;
    return cmd;
}

/* Starts the read that pages_build_read() describes. */
static int open_read(struct store *s, const struct model_table *table,
                     const struct model_db_ref *refs, size_t count, bool is_range, int consistency,
                     struct node_read **read, struct base_err *err)
{
    struct model_read *cmd = pages_build_read(table, refs, count, is_range, &s->arena);
    if (!cmd)
        return base_err_no_memory(err, "read the database");

    cmd->epoch = s->tables.schema->epoch;
    cmd->times = s->call == CALL_WRITE;
    return node_read_open(s->session, table, cmd, consistency, read, err);
}

int pages_deliver_row(const struct model_table *table, uint64_t chunk, struct base_slice ckey,
                      struct base_slice bytes, const struct pages_fetch *sink, struct base_err *err)
{
    struct pages_object object = {.ref.chunk = chunk};
    if (!model_db_decode_row(table, ckey, bytes, &object.ref.checksum, &object.data))
        return base_err_set(err, BASE_E_CORRUPT, "a server has sent a malformed row");

    sink->on_object(sink->ctx, &object);
    return BASE_OK;
}

/* Passes the rows of an open read to sink->on_object. If that is NULL, it raises the int64_t at
 * sink->ctx to their greatest timestamp instead. */
static int deliver_rows(const struct model_table *table, struct node_read *read, uint64_t chunk,
                        const struct pages_fetch *sink, struct base_err *err)
{
    for (;;) {
        struct model_live_row live;
        BASE_TRY(node_read_next(read, &live, err));
        if (!live.pkey.len)
            return BASE_OK;

        struct model_row_stats stats = MODEL_ROW_STATS_INIT;
        if (sink->on_object)
            BASE_TRY(pages_deliver_row(table, chunk, live.ckey, live.row, sink, err));
        else if (model_row_stats(live.row, &stats) && stats.ts_max > *(int64_t *)sink->ctx)
            *(int64_t *)sink->ctx = stats.ts_max;
    }
}

void pages_deliver_slot(void *ctx, const struct pages_object *row)
{
    const struct pages_head_read *read = ctx;
    const uint64_t slot = row->ref.checksum;
    if (slot < read->register_count || slot - read->log_slot < read->log_count)
        read->on_row(read->ctx, (unsigned)slot, row->data);
}

/* Completes a read of the head of the tables that had `identity` before it. */
static int bind_to_tables(struct store *s, uint64_t identity, struct base_err *err)
{
    /* The response may have revealed a schema change. */
    BASE_TRY(pages_tables_find(s->session, s->config.keyspace, &s->tables, err));
    if (identity != pages_tables_identify(&s->tables))
        return base_err_set(err, BASE_E_UNAVAILABLE, "the database was replaced during a read");

    if (!s->identity)
        s->port.restored_us = pages_tables_get_restore_time(&s->tables);
    s->port.is_unchecked = model_is_database_unchecked(s->tables.head->options.comment);
    s->identity = identity;
    return BASE_OK;
}

/* Returns true if the keyspace of the tables names several data centres beside its class. */
static bool spans_data_centres(const struct pages_tables *tables)
{
    return model_schema_keyspace(tables->schema, tables->head->keyspace)->replication.count > 2;
}

static int read_slots(struct store *s, struct pages_head_read read, int consistency,
                      struct base_err *err)
{
    BASE_TRY(find_tables(s, err));
    const struct model_table *head = s->tables.head;
    const uint64_t identity = pages_tables_identify(&s->tables);
    s->is_replaced |= s->identity && s->identity != identity;
    if (!head || s->is_replaced)
        return BASE_OK;
    if (s->port.is_local && !spans_data_centres(&s->tables))
        return base_err_set(err, BASE_E_CONFIG, "the database is in a single data centre");

    /* CQL cannot select two ranges at once, so the slots are either listed or read as one range. */
    const unsigned count = read.register_count + read.log_count;
    BASE_ASSERT(count > 0 && count <= MODEL_DB_SLOT_LOG + MODEL_DB_LOG_COMMITS_MAX);
    BASE_SCOPED(struct model_db_ref, refs, count, err);
    for (unsigned i = 0; i < count; i++)
        refs[i] = (struct model_db_ref){
            0, i < read.register_count ? i : read.log_slot + i - read.register_count};

    BASE_TRY(open_read(s, head, refs, count, count > LISTED_SLOTS_MAX, consistency, s->reads, err));
    const struct pages_fetch sink = {.on_object = pages_deliver_slot, .ctx = &read};
    const int rc = deliver_rows(head, s->reads[0], 0, &sink, err);
    node_read_close(s->reads[0]);
    BASE_TRY(rc);
    return bind_to_tables(s, identity, err);
}

static int read_head(struct pages_store *port, const struct pages_head_read *read,
                     struct base_err *err)
{
    struct store *s = begin_call(port, port->is_local ? CALL_READ_LOCAL : CALL_READ_HEAD);
    const int global = read->is_serial ? BASE_CL_SERIAL : BASE_CL_QUORUM;

    /* An application at LOCAL_ONE needs no local quorum, so it must also open without one. */
    int rc = port->is_local ? read_slots(s, *read, BASE_CL_LOCAL_QUORUM, NULL) : BASE_OK;
    if (!port->is_local || rc != BASE_OK)
        rc = read_slots(s, *read, port->is_local ? BASE_CL_LOCAL_ONE : global, err);
    BASE_TRY(end_call(s, rc, err));
    return s->is_replaced ? report_replaced(s, BASE_E_CLOSED, err) : BASE_OK;
}

/* Reads as many objects from fetch->refs[*at] on as may be in flight, and advances *at. */
static int fetch_group(struct store *s, const struct pages_fetch *fetch, size_t *at,
                       struct base_err *err)
{
    const int consistency = fetch->replica == PAGES_FETCH_QUORUM ? BASE_CL_QUORUM : BASE_CL_ONE;
    const size_t count_max =
        node_is_cql_only(s->config.node) ? node_max_concurrent_reads(s->session) : READS_MAX;
    const size_t first = *at, window = s->windows[TRAFFIC_DOWNLOAD];
    const size_t end = get_min(fetch->count, first + window / ROW_BYTES_MIN);
    const uint64_t began_ms = get_now_ms();
    uint64_t chunks[READS_MAX];
    size_t count = 0;
    int rc = BASE_OK;

    node_read_group_begin(s->session);
    while (rc == BASE_OK && count < count_max && *at < end) {
        const size_t from = *at;
        chunks[count] = fetch->refs[from].chunk;
        while (*at < end && fetch->refs[*at].chunk == chunks[count])
            ++*at;
        rc = open_read(s, s->tables.objects, fetch->refs + from, fetch->is_whole ? 0 : *at - from,
                       false, consistency, &s->reads[count++], err);
    }
    node_read_group_end(s->session);

    /* The n-th replicas of the chunks are different nodes, so one that is down must not keep the
     * others from delivering. Over cassandra:// their timeouts would add up. Only the first read
     * keeps its memory. */
    const bool is_open = rc == BASE_OK;
    for (size_t i = 0; i < count; i++) {
        if (is_open && (rc == BASE_OK || !node_is_foreign(s->config.node))) {
            struct base_err own;
            base_err_clear(&own);
            const int read_rc =
                deliver_rows(s->tables.objects, s->reads[i], chunks[i], fetch, &own);
            if (read_rc != BASE_OK && read_rc != BASE_E_CORRUPT) /* that copy counts as missing */
                rc = base_err_set(err, read_rc, "%s", base_err_message(&own, read_rc));
        }

        node_read_close(s->reads[i]);
        if (i > 0) {
            node_read_free(s->reads[i]);
            s->reads[i] = NULL;
        }
    }

    /* A single object that was late shows a stall rather than the speed of the link. */
    const size_t bytes = (*at - first) * ROW_BYTES_MIN;
    if (bytes >= WINDOW_MIN)
        adapt_window(s, TRAFFIC_DOWNLOAD, bytes, began_ms, rc);
    return rc;
}

static int fetch_objects(struct pages_store *port, const struct pages_fetch *fetch,
                         struct base_err *err)
{
    struct store *s = begin_call(port, CALL_FETCH);
    int rc = find_tables(s, err);

    if (fetch->replica != PAGES_FETCH_QUORUM)
        node_session_policy(s->session)->replica = fetch->replica;

    /* A node that is known to be down costs no time, and does not affect the other chunks. */
    bool continues = rc == BASE_OK && s->tables.head;
    for (size_t at = 0; continues && at < fetch->count;) {
        const int group_rc = fetch_group(s, fetch, &at, err);
        rc = group_rc != BASE_OK ? group_rc : rc;
        continues = rc == BASE_OK || (rc == BASE_E_UNAVAILABLE && !node_is_foreign(s->config.node));
    }
    return end_call(s, rc, err);
}

/* Writes. */

static int compare_parts(const void *a, const void *b)
{
    return base_slice_compare(((const struct model_mutation_row_part *)a)->ckey,
                              ((const struct model_mutation_row_part *)b)->ckey);
}

/* Appends a mutation that writes `count` rows of one partition, and deletes those whose data is
 * NULL. If `count` is 0, it deletes the partition of rows[0]. Returns NOMEM on failure. */
static int put_mutation(struct store *s, const struct model_table *table,
                        const struct pages_object *rows, size_t count, int64_t ts_us,
                        struct base_buf *out)
{
    const struct model_deletion deletion = {ts_us, s->server_us / 1000000};
    struct model_mutation_row_part *parts =
        base_arena_alloc(&s->arena, (count + 1) * sizeof *parts);
    struct model_db_key *keys = base_arena_alloc(&s->arena, (count + 1) * sizeof *keys);
    if (!parts || !keys)
        return BASE_E_NOMEM;

    for (size_t i = 0; i < count; i++) {
        struct base_buf row;
        struct model_row_builder builder;
        base_buf_init_in_arena(&row, &s->arena, SIZE_MAX / 2);
        BASE_TRY(model_row_begin(&builder, &row, ts_us));
        if (rows[i].data.data)
            BASE_TRY(model_row_put_value(&builder, table->columns[MODEL_DB_COLUMN_DATA].id,
                                         rows[i].data));
        else
            BASE_TRY(model_row_put_deletion(&builder, deletion));
        model_row_end(&builder);

        parts[i].ckey = model_db_encode_key(table, rows[i].ref.checksum, MODEL_KEY_AT, keys++);
        parts[i].row = base_buf_view(&row);
    }

    /* Equal blocks of a chunk have the same key, and a mutation must not repeat it. */
    size_t distinct = 0;
    qsort(parts, count, sizeof *parts, compare_parts);
    for (size_t i = 0; i < count; i++)
        if (i == 0 || compare_parts(&parts[i], &parts[distinct - 1]) != 0)
            parts[distinct++] = parts[i];

    return model_mutation_put(out, table->id, model_db_encode_key(table, rows->ref.chunk, 0, keys),
                              count ? MODEL_DELETION_NONE : deletion, (struct base_slice){0}, NULL,
                              0, parts, distinct);
}

static int write_register(struct store *s, const struct pages_swap *swap, struct base_err *err)
{
    BASE_TRY(find_same_tables(s, err));
    const struct model_table *head = s->tables.head;
    const struct model_condition_operand expected = {!swap->expected.len, swap->expected};

    const unsigned log_count = swap->fills_log ? MODEL_DB_LOG_COMMITS_MAX : swap->log_data.len > 0;
    const unsigned log_slot = swap->fills_log ? MODEL_DB_SLOT_LOG : swap->log_slot;
    BASE_SCOPED(struct pages_object, rows, 1 + log_count, err);
    rows[0] = (struct pages_object){{0, swap->slot}, swap->data};
    for (unsigned i = 0; i < log_count; i++)
        rows[1 + i] = (struct pages_object){{0, log_slot + i}, swap->log_data};

    struct model_db_key key;
    struct base_buf mutation, condition;
    base_buf_init_in_arena(&mutation, &s->arena, SIZE_MAX / 2);
    base_buf_init_in_arena(&condition, &s->arena, SIZE_MAX / 2);
    if (put_mutation(s, head, rows, 1 + log_count, node_cluster_timestamp(s->config.node),
                     &mutation) != BASE_OK ||
        base_buf_put_varint(&condition, 1) != BASE_OK ||
        model_condition_put_column(
            &condition, model_db_encode_key(head, swap->slot, MODEL_KEY_AT, &key),
            head->columns[MODEL_DB_COLUMN_DATA].id, MODEL_CONDITION_EQ, MODEL_CONDITION_WHOLE,
            (struct base_slice){0}, 0, &expected, 1) != BASE_OK)
        return base_err_no_memory(err, "write the database");

    const struct model_write write = {.mutations = base_buf_view(&mutation),
                                      .mutation_count = 1,
                                      .condition = base_buf_view(&condition),
                                      .consistency = BASE_CL_QUORUM};
    return send_write(s, TRAFFIC_UPLOAD, head, &write, swap->log_data.len, err);
}

static int swap_register(struct pages_store *port, const struct pages_swap *swap,
                         struct base_err *err)
{
    struct store *s = begin_call(port, CALL_SWAP);
    return end_call(s, write_register(s, swap, err), err);
}

static int read_time(struct store *s, struct base_err *err)
{
    s->server_read_ms = s->began_ms;
    BASE_TRY(node_wait_ready(s->session, err));
    return s->config.node->backend->read_time(s->session, &s->server_us, err);
}

static int get_time(struct pages_store *port, uint64_t *now_ms, struct base_err *err)
{
    struct store *s = begin_call(port, CALL_OTHER);
    const int rc = read_time(s, err);
    *now_ms = (uint64_t)s->server_us / 1000;
    return end_call(s, rc, err);
}

enum action { PUT_OBJECTS, DELETE_OBJECTS, DELETE_CHUNKS };

static int write_objects(struct store *s, enum action action, const struct pages_object *objects,
                         size_t count, int64_t ts_us, struct base_err *err)
{
    const enum traffic traffic = action == PUT_OBJECTS ? TRAFFIC_UPLOAD : TRAFFIC_DELETION;
    int rc = BASE_OK;
    for (size_t at = 0; rc == BASE_OK && at < count; base_arena_reset(&s->arena)) {
        /* CQL addresses a table by name, so only the client can tell that it has been replaced. */
        BASE_TRY(node_refresh_schema(s->session, node_is_cql_only(s->config.node), err));
        BASE_TRY(find_same_tables(s, err));

        struct base_buf mutations;
        base_buf_init(&mutations, SIZE_MAX / 2);
        struct model_write write = {.consistency = BASE_CL_QUORUM};
        const size_t from = at, window = s->windows[traffic];
        size_t size = 0;
        for (; at < count && size < window; write.mutation_count++) {
            const struct pages_object *first = &objects[at];
            for (; at < count && size < window && objects[at].ref.chunk == first->ref.chunk; at++)
                size += get_max(ROW_BYTES_MIN, objects[at].data.len);

            const size_t row_count = action == DELETE_CHUNKS ? 0 : (size_t)(objects + at - first);
            base_buf_record(&mutations, put_mutation(s, s->tables.objects, first, row_count, ts_us,
                                                     &mutations));
        }

        rc = base_err_explain(err, base_buf_end(&mutations), "write the database");
        write.mutations = base_buf_view(&mutations);
        if (rc == BASE_OK)
            rc = send_write(s, traffic, s->tables.objects, &write, size, err);
        base_buf_fini(&mutations);

        /* A slow server might never complete a large window within its own timeout. */
        if (rc != BASE_OK && s->windows[traffic] < window) {
            at = from;
            rc = BASE_OK;
        }
    }

    return rc;
}

static int put_objects(struct pages_store *port, const struct pages_object *objects, size_t count,
                       struct base_err *err)
{
    struct store *s = begin_call(port, CALL_WRITE);

    /* An upload may be dated early. */
    int rc = BASE_OK;
    if (!s->server_us || s->began_ms - s->server_read_ms > UPLOAD_TIME_AGE_MS)
        rc = read_time(s, err);
    const int64_t ts_us =
        (s->server_us / 1000 - 1) * 1000 + (port->is_urgent ? MODEL_DATABASE_URGENT_US : 0);
    if (rc == BASE_OK)
        rc = write_objects(s, PUT_OBJECTS, objects, count, ts_us, err);
    return end_call(s, rc, err);
}

/* Deletes `count` objects or, if `refs` is NULL, `count` chunks from `first` on. Objects that were
 * written while the clock was ahead survive a deletion at the present time. It therefore reads one
 * object of each chunk afterwards, and deletes again if necessary. */
static int write_deletions(struct store *s, const struct model_db_ref *refs, uint64_t first,
                           size_t count, struct base_err *err)
{
    const enum action action = refs ? DELETE_OBJECTS : DELETE_CHUNKS;
    BASE_SCOPED(struct pages_object, objects, PAGES_BATCH_MAX, err);
    BASE_SCOPED(struct model_db_ref, samples, PAGES_BATCH_MAX, err);
    int64_t newest_us = 0;
    struct pages_fetch probe = {.refs = samples, .ctx = &newest_us, .is_whole = !refs};
    BASE_ASSERT(count <= PAGES_BATCH_MAX);

    for (size_t i = 0; i < count; i++) {
        objects[i] =
            (struct pages_object){.ref = refs ? refs[i] : (struct model_db_ref){first + i, 0}};
        if (i == 0 || objects[i].ref.chunk != objects[i - 1].ref.chunk)
            samples[probe.count++] = objects[i].ref;
    }

    BASE_TRY(read_time(s, err));
    BASE_TRY(write_objects(s, action, objects, count, s->server_us, err));
    for (size_t at = 0; at < probe.count;)
        BASE_TRY(fetch_group(s, &probe, &at, err));

    /* The margin covers the other objects of those chunks. */
    const int64_t margin_us = 6 * UPLOAD_TIME_AGE_MS * 1000;
    if (newest_us <= s->server_us || newest_us > INT64_MAX - margin_us)
        return BASE_OK;
    return write_objects(s, action, objects, count, newest_us + margin_us, err);
}

static int delete_objects(struct pages_store *port, const struct model_db_ref *refs, size_t count,
                          struct base_err *err)
{
    struct store *s = begin_call(port, CALL_WRITE);
    return end_call(s, write_deletions(s, refs, 0, count, err), err);
}

static int delete_chunks(struct pages_store *port, uint64_t first, size_t count,
                         struct base_err *err)
{
    struct store *s = begin_call(port, CALL_WRITE);
    return end_call(s, write_deletions(s, NULL, first, count, err), err);
}

/* The leader. */

static bool is_avoided(const struct store *s, unsigned replica)
{
    return s->began_ms < s->avoided_until_ms[replica % AVOIDED_MAX];
}

/* Goes to the leader that has answered next time, or else to the next replica. `used` is the
 * replica to which the request was sent. */
static void choose_leader(struct store *s, unsigned used, int rc,
                          const struct model_db_reply *reply)
{
    const unsigned leader = (unsigned)reply->replica - 1;
    unsigned asked = s->leader;
    if (reply->replica && !is_avoided(s, leader)) {
        s->leader = leader % count_replicas(&s->port);
    } else if (rc == BASE_E_UNAVAILABLE ||
               (rc != BASE_OK && base_err_outcome(rc) == BASE_OUTCOME_MAYBE)) {
        s->avoided_until_ms[used % AVOIDED_MAX] = s->began_ms + AVOIDED_MS;
        s->leader = (s->leader + (used == s->leader)) % count_replicas(&s->port);
    }

    /* A choice that another store has made during the request stands. */
    if (s->config.shared_leader)
        atomic_compare_exchange_strong(s->config.shared_leader, &asked, s->leader);
}

static int ask_leader(struct store *s, const struct model_db_request *request,
                      struct base_buf *reply, struct base_err *err)
{
    struct base_buf bytes;
    struct model_db_key key;
    BASE_TRY(node_begin_request(s->session, err));
    base_buf_init_in_arena(&bytes, &s->arena, SIZE_MAX / 2);
    BASE_TRY(base_err_explain(err, model_db_request_encode(request, &bytes), "request"));

    const unsigned shared = s->config.shared_leader ? *s->config.shared_leader : s->leader;
    if (!is_avoided(s, shared))
        s->leader = shared;

    struct node_request_policy *policy = node_session_policy(s->session);
    const uint64_t wait_ns = request->kind == MODEL_DB_SWAP ? 0 : request->wait_ns;
    policy->timeout_ms +=
        (unsigned)(wait_ns / 1000000) + get_extra_ms(s, TRAFFIC_UPLOAD, bytes.len);

    /* The previous request does not predict this one, which may cross an ocean several times. Every
     * option but the class is a data centre or the single replication factor. */
    if (model_schema_keyspace(s->tables.schema, s->tables.head->keyspace)->replication.count > 2)
        policy->timeout_ms += DISTANT_MS;

    const bool takes_detour =
        request->kind == MODEL_DB_AWAIT && s->await_replica && !is_avoided(s, s->await_replica - 1);
    policy->replica = takes_detour ? s->await_replica : s->leader + 1;
    const struct node_leader_call call = {.head = s->tables.head,
                                          .pkey = model_db_encode_key(s->tables.head, 0, 0, &key),
                                          .epoch = s->tables.schema->epoch,
                                          .request = base_buf_view(&bytes),
                                          .is_background = request->kind == MODEL_DB_WATCH,
                                          .reply = reply};
    const int rc = s->config.node->backend->call_leader(s->session, &call, err);

    struct model_db_reply head = {.held_ns = wait_ns};
    if (rc == BASE_OK && reply->len >= sizeof head)
        memcpy(&head, reply->data, sizeof head);
    s->await_replica = (uint8_t)head.await_replica;
    choose_leader(s, policy->replica - 1, rc, &head);

    /* The time for which the leader has held the request says nothing about the network. */
    s->began_ms += get_min(head.held_ns / 1000000, get_now_ms() - s->began_ms);
    return rc;
}

static int call_leader(struct pages_store *port, const struct model_db_request *request,
                       struct base_buf *reply, struct base_err *err)
{
    struct store *s = begin_call(port, request->kind == MODEL_DB_SWAP ? CALL_SWAP : CALL_READ_HEAD);

    /* Whatever is wrong with the tables, the plain requests report it. */
    if (!s->config.node->backend->call_leader ||
        (request->kind == MODEL_DB_READ && s->began_ms < s->declined_until_ms) ||
        pages_tables_find(s->session, s->config.keyspace, &s->tables, NULL) != BASE_OK ||
        !s->tables.head || (s->identity && s->identity != pages_tables_identify(&s->tables)))
        return BASE_E_BUSY;

    const uint64_t identity = pages_tables_identify(&s->tables);
    int rc = ask_leader(s, request, reply, err);
    if (rc == BASE_E_BUSY || rc == BASE_E_VERSION) {
        s->declined_until_ms = s->began_ms + DECLINED_MS;
        base_arena_reset(&s->arena);
        return BASE_E_BUSY;
    }

    if (rc == BASE_OK && bind_to_tables(s, identity, err) != BASE_OK)
        rc = BASE_E_STALE;
    return end_call(s, rc, err);
}

/* Opening and closing. */

static const struct pages_store_ops store_ops = {
    prepare_write, read_head,      swap_register, count_replicas, fetch_objects,
    put_objects,   delete_objects, delete_chunks, get_time,       call_leader};

int pages_store_open(const struct pages_store_config *config, struct pages_store **out,
                     struct base_err *err)
{
    *out = NULL;
    const size_t len =
        strspn(config->keyspace, "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789_");
    if (len == 0 || len > 48 || config->keyspace[len])
        return base_err_set(err, BASE_E_INVALID,
                            "a keyspace's name must have 1 to 48 letters, digits or underscores");

    struct store *s = calloc(1, sizeof *s);
    if (!s)
        return base_err_no_memory(err, "open the database");

    const int rc = config->node->location
                       ? node_session_new(config->node, &s->session, err)
                       : node_session_internal_new(config->node, &s->session, err);
    if (rc != BASE_OK) {
        free(s);
        return rc;
    }

    s->port.ops = &store_ops;
    s->port.queues_swaps = !config->node->backend->queues_proposals ||
                           config->node->backend->queues_proposals(config->node);
    s->config = *config;
    s->leader = MODEL_DB_NEAREST_REPLICA;
    set_window(s, TRAFFIC_UPLOAD, WINDOW_FIRST);
    set_window(s, TRAFFIC_DOWNLOAD, 2 * WINDOW_FIRST);
    set_window(s, TRAFFIC_DELETION, WINDOW_MAX);
    base_arena_init(&s->arena);
    *out = &s->port;
    return BASE_OK;
}

void pages_store_close(struct pages_store *port)
{
    if (!port)
        return;

    struct store *s = BASE_CONTAINER(port, struct store, port);
    node_read_free(s->reads[0]);
    model_schema_release(s->tables.schema);
    node_session_free(s->session);
    base_arena_fini(&s->arena);
    free(s);
}
