/* Support for UPDATE ... FROM, which SQLite runs differently on a virtual table:
 *  - Older versions pass every column to xUpdate as if SET had assigned it, with the value that the
 *    scan read. Writing those back would undo the concurrent writes of others.
 *  - A row that joins with several others is passed to xUpdate once for each of them. */
#ifndef VTAB_SQLITE_UPDATE_FROM_H
#define VTAB_SQLITE_UPDATE_FROM_H

#include "base/bytes.h"
#include "base/checksum.h"

struct model_sql_value;

/* A row image records what a scan returned for one row. It has one entry of this size for each
 * declared column: the digest of the value, or zeros if SQLite did not fetch the column. It reaches
 * xUpdate through a hidden column. */
enum { VTABI_IMAGE_ENTRY_LEN = BASE_DIGEST_LEN };
/* Writes the row image's entry for a value. */
void vtabi_image_put_entry(const struct model_sql_value *value,
                           uint8_t entry[VTABI_IMAGE_ENTRY_LEN]);
/* Returns true if the scan fetched the column and returned this value. An image that is too short
 * matches nothing. */
bool vtabi_image_matches(struct base_slice image, int column, const struct model_sql_value *value);

struct vtabi_key_slot {
    uint8_t digest[BASE_DIGEST_LEN]; /* of the key and column */
    uint64_t value;                  /* the caller's number; see vtabi_key_set_get_value() */
};
/* The keys of the rows or partitions that one statement has updated. Zero-initialize it. */
struct vtabi_key_set {
    struct vtabi_key_slot *slots; /* open addressing; a free slot is all zeros */
    size_t count, cap;
};
/* Adds a key and sets *is_new. Returns NOMEM on failure. */
BASE_MUST int vtabi_key_set_add(struct vtabi_key_set *set, struct base_slice key, bool *is_new);
/* Returns the number stored for one column of a key, adding it as 0 if it is absent. The pointer is
 * valid until the next call on the set. Returns NULL if memory is exhausted. */
uint64_t *vtabi_key_set_get_value(struct vtabi_key_set *set, struct base_slice key, int column);
/* Frees the memory and leaves an empty set. */
void vtabi_key_set_clear(struct vtabi_key_set *set);

#endif
