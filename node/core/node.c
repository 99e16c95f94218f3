/* Accessors, health check and lock initialization of a node. */
#include "base/assert_locked.h"
#include "lsm/lsm.h"
#include "node/client.h"
#include "node/core/core.h"

struct base_uuid node_uuid_v4(struct base_random *random)
{
    struct base_uuid id;
    random->ops->fill(random, id.bytes, sizeof id.bytes);
    id.bytes[6] = (uint8_t)((id.bytes[6] & 0x0f) | 0x40);
    id.bytes[8] = (uint8_t)((id.bytes[8] & 0x3f) | 0x80);
    return id;
}

int nodei_allow_missing(int rc, struct base_err *err)
{
    if (rc != BASE_E_NOTFOUND)
        return rc;
    base_err_clear(err);
    return BASE_OK;
}

bool nodei_read_file(const struct node *node, const char *name, void *out, size_t size)
{
    char path[NODE_PATH_LEN_MAX];
    struct base_file *file;
    size_t len = 0;

    snprintf(path, sizeof path, "%s/%s", node->dir, name);
    int rc = base_fs_open(node->fs, path, BASE_OPEN_READ, &file, NULL);
    if (rc == BASE_OK)
        rc = base_file_read(file, 0, out, size, &len, NULL);
    base_file_close(file);
    return rc == BASE_OK && len == size;
}

void nodei_init_process_state(struct node *node)
{
    node->lock_fd = -1;
    nodei_owner_fs_init(&node->owner_fs, node->dir);
    node->started = base_clock_mono(node->clock);
    pthread_rwlock_init(&node->owner_lock, NULL);
    pthread_mutex_init(&node->generation_mutex, NULL);
    pthread_mutex_init(&node->ddl_mutex, NULL);
    pthread_mutex_init(&node->schema_mutex, NULL);
    pthread_mutex_init(&node->sessions_mutex, NULL);
    pthread_mutex_init(&node->views_mutex, NULL);
    pthread_mutex_init(&node->build_mutex, NULL);
}

void nodei_destroy_locks(struct node *node)
{
    pthread_rwlock_destroy(&node->owner_lock);
    pthread_mutex_destroy(&node->generation_mutex);
    pthread_mutex_destroy(&node->ddl_mutex);
    pthread_mutex_destroy(&node->schema_mutex);
    pthread_mutex_destroy(&node->sessions_mutex);
    pthread_mutex_destroy(&node->views_mutex);
    pthread_mutex_destroy(&node->build_mutex);
}

static int increment_generation(struct node *node, struct base_err *err)
{
    struct cat_identity next = node->identity;
    next.generation++;
    BASE_TRY(node_executor_start_for_store(node->executor, err));
    BASE_TRY(node_owner_fs_check(&node->owner_fs, err));
    const int rc = cat_identity_put(node->catalog, &next, err);
    if (rc != BASE_OK)
        return base_err_wrap(err, rc, "save the node's generation number");
    node->identity.generation = next.generation;
    if (node->generation_copy)
        *node->generation_copy = next.generation;
    atomic_store(&node->shared_state->generation, next.generation);
    return BASE_OK;
}

int nodei_begin_generation(struct node *node, struct base_err *err)
{
    if (BASE_LIKELY(atomic_load(&node->has_own_generation)))
        return BASE_OK;

    pthread_mutex_lock(&node->generation_mutex);
    const int rc =
        atomic_load(&node->has_own_generation) ? BASE_OK : increment_generation(node, err);
    atomic_store(&node->has_own_generation, rc == BASE_OK);
    pthread_mutex_unlock(&node->generation_mutex);
    return rc;
}

void nodei_cond_wait_for(pthread_cond_t *cond, pthread_mutex_t *mutex, long timeout_ns)
{
    BASE_ASSERT_LOCKED(mutex);

    struct timespec until;
    clock_gettime(CLOCK_REALTIME, &until);
    until.tv_nsec += timeout_ns;
    until.tv_sec += until.tv_nsec / 1000000000;
    until.tv_nsec %= 1000000000;
    pthread_cond_timedwait(cond, mutex, &until);
}

const char *node_dir(const struct node *node)
{
    return node->dir;
}

int node_check_usable(const struct node *node, struct base_err *err)
{
    if (BASE_UNLIKELY(node_is_forked(node)))
        return base_err_set(err, BASE_E_CLOSED,
                            "%s was opened before this process was forked: open the database again",
                            node->dir);
    return BASE_OK;
}

int node_begin_request(const struct node_session *session, struct base_err *err)
{
    struct node *node = session->node;
    if (BASE_UNLIKELY(atomic_load_explicit(&node->must_reconnect, memory_order_acquire)))
        return node->lifecycle->reconnect(node, session, err);
    return node_check_usable(node, err);
}

int node_enable_writes(struct node *node, struct base_err *err)
{
    if (BASE_LIKELY(!atomic_load_explicit(&node->is_reader, memory_order_acquire)))
        return BASE_OK;
    return node->lifecycle->enable_writes(node, err);
}

int node_check_health(struct node *node, struct base_err *err)
{
    struct lsm_stats stats;
    if (node->coordinator_only)
        return BASE_OK;
    lsm_get_stats(node->store, &stats);
    if (stats.stopped)
        return base_err_set(err, BASE_E_STOPPED,
                            "the store stopped writing after a failed write; see the log");
    if (stats.refuses_writes)
        return base_err_set(
            err, BASE_E_NOSPACE,
            "the disk is full: writes are rejected until space is available; reads continue");
    return BASE_OK;
}

struct base_budget *node_get_statement_budget(struct node *node)
{
    return &node->statement_budget;
}

struct base_random *node_get_random(struct node *node)
{
    return node->random;
}

void node_listen_address(const struct node *node, char *address, size_t size)
{
    const char *host = node->settings.listen_address;
    bool v6 = strchr(host, ':') && host[0] != '[';
    snprintf(address, size, v6 ? "[%s]:%u" : "%s:%u", host, (unsigned)node->settings.storage_port);
}

bool node_is_standalone(const struct node *node)
{
    return !node->coordinator_only && !node->settings.is_cluster_member &&
           !atomic_load(&node->shared_state->is_cluster_member);
}
