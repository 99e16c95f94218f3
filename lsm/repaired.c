/* Repaired state for incremental repair (lsm.h, docs/design/repair.md). Records the token ranges in
 * which a repair found an SSTable's data on all replicas, so that the next repair can skip them.
 * The state is stored in the manifest; SSTable files never change.
 *
 * Invariants:
 *  1. Every replica durably has all of an SSTable's data in the ranges marked as repaired. Data
 *     that only one replica has is therefore always unrepaired.
 *  2. Only data that existed when the repair began (`added`) is marked. Marks are removed from
 *     ranges that this node no longer owns, because its data there no longer receives deletions.
 *  3. Readers use a copy of the manifest's state (`repair_state`). If the copy is out of date, they
 *     only read more than necessary.
 *
 * Compaction merges only within a group. This keeps repaired data apart from unrepaired data, and
 * data that a running repair may mark apart from newer data. */
#include <stdlib.h>

#include "base/assert_locked.h"
#include "base/clock.h"
#include "base/container/compare.h"
#include "base/log.h"
#include "lsm/memtable/memtable.h"
#include "lsm/store_private.h"

enum { RANGES_MAX = 4096 }; /* repaired ranges per SSTable; further ones are not recorded */
/* Repair flushes a table whose memtables exceed this part of their limit, or this size. */
#define FLUSH_SIZE_DIVISOR 256
#define FLUSH_SIZE_BYTES (64u << 10)

/* Sets of token ranges, sorted and disjoint. */

/* Returns whether one of the ranges contains all of (after, upto], or that range is empty. */
static bool is_range_covered(const struct lsm_token_range *tokens, size_t count, int64_t after,
                             int64_t upto)
{
    size_t lo = 0, hi = count; /* find the last range that begins at or before `after` */
    while (lo < hi) {
        size_t mid = lo + (hi - lo) / 2;
        if (tokens[mid].after <= after)
            lo = mid + 1;
        else
            hi = mid;
    }
    return after >= upto || (lo && tokens[lo - 1].upto >= upto);
}

/* Stores the union of `a` and `b` in `out`, which needs capacity for both. Returns the number of
 * ranges, capped at RANGES_MAX. */
static size_t union_ranges(const struct lsm_token_range *a, size_t a_count,
                           const struct lsm_token_range *b, size_t b_count,
                           struct lsm_token_range *out)
{
    size_t i = 0, k = 0, n = 0;
    while (i < a_count || k < b_count) {
        bool first = k == b_count || (i < a_count && a[i].after <= b[k].after);
        struct lsm_token_range next = first ? a[i++] : b[k++];
        if (n && next.after <= out[n - 1].upto)
            out[n - 1].upto = next.upto > out[n - 1].upto ? next.upto : out[n - 1].upto;
        else
            out[n++] = next;
    }
    return n < RANGES_MAX ? n : RANGES_MAX;
}

/* Stores the intersection of `a` and `b` in `out`, which needs capacity for both. Returns the
 * number of ranges. */
static size_t intersect_ranges(const struct lsm_token_range *a, size_t a_count,
                               const struct lsm_token_range *b, size_t b_count,
                               struct lsm_token_range *out)
{
    size_t i = 0, k = 0, n = 0;
    while (i < a_count && k < b_count) {
        int64_t after = a[i].after > b[k].after ? a[i].after : b[k].after,
                upto = a[i].upto < b[k].upto ? a[i].upto : b[k].upto;
        if (after < upto)
            out[n++] = (struct lsm_token_range){after, upto};
        if (a[i].upto < b[k].upto)
            i++;
        else
            k++;
    }
    return n;
}

/* Returns the tokens from the SSTable's first partition to its last. */
static struct lsm_token_range get_span(const struct lsm_sstable *sst)
{
    const struct lsm_sstable_info *info = lsmi_sst_info(sst);
    return (struct lsm_token_range){info->token_min - (info->token_min > INT64_MIN),
                                    info->token_max};
}

/* The copy of the repaired state that readers and compactions use. */

/* The repaired state of one SSTable, copied from its manifest entry. `added` orders the SSTables by
 * when their data was added to the store, and `repaired` is NULL if no range is repaired. */
struct mark {
    uint64_t id, added;
    struct lsmi_repaired *repaired;
};
struct lsmi_repair_state {
    atomic_int refs;
    size_t count;
    struct mark repair_state[]; /* sorted by id */
};

struct lsmi_repair_state *lsmi_repair_state_acquire(struct lsm_table *table)
{
    pthread_mutex_lock(&table->lock);
    struct lsmi_repair_state *repair_state = table->repair_state;
    if (repair_state)
        atomic_fetch_add(&repair_state->refs, 1);
    pthread_mutex_unlock(&table->lock);
    return repair_state;
}

void lsmi_repair_state_release(struct lsmi_repair_state *repair_state)
{
    if (!repair_state || atomic_fetch_sub(&repair_state->refs, 1) > 1)
        return;
    for (size_t i = 0; i < repair_state->count; i++)
        lsmi_repaired_release(repair_state->repair_state[i].repaired);
    free(repair_state);
}

void lsmi_repair_state_publish(struct lsm_table *table)
{
    BASE_ASSERT_LOCKED(&table->store->manifest_lock);

    const struct lsmi_manifest *m = &table->store->manifest;
    size_t count = 0;
    for (size_t i = 0; i < m->sstable_count; i++)
        count += base_uuid_equal(m->sstables[i].table_id, table->id) &&
                 (m->sstables[i].repaired || m->sstables[i].added <= table->repair_watermark);

    struct lsmi_repair_state *repair_state = NULL;
    if (count && !table->repair_state_invalid)
        repair_state = malloc(sizeof *repair_state + count * sizeof *repair_state->repair_state);
    if (repair_state) {
        atomic_init(&repair_state->refs, 1);
        repair_state->count = 0;
        for (size_t i = 0; i < m->sstable_count; i++) {
            const struct lsmi_manifest_sstable *s = &m->sstables[i];
            if (base_uuid_equal(s->table_id, table->id) &&
                (s->repaired || s->added <= table->repair_watermark))
                repair_state->repair_state[repair_state->count++] =
                    (struct mark){s->id, s->added, lsmi_repaired_acquire(s->repaired)};
        }
    }

    pthread_mutex_lock(&table->lock);
    struct lsmi_repair_state *old = table->repair_state;
    table->repair_state = repair_state;
    pthread_mutex_unlock(&table->lock);
    lsmi_repair_state_release(old);
}

/* Returns the entry of the SSTable with this id. Returns NULL if it has no repaired range and was
 * added after the last repair began, or if `repair_state` is NULL. */
static const struct mark *find_sstable_state(const struct lsmi_repair_state *repair_state,
                                             uint64_t id)
{
    _Static_assert(offsetof(struct mark, id) == 0, "the comparator reads the first member");
    if (!repair_state)
        return NULL;
    return bsearch(&id, repair_state->repair_state, repair_state->count, sizeof(struct mark),
                   base_compare_u64);
}

bool lsmi_is_repaired(const struct lsmi_repair_state *repair_state, const struct lsm_sstable *sst,
                      int64_t since_s, int64_t after, int64_t upto)
{
    const struct lsm_sstable_info *info = lsmi_sst_info(sst);
    const struct mark *mark = find_sstable_state(repair_state, info->id);
    if (!mark || !mark->repaired || mark->repaired->at_s < since_s)
        return false;
    after = after < info->token_min - 1 ? info->token_min - 1 : after;
    upto = upto > info->token_max ? info->token_max : upto;
    return is_range_covered(mark->repaired->tokens, mark->repaired->count, after, upto);
}

/* Returns the fraction (0 to 1) of the SSTable's owned token span that has been repaired since
 * `since_s`. */
static double get_repaired_fraction(const struct lsmi_repair_state *repair_state,
                                    const struct lsmi_owned *owned, const struct lsm_sstable *sst,
                                    int64_t since_s)
{
    static const struct lsm_token_range all = {INT64_MIN, INT64_MAX};
    const struct lsm_sstable_info *info = lsmi_sst_info(sst);
    const struct mark *mark = find_sstable_state(repair_state, info->id);
    const struct lsm_token_range *tokens = owned ? owned->tokens : &all;
    size_t count = owned ? owned->count : 1;
    double width = 0, repaired = 0;
    if (!mark || !mark->repaired || mark->repaired->at_s < since_s)
        return 0;

    for (size_t i = 0; i < count; i++) {
        int64_t after =
                    tokens[i].after < info->token_min - 1 ? info->token_min - 1 : tokens[i].after,
                upto = tokens[i].upto > info->token_max ? info->token_max : tokens[i].upto;
        if (after >= upto)
            continue;

        struct lsm_token_range piece = {after, upto};
        width += (double)((uint64_t)upto - (uint64_t)after);
        if (is_range_covered(mark->repaired->tokens, mark->repaired->count, after, upto)) {
            repaired += (double)((uint64_t)upto - (uint64_t)after);
            continue;
        }
        for (size_t k = 0; k < mark->repaired->count; k++) {
            struct lsm_token_range both;
            if (intersect_ranges(&piece, 1, &mark->repaired->tokens[k], 1, &both))
                repaired += (double)((uint64_t)both.upto - (uint64_t)both.after);
        }
    }

    return width > 0 ? repaired / width : 1;
}

void lsmi_get_repair_groups(struct lsm_table *table, const struct lsmi_version *version,
                            uint8_t *groups)
{
    struct lsmi_repair_state *repair_state = lsmi_repair_state_acquire(table);
    struct lsmi_owned *owned = repair_state ? lsmi_owned_acquire(table) : NULL;
    for (size_t i = 0; i < version->sstable_count; i++) {
        const struct mark *mark =
            find_sstable_state(repair_state, lsmi_sst_info(version->sstables[i])->id);
        groups[i] =
            !mark ? LSMI_GROUP_UNREPAIRED
            : get_repaired_fraction(repair_state, owned, version->sstables[i], INT64_MIN) >= 1
                ? LSMI_GROUP_REPAIRED
                : LSMI_GROUP_PENDING;
    }
    lsmi_owned_release(owned);
    lsmi_repair_state_release(repair_state);
}

/* Compaction. An output is repaired wherever all the inputs that span a token are. */

/* Releases `all`, and returns its part in which the input `sst`, whose marks are `own`, has no
 * unrepaired data. NULL stands for no range, and is also the result if memory runs out. */
static struct lsmi_repaired *restrict_to_input(struct lsmi_repaired *all,
                                               const struct lsm_sstable *sst,
                                               const struct lsmi_repaired *own)
{
    const struct lsm_token_range span = get_span(sst);
    const struct lsm_token_range outside[] = {{INT64_MIN, span.after}, {span.upto, INT64_MAX}};
    const size_t own_count = own ? own->count : 0, cap = own_count + BASE_COUNT(outside);
    struct lsm_token_range *clean = all ? malloc((2 * cap + all->count) * sizeof *clean) : NULL;
    struct lsmi_repaired *result = NULL;

    if (clean) {
        size_t n =
            union_ranges(own ? own->tokens : NULL, own_count, outside, BASE_COUNT(outside), clean);
        n = intersect_ranges(all->tokens, all->count, clean, n, clean + cap);
        result =
            lsmi_repaired_new(own && own->at_s < all->at_s ? own->at_s : all->at_s, clean + cap, n);
    }
    free(clean);
    lsmi_repaired_release(all);
    return result;
}

uint64_t lsmi_repaired_prepare_merge(struct lsm_store *store, struct lsm_sstable *const *inputs,
                                     size_t count, const struct lsmi_output *output,
                                     struct base_buf *edit)
{
    BASE_ASSERT_LOCKED(&store->manifest_lock);

    size_t output_count;
    struct lsm_sstable *const *outputs = lsmi_output_get_sstables(output, &output_count);
    uint64_t added = 0;

    for (size_t k = 0; k < output_count; k++) {
        const struct lsm_token_range span = get_span(outputs[k]);
        struct lsmi_repaired *all = lsmi_repaired_new(INT64_MAX, &span, 1);
        for (size_t i = 0; i < count; i++) {
            const struct lsmi_manifest_sstable *s =
                lsmi_manifest_find(&store->manifest, lsmi_sst_info(inputs[i])->id);
            added = s->added > added ? s->added : added;
            all = restrict_to_input(all, inputs[i], s->repaired);
        }

        /* The gaps between unrepaired inputs must not move the output into another group. */
        if (all && all->at_s != INT64_MAX)
            lsmi_edit_repaired(edit, lsmi_sst_info(outputs[k])->id, all->at_s, all->tokens,
                               all->count);
        lsmi_repaired_release(all);
    }
    return added;
}

void lsmi_repaired_finish_merge(struct lsm_table *table, const struct lsmi_output *output,
                                uint64_t added)
{
    BASE_ASSERT_LOCKED(&table->store->manifest_lock);

    size_t count;
    struct lsm_sstable *const *outputs = lsmi_output_get_sstables(output, &count);
    for (size_t i = 0; i < count; i++)
        lsmi_manifest_find(&table->store->manifest, lsmi_sst_info(outputs[i])->id)->added = added;
    if (table->repair_state || table->repair_watermark)
        lsmi_repair_state_publish(table);
}

/* Repairs. */

/* Flushes the table if its memtables are large, because only data in SSTables can be marked as
 * repaired. */
static void flush_if_large(struct lsm_table *table)
{
    struct lsm_store *store = table->store;
    struct base_err err = {0};
    struct lsmi_version *version = lsmi_version_acquire(table);
    uint64_t size = 0;
    for (size_t i = 0; i < version->memtable_count; i++)
        size += lsmi_memtable_size(version->memtables[i]);
    lsmi_version_release(version);
    if ((size > FLUSH_SIZE_BYTES || size > store->options.memtable_size_max / FLUSH_SIZE_DIVISOR) &&
        lsm_flush(store, table, NULL, &err) != BASE_OK)
        base_trace(store->options.log,
                   "repair: flush failed, so the next repair will compare the data again: %s",
                   err.text);
}

/* Adds to *out the size of the table's SSTables, and an estimate of the part not repaired since
 * `since_s`. */
static void measure_unrepaired(struct lsm_table *table, int64_t since_s,
                               struct model_repair_bytes *out)
{
    struct lsmi_version *version = lsmi_version_acquire(table);
    struct lsmi_repair_state *repair_state = lsmi_repair_state_acquire(table);
    struct lsmi_owned *owned = lsmi_owned_acquire(table);
    for (size_t i = 0; i < version->sstable_count; i++) {
        uint64_t size = lsmi_sst_info(version->sstables[i])->data_bytes_uncompressed;
        double share = get_repaired_fraction(repair_state, owned, version->sstables[i], since_s);
        out->total += size;
        out->left += (uint64_t)((1 - share) * (double)size);
    }
    lsmi_owned_release(owned);
    lsmi_repair_state_release(repair_state);
    lsmi_version_release(version);
}

void lsm_repair_begin(struct lsm_store *store, const struct base_uuid *tables, size_t count,
                      int64_t since_s, struct model_repair_watermark *mark,
                      struct model_repair_bytes *bytes)
{
    for (size_t i = 0; i < count; i++) {
        struct lsm_table *table = lsm_table_find(store, tables[i]);
        if (table)
            flush_if_large(table);
    }

    pthread_mutex_lock(&store->manifest_lock);
    while (!store->repair_instance_id)
        store->repair_instance_id = base_random_u64(store->options.random);
    *mark = (struct model_repair_watermark){store->repair_instance_id, store->manifest.adds};
    for (size_t i = 0; i < count; i++) {
        struct lsm_table *table = lsm_table_find(store, tables[i]);
        if (!table)
            continue;
        table->repair_watermark = mark->place;
        lsmi_repair_state_publish(table);
    }
    pthread_mutex_unlock(&store->manifest_lock);

    for (size_t i = 0; i < count; i++) {
        struct lsm_table *table = lsm_table_find(store, tables[i]);
        bytes[i] = (struct model_repair_bytes){0};
        if (table)
            measure_unrepaired(table, since_s, &bytes[i]);
    }
}

/* Appends a change to `edit` if `tokens` adds to the SSTable's repaired ranges. */
static int mark_sstable(const struct lsmi_manifest_sstable *s, const struct lsm_token_range *tokens,
                        size_t count, int64_t at_s, int64_t since_s, struct base_buf *edit)
{
    const struct lsmi_repaired *before = s->repaired;
    if (before && before->at_s < since_s)
        before = NULL;

    size_t i = 0, n = before ? before->count : 0;
    while (i < count && before &&
           is_range_covered(before->tokens, n, tokens[i].after, tokens[i].upto))
        i++;
    if (i == count)
        return BASE_OK;

    struct lsm_token_range *both = malloc((n + count) * sizeof *both);
    if (!both)
        return BASE_E_NOMEM;
    if (before && before->at_s < at_s)
        at_s = before->at_s;
    n = union_ranges(before ? before->tokens : NULL, n, tokens, count, both);
    lsmi_edit_repaired(edit, s->id, at_s, both, n);
    free(both);
    return BASE_OK;
}

/* Appends changes that mark the ranges in `what` as repaired in the table's SSTables that existed
 * at the watermark `place`. Ranges that have moved to other nodes in the meantime are not
 * marked. */
static int mark_table(struct lsm_table *table, const struct model_repaired *what, uint64_t place,
                      int64_t at_s, int64_t since_s, struct base_buf *edit)
{
    const struct lsmi_owned *kept = table->kept;
    size_t n = what->count, cap = n + (kept ? kept->count : 0) + 1;
    struct lsm_token_range *tokens = malloc(cap * sizeof *tokens),
                           *ours = malloc(cap * sizeof *ours);
    int rc = tokens && ours ? BASE_OK : BASE_E_NOMEM;

    for (size_t i = 0; rc == BASE_OK && i < n; i++)
        tokens[i] = (struct lsm_token_range){what->bounds[2 * i], what->bounds[2 * i + 1]};
    if (rc == BASE_OK)
        n = kept ? intersect_ranges(tokens, n, kept->tokens, kept->count, ours)
                 : union_ranges(tokens, n, NULL, 0, ours);

    /* A file gets only the ranges within its span, so an edit is small even with many shards. */
    struct lsmi_version *version = lsmi_version_acquire(table);
    for (size_t k = 0; k < version->sstable_count && rc == BASE_OK; k++) {
        const struct lsm_token_range span = get_span(version->sstables[k]);
        const struct lsmi_manifest_sstable *s =
            lsmi_manifest_find(&table->store->manifest, lsmi_sst_info(version->sstables[k])->id);
        if (s && s->added <= place)
            rc = mark_sstable(s, tokens, intersect_ranges(ours, n, &span, 1, tokens), at_s, since_s,
                              edit);
    }
    lsmi_version_release(version);

    free(tokens);
    free(ours);
    return rc;
}

int lsm_repair_end(struct lsm_store *store, struct model_repair_watermark mark, int64_t at_s,
                   int64_t since_s, const struct model_repaired *repaired, size_t count,
                   struct base_err *err)
{
    struct base_buf edit = LSMI_EDIT_INIT;
    int rc = BASE_OK;

    pthread_mutex_lock(&store->manifest_lock);
    if (!store->repair_instance_id || mark.store != store->repair_instance_id)
        count = 0;
    for (size_t i = 0; i < count; i++)
        for (size_t k = 0; k < repaired[i].table_count && rc == BASE_OK; k++) {
            struct lsm_table *table = lsm_table_find(store, repaired[i].tables[k]);
            if (table)
                rc = mark_table(table, &repaired[i], mark.place, at_s, since_s, &edit);
        }

    const bool has_changes = edit.len > 0;
    base_buf_record(&edit, rc);
    rc = lsmi_edit_commit(&edit, &store->manifest, "repair", err);

    for (size_t i = 0; rc == BASE_OK && has_changes && i < count; i++)
        for (size_t k = 0; k < repaired[i].table_count; k++) {
            struct lsm_table *table = lsm_table_find(store, repaired[i].tables[k]);
            if (table)
                lsmi_repair_state_publish(table);
        }
    pthread_mutex_unlock(&store->manifest_lock);
    return rc;
}

/* Appends changes that restrict the table's repaired ranges to `tokens` (invariant 2). */
static int restrict_repaired_ranges(struct lsm_table *table, const struct lsm_token_range *tokens,
                                    size_t count, struct base_buf *edit)
{
    const struct lsmi_manifest *m = &table->store->manifest;
    for (size_t i = 0; i < m->sstable_count; i++) {
        const struct lsmi_repaired *before = m->sstables[i].repaired;
        if (!before || !base_uuid_equal(m->sstables[i].table_id, table->id))
            continue;

        size_t k = 0;
        while (k < before->count &&
               is_range_covered(tokens, count, before->tokens[k].after, before->tokens[k].upto))
            k++;
        if (k == before->count)
            continue;

        struct lsm_token_range *both = malloc((before->count + count) * sizeof *both);
        if (!both)
            return BASE_E_NOMEM;
        size_t n = intersect_ranges(before->tokens, before->count, tokens, count, both);
        lsmi_edit_repaired(edit, m->sstables[i].id, before->at_s, both, n);
        free(both);
    }
    return BASE_OK;
}

void lsmi_repaired_remove_range(struct lsm_table *table, int64_t first, int64_t last,
                                struct base_buf *edit)
{
    BASE_ASSERT_LOCKED(&table->store->manifest_lock);
    const struct lsm_token_range outside[] = {{INT64_MIN, first - 1}, {last, INT64_MAX}};
    base_buf_record(edit, restrict_repaired_ranges(table, outside, BASE_COUNT(outside), edit));
}

void lsm_table_restrict_repaired(struct lsm_table *table, const struct lsm_token_range *tokens,
                                 size_t count)
{
    struct lsm_store *store = table->store;
    struct base_buf edit = LSMI_EDIT_INIT;

    pthread_mutex_lock(&store->manifest_lock);
    int rc = count == LSM_TOKENS_ALL ? BASE_E_NOMEM
                                     : restrict_repaired_ranges(table, tokens, count, &edit);
    const bool has_changes = edit.len > 0;
    base_buf_record(&edit, rc);
    rc = lsmi_edit_commit(&edit, &store->manifest, NULL, NULL);

    /* The manifest may still mark ranges that this node no longer serves, which violates invariant
     * 2. After a failure, the whole table therefore counts as unrepaired until a later call
     * succeeds. */
    bool was_invalid = table->repair_state_invalid;
    table->repair_state_invalid = rc != BASE_OK;
    lsmi_owned_release(table->kept);
    table->kept = lsmi_owned_new(tokens, rc == BASE_OK ? count : 0);
    if (has_changes || was_invalid != table->repair_state_invalid)
        lsmi_repair_state_publish(table);
    pthread_mutex_unlock(&store->manifest_lock);
}
