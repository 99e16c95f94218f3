/* Read admission control: a memory budget and fair scheduling for client reads on the event loop.
 *
 * A read holds each page that it builds from the replicas' responses until the rows are consumed.
 * All pages together may use `bytes_max`, and one client (connection) an eighth of that. A read
 * that does not fit waits. Waiting clients are admitted round-robin, and the reads of one client in
 * FIFO order, apart from small ones that may overtake. Small reads may exceed `bytes_max` by a
 * quarter, so that they proceed while full pages queue. A client that does not consume its
 * responses gets no further reads admitted.
 *
 * CPU time is shared too: a client's reads yield once a loop iteration has used up its time slice
 * of 300 µs.
 *
 * All functions run on the loop thread. */
#ifndef NODE_CLUSTER_READ_ADMISSION_H
#define NODE_CLUSTER_READ_ADMISSION_H

#include "node/cluster/service.h"

/* A read that takes at most this fraction of the budget may exceed its client's share while half of
 * the budget is free. One connection can thus keep a slow disk busy. */
enum { NODEI_SMALL_READS = 64 };

/* The state of one read, owned by the caller. Zero it and set the first three members. */
struct nodei_read_ticket {
    struct node_reader *reader; /* NULL for internal reads, which never wait */
    void (*on_resume)(struct nodei_read_ticket *ticket); /* the wait has ended: repeat the call */
    bool may_overtake; /* its statement needs no other read first, so it may pass them if small */
    TAILQ_ENTRY(nodei_read_ticket) in_reader;
    size_t wanted; /* bytes that it waits for; 0 if it has only yielded */
    size_t held;   /* bytes reserved by this read */
    /* `is_waiting` is set while the read is in its client's queue. The other two are set when it is
     * resumed: `is_admitted` lets the repeated nodei_read_try_reserve() succeed without a check,
     * and `was_resumed` does the same for the next nodei_read_try_next_page(). */
    bool is_waiting, is_admitted, was_resumed;
};

void nodei_read_admission_init(struct nodei_read_admission *admission, struct net_loop *loop,
                               struct base_clock *clock, size_t bytes_max);
/* Cancels the timer. No read may be waiting or holding memory. */
void nodei_read_admission_fini(struct nodei_read_admission *admission);

/* Requests permission to process one row. Returns false if the read must yield; `on_resume` is
 * called when it may continue. */
BASE_MUST bool nodei_read_try_next_row(struct nodei_read_admission *admission,
                                       struct nodei_read_ticket *ticket);
/* Requests permission to continue after a batch of rows, or to fetch another page after one that
 * produced no result. Like nodei_read_try_next_row, but checks the clock on every call. */
BASE_MUST bool nodei_read_try_next_page(struct nodei_read_admission *admission,
                                        struct nodei_read_ticket *ticket);
/* Reserves an estimated `bytes` for the read's first page. Returns false if the read must wait;
 * call this function again when `on_resume` is called. */
BASE_MUST bool nodei_read_try_reserve(struct nodei_read_admission *admission,
                                      struct nodei_read_ticket *ticket, size_t bytes);
/* Raises the reservation of an admitted client read to `bytes` if most of the budget and half of
 * the client's share remain free. Returns whether the read now holds that much. It never waits. */
BASE_MUST bool nodei_read_try_extend(struct nodei_read_admission *admission,
                                     struct nodei_read_ticket *ticket, size_t bytes);
/* Sets the read's reservation to the number of bytes that it actually holds. */
void nodei_read_set_reserved(struct nodei_read_admission *admission,
                             struct nodei_read_ticket *ticket, size_t bytes);
/* Ends the read, whether or not it is waiting, and releases its reservation. */
void nodei_read_release(struct nodei_read_admission *admission, struct nodei_read_ticket *ticket);

#endif
