/* Block-level SSTable streaming. A run is a sequence of contiguous data blocks that is sent to
 * another store exactly as it is stored. A piece is a message payload that holds runs; its format
 * is specified in docs/formats/messages.md. */
#ifndef LSM_SSTABLE_RUNS_H
#define LSM_SSTABLE_RUNS_H

#include "base/bytes.h"

struct lsm_sstable;
struct lsm_token_range;
struct lsmi_block;
struct lsmi_sink;
struct lsmi_sst_writer;

/* The positions of the fields in a run's `file`. The lowest bits distinguish consecutive SSTables.
 * The others repeat members of struct lsm_sstable_info, and are 0 from older releases. */
enum { LSMI_RUN_VALIDATED_SHIFT = 16, LSMI_RUN_LEVEL_SHIFT = 17, LSMI_RUN_WINDOW_SHIFT = 21 };

/* Export: block_export.c. */

/* The position at which the next run begins. To start at the beginning of the SSTable, zero all
 * fields except `key`, which points to a buffer that the caller owns. */
struct lsmi_run_position {
    size_t span;          /* index of the current token range; the number of ranges when finished */
    uint64_t upto;        /* blocks before this file offset have been exported */
    struct base_buf *key; /* first key of the next block; empty at the start of a range */
};
/* Appends to `out` runs of the blocks that may contain partitions in `tokens` (sorted, disjoint),
 * starting at *position and advancing it. Stops when `out` holds about `size_max` bytes, but not
 * before it holds one block. `file` is a number that distinguishes this SSTable's runs from those
 * of others. */
BASE_MUST int lsmi_runs_export(struct lsm_sstable *sst, uint64_t file,
                               const struct lsm_token_range *tokens, size_t count, size_t size_max,
                               struct lsmi_run_position *position, struct base_buf *out,
                               struct base_err *err);
/* Estimates the total number of bytes that lsmi_runs_export() will produce. Returns 0 only if there
 * are certainly none. */
uint64_t lsmi_runs_estimate_size(const struct lsm_sstable *sst,
                                 const struct lsm_token_range *tokens, size_t count);

/* Import: block_import.c. */

/* Import state that carries over between the runs of one file. Initially zero. */
struct lsmi_run_importer {
    const struct lsm_token_range *tokens; /* ranges to import; those already passed are dropped */
    size_t count;
    struct lsmi_sink *terms;  /* receives the imported rows too; may be NULL */
    uint64_t partition_count; /* in the blocks so far */
    bool continues;           /* the last block ended within a partition */
    struct lsmi_block *spare; /* block kept for reuse, or NULL */
    struct base_buf pkey;     /* the most recent partition */
    bool skips;               /* that partition is outside the ranges */
    struct base_buf key;      /* scratch for a partition key or for lsmi_block_get_item() */
};
void lsmi_run_importer_init(struct lsmi_run_importer *in, const struct lsm_token_range *tokens,
                            size_t count);
void lsmi_run_importer_fini(struct lsmi_run_importer *in);
/* A received run of `count` blocks. The slices borrow from the piece. */
struct lsmi_run {
    /* `file` identifies the sender's SSTable. `salt` is its checksum seed and `offset` the first
     * block's position in it; both are needed to verify the checksums. */
    uint64_t file, salt, offset, count;
    struct base_slice lens, frames; /* each block's length as a varint, and the blocks as stored */
};
/* Decodes the next run of a piece. Fails with CORRUPT, or with VERSION if the sender's SSTable
 * format differs from ours. */
BASE_MUST int lsmi_run_decode(struct base_reader *piece, struct lsmi_run *out,
                              struct base_err *err);
/* Declares that the copied blocks are columnar wherever that saves space (writer.c). */
void lsmi_sst_writer_trust_blocks(struct lsmi_sst_writer *writer);
/* Writes the run's partitions that are in the imported ranges to `writer`. Blocks that lie entirely
 * within a range are copied without re-encoding where possible. */
BASE_MUST int lsmi_run_import(struct lsmi_run_importer *in, const struct lsmi_run *run,
                              struct lsmi_sst_writer *writer, struct base_err *err);

#endif
