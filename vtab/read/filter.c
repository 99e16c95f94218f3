/* Filters: terms on columns that are not part of the key lookup, which
 * the cursor evaluates on each decoded row. A NULL matches only IS.
 *
 * A declared index is a column's position in the table as it is declared to SQLite. */
#include "model/row/index_terms.h"
#include "model/text/analyzer.h"
#include "model/type/key.h"
#include "vtab/read/read.h"
#include "vtab/sqlite/collation.h"

#include <math.h>

#define PUSHED_LIST_BYTES_MAX ((size_t)4 << 20) /* a longer IN list is evaluated by a scan */

/* Returns the serialized 0.0 or -0.0 of a float or double. */
static struct base_slice get_zero(const struct model_type *type, bool negative)
{
    static const uint8_t zeros[2][8] = {{0}, {0x80}};
    return base_slice(zeros[negative], type->kind == MODEL_TYPE_FLOAT ? 4 : 8);
}

/* Sets the filter's operands from an IN list, skipping those that equal no value of the column's
 * type. A zero stands for both signs. */
static int set_in_operands(const struct vtabi_table *table, struct vtabi_filter *filter,
                           const struct model_column *column, sqlite3_value *list,
                           struct base_err *err)
{
    /* The buffer may move as it grows, so only the lengths are recorded at first. The array always
     * has room for the two zeros. */
    sqlite3_value *value;
    size_t count = 0;
    int rc = sqlite3_vtab_in_first(list, &value);
    for (;; rc = sqlite3_vtab_in_next(list, &value)) {
        if ((rc != SQLITE_OK && rc != SQLITE_DONE) ||
            base_array_reserve((void **)&filter->operands, &filter->operand_cap, count + 2,
                               sizeof *filter->operands) != BASE_OK)
            return base_err_no_memory(err, NULL);
        if (rc == SQLITE_DONE || !value)
            break;

        const size_t start = filter->values.len;
        bool none;
        BASE_TRY(vtabi_check_text_operand(table, column, value, false, err));
        BASE_TRY(vtabi_convert_equality_operand(table, column, value, &filter->values, &none, err));
        if (!none)
            filter->operands[count++].len = filter->values.len - start;
    }

    bool has_zero = false;
    for (size_t i = 0, at = 0; i < count; at += filter->operands[i++].len) {
        filter->operands[i].data = filter->values.data + at;
        has_zero |= model_rank_is_signed_zero(column->type, filter->operands[i]);
    }
    for (int negative = 0; has_zero && negative < 2; negative++)
        filter->operands[count++] = get_zero(column->type, negative);

    filter->operand_count = model_values_sort(column->type, filter->operands, count);
    return BASE_OK;
}

/* Adjusts a filter whose operand is not a value of the column's type. The filter either becomes
 * constant or compares with the next lower value. */
static void adjust_filter(struct vtabi_filter *filter, enum model_operand operand)
{
    const bool less = filter->op == VTABI_OP_LT || filter->op == VTABI_OP_LE;
    const bool greater = filter->op == VTABI_OP_GT || filter->op == VTABI_OP_GE;

    if (operand == MODEL_OPERAND_ROUNDED_DOWN && (less || greater)) {
        filter->op = less ? VTABI_OP_LE : VTABI_OP_GT;
    } else if (operand != MODEL_OPERAND_EXACT) {
        filter->always = (operand == MODEL_OPERAND_BELOW_ALL && greater) ||
                         (operand == MODEL_OPERAND_ABOVE_ALL && less);
        filter->never = !filter->always;
    }
}

/* Returns true for a bound that is not valid text, but that SQLite compares by its bytes as the
 * cursor does. SQLite derives one from a GLOB whose prefix ends in the byte 0x7F or 0xBF. */
static bool is_byte_bound(const struct vtabi_table *table, const struct vtabi_filter *filter,
                          const struct model_column *column, sqlite3_value *in)
{
    return vtabi_get_comparison(filter->op) != VTABI_EQUALITY &&
           vtabi_is_unusable_bound(column, in, true) && vtabi_host_is_utf8(table->host);
}

/* Sets the filter's only operand. A <> filter is left to SQLite, unless the operand is an
 * alternative form of a value, such as 'true' for a boolean. SQLite would find that unequal to
 * every value, so the cursor must evaluate it. */
static int set_single_operand(const struct vtabi_table *table, struct vtabi_filter *filter,
                              const struct model_column *column, sqlite3_value *in,
                              struct base_err *err)
{
    enum model_operand operand = MODEL_OPERAND_EXACT;
    const enum vtabi_comparison comparison = vtabi_get_comparison(filter->op);

    if (!is_byte_bound(table, filter, column, in))
        BASE_TRY(
            vtabi_convert_operand(table, column, in, comparison, &operand, &filter->values, err));
    else if (base_buf_put_slice(&filter->values, vtabi_value_get_text(in)) != BASE_OK)
        return base_err_no_memory(err, NULL);

    if (filter->op == VTABI_OP_NE)
        filter->ignored = operand != MODEL_OPERAND_EXACT ||
                          sqlite3_value_type(in) != vtabi_alternative_storage_class(table, column);
    else
        adjust_filter(filter, operand);

    if (base_array_reserve((void **)&filter->operands, &filter->operand_cap, 1,
                           sizeof *filter->operands) != BASE_OK)
        return base_err_no_memory(err, NULL);
    filter->operands[0] = base_buf_view(&filter->values);
    filter->operand_count = 1;
    return BASE_OK;
}

static int set_operands(const struct vtabi_table *table, struct vtabi_filter *filter,
                        const struct model_column *column, sqlite3_value *in, bool is_literal,
                        struct base_err *err)
{
    if (filter->op == VTABI_OP_IN)
        return set_in_operands(table, filter, column, in, err);
    if (filter->op == VTABI_OP_EQ && vtabi_is_number_for_text(column, in)) {
        /* CAST(5 AS INTEGER) looks like a literal but has an affinity, so none is trusted. */
        filter->ignored = true;
        return vtabi_check_text_operand(table, column, in, is_literal, err);
    }
    filter->ignored = filter->op != VTABI_OP_EQ && vtabi_is_unusable_bound(column, in, false) &&
                      !is_byte_bound(table, filter, column, in);
    return filter->ignored ? BASE_OK : set_single_operand(table, filter, column, in, err);
}

/* Completes a filter that has its column and operator, given the operand `in`. `needs_index` is
 * true if the plan may run only as an index lookup. */
static int bind_filter(const struct vtabi_table *table, const struct vtabi_binding *binding,
                       struct vtabi_filter *filter, sqlite3_value *in, bool is_literal,
                       bool needs_index, struct base_err *err)
{
    const struct model_column *column = binding->columns[filter->column];
    filter->matches_null = filter->op == VTABI_OP_IS && sqlite3_value_type(in) == SQLITE_NULL;
    filter->never = !filter->matches_null && !column; /* a dropped column is NULL */
    filter->always = column && filter->op == VTABI_OP_NOT_NULL;
    if (filter->matches_null || filter->never || filter->always)
        return BASE_OK;

    if (filter->op == VTABI_OP_PREFIX) {
        filter->ignored = true;
        base_buf_add_slice(&filter->values, vtabi_value_get_text(in));
        return base_buf_end(&filter->values) == BASE_OK ? BASE_OK : base_err_no_memory(err, NULL);
    }

    const int rc = set_operands(table, filter, column, in, is_literal, err);
    if (rc != BASE_E_INVALID || !model_type_is_textual(column->type) ||
        (needs_index && vtabi_find_index(table, binding, column, VTABI_OP_EQ)))
        return rc;

    /* SQLite tests a term on text again, so only an index lookup depends on its operand. */
    base_err_clear(err);
    filter->ignored = true;
    return BASE_OK;
}

static struct vtabi_filters *new_filters(void)
{
    struct vtabi_filters *filters = calloc(1, sizeof *filters);
    for (size_t i = 0; filters && i < BASE_COUNT(filters->all); i++) {
        base_buf_init(&filters->all[i].values, VTABI_BUF_MAX);
        base_buf_init(&filters->all[i].list, PUSHED_LIST_BYTES_MAX);
    }
    return filters;
}

int vtabi_filters_build(const struct vtabi_table *table, const struct vtabi_binding *binding,
                        const struct vtabi_plan *plan, sqlite3_value **argv, size_t first,
                        struct vtabi_filters **filters, struct base_err *err)
{
    const bool needs_index = plan->kind == VTABI_PLAN_SCAN && !vtabi_may_scan(table, plan);
    if (!*filters && !(*filters = new_filters()))
        return base_err_no_memory(err, NULL);
    (*filters)->first_argument = first;

    for (size_t i = 0; i < plan->filter_count; i++) {
        struct vtabi_filter *filter = &(*filters)->all[i];
        base_buf_reset(&filter->values);
        base_buf_reset(&filter->list);
        filter->column = plan->filters[i].column;
        filter->op = plan->filters[i].op;
        filter->ignored = filter->is_applied = false;
        filter->operand_count = 0;
        BASE_TRY(bind_filter(table, binding, filter, argv[first + i],
                             vtabi_plan_is_literal(plan, first + i), needs_index, err));
    }
    return BASE_OK;
}

void vtabi_filters_free(struct vtabi_filters *filters)
{
    for (size_t i = 0; filters && i < BASE_COUNT(filters->all); i++) {
        base_buf_fini(&filters->all[i].values);
        base_buf_fini(&filters->all[i].list);
        free(filters->all[i].operands);
    }
    free(filters);
}

/* Appends the equivalent of one filter to out[*count]. The store orders -0.0 before 0.0, whereas
 * they are equal in SQL, so a zero gets the sign that includes or excludes both. */
static int push_down_filter(struct vtabi_filter *filter, const struct model_column *column,
                            struct model_filter *out, size_t *count)
{
    struct model_filter pushed = {.column = column->id, .op = vtabi_convert_op(filter->op)};
    if (filter->op == VTABI_OP_IN) {
        int rc = BASE_OK;
        for (size_t i = 0; rc == BASE_OK && i < filter->operand_count; i++)
            rc = base_buf_put_bytes(&filter->list, filter->operands[i]);
        if (rc != BASE_OK)
            return rc == BASE_E_LIMIT ? BASE_OK : rc;
        pushed.operand = base_buf_view(&filter->list);
    } else if (model_value_validate(column->type, filter->operands[0], NULL) != BASE_OK) {
        return BASE_OK; /* see is_byte_bound() */
    } else if (!model_rank_is_signed_zero(column->type, filter->operands[0])) {
        pushed.operand = filter->operands[0];
        filter->is_applied =
            filter->op == VTABI_OP_EQ && !model_rank_is_null(column->type, pushed.operand);
    } else if (filter->op == VTABI_OP_EQ) {
        out[(*count)++] = (struct model_filter){
            .column = column->id, .op = MODEL_FILTER_GE, .operand = get_zero(column->type, true)};
        pushed.op = MODEL_FILTER_LE;
        pushed.operand = get_zero(column->type, false);
    } else {
        pushed.operand =
            get_zero(column->type, filter->op == VTABI_OP_LT || filter->op == VTABI_OP_GE);
    }

    out[(*count)++] = pushed;
    return BASE_OK;
}

/* Returns the length of a start of `prefix` that has no wildcard, and whose analysis does not
 * depend on the text that follows. A final sigma has its own lower case, and normalization can
 * combine a character with the next. */
static size_t measure_stable_prefix(struct base_slice prefix, uint8_t analysis)
{
    const bool normalizes = analysis & MODEL_ANALYSIS_NORMALIZE;
    size_t len = 0;
    for (; len < prefix.len; len++) {
        const uint8_t *c = prefix.data + len;
        const bool is_capital_sigma = len + 1 < prefix.len && c[0] == 0xce && c[1] == 0xa3;
        if (*c == '%' || is_capital_sigma || (normalizes && *c >= 0x80))
            break;
    }
    return normalizes && len ? len - 1 : len;
}

/* Appends filters with which `index`, if it still exists, finds every variant of a prefix. In a
 * case-sensitive index, they lie between the variant in upper case and that in lower case. */
static int push_down_prefix(struct vtabi_filter *filter, const struct model_index *index,
                            struct model_filter *out, size_t *count)
{
    struct base_slice prefix = base_buf_view(&filter->values);
    if (index && index->analysis)
        prefix.len = measure_stable_prefix(prefix, index->analysis);
    if (!index || prefix.len == 0 || prefix.len >= MODEL_KEY_LEN_MAX)
        return BASE_OK;

    base_buf_add_slice(&filter->list, prefix);
    if (index->analysis)
        base_buf_add_u8(&filter->list, '%');
    BASE_TRY(base_buf_end(&filter->list));
    out[(*count)++] =
        (struct model_filter){.column = index->column,
                              .op = index->analysis ? MODEL_FILTER_LIKE : MODEL_FILTER_LT,
                              .operand = base_buf_view(&filter->list),
                              .analysis = index->analysis};
    if (index->analysis)
        return BASE_OK;

    uint8_t *lo = filter->values.data, *hi = filter->list.data;
    for (size_t i = 0; i < prefix.len; i++) {
        hi[i] = base_to_lower(hi[i]);
        if (lo[i] >= 'a' && lo[i] <= 'z')
            lo[i] -= 'a' - 'A';
    }
    hi[prefix.len - 1]++;
    out[(*count)++] =
        (struct model_filter){.column = index->column, .op = MODEL_FILTER_GE, .operand = prefix};
    return BASE_OK;
}

int vtabi_filters_push_down(const struct vtabi_table *table, const struct vtabi_binding *binding,
                            struct vtabi_filter *filters, size_t count, bool includes_unindexed,
                            struct model_filter *out, size_t *out_count)
{
    *out_count = 0;
    for (struct vtabi_filter *filter = filters; filter < filters + count; filter++) {
        const struct model_column *column = binding->columns[filter->column];
        const enum vtabi_op op = filter->op;
        if (column && op == VTABI_OP_PREFIX)
            BASE_TRY(push_down_prefix(filter, vtabi_find_index(table, binding, column, op), out,
                                      out_count));
        else if (column && !filter->ignored && !filter->always && !filter->never &&
                 (includes_unindexed ? op != VTABI_OP_IS && op != VTABI_OP_NE
                                     : vtabi_find_index(table, binding, column, op) != NULL))
            BASE_TRY(push_down_filter(filter, column, out, out_count));
    }
    BASE_ASSERT(*out_count <= 2 * count);
    return BASE_OK;
}

const struct vtabi_filter *vtabi_filters_find_indexed_list(const struct vtabi_table *table,
                                                           const struct vtabi_binding *binding,
                                                           const struct vtabi_filter *filters,
                                                           size_t count)
{
    for (const struct vtabi_filter *filter = filters; filter < filters + count; filter++) {
        const struct model_column *column = binding->columns[filter->column];
        if (column && filter->op == VTABI_OP_IN && !filter->ignored &&
            !vtabi_find_index(table, binding, column, VTABI_OP_IN) &&
            vtabi_find_index(table, binding, column, VTABI_OP_EQ))
            return filter;
    }
    return NULL;
}

const struct model_index *vtabi_find_unusable_index(const struct vtabi_table *table,
                                                    const struct vtabi_binding *binding,
                                                    const struct vtabi_plan *plan)
{
    for (size_t i = 0; i < plan->filter_count; i++) {
        const enum vtabi_op op = plan->filters[i].op;
        const struct model_column *column = binding->columns[plan->filters[i].column];
        if (!column || op == VTABI_OP_IS || vtabi_find_index(table, binding, column, op))
            continue;
        const struct model_filter filter = {.column = column->id, .op = vtabi_convert_op(op)};
        const struct model_index *index = model_index_find(binding->table, &filter);
        if (index)
            return index;
    }
    return NULL;
}

int vtabi_compare_values(const struct model_type *type, struct base_slice a, struct base_slice b)
{
    if (vtabi_has_signed_zeros(type) && model_rank_is_signed_zero(type, a) &&
        model_rank_is_signed_zero(type, b))
        return 0;
    return model_value_compare(type, a, b);
}

static bool value_passes_filter(const struct vtabi_filter *filter, const struct model_type *type,
                                struct base_slice value)
{
    if (model_rank_is_null(type, value))
        return false;

    if (filter->always || filter->never)
        return filter->always;
    if (filter->op == VTABI_OP_IN)
        return model_values_contain(type, filter->operands, filter->operand_count, value);

    const int order = vtabi_compare_values(type, value, filter->operands[0]);
    return model_filter_accepts_order(vtabi_convert_op(filter->op), order);
}

int vtabi_filters_match(const struct vtabi_filter *filters, size_t count, struct vtabi_row *row,
                        bool *match, struct base_err *err)
{
    *match = true;
    for (size_t i = 0; i < count && *match; i++) {
        const struct model_column *column = row->binding->columns[filters[i].column];
        struct base_slice value;
        bool present;
        if (filters[i].ignored || filters[i].is_applied)
            continue;
        BASE_TRY(vtabi_row_get_value(row, column, &value, &present, err));
        if (filters[i].matches_null)
            *match = !present || model_rank_is_null(column->type, value);
        else
            *match = present && value_passes_filter(&filters[i], column->type, value);
    }
    return BASE_OK;
}

struct typed_filter {
    const struct vtabi_filter *filter;
    const struct model_type *type;
};

static int test_value(const void *ctx, struct base_slice value, bool *holds)
{
    const struct typed_filter *typed = ctx;
    *holds = value_passes_filter(typed->filter, typed->type, value);
    return BASE_OK;
}

static int select_in_vector(const struct vtabi_filter *filter, const struct model_column *column,
                            struct model_vectors *vectors, struct base_err *err)
{
    const enum vtabi_op op = filter->op;
    const bool compares = op != VTABI_OP_IN && !filter->always && !filter->never;
    const struct model_predicate predicate = {
        .column = column,
        .test = test_value,
        .ctx = &(struct typed_filter){filter, column->type},
        .operand = compares ? filter->operands[0] : (struct base_slice){0},
        .holds_below = model_filter_accepts_order(vtabi_convert_op(op), -1),
        .holds_above = model_filter_accepts_order(vtabi_convert_op(op), 1),
    };
    return model_vectors_select(vectors, &predicate, err);
}

int vtabi_filters_select(const struct vtabi_filter *filters, size_t count, struct vtabi_row *row,
                         struct base_err *err)
{
    for (size_t i = 0; i < count && row->vectors.count; i++) {
        const struct model_column *column = row->binding->columns[filters[i].column];
        bool match = true;
        if (!column || !model_vectors_has_column(&row->vectors, column))
            BASE_TRY(vtabi_filters_match(&filters[i], 1, row, &match, err));
        else if (!filters[i].ignored && !filters[i].is_applied)
            BASE_TRY(select_in_vector(&filters[i], column, &row->vectors, err));
        if (!match)
            row->vectors.count = 0;
    }
    return BASE_OK;
}

#define PRESENT_S (5 * 365 * 86400.0) /* a time that is this close counts as the present */

int vtabi_check_time_unit(const struct vtabi_table *table, enum vtabi_hidden_column kind,
                          sqlite3_value *value, struct base_err *err)
{
    const int type = sqlite3_value_numeric_type(value);
    const double n = sqlite3_value_double(value), now_s = (double)node_now_s(table->site->node);
    if (type != SQLITE_TEXT && type != SQLITE_BLOB && fabs(n - now_s) > PRESENT_S &&
        fabs(n / 1000 - now_s) > PRESENT_S)
        return BASE_OK;
    return base_err_set(
        err, BASE_E_INVALID, "%s.%s", table->name,
        kind == VTABI_TTL
            ? "ttl: counts the seconds from now: write unixepoch(t) - unixepoch()"
            : "writetime: counts microseconds since 1970: write unixepoch(t) * 1000000");
}
