/* Types and functions shared by the files of the write path, chiefly coordinator.c, plan.c,
 * conditional.c, replica.c, hints.c, hint_dispatch.c and batchlog.c.
 *
 * A client's write is one `repli_write_op`. Its mutations are grouped into replica batches (called
 * units in the code), each of which has one write set and fits in one message. A unit has a slot
 * for each of its replicas. All of these are allocated in the op's arena. The op is freed once it
 * has been answered and has nothing in flight, such as late acknowledgments or hints. */
#ifndef REPLICATION_WRITE_WRITE_PRIVATE_H
#define REPLICATION_WRITE_WRITE_PRIVATE_H

#include <math.h>

#include "replication/core/core.h"

struct base_mutation;
struct base_source;
struct repli_batch;
struct repli_notification;
struct repli_replica_batch;
struct repli_write_op;
struct ring_placement;
struct ring_range;

/* Maximum bytes in a unit. A logged batch or a single mutation may exceed it. */
#define REPLI_WRITE_MESSAGE_MAX (256u * 1024u)
#define REPLI_WRITE_OP_COST 1536u /* admission cost of an op in addition to its mutations */

/* The coordinator's state for a write. */

enum repli_slot_state {
    REPLI_SLOT_IDLE, /* alive at planning time; nothing sent yet */
    REPLI_SLOT_DEAD, /* down at planning time; nothing will be sent */
    REPLI_SLOT_SENT,
    REPLI_SLOT_ACKED,
    REPLI_SLOT_FAILED, /* the replica returned an error */
    REPLI_SLOT_LOST,   /* the replica timed out or was unreachable */
};
enum repli_slot_hint { REPLI_HINT_NONE, REPLI_HINT_PENDING, REPLI_HINT_STORED, REPLI_HINT_LOST };

#define REPLI_SCOPE_NONE UINT16_MAX

/* The state of one unit's write to one replica. */
struct repli_slot {
    struct repli_call call;
    struct repli_replica_batch *unit;
    struct base_uuid host_id;
    uint16_t member; /* index in the ring of the op's epoch */
    /* The scopes that its acknowledgment counts towards, or REPLI_SCOPE_NONE. Normally only the
     * first is used. While the range moves, the first is among the old replicas and the second
     * among the new. */
    uint16_t scopes[2];
    uint8_t state, hint;
    int rc; /* the error, if the state is FAILED */
    bool self;
    bool held;               /* the response waits for this replica's hint */
    bool failed_permanently; /* FAILED with an error that a retry cannot fix */
};
/* A set of replicas whose acknowledgments are counted together: all replicas, those of the local
 * data centre, or those of one data centre when each is counted separately. */
struct repli_scope {
    unsigned required, received, open; /* open: replicas that may still acknowledge */
};
struct repli_segment { /* contiguous mutations in the request's buffer */
    struct base_slice bytes;
    struct repli_segment *next;
};
/* A unit: mutations with the same replicas, sent to each of them in one message. */
struct repli_replica_batch {
    struct repli_write_op *op;
    struct repli_replica_batch *next;
    struct base_hash_entry by_write_set; /* used during planning */
    /* Used only during planning. */
    struct ring_placement *placement;
    const struct ring_range *range;
    struct repli_segment *segments, *last_segment;
    size_t size;
    /* Set by planning. */
    struct base_slice body;
    struct base_slice message; /* `body`, preceded by the batch header for REPLI_LOG_REPLICAS */
    struct base_shared *bytes; /* buffer that holds both; NULL if it is the caller's */
    size_t mutation_count;
    struct repli_slot *slots;
    struct repli_scope *scopes;
    uint16_t slot_count, scope_count;
    uint16_t side_scopes; /* scopes of the current replicas; as many follow for the new ones */
    bool durable, met;
    struct repli_deferred *kept; /* batchlog entry while the local write is in flight */
};

/* The coordinator's view of a logged batch and its batchlog endpoints (logged_batch.c). */
#define REPLI_BATCH_ENDPOINTS 2
#define REPLI_BATCH_ID_LEN 16
#define REPLI_BATCH_HEAD (REPLI_BATCH_ID_LEN + 8) /* batch header: id, creation time */
struct repli_batch_endpoint {
    struct repli_call call;
    struct repli_batch *batch;
    struct base_uuid host_id;
    bool self, kept;
};
#define REPLI_BATCH_TRIES_MAX 6
struct repli_batch {
    uint8_t head[REPLI_BATCH_HEAD];
    struct base_buf body; /* body of the BATCH message */
    size_t mutation_count;
    struct repli_batch_endpoint endpoints[REPLI_BATCH_ENDPOINTS];
    struct base_uuid tried[REPLI_BATCH_TRIES_MAX]; /* every endpoint tried so far */
    size_t tried_count, in_flight;
    uint64_t deadline_ns;
    bool starting, pending;
    bool unsure;     /* it is unknown whether some endpoint stored the batch */
    bool overloaded; /* some endpoint returned OVERLOADED */
    /* OK, TIMEOUT (an endpoint may have the batch), UNAVAILABLE, OVERLOADED or NOMEM */
    int rc;
    void (*done)(struct repl *repl, struct repli_batch *batch);
    void *ctx;
};

/* Where a write's batchlog entry is stored until all replicas have the write (README.md, The
 * batchlog). */
enum repli_log {
    REPLI_LOG_NONE,
    REPLI_LOG_ENDPOINTS, /* on two members, before anything is sent to the replicas */
    REPLI_LOG_REPLICAS,  /* on each replica, in one commit log group with the mutations */
};

struct repli_write_op {
    struct repl *repl;
    struct repl_write *write; /* NULL once the write has been answered */
    struct repli_write_op *next, **prev;
    struct base_arena arena;
    struct repli_timer timer;
    uint64_t started_ns, deadline_ns, epoch;
    int64_t deferred_us; /* argument of repli_write_replay(); 0 for any other write */
    size_t admitted;
    struct repli_replica_batch *units, **units_end;
    size_t unit_count, unmet, partition_count;
    size_t pending; /* references: RPCs, store operations, hints, batchlog write, active callers */
    size_t holds;   /* hints that the response waits for */
    size_t mutation_count;
    int consistency;
    enum repl_write_type type;
    bool settle;   /* completes when every replica has acknowledged or has a hint, not at a level */
    bool leads;    /* counter write that the local replica has already applied */
    bool is_local; /* this node is the only replica of all mutations */
    bool untimed;  /* an operation in flight has no timer of its own */
    bool outdated; /* a replica reported that ownership has changed since planning */
    bool is_delayed; /* nothing is sent; it is planned again after repli_gossip_allows_writes */
    bool dropped;    /* replanned, and replaced by another op */
    bool again;      /* this op replaces a dropped one */
    enum repli_log log;
    bool logged; /* the endpoints have the batchlog entry; for REPLI_LOG_REPLICAS, at least one */
    char failure[160]; /* error text of the first replica that failed */
    struct repli_batch *batch;
    struct repl_store_op own_op; /* for the first unit; saves an allocation in the common case */
};

/* Validates the mutations of op->write, groups them into units and creates a slot for each replica,
 * noting which are alive. Sends nothing. Returns OK, or INVALID, STALE, UNAVAILABLE or NOMEM with
 * `outcome` filled in. Defined in plan.c. */
BASE_MUST int repli_write_plan(struct repl *repl, struct repli_write_op *op,
                               struct repl_outcome *outcome);

/* Copies the unit's replica counts and failures to `outcome`. Defined in outcome.c. */
void repli_write_counts(const struct repli_replica_batch *unit, struct repl_outcome *outcome);
/* Sets outcome->err to the client's error message for `rc`, which is TIMEOUT or UNKNOWN. */
void repli_write_explain(const struct repl *repl, const struct repli_write_op *op,
                         struct repl_outcome *outcome, int rc);
/* Returns the error for a unit that can no longer meet its consistency level: UNKNOWN if replica
 * errors alone rule it out, otherwise TIMEOUT. */
int repli_write_failure(const struct repli_replica_batch *unit);
/* Returns the first unit that some replica has not acknowledged and will not receive as a hint, or
 * NULL if there is none. Ignores the replicas that repli_write_settle() ignores. */
const struct repli_replica_batch *repli_write_unsettled(const struct repli_write_op *op);

/* Returns whether a deferred mutation was accepted before the table's last TRUNCATE. The store
 * would discard a stamped one anyway; it cannot recognize one from an older version. */
bool repli_is_truncated(const struct base_table *table, const struct base_mutation *m);
/* Reads the next mutation from `in` that may still be written at `now_s`, given that it was
 * deferred at `created_us`. Sets *m to the decoded mutation and *out to its bytes. Skips mutations
 * whose table has since been dropped or truncated, and those older than gc_grace_seconds, because
 * tombstones that shadow them may have been purged. Returns false if there are no more. */
bool repli_deferred_next(struct repl *repl, struct base_reader *in, int64_t created_us,
                         int64_t now_s, struct base_mutation *m, struct base_slice *out);
/* Returns true if repli_deferred_next() accepts all mutations of the write and this node's data is
 * not older than the purge horizon. An epoch that the node has just learned may have moved the
 * horizon past the mutations. */
bool repli_may_replay(struct repl *repl, const struct repl_write *write, int64_t deferred_us);
/* Returns the time in microseconds from which the age of these view updates counts, or 0 for now.
 * The updates repeat cells of this node's rows. If the node may have stale data without knowing it
 * yet, they are dated as old as that data, so they are discarded if the purge horizon has passed
 * it. */
int64_t repli_date_view_updates(struct repl *repl, struct base_slice updates);
/* Writes mutations from hints or the batchlog as repli_write_settle() does. `deferred_us` is the
 * wall-clock time at which the oldest of them was first deferred. Hints that result from the write
 * inherit that time. If the write must be replanned and repli_deferred_next() no longer accepts all
 * of its mutations, it fails, and the caller filters them again at its next attempt. */
void repli_write_replay(struct repl *repl, struct repl_write *write, int64_t deferred_us);
/* Stores a hint as repli_hint_put does, but its age counts from `deferred_us` unless that is 0. A
 * hint that another member stores for this node retains its age only if all members have
 * REPL_FEATURE_DATED_HINTS. */
void repli_hint_put_dated(struct repl *repl, struct base_uuid host_id, uint64_t epoch,
                          int64_t deferred_us, struct base_slice mutations, size_t mutation_count,
                          void (*done)(struct repl *repl, void *ctx, int rc), void *ctx);
/* Returns the smallest gc_grace_seconds of the mutations' tables, ignoring dropped tables. Returns
 * -1 if a mutation is malformed or none of the tables exists. */
int32_t repli_min_gc_grace(const struct repl *repl, struct base_slice mutations,
                           size_t mutation_count);
/* Validates untrusted encoded mutations and counts them. Returns true if there is at least one and
 * all are well formed. */
bool repli_mutations_check(struct base_slice bytes, size_t *count);
/* Appends the cell value of a hint or batchlog entry to `out`: creation time, mutation count,
 * mutations. */
BASE_MUST int repli_deferred_value_put(struct base_buf *out, int64_t created_us,
                                       size_t mutation_count, struct base_slice mutations);
/* Decodes and fully validates such a value. *mutations points into `value`. Returns false if it is
 * corrupt. */
bool repli_deferred_value_get(struct base_slice value, int64_t *created_us,
                              struct base_slice *mutations);
/* The replica side (replica.c, conditional.c). */

/* Applies the mutations in `body`, which is part of in->message, and replies. */
void repli_replica_write(struct repl *repl, struct repl_inbound *in, struct base_slice body);
/* Handles a WRITE_IF request. */
void repli_conditional_handle(struct repl *repl, struct repl_inbound *in);
/* Coordinates a client's conditional write. Passes it to Paxos unless a single replica decides. */
void repli_conditional_start(struct repl *repl, struct repl_write *write);

/* Returns true if the write's first mutation is for a counter table. */

bool repli_is_counter_write(const struct repl *repl, const struct repl_write *write);
/* Coordinates a client's counter write (counter.c). */
void repli_counter_start(struct repl *repl, struct repl_write *write);
/* Handles a COUNTER request as the leader (counter_leader.c). */
void repli_counter_handle(struct repl *repl, struct repl_inbound *in);
/* Replicates a counter mutation that the local replica has already applied, at the write's
 * consistency level. The write may have taken effect even if it fails. */
void repli_write_lead(struct repl *repl, struct repl_write *write);
struct repli_counters;
struct repli_counter_leader;

struct repli_conditional; /* conditional.c */
struct repli_replica_op;
struct repli_writes {
    struct repli_write_op *ops, *free_ops;
    struct repli_timer drain;  /* armed while the node drains with writes in flight */
    struct repli_timer replan; /* armed when an outdated op may be ready for replanning */
    uint64_t drained_ns;
    uint64_t confirmed_until_ns; /* until then, view updates need no date (deferred_mutations.c) */
    struct repli_notification
        *telling; /* pending BATCH_DONE notifications, one per endpoint (logged_batch.c) */
    struct repli_timer tell;
    size_t free_op_count;
    struct repli_replica_op *free_replica_ops;
    size_t free_replica_op_count;
    struct repli_conditional *conditional;
    struct repli_view_writes *views;
    struct repli_counters *counters;
    struct repli_counter_leader *counter_leader;
};
BASE_MUST int repli_conditional_open(struct repli_conditional **out);
void repli_conditional_close(struct repl *repl, struct repli_conditional *part);
void repli_replica_write_close(struct repl *repl);

/* The coordinator side of the batchlog (logged_batch.c). */

/* Writes the header of a new batch: a random id and the current time. */
void repli_batch_head_put(struct repl *repl, uint8_t out[REPLI_BATCH_HEAD]);
/* Sets the creation time in a batch header to now, leaving the id unchanged. */
void repli_batch_time_put(struct repl *repl, uint8_t out[REPLI_BATCH_HEAD]);

/* Stores the mutations on two live batchlog endpoints. Returns PENDING if batch->done will be
 * called from a later event, or DONE if batch->rc already holds the result. */
enum repl_answer repli_batch_store(struct repl *repl, struct repli_batch *batch,
                                   struct base_slice mutations, size_t mutation_count,
                                   uint64_t deadline_ns);
/* Notifies the endpoints that stored the batch that they can delete it. */
void repli_batch_notify_endpoints(struct repl *repl, struct repli_batch *batch);
/* Cancels the batch's RPCs and frees its contents, but not the struct. */
void repli_batch_cancel(struct repl *repl, struct repli_batch *batch);
/* Queues a BATCH_DONE notification for a member, which may be this node. Notifications are sent
 * together after a short delay, or without delay while the node drains. */
void repli_batch_notify_done(struct repl *repl, struct base_uuid host_id,
                             const uint8_t id[REPLI_BATCH_ID_LEN]);
void repli_batch_notify_all(struct repl *repl); /* sends the queued notifications now */
void repli_batch_notify_close(struct repl *repl);
/* Stores the endpoint's batch in the local batchlog. If this returns OK, the result is reported
 * through repli_batch_endpoint_ended(), possibly before the return. Otherwise nothing is stored or
 * reported. */
BASE_MUST int repli_batchlog_store_local(struct repl *repl, struct repli_batch_endpoint *endpoint);
/* Deletes the local entries of completed batches. `ids` is their concatenated ids; unknown ones are
 * ignored. Returns false if `ids` is malformed. */
bool repli_batchlog_done(struct repl *repl, struct base_slice ids);
/* Records the result of storing the batch on one endpoint. `certainly_not` means that the endpoint
 * definitely did not store it, so another one may be tried. */
void repli_batch_endpoint_ended(struct repl *repl, struct repli_batch_endpoint *endpoint, int rc,
                                bool certainly_not);

/* Materialized views (views.c). */

/* Maximum size in bytes of the view updates of one write. */
#define REPLI_VIEW_UPDATES_MAX ((size_t)32 << 20)
struct repli_view_writes;
BASE_MUST int repli_view_writes_open(struct repl *repl);
bool repli_view_writes_idle(const struct repli_view_writes *part);
void repli_view_writes_close(struct repl *repl, struct repli_view_writes *part);
/* Submits a write like the store port's submit(), and also maintains the affected views. */
enum repl_answer repli_views_submit(struct repl *repl, struct repl_store_op *op);

/* Batchlog entries that a replica stores together with their mutations (batchlog.c). */

struct repli_deferred;
enum repli_deferred_state { REPLI_DEFERRED_ABSENT, REPLI_DEFERRED_WRITING, REPLI_DEFERRED_STORED };
/* Returns whether the local entry with this id is absent, being written or stored. */
enum repli_deferred_state repli_batchlog_find(const struct repl *repl,
                                              const uint8_t id[REPLI_BATCH_ID_LEN]);
/* Appends a batchlog entry (one mutation) and then the batch's mutations to `group`, and sets *out
 * to the new entry. The caller must write them as one commit log group with REPL_DURABLE_LOG and
 * pass the result to repli_batchlog_written(). Returns OK, OVERLOADED or NOMEM. */
BASE_MUST int repli_batchlog_record(struct repl *repl, const uint8_t head[REPLI_BATCH_HEAD],
                                    uint64_t accepted_epoch, size_t mutation_count,
                                    struct base_slice mutations, struct base_buf *group,
                                    struct repli_deferred **out);
/* Reports the result of the store write that contained the entry. Schedules its replay, or deletes
 * it if BATCH_DONE has already arrived. Frees the entry if it was certainly not stored. */
void repli_batchlog_written(struct repl *repl, struct repli_deferred *kept, int rc);
#define REPLI_BATCH_RECORD_OVERHEAD 192u /* bytes in an entry besides the batch's mutations */
/* Records that all of the entry's mutations were written locally in the same group, so they need
 * not be written here again until ownership changes. Call it before repli_batchlog_written(). */
void repli_batchlog_applied(struct repl *repl, struct repli_deferred *kept);
/* Returns true if the entry is stored, was marked by repli_batchlog_applied(), and ownership has
 * not changed since. */
bool repli_batchlog_is_applied(const struct repl *repl, const uint8_t id[REPLI_BATCH_ID_LEN]);
/* Works like repli_batchlog_record(), but appends only the entry and does not stamp the mutations
 * with an epoch. No entry with this id may exist yet. */
BASE_MUST int repli_batchlog_put(struct repl *repl, const uint8_t head[REPLI_BATCH_HEAD],
                                 size_t mutation_count, struct base_slice mutations,
                                 struct base_buf *group, struct repli_deferred **out);

#endif
