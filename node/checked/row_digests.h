/* A set of row digests that needs bounded memory, however many rows a transaction reads. It is a
 * hash table that moves to a temporary file whenever it is full. One thread uses it at a time. */
#ifndef NODE_CHECKED_ROW_DIGESTS_H
#define NODE_CHECKED_ROW_DIGESTS_H

#include "base/bytes.h"

struct nodei_columns;

struct nodei_row_digest {
    uint64_t key;    /* the hash of the row's table and primary key; never 0 */
    uint64_t digest; /* odd, except that 2 stands for a row that was seen in two states */
    const struct nodei_columns *columns; /* what the digest covers; borrowed */
};

/* A zeroed set is empty. */
struct nodei_row_digests {
    struct nodei_row_digest *slots;
    size_t count, cap; /* used slots, and all slots: 0 or a power of two */
    size_t run_count;  /* full tables in the file */
    int fd;            /* valid if `has_file` is set */
    bool has_file;
};

/* The position of a search. Zero everything but `key` to start. */
struct nodei_digest_search {
    uint64_t key;
    size_t run, step;
};

/* Adds `entry`. Returns NOMEM, or an I/O error of the temporary file. */
BASE_MUST int nodei_digests_add(struct nodei_row_digests *set, struct nodei_row_digest entry,
                                struct base_err *err);
/* Sets *out to the next entry with the key of `search`. out->key is 0 at the end. Returns an I/O
 * error of the temporary file. */
BASE_MUST int nodei_digests_find(const struct nodei_row_digests *set,
                                 struct nodei_digest_search *search, struct nodei_row_digest *out,
                                 struct base_err *err);
/* Removes the entries with `key`. After an I/O error some of them may remain. */
void nodei_digests_remove(struct nodei_row_digests *set, uint64_t key);
/* Frees the memory and the file, and leaves the set empty. */
void nodei_digests_fini(struct nodei_row_digests *set);

#endif
