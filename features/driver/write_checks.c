/* Early checks of the writes that a transaction buffers for a remote CQL server, which is Apache
 * Cassandra or Ringlet (node/session/write_checks.h). The writes are sent only at COMMIT. These
 * checks predict the server's rejection, so that the statement that causes it fails instead:
 *  - A read probes whether enough replicas are alive.
 *  - The transaction must fit the server's limits for one logged batch.
 *  - The transaction must not add to a counter that it has deleted, which Cassandra would ignore.
 *
 * The first two are best effort. What they miss, the server reports at COMMIT. */
#include "base/assert_locked.h"
#include "base/checksum.h"
#include "base/consistency.h"
#include "features/driver/driver_private.h"
#include "model/row/counter_add.h"
#include "model/row/mutation.h"
#include "model/schema/schema.h"
#include "model/type/key.h"
#include "node/backend/backend.h"
#include "node/client.h"
#include "node/os/host.h"
#include "node/session/outcome.h"

#define PROBE_TTL_MS 1000u
#define LIMITS_TTL_MS 5000u
/* Cassandra's limits are whole numbers of KiB, so a batch of at most this size cannot exceed them
 * and is accepted without querying them. */
#define SMALL_BATCH_SIZE 1024u
#define BATCH_REMEDY                                                                               \
    "commit more often, or SELECT ringlet_batch('unlogged'), which sends each partition "          \
    "separately and without atomicity"

/* Executes an idempotent read. Returns CLOSED if the connection broke. */
static int run_read(struct node_session *session, const struct driveri_statement *s,
                    int consistency, struct base_arena *arena, struct driver_reply *reply,
                    struct base_err *err)
{
    struct driveri_client *f = node_session_node(session)->foreign;
    const struct driveri_request_options options = {.consistency = consistency, .session = session};
    struct driveri_pooled *conn;
    BASE_TRY(s->rc);

    for (struct node_backoff retries = {0};; base_err_clear(err)) {
        BASE_TRY(driveri_send(f, s, &options, &conn, err));
        const int rc = driveri_receive(f, conn, s, &options, arena, reply, err);
        if (rc != BASE_E_OVERLOADED || !node_await_retry(session, &retries))
            return rc;
    }
}

/* Availability. */

/* Reads one row of the partition at `consistency`, to learn whether enough replicas are alive. */
static int probe_partition(struct node_session *session, const struct model_table *table,
                           struct base_slice pkey, int consistency, struct base_err *err)
{
    struct driveri_statement s;
    BASE_AUTO_ARENA(arena);
    struct driver_reply reply;
    driveri_statement_init(&s);

    driveri_put_text(&s, "SELECT ");
    driveri_put_name(&s, table->columns[0].name);
    driveri_put_text(&s, " FROM ");
    driveri_put_table(&s, table);
    int rc = driveri_put_partition(&s, table, pkey, err);
    driveri_put_text(&s, " LIMIT 1");

    if (rc == BASE_OK)
        rc = run_read(session, &s, consistency, &arena, &reply, err);
    /* A broken connection says nothing about the replicas. A second attempt either reaches another
     * node, or fails with UNAVAILABLE because no node is reachable. */
    if (rc == BASE_E_CLOSED)
        rc = run_read(session, &s, consistency, &arena, &reply, err);

    driveri_statement_fini(&s);
    return rc;
}

/* Returns the cache entry for `key`, or else one that has expired, or else NULL. */
static struct driveri_cached_probe *find_probe(struct driveri_client *f, uint64_t key,
                                               uint64_t now_ms)
{
    BASE_ASSERT_LOCKED(&f->pool.mutex);

    struct driveri_cached_probe *expired = NULL;
    for (size_t i = 0; i < BASE_COUNT(f->cached_probes); i++) {
        struct driveri_cached_probe *entry = &f->cached_probes[i];
        if (entry->key == key)
            return entry;
        if (!expired && entry->expires_ms <= now_ms)
            expired = entry;
    }
    return expired;
}

/* Returns true if the partition must be probed, and stores its cache key in *key. A probe for each
 * row would be too slow, so one probe stands for all partitions of the keyspace that lack the same
 * replicas as far as this client knows. A healthy cluster thus needs one probe per keyspace. No
 * probe is sent while the cache is full, which bounds their rate. */
static bool needs_probe(struct driveri_client *f, const struct model_table *table,
                        struct base_slice pkey, int consistency, uint64_t *key)
{
    const uint64_t now_ms = driveri_now_ms(f);
    pthread_mutex_lock(&f->pool.mutex);
    const uint64_t down =
        driver_cluster_hash_down_replicas(&f->cluster, table->keyspace, model_token_get(pkey.data));
    *key = base_checksum_seeded(table->keyspace.data, table->keyspace.len,
                                down + (uint64_t)consistency);
    const struct driveri_cached_probe *entry = find_probe(f, *key, now_ms);
    const bool needed = entry && entry->expires_ms <= now_ms;
    pthread_mutex_unlock(&f->pool.mutex);
    return needed;
}

static void cache_probe(struct driveri_client *f, uint64_t key)
{
    const uint64_t now_ms = driveri_now_ms(f);
    pthread_mutex_lock(&f->pool.mutex);
    struct driveri_cached_probe *entry = find_probe(f, key, now_ms);
    if (entry)
        *entry = (struct driveri_cached_probe){.key = key, .expires_ms = now_ms + PROBE_TTL_MS};
    pthread_mutex_unlock(&f->pool.mutex);
}

int driveri_check_available(struct node_session *session, const struct model_table *table,
                            struct base_slice pkey, int consistency, struct node_availability *out,
                            struct base_err *err)
{
    struct driveri_client *f = node_session_node(session)->foreign;
    out->all_partitions = false;
    /* The server's own limits are checked by driveri_check_batch(), so only this client's
     * limit on the size of a transaction is reported here. */
    out->cluster_size_max = node_session_node(session)->settings.transaction_size_max;

    uint64_t key;
    if (consistency == BASE_CL_ANY || !needs_probe(f, table, pkey, consistency, &key))
        return BASE_OK;

    struct base_err cause = {0};
    int rc = probe_partition(session, table, pkey, consistency, &cause);
    /* Other errors, such as a missing SELECT permission, do not predict that the write fails. */
    if (rc == BASE_E_UNAVAILABLE || rc == BASE_E_INTERRUPTED)
        return base_err_set(err, rc, "%s", cause.text);
    cache_probe(f, key);
    return BASE_OK;
}

/* The server's limits. */

/* Parses "50KiB", or a plain number of `unit` bytes. Returns SIZE_MAX if `text` is neither. */
static size_t parse_size(struct base_slice text, size_t unit)
{
    static const char *const suffixes[] = {"B", "KiB", "MiB", "GiB"};
    size_t number = 0, digits = 0, size;
    for (; digits < text.len && text.data[digits] >= '0' && text.data[digits] <= '9'; digits++)
        if (__builtin_mul_overflow(number, 10u, &number) ||
            __builtin_add_overflow(number, (size_t)(text.data[digits] - '0'), &number))
            return SIZE_MAX;
    if (digits == 0 || number == 0)
        return SIZE_MAX;
    const struct base_slice suffix = base_slice(text.data + digits, text.len - digits);
    if (suffix.len)
        unit = 0;
    for (size_t i = 0; i < BASE_COUNT(suffixes); i++)
        if (base_slice_equal(suffix, base_slice_str(suffixes[i])))
            unit = (size_t)1 << (10 * i);
    return unit == 0 || __builtin_mul_overflow(number, unit, &size) ? SIZE_MAX : size;
}

/* The settings that limit a batch. Cassandra 4.0 has only the names that end in a unit. */
static const struct setting {
    const char *name;
    size_t unit;
    enum { DATA_LIMIT, MESSAGE_LIMIT, RINGLET_LIMIT } kind;
} settings[] = {
    {"batch_size_fail_threshold", 1, DATA_LIMIT},
    {"batch_size_fail_threshold_in_kb", 1u << 10, DATA_LIMIT},
    {"max_mutation_size", 1, MESSAGE_LIMIT},
    {"max_mutation_size_in_kb", 1u << 10, MESSAGE_LIMIT},
    {"native_transport_max_frame_size", 1, MESSAGE_LIMIT},
    {"native_transport_max_frame_size_in_mb", 1u << 20, MESSAGE_LIMIT},
    {"native_transport_max_message_size", 1, MESSAGE_LIMIT},
    {"transaction_size_max", 1, RINGLET_LIMIT},
};

static void apply_setting(struct driveri_batch_limits *limits, struct base_slice name,
                          struct base_slice value)
{
    for (const struct setting *s = settings; s < settings + BASE_COUNT(settings); s++) {
        if (!base_slice_equal(name, base_slice_str(s->name)))
            continue;
        const size_t size = parse_size(value, s->unit);
        limits->is_ringlet |= s->kind == RINGLET_LIMIT;
        if (s->kind == DATA_LIMIT && size < limits->data_size_max)
            limits->data_size_max = size;
        if (s->kind != DATA_LIMIT && size < limits->message_size_max) {
            limits->message_size_max = size;
            limits->message_setting = s->name;
        }
    }
}

/* Reads system_views.settings. A limit that cannot be read is set to SIZE_MAX, so only the
 * server enforces it, at COMMIT. */
static struct driveri_batch_limits fetch_limits(struct node_session *session)
{
    struct driveri_batch_limits limits = {.data_size_max = SIZE_MAX, .message_size_max = SIZE_MAX};
    struct driveri_statement s;
    BASE_AUTO_ARENA(arena);
    struct driver_reply reply;
    struct cql_value cells[2];
    driveri_statement_init(&s);

    driveri_put_text(&s, "SELECT name, value FROM system_views.settings WHERE name IN (");
    for (size_t i = 0; i < BASE_COUNT(settings); i++) {
        driveri_put_text(&s, i ? ", " : "");
        driveri_put_value(&s, base_slice_str(settings[i].name), false);
    }
    driveri_put_text(&s, ")");

    if (run_read(session, &s, BASE_CL_ONE, &arena, &reply, NULL) == BASE_OK &&
        reply.result.column_count == BASE_COUNT(cells)) {
        struct base_reader rows = base_reader(reply.result.rows);
        while (cql_next_row(&rows, cells, BASE_COUNT(cells)))
            if (cells[0].state == CQL_VALUE_SET && cells[1].state == CQL_VALUE_SET)
                apply_setting(&limits, cells[0].bytes, cells[1].bytes);
    }

    driveri_statement_fini(&s);
    return limits;
}

/* Returns the cached limits, which are fetched again after LIMITS_TTL_MS. */
static struct driveri_batch_limits get_limits(struct node_session *session)
{
    struct driveri_client *f = node_session_node(session)->foreign;
    pthread_mutex_lock(&f->pool.mutex);
    struct driveri_batch_limits limits = f->batch_limits;
    pthread_mutex_unlock(&f->pool.mutex);
    if (driveri_now_ms(f) < limits.expires_ms)
        return limits;
    limits = fetch_limits(session);
    limits.expires_ms = driveri_now_ms(f) + LIMITS_TTL_MS;
    pthread_mutex_lock(&f->pool.mutex);
    f->batch_limits = limits;
    pthread_mutex_unlock(&f->pool.mutex);
    return limits;
}

/* Deleted counters. In Cassandra the deletion of a counter overrides every later increment. */

/* Returns true if the encoded row `earlier` deletes a counter to which `later` adds. With
 * `is_deleted`, a range or partition deletion covers the whole row. Either row may be empty. */
static bool row_deletes_counter(struct base_slice earlier, bool is_deleted, struct base_slice later)
{
    struct model_row before = {0}, after;
    struct model_cell added, cell;
    if (!later.len || !model_row_decode(later, &after))
        return false;

    const bool has_row = earlier.len && model_row_decode(earlier, &before);
    is_deleted |= has_row && !model_deletion_is_none(before.deletion);
    for (struct model_cells it = model_cells_begin(&after); model_cells_next(&it, &added) > 0;) {
        if (!(added.flags & MODEL_CELL_COUNTER))
            continue;
        if (is_deleted)
            return true;
        for (struct model_cells old = model_cells_begin(&before);
             has_row && model_cells_next(&old, &cell) > 0;)
            if (cell.column == added.column && cell.flags & MODEL_CELL_DEAD)
                return true;
    }
    return false;
}

/* Returns true if `m` deletes a counter to which the row `later`, at `ckey` in the same partition,
 * adds. */
static bool deletes_counter_of_row(struct model_mutation m, struct base_slice ckey,
                                   struct base_slice later)
{
    struct model_range_deletion range;
    struct base_slice key, row;
    bool is_deleted = !model_deletion_is_none(m.deletion);
    for (uint64_t i = 0; i < m.range_count && model_mutation_next_range(&m.ranges, &range); i++)
        is_deleted |= base_slice_compare(range.lo, ckey) <= 0 &&
                      (!range.hi.len || base_slice_compare(ckey, range.hi) <= 0);
    for (uint64_t i = 0; i < m.row_count && model_mutation_next_row(&m.rows, &key, &row); i++)
        if (base_slice_equal(key, ckey))
            return row_deletes_counter(row, is_deleted, later);
    return row_deletes_counter((struct base_slice){0}, is_deleted, later);
}

/* Returns true if `earlier` deletes a counter to which `later` adds. */
static bool conflicts_with_counter_deletion(const struct model_mutation *earlier,
                                            struct model_mutation later)
{
    struct base_slice ckey, row;
    if (!base_slice_equal(earlier->pkey, later.pkey) ||
        !base_uuid_equal(earlier->table_id, later.table_id))
        return false;
    for (uint64_t i = 0; i < later.row_count && model_mutation_next_row(&later.rows, &ckey, &row);
         i++)
        if (deletes_counter_of_row(*earlier, ckey, row))
            return true;
    return row_deletes_counter(earlier->static_row, !model_deletion_is_none(earlier->deletion),
                               later.static_row);
}

/* Returns true if the mutation adds to any counter. A deletion of the whole partition conflicts
 * with every addition, so this builds such a deletion and tests for a conflict with it. */
static bool adds_to_counter(const struct model_mutation *m)
{
    const struct model_mutation deletion = {
        .table_id = m->table_id, .pkey = m->pkey, .deletion = {0, 0}};
    return conflicts_with_counter_deletion(&deletion, *m);
}

/* Returns INVALID if `m`, which ends at the offset `end` of the transaction's buffer, adds to a
 * counter that the transaction has deleted. */
static int check_counter_reuse(struct node_session *session, const struct model_schema *schema,
                               const struct model_mutation *m, size_t end,
                               struct node_write_totals *tally, struct base_err *err)
{
    const struct model_table *table = model_schema_table_by_id(schema, m->table_id);
    if (!table || !model_table_has_counters(table))
        return BASE_OK;
    struct model_mutation earlier;
    struct base_reader in = base_reader(base_slice(
        node_txn_view(session).buf->data, adds_to_counter(m) ? tally->counter_deletions_len : 0));
    while (base_reader_left(&in) && model_mutation_decode(&in, &earlier))
        if (conflicts_with_counter_deletion(&earlier, *m))
            return base_err_set(err, BASE_E_INVALID,
                                "the transaction has deleted this counter, and Cassandra ignores "
                                "additions to a deleted counter: UPDATE it to the new value "
                                "instead of deleting it");
    if (!model_counters_has_only_increments(m))
        tally->counter_deletions_len = end;
    return BASE_OK;
}

/* The batch. */

/* Returns true if the mutations have the same keyspace and partition key, even in different tables.
 * That is how Cassandra recognizes a single-partition batch, which is exempt from
 * batch_size_fail_threshold. A Ringlet server also requires the same table, so it may reject at
 * COMMIT a batch that is treated as exempt here. */
static bool is_same_partition(const struct model_schema *schema, const struct model_mutation *a,
                              const struct model_mutation *b)
{
    const struct model_table *x = model_schema_table_by_id(schema, a->table_id);
    const struct model_table *y = model_schema_table_by_id(schema, b->table_id);
    return base_slice_equal(a->pkey, b->pkey) && x && y &&
           base_slice_equal(x->keyspace, y->keyspace);
}

/* Adds the new mutations to the totals that can be kept incrementally. Until the kind of server is
 * known, data_size takes the larger of the two ways to measure a mutation. */
static int tally_new_mutations(struct node_session *session, const struct model_schema *schema,
                               struct node_write_totals *tally, struct base_err *err)
{
    const struct base_buf *buf = node_txn_view(session).buf;
    struct base_reader start = base_reader(base_buf_view(buf));
    struct base_reader in = base_reader(base_slice(buf->data + tally->len, buf->len - tally->len));
    struct model_mutation first, m;
    if (!model_mutation_decode(&start, &first))
        return BASE_E_CORRUPT;

    for (const uint8_t *from = in.next; base_reader_left(&in); from = in.next) {
        if (!model_mutation_decode(&in, &m))
            return base_err_set(err, BASE_E_CORRUPT, "write: a mutation is corrupt");

        const size_t encoded_size = (size_t)(in.next - from);
        const size_t data_size = driveri_data_size(schema, &m);
        tally->data_size += data_size > encoded_size ? data_size : encoded_size;
        tally->multi_partition |= !is_same_partition(schema, &first, &m);

        BASE_TRY(
            check_counter_reuse(session, schema, &m, (size_t)(in.next - buf->data), tally, err));
        BASE_TRY(driveri_measure_mutation(session, &m, &tally->statement_count,
                                          &tally->message_size, err));
    }
    return BASE_OK;
}

/* Replaces the upper bound in tally->data_size by the size after the writes to each partition have
 * been merged, as the server merges them. */
static int measure_merged(struct node_session *session, const struct model_schema *schema,
                          bool is_ringlet, struct node_write_totals *tally)
{
    struct model_write batch = {.mutations = base_buf_view(node_txn_view(session).buf)};
    struct model_mutation *all, m;
    BASE_AUTO_ARENA(arena);
    BASE_AUTO_ARENA(scratch);
    BASE_AUTO_BUF(merged, SIZE_MAX / 2);
    for (struct base_reader in = base_reader(batch.mutations);
         base_reader_left(&in) && model_mutation_decode(&in, &m);)
        batch.mutation_count++;

    tally->data_size = 0;

    int rc = node_sort_mutations(&batch, &arena, &all);
    for (size_t i = 0; rc == BASE_OK && i < batch.mutation_count;) {
        base_buf_reset(&merged);
        base_arena_reset(&scratch);
        rc = node_merge_partition(all, batch.mutation_count, &i, &merged, &scratch);
        struct base_reader in = base_reader(base_buf_view(&merged));
        if (rc == BASE_OK && model_mutation_decode(&in, &m))
            tally->data_size += is_ringlet ? merged.len : driveri_data_size(schema, &m);
    }

    return rc;
}

/* Returns LIMIT if a multi-partition transaction exceeds batch_size_fail_threshold. */
static int check_data_size(struct node_session *session, const struct model_schema *schema,
                           const struct driveri_batch_limits *limits,
                           struct node_write_totals *tally, struct base_err *err)
{
    if (!tally->multi_partition || tally->data_size <= limits->data_size_max)
        return BASE_OK;
    int rc = measure_merged(session, schema, limits->is_ringlet, tally);
    if (rc != BASE_OK)
        return base_err_explain(err, rc, "cannot compute the size of the transaction");
    if (tally->data_size <= limits->data_size_max)
        return BASE_OK;
    return base_err_set(err, BASE_E_LIMIT,
                        "the transaction is larger than the server's batch_size_fail_threshold "
                        "(%zu KiB): " BATCH_REMEDY,
                        limits->data_size_max >> 10);
}

static int check_limits(struct node_session *session, const struct model_schema *schema,
                        struct node_write_totals *tally, struct base_err *err)
{
    if (tally->statement_count > DRIVERI_BATCH_STATEMENTS_MAX)
        return base_err_set(err, BASE_E_LIMIT,
                            "the transaction needs more than the %d statements that a batch can "
                            "hold: " BATCH_REMEDY,
                            DRIVERI_BATCH_STATEMENTS_MAX);
    if (tally->data_size <= SMALL_BATCH_SIZE && tally->message_size <= SMALL_BATCH_SIZE)
        return BASE_OK;
    const struct driveri_batch_limits limits = get_limits(session);
    if (tally->message_size > limits.message_size_max)
        return base_err_set(err, BASE_E_LIMIT,
                            "the transaction is larger than the server's %s (%zu KiB): %s",
                            limits.message_setting, limits.message_size_max >> 10,
                            tally->len ? BATCH_REMEDY : "write smaller values");
    return check_data_size(session, schema, &limits, tally, err);
}

int driveri_check_buffered_writes(struct node_session *session, struct base_err *err)
{
    const struct node_txn_view txn = node_txn_view(session);
    const uint64_t epoch = node_schema_epoch(node_session_node(session));
    if (txn.count == 0 || txn.tally->schema_epoch == epoch)
        return BASE_OK;
    struct base_reader in = base_reader(txn.mutations);
    struct model_mutation m;
    size_t statement_count = 0, message_size = 0;
    while (base_reader_left(&in) && model_mutation_decode(&in, &m)) {
        const int rc = driveri_measure_mutation(session, &m, &statement_count, &message_size, err);
        if (rc == BASE_E_STALE || rc == BASE_E_NOTFOUND)
            return base_err_wrap(
                err, BASE_E_INVALID,
                "the writes of this transaction no longer fit the schema, so roll it back");
        BASE_TRY(rc);
    }

    txn.tally->schema_epoch = epoch;
    return BASE_OK;
}

int driveri_check_batch(struct node_session *session, struct node_write_totals *tally,
                        struct base_err *err)
{
    struct model_schema *schema = node_schema(node_session_node(session));
    int rc = tally_new_mutations(session, schema, tally, err);
    if (rc == BASE_OK)
        rc = check_limits(session, schema, tally, err);
    model_schema_release(schema);
    return rc;
}
