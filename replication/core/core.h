/* Internal state and services shared by all subsystems: timers, RPCs, admission control, snapshots
 * and consistency levels. replication/README.md describes the directories.
 *
 * All code runs on one thread, inside events. An event is one entry into the module, for a message,
 * a timer, a request or a completed port operation. Ports are the injected interfaces in ports.h.
 * These rules apply to every file:
 *  1. The callback of a caller, a port or an RPC never runs from inside the function that starts
 *     the operation. The exceptions are `done` of client requests and of repli_store_run().
 *  2. An object is not accessed after its `done` has been called, because that may free it.
 *  3. Bytes from a peer are validated before use, and copied if they are needed after the event.
 *  4. Every wait has a deadline, enforced by a timer or an RPC. */
#ifndef REPLICATION_PRIVATE_H
#define REPLICATION_PRIVATE_H

#include <sys/queue.h>

#include "base/container/hash_table.h"
#include "base/container/timer_heap.h"
#include "model/schema/table.h"
#include "replication/core/ports.h"
#include "replication/core/verbs.h"

struct repl;
struct ring_member;
struct ring_placement;
struct ring_range;
struct ring_set;
struct ring_state;

/* Time and timers (events.c). */

/* A one-shot timer. The caller owns it and must zero it before first use. Timers form an intrusive
 * pairing heap, so arming one does not allocate. */
struct repli_timer {
    void (*fired)(struct repl *repl, struct repli_timer *timer);
    struct base_timer_entry entry; /* its due_ns is monotonic */
};
/* Returns the monotonic time in nanoseconds at which the current event began. */
uint64_t repli_now(const struct repl *repl);
/* Returns repli_now() plus the time for which the thread has worked or stalled since then. */
uint64_t repli_precise_now(const struct repl *repl);
/* Returns the present time on a monotonic clock that also runs while the machine is suspended. The
 * holder of a lease must use this one. */
uint64_t repli_uptime(const struct repl *repl);
/* These return trusted time: the system clock while it agrees with the cluster time (the median of
 * the members' clocks), and the cluster time otherwise (base/timestamp/trusted_time.h). Only the
 * code that measures clock skew may read the wall clock of the port directly. */
int64_t repli_now_us(const struct repl *repl);
int64_t repli_now_s(const struct repl *repl);
/* Returns a timestamp for local bookkeeping, which needs order but not the time of day. Work that
 * runs at startup uses it, because the clock has not been compared with the peers' yet. */
int64_t repli_take_sequence(struct repl *repl);
/* Calls the port date_write, if there is one. */
int64_t repli_date_write(struct repl *repl, const struct base_uuid *table_id, int64_t issued_us);
/* Arms the timer to fire at monotonic time `due_ns`. An armed timer is rescheduled. */
void repli_timer_arm(struct repl *repl, struct repli_timer *timer, uint64_t due_ns);
void repli_timer_arm_after(struct repl *repl, struct repli_timer *timer, uint64_t after_ns);
/* Sets the timer's callback, and arms it to fire in `after_ns`. */
void repli_timer_start(struct repl *repl, struct repli_timer *timer,
                       void (*fired)(struct repl *repl, struct repli_timer *timer),
                       uint64_t after_ns);
void repli_timer_disarm(struct repl *repl, struct repli_timer *timer);
static inline bool repli_timer_is_armed(const struct repli_timer *timer)
{
    return timer->entry.link != NULL;
}

/* RPCs to peers (rpc.c). */

/* A message of up to this many bytes is never divided for the sake of a slow link. */
#define REPLI_SMALL_BYTES_MAX ((size_t)64 << 10)
/* The amount of data that a link may have in flight, learnt from its acknowledgments (pieces.c). */
struct repli_pace {
    size_t bytes;
    uint64_t fastest_ns; /* the quickest acknowledgment, which bounds the round-trip time */
};
#define REPLI_PACE_INIT ((struct repli_pace){REPLI_SMALL_BYTES_MAX, UINT64_MAX})
/* What was acknowledged: a piece, a request that was also executed, or a burst of requests. */
enum repli_sample { REPLI_SAMPLE_PIECE, REPLI_SAMPLE_WORK, REPLI_SAMPLE_BURST };
/* Adapts the pace to the news that `bytes` in flight were acknowledged after `took_ns`. */
void repli_pace_observe(const struct repl *repl, struct repli_pace *pace, size_t bytes,
                        uint64_t took_ns, enum repli_sample sample);

/* One request to one peer, and its reply. The caller owns the struct and must zero it before first
 * use. Unless the call is cancelled, `done` is called exactly once, from a later event, with one of
 * these values in `rc`:
 *  - OK: `reply` contains the body.
 *  - TIMEOUT: no reply arrived in time or, if `unanswered` is set, none will arrive. The request
 *    may have been executed.
 *  - UNAVAILABLE: the request was certainly not delivered.
 *  - OVERLOADED: the request was not sent.
 *  - Any other code is the peer's own error. Decode `reply` with repli_failure_get(). */
struct repli_call {
    void (*done)(struct repl *repl, struct repli_call *call, int rc,
                 const struct base_message *reply);
    /* Optional. A large request or reply travels in pieces (pieces.h), and the timeout starts again
     * with each, and after the last. This reports the new monotonic deadline. It must not
     * start or cancel a call. */
    void (*extended)(struct repl *repl, struct repli_call *call, uint64_t deadline_ns);
    /* The shared buffer that holds the body (base/bytes.h). If NULL, the transport copies the
     * body. */
    struct base_shared *bytes;
    bool is_paced_by_caller; /* only a request that exceeds one message travels in pieces */
    bool is_held;            /* see struct base_message */
    struct base_uuid to;     /* the peer's host ID; zero for a seed whose ID is not known yet */
    uint64_t id, sent_ns, timeout_ns;
    enum repl_lane lane;
    struct repli_call_pieces *pieces; /* the body that is travelling in pieces, or NULL */
    /* The body and the epoch of a wrapped request, in case it must be sent again as it is. */
    struct base_slice wrapped;
    uint64_t epoch;
    const struct repli_call *relay;   /* the call that carries that body in pieces, or NULL */
    uint64_t message_ns, advanced_ns; /* when it sent its latest message, and a piece arrived */
    /* The bytes in flight on its link if all had that message's size; 0 unless that is large. */
    size_t link_bytes;
    struct repli_timer timer;     /* the timeout; fires at once if sending failed */
    struct base_hash_entry by_id; /* in repl->calls */
    uint64_t observer;            /* trace observer id, or 0 */
    int send_rc;                  /* the error from sending, which `timer` reports; else 0 */
    uint8_t verb;
    /* `pending` is set from the start of the call until it ends or is cancelled. `unanswered` is
     * set if the transport reported that no reply will come. */
    bool pending, unanswered;
};
/* Returns the nanoseconds that load currently adds to a call: the lower quartile of the peers'
 * latencies, less the round trip to the most distant member. */
uint64_t repli_get_load_delay_ns(const struct repl *repl);
/* Returns how long to wait before a fallback sends more requests: `delay_ns`, or up to `limit_ns`
 * while most peers respond slowly. A fallback helps against one slow peer, but adds to a load. */
uint64_t repli_stretch_for_load(const struct repl *repl, uint64_t delay_ns, uint64_t limit_ns);
/* Returns the time after which a member counts as slow for a request that has `timeout_ns` left,
 * where no latency percentile applies. */
static inline uint64_t repli_slow_threshold_ns(const struct repl *repl, uint64_t timeout_ns)
{
    return repli_stretch_for_load(repl, timeout_ns / 32, timeout_ns / 2);
}

struct repli_peer {
    struct base_uuid host_id; /* zero accepts any node at the address */
    struct base_slice address;
};
/* The limit on a body that travels in pieces. It has room for the largest row. */
#define REPLI_BODY_SIZE_MAX ((size_t)2047 << 20)
/* Returns the host ID and address of the member at index `member` of repl_ring(). */
struct repli_peer repli_member_peer(const struct repl *repl, size_t member);
/* Sends a request. Must be called inside an event, with `call->done` set and the call not pending.
 * A failure to send is also reported through `done`. */
void repli_call_start(struct repl *repl, struct repli_call *call, struct repli_peer to,
                      enum repl_lane lane, enum repl_verb verb, struct base_slice body,
                      uint64_t timeout_ns);
/* Starts a call like repli_call_start() on REPL_LANE_POINT, but sends a message with the verb `as`
 * and the body `wrapper` in place of the request (forward.h). If the reply has that verb, the
 * request follows. call->bytes must hold `body`. */
void repli_call_start_wrapped(struct repl *repl, struct repli_call *call, struct repli_peer to,
                              enum repl_verb verb, struct base_slice body, uint64_t timeout_ns,
                              enum repl_verb as, struct base_slice wrapper);
/* Cancels the call without calling `done`. Has no effect if the call is not pending. */
void repli_call_cancel(struct repl *repl, struct repli_call *call);
/* Returns the pending call with this id, or NULL. */
struct repli_call *repli_call_find(const struct repl *repl, uint64_t id);
/* Passes a reply to its pending call, which it completes unless further pieces are needed. */
void repli_call_on_reply(struct repl *repl, struct repli_call *call,
                         const struct base_message *reply);
/* Completes a pending call and invokes its `done`. `reply` is NULL if there is no reply. */
void repli_call_end(struct repl *repl, struct repli_call *call, int rc,
                    const struct base_message *reply);
/* Ends a call whose request was certainly not delivered, and notifies the failure detector. */
void repli_call_end_undelivered(struct repl *repl, struct repli_call *call);
/* Sends a message that gets no reply. Failures are ignored. */
void repli_send_one_way(struct repl *repl, struct repli_peer to, enum repl_lane lane,
                        enum repl_verb verb, struct base_slice body);

/* Sends a successful reply and releases `in`. */
void repli_reply(struct repl *repl, struct repl_inbound *in, struct base_slice body);
/* Sends a reply of one message, with this verb and these further flags, and releases `in`. */
void repli_reply_as(struct repl *repl, struct repl_inbound *in, enum repl_verb verb, unsigned flags,
                    struct base_slice body);
/* Sends a FAILED reply and releases `in`. The verb defines the contents of `detail`, which may be
 * empty. */
void repli_reply_failure(struct repl *repl, struct repl_inbound *in, int code,
                         struct base_slice detail, const char *text);
/* Sends a FAILED reply without detail and releases `in`. */
void repli_refuse(struct repl *repl, struct repl_inbound *in, int code, const char *text);
/* Replies with `body` if `rc` is OK, and otherwise with that error and `text`. Releases `in`. */
void repli_respond(struct repl *repl, struct repl_inbound *in, int rc, struct base_slice body,
                   const char *text);
/* Releases `in` without replying. */
void repli_drop(struct repl *repl, struct repl_inbound *in);
/* Releases a request whose sender has stopped waiting, and counts it. */
void repli_drop_expired(struct repl *repl, struct repl_inbound *in);
/* Decodes a FAILED reply and returns its error code, or CORRUPT if it is malformed. `detail` and
 * `text` point into the reply. */
int repli_failure_get(const struct base_message *reply, struct base_slice *detail,
                      struct base_slice *text);
static inline bool repli_is_expired(const struct repl *repl, const struct repl_inbound *in)
{
    return repli_now(repl) >= in->deadline_ns;
}

/* Report a replica request or response to the trace observer `id`, which must not be 0 (trace.c).
 * They do nothing if that observer has ended. */
void repli_trace_request(struct repl *repl, uint64_t id, const char *what,
                         struct base_uuid host_id);
void repli_trace_response(struct repl *repl, uint64_t id, const char *what,
                          struct base_uuid host_id, int rc);
/* Returns the verb's name for traces, or "MESSAGE" if it has none. */
const char *repli_verb_name(unsigned verb);

/* Admission control (admission.c). */

/* Admits a request of `bytes` bytes. Returns false and counts the rejection if other requests are
 * in flight and the total would exceed `requests_max_bytes`. The caller must then fail the request
 * with OVERLOADED. A request counts for at most 32 MiB, so that one with a large row neither
 * starves nor shuts out all others. */
bool repli_admit(struct repl *repl, size_t bytes);
/* Accounts for a request that can no longer be rejected, regardless of the limit. */
void repli_admit_unconditionally(struct repl *repl, size_t bytes);
/* Releases what repli_admit() or repli_admit_unconditionally() accounted for. */
void repli_release_admission(struct repl *repl, size_t bytes);
/* Returns whether this node has just served a client, as a coordinator or as a replica. Repair and
 * hinted handoff then take smaller steps. */
bool repli_is_serving_clients(const struct repl *repl);
/* Accounts for the end of a client's write that began at `started_ns` and has the result `rc`. */
void repli_count_write_result(struct repl *repl, int rc, struct base_histogram *latency,
                              uint64_t started_ns);

/* Latencies by table (table_latencies.c). */

/* These record a client's request that began at `started_ns` and ends now. A batch counts once for
 * each of its tables. As in Cassandra, a conditional write does not count. */
void repli_record_read_latency(struct repl *repl, const struct model_read *cmd,
                               uint64_t started_ns);
void repli_record_write_latency(struct repl *repl, const struct model_write *write,
                                uint64_t started_ns);
/* It must be closed after the subsystems that complete requests. */
extern const struct repli_subsystem repli_table_latencies_subsystem;
extern const struct repli_subsystem repli_overload_subsystem;

/* Rows of the internal tables (internal_tables.c). */

/* Appends a mutation that writes one row with one cell (column id 1), the format of all internal
 * tables. A `ttl` of 0 means no expiry. */
BASE_MUST int repli_internal_row_put(struct base_buf *out, struct base_uuid table_id,
                                     struct base_slice pkey, struct base_slice ckey, int64_t ts_us,
                                     int32_t ttl, struct base_slice value);
/* Extracts the cell's value from such a row. Returns false if the cell is not live at `now_s` or
 * the row is corrupt. */
bool repli_internal_row_get(struct base_slice row, int64_t now_s, struct base_slice *value);
/* Encodes the partition key for an ID of at most 16 bytes. The result points into `storage`. */
#define REPLI_INTERNAL_PKEY_MAX (8 + 2 * 16 + 2)
struct base_slice repli_internal_pkey(uint8_t storage[REPLI_INTERNAL_PKEY_MAX], const void *id,
                                      size_t len);
/* Decodes such a key. Returns false unless it holds an ID of 16 bytes. */
bool repli_internal_pkey_get(struct base_slice pkey, struct base_uuid *id);
/* Returns a command that reads all of an internal table at the current epoch and time. */
struct model_read repli_internal_read(const struct repl *repl, struct base_uuid table_id);

/* A cursor over the live rows of an internal table. It may block, and any thread may use it. */
struct repli_rows {
    struct model_source *source; /* the caller sets the first three members and zeroes the rest */
    int64_t now_s;
    struct base_err *err;
    int rc; /* an error of the source, or one that the caller stores here to stop the iteration */
    struct base_slice pkey, ckey, row, value; /* the current position; borrowed from `source` */
};
/* These move to the next partition, or to the next live row of the current one. They return false
 * at the end and whenever `rc` is set. */
bool repli_rows_next_partition(struct repli_rows *rows);
bool repli_rows_next(struct repli_rows *rows);

/* Hooks through which reads and writes call into Paxos (replication/paxos/, a higher layer). */

/* A read that waits for the outcome of a pending Paxos write. */
struct repli_paxos_waiter {
    /* Resumes the read from a later event. Also called during close, when the read must not
     * continue. */
    void (*resume)(struct repl *repl, struct repli_paxos_waiter *wait);
    struct repli_paxos_waiter *next;
    uint64_t since_ns; /* 0 until `defer_read` sets it; a resumed read must preserve it */
};
struct repli_paxos_hooks {
    /* Returns whether a proposal that this node accepted before range ownership last changed is
     * still unresolved. It may have been chosen without being in the store yet, so streaming waits
     * until there is none. */
    bool (*has_unresolved_before_move)(const struct repl *repl);
    /* Returns whether the read must wait, and queues `wait` if so. Called only while
     * `repl->undecided` is nonzero. */
    bool (*defer_read)(struct repl *repl, const struct model_read *cmd,
                       struct repli_paxos_waiter *wait);
    /* Like `defer_read` for a whole table, but ignores the values that were accepted after the
     * monotonic time `since_ns`, so that continuous proposals cannot prolong the wait. */
    bool (*await_accepted)(struct repl *repl, struct base_uuid table_id, uint64_t since_ns,
                           struct repli_paxos_waiter *wait);
    /* Claims the partition of `cmd` for a lightweight transaction on its only replica. This revokes
     * earlier promises, and no promise is given until `release_claim`. Returns STALE if Paxos is
     * using the partition or has not loaded its state; the request must then use Paxos too. */
    int (*claim)(struct repl *repl, const struct model_read *cmd);
    void (*release_claim)(struct repl *repl, const struct model_read *cmd);
    /* Returns false if the read might overlook a chosen value because this node has lost Paxos
     * state. Called only while repl->is_abstaining. */
    bool (*may_read)(struct repl *repl, const struct model_read *cmd);
    /* Reports that these mutations are about to be written. Returns true if one of them is an
     * undecided value of a table with soft limits. Called only while `repl->undecided` is
     * nonzero. */
    bool (*writing)(struct repl *repl, struct base_slice group);
    /* Reports the result of writing these mutations. Called only while `repl->undecided` or
     * `repl->standing_count` is nonzero. */
    void (*written)(struct repl *repl, struct base_slice group, int rc);
    /* Returns the partition's accepted mutation, or an empty slice. It is valid until Paxos next
     * runs. `pkey` must be a valid key. */
    struct base_slice (*get_accepted)(const struct repl *repl, struct base_uuid table_id,
                                      struct base_slice pkey);
    /* Searches the start of `piece` for that of a large accepted mutation. Returns the part of that
     * mutation which would follow the piece, or an empty slice. It is valid during the call. */
    struct base_slice (*find_continuation)(const struct repl *repl, struct base_slice piece);
    /* Returns the monotonic time, possibly past, until which a database's leader may vouch for an
     * earlier epoch. It moves back when the leader releases its lease. */
    uint64_t (*get_outdated_lease_end)(const struct repl *repl);
    /* Drops every accepted proposal without applying it. Call it again until it returns true. */
    bool (*drop_accepted)(struct repl *repl);
    /* Appends to `group` the mutations that store those `records` of a PAXOS_RECORDS reply that
     * belong to the keyspace, and sets *count to their number. Returns CORRUPT, NOMEM or LIMIT. */
    int (*decode_records)(const struct repl *repl, struct base_slice keyspace,
                          struct base_slice records, struct base_buf *group, size_t *count);
    /* Starts a client's lightweight transaction (LWT) that several replicas must decide. The caller
     * has passed repli_write_check_allowed() and set the outcome's write type. */
    void (*start)(struct repl *repl, struct repl_write *write, uint64_t deadline_ns);
};

/* A measurement of another node's wall clock (replication/gossip/clock_skew.c). */
struct repli_clock_sample {
    bool known;             /* a sample has been taken */
    int64_t wall_us;        /* its wall clock minus the local monotonic clock */
    uint64_t round_trip_us; /* round-trip time of the sample, which arrived at `at_ns` */
    uint64_t at_ns;
    uint64_t verified_ns; /* when the latest request that confirmed it was sent */
    uint64_t warned_ns;   /* when its skew was last logged; 0 if it is not skewed */
};

/* The state of the module. */

/* A budget for the rows that are being read (reservations.h). */
struct repli_read_pool {
    size_t held; /* bytes */
    TAILQ_HEAD(, repl_reservation) waiting;
    uint64_t advanced_ns; /* when the first waiter became the first */
};

#define REPLI_PLACEMENTS_MAX 64

struct repli_placement_entry {
    struct model_options replication; /* points into the current schema snapshot */
    const struct ring_moves *moves;   /* points into the current ring snapshot */
    struct ring_placement *placement;
};

struct repl {
    struct repl_config config; /* its slices point into `arena` */
    struct base_arena arena;
    struct repl_ports ports;
    struct base_slice own_address; /* the configured address of this node */
    uint64_t now_ns;               /* monotonic time of the current event */
    unsigned depth;                /* nesting depth of events; 0 outside any */
    /* Current snapshots, always of the same epoch. */
    struct model_schema *schema;
    struct ring_state *ring;
    unsigned version;     /* ring_cluster_version() of `ring` */
    bool has_several_dcs; /* the members of `ring` are in more than one data centre */
    /* The cluster time minus the local monotonic clock, and how far the local wall clock is ahead
     * of the cluster time (replication/gossip/clock_skew.c). A coordinator-only node gets the
     * cluster time from its contact and keeps the sample in `own_clock`. A member uses `own_clock`
     * only to record when its skew was logged. */
    int64_t cluster_wall_us, clock_ahead_us;
    /* Whether `cluster_wall_us` is reliable enough to report to coordinator-only nodes: the clocks
     * of all live members have been measured, or those of a majority agree. */
    bool is_cluster_time_known;
    /* The last accepted cluster time minus the local monotonic clock. Trusted time checks the
     * system clock against it (base/timestamp/trusted_time.h). */
    int64_t reference_us;
    /* When the local clock or the cluster time began to contradict `reference_us`, or 0. On a
     * coordinator-only node, when the reference was last contradicted. */
    uint64_t disputed_ns;
    struct repli_clock_sample own_clock;
    /* The round trip to the most distant live member, without the time in its queues. */
    uint64_t round_trip_ns;
    /* The lower quartile of the recent latencies of peers. Load raises it, but one slow peer does
     * not. It was last updated at `usual_latency_at_ns`. */
    uint64_t usual_latency_ns, usual_latency_at_ns;
    struct repli_placement_entry placements[REPLI_PLACEMENTS_MAX];
    size_t placement_count;
    /* Addresses that are neither in the configuration nor in the ring (addresses.h). */
    struct repli_route *routes;
    size_t route_count, route_cap;
    struct base_slice *resolved_seeds; /* one allocation, including the address bytes */
    size_t resolved_seed_count;
    /* Timers, RPCs and dispatch. */
    struct base_timer_heap timers;
    uint64_t alarm_ns;                     /* the time last passed to the alarm port */
    struct base_hash_table calls;          /* pending calls; the hash is the id */
    uint64_t next_id;                      /* id of the next outgoing message */
    struct repli_transfer *transfers;      /* peers' requests and replies to them, in pieces */
    struct base_hash_table forward_halves; /* peers' requests that are being forwarded */
    struct repli_bases *bases;             /* of delta.h, or NULL */
    uint64_t plain_until_ns;               /* no delta is sent before this time */
    /* The peers with which large messages were exchanged most recently (pieces.c). */
    struct repli_link {
        struct base_uuid host_id;
        struct repli_pace pace;
        uint64_t observed_ns;
        size_t open_count; /* the large messages and pieces that await their replies */
    } links[32];
    /* FIFO of peers' requests that wait until this node has caught up, for example with a later
     * epoch */
    struct repl_inbound *deferred, **deferred_tail;
    struct repli_timer deferred_timer;
    struct repli_read_pool read_pools[2]; /* indexed by `is_for_store` */
    struct repli_timer read_pools_timer;  /* grants memory to their waiters */
    /* The sizes of recent responses with large rows, by a hash of their partition. */
    struct repli_seen_row {
        uint64_t hash;
        size_t bytes;
    } seen_rows[64];
    uint64_t served_ns;         /* when it last took part in a client's read or write, or 0 */
    size_t large_request_bytes; /* their share of stats.requests_in_flight_bytes (admission.c) */
    size_t client_requests;     /* writes, reads and metadata changes in flight */
    /* Pending store operations: all of them, the writes, and the writes submitted before range
     * ownership last changed (`ring->placement_epoch`). */
    size_t store_ops, store_writes, writes_before_move;
    /* Pending writes submitted before the current schema, which may have a view that they do not
     * update. */
    size_t writes_before_views;
    uint64_t views_epoch; /* epoch of the latest schema that has materialized views */
    /* Votes and log entries being written to disk, plus peers' requests that wait for the metadata
     * log. */
    size_t meta_ops;
    bool draining, closing, started;
    bool is_departing; /* a decommission has reached its last step, and refuses clients' writes */
    /* This node was started from an old copy of its data directory, such as a backup, and may hold
     * rows whose tombstones the other replicas have purged (replication/repair/old_copy.c). Access
     * to user tables is refused while this is set. */
    bool is_too_old;
    /* The wall-clock time at which the data directory was last known to be current. */
    int64_t current_s;
    /* An epoch since which the purge horizon has not moved. The horizon is the time of the last
     * recorded repair, and older tombstones may be purged. A node that was restored from an old
     * backup finds that out only by catching up with the metadata log, and until then it could
     * bring deleted rows back. Reads and writes from a peer at an earlier epoch than this are
     * therefore refused. */
    uint64_t horizon_epoch;
    /* The join was rejected. This node may be a copy of a live member, with the same identity. */
    bool is_refused;
    const struct repli_subsystem *const *subsystems;                /* NULL-terminated */
    void (*on_request)(struct repl *repl, struct repl_inbound *in); /* repl_on_request() */
    const struct repl_initial *initial; /* set only during repl_open() */
    /* The source of liveness: gossip, or the contact of a coordinator-only node. */
    bool (*is_alive)(const struct repl *repl, struct base_uuid host_id);
    /* Replaces the store's `submit` for writes while materialized views exist
     * (replication/view/update.c). */
    enum repl_progress (*views_submit)(struct repl *repl, struct repl_store_op *op);
    const struct repli_paxos_hooks *paxos_hooks; /* the entry points of Paxos */
    size_t undecided; /* partitions with a possibly chosen write that is not applied here yet */
    /* Counts the repairs that were submitted while `undecided` was not 0. Each may hold a part of
     * such a write, which the reads that are already in the store can see without the rest. */
    uint64_t undecided_repairs;
    size_t standing_count; /* partitions with a struct repli_standing */
    /* This node has lost Paxos state, and abstains from voting because it might break a promise
     * that it has forgotten (replication/paxos/recovery.c). */
    bool is_abstaining;
    struct repli_fence *fences; /* ranges where the store may have lost data (fences.h) */
    size_t fence_count;
    struct repli_timer fences_timer; /* reloads `fences` after a delay */
    struct repl_stats stats;
    struct base_hash_table table_latencies; /* table_latencies.c */
    uint64_t recorded_writes;               /* the writes that it has recorded */
    struct repl_trace_observer *observers;  /* list of the registered trace observers */
    /* The trace observer for operations that start now (0 if none), and the last id assigned. */
    uint64_t observer, last_observer_id;
    /* Private state of the subsystems. */
    struct repli_overload *overload;
    struct repli_metadata *metadata;
    struct repli_join *join;
    struct repli_locator *locator;
    struct repli_reachability *reachability;
    struct repli_divergence *divergence;
    struct repli_gossip *gossip;
    struct repli_snitch *snitch;
    struct repli_writes *writes;
    struct repli_reads *reads;
    struct repli_hints *hints;
    struct repli_batchlog *batchlog;
    struct repli_counters *counters;
    struct repli_counter_leader *counter_leader; /* NULL on a coordinator-only node */
    struct repli_lwt *lwt;
    struct repli_view_writes *view_writes;
    struct repli_view_build *view_build;
    struct repli_cdc *cdc;
    struct repli_streaming *streaming;
    struct repli_repairs *repairs;
    struct repli_heal *heal;
    struct repli_old_copy *old_copy;
    struct repli_rollback *rollback;
    struct repli_paxos *paxos;
    struct repli_leaders *leaders;
    struct repli_syncs *syncs;
    struct repli_coordinator_only *coordinator_only;
    struct repli_client_reports *client_reports;
    /* The schema leases that this member has granted. A lease lets another node rely on the schema
     * of one epoch for a while without asking (replication/core/leases.c). */
    struct {
        uint64_t epoch, end_ns; /* the epoch and the monotonic expiry time of the latest lease */
        uint64_t older_end_ns; /* the expiry time of the latest lease for an epoch before `epoch` */
    } leases;
};

/* Records that a coordinator-only node may rely on the current epoch for schema_lease_ns. */
void repli_lease_grant(struct repl *repl);
/* Returns true while a coordinator-only node or a database's leader may rely on an earlier
 * epoch. */
bool repli_has_outdated_leases(const struct repl *repl);

static inline bool repli_is_coordinator_only(const struct repl *repl)
{
    return repl->config.coordinator_only;
}
bool repli_is_self(const struct repl *repl, struct base_uuid host_id);
/* Returns whether the member is in another data centre than this node. */
bool repli_is_remote(const struct repl *repl, const struct ring_member *member);
/* Returns this node's index in the ring, or -1 if it is not a member. */
int repli_self_index(const struct repl *repl);
/* Returns whether a request planned at `epoch` must be planned again, because replicas have changed
 * or a table was truncated since. */
bool repli_is_outdated(const struct repl *repl, uint64_t epoch);
/* Returns STALE if a peer's request at `epoch` is from before the purge horizon last moved (see
 * `horizon_epoch` in struct repl). */
BASE_MUST int repli_check_purge_horizon(const struct repl *repl, uint64_t epoch,
                                        struct base_err *err);
/* Returns whether this node is being decommissioned. */
bool repli_is_leaving(const struct repl *repl);
/* Returns a member's address for log messages, borrowed from the ring, or "?" if the host is not a
 * member. */
struct base_slice repli_member_address(const struct repl *repl, struct base_uuid host_id);

/* Installs new snapshots and takes over both references. Clears the placement cache, resumes the
 * requests that waited for the epoch, and calls every subsystem's `on_epoch`. Only
 * replication/metadata/metadata.c and replication/metadata/coordinator_only.c call it. */
void repli_publish_snapshots(struct repl *repl, struct model_schema *schema,
                             struct ring_state *ring);
/* Sets the fields of `repl` that summarize its ring. */
void repli_summarize_ring(struct repl *repl);
/* Clears the placement cache. */
void repli_placements_clear(struct repl *repl);
/* Notifies the subsystems that the node `peer_id` has reached `epoch`. */
void repli_note_peer_epoch(struct repl *repl, struct base_uuid peer_id, uint64_t epoch);
/* Notifies the subsystems and the embedder that a member's liveness has changed. Called by
 * replication/gossip/gossip.c and replication/metadata/coordinator_only.c. */
void repli_liveness_changed(struct repl *repl, size_t member, bool alive);

/* Protocol versions (features.c). */

/* Returns INVALID if the change needs a feature that some member does not support. */
BASE_MUST int repli_check_change_supported(const struct repl *repl,
                                           const struct model_change *change, struct base_err *err);
/* Returns VERSION if the cluster uses a later version than this program supports. */
BASE_MUST int repli_check_cluster_version(const struct repl *repl, struct base_err *err);
/* Returns VERSION if a member has an earlier version than this program supports. */
BASE_MUST int repli_check_oldest_member(const struct repl *repl, struct base_err *err);

/* Submits an operation to the store port. The operation counts as pending until it completes, and
 * the module must not be closed meanwhile. Wraps the operation's `done` so that it runs inside an
 * event. */
enum repl_progress repli_store_submit(struct repl *repl, struct repl_store_op *op);
/* Prepares an operation for use. This is cheaper than zeroing it, because `err` is large. */
static inline void repli_store_op_init(struct repl_store_op *op, enum repl_store_kind kind,
                                       void (*done)(struct repl_store_op *op))
{
    memset(op, 0, offsetof(struct repl_store_op, err));
    base_err_clear(&op->err);
    op->next = NULL;
    op->kind = kind;
    op->done = done;
}
/* Submits an operation and calls its `done` once, possibly before returning. If `op->rc` already
 * holds an error from preparing the operation, it only calls `done`, which may use `op->repl`. */
void repli_store_run(struct repl *repl, struct repl_store_op *op);
/* These set the given members of a zeroed operation and pass it to repli_store_run(). A write of
 * the `count` mutations in `group` waits for memory for at most the write timeout. */
void repli_store_read(struct repl *repl, struct repl_store_op *op, const struct model_read *cmd,
                      int (*consume)(struct repl_store_op *, struct model_source *,
                                     struct base_err *),
                      void (*done)(struct repl_store_op *op));
void repli_store_write(struct repl *repl, struct repl_store_op *op, const struct base_buf *group,
                       size_t count, enum repl_durability durability,
                       void (*done)(struct repl_store_op *op));
/* Begin and end an event. Events may nest, and the outermost one reads the clock and sets the
 * alarm. A port's `done` callback must enclose its work in these calls. */
void repli_event_begin(struct repl *repl);
void repli_event_end(struct repl *repl);

/* Declarations that several subsystems share. */

/* One member's entry in a LIVENESS reply to a coordinator-only node. */
struct repli_liveness {
    struct base_uuid host_id;
    bool alive;
    uint64_t latency_us; /* the contact's estimate; 0 if unknown */
};

/* Returns the time, in seconds since 1970, before which the table's tombstones may be purged:
 * gc_grace_seconds have elapsed and, if there are several replicas, all of them have the tombstones
 * (topology.c). The result is the same on every node. Otherwise one replica could purge a tombstone
 * that another still returns, or a hint or batchlog entry could bring back a row whose tombstone is
 * gone. */
int64_t repli_gc_before(struct repl *repl, const struct model_table *table, int64_t now_s);

/* Consistency levels (consistency.c). */

/* The acknowledgments that a consistency level requires for a range. */
struct repli_requirement {
    int consistency;
    unsigned required; /* total, derived from the replication factor */
    bool local_only;   /* only replicas in the local data centre count */
    bool each_dc;      /* EACH_QUORUM: a quorum in every data centre */
    bool is_write;     /* for a plain write, which need not find earlier ones */
};
/* Computes the requirement of a consistency level. Returns INVALID if the level does not apply to
 * the operation, such as ANY for a read or SERIAL for a plain write. */
BASE_MUST int repli_get_requirement(const struct repl *repl, const struct ring_placement *placement,
                                    int consistency, bool is_write, struct repli_requirement *out,
                                    struct base_err *err);
/* Returns how many members of `set` must respond. `set` holds the range's replicas or, for a
 * pending range, either its previous or its future replicas. If `dc` is not NULL, returns the
 * number for that data centre (EACH_QUORUM). */
unsigned repli_count_required(const struct repl *repl, const struct repli_requirement *need,
                              const struct ring_placement *placement,
                              const struct ring_range *range, const struct ring_set *set,
                              const struct base_slice *dc);
/* Returns whether a response from this member of `set` counts towards the consistency level. */
bool repli_counts_toward_level(const struct repl *repl, const struct repli_requirement *need,
                               const struct ring_placement *placement,
                               const struct ring_range *range, const struct ring_set *set,
                               uint16_t member);
/* Returns whether the members of `set` are in more than one data centre. */
bool repli_spans_dcs(const struct ring_placement *placement, const struct ring_set *set);
/* Returns how many responses a read of the range waits for. */
unsigned repli_count_required_for_read(const struct repl *repl,
                                       const struct repli_requirement *need,
                                       const struct ring_placement *placement,
                                       const struct ring_range *range);
/* Returns UNAVAILABLE if too few of the range's replicas are alive, with Cassandra's message:
 * "Cannot achieve consistency level QUORUM: 2 required, 1 alive". Always sets `consistency`,
 * `required` and `alive` in `outcome`. If EACH_QUORUM fails, the counts are those of the data
 * centre that has too few. */
BASE_MUST int repli_check_alive(const struct repl *repl, const struct repli_requirement *need,
                                const struct ring_placement *placement,
                                const struct ring_range *range, bool is_write,
                                struct repl_outcome *outcome);

#endif
