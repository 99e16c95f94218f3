/* A thread-safe connection pool. A thread has exclusive use of a connection for one request and
 * then returns it. The pool is used for connections to the process that owns the data directory
 * (node/ipc/) and to a cluster over the native protocol (cassandra/). */
#ifndef NODE_CORE_POOL_H
#define NODE_CORE_POOL_H

#include <pthread.h>
#include <stdbool.h>

struct nodei_pool_entry {          /* embedded in a connection */
    struct nodei_pool_entry *next; /* link in the idle list */
};
struct nodei_pool {
    pthread_mutex_t mutex; /* held briefly; may also protect data of the pool's user */
    struct nodei_pool_entry *idle;
    unsigned idle_count, idle_max; /* an idle_max of 0 means 32 */
};

/* Takes an idle connection for which `fits` returns true, or any idle one if `fits` is NULL.
 * Returns NULL if there is none. */
struct nodei_pool_entry *nodei_pool_take(struct nodei_pool *pool,
                                         bool (*fits)(const struct nodei_pool_entry *connection,
                                                      const void *ctx),
                                         const void *ctx);
/* Returns a connection to the idle list. If that list is full, the result is false and the caller
 * must close the connection. */
bool nodei_pool_put(struct nodei_pool *pool, struct nodei_pool_entry *connection);

#endif
