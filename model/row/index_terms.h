/* Secondary index terms: the byte strings under which indexes find a row (docs/formats/index.md).
 *
 * A term is an indexed value, element or key encoded as one ascending clustering component
 * (model/type/key.h); a map entry is two components. Terms therefore compare with memcmp() as their
 * values do, and no term is a prefix of another. An index with an analysis (model/text/analyzer.h)
 * encodes the analyzed text instead. Terms are truncated to MODEL_INDEX_TERM_LEN_MAX
 * bytes, so a lookup may return extra rows but never misses one. The reader must filter the rows
 * again, as model_rows does with the command's filters.
 *
 * An indexer describes a table's indexes to the store, which does not know the column types. It is
 * immutable. The functions are thread-safe and do no I/O. */
#ifndef MODEL_ROW_INDEX_TERMS_H
#define MODEL_ROW_INDEX_TERMS_H

#include "model/row/read.h"
#include "model/schema/index_options.h"

#define MODEL_INDEX_TERM_LEN_MAX 1024

/* Checks the indexed values of a row before it is written. Returns INVALID for a vector that is not
 * usable (model/row/nearest.h) and, as Cassandra does, for a value longer than 65,534 bytes.
 * Storage-attached indexes have no size limit. */
BASE_MUST int model_index_check_row(const struct model_table *table, struct base_slice row,
                                    struct base_err *err);
/* Checks the size of a query operand for an indexed column in the same way. Returns INVALID if it
 * is longer than 65,535 bytes. */
BASE_MUST int model_index_check_operand(const struct model_table *table, uint32_t column,
                                        struct base_slice operand, struct base_err *err);

struct model_indexer;
/* Creates an indexer with one reference from a deep copy of the table's index definitions. Succeeds
 * with `*out` set to NULL if the table has no indexes. Fails with NOMEM. */
BASE_MUST int model_indexer_new(const struct model_table *table, struct model_indexer **out,
                                struct base_err *err);
struct model_indexer *model_indexer_acquire(struct model_indexer *ix); /* accepts NULL */
void model_indexer_release(struct model_indexer *ix);

/* Returns the number of indexes. They are numbered from 0 in order of ascending id. */
size_t model_indexer_count(const struct model_indexer *ix);
uint32_t model_indexer_id(const struct model_indexer *ix, size_t index);
/* Returns whether the index finds whole partitions rather than rows, that is, whether it is on a
 * partition key component or a static column. */
bool model_indexer_is_partition_level(const struct model_indexer *ix, size_t index);

/* A vector index is numbered like the others, but has no terms and serves no lookup. */
struct model_vector_index {
    uint32_t column; /* id */
    uint32_t dimensions;
    enum model_metric metric;
};
/* Returns the definition of a vector index on a regular column, or NULL for any other index. A
 * vector index on a static column thus stays empty, and searches of that column are exact. */
const struct model_vector_index *model_indexer_get_vector(const struct model_indexer *ix,
                                                          size_t index);

/* Callback that receives each term at least once. `term` is valid only during the call. A result
 * other than BASE_OK ends the iteration. */
typedef int model_index_emit_fn(void *ctx, size_t index, struct base_slice term);
struct model_index_emit {
    model_index_emit_fn *fn;
    void *ctx;
    struct base_buf *scratch; /* working space; its contents are overwritten */
};
/* These three functions emit the terms of a partition key, a static row and a row. Dead cells and
 * values that are invalid for their type have no terms. Expiry is ignored. They fail with NOMEM,
 * CORRUPT (the row does not decode) or the result of `fn`. */
BASE_MUST int model_indexer_emit_key_terms(const struct model_indexer *ix, struct base_slice pkey,
                                           const struct model_index_emit *emit);
BASE_MUST int model_indexer_emit_static_terms(const struct model_indexer *ix, struct base_slice row,
                                              const struct model_index_emit *emit);
BASE_MUST int model_indexer_emit_row_terms(const struct model_indexer *ix, struct base_slice ckey,
                                           struct base_slice row,
                                           const struct model_index_emit *emit);
/* Emits the term MODEL_RANK_NULL for each index that orders a regular column, if this version of a
 * row may make the column null in a merged row (docs/formats/index.md). Fails like those above. */
BASE_MUST int model_indexer_emit_null_terms(const struct model_indexer *ix, struct base_slice row,
                                            const struct model_index_emit *emit);
/* Replaces the contents of `out` with the term of a scalar value in an index without analysis.
 * Fails with CORRUPT, NOMEM or LIMIT. */
BASE_MUST int model_index_make_term(const struct model_type *type, struct base_slice value,
                                    struct base_buf *out);
/* Returns whether any index is on a partition key component. */
bool model_indexer_has_key_terms(const struct model_indexer *ix);

/* Returns whether `index` finds the rows for `op`, which is EQ, CONTAINS, CONTAINS KEY or ENTRY. */
bool model_index_supports_match(const struct model_index *index, enum model_filter_op op);
bool model_index_is_lower_bound(enum model_filter_op op); /* GT or GE */
/* Returns an index of the table that finds all rows that match `filter`, or NULL. The operand is
 * not examined. Bounds and IN are served on scalar columns; bounds only if the index has no
 * analysis. An analyzed index also serves an exact comparison, because equal texts have equal
 * analyzed forms. */
const struct model_index *model_index_find(const struct model_table *table,
                                           const struct model_filter *filter);
/* Returns an index that can apply a rank limit on the column, which may be NULL, or else NULL. */
const struct model_index *model_index_find_ordered(const struct model_table *table,
                                                   const struct model_column *column);
/* Returns whether both filters are bounds on the same column, which one lookup serves together. */
bool model_index_bounds_same_column(const struct model_filter *a, const struct model_filter *b);
/* Returns whether the table has an index that serves `filter` and would narrow the command. An
 * index of whole partitions does not narrow a single-partition read. */
bool model_index_can_narrow(const struct model_table *table, const struct model_read *cmd,
                            const struct model_filter *filter);
/* Chooses the filter for an index read when no match counts are available. Returns the first filter
 * that an index serves, preferring indexes of rows to those of partitions. Returns NULL if there is
 * none or `no_index` is set. */
const struct model_filter *model_index_choose_filter(const struct model_table *table,
                                                     const struct model_read *cmd);

/* A range of terms. An empty bound means that there is none. */
struct model_term_range {
    struct base_slice lo, hi;
    bool excludes_lo, excludes_hi;
};
/* A search in one index. Every matching row has a term in one of the ranges. */
struct model_index_lookup {
    size_t index;                    /* position of the index in the indexer */
    struct model_term_range *ranges; /* ascending, disjoint and not empty */
    size_t range_count;              /* 0 if no row can match */
};
/* Sets *out to the lookup that serves the command's filter number `at`, together with all other
 * bounds on its column if it is a bound. The result is allocated in the arena. out->ranges is NULL
 * if no index would narrow the command. Fails with NOMEM. */
BASE_MUST int model_indexer_find_lookup(const struct model_indexer *ix,
                                        const struct model_read *cmd, size_t at,
                                        struct base_arena *arena, struct model_index_lookup *out);
/* Returns whether the lookup is for exactly one term, ranges[0].lo. */
bool model_index_lookup_is_single(const struct model_index_lookup *lookup);
bool model_index_lookup_has_term(const struct model_index_lookup *lookup, struct base_slice term);

#endif
