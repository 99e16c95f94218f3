/* Internals of the metadata log (README.md), shared by these files:
 *
 * - metadata.c: lifecycle, client changes and their outcomes, dispatch of peer requests
 * - proposer.c: the Paxos proposer for the next entry
 * - acceptor.c: the Paxos acceptor and its durable state
 * - learner.c: applies chosen entries in order; fetches and serves missing ones
 * - snapshot.c: snapshot transfer to nodes that need entries which were truncated
 * - apply.c: the pure state transition function
 * - freshness.c: the degraded states `isolated` and `metadata_stale`
 * - divergence.c: detection of logs that have different entries for one epoch
 * - quorum_recovery.c: forced reconfiguration after the loss of most voters
 * - schema_agreement.c: delays a change's response until the other members have applied it
 *
 * Applying entry `e` produces epoch `e`. The voters of the ring at epoch e-1 decide the Paxos
 * instance of `e`. The "next entry" is the one after this node's current epoch. */
#ifndef REPLICATION_METADATA_METADATA_PRIVATE_H
#define REPLICATION_METADATA_METADATA_PRIVATE_H

#include <sys/queue.h>

#include "base/log.h"
#include "replication/core/core.h"
#include "replication/core/sync.h"
#include "replication/metadata/metadata.h"
#include "replication/replication.h"
#include "ring/members.h"

/* A frame is limited to 16 MiB, and a promise carries one entry. */
#define REPLI_PROPOSAL_SIZE_MAX ((size_t)8 << 20)
#define REPLI_ACCEPTOR_RECORD_SIZE_MAX (REPLI_PROPOSAL_SIZE_MAX + 256)

/* A Paxos ballot. Rounds are unique within one start of a proposer, generations within a host, and
 * host IDs within the cluster. So no two proposals share a ballot, even if the proposer crashes
 * between them. Round 0 means no ballot. */
struct repli_ballot {
    uint64_t round;
    uint32_t generation;
    struct base_uuid host_id;
};
/* Orders ballots by round, generation and host ID. Returns a value like memcmp(). */
int repli_ballot_compare(const struct repli_ballot *a, const struct repli_ballot *b);
BASE_MUST int repli_ballot_put(struct base_buf *out, const struct repli_ballot *ballot);
BASE_MUST bool repli_ballot_get(struct base_reader *in, struct repli_ballot *ballot);

/* The acceptor (acceptor.c). */

enum repli_acceptor_kind {
    REPLI_ACCEPTOR_PREPARE,
    REPLI_ACCEPTOR_ACCEPT,
    REPLI_ACCEPTOR_FOLLOW, /* records the ID of the cluster that this node will join */
    REPLI_ACCEPTOR_RETIRE, /* this node has left the cluster: permanently refuse all votes */
};
#define REPLI_ROUND_NEVER UINT64_MAX
struct repli_acceptor_response {
    /* OK, BUSY (promised to a higher ballot), STALE (not the next entry), INVALID, TIMEOUT,
     * STOPPED, OVERLOADED, NOMEM or CLOSED. */
    int rc;
    const char *text;
    struct repli_ballot promised; /* for BUSY */
    /* For a granted PREPARE: the accepted ballot and value. Round 0 means that there is none. */
    struct repli_ballot accepted;
    struct base_slice value;
};
/* A heap-allocated request. repli_acceptor_submit() takes ownership, calls `responded` exactly
 * once, possibly before it returns, and then frees the request. */
struct repli_acceptor_request {
    enum repli_acceptor_kind kind;
    uint64_t epoch;
    struct repli_ballot ballot;
    struct base_buf value; /* for ACCEPT; owned by the request */
    /* For FOLLOW: the cluster whose log will be fetched. It is persisted before the first entry. */
    struct base_uuid cluster_id;
    struct repl_inbound *in; /* the peer's message, or NULL for a local request */
    uint64_t tag;            /* for a local request: the proposer's `tag` */
    void (*responded)(struct repl *repl, struct repli_acceptor_request *request,
                      const struct repli_acceptor_response *response);
    STAILQ_ENTRY(repli_acceptor_request) link;
};
/* The state that the acceptor stores on disk. */
struct repli_acceptor_record {
    struct base_uuid cluster_id; /* set by FOLLOW and kept in later records, or zero */
    uint64_t epoch;              /* the entry that the ballots refer to, or 0 */
    struct repli_ballot promised, accepted;
    struct base_buf value; /* the accepted value */
};
struct repli_acceptor {
    /* The durable record. It refers to the next entry, or its epoch is 0. */
    struct repli_acceptor_record now;
    struct repli_acceptor_record written; /* the record that the pending PUT writes */
    struct base_buf bytes;                /* the encoding of `written` */
    struct repl_meta_op put;              /* the durable write of the record */
    /* `put` is pending; the queue is being processed (a guard against recursion) */
    bool is_writing, is_processing;
    /* The queue of requests. A pending `put` belongs to the first. */
    STAILQ_HEAD(, repli_acceptor_request) queue;
    size_t waiting; /* number of queued requests */
};
/* Restores the acceptor from its stored `record`, which may be empty. Returns CORRUPT if the record
 * is malformed or refers to an entry beyond the next one. */
BASE_MUST int repli_acceptor_open(struct repl *repl, struct base_slice record,
                                  struct base_err *err);
void repli_acceptor_close(struct repl *repl);
/* Handles META_PREPARE and META_ACCEPT. */
void repli_acceptor_handle(struct repl *repl, struct repl_inbound *in);
/* Allocates a request. Returns NULL if out of memory. */
struct repli_acceptor_request *repli_acceptor_request_new(enum repli_acceptor_kind kind);
/* Queues `request` and takes ownership of it. */
void repli_acceptor_submit(struct repl *repl, struct repli_acceptor_request *request);
/* Processes queued requests. Call when the epoch has advanced or the learner's write has ended. */
void repli_acceptor_process_queue(struct repl *repl);
/* Returns true if no value has been accepted for the next entry and no request is pending. */
bool repli_acceptor_is_fresh(const struct repl *repl);
/* Returns true if the acceptor has durably recorded REPLI_ACCEPTOR_RETIRE. */
bool repli_acceptor_is_retired(const struct repl *repl);
/* Returns the cluster ID that FOLLOW recorded, or zero. */
struct base_uuid repli_acceptor_get_followed_cluster(const struct repl *repl);

/* Applying entries (apply.c). */

/* The result of applying one entry: the decoded change and the new snapshots. */
struct repli_applied {
    struct base_arena arena; /* holds the memory of `change` */
    struct model_change change;
    struct model_schema *schema;
    struct ring_state *ring;
};
/* Computes the schema and ring that result from applying `entry` to the given snapshots. The
 * function is pure, so every node gets the same result. Returns STALE if the entry was built for
 * another epoch, CORRUPT, VERSION, NOMEM, or an error of model_schema_apply() or
 * ring_state_apply(). On failure `out` needs no cleanup. */
BASE_MUST int repli_entry_apply(const struct model_schema *schema, const struct ring_state *ring,
                                struct base_slice entry, struct repli_applied *out,
                                struct base_err *err);
/* Releases the arena and the references to the snapshots. */
void repli_applied_fini(struct repli_applied *applied);

/* Metadata snapshots (snapshot.c): the serialized schema and ring of one epoch, sent in pieces. */

#define REPLI_PIECE_BYTES ((size_t)1 << 20)
/* The metadata snapshot that this node serves. It is built on demand and freed after a period of
 * disuse. */
struct repli_snapshot {
    uint64_t epoch, digest;
    struct base_buf bytes; /* empty if there is no metadata snapshot */
    struct repli_timer expiry;
};
void repli_snapshot_open(struct repli_snapshot *snapshot);
void repli_snapshot_close(struct repl *repl, struct repli_snapshot *snapshot);
/* Appends one piece of the metadata snapshot to the response `body`. The piece starts at `offset`
 * if `epoch` is that of the snapshot being served, and otherwise at 0. `after` is the requester's
 * epoch. Returns LIMIT if the snapshot is too large, or NOMEM. */
BASE_MUST int repli_snapshot_put(struct repl *repl, struct repli_snapshot *snapshot, uint64_t after,
                                 uint64_t epoch, uint64_t offset, uint64_t bytes_max,
                                 struct base_buf *body);

/* A metadata snapshot that is being received. */
struct repli_incoming_snapshot {
    uint64_t epoch, digest, total;
    struct base_buf bytes; /* grows only by the bytes actually received */
};
/* The result of receiving a piece: it is invalid, more are needed, or the metadata snapshot is
 * complete. */
enum repli_piece_result { REPLI_PIECE_BAD, REPLI_PIECE_MORE, REPLI_PIECE_COMPLETE };
void repli_incoming_init(struct repli_incoming_snapshot *incoming);
void repli_incoming_reset(struct repli_incoming_snapshot *incoming); /* frees the received bytes */
/* Consumes one piece. `in` is the response body after its first byte. Returns REPLI_PIECE_BAD, and
 * discards everything received, if the piece is malformed or the final digest does not match. */
enum repli_piece_result repli_incoming_add_piece(struct repli_incoming_snapshot *incoming,
                                                 struct base_reader *in);
/* Decodes a complete metadata snapshot into new references that the caller must release. Returns
 * INVALID if `cluster_id` is nonzero and names another cluster, or CORRUPT, VERSION or NOMEM. */
BASE_MUST int repli_incoming_decode(const struct repli_incoming_snapshot *incoming,
                                    struct base_uuid cluster_id, struct model_schema **schema,
                                    struct ring_state **ring, struct base_err *err);

/* The learner (learner.c). */

/* A chosen entry that has not been applied yet. */
struct repli_chosen_entry {
    uint64_t epoch;
    uint32_t parent; /* as in repli_metadata_learn */
    struct base_buf entry;
    struct repli_chosen_entry *next;
};
struct repli_learner {
    struct repli_chosen_entry *queue; /* in ascending epoch order, all beyond the current epoch */
    size_t queue_count, queue_bytes;
    /* The entry that is being made durable. An empty one stands for a metadata snapshot
     * installation. */
    struct repli_chosen_entry *current;
    struct repli_applied applied; /* the result of applying `current` */
    struct repl_meta_op append;   /* the durable write of `current` */
    bool is_appending;            /* `append` is pending at the port */
    bool is_applying;             /* guards apply_pending() against recursion */
    struct repli_timer retry;     /* after a failed `append`, or when memory ran out */
    unsigned failures;            /* failed attempts of `append` for the current entry */
    const char *failure_reason;   /* static phrase for the last failure */
    char failure[512];            /* message of the last failure */
    uint64_t failed_to_apply;     /* the last entry that failed to apply */
    unsigned apply_failures;      /* consecutive failures of that entry */
    /* Fetching missing entries. */
    uint64_t target;         /* an epoch that another node is known to have reached */
    struct repli_call call;  /* the pending META_FETCH */
    uint32_t call_parent;    /* hash of the entry that precedes those requested by `call` */
    struct repli_timer wait; /* backoff before the next fetch */
    unsigned attempts;       /* consecutive fetches without progress */
    /* The peer that was queried last or that reported `target`. Its address is in
     * `source_address`. */
    struct repli_peer source;
    uint8_t source_address[RING_ADDRESS_LEN_MAX + 1];
    bool prefer_source;    /* query `source` next */
    uint64_t recovered_ns; /* start of the last recovery round */
    /* The source has truncated the missing entries, so a metadata snapshot is being fetched. */
    bool needs_snapshot;
    struct repli_incoming_snapshot
        incoming;                /* the pieces of that metadata snapshot received so far */
    struct model_schema *schema; /* the metadata snapshot that awaits installation, or NULL */
    struct ring_state *ring;
    /* Serving META_FETCH. */
    struct repli_snapshot snapshot;
    size_t serving_count; /* the peers' requests whose entries are being read */
};
void repli_learner_open(struct repl *repl);
void repli_learner_close(struct repl *repl);
/* Returns why the next entry could not be made durable while it is being retried, or else NULL. */
const char *repli_learner_get_failure(const struct repl *repl);
/* Fetches entries up to `epoch` from `source`, which need not be a known member. */
void repli_learner_fetch_from(struct repl *repl, struct repli_peer source, uint64_t epoch);
/* The first byte of a META_FETCH response. REPLI_FETCH_TRUNCATED means that the entry following
 * `after` has been truncated. In a request's flags, bit 0 (REPLI_FETCH_PIECE) requests a piece of a
 * metadata snapshot. */
enum { REPLI_FETCH_ENTRIES = 0, REPLI_FETCH_PIECE = 1, REPLI_FETCH_TRUNCATED = 2 };
/* Handles META_FETCH. */
void repli_fetch_handle(struct repl *repl, struct repl_inbound *in);
/* Appends the body of a META_FETCH request for the next piece of `incoming`, or for the entries
 * following `after` if `incoming` is NULL. */
BASE_MUST int repli_fetch_request_put(struct base_buf *out, struct base_uuid cluster_id,
                                      uint64_t after,
                                      const struct repli_incoming_snapshot *incoming);

/* The proposer (proposer.c). */

struct repli_proposal { /* one client change; stored in its repl_change's `state` */
    struct repl_change *change;
    struct base_buf
        entry;      /* empty for a recovery round; see repli_metadata_start_recovery_round() */
    uint64_t epoch; /* the entry that it competes for */
    struct repli_timer timer; /* fires at the deadline */
    uint64_t deadline_ns, began_ns;
    bool needs_sync;  /* it can remove data, and the members have not been asked to sync yet */
    bool accept_sent; /* once set, the change may take effect without this node */
    struct repli_proposal *next;
};
/* The phase of the proposer's current round. WAIT is the backoff after a failed one. */
enum repli_metadata_round {
    REPLI_ROUND_NONE,
    REPLI_ROUND_PREPARE,
    REPLI_ROUND_ACCEPT,
    REPLI_ROUND_WAIT,
    REPLI_ROUND_CHOSEN
};
/* A voter's response in the current phase. SILENT means that the request failed without a vote. */
enum repli_voter_state { REPLI_VOTER_PENDING, REPLI_VOTER_YES, REPLI_VOTER_NO, REPLI_VOTER_SILENT };
struct repli_voter {
    struct repli_call call;
    struct base_uuid host_id;
    enum repli_voter_state state;
};
struct repli_proposer {
    struct repli_proposal *first; /* the active proposal; the others wait, for the same entry */
    size_t count;
    enum repli_metadata_round round;
    uint64_t tag; /* changes with each phase, so that late responses are ignored */
    struct repli_voter voters[RING_VOTERS_MAX];
    size_t voter_count;
    bool needs_all; /* quorum recovery: every listed voter must agree */
    struct repli_ballot ballot,
        highest_accepted;    /* `highest_accepted`: highest accepted ballot in the promises */
    struct base_buf value;   /* this node's entry, or the value accepted at `highest_accepted` */
    uint64_t greatest_round; /* highest round seen so far */
    /* This node is the sole voter, so it decides the entry by a local durable write, without Paxos.
     * The entry is announced to the other members after that write. */
    bool is_decided_locally;
    /* Rounds for this entry, and consecutive rounds in which no majority responded. */
    unsigned attempts, minority_rounds;
    size_t responded;              /* voters that responded in the last completed round */
    char silent_addresses[512];    /* addresses of the other voters, for error messages */
    struct repli_timer timer;      /* backoff before the next round */
    struct repli_sync sync;        /* of the live members; no round begins while `is_syncing` */
    struct repli_timer sync_timer; /* ends the wait for that barrier */
    bool is_syncing;
};
void repli_proposer_open(struct repl *repl);
void repli_proposer_close(struct repl *repl);
/* Starts a round for the first proposal if the proposer is idle. */
void repli_proposer_start_if_idle(struct repl *repl);
/* Cancels the current round. Call when the entry has been applied or the first proposal is
 * removed. */
void repli_proposer_reset(struct repl *repl);
/* Fills in the outcome of an abandoned proposal, with vote counts and a message. The result is
 * UNKNOWN if its value was sent in an ACCEPT, and otherwise UNAVAILABLE. */
void repli_proposer_describe_failure(struct repl *repl, const struct repli_proposal *proposal,
                                     struct repl_outcome *outcome);
/* Sends a chosen entry to all other members as a one-way META_LEARN. An entry that raises the
 * cluster version must be fetched instead (replication/core/features.c, invariant 4). */
void repli_proposer_announce(struct repl *repl, uint64_t epoch, struct base_slice entry);

/* Metadata freshness (freshness.c): whether this node's schema and ring can be trusted to be as new
 * as the cluster's. */

struct repli_freshness {
    bool has_contact;         /* a member has been up since this node started */
    bool was_current;         /* after that, this node has had the cluster's epoch once */
    uint64_t wanted_epoch;    /* an epoch that a live member has reached */
    uint64_t wanted_since_ns; /* monotonic: when that became known */
    /* This member's lease on its schema, which is the period after an epoch check in which it
     * relies on the schema without checking again (docs/design/membership.md#schema-leases). The
     * probes are ECHO requests for other members' epochs. Times are monotonic. */
    struct repli_call probes[3];
    struct repli_timer renewal_timer; /* armed while it is the only member of its data centre */
    uint64_t probed_ns;               /* when the latest probes were sent */
    uint64_t verified_ns; /* start of the lease: `probed_ns` of the latest probes that have ended */
    uint64_t probed_epoch, probed_epoch_ns; /* highest epoch reported; when this node fell behind */
};
void repli_freshness_cancel_probes(struct repl *repl);
void repli_freshness_start(struct repl *repl);
/* Call when this node's epoch has advanced or a greater one has been received. */
void repli_freshness_update(struct repl *repl);
void repli_freshness_on_alive(struct repl *repl, struct base_uuid host_id);
/* Adds the degraded states `isolated` and `metadata_stale` to `report` if they apply. */
void repli_freshness_report(const struct repl *repl, struct base_degraded *report);

/* The subsystem as a whole (metadata.c). */

#define REPLI_PROPOSED_MAX 256
struct repli_proposal_message_id { /* identifies a received META_PROPOSE, to detect duplicates */
    struct base_uuid sender;
    uint32_t generation;
    uint64_t id; /* 0 if the slot is unused */
};
/* Schema agreement (schema_agreement.c). repli_agreement_begin() delays the `done` callback of a
 * change whose outcome is already set, until the other live members have applied this node's epoch
 * or a second has passed. A TRUNCATE waits longer, and its outcome becomes TIMEOUT unless all
 * replicas confirm it. The function returns false if no wait was started; the caller must then call
 * `done`. */
struct repli_agreement;
struct repli_agreements {
    LIST_HEAD(, repli_agreement) waiting;
    uint64_t confirmed_epoch; /* the latest that all members that were alive have confirmed */
};
/* Returns the agreements of a coordinator-only node. A member has them in `repl->metadata`. */
struct repli_agreements *repli_coordinator_only_get_agreements(struct repl *repl);
bool repli_agreement_begin(struct repl *repl, struct repl_change *change);
/* Returns true, and sets the outcome to UNAVAILABLE, if the change is a client's TRUNCATE that must
 * not be proposed because a replica of the table is down. */
bool repli_agreement_reject_truncate(struct repl *repl, struct repl_change *change);
/* Ends all waits for schema agreement immediately and calls their `done` callbacks. */
void repli_agreements_close(struct repl *repl);

/* The state of a running quorum recovery (quorum_recovery.c). */
struct repli_quorum_recovery;
/* Stores in `acceptors` the members that must all agree if proposing `change` starts or resumes a
 * quorum recovery, and returns their number. Returns 0 for an ordinary proposal. */
size_t repli_quorum_recovery_list_acceptors(const struct repl *repl,
                                            const struct repl_change *change,
                                            struct base_uuid acceptors[RING_VOTERS_MAX]);
/* Returns whether this node is in doubt: it has accepted a quorum recovery (RING_CHANGE_RECOVER)
 * for the next entry, and that may have been chosen. It must then neither accept nor apply anything
 * of the old group, that is, of the membership before the recovery (quorum_recovery.c, invariant
 * 4). */
bool repli_quorum_recovery_in_doubt(const struct repl *repl);
/* Call when phase 1 among the members of repli_quorum_recovery_list_acceptors() has selected
 * `value`. Returns whether phase 2 may run among the same members. That is so if `value` is a
 * RECOVER, or if `change` is the recovery that the operator requested on this node. Otherwise the
 * next round uses the ordinary voters. */
bool repli_quorum_recovery_may_complete(struct repl *repl, const struct repl_change *change,
                                        struct base_slice value);
void repli_quorum_recovery_close(struct repl *repl);

/* The state of the metadata log on a member. Coordinator-only nodes have none. */
struct repli_metadata {
    struct repli_acceptor acceptor;
    struct repli_learner learner;
    struct repli_proposer proposer;
    struct repli_freshness freshness;
    struct repl_change recovery; /* placeholder change for recovery rounds; has no client */
    struct repli_timer epoch_check_timer; /* periodically compares the epoch with those in gossip */
    size_t serving_count; /* changes that are being proposed for coordinator-only nodes */
    struct repli_proposal_message_id
        proposed[REPLI_PROPOSED_MAX]; /* ring buffer of the latest requests */
    size_t proposed_next;
    struct repli_agreements agreements;
    struct repli_quorum_recovery *quorum_recovery; /* in progress, or NULL */
    /* An epoch whose entry is known not to be a RECOVER, or 0. This node is no longer in doubt
     * about that entry (repli_quorum_recovery_in_doubt()). */
    uint64_t ordinary_entry_epoch;
    bool stopped; /* an entry cannot be applied, or the node has left */
    char stopped_text[256];
};
/* Encodes `change` as a log entry with a unique proposal ID, and appends it to `entry`. Returns
 * STALE, LIMIT, NOMEM, or the error from a trial application to the current snapshots. */
BASE_MUST int repli_change_encode(struct repl *repl, const struct model_change *change,
                                  struct base_buf *entry, struct base_err *err);
/* Proposes `change` from this node, which may be a member or about to join. Unlike
 * repl_change_start(), it does not check the stage or whether the node is draining. */
void repli_change_submit(struct repl *repl, struct repl_change *change);
/* Starts a recovery round: a Paxos round without a value of its own, which completes any value that
 * the voters have accepted for the next entry. It is used when that entry is known to be chosen but
 * cannot be fetched. It does not start a quorum recovery, but does finish one that this node is in
 * doubt about. Does nothing while a proposal is in progress, because that has the same effect. */
void repli_metadata_start_recovery_round(struct repl *repl);
/* Resumes, from a later event, the RECOVER that this node is in doubt about. */
void repli_metadata_resume_quorum_recovery(struct repl *repl);
/* Cancels the proposal of `change`, if there is one, without calling `done`. */
void repli_change_cancel(struct repl *repl, struct repl_change *change);
/* Ends a proposal that has timed out or cannot reach a majority, with the outcome from
 * repli_proposer_describe_failure(). */
void repli_proposal_abandon(struct repl *repl, struct repli_proposal *proposal);
/* Publishes the snapshots that result from a durable entry, and takes over their references.
 * Completes the proposals that competed for the entry: OK for the chosen one, STALE for the
 * rest. */
void repli_metadata_publish_entry(struct repl *repl, struct base_slice entry,
                                  struct model_schema *schema, struct ring_state *ring);
/* Publishes a durable metadata snapshot, and takes over the references. Waiting proposals end as
 * STALE, or as UNKNOWN if they may have been chosen. */
void repli_metadata_publish_snapshot(struct repl *repl, struct model_schema *schema,
                                     struct ring_state *ring);
/* Ends all proposals with `text`: as UNKNOWN if they may still be chosen, and otherwise with `rc`.
 * Also resumes the acceptor requests that were waiting for the learner. */
void repli_metadata_fail_proposals(struct repl *repl, int rc, const char *text);
/* Stops this node's participation in the log, logs `text` and fails all proposals. No further entry
 * is applied. */
void repli_metadata_stop(struct repl *repl, enum base_log_level level, const char *text);
/* Returns true if this node is in a cluster and that cluster's ID is `cluster_id`. */
bool repli_cluster_is_ours(const struct repl *repl, struct base_uuid cluster_id);

#endif
