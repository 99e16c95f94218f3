/* The copying of keyspaces and tables between two open stores or clusters (README.md). */
#ifndef FEATURES_BACKUP_COPY_COPY_H
#define FEATURES_BACKUP_COPY_COPY_H

#include <stdatomic.h>

#include "features/backup/local/replication.h"

/* The source or the target of the copy: an open cluster or data directory. */
struct backup_copy_side {
    const char *name;             /* the URL or path on the command line */
    struct node *node;            /* NULL for the target of a dry run if that does not exist yet */
    struct node_session *session; /* for the main thread only */
};

/* The names to copy, each KEYSPACE or KEYSPACE.TABLE. An empty list selects all keyspaces except
 * the system keyspaces. */
struct backup_copy_names {
    char *const *items;
    size_t count;
};

/* The ways in which a row could not be copied or compared exactly. */
enum backup_copy_caveat {
    /* The differences that a merge leaves, and that --delete removes. */
    BACKUP_CAVEAT_TARGET_ROW,  /* only the target has the row */
    BACKUP_CAVEAT_TARGET_DATA, /* the target has newer or additional cells */
    BACKUP_CAVEAT_LIST,        /* the lists differ, and were not merged */
    BACKUP_CAVEAT_COUNTER,     /* the counters differ, and were not merged */
    BACKUP_CAVEAT_UNORDERED,   /* values without write times differ, and were not merged */
    BACKUP_CAVEAT_AMBIGUOUS,   /* the target may have deleted cells, which were not written */
    BACKUP_CAVEAT_LACKING,     /* the target lacks cells of the source */
    /* What a side does not convey. */
    BACKUP_CAVEAT_SOURCE_ELEMENTS, /* the source does not report the times of its elements */
    BACKUP_CAVEAT_TARGET_ELEMENTS, /* the target does not report them */
    BACKUP_CAVEAT_KEY_ONLY,        /* unknown row marker and no cells: copied as permanent */
    BACKUP_CAVEAT_ALL_EXPIRE,      /* unknown row marker, assumed to expire with the last cell */
    BACKUP_CAVEAT_MARKER_ASSUMED,  /* unknown row marker, assumed to exist and to be permanent */
    /* the row marker decides the row's life, but cannot be read back */
    BACKUP_CAVEAT_TARGET_MARKER,
    BACKUP_CAVEAT_LATER_WRITE_TIMES, /* equal values, but the target has later write times */
    BACKUP_CAVEAT_COMMIT_TIMES,      /* the target has replaced the write times by its own */
    BACKUP_CAVEAT_COUNT
};

/* The remedy for a target whose data or tombstones are dated in the future. */
#define BACKUP_COPY_FUTURE_REMEDY                                                                  \
    "copy into a new table (docs/troubleshooting.md, \"A clock that was ahead\")"

/* A table is split into token ranges, called parts, which are copied in parallel. */
enum { BACKUP_COPY_PARTS = 128, BACKUP_COPY_JOBS_MAX = 64 };
/* The options and the progress of copying one table, shared by the worker threads. */
struct backup_table_copy {
    const struct backup_copy_job *job;
    const struct model_table *source, *target;
    const char *name; /* KEYSPACE.TABLE */
    /* These identify the tables on any connection, unlike the ids of a cassandra:// client, which
     * derive from the names. */
    struct base_uuid source_id, target_id;
    int64_t now_us;         /* when work on this table started */
    bool is_check;          /* only compare, and write nothing */
    _Atomic uint64_t rows;  /* source rows read */
    _Atomic int64_t due_ns; /* the uptime at which the throttle admits the next row */
    /* The numbers of parts that are complete, and of parts in which a row differed. */
    atomic_uint parts_done, different;
    _Atomic uint64_t caveats[BACKUP_CAVEAT_COUNT]; /* affected rows in the latest scan */
    /* Rows that a check found different in their values, or only in write times and
     * TTLs. */
    _Atomic uint64_t value_mismatches, time_mismatches;
    bool deletes; /* make the target equal to the source instead of merging; never in a check */
    /* The target would not let its tombstones prevail, so cells that it lacks are written only if
     * they are new since the start of the run. */
    bool suspects_deletions;
    atomic_bool has_target_rows;
    /* The rows that earlier passes found different. If such a row differs again, it is written with
     * timestamps above its floor. NULL if timestamps are never raised. */
    struct backupi_written *attempts;
    /* The numbers of rows that were written, that were deleted, and that keep data of the
     * target which differs from the source's. */
    _Atomic uint64_t changed, deleted, kept;
    _Atomic uint64_t first_attempts; /* changed rows whose timestamps were not raised */
    _Atomic uint64_t sum;            /* checksum of the rows that differed */
};

/* The totals of one pass over all tables. */
struct backup_copy_pass {
    unsigned number;
    bool skipped; /* the target cannot hold one of the tables */
    /* The rows that were written, deleted, or left with other data of the target, and a checksum
     * of the rows that differed. */
    uint64_t changed, deleted, kept, sum;
    uint64_t first_attempts; /* changed rows whose timestamps were not raised (README.md) */
};

/* One run of a copy. The caller sets the members up to `ctx` and zeroes the others. */
struct backup_copy_job {
    struct backup_copy_side from, to;
    struct backup_copy_names names;
    struct backup_copy_names skipped; /* --skip; here an empty list matches nothing */
    bool accepts_ttl_loss;            /* --accept-ttl-loss */
    bool copies_roles;                /* --roles */
    /* If not NULL, this replaces the schema of a source that is a standalone store. Its tables keep
     * their IDs and columns, but may have another keyspace and other options. */
    struct model_schema *schema;
    bool is_synced;      /* each write waits until its replicas have synced it */
    unsigned jobs;       /* number of worker threads */
    unsigned rows_per_s; /* --rate, up to 10^9; 0 means no limit */
    unsigned retry_s;    /* --retry-for; with 0, the first failed read ends the run */
    bool is_schema_only; /* --schema-only */
    int consistency;
    bool skips_check, follows; /* The options --no-check and --follow. */
    bool accepts_future;       /* --keep-timestamps */
    bool deletes;              /* --delete, which requires `follows` */
    bool skips_databases;      /* --partitioned-only */
    bool is_dry_run;           /* --dry-run */
    backup_topology_fn *get_topology;
    bool (*is_interrupted)(void *ctx); /* worker threads call only this and `notify` */
    /* Receives a piece of a message for the user. A newline ends the message. */
    void (*notify)(const char *fmt, ...) BASE_PRINTF(1, 2);
    /* Asks for consent to the losses that have been reported. An error ends the run. */
    int (*confirm)(void *ctx, struct base_err *err);
    /* Opens the user's state file `name` for reading and writing, and creates it if necessary.
     * Returns the descriptor, which the job closes, or -1. */
    int (*open_state_file)(const char *name);
    /* Takes the machine-wide lock `name` until the job closes *fd. Returns BUSY, without a message,
     * if another process holds it. */
    int (*lock)(const char *name, int *fd, struct base_err *err);
    /* Is called periodically while the workers run, and once after that. May be NULL. */
    void (*on_progress)(const struct backup_table_copy *copy, double elapsed_s, bool is_last);
    /* Receives the result of a table. `pass` is NULL in a dry run. */
    void (*on_table_done)(const struct backup_copy_job *job, const struct backup_table_copy *copy,
                          const struct backup_copy_pass *pass);
    /* Receives the last pass of --follow. `equal` is set if that found nothing to write. */
    void (*on_follow_done)(const struct backup_copy_job *job, const struct backup_copy_pass *pass,
                           bool equal);
    void *ctx;

    /* The cells that this run wrote with recent timestamps, and the rows that it has found
     * different. */
    struct backupi_written *written, *attempts;
    /* During a pass, a session of the source that holds the snapshot from which all tables are
     * copied. Checks read the present state instead, so that they report later changes. */
    struct node_session *snapshot;
    struct base_buf caveats;    /* warnings about the current pass, not reported yet */
    struct model_schema *found; /* the target's schema before the run; NULL without a target */
    int64_t began_us;
    bool has_consent;   /* `confirm` has succeeded */
    bool lacks_objects; /* the target has refused an index, a view or a constraint */
    bool lacks_views;   /* one of those is a view */
    unsigned different; /* number of tables that differ */
};
/* Copies the schema and the rows, and sets job->different. Only differences are written, so
 * another run completes one that has failed. */
BASE_MUST int backup_copy_run(struct backup_copy_job *job, struct base_err *err);

/* Reports all that the job would leave out of its source, and returns INVALID if that includes rows
 * or expiries that no option excuses. It needs no target, and backup_copy_run() begins with it.
 * With `is_repeated`, it reads no rows and reports only the causes of that error. */
BASE_MUST int backup_copy_review_source(const struct backup_copy_job *job, bool is_repeated,
                                        struct base_err *err);
#define BACKUP_COPY_LACKS_OPTIONS "is copied without these unsupported settings"

#endif
