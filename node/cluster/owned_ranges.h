/* Token ownership of the local store: which rows it must keep and which tombstones it may purge. */
#ifndef NODE_CLUSTER_OWNED_RANGES_H
#define NODE_CLUSTER_OWNED_RANGES_H

struct model_change;
struct model_schema;
struct base_uuid;
struct lsm_store;
struct ring_state;

/* Passes the node's owned ranges and the repair state to every table, so that the store can drop
 * rows that now belong to other nodes. Call for each new metadata snapshot, with the change that
 * has led to it or NULL. Does nothing if the node is not a member. */
void nodei_update_owned_ranges(struct lsm_store *store, const struct base_uuid *host_id,
                               const struct model_schema *schema, struct ring_state *ring,
                               const struct model_change *change);

#endif
