/* The options of Cassandra's SASI indexes, which Ringlet's index of terms serves. The schema stores
 * the options as they were written, and index->analysis repeats what they imply. The functions are
 * thread-safe, and their results borrow from their arguments. */
#ifndef MODEL_SCHEMA_SASI_H
#define MODEL_SCHEMA_SASI_H

#include "model/schema/table.h"

struct model_sasi {
    bool is_contains;            /* the mode CONTAINS: a pattern may start with a wildcard */
    bool has_case_options;       /* NonTokenizingAnalyzer is in effect */
    uint8_t analysis;            /* enum model_analysis bits; 0 if there is a delimiter */
    struct base_slice delimiter; /* the character at which values are split, or empty */
};

static inline bool model_index_is_sasi(const struct model_index *index)
{
    return base_slice_equal(index->index_class,
                            BASE_SLICE_LIT("org.apache.cassandra.index.sasi.SASIIndex"));
}
/* Returns the settings of an index. They are all zero unless it is a SASI index. */
struct model_sasi model_sasi_get(const struct model_index *index);
/* Returns CONFIG unless Ringlet can serve the SASI index on `column`. Like Cassandra, it accepts
 * unknown options. */
BASE_MUST int model_sasi_check(const struct model_index *index, const struct model_column *column,
                               struct base_err *err);
/* Returns the first SASI index on the column with this id, or NULL. If `prefers_contains` is set,
 * one in the mode CONTAINS takes precedence. */
const struct model_index *model_sasi_find(const struct model_table *table, uint32_t column,
                                          bool prefers_contains);

#endif
