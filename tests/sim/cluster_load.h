/* Clients of a simulated cluster. They write, read and change the schema through random
 * coordinators, and record each outcome in the model (tests/sim/cluster_model.h). Each client has
 * one request in flight at a time. Any violation ends the run.
 *
 * - cluster_load.c: the clients, writes and batches
 * - cluster_read.c: reads and the validation of their pages
 * - cluster_replicas.c: checks of individual replicas after healing
 * - cluster_change.c: schema changes and checks of the metadata log */
#ifndef TESTS_SIM_CLUSTER_LOAD_H
#define TESTS_SIM_CLUSTER_LOAD_H

#include <math.h>
#include <stdio.h>
#include <unistd.h>

#include "model/row/condition.h"
#include "model/row/read.h"
#include "model/schema/change.h"
#include "model/type/key.h"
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
#define CL_NAMES 3 /* table names per keyspace; tables are created and dropped */

struct cl_options {
    unsigned clients;
    uint64_t think_max_ns;
    unsigned partitions, rows;     /* per table */
    unsigned keyspaces, tables;    /* tables: initial number per keyspace */
    unsigned rf[CL_KEYSPACES_MAX]; /* replication factor per data centre */
    bool alters;                   /* ALTER KEYSPACE sets other factors, up to `rf` */
    bool truncates;                /* most changes of a table are TRUNCATE */
    unsigned alter_rf;             /* the factor that ALTER KEYSPACE sets; 0: a random one */
    bool leaves_out; /* a member is excluded from repair; data that only it holds is lost */
    bool per_dc[CL_KEYSPACES_MAX]; /* NetworkTopologyStrategy */
    /* Percentages of requests. The rest are plain single-partition writes. */
    unsigned reads, range_reads, logged, unlogged, if_absent, changes;
    bool checks_custody; /* see cm_op.is_in_custody */
    bool decided;        /* also run LWTs on tables with several replicas */
    unsigned indexes;    /* percentage of reads that use an index; 0: no indexes */
    /* Percentages of writes. `weak_percent` is the share of consistency levels below QUORUM. */
    unsigned ttl_percent, delete_percent, any_percent, weak_percent;
    uint64_t coarse_us; /* timestamps are rounded down to this to cause ties; 0: off */
    unsigned value_len_max;
    int32_t gc_grace_s; /* of all tables; 0: ten days, longer than any run */
    const char *speculative_retry;
    /* Adds edge cases that must not affect results: some partition keys of `odd_key_len` bytes, an
     * empty clustering value, and cells of a dropped column in every row. */
    bool odd_data;
    size_t odd_key_len;
};

enum cl_request { CL_NONE, CL_WRITE, CL_READ, CL_CHANGE };

/* The predicate of an index read. It selects rows whose column a or b has `value`, optionally
 * restricted by the row number or by the other column's value. All operands come from one write. */
struct cl_sought {
    bool active;
    unsigned which; /* 1: a, 2: b */
    uint64_t value;
    int row;        /* or -1 */
    uint64_t other; /* value of the other column; 0: any */
};

struct cl_load;
struct cl_client {
    struct cl_load *load;
    size_t index;
    struct wl_client *workload_client; /* NULL for a client of the plain model */
    uint64_t think_max_ns;
    struct cluster_event event, watchdog;
    uint64_t pieces;  /* PIECE messages in the world when the request began */
    unsigned watched; /* number of times the watchdog has fired */
    uint64_t began_ns, timeout_ns;
    enum cl_request request; /* in flight */
    bool between_pages;
    struct cluster_node *node;   /* its coordinator */
    struct model_schema *schema; /* the snapshot the request was made with */
    const struct model_table *table;
    struct cm_table *of; /* the model of `table` */
    struct cm_op *op;
    struct base_arena arena;
    struct base_buf bytes;     /* mutations, or an encoded change */
    struct base_buf condition; /* of a conditional write */
    uint64_t expected;         /* expected value of a; 0: IF NOT EXISTS */
    bool one_key;              /* a multi-table batch with one partition key */
    struct repl_write write;
    struct repl_change change;
    struct model_change body;
    /* State of a read. */
    struct repl_read read;
    struct model_read cmd;
    struct model_range range;
    unsigned row_lo, row_hi; /* inclusive slice; 0 to rows-1 if `whole` */
    bool whole, final;       /* final: part of the last check, must succeed */
    int one_partition;       /* or -1 */
    struct cl_sought sought;
    struct model_filter filters[2];
    struct cm_read checked_read;
    struct cm_view views[CM_PARTITIONS_MAX];
    unsigned partition_rows[CM_PARTITIONS_MAX];
    /* The partition reached partition_row_limit, so its later rows are not covered. */
    bool partition_cut[CM_PARTITIONS_MAX];
    bool static_counted[CM_PARTITIONS_MAX];
    struct base_buf last_pkey, last_ckey; /* the last row that was seen */
    struct base_buf end_pkey, end_ckey;   /* covered up to here, inclusive */
    bool end_known;                       /* if false, the whole command is covered */
    uint64_t rows_seen, pages;
};

/* An entry of the reference metadata log, as first appended by any node. */
struct cl_entry {
    uint64_t epoch; /* the resulting epoch */
    struct base_slice bytes;
    /* The resulting state, computed by the checker itself. */
    struct model_schema *schema;
    struct ring_state *ring;
    uint64_t digest;
};
struct cl_log {
    struct cl_entry *entries; /* ascending */
    size_t count, cap;
    struct model_schema *schema; /* state after the last entry */
    struct ring_state *ring;
};
/* A requested metadata change and its outcome, checked at the end of the run. */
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
    /* After a quorum recovery, the log with which the removed members continue. */
    struct cl_log given_up;
    bool some_are_lost;
    /* The removed members held no majority of the voters, so every change that they acknowledged is
     * known to the survivors. */
    bool all_is_known;
    struct cl_asked *asked;
    struct cl_client *clients;
    bool stopping;
    bool local;         /* prefer LOCAL_QUORUM and LOCAL_ONE */
    bool may_be_fenced; /* reads may fail with CORRUPT while healing is blocked */
    bool calm;          /* no faults, so no request may be refused */
    /* Maximum time from the start of a write until each replica either has it or has a hint for it
     * in the coordinator's commit log. */
    uint64_t duty_ns;
    /* Called with the first node that appends a new entry. May be NULL. */
    void (*on_new_entry)(void *ctx, struct cluster_node *node);
    /* Called when a coordinator starts a logged batch. May be NULL. */
    void (*on_batch)(void *ctx, struct cluster_node *node);
    void *hooks_ctx;
    uint64_t next_value, outcomes[32];                   /* outcomes: counts by error code */
    uint64_t applied_changes[MODEL_CHANGE_TOPOLOGY + 1]; /* log entries by kind */
    uint64_t truncations, drops, creates, alters, index_changes, index_reads, index_finds;
    uint64_t block_rows;          /* rows that clients have received in columnar blocks */
    uint64_t compared_block_rows; /* those on which several replicas had to agree */
};

void cl_options_draw(struct cl_options *o, struct rng *rng, const struct cluster_options *world);
void cl_options_print(const struct cl_options *o, FILE *out);
/* Initializes the load and installs its hooks in the world. Call it before cluster_world_form(). */
void cl_init(struct cl_load *load, struct cluster_world *w, const struct cl_options *options);
void cl_fini(struct cl_load *load);
void cl_begin(struct cl_load *load);
/* Stops the clients from starting new requests. */
void cl_stop(struct cl_load *load);
bool cl_is_idle(struct cluster_world *w, void *load); /* for cluster_run_until */
/* Closes the reads through `node` that are between two pages. Call it before its process ends. */
void cl_node_ends(struct cl_load *load, struct cluster_node *node);
/* Marks the writes that `node` may not yet have delivered or hinted as abandoned. Call it when its
 * process is killed or paused. */
void cl_abandon(struct cl_load *load, const struct cluster_node *node);
/* Kills the node's process, after closing its reads and abandoning its unfinished writes. */
void cl_kill(struct cl_load *load, struct cluster_node *node, bool power);
/* Returns whether the node has refused a write with reason, although no fault was injected: its
 * clock is wrong, or it is in the last step of its decommission. */
bool cl_is_rightly_refused(struct cluster_node *node, const struct repl_outcome *o);
/* Returns whether `node` is a write replica of the range. */
bool cl_owns(const struct ring_state *ring, const struct ring_range *range,
             const struct cluster_node *node);
/* Returns whether a quorum recovery has removed `node`. */
bool cl_is_given_up(const struct cl_load *load, const struct cluster_node *node);
/* Creates the keyspaces and tables as metadata log entries, before any node starts. */
void cl_schema_before_start(struct cl_load *load);
/* Checks each replica's store before read repair can change it. A replica must hold every
 * acknowledged write, except those whose coordinator died before delivering or hinting them. A
 * logged batch must be on all of its replicas or on none. */
void cl_check_replicas(struct cl_load *load);
/* Reads every table at ALL through a random node and checks the result. Then checks that logged
 * batches are atomic. */
void cl_check_everything(struct cl_load *load);
/* Checks that acknowledged changes are in the metadata log and refused ones are not. */
void cl_check_log(struct cl_load *load);

/* Shared by the implementation files. */

void cl_request_begins(struct cl_client *c, enum cl_request request, uint64_t timeout_ns);
void cl_request_ends(struct cl_client *c, const struct repl_outcome *outcome);
bool cl_pick_node(struct cl_client *c);
bool cl_pick_table(struct cl_client *c); /* from the node's snapshot */
void cl_put_pkey(const struct cm_table *t, unsigned partition, struct base_buf *out);
/* Returns the clustering value of `row`, which is either empty or stored in `out`. */
struct base_slice cl_row_value(const struct cm_table *t, unsigned row, uint8_t out[4]);
void cl_put_ckey(const struct cm_table *t, unsigned row, enum model_key_byte position,
                 struct base_buf *out);
int cl_pick_consistency(struct cl_client *c, bool is_write);
unsigned cl_node_dc(const struct cluster_node *node);
/* Returns the encoding of `value`, allocated in the client's arena: the number, followed by zeros
 * whose count is derived from it. */
struct base_slice cl_value_bytes(struct cl_client *c, uint64_t value);
void cl_start_read(struct cl_client *c);
/* Checks a partition in one replica's store as if it were the result of a read at ALL. Leaves its
 * contents in c->views. */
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
void cl_init_replication(const struct cl_load *load, const struct model_keyspace *keyspace,
                         struct cm_replication *out);
void cl_read_replication(const struct cl_load *load, const struct model_keyspace *keyspace,
                         struct cm_replication *out);
void cl_on_append(struct cluster_node *node, uint64_t epoch, struct base_slice entry);
void cl_on_state(struct cluster_node *node, uint64_t epoch, uint64_t digest);
void cl_log_fini(struct cl_log *log);
/* Records in the model how many replicas of each partition a quorum recovery has removed. */
void cl_count_losses(struct cl_load *load);
void cl_asked_fini(struct cl_load *load);
#define CL_OK(expr) cl_must_(expr, #expr)
void cl_must_(int rc, const char *what);

#endif
