/* A simulated client process and its connections to the replicated database. It implements the
 * host port, runs the background tasks as coroutines, and passes requests on to a store, subject to
 * the faults of the process. */
#ifndef TESTS_SIM_DATABASE_PROCESS_H
#define TESTS_SIM_DATABASE_PROCESS_H

#include "features/pages/protocol/protocol.h"
#include "tests/sim/database/coroutine.h"

/* The time of a correct clock when the world begins. */
#define DBS_TIME_ORIGIN_MS UINT64_C(1767225600000)

/* What the processes connect to. */
struct dbs_cluster {
    struct pages_store store; /* shared by all threads, so it must be reentrant */
    unsigned generation;      /* counts how often the tables have been replaced */

    /* If the store has a leader, each connection is of one of three kinds. It uses only the plain
     * requests, or the leader without leases, or leases too. */
    unsigned plain_percent, unleased_percent;
    uint64_t leased_reads, leader_commits, plain_commits; /* the last two count rows of the log */
};

struct dbs_process {
    struct cluster_world *w;
    struct dbs_cluster *cluster;
    struct pages_cache *cache;
    struct base_clock clock, lease_clock;
    int64_t lease_rate_ppm; /* by which the lease clock is fast */
    struct base_random random;
    unsigned connection_count;

    /* A test injects faults by setting the remaining members. Times are those of the world.
     *
     * The threads of a dead process run on so that they free their memory, but they send nothing,
     * and their results must be ignored. */
    bool is_dead;
    uint64_t paused_until_ns, partitioned_until_ns, cancelled_until_ns;
    uint64_t exhausted_until_ns; /* it has no temporary space, and cannot start threads */
    uint64_t mono_offset_ns;     /* may only grow */
    int64_t wall_offset_us;
    uint64_t suspended_until_ns, suspended_ns; /* see dbs_process_suspend() */
};

#define DBS_CLOCK_JUMP_MS (UINT64_C(30) * 86400000)

/* The requests that one thread has made. */
struct dbs_counts {
    uint64_t head_reads, swaps, fetches, puts, deletions, leader_calls, bytes_read;
};

/* The store of one thread. */
struct dbs_port {
    struct pages_store store;
    struct dbs_connection *connection;
    struct dbs_counts counts;
    bool is_bound;
    unsigned generation; /* of the tables to which its first request has bound it */
};

struct dbs_task {
    struct dbs_port port;
    struct dbs_coroutine *thread; /* NULL until the task is first scheduled */
    uint64_t due_ns;
    bool is_idle;
};

struct dbs_connection {
    struct pages_connection *db;
    struct dbs_process *process;
    char name[16];
    struct pages_host host;
    struct pages_limits limits;
    struct pages_store_ops ops; /* of its ports */
    struct dbs_port port;
    struct dbs_task tasks[PAGES_TASK_COUNT];
    bool is_closing;
    /* The start and the end of the last acknowledged write of the waitlist register. */
    uint64_t arrival_start_ns, arrival_end_ns;
};

void dbs_process_init(struct dbs_process *process, struct cluster_world *w,
                      struct dbs_cluster *cluster, size_t cache_bytes);
/* All connections must have been closed. */
void dbs_process_fini(struct dbs_process *process);
/* Sleeps for `ns`, and then for as long as the process is paused. */
void dbs_process_sleep(struct dbs_process *process, uint64_t ns);
/* Pauses the process, and stops its monotonic clock but not its lease clock for that time. */
void dbs_process_suspend(struct dbs_process *process, uint64_t ns);

/* Opens a connection, whose requests appear in the trace under `name`. */
struct dbs_connection *dbs_connect(struct dbs_process *process, const char *name,
                                   const struct pages_limits *limits);
/* Leaves the queue of writers, stops the tasks, and frees the connection. */
void dbs_disconnect(struct dbs_connection *connection);

#endif
