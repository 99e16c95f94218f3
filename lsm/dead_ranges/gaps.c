/* A transaction's own dead ranges (gaps.h). */
#include "lsm/dead_ranges/gaps.h"

#include "base/arena.h"
#include "base/checksum.h"
#include "base/container/hash_table.h"
#include "lsm/dead_ranges/range_set.h"

struct partition {
    struct base_hash_entry by_key;
    struct base_uuid table_id;
    struct base_slice pkey;
    struct lsmi_range_set dead;
};

struct lsm_gaps {
    struct base_arena arena; /* holds all that the members point to */
    struct base_hash_table partitions;
    struct lsmi_range_set scratch;
    struct base_buf lo, hi;
};

static struct partition *find_partition(struct lsm_gaps *gaps, struct base_uuid table_id,
                                        struct base_slice pkey)
{
    const uint64_t hash = base_checksum(pkey.data, pkey.len);
    BASE_HASH_FOREACH_MATCH (struct partition, p, &gaps->partitions, hash, by_key)
        if (base_uuid_equal(p->table_id, table_id) && base_slice_equal(p->pkey, pkey))
            return p;
    return NULL;
}

static void add_partition(struct lsm_gaps *gaps, struct base_uuid table_id, struct base_slice pkey)
{
    struct partition *p = base_arena_zalloc(&gaps->arena, sizeof *p);
    if (!p || base_arena_copy(&gaps->arena, pkey, &p->pkey) != BASE_OK)
        return;
    p->table_id = table_id;
    base_buf_init_in_arena(&p->dead.bytes, &gaps->arena, SIZE_MAX);
    base_hash_insert(&gaps->partitions, &p->by_key, base_checksum(pkey.data, pkey.len));
}

static struct lsm_gaps *new_gaps(void)
{
    struct lsm_gaps *gaps = calloc(1, sizeof *gaps);
    if (!gaps)
        return NULL;
    gaps->partitions.arena = &gaps->arena;
    base_buf_init_in_arena(&gaps->scratch.bytes, &gaps->arena, SIZE_MAX);
    gaps->lo = gaps->hi = gaps->scratch.bytes;
    return gaps;
}

void lsm_gaps_free(struct lsm_gaps *gaps)
{
    if (gaps)
        base_arena_fini(&gaps->arena);
    free(gaps);
}

static struct model_range get_bounds(const struct lsm_gaps *gaps)
{
    return (struct model_range){base_buf_view(&gaps->lo), base_buf_view(&gaps->hi)};
}

void lsm_gaps_note_write(struct lsm_gaps **gaps, struct model_mutation mutation, bool deletes)
{
    struct lsm_gaps *g = *gaps = *gaps || !deletes ? *gaps : new_gaps();
    struct partition *p = g ? find_partition(g, mutation.table_id, mutation.pkey) : NULL;
    if (g && !p && deletes)
        add_partition(g, mutation.table_id, mutation.pkey);

    struct base_slice ckey, row;
    for (uint64_t i = 0;
         p && i < mutation.row_count && model_mutation_next_row(&mutation.rows, &ckey, &row); i++) {
        if (!lsmi_range_set_contains(&p->dead, ckey))
            continue;
        if (model_position_set(&g->lo, ckey, MODEL_KEY_BEFORE) &&
            model_position_set(&g->hi, ckey, MODEL_KEY_AFTER))
            lsmi_range_set_subtract(&p->dead, get_bounds(g), &g->scratch);
        else
            lsmi_range_set_clear(&p->dead);
    }
}

bool lsm_gaps_narrow(struct lsm_gaps *gaps, const struct model_read *cmd, struct base_arena *arena,
                     struct model_slices *out)
{
    const struct partition *p = find_partition(gaps, cmd->table_id, cmd->pkey);
    struct model_range *slices =
        p ? base_arena_alloc(arena, (p->dead.count + 1) * sizeof *slices) : NULL;
    struct base_slice dead; /* a copy, because the set may change while the read is open */
    if (!slices || base_arena_copy(arena, base_buf_view(&p->dead.bytes), &dead) != BASE_OK)
        return false;

    *out = (struct model_slices){slices, lsmi_ranges_exclude(dead, cmd->slices.ranges[0], slices)};
    return true;
}

void lsm_gaps_add(struct lsm_gaps *gaps, const struct model_read *cmd, struct base_slice ckey)
{
    struct partition *p = find_partition(gaps, cmd->table_id, cmd->pkey);
    const struct model_range slice = lsmi_range_fill_bounds(cmd->slices.ranges[0]);
    bool is_set = model_position_set(&gaps->lo, slice.lo, MODEL_KEY_BEFORE) &&
                  model_position_set(&gaps->hi, slice.hi, MODEL_KEY_AFTER);
    if (is_set && ckey.len)
        is_set = cmd->reversed ? model_position_set(&gaps->lo, ckey, MODEL_KEY_AFTER)
                               : model_position_set(&gaps->hi, ckey, MODEL_KEY_BEFORE);
    if (p && is_set)
        lsmi_range_set_add(&p->dead, get_bounds(gaps), &gaps->scratch);
}
