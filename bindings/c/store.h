/* What the functions of the C API share: a session for each operation, table names and errors. */
#ifndef BINDINGS_C_STORE_H
#define BINDINGS_C_STORE_H

#include "bindings/c/ringlet.h"
#include "model/schema/schema.h"
#include "model/schema/table.h"
#include "node/client.h"

/* One scan, import or feed. It keeps its store open, and must not move in memory. */
struct capi_operation {
    struct ringlet_store *store;
    struct node *node;
    struct node_session *session; /* its own; polls for interrupts and enforces read_only */
    int consistency;
    const char *keyspace;     /* the option of that name, or "" */
    unsigned interrupt_count; /* the store's count when the operation began */
    pid_t pid;
};

/* Begins an operation, and brings the node's schema up to date. After a failure *op is zeroed. */
BASE_MUST int capi_begin(struct ringlet_store *store, struct capi_operation *op,
                         struct base_err *err);
/* Frees the session, which rolls back its transaction. It does nothing if *op is zeroed. */
void capi_end(struct capi_operation *op);
/* Returns INTERRUPTED, or CLOSED in a forked child. It makes a system call, so call it once for
 * each batch or for every few thousand rows examined. */
BASE_MUST int capi_check(const struct capi_operation *op, struct base_err *err);
/* Returns true in a forked child, which must abandon the session's reads instead of freeing them.
 * It still calls capi_end(). */
bool capi_is_inherited(const struct capi_operation *op);

/* Finds the table that the user calls `text` in `schema`, and sets *name, which readers omit.
 * Returns NOTFOUND if there is none; *name is then the name under which to create it. Returns
 * INVALID if the text cannot name a table. */
BASE_MUST int capi_find_table(const struct capi_operation *op, const struct model_schema *schema,
                              const char *text, const struct model_table **table,
                              struct model_table_name *name, struct base_err *err);

/* Returns the errno value for `rc`, or 0 for BASE_OK, and copies the message to `error`, which may
 * be NULL. */
int capi_report(int rc, const struct base_err *err, struct ringlet_error *error);

#endif
