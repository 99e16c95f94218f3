/* The files in which a store saves the keys of its caches (docs/formats/saved_caches.md). They hold
 * no data, and are only hints: a missing, outdated or corrupt file leaves a cache cold. */
#ifndef LSM_CACHE_SAVED_KEYS_H
#define LSM_CACHE_SAVED_KEYS_H

#include "base/bytes.h"
#include "lsm/core/cache_options.h"

struct base_fs;
struct lsm_sstable;
struct lsmi_cache;
struct lsmi_row_cache;

#define LSMI_SAVED_KEYS_SIZE_MAX (16u << 20) /* of one file; further keys are not saved */
/* The names of the files in the store's directory, by enum lsm_cache. */
extern const char *const lsmi_saved_keys_names[LSM_CACHE_COUNT];

/* One key. The row cache uses `pkey`, and the counter cache the location of a data block. */
struct lsmi_saved_key {
    struct base_uuid table_id;
    struct base_slice pkey;
    uint64_t sstable_id, offset;
    uint32_t frame_len;
};

/* The next three functions take a buffer that the caller has initialized with
 * LSMI_SAVED_KEYS_SIZE_MAX. The first two append to it as many keys as it can hold. */

void lsmi_saved_keys_add_rows(struct base_buf *keys, struct lsmi_row_cache *cache);
/* Appends the keys of those blocks in the counter cache that belong to one of `sstables`. */
void lsmi_saved_keys_add_blocks(struct base_buf *keys, struct lsmi_cache *cache,
                                struct lsm_sstable *const *sstables, size_t count);
/* Reads a file's keys into the empty buffer `keys`. Returns CORRUPT unless the file has the right
 * size, version and checksum. */
BASE_MUST int lsmi_saved_keys_read(struct base_fs *fs, const char *path, struct base_buf *keys,
                                   struct base_err *err);
/* Replaces the file by one with these keys, without syncing it, or removes it if there are none. */
BASE_MUST int lsmi_saved_keys_write(struct base_fs *fs, const char *path, struct base_slice keys,
                                    struct base_err *err);
/* Decodes the next key of the cache `which`. Returns false at the end and at a malformed key. The
 * key borrows from `in`, and need not name anything that exists. */
BASE_MUST bool lsmi_saved_keys_next(struct base_reader *in, enum lsm_cache which,
                                    struct lsmi_saved_key *key);

#endif
