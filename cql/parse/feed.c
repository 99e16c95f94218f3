/* Token disambiguation between the lexer and the grammar. Cassandra's parser backtracks, whereas
 * this one has a single token of lookahead. The few cases that need more are resolved here by
 * examining the surrounding tokens:
 *
 * 1. A type hint before an operand, such as "(int)" or "(frozen<list<int>>)", becomes one HINT
 *    token. Hints are recognized only where an operand can begin.
 * 2. "a -1" is a subtraction. After an operand, a number's sign becomes a separate MINUS token.
 * 3. JSON, DISTINCT, EXISTS and COMPACT become identifiers if the following tokens require it, as
 *    in SELECT json FROM t.
 *
 * The scan for a hint runs from an opening parenthesis to the first token that cannot be part of a
 * type, and another parenthesis is such a token. All scans together therefore cost at most two
 * passes over the text. */
#include "cql/parse/grammar.h"
#include "cql/parse/parse.h"

/* Returns the token after the current one without consuming it. */
static struct cqli_token peek(const struct cqli_token_stream *feed)
{
    struct cqli_lexer lexer = feed->lexer;
    return cqli_lex(&lexer);
}

/* Returns true for a literal or a '?' bind marker. */
static bool is_value(int kind)
{
    switch (kind) {
    case CQLI_TK_STRING:
    case CQLI_TK_INTEGER:
    case CQLI_TK_FLOAT:
    case CQLI_TK_BOOLEAN:
    case CQLI_TK_DURATION:
    case CQLI_TK_UUID:
    case CQLI_TK_BLOB:
    case CQLI_TK_NAN:
    case CQLI_TK_INFINITY:
    case CQLI_TK_NULL:
    case CQLI_TK_QMARK:
        return true;
    default:
        return false;
    }
}

/* Returns true if the previous token ended an operand. For an unreserved keyword that can also
 * introduce an operand, the token before it decides. */
static bool is_after_operand(const struct cqli_token_stream *feed)
{
    switch (feed->previous) {
    case CQLI_TK_RP:
    case CQLI_TK_RS:
    case CQLI_TK_RB:
        return true;
    case CQLI_TK_TTL:
    case CQLI_TK_TIMESTAMP:
        return feed->before_previous != CQLI_TK_USING && feed->before_previous != CQLI_TK_AND;
    case CQLI_TK_KEY:
        return feed->before_previous != CQLI_TK_CONTAINS;
    case CQLI_TK_CONTAINS:
    case CQLI_TK_LIKE: /* These are operators if they follow an identifier. */
        return !cqli_token_is_name(feed->before_previous);
    case CQLI_TK_JSON:
    case CQLI_TK_DISTINCT: /* As identifiers, these have already become IDENT. */
        return false;
    default:
        return is_value(feed->previous) || cqli_token_is_name(feed->previous);
    }
}

/* Returns true if an operand can begin here. Only positions that allow a type hint are covered. */
static bool is_operand_position(const struct cqli_token_stream *feed)
{
    switch (feed->previous) {
    case CQLI_TK_EQ:
    case CQLI_TK_NE:
    case CQLI_TK_LT:
    case CQLI_TK_LE:
    case CQLI_TK_GT:
    case CQLI_TK_GE:
    case CQLI_TK_LP:
    case CQLI_TK_LS:
    case CQLI_TK_LB:
    case CQLI_TK_COMMA:
    case CQLI_TK_COLON:
    case CQLI_TK_PLUS:
    case CQLI_TK_MINUS:
    case CQLI_TK_STAR:
    case CQLI_TK_SLASH:
    case CQLI_TK_PERCENT:
    case CQLI_TK_RANGE:
    case CQLI_TK_PLUS_EQ:
    case CQLI_TK_MINUS_EQ:
    case CQLI_TK_SELECT:
    case CQLI_TK_DISTINCT:
    case CQLI_TK_JSON:
    case CQLI_TK_CONTAINS:
    case CQLI_TK_LIKE:
    case CQLI_TK_OF:
    case CQLI_TK_HINT:
    case CQLI_TK_BY:
        return true;
    case CQLI_TK_KEY:
        return feed->before_previous == CQLI_TK_CONTAINS;
    default:
        return false;
    }
}

/* Returns true if a token of this kind, directly after ')', can begin an operand. AS, VALUES, GROUP
 * and PER continue the statement in that position. */
static bool can_begin_operand(int kind)
{
    switch (kind) {
    case CQLI_TK_COLON:
    case CQLI_TK_LP:
    case CQLI_TK_LS:
    case CQLI_TK_LB:
    case CQLI_TK_TOKEN:
        return true;
    case CQLI_TK_AS:
    case CQLI_TK_VALUES:
    case CQLI_TK_GROUP:
    case CQLI_TK_PER:
        return false;
    default:
        return is_value(kind) || cqli_token_is_name(kind);
    }
}

/* Returns true if the tokens after '(' form a type followed by ')'. In that case *end points past
 * the ')', *then is the kind of the next token, and *certain is set if the text can only be a
 * type. */
static bool type_follows(struct cqli_lexer lexer, const uint8_t **end, bool *is_unambiguous,
                         int *next_kind)
{
    int previous = CQLI_TK_LP;
    size_t depth = 0;
    for (*is_unambiguous = false;;) {
        struct cqli_token t = cqli_lex(&lexer);
        bool name = previous == CQLI_TK_IDENT;
        bool is_name = cqli_token_is_name(t.kind) || t.kind == CQLI_TK_SET;
        if (is_name && !name && previous != CQLI_TK_GT && previous != CQLI_TK_INTEGER) {
            previous = CQLI_TK_IDENT;
            continue;
        }
        if (t.kind == CQLI_TK_LT && name) {
            depth++;
            *is_unambiguous = true;
        } else if (t.kind == CQLI_TK_GT && depth &&
                   (name || previous == CQLI_TK_GT || previous == CQLI_TK_INTEGER)) {
            depth--;
        } else if (t.kind == CQLI_TK_RP && !depth && (name || previous == CQLI_TK_GT)) {
            *end = t.start + t.len;
            *next_kind = cqli_lex(&lexer).kind;
            return true;
        } else if (!(t.kind == CQLI_TK_DOT && name) &&
                   !(t.kind == CQLI_TK_COMMA && depth && previous != CQLI_TK_LT) &&
                   !(t.kind == CQLI_TK_INTEGER && previous == CQLI_TK_COMMA && depth)) {
            return false;
        }
        previous = t.kind;
    }
}

/* Turns the '(' `token` into a HINT token that spans "(type)" if it begins a type hint. */
static struct cqli_token recognize_type_hint(struct cqli_token_stream *feed,
                                             struct cqli_token token)
{
    const uint8_t *end;
    bool is_unambiguous;
    int next_kind;
    if (!is_operand_position(feed) ||
        !type_follows(feed->lexer, &end, &is_unambiguous, &next_kind) ||
        !(is_unambiguous || can_begin_operand(next_kind)))
        return token;
    feed->lexer.cursor = end;
    token.kind = CQLI_TK_HINT;
    token.len = (size_t)(end - token.start);
    return token;
}

/* Splits a negative number that follows an operand. Returns the MINUS and queues the number. */
static struct cqli_token split_negative_number(struct cqli_token_stream *feed,
                                               struct cqli_token token)
{
    if (token.start[0] != '-' || !is_after_operand(feed))
        return token;
    feed->has_pending = true;
    feed->pending = (struct cqli_token){token.start + 1, token.len - 1, token.kind, NULL};
    return (struct cqli_token){token.start, 1, CQLI_TK_MINUS, NULL};
}

/* Returns true if the tokens after '[' form a slice, as in json[1..2]. Anything else is a list
 * literal selected as JSON, which is how Cassandra parses even json[1]. */
static bool is_slice(struct cqli_lexer lexer)
{
    for (;;) {
        int kind = cqli_lex(&lexer).kind;
        if (kind == CQLI_TK_RANGE)
            return true;
        if (kind <= 0 || kind == CQLI_TK_RS || kind == CQLI_TK_COMMA || kind == CQLI_TK_FROM)
            return false;
    }
}

/* Returns true if the current JSON or DISTINCT token is a column name, as in SELECT json FROM,
 * SELECT json.a or SELECT a + json. */
static bool is_column_in_select(const struct cqli_token_stream *feed)
{
    struct cqli_lexer lexer = feed->lexer;
    int next = cqli_lex(&lexer).kind;
    if (feed->previous != CQLI_TK_SELECT &&
        feed->previous != CQLI_TK_JSON) /* INSERT INTO distinct JSON '{}' */
        return is_operand_position(feed) && next != CQLI_TK_STRING && next != CQLI_TK_QMARK &&
               next != CQLI_TK_COLON;
    switch (next) {
    case CQLI_TK_COMMA:
    case CQLI_TK_FROM:
    case CQLI_TK_DOT:
    case CQLI_TK_PLUS:
    case CQLI_TK_SLASH:
    case CQLI_TK_PERCENT:
        return true; /* MINUS is omitted because it can begin an operand, as in SELECT JSON -v. */
    case CQLI_TK_LS:
        return is_slice(lexer);
    /* AS introduces an alias if a name follows. Otherwise it is itself a column named "as". */
    case CQLI_TK_AS:
        return cqli_token_is_name(cqli_lex(&lexer).kind);
    default:
        return false;
    }
}

/* Returns true if the current EXISTS token is a column name, as in IF exists = … or IF exists IN
 * …. */
static bool is_column_in_condition(const struct cqli_token_stream *feed)
{
    switch (peek(feed).kind) {
    case CQLI_TK_EQ:
    case CQLI_TK_NE:
    case CQLI_TK_LT:
    case CQLI_TK_LE:
    case CQLI_TK_GT:
    case CQLI_TK_GE:
    case CQLI_TK_IN:
    case CQLI_TK_CONTAINS:
    case CQLI_TK_DOT:
    case CQLI_TK_LS:
        return feed->previous == CQLI_TK_IF;
    default:
        return false;
    }
}

static struct cqli_token disambiguate_token(struct cqli_token_stream *feed, struct cqli_token token)
{
    switch (token.kind) {
    case CQLI_TK_LP:
        return recognize_type_hint(feed, token);
    case CQLI_TK_INTEGER:
    case CQLI_TK_FLOAT:
    case CQLI_TK_DURATION:
    case CQLI_TK_NAN:
    case CQLI_TK_INFINITY:
        return split_negative_number(feed, token);
    case CQLI_TK_JSON:
    case CQLI_TK_DISTINCT:
        if (is_column_in_select(feed))
            token.kind = CQLI_TK_IDENT;
        return token;
    case CQLI_TK_EXISTS:
        if (is_column_in_condition(feed))
            token.kind = CQLI_TK_IDENT;
        return token;
    case CQLI_TK_COMPACT: /* ALTER TABLE t DROP compact */
        if (feed->previous == CQLI_TK_DROP && peek(feed).kind != CQLI_TK_STORAGE)
            token.kind = CQLI_TK_IDENT;
        return token;
    default:
        return token;
    }
}

struct cqli_token cqli_token_stream_next(struct cqli_token_stream *feed)
{
    struct cqli_token token = feed->pending;
    if (!feed->has_pending)
        token = disambiguate_token(feed, cqli_lex(&feed->lexer));
    else
        feed->has_pending = false;
    /* A number queued by disambiguate_token() is returned by the next call. */
    feed->before_previous = feed->previous;
    feed->previous = token.kind;
    return token;
}
