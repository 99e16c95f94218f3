/* The requests of the Paxos acceptor, which request.c, acceptor.c and promise.c share. acceptor.c
 * lists the invariants. All functions must be called inside an event, and each may free the
 * request unless its comment says otherwise. */
#ifndef REPLICATION_PAXOS_ACCEPTOR_PRIVATE_H
#define REPLICATION_PAXOS_ACCEPTOR_PRIVATE_H

#include "model/row/mutation.h"
#include "replication/paxos/paxos_private.h"

/* A PREPARE or ACCEPT that this acceptor is processing. A "deep" PREPARE also asks for the last
 * done ballot on disk, that is, the last ballot whose value a majority has written. A "summary"
 * describes the existing data that the proposer's mutation would overwrite. */
struct repli_paxos_request {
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
    /* `previous_ballot` is the proposer's previous ballot, and `epoch` is that of its plan. */
    uint64_t ballot, previous_ballot, epoch;
    size_t admitted_bytes; /* bytes charged by repli_admit() */
    /* `accept` distinguishes ACCEPT from PREPARE. The next five mirror the flags
     * REPLI_PREPARE_DEEP, REPLI_PREPARE_WAITS, REPLI_PREPARE_READS, REPLI_PREPARE_CONFIRM and
     * REPLI_PREPARE_OWN_TRANSACTION. `reading_done_ballot` is set once the reads have advanced to
     * the last done ballot. */
    bool accept, deep, waits, has_reads, is_confirmation, is_own_transaction, reading_done_ballot;
    /* The arguments of REPLI_PREPARE_LEASE, or 0, and REPLI_PREPARE_INSISTS. */
    uint64_t lease_ns;
    enum repli_rank rank;
    bool insists;
    /* PREPARE only: the encoded conditions or read commands, and the proposer's mutation. */
    struct base_slice read_spec, mutation;
    struct base_reader read_spec_left; /* the part of `read_spec` that is yet to be read */
    size_t page_count;                 /* the reads of `read_spec` that have completed */
    uint64_t undecided_repairs;        /* repl->undecided_repairs before the first of them */
    bool needs_summary, reading_summary;
    struct model_mutation footprint; /* `mutation`, decoded */
    struct model_schema *schema;     /* holds `table` while a summary is needed */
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

/* Each of these ends the request and frees it. */

/* Sends request->promise. */
void repli_request_respond(struct repl *repl, struct repli_paxos_request *request);
/* Rejects the ballot, and reports `promised` as the one that the proposer must exceed. */
void repli_request_reject(struct repl *repl, struct repli_paxos_request *request,
                          uint64_t promised);
/* Sends the error `rc` with its text. */
void repli_request_fail(struct repl *repl, struct repli_paxos_request *request, int rc,
                        const char *text);
/* Sends no response. */
void repli_request_drop(struct repl *repl, struct repli_paxos_request *request);

#endif
