/* Random readers and writers of the replicated database, in several processes that suffer faults.
 * They run on any store. They compare each byte that they read with the model (history.h), and
 * check the errors that they get and the order of their turns. */
#ifndef TESTS_SIM_DATABASE_CLIENTS_H
#define TESTS_SIM_DATABASE_CLIENTS_H

#include "tests/sim/database/history.h"
#include "tests/sim/database/process.h"

enum { DBS_PROCESSES_MAX = 4, DBS_CLIENTS_MAX = 8 };

/* The faults of a client process. */
enum dbs_fault {
    DBS_KILL,
    DBS_WALL_CLOCK,
    DBS_MONOTONIC_CLOCK,
    DBS_PAUSE,
    DBS_PARTITION,
    DBS_CANCEL,
    DBS_EXHAUSTION,
    DBS_FAULT_COUNT
};

/* A set of error codes is a mask of these. */
#define DBS_ERROR(name) (1u << BASE_E_##name)
/* What a slow or unreachable cluster may cause. */
#define DBS_OUTAGE_ERRORS (DBS_ERROR(UNAVAILABLE) | DBS_ERROR(UNKNOWN) | DBS_ERROR(CONFLICT))

struct dbs_options {
    unsigned processes, clients, writers; /* the first clients are the writers */
    uint64_t size_max, write_max;         /* in bytes, of the file and of one write */
    uint64_t think_max_ns;
    unsigned long_percent;  /* of transactions, which last for seconds */
    uint32_t retention_s;   /* the least that a client sets */
    unsigned burst_percent; /* of reads, which begin a series of short ones */
    bool reads_past;        /* this needs the store of store.h */
    bool purges, ends_turns;
    bool is_steady;       /* the writers commit all the time, with the default limits */
    bool has_clock_jumps; /* of the servers, which expire the history early */
    bool faults[DBS_FAULT_COUNT];
    uint64_t fault_interval_ns, fault_max_ns;
    /* Faults also strike while nobody writes, and half of the pauses are suspensions. */
    bool tests_leases;
    bool has_plain_readers; /* only the connections of writers may use a leader */
    /* The errors that the store and the caller's own faults may cause. If no fault may cause any,
     * the timing of turns is checked too. */
    unsigned allowed_errors;
};

struct dbs_client {
    struct dbs_clients *all;
    char name[16];
    bool is_writer;
    struct dbs_process *process;
    struct dbs_connection *connection;
    struct dbs_coroutine *thread;
    struct dbs_version *snapshot; /* the last one of this connection, or NULL */
    bool must_reconnect;

    /* The current transaction. */
    struct dbs_start start;
    uint64_t start_ns, busy_until_ns;
    bool is_waiting, has_turn;
    unsigned overtaken;   /* the turns of others since its arrival */
    uint64_t work_end_ns; /* when it last stopped waiting or writing; PAGES_NEVER until then */
    struct base_err err;
};

struct dbs_clients {
    struct cluster_world *w;
    struct dbs_cluster *cluster;
    struct dbs_options options;
    struct dbs_history history;
    struct dbs_process processes[DBS_PROCESSES_MAX];
    struct dbs_client clients[DBS_CLIENTS_MAX];
    struct cluster_event next_fault;
    bool is_stopping;
    unsigned holders;              /* the live clients that believe that they have the turn */
    uint64_t dead_writer_until_ns; /* until then, a killed writer may seem to be at work */
    uint64_t progress_ns;          /* when a turn last ended, or a process was killed */
    uint64_t purge_started, purge_finished; /* the greatest sequence of such a purge */
    uint64_t transactions, commits, bytes_checked, errors[32];
};

/* Draws all options except `allowed_errors`. Each fault is enabled in `fault_percent` of the runs.
 */
struct dbs_options dbs_draw_options(struct rng *rng, unsigned fault_percent);
void dbs_print_options(const struct dbs_options *options);

/* Starts the clients and their faults on an empty store. They run whenever the world does. */
struct dbs_clients *dbs_clients_start(struct cluster_world *w, struct dbs_cluster *cluster,
                                      const struct dbs_options *options);
/* Ends the faults, and waits until each client has finished its transaction and disconnected. */
void dbs_clients_join(struct dbs_clients *all);
void dbs_clients_print_outcomes(const struct dbs_clients *all);
void dbs_clients_free(struct dbs_clients *all);

/* These final checks use a new process, and fail the run unless they succeed in a few attempts. */

/* Reads the whole file. */
void dbs_check_contents(struct dbs_clients *all);
/* Makes `count` small commits with the shortest possible log, and waits `pause_ns` after each. */
void dbs_check_commits(struct dbs_clients *all, unsigned count, uint64_t pause_ns);

#endif
