/* Parser for LMDB's data file that does not use LMDB. It serves `ringlet inspect`, looks up table
 * names for tools that display files, and validates the file before LMDB reads it.
 *
 * LMDB trusts its pages, may be opened only once per process, and writes to the lock file even when
 * reading. This parser only reads, can be used while a node is running, and checks everything. It
 * reports corruption with its offset and reads the rest. It assumes the layout of LMDB 0.9 on
 * 64-bit little-endian machines. */
#ifndef LSM_CATALOG_LMDB_FILE_H
#define LSM_CATALOG_LMDB_FILE_H

#include "base/bytes.h"

struct base_file;
struct base_fs;
struct cat_catalog;

/* The fields of an LMDB meta page, which describes one commit: the format version, the page size in
 * bytes, the transaction id, the number of the last page in use and the number of pairs. */
struct cat_file_meta {
    uint32_t version, page_size;
    uint64_t transaction, last_page, entries;
    uint64_t root; /* the page number of the main tree's root */
};
struct cat_file_visitor {
    /* Called once, before the pairs, with the newest meta page. May be NULL. */
    int (*head)(void *ctx, const struct cat_file_meta *head);
    /* Called for each pair in key order. A result other than BASE_OK ends the traversal. The key
     * and value are valid until it returns. */
    int (*pair)(void *ctx, struct base_slice key, struct base_slice value);
    /* called for each corruption found; if NULL, the first one ends the traversal */
    int (*corruption)(void *ctx, const struct base_err *corruption);
    void *ctx;
};
/* Returns true if the first 24 bytes of a file identify it as an LMDB data file. */
bool cat_file_is_data(struct base_slice head);
/* Visits all pairs from the key `from` on. While a node is writing, the pairs may come from
 * different commits, but each is intact. Returns CORRUPT if corruption prevents finding any
 * pair. */
BASE_MUST int cat_file_visit(struct base_fs *fs, const char *path, struct base_slice from,
                             const struct cat_file_visitor *visitor, struct base_err *err);

/* Reads the meta page of the newest commit from an open data file. `path` is for messages. Returns
 * CORRUPT if neither meta page is valid. */
BASE_MUST int cat_file_read_meta(struct base_file *file, const char *path,
                                 struct cat_file_meta *out, struct base_err *err);
/* Returns true if there has been a commit since `head` was read, or on a read error. Performs a
 * single read. */
bool cat_file_has_changed(struct base_file *file, const struct cat_file_meta *head);

/* Checks that LMDB can safely read and write a data file with these contents: both meta pages,
 * every page that the newest commit reaches, its free list, and the checksum of every value. `path`
 * is for messages. Returns CORRUPT with the offset of the first corruption, or NOMEM. */
BASE_MUST int cat_file_validate(struct base_slice file, const char *path, struct base_err *err);

/* Creates a read-only catalog backed by the data file at `path`. The file is not opened until it is
 * read. Writes fail with INVALID. */
BASE_MUST int cat_open_file(struct base_fs *fs, const char *path, struct cat_catalog **out,
                            struct base_err *err);

#endif
