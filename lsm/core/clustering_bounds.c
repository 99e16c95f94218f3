/* Clustering bounds of an SSTable (lsm/core/clustering_bounds.h). */
#include "lsm/core/clustering_bounds.h"

static void set_prefix(struct lsmi_key_prefix *prefix, struct base_slice bytes)
{
    prefix->len = (uint8_t)bytes.len;
    memcpy(prefix->bytes, bytes.data, bytes.len);
}

void lsmi_bounds_add_partition(struct lsmi_bounds_collector *c, const struct model_partition *p)
{
    c->is_unbounded |= p->static_row.len || !model_deletion_is_none(p->deletion);
    c->is_first_item = true;
}

void lsmi_bounds_add_key(struct lsmi_bounds_collector *c, struct base_slice ckey)
{
    /* A key of one byte belongs to a table without clustering columns, or is the open end of a
     * range tombstone. Nothing useful lies below it. */
    c->is_unbounded |= c->is_first_item && ckey.len < 2;
    ckey.len = ckey.len < LSMI_BOUND_LEN_MAX ? ckey.len : LSMI_BOUND_LEN_MAX;
    if (c->is_first_item &&
        (!c->min.len || base_slice_compare(ckey, lsmi_key_prefix_view(&c->min)) < 0))
        set_prefix(&c->min, ckey);
    c->is_first_item = false;
    if (base_slice_compare(ckey, lsmi_key_prefix_view(&c->max)) > 0)
        set_prefix(&c->max, ckey);
}

/* No clustering key is a prefix of another, so a shortened key is not the key of a row. An
 * incremented one is not either, because the byte below MODEL_KEY_AT is never used in its place. */
struct lsmi_clustering_bounds lsmi_bounds_finish(const struct lsmi_bounds_collector *c)
{
    struct lsmi_clustering_bounds bounds = {c->min, c->max};
    struct lsmi_key_prefix *above = &bounds.above;
    while (above->len && above->bytes[above->len - 1] == UINT8_MAX)
        above->len--;
    if (c->is_unbounded || above->len == 0)
        return (struct lsmi_clustering_bounds){0};
    above->bytes[above->len - 1]++;
    bounds.below.len--;
    return bounds;
}

bool lsmi_bounds_may_match(const struct lsmi_clustering_bounds *bounds, struct model_slices slices)
{
    if (!bounds->below.len)
        return true;
    for (size_t i = 0; i < slices.count; i++) {
        const struct model_range *slice = &slices.ranges[i];
        if (!slice->hi.len ||
            base_slice_compare(slice->hi, lsmi_key_prefix_view(&bounds->below)) > 0)
            return base_slice_compare(slice->lo, lsmi_key_prefix_view(&bounds->above)) < 0;
    }
    return false;
}

void lsmi_bounds_extend(struct lsmi_clustering_bounds *bounds,
                        const struct lsmi_clustering_bounds *other)
{
    if (!bounds->below.len || !other->below.len) {
        *bounds = (struct lsmi_clustering_bounds){0};
        return;
    }

    if (base_slice_compare(lsmi_key_prefix_view(&other->below),
                           lsmi_key_prefix_view(&bounds->below)) < 0)
        bounds->below = other->below;
    if (base_slice_compare(lsmi_key_prefix_view(&other->above),
                           lsmi_key_prefix_view(&bounds->above)) > 0)
        bounds->above = other->above;
}

struct base_slice lsmi_bounds_encode(const struct lsmi_clustering_bounds *bounds,
                                     uint8_t out[LSMI_BOUNDS_ENCODED_MAX])
{
    uint8_t *end = base_put_bytes(out, lsmi_key_prefix_view(&bounds->below));
    end = base_put_bytes(end, lsmi_key_prefix_view(&bounds->above));
    return base_slice(out, (size_t)(end - out));
}

bool lsmi_bounds_decode(struct base_slice bytes, struct lsmi_clustering_bounds *out)
{
    struct base_reader in = base_reader(bytes);
    struct base_slice below, above;
    if (!base_get_bytes(&in, &below) || !base_get_bytes(&in, &above) || base_reader_left(&in) ||
        below.len == 0 || below.len > LSMI_BOUND_LEN_MAX || above.len > LSMI_BOUND_LEN_MAX ||
        base_slice_compare(below, above) >= 0)
        return false;
    set_prefix(&out->below, below);
    set_prefix(&out->above, above);
    return true;
}
