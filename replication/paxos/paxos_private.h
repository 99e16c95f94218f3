/* Internal declarations of the Paxos subsystem. README.md lists the files and defines the terms.
 *
 * Threads: the node's event loop owns all data that is declared here, so there are no locks, and
 * every function must be called inside an event. The only exceptions are the `consume` callbacks of
 * store reads, which may run on a worker thread and use only the memory of their own operation.
 *
 * A ballot is a single number: microseconds since 1970, or one more than the highest ballot seen.
 * Higher ballots are later, and 0 means none. An acceptor promises each number only once, so at
 * most one of the proposers that use the same number gets a majority.
 *
 * Two periods must not be confused. A promise gives its proposer "precedence", during which other
 * proposers wait. It only reduces contention. A standing ballot has a "lease", on which the safety
 * of its leader's reads depends. */
#ifndef REPLICATION_PAXOS_PAXOS_PRIVATE_H
#define REPLICATION_PAXOS_PAXOS_PRIVATE_H

#include <sys/queue.h>

#include "base/log.h"
#include "model/page/page.h"
#include "model/row/read.h"
#include "model/schema/schema.h"
#include "model/type/key.h"
#include "replication/core/core.h"
#include "replication/core/sync.h"

struct model_overwrite;
struct model_transaction_partition;
struct repli_standing;
struct repli_vote;

#define REPLI_PAXOS_PROMISE_SLOTS 65536u
#define REPLI_PAXOS_QUEUES 1024u
/* A ballot modulo this number identifies the node that uses it. */
#define REPLI_BALLOT_NODE_SLOTS 16u
/* The first is the usual length of the precedence, that is, how long other proposers wait for the
 * holder of a promise. The other two are the initial and the maximum base delay after which an
 * acceptor starts a recovery round for a value that it has accepted. */
#define REPLI_PRECEDENCE_NS (UINT64_C(100) * 1000000u)
#define REPLI_PAXOS_RECOVER_NS (UINT64_C(400) * 1000000u)
#define REPLI_PAXOS_RECOVER_MAX_NS (UINT64_C(10) * 1000000000u)
/* The shortest precedence of a transaction that may pause. */
#define REPLI_PAXOS_PAUSE_NS UINT64_C(1000000000)
/* A heartbeat renews the precedence for this long. A proposer sends several in that time. */
#define REPLI_PAXOS_HEARTBEAT_NS UINT64_C(1000000000)
#define REPLI_PAXOS_HEARTBEAT_COUNT 4u
#define REPLI_PAXOS_RECOVERIES_MAX 256u /* no recovery round starts beside this many proposals */

/* Logs one step of a partition's consensus at the level TRACE. The line has the first digits of the
 * table's id, the token and the ballot, by which it can be matched with those of other nodes. */
#define REPLI_PAXOS_TRACE(repl, table_id, token, ballot, format, ...)                              \
    base_trace((repl)->ports.log, "table %08x, token %lld, ballot %llu: " format,                  \
               base_get_be32((table_id).bytes), (long long)(token), (unsigned long long)(ballot),  \
               __VA_ARGS__)
#define REPLI_ROUND_TRACE(repl, r, ...)                                                            \
    REPLI_PAXOS_TRACE(repl, (r)->table_id, model_token_get((r)->pkey.data), (r)->ballot,           \
                      __VA_ARGS__)

/* One row of a state machine's table, which is indexed by phase. */
struct repli_phase {
    const char *name;
    unsigned next; /* the phases that may follow, as a union of REPLI_TO() */
};
#define REPLI_TO(phase) (1u << (phase))

/* Returns the actual length of a precedence or a recovery delay whose nominal length is `ns`. */
static inline uint64_t repli_paxos_scale(const struct repl *repl, uint64_t ns)
{
    return repl->config.lease_scale * ns;
}

/* Does the same for a time in which a proposer must take its next step. Load lengthens it to at
 * most half of the timeout, because otherwise each proposer would be preempted before its
 * ACCEPT. */
static inline uint64_t repli_paxos_stretch(const struct repl *repl, uint64_t ns)
{
    return repli_stretch_for_load(repl, repli_paxos_scale(repl, ns),
                                  repl->config.conditional_timeout_ns / 2);
}

/* Returns the time that is added to the precedence, timeouts and recovery delays of a transaction
 * with `count` partitions. */
static inline uint64_t repli_paxos_get_allowance_ns(size_t count)
{
    return (count - 1) * UINT64_C(2000000);
}

/* The priority of a PREPARE, and of the precedence that it obtains. A transaction that has
 * precedence in other partitions waits only for lower priorities (REPLI_PREPARE_HOLDS_OTHERS),
 * which prevents deadlock as the wait-die scheme does. */
enum repli_priority {
    REPLI_PRIORITY_ORDINARY,
    REPLI_PRIORITY_RETRIED, /* a transaction of several partitions that has failed repeatedly */
    REPLI_PRIORITY_LARGE,
    REPLI_PRIORITY_RESOLVER, /* even a deep PREPARE waits while it has precedence */
};

/* What a proposer or a transaction knows about the effect of its client's write. */
enum repli_effect {
    REPLI_EFFECT_NONE,     /* no acceptor holds the write, so it may safely start again */
    REPLI_EFFECT_POSSIBLE, /* some acceptor may have accepted it, so it may take effect later */
    REPLI_EFFECT_FINAL,    /* it has either taken effect or never will */
};
/* Returns the clause that explains `effect` in an error message (round.c). */
const char *repli_effect_describe(enum repli_effect effect);

#define REPLI_PAXOS_READ_BYTES_MAX (UINT64_C(64) << 20) /* unless a read names its rows */
#define REPLI_PAXOS_READ_TOO_LARGE "the operation reads more than 64 MiB from one partition"

/* A decoded Paxos value (value.c): a mutation and, for a part, the description of its
 * transaction. */
struct repli_value {
    struct base_slice mutation; /* if it changes nothing, it only names the partition */
    struct base_uuid table_id;
    struct base_slice pkey;
    uint64_t epoch;    /* in which it was proposed, or 0 */
    bool has_changes;  /* the mutation is not empty */
    bool is_local;     /* it was proposed at LOCAL_SERIAL */
    uint32_t lease_ms; /* the lease that a standing ballot requests, or 0 for the usual one */
    struct base_slice transaction; /* empty if not a part; the fields below are then zero */
    struct base_uuid id;           /* of the transaction */
    bool aborted;                  /* the transaction is aborted and writes nothing */
    /* The value lists only its primary, which is the partition whose part lists all of them. */
    bool is_linked;
    struct base_reader partitions; /* decode with repli_value_next_partition() */
    size_t partition_count;        /* of the transaction, even if the value is linked */
};
/* The flags in the description of a transaction. */
enum { REPLI_PART_ABORTED = 0x01, REPLI_PART_LOCAL = 0x02, REPLI_PART_LINKED = 0x04 };
/* The value of a lightweight transaction ends with the ballot under which it was first proposed.
 * Only one proposer gets a majority for a ballot, so this tells equal mutations apart. The top bit
 * is set if the value was proposed at LOCAL_SERIAL. Only acceptors in the proposer's data centre
 * hold such a value, and a majority of that data centre completes it. */
#define REPLI_PROPOSAL_ID_LEN 8u
/* A leader may append repli_value.lease_ms to the id. */
#define REPLI_LEASED_ID_LEN (REPLI_PROPOSAL_ID_LEN + 4u)
#define REPLI_PROPOSAL_ID_LOCAL (UINT64_C(1) << 63)
/* Validates and decodes a value. *out borrows from `bytes`. Returns false if it is malformed. */
bool repli_value_get(struct base_slice bytes, struct repli_value *out);
/* Sets *out to a mutation in `arena` that only names the partition. Returns NOMEM on failure. */
BASE_MUST int repli_make_empty_mutation(struct base_arena *arena, struct base_uuid table_id,
                                        struct base_slice pkey, struct base_slice *out);
/* Decodes the next entry of repli_value.partitions. Returns false if it is malformed. */
bool repli_value_next_partition(struct base_reader *in, struct model_transaction_partition *out);
/* Appends the description of a transaction with `count` partitions. With REPLI_PART_LINKED,
 * `partitions` points to the primary alone. `out` must already end with the part's mutation. */
BASE_MUST int repli_value_put_transaction(struct base_buf *out, struct base_uuid id, unsigned flags,
                                          const struct model_transaction_partition *partitions,
                                          size_t count);

/* The state of an instance's accepted value. Accepting a value leads from any state to UNDECIDED,
 * or to WRITTEN if there is nothing to write. The local write leads from UNDECIDED to WRITTEN.
 * Deleting the value leads from UNDECIDED to NONE, and from WRITTEN to PRUNED. */
enum repli_value_state {
    REPLI_VALUE_NONE,      /* there is no value */
    REPLI_VALUE_UNDECIDED, /* it is not written here, and may have been chosen, so reads wait */
    REPLI_VALUE_WRITTEN,   /* it is in the local table, or changes nothing */
    REPLI_VALUE_PRUNED,    /* there is no value, and the last one was written */
};

/* The part of an instance that decides only when things happen. scheduler.c maintains nearly all of
 * it, and Paxos is safe whatever it holds. All times are monotonic. */
struct repli_progress {
    /* The precedence of the promised ballot: its end, the length that its PREPARE requested (or 0),
     * and its priority. */
    uint64_t precedence_end_ns, precedence_ns;
    enum repli_priority priority;
    /* With several data centres, the longest precedence that was requested, up to
     * REPLI_PAXOS_PAUSE_NS. It shows how far away the proposers are, even if they got their
     * promises elsewhere. */
    uint64_t distant_ns;
    uint64_t beating;  /* the last ballot with a heartbeat or a distant deep PREPARE, or 0 */
    uint64_t admitted; /* the last promised ballot whose value is accepted despite limits */

    struct repli_paxos_request *queue; /* the waiting PREPAREs, in ascending ballot order */
    uint64_t recheck_ns;               /* when they next poll repli_rollback_is_checking(), or 0 */
    /* A ring buffer of recent ballots that their proposers abandoned before the PREPARE arrived,
     * and the number ever added to it. */
    uint64_t abandoned_ballots[16], abandoned_count;
    uint64_t keep_until_ns; /* the instance stays until then, to remember those and `done` */

    /* The time of the next recovery round, and the delay before jitter that led to it. */
    uint64_t recover_at_ns, recovery_delay_ns;
    uint64_t fresh_until_ns; /* until then, resolvers leave a part to its own coordinator */
    uint64_t allowance_ns;   /* extra time for a part's transaction; 0 for one small part */
    bool is_recovering;      /* a recovery round that this acceptor started is running */
    bool is_overdue;   /* the value concerns no other partition, and its recovery was attempted */
    bool is_in_series; /* the value has replaced one whose DONE had not arrived yet */
    /* What an undecided value waits for, and the result of the last attempt to write it here. */
    enum { REPLI_AWAITS_QUORUM, REPLI_AWAITS_STORE, REPLI_UPDATES_VIEWS } stage;
    int write_rc;

    struct base_uuid leader;    /* the member that last used a standing ballot */
    uint64_t followed_until_ns; /* with several data centres, `leader` is remembered until then */
};

/* The acceptor's in-memory state for one partition. Safety depends on all of it but `progress`. The
 * instance is freed when it has no value, lease or precedence and nothing waits for it. Its
 * promised ballot then moves to repli_paxos.promises. */
struct repli_instance {
    uint64_t promised, accepted, done; /* the highest ballot of each kind, or 0 */
    uint64_t synced;                   /* a ballot whose value is known to be written durably */
    bool is_done_unrecorded;           /* storing `done` has failed, and the timer will try again */
    bool is_claimed; /* a lightweight transaction without Paxos is using the partition */

    /* The accepted value. `value` holds `value_bytes`, which begins with `mutation`. */
    enum repli_value_state state; /* see repli_instance_set_state() */
    struct base_shared *value;
    struct base_slice value_bytes, mutation;
    bool is_part;                 /* the value belongs to a transaction, */
    struct base_uuid transaction; /* which has this id; otherwise zeros */
    /* The epoch and the monotonic time at which the value was first accepted. The time is 0 if the
     * value was loaded from disk. */
    uint64_t epoch, first_accepted_ns;

    /* What waits while the value is undecided. */
    LIST_ENTRY(repli_instance) undecided_link; /* in repli_paxos.undecided */
    uint64_t undecided_ns; /* reads that began before this monotonic time need not wait */
    struct repli_paxos_waiter *reads;
    /* An ACCEPT that would replace the value, and then all later ACCEPTs in order. */
    STAILQ_HEAD(, repli_paxos_request) waiting_accepts;
    struct repli_catch_up *catch_up; /* or NULL */

    /* Multi-Paxos (standing.h), which only the head row of a replicated database uses. */
    bool is_head;
    struct {
        uint64_t ballot, epoch; /* the last standing ballot, and the epoch of its lease */
        uint64_t end_ns;        /* a monotonic time */
    } lease;
    uint64_t chained;                /* the ballot of the latest CHAIN that has been synced */
    struct repli_standing *standing; /* this node's own, or NULL */

    struct repli_progress progress;
    struct repli_timer timer; /* see repli_scheduler_arm_timer() */
    unsigned busy;            /* references held by operations in progress */
    struct base_hash_entry by_key;
    struct base_uuid table_id;
    size_t pkey_len;
    uint8_t pkey[];
};

/* The highest ballots that the acceptor has promised in all partitions that hash to a slot. */
struct repli_promise_slot {
    /* This omits the partitions that have an instance. A collision may cause a ballot to be
     * rejected needlessly, and the proposer then retries. */
    uint64_t promised;
    uint64_t resolver; /* the highest promised to the resolver of another node's transaction */
};

struct repli_paxos {
    struct base_hash_table instances; /* by table and partition key */
    LIST_HEAD(, repli_instance) undecided;
    struct repli_promise_slot *promises;
    /* Promises are not stored individually. Instead, `reserved` is a ballot on disk that no promise
     * exceeds. After a restart it becomes `floor`, and ballots up to `floor` are rejected because
     * any of them may have been promised. */
    uint64_t floor, reserved;
    /* A FIFO of the PREPAREs that wait for `reserved` to be raised, and its last link. */
    struct repli_paxos_request *awaiting_reservation, **awaiting_reservation_end;
    /* The longest time that storing an accepted value has recently taken. */
    uint64_t accept_latency_ns;
    uint64_t busy_until_ns; /* REPLI_PAXOS_RECOVER_NS after it last accepted a new value */
    bool reserving;         /* a write that raises `reserved` is in flight */
    bool loaded;            /* the acceptor's state has been read from disk */
    struct repli_paxos_waiter *reads_awaiting_load; /* reads waiting for `loaded` */
    struct repli_timer load_retry_timer;
    struct repli_paxos_recovery *recovery; /* while repl->is_abstaining, memory permitting */
    /* The lightweight transactions and recovery rounds in progress (proposer.c). */
    LIST_HEAD(, repli_proposal) proposals;
    size_t proposal_count;
    /* The last transaction that a recovery round has found to be done, or zeros. No resolver will
     * prune its other parts, so their rounds need not wait for each other. */
    struct base_uuid ended_transaction;
    /* Partitions that hash together share a queue (contention_queue.c). */
    struct repli_contention_queue {
        TAILQ_HEAD(, repli_round) rounds;
        uint64_t advanced_ns;      /* when a round last left the queue */
        uint64_t delayed_until_ns; /* a transaction's DONE may be held back until then */
        unsigned client_count;     /* the proposals of clients, whether or not they are queued */
        bool needs_tickets;        /* see admit_proposal() in proposer.c */
    } queues[REPLI_PAXOS_QUEUES];
    LIST_HEAD(, repli_txn) transactions; /* in progress (transaction.c) */
    size_t commit_count;             /* the writes of chosen values that DONE has yet to follow */
    LIST_HEAD(, repli_probe) probes; /* at most one for each member (probe.c) */
    uint64_t series_until_ns; /* a transaction that begins before then follows a commit closely */
    uint64_t last_ballot;     /* the highest ballot that this node has picked as a proposer */
    uint64_t round_trip_ns;   /* the longest recent one to another data centre, or 0 (distance.c) */
    /* Unsent DONE notifications, one batch per member, and the timer that sends them (prune.c). */
    struct repli_paxos_done_batch *batches;
    struct repli_timer notify_done;
    /* The number of pending store writes that end a round which began before range ownership last
     * changed. The records of done rounds are not handed to a new replica until these writes have
     * completed (handover.c). */
    size_t older_prune_writes;
    /* Until this monotonic time, a database's leader may rely on a lease of which this acceptor
     * does not know, because it has restarted, the replicas have changed, or a head has been
     * replaced. */
    uint64_t unknown_leases_until_ns;
    uint64_t forgotten_leases_until_ns; /* the same after a restart alone, or 0 without any head */
    /* Until this monotonic time, leases from an epoch with several data centres may exist. It is
     * UINT64_MAX during such an epoch. */
    uint64_t long_leases_until_ns;
    /* The reservation on disk has a flag that makes a restarted acceptor wait out a long lease.
     * Without that flag, this acceptor grants none. */
    bool allows_long_leases;
    uint64_t heads_hash; /* of the replicas of all heads, or 0 while no lease can be long */
    void (*on_chained)(struct repl *repl);           /* see repli_standing_observe() */
    uint64_t epoch, placement_epoch, epoch_began_ns; /* of the current schema and ring */
};

/* The acceptor (request.c, acceptor.c, instance.c). */

/* The bodies of PREPARE and ACCEPT begin with the ballot. ACCEPT continues with the value. PREPARE
 * continues with:
 *  - the proposer's previous ballot, which it abandons;
 *  - u8 flags, defined below;
 *  - the conditions or read commands, as length-prefixed bytes;
 *  - the mutation, up to the end. An empty mutation only names the partition. */
enum {
    /* Also report the last done ballot on disk, and do not wait for an undecided write. */
    REPLI_PREPARE_DEEP = 0x01,
    /* Wait for a competitor's precedence to end instead of getting the rows without a promise. */
    REPLI_PREPARE_WAITS = 0x02,
    /* The request has length-prefixed read commands (model/page/command.h), not
     * conditions. */
    REPLI_PREPARE_READS = 0x04,
    /* Only check whether the promise for this ballot still stands. With REPLI_PREPARE_PRECEDENCE, a
     * promise that stands is given again, with new precedence and the requested rows. */
    REPLI_PREPARE_CONFIRM = 0x08,
    /* An le64 timestamp follows the flags. The promise is to carry a summary of the data since then
     * that the mutation would overwrite (model/row/overwrite/overwrite.h). */
    REPLI_PREPARE_SUMMARY = 0x10,
    /* Used with REPLI_PREPARE_DEEP by a coordinator that resolves its own interrupted transaction.
     * A deep PREPARE normally waits while a part is recent, so that it does not abort a transaction
     * that is still running. This coordinator aborts no transaction but its own, so it need not
     * wait. */
    REPLI_PREPARE_OWN_TRANSACTION = 0x20,
    /* The length of the precedence in milliseconds (varint) and its priority (u8) follow the
     * timestamp. */
    REPLI_PREPARE_PRECEDENCE = 0x40,
    /* The transaction has raised its ballot in this partition while it has precedence in others.
     * Waiting for a transaction that does the same could deadlock. Behind a priority that is at
     * least its own, the request is therefore answered at once, without a promise and without
     * rows. */
    REPLI_PREPARE_HOLDS_OTHERS = 0x80,
};
/* The proposer adds this to the priority for acceptors in other data centres. They then send a
 * digest in place of a large page. */
#define REPLI_PRIORITY_ALLOWS_DIGEST 0x80u

/* A decoded response to PREPARE or ACCEPT (docs/formats/messages.md). The slices borrow from it. */
struct repli_promise {
    bool agreed;    /* the acceptor has promised or accepted the ballot */
    bool rows_only; /* no promise, because another proposer is ahead; any rows are conclusive */
    /* The acceptor has lost state and may have forgotten an accepted value or a promise. Its vote
     * counts only if all replicas agree. */
    bool is_partial;
    bool is_leased;    /* the acceptor has granted the lease of a standing ballot */
    uint64_t ballot;   /* if not agreed, the highest promised ballot */
    uint64_t accepted; /* ballot of an accepted value not known to be done, or 0 */
    bool written;      /* the acceptor has written that value to its table, durably */
    struct base_slice value;
    uint64_t done; /* last done ballot, or 0; read from disk only in a deep round */
    union {
        int64_t newest_us; /* the highest timestamp in the rows */
        /* For REPLI_PREPARE_OWN_TRANSACTION, which has no rows: no other resolver has been promised
         * a higher ballot. Release 0.7.0 sends 2^63, which proves nothing. */
        uint64_t resolver_ballot;
    };
    struct base_slice summary; /* for REPLI_PREPARE_SUMMARY; empty: there is no such data */
    struct base_slice page;    /* the requested rows */
    bool has_pages;            /* `page` holds one length-prefixed page per read command */
    bool is_digest;            /* `page` holds only the model_page_digest() of those bytes */
};
static inline const char *repli_promise_describe(const struct repli_promise *p)
{
    return p->agreed ? "agreed" : p->rows_only ? "no promise" : "rejected";
}
/* Validates and decodes a response. Returns false if it is malformed. */
bool repli_promise_get(struct base_slice response, struct repli_promise *out);
BASE_MUST int repli_promise_put(struct base_buf *out, const struct repli_promise *promise);

/* Submits a PREPARE or ACCEPT to the local acceptor. Calls repli_vote_record() once, possibly
 * before returning, with the response that a peer would get. Copies `body` unless `shared` holds
 * it. `vote->own` is a handle for repli_paxos_request_cancel() and is set to NULL when the request
 * ends. */
void repli_paxos_submit_local(struct repl *repl, enum repl_verb verb, struct base_slice body,
                              struct base_shared *shared, struct repli_vote *vote);
/* Cancels the callback of a local request, which may itself still complete. `request` may be
 * NULL. */
void repli_paxos_request_cancel(struct repli_paxos_request *request);
/* Handles a PREPARE or ACCEPT from a peer. */
void repli_paxos_handle_request(struct repl *repl, struct repl_inbound *in);
/* Ends the rounds listed in `entries` (format in prune.c). Stops at a malformed entry.
 * `have_written` means that the values which this node lacked are now in its store. */
void repli_paxos_end_rounds(struct repl *repl, struct base_slice entries, bool have_written);
/* See repli_paxos_hooks.writing. */
bool repli_paxos_on_writing(struct repl *repl, struct base_slice group);
/* Reports the result of writing `group` to the local store. If it is OK, marks matching accepted
 * values as written, and resumes the reads and PREPAREs that wait for them. */
void repli_paxos_on_written(struct repl *repl, struct base_slice group, int rc);
/* See repli_paxos_hooks.get_accepted. */
struct base_slice repli_paxos_get_accepted(const struct repl *repl, struct base_uuid table_id,
                                           struct base_slice pkey);
/* See repli_paxos_hooks.claim and repli_paxos_hooks.release_claim. */
BASE_MUST int repli_paxos_claim(struct repl *repl, const struct model_read *cmd);
void repli_paxos_release_claim(struct repl *repl, const struct model_read *cmd);
/* Frees all instances at shutdown. No store operation may be pending. */
void repli_paxos_free_instances(struct repl *repl);

/* Returns the partition's instance, or NULL if it has none. */
struct repli_instance *repli_instance_find(const struct repl *repl,
                                           const struct base_uuid *table_id,
                                           struct base_slice pkey);
/* Finds or creates the partition's instance. Returns NULL if memory or the limit on instances is
 * exhausted. */
struct repli_instance *repli_instance_find_or_create(struct repl *repl,
                                                     const struct base_uuid *table_id,
                                                     struct base_slice pkey);
/* Returns whether the instance's table still exists and this node is a replica of the partition.
 * Otherwise the accepted value can be dropped: either the table is gone, or the range has moved and
 * its new replicas have received whatever was chosen. */
bool repli_instance_is_locally_replicated(struct repl *repl, const struct repli_instance *instance);
struct repli_promise_slot *repli_instance_get_slot(const struct repl *repl,
                                                   const struct repli_instance *instance);
/* Frees the instance unless it has a value, a lease, precedence, a waiting request or a reference,
 * or the scheduler still wants to remember something. */
void repli_instance_free_if_idle(struct repl *repl, struct repli_instance *instance);
static inline struct base_slice repli_instance_pkey(const struct repli_instance *instance)
{
    return base_slice(instance->pkey, instance->pkey_len);
}
/* Records an accepted value in memory. Copies `bytes` unless `shared` holds them. Returns false if
 * memory runs out. If the value needs no write, the caller must resume the instance's `reads`. */
BASE_MUST bool repli_instance_accept(struct repl *repl, struct repli_instance *instance,
                                     uint64_t ballot, struct base_shared *shared,
                                     struct base_slice bytes, const struct repli_value *value);
/* Returns whether the accepted value belongs to the transaction `id`. */
static inline bool repli_instance_is_part_of(const struct repli_instance *i, struct base_uuid id)
{
    return i->is_part && base_uuid_equal(i->transaction, id);
}
/* Returns whether the instance holds a value that may have been accepted before range ownership
 * last changed. A value loaded from disk counts, because its epoch is not stored. */
bool repli_instance_predates_ring_change(const struct repl *repl,
                                         const struct repli_instance *instance);
/* Returns the monotonic time until which the lease of a standing ballot forbids any promise. */
uint64_t repli_instance_get_lease_end(const struct repl *repl, const struct repli_instance *i);
/* Empties a list of waiting reads, such as an instance's `reads`, and resumes each. */
void repli_paxos_resume_reads(struct repl *repl, struct repli_paxos_waiter **list);
/* Handles the waiting ACCEPTs, up to the first that would still replace an undecided value. If a
 * catch-up has just ended, `ballot` is that of the ACCEPT that it served and `rc` is its result.
 * Otherwise both are 0. Does not free the instance. */
void repli_instance_resume_accepts(struct repl *repl, struct repli_instance *instance,
                                   uint64_t ballot, int rc);
/* Returns the ballot of the first waiting ACCEPT, or 0. Sets *is_local if it is at LOCAL_SERIAL. */
uint64_t repli_instance_get_waiting_ballot(const struct repli_instance *instance, bool *is_local);
/* Starts to fetch the rows of the undecided value, for a waiting ACCEPT or for the DONE of a later
 * round (catch_up.c). Does nothing if that is in progress. The result follows in a later event.
 * Returns false if memory is exhausted. */
bool repli_instance_catch_up(struct repl *repl, struct repli_instance *instance);
/* Frees the instance's catch-up, if any. It must have no store operation pending. */
void repli_instance_stop_catch_up(struct repl *repl, struct repli_instance *instance);
/* Changes the state of the value, and keeps repli_paxos.undecided in step. When the state is no
 * longer UNDECIDED, the caller must resume the instance's `reads`. */
void repli_instance_set_state(struct repl *repl, struct repli_instance *instance,
                              enum repli_value_state state);

/* The acceptor's scheduler (scheduler.c), whose top comment lists its duties for safety. */

/* Returns whether the promised ballot still has precedence. */
static inline bool repli_has_precedence(const struct repl *repl, const struct repli_instance *i)
{
    return i->progress.precedence_end_ns > repli_now(repl);
}
/* Offers the waiting ACCEPTs and PREPAREs to the acceptor, until one gets precedence. After a write
 * (`changed`), the other PREPAREs receive the current rows. May free the instance. */
void repli_scheduler_serve(struct repl *repl, struct repli_instance *instance, bool changed);
/* Records that the proposer has abandoned `ballot`. Ends its precedence, rejects its waiting
 * PREPARE, or arranges to reject a PREPARE that is still in flight. */
void repli_scheduler_abandon(struct repl *repl, struct repli_instance *instance, uint64_t ballot);
/* Handles a heartbeat, with which the proposer of `ballot` asks to be left alone for `ns` more.
 * With `is_for_all` it also covers the other instances that have this ballot, or a part of the same
 * transaction. May free any of them. */
void repli_scheduler_on_heartbeat(struct repl *repl, struct repli_instance *instance,
                                  uint64_t ballot, uint64_t ns, bool is_for_all);
/* Plans the recovery of a value that the instance has just accepted. `is_repeated` means that it
 * held the same value before. Does not arm the timer. */
void repli_scheduler_on_accepted(struct repl *repl, struct repli_instance *instance,
                                 const struct repli_value *value, bool is_repeated);
/* Sets the time of the next recovery round to between one and two times `after_ns` from now, plus
 * the time of a few syncs. `after_ns` is capped at REPLI_PAXOS_RECOVER_MAX_NS. Does not arm the
 * timer. */
void repli_scheduler_plan_recovery(struct repl *repl, struct repli_instance *instance,
                                   uint64_t after_ns);
/* Reports that a recovery round started by repli_paxos_recover_partition() has ended. */
void repli_scheduler_on_recovery_done(struct repl *repl, const struct base_uuid *table_id,
                                      struct base_slice pkey);
/* Arms the instance's timer for its next deadline, or disarms it if there is none. */
void repli_scheduler_arm_timer(struct repl *repl, struct repli_instance *instance);
void repli_scheduler_on_timer(struct repl *repl, struct repli_timer *timer); /* its callback */

/* State on disk (state_table.c). */

/* Appends one mutation that stores an accepted value. */
BASE_MUST int repli_paxos_put_accepted(struct base_buf *out, const struct base_uuid *table_id,
                                       struct base_slice pkey, uint64_t ballot,
                                       struct base_slice mutation);
/* Appends one mutation that records the round as done and leaves the accepted value alone. */
BASE_MUST int repli_paxos_put_done_record(struct base_buf *out, const struct base_uuid *table_id,
                                          struct base_slice pkey, uint64_t ballot);
/* Appends one mutation that deletes the accepted value without recording its round as done. */
BASE_MUST int repli_paxos_put_dropped(struct base_buf *out, const struct base_uuid *table_id,
                                      struct base_slice pkey, uint64_t ballot, int64_t now_s);
/* Appends one mutation that stores the limit up to which ballots may be promised. */
BASE_MUST int repli_paxos_put_reserved(struct base_buf *out, uint64_t reserved,
                                       bool allows_long_leases);
/* The first function builds the read of a partition's last done ballot. The second extracts the
 * ballot from the result, or sets it to 0 if none is recorded. */
BASE_MUST int repli_paxos_build_done_read(struct base_arena *arena,
                                          const struct base_uuid *table_id, struct base_slice pkey,
                                          int64_t now_s, struct model_read *cmd);
BASE_MUST int repli_paxos_get_done_ballot(struct model_source *source, int64_t now_s,
                                          uint64_t *ballot, struct base_err *err);
/* Appends the live rows of the cursor's current partition of either Paxos table. Each is the user's
 * table id, the partition key as bytes, and the row's value as bytes. Errors go to `rows->rc`. */
void repli_paxos_collect_rows(struct repli_rows *rows, struct base_buf *out);
/* One of those rows, decoded. Its slices borrow from the input. */
struct repli_paxos_row {
    struct base_uuid table_id;
    struct base_slice pkey;
    uint64_t ballot;
    struct base_slice value; /* what follows the ballot; empty in the record of a done round */
};
/* Decodes the next row. Returns false if it is malformed. */
BASE_MUST bool repli_paxos_row_get(struct base_reader *in, struct repli_paxos_row *out);
/* Makes a starting acceptor wait out the leases that it may have granted before. If `is_long` is
 * set, they may last for MODEL_DB_LEASE_NS_MAX. */
void repli_paxos_await_forgotten_leases(struct repl *repl, bool is_long);
/* Starts loading the accepted values and the ballot reservation. Retries until it succeeds. */
void repli_paxos_load(struct repl *repl);

/* Handover to a new replica (handover.c). */

/* Handles PAXOS_RECORDS, with which a new replica fetches the last done ballots of a token
 * range. */
void repli_paxos_handle_records(struct repl *repl, struct repl_inbound *in);
/* See repli_paxos_hooks.decode_records. */
BASE_MUST int repli_paxos_decode_records(const struct repl *repl, struct base_slice keyspace,
                                         struct base_slice records, struct base_buf *group,
                                         size_t *count);

/* Recovery from lost state (recovery.c). */

/* Starts or restarts recovery if a Paxos table has a new fence. */
void repli_paxos_on_fences(struct repl *repl);
/* Handles PAXOS_STATUS, with which a recovering acceptor polls the other members. */
void repli_paxos_handle_status(struct repl *repl, struct repl_inbound *in);
void repli_paxos_recovery_close(struct repl *repl);
/* Finds a token range of a user's table that must be fenced because this node has lost accepted
 * values there and no other node replicates it. Returns false if every such range is fenced
 * already. Sets only the table id and the tokens of *out. */
bool repli_paxos_find_unfenced_loss(struct repl *repl, struct repl_fence *out);
/* While repl->is_abstaining, the acceptor has lost state and takes part only where that is safe.
 * These return whether it may vote on the partition, and whether it may serve the read. `completes`
 * is true for an ACCEPT, and for the PREPARE of a round that completes an earlier value. */
bool repli_paxos_may_vote(struct repl *repl, const struct repli_instance *instance, bool completes);
bool repli_paxos_may_read(struct repl *repl, const struct model_read *cmd);
/* Returns whether a live member may still hold a chosen value that this node has forgotten. */
bool repli_paxos_awaits_live_members(const struct repl *repl);

/* Paxos rounds (round.c). */

/* Each request sets a vote to NOT_REQUESTED or REQUESTED, and the response changes REQUESTED to one
 * of the other states. A round has no phase of its own, because its initiator has one. */
enum repli_vote_state {
    REPLI_VOTE_NOT_REQUESTED, /* the replica was not contacted */
    REPLI_VOTE_REQUESTED,     /* the response is pending */
    REPLI_VOTE_AGREED,        /* it has promised or accepted */
    REPLI_VOTE_ROWS_ONLY,     /* it has returned rows without a promise */
    REPLI_VOTE_REFUSED,       /* it has rejected the ballot */
    REPLI_VOTE_FAILED,        /* the request failed or the response was malformed */
};
/* One replica's vote in the round `of`. `own` is the pending request if the replica is this
 * node. */
struct repli_vote {
    struct repli_call call;
    struct repli_round *of;
    struct repli_paxos_request *own;
    struct base_uuid host_id;
    uint16_t member; /* index in the placement's ring snapshot */
    enum repli_vote_state state;
    bool is_full;       /* it has FAILED for a full disk or change feed, as `response` says */
    bool is_confirming; /* it has agreed too long ago, and is REQUESTED again */
    uint64_t asked_ns;  /* when its request or confirmation was sent */
    bool is_remote;     /* the replica is in another data centre */
    bool is_reachable;  /* used only within one function of probe.c or distance.c */
    /* A vote that has only the digest of its rows stays REQUESTED (resolve_digests()). */
    enum { REPLI_PAGE_SETTLED, REPLI_PAGE_MISSING, REPLI_PAGE_FETCHING } page_state;
    bool has_digest; /* `digest` is that of the rows in the current response */
    uint8_t digest[MODEL_PAGE_DIGEST_LEN];
    struct base_buf response;
    /* This borrows from `response`. Its page may borrow from that of another vote of the round. */
    struct repli_promise promise;
};
struct repli_round {
    /* Set by the initiator of the round: */
    struct base_uuid table_id;
    struct base_slice pkey;
    uint64_t deadline_ns;   /* the round postpones it while the pieces of a large message arrive */
    int64_t since_us;       /* for REPLI_PREPARE_SUMMARY */
    uint64_t precedence_ns; /* for REPLI_PREPARE_PRECEDENCE, as is `priority` */
    enum repli_priority priority;
    bool has_client; /* the round does more than complete an earlier value */
    /* The reservation to which responses with rows are charged, or NULL. */
    struct repl_reservation *memory;
    /* Called after sending the requests and after each response. It may close the round. */
    void (*on_response)(struct repl *repl, struct repli_round *round);
    /* Optional. The round makes this timer fire at once if it is not armed and a large message is
     * in flight. The initiator then sends heartbeats. */
    struct repli_timer *heartbeat;
    /* Maintained by the functions below: */
    bool is_slow;        /* the last request or a response to it has travelled in pieces */
    unsigned slow_count; /* the requests of which that is true */
    bool has_fetched;    /* a replica was asked again for the rows of the last request */
    /* The PREPARE that asks for them. It is empty unless the last one has allowed digests. */
    struct base_buf renewal;
    struct model_schema *schema;
    const struct model_table *table; /* belongs to `schema` */
    struct ring_placement *placement;
    const struct ring_range *range;
    uint64_t epoch; /* the epoch in which the round was planned */
    /* The responses required for a majority, and for the client's consistency level. */
    struct repli_requirement serial, level;
    uint64_t ballot, previous_ballot;
    uint64_t highest_rejected; /* the ballot to exceed, from repli_vote_predict_promised() */
    uint64_t round_trip_ns;    /* as estimated for the last PREPARE; 0 unless it was distant */
    bool is_connected;         /* see repli_round_is_cut_off() */
    bool has_competitor;       /* a replica that the majority needs has preferred another ballot */
    /* The highest accepted and done ballots in the promises; see repli_round_find_accepted(). */
    uint64_t found_accepted, found_done;
    /* The highest done ballot in any response, and its value when the last request was sent. */
    uint64_t highest_done, known_done;
    unsigned busy;      /* nonzero while sending; suppresses `on_response` */
    bool has_summaries; /* the last PREPARE requested them */
    bool has_rows;      /* the last request was a PREPARE that asked for rows */
    /* A replica has responded with STALE: the round must be planned again in a newer epoch. */
    bool outdated;
    bool exceeds_limit;        /* a replica has failed the last request because it reads too much */
    bool has_full_replica;     /* a replica has failed some request for want of space */
    bool has_partial_vote;     /* a replica has marked a response as partial */
    struct base_shared *value; /* body of the last ACCEPT: ballot and value */
    struct base_slice value_bytes; /* the value within that body */
    struct repli_vote *votes;
    size_t vote_count;
    TAILQ_ENTRY(repli_round) queue_link; /* in the contention queue */
    struct repli_timer *wake;            /* wakes the initiator; NULL if not queued */
};
#define REPLI_BALLOT_LEN 8u
/* Selects the replicas from the current schema and ring. `level` is the client's consistency level,
 * which is required in addition to a majority. `local` selects LOCAL_SERIAL and is ignored for a
 * transactional table. Returns STALE if the table is gone, NOMEM, or the errors of
 * repli_get_requirement() and repli_check_alive(). Call repli_round_unplan() before planning
 * again. */
BASE_MUST int repli_round_plan(struct repl *repl, struct repli_round *round,
                               struct base_arena *arena, int level, bool local,
                               struct repl_outcome *outcome);
/* Returns a sentence of advice to append to the message of the client's error `rc`, or "" unless
 * the cause may be a full disk or another data centre. Role statements get none about the latter,
 * because their level is fixed. `needs_serial` is true if the request ignores LOCAL_SERIAL for a
 * reason other than the round's own table. The round's planning may have failed. */
const char *repli_round_advise(const struct repl *repl, const struct repli_round *round, int rc,
                               bool needs_serial);
/* Returns the cause of a timeout, for the client's error message. */
const char *repli_round_describe_timeout(const struct repli_round *round);
/* Returns whether the round's majority spans data centres, and too many of its replicas are down or
 * have missed a probe (probe.c). If so, sets the replica counts of `outcome`. Also starts probing
 * the replicas in other data centres, so that a later call knows about them. Sets `is_connected`
 * if the majority spans data centres and none of the probes that it needs is late. */
bool repli_round_is_cut_off(struct repl *repl, struct repli_round *round,
                            struct repl_outcome *outcome);
void repli_probes_close(struct repl *repl);
/* Returns whether full disks or change feeds keep the current phase from reaching a majority. If
 * so, names one such replica in `outcome`, and puts its reason into `cause`. */
bool repli_round_lacks_space(struct repl *repl, struct repli_round *r, struct repl_outcome *outcome,
                             struct base_err *cause);
/* Returns whether this data centre has a replica of the partition, and is going to keep one. */
bool repli_paxos_has_local_replica(struct repl *repl, struct base_uuid table_id,
                                   struct base_slice pkey);
/* Stops the round and releases the schema, placement and votes that repli_round_plan() set. */
void repli_round_unplan(struct repl *repl, struct repli_round *round);
/* Stops the round and releases everything that it holds. */
void repli_round_close(struct repl *repl, struct repli_round *round);
/* Cancels the outstanding requests and discards the responses received. */
void repli_round_stop(struct repl *repl, struct repli_round *round);
/* Estimates the bytes of the rows that all replicas together will return with their promises. */
size_t repli_round_estimate_rows(const struct repl *repl, const struct repli_round *round);
/* Prepares the round to wait for memory. Releases its promises, its responses and its place in the
 * contention queue, so that it delays no request that has memory. */
void repli_round_suspend(struct repl *repl, struct repli_round *round);
/* Notifies the replicas that were contacted that `ballot` is done, meaning written or aborted
 * (`is_done`), or else that its promise is released. */
void repli_round_notify_acceptors(struct repl *repl, const struct repli_round *round,
                                  uint64_t ballot, bool is_done);
/* Makes round->heartbeat fire at once, unless it is NULL or armed. */
void repli_round_start_heartbeats(struct repl *repl, const struct repli_round *round);
/* Queues a heartbeat for each replica that was contacted (repli_paxos_send_heartbeat()). */
void repli_round_send_heartbeats(struct repl *repl, const struct repli_round *round, uint64_t ns);
/* Returns a ballot above `rejected` and above all that this node has used. */
uint64_t repli_paxos_pick_ballot(struct repl *repl, uint64_t rejected);
/* Gives the round such a ballot, above those that it has been rejected with. */
void repli_round_next_ballot(struct repl *repl, struct repli_round *round);
/* These send PREPARE or ACCEPT to the live replicas. `flags` are REPLI_PREPARE_ flags, and
 * `read_spec` holds the encoded conditions or read commands. `on_response` is called before they
 * return, and may close the round. On NOMEM nothing was sent. */
BASE_MUST int repli_round_prepare(struct repl *repl, struct repli_round *round, unsigned flags,
                                  struct base_slice read_spec, struct base_slice mutation);
BASE_MUST int repli_round_send_value(struct repl *repl, struct repli_round *round,
                                     enum repl_verb verb, struct base_slice value);
/* Stores a replica's response or failure in its vote, and notifies the initiator of the round
 * unless requests are still being sent. After NOSPACE, `body` is the replica's message. */
void repli_vote_record(struct repl *repl, struct repli_vote *vote, int rc, struct base_slice body);
unsigned repli_round_count_votes(const struct repli_round *round, enum repli_vote_state state);
/* A test that selects the votes to count. repli_vote_agreed() selects the replicas that have
 * promised or accepted, repli_vote_has_rows() those that returned rows with or without a promise,
 * repli_vote_may_agree() those that have agreed or have yet to respond, and repli_vote_written()
 * those that have written the value of the highest accepted ballot to their table. */
typedef bool repli_vote_predicate(const struct repli_vote *vote);
repli_vote_predicate repli_vote_agreed, repli_vote_has_rows, repli_vote_may_agree,
    repli_vote_written;
/* Selects the replicas that have responded without an error, whether or not they have agreed. */
repli_vote_predicate repli_vote_is_cast;
/* Selects a vote whose rows include the value that the acceptor has accepted, if any. A value that
 * was done before the request was sent is exempt, because every majority then has its rows. */
repli_vote_predicate repli_vote_has_current_rows;
/* Returns whether a majority has promised with such rows. Otherwise the merged rows may lack a
 * chosen value even if a promise reports it as done, and the PREPARE must be repeated. */
bool repli_round_has_current_rows(const struct repl *repl, const struct repli_round *round);
/* Returns whether the votes that `counts` selects satisfy `need`. For a pending range, both the old
 * and the new replicas must satisfy it. */
bool repli_round_is_met(const struct repl *repl, const struct repli_round *round,
                        const struct repli_requirement *need, repli_vote_predicate *counts);
/* Returns whether the mutation must be written at the client's consistency level before the client
 * gets its result, because a read that does not wait for accepted values may have to see it. That
 * is a read at ONE or LOCAL_ONE if the level needs every replica of the cluster or of a data
 * centre, a read at LOCAL_QUORUM if the replicas span data centres, and a read of a view. */
bool repli_round_must_write_first(const struct repl *repl, const struct repli_round *round);
/* Returns whether that write must also be durable, because the replicas span data centres. After a
 * power cut, a read at LOCAL_QUORUM would not wait for the accepted value to be written again. */
bool repli_round_must_sync_first(const struct repli_round *round);
/* Returns the promise with the highest accepted ballot, or NULL if there is none or that ballot is
 * known to be done. Updates `found_accepted` and `found_done`. */
const struct repli_vote *repli_round_find_accepted(struct repli_round *round);

/* Returns the contention queue of the round's partition. */
struct repli_contention_queue *repli_contention_queue_find(struct repl *repl,
                                                           const struct repli_round *round);
/* Appends the round to its contention queue (contention_queue.c) unless it is queued already.
 * `wake` fires when it reaches the front. All rounds of one transaction share the same timer. */
void repli_contention_queue_enter(struct repl *repl, struct repli_round *round,
                                  struct repli_timer *wake);
/* Returns the maximum remaining wait in the contention queue in nanoseconds, or 0 if the round may
 * start now. */
uint64_t repli_contention_queue_wait_ns(struct repl *repl, const struct repli_round *round);
void repli_contention_queue_leave(struct repl *repl, struct repli_round *round);
/* Returns true if no local proposer is waiting for the round's partition. The caller may then use
 * a lazy sync barrier, because the next one to enter the queue hurries it. */
bool repli_contention_queue_allow_delay(struct repl *repl, const struct repli_round *round);

/* Distant rounds (distance.c). Safety depends on none of these functions. */

/* Returns 0 if the round has no client, or the live replicas of this data centre are a majority.
 * Otherwise the round is distant, and the result is the time in which the other data centres
 * respond. */
uint64_t repli_round_estimate_round_trip_ns(const struct repl *repl, struct repli_round *round);
/* Updates that estimate from the reply to a PREPARE or a probe that was sent to another data
 * centre. The time for which the acceptor has held the request does not count. */
void repli_paxos_measure_round_trip(struct repl *repl, const struct repli_call *call,
                                    const struct base_message *reply);
/* Returns the ballot that the replica will have promised when the next PREPARE reaches it, or 0 if
 * it has reported no competitor. For example, a replica that is 150 ms away and has promised the
 * time 12:00:00.000 is expected to have promised no more than 12:00:00.225. */
uint64_t repli_vote_predict_promised(struct repl *repl, const struct repli_vote *vote);
/* Returns whether a distant round that has a majority of promises should wait for the others,
 * because they may show that the latest value needs no completion. The nearest replicas respond
 * first, but are the last to learn the values of a competitor in another data centre. */
bool repli_round_awaits_more_promises(const struct repl *repl, struct repli_round *round);
/* Returns whether a round that is not distant now depends on the promise of another data centre. It
 * should start again, because its precedence would delay the competitor and end before its
 * ACCEPT. */
bool repli_round_has_lost_nearby(const struct repl *repl, const struct repli_round *round);
/* Postpones round->deadline_ns by at most the configured timeout and returns true, if a request
 * that began at `started_ns` has spent that timeout, and may be waiting for the turns of distant
 * competitors. The caller must renew promises that were requested before this call, because votes
 * count only within one timeout (recovery.c). */
bool repli_round_prolong_wait(struct repl *repl, struct repli_round *round, uint64_t started_ns);
/* Returns the most that those calls can add up to. A PREPARE keeps its place at the acceptors for
 * so much longer. */
uint64_t repli_round_get_grace_max_ns(const struct repl *repl, const struct repli_round *round);

/* Rows (rows.c). */

/* Returns whether all replicas that returned rows have returned the same. Differing rows may have
 * been read before and after a later ballot's writes, so their merge may never have existed. It may
 * be reported only once a majority has accepted or confirmed the ballot. */
bool repli_round_has_equal_rows(const struct repli_round *round);
/* Opens a source that merges the rows which the replicas returned for read number `read` (0 for
 * conditions). The caller closes *out. */
BASE_MUST int repli_round_merge_rows(const struct repli_round *round, struct base_arena *arena,
                                     size_t read, const struct model_merge_options *options,
                                     struct model_source **out, struct base_err *err);
/* Replaces *rows, a forward source of the live rows of at most one partition, with a source that
 * returns the same rows in descending order and borrows from `arena`. The original source is always
 * closed. On failure (NOMEM, or an error from the source), *rows is NULL. */
BASE_MUST int repli_reverse_rows(struct base_arena *arena, struct model_source **rows,
                                 struct base_err *err);
/* Sets *out to a copy of `mutation` whose timestamps are raised above those of the data that it
 * overwrites, as reported by the promises. `rule` selects the base time. If no summaries were
 * requested, all timestamps are raised above those of the returned rows and above rule.floor_us.
 * Returns the errors of model_overwrite_apply(). */
BASE_MUST int repli_round_raise_timestamps(const struct repli_round *round,
                                           struct base_slice mutation, struct model_overwrite rule,
                                           struct base_arena *arena, struct base_slice *out,
                                           struct base_err *err);

/* The proposer (proposer.c). */

/* Starts a lightweight transaction. Calls write->done once, possibly before returning. */
void repli_proposal_start(struct repl *repl, struct repl_write *write, uint64_t deadline_ns);
/* Does the same, unless `standing` is set. The proposal is then empty: it has no value of its own,
 * its conditions only name the rows for write->current, and its mutation is only the footprint for
 * the summaries. On success, a majority has promised a ballot, no value is open, and *standing has
 * `ballot` and `newest_us`. */
void repli_proposal_acquire(struct repl *repl, struct repl_write *write, uint64_t deadline_ns,
                            struct repli_standing *standing);
/* Starts a recovery round that determines the outcome of the partition's last proposal and
 * completes it. With `for_local_client` it uses a majority of this data centre, as a proposer at
 * LOCAL_SERIAL does. Returns false if too many proposals are in progress or planning fails. */
bool repli_paxos_recover_partition(struct repl *repl, const struct base_uuid *table_id,
                                   struct base_slice pkey, bool for_local_client);
/* Returns whether a recovery round is running for a part of the same transaction as the instance's.
 * That round will start a resolver for all parts, unless the transaction has ended. */
bool repli_paxos_is_recovering_transaction(const struct repl *repl,
                                           const struct repli_instance *instance);
/* Fails all proposals in progress with CLOSED. */
void repli_proposals_close(struct repl *repl);

/* Standing ballots (standing.c). */

enum repli_interruption { REPLI_BY_PREPARE, REPLI_BY_ACCEPT, REPLI_BY_WRITE, REPLI_BY_LEADER };
/* Reports that someone else is using the partition. Does nothing without `instance->standing`. */
void repli_standing_interrupt(struct repl *repl, struct repli_instance *instance,
                              enum repli_interruption cause);
/* Reports that the store has applied a mutation, which may have bypassed Paxos. */
void repli_standing_note_write(struct repl *repl, struct repli_instance *instance,
                               const struct model_mutation *m);

/* Transactions (transaction_private.h). */

/* Starts to determine the outcome of the transaction that `value` is a part of, and commits or
 * aborts it, with majorities of this data centre if `is_local` is set. Does nothing if this node is
 * already working on that transaction. */
void repli_transaction_resolve(struct repl *repl, const struct repli_value *value, bool is_local);
/* Returns whether this node is resolving the transaction whose part the instance holds. */
bool repli_transaction_is_resolving(const struct repl *repl, const struct repli_instance *instance);
void repli_transactions_close(struct repl *repl);

/* Committing (commit.c) and pruning (prune.c). */

/* A plain write of committed mutations at the client's consistency level. The owner zeroes the
 * struct, sets `write.spec` and `done`, and keeps it allocated until `done` is called. */
struct repli_level_write {
    struct repl_write write;
    struct repli_sync sync;
    struct repl *repl;
    unsigned repeats_left; /* an owner that no longer needs the result may set this to 0 */
    void (*done)(struct repl *repl, struct repli_level_write *w, bool is_level_met);
};
/* Starts the write, and calls `done` once, possibly before returning. With `must_sync`, the level
 * is met only when the replicas have also synced the write. Returns false if it was refused. */
bool repli_level_write_start(struct repl *repl, struct repli_level_write *w, bool must_sync);
/* Writes the round's chosen value at QUORUM (LOCAL_QUORUM at LOCAL_SERIAL). On success, notifies
 * the acceptors that were contacted that the round is done. An empty value needs no write, so its
 * round is done at once. The round may be closed as soon as this returns. Returns whether a write
 * has started. */
bool repli_paxos_commit(struct repl *repl, const struct repli_round *round);
/* Queues a DONE notification for a member; notifications are batched briefly. `written` means that
 * a majority has written the value. Otherwise only the promise is released. */
void repli_paxos_notify_done(struct repl *repl, struct base_uuid host_id, uint64_t ballot,
                             const struct base_uuid *table_id, struct base_slice pkey,
                             bool written);
/* Queues a heartbeat like a DONE notification. It asks the member to leave the partition to the
 * proposer of `ballot` for `ns` before repli_paxos_scale(). Does nothing below version 10. */
void repli_paxos_send_heartbeat(struct repl *repl, struct base_uuid host_id, uint64_t ballot,
                                const struct base_uuid *table_id, struct base_slice pkey,
                                uint64_t ns);
/* Schedules the deletion of the accepted value without recording its round as done. The value may
 * never have been chosen. If the round were recorded as done, another acceptor that holds the same
 * value would learn of the record, take the value as chosen and write it to the table. */
void repli_instance_drop_value(struct repl *repl, struct repli_instance *instance);
void repli_paxos_notify_close(struct repl *repl);

#endif
