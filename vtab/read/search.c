/* A vector search, which is a ranked read (ranked.c) in the order of the distance from the operand
 * of MATCH.
 *
 * 1. An index may miss a row, which cannot be returned later without breaking the order. A search
 *    is therefore approximate only if its first round holds all the rows that SQLite will take, as
 *    k or the statement's text shows. If SQLite reads on nevertheless, the later rounds are exact
 *    and fail on a missed row. Only a statement that sets the effort lets them skip it.
 * 2. A row that seems to fail a struct vtabi_search_term is still returned, but does not count
 *    towards k. SQLite alone decides such a term, so it means the same as without MATCH. */
#include "vtab/read/cursor.h"

/* The rows of the first round if it is unknown how many SQLite will take. An exact round reads all
 * vectors, whatever its size. */
enum { EXACT_FIRST_ROWS = 512, APPROXIMATE_FIRST_ROWS = 16 };
enum { WIDENING_FACTOR = 4, WIDENED_ROWS_MAX = 1024 }; /* of an approximate first round */

struct vtabi_search {
    struct base_arena arena; /* holds the query and `scratch` */
    struct base_buf scratch;
    struct model_nearest nearest;
    uint64_t rows_left;   /* of k, or UINT64_MAX at first */
    uint64_t needed_rows; /* that must pass the terms to satisfy the statement, or 0 if unknown */
    double distance;      /* of the current row */
    /* Copies of xFilter's arguments, or NULL. */
    sqlite3_value *k, *effort, *operands[VTABI_SEARCH_TERMS_MAX];
};

void vtabi_search_free(struct vtabi_search *s)
{
    for (size_t i = 0; i < BASE_COUNT(s->operands); i++)
        sqlite3_value_free(s->operands[i]);
    sqlite3_value_free(s->k);
    sqlite3_value_free(s->effort);
    base_arena_fini(&s->arena);
    sqlite3_free(s);
}

static int copy_value(sqlite3_value *in, sqlite3_value **out, struct base_err *err)
{
    return (*out = sqlite3_value_dup(in)) ? BASE_OK : base_err_no_memory(err, NULL);
}

/* Sets the query, the metric and the default effort of a search of the declared column. */
static int read_query(struct cursor *c, int declared, sqlite3_value *in, struct base_err *err)
{
    const struct model_column *column = c->binding->columns[declared];
    struct vtabi_search *s = c->search;
    struct model_sql_value query;
    if (!column || !model_type_get_float_dimensions(column->type))
        return base_err_set(err, BASE_E_STALE, "the vector column was dropped");
    const struct model_index *index = model_index_find_vector(c->binding->table, column->id);
    const uint8_t metric =
        index ? index->metric : vtabi_get_declaration(get_table(c), column)->metric;
    vtabi_value_get(in, &query);
    if (query.kind == MODEL_SQL_NULL) {
        s->rows_left = 0;
        return BASE_OK;
    }
    BASE_TRY(model_value_from_sql(column->type, &query, &s->scratch, err));
    BASE_TRY(model_nearest_init(&s->nearest, metric ? metric : MODEL_METRIC_EUCLIDEAN,
                                column->type->dimension, base_buf_view(&s->scratch), &s->arena,
                                err));
    if (!index)
        s->nearest.effort = MODEL_EFFORT_EXACT;
    return BASE_OK;
}

static int read_k(struct vtabi_search *s, sqlite3_value *in, struct base_err *err)
{
    struct model_sql_value k;
    BASE_TRY(copy_value(in, &s->k, err));
    vtabi_value_get_numeric(s->k, &k);
    if (k.kind != MODEL_SQL_INTEGER || k.integer < 0)
        return base_err_set(err, BASE_E_INVALID, "k must be a number of rows");
    s->rows_left = (uint64_t)k.integer;
    return BASE_OK;
}

static int read_effort(struct vtabi_search *s, sqlite3_value *in, struct base_err *err)
{
    struct model_sql_value effort;
    BASE_TRY(copy_value(in, &s->effort, err));
    vtabi_value_get_numeric(s->effort, &effort);
    if (effort.kind == MODEL_SQL_TEXT &&
        base_slice_equal_nocase(effort.bytes, BASE_SLICE_LIT("exact")))
        s->nearest.effort = MODEL_EFFORT_EXACT;
    else if (effort.kind != MODEL_SQL_INTEGER || effort.integer < 1 ||
             effort.integer > MODEL_EFFORT_MAX)
        return base_err_set(err, BASE_E_INVALID,
                            "search_effort must be 'exact' or an integer from 1 to %d",
                            MODEL_EFFORT_MAX);
    else if (s->nearest.effort != MODEL_EFFORT_EXACT)
        s->nearest.effort = (uint32_t)effort.integer;
    return BASE_OK;
}

static int read_arguments(struct cursor *c, sqlite3_value **argv, struct base_err *err)
{
    const struct vtabi_plan_search *plan = &c->plan.search;
    if (plan->inputs[VTABI_SEARCH_K])
        BASE_TRY(read_k(c->search, argv[plan->inputs[VTABI_SEARCH_K] - 1], err));
    BASE_TRY(
        read_query(c, c->plan.orders[0].column, argv[plan->inputs[VTABI_SEARCH_QUERY] - 1], err));
    if (plan->inputs[VTABI_SEARCH_EFFORT])
        BASE_TRY(read_effort(c->search, argv[plan->inputs[VTABI_SEARCH_EFFORT] - 1], err));
    for (size_t i = 0; i < plan->term_count; i++) {
        BASE_TRY(copy_value(argv[plan->terms[i].argument], &c->search->operands[i], err));
        if (vtabi_get_hidden_kind(get_table(c), plan->terms[i].column) != VTABI_DISTANCE)
            continue;
        /* SQLite sorts text and blobs after every number, so such a bound would have no effect. */
        const int type = sqlite3_value_numeric_type(c->search->operands[i]);
        if (type == SQLITE_TEXT || type == SQLITE_BLOB)
            return base_err_set(err, BASE_E_INVALID,
                                "compare distance with a number; in Python, bind float(x)");
    }
    return BASE_OK;
}

/* Returns LIMIT plus OFFSET if SQLite will keep each row that passes the cursor's tests, or else 0.
 * SQLite passes no LIMIT together with MATCH before version 3.41, and later passes it even if it
 * discards rows. */
static uint64_t find_plain_limit(const struct cursor *c)
{
    const struct vtabi_table *table = get_table(c);
    const struct vtabi_plain_search search = {
        .table = table->name,
        .column = vtabi_get_sql_name(
            &table->declared[c->plan.orders[0].column - table->first_user_column]),
        .term_count = c->plan.search.tested_count + c->plan.consistency,
        .is_ordered = c->plan.search.is_ordered,
        .passed_limit = c->plan.limit ? c->expected_rows : 0};
    return vtabi_find_search_limit(table->host->db, &search);
}

/* Returns the declared index of a column with a condition that only SQLite can decide, or -1. */
static int find_undecided_column(const struct cursor *c)
{
    for (size_t i = 0; i < c->plan.filter_count; i++)
        if (c->filters[i].ignored && c->filters[i].op != '!') /* <> is also a search term */
            return c->filters[i].column;
    return -1;
}

static uint64_t choose_first_rows(const struct cursor *c)
{
    const struct vtabi_search *s = c->search;
    const struct vtabi_plan_search *plan = &c->plan.search;
    const bool is_exact = s->nearest.effort == MODEL_EFFORT_EXACT;
    if (s->needed_rows) /* <> often excludes one row */
        return s->needed_rows +
               (is_exact && plan->term_count ? EXACT_FIRST_ROWS : plan->term_count);
    if (plan->is_sorted_later && !plan->term_count)
        return UINT64_MAX;
    return is_exact ? EXACT_FIRST_ROWS : APPROXIMATE_FIRST_ROWS;
}

/* Replaces c->ranked with a ranking whose first round has that many rows. */
static int open_ranking(struct cursor *c, uint64_t first_rows, struct base_err *err)
{
    vtabi_cursor_rewind(c);
    if (c->ranked)
        vtabi_ranked_free(c->ranked);
    c->ranked = NULL;
    c->expected_rows = first_rows;
    return vtabi_ranked_open(c, &c->search->nearest, err);
}

int vtabi_search_open(struct cursor *c, sqlite3_value **argv, struct base_err *err)
{
    const struct vtabi_table *table = get_table(c);
    struct vtabi_search *s = c->search = sqlite3_malloc64(sizeof *s);
    if (!s)
        return base_err_no_memory(err, NULL);
    *s = (struct vtabi_search){.rows_left = UINT64_MAX};
    base_arena_init(&s->arena);
    base_buf_init_in_arena(&s->scratch, &s->arena, VTABI_BUF_MAX);
    const int rc = read_arguments(c, argv, err);
    if (rc != BASE_OK)
        return base_err_wrap(err, rc, "%s.%.*s MATCH", table->name,
                             BASE_SLICE_ARG(vtabi_column_name(table, c->plan.orders[0].column)));
    const int undecided = find_undecided_column(c);
    if (undecided < 0)
        s->needed_rows = s->k ? s->rows_left : find_plain_limit(c);
    else if (s->k)
        return base_err_set(err, BASE_E_INVALID,
                            "%s.%.*s: k cannot count rows under a condition that mixes types: use "
                            "ORDER BY distance LIMIT instead",
                            table->name, BASE_SLICE_ARG(vtabi_column_name(table, undecided)));
    if (!s->needed_rows && !s->effort)
        s->nearest.effort = MODEL_EFFORT_EXACT;
    c->cmd.values = c->cmd.precedes_deletion = false;
    return open_ranking(c, choose_first_rows(c), err);
}

/* Returns false if the distance is outside a numeric bound. */
static bool is_within_bound(double distance, unsigned char op, sqlite3_value *operand)
{
    const int type = sqlite3_value_numeric_type(operand);
    if (type != SQLITE_INTEGER && type != SQLITE_FLOAT)
        return true;
    const double bound = sqlite3_value_double(operand);
    return op == SQLITE_INDEX_CONSTRAINT_LT   ? distance < bound
           : op == SQLITE_INDEX_CONSTRAINT_LE ? distance <= bound
           : op == SQLITE_INDEX_CONSTRAINT_GT ? distance > bound
                                              : distance >= bound;
}

static int bind_value(sqlite3_stmt *statement, int position, const struct model_sql_value *value)
{
    if (value->kind == MODEL_SQL_INTEGER)
        return sqlite3_bind_int64(statement, position, value->integer);
    if (value->kind == MODEL_SQL_REAL)
        return sqlite3_bind_double(statement, position, value->real);
    const char *bytes = value->bytes.len ? (const char *)value->bytes.data : "";
    if (value->kind == MODEL_SQL_BLOB)
        return sqlite3_bind_blob64(statement, position, bytes, value->bytes.len, SQLITE_TRANSIENT);
    return sqlite3_bind_text64(statement, position, bytes, value->bytes.len, SQLITE_TRANSIENT,
                               SQLITE_UTF8);
}

/* Sets *holds to whether a column that is not NULL matches the pattern of LIKE or GLOB. SQLite
 * decides, because a pragma or the application may have redefined the operator. */
static int test_pattern(struct cursor *c, unsigned char op, const struct model_sql_value *value,
                        sqlite3_value *operand, bool *holds, struct base_err *err)
{
    sqlite3 *db = get_table(c)->host->db;
    const bool is_like = op == SQLITE_INDEX_CONSTRAINT_LIKE;
    sqlite3_stmt *test = NULL;
    const char *sql = is_like ? "SELECT ? LIKE ?" : "SELECT ? GLOB ?";
    int sqlite_rc = sqlite3_prepare_v2(db, sql, -1, &test, NULL);
    if (sqlite_rc == SQLITE_OK && (sqlite_rc = bind_value(test, 1, value)) == SQLITE_OK &&
        (sqlite_rc = sqlite3_bind_value(test, 2, operand)) == SQLITE_OK)
        sqlite_rc = sqlite3_step(test);
    *holds = sqlite_rc == SQLITE_ROW && sqlite3_column_int(test, 0);
    sqlite3_finalize(test);
    if (sqlite_rc == SQLITE_ROW)
        return BASE_OK;
    return base_err_set(err, sqlite_rc == SQLITE_INTERRUPT ? BASE_E_INTERRUPTED : BASE_E_INVALID,
                        "%s", sqlite3_errmsg(db));
}

/* Sets *holds to whether the current row seems to satisfy a term on a user column. */
static int test_term(struct cursor *c, const struct vtabi_search_term *term, sqlite3_value *operand,
                     bool *holds, struct base_err *err)
{
    const struct vtabi_table *table = get_table(c);
    const struct model_column *column = c->binding->columns[term->column];
    const enum vtabi_format format =
        table->declared[term->column - table->first_user_column].format;
    struct base_buf *scratch = &c->search->scratch;
    struct model_sql_value value;
    BASE_TRY(vtabi_row_get_sql_value(&c->row, column, format, &value, err));
    const bool is_null = value.kind == MODEL_SQL_NULL;
    const bool is_operand_null = sqlite3_value_type(operand) == SQLITE_NULL;
    if (term->op == SQLITE_INDEX_CONSTRAINT_ISNULL ||
        term->op == SQLITE_INDEX_CONSTRAINT_ISNOTNULL) {
        *holds = is_null == (term->op == SQLITE_INDEX_CONSTRAINT_ISNULL);
        return BASE_OK;
    }
    if (is_null || is_operand_null) {
        *holds = term->op == SQLITE_INDEX_CONSTRAINT_ISNOT && is_null != is_operand_null;
        return BASE_OK;
    }
    base_buf_reset(scratch);
    if (term->op == SQLITE_INDEX_CONSTRAINT_LIKE || term->op == SQLITE_INDEX_CONSTRAINT_GLOB)
        return test_pattern(c, term->op, &value, operand, holds, err);
    struct base_slice stored;
    bool equals_none, is_present;
    const int rc =
        vtabi_convert_equality_operand(table, column, operand, scratch, &equals_none, err);
    if (rc == BASE_E_INVALID) { /* SQLite compares such an operand without an error */
        base_err_clear(err);
        return BASE_OK;
    }
    BASE_TRY(rc);
    BASE_TRY(vtabi_row_get_value(&c->row, column, &stored, &is_present, err));
    *holds = equals_none || vtabi_compare_values(column->type, stored, base_buf_view(scratch)) != 0;
    return BASE_OK;
}

/* Sets c->row to the next row of the ranking, *counts to whether it seems to pass the terms, and
 * *is_too_far to whether it exceeds a bound on the distance, as all later rows then do. */
static int take_row(struct cursor *c, bool *counts, bool *is_too_far, struct base_err *err)
{
    struct vtabi_search *s = c->search;
    struct base_slice vector;
    bool is_present;
    *counts = true;
    *is_too_far = false;
    BASE_TRY(vtabi_ranked_next(c, err));
    if (!c->row.live.pkey.len)
        return BASE_OK;
    BASE_TRY(vtabi_row_get_value(&c->row, c->binding->columns[c->plan.orders[0].column], &vector,
                                 &is_present, err));
    if (!model_nearest_measure(&s->nearest, vector, &s->distance))
        return base_err_set(err, BASE_E_CORRUPT, "%s: corrupt vector", get_table(c)->name);
    for (size_t i = 0; i < c->plan.search.term_count; i++) {
        const struct vtabi_search_term *term = &c->plan.search.terms[i];
        bool holds = true;
        if (vtabi_get_hidden_kind(get_table(c), term->column) == VTABI_DISTANCE)
            holds = is_within_bound(s->distance, term->op, s->operands[i]);
        else
            BASE_TRY(test_term(c, term, s->operands[i], &holds, err));
        *is_too_far |= !holds && (term->op == SQLITE_INDEX_CONSTRAINT_LT ||
                                  term->op == SQLITE_INDEX_CONSTRAINT_LE);
        *counts &= holds;
    }
    return BASE_OK;
}

/* Repeats an approximate first round with more rows, and finally as an exact one, until enough rows
 * pass the terms. A bound on the distance ends a search with k or an effort even if too few do. */
static int widen_first_round(struct cursor *c, struct base_err *err)
{
    struct vtabi_search *s = c->search;
    for (uint64_t rows = choose_first_rows(c); s->nearest.effort != MODEL_EFFORT_EXACT;) {
        bool counts, is_too_far = false;
        for (uint64_t taken = 0, passed = 0; taken < rows && !is_too_far; taken++) {
            BASE_TRY(take_row(c, &counts, &is_too_far, err));
            passed += counts;
            if (!c->row.live.pkey.len || passed == s->needed_rows ||
                (is_too_far && (s->k || s->effort))) {
                vtabi_ranked_rewind(c->ranked);
                return BASE_OK;
            }
        }
        if (is_too_far || (rows *= WIDENING_FACTOR) > WIDENED_ROWS_MAX)
            s->nearest.effort = MODEL_EFFORT_EXACT;
        BASE_TRY(open_ranking(c, rows, err));
    }
    return BASE_OK;
}

int vtabi_search_next(struct cursor *c, struct base_err *err)
{
    struct vtabi_search *s = c->search;
    bool counts, is_too_far;
    c->row.live = (struct model_live_row){0};
    if (!s->rows_left)
        return BASE_OK;
    if (!c->visited_rows && s->needed_rows && c->plan.search.term_count)
        BASE_TRY(widen_first_round(c, err));
    BASE_TRY(take_row(c, &counts, &is_too_far, err));
    if (!s->effort)
        s->nearest.effort = MODEL_EFFORT_EXACT; /* for the later rounds */
    s->rows_left = is_too_far ? 0 : s->rows_left - counts;
    return BASE_OK;
}

int vtabi_fail_missing_search(const struct cursor *c, struct base_err *err)
{
    return base_err_set(err, BASE_E_INVALID,
                        "%s: the hidden columns distance, k and search_effort need a search such "
                        "as v MATCH ? AND k = 10, in every arm of an OR (or use UNION); if the "
                        "name means another column, qualify it",
                        get_table(c)->name);
}

/* Returns true if an expression of an UPDATE is reading a hidden column. In UPDATE ... FROM, older
 * versions of SQLite also fetch all of them, in their order. */
static bool is_read_by_update(const struct cursor *c)
{
    const struct vtabi_table *table = get_table(c);
    return table->joined && c->plan.columns_used == UINT64_MAX &&
           c->fetched_row_numbers[table->hidden[VTABI_ALLOW_FILTERING][0]] != c->row.number;
}

int vtabi_search_get_value(const struct cursor *c, enum vtabi_hidden_column kind,
                           struct model_sql_value *out, struct base_err *err)
{
    const struct vtabi_search *s = c->search;
    sqlite3_value *input = !s ? NULL : kind == VTABI_K ? s->k : s->effort;
    *out = (struct model_sql_value){.kind = MODEL_SQL_NULL};
    if (s && kind == VTABI_DISTANCE)
        *out = (struct model_sql_value){.kind = MODEL_SQL_REAL, .real = s->distance};
    else if (input)
        vtabi_value_get(input, out);
    else if (c->plan.search.named_kinds >> kind & 1 || is_read_by_update(c))
        return vtabi_fail_missing_search(c, err);
    return BASE_OK;
}
