/* Private declarations of `ringlet stress`: options, workload, routing and workers. */
#ifndef CLI_STRESS_STRESS_PRIVATE_H
#define CLI_STRESS_STRESS_PRIVATE_H

#include <pthread.h>
#include <signal.h>
#include <stdatomic.h>

#include "base/arena.h"
#include "cli/stress/histogram.h"
#include "features/driver/driver.h"
#include "net/net.h"

struct model_type;
struct cli_command;
struct driver_connection;
struct cli_options;

enum {
    CLI_STRESS_STATEMENTS_MAX = 16,
    CLI_STRESS_NODES_MAX = 64,
    CLI_STRESS_PIDS_MAX = 64,
    CLI_STRESS_LOOPS_MAX = 64,
    CLI_STRESS_IN_FLIGHT_MAX = 32000
};

enum cli_stress_population { CLI_STRESS_SEQUENCE, CLI_STRESS_UNIFORM, CLI_STRESS_GAUSSIAN };

/* Options (options.c). */

struct cli_stress_query { /* a named query of the `user` command */
    const char *name, *text;
};
/* The relative frequency of a named operation, from ratio(...) or ops(...). */
struct cli_stress_weight {
    const char *name;
    unsigned weight;
};

struct cli_stress_options {
    /* Holds substrings of the arguments. The caller must free it, even after CLI_USAGE. */
    struct base_arena arena;
    const char *command; /* write, read, mixed, user */
    uint64_t count;      /* number of operations; 0 runs for duration_s */
    double duration_s;
    int consistency, serial_consistency;
    bool no_warmup;
    uint64_t warmup; /* number of unmeasured operations before the run */
    double warmup_s; /* time after which the warm-up ends early, or 0 for no limit */
    bool truncate;   /* truncate the table before the run */
    bool check;      /* verify the rows that are read */
    /* Options of -rate. As in cassandra-stress, `threads` is the number of requests in flight.
     * `loops` is the number of workers, each a thread with an event loop. */
    unsigned threads, connections, loops;
    double rate; /* operations per second; 0 means unlimited */
    bool fixed;  /* measure latency from the scheduled time instead of the send time */
    /* Options of -node, -port and -mode. */
    const char *nodes[CLI_STRESS_NODES_MAX];
    size_t node_count;
    bool nodes_given;       /* the current -node group already has its address list */
    bool whitelist;         /* use only the listed nodes */
    const char *datacenter; /* NULL selects the first node's data centre */
    uint16_t port;
    unsigned version; /* native protocol version */
    bool lz4;
    const char *user, *password;
    bool ssl;
    struct net_tls_config tls;
    /* Options of -schema and -col. */
    const char *keyspace, *table;
    /* The contents of the replication map of CREATE KEYSPACE. NULL selects SimpleStrategy with
     * `replication_factor`. */
    const char *replication;
    unsigned replication_factor;
    unsigned columns, value_size, key_size;
    const char *schema_file; /* statements that `user` executes first */
    struct cli_stress_query queries[CLI_STRESS_STATEMENTS_MAX];
    size_t query_count;
    struct cli_stress_weight weights[CLI_STRESS_STATEMENTS_MAX];
    size_t weight_count;
    uint64_t rows; /* rows per partition (`user` only) */
    /* Options of -pop, which selects the distribution of partition numbers. */
    enum cli_stress_population population;
    uint64_t first, last; /* range of partition numbers; `last` defaults to what `count` needs */
    uint64_t seed;
    /* Options of -log, -errors and -pid. */
    const char *histogram_file;
    double interval_s;
    bool quiet, ignore_errors, json;
    int pids[CLI_STRESS_PIDS_MAX]; /* server processes whose CPU time is reported */
    size_t pid_count;
};
/* Parses the arguments into `o`. Returns CLI_OK, or CLI_USAGE after printing the reason on stderr.
 * The strings in `o` point into `argv` or o->arena. */
int cli_stress_parse(struct cli_stress_options *o, const struct cli_options *global,
                     const struct cli_command *command, int argc, char **argv);

/* Workload (statement.c, value.c). */

enum cli_stress_role {
    CLI_STRESS_PARTITION_KEY,
    CLI_STRESS_CLUSTERING,
    CLI_STRESS_REGULAR,
    CLI_STRESS_LIMIT,
    CLI_STRESS_TTL,
    CLI_STRESS_TIMESTAMP
};

/* A bind marker or result column. Its role determines how its values are generated. */
struct cli_stress_column {
    const struct model_type *type;
    enum cli_stress_role role;
    uint64_t salt; /* hash of the name, so that the columns of a row get different values */
};
struct cli_stress_statement {
    const char *name, *text;
    unsigned weight;
    bool is_select;
    struct base_slice id, result_metadata_id;
    struct cli_stress_column *binds;
    size_t bind_count;
    /* Indexes into `binds` of the partition key components, in key order. `pk_count` is 0 if the
     * node did not report them or the statement uses another keyspace. */
    const uint16_t *pk_binds;
    size_t pk_count;
    struct cli_stress_column *columns; /* result columns that `check` verifies; NULL if unknown */
    size_t column_count;
};
struct cli_stress_workload {
    const struct cli_stress_options *options;
    struct base_arena arena; /* holds the statements and their types */
    struct cli_stress_statement statements[CLI_STRESS_STATEMENTS_MAX];
    size_t statement_count;
    unsigned weight_sum;
};
/* Creates the default table or executes the schema file, as the command requires, truncates the
 * table if requested, and prepares the statements. The caller frees w->arena in any case. */
BASE_MUST int cli_stress_workload_init(struct cli_stress_workload *w,
                                       const struct cli_stress_options *o,
                                       struct driver_connection *cql, struct base_err *err);
/* Prepares all statements on another connection. Returns INVALID if the node rejects one or returns
 * a different statement id. */
BASE_MUST int cli_stress_workload_prepare(const struct cli_stress_workload *w,
                                          struct driver_connection *cql, struct base_err *err);

uint64_t cli_stress_mix(uint64_t x); /* pseudo-random bijection (splitmix64) */
/* Appends a serialized value of `type` that is derived from `seed`. Equal arguments give equal
 * values. `size` is the length of texts and blobs in bytes. Returns INVALID for a custom type. */
BASE_MUST int cli_stress_generate_value(const struct model_type *type, uint64_t seed, size_t size,
                                        struct base_buf *out);
/* Appends the value of a bind marker for row `row` of partition `partition`. */
BASE_MUST int cli_stress_put_bind(const struct cli_stress_options *o,
                                  const struct cli_stress_column *column, uint64_t partition,
                                  uint64_t row, struct base_buf *out);

/* Nodes and token-aware routing (targets.c). */

struct cli_stress_node {
    const char *host;
    uint16_t port;
    atomic_uint open;        /* open connections of all workers */
    atomic_bool is_lost;     /* the node has been reported as lost */
    atomic_ullong responses; /* responses in this phase, including errors */
};
struct cli_stress_cluster {
    struct base_arena arena;
    struct cli_stress_node *nodes; /* the nodes that receive requests */
    size_t node_count;
    struct driver_ring ring;
    /* The replicas of each token of the ring, as `route_len` indexes into `nodes`, padded with
     * CLI_STRESS_NO_NODE. */
    uint16_t *routes;
    size_t route_len; /* 0 if the replicas are unknown */
};
#define CLI_STRESS_NO_NODE UINT16_MAX

/* Opens a connection with the credentials, TLS and compression of the options. Setting *interrupted
 * cancels its waits; `interrupted` may be NULL. */
BASE_MUST int cli_stress_open(const struct cli_stress_options *o, const char *host, uint16_t port,
                              volatile sig_atomic_t *interrupted, struct driver_connection *cql,
                              struct base_err *err);
/* Opens a connection to the first reachable node of -node. Earlier failures are reported on
 * stderr. */
BASE_MUST int cli_stress_open_contact_node(const struct cli_stress_options *o,
                                           struct driver_connection *cql, struct base_err *err);
/* Selects the nodes that receive requests (those of the contact's data centre, or of -node
 * whitelist) and computes the keyspace's replicas for each token. If the ring cannot be read, the
 * function still succeeds, and the nodes of -node are used in rotation. The caller frees
 * cluster->arena in any case. */
BASE_MUST int cli_stress_cluster_init(struct cli_stress_cluster *cluster,
                                      const struct cli_stress_options *o,
                                      struct driver_connection *contact, struct base_err *err);
/* Returns the `route_len` replicas of a token, or NULL if they are unknown. */
const uint16_t *cli_stress_find_replicas(const struct cli_stress_cluster *cluster, int64_t token);

/* Workers (stress.c, worker.c, connection.c). */

/* The statistics of a worker since they were last collected. */
struct cli_stress_counts {
    /* latency from the send time, or the scheduled time if `fixed` */
    struct cli_histogram response;
    struct cli_histogram service;                   /* latency from the send time (`fixed` only) */
    uint64_t operations[CLI_STRESS_STATEMENTS_MAX]; /* successful operations per statement */
    /* `rows` counts the rows returned. `wrong` and `missing` count the reads whose first row failed
     * verification or was absent. */
    uint64_t rows, errors, wrong, missing;
    uint64_t routed; /* operations that were routed to a replica by token */
    char first_error[256];
};
void cli_stress_counts_add(struct cli_stress_counts *into, const struct cli_stress_counts *from);

struct cli_stress_phase { /* the warm-up or the measured run */
    uint64_t count;       /* number of operations; 0 runs until stopped */
    double duration_s;
};
/* The state that all workers share. */
struct cli_stress_run {
    const struct cli_stress_options *options;
    struct cli_stress_workload *workload;
    struct cli_stress_cluster *cluster;
    struct cli_stress_phase phase;
    uint64_t start_ns, end_ns; /* monotonic; end_ns is 0 without a time limit */
    atomic_uint_fast64_t next; /* the number of the next operation */
    atomic_bool stop;
    atomic_uint running; /* number of running workers */
};

struct cli_stress_worker;
/* Creates the worker with index `number` among the run's, and opens its connections. Fails if
 * it cannot open any. */
BASE_MUST int cli_stress_worker_new(struct cli_stress_run *run, unsigned number,
                                    struct cli_stress_worker **out, struct base_err *err);
void cli_stress_worker_free(struct cli_stress_worker *worker);
/* Starts a thread that executes the run's current phase. */
BASE_MUST int cli_stress_worker_start(struct cli_stress_worker *worker, struct base_err *err);
/* Waits for the worker's thread, which must have been started, and returns its result. */
int cli_stress_worker_join(struct cli_stress_worker *worker, struct base_err *err);
/* Adds the worker's statistics to `into` and resets them. May be called from any thread. */
void cli_stress_worker_collect_counts(struct cli_stress_worker *worker,
                                      struct cli_stress_counts *into);

#endif
