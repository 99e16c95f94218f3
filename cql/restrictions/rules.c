/* Validation of a WHERE clause after its restrictions are merged. The checks follow the order of
 * Cassandra's StatementRestrictions, so a statement with several errors gets the same message.
 *
 * A restriction that neither selects partitions nor forms part of a slice is a filter, which
 * discards rows after they are read. A single filter that an index supports does not count as
 * filtering, nor do several that are all supported by SAI. Anything more requires ALLOW
 * FILTERING. */
#include "cql/expr/expr.h"
#include "cql/restrictions/restrictions.h"
#include "model/schema/table.h"

static int allow_filtering_error(struct cqli_prepare *p)
{
    return base_err_set(p->err, BASE_E_INVALID,
                        "Cannot execute this query as it might involve data filtering and thus may "
                        "have unpredictable performance. If you want to execute this query despite "
                        "the performance unpredictability, use ALLOW FILTERING");
}

const char *cqli_restrictions_statement_name(const struct cqli_restrictions *r)
{
    return r->use == CQLI_FOR_SELECT ? "SELECT" : r->use == CQLI_FOR_UPDATE ? "UPDATE" : "DELETE";
}

/* Returns the names of the restricted or unrestricted columns in [from, from + count), as
 * "a, b". */
static const char *format_columns(struct cqli_prepare *p, const struct cqli_restrictions *r,
                                  bool restricted, size_t from, size_t count)
{
    struct base_buf text;
    base_buf_init_in_arena(&text, p->arena, 1 << 18);
    for (size_t i = from; i < from + count; i++) {
        if ((r->by_column[i] != NULL) == restricted &&
            base_buf_printf(&text, text.len ? ", %.*s" : "%.*s",
                            BASE_SLICE_ARG(r->table->columns[i].name)) != BASE_OK)
            return "";
    }
    return base_buf_put_u8(&text, 0) == BASE_OK ? (const char *)text.data : "";
}

/* Clustering restrictions. */

const struct cqli_restriction *cqli_clustering_next(const struct cqli_restrictions *r, uint32_t *i)
{
    const struct model_table *table = r->table;
    size_t end = table->partition_key_count + table->clustering_count;
    if (*i < table->partition_key_count)
        *i = (uint32_t)table->partition_key_count;
    while (*i < end && !r->by_column[*i])
        ++*i;
    if (*i >= end)
        return NULL;
    const struct cqli_restriction *c = r->by_column[*i];
    *i = c->first + c->count;
    return c;
}

/* Decides which clustering restrictions are filters, and sets the fields of `r` that summarize the
 * clustering restrictions. */
static void analyze_clustering(struct cqli_restrictions *r)
{
    size_t prefix_end = r->table->partition_key_count; /* the slices fix the columns before it */
    for (uint32_t i = 0; cqli_clustering_next(r, &i);) {
        struct cqli_restriction *c = r->by_column[i - 1];
        c->is_filter = c->contains || c->first != prefix_end;
        if (!c->is_filter && c->kind != CQLI_RESTRICTION_SLICE)
            prefix_end = i;
        r->ck_count += c->count;
        r->ck_filtered |= c->is_filter;
        r->ck_has_slice |= c->kind == CQLI_RESTRICTION_SLICE;
        r->ck_has_contains |= c->kind == CQLI_RESTRICTION_CONTAINS;
        r->ck_has_in |= c->kind == CQLI_RESTRICTION_IN;
    }
}

/* Rejects a restriction on a clustering column that follows an unrestricted one. */
static int check_clustering_gap(struct cqli_prepare *p, const struct cqli_restrictions *r)
{
    const struct model_table *table = r->table;
    uint32_t first = (uint32_t)table->partition_key_count, expected = first;
    for (uint32_t i = first; i < first + table->clustering_count; i++) {
        if (!r->by_column[i])
            continue;
        if (i != expected)
            return base_err_set(p->err, BASE_E_INVALID,
                                "PRIMARY KEY column \"%.*s\" cannot be restricted as preceding "
                                "column \"%.*s\" is not restricted",
                                BASE_SLICE_ARG(table->columns[i].name),
                                BASE_SLICE_ARG(table->columns[expected].name));
        expected++;
    }
    return BASE_OK;
}

/* The partition key. */

/* Sets the fields of `r` that summarize the partition key restrictions. Returns true if an index
 * supports one of them. */
static bool analyze_partition_key(struct cqli_restrictions *r)
{
    bool indexed = false, names_values = true;
    for (size_t i = 0; i < r->table->partition_key_count; i++) {
        const struct cqli_restriction *c = r->by_column[i];
        if (!c)
            continue;
        r->pk_count++;
        names_values &= c->kind == CQLI_RESTRICTION_EQ || c->kind == CQLI_RESTRICTION_IN;
        indexed = indexed || c->indexed;
        r->key_is_in = r->key_is_in || c->kind == CQLI_RESTRICTION_IN;
    }
    r->pk_complete = r->pk_count == r->table->partition_key_count && names_values;
    r->pk_filtered = r->pk_count > 0 && !r->pk_complete;
    return indexed;
}

static int validate_write_partition_key(struct cqli_prepare *p, const struct cqli_restrictions *r)
{
    if (r->token && r->pk_count < r->table->partition_key_count)
        return base_err_set(p->err, BASE_E_INVALID,
                            "The token function cannot be used in WHERE clauses for %s statements",
                            cqli_restrictions_statement_name(r));
    if (r->pk_count < r->table->partition_key_count)
        return base_err_set(p->err, BASE_E_INVALID, "Some partition key parts are missing: %s",
                            format_columns(p, r, false, 0, r->table->partition_key_count));
    if (!r->pk_complete)
        return base_err_set(p->err, BASE_E_INVALID,
                            "Only EQ and IN relation are supported on the partition key (unless "
                            "you use the token() function) "
                            "for %s statements",
                            cqli_restrictions_statement_name(r));
    return BASE_OK;
}

/* Decides whether a SELECT scans a token range and uses an index, and rejects filtering on the
 * partition key unless it is allowed. `has_usable_index` is set if an index supports some
 * restriction. */
static int validate_partition_key(struct cqli_prepare *p, struct cqli_restrictions *r,
                                  bool has_usable_index)
{
    if (r->pk_filtered && !r->allow_filtering && !has_usable_index)
        return allow_filtering_error(p);
    r->is_range_scan = !r->pk_complete;
    r->uses_index = has_usable_index && (r->pk_filtered || (r->pk_count == 0 && !r->token));
    return BASE_OK;
}

/* Validation of clustering and non-key restrictions, and of filtering. */

static int validate_clustering(struct cqli_prepare *p, struct cqli_restrictions *r,
                               bool has_usable_index)
{
    if (r->use == CQLI_FOR_UPDATE) {
        if (r->ck_has_slice)
            return base_err_set(p->err, BASE_E_INVALID,
                                "Slice restrictions are not supported on the clustering columns in "
                                "UPDATE statements");
        if (!r->only_statics && r->ck_count < r->table->clustering_count)
            return base_err_set(p->err, BASE_E_INVALID, "Some clustering keys are missing: %s",
                                format_columns(p, r, false, r->table->partition_key_count,
                                               r->table->clustering_count));
    }

    if (r->ck_has_contains && !has_usable_index && !r->allow_filtering)
        return base_err_set(p->err, BASE_E_INVALID,
                            "Clustering columns can only be restricted with CONTAINS with a "
                            "secondary index or filtering");

    if (!r->ck_filtered)
        return BASE_OK;
    if (has_usable_index) {
        r->uses_index = true;
        return BASE_OK;
    }
    return r->allow_filtering ? BASE_OK : check_clustering_gap(p, r);
}

/* Returns true if an index supports a clustering restriction, ignoring ranges unless `ranges` is
 * set. */
static bool clustering_indexed(const struct cqli_restrictions *r, bool ranges)
{
    const struct cqli_restriction *c;
    for (uint32_t i = 0; (c = cqli_clustering_next(r, &i));) {
        if (c->indexed && (ranges || c->kind != CQLI_RESTRICTION_SLICE))
            return true;
    }
    return false;
}

/* Like analyze_partition_key(), for the restrictions on non-key columns. */
static bool analyze_non_key_columns(struct cqli_restrictions *r)
{
    bool indexed = false;
    for (size_t i = r->table->partition_key_count + r->table->clustering_count;
         i < r->table->column_count; i++) {
        const struct cqli_restriction *c = r->by_column[i];
        if (!c)
            continue;
        r->non_key_count++;
        indexed = indexed || c->indexed;
        r->multiple_contains = r->multiple_contains || (c->contains && c->contains->next);
        r->regular_restricted =
            r->regular_restricted || r->table->columns[i].kind == MODEL_COLUMN_REGULAR;
    }
    return indexed;
}

/* Rejects a multi-column IN or slice that would have to be applied as a filter. */
static int check_multi_column_filters(struct cqli_prepare *p, const struct cqli_restrictions *r)
{
    const struct cqli_restriction *c;
    for (uint32_t i = 0; (c = cqli_clustering_next(r, &i));) {
        if (!c->is_filter)
            continue;
        if (c->multi && c->kind == CQLI_RESTRICTION_SLICE)
            return base_err_set(p->err, BASE_E_INVALID,
                                "Multi-column slice restrictions cannot be used for filtering.");
        if (c->count > 1 && c->kind == CQLI_RESTRICTION_IN)
            return base_err_set(p->err, BASE_E_INVALID, "Multicolumn IN filters are not supported");
    }
    return BASE_OK;
}

static bool has_negated_containment(const struct cqli_restriction *c)
{
    for (const struct cqli_containment *k = c->contains; k; k = k->next) {
        if (model_filter_strip_not(k->op) != k->op)
            return true;
    }
    return false;
}

/* Returns true if an index supports every restriction in [from, from + count). If `several` is set,
 * the indexes must be SAI, so that their results can be intersected. */
static bool are_all_indexed(const struct cqli_restrictions *r, size_t from, size_t count,
                            bool several)
{
    for (size_t i = from; i < from + count; i++) {
        const struct cqli_restriction *c = r->by_column[i];
        if (c && (!(several ? c->sai : c->indexed) || has_negated_containment(c)))
            return false;
    }
    return true;
}

int cqli_restrictions_check_filtering(struct cqli_prepare *p, const struct cqli_restrictions *r)
{
    const struct model_table *table = r->table;
    bool key = r->pk_counts_as_filter, clustering = r->ck_counts_as_filter;
    size_t conditions = (key ? r->pk_count : 0) + (clustering ? r->ck_count : 0) + r->non_key_count;
    if (r->allow_filtering || !(r->is_range_scan || r->uses_index))
        return check_multi_column_filters(p, r);
    if (conditions == 0)
        return r->ck_count ? allow_filtering_error(p) : BASE_OK;
    size_t pk = table->partition_key_count, ck = table->clustering_count;
    bool several = conditions > 1 || r->multiple_contains;
    bool is_indexed = (!key || are_all_indexed(r, 0, pk, several)) &&
                      (!clustering || are_all_indexed(r, pk, ck, several)) &&
                      are_all_indexed(r, pk + ck, table->column_count - pk - ck, several);
    return is_indexed ? check_multi_column_filters(p, r) : allow_filtering_error(p);
}

static int validate_write(struct cqli_prepare *p, struct cqli_restrictions *r)
{
    BASE_TRY(validate_write_partition_key(p, r));
    if (r->only_statics && r->ck_count)
        return base_err_set(p->err, BASE_E_INVALID,
                            "Invalid restrictions on clustering columns since the %s statement "
                            "modifies only static columns",
                            cqli_restrictions_statement_name(r));
    BASE_TRY(validate_clustering(p, r, false));
    const size_t keys = r->table->partition_key_count + r->table->clustering_count;
    if (r->non_key_count)
        return base_err_set(p->err, BASE_E_INVALID,
                            "Non PRIMARY KEY columns found in where clause: %s ",
                            format_columns(p, r, true, keys, r->table->column_count - keys));
    return BASE_OK;
}

int cqli_restrictions_validate(struct cqli_prepare *p, struct cqli_restrictions *r)
{
    const bool key_index = analyze_partition_key(r);
    const bool non_key_index = analyze_non_key_columns(r);
    analyze_clustering(r);

    if (r->use != CQLI_FOR_SELECT)
        return validate_write(p, r);
    if (p->statement->kind == CQL_SELECT) /* and not the WHERE clause of a view */
        BASE_TRY(cqli_restrictions_check_vectors(p, r));

    /* Next to another index, an indexed clustering range can remain a slice of the scan. */
    bool clustering_index = clustering_indexed(r, !non_key_index),
         has_usable_index = key_index || clustering_index || non_key_index;
    BASE_TRY(validate_partition_key(p, r, has_usable_index));
    r->pk_counts_as_filter = r->uses_index || r->pk_filtered;

    if (r->only_statics && r->ck_count)
        return base_err_set(
            p->err, BASE_E_INVALID,
            "Cannot restrict clustering columns when selecting only static columns");
    BASE_TRY(validate_clustering(p, r, has_usable_index));

    if (r->is_range_scan && clustering_index)
        r->uses_index = true;
    r->ck_counts_as_filter = r->uses_index || r->ck_filtered;
    if (r->non_key_count && has_usable_index)
        r->uses_index = true;
    else if (r->non_key_count && !r->allow_filtering)
        return allow_filtering_error(p);

    if (r->uses_index && r->key_is_in)
        return base_err_set(
            p->err, BASE_E_INVALID,
            "Select on indexed columns and with IN clause for the PRIMARY KEY are not supported");
    return BASE_OK;
}

bool cqli_is_restricted_by_eq(const struct cqli_restrictions *r, uint32_t column)
{
    return r->by_column[column] && r->by_column[column]->kind == CQLI_RESTRICTION_EQ;
}
