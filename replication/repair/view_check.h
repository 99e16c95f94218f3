/* The step of a repair that checks materialized views against their base tables (decision 52). All
 * functions run on the event loop. */
#ifndef REPLICATION_REPAIR_VIEW_CHECK_H
#define REPLICATION_REPAIR_VIEW_CHECK_H

#include "replication/core/core.h"

struct repli_view_check;

struct repli_view_check_request {
    struct repl_repair *repair; /* selects the tables and the mode; `repaired` is increased */
    struct base_slice keyspace;
    int64_t after, upto;  /* the views' tokens (after, upto] */
    int64_t unrepaired_s; /* if not 0, reads only the data not repaired since this time */
    unsigned tries_max;   /* maximum attempts for each page */
    /* Called once, from a later event. `text` describes a failure. It may close the check. */
    void (*done)(void *ctx, int rc, const char *text);
    void *ctx;
};

/* Returns whether the check applies to `table`: it is a view, and the repair includes it or its
 * base table. */
bool repli_view_check_includes(const struct repl_repair *repair, const struct model_table *table);

/* Starts a check. The request is copied, and what it points to must stay valid until the check is
 * closed. Returns NULL if memory runs out. */
struct repli_view_check *repli_view_check_start(struct repl *repl,
                                                const struct repli_view_check_request *request);

/* Frees a check, and cancels it if it is still running. `check` may be NULL. */
void repli_view_check_close(struct repli_view_check *check);

#endif
