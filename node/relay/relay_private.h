/* Declarations that the files of node/relay/ share. */
#ifndef NODE_RELAY_RELAY_PRIVATE_H
#define NODE_RELAY_RELAY_PRIVATE_H

#include "base/arena.h"
#include "cql/auth/requirements.h"
#include "model/page/command.h"
#include "node/backend/relay.h"
#include "node/relay/relay.h"

/* A request. The functions that prepare it consume `in`, and set `executor` and `state`. */
struct nodei_relayed {
    struct cql_prepared prepared;
    struct cql_executor executor;
    struct node_relay_context context;
    struct base_arena *arena;
    struct base_reader in; /* the body */
    uint64_t epoch;        /* the client's */
    void *state;
    struct base_err *err; /* valid only during the preparation */
};
static inline struct nodei_relayed *nodei_relayed_of(const struct cql_exec *exec)
{
    return (struct nodei_relayed *)(uintptr_t)exec->prepared;
}

/* Sets r->state to `size` zeroed bytes and returns it. Sets r->err and returns NULL on failure. */
void *nodei_relay_new_state(struct nodei_relayed *r, size_t size);
/* Returns CORRUPT with a message. */
int nodei_relay_reject(struct base_err *err);
/* Looks up a table for r->err. Returns STALE if it does not exist. */
BASE_MUST int nodei_relay_find_table(struct nodei_relayed *r, struct base_uuid id,
                                     const struct model_table **out);
/* Adds `access` to those that are authorized before the request executes, and audited after it.
 * access.pkey must be empty; the executor authorizes each partition. Returns NOMEM on failure. */
BASE_MUST int nodei_relay_require(struct nodei_relayed *r, struct cql_access access);

BASE_MUST int nodei_relay_prepare_reads(struct nodei_relayed *r);       /* reads.c */
BASE_MUST int nodei_relay_prepare_write(struct nodei_relayed *r);       /* writes.c */
BASE_MUST int nodei_relay_prepare_transaction(struct nodei_relayed *r); /* writes.c */
BASE_MUST int nodei_relay_prepare_leader_call(struct nodei_relayed *r); /* leader.c */

/* What a role may read (visible.c). */

/* Validates a decoded command for `table`, requires the permissions for it, and leaves in
 * command->cmd only what a client may choose. */
BASE_MUST int nodei_relay_admit_read(struct nodei_relayed *r, const struct model_table *table,
                                     struct model_command *command);
/* Returns the time nearest to `wanted_s` at which the client may read. */
int64_t nodei_relay_clamp_time(const struct cql_exec *exec, int64_t wanted_s);

/* A source of the live rows of another, without the cells that the client may not see. */
struct nodei_visible {
    struct model_source source, *live;
    const struct model_table *owner; /* defines the columns and their masks */
    bool is_masked;                  /* the client lacks UNMASK, and the table has masks */
    struct base_buf static_row, row;
};
/* Initializes *v for the rows of `table`. It has no resources until it is used. */
void nodei_visible_init(struct nodei_visible *v, const struct cql_exec *exec,
                        const struct model_table *table);
/* Returns the visible part of `live`, which has no tombstones. Closing the result closes `live`,
 * and frees the resources of *v. */
struct model_source *nodei_visible_open(struct nodei_visible *v, struct model_source *live);
/* Appends the visible part of one live row, which may be nothing. Returns CORRUPT, NOMEM or
 * LIMIT. */
BASE_MUST int nodei_visible_put_row(const struct nodei_visible *v, struct base_slice row,
                                    struct base_buf *out);

#endif
