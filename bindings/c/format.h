/* The format strings of Arrow's C data interface. */
#ifndef BINDINGS_C_FORMAT_H
#define BINDINGS_C_FORMAT_H

#include "model/sql/time.h"

/* What the values of a field mean. */
enum capi_family {
    CAPI_NULL,
    CAPI_BOOL,
    CAPI_SIGNED,
    CAPI_UNSIGNED,
    CAPI_FLOAT,
    CAPI_DECIMAL,
    CAPI_TEXT,
    CAPI_BINARY,
    CAPI_INSTANT, /* a date or a timestamp */
    CAPI_TIME,
    CAPI_DURATION,
    CAPI_INTERVAL,
    CAPI_LIST,
    CAPI_MAP,
    CAPI_STRUCT,
};

static inline bool capi_has_children(enum capi_family family)
{
    return family == CAPI_LIST || family == CAPI_MAP || family == CAPI_STRUCT;
}

struct capi_format {
    const char *code; /* the format string */
    const char *name;
    enum capi_family family;
    enum { CAPI_FIXED, CAPI_OFFSETS, CAPI_VIEWS } layout;
    int32_t width; /* bytes in a value or an offset; elements in a fixed-size list */
    enum model_type_kind inferred; /* the type of a new column, or 0 */
    int64_t unit_ns;               /* of a temporal value */
    int32_t precision, scale;      /* of a decimal */
};

/* Parses a format string, which *out borrows. Returns false if it is not supported. */
BASE_MUST bool capi_parse_format(const char *text, struct capi_format *out);

/* Returns the unit in which the values of a type of the kind TIMESTAMP are stored. */
static inline int64_t capi_get_timestamp_unit_ns(const struct model_type *type)
{
    return model_sql_is_datetime_us(type) ? 1000 : 1000000;
}

#endif
