/* A spool holds the converted rows of a frame until all are known to be valid, and finds duplicate
 * keys among them. It uses about 25 MiB of memory, and beyond that a temporary file without a name.
 * It is not thread-safe. Its functions return NOMEM, without a message, or the error of that
 * file. */
#ifndef BINDINGS_C_IMPORT_SPOOL_H
#define BINDINGS_C_IMPORT_SPOOL_H

#include "base/bytes.h"

enum { CAPI_SPOOL_BUCKETS = 256 };

struct capi_spool;

/* Returns an empty spool, or NULL if memory runs out. The file goes in `dir` if that is a writable
 * directory, and otherwise in TMPDIR. `dir` must outlive the spool. */
struct capi_spool *capi_spool_new(const char *dir);
void capi_spool_free(struct capi_spool *spool); /* accepts NULL */

/* Appends a copy of a block that is not empty. */
BASE_MUST int capi_spool_add_block(struct capi_spool *spool, struct base_slice block,
                                   struct base_err *err);
/* Replaces the contents of `out` by block number `index`, or empties it if there is none. */
BASE_MUST int capi_spool_read_block(struct capi_spool *spool, size_t index, struct base_buf *out,
                                    struct base_err *err);

/* Two rows conflict if they have the same key, unless they have the same nonzero `content`. Keys
 * are compared by their 128-bit digests. Rows must be added in ascending order. */
BASE_MUST int capi_spool_add_key(struct capi_spool *spool, struct base_slice key, uint64_t content,
                                 uint64_t row, struct base_err *err);
struct capi_conflict {
    uint64_t row, earlier_row; /* `row` is 0 if there is no conflict */
    bool has_content;
};
/* Searches one of the CAPI_SPOOL_BUCKETS parts of the keys, and updates *first if it finds a
 * conflict in an earlier row. */
BASE_MUST int capi_spool_find_conflict(struct capi_spool *spool, size_t bucket,
                                       struct capi_conflict *first, struct base_err *err);

#endif
