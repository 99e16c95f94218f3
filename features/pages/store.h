/* The store port of the replicated database (features/pages/protocol/ports.h) on a real cluster,
 * over http:// or cassandra://. */
#ifndef FEATURES_PAGES_STORE_H
#define FEATURES_PAGES_STORE_H

#include "features/pages/protocol/ports.h"

struct base_arena;
struct model_table;
struct node;

struct pages_store_config {
    struct node *node; /* a client of a cluster, which was opened with a URL, or a member */
    char keyspace[64];
    /* The user accepts servers whose commit log is not known to be synced
     * (durability=unchecked). */
    bool skips_durability_check;
    bool declines_leases; /* leases=off */

    /* If not NULL, the stores of a connection share here which replica they ask for the leader. A
     * renewal of the turn then does not wait for a node that the writer has already given up. */
    _Atomic unsigned *shared_leader;
};

/* Creates a store with a session of its own, which holds a reference to the node unless that is a
 * member. Sends no request. Returns NOMEM, or INVALID if the keyspace's name is not valid. */
BASE_MUST int pages_store_open(const struct pages_store_config *config, struct pages_store **out,
                               struct base_err *err);
/* `store` may be NULL. */
void pages_store_close(struct pages_store *store);

/* These serve a store on another source of rows. A row of the head is treated as an object of chunk
 * 0 whose checksum is its slot. */

/* Returns a command in `arena` that reads rows of the partition of refs[0]: those listed, or with
 * `is_range` all from the first to the last, or all if `count` is 0. Returns NULL if memory is
 * exhausted. */
struct model_read *pages_build_read(const struct model_table *table,
                                    const struct model_db_ref *refs, size_t count, bool is_range,
                                    struct base_arena *arena);
/* Passes an encoded row to sink->on_object. Returns CORRUPT if it is malformed. */
BASE_MUST int pages_deliver_row(const struct model_table *table, uint64_t chunk,
                                struct base_slice ckey, struct base_slice bytes,
                                const struct pages_fetch *sink, struct base_err *err);
/* Passes a row to the struct pages_head_read at `ctx` if that selects it. */
void pages_deliver_slot(void *ctx, const struct pages_object *row);

#endif
