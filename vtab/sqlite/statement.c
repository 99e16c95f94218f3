/* Inspection of the running statements' SQL text (statement.h). SQLite has already parsed the text,
 * so it is known to be well formed. */
#include "vtab/sqlite/statement.h"

#include "vtab/sqlite/token.h"

SQLITE_EXTENSION_INIT3

/* Returns the next running statement after `statement`, or the first if that is NULL. Returns NULL
 * at the end. */
static sqlite3_stmt *next_running_statement(sqlite3 *db, sqlite3_stmt *statement)
{
    do
        statement = sqlite3_next_stmt(db, statement);
    while (statement && !sqlite3_stmt_busy(statement));
    return statement;
}

static struct base_slice text_of(sqlite3_stmt *statement)
{
    const char *sql = sqlite3_sql(statement);
    return base_slice_str(sql ? sql : "");
}

unsigned vtabi_running_statement_count(sqlite3 *db)
{
    unsigned count = 0;
    for (sqlite3_stmt *s = next_running_statement(db, NULL); s; s = next_running_statement(db, s))
        count++;
    return count;
}

bool vtabi_is_select_without_table(sqlite3 *db)
{
    sqlite3_stmt *statement = next_running_statement(db, NULL);
    if (!statement || next_running_statement(db, statement))
        return false;
    struct base_slice text = text_of(statement);
    struct base_slice token = vtabi_next_token(&text);
    if (!vtabi_token_is(token, "select"))
        return false;
    while (token.len && !vtabi_token_is(token, "from") && !vtabi_token_is(token, "in"))
        token = vtabi_next_token(&text);
    return token.len == 0;
}

bool vtabi_is_deleting(sqlite3 *db)
{
    for (sqlite3_stmt *s = next_running_statement(db, NULL); s; s = next_running_statement(db, s)) {
        struct base_slice text = text_of(s);
        if (vtabi_token_is(vtabi_next_token(&text), "delete"))
            return true;
    }
    return false;
}

/* Advances *text past the parenthesis that closes one already read. Returns true if the word
 * COLLATE occurs in between. */
static bool skip_parenthesized(struct base_slice *text)
{
    bool has_collate = false;
    for (int depth = 1; depth > 0 && text->len;) {
        const struct base_slice token = vtabi_next_token(text);
        depth += vtabi_token_is(token, "(") - vtabi_token_is(token, ")");
        has_collate |= vtabi_token_is(token, "collate");
    }
    return has_collate;
}

/* Single-row INSERT. */

/* Returns true if the token, without its quotes, equals `name`, ignoring case. */
static bool token_matches_name(struct base_slice token, const char *name)
{
    if (token.len >= 2 && !vtabi_is_word_byte(token.data[0]))
        token = base_slice(token.data + 1, token.len - 2);
    return vtabi_token_is(token, name);
}

/* Advances *text past "... INTO [schema.]name" and returns the name, or an empty token. */
static struct base_slice read_insert_target(struct base_slice *text)
{
    struct base_slice token;
    do
        token = vtabi_next_token(text);
    while (token.len && !vtabi_token_is(token, "into"));
    token = vtabi_next_token(text);
    struct base_slice rest = *text;
    if (vtabi_token_is(vtabi_next_token(&rest), ".")) {
        *text = rest;
        token = vtabi_next_token(text);
    }
    return token;
}

/* Returns true if the source of an INSERT is one VALUES tuple, or a SELECT that has no FROM clause
 * and is not a compound. */
static bool yields_single_row(struct base_slice text)
{
    bool in_values = false;
    while (text.len) {
        const struct base_slice token = vtabi_next_token(&text);
        if (vtabi_token_is(token, "("))
            (void)skip_parenthesized(&text);
        else if (vtabi_token_is(token, "returning"))
            break;
        else if (vtabi_token_is(token, "from") || vtabi_token_is(token, "union") ||
                 (in_values && vtabi_token_is(token, ",")))
            return false;
        in_values |= vtabi_token_is(token, "values");
    }
    return true;
}

bool vtabi_is_single_row_insert(sqlite3 *db, const char *table)
{
    sqlite3_stmt *writer = NULL;
    for (sqlite3_stmt *s = next_running_statement(db, NULL); s; s = next_running_statement(db, s)) {
        if (sqlite3_stmt_readonly(s))
            continue;
        if (writer)
            return false;
        writer = s;
    }
    if (!writer)
        return false;
    struct base_slice text = text_of(writer);
    return token_matches_name(read_insert_target(&text), table) && yields_single_row(text);
}

/* RETURNING. */

bool vtabi_is_insert_returning(sqlite3 *db, const char *table)
{
    /* token_matches_name() does not unescape doubled quotes, so such a name is assumed to
     * match */
    const bool has_quote = strpbrk(table, "\"'`") != NULL;
    for (sqlite3_stmt *s = next_running_statement(db, NULL); s; s = next_running_statement(db, s)) {
        /* A statement that has produced a row has finished writing. */
        if (sqlite3_stmt_readonly(s) || !sqlite3_column_count(s) || sqlite3_data_count(s))
            continue;
        struct base_slice text = text_of(s);
        if (!token_matches_name(read_insert_target(&text), table) && !has_quote)
            continue;
        /* A result column does not prove RETURNING, because PRAGMA count_changes adds one too. */
        while (text.len)
            if (vtabi_token_is(vtabi_next_token(&text), "returning"))
                return true;
    }
    return false;
}

/* Join conditions. */

/* Returns the name in a token, without quotes, or an empty slice if the token is not a name. */
static struct base_slice read_name(struct base_slice token)
{
    if (token.len > 2 && strchr("\"`[", token.data[0]))
        return base_slice(token.data + 1, token.len - 2);
    const bool is_word =
        token.len && vtabi_is_word_byte(token.data[0]) && !strchr("0123456789$", token.data[0]);
    return is_word ? token : (struct base_slice){0};
}

/* Returns the last part of the qualified name that follows "=" or "==", or an empty slice. */
static struct base_slice read_right_column(struct base_slice text)
{
    struct base_slice token = vtabi_next_token(&text);
    while (vtabi_token_is(token, "=") || vtabi_token_is(token, "("))
        token = vtabi_next_token(&text);
    while (vtabi_token_is(vtabi_next_token(&text), "."))
        token = vtabi_next_token(&text);
    return read_name(token);
}

static bool is_same_name(struct base_slice a, struct base_slice b)
{
    return a.len == b.len &&
           sqlite3_strnicmp((const char *)a.data, (const char *)b.data, (int)a.len) == 0;
}

/* Returns true if the text may equate `column` with another column. Any USING or NATURAL join
 * counts. */
static bool may_join_on(struct base_slice text, struct base_slice column)
{
    struct base_slice left = {0};
    for (bool is_parameter = false; text.len;) {
        const struct base_slice token = vtabi_next_token(&text);
        if (vtabi_token_is(token, "using") || vtabi_token_is(token, "natural"))
            return true;
        if (left.len && (vtabi_token_is(token, "=") || vtabi_token_is(token, "is"))) {
            const struct base_slice right = read_right_column(text);
            if (right.len && (is_same_name(left, column) || is_same_name(right, column)))
                return true;
        }
        left = is_parameter ? (struct base_slice){0} : read_name(token);
        is_parameter = vtabi_token_is(token, ":") || vtabi_token_is(token, "@");
    }
    return false;
}

bool vtabi_is_join_column(sqlite3 *db, struct base_slice column)
{
    for (sqlite3_stmt *s = next_running_statement(db, NULL); s; s = next_running_statement(db, s))
        if (may_join_on(text_of(s), column))
            return true;
    return false;
}

/* Hidden collations and row values. */

static bool starts_subquery(struct base_slice text)
{
    const struct base_slice token = vtabi_next_token(&text);
    return vtabi_token_is(token, "select") || vtabi_token_is(token, "with") ||
           vtabi_token_is(token, "values") || vtabi_token_is(token, "(");
}

/* Returns true if the list in `text`, which follows "(", has several elements. */
static bool is_row_value(struct base_slice text)
{
    while (text.len) {
        const struct base_slice token = vtabi_next_token(&text);
        if (vtabi_token_is(token, ","))
            return true;
        if (vtabi_token_is(token, ")"))
            break;
        if (vtabi_token_is(token, "("))
            (void)skip_parenthesized(&text);
    }
    return false;
}

/* Returns true if `text`, which follows the word IN, is a subquery whose result may have an
 * explicit collation. A COLLATE in the subquery's own WHERE or HAVING clause cannot give it one. */
static bool is_collated_subquery(struct base_slice text)
{
    if (!vtabi_token_is(vtabi_next_token(&text), "(") || !starts_subquery(text))
        return false;
    bool in_condition = false;
    while (text.len) {
        const struct base_slice token = vtabi_next_token(&text);
        if (vtabi_token_is(token, ")"))
            break;
        if (vtabi_token_is(token, "where") || vtabi_token_is(token, "having"))
            in_condition = true;
        else if (vtabi_token_is(token, "select") || vtabi_token_is(token, "values") ||
                 vtabi_token_is(token, "order"))
            in_condition = false;
        const bool has_collate = vtabi_token_is(token, "(") ? skip_parenthesized(&text)
                                                            : vtabi_token_is(token, "collate");
        if (has_collate && !in_condition)
            return true;
    }
    return false;
}

/* Returns true if `text`, which follows "(", starts the left operand of a row-value IN that has a
 * COLLATE clause on either side. */
static bool is_collated_row_value(struct base_slice text)
{
    if (!is_row_value(text))
        return false;
    const bool on_left = skip_parenthesized(&text);
    return vtabi_token_is(vtabi_next_token(&text), "in") && (on_left || is_collated_subquery(text));
}

/* Returns the VTABI_COLLATED_* bits for the uses of COLLATE in `sql`, which may be NULL. */
static unsigned find_collations(const char *sql)
{
    unsigned found = 0;
    if (!sql || !strcasestr(sql, "collate"))
        return 0;
    for (struct base_slice text = base_slice_str(sql); text.len;) {
        const struct base_slice token = vtabi_next_token(&text);
        if (vtabi_token_is(token, "in") && is_collated_subquery(text))
            found |= VTABI_COLLATED_SUBQUERY;
        if (vtabi_token_is(token, "(") && is_collated_row_value(text))
            found |= VTABI_COLLATED_ROW_VALUE;
        if (vtabi_token_is(token, "collate")) {
            struct base_slice rest = text;
            found |=
                token_matches_name(vtabi_next_token(&rest), "binary") ? VTABI_COLLATED_BINARY : 0;
        }
    }
    return found;
}

/* Returns true if a parenthesis after this token opens the arguments of a function. */
static bool is_function_name(struct base_slice token)
{
    return token.len && vtabi_is_word_byte(token.data[0]) &&
           !sqlite3_keyword_check((const char *)token.data, (int)token.len);
}

/* Returns true if `text`, which follows "(", starts the left operand of a row-value IN. */
static bool starts_row_value_in(struct base_slice text)
{
    if (!is_row_value(text))
        return false;
    (void)skip_parenthesized(&text);
    return vtabi_token_is(vtabi_next_token(&text), "in");
}

/* Returns 1 if `sql` contains (a, b) IN ..., and 0 otherwise. */
static unsigned find_row_value_in(const char *sql)
{
    struct base_slice previous = {0};
    for (struct base_slice text = base_slice_str(sql ? sql : ""); text.len;) {
        const struct base_slice token = vtabi_next_token(&text);
        if (vtabi_token_is(token, "(") && !is_function_name(previous) && starts_row_value_in(text))
            return 1;
        previous = token;
    }
    return 0;
}

/* Returns a bit mask of what it finds in the text of one statement, which may be NULL. */
typedef unsigned search_fn(const char *sql);

static unsigned search_views_and_triggers(sqlite3 *db, const char *schema, search_fn *search_text)
{
    sqlite3_stmt *query = NULL;
    unsigned found = 0;
    char *sql = sqlite3_mprintf(
        "SELECT sql FROM \"%w\".sqlite_master WHERE type = 'view' OR type = 'trigger'", schema);
    if (sql && sqlite3_prepare_v2(db, sql, -1, &query, NULL) == SQLITE_OK)
        while (sqlite3_step(query) == SQLITE_ROW)
            found |= search_text((const char *)sqlite3_column_text(query, 0));
    sqlite3_finalize(query);
    sqlite3_free(sql);
    return found;
}

/* Searches the views and triggers of `temp` and of the databases in use. A database file that the
 * running statements have not locked is not searched: reading it could wait for a lock or start a
 * snapshot. */
static unsigned search_schemas(sqlite3 *db, search_fn *search_text)
{
    sqlite3_stmt *list = NULL;
    unsigned found = 0;
    if (sqlite3_prepare_v2(db, "PRAGMA database_list", -1, &list, NULL) != SQLITE_OK)
        return 0;
    while (sqlite3_step(list) == SQLITE_ROW) {
        const char *schema = (const char *)sqlite3_column_text(list, 1);
        if (schema &&
            (strcmp(schema, "temp") == 0 || sqlite3_txn_state(db, schema) != SQLITE_TXN_NONE))
            found |= search_views_and_triggers(db, schema, search_text);
    }
    sqlite3_finalize(list);
    return found;
}

/* Combines the results of `search_text` for all running statements and, if `in_schema` is set, for
 * the views and triggers. */
static unsigned search_statements(sqlite3 *db, bool in_schema, search_fn *search_text)
{
    unsigned found = 0;
    for (sqlite3_stmt *s = next_running_statement(db, NULL); s; s = next_running_statement(db, s))
        found |= search_text(sqlite3_sql(s));
    return in_schema ? found | search_schemas(db, search_text) : found;
}

unsigned vtabi_find_hidden_collations(sqlite3 *db, bool in_schema)
{
    return search_statements(db, in_schema, find_collations);
}

bool vtabi_has_row_value_in(sqlite3 *db)
{
    return search_statements(db, true, find_row_value_in) != 0;
}
