/* Chains of SSTables that do not overlap (chain.h). */
#include "lsm/compaction/chain.h"

#include <stdlib.h>

#include "lsm/sstable/format.h"
#include "model/row/read.h"

struct link {
    struct lsm_sstable *sst;
    struct link *next;
};

struct chain {
    struct model_source source;
    struct lsmi_chains *parent;
    struct link *current, *last; /* `current` is NULL at the end */
    struct lsmi_sst_source file; /* reads `current` if is_open is set */
    bool is_open;
};

struct lsmi_chains {
    struct model_read all; /* the command that selects all data */
    struct link *links;
    struct chain *chains;
    struct model_source **sources;
    size_t link_count, chain_count;
    uint64_t finished_bytes; /* of the files that have been read to their end */
};

static int read_partition(struct model_source *source, struct model_partition *out,
                          struct base_err *err)
{
    struct chain *chain = BASE_CONTAINER(source, struct chain, source);
    *out = (struct model_partition){.deletion = MODEL_DELETION_NONE};
    for (; chain->current; chain->current = chain->current->next) {
        struct lsm_sstable *sst = chain->current->sst;
        if (!chain->is_open) {
            BASE_TRY(lsmi_sst_source_init_scan(&chain->file, sst, &chain->parent->all, err));
            lsmi_sst_source_share_read_ahead(&chain->file, chain->parent->chain_count);
        }
        chain->is_open = true;

        BASE_TRY(chain->file.source.ops->partition(&chain->file.source, out, err));
        if (out->pkey.len > 0)
            return BASE_OK;

        chain->file.source.ops->close(&chain->file.source);
        chain->is_open = false;
        chain->parent->finished_bytes += sst->footer.index_offset;
    }
    return BASE_OK;
}

static int read_item(struct model_source *source, struct model_item *out, struct base_err *err)
{
    struct chain *chain = BASE_CONTAINER(source, struct chain, source);
    BASE_ASSERT(chain->is_open);
    return chain->file.source.ops->next(&chain->file.source, out, err);
}

static void keep_open(struct model_source *source)
{
    (void)source;
}

static int compare_first_keys(const void *a, const void *b)
{
    const struct link *x = a, *y = b;
    return base_slice_compare(x->sst->pkey_min, y->sst->pkey_min);
}

/* Appends the link to the first chain that ends before it, or starts a new chain. */
static void add_link(struct lsmi_chains *c, struct link *link)
{
    static const struct model_source_ops ops = {
        .partition = read_partition, .next = read_item, .close = keep_open};
    struct chain *chain = c->chains;
    while (chain < c->chains + c->chain_count &&
           base_slice_compare(chain->last->sst->pkey_max, link->sst->pkey_min) >= 0)
        chain++;
    if (chain->last) {
        chain->last = chain->last->next = link;
        return;
    }
    *chain = (struct chain){.source = {&ops}, .parent = c, .current = link, .last = link};
    c->sources[c->chain_count++] = &chain->source;
}

struct lsmi_chains *lsmi_chains_new(struct lsm_sstable *const *sstables, size_t count)
{
    struct lsmi_chains *c = calloc(1, sizeof *c);
    if (!c || !(c->links = calloc(count + 1, sizeof *c->links)) ||
        !(c->chains = calloc(count + 1, sizeof *c->chains)) ||
        !(c->sources = calloc(count + 1, sizeof *c->sources))) {
        lsmi_chains_free(c);
        return NULL;
    }
    c->all = MODEL_READ_INIT;
    c->all.slices = model_slices_all;
    for (; c->link_count < count; c->link_count++)
        c->links[c->link_count].sst = lsmi_sst_acquire(sstables[c->link_count]);
    qsort(c->links, count, sizeof *c->links, compare_first_keys);
    for (size_t i = 0; i < count; i++)
        add_link(c, &c->links[i]);
    return c;
}

struct model_source *const *lsmi_chains_get_sources(const struct lsmi_chains *c, size_t *count)
{
    *count = c->chain_count;
    return c->sources;
}

uint64_t lsmi_chains_get_bytes_read(const struct lsmi_chains *c)
{
    uint64_t bytes = c->finished_bytes;
    for (size_t i = 0; i < c->chain_count; i++)
        bytes += c->chains[i].is_open ? lsmi_sst_source_position(&c->chains[i].file) : 0;
    return bytes;
}

void lsmi_chains_free(struct lsmi_chains *c)
{
    if (!c)
        return;
    for (size_t i = 0; i < c->chain_count; i++)
        lsmi_sst_source_fini(&c->chains[i].file);

    for (size_t i = 0; i < c->link_count; i++)
        lsmi_sst_release(c->links[i].sst);
    free(c->links);
    free(c->chains);
    free(c->sources);
    free(c);
}
