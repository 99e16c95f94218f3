/* The index of a transaction's own writes. It has the terms (model/row/index_terms.h) of every
 * version of a row that the transaction has written, for the tables in which it has made an index
 * lookup. Like the store's indexes, it may return false positives, but misses no row.
 *
 * All functions run on the session's thread. */
#ifndef NODE_BUFFER_WRITTEN_INDEX_H
#define NODE_BUFFER_WRITTEN_INDEX_H

#include "model/row/index_terms.h"
#include "model/row/rank.h"

struct node_session;

/* The term of a version that may leave the column null. It precedes all others. */
#define NODEI_NULL_TERM base_slice((const uint8_t[]){MODEL_RANK_NULL}, 1)

/* Indexes the transaction's writes to a table that has indexes, unless that has been done. *out
 * numbers those indexes, and is valid until the transaction's writes change. Returns NOMEM, or the
 * error of a temporary file. */
BASE_MUST int nodei_written_index_open(struct node_session *session,
                                       const struct model_table *table,
                                       const struct model_indexer **out, struct base_err *err);
/* Must be called with the mutations that the transaction has just accepted. After a failure the
 * index is discarded, to be built again when it is needed. */
void nodei_written_index_add(struct node_session *session, struct base_slice mutations);
/* Frees the index. Must be called when the transaction ends, and when it discards spilled writes,
 * which may uncover versions that the index lacks. */
void nodei_written_index_discard(struct node_session *session);

/* A walk through the entries in one range of terms. They are ordered by term, and then by key. */
struct nodei_written_walk {
    size_t index;                  /* as the indexer numbers it */
    struct model_term_range range; /* includes the term of null only if that is `lo` */
    struct base_slice start_pkey;  /* for a range of one term, the first to visit; or empty */
    bool is_descending;
    /* Receives an entry, whose bytes are valid during the call. `key` is a pkey followed by a ckey,
     * or only a pkey if the entry stands for the whole partition. Clearing *goes_on, or an error,
     * ends the walk. */
    int (*visit)(void *ctx, struct base_slice term, struct base_slice key, bool *goes_on);
    void *ctx;
};
/* Executes a walk in a table for which nodei_written_index_open() has just succeeded. Fails like
 * that function, or with the error of `visit`. */
BASE_MUST int nodei_written_index_walk(struct node_session *session, struct base_uuid table_id,
                                       const struct nodei_written_walk *walk, struct base_err *err);

#endif
