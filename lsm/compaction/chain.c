/* Chains of SSTables that do not overlap (chain.h). */
#include "lsm/compaction/chain.h"

#include <stdlib.h>

#include "lsm/sstable/format.h"
#include "model/row/read.h"

struct lsmi_chains {
    struct model_read all; /* the command that selects all data */
    /* References to the SSTables of one chain after another. Each chain ends with NULL. */
    struct lsm_sstable **links;
    struct model_source **sources;
    size_t link_count, chain_count;
    struct lsmi_sst_source chains[];
};

static int compare_first_keys(const void *a, const void *b)
{
    const struct lsm_sstable *const *x = a, *const *y = b;
    return base_slice_compare((*x)->pkey_min, (*y)->pkey_min);
}

/* Moves each of the *count sorted SSTables that fits from `rest` to a new chain, and opens it. */
static int add_chain(struct lsmi_chains *c, struct lsm_sstable **rest, size_t *count)
{
    struct lsm_sstable **first = &c->links[c->link_count], *last = NULL;
    size_t kept = 0;
    for (size_t i = 0; i < *count; i++) {
        if (last && base_slice_compare(last->pkey_max, rest[i]->pkey_min) >= 0)
            rest[kept++] = rest[i];
        else
            last = c->links[c->link_count++] = lsmi_sst_acquire(rest[i]);
    }
    c->link_count++;
    *count = kept;

    struct lsmi_sst_source *chain = &c->chains[c->chain_count];
    c->sources[c->chain_count++] = &chain->source;
    BASE_TRY(lsmi_sst_source_init_scan(chain, *first, &c->all, NULL));
    lsmi_sst_source_set_followers(chain, first + 1);
    return BASE_OK;
}

struct lsmi_chains *lsmi_chains_new(struct lsm_sstable *const *sstables, size_t count)
{
    struct lsmi_chains *c = calloc(1, sizeof *c + count * (sizeof *c->chains + 4 * sizeof(void *)));
    if (!c)
        return NULL;

    c->all = MODEL_READ_INIT;
    c->all.slices = model_slices_all;
    c->sources = (void *)(c->chains + count);
    c->links = (void *)(c->sources + count);
    struct lsm_sstable **rest = c->links + 2 * count;
    if (count)
        qsort(memcpy(rest, sstables, count * sizeof *rest), count, sizeof *rest,
              compare_first_keys);

    while (count)
        if (add_chain(c, rest, &count) != BASE_OK) {
            lsmi_chains_free(c);
            return NULL;
        }
    for (size_t i = 0; i < c->chain_count; i++)
        lsmi_sst_source_share_read_ahead(&c->chains[i], c->chain_count);
    return c;
}

struct model_source *const *lsmi_chains_get_sources(const struct lsmi_chains *c, size_t *count)
{
    *count = c->chain_count;
    return c->sources;
}

uint64_t lsmi_chains_get_bytes_read(const struct lsmi_chains *c)
{
    struct lsm_sstable *const *link = c->links;
    uint64_t bytes = 0;
    for (size_t i = 0; i < c->chain_count; i++) {
        for (; *link != c->chains[i].sst; link++)
            bytes += (*link)->footer.index_offset;
        bytes += lsmi_sst_source_position(&c->chains[i]);
        while (*link++)
            continue;
    }
    return bytes;
}

void lsmi_chains_free(struct lsmi_chains *c)
{
    for (size_t i = 0; c && i < c->chain_count; i++)
        lsmi_sst_source_fini(&c->chains[i]);
    for (size_t i = 0; c && i < c->link_count; i++)
        lsmi_sst_release(c->links[i]);
    free(c);
}
