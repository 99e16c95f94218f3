/* The options of a storage-attached index and the columns that accept them (index_rules.c). */
#ifndef MODEL_SCHEMA_INDEX_OPTIONS_H
#define MODEL_SCHEMA_INDEX_OPTIONS_H

#include "model/schema/table.h"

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

/* Vector indexes. */

/* The distance between two vectors. These numbers are stored and sent. */
enum model_metric {
    MODEL_METRIC_NONE,
    MODEL_METRIC_COSINE,      /* 1 minus the cosine of their angle, from 0 to 2; the default */
    MODEL_METRIC_DOT_PRODUCT, /* their negated dot product */
    MODEL_METRIC_EUCLIDEAN,   /* the length of their difference */
};
#define MODEL_INDEX_DIMENSIONS_MAX 16384u
enum { MODEL_METRIC_NAME_LEN_MAX = 16 };

/* Returns "cosine", "dot_product" or "euclidean". The metric must not be NONE. */
const char *model_metric_get_name(enum model_metric metric);
/* Returns the metric with this name in any case, or NONE. */
enum model_metric model_metric_parse(struct base_slice name);
/* Sets the option similarity_function and keeps its spelling, as Cassandra does. Returns false if
 * no metric has this name. */
bool model_index_set_metric(struct model_index *index, struct base_slice name);
/* Returns the metric of a vector index as its definition spells it. The bytes are in `text`. */
struct base_slice model_index_spell_metric(const struct model_index *index,
                                           char text[MODEL_METRIC_NAME_LEN_MAX]);
/* Returns n if the type is vector<float, n>, and otherwise 0. */
uint32_t model_type_get_float_dimensions(const struct model_type *type);
/* Returns the vector index on the column with this id, or NULL. A column has at most one. Columns
 * of the primary key have none. */
const struct model_index *model_index_find_vector(const struct model_table *table, uint32_t column);
bool model_table_has_vector_index(const struct model_table *table);

#endif
