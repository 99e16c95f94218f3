/* Fixture for coordinated read tests: a few nodes with in-memory stores
 * (tests/unit/model/page/read_lib.h) and a network whose faults the test scripts. There is no
 * gossip; the test sets liveness. Simulated time jumps to the next due event. */
#ifndef TESTS_UNIT_REPLICATION_READ_READ_WORLD_H
#define TESTS_UNIT_REPLICATION_READ_READ_WORLD_H

#include "base/arena.h"
#include "model/row/read.h"
#include "replication/replication.h"
#include "tests/lib/sim_clock.h"
#include "tests/lib/sim_random.h"
#include "tests/unit/model/page/read_lib.h"

struct model_schema;
struct model_table;
struct lib_store;
struct repl;
struct ring_state;
struct rng;
struct sim_clock;
struct sim_random;

#define RW_NODES_MAX 6

struct rw_world;
struct rw_event;

struct rw_node {
    struct rw_world *world;
    size_t index;
    struct repl *repl;
    struct lib_store store;
    struct repl_alarm alarm;
    struct repl_transport transport;
    struct repl_store store_port;
    struct repl_meta meta_port;
    struct sim_random random;
    uint64_t alarm_at_ns;
    /* Scripted behaviour. */
    bool refuses;        /* messages to the node are undeliverable */
    bool silent;         /* requests to the node are dropped */
    bool repairs_silent; /* only repair requests are dropped */
    bool corrupt;        /* its reply bodies are corrupted */
    int write_rc;        /* error for its store's writes */
    unsigned refusals;   /* if not 0, the number of repairs after which `write_rc` is cleared */
    int count_rc;        /* error for its store's counts */
    int store_rc;        /* error for its store's reads */
    uint64_t delay_ns;   /* reply delay on top of the 1 ms round trip */
    uint64_t counts[4];  /* index match count for each filter; 0 means random */
    /* Observed activity. */
    unsigned reads, digests, repairs, store_reads, filtered_reads, places_reads, count_ops;
    size_t filters_seen; /* filters in the last filtered read */
    uint32_t filter_first;
};

struct rw_world {
    struct rng rng;
    struct sim_clock clock;
    struct rw_node nodes[RW_NODES_MAX];
    size_t count;
    struct base_arena arena;
    struct model_schema *schema;
    struct ring_state *ring;
    const struct model_table *table;
    struct rw_event *events;
    uint64_t seq;
    unsigned in_flight, in_flight_max; /* READ requests awaiting a reply */
    /* Called with true when fixture code begins and false when it ends, so that allocation faults
     * can be limited to the code under test. May be NULL. */
    void (*outside)(bool outside);
    void (*between_pages)(void);      /* called by rw_read(); may be NULL */
    unsigned pending_percent;         /* share of asynchronous store operations */
    bool is_repair, expects_mismatch; /* rw_read() reads as a repair does */
};

struct rw_options {
    size_t nodes;
    unsigned rf, tokens;
    const char *keyspace;                        /* NULL: "ks" */
    const char *speculative_retry, *read_repair; /* NULL: the table's defaults */
    uint64_t page_size_bytes;                    /* 0: the default */
    bool indexed;                                /* the table has indexes on c, s, a and b */
    bool lacks_static;                           /* s is a regular column */
    /* With 2, nodes alternate between data centres; the strategy is still SimpleStrategy. 0 means
     * 1. */
    unsigned dcs;
};
void rw_init(struct rw_world *w, const struct rw_options *options, uint64_t seed);
void rw_fini(struct rw_world *w);
void rw_alive(struct rw_world *w, size_t node, bool alive); /* as seen by all nodes */
/* Applies a TRUNCATE of the table at `node` only, which puts it one epoch ahead of the others. */
void rw_truncate(struct rw_world *w, size_t node, int64_t time_us);
/* Returns whether `node` is a replica of the partition. */
bool rw_is_replica(struct rw_world *w, size_t node, struct base_slice pkey);
/* Runs the next due event. Returns false if there is none. */
bool rw_step(struct rw_world *w);
/* Runs events until `*stop` is true or none are left. `stop` may be NULL. */
void rw_run(struct rw_world *w, const bool *stop);
/* Applies a mutation directly to the stores of `nodes`, a bit mask. */
void rw_put(struct rw_world *w, unsigned nodes, struct base_slice mutation);
/* Like rw_put(), for one row in the syntax of row_parse(). */
void rw_put_row(struct rw_world *w, unsigned nodes, uint32_t p, uint32_t k, const char *text);

/* The result of rw_read(), which reads pages until the end or a failure. */
struct rw_result {
    struct base_buf text;        /* live rows, one per line; NUL-terminated */
    struct repl_outcome outcome; /* of the last page */
    unsigned pages, empty_pages;
    uint64_t rows;
};
void rw_read(struct rw_world *w, size_t node, const struct model_read *cmd, int consistency,
             uint64_t page_rows_max, struct rw_result *out);
void rw_result_fini(struct rw_result *result);
/* These assert that the read returned `text`, or failed with `rc` and a message that contains
 * `part`. Both free the result. */
void rw_expect_text(struct rw_result *result, const char *text);
void rw_expect_failure(struct rw_result *result, int rc, const char *part);
/* Writes to `text` the expected result of `cmd` on the merged stores of `nodes`, a bit mask. */
void rw_expect(struct rw_world *w, unsigned nodes, const struct model_read *cmd,
               struct base_buf *text);

/* Returns a command that reads partition `p`, or all partitions if `p` is LIB_PARTITIONS. */
struct model_read rw_command(const struct rw_world *w, uint32_t p);

unsigned rw_replicas_of(struct rw_world *w, struct base_slice pkey); /* returns a bit mask */

#endif
