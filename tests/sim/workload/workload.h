/* Workloads of the cluster simulator that have their own tables and their own checker: lightweight
 * transactions, counters, materialized views, multi-table transactions, secondary indexes,
 * change feeds and the replicated database.
 *
 * A run enables any subset of them. Their requests come from additional clients (struct cl_client)
 * that run beside those of the plain model, in the same keyspaces and under the same faults. These
 * clients also change the workloads' schema: they create missing tables, alter and truncate them,
 * and create and drop views and indexes.
 *
 * Every table has the primary key (k int, c int), with k below WL_PARTITIONS. The database is an
 * exception, and has clients of its own.
 *
 * Each TRUNCATE of one of its tables starts a new era of a workload. A request belongs to the era
 * that its coordinator knows when it starts. A checker that cannot follow one row across a
 * truncation uses different rows in each era (wl_era_row). */
#ifndef TESTS_SIM_WORKLOAD_WORKLOAD_H
#define TESTS_SIM_WORKLOAD_WORKLOAD_H

#include "tests/sim/cluster_load.h"

enum {
    WL_CLIENTS_MAX = 5,
    WL_TABLES_MAX = 4,  /* of one workload, including views */
    WL_INDEXES_MAX = 9, /* of one table */
    WL_PARTITIONS = 8,
    WL_ERAS_MAX = 4,
    WL_ERA_ROWS = 8,
};

struct wl_client;
struct wl_run;

struct wl_table {
    const char *name;
    const char *definition; /* CREATE TABLE or CREATE MATERIALIZED VIEW, without a keyspace */
    bool is_view;           /* a view is optional, and is created and dropped during the run */
    bool in_other_keyspace; /* if the run has two */
    /* The indexes that are created and dropped, each as the text that follows ON and the table's
     * name. If there are several, most of them exist from the start. */
    const char *indexes[WL_INDEXES_MAX];
};

/* The hooks of one workload. They report a violation with cluster_fail(). */
struct wl_workload {
    const char *name;
    struct wl_table tables[WL_TABLES_MAX]; /* a view comes after its base table */
    size_t state_size;                     /* of wl_run.state, which starts zeroed */
    bool uses_paxos;                       /* contention can cause timeouts without any fault */
    bool uses_era_rows;                    /* enables the check that truncated rows are gone */
    /* Draws the workload's parameters before the first request. May be NULL. */
    void (*set_up)(struct wl_run *run);
    /* Starts one request. The coordinator is chosen, and knows all tables except perhaps views. */
    void (*start_request)(struct wl_client *client);
    /* Checks the final state after healing, when no request is in flight. Afterwards the caller
     * repairs all tables, and compares replicas with each other and views with their tables. */
    void (*check)(struct wl_run *run);
    /* Frees what the state points to. May be NULL. */
    void (*tear_down)(struct wl_run *run);
};

enum wl_kind {
    WL_REGISTERS,
    WL_COUNTERS,
    WL_VIEWS,
    WL_TRANSACTIONS,
    WL_ORDERING,
    WL_INDEXES,
    WL_FEED, /* this one and later ones run only in scenarios */
    WL_DATABASE,
    WL_QUEUE,
    WL_KINDS
};
extern const struct wl_workload wl_registers, wl_counters, wl_views, wl_transactions, wl_ordering,
    wl_indexes, wl_feed, wl_database, wl_queue;
extern const struct wl_workload *const wl_workloads[WL_KINDS];

struct wl_options {
    bool enabled[WL_KINDS];
    unsigned clients;     /* 0 if no enabled workload needs any; else 1 to WL_CLIENTS_MAX */
    unsigned ddl_percent; /* of requests */
    bool truncates;
    bool is_calm; /* the database meets no faults, so its clients may get no errors */
    bool is_held; /* its only faults are held messages, so its commits are small and frequent */
    bool has_sick_node, removes_sick_node; /* its only faults are those of sick_node.h */
    bool spans_ranges;  /* the workload `indexes` has more partitions, and also scans them */
    bool repairs_reads; /* its table has read repair, so that reads at QUORUM are monotonic */
    bool may_lose_plain_writes; /* the power fails, and commit logs are synced periodically */
    bool may_lose_logs;         /* change logs may be lost, so a cursor may be refused */
};

/* One workload in one run. */
struct wl_run {
    const struct wl_workload *workload;
    struct wl_mix *mix;
    struct cl_load *load;
    struct cluster_world *w;
    void *state;
    /* Names, IDs and replication according to the metadata log. A missing table has a zero ID. */
    struct cm_table tables[WL_TABLES_MAX];
    size_t table_count;
    unsigned era, truncations_proposed;
    uint64_t era_epochs[WL_ERAS_MAX];   /* the epoch at which each era starts */
    unsigned table_eras[WL_TABLES_MAX]; /* the era that the table's last truncation started */
    /* Whether a write of the era may have been applied after the truncation that ended it. */
    bool has_late_writes[WL_ERAS_MAX];
    uint64_t outcomes[CM_REFUSED + 1]; /* number of writes by enum cm_outcome */
};

struct wl_client {
    struct cl_client *base; /* has the coordinator, the schema snapshot and the buffers */
    struct wl_mix *mix;
    unsigned index; /* below WL_CLIENTS_MAX */
    /* The current request: */
    struct wl_run *run;
    unsigned era;
    void (*on_written)(struct wl_client *client, enum cm_outcome outcome);
    void (*on_row)(struct wl_client *client, struct base_slice row);
    int rc; /* of the last request that ended */
};

/* All workloads of one run. */
struct wl_mix {
    struct cl_load *load;
    struct wl_options options;
    struct wl_run runs[WL_KINDS];
    struct wl_client clients[WL_CLIENTS_MAX];
};

/* Called by the simulator. */

/* Takes over the last options->clients clients of `load`. Call it before the cluster is formed. */
void wl_init(struct wl_mix *mix, struct cl_load *load, const struct wl_options *options);
void wl_fini(struct wl_mix *mix);
void wl_print_options(const struct wl_options *options, FILE *out);
void wl_print_outcomes(const struct wl_mix *mix, FILE *out);
/* Adds the tables to the metadata log of a cluster that has not started. Without this call the
 * clients create them. */
void wl_create_tables(struct wl_mix *mix);
/* Draws the clients' pace and calls the set_up hooks. */
void wl_set_up(struct wl_mix *mix);
/* These run the consumers of the workload `feed`, if it is enabled. They run the cluster, so no
 * event may call them. The first must precede all writes and faults. The second may be called after
 * every event, and now and then checks a pass. */
void wl_start_feed(struct wl_mix *mix);
void wl_poll_feed(struct wl_mix *mix);
/* Runs the healed cluster until the clients of the workload `database`, if any, have finished. */
void wl_stop_database(struct wl_mix *mix);
/* These report how often that workload, if it is enabled, has used leases and leaders. */
void wl_print_database(const struct wl_mix *mix, FILE *out);
void wl_record_database_coverage(const struct wl_mix *mix);
/* Starts a request of some workload, or a schema change. Returns false if it started nothing. */
bool wl_start_request(struct wl_client *client);
/* Records a new entry of the metadata log. Returns true if it concerns a workload's table. */
bool wl_record_change(struct wl_mix *mix, const struct model_change *change);
/* Runs the final checks. The cluster must be healed and idle. */
void wl_check(struct wl_mix *mix);

/* Called by workloads. */

static inline int wl_era_row(unsigned era, unsigned row)
{
    return (int)(era * WL_ERA_ROWS + row);
}
/* Returns true if a table was truncated after the start of the request's era. The request may then
 * have seen or changed the state before the truncation, or the state after it. */
static inline bool wl_overlaps_truncation(const struct wl_client *client)
{
    return client->era != client->run->era;
}
/* Returns true if a write that no quorum acknowledged can be lost in this run, because the
 * replicas of a range change. */
bool wl_may_lose_minority_writes(const struct wl_run *run);
/* Returns the ID of a column of the workload's table number `table`. */
uint32_t wl_column_id(const struct wl_run *run, size_t table, const char *name);
/* These return encoded keys in the request's arena. */
struct base_slice wl_encode_pkey(struct wl_client *client, int k);
struct base_slice wl_encode_ckey(struct wl_client *client, int c);
/* Finds a live cell in an encoded row, which may be empty. */
bool wl_find_cell(struct base_slice row, uint32_t column, struct model_cell *out);
/* Appends a mutation of one row to client->base->bytes and counts it in client->base->write. The
 * cells are ordered by column ID and have one timestamp. */
void wl_add_row(struct wl_client *client, size_t table, int k, int c,
                const struct model_cell *cells, size_t cell_count);
/* Sends client->base->bytes, with client->base->condition if that is not empty. client->base->op
 * records the request and lives until the end of the run. */
void wl_start_write(struct wl_client *client, int consistency,
                    void (*on_written)(struct wl_client *client, enum cm_outcome outcome));
/* Reads one row. Calls on_row only on success, with an empty slice if there is no such row. */
void wl_start_read(struct wl_client *client, size_t table, int k, int c, int consistency,
                   void (*on_row)(struct wl_client *client, struct base_slice row));
/* Runs the transaction, whose read i must be of its partition i, and calls `done`, which must end
 * the request. `spec` must live until then. (transact.c) */
struct model_transaction;
void wl_start_transaction(struct wl_client *client, struct model_transaction *spec,
                          void (*done)(struct wl_client *client,
                                       const struct repl_outcome *outcome));
/* Returns the time within which a transaction must end. (transact.c) */
uint64_t wl_get_transaction_timeout_ns(const struct wl_client *client, size_t partition_count);
/* Classifies and counts the outcome of a write. Fails the run if the error is not permitted. */
enum cm_outcome wl_classify_write(struct wl_client *client, const struct repl_outcome *outcome);
/* Ends the request. wl_start_write and wl_start_read call it themselves. */
void wl_end_request(struct wl_client *client, const struct repl_outcome *outcome);
/* For final checks: calls start(client, ctx) and runs the cluster until that request ends. Fails
 * the run if the request does not succeed. */
void wl_run_request(struct wl_run *run, void (*start)(struct wl_client *client, void *ctx),
                    void *ctx);

/* Shared by the files of this directory. */

/* Starts a schema change if a table is missing, and otherwise at random. Returns false if it
 * started none. */
bool wl_start_schema_change(struct wl_client *client);
/* Returns true if `schema` has all of the workload's tables, not counting views. */
bool wl_has_tables(const struct wl_run *run, const struct model_schema *schema);
/* Waits until every member has built all views. */
void wl_await_view_builds(struct wl_mix *mix);
/* Fails the run unless each view of the workload shows exactly the rows of its base table. */
void wl_compare_views(struct wl_run *run);

#endif
