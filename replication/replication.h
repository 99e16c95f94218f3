/* Public interface of the replication module: one node's cluster logic as a deterministic state
 * machine (replication/README.md).
 *
 * A `struct repl` belongs to one thread. Every function here must be called from that thread, and
 * none blocks. The module opens no socket, starts no thread and reads no clock except through the
 * ports (injected interfaces) in replication/core/ports.h, which its embedder supplies. The ports
 * have two implementations: node/cluster/cluster.c (sockets, disk, threads) and
 * tests/sim/cluster_world.c (a simulation driven by one seed).
 *
 * A port call returns DONE or PENDING. After DONE the result is already in the operation, and
 * `done` is not called. After PENDING, `done` is called later on the same thread, never from inside
 * the call.
 *
 * A coordinator-only node is a `struct repl` whose configuration names contacts (members that it
 * connects to) and whose store port is NULL. It runs the same coordinator, but takes the ring, the
 * schema and liveness from a contact.
 *
 * Schema and membership changes are entries of the replicated metadata log. An epoch is the number
 * of such an entry. */
#ifndef REPLICATION_REPLICATION_H
#define REPLICATION_REPLICATION_H

#include "base/container/meter.h"
#include "replication/core/ports.h"
#include "replication/metadata/client_reports.h"

struct model_schema;
struct model_source;
struct ring_placement;
struct ring_state;

struct repl;

/* Internal tables, which are accessed through the store port (lsm/). */

/* IDs of the internal tables, which the embedder opens in every node's store at startup. They are
 * in no schema, have gc_grace 0, and have one regular column (id 1, a blob). Their keys are
 * described in replication/write/hints.c, replication/write/batchlog.c,
 * replication/paxos/state_table.c and replication/view/progress.c. */
extern const struct base_uuid repl_hints_table_id, repl_batches_table_id, repl_paxos_table_id,
    repl_paxos_done_table_id, repl_views_table_id;

/* Frees a materialized view's build progress and zeroes it. The progress is the set of token ranges
 * whose base rows have been written to the view. It is stored in repl_views_table_id, by standalone
 * nodes too. In the functions below, `bounds` holds `count` pairs of tokens, as in struct
 * repl_view_progress. */
void repl_view_progress_fini(struct repl_view_progress *p);
/* Marks the tokens (after, upto] as built. Returns NOMEM on failure. */
BASE_MUST int repl_view_progress_add(struct repl_view_progress *p, int64_t after, int64_t upto);
/* Drops every built range that does not lie entirely within one range of `bounds`. */
void repl_view_progress_retain_within(struct repl_view_progress *p, const int64_t *bounds,
                                      size_t count);
/* Finds the first subrange of `bounds` that is not built yet. Returns false if there is none. */
bool repl_view_progress_find_unbuilt(const struct repl_view_progress *p, const int64_t *bounds,
                                     size_t count, int64_t *after, int64_t *upto);
/* Appends the mutation that stores the view's progress. */
BASE_MUST int repl_view_progress_put(struct base_buf *out, struct base_uuid view_id,
                                     const struct repl_view_progress *p, int64_t ts_us);
/* Appends the mutation that deletes the view's progress. */
BASE_MUST int repl_view_progress_delete(struct base_buf *out, struct base_uuid view_id,
                                        int64_t ts_us, int64_t now_s);
/* Calls `each` for every view that this member is building or has built. */
void repl_views_each(const struct repl *repl,
                     void (*each)(void *ctx, struct base_uuid view_id,
                                  const struct repl_view_progress *progress),
                     void *ctx);
/* Calls `each` for every row in `source`, a read of repl_views_table_id. `each` may take ownership
 * of the progress, and must then leave it zeroed. */
BASE_MUST int repl_view_progress_read(struct model_source *source, int64_t now_s,
                                      int (*each)(void *ctx, struct base_uuid view_id,
                                                  struct repl_view_progress *progress),
                                      void *ctx, struct base_err *err);

/* Encode and decode one metadata log entry with its epoch, in the format of the metadata port
 * (lsm/catalog/). */

BASE_MUST int repl_entry_put(struct base_buf *out, uint64_t epoch, struct base_slice entry);
BASE_MUST bool repl_entry_get(struct base_reader *in, uint64_t *epoch, struct base_slice *entry);

/* Adds `entry`, which led from the ring snapshot `before` to the new snapshot `after`, to the log
 * history of `after`. The history holds hashes of log entries, by which nodes detect that their
 * metadata logs have diverged. It is passed on in metadata snapshots once all members support that.
 * Returns NOMEM on failure. */
BASE_MUST int repl_entry_record(const struct ring_state *before, struct base_slice entry,
                                struct ring_state *after);

/* Opening and closing. */

void repl_config_init(struct repl_config *config); /* sets the defaults */

/* Creates the state machine and copies the slices of `config`. Nothing is sent before repl_start().
 * Returns NOMEM, CORRUPT (stored Paxos state) or VERSION (this program is too old for the
 * cluster). */
BASE_MUST int repl_open(const struct repl_config *config, const struct repl_ports *ports,
                        const struct repl_initial *initial, struct repl **out,
                        struct base_err *err);
/* Forms or joins the cluster if the metadata log is empty, starts gossip, fetches missed log
 * entries and starts hinted handoff. */
void repl_start(struct repl *repl);
/* Frees `repl`, which may be NULL. No port operation may be pending. Client requests in flight fail
 * with CLOSED, and their `done` is called. */
void repl_close(struct repl *repl);

/* Events that the embedder delivers. */

void repl_tick(struct repl *repl); /* fires the due timers; call it when the alarm expires */
/* Handles a peer's request. `in` is returned through the transport's `reply` or `drop`. */
void repl_on_request(struct repl *repl, struct repl_inbound *in);
/* Handles a peer's reply, which is borrowed for the duration of the call. */
void repl_on_reply(struct repl *repl, const struct base_message *reply);
/* Reports that request `id` was certainly not delivered (the connection could not be established),
 * so that its call fails without waiting for the deadline. */
void repl_on_undelivered(struct repl *repl, uint64_t id);
/* Reports that request `id` will get no reply, because the connection broke or the peer dropped it.
 * The request may have been executed, and the peer may be alive. Has no effect if the reply has
 * already arrived. */
void repl_on_unanswered(struct repl *repl, uint64_t id);
/* Reports the end of an inbound connection, whose number may then be reused. A writer that has kept
 * a database's turn through it has probably exited. Calls no port. */
void repl_on_disconnect(struct repl *repl, uintptr_t connection);
/* Reports that the store's list of fences (key ranges in which it may have lost data) has changed.
 * One call may cover several changes. Must not be called before repl_start(), which reads the list
 * itself. */
void repl_on_fences(struct repl *repl);

/* Seeds that are host names. A name may have several addresses, but the transport connects to only
 * one of them, which may not be that of a running member. The embedder therefore resolves the names
 * itself and supplies all their addresses, for as long as repl_needs_seeds() returns true. */

/* Returns true while this node is in no cluster or has no contact with some member. */
bool repl_needs_seeds(const struct repl *repl);
/* Replaces the addresses (HOST:PORT, copied) that are asked in addition to the configured seeds.
 * Keeps the previous ones if memory is short. */
void repl_set_resolved_seeds(struct repl *repl, const struct base_slice *addresses, size_t count);

/* Current state. */

/* These return the node's lifecycle state, such as JOINING, and a description of it. */
enum repl_stage repl_stage(const struct repl *repl);
const char *repl_stage_text(const struct repl *repl);
struct model_schema *repl_schema(const struct repl *repl); /* borrowed */
struct ring_state *repl_ring(const struct repl *repl);     /* borrowed */
uint64_t repl_epoch(const struct repl *repl);
/* Fills `report` with this node's degraded states (base/health/degraded.h), including those from
 * the `report_degraded` port. A coordinator-only node has none. */
void repl_get_degraded(struct repl *repl, struct base_degraded *report);
/* Adds `metadata_stale` to `report`, because the APPEND or INSTALL `op` is held up for `reason`, a
 * static phrase. Names the entry's table, if it has one. */
struct repl_meta_op;
void repl_report_metadata_delay(const struct repl_meta_op *op, const char *reason,
                                struct base_degraded *report);
/* Returns this node's data centre. It is empty until a coordinator-only node has learnt it. */
struct base_slice repl_dc(const struct repl *repl);
/* Returns false after a start until every reachable member has marked this node UP, but for half a
 * second at most. This matters in a rolling restart: if the next node were stopped while the peers
 * still regard this one as DOWN, they would count two replicas as down and reject QUORUM
 * requests. */
bool repl_is_seen_by_peers(struct repl *repl);
/* Returns whether this node runs on a copy of its data directory that is or may be outdated, and
 * has not been repaired since. */
bool repl_is_rolled_back(const struct repl *repl);
/* Returns the ring index of a member that is down and without which this leaving node cannot hand
 * over its ranges, or -1 if there is none. */
int repl_find_decommission_blocker(const struct repl *repl);
/* Returns whether the host is considered alive, according to gossip or, on a coordinator-only node,
 * to its contact. */
bool repl_is_alive(const struct repl *repl, struct base_uuid host_id);
/* Returns the replica placement of the keyspace with this name in the current snapshot. The result
 * is borrowed until the next event. Returns NULL if there is no such keyspace, its replication
 * options are invalid, or memory runs out. */
const struct ring_placement *repl_placement(struct repl *repl, struct base_slice keyspace);

/* Returns how many replicas must respond to a read at `consistency`, and in which data centre. */
struct repl_read_requirement repl_read_requirement(const struct repl *repl,
                                                   const struct ring_placement *placement,
                                                   int consistency);

/* Protocol versions (replication/core/features.c and replication/metadata/apply.c). */

/* Returns the version that all members support, or 0 if the node is not in a cluster yet. */
unsigned repl_version(const struct repl *repl);
/* Sets the fields of a decoded log entry that depend on the versions of the members in `ring`, the
 * state that it is applied to. Call it before model_schema_apply(). */
void repl_change_set_features(struct model_change *change, const struct ring_state *ring);
/* Returns whether all members support the feature. */
bool repl_has_feature(const struct repl *repl, enum repl_feature feature);
/* Returns INVALID unless all members support the feature. `err` names the members that do not. */
BASE_MUST int repl_require_feature(const struct repl *repl, enum repl_feature feature,
                                   struct base_err *err);
/* Returns the number of members that do not support `version`, and writes as many of their
 * addresses to `text` as fit. */
size_t repl_list_members_below_version(const struct ring_state *ring, unsigned version, char *text,
                                       size_t size);

/* Fills `out` with the status of the member at index `member` of repl_ring(). */
void repl_peer_get(const struct repl *repl, size_t member, struct repl_peer_info *out);
void repl_streaming_get(const struct repl *repl, struct repl_streaming_stats *out);
/* Fills `out` with up to `max` incoming and outgoing block streams, and returns their number. */
size_t repl_streams_get(const struct repl *repl, struct repl_stream *out, size_t max);
/* Sets the load that gossip publishes for this node. */
void repl_set_load(struct repl *repl, uint64_t bytes);
/* Sets the native protocol endpoint that gossip publishes for this node. */
void repl_set_native(struct repl *repl, const struct repl_native *native);

/* Client requests. The request structs are documented in replication/core/ports.h. */

void repl_write_start(struct repl *repl, struct repl_write *write);

struct repl_availability {
    /* Set by the caller: */
    struct base_slice keyspace;
    int64_t token;
    int consistency;       /* a write's level, or SERIAL for a transaction */
    bool check_all_ranges; /* also check every other token range of the keyspace */
    /* 0 in the first call, which sets it to the current time. Leave it unchanged when repeating the
     * check because `liveness_pending` was set. */
    uint64_t since_ns;
    /* Results: */
    struct repl_outcome outcome; /* the error with which the write would be rejected, or BASE_OK */
    bool all_ranges;             /* check_all_ranges was set, and every token range passes too */
    /* This coordinator-only node has used outdated liveness and is fetching it again. A later call
     * will be more accurate. */
    bool liveness_pending;
};
/* Checks whether enough replicas are alive for a write to one token. Does not block, and sends
 * nothing to replicas. An unknown keyspace passes the check. */
void repl_check_available(struct repl *repl, struct repl_availability *check);
/* To be polled after a request has found too few replicas. Returns true while this coordinator-only
 * node is fetching the members' liveness again, and false once that has succeeded or failed. A
 * member returns false at once. *since_ns is 0 in the first call and is kept between calls. */
bool repl_await_liveness(struct repl *repl, uint64_t *since_ns);

struct repl_schema_check {
    uint64_t since_ns; /* when the statement began, on the monotonic clock */
    bool force;        /* query a contact even if the lease is valid */
    /* Results: */
    bool pending;        /* a contact is being queried or the schema fetched; call again */
    uint64_t recheck_ns; /* if not pending: statements that begin before this need no check */
    /* So far, only another cluster has responded at the contacts of this coordinator-only node. */
    bool is_cluster_replaced;
};
/* Checks that this node has every schema change that completed before `check->since_ns`. A node may
 * assume so without asking another node while it holds a schema lease, because schema changes wait
 * for such leases to expire. This function renews the lease as needed. It does not block: call it
 * again while `check->pending` is set. If no other node responds, the check ends anyway, and the
 * statement runs with the schema that this node has. */
void repl_check_schema(struct repl *repl, struct repl_schema_check *check);

/* A poll of the members. The caller zeroes it and sets the first two members. */
struct repl_poll {
    uint64_t timeout_ns;
    void (*done)(struct repl_poll *poll);
    /* Results: */
    int missing;     /* positive if fewer than a majority have responded */
    uint64_t epoch;  /* the greatest one reported; this node then fetches it in the background */
    int64_t time_us; /* the median of the members' clocks as one of them has measured it, or 0 */
    /* Private: */
    int pending;
    void *calls;
};
/* Asks all members, and calls `done` once a majority has responded or the time is up. Only a
 * coordinator-only node may call it, and must stay open until then. */
void repl_poll_members(struct repl *repl, struct repl_poll *poll);

void repl_read_start(struct repl *repl, struct repl_read *read);
void repl_transaction_start(struct repl *repl, struct repl_transaction *transaction);
/* Ends the transaction with INTERRUPTED if it is in progress and has not proposed its writes. */
void repl_transaction_cancel(struct repl *repl, const struct repl_transaction *transaction);
/* Requests the next page. Allowed only after `done` has been called with `more` set. */
void repl_read_next(struct repl *repl, struct repl_read *read);
/* Hands the memory of `read->page` over to the heap buffer `to`, whose former contents are lost.
 * The page then stays valid as long as `to` is unchanged. Call it at most once for a page. It does
 * nothing if the page is empty. */
void repl_read_take_page(struct repl_read *read, struct base_buf *to);
/* Closes the read. It may be called at any time, and `done` is not called afterwards. */
void repl_read_close(struct repl *repl, struct repl_read *read);

void repl_change_start(struct repl *repl, struct repl_change *change);

/* Sends a request to a member's change logs. It fails at once with UNAVAILABLE if the member is
 * down or has not responded since an earlier request timed out, and with VERSION if the member runs
 * a release without change feeds. */
void repl_log_call_start(struct repl *repl, struct repl_log_call *call);

/* Passes a request to the leader of a replicated database, which this node may become. */
void repl_leader_call_start(struct repl *repl, struct repl_leader_call *call);
/* Returns the number of writers that wait in this node's memory, and not yet in the registers of
 * the head with this table ID. Returns -1 if this node is not a replica of such a head. */
int repl_leader_count_waiters(struct repl *repl, struct base_uuid head_id);

/* Registers a trace observer. The caller must keep it valid until repl_trace_observer_end(), after
 * which it receives no more calls. */
void repl_trace_observer_begin(struct repl *repl, struct repl_trace_observer *observer);
void repl_trace_observer_end(struct repl *repl, struct repl_trace_observer *observer);
/* Selects the observer that traces requests started from now on, including the work that follows
 * from them. 0 selects none. Returns the previous id, which the caller must restore once the
 * request has started. */
uint64_t repl_trace_observer_set(struct repl *repl, uint64_t id);

void repl_repair_start(struct repl *repl, struct repl_repair *repair);
/* Iterates over the running repairs, including automatic ones, newest first. Returns NULL at the
 * end. */
const struct repl_repair *repl_repair_next(const struct repl *repl,
                                           const struct repl_repair *after);
/* Stops the repair with this number, whose `done` then reports INTERRUPTED. Returns false if there
 * is no such repair. */
bool repl_repair_stop(struct repl *repl, uint64_t number);

void repl_quorum_recovery_start(struct repl *repl, struct repl_quorum_recovery *quorum_recovery);

/* Returns the ID under which this node writes counter shards, or zero if it has written none. This
 * is not the host ID: the node generates a new one whenever it cannot be certain what it wrote
 * under the previous one (docs/design/writes.md). Call it before repl_close(), once the node is
 * idle. */
struct base_uuid repl_get_counter_id(const struct repl *repl);

/* Administration. */

/* Limits outbound streaming to `bytes_s` bytes per second. 0 disables the limit. */
void repl_set_stream_rate(struct repl *repl, uint64_t bytes_s);
uint64_t repl_stream_rate(const struct repl *repl);
void repl_hints_pause(struct repl *repl, bool paused);
bool repl_hints_paused(const struct repl *repl);
/* Sets whether new hints are stored. Existing ones are delivered in either case. */
void repl_hints_enable(struct repl *repl, bool enabled);
bool repl_hints_enabled(const struct repl *repl);
/* Deletes the hints for one host, or all hints if `host_id` is zero. The deletion is asynchronous,
 * and the hint counters show its progress. */
void repl_hints_truncate(struct repl *repl, struct base_uuid host_id);
/* Returns how far the data centre is behind all members together, as last gossiped. It is accurate
 * to a few seconds. A coordinator-only node and a cluster in one data centre report no lag. */
struct repl_lag repl_get_lag(const struct repl *repl, struct base_slice dc);
/* Starts a graceful shutdown, as described at REPL_DRAIN_NS. */
void repl_drain(struct repl *repl);
/* Returns true if no client, peer or internal request is in flight. */
bool repl_is_idle(const struct repl *repl);
/* Hurries the work that follows the results of LWTs and transactions. Returns true if none is left,
 * so that their last messages have been passed to the transport. Unlike repl_drain(), it refuses no
 * later request. */
bool repl_finish_commits(struct repl *repl);

const struct repl_stats *repl_get_stats(const struct repl *repl);

/* Returns the latencies in nanoseconds of the requests for a table that this node has coordinated.
 * Each page of a read is one request. The result is never NULL, and is valid until the next
 * event. */
const struct base_meter *repl_get_table_latency(const struct repl *repl, struct base_uuid table_id,
                                                enum repl_request_kind kind);

/* Makes all writes that the live members have acknowledged so far durable. Calls `done` once,
 * possibly before returning, with OK or the first error, such as TIMEOUT. */
void repl_sync_members(struct repl *repl, void (*done)(void *ctx, int rc), void *ctx);

#endif
