/* Size estimates (sizes.h).
 *
 * Each memtable and file knows its own number of groups, but not how many it shares with the
 * others. The largest one therefore serves as a sample, from which the total is extrapolated. */
#include "lsm/sizes.h"

#include "lsm/index/index.h"
#include "lsm/store_private.h"
#include "model/row/index_terms.h"

struct tally {
    struct lsm_size total, sample;
};

/* Adds a source that covers the fraction `span` of the tokens. */
static void add_source(struct tally *t, uint64_t items, uint64_t groups, double span)
{
    const struct lsm_size size = {fmax((double)items, (double)groups), (double)groups};
    t->total.items += size.items;
    t->total.groups += size.groups;
    if (size.items / span > t->sample.items)
        t->sample = (struct lsm_size){size.items / span, size.groups / span};
}

static void tally_table(const struct lsmi_version *version, struct tally *t)
{
    for (size_t i = 0; i < version->memtable_count; i++) {
        uint64_t partitions, rows;
        lsmi_memtable_count(version->memtables[i], &partitions, &rows);
        add_source(t, rows, partitions, 1);
    }

    /* The files of a level divide the tokens among them. The span of a few partitions means
     * little, so it is widened. */
    for (size_t i = 0; i < version->sstable_count; i++) {
        const struct lsm_sstable_info *info = lsmi_sst_info(version->sstables[i]);
        const double span = fabs((double)info->token_max - (double)info->token_min) * 0x1p-64 +
                            2 / ((double)info->partition_count + 1);
        add_source(t, info->row_count, info->partition_count, fmin(span, 1));
    }
}

static void tally_shards(struct lsmi_memtable *mt, size_t position, struct tally *t)
{
    for (struct lsmi_mt_shard *shard = mt->shards; shard < mt->shards + mt->shard_count; shard++) {
        pthread_rwlock_rdlock(&shard->lock);
        const struct lsmi_mt_index *index = &shard->indexes->by_position[position];
        const uint32_t count = index->tree.count, nulls = index->null_count;
        add_source(t, count > nulls ? count - nulls : 0, index->term_count, 1);
        pthread_rwlock_unlock(&shard->lock);
    }
}

static void tally_index(const struct lsmi_version *version, uint32_t id, struct tally *t)
{
    for (size_t i = 0; i < version->memtable_count; i++) {
        struct lsmi_memtable *mt = version->memtables[i];
        for (size_t at = 0; mt->indexer && at < model_indexer_count(mt->indexer); at++)
            if (model_indexer_id(mt->indexer, at) == id)
                tally_shards(mt, at, t);
    }

    for (size_t i = 0; i < version->sstable_count; i++) {
        struct lsm_sstable *file = lsmi_component_find(version->sstables[i], id);
        if (!file)
            continue;
        add_source(t, lsmi_component_count_values(file), lsmi_sst_info(file)->partition_count, 1);
        lsmi_sst_release(file);
    }
}

struct lsm_size lsm_estimate_size(struct lsm_table *table, uint32_t index_id, double share)
{
    struct tally t = {0};
    struct lsmi_version *version = lsmi_version_acquire(table);
    if (index_id)
        tally_index(version, index_id, &t);
    else
        tally_table(version, &t);
    lsmi_version_release(version);
    if (t.sample.groups <= 0)
        return (struct lsm_size){0};

    /* The groups grow with a power of the items. If each item of the sample has its own group, they
     * grow in proportion. If each group has many items, the sample has probably met all groups. */
    const double ratio = t.sample.groups / t.sample.items, growth = t.total.items / t.sample.items;
    double groups;
    if (index_id) {
        groups = t.sample.groups * pow(growth / share, ratio * ratio);
    } else {
        /* Wide partitions may have been written side by side or one after the other, so the
         * estimate lies between those cases. Other nodes always have other partitions. */
        groups = t.sample.groups * pow(growth, fmax(ratio * ratio, 0.5)) / share;
    }
    return (struct lsm_size){t.total.items / share, fmin(groups, t.total.groups / share)};
}
