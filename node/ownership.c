/* Ownership of a data directory. The owner holds the lock and has the catalog, identity, store and
 * schema open. The first process to open the directory becomes the owner, and later ones attach to
 * it, that is, send it their requests (node/ipc/). When the owner exits, the next process that
 * needs it takes over. A daemon must own its directory, so an owner that can work as an attached
 * process yields to it. A reader, which is a process that only reads the directory, never becomes
 * the owner (docs/design/processes.md).
 *
 * Invariants:
 *  1. The catalog and the store are not modified before the lock is held, and the lock is released
 *     last.
 *  2. An owner has a new, durable generation number before it accepts a write, reserves a timestamp
 *     or joins a cluster (nodei_begin_generation()).
 *  3. The order of closing is: store (which needs the executor to flush), executor, timestamps,
 *     catalog, lock.
 *  4. The store is given up only while no session is using it (node/core/store_guard.c) and no
 *     nodetool command is running (owner_lock). A session that begins to use it checks that this
 *     process still owns the store.
 *  5. A suspended node has its store open without the lock. Its file system refuses every path, and
 *     its store is closed as a read-only one. */
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/assert_locked.h"
#include "base/c_locale.h"
#include "base/fs.h"
#include "base/log.h"
#include "base/quote.h"
#include "base/scoped.h"
#include "base/timestamp/trusted_time.h"
#include "lsm/fence.h"
#include "lsm/read/snapshot.h"
#include "model/schema/schema.h"
#include "node/backend/backends.h"
#include "node/client.h"
#include "node/cluster/cluster.h"
#include "node/core/core.h"
#include "node/core/progress.h"
#include "node/ipc/ipc.h"
#include "node/node_private.h"
#include "node/os/os.h"
#include "node/os/reserve.h"
#include "node/prepared/owner.h"
#include "node/serial/commit_order.h"
#include "node/serial/conflict/conflict.h"
#include "node/session/sync.h"
#include "ring/members.h"

/* A smaller commit log is not worth a flush. Every later open replays it, even a reader's. */
#define CLOSE_FLUSH_OVER_BYTES (1u << 20)
/* A flush and two compactions may sort index keys at once, in half of the background memory. */
#define INDEX_BUILD_DIVISOR 6

#define OWNER_WAIT_NS UINT64_C(10000000000) /* timeout for the lock holder to respond */
#define OWNER_POLL_US 1000
#define OWNER_POLL_MAX_US 16000 /* many waiting processes must not starve the owner of CPU time */
#define DAEMON_PRIORITY_NS UINT64_C(2000000000) /* how long others leave the lock to a daemon */
#define OWNER_CHANGES_MAX 1000 /* times that the timeout restarts because the owner changed */

/* Identity. */

static int check_identity(struct node *node, struct base_err *err)
{
    const struct cat_identity *id = &node->identity;
    BASE_TRY(nodei_versions_check(node, err));
    BASE_TRY(nodei_progress_check_catalog(node, err));
    /* As in Cassandra, a node cannot move to another cluster. The default name matches any
     * cluster. */
    if (strcmp(node->settings.cluster_name, id->cluster_name) == 0)
        return BASE_OK;
    BASE_SCOPED(struct node_settings, defaults, 1, err);
    nodei_settings_init(defaults);
    if (strcmp(node->settings.cluster_name, defaults->cluster_name) != 0)
        return base_err_set(err, BASE_E_CONFIG,
                            "cluster_name is \"%s\", but the node belongs to \"%s\"",
                            node->settings.cluster_name, id->cluster_name);
    return BASE_OK;
}

/* Returns CORRUPT if a store exists although the catalog has no identity. That means that the
 * catalog was lost, because the first start writes the identity before it creates the store.
 * Continuing would delete the data of every table as unreferenced. */
static int check_catalog_is_new(const struct node *node, struct base_err *err)
{
    char path[NODE_PATH_LEN_MAX];
    struct stat st;
    if (snprintf(path, sizeof path, "%s/store/CURRENT", node->dir) >= (int)sizeof path)
        return base_err_set(err, BASE_E_LIMIT, "the path is too long");
    if (stat(path, &st) != 0)
        return BASE_OK;
    return base_err_set(
        err, BASE_E_CORRUPT,
        "catalog/data.mdb is missing or empty, but store/ contains data: " NODEI_CATALOG_REMEDY
        "; or remove store/ to start without the data");
}

/* Loads and checks the node's identity, or generates it on the first start. Sets *is_changed if it
 * differs from the stored one. */
static int load_identity(struct node *node, bool *is_changed, struct base_err *err)
{
    struct cat_identity *id = &node->identity;
    int rc = cat_identity_get(node->catalog, id, err);
    const uint32_t stored_version = rc == BASE_OK ? id->format_version : 0;

    if (rc == BASE_E_NOTFOUND) {
        base_err_clear(err);
        BASE_TRY(check_catalog_is_new(node, err));
        *id = (struct cat_identity){.host_id = node_uuid_v4(node->random),
                                    .format_version = node->settings.is_cluster_member
                                                          ? BASE_VERSION_OF_FORMATS
                                                          : node_versions().greatest};
        snprintf(id->cluster_name, sizeof id->cluster_name, "%s", node->settings.cluster_name);
    } else {
        BASE_TRY(rc);
        BASE_TRY(check_identity(node, err));
    }

    memcpy(node->settings.cluster_name, id->cluster_name, sizeof id->cluster_name);
    *is_changed = id->format_version != stored_version;
    atomic_store(&node->has_own_generation, false);
    return BASE_OK;
}

/* Store. */

static int open_store(struct node *node, struct base_err *err)
{
    BASE_SCOPED(char, path, NODE_PATH_LEN_MAX, err);
    const struct node_settings *s = &node->settings;
    struct lsm_options options;
    snprintf(path, NODE_PATH_LEN_MAX, "%s/store", node->dir);
    nodei_store_options_init(node, path, &options);
    options.host_id = node->identity.host_id;
    options.sync = (enum lsm_sync)s->commitlog_sync;
    options.sync_period_ns = s->commitlog_sync_period_ns;
    options.commitlog_segment_size = s->commitlog_segment_size;
    if (node->temporary) /* no commit log is written, so avoid allocating a full segment */
        options.commitlog_segment_size = 1u << 20;
    options.commitlog_starts_small = !s->is_cluster_member;
    if (!(options.commitlog_grows = s->commitlog_total_space == UINT64_MAX))
        options.commitlog_total_size = s->commitlog_total_space;
    options.memtable_size_max = s->memtable_space;
    options.compactions_max = nodei_settings_get_pool_sizes(s, node_count_cpus()).compactions;
    if (options.index_build_size_max > s->background_memory / INDEX_BUILD_DIVISOR)
        options.index_build_size_max = s->background_memory / INDEX_BUILD_DIVISOR;
    options.compaction_rate_bytes_s = s->compaction_throughput;
    options.size_watch = node->guardrails.size_watch.report ? &node->guardrails.size_watch : NULL;
    if (getenv("RINGLET_TEST_COLUMNAR")) /* the tests of SQL have few rows in a partition */
        options.columnar = MODEL_COLUMNAR_ALWAYS;

    BASE_TRY(lsm_open(&options, &node->store, err));
    lsm_set_pager(node->store, node_real_pager());
    return BASE_OK;
}

/* Returns CONFIG if the directory belongs to a cluster with several members. Opening it standalone
 * would create writes that exist on this node only. A store that never was a member may not promise
 * an audit log, because it has no servers whose requests could be recorded. */
static int check_standalone(struct node *node, struct base_err *err)
{
    struct ring_state *ring;
    BASE_TRY(node_ring_load(node, &ring, err));
    if (!ring && node->settings.audit.enabled)
        return base_err_set(err, BASE_E_CONFIG,
                            "audit_logging_options.enabled: a standalone store has no audit log; "
                            "remove the option, or serve the directory with `ringlet node`");
    const size_t members = ring ? ring->member_count : 0;
    ring_state_release(ring);
    if (members <= 1)
        return BASE_OK;
    return base_err_set(
        err, BASE_E_CONFIG,
        "the directory belongs to a member of cluster \"%s\" (%zu members) and cannot be opened "
        "standalone; use ringlet_open(DIR, 'listen=HOST:PORT', 'seeds=…') or `ringlet node`",
        node->identity.cluster_name, members);
}

/* Replays the commit log. If it is corrupt, its readable records are kept and the rest is lost only
 * if commitlog_salvage is set or other members may have the lost data. Otherwise the start
 * fails. */
static int replay_log(struct node *node, struct base_err *err)
{
    struct ring_state *ring = NULL;
    if (node->settings.is_cluster_member)
        BASE_TRY(node_ring_load(node, &ring, err));
    bool has_peers = ring && ring->member_count > 1;
    ring_state_release(ring);
    lsm_expect_log_end(node->store, nodei_progress_read(node).log_end);
    if (has_peers || node->settings.commitlog_salvage)
        return lsm_replay_salvaging(node->store, err);
    int rc = lsm_replay(node->store, err);
    if (rc == BASE_E_CORRUPT)
        base_err_wrap(err, rc,
                      "the commit log is corrupt (`ringlet scrub --yes --data DIR` keeps its "
                      "readable records and gives up the rest, which may belong to any table)");
    return rc;
}

/* Giving up ownership. */

/* Flushes the tables of keyspaces without durable_writes, so that their writes, which are not in
 * the commit log, survive a clean shutdown. Returns false if a flush failed. */
static bool flush_non_durable_tables(struct node *node)
{
    bool done = true;
    struct base_err err = {0};
    const struct model_schema *schema = node->schema;
    for (size_t k = 0; schema && k < schema->keyspace_count; k++) {
        const struct model_keyspace *keyspace = &schema->keyspaces[k];
        for (size_t t = 0; !keyspace->durable_writes && t < keyspace->table_count; t++) {
            struct lsm_table *table = lsm_table_find(node->store, keyspace->tables[t]->id);
            if (!table || lsm_flush(node->store, table, NULL, &err) == BASE_OK)
                continue;
            base_logf(node->log, BASE_LOG_ERROR, "close %s: %s", node->dir, err.text);
            done = false;
        }
    }
    return done;
}

void nodei_flush_before_release(struct node *node)
{
    struct base_err err = {0};
    if (node->store && !node->temporary &&
        lsm_flush_before_close(node->store, CLOSE_FLUSH_OVER_BYTES, &err) != BASE_OK)
        base_logf(node->log, BASE_LOG_WARN, "close %s: %s", node->dir, err.text);
}

/* Closes the store. Returns BUSY and leaves it open if a statement is still reading. */
static int close_store(struct node *node)
{
    struct base_err err = {0};
    if (!node->store)
        return BASE_OK;

    nodei_prepared_close(node);
    node->features->backup.release_store(node);
    bool flushed = node->temporary || node->is_suspended || flush_non_durable_tables(node);
    const uint64_t log_end = lsm_get_log_end(node->store);

    /* keeps the truncation job from using the store while it closes */
    pthread_mutex_lock(&node->ddl_mutex);
    int rc = lsm_close(node->store, node->temporary ? UINT64_MAX : CLOSE_FLUSH_OVER_BYTES, &err);
    if (rc != BASE_E_BUSY)
        atomic_store(&node->has_unfinished_truncation, false); /* the next owner finishes it */
    pthread_mutex_unlock(&node->ddl_mutex);
    if (rc == BASE_E_BUSY)
        return rc;

    if (rc != BASE_OK)
        base_logf(node->log, BASE_LOG_ERROR, "close %s: %s", node->dir, err.text);
    else if (log_end)
        nodei_progress_advance(node, 0, log_end);

    node->counter_id.closed_cleanly = flushed && rc == BASE_OK;
    node->store = NULL;
    nodei_invalidate_table_refs(node);
    return BASE_OK;
}

/* The schema snapshot is kept, because an attached process needs one too. */
void nodei_release_ownership(struct node *node)
{
    if (node->is_suspended) {
        close(node->lock_fd); /* its text may be another owner's */
        node->lock_fd = -1;
    }

    bool owned = node->lock_fd >= 0;
    int rc = close_store(node);
    BASE_ASSERT(rc == BASE_OK); /* no sessions remain */

    /* A write that has not noticed the change of owner must not use the catalog or the executor. */
    pthread_mutex_lock(&node->generation_mutex);
    atomic_store(&node->has_own_generation, true);
    pthread_mutex_unlock(&node->generation_mutex);

    node_executor_close(node->executor);
    node->executor = NULL;
    node->features->backup.close(node);

    if (owned && node->timestamps.renewal.step)
        nodei_timestamps_close(node);
    nodei_conflicts_close(node);
    if (owned && node->catalog)
        nodei_counter_id_close(node);
    if (owned && node->settings.is_cluster_member && node->counter_id.closed_cleanly)
        (void)!nodei_origin_close(node, NULL);
    if (owned && node->catalog && node->schema) /* after a failure, the log still has it all */
        (void)!cat_schema_store(node->catalog, node->schema, NULL);

    cat_close(node->catalog);
    node->catalog = NULL;
    node->progress = (struct nodei_progress){0};
    if (owned && node->temporary && node_remove_tree(node->dir, NULL) != BASE_OK)
        base_logf(node->log, BASE_LOG_WARN, "the temporary directory %s could not be removed",
                  node->dir);

    /* Force attached processes to contact the next owner, which may use different shared memory. */
    if (owned)
        atomic_store(&node->shared_state->schema_epoch, NODEI_EPOCH_UNKNOWN);
    nodei_owner_fs_disarm(&node->owner_fs);
    nodei_dirlock_release(node->lock_fd);
    node->lock_fd = -1;
}

/* Acquiring ownership. */

/* If this process runs as a different user from the one who owns the directory, creates the
 * subdirectories and LMDB's files in advance. The libraries would otherwise create them with the
 * wrong file owner. */
static int create_for_directory_owner(struct node *node, struct base_err *err)
{
    static const char *const dirs[] = {"catalog", "store", "store/sst", "store/commitlog"};
    static const char *const files[] = {"catalog/data.mdb", "catalog/lock.mdb"};
    char path[NODE_PATH_LEN_MAX];
    struct stat dir;
    if (stat(node->dir, &dir) != 0 || dir.st_uid == geteuid())
        return BASE_OK;

    for (size_t i = 0; i < BASE_COUNT(dirs); i++) {
        snprintf(path, sizeof path, "%s/%s", node->dir, dirs[i]);
        BASE_TRY(node_create_directory(path, &dir, 0700 | (dir.st_mode & 0077), err));
    }

    for (size_t i = 0; i < BASE_COUNT(files); i++) {
        struct base_file *file;
        snprintf(path, sizeof path, "%s/%s", node->dir, files[i]);
        BASE_TRY(base_fs_open(node->fs, path, BASE_OPEN_WRITE | BASE_OPEN_CREATE, &file, err));
        base_file_close(file);
    }

    snprintf(path, sizeof path, "%s/catalog", node->dir);
    BASE_TRY(base_fs_sync_dir(node->fs, path, err));
    return base_fs_sync_dir(node->fs, node->dir, err);
}

/* Resumes the unfinished builds of materialized views, and logs the failures. */
static void resume_view_builds(struct node *node)
{
    struct model_schema *schema = node_schema(node);
    for (size_t i = 0; i < schema->table_count; i++) {
        const struct model_table *table = schema->tables_by_id[i];
        struct base_err err = {0};
        if (table->view && nodei_build_view(node, table->id, &err) != BASE_OK)
            base_logf(node->log, BASE_LOG_ERROR, "%s", err.text);
    }
    model_schema_release(schema);
}

/* Returns CONFIG if an option of an untrusted ringlet.yaml was not applied, because the owner would
 * then differ from the node that the directory describes. Every way of becoming the owner calls
 * this, including a takeover and a reader's first write. */
static int check_no_untrusted_options(const struct node *node, struct base_err *err)
{
    if (!node->settings.rejected_option[0])
        return BASE_OK;
    return base_err_set(
        err, BASE_E_CONFIG,
        "ringlet.yaml sets %s, which requires a trusted directory; remove the option, or reconnect "
        "and run SELECT ringlet_open(%s) before the first query",
        node->settings.rejected_option, base_quote(base_slice_str(node->dir)).text);
}

static int open_executor(struct node *node, struct base_err *err)
{
    const struct nodei_pool_sizes sizes =
        nodei_settings_get_pool_sizes(&node->settings, node_count_cpus());
    BASE_TRY(node_executor_open(&node->executor, err));
    node_executor_set_threads_max(node->executor, BASE_LANE_FLUSH, sizes.flush_writers);
    node_executor_set_threads_max(node->executor, BASE_LANE_COMPACT, sizes.compactors);
    node_executor_set_threads_max(node->executor, BASE_LANE_CATCH_UP, sizes.compactors);
    return BASE_OK;
}

/* Makes the name of a new data directory durable, unless its parent cannot be read. */
static int sync_parent(const struct node *node, struct base_err *err)
{
    char path[NODE_PATH_LEN_MAX];
    snprintf(path, sizeof path, "%.*s", (int)(strrchr(node->dir, '/') - node->dir) + 1, node->dir);
    return node_sync_path(path, err);
}

/* Opens the catalog, the store and the schema, and what they depend on. */
static int open_components(struct node *node, const struct nodei_daemon *daemon,
                           struct base_err *err)
{
    BASE_SCOPED(char, path, NODE_PATH_LEN_MAX, err);

    BASE_TRY(create_for_directory_owner(node, err));
    if (daemon)
        BASE_TRY(node->features->backup.check_directory(node, err));

    if (snprintf(path, NODE_PATH_LEN_MAX, "%s/catalog", node->dir) >= NODE_PATH_LEN_MAX)
        return base_err_set(err, BASE_E_LIMIT, "the path is too long");
    BASE_TRY(cat_open_lmdb(path, &node->catalog, err));
    bool is_identity_changed = false;
    BASE_TRY(load_identity(node, &is_identity_changed, err));
    if (is_identity_changed && !node->temporary)
        BASE_TRY(sync_parent(node, err));

    BASE_TRY(nodei_versions_upgrade_log(node, err));

    BASE_TRY(open_executor(node, err));
    BASE_TRY(nodei_timestamps_open(node, err));
    if (!node->settings.is_cluster_member) {
        BASE_TRY(nodei_conflicts_open(node, err));
        node->store_backend = &nodei_backend_local;
    }

    BASE_TRY(nodei_counter_id_open(node, err));
    if (is_identity_changed || node->settings.is_cluster_member)
        BASE_TRY(nodei_begin_generation(node, err));

    if (node->settings.is_cluster_member)
        BASE_TRY(nodei_origin_open(node, err));

    BASE_TRY(open_store(node, err));
    BASE_TRY(node->features->backup.open(node, err));
    BASE_TRY(nodei_schema_open(node, err));

    /* Only the commits of a standalone store are recorded. */
    return node->settings.is_cluster_member && atomic_load(&node->has_outboxes)
               ? base_err_set(err, BASE_E_CONFIG,
                              "a table of this store is being pushed, which a node of a cluster "
                              "cannot do; push its last changes, and run `ringlet push --forget`")
               : BASE_OK;
}

/* Shows other processes how late the stored timestamps are. */
static void publish_timestamp_bound(struct node *node)
{
    int64_t bound_us = 0;
    for (size_t i = 0; i < node->schema->table_count; i++) {
        struct lsm_table *table = lsm_table_find(node->store, node->schema->tables_by_id[i]->id);
        const int64_t table_us = table ? lsm_table_get_timestamp_bound(table) : 0;
        bound_us = table_us > bound_us ? table_us : bound_us;
    }
    atomic_store(&node->shared_state->given_max_us, bound_us);
}

/* Opens the directory as its owner and starts serving. The caller has acquired the lock. */
static int open_as_owner(struct node *node, const struct nodei_daemon *daemon, struct base_err *err)
{
    BASE_ASSERT(node->lock_fd >= 0 && !node->store && !node->catalog);
    base_err_clear(err); /* An earlier attempt may have found the directory locked. */
    int rc = check_no_untrusted_options(node, err);
    if (rc == BASE_OK && !node->temporary) /* nobody else uses the path of a temporary directory */
        rc = nodei_owner_fs_arm(&node->owner_fs, node->lock_fd, err);
    if (rc == BASE_OK && node->settings.is_cluster_member)
        nodei_reserve_open(&node->owner_fs.reserve, node->dir);

    const bool is_counter_new = node->shared_state == &node->own_shared_state;
    if (rc == BASE_OK)
        rc = nodei_ipc_create_shared_state(node, err);
    /* Compaction starts before gossip has compared the clocks. */
    nodei_set_time_reference(node, node->settings.is_cluster_member && node->settings.clock_fail_ns
                                       ? BASE_REFERENCE_UNCONFIRMED
                                       : BASE_REFERENCE_NONE);
    if (rc == BASE_OK)
        rc = open_components(node, daemon, err);

    /* The previous owner may have died after recording a schema change but before publishing it. */
    atomic_store(&node->shared_state->schema_epoch, atomic_load(&node->schema_epoch));
    atomic_store(&node->shared_state->is_cluster_member,
                 node->settings.is_cluster_member ? NODEI_CLUSTER_IS_CURRENT : 0);
    atomic_store(&node->shared_state->old_written_us, INT64_MAX);
    atomic_store(&node->shared_state->old_written_generation, 1);
    BASE_TRY(rc);
    BASE_TRY(replay_log(node, err));
    BASE_TRY(nodei_schema_recover(node, err));

    BASE_TRY(nodei_floors_open(node, is_counter_new, err));
    nodei_order_start(node);
    publish_timestamp_bound(node);
    BASE_TRY(nodei_prepared_open(node, err));

    BASE_TRY(node->settings.is_cluster_member ? nodei_cluster_open(node, daemon, err)
                                              : check_standalone(node, err));
    if (!node->settings.is_cluster_member)
        BASE_TRY(nodei_complete_leftover_commits(node, err));

    BASE_TRY(nodei_ipc_open(node, err));
    node->backend =
        node->settings.is_cluster_member ? &nodei_backend_cluster : &nodei_backend_local;
    atomic_store(&node->remote_owner, NULL);
    nodei_ipc_start_accepting(node);
    if (!node->settings.is_cluster_member) {
        node->poll_prepared(node);
        resume_view_builds(node);
    }
    return BASE_OK;
}

/* Sleeps for *poll_us, and then increases it up to OWNER_POLL_MAX_US. */
static void pause_polling(unsigned *poll_us)
{
    usleep(*poll_us);
    if (*poll_us < OWNER_POLL_MAX_US)
        *poll_us += OWNER_POLL_US;
}

/* Becomes the owner of the directory or attaches to the current owner; a daemon requests a handover
 * instead of attaching. It retries, because no process responds during a change of owner and an
 * owner may be at capacity. The timeout restarts with each new owner, since a series of short-lived
 * owners is progress. */
static int acquire_or_attach_as_writer(struct node *node, const struct nodei_daemon *daemon,
                                       struct base_err *err)
{
    uint64_t end = base_clock_mono(node->clock).ns + OWNER_WAIT_NS;
    const uint64_t defer_until = base_clock_mono(node->clock).ns + DAEMON_PRIORITY_NS;
    unsigned poll_us = OWNER_POLL_US, changes = 0;
    long holder = 0;
    bool requested = false;

    for (;;) {
        /* Without this, a busy process would retake the lock before the daemon that requested
         * it. */
        const bool defer = !daemon && base_clock_mono(node->clock).ns < defer_until &&
                           node_dirlock_is_daemon_waiting(node->dir);
        int rc = defer ? BASE_E_BUSY
                       : nodei_dirlock_acquire(node->dir, nodei_dirlock_is_remote(node->dir),
                                               &node->lock_fd, err);
        if (rc == BASE_OK)
            return open_as_owner(node, daemon, err);
        if (rc != BASE_E_BUSY)
            return rc;

        struct base_err why = {0};
        rc = !daemon     ? nodei_attach(node, &why)
             : requested ? BASE_E_UNAVAILABLE
                         : nodei_ipc_request_takeover(node, &why);
        requested = daemon && rc == BASE_OK;
        if (requested)
            continue;
        if (rc == BASE_OK)
            return rc;
        if (rc != BASE_E_UNAVAILABLE && rc != BASE_E_LIMIT && rc != BASE_E_UNAUTHORIZED)
            return base_err_set(err, rc, "%s", why.text);

        const long previous = holder;
        holder = nodei_dirlock_get_holder(node->dir);
        if (holder != previous && changes++ < OWNER_CHANGES_MAX)
            end = base_clock_mono(node->clock).ns + OWNER_WAIT_NS;
        if (base_clock_mono(node->clock).ns > end)
            return base_err_wrap(err, BASE_E_BUSY, "%s", why.text);
        pause_polling(&poll_us);
    }
}

/* Readers. */

static bool may_access(const struct node *node, const char *name, int mode)
{
    char path[NODE_PATH_LEN_MAX];
    snprintf(path, sizeof path, "%s/%s", node->dir, name);
    return faccessat(AT_FDCWD, path, mode, AT_EACCESS) == 0;
}

static bool has_write_permission(const struct node *node)
{
    return may_access(node, ".", W_OK) && (may_access(node, "LOCK", W_OK) || errno == ENOENT);
}

int nodei_choose_access(struct node *node, struct base_err *err)
{
    struct stat dir;
    if (!atomic_load(&node->is_reader)) {
        atomic_store(&node->is_reader,
                     !node->settings.is_cluster_member && may_access(node, "store/CURRENT", F_OK) &&
                         stat(node->dir, &dir) == 0 &&
                         (dir.st_uid != geteuid() || !has_write_permission(node)));
        return BASE_OK;
    }

    if (node->settings.is_cluster_member && node->options_given.len)
        return base_err_set(err, BASE_E_READONLY,
                            "a read-only connection cannot run a member of a cluster: use "
                            "ringlet_connect");
    if (!may_access(node, "LOCK", F_OK) && !may_access(node, "store", F_OK) && errno == ENOENT)
        return base_err_set(err, BASE_E_READONLY,
                            "the directory holds no store, and a read-only connection cannot "
                            "create one");
    return BASE_OK;
}

/* Attaches to the owner if there is one that serves this process. Otherwise reads the store's files
 * directly. */
static int attach_as_reader(struct node *node, struct base_err *err)
{
    const uint64_t deadline = base_clock_mono(node->clock).ns + OWNER_WAIT_NS;
    for (unsigned poll_us = OWNER_POLL_US;; pause_polling(&poll_us)) {
        bool is_locked;
        BASE_TRY(nodei_dirlock_test(node->dir, &is_locked, err));
        if (!is_locked || base_clock_mono(node->clock).ns > deadline)
            break;
        int rc = nodei_attach(node, err);
        if (rc == BASE_E_UNAUTHORIZED)
            break;
        if (rc != BASE_E_UNAVAILABLE && rc != BASE_E_LIMIT)
            return rc;
    }
    return nodei_attach_to_files(node, err);
}

int nodei_own_or_attach(struct node *node, const struct nodei_daemon *daemon, struct base_err *err)
{
    if (atomic_load(&node->is_reader))
        return attach_as_reader(node, err);
    const int announcement = daemon ? nodei_dirlock_announce_daemon(node->dir) : -1;
    int rc = acquire_or_attach_as_writer(node, daemon, err);
    if (announcement >= 0)
        close(announcement);
    return rc;
}

int nodei_enable_writes(struct node *node, struct base_err *err)
{
    int rc = BASE_OK;
    if (!has_write_permission(node))
        return base_err_set(err, BASE_E_READONLY, "cannot write to data directory %s: %s",
                            node->dir, base_strerror(errno));

    pthread_rwlock_wrlock(&node->owner_lock);
    const bool has_read_files = atomic_load(&node->reads_files);
    nodei_detach_from_files(node, false);
    if (has_read_files) {
        rc = acquire_or_attach_as_writer(node, NULL, err);
        if (rc != BASE_OK && node->lock_fd >= 0)
            nodei_release_ownership(node);
        atomic_store(&node->reads_files, rc != BASE_OK);
    }
    if (rc == BASE_OK)
        atomic_store(&node->is_reader, false);

    pthread_rwlock_unlock(&node->owner_lock);
    return rc;
}

/* Changes of owner. */

int nodei_take_over_or_attach(struct node *node, struct base_err *err)
{
    BASE_ASSERT_WRITE_LOCKED(&node->owner_lock);

    int rc = nodei_own_or_attach(node, NULL, err);
    if (rc != BASE_OK && node->lock_fd >= 0)
        nodei_release_ownership(node); /* undo the partial takeover */
    return rc;
}

/* Sessions are redirected to the next owner first. The store is closed once the last statement that
 * reads it has finished; if that takes too long, this process resumes serving. */
void nodei_yield_ownership(struct node *node)
{
    struct base_err err = {0};
    const uint64_t end = base_clock_mono(node->clock).ns + OWNER_WAIT_NS / 2;

    nodei_flush_before_release(node);
    pthread_rwlock_wrlock(&node->owner_lock);
    pthread_mutex_lock(&node->ddl_mutex);
    int rc = nodei_ipc_become_client(node);
    pthread_mutex_unlock(&node->ddl_mutex);

    if (rc == BASE_OK) {
        nodei_wait_for_sessions(node, UINT64_MAX - 1);
        while ((rc = close_store(node)) == BASE_E_BUSY && base_clock_mono(node->clock).ns < end)
            usleep(OWNER_POLL_US);
    }

    if (rc == BASE_OK) {
        nodei_release_ownership(node);
    } else {
        node->backend = &nodei_backend_local;
        atomic_store(&node->remote_owner, NULL);
        if (nodei_prepared_open(node, &err) == BASE_OK && nodei_ipc_open(node, &err) == BASE_OK)
            nodei_ipc_start_accepting(node);
        else
            base_logf(node->log, BASE_LOG_ERROR, "%s", err.text);
    }
    pthread_rwlock_unlock(&node->owner_lock);
}

/* Suspension (docs/design/reads.md#connections-to-an-embedded-store). */

/* Returns true if a job that may change files has ever been posted, including a timer. */
static bool has_background_work(const struct node *node)
{
    for (enum base_lane lane = 0; lane < BASE_LANE_COUNT; lane++) {
        struct node_lane_stats stats;
        node_executor_get_stats(node->executor, lane, &stats);
        if (lane != BASE_LANE_READ && (stats.threads || stats.pending))
            return true;
    }
    return false;
}

static void unlock_suspended(struct node *node)
{
    nodei_owner_fs_revoke(&node->owner_fs);
    nodei_dirlock_unlock(node->lock_fd);
    node->is_suspended = true;
}

bool nodei_suspend(struct node *node)
{
    if (!atomic_load(&node->may_suspend) || atomic_load(&node->has_own_generation) ||
        atomic_load(&node->has_feeds) || has_background_work(node) || !nodei_ipc_suspend(node))
        return false;

    /* Closing must have nothing left to write. After a crash it would record the end of the log. */
    nodei_flush_before_release(node);
    lsm_save_caches(node->store);
    if (has_background_work(node) ||
        lsm_get_log_end(node->store) > nodei_progress_read(node).log_end)
        return false;

    unlock_suspended(node);
    return true;
}

bool nodei_resume(struct node *node)
{
    if (!nodei_dirlock_relock(node->lock_fd))
        return false;

    node->is_suspended = false;
    if (nodei_owner_fs_arm(&node->owner_fs, node->lock_fd, NULL) == BASE_OK &&
        node_owner_fs_check(&node->owner_fs, NULL) == BASE_OK &&
        nodei_fingerprint_matches(&node->fingerprint) && nodei_ipc_resume(node))
        return true;

    unlock_suspended(node);
    return false;
}
