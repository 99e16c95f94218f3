/* A minimal tokenizer for SQL and CQL text. It recognizes words, quoted strings and identifiers,
 * and comments. Every other character is a token of its own. */
#ifndef MODEL_SQL_TEXT_TOKEN_H
#define MODEL_SQL_TEXT_TOKEN_H

#include "base/bytes.h"

/* Returns true if the byte can be part of an unquoted word. */
bool sql_is_word_byte(uint8_t c);
/* Returns the next token and advances *text past it. The token points into the text and includes
 * its quotes. It is empty at the end of the text. */
struct base_slice sql_next_token(struct base_slice *text);
/* Returns true if the token is in any of SQLite's four kinds of quotes. */
bool sql_is_quoted(struct base_slice token);
/* Returns true if the token is quoted, or is a word that does not start with a digit. */
bool sql_is_name(struct base_slice token);
/* Returns the token without its quotes, if it has any. Doubled quotes are not unescaped. */
struct base_slice sql_strip_quotes(struct base_slice token);
/* Returns true if the token equals `word`, ignoring ASCII case. */
static inline bool sql_token_is(struct base_slice token, const char *word)
{
    return token.len == strlen(word) && base_slice_equal_nocase(token, base_slice_str(word));
}
/* Does the same for any of `words`, which are separated by single spaces. */
bool sql_is_one_of(struct base_slice token, const char *words);
/* Returns true if the token spells `name`, with or without quotes and ignoring ASCII case. */
bool sql_may_be_name(struct base_slice token, struct base_slice name);
/* Advances *text past the first token that is `word`. Returns false, at the end of the text, if
 * there is none. */
bool sql_skip_past(struct base_slice *text, const char *word);
/* Advances *text past the parenthesis that closes one already read. Returns true if the word
 * COLLATE occurs in between. */
bool sql_skip_parenthesized(struct base_slice *text);

#endif
