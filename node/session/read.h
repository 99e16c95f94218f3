/* A session's read, as the protocols see it. All functions run on the session's thread. */
#ifndef NODE_SESSION_READ_H
#define NODE_SESSION_READ_H

#include "base/arena.h"
#include "model/row/read.h"
#include "node/session/protocol.h"

enum nodei_read_flag {
    NODEI_READ_RECORDED = 1,  /* a write depends on the read, so the commit must validate it */
    NODEI_READ_COMMITTED = 2, /* the read does not see the transaction's writes */
    NODEI_READ_VIRTUAL = 4,   /* the table is not in the store, so it has no snapshot */
    NODEI_READ_RAW = 8, /* in a cluster: it is not recorded, and its stream has the tombstones */
};
/* Implements node_read_open_with_trail(). `flags` is a set of enum nodei_read_flag. */
BASE_MUST int nodei_read_open(struct node_session *session, const struct model_table *table,
                              const struct model_read *cmd, int consistency, unsigned flags,
                              struct node_trail **trail, struct node_read **read,
                              struct base_err *err);

/* The conditions under which a standalone store has served a read. */
struct nodei_isolation_mark {
    enum node_isolation isolation;
    uint64_t snapshot_number;
};

struct node_read {
    struct node_session *session;
    struct model_read cmd; /* copy of the caller's command, with now_s filled in */
    /* These three arguments are valid only while the read is being opened. */
    const struct model_table *table;
    int consistency;
    struct node_trail **trail;
    bool is_outdated; /* the protocol has opened the read, but it must be opened again */
    struct model_rows rows;
    struct node_stream stream;
    struct nodei_recorder *recorder; /* NULL unless a write to a cluster may depend on the read */
    const struct node_backend *backend; /* the backend that opened `stream` */
    unsigned flags;                     /* a set of enum nodei_read_flag */
    unsigned age;                       /* node->age when opened; detects a fork */
    bool open;
    bool is_pinned;                   /* see node_read_is_pinned() */
    struct nodei_isolation_mark mark; /* under which a pinned read was opened */
    bool tracks_expiry, is_lookup;    /* for nodei_note_expiry() */
    bool has_page; /* the stream reads from `page`, or is a lookup (node/buffer/lookup.h) */
    struct base_buf page;
    uint32_t row_count;
    /* Wraps `stream` for `rows` when a single call may run long and must check for interrupts: */
    struct model_source poll;
    uint32_t item_count;
    /* If `is_narrowed` is set, the slices of `cmd` are in `arena` and omit the transaction's gaps.
     * `whole` then has the caller's. `seeks_gap` is set until the first live row. */
    bool is_narrowed, seeks_gap;
    struct model_read whole;
    struct base_arena arena;
    uint64_t gaps_version;
};

/* The steps from which a protocol composes its `open_read`. */

/* Waits for the backend and sets read->backend. The stream keeps the memory of the previous read if
 * that had the same backend. Returns INVALID if a materialized view cannot be read now. */
BASE_MUST int nodei_read_prepare(struct node_read *read, struct base_err *err);
/* Opens the prepared stream as the backend's rows, merged with the transaction's writes. */
BASE_MUST int nodei_read_from_backend(struct node_read *read, struct base_err *err);
/* Opens the prepared stream as `rows`, which reads from `page`. Takes ownership of both. */
void nodei_read_from_page(struct node_read *read, struct base_buf page, struct model_source *rows);

#endif
