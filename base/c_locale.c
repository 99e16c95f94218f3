/* Formatting of text that people read (base/c_locale.h). */
#include "base/c_locale.h"

#include <stdio.h>

#include "base/json.h"

size_t base_utf8_repair(void *text, size_t len)
{
    uint8_t *bytes = text;
    size_t kept = 0;
    if (base_utf8_valid(base_slice(text, len)))
        return len;

    for (size_t at = 0, end; at < len; at = end) {
        const uint8_t first = bytes[at];
        const size_t whole = first < 0xc0 || first > 0xf7 ? 1
                             : first < 0xe0               ? 2
                             : first < 0xf0               ? 3
                                                          : 4;
        for (end = at + 1; end < len && end < at + whole && (bytes[end] & 0xc0) == 0x80;)
            end++;

        /* A byte within a word is not a cut, but a letter in another encoding. */
        if (base_utf8_valid(base_slice(bytes + at, end - at))) {
            memmove(bytes + kept, bytes + at, end - at);
            kept += end - at;
        } else if (end == at + whole || (end < len && base_is_letter(bytes[end]))) {
            bytes[kept++] = '?';
        }
    }
    return kept;
}

void base_vformat(char *text, size_t size, const char *fmt, va_list args)
{
    BASE_USE_C_LOCALE();
    const bool has_failed = vsnprintf(text, size, fmt, args) < 0;
    text[has_failed ? 0 : base_utf8_repair(text, strlen(text))] = 0;
}

void base_format(char *text, size_t size, const char *fmt, ...)
{
    va_list args;
    va_start(args, fmt);
    base_vformat(text, size, fmt, args);
    va_end(args);
}
