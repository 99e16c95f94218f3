/* CHECK constraints. An expression in SQLite's syntax becomes terms of CQL's column constraints
 * (model/schema/constraint.h), if these accept exactly the same values. A partitioned table can
 * have no other. This is the grammar of those that may be translated:
 *
 *     expression: [column IS NULL OR] factor {AND factor} [OR column IS NULL]
 *     factor:     NOT factor | (expression) | json_valid(column) | constant operator subject |
 *                 subject operator constant | subject BETWEEN constant AND constant |
 *                 subject [NOT] IN (constant, …) | column [NOT] REGEXP constant
 *     subject:    column | length(column) | octet_length(column)
 *
 * The expressions are translated last, because they may name columns that follow them. */
#include "base/container/arena_array.h"
#include "model/schema/constraint.h"
#include "model/sql/column.h"
#include "model/sql/text/parser.h"
#include "model/sql/time.h"

#define DEPTH_MAX 32

struct translator {
    struct sqli_parser *parser;
    struct base_slice label; /* of the constraint */
    /* The latest column, subject and term. They are valid unless the parser has failed. */
    struct sql_declared_column *column;
    enum model_check_subject subject;
    struct sql_check *last;
    size_t term_count;
    bool needs_real;              /* the translation has failed because the column is a FLOAT */
    size_t omitted_count;         /* tests that need no term */
    size_t name_count, run_start; /* all column names from the index `run_start` on are `column` */
};

/* Longer spellings come first. `mirror` applies if the operands are exchanged. */
static const struct comparison {
    const char *phrase;
    enum model_check_op op, mirror;
} comparisons[] = {
    {"< =", MODEL_CHECK_LE, MODEL_CHECK_GE}, {"> =", MODEL_CHECK_GE, MODEL_CHECK_LE},
    {"< >", MODEL_CHECK_NE, MODEL_CHECK_NE}, {"! =", MODEL_CHECK_NE, MODEL_CHECK_NE},
    {"= =", MODEL_CHECK_EQ, MODEL_CHECK_EQ}, {"=", MODEL_CHECK_EQ, MODEL_CHECK_EQ},
    {"<", MODEL_CHECK_LT, MODEL_CHECK_GT},   {">", MODEL_CHECK_GT, MODEL_CHECK_LT},
};
static const enum model_check_op negations[MODEL_CHECK_OP_COUNT] = {
    [MODEL_CHECK_EQ] = MODEL_CHECK_NE, [MODEL_CHECK_NE] = MODEL_CHECK_EQ,
    [MODEL_CHECK_LT] = MODEL_CHECK_GE, [MODEL_CHECK_GE] = MODEL_CHECK_LT,
    [MODEL_CHECK_GT] = MODEL_CHECK_LE, [MODEL_CHECK_LE] = MODEL_CHECK_GT};

/* Abandons the translation unless the condition holds. Returns true if it continues. */
static bool require(struct translator *t, bool condition)
{
    if (!condition)
        sqli_parser_fail(t->parser, BASE_E_INVALID, "the CHECK has no equivalent in CQL");
    return t->parser->rc == BASE_OK;
}

static void expect(struct translator *t, const char *phrase)
{
    require(t, sqli_parser_accept(t->parser, phrase));
}

static bool is_at_name(const struct sqli_parser *p)
{
    if (sql_token_is(p->token, "true") || sql_token_is(p->token, "false"))
        return sqli_parser_find_column(p, p->token) != NULL;
    return sql_is_name(p->token) && p->token.data[0] != '\'';
}

static void parse_column(struct translator *t)
{
    struct sqli_parser *p = t->parser;
    require(t, is_at_name(p) && !sql_token_is(sqli_parser_peek(p, 1), "("));
    struct sql_declared_column *column =
        sqli_parser_find_column(p, sqli_parser_unquote(p, sqli_parser_take(p), true));
    require(t, column && column->type);
    if (column != t->column)
        t->run_start = t->name_count;
    t->name_count++;
    t->column = column;
}

static void parse_subject(struct translator *t)
{
    t->subject = sqli_parser_accept(t->parser, "length (")         ? MODEL_CHECK_CHAR_LENGTH
                 : sqli_parser_accept(t->parser, "octet_length (") ? MODEL_CHECK_OCTET_LENGTH
                 : sqli_parser_accept(t->parser, "json_valid (")   ? MODEL_CHECK_JSON
                                                                   : MODEL_CHECK_VALUE;
    parse_column(t);
    if (t->subject != MODEL_CHECK_VALUE)
        expect(t, ")");
}

static struct model_sql_value parse_constant(struct translator *t)
{
    struct model_sql_value value = {0};
    require(t, !is_at_name(t->parser) && sqli_parse_constant(t->parser, &value));
    return value;
}

static const struct comparison *parse_comparison(struct translator *t)
{
    for (size_t i = 0; i < BASE_COUNT(comparisons); i++)
        if (sqli_parser_accept(t->parser, comparisons[i].phrase))
            return &comparisons[i];
    require(t, false);
    return comparisons;
}

/* Terms. */

static void add_term(struct translator *t, enum model_check_subject subject, enum model_check_op op,
                     struct base_slice literal)
{
    struct sql_check *check = base_arena_alloc(t->parser->arena, sizeof *check);
    if (!sqli_parser_check(t->parser, check ? BASE_OK : BASE_E_NOMEM))
        return;
    *check = (struct sql_check){.term = {subject, op, literal}, .label = t->label};

    /* This fails if CQL has no such test for the type. A malformed pattern is reported later. */
    struct base_buf encoded = sqli_make_buffer(t->parser->arena);
    if (sqli_parser_check(t->parser, model_check_put_term(&check->term, &encoded)) &&
        subject != MODEL_CHECK_REGEXP_FIND) {
        const struct model_column column = {.name = t->column->name,
                                            .type = model_sql_get_cql_type(t->column->type),
                                            .check = base_buf_view(&encoded)};
        sqli_parser_check(t->parser, model_check_validate(&column, NULL));
    }

    struct sql_check **link = &t->column->checks;
    for (size_t count = 1; *link; link = &(*link)->next)
        require(t, count++ < MODEL_CHECK_TERMS_MAX);
    t->last = *link = check;
    t->term_count++;
}

/* Sets `bytes` to the constant as a value of `type`. Returns false if it is none, or is rounded. */
static bool convert_exactly(const struct model_type *type, const struct model_sql_value *constant,
                            struct base_buf *bytes, struct base_buf *scratch)
{
    struct model_sql_value stored;
    double number;
    base_buf_reset(bytes);
    if (model_sql_to_column(type, constant, bytes, NULL) != BASE_OK)
        return false;

    return strcmp(sql_storage_class(type), "REAL") != 0 ||
           (model_value_to_sql(type, base_buf_view(bytes), &stored, scratch, NULL) == BASE_OK &&
            model_sql_get_number(constant, &number) && stored.real == number &&
            (constant->kind != MODEL_SQL_INTEGER || (__int128)number == constant->integer));
}

static const struct model_type *get_subject_type(const struct translator *t)
{
    return t->subject == MODEL_CHECK_VALUE ? t->column->type : model_type_scalar(MODEL_TYPE_INT);
}

static bool is_text(const struct translator *t)
{
    return t->parser->rc == BASE_OK && model_type_is_textual(get_subject_type(t));
}

/* Appends a pattern that matches only the constant. CQL has no other way to compare text. */
static void put_pattern(struct translator *t, struct model_sql_value constant, struct base_buf *out)
{
    if (!require(t, constant.kind == MODEL_SQL_TEXT))
        return;
    for (size_t i = 0; i < constant.bytes.len; i++) {
        const uint8_t c = constant.bytes.data[i];
        SQLI_PARSER_PRINT(t->parser, out, "%s%c", strchr("\\^$.|?*+()[]{}", c) ? "\\" : "", c);
    }
}

static void add_comparison(struct translator *t, enum model_check_op op,
                           struct model_sql_value constant)
{
    struct base_buf bytes = sqli_make_buffer(t->parser->arena);
    struct base_buf text = sqli_make_buffer(t->parser->arena);

    if (!require(t, t->subject != MODEL_CHECK_JSON))
        return;
    if (is_text(t)) {
        require(t, op <= MODEL_CHECK_NE);
        put_pattern(t, constant, &text);
        add_term(t, text.len ? MODEL_CHECK_REGEXP : MODEL_CHECK_OCTET_LENGTH, op,
                 text.len ? base_buf_view(&text) : BASE_SLICE_LIT("0"));
        return;
    }

    /* The result of a function has no affinity, so SQLite would not convert text to a number. */
    const bool is_length = t->subject != MODEL_CHECK_VALUE;
    const struct model_type *type = get_subject_type(t);
    require(t, !(is_length && constant.kind == MODEL_SQL_TEXT));

    /* FLOAT may stand for an existing column of 32 bits. Whether CQL can express a CHECK
     * must follow from the text alone, so the constant has to fit both widths. */
    struct base_slice type_name = t->column->source_type;
    t->needs_real = sql_token_is(sql_next_token(&type_name), "float") &&
                    !convert_exactly(model_type_scalar(MODEL_TYPE_FLOAT), &constant, &bytes, &text);
    require(t, !t->needs_real);

    if (require(t, convert_exactly(type, &constant, &bytes, &text)))
        sqli_parser_check(t->parser, model_value_to_text(model_sql_get_cql_type(type),
                                                         base_buf_view(&bytes), &text, NULL));
    add_term(t, t->subject, op, base_buf_view(&text));
}

static void parse_text_list(struct translator *t, enum model_check_op op)
{
    struct base_buf pattern = sqli_make_buffer(t->parser->arena);
    put_pattern(t, parse_constant(t), &pattern);
    while (sqli_parser_accept(t->parser, ",")) {
        SQLI_PARSER_PRINT(t->parser, &pattern, "|");
        put_pattern(t, parse_constant(t), &pattern);
    }
    add_term(t, MODEL_CHECK_REGEXP, op, base_buf_view(&pattern));
}

static void compare_with_integer(struct translator *t, enum model_check_op op, int64_t n)
{
    add_comparison(t, op, (struct model_sql_value){.kind = MODEL_SQL_INTEGER, .integer = n});
}

/* CQL has no IN, so the list becomes two bounds and an inequality for each gap between them. */
static void parse_integer_list(struct translator *t)
{
    int64_t low = INT64_MAX, high = INT64_MIN;
    uint64_t listed = 0; /* has the bit n mod 64 for each n */
    do {
        const struct model_sql_value constant = parse_constant(t);
        if (!require(t, constant.kind == MODEL_SQL_INTEGER))
            return;
        low = constant.integer < low ? constant.integer : low;
        high = constant.integer > high ? constant.integer : high;
        listed |= UINT64_C(1) << (constant.integer & 63);
    } while (sqli_parser_accept(t->parser, ","));

    const struct model_type *type = get_subject_type(t);
    if (type->kind == MODEL_TYPE_BOOLEAN) { /* the type refuses all other values */
        require(t, low == 0 && high == 1);
        t->omitted_count++;
        return;
    }

    const bool is_integer = model_type_is_number(type) && type->kind != MODEL_TYPE_DECIMAL &&
                            !model_type_traits[type->kind]->floating;
    if (!require(t, is_integer && (uint64_t)high - (uint64_t)low < 64))
        return;

    compare_with_integer(t, MODEL_CHECK_GE, low);
    compare_with_integer(t, MODEL_CHECK_LE, high);
    for (int64_t n = low; n < high; n++)
        if (!(listed >> (n & 63) & 1))
            compare_with_integer(t, MODEL_CHECK_NE, n);
}

/* Parses what follows "IN (". `op` is NE for NOT IN. */
static void parse_list(struct translator *t, enum model_check_op op)
{
    if (is_text(t)) {
        parse_text_list(t, op);
    } else if (op == MODEL_CHECK_EQ) {
        parse_integer_list(t);
    } else {
        do
            add_comparison(t, op, parse_constant(t));
        while (sqli_parser_accept(t->parser, ","));
    }
    expect(t, ")");
}

/* Parses a factor that starts with its subject. */
static void parse_test(struct translator *t)
{
    struct sqli_parser *p = t->parser;
    parse_subject(t);
    const enum model_check_op op = sqli_parser_is_at(p, "not") ? MODEL_CHECK_NE : MODEL_CHECK_EQ;

    if (t->subject == MODEL_CHECK_JSON) {
        add_term(t, MODEL_CHECK_JSON, MODEL_CHECK_EQ, BASE_SLICE_LIT(""));
    } else if (sqli_parser_accept(p, "in (") || sqli_parser_accept(p, "not in (")) {
        parse_list(t, op);
    } else if (sqli_parser_accept(p, "regexp") || sqli_parser_accept(p, "not regexp")) {
        const struct model_sql_value pattern = parse_constant(t);
        require(t, is_text(t) && pattern.kind == MODEL_SQL_TEXT);
        add_term(t, MODEL_CHECK_REGEXP_FIND, op, pattern.bytes);
    } else if (sqli_parser_accept(p, "between")) {
        add_comparison(t, MODEL_CHECK_GE, parse_constant(t));
        expect(t, "and");
        add_comparison(t, MODEL_CHECK_LE, parse_constant(t));
    } else {
        const struct comparison *comparison = parse_comparison(t);
        add_comparison(t, comparison->op, parse_constant(t));
    }
}

/* Expressions. */

static void parse_expression(struct translator *t, int depth);

static void parse_factor(struct translator *t, int depth)
{
    const struct translator start = *t;
    require(t, depth < DEPTH_MAX);

    if (sqli_parser_accept(t->parser, "not")) {
        parse_factor(t, depth + 1);
        if (require(t, t->term_count == start.term_count + 1 && t->subject != MODEL_CHECK_JSON &&
                           t->omitted_count == start.omitted_count))
            t->last->term.op = negations[t->last->term.op];
    } else if (sqli_parser_accept(t->parser, "(")) {
        parse_expression(t, depth + 1);
        expect(t, ")");
    } else if (is_at_name(t->parser)) {
        parse_test(t);
    } else {
        const struct model_sql_value constant = parse_constant(t);
        const struct comparison *comparison = parse_comparison(t);
        parse_subject(t);
        add_comparison(t, comparison->mirror, constant);
    }
}

static void parse_null_test(struct translator *t)
{
    parse_column(t);
    expect(t, "is null");
    t->omitted_count++;
}

/* NULL passes every term, so "OR column IS NULL" has no effect on terms of the same column. */
static void parse_expression(struct translator *t, int depth)
{
    const size_t first_name = t->name_count;
    bool has_or = sql_token_is(sqli_parser_peek(t->parser, 1), "is") &&
                  sql_token_is(sqli_parser_peek(t->parser, 2), "null");
    if (has_or) {
        parse_null_test(t);
        expect(t, "or");
    }
    do
        parse_factor(t, depth);
    while (sqli_parser_accept(t->parser, "and"));
    if (sqli_parser_accept(t->parser, "or")) {
        parse_null_test(t);
        has_or = true;
    }
    require(t, !has_or || t->run_start <= first_name);
}

void sqli_parse_check(struct sqli_parser *p, struct base_slice name)
{
    sqli_parser_expect(p, "check");
    struct base_slice text = sqli_parser_take_expression(p);
    if (p->rc != BASE_OK)
        return;

    const size_t start = 1 + (text.data[1] == ' ');
    text = base_slice(text.data + start, text.len - start - 1);
    text.len -= text.len && text.data[text.len - 1] == ' ';
    if (sqli_parser_check(p, base_arena_array_reserve(p->arena, (void **)&p->checks, &p->check_cap,
                                                      p->check_count + 1, sizeof *p->checks)))
        p->checks[p->check_count++] =
            (struct sqli_check_clause){text, name.len ? sqli_parser_unquote(p, name, false) : text};
}

const struct sql_check *sql_find_check(const struct sql_declared_column *column,
                                       const struct model_check_term *term)
{
    const struct sql_check *check = column->checks;
    while (check && !model_check_term_equal(&check->term, term))
        check = check->next;
    return check;
}

/* Removes the terms that another one implies, because CQL refuses them. Of equivalent terms, the
 * first remains. */
static void remove_redundant_terms(struct sqli_parser *p, struct sql_declared_column *declared)
{
    const struct model_column column = {.name = declared->name,
                                        .type = model_sql_get_cql_type(declared->type)};
    for (const struct sql_check *kept = declared->checks; kept; kept = kept->next)
        for (struct sql_check **link = &declared->checks; *link && p->rc == BASE_OK;) {
            bool implies;
            p->rc = model_check_implies(&column, &kept->term, &(*link)->term, &implies, p->err);
            if (implies && *link != kept)
                *link = (*link)->next;
            else
                link = &(*link)->next;
        }
}

/* Appends the terms of a column as CQL. */
static void put_terms(struct sqli_parser *p, struct sql_declared_column *declared)
{
    remove_redundant_terms(p, declared);
    struct base_buf terms = sqli_make_buffer(p->arena);
    struct base_buf name = sqli_make_buffer(p->arena);
    for (const struct sql_check *check = declared->checks; check; check = check->next)
        sqli_parser_check(p, model_check_put_term(&check->term, &terms));
    const struct model_column column = {.name = declared->name,
                                        .type = model_sql_get_cql_type(declared->type),
                                        .check = base_buf_view(&terms)};
    SQLI_PARSER_PRINT(p, &p->columns, " %s ", declared->has_check ? "AND" : "CHECK");
    if (sqli_parser_check(p, model_put_quoted(&name, declared->name)))
        model_check_print(&column, base_buf_view(&name), &p->columns);
    declared->has_check = true;
}

/* Adds the terms of a CHECK to their columns. Returns false, and records the CHECK as a removed
 * constraint, if CQL cannot express it. */
static bool translate(struct sqli_parser *p, const struct sqli_check_clause *clause)
{
    struct sqli_parser trial = *p;
    struct translator t = {.parser = &trial, .label = clause->label};
    trial.err = NULL;
    trial.rest = clause->expression;
    sqli_parser_take(&trial);
    parse_expression(&t, 0);
    if (require(&t, trial.token.len == 0))
        return true;

    /* A long expression would displace the remedy from the message. */
    const struct base_slice shown =
        clause->expression.len > 200 ? BASE_SLICE_LIT("…") : clause->expression;
    struct base_buf name = sqli_make_buffer(p->arena);
    if (SQLI_PARSER_PRINT(p, &name, "CHECK (%.*s), which CQL cannot express%s%c",
                          BASE_SLICE_ARG(shown),
                          t.needs_real ? " for FLOAT (declare it as REAL)" : "", 0))
        p->out->removed_constraint = (const char *)name.data;
    sqli_parser_check(p, trial.rc == BASE_E_NOMEM ? trial.rc : BASE_OK);
    return false;
}

void sqli_finish_checks(struct sqli_parser *p)
{
    bool is_translated = true;
    for (size_t i = 0; p->rc == BASE_OK && i < p->check_count; i++)
        is_translated &= translate(p, &p->checks[i]);

    if (p->rc != BASE_OK || !is_translated || !p->check_count)
        return;
    const uint8_t *text = p->columns.data;
    size_t from = 0;
    base_buf_init_in_arena(&p->columns, p->arena, p->columns.len_max);
    for (int i = 0; i < p->out->column_count; i++) {
        struct sql_declared_column *column = &p->out->declared[i];
        base_buf_add_slice(&p->columns, base_slice(text + from, column->cql_end - from));
        from = column->cql_end;
        if (column->checks)
            put_terms(p, column);
    }
    sqli_parser_check(p, base_buf_end(&p->columns));
}
