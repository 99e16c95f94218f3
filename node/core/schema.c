/* Schema changes and publication of the current schema snapshot.
 *
 * A change is analysed against the current snapshot and applied to a copy of it. It is then
 * appended to the catalog's log, which is the durable commit point, applied to the store, and
 * published. Changes run one at a time under ddl_mutex, which is held during I/O. Readers take a
 * reference to the snapshot under schema_mutex, which is held only briefly.
 *
 * Crash recovery for each kind of change:
 *  - CREATE TABLE opens the table in the store first. If the change did not reach the log,
 *    lsm_replay() removes the table, because the schema does not declare it.
 *  - ALTER TABLE writes the log first. The store receives the table's description at every start.
 *  - DROP and TRUNCATE take their automatic snapshots before anything else (auto_snapshot.c).
 *  - DROP writes the log first. lsm_replay() removes the undeclared tables.
 *  - TRUNCATE writes the log, truncates the store, and then sets "truncated_epoch" in the catalog's
 *    local state. If a start finds that the last log entry is a TRUNCATE later than that epoch, it
 *    repeats the truncation. This may remove writes made since the first attempt, which is correct
 *    because the TRUNCATE had not finished when they were made.
 *  - Installing a metadata snapshot, which replaces log entries that are no longer retained, opens
 *    the new tables first, like CREATE. The catalog transaction that follows also lists the tables
 *    that were truncated in between ("truncating"), so that the next start can truncate them. The
 *    remaining steps are those of ALTER and DROP.
 *  - A node that was excluded from repair may have rows whose tombstones the other replicas have
 *    purged. These stale rows are removed at every start while the exclusion lasts
 *    (ring_is_data_stale()).
 *
 * If the disk is too full to finish a truncation, the node still starts, and a job retries every
 * second. Meanwhile the tables are suspended (lsm_table_set_suspended()): they appear empty and
 * reject writes, because repeating the truncation would remove those writes. No further change is
 * recorded either, because a start examines only the last log entry and would overlook the
 * TRUNCATE. If there is no space to remove stale rows, which are never read, they are removed
 * before the next change.
 *
 * A cluster member that cannot record a change keeps retrying it. The client has received an error
 * by then and may go on writing, but a later retry of a DROP or TRUNCATE would remove those writes.
 * Tables from which the change removes data therefore reject writes meanwhile
 * (lsm_table_set_write_error()). They stay readable, because the change may never take effect: if
 * this node is the only voter of the metadata log, a restart loses the unrecorded change.
 *
 * Before a change is published, its epoch is recorded in the store (node/core/progress.h). If the
 * catalog is later replaced by an older copy, the start detects that, instead of removing tables
 * that the old catalog does not know or repeating a truncation.
 *
 * A secondary instance (node->is_secondary) opens the files read-only, so it writes nothing to the
 * catalog. */
#include <stdio.h>

#include "base/assert_locked.h"
#include "base/compress.h"
#include "base/log.h"
#include "cql/auth/permission.h"
#include "cql/cql.h"
#include "lsm/lsm.h"
#include "model/row/index_terms.h"
#include "model/schema/legacy.h"
#include "model/schema/outbox.h"
#include "model/schema/tombstone_gc.h"
#include "node/client.h"
#include "node/core/backups.h"
#include "node/core/changes_port.h"
#include "node/core/core.h"
#include "node/core/gains.h"
#include "node/core/progress.h"
#include "replication/replication.h"
#include "ring/members.h"

#define TRUNCATED_EPOCH_KEY "truncated_epoch"
#define TRUNCATING_KEY "truncating"
#define TRUNCATION_RETRY_NS UINT64_C(1000000000)
#define RING_SIZE_MAX ((size_t)64 << 20)

/* Snapshots. */

struct model_schema *node_schema(struct node *node)
{
    const struct node_remote_owner_ops *remote_owner =
        atomic_load_explicit(&node->remote_owner, memory_order_acquire);
    if (remote_owner &&
        (atomic_load(&node->reads_files) ||
         atomic_load(&node->schema_epoch) != atomic_load(&node->shared_state->schema_epoch)))
        remote_owner->follow_schema(node);
    pthread_mutex_lock(&node->schema_mutex);
    struct model_schema *schema = model_schema_acquire(node->schema);
    pthread_mutex_unlock(&node->schema_mutex);
    return schema;
}

uint64_t node_schema_epoch(struct node *node)
{
    if (BASE_UNLIKELY(atomic_load_explicit(&node->reads_files, memory_order_relaxed))) {
        model_schema_release(node_schema(node)); /* no owner publishes the epoch: check the files */
        return atomic_load(&node->schema_epoch);
    }
    return atomic_load_explicit(&node->shared_state->schema_epoch, memory_order_acquire);
}

/* Makes `schema` the current snapshot and returns the previous one, which the caller releases. */
static struct model_schema *swap_schema(struct node *node, struct model_schema *schema)
{
    BASE_ASSERT_LOCKED(&node->schema_mutex);

    struct model_schema *before = node->schema;
    node->schema = schema;
    atomic_store(&node->view_count, schema->view_count); /* set first: visible with the new epoch */
    bool transactional = false, has_feeds = false, has_outboxes = false;
    for (size_t i = 0; i < schema->table_count; i++) {
        transactional = transactional || schema->tables_by_id[i]->options.transactional;
        has_feeds = has_feeds || schema->tables_by_id[i]->options.cdc;
        has_outboxes = has_outboxes || model_table_get_outbox(schema, schema->tables_by_id[i]);
    }
    atomic_store(&node->has_feeds, has_feeds);
    atomic_store(&node->has_outboxes, has_outboxes);
    atomic_store(&node->transactional, transactional);
    atomic_store(&node->schema_epoch, schema->epoch);
    return before;
}

void node_schema_publish(struct node *node, struct model_schema *schema)
{
    pthread_mutex_lock(&node->schema_mutex);
    struct model_schema *before = swap_schema(node, schema);
    atomic_store(&node->shared_state->schema_epoch, schema->epoch);
    pthread_mutex_unlock(&node->schema_mutex);
    model_schema_release(before);
}

void nodei_schema_follow(struct node *node, struct model_schema *schema)
{
    pthread_mutex_lock(&node->schema_mutex);
    /* Adopt the snapshot only if it is newer than the current one or has the epoch that the owner
     * publishes. It may be neither, because the owner's responses can arrive out of order, and
     * because this process may have become the owner since it sent the request. */
    bool is_current = !node->schema || schema->epoch > node->schema->epoch ||
                      schema->epoch == atomic_load(&node->shared_state->schema_epoch);
    struct model_schema *other = is_current ? swap_schema(node, schema) : schema;
    pthread_mutex_unlock(&node->schema_mutex);
    model_schema_release(other);
}

/* Returns the time at which a column was last dropped, or MODEL_TS_NONE. */
static int64_t find_drop_time(const struct model_table *table, uint32_t column)
{
    const struct model_dropped_column *dropped = model_table_find_dropped(table, column);
    return dropped ? dropped->dropped_us : MODEL_TS_NONE;
}

/* Describes how a table has lost data between two of its snapshots, or returns NULL if it has not.
 * `after` is NULL if the table no longer exists. */
static const char *find_removal(const struct model_table *before, const struct model_table *after)
{
    if (!after)
        return "was dropped";
    if (nodei_was_truncated(before, after))
        return "was truncated or replaced";
    for (size_t i = 0; i < before->column_count; i++) {
        const uint32_t id = before->columns[i].id;
        if (!model_table_column_by_id(after, id) ||
            find_drop_time(before, id) != find_drop_time(after, id))
            return "lost a column";
    }
    return NULL;
}

int node_check_table_intact(struct node *node, const struct model_table *table, uint64_t epoch,
                            struct base_err *err)
{
    const uint64_t current_epoch = node_schema_epoch(node);
    /* Most system tables are in no snapshot, because the node computes them. */
    if (BASE_LIKELY(current_epoch == epoch) || cql_keyspace_is_system(table->keyspace))
        return BASE_OK;
    struct model_schema *schema = node_schema(node);
    const char *removal = schema->epoch < current_epoch /* the owner did not send its schema */
                              ? "may have changed"
                              : find_removal(table, model_schema_table_by_id(schema, table->id));
    model_schema_release(schema);
    return removal
               ? base_err_set(err, BASE_E_STALE,
                              "table %.*s.%.*s %s while it was being read; run the statement again",
                              BASE_SLICE_ARG(table->keyspace), BASE_SLICE_ARG(table->name), removal)
               : BASE_OK;
}

/* Tables in the store. */

void nodei_store_options_init(struct node *node, const char *dir, struct lsm_options *options)
{
    lsm_options_init(options);
    options->dir = dir;
    options->fs = node->fs;
    options->clock = &node->store_clock;
    options->random = node->random;
    options->executor = node->executor;
    options->log = node->log;
    options->cache_size_max = node->settings.file_cache_size;
    options->filter_size_max = node->settings.filter_memory;
    memcpy(options->caches, node->settings.caches, sizeof options->caches);
}

/* Fills in the store's description of `table`. `name_text` is a buffer of 2 * MODEL_NAME_LEN_MAX +
 * 2 bytes, to which the description points. `drop_filters` describes the dropped columns. */
static void fill_table_desc(const struct model_table *table, char *name_text,
                            struct lsm_table_desc *out)
{
    const struct model_table_options *o = &table->options;
    struct cql_storage storage;
    cql_table_storage(o, &storage);

    snprintf(name_text, 2 * MODEL_NAME_LEN_MAX + 2, "%.*s.%.*s", BASE_SLICE_ARG(table->keyspace),
             BASE_SLICE_ARG(table->name));
    *out = (struct lsm_table_desc){
        .id = table->id,
        .name = name_text,
        .gc_grace_s = model_table_awaits_copy(table) ? INT32_MAX : model_gc_get_grace_s(o),
        .keep_expired_cells = table->view || table->view_count || model_table_awaits_copy(table),
        .captures_changes = o->cdc && !table->view,
        .bloom_fp_chance = o->bloom_filter_fp_chance,
        .compressor = storage.compressor,
        .compression_level = storage.compression_level,
        .block_size = storage.block_size,
        .compaction = model_compaction_parse_stored(&o->compaction),
        .caching = {.skips_key_cache = !storage.caches_keys,
                    .has_counters = model_table_has_counters(table),
                    .rows_per_partition = storage.cached_rows == INT32_MAX
                                              ? UINT32_MAX
                                              : (uint32_t)storage.cached_rows},
        .flush_period_ms = (uint32_t)o->memtable_flush_period_ms,
        .drop_filters = table->drop_filters,
        .drop_filter_count = table->dropped_count,
    };
}

/* Returns the error with which the store refuses writes to `table`, which may be NULL, or OK. A
 * transaction may have buffered them before the table was frozen. */
static int get_lasting_write_error(const struct model_table *table)
{
    return table && model_table_is_frozen(table) ? BASE_E_INVALID : BASE_OK;
}

static int open_table(struct node *node, const struct model_table *table, struct base_err *err)
{
    char name[2 * MODEL_NAME_LEN_MAX + 2];
    struct lsm_table_desc desc;
    struct lsm_table *stored;
    if (lsm_table_find(node->store, table->id))
        return BASE_OK; /* left by an earlier attempt at the same change */
    fill_table_desc(table, name, &desc);
    /* a member keeps all tombstones until nodei_update_owned_ranges() sets a limit */
    desc.keep_deletions = node->settings.is_cluster_member ||
                          model_tombstone_gc(&table->options) == MODEL_TOMBSTONE_GC_DISABLED;
    int rc = model_indexer_new(table, &desc.indexer, err);
    if (rc == BASE_OK)
        rc = lsm_table_open(node->store, &desc, &stored, err);
    if (rc == BASE_OK) {
        lsm_table_set_truncated_epoch(stored, table->truncated_epoch);
        lsm_table_set_write_error(stored, get_lasting_write_error(table));
    }
    model_indexer_release(desc.indexer);
    return rc == BASE_OK ? BASE_OK : base_err_wrap(err, rc, "open table %s", name);
}

static void drop_table(struct node *node, struct base_uuid id)
{
    struct base_err err = {0};
    struct lsm_table *stored = lsm_table_hide(node->store, id);
    if (stored && lsm_table_drop(node->store, stored, &err) != BASE_OK)
        base_logf(node->log, BASE_LOG_WARN,
                  "cannot delete the files of a dropped table until the next start: %s", err.text);
}

/* Opens an internal table, such as those for hints and the batchlog. These belong to no keyspace,
 * and must be open before the commit log is replayed. */
static int open_internal_table(struct node *node, struct base_uuid id, const char *name,
                               struct base_err *err)
{
    struct lsm_table *stored;
    struct lsm_table_desc desc = lsm_table_desc(id, name);
    desc.gc_grace_s = 0;
    desc.compressor = BASE_COMPRESS_NONE;
    return lsm_table_open(node->store, &desc, &stored, err);
}

int nodei_schema_open(struct node *node, struct base_err *err)
{
    struct model_schema *schema;
    int rc = cat_schema_load(node->catalog, &schema, err);
    if (rc != BASE_OK)
        return base_err_wrap(err, rc, "read the schema");
    node_schema_publish(node, schema);
    BASE_TRY(nodei_change_logs_configure(node, err));
    BASE_TRY(open_internal_table(node, repl_hints_table_id, "system.hints", err));
    BASE_TRY(open_internal_table(node, repl_batches_table_id, "system.batches", err));
    BASE_TRY(open_internal_table(node, repl_paxos_table_id, "system.paxos", err));
    BASE_TRY(open_internal_table(node, repl_paxos_done_table_id, "system.paxos_done", err));
    BASE_TRY(open_internal_table(node, repl_views_table_id, "system.view_builds", err));

    for (size_t k = 0; k < schema->keyspace_count; k++)
        for (size_t t = 0; t < schema->keyspaces[k].table_count; t++)
            BASE_TRY(open_table(node, schema->keyspaces[k].tables[t], err));
    return BASE_OK;
}

static void set_suspended(struct node *node, struct base_uuid id, bool is_suspended)
{
    struct lsm_table *stored = lsm_table_find(node->store, id);
    if (stored)
        lsm_table_set_suspended(stored, is_suspended);
}

/* Truncates a table and its materialized views, and records `epoch` in the catalog. After a
 * failure they are suspended until a retry succeeds. */
static int truncate_table(struct node *node, const struct model_schema *schema, struct base_uuid id,
                          uint64_t epoch, struct base_err *err)
{
    const struct model_table *table = model_schema_table_by_id(schema, id);
    struct lsm_table *stored = lsm_table_find(node->store, id);
    int rc = stored ? lsm_table_truncate(stored, err) : BASE_OK;
    for (size_t i = 0; rc == BASE_OK && table && i < table->view_count; i++) {
        stored = lsm_table_find(node->store, table->views[i]->id);
        rc = stored ? lsm_table_truncate(stored, err) : BASE_OK;
    }
    if (rc == BASE_OK && !node->is_secondary)
        rc = cat_local_put_i64(node->catalog, TRUNCATED_EPOCH_KEY, (int64_t)epoch, err);
    for (size_t i = 0; table && i < table->view_count; i++)
        set_suspended(node, table->views[i]->id, rc != BASE_OK);
    set_suspended(node, id, rc != BASE_OK);
    return rc;
}

/* Truncates the tables in `ids` (16 bytes per id) and clears the catalog's "truncating" list. After
 * a failure they are suspended until a retry succeeds. */
static int truncate_listed_tables(struct node *node, struct base_slice ids, struct base_err *err)
{
    struct base_uuid id;
    int rc = BASE_OK;
    for (struct base_reader in = base_reader(ids); rc == BASE_OK && base_get_uuid(&in, &id);) {
        struct lsm_table *stored = lsm_table_find(node->store, id);
        if (stored)
            rc = lsm_table_truncate(stored, err);
    }
    if (rc == BASE_OK && ids.len && !node->is_secondary)
        rc = cat_local_put(node->catalog, TRUNCATING_KEY, (struct base_slice){0}, err);
    for (struct base_reader in = base_reader(ids); base_get_uuid(&in, &id);)
        set_suspended(node, id, rc != BASE_OK);
    return rc;
}

int node_ring_load(struct node *node, struct ring_state **ring, struct base_err *err)
{
    struct base_buf bytes;
    *ring = NULL;
    base_buf_init(&bytes, RING_SIZE_MAX);
    int rc = cat_ring_load(node->catalog, &bytes, err);
    if (rc == BASE_OK)
        rc = ring_state_decode(base_buf_view(&bytes), ring, err);
    base_buf_fini(&bytes);
    return nodei_allow_missing(rc, err) == BASE_OK ? BASE_OK : base_err_wrap(err, rc, "members");
}

/* Removes the rows that are stale because this node is excluded from repair. */
static int discard_stale_rows(struct node *node, struct base_err *err)
{
    struct ring_state *ring;
    int rc = node_ring_load(node, &ring, err);
    const struct nodei_ring_change change = {.store = node->store,
                                             .log = node->log,
                                             .host_id = node->identity.host_id,
                                             .schema_after = node->schema,
                                             .ring_after = ring};
    if (rc == BASE_OK && ring)
        rc = nodei_discard_after_change(&change, err);
    ring_state_release(ring);
    return rc;
}

/* Completes the truncations of an interrupted metadata snapshot installation. If the store has
 * already applied the snapshot, only clears their list. */
static int recover_metadata_install(struct node *node, bool is_applied, struct base_err *err)
{
    struct base_buf ids;
    base_buf_init(&ids, NODE_CHANGE_SIZE_MAX);
    int rc = cat_local_get(node->catalog, TRUNCATING_KEY, &ids, err);
    if (rc == BASE_OK && !is_applied)
        rc = truncate_listed_tables(node, base_buf_view(&ids), err);
    else if (rc == BASE_OK && ids.len && !node->is_secondary)
        rc = cat_local_put(node->catalog, TRUNCATING_KEY, (struct base_slice){0}, err);
    base_buf_fini(&ids);
    return nodei_allow_missing(rc, err);
}

/* Repeats the truncations of the last schema change if the store may not have applied them. */
static int recover_truncations(struct node *node, struct base_err *err)
{
    uint64_t epoch = node->schema->epoch;
    int64_t truncated = 0;
    uint64_t first = 0;
    if (epoch == 0)
        return BASE_OK;

    const bool is_applied = nodei_progress_read(node).epoch >= epoch;
    int rc = recover_metadata_install(node, is_applied, err);
    if (rc == BASE_OK)
        rc = cat_log_first(node->catalog, &first, err);
    /* The local log contains the entry that produced the current schema, except after a metadata
     * snapshot was installed. */
    if (rc == BASE_OK && first <= epoch)
        rc = nodei_allow_missing(
            cat_local_get_i64(node->catalog, TRUNCATED_EPOCH_KEY, &truncated, err), err);
    if (rc != BASE_OK)
        return base_err_wrap(err, rc, "read the schema state");

    if (first > epoch || is_applied || truncated >= (int64_t)epoch)
        return BASE_OK;

    struct base_buf bytes;
    struct base_arena arena;
    struct model_change change;
    base_buf_init(&bytes, NODE_CHANGE_SIZE_MAX);
    base_arena_init(&arena);
    rc = cat_log_get(node->catalog, epoch, &bytes, err);
    if (rc == BASE_OK)
        rc = model_change_decode(&arena, base_buf_view(&bytes), &change, err);
    if (rc == BASE_OK && change.kind == MODEL_CHANGE_TABLE_TRUNCATE)
        rc = truncate_table(node, node->schema, change.table_id, epoch, err);

    base_arena_fini(&arena);
    base_buf_fini(&bytes);
    return rc == BASE_OK ? BASE_OK
                         : base_err_wrap(err, rc, "recover the last schema change (epoch %llu)",
                                         (unsigned long long)epoch);
}

/* Repeats a deferred truncation, if there is one. */
static int finish_truncation(struct node *node, struct base_err *err)
{
    BASE_ASSERT_LOCKED(&node->ddl_mutex);

    if (!atomic_load(&node->has_unfinished_truncation))
        return BASE_OK;
    int rc = recover_truncations(node, err);
    if (rc != BASE_OK)
        return base_err_wrap(err, rc, "finish an earlier TRUNCATE");
    nodei_progress_advance(node, node->schema->epoch, 0);
    atomic_store(&node->has_unfinished_truncation, false);
    base_logf(node->log, BASE_LOG_INFO, "the deferred TRUNCATE is complete");
    return BASE_OK;
}

static enum base_step retry_truncation(struct base_job *job)
{
    struct node *node = BASE_CONTAINER(job, struct node, truncation_job);
    struct base_err err = {0};
    /* Do not block on the mutex: its holder may be waiting for a flush, which needs this thread. */
    if (pthread_mutex_trylock(&node->ddl_mutex) != 0)
        return BASE_STEP_WAIT;
    const bool is_done = finish_truncation(node, &err) == BASE_OK;
    node->is_truncation_posted = !is_done;
    pthread_mutex_unlock(&node->ddl_mutex);
    return is_done ? BASE_STEP_DONE : BASE_STEP_WAIT;
}

static void cancel_truncation(struct base_job *job)
{
    BASE_CONTAINER(job, struct node, truncation_job)->is_truncation_posted = false;
}

/* Starts retrying the last change's truncation. */
static void defer_truncation(struct node *node, const struct base_err *cause)
{
    BASE_ASSERT_LOCKED(&node->ddl_mutex);

    base_logf(node->log, BASE_LOG_WARN,
              "a TRUNCATE cannot be completed and is retried every second; until then its tables "
              "are empty and reject writes, and the schema cannot change (%s)",
              base_err_text(cause));
    atomic_store(&node->has_unfinished_truncation, true);
    if (node->is_truncation_posted)
        return;
    node->is_truncation_posted = true;
    node->truncation_job = (struct base_job){.step = retry_truncation,
                                             .cancelled = cancel_truncation,
                                             .name = "truncate",
                                             .delay_ns = TRUNCATION_RETRY_NS,
                                             .lane = BASE_LANE_FLUSH};
    base_executor_post(node->executor, &node->truncation_job);
}

int nodei_schema_recover(struct node *node, struct base_err *err)
{
    int rc = discard_stale_rows(node, err);
    node->has_stale_rows = rc == BASE_E_NOSPACE;
    if (rc != BASE_OK && !node->has_stale_rows)
        return rc;
    base_err_clear(err);
    rc = nodei_changes_note_schema(node->store, node->schema, err);
    if (rc == BASE_OK)
        rc = recover_truncations(node, err);
    if (rc == BASE_OK && !node->is_secondary)
        nodei_progress_advance(node, node->schema->epoch, 0);
    if (rc != BASE_E_NOSPACE)
        return rc;
    pthread_mutex_lock(&node->ddl_mutex);
    defer_truncation(node, err);
    pthread_mutex_unlock(&node->ddl_mutex);
    base_err_clear(err);
    return BASE_OK;
}

/* Completes the deferred work that must precede the next change. */
static int finish_deferred_work(struct node *node, struct base_err *err)
{
    BASE_ASSERT_LOCKED(&node->ddl_mutex);

    int rc = finish_truncation(node, err);
    if (rc == BASE_OK && node->has_stale_rows) {
        rc = discard_stale_rows(node, err);
        node->has_stale_rows = rc != BASE_OK;
    }
    return rc;
}

/* Applying a change. */

/* Returns the table that an ALTER TABLE has produced. */
static const struct model_table *get_changed_table(const struct model_change *change,
                                                   const struct model_schema *after)
{
    const struct model_table *table = model_schema_table(after, change->keyspace, change->name);
    BASE_ASSERT(table);
    return table;
}

static int alter_in_store(struct node *node, const struct model_table *table, struct base_err *err)
{
    char name[2 * MODEL_NAME_LEN_MAX + 2];
    struct lsm_table_desc desc;
    struct lsm_table *stored = lsm_table_find(node->store, table->id);
    BASE_ASSERT(stored);
    lsm_table_set_write_error(stored, get_lasting_write_error(table));

    fill_table_desc(table, name, &desc);
    int rc = model_indexer_new(table, &desc.indexer, err);
    if (rc == BASE_OK)
        rc = lsm_table_alter(stored, &desc, err);
    model_indexer_release(desc.indexer);
    return rc;
}

/* Updates the keyspace's indexed tables after ALTER TYPE. Indexes depend on the fields of
 * user-defined types, and new values may have more fields. */
static int alter_indexed_tables(struct node *node, const struct model_schema *after,
                                struct base_slice keyspace, struct base_err *err)
{
    const struct model_keyspace *ks = model_schema_keyspace(after, keyspace);
    for (size_t i = 0; ks && i < ks->table_count; i++)
        if (ks->tables[i]->index_count)
            BASE_TRY(alter_in_store(node, ks->tables[i], err));
    return BASE_OK;
}

/* Updates the store's description of tables that gained their first view or lost their last one,
 * which changes how their expired cells are compacted. */
static int alter_view_base_tables(struct node *node, const struct model_schema *before,
                                  const struct model_schema *after, struct base_err *err)
{
    struct model_schema_position at = {0};
    for (const struct model_table *table;
         (table = model_schema_next_unshared(after, before, &at));) {
        const struct model_table *old = model_schema_table_by_id(before, table->id);
        if (old && (old->view_count == 0) != (table->view_count == 0))
            BASE_TRY(alter_in_store(node, table, err));
    }
    return BASE_OK;
}

/* Gives the tables that a TABLES_REPLACE has altered their new names in the store. */
static int alter_replacing_tables(struct node *node, const struct model_change *change,
                                  const struct model_schema *after, struct base_err *err)
{
    for (size_t i = 0; i < change->part_count; i++) {
        const struct model_table *altered = change->parts[i].table_new;
        const struct model_table *table =
            altered ? model_schema_table_by_id(after, altered->id) : NULL;
        if (table)
            BASE_TRY(alter_in_store(node, table, err));
    }
    return BASE_OK;
}

/* Marks the tables from which the change to `after` removes data. The store applies a change before
 * it is published, and reads must not mistake what they see in between for the old table. */
static void announce_removals(struct node *node, const struct model_schema *before,
                              const struct model_schema *after)
{
    struct model_schema_position at = {0};
    for (const struct model_table *table;
         (table = model_schema_next_unshared(after, before, &at));) {
        const struct model_table *old = model_schema_table_by_id(before, table->id);
        struct lsm_table *stored =
            old && find_removal(old, table) ? lsm_table_find(node->store, table->id) : NULL;
        if (stored)
            lsm_table_set_removal_epoch(stored, after->epoch);
    }
}

/* Performs the store's part of a change that follows the log append and precedes publication. */
static int apply_to_store(struct node *node, const struct model_change *change,
                          const struct model_schema *before, const struct model_schema *after,
                          struct base_err *err)
{
    announce_removals(node, before, after);
    if (change->kind == MODEL_CHANGE_TABLES_REPLACE)
        return alter_replacing_tables(node, change, after, err);
    if (before->view_count != after->view_count)
        return alter_view_base_tables(node, before, after, err);
    if (change->kind == MODEL_CHANGE_TABLE_TRUNCATE) {
        nodei_refuse_truncated_writes(node->store, before, after);
        return truncate_table(node, after, change->table_id, after->epoch, err);
    }
    if (change->kind == MODEL_CHANGE_TYPE_ALTER)
        return alter_indexed_tables(node, after, change->keyspace, err);
    if (change->kind != MODEL_CHANGE_TABLE_ALTER)
        return BASE_OK;
    return alter_in_store(node, get_changed_table(change, after), err);
}

/* Removes the dropped tables from the store. No session may be able to reach them any more. */
static void drop_from_store(struct node *node, const struct model_schema *before,
                            const struct model_schema *after)
{
    struct model_schema_position at = {0};
    for (const struct model_table *table; (table = model_schema_next_unshared(before, after, &at));)
        if (!model_schema_table_by_id(after, table->id))
            drop_table(node, table->id);
}

/* Publishes `after`. A session that enters the store from then on cannot find a dropped table, even
 * for a request that was planned earlier, so nodei_wait_for_sessions() need not wait for it. */
static void publish(struct node *node, const struct model_schema *before,
                    struct model_schema *after)
{
    struct model_schema_position at = {0};
    for (const struct model_table *table; (table = model_schema_next_unshared(before, after, &at));)
        if (!model_schema_table_by_id(after, table->id))
            (void)lsm_table_hide(node->store, table->id);
    node_schema_publish(node, model_schema_acquire(after));
}

/* Opens the tables that are new in `after`. After a failure the caller drops them again. */
static int open_new_tables(struct node *node, const struct model_schema *before,
                           const struct model_schema *after, struct base_err *err)
{
    struct model_schema_position at = {0};
    for (const struct model_table *table; (table = model_schema_next_unshared(after, before, &at));)
        if (!model_schema_table_by_id(before, table->id))
            BASE_TRY(open_table(node, table, err));
    return BASE_OK;
}

/* Returns true if the catalog has this entry at `epoch`: an earlier attempt recorded it. */
static bool is_recorded(struct node *node, uint64_t epoch, struct base_slice entry)
{
    struct base_buf stored;
    base_buf_init(&stored, NODE_CHANGE_SIZE_MAX);
    const bool same = cat_log_get(node->catalog, epoch, &stored, NULL) == BASE_OK &&
                      base_slice_equal(base_buf_view(&stored), entry);
    base_buf_fini(&stored);
    return same;
}

/* Appends `entry` to the catalog's log, applies `change` to the store and publishes `after`. The
 * caller has finished the deferred work, taken the automatic snapshots and acquired `before`. */
static int record_and_apply(struct node *node, const struct model_change *change,
                            struct base_slice entry, struct base_slice ring,
                            const struct model_schema *before, struct model_schema *after,
                            struct base_err *err)
{
    BASE_ASSERT_LOCKED(&node->ddl_mutex);

    node_forbid_suspension(node);

    const bool replaces = change->kind == MODEL_CHANGE_TABLES_REPLACE;
    bool drops = false;
    struct model_schema_position at = {0};
    for (const struct model_table *table; (table = model_schema_next_unshared(before, after, &at));)
        drops |= !model_schema_table_by_id(after, table->id);
    bool new_view = after->view_count > before->view_count;

    /* Only a standalone store renames tables, and no member may replay the log across a rename.
     * Without the earlier entries, a node that joins the store later starts from a metadata
     * snapshot. */
    const bool renames = change->kind == MODEL_CHANGE_TABLE_ALTER &&
                         !model_schema_table(before, change->keyspace, change->name);
    /* Likewise, the entry of a standalone TRUNCATE does not show that it recorded its epoch. */
    const bool prevents_replay = renames || (change->records_epoch && !ring.len);

    /* The old tables are gone durably, so the rows of the new ones must be durable too. A member
     * cannot refuse the change if this fails; its store then reports the failure. */
    if (replaces && ring.len)
        (void)!lsm_sync(node->store, NULL);

    /* Opening a new table is the store's only part of a change that precedes the log append. */
    int rc = open_new_tables(node, before, after, err);

    const struct cat_log_retention keep = {
        .entries = prevents_replay ? 1 : node->settings.metadata_log_entries,
        .bytes = REPL_LOG_BYTES_MAX,
        .state_bytes_max = REPL_SNAPSHOT_SIZE_MAX};
    if (rc == BASE_OK)
        rc = cat_log_append(node->catalog, after->epoch, entry, after, ring, &keep, err);
    if (rc == BASE_E_STALE && is_recorded(node, after->epoch, entry))
        rc = BASE_OK;
    if (rc != BASE_OK)
        drop_from_store(node, after, before); /* the reverse change drops the new tables */
    BASE_TRY(rc);

    rc = apply_to_store(node, change, before, after, err);
    if (rc == BASE_OK)
        rc = nodei_changes_note_schema(node->store, after, err);
    /* Only a cluster member passes a ring. It retries the change, so nothing is published yet. */
    if (rc != BASE_OK && ring.len)
        return rc;

    if (rc == BASE_OK) {
        nodei_progress_advance(node, after->epoch, 0);
    } else if (change->kind == MODEL_CHANGE_TABLE_TRUNCATE) {
        defer_truncation(node, err);
        base_err_wrap(err, rc,
                      "the TRUNCATE has taken effect, but the table rejects writes until the store "
                      "can record it, which is retried every second");
    } else {
        base_err_wrap(err, rc,
                      "the schema change was recorded but not completed; run the statement again");
    }

    if (change->kind == MODEL_CHANGE_TABLE_TRUNCATE) /* writers of the new epoch do not retry */
        nodei_auto_snapshot_end(node, before, after);
    publish(node, before, after);

    /* Wait for the sessions that still use the old schema. They may be accessing a dropped table,
     * or writing to a base table without updating its new view, which must not be built before
     * those writes have finished. */
    if (drops || new_view)
        nodei_wait_for_sessions(node, after->epoch);
    if (drops)
        drop_from_store(node, before, after);
    return rc;
}

int nodei_schema_apply_change(struct node *node, const struct model_change *change,
                              struct base_slice entry, struct base_slice ring,
                              struct model_schema *after, struct base_err *err)
{
    BASE_ASSERT_LOCKED(&node->ddl_mutex);

    /* Reading node->schema needs no schema_mutex here, because only the holder of ddl_mutex
     * replaces it. */
    struct model_schema *before = model_schema_acquire(node->schema);
    int rc = finish_deferred_work(node, err);
    if (rc == BASE_OK)
        rc = nodei_auto_snapshot_begin(node, after, err);
    if (rc == BASE_OK)
        rc = record_and_apply(node, change, entry, ring, before, after, err);
    if (rc != BASE_OK)
        nodei_auto_snapshot_end(node, before, after);
    model_schema_release(before);
    return rc;
}

/* Installing a metadata snapshot. */

/* Opens the new tables and appends the ids of the truncated ones to `truncated`. Runs before the
 * catalog is updated. After a failure the caller drops the new tables again. */
static int prepare_metadata_snapshot(struct node *node, const struct model_schema *before,
                                     const struct model_schema *after, struct base_buf *truncated,
                                     struct base_err *err)
{
    for (size_t i = 0; i < after->table_count; i++) {
        const struct model_table *table = after->tables_by_id[i];
        const struct model_table *old = model_schema_table_by_id(before, table->id);
        if (old && nodei_was_truncated(old, table))
            BASE_TRY(base_buf_put(truncated, table->id.bytes, sizeof table->id.bytes));
    }
    return open_new_tables(node, before, after, err);
}

/* Truncates and alters the existing tables. Runs after the catalog is updated and before the schema
 * is published. */
static int apply_metadata_to_store(struct node *node, const struct model_schema *before,
                                   const struct model_schema *after, struct base_slice truncated,
                                   struct base_err *err)
{
    announce_removals(node, before, after);
    nodei_refuse_truncated_writes(node->store, before, after);
    BASE_TRY(truncate_listed_tables(node, truncated, err));
    for (size_t i = 0; i < after->table_count; i++)
        if (model_schema_table_by_id(before, after->tables_by_id[i]->id))
            BASE_TRY(alter_in_store(node, after->tables_by_id[i], err));
    return nodei_changes_note_schema(node->store, after, err);
}

/* Installs a metadata snapshot: replaces the catalog's log with `after` and `ring`, updates the
 * store's tables and publishes `after`. */
static int install_metadata_snapshot(struct node *node, struct model_schema *after,
                                     struct base_slice ring, struct base_err *err)
{
    BASE_ASSERT_LOCKED(&node->ddl_mutex);

    struct model_schema *before = model_schema_acquire(node->schema);
    struct base_buf truncated;
    base_buf_init(&truncated, NODE_CHANGE_SIZE_MAX);

    int rc = prepare_metadata_snapshot(node, before, after, &truncated, err);
    if (rc == BASE_OK) {
        rc = cat_log_install(node->catalog, after, ring, TRUNCATING_KEY, base_buf_view(&truncated),
                             err);
        uint64_t first;
        if (rc == BASE_E_STALE && cat_log_first(node->catalog, &first, NULL) == BASE_OK &&
            first == after->epoch + 1)
            rc = BASE_OK; /* an earlier attempt recorded it */
    }

    if (rc != BASE_OK)
        drop_from_store(node, after, before); /* the reverse change drops the new tables */
    else
        rc = apply_metadata_to_store(node, before, after, base_buf_view(&truncated), err);

    if (rc == BASE_OK) {
        nodei_progress_advance(node, after->epoch, 0);
        publish(node, before, after);
        nodei_wait_for_sessions(node, after->epoch);
        drop_from_store(node, before, after);
    }

    base_buf_fini(&truncated);
    model_schema_release(before);
    return rc;
}

/* Returns the error with which `table` rejects writes while the change that leads to `after` is
 * being retried, or OK if the change would not remove them. A dropped or truncated table returns
 * STALE, which makes the coordinator wait for the change and repeat the write. A table that loses a
 * column returns UNAVAILABLE instead, because the write may name that column and so must not be
 * repeated after the change. */
static int choose_write_error(const struct model_table *table, const struct model_schema *after)
{
    const struct model_table *next = model_schema_table_by_id(after, table->id);
    if (table->view) /* clients write only to its base table */
        return BASE_OK;
    if (next && next->dropped_count > table->dropped_count)
        return BASE_E_UNAVAILABLE;
    return !next || nodei_was_truncated(table, next) ? BASE_E_STALE : BASE_OK;
}

/* Refuses the writes that a failed change would remove when it is retried, and accepts them again
 * once it has succeeded. */
static void update_write_errors(struct node *node, const struct model_schema *before,
                                const struct model_schema *after, bool has_succeeded)
{
    struct model_schema_position at = {0};
    for (const struct model_table *table;
         (table = model_schema_next_unshared(before, after, &at));) {
        struct lsm_table *stored = lsm_table_find(node->store, table->id);
        const int rc = has_succeeded
                           ? get_lasting_write_error(model_schema_table_by_id(after, table->id))
                           : choose_write_error(table, after);
        if (stored && (has_succeeded || rc != BASE_OK))
            lsm_table_set_write_error(stored, rc);
    }
}

int nodei_schema_append(struct node *node, struct repl_meta_op *op, struct base_err *err)
{
    struct base_buf ring;
    base_buf_init(&ring, NODE_CHANGE_SIZE_MAX);
    int rc = ring_state_encode(op->ring_after, &ring);
    if (rc != BASE_OK)
        rc = base_err_explain(err, rc, "cannot encode the cluster membership");

    node->ddl_wait = "waiting for a snapshot";
    pthread_mutex_lock(&node->ddl_mutex);
    node->ddl_wait = NULL;
    const bool is_published = node->schema->epoch == op->epoch; /* by an earlier attempt */
    struct model_schema *before = model_schema_acquire(node->schema);
    const struct nodei_ring_change change = {.store = node->store,
                                             .log = node->log,
                                             .host_id = node->identity.host_id,
                                             .schema_before = before,
                                             .schema_after = op->schema_after,
                                             .ring_before = op->ring_before,
                                             .ring_after = op->ring_after};

    if (rc == BASE_OK)
        rc = finish_deferred_work(node, err);

    node->ddl_wait = "taking a snapshot";
    op->failure_reason = NULL;
    /* A node that replays the log before it joins has no rows to save. */
    if (rc == BASE_OK && !is_published && op->ring_before &&
        ring_member_find(op->ring_before, node->identity.host_id) >= 0) {
        rc = nodei_auto_snapshot_begin(node, op->schema_after, err);
        op->failure_reason = rc == BASE_OK ? NULL : "the snapshot has failed";
    }

    node->ddl_wait = "discarding stale rows";
    if (rc == BASE_OK && !is_published)
        rc = nodei_discard_before_change(&change, err);

    node->ddl_wait = NULL;
    if (rc == BASE_OK && !is_published)
        rc = nodei_gains_record(node->catalog, &change, err);
    if (rc == BASE_OK && !is_published && op->kind == REPL_META_INSTALL)
        rc = install_metadata_snapshot(node, op->schema_after, base_buf_view(&ring), err);
    else if (rc == BASE_OK && !is_published)
        rc = record_and_apply(node, op->change, op->entry, base_buf_view(&ring), before,
                              op->schema_after, err);

    node->ddl_wait = "discarding stale rows";
    if (rc == BASE_OK)
        rc = nodei_discard_after_change(&change, err);
    node->ddl_wait = NULL;

    update_write_errors(node, before, op->schema_after, rc == BASE_OK);
    model_schema_release(before);
    pthread_mutex_unlock(&node->ddl_mutex);
    base_buf_fini(&ring);
    return rc;
}
