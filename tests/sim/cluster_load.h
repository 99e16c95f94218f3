/* Clients of a simulated cluster: they write, read and change the schema through random nodes and
 * tell the model what became of it (tests/sim/cluster_model.h). Each has one request under way at a
 * time. What they find wrong ends the run.
 *
 * cluster_load.c    the clients; writes and batches
 * cluster_read.c    reads: what a page says, judged
 * cluster_replicas.c  replicas one by one, after healing
 * cluster_change.c  changes of the schema, the log's own checks */
#ifndef TESTS_SIM_CLUSTER_LOAD_H
#define TESTS_SIM_CLUSTER_LOAD_H

#include <math.h>
#include <stdio.h>
#include <unistd.h>

#include "base/row/condition.h"
#include "base/row/read.h"
#include "base/schema/schema.h"
#include "base/type/key.h"
#include "replication/core/ports.h"
#include "tests/sim/cluster_model.h"

struct cluster_event;
struct cluster_node;
struct cluster_options;
struct cluster_world;
struct cm_model;
struct cm_op;
struct cm_read;
struct cm_table;
struct cm_view;
struct ring_range;
struct ring_state;
struct rng;
struct wl_client;
struct wl_mix;

#define CL_KEYSPACES_MAX 2
#define CL_NAMES 3 /* of tables in a keyspace; made and dropped again */

struct cl_options {
    unsigned clients;
    uint64_t think_max_ns;
    unsigned partitions, rows;     /* of a table */
    unsigned keyspaces, tables;    /* tables: of each keyspace, at the start */
    unsigned rf[CL_KEYSPACES_MAX]; /* in one data centre */
    bool alters;                   /* keyspaces get other factors, up to that one */
    bool truncates;                /* most changes of a table are TRUNCATE */
    unsigned alter_rf;             /* the factor that ALTER KEYSPACE sets; 0: a random one */
    bool leaves_out;               /* a member, and what it alone has */
    bool per_dc[CL_KEYSPACES_MAX]; /* NetworkTopologyStrategy */
    /* shares of a hundred; the rest are plain writes of one partition */
    unsigned reads, range_reads, logged, unlogged, if_absent, changes;
    bool decided;     /* conditions also where several replicas decide */
    unsigned indexes; /* of reads: by index; 0: there are none */
    /* of writes; of levels below QUORUM */
    unsigned ttl_percent, delete_percent, any_percent, weak_percent;
    uint64_t coarse_us; /* timestamps are multiples of it: ties; 0: as they come */
    unsigned value_len_max;
    int32_t gc_grace_s; /* of the tables; 0: ten days, longer than any run */
    const char *speculative_retry;
    /* Some partition keys of odd_key_len bytes, an empty clustering value, cells of a dropped
     * column in every row: nothing of it may show. */
    bool odd_data;
    size_t odd_key_len;
};

enum cl_request { CL_NONE, CL_WRITE, CL_READ, CL_CHANGE };

/* What a read by index asks for: rows whose a or b has this value, maybe with the number of the row
 * or the other's value; all that a write wrote. */
struct cl_sought {
    bool active;
    unsigned which; /* 1: a, 2: b */
    uint64_t value;
    int row;        /* or -1 */
    uint64_t other; /* the other one's value; 0: any */
};

struct cl_load;
struct cl_client {
    struct cl_load *load;
    size_t index;
    struct wl_client *workload_client; /* NULL for a client of the plain model */
    uint64_t think_max_ns;
    struct cluster_event event, watchdog;
    unsigned watched; /* times the watchdog has barked */
    uint64_t began_ns, timeout_ns;
    enum cl_request request; /* under way */
    bool between_pages;
    struct cluster_node *node;  /* its coordinator */
    struct base_schema *schema; /* the snapshot the request was made with */
    const struct base_table *table;
    struct cm_table *of; /* the model's */
    struct cm_op *op;
    struct base_arena arena;
    struct base_buf bytes;     /* mutations; an encoded change */
    struct base_buf condition; /* of a conditional write */
    uint64_t expected;         /* … that asks for this value of a; 0: that no row is there */
    bool one_key;              /* a batch over tables, of one partition key */
    struct repl_write write;
    struct repl_change change;
    struct base_change body;
    /* a read */
    struct repl_read read;
    struct base_read cmd;
    struct base_range range;
    unsigned row_lo, row_hi; /* the slice, both included; all: 0 … rows-1 with `whole` */
    bool whole, final;       /* final: of the last check: it must succeed */
    int one_partition;       /* or -1 */
    struct cl_sought sought;
    struct base_filter filters[2];
    struct cm_read judged;
    struct cm_view views[CM_PARTITIONS_MAX];
    unsigned partition_rows[CM_PARTITIONS_MAX];
    /* partition_row_limit: what is behind its last row is not covered */
    bool partition_cut[CM_PARTITIONS_MAX];
    bool static_counted[CM_PARTITIONS_MAX];
    struct base_buf last_pkey, last_ckey; /* the last row that was seen */
    struct base_buf end_pkey, end_ckey;   /* covered up to here, inclusive */
    bool end_known;                       /* else: to the end of the command */
    uint64_t rows_seen, pages;
};

/* What the log is, as its entries were first appended by anybody. */
struct cl_entry {
    uint64_t epoch; /* that it leads to */
    struct base_slice bytes;
    /* the state that it leads to, as the checker itself applies it */
    struct base_schema *schema;
    struct ring_state *ring;
    uint64_t digest;
};
struct cl_log {
    struct cl_entry *entries; /* ascending */
    size_t count, cap;
    struct base_schema *schema; /* the last one's */
    struct ring_state *ring;
};
/* A change that was asked for, and how it ended: judged at the end. */
struct cl_asked {
    struct cl_asked *next;
    struct base_slice bytes;
    enum cm_outcome outcome;
    uint64_t epoch;
    int rc;
    const struct cluster_node *by;
};

struct cl_load {
    struct cluster_world *w;
    struct cl_options options;
    struct cm_model model;
    struct wl_mix *workloads; /* tests/sim/workload/workload.h; not part of the model */
    struct cl_log log;
    /* when a majority is lost, and those that live go on without it: what the lost go on with */
    struct cl_log given_up;
    bool some_are_lost;
    /* no majority of the voters was among those given up: whatever they acknowledged is known */
    bool all_is_known;
    struct cl_asked *asked;
    struct cl_client *clients;
    bool stopping;
    bool local;         /* levels are of the coordinator's data centre alone */
    bool may_be_fenced; /* reads may fail with CORRUPT while healing is blocked */
    bool calm;          /* no faults: nothing may be refused */
    /* from a write's begin until its coordinator has seen to every replica: it has it, or there is
     * a hint in the log */
    uint64_t duty_ns;
    void (*on_new_entry)(void *ctx, struct cluster_node *node); /* who has it first; may be NULL */
    /* its coordinator begins with it; may be NULL */
    void (*on_batch)(void *ctx, struct cluster_node *node);
    void *hooks_ctx;
    uint64_t next_value, outcomes[32];                  /* by code */
    uint64_t applied_changes[BASE_CHANGE_TOPOLOGY + 1]; /* log entries by kind */
    uint64_t truncations, drops, creates, alters, index_changes, index_reads, index_finds;
};

void cl_options_draw(struct cl_options *o, struct rng *rng, const struct cluster_options *world);
void cl_options_print(const struct cl_options *o, FILE *out);
/* Hooks itself into the world (on_append, ctx): before cluster_world_form. */
void cl_init(struct cl_load *load, struct cluster_world *w, const struct cl_options *options);
void cl_fini(struct cl_load *load);
void cl_begin(struct cl_load *load);
/* No new requests. */
void cl_stop(struct cl_load *load);
bool cl_is_idle(struct cluster_world *w, void *load); /* for cluster_run_until */
/* The node's process is about to end: reads that wait between two pages are closed. */
void cl_node_ends(struct cl_load *load, struct cluster_node *node);
/* What it had yet to do for writes may be lost: its process is killed, or stands still. */
void cl_abandon(struct cl_load *load, const struct cluster_node *node);
/* Its process ends, and reads through it with it. */
void cl_kill(struct cl_load *load, struct cluster_node *node, bool power);
/* Returns whether the request was refused for its coordinator's clock, and that clock really
 * differs by more than the threshold from those of at least half of the members. */
bool cl_is_refused_for_clock(struct cluster_node *node, const struct repl_outcome *o);
/* Is the range written there? */
bool cl_owns(const struct ring_state *ring, const struct ring_range *range,
             const struct cluster_node *node);
/* Has a new group been formed without it? */
bool cl_is_given_up(const struct cl_load *load, const struct cluster_node *node);
/* Keyspaces and tables before the start, as entries of the log. */
void cl_schema_before_start(struct cl_load *load);
/* Replica by replica, each by itself, before any read could mend it: it holds what was
 * acknowledged, but for what a coordinator left undone that ended too soon; a logged batch is on
 * all of its replicas, or on none. (cluster_replicas.c) */
void cl_check_replicas(struct cl_load *load);
/* Read everything of every table at ALL (each through a random node), judge it; then whole
 * batches. */
void cl_check_everything(struct cl_load *load);
/* The changes that were asked for are in the log, or are not. */
void cl_check_log(struct cl_load *load);

/* Between the files. */

void cl_request_begins(struct cl_client *c, enum cl_request request, uint64_t timeout_ns);
void cl_request_ends(struct cl_client *c, const struct repl_outcome *outcome);
bool cl_pick_node(struct cl_client *c);
bool cl_pick_table(struct cl_client *c); /* of the node's snapshot */
void cl_put_pkey(const struct cm_table *t, unsigned partition, struct base_buf *out);
/* The clustering column of row `row`, in `out` if it is not empty. */
struct base_slice cl_row_value(const struct cm_table *t, unsigned row, uint8_t out[4]);
void cl_put_ckey(const struct cm_table *t, unsigned row, enum base_key_byte position,
                 struct base_buf *out);
int cl_pick_consistency(struct cl_client *c, bool is_write);
unsigned cl_node_dc(const struct cluster_node *node);
/* A value's bytes: its number, then zeros, as many as the number says; in the client's arena. */
struct base_slice cl_value_bytes(struct cl_client *c, uint64_t value);
void cl_start_read(struct cl_client *c);
/* One replica's own store judged as if it were an answer at ALL; what it has of the partition stays
 * in c->views. */
void cl_look(struct cl_client *c, struct cluster_node *node, unsigned partition);
int64_t cl_token_of(const struct cm_table *t, unsigned partition);
/* Returns how many write timeouts c->write may take. */
unsigned cl_write_timeouts(const struct cl_client *c);
void cl_start_change(struct cl_client *c);
/* Proposes c->body, which was made against c->schema. */
void cl_propose_change(struct cl_client *c);
/* Removes the first of two data centres from every keyspace. Call it when all nodes are reachable
 * and the clients have stopped: from then on, the model requires every acknowledged write. */
void cl_drop_first_dc(struct cl_load *load);
/* Like cl_read_replication, and also records whether replicas can change in this run. */
void cl_init_replication(const struct cl_load *load, const struct base_keyspace *keyspace,
                         struct cm_replication *out);
void cl_read_replication(const struct cl_load *load, const struct base_keyspace *keyspace,
                         struct cm_replication *out);
void cl_on_append(struct cluster_node *node, uint64_t epoch, struct base_slice entry);
void cl_on_state(struct cluster_node *node, uint64_t epoch, uint64_t digest);
void cl_log_fini(struct cl_log *log);
/* A new group goes on: what went with the others? (cluster_replicas.c) */
void cl_count_losses(struct cl_load *load);
void cl_asked_fini(struct cl_load *load);
#define CL_OK(expr) cl_must_(expr, #expr)
void cl_must_(int rc, const char *what);

#endif
