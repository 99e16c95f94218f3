/* Types and functions shared by the files of the write path, chiefly coordinator.c, plan.c,
 * replica.c, hints.c, hint_dispatch.c and batchlog.c.
 *
 * A client's write is one `repli_write_op`. Its mutations are grouped into units
 * (`repli_write_unit`), each of which has one set of replicas and fits in one message. A unit has a
 * slot for each of its replicas. All of these are allocated in the op's arena. The op is freed once
 * it has been answered and has nothing in flight, such as late acknowledgments or hints.
 *
 * A deferred mutation is one that was stored in a hint or a batchlog entry, to be written later.
 * The admission cost of a request is what it counts against the node's limit on bytes in flight. */
#ifndef REPLICATION_WRITE_WRITE_PRIVATE_H
#define REPLICATION_WRITE_WRITE_PRIVATE_H

#include "base/consistency.h"
#include "replication/core/core.h"
#include "replication/core/sync.h"
#include "replication/write/batchlog.h"
#include "replication/write/write.h"

/* Maximum bytes in a unit. A logged batch or a single mutation may exceed it. */
#define REPLI_WRITE_MESSAGE_MAX (256u * 1024u)
/* How often a coordinator-only node polls for the epoch that a rejected write is waiting for. */
#define REPLI_EPOCH_POLL_NS UINT64_C(100000000)
#define REPLI_WRITE_OP_COST 1536u /* admission cost of an op in addition to its mutations */

/* The state of a write to one replica. */

enum repli_slot_state {
    REPLI_SLOT_IDLE, /* alive at planning time; nothing sent yet */
    REPLI_SLOT_DEAD, /* down at planning time; nothing will be sent */
    REPLI_SLOT_SENT,
    REPLI_SLOT_ACKED,
    REPLI_SLOT_FAILED, /* the replica returned an error */
    REPLI_SLOT_LOST,   /* the replica timed out or was unreachable */
    REPLI_SLOT_CEDED,  /* another node writes to the replica or stores its hint (custody.c) */
};
/* The state of the hint for one replica. */
enum repli_slot_hint {
    REPLI_HINT_NONE,
    REPLI_HINT_PENDING,
    REPLI_HINT_STORED,
    REPLI_HINT_NO_SPACE, /* its host or table has used up its share of hints_size_max */
    REPLI_HINT_FAILED,
};

/* What the earlier attempts of an internal write have achieved, so that a retry neither sends nor
 * hints anything twice. The owner zeroes it before the first attempt, and clears `digest` if the
 * sync barrier of an attempt fails. */
struct repli_retry {
    uint64_t digest; /* of the mutations and the epoch to which the masks apply */
    /* Bit i % 64 is set if member i has acknowledged all its mutations, or needs none of them for
     * any reason. Members that share a bit are written to if either must be. */
    uint64_t acked, settled;
    /* The target of the hints from which the mutations come, or zero. The write fails unless that
     * replica accepts it, instead of storing those hints again. */
    struct base_uuid source;
    bool keeps_rejected; /* no error of a replica counts as permanent */
    bool fits_link;      /* the caller has fitted its size to the link, so it needs no pieces */
};

#define REPLI_SCOPE_NONE UINT16_MAX

/* The state of one unit's write to one replica. */
struct repli_slot {
    struct repli_call call;
    struct repli_write_unit *unit;
    struct base_uuid host_id;
    struct repli_receipt receipt; /* of the replica, or of the node with its hint; zero: neither */
    uint16_t member;              /* index in the ring of the op's epoch */
    /* The scopes that its acknowledgment counts towards, or REPLI_SCOPE_NONE. Normally only the
     * first is used. While the range moves, the first is among the old replicas and the second
     * among the new. */
    uint16_t scopes[2];
    uint8_t state, hint;     /* enum repli_slot_state; enum repli_slot_hint */
    int rc;                  /* the error, if the state is FAILED */
    bool self;               /* the replica is this node */
    bool is_remote;          /* the replica is in another data centre */
    bool delays_response;    /* the response waits for this replica's hint */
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
/* A coordinator-only node's request that a member take over a unit's copies in other data centres
 * (custody.c). */
struct repli_custody_call {
    struct repli_call call;
    struct repli_write_unit *unit;
    uint64_t number; /* a hash of the mutations and their epoch */
    bool stands_by;  /* the coordinator writes to those replicas itself, perhaps in a twin */
};
/* A unit: mutations with the same replicas, sent to each of them in one message. */
struct repli_write_unit {
    struct repli_write_op *op;
    struct repli_write_unit *next;
    struct base_hash_entry by_write_set; /* used during planning */
    /* Used only during planning. */
    struct ring_placement *placement;
    const struct ring_range *range;
    struct repli_segment *segments, *last_segment;
    size_t size;
    /* Set by planning. */
    struct base_slice body;    /* the encoded mutations */
    struct base_slice message; /* `body`, preceded by the batch header for REPLI_LOG_REPLICAS */
    struct base_shared *bytes; /* buffer that holds both; NULL if it is the caller's */
    size_t mutation_count;
    struct repli_slot *slots;
    struct repli_scope *scopes;
    uint16_t slot_count, scope_count;
    /* The number of scopes for one set of replicas. While the range moves, `scopes` holds this many
     * for the old replicas, followed by as many for the new ones. */
    uint16_t scopes_per_replica_set;
    bool durable, met; /* some keyspace has durable_writes; the consistency level is met */
    /* The local replica's batchlog entry while the local write is in flight, or NULL. */
    struct repli_batchlog_entry *kept;
    struct repli_custody_call *custody; /* NULL if no member was asked */
};

/* The coordinator's view of a logged batch and its batchlog endpoints (logged_batch.c). */
#define REPLI_BATCH_ENDPOINTS 2 /* endpoints that must store the batch */
struct repli_batch_endpoint {
    struct repli_call call;
    struct repli_logged_batch *batch;
    struct base_uuid host_id;
    bool self, has_refused; /* it is this node; it certainly did not store the batch */
};
#define REPLI_BATCH_TRIES_MAX 6
struct repli_logged_batch {
    uint8_t head[REPLI_BATCH_HEADER_LEN];
    struct base_buf body; /* body of the BATCH message */
    size_t mutation_count;
    struct repli_batch_endpoint endpoints[REPLI_BATCH_TRIES_MAX]; /* those tried so far */
    size_t tried_count, in_flight, stored_count;
    size_t required; /* endpoints that must store the batch */
    bool is_local;   /* set by the caller if the consistency level is LOCAL_ONE or LOCAL_QUORUM */
    uint64_t deadline_ns;
    struct repli_timer speculation; /* adds an endpoint while those in flight are slow */
    bool is_starting;               /* a request is being sent, and may end before that returns */
    bool is_storing_locally;        /* the write to this node's batchlog is in flight */
    bool pending;            /* repli_batch_store() returned PENDING, so `done` will be called */
    bool is_outcome_unknown; /* it is unknown whether some endpoint stored the batch */
    bool overloaded;         /* some endpoint returned OVERLOADED */
    /* OK, TIMEOUT (an endpoint may have the batch), UNAVAILABLE, OVERLOADED or NOMEM */
    int rc;
    void (*done)(struct repl *repl, struct repli_logged_batch *batch);
    /* Reports that a piece of the batch has arrived, which has postponed `deadline_ns`. */
    void (*extended)(struct repl *repl, struct repli_logged_batch *batch);
    void *ctx;
};

/* Where a write's batchlog entry is stored until all replicas have the write (README.md, The
 * batchlog). */
enum repli_batchlog_location {
    REPLI_LOG_NONE,
    REPLI_LOG_ENDPOINTS, /* on two members, before anything is sent to the replicas */
    REPLI_LOG_REPLICAS,  /* on each replica, in one commit log group with the mutations */
};

struct repli_write_op {
    struct repl_write *write; /* NULL once the write has been answered */
    LIST_ENTRY(repli_write_op) link;
    struct repli_write_op *next_free;
    struct base_arena arena;
    struct repli_timer timer;
    uint64_t started_ns, deadline_ns, epoch;
    uint64_t announced_ns;   /* of the last repli_custody_announce_progress(), or 0 */
    int64_t deferred_us;     /* argument of repli_write_deliver_or_hint(); 0 for any other write */
    struct repli_sync *sync; /* the caller's barrier, or NULL */
    struct repli_retry *retry; /* the caller's, or NULL; valid until the write is answered */
    size_t admitted;           /* admission cost that the op still holds, in bytes */
    struct repli_write_unit *units, **units_end;
    /* `unmet` counts the units that have not met the consistency level. `partition_count` is 1, or
     * 2 for any larger number of partitions. */
    size_t unit_count, unmet, partition_count;
    size_t pending; /* references: RPCs, store operations, hints, batchlog write, active callers */
    size_t awaited; /* hints and custody requests that the response waits for */
    size_t mutation_count;
    int consistency;
    enum repl_write_type type;
    /* The write completes when every replica has acknowledged or has a hint, instead of at a
     * consistency level. */
    bool deliver_or_hint;
    bool is_counter_leader; /* counter write that the local replica has already applied */
    bool is_committed;      /* started by repli_write_start_committed() */
    bool has_twin;          /* repl_write.has_twin, unless the op is replanned */
    bool is_in_custody;     /* started by repli_write_to_remote() */
    bool is_check;          /* started by repli_write_start_check() */
    bool is_owed;           /* repl_write.is_owed */
    bool has_soft_limits;   /* some table has them, and all members know owed writes */
    bool is_synced;         /* model_write.is_synced */
    bool is_local;          /* this node is the only replica of all mutations */
    bool needs_timer;       /* an operation in flight has no timer of its own */
    bool outdated;          /* a replica reported that ownership has changed since planning */
    bool is_delayed;        /* nothing is sent until this node has caught up after its start */
    bool dropped;           /* replanned, and replaced by another op */
    bool is_replanned;      /* this op replaces a dropped one */
    enum repli_batchlog_location log;
    /* The batchlog entry is stored: on the endpoints for REPLI_LOG_ENDPOINTS, or on at least one
     * replica for REPLI_LOG_REPLICAS. */
    bool logged;
    char failure[512];                /* error text of the first replica that failed */
    struct repli_logged_batch *batch; /* the write to the batchlog endpoints, or NULL */
    /* The local write of the first unit. Embedding it saves an allocation in the common case. */
    struct repl_store_op first_store_op;
};

/* Returns a listed op for `write`, which takes over `cost` admitted bytes, or NULL if memory is
 * exhausted. This function and the next five are defined in coordinator.c. */
struct repli_write_op *repli_op_new(struct repl *repl, struct repl_write *write, size_t cost);
/* Frees an op that has neither a write nor a reference. */
void repli_op_free(struct repl *repl, struct repli_write_op *op);
/* Sends a planned op, or delays it until this node has caught up. It may free the op. */
void repli_op_start(struct repl *repl, struct repli_write_op *op);
/* Drops a reference to the op. The last one completes an internal write, sends BATCH_DONE if every
 * replica has the write or a hint, and frees the op. */
void repli_op_release(struct repl *repl, struct repli_write_op *op);
/* Stops waiting for the remote replicas that have not acknowledged, and stores their hints now. It
 * may free the op. */
void repli_op_stop_waiting(struct repl *repl, struct repli_write_op *op);
/* Cancels the op's RPCs, fails its write with CLOSED unless it was answered, and frees the op. */
void repli_op_close(struct repl *repl, struct repli_write_op *op);

/* Validates the mutations of op->write, groups them into units and creates a slot for each replica,
 * noting which are alive. Sends nothing. Returns OK, or INVALID, STALE, UNAVAILABLE or NOMEM with
 * `outcome` filled in. Defined in plan.c. */
BASE_MUST int repli_write_plan(struct repl *repl, struct repli_write_op *op,
                               struct repl_outcome *outcome);

/* Copies the unit's replica counts and failures to `outcome`. Defined in outcome.c. */
void repli_write_get_counts(const struct repli_write_unit *unit, struct repl_outcome *outcome);
/* Sets outcome->err to the client's error message for `rc`, which is TIMEOUT or UNKNOWN. */
void repli_write_set_error_message(const struct repl *repl, const struct repli_write_op *op,
                                   struct repl_outcome *outcome, int rc);
/* Returns the error for a unit that can no longer meet its consistency level: UNKNOWN if replica
 * errors alone rule it out, otherwise TIMEOUT. */
int repli_write_get_failure_code(const struct repli_write_unit *unit);
/* Returns true if only full disks have failed a write of a database's objects. Such a write counts
 * as refused, because nothing refers to the objects that some replicas may have stored. */
bool repli_write_is_refused_upload(const struct repl *repl, const struct repli_write_op *op,
                                   const struct repli_write_unit *unit);
/* Returns the first unit that some replica has not acknowledged and will not receive as a hint, or
 * NULL if there is none. Ignores the replicas that repli_write_deliver_or_hint() ignores. */
const struct repli_write_unit *repli_write_find_undelivered(const struct repli_write_op *op);
/* Marks the slots of a planned op that op->retry shows to be settled, so that they get nothing. */
void repli_write_skip_settled(struct repli_write_op *op);
/* Records in op->retry the slots that a failed op has settled. */
void repli_write_note_settled(const struct repli_write_op *op);
/* Works like repli_write_deliver_or_hint() for a write that the caller repeats until it succeeds.
 * A failed attempt also adds its receipts to `sync`. Defined in start.c. */
void repli_write_retry(struct repl *repl, struct repl_write *write, int64_t deferred_us,
                       struct repli_sync *sync, struct repli_retry *retry);

/* Adds the nodes that have acknowledged the write or stored a hint for it to the barrier. */
void repli_write_add_receipts(struct repl *repl, const struct repli_write_op *op,
                              struct repli_sync *sync);

/* Returns whether a deferred mutation was accepted before the table's last TRUNCATE, and so must
 * not be written. A mutation normally records the epoch at which it was accepted, and the store
 * itself discards it if that precedes the TRUNCATE. A mutation that an older Ringlet version
 * deferred records no epoch, so the store would apply it. This function recognizes both kinds. */
bool repli_is_truncated(const struct model_table *table, const struct model_mutation *m);
/* Returns whether a mutation that was deferred at `created_us` is still valid: its table was not
 * truncated since, and cannot have purged tombstones that shadow it. `gc_before_s` is the result of
 * repli_gc_before(). */
bool repli_deferred_is_valid(const struct model_table *table, const struct model_mutation *m,
                             int64_t created_us, int64_t now_s, int64_t gc_before_s);
/* Reads the next mutation from `in` that may still be written at `now_s`, given that it was
 * deferred at `created_us`. Sets *m to the decoded mutation and *out to its bytes. Skips mutations
 * whose table has since been dropped or truncated, and those older than gc_grace_seconds, because
 * tombstones that shadow them may have been purged. Returns false if there are no more. */
bool repli_deferred_next(struct repl *repl, struct base_reader *in, int64_t created_us,
                         int64_t now_s, struct model_mutation *m, struct base_slice *out);
/* A hint that is to be stored. */
struct repli_hint {
    struct base_uuid host_id; /* the target */
    struct base_slice mutations;
    size_t mutation_count;
    int64_t deferred_us; /* the time from which its age counts, or 0 for now */
    /* May be NULL. After OK, `holder` is the node that has the hint. */
    void (*done)(struct repl *repl, void *ctx, int rc, struct repli_receipt holder);
    void *ctx;
    bool is_retried; /* after OVERLOADED, its owner tries again or notes the miss */
    bool is_stored;  /* this node has it already, and only tries to forward it */
};
/* Stores a copy of the hint, whose mutations were accepted under `epoch`. Calls `done` with OK once
 * the hint is in the commit log, or with an error, possibly before this function returns. A
 * coordinator-only or leaving node forwards the hint to a live member. So does a node whose store
 * rejects it, if `forwards_on_refusal` is set. */
void repli_hint_put(struct repl *repl, struct repli_hint hint, uint64_t epoch,
                    bool forwards_on_refusal);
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

/* The time that a byte may need to reach another data centre, which is a rate of 100 kB/s. */
#define REPLI_REMOTE_NS_PER_BYTE UINT64_C(10000)

/* Schedules a new computation of the lags, which then repeats while there is any (lag.c). */
void repli_lag_refresh_soon(struct repl *repl);
/* Records that the member has missed a write for which no hint exists, so that `status` asks for a
 * repair. A coordinator-only node tells the members. */
void repli_lag_note_missed(struct repl *repl, struct base_uuid host_id);

/* Custody (custody.c). */

/* Starts custody->call to a live member of this data centre. The caller has set its `done` and
 * `stands_by`. Returns false, without starting it, if there is no such member or no memory. */
bool repli_custody_request(struct repl *repl, struct repli_write_unit *unit,
                           struct repli_custody_call *custody);
/* Releases the custodian that stands by for the unit, if every replica in another data centre has
 * the write or a hint. */
void repli_custody_release(struct repl *repl, const struct repli_write_unit *unit);
/* These tell the other members that this node is replaying a batch, or that a member has missed a
 * write. They do nothing in a cluster with one data centre. */
void repli_custody_announce_replay(struct repl *repl, const uint8_t id[REPLI_BATCH_ID_LEN]);
/* Makes all members postpone their replay of the batch, which this node is still sending. */
void repli_custody_announce_progress(struct repl *repl, const uint8_t id[REPLI_BATCH_ID_LEN]);
/* Makes the custodian go on standing by, because this node is still sending the write. */
void repli_custody_renew(struct repl *repl, const struct repli_custody_call *custody);
void repli_custody_announce_miss(struct repl *repl, struct base_uuid host_id);
void repli_custody_handle(struct repl *repl, struct repl_inbound *in);
void repli_custody_drain(struct repl *repl); /* starts the writes that stand by */
void repli_custody_close(struct repl *repl); /* All writes must have ended. */
/* Asks the replicas of a client's logged batch whether they admit it, and then starts or refuses it
 * (batch_check.c). Returns NOMEM, without calling `done`, if the check cannot start. */
BASE_MUST int repli_batch_check(struct repl *repl, struct repl_write *batch);
/* Works like repli_write_start_plain(), but the replicas only check their soft limits. Nothing is
 * written or hinted. */
void repli_write_start_check(struct repl *repl, struct repl_write *write);
/* Works like repli_write_start_plain() for a batch that has passed its check. */
void repli_write_start_checked(struct repl *repl, struct repl_write *write);
/* Works like repli_write_retry() for the replicas in other data centres only, and is
 * never rejected as overloaded. Defined in start.c. */
void repli_write_to_remote(struct repl *repl, struct repl_write *write, struct repli_retry *retry);

/* The replica side (replica.c). */

/* Validates and applies the mutations in `body`, which is part of in->message, and replies. `head`
 * is the header of the batchlog entry to store with them, or NULL. */
void repli_replica_write(struct repl *repl, struct repl_inbound *in, struct base_slice body,
                         const uint8_t *head);
/* Frees the cached replica operations. */
void repli_replica_write_close(struct repl *repl);
/* Handles a WRITE, WRITE_BATCH, REPAIR, HINTED or CUSTODY request. */
void repli_writes_handle(struct repl *repl, struct repl_inbound *in);

/* The state of the write subsystem (start.c). */

enum { REPLI_REPLY_TIMES = 256 };

struct repli_writes {
    LIST_HEAD(, repli_write_op) ops; /* ops in progress */
    struct repli_write_op *free_ops; /* cached ops for reuse */
    struct repli_timer give_up;      /* ends the wait for replicas early */
    struct repli_timer replan;       /* armed when an outdated op may be ready for replanning */
    uint64_t drain_started_ns;       /* when the drain began */
    /* When each member last replied to a write. Members whose indexes collide share an entry. */
    uint64_t replied_ns[REPLI_REPLY_TIMES];
    /* Caches the result of the check that a majority of the members are up and none of those has a
     * newer epoch than this node. Until this time, repli_get_view_updates_time() does not repeat
     * that check (deferred_mutations.c). */
    uint64_t confirmed_until_ns;
    /* The queued BATCH_DONE notifications, one list element for each endpoint (logged_batch.c). */
    struct repli_notification *notifications;
    struct repli_timer notify_done; /* sends the queued notifications */
    size_t free_op_count;
    struct repli_replica_op *free_replica_ops; /* cached replica operations for reuse (replica.c) */
    size_t free_replica_op_count;
    struct base_hash_table custodies; /* the writes of other coordinators (custody.c) */
};

/* Returns whether requests hold more than half of their memory. */
static inline bool repli_writes_are_crowded(const struct repl *repl)
{
    return repl->stats.requests_in_flight_bytes > repl->config.requests_max_bytes / 2;
}

static inline bool repli_is_local_level(int consistency)
{
    return consistency == BASE_CL_LOCAL_ONE || consistency == BASE_CL_LOCAL_QUORUM;
}

/* The coordinator side of the batchlog (logged_batch.c). */

/* Stores the mutations on two live batchlog endpoints. Returns PENDING if batch->done will be
 * called from a later event, or DONE if batch->rc already holds the result. */
enum repl_progress repli_batch_store(struct repl *repl, struct repli_logged_batch *batch,
                                     struct base_slice mutations, size_t mutation_count,
                                     uint64_t deadline_ns);
/* Ends a logged batch that every replica has acknowledged or has a hint for. Once those writes are
 * durable, sends BATCH_DONE to every node that may have the entry. `op` may be freed at once. */
void repli_batch_finish(struct repl *repl, const struct repli_write_op *op);
/* Cancels the batch's RPCs and frees its contents, but not the struct. */
void repli_batch_cancel(struct repl *repl, struct repli_logged_batch *batch);
void repli_batch_notify_all(struct repl *repl); /* sends the queued notifications now */
/* Returns true if no BATCH_DONE messages to batchlog endpoints are outstanding. */
bool repli_batch_notify_is_idle(const struct repl *repl);
void repli_batch_notify_close(struct repl *repl);
/* Stores the endpoint's batch in the local batchlog. If this returns OK, the result is reported
 * through repli_batch_endpoint_ended(), possibly before the return. Otherwise nothing is stored or
 * reported. */
BASE_MUST int repli_batchlog_store_local(struct repl *repl, struct repli_batch_endpoint *endpoint);
/* Deletes the local entries of completed batches. `ids` is their concatenated ids; unknown ones are
 * ignored. Returns false if `ids` is malformed. */
bool repli_batchlog_delete_completed(struct repl *repl, struct base_slice ids);
/* Records the result of storing the batch on one endpoint. `is_not_stored` means that the endpoint
 * definitely did not store it. */
void repli_batch_endpoint_ended(struct repl *repl, struct repli_batch_endpoint *endpoint, int rc,
                                bool is_not_stored);

#endif
