/* Conversion of clustering restrictions to slices: sorted, disjoint ranges of encoded clustering
 * keys (model/type/key.h).
 *
 * EQ and IN restrictions produce one key prefix for each combination of values. They may be
 * followed by one slice restriction, which ends the prefix. A multi-column bound is a single range
 * if all its columns sort in the same direction. Otherwise it is a union of one range per column:
 * (a, b) > (1, 2) means a > 1, or a = 1 and b > 2. With two bounds, the result is the intersection
 * of their ranges. The rows that != and NOT IN exclude are then cut out of the result.
 *
 * Invariants:
 * 1. Ranges never overlap, whether they have the same prefix or different ones.
 * 2. The result is ascending and has no duplicates, regardless of the order and repetition of IN
 *    values. Ranges that meet at the same position between rows are merged. */
#include "base/container/arena_array.h"
#include "cql/core/execution.h"
#include "cql/expr/expr.h"
#include "cql/restrictions/restrictions.h"
#include "model/schema/table.h"
#include "model/type/key.h"

#define RANGES_MAX 65535

/* The state of one conversion. `ranges` collects the result, unsorted until merge_ranges(). */
struct slice_builder {
    const struct cqli_restrictions *restrictions;
    struct cqli_eval *eval;
    struct model_range *ranges;
    size_t count, cap;
};

/* Encodes a key from `prefix`, the values of `count` columns starting at `first`, and the position
 * byte `position` unless it is 0. */
static int make_key(struct slice_builder *s, struct base_slice prefix, uint32_t first,
                    uint32_t count, const struct base_slice *values, uint8_t position,
                    struct base_slice *out)
{
    struct base_buf key;
    base_buf_init_in_arena(&key, s->eval->arena, MODEL_CKEY_LEN_MAX + 1);

    size_t len = prefix.len + 1;
    for (uint32_t i = 0; i < count; i++)
        len += values[i].len + 8;
    int rc = base_buf_reserve(&key, len < MODEL_CKEY_LEN_MAX ? len : MODEL_CKEY_LEN_MAX);
    if (rc == BASE_OK)
        rc = base_buf_put_slice(&key, prefix);

    for (uint32_t i = 0; rc == BASE_OK && i < count; i++) {
        const struct model_column *column = &s->restrictions->table->columns[first + i];
        rc = model_ckey_put_bound(column->type, column->descending, values[i], 0, &key,
                                  s->eval->err);
    }
    if (rc == BASE_OK && position)
        rc = model_ckey_end(position, &key);

    if (rc == BASE_E_NOMEM)
        return cqli_eval_no_memory(s->eval);
    *out = base_buf_view(&key);
    return rc;
}

static int too_many_ranges_error(const struct slice_builder *s)
{
    return base_err_set(
        s->eval->err, BASE_E_INVALID,
        "The IN restrictions on the clustering columns have too many combinations: more than %u",
        (unsigned)RANGES_MAX);
}

static int add_range(struct slice_builder *s, struct base_slice lo, struct base_slice hi)
{
    if (base_arena_array_reserve(s->eval->arena, (void **)&s->ranges, &s->cap, s->count + 1,
                                 sizeof *s->ranges) != BASE_OK)
        return cqli_eval_no_memory(s->eval);
    if (s->count == RANGES_MAX)
        return too_many_ranges_error(s);
    s->ranges[s->count++] = (struct model_range){lo, hi};
    return BASE_OK;
}

/* One bound of a slice restriction. In a SELECT, a null bound sorts below every value, so as an
 * upper bound it matches nothing. */

struct bound {
    uint32_t first, count;
    const struct base_slice *values;
    bool start, inclusive; /* `start` is set for a lower bound (> or >=) */
};

/* Computes the range of rows under `prefix` that equal the bound in its first `equal_count` columns
 * and satisfy it in the rest of its first `count`, which all have the same clustering order. */
static int bound_range(struct slice_builder *s, struct base_slice prefix, const struct bound *b,
                       uint32_t equal_count, uint32_t count, struct model_range *out)
{
    bool low = b->start != s->restrictions->table->columns[b->first + equal_count].descending;
    bool before = low == (count == b->count && b->inclusive);
    *out = (struct model_range){{0}, {0}}; /* unbounded, unless limited to the prefix below */
    BASE_TRY(make_key(s, prefix, b->first, count, b->values,
                      before ? MODEL_KEY_BEFORE : MODEL_KEY_AFTER, low ? &out->lo : &out->hi));
    if (!prefix.len && !equal_count)
        return BASE_OK;
    return make_key(s, prefix, b->first, equal_count, b->values,
                    low ? MODEL_KEY_AFTER : MODEL_KEY_BEFORE, low ? &out->hi : &out->lo);
}

/* Returns true if all columns of the bound have the same clustering order. */
static bool has_uniform_order(const struct slice_builder *s, const struct bound *b)
{
    const struct model_column *columns = &s->restrictions->table->columns[b->first];
    for (uint32_t i = 1; i < b->count; i++) {
        if (columns[i].descending != columns[0].descending)
            return false;
    }
    return true;
}

/* Computes the ranges that satisfy bound `b` under `prefix`. Stores at most b->count ranges in
 * `out`, or one for an absent bound. */
static int bound_ranges(struct slice_builder *s, struct base_slice prefix, const struct bound *b,
                        struct model_range *out, uint32_t *count)
{
    *count = 1;
    if (b->count == 0) {
        out[0] = (struct model_range){{0}, {0}};
        if (!prefix.len)
            return BASE_OK;
        BASE_TRY(make_key(s, prefix, 0, 0, NULL, MODEL_KEY_BEFORE, &out[0].lo));
        return make_key(s, prefix, 0, 0, NULL, MODEL_KEY_AFTER, &out[0].hi);
    }
    if (has_uniform_order(s, b))
        return bound_range(s, prefix, b, 0, b->count, &out[0]);
    *count = b->count;
    for (uint32_t i = 0; i < b->count; i++)
        BASE_TRY(bound_range(s, prefix, b, i, i + 1, &out[i]));
    return BASE_OK;
}

/* Adds the ranges under `prefix` that satisfy both bounds. */
static int add_slice_ranges(struct slice_builder *s, struct base_slice prefix,
                            const struct bound *lo, const struct bound *hi)
{
    uint32_t lo_count, hi_count;
    struct model_range *a = base_arena_alloc(s->eval->arena,
                                             (lo->count + hi->count + 2) * sizeof *a),
                       *b = a + lo->count + 1;
    if (!a)
        return cqli_eval_no_memory(s->eval);

    BASE_TRY(bound_ranges(s, prefix, lo, a, &lo_count));
    BASE_TRY(bound_ranges(s, prefix, hi, b, &hi_count));

    /* Intersect each range of the lower bound with each range of the upper bound. */
    for (uint32_t i = 0; i < lo_count; i++) {
        for (uint32_t j = 0; j < hi_count; j++) {
            struct base_slice from = base_slice_compare(a[i].lo, b[j].lo) >= 0 ? a[i].lo : b[j].lo;
            bool a_ends_first =
                b[j].hi.len == 0 || (a[i].hi.len && base_slice_compare(a[i].hi, b[j].hi) <= 0);
            struct base_slice to = a_ends_first ? a[i].hi : b[j].hi;
            if (from.len && to.len && base_slice_compare(from, to) >= 0)
                continue; /* both ends lie between rows, so equal ends enclose none */
            BASE_TRY(add_range(s, from, to));
        }
    }
    return BASE_OK;
}

/* Evaluates one bound of the slice restriction `c`. Sets *nothing if a SELECT has a null upper
 * bound. */
static int eval_bound(struct slice_builder *s, const struct cqli_restriction *c,
                      const struct cqli_operand *operand, bool start, bool inclusive,
                      struct bound *out, bool *nothing)
{
    struct base_slice *values =
        base_arena_alloc(s->eval->arena, (operand->count + 1) * sizeof *values);
    *out = (struct bound){.first = c->first,
                          .count = operand->count,
                          .values = values,
                          .start = start,
                          .inclusive = inclusive};
    if (!values)
        return cqli_eval_no_memory(s->eval);

    if (!operand->count)
        return BASE_OK;

    if (s->restrictions->use == CQLI_FOR_SELECT && !operand->whole && !c->multi && !c->is_between) {
        struct cql_value value;
        int rc = cqli_expr_eval(operand->items[0], s->eval, &value);
        if (rc != BASE_OK || value.state == CQL_VALUE_NULL) {
            out->count = 0;
            *nothing = *nothing || !start;
            return rc;
        }
    }
    return cqli_operand_eval(s->restrictions, c->first, operand, s->eval, values);
}

/* Prefixes. */

struct prefix {
    struct base_slice key; /* encoded, without a position byte */
    size_t len;            /* total length of its values in bytes */
};
struct prefixes {
    struct prefix *items;
    size_t count;
};

/* Replaces `prefixes` by their Cartesian product with the values of the EQ or IN restriction
 * `c`. */
static int extend_prefixes(struct slice_builder *s, struct prefixes *prefixes,
                           const struct cqli_restriction *c)
{
    struct cqli_alternatives alternatives;
    BASE_TRY(cqli_alternatives(s->restrictions, c, s->eval, &alternatives));
    if (alternatives.count && prefixes->count > RANGES_MAX / alternatives.count)
        return too_many_ranges_error(s);

    size_t n = 0;
    struct prefix *items = base_arena_alloc(
        s->eval->arena, (prefixes->count * alternatives.count + 1) * sizeof *items);
    if (!items)
        return cqli_eval_no_memory(s->eval);

    for (size_t i = 0; i < prefixes->count; i++) {
        for (size_t j = 0; j < alternatives.count; j++) {
            const struct base_slice *values = alternatives.values + j * alternatives.width;
            struct prefix *item = &items[n++];
            BASE_TRY(
                make_key(s, prefixes->items[i].key, c->first, c->count, values, 0, &item->key));
            item->len = prefixes->items[i].len;
            for (uint32_t k = 0; k < c->count; k++)
                item->len += values[k].len;
        }
    }
    *prefixes = (struct prefixes){items, n};
    return BASE_OK;
}

/* Adds a range for all rows of each prefix. If `whole` is set, each prefix is a full clustering key
 * and selects one row, and a write is rejected if that key is too long to store. */
static int add_prefix_ranges(struct slice_builder *s, const struct prefixes *prefixes, bool whole)
{
    for (size_t i = 0; i < prefixes->count; i++) {
        struct base_slice lo = {0}, hi, key = prefixes->items[i].key;
        if (whole && s->restrictions->use != CQLI_FOR_SELECT)
            BASE_TRY(model_key_check_length(prefixes->items[i].len, s->eval->err));
        BASE_TRY(make_key(s, key, 0, 0, NULL, whole ? MODEL_KEY_AT : MODEL_KEY_BEFORE, &lo));
        hi = lo;
        if (!whole)
            BASE_TRY(make_key(s, key, 0, 0, NULL, MODEL_KEY_AFTER, &hi));
        BASE_TRY(add_range(s, lo, hi));
    }
    return BASE_OK;
}

/* Sorts the ranges, drops duplicates, joins adjacent ones and stores the result in out->slices. */
static void merge_ranges(struct slice_builder *s, struct cqli_target *out)
{
    size_t n = 0;
    if (s->count > 1)
        qsort(s->ranges, s->count, sizeof *s->ranges, model_compare_ranges);
    for (size_t i = 0; i < s->count; i++) {
        struct model_range *last = n ? &s->ranges[n - 1] : NULL;
        if (last && model_compare_ranges(last, &s->ranges[i]) == 0)
            continue;
        if (last && last->hi.len && base_slice_equal(last->hi, s->ranges[i].lo))
            last->hi = s->ranges[i].hi;
        else
            s->ranges[n++] = s->ranges[i];
    }
    out->slices = (struct model_slices){s->ranges, n};
    out->nothing = out->nothing || n == 0;
}

/* Exclusions. */

/* Adds the parts of `range` that lie outside the holes, which are sorted by their start and may be
 * nested. Advances *next past the holes that cannot affect a later range. */
static int add_range_without_holes(struct slice_builder *s, struct model_range range,
                                   const struct slice_builder *holes, size_t *next)
{
    for (; *next < holes->count; ++*next) {
        const struct model_range *hole = &holes->ranges[*next];
        if (range.hi.len && base_slice_compare(hole->lo, range.hi) >= 0)
            break;
        if (base_slice_compare(hole->lo, range.lo) > 0)
            BASE_TRY(add_range(s, range.lo, hole->lo));
        if (range.hi.len && base_slice_compare(hole->hi, range.hi) >= 0)
            return BASE_OK;
        if (base_slice_compare(hole->hi, range.lo) > 0)
            range.lo = hole->hi;
    }
    /* NOT IN () leaves the range unbounded, which would also select a static row on its own. */
    static const uint8_t before_all[] = {MODEL_KEY_BEFORE};
    if (!range.lo.len && !range.hi.len)
        range.lo = base_slice(before_all, sizeof before_all);
    return add_range(s, range.lo, range.hi);
}

/* Removes from out->slices the rows that `slice` excludes under each of the prefixes. */
static int apply_exclusions(const struct slice_builder *s, const struct prefixes *prefixes,
                            const struct cqli_restriction *slice, struct cqli_target *out)
{
    struct slice_builder holes = {.restrictions = s->restrictions, .eval = s->eval}, rest = holes;
    for (const struct cqli_restriction *x = slice->excluded; x; x = x->excluded) {
        struct prefixes excluded = *prefixes;
        BASE_TRY(extend_prefixes(&holes, &excluded, x));
        BASE_TRY(add_prefix_ranges(&holes, &excluded, false));
    }
    if (holes.count > 1)
        qsort(holes.ranges, holes.count, sizeof *holes.ranges, model_compare_ranges);
    for (size_t i = 0, next = 0; i < out->slices.count; i++)
        BASE_TRY(add_range_without_holes(&rest, out->slices.ranges[i], &holes, &next));
    out->slices = (struct model_slices){rest.ranges, rest.count};
    out->nothing = out->nothing || rest.count == 0;
    return BASE_OK;
}

int cqli_restrictions_eval_slices(const struct cqli_restrictions *r, struct cqli_eval *eval,
                                  struct cqli_target *out)
{
    struct slice_builder s = {.restrictions = r, .eval = eval};
    struct prefix empty = {0};
    struct prefixes prefixes = {&empty, 1};
    uint32_t position = 0, i = 0;
    const struct cqli_restriction *c;

    /* The leading EQ and IN restrictions give the prefixes. At most one slice restriction follows
     * them. */
    while ((c = cqli_clustering_next(r, &i)) && !c->is_filter &&
           c->kind != CQLI_RESTRICTION_SLICE) {
        BASE_TRY(extend_prefixes(&s, &prefixes, c));
        position += c->count;
    }
    const struct cqli_restriction *slice = c && !c->is_filter ? c : NULL;
    bool none = position == 0 && !slice;

    /* Without clustering columns, a named partition has one row, so it is requested as a single-row
     * read (see lsm_read_may_wait()). */
    if (none && (r->table->clustering_count || (r->use == CQLI_FOR_SELECT && !out->pkeys))) {
        out->slices = model_slices_all;
        return BASE_OK;
    }

    if (!slice) {
        BASE_TRY(add_prefix_ranges(&s, &prefixes, position == r->table->clustering_count));
    } else {
        struct bound lo, hi;
        BASE_TRY(eval_bound(&s, slice, &slice->lo, true, slice->lo_inclusive, &lo, &out->nothing));
        BASE_TRY(eval_bound(&s, slice, &slice->hi, false, slice->hi_inclusive, &hi, &out->nothing));
        for (size_t n = 0; n < prefixes.count; n++)
            BASE_TRY(add_slice_ranges(&s, prefixes.items[n].key, &lo, &hi));
    }

    merge_ranges(&s, out);
    /* Duplicate values count in the prefixes, and the parts of one slice count in the ranges. */
    out->ckey_product = prefixes.count < out->slices.count ? prefixes.count : out->slices.count;
    return slice && slice->excluded ? apply_exclusions(&s, &prefixes, slice, out) : BASE_OK;
}
