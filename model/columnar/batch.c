/* Which rows of a columnar block may form a batch (columnar.h).
 *
 * If the summary does not vouch for all rows, the first reader marks those that need the merge, in
 * struct model_columnar_marks. A mark is always safe, because it only sends a row through the
 * merge, and none is ever removed. Threads that read at different times can therefore share the
 * marks without a lock: each adds its own, and then publishes the time until which they suffice. */
#include "model/columnar/columnar.h"

#include "model/schema/table.h"

enum { WORD_BITS = 64 };

/* The times of a row's liveness and live cells. What has no TTL expires at INT64_MAX. */
struct lifetime {
    int64_t first_expiry_s, last_expiry_s, ts_min, ts_max;
};

static inline void extend(struct lifetime *life, struct model_item_times t)
{
    const int64_t ts = (int64_t)t.ts, expires_s = t.ttl ? (int64_t)t.local_s : INT64_MAX;
    life->first_expiry_s = expires_s < life->first_expiry_s ? expires_s : life->first_expiry_s;
    life->last_expiry_s = expires_s > life->last_expiry_s ? expires_s : life->last_expiry_s;
    life->ts_min = ts < life->ts_min ? ts : life->ts_min;
    life->ts_max = ts > life->ts_max ? ts : life->ts_max;
}

static inline struct model_item_times get_row_times(const struct model_columnar *b, uint32_t i,
                                                    uint64_t flags)
{
    return model_columnar_get_row_times(b, i, flags, model_numbers_get_or_zero(b->times.ts, i));
}

/* Returns the lifetime of row i. The cells of a collection are assumed to have any times. */
static struct lifetime get_lifetime(const struct model_columnar *b, uint32_t i)
{
    struct lifetime life = {INT64_MAX, INT64_MIN, INT64_MAX, MODEL_TS_NONE};
    const uint64_t flags = model_numbers_get(b->flags, i);
    const struct model_item_times row = get_row_times(b, i, flags);
    if (flags & MODEL_ROW_LIVENESS)
        extend(&life, row);
    for (size_t k = 0; k < b->column_count; k++) {
        const struct model_columnar_times *times = &b->columns[k].times;
        const uint64_t form = model_numbers_get(b->columns[k].forms, i);
        if (form == MODEL_COLUMNAR_ENCODED)
            return (struct lifetime){b->summary.expires_s, INT64_MAX, MODEL_TS_NONE, INT64_MAX};
        if (form & (MODEL_COLUMNAR_ABSENT | MODEL_CELL_DEAD))
            continue;
        extend(&life, model_columnar_get_cell_times(times, i, form, row));
    }
    return life;
}

int64_t model_columnar_get_first_expiry(const struct model_columnar *b, uint32_t i)
{
    return get_lifetime(b, i).first_expiry_s;
}

/* Returns true only if row i, which has no view liveness cell, would not make a block IRREGULAR. */
static bool is_regular(const struct model_columnar *b, uint32_t i)
{
    const uint64_t flags = model_numbers_get(b->flags, i);
    if (flags & (MODEL_ROW_ORIGINALS | MODEL_ROW_LATER))
        return false;
    if (BASE_LIKELY((flags & (MODEL_ROW_LIVENESS | MODEL_ROW_DELETION)) == MODEL_ROW_LIVENESS))
        return true;

    int64_t deleted_ts = MODEL_TS_NONE;
    if (flags & MODEL_ROW_DELETION) {
        uint8_t scratch[MODEL_STRINGS_SCRATCH_LEN];
        struct base_reader in = base_reader(model_strings_get(&b->extras, i, scratch));
        uint64_t age;
        if (!base_get_varint(&in, &age))
            return false;
        deleted_ts =
            (int64_t)(model_numbers_get_or_zero(b->times.ts, i) - (uint64_t)base_unzigzag(age));
    }

    const struct lifetime life = get_lifetime(b, i);
    return life.ts_min <= life.ts_max && life.ts_min > deleted_ts;
}

/* Returns whether every row has a TTL, and all its cells expire with its liveness. */
static bool expires_by_row(const struct model_columnar *b)
{
    for (const struct model_columnar_column *c = b->columns; c < b->columns + b->column_count; c++)
        if (!c->forms->is_constant || !(c->forms->base & MODEL_CELL_EXPIRING) || c->times.local_s)
            return false;
    return b->flags->is_constant && b->flags->base & MODEL_ROW_LIVENESS_TTL;
}

/* Ensures that the marks suffice for a read at `now_s`, and returns them. */
static struct model_columnar_marks *update_marks(const struct model_columnar *b, int64_t now_s)
{
    struct model_columnar_marks *marks = (struct model_columnar_marks *)(uintptr_t)&b->marks;
    if (now_s < atomic_load(&marks->valid_before_s))
        return marks;

    const bool has_expired = b->summary.expires_s <= now_s, by_row = expires_by_row(b);
    int64_t valid_before_s = has_expired ? INT64_MAX : b->summary.expires_s,
            dead_from_s = INT64_MIN;
    uint64_t words[BASE_COUNT(marks->rows)] = {0};

    /* Mark the rows that are irregular or have expired data. */
    for (uint32_t i = 0; b->summary.flags & MODEL_COLUMNAR_IRREGULAR && i < b->row_count; i++)
        if (!is_regular(b, i))
            words[i / WORD_BITS] |= UINT64_C(1) << i % WORD_BITS;

    for (uint32_t i = 0; has_expired && i < b->row_count; i++) {
        struct lifetime life;
        if (by_row)
            life.first_expiry_s = life.last_expiry_s =
                (int64_t)get_row_times(b, i, MODEL_ROW_LIVENESS_TTL).local_s;
        else
            life = get_lifetime(b, i);
        if (life.first_expiry_s <= now_s)
            words[i / WORD_BITS] |= UINT64_C(1) << i % WORD_BITS;
        else if (life.first_expiry_s < valid_before_s)
            valid_before_s = life.first_expiry_s;
        dead_from_s = life.last_expiry_s > dead_from_s ? life.last_expiry_s : dead_from_s;
    }

    /* The marks are published before the time up to which they are valid, because other threads may
     * be reading the block. */
    for (size_t k = 0; k < BASE_COUNT(words); k++)
        if (words[k])
            atomic_fetch_or(&marks->rows[k], words[k]);
    if (has_expired)
        atomic_store(&marks->dead_from_s, dead_from_s);
    atomic_store(&marks->valid_before_s, valid_before_s);
    return marks;
}

/* A run of `count` rows in reading order. */
struct run {
    uint32_t first, count;
    bool reversed;
};

/* Returns the number of rows of the run that precede its first marked one. */
static uint32_t count_unmarked(struct model_columnar_marks *marks, struct run run)
{
    uint32_t count = 0;
    while (count < run.count) {
        const uint32_t i = run.reversed ? run.first - count : run.first + count;
        const uint32_t passed = run.reversed ? WORD_BITS - 1 - i % WORD_BITS : i % WORD_BITS;
        const uint64_t word = atomic_load(&marks->rows[i / WORD_BITS]);
        const uint64_t rest = run.reversed ? word << passed : word >> passed;
        if (rest) {
            count += (uint32_t)(run.reversed ? __builtin_clzll(rest) : __builtin_ctzll(rest));
            break;
        }
        count += WORD_BITS - passed;
    }
    return count < run.count ? count : run.count;
}

/* Returns the number of rows at the start of the run that are live and keep their values. */
static uint32_t count_live(const struct model_columnar *b, struct run run,
                           const struct model_batch_limits *limits)
{
    const struct model_columnar_summary *summary = &b->summary;
    const struct model_purge *purge = limits->purge;
    const int64_t now_s = purge ? purge->now_s : INT64_MIN;
    if (summary->ts_min <= limits->deleted_ts ||
        (limits->excludes_tombstones && summary->flags & MODEL_COLUMNAR_HAS_TOMBSTONES))
        return 0;

    /* Cells of a dropped column must be filtered row by row. */
    for (size_t i = 0; purge && i < purge->drop_filter_count; i++) {
        const struct model_drop_filter *dropped = &purge->drop_filters[i];
        if ((!dropped->is_readded || summary->ts_min <= dropped->ts_max) &&
            model_columnar_find_column(b, dropped->id))
            return 0;
    }

    if (!(summary->flags & MODEL_COLUMNAR_IRREGULAR) && summary->expires_s > now_s)
        return run.count;
    if (model_columnar_find_column(b, MODEL_COLUMN_VIEW_LIVENESS))
        return 0;
    return count_unmarked(update_marks(b, now_s), run);
}

/* Returns the number of rows at the start of the run of which nothing is live. */
static uint32_t count_dead(const struct model_columnar *b, struct run run,
                           const struct model_batch_limits *limits)
{
    /* What has no TTL must not expire even at the greatest time. */
    const int64_t now_s = limits->purge->now_s - (limits->purge->now_s == INT64_MAX);
    if (b->summary.expires_s <= now_s && atomic_load(&update_marks(b, now_s)->dead_from_s) <= now_s)
        return run.count;
    for (uint32_t k = 0; k < run.count; k++) {
        const struct lifetime life = get_lifetime(b, run.reversed ? run.first - k : run.first + k);
        if (life.last_expiry_s > now_s && life.ts_max > limits->deleted_ts)
            return k;
    }
    return run.count;
}

struct model_batch model_columnar_get_batch(const struct model_columnar *b, uint32_t begin,
                                            uint32_t end, bool reversed,
                                            const struct model_batch_limits *limits)
{
    const uint32_t offered = end - begin;
    const uint32_t wanted = offered < limits->rows_max ? offered : (uint32_t)limits->rows_max;

    if (limits->ckey.len && reversed) {
        const uint32_t first = model_columnar_find_row(b, limits->ckey, true);
        begin = first > begin ? first : begin;
    } else if (limits->ckey.len) {
        const uint32_t stop = model_columnar_find_row(b, limits->ckey, false);
        end = stop < end ? stop : end;
    }
    if (begin >= end || (limits->rejected && limits->rejected->block != b))
        return (struct model_batch){0};

    const struct run run = {reversed ? end - 1 : begin, end - begin < wanted ? end - begin : wanted,
                            reversed};
    const uint32_t count = limits->rejected     ? run.count
                           : limits->wants_dead ? count_dead(b, run, limits)
                                                : count_live(b, run, limits);

    if (count == 0 || (limits->is_large && count < b->row_count / 16))
        return (struct model_batch){0};
    return (struct model_batch){.block = b,
                                .begin = reversed ? end - count : begin,
                                .end = reversed ? end : begin + count,
                                .is_interrupted = count < wanted,
                                .rest = offered - count};
}
