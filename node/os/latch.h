/* A countdown latch, as in C++20 and Java: threads wait until other threads have counted it down to
 * zero. It is used once. All that a thread wrote before it counted down is visible to a waiter that
 * has seen zero.
 *
 * Any thread may count down or wait. A waiter that has seen zero may finalize and free the latch at
 * once, provided that no other thread waits. */
#ifndef NODE_OS_LATCH_H
#define NODE_OS_LATCH_H

#include <pthread.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define NODE_LATCH_FOREVER UINT64_MAX

struct node_latch {
    pthread_mutex_t mutex; /* protects `count` */
    pthread_cond_t reached_zero;
    size_t count;
};

/* Initializes a condition variable whose timeouts refer to CLOCK_MONOTONIC. */
void node_cond_init(pthread_cond_t *cond);

void node_latch_init(struct node_latch *latch, size_t count);
void node_latch_fini(struct node_latch *latch);
/* Subtracts `by`, which may be 0 and must not exceed the remaining count. */
void node_latch_count_down(struct node_latch *latch, size_t by);
/* Blocks until the count is zero or `timeout_ns` has passed on the monotonic clock, and returns
 * whether the count is zero. The timeout may be NODE_LATCH_FOREVER. */
bool node_latch_wait(struct node_latch *latch, uint64_t timeout_ns);

#endif
