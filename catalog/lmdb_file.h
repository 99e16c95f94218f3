/* LMDB's data file read page by page, without LMDB: for ringlet inspect, for the names of
 * tables in files that tools show, and to validate the file before LMDB reads it.
 *
 * LMDB itself trusts its pages, may be open only once in a process, and writes to the lock file
 * also when it reads. This reads alone, beside a running node too, and trusts nothing: what is
 * damaged is told with its offset, and the rest is read. The layout is that of LMDB 0.9 on 64-bit
 * little-endian machines. */
#ifndef CATALOG_LMDB_FILE_H
#define CATALOG_LMDB_FILE_H

#include "base/bytes.h"

struct base_file;
struct base_fs;
struct cat_catalog;

struct cat_file_head {
    uint32_t version, page_size;
    uint64_t transaction, last_page, entries;
};
struct cat_file_visitor {
    int (*head)(void *ctx, const struct cat_file_head *head); /* may be NULL */
    /* Ascending by key. What it returns, if not OK, ends the walk. Borrowed until it returns. */
    int (*pair)(void *ctx, struct base_slice key, struct base_slice value);
    int (*fault)(void *ctx, const struct base_err *fault); /* NULL: the first ends the walk */
    void *ctx;
};
/* Is it such a file, by its first 24 bytes? */
bool cat_file_is_data(struct base_slice head);
/* All pairs from the key `from` on. While a node writes, the pairs may be of several moments, each
 * whole. CORRUPT: no pair can be found. */
BASE_MUST int cat_file_visit(struct base_fs *fs, const char *path, struct base_slice from,
                             const struct cat_file_visitor *visitor, struct base_err *err);

/* Reads the head of the newest commit from an open data file. `path` is for messages. Returns
 * CORRUPT if neither meta page is valid. */
BASE_MUST int cat_file_read_head(struct base_file *file, const char *path,
                                 struct cat_file_head *out, struct base_err *err);
/* Tests with one read whether there has been a commit since `head`. A read error counts as one. */
bool cat_file_has_changed(struct base_file *file, const struct cat_file_head *head);

/* Checks that LMDB can safely read and write a data file with these contents: both meta pages,
 * every page that the newest commit reaches, its free list, and the checksum of every value. `path`
 * is for messages. Returns CORRUPT with the offset of the first fault, or NOMEM. */
BASE_MUST int cat_file_validate(struct base_slice file, const char *path, struct base_err *err);

/* The file as a catalog that can be read, and refuses to be written. Opens nothing yet. */
BASE_MUST int cat_open_file(struct base_fs *fs, const char *path, struct cat_catalog **out,
                            struct base_err *err);

#endif
