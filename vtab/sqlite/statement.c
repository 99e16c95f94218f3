/* Inspection of the running statements' SQL text (statement.h). SQLite has already parsed the text,
 * so it is known to be well formed. */
#include "vtab/sqlite/statement.h"

#include "base/c_locale.h"
#include "base/checksum.h"
#include "model/sql/text/token.h"
#include "vtab/sqlite/value.h"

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

static const char *get_sql(sqlite3_stmt *statement)
{
    const char *sql = sqlite3_sql(statement);
    return sql ? sql : "";
}

static struct base_slice text_of(sqlite3_stmt *statement)
{
    return base_slice_str(get_sql(statement));
}

unsigned vtabi_running_statement_count(sqlite3 *db)
{
    unsigned count = 0;
    for (sqlite3_stmt *s = next_running_statement(db, NULL); s; s = next_running_statement(db, s))
        count++;
    return count;
}

/* A statement that has a current row is normally waiting for the application. */
static sqlite3_stmt *find_calling_statement(sqlite3 *db, const char *table)
{
    sqlite3_stmt *best = next_running_statement(db, NULL);
    int best_score = -1;
    if (!next_running_statement(db, best))
        return best;

    for (sqlite3_stmt *s = next_running_statement(db, NULL); s; s = next_running_statement(db, s)) {
        int score = sqlite3_data_count(s) ? 0 : 2;
        for (struct base_slice text = text_of(s); text.len;)
            score |= sql_may_be_name(sql_next_token(&text), base_slice_str(table));

        if (score > best_score) {
            best = s;
            best_score = score;
        }
    }
    return best;
}

struct base_slice vtabi_find_caller(sqlite3 *db, const char *table)
{
    return text_of(find_calling_statement(db, table));
}

bool vtabi_is_select_without_table(sqlite3 *db)
{
    sqlite3_stmt *first = next_running_statement(db, NULL);
    for (sqlite3_stmt *s = first; s; s = next_running_statement(db, s)) {
        struct base_slice text = text_of(s), token = sql_next_token(&text);
        if (!sql_token_is(token, "select"))
            return false;

        while (token.len && !sql_token_is(token, "from") && !sql_token_is(token, "in"))
            token = sql_next_token(&text);
        if (token.len)
            return false;
    }
    return first != NULL;
}

/* SQLite adds to the counter only when a step returns. */
bool vtabi_is_first_step_of_query(sqlite3 *db)
{
    sqlite3_stmt *statement = next_running_statement(db, NULL);
    return statement && !next_running_statement(db, statement) &&
           sqlite3_stmt_readonly(statement) &&
           sqlite3_stmt_status(statement, SQLITE_STMTSTATUS_VM_STEP, 0) == 0;
}

bool vtabi_may_stop_early(sqlite3 *db, bool *may_filter)
{
    bool has_max = false;
    *may_filter = false;
    for (sqlite3_stmt *s = next_running_statement(db, NULL); s; s = next_running_statement(db, s))
        for (struct base_slice text = text_of(s), token; (token = sql_next_token(&text)).len;) {
            has_max |= sql_token_is(token, "max");
            *may_filter |=
                sql_token_is(token, "limit") || (has_max && sql_token_is(token, "where"));
        }
    return has_max || *may_filter;
}

bool vtabi_is_running(sqlite3 *db, const char *words)
{
    for (sqlite3_stmt *s = next_running_statement(db, NULL); s; s = next_running_statement(db, s)) {
        struct base_slice text = text_of(s), rest = base_slice_str(words);
        while (base_slice_equal_nocase(sql_next_token(&text), sql_next_token(&rest)))
            if (!rest.len)
                return true;
    }
    return false;
}

bool vtabi_may_use_unqualified(sqlite3 *db, const char *name)
{
    for (sqlite3_stmt *s = next_running_statement(db, NULL); s; s = next_running_statement(db, s)) {
        struct base_slice text = text_of(s), token, last = {0};
        for (; (token = sql_next_token(&text)).len; last = token)
            if (last.len ? token.data[0] != '\'' && !sql_token_is(last, ".") &&
                               sql_may_be_name(token, base_slice_str(name))
                         : sql_token_is(token, "begin"))
                return true;
    }
    return !sqlite3_get_autocommit(db);
}

/* A single aggregate. Each accept function advances *text past what it finds. */

static bool accept_word(struct base_slice *text, const char *word)
{
    struct base_slice rest = *text;
    if (!sql_token_is(sql_next_token(&rest), word))
        return false;
    *text = rest;
    return true;
}

/* Reads [qualifier.]name and returns the name's token. */
static struct base_slice read_name(struct base_slice *text)
{
    const struct base_slice token = sql_next_token(text);
    return accept_word(text, ".") ? sql_next_token(text) : token;
}

static bool is_identifier(struct base_slice token, struct base_slice name)
{
    return token.len && token.data[0] != '\'' &&
           base_slice_equal_nocase(sql_strip_quotes(token), name);
}

static bool accept_digits(struct base_slice *text)
{
    struct base_slice rest = *text;
    const struct base_slice token = sql_next_token(&rest);
    if (!token.len || token.data[0] < '0' || token.data[0] > '9')
        return false;
    *text = rest;
    return true;
}

static bool accept_one_of(struct base_slice *text, const char *words)
{
    struct base_slice rest = *text;
    if (!sql_is_one_of(sql_next_token(&rest), words))
        return false;
    *text = rest;
    return true;
}

/* Accepts arithmetic on names, parameters, numbers and strings. */
static bool accept_operand(struct base_slice *text)
{
    do {
        (void)accept_word(text, "-");
        (void)accept_one_of(text, ": @ $");
        if (accept_word(text, "?"))
            (void)accept_digits(text);
        else if (accept_word(text, "not") ||
                 (!accept_digits(text) && !sql_is_name(sql_next_token(text))))
            return false;
    } while (accept_one_of(text, ". + - * /"));
    return true;
}

/* Accepts a comparison, and adds the number of its constraints to *count. */
static bool accept_comparison(struct base_slice *text, int *count)
{
    if (!accept_operand(text))
        return false;
    if (accept_word(text, "between")) {
        *count += 2;
        return accept_operand(text) && accept_word(text, "and") && accept_operand(text);
    }
    ++*count;
    const bool is_range = accept_one_of(text, "< >");
    return (accept_word(text, "=") || is_range) && accept_operand(text);
}

/* Accepts an optional WHERE clause of comparisons that are joined by AND. */
static bool accept_conjunction(struct base_slice *text, int *count)
{
    int depth = 0;
    for (const char *word = "where"; accept_word(text, word); word = "and") {
        while (accept_word(text, "("))
            depth++;
        if (!accept_comparison(text, count))
            return false;
        while (depth && accept_word(text, ")"))
            depth--;
    }
    return depth == 0;
}

static void skip_alias(struct base_slice *text)
{
    struct base_slice rest = *text;
    const bool has_as = accept_word(&rest, "as");
    const struct base_slice name = sql_next_token(&rest);
    if (has_as ||
        (sql_is_name(name) && !sqlite3_keyword_check((const char *)name.data, (int)name.len)))
        *text = rest;
}

/* The arguments and findings of vtabi_match_aggregate(). */
struct aggregate_search {
    const char *function;
    struct base_slice column, table;
    int term_count;
    bool has_match, has_other_use;
};

/* Accepts the rest of a SELECT that has nothing but the function of the column, and notes it. */
static void accept_aggregate(struct base_slice *text, struct aggregate_search *search)
{
    struct base_slice rest = *text;
    if (!accept_word(&rest, search->function) || !accept_word(&rest, "(") ||
        !is_identifier(read_name(&rest), search->column) || !accept_word(&rest, ")"))
        return;

    skip_alias(&rest);
    if (!accept_word(&rest, "from") || !is_identifier(read_name(&rest), search->table))
        return;

    int count = 0;
    skip_alias(&rest);
    if (!accept_conjunction(&rest, &count) || count != search->term_count)
        return;

    if (accept_one_of(&rest, ") ; limit union") || !sql_next_token(&rest).len) {
        search->has_match = true;
        *text = rest;
    }
}

static void find_aggregates(void *ctx, struct base_slice text, sqlite3_stmt *statement)
{
    struct aggregate_search *search = ctx;
    (void)statement;
    for (struct base_slice token; (token = sql_next_token(&text)).len;) {
        if (sql_token_is(token, "select"))
            accept_aggregate(&text, search);
        else if (sql_may_be_name(token, search->table) && !accept_word(&text, "."))
            search->has_other_use = true;
    }
}

enum vtabi_match vtabi_match_aggregate(sqlite3 *db, const char *function, struct base_slice column,
                                       const char *table, int term_count)
{
    struct aggregate_search search = {function, column, base_slice_str(table),
                                      .term_count = term_count};
    struct vtabi_text_query query = {table, .includes_waiting = true, .visit = find_aggregates,
                                     .ctx = &search};

    /* Most statements are ruled out before the queries for views and triggers. */
    for (sqlite3_stmt *s = next_running_statement(db, NULL); s; s = next_running_statement(db, s))
        find_aggregates(&search, text_of(s), s);
    if (!search.has_match || vtabi_visit_texts(db, &query) != BASE_OK)
        return VTABI_MATCH_NONE;

    if (search.has_other_use && vtabi_running_statement_count(db) == 1)
        return VTABI_MATCH_NONE;
    return search.has_other_use || query.has_unreadable ? VTABI_MATCH_SOME : VTABI_MATCH_CALLER;
}

/* SQLite passes a collation only to its own functions. PRAGMA function_list would answer directly,
 * but costs as much as a hundred lookups. */
bool vtabi_is_builtin_extreme(sqlite3 *db, bool is_minimum)
{
    const char *query = is_minimum ? "EXPLAIN SELECT min(0)" : "EXPLAIN SELECT max(0)";
    sqlite3_stmt *program = NULL;
    bool has_collation = false;

    sqlite3_prepare_v2(db, query, -1, &program, NULL);
    while (program && !has_collation && sqlite3_step(program) == SQLITE_ROW)
        has_collation =
            sqlite3_stricmp((const char *)sqlite3_column_text(program, 1), "CollSeq") == 0;
    sqlite3_finalize(program);
    return has_collation;
}

/* Limits. */

/* Returns true if the text begins with an equality of two columns. */
static bool starts_join_term(struct base_slice text)
{
    (void)accept_word(&text, "(");
    (void)read_name(&text);
    const struct base_slice name =
        accept_word(&text, "=") ? read_name(&text) : (struct base_slice){0};
    return sql_is_name(name) && name.data[0] != '\'' && !sql_is_one_of(name, "true false") &&
           !accept_word(&text, "(");
}

/* Reads a token of a NUL-terminated text. Returns its value if it is a number, and otherwise 0. */
static uint32_t read_count(struct base_slice *text)
{
    (void)accept_word(text, "+");
    const struct base_slice token = sql_next_token(text);
    const long long count =
        token.len ? strtoll((const char *)sql_strip_quotes(token).data, NULL, 10) : 0;
    return count > 0 && count < UINT32_MAX ? (uint32_t)count : 0;
}

static struct vtabi_limit_guess guess_limit(struct base_slice whole, struct base_slice table)
{
    struct vtabi_limit_guess guess = {0};
    struct base_slice text = whole, token;
    while ((token = sql_next_token(&text)).len &&
           (!sql_may_be_name(token, table) || accept_word(&text, ".")))
        guess.rows |= sql_token_is(token, "max");

    /* A view hides the table, and perhaps conditions. */
    if (!token.len) {
        text = whole;
        guess.condition_count = UINT16_MAX;
    }

    /* The LIMIT of an enclosing query counts, because SQLite may have flattened the subquery. */
    for (int depth = 0; (token = sql_next_token(&text)).len;) {
        depth += sql_token_is(token, "(") - (depth && sql_token_is(token, ")"));
        guess.condition_count += sql_is_one_of(token, "on where and") && !starts_join_term(text);
        if (depth == 0 && sql_token_is(token, "limit")) {
            guess.has_limit = true;
            guess.rows = read_count(&text);
            if (accept_word(&text, ",") || (guess.rows && accept_word(&text, "offset")))
                guess.rows += read_count(&text);
            break;
        }
    }
    return guess;
}

struct vtabi_limit_guess vtabi_guess_limit(sqlite3 *db, const char *table)
{
    sqlite3_stmt *caller = find_calling_statement(db, table);
    if (!base_strcasestr(get_sql(caller), "limit") && !base_strcasestr(get_sql(caller), "max"))
        return (struct vtabi_limit_guess){0};

    char *expanded = sqlite3_expanded_sql(caller);
    const struct vtabi_limit_guess guess =
        guess_limit(base_slice_str(expanded ? expanded : get_sql(caller)), base_slice_str(table));
    sqlite3_free(expanded);
    return guess;
}

/* Writes. */

enum vtabi_event vtabi_parse_event(struct base_slice token)
{
    if (sql_is_one_of(token, "insert replace"))
        return VTABI_EVENT_INSERT;
    return sql_token_is(token, "update")   ? VTABI_EVENT_UPDATE
           : sql_token_is(token, "delete") ? VTABI_EVENT_DELETE
                                           : VTABI_EVENT_NONE;
}

struct vtabi_write_head vtabi_parse_write_head(struct base_slice *text)
{
    struct base_slice token = sql_next_token(text);
    while (sql_token_is(token, ";"))
        token = sql_next_token(text);
    struct vtabi_write_head head = {.event = vtabi_parse_event(token),
                                    .has_with = sql_token_is(token, "with")};

    /* The verb follows the parenthesis that ends the last common table expression. */
    while (head.has_with && !head.event && text->len)
        if (sql_token_is(sql_next_token(text), "(")) {
            (void)sql_skip_parenthesized(text);
            struct base_slice rest = *text;
            if ((head.event = vtabi_parse_event(sql_next_token(&rest))))
                token = sql_next_token(text);
        }
    if (!head.event)
        return head;

    head.policy = sql_token_is(token, "replace") ? token
                  : accept_word(text, "or")      ? sql_next_token(text)
                                                 : head.policy;
    (void)accept_one_of(text, "into from");
    head.target = sql_next_token(text);
    if (accept_word(text, ".")) {
        head.schema = head.target;
        head.target = sql_next_token(text);
    }
    if (head.event != VTABI_EVENT_INSERT)
        return head;

    if (accept_word(text, "as"))
        (void)sql_next_token(text);
    const bool has_list = accept_word(text, "(");
    if (has_list) {
        head.columns = *text;
        (void)sql_skip_parenthesized(text);
        head.columns.len -= text->len;
    }
    const struct base_slice next = sql_next_token(&(struct base_slice){text->data, text->len});
    head.source = sql_token_is(next, "default")  ? VTABI_SOURCE_NONE
                  : !has_list                    ? VTABI_SOURCE_POSITION
                  : sql_token_is(next, "values") ? VTABI_SOURCE_VALUES
                                                 : VTABI_SOURCE_SELECT;
    return head;
}

bool vtabi_lists_column(const struct vtabi_write_head *insert, struct base_slice column)
{
    /* A comma or the closing parenthesis follows each name. */
    for (struct base_slice list = insert->columns; list.len; (void)sql_next_token(&list))
        if (sql_may_be_name(sql_next_token(&list), column))
            return true;
    return false;
}

/* Reads the rest of a write. It stops at an INSERT's second row unless RETURNING may follow, so
 * that a long list of VALUES is not verified again for each of its rows. */
static void parse_body(struct base_slice *text, struct vtabi_parsed_write *out)
{
    bool in_values = false, has_many_rows = false, has_many_cursors = false;

    for (int depth = 0; text->len && (!has_many_rows || out->has_results);) {
        const struct base_slice token = sql_next_token(text);
        depth += sql_token_is(token, "(") - sql_token_is(token, ")");

        /* A cursor gets all values of an IN at once, unless they are row values. */
        has_many_cursors |= sql_token_is(token, "select") || sql_token_is(token, "from") ||
                            (depth == 0 && sql_token_is(token, "or")) ||
                            (sql_token_is(token, ")") && accept_word(text, "in"));
        if (!out->facts.is_insert || depth > 0 || out->facts.returning.len)
            continue;

        /* A result column does not prove RETURNING, because PRAGMA count_changes adds one too. */
        if (out->has_results && sql_token_is(token, "returning"))
            out->facts.returning = *text;
        has_many_rows |= sql_token_is(token, "from") || sql_token_is(token, "union") ||
                         (in_values && sql_token_is(token, ","));
        in_values |= sql_token_is(token, "values");
    }

    out->facts.is_single_row_insert = out->facts.is_insert && !has_many_rows;
    out->facts.is_simple = out->facts.is_direct && !has_many_rows && !has_many_cursors;
}

/* Returns the cache's entry for a write, and parses its text unless that has been done. SQLite
 * reuses the memory of a finalized statement, so an entry is valid only if the bytes that were read
 * are unchanged. These include the one that ended the last token. */
static const struct vtabi_parsed_write *parse_write(struct vtabi_write_cache *cache,
                                                    sqlite3_stmt *statement)
{
    const char *sql = get_sql(statement);
    const bool has_results = sqlite3_column_count(statement) > 0;
    struct vtabi_parsed_write *entry = &cache->entries[(uintptr_t)sql % BASE_COUNT(cache->entries)];
    if (entry->sql == sql && entry->has_results == has_results &&
        strnlen(sql, entry->len) == entry->len && base_checksum(sql, entry->len + 1) == entry->hash)
        return entry;

    struct base_slice text = base_slice_str(sql);
    *entry = (struct vtabi_parsed_write){.sql = sql, .len = text.len, .has_results = has_results};
    entry->facts.has_results = has_results;
    const struct vtabi_write_head head = vtabi_parse_write_head(&text);
    entry->facts.is_insert = head.event == VTABI_EVENT_INSERT;
    entry->facts.is_direct = head.event && !head.has_with;
    if (entry->facts.is_insert || entry->facts.is_direct)
        entry->target = head.target;
    parse_body(&text, entry);
    entry->len -= text.len;
    entry->hash = base_checksum(sql, entry->len + 1);
    return entry;
}

struct vtabi_write_facts vtabi_classify_write(sqlite3 *db, struct vtabi_write_cache *cache,
                                              const char *table)
{
    struct vtabi_write_facts facts = {0};
    unsigned write_count = 0;
    bool has_caller = false;

    for (sqlite3_stmt *s = next_running_statement(db, NULL); s; s = next_running_statement(db, s)) {
        if (sqlite3_stmt_readonly(s))
            continue;

        /* If the target is another table, this one is written by a trigger, if at all. */
        const struct vtabi_parsed_write *parsed = parse_write(cache, s);
        struct vtabi_write_facts own = {0};
        if (sql_may_be_name(parsed->target, base_slice_str(table)))
            own = parsed->facts;
        own.may_be_target = own.is_direct || own.is_insert || !parsed->target.len;

        /* A statement that has produced a row has finished writing. Of the others, the newest is
         * taken for the caller, but a RETURNING clause of any of them counts. */
        const bool is_finished = sqlite3_data_count(s) > 0;
        if (is_finished)
            own.returning.len = 0;
        if (!has_caller)
            facts = own;
        else if (!facts.returning.len)
            facts.returning = own.returning;
        has_caller |= !is_finished;
        write_count++;
    }

    if (write_count > 1)
        facts.is_insert = facts.is_direct = facts.is_simple = facts.is_single_row_insert = false;
    return facts;
}

bool vtabi_is_copying(sqlite3 *db)
{
    for (sqlite3_stmt *s = next_running_statement(db, NULL); s; s = next_running_statement(db, s))
        for (struct base_slice text = text_of(s), token; (token = sql_next_token(&text)).len;)
            if (sql_token_is(token, "select") && !sqlite3_stmt_readonly(s))
                return true;
    return false;
}

bool vtabi_may_return_column(struct base_slice clause, struct base_slice column, bool is_visible)
{
    bool starts_item = is_visible;
    for (struct base_slice text = clause; text.len;) {
        const struct base_slice token = sql_next_token(&text);
        if ((starts_item && sql_token_is(token, "*")) ||
            (sql_may_be_name(token, column) && (token.data[0] != '\'' || token.data[-1] == '.')))
            return true;
        if (sql_token_is(token, "as"))
            (void)sql_next_token(&text); /* an alias or a type */
        starts_item = is_visible && sql_token_is(token, ",");
    }
    return false;
}

/* The session extension prepares a SELECT, a DELETE and an INSERT for each table, in this order.
 * sqlite3_next_stmt() lists the newest statement first. */
sqlite3_stmt *vtabi_find_changeset_insert(sqlite3 *db, const char *table)
{
    static const char *const patterns[] = {"INSERT INTO main.\"*\"(\"*\") VALUES([?]*)",
                                           "DELETE FROM main.\"*\" WHERE \"*\" = [?][1-9]*",
                                           "SELECT * FROM ?main?.* WHERE * IS *[?][1-9]*"};
    for (sqlite3_stmt *first = NULL; (first = sqlite3_next_stmt(db, first));) {
        size_t count = 0;
        for (sqlite3_stmt *s = first;
             s && count < BASE_COUNT(patterns) &&
             !sqlite3_strglob(patterns[count], (const char *)text_of(s).data);
             s = sqlite3_next_stmt(db, s))
            count++;

        struct base_slice text = text_of(first);
        if (count == BASE_COUNT(patterns) &&
            sql_may_be_name(vtabi_parse_write_head(&text).target, base_slice_str(table)))
            return first;
    }
    return NULL;
}

/* Hidden collations and row values. */

static bool starts_subquery(struct base_slice text)
{
    const struct base_slice token = sql_next_token(&text);
    return sql_is_one_of(token, "select with values (");
}

/* Returns true if the list in `text`, which follows "(", has several elements. */
static bool is_row_value(struct base_slice text)
{
    while (text.len) {
        const struct base_slice token = sql_next_token(&text);
        if (sql_token_is(token, ","))
            return true;
        if (sql_token_is(token, ")"))
            break;
        if (sql_token_is(token, "("))
            (void)sql_skip_parenthesized(&text);
    }
    return false;
}

/* Returns true if `text`, which follows the word IN, is a subquery with COLLATE in a result column.
 * The collation of a column that it takes from a view or another subquery yields to the table's. */
static bool is_collated_subquery(struct base_slice text)
{
    if (!sql_token_is(sql_next_token(&text), "(") || !starts_subquery(text))
        return false;

    bool in_result = true;
    for (struct base_slice previous = {0}; text.len;) {
        const struct base_slice token = sql_next_token(&text);
        if (sql_token_is(token, ")"))
            break;

        if (sql_token_is(token, "with") || sql_token_is(token, "where") ||
            (sql_token_is(token, "from") && !sql_token_is(previous, "distinct")))
            in_result = false;
        else if (sql_token_is(token, "select") || sql_token_is(token, "values"))
            in_result = true;

        const bool has_collate = sql_token_is(token, "(") ? sql_skip_parenthesized(&text)
                                                          : sql_token_is(token, "collate");
        if (has_collate && in_result)
            return true;
        previous = token;
    }
    return false;
}

/* Returns the constructs of the row-value IN whose left operand starts at `text`, which follows
 * "(". Returns 0 if there is no such IN. */
static unsigned classify_row_value(struct base_slice text)
{
    if (!is_row_value(text))
        return 0;
    const bool on_left = sql_skip_parenthesized(&text);
    if (!sql_token_is(sql_next_token(&text), "in"))
        return 0;
    return VTABI_ROW_VALUE_IN |
           (on_left || is_collated_subquery(text) ? VTABI_COLLATED_ROW_VALUE : 0);
}

/* Returns true if a parenthesis after this token opens the arguments of a function. */
static bool is_function_name(struct base_slice token)
{
    return token.len && sql_is_word_byte(token.data[0]) &&
           !sqlite3_keyword_check((const char *)token.data, (int)token.len);
}

static unsigned find_in_text(struct base_slice text)
{
    unsigned found = 0;
    for (struct base_slice previous = {0}; text.len;) {
        const struct base_slice token = sql_next_token(&text);
        if (sql_token_is(token, "in") && is_collated_subquery(text))
            found |= VTABI_COLLATED_SUBQUERY;
        if (sql_token_is(token, "(") && !is_function_name(previous))
            found |= classify_row_value(text);
        if (sql_token_is(previous, "collate") && sql_token_is(sql_strip_quotes(token), "binary"))
            found |= VTABI_COLLATED_BINARY;
        previous = token;
    }
    return found;
}

/* Works like vtabi_list_stored_sql() for one database. */
static int list_stored_sql(sqlite3 *db, const char *schema, struct vtabi_stored_sql **list,
                           bool *is_skipped)
{
    sqlite3_stmt *query = NULL;
    char *text = sqlite3_mprintf("SELECT tbl_name, sql, type = 'trigger' FROM \"%w\".sqlite_master "
                                 "WHERE type = 'view' OR type = 'trigger'",
                                 schema);
    int rc = text ? sqlite3_prepare_v2(db, text, -1, &query, NULL) : SQLITE_NOMEM;

    while (query && (rc = sqlite3_step(query)) == SQLITE_ROW) {
        const char *name = (const char *)sqlite3_column_text(query, 0);
        const char *sql = (const char *)sqlite3_column_text(query, 1);
        const size_t name_len = name ? strlen(name) : 0, sql_len = sql ? strlen(sql) : 0;
        struct vtabi_stored_sql *entry =
            name && sql ? sqlite3_malloc64(sizeof *entry + name_len + sql_len) : NULL;
        if (!entry) {
            rc = SQLITE_NOMEM;
            break;
        }

        *entry =
            (struct vtabi_stored_sql){.next = *list, .is_trigger = sqlite3_column_int(query, 2)};
        entry->name = base_slice(memcpy(entry->bytes, name, name_len), name_len);
        entry->sql = base_slice(memcpy(entry->bytes + name_len, sql, sql_len), sql_len);
        *list = entry;
    }

    sqlite3_finalize(query);
    sqlite3_free(text);
    *is_skipped |= rc != SQLITE_DONE;
    return rc == SQLITE_NOMEM ? BASE_E_NOMEM : BASE_OK;
}

/* A statement locks the databases whose views and triggers it uses. Reading another one could wait
 * for a lock or start a snapshot. */
int vtabi_list_stored_sql(sqlite3 *db, struct vtabi_stored_sql **list, bool *is_skipped)
{
    const char *schema;
    for (int i = 0; (schema = vtabi_get_schema_name(db, i)); i++)
        if (i == 1 || sqlite3_txn_state(db, schema) != SQLITE_TXN_NONE)
            BASE_TRY(list_stored_sql(db, schema, list, is_skipped));
    return BASE_OK;
}

void vtabi_free_stored_sql(struct vtabi_stored_sql *list)
{
    for (struct vtabi_stored_sql *next; list; list = next) {
        next = list->next;
        sqlite3_free(list);
    }
}

/* The state of the search of one statement. */
struct search {
    struct vtabi_text_query *query;
    struct vtabi_stored_sql *stored;
    bool writes;           /* the statement can fire triggers */
    bool has_foreign_keys; /* their actions fire the triggers of tables that no text names */
    bool names_table;      /* a searched text names the query's table */
};

/* Searches a text, and the views and triggers that it can reach. Each is searched once. */
static void search_text(struct search *search, struct base_slice text)
{
    const struct base_slice table = base_slice_str(search->query->table);
    while (text.len && (search->stored || !search->names_table)) {
        const struct base_slice token = sql_next_token(&text);
        search->names_table |= sql_may_be_name(token, table);
        for (struct vtabi_stored_sql *s = search->stored; s; s = s->next) {
            if (s->is_searched || (s->is_trigger && !search->writes))
                continue;
            s->is_searched =
                (s->is_trigger && search->has_foreign_keys) || sql_may_be_name(token, s->name);
            if (s->is_searched)
                search_text(search, s->sql);
        }
    }
}

/* Visits the texts of one statement. Returns false instead if it cannot use the table. */
static bool visit_statement(struct search *search, sqlite3_stmt *statement)
{
    for (struct vtabi_stored_sql *s = search->stored; s; s = s->next)
        s->is_searched = false;
    search->writes = !sqlite3_stmt_readonly(statement);
    search->names_table = false;
    search_text(search, text_of(statement));
    if (!search->names_table)
        return false;

    struct vtabi_text_query *query = search->query;
    query->visit(query->ctx, text_of(statement), statement);
    for (struct vtabi_stored_sql *s = search->stored; s; s = s->next) {
        query->has_stored |= s->is_searched;
        if (s->is_searched)
            query->visit(query->ctx, s->sql, NULL);
    }
    return true;
}

int vtabi_visit_texts(sqlite3 *db, struct vtabi_text_query *query)
{
    struct search search = {.query = query};
    int foreign_keys = 0;
    const int rc = query->skips_stored
                       ? BASE_OK
                       : vtabi_list_stored_sql(db, &search.stored, &query->has_unreadable);
    sqlite3_db_config(db, SQLITE_DBCONFIG_ENABLE_FKEY, -1, &foreign_keys);
    search.has_foreign_keys = foreign_keys;
    query->stored = search.stored;

    /* A statement that has a current row is normally waiting for the application, and so is not
     * the caller. Newer versions of SQLite keep that row while they compute the next, so these
     * statements are searched if no other names the table. */
    bool has_caller = false;
    for (int has_row = 0; has_row < 2 && (!has_caller || query->includes_waiting); has_row++)
        for (sqlite3_stmt *s = next_running_statement(db, NULL); s;
             s = next_running_statement(db, s))
            if ((sqlite3_data_count(s) > 0) == has_row)
                has_caller |= visit_statement(&search, s);

    vtabi_free_stored_sql(search.stored);
    return rc;
}

struct base_slice vtabi_get_view_text(const struct vtabi_text_query *query, struct base_slice token)
{
    struct base_slice text = {0};
    for (const struct vtabi_stored_sql *s = query->stored; s; s = s->next)
        if (!s->is_trigger && sql_may_be_name(token, s->name))
            text = base_slice(s->sql.data, text.data ? 0 : s->sql.len);
    return text;
}

static void add_constructs(void *found, struct base_slice text, sqlite3_stmt *statement)
{
    (void)statement;
    *(unsigned *)found |= find_in_text(text);
}

int vtabi_find_constructs(sqlite3 *db, const char *table, unsigned *found)
{
    *found = 0;
    return vtabi_visit_texts(
        db, &(struct vtabi_text_query){table, .visit = add_constructs, .ctx = found});
}
