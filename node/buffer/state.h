/* The state of a transaction and its buffer. struct node_session embeds it. */
#ifndef NODE_BUFFER_STATE_H
#define NODE_BUFFER_STATE_H

#include "node/core/parts.h"

struct nodei_savepoint { /* the state that ROLLBACK TO restores */
    int level;
    size_t len;   /* bytes in the transaction's buffer; 0 if the savepoint precedes a spill */
    size_t count; /* mutations in the transaction */
    /* The overlay's position at the savepoint. It is valid only after the overlay, which is filled
     * lazily, has received the first `len` bytes of the buffer. */
    uint64_t overlay_mark;
    struct node_write_totals tally;
};

/* The partitions in a transaction's buffer (node/buffer/written_tokens.c). */
struct nodei_written_tokens {
    uint64_t *slots;
    size_t count, cap; /* used slots, and all slots: 0 or a power of two */
    size_t upto;       /* bytes of the buffer that have been added */
};

/* The last mutation of a transaction's buffer, if it may take more tombstones
 * (node/buffer/deletion_runs.h). The offsets and lengths are in bytes of that buffer. */
struct nodei_deletion_run {
    struct base_uuid table_id;
    size_t pkey_at, pkey_len;
    size_t count_at;          /* of the number of rows */
    size_t ckey_at, ckey_len; /* of the last row */
    size_t end;               /* there is no run unless this is the buffer's length, and not 0 */
};

/* A session's transaction, which buffers its writes until the commit. */
struct nodei_txn {
    bool open;
    bool durable;        /* a written keyspace has durable_writes */
    struct base_buf buf; /* encoded mutations, in order */
    size_t count;        /* number of mutations, including those in `spill` */
    size_t settled_len;  /* nodei_txn_merge_writes() leaves this many bytes of `buf` as they are */
    /* The first `spilled_count` mutations, which have moved from `buf` to temporary files
     * (node/buffer/spill.c). NULL if there are none. */
    struct lsm_spill *spill;
    size_t spilled_count;
    bool stays_in_memory; /* the transaction does not try to spill before `buf` is full */
    /* The first write, if it came in a reference-counted buffer. It is included in `count` but has
     * not been copied to `buf` yet. */
    struct base_shared *first;
    struct base_slice first_mutations;
    int consistency;                    /* in a cluster: the strongest level of any write */
    bool counts;                        /* the writes are counter updates */
    struct nodei_savepoint *savepoints; /* the open savepoints */
    size_t savepoint_count, savepoint_cap;
    /* lets reads see the buffered writes; NULL until the transaction's first read */
    struct lsm_overlay *overlay;
    struct nodei_written_index *written_index; /* NULL until the first index lookup */
    size_t overlay_upto;                       /* bytes of `buf` applied to the overlay */
    /* The ranges that reads through the overlay have found empty, or NULL. They hold for the stored
     * data that `gaps_snapshot` identifies. `gaps_version` counts what may have outdated a read. */
    struct lsm_gaps *gaps;
    uint64_t gaps_snapshot, gaps_version;
    bool has_given_timestamps; /* a write may have a timestamp that is not from the clock */
    bool sets_writetime;       /* the application has chosen one */
    bool needs_empty_table;    /* a write had NODE_WRITE_EMPTY_TABLE */
    uint8_t *given;            /* as in struct nodei_order, for the mutations in `buf` */
    size_t given_count, given_cap;
    bool is_local_serial;        /* every write has requested LOCAL_SERIAL */
    uint64_t write_count_before; /* nodei_shared_state.write_count when it was opened */
    int64_t began_us;            /* the timestamp counter at that time */
    bool was_raised;             /* the latest chunk of unlogged mode got the time of its commit */
    struct node_write_totals tally;
    struct nodei_deletion_run run;
    bool has_stored_chunk; /* in unlogged mode */
    bool aborted;          /* a write was rejected: the transaction can only be rolled back */
};

#endif
