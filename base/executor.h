/* Executor port for background work. lsm/ and the cluster logic start no threads; they post jobs.
 * The production implementation, node/os/executor.c, is a pool whose threads start with the first
 * job and sleep without a timeout when idle. The simulated one, tests/lib/sim_executor.c, runs jobs
 * on one thread in an order determined by a seed.
 *
 * Jobs are resumable. `step` does a bounded amount of work (about a millisecond or a mebibyte) and
 * returns whether to continue. Between steps the executor may run other jobs or begin to stop,
 * which base_executor_stopping() reports. An unfinished job is then dropped without further steps,
 * so a job must change durable state only in complete, atomic operations.
 *
 * The steps of one job run one after another, but not always on the same thread. Steps of different
 * jobs may run concurrently, also within a lane. */
#ifndef BASE_EXECUTOR_H
#define BASE_EXECUTOR_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

enum base_step {
    BASE_STEP_DONE,  /* finished; the submitter may free the job or post it again */
    BASE_STEP_AGAIN, /* call again soon */
    BASE_STEP_WAIT,  /* call again no earlier than job->delay_ns from now */
};

struct base_job {
    enum base_step (*step)(struct base_job *job);
    /* Called once, instead of further steps, when the executor stops before the job is done. */
    void (*cancelled)(struct base_job *job);
    const char *name;  /* static string, for metrics and messages */
    uint64_t delay_ns; /* minimum delay before the first step; see also BASE_STEP_WAIT */
    int lane;          /* enum base_lane; a step may change it for the following ones */
    bool is_timer;     /* statistics do not count the job as pending during its delay */
    /* Owned by the executor while posted: */
    struct base_job *next;
    uint64_t due_ns;
};

/* The executor's worker queues. */
enum base_lane {
    BASE_LANE_SYNC,     /* commit log syncs, which never queue behind long jobs */
    BASE_LANE_FLUSH,    /* memtable flushes */
    BASE_LANE_COMPACT,  /* compaction, index builds */
    BASE_LANE_AUTH,     /* password hashing, which deliberately takes tens of milliseconds */
    BASE_LANE_READ,     /* the calls of `run_parallel` */
    BASE_LANE_CATCH_UP, /* the work of BASE_LANE_COMPACT at normal priority, while it is behind */
    BASE_LANE_COUNT,
};

struct base_executor {
    const struct base_executor_ops *ops;
};
struct base_executor_ops {
    /* Queues a job, which must not already be posted. May be called from any thread, including from
     * a step. Never blocks and never runs the step in the caller. */
    void (*post)(struct base_executor *executor, struct base_job *job);
    /* Returns whether the executor has begun to shut down. */
    bool (*stopping)(struct base_executor *executor);
    /* Lets background work progress while the caller waits for it (backpressure, close). The
     * production implementation only sleeps, until some job finishes or `timeout_ns` elapses. The
     * simulated one runs a step. */
    void (*wait)(struct base_executor *executor, uint64_t timeout_ns);
    /* Takes back a job that is waiting for its delay, and returns true; neither of its callbacks
     * runs. Returns false if the job is not posted, or if its next step is running or about to. */
    bool (*withdraw)(struct base_executor *executor, struct base_job *job);
    /* Calls `run` once for each i below `count`, in any order, and returns when all calls have
     * returned. They may wait for the disk. The caller shares them with the free threads of
     * BASE_LANE_READ, so it never waits for the work of another caller, and cannot fail. */
    void (*run_parallel)(struct base_executor *executor, void (*run)(void *ctx, size_t i),
                         void *ctx, size_t count);
};
static inline void base_executor_post(struct base_executor *e, struct base_job *job)
{
    e->ops->post(e, job);
}
static inline bool base_executor_stopping(struct base_executor *e)
{
    return e->ops->stopping(e);
}
static inline void base_executor_wait(struct base_executor *e, uint64_t timeout_ns)
{
    e->ops->wait(e, timeout_ns);
}
static inline bool base_executor_withdraw(struct base_executor *e, struct base_job *job)
{
    return e->ops->withdraw(e, job);
}

#endif
