/* Secondary instance: a private, read-only node on the files of a data directory, comparable to
 * RocksDB's secondary instance. It handles the requests of a reader, a node that has not enabled
 * writes, when no process that owns the directory serves it. docs/design/processes.md explains why
 * its results are consistent although it takes no lock.
 *
 * Invariants:
 *  1. All file access goes through node_read_only_fs, which refuses every change.
 *  2. Requests are handled under `lock`. Loading and catching up hold it exclusively, so a request
 *     never sees part of a transaction and no read is open when the store is closed.
 *  3. `is_idle` means that no process held the directory's lock after `head` was read. A process
 *     that takes the lock later commits to the catalog before it changes any other file. While the
 *     catalog is unchanged, an idle instance is therefore up to date.
 *  4. An instance that is no longer up to date stays open while a transaction has its snapshot in
 *     it. That transaction's requests go to it, without any look at the writer's files. */
#include <errno.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/assert_locked.h"
#include "base/fs.h"
#include "lsm/catalog/lmdb_file.h"
#include "lsm/fence.h"
#include "lsm/lsm.h"
#include "lsm/read/log_copy.h"
#include "model/schema/schema.h"
#include "node/backend/backends.h"
#include "node/core/core.h"
#include "node/core/progress.h"
#include "node/ipc/ipc_private.h"
#include "node/os/os.h"
#include "node/prepared/owner.h"
#include "node/serial/conflict/conflict.h"
#include "ring/members.h"

#define LOAD_TIMEOUT_NS UINT64_C(10000000000)
#define LOAD_RETRY_US 2000
#define REQUEST_TRIES_MAX 100

struct nodei_secondary {
    pthread_rwlock_t lock;
    struct node *node; /* NULL if not loaded */
    struct base_file *catalog_file;
    struct cat_file_meta head; /* identifies the catalog's latest commit before loading */
    bool is_idle;
    char catalog_path[NODE_PATH_LEN_MAX];
    struct stat catalog_stat; /* identifies the file that was opened */
    struct node **outdated;   /* invariant 4 */
    size_t outdated_count, outdated_cap;
};

struct nodei_secondary *nodei_secondary_new(void)
{
    struct nodei_secondary *s = calloc(1, sizeof *s);
    if (s)
        pthread_rwlock_init(&s->lock, NULL);
    return s;
}

static void close_instance(struct node *node)
{
    int rc = lsm_close(node->store, UINT64_MAX, NULL);
    BASE_ASSERT(rc != BASE_E_BUSY);
    nodei_conflicts_free(node);
    node_executor_close(node->executor);
    cat_close(node->catalog);
    model_schema_release(node->schema);
    nodei_destroy_locks(node);
    free(node);
}

static void unload(struct nodei_secondary *s)
{
    struct node *node = s->node;
    base_file_close(s->catalog_file);
    s->catalog_file = NULL;
    s->node = NULL;
    if (!node)
        return;

    if (nodei_store_txn_discard(node, 0) &&
        base_array_reserve((void **)&s->outdated, &s->outdated_cap, s->outdated_count + 1,
                           sizeof node) == BASE_OK)
        s->outdated[s->outdated_count++] = node;
    else
        close_instance(node);
}

/* Implements nodei_secondary_end_txn() for the outdated instances. */
static void end_outdated_txn(struct nodei_secondary *s, uint64_t id)
{
    BASE_ASSERT_WRITE_LOCKED(&s->lock);

    for (size_t i = s->outdated_count; i-- > 0;) {
        if (id && nodei_store_txn_discard(s->outdated[i], id))
            continue;
        close_instance(s->outdated[i]);
        s->outdated[i] = s->outdated[--s->outdated_count];
    }
}

void nodei_secondary_end_txn(struct nodei_secondary *s, uint64_t id)
{
    pthread_rwlock_rdlock(&s->lock);
    if (s->node)
        nodei_store_txn_discard(s->node, id);
    const bool has_outdated = s->outdated_count > 0;
    pthread_rwlock_unlock(&s->lock);
    if (!has_outdated)
        return;

    pthread_rwlock_wrlock(&s->lock);
    end_outdated_txn(s, id);
    pthread_rwlock_unlock(&s->lock);
}

void nodei_secondary_unload(struct nodei_secondary *s)
{
    pthread_rwlock_wrlock(&s->lock);
    unload(s);
    pthread_rwlock_unlock(&s->lock);
}

void nodei_secondary_free(struct nodei_secondary *s)
{
    unload(s);
    pthread_rwlock_wrlock(&s->lock);
    end_outdated_txn(s, 0);
    pthread_rwlock_unlock(&s->lock);
    free(s->outdated);
    pthread_rwlock_destroy(&s->lock);
    free(s);
}

/* Loading. */

static struct node *new_node(const struct node *reader)
{
    struct node *node = calloc(1, sizeof *node);
    if (!node)
        return NULL;

    node->is_secondary = true;
    node->dir = reader->dir; /* borrowed */
    node->shared_state_fd = -1;
    node->settings = reader->settings;
    node->cql_limits = reader->cql_limits;
    node->statement_budget.bytes_max = reader->statement_budget.bytes_max;
    node->log = reader->log;
    node->features = reader->features;

    node->fs = node_read_only_fs();
    nodei_clocks_init(node);
    node->random = reader->random;

    node->shared_state = &node->own_shared_state;
    node->backend = node->store_backend = &nodei_backend_local;
    /* the instance never writes, so it needs no persisted bound on its timestamps */
    atomic_store(&node->own_shared_state.limit_us, INT64_MAX);
    nodei_init_process_state(node);
    node->started = reader->started;
    return node;
}

/* Opens the catalog read-only and loads the node's identity. Sets `head` and then `is_idle`
 * (invariant 3). */
static int open_catalog(struct nodei_secondary *s, struct base_err *err)
{
    struct node *node = s->node;
    char *path = s->catalog_path;
    bool is_locked = true;
    if (snprintf(path, NODE_PATH_LEN_MAX, "%s/catalog/data.mdb", node->dir) >= NODE_PATH_LEN_MAX)
        return base_err_set(err, BASE_E_LIMIT, "the path is too long");
    if (stat(path, &s->catalog_stat) != 0) /* opening the file reports the cause */
        s->catalog_stat = (struct stat){0};

    int rc = base_fs_open(node->fs, path, BASE_OPEN_READ, &s->catalog_file, err);
    if (rc == BASE_OK)
        rc = cat_file_read_meta(s->catalog_file, path, &s->head, err);
    int tested = nodei_dirlock_test(node->dir, &is_locked, rc == BASE_OK ? err : NULL);
    s->is_idle = !is_locked;
    BASE_TRY(rc);
    BASE_TRY(tested);

    BASE_TRY(cat_open_file(node->fs, path, &node->catalog, err));
    BASE_TRY(cat_identity_get(node->catalog, &node->identity, err));
    atomic_store(&node->shared_state->generation, node->identity.generation);
    memcpy(node->settings.cluster_name, node->identity.cluster_name,
           sizeof node->identity.cluster_name);
    return nodei_versions_check(node, err);
}

/* Returns CONFIG if the directory belongs to a cluster of several members, because its files then
 * hold only part of the data. */
static int check_standalone(struct node *node, struct base_err *err)
{
    struct ring_state *ring;
    int rc = node_ring_load(node, &ring, err);
    if (rc == BASE_OK && ring && ring->member_count > 1)
        rc = base_err_set(err, BASE_E_CONFIG,
                          "the directory belongs to a member of cluster \"%s\" and holds only a "
                          "part of its data: read through the cluster with ringlet_connect",
                          node->identity.cluster_name);
    ring_state_release(ring);
    return rc;
}

static int open_store(struct node *node, struct base_err *err)
{
    char path[NODE_PATH_LEN_MAX];
    struct lsm_options options;
    snprintf(path, sizeof path, "%s/store", node->dir);
    BASE_TRY(node_executor_open(&node->executor, err)); /* it starts threads only to prefetch */
    nodei_store_options_init(node, path, &options);
    options.read_only = true;
    /* Read the end of the commit log that the last clean stop recorded before lsm_open() lists the
     * segments. In the other order, a concurrent writer could record a position that lies beyond
     * the listed segments, and the log would appear truncated. */
    const uint64_t log_end = nodei_progress_read(node).log_end;
    BASE_TRY(lsm_open(&options, &node->store, err));
    lsm_expect_log_end(node->store, log_end);
    return BASE_OK;
}

static bool has_catalog_changed(const struct nodei_secondary *s)
{
    return cat_file_has_changed(s->catalog_file, &s->head);
}

/* Returns an error if the loaded catalog is no longer the file at its path, as after a restore from
 * a backup. Loading again would not be enough: the reader has cached a schema, and the epochs of
 * the new directory say nothing about it. */
static int check_not_replaced(const struct nodei_secondary *s, struct base_err *err)
{
    struct stat now;
    if (!s->node)
        return BASE_OK;
    const bool is_replaced =
        stat(s->catalog_path, &now) == 0
            ? now.st_dev != s->catalog_stat.st_dev || now.st_ino != s->catalog_stat.st_ino
            : errno == ENOENT;
    if (!is_replaced)
        return BASE_OK;
    return base_err_set(err, BASE_E_IO,
                        "cannot read data directory %s: it was replaced or removed after it was "
                        "opened; close this process's connections to it and open them again",
                        s->node->dir);
}

/* Returns true only if a writer has committed since `head` was read. has_catalog_changed is also
 * true for a file that is truncated or unreadable. */
static bool has_newer_commit(const struct nodei_secondary *s)
{
    struct cat_file_meta now;
    return cat_file_read_meta(s->catalog_file, s->catalog_path, &now, NULL) == BASE_OK &&
           now.transaction > s->head.transaction;
}

/* Opens the catalog, the store and the schema. Replays the commit log if no process is writing,
 * and otherwise only adds it to `log`. */
static int open_files(struct nodei_secondary *s, struct lsm_log_copy *log, struct base_err *err)
{
    struct node *node = s->node;
    BASE_TRY(open_catalog(s, err));
    BASE_TRY(nodei_progress_check_catalog(node, err));
    BASE_TRY(check_standalone(node, err));

    BASE_TRY(nodei_conflicts_open(node, err));
    if (s->is_idle)
        nodei_conflicts_copy_last_writes(node);

    BASE_TRY(open_store(node, err));
    BASE_TRY(nodei_schema_open(node, err));
    BASE_TRY(s->is_idle ? lsm_replay(node->store, err)
                        : lsm_log_copy_extend(log, node->store, err));
    return nodei_schema_recover(node, err);
}

/* Makes one attempt to load the instance. Sets *retry if a failure may be due to a concurrent
 * writer. Beside a writer, the log is first added to `log`, and applied only after everything has
 * been found consistent, because that takes long. */
static int try_load(struct nodei_secondary *s, const struct node *reader, struct lsm_log_copy *log,
                    bool *retry, struct base_err *err)
{
    *retry = false;
    s->head = (struct cat_file_meta){0};
    s->node = new_node(reader);
    if (!s->node)
        return base_err_no_memory(err, NULL);

    int rc = open_files(s, log, err);
    const bool changed = s->head.page_size && has_newer_commit(s);
    if (rc == BASE_OK && changed)
        rc = base_err_set(err, BASE_E_STALE, "the catalog changed");
    if (rc == BASE_OK && !s->is_idle)
        rc = lsm_log_copy_replay(log, s->node->store, err);
    if (rc == BASE_OK)
        rc = nodei_prepared_open(s->node, err);

    *retry = (changed || !s->is_idle) && (rc == BASE_E_STALE || rc == BASE_E_CORRUPT ||
                                          rc == BASE_E_NOTFOUND || rc == BASE_E_BUSY);
    if (rc != BASE_OK)
        unload(s);
    return rc;
}

/* Loads the instance, retrying while a writer interferes. Returns BUSY after LOAD_TIMEOUT_NS. */
static int load(struct nodei_secondary *s, const struct node *reader, struct base_err *err)
{
    const uint64_t deadline = base_clock_mono(reader->clock).ns + LOAD_TIMEOUT_NS;
    struct lsm_log_copy log = {0};
    bool retry;
    int rc;

    while ((rc = try_load(s, reader, &log, &retry, err)) != BASE_OK && retry &&
           base_clock_mono(reader->clock).ns <= deadline)
        usleep(LOAD_RETRY_US);
    lsm_log_copy_clear(&log);

    if (rc != BASE_OK && retry)
        return base_err_wrap(err, BASE_E_BUSY,
                             "cannot get a consistent state of %s while another process is "
                             "writing it; retry, or read as the user who runs that process",
                             reader->dir);
    if (rc != BASE_OK)
        return base_err_wrap(err, rc, "read the files of the store");
    base_err_clear(err);
    return BASE_OK;
}

/* Brings the instance up to date. */
static int refresh(struct nodei_secondary *s, const struct node *reader, struct base_err *err)
{
    BASE_ASSERT_WRITE_LOCKED(&s->lock);

    BASE_TRY(check_not_replaced(s, err));
    if (s->node && (s->is_idle || lsm_catch_up(s->node->store, err) == BASE_OK) &&
        !has_catalog_changed(s))
        return BASE_OK;
    unload(s);
    return load(s, reader, err);
}

int nodei_secondary_refresh(struct nodei_secondary *s, const struct node *reader,
                            struct base_err *err)
{
    pthread_rwlock_wrlock(&s->lock);
    int rc = refresh(s, reader, err);
    pthread_rwlock_unlock(&s->lock);
    return rc;
}

/* Requests. */

uint64_t nodei_secondary_get_epoch(struct nodei_secondary *s)
{
    pthread_rwlock_rdlock(&s->lock);
    const uint64_t epoch = s->node && !has_catalog_changed(s) ? atomic_load(&s->node->schema_epoch)
                                                              : NODEI_EPOCH_UNKNOWN;
    pthread_rwlock_unlock(&s->lock);
    return epoch;
}

/* Returns the instance that has the snapshot which a request is to read, or NULL. That is also the
 * result if the request demands a newer snapshot. */
static struct node *find_snapshot(const struct nodei_secondary *s,
                                  const struct nodei_txn_state *state)
{
    BASE_ASSERT_READ_LOCKED(&s->lock);

    if (!state->commit_number ||
        (state->flags & (NODEI_TXN_ADVANCES | NODEI_TXN_MAY_STAY)) == NODEI_TXN_ADVANCES)
        return NULL;

    for (size_t i = 0; i <= s->outdated_count; i++) {
        struct node *node = i ? s->outdated[i - 1] : s->node;
        if (node && nodei_store_txn_has_snapshot(node, state))
            return node;
    }
    return NULL;
}

bool nodei_secondary_has_snapshot(struct nodei_secondary *s, struct base_slice head)
{
    struct nodei_txn_state state;
    if (!nodei_peek_txn_state(head, &state))
        return false;

    pthread_rwlock_rdlock(&s->lock);
    const bool has_snapshot = find_snapshot(s, &state) != NULL;
    pthread_rwlock_unlock(&s->lock);
    return has_snapshot;
}

int nodei_secondary_handle(struct nodei_secondary *s, const struct node *reader,
                           const struct base_slice *parts, size_t count, struct base_buf *response,
                           struct base_err *err)
{
    struct nodei_txn_state state = {0};
    int rc;

    (void)nodei_peek_txn_state(parts[0], &state);
    for (unsigned tries = 1;; tries++) {
        pthread_rwlock_rdlock(&s->lock);
        struct node *holder = find_snapshot(s, &state);
        if (!holder && (!s->node || !s->is_idle || has_catalog_changed(s))) {
            pthread_rwlock_unlock(&s->lock);
            pthread_rwlock_wrlock(&s->lock);
            rc = refresh(s, reader, err);
        } else {
            rc = check_not_replaced(s, err);
        }
        if (rc == BASE_OK)
            rc = nodei_handle_locally(holder ? holder : s->node, parts, count, response, err);

        /* A response begins with its result code. BUSY means that another process has removed an
         * SSTable whose descriptor was not cached (BASE_OPEN_CACHED). */
        const bool retry = rc == BASE_OK && response->data[0] == BASE_E_BUSY &&
                           tries < REQUEST_TRIES_MAX &&
                           (rc = check_not_replaced(s, err)) == BASE_OK;
        pthread_rwlock_unlock(&s->lock);
        if (!retry)
            return rc;

        if (holder)
            nodei_secondary_end_txn(s, state.id);
        nodei_secondary_unload(s);
    }
}
