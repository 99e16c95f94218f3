/* Tests that threads which wait for a loop may borrow it. Without these guarantees two threads
 * would run callbacks at once, a wait would never end, or work would stop after a loan. */
#include <pthread.h>

#include "net/net.h"
#include "tests/lib/ck.h"

static struct net_loop *loop;
static pthread_t owner;
static uint64_t callback_count; /* not atomic, because callbacks must not overlap */

static void *run_owner(void *ctx)
{
    if (net_loop_run(loop, NULL) != BASE_OK)
        abort();
    return ctx;
}

static void start(void)
{
    ck_assert_int_eq(net_loop_new(&loop, NULL), BASE_OK);
    net_loop_allow_loans(loop);
    callback_count = 0;
    ck_assert_int_eq(pthread_create(&owner, NULL, run_owner, NULL), 0);
}

static void stop(void)
{
    net_loop_stop(loop);
    pthread_join(owner, NULL);
    net_loop_free(loop);
}

/* A task that arms a timer, which completes the call. */
struct call {
    struct net_task task;
    struct net_timer timer;
    uint64_t delay_ns;
    pthread_t completed_by;
    sem_t done;
};

static void complete_call(struct net_timer *timer)
{
    struct call *call = BASE_CONTAINER(timer, struct call, timer);
    if (!net_loop_is_current(loop))
        abort();
    callback_count++;
    call->completed_by = pthread_self();
    sem_post(&call->done);
}

static void begin_call(struct net_task *task)
{
    struct call *call = BASE_CONTAINER(task, struct call, task);
    net_loop_arm(loop, &call->timer, call->delay_ns);
}

static void init_call(struct call *call, uint64_t delay_ns)
{
    *call =
        (struct call){.task.run = begin_call, .timer.fired = complete_call, .delay_ns = delay_ns};
    sem_init(&call->done, 0, 0);
}

/* Returns true if the calling thread completed the call itself. */
static bool make_call(uint64_t delay_ns)
{
    struct call call;
    init_call(&call, delay_ns);
    net_loop_post_awaited(loop, &call.task);
    if (!net_loop_await(loop, &call.done, UINT64_MAX) || net_loop_is_current(loop))
        abort();
    sem_destroy(&call.done);
    return pthread_equal(call.completed_by, pthread_self());
}

static void borrow_loop(void)
{
    while (!make_call(100000))
        continue;
}

TEST_GROUP(.setup = start, .teardown = stop, .timeout_s = 60);

/* Each call follows a pause, so none belongs to a series. The timer that the last one leaves behind
 * must still wake the owner. */
TEST(idle_loop_is_taken_and_given_back)
{
    struct call later;
    init_call(&later, 20000000);
    do
        usleep(5000);
    while (!make_call(100000));

    usleep(5000);
    net_loop_post_awaited(loop, &later.task);
    make_call(0);
    ck_assert_int_eq(sem_wait(&later.done), 0);
}

/* The owner takes the loop back for an ordinary task (0), and for an awaited one whose thread does
 * not come to wait (1). */
TEST_LOOP(work_continues_after_a_loan, 0, 2)
{
    struct call call;
    borrow_loop();
    init_call(&call, 0);
    (_i ? net_loop_post_awaited : net_loop_post)(loop, &call.task);
    ck_assert_int_eq(sem_wait(&call.done), 0);
    ck_assert(pthread_equal(call.completed_by, owner));
}

TEST(work_continues_after_a_timeout)
{
    struct call call;
    sem_t never;
    sem_init(&never, 0, 0);
    borrow_loop();
    init_call(&call, 50000000);
    net_loop_post_awaited(loop, &call.task);
    ck_assert(!net_loop_await(loop, &never, 10000000));
    ck_assert_int_eq(sem_wait(&call.done), 0);
}

static sem_t hook_ran;

static void post_hook_ran(struct net_hook *hook)
{
    (void)hook;
    sem_post(&hook_ran);
}

static void complete_with_deferred_hook(struct net_timer *timer)
{
    static struct net_hook hook = {.run = post_hook_ran};
    net_loop_schedule_hook(loop, &hook);
    net_loop_defer_hooks(loop);
    complete_call(timer);
}

TEST(deferred_hook_runs_without_another_loan)
{
    struct call call;
    sem_init(&hook_ran, 0, 0);
    do {
        borrow_loop();
        init_call(&call, 100000);
        call.timer.fired = complete_with_deferred_hook;
        net_loop_post_awaited(loop, &call.task);
        ck_assert(net_loop_await(loop, &call.done, UINT64_MAX));
        ck_assert_int_eq(sem_wait(&hook_ran), 0);
    } while (!pthread_equal(call.completed_by, pthread_self()));
}

enum { THREADS = 3, ROUNDS = 8, CALLS = 100 };

/* The pauses let each thread be alone at times, and overlap with the others at times. */
static void *call_in_bursts(void *ctx)
{
    for (unsigned round = 0; round < ROUNDS; round++) {
        for (unsigned i = 0; i < CALLS; i++)
            make_call(i % 50 == 49 ? 3000000 : i % 3 * 20000);
        usleep((useconds_t)(uintptr_t)ctx * 23000);
    }
    return NULL;
}

TEST(threads_share_the_loop)
{
    pthread_t threads[THREADS];
    for (uintptr_t i = 0; i < THREADS; i++)
        ck_assert_int_eq(pthread_create(&threads[i], NULL, call_in_bursts, (void *)(i + 1)), 0);
    for (size_t i = 0; i < THREADS; i++)
        pthread_join(threads[i], NULL);
    ck_assert_uint_eq(callback_count, THREADS * ROUNDS * CALLS);
    borrow_loop();
}
