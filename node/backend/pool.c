/* A connection pool. Idle connections are reused in LIFO order. */
#include "node/backend/backend.h"

enum { IDLE_MAX_DEFAULT = 32 };

struct node_pool_entry *node_pool_take(struct node_pool *pool,
                                       bool (*fits)(const struct node_pool_entry *connection,
                                                    const void *ctx),
                                       const void *ctx)
{
    pthread_mutex_lock(&pool->mutex);
    struct node_pool_entry **at = &pool->idle;
    while (*at && fits && !fits(*at, ctx))
        at = &(*at)->next;
    struct node_pool_entry *connection = *at;
    if (connection) {
        *at = connection->next;
        pool->idle_count--;
    }
    pthread_mutex_unlock(&pool->mutex);
    return connection;
}

bool node_pool_put(struct node_pool *pool, struct node_pool_entry *connection)
{
    pthread_mutex_lock(&pool->mutex);
    bool kept = pool->idle_count < (pool->idle_max ? pool->idle_max : IDLE_MAX_DEFAULT);
    if (kept) {
        connection->next = pool->idle;
        pool->idle = connection;
        pool->idle_count++;
    }
    pthread_mutex_unlock(&pool->mutex);
    return kept;
}
