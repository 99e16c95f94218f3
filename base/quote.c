/* Quoting of names and paths (quote.h). */
#include "base/quote.h"

#define PLAIN_IN_SHELL "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_-+.,/:@"

/* Encloses `text` in `quote`, and puts `escape` before each apostrophe. */
static struct base_quoted enclose(struct base_slice text, const char *quote, const char *escape)
{
    struct base_quoted out = {{0}};
    char *at = stpcpy(out.text, quote);
    for (size_t i = 0; i < text.len; i++) {
        if (at > out.text + sizeof out.text - 8)
            return out;
        at = stpcpy(at, text.data[i] == '\'' ? escape : "");
        *at++ = (char)text.data[i];
    }
    *at = *quote;
    return out;
}

struct base_quoted base_quote(struct base_slice text)
{
    return enclose(text, "'", "'");
}

struct base_quoted base_quote_for_shell(const char *text)
{
    const size_t len = strspn(text, PLAIN_IN_SHELL);
    return enclose(base_slice_str(text), len && len < 512 && !text[len] ? "" : "'", "'\\'");
}
