/* Encoding, validation, compilation and evaluation of column constraints.
 *
 * Whether a snapshot can be built never depends on the installed PCRE2, because all nodes must
 * apply the metadata log alike. A pattern that does not compile fails the column's writes
 * instead. */
#include "model/schema/constraint.h"

#include "base/json.h"
#include "model/schema/schema_private.h"
#include "model/text/length.h"
#include "model/text/regexp.h"
#include "model/type/key.h"

const char *const model_check_subject_names[] = {
    "", "LENGTH", "OCTET_LENGTH", "CHAR_LENGTH", "REGEXP", "REGEXP_FIND", "JSON", "NOT_NULL"};
const char *const model_check_op_names[] = {"=", "!=", "<", "<=", ">", ">="};

struct compiled_term {
    struct model_check_term source;
    const struct model_type *type;     /* of `operand`; NULL unless the term is a comparison */
    struct base_slice operand;         /* serialized */
    const struct model_regexp *regexp; /* NULL if the pattern did not compile */
    struct compiled_term *next;
};
struct model_check {
    struct compiled_term *terms;
};

static bool has_pattern(const struct model_check_term *term)
{
    return term->subject == MODEL_CHECK_REGEXP || term->subject == MODEL_CHECK_REGEXP_FIND;
}

/* Encoding and printing. */

int model_check_put_term(const struct model_check_term *term, struct base_buf *out)
{
    BASE_TRY(base_buf_put_u8(out, (uint8_t)term->subject));
    BASE_TRY(base_buf_put_u8(out, (uint8_t)term->op));
    return base_buf_put_bytes(out, term->literal);
}

bool model_check_get_term(struct base_reader *in, struct model_check_term *term)
{
    uint8_t subject, op;
    if (!base_get_u8(in, &subject) || !base_get_u8(in, &op) || !base_get_bytes(in, &term->literal))
        return false;
    term->subject = subject;
    term->op = op;
    return subject < MODEL_CHECK_SUBJECT_COUNT && op < MODEL_CHECK_OP_COUNT &&
           (model_check_has_operand(term->subject) || (op == MODEL_CHECK_EQ && !term->literal.len));
}

bool model_check_is_not_null(const struct model_column *column)
{
    struct base_reader in = base_reader(column->check);
    for (struct model_check_term term; model_check_get_term(&in, &term);)
        if (term.subject == MODEL_CHECK_NOT_NULL)
            return true;
    return false;
}

/* Returns false if the literal is a plain number. CQL accepts any other operand as a string. */
static bool needs_quotes(const struct model_check_term *term)
{
    const struct base_slice text = term->literal;
    struct base_json_reader reader;
    struct base_json_token token;
    base_json_begin(&reader, text);
    return has_pattern(term) || base_json_next(&reader, &token, NULL) != BASE_OK ||
           token.kind != BASE_JSON_NUMBER || token.text.len != text.len;
}

static void print_operand(const char *op, const struct model_check_term *term, struct base_buf *out)
{
    const char *quote = needs_quotes(term) ? "'" : "";
    base_buf_addf(out, " %s %s", op, quote);
    for (size_t i = 0; i < term->literal.len; i++) {
        if (term->literal.data[i] == '\'')
            base_buf_add_u8(out, '\'');
        base_buf_add_u8(out, term->literal.data[i]);
    }
    base_buf_add_str(out, quote);
}

static void print_term(struct base_slice name, const struct model_check_term *term,
                       struct base_buf *out)
{
    base_buf_add_str(out, term->subject == MODEL_CHECK_NOT_NULL
                              ? "NOT NULL"
                              : model_check_subject_names[term->subject]);
    if (!model_check_has_operand(term->subject))
        return;
    base_buf_add_slice(out, term->subject == MODEL_CHECK_VALUE ? name : BASE_SLICE_LIT("()"));
    print_operand(model_check_op_names[term->op], term, out);
}

/* Prints a term for a message. The subjects that exist for SQLite's sake are spelled as in SQL. */
static void describe_term(struct base_slice name, const struct model_check_term *term,
                          struct base_buf *out)
{
    if (term->subject == MODEL_CHECK_CHAR_LENGTH) {
        base_buf_addf(out, "length(%.*s)", BASE_SLICE_ARG(name));
        print_operand(model_check_op_names[term->op], term, out);
    } else if (term->subject == MODEL_CHECK_REGEXP_FIND &&
               (term->op == MODEL_CHECK_EQ || term->op == MODEL_CHECK_NE)) {
        base_buf_add_slice(out, name);
        print_operand(term->op == MODEL_CHECK_EQ ? "REGEXP" : "NOT REGEXP", term, out);
    } else {
        print_term(name, term, out);
    }
}

void model_check_print(const struct model_column *column, struct base_slice name,
                       struct base_buf *out)
{
    struct base_reader in = base_reader(column->check);
    for (struct model_check_term term; model_check_get_term(&in, &term);) {
        print_term(name, &term, out);
        base_buf_add_str(out, base_reader_left(&in) ? " AND " : "");
    }
}

/* Sets `err` to a message about one term, which is truncated if it is long, and returns `rc`. */
static int fail_term(const struct model_column *column, const struct model_check_term *term, int rc,
                     const char *reason, struct base_err *err)
{
    char text[256];
    struct base_buf out = base_buf_fixed(text, sizeof text);
    describe_term(column->name, term, &out);
    return base_err_set(err, rc, "Constraint %.*s of column '%.*s': %s", (int)out.len, text,
                        BASE_SLICE_ARG(column->name), reason);
}

/* Reports a value that violates `term`, in SQLite's words, and returns INVALID. */
static int fail_violation(const struct model_column *column, const struct model_check_term *term,
                          struct base_err *err)
{
    char text[256];
    struct base_buf out = base_buf_fixed(text, sizeof text);
    if (term->subject != MODEL_CHECK_VALUE)
        base_buf_addf(&out, "column '%.*s' requires ", BASE_SLICE_ARG(column->name));
    describe_term(column->name, term, &out);
    return base_err_set(err, BASE_E_INVALID, "CHECK constraint failed: %.*s", (int)out.len, text);
}

/* Comparison. */

static bool is_floating_zero(const struct model_type *type, struct base_slice value)
{
    return (type->kind == MODEL_TYPE_FLOAT && base_get_be32(value.data) << 1 == 0) ||
           (type->kind == MODEL_TYPE_DOUBLE && base_get_be64(value.data) << 1 == 0);
}

/* Without its sign, a NaN has a greater bit pattern than infinity. */
static bool is_nan(const struct model_type *type, struct base_slice value)
{
    return (type->kind == MODEL_TYPE_FLOAT && base_get_be32(value.data) << 1 > UINT32_C(0xff)
                                                                                   << 24) ||
           (type->kind == MODEL_TYPE_DOUBLE && base_get_be64(value.data) << 1 > UINT64_C(0x7ff)
                                                                                    << 53);
}

/* Returns whether a non-empty value satisfies a comparison. Unlike in keys, -0.0 equals 0.0 and NaN
 * is unordered. */
static bool satisfies(const struct compiled_term *term, struct base_slice value)
{
    const enum model_check_op op = term->source.op;
    if (is_nan(term->type, value))
        return op == MODEL_CHECK_NE;
    const int order = model_value_compare(term->type, value, term->operand);
    if (order == 0 ||
        (is_floating_zero(term->type, value) && is_floating_zero(term->type, term->operand)))
        return op == MODEL_CHECK_EQ || op == MODEL_CHECK_LE || op == MODEL_CHECK_GE;
    if (order < 0)
        return op == MODEL_CHECK_NE || op == MODEL_CHECK_LT || op == MODEL_CHECK_LE;
    return op == MODEL_CHECK_NE || op == MODEL_CHECK_GT || op == MODEL_CHECK_GE;
}

/* Compilation and validation. */

/* Returns the reason why the column cannot have this term, or NULL if it can. */
static const char *find_misuse(const struct model_column *column,
                               const struct model_check_term *term)
{
    const struct model_type *type = column->type;
    if (type->kind == MODEL_TYPE_COUNTER && term->subject != MODEL_CHECK_NOT_NULL)
        return "a write does not know a counter's value; use a bigint in a transactional table";
    if (model_type_is_multicell(type))
        return "the column must be frozen";

    if (term->subject == MODEL_CHECK_NOT_NULL)
        return model_column_is_key(column) ? "a key is never null; remove the constraint" : NULL;
    if (term->subject == MODEL_CHECK_VALUE)
        return model_type_is_number(type) || type->kind == MODEL_TYPE_DATE ||
                       type->kind == MODEL_TYPE_TIME || type->kind == MODEL_TYPE_TIMESTAMP
                   ? NULL
                   : "only numbers, dates and times can be compared; text has LENGTH and REGEXP";

    if (has_pattern(term) && term->op != MODEL_CHECK_EQ && term->op != MODEL_CHECK_NE)
        return "the operator must be = or !=";
    if (has_pattern(term) || term->subject == MODEL_CHECK_JSON)
        return model_type_is_textual(type) ? NULL : "the column must be text or ascii";
    return model_type_is_string(type) ? NULL : "the column must be text, ascii or blob";
}

/* Fills in `term` from its source. An invalid pattern or a NaN is an error only if `is_new` is
 * set. */
static int compile_term(struct base_arena *arena, const struct model_column *column, bool is_new,
                        struct compiled_term *term, struct base_err *err)
{
    const struct model_check_term *source = &term->source;

    const char *misuse = find_misuse(column, source);
    if (misuse)
        return base_err_set(err, BASE_E_INVALID, "%s", misuse);
    if (source->literal.len > MODEL_CHECK_LITERAL_LEN_MAX || !base_utf8_valid(source->literal))
        return base_err_set(err, BASE_E_INVALID, "the operand must be at most %d bytes of UTF-8",
                            MODEL_CHECK_LITERAL_LEN_MAX);

    if (has_pattern(source)) {
        const bool is_search = source->subject == MODEL_CHECK_REGEXP_FIND;
        int rc =
            model_regexp_compile(arena, source->literal, is_search, is_new, &term->regexp, err);
        return is_new || rc == BASE_E_NOMEM ? rc : BASE_OK;
    }

    if (!model_check_has_operand(source->subject))
        return BASE_OK;

    struct base_buf operand;
    base_buf_init_in_arena(&operand, arena, MODEL_CHECK_LITERAL_LEN_MAX);
    term->type =
        source->subject == MODEL_CHECK_VALUE ? column->type : model_type_scalar(MODEL_TYPE_INT);
    int rc = model_scalar_from_text(term->type, source->literal, &operand);
    if (rc == BASE_E_NOMEM)
        return base_err_no_memory(err, NULL);
    if (rc != BASE_OK || operand.len == 0)
        return base_err_set(err, BASE_E_INVALID, "the operand must be a value of type %s",
                            model_type_traits[term->type->kind]->name);

    term->operand = base_buf_view(&operand);
    if (is_new && is_nan(term->type, term->operand))
        return base_err_set(
            err, BASE_E_INVALID,
            "NaN cannot be compared; to exclude it, use a bound such as <= Infinity");
    return BASE_OK;
}

static int compile_column(struct base_arena *arena, const struct model_column *column, bool is_new,
                          struct model_check *out, struct base_err *err)
{
    struct base_reader in = base_reader(column->check);
    struct compiled_term **link = &out->terms;
    for (size_t count = 0; base_reader_left(&in); count++) {
        struct compiled_term *term = *link = base_arena_zalloc(arena, sizeof *term);
        if (!term)
            return base_err_no_memory(err, NULL);
        if (count == MODEL_CHECK_TERMS_MAX || !model_check_get_term(&in, &term->source))
            return base_err_set(err, BASE_E_INVALID,
                                "Column '%.*s' must have at most %d well-formed constraints",
                                BASE_SLICE_ARG(column->name), MODEL_CHECK_TERMS_MAX);
        int rc = compile_term(arena, column, is_new, term, err);
        if (rc != BASE_OK)
            return fail_term(column, &term->source, rc, base_err_text(err), err);
        link = &term->next;
    }
    return BASE_OK;
}

int modeli_checks_compile(struct base_arena *arena, struct model_table *table, struct base_err *err)
{
    table->checks = NULL;
    if (!table->has_checks)
        return BASE_OK;
    struct model_check *checks = base_arena_zalloc(arena, table->column_count * sizeof *checks);
    if (!checks)
        return base_err_no_memory(err, NULL);
    for (size_t i = 0; i < table->column_count; i++)
        BASE_TRY(compile_column(arena, &table->columns[i], false, &checks[i], err));
    table->checks = checks;
    return BASE_OK;
}

/* Returns true for two lower bounds or two upper bounds. */
static bool are_on_same_side(enum model_check_op x, enum model_check_op y)
{
    if (x == MODEL_CHECK_LT || x == MODEL_CHECK_LE)
        return y == MODEL_CHECK_LT || y == MODEL_CHECK_LE;
    return (x == MODEL_CHECK_GT || x == MODEL_CHECK_GE) &&
           (y == MODEL_CHECK_GT || y == MODEL_CHECK_GE);
}

int model_check_implies(const struct model_column *column, const struct model_check_term *a,
                        const struct model_check_term *b, bool *implies, struct base_err *err)
{
    struct compiled_term x = {.source = *a}, y = {.source = *b};
    struct base_arena arena;
    const bool are_bounds = are_on_same_side(a->op, b->op);
    *implies = model_check_term_equal(a, b);
    if (*implies || a->subject != b->subject || has_pattern(a) ||
        !(are_bounds || a->op == MODEL_CHECK_EQ))
        return BASE_OK;
    base_arena_init(&arena);
    int rc = compile_term(&arena, column, true, &x, err);
    if (rc == BASE_OK)
        rc = compile_term(&arena, column, true, &y, err);
    if (rc == BASE_OK)
        *implies = satisfies(&y, x.operand) || (are_bounds && !satisfies(&x, y.operand));
    base_arena_fini(&arena);
    return rc == BASE_OK ? rc
                         : fail_term(column, x.operand.len ? b : a, rc, base_err_text(err), err);
}

/* Returns the reason why `b` cannot follow `a`, or NULL if it can. */
static const char *find_conflict(const struct compiled_term *a, const struct compiled_term *b)
{
    const enum model_check_op x = a->source.op, y = b->source.op;
    if (a->source.subject != b->source.subject)
        return NULL;
    if (model_check_term_equal(&a->source, &b->source))
        return "it is repeated; keep only one";
    if (!a->type)
        return NULL;
    if (x == MODEL_CHECK_EQ || y == MODEL_CHECK_EQ)
        return "= cannot be combined with another comparison; keep only one";
    if (x == MODEL_CHECK_NE || y == MODEL_CHECK_NE)
        return NULL;
    if (are_on_same_side(x, y))
        return "there is already a bound on this side; keep only one";
    return satisfies(a, b->operand) && satisfies(b, a->operand) ? NULL
                                                                : "no value is within both bounds";
}

static int check_conflicts(const struct model_column *column, const struct model_check *check,
                           struct base_err *err)
{
    for (const struct compiled_term *a = check->terms; a; a = a->next)
        for (const struct compiled_term *b = a->next; b; b = b->next) {
            const char *conflict = find_conflict(a, b);
            if (conflict)
                return fail_term(column, &b->source, BASE_E_INVALID, conflict, err);
        }
    return BASE_OK;
}

int model_check_validate(const struct model_column *column, struct base_err *err)
{
    struct base_arena arena;
    struct model_check check = {0};
    base_arena_init(&arena);
    int rc = compile_column(&arena, column, true, &check, err);
    if (rc == BASE_OK)
        rc = check_conflicts(column, &check, err);
    base_arena_fini(&arena);
    return rc;
}

/* Evaluation. */

/* Sets *is_json. Returns LIMIT if the document is nested too deeply to tell. */
static int test_json(struct base_slice text, bool *is_json)
{
    struct base_json_reader reader;
    struct base_json_token token;
    int rc;
    base_json_begin(&reader, text);
    do
        rc = base_json_next(&reader, &token, NULL);
    while (rc == BASE_OK && token.kind != BASE_JSON_END);
    *is_json = rc == BASE_OK;
    return rc == BASE_E_LIMIT ? rc : BASE_OK;
}

static size_t measure(enum model_check_subject subject, const struct model_type *type,
                      struct base_slice value)
{
    if (subject == MODEL_CHECK_OCTET_LENGTH || !model_type_is_textual(type))
        return value.len;
    return subject == MODEL_CHECK_LENGTH ? model_text_count_utf16_units(value)
                                         : model_text_count_characters(value);
}

static int test_term(const struct compiled_term *term, const struct model_type *type,
                     struct base_slice value, uint64_t *work, bool *holds)
{
    const enum model_check_subject subject = term->source.subject;
    uint8_t length[4];

    *holds = value.len || model_type_is_string(type);
    if (!*holds || subject == MODEL_CHECK_NOT_NULL)
        return BASE_OK;
    if (subject == MODEL_CHECK_JSON)
        return test_json(value, holds);

    if (has_pattern(&term->source)) {
        bool matches;
        if (!term->regexp)
            return BASE_E_VERSION;
        BASE_TRY(model_regexp_match(term->regexp, value, work, &matches));
        *holds = matches == (term->source.op == MODEL_CHECK_EQ);
        return BASE_OK;
    }

    if (subject != MODEL_CHECK_VALUE) {
        base_put_be32(length, (uint32_t)measure(subject, type, value));
        value = base_slice(length, sizeof length);
    }
    *holds = satisfies(term, value);
    return BASE_OK;
}

static const char *describe_failure(const struct model_check_term *term, int rc)
{
    if (rc == BASE_E_VERSION)
        return "this node cannot compile the pattern; change it, or upgrade PCRE2";
    if (rc != BASE_E_LIMIT)
        return base_err_describe(rc);
    return has_pattern(term) ? "matching is too costly; simplify the pattern, or write less at once"
                             : "the document is nested too deeply";
}

int model_check_find_violation(const struct model_table *table, const struct model_column *column,
                               struct base_slice value, uint64_t *work,
                               struct model_check_term *violated, struct base_err *err)
{
    uint64_t own_work = 0;
    if (!column->check.len)
        return BASE_OK;
    const size_t index = (size_t)(column - table->columns);
    BASE_ASSERT(table->checks && index < table->column_count);
    for (const struct compiled_term *term = table->checks[index].terms; term; term = term->next) {
        bool holds;
        *violated = term->source;
        int rc = test_term(term, column->type, value, work ? work : &own_work, &holds);
        if (rc != BASE_OK)
            return fail_term(column, &term->source, rc, describe_failure(&term->source, rc), err);
        if (!holds)
            return fail_violation(column, &term->source, err);
    }
    return BASE_OK;
}

int model_check_value(const struct model_table *table, const struct model_column *column,
                      struct base_slice value, uint64_t *work, struct base_err *err)
{
    struct model_check_term violated;
    return model_check_find_violation(table, column, value, work, &violated, err);
}

static int check_components(struct base_arena *arena, const struct model_table *table,
                            struct base_slice pkey, struct base_slice ckey, uint64_t *work,
                            struct base_err *err)
{
    const struct model_column *column = table->columns;
    struct base_slice *values =
        base_arena_alloc(arena, table->partition_key_count * sizeof *values);
    struct base_reader in = base_reader(ckey);
    struct base_buf bytes;
    if (!values)
        return base_err_no_memory(err, NULL);

    base_buf_init_in_arena(&bytes, arena, MODEL_CKEY_LEN_MAX);
    BASE_TRY(model_pkey_decode(pkey, &bytes, err));
    BASE_TRY(model_pk_split(base_buf_view(&bytes), values, table->partition_key_count, err));
    for (size_t i = 0; i < table->partition_key_count; i++, column++)
        BASE_TRY(model_check_value(table, column, values[i], work, err));

    for (size_t i = 0; ckey.len && i < table->clustering_count; i++, column++) {
        bool is_empty;
        uint8_t end;
        base_buf_reset(&bytes);
        BASE_TRY(
            model_ckey_get(column->type, column->descending, &in, &bytes, &is_empty, &end, err));
        if (end)
            break;
        BASE_TRY(model_check_value(table, column, base_buf_view(&bytes), work, err));
    }
    return BASE_OK;
}

int model_check_key(const struct model_table *table, struct base_slice pkey, struct base_slice ckey,
                    uint64_t *work, struct base_err *err)
{
    struct base_arena arena;
    bool has_checks = false;
    for (size_t i = 0; i < table->partition_key_count + table->clustering_count; i++)
        has_checks |= table->columns[i].check.len > 0;
    if (!has_checks)
        return BASE_OK;
    base_arena_init(&arena);
    int rc = check_components(&arena, table, pkey, ckey, work, err);
    base_arena_fini(&arena);
    return rc;
}
