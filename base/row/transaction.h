/* A transaction: rows of some partitions are read, and what follows from them is written, all at
 * one moment. Who carries it out (replication/paxos/, or a store that is alone) asks `decide` in
 * between, and again from the beginning when another one came first. */
#ifndef BASE_ROW_TRANSACTION_H
#define BASE_ROW_TRANSACTION_H

#include "base/bytes.h"

struct base_err;
struct base_read;
struct base_source;
struct base_table;

#define BASE_TRANSACTION_PARTITIONS_MAX 256

struct base_transaction_partition {
    struct base_uuid table_id;
    struct base_slice pkey;
};
struct base_transaction_read {
    const struct base_table *table;
    const struct base_read *cmd; /* of one partition; now_s is set */
    /* While `decide` runs: what the partition has of it, merged, without tombstones; for
     * base_rows_open, which takes it over (NULL it then). */
    struct base_source *rows;
};
struct base_transaction {
    /* Set by who wants it; all of it stays until the end. */
    struct base_transaction_read *reads;
    size_t read_count;
    /* all that are read or may be written; each once */
    const struct base_transaction_partition *partitions;
    size_t partition_count;
    /* Mutations that name every row and range that `decide` may write, at most one for each
     * partition. Their cells and timestamps are ignored. Replicas report the stored timestamps for
     * these; a partition that is missing here is written above its Paxos ballot instead. */
    struct base_slice footprint;
    bool footprint_lacks_cells; /* it only names the rows and ranges */
    bool keeps_timestamps;      /* as in struct base_write */
    int consistency; /* enum base_consistency, for writes to tables that are not transactional */
    /* Sets `mutations`: encoded, at most one for each partition. They get their final timestamps
     * afterwards (base/row/overwrite/overwrite.h). None: nothing is written. May not wait. */
    int (*decide)(struct base_transaction *t, struct base_err *err);
    void *ctx;
    struct base_slice mutations;
    size_t mutation_count;
};

/* The reads' rows that nobody has taken over. */
void base_transaction_close_rows(struct base_transaction *t);
/* For `partitions`: sorted, each once; how many are left. */
size_t base_transaction_unique(struct base_transaction_partition *all, size_t count);
/* Returns true if the result of base_transaction_unique contains the partition. */
bool base_transaction_contains(const struct base_transaction_partition *all, size_t count,
                               struct base_transaction_partition partition);

#endif
