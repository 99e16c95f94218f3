/* Gossip, failure detection, clock skew measurement and the snitch. */
#ifndef REPLICATION_GOSSIP_GOSSIP_H
#define REPLICATION_GOSSIP_GOSSIP_H

#include "replication/core/ports.h"
#include "replication/core/subsystem.h"

struct repl;
struct repli_clock_sample;
struct repli_liveness;

/* Updates the gossiped epoch and the peer list after a new snapshot has been published. */
void repli_gossip_on_epoch(struct repl *repl);
/* Returns whether the host is this node, is marked UP, or is still presumed alive because it has
 * not had time to respond. */
bool repli_gossip_is_alive(const struct repl *repl, struct base_uuid host_id);
/* Returns the fields that come from gossip. The others are zero, as are all for an unknown host. */
struct repl_peer_info repli_gossip_get(const struct repl *repl, struct base_uuid host_id);
/* What a member reports about the convergence of the data centres. */
struct repli_gossip_progress {
    /* The starts of its last successful repairs that covered all of its ranges, and at least its
     * primary ranges, in seconds since 1970. They are 0 if there was none since it started. */
    uint32_t repaired_s, primary_repaired_s;
    struct repl_lag lags[REPL_LAGS_MAX];
};
/* Returns a member's report, which is valid during the event. It is all zeros if there is none. */
const struct repli_gossip_progress *repli_gossip_get_progress(const struct repl *repl,
                                                              struct base_uuid host_id);
/* Publishes this member's report, unless the cluster has only one data centre or a member does not
 * support REPL_FEATURE_FORWARDING. */
void repli_gossip_set_progress(struct repl *repl, const struct repli_gossip_progress *progress);
/* Starts an exchange with a member at once, because it has been found at another address. */
void repli_gossip_probe(struct repl *repl, struct base_uuid host_id);
/* Records that a message from this host carried `epoch`. */
void repli_gossip_on_peer_epoch(struct repl *repl, struct base_uuid host_id, uint64_t epoch);
/* Starts decoding a LIVENESS reply, and sets *count to the number of entries to read with
 * repli_liveness_next(). Both functions return false if the body is malformed. */

BASE_MUST bool repli_liveness_begin(struct base_slice body, struct base_reader *in, size_t *count);
BASE_MUST bool repli_liveness_next(struct base_reader *in, struct repli_liveness *out);

/* Clock skew (clock_skew.c). */

/* Updates `clock` from the timestamps in a reply to a request that was sent at `requested_ns`. */
void repli_clock_record_sample(const struct repl *repl, struct repli_clock_sample *clock,
                               uint64_t requested_ns, const struct base_message *reply);
/* Adopts the cluster time (the median of the members' clocks) on a coordinator-only node. `reply`
 * comes from its contact, the member that it is connected to. */
void repli_clocks_adopt_cluster_time(struct repl *repl, uint64_t requested_ns,
                                     const struct base_message *reply);
/* Recomputes the cluster time and logs skewed clocks. Called once per gossip round. */
void repli_clocks_evaluate_skew(struct repl *repl);
/* Updates the reference of trusted time (the cluster time that the local clock is checked against,
 * see base/timestamp/trusted_time.h) after the list of members has changed. */
void repli_clocks_on_members(struct repl *repl);
/* Recomputes that reference after a member has responded, if no peer has confirmed it yet or a
 * clock contradicts it. */
void repli_clocks_on_response(struct repl *repl);
/* Returns UNAVAILABLE if the local clock is too far from the cluster time to coordinate writes. */
BASE_MUST int repli_clocks_check_writable(const struct repl *repl, struct base_err *err);

/* Updates the snitch's member list after a new snapshot has been published. */
void repli_snitch_on_epoch(struct repl *repl);
/* Records the latency of a read. For a timeout, pass the whole wait. */
void repli_snitch_observe(struct repl *repl, struct base_uuid host_id, uint64_t latency_ns);
/* Records a lower bound on the latency of a read that was abandoned because another replica
 * responded. */
void repli_snitch_observe_at_least(struct repl *repl, struct base_uuid host_id,
                                   uint64_t elapsed_ns);
/* Returns the host's average read latency, or 0 if it is unknown. */
double repli_snitch_latency_ms(const struct repl *repl, struct base_uuid host_id);
/* Returns the latency below which `fraction` of the recent reads from all peers completed, or 0 if
 * there are too few samples. This is the threshold for speculative retry. */
uint64_t repli_snitch_percentile_ns(const struct repl *repl, double fraction);
/* Sorts member indexes by proximity: this node, the same rack, the same data centre, then the rest.
 * The order within a class is preserved. If that would put a replica ahead of one that is faster by
 * more than `dynamic_snitch_badness`, sorts by latency instead. */
void repli_snitch_sort(struct repl *repl, uint16_t *members, size_t count);

extern const struct repli_subsystem repli_snitch_subsystem;

/* Returns false after a start, until this node has caught up with its peers' metadata epoch or has
 * stopped waiting for them. The node may have missed a TRUNCATE while it was down. On learning of
 * it, the node discards everything that it accepted under an earlier epoch, so it must acknowledge
 * no write until then (docs/design/storage.md#truncate). No event announces the change:
 * call it again every REPLI_CATCH_UP_POLL_NS. Always returns true on a coordinator-only node. */
bool repli_gossip_allows_writes(struct repl *repl);
#define REPLI_CATCH_UP_POLL_NS UINT64_C(5000000)

extern const struct repli_subsystem repli_gossip_subsystem;

#endif
