/* Merging of restrictions on the same column, with Cassandra's rules for conflicts. Also checks
 * the order of clustering restrictions.
 *
 * Invariants:
 * 1. by_column[i] is NULL or covers column i.
 * 2. An EQ or IN is the only restriction on its columns. A slice has at most one lower and one
 *    upper bound, and any number of exclusions. */
#include "cql/expr/expr.h"
#include "cql/restrictions/restrictions.h"
#include "model/schema/table.h"

const char *cqli_common_columns(struct cqli_prepare *p, const struct cqli_restriction *a,
                                const struct cqli_restriction *b)
{
    struct base_buf text;
    base_buf_init_in_arena(&text, p->arena, 1 << 18);
    uint32_t from = a->first > b->first ? a->first : b->first;
    uint32_t to =
        a->first + a->count < b->first + b->count ? a->first + a->count : b->first + b->count;
    for (uint32_t i = from; i < to; i++) {
        if (base_buf_printf(&text, i > from ? ", %.*s" : "%.*s",
                            BASE_SLICE_ARG(p->table->columns[i].name)) != BASE_OK)
            return "";
    }
    return base_buf_put_u8(&text, 0) == BASE_OK ? (const char *)text.data : "";
}

/* Adds the single bound or exclusion of the new slice restriction `added` to `old`. */
static int merge_slices(struct cqli_prepare *p, struct cqli_restriction *old,
                        const struct cqli_restriction *added)
{
    if (old->first != added->first) {
        uint32_t later = old->first > added->first ? old->first : added->first;
        return base_err_set(p->err, BASE_E_INVALID,
                            "Column \"%.*s\" cannot be restricted by two inequalities not starting "
                            "with the same column",
                            BASE_SLICE_ARG(p->table->columns[later].name));
    }

    if (old->lo.count && added->lo.count)
        return base_err_set(p->err, BASE_E_INVALID,
                            "More than one restriction was found for the start bound on %s",
                            cqli_common_columns(p, old, added));
    if (old->hi.count && added->hi.count)
        return base_err_set(p->err, BASE_E_INVALID,
                            "More than one restriction was found for the end bound on %s",
                            cqli_common_columns(p, old, added));

    if (added->excluded) {
        added->excluded->excluded = old->excluded;
        old->excluded = added->excluded;
    } else if (added->lo.count) {
        old->lo = added->lo;
        old->lo_inclusive = added->lo_inclusive;
    } else {
        old->hi = added->hi;
        old->hi_inclusive = added->hi_inclusive;
    }

    old->is_between = old->is_between || added->is_between;
    old->multi = old->multi || added->multi;
    old->count = added->count > old->count ? added->count : old->count;
    return BASE_OK;
}

static bool has_like(const struct cqli_restriction *c)
{
    return c->contains && c->contains->op == MODEL_FILTER_LIKE;
}

/* Merges two restrictions of which at least one has a LIKE. `old` is neither an EQ nor an IN. */
static int merge_like(struct cqli_prepare *p, struct cqli_restriction *old,
                      const struct cqli_restriction *added)
{
    if (old->multi || added->multi || (!has_like(added) && added->kind != CQLI_RESTRICTION_SLICE))
        return base_err_set(p->err, BASE_E_INVALID,
                            "LIKE on %s cannot be combined with =, IN or a multi-column relation: "
                            "remove one of them",
                            cqli_common_columns(p, old, added));
    if (has_like(added)) {
        added->contains->next = old->contains;
        old->contains = added->contains;
        return BASE_OK;
    }
    old->kind = CQLI_RESTRICTION_SLICE;
    return merge_slices(p, old, added);
}

int cqli_restriction_merge(struct cqli_prepare *p, struct cqli_restriction *old,
                           const struct cqli_restriction *added)
{
    if (old->kind == CQLI_RESTRICTION_EQ)
        return base_err_set(
            p->err, BASE_E_INVALID,
            "%s cannot be restricted by more than one relation if it includes an Equal",
            cqli_common_columns(p, old, added));
    if (old->kind == CQLI_RESTRICTION_IN)
        return base_err_set(p->err, BASE_E_INVALID,
                            "%s cannot be restricted by more than one relation if it includes a IN",
                            cqli_common_columns(p, old, added));

    if (has_like(old) || has_like(added))
        return merge_like(p, old, added);

    if (old->kind == CQLI_RESTRICTION_CONTAINS) {
        if (added->kind != CQLI_RESTRICTION_CONTAINS)
            return base_err_set(p->err, BASE_E_INVALID,
                                "Collection column %s can only be restricted by CONTAINS, CONTAINS "
                                "KEY, or map-entry equality",
                                cqli_common_columns(p, old, added));
        struct cqli_containment **end = &old->contains;
        while (*end)
            end = &(*end)->next;
        *end = added->contains;
        return BASE_OK;
    }

    if (added->kind != CQLI_RESTRICTION_SLICE)
        return base_err_set(
            p->err, BASE_E_INVALID,
            "Column \"%s\" cannot be restricted by both an equality and an inequality relation",
            cqli_common_columns(p, old, added));
    return merge_slices(p, old, added);
}

static const struct cqli_restriction *last_clustering(const struct cqli_restrictions *r)
{
    for (size_t i = r->table->clustering_count; i-- > 0;) {
        if (r->by_column[r->table->partition_key_count + i])
            return r->by_column[r->table->partition_key_count + i];
    }
    return NULL;
}

/* Applies Cassandra's check that no clustering column after a slice is restricted, unless filtering
 * is allowed or an index supports `added`. `last` is the existing restriction on the highest
 * clustering column, or NULL. */
static int check_order(struct cqli_prepare *p, const struct cqli_restrictions *r,
                       const struct cqli_restriction *last, const struct cqli_restriction *added)
{
    const struct model_table *table = p->table;
    if (!last || r->allow_filtering || added->indexed)
        return BASE_OK;

    if (last->kind == CQLI_RESTRICTION_SLICE && added->first > last->first)
        return base_err_set(p->err, BASE_E_INVALID,
                            "Clustering column \"%.*s\" cannot be restricted "
                            "(preceding column \"%.*s\" is restricted by a non-EQ relation)",
                            BASE_SLICE_ARG(table->columns[added->first].name),
                            BASE_SLICE_ARG(table->columns[last->first].name));

    if (added->first < last->first && added->kind == CQLI_RESTRICTION_SLICE) {
        uint32_t next = added->first + 1;
        while (!r->by_column[next])
            next++;
        return base_err_set(p->err, BASE_E_INVALID,
                            "PRIMARY KEY column \"%.*s\" cannot be restricted "
                            "(preceding column \"%.*s\" is restricted by a non-EQ relation)",
                            BASE_SLICE_ARG(table->columns[next].name),
                            BASE_SLICE_ARG(table->columns[added->first].name));
    }
    return BASE_OK;
}

int cqli_restrictions_add(struct cqli_prepare *p, struct cqli_restrictions *r,
                          struct cqli_restriction *added)
{
    struct cqli_restriction *merged = added;
    const struct cqli_restriction *last = last_clustering(r);

    /* report the last column's conflict, like Cassandra */
    for (uint32_t i = added->count; i-- > 0;) {
        struct cqli_restriction *old = r->by_column[added->first + i];
        if (!old || old == merged)
            continue;
        BASE_TRY(cqli_restriction_merge(p, old, added));
        const bool is_tuple_slice = old->multi && old->kind == CQLI_RESTRICTION_SLICE;
        old->indexed = !is_tuple_slice && (old->indexed || added->indexed);
        old->sai = old->indexed && (old->sai || added->sai);
        merged = old;
    }

    if (p->table->columns[added->first].kind == MODEL_COLUMN_CLUSTERING)
        BASE_TRY(check_order(p, r, last, added));

    for (uint32_t i = 0; i < merged->count; i++) {
        BASE_ASSERT(!r->by_column[merged->first + i] || r->by_column[merged->first + i] == merged);
        r->by_column[merged->first + i] = merged;
    }
    return BASE_OK;
}
