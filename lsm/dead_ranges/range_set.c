/* A small set of clustering ranges (lsm/dead_ranges/range_set.h). Each change rebuilds the set. */
#include "lsm/dead_ranges/range_set.h"

void lsmi_range_set_init(struct lsmi_range_set *set)
{
    base_buf_init(&set->bytes, SIZE_MAX);
    set->count = 0;
}

void lsmi_range_set_fini(struct lsmi_range_set *set)
{
    base_buf_fini(&set->bytes);
}

void lsmi_range_set_clear(struct lsmi_range_set *set)
{
    base_buf_reset(&set->bytes);
    set->count = 0;
}

static bool is_less(struct base_slice a, struct base_slice b)
{
    return base_slice_compare(a, b) < 0;
}

/* Appends a range that follows all others, unless it is empty or cannot be stored. */
static void append(struct lsmi_range_set *set, struct base_slice lo, struct base_slice hi)
{
    const size_t len = set->bytes.len;
    if (!is_less(lo, hi) || lo.len > LSMI_POSITION_LEN_MAX || hi.len > LSMI_POSITION_LEN_MAX)
        return;
    if (base_buf_put_bytes(&set->bytes, lo) == BASE_OK &&
        base_buf_put_bytes(&set->bytes, hi) == BASE_OK)
        set->count++;
    else
        set->bytes.len = len;
}

bool lsmi_range_set_contains(const struct lsmi_range_set *set, struct base_slice ckey)
{
    struct base_reader in = base_reader(base_buf_view(&set->bytes));
    for (struct model_range range; lsmi_range_set_next(&in, &range);)
        if (is_less(ckey, range.hi))
            return is_less(range.lo, ckey);
    return false;
}

/* If `from` has one range too many, the middle one is omitted. Reads with a LIMIT start at the ends
 * of a partition, so the ranges there are the most useful. */
void lsmi_range_set_copy(struct lsmi_range_set *set, const struct lsmi_range_set *from)
{
    const size_t omitted = from->count > LSMI_RANGE_SET_MAX ? from->count / 2 : SIZE_MAX;
    struct base_reader in = base_reader(base_buf_view(&from->bytes));
    struct model_range range;
    lsmi_range_set_clear(set);
    for (size_t i = 0; lsmi_range_set_next(&in, &range); i++)
        if (i != omitted)
            append(set, range.lo, range.hi);
}

void lsmi_range_set_add(struct lsmi_range_set *set, struct model_range range,
                        struct lsmi_range_set *scratch)
{
    struct base_reader in = base_reader(base_buf_view(&set->bytes));
    bool is_placed = false;
    if (!is_less(range.lo, range.hi) || range.lo.len > LSMI_POSITION_LEN_MAX ||
        range.hi.len > LSMI_POSITION_LEN_MAX)
        return;

    lsmi_range_set_clear(scratch);
    for (struct model_range old; lsmi_range_set_next(&in, &old);) {
        if (!is_placed && is_less(range.hi, old.lo)) {
            append(scratch, range.lo, range.hi);
            is_placed = true;
        }
        if (is_placed || is_less(old.hi, range.lo)) {
            append(scratch, old.lo, old.hi);
        } else {
            range.lo = is_less(old.lo, range.lo) ? old.lo : range.lo;
            range.hi = is_less(range.hi, old.hi) ? old.hi : range.hi;
        }
    }

    if (!is_placed)
        append(scratch, range.lo, range.hi);
    lsmi_range_set_copy(set, scratch);
}

void lsmi_range_set_subtract(struct lsmi_range_set *set, struct model_range range,
                             struct lsmi_range_set *scratch)
{
    struct base_reader in = base_reader(base_buf_view(&set->bytes));
    if (!is_less(range.lo, range.hi))
        return;
    lsmi_range_set_clear(scratch);
    for (struct model_range old; lsmi_range_set_next(&in, &old);) {
        append(scratch, old.lo, is_less(range.lo, old.hi) ? range.lo : old.hi);
        append(scratch, is_less(old.lo, range.hi) ? range.hi : old.lo, old.hi);
    }
    lsmi_range_set_copy(set, scratch);
}

/* Stores a slice in *out and returns 1, unless it is empty. */
static size_t put_slice(struct base_slice lo, struct base_slice hi, struct model_range *out)
{
    const struct base_slice unbounded = {0};
    if (is_less(hi, lo) || (base_slice_equal(lo, hi) && lo.data[lo.len - 1] != MODEL_KEY_AT))
        return 0;
    *out = (struct model_range){base_slice_equal(lo, model_position_first) ? unbounded : lo,
                                base_slice_equal(hi, model_position_last) ? unbounded : hi};
    return 1;
}

size_t lsmi_ranges_exclude(struct base_slice ranges, struct model_range slice,
                           struct model_range *out)
{
    struct model_range rest = lsmi_range_fill_bounds(slice), dead;
    struct base_reader in = base_reader(ranges);
    size_t count = 0;
    while (lsmi_range_set_next(&in, &dead) && is_less(dead.lo, rest.hi)) {
        if (!is_less(rest.lo, dead.hi))
            continue;
        count += put_slice(rest.lo, dead.lo, out + count);
        rest.lo = dead.hi;
    }
    return count + put_slice(rest.lo, rest.hi, out + count);
}
