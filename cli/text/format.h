/* Formatting of CQL values as cqlsh prints them in result tables and in COPY TO files. These
 * functions depend on neither the clock nor the locale. */
#ifndef CLI_TEXT_FORMAT_H
#define CLI_TEXT_FORMAT_H

#include "base/bytes.h"

struct model_type;
struct cql_value;

/* Output text with its display width. Colour codes take no columns, and a wide character takes
 * two. */
struct cli_text {
    struct base_buf *out; /* buffer to append to */
    size_t width;         /* terminal columns appended since this field was zeroed */
    bool colours;
};

#define CLI_RED "\033[0;1;31m"
#define CLI_GREEN "\033[0;1;32m"
#define CLI_YELLOW "\033[0;1;33m"
#define CLI_BLUE "\033[0;1;34m"
#define CLI_MAGENTA "\033[0;1;35m"
#define CLI_CYAN "\033[0;1;36m"
#define CLI_WHITE "\033[0;1;37m"
#define CLI_DARK_MAGENTA "\033[0;35m"
#define CLI_PLAIN "\033[0m"

/* As float_digits or double_digits, this selects as many digits as preserve the value. */
#define CLI_DIGITS_EXACT UINT32_MAX

struct cli_format {
    unsigned float_digits, double_digits; /* decimal places, or all digits with an exponent */
    bool milliseconds; /* print three fractional digits in timestamps instead of six */
    const char *true_text, *false_text; /* text of true and false */
    const char *null;                   /* text of a null, also inside a tuple or UDT */
    char decimal_separator;             /* normally '.' */
    const char *thousands;              /* thousands separator; "" for none */
    /* Write text values without escaping control characters, as COPY TO does. */
    bool raw_text;
    /* strftime() format for timestamps, with %f for microseconds. NULL selects cqlsh's default. */
    const char *date_time_format;
};
extern const struct cli_format cli_format_shell, cli_format_copy;

/* Appends a formatted value to `out`. A null is printed as `format->null` in red, and bytes that
 * are not a valid value of the type are printed as a blob. Can fail with BASE_E_NOMEM or
 * BASE_E_LIMIT. */
BASE_MUST int cli_format_value(const struct cli_format *format, const struct model_type *type,
                               const struct cql_value *value, struct cli_text *out);
/* Appends a name, such as a column name, with control characters escaped. */
BASE_MUST int cli_format_name(struct base_slice name, const char *colour, struct cli_text *out);
/* Returns the number of terminal columns that UTF-8 text occupies. */
size_t cli_format_width(struct base_slice text);

#endif
