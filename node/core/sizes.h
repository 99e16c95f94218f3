/* Size reports, which carry the estimates of a store to the processes that plan queries for it.
 * docs/formats/messages.md has their format. This header is a part of the features' interface
 * (node/README.md). All functions are thread-safe, and none does I/O. */
#ifndef NODE_CORE_SIZES_H
#define NODE_CORE_SIZES_H

#include "lsm/sizes.h"
#include "node/core/parts.h"

struct model_schema;
struct node_cluster;
struct repl;

enum { NODE_SIZE_RECORD_LEN = 24, NODE_SIZES_LEN_MAX = 8192 * NODE_SIZE_RECORD_LEN };

/* Appends the record of an index or, if `index` is NULL, of the table. An empty size, and one that
 * does not fit in the report or in memory, is left out. The numbers are those of lsm_size. */
void node_put_size(struct base_buf *report, const struct model_table *table,
                   const struct model_index *index, double items, double groups);

/* Decides whether a report includes an index or, if `index` is NULL, the table itself. */
struct node_size_filter {
    bool (*admits)(void *ctx, const struct model_schema *schema, const struct model_table *table,
                   const struct model_index *index);
    void *ctx;
};
/* Appends the records of the node's store, which the caller has entered (node_enter_store()).
 * `repl` is NULL for a standalone store. Otherwise the call must be on the event loop. A NULL
 * filter admits everything. */
void nodei_put_store_sizes(struct node *node, struct repl *repl,
                           const struct node_size_filter *filter, struct base_buf *report);
/* Appends a member's report. Call it on the event loop. */
void node_put_member_sizes(struct node_cluster *cluster, const struct node_size_filter *filter,
                           struct base_buf *report);

/* Replaces the node's report by a copy of `report`, which may be any bytes. */
void node_set_sizes(struct node *node, struct base_slice report);
/* Returns a size from the node's report, or zeros if it has no such record. */
struct lsm_size nodei_find_size(struct node *node, const struct model_table *table,
                                const struct model_index *index);

#endif
