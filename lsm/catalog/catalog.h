/* Catalog: a transactional key-value store for the metadata log, the state that it produces, and
 * the node's identity and local state (docs/formats/catalog.md). It is stored in LMDB and accessed
 * through a port (an injected interface, struct cat_ops). LMDB does its own I/O and bypasses the
 * fault-injecting file system, so the simulator uses an in-memory implementation
 * (tests/lib/mem_catalog.c).
 *
 * Values are checksummed; reading a corrupt one returns CORRUPT with a message that names the key.
 * A write is durable when the call returns. The file grows on MDB_MAP_FULL. All functions are
 * thread-safe and may block on disk I/O, so they must not be called from an event loop. The caller
 * must ensure that a process opens at most one catalog per directory. */
#ifndef LSM_CATALOG_CATALOG_H
#define LSM_CATALOG_CATALOG_H

#include <unistd.h>

#include "base/bytes.h"

struct model_schema;

struct cat_catalog;

struct cat_pair {
    struct base_slice key, value;
    bool must_be_new; /* makes the whole write fail with EXISTS if the key is present */
};
#define CAT_KEY_LEN_MAX 500 /* longer keys fail with LIMIT (LMDB's own limit is 511) */

/* The port: operations that a catalog implementation provides. */
struct cat_ops {
    /* Appends the value of `key` to `out`. Returns NOTFOUND if the key is absent. */
    int (*get)(struct cat_catalog *cat, struct base_slice key, struct base_buf *out,
               struct base_err *err);
    /* Applies all pairs in one durable transaction. A pair whose value.data is NULL deletes its
     * key. */
    int (*write)(struct cat_catalog *cat, const struct cat_pair *pairs, size_t n,
                 struct base_err *err);
    /* Calls `each` for every pair whose key begins with `prefix`, in ascending order and from one
     * snapshot. A nonzero result stops the scan and is returned. `each` must not call the catalog.
     * The key and value are valid until it returns. */
    int (*scan)(struct cat_catalog *cat, struct base_slice prefix,
                int (*each)(void *ctx, struct base_slice key, struct base_slice value), void *ctx,
                struct base_err *err);
    void (*close)(struct cat_catalog *cat);
};
struct cat_catalog {
    const struct cat_ops *ops;
};

/* Opens the LMDB catalog in `dir`, creating the directory with mode 0700 if necessary. Errors
 * include CORRUPT, IO and VERSION. A child of fork() must not use its parent's catalog. */
BASE_MUST int cat_open_lmdb(const char *dir, struct cat_catalog **out, struct base_err *err);
void cat_close(struct cat_catalog *cat);

/* Typed records, implemented on top of the port. */

/* The node's identity. The caller creates it, with a random host id, at the first start. */
struct cat_identity {
    struct base_uuid host_id;
    char cluster_name[128];
    uint32_t generation;     /* number of starts, except those that only read */
    uint32_t format_version; /* format version of the data directory */
};
/* Reads the node's identity. Returns NOTFOUND in a new directory. */
BASE_MUST int cat_identity_get(struct cat_catalog *cat, struct cat_identity *out,
                               struct base_err *err);
BASE_MUST int cat_identity_put(struct cat_catalog *cat, const struct cat_identity *identity,
                               struct base_err *err);

/* Retention limits of the metadata log. The transaction that appends an entry also deletes the
 * oldest entries beyond the limits, but never the last entry. Nothing is deleted while the schema
 * and ring together exceed `state_bytes_max`, because a node that lacks deleted entries must
 * receive both in full. */
struct cat_log_retention {
    uint64_t entries; /* maximum number of entries; 0 retains all, regardless of `bytes` */
    uint64_t bytes, state_bytes_max; /* `bytes` is the maximum total size of the entries. */
};

/* Appends entry `epoch` (1, 2, ...) to the metadata log; `change` is the encoded change that leads
 * to that epoch. The same transaction makes `after` the current schema, and stores the resulting
 * `ring` (encoded members and tokens). An empty `ring`, as on a standalone node, is not stored.
 * Returns STALE unless `epoch` is the last epoch + 1. */
BASE_MUST int cat_log_append(struct cat_catalog *cat, uint64_t epoch, struct base_slice change,
                             const struct model_schema *after, struct base_slice ring,
                             const struct cat_log_retention *keep, struct base_err *err);
/* Installs a metadata snapshot from another node. Replaces the schema, ring and epoch and deletes
 * all log entries; the next append follows the new epoch. The same transaction stores `value` under
 * the local name `name`. Returns STALE unless the snapshot is ahead of the local log. */
BASE_MUST int cat_log_install(struct cat_catalog *cat, const struct model_schema *schema,
                              struct base_slice ring, const char *name, struct base_slice value,
                              struct base_err *err);
/* Deletes all log entries, and stores `ring` in the same transaction. The epoch stays. */
BASE_MUST int cat_log_clear(struct cat_catalog *cat, struct base_slice ring, struct base_err *err);
/* Sets *first to the epoch of the oldest retained entry, or to the last epoch + 1 if there is
 * none. */
BASE_MUST int cat_log_first(struct cat_catalog *cat, uint64_t *first, struct base_err *err);
/* Appends log entry `epoch` to `out`. Returns NOTFOUND if it does not exist yet or has been
 * deleted. */
BASE_MUST int cat_log_get(struct cat_catalog *cat, uint64_t epoch, struct base_buf *out,
                          struct base_err *err);
/* Sets *out to a new reference to the current schema. A new directory has an empty schema at epoch
 * 0. */
BASE_MUST int cat_schema_load(struct cat_catalog *cat, struct model_schema **out,
                              struct base_err *err);
/* Stores the current schema whole if the catalog has it only as an older one and log entries. A
 * node calls this when it stops, since an older release cannot load that form. */
BASE_MUST int cat_schema_store(struct cat_catalog *cat, const struct model_schema *schema,
                               struct base_err *err);

/* Appends the most recently stored ring to `out`. Returns NOTFOUND if none has been stored. */
BASE_MUST int cat_ring_load(struct cat_catalog *cat, struct base_buf *out, struct base_err *err);

/* Appends the catalog's contents without the log entries to `out`, in an encoding that only
 * cat_import() of the same process reads. The caller must prevent appends to the log meanwhile. */
BASE_MUST int cat_export(struct cat_catalog *cat, struct base_buf *out, struct base_err *err);
/* Writes the result of cat_export() to an empty catalog. */
BASE_MUST int cat_import(struct cat_catalog *cat, struct base_slice exported, struct base_err *err);
/* These read and write a small node-local byte string, such as the consensus state of the metadata
 * log. cat_local_get() appends it to `out` or returns NOTFOUND. */
BASE_MUST int cat_local_get(struct cat_catalog *cat, const char *name, struct base_buf *out,
                            struct base_err *err);
BASE_MUST int cat_local_put(struct cat_catalog *cat, const char *name, struct base_slice value,
                            struct base_err *err);
/* These read and write a node-local integer, such as "timestamp_floor_us". cat_local_get_i64()
 * returns NOTFOUND if it is absent. */
BASE_MUST int cat_local_get_i64(struct cat_catalog *cat, const char *name, int64_t *out,
                                struct base_err *err);
BASE_MUST int cat_local_put_i64(struct cat_catalog *cat, const char *name, int64_t value,
                                struct base_err *err);

#endif
