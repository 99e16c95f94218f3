/* The stored format of a replicated database (docs/formats/database.md).
 *
 * Every struct here except pagesi_patch consists of words and names, and is stored as it lies in
 * the memory of a little-endian machine. Changing one changes the format, which the dashboard
 * decodes too (server/dashboard/page/databases.js). */
#ifndef FEATURES_PAGES_PROTOCOL_FORMAT_H
#define FEATURES_PAGES_PROTOCOL_FORMAT_H

#include "features/pages/protocol/protocol.h"

enum {
    PAGESI_SKIP_LEVELS = 16,

    /* The limits of the log. A commit that would exceed one is a checkpoint. */
    PAGESI_LOG_BYTES_MAX = 2 << 20,
    PAGESI_LOG_PATCHES_MAX = 16384,
    PAGESI_LOG_BLOCKS_MAX = 2048,
};

/* Objects. */

/* The first four kinds are the levels of the map. A node is an array of struct model_db_ref. The
 * root has up to 4,096 of them, and the other nodes have up to PAGESI_FANOUT. */
enum pagesi_kind {
    PAGESI_BLOCK,
    PAGESI_LEAF,
    PAGESI_BRANCH,
    PAGESI_ROOT,
    PAGESI_COMMIT,
    PAGESI_CHECKPOINT,
    PAGESI_GARBAGE, /* references: first the next part of the list, and then the replaced objects */
    PAGESI_ARCHIVE, /* the commits of a former log, each after its length as a varint */
};
enum { PAGESI_FANOUT = 256 };

/* Returns the position of an object, which seeds its checksum together with the database's ID.
 * `index` counts the objects on a level of the map, and is 0 for the other kinds. */
static inline uint64_t pagesi_position(unsigned kind, uint32_t index)
{
    return (uint64_t)kind << 32 | index;
}

/* Returns the number of blocks that an object on a level of the map covers. */
static inline uint32_t pagesi_get_span(unsigned level)
{
    return level == PAGESI_ROOT ? (uint32_t)(PAGES_SIZE_MAX / PAGES_BLOCK_SIZE) : 1u << 8 * level;
}

static inline uint32_t pagesi_count_blocks(uint64_t size)
{
    return (uint32_t)((size + PAGES_BLOCK_SIZE - 1) / PAGES_BLOCK_SIZE);
}

/* The times of commits increase within an era. A commit that finds the servers' clock set back
 * begins a new one. It is a checkpoint whose number is raised to a multiple of this, so that no
 * link leads past it, and its `previous_seen_ms` is the time at which the previous era ended. */
#define PAGESI_ERA_NUMBERS (UINT64_C(1) << 2 * (PAGESI_SKIP_LEVELS - 1))

/* The record of a checkpoint. Its checksum is the ID of that commit. It shares the last chunk of
 * the upload with the list of garbage. */
struct pagesi_checkpoint {
    uint64_t sequence, nonce, size;
    struct pages_stamp stamp;
    uint64_t number;           /* counts the checkpoints from 1 */
    uint64_t first_chunk;      /* of its upload */
    uint64_t previous_seen_ms; /* a time of the servers after the previous checkpoint */
    struct model_db_ref root, garbage, archive;
    /* Element i is the latest earlier checkpoint whose number is a multiple of 4^i. */
    struct model_db_link earlier[PAGESI_SKIP_LEVELS];
    uint64_t commit_ids[]; /* of the commits between earlier[0] and this one */
};

/* The header of a commit in the log. Its patches follow, by ascending block. The checksum of the
 * whole is the commit's ID. */
struct pagesi_commit {
    uint64_t sequence, nonce, size;
    struct pages_stamp stamp;
    uint64_t parent_id;
};

/* The change that a commit makes to one block. */
struct pagesi_patch {
    uint32_t block;
    bool is_whole;     /* it applies to zeros instead of the previous version */
    uint16_t previous; /* in a snapshot, 1 + the index of the block's previous patch, or 0 */
    uint64_t checksum; /* of the result */
    struct base_slice runs;
};

/* Adds the patch that turns the block `before` into `after`, unless they are equal. `before` is
 * NULL for a whole patch. The caller ends the series of adds. */
void pagesi_patch_encode(struct base_buf *out, uint32_t block, const uint8_t *before,
                         const uint8_t *after, uint64_t checksum);
/* These return false if the patch is malformed. out->runs borrows from the reader's input. */
bool pagesi_patch_decode(struct base_reader *in, struct pagesi_patch *out);
bool pagesi_patch_apply(const struct pagesi_patch *patch, uint8_t block[PAGES_BLOCK_SIZE]);

/* Returns the record in the aligned bytes, or NULL unless it is a valid one for `link`. */
const struct pagesi_checkpoint *pagesi_checkpoint_decode(const void *data, size_t len,
                                                         struct model_db_link link);

#endif
