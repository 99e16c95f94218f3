/* Tokenizer and statement splitter for the shell's input. These functions do no I/O and keep no
 * state. */
#ifndef CLI_TEXT_STATEMENT_H
#define CLI_TEXT_STATEMENT_H

#include "base/bytes.h"

enum cli_token_kind {
    CLI_TOKEN_END,
    CLI_TOKEN_WORD,
    CLI_TOKEN_NUMBER,
    CLI_TOKEN_QUOTED_NAME,
    CLI_TOKEN_STRING,
    CLI_TOKEN_SYMBOL,
    CLI_TOKEN_UNTERMINATED
};
/* A token. WORD is unquoted, NAME is "..." and STRING is '...' or $$...$$. OPEN is an unterminated
 * quote or comment, and END marks the end of the input. */
struct cli_token {
    enum cli_token_kind kind;
    struct base_slice text; /* including any quotes */
};
/* Returns the next token, skipping whitespace and comments, and advances `rest` past it. */
struct cli_token cli_token_next(struct base_slice *rest);
/* Returns true if the token is an unquoted word or a symbol equal to `word`, ignoring case. */
bool cli_token_is(const struct cli_token *token, const char *word);
/* Appends the token's text to `out`, removing the enclosing quotes and collapsing doubled ones. An
 * unquoted token is copied unchanged. Adds a terminating NUL that `out->len` does not count. */
BASE_MUST int cli_token_unquote(const struct cli_token *token, struct base_buf *out);
/* Appends the token like cli_token_unquote(), but converts an unquoted word to lower case. */
BASE_MUST int cli_token_identifier(const struct cli_token *token, struct base_buf *out);
/* Returns that text in `arena`, or NULL if the token is not an identifier or is too long. */
const char *cli_token_copy_name(const struct cli_token *token, struct base_arena *arena);

enum cli_statement_step { CLI_STATEMENT_READY, CLI_STATEMENT_INCOMPLETE, CLI_STATEMENT_NONE };
/* Finds the first statement in `rest`. Returns
 * - CLI_STATEMENT_READY after setting `*statement` to it, without its semicolon, and advancing
 *   `rest` past it;
 * - CLI_STATEMENT_INCOMPLETE if the statement is incomplete;
 * - CLI_STATEMENT_NONE if `rest` holds only whitespace and comments.
 *
 * Shell commands other than COPY also end at a newline. BEGIN ... APPLY BATCH and BEGIN ... COMMIT
 * TRANSACTION each count as one statement. */
enum cli_statement_step cli_statement_next(struct base_slice *rest, struct base_slice *statement);
/* Returns true if `word` names a shell command that ends at a newline. */
bool cli_statement_is_shell_command(struct base_slice word);

#endif
