/* Mutations. A mutation holds changes to one partition of one table, which become visible
 * atomically. The commit log, batches, hints and messages share one encoding
 * (docs/formats/mutation.md). Its fields are, in order:
 *
 *  - table id: 16 bytes
 *  - pkey: varint length, bytes; includes the token (model/type/key.h)
 *  - flags: u8
 *  - if EPOCH: epoch varint, not 0
 *  - if PARTITION_DELETION: zigzag ts varint, local_s varint
 *  - if STATIC: varint length, static row
 *  - if RANGES: count varint, count × (lo, hi: varint length, bytes; zigzag ts, local_s)
 *  - if ROWS: count varint, count × (ckey: varint length, bytes; row: varint length, bytes),
 *    strictly ascending by ckey */
#ifndef MODEL_ROW_MUTATION_H
#define MODEL_ROW_MUTATION_H

#include "model/row/row.h"

struct base_arena;
struct model_range_deletion;
struct base_shared;

enum model_mutation_flag {
    MODEL_MUTATION_PARTITION_DELETION = 0x01,
    MODEL_MUTATION_STATIC = 0x02,
    MODEL_MUTATION_RANGES = 0x04,
    MODEL_MUTATION_ROWS = 0x08,
    MODEL_MUTATION_EPOCH = 0x10,
};

/* A mutation with a decoded header. Rows and ranges remain encoded. All slices borrow from the
 * encoded mutation. */
struct model_mutation {
    struct base_uuid table_id;
    struct base_slice pkey;
    uint64_t epoch; /* see model_mutations_put_with_epoch(); 0 if the mutation has no epoch */
    struct model_deletion deletion;
    struct base_slice static_row;
    uint64_t range_count;
    uint64_t row_count;
    struct base_reader ranges; /* read with model_mutation_next_range(), `range_count` times */
    struct base_reader rows;   /* read with model_mutation_next_row(), `row_count` times */
};
/* Decodes one mutation and advances the reader past it. Returns false if its structure is
 * malformed. model_mutation_check() also validates the rows. */
BASE_MUST bool model_mutation_decode(struct base_reader *in, struct model_mutation *m);
/* Works like model_mutation_decode() for a mutation that this process has encoded or has already
 * validated. Asserts that it is well-formed. */
static inline void model_mutation_decode_valid(struct base_reader *in, struct model_mutation *m)
{
    const bool is_decoded = model_mutation_decode(in, m);
    BASE_ASSERT(is_decoded);
}
BASE_MUST bool model_mutation_next_range(struct base_reader *ranges,
                                         struct model_range_deletion *out);
BASE_MUST bool model_mutation_next_row(struct base_reader *rows, struct base_slice *ckey,
                                       struct base_slice *row);
/* Returns whether all keys and rows are valid. Use it on input from a peer or a corrupt log. */
BASE_MUST bool model_mutation_check(const struct model_mutation *m);

/* Returns whether the mutation has no changes. An empty mutation still identifies the partition to
 * which conditions apply. */
static inline bool model_mutation_is_empty(const struct model_mutation *m)
{
    return model_deletion_is_none(m->deletion) && m->static_row.len == 0 && m->range_count == 0 &&
           m->row_count == 0;
}

/* Appends a mutation with one row. This is the hot path. */
BASE_MUST int model_mutation_put_row(struct base_buf *out, struct base_uuid table_id,
                                     struct base_slice pkey, struct base_slice ckey,
                                     struct base_slice row);
/* One row for model_mutation_put(). */
struct model_mutation_row_part {
    struct base_slice ckey, row;
};
/* Orders two struct model_mutation_row_part by clustering key, for qsort(). */
int model_mutation_compare_row_parts(const void *a, const void *b);
/* Appends a mutation built from its parts. `ranges` and `rows` may be empty, and `rows` must be
 * strictly ascending by ckey. Fails with NOMEM or LIMIT, leaving `out` unchanged. */
BASE_MUST int model_mutation_put(struct base_buf *out, struct base_uuid table_id,
                                 struct base_slice pkey, struct model_deletion deletion,
                                 struct base_slice static_row,
                                 const struct model_range_deletion *ranges, size_t range_count,
                                 const struct model_mutation_row_part *rows, size_t row_count);

/* The contents of mutations of one partition as arrays, which the caller may edit. */
struct model_mutation_parts {
    struct model_deletion deletion; /* the greatest partition deletion */
    struct model_range_deletion *ranges;
    struct model_mutation_row_part *rows; /* ascending by ckey; several may have the same */
    size_t range_count, row_count;
};
/* Lists the parts of `count` mutations, except for their static rows. The arrays are allocated in
 * `arena` and borrow from the mutations. Fails with CORRUPT or NOMEM. */
BASE_MUST int model_mutation_list_parts(const struct model_mutation *all, size_t count,
                                        struct base_arena *arena, struct model_mutation_parts *out);

/* Appends the encoded `mutations`, adding `epoch` to each that has none yet. `epoch` is the
 * metadata epoch (not 0) under which the write was accepted. A mutation that is applied later than
 * it was accepted needs it so that a TRUNCATE in between removes the mutation. Functions that build
 * a new mutation from others do not copy the epoch. Returns CORRUPT, NOMEM or LIMIT. */
BASE_MUST int model_mutations_put_with_epoch(struct base_buf *out, struct base_slice mutations,
                                             uint64_t epoch);
/* Returns whether the mutation has an epoch from before a TRUNCATE at `truncated_epoch`. */
static inline bool model_mutation_is_truncated(const struct model_mutation *m,
                                               uint64_t truncated_epoch)
{
    return m->epoch != 0 && m->epoch < truncated_epoch;
}

/* Computes the smallest and greatest timestamps in the mutation, or INT64_MAX and MODEL_TS_NONE if
 * it has none. Returns false if it is corrupt. */
bool model_mutation_get_timestamp_range(const struct model_mutation *m, int64_t *oldest,
                                        int64_t *newest);

/* Merges `count` mutations of the same partition and appends the result. `arena` is needed only
 * during the call. Fails with CORRUPT, NOMEM or LIMIT. */
BASE_MUST int model_mutation_put_merged(struct base_buf *out, const struct model_mutation *all,
                                        size_t count, struct base_arena *arena);
/* Replaces each run of rows with the same clustering key by one merged row, which is allocated in
 * `arena`, and updates *count. Fails with CORRUPT or NOMEM. */
BASE_MUST int model_mutation_merge_rows(struct model_mutation_row_part *rows, size_t *count,
                                        struct base_arena *arena);

/* The size from which copies of stored data are split. It is well below the limits on a write, and
 * large enough that few merges rebuild a row. */
#define MODEL_SPLIT_BYTES ((size_t)4 << 20)

/* Splits a mutation. A row is a set of cells, so its parts merge into the whole in any order.
 *
 * Calls `emit` with encoded mutations that together have the effect of `m`, but not its atomicity
 * or its epoch. Its partition and range deletions come first, in one mutation. Each further one has
 * a part of one row, with about `size_bytes` of cells or one larger cell, in the order of the
 * cells. The bytes are valid during the call. `m` must not be of a materialized view, whose rows
 * replace each other.
 *
 * Returns CORRUPT, NOMEM or the first error of `emit`, which must set `err` itself. */
BASE_MUST int model_mutation_split(const struct model_mutation *m, size_t size_bytes,
                                   int (*emit)(void *ctx, struct base_slice mutation), void *ctx,
                                   struct base_err *err);

/* A write request, passed from the code that encodes it to the coordinator. */
struct model_write {
    /* Encoded mutations with their timestamps, for any number of partitions. */
    struct base_slice mutations;
    size_t mutation_count;
    /* Encoded conditions (model/row/condition.h), or empty. With conditions there is one mutation,
     * which is applied only if they hold. */
    struct base_slice condition;
    /* The shared bytes that contain the mutations (base/bytes.h), so that they can be retained. The
     * writer keeps its own reference. If NULL, the mutations are copied instead. */
    struct base_shared *bytes;
    int consistency; /* enum base_consistency */
    /* With conditions, only replicas in the local data center decide (LOCAL_SERIAL). */
    bool local_serial;
    /* With conditions, a timeout before the mutation was proposed is reported as BUSY. */
    bool reports_busy;
    /* Use the batchlog, so that all partitions are eventually written. Otherwise each partition is
     * written independently. */
    bool logged;
    /* A copy of stored data: its timestamps stay unchanged, and its counters are shards. */
    bool keeps_timestamps;
    /* A cluster's plain write succeeds only once the replicas that have acknowledged it have synced
     * their commit logs. */
    bool is_synced;
};

#endif
