/* Planning a scan (plan.h). Every condition first becomes a filter, which is always correct. A
 * filter is removed only if the keys that replace it select exactly the same rows. */
#include "bindings/c/export/plan.h"

#include "base/container/arena_array.h"
#include "bindings/c/types.h"
#include "model/row/index_terms.h"
#include "model/row/rank.h"
#include "model/schema/sql_definition.h"
#include "model/sql/column.h"
#include "model/type/key.h"

#define OPERAND_LEN_MAX ((size_t)64 << 20)
#define COMBINATIONS_MAX 100000 /* IN lists that would produce more keys remain filters */

static const uint8_t zeros[2][16] = {{0}, {0x80}}; /* without and with the sign bit */

int capi_plan_init(struct capi_plan *plan, struct base_arena *arena,
                   const struct model_table *table)
{
    *plan =
        (struct capi_plan){.arena = arena, .table = table, .cmd = MODEL_READ_INIT, .pkey_count = 1};
    plan->cmd.table_id = table->id;
    plan->cmd.slices = model_slices_all;
    plan->cmd.omits_values = true;
    plan->is_used = base_arena_zalloc(arena, table->column_count * sizeof *plan->is_used);
    plan->pkeys = base_arena_zalloc(arena, sizeof *plan->pkeys);
    return plan->is_used && plan->pkeys ? BASE_OK : BASE_E_NOMEM;
}

int capi_plan_use_column(struct capi_plan *plan, struct base_slice name,
                         const struct model_column **out, struct base_err *err)
{
    const struct model_table *table = plan->table;
    if ((*out = model_table_column(table, name))) {
        plan->is_used[*out - table->columns] = true;
        return BASE_OK;
    }
    struct base_nearest nearest = base_nearest_begin(name);
    for (size_t i = 0; i < table->column_count; i++)
        base_nearest_offer(&nearest, table->columns[i].name);
    if (nearest.found.len)
        return base_err_set(err, BASE_E_INVALID, "column %.*s does not exist; did you mean %.*s?",
                            BASE_SLICE_ARG(name), BASE_SLICE_ARG(nearest.found));
    return base_err_set(
        err, BASE_E_INVALID,
        "column %.*s does not exist; DESCRIBE TABLE %.*s.%.*s in CQL lists the columns",
        BASE_SLICE_ARG(name), BASE_SLICE_ARG(table->keyspace), BASE_SLICE_ARG(table->name));
}

static struct base_buf make_buffer(const struct capi_plan *plan)
{
    struct base_buf buf;
    base_buf_init_in_arena(&buf, plan->arena, OPERAND_LEN_MAX);
    return buf;
}

/* Conditions. */

static int add_filter(struct capi_plan *plan, const struct model_column *column,
                      enum model_filter_op op, struct base_slice operand)
{
    BASE_TRY(base_arena_array_reserve(plan->arena, (void **)&plan->filters, &plan->filter_cap,
                                      plan->cmd.filter_count + 1, sizeof *plan->filters));
    plan->filters[plan->cmd.filter_count++] =
        (struct model_filter){.column = column->id, .op = op, .operand = operand};
    return BASE_OK;
}

/* Adds a filter that every number or time passes. */
static int exclude_nulls(struct capi_plan *plan, const struct model_column *column)
{
    const struct model_type_traits *traits = model_type_traits[column->type->kind];
    if (traits->empty == MODEL_EMPTY_DISTINCT)
        return add_filter(plan, column, MODEL_FILTER_NE, BASE_SLICE_LIT(""));
    return add_filter(plan, column, MODEL_FILTER_GE,
                      base_slice(zeros[traits->number], traits->size));
}

static int convert_operand(const struct capi_plan *plan, const struct model_column *column,
                           const struct model_sql_value *in, enum model_operand *position,
                           struct base_slice *value, struct base_err *err)
{
    const struct model_type *type =
        plan->types ? plan->types[column - plan->table->columns].cql : column->type;
    struct base_buf out = make_buffer(plan);
    double number;
    model_sql_check *check =
        model_table_is_strict(plan->table) ? model_sql_check_strictly : model_sql_check_value;
    if (!type->param_count)
        BASE_TRY(check(type, in, err));
    BASE_TRY(model_sql_locate(type, in, position, &out, err));
    *value = out.len ? base_buf_view(&out) : BASE_SLICE_LIT("");
    if (*position == MODEL_OPERAND_NONE)
        return base_err_set(err, BASE_E_INVALID,
                            "cannot compare with null; use IS NULL or IS NOT NULL");
    if (*position != MODEL_OPERAND_ABOVE_ALL)
        return BASE_OK;

    /* An operand of the wrong type also has this position. Converting it yields the error. */
    if (!model_type_is_number(type) || !model_sql_get_number(in, &number))
        return model_value_from_sql(type, in, &out, err);

    /* So has the text of minus infinity, which only floating-point types can parse. */
    if (number < 0)
        *position = MODEL_OPERAND_BELOW_ALL;
    return BASE_OK;
}

static int add_alternatives(struct capi_plan *plan, const struct model_column *column,
                            bool is_negated, const struct model_sql_value *operands, size_t count,
                            struct base_err *err)
{
    struct base_buf list = make_buffer(plan);
    struct base_slice value = {0};
    enum model_operand position = MODEL_OPERAND_NONE;
    for (size_t i = 0; i < count; i++) {
        BASE_TRY(convert_operand(plan, column, &operands[i], &position, &value, err));
        if (position != MODEL_OPERAND_EXACT)
            continue;
        if (model_rank_is_signed_zero(column->type, value))
            BASE_TRY(base_buf_put_bytes(&list, base_slice(zeros[!value.data[0]], value.len)));
        else if (count == 1)
            return add_filter(plan, column, is_negated ? MODEL_FILTER_NE : MODEL_FILTER_EQ, value);
        BASE_TRY(base_buf_put_bytes(&list, value));
    }

    /* As in SQL, even a null is not in the empty list. */
    if (list.len == 0 && is_negated)
        return count ? exclude_nulls(plan, column) : BASE_OK;
    if (list.len == 0)
        plan->pkey_count = 0;
    return add_filter(plan, column, is_negated ? MODEL_FILTER_NOT_IN : MODEL_FILTER_IN,
                      base_buf_view(&list));
}

static int add_inequality(struct capi_plan *plan, const struct model_column *column,
                          enum model_filter_op op, const struct model_sql_value *operand,
                          struct base_err *err)
{
    const bool holds_above = model_filter_accepts_order(op, 1);
    struct base_slice value = {0};
    enum model_operand position = MODEL_OPERAND_NONE;
    BASE_TRY(convert_operand(plan, column, operand, &position, &value, err));

    if (position == MODEL_OPERAND_ROUNDED_DOWN && op != MODEL_FILTER_NE) {
        op = holds_above ? MODEL_FILTER_GT : MODEL_FILTER_LE;
    } else if (position != MODEL_OPERAND_EXACT) {
        if (!model_filter_accepts_order(op, position == MODEL_OPERAND_BELOW_ALL ? 1 : -1))
            plan->pkey_count = 0;
        return exclude_nulls(plan, column);
    }

    if (model_rank_is_signed_zero(column->type, value)) {
        value.data = zeros[op == MODEL_FILTER_LT || op == MODEL_FILTER_GE];
        if (op == MODEL_FILTER_NE)
            BASE_TRY(add_filter(plan, column, op, base_slice(zeros[1], value.len)));
    }
    return add_filter(plan, column, op, value);
}

int capi_plan_add_condition(struct capi_plan *plan, struct base_slice name, enum model_filter_op op,
                            const struct model_sql_value *operands, size_t count,
                            struct base_err *err)
{
    const struct model_column *column;
    int rc;
    BASE_TRY(capi_plan_use_column(plan, name, &column, err));
    if (model_type_is_multicell(column->type))
        rc = base_err_set(err, BASE_E_INVALID, "its type is not frozen; filter the result instead");
    else if (op == MODEL_FILTER_EQ || model_filter_strip_not(op) == MODEL_FILTER_IN)
        rc = add_alternatives(plan, column, op == MODEL_FILTER_NOT_IN, operands, count, err);
    else if (op != MODEL_FILTER_NE && model_type_has_duration(column->type))
        rc = base_err_set(err, BASE_E_INVALID, "durations have no order; use = or !=");
    else
        rc = add_inequality(plan, column, op, operands, err);
    return rc == BASE_OK ? rc
                         : base_err_wrap(err, rc, "filter on column %.*s", BASE_SLICE_ARG(name));
}

int capi_plan_add_null_test(struct capi_plan *plan, struct base_slice name, bool is_null,
                            struct base_err *err)
{
    struct capi_null_test *test = base_arena_alloc(plan->arena, sizeof *test);
    if (!test)
        return BASE_E_NOMEM;
    *test = (struct capi_null_test){.is_null = is_null, .next = plan->null_tests};
    BASE_TRY(capi_plan_use_column(plan, name, &test->column, err));

    plan->null_tests = test;
    plan->cmd.takes_batches = false;
    return BASE_OK;
}

/* Keys. */

/* Returns the first filter on the column that has one of two operators, or NULL. */
static struct model_filter *find_filter(const struct capi_plan *plan,
                                        const struct model_column *column, enum model_filter_op a,
                                        enum model_filter_op b)
{
    for (size_t i = 0; i < plan->cmd.filter_count; i++) {
        struct model_filter *filter = &plan->filters[i];
        if (filter->column == column->id && (filter->op == a || filter->op == b))
            return filter;
    }
    return NULL;
}

/* The combinations of values that equalities and IN lists allow for the first columns of a key. */
struct product {
    struct factor {
        struct model_filter *filter;
        struct base_slice *values;
        size_t count;
    } * factors;
    struct base_slice *tuple; /* the selected combination */
    size_t column_count, count;
};

static int find_product(const struct capi_plan *plan, const struct model_column *columns,
                        size_t count, struct product *p)
{
    *p = (struct product){.count = 1};
    if (!(p->factors = base_arena_alloc(plan->arena, count * sizeof *p->factors)) ||
        !(p->tuple = base_arena_alloc(plan->arena, count * sizeof *p->tuple)))
        return BASE_E_NOMEM;

    for (; p->column_count < count; p->column_count++) {
        const struct model_column *column = &columns[p->column_count];
        struct model_filter *filter = find_filter(plan, column, MODEL_FILTER_EQ, MODEL_FILTER_IN);
        /* Equal decimals, such as 1.5 and 1.50, are different partitions. */
        if (!filter || (column->kind == MODEL_COLUMN_PARTITION_KEY &&
                        model_key_contains_decimal(column->type)))
            break;

        struct factor *f = &p->factors[p->column_count];
        *f = (struct factor){filter, &filter->operand, 1};
        if (filter->op == MODEL_FILTER_IN)
            BASE_TRY(
                model_filter_get_values(filter, column->type, plan->arena, &f->values, &f->count));
        if (f->count > COMBINATIONS_MAX / p->count)
            break;
        p->count *= f->count;
    }
    return BASE_OK;
}

/* Sets p->tuple to a combination. Its filters get the column 0, which marks them for removal. */
static void select_combination(const struct product *p, size_t number)
{
    BASE_ASSERT(number < p->count);
    for (size_t i = 0; i < p->column_count; number /= p->factors[i++].count) {
        p->tuple[i] = p->factors[i].values[number % p->factors[i].count];
        p->factors[i].filter->column = 0;
    }
}

static int choose_partitions(struct capi_plan *plan)
{
    struct base_buf pk = make_buffer(plan);
    struct product p;
    size_t count = 0;

    BASE_TRY(find_product(plan, plan->table->columns, plan->table->partition_key_count, &p));
    if (p.column_count < plan->table->partition_key_count)
        return BASE_OK;

    if (!(plan->pkeys = base_arena_alloc(plan->arena, p.count * sizeof *plan->pkeys)))
        return BASE_E_NOMEM;
    for (size_t i = 0; i < p.count; i++) {
        struct base_buf pkey = make_buffer(plan);
        select_combination(&p, i);
        base_buf_reset(&pk);
        const int rc = model_pk_compose(p.tuple, p.column_count, &pk, NULL);
        if (rc == BASE_E_INVALID || rc == BASE_E_LIMIT)
            continue; /* no partition can have this key */
        BASE_TRY(rc);
        BASE_TRY(model_pkey_put(base_buf_view(&pk), &pkey));
        plan->pkeys[count++] = base_buf_view(&pkey);
    }

    plan->pkey_count = model_values_sort(model_type_scalar(MODEL_TYPE_BLOB), plan->pkeys, count);
    return BASE_OK;
}

/* Encodes one end of the range of the selected combination. `bound` is a filter on the next column,
 * which is marked for removal, or NULL. */
static int encode_bound(const struct capi_plan *plan, const struct product *p,
                        struct model_filter *bound, bool is_end, struct base_slice *out)
{
    const struct model_column *columns = plan->table->columns + plan->table->partition_key_count;
    struct base_buf key = make_buffer(plan);

    if (bound) {
        BASE_ASSERT(p->column_count < plan->table->clustering_count);
        p->tuple[p->column_count] = bound->operand;
        is_end ^= !model_filter_accepts_order(bound->op, 0);
        bound->column = 0;
    }

    for (size_t i = 0; i < p->column_count + (bound != NULL); i++)
        BASE_TRY(model_ckey_put_bound(columns[i].type, columns[i].descending, p->tuple[i], 0, &key,
                                      NULL));
    const bool is_row = p->column_count == plan->table->clustering_count;
    const uint8_t edge = is_end ? MODEL_KEY_AFTER : MODEL_KEY_BEFORE;
    BASE_TRY(model_ckey_end(is_row ? MODEL_KEY_AT : edge, &key));
    *out = base_buf_view(&key);
    return BASE_OK;
}

static int choose_ranges(struct capi_plan *plan)
{
    const struct model_column *columns = plan->table->columns + plan->table->partition_key_count;
    struct model_filter *bounds[2] = {NULL, NULL}; /* in clustering order */
    struct product p;
    size_t count = 0;

    BASE_TRY(find_product(plan, columns, plan->table->clustering_count, &p));
    if (p.column_count < plan->table->clustering_count) {
        const struct model_column *next = &columns[p.column_count];
        bounds[next->descending] = find_filter(plan, next, MODEL_FILTER_GT, MODEL_FILTER_GE);
        bounds[!next->descending] = find_filter(plan, next, MODEL_FILTER_LT, MODEL_FILTER_LE);
    }
    if (p.column_count == 0 && !bounds[0] && !bounds[1])
        return BASE_OK;

    struct model_range *ranges = base_arena_alloc(plan->arena, p.count * sizeof *ranges);
    if (!ranges)
        return BASE_E_NOMEM;
    for (size_t i = 0; i < p.count; i++) {
        select_combination(&p, i);
        BASE_TRY(encode_bound(plan, &p, bounds[0], false, &ranges[count].lo));
        BASE_TRY(encode_bound(plan, &p, bounds[1], true, &ranges[count].hi));
        count += p.column_count == plan->table->clustering_count ||
                 base_slice_compare(ranges[count].lo, ranges[count].hi) < 0;
    }

    qsort(ranges, count, sizeof *ranges, model_compare_ranges);
    plan->cmd.slices = (struct model_slices){ranges, count};
    if (count == 0)
        plan->pkey_count = 0;
    return BASE_OK;
}

/* Returns true if an index could find the rows by a clustering column. Without a partition key,
 * that is better than seeking a range in every partition. */
static bool has_indexed_clustering_filter(const struct capi_plan *plan)
{
    for (size_t i = 0; i < plan->cmd.filter_count; i++)
        if (model_index_find(plan->table, &plan->filters[i]) &&
            model_table_column_by_id(plan->table, plan->filters[i].column)->kind ==
                MODEL_COLUMN_CLUSTERING)
            return true;
    return false;
}

int capi_plan_finish(struct capi_plan *plan)
{
    const struct model_table *table = plan->table;
    struct model_read *cmd = &plan->cmd;
    uint32_t *ids = base_arena_alloc(plan->arena, table->column_count * sizeof *ids);
    size_t kept = 0;
    if (!ids)
        return BASE_E_NOMEM;

    for (size_t i = 0; i < table->column_count; i++) {
        const size_t index = table->columns_by_id[i];
        if (plan->is_used[index] && !model_column_is_key(&table->columns[index]))
            ids[cmd->column_count++] = table->columns[index].id;
    }
    cmd->columns = ids;

    if (plan->pkey_count)
        BASE_TRY(choose_partitions(plan));
    if (plan->pkey_count && table->clustering_count &&
        (plan->pkeys[0].len || !has_indexed_clustering_filter(plan)))
        BASE_TRY(choose_ranges(plan));

    for (size_t i = 0; i < cmd->filter_count; i++)
        if (plan->filters[i].column)
            plan->filters[kept++] = plan->filters[i];
    cmd->filters = plan->filters;
    cmd->filter_count = kept;
    return BASE_OK;
}
