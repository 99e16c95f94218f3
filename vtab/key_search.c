/* Key search: finds the stored keys that may equal an operand when a direct lookup could miss some.
 *
 * Two comparisons on a TEXT key column match more than one byte string:
 *  - With a number from an INTEGER or REAL column, SQLite converts the text to a number first, so 5
 *    equals '5', '05' and '5.0'.
 *  - With IN (SELECT x COLLATE NOCASE), SQLite uses a collation that it does not report.
 *
 * The search reads the column's values from the whole table for a partition key column, and from
 * the requested partitions for a clustering column. It caches them for the statement. The
 * candidates then serve as an IN list, and SQLite tests the original term on each row, so too many
 * candidates are harmless. */
#include "vtab/vtab_private.h"

#include <math.h>

#include "base/schema/schema.h"

#define VALUES_BYTES_MAX ((size_t)256 << 20)
/* SQLite's conversion from text to REAL may differ from ours in the last digits. */
#define RELATIVE_TOLERANCE 1e-14

/* One stored value of the key column. */
struct candidate {
    size_t at, len;  /* in `values` */
    double number;   /* the text as a number; 0 in a search for all values */
    int64_t integer; /* the exact value if `is_integer` is set */
    bool is_integer;
};

struct vtabi_key_search {
    const struct base_column *column; /* NULL if nothing is cached */
    bool numbers_only;                /* texts that are not numbers were skipped */
    struct base_buf partitions;       /* the keys that were searched; empty for the whole table */
    struct base_buf values;           /* the candidates' bytes, concatenated */
    struct candidate *candidates;     /* distinct, ascending by number */
    size_t count, cap;
};

void vtabi_key_search_free(struct vtabi_key_search *search)
{
    if (!search)
        return;
    base_buf_fini(&search->partitions);
    base_buf_fini(&search->values);
    free(search->candidates);
    free(search);
}

static struct base_slice value_of(const struct vtabi_key_search *search, const struct candidate *c)
{
    return base_slice(search->values.data + c->at, c->len);
}

/* Returns false if the text is not a number. `scratch` is overwritten. */
static bool parse_number(struct base_slice text, struct base_buf *scratch, struct candidate *out)
{
    const struct base_sql_value sql = {.kind = BASE_SQL_TEXT, .bytes = text};
    enum base_operand operand;
    base_buf_reset(scratch);
    if (base_value_from_sql(base_type_scalar(BASE_TYPE_DOUBLE), &sql, scratch, NULL) != BASE_OK)
        return false;
    const uint64_t bits = base_get_be64(scratch->data);
    memcpy(&out->number, &bits, sizeof out->number);
    base_buf_reset(scratch);
    out->is_integer = base_operand_from_sql(base_type_scalar(BASE_TYPE_BIGINT), &sql, &operand,
                                            scratch, NULL) == BASE_OK &&
                      operand == BASE_OPERAND_EXACT && !memchr(text.data, '.', text.len);
    out->integer = out->is_integer ? (int64_t)base_get_be64(scratch->data) : 0;
    return !isnan(out->number);
}

/* Adds the row's value of the column, unless it is NULL, repeats the previous one, or is not a
 * number in a search for numbers. */
static int add_candidate(struct vtabi_key_search *search, struct vtabi_row *row,
                         struct base_err *err)
{
    struct candidate c = {.at = search->values.len};
    struct base_slice value;
    bool present;
    int rc = vtabi_row_get_value(row, search->column, &value, &present, err);
    if (rc != BASE_OK || !present ||
        (search->count &&
         base_slice_equal(value, value_of(search, &search->candidates[search->count - 1]))) ||
        (search->numbers_only && !parse_number(value, &row->scratch, &c)))
        return rc;
    c.len = value.len;
    rc =
        base_array_reserve((void **)&search->candidates, &search->cap, search->count + 1, sizeof c);
    if (rc == BASE_OK)
        rc = (search->count + 1) * sizeof c > VALUES_BYTES_MAX
                 ? BASE_E_LIMIT
                 : base_buf_put_slice(&search->values, value);
    if (rc != BASE_OK)
        return base_err_set(err, rc, "search the stored keys: %s", base_err_describe(rc));
    search->candidates[search->count++] = c;
    return BASE_OK;
}

static int fail_too_many_partitions(const struct vtabi_request *request, bool numbers_only,
                                    struct base_err *err)
{
    return base_err_set(
        err, BASE_E_INVALID,
        "%s, so the key cannot be looked up, and the table has more than %u "
        "partitions to search: %s, or add AND %.*s = 1",
        numbers_only ? "a number equals many texts (5 = '05')" : "the IN has a COLLATE clause",
        VTABI_SCAN_ROWS_MAX, numbers_only ? "compare with CAST(... AS TEXT)" : "remove the clause",
        BASE_SLICE_ARG(request->table->allow_filtering_name));
}

/* Collects the column's values in one partition, or in the whole table if `pkey` is empty. */
static int read_candidates(const struct vtabi_request *request, struct base_slice pkey,
                           struct base_err *err)
{
    const struct vtabi_binding *binding = request->table->binding;
    struct vtabi_key_search *search = request->search;
    const bool is_bounded =
        !pkey.len && !request->notes.allows_filtering && !request->table->host->allows_filtering;
    struct base_read cmd = BASE_READ_INIT;
    struct node_read *read = NULL;
    struct vtabi_row row;
    cmd.table_id = binding->table->id;
    cmd.epoch = binding->schema->epoch;
    cmd.pkey = pkey;
    cmd.slices = base_slices_all;
    cmd.partition_row_limit = pkey.len ? UINT64_MAX : 1;
    if (vtabi_row_init(&row, binding) != BASE_OK)
        return base_err_no_memory(err, NULL);
    int rc = node_read_open(request->table->link->session, binding->table, &cmd,
                            request->consistency, &read, err);
    if (rc == BASE_E_INVALID && !pkey.len && search->numbers_only)
        (void)base_err_wrap(err, rc,
                            "a number equals many texts (5 = '05'), so the keys must be scanned "
                            "unless you compare with CAST(... AS TEXT)");
    for (uint64_t count = 0; rc == BASE_OK; count++) {
        vtabi_row_invalidate(&row);
        rc = node_read_next(read, &row.live, err);
        if (rc != BASE_OK || row.live.pkey.len == 0)
            break;
        rc = count == VTABI_SCAN_ROWS_MAX && is_bounded
                 ? fail_too_many_partitions(request, search->numbers_only, err)
                 : add_candidate(search, &row, err);
    }
    node_read_free(read);
    vtabi_row_fini(&row);
    return rc;
}

static int compare_candidates(const void *a, const void *b, void *search)
{
    const struct candidate *x = a, *y = b;
    if (x->number != y->number)
        return x->number < y->number ? -1 : 1;
    return base_slice_compare(value_of(search, x), value_of(search, y));
}

/* Sorts the candidates and removes duplicates. */
static void sort_candidates(struct vtabi_key_search *search)
{
    struct candidate *all = search->candidates;
    size_t kept = 0;
    if (search->count > 1)
        qsort_r(all, search->count, sizeof *all, compare_candidates, search);
    for (size_t i = 0; i < search->count; i++)
        if (kept == 0 || compare_candidates(&all[kept - 1], &all[i], search) != 0)
            all[kept++] = all[i];
    search->count = kept;
}

/* Fills request->search, unless it holds the same search already. */
static int load_candidates(struct vtabi_request *request, const struct base_column *column,
                           bool numbers_only, struct base_err *err)
{
    const bool whole_table = column->kind == BASE_COLUMN_PARTITION_KEY;
    const struct base_slice scope =
        whole_table ? (struct base_slice){0} : base_buf_view(&request->keys);
    struct vtabi_key_search *search = request->search;
    if (search && search->column == column && search->numbers_only == numbers_only &&
        base_slice_equal(base_buf_view(&search->partitions), scope))
        return BASE_OK;
    vtabi_key_search_free(search);
    search = request->search = calloc(1, sizeof *search);
    if (!search)
        return base_err_no_memory(err, NULL);
    search->column = column;
    search->numbers_only = numbers_only;
    base_buf_init(&search->partitions, VTABI_BUF_MAX);
    base_buf_init(&search->values, VALUES_BYTES_MAX);
    int rc = base_buf_put_slice(&search->partitions, scope);
    if (rc == BASE_OK && whole_table)
        rc = read_candidates(request, scope, err);
    for (size_t i = 0; rc == BASE_OK && !whole_table && i < request->part_count; i++)
        rc = read_candidates(
            request, base_slice(scope.data + request->parts[i].at, request->parts[i].len), err);
    sort_candidates(search);
    if (rc != BASE_OK)
        search->column = NULL;
    return rc;
}

/* Returns the index of the first candidate whose number is at least `number`. */
static size_t find_lower_bound(const struct vtabi_key_search *search, double number)
{
    size_t lo = 0, hi = search->count;
    while (lo < hi) {
        const size_t mid = lo + (hi - lo) / 2;
        if (search->candidates[mid].number < number)
            lo = mid + 1;
        else
            hi = mid;
    }
    return lo;
}

int vtabi_key_search(struct vtabi_request *request, const struct base_column *column,
                     sqlite3_value *number, int (*found)(void *ctx, struct base_slice value),
                     void *ctx, struct base_err *err)
{
    int rc = load_candidates(request, column, number != NULL, err);
    if (rc != BASE_OK)
        return vtabi_wrap_column_error(request->table, column, rc, err);
    const struct vtabi_key_search *search = request->search;
    const bool is_integer = number && sqlite3_value_type(number) == SQLITE_INTEGER;
    /* in a search for all values, every candidate's number is 0 */
    const double x = number ? sqlite3_value_double(number) : 0;
    const double tolerance = isinf(x) ? 0 : fabs(x) * RELATIVE_TOLERANCE;
    for (size_t i = find_lower_bound(search, x - tolerance);
         rc == BASE_OK && i < search->count && search->candidates[i].number <= x + tolerance; i++) {
        const struct candidate *c = &search->candidates[i];
        if (!is_integer || !c->is_integer || c->integer == sqlite3_value_int64(number))
            rc = found(ctx, value_of(search, c));
    }
    return rc;
}
