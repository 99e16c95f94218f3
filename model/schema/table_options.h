/* Table option descriptors. Each gives an option's CQL name and how to parse, store, display and
 * set it. The list is in table_options.c. */
#ifndef MODEL_SCHEMA_TABLE_OPTIONS_H
#define MODEL_SCHEMA_TABLE_OPTIONS_H

#include "model/schema/table.h"

enum model_table_option_kind {
    MODEL_OPTION_I32,
    MODEL_OPTION_DOUBLE,
    MODEL_OPTION_BOOL,
    MODEL_OPTION_TEXT,
    MODEL_OPTION_MAP
};
struct model_table_option {
    const char *name; /* also the column of system_schema.tables */
    enum model_table_option_kind kind;
    size_t offset; /* in struct model_table_options */
    /* 1-based position in the encoding, or for a BOOL its bit in the flags byte
     * (docs/formats/catalog.md). */
    unsigned stored;
    double number; /* default of an I32, DOUBLE or BOOL; `text` and `map` hold the other defaults */
    struct base_slice text;
    struct model_options map;
    int32_t min, max;     /* I32: the range that CQL accepts */
    const char *off, *on; /* BOOL: keywords used instead of false and true, or NULL */
    const char *package;  /* MAP: Java package of the `class` entry */
    /* When system_schema shows the value. Newer options are null there while they have their
     * default, because older nodes do not know them. */
    enum { MODEL_OPTION_ALWAYS, MODEL_OPTION_UNLESS_DEFAULT } in_schema;
};
extern const struct model_table_option model_table_option_list[];
extern const size_t model_table_option_count;
/* A pointer to an option's value. The option's kind selects the member. */
union model_table_option_ref {
    void *any;
    int32_t *i32;
    double *number;
    bool *flag;
    struct base_slice *text;
    struct model_options *map;
};
/* Returns a pointer to the value of the option `option` within `options`. */
static inline union model_table_option_ref
model_table_option_get_ref(const struct model_table_options *options,
                           const struct model_table_option *option)
{
    return (union model_table_option_ref){.any = (char *)(uintptr_t)options + option->offset};
}
/* Returns true if the option `option` has the same value in `a` and `b`. */
bool model_table_option_equal(const struct model_table_option *option,
                              const struct model_table_options *a,
                              const struct model_table_options *b);

#endif
