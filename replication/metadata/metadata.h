/* Cluster metadata: the Paxos-replicated log of topology and schema changes, bootstrap, and
 * coordinator-only nodes. Comparable to Cassandra's Transactional Cluster Metadata (CEP-21).
 *
 * The subsystems are declared at the end of this file. The metadata subsystem runs the log and
 * handles the META_* verbs except META_SEED. The locator finds members that have restarted at other
 * addresses. Of a subsystem's hooks, `open` only allocates, and `start` runs after all subsystems
 * are open. `on_epoch` announces new snapshots. `close` cancels RPCs and timers and ends client
 * requests. */
#ifndef REPLICATION_METADATA_METADATA_H
#define REPLICATION_METADATA_METADATA_H

#include "model/schema/change.h"
#include "replication/core/ports.h"
#include "replication/core/subsystem.h"

struct repl;
struct repli_timer;
struct ring_change;

/* Learning chosen entries (learner.c). */
/* Records that `peer_id` has applied `epoch`, which this node has not, and fetches the missing
 * entries from that node or another member. Repeated calls are cheap. */
void repli_metadata_catch_up(struct repl *repl, struct base_uuid peer_id, uint64_t epoch);
/* Queues a copy of a chosen entry to be applied in order, and fetches any missing predecessors.
 * `parent` is the hash of the preceding entry in the source's log, or 0 to skip that check. */
void repli_metadata_learn(struct repl *repl, uint64_t epoch, uint32_t parent,
                          struct base_slice entry);

/* A topology change that this node proposes on its own initiative (topology.c). It holds one
 * proposal at a time. The caller owns the storage and must zero it before its first use. */
struct repli_topology_proposal {
    /* Completion callback, set once. It is called from a later event, or from within
     * repli_topology_propose() if the change is rejected at once. */
    void (*done)(struct repl *repl, struct repli_topology_proposal *topology,
                 const struct repl_outcome *outcome);
    struct repl *repl;
    /* the request that is submitted to the log; it points to `log_change` */
    struct repl_change change;
    struct model_change log_change; /* the contents of the log entry, which wrap `bytes` */
    struct base_buf bytes;          /* the encoded ring change */
    bool pending; /* a proposal is in progress, and `done` has not been called yet */
};
/* Proposes `change_to_propose` against the current epoch. The outcome is STALE if another change
 * comes first. */
void repli_topology_propose(struct repl *repl, struct repli_topology_proposal *topology,
                            const struct ring_change *change_to_propose);
/* Cancels a pending proposal without calling `done`, and frees the buffer. */
void repli_topology_close(struct repl *repl, struct repli_topology_proposal *topology);

/* Forwards a coordinator-only node's change to a member, which proposes it (coordinator_only.c). */
void repli_coordinator_only_change_start(struct repl *repl, struct repl_change *change);
/* Puts this node permanently into stage REFUSED and logs the reason, for example that its host ID
 * is in use elsewhere. */
void repli_join_refuse(struct repl *repl, const char *fmt, ...) BASE_PRINTF(2, 3);
/* Call when a quorum recovery (`ringlet cluster recover`) has declared this member lost and
 * continued without it. The node enters stage REFUSED, and remains there after a restart. */
void repli_join_handle_exclusion(struct repl *repl);

/* Reachability (reachability.c). */

/* Returns true if the live members have recently connected to this node at its own address.
 * Otherwise starts a check, unless one is in progress, and returns false. `wake`, a timer that
 * lives until repl_close, is then fired when the check has ended. */
bool repli_reachability_confirm(struct repl *repl, struct repli_timer *wake);

/* Diverged logs (divergence.c). Two logs have diverged if they have different entries for one
 * epoch. */

/* Returns true if a request or reply shows that its sender's log has diverged from this node's.
 * Records the conflict, which may end this node's service (stage REFUSED). */
bool repli_divergence_check(struct repl *repl, const struct base_message *message);
/* Rejects a request from a node whose log has diverged, without executing it. */
void repli_divergence_reject(struct repl *repl, struct repl_inbound *in);
/* Returns true if `reply` was sent by repli_divergence_reject(). */
bool repli_divergence_is_rejection(const struct base_message *reply);
/* Returns true if a conflict with this member has been recorded recently. */
bool repli_divergence_involves(const struct repl *repl, struct base_uuid host_id);
/* Returns why this node must not serve because its log has diverged, or NULL. The text is
 * borrowed. */
const char *repli_divergence_get_refusal_reason(const struct repl *repl);

/* Coordinator-only nodes (coordinator_only.c) own no tokens and take no part in gossip. They get
 * the metadata, and liveness reports that say which members are up, from a member called the
 * contact. */

/* Returns true while a liveness report that was requested at or after `since_ns` is awaited, and
 * requests one if necessary. Returns false once it has arrived, with the log entries up to its
 * epoch, or every contact has failed. Always returns false on a member. */
bool repli_coordinator_only_await_liveness(struct repl *repl, uint64_t since_ns);
/* Implements repl_check_schema() on a member (freshness.c): makes sure that this node has every
 * schema change that completed before `since_ns`. Returns true while the caller must wait and call
 * again. The arguments are those of struct repl_schema_check. */
bool repli_freshness_await_schema(struct repl *repl, uint64_t since_ns, bool force,
                                  uint64_t *recheck_ns);
/* Does the same on a coordinator-only node. */
bool repli_coordinator_only_await_schema(struct repl *repl, uint64_t since_ns, bool force,
                                         uint64_t *recheck_ns);
/* Records that a contact belongs to another cluster, whose epoch this node must not wait for. */
void repli_coordinator_only_record_other_cluster(struct repl *repl);
/* Returns true if this is a coordinator-only node that had no schema lease at `since_ns`, and
 * another cluster has responded in place of its own. */
bool repli_coordinator_only_is_cluster_replaced(const struct repl *repl, uint64_t since_ns);
/* Sets *is_outdated if the last liveness report is too old to rely on. Returns UNAVAILABLE if it is
 * outdated and every contact has failed to respond. */
BASE_MUST int repli_coordinator_only_check_contacts(struct repl *repl, bool *is_outdated,
                                                    struct base_err *err);
/* Returns MEMBER once the ring, the schema and a liveness report have arrived and, if clocks are
 * checked, the cluster's time is known. Returns STARTING before that, or REFUSED while the
 * configured data centre has no member. */
enum repl_stage repli_coordinator_only_stage(const struct repl *repl);
/* Returns a description of that stage for the operator. The text is borrowed. */
const char *repli_coordinator_only_stage_text(const struct repl *repl);

extern const struct repli_subsystem repli_coordinator_only_subsystem;
extern const struct repli_subsystem repli_client_reports_subsystem;
/* Starts the reports of a coordinator-only node that has become ready. They go to the member
 * `contact_id` until that fails. */
void repli_client_reports_begin(struct repl *repl, struct base_uuid contact_id);

extern const struct repli_subsystem repli_metadata_subsystem;

extern const struct repli_subsystem repli_join_subsystem;
extern const struct repli_subsystem repli_locator_subsystem;
extern const struct repli_subsystem repli_reachability_subsystem;
extern const struct repli_subsystem repli_divergence_subsystem;

#endif
