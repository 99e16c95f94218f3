/* The repository of backups (backup.h): creating, verifying and pruning.
 *
 * Whenever one of these functions fails or its process is killed, every backup that still has a
 * manifest is complete. */
#ifndef BACKUP_REPOSITORY_WRITE_H
#define BACKUP_REPOSITORY_WRITE_H

#include "backup/repository/backup.h"

/* Locks. Any number of processes may create and read backups at once, but prune excludes them. */

struct backup_lock;
enum backup_lock_kind { BACKUP_LOCK_CREATE, BACKUP_LOCK_READ, BACKUP_LOCK_PRUNE };

/* Locks the repository, and renews the lock on a thread of its own. Returns BUSY, without waiting,
 * if a conflicting lock is live. */
BASE_MUST int backup_lock_acquire(struct backup_objects *store, enum backup_lock_kind kind,
                                  struct backup_lock **out, struct base_err *err);
void backup_lock_release(struct backup_lock *lock); /* accepts NULL */

/* Creating. */

/* Creates a backup without nodes, whose ID follows those in `store` whatever the clock shows.
 * `source` is copied. */
BASE_MUST int backup_new(struct backup_objects *store, const char *source, struct backup_set **out,
                         struct base_err *err);
/* Adds the node whose checkpoint has this description. `name` is copied. Returns STALE if its epoch
 * differs from that of the other nodes. After any failure the backup can only be freed. */
BASE_MUST int backup_add_node(struct backup_set *backup, const char *name,
                              struct base_slice description, struct base_err *err);

enum { BACKUP_WORKERS = 4 };
struct backup_copy {
    /* Reads exactly `len` bytes of a file of a checkpoint. It is called on up to
     * BACKUP_WORKERS threads, which `worker` numbers from 0. Each reads one file at a time:
     * first the index of an SSTable, which is near its end, and then the whole file in order. */
    int (*read)(void *ctx, size_t worker, const struct backup_node *node,
                const struct backup_file *file, uint64_t offset, void *buf, size_t len,
                struct base_err *err);
    /* The next two are called on the caller's thread. `tick` is called about once a second. */
    void (*tick)(void *ctx);
    /* Reports that a node is left out of the backup, because its files could not be read. */
    void (*drop)(void *ctx, const struct backup_node *node, const struct base_err *cause);
    void *ctx;
    struct backup_meter *meter;
    bool is_full; /* also replace the files that the repository already has */

    uint64_t sent_bytes, reused_bytes; /* results; their sum is the size of the backup */
};
/* Stores the files of the backup that the repository lacks, sets their checksums, and then stores
 * the manifest. A node whose files cannot be read or are corrupt is removed from `backup`,
 * provided that backup_check_coverage() accepts the others. */
BASE_MUST int backup_write(struct backup_objects *store, struct backup_lock *lock,
                           struct backup_set *backup, struct backup_copy *copy,
                           struct base_err *err);

/* Verifying. */

struct backup_verify {
    /* Receives each unusable manifest, and each missing, corrupt or unreadable file of a backup. */
    void (*report)(void *ctx, const char *id, const char *text);
    void *ctx;
    struct backup_meter *meter;

    size_t backup_count, bad_count; /* results: the backups checked, and those with a problem */
    uint64_t read_bytes;
};
/* Reads all files of the backup `id`, or of all backups if it is NULL. An intact file that several
 * backups share is read once. The problems that it reports are not errors. Returns NOTFOUND if
 * there is no backup to check. */
BASE_MUST int backup_verify(struct backup_objects *store, const char *id,
                            struct backup_verify *verify, struct base_err *err);

/* Pruning. */

struct backup_prune {
    /* If either of the next two is not 0, a backup is removed unless it is among the `keep` newest
     * of its source, is younger than `older_than_s`, or is the newest of its source, by its ID
     * or by the time at which it was stored. */
    size_t keep;
    int64_t older_than_s;
    /* These backups are removed in any case. Unless `is_forced` is set, they must leave a backup of
     * each source. */
    const char *const *ids;
    size_t id_count;
    bool is_forced;
    bool is_dry_run; /* only report and count */
    /* Receives each backup once it has been removed. */
    void (*report)(void *ctx, const struct backup_summary *backup);
    void *ctx;
    struct backup_meter *meter;

    size_t kept_count; /* results */
    uint64_t freed_bytes;
};
/* Locks the repository, and removes the selected backups and all files that no other backup uses.
 * Returns BUSY if it is locked, NOTFOUND for an unknown ID or a store that is not a repository,
 * INVALID if `is_forced` is needed, and CORRUPT if a backup that would stay has an unusable
 * manifest. Nothing is removed in those cases. */
BASE_MUST int backup_prune(struct backup_objects *store, struct backup_prune *prune,
                           struct base_err *err);

#endif
