/* The CQL keywords of Cassandra 5, in one sorted table that the lexer, error messages and
 * identifier quoting share.
 *
 * A reserved keyword is an identifier only when quoted. An unreserved keyword is an identifier
 * wherever the grammar cannot use the keyword, and must also be listed in the grammar's
 * %fallback. */
#include "cql/parse/grammar.h"

#include <math.h>

#include "cql/parse/parse.h"

#define RESERVED(word)                                                                             \
    {                                                                                              \
#word, CQLI_TK_##word, true                                                                \
    }
#define UNRESERVED(word)                                                                           \
    {                                                                                              \
#word, CQLI_TK_##word, false                                                               \
    }

static const struct cqli_keyword keywords[] = {
    UNRESERVED(ACCESS),
    RESERVED(ADD),
    UNRESERVED(AGGREGATE),
    UNRESERVED(AGGREGATES),
    UNRESERVED(ALL),
    RESERVED(ALLOW),
    RESERVED(ALTER),
    RESERVED(AND),
    UNRESERVED(ANN),
    RESERVED(APPLY),
    UNRESERVED(AS),
    RESERVED(ASC),
    RESERVED(AUTHORIZE),
    UNRESERVED(BACKUP),
    RESERVED(BATCH),
    RESERVED(BEGIN),
    UNRESERVED(BETWEEN),
    RESERVED(BY),
    UNRESERVED(CALLED),
    UNRESERVED(CHECK),
    UNRESERVED(CIDRS),
    UNRESERVED(CLUSTER),
    UNRESERVED(CLUSTERING),
    UNRESERVED(COLUMN),
    {"COLUMNFAMILIES", CQLI_TK_TABLES, false},
    {"COLUMNFAMILY", CQLI_TK_TABLE, true},
    UNRESERVED(COMMENT),
    UNRESERVED(COMMENTS),
    UNRESERVED(COMMIT),
    UNRESERVED(COMPACT),
    UNRESERVED(CONTAINS),
    RESERVED(CREATE),
    UNRESERVED(CUSTOM),
    UNRESERVED(DATACENTERS),
    UNRESERVED(DEFAULT),
    RESERVED(DELETE),
    RESERVED(DESC),
    RESERVED(DESCRIBE),
    UNRESERVED(DISTINCT),
    RESERVED(DROP),
    UNRESERVED(END),
    RESERVED(ENTRIES),
    RESERVED(EXECUTE),
    UNRESERVED(EXISTS),
    UNRESERVED(FIELD),
    UNRESERVED(FILTERING),
    UNRESERVED(FINALFUNC),
    UNRESERVED(FOR),
    RESERVED(FROM),
    RESERVED(FULL),
    UNRESERVED(FUNCTION),
    UNRESERVED(FUNCTIONS),
    RESERVED(GRANT),
    UNRESERVED(GROUP),
    UNRESERVED(HASHED),
    UNRESERVED(IDENTITY),
    RESERVED(IF),
    RESERVED(IN),
    RESERVED(INDEX),
    UNRESERVED(INDEXES),
    RESERVED(INFINITY),
    UNRESERVED(INITCOND),
    UNRESERVED(INPUT),
    RESERVED(INSERT),
    UNRESERVED(INTERNALS),
    RESERVED(INTO),
    RESERVED(IS),
    UNRESERVED(JSON),
    UNRESERVED(KEY),
    RESERVED(KEYSPACE),
    UNRESERVED(KEYSPACES),
    UNRESERVED(LABEL),
    UNRESERVED(LABELS),
    UNRESERVED(LANGUAGE),
    UNRESERVED(LET),
    UNRESERVED(LIKE),
    RESERVED(LIMIT),
    UNRESERVED(LIST),
    UNRESERVED(LOGIN),
    UNRESERVED(MASKED),
    RESERVED(MATERIALIZED),
    UNRESERVED(MBEAN),
    UNRESERVED(MBEANS),
    RESERVED(MODIFY),
    RESERVED(NAN),
    RESERVED(NORECURSIVE),
    UNRESERVED(NOSUPERUSER),
    RESERVED(NOT),
    RESERVED(NULL),
    RESERVED(OF),
    RESERVED(ON),
    UNRESERVED(ONLY),
    UNRESERVED(OPTIONS),
    RESERVED(OR),
    RESERVED(ORDER),
    UNRESERVED(PARTITION),
    UNRESERVED(PASSWORD),
    UNRESERVED(PER),
    UNRESERVED(PERMISSION),
    UNRESERVED(PERMISSIONS),
    RESERVED(PRIMARY),
    RESERVED(RENAME),
    UNRESERVED(REPLACE),
    UNRESERVED(RETURNS),
    RESERVED(REVOKE),
    UNRESERVED(ROLE),
    UNRESERVED(ROLES),
    RESERVED(SCHEMA),
    UNRESERVED(SECURITY),
    RESERVED(SELECT),
    UNRESERVED(SELECT_MASKED),
    RESERVED(SET),
    UNRESERVED(SFUNC),
    UNRESERVED(STATIC),
    UNRESERVED(STORAGE),
    UNRESERVED(STYPE),
    UNRESERVED(SUPERUSER),
    RESERVED(TABLE),
    UNRESERVED(TABLES),
    UNRESERVED(THEN),
    UNRESERVED(TIMESTAMP),
    RESERVED(TO),
    RESERVED(TOKEN),
    UNRESERVED(TRANSACTION),
    UNRESERVED(TRIGGER),
    RESERVED(TRUNCATE),
    UNRESERVED(TTL),
    UNRESERVED(TYPE),
    UNRESERVED(TYPES),
    RESERVED(UNLOGGED),
    UNRESERVED(UNMASK),
    UNRESERVED(UNSET),
    RESERVED(UPDATE),
    RESERVED(USE),
    UNRESERVED(USER),
    UNRESERVED(USERS),
    RESERVED(USING),
    UNRESERVED(VALUES),
    RESERVED(VIEW),
    RESERVED(WHERE),
    RESERVED(WITH),
};

enum { WORD_LEN_MAX = 16 };

static int compare_to_keyword(const void *word, const void *keyword)
{
    return strcmp(word, ((const struct cqli_keyword *)keyword)->word);
}

const struct cqli_keyword *cqli_keyword_find(struct base_slice word)
{
    char upper[WORD_LEN_MAX];
    if (word.len >= sizeof upper)
        return NULL;

    for (size_t i = 0; i < word.len; i++) {
        uint8_t c = word.data[i];
        upper[i] = (char)(c >= 'a' && c <= 'z' ? c - 'a' + 'A' : c);
    }
    upper[word.len] = 0;
    return bsearch(upper, keywords, BASE_COUNT(keywords), sizeof *keywords, compare_to_keyword);
}

static const struct {
    int kind;
    const char *name;
} non_keyword_tokens[] = {
    {CQLI_TOKEN_END, "end of input"},
    {CQLI_TK_IDENT, "a name"},
    {CQLI_TK_QUOTED_NAME, "a quoted name"},
    {CQLI_TK_STRING, "a string"},
    {CQLI_TK_INTEGER, "an integer"},
    {CQLI_TK_FLOAT, "a number"},
    {CQLI_TK_BOOLEAN, "true or false"},
    {CQLI_TK_DURATION, "a duration"},
    {CQLI_TK_UUID, "a uuid"},
    {CQLI_TK_BLOB, "a blob"},
    {CQLI_TK_LP, "'('"},
    {CQLI_TK_RP, "')'"},
    {CQLI_TK_LB, "'{'"},
    {CQLI_TK_RB, "'}'"},
    {CQLI_TK_LT, "'<'"},
    {CQLI_TK_GT, "'>'"},
    {CQLI_TK_COMMA, "','"},
    {CQLI_TK_SEMI, "';'"},
    {CQLI_TK_COLON, "':'"},
    {CQLI_TK_DOT, "'.'"},
    {CQLI_TK_EQ, "'='"},
    {CQLI_TK_NE, "'!='"},
    {CQLI_TK_LE, "'<='"},
    {CQLI_TK_GE, "'>='"},
    {CQLI_TK_LS, "'['"},
    {CQLI_TK_RS, "']'"},
    {CQLI_TK_QMARK, "'?'"},
    {CQLI_TK_PLUS, "'+'"},
    {CQLI_TK_MINUS, "'-'"},
    {CQLI_TK_STAR, "'*'"},
    {CQLI_TK_SLASH, "'/'"},
    {CQLI_TK_PERCENT, "'%'"},
    {CQLI_TK_PLUS_EQ, "'+='"},
    {CQLI_TK_MINUS_EQ, "'-='"},
    {CQLI_TK_RANGE, "'..'"},
    {CQLI_TK_HINT, "a type hint"},
};

const char *cqli_token_name(int kind)
{
    for (size_t i = 0; i < BASE_COUNT(non_keyword_tokens); i++)
        if (non_keyword_tokens[i].kind == kind)
            return non_keyword_tokens[i].name;
    /* The search runs backwards so that TABLE is found before its synonym COLUMNFAMILY. */
    for (size_t i = BASE_COUNT(keywords); i-- > 0;)
        if (keywords[i].token == kind)
            return keywords[i].word;
    return NULL;
}
