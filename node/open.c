/* Node startup and shutdown. Startup takes the directory lock, opens the catalog, identity, store
 * and schema, and replays the commit log.
 *
 * Layout of a data directory (docs/formats/data_directory.md):
 *   LOCK          the owner's lock
 *   catalog/      LMDB
 *   store/        commit log and SSTables
 *   ringlet.yaml  the user's options, if any
 *   token         the daemon's private file
 *
 * Invariants:
 *  1. The catalog and the store are not modified before the lock is held, and the lock is released
 *     last.
 *  2. A directory that is not a data directory and contains unknown files is rejected, because the
 *     node restricts its permissions and, if the node is temporary, removes it.
 *  3. An owner has a new, durable generation number before it accepts a write, reserves a timestamp
 *     or joins a cluster (nodei_begin_generation()).
 *  4. The order of closing is: store (which needs the executor to flush), executor, timestamps,
 *     catalog, lock. */
#include <fcntl.h>
#include <stdio.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/fs.h"
#include "base/log.h"
#include "lsm/lsm.h"
#include "model/schema/schema.h"
#include "node/backend/backends.h"
#include "node/client.h"
#include "node/cluster/cluster.h"
#include "node/core/core.h"
#include "node/ipc/ipc.h"
#include "node/node_private.h"
#include "node/os/os.h"
#include "node/serial/conflict/conflict.h"

/* The data directory. */

static const char *const data_directory_entries[] = {"LOCK",
                                                     "catalog",
                                                     "store",
                                                     "token",
                                                     "ringlet.yaml",
                                                     "socket",
                                                     "checkpoints",
                                                     "reserve",
                                                     "data",
                                                     "cdc_raw",
                                                     "audit",
                                                     NODE_SLOW_LOG_FILE,
                                                     NODE_SLOW_LOG_FILE ".1"};

/* The result of listing a directory that is to become a data directory. */
struct contents {
    bool has_lock_file;     /* it has a LOCK file */
    char unknown_entry[64]; /* name of the first unknown entry, or empty */
};

static int classify_entry(void *ctx, const char *name)
{
    struct contents *c = ctx;
    bool known = strncmp(name, "token.", 6) == 0; /* a partly written token file */
    for (size_t i = 0; i < BASE_COUNT(data_directory_entries); i++)
        known = known || strcmp(name, data_directory_entries[i]) == 0;
    c->has_lock_file = c->has_lock_file || strcmp(name, "LOCK") == 0;
    if (!known && !c->unknown_entry[0])
        snprintf(c->unknown_entry, sizeof c->unknown_entry, "%s", name);
    return 0;
}

/* Checks that a new data directory is empty apart from its configuration, and sets its mode to
 * 0700. Does nothing if the directory already has a LOCK file. */
static int acquire_directory(struct node *node, struct base_err *err)
{
    struct contents c = {0};
    char lock[NODE_PATH_LEN_MAX];
    snprintf(lock, sizeof lock, "%s/LOCK", node->dir);
    if (access(lock, F_OK) == 0)
        return BASE_OK;

    BASE_TRY(base_fs_list(node->fs, node->dir, classify_entry, &c, err));
    if (c.has_lock_file)
        return BASE_OK;
    if (c.unknown_entry[0])
        return base_err_set(err, BASE_E_CONFIG,
                            "directory %s is not a data directory and contains \"%s\"; specify a "
                            "new or empty directory",
                            node->dir, c.unknown_entry);

    int fd;
    BASE_TRY(node_open_directory(node->dir, O_RDONLY, &fd, err));
    const int rc = fchmod(fd, 0700) == 0
                       ? BASE_OK
                       : base_err_errno(err, "cannot restrict the permissions of", node->dir);
    close(fd);
    return rc;
}

/* Initializes the node's file system, clocks, random numbers, CQL limits and locks. */
static void init_node_fields(struct node *node)
{
    node->fs = &node->owner_fs.fs;
    nodei_clocks_init(node);
    node->shared_state = &node->own_shared_state;
    node->random = node_real_random();

    node->cql_limits = cql_limits_default;
    node->cql_limits.batch_size_warn = node->settings.batch_size_warn;
    node->cql_limits.batch_size_fail = node->settings.batch_size_fail;
    node->cql_limits.ts_ahead_warn_us = (int64_t)(node->settings.ts_ahead_warn_ns / 1000);
    node->cql_limits.ts_ahead_fail_us = (int64_t)(node->settings.ts_ahead_fail_ns / 1000);
    node->cql_limits.ts_behind_warn_us = (int64_t)(node->settings.ts_behind_warn_ns / 1000);
    node->cql_limits.ts_behind_fail_us = (int64_t)(node->settings.ts_behind_fail_ns / 1000);
    node->cql_limits.unlogged_batch_partitions_warn =
        (unsigned)node->settings.unlogged_batch_partitions_warn;
    node->cql_limits.tombstones_warn = node->settings.tombstone_warn_threshold;
    node->cql_limits.tombstones_fail = node->settings.tombstone_failure_threshold;
    node->cql_limits.read_timeout_ns = node->settings.read_request_timeout_ns;
    node->cql_limits.range_timeout_ns = node->settings.range_request_timeout_ns;
    node->statement_budget = (struct base_budget){.bytes_max = node->settings.memory_limit / 2,
                                                  .get_cpu_ns = node_thread_get_cpu_ns};

    nodei_guardrails_init(node);
    nodei_init_process_state(node);
}

int nodei_start_coordinator_only(struct node *node, struct base_err *err)
{
    /* The schema and the membership must be at the same epoch. A node that starts without members,
     * including a forked child, therefore starts with an empty schema. */
    struct model_schema *schema = model_schema_new();
    if (!schema)
        return base_err_no_memory(err, "schema");
    node_schema_publish(node, schema);

    /* The members tell clients, their requests and their Paxos ballots apart by this id. */
    node->identity.host_id = node_uuid_v4(node->random);
    BASE_TRY(nodei_timestamps_open(node, err));
    if (node->location->protocol == NODE_PROTOCOL_NATIVE)
        return node->features->cassandra->open(node, err);

    /* Role statements hash passwords on the executor, which starts no thread until then. */
    if (!node->executor)
        BASE_TRY(node_executor_open(&node->executor, err));
    BASE_TRY(nodei_cluster_open(node, NULL, err));
    node->backend = &nodei_backend_cluster;
    return BASE_OK;
}

/* Starts the node as a coordinator-only node, or as the directory's owner, a process attached to
 * the owner, or a read-only process. The registry calls stop_node() after a failure. */
static int start_node(struct node *node, const struct nodei_daemon *daemon, struct base_err *err)
{
    init_node_fields(node);
    if (node->log && base_log_set_all(node->log, node->settings.logging_levels, err) != BASE_OK)
        return base_err_wrap(err, BASE_E_CONFIG, "option logging_levels");
    if (node->coordinator_only)
        return nodei_start_coordinator_only(node, err);
    /* Every access rejects symbolic links too, but some files are optional or are opened much
     * later. */
    BASE_TRY(nodei_check_tree(node->dir, data_directory_entries, BASE_COUNT(data_directory_entries),
                              err));
    BASE_TRY(nodei_choose_access(node, err));
    if (!atomic_load(&node->is_reader))
        BASE_TRY(acquire_directory(node, err));
    BASE_TRY(nodei_own_or_attach(node, daemon, err));

    /* A remote file system may report an outdated status of a file. */
    if (node->lock_fd < 0 || node->cluster || nodei_dirlock_is_remote(node->dir))
        node_forbid_suspension(node);
    return nodei_attach_schema(node, err);
}

static void stop_node(struct node *node)
{
    atomic_store(&node->is_stopping, true);
    if (node->is_suspended)
        lsm_forbid_writes(node->store);

    /* The listener's thread may be handing the store over to a daemon at this moment. */
    pthread_rwlock_rdlock(&node->owner_lock);
    nodei_flush_before_release(node);
    pthread_rwlock_unlock(&node->owner_lock);

    nodei_conflicts_drain(node);
    nodei_ipc_close(node);
    nodei_detach(node);
    nodei_cluster_close(node);
    node->features->cassandra->close(node);
    BASE_ASSERT(LIST_EMPTY(&node->sessions));

    nodei_release_ownership(node);
    nodei_conflicts_free(node);
    model_schema_release(node->schema);
    if (node->coordinator_only && node->timestamps.renewal.step)
        nodei_timestamps_close(node);

    if (node->shared_state != &node->own_shared_state) {
        munmap(node->shared_state, sizeof *node->shared_state);
        close(node->shared_state_fd);
    }
    nodei_destroy_locks(node);
}

/* Entry points. */

static const struct nodei_lifecycle lifecycle = {start_node,
                                                 stop_node,
                                                 nodei_take_over_or_attach,
                                                 nodei_handle_fork,
                                                 nodei_yield_ownership,
                                                 nodei_enable_writes,
                                                 nodei_reconnect,
                                                 nodei_cluster_prepare_exit,
                                                 nodei_suspend,
                                                 nodei_resume};

int nodei_open_configured(const struct node_config *config, const struct nodei_daemon *daemon,
                          struct node **out, struct base_err *err)
{
    return nodei_registry_open(&lifecycle, config, daemon, out, err);
}

int node_open(const struct node_config *config, struct node **out, struct base_err *err)
{
    return nodei_registry_open(&lifecycle, config, NULL, out, err);
}
