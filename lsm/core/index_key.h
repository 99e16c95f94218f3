/* Keys of secondary index entries: the term followed by the row key. Memtables and SSTable index
 * components use the same encoding. */
#ifndef LSM_CORE_INDEX_KEY_H
#define LSM_CORE_INDEX_KEY_H

#include "base/bytes.h"

/* A component or a memtable's shard lists at most this many rows under the term of null. */
#define LSMI_INDEX_NULLS_MAX 1024u

/* Appends the key of a term. Fails with NOMEM. */
BASE_MUST int lsmi_index_put_term(struct base_slice term, struct base_buf *out);
/* Appends a row key, which identifies a row (pkey and ckey) or a whole partition (empty ckey). A
 * key that is too long for an SSTable is widened to its partition or, if necessary, to all
 * partitions with its token. */
BASE_MUST int lsmi_index_put_row_key(struct base_slice pkey, struct base_slice ckey,
                                     struct base_buf *out);
struct lsm_row_key {
    int64_t token;
    struct base_slice pkey; /* empty: all partitions with this token */
    struct base_slice ckey; /* empty: the whole partition */
};
/* Decodes a row key; *out borrows from `bytes`. Returns false if it is malformed. */
BASE_MUST bool lsm_index_get_row_key(struct base_slice bytes, struct lsm_row_key *out);
/* Copies a row key into `bytes`, whose contents it replaces; *out borrows from them. Fails with
 * NOMEM. */
BASE_MUST int lsmi_row_key_copy(const struct lsm_row_key *key, struct base_buf *bytes,
                                struct lsm_row_key *out);

#endif
