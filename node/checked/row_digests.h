/* A set of row digests for any number of rows. It is a hash table that continues in temporary
 * files, and then needs 32 MiB of memory and two bits for each row. Adding an entry costs
 * sequential writes at most, and finding a row costs one read of a file for each set of columns in
 * use. One thread uses a set at a time. */
#ifndef NODE_CHECKED_ROW_DIGESTS_H
#define NODE_CHECKED_ROW_DIGESTS_H

#include "base/bytes.h"

struct nodei_columns;

enum { NODEI_DIGEST_AMBIGUOUS = 2 }; /* the digest of a row that was seen in two states */

struct nodei_row_digest {
    uint64_t key;                        /* the hash of the row's table and primary key; never 0 */
    uint64_t digest;                     /* odd, or NODEI_DIGEST_AMBIGUOUS */
    const struct nodei_columns *columns; /* what the digest covers; borrowed */
    uint64_t position; /* consecutive rows of a partition have consecutive positions */
};

/* A temporary file of hash tables. */
struct nodei_digest_file {
    int fd;            /* valid unless `page_count` is 0 */
    size_t page_count; /* of all its tables */
};

/* A zeroed set is empty. The members are private. */
struct nodei_row_digests {
    struct nodei_digest_page *pages; /* the table in memory */
    size_t page_count;               /* 0 or a power of two */
    size_t count;                    /* its used slots */
    struct nodei_digest_file runs;   /* the full tables that have left memory */
    struct nodei_digest_file merged; /* one table, with the entries of earlier runs */
    size_t merged_count;             /* at least its used slots */
    uint8_t *removed; /* a bit for each of its slots, because random writes would be slow */
    const struct nodei_columns **column_sets; /* the distinct `columns` of the entries */
    size_t column_set_count;
};

/* Adds `entry`. Of equal keys and columns, the lowest position is kept. Returns NOMEM, or an I/O
 * error of a temporary file. */
BASE_MUST int nodei_digests_add(struct nodei_row_digests *set, struct nodei_row_digest entry,
                                struct base_err *err);
/* Calls `visit` for each entry with `key`, and returns its first error. If it sets the digest to 0,
 * the entry is removed. Also returns NOMEM, or an I/O error of a temporary file. */
BASE_MUST int nodei_digests_visit(struct nodei_row_digests *set, uint64_t key,
                                  int (*visit)(void *ctx, struct nodei_row_digest *entry),
                                  void *ctx, struct base_err *err);
/* Frees the memory and the files, and leaves the set empty. */
void nodei_digests_fini(struct nodei_row_digests *set);

#endif
