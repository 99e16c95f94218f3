/* What a cluster's tables may hold: every write that clients made, with what became of it, and the
 * judgement of reads.
 *
 * Independent of the code under test: no merge, no placement of tokens; a cell's possible values
 * are found by looking at all writes. Times are the model's own ticks, one for every beginning and
 * end, so that "before" means before.
 *
 * A table is partitions 0 … partition_count-1 of rows 0 … row_count-1; a partition has one static
 * cell, a row its liveness and cells a and b. Each of them is an atom, and judged alone. */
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
} /* which: liveness, a, b */

/* column ids */
enum { CM_COLUMN_KEY = 1, CM_COLUMN_ROW, CM_COLUMN_STATIC, CM_COLUMN_A, CM_COLUMN_B };
#define CM_COLUMNS "p k blob; c c int; s st blob; r a blob; r b blob"
#define CM_COLUMNS_DESC "p k blob; d c int; s st blob; r a blob; r b blob"
#define CM_COLUMN_GONE 6 /* dropped before anything was written, with `odd_data` */

/* How many replicas took part, in all and by data centre. */
struct cm_strength {
    unsigned total, by_dc[CM_DCS_MAX];
    /* a majority of all, whatever the factor was; of those in the data centre */
    bool majority, majority_by_dc[CM_DCS_MAX];
};
struct cm_replication {
    bool per_dc;
    unsigned rf[CM_DCS_MAX]; /* not per_dc: rf[0] */
    /* how many there can be: not more than members. Not per_dc: owners[0] */
    unsigned owners[CM_DCS_MAX];
    unsigned dc_count;
    bool altered; /* it was another one once: only majorities meet */
    /* Replicas left while all nodes were reachable and no client wrote. A majority of the remaining
     * replicas then has every write that any replica acknowledged. */
    bool handed_over;
};
struct cm_strength cm_strength_of(const struct cm_replication *r, int consistency,
                                  unsigned local_dc);
/* Does every such read meet every such write? */
bool cm_meet(const struct cm_replication *r, const struct cm_strength *a,
             const struct cm_strength *b);

enum cm_outcome { CM_PENDING, CM_ACKED, CM_UNKNOWN, CM_REFUSED };

struct cm_op { /* one request: one or more mutations */
    struct cm_op *next;
    uint64_t number, begin, end; /* ticks; end 0: not over */
    /* The coordinator's epoch at the beginning, and the newest epoch of any node at the end. */
    uint64_t epoch, end_epoch;
    /* The coordinator's wall clock at the beginning, and the model's latest_s at the end. */
    int64_t begin_s, end_s;
    enum cm_outcome outcome;
    struct cm_strength strength;
    bool logged; /* all of it or nothing, in the end */
    bool if_absent;
    /* its coordinator ended before it could see to every replica: one may lack it, until read
     * repair */
    bool abandoned;
    bool given_up; /* so was its coordinator: as if it had been before the new group */
    size_t node;   /* its coordinator, and the process */
    uint32_t generation;
    uint64_t duty_ns; /* the world's time, by which it has seen to every replica */
    const char *what;
    int rc; /* how it ended */
};
enum cm_kind { CM_ROW, CM_STATIC_ROW, CM_DELETE_PARTITION, CM_DELETE_ROWS, CM_DELETE_CELL };
struct cm_write {
    struct cm_write *next; /* of its partition */
    struct cm_op *op;
    enum cm_kind kind;
    int64_t ts;
    bool ts_open;            /* a conditional write: each atom may have a later timestamp */
    int64_t cell_ts[2];      /* then the timestamps of a and b, once a read has shown them; or 0 */
    unsigned row_lo, row_hi; /* both included */
    bool liveness;
    /* ROW: a, b; 0: not written. STATIC: [0]. DELETE_CELL: not 0 where it is deleted */
    uint64_t value[2];
    int32_t ttl; /* 0: none */
    int64_t expires_s;
};
struct cm_seen { /* a read has seen this: what came after must too */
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
    char keyspace[16], name[16];
    struct cm_replication replication;
    unsigned partition_count, row_count;
    bool descending;
    bool int_keys; /* the partition key is the number of the partition, as an int */
    bool odd_data; /* struct cl_options */
    size_t odd_key_len;
    struct cm_partition partitions[CM_PARTITIONS_MAX];
    struct cm_op *truncations[16]; /* requested; each lands right after its epoch, or never */
    size_t truncation_count;
    unsigned lost[CM_PARTITIONS_MAX]; /* of its replicas before the new group: went with others */
};
struct cm_model {
    struct cm_table *tables;
    struct cm_op *ops;
    /* the latest that any wall clock has shown: what has expired there may be a tombstone
     * everywhere */
    int64_t latest_s;
    int32_t gc_grace_s; /* of all tables; 0: no tombstone is purged during the run */
    /* when a new group was formed without some members; 0: never. What was written before is there
     * if more replicas acknowledged it than went with them, and for sure only when all replicas
     * were compared since. */
    uint64_t group_tick;
    uint64_t epoch; /* the newest that any node has reached */
    bool compared;  /* then each replica has what any of them acknowledged */
    uint64_t tick, op_count, acked, unknown, refused, atoms_checked, reads_checked, seen_values;
};
void cm_init(struct cm_model *m);
void cm_fini(struct cm_model *m);
void cm_see_clocks(struct cm_model *m, const struct cluster_world *w);
struct cm_table *cm_table_add(struct cm_model *m, struct base_uuid id);
struct cm_table *cm_table_find(const struct cm_model *m, struct base_uuid id);
struct cm_op *cm_begin(struct cm_model *m, const char *what);
void cm_end(struct cm_model *m, struct cm_op *op, enum cm_outcome outcome, int rc);
struct cm_write *cm_add(struct cm_table *t, unsigned partition, struct cm_op *op, enum cm_kind kind,
                        int64_t ts);

/* Reads. */

struct cm_observed {
    bool covered; /* the read says something of it */
    bool present;
    int64_t ts;
    uint64_t value; /* liveness: 0 */
    int32_t ttl;
};
struct cm_read {
    uint64_t begin; /* tick */
    struct cm_strength strength;
    int64_t now_s;
    uint64_t truncated_epoch; /* of the snapshot that it was made with */
    /* not a read: one replica's store; nothing is concluded from it for later reads */
    bool look;
    bool given_up; /* by one without whom the others have gone on: it need not know of them */
};
struct cm_view { /* of one partition */
    struct cm_observed atoms[CM_ATOMS_MAX];
};
/* Judge what a read has seen of a partition. False: `complaint` says what is wrong. */
bool cm_check(struct cm_model *m, struct cm_table *t, unsigned partition,
              const struct cm_read *read, const struct cm_view *view, char complaint[512]);
/* Must such a read see this value of the atom: because it met a write of it, and nothing that may
 * have happened stands above that? */
bool cm_must_show(const struct cm_model *m, const struct cm_table *t, unsigned partition,
                  unsigned atom, const struct cm_read *read, uint64_t value);
/* After everything: is each logged operation there as a whole, or not at all? views: of all tables'
 * partitions, at the end. */
struct cm_final {
    const struct cm_table *table;
    struct cm_view views[CM_PARTITIONS_MAX];
};
bool cm_check_whole(const struct cm_model *m, const struct cm_final *finals, size_t count,
                    char complaint[512]);

#endif
