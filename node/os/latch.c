/* A countdown latch on a condition variable (latch.h). */
#include "node/os/latch.h"

#include <time.h>

#include "base/err.h"

#define SECOND_NS 1000000000

void node_cond_init(pthread_cond_t *cond)
{
    pthread_condattr_t attributes;
    pthread_condattr_init(&attributes);
    pthread_condattr_setclock(&attributes, CLOCK_MONOTONIC);
    pthread_cond_init(cond, &attributes);
    pthread_condattr_destroy(&attributes);
}

void node_latch_init(struct node_latch *latch, size_t count)
{
    node_cond_init(&latch->reached_zero);
    pthread_mutex_init(&latch->mutex, NULL);
    latch->count = count;
}

void node_latch_fini(struct node_latch *latch)
{
    pthread_cond_destroy(&latch->reached_zero);
    pthread_mutex_destroy(&latch->mutex);
}

/* The broadcast precedes the unlock, because a waiter may free the latch right after that. */
void node_latch_count_down(struct node_latch *latch, size_t by)
{
    pthread_mutex_lock(&latch->mutex);
    BASE_ASSERT(by <= latch->count);
    if ((latch->count -= by) == 0)
        pthread_cond_broadcast(&latch->reached_zero);
    pthread_mutex_unlock(&latch->mutex);
}

bool node_latch_wait(struct node_latch *latch, uint64_t timeout_ns)
{
    struct timespec until;
    clock_gettime(CLOCK_MONOTONIC, &until);
    until.tv_nsec += (long)(timeout_ns % SECOND_NS);
    until.tv_sec += (time_t)(timeout_ns / SECOND_NS) + until.tv_nsec / SECOND_NS;
    until.tv_nsec %= SECOND_NS;

    pthread_mutex_lock(&latch->mutex);
    for (int rc = 0; latch->count > 0 && rc == 0;)
        rc = timeout_ns == NODE_LATCH_FOREVER
                 ? pthread_cond_wait(&latch->reached_zero, &latch->mutex)
                 : pthread_cond_timedwait(&latch->reached_zero, &latch->mutex, &until);
    const bool is_zero = latch->count == 0;
    pthread_mutex_unlock(&latch->mutex);
    return is_zero;
}
