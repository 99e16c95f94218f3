/* The line of a slow statement (slow_line.h). Its text is redacted here, so no value leaves the
 * process. */
#include "vtab/sqlite/slow_line.h"

#include <ctype.h>
#include <inttypes.h>

#include "model/sql/text/token.h"
#include "node/client.h"
#include "vtab/sqlite/value.h"

SQLITE_EXTENSION_INIT3

/* Returns true if a token may be a value. SQLite takes a name in double quotes for a string if no
 * column has it, so only the names of tables and columns are known to be harmless. */
static bool may_be_value(const struct vtabi_slow_line *line, struct base_slice token)
{
    if (token.data[0] == '"')
        return !line->is_name(line->ctx, token);
    return token.data[0] == '\'' || isdigit(token.data[0]) || sql_token_is(token, "true") ||
           sql_token_is(token, "false");
}

/* Appends `text` without its comments, and with a question mark for each literal. Returns false if
 * it has stopped early. It does so when `out` is full, and at a parenthesis whose contents do not
 * follow SQL's rules: the arguments of a virtual table, or the suffix of a parameter `$name(…)`. */
static bool put_redacted(struct base_buf *out, const struct vtabi_slow_line *line)
{
    struct base_slice text = line->text;
    bool in_number = false, in_parameter = false, is_definition = false;

    for (struct base_slice token, last = {0}; (token = sql_next_token(&text)).len; last = token) {
        const bool follows_space = last.len && last.data + last.len < token.data;
        const uint8_t first = token.data[0];

        /* The tokenizer splits a number at its point and at the sign of its exponent. */
        if (in_number && !follows_space &&
            (first == '.' || base_is_alphanumeric(first) ||
             (strchr("+-", first) && strchr("eE", token.data[-1]))))
            continue;
        if (first == '(' && (is_definition || (in_parameter && !follows_space)))
            return false;

        in_number = isdigit(first);
        in_parameter =
            strchr("$@:#", first) || (in_parameter && !follows_space && sql_is_word_byte(first));
        is_definition |= sql_token_is(token, "virtual") && sql_token_is(last, "create");

        base_buf_add(out, " ", follows_space);
        base_buf_add_slice(out, may_be_value(line, token) ? BASE_SLICE_LIT("?") : token);
        if (base_buf_end(out) != BASE_OK)
            return false;
    }
    return true;
}

void vtabi_write_slow_line(struct node_session *session, const struct vtabi_slow_line *line)
{
    char bytes[NODE_SLOW_LINE_MAX];
    struct base_buf out = base_buf_fixed(bytes, sizeof bytes - sizeof " ...");

    base_buf_add_slice(&out, line->heading);
    if (line->omitted)
        base_buf_addf(&out, ", %" PRIu64 " earlier statements were not logged", line->omitted);
    base_buf_add_str(&out, line->has_failed ? ", failed: " : ": ");
    const bool is_whole = put_redacted(&out, line);
    strcpy(bytes + out.len, is_whole ? "" : " ...");

    sqlite3_log(SQLITE_NOTICE, "ringlet: %s", bytes);
    node_log_statement(session, base_slice_str(bytes), line->may_wait);
}
