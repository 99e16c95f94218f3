/* Quoting of names and paths for statements and commands that are built with a format string.
 *
 * The functions are pure. They return their text by value, so `base_quote(…).text` is valid until
 * the end of the full expression. A text that does not fit is cut off without its closing quote, so
 * that it is a syntax error and never another name. */
#ifndef BASE_QUOTE_H
#define BASE_QUOTE_H

#include "base/bytes.h"

struct base_quoted {
    char text[640]; /* NUL-terminated */
};

/* Returns `text` as a string literal of CQL and SQL. */
struct base_quoted base_quote(struct base_slice text);

/* Returns `text` as one word of a POSIX shell. It has quotes only if it needs them. */
struct base_quoted base_quote_for_shell(const char *text);

#endif
