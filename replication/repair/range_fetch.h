/* The step of a rebuild (rebuild.h) that copies one token range from another replica into the local
 * store. All functions run on the event loop. */
#ifndef REPLICATION_REPAIR_RANGE_FETCH_H
#define REPLICATION_REPAIR_RANGE_FETCH_H

#include "replication/core/core.h"

struct repli_range_fetch;

struct repli_range_fetch_request {
    struct repl_repair *rebuild; /* selects tables and sources; `bytes_compared` is increased */
    struct base_slice keyspace;
    int64_t after, upto; /* the tokens (after, upto], within one range of the placement */
    /* Called once, from a later event. On success the rows are durable; otherwise `text` describes
     * the failure. It must not close the fetch. */
    void (*done)(void *ctx, int rc, const char *text);
    void *ctx;
};

/* Starts a fetch. The request is copied, and what it points to must stay valid until the fetch is
 * closed. Returns NULL if memory runs out. */
struct repli_range_fetch *repli_range_fetch_start(struct repl *repl,
                                                  const struct repli_range_fetch_request *request);

/* Frees a fetch, and cancels it if it is still running. `fetch` may be NULL. */
void repli_range_fetch_close(struct repli_range_fetch *fetch);

#endif
