/* The options of a storage-attached index and the columns that accept them (index_rules.c). */
#ifndef MODEL_SCHEMA_INDEX_OPTIONS_H
#define MODEL_SCHEMA_INDEX_OPTIONS_H

#include "model/schema/schema.h"

/* A Boolean option. The value other than its default enables one step of text analysis. */
struct model_index_option {
    const char *name;
    uint8_t step; /* one enum model_analysis bit */
    bool default_value;
};
enum { MODEL_INDEX_OPTION_COUNT = 3 };
/* All options, sorted by name. */
extern const struct model_index_option model_index_options[MODEL_INDEX_OPTION_COUNT];

/* Returns "true" or "false", or NULL if the definition of the index does not name the option. */
const char *model_index_get_option(const struct model_index *index,
                                   const struct model_index_option *option);
/* Returns whether any index of the table names an option. */
bool model_table_has_index_options(const struct model_table *table);
/* Returns the type of the values, elements or keys that an index covers. For ENTRIES that is the
 * map itself. The target must be valid for `type`. */
const struct model_type *model_index_get_term_type(const struct model_type *type,
                                                   enum model_index_target target);

#endif
