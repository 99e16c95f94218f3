/* The executor port (base/executor.h) implemented with pthreads. A lane is the queue for one kind
 * of background job. Each lane has its own threads, so a sync never waits for a flush and a flush
 * never waits for a compaction.
 *
 * Invariants:
 *  1. A lane's first thread is started by node_executor_start(), or else by its first job. A
 *     further thread, up to the lane's limit, starts only when more jobs are ready than threads are
 *     free. If that fails, the lane's other threads run the jobs or, if it has none, the callers
 *     that wait for them.
 *  2. The threads block all signals, so the host's signal handlers run on the host's threads.
 *  3. A thread sleeps without a timeout, or until the earliest delayed job is due if there is one.
 *     An idle node therefore has no wake-ups (counted in node_lane_stats.wakeups).
 *  4. The jobs of a lane run round-robin, one step at a time, in the order of posting. A job is in
 *     one queue or on one thread at a time, and is not accessed after it returns DONE, because its
 *     submitter may have freed it.
 *  5. The flush, compaction and auth (password hashing) threads have a higher nice value than the
 *     host, so that requests take priority. The other threads keep the host's. All still get a
 *     share of a busy machine, so that writers do not stall on full memtables. A thread cannot
 *     regain priority without privileges, so a job that needs it moves to another lane.
 *  6. `cancelled` is called only by node_executor_close(), after the threads have exited, so no
 *     step runs concurrently with it. */
#include <errno.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <time.h>

#include "base/assert_locked.h"
#include "base/clock.h"
#include "base/err.h"
#include "node/os/latch.h"
#include "node/os/os.h"

#define READ_THREADS 32 /* the default limit of BASE_LANE_READ */
#define STACK_SIZE (1024u * 1024)
/* Nice increments. RocksDB uses 19 and Cassandra none; bench/clusterbench measures the effect on
 * the p99 latency of replicated writes. Flushes have the higher priority, because writers stall on
 * a flush sooner than on a compaction. */
enum { DEFAULT_NICE_INCREMENT = 10, COMPACTION_NICE_INCREMENT = 19 };

struct lane {
    pthread_mutex_t mutex;
    pthread_cond_t work;
    struct base_job *ready_head, **ready_end; /* FIFO */
    struct base_job *delayed;                 /* ascending by due_ns */
    uint64_t ready_count;
    bool stopping;
    pthread_t threads[NODE_LANE_THREADS_MAX]; /* stats.threads of them have been started */
    struct executor *executor;
    struct node_lane_stats stats;
};

struct executor {
    struct base_executor executor;
    struct lane lanes[BASE_LANE_COUNT];
    atomic_bool stopping; /* polled by jobs; each lane has its own flag under its mutex */
    /* For executor_wait(): */
    pthread_mutex_t done_mutex;
    pthread_cond_t done;
    /* Jobs completed so far, and that number when the latest wait returned. */
    uint64_t done_count, done_seen;
};

static struct executor *executor_of(struct base_executor *e)
{
    return BASE_CONTAINER(e, struct executor, executor);
}

static struct timespec timespec_at(uint64_t ns)
{
    return (struct timespec){.tv_sec = (time_t)(ns / 1000000000u),
                             .tv_nsec = (long)(ns % 1000000000u)};
}

static uint64_t add_saturating(uint64_t a, uint64_t b)
{
    return a > UINT64_MAX - b ? UINT64_MAX : a + b;
}

/* Queues. */

static void push_ready(struct lane *lane, struct base_job *job)
{
    BASE_ASSERT_LOCKED(&lane->mutex);

    job->next = NULL;
    *lane->ready_end = job;
    lane->ready_end = &job->next;
    lane->ready_count++;
}

static struct base_job *pop_ready(struct lane *lane)
{
    BASE_ASSERT_LOCKED(&lane->mutex);

    struct base_job *job = lane->ready_head;
    if (job) {
        lane->ready_head = job->next;
        if (!lane->ready_head)
            lane->ready_end = &lane->ready_head;
        job->next = NULL;
        BASE_ASSERT(lane->ready_count > 0);
        lane->ready_count--;
    }
    return job;
}

/* Adds the job to the ready queue, or to the delayed jobs if it has a delay. */
static void schedule_job(struct lane *lane, struct base_job *job)
{
    BASE_ASSERT_LOCKED(&lane->mutex);

    if (job->delay_ns == 0) {
        push_ready(lane, job);
        return;
    }
    job->due_ns = add_saturating(base_clock_mono(node_real_clock()).ns, job->delay_ns);
    struct base_job **at = &lane->delayed;
    while (*at && (*at)->due_ns <= job->due_ns)
        at = &(*at)->next;
    job->next = *at;
    *at = job;
}

static void promote_due_jobs(struct lane *lane, uint64_t now_ns)
{
    BASE_ASSERT_LOCKED(&lane->mutex);

    while (lane->delayed && lane->delayed->due_ns <= now_ns) {
        struct base_job *job = lane->delayed;
        lane->delayed = job->next;
        push_ready(lane, job);
    }
}

/* Worker threads. */

static void signal_job_done(struct executor *executor)
{
    pthread_mutex_lock(&executor->done_mutex);
    executor->done_count++;
    pthread_cond_broadcast(&executor->done);
    pthread_mutex_unlock(&executor->done_mutex);
}

/* Sleeps until a job is posted or the earliest delayed job is due. */
static void lane_sleep(struct lane *lane)
{
    BASE_ASSERT_LOCKED(&lane->mutex);

    if (lane->delayed) {
        struct timespec until = timespec_at(lane->delayed->due_ns);
        pthread_cond_timedwait(&lane->work, &lane->mutex, &until);
    } else {
        pthread_cond_wait(&lane->work, &lane->mutex);
    }
    lane->stats.wakeups++;
}

static void *lane_main(void *arg);

/* Adds a thread to the lane. */
static int lane_add_thread(struct lane *lane, struct base_err *err)
{
    BASE_ASSERT_LOCKED(&lane->mutex);

    static const char *const names[BASE_LANE_COUNT] = {"ringlet-sync",    "ringlet-flush",
                                                       "ringlet-compact", "ringlet-auth",
                                                       "ringlet-fetch",   "ringlet-catchup"};
    const int rc =
        node_thread_start(&lane->threads[lane->stats.threads], names[lane - lane->executor->lanes],
                          STACK_SIZE, lane_main, lane, err);
    lane->stats.threads += rc == BASE_OK;
    return rc;
}

/* Tries to add a thread if the lane has none, or if a ready job would have to wait for one and the
 * limit allows. */
static void lane_grow(struct lane *lane)
{
    BASE_ASSERT_LOCKED(&lane->mutex);

    const struct node_lane_stats *s = &lane->stats;
    bool has_enough = s->threads > 0 && lane->ready_count + s->active <= s->threads;
    if (!has_enough && s->threads < s->threads_max && !lane->stopping)
        lane_add_thread(lane, NULL);
}

/* Runs one step of the next ready job, or returns false if there is none. The lane's mutex is
 * released during the step. */
static bool run_next_step(struct lane *lane)
{
    BASE_ASSERT_LOCKED(&lane->mutex);

    if (lane->delayed)
        promote_due_jobs(lane, base_clock_mono(node_real_clock()).ns);
    struct base_job *job = pop_ready(lane);
    if (!job)
        return false;

    lane->stats.steps++;
    lane->stats.active++;
    if (lane->ready_head) { /* delayed jobs become ready without a post */
        pthread_cond_signal(&lane->work);
        lane_grow(lane);
    }

    pthread_mutex_unlock(&lane->mutex);
    enum base_step step_result = job->step(job);
    if (step_result != BASE_STEP_DONE && lane != &lane->executor->lanes[job->lane]) {
        job->delay_ns = step_result == BASE_STEP_WAIT ? job->delay_ns : 0;
        base_executor_post(&lane->executor->executor, job);
        step_result = BASE_STEP_DONE;
    }

    pthread_mutex_lock(&lane->mutex);
    lane->stats.active--;

    switch (step_result) {
    case BASE_STEP_DONE:
        lane->stats.pending--;
        lane->stats.completed++;
        pthread_mutex_unlock(&lane->mutex);
        signal_job_done(lane->executor);
        pthread_mutex_lock(&lane->mutex);
        break;
    case BASE_STEP_AGAIN:
        push_ready(lane, job);
        break;
    case BASE_STEP_WAIT:
        schedule_job(lane, job);
        break;
    }
    return true;
}

static void *lane_main(void *arg)
{
    struct lane *lane = arg;
    if (lane == &lane->executor->lanes[BASE_LANE_COMPACT])
        node_thread_lower_priority(COMPACTION_NICE_INCREMENT);
    else if (lane == &lane->executor->lanes[BASE_LANE_FLUSH] ||
             lane == &lane->executor->lanes[BASE_LANE_AUTH])
        node_thread_lower_priority(DEFAULT_NICE_INCREMENT);
    pthread_mutex_lock(&lane->mutex);
    while (!lane->stopping) {
        if (!run_next_step(lane))
            lane_sleep(lane);
    }
    pthread_mutex_unlock(&lane->mutex);
    return NULL;
}

int node_executor_start(struct base_executor *e, enum base_lane lane, struct base_err *err)
{
    struct lane *l = &executor_of(e)->lanes[lane];
    pthread_mutex_lock(&l->mutex);
    const int rc = l->stats.threads ? BASE_OK : lane_add_thread(l, err);
    pthread_mutex_unlock(&l->mutex);
    return rc;
}

int node_executor_start_for_store(struct base_executor *e, struct base_err *err)
{
    BASE_TRY(node_executor_start(e, BASE_LANE_SYNC, err));
    BASE_TRY(node_executor_start(e, BASE_LANE_FLUSH, err));
    BASE_TRY(node_executor_start(e, BASE_LANE_CATCH_UP, err));
    return node_executor_start(e, BASE_LANE_COMPACT, err);
}

void node_executor_set_threads_max(struct base_executor *e, enum base_lane lane, unsigned count)
{
    BASE_ASSERT(count >= 1 && count <= NODE_LANE_THREADS_MAX);
    struct lane *l = &executor_of(e)->lanes[lane];
    pthread_mutex_lock(&l->mutex);
    l->stats.threads_max = count;
    pthread_mutex_unlock(&l->mutex);
}

/* Executor operations. */

/* Queues a new job and finds a thread for it. */
static void enqueue_job(struct lane *lane, struct base_job *job)
{
    BASE_ASSERT_LOCKED(&lane->mutex);

    schedule_job(lane, job);
    lane->stats.pending++;
    pthread_cond_signal(&lane->work);

    /* A thread inherits the priority of its creator, so this lane grows from its own threads. */
    if (lane != &lane->executor->lanes[BASE_LANE_CATCH_UP] || !lane->stats.threads)
        lane_grow(lane);
}

static void executor_post(struct base_executor *e, struct base_job *job)
{
    BASE_ASSERT(job->lane >= 0 && job->lane < BASE_LANE_COUNT);
    BASE_ASSERT(job->step && job->cancelled);
    struct lane *lane = &executor_of(e)->lanes[job->lane];
    pthread_mutex_lock(&lane->mutex);
    enqueue_job(lane, job);
    pthread_mutex_unlock(&lane->mutex);
}

static bool executor_withdraw(struct base_executor *e, struct base_job *job)
{
    struct lane *lane = &executor_of(e)->lanes[job->lane];
    pthread_mutex_lock(&lane->mutex);
    struct base_job **at = &lane->delayed;
    while (*at && *at != job)
        at = &(*at)->next;
    const bool found = *at != NULL;
    if (found) {
        *at = job->next;
        lane->stats.pending--;
    }
    pthread_mutex_unlock(&lane->mutex);
    return found;
}

static bool executor_stopping(struct base_executor *e)
{
    return atomic_load_explicit(&executor_of(e)->stopping, memory_order_relaxed);
}

/* Runs a step of each lane that could start no thread. Returns whether there was any. */
static bool run_stranded_jobs(struct executor *executor)
{
    bool has_run = false;
    for (struct lane *lane = executor->lanes; lane < executor->lanes + BASE_LANE_COUNT; lane++) {
        pthread_mutex_lock(&lane->mutex);
        if (!lane->stats.threads && !lane->stats.active && !lane->stopping && run_next_step(lane)) {
            has_run = true;
            pthread_cond_signal(&lane->work); /* a thread may have started during the step */
        }
        pthread_mutex_unlock(&lane->mutex);
    }
    return has_run;
}

/* Waits until a job completes or the timeout expires. Returns immediately if a job has completed
 * since the previous wait returned, because that job may have satisfied the caller's condition
 * after the caller checked it. */
static void executor_wait(struct base_executor *e, uint64_t timeout_ns)
{
    struct executor *executor = executor_of(e);
    if (run_stranded_jobs(executor))
        return;
    struct timespec until =
        timespec_at(add_saturating(base_clock_mono(node_real_clock()).ns, timeout_ns));
    pthread_mutex_lock(&executor->done_mutex);
    uint64_t count = executor->done_count;
    int rc = 0;
    if (executor->done_seen == count)
        while (executor->done_count == count && rc != ETIMEDOUT)
            rc = pthread_cond_timedwait(&executor->done, &executor->done_mutex, &until);
    executor->done_seen = executor->done_count;
    pthread_mutex_unlock(&executor->done_mutex);
}

/* One call of run_parallel. Its job is an invitation to help, which each thread that joins passes
 * on while calls remain. Unlike other jobs, it therefore runs on several threads at once. Calls
 * that return quickly wake few threads. The lane's mutex protects `next` and `workers`. */
struct parallel_run {
    struct base_job job;
    struct lane *lane;
    void (*run)(void *ctx, size_t i);
    void *ctx;
    size_t count, next;
    unsigned workers; /* the caller, and the invitations that are queued or being served */
    pthread_cond_t worker_left;
};

static enum base_step join_parallel_run(struct base_job *job)
{
    struct parallel_run *p = BASE_CONTAINER(job, struct parallel_run, job);
    struct lane *lane = p->lane;

    pthread_mutex_lock(&lane->mutex);
    if (p->next + 1 < p->count) {
        p->workers++;
        enqueue_job(lane, job);
    }

    while (p->next < p->count) {
        const size_t i = p->next++;
        pthread_mutex_unlock(&lane->mutex);
        p->run(p->ctx, i);
        pthread_mutex_lock(&lane->mutex);
    }

    p->workers--;
    pthread_cond_signal(&p->worker_left);
    pthread_mutex_unlock(&lane->mutex);
    return BASE_STEP_DONE;
}

static void executor_run_parallel(struct base_executor *e, void (*run)(void *ctx, size_t i),
                                  void *ctx, size_t count)
{
    struct lane *lane = &executor_of(e)->lanes[BASE_LANE_READ];
    struct parallel_run p = {{.step = join_parallel_run}, lane, run, ctx, count, .workers = 1};
    pthread_cond_init(&p.worker_left, NULL);
    join_parallel_run(&p.job);

    /* One rotation of the queue removes an invitation that no thread has accepted. */
    pthread_mutex_lock(&lane->mutex);
    for (uint64_t left = lane->ready_count; left > 0; left--) {
        struct base_job *job = pop_ready(lane);
        if (job != &p.job)
            push_ready(lane, job);
        p.workers -= job == &p.job;
        lane->stats.pending -= job == &p.job;
    }

    while (p.workers)
        pthread_cond_wait(&p.worker_left, &lane->mutex);
    pthread_mutex_unlock(&lane->mutex);
    pthread_cond_destroy(&p.worker_left);
}

static const struct base_executor_ops executor_ops = {
    .post = executor_post,
    .stopping = executor_stopping,
    .wait = executor_wait,
    .withdraw = executor_withdraw,
    .run_parallel = executor_run_parallel,
};

void node_executor_get_stats(struct base_executor *e, enum base_lane lane,
                             struct node_lane_stats *stats)
{
    struct lane *l = &executor_of(e)->lanes[lane];
    pthread_mutex_lock(&l->mutex);
    *stats = l->stats;
    for (const struct base_job *job = l->delayed; job; job = job->next)
        stats->pending -= job->is_timer;
    pthread_mutex_unlock(&l->mutex);
}

int node_executor_open(struct base_executor **out, struct base_err *err)
{
    *out = NULL;
    struct executor *executor = calloc(1, sizeof *executor);
    if (!executor)
        return base_err_no_memory(err, "executor");
    executor->executor.ops = &executor_ops;

    pthread_mutex_init(&executor->done_mutex, NULL);
    node_cond_init(&executor->done);

    for (int i = 0; i < BASE_LANE_COUNT; i++) {
        struct lane *lane = &executor->lanes[i];
        lane->executor = executor;
        lane->ready_end = &lane->ready_head;
        lane->stats.threads_max = i == BASE_LANE_READ ? READ_THREADS : 1;
        pthread_mutex_init(&lane->mutex, NULL);
        node_cond_init(&lane->work);
    }
    *out = &executor->executor;
    return BASE_OK;
}

static void cancel_all(struct base_job *job)
{
    while (job) {
        struct base_job *next = job->next;
        job->next = NULL;
        job->cancelled(job);
        job = next;
    }
}

void node_executor_close(struct base_executor *e)
{
    if (!e)
        return;
    struct executor *executor = executor_of(e);

    /* All lanes are asked to stop before any thread is joined, so that they finish in parallel. */
    atomic_store(&executor->stopping, true);
    for (int i = 0; i < BASE_LANE_COUNT; i++) {
        struct lane *lane = &executor->lanes[i];
        pthread_mutex_lock(&lane->mutex);
        lane->stopping = true;
        pthread_cond_broadcast(&lane->work);
        pthread_mutex_unlock(&lane->mutex);
    }

    for (int i = 0; i < BASE_LANE_COUNT; i++) {
        const struct lane *lane = &executor->lanes[i];
        for (uint64_t k = 0; k < lane->stats.threads; k++) {
            BASE_ASSERT(!pthread_equal(pthread_self(), lane->threads[k]));
            pthread_join(lane->threads[k], NULL);
        }
    }

    for (int i = 0; i < BASE_LANE_COUNT; i++) {
        struct lane *lane = &executor->lanes[i];
        cancel_all(lane->ready_head);
        cancel_all(lane->delayed);
        pthread_cond_destroy(&lane->work);
        pthread_mutex_destroy(&lane->mutex);
    }

    pthread_cond_destroy(&executor->done);
    pthread_mutex_destroy(&executor->done_mutex);
    free(executor);
}
