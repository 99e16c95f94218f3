/* The store's reader of one partition (read_private.h). Every read that names a partition uses it,
 * and so does an index for each of its matches.
 *
 * The reader finds the partition in the memtables, the SSTables or the row cache, and a
 * transaction's writes, and merges them with model/row/partition_merge.h. Rows come straight from
 * their memtable or cached block, unless several sources have the same key.
 *
 * An SSTable is searched only when the read reaches its clustering bounds. A read of the newest
 * rows of a time series therefore touches no file that has only older ones, not even its filter.
 *
 * Invariants:
 *  1. The open sources are those in s->sources and the first `sstable_count` of s->sstables.
 *     The inputs of the merge are in the same order.
 *  2. An SSTable with clustering bounds has no partition deletion and no static row.
 *  3. Until the SSTables are listed, `unopened_from` is the bound of the whole version. Afterwards
 *     it is that of the last element of s->files, which is sorted so that the nearest comes last.
 */
#include "lsm/read/read_private.h"

#include "lsm/sstable/format.h"
#include "lsm/store_private.h"

static struct lsmi_read *to_read(struct model_partition_merge *m)
{
    return BASE_CONTAINER(m, struct lsmi_read, reader.merge);
}

/* Returns the position at which a read enters the bounds. It is empty if there are none. */
static struct base_slice get_near_bound(const struct lsmi_clustering_bounds *bounds,
                                        const struct model_read *cmd)
{
    return lsmi_key_prefix_view(cmd->reversed ? &bounds->above : &bounds->below);
}

/* Returns whether the position `a` comes before `b` in the order of the read. */
static bool precedes(const struct model_read *cmd, struct base_slice a, struct base_slice b)
{
    const int order = base_slice_compare(a, b);
    return cmd->reversed ? order > 0 : order < 0;
}

/* Returns whether the read starts before it reaches the bounds. */
static inline bool starts_outside(const struct lsmi_clustering_bounds *bounds,
                                  const struct model_read *cmd)
{
    if (!bounds->below.len || !cmd->slices.count)
        return false;

    const struct base_slice start =
        cmd->reversed ? cmd->slices.ranges[cmd->slices.count - 1].hi : cmd->slices.ranges[0].lo;
    return !start.len || precedes(cmd, start, get_near_bound(bounds, cmd));
}

/* Activates an input that has looked for the partition, if it has found it. After the partition has
 * been entered, the input also joins the merge of the rows. */
static inline int activate(struct lsmi_partition_reader *r, struct model_merge_input *input,
                           struct base_err *err)
{
    if (!input->partition.pkey.len)
        return BASE_OK;
    if (r->is_entered)
        return model_partition_merge_add(&r->merge, input, err);

    r->merge.active[r->merge.active_count++] = input;
    return BASE_OK;
}

/* Searches an SSTable that has passed its filter. */
static int add_sstable(struct lsmi_read *s, struct lsm_sstable *sst, struct base_err *err)
{
    struct lsmi_partition_reader *r = &s->reader;
    if (BASE_UNLIKELY(s->repair_state != NULL) && lsmi_read_is_repaired(s, sst, r->cmd))
        return BASE_OK;

    struct model_merge_input *input = &r->merge.inputs[s->source_count + r->sstable_count];
    struct lsmi_sst_source *source = s->sstables[r->sstable_count++];
    input->src = &source->source;
    source->hidden_before = s->generation + 1;
    s->activity.sstables++;

    BASE_TRY(lsmi_sst_source_open_partition(source, sst, r->cmd, &input->partition, err));
    return activate(r, input, err);
}

static inline int open_sstable(struct lsmi_read *s, struct lsm_sstable *sst, struct base_err *err)
{
    return lsmi_sst_may_contain_hashed(sst, s->reader.cmd->pkey, s->reader.hash)
               ? add_sstable(s, sst, err)
               : BASE_OK;
}

/* Lists the SSTables that may have rows for the command, and starts to load their filters. */
static inline void list_sstables(struct lsmi_read *s)
{
    struct lsmi_partition_reader *r = &s->reader;
    const struct lsmi_version *version = s->version;
    const int64_t token = model_token_get(r->cmd->pkey.data);
    const uint64_t hash = r->hash = lsmi_bloom_hash(token);
    struct lsm_sstable **end = s->files;

    for (size_t i = 0; i < version->run_count; i++) {
        struct lsm_sstable *sst = lsmi_version_find(version, i, token);
        if (!sst || (sst->bounds.below.len && !lsmi_bounds_may_match(&sst->bounds, r->cmd->slices)))
            continue;
        lsmi_sst_prefetch_filter(sst, hash);
        *end++ = sst;
    }
    r->unopened_count = (size_t)(end - s->files);
}

static inline void set_unopened_from(struct lsmi_read *s)
{
    struct lsmi_partition_reader *r = &s->reader;
    r->merge.unopened_from = r->unopened_count
                                 ? get_near_bound(&s->files[r->unopened_count - 1]->bounds, r->cmd)
                                 : (struct base_slice){0};
}

/* Opens the listed SSTables in whose bounds the read starts, and sorts the others. */
static inline int open_first_sstables(struct lsmi_read *s, struct base_err *err)
{
    struct lsmi_partition_reader *r = &s->reader;
    const size_t count = r->unopened_count;
    r->unopened_count = 0;

    for (size_t i = 0; i < count; i++) {
        struct lsm_sstable *sst = s->files[i];
        if (!starts_outside(&sst->bounds, r->cmd)) {
            BASE_TRY(open_sstable(s, sst, err));
            continue;
        }

        const struct base_slice bound = get_near_bound(&sst->bounds, r->cmd);
        size_t at = r->unopened_count++;
        for (; at && precedes(r->cmd, get_near_bound(&s->files[at - 1]->bounds, r->cmd), bound);
             at--)
            s->files[at] = s->files[at - 1];
        s->files[at] = sst;
    }

    set_unopened_from(s);
    return BASE_OK;
}

/* Implements model_partition_merge.open_inputs. */
static int open_nearest_sstable(struct model_partition_merge *m, struct base_err *err)
{
    struct lsmi_read *s = to_read(m);
    if (!s->reader.unopened_count) {
        list_sstables(s);
        return open_first_sstables(s, err);
    }

    struct lsm_sstable *sst = s->files[--s->reader.unopened_count];
    set_unopened_from(s);
    return open_sstable(s, sst, err);
}

/* Looks for the partition in the sources that are open already, and in the listed SSTables. */
static inline int find_partition(struct lsmi_read *s, struct base_err *err)
{
    for (size_t i = 0; i < s->source_count; i++) {
        struct model_merge_input *input = &s->reader.merge.inputs[i];
        input->src = s->sources[i];
        BASE_TRY(input->src->ops->partition(input->src, &input->partition, err));
        BASE_TRY(activate(&s->reader, input, err));
    }
    return s->reader.unopened_count ? open_first_sstables(s, err) : BASE_OK;
}

static int read_partition(struct model_source *source, struct model_partition *out,
                          struct base_err *err)
{
    struct lsmi_read *s = BASE_CONTAINER(source, struct lsmi_read, reader.merge.source);
    struct lsmi_partition_reader *r = &s->reader;
    struct model_partition_merge *m = &r->merge;
    *out = (struct model_partition){.deletion = MODEL_DELETION_NONE};
    if (m->failed)
        return base_err_set(err, m->failed, "cannot continue reading after an earlier error");

    m->at_end = true;
    if (r->is_entered)
        return BASE_OK;

    BASE_TRY(m->failed = find_partition(s, err));
    r->is_entered = true;
    if (!m->active_count && !m->unopened_from.len)
        return BASE_OK;
    return model_partition_merge_enter(m, r->cmd->pkey, out, err);
}

static void close_reader(struct model_source *source)
{
    struct lsmi_read *s = BASE_CONTAINER(source, struct lsmi_read, reader.merge.source);
    for (size_t i = 0; i < s->reader.sstable_count; i++)
        model_source_close(&s->sstables[i]->source);
    model_sources_close(s->sources, s->source_count);
}

void lsmi_partition_reader_init(struct lsmi_partition_reader *r)
{
    static const struct model_source_ops ops = {.partition = read_partition,
                                                .next = model_partition_merge_next,
                                                .batch = model_partition_merge_batch,
                                                .close = close_reader};
    model_partition_merge_init(&r->merge, &ops);
    r->merge.open_inputs = open_nearest_sstable;
}

int lsmi_partition_reader_open(struct lsmi_read *s, const struct model_read *cmd,
                               const uint64_t (*seq)[LSMI_SHARDS_MAX])
{
    struct lsmi_partition_reader *r = &s->reader;
    const struct lsmi_version *version = s->version;
    BASE_ASSERT(cmd->pkey.len && s->file_cap >= version->run_count);

    s->merge = &r->merge.source;
    r->cmd = cmd;
    r->sstable_count = r->unopened_count = 0;
    r->is_entered = false;
    BASE_TRY(model_partition_merge_reset(&r->merge, s->sources_max, &s->options));

    /* The memtables are searched while the filters of the SSTables load. */
    if (BASE_LIKELY(!s->cached_rows) || !lsmi_read_open_row_cache(s, cmd)) {
        if (starts_outside(&version->bounds, cmd))
            r->merge.unopened_from = get_near_bound(&version->bounds, cmd);
        else
            list_sstables(s);
    }
    lsmi_read_open_memtables(s, cmd, seq);
    return BASE_OK;
}
