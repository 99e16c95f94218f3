/* The state of a copy, which is the transfer of one token range of one keyspace to this node.
 * range_streamer.c owns the copies, session.c imports their rows, and progress.c records how far
 * that has come. */
#ifndef REPLICATION_STREAMING_COPY_H
#define REPLICATION_STREAMING_COPY_H

#include "replication/read/keyspace_scan.h"

/* A position in a copy. It follows the tables with smaller IDs, and the tokens of this table up to
 * `upto`. A zeroed position is the beginning. */
struct repli_copy_position {
    struct base_uuid table_id;
    int64_t upto;
};

enum repli_copy_state {
    REPLI_COPY_QUEUED,
    REPLI_COPY_IMPORTING,    /* it is part of a stream session */
    REPLI_COPY_READING_ROWS, /* it is reading or comparing a page that is not to be imported */
    REPLI_COPY_WRITING,
    REPLI_COPY_SYNCING,
    REPLI_COPY_READING_PAXOS_RECORDS,
    REPLI_COPY_READY /* it is complete, and waits to be announced in the metadata log */
};

struct repli_copy {
    struct repli_copy *next;
    enum repli_copy_state state;
    bool closed;                          /* cancelled */
    struct repli_stream_session *session; /* may be NULL; shared by several copies */
    /* The rows before `resumed` were probably here when the copy began, and have to be compared.
     * Those from there to `stored` have been imported since, except for those of `skipped`. */
    struct repli_copy_position resumed, stored;
    struct base_buf skipped; /* the IDs of tables with materialized views */
    struct base_buf tables;  /* the IDs of the tables that remain to be scanned after the import */
    bool is_imported;        /* no further session is needed */
    bool has_rows;           /* only the Paxos records are missing */
    /* 1 + the gossip generation in which `source` failed to send blocks, or 0. */
    uint64_t failed_generation;
    bool is_single_source;      /* only `source` is read */
    bool is_source_rolled_back; /* `source` may have lost writes, so all live replicas are read */
    bool warned;                /* the keyspace's dead departing replicas have been logged */
    struct base_uuid source;
    uint64_t paused_ns; /* when it was last requeued; 0 if never */
    /* The fence that `op` creates. A fence is the store's record of a range in which this replica
     * may lack data. Healing (replication/repair/heal.c) refetches the range and removes the
     * fence. */
    struct repl_fence fence;
    struct repli_keyspace_scan scan; /* its keyspace and tokens are those of the copy */
    struct repl_store_op op;
    struct base_buf group; /* the mutations being written */
    struct {
        struct repli_call call;
        struct repli_timer next;
        struct base_uuid host_id; /* the replica that is being read */
        int64_t after;            /* its records up to this token are stored */
        struct base_buf finished; /* the host IDs of the replicas that were read to the end */
    } records;
    uint8_t keyspace[]; /* the keyspace's name, which `scan` points to */
};

/* range_streamer.c. */

/* Returns the index of the live member that can stream the rest of the copy as blocks, or -1. */
int repli_copy_find_block_source(const struct repli_copy *copy);
/* Takes back a copy from its session, which ended with `rc`. `is_complete` says that the session
 * has passed the last table. The copy is queued again in either case. */
void repli_copy_leave_session(struct repli_copy *copy, bool by_blocks, bool is_complete, int rc);

/* session.c. */

/* Starts a stream session that imports the rows of 1 to REPL_BLOCKS_SPANS_MAX ascending copies of
 * one keyspace, and advances their `stored`. With `by_blocks`, it fetches SSTable blocks from their
 * common source, and otherwise it runs their scans. Does nothing if memory runs out. */
void repli_stream_session_start(struct repli_copy *const *copies, size_t count, bool by_blocks);
/* Ends the session, discards its uncommitted rows, and releases its copies. */
void repli_stream_session_close(struct repli_stream_session *session);
/* These receive the events of the scan that the session runs: a page, its end, and a failure. After
 * a failure, the session commits the rows that it has, and ends. */
void repli_stream_session_add_page(struct repli_stream_session *session);
void repli_stream_session_end_scan(struct repli_stream_session *session);
void repli_stream_session_fail_scan(struct repli_stream_session *session);

/* progress.c. */

/* Returns the last token of the copy's range in this table that precedes `position`. That is
 * copy->scan.after if there is none. */
int64_t repli_copy_get_token(const struct repli_copy *copy, struct repli_copy_position position,
                             struct base_uuid table_id);
/* Returns the position that was last saved for the start of the copy's range, or the beginning. */
struct repli_copy_position repli_copy_load_progress(const struct repli_copy *copy);
/* Saves the `stored` of all copies, in place of all earlier positions. They become durable in the
 * background. A failure is ignored. */
void repli_copy_save_progress(struct repl *repl);

#endif
