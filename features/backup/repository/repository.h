/* The repository of backups in an object store (docs/formats/backup.md). Whenever one of these
 * functions fails or its process is killed, every backup that still has a manifest is complete.
 *
 * A point is a backup that consists of an earlier one, its base, and the nodes' commit logs since
 * then (docs/design/backups.md#continuous-backups). It is loaded, verified and restored by its ID
 * like any other.
 *
 * Everything that is read from a repository is untrusted. A loaded backup is immutable, and all
 * functions may be called by several threads at once. */
#ifndef FEATURES_BACKUP_REPOSITORY_REPOSITORY_H
#define FEATURES_BACKUP_REPOSITORY_REPOSITORY_H

#include "base/arena.h"
#include "features/backup/objects/keys.h"

struct model_keyspace;
struct model_schema;
struct ring_state;

#define BACKUP_LOGS_PREFIX "logs/"
/* The path of the SQLite database file among the files of the store beside it. */
#define BACKUP_DATABASE_PATH "database"
#define BACKUP_NEWEST INT64_MAX
enum {
    BACKUP_ID_SIZE = 48,
    BACKUP_PRECISION_S = 15, /* by which a restored state may precede the requested time */
    BACKUP_SKEW_MAX_S = 600, /* a time that is further ahead of the store's clock is wrong */
};

struct backup_file {
    /* Relative to the data directory, such as "store/sst/12.sst". It is a valid object key, so it
     * cannot lead out of a directory. */
    const char *path;
    const char *tag; /* the checkpoint's tag, or NULL if the file belongs to this backup alone */
    uint64_t size_bytes;
    /* The 64-bit XXH3. It is 0 in an encrypted backup, where it would betray the contents. */
    uint64_t checksum;
    unsigned mode;   /* the permissions of the database file; 0 for any other */
    bool is_damaged; /* set only by backup_verify(), in the backups that it has loaded */
};

/* One node's checkpoint. Its files form a data directory, in which "LOCK" is created last. */
struct backup_node {
    struct base_uuid host_id;
    const char *name; /* HOST:PORT or the data directory, for messages */
    int64_t taken_us; /* by the node's clock; known only while the backup is being created */
    struct backup_file *files;
    size_t file_count;
    size_t log_count; /* in a point, the last `log_count` files are consecutive pieces of its log */
    /* The backup has the commit log before this position. In a point, the two numbers are the
     * cursor at which the log continues (lsm/core/shipping.h). */
    uint64_t log_position, log_check;
    /* In a point, the token ranges that the node has begun to serve since the base
     * (node/core/gains.h). Their rows were streamed and are not in its log, so in those ranges the
     * node counts as missing. In a mark, `data` is NULL if the node runs release 0.7.0. */
    struct base_slice gains;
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
    /* In a point, the number of further entries of `nodes`. These nodes are not part of the point.
     * Their entries only record where their logs end, so that a follower can continue them. */
    size_t absent_count;
    /* This is NULL unless the backup or point is partial, which means that it lacks the nodes for
     * some keyspaces. It then names the last one that has all, and is empty if there is none. */
    const char *complete_id;
    /* The keyspaces whose replicated databases lack pages, separated by ", ". It is empty if all
     * are complete, and NULL if they have not been checked. */
    const char *incomplete;
    const char *key_id;      /* of the keys that have encrypted and signed it, or NULL */
    bool is_followed;        /* `ringlet backup follow` has made it */
    struct backup_set *base; /* owned by a loaded point; otherwise NULL */
    uint64_t log_bytes;      /* the size of a loaded point's logs */
};

/* The format of a message, which takes the ID and `incomplete` of a backup. */
#define BACKUP_INCOMPLETE_FORMAT "backup %s has an incomplete database in keyspace %s"

/* Returns NOTFOUND unless the store has a manifest, a file of a backup, or the lock of a `create`.
 * It writes nothing. */
BASE_MUST int backup_check_repository(struct backup_objects *store, struct base_err *err);
/* Loads and validates the manifest of the backup `id`. Returns NOTFOUND, CORRUPT, VERSION if a
 * newer release wrote it, or CONDITION if the store has keys and the backup was made without them.
 * A store without keys checks no signature. */
BASE_MUST int backup_load(struct backup_objects *store, const char *id, struct backup_set **out,
                          struct base_err *err);
/* Loads the last backup or point up to the time `at_us`, of the same source as `of` unless that is
 * NULL. Returns NOTFOUND, naming the nearest times, if it is over BACKUP_PRECISION_S older. Returns
 * INVALID if there are several sources to choose from.
 *
 * BACKUP_NEWEST selects the newest of any age, or with `of` the newest point. If a wrong clock
 * leaves the order in doubt, the result is INVALID.
 *
 * The function never falls back to an older state. If a lost or unusable manifest may hide a better
 * one, it returns CORRUPT and names the ID that the user can request instead. */
BASE_MUST int backup_load_at(struct backup_objects *store, int64_t at_us,
                             const struct backup_set *of, struct backup_set **out,
                             struct base_err *err);
/* Sets `id` to the last backup or point of the same source that precedes `partial` and has enough
 * nodes for the keyspace, or to "" if there is none. It skips unusable manifests. */
BASE_MUST int backup_find_keyspace(struct backup_objects *store, const struct backup_set *partial,
                                   struct base_slice keyspace, char id[BACKUP_ID_SIZE],
                                   struct base_err *err);
void backup_free(struct backup_set *backup); /* accepts NULL */
/* Returns the node with this host ID, or NULL. */
const struct backup_node *backup_find_node(const struct backup_set *backup,
                                           struct base_uuid host_id);
/* Returns the SQLite database file of the backup's first node, or NULL. */
const struct backup_file *backup_find_database(const struct backup_set *backup);
/* Returns the total size of the backup's files. */
uint64_t backup_get_size(const struct backup_set *backup);

/* Formats a time such as "2026-03-01T02:00:00.250Z", rounded up, and returns `text`. */
const char *backup_format_instant(int64_t time_us, char text[32]);

struct backup_time {
    char id[BACKUP_ID_SIZE];
    int64_t taken_us;
};
struct backup_summary {
    char id[BACKUP_ID_SIZE];
    bool is_lost; /* the manifest is missing or corrupt, rather than of another release or key */
    /* NULL, or why the manifest is unusable. In that case the members below are zero. */
    const char *error;
    const char *source, *cluster_name, *incomplete;
    uint64_t source_id, size_bytes;
    int64_t taken_us;
    int64_t stored_s; /* from backup_list(): the manifest's time by the store's clock */
    size_t member_count, node_count;
    bool is_followed, is_encrypted;
    uint64_t lacking;   /* a hash of the keyspaces that a partial backup lacks; otherwise 0 */
    size_t point_count; /* these three are from backup_count_points() */
    struct backup_time last_point;
    bool is_last_point_partial; /* it lacks the nodes for some keyspaces */
};
/* Returns the summary of a backup, whose strings it borrows. */
struct backup_summary backup_summarize(const struct backup_set *backup);
/* Reads the manifests of all backups but the points, and sets *out to their summaries, oldest
 * first, allocated in `arena`. */
BASE_MUST int backup_list(struct backup_objects *store, struct base_arena *arena,
                          struct backup_summary **out, size_t *count, struct base_err *err);
/* Adds their points to the summaries of backup_list(). It reads the manifest only of each last
 * point, and ignores a failure to do so. */
BASE_MUST int backup_count_points(struct backup_objects *store, struct backup_summary *all,
                                  size_t count, struct base_err *err);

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
 * CORRUPT, naming the file, the node and the object, if the object is missing or differs, and
 * CONFIG if the store lacks the necessary key. After a failure the local file does not exist.
 * `meter` may be NULL. */
BASE_MUST int backup_fetch(struct backup_objects *store, const struct backup_set *backup,
                           const struct backup_node *node, const struct backup_file *file,
                           const char *dir, struct backup_meter *meter, struct base_err *err);

/* Finds the token ranges of a keyspace of backup->schema in which the node's rows may be used:
 * those that it served reads for, except for its gains. Sets *bounds to *count ascending (after,
 * upto] pairs, which the caller frees, also after a failure. */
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
/* Makes the same check for one keyspace of backup->schema. */
BASE_MUST int backup_check_keyspace(const struct backup_set *backup,
                                    const struct model_keyspace *keyspace,
                                    void (*warn)(void *ctx, const char *text), void *ctx,
                                    struct base_err *err);
/* Makes that check as if the backup lacked each backup->nodes[i] for which is_lost[i] is set.
 * `is_lost` may be NULL. */
BASE_MUST int backup_check_survivors(const struct backup_set *backup, const bool *is_lost,
                                     const struct model_keyspace *keyspace,
                                     void (*warn)(void *ctx, const char *text), void *ctx,
                                     struct base_err *err);
/* Returns whether the backup is partial, and cannot restore this keyspace of its schema. */
bool backup_lacks_keyspace(const struct backup_set *backup, const struct model_keyspace *keyspace);
/* Returns whether some keyspace with tables, other than a system keyspace, passes that check. */
bool backup_covers_any_keyspace(const struct backup_set *backup);

/* Locks. Any number of processes may create and read backups at once, but prune excludes them. */

struct backup_lock;
enum backup_lock_kind { BACKUP_LOCK_CREATE, BACKUP_LOCK_READ, BACKUP_LOCK_PRUNE };

/* Locks the repository, and renews the lock on a thread of its own. Returns BUSY, without waiting,
 * if a conflicting lock is live. */
BASE_MUST int backup_lock_acquire(struct backup_objects *store, enum backup_lock_kind kind,
                                  struct backup_lock **out, struct base_err *err);
void backup_lock_release(struct backup_lock *lock); /* accepts NULL */

/* Creating. */

/* Returns CONFIG unless the last backup was made with the store's keys, or like it without any. */
BASE_MUST int backup_check_keys(struct backup_objects *store, struct base_err *err);
/* Creates a backup without nodes, whose ID follows those in `store` whatever the clock shows. For a
 * point, `store` is NULL.
 * `source` is copied. */
BASE_MUST int backup_new(struct backup_objects *store, const char *source, struct backup_set **out,
                         struct base_err *err);
/* Adds the node whose checkpoint has this description. `name` is copied. Returns STALE if its epoch
 * differs from that of the other nodes. After any failure the backup can only be freed. */
BASE_MUST int backup_add_node(struct backup_set *backup, const char *name,
                              struct base_slice description, struct base_err *err);
/* Sets the time of a backup that has all its nodes, such that it has no later write. The nodes
 * took their checkpoints within `duration_us` before `end_us` on this machine's clock. */
void backup_set_time(struct backup_set *backup, int64_t end_us, int64_t duration_us);

enum { BACKUP_WORKERS = 4 };
/* Runs a function on up to BACKUP_WORKERS threads, of which the caller's is one, and waits for
 * them. */
void backupi_run_workers(const char *name, void *(*run)(void *ctx), void *ctx);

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
    /* If not NULL, this is called when all files are stored, and may set backup->incomplete. An
     * error from it prevents the backup. */
    int (*check)(void *ctx, struct backup_objects *store, struct base_err *err);
    void *ctx;
    struct backup_meter *meter;
    bool is_full;   /* also replace the files that the repository already has */
    bool is_urgent; /* the workers keep the normal priority */
    /* If not NULL, the backup may be partial, and then gets this `complete_id`. The empty string
     * stands for the source's last complete backup in the repository. */
    const char *complete_id;

    uint64_t sent_bytes, reused_bytes; /* results; their sum is the size of the backup */
};
/* Stores the files of the backup that the repository lacks, sets their checksums, and then stores
 * the manifest. A node whose files cannot be read or are corrupt is removed from `backup`,
 * provided that backup_check_coverage() accepts the others, or that they suffice for a permitted
 * partial backup. */
BASE_MUST int backup_write(struct backup_objects *store, struct backup_lock *lock,
                           struct backup_set *backup, struct backup_copy *copy,
                           struct base_err *err);

/* Points need no lock, because prune leaves a follower its base and the logs since then. */

/* A stored piece of a node's commit log. Its other members are those of struct backup_file. */
struct backup_log {
    uint64_t end; /* the position that follows it */
    char path[40];
    uint64_t size_bytes, checksum;
};
/* Stores frames of lsm_shipping_read() as a new object, and describes it in *out. */
BASE_MUST int backup_write_log(struct backup_objects *store, struct base_uuid host_id, uint64_t end,
                               struct base_slice frames, struct backup_meter *meter,
                               struct backup_log *out, struct base_err *err);
/* Returns the `end` of the piece with this path or key. */
uint64_t backup_get_log_end(const char *path);
/* Gives a point its ID and stores its manifest. Its nodes must be in `base`, and list only their
 * logs, of which it drops those that the base covers. Returns UNAVAILABLE if it needs a newer
 * base. */
BASE_MUST int backup_write_point(struct backup_objects *store, const struct backup_set *base,
                                 struct backup_set *point, struct base_err *err);

/* Verifying. */

struct backup_verify {
    /* Receives each unusable manifest, and each missing, corrupt or unreadable file of a backup. */
    void (*report)(void *ctx, const char *id, const char *text);
    /* Receives a message for each keyspace that some backup or point lacks. */
    void (*warn)(const char *fmt, ...) BASE_PRINTF(1, 2);
    /* If not NULL, this sets backup->incomplete for an intact backup that has not been checked. */
    int (*check)(struct backup_objects *store, struct backup_set *backup,
                 struct backup_meter *meter, struct base_err *err);
    /* This is backup_restore_assess(). If it is NULL, any damage makes a backup unrestorable. */
    int (*assess)(struct backup_objects *store, const struct backup_set *backup,
                  struct backup_meter *meter, struct base_err *err);
    void *ctx;
    struct backup_meter *meter;

    size_t backup_count, bad_count; /* results: the backups checked, and those with a problem */
    size_t incomplete_count;        /* the other backups that have an incomplete database */
    size_t unrestorable_count;    /* those with a problem that other replicas do not make up for */
    struct base_err unrestorable; /* names the last of them, and the reason */
    size_t partial_count;         /* the backups and points that fail backup_check_coverage() */
    bool is_newest_partial;       /* the newest of those that were checked is one of them */
    uint64_t read_bytes;
};
/* Reads all files of the backup `id`, or of all backups if it is NULL. An intact file that several
 * backups share is read once. The problems that it reports are not errors. Returns NOTFOUND if
 * there is no backup to check. */
BASE_MUST int backup_verify(struct backup_objects *store, const char *id,
                            struct backup_verify *verify, struct base_err *err);

/* Pruning. */

/* For how many seconds a follower keeps all its points, the first backup of each hour, and the
 * first of each day (UTC). */
struct backup_retention {
    int64_t points_s, hourly_s, daily_s;
};

struct backup_prune {
    /* If not NULL, this selects among the followed backups and the points of the source of
     * `newest`. */
    const struct backup_retention *retention;
    const struct backup_set *newest;
    /* If either of the next two is not 0, a backup is removed unless it is among the `keep` newest
     * of its source, is younger than `older_than_s`, or is the newest of its source, by its ID
     * or by the time at which it was stored. A partial backup, or one with an incomplete database,
     * counts against only those with the same fault. */
    unsigned keep;
    int64_t older_than_s;
    /* These backups are removed in any case. Unless `is_forced` is set, they must leave a backup of
     * each source. */
    const char *const *ids;
    size_t id_count;
    bool is_forced;
    bool is_dry_run; /* only report and count */
    /* As in struct backup_verify. It finds the newest complete backup among unchecked ones. */
    int (*check)(struct backup_objects *store, struct backup_set *backup,
                 struct backup_meter *meter, struct base_err *err);
    /* Receives each backup once it has been removed. */
    void (*report)(void *ctx, const struct backup_summary *backup);
    void *ctx;
    struct backup_meter *meter;

    size_t kept_count; /* results */
    uint64_t freed_bytes;
};
/* Locks the repository, and removes the selected backups with their points, and all files that no
 * other backup uses. Returns BUSY if it is locked, NOTFOUND for an unknown ID or a store that is
 * not a repository, INVALID if `is_forced` is needed, and CORRUPT if a backup that would stay has
 * an unusable manifest, or has points but no manifest. Nothing is removed in those cases. */
BASE_MUST int backup_prune(struct backup_objects *store, struct backup_prune *prune,
                           struct base_err *err);

#endif
