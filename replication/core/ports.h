/* The ports (injected interfaces) that the replication module needs from its embedder, and the
 * types of its configuration, client requests and results. */
#ifndef REPLICATION_CORE_PORTS_H
#define REPLICATION_CORE_PORTS_H

#include <math.h>
#include <stdatomic.h>
#include <sys/queue.h>

#include "base/container/histogram.h"
#include "base/message.h"
#include "model/row/mutation.h"
#include "model/row/repaired.h"
#include "model/type/key_range.h"
#include "replication/core/overload.h"

struct model_change;
struct base_clock;
struct base_degraded;
struct base_log;
struct base_random;
struct model_read;
struct model_schema;
struct model_source;
struct model_transaction;
struct model_table;
struct repl;
struct repl_alarm_ops;
struct repl_meta_ops;
struct repl_repair;
struct repl_store_ops;
struct repl_transport_ops;
struct ring_state;

enum repl_progress { REPL_DONE, REPL_PENDING };

enum repl_lane {                   /* connection types, which do not block each other */
                 REPL_LANE_GOSSIP, /* gossip and metadata */
                 REPL_LANE_POINT,  /* point reads and writes */
                 REPL_LANE_BULK,   /* range reads, hints and batchlog replay */
                 REPL_LANE_COUNT,
};
/* A request received from a peer. The transport owns it. The struct and `message.body` remain valid
 * until it is released by exactly one call of `reply` or `drop`. */
struct repl_inbound {
    struct base_message message;
    uint64_t deadline_ns;        /* monotonic arrival time plus message.timeout_ms */
    struct repl_inbound *next;   /* queue link for the current holder in replication/ */
    uint32_t skipped_tombstones; /* for the reply; see struct base_message */
    bool overlaps_repair;        /* likewise */
    uintptr_t connection;        /* for repl_on_disconnect() */
    unsigned version;            /* the greatest message version of both nodes; 0 if unknown */
    /* A body that replication/ has received from a relay and owns. The transport passes NULL. */
    struct base_shared *forwarded;
    /* Overload control of a client's read. The transport passes zeros. */
    struct repl_ticket ticket;
    struct repl *repl;
};
struct repl_transport {
    const struct repl_transport_ops *ops;
};
struct repl_transport_ops {
    /* Queues a request to the node at `address` (HOST:PORT) and copies the body. `to` may be zero
     * for a seed whose host ID is not known yet; otherwise a reply from another host ID is dropped.
     * The reply arrives through repl_on_reply(). Delivery is not guaranteed, and the caller
     * enforces the deadline. Returns OVERLOADED, without sending, if the peer's queue is full. */
    int (*send)(struct repl_transport *t, struct base_slice address, struct base_uuid to,
                enum repl_lane lane, const struct base_message *message);
    /* Sends a reply, whose body is copied, and releases `in`. */
    void (*reply)(struct repl_transport *t, struct repl_inbound *in,
                  const struct base_message *message);
    void (*drop)(struct repl_transport *t, struct repl_inbound *in);
};

struct repl_alarm {
    const struct repl_alarm_ops *ops;
};
struct repl_alarm_ops {
    /* Schedules a call of repl_tick() at or soon after monotonic time `at_ns`, replacing the
     * previous setting. UINT64_MAX cancels the alarm. */
    void (*set)(struct repl_alarm *alarm, uint64_t at_ns);
};

enum repl_store_kind {
    REPL_STORE_WRITE,        /* applies a group of mutations */
    REPL_STORE_READ,         /* executes a read command */
    REPL_STORE_SYNC,         /* makes earlier writes durable */
    REPL_STORE_COUNT,        /* estimates the selectivity of indexes */
    REPL_STORE_REPAIR_BEGIN, /* starts an incremental repair */
    REPL_STORE_REPAIR_END,   /* records the ranges that it repaired */
    REPL_STORE_BLOCKS,       /* one step of streaming SSTable blocks */
    REPL_STORE_RAISE_FENCE,  /* quarantines a range (struct repl_fence) */
    REPL_STORE_CLEAR_FENCE,  /* ends the quarantine of restored keys */
    REPL_STORE_ERASE,        /* starts to remove cells from a fenced range */
    REPL_STORE_CHANGES,      /* serves a request for a table's change logs */
};
/* A fence: a quarantined key range of a table in which the store may have lost data (lsm/fence.h).
 * To salvage it is to replace the corrupt file by a copy of its readable blocks. */
struct repl_fence {
    uint64_t id;
    struct base_uuid table_id;
    int64_t first, last; /* the tokens of `keys`; first > INT64_MIN */
    bool is_pending;     /* the store has not salvaged the corrupt file yet */
    struct model_key_range keys;
};
/* Arguments and results of lsm_repair_begin() and lsm_repair_end(). */
struct repl_store_repair {
    const struct base_uuid *tables; /* BEGIN */
    size_t table_count;
    /* result of BEGIN: the total and unrepaired size of each table */
    struct model_repair_bytes *bytes;
    /* Identifies the SSTables that existed when the repair began. BEGIN sets it, and END marks only
     * those. */
    struct model_repair_watermark mark;
    /* END records the ranges as repaired at `at_s`. In both steps, repairs from before `since_s` no
     * longer count. Both are seconds since 1970. */
    int64_t at_s, since_s;
    const struct model_repaired *repaired; /* END */
    size_t repaired_count;
};
/* Steps of streaming whole SSTable blocks between stores. They correspond to lsm_export_* and
 * lsm_import_* in lsm/lsm.h. Closing the store ends all open exports and imports. */
enum repl_blocks_step {
    REPL_BLOCKS_EXPORT, /* table_id, spans → number, files, size_bytes */
    REPL_BLOCKS_READ,   /* number, place, size_max → piece, next */
    REPL_BLOCKS_EXPORT_CLOSE,
    REPL_BLOCKS_IMPORT, /* table_id, spans → number */
    REPL_BLOCKS_APPEND, /* number, piece */
    REPL_BLOCKS_COMMIT, /* adds the imported data to the table */
    REPL_BLOCKS_IMPORT_CLOSE,
};
#define REPL_BLOCKS_SPANS_MAX 64
struct repl_span {
    int64_t after, upto; /* tokens (after, upto] */
};
struct repl_blocks {
    enum repl_blocks_step step;
    struct base_uuid table_id;
    size_t span_count; /* at most REPL_BLOCKS_SPANS_MAX */
    const struct repl_span *spans;
    /* `number` identifies the open export or import. `files` and `size_bytes` give the size of an
     * export. */
    uint64_t number, files, size_bytes;
    /* COMMIT: the epoch of the request to the source. The result is STALE if the table was
     * truncated since. */
    uint64_t epoch;
    size_t size_max;               /* READ: approximate size of the piece in bytes */
    struct base_slice place;       /* READ: a cursor; empty at first, then the previous `next` */
    struct base_buf *piece, *next; /* owned by the submitter */
    bool is_page;                  /* APPEND: the piece is a page (lsm_import_add_page) */
    int64_t upto;                  /* the last token to import from that page */
};
#define REPL_ERASURE_S 0 /* the same value as LSM_ERASURE_S */
/* The same values as enum lsm_durability. */
enum repl_durability { REPL_DURABLE_MEMORY, REPL_DURABLE_LOG, REPL_DURABLE_SYNCED };

/* The memory that one request has reserved for the rows that it reads (reservations.h). The owner
 * zeroes it and sets the first two members. */
struct repl;
struct repl_reservation {
    /* Called from a later event when the wait for memory has ended. */
    void (*granted)(struct repl *repl, struct repl_reservation *reservation);
    bool is_for_store; /* it belongs to a store operation rather than to a coordinator */
    bool is_active;    /* it has been requested and not released */
    bool is_waiting;
    bool is_short; /* the current attempt has had to discard a response */
    /* The bytes that the pool has granted, that the next attempt needs, and that the current
     * attempt has received. */
    size_t held, wanted, used;
    TAILQ_ENTRY(repl_reservation) link;
};

struct repl_store_op {
    enum repl_store_kind kind;
    void (*done)(struct repl_store_op *op);
    /* WRITE: encoded and validated mutations, applied as one group that is atomic across crashes.
     * The bytes must remain valid until `done`. The implementation may merge groups of the same
     * durability that are submitted in one iteration of the event loop. */
    struct base_slice group;
    size_t mutation_count;
    enum repl_durability durability;
    /* The metadata epoch that the writer knew when it accepted the write, or 0 for the current one.
     * The result is STALE if a table of the group was truncated since (lsm_write_at). A READ that
     * a write depends on can set it too. */
    uint64_t accepted_epoch;
    bool is_streamed; /* rows copied from other replicas, which must not delay client writes */
    /* The rows come from a repair. Like streamed rows, they are not captured in change logs,
     * because the replicas that received the original writes have captured those. */
    bool is_repair;
    /* The write was promised, so no soft limit may refuse it (space.h). A store that merges groups
     * must not extend that right to others. */
    bool is_owed;
    /* The write must not take effect after it has failed. If its view updates need several pieces,
     * the result is STALE and nothing is written. */
    bool is_indivisible;
    bool includes_view_updates; /* internal: the group already has its materialized view updates */
    uint64_t timeout_ns;        /* longest wait for memory, after which the result is OVERLOADED */
    /* READ: the store opens a source (a partition iterator) for `cmd`, passes it to `consume`, and
     * closes it afterwards. The source includes tombstones if model_read_needs_tombstones() is
     * true. If `cmd` has filters, an index may omit rows that do not match. `consume` runs where it
     * may block (on another thread in production), so it may access only the operation's own memory
     * and immutable data. Its result becomes `rc`. If `cmd` has `steps_max`, the store may fail the
     * read with BUSY, even after `consume` has begun. The submitter then repeats it without. */
    const struct model_read *cmd;
    int (*consume)(struct repl_store_op *op, struct model_source *source, struct base_err *err);
    /* READ: if not 0, the result is STALE if the table was truncated or lost a column after this
     * epoch, which is the one that the read's coordinator knows. */
    uint64_t reader_epoch;
    /* The read covers a few rows of one partition and should not queue behind full pages. The
     * store may also set this flag. Reads complete in any order. */
    bool is_short;
    /* READ: a read of a fenced range normally fails with CORRUPT. With this flag it returns the
     * rows that were salvaged, or BUSY if the corrupt file has not been salvaged yet. WRITE: the
     * write restores a fenced range, so the reads that compute its materialized view updates use
     * this flag too. */
    bool salvage;
    /* Set on a pending operation whose result is no longer needed. The store may skip work that has
     * not begun, and then sets `rc` to CLOSED. */
    _Atomic bool unwanted;
    /* READ: if not 0, the monotonic time after which the read need not begin. `rc` is then
     * TIMEOUT. */
    uint64_t deadline_ns;
    /* READ: the submitter holds the large result of its previous read, which has just completed.
     * This read takes over its memory and does not wait. */
    bool is_continuation;
    /* SYNC has no arguments. It makes all earlier writes durable. */
    /* COUNT: counts[i] receives the estimated number of rows that `cmd` would examine with an index
     * on its filter i, or UINT64_MAX if that gains nothing. */
    uint64_t *counts;
    /* REPAIR_BEGIN and REPAIR_END, which may take seconds. */
    struct repl_store_repair *repair;
    struct repl_blocks *blocks; /* BLOCKS: the submitter keeps it valid until `done` */
    /* RAISE_FENCE: lsm_fence_add with its tokens. CLEAR_FENCE: lsm_fence_clear with its id and
     * its keys. ERASE: lsm_erase with its table and `group`, whose tombstones have the deletion
     * time REPL_ERASURE_S. It is NULL for all other kinds. */
    const struct repl_fence *fence;
    /* CHANGES: the request is in `group` (replication/cdc/messages.h), and its response is appended
     * to this buffer of the submitter. */
    struct base_buf *response;
    /* The result. Errors are NOTFOUND (the table does not exist here), OVERLOADED, NOSPACE,
     * STOPPED, IO, CORRUPT and NOMEM. */
    int rc;
    struct base_err err;
    void *ctx;                  /* for the submitter */
    struct repl_store_op *next; /* for the implementation, while pending */
    /* Set by repli_store_submit(): the submitter's `done`, saved while the operation is pending. */
    void (*submitter_done)(struct repl_store_op *op);
    struct repl *repl;
    uint64_t epoch;                 /* epoch at submission */
    uint64_t observer;              /* trace observer id, or 0 */
    struct repl_reservation memory; /* READ: `held` is 0 unless the rows may be large */
    uint64_t skipped_tombstones;    /* set by a `live_only` READ: those that its source left out */
};
/* Returns true and sets the operation's result if it is `unwanted` or its deadline has passed at
 * the monotonic time `now_ns`. The thread that executes the operation may call this. */
bool repl_store_op_is_obsolete(struct repl_store_op *op, uint64_t now_ns);

struct repl_store {
    const struct repl_store_ops *ops;
};
struct repl_store_ops {
    enum repl_progress (*submit)(struct repl_store *store, struct repl_store_op *op);
    /* Returns true if the disk has room for a write of `bytes`. Without `may_use_reserve`, it must
     * leave enough to free the disk. NULL stands for unlimited space. */
    bool (*has_space)(struct repl_store *store, size_t bytes, bool may_use_reserve);
    /* Reports that a write of `bytes` was refused because of `has_space`. */
    void (*note_refusal)(struct repl_store *store, size_t bytes);
    /* Returns the result of lsm_changes_check_space() for the table, or OK if the store lacks it.
     * It must not block. NULL stands for unlimited change feeds. */
    int (*check_feed)(struct repl_store *store, struct base_uuid table_id, struct base_err *err);
};

enum repl_meta_kind {
    /* Durably appends entry `epoch` and the resulting state, applies it to the store, and publishes
     * it to readers. */
    REPL_META_APPEND,
    /* Durably replaces the local log with another node's state at `epoch`, which is later than the
     * local one. Applies it to the store (tables created, altered, truncated or dropped in between)
     * and publishes it to readers. */
    REPL_META_INSTALL,
    REPL_META_PUT, /* Durably stores a small value, such as Paxos state, under `key`. */
    /* Reads entries from `epoch` on, up to about `bytes_max`, into `buf` in the format of
     * repl_entry_put(). Fails with NOTFOUND if that entry has been truncated away. */
    REPL_META_READ_LOG,
};
struct repl_meta_op {
    enum repl_meta_kind kind;
    void (*done)(struct repl_meta_op *op);
    uint64_t epoch;
    struct base_slice entry;           /* APPEND: the encoded model_change */
    const struct model_change *change; /* APPEND: the same, decoded */
    /* APPEND, INSTALL: borrowed until `done`. The new snapshots are of `epoch`. */
    struct model_schema *schema_after;
    struct ring_state *ring_before, *ring_after;
    /* APPEND: the number of entries to retain, including this one. Older entries, and those beyond
     * a total of REPL_LOG_BYTES_MAX, may be deleted in the same transaction. */
    uint64_t keep_entries;
    const char *key; /* PUT */
    struct base_slice value;
    size_t bytes_max; /* READ_LOG */
    struct base_buf *buf;
    /* A failed APPEND or INSTALL is repeated unchanged, so all its steps must be idempotent. */
    int rc;
    struct base_err err;
    const char *failure_reason; /* a static phrase for the metric, or NULL if `rc` says enough */
    void *ctx;
    struct repl_meta_op *next;
};
/* READ_LOG and META_FETCH carry consecutive log entries, each as an epoch (varint) and the entry's
 * bytes (replication/metadata/entry.c). */
#define REPL_ENTRY_SIZE_MAX ((size_t)64 << 20) /* limit on one encoded change */

/* The log is truncated only while a metadata snapshot of the whole state fits in this size, because
 * peers receive the snapshot instead of the truncated entries. */
#define REPL_SNAPSHOT_SIZE_MAX ((size_t)64 << 20)
#define REPL_LOG_BYTES_MAX (UINT64_C(64) << 20)

struct repl_meta {
    const struct repl_meta_ops *ops;
};
struct repl_meta_ops {
    enum repl_progress (*submit)(struct repl_meta *meta, struct repl_meta_op *op);
};

/* Features added after the oldest supported release. Each may be used only once all members support
 * it (features.c). */
enum repl_feature {
    REPL_FEATURE_AGREED_GAPS, /* model/page/gaps.h */
    REPL_FEATURE_WIDE_STATES, /* the gossip of degraded states above 31 */
    REPL_FEATURE_SLOW_LINKS,  /* heartbeats of proposers, and offers in place of reply pieces */
    REPL_FEATURE_LOSS_COUNTS, /* invariant 7 of ring/moves.c, which tests the version itself */
    REPL_FEATURE_PAGE_DELTAS, /* model/page/delta.h */
    REPL_FEATURE_FORWARDING,  /* replication/core/forward.h, custody and the gossip of lags */
    REPL_FEATURE_SHORT_GRACE, /* RING_CHANGE_SHORT_GRACE_REPAIRED */
    REPL_FEATURE_OWED_WRITES, /* the verbs WRITE_CHECK and WRITE_OWED */
    REPL_FEATURE_TEST_ONLY,   /* for tests */
    REPL_FEATURE_COUNT,
};
struct repl_feature_info {
    const char *name; /* a plural noun phrase, for messages */
    unsigned version; /* the version that introduced it */
};
extern const struct repl_feature_info repl_features[REPL_FEATURE_COUNT];

/* A trace observer, which is called for each replica request and response of a client request. The
 * callbacks run inside events and must not start any operation. `spec` is the name of the request,
 * such as "READ" or "WRITE". `address` is the replica's, which may be this node. */
struct repl_trace_observer {
    void (*on_request)(struct repl_trace_observer *observer, const char *spec,
                       struct base_slice address);
    void (*on_response)(struct repl_trace_observer *observer, const char *spec,
                        struct base_slice address, int rc);
    uint64_t id; /* assigned by repl_trace_observer_begin(); never 0 */
    struct repl_trace_observer *next;
};

#define REPL_RESOLVED_SEEDS_MAX 32 /* limit on addresses resolved from seed host names */

struct repl_config {
    struct base_uuid host_id;
    uint32_t generation; /* counts starts; a higher one supersedes in gossip */
    /* The result of repl_get_counter_id() at the last shutdown, provided that the store has
     * everything written until then. Zero if unknown or uncertain. */
    struct base_uuid initial_counter_id;
    struct base_versions versions; /* versions that this program supports */
    /* A coordinator-only node may leave `dc` empty to adopt that of its first contact. */
    struct base_slice cluster_name, address, dc, rack;
    /* HOST:PORT of each seed. A node whose own address is listed may form the cluster. */
    const struct base_slice *seeds;
    size_t seed_count;
    /* The dead member that this node replaces when it joins, in the syntax of
     * ring_member_find_by_name(). Empty if none. */
    struct base_slice replace;
    /* The node stores no data. `seeds` are its contacts, and `address` is empty. */
    bool coordinator_only;
    /* How a coordinator-only node describes itself (struct repl_client). `release` is a static
     * string. If it is NULL, the node sends no reports. */
    char process[80];
    const char *release;
    uint64_t slow_timeout_ns; /* slow_query_log_timeout, which a member tells its clients */
    /* How long a liveness report lets a coordinator-only node rely on its schema, and thus how long
     * a schema change may be delayed (docs/design/membership.md#schema-leases). 0 disables
     * leases. */
    uint64_t schema_lease_ns;
    /* The factor for the precedence and the recovery delays of Paxos, which is 1 except in tests.
     * It should be the same on all nodes, or some will resolve the live transactions of others. */
    unsigned lease_scale;
    unsigned num_tokens;
    uint64_t read_timeout_ns, range_timeout_ns, write_timeout_ns, conditional_timeout_ns,
        counter_timeout_ns, metadata_timeout_ns;
    double phi_convict_threshold; /* default 8 */
    uint64_t gossip_interval_ns;  /* default 1 s */
    bool hinted_handoff_enabled;
    uint64_t max_hint_window_ns;    /* default 3 h; a node down for longer gets no new hints */
    uint64_t hints_size_max;        /* limit in bytes on the hints for all peers */
    uint64_t hint_dispatch_bytes_s; /* throttle on an idle node; default 32 MiB/s */
    /* Limit on client and peer requests in flight. Further requests fail with OVERLOADED. */
    uint64_t requests_max_bytes;
    /* Limit on the rows that coordinators hold, and again on those that the store is reading.
     * Further reads wait. The default is 128 MiB. */
    size_t read_bytes_max;
    size_t message_size_max;       /* a larger body is sent in pieces; default 16 MiB */
    size_t batch_size_max;         /* limit on a logged batch */
    size_t view_updates_size_max;  /* limit on one piece of view updates; default 32 MiB */
    size_t batchlog_entries_max;   /* soft limit on the local batchlog; default 262,144 */
    uint64_t page_size_bytes;      /* size of a replica's response; default 1 MiB */
    uint64_t gap_items_min;        /* dead items on which replicas agree; default 32 */
    uint64_t stream_bytes_s;       /* outbound streaming; default 24 MiB/s; 0 is unlimited */
    uint64_t repair_interval_ns;   /* auto repair; default 3 days; 0 disables it */
    uint64_t repair_bytes_s;       /* auto repair rate; default 16 MiB/s; 0 is unlimited */
    uint64_t metadata_log_entries; /* log entries to retain; default 1000; at least 1 */
    /* See model/schema/guardrails.h. Also applies to changes from coordinator-only nodes. */
    unsigned forbidden_changes;
    uint64_t clock_warn_ns; /* clock skew that is logged; default 100 ms */
    uint64_t clock_fail_ns; /* skew above which the node coordinates no writes; 0 disables */
    /* A near replica loses its priority when it is slower by this fraction (Cassandra's
     * dynamic_snitch_badness_threshold). The default is 1.0. */
    double dynamic_snitch_badness;
};

/* How far this node has built a materialized view (replication/view/progress.c). */
struct repl_view_progress {
    bool done;       /* the build is complete */
    uint64_t rows;   /* rows scanned */
    int64_t *bounds; /* built ranges (after, upto], ascending, non-adjacent; free() it */
    size_t count;
};

/* The result of a repair in one keyspace. All pointers are borrowed. */
struct repl_repair_report {
    const struct repl_repair *repair;
    int64_t began_s; /* seconds since 1970 */
    struct base_slice keyspace;
    const struct base_uuid *tables;
    size_t table_count;
    const int64_t *bounds; /* token pairs (after, upto] */
    const bool *done;      /* one for each pair */
    size_t count;
    /* The members that were compared. `member_count` is 0 when incremental repair records none. */
    const struct base_uuid *members;
    size_t member_count;
};
struct repl_ports {
    struct base_clock *clock;
    /* The exact time, if `clock` advances in steps. It has the same origin. May be NULL. */
    struct base_clock *precise_clock;
    struct base_clock *uptime_clock; /* for repli_uptime(); NULL if `clock` serves for that too */
    struct base_random *random;
    struct base_log *log; /* may be NULL */
    struct repl_alarm *alarm;
    struct repl_transport *transport;
    struct repl_store *store; /* NULL on a coordinator-only node */
    struct repl_meta *meta;   /* NULL on a coordinator-only node */
    /* Returns a write timestamp in microseconds, strictly increasing on this node. */
    int64_t (*timestamp)(void *ctx);
    /* Returns a value from the same sequence, but need not read the clock. If it is NULL,
     * `timestamp` is used. */
    int64_t (*take_sequence)(void *ctx);
    /* Returns the timestamp for a write to a user's table, given a result of `timestamp`, or a
     * lower bound for any table if `table_id` is NULL. If it is NULL, `issued_us` is used. */
    int64_t (*date_write)(void *ctx, const struct base_uuid *table_id, int64_t issued_us);
    /* Receives the reference of trusted time, which is the cluster time minus the local monotonic
     * clock (base/timestamp/trusted_time.h). Called when the replication layer opens and after each
     * measurement. May be NULL. */
    void (*set_time_reference)(void *ctx, int64_t reference_us);
    /* Returns the store's fences in an array that the caller frees, or NOMEM. Must not block. NULL
     * if the store never has any. */
    int (*list_fences)(void *ctx, struct repl_fence **out, size_t *count);
    /* Permits the store to salvage the table's pending fences, that is, to replace their corrupt
     * files by copies of the readable blocks (lsm_fences_salvage). With `keep`, the store also
     * retains each corrupt file, because other replicas may lack some of its data. */
    void (*salvage)(void *ctx, struct base_uuid table_id, bool keep);
    /* Begins or ends a period in which the store purges no tombstone (lsm_hold_deletions). */
    void (*hold_deletions)(void *ctx, bool is_held);
    /* Called when the published snapshots, a peer's liveness or client address, or this node's
     * stage have changed. May be NULL. */
    void (*changed)(void *ctx);
    /* Returns why the last attempt to connect to `address` failed, with the cause in `err`:
     * UNAUTHORIZED if the node there rejected this one, else UNAVAILABLE. Returns OK if no failure
     * is known. May be NULL. */
    int (*get_connect_error)(void *ctx, struct base_slice address, struct base_err *err);
    /* Called for each keyspace when a requested or automatic repair has ended. May be NULL. */
    void (*repaired)(void *ctx, const struct repl_repair_report *report);
    /* Called when this node starts or finishes building a materialized view, and again after a
     * restart. May be NULL. */
    void (*view_built)(void *ctx, struct base_uuid view_id, bool built);
    /* Adds the degraded states of the store and the process (may be NULL). Called in every gossip
     * round, so it must not block. */
    void (*report_degraded)(void *ctx, struct base_degraded *report);
    /* Estimates the bytes of the largest row that `cmd` may meet in the local store, or returns 0
     * if all are small. It uses only the table id and the partition key or tokens. May be NULL. */
    size_t (*estimate_row_size)(void *ctx, const struct model_read *cmd);
    /* A member appends its size report (docs/formats/messages.md) with the first, which may be
     * NULL. A client receives the result of repl_request_sizes() through the second. */
    void (*put_sizes)(void *ctx, struct base_buf *report);
    void (*set_sizes)(void *ctx, int rc, struct base_slice report);
    /* Returns true while so many responses wait for their clients or peers that no large one should
     * be added. May be NULL. */
    bool (*is_congested)(void *ctx);
    /* Blocks for as long as a test holds the named pause point. NULL except in tests. */
    void (*pause_point)(const char *name);
    /* Receives a line of a client's slow-query log. Both texts are untrusted. May be NULL. */
    void (*log_statement)(void *ctx, const char *client, struct base_slice line);
    /* Receives a member's `slow_timeout_ns`. It is required if the node sends reports. */
    void (*set_slow_timeout)(void *ctx, uint64_t timeout_ns);
    void *ctx;
};
/* The progress of an unfinished repair, as it is stored (replication/repair/progress.c). */
struct repl_repair_progress {
    uint8_t plan[8], began_s[8]; /* le64: a hash of its tables and ranges, and its start */
    uint8_t ranges[2032];        /* a bit for each range that is marked as repaired */
};
#define REPL_REPAIRS_KEY "repairs"
/* How far one data centre is behind. Times are in seconds since 1970, and 0 stands for none. */
struct repl_lag {
    uint32_t dc;       /* a hash of its name */
    uint32_t behind_s; /* when the oldest hint or batch that waits for it was stored */
    uint32_t missed_s; /* when one of them last missed a write that only a repair can bring */
};
#define REPL_LAGS_MAX 6
#define REPL_MISSED_KEY "missed"
#define REPL_MISSED_LEN (8 * REPL_LAGS_MAX)
/* The durable state as of the last shutdown. repl_open() acquires its own references. */
struct repl_initial {
    struct model_schema *schema; /* the last schema applied */
    struct ring_state *ring;     /* of the same epoch as `schema` */
    struct base_slice acceptor;  /* the value last PUT under REPL_ACCEPTOR_KEY, or empty */
    struct base_slice votes;     /* the value last PUT under REPL_VOTES_KEY, or empty */
    struct base_slice streamed;  /* the value last PUT under REPL_STREAMED_KEY, or empty */
    /* when the data was last known to be current: the le64 last PUT under REPL_CURRENT_KEY, or 0 */
    int64_t current_s;
    struct repl_repair_progress
        repairs[2];                  /* the value last PUT under REPL_REPAIRS_KEY, or zeros */
    uint8_t missed[REPL_MISSED_LEN]; /* the value last PUT under REPL_MISSED_KEY, or zeros */
};

/* What the file system shows of a member's data directory. */
enum repl_origin { REPL_ORIGINAL, REPL_COPY_OF_STOPPED, REPL_COPY_OF_RUNNING };
/* Adds a start of the node to `votes`, the value of REPL_VOTES_KEY, which may be empty. The result
 * must be durable before it is passed to repl_open(). Fails with NOMEM. */
BASE_MUST int repl_votes_begin_run(struct base_buf *votes, enum repl_origin origin,
                                   struct base_random *random);

#define REPL_ACCEPTOR_KEY "paxos"
#define REPL_VOTES_KEY "vote_counters"
#define REPL_STREAMED_KEY "streamed"
#define REPL_CURRENT_KEY "current_s"

/* The lifecycle state of a node. */
enum repl_stage {
    REPL_STARTING, /* discovering the cluster */
    REPL_JOINING,
    REPL_MEMBER, /* NORMAL: serving requests */
    /* The join was rejected, and the node should stop. repl_stage_text() gives the reason. */
    REPL_REFUSED,
    REPL_DRAINED, /* shutting down after repl_drain() */
    REPL_LEFT,    /* decommissioned as requested; the node should exit */
};

/* Streaming statistics of this node. */
struct repl_streaming_stats {
    /* The copied and received counts are totals since startup. */
    uint64_t ranges_left, ranges_copied, bytes_received;
    uint64_t bytes_sent;
};
/* Progress of streaming one table as whole SSTable blocks. */
struct repl_stream {
    struct base_uuid peer, table_id;
    bool sends;                                    /* true if outgoing, false if incoming */
    uint64_t files_done, files, bytes_done, bytes; /* the totals are estimates */
};

/* A member's native protocol endpoint. Each member publishes its own through gossip, because no
 * other node knows where it currently listens. */
#define REPL_RELEASE_LEN_MAX 31
struct repl_native {
    uint8_t address[16];
    uint8_t address_len; /* 4 or 16; 0 if it serves no clients or that is unknown */
    uint16_t port;
    char release[REPL_RELEASE_LEN_MAX + 1]; /* version reported to clients, such as "5.0.2" */
};

/* The status of a member, as known to this node. */
struct repl_peer_info {
    struct base_uuid host_id;
    bool alive;
    bool has_drained; /* it is not alive because it has drained; its process may still run */
    double phi;       /* the failure detector's suspicion level */
    uint32_t generation, version; /* of its gossip state */
    uint64_t epoch;               /* latest epoch seen in its gossip or messages */
    uint64_t load_bytes;
    uint64_t degraded; /* its degraded states, as last gossiped (base/health/degraded.h) */
    struct repl_native native;
    double latency_ms; /* the snitch's estimate; 0 if unknown */
    bool clock_known;
    int64_t clock_ahead_us;           /* relative to cluster time, the median of the live members */
    uint64_t hints_bytes, hint_count; /* hints stored here for this member */
    uint64_t down_since_ns;           /* monotonic; 0 if alive */
};

enum repl_write_type { /* the native protocol's write types */
                       REPL_WRITE_SIMPLE,
                       REPL_WRITE_BATCH,
                       REPL_WRITE_UNLOGGED_BATCH,
                       REPL_WRITE_COUNTER,
                       REPL_WRITE_BATCH_LOG,
                       REPL_WRITE_CAS,
};
/* An outcome lists at most this many of the replicas that returned an error, earliest first. */
#define REPL_FAILED_MAX 8
struct repl_replica_failure {
    struct base_uuid host_id;
    int rc;
};
/* The outcome of a request, common to SQL, HTTP and the native protocol (docs/architecture.md,
 * Outcomes). */
struct repl_outcome {
    /* BASE_OK, or one of these errors:
     *  - UNAVAILABLE: nothing was sent.
     *  - TIMEOUT: the request may have been applied.
     *  - UNKNOWN: replicas failed, and the request may have been applied in part.
     *  - CONDITION: the condition was false, and nothing was written.
     *  - STALE: the schema has changed; bind the statement again.
     *  - BUSY: the topology is changing, and nothing was written.
     *  - NOSPACE, STOPPED: a replica's store refused a conditional write, and nothing was written.
     *  - OVERLOADED, INVALID, CLOSED, NOMEM, CORRUPT (reads) or NOTFOUND (after DROP TABLE). */
    int rc;
    int consistency;
    unsigned required, received, alive, failures; /* numbers of replicas */
    struct repl_replica_failure
        failed[REPL_FAILED_MAX]; /* the first min(failures, REPL_FAILED_MAX) */
    enum repl_write_type write_type;
    bool data_present; /* reads: a replica returned data, not just a digest */
    uint64_t repaired; /* reads: mutations that read repair wrote to replicas */
    /* Repair reads: the size of those mutations, and of the pages that differed. */
    uint64_t repaired_bytes, mismatched_bytes;
    /* After TIMEOUT or UNKNOWN: the same bytes may be sent again, because a retry carries the
     * original timestamps. */
    bool repeat_safe;
    struct base_err err; /* message that names the problem, its location and the remedy */
};

/* A write request. The caller must keep it valid until `done`, which may be called before
 * repl_write_start() returns. */
struct repl_write {
    /* Its bytes must remain valid until `done`. */
    struct model_write spec;
    uint64_t timeout_ns; /* 0 uses the configured timeout */
    void (*done)(struct repl_write *write);
    /* Only for repli_write_start_committed(): another write of these mutations, the twin, has
     * started. This one then leaves out the other data centres if its level allows that. */
    bool has_twin;
    /* Likewise: the replicas have probably accepted the mutations, so their keys may suffice. */
    bool is_accepted;
    /* Only for repli_write_deliver_or_hint(): the mutations come from the batchlog, so the replicas
     * must apply them even beyond their soft limits. */
    bool is_owed;
    /* Set by the coordinator: the monotonic time to which the progress of a large transfer has
     * postponed the write's deadline. */
    uint64_t extended_ns;
    const uint8_t *batch_id; /* internal: the batchlog entry that the write replays, or NULL */
    struct repl_outcome outcome;
    /* After CONDITION: the current values that the conditions saw (model/row/condition.h). Valid
     * until `done` returns. */
    struct base_slice current;
    void *ctx;
    void *state; /* private to the coordinator */
};

/* A transaction request. The caller must keep it valid until `done`, which may be called before
 * repl_transaction_start() returns. After UNKNOWN or TIMEOUT it may or may not have been
 * applied. */
struct repl_transaction {
    struct model_transaction *spec;
    uint64_t timeout_ns; /* 0 uses the configured timeout */
    void (*done)(struct repl_transaction *transaction);
    struct repl_outcome outcome;
    /* Set before `done` if the commit has closely followed another, and has met no rival. Its
     * remaining messages may then wait briefly for those of the next request. */
    bool is_in_series;
    void *ctx;
};

#define REPL_LONG_PAGE_ROWS 32000 /* see repl_read.page_rows_max */

/* A paged read. `cmd`, the memory it points to, and `table` must remain valid until
 * repl_read_close(), so the caller must hold the table's schema snapshot. `done` may be called
 * before repl_read_start() or repl_read_next() returns. */
struct repl_read {
    /* Reads a partition or a token range, with limits as in model/row/read.h. `now_s` must be
     * set. If `columns` is not NULL, a page may lack the values of the columns that are neither
     * listed nor filtered, and must not be stored or merged with other data. With `takes_batches`,
     * a page may contain columnar blocks if the consistency level needs only one replica. */
    const struct model_read *cmd;
    const struct model_table *table;
    int consistency;
    uint64_t timeout_ns; /* per page; 0 uses the configured timeout */
    /* Live rows wanted in the next page. The page may have fewer, or a few more. If
     * this exceeds REPL_LONG_PAGE_ROWS, a page of a token range may have three times the usual
     * bytes. */
    uint64_t page_rows_max;
    void (*done)(struct repl_read *read);
    struct repl_outcome outcome;
    /* The page in the format of model/page/page.h, in the command's order and with
     * tombstones. It is valid until the next page is requested or the read is closed. It contains
     * everything after the previous page's end, up to and including its own end. */
    struct base_slice page;
    uint64_t rows, block_rows; /* the live rows of `page`, and its rows in columnar blocks */
    /* Grows by the tombstones that replicas leave out of `live_only` pages. The caller resets
     * it. */
    uint64_t skipped_tombstones;
    /* Set for streaming reads. A page may then consist of tombstones only, and replicas first wait
     * until they have applied the writes planned before the ownership change. If `source` is not
     * zero, only that replica is queried. If the read is also a repair, it compares this node with
     * those replicas, and repairs only this node. */
    bool copies;
    /* Set for the read of one partition with which an acceptor catches up. It does not wait for
     * accepted values and repairs no replica, and a page may consist of tombstones only. */
    bool is_catch_up;
    struct base_uuid source;
    /* If this is n > 0, only the n-th replica of the range is queried. The level must be ONE. */
    unsigned replica;
    /* Set for anti-entropy repair. A page may then consist of tombstones only. Replicas are
     * repaired regardless of the table's `read_repair` option. */
    bool is_repair;
    /* With `is_repair`: the next page will probably differ, so digests would waste a round trip. */
    bool expects_mismatch;
    /* With `is_repair`, a token range and the level ONE: compare all live replicas. The read is
     * unavailable if those that are down could be the only ones with a write at QUORUM. */
    bool compares_live;
    /* With `is_repair`: read all replicas in these data centres, regardless of the consistency
     * level. If there are none, the level applies. */
    const struct base_slice *dcs;
    size_t dc_count;
    /* The page's last position, inclusive. Both are empty if it reaches the end of the command. */
    struct base_slice end_pkey, end_ckey;
    bool more; /* another page may have rows */
    void *ctx;
    void *state;
};

/* An anti-entropy repair request. It compares all replicas of this node's ranges and sends each the
 * data that it lacks. The caller must keep the struct and the memory it points to valid until
 * `done`, which may be called before repl_repair_start() returns. */
struct repl_repair {
    struct base_slice keyspace;     /* empty selects all keyspaces */
    const struct base_uuid *tables; /* tables of the keyspace; none selects all */
    size_t table_count;
    int64_t after, upto; /* tokens (after, upto] */
    bool primary;        /* only this node's primary ranges, for use on every node */
    bool is_short_grace; /* only the tables for which model_gc_has_short_grace() holds */
    bool full;           /* include data that is already repaired */
    /* Only replicas in these data centres are compared. None selects all. */
    const struct base_slice *dcs;
    size_t dc_count;
    uint64_t bytes_s; /* bytes compared per second; 0 is unlimited */
    void (*done)(struct repl_repair *repair);
    struct repl_outcome outcome; /* `rc` and `err` are from the first range that failed */
    uint64_t ranges, ranges_done, ranges_failed, bytes_compared;
    uint64_t ranges_resumed; /* completed by an earlier attempt, and now compared incrementally */
    uint64_t repaired;       /* mutations sent to replicas that lacked them */
    uint64_t number;         /* sequence number since startup */
    void *ctx;
    void *state;
};

/* A quorum recovery request, for use when a majority of the metadata log's voters is permanently
 * lost. The live members continue as a new group, which the other members can never rejoin. The
 * caller must keep the struct valid until `done`, which is called from a later event. */
struct repl_quorum_recovery {
    bool dry; /* only report which members are lost */
    /* The members that the operator confirms as lost. If any other member fails to respond, nothing
     * is changed. If the list is empty, every unresponsive member counts as lost. */
    const struct base_uuid *expected;
    size_t expected_count;
    void (*done)(struct repl_quorum_recovery *quorum_recovery);
    /* INVALID means that a majority is alive or `expected` does not match. UNAVAILABLE and UNKNOWN
     * mean that not all live members have confirmed, and the request should be repeated. */
    struct repl_outcome outcome;
    struct base_uuid *lost; /* unresponsive members, ascending; the caller frees it */
    size_t lost_count;
    void *ctx;
    void *state;
};

/* A request to append a change to the metadata log. The bytes must remain valid until `done`. */
struct repl_change {
    /* Its `expected_epoch` identifies the snapshot that it was analysed against. */
    const struct model_change *change;
    uint64_t timeout_ns; /* 0 uses the configured timeout */
    /* Delay `done` until the other live members have applied the change too, but for at most a
     * second. */
    bool agreed;
    void (*done)(struct repl_change *change);
    /* The result:
     *  - OK: the change has been applied on this node.
     *  - STALE: another change came first and has been applied; analyse the statement again.
     *  - UNAVAILABLE: no majority of voters is alive, and nothing was proposed.
     *  - UNKNOWN: the change may still take effect. */
    struct repl_outcome outcome;
    uint64_t epoch; /* epoch of the resulting log entry */
    void *ctx;
    void *state;
};

/* A request for the change logs of one member. The caller must keep the struct and the memory it
 * points to valid until `done`, which may be called before repl_log_call_start() returns. */
struct repl_log_call {
    struct base_uuid host_id;  /* ignored for a MEMBERS request, which this node answers itself */
    struct base_slice request; /* replication/cdc/messages.h */
    struct base_buf *response; /* receives the response in place of its contents */
    void (*done)(struct repl_log_call *call);
    int rc;
    struct base_err err;
    uint64_t epoch; /* the member's metadata epoch when it responded, or 0 */
    void *ctx;
};

/* A request to the leader of a replicated database. The caller must keep the struct and the memory
 * it points to valid until `done`, which may be called before repl_leader_call_start() returns. */
struct repl_leader_call {
    struct base_uuid table_id; /* of the head */
    uint64_t epoch;            /* of the client's schema */
    uint64_t client;           /* identifies the role, or is 0 for this node itself */
    uintptr_t connection;      /* for repl_on_disconnect(), or 0 for this node itself */
    unsigned replica;          /* the first to ask, from 0 and modulo their number */
    uint64_t timeout_ns;
    struct base_slice request; /* model/database/messages.h */
    struct base_buf *reply;    /* is appended to */
    void (*done)(struct repl_leader_call *call);
    /* Its code is BUSY if the leader declines, CONDITION, STALE if the table has been replaced, or
     * one of the other outcomes of a write. */
    struct base_err result;
    void *ctx;
};

/* After repl_drain(), new client requests fail with CLOSED and gossip announces the shutdown. The
 * node keeps serving as a replica until it is closed. Writes in flight complete within
 * REPL_DRAIN_NS plus the time that the store takes. A replica that has not acknowledged a write by
 * then gets a hint, so closing an idle node leaves no work undone. */
#define REPL_DRAIN_NS (UINT64_C(3) * 1000000000u)

/* The kinds of requests whose latencies are recorded for each table. */
enum repl_request_kind {
    REPL_REQUEST_READ,
    REPL_REQUEST_SCAN,
    REPL_REQUEST_WRITE,
    REPL_REQUEST_KINDS
};

/* clang-format off */
#define REPL_COUNTERS(X) \
    X(reads) X(range_reads) X(writes) X(batches) X(conditional_writes) \
    X(counter_writes) \
    X(read_unavailables) X(read_timeouts) X(read_failures) \
    X(write_unavailables) X(write_timeouts) X(write_failures) X(overloaded) X(requests_shed) \
    X(digest_mismatches) X(read_repairs) X(speculative_retries) X(short_reads) \
    X(repaired_ranges) X(repair_failures) X(repair_bytes) \
    X(fences_healed) X(refetch_failures) X(refetch_bytes) \
    X(hints_created) X(hints_dispatched) X(hints_failed) X(hints_expired) X(hints_refused) \
    X(batches_replayed) X(gossip_rounds) X(gossip_bytes) \
    X(messages_sent) X(messages_received) X(messages_expired) \
    X(stale_epochs) X(metadata_proposals) X(metadata_conflicts) X(metadata_fetches) \
    X(metadata_checkpoints) X(leader_changes) X(leases_recalled)
/* clang-format on */
struct repl_stats {
#define X(name) uint64_t name;
    REPL_COUNTERS(X)
#undef X
    uint64_t requests_in_flight, requests_in_flight_bytes, hints_bytes, batches_kept;
    uint64_t read_reserved_bytes, reads_waiting; /* of both pools in reservations.h */
    struct base_histogram read_latency, range_latency, write_latency, conditional_latency; /* µs */
};

/* The number of replicas that must respond to a read, and their data centre. `dc` points into the
 * configuration, and is empty if any data centre counts. `count` is 0 if the consistency level is
 * not valid for reads. */
struct repl_read_requirement {
    unsigned count;
    struct base_slice dc;
};

#endif
