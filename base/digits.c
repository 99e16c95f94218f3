/* Shortest round-trip formatting of doubles and floats (base/digits.h). */
#include <float.h>
#include <math.h>
#include <stdlib.h>
#include <string.h>

#include "base/assert.h"
#include "base/digits.h"

/* glibc returns a static object for the C locale, so this does not allocate. */
locale_t basei_c_locale(void)
{
    return newlocale(LC_ALL_MASK, "C", (locale_t)0);
}

size_t basei_nonfinite_print(double v, char *text)
{
    const char *name = isnan(v) ? "NaN" : v > 0 ? "Infinity" : "-Infinity";
    size_t len = strlen(name);
    memcpy(text, name, len + 1);
    return len;
}

/* Formats `v` with "%.*g" and appends ".0" if the result has neither a point nor an exponent. The
 * caller must have selected the C locale. */
static size_t print_digits(double v, int digits, char *text)
{
    int len = snprintf(text, 32, "%.*g", digits, v);
    BASE_ASSERT(len > 0 && len < 30);
    if (!strpbrk(text, ".e"))
        len += snprintf(text + len, 3, ".0");
    return (size_t)len;
}

/* The search starts at 15 digits (6 for a float), because that precision already yields any shorter
 * form that round-trips. Subnormal numbers have less precision, so they start at 2. */
size_t basei_double_print(double v, char *text)
{
    if (!isfinite(v))
        return basei_nonfinite_print(v, text);
    locale_t c = basei_c_locale(), before = uselocale(c);
    size_t len = 0;
    for (int digits = fabs(v) < DBL_MIN ? 2 : 15; digits <= 17; digits++) {
        len = print_digits(v, digits, text);
        if (strtod_l(text, NULL, c) == v)
            break;
    }
    uselocale(before);
    return len;
}

size_t basei_float_print(float v, char *text)
{
    if (!isfinite(v))
        return basei_nonfinite_print((double)v, text);
    locale_t c = basei_c_locale(), before = uselocale(c);
    size_t len = 0;
    for (int digits = fabsf(v) < FLT_MIN ? 2 : 6; digits <= 9; digits++) {
        len = print_digits((double)v, digits, text);
        if (strtof_l(text, NULL, c) == v)
            break;
    }
    uselocale(before);
    return len;
}
