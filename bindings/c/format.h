/* The format strings of Arrow's C data interface. */
#ifndef BINDINGS_C_FORMAT_H
#define BINDINGS_C_FORMAT_H

#include "model/sql/time.h"

/* What the values of a field mean. */
enum arrowi_family {
    ARROWI_NULL,
    ARROWI_BOOL,
    ARROWI_SIGNED,
    ARROWI_UNSIGNED,
    ARROWI_FLOAT,
    ARROWI_DECIMAL,
    ARROWI_TEXT,
    ARROWI_BINARY,
    ARROWI_INSTANT, /* a date or a timestamp */
    ARROWI_TIME,
    ARROWI_DURATION,
    ARROWI_INTERVAL,
    ARROWI_LIST, /* this and the following families have children */
    ARROWI_MAP,
    ARROWI_STRUCT,
};

struct arrowi_format {
    const char *code; /* the format string */
    const char *name;
    enum arrowi_family family;
    enum { ARROWI_FIXED, ARROWI_OFFSETS, ARROWI_VIEWS } layout;
    int32_t width; /* bytes in a value or an offset; elements in a fixed-size list */
    enum model_type_kind inferred; /* the type of a new column, or 0 */
    int64_t unit_ns;               /* of a temporal value */
    int32_t precision, scale;      /* of a decimal */
};

/* Parses a format string, which *out borrows. Returns false if it is not supported. */
BASE_MUST bool arrowi_parse_format(const char *text, struct arrowi_format *out);

/* Returns the unit in which the values of a type of the kind TIMESTAMP are stored. */
static inline int64_t arrowi_get_timestamp_unit_ns(const struct model_type *type)
{
    return type == &model_sql_datetime_us ? 1000 : 1000000;
}

#endif
