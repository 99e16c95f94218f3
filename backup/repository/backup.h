/* The repository of backups in an object store (docs/formats/backup.md): reading it.
 * backup/repository/write.h creates, verifies and prunes backups.
 *
 * Everything that is read from a repository is untrusted. A loaded backup is immutable, and all
 * functions may be called by several threads at once. */
#ifndef BACKUP_REPOSITORY_BACKUP_H
#define BACKUP_REPOSITORY_BACKUP_H

#include "backup/objects/objects.h"
#include "base/arena.h"

struct model_keyspace;
struct model_schema;
struct ring_state;

enum { BACKUP_ID_SIZE = 33 };

struct backup_file {
    /* Relative to the data directory, such as "store/sst/12.sst". It is a valid object key, so it
     * cannot lead out of a directory. */
    const char *path;
    const char *tag; /* the checkpoint's tag, or NULL if the file belongs to this backup alone */
    uint64_t size_bytes;
    uint64_t checksum; /* 64-bit XXH3 */
};

/* One node's checkpoint. Its files form a data directory, in which "LOCK" is created last. */
struct backup_node {
    struct base_uuid host_id;
    const char *name; /* HOST:PORT or the data directory, for messages */
    int64_t taken_us; /* by the node's clock; known only while the backup is being created */
    struct backup_file *files;
    size_t file_count;
};

struct backup_set {
    struct base_arena arena; /* owns the strings and arrays */
    char id[BACKUP_ID_SIZE];
    const char *source; /* the cluster's URL or the absolute path of the data directory */
    uint64_t source_id; /* equal for the backups of one cluster or one data directory */
    const char *cluster_name;
    int64_t taken_us; /* the instant of its checkpoints, in microseconds since 1970 */
    struct model_schema *schema;
    struct ring_state *ring; /* NULL if the store was never in a cluster */
    /* The members of the source; 1 for a standalone store. If it is 1, the only node has all the
     * data, and a copy of its files is a complete restore. */
    size_t member_count;
    struct backup_node *nodes; /* the members that are in the backup; at least one */
    size_t node_count;
};

/* Returns NOTFOUND unless the store has a manifest, a file of a backup, or the lock of a `create`.
 * It writes nothing. */
BASE_MUST int backup_check_repository(struct backup_objects *store, struct base_err *err);
/* Loads and validates the manifest of the backup `id`. Returns NOTFOUND, CORRUPT, or VERSION if a
 * newer release wrote it. */
BASE_MUST int backup_load(struct backup_objects *store, const char *id, struct backup_set **out,
                          struct base_err *err);
/* Loads the newest backup. Returns NOTFOUND if there is none, and INVALID if the repository has
 * backups of several sources, or if a wrong clock leaves the order in doubt. If the newest manifest
 * is unusable, it returns that error and does not fall back to an older backup. */
BASE_MUST int backup_load_newest(struct backup_objects *store, struct backup_set **out,
                                 struct base_err *err);
void backup_free(struct backup_set *backup); /* accepts NULL */
/* Returns the total size of the backup's files. */
uint64_t backup_get_size(const struct backup_set *backup);

struct backup_summary {
    char id[BACKUP_ID_SIZE];
    /* NULL, or why the manifest is unusable. In that case the members below are zero. */
    const char *error;
    const char *source, *cluster_name;
    uint64_t source_id, size_bytes;
    int64_t taken_us;
    int64_t stored_s; /* from backup_list(): the manifest's time by the store's clock */
    size_t member_count, node_count;
};
/* Returns the summary of a backup, whose strings it borrows. */
struct backup_summary backup_summarize(const struct backup_set *backup);
/* Reads all manifests, and sets *out to their summaries, oldest first, allocated in `arena`. */
BASE_MUST int backup_list(struct backup_objects *store, struct base_arena *arena,
                          struct backup_summary **out, size_t *count, struct base_err *err);

/* Observes a transfer. `advance` is called after every mebibyte or less, possibly by several
 * threads at once. It may sleep to limit the rate. An error from it ends the transfer. */
struct backup_meter {
    int (*advance)(struct backup_meter *meter, uint64_t bytes, struct base_err *err);
    /* Announces the size of the transfer in advance. backup_fetch() does not call it. */
    void (*expect)(struct backup_meter *meter, uint64_t total_bytes);
};

/* Reads a file of a node of the backup, and checks its size and checksum. Unless `dir` is NULL, it
 * writes the file to dir/file->path, which must not exist, and creates the directories below `dir`.
 * Writeback is started but nothing is synced, so the caller syncs what it wants to keep. Returns
 * CORRUPT, naming the file, the node and the object, if the object is missing or differs. After a
 * failure the local file does not exist. `meter` may be NULL. */
BASE_MUST int backup_fetch(struct backup_objects *store, const struct backup_set *backup,
                           const struct backup_node *node, const struct backup_file *file,
                           const char *dir, struct backup_meter *meter, struct base_err *err);

/* Finds the token ranges of a keyspace of backup->schema in which the node's rows may be used:
 * those that it served reads for. Sets *bounds to *count ascending (after, upto] pairs, which the
 * caller frees. The only member of its source owns (INT64_MIN, INT64_MAX]. */
BASE_MUST int backup_get_ranges(const struct backup_set *backup, const struct backup_node *node,
                                const struct model_keyspace *keyspace, int64_t **bounds,
                                size_t *count, struct base_err *err);
/* Checks that in every token range of every keyspace, the backup has a replica of each possible
 * QUORUM. Otherwise it returns UNAVAILABLE, naming the keyspace and the missing nodes. `warn`,
 * which may be NULL, receives a message for each keyspace and data centre in which this is not true
 * of LOCAL_QUORUM. */
BASE_MUST int backup_check_coverage(const struct backup_set *backup,
                                    void (*warn)(void *ctx, const char *text), void *ctx,
                                    struct base_err *err);

#endif
