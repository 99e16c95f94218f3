/* Multi-partition transactions. A transaction reads rows of several partitions and writes mutations
 * derived from them, atomically. The executor (replication/paxos/, or a standalone store) calls
 * `decide` between the reads and the writes, and starts over if a conflicting transaction commits
 * first. */
#ifndef MODEL_ROW_TRANSACTION_H
#define MODEL_ROW_TRANSACTION_H

#include "base/bytes.h"

struct model_read;
struct model_source;
struct model_table;

#define MODEL_TRANSACTION_PARTITIONS_MAX 2048

struct model_transaction_partition {
    struct base_uuid table_id;
    struct base_slice pkey;
};
struct model_transaction_read {
    const struct model_table *table;
    const struct model_read *cmd; /* a single-partition read with `now_s` set */
    /* The merged result without tombstones, valid while `decide` runs. Set it to NULL after passing
     * it to model_rows_open(), which takes ownership. */
    struct model_source *rows;
    bool is_masked; /* `rows` lack the masked columns, which this client's role may not see */
};
struct model_transaction {
    /* Inputs, set by the caller. They must stay valid until the transaction ends. */
    struct model_transaction_read *reads;
    size_t read_count;
    /* Every partition that is read or may be written, without duplicates. */
    const struct model_transaction_partition *partitions;
    size_t partition_count;
    /* Mutations that name every row and range that `decide` may write, at most one for each
     * partition. Their cells and timestamps are ignored. Replicas report the stored timestamps for
     * these; a partition that is missing here is written above its Paxos ballot instead. */
    struct base_slice footprint;
    bool footprint_lacks_cells; /* `footprint` only names the rows and ranges, and has no cells */
    bool keeps_timestamps;      /* as in struct model_write */
    bool keeps_tombstones;      /* in the `rows` of the reads, if this node coordinates */
    size_t kept_count;          /* the last so many of `mutations` keep their timestamps anyway */
    int consistency; /* enum base_consistency, for writes to tables that are not transactional */
    /* Majorities of the local data centre suffice, unless one of the tables is transactional. */
    bool local_serial;
    /* If the transaction writes nothing, a cluster keeps rivals away from its partitions for a
     * short time, and sets `hold` to a number that identifies this hold. With several
     * partitions of non-transactional tables, the rows of such a transaction are no snapshot. */
    bool pauses;
    size_t coming_len; /* bytes of the mutations that will take over that hold, if known, or 0 */
    /* On entry, the hold of an earlier transaction that this one takes over, or 0. A transaction
     * without partitions only releases it. On return, the new hold or 0. A hold only saves time
     * and conflicts: `decide` always gets the present rows, even if the hold has expired. */
    uint64_t hold;
    /* How long a cluster waits for rivals, in addition to its timeout. Unless this is 0, a timeout
     * before the mutations were proposed is reported as BUSY. */
    uint64_t wait_ns;
    /* Computes the writes and sets `mutations`: encoded, at most one per partition, or empty to
     * write nothing. Their final timestamps are assigned afterwards
     * (model/row/overwrite/overwrite.h). Must not block. */
    int (*decide)(struct model_transaction *t, struct base_err *err);
    void *ctx;
    struct base_slice mutations;
    size_t mutation_count;
};

/* Closes the `rows` sources that the transaction still owns. */
void model_transaction_close_rows(struct model_transaction *t);
/* Orders two struct model_transaction_partition by table id and key, for qsort() and bsearch(). */
int model_transaction_compare_partitions(const void *a, const void *b);
/* Sorts partitions and removes duplicates, for use as `partitions`. Returns the new count. */
size_t model_transaction_sort_partitions(struct model_transaction_partition *all, size_t count);
/* Returns true if the result of model_transaction_sort_partitions contains the partition. */
bool model_transaction_contains(const struct model_transaction_partition *all, size_t count,
                                struct model_transaction_partition partition);

#endif
