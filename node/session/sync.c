/* Syncs on demand (sync.h). */
#include "node/session/sync.h"

#include <errno.h>
#include <fcntl.h>
#include <unistd.h>

#include "base/c_locale.h"
#include "lsm/lsm.h"
#include "model/schema/schema.h"
#include "node/backend/backends.h"
#include "node/client.h"
#include "node/cluster/cluster.h"
#include "node/core/core.h"
#include "node/serial/conflict/conflict.h"
#include "replication/replication.h"

/* Flushes the tables whose writes bypass the commit log. The session has entered the store. */
static int flush_unlogged_tables(struct node_session *session, struct base_err *err)
{
    struct model_schema *schema = node_schema(session->node);
    int rc = BASE_OK;

    for (size_t i = 0; rc == BASE_OK && i < schema->table_count; i++) {
        struct node_table_ref ref;
        if (node_table_find(session, schema->tables_by_id[i], &ref, NULL) == BASE_OK &&
            !ref.durable)
            rc = lsm_flush(session->node->store, ref.table, NULL, err);
    }

    model_schema_release(schema);
    return rc;
}

int nodei_sync_store(struct node_session *session, bool flushes, struct base_err *err)
{
    struct node *node = session->node;

    node_enter_store(session);
    int rc = node->backend->sync == nodei_sync_store
                 ? lsm_sync(node->store, err)
                 : base_err_set(err, BASE_E_CLOSED, "ownership of the store has changed");
    if (rc == BASE_OK && flushes)
        rc = flush_unlogged_tables(session, err);
    node_leave_store(session);
    return rc;
}

static int sync_directory(struct node_session *session, bool flushes, struct base_err *err)
{
    struct node *node = session->node;
    if (node->temporary || node->coordinator_only || atomic_load(&node->is_reader))
        return BASE_OK;

    const struct node_backend *backend;
    int rc;
    do {
        backend = node->backend;
        rc = backend->sync(session, flushes, err);
    } while (rc == BASE_E_CLOSED && backend != node->backend);

    return rc == BASE_OK ? rc : base_err_wrap(err, rc, "sync %s", node->dir);
}

int node_sync(struct node_session *session, struct base_err *err)
{
    return sync_directory(session, session->needs_flush, err);
}

int node_sync_log(struct node_session *session, struct base_err *err)
{
    return sync_directory(session, false, err);
}

bool node_count_commits(const char *dir, const struct node_session *own, uint64_t *sum)
{
    uint64_t number;
    const bool is_known = nodei_last_writes_read(dir, &number);
    *sum += number - (own ? own->serial.commit_count : 0);
    return is_known && (!own || node_is_standalone(own->node));
}

struct cluster_sync {
    struct nodei_loop_call loop;
    int rc;
};

static void finish_cluster_sync(void *ctx, int rc)
{
    struct cluster_sync *sync = ctx;
    sync->rc = rc;
    sem_post(&sync->loop.done);
}

static void start_cluster_sync(struct net_task *task)
{
    struct cluster_sync *sync = BASE_CONTAINER(task, struct cluster_sync, loop.task);
    repl_sync_members(sync->loop.cluster->repl, finish_cluster_sync, sync);
}

int node_sync_cluster(struct node_session *session, struct base_err *err)
{
    BASE_TRY(node_sync(session, err));
    if (session->node->backend != &nodei_backend_cluster)
        return BASE_OK;

    struct cluster_sync sync = {.loop.task.run = start_cluster_sync};
    nodei_call_on_loop(session->node->cluster, &sync.loop);

    if (sync.rc == BASE_OK)
        return BASE_OK;
    return base_err_set(err, sync.rc,
                        "the rows are written, but a member did not sync them (%s); repeat the "
                        "command before you remove their source",
                        base_err_describe(sync.rc));
}

int node_sync_path(const char *path, struct base_err *err)
{
    const int fd = open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK | O_NOFOLLOW);
    const int errnum = fd >= 0 && fsync(fd) == 0 ? 0 : errno;
    if (fd >= 0)
        close(fd);

    /* Like SQLite, accept a directory that cannot be read and a file system that cannot sync. */
    return !errnum || errnum == ENOENT || errnum == EACCES || errnum == EINVAL
               ? BASE_OK
               : base_err_set(err, BASE_E_IO, "sync %s: %s", path, base_strerror(errnum));
}

void node_session_set_synced(struct node_session *session, bool is_synced)
{
    session->policy.is_synced = is_synced;
}

struct node_request_policy *node_session_policy(struct node_session *session)
{
    return &session->policy;
}

int node_check_durability(struct node_session *session, const char *keyspace, struct base_err *err)
{
    BASE_TRY(node_wait_ready(session, err));
    struct model_schema *schema = node_schema(session->node);
    const struct model_keyspace *found = model_schema_keyspace(schema, base_slice_str(keyspace));

    int rc = BASE_OK;
    if (found && !found->durable_writes)
        rc = base_err_set(err, BASE_E_CONFIG,
                          "commits would bypass the commit log; ALTER KEYSPACE \"%s\" WITH "
                          "durable_writes = true",
                          keyspace);
    else if (session->node->backend->check_durability)
        rc = session->node->backend->check_durability(session, err);
    model_schema_release(schema);

    if (rc != BASE_E_CONFIG)
        return rc;
    return base_err_set(err, rc, "%s, or accept the risk with the URI option durability=unchecked",
                        base_err_text(err));
}
