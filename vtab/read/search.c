/* A vector search, which is a ranked read (ranked.c) in the order of the distance from the operand
 * of MATCH.
 *
 * 1. An index may miss a row, and the row cannot be returned later without breaking the order. A
 *    search is therefore exact unless the statement wants only the first rows or sets the effort.
 * 2. A row that seems to fail a struct vtabi_search_term is still returned, but does not count
 *    towards k. SQLite alone decides such a term, so it means the same as without MATCH. */
#include "vtab/read/cursor.h"

#define UNLIMITED_FIRST_ROWS 512 /* the size of the first round if the statement has no limit */

struct vtabi_search {
    struct base_arena arena; /* holds the query and `scratch` */
    struct base_buf scratch;
    struct model_nearest nearest;
    uint64_t rows_left; /* of k, or UINT64_MAX at first */
    double distance;    /* of the current row */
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
    for (size_t i = 0; i < plan->term_count; i++)
        BASE_TRY(copy_value(argv[plan->terms[i].argument], &c->search->operands[i], err));
    return BASE_OK;
}

/* Returns the number of rows that SQLite will probably take, or UINT64_MAX for all. SQLite passes
 * no LIMIT in a join, and before version 3.41 none together with MATCH. */
static uint64_t estimate_wanted_rows(const struct cursor *c)
{
    if (c->search->k)
        return c->search->rows_left + c->plan.search.term_count; /* <> often excludes one row */
    return c->plan.limit || !c->plan.search.is_ordered ? c->expected_rows
                                                       : vtabi_guess_limit(get_table(c)->host->db);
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
    const uint64_t wanted = estimate_wanted_rows(c);
    if (wanted == UINT64_MAX && !s->effort)
        s->nearest.effort = MODEL_EFFORT_EXACT;
    c->expected_rows = wanted == UINT64_MAX || wanted == 0 ? UNLIMITED_FIRST_ROWS : wanted;
    c->cmd.values = c->cmd.precedes_deletion = false;
    return vtabi_ranked_open(c, &s->nearest, err);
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

/* Sets *holds to whether a column that is not NULL matches the pattern of LIKE or GLOB. */
static int test_pattern(struct cursor *c, unsigned char op, const struct model_sql_value *value,
                        sqlite3_value *operand, bool *holds, struct base_err *err)
{
    const char *pattern = (const char *)sqlite3_value_text(operand);
    struct base_buf *text = &c->search->scratch;
    if (value->kind == MODEL_SQL_REAL)
        return BASE_OK; /* its text depends on the version of SQLite */
    if (sqlite3_value_bytes(operand) >
        sqlite3_limit(get_table(c)->host->db, SQLITE_LIMIT_LIKE_PATTERN_LENGTH, -1))
        return BASE_OK; /* SQLite will refuse it */
    if (value->kind == MODEL_SQL_INTEGER)
        base_buf_addf(text, "%lld", (long long)value->integer);
    else
        base_buf_add_slice(text, value->bytes);
    base_buf_add_u8(text, 0);
    if (base_buf_end(text) != BASE_OK || !pattern)
        return base_err_no_memory(err, NULL);
    *holds =
        (op == SQLITE_INDEX_CONSTRAINT_LIKE ? sqlite3_strlike(pattern, (char *)text->data, 0)
                                            : sqlite3_strglob(pattern, (char *)text->data)) == 0;
    return BASE_OK;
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
    BASE_TRY(vtabi_convert_equality_operand(table, column, operand, scratch, &equals_none, err));
    BASE_TRY(vtabi_row_get_value(&c->row, column, &stored, &is_present, err));
    *holds = equals_none || vtabi_compare_values(column->type, stored, base_buf_view(scratch)) != 0;
    return BASE_OK;
}

int vtabi_search_next(struct cursor *c, struct base_err *err)
{
    struct vtabi_search *s = c->search;
    struct base_slice vector;
    bool is_present, counts = true;
    c->row.live = (struct model_live_row){0};
    if (s->rows_left)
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
        if (!holds &&
            (term->op == SQLITE_INDEX_CONSTRAINT_LT || term->op == SQLITE_INDEX_CONSTRAINT_LE))
            s->rows_left = 0; /* the later rows are no nearer */
        counts &= holds;
    }
    s->rows_left -= counts;
    return BASE_OK;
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
    else if (c->plan.search.named_kinds >> kind & 1)
        return base_err_set(
            err, BASE_E_INVALID,
            "%s: the hidden columns distance, k and search_effort need a search such "
            "as WHERE v MATCH ? AND k = 10; if the name means something else, qualify "
            "it, or define the table with short_names='no'",
            get_table(c)->name);
    return BASE_OK;
}
