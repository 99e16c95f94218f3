/* Internal declarations of anti-entropy repair: jobs.c (repair jobs), incremental.c and
 * incremental_replica.c (coordinator and replica of an incremental repair session), range_fetch.c
 * and view_check.c (the steps of a job on one range), and auto_repair.c (periodic repair). */
#ifndef REPLICATION_REPAIR_REPAIR_PRIVATE_H
#define REPLICATION_REPAIR_REPAIR_PRIVATE_H

#include "replication/core/core.h"
#include "replication/metadata/metadata.h"

/* The steps of an incremental repair session. BEGIN collects each replica's watermark (the current
 * position of its store), SYNC makes the replicas' data durable, and END marks the compared ranges
 * as repaired up to the watermark. */

enum repli_incremental_step {
    REPLI_INCREMENTAL_BEGIN = 1,
    REPLI_INCREMENTAL_SYNC = 2,
    REPLI_INCREMENTAL_END = 3
};

/* A replica that takes part in a session. */
struct repli_incremental_member {
    struct repli_incremental *session;
    struct base_uuid host_id;
    struct repli_call call;
    struct replica_step *local; /* pending step on the local replica, or NULL */
    bool has_watermark;         /* the member answered BEGIN, so `mark` is valid */
    uint32_t generation;        /* of the process that last responded, or 0 */
    /* The member has acknowledged the last SYNC, and has not restarted since the step before it.
     * All that it has received and reported in between is thus durable. */
    bool is_durable;
    struct model_repair_watermark mark;
};
/* A table of a session, with the sizes that the replicas reported in response to BEGIN. */
struct repli_incremental_table {
    struct base_uuid id;
    /* In bytes: the size on the largest replica, and the smallest and largest amount of unrepaired
     * data on any replica. */
    uint64_t total, unrepaired_min, unrepaired_max;
};
/* An incremental repair session. The caller provides zeroed storage and sets `repl`, `at_s`,
 * `since_s` and `done`. */
struct repli_incremental {
    struct repl *repl;
    /* Wall-clock seconds. `at_s` is the start of the session, which the replicas record as the time
     * of the repair. Data that was last repaired before `since_s` counts as unrepaired. */
    int64_t at_s, since_s;
    /* Called from a later event when a step has ended. */
    void (*done)(struct repli_incremental *session);
    struct repli_incremental_member **members;
    size_t member_count, member_cap;
    struct repli_incremental_table *tables;
    size_t table_count, table_cap;
    enum repli_incremental_step step; /* the step in progress, or the last one */
    size_t pending;                   /* responses that the current step still waits for */
    struct repli_timer timer;         /* calls `done` */
};
/* Sets *at to the member's index in the session, adding the member if necessary. Returns OK or
 * NOMEM. */
BASE_MUST int repli_incremental_add_member(struct repli_incremental *session,
                                           struct base_uuid host_id, size_t *at);
/* Adds a table to the session. Returns OK or NOMEM. */
BASE_MUST int repli_incremental_add_table(struct repli_incremental *session, struct base_uuid id);
/* Returns whether comparing the whole table is preferable to comparing only its unrepaired data.
 * Valid after BEGIN. */
bool repli_incremental_needs_full_comparison(const struct repli_incremental *session,
                                             struct base_uuid table);
/* Sends BEGIN to all members to collect their watermarks and table sizes. It may be repeated
 * whenever no compared range awaits its END. */
void repli_incremental_begin(struct repli_incremental *session);
/* Sends SYNC to the members that returned a watermark. */
void repli_incremental_sync(struct repli_incremental *session);
/* Appends the member's repaired ranges with repli_incremental_put_repaired(). If it appends
 * nothing, the member is not sent END. */
typedef int (*repli_incremental_put)(void *ctx, size_t member, struct base_buf *out);
/* Sends END, with the ranges from `put`, to the members that acknowledged SYNC. */
void repli_incremental_end(struct repli_incremental *session, repli_incremental_put put, void *ctx);
void repli_incremental_close(struct repli_incremental *session); /* also valid before BEGIN */

/* Records a member's response to the current step. */
void repli_incremental_on_response(struct repli_incremental_member *m, int rc, uint32_t generation,
                                   struct base_slice body);
/* Runs a step on the local replica and passes the result to repli_incremental_on_response(),
 * possibly before returning. Copies `body`. */
void repli_incremental_replica_run_local(struct repl *repl, struct repli_incremental_member *to,
                                         struct base_slice body);
/* Detaches a pending local step from its session. The step frees itself when it completes. */
void repli_incremental_replica_detach(struct replica_step *m);
/* Runs the step that a peer's request describes, and replies. */
void repli_incremental_replica_handle(struct repl *repl, struct repl_inbound *in);
/* Appends a set of tables and their repaired token ranges to an END request. */
BASE_MUST int repli_incremental_put_repaired(struct base_buf *out, const struct model_repaired *r);

/* The steps that a job runs on one range. All their functions run on the event loop. */

struct repli_range_request {
    struct repl_repair *repair; /* selects the tables, and the mode or the sources */
    struct base_slice keyspace;
    int64_t after, upto;  /* the tokens (after, upto], within one range of the placement */
    int64_t unrepaired_s; /* check only: if not 0, reads only the data not repaired since then */
    unsigned tries_max;   /* check only: maximum attempts for each page */
    /* Called once, from a later event. `text` describes a failure. It may close a check, but must
     * not close a fetch. */
    void (*done)(void *ctx, int rc, const char *text);
    void *ctx;
};
/* These start a step, or return NULL if memory runs out. The request is copied, and what it points
 * to must stay valid until the step is closed.
 *  - A fetch is the step of a rebuild (rebuild.h) that copies the range from another replica into
 *    the local store. It increases `bytes_compared`, and on success the rows are durable.
 *  - A check compares the range of the materialized views with their base tables
 *    (docs/design/views.md). It increases `repaired`. */
struct repli_range_fetch *repli_range_fetch_start(struct repl *repl,
                                                  const struct repli_range_request *request);
struct repli_view_check *repli_view_check_start(struct repl *repl,
                                                const struct repli_range_request *request);
/* These free a step, which may be NULL, and cancel it if it is still running. */
void repli_range_fetch_close(struct repli_range_fetch *fetch);
void repli_view_check_close(struct repli_view_check *check);
/* Returns whether the check applies to `table`: it is a view, and the repair includes it or its
 * base table. */
bool repli_view_check_includes(const struct repl_repair *repair, const struct model_table *table);

/* The state of the repair subsystem. */

/* A series of auto repairs (auto_repair.c). The two series run independently. */
enum { REPLI_RUN_ALL_TABLES, REPLI_RUN_SHORT_GRACE, REPLI_RUN_COUNT };
struct repli_auto_repair {
    struct repl_repair repair;
    struct repli_timer timer;                /* starts or interrupts a run, or retries its report */
    struct repli_topology_proposal proposal; /* reports a run to the metadata log */
    uint64_t interval_ns;                    /* with which the next run was scheduled */
    uint64_t since;                          /* epoch at which the run began */
    /* The time that the run reports as repaired, in wall-clock seconds. It is an hour before the
     * run's start, because a deletion with an earlier time may still have been in flight to the
     * replicas when the run began. */
    int64_t began_s;
    bool is_running; /* from the start of a run until its report has a final result */
};

struct repli_repairs {
    struct repli_repair_job *jobs; /* newest first */
    uint64_t next_number;          /* the number of the newest job */
    size_t replica_step_count;     /* peers' session steps in progress here */
    /* The progress of an incremental and of a full repair, and the copy that was last written. */
    struct repl_repair_progress progress[2], saved[2];
    struct repl_meta_op put;
    bool is_saving; /* `put` is in flight */
    struct repli_auto_repair runs[REPLI_RUN_COUNT];
};

void repli_jobs_close(struct repl *repl); /* ends every job with CLOSED and calls its `done` */

/* The progress of unfinished repairs (progress.c). `plan` identifies a job's tables, ranges and
 * replicas, and `range` is the index of a range in the job. */

/* Returns the record of a recent attempt, which the caller may zero, or NULL if there is none. */
struct repl_repair_progress *repli_progress_find(struct repl *repl, bool is_full, uint64_t plan);
/* Returns whether the record, which may be NULL, lists the range. */
bool repli_progress_has(const struct repl_repair_progress *progress, size_t range);
/* Lists the range in memory, replacing the record of any other plan. */
void repli_progress_add(struct repl *repl, bool is_full, uint64_t plan, size_t range);
/* Starts to write the records if they have changed. Returns false until that has ended. */
bool repli_progress_save(struct repl *repl);

/* Records on disk that this data directory took part in a repair that began at `began_s` (wall
 * clock). Returns true once that is durable; only then may the repair be reported to the metadata
 * log. A node that finds a repair in the log of which its directory has no record concludes that it
 * was started from an old backup (old_copy.c). */
bool repli_old_copy_record_repair(struct repl *repl, int64_t began_s);

/* Schedules the next auto repair, or interrupts the running one if ranges are moving. Call it at
 * startup and after each epoch change. */
void repli_auto_repair_on_epoch(struct repl *repl);

#endif
