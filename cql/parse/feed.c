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
static struct cqli_token peek(const struct cqli_token_stream *stream)
{
    struct cqli_lexer lexer = stream->lexer;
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
static bool is_after_operand(const struct cqli_token_stream *stream)
{
    switch (stream->previous) {
    case CQLI_TK_RP:
    case CQLI_TK_RS:
    case CQLI_TK_RB:
        return true;
    case CQLI_TK_TTL:
    case CQLI_TK_TIMESTAMP:
        return stream->before_previous != CQLI_TK_USING && stream->before_previous != CQLI_TK_AND;
    case CQLI_TK_KEY:
        return stream->before_previous != CQLI_TK_CONTAINS;
    case CQLI_TK_CONTAINS:
    case CQLI_TK_BETWEEN:
    case CQLI_TK_LIKE: /* These are operators if they follow an identifier, ')' or NOT. */
        return !cqli_token_is_name(stream->before_previous) &&
               stream->before_previous != CQLI_TK_RP && stream->before_previous != CQLI_TK_NOT;
    case CQLI_TK_JSON:
    case CQLI_TK_DISTINCT: /* As identifiers, these have already become IDENT. */
        return false;
    default:
        return is_value(stream->previous) || cqli_token_is_name(stream->previous);
    }
}

/* Returns true if an operand can begin here. Only positions that allow a type hint are covered. */
static bool is_operand_position(const struct cqli_token_stream *stream)
{
    switch (stream->previous) {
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
    case CQLI_TK_BETWEEN:
    case CQLI_TK_OF:
    case CQLI_TK_HINT:
    case CQLI_TK_BY:
        return true;
    case CQLI_TK_KEY:
        return stream->before_previous == CQLI_TK_CONTAINS;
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

/* Returns true if the tokens after '(' look like a type followed by ')'. The forms are a name
 * ("int"), a qualified name ("ks.address"), and a name with parameters, which are types or a
 * dimension ("map<text, vector<float, 3>>"). The check is approximate, because the type is parsed
 * properly later.
 *
 * On success, *end points past the ')' and *next_kind is the kind of the token after it.
 * *is_unambiguous is set if the type has parameters. Without them, "(name)" could also be a column
 * in parentheses. */
static bool type_follows(struct cqli_lexer lexer, const uint8_t **end, bool *is_unambiguous,
                         int *next_kind)
{
    int previous = CQLI_TK_LP; /* the kind of the previous token; IDENT for any name */
    size_t depth = 0;          /* the number of unclosed '<' */
    *is_unambiguous = false;

    for (;;) {
        const struct cqli_token token = cqli_lex(&lexer);
        const bool is_name = cqli_token_is_name(token.kind) || token.kind == CQLI_TK_SET;
        const int kind = is_name ? CQLI_TK_IDENT : token.kind;
        const bool is_after_name = previous == CQLI_TK_IDENT;
        const bool is_after_type = is_after_name || previous == CQLI_TK_GT;
        const bool is_after_parameter = is_after_type || previous == CQLI_TK_INTEGER;

        bool is_allowed = false;
        switch (kind) {
        case CQLI_TK_IDENT:
            is_allowed = !is_after_parameter;
            break;
        case CQLI_TK_DOT:
            is_allowed = is_after_name;
            break;
        case CQLI_TK_LT:
            is_allowed = is_after_name;
            *is_unambiguous = true;
            depth++;
            break;
        case CQLI_TK_COMMA:
            is_allowed = depth > 0 && previous != CQLI_TK_LT;
            break;
        case CQLI_TK_INTEGER: /* the dimension of a vector */
            is_allowed = depth > 0 && previous == CQLI_TK_COMMA;
            break;
        case CQLI_TK_GT:
            is_allowed = depth > 0 && is_after_parameter;
            depth -= is_allowed;
            break;
        case CQLI_TK_RP:
            *end = token.start + token.len;
            *next_kind = cqli_lex(&lexer).kind;
            return depth == 0 && is_after_type;
        default:
            break;
        }

        if (!is_allowed)
            return false;
        previous = kind;
    }
}

/* Turns the '(' `token` into a HINT token that spans "(type)" if it begins a type hint. */
static struct cqli_token recognize_type_hint(struct cqli_token_stream *stream,
                                             struct cqli_token token)
{
    const uint8_t *end;
    bool is_unambiguous;
    int next_kind;
    /* AND precedes the upper bound of a BETWEEN, but also a relation such as (c) BETWEEN …. */
    const bool is_after_and = stream->previous == CQLI_TK_AND;
    if (!(is_after_and || is_operand_position(stream)) ||
        !type_follows(stream->lexer, &end, &is_unambiguous, &next_kind) ||
        !(is_unambiguous || can_begin_operand(next_kind)) ||
        (is_after_and && next_kind == CQLI_TK_BETWEEN))
        return token;
    stream->lexer.cursor = end;
    token.kind = CQLI_TK_HINT;
    token.len = (size_t)(end - token.start);
    return token;
}

/* Splits a negative number that follows an operand. Returns the MINUS and queues the number. */
static struct cqli_token split_negative_number(struct cqli_token_stream *stream,
                                               struct cqli_token token)
{
    if (token.start[0] != '-' || !is_after_operand(stream))
        return token;
    stream->has_pending = true;
    stream->pending = (struct cqli_token){token.start + 1, token.len - 1, token.kind, NULL};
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
static bool is_column_in_select(const struct cqli_token_stream *stream)
{
    struct cqli_lexer lexer = stream->lexer;
    int next = cqli_lex(&lexer).kind;

    /* Except at the start of a selection, the word is a column wherever an operand can begin. If a
     * string or a bind marker follows, however, it is the JSON keyword of an INSERT. The position
     * alone does not show that in INSERT INTO distinct JSON '{}', because the name of the table is
     * a keyword that can precede an operand. */
    if (stream->previous != CQLI_TK_SELECT && stream->previous != CQLI_TK_JSON)
        return is_operand_position(stream) && next != CQLI_TK_STRING && next != CQLI_TK_QMARK &&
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
static bool is_column_in_condition(const struct cqli_token_stream *stream)
{
    switch (peek(stream).kind) {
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
        return stream->previous == CQLI_TK_IF;
    default:
        return false;
    }
}

static struct cqli_token disambiguate_token(struct cqli_token_stream *stream,
                                            struct cqli_token token)
{
    switch (token.kind) {
    case CQLI_TK_LP:
        return recognize_type_hint(stream, token);
    case CQLI_TK_INTEGER:
    case CQLI_TK_FLOAT:
    case CQLI_TK_DURATION:
    case CQLI_TK_NAN:
    case CQLI_TK_INFINITY:
        return split_negative_number(stream, token);
    case CQLI_TK_JSON:
    case CQLI_TK_DISTINCT:
        if (is_column_in_select(stream))
            token.kind = CQLI_TK_IDENT;
        return token;
    case CQLI_TK_EXISTS:
        if (is_column_in_condition(stream))
            token.kind = CQLI_TK_IDENT;
        return token;
    case CQLI_TK_COMPACT: /* ALTER TABLE t DROP compact */
        if (stream->previous == CQLI_TK_DROP && peek(stream).kind != CQLI_TK_STORAGE)
            token.kind = CQLI_TK_IDENT;
        return token;
    default:
        return token;
    }
}

struct cqli_token cqli_token_stream_next(struct cqli_token_stream *stream)
{
    struct cqli_token token = stream->pending;
    if (!stream->has_pending)
        token = disambiguate_token(stream, cqli_lex(&stream->lexer));
    else
        stream->has_pending = false;
    /* A number queued by disambiguate_token() is returned by the next call. */
    stream->before_previous = stream->previous;
    stream->previous = token.kind;
    return token;
}
