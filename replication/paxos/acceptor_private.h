/* The requests of the Paxos acceptor, which request.c, acceptor.c, scheduler.c and promise.c share.
 * acceptor.c lists the invariants, and scheduler.c the rules for progress. All functions must be
 * called inside an event, and each may free the request unless its comment says otherwise. */
#ifndef REPLICATION_PAXOS_ACCEPTOR_PRIVATE_H
#define REPLICATION_PAXOS_ACCEPTOR_PRIVATE_H

#include "model/row/mutation.h"
#include "replication/paxos/paxos_private.h"

/* What a request is waiting for. It passes through the phases of its kind in this order, and
 * may skip any or end in any. Only the first two waits of a PREPARE may recur, in either order. */
enum repli_request_phase {
    REQUEST_NEW,
    REQUEST_QUEUED,             /* a PREPARE in repli_progress.queue */
    REQUEST_AWAITS_RESERVATION, /* a PREPARE in repli_paxos.awaiting_reservation */
    REQUEST_READS_ROWS,         /* a PREPARE that has been decided reads the requested rows, */
    REQUEST_READS_SUMMARY,      /* then the data that its mutation would overwrite, */
    REQUEST_READS_DONE,         /* then the last done ballot on disk, */
    REQUEST_SYNCS,              /* and syncs the write of the accepted value (invariant 7) */
    REQUEST_AWAITS_CATCH_UP,    /* an ACCEPT in repli_instance.waiting_accepts */
    REQUEST_STORES,             /* an ACCEPT whose value is being written and synced */
};

/* A PREPARE or ACCEPT that this acceptor is processing. A "summary" describes the existing data
 * that the proposer's mutation would overwrite.
 *
 * While a read is pending, a worker thread of the store may run consume() in promise.c on the
 * request. The event loop then changes only `vote` and the atomic `store_op.unwanted`. */
struct repli_paxos_request {
    enum repli_request_phase phase;
    struct repl_store_op store_op;
    struct repli_sync sync;
    struct repli_paxos_request *next;
    STAILQ_ENTRY(repli_paxos_request) accept_link; /* in the instance's `waiting_accepts` */
    struct repli_instance *instance;               /* stays allocated during the request */
    struct repl_inbound *in;                       /* a peer's request; a local one uses `vote` */
    struct repli_vote *vote; /* receives a local request's response; NULL once cancelled */
    struct base_shared *shared;
    enum repl_verb verb; /* all but PREPARE have the body of an ACCEPT */
    struct base_slice body;
    struct base_uuid table_id; /* zeros until `body` is decoded, as is `token` */
    int64_t token;
    /* The proposer abandons `previous_ballot`, and has planned its round in `epoch`. */
    uint64_t ballot, previous_ballot, epoch;
    size_t admitted_bytes; /* bytes charged by repli_admit() */
    bool accept;           /* the verb is not PREPARE */
    /* These mirror REPLI_PREPARE_DEEP, _WAITS, _READS, _CONFIRM and _OWN_TRANSACTION. */
    bool deep, waits, has_reads, is_confirmation, is_own_transaction;
    /* The arguments of REPLI_PREPARE_PRECEDENCE, or 0, and REPLI_PREPARE_HOLDS_OTHERS. */
    uint64_t precedence_ns;
    enum repli_priority priority;
    bool holds_others;
    bool allows_digest; /* REPLI_PRIORITY_ALLOWS_DIGEST */
    uint8_t digest[MODEL_PAGE_DIGEST_LEN];
    /* PREPARE only: the encoded conditions or read commands, and the proposer's mutation. */
    struct base_slice read_spec, mutation;
    struct base_reader read_spec_left; /* the part of `read_spec` that is yet to be read */
    size_t page_count;                 /* the reads of `read_spec` that have completed */
    uint64_t undecided_repairs;        /* repl->undecided_repairs before the first of them */
    bool needs_summary;                /* REPLI_PREPARE_SUMMARY */
    struct model_mutation footprint;   /* `mutation`, decoded */
    struct model_schema *schema;       /* holds `table` while a summary is needed */
    const struct model_table *table;
    int64_t since_us;         /* the summary covers data from this timestamp on */
    struct repli_value value; /* ACCEPT only, as is `value_bytes` */
    struct base_slice value_bytes;
    bool is_written;      /* the store has applied the value while the request was waiting */
    uint64_t accepted_ns; /* when the store began to write the value */
    struct model_read cmd;
    int64_t gc_before_s;
    uint64_t stored_done_ballot;  /* the last done ballot on disk */
    struct repli_promise promise; /* the response being built */
    /* The rows for the response, and the mutation that stores an accepted value. */
    struct base_buf page, group;
    struct base_arena arena;
};

/* Enters `phase`, and logs that with the reason. Never frees the request. */
void repli_request_set_phase(struct repl *repl, struct repli_paxos_request *request,
                             enum repli_request_phase phase, const char *reason);
/* Decodes and validates request->body, and attaches the instance unless the request has it already.
 * Returns CORRUPT for a malformed body, NOTFOUND if the table is gone, STALE if the request was
 * planned in an outdated epoch, OVERLOADED if no instance can be created, or the errors of
 * model_conditions_check(). Never frees the request. */
BASE_MUST int repli_request_decode(struct repl *repl, struct repli_paxos_request *request,
                                   struct base_err *err);
/* Adds the requested rows to request->promise, and sends it (promise.c). */
void repli_request_read_rows(struct repl *repl, struct repli_paxos_request *request);

/* Safety (acceptor.c). */

/* Returns the highest ballot that this acceptor has promised, or may have promised and
 * forgotten. */
static inline uint64_t repli_instance_get_promised(const struct repl *repl,
                                                   const struct repli_instance *i)
{
    return i->promised > repl->paxos->floor ? i->promised : repl->paxos->floor;
}
/* Returns whether the local rows are inconclusive, because a value that may have been chosen is not
 * written here, or because the value is a part of a transaction that is not yet complete in all its
 * partitions. */
static inline bool repli_instance_is_open(const struct repli_instance *i)
{
    return i->state == REPLI_VALUE_UNDECIDED || i->is_part;
}
static inline bool repli_instance_holds(const struct repli_instance *i, struct base_slice mutation)
{
    return i->accepted && base_slice_equal(i->mutation, mutation);
}
/* Decides on a request that has just been decoded, or queues it. */
void repli_acceptor_handle_request(struct repl *repl, struct repli_paxos_request *request);
/* Returns the reason why nothing may be promised in the partition now, or NULL if there is none. */
const char *repli_acceptor_find_blocker(const struct repl *repl, const struct repli_instance *i);
/* Promises the PREPARE's ballot, unless it is outdated or the scheduler intercepts it. */
void repli_acceptor_try_promise(struct repl *repl, struct repli_paxos_request *request);
/* Responds with the rows but no promise. The instance must not be open. */
void repli_acceptor_return_rows(struct repl *repl, struct repli_paxos_request *request);
/* Starts the sync of invariant 7 before a PREPARE needs it, so that it runs while the next proposer
 * of a busy partition is still reading. */
void repli_acceptor_sync_early(struct repl *repl, struct repli_instance *i);

/* Progress (scheduler.c). Only the next three functions may free the request. */

/* Releases the previous ballot of a PREPARE that has just arrived, and offers the PREPARE. */
void repli_scheduler_begin_prepare(struct repl *repl, struct repli_paxos_request *request);
/* Passes a PREPARE to repli_acceptor_try_promise(), unless it has expired. */
void repli_scheduler_offer(struct repl *repl, struct repli_paxos_request *request);
/* Returns false if the PREPARE, whose ballot is high enough, should get its promise now. Otherwise
 * it queues or answers the PREPARE. It must do so while repli_acceptor_find_blocker() returns a
 * reason, and the acceptor asserts that. */
bool repli_scheduler_intercept(struct repl *repl, struct repli_paxos_request *request);
/* Returns NOSPACE or OVERLOADED if a new request must be refused (rule 4 of scheduler.c). Otherwise
 * it notes how distant the proposer is. */
BASE_MUST int repli_scheduler_admit(struct repl *repl, const struct repli_paxos_request *request,
                                    struct base_err *err);
/* The acceptor reports that it has promised a ballot, has promised a standing ballot, has synced an
 * accepted value, and has marked that value as written. */
void repli_scheduler_on_promised(struct repl *repl, const struct repli_paxos_request *request);
void repli_scheduler_on_standing(struct repl *repl, const struct repli_paxos_request *request);
void repli_scheduler_on_stored(struct repl *repl, const struct repli_paxos_request *request);
void repli_scheduler_on_written(struct repl *repl, struct repli_instance *i);
/* Records the result of an attempt to write the accepted value, for the report of a stall. */
static inline void repli_scheduler_on_write_ended(struct repli_instance *i, int rc)
{
    i->progress.stage = REPLI_AWAITS_QUORUM;
    i->progress.write_rc = rc;
}
/* Returns whether the lease of a standing ballot should be renewed (rule 3 of scheduler.c). */
static inline bool repli_scheduler_allows_lease(const struct repli_instance *i)
{
    return !i->progress.queue;
}
/* Returns whether some proposer has precedence or is waiting for it. */
static inline bool repli_scheduler_is_contended(const struct repl *repl,
                                                const struct repli_instance *i)
{
    return i->progress.queue || repli_has_precedence(repl, i);
}

/* Each of these ends the request and frees it. A `reason` is only logged. */

/* Sends request->promise. */
void repli_request_respond(struct repl *repl, struct repli_paxos_request *request,
                           const char *reason);
/* Rejects the ballot, and reports `promised` as the one that the proposer must exceed. */
void repli_request_reject(struct repl *repl, struct repli_paxos_request *request, uint64_t promised,
                          const char *reason);
/* Sends the error `rc` with its text. */
void repli_request_fail(struct repl *repl, struct repli_paxos_request *request, int rc,
                        const char *text);
/* Sends no response. */
void repli_request_drop(struct repl *repl, struct repli_paxos_request *request);

#endif
