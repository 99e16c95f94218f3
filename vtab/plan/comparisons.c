/* Refuses the comparisons that SQLite would evaluate wrongly on a strict table
 * (docs/design/sql.md). SQLite offers a virtual table no term under NOT, OR or a function, and
 * compares by storage class there, so that every number precedes every time. This file finds such
 * terms in the statement's text, with the values of its parameters. On any table, it refuses a
 * partner with other spellings (partners.h), a subscript, and a hidden column that hides an outer
 * one.
 *
 * The reader knows only operands, comparison operators, parentheses, CASE and the sources of a
 * query. It ignores whatever else it meets, because a wrong refusal would break a valid
 * statement. */
#include "model/sql/text/token.h"
#include "model/sql/time.h"
#include "vtab/plan/partners.h"
#include "vtab/plan/terms.h"
#include "vtab/sqlite/collation.h"
#include "vtab/sqlite/names.h"
#include "vtab/sqlite/statement.h"

#include <ctype.h>
#include <float.h>

#define DEPTH_MAX 40      /* the reader stops at parentheses that are nested more deeply */
#define REREADS_MAX 10000 /* of the items of row values and of the results that names refer to */
#define INTEGER_DIGITS_MAX 19
#define SAMPLED_ROWS 100 /* of a partner, if the statement may read only a few of its rows */
#define ITEM_ENDS " , ) ; when else end from asc desc nulls limit "
#define NUMERIC_FUNCTIONS                                                                          \
    " abs avg ceil ceiling count exp floor instr julianday length ln log mod pow power random "    \
    "round sign sqrt sum total trunc unixepoch "
#define NO_NAME ((struct base_slice){0})

struct reader {
    const struct vtabi_table *table;
    const struct vtabi_plan *plan;
    struct vtabi_text_query texts;
    struct base_slice statement;   /* its text, or empty while a view or a trigger is read */
    struct base_slice token, rest; /* the current token, and what follows it */
    bool needs_views;              /* some source may be a view whose text is not known */
    bool has_read;                 /* some text has named the table */
    bool needs_values;             /* the result depends on a parameter */
    bool needs_rows;               /* the result depends on the rows of a partner */
    bool has_valid_partners;       /* they have passed since their rows last changed */
    bool uses_typed, uses_hidden;  /* the plan uses a column for get_column(), or a short name */
    /* A search for a name has passed over the table, or over a source with unknown columns. */
    bool has_passed_table, has_passed_unknown;
    int depth, reread_count, rc;
    struct base_err *err;
};

/* What the reader knows of its place in the statement. */
struct scope {
    struct base_slice query;   /* the text from the innermost SELECT, UPDATE or DELETE */
    struct base_slice sources; /* the text after its FROM or UPDATE, or empty */
    struct base_slice with;    /* the text after the innermost WITH */
    const struct scope *outer; /* the place of that query */
    bool is_hidden;            /* SQLite may not offer a comparison here to the planner */
    bool is_right_operand;
    bool is_source;    /* the place is in FROM, where the query's own sources are invisible */
    bool sees_aliases; /* a name may be that of one of the query's results */
};

/* An operand. It is all zeros if it is of no interest. */
struct operand {
    /* These are set if its value comes from a column that SQLite can compare wrongly. */
    const struct sql_declared_column *column;
    const struct model_type *type;
    bool is_untyped;     /* it is the column's value without its collation and its affinity */
    bool lacks_affinity; /* it still has the collation, as +column does */
    bool is_collated;    /* it has a COLLATE clause */
    bool is_formatted;   /* it has passed through a function such as date() */
    bool is_outer; /* its table gets no term, being in an outer query or right of an outer join */
    bool is_indirect; /* whether its table gets the term depends on SQLite's plan */

    bool is_parameter;               /* it depends on a parameter whose value is not yet known */
    bool is_rounded;                 /* it is a literal with more digits than SQLite keeps */
    bool is_numeric;                 /* it has a numeric affinity */
    struct model_sql_value constant; /* every number is represented by the REAL 0 */
    struct base_slice digits; /* a numeric literal, or the one that replaces a column's NULL */
    struct base_slice row;    /* the text after the opening parenthesis of a row value */

    struct vtabi_partner partner; /* is set if its value comes from a column of another table */
    bool may_be_prefix; /* the operator gives a prefix of a time the result of the whole */
    bool is_selected;   /* it is the result of a subquery or a call, without a collation */
};

static struct operand read_operand(struct reader *r, struct scope scope);
static struct operand read_group(struct reader *r, struct scope scope, struct base_slice opener);
static bool find_in_sources(struct reader *r, struct scope scope, struct base_slice qualifier,
                            struct base_slice name, struct operand *out);

/* Tokens. */

/* Returns true if the token is in `words`, each of which is between two spaces. */
static bool is_among(struct base_slice token, const char *words)
{
    const int first = token.len ? base_to_lower(token.data[0]) : 0;
    for (const char *p = words; first && (p = strchr(p + 1, first));)
        if (p[-1] == ' ' && !sqlite3_strnicmp(p, (const char *)token.data, (int)token.len) &&
            p[token.len] == ' ')
            return true;
    return false;
}

static struct base_slice take(struct reader *r)
{
    const struct base_slice token = r->token;
    r->token = sql_next_token(&r->rest);
    return token;
}

static struct base_slice peek(struct base_slice text)
{
    return sql_next_token(&text);
}

static struct base_slice get_unread(const struct reader *r)
{
    return base_slice(r->token.data, r->token.len + r->rest.len);
}

static bool accept_any(struct reader *r, const char *words)
{
    return is_among(r->token, words) && take(r).len;
}

/* Returns the next token of a query outside its parentheses, or an empty one at its end. */
static struct base_slice next_in_query(struct base_slice *text)
{
    const struct base_slice token = sql_next_token(text);
    if (sql_token_is(token, "("))
        (void)sql_skip_parenthesized(text);
    return is_among(token, " ) ; select ") ? (struct base_slice){0} : token;
}

/* Consumes a query up to the first of `words` outside its parentheses. Returns false if it has
 * none. */
static bool skip_to(struct base_slice *text, const char *words)
{
    for (struct base_slice token; (token = next_in_query(text)).len;)
        if (is_among(token, words))
            return true;
    return false;
}

/* Returns true if the rest of a window's definition has a RANGE with a numeric offset. */
static bool has_range_offset(struct base_slice text)
{
    if (!skip_to(&text, " range "))
        return false;

    for (struct base_slice token, last = {0}; (token = next_in_query(&text)).len; last = token)
        if (is_among(token, " preceding following ") && !sql_token_is(last, "unbounded"))
            return true;
    return false;
}

/* Returns true if the condition that begins at the current token has an OR outside parentheses, or
 * is in parentheses that are the left operand of an operator. */
static bool hides_terms(const struct reader *r)
{
    struct base_slice token, text = get_unread(r);
    while ((token = next_in_query(&text)).len && !is_among(token, " or on where group order "))
        ;
    return token.len ? sql_token_is(token, "or")
                     : is_among(sql_next_token(&text), " = < > ! is in not between + - * & | ");
}

/* Names. */

/* Returns the table's column at this position as an operand. */
static struct operand get_column(const struct reader *r, int i)
{
    const struct vtabi_table *t = r->table;
    struct operand out = {.column = &t->declared[i]};
    if (t->binding->columns[t->first_user_column + i])
        out.type = vtabi_get_sql_type(t->binding, t->binding->columns[t->first_user_column + i]);

    if (out.type && out.column->format != SQL_FORMAT_NUMBER &&
        (sql_has_collation(out.type) || out.type->kind == MODEL_TYPE_BOOLEAN ||
         out.type->kind == MODEL_TYPE_BLOB))
        return out;
    if (out.type && model_type_is_number(out.type))
        return (struct operand){.is_numeric = true, .constant.kind = MODEL_SQL_REAL};
    return (struct operand){0};
}

/* Each find function returns true and sets *out if it finds the name, which has no quotes. */
static bool find_column(const struct reader *r, struct base_slice name, struct operand *out)
{
    for (int i = 0; i < r->table->column_count; i++)
        if (base_slice_equal_nocase(name, sql_get_column_name(&r->table->declared[i]))) {
            *out = get_column(r, i);
            return true;
        }
    return false;
}

/* Returns the scope of the SELECT, UPDATE or DELETE that begins the text. */
static struct scope enter_query(const struct scope *outer, struct base_slice text)
{
    struct scope scope = {text, .with = outer->with, .outer = outer, .is_hidden = true};
    struct base_slice token = sql_next_token(&text);
    while (token.len && !is_among(token, " from update "))
        token = next_in_query(&text);
    scope.sources = token.len ? text : token;
    return scope;
}

/* Finds the item of a SELECT or a row value that has this name, or this position counted from 1.
 * The position is 0 if there is a name. */
static bool find_item(struct reader *r, const struct scope *outer, struct base_slice list,
                      struct base_slice name, int position, struct operand *out)
{
    const struct scope scope =
        sql_token_is(peek(list), "select") ? enter_query(outer, list) : *outer;
    const struct base_slice saved_token = r->token, saved_rest = r->rest;
    bool is_found = false, has_more = ++r->depth < DEPTH_MAX && r->reread_count < REREADS_MAX;
    r->reread_count += has_more;
    while (is_among(peek(list), " select distinct all "))
        sql_next_token(&list);

    while (has_more && !is_found) {
        struct base_slice item = list, token, last = {0};
        while ((token = next_in_query(&list)).len && !is_among(token, " , from where union "))
            last = token;
        has_more = sql_token_is(token, ",");

        if (sql_token_is(last, "*")) {
            const struct base_slice qualifier = sql_is_name(peek(item)) ? peek(item) : NO_NAME;
            is_found =
                name.len && find_in_sources(r, scope, sql_strip_quotes(qualifier), name, out);
            position = 0; /* the later positions are unknown */
        } else if ((is_found = name.len ? sql_may_be_name(last, name) : --position == 0)) {
            r->rest = item;
            take(r);
            *out = read_operand(r, scope);

            /* Only an alias may follow the operand. */
            accept_any(r, " as ");
            if (r->token.data < last.data || is_among(r->token, " isnull notnull "))
                *out = (struct operand){0};
        }
    }

    r->depth--;
    r->token = saved_token;
    r->rest = saved_rest;
    return is_found;
}

/* Finds a column of the table that the token `source` names. `schema` has no quotes. */
static bool find_in_table(struct reader *r, struct base_slice schema, struct base_slice source,
                          struct base_slice name, struct operand *out)
{
    if (sql_may_be_name(source, base_slice_str(r->table->name)) &&
        (!schema.len || base_slice_equal_nocase(schema, base_slice_str(r->table->schema)))) {
        r->has_passed_table = true;
        return find_column(r, name, out);
    }

    struct vtabi_partner partner = {schema, sql_strip_quotes(source), .column = name};
    const enum vtabi_presence presence = vtabi_find_partner(r->table->host, &partner);
    r->has_passed_unknown |= presence == VTABI_PRESENCE_UNKNOWN;
    r->needs_views |= presence == VTABI_PRESENCE_UNKNOWN && sql_is_name(source);
    if (presence == VTABI_PRESENT)
        *out = (struct operand){.partner = partner};
    return presence == VTABI_PRESENT;
}

/* Does the same for a table, a view or a common table expression. */
static bool find_in_named(struct reader *r, struct base_slice with, struct base_slice schema,
                          struct base_slice source, struct base_slice name, struct operand *out)
{
    struct base_slice text = with, token, last = {0};
    while ((token = next_in_query(&text)).len &&
           !(sql_may_be_name(token, sql_strip_quotes(source)) && is_among(peek(text), " as ( ")))
        ;
    if (!token.len && find_in_table(r, schema, source, name, out))
        return true;
    r->has_passed_unknown |= token.len > 0;
    if (!token.len && (sql_may_be_name(source, base_slice_str(r->table->name)) ||
                       (schema.len && !sql_may_be_name(schema, base_slice_str(r->table->schema)))))
        return false;
    if (!token.len)
        text = vtabi_get_view_text(&r->texts, source);

    /* Only the earlier common table expressions are followed, so that a recursive one ends. */
    with.len = token.len ? (size_t)(token.data - with.data) : 0;
    while (text.len && !sql_token_is(last, "(") && !is_among(peek(text), " select with "))
        last = sql_next_token(&text);
    return sql_token_is(peek(text), "select") &&
           (out->is_indirect = find_item(r, &(struct scope){.with = with}, text, name, 0, out));
}

/* Finds a column of a query's sources. If one matches the qualifier, the column counts as found. */
static bool find_in_sources(struct reader *r, struct scope scope, struct base_slice qualifier,
                            struct base_slice name, struct operand *out)
{
    struct base_slice text = scope.sources, token, last = BASE_SLICE_LIT("from");
    for (bool is_outer = false;
         (token = next_in_query(&text)).len && !is_among(token, " where group order ");
         last = token) {
        is_outer |= is_among(token, " left full ");
        if (!is_among(last, " from join , replace ignore abort fail rollback "))
            continue;

        struct base_slice with = scope.with, schema = {0};
        if (sql_token_is(peek(text), ".") && sql_next_token(&text).len) {
            schema = sql_strip_quotes(token);
            token = sql_next_token(&text);
            with.len = 0;
        }
        struct base_slice inside = base_slice(token.data, (size_t)(text.data - token.data));
        while (is_among(peek(text), " ( as "))
            next_in_query(&text);
        const bool has_alias =
            sql_is_name(peek(text)) &&
            !sqlite3_keyword_check((const char *)peek(text).data, (int)peek(text).len);
        if (qualifier.len && !sql_may_be_name(peek(text), qualifier) &&
            (has_alias || !sql_may_be_name(token, qualifier)))
            continue;

        bool is_found = find_in_named(r, with, schema, token, name, out);
        if (sql_token_is(sql_next_token(&inside), "(") && sql_token_is(peek(inside), "select"))
            out->is_indirect = is_found =
                find_item(r, &(struct scope){.with = with}, inside, name, 0, out);
        out->is_outer |= is_outer;
        if (is_found || qualifier.len)
            return true;
    }
    return false;
}

/* Refuses a name that no source of its query shows, if SQLite takes it for a hidden column of the
 * table although an outer query has a column of that name. Returns true if it is a hidden one. */
static bool check_hidden_name(struct reader *r, const struct scope *outer, struct base_slice name)
{
    const bool is_hidden = vtabi_find_column(r->table, name) >= 0;
    for (; is_hidden && r->uses_hidden && outer; outer = outer->outer)
        if (!outer->is_source && find_in_sources(r, *outer, NO_NAME, name, &(struct operand){0}))
            r->rc = base_err_set(r->err, BASE_E_INVALID,
                                 "%s: the hidden column %.*s hides a column of an outer query: "
                                 "qualify the name with the table that you mean",
                                 r->table->name, BASE_SLICE_ARG(name));
    return is_hidden;
}

/* Returns what a name in an expression stands for. */
static struct operand resolve(struct reader *r, struct scope scope, struct base_slice qualifier,
                              struct base_slice name)
{
    struct operand out = {0};
    r->has_passed_table = r->has_passed_unknown = false;
    if (!scope.outer || find_in_sources(r, scope, qualifier, name, &out) ||
        (scope.sees_aliases && !qualifier.len &&
         find_item(r, scope.outer, scope.query, name, 0, &out)))
        return out;

    /* A name without a qualifier may belong to a source whose columns are unknown. */
    const bool may_be_own = r->has_passed_unknown;
    if (!qualifier.len && r->has_passed_table && check_hidden_name(r, scope.outer, name))
        return out;
    if (qualifier.len || !(may_be_own || scope.outer->is_source))
        out = resolve(r, *scope.outer, qualifier, name);
    out.is_outer = true;
    return out;
}

/* Checks. */

static void refuse(struct reader *r, const struct sql_declared_column *column, const char *remedy)
{
    if (!r->table->binding->is_strict)
        return;
    r->rc = base_err_set(r->err, BASE_E_INVALID,
                         "%s.%.*s: SQLite may compare without the column's type here: %s",
                         r->table->name, BASE_SLICE_ARG(column->name), remedy);
}

/* Refuses to order by an operand whose text does not sort as its type does. */
static void check_order(struct reader *r, struct operand a)
{
    const enum model_type_kind kind =
        a.column && a.is_untyped && !a.is_formatted ? a.type->kind : MODEL_TYPE_TEXT;
    if (kind == MODEL_TYPE_DECIMAL || kind == MODEL_TYPE_VARINT)
        refuse(r, a.column,
               "write CAST(column AS REAL); to keep all digits, write CAST(expression AS TEXT) "
               "COLLATE ringlet_decimal and quote the numbers, as in '5'");
    if (kind == MODEL_TYPE_TIMEUUID || kind == MODEL_TYPE_INET)
        refuse(r, a.column, "add COLLATE ringlet_timeuuid or ringlet_inet to the expression");
}

/* Checks the comparison of `a`, if that is a column, with `b`. */
static void check_side(struct reader *r, struct operand a, struct operand b, bool is_range,
                       bool is_hidden)
{
    const struct model_sql_value *given = &b.constant;
    const struct model_type *type = a.type;
    if (!r->table->binding->is_strict)
        return;

    is_hidden |= a.is_untyped || a.lacks_affinity || a.is_outer;
    a.is_untyped |= a.lacks_affinity && given->kind == MODEL_SQL_REAL;
    r->needs_values |=
        a.column && (a.is_parameter || b.is_parameter) && (is_hidden || a.is_indirect);
    if (!a.column || a.is_parameter || (a.is_formatted && given->kind != MODEL_SQL_REAL))
        return;

    /* A numeric affinity converts the text of a number, and coalesce(at, 0) = 0 tests for NULL. */
    const bool is_null_test = a.digits.len && base_slice_equal(a.digits, b.digits) &&
                              (!is_range || sql_token_is(a.digits, "0"));
    if (model_type_is_number(type) ? b.is_numeric : is_null_test)
        return;

    /* Even equal decimals can differ as text. */
    is_range |= type->kind == MODEL_TYPE_DECIMAL;
    if ((is_range && (b.is_untyped || given->kind)) || given->kind == MODEL_SQL_REAL)
        check_order(r, a);
    if (!given->kind ||
        (given->kind == MODEL_SQL_TEXT && !given->bytes.len)) /* '' stands for NULL */
        return;

    /* Convert the constant as the cursor would, and then back to what the column would return. */
    const bool is_datetime = !a.is_untyped && a.column->format == SQL_FORMAT_DATETIME;
    const bool is_time = type->kind == MODEL_TYPE_TIMESTAMP || type->kind == MODEL_TYPE_DATE ||
                         type->kind == MODEL_TYPE_TIME || type->kind == MODEL_TYPE_TIMEUUID;
    uint8_t space[2][256];
    struct base_buf value = base_buf_fixed(space[0], sizeof space[0]),
                    scratch = base_buf_fixed(space[1], sizeof space[1]);
    struct model_sql_value shown;
    enum model_operand position;
    const int rc = vtabi_locate_operand(type, is_datetime, model_sql_check_strictly, given,
                                        is_range && is_time ? VTABI_CUT_BEFORE : VTABI_EQUALITY,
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

/* Checks the comparison of a column of the table with one of another table, in this order. */
static void check_partner(struct reader *r, struct operand left, struct operand right,
                          bool is_hidden)
{
    const struct operand own = left.column ? left : right, other = left.column ? right : left;
    struct vtabi_partner partner = other.partner;
    if (!own.column || own.is_formatted || !sql_has_collation(own.type) || !partner.is_untyped ||
        r->rc != BASE_OK)
        return;

    /* The left operand decides the collation, unless it has none or an operand names one. */
    const bool has_own_collation = !own.is_untyped && (left.column || left.is_selected);
    if (has_own_collation || own.is_collated || other.is_collated)
        partner.collation = VTABI_PARTNER_TYPED;

    /* The cursor compares by type, if it receives the term. */
    const bool is_offered = !is_hidden && !own.is_untyped && !own.is_outer && !own.lacks_affinity;
    if (is_offered && (r->plan->binary_arguments || partner.collation == VTABI_PARTNER_TYPED))
        return;
    if (partner.is_partitioned && r->plan->binary_arguments) /* as from the ON of an outer join */
        return;

    partner.may_be_prefix = other.may_be_prefix;
    r->needs_rows = true;
    if (r->has_valid_partners)
        return;

    const bool reads_all = r->plan->is_full_scan || vtabi_may_discard_unmatched(r->statement);
    const int rc = vtabi_check_partner(r->table->host->db, &partner, own.type, own.column->format,
                                       reads_all ? -1 : SAMPLED_ROWS, r->err);
    if (rc != BASE_OK)
        r->rc =
            base_err_wrap(r->err, rc, "%s.%.*s", r->table->name, BASE_SLICE_ARG(own.column->name));
}

/* Checks the columns that a NATURAL join may compare, or those in the list of USING. The first
 * source that has such a column supplies the left operand. */
static void check_common_columns(struct reader *r, struct scope scope, struct base_slice list)
{
    for (int i = 0; i < r->table->column_count; i++) {
        const struct base_slice name = sql_get_column_name(&r->table->declared[i]);
        struct base_slice text = list, token;
        struct operand left = {0};
        while ((token = next_in_query(&text)).len && !sql_may_be_name(token, name))
            ;
        if ((token.len || !list.len) &&
            vtabi_is_column_used(r->plan->columns_used, r->table->first_user_column + i) &&
            find_in_sources(r, scope, NO_NAME, name, &left))
            check_partner(r, left, get_column(r, i), false);
    }
}

/* Checks the columns of the two queries around EXCEPT or INTERSECT. `next` is the second. */
static void check_compound(struct reader *r, struct scope scope, struct base_slice next)
{
    struct operand x, y;
    for (int i = 1; scope.outer && find_item(r, scope.outer, scope.query, NO_NAME, i, &x) &&
                    find_item(r, scope.outer, next, NO_NAME, i, &y);
         i++)
        check_partner(r, x, y, true);
}

/* Checks a comparison of two values or of two row values. */
static void check(struct reader *r, struct scope scope, struct operand a, struct operand b,
                  bool is_range)
{
    check_side(r, a, b, is_range, scope.is_hidden);
    check_side(r, b, a, is_range, scope.is_hidden);
    check_partner(r, a, b, scope.is_hidden);

    /* A subquery gives an expression the collation BINARY, which prevails on the left. */
    if (is_range && a.is_indirect && b.column && !b.is_collated)
        check_order(r, a);

    struct operand x, y;
    scope.is_hidden |= is_range;
    for (int i = 1; a.row.len && b.row.len && find_item(r, &scope, a.row, NO_NAME, i, &x) &&
                    find_item(r, &scope, b.row, NO_NAME, i, &y);
         i++) {
        x.is_indirect = y.is_indirect = true;
        scope.is_hidden |= y.column && sql_token_is(peek(b.row), "select");
        check(r, scope, x, y, is_range);
    }
}

/* Expressions. */

/* Returns the number of significant digits in a numeric literal. */
static size_t count_digits(struct base_slice number)
{
    size_t count = 0;
    for (size_t i = 0; i < number.len && !base_is_letter(number.data[i]); i++)
        count += number.data[i] > (count ? '.' : '0');
    return count;
}

/* Returns the value of an integer of up to four digits, and 0 for a name. */
static int get_position(struct base_slice token)
{
    int n = 0;
    for (size_t i = 0; i < token.len && i < 4 && isdigit(token.data[i]); i++)
        n = n * 10 + token.data[i] - '0';
    return n;
}

/* Reads a constant, a parameter, a column, a call, a CASE or parentheses, or else skips a token. */
static struct operand read_primary(struct reader *r, struct scope scope)
{
    struct base_slice token = {0}, alias = {0};
    const struct operand number = {.constant = {.kind = MODEL_SQL_REAL}};
    struct operand out = {0};
    if (!r->token.len || sql_token_is(r->token, ")"))
        return out;

    token = take(r);
    if (is_among(token, " ( case ")) {
        out = read_group(r, scope, token);
    } else if (is_among(token, " ? : @ $ ")) {
        out.is_parameter = true;
        if (r->token.len && r->token.data == token.data + 1 && sql_is_word_byte(r->token.data[0])) {
            /* Only the expansion separates the keyword in ?OR or ?1OR. */
            r->needs_values |= token.data[0] == '?' && !isdigit(r->token.data[r->token.len - 1]);
            take(r);
        }
    } else if (isdigit(token.data[0])) {
        const bool has_fraction = accept_any(r, " . ") && r->token.len && isdigit(r->token.data[0]);
        if (has_fraction)
            token.len += 1 + take(r).len;
        out = number;
        out.digits = token;
        out.is_rounded = count_digits(token) > (has_fraction ? DBL_DIG : INTEGER_DIGITS_MAX);
    } else if (token.data[0] == '\'') {
        out.constant =
            (struct model_sql_value){.kind = MODEL_SQL_TEXT, .bytes = sql_strip_quotes(token)};
    } else if (sql_token_is(token, "x") && r->token.len && r->token.data[0] == '\'') {
        /* Only the length of a blob matters, so a time UUID stands for every one of 16 bytes. */
        const struct base_slice hex = sql_strip_quotes(take(r));
        out.constant.kind = MODEL_SQL_BLOB;
        out.constant.bytes = hex.len == 32 ? BASE_SLICE_LIT("......\x10.........")
                                           : base_slice(hex.data, hex.len / 2);
    } else if (sql_is_name(token) && accept_any(r, " ( ")) {
        token = sql_strip_quotes(token);
        const bool is_number = is_among(token, NUMERIC_FUNCTIONS) ||
                               (sql_token_is(token, "strftime") &&
                                (base_slice_equal(r->token, BASE_SLICE_LIT("'%s'")) ||
                                 base_slice_equal(r->token, BASE_SLICE_LIT("'%J'"))));
        out = read_group(r, scope, token);
        if (is_number)
            out = number;
        while (accept_any(r, " filter over "))
            (void)read_primary(r, scope);
    } else if (sql_is_name(token)) {
        for (; accept_any(r, " . "); token = take(r))
            alias = sql_strip_quotes(token);
        if (r->depth == 1 && !scope.is_right_operand && is_among(r->token, " , as from "))
            return out; /* it is only a result, and need not be looked up */

        out = resolve(r, scope, alias, sql_strip_quotes(token));
    }
    return out;
}

/* Reads the operand of a comparison. */
static struct operand read_operand(struct reader *r, struct scope scope)
{
    const bool has_minus = accept_any(r, " - "), has_plus = accept_any(r, " + ");
    struct operand out = read_primary(r, scope);
    out.lacks_affinity |= has_plus;
    if (has_minus && out.column)
        out = (struct operand){.constant.kind = MODEL_SQL_REAL};

    /* Arithmetic yields a number, but || and -> do not. */
    scope.is_hidden = true;
    while (accept_any(r, " + - * / % & | ")) {
        out = (struct operand){.constant.kind = MODEL_SQL_REAL};
        while (accept_any(r, " | > "))
            out.constant.kind = MODEL_SQL_NULL;
        accept_any(r, " - + ");
        (void)read_primary(r, scope);
    }

    /* COLLATE decides how texts compare, but does not make text of a number. */
    if (accept_any(r, " collate ") && take(r).len) {
        out.lacks_affinity |= out.is_untyped;
        out.is_untyped = false;
        out.is_indirect = out.is_collated = true;
        if (out.constant.kind == MODEL_SQL_TEXT)
            out.constant.kind = MODEL_SQL_NULL;
    }
    return out;
}

/* Checks a partner on the left of IN against the query that follows, or against the table, view or
 * common table expression that it names. */
static void check_membership(struct reader *r, struct scope scope, struct operand left)
{
    struct operand result = {0};
    struct base_slice text = r->rest, last = {0}, token;
    struct vtabi_partner named = {.table = sql_strip_quotes(r->token),
                                  .column = BASE_SLICE_LIT("")};
    const bool is_query = sql_token_is(r->token, "(");
    if (!left.partner.is_untyped)
        return;

    if (is_query && sql_token_is(peek(text), "select") &&
        find_item(r, &scope, text, NO_NAME, 1, &result)) {
        result.is_untyped = true;
        check_partner(r, left, result, true);
        return;
    }

    /* The result is not spelled out, so it may be any column that the plan uses. */
    while (is_query && (token = sql_next_token(&text)).len && !sql_token_is(token, "from"))
        last = token;
    const bool may_be_own =
        is_query ? sql_token_is(last, "*")
                 : sql_may_be_name(r->token, base_slice_str(r->table->name)) ||
                       vtabi_find_partner(r->table->host, &named) == VTABI_PRESENCE_UNKNOWN;
    for (int i = 0; may_be_own && i < r->table->column_count; i++) {
        result = get_column(r, i);
        result.is_untyped = true;
        if (vtabi_is_column_used(r->plan->columns_used, r->table->first_user_column + i))
            check_partner(r, left, result, true);
    }
}

/* Reads and checks the rest of a comparison, if `left` begins one. */
static void read_comparison(struct reader *r, struct scope scope, struct operand left)
{
    scope.is_hidden |= accept_any(r, " not ");
    scope.is_right_operand = true;
    const struct base_slice op = r->token;
    if (!accept_any(r, " < > = ! is between in "))
        return;

    const bool is_list =
        sql_token_is(op, "in") && !is_among(peek(r->rest), " select with ") && accept_any(r, " ( ");
    const bool is_range = is_among(op, " < > between ") && !accept_any(r, " > ");
    /* A prefix sorts just before the whole text, so lo <= t and t < hi are right with one. */
    const bool is_order = is_range && !sql_token_is(op, "between");
    left.may_be_prefix = is_order && sql_token_is(op, "<") == sql_token_is(r->token, "=");
    while (accept_any(r, " = not distinct from values "))
        ;
    if (sql_token_is(op, "in") && !is_list)
        check_membership(r, scope, left);

    do {
        /* The items of a list have neither an affinity nor a collation. */
        struct operand right = read_operand(r, scope);
        right.is_untyped |= is_list && right.column && !left.column;
        right.may_be_prefix = is_order && !left.may_be_prefix;
        check(r, scope, left, right, is_range);
    } while (is_list && accept_any(r, " , "));

    if (is_list)
        (void)read_group(r, scope, op);
    if (sql_token_is(op, "between") && accept_any(r, " and "))
        check(r, scope, left, read_operand(r, scope), true);

    /* In at > ? IS TRUE, the comparison turns out to be an operand. */
    r->needs_values |= left.column && is_among(r->token, " = < > ! is in not ");
}

/* Returns true if the group that `opener` has begun may yield the operand that follows `last`. */
static bool is_result(struct base_slice opener, struct base_slice last)
{
    if (is_among(opener, " coalesce ifnull nullif min max "))
        return true;
    if (is_among(opener, " ( case "))
        return is_among(last, " ( select then else ");
    if (is_among(opener, " iif time_bucket "))
        return sql_token_is(last, ",");
    return is_among(last, " likely unlikely likelihood date time datetime values lag lead "
                          "first_value last_value nth_value ");
}

/* Adds one of the values that a call, a CASE or a subquery may yield to *result. */
static void add_result(struct base_slice opener, struct operand item, bool is_first,
                       struct operand *result)
{
    const bool is_parameter = result->is_parameter || item.is_parameter;
    if (is_first || item.column)
        *result = item;
    else if (result->column)
        result->digits = item.digits;
    else if (item.constant.kind != result->constant.kind && !is_among(opener, " coalesce ifnull "))
        result->constant.kind = MODEL_SQL_NULL;

    result->is_parameter = is_parameter;
    result->is_untyped = result->column != NULL;
    result->is_numeric &= sql_token_is(opener, "(");
    result->is_selected = true;
    result->is_formatted |= is_among(opener, " date time datetime time_bucket ");
    if (is_among(opener, " nullif date time datetime time_bucket ") && !result->column)
        *result = (struct operand){0};
}

/* Reads the type of a CAST, and returns its result. */
static struct operand read_cast_type(struct reader *r)
{
    for (struct base_slice type; sql_is_name(r->token) && (type = take(r)).len;)
        for (size_t i = 0; i + 4 <= type.len; i++)
            if (is_among(base_slice(type.data + i, 4), " char clob text blob "))
                return (struct operand){0};
    return (struct operand){.is_numeric = true, .constant.kind = MODEL_SQL_REAL};
}

/* Reads to the end of the parentheses, the call or the CASE that `opener` has begun, and checks the
 * comparisons. Returns the operand that may be its result. */
static struct operand read_group(struct reader *r, struct scope scope, struct base_slice opener)
{
    const bool is_case = sql_token_is(opener, "case");
    struct base_slice clause = opener, last = opener; /* `last` is empty after an operand */
    const struct base_slice text = get_unread(r);
    scope.is_source |= sql_token_is(opener, "join");
    struct scope outer = scope;
    struct operand result = {0}, previous = {0};
    int result_count = 0;
    bool is_row = false;
    if (++r->depth > DEPTH_MAX)
        r->token.len = r->rest.len = 0;
    scope.is_hidden =
        scope.is_hidden || !sql_token_is(opener, "(") || scope.is_right_operand || hides_terms(r);
    scope.is_right_operand = false;

    while (r->rc == BASE_OK && r->token.len && !accept_any(r, is_case ? " end ) " : " ) ")) {
        if (sql_token_is(r->token, "with"))
            scope.with = outer.with = r->rest;
        if (is_among(r->token, " select update delete "))
            scope = enter_query(&outer, get_unread(r));
        if (sql_token_is(r->token, "except") || sql_token_is(r->token, "intersect"))
            check_compound(r, scope, r->rest);
        if (sql_token_is(r->token, "natural"))
            check_common_columns(r, scope, NO_NAME);
        if (sql_token_is(r->token, "using")) {
            struct base_slice list = r->rest;
            (void)sql_next_token(&list);
            check_common_columns(r, scope, list);
        }
        if (sql_token_is(opener, "cast") && accept_any(r, " as ")) {
            result = read_cast_type(r);
            continue;
        }
        if (is_among(r->token, " select from set where on group having order limit ")) {
            /* SQLite keeps the WHERE of a FILTER to itself, and some terms of an outer join. */
            struct base_slice sources = scope.sources;
            clause = last = take(r);
            scope.is_hidden = !is_among(clause, " where on ") || scope.outer != &outer ||
                              hides_terms(r) ||
                              skip_to(&sources, sql_token_is(clause, "on") ? " left right full "
                                                                           : " right full ");
            scope.sees_aliases = scope.outer == &outer && is_among(clause, " having order ");
            continue;
        }
        if (is_among(r->token, " , * and or not by distinct when then else ")) {
            last = take(r);
            is_row |= sql_token_is(last, ",") && is_among(clause, " ( select ");
            continue;
        }

        const struct base_slice first = r->token, rest = r->rest;
        struct scope inner = scope;
        inner.is_hidden |= sql_token_is(last, "not");
        inner.is_source |=
            sql_token_is(clause, "from") || (sql_token_is(clause, "on") && sql_token_is(last, ","));
        struct operand item = read_operand(r, inner);
        const bool is_whole = last.len && !is_among(last, " and or not ") &&
                              (!r->token.len || is_among(r->token, ITEM_ENDS));
        if (sql_token_is(last, "when") && sql_token_is(r->token, "then"))
            check(r, scope, previous, item, false);
        if (is_whole && sql_token_is(last, "case"))
            previous = item;
        if (!(sql_token_is(clause, "set") && is_among(last, " set , "))) /* an assignment */
            read_comparison(r, inner, item);

        /* In ORDER BY, a single token is above all the name or the position of a result. */
        if (scope.sees_aliases && sql_token_is(clause, "order") && peek(rest).data == r->token.data)
            find_item(r, &outer, scope.query,
                      sql_is_name(first) ? sql_strip_quotes(first) : NO_NAME, get_position(first),
                      &item);
        if (item.column && item.type->kind != MODEL_TYPE_BOOLEAN && sql_token_is(last, "by") &&
            sql_token_is(clause, "order") && has_range_offset(get_unread(r)))
            refuse(r, item.column, "a RANGE needs a number; write CAST(… AS REAL) or unixepoch(…)");
        if (is_whole && is_among(clause, " order min max "))
            check_order(r, item);
        if (is_whole && is_among(opener, " min max nullif ")) { /* these compare their arguments */
            item.lacks_affinity = true;
            check(r, scope, previous, item, false);
            previous = item;
        }

        /* Only plain parentheses keep a column's type. */
        if (is_whole && sql_token_is(last, "("))
            result = item;
        else if (last.len && is_result(opener, last) && !sql_token_is(first, "null"))
            add_result(opener, is_whole ? item : (struct operand){0}, !result_count++, &result);
        last.len = 0;
    }

    r->depth--;
    return is_row ? (struct operand){.row = text} : result;
}

/* Statements. */

/* Returns the length of the value that sqlite3_expanded_sql() has printed at the start of `text`.
 * A keyword may follow it without a space. */
static size_t measure_value(struct base_slice text)
{
    const char *p = (const char *)text.data;
    const size_t len = strspn(p, "-.0123456789");
    if (*p == 'x' || *p == '\'')
        return (*p == 'x') + peek(base_slice(p + (*p == 'x'), text.len - (*p == 'x'))).len;
    if (*p == 'z') /* zeroblob(n) */
        return strcspn(p, ")") + 1;
    if (p[len] == 'e' && (p[len + 1] == '+' || p[len + 1] == '-'))
        return len + 2 + strspn(p + len + 2, "0123456789");
    return len && isdigit(text.data[len - 1]) ? len : len + strlen(*p == 'N' ? "NULL" : "Inf");
}

/* Returns the statement's text with each parameter replaced by its value, or NULL on failure. The
 * caller frees it. SQLite's expansion is not valid SQL, because it turns n-? into n--1. It differs
 * from the text only at parameters, so this function compares the two to delimit each value. */
static char *expand(sqlite3_stmt *statement)
{
    char *expanded = sqlite3_expanded_sql(statement);
    const char *p = sqlite3_sql(statement), *q = expanded ? expanded : "", *end = q + strlen(q);
    sqlite3_str *out = sqlite3_str_new(NULL);
    for (;;) {
        const char *start = p;
        for (; *p && *p == *q; p++)
            q++;
        sqlite3_str_append(out, start, (int)(p - start));
        const size_t len = measure_value(base_slice(q, (size_t)(end - q)));
        if (!*p || !strchr("?:@$", *p) || len > (size_t)(end - q))
            break;

        sqlite3_str_appendf(out, " %.*s ", (int)len, q[len - 1] == 'f' ? "9e9" : q); /* Inf */
        q += len;
        for (start = p++; *start == '?' ? isdigit((uint8_t)*p) : sql_is_word_byte((uint8_t)*p);)
            p++;
    }

    sqlite3_str_appendall(out, p);
    sqlite3_free(expanded);
    return sqlite3_str_finish(out);
}

/* Reads a text, and again with the values of its parameters if they matter. */
static void read_text(struct reader *r, struct base_slice text, sqlite3_stmt *statement)
{
    if (!r->needs_values || !statement) {
        r->rest = text;
        r->reread_count = 0;
        take(r);
        (void)read_group(r, (struct scope){.is_hidden = true}, BASE_SLICE_LIT(""));
    }

    char *expanded = r->needs_values && statement ? expand(statement) : NULL;
    if (expanded)
        read_text(r, base_slice_str(expanded), NULL);
    sqlite3_free(expanded);
}

/* Returns true if the plan uses the user's column at this position, and that has elements. */
static bool uses_collection(const struct reader *r, int i)
{
    const int declared = r->table->first_user_column + i;
    const struct model_column *column = r->table->binding->columns[declared];
    return vtabi_is_column_used(r->plan->columns_used, declared) && column &&
           !model_type_is_scalar(column->type);
}

static void check_text(void *reader, struct base_slice text, sqlite3_stmt *statement)
{
    struct reader *r = reader;
    const struct vtabi_table *t = r->table;
    r->has_read = true;
    r->statement = statement ? text : NO_NAME;

    const bool has_bracket = memchr(text.data, '[', text.len) != NULL;
    for (int i = 0; has_bracket && i < t->column_count; i++)
        if (uses_collection(r, i) &&
            vtabi_has_subscript(text, sql_get_column_name(&t->declared[i])))
            r->rc =
                base_err_set(r->err, BASE_E_INVALID,
                             "%s: SQLite reads a subscript as an alias: select an element "
                             "with ->>, as in m ->> 'key' or l ->> 0, or put AS before an alias",
                             t->name);

    if ((r->uses_typed && t->binding->is_strict) ||
        ((r->uses_typed || r->uses_hidden) && vtabi_may_have_several_sources(text)))
        read_text(r, text, statement);
}

int vtabi_check_comparisons(const struct vtabi_table *table, const struct vtabi_plan *plan,
                            struct base_err *err)
{
    const struct vtabi_plan_history *known = vtabi_plan_get_history(table->host, plan);
    const bool has_valid_partners =
        known->rows_version && known->rows_version == vtabi_get_rows_version(table->host->db);
    if (known->comparisons == VTABI_TEXT_SAFE ||
        (known->comparisons == VTABI_TEXT_NEEDS_ROWS && has_valid_partners))
        return BASE_OK;

    struct reader r = {
        table,
        plan,
        .texts = {table->name, .includes_waiting = true, .visit = check_text, .ctx = &r},
        .needs_values = known->comparisons == VTABI_TEXT_NEEDS_VALUES,
        .has_valid_partners = has_valid_partners,
        .err = err};
    bool is_affected = false;
    for (int i = 0, bit = table->first_user_column; i < table->column_count; i++, bit++) {
        if (!vtabi_is_column_used(plan->columns_used, bit))
            continue;
        r.uses_typed = r.uses_typed || get_column(&r, i).column;
        is_affected |= r.uses_typed || uses_collection(&r, i);
    }
    for (int kind = 0; kind < VTABI_HIDDEN_KINDS; kind++)
        r.uses_hidden |= table->hidden[kind][1] >= 0 &&
                         vtabi_is_column_used(plan->columns_used, table->hidden[kind][1]);

    /* Listing the views and triggers costs a query, so they are read only if no statement names the
     * table itself, or one may also name a view. */
    for (int pass = 0; (is_affected || r.uses_hidden) && (!r.has_read || r.needs_views) && pass < 2;
         pass++) {
        r.texts.skips_stored = pass == 0;
        BASE_TRY(base_err_explain(err, vtabi_visit_texts(table->host->db, &r.texts),
                                  "read the statement"));
    }
    BASE_TRY(r.rc);

    struct vtabi_plan_history *history = vtabi_plan_get_history(table->host, plan);
    history->rows_version = r.needs_rows ? vtabi_get_rows_version(table->host->db) : 0;
    history->comparisons = r.needs_values ? VTABI_TEXT_NEEDS_VALUES
                           : r.needs_rows ? VTABI_TEXT_NEEDS_ROWS
                                          : VTABI_TEXT_SAFE;
    return BASE_OK;
}
