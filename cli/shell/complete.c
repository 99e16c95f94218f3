/* Tab completion of keywords and of keyspace, table and column names.
 *
 * 1. Keywords come from a table of rules. Each rule matches the tokens before the current word and
 *    lists what may follow. The first match wins.
 * 2. Names are queried from the server on each completion. There are few of them, and without a
 *    cache they are never stale. */
#include "cli/shell/shell_private.h"
#include "cli/text/statement.h"

#include <ctype.h>
#include <strings.h>

enum { TOKENS_MAX = 256 };

/* The state of one completion request. */
struct context {
    struct cli_shell *shell;
    struct cli_token tokens[TOKENS_MAX]; /* the statement's tokens before the current word */
    size_t count;
    struct base_slice prefix; /* the part of the current word typed so far */
    struct cli_completions *out;
};

/* Adds `word` to the sorted completions if it starts with the prefix, ignoring case. */
static void offer_word(struct context *c, struct base_slice word)
{
    struct cli_completions *out = c->out;
    size_t at = 0;
    if (word.len < c->prefix.len || out->count == CLI_COMPLETIONS_MAX ||
        strncasecmp((const char *)word.data, (const char *)c->prefix.data, c->prefix.len) != 0)
        return;
    char *text = base_arena_strdup(&out->arena, word);
    while (text && at < out->count && strcmp(out->words[at], text) < 0)
        at++;
    if (!text || (at < out->count && strcmp(out->words[at], text) == 0))
        return;
    memmove(out->words + at + 1, out->words + at, (out->count - at) * sizeof *out->words);
    out->words[at] = text;
    out->count++;
}

/* Offers each word of a space-separated list. */
static void offer_words(struct context *c, const char *words)
{
    while (*words) {
        size_t len = strcspn(words, " ");
        offer_word(c, base_slice(words, len));
        words += len + (words[len] == ' ');
    }
}

/* Schema names. */

/* Offers an identifier, quoted if CQL requires it, followed by `suffix`. */
static void offer_name(struct context *c, struct base_slice name, const char *suffix)
{
    BASE_AUTO_BUF(text, 65536);
    bool is_unquoted = name.len > 0 && (islower(name.data[0]) != 0);
    for (size_t i = 0; i < name.len; i++)
        is_unquoted =
            is_unquoted && (islower(name.data[i]) || isdigit(name.data[i]) || name.data[i] == '_');
    int rc =
        base_buf_printf(&text, is_unquoted ? "%.*s%s" : "\"%.*s\"%s", BASE_SLICE_ARG(name), suffix);
    if (rc == BASE_OK)
        offer_word(c, base_buf_view(&text));
}

/* Offers each value of `column` of a schema table as a name, followed by `suffix`. */
static void offer_query(struct context *c, const char *column, const char *schema_table,
                        const char *where, const char *suffix)
{
    struct base_reader rows;
    struct cql_value cell;
    if (c->shell->lost)
        return;
    cli_shell_select(c->shell, &c->out->arena, 1, &rows, NULL, "SELECT %s FROM %s%s", column,
                     schema_table, where);
    while (cql_next_row(&rows, &cell, 1))
        offer_name(c, cell.bytes, suffix);
}

static void offer_keyspaces(struct context *c, const char *suffix)
{
    offer_query(c, "keyspace_name", "system_schema.keyspaces", "", suffix);
    offer_query(c, "keyspace_name", "system_virtual_schema.keyspaces", "", suffix);
}

/* Offers the values of column `column` of the schema table `schema_table`, for the rows of one
 * keyspace. */
static void offer_keyspace_objects(struct context *c, const char *column, const char *schema_table,
                                   const char *keyspace)
{
    char where[512];
    snprintf(where, sizeof where, " WHERE keyspace_name = '%s'", keyspace);
    if (!strchr(keyspace, '\''))
        offer_query(c, column, schema_table, where, "");
}

static void offer_tables(struct context *c, const char *keyspace)
{
    offer_keyspace_objects(c, "table_name", "system_schema.tables", keyspace);
    offer_keyspace_objects(c, "table_name", "system_virtual_schema.tables", keyspace);
    offer_keyspace_objects(c, "view_name", "system_schema.views", keyspace);
}

/* Offers completions where a table name is expected. After "KEYSPACE." these are that keyspace's
 * tables; otherwise they are the current keyspace's tables and all keyspaces. */
static void offer_table_names(struct context *c)
{
    if (c->count >= 2 && cli_token_is(&c->tokens[c->count - 1], ".")) {
        const char *keyspace = cli_token_copy_name(&c->tokens[c->count - 2], &c->out->arena);
        if (keyspace)
            offer_tables(c, keyspace);
        return;
    }
    if (c->shell->keyspace)
        offer_tables(c, c->shell->keyspace);
    offer_keyspaces(c, ".");
}

/* Offers the columns of the table named after FROM, INTO, UPDATE, TABLE, COPY or ON. Does nothing
 * if the statement names no usable table. */
static void offer_columns(struct context *c)
{
    static const char *const before[] = {"from", "into", "update", "table", "copy", "on"};
    for (size_t i = 0; i + 1 < c->count; i++) {
        bool found = false;
        char where[640];
        for (size_t b = 0; b < BASE_COUNT(before); b++)
            found = found || cli_token_is(&c->tokens[i], before[b]);

        const char *keyspace = c->shell->keyspace ? c->shell->keyspace : "";
        const char *table = found ? cli_token_copy_name(&c->tokens[i + 1], &c->out->arena) : NULL;
        if (table && i + 3 < c->count && cli_token_is(&c->tokens[i + 2], ".")) {
            keyspace = table;
            table = cli_token_copy_name(&c->tokens[i + 3], &c->out->arena);
        }
        if (!table)
            continue;

        snprintf(where, sizeof where, " WHERE keyspace_name = '%s' AND table_name = '%s'", keyspace,
                 table);
        if (!strchr(keyspace, '\'') && !strchr(table, '\''))
            offer_query(c, "column_name", "system_schema.columns", where, "");
        return;
    }
}

/* Completion rules. */

#define TYPES                                                                                      \
    "ascii bigint blob boolean counter date decimal double duration float frozen< inet int list< " \
    "map< set< smallint text time "                                                                \
    "timestamp timeuuid tinyint tuple< uuid varchar varint vector<"
#define DESCRIBED                                                                                  \
    "KEYSPACES KEYSPACE TABLES TABLE TYPES TYPE FUNCTIONS AGGREGATES INDEX CLUSTER SCHEMA FULL "   \
    "MATERIALIZED"
#define ANNOTATED "KEYSPACE TABLE COLUMN TYPE FIELD"
#define LEVELS "ANY ONE TWO THREE QUORUM ALL LOCAL_QUORUM EACH_QUORUM SERIAL LOCAL_SERIAL LOCAL_ONE"

enum names { NO_NAMES, KEYSPACES, TABLES, TYPES_OF_KEYSPACE, COLUMNS };
/* A completion rule. `names` selects the kind of schema names to offer in addition to the
 * keywords. */
static const struct rule {
    const char *first; /* first word of the statement; NULL matches any */
    const char *last;  /* space-separated words that precede the current word */
    const char *words; /* keywords to offer */
    enum names names;
} rules[] = {
    {NULL, "consistency", LEVELS, NO_NAMES},
    {"serial", "serial", "CONSISTENCY", NO_NAMES},
    {"tracing", "tracing", "ON OFF", NO_NAMES},
    {"expand", "expand", "ON OFF", NO_NAMES},
    {"paging", "paging", "ON OFF", NO_NAMES},
    {"capture", "capture", "OFF '", NO_NAMES},
    {"source", "source", "'", NO_NAMES},
    {"show", "show", "VERSION HOST SESSION REPLICAS", NO_NAMES},
    {"help", "help",
     "CAPTURE CLEAR CONSISTENCY COPY DESCRIBE EXIT EXPAND HELP HISTORY LOGIN PAGING SERIAL SHOW "
     "SOURCE TRACING",
     NO_NAMES},
    {NULL, "describe", DESCRIBED, TABLES},
    {NULL, "desc", DESCRIBED, TABLES},
    {NULL, "full", "SCHEMA", NO_NAMES},
    {"use", "use", "", KEYSPACES},
    {"comment", "comment", "ON", NO_NAMES},
    {"comment", "on", ANNOTATED, NO_NAMES},
    {"security", "security", "LABEL", NO_NAMES},
    {"security", "security label", "ON", NO_NAMES},
    {"security", "on", ANNOTATED, NO_NAMES},
    {NULL, "on keyspace", "", KEYSPACES},
    {NULL, "on table", "", TABLES},
    {NULL, "on column", "", TABLES},
    {NULL, "on type", "", TYPES_OF_KEYSPACE},
    {NULL, "on field", "", TYPES_OF_KEYSPACE},
    {NULL, "if", "EXISTS NOT", COLUMNS},
    {NULL, "if not", "EXISTS", NO_NAMES},
    {"create", "create",
     "KEYSPACE TABLE INDEX CUSTOM TYPE ROLE USER MATERIALIZED FUNCTION AGGREGATE", NO_NAMES},
    {"create", "keyspace", "IF", NO_NAMES},
    {"create", "table", "IF", TABLES},
    {"create", "type", "IF", NO_NAMES},
    {"create", "index", "IF ON", NO_NAMES},
    {"create", "exists on", "", TABLES},
    {"create", "with",
     "replication compaction compression comment gc_grace_seconds default_time_to_live CLUSTERING "
     "caching "
     "speculative_retry bloom_filter_fp_chance PASSWORD SUPERUSER LOGIN",
     NO_NAMES},
    {"create", "clustering", "ORDER", NO_NAMES},
    {"alter", "alter", "KEYSPACE TABLE TYPE ROLE USER MATERIALIZED", NO_NAMES},
    {"drop", "drop", "KEYSPACE TABLE INDEX TYPE ROLE USER MATERIALIZED FUNCTION AGGREGATE",
     NO_NAMES},
    {NULL, "keyspace", "IF", KEYSPACES},
    {NULL, "table", "IF", TABLES},
    {NULL, "type", "IF", TYPES_OF_KEYSPACE},
    {"truncate", "truncate", "TABLE", TABLES},
    {"list", "list", "ROLES USERS PERMISSIONS", NO_NAMES},
    {"begin", "begin", "BATCH TRANSACTION UNLOGGED COUNTER", NO_NAMES},
    {"begin", "unlogged", "BATCH", NO_NAMES},
    {NULL, "apply", "BATCH", NO_NAMES},
    {NULL, "commit", "TRANSACTION", NO_NAMES},
    {"select", "select", "* DISTINCT JSON COUNT(", COLUMNS},
    {NULL, "from", "", TABLES},
    {NULL, "into", "", TABLES},
    {"update", "update", "", TABLES},
    {"create", "on", "", TABLES},
    {"copy", "copy", "", TABLES},
    {NULL, "where", "TOKEN(", COLUMNS},
    {NULL, "and", "TOKEN(", COLUMNS},
    {NULL, "order", "BY", NO_NAMES},
    {NULL, "group", "BY", NO_NAMES},
    {NULL, "by", "", COLUMNS},
    {NULL, "set", "", COLUMNS},
    {NULL, "per", "PARTITION", NO_NAMES},
    {NULL, "partition", "LIMIT", NO_NAMES},
    {NULL, "allow", "FILTERING", NO_NAMES},
    {NULL, "using", "TTL TIMESTAMP", NO_NAMES},
    {"insert", "insert", "INTO", NO_NAMES},
    {"delete", "delete", "FROM", NO_NAMES},
    /* Fallbacks when no other rule matches, selected by the statement's first word. */
    {"select", "", "FROM WHERE AND AS IN CONTAINS KEY ORDER GROUP BY ASC DESC LIMIT PER ALLOW",
     COLUMNS},
    {"comment", "", "IS NULL", NO_NAMES},
    {"security", "", "IS NULL", NO_NAMES},
    {"insert", "", "VALUES ( JSON IF USING AND DEFAULT", COLUMNS},
    {"update", "", "USING SET WHERE AND IF IN", COLUMNS},
    {"delete", "", "FROM USING WHERE AND IF IN", COLUMNS},
    {"begin", "",
     "BATCH INSERT UPDATE DELETE APPLY INTO VALUES SET WHERE FROM USING AND LET SELECT IF THEN END "
     "COMMIT",
     COLUMNS},
    {"copy", "",
     "FROM TO WITH AND STDIN STDOUT HEADER DELIMITER QUOTE ESCAPE NULL PAGESIZE MAXROWS SKIPROWS "
     "SKIPCOLS TTL REQUESTTIMEOUT PAGETIMEOUT "
     "INGESTRATE MAXPARSEERRORS MAXINSERTERRORS ERRFILE",
     COLUMNS},
    {"create", "", "PRIMARY KEY STATIC WITH AND ASC DESC USING ON " TYPES, NO_NAMES},
    {"alter", "", "ADD DROP RENAME WITH AND TO IF " TYPES, COLUMNS},
};

/* Returns true if the tokens before the current word end with the space-separated `words`. */
static bool ends_with(const struct context *c, const char *words)
{
    const char *starts[8];
    size_t n = 0;
    for (const char *w = words; *w; w += strcspn(w, " "), w += *w == ' ')
        starts[n++] = w;
    if (c->count < n)
        return false;
    for (size_t i = 0; i < n; i++) {
        char word[32];
        snprintf(word, sizeof word, "%.*s", (int)strcspn(starts[i], " "), starts[i]);
        if (!cli_token_is(&c->tokens[c->count - n + i], word))
            return false;
    }
    return true;
}

static void offer_names(struct context *c, enum names names)
{
    switch (names) {
    case NO_NAMES:
        break;
    case KEYSPACES:
        offer_keyspaces(c, "");
        break;
    case TABLES:
        offer_table_names(c);
        break;
    case TYPES_OF_KEYSPACE:
        if (c->shell->keyspace)
            offer_keyspace_objects(c, "type_name", "system_schema.types", c->shell->keyspace);
        break;
    case COLUMNS:
        offer_columns(c);
        break;
    }
}

/* Offers the completions of the first matching rule. */
static void offer_completions(struct context *c)
{
    if (c->count == 0) {
        offer_words(c, "SELECT INSERT UPDATE DELETE BEGIN CREATE ALTER DROP TRUNCATE USE LIST "
                       "GRANT REVOKE COMMENT SECURITY DESCRIBE CONSISTENCY SERIAL TRACING "
                       "PAGING EXPAND SOURCE CAPTURE SHOW COPY HELP CLEAR LOGIN HISTORY EXIT QUIT");
        return;
    }

    if (cli_token_is(&c->tokens[c->count - 1], ".")) {
        offer_table_names(c);
        return;
    }

    for (size_t i = 0; i < BASE_COUNT(rules); i++) {
        const struct rule *r = &rules[i];
        if ((!r->first || cli_token_is(&c->tokens[0], r->first)) && ends_with(c, r->last)) {
            offer_words(c, r->words);
            offer_names(c, r->names);
            return;
        }
    }
}

void cli_shell_complete(struct cli_shell *shell, struct base_slice text,
                        struct cli_completions *out)
{
    struct base_slice statement, rest = text;
    struct context *c = &(struct context){.shell = shell, .out = out};

    memset(out, 0, sizeof *out);
    base_arena_init(&out->arena);

    while (cli_statement_next(&rest, &statement) == CLI_STATEMENT_READY)
        ;

    /* Find the partial word at the end of the text. */
    size_t at = rest.len;
    while (at > 0 &&
           (isalnum(rest.data[at - 1]) || rest.data[at - 1] == '_' || rest.data[at - 1] == '"'))
        at--;
    c->prefix = base_slice(rest.data + at, rest.len - at);

    struct base_slice before = base_slice(rest.data, at);
    struct cli_token token;
    bool is_unterminated = false;
    while ((token = cli_token_next(&before)).kind != CLI_TOKEN_END && c->count < TOKENS_MAX) {
        c->tokens[c->count++] = token;
        is_unterminated = token.kind == CLI_TOKEN_UNTERMINATED;
    }

    if (!is_unterminated && c->count < TOKENS_MAX)
        offer_completions(c);
    out->prefix_len = c->prefix.len;
}
