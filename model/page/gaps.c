/* The gaps of a page, and lists of omitted ranges (model/page/gaps.h). */
#include "model/page/gaps.h"

#include "base/checksum.h"
#include "model/type/key.h"

static bool precedes(struct base_slice a, struct base_slice b, bool reversed)
{
    const int order = base_slice_compare(a, b);
    return reversed ? order > 0 : order < 0;
}

/* Gaps. */

void model_gap_init(struct model_gap *gap)
{
    *gap = (struct model_gap){0};
    base_buf_init(&gap->near, MODEL_CKEY_LEN_MAX);
    base_buf_init(&gap->far, MODEL_CKEY_LEN_MAX);
}

void model_gap_fini(struct model_gap *gap)
{
    base_buf_fini(&gap->near);
    base_buf_fini(&gap->far);
}

struct gap_search {
    struct model_gap current, *largest;
    bool has_largest, is_reversed;
    uint8_t near_side, far_side; /* MODEL_KEY_BEFORE and MODEL_KEY_AFTER, in reading order */
    /* The range tombstone that is open, and the position in the current gap from which it is. */
    struct model_deletion open;
    struct base_slice open_from;
    struct base_slice omissions;
};

static void add_to_hash(struct model_gap *gap, struct base_slice bytes)
{
    gap->hash = base_checksum_seeded(bytes.data, bytes.len, gap->hash);
}

/* Hashes the open range tombstone up to `position`. Markers themselves cannot be hashed, because a
 * read of only the gap has other ones at its bounds. */
static void advance_open_tombstone(struct gap_search *s, struct base_slice position)
{
    if (!model_deletion_is_none(s->open) && !base_slice_equal(s->open_from, position)) {
        uint8_t times[16];
        base_put_le64(times, (uint64_t)s->open.ts);
        base_put_le64(times + 8, (uint64_t)s->open.local_s);
        add_to_hash(&s->current, s->open_from);
        add_to_hash(&s->current, position);
        add_to_hash(&s->current, base_slice(times, sizeof times));
    }
    s->open_from = position;
}

/* Moves the near bound of a gap from the end of the partition to its first item, or to an earlier
 * omission, with which it then makes one range. Returns false on NOMEM. */
static bool trim_near_bound(struct gap_search *s, struct base_slice first_key)
{
    struct base_reader in = base_reader(s->omissions);
    struct base_slice omitted;
    if (!base_get_bytes(&in, &omitted) || precedes(first_key, omitted, s->is_reversed))
        return model_position_set(&s->current.near, first_key, s->near_side);
    return !model_ckey_is_valid(omitted, false) ||
           model_position_set(&s->current.near, omitted, s->near_side);
}

/* Extends the current gap over a dead row or a marker. Returns false on NOMEM. */
static bool pass_dead_item(struct gap_search *s, const struct model_item *item)
{
    struct model_gap *gap = &s->current;
    if (gap->item_count++ == 0 && !gap->near.len && !trim_near_bound(s, item->ckey))
        return false;

    if (item->kind == MODEL_ITEM_MARKER) {
        advance_open_tombstone(s, item->ckey);
        s->open = s->is_reversed ? item->before : item->after;
    } else {
        add_to_hash(gap, item->ckey);
        add_to_hash(gap, item->row);
    }
    return model_position_set(&gap->far, item->ckey, s->far_side);
}

/* Ends the current gap at its `far` bound. */
static void end_gap(struct gap_search *s)
{
    struct model_gap *gap = &s->current;
    advance_open_tombstone(s, base_buf_view(&gap->far));
    if (s->has_largest && gap->item_count <= s->largest->item_count)
        return;

    const struct model_gap smaller = *s->largest;
    *s->largest = *gap;
    *gap = smaller;
    s->largest->hash |= 1;
    s->has_largest = true;
}

/* Ends the current gap at a live row, and begins the next one. Returns false on NOMEM. */
static bool pass_live_row(struct gap_search *s, struct base_slice ckey)
{
    struct model_gap *gap = &s->current;
    if (!model_position_set(&gap->far, ckey, s->near_side))
        return false;
    end_gap(s);

    gap->item_count = gap->hash = gap->far.len = 0;
    if (!model_position_set(&gap->near, ckey, s->far_side))
        return false;
    s->open_from = base_buf_view(&gap->near);
    return true;
}

static int pass_items(struct gap_search *s, struct model_source *source, int64_t now_s)
{
    const struct model_purge purge = {.now_s = now_s, .live_only = true};
    BASE_AUTO_BUF(scratch, SIZE_MAX);
    struct model_partition partition;
    BASE_TRY(source->ops->partition(source, &partition, NULL));

    for (struct model_item item; partition.pkey.len;) {
        bool is_changed, is_live = false;
        BASE_TRY(source->ops->next(source, &item, NULL));
        if (item.kind == MODEL_ITEM_END)
            break;

        base_buf_reset(&scratch);
        if (item.kind == MODEL_ITEM_ROW)
            BASE_TRY(model_row_purge(item.row, &purge, &scratch, &is_changed, &is_live));
        if (!(is_live ? pass_live_row(s, item.ckey) : pass_dead_item(s, &item)))
            return BASE_E_NOMEM;
    }
    return BASE_OK;
}

/* Sets a bound of a gap to the position after `resumed`, or else to `bound`, unless both are
 * empty. */
static int set_bound(const struct gap_search *s, struct base_slice resumed, struct base_slice bound,
                     struct base_buf *out)
{
    if (!resumed.len)
        return bound.len ? base_buf_set(out, bound) : BASE_OK;
    return model_position_set(out, resumed, s->far_side) ? BASE_OK : BASE_E_NOMEM;
}

int model_gap_find_largest(struct base_slice page, const struct model_page_end *end,
                           const struct model_read *cmd, struct base_slice after_ckey,
                           struct base_slice omissions, struct model_gap *out)
{
    const struct model_range slice = cmd->slices.ranges[0];
    struct gap_search s = {.largest = out,
                           .is_reversed = cmd->reversed,
                           .near_side = cmd->reversed ? MODEL_KEY_AFTER : MODEL_KEY_BEFORE,
                           .far_side = cmd->reversed ? MODEL_KEY_BEFORE : MODEL_KEY_AFTER,
                           .open = MODEL_DELETION_NONE,
                           .omissions = omissions};
    struct model_source *source;
    BASE_TRY(model_page_open_source(page, cmd->reversed, NULL, &source, NULL));
    model_gap_init(&s.current);

    int rc = set_bound(&s, after_ckey, cmd->reversed ? slice.hi : slice.lo, &s.current.near);
    if (rc == BASE_OK)
        rc = pass_items(&s, source, cmd->now_s);
    if (rc == BASE_OK)
        rc = set_bound(&s, end->ckey, cmd->reversed ? slice.lo : slice.hi, &s.current.far);
    if (rc == BASE_OK)
        end_gap(&s);

    model_gap_fini(&s.current);
    model_source_close(source);
    return rc;
}

/* Omissions. */

bool model_omissions_are_valid(struct base_slice omissions)
{
    struct base_reader in = base_reader(omissions);
    size_t count = 0;
    for (struct base_slice position; base_reader_left(&in); count++)
        if (!base_get_bytes(&in, &position) || !model_position_is_valid(position))
            return false;
    return count % 2 == 0;
}

struct base_slice model_omissions_take(struct base_slice omissions,
                                       const struct model_page_end *end, bool reversed)
{
    struct base_reader in = base_reader(omissions);
    struct base_slice near, far, taken = base_slice(omissions.data, 0);
    while (base_get_bytes(&in, &near) && base_get_bytes(&in, &far) &&
           (!end->ckey.len || precedes(near, end->ckey, reversed)))
        taken.len = omissions.len - base_reader_left(&in);
    return taken;
}

struct base_slice model_omissions_find_difference(struct base_slice a, struct base_slice b,
                                                  bool reversed)
{
    struct base_reader in_a = base_reader(a), in_b = base_reader(b);
    for (;;) {
        struct base_slice at_a, at_b;
        const bool has_a = base_get_bytes(&in_a, &at_a), has_b = base_get_bytes(&in_b, &at_b);
        if (!has_a || !has_b)
            return has_a ? at_a : has_b ? at_b : (struct base_slice){0};
        if (!base_slice_equal(at_a, at_b))
            return precedes(at_a, at_b, reversed) ? at_a : at_b;
    }
}

void model_omissions_add_to_digest(struct base_slice omissions,
                                   uint8_t digest[MODEL_PAGE_DIGEST_LEN])
{
    if (omissions.len)
        base_put_le64(digest,
                      base_checksum_seeded(omissions.data, omissions.len, base_get_le64(digest)));
}
