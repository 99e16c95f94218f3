/* Reference model of a cluster's tables. It records every client write with its outcome, and checks
 * reads against that history.
 *
 * The model is independent of the code under test and uses neither the merge nor token placement.
 * It finds the possible values of a cell by scanning all writes. Time is a logical counter that
 * ticks at the start and end of every operation, which gives a strict order.
 *
 * A table has partitions 0 to partition_count-1, each with rows 0 to row_count-1. A partition has
 * one static cell, and a row has its liveness and the cells a and b. Each of these is an atom and
 * is checked separately. */
#ifndef TESTS_SIM_CLUSTER_MODEL_H
#define TESTS_SIM_CLUSTER_MODEL_H

#include <unistd.h>

#include "tests/sim/cluster_world.h"

#include "base/bytes.h"

struct cluster_world;

#define CM_DCS_MAX 3
#define CM_ROWS_MAX 6
#define CM_PARTITIONS_MAX 8
#define CM_ATOMS_MAX (1 + 3 * CM_ROWS_MAX)
#define CM_STATIC 0u
static inline unsigned cm_atom(unsigned row, unsigned which)
{
    return 1 + 3 * row + which;
} /* which: 0 is liveness, 1 is a, 2 is b */

/* column ids */
enum { CM_COLUMN_KEY = 1, CM_COLUMN_ROW, CM_COLUMN_STATIC, CM_COLUMN_A, CM_COLUMN_B };
#define CM_COLUMNS "p k blob; c c int; s st blob; r a blob; r b blob"
#define CM_COLUMNS_DESC "p k blob; d c int; s st blob; r a blob; r b blob"
#define CM_COLUMN_GONE 6 /* dropped before anything was written, with `odd_data` */

/* The number of replicas that a consistency level guarantees, in total and per data centre. */
struct cm_strength {
    unsigned total, by_dc[CM_DCS_MAX];
    /* Whether they are a majority for any replication factor, in total and per data centre. */
    bool majority, majority_by_dc[CM_DCS_MAX];
};
struct cm_replication {
    bool per_dc;
    unsigned rf[CM_DCS_MAX]; /* only rf[0] unless per_dc */
    /* The actual replica counts, limited by the number of members. Only owners[0] unless per_dc. */
    unsigned owners[CM_DCS_MAX];
    unsigned dc_count;
    bool altered; /* replicas may have changed, so only majorities intersect */
    /* Replicas left while all nodes were reachable and no client wrote. A majority of the remaining
     * replicas then has every write that any replica acknowledged. */
    bool handed_over;
};
struct cm_strength cm_strength_of(const struct cm_replication *r, int consistency,
                                  unsigned local_dc);
/* Returns whether every replica set of strength `a` intersects every one of strength `b`. */
bool cm_meet(const struct cm_replication *r, const struct cm_strength *a,
             const struct cm_strength *b);

enum cm_outcome { CM_PENDING, CM_ACKED, CM_UNKNOWN, CM_REFUSED };

struct cm_op { /* one request: one or more mutations */
    struct cm_op *next;
    uint64_t number, begin, end; /* ticks; end is 0 while pending */
    /* The coordinator's epoch at the beginning, and the newest epoch of any node at the end. */
    uint64_t epoch, end_epoch;
    /* The coordinator's wall clock at the beginning, and the model's latest_s at the end. */
    int64_t begin_s, end_s;
    enum cm_outcome outcome;
    struct cm_strength strength;
    bool logged; /* must eventually be applied completely or not at all */
    bool if_absent;
    /* The coordinator died before delivering or hinting the write to every replica, so one may lack
     * it until read repair. */
    bool abandoned;
    /* The coordinator is a client, and no member of its data centre has stopped in the meantime.
     * The other data centre must then get the write even if it is abandoned. */
    bool is_in_custody;
    /* A quorum recovery removed the coordinator, so the write is treated as preceding the
     * recovery. */
    bool given_up;
    /* A power cut came before the sync mode promised to have synced the write. */
    bool is_at_risk;
    uint64_t end_ns; /* world time of the response */
    size_t node;     /* coordinator; `generation` identifies its process */
    uint32_t generation;
    uint64_t duty_ns; /* world time by which it is delivered or hinted */
    const char *spec;
    int rc; /* result code */
};
enum cm_kind { CM_ROW, CM_STATIC_ROW, CM_DELETE_PARTITION, CM_DELETE_ROWS, CM_DELETE_CELL };
struct cm_write {
    struct cm_write *next; /* of its partition */
    struct cm_op *op;
    enum cm_kind kind;
    int64_t ts;
    bool ts_open;            /* a conditional write: each atom may have a later timestamp */
    int64_t cell_ts[2];      /* then the timestamps of a and b, once a read has shown them; or 0 */
    unsigned row_lo, row_hi; /* inclusive */
    bool liveness;
    /* CM_ROW: a and b, or 0 if not written. CM_STATIC_ROW: value[0]. CM_DELETE_CELL: nonzero for
     * each deleted cell. */
    uint64_t value[2];
    int32_t ttl; /* 0: none */
    int64_t expires_s;
};
struct cm_seen { /* a value that a read returned; later reads must not go back */
    struct cm_seen *next;
    const struct cm_write *write;
    uint64_t tick;
    struct cm_strength strength;
};
struct cm_partition {
    struct cm_write *writes;
    struct cm_seen *seen[CM_ATOMS_MAX];
};
struct cm_table {
    struct cm_table *next;
    struct base_uuid id;
    char keyspace[16], name[24];
    struct cm_replication replication;
    unsigned partition_count, row_count;
    bool descending;
    bool int_keys;        /* the partition key is the number of the partition, as an int */
    bool has_bigint_keys; /* with `int_keys`: the partition key is a bigint instead */
    bool odd_data;        /* see struct cl_options */
    size_t odd_key_len;
    struct cm_partition partitions[CM_PARTITIONS_MAX];
    struct cm_op *truncations[16]; /* requested; each lands right after its epoch, or never */
    size_t truncation_count;
    unsigned lost[CM_PARTITIONS_MAX]; /* replicas removed by a quorum recovery */
};
struct cm_model {
    struct cm_table *tables;
    struct cm_op *ops;
    /* The latest time that any wall clock has shown. Data that has expired by then may be a
     * tombstone on every node. */
    int64_t latest_s;
    int32_t gc_grace_s; /* of all tables; 0: no tombstone is purged during the run */
    /* Tick of the quorum recovery, or 0 if there was none. An earlier write survives if more
     * replicas acknowledged it than were removed. Unless both used a quorum, a read must return it
     * only after a full repair. */
    uint64_t group_tick;
    bool counts_losses; /* all members had message version 9 then; otherwise only a repair helps */
    /* Tick of the last power cut in periodic mode. It may have undone what the reads that began
     * before it have seen or repaired. */
    uint64_t cut_tick;
    uint64_t epoch; /* the newest that any node has reached */
    bool compared;  /* repaired: each replica has every acknowledged write */
    uint64_t tick, op_count, acked, unknown, refused, atoms_checked, reads_checked, seen_values;
};
void cm_init(struct cm_model *m);
void cm_fini(struct cm_model *m);
void cm_see_clocks(struct cm_model *m, const struct cluster_world *w);
struct cm_table *cm_table_add(struct cm_model *m, struct base_uuid id);
struct cm_table *cm_table_find(const struct cm_model *m, struct base_uuid id);
struct cm_op *cm_begin(struct cm_model *m, const char *spec);
void cm_end(struct cm_model *m, struct cm_op *op, enum cm_outcome outcome, int rc);
struct cm_write *cm_add(struct cm_table *t, unsigned partition, struct cm_op *op, enum cm_kind kind,
                        int64_t ts);

/* Reads. */

struct cm_observed {
    bool covered; /* the read's bounds include this atom */
    bool present;
    int64_t ts;
    uint64_t value; /* liveness: 0 */
    int32_t ttl;
};
struct cm_read {
    uint64_t begin; /* tick */
    struct cm_strength strength;
    int64_t now_s;
    uint64_t truncated_epoch; /* from the read's schema snapshot */
    /* This is an inspection of one replica's store, which does not constrain later reads. */
    bool look;
    bool is_remote; /* with `look`: the replica is outside the first data centre */
    bool given_up;  /* A quorum recovery removed the coordinator, so the read may miss any write. */
};
struct cm_view { /* of one partition */
    struct cm_observed atoms[CM_ATOMS_MAX];
};
/* Checks what a read returned for one partition. On a violation, returns false and describes it in
 * `complaint`. */
bool cm_check(struct cm_model *m, struct cm_table *t, unsigned partition,
              const struct cm_read *read, const struct cm_view *view, char complaint[512]);
/* Returns whether the read must return `value` for the atom: it intersects a write of that value,
 * and no write that may have been applied supersedes it. */
bool cm_must_show(const struct cm_model *m, const struct cm_table *t, unsigned partition,
                  unsigned atom, const struct cm_read *read, uint64_t value);
/* The final contents of a table. cm_check_whole() takes these for all tables and checks that each
 * logged batch was applied completely or not at all. If they are those of single replicas
 * (`by_replica`), batches at risk are skipped: only a hint for one replica may have survived. */
struct cm_final {
    const struct cm_table *table;
    struct cm_view views[CM_PARTITIONS_MAX];
};
bool cm_check_whole(const struct cm_model *m, const struct cm_final *finals, size_t count,
                    bool by_replica, char complaint[512]);

#endif
