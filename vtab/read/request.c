/* Converts a plan and its xFilter arguments to partition keys and clustering slices.
 *
 * ringlet_key is the hidden column that holds a row's encoded partition key and clustering key.
 *
 * 1. Operands are converted exactly. An operand that equals no value of the column's type matches
 *    nothing, and neither does NULL. A range bound moves to the nearest value of the type (c < 7.5
 *    becomes c <= 7).
 * 2. IN lists are expanded to their Cartesian product. Partitions and slices are sorted and
 *    deduplicated, so that rows arrive in the order that the plan promises.
 * 3. A bound is a position before or after a value. For a descending column, the lower and upper
 *    bounds are swapped.
 * 4. On a text column the result may include too many rows, because SQLite tests the term again
 *    (vtab/plan/plan.c). A lookup that could include too few is refused. */
#include "vtab/read/read.h"

#include <stdio.h>

#include "model/sql/text/token.h"
#include "model/type/key.h"
#include "vtab/sqlite/collation.h"
#include "vtab/sqlite/statement.h"

#define PRODUCT_MAX 1000000u /* most keys or slices that a query's IN lists may produce */

void vtabi_request_init(struct vtabi_request *request)
{
    *request = (struct vtabi_request){0};
    base_buf_init(&request->values, VTABI_BUF_MAX);
    base_buf_init(&request->keys, VTABI_BUF_MAX);
    base_buf_init(&request->bounds, VTABI_BUF_MAX);
    base_buf_init(&request->key_lists, VTABI_BUF_MAX);
    base_buf_init(&request->scratch, VTABI_BUF_MAX);
    base_buf_init(&request->lower, VTABI_BUF_MAX);
    base_buf_init(&request->upper, VTABI_BUF_MAX);
}

void vtabi_request_fini(struct vtabi_request *request)
{
    base_buf_fini(&request->values);
    base_buf_fini(&request->keys);
    base_buf_fini(&request->bounds);
    base_buf_fini(&request->key_lists);
    base_buf_fini(&request->scratch);
    base_buf_fini(&request->lower);
    base_buf_fini(&request->upper);
    free(request->lists);
    free(request->tuple);
    free(request->spans);
    free(request->parts);
    free(request->ranges);
    *request = (struct vtabi_request){0};
}

void vtabi_request_release(struct vtabi_request *request)
{
    const struct vtabi_request old = *request;
    base_account_close(&request->account);
    if (old.account.held_bytes <= BASE_ACCOUNT_FREE_BYTES)
        return;

    vtabi_request_fini(request);
    vtabi_request_init(request);
    request->table = old.table;
    request->schema = old.schema;
    request->plan = old.plan;
    request->has_products = old.has_products;
    request->whole_partitions = old.whole_partitions;
}

/* Adds the key that occupies request->keys from offset `at` to the end to the keys to read. */
static inline int add_part(struct vtabi_request *request, size_t at, size_t pkey_len)
{
    BASE_TRY(base_array_reserve((void **)&request->parts, &request->part_cap,
                                request->part_count + 1, sizeof *request->parts));
    request->parts[request->part_count++] =
        (struct vtabi_key_span){at, request->keys.len - at, pkey_len};
    return BASE_OK;
}

/* Row lookups by ringlet_key. */

/* Adds a ringlet_key or ringlet_key_hex value to the request. A value that is not a valid key
 * matches nothing and is skipped. */
static int add_row_key(struct vtabi_request *request, bool is_hex, sqlite3_value *in)
{
    struct base_slice key = {0};
    if (is_hex) {
        base_buf_reset(&request->values);
        const int rc = vtabi_value_decode_hex(in, &request->values);
        if (rc != BASE_OK)
            return rc == BASE_E_INVALID ? BASE_OK : rc;
        key = base_buf_view(&request->values);
    } else if (sqlite3_value_type(in) == SQLITE_BLOB) {
        key = base_slice(sqlite3_value_blob(in), (size_t)sqlite3_value_bytes(in));
    }
    size_t pkey_len = key.len ? model_pkey_len(key) : 0;
    if (pkey_len == 0 || (pkey_len < key.len && key.data[key.len - 1] != MODEL_KEY_AT))
        return BASE_OK;
    size_t at = request->keys.len;
    BASE_TRY(base_buf_put_slice(&request->keys, key));
    return add_part(request, at, pkey_len);
}

__attribute__((noinline)) static int build_row_keys(struct vtabi_request *request,
                                                    const struct vtabi_plan *plan,
                                                    sqlite3_value *in, struct base_err *err)
{
    int rc = BASE_OK;
    if (!plan->in) {
        rc = add_row_key(request, plan->hex_key, in);
    } else {
        sqlite3_value *value;
        for (int sqlite_rc = sqlite3_vtab_in_first(in, &value);
             rc == BASE_OK && sqlite_rc == SQLITE_OK && value;
             sqlite_rc = sqlite3_vtab_in_next(in, &value))
            rc = add_row_key(request, plan->hex_key, value);
    }
    return rc == BASE_OK ? rc : base_err_no_memory(err, NULL);
}

/* Values of key columns. */

/* Adds the value that occupies request->values from offset `at` to the end to the list. */
static int add_span(struct vtabi_request *request, struct vtabi_value_list *list, size_t at,
                    struct base_err *err)
{
    if (base_array_reserve((void **)&request->spans, &request->span_cap, request->span_count + 1,
                           sizeof *request->spans) != BASE_OK)
        return base_err_no_memory(err, NULL);
    request->spans[request->span_count++] = (struct vtabi_value_span){at, request->values.len - at};
    list->count++;
    return BASE_OK;
}

/* Returns true if SQLite may have made this operand of a DECIMAL column from a REAL, and changed
 * its digits. In an IN list, 0.00001 becomes the text '1.0e-05', and 7.0 may become 7. */
static bool may_be_converted_real(sqlite3_value *in, bool is_literal)
{
    if (sqlite3_value_type(in) == SQLITE_INTEGER)
        return !is_literal && !sqlite3_value_frombind(in);
    return sqlite3_value_type(in) == SQLITE_TEXT &&
           strstr((const char *)sqlite3_value_text(in), ".0e");
}

/* Adds an equality's operand to the list, unless it equals no value of the column's type. It also
 * adds the operand's twin, which is another key with an equal value, such as -0.0 for 0.0. */
static int add_operand(struct vtabi_request *request, struct vtabi_value_list *list,
                       const struct model_column *column, sqlite3_value *in, bool is_literal,
                       struct base_err *err)
{
    bool none = true;
    size_t at = request->values.len;

    BASE_TRY(vtabi_check_text_operand(request->table, column, in, is_literal, err));
    BASE_TRY(
        vtabi_convert_equality_operand(request->table, column, in, &request->values, &none, err));
    if (none)
        return BASE_OK;
    BASE_TRY(add_span(request, list, at, err));

    const bool is_decimal = column->type->kind == MODEL_TYPE_DECIMAL;
    if (!vtabi_has_twin_keys(column) || (is_decimal && !may_be_converted_real(in, is_literal)))
        return BASE_OK;

    /* The candidate is the key that INSERT writes for that REAL, or the float of the other sign. */
    const double real = sqlite3_value_double(in);
    const struct model_sql_value twin = {MODEL_SQL_REAL, .real = is_decimal ? real : -real};
    struct base_buf *values = &request->values;
    const size_t end = values->len;
    const int rc = model_value_from_sql(column->type, &twin, values, err);
    if (rc != BASE_OK)
        return rc == BASE_E_INVALID ? BASE_OK : rc;

    const int order = vtabi_compare_values(column->type, base_slice(values->data + at, end - at),
                                           base_slice(values->data + end, values->len - end));
    return order == 0 ? add_span(request, list, end, err) : BASE_OK;
}

/* Sets *has_any if the statement's text has one of the `constructs` (vtab/sqlite/statement.h). The
 * plan's history spares later executions the search, unless this one is about to be refused. */
static int find_constructs(const struct vtabi_request *request, unsigned constructs,
                           bool is_refused_if_found, bool *has_any, struct base_err *err)
{
    struct vtabi_host *host = request->table->host;
    const struct vtabi_plan_history *known = vtabi_plan_get_history(host, request->plan);
    *has_any = (known->constructs & constructs) != 0;
    if (known->is_text_searched)
        return BASE_OK;

    struct vtabi_plan_history history = *known;
    if (vtabi_find_constructs(host->db, request->table->name, &history.constructs) != BASE_OK)
        return base_err_no_memory(err, NULL);
    *has_any = (history.constructs & constructs) != 0;
    history.is_text_searched = *has_any != is_refused_if_found;
    *vtabi_plan_get_history(host, request->plan) = history;
    return BASE_OK;
}

/* Returns INVALID if the other order of a join would miss the rows that this operand finds. */
static int check_joined_operand(const struct vtabi_request *request,
                                const struct model_column *column, sqlite3_value *in,
                                size_t argument, struct base_err *err)
{
    const struct vtabi_table *table = request->table;
    if (vtabi_plan_is_literal(request->plan, argument) ||
        !vtabi_depends_on_join_order(table, request->plan, column, in, argument))
        return BASE_OK;

    /* The planner cannot tell the columns of a row-value IN from the terms of a join. */
    bool has_row_value;
    BASE_TRY(find_constructs(request, VTABI_ROW_VALUE_IN, false, &has_row_value, err));
    if (has_row_value)
        return BASE_OK;

    const bool needs_collation =
        sqlite3_value_type(in) == SQLITE_TEXT && vtabi_plan_is_binary(request->plan, argument);
    return base_err_set(err, BASE_E_INVALID,
                        "%s.%.*s: the joined column has its values in another form, which match "
                        "in only one order of the tables; store them as this column returns them, "
                        "or put this %s",
                        table->name, BASE_SLICE_ARG(column->name),
                        needs_collation ? "column on the left of ="
                                        : "table on the right of a CROSS JOIN");
}

static int check_collation(const struct vtabi_request *request, const struct model_column *column,
                           sqlite3_value *in, size_t argument, struct base_err *err)
{
    unsigned constructs = 0;
    bool is_hidden = false;

    if (vtabi_plan_is_literal(request->plan, argument) ||
        !(model_type_is_textual(column->type) ||
          sql_has_collation(vtabi_get_sql_type(request->table->binding, column))))
        return BASE_OK;

    if (!in)
        constructs = VTABI_COLLATED_SUBQUERY;
    else if (!sqlite3_value_frombind(in))
        constructs = VTABI_COLLATED_ROW_VALUE;
    if (vtabi_plan_is_binary(request->plan, argument))
        constructs |= VTABI_COLLATED_BINARY;

    const int rc =
        constructs ? find_constructs(request, constructs, true, &is_hidden, err) : BASE_OK;
    if (!is_hidden)
        return rc;

    return base_err_set(err, BASE_E_INVALID,
                        "%s.%.*s: SQLite does not report to a virtual table whether the "
                        "statement's COLLATE applies to this column; remove it, or write +%.*s in "
                        "the comparison so that SQLite evaluates it",
                        request->table->name, BASE_SLICE_ARG(column->name),
                        BASE_SLICE_ARG(column->name));
}

int vtabi_request_check_operand(const struct vtabi_request *request,
                                const struct model_column *column, sqlite3_value *in,
                                size_t argument, struct base_err *err)
{
    BASE_TRY(check_collation(request, column, in, argument, err));
    return in ? check_joined_operand(request, column, in, argument, err) : BASE_OK;
}

/* Verifies the plan's `assumes_row_value`. Returns INVALID if the statement has no row-value IN,
 * because a term then really compares under another type's collation, which the cursor does not. */
static int check_assumed_row_value(const struct vtabi_request *request, struct base_err *err)
{
    bool has_row_value;
    BASE_TRY(find_constructs(request, VTABI_ROW_VALUE_IN, false, &has_row_value, err));
    if (has_row_value)
        return BASE_OK;
    return base_err_set(
        err, BASE_E_INVALID,
        "%s: SQLite does not report to a virtual table why a column is compared using another "
        "type's collation; put this table's column on the left of =, or prefix it with +",
        request->table->name);
}

/* Fills the list of key column `index` from its argument, which is a value or an IN list. */
static int fill_value_list(struct vtabi_request *request, const struct model_table *schema,
                           size_t index, sqlite3_value *in, struct base_err *err)
{
    struct vtabi_value_list *list = &request->lists[index];
    const struct model_column *column = &schema->columns[index];
    sqlite3_value *value = NULL;
    *list = (struct vtabi_value_list){.first = request->span_count};
    int sqlite_rc = request->plan->in ? sqlite3_vtab_in_first(in, &value) : SQLITE_ERROR;
    const bool is_list = sqlite_rc == SQLITE_OK || sqlite_rc == SQLITE_DONE;
    BASE_TRY(vtabi_request_check_operand(request, column, is_list ? NULL : in, index, err));

    if (!is_list)
        return add_operand(request, list, column, in, vtabi_plan_is_literal(request->plan, index),
                           err);
    for (; sqlite_rc == SQLITE_OK && value; sqlite_rc = sqlite3_vtab_in_next(in, &value))
        BASE_TRY(add_operand(request, list, column, value, false, err));
    return BASE_OK;
}

static void select_value(struct vtabi_request *request, size_t column, size_t index)
{
    const struct vtabi_value_span span = request->spans[request->lists[column].first + index];
    request->lists[column].current = index;
    request->tuple[column] = base_slice(request->values.data + span.at, span.len);
}

/* tuple_first() and tuple_next() iterate over the Cartesian product of the lists [first, first +
 * n), storing each combination in request->tuple. They return false when none remains. */
static bool tuple_first(struct vtabi_request *request, size_t first, size_t n)
{
    for (size_t i = first; i < first + n; i++) {
        if (request->lists[i].count == 0)
            return false;
        select_value(request, i, 0);
    }
    return true;
}

static bool tuple_next(struct vtabi_request *request, size_t first, size_t n)
{
    for (size_t i = first + n; i-- > first;) {
        if (request->lists[i].current + 1 < request->lists[i].count) {
            select_value(request, i, request->lists[i].current + 1);
            return tuple_first(request, i + 1, first + n - i - 1);
        }
    }
    return false;
}

/* Charges combination number `count`, which takes `bytes` and ends the buffer `all`. */
static int charge_combination(struct vtabi_request *request, size_t count, size_t bytes,
                              const struct base_buf *all, struct base_err *err)
{
    if (count > PRODUCT_MAX || all->len > VTABI_BUF_MAX / 2)
        return base_err_set(err, BASE_E_LIMIT,
                            "the query's IN lists produce more than %zu combinations", count - 1);
    return base_account_explain(&request->account, base_account_charge(&request->account, bytes),
                                err);
}

/* Partitions. */

/* Adds the partition whose `n` values begin request->tuple, unless none can have such a key. */
static inline int add_partition(struct vtabi_request *request, size_t n, struct base_err *err)
{
    struct base_slice pk = request->tuple[0];
    if (n > 1) {
        base_buf_reset(&request->scratch);
        const int rc = model_pk_compose(request->tuple, n, &request->scratch, err);
        if (rc != BASE_OK)
            return rc == BASE_E_LIMIT ? BASE_OK : rc;
        pk = base_buf_view(&request->scratch);
    }
    if (pk.len == 0 || pk.len > MODEL_KEY_LEN_MAX)
        return BASE_OK;

    const size_t at = request->keys.len;
    BASE_TRY(model_pkey_put(pk, &request->keys));
    return add_part(request, at, request->keys.len - at);
}

/* Adds a partition key to the request for each combination of the first `n` lists. */
static int build_partition_keys(struct vtabi_request *request, size_t n, struct base_err *err)
{
    for (bool more = tuple_first(request, 0, n); more; more = tuple_next(request, 0, n)) {
        const size_t at = request->keys.len;
        BASE_TRY(add_partition(request, n, err));
        BASE_TRY(charge_combination(request, request->part_count,
                                    request->keys.len - at + sizeof *request->parts, &request->keys,
                                    err));
    }
    return BASE_OK;
}

static int compare_parts(const void *a, const void *b, void *keys)
{
    const struct vtabi_key_span *x = a, *y = b;
    const uint8_t *data = ((struct base_buf *)keys)->data;
    return base_slice_compare(base_slice(data + x->at, x->len), base_slice(data + y->at, y->len));
}

/* Sorts the request's keys and removes duplicates. */
__attribute__((noinline)) static void sort_parts(struct vtabi_request *request)
{
    size_t kept = 0;
    qsort_r(request->parts, request->part_count, sizeof request->parts[0], compare_parts,
            &request->keys);
    for (size_t i = 0; i < request->part_count; i++)
        if (kept == 0 ||
            compare_parts(&request->parts[kept - 1], &request->parts[i], &request->keys) != 0)
            request->parts[kept++] = request->parts[i];
    request->part_count = kept;
}

int vtabi_request_list_partitions(struct vtabi_request *request, size_t first, size_t count,
                                  struct base_slice *out)
{
    enum { ENTRY_OVERHEAD_MAX = 4 }; /* the key's length as a varint, and an empty clustering key */
    struct base_buf *lists = &request->key_lists;
    const size_t at = lists->len = first ? lists->len : 0;
    /* The first call reserves room for all keys, so that no list moves while it is being read. */
    if (!at)
        BASE_TRY(
            base_buf_reserve(lists, request->keys.len + ENTRY_OVERHEAD_MAX * request->part_count));
    for (size_t i = first; i < first + count; i++) {
        const struct vtabi_key_span *span = &request->parts[i];
        BASE_TRY(base_buf_put_bytes(lists, base_slice(request->keys.data + span->at, span->len)));
        BASE_TRY(base_buf_put_u8(lists, 0));
    }
    *out = base_slice(lists->data + at, lists->len - at);
    return BASE_OK;
}

/* Slices. */

/* One encoded end of a range on the clustering column after the prefix. */
struct bound {
    bool is_bounded; /* false if this end is unbounded after conversion */
    bool strict;
    struct base_buf *bytes; /* in clustering key encoding */
};

/* Converts argv[argument] to *bound. Sets *matches_nothing if no value satisfies the bound. */
static int convert_bound(struct vtabi_request *request, struct bound *bound, bool is_lower,
                         bool strict, const struct model_column *column, sqlite3_value **argv,
                         size_t argument, bool *matches_nothing, struct base_err *err)
{
    struct base_buf *value = &request->scratch;
    enum model_operand operand;
    if (vtabi_is_unusable_bound(column, argv[argument],
                                vtabi_plan_is_literal(request->plan, argument)))
        return BASE_OK;

    BASE_TRY(check_joined_operand(request, column, argv[argument], argument, err));
    base_buf_reset(value);
    BASE_TRY(vtabi_convert_operand(request->table, column, argv[argument],
                                   is_lower == strict ? VTABI_CUT_AFTER : VTABI_CUT_BEFORE,
                                   &operand, value, err));

    /* An operand outside the type's range excludes either all values or none. */
    *matches_nothing |= operand == MODEL_OPERAND_NONE ||
                        operand == (is_lower ? MODEL_OPERAND_ABOVE_ALL : MODEL_OPERAND_BELOW_ALL);
    if (operand != MODEL_OPERAND_EXACT && operand != MODEL_OPERAND_ROUNDED_DOWN)
        return BASE_OK;

    bound->is_bounded = true;
    bound->strict = operand == MODEL_OPERAND_EXACT ? strict : is_lower;

    /* A zero gets the sign that includes or excludes both zeros. */
    if (operand == MODEL_OPERAND_EXACT &&
        model_rank_is_signed_zero(column->type, base_buf_view(value)))
        value->data[0] = is_lower != strict ? 0x80 : 0;

    return model_ckey_put_bound(column->type, column->descending, base_buf_view(value), 0,
                                bound->bytes, err);
}

/* Appends a copy of the prefix, the bound's component if there is a bound, and a position byte. */
static int put_position(struct base_buf *out, size_t prefix_at, size_t prefix_len,
                        const struct bound *bound, enum model_key_byte position)
{
    BASE_TRY(base_buf_reserve(out, prefix_len));
    if (prefix_len) {
        memcpy(out->data + out->len, out->data + prefix_at, prefix_len);
        out->len += prefix_len;
    }
    if (bound)
        BASE_TRY(base_buf_put_slice(out, base_buf_view(bound->bytes)));
    return model_ckey_end(position, out);
}

/* The slice for one clustering prefix, as offsets and lengths in request->bounds, which may be
 * reallocated while the slices are built. */
struct range_span {
    size_t lo, lo_len, hi, hi_len;
};

/* Completes the slice for the clustering prefix that occupies `out` from offset `at`, and stores
 * its location in *span. If `is_full_key` is set, the prefix is a whole clustering key and selects
 * one row. `descending` is the order of the bounded column. */
static int put_range(struct base_buf *out, size_t at, bool is_full_key, bool descending,
                     const struct bound *lower, const struct bound *upper, struct range_span *span)
{
    size_t prefix_len = out->len - at;
    if (is_full_key) {
        *span = (struct range_span){at, prefix_len + 1, at, prefix_len + 1};
        return model_ckey_end(MODEL_KEY_AT, out);
    }

    const struct bound *lo = descending ? upper : lower, *hi = descending ? lower : upper;
    lo = lo->is_bounded ? lo : NULL;
    hi = hi->is_bounded ? hi : NULL;

    span->lo = out->len;
    BASE_TRY(put_position(out, at, prefix_len, lo,
                          lo && lo->strict ? MODEL_KEY_AFTER : MODEL_KEY_BEFORE));
    span->lo_len = out->len - span->lo;

    span->hi = out->len;
    BASE_TRY(put_position(out, at, prefix_len, hi,
                          hi && hi->strict ? MODEL_KEY_BEFORE : MODEL_KEY_AFTER));
    span->hi_len = out->len - span->hi;
    return BASE_OK;
}

/* Converts the offsets to request->ranges, dropping empty ranges, sorting the rest and removing
 * duplicates. */
static int finish_ranges(struct vtabi_request *request, const struct range_span *spans,
                         size_t count)
{
    const uint8_t *data = request->bounds.data;
    BASE_TRY(base_array_reserve((void **)&request->ranges, &request->range_cap, count,
                                sizeof *request->ranges));

    size_t n = 0, kept = 0;
    for (size_t i = 0; i < count; i++) {
        struct model_range range = {{data + spans[i].lo, spans[i].lo_len},
                                    {data + spans[i].hi, spans[i].hi_len}};
        if (base_slice_compare(range.lo, range.hi) <= 0)
            request->ranges[n++] = range;
    }

    if (n > 1)
        qsort(request->ranges, n, sizeof request->ranges[0], model_compare_ranges);
    for (size_t i = 0; i < n; i++)
        if (kept == 0 || model_compare_ranges(&request->ranges[kept - 1], &request->ranges[i]) != 0)
            request->ranges[kept++] = request->ranges[i];
    request->range_count = kept;
    return BASE_OK;
}

/* Appends the encoding of the first `n` clustering values to request->bounds. */
static int put_prefix(struct vtabi_request *request, const struct model_table *schema,
                      const struct base_slice *values, size_t n, struct base_err *err)
{
    const struct model_column *columns = schema->columns + schema->partition_key_count;
    size_t from = request->bounds.len;
    for (size_t i = 0; i < n; i++)
        BASE_TRY(model_ckey_put_bound(columns[i].type, columns[i].descending, values[i], from,
                                      &request->bounds, err));
    return BASE_OK;
}

/* Builds one slice between the bounds for each combination of the clustering prefix's values, or
 * only for request->tuple if the request has no products. */
__attribute__((noinline)) static int build_slices(struct vtabi_request *request,
                                                  const struct model_table *schema,
                                                  const struct vtabi_plan *plan,
                                                  const struct bound *lower,
                                                  const struct bound *upper, struct base_err *err)
{
    size_t first = schema->partition_key_count, n = plan->prefix_count, count = 0, cap = 0;
    bool is_full_key = n == schema->clustering_count;
    bool descending = !is_full_key && schema->columns[first + n].descending;
    struct range_span one, *spans = &one;
    int rc = BASE_OK;
    void *heap_spans = NULL;

    for (bool more = !request->has_products || tuple_first(request, first, n);
         more && rc == BASE_OK; more = request->has_products && tuple_next(request, first, n)) {
        size_t at = request->bounds.len;
        if (count > 0 && count >= cap) { /* a second slice moves the array to the heap */
            rc = base_array_reserve(&heap_spans, &cap, count + 1, sizeof *spans);
            if (rc != BASE_OK)
                break;
            if (spans == &one)
                *(struct range_span *)heap_spans = one;
            spans = heap_spans;
        }

        rc = put_prefix(request, schema, request->tuple + first, n, err);
        if (rc == BASE_OK)
            rc = put_range(&request->bounds, at, is_full_key, descending, lower, upper,
                           &spans[count]);

        if (rc == BASE_E_LIMIT) { /* longer than any valid key, so no row matches */
            request->bounds.len = at;
            rc = BASE_OK;
            continue;
        }
        if (rc == BASE_OK && ++count > 1)
            rc = charge_combination(
                request, count, request->bounds.len - at + sizeof *spans + sizeof *request->ranges,
                &request->bounds, err);
    }

    if (rc == BASE_OK)
        rc = finish_ranges(request, spans, count);
    free(heap_spans);
    return rc;
}

/* Building the request. */

__attribute__((noinline)) static int convert_bounds(struct vtabi_request *request,
                                                    const struct vtabi_plan *plan,
                                                    const struct model_table *schema,
                                                    sqlite3_value **argv, int *used,
                                                    struct bound *lower, struct bound *upper,
                                                    bool *matches_nothing, struct base_err *err)
{
    base_buf_reset(lower->bytes);
    base_buf_reset(upper->bytes);
    const struct model_column *column =
        &schema->columns[schema->partition_key_count + plan->prefix_count];

    if (plan->lower)
        BASE_TRY(convert_bound(request, lower, true, plan->lower == VTABI_BOUND_STRICT, column,
                               argv, (size_t)(*used)++, matches_nothing, err));
    if (plan->upper)
        BASE_TRY(convert_bound(request, upper, false, plan->upper == VTABI_BOUND_STRICT, column,
                               argv, (size_t)(*used)++, matches_nothing, err));

    /* An empty value is stored before all others, but is NULL, and so in no range. */
    const enum model_empty empty = model_type_traits[column->type->kind]->empty;
    if (!lower->is_bounded &&
        (empty == MODEL_EMPTY_DISTINCT ||
         (empty == MODEL_EMPTY_JSON_ONLY && !node_is_cql_only(request->table->site->node)))) {
        lower->is_bounded = lower->strict = true;
        BASE_TRY(model_ckey_put_bound(column->type, column->descending, BASE_SLICE_LIT(""), 0,
                                      lower->bytes, err));
    }

    /* NaN is stored after infinity, but is in no range. */
    if (!upper->is_bounded && vtabi_has_signed_zeros(column->type)) {
        upper->is_bounded = true;
        BASE_TRY(model_ckey_put_bound(column->type, column->descending,
                                      column->type->kind == MODEL_TYPE_FLOAT
                                          ? BASE_SLICE_LIT("\x7f\x80\0\0")
                                          : BASE_SLICE_LIT("\x7f\xf0\0\0\0\0\0\0"),
                                      0, upper->bytes, err));
    }
    return BASE_OK;
}

/* Builds the keys of all partitions that the values of the first `count` arguments combine to. */
__attribute__((noinline)) static int build_products(struct vtabi_request *request, size_t count,
                                                    sqlite3_value **argv, struct base_err *err)
{
    if (base_array_reserve((void **)&request->lists, &request->list_cap, count,
                           sizeof *request->lists) != BASE_OK)
        return base_err_no_memory(err, NULL);

    base_account_close(&request->account);
    request->account.budget = node_get_statement_budget(request->table->site->node);
    request->span_count = 0;
    for (size_t i = 0; i < count; i++)
        BASE_TRY(fill_value_list(request, request->schema, i, argv[i], err));
    return build_partition_keys(request, request->schema->partition_key_count, err);
}

/* Appends the operand of key column `index` to request->values, or sets *none if it equals no value
 * of the column's type. */
__attribute__((noinline)) static int convert_key_value(struct vtabi_request *request, size_t index,
                                                       sqlite3_value *in, bool *none,
                                                       struct base_err *err)
{
    const struct model_column *column = &request->schema->columns[index];
    const bool is_text = column->type->kind == MODEL_TYPE_TEXT;
    uint8_t scratch[sizeof(uint64_t)];
    struct base_slice text;

    /* A parameter for a text column has no collation of its own, and comes from no other table. */
    if (!is_text || !sqlite3_value_frombind(in) || vtabi_plan_is_binary(request->plan, index))
        BASE_TRY(vtabi_request_check_operand(request, column, in, index, err));

    if (is_text && vtabi_value_serialize_quick(in, column->type, scratch, &text)) {
        *none = false;
        return base_err_explain(err, base_buf_put_slice(&request->values, text), "key");
    }

    BASE_TRY(vtabi_check_text_operand(request->table, column, in,
                                      vtabi_plan_is_literal(request->plan, index), err));
    return vtabi_convert_equality_operand(request->table, column, in, &request->values, none, err);
}

/* Does the same, without a call for the most common keys. */
static inline int put_key_value(struct vtabi_request *request, size_t index, sqlite3_value *in,
                                bool *none, struct base_err *err)
{
    const struct model_column *column = &request->schema->columns[index];
    const struct model_type *type = vtabi_get_sql_type(request->table->binding, column);
    const enum model_type_kind kind = type->kind;
    struct base_buf *out = &request->values;

    /* No collation, affinity or order of a join affects an integer for an integer column. */
    if ((kind == MODEL_TYPE_BIGINT || kind == MODEL_TYPE_INT) &&
        sqlite3_value_type(in) == SQLITE_INTEGER) {
        const int64_t integer = sqlite3_value_int64(in);
        const size_t len = kind == MODEL_TYPE_INT ? sizeof(int32_t) : sizeof integer;
        if (base_buf_reserve(out, sizeof integer) != BASE_OK)
            return base_err_no_memory(err, NULL);
        base_put_be64(out->data + out->len, (uint64_t)integer << (64 - 8 * len));
        out->len += len;
        *none = kind == MODEL_TYPE_INT && (integer < INT32_MIN || integer > INT32_MAX);
        return BASE_OK;
    }

    return convert_key_value(request, index, in, none, err);
}

/* Sets request->tuple to the first `count` arguments, and builds the key of their partition. It
 * builds none if one of them equals no value. */
static inline int build_one_key(struct vtabi_request *request, size_t count, sqlite3_value **argv,
                                struct base_err *err)
{
    bool has_none = false;
    for (size_t i = 0; i < count; i++) {
        const size_t at = request->values.len;
        bool none;
        BASE_TRY(put_key_value(request, i, argv[i], &none, err));
        request->tuple[i].len = request->values.len - at;
        has_none |= none;
    }
    if (has_none)
        return BASE_OK;

    for (size_t i = 0, at = 0; i < count; at += request->tuple[i++].len)
        request->tuple[i].data = request->values.data + at; /* the buffer no longer moves */
    return add_partition(request, request->schema->partition_key_count, err);
}

/* Builds the partition keys and slices of a PARTITION plan. */
static inline int build_partition_request(struct vtabi_request *request, sqlite3_value **argv,
                                          int *used, struct base_err *err)
{
    const struct model_table *schema = request->schema;
    const struct vtabi_plan *plan = request->plan;
    const size_t keys = schema->partition_key_count + plan->prefix_count;
    struct bound lower = {.bytes = &request->lower}, upper = {.bytes = &request->upper};
    if (base_array_reserve((void **)&request->tuple, &request->tuple_cap, keys,
                           sizeof *request->tuple) != BASE_OK)
        return base_err_no_memory(err, NULL);

    *used = (int)keys;
    if (plan->lower || plan->upper) {
        bool matches_nothing = false;
        BASE_TRY(convert_bounds(request, plan, schema, argv, used, &lower, &upper, &matches_nothing,
                                err));
        if (matches_nothing)
            return BASE_OK;
    }

    BASE_TRY(request->has_products ? build_products(request, keys, argv, err)
                                   : build_one_key(request, keys, argv, err));
    if (request->whole_partitions || !request->part_count)
        return BASE_OK;
    return build_slices(request, schema, plan, &lower, &upper, err);
}

void vtabi_request_prepare(struct vtabi_request *request, const struct vtabi_table *table,
                           const struct vtabi_binding *binding, const struct vtabi_plan *plan)
{
    const struct model_table *schema = binding->table;
    const bool has_keys = plan->kind == VTABI_PLAN_PARTITION;
    request->table = table;
    request->schema = schema;
    request->plan = plan;
    request->whole_partitions = has_keys && !plan->prefix_count && !plan->lower && !plan->upper;

    request->has_products = plan->in;
    for (size_t i = 0; has_keys && i < schema->partition_key_count + plan->prefix_count; i++)
        request->has_products |= vtabi_has_twin_keys(&schema->columns[i]);
}

int vtabi_request_build(struct vtabi_request *request, sqlite3_value **argv, int *used,
                        struct base_err *err)
{
    const struct vtabi_plan *plan = request->plan;
    base_buf_reset(&request->values);
    base_buf_reset(&request->keys);
    base_buf_reset(&request->bounds);
    base_buf_reset(&request->key_lists);
    request->part_count = request->range_count = 0;
    *used = 0;

    if (plan->assumes_row_value)
        BASE_TRY(check_assumed_row_value(request, err));
    if (plan->kind == VTABI_PLAN_KEY)
        BASE_TRY(build_row_keys(request, plan, argv[(*used)++], err));
    else if (plan->kind == VTABI_PLAN_PARTITION)
        BASE_TRY(build_partition_request(request, argv, used, err));

    if (request->part_count > 1)
        sort_parts(request);
    return BASE_OK;
}

/* Returns true if the calling statement has an outer join before a WHERE clause. */
static bool has_filtered_outer_join(const struct vtabi_table *table)
{
    for (struct base_slice text = vtabi_find_caller(table->host->db, table->name); text.len;)
        if (sql_is_one_of(sql_next_token(&text), "left right full"))
            return sql_skip_past(&text, "join") && sql_skip_past(&text, "where");
    return false;
}

int vtabi_fail_missing_key(const struct vtabi_table *table, const struct vtabi_binding *binding,
                           const struct vtabi_plan *plan, struct base_err *err)
{
    char names[512] = "";
    for (size_t i = 0, at = 0; i < binding->table->partition_key_count && at < sizeof names; i++)
        if (i >= 64 || !(plan->restricted_keys >> i & 1))
            at += (size_t)snprintf(names + at, sizeof names - at, "%s%.*s", at ? ", " : "",
                                   BASE_SLICE_ARG(vtabi_column_name(table, binding->partition[i])));

    const struct model_index *index = vtabi_find_unusable_index(table, binding, plan);
    if (index)
        return base_err_set(
            err, BASE_E_INVALID,
            "%s: the server's index %.*s cannot answer this query (a range "
            "requires an index USING 'sai' on a number or a time; SASI is never used, nor is "
            "'sai' beside static columns), and the "
            "partition key is missing: %s. To scan the whole table instead, put "
            "%.*s = 1 in the WHERE clause, or run SELECT ringlet_allow_filtering(1)",
            table->name, BASE_SLICE_ARG(index->name), names,
            BASE_SLICE_ARG(table->allow_filtering_name));

    return base_err_set(
        err, BASE_E_INVALID,
        "%s: a query requires = or IN on the whole partition key; missing: %s. To "
        "scan the whole table instead, put %.*s = 1 in the WHERE clause, or run SELECT "
        "ringlet_allow_filtering(1). A simple query with a LIMIT may scan %u rows%s",
        table->name, names, BASE_SLICE_ARG(table->allow_filtering_name), VTABI_SCAN_ROWS_MAX,
        has_filtered_outer_join(table)
            ? ". An outer join cannot start from its optional table: if WHERE requires a row of "
              "that table, write an inner JOIN, which may need no scan"
            : "");
}
