/* The key, row and counter caches of one store: their capacities, and the saving and
 * loading of their keys. This directory does not know the store, which supplies its SSTables and
 * runs the background steps. Unless stated otherwise, the functions are thread-safe. */
#ifndef LSM_CACHE_CACHES_H
#define LSM_CACHE_CACHES_H

#include <stdatomic.h>

#include "base/bytes.h"
#include "lsm/core/cache_options.h"

struct base_fs;
struct base_log;
struct lsm_sstable;
struct lsmi_cache;
struct lsmi_row_cache;
struct lsmi_row_source;
struct lsmi_saved_key;

struct lsmi_cache_state {
    uint64_t save_period_ns;
    _Atomic uint64_t saved_ns; /* monotonic time of the last save, or of the opening */
    atomic_bool has_file;      /* a file of saved keys may exist */
    atomic_bool needs_load;    /* that file has not been loaded to its end */
};

struct lsmi_caches {
    struct base_fs *fs;
    struct base_log *log;      /* may be NULL */
    const char *dir;           /* the store's directory; borrowed */
    struct lsmi_cache *blocks; /* borrowed */
    struct lsmi_row_cache *rows;
    struct lsmi_cache_state states[LSM_CACHE_COUNT];
    atomic_bool is_saving;
    /* The state of loading, which only one thread at a time may use: */
    enum lsm_cache loading; /* the cache whose keys are in `keys`, or whose file is read next */
    struct base_buf keys;   /* empty until that file has been read */
    struct base_reader unloaded;
    uint64_t loaded_bytes;
    struct lsmi_row_source *row_source;
};

/* Completes a struct in which the caller has set `fs`, `log`, `dir` and `blocks` and zeroed the
 * rest. Returns false if out of memory. Call lsmi_caches_fini() in either case. */
bool lsmi_caches_init(struct lsmi_caches *caches,
                      const struct lsm_cache_options options[LSM_CACHE_COUNT], uint64_t now_ns);
void lsmi_caches_fini(struct lsmi_caches *caches); /* also accepts a zeroed struct */

void lsmi_caches_set_capacity(struct lsmi_caches *caches, enum lsm_cache which, uint64_t bytes);

/* Notes that the store's directory has a file with this name, which may hold saved keys. */
void lsmi_caches_note_file(struct lsmi_caches *caches, const char *name);
/* Returns whether there are saved keys that have not been loaded. */
bool lsmi_caches_need_load(struct lsmi_caches *caches);
/* Returns the next saved key to load, reading the files as needed, or false after the last. The key
 * is valid until the next call. The keys of a cache that has been filled are skipped. */
bool lsmi_caches_next_key(struct lsmi_caches *caches, struct lsmi_saved_key *key);
/* Loads the data for that key, if its table's present SSTables have it. */
void lsmi_caches_load_key(struct lsmi_caches *caches, const struct lsmi_saved_key *key,
                          struct lsm_sstable *const *sstables, size_t count,
                          uint32_t rows_per_partition);

/* Returns whether the save period of any cache has elapsed. */
bool lsmi_caches_need_save(struct lsmi_caches *caches, uint64_t now_ns);
/* Saves the keys of the caches whose period has elapsed or, with `all`, of all caches.
 * `sstables` are those of all tables. A file that is still being loaded is kept, and nothing is
 * done while another thread is saving. Failures are logged. */
void lsmi_caches_save(struct lsmi_caches *caches, struct lsm_sstable *const *sstables, size_t count,
                      uint64_t now_ns, bool all);

#endif
