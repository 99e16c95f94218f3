/* Matching of restrictions to indexes (restrictions.h).
 *
 * This file decides which queries are accepted without ALLOW FILTERING and how they compare text.
 * It does not choose the indexes that a read uses: the store does that from the filters.
 *
 * Storage-attached (SAI) and SASI indexes support the relations that they support in Cassandra. A
 * plain index also supports a range on any scalar column, which Cassandra's does not. */
#include "cql/expr/expr.h"
#include "cql/restrictions/restrictions.h"
#include "model/row/index_terms.h"
#include "model/schema/index_options.h"
#include "model/schema/sasi.h"
#include "model/text/analyzer.h"
#include "model/type/type.h"

enum { PATTERN_TOKENS_MAX = 64 }; /* each is compared with every token of a value */

static bool is_storage_attached(const struct model_index *index)
{
    return index->index_class.len > 0 && !model_index_is_sasi(index);
}

static bool supports_range(const struct model_index *index, const struct model_type *type)
{
    if (type->param_count)
        return false;
    if (model_index_is_sasi(index))
        return !model_type_is_textual(type);
    return !is_storage_attached(index) ||
           !(model_type_is_textual(type) || type->kind == MODEL_TYPE_BLOB ||
             type->kind == MODEL_TYPE_UUID || type->kind == MODEL_TYPE_BOOLEAN);
}

/* Returns whether `index`, which is on `column`, supports the single relation in `c`. */
static bool supports_restriction(const struct cqli_restrictions *r, const struct model_index *index,
                                 const struct model_column *column,
                                 const struct cqli_restriction *c)
{
    switch (c->kind) {
    case CQLI_RESTRICTION_EQ:
        return model_index_supports_match(index, MODEL_FILTER_EQ);
    case CQLI_RESTRICTION_CONTAINS:
        if (c->contains->op == MODEL_FILTER_LIKE)
            return !r->allow_filtering && !is_storage_attached(index);
        return model_index_supports_match(index, c->contains->op);
    case CQLI_RESTRICTION_SLICE:
        /* With ALLOW FILTERING a range counts as an ordinary filter, so that the query may have
         * ORDER BY or an IN on the partition key, as it could before the index was created. */
        return !c->multi && !c->excluded && !r->allow_filtering &&
               supports_range(index, column->type);
    case CQLI_RESTRICTION_IN:
        break;
    }
    return false;
}

void cqli_restriction_find_index(const struct cqli_prepare *p, const struct cqli_restrictions *r,
                                 struct cqli_restriction *c)
{
    for (size_t i = 0; p->statement->kind == CQL_SELECT && i < r->table->index_count; i++) {
        const struct model_index *index = &r->table->indexes[i];
        for (uint32_t at = c->first; at < c->first + c->count; at++) {
            const struct model_column *column = &r->table->columns[at];
            if (column->id != index->column || !supports_restriction(r, index, column, c))
                continue;
            c->indexed = true;
            c->sai = c->sai || is_storage_attached(index);
        }
    }
}

/* Only a SASI index changes the meaning of LIKE. */
static int complete_like(const struct cqli_restrictions *r, struct model_filter *filter,
                         struct base_err *err)
{
    struct model_like like = model_like_parse(filter->operand);
    const struct model_index *index = model_sasi_find(r->table, filter->column, like.any_start);
    const struct model_sasi sasi = index ? model_sasi_get(index) : (struct model_sasi){0};

    if (like.text.len == 0)
        return base_err_set(err, BASE_E_INVALID,
                            "LIKE value can't be empty: add text to the pattern");
    if (like.any_start && !r->allow_filtering && !sasi.is_contains)
        return base_err_set(
            err, BASE_E_INVALID,
            "An index cannot serve a LIKE pattern that starts with %%: use ALLOW FILTERING");

    struct base_slice token;
    for (int n = 1; sasi.delimiter.len && model_take_token(&like.text, sasi.delimiter, &token); n++)
        if (n > PATTERN_TOKENS_MAX)
            return base_err_set(
                err, BASE_E_INVALID,
                "A LIKE pattern can have at most %d delimited terms: split the query",
                PATTERN_TOKENS_MAX);

    filter->analysis = sasi.analysis;
    filter->element = sasi.delimiter;
    return BASE_OK;
}

int cqli_choose_analysis(const struct cqli_restrictions *r, struct model_filter *filter,
                         struct base_err *err)
{
    if (filter->op == MODEL_FILTER_LIKE)
        return complete_like(r, filter, err);
    /* A negation compares as the operator that it negates, so that no row satisfies both. */
    const enum model_filter_op op =
        filter->op == MODEL_FILTER_NE ? MODEL_FILTER_EQ : model_filter_strip_not(filter->op);
    for (size_t i = r->table->index_count; i-- > 0;) {
        const struct model_index *index = &r->table->indexes[i];
        if (index->column != filter->column || !model_index_supports_match(index, op))
            continue;
        filter->analysis = index->analysis;
        if (!index->index_class.len)
            break;
    }
    return BASE_OK;
}

bool cqli_clustering_has_lookup(const struct cqli_restrictions *r, const struct cqli_restriction *c)
{
    if (c->kind == CQLI_RESTRICTION_EQ)
        return c->indexed && r->uses_index;
    const struct model_filter filter = {.column = r->table->columns[c->first].id,
                                        .op = c->kind == CQLI_RESTRICTION_IN ? MODEL_FILTER_IN
                                                                             : MODEL_FILTER_GE};
    return r->is_range_scan && !c->multi && model_index_find(r->table, &filter);
}

bool cqli_column_has_index(const struct model_table *table, const struct model_column *column)
{
    for (size_t i = 0; i < table->index_count; i++)
        if (table->indexes[i].column == column->id)
            return true;
    return false;
}

int cqli_restrictions_check_vectors(struct cqli_prepare *p, const struct cqli_restrictions *r)
{
    for (size_t i = p->table->partition_key_count; i < p->table->column_count; i++) {
        const struct model_column *column = &p->table->columns[i];
        if (!r->by_column[i])
            continue;

        if (model_index_find_vector(p->table, column->id))
            return base_err_set(p->err, BASE_E_INVALID,
                                "Vector indexes only support ANN queries: replace the condition "
                                "with ORDER BY %.*s ANN OF",
                                BASE_SLICE_ARG(column->name));

        const bool is_slice =
            model_column_is_key(column) && r->pk_complete && !r->by_column[i]->is_filter;
        if (p->statement->select.ann_of && !is_slice && !cqli_column_has_index(p->table, column))
            return base_err_set(p->err, BASE_E_INVALID,
                                "ANN ordering by vector requires all restricted column(s) to be "
                                "indexed: create an index on %.*s",
                                BASE_SLICE_ARG(column->name));
    }
    return BASE_OK;
}
