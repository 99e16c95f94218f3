/* A row decoded for expression evaluation. It is loaded once and has one slot per column. */
#ifndef CQL_EXPR_ROW_H
#define CQL_EXPR_ROW_H

#include "cql/core/execution.h"

/* The set of columns that a statement reads. Immutable after preparation. */
struct cqli_fetch {
    const struct model_table *table;
    bool *wanted;                 /* indexed like table->columns */
    uint32_t *statics, *regulars; /* column indexes, in ascending order of column id */
    size_t static_count, regular_count;
    size_t clustering_count; /* leading clustering columns to decode, through the last wanted one */
    bool partition_key;
    uint32_t *ids; /* static and regular column ids in ascending order, for model_read */
    size_t id_count;
};

struct cqli_row_slot {
    struct cql_value value;
    size_t at; /* offset in `scratch` plus 1; 0 if the value is not in `scratch` */
};
struct cqli_row {
    const struct cqli_fetch *fetch;
    /* Holds the results of writetime and ttl. The caller resets it between rows. */
    struct base_arena *arena;
    int64_t now_s;
    struct model_live_row live;
    struct cqli_row_slot *slots; /* indexed like table->columns */
    struct base_slice *pk_values;
    struct base_buf pkey, pk, scratch; /* `pkey` is the partition key currently in the slots */
};

#endif
