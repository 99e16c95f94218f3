/* Floating-point formatting, shared by JSON and the CQL types. */
#ifndef BASE_DIGITS_H
#define BASE_DIGITS_H

#include <stddef.h>

/* Writes the shortest text that parses back to the same double (or float), regardless of locale,
 * and returns its length. The text has a fraction or an exponent ("1.0", "1e+300"), or is NaN,
 * Infinity or -Infinity. `text` must hold 32 bytes. */
size_t basei_double_print(double v, char *text);
size_t basei_float_print(float v, char *text);

#endif
