/* Creating a backup of a source (docs/design/backups.md): the members of a cluster, which are
 * reached over HTTP, or the owner of one data directory. The functions block, and call back on the
 * caller's thread, except that workers also use `check_cancelled` and `meter`. */
#ifndef FEATURES_BACKUP_SOURCE_SOURCE_H
#define FEATURES_BACKUP_SOURCE_SOURCE_H

#include "features/backup/repository/repository.h"

struct backup_member {
    const char *name; /* HOST:PORT, or the data directory */
    bool is_left_out; /* it receives no more ordinary commands, and `err` keeps the reason */
    bool has_begun;   /* it has been asked to begin a checkpoint, which must be ended */
    unsigned timeout_count, busy_count; /* of its attempts to begin a checkpoint */
    /* The outcome of the last command. */
    int rc;
    struct base_err err;
    struct base_buf response;
};

/* The SQLite database file beside a data directory. BEGIN and END enclose the instant of the
 * checkpoint, and END returns STALE if the two do not agree. SAVE then writes the file to `path`,
 * unless that is NULL, and releases it. */
enum backup_database_step { BACKUP_DATABASE_BEGIN, BACKUP_DATABASE_END, BACKUP_DATABASE_SAVE };
struct backup_database {
    int (*run_step)(struct backup_database *database, enum backup_database_step step,
                    const char *path, struct base_err *err);
    /* After a failure, which these record, the backup continues without the file. */
    int rc;
    struct base_err err;
};

/* The caller sets the members up to `ctx`, which are borrowed, and zeroes the others. A clone gets
 * all members before `members`. One thread at a time may use a source. */
struct backup_source {
    struct node_session *session; /* on the data directory `dir`; NULL for a cluster */
    const char *dir;
    struct backup_database *database;     /* NULL unless `dir` has one */
    const struct node_location *location; /* of the cluster */
    const struct net_tls_config *tls;
    const char *secret_file; /* if NULL, the token that each node has published is used */
    /* If set, these begin and end a role's session on the node at `url`, and no other credential is
     * used. `token` has room for NET_SECRET_LEN_MAX bytes and a NUL. With `is_brief`, a login times
     * out within a few seconds, so that a node that hangs does not delay a follower's points. */
    int (*log_in)(void *ctx, const char *url, bool is_brief, char *token, struct base_err *err);
    void (*log_out)(void *ctx, const char *url, const char *token);
    int (*check_cancelled)(struct base_err *err); /* thread-safe; `err` may be NULL */
    struct backup_meter *meter;                   /* counts the bytes of the current phase */
    void (*begin_phase)(const char *verb, uint64_t total_bytes);
    void (*warn)(void *ctx, const char *text);
    /* If not NULL, this sets backup->incomplete. Its failure causes only a warning. */
    int (*check)(struct backup_objects *dest, struct backup_set *backup, struct backup_meter *meter,
                 struct base_err *err);
    void *ctx;
    bool is_followed; /* set by backup_source_follow() */
    bool has_point;   /* the follower's last round has stored a complete point */

    struct backup_member *members; /* at least one */
    size_t member_count;
    struct backup_set *backup; /* these two are the results of backup_source_save() */
    struct backup_copy copy;
    char complete_id[BACKUP_ID_SIZE]; /* a follower's last complete point or base, or empty */
    bool takes_marks;    /* its checkpoints are marks in the commit logs, and have no files */
    bool is_urgent;      /* a follower stores no points until this backup is complete */
    uint64_t renewed_ns; /* when the checkpoints' leases last began */
    struct backupi_connections *connections;
};

/* Finds the members. One for which there is no credential is left out. The caller closes the source
 * even after a failure. */
BASE_MUST int backup_source_open(struct backup_source *source, struct base_err *err);
void backup_source_close(struct backup_source *source); /* also accepts an unopened source */
/* Writes a backup to `dest`, which `lock` has locked for creating. With `is_full`, it also replaces
 * the files that `dest` has. A member that fails is left out with a warning. If the others suffice
 * for only some keyspaces, the backup is partial. The result is UNAVAILABLE if they suffice for
 * none, or if a partial base would interrupt a follower's complete points. */
BASE_MUST int backup_source_save(struct backup_source *source, struct backup_objects *dest,
                                 struct backup_lock *lock, bool is_full, struct base_err *err);

struct backup_follow {
    uint64_t interval_ns, base_interval_ns; /* between points, and between base backups */
    struct backup_retention retention;
    void (*notify)(const char *fmt, ...) BASE_PRINTF(1, 2); /* receives a line for the log */
    void (*report_base)(const struct backup_source *saved);
};
/* Follows an unopened source, which must be a cluster, until it is cancelled, and then returns
 * INTERRUPTED. It reports failures and retries, except that it returns CONFIG or UNAUTHORIZED for
 * wrong keys or credentials at the start. All callbacks must be thread-safe. The caller closes the
 * source. */
BASE_MUST int backup_source_follow(struct backup_source *source, struct backup_objects *dest,
                                   const struct backup_follow *options, struct base_err *err);

#endif
