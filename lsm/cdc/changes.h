/* Change logs, the node-local part of change data capture (docs/design/feeds.md). This header is
 * part of the store's public interface (lsm/lsm.h). All functions are thread-safe and may block on
 * the disk.
 *
 * A table whose description has `captures_changes` has one log of its own, which is created with a
 * random ID when capture begins and removed when it ends. It may also hold logs that it has adopted
 * from nodes that left the cluster. A log has every mutation that lsm_write or a load has applied,
 * except those of lsm_write_copy_at. Imports of streamed blocks are not captured.
 *
 * Each change has a position: the wall clock in nanoseconds since 1970 when it was captured, raised
 * if necessary so that positions strictly increase within a log. Only durable changes are returned,
 * and a change that was returned keeps its position across crashes. */
#ifndef LSM_CDC_CHANGES_H
#define LSM_CDC_CHANGES_H

#include "lsm/lsm.h"

struct lsm_changes_options {
    const char *dir;    /* cdc_raw_directory; copied, and created when it is first needed */
    uint64_t size_max;  /* bytes of all logs together */
    bool blocks_writes; /* at the limit, writes fail with NOSPACE instead of discarding changes */
    bool is_disabled;   /* cdc_enabled is false: no table captures changes or keeps its logs */
    struct base_clock *clock; /* for positions; NULL selects the store's */
    /* If not NULL, it replaces base_fs_mkdir, so that the caller can choose the permissions. */
    int (*create_directory)(void *ctx, const char *path, struct base_err *err);
    void *ctx;
};
/* Sets the options. Call it once, before opening any table. Without it, nothing is captured.
 *
 * With `blocks_writes`, a mutation that has an epoch stamp, as that of a hint does, may exceed
 * `size_max` by a quarter. lsm_write_owed_at() is not limited.
 *
 * A log that is created when the store is opened, and not by a schema change, may have no consumer.
 * It discards changes instead of blocking writes until it is first read. */
BASE_MUST int lsm_changes_configure(struct lsm_store *store,
                                    const struct lsm_changes_options *options,
                                    struct base_err *err);

struct lsm_changes_stats {
    uint64_t size_bytes;      /* of all logs */
    uint64_t discarded_bytes; /* since the store was opened, for lack of space */
    uint64_t refused_writes;
};
void lsm_changes_get_stats(struct lsm_store *store, struct lsm_changes_stats *stats); /* [loop] */

/* Writes like lsm_write_at, but captures nothing. It is for data that other replicas already have,
 * as in repair and streaming. */
BASE_MUST int lsm_write_copy_at(struct lsm_store *store, uint64_t epoch, struct base_slice group,
                                size_t mutation_count, enum lsm_durability durability,
                                uint64_t timeout_ns, struct base_err *err);

/* Returns NOSPACE if the table refuses new writes because the change logs are full or cannot be
 * written. A replica calls it before it promises to apply a write. [loop] */
BASE_MUST int lsm_changes_check_space(struct lsm_table *table, struct base_err *err);
/* Writes like lsm_write_at, but ignores the limit on the change logs. It is for a write that was
 * promised after lsm_changes_check_space(), so the promises in flight bound the excess. */
BASE_MUST int lsm_write_owed_at(struct lsm_store *store, uint64_t epoch, struct base_slice group,
                                size_t mutation_count, enum lsm_durability durability,
                                uint64_t timeout_ns, struct base_err *err);

/* Ordering. A standalone store calls these functions before each write and load, so that applying
 * its changes in the order of the log gives the table's contents (docs/design/feeds.md). The caller
 * keeps other writers away from the same partitions until the write or the commit has returned.
 * `now_us` is at least the last timestamp that the node has assigned. The errors are those of a
 * read. */

/* Replaces each mutation of *group that newer data may precede by its effect on the table, and
 * removes it if it has none. The group may thus become empty. If it changes, it is afterwards in
 * `storage`, which must be empty. After a failure *group and *mutation_count are undefined.
 * `keeps_timestamps` is as in struct model_write. */
BASE_MUST int lsm_changes_order_group(struct lsm_store *store, int64_t now_us,
                                      bool keeps_timestamps, struct base_slice *group,
                                      size_t *mutation_count, struct base_buf *storage,
                                      struct base_err *err);
/* Does the same for the changes of a load, between lsm_load_write and lsm_load_commit. */
BASE_MUST int lsm_changes_order_load(struct lsm_load *load, int64_t now_us,
                                     const struct lsm_wait *wait, struct base_err *err);

enum lsm_change_kind { LSM_CHANGE_MUTATION, LSM_CHANGE_TRUNCATE, LSM_CHANGE_SCHEMA };
struct lsm_change {
    enum lsm_change_kind kind;
    uint64_t position;
    /* The metadata epoch of the table's latest TRUNCATE, including this change, or 0. */
    uint64_t truncated_epoch;
    uint64_t epoch; /* TRUNCATE and SCHEMA: the metadata epoch of the change */
    /* MUTATION: one encoded mutation. SCHEMA: the table's new definition as CQL. */
    struct base_slice bytes;
};
/* Returns the ID of a change, which is the same on all replicas. It is a 128-bit hash of everything
 * but the position and the mutation's epoch stamp. */
struct base_uuid lsm_change_get_id(const struct lsm_change *change);

/* The state of a table's schema, as far as its feed reports it. */
struct lsm_changes_schema {
    uint64_t epoch, truncated_epoch;
    struct base_slice definition;
    uint64_t quorum; /* the replicas that a write at QUORUM needs, or 0 for no change */
};
/* Durably appends a TRUNCATE if `truncated_epoch` has grown, and a SCHEMA change if the definition
 * differs from the previous one. A new log only records the state. If `quorum` has grown, the log
 * records `epoch` as its `raised_epoch`. Repeating a call has no effect, and so has a call for a
 * table that captures nothing. lsm_table_truncate appends its TRUNCATE itself. Fails only with
 * NOMEM: if the log cannot be written, the changes wait in memory, and tables that capture changes
 * refuse writes meanwhile. */
BASE_MUST int lsm_changes_note_schema(struct lsm_table *table,
                                      const struct lsm_changes_schema *schema,
                                      struct base_err *err);

/* Reading. These functions return NOTFOUND if the table or the log does not exist. */

struct lsm_change_log {
    struct base_uuid id;
    uint64_t floor; /* the last position that was trimmed or discarded, or 0 */
    uint64_t end;   /* the last position, or `floor` if the log is empty */
    uint64_t size_bytes;
    uint64_t truncated_epoch; /* of the latest TRUNCATE up to `end`, or 0 */
    bool is_adopted;          /* it came from another store, and receives no more changes */
    bool is_incomplete;       /* changes after `end` wait in memory, because the disk is full */
    uint64_t raised_epoch;    /* the metadata epoch at which the quorum last grew, or 0 */
};
/* Makes the changes of all finished writes durable, and calls `visit` for each log of the table. A
 * result of `visit` other than OK ends the call. If the disk is full, lists the durable part of the
 * table's own log as incomplete, so that it can be read and trimmed. */
BASE_MUST int lsm_changes_list_logs(struct lsm_store *store, struct base_uuid table_id,
                                    int (*visit)(void *ctx, const struct lsm_change_log *log),
                                    void *ctx, struct base_err *err);

struct lsm_changes_at {
    struct base_uuid table_id, log_id;
    uint64_t position;
};
/* Calls `visit` for the durable changes after the position, in order, until they exceed `size_max`
 * bytes. A change is valid only during the call, and `visit` must not call the store. Returns
 * STALE if the position is below the log's floor, and CORRUPT, naming the file, if the next change
 * is unreadable. */
BASE_MUST int lsm_changes_read(struct lsm_store *store, const struct lsm_changes_at *at,
                               size_t size_max,
                               int (*visit)(void *ctx, const struct lsm_change *change), void *ctx,
                               struct base_err *err);
/* Calls `visit`, in order, for the changes in the `window_ns` up to and including the position. If
 * there are more than LSM_RECENT_IDS_MAX, or more than 32 MiB of changes, it omits the oldest. It
 * also omits those that were discarded, are unreadable, or were trimmed before a handover. */
#define LSM_RECENT_IDS_MAX (1u << 18)
BASE_MUST int lsm_changes_read_recent_ids(struct lsm_store *store, const struct lsm_changes_at *at,
                                          uint64_t window_ns,
                                          int (*visit)(void *ctx, uint64_t position,
                                                       struct base_uuid id),
                                          void *ctx, struct base_err *err);
/* Durably raises the log's floor to the position, but not beyond its end, and frees the space. The
 * IDs of the last `window_ns` remain available to lsm_changes_read_recent_ids. */
BASE_MUST int lsm_changes_trim(struct lsm_store *store, const struct lsm_changes_at *at,
                               uint64_t window_ns, struct base_err *err);

/* Handing a log over to another store, in pieces. */

/* Appends the piece of the log that follows the position, of about `size_max` bytes, and sets *next
 * to the position for the next call, or to 0 after the last piece. The first position is 0. */
BASE_MUST int lsm_changes_export(struct lsm_store *store, const struct lsm_changes_at *at,
                                 size_t size_max, struct base_buf *piece, uint64_t *next,
                                 struct base_err *err);
/* Validates and stores a piece. The last piece durably makes the log visible, with its ID and its
 * positions. A repeated piece has no effect. Returns STALE if an earlier piece is missing, as after
 * a restart; the sender then starts again. */
BASE_MUST int lsm_changes_adopt(struct lsm_store *store, struct base_slice piece,
                                struct base_err *err);

#endif
