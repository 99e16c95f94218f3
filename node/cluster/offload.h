/* Offload thread for slow, self-contained work, such as parsing and evaluating large client
 * requests, which would otherwise delay the event loop. Submitters are scheduled fairly. */
#ifndef NODE_CLUSTER_OFFLOAD_H
#define NODE_CLUSTER_OFFLOAD_H

#include <pthread.h>

#include "net/net.h"

struct nodei_offload_job {                       /* owned by the caller; must live until `done` */
    void (*run)(struct nodei_offload_job *job);  /* runs on the offload thread */
    void (*done)(struct nodei_offload_job *job); /* runs on the loop, in a later event */
    struct nodei_offload_job *next;
    uint64_t turn;
};
/* The offload thread and its queues. `mutex` protects the queues, `turn`, `stopping` and
 * `posted`. */
struct nodei_offload {
    struct net_loop *loop;
    size_t pending; /* jobs that await `done`; used only by the loop thread */
    pthread_mutex_t mutex;
    pthread_cond_t wake;
    pthread_t thread;
    bool started, stopping, posted;
    uint64_t turn; /* tag of the job that was started last */
    /* the jobs to run, and the finished jobs that await their callbacks */
    struct nodei_offload_job *waiting, *done, **done_end;
    struct net_task task; /* runs those callbacks; `posted` is set while it is scheduled */
};

void nodei_offload_init(struct nodei_offload *work, struct net_loop *loop);
/* Queues `job`. `turn` points to the submitter's fair-queueing tag: initialize it to 0 and pass it
 * with every job. Returns false if the thread cannot be started. Call on the loop thread. */
BASE_MUST bool nodei_offload_submit(struct nodei_offload *work, struct nodei_offload_job *job,
                                    uint64_t *turn);
/* Joins the thread. No job may be pending. */
void nodei_offload_fini(struct nodei_offload *work);

#endif
