/* The offload thread and its job queue (offload.h).
 *
 * Invariants:
 *  1. The thread owns a job from its submission until `done`. `done` runs on the loop, for one job
 *     per iteration.
 *  2. Jobs are ordered by start-time fair queueing: a submitter's n-th waiting job runs after the
 *     n-th job of every submitter that was already waiting.
 *  3. The thread starts with the first job, blocks all signals, and sleeps without a timeout. */
#include "node/cluster/offload.h"

enum { STACK_SIZE = 1 << 20 }; /* enough for the parser's deepest recursion */

/* Calls `done` for the oldest finished job. Runs on the loop thread. */
static void deliver_result(struct net_task *task)
{
    struct nodei_offload *work = BASE_CONTAINER(task, struct nodei_offload, task);
    pthread_mutex_lock(&work->mutex);
    struct node_offload_job *job = work->done;
    BASE_ASSERT(job && work->pending > 0); /* the task is posted only for a finished job */
    if (!(work->done = job->next))
        work->done_end = &work->done;
    bool more = work->posted = work->done != NULL;
    pthread_mutex_unlock(&work->mutex);
    if (more) /* one job per loop iteration */
        net_loop_post(work->loop, &work->task);
    work->pending--;
    job->done(job);
}

static void *run_offload_thread(void *ctx)
{
    struct nodei_offload *work = ctx;
    pthread_mutex_lock(&work->mutex);
    for (;;) {
        struct node_offload_job *job = work->waiting;
        if (!job) {
            if (work->stopping)
                break;
            pthread_cond_wait(&work->wake, &work->mutex);
            continue;
        }

        work->waiting = job->next;
        work->turn = job->turn;
        pthread_mutex_unlock(&work->mutex);
        job->run(job);
        pthread_mutex_lock(&work->mutex);

        job->next = NULL;
        *work->done_end = job;
        work->done_end = &job->next;
        if (!work->posted) {
            work->posted = true;
            net_loop_post(work->loop, &work->task);
        }
    }
    pthread_mutex_unlock(&work->mutex);
    return NULL;
}

void nodei_offload_init(struct nodei_offload *work, struct net_loop *loop)
{
    *work = (struct nodei_offload){.loop = loop, .task.run = deliver_result};
    work->done_end = &work->done;
    pthread_mutex_init(&work->mutex, NULL);
    pthread_cond_init(&work->wake, NULL);
}

bool node_offload_submit(struct nodei_offload *work, struct node_offload_job *job, uint64_t *turn)
{
    if (!work->started)
        work->started = node_thread_start(&work->thread, "ringlet-long", STACK_SIZE,
                                          run_offload_thread, work, NULL) == BASE_OK;
    if (!work->started)
        return false;
    work->pending++;
    pthread_mutex_lock(&work->mutex);
    *turn = job->turn = (*turn > work->turn ? *turn : work->turn) + 1;
    struct node_offload_job **at = &work->waiting;
    while (*at && (*at)->turn <= job->turn)
        at = &(*at)->next;
    job->next = *at;
    *at = job;
    pthread_mutex_unlock(&work->mutex);
    pthread_cond_signal(&work->wake);
    return true;
}

void nodei_offload_fini(struct nodei_offload *work)
{
    if (!work->loop) /* never initialized, as on a coordinator-only node */
        return;
    BASE_ASSERT(work->pending == 0);
    pthread_mutex_lock(&work->mutex);
    work->stopping = true;
    pthread_mutex_unlock(&work->mutex);
    pthread_cond_signal(&work->wake);
    if (work->started)
        pthread_join(work->thread, NULL);
    pthread_mutex_destroy(&work->mutex);
    pthread_cond_destroy(&work->wake);
}
