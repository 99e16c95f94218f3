/* A vector search, which is a ranked read (ranked.c) in the order of the distance from the operand
 * of MATCH, and then of the primary key (docs/design/vectors.md).
 *
 * 1. A search with k has one round, which is widened until k rows pass its terms. A row that seems
 *    to fail a term is still returned, but does not count. SQLite alone decides such a term, so it
 *    means the same as without MATCH.
 * 2. A search with a LIMIT continues in rounds whose sizes do not depend on that LIMIT, and skips
 *    the rows that an earlier round has missed. Every page is thus cut from the same sequence.
 * 3. If that sequence ends before the LIMIT is reached, an exact pass adds the missed rows. They
 *    come out of order, so ORDER BY is always left to SQLite.
 * 4. Any other search is exact, unless it sets the effort. */
#include "vtab/search/search.h"

#include "model/row/rank.h"
#include "vtab/search/search_text.h"

#include <math.h>

/* The rows of a first round. An exact round reads all vectors, whatever its size. */
enum { EXACT_FIRST_ROWS = 512, APPROXIMATE_FIRST_ROWS = 20 };
enum { PAGED_ROWS_MAX = 160 }; /* a greater LIMIT is the size of the first round */
enum { WIDENING_FACTOR = 4, WIDENED_ROWS_MAX = 1024 }; /* of the round of a search with k */

struct vtabi_search {
    struct base_arena arena; /* holds the query and `scratch` */
    struct base_buf scratch;
    struct model_nearest nearest;
    uint64_t rows_left;  /* of k, or of the LIMIT if SQLite sorts; otherwise UINT64_MAX at first */
    double distance;     /* of the current row */
    bool counts_fetches; /* a row counts when SQLite fetches its distance, and not before */
    bool is_fetched;     /* SQLite has done so for the current row */
    double tie_distance; /* rows at this distance are returned even if none are left */
    /* Only rows up to the horizon can have been missed. `returned` has the primary keys of those
     * that were not. */
    double horizon;
    struct model_top returned;
    bool is_adding_missed_rows;
    /* Copies of xFilter's arguments, or NULL. */
    sqlite3_value *k, *effort, *operands[VTABI_SEARCH_TERMS_MAX];
};

void vtabi_search_stop(struct cursor *c)
{
    struct vtabi_search *s = c->search;
    vtabi_ranked_stop(c);
    c->search = NULL;
    if (!s)
        return;

    for (size_t i = 0; i < BASE_COUNT(s->operands); i++)
        sqlite3_value_free(s->operands[i]);
    sqlite3_value_free(s->k);
    sqlite3_value_free(s->effort);
    model_top_clear(&s->returned);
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
    const uint8_t declared_metric = vtabi_get_declaration(c->table, column)->metric;
    const uint8_t metric = index ? index->metric : declared_metric;
    if (declared_metric && declared_metric != metric)
        return base_err_set(err, BASE_E_INVALID,
                            "the index %.*s has another metric than the column's distance_metric; "
                            "drop that index with ringlet_cql, or declare its metric",
                            BASE_SLICE_ARG(index->name));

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
        if (vtabi_get_hidden_kind(c->table, plan->terms[i].column) != VTABI_DISTANCE)
            continue;
        /* SQLite sorts text and blobs after every number, so such a bound would have no effect. */
        const int type = sqlite3_value_numeric_type(c->search->operands[i]);
        if (type == SQLITE_TEXT || type == SQLITE_BLOB)
            return base_err_set(err, BASE_E_INVALID,
                                "compare distance with a number; in Python, bind float(x)");
        if (type == SQLITE_NULL)
            c->search->rows_left = 0;
    }
    return BASE_OK;
}

/* Returns INVALID unless k will count the rows that the statement means. */
static int check_k(const struct cursor *c, struct base_err *err)
{
    struct vtabi_table *table = c->table;
    for (size_t i = 0; i < c->plan.filter_count; i++)
        if (c->filters->all[i].ignored &&
            c->filters->all[i].op != VTABI_OP_NE) /* <> is also a search term */
            return base_err_set(
                err, BASE_E_INVALID,
                "%s.%.*s: k cannot count rows under a condition that mixes types: use "
                "ORDER BY distance LIMIT instead",
                table->name, BASE_SLICE_ARG(vtabi_column_name(table, c->filters->all[i].column)));

    bool is_as_written;
    if (vtabi_check_k(table, c->binding, &c->plan, &is_as_written) != BASE_OK)
        return base_err_no_memory(err, NULL);
    if (is_as_written)
        return BASE_OK;
    return base_err_set(err, BASE_E_INVALID,
                        "%s: k cannot count the rows that this statement means, because of a "
                        "condition that is not a simple comparison, a join, or an enclosing query: "
                        "use ORDER BY distance LIMIT instead of k",
                        table->name);
}

static uint64_t choose_rows_for_k(const struct cursor *c)
{
    const struct vtabi_search *s = c->search;
    const unsigned term_count = c->plan.search.term_count; /* <> often excludes one row */
    return s->rows_left +
           (term_count && s->nearest.effort == MODEL_EFFORT_EXACT ? EXACT_FIRST_ROWS : term_count);
}

static bool is_upper_bound(unsigned char op)
{
    return op == SQLITE_INDEX_CONSTRAINT_LT || op == SQLITE_INDEX_CONSTRAINT_LE;
}

/* Replaces c->ranked with a ranking whose first round has that many rows. */
static int open_ranking(struct cursor *c, uint64_t first_rows, struct base_err *err)
{
    vtabi_ranked_stop(c);
    c->limit.expected_rows = first_rows;
    return vtabi_ranked_open(c, &c->search->nearest, err);
}

/* Opens a search without k. It needs no ranking if SQLite is going to sort all rows. */
static int open_without_k(struct cursor *c, struct base_err *err)
{
    struct vtabi_search *s = c->search;
    const struct vtabi_plan_search *plan = &c->plan.search;
    struct vtabi_search_limit limit = {0};
    if ((plan->is_ordered || !plan->order_count) &&
        vtabi_find_search_limit(c->table, &c->plan, &limit) != BASE_OK)
        return base_err_no_memory(err, NULL);

    bool may_end_early = limit.rows || !(plan->order_count || limit.is_sorted);
    for (size_t i = 0; i < plan->term_count; i++)
        may_end_early |= is_upper_bound(plan->terms[i].op);
    if (!may_end_early)
        return BASE_OK;

    s->counts_fetches = limit.rows && limit.is_sorted;
    if (s->counts_fetches)
        s->rows_left = limit.rows;
    if (!limit.rows && !s->effort)
        s->nearest.effort = MODEL_EFFORT_EXACT;

    if (s->nearest.effort == MODEL_EFFORT_EXACT)
        return open_ranking(c, limit.rows + EXACT_FIRST_ROWS, err);
    return open_ranking(c, limit.rows > PAGED_ROWS_MAX ? limit.rows + 1 : APPROXIMATE_FIRST_ROWS,
                        err);
}

int vtabi_search_open(struct cursor *c, sqlite3_value **argv, struct base_err *err)
{
    const struct vtabi_table *table = c->table;
    BASE_ASSERT(c->plan.is_search && !c->search); /* README.md, invariant 1 */

    struct vtabi_search *s = c->search = sqlite3_malloc64(sizeof *s);
    if (!s)
        return base_err_no_memory(err, NULL);
    *s = (struct vtabi_search){.rows_left = UINT64_MAX,
                               .tie_distance = -INFINITY,
                               .horizon = -INFINITY,
                               .returned = {.count_max = UINT64_MAX, .bytes_max = SIZE_MAX}};
    base_arena_init(&s->arena);
    base_buf_init_in_arena(&s->scratch, &s->arena, VTABI_BUF_MAX);

    const int rc = read_arguments(c, argv, err);
    if (rc != BASE_OK)
        return base_err_wrap(err, rc, "%s.%.*s MATCH", table->name,
                             BASE_SLICE_ARG(vtabi_column_name(table, c->plan.orders[0].column)));
    if (s->k)
        BASE_TRY(check_k(c, err));

    c->cmd.values = c->cmd.precedes_deletion = c->cmd.takes_batches = c->run.accepts_batches =
        false;
    c->limit.expected_rows = UINT64_MAX;
    if (!s->rows_left)
        return BASE_OK;
    return s->k ? open_ranking(c, choose_rows_for_k(c), err) : open_without_k(c, err);
}

/* Returns false if the distance is outside a numeric bound. */
static bool is_within_bound(double distance, unsigned char op, sqlite3_value *operand)
{
    const double bound = sqlite3_value_double(operand);
    return op == SQLITE_INDEX_CONSTRAINT_LT   ? distance < bound
           : op == SQLITE_INDEX_CONSTRAINT_LE ? distance <= bound
           : op == SQLITE_INDEX_CONSTRAINT_GT ? distance > bound
                                              : distance >= bound;
}

/* Sets *holds to whether a column that is not NULL matches the pattern of LIKE or GLOB. SQLite
 * decides, because a pragma or the application may have redefined the operator. */
static int test_pattern(struct cursor *c, unsigned char op, const struct model_sql_value *value,
                        sqlite3_value *operand, bool *holds, struct base_err *err)
{
    sqlite3 *db = c->table->host->db;
    const bool is_like = op == SQLITE_INDEX_CONSTRAINT_LIKE;
    sqlite3_stmt *test = NULL;
    const char *sql = is_like ? "SELECT ? LIKE ?" : "SELECT ? GLOB ?";
    int sqlite_rc = sqlite3_prepare_v2(db, sql, -1, &test, NULL);
    if (sqlite_rc == SQLITE_OK && (sqlite_rc = vtabi_bind_value(test, 1, value)) == SQLITE_OK &&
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
    const struct vtabi_table *table = c->table;
    const struct model_column *column = c->binding->columns[term->column];
    const enum sql_format format = table->declared[term->column - table->first_user_column].format;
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

enum verdict {
    ROW_COUNTS,
    ROW_SEEMS_TO_FAIL, /* a term that SQLite decides */
    ROW_IS_OMITTED,    /* it has no usable vector, or is outside a bound on the distance */
    ROW_IS_TOO_FAR,    /* as are all later rows */
    ROW_IS_END,
};

/* Returns true if neither this row nor a later one of the same read can be a result. */
static bool ends_rows(enum verdict verdict)
{
    return verdict == ROW_IS_TOO_FAR || verdict == ROW_IS_END;
}

/* Sets c->row to the next row of the ranking or of the scan, and classifies it. */
static int take_row(struct cursor *c, enum verdict *verdict, struct base_err *err)
{
    struct vtabi_search *s = c->search;
    struct base_slice vector = {0};
    bool is_present = false;
    BASE_TRY(c->ranked ? vtabi_ranked_next(c, err) : c->reader->fetch(c, err));
    *verdict = c->row.live.pkey.len ? ROW_IS_OMITTED : ROW_IS_END;
    if (*verdict == ROW_IS_END)
        return BASE_OK;

    BASE_TRY(vtabi_row_get_value(&c->row, c->binding->columns[c->plan.orders[0].column], &vector,
                                 &is_present, err));
    if (!is_present || !model_nearest_measure(&s->nearest, vector, &s->distance))
        return BASE_OK;

    *verdict = ROW_COUNTS;
    for (size_t i = 0; i < c->plan.search.term_count; i++) {
        const struct vtabi_search_term *term = &c->plan.search.terms[i];
        enum verdict failure = ROW_SEEMS_TO_FAIL;
        bool holds = true;
        if (vtabi_get_hidden_kind(c->table, term->column) == VTABI_DISTANCE) {
            holds = is_within_bound(s->distance, term->op, s->operands[i]);
            failure = is_upper_bound(term->op) ? ROW_IS_TOO_FAR : ROW_IS_OMITTED;
        } else {
            BASE_TRY(test_term(c, term, s->operands[i], &holds, err));
        }
        if (!holds && failure > *verdict)
            *verdict = failure;
    }
    return BASE_OK;
}

/* Repeats the approximate round of a search with k with more rows, and finally as an exact one,
 * until enough rows pass the terms. A bound on the distance ends it even if too few do. */
static int widen_first_round(struct cursor *c, struct base_err *err)
{
    struct vtabi_search *s = c->search;
    for (uint64_t rows = choose_rows_for_k(c); s->nearest.effort != MODEL_EFFORT_EXACT;) {
        for (uint64_t taken = 0, passed = 0; taken < rows; taken++) {
            enum verdict verdict;
            BASE_TRY(take_row(c, &verdict, err));
            passed += verdict == ROW_COUNTS;
            if (passed == s->rows_left || ends_rows(verdict)) {
                vtabi_ranked_rewind(c->ranked);
                return BASE_OK;
            }
        }

        if ((rows *= WIDENING_FACTOR) > WIDENED_ROWS_MAX)
            s->nearest.effort = MODEL_EFFORT_EXACT;
        BASE_TRY(open_ranking(c, rows, err));
    }
    return BASE_OK;
}

/* Keeps track of the rows up to the horizon. While the missed ones are added, omits the others. */
static int track_row(struct cursor *c, enum verdict *verdict, struct base_err *err)
{
    struct vtabi_search *s = c->search;
    if (s->k || !c->ranked || *verdict == ROW_IS_END)
        return BASE_OK;
    if (vtabi_ranked_is_approximate(c->ranked))
        s->horizon = s->distance;
    if (s->distance > s->horizon) {
        *verdict = s->is_adding_missed_rows ? ROW_IS_END : *verdict;
        return BASE_OK;
    }

    base_buf_reset(&s->scratch);
    BASE_TRY(vtabi_row_put_key(&c->row, &s->scratch, err));
    const struct base_slice key = base_buf_view(&s->scratch);
    if (!s->is_adding_missed_rows)
        return base_err_explain(err, model_top_add(&s->returned, key, NULL), "search vectors");
    if (*verdict == ROW_COUNTS && model_top_contains(&s->returned, key))
        *verdict = ROW_IS_OMITTED;
    return BASE_OK;
}

/* Starts the exact pass at the end of an approximate search, if that may have missed a row. */
static int begin_missed_rows(struct cursor *c, enum verdict *verdict, struct base_err *err)
{
    struct vtabi_search *s = c->search;
    if (s->k || !s->rows_left || !c->ranked || !vtabi_ranked_may_have_missed(c->ranked) ||
        (s->effort && *verdict == ROW_IS_TOO_FAR))
        return BASE_OK;

    *verdict = ROW_IS_OMITTED;
    s->is_adding_missed_rows = true;
    s->nearest.effort = MODEL_EFFORT_EXACT;
    model_top_sort(&s->returned);
    return open_ranking(c, s->returned.count + EXACT_FIRST_ROWS, err);
}

/* Counts the previous row towards the LIMIT if SQLite has accepted it. */
static void count_previous_row(struct cursor *c)
{
    struct vtabi_search *s = c->search;
    const bool is_accepted = s->counts_fetches && s->is_fetched && s->rows_left;
    s->is_fetched = false;
    if (!is_accepted)
        return;

    /* Further terms of ORDER BY may prefer a row that ties with the last. */
    if (--s->rows_left == 0 && c->plan.search.order_count != 1)
        s->tie_distance = s->distance;
}

int vtabi_search_next(struct cursor *c, struct base_err *err)
{
    struct vtabi_search *s = c->search;
    count_previous_row(c);
    if (s->k && s->rows_left && !c->run.visited_rows && c->plan.search.term_count)
        BASE_TRY(widen_first_round(c, err));

    enum verdict verdict = s->rows_left || isfinite(s->tie_distance) ? ROW_IS_OMITTED : ROW_IS_END;
    while (verdict == ROW_IS_OMITTED) {
        BASE_TRY(take_row(c, &verdict, err));
        BASE_TRY(track_row(c, &verdict, err));
        if (ends_rows(verdict))
            BASE_TRY(begin_missed_rows(c, &verdict, err));
    }

    if (ends_rows(verdict) || (!s->rows_left && s->distance > s->tie_distance))
        c->row.live = (struct model_live_row){0};
    else if (s->k)
        s->rows_left -= verdict == ROW_COUNTS;
    return BASE_OK;
}

int vtabi_fail_missing_search(const struct cursor *c, struct base_err *err)
{
    return base_err_set(err, BASE_E_INVALID,
                        "%s: the hidden columns distance, k and search_effort need v MATCH ?, "
                        "outside any OR (use UNION) and in ON if the table is on the right of a "
                        "LEFT JOIN; if the name means another column, qualify it",
                        c->table->name);
}

/* Returns true if an expression of an UPDATE is reading a hidden column. In UPDATE ... FROM, older
 * versions of SQLite also fetch all of them, in their order. */
static bool is_read_by_update(const struct cursor *c)
{
    const struct vtabi_table *table = c->table;
    return table->joined && c->plan.columns_used == UINT64_MAX &&
           c->outputs[table->hidden[VTABI_ALLOW_FILTERING][0]].fetched_row_number != c->row.number;
}

int vtabi_search_get_value(const struct cursor *c, enum vtabi_hidden_column kind,
                           struct model_sql_value *out, struct base_err *err)
{
    struct vtabi_search *s = c->search;
    sqlite3_value *input = !s ? NULL : kind == VTABI_K ? s->k : s->effort;
    *out = (struct model_sql_value){.kind = MODEL_SQL_NULL};
    if (s && kind == VTABI_DISTANCE) {
        *out = (struct model_sql_value){.kind = MODEL_SQL_REAL, .real = s->distance};
        s->is_fetched = true;
    } else if (input) {
        vtabi_value_get(input, out);
    } else if (c->plan.search.named_kinds >> kind & 1 || is_read_by_update(c)) {
        return vtabi_fail_missing_search(c, err);
    }
    return BASE_OK;
}
