/* A connection to a replicated database in a real process. It joins the protocol to a cluster's
 * store, the process's cache, and a thread for each background task. A thread starts when its
 * task first has work. One thread at a time may use a client. */
#ifndef FEATURES_PAGES_CLIENT_H
#define FEATURES_PAGES_CLIENT_H

#include <stdatomic.h>

#include "features/pages/protocol/protocol.h"
#include "features/pages/store.h"

#define PAGES_CACHE_BYTES_DEFAULT ((size_t)128 << 20)

/* What the application provides. These are called only on the thread that uses the client. */
struct pages_callbacks {
    bool (*is_interrupted)(void *ctx); /* is polled at most every 20 ms */
    int (*open_temporary)(struct base_file **out, struct base_err *err); /* as in pages_host_ops */
    void *ctx;
};

struct pages_client;

/* Creates a client, which holds a reference to the node. Fails like pages_store_open(). */
BASE_MUST int pages_client_open(const struct pages_store_config *config,
                                struct pages_callbacks callbacks, struct pages_client **out,
                                struct base_err *err);
/* Rolls back, leaves the queue of writers, and joins the threads. `client` may be NULL. */
void pages_client_close(struct pages_client *client);

/* Returns the protocol's connection. Call this for each use, so that it can notice a fork(). */
struct pages_connection *pages_client_get_connection(struct pages_client *client);
struct pages_host *pages_client_get_host(struct pages_client *client);

/* Copies the untrusted name of a client or leader with only printable ASCII. Returns `out`. */
const char *pages_sanitize_name(const char *name, char out[MODEL_DB_NAME_SIZE]);

/* Calls `reader` with a temporary connection of a member to the database of `keyspace`, and returns
 * its result. The connection has the node's own rights, takes no lease, and must not be locked. Its
 * calls block, and return INTERRUPTED if a request fails, after 30 seconds, or soon after another
 * thread has set *is_cancelled. */
typedef int pages_reader_fn(struct pages_connection *db, void *ctx, struct base_err *err);
BASE_MUST int pages_read_on_member(struct node *node, const char *keyspace,
                                   const atomic_bool *is_cancelled, pages_reader_fn *reader,
                                   void *ctx, struct base_err *err);
/* Runs pages_measure_history() through pages_read_on_member(). */
BASE_MUST int pages_measure_on_member(struct node *node, const char *keyspace,
                                      atomic_bool *is_cancelled, uint64_t *bytes);

/* Returns the cache that all clients of the process share, or NULL if it could not be allocated. */
struct pages_cache *pages_get_process_cache(void);

#endif
