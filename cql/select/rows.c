/* Result set construction for SELECT. Encodes rows in the native protocol's format or as JSON text,
 * and implements grouping and sorting (see cql/select/select_private.h).
 *
 * Invariant: if a row does not fit, result.rows and row_count are left unchanged. */
#include "base/budget.h"
#include "base/container/arena_array.h"
#include "cql/auth/masks.h"
#include "cql/function/function.h"
#include "cql/function/mask.h"
#include "cql/select/select_private.h"
#include "model/type/key.h"

#define KEY_LEN_MAX ((size_t)1 << 20)
#define KEY_TEXT_MAX 200 /* bytes of a key in an error message */

/* Makes the selectors read o->masked_row. */
static int init_masked_row(struct cqli_output *o)
{
    o->eval.row = o->masked_row = base_arena_alloc(o->exec->arena, sizeof *o->masked_row);
    return o->masked_row ? cqli_row_init(o->masked_row, o->row.fetch, o->exec->arena, &o->row_arena,
                                         o->row.now_s)
                         : BASE_E_NOMEM;
}

/* Fills o->masked_row from the current row. Its values last until the row arena is reset. */
static int mask_row(struct cqli_output *o)
{
    const struct model_table *table = o->select->table;
    o->masked_row->live = o->row.live;
    for (size_t i = 0; i < table->column_count; i++) {
        if (!o->row.fetch->wanted[i])
            continue;
        o->masked_row->slots[i] = o->row.slots[i];
        if (table->columns[i].mask.len)
            BASE_TRY(cqli_mask_apply(&table->columns[i], &o->eval, &o->masked_row->slots[i].value));
    }
    return BASE_OK;
}

int cqli_output_init(struct cqli_output *o, const struct cqli_select *select, struct cql_exec *exec,
                     int64_t now_us)
{
    *o = (struct cqli_output){.select = select, .exec = exec};
    base_account_attach(exec->arena->account, &o->row_arena);
    base_buf_init_in_arena(&o->group_key, exec->arena, KEY_LEN_MAX);
    base_buf_init_in_arena(&o->key, exec->arena, KEY_LEN_MAX);
    base_buf_init_in_arena(&o->elements.entries, exec->arena, SIZE_MAX / 4);
    base_buf_init(&o->json, exec->result.rows.len_max);

    int64_t now_s = exec->now_s ? exec->now_s : now_us / 1000000;
    o->eval = (struct cqli_eval){.arena = &o->row_arena,
                                 .values = exec->values,
                                 .value_count = exec->value_count,
                                 .row = &o->row,
                                 .ports = exec->ports,
                                 .now_us = now_us,
                                 .err = &exec->err,
                                 .elements = &o->elements};

    int rc = cqli_row_init(&o->row, &select->fetch, exec->arena, &o->row_arena, now_s);
    if (select->mask_owner && rc == BASE_OK && cqli_sees_masks(exec, select->mask_owner))
        rc = init_masked_row(o);
    if (rc == BASE_OK && select->aggregated)
        rc = cqli_aggregation_new(exec->arena, select->exprs, select->selector_count,
                                  &o->aggregation);
    return rc == BASE_OK ? BASE_OK : base_err_set(&exec->err, rc, "%s", base_err_describe(rc));
}

void cqli_output_fini(struct cqli_output *o)
{
    base_arena_fini(&o->row_arena);
    base_buf_fini(&o->json);
}

/* Row encoding. */

/* Evaluates result column `i` for the open group or the current row. */
static int column_value(struct cqli_output *o, size_t i, struct cql_value *out)
{
    const struct cqli_selector *selector = &o->select->selectors[i];
    if (o->aggregation)
        return cqli_aggregation_result(o->aggregation, i, &o->eval, out);
    if (selector->column)
        return cqli_row_value(o->eval.row, selector->column, out, &o->exec->err);
    return cqli_expr_eval(selector->expr, &o->eval, out);
}

static int put_json_row(struct cqli_output *o)
{
    base_buf_reset(&o->json);
    BASE_TRY(base_buf_put_u8(&o->json, '{'));

    for (size_t i = 0; i < o->select->selector_count; i++) {
        const struct cql_column_spec *spec = &o->select->columns[i];
        struct cql_value value;
        if (i)
            BASE_TRY(base_buf_printf(&o->json, ", "));
        BASE_TRY(column_value(o, i, &value));
        BASE_TRY(base_account_work(o->row_arena.account, value.bytes.len));
        BASE_TRY(model_put_json_name(spec->name, &o->json));
        BASE_TRY(base_buf_printf(&o->json, ": "));
        BASE_TRY(value.state == CQL_VALUE_SET
                     ? model_value_to_json(spec->type, value.bytes, &o->json, &o->exec->err)
                     : base_buf_printf(&o->json, "null"));
    }

    BASE_TRY(base_buf_put_u8(&o->json, '}'));
    struct cql_value text = {CQL_VALUE_SET, base_buf_view(&o->json)};
    return cqli_put_value(&o->exec->result.rows, &text);
}

static int put_plain_row(struct cqli_output *o)
{
    for (size_t i = 0; i < o->select->selector_count; i++) {
        struct cql_value value;
        BASE_TRY(column_value(o, i, &value));
        BASE_TRY(cqli_put_value(&o->exec->result.rows, &value));
    }
    return BASE_OK;
}

/* Builds the current row's sort key. Keys compare in ascending byte order for any ORDER BY
 * direction. Null is less than every value. */
static int make_sort_key(struct cqli_output *o)
{
    struct base_buf key;
    base_buf_init_in_arena(&key, o->exec->arena, KEY_LEN_MAX);
    for (size_t i = 0; i < o->select->order_count; i++) {
        const struct cqli_order *order = &o->select->order[i];
        const struct model_column *column = &o->select->table->columns[order->column];
        struct cql_value value;
        BASE_TRY(cqli_row_value(&o->row, column, &value, &o->exec->err));
        if (value.state == CQL_VALUE_SET)
            BASE_TRY(model_ckey_put(column->type, order->descending, value.bytes, &key, NULL,
                                    &o->exec->err));
        else
            BASE_TRY(base_buf_put_u8(&key, order->descending ? 0xFF : 0x00));
    }
    o->sort_key = base_buf_view(&key);
    return BASE_OK;
}

/* Records the row that was just appended at offset `at` of the result, for cqli_output_sort(). */
static int add_sort_entry(struct cqli_output *o, size_t at)
{
    BASE_TRY(base_arena_array_reserve(o->exec->arena, (void **)&o->sorted, &o->sorted_cap,
                                      o->sorted_count + 1, sizeof *o->sorted));
    o->sorted[o->sorted_count] =
        (struct cqli_sort_row){o->sort_key, at, o->exec->result.rows.len - at, o->sorted_count};
    o->sorted_count++;
    return BASE_OK;
}

int cqli_output_append_row(struct cqli_output *o)
{
    struct cql_result *result = &o->exec->result;
    size_t start = result->rows.len;
    int rc = o->masked_row && !o->aggregation ? mask_row(o) : BASE_OK;
    if (rc == BASE_OK && o->select->sorted && !o->aggregation)
        rc = make_sort_key(o);
    if (rc == BASE_OK)
        rc = o->select->json ? put_json_row(o) : put_plain_row(o);
    if (rc == BASE_OK && o->select->sorted)
        rc = add_sort_entry(o, start);
    if (o->row_arena.size_bytes)
        base_arena_reset(&o->row_arena);
    if (rc != BASE_OK)
        result->rows.len = start;
    else
        result->row_count++;
    return rc;
}

/* Appends the primary key of the current row as text, such as "k = 1, c = a". */
static int print_key(struct cqli_output *o, struct base_buf *out)
{
    const struct model_table *table = o->select->table;
    const size_t pk_count = table->partition_key_count,
                 count = pk_count + (o->row.live.ckey.len ? table->clustering_count : 0);
    struct base_buf bytes;

    base_buf_init_in_arena(&bytes, &o->row_arena, KEY_LEN_MAX);
    struct base_slice *values = base_arena_alloc(&o->row_arena, count * sizeof *values);
    if (!values)
        return BASE_E_NOMEM;

    BASE_TRY(model_pkey_decode(o->row.live.pkey, &bytes, NULL));
    BASE_TRY(model_pk_split(base_buf_view(&bytes), values, pk_count, NULL));
    if (count > pk_count)
        BASE_TRY(cqli_ckey_decode_values(table, o->row.live.ckey, &o->row_arena, values + pk_count,
                                         NULL));

    for (size_t i = 0; i < count; i++) {
        const struct model_column *column = &table->columns[i];
        BASE_TRY(base_buf_printf(out, "%s%.*s = ", i ? ", " : "", BASE_SLICE_ARG(column->name)));
        BASE_TRY(model_value_to_text(column->type, values[i], out, NULL));
    }
    return BASE_OK;
}

int cqli_output_report_oversized_row(struct cqli_output *o)
{
    const struct model_table *table = o->select->table;
    struct base_buf key;
    base_buf_init_in_arena(&key, &o->row_arena, KEY_TEXT_MAX);
    const bool is_whole = !o->masked_row && print_key(o, &key) == BASE_OK;
    return base_err_set(&o->exec->err, BASE_E_LIMIT,
                        "The row (%.*s%s) of table %.*s.%.*s is too large for a result of %zu "
                        "bytes: select fewer columns, or elements or slices of its collections",
                        BASE_SLICE_ARG(base_buf_view(&key)), is_whole ? "" : "...",
                        BASE_SLICE_ARG(table->keyspace), BASE_SLICE_ARG(table->name),
                        o->exec->result.rows.len_max);
}

/* Grouping. */

/* Builds the current row's group key from its pkey, a prefix of its ckey and the value of the GROUP
 * BY expression. */
static int make_group_key(struct cqli_output *o, struct base_buf *key)
{
    const struct cqli_select *select = o->select;
    const struct model_table *table = select->table;
    struct base_reader in = base_reader(o->row.live.ckey);

    BASE_TRY(base_buf_set(key, o->row.live.pkey));

    size_t at = key->len; /* values are decoded after this offset and then discarded */
    for (size_t i = 0; o->row.live.ckey.len && i < select->group_clustering; i++) {
        const struct model_column *column = &table->columns[table->partition_key_count + i];
        uint8_t position;
        bool empty;
        BASE_TRY(model_ckey_get(column->type, column->descending, &in, key, &empty, &position,
                                &o->exec->err));
        key->len = at;
    }
    size_t prefix = o->row.live.ckey.len - base_reader_left(&in);
    BASE_TRY(base_buf_put(key, o->row.live.ckey.data, prefix));

    if (!select->group_expr)
        return BASE_OK;
    struct cql_value value;
    struct cqli_eval clear = o->eval;
    clear.row = &o->row;
    BASE_TRY(cqli_expr_eval(select->group_expr, &clear, &value));
    return cqli_put_value(key, &value);
}

int cqli_output_same_group(struct cqli_output *o, bool *same)
{
    *same = o->in_group;
    if (!o->select->grouped || !o->in_group)
        return BASE_OK;
    int rc = make_group_key(o, &o->key);
    *same = rc == BASE_OK && base_slice_equal(base_buf_view(&o->key), base_buf_view(&o->group_key));
    return rc;
}

int cqli_output_add_to_group(struct cqli_output *o)
{
    if (!o->in_group) {
        cqli_aggregation_reset(o->aggregation);
        if (o->select->grouped)
            BASE_TRY(make_group_key(o, &o->group_key));
        if (o->select->sorted)
            BASE_TRY(make_sort_key(o));
    }
    o->in_group = true;
    if (o->masked_row)
        BASE_TRY(mask_row(o));
    BASE_TRY(cqli_aggregation_add(o->aggregation, &o->eval));
    if (o->row_arena.size_bytes)
        base_arena_reset(&o->row_arena);
    return BASE_OK;
}

/* Sorting. */

static int compare_rows(const void *a, const void *b)
{
    const struct cqli_sort_row *x = a, *y = b;
    int c = base_slice_compare(x->key, y->key);
    return c ? c : (x->sequence > y->sequence) - (x->sequence < y->sequence);
}

int cqli_output_sort(struct cqli_output *o, uint64_t limit)
{
    struct cql_result *result = &o->exec->result;
    struct base_buf sorted;
    BASE_ASSERT(o->sorted_count == result->row_count);

    if (o->sorted_count > 1)
        qsort(o->sorted, o->sorted_count, sizeof *o->sorted, compare_rows);
    size_t n = o->sorted_count < limit ? o->sorted_count : (size_t)limit;

    base_buf_init(&sorted, result->rows.len_max);
    int rc = base_buf_reserve(&sorted, result->rows.len);
    for (size_t i = 0; rc == BASE_OK && i < n; i++)
        rc = base_buf_put(&sorted, result->rows.data + o->sorted[i].at, o->sorted[i].len);
    if (rc != BASE_OK) {
        base_buf_fini(&sorted);
        return base_err_set(&o->exec->err, rc, "%s", base_err_describe(rc));
    }

    base_buf_fini(&result->rows);
    result->rows = sorted;
    result->row_count = (uint32_t)n;
    return BASE_OK;
}
