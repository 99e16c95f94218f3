/* Summaries of statements (cql/cql.h). They come from the lexer alone, so that a node can refuse a
 * statement for much less than the cost of parsing it. */
#include "cql/cql.h"

#include "base/checksum.h"
#include "cql/parse/grammar.h"
#include "cql/parse/parse.h"
#include "model/schema/schema.h"

enum { TEXT_LEN_MAX = 2048 /* bytes that are examined after the verb */, NAME_LEN_MAX = 256 };

static bool is_data_statement(int kind)
{
    return kind == CQLI_TK_SELECT || kind == CQLI_TK_INSERT || kind == CQLI_TK_UPDATE ||
           kind == CQLI_TK_DELETE || kind == CQLI_TK_BEGIN;
}

static struct base_slice get_text(struct cqli_token token)
{
    return base_slice(token.start, token.len);
}

struct cql_summary cql_summarize(struct base_slice text, struct base_slice keyspace)
{
    struct cqli_lexer lexer = {text.data, text.data + text.len};
    struct cqli_token token = text.len ? cqli_lex(&lexer) : (struct cqli_token){0};
    struct cql_summary summary = {.keyspace = keyspace};
    const int verb = token.kind;
    if (!is_data_statement(verb))
        return summary;

    /* The limit counts from the verb, or else a long comment would hide the statement. */
    if (lexer.limit - lexer.cursor > TEXT_LEN_MAX)
        lexer.limit = lexer.cursor + TEXT_LEN_MAX;

    /* The table follows one of three keywords, and may be qualified. */
    while (token.kind > CQLI_TOKEN_END && token.kind != CQLI_TK_FROM &&
           token.kind != CQLI_TK_INTO && token.kind != CQLI_TK_UPDATE)
        token = cqli_lex(&lexer);
    summary.table = get_text(cqli_lex(&lexer));
    if ((token = cqli_lex(&lexer)).kind == CQLI_TK_DOT) {
        summary.is_qualified = true;
        summary.keyspace = summary.table;
        summary.table = get_text(cqli_lex(&lexer));
        token = cqli_lex(&lexer);
    }

    /* The first column of a WHERE tells a lookup by index and a read by key apart. */
    const struct cqli_token first =
        token.kind == CQLI_TK_WHERE ? cqli_lex(&lexer) : (struct cqli_token){0};
    bool has_list = false, has_condition = false, has_filter = false;
    for (; token.kind > CQLI_TOKEN_END; token = cqli_lex(&lexer)) {
        has_list |= token.kind == CQLI_TK_IN;
        has_condition |= token.kind == CQLI_TK_IF;
        has_filter |= token.kind == CQLI_TK_FILTERING;
    }

    summary.is_scan =
        verb == CQLI_TK_SELECT && (has_filter || !first.len || first.kind == CQLI_TK_TOKEN);
    summary.hash = summary.is_scan ? 1 : (uint64_t)(verb * 4 + has_list * 2 + has_condition);
    const struct base_slice parts[] = {summary.keyspace, summary.table,
                                       summary.is_scan ? (struct base_slice){0} : get_text(first)};
    for (size_t i = 0; i < BASE_COUNT(parts); i++)
        summary.hash = summary.hash * 31 + base_checksum(parts[i].data, parts[i].len);
    return summary;
}

/* Returns the name that a token spells, possibly in `buffer`. A table's name contains no quote. */
static struct base_slice get_name(struct base_slice token, uint8_t buffer[NAME_LEN_MAX])
{
    if (token.len > 2 && token.data[0] == '"')
        return base_slice(token.data + 1, token.len - 2);

    size_t len = 0;
    for (; len < token.len && len < NAME_LEN_MAX; len++)
        buffer[len] = base_to_lower(token.data[len]);
    return base_slice(buffer, len);
}

const struct model_table *cql_summary_find_table(const struct cql_summary *summary,
                                                 const struct model_schema *schema)
{
    uint8_t buffers[2][NAME_LEN_MAX];
    return model_schema_table(
        schema, summary->is_qualified ? get_name(summary->keyspace, buffers[0]) : summary->keyspace,
        get_name(summary->table, buffers[1]));
}
