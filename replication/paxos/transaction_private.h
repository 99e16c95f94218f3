/* The state of a multi-partition transaction at its coordinator, or at a node that resolves it.
 * transaction.c describes the protocol. All functions must be called inside an event, and those
 * that advance a transaction may free it. */
#ifndef REPLICATION_PAXOS_TRANSACTION_PRIVATE_H
#define REPLICATION_PAXOS_TRANSACTION_PRIVATE_H

#include "model/row/transaction.h"
#include "replication/core/reservations.h"
#include "replication/paxos/paxos_private.h"
#include "replication/replication.h"

#define REPLI_TXN_RETRY_NS (UINT64_C(5) * 1000000u)

/* transaction.c lists the allowed transitions. */
enum repli_txn_phase {
    PHASE_WAITING,       /* for a retry, for memory, or for its turn in the contention queues */
    PHASE_PREPARE,       /* collect promises and rows for a client */
    PHASE_CONFIRM,       /* read-only: check that the promises still stand */
    PHASE_PAUSED,        /* the promises are kept for the client's next transaction */
    PHASE_ACCEPT,        /* propose the client's parts */
    PHASE_RESOLVE,       /* resolution: find out which partitions have their parts */
    PHASE_ABORT_MISSING, /* resolution: the partitions without a part accept a later value */
    PHASE_REACCEPT,      /* then either the others accept their parts again, which are written, */
    PHASE_ABORT_REST,    /* or they accept an abort record */
    PHASE_COMMITTED, /* the mutations are being written, and the last write frees the transaction */
};

/* The progress of one partition in the current phase. A part that is not skipped goes from DUE to
 * PENDING, and then to AGREED, to FAILED, or back to DUE if its request must be repeated. */
enum repli_part_state {
    PART_SKIPPED, /* the phase does not concern it */
    PART_DUE,     /* its request has yet to be sent */
    PART_PENDING, /* its votes are being counted */
    PART_AGREED,  /* a majority has promised or accepted */
    PART_FAILED,  /* it cannot get a majority */
};

/* What a resolution concludes from the promises of PHASE_RESOLVE. */
enum repli_verdict {
    VERDICT_COMMIT, /* all parts were found, or a written one */
    VERDICT_RETRY,  /* abort and start again, because it certainly has not committed */
    VERDICT_ABORT,  /* abort, although another node may have completed the transaction already */
};

/* What resolution found in a partition: no value of this transaction, its part, or its abort
 * record. */
enum repli_part_found { FOUND_NOTHING, FOUND_PART, FOUND_ABORT };

/* The transaction's state in one partition. */
struct repli_part {
    struct repli_round round;
    struct repli_txn *of;
    /* The index of its primary, whose part lists all partitions (resolution.c). That is the first
     * of the consecutive partitions that have its table. */
    size_t primary;
    /* An empty mutation that names the partition, and the value to propose. */
    struct base_slice empty_mutation, value;
    struct base_buf read_spec; /* the encoded read commands, in the transaction's arena */
    size_t opened_reads;       /* how many of those reads have had their rows opened */
    size_t last_read;          /* 1 + the index of its last read among the client's reads, or 0 */
    /* The write set: a mutation that covers what the transaction may write here. The acceptors
     * summarize the timestamps of the data that it would overwrite. Empty if unknown. */
    struct base_slice footprint;
    uint64_t sent_ns, agreed_ns; /* when the last request was sent, and when a majority agreed */
    uint64_t proposed_ballot;    /* of the client's ACCEPT */
    struct repli_part *next_repeated; /* in repli_txn.repeated */
    unsigned repetitions;             /* of its request in the current phase */
    enum repli_part_found found;
    enum repli_part_state state;
    bool is_held;         /* the next PREPARE renews the promise of round.ballot */
    bool holds_own_value; /* the value that it accepts belongs to this transaction */
};

struct repli_txn {
    struct repl *repl;
    LIST_ENTRY(repli_txn) link;      /* in repli_paxos.transactions until PHASE_COMMITTED */
    struct repl_transaction *client; /* NULL after the response, or if there is no client */
    struct base_arena arena;
    struct base_uuid id;
    uint64_t hold; /* identifies it in PHASE_PAUSED (model_transaction.hold) */

    /* The partitions. Those of a client are sorted. A resolver may know only some of `total`. */
    struct repli_part *parts;
    struct model_transaction_partition *partitions;
    size_t part_count, total;
    /* The size of a client's writes in bytes, and as the partitions that would take as long. A
     * resolver has the bytes of the largest part that this node holds. */
    size_t size_bytes, size_units;
    bool has_all;  /* `parts` has all partitions, except those of dropped tables */
    bool is_local; /* majorities are those of LOCAL_SERIAL */
    int level;     /* the consistency level for invariant 6 of transaction.c */

    /* The current phase. Requests are sent to the parts in order. */
    enum repli_txn_phase phase;
    uint64_t ballot;        /* of the next PREPARE in a partition that has had none */
    uint64_t precedence_ns; /* the length that its PREPAREs request, before repli_paxos_scale() */
    enum repli_priority priority;
    bool retries_in_place; /* a rejected PREPARE is repeated in its partition alone */
    int64_t since_us;      /* for the summaries; it precedes the time of the commit */
    size_t next_part;      /* the index of the first part that has not been considered */
    size_t open_bytes;     /* of the requests that were sent and have no majority yet */
    /* The requests travel in bursts, each after the last has its majorities. These are the bytes of
     * the current burst, which `pace` limits, and the monotonic time of its start. */
    size_t burst_bytes;
    uint64_t burst_ns;
    struct repli_pace pace;
    struct repli_part *repeated; /* the open parts that need another request */
    struct repli_part *failed;   /* a part that cannot get a majority, or NULL */
    bool is_sending;             /* advance() is sending requests, and must not be re-entered */
    unsigned references;         /* in PHASE_COMMITTED: commit() and the writes in progress */

    unsigned phase_count;      /* the calls of repli_txn_enter() */
    unsigned attempts;         /* the attempts that have begun for the client */
    bool has_brief_footprints; /* each footprint has only one row; see put_footprints() */
    bool is_being_written;     /* the latest write of its mutations has started */
    bool is_in_series;         /* it began right after a commit, and no partition is contended */
    bool is_renewed;           /* the current attempt has renewed its promises */
    bool
        has_unsent_part; /* ACCEPT failed before all parts were sent, so it cannot have committed */
    enum repli_effect effect;   /* POSSIBLE from the first ACCEPT on, and always for a resolver */
    enum repli_verdict verdict; /* valid after PHASE_RESOLVE */

    uint64_t timeout_ns; /* of a request that does not wait for competitors */
    /* A proposal that begins by `propose_by_ns` postpones the deadline, so that it can finish. */
    uint64_t started_ns, propose_by_ns, deadline_ns;
    /* The duration of the client's requests that have paused, or 0 if there were none. The latency
     * metrics count them as one request together with the one that follows them. */
    uint64_t uncounted_ns;
    uint64_t proposed_epoch; /* of the client's ACCEPT */
    struct repli_timer deadline, retry_timer, straggler_timer, heartbeat;
    const struct repl_write *level_write; /* the write for which the client waits, or NULL */
    size_t admitted;                      /* bytes charged by repli_admit() */
    struct repl_reservation memory;       /* for the rows in the promises of all partitions */
};

/* Rounds and completion (transaction.c). */

/* Returns a listed transaction with room for `capacity` parts, or NULL if memory is exhausted. */
struct repli_txn *repli_txn_new(struct repl *repl, size_t capacity);
/* Appends a part, which copies the partition's key. Returns NOMEM on failure. */
BASE_MUST int repli_txn_add_part(struct repli_txn *t, struct model_transaction_partition partition);
/* Starts the transaction's clock. `timeout_ns` is 0 for the configured timeout. It is extended by
 * `wait_ns` and according to t->total. */
void repli_txn_set_timeout(struct repli_txn *t, uint64_t timeout_ns, uint64_t wait_ns);
/* Returns whether one of the tables is transactional. */
bool repli_txn_is_transactional(const struct repli_txn *t);
/* Releases the promises. With `is_done`, the acceptors may also prune this transaction's values. */
void repli_txn_release(struct repli_txn *t, bool is_done);
/* Reports `rc` to the client, if there is one, which the transaction then forgets. */
void repli_txn_respond(struct repli_txn *t, int rc);
/* Reports `rc` to the client, if there is one, and frees the transaction. */
void repli_txn_end(struct repli_txn *t, int rc);
/* Ends the transaction with an error whose text states whether it may have taken effect. INVALID
 * implies that it has not, and keeps the text that the statement has outside a transaction. */
void repli_txn_fail(struct repli_txn *t, int rc, const char *text);
/* Begins another attempt or resolution after `after_ns`. */
void repli_txn_retry(struct repli_txn *t, uint64_t after_ns);
/* Plans each round that has no current plan, and picks the next ballot. Returns false if a retry
 * was scheduled instead, or if the transaction has failed. */
BASE_MUST bool repli_txn_plan(struct repli_txn *t);
/* Changes the phase and sends nothing. Asserts that the transition is allowed, and logs it. */
void repli_txn_set_phase(struct repli_txn *t, enum repli_txn_phase phase);
/* Enters a phase that counts votes, and sends PREPARE, or ACCEPT with the part's `value`, to the
 * partitions that the phase concerns. */
void repli_txn_enter(struct repli_txn *t, enum repli_txn_phase phase);
/* Replaces part->value, a mutation, by a part or an abort record. Returns NOMEM on failure. */
BASE_MUST int repli_txn_describe(struct repli_txn *t, struct repli_part *part, bool is_aborted);

/* A client's transaction (execution.c). */

/* Starts an attempt under a new id and ballot, when its turn in the contention queues has come. */
void repli_txn_begin_attempt(struct repli_txn *t);
/* Continues once all partitions have promised: calls `decide` and proposes its mutations. */
void repli_txn_on_promised(struct repli_txn *t);
/* Ends or pauses a transaction that has written nothing. */
void repli_txn_finish_reading(struct repli_txn *t);

/* Resolution (resolution.c). */

/* Starts a round that finds out which partitions hold their parts. */
void repli_txn_begin_resolution(struct repli_txn *t);
/* Continues after PHASE_RESOLVE, PHASE_ABORT_MISSING or PHASE_ABORT_REST has succeeded. */
void repli_txn_continue_resolution(struct repli_txn *t);

/* Lets a test stall the coordinator of a client's transaction (repl_ports.pause_point). */
static inline void repli_txn_pause_point(const struct repli_txn *t, const char *name)
{
    if (t->repl->ports.pause_point && t->client)
        t->repl->ports.pause_point(name);
}

#endif
