/* Salvage of an SSTable that may be corrupt. Returns every readable data block and reports the key
 * ranges of the unreadable ones. Used to check files and to rewrite them (Cassandra: Verifier,
 * Scrubber). Not thread-safe. */
#ifndef LSM_SSTABLE_SALVAGE_H
#define LSM_SSTABLE_SALVAGE_H

#include "lsm/sstable/cursor.h"

/* Receives the keys of unreadable blocks. An error ends the walk. */
struct lsmi_loss_sink {
    int (*lost)(void *ctx, const struct model_key_range *keys, const struct base_err *cause,
                struct base_err *err);
    void *ctx;
};

/* An iterator over the data blocks in file order. It follows the index. Where the index is
 * unreadable, it scans the file for frames (stored blocks with a valid checksum). It bypasses the
 * block cache for data blocks. */
struct lsmi_walk {
    struct lsmi_loss_sink sink;
    /* Blocks outside the tokens [first, last] are skipped. Initially this is all tokens. If the
     * caller narrows the range before the first lsmi_walk_next(), the walk does not scan for
     * frames. */
    int64_t first, last;
    uint64_t offset;             /* the data before it has been returned or reported as lost */
    uint64_t losses;             /* the number of ranges reported */
    struct model_key_range lost; /* the range reported last */
    /* the error of the last unreadable data or index block; its code is 0 if there was none */
    struct base_err fault;
    /* Private: */
    struct lsmi_sst_cursor *cursor;
    uint32_t level; /* level of the current index block; above the root when finished */
    int64_t token;  /* no key at or after `offset` has a smaller token */
    struct base_buf pkey;
    uint8_t *chunk; /* bytes [chunk_at, chunk_at + chunk_len) of the file, for the frame search */
    uint64_t chunk_at;
    size_t chunk_len;
};
/* Starts a walk and takes a reference to `sst`. Fails with NOMEM. */
BASE_MUST int lsmi_walk_init(struct lsmi_walk *walk, struct lsm_sstable *sst,
                             struct lsmi_loss_sink sink, struct base_err *err);
void lsmi_walk_fini(struct lsmi_walk *walk); /* safe on a zeroed struct or after a failed init */
/* Returns the next readable block, pinned, or NULL at the end. Fails with NOMEM or with the sink's
 * error, never because of the file. */
BASE_MUST int lsmi_walk_next(struct lsmi_walk *walk, struct lsmi_block **out, struct base_err *err);

/* Opens a source (partition iterator) of all readable partitions and rows, in ascending order.
 * `walk` is borrowed until the source is closed.
 *
 * If a range tombstone reaches into a lost block, its true bound is unknown, and guessing could
 * delete live rows. It is therefore shortened to the rows known to be inside it. The keys that it
 * no longer covers have lost their deletion, so they too are reported to the walk's sink. */
BASE_MUST int lsmi_salvage_source_open(struct lsmi_walk *walk, struct model_source **out,
                                       struct base_err *err);

#endif
