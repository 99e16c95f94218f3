/* A sparse file that spills from memory to disk (scratch.h). A spilled block lies at its own
 * offset, so the index takes only 32 KiB for each GiB. */
#include "features/pages/protocol/scratch.h"

struct block {
    struct base_hash_entry by_number;
    uint8_t data[PAGES_BLOCK_SIZE];
};

static struct block *find_block(const struct pages_scratch *scratch, uint64_t number)
{
    return base_hash_get_item(base_hash_find(&scratch->in_memory, number),
                              offsetof(struct block, by_number));
}

void pages_scratch_clear(struct pages_scratch *scratch)
{
    BASE_HASH_FOREACH (struct block, block, &scratch->in_memory, by_number)
        free(block);
    base_hash_fini(&scratch->in_memory);

    if (scratch->file) {
        scratch->file->ops->close(scratch->file);
        scratch->file = NULL;
        base_buf_fini(&scratch->spilled);
    }
}

bool pages_scratch_has(const struct pages_scratch *scratch, uint32_t block)
{
    return find_block(scratch, block) ||
           (block / 8 < scratch->spilled.len && pagesi_test_bit(scratch->spilled.data, block));
}

void pages_scratch_list_in_memory(const struct pages_scratch *scratch, uint32_t *out)
{
    BASE_HASH_FOREACH (struct block, block, &scratch->in_memory, by_number)
        *out++ = (uint32_t)block->by_number.hash;
}

int pages_scratch_read(const struct pages_scratch *scratch, uint64_t offset, void *out, size_t len,
                       struct base_err *err)
{
    for (uint8_t *to = out; len > 0;) {
        const struct block *block = find_block(scratch, offset / PAGES_BLOCK_SIZE);
        const size_t part = pagesi_clip_to_block(offset, len);
        size_t got = block ? part : 0;

        if (block)
            memcpy(to, block->data + offset % PAGES_BLOCK_SIZE, part);
        else if (scratch->file)
            BASE_TRY(scratch->file->ops->read(scratch->file, offset, to, part, &got, err));
        memset(to + got, 0, part - got);

        to += part;
        offset += part;
        len -= part;
    }
    return BASE_OK;
}

/* Writes a part of one block to the temporary file. */
static int spill(struct pages_scratch *scratch, uint64_t offset, const void *data, size_t len,
                 struct base_err *err)
{
    const uint32_t number = (uint32_t)(offset / PAGES_BLOCK_SIZE);
    if (!scratch->file) {
        base_buf_init(&scratch->spilled, UINT32_MAX / 8);
        BASE_TRY(scratch->host->ops->open_temporary(scratch->host, &scratch->file, err));
    }

    while (scratch->spilled.len <= number / 8)
        if (base_buf_put_le64(&scratch->spilled, 0) != BASE_OK)
            return base_err_no_memory(err, NULL);

    BASE_TRY(scratch->file->ops->write(scratch->file, offset, data, len, err));
    pagesi_set_bit(scratch->spilled.data, number);
    return BASE_OK;
}

int pages_scratch_write(struct pages_scratch *scratch, uint64_t offset, const void *data,
                        size_t len, struct base_err *err)
{
    for (const uint8_t *from = data; len > 0;) {
        struct block *block = find_block(scratch, offset / PAGES_BLOCK_SIZE);
        const size_t part = pagesi_clip_to_block(offset, len);
        if (!block && scratch->in_memory.count < scratch->memory_blocks) {
            if (!(block = calloc(1, sizeof *block)))
                return base_err_no_memory(err, NULL);
            base_hash_insert(&scratch->in_memory, &block->by_number, offset / PAGES_BLOCK_SIZE);
        }

        if (block)
            memcpy(block->data + offset % PAGES_BLOCK_SIZE, from, part);
        else
            BASE_TRY(spill(scratch, offset, from, part, err));

        from += part;
        offset += part;
        len -= part;
    }
    return BASE_OK;
}
