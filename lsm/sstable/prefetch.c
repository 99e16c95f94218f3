/* Parallel prefetching of blocks, and the detection of a slow disk (prefetch.h). */
#include "lsm/sstable/prefetch.h"

#include "base/clock.h"
#include "base/executor.h"
#include "lsm/sstable/block.h"
#include "lsm/sstable/format.h"
#include "lsm/sstable/outline.h"

enum {
    CACHED_READ_NS = 25000, /* a hit in the page cache takes less, plus 1 ns for each byte */
    /* One read counts for at most this long, so that a preempted thread does not make the disk
     * slow. It is slow when the excess reaches twice as much. */
    READ_NS_MAX = 1000000,
    SLOW_PERIOD_NS = 1000000000,
    FRAME_LEN_MAX = 128 << 10, /* a batch of larger blocks could evict itself from the cache */
};

/* Concurrent updates of the disk's state may overwrite each other, which only loses a sample. */

bool lsmi_disk_is_slow(struct lsmi_disk *disk)
{
    if (disk->slow_until_ns && base_clock_mono(disk->clock).ns > disk->slow_until_ns)
        disk->slow_until_ns = 0;
    return disk->slow_until_ns != 0;
}

int lsmi_sst_read_timed(struct lsm_sstable *sst, const char *section, uint64_t offset, void *buf,
                        size_t len, struct base_err *err)
{
    struct lsmi_disk *disk = sst->cache ? lsmi_cache_get_disk(sst->cache) : NULL;
    if (!disk || !disk->clock)
        return lsmi_sst_read(sst, section, offset, buf, len, err);

    const uint64_t began_ns = base_clock_mono(disk->clock).ns;
    BASE_TRY(lsmi_sst_read(sst, section, offset, buf, len, err));
    const int64_t own_ns =
        (int64_t)(base_clock_mono(disk->clock).ns - began_ns) - CACHED_READ_NS - (int64_t)len;

    const int64_t sum_ns = disk->excess_ns + (own_ns < READ_NS_MAX ? own_ns : READ_NS_MAX);
    if (sum_ns >= 2 * READ_NS_MAX)
        disk->slow_until_ns = began_ns + (uint64_t)own_ns + SLOW_PERIOD_NS;
    if (sum_ns > 0 || disk->excess_ns)
        disk->excess_ns = sum_ns > 0 ? sum_ns % (2 * READ_NS_MAX) : 0;
    return BASE_OK;
}

/* Returns a pinned block from the file, or NULL if it is unreadable. */
static struct lsmi_block *load_block(struct lsm_sstable *sst, uint32_t level, uint64_t offset,
                                     uint32_t len)
{
    struct lsmi_block *block = NULL;
    uint8_t *frame = malloc(len);
    if (frame && lsmi_sst_read_timed(sst, "block", offset, frame, len, NULL) == BASE_OK)
        (void)!lsmi_sst_decode_block(sst, level, offset, base_slice(frame, len), NULL, &block,
                                     NULL);
    free(frame);
    return block;
}

size_t lsmi_sst_warm_block(struct lsm_sstable *sst, uint64_t offset, uint32_t frame_len)
{
    enum { WARM_FRAME_MAX = 1 << 20 };
    const uint64_t upto = sst->footer.index_offset;
    if (!sst->cache || lsmi_sst_get_cache_part(sst, 0) != LSMI_PART_COUNTER || offset > upto ||
        frame_len > upto - offset || frame_len == 0 || frame_len > WARM_FRAME_MAX)
        return 0;

    struct lsmi_block *block = load_block(sst, 0, offset, frame_len);
    if (block)
        lsmi_cache_offer(sst->cache, LSMI_PART_COUNTER, block, LSMI_ADMIT_IF_FREE);
    lsmi_block_unpin(block);
    return frame_len;
}

bool lsmi_sst_descend(const struct lsmi_sst_target *t, bool may_load)
{
    struct lsm_sstable *sst = t->sst;
    if (!sst->cache || !sst->root->keys.count || (t->pkey_len && !may_load && !sst->filter))
        return false;
    if (t->pkey_len && !lsmi_sst_may_contain(sst, base_slice(t->key.data, t->pkey_len)))
        return true;

    struct lsmi_block *block = sst->root, *held = NULL;
    for (uint32_t level = sst->footer.levels; block && level-- > 0;) {
        const uint32_t at = lsmi_index_find(block, t->key);
        if (t->cmd && lsmi_outline_suffices(lsmi_index_outline(block, at),
                                            lsmi_outline_get_needed_columns(t->cmd)))
            break;

        uint64_t offset;
        uint32_t len;
        lsmi_index_child(block, at, &offset, &len);
        lsmi_block_unpin(held);

        struct lsmi_cache *cache = lsmi_sst_get_cache(sst, level);
        held = cache ? lsmi_cache_peek(cache, sst->file_no, offset) : NULL;
        if (!held && may_load && len <= FRAME_LEN_MAX &&
            (held = load_block(sst, level, offset, len)) && cache)
            lsmi_cache_offer(cache, lsmi_sst_get_cache_part(sst, level), held,
                             LSMI_ADMIT_FIRST_OFFER);
        block = held && held->level == level ? held : NULL;
    }

    lsmi_block_unpin(held);
    return block != NULL;
}

void lsmi_prefetch_add(struct lsmi_prefetch *batch, struct lsmi_sst_target target)
{
    if (!target.sst->cache || lsmi_sst_descend(&target, false))
        return;

    lsmi_sst_acquire(target.sst);
    batch->targets[batch->count++] = target;
    if (batch->count == LSMI_PREFETCH_MAX)
        lsmi_prefetch_run(batch);
}

static void load_target(void *ctx, size_t i)
{
    lsmi_sst_descend((const struct lsmi_sst_target *)ctx + i, true);
}

void lsmi_prefetch_run(struct lsmi_prefetch *batch)
{
    if (batch->count > 1) {
        struct base_executor *e = lsmi_cache_get_disk(batch->targets[0].sst->cache)->executor;
        e->ops->run_parallel(e, load_target, batch->targets, batch->count);
    }
    while (batch->count)
        lsmi_sst_release(batch->targets[--batch->count].sst);
}
