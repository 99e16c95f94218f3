/* The keys, listings, manifests and locks of a repository (docs/formats/backup.md). */
#ifndef FEATURES_BACKUP_REPOSITORY_BACKUP_PRIVATE_H
#define FEATURES_BACKUP_REPOSITORY_BACKUP_PRIVATE_H

#include "features/backup/repository/repository.h"

#define BACKUPI_MANIFESTS_PREFIX "backups/"
#define BACKUPI_FILES_PREFIX "files/"
#define BACKUPI_LOCKS_PREFIX "locks/"
#define BACKUPI_POINTS_PREFIX "points/"
#define BACKUPI_POINT_INFIX "-p"
enum {
    BACKUPI_STACK_SIZE = 2 << 20,
    BACKUPI_KEY_SIZE = BACKUP_OBJECTS_KEY_LEN_MAX + 1,
    BACKUPI_MANIFEST_SIZE_MAX = 256 << 20, /* about two million files */
};

/* Keys (repository.c). */

/* Returns whether `text` consists of 1 to 47 letters, digits and hyphens, as IDs and tags do. */
bool backupi_is_valid_id(const char *text);
/* Returns the time in an ID in milliseconds since 1970, or 0 if it has none (create.c). */
int64_t backupi_get_id_time_ms(const char *id);
/* Returns NOTFOUND, saying that the backup does not exist. */
int backupi_report_missing(const char *id, struct base_err *err);
/* Returns whether `key` is that of a manifest, and if so sets `id`. */
bool backupi_parse_manifest_key(const char *key, char id[BACKUP_ID_SIZE]);
/* Returns whether `key` is that of a point's manifest, and if so sets the two IDs. */
bool backupi_parse_point_key(const char *key, char id[BACKUP_ID_SIZE],
                             char base_id[BACKUP_ID_SIZE]);
void backupi_get_log_key(struct base_uuid host_id, const char *path, char key[BACKUPI_KEY_SIZE]);
void backupi_get_manifest_key(const char *id, char key[BACKUPI_KEY_SIZE]);
void backupi_get_file_key(const struct backup_set *backup, const struct backup_node *node,
                          const struct backup_file *file, char key[BACKUPI_KEY_SIZE]);

/* Returns whether the key of a file or log belongs to a backup and not another program. */
bool backupi_is_file_key(const char *key);

/* The objects below a prefix, sorted by key. */
struct backupi_listing {
    struct base_arena arena;
    struct backup_object_info *objects;
    size_t count, capacity;
};
/* Initializes and fills `listing`, which the caller finalizes even after a failure. */
BASE_MUST int backupi_listing_read(struct backupi_listing *listing, struct backup_objects *store,
                                   const char *prefix, struct base_err *err);
void backupi_listing_fini(struct backupi_listing *listing);
/* Returns the object with this key, or NULL. */
const struct backup_object_info *backupi_listing_find(const struct backupi_listing *listing,
                                                      const char *key);
/* Returns the first object whose key begins with `prefix`, or NULL. */
const struct backup_object_info *backupi_listing_find_prefix(const struct backupi_listing *listing,
                                                             const char *prefix);
/* Initializes `listing` as backupi_listing_read() does, with all files, logs and points. */
BASE_MUST int backupi_listing_read_contents(struct backupi_listing *listing,
                                            struct backup_objects *store, struct base_err *err);
/* Acts as backup_list(), but also lists each base of which `points` has a point and whose manifest
 * is missing. The `stored_s` of such a base is 0. It counts the points, and allocates the result in
 * the listing's arena (points.c). */
BASE_MUST int backupi_list_with_points(struct backup_objects *store, struct backupi_listing *points,
                                       struct backup_summary **out, size_t *count,
                                       struct base_err *err);
/* Returns the checksum sidecar of the file with this key and sets *checksum, or returns NULL. */
const struct backup_object_info *backupi_listing_find_sidecar(const struct backupi_listing *listing,
                                                              const char *key, uint64_t *checksum);

/* Manifests (manifest.c). */

/* These encode and store the manifest of a backup, or of a point if `base` is not NULL. */
BASE_MUST int backupi_manifest_encode(const struct backup_keys *keys, const struct backup_set *base,
                                      const struct backup_set *backup, struct base_buf *out);
BASE_MUST int backupi_put_manifest(struct backup_objects *store, const struct backup_set *base,
                                   const struct backup_set *backup, struct base_err *err);
/* Fills a backup that has only its ID, its base if it is a point, and an initialized arena. `keys`
 * may be NULL. Returns CORRUPT, VERSION, CONDITION or NOMEM. */
BASE_MUST int backupi_manifest_decode(struct base_slice text, const struct backup_keys *keys,
                                      struct backup_set *backup, struct base_err *err);
/* Decodes the description of a checkpoint into `node`, and into the backup's cluster name,
 * schema and ring. Returns STALE if an earlier call has seen another metadata epoch. */
BASE_MUST int backupi_checkpoint_decode(struct base_slice text, struct backup_set *backup,
                                        struct backup_node *node, struct base_err *err);

/* Locks (lock.c). */

/* Returns TIMEOUT if another process could soon consider the lock expired, or ever could have. */
BASE_MUST int backupi_lock_check(struct backup_lock *lock, struct base_err *err);
/* Returns when the lock was acquired, in seconds since 1970 by the store's clock. */
int64_t backupi_lock_get_time_s(const struct backup_lock *lock);

#endif
