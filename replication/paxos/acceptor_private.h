/* The requests of the Paxos acceptor, which request.c, acceptor.c and promise.c share. acceptor.c
 * lists the invariants. All functions must be called inside an event, and each may free the
 * request unless its comment says otherwise. */
#ifndef REPLICATION_PAXOS_ACCEPTOR_PRIVATE_H
#define REPLICATION_PAXOS_ACCEPTOR_PRIVATE_H

#include "model/row/mutation.h"
#include "replication/paxos/paxos_private.h"

/* What a request is waiting for. It passes through the phases of its kind in this order, and
 * may skip any or end in any. Only the first two waits of a PREPARE may recur, in either order. */
enum repli_request_phase {
    REQUEST_NEW,
    REQUEST_AWAITS_LEASE,       /* a PREPARE in repli_instance.waiting_prepares */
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
    /* The arguments of REPLI_PREPARE_LEASE, or 0, and REPLI_PREPARE_HOLDS_LEASES. */
    uint64_t lease_ns;
    enum repli_priority priority;
    bool holds_leases;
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
/* Decides on a request that has just been decoded, or queues it (acceptor.c). */
void repli_acceptor_handle_request(struct repl *repl, struct repli_paxos_request *request);
/* Adds the requested rows to request->promise, and sends it (promise.c). */
void repli_request_read_rows(struct repl *repl, struct repli_paxos_request *request);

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
