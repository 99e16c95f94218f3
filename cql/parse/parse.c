/* CQL parser driver. Passes the lexer's tokens to the grammar and reports errors with their
 * position.
 *
 * 1. Nothing recurses over the text. The lexer is a loop and the parser has a fixed-size stack.
 * 2. The syntax tree is allocated in the caller's arena, and no state is kept between calls.
 * 3. The text is validated once as UTF-8, so identifiers and strings taken from it are also
 *    valid. */
#include <stdio.h>

#include "base/budget.h"
#include "base/redact/redact.h"
#include "cql/cql.h"
#include "cql/parse/grammar.h"
#include "cql/parse/parse.h"
#include "model/type/type.h"

enum { BINDS_MAX = 65535 }; /* The native protocol counts bind markers in 16 bits. */

void cqli_compute_position(struct base_slice text, const uint8_t *at, unsigned *line,
                           unsigned *column)
{
    *line = 1;
    *column = 0;
    for (const uint8_t *c = text.data; c < at; c++) {
        if (*c == '\n') {
            ++*line;
            *column = 0;
        } else if ((*c & 0xC0) != 0x80) { /* not a UTF-8 continuation byte */
            ++*column;
        }
    }
}

void cqli_fail_at(struct cqli_parse *p, const uint8_t *at, int code, const char *fmt, ...)
{
    if (p->rc != BASE_OK)
        return;
    char text[768];
    unsigned line, column;
    va_list ap;
    va_start(ap, fmt);
    vsnprintf(text, sizeof text, fmt, ap);
    va_end(ap);
    cqli_compute_position(p->text, at, &line, &column);
    p->rc = base_err_set(p->err, code, "line %u:%u %s", line, column, text);
}

void *cqli_zalloc(struct cqli_parse *p, size_t size)
{
    void *memory = base_arena_zalloc(p->arena, size);
    if (!memory && p->rc == BASE_OK)
        p->rc = base_err_no_memory(p->err, "parse");
    return memory;
}

/* Returns the text between delimiters of `width` bytes. If `width` is 1, each doubled quote is
 * collapsed into one. */
static struct base_slice unquote(struct cqli_parse *p, struct cqli_token token, size_t width,
                                 uint8_t quote)
{
    struct base_slice raw = base_slice(token.start + width, token.len - 2 * width);
    if (width != 1 || !raw.len || !memchr(raw.data, quote, raw.len))
        return raw;
    uint8_t *out = cqli_zalloc(p, raw.len);
    size_t n = 0;
    for (size_t i = 0; out && i < raw.len; i++) {
        out[n++] = raw.data[i];
        if (raw.data[i] == quote)
            i++;
    }
    return base_slice(out, n);
}

struct base_slice cqli_identifier(struct cqli_parse *p, struct cqli_token token)
{
    if (token.start[0] == '"')
        return unquote(p, token, 1, '"');
    bool folded = true;
    for (size_t i = 0; folded && i < token.len; i++)
        folded = token.start[i] < 'A' || token.start[i] > 'Z';
    if (folded)
        return base_slice(token.start, token.len);
    uint8_t *out = cqli_zalloc(p, token.len);
    for (size_t i = 0; out && i < token.len; i++) {
        uint8_t c = token.start[i];
        out[i] = base_to_lower(c);
    }
    return base_slice(out, out ? token.len : 0);
}

struct cql_term *cqli_new_leaf_term(struct cqli_parse *p, enum cql_term_kind kind,
                                    struct cqli_token token)
{
    struct cql_term *term = cqli_zalloc(p, sizeof *term);
    if (!term)
        return NULL;
    term->kind = kind;
    term->text = term->source = base_slice(token.start, token.len);
    if (kind == CQL_TERM_STRING)
        term->text = unquote(p, token, token.start[0] == '$' ? 2 : 1, '\'');
    return term;
}

/* Most types contain no comment, in which case the text is returned without copying. */
struct base_slice cqli_type_text(struct cqli_parse *p, const uint8_t *start, const uint8_t *end)
{
    struct base_slice text = base_slice(start, (size_t)(end - start));
    if (!text.len || (!memchr(text.data, '-', text.len) && !memchr(text.data, '/', text.len)))
        return text;
    uint8_t *out = cqli_zalloc(p, text.len);
    size_t n = 0;
    struct cqli_lexer lexer = {start, end};
    for (struct cqli_token t = cqli_lex(&lexer); out && t.kind > CQLI_TOKEN_END;
         t = cqli_lex(&lexer)) {
        memcpy(out + n, t.start, t.len);
        n += t.len;
    }
    return base_slice(out, n);
}

/* Checks that the text is within the length limit and is valid UTF-8. */
static int check_text(struct cqli_parse *p)
{
    if (p->text.len > CQL_TEXT_LEN_MAX)
        return base_err_set(p->err, BASE_E_LIMIT, "statement is too long: %zu bytes (limit %u)",
                            p->text.len, CQL_TEXT_LEN_MAX);
    if (p->text.len &&
        model_value_validate(model_type_scalar(MODEL_TYPE_TEXT), p->text, NULL) != BASE_OK)
        return base_err_set(p->err, BASE_E_SYNTAX, "the statement is not valid UTF-8");
    return BASE_OK;
}

void cqli_note_unexpected_token(struct cqli_parse *p)
{
    p->unexpected = true;
    if (p->rc == BASE_OK)
        p->rc = BASE_E_SYNTAX; /* report_unexpected_token() adds the message later. */
}

/* Creates a parser and passes it the tokens that start before `until`, or all tokens if `until` is
 * NULL. Returns the parser, which the caller frees, or NULL if out of memory. */
static struct cqli_grammar *run_parser(struct cqli_parse *p, enum cqli_entry entry,
                                       const uint8_t *until)
{
    struct cqli_grammar *grammar = cqli_grammar_new(p);
    struct cqli_token_stream feed = {.lexer = {p->text.data, p->text.data + p->text.len},
                                     .previous = CQLI_TK_SEMI,
                                     .before_previous = CQLI_TK_SEMI};
    struct cqli_token start = {p->text.data, 0, CQLI_TOKEN_END, NULL};

    p->top_level = p->statement;
    if (!grammar) {
        p->rc = base_err_no_memory(p->err, "parse");
        return NULL;
    }

    /* An initial pseudo-token selects the part of the grammar that applies. */
    if (entry == CQLI_ENTRY_COLUMNS)
        cqli_grammar_feed(grammar, CQLI_TK_ENTRY_COLUMNS, start);
    else if (entry == CQLI_ENTRY_OPTIONS)
        cqli_grammar_feed(grammar, CQLI_TK_ENTRY_OPTIONS, start);

    for (bool first = true; p->rc == BASE_OK;) {
        struct cqli_token token = cqli_token_stream_next(&feed);
        if (until && token.start >= until)
            break;

        p->token = token;
        if (token.kind == CQLI_TOKEN_BAD)
            cqli_fail_at(p, token.start, BASE_E_SYNTAX, "%s", token.fault);
        else if (first && token.kind == CQLI_TK_SEMI && entry == CQLI_ENTRY_STATEMENT)
            continue; /* Skip empty statements before the first real one. */
        else
            cqli_grammar_feed(grammar, token.kind, token);
        first = false;
        if (token.kind == CQLI_TOKEN_END)
            break;
    }
    return grammar;
}

/* Writes the list of tokens that are valid at p->token into `out`, or an empty string if there are
 * more than WORDS_MAX. The original parser discarded its state at the error, so the text up to that
 * token is parsed again. */
static void format_expected_tokens(const struct cqli_parse *p, enum cqli_entry entry, char *out,
                                   size_t size)
{
    enum { WORDS_MAX = 16 };
    struct cql_statement *scratch = base_arena_zalloc(p->arena, sizeof *scratch);
    struct cqli_parse reparse = {.arena = p->arena, .text = p->text, .statement = scratch};
    struct cqli_grammar *grammar = scratch ? run_parser(&reparse, entry, p->token.start) : NULL;
    size_t len = 0, count = 0;

    out[0] = 0;
    for (int kind = 0;
         grammar && reparse.rc == BASE_OK && kind < CQLI_TOKEN_KINDS_MAX && count <= WORDS_MAX;
         kind++) {
        const char *name = cqli_token_name(kind);
        if (!name || !cqli_grammar_accepts(grammar, kind))
            continue;
        int n = snprintf(out + len, size - len, "%s%s", count++ ? ", " : ": expected ", name);
        len = n > 0 && (size_t)n < size - len ? len + (size_t)n : len;
    }

    if (count > WORDS_MAX)
        out[0] = 0;
    cqli_grammar_free(grammar);
}

#define USE_SQL "run the query with `ringlet sql`"

/* Remedies for common mistakes, most of which are habits from SQL. The first match applies. */
static const struct remedy {
    const char *verb;  /* the first token of the statement */
    const char *after; /* a token that must precede the unexpected one, or NULL */
    const char *token; /* the unexpected token; "" for the end of the statement; NULL for any */
    const char *text;
} remedies[] = {
    {"alter", "column", NULL, "Omit the word COLUMN"},
    {"begin", NULL, "",
     "Send BEGIN BATCH … APPLY BATCH or BEGIN TRANSACTION … COMMIT TRANSACTION as one statement"},
    {"commit", NULL, NULL, "Omit COMMIT, because each statement commits by itself"},
    {"create", NULL, "database", "Write CREATE KEYSPACE"},
    {"create", "keyspace", "",
     "For example: CREATE KEYSPACE shop WITH replication = {'class': 'SimpleStrategy', "
     "'replication_factor': 1}"},
    {"create", NULL, "auto_increment", "Declare a uuid column, and insert uuid()"},
    {"create", NULL, "autoincrement", "Declare a uuid column, and insert uuid()"},
    {"create", NULL, "default", "Omit DEFAULT, and give the value in each INSERT"},
    {"create", NULL, "references", "Omit REFERENCES, because CQL has no foreign keys"},
    {"create", NULL, "unique", "Make the value a PRIMARY KEY, and write INSERT … IF NOT EXISTS"},
    {"delete", NULL, "", "Write DELETE FROM t WHERE key = …, or TRUNCATE t to delete all rows"},
    {"drop", NULL, "database", "Write DROP KEYSPACE"},
    {"insert", NULL, "values", "List the columns: INSERT INTO t (a, b) VALUES (1, 2)"},
    {"insert", "values", ",", "Write one INSERT for each row, with one value for each column"},
    {"select", NULL, "having", "CQL has no HAVING; " USE_SQL},
    {"select", NULL, "offset", "Continue from the last key with WHERE, or " USE_SQL},
    {"select", NULL, "or", "Write column IN (a, b), or " USE_SQL},
    {"select", "(", "select", "CQL has no subqueries; " USE_SQL},
    {"select", "<", ">", "Write != instead of <>"},
    {"select", "is", "null", "CQL cannot search for nulls; " USE_SQL},
    {"select", NULL, "", "Write SELECT columns FROM t [WHERE key = …]"},
    {"update", NULL, "", "Write UPDATE t SET column = … WHERE key = …"},
};

static bool is_spelled(struct cqli_token token, const char *word)
{
    if (token.kind == CQLI_TOKEN_END || token.kind == CQLI_TK_SEMI)
        return !*word;
    return base_slice_equal_nocase(base_slice(token.start, token.len), base_slice_str(word));
}

/* Returns true if `word` is among the first tokens between `start` and `end`. The limit keeps an
 * error in a huge statement cheap. */
static bool has_token(const uint8_t *start, const uint8_t *end, size_t count_max, const char *word)
{
    struct cqli_lexer lexer = {start, end};
    for (struct cqli_token t; count_max-- && (t = cqli_lex(&lexer)).kind > CQLI_TOKEN_END;)
        if (is_spelled(t, word))
            return true;
    return false;
}

/* Returns what to write instead of a statement that failed at p->token, or "". */
static const char *find_remedy(const struct cqli_parse *p)
{
    enum { PREFIX_TOKENS_MAX = 1000, JOIN_TOKENS_MAX = 5 /* AS a LEFT OUTER JOIN */ };
    const uint8_t *start = p->text.data, *end = start + p->text.len;
    if (has_token(start, end, 1, "select") &&
        has_token(p->token.start, end, JOIN_TOKENS_MAX, "join"))
        return "CQL has no joins; " USE_SQL;
    for (const struct remedy *r = remedies; r < remedies + BASE_COUNT(remedies); r++)
        if ((!r->token || is_spelled(p->token, r->token)) && has_token(start, end, 1, r->verb) &&
            (!r->after || has_token(start, p->token.start, PREFIX_TOKENS_MAX, r->after)))
            return r->text;
    return "";
}

/* Builds the syntax error for p->token. The token is redacted if the text up to it may contain a
 * secret. */
static void report_unexpected_token(struct cqli_parse *p, enum cqli_entry entry)
{
    char expected[320];
    format_expected_tokens(p, entry, expected, sizeof expected);
    struct base_slice text = p->token.kind == CQLI_TOKEN_END
                                 ? BASE_SLICE_LIT("<EOF>")
                                 : base_slice(p->token.start, p->token.len);
    const size_t end = (size_t)(p->token.start - p->text.data) + p->token.len;
    const char *remedy = entry == CQLI_ENTRY_STATEMENT ? find_remedy(p) : "";
    if (p->token.kind != CQLI_TOKEN_END && base_has_secret(base_slice(p->text.data, end))) {
        text = BASE_SLICE_LIT(BASE_REDACTED);
        remedy = ""; /* It could reveal the token. */
    }
    p->rc = BASE_OK;
    cqli_fail_at(p, p->token.start, BASE_E_SYNTAX, "no viable alternative at input '%.*s'%s%s%s",
                 text.len > 40 ? 40 : (int)text.len, (const char *)text.data, expected,
                 *remedy ? ". " : "", remedy);
}

int cqli_parse(struct cqli_parse *p, enum cqli_entry entry)
{
    p->rc = check_text(p);
    if (p->rc != BASE_OK)
        return p->rc;
    cqli_grammar_free(run_parser(p, entry, NULL));
    if (p->unexpected)
        report_unexpected_token(p, entry);
    if (p->rc == BASE_OK && p->bind_count > BINDS_MAX)
        p->rc = base_err_set(p->err, BASE_E_INVALID,
                             "Too many markers(?). %u markers exceed the allowed maximum of %d",
                             p->bind_count, BINDS_MAX);
    p->top_level->bind_count = p->bind_count;
    p->top_level->term_depth = p->term_depth;
    if (p->top_level->refused)
        p->top_level->kind = CQL_UNSUPPORTED;
    return p->rc;
}

int cql_parse(struct base_arena *arena, struct base_slice text, struct cql_statement **out,
              struct base_err *err)
{
    struct cqli_parse p = {.arena = arena, .text = text, .err = err};
    *out = NULL;
    p.statement = base_arena_zalloc(arena, sizeof *p.statement);
    const int rc =
        p.statement ? cqli_parse(&p, CQLI_ENTRY_STATEMENT) : base_err_no_memory(err, "parse");
    BASE_TRY(base_account_explain(arena->account, rc, err));
    *out = p.statement;
    return BASE_OK;
}

enum cql_statement_kind cql_statement_kind(const struct cql_statement *statement)
{
    return statement->kind;
}

struct base_slice cql_use_keyspace(const struct cql_statement *statement)
{
    BASE_ASSERT(statement->kind == CQL_USE);
    return statement->target.name;
}

/* A BATCH extends through APPLY BATCH and a TRANSACTION through COMMIT TRANSACTION, so a ';' inside
 * them does not end the statement. */
static bool spells_name(struct cqli_token token, struct base_slice name)
{
    if (token.kind != CQLI_TK_QUOTED_NAME)
        return base_slice_equal_nocase(base_slice(token.start, token.len), name);

    size_t at = 1, i = 0; /* a quotation mark in the name is doubled */
    for (; at + 1 < token.len && i < name.len && token.start[at] == name.data[i]; i++)
        at += name.data[i] == '"' ? 2 : 1;
    return i == name.len && at + 1 == token.len;
}

bool cql_has_name(struct base_slice text, struct base_slice name)
{
    struct cqli_lexer lexer = {text.data, text.data + text.len};
    for (struct cqli_token token; (token = cqli_lex(&lexer)).kind > CQLI_TOKEN_END;)
        if (spells_name(token, name))
            return true;
    return false;
}

size_t cql_split(struct base_slice script)
{
    struct cqli_lexer lexer = {script.data, script.data + script.len};
    bool empty = true, batch = false, transaction = false, is_block_closed = false;
    for (int previous = CQLI_TK_SEMI;;) {
        struct cqli_token token = cqli_lex(&lexer);
        if (token.kind == CQLI_TOKEN_END)
            return empty ? 0 : script.len;
        if (token.kind == CQLI_TOKEN_BAD) /* The parser will report the error. */
            return script.len;

        if (token.kind == CQLI_TK_SEMI && !empty && (!batch || is_block_closed))
            return (size_t)(token.start + token.len - script.data);

        /* Semicolons within a batch or a transaction do not end the statement. */
        if (token.kind == CQLI_TK_TRANSACTION && batch) {
            is_block_closed = is_block_closed || (transaction && previous == CQLI_TK_COMMIT);
            transaction = transaction || previous == CQLI_TK_BEGIN;
        }
        batch = batch || (empty && token.kind == CQLI_TK_BEGIN);
        is_block_closed = is_block_closed || (token.kind == CQLI_TK_APPLY && !transaction);
        previous = token.kind;
        empty = empty && token.kind == CQLI_TK_SEMI; /* A lone ';' belongs to the next statement. */
    }
}
