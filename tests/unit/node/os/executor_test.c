/* Tests the executor. Without these tests, a long compaction could delay a commit log sync, a
 * shutdown could silently lose a job, or an idle node could wake up needlessly. */
#include <limits.h>
#include <pthread.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/resource.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/err.h"
#include "node/os/latch.h"
#include "node/os/os.h"
#include "tests/lib/ck.h"

static struct base_executor *executor;
static struct base_err err;

static void setup(void)
{
    ck_assert_int_eq(node_executor_open(&executor, &err), 0);
}

static uint64_t now_ns(void)
{
    return base_clock_mono(node_real_clock()).ns;
}

struct counting_job {
    struct base_job job;
    int steps_wanted;
    enum base_step between; /* result of every step but the last */
    /* If they are not NULL, the first step counts `began` down, and then waits for `gate`. */
    struct node_latch *began, *gate;
    int nice;
    atomic_int steps, cancelled, done;
    _Atomic uint64_t last_ns;
};

static enum base_step counting_step(struct base_job *job)
{
    struct counting_job *c = BASE_CONTAINER(job, struct counting_job, job);
    if (c->steps == 0 && c->began)
        node_latch_count_down(c->began, 1);
    if (c->steps == 0 && c->gate)
        node_latch_wait(c->gate, NODE_LATCH_FOREVER);

    c->last_ns = now_ns();
    if (atomic_fetch_add(&c->steps, 1) + 1 < c->steps_wanted)
        return c->between;
    c->done = 1;
    return BASE_STEP_DONE;
}

static void counting_cancelled(struct base_job *job)
{
    BASE_CONTAINER(job, struct counting_job, job)->cancelled++;
}

static struct counting_job counting(int lane, int steps)
{
    return (struct counting_job){.job = {.step = counting_step,
                                         .cancelled = counting_cancelled,
                                         .name = "count",
                                         .lane = lane},
                                 .steps_wanted = steps,
                                 .between = BASE_STEP_AGAIN};
}

static void wait_done(struct counting_job *job)
{
    for (int i = 0; i < 60000 && !job->done; i++)
        base_executor_wait(executor, 10000000);
    ck_assert_int_eq(job->done, 1);
}

TEST_GROUP(.setup = setup, .timeout_s = 30);

TEST(runs_to_the_end)
{
    struct counting_job a = counting(BASE_LANE_SYNC, 1), b = counting(BASE_LANE_FLUSH, 100),
                        c = counting(BASE_LANE_COMPACT, 3);
    base_executor_post(executor, &a.job);
    base_executor_post(executor, &b.job);
    base_executor_post(executor, &c.job);
    wait_done(&a);
    wait_done(&b);
    wait_done(&c);
    ck_assert_int_eq(b.steps, 100);
    node_executor_close(executor);
    ck_assert_int_eq(a.cancelled + b.cancelled + c.cancelled, 0);
}

/* A busy queue does not delay the other queues, and jobs in the same queue alternate. */
TEST(lanes_do_not_wait_for_each_other)
{
    struct counting_job slow = counting(BASE_LANE_COMPACT, INT_MAX),
                        quick = counting(BASE_LANE_COMPACT, 1);
    struct counting_job sync = counting(BASE_LANE_SYNC, 1), flush = counting(BASE_LANE_FLUSH, 1);
    struct node_latch began, gate;
    node_latch_init(slow.began = &began, 1);
    node_latch_init(slow.gate = &gate, 1);
    base_executor_post(executor, &slow.job);
    node_latch_wait(&began, NODE_LATCH_FOREVER);

    base_executor_post(executor, &sync.job);
    base_executor_post(executor, &flush.job);
    base_executor_post(executor, &quick.job);
    wait_done(&sync);
    wait_done(&flush);
    ck_assert_int_eq(slow.steps + quick.steps, 0);

    node_latch_count_down(&gate, 1);
    wait_done(&quick);
    ck_assert_int_eq(slow.done, 0);
    node_executor_close(executor);
    ck_assert_int_eq(slow.cancelled, 1);
    node_latch_fini(&began);
    node_latch_fini(&gate);
}

TEST(delays_are_kept)
{
    struct counting_job late = counting(BASE_LANE_SYNC, 1), later = counting(BASE_LANE_SYNC, 2),
                        now = counting(BASE_LANE_SYNC, 1);
    uint64_t start = now_ns();
    later.job.delay_ns = 80000000;
    later.between = BASE_STEP_WAIT; /* 80 ms, then 80 ms again */
    base_executor_post(executor, &later.job);
    late.job.delay_ns = 40000000;
    base_executor_post(executor, &late.job);
    base_executor_post(executor, &now.job);
    uint64_t posted = now_ns();
    wait_done(&now);
    wait_done(&late);
    wait_done(&later);
    ck_assert_uint_ge(late.last_ns - start, 40000000);
    ck_assert_uint_ge(later.last_ns - start, 160000000);
    if (posted - start < 40000000) /* otherwise posting was too slow to fix the order */
        ck_assert(now.last_ns <= late.last_ns && late.last_ns <= later.last_ns);
    node_executor_close(executor);
}

TEST(idle_means_no_wakeups)
{
    struct node_lane_stats before, after;
    node_executor_get_stats(executor, BASE_LANE_SYNC, &before);
    ck_assert(before.threads == 0); /* the thread starts with the first job */
    struct counting_job a = counting(BASE_LANE_SYNC, 1);
    base_executor_post(executor, &a.job);
    wait_done(&a);
    do {
        base_executor_wait(executor, 10000000);
        node_executor_get_stats(executor, BASE_LANE_SYNC, &before);
    } while (before.pending); /* a job is pending until its step has returned */
    ck_assert(before.threads == 1);

    /* A periodic wake-up shows only over an interval. The lane must sleep through that of another
     * lane's timer, however long the machine takes for it. */
    struct counting_job timer = counting(BASE_LANE_FLUSH, 1);
    timer.job.delay_ns = 300000000;
    base_executor_post(executor, &timer.job);
    wait_done(&timer);

    node_executor_get_stats(executor, BASE_LANE_SYNC, &after);
    ck_assert_uint_eq(before.wakeups, after.wakeups);
    node_executor_get_stats(executor, BASE_LANE_COMPACT, &after);
    ck_assert(after.threads == 0);
    node_executor_close(executor);
}

TEST(stop_cancels_what_is_left)
{
    struct counting_job running = counting(BASE_LANE_FLUSH, INT_MAX),
                        queued = counting(BASE_LANE_FLUSH, INT_MAX);
    struct counting_job delayed = counting(BASE_LANE_SYNC, 1);
    struct node_latch began;
    node_latch_init(running.began = &began, 1);
    delayed.job.delay_ns = UINT64_MAX;
    base_executor_post(executor, &running.job);
    base_executor_post(executor, &queued.job);
    base_executor_post(executor, &delayed.job);
    node_latch_wait(&began, NODE_LATCH_FOREVER);

    node_executor_close(executor);
    node_latch_fini(&began);
    ck_assert_int_eq(running.cancelled, 1);
    ck_assert_int_eq(queued.cancelled, 1);
    ck_assert_int_eq(delayed.cancelled, 1);
    ck_assert_int_eq(delayed.steps, 0);
}

TEST(waiting_ends_at_the_timeout)
{
    base_executor_wait(executor, 0);
    uint64_t start = now_ns();
    base_executor_wait(executor, 50000000);
    ck_assert_uint_ge(now_ns() - start, 49000000);
    node_executor_close(executor);
}

TEST(a_latch_opens_only_at_zero)
{
    struct node_latch latch;
    node_latch_init(&latch, 3);
    node_latch_count_down(&latch, 2);

    const uint64_t start = now_ns();
    ck_assert(!node_latch_wait(&latch, 1000000));
    ck_assert_uint_ge(now_ns() - start, 1000000);

    node_latch_count_down(&latch, 1);
    ck_assert(node_latch_wait(&latch, 0) && node_latch_wait(&latch, NODE_LATCH_FOREVER));
    node_latch_fini(&latch);
    node_executor_close(executor);
}

/* A job that posts another and frees itself, as flushes and compactions do. */
struct chain_job {
    struct base_job job;
    int left;
    atomic_int *count;
};
static enum base_step chain_step(struct base_job *job)
{
    struct chain_job *c = BASE_CONTAINER(job, struct chain_job, job);
    if (c->left > 0) {
        struct chain_job *next = malloc(sizeof *next);
        *next = *c;
        next->left--;
        next->job.lane = (c->job.lane + 1) % BASE_LANE_COUNT;
        base_executor_post(executor, &next->job);
    }
    ++*c->count;
    free(c);
    return BASE_STEP_DONE;
}
static void chain_cancelled(struct base_job *job)
{
    free(BASE_CONTAINER(job, struct chain_job, job));
}

static void *post_chains(void *arg)
{
    for (int i = 0; i < 20; i++) {
        struct chain_job *c = malloc(sizeof *c);
        *c = (struct chain_job){.job = {.step = chain_step,
                                        .cancelled = chain_cancelled,
                                        .name = "chain",
                                        .lane = i % BASE_LANE_COUNT},
                                .left = 99,
                                .count = arg};
        base_executor_post(executor, &c->job);
    }
    return NULL;
}

TEST(many_posters)
{
    atomic_int count = 0;
    pthread_t threads[4];
    for (int i = 0; i < 4; i++)
        ck_assert_int_eq(pthread_create(&threads[i], NULL, post_chains, &count), 0);
    for (int i = 0; i < 4; i++)
        pthread_join(threads[i], NULL);
    for (int i = 0; i < 100000 && count < 8000; i++)
        base_executor_wait(executor, 10000000);
    ck_assert_int_eq(count, 8000);
    node_executor_close(executor);
}

static enum base_step mask_step(struct base_job *job)
{
    struct counting_job *c = BASE_CONTAINER(job, struct counting_job, job);
    sigset_t mask;
    pthread_sigmask(SIG_SETMASK, NULL, &mask);
    c->steps = sigismember(&mask, SIGINT) && sigismember(&mask, SIGTERM) &&
               sigismember(&mask, SIGALRM) && sigismember(&mask, SIGUSR1);
    c->done = 1;
    return BASE_STEP_DONE;
}

TEST(worker_threads_block_signals)
{
    struct counting_job c = counting(BASE_LANE_SYNC, 1);
    c.job.step = mask_step;
    base_executor_post(executor, &c.job);
    wait_done(&c);
    ck_assert_int_eq(c.steps, 1);
    sigset_t mask;
    pthread_sigmask(SIG_SETMASK, NULL, &mask);
    ck_assert(!sigismember(&mask, SIGINT));
    node_executor_close(executor);
}

/* If `meeting` is not NULL, each call waits there for all others, which needs as many threads. */
struct parallel_calls {
    struct node_latch *meeting;
    int counts[64];
};

static void meet(struct node_latch *meeting)
{
    node_latch_count_down(meeting, 1);
    node_latch_wait(meeting, NODE_LATCH_FOREVER);
}

static void count_call(void *ctx, size_t i)
{
    struct parallel_calls *calls = ctx;
    if (calls->meeting)
        meet(calls->meeting);
    calls->counts[i]++;
}

TEST(parallel_calls_overlap_and_run_once)
{
    for (size_t round = 0; round < 300; round++) {
        struct node_latch meeting;
        struct parallel_calls calls = {.meeting = round % 65 == 16 ? &meeting : NULL};
        node_latch_init(&meeting, 16);
        executor->ops->run_parallel(executor, count_call, &calls, round % 65);
        node_latch_fini(&meeting);

        for (size_t i = 0; i < BASE_COUNT(calls.counts); i++)
            if (calls.counts[i] != (i < round % 65))
                ck_abort_msg("call %zu of round %zu ran %d times", i, round, calls.counts[i]);
    }
    node_executor_close(executor);
}

/* Moves to the lane for catching up, where it waits until a second job runs beside it. */
static enum base_step catch_up_step(struct base_job *job)
{
    if (job->lane == BASE_LANE_COMPACT) {
        job->lane = BASE_LANE_CATCH_UP;
        return BASE_STEP_AGAIN;
    }

    struct node_lane_stats stats;
    node_executor_get_stats(executor, BASE_LANE_CATCH_UP, &stats);
    if (stats.threads < 2)
        return BASE_STEP_AGAIN;

    struct counting_job *c = BASE_CONTAINER(job, struct counting_job, job);
    c->nice = getpriority(PRIO_PROCESS, 0);
    meet(c->gate);
    return BASE_STEP_DONE;
}

TEST(jobs_that_catch_up_have_the_priority_of_the_host)
{
    struct counting_job jobs[] = {counting(BASE_LANE_COMPACT, 1), counting(BASE_LANE_COMPACT, 1)};
    struct node_lane_stats stats = {0};
    ck_ok(node_executor_start_for_store(executor, &err), err);
    node_executor_set_threads_max(executor, BASE_LANE_CATCH_UP, 2);

    struct node_latch meeting;
    node_latch_init(&meeting, 2);
    for (size_t i = 0; i < 2; i++) {
        jobs[i].job.step = catch_up_step;
        jobs[i].gate = &meeting;
        base_executor_post(executor, &jobs[i].job);
    }

    while (stats.completed < 2) {
        base_executor_wait(executor, 1000000);
        node_executor_get_stats(executor, BASE_LANE_CATCH_UP, &stats);
    }
    for (size_t i = 0; i < 2; i++)
        ck_assert_int_eq(jobs[i].nice, getpriority(PRIO_PROCESS, 0));
    node_executor_close(executor);
    node_latch_fini(&meeting);
}
