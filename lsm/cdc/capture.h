/* The change logs of a store, and the buffers in which writers capture changes. Private to lsm/.
 *
 * Locks, in acquisition order: the store's manifest_lock, `io_lock`, the store's write_gate,
 * `capture_lock`, the commit log's lock, `status_lock`. */
#ifndef LSM_CDC_CAPTURE_H
#define LSM_CDC_CAPTURE_H

#include <pthread.h>
#include <stdatomic.h>

#include "base/executor.h"
#include "lsm/cdc/effect.h"
#include "lsm/cdc/log.h"

enum { LSMI_CHANGE_BUFFER_MAX = 8 << 20 }; /* the greatest buffer_size_max */

/* A point between two commit log records, up to which a table's buffers can be saved. */
struct lsmi_capture_mark {
    uint64_t position;      /* of the last change before it */
    uint64_t captured_upto; /* in the commit log */
    struct lsmi_change_schema schema;
};

/* The capture state of one table. */
struct lsmi_capture {
    /* The table's own log, or NULL. It changes under io_lock and the exclusive write_gate. */
    struct lsmi_change_log *log;
    atomic_bool is_on;         /* `log` is set */
    atomic_bool may_block;     /* writes are refused when the space is full */
    struct lsmi_bounds bounds; /* only a standalone store maintains them */
    /* Protected by capture_lock: */
    struct base_buf pending; /* encoded changes */
    size_t reserved;         /* bytes of `pending` that the current group needs */
    uint64_t last;           /* the last position assigned */
    struct lsmi_change_schema schema;
    struct lsmi_capture_mark *marks; /* in `sealed` and `pending`, in ascending order */
    size_t mark_count, mark_cap;
    size_t unmarked_bytes; /* captured since the last mark */
    /* Protected by io_lock: */
    struct base_buf sealed;    /* changes taken from `pending` that are not yet appended */
    uint64_t failing_since_ns; /* 1 + the monotonic time since which drains have failed, or 0 */
    uint64_t replay_from;      /* a replay captures the records from this position on */
};

struct lsmi_changes {
    bool is_configured, is_disabled, blocks_writes;
    bool has_replay_work; /* a table that was opened before the replay captures changes */
    struct lsmi_change_config config;
    struct base_clock *clock;
    uint64_t size_max;
    uint64_t buffer_size_max;   /* at this many buffered bytes, writers drain the buffers */
    struct base_err open_error; /* why the logs could not be opened */

    pthread_mutex_t io_lock; /* protects the logs, and is held across their I/O */
    struct lsmi_change_log *logs;

    pthread_mutex_t capture_lock; /* is held across the commit log append of a captured group */
    uint64_t replayed_upto;       /* during a replay, the end of the last captured record */
    /* Writers whose group is captured but not yet visible count in writers[generation]. A drain
     * switches the generation and waits for the earlier one. */
    unsigned generation;
    atomic_int writers[2];

    _Atomic uint64_t buffered_bytes, disk_bytes;
    _Atomic uint64_t kept_bytes; /* the part of disk_bytes that only a trim may release */
    _Atomic uint64_t discarded_bytes, refused_writes;
    /* A log has a state that a replay could not restore, so no change may be captured before the
     * next successful drain. It changes under io_lock. */
    atomic_bool must_drain;
    atomic_bool is_failing; /* a drain has failed, and that of all tables has not succeeded since */

    pthread_mutex_t status_lock; /* protects `failure` */
    struct base_err failure;
};

/* Applies the options and opens the existing logs. */
BASE_MUST int lsmi_changes_open(struct lsmi_changes *changes,
                                const struct lsm_options *store_options,
                                const struct lsm_changes_options *options, struct base_err *err);

/* The caller of these functions holds io_lock, except for those marked [loop]. */

/* Updates disk_bytes and kept_bytes after the logs have changed. */
void lsmi_changes_count_space(struct lsmi_changes *changes);
/* Discards the oldest segment that may be discarded. Returns NOTFOUND if there is none. */
BASE_MUST int lsmi_changes_discard_oldest(struct lsmi_changes *changes, struct base_err *err);
/* Returns the size of the segments that may be discarded. */
uint64_t lsmi_changes_count_discardable(struct lsmi_changes *changes);
/* Discards segments until the logs fit in size_max, or none may be discarded. */
BASE_MUST int lsmi_changes_enforce_limit(struct lsmi_changes *changes, struct base_err *err);
/* Returns whether a table that may block can take `size_bytes` more. A write that is already
 * decided may overdraw the space by a quarter. [loop] */
bool lsmi_changes_has_space(struct lsmi_changes *changes, uint64_t size_bytes, bool is_decided);
/* Counts a refused write to the table, and returns NOSPACE with its message. [loop] */
int lsmi_changes_refuse_write(struct lsmi_changes *changes, const char *table_name,
                              uint64_t size_bytes, struct base_err *err);

/* Returns the log with these IDs, or NULL. */
struct lsmi_change_log *lsmi_changes_find_log(const struct lsmi_changes *changes,
                                              struct base_uuid table_id, struct base_uuid id);

/* Returns the table's own log, or NULL. If the removal of an earlier one has failed, it is the
 * newest. */
struct lsmi_change_log *lsmi_changes_find_own_log(const struct lsmi_changes *changes,
                                                  struct base_uuid table_id);
/* Adds an empty log that has no files yet. Returns NULL if memory runs out. */
struct lsmi_change_log *lsmi_changes_add_log(struct lsmi_changes *changes,
                                             struct base_uuid table_id, struct base_uuid id);
BASE_MUST int lsmi_changes_adopt_piece(struct lsmi_changes *changes,
                                       const struct lsmi_change_piece *piece, struct base_err *err);

/* buffer.c. */

/* Sets a mark after the table's last change if one is due. `captured_upto` is the end of that
 * change's commit log record, which must be captured completely. The caller holds capture_lock. */
void lsmi_capture_add_mark(const struct lsmi_changes *changes, struct lsmi_capture *c,
                           uint64_t captured_upto);
/* Moves the sealed changes, which lead to `end`, to the table's log, whose state the caller must
 * save even after a failure. On a full disk it discards older changes if that can make room, and
 * otherwise appends the part that fits and returns NOSPACE. With `is_urgent`, it discards whatever
 * may be discarded, including sealed changes. The caller holds io_lock. */
BASE_MUST int lsmi_capture_append(struct lsmi_changes *changes, struct lsmi_capture *c,
                                  const struct lsmi_capture_mark *end, bool is_urgent,
                                  struct base_err *err);

/* Returns whether a writer must drain the buffers before it captures a change. [loop] */
static inline bool lsmi_changes_needs_drain(struct lsmi_changes *changes)
{
    return atomic_load(&changes->must_drain) ||
           atomic_load(&changes->buffered_bytes) >= changes->buffer_size_max;
}
/* Returns whether the logs cannot be written, and copies the cause to `err`. [loop] */
bool lsmi_changes_get_failure(struct lsmi_changes *changes, struct base_err *err);
void lsmi_changes_report_degraded(struct lsmi_changes *changes,
                                  struct base_degraded *report); /* [loop] */

#endif
