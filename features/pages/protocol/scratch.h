/* A private, sparse file for a transaction's changed blocks or its rollback journal. The blocks
 * that are written first stay in memory, and the others go to a temporary file. Not thread-safe. */
#ifndef FEATURES_PAGES_PROTOCOL_SCRATCH_H
#define FEATURES_PAGES_PROTOCOL_SCRATCH_H

#include "base/container/hash_table.h"
#include "features/pages/protocol/protocol.h"

/* Set the first two members, and zero the others. */
struct pages_scratch {
    struct pages_host *host;
    unsigned memory_blocks;

    struct base_hash_table in_memory;
    struct base_file *file;  /* NULL until a block is spilled */
    struct base_buf spilled; /* a bitmap of the blocks in `file` */
};

/* Empties the file and frees all its resources. */
void pages_scratch_clear(struct pages_scratch *scratch);
/* Returns true if any byte of the block has been written. */
bool pages_scratch_has(const struct pages_scratch *scratch, uint32_t block);
/* Writes the numbers of the in_memory.count blocks that are in memory to `out`, in any order. */
void pages_scratch_list_in_memory(const struct pages_scratch *scratch, uint32_t *out);

/* Bytes that have not been written read as zeros. These return NOMEM or an error of the file. */
BASE_MUST int pages_scratch_read(const struct pages_scratch *scratch, uint64_t offset, void *out,
                                 size_t len, struct base_err *err);
BASE_MUST int pages_scratch_write(struct pages_scratch *scratch, uint64_t offset, const void *data,
                                  size_t len, struct base_err *err);

/* Returns how many of the `len` bytes at `offset` lie in the first block. */
static inline size_t pagesi_clip_to_block(uint64_t offset, uint64_t len)
{
    const size_t rest = PAGES_BLOCK_SIZE - offset % PAGES_BLOCK_SIZE;
    return len < rest ? (size_t)len : rest;
}

static inline bool pagesi_test_bit(const uint8_t *bitmap, uint32_t n)
{
    return bitmap[n / 8] >> n % 8 & 1;
}

static inline void pagesi_set_bit(uint8_t *bitmap, uint32_t n)
{
    bitmap[n / 8] |= (uint8_t)(1u << n % 8);
}

#endif
