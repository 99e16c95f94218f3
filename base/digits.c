/* Shortest round-trip formatting of doubles and floats (base/digits.h). */
#include <float.h>
#include <math.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/assert.h"
#include "base/c_locale.h"
#include "base/digits.h"

/* Formats `v` with "%.*g" and the fewest digits, from `digits` on, that parse back to the same
 * float or double. Appends ".0" if the result has neither a point nor an exponent. */
static size_t print_shortest(double v, bool is_float, int digits, char *text)
{
    if (!isfinite(v))
        return (size_t)snprintf(text, 32, "%s%s", v < 0 ? "-" : "", isnan(v) ? "NaN" : "Infinity");
    BASE_USE_C_LOCALE();
    int len = 0;
    for (; digits <= (is_float ? FLT_DECIMAL_DIG : DBL_DECIMAL_DIG); digits++) {
        len = snprintf(text, 32, "%.*g", digits, v);
        if ((is_float ? (double)strtof_l(text, NULL, base_c_locale()) : base_strtod(text, NULL)) ==
            v)
            break;
    }
    BASE_ASSERT(len > 0 && len < 30);
    if (!strpbrk(text, ".e"))
        len += snprintf(text + len, 3, ".0");
    return (size_t)len;
}

/* The search starts at 15 digits (6 for a float), because that precision already yields any shorter
 * form that round-trips. Subnormal numbers have less precision, so they start at 2. */
size_t basei_double_print(double v, char *text)
{
    return print_shortest(v, false, fabs(v) < DBL_MIN ? 2 : 15, text);
}

size_t basei_float_print(float v, char *text)
{
    return print_shortest((double)v, true, fabsf(v) < FLT_MIN ? 2 : 6, text);
}
