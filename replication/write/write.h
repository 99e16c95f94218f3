/* The write path: coordinator, replica, hinted handoff and batchlog. */
#ifndef REPLICATION_WRITE_WRITE_H
#define REPLICATION_WRITE_WRITE_H

#include "replication/core/subsystem.h"

struct model_keyspace;
struct repl_write;
struct repli_sync;

/* The error message for a client's write that admission control has rejected. */
#define REPLI_WRITE_OVERLOADED                                                                     \
    "write: too many requests are in flight on this node; nothing was written; retry later"

/* Resets write->outcome and write->state before a write of any kind starts. */
void repli_write_reset_outcome(struct repl_write *write);
/* Coordinates a write that has no condition and no counters, on behalf of a client. Works like
 * repl_write_start(), but must be called inside an event. */
void repli_write_start_plain(struct repl *repl, struct repl_write *write);
/* Works like repli_write_start_plain() for mutations that Paxos has committed, but proceeds even if
 * this node refuses new writes from clients, for example because its clock is wrong. The timestamps
 * are already fixed, and the partitions stay blocked until the mutations are written. If the write
 * succeeds and `sync` is not NULL, its acknowledgments are added to that barrier before `done`. At
 * a local consistency level, those of other data centres are left out. Returns false if the
 * write was refused, in which case `done` has been called. */
bool repli_write_start_committed(struct repl *repl, struct repl_write *write,
                                 struct repli_sync *sync);
/* Replicates a counter mutation that the local replica has already applied, at the write's
 * consistency level. The write may have taken effect even if it fails. */
void repli_write_replicate_counter(struct repl *repl, struct repl_write *write);
/* Starts an internal write, such as a hint whose replicas have changed, a replayed batch or a value
 * chosen by Paxos. Works like repl_write_start(), but succeeds only when every replica has
 * acknowledged the write or has a stored hint. Replicas that are not eligible for a hint (hint
 * window exceeded, handoff disabled) are ignored if the consistency level is met. Those whose hint
 * finds no space are ignored if, in addition, at least half of the replicas have acknowledged.
 *
 * If the write succeeds and `sync` is not NULL, the nodes that hold it or its hints are added to
 * that barrier before `done`. The source of the mutations must be kept until the barrier succeeds.
 *
 * `deferred_us` is 0, or the wall-clock time at which the oldest mutation was first stored as a
 * hint or batchlog entry. Hints that result from the write inherit that time. If the write must be
 * replanned and repli_deferred_next() no longer accepts all of its mutations, it fails, and the
 * caller filters them again at its next attempt.
 *
 * Returns false if the write was refused, in which case `done` has been called. */
bool repli_write_deliver_or_hint(struct repl *repl, struct repl_write *write, int64_t deferred_us,
                                 struct repli_sync *sync);
/* Returns true if the mutations of `write`, which were stored as a hint or batchlog entry at
 * `deferred_us`, may still be written. None of them may be obsolete (see repli_deferred_next()),
 * and this node must not have started from an outdated data directory. Check again before each
 * retry: a new epoch may have allowed replicas to purge tombstones that shadow the mutations. */
bool repli_may_replay(struct repl *repl, const struct repl_write *write, int64_t deferred_us);
/* Returns the wall-clock time in microseconds from which the age of these materialized view updates
 * counts, or 0 for now.
 *
 * View updates repeat cells of this node's base rows. A node that was restored from an old backup,
 * and has not found that out yet, could thus write deleted data back into the view. Until a
 * majority of the members confirms that this node is not behind, the updates are therefore dated at
 * the time when its data directory was last known to be current. If newer tombstones may have been
 * purged, the updates are then discarded like any hint that is too old. */
int64_t repli_get_view_updates_time(struct repl *repl, struct base_slice updates);
/* Returns OK if this node accepts writes now, or CLOSED if it is closing. If `client` is true, the
 * write is a client's, and also fails if the node is drained (CLOSED), is about to leave or too old
 * for the cluster's version (UNAVAILABLE), or fails repli_clocks_check_writable(). */
BASE_MUST int repli_write_check_allowed(const struct repl *repl, bool client, struct base_err *err);
/* Returns true if a write of this coordinator still awaits a replica, or a member that is to store
 * its hint. The client may already have been answered. */
bool repli_has_undelivered_writes(const struct repl *repl);
/* Returns true if this member stores hints or batchlog entries, or is not sure of their
 * number. */
bool repli_may_store_undelivered_writes(const struct repl *repl);
/* Completes a write that was never started with the error `rc`, and calls write->done. */
void repli_write_refuse(struct repl *repl, struct repl_write *write, int rc);
/* Returns true if this node is in the token's write set in the current epoch. Also returns true if
 * the placement cannot be computed. */
bool repli_owns(struct repl *repl, const struct model_keyspace *keyspace, int64_t token);

/* Notes any change of ownership and restarts hint delivery after an epoch change. */
void repli_hints_on_epoch(struct repl *repl);
/* Starts delivering hints to a host that has come back up. */
void repli_hints_on_alive(struct repl *repl, struct base_uuid host_id);
/* Returns true if a hint may be stored for this member now: hinted handoff is enabled, the member
 * is within the hint window, and hints_size_max has not been reached. */
bool repli_hints_allowed(const struct repl *repl, size_t member);
/* Returns the size and number of the hints stored for a host in *bytes and *count. */
void repli_hints_get(const struct repl *repl, struct base_uuid host_id, uint64_t *bytes,
                     uint64_t *count);

extern const struct repli_subsystem repli_hints_subsystem;

extern const struct repli_subsystem repli_batchlog_subsystem;

extern const struct repli_subsystem repli_writes_subsystem;

/* Returns a reference that keeps the non-empty *bytes alive. That is one to `shared`, which holds
 * them, or if it is NULL one to a copy, to which *bytes then points. Returns NULL for NOMEM. */
struct base_shared *repli_retain_bytes(struct base_shared *shared, struct base_slice *bytes);
/* Stamps `mutations` with `epoch`, the metadata epoch under which they were accepted. Every writer
 * that stores mutations for later or retries them must call this or
 * model_mutations_put_with_epoch(): if the table is truncated in between, the stamp tells the store
 * that the mutations predate the TRUNCATE and must be discarded. Returns CORRUPT, NOMEM or LIMIT,
 * after which the contents of the buffer are undefined. */
BASE_MUST int repli_stamp_epoch(struct base_buf *mutations, uint64_t epoch);

#endif
