/* The vector index of an SSTable: lists of similar vectors, quantized to four bits a dimension
 * (docs/formats/vector_index.md). The file has the SSTable format, and is opened, cached, verified
 * and removed like any other component (lsm/index/index.h). Row keys are opaque here. Builders and
 * searches are not thread-safe, but any number of searches may share a component. */
#ifndef LSM_VECTOR_VECTOR_H
#define LSM_VECTOR_VECTOR_H

#include "lsm/sstable/sstable.h"
#include "model/row/nearest.h"

/* Building (builder.c). The functions fail with NOMEM, IO or NOSPACE, after which the builder can
 * only be closed. */

struct lsmi_vector_config {
    /* The file to write. The builder chooses the compression, block size and filter itself. */
    struct lsmi_sst_params file;
    /* Names a temporary file of up to 400 MB for the vectors that do not fit into memory. */
    const char *spool_path;
    enum model_metric metric;
    uint32_t dimensions;
    uint64_t memory_max; /* bytes; a large build needs about 3 MB even if this is less */
};
struct lsmi_vector_builder;
/* Creates the file, and copies what it needs of `config`. Close *out even after a failure. */
BASE_MUST int lsmi_vector_builder_open(const struct lsmi_vector_config *config,
                                       struct lsmi_vector_builder **out, struct base_err *err);
/* Adds a cell's value (big-endian floats) under a row key, which must not be empty. Keys may repeat
 * and come in any order. A value that has no distance under the metric is ignored. When the
 * temporary file is full, the call indexes its contents, which takes a few seconds. */
BASE_MUST int lsmi_vector_builder_add(struct lsmi_vector_builder *b, struct base_slice row_key,
                                      struct base_slice value, struct base_err *err);
/* Prevents that delay if it is called regularly. If the temporary file is nearly full, it processes
 * about `step_bytes` of vectors and sets *was_busy. Add nothing until a call has cleared that. */
BASE_MUST int lsmi_vector_builder_catch_up(struct lsmi_vector_builder *b, size_t step_bytes,
                                           bool *was_busy, struct base_err *err);
/* Processes about `step_bytes` of vectors. Call it after the last vector until it sets *done. The
 * file is then complete and synced, and belongs to the caller. */
BASE_MUST int lsmi_vector_builder_finish(struct lsmi_vector_builder *b, size_t step_bytes,
                                         bool *done, struct base_err *err);
/* Estimates how much of the work for the vectors added so far is done, from 0 to 1. */
double lsmi_vector_builder_get_progress(const struct lsmi_vector_builder *b);
/* Frees the builder, and removes its file unless that is complete. Accepts NULL. */
void lsmi_vector_builder_close(struct lsmi_vector_builder *b);

/* Searching (search.c). One search covers the components of all SSTables, so that it reads the most
 * promising lists wherever they are. It needs about five bytes of memory for each indexed vector if
 * it runs to the end, and far less otherwise. */

struct lsmi_vector_query {
    const struct model_nearest *nearest; /* approximate, with the files' metric and dimensions */
    struct lsm_sstable *const *components;
    size_t component_count;
    /* Returns whether a row key may be a candidate; NULL accepts all. It is called only for keys
     * that are near enough to matter, possibly more than once, and must not change its answer. */
    bool (*accepts)(void *ctx, struct base_slice row_key);
    void *ctx;
    bool keeps_ties; /* if false, duplicates whose distance equals the limit may be left out */
};
struct lsmi_vector_candidate {
    struct base_slice row_key; /* valid until the next call; empty if there is no candidate */
    size_t component;          /* position in `components` */
};
struct lsmi_vector_search;
/* Opens a search without reading anything. What `query` points to must outlive the search. Close
 * *out even after a failure, which is NOMEM. */
BASE_MUST int lsmi_vector_search_open(const struct lsmi_vector_query *query,
                                      struct lsmi_vector_search **out, struct base_err *err);
/* Returns the next candidate that may be within the distance `limit`, roughly the nearest first.
 * The caller passes the exact distance of the worst row that it keeps, or INFINITY while it has too
 * few rows. With INFINITY, the search ends only when it has returned every accepted entry, once
 * each. A search that has ended can continue with a greater limit. Fails as a read does, after
 * which the search can only be closed. With CORRUPT, out->component identifies the corrupt file. */
BASE_MUST int lsmi_vector_search_next(struct lsmi_vector_search *s, double limit,
                                      struct lsmi_vector_candidate *out, struct base_err *err);
void lsmi_vector_search_close(struct lsmi_vector_search *s); /* Accepts NULL. */

#endif
