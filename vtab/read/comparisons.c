/* Refuses the comparisons that SQLite would evaluate wrongly on a strict table
 * (docs/decisions/0126). SQLite offers a virtual table no term under NOT, OR or a function, and
 * compares by storage class there, so that every number precedes every time. This file finds such
 * terms in the statement's text, with the values of its parameters.
 *
 * The reader knows only operands, comparison operators, parentheses and CASE. It ignores whatever
 * else it meets, because a wrong refusal would break a valid statement. */
#include "model/sql/time.h"
#include "vtab/read/read.h"
#include "vtab/sqlite/collation.h"
#include "vtab/sqlite/statement.h"
#include "vtab/sqlite/token.h"

#include <ctype.h>
#include <float.h>

#define DEPTH_MAX 40 /* the reader stops at parentheses that are nested more deeply */
#define INTEGER_DIGITS_MAX 19
#define ITEM_ENDS " , ) ; when else end from asc desc nulls limit "

struct reader {
    const struct vtabi_table *table;
    struct base_slice token, rest; /* the current token, and what follows it */
    bool has_read;                 /* some text has named the table */
    bool needs_values;             /* the result depends on a parameter */
    int depth, rc;
    struct base_err *err;
};

/* What the reader knows of its place in the statement. */
struct scope {
    struct base_slice query; /* the text after the innermost SELECT, UPDATE or DELETE */
    bool is_hidden;          /* SQLite may not offer a comparison here to the planner */
    bool is_right_operand;
};

/* An operand. It is all zeros if it is of no interest. */
struct operand {
    const struct model_column *column;
    bool is_untyped;     /* it is the column's value without its collation and its affinity */
    bool lacks_affinity; /* it still has the collation, as +column does */
    bool is_outer;       /* its table is on the right of an outer join, and so gets no WHERE term */
    bool is_parameter;
    bool is_rounded;                 /* it is a literal with more digits than SQLite keeps */
    struct model_sql_value constant; /* every number is represented by the REAL 0 */
};

/* Tokens and names. */

/* Returns true if the token is in `words`, each of which is between two spaces. */
static bool is_among(struct base_slice token, const char *words)
{
    const int first = token.len ? tolower(token.data[0]) : 0;
    for (const char *p = words; first && (p = strchr(p + 1, first));)
        if (p[-1] == ' ' && !sqlite3_strnicmp(p, (const char *)token.data, (int)token.len) &&
            p[token.len] == ' ')
            return true;
    return false;
}

static struct base_slice take(struct reader *r)
{
    const struct base_slice token = r->token;
    r->token = vtabi_next_token(&r->rest);
    return token;
}

static bool accept_any(struct reader *r, const char *words)
{
    return is_among(r->token, words) && take(r).len;
}

/* Returns the next token of a query outside its parentheses, or an empty one at its end. */
static struct base_slice next_in_query(struct base_slice *text)
{
    const struct base_slice token = vtabi_next_token(text);
    if (vtabi_token_is(token, "("))
        (void)vtabi_skip_parenthesized(text);
    return is_among(token, " ) ; select ") ? (struct base_slice){0} : token;
}

/* Returns true if the condition that begins at the current token has an OR outside parentheses, or
 * is in parentheses that are the left operand of an operator. */
static bool hides_terms(const struct reader *r)
{
    struct base_slice token, text = base_slice(r->token.data, r->token.len + r->rest.len);
    while ((token = next_in_query(&text)).len && !is_among(token, " or on where group order "))
        ;
    return token.len ? vtabi_token_is(token, "or")
                     : is_among(vtabi_next_token(&text), " = < > ! is in not between + - * & | ");
}

/* Returns true if the query names the table. Unless `alias` is empty, the table must have that
 * name or alias. Sets *is_outer if an outer join precedes it. */
static bool names_table(const struct vtabi_table *table, struct base_slice query,
                        struct base_slice alias, bool *is_outer)
{
    for (struct base_slice token, last = {0}; (token = next_in_query(&query)).len; last = token) {
        struct base_slice rest = query, next = vtabi_next_token(&rest);
        *is_outer |= is_among(token, " left full ");
        if (vtabi_token_is(next, ".") && vtabi_may_be_name(token, base_slice_str(table->schema))) {
            token = vtabi_next_token(&rest);
            next = vtabi_next_token(&rest);
        }
        if (vtabi_token_is(next, "as"))
            next = vtabi_next_token(&rest);

        if (vtabi_may_be_name(token, base_slice_str(table->name)) &&
            (!last.len || is_among(last, " from join , replace ignore ")) &&
            !vtabi_token_is(next, ".") &&
            (!alias.len || vtabi_may_be_name(token, alias) || vtabi_may_be_name(next, alias)))
            return true;
    }
    return false;
}

/* Returns the column with this declared index if SQLite can compare it wrongly, or else NULL. */
static const struct model_column *get_typed_column(const struct vtabi_table *table, int declared)
{
    const int i = declared - table->first_user_column;
    const struct model_column *column =
        i >= 0 && i < table->column_count ? table->binding->columns[declared] : NULL;
    if (!column || table->declared[i].format == VTABI_FORMAT_NUMBER)
        return NULL;
    return vtabi_has_collation(vtabi_get_sql_type(table->binding, column)) ||
                   vtabi_alternative_storage_class(table, column)
               ? column
               : NULL;
}

/* Checks. */

static void refuse(struct reader *r, const struct model_column *column, const char *remedy)
{
    r->rc = base_err_set(r->err, BASE_E_INVALID,
                         "%s.%.*s: SQLite may compare without the column's type here: %s",
                         r->table->name, BASE_SLICE_ARG(column->name), remedy);
}

/* Refuses to order by an operand whose text does not sort as its type does. */
static void check_order(struct reader *r, struct operand a)
{
    const enum model_type_kind kind =
        a.column && a.is_untyped ? a.column->type->kind : MODEL_TYPE_TEXT;
    if (kind == MODEL_TYPE_DECIMAL || kind == MODEL_TYPE_VARINT)
        refuse(r, a.column, "write CAST(… AS TEXT) COLLATE ringlet_decimal, or CAST(… AS REAL)");
    if (kind == MODEL_TYPE_TIMEUUID || kind == MODEL_TYPE_INET)
        refuse(r, a.column, "add COLLATE ringlet_timeuuid or ringlet_inet to the expression");
}

/* Checks the comparison of `a`, if that is a column, with `b`. */
static void check_side(struct reader *r, struct operand a, struct operand b, bool is_range,
                       bool is_hidden)
{
    const struct model_sql_value *given = &b.constant;
    is_hidden |= a.is_untyped || a.lacks_affinity || a.is_outer;
    a.is_untyped |= a.lacks_affinity && given->kind == MODEL_SQL_REAL;
    r->needs_values |= a.column && b.is_parameter && is_hidden;

    /* Even equal decimals can differ as text. */
    is_range |= a.column && a.column->type->kind == MODEL_TYPE_DECIMAL;
    if ((is_range && (b.is_untyped || given->kind)) || given->kind == MODEL_SQL_REAL)
        check_order(r, a);
    if (!a.column || !given->kind)
        return;

    /* Convert the constant as the cursor would, and then back to what the column would return. */
    const struct model_type *type = vtabi_get_sql_type(r->table->binding, a.column);
    const bool is_datetime =
        !a.is_untyped && vtabi_alternative_storage_class(r->table, a.column) == SQLITE_INTEGER;
    uint8_t space[2][256];
    struct base_buf value = base_buf_fixed(space[0], sizeof space[0]),
                    scratch = base_buf_fixed(space[1], sizeof space[1]);
    struct model_sql_value shown;
    enum model_operand position;
    const int rc = vtabi_locate_operand(
        type, is_datetime, model_sql_check_strictly, given,
        is_range && type->kind == MODEL_TYPE_TIMEUUID ? VTABI_CUT_BEFORE : VTABI_EQUALITY,
        &position, &value, r->err);
    if (rc == BASE_E_INVALID)
        r->rc =
            base_err_wrap(r->err, rc, "%s.%.*s", r->table->name, BASE_SLICE_ARG(a.column->name));
    if (rc != BASE_OK || position != MODEL_OPERAND_EXACT ||
        model_sql_from_column(type, base_buf_view(&value), &shown, &scratch, NULL) != BASE_OK)
        return;

    bool differs = is_hidden && given->kind != shown.kind;
    if (given->kind == MODEL_SQL_REAL)
        differs = b.is_rounded;
    else if (shown.kind == MODEL_SQL_INTEGER && !a.is_untyped && !a.lacks_affinity) /* '1' is 1 */
        differs &= !model_sql_get_number(given, &(double){0});
    else if (shown.kind == MODEL_SQL_TEXT && a.is_untyped) /* a bound may be a prefix */
        differs |=
            (is_range ? given->bytes.len > shown.bytes.len : given->bytes.len != shown.bytes.len) ||
            memcmp(given->bytes.data, shown.bytes.data, given->bytes.len) != 0;
    if (differs)
        refuse(r, a.column, "give the value in the form that the column returns");
}

static void check(struct reader *r, struct operand a, struct operand b, bool is_range,
                  bool is_hidden)
{
    check_side(r, a, b, is_range, is_hidden);
    check_side(r, b, a, is_range, is_hidden);
}

/* Expressions. */

static struct operand read_group(struct reader *r, struct scope scope, struct base_slice opener);

/* Returns the number of significant digits in a numeric literal. */
static size_t count_digits(struct base_slice number)
{
    size_t count = 0;
    for (size_t i = 0; i < number.len && !isalpha(number.data[i]); i++)
        count += number.data[i] > (count ? '.' : '0');
    return count;
}

/* Reads a constant, a parameter, a column, a call, a CASE or parentheses, or else skips a token. */
static struct operand read_primary(struct reader *r, struct scope scope)
{
    struct base_slice token = {0}, alias = {0};
    const struct operand number = {.constant = {.kind = MODEL_SQL_REAL}};
    struct operand out = {0};
    if (!r->token.len || vtabi_token_is(r->token, ")"))
        return out;

    token = take(r);
    if (is_among(token, " ( case ")) {
        out = read_group(r, scope, token);
    } else if (is_among(token, " ? : @ $ ")) {
        out.is_parameter = true;
        if (r->token.len && r->token.data == token.data + 1 && vtabi_is_word_byte(r->token.data[0]))
            take(r);
    } else if (isdigit(token.data[0])) {
        const bool has_fraction = accept_any(r, " . ") && r->token.len && isdigit(r->token.data[0]);
        if (has_fraction)
            token.len += 1 + take(r).len;
        out = number;
        out.is_rounded = count_digits(token) > (has_fraction ? DBL_DIG : INTEGER_DIGITS_MAX);
    } else if (token.data[0] == '\'') {
        out.constant =
            (struct model_sql_value){.kind = MODEL_SQL_TEXT, .bytes = vtabi_strip_quotes(token)};
    } else if (vtabi_token_is(token, "x") && r->token.len && r->token.data[0] == '\'') {
        /* Only the length of a blob matters, so a time UUID stands for every one of 16 bytes. */
        if (vtabi_strip_quotes(take(r)).len == 32)
            out.constant = (struct model_sql_value){.kind = MODEL_SQL_BLOB,
                                                    .bytes = BASE_SLICE_LIT("......\x10.........")};
    } else if (vtabi_is_name(token) && accept_any(r, " ( ")) {
        const bool is_number = is_among(token, " unixepoch julianday ") ||
                               (vtabi_token_is(token, "strftime") &&
                                base_slice_equal(r->token, BASE_SLICE_LIT("'%s'")));
        out = read_group(r, scope, token);
        if (is_number)
            out = number;
    } else if (vtabi_is_name(token)) {
        for (; accept_any(r, " . "); token = take(r))
            alias = vtabi_strip_quotes(token);
        if (r->depth == 1 && !scope.is_right_operand && is_among(r->token, " , as from "))
            return out; /* it is only a result, and need not be looked up */

        out.column =
            get_typed_column(r->table, vtabi_find_column(r->table, vtabi_strip_quotes(token)));
        if (out.column && !names_table(r->table, scope.query, alias, &out.is_outer))
            out.column = NULL;
    }
    return out;
}

/* Reads the operand of a comparison. */
static struct operand read_operand(struct reader *r, struct scope scope)
{
    const bool has_minus = accept_any(r, " - "), has_plus = accept_any(r, " + ");
    struct operand out = read_primary(r, scope);
    out.lacks_affinity |= has_plus;
    if (has_minus)
        out.column = NULL;

    /* Arithmetic yields a number, but || and -> do not. */
    while (accept_any(r, " + - * / % & | ")) {
        out = (struct operand){.constant.kind = MODEL_SQL_REAL};
        while (accept_any(r, " | > "))
            out.constant.kind = MODEL_SQL_NULL;
        (void)read_primary(r, (struct scope){scope.query, .is_hidden = true});
    }

    /* COLLATE decides how texts compare, but does not make text of a number. */
    if (accept_any(r, " collate ") && take(r).len) {
        out.lacks_affinity |= out.is_untyped;
        out.is_untyped = false;
        if (out.constant.kind == MODEL_SQL_TEXT)
            out.constant.kind = MODEL_SQL_NULL;
    }
    return out;
}

/* Reads and checks the rest of a comparison, if `left` begins one. */
static void read_comparison(struct reader *r, struct scope scope, struct operand left)
{
    scope.is_hidden |= accept_any(r, " not ");
    scope.is_right_operand = true;
    const struct base_slice op = r->token;
    if (!accept_any(r, " < > = ! is between in "))
        return;

    struct base_slice rest = r->rest;
    const bool is_list = vtabi_token_is(op, "in") &&
                         !is_among(vtabi_next_token(&rest), " select with ") &&
                         accept_any(r, " ( ");
    const bool is_range = is_among(op, " < > between ") && !accept_any(r, " > ");
    while (accept_any(r, " = not distinct from "))
        ;

    do
        check(r, left, read_operand(r, scope), is_range, scope.is_hidden);
    while (is_list && accept_any(r, " , "));

    if (is_list)
        (void)read_group(r, scope, op);
    if (vtabi_token_is(op, "between") && accept_any(r, " and "))
        check(r, left, read_operand(r, scope), true, scope.is_hidden);
}

/* Returns true if the group that `opener` has begun may yield the operand that follows `last`. */
static bool is_result(struct base_slice opener, struct base_slice last)
{
    if (is_among(opener, " coalesce ifnull nullif min max "))
        return true;
    if (is_among(opener, " ( case "))
        return is_among(last, " ( select then else ");
    return vtabi_token_is(opener, "iif") && vtabi_token_is(last, ",");
}

/* Reads to the end of the parentheses, the call or the CASE that `opener` has begun, and checks the
 * comparisons. Returns the operand that may be its result. */
static struct operand read_group(struct reader *r, struct scope scope, struct base_slice opener)
{
    const bool is_case = vtabi_token_is(opener, "case");
    struct base_slice clause = opener, last = opener; /* `last` is empty after an operand */
    struct operand result = {0}, previous = {0};
    if (++r->depth > DEPTH_MAX)
        r->token.len = r->rest.len = 0;
    scope.is_hidden =
        scope.is_hidden || !vtabi_token_is(opener, "(") || scope.is_right_operand || hides_terms(r);

    while (r->rc == BASE_OK && r->token.len && !accept_any(r, is_case ? " end ) " : " ) ")) {
        if (is_among(r->token, " select update delete "))
            scope.query = r->rest;
        if (is_among(r->token, " select from set where on group having order limit ")) {
            clause = last = take(r);
            scope.is_hidden = !is_among(clause, " where on ") || hides_terms(r);
            continue;
        }
        if (is_among(r->token, " , * and or not by distinct when then else ")) {
            last = take(r);
            continue;
        }

        const struct scope inner = {scope.query,
                                    .is_hidden = scope.is_hidden || vtabi_token_is(last, "not")};
        struct operand item = read_operand(r, inner);
        const bool is_whole = last.len && !is_among(last, " and or not ") &&
                              (!r->token.len || is_among(r->token, ITEM_ENDS));
        if (!(vtabi_token_is(clause, "set") && is_among(last, " set , "))) /* an assignment */
            read_comparison(r, inner, item);

        if (is_whole && vtabi_token_is(clause, "order"))
            check_order(r, item);
        if (is_whole && is_among(opener, " min max nullif ")) { /* these compare their arguments */
            item.lacks_affinity = true;
            check(r, previous, item, false, true);
            previous = item;
        }

        /* Only plain parentheses keep a column's type. */
        if (is_whole && is_result(opener, last) && (item.column || vtabi_token_is(last, "("))) {
            result = item;
            result.is_untyped |= !vtabi_token_is(last, "(");
        }
        last.len = 0;
    }

    r->depth--;
    return result;
}

/* Statements. */

/* Reads a text, and again with the values of its parameters if they matter. */
static void read_text(void *reader, struct base_slice text, sqlite3_stmt *statement)
{
    struct reader *r = reader;
    if (!r->needs_values || !statement) {
        r->rest = text;
        take(r);
        (void)read_group(r, (struct scope){.is_hidden = true}, BASE_SLICE_LIT(""));
    }

    char *expanded = r->needs_values && statement ? sqlite3_expanded_sql(statement) : NULL;
    if (expanded)
        read_text(r, base_slice_str(expanded), NULL);
    sqlite3_free(expanded);
    r->has_read = true;
}

int vtabi_check_comparisons(const struct vtabi_table *table, const struct vtabi_plan *plan,
                            struct base_err *err)
{
    const int known = (int)vtabi_plan_get_history(table->host, plan)->comparisons;
    if (known == VTABI_TEXT_SAFE || !table->binding->is_strict)
        return BASE_OK;

    bool is_affected = false;
    for (int i = 0; !is_affected && i < table->first_user_column + table->column_count; i++)
        is_affected = (plan->columns_used >> (i < 63 ? i : 63) & 1) && get_typed_column(table, i);

    /* Listing the views and triggers costs a query, so they are read only if no statement names the
     * table itself. */
    struct reader r = {table, .needs_values = known == VTABI_TEXT_NEEDS_VALUES, .err = err};
    struct vtabi_text_query query = {table->name, .includes_waiting = true, .visit = read_text,
                                     .ctx = &r};
    for (int pass = 0; is_affected && !r.has_read && pass < 2; pass++) {
        query.skips_stored = pass == 0;
        BASE_TRY(base_err_explain(err, vtabi_visit_texts(table->host->db, &query),
                                  "read the statement"));
    }

    if (r.rc == BASE_OK)
        vtabi_plan_get_history(table->host, plan)->comparisons =
            r.needs_values ? VTABI_TEXT_NEEDS_VALUES : VTABI_TEXT_SAFE;
    return r.rc;
}
