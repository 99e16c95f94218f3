/* A model of the store port that does the worst that features/pages/protocol/ports.h allows. It has
 * three replicas, of which a write may reach only two. Any number of coroutines may use it at
 * once. */
#ifndef TESTS_SIM_DATABASE_STORE_H
#define TESTS_SIM_DATABASE_STORE_H

#include "tests/sim/database/process.h"

enum {
    DBS_REPLICAS = 3,
    DBS_SLOTS = MODEL_DB_SLOT_LOG + MODEL_DB_LOG_COMMITS_MAX,
    DBS_BUCKETS = 4096
};

/* Injected bugs that the checkers must detect (database_canary.sh). */
enum dbs_canary {
    DBS_CANARY_NONE,
    DBS_CANARY_STALE_HEAD,    /* a read misses the last change of the state */
    DBS_CANARY_UNCONDITIONAL, /* a small commit is applied although the state has changed */
    DBS_CANARY_FALSE_REFUSAL, /* a commit is applied, but reported as refused */
    DBS_CANARY_UNVERIFIED,    /* checksums do not cover the bytes that are damaged */
    DBS_CANARY_ONE_REPLICA,   /* every fetch reads the same replica */
    DBS_CANARY_FAST_CLOCK,    /* the time comes from a clock that runs too fast */
    DBS_CANARY_NO_SWEEP,      /* the chunks of aborted uploads are not deleted */
    DBS_CANARY_COUNT
};

struct dbs_object {
    struct dbs_object *next;
    struct model_db_ref ref;
    unsigned absent_from; /* the replica (from 1) that the write has not reached, or 0 */
    bool was_fetched;
    bool is_after_sweep; /* it arrived after the collector had reached its chunk */
    size_t len;
    uint8_t data[];
};

/* The contents of the two tables. */
struct dbs_tables {
    struct base_slice head[DBS_SLOTS];
    struct dbs_object *objects[DBS_BUCKETS]; /* hashed by chunk */
    uint64_t last_chunk, swept_chunk;        /* the greatest with a write and with a deletion */
};

struct dbs_store {
    struct dbs_cluster cluster;
    struct cluster_world *w;
    struct dbs_tables tables;
    struct base_slice previous_state;
    struct dbs_write *late_writes;
    uint64_t ballot; /* the latest, if it has duels */

    /* A test may change the remaining members at any time. */
    uint64_t delay_min_ns;     /* of a request, and again of its response */
    uint64_t delay_max_ns;     /* that is added at random */
    unsigned failure_permille; /* of requests */
    uint64_t late_max_ns;      /* how long after a timeout a write may be applied */
    uint64_t outage_until_ns;
    unsigned bad_replica;     /* the replica (from 1) whose objects are wrong or missing, or 0 */
    bool is_bad_replica_down; /* it does not respond at all */
    unsigned damage_permille; /* of the rows and objects that any replica returns */
    uint64_t full_until_ns;   /* the disks refuse uploads and commits to the log */
    uint64_t ahead_until_ns;  /* the servers' clock is DBS_CLOCK_JUMP_MS ahead */
    /* Requests take the round trips of Apache Cassandra, and swaps preempt each other. */
    bool has_duels;
    enum dbs_canary canary;
};

/* Creates an empty store without faults. */
struct dbs_store *dbs_store_new(struct cluster_world *w);
void dbs_store_free(struct dbs_store *store);

/* Returns a copy of the tables, which must be passed to dbs_store_restore(). */
struct dbs_tables *dbs_store_back_up(const struct dbs_store *store);
/* Replaces the tables, ends all requests in flight without effect, and frees the backup. */
void dbs_store_restore(struct dbs_store *store, struct dbs_tables *backup);

/* Removes each object of the chunks [first, last] from all replicas with this probability. */
void dbs_store_lose_objects(struct dbs_store *store, uint64_t first, uint64_t last,
                            unsigned permille);
/* Replaces a row of the head with a copy of `data`, which may be empty. */
void dbs_store_set_row(struct dbs_store *store, unsigned slot, struct base_slice data);
/* Makes all replicas lose each object that only the history needs, with a chance of `permille`. */
void dbs_store_lose_history(struct dbs_store *store, unsigned permille);

/* These find garbage. The second returns an object in a chunk up to `last_chunk` that has not been
 * fetched since the call of the first, or NULL. It can ignore those that arrived after a sweep. */
void dbs_store_forget_fetches(struct dbs_store *store);
const struct dbs_object *dbs_store_find_unfetched(const struct dbs_store *store,
                                                  uint64_t last_chunk, bool ignores_late);

#endif
