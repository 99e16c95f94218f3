/* The token ranges that a node has gained while it ships its commit log
 * (docs/design/backups.md#range-movements).
 *
 * A node gains a range when it begins to serve reads of it. An earlier backup of the node may have
 * stale rows there, and the commit log lacks the streamed ones. The two together still have the
 * node's rows in all other ranges.
 *
 * A list of gains is a sequence of entries of NODE_GAIN_SIZE bytes, oldest first
 * (docs/formats/backup.md). It may overstate the gains, but omits none. */
#ifndef NODE_CORE_GAINS_H
#define NODE_CORE_GAINS_H

#include "base/bytes.h"

struct cat_catalog;
struct nodei_ring_change;

#define NODE_GAINS_KEY "gains" /* the catalog's local entry that holds the list */
enum { NODE_GAIN_SIZE = 32, NODE_GAINS_MAX = 4096 };

/* Appends the node's list to `out`. Returns CORRUPT or an error of the catalog. Thread-safe. */
BASE_MUST int node_gains_load(struct cat_catalog *catalog, struct base_buf *out,
                              struct base_err *err);
/* Returns the part of a list that a backup of the metadata epoch `epoch` lacks. */
struct base_slice node_gains_since(struct base_slice gains, uint64_t epoch);
/* Returns whether the list has the range (after, *upto] of the keyspace. It first lowers *upto as
 * far as necessary for the result to hold for every token of the range. */
bool node_gains_contain(struct base_slice gains, struct base_slice keyspace, int64_t after,
                        int64_t *upto);

/* Appends the gains of a change to a list. Beyond NODE_GAINS_MAX entries, the oldest are replaced
 * by one that covers all tokens of all keyspaces. Returns NOMEM or LIMIT. */
BASE_MUST int nodei_gains_append(const struct nodei_ring_change *change, struct base_buf *gains);
/* If the store ships its log, durably records the gains of a change, or else stops the shipping.
 * The caller holds ddl_mutex, and records the change itself afterwards. */
BASE_MUST int nodei_gains_record(struct cat_catalog *catalog,
                                 const struct nodei_ring_change *change, struct base_err *err);

#endif
