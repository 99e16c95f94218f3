/* The scenarios of cluster_sim that look for stalls (tests/sim/README.md, "Stalls").
 *
 * The other scenarios check that an answer is right. These check that it comes. Their network loses
 * nothing and their requests never contend, so a request has no reason to fail while a majority of
 * its replicas is healthy.
 *
 * - draw.c: the options of a run, and the bounds that follow from them
 * - requests.c: single requests, and the bystanders
 * - scenes.c: the course of a run
 * - flood.c: an overload
 * - checks.c: the checks of hints, traffic, queues and replicas */
#ifndef TESTS_SIM_STALL_STALL_H
#define TESTS_SIM_STALL_STALL_H

#include "model/row/read.h"
#include "model/row/transaction.h"
#include "tests/sim/cluster_draw.h"

enum { ST_BYSTANDERS_MAX = 8, ST_PARTITIONS_MAX = 256, ST_TEXT_SIZE = 1024 };

/* Each table has the columns (k int, c int, state int, body blob, PRIMARY KEY (k, c)). The key of
 * the view begins with `state`. */
enum st_table { ST_PLAIN, ST_VIEWED, ST_FED, ST_BYSTANDER, ST_VIEW, ST_TABLES };
extern const char *const st_table_names[ST_TABLES];

/* A commit is a transaction that reads the first row of the partition, as a checked commit does. A
 * batch is logged, and also writes one row of another partition. A read and a scan ask for the
 * first and the last row. */
enum st_kind { ST_COMMIT, ST_LWT, ST_BATCH, ST_WRITE, ST_READ, ST_SCAN, ST_KINDS };
extern const char *const st_kind_names[ST_KINDS];

/* A fault of one member that never ends. */
enum st_fault { ST_NO_FAULT, ST_DEAD_NODE, ST_FULL_DISK, ST_DEAD_JOINING_NODE, ST_FAULTS };

/* A write to a new partition. */
struct st_plan {
    enum st_kind kind;
    enum st_table table;
    unsigned rows;
    size_t body_bytes;     /* of each row */
    bool is_update;        /* small writes load the rows first, and this one changes only `state` */
    bool is_followed_soon; /* a small commit follows while its last messages may be in flight */
    bool kills_client;     /* its coordinator is a client, which dies */
    unsigned death_pct;    /* when it dies, as a percentage of the transfer time */
};

struct st_options {
    struct cluster_options world;
    enum scene scene;
    enum st_fault fault;
    unsigned rf;                 /* summed over the data centres */
    struct st_plan first;        /* the write that the scenario is about; none if `rows` is 0 */
    unsigned random_writes;      /* the number of writes that follow it */
    size_t write_bytes_max;      /* of each of those */
    bool fills_feed;             /* the change feed of ST_FED fills up, and nobody consumes it */
    bool has_outage;             /* a member then misses some writes to ST_PLAIN, and returns */
    bool has_backlog;            /* the writes to ST_PLAIN outrun its compaction */
    struct st_plan flood;        /* the kind and the table of the requests of an overload */
    unsigned flood_factor;       /* its rate as a multiple of the peak, or 0 for none */
    size_t load_bytes;           /* the data that exists before a node joins */
    uint64_t compaction_bytes_s; /* once that data has been loaded */
};

/* What is known of a partition. Each write gives all its rows a new, greater `state`. */
struct st_partition {
    enum st_table table;
    int key;
    unsigned rows;
    size_t body_bytes;
    int acknowledged, attempted; /* the least and the greatest possible state; 0: no rows */
};

struct st_request {
    /* The caller sets these. A write changes `rows` rows, beginning with `first_row`. */
    struct st_run *run;
    struct cluster_node *node;
    enum st_kind kind;
    struct st_partition *partition;
    unsigned first_row, rows;
    int state;
    bool has_bodies;
    int consistency;
    void (*done)(struct st_request *request); /* may be NULL */

    /* Results: */
    bool is_pending;
    struct repl_outcome outcome;
    int found[2]; /* the states of the first and the last row that a read has found, or 0 */

    /* Private to requests.c: */
    struct base_arena arena;
    struct base_buf mutations;
    struct model_schema *schema;
    struct model_read cmd;
    struct model_range ranges[2];
    struct model_transaction spec;
    struct model_transaction_read spec_read;
    struct model_transaction_partition spec_partition;
    struct repl_transaction transaction;
    struct repl_write write;
    struct repl_read read;
};

/* A client that sends one small request after another to its own row of ST_BYSTANDER. */
struct st_bystander {
    struct st_request request;
    struct st_partition partition;
    struct cluster_event next, deadline;
    uint64_t began_ns;
};

struct st_run {
    struct cluster_world w;
    struct st_options options;
    struct rng rng;
    struct model_schema *schema;
    struct st_partition partitions[ST_PARTITIONS_MAX];
    size_t partition_count;
    int last_state;

    struct st_bystander bystanders[ST_BYSTANDERS_MAX];
    size_t bystander_count;
    bool are_bystanders_stopping;
    uint64_t excused_until_ns; /* until then, the cluster may not have noticed a new fault */
    uint64_t bystander_requests, bystander_slowest_ns;
    uint64_t bystander_failures; /* while they were excused */

    /* The bytes of one copy of all writes so far, with their view updates, and of the largest. */
    uint64_t written_bytes, largest_write_bytes;
    bool is_feed_full;
    bool has_lost_client; /* a client has died, and with it perhaps its hints */
};

/* Runs one seed of the scenario s->scene, and returns the hash of its trace. (scenes.c) */
uint64_t st_run_seed(const struct settings *s, uint64_t seed);

/* draw.c */

void st_draw_options(struct st_options *o, enum scene scene, uint64_t seed);
void st_print_options(const struct st_options *o);
/* Draws one of the random writes. */
struct st_plan st_draw_plan(const struct st_options *o, struct rng *rng);
/* Returns the size of `rows` encoded rows, slightly rounded up. */
uint64_t st_get_rows_bytes(unsigned rows, size_t body_bytes);
/* Returns the time that the slowest link needs to carry `bytes` from `node` to all replicas. */
uint64_t st_get_transfer_ns(const struct cluster_node *node, uint64_t bytes);
/* Returns the time within which a request of so many bytes must succeed, which is three times
 * their transfer time plus the timeout of its kind. */
uint64_t st_get_bound_ns(const struct cluster_node *node, enum st_kind kind, uint64_t bytes);

/* requests.c */

/* Returns whether the node is running, serves, and has space on its disk. */
bool st_is_healthy(const struct cluster_node *node);
const struct model_table *st_get_table(const struct st_run *run, enum st_table table);
struct base_slice st_encode_pkey(struct base_arena *arena, int key);
/* Returns the `state` in an encoded row of a base table. */
int st_get_state(const struct model_table *table, struct base_slice row);
/* Starts the request, which must stay valid while it is pending. It may end before this returns. */
void st_start(struct st_request *r);
/* Returns whether the outcome asks the client to repeat the request, as drivers and sessions do. */
bool st_asks_for_retry(const struct repl_outcome *outcome);
/* Returns a description of the request and its outcome, valid until the next call. */
const char *st_describe(const struct st_request *r);
/* Starts a bystander on each healthy node that stays so. */
void st_start_bystanders(struct st_run *run);
/* Runs the cluster until their last requests have ended. */
void st_stop_bystanders(struct st_run *run);

/* Overloads the cluster, checks what it achieves meanwhile and afterwards, and stops the
 * bystanders. (flood.c) */
void st_flood(struct st_run *run);

/* Returns whether the node is a replica of the partition and lacks some of its `expected` rows. In
 * a base table, only rows with a state of at least `state` count. (checks.c) */
bool st_lacks_rows(struct st_run *run, struct cluster_node *node, enum st_table which, int key,
                   int state, unsigned expected);

/* checks.c. All of these fail the run if their condition does not hold. */

/* Checks that the hints, the change feeds and the traffic so far are in proportion to the
 * writes. */
void st_check_growth(struct st_run *run);
/* Runs the cluster until `node` stores all acknowledged writes to `table`, for at most `max_ns`. */
void st_await_hints(struct st_run *run, struct cluster_node *node, enum st_table table,
                    uint64_t max_ns);
/* Runs the cluster until nothing is left to do, and checks that it then stays quiet. */
void st_await_idle(struct st_run *run);
/* Checks that each healthy replica has the acknowledged writes and their view updates. */
void st_check_replicas(struct st_run *run);
/* Prints the state of each node after a failure. */
void st_print_nodes(struct st_run *run);

#endif
