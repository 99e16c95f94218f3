/* Formatting and parsing in the "C" locale. The library runs on the threads of a host process that
 * may have called setlocale(), which changes the decimal point, the case of the letter I, and the
 * language of messages. base/bytes.h has the classes of characters. */
#ifndef BASE_C_LOCALE_H
#define BASE_C_LOCALE_H

#include <locale.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "base/assert.h"

/* Returns the "C" locale. glibc returns a static object, so the caller need not free it. */
static inline locale_t base_c_locale(void)
{
    return newlocale(LC_ALL_MASK, "C", (locale_t)0);
}

static inline void base_restore_locale(const locale_t *before)
{
    uselocale(*before);
}

/* Gives the calling thread the "C" locale until the end of the block. */
#define BASE_USE_C_LOCALE()                                                                        \
    __attribute__((cleanup(base_restore_locale), unused)) const locale_t locale_before =           \
        uselocale(base_c_locale())

/* Like snprintf() and vsnprintf(), for text that people read. The result is valid UTF-8 even if it
 * or an argument was truncated (base_utf8_repair()). `size` must not be 0. */
void base_format(char *text, size_t size, const char *fmt, ...) BASE_PRINTF(3, 4);
void base_vformat(char *text, size_t size, const char *fmt, va_list args) BASE_PRINTF(3, 0);

/* Makes `len` bytes valid UTF-8 in place, and returns their new number. It removes a character that
 * was cut short, and replaces other invalid bytes with question marks. */
size_t base_utf8_repair(void *text, size_t len);

static inline const char *base_strerror(int errnum)
{
    return strerror_l(errnum, base_c_locale());
}

static inline double base_strtod(const char *text, char **end)
{
    return strtod_l(text, end, base_c_locale());
}

static inline int base_strcasecmp(const char *a, const char *b)
{
    return strcasecmp_l(a, b, base_c_locale());
}

static inline int base_strncasecmp(const char *a, const char *b, size_t len)
{
    return strncasecmp_l(a, b, len, base_c_locale());
}

static inline const char *base_strcasestr(const char *text, const char *word)
{
    BASE_USE_C_LOCALE();
    return strcasestr(text, word);
}

#endif
