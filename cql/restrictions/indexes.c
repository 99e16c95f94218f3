/* Matching of restrictions to indexes (restrictions.h).
 *
 * This file decides which queries are accepted without ALLOW FILTERING and how they compare text.
 * It does not choose the indexes that a read uses: the store does that from the filters.
 *
 * A storage-attached index (SAI) supports exactly the relations that it supports in Cassandra. A
 * plain index also supports a range on any scalar column, which Cassandra's does not. */
#include "cql/expr/expr.h"
#include "cql/restrictions/restrictions.h"
#include "model/row/index_terms.h"
#include "model/schema/index_options.h"
#include "model/type/type.h"

static bool is_storage_attached(const struct model_index *index)
{
    return index->index_class.len > 0; /* no other class can be created */
}

static bool supports_range(const struct model_index *index, const struct model_type *type)
{
    if (type->param_count)
        return false;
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
        if (c->contains->op == MODEL_FILTER_LIKE) /* a prefix is a range */
            return !r->allow_filtering && supports_range(index, column->type);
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

uint8_t cqli_choose_analysis(const struct model_table *table, const struct model_filter *filter)
{
    /* A negation compares as the operator that it negates, so that no row satisfies both. */
    const enum model_filter_op op =
        filter->op == MODEL_FILTER_NE ? MODEL_FILTER_EQ : model_filter_strip_not(filter->op);
    uint8_t analysis = 0;
    for (size_t i = 0; i < table->index_count; i++) {
        const struct model_index *index = &table->indexes[i];
        if (index->column != filter->column || !model_index_supports_match(index, op))
            continue;
        if (!is_storage_attached(index))
            return 0;
        analysis = index->analysis;
    }
    return analysis;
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

static bool has_index(const struct model_table *table, const struct model_column *column)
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
        if (p->statement->select.ann_of && !is_slice && !has_index(p->table, column))
            return base_err_set(p->err, BASE_E_INVALID,
                                "ANN ordering by vector requires all restricted column(s) to be "
                                "indexed: create an index on %.*s",
                                BASE_SLICE_ARG(column->name));
    }
    return BASE_OK;
}
