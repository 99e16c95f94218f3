/* The stored format of a replicated database (docs/formats/database.md).
 *
 * Every struct here except dbi_patch consists of words and names, and is stored as it lies in the
 * memory of a little-endian machine. Changing one changes the format, which the dashboard
 * decodes too (server/dashboard/page/databases.js). */
#ifndef FEATURES_PAGES_PROTOCOL_FORMAT_H
#define FEATURES_PAGES_PROTOCOL_FORMAT_H

#include "features/pages/protocol/protocol.h"

enum {
    DBI_SKIP_LEVELS = 16,

    /* The limits of the log. A commit that would exceed one is a checkpoint. */
    DBI_LOG_BYTES_MAX = 2 << 20,
    DBI_LOG_PATCHES_MAX = 16384,
    DBI_LOG_BLOCKS_MAX = 2048,
};

/* Objects. */

/* The first four kinds are the levels of the map. A node is an array of struct db_ref. The root has
 * up to 4,096 of them, and the other nodes have up to DBI_FANOUT. */
enum dbi_kind {
    DBI_BLOCK,
    DBI_LEAF,
    DBI_BRANCH,
    DBI_ROOT,
    DBI_COMMIT,
    DBI_CHECKPOINT,
    DBI_GARBAGE, /* references: first the next part of the list, and then the replaced objects */
    DBI_ARCHIVE, /* the commits of a former log, each after its length as a varint */
};
enum { DBI_FANOUT = 256 };

/* Returns the position of an object, which seeds its checksum together with the database's ID.
 * `index` counts the objects on a level of the map, and is 0 for the other kinds. */
static inline uint64_t dbi_position(unsigned kind, uint32_t index)
{
    return (uint64_t)kind << 32 | index;
}

/* Returns the number of blocks that an object on a level of the map covers. */
static inline uint32_t dbi_get_span(unsigned level)
{
    return level == DBI_ROOT ? (uint32_t)(DB_SIZE_MAX / DB_BLOCK_SIZE) : 1u << 8 * level;
}

static inline uint32_t dbi_count_blocks(uint64_t size)
{
    return (uint32_t)((size + DB_BLOCK_SIZE - 1) / DB_BLOCK_SIZE);
}

/* The times of commits increase within an era. A commit that finds the servers' clock set back
 * begins a new one. It is a checkpoint whose number is raised to a multiple of this, so that no
 * link leads past it, and its `previous_seen_ms` is the time at which the previous era ended. */
#define DBI_ERA_NUMBERS (UINT64_C(1) << 2 * (DBI_SKIP_LEVELS - 1))

/* The record of a checkpoint. Its checksum is the ID of that commit. It shares the last chunk of
 * the upload with the list of garbage. */
struct dbi_checkpoint {
    uint64_t sequence, nonce, size;
    struct db_stamp stamp;
    uint64_t number;           /* counts the checkpoints from 1 */
    uint64_t first_chunk;      /* of its upload */
    uint64_t previous_seen_ms; /* a time of the servers after the previous checkpoint */
    struct db_ref root, garbage, archive;
    /* Element i is the latest earlier checkpoint whose number is a multiple of 4^i. */
    struct dbi_link earlier[DBI_SKIP_LEVELS];
    uint64_t commit_ids[]; /* of the commits between earlier[0] and this one */
};

/* The header of a commit in the log. Its patches follow, by ascending block. The checksum of the
 * whole is the commit's ID. */
struct dbi_commit {
    uint64_t sequence, nonce, size;
    struct db_stamp stamp;
    uint64_t parent_id;
};

/* The change that a commit makes to one block. */
struct dbi_patch {
    uint32_t block;
    bool is_whole;     /* it applies to zeros instead of the previous version */
    uint16_t previous; /* in a snapshot, 1 + the index of the block's previous patch, or 0 */
    uint64_t checksum; /* of the result */
    struct base_slice runs;
};

/* Adds the patch that turns the block `before` into `after`, unless they are equal. `before` is
 * NULL for a whole patch. The caller ends the series of adds. */
void dbi_patch_encode(struct base_buf *out, uint32_t block, const uint8_t *before,
                      const uint8_t *after, uint64_t checksum);
/* These return false if the patch is malformed. out->runs borrows from the reader's input. */
bool dbi_patch_decode(struct base_reader *in, struct dbi_patch *out);
bool dbi_patch_apply(const struct dbi_patch *patch, uint8_t block[DB_BLOCK_SIZE]);

/* Returns the record in the aligned bytes, or NULL unless it is a valid one for `link`. */
const struct dbi_checkpoint *dbi_checkpoint_decode(const void *data, size_t len,
                                                   struct dbi_link link);

#endif
