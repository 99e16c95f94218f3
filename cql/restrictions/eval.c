/* Evaluation of restrictions into a target: partitions or a token range, clustering slices and
 * filters (restrictions.h).
 *
 * Values become keys, so they must be normalized (invariant 2 in cql/expr/README.md). As in
 * Cassandra, the partitions of an IN are read in the order of their values, without duplicates. */
#include "cql/core/guard.h"
#include "cql/expr/expr.h"
#include "cql/restrictions/restrictions.h"
#include "model/row/index_terms.h"
#include "model/type/key.h"

#include <stdlib.h>

#define FILTER_LEN_MAX ((size_t)1 << 24)

/* Values. */

/* Stores the bytes of `value` in *out. Fails with INVALID if it is null or unset. */
static int require_key_value(const struct model_column *column, struct cqli_eval *eval,
                             const struct cql_value *value, struct base_slice *out)
{
    if (value->state != CQL_VALUE_SET)
        return base_err_set(eval->err, BASE_E_INVALID,
                            value->state == CQL_VALUE_NULL
                                ? "Invalid null value in condition for column %.*s"
                                : "Invalid unset value for column %.*s",
                            BASE_SLICE_ARG(column->name));
    *out = value->bytes;
    return BASE_OK;
}

/* Splits a serialized tuple into one value per column. */
static int split_tuple(const struct cqli_restrictions *r, uint32_t first, uint32_t count,
                       struct base_slice tuple, struct cqli_eval *eval, struct base_slice *out)
{
    struct base_reader in = base_reader(tuple);
    for (uint32_t i = 0; i < count; i++) {
        struct base_slice len;
        struct cql_value value = {.state = CQL_VALUE_NULL};
        if (!base_get_raw(&in, 4, &len))
            return base_err_set(eval->err, BASE_E_INVALID,
                                "Expected %u elements in value tuple, but got %u", count, i);

        int32_t n = (int32_t)base_get_be32(len.data);
        if (n >= 0 && base_get_raw(&in, (size_t)n, &value.bytes))
            value.state = CQL_VALUE_SET;
        else if (n >= 0)
            return base_err_set(eval->err, BASE_E_INVALID, "Truncated value tuple");
        BASE_TRY(require_key_value(&r->table->columns[first + i], eval, &value, &out[i]));
    }

    if (base_reader_left(&in))
        return base_err_set(eval->err, BASE_E_INVALID,
                            "Expected %u elements in value tuple, but got more", count);
    return BASE_OK;
}

int cqli_operand_eval(const struct cqli_restrictions *r, uint32_t first,
                      const struct cqli_operand *operand, struct cqli_eval *eval,
                      struct base_slice *out)
{
    struct cql_value value;
    if (operand->whole) {
        BASE_TRY(cqli_expr_eval(operand->whole, eval, &value));
        if (value.state != CQL_VALUE_SET)
            return require_key_value(&r->table->columns[first], eval, &value, out);
        return split_tuple(r, first, operand->count, value.bytes, eval, out);
    }
    for (uint32_t i = 0; i < operand->count; i++) {
        BASE_TRY(cqli_expr_eval(operand->items[i], eval, &value));
        BASE_TRY(require_key_value(&r->table->columns[first + i], eval, &value, &out[i]));
    }
    return BASE_OK;
}

/* Evaluates "IN ?", whose bound value is a list of values or tuples. */
static int eval_bound_list(const struct cqli_restrictions *r, const struct cqli_restriction *c,
                           struct cqli_eval *eval, struct cqli_alternatives *out)
{
    const struct model_column *column = &r->table->columns[c->first];
    const struct model_type *type = cqli_expr_type(c->list);
    struct cql_value value;
    struct base_slice whole;
    struct model_elements it;

    BASE_TRY(cqli_expr_eval(c->list, eval, &value));
    if (value.state != CQL_VALUE_SET)
        return require_key_value(column, eval, &value, &whole);

    if (!model_elements_begin(&it, type, value.bytes))
        return base_err_set(eval->err, BASE_E_INVALID,
                            "Invalid IN values for column %.*s: expected a list",
                            BASE_SLICE_ARG(column->name));

    out->values =
        base_arena_alloc(eval->arena, ((size_t)it.left * c->count + 1) * sizeof *out->values);
    if (!out->values)
        return cqli_eval_no_memory(eval);
    while (it.left) {
        struct cql_value element = {.state = CQL_VALUE_SET};
        bool is_null;
        if (!model_elements_next(&it, &element.bytes, &is_null))
            return base_err_set(eval->err, BASE_E_INVALID,
                                "Invalid IN values for column %.*s: truncated list",
                                BASE_SLICE_ARG(column->name));

        struct base_slice *at = out->values + out->count * c->count;
        if (is_null)
            element.state = CQL_VALUE_NULL;
        BASE_TRY(c->multi && !is_null ? split_tuple(r, c->first, c->count, element.bytes, eval, at)
                                      : require_key_value(column, eval, &element, at));
        out->count++;
    }
    return BASE_OK;
}

int cqli_alternatives(const struct cqli_restrictions *r, const struct cqli_restriction *c,
                      struct cqli_eval *eval, struct cqli_alternatives *out)
{
    BASE_ASSERT(c->kind == CQLI_RESTRICTION_EQ || c->kind == CQLI_RESTRICTION_IN);
    *out = (struct cqli_alternatives){.width = c->count};
    if (c->list)
        return eval_bound_list(r, c, eval, out);
    out->values =
        base_arena_alloc(eval->arena, (c->operand_count * c->count + 1) * sizeof *out->values);
    if (!out->values)
        return cqli_eval_no_memory(eval);
    for (; out->count < c->operand_count; out->count++)
        BASE_TRY(cqli_operand_eval(r, c->first, &c->operands[out->count], eval,
                                   out->values + out->count * c->count));
    return BASE_OK;
}

int cqli_ckey_decode_values(const struct model_table *table, struct base_slice ckey,
                            struct base_arena *arena, struct base_slice *values,
                            struct base_err *err)
{
    const struct model_column *columns = table->columns + table->partition_key_count;
    struct base_reader in = base_reader(ckey);
    for (size_t i = 0; i < table->clustering_count; i++) {
        struct base_buf value;
        uint8_t position = 0;
        bool empty;
        base_buf_init_in_arena(&value, arena, MODEL_CKEY_LEN_MAX);
        BASE_TRY(model_ckey_get(columns[i].type, columns[i].descending, &in, &value, &empty,
                                &position, err));
        if (position)
            return base_err_set(err, BASE_E_CORRUPT, "truncated clustering key");
        values[i] = base_buf_view(&value);
    }
    return BASE_OK;
}

/* Replaces a row's decoded clustering values with the first alternative that compares equal, which
 * has the bytes that the statement gave. */
static void restore_given_values(const struct model_column *columns,
                                 const struct cqli_alternatives *a, struct base_slice *values)
{
    for (size_t i = 0; i < a->count; i++) {
        const struct base_slice *given = a->values + i * a->width;
        uint32_t same = 0;
        while (same < a->width &&
               (a->count == 1 ||
                model_value_compare(columns[same].type, given[same], values[same]) == 0))
            same++;
        if (same == a->width) {
            memcpy(values, given, a->width * sizeof *values);
            return;
        }
    }
}

int cqli_restrictions_clustering_values(const struct cqli_restrictions *r, struct cqli_eval *eval,
                                        const struct model_slices *rows, struct base_slice *values)
{
    const struct cqli_restriction *c;
    uint32_t i = 0, first = (uint32_t)r->table->partition_key_count;
    for (size_t row = 0; rows->count > 1 && row < rows->count; row++)
        BASE_TRY(cqli_ckey_decode_values(r->table, rows->ranges[row].lo, eval->arena,
                                         values + row * r->table->clustering_count, eval->err));
    while ((c = cqli_clustering_next(r, &i))) {
        struct cqli_alternatives alternatives;
        BASE_ASSERT(c->kind == CQLI_RESTRICTION_EQ || c->kind == CQLI_RESTRICTION_IN);
        BASE_TRY(cqli_alternatives(r, c, eval, &alternatives));
        if (rows->count == 1 && alternatives.count > 1)
            alternatives.count = 1; /* all are equal, so use the first */
        for (size_t row = 0; row < rows->count; row++)
            restore_given_values(r->table->columns + c->first, &alternatives,
                                 values + row * r->table->clustering_count + (c->first - first));
    }
    return BASE_OK;
}

/* Tokens. */

static int eval_token(const struct cqli_operand *operand, struct cqli_eval *eval, int64_t *out)
{
    struct cql_value value;
    BASE_TRY(cqli_expr_eval(operand->whole, eval, &value));
    if (value.state != CQL_VALUE_SET || value.bytes.len != 8)
        return base_err_set(eval->err, BASE_E_INVALID, "Invalid %s token value",
                            value.state == CQL_VALUE_UNSET ? "unset" : "null");
    *out = (int64_t)base_get_be64(value.bytes.data);
    return BASE_OK;
}

/* The evaluated restriction on token(). It is all zero if there is none. */
struct token_bounds {
    bool has_lo, has_hi, lo_inclusive, hi_inclusive;
    int64_t lo, hi;
};

static int eval_tokens(const struct cqli_restriction *c, struct cqli_eval *eval,
                       struct token_bounds *out)
{
    if (c->kind == CQLI_RESTRICTION_EQ) {
        BASE_TRY(eval_token(&c->operands[0], eval, &out->lo));
        out->hi = out->lo;
        out->has_lo = out->has_hi = out->lo_inclusive = out->hi_inclusive = true;
        return BASE_OK;
    }
    *out = (struct token_bounds){.has_lo = c->lo.count > 0,
                                 .has_hi = c->hi.count > 0,
                                 .lo_inclusive = c->lo_inclusive,
                                 .hi_inclusive = c->hi_inclusive};
    if (out->has_lo)
        BASE_TRY(eval_token(&c->lo, eval, &out->lo));
    return out->has_hi ? eval_token(&c->hi, eval, &out->hi) : BASE_OK;
}

/* Converts token bounds to a scan range. As in Cassandra, an upper bound equal to the minimum
 * token, which no key has, means unbounded. */
static void set_token_range(const struct token_bounds *b, struct cqli_target *out)
{
    if (b->has_lo)
        out->token_after = b->lo_inclusive && b->lo != INT64_MIN ? b->lo - 1 : b->lo;
    if (b->has_hi && b->hi != INT64_MIN)
        out->token_upto = b->hi_inclusive ? b->hi : b->hi - 1;
    out->nothing = out->token_after >= out->token_upto;
}

/* Returns true if the token of an explicitly named partition is within the bounds. As in Cassandra,
 * a range that ends before it starts wraps around here. */
static bool is_token_in_bounds(const struct token_bounds *b, int64_t token)
{
    bool lo = !b->has_lo || token > b->lo || (b->lo_inclusive && token == b->lo);
    bool hi = !b->has_hi || token < b->hi || (b->hi_inclusive && token == b->hi);
    return b->has_lo && b->has_hi && b->lo > b->hi ? lo || hi : lo && hi;
}

/* Partitions. */

static int make_pkey(const struct base_slice *values, size_t count, struct cqli_eval *eval,
                     struct base_slice *out)
{
    struct base_buf pk, pkey;
    base_buf_init_in_arena(&pk, eval->arena, MODEL_KEY_LEN_MAX);
    base_buf_init_in_arena(&pkey, eval->arena, MODEL_PKEY_LEN_MAX);
    BASE_TRY(model_pk_compose(values, count, &pk, eval->err));
    if (model_pkey_put(base_buf_view(&pk), &pkey) != BASE_OK)
        return cqli_eval_no_memory(eval);
    *out = base_buf_view(&pkey);
    return BASE_OK;
}

/* A value with the first 8 bytes of its order-preserving encoding, which decide most comparisons.
 * Speed matters because tens of thousands of values may be sorted while other requests wait. */
struct sort_entry {
    uint64_t sort_prefix;
    struct base_slice value;
    size_t input_index; /* position in the statement */
};

/* Orders by value. Equal values, such as 1.0 and 1.00, keep their order in the statement. */
static int compare_sort_entries(const void *a, const void *b, void *type)
{
    const struct sort_entry *x = a, *y = b;
    if (x->sort_prefix != y->sort_prefix)
        return x->sort_prefix < y->sort_prefix ? -1 : 1;
    int order = model_value_compare(type, x->value, y->value);
    return order ? order : x->input_index < y->input_index ? -1 : x->input_index > y->input_index;
}

/* Fills `out` with `value` and its sort prefix. */
static int init_sort_entry(const struct model_type *type, struct base_slice value,
                           struct base_buf *scratch, struct sort_entry *out)
{
    uint8_t sort_prefix[8] = {0};
    base_buf_reset(scratch);
    int rc = value.len ? model_order_encode(type, value, scratch, NULL, NULL) : BASE_OK;
    if (scratch->len)
        memcpy(sort_prefix, scratch->data, scratch->len < 8 ? scratch->len : 8);
    out->sort_prefix = base_get_be64(sort_prefix);
    out->value = value;
    return rc;
}

/* Sorts the values of a single-column IN and removes duplicates. */
static int sort_alternatives(const struct model_type *type, struct cqli_eval *eval,
                             struct cqli_alternatives *a)
{
    size_t n = 0;
    if (a->count < 2)
        return BASE_OK;
    struct sort_entry *sort_entry = base_arena_alloc(eval->arena, a->count * sizeof *sort_entry);
    if (!sort_entry)
        return cqli_eval_no_memory(eval);

    struct base_buf scratch;
    base_buf_init_in_arena(&scratch, eval->arena, MODEL_CKEY_LEN_MAX);
    for (size_t i = 0; i < a->count; i++) {
        sort_entry[i].input_index = i;
        if (init_sort_entry(type, a->values[i], &scratch, &sort_entry[i]) != BASE_OK)
            return cqli_eval_no_memory(eval);
    }
    qsort_r(sort_entry, a->count, sizeof *sort_entry, compare_sort_entries,
            (void *)(uintptr_t)type);
    for (size_t i = 0; i < a->count; i++) { /* of 1.0 and 1.00 keep the first, like Cassandra */
        if (n == 0 || model_value_compare(type, a->values[n - 1], sort_entry[i].value) != 0)
            a->values[n++] = sort_entry[i].value;
    }
    a->count = n;
    return BASE_OK;
}

/* Sets out->pkeys to the Cartesian product of the partition key columns' values, omitting keys
 * outside the token bounds. */
static int eval_partitions(const struct cqli_restrictions *r, const struct token_bounds *tokens,
                           struct cqli_eval *eval, struct cqli_target *out)
{
    size_t columns = r->table->partition_key_count, total = 1;
    const struct cql_limits *limits = cqli_get_limits(eval->ports);
    struct cqli_alternatives *a = base_arena_alloc(eval->arena, columns * sizeof *a);
    struct base_slice *values = base_arena_alloc(eval->arena, columns * sizeof *values);
    if (!a || !values)
        return cqli_eval_no_memory(eval);

    for (size_t i = 0; i < columns; i++) {
        BASE_TRY(cqli_alternatives(r, r->by_column[i], eval, &a[i]));
        BASE_TRY(sort_alternatives(r->table->columns[i].type, eval, &a[i]));
        if (a[i].count && total > limits->in_select_max / a[i].count)
            return base_err_set(
                eval->err, BASE_E_INVALID,
                "The IN restrictions on the partition key have too many combinations: more than %u",
                limits->in_select_max);
        total *= a[i].count;
    }

    out->pkey_product = total;
    out->pkeys = base_arena_alloc(eval->arena, (total + 1) * sizeof *out->pkeys);
    if (!out->pkeys)
        return cqli_eval_no_memory(eval);

    /* The digits of `n`, in a mixed radix, select one value for each column. */
    for (size_t n = 0; n < total; n++) {
        size_t rest = n;
        for (size_t i = columns; i-- > 0; rest /= a[i].count)
            values[i] = a[i].values[rest % a[i].count];
        BASE_TRY(make_pkey(values, columns, eval, &out->pkeys[out->pkey_count]));
        out->pkey_count +=
            !r->token ||
            is_token_in_bounds(tokens, model_token_get(out->pkeys[out->pkey_count].data));
    }

    out->nothing = out->nothing || out->pkey_count == 0;
    return BASE_OK;
}

/* Filters. */

static int eval_filter_value(const struct model_column *column, const struct cqli_expr *expr,
                             const char *what, struct cqli_eval *eval, struct base_slice *out)
{
    struct cql_value value;
    BASE_TRY(cqli_expr_eval(expr, eval, &value));
    if (value.state != CQL_VALUE_SET)
        return base_err_set(eval->err, BASE_E_INVALID, "Unsupported %s %s for column %.*s",
                            value.state == CQL_VALUE_NULL ? "null" : "unset", what,
                            BASE_SLICE_ARG(column->name));
    *out = value.bytes;
    return BASE_OK;
}

/* Encodes the values of an IN or NOT IN as the operand of the filter `out`. */
static int put_in_filter(const struct cqli_restrictions *r, const struct cqli_restriction *c,
                         struct cqli_eval *eval, struct model_filter *out)
{
    struct base_buf list;
    base_buf_init_in_arena(&list, eval->arena, FILTER_LEN_MAX);

    if (c->list || out->op == MODEL_FILTER_NOT_IN ||
        model_column_is_key(&r->table->columns[c->first])) {
        struct cqli_alternatives alternatives;
        BASE_TRY(cqli_alternatives(r, c, eval, &alternatives));
        for (size_t i = 0; i < alternatives.count; i++)
            BASE_TRY(base_buf_put_bytes(&list, alternatives.values[i]));
    } else {
        for (size_t i = 0; i < c->operand_count; i++) {
            struct cql_value value;
            BASE_TRY(cqli_expr_eval(c->operands[i].items[0], eval, &value));
            if (value.state == CQL_VALUE_SET) /* skips nulls, which match nothing */
                BASE_TRY(base_buf_put_bytes(&list, value.bytes));
        }
    }

    out->operand = base_buf_view(&list);
    return BASE_OK;
}

static int put_bound_filter(const struct cqli_restrictions *r, const struct cqli_restriction *c,
                            const struct cqli_operand *operand, enum model_filter_op op,
                            struct cqli_eval *eval, struct model_filter *out)
{
    const struct model_column *column = &r->table->columns[c->first];
    *out = (struct model_filter){.column = column->id, .op = op};
    return eval_filter_value(column, operand->items[0], "value", eval, &out->operand);
}

/* Builds the filter that rejects the values of the single-column EQ or IN restriction `c`. */
static int put_exclusion_filter(const struct cqli_restrictions *r, const struct cqli_restriction *c,
                                struct cqli_eval *eval, struct model_filter *out)
{
    if (c->kind == CQLI_RESTRICTION_EQ)
        return put_bound_filter(r, c, &c->operands[0], MODEL_FILTER_NE, eval, out);
    *out =
        (struct model_filter){.column = r->table->columns[c->first].id, .op = MODEL_FILTER_NOT_IN};
    return put_in_filter(r, c, eval, out);
}

static int put_eq_filters(const struct cqli_restrictions *r, const struct cqli_restriction *c,
                          struct cqli_eval *eval, struct cqli_target *out)
{
    if (c->count == 1 && !c->multi)
        return put_bound_filter(r, c, &c->operands[0], MODEL_FILTER_EQ, eval,
                                &out->filters[out->filter_count++]);
    struct base_slice *values = base_arena_alloc(eval->arena, c->count * sizeof *values);
    if (!values)
        return cqli_eval_no_memory(eval);
    BASE_TRY(cqli_operand_eval(r, c->first, &c->operands[0], eval, values));
    for (uint32_t i = 0; i < c->count; i++)
        out->filters[out->filter_count++] =
            (struct model_filter){.column = r->table->columns[c->first + i].id,
                                  .op = MODEL_FILTER_EQ,
                                  .operand = values[i]};
    return BASE_OK;
}

/* Appends a filter for each bound and each exclusion of the slice restriction `c`. */
static int put_slice_filters(const struct cqli_restrictions *r, const struct cqli_restriction *c,
                             struct cqli_eval *eval, struct cqli_target *out)
{
    if (c->lo.count)
        BASE_TRY(put_bound_filter(r, c, &c->lo, c->lo_inclusive ? MODEL_FILTER_GE : MODEL_FILTER_GT,
                                  eval, &out->filters[out->filter_count++]));
    if (c->hi.count)
        BASE_TRY(put_bound_filter(r, c, &c->hi, c->hi_inclusive ? MODEL_FILTER_LE : MODEL_FILTER_LT,
                                  eval, &out->filters[out->filter_count++]));

    for (const struct cqli_restriction *x = c->excluded; x; x = x->excluded)
        BASE_TRY(put_exclusion_filter(r, x, eval, &out->filters[out->filter_count++]));
    return BASE_OK;
}

/* Appends the filters that implement restriction `c` to out->filters. */
static int put_filters(const struct cqli_restrictions *r, const struct cqli_restriction *c,
                       struct cqli_eval *eval, struct cqli_target *out)
{
    const struct model_column *column = &r->table->columns[c->first];
    if (c->kind == CQLI_RESTRICTION_EQ)
        return put_eq_filters(r, c, eval, out);
    if (c->kind == CQLI_RESTRICTION_IN) {
        struct model_filter *filter = &out->filters[out->filter_count++];
        *filter = (struct model_filter){.column = column->id, .op = MODEL_FILTER_IN};
        return put_in_filter(r, c, eval, filter);
    }

    if (c->kind == CQLI_RESTRICTION_SLICE)
        BASE_TRY(put_slice_filters(r, c, eval, out));
    for (const struct cqli_containment *k = c->contains; k; k = k->next) {
        struct model_filter *filter = &out->filters[out->filter_count++];
        *filter = (struct model_filter){.column = column->id, .op = k->op};
        BASE_TRY(eval_filter_value(column, k->value, k->key ? "map value" : "value", eval,
                                   &filter->operand));
        if (k->key)
            BASE_TRY(eval_filter_value(column, k->key, "map key", eval, &filter->element));
    }
    return BASE_OK;
}

/* Appends the filters for a clustering restriction that the slices already apply. A slice accepts a
 * null bound and a filter does not, so a query that may scan then goes without the index. */
static int put_lookup_filters(const struct cqli_restrictions *r, const struct cqli_restriction *c,
                              struct cqli_eval *eval, struct cqli_target *out)
{
    const size_t count = out->filter_count;
    const int rc = put_filters(r, c, eval, out);
    if (rc != BASE_E_INVALID || !r->allow_filtering)
        return rc;
    out->filter_count = count;
    base_err_clear(eval->err);
    return BASE_OK;
}

static size_t max_filter_count(const struct cqli_restriction *c)
{
    size_t n = 0;
    for (const struct cqli_containment *k = c->contains; k; k = k->next)
        n++;
    for (const struct cqli_restriction *x = c->excluded; x; x = x->excluded)
        n++;
    return n + 2 + c->count;
}

/* Builds filters for the restrictions that select neither partitions nor slices, and for clustering
 * restrictions that an index can look up. */
static int eval_filters(const struct cqli_restrictions *r, struct cqli_eval *eval,
                        struct cqli_target *out)
{
    const struct model_table *table = r->table;
    size_t filter_count_max = 0, key = table->partition_key_count;
    const struct cqli_restriction *c;

    for (size_t i = 0; i < table->column_count; i++)
        filter_count_max += r->by_column[i] ? max_filter_count(r->by_column[i]) : 0;
    out->filters = base_arena_alloc(eval->arena, (filter_count_max + 1) * sizeof *out->filters);
    if (!out->filters)
        return cqli_eval_no_memory(eval);

    for (size_t i = 0; r->pk_filtered && i < key; i++) {
        if (r->by_column[i])
            BASE_TRY(put_filters(r, r->by_column[i], eval, out));
    }
    for (uint32_t i = 0; (c = cqli_clustering_next(r, &i));) {
        if (c->is_filter)
            BASE_TRY(put_filters(r, c, eval, out));
        else if (cqli_clustering_has_lookup(r, c))
            BASE_TRY(put_lookup_filters(r, c, eval, out));
    }

    for (size_t n = key + table->clustering_count; n < table->column_count; n++) {
        if (r->by_column[n])
            BASE_TRY(put_filters(r, r->by_column[n], eval, out));
    }
    BASE_ASSERT(out->filter_count <= filter_count_max);

    /* Finally, each filter is adapted to the indexes on its column. */
    for (size_t n = 0; n < out->filter_count; n++) {
        struct model_filter *filter = &out->filters[n];
        BASE_TRY(cqli_choose_analysis(r, filter, eval->err));
        if (model_filter_strip_not(filter->op) != MODEL_FILTER_IN) /* its operand is a list */
            BASE_TRY(model_index_check_operand(table, filter->column, filter->operand, eval->err));
    }
    return BASE_OK;
}

int cqli_restrictions_eval(const struct cqli_restrictions *r, struct cqli_eval *eval,
                           struct cqli_target *out)
{
    *out = (struct cqli_target){.token_after = INT64_MIN, .token_upto = INT64_MAX};
    struct token_bounds tokens = {0};
    if (r->token)
        BASE_TRY(eval_tokens(r->token, eval, &tokens));
    if (r->pk_complete)
        BASE_TRY(eval_partitions(r, &tokens, eval, out));
    else if (r->token)
        set_token_range(&tokens, out);
    BASE_TRY(cqli_restrictions_eval_slices(r, eval, out));
    if (r->pk_filtered || r->ck_filtered || r->uses_index || r->non_key_count ||
        (r->is_range_scan && r->ck_count))
        BASE_TRY(eval_filters(r, eval, out));
    return BASE_OK;
}

int cqli_target_guard_in(struct cql_exec *exec, const struct cqli_target *target)
{
    BASE_TRY(cqli_guard(exec, MODEL_GUARD_IN_CARTESIAN_PRODUCT, target->pkey_product,
                        BASE_SLICE_LIT("partition key")));
    return cqli_guard(exec, MODEL_GUARD_IN_CARTESIAN_PRODUCT, target->ckey_product,
                      BASE_SLICE_LIT("clustering key"));
}
