/* Commit log (write-ahead log), the counterpart of Cassandra's CommitLog. It is internal to lsm/.
 * The format is described in docs/formats/commitlog.md.
 *
 * A log position is segment << 32 | offset and only ever increases. Records are appended to the
 * newest segment. The log is durable up to the synced position. A group is the payload of one
 * record: mutations that are logged together. All functions are thread-safe. */
#ifndef LSM_COMMITLOG_COMMITLOG_H
#define LSM_COMMITLOG_COMMITLOG_H

#include "base/bytes.h"

struct base_fs;
struct base_random;

struct lsm_log_cursor;
struct lsm_records_head;
struct lsmi_log;

struct lsmi_log_config {
    struct base_fs *fs;
    struct base_random *random;
    const char *dir; /* segment directory, created if missing; the string is copied */
    uint64_t segment_size;
    bool starts_small; /* as lsm_options.commitlog_starts_small */
    uint64_t low;      /* first position that is still needed; 0 for a new store */
    /* No file is changed and nothing can be appended. Another process may be writing the log. */
    bool read_only;
    uint64_t retained_bytes_max; /* of the segments that only log shipping needs */
};

/* Opens the log by listing its directory, without reading any segment. Unless the log is read-only,
 * removes the segments before `low`. Call lsmi_log_replay() before appending. */
BASE_MUST int lsmi_log_open(const struct lsmi_log_config *config, struct lsmi_log **out,
                            struct base_err *err);
/* Receives groups during a replay. An error returned by `apply` ends the replay. */
struct lsmi_log_sink {
    int (*apply)(void *ctx, uint64_t position, struct base_slice group, struct base_err *err);
    void *ctx;
    /* If not NULL, it is called first, for groups without LSM_GROUP_IS_COPY (lsm/core/record.h). */
    int (*capture)(void *ctx, uint64_t position, struct base_slice group, struct base_err *err);
};
/* Verifies the whole log, then calls `apply` for every group from `low` on, in order. Truncates a
 * torn tail, which is invalid data that no later record reports as synced. Returns CORRUPT for any
 * other corruption. */
BASE_MUST int lsmi_log_replay(struct lsmi_log *log, const struct lsmi_log_sink *sink,
                              struct base_err *err);

/* lsmi_log_get_end returns the position after the last group written. Passing such a position to
 * lsmi_log_expect_end before a later replay makes that replay report corruption if the log ends
 * earlier. See lsm_get_log_end and lsm_expect_log_end (lsm/fence.h). */
uint64_t lsmi_log_get_end(struct lsmi_log *log);
void lsmi_log_expect_end(struct lsmi_log *log, uint64_t position);

/* Verifies the log without changing it. Returns CORRUPT where lsmi_log_replay would. */
BASE_MUST int lsmi_log_verify(struct lsmi_log *log, struct base_err *err);
/* Calls `apply` for every readable group of a corrupt log, and sets *end to a position in a segment
 * after all existing ones and after `min`. The log is unchanged. */
BASE_MUST int lsmi_log_salvage(struct lsmi_log *log, const struct lsmi_log_sink *sink, uint64_t min,
                               uint64_t *end, struct base_err *err);
/* Removes all segments. Call it once the manifest records that the log begins at the `end` returned
 * by lsmi_log_salvage(). A replay must follow. */
BASE_MUST int lsmi_log_remove_segments(struct lsmi_log *log, uint64_t end, struct base_err *err);

/* Calls `apply` for the groups that another process has appended to a read-only log since the
 * replay or the previous call. Returns STALE if a group that was applied earlier has been
 * cancelled. */
BASE_MUST int lsmi_log_catch_up(struct lsmi_log *log, const struct lsmi_log_sink *sink,
                                struct base_err *err);
/* Begins to read a read-only log in place of lsmi_log_replay(). Passes the groups from *position on
 * to `apply`, or those from `low` on if that is later, and sets *position to their end. Fails like
 * lsmi_log_catch_up(). Afterwards lsmi_log_verify() checks only that the log really ends there. */
BASE_MUST int lsmi_log_read_from(struct lsmi_log *log, uint64_t *position,
                                 const struct lsmi_log_sink *sink, struct base_err *err);
/* Appends a group of `count` mutations with a single write and sets *position to its start. Returns
 * IO if the write failed, which stops the log, NOSPACE if the disk is full and nothing was
 * appended, STOPPED if the log had already stopped, or LIMIT if the group is too large. */
BASE_MUST int lsmi_log_append(struct lsmi_log *log, struct base_slice group, uint32_t count,
                              uint64_t *position, struct base_err *err);
/* Returns true if a group of this size fits in the newest segment, the log has not stopped, and no
 * other thread holds its lock. Does not block. */
bool lsmi_log_has_space(struct lsmi_log *log, size_t size_bytes);
/* Records that the group at `position` was not applied, so that replay skips it. */
BASE_MUST int lsmi_log_cancel(struct lsmi_log *log, uint64_t position, struct base_err *err);
/* Makes the log durable up to position `upto`, or entirely if it is UINT64_MAX. Concurrent callers
 * share one sync (group commit). */
BASE_MUST int lsmi_log_sync(struct lsmi_log *log, uint64_t upto, struct base_err *err);
/* Returns STOPPED, with the cause in `err`, if the log has stopped. */
BASE_MUST int lsmi_log_check_usable(struct lsmi_log *log, struct base_err *err);
/* Stops the log. Later appends fail and report `cause`. */
void lsmi_log_stop(struct lsmi_log *log, const struct base_err *cause);

/* Returns the position of the next record. Takes no lock. */
uint64_t lsmi_log_position(struct lsmi_log *log);
/* Returns true if the log has unsynced groups and has not stopped. */
bool lsmi_log_is_dirty(struct lsmi_log *log);
/* Returns true if the store should schedule a call of lsmi_log_prepare_spare(). */
bool lsmi_log_wants_spare(struct lsmi_log *log);
/* Creates the next segment in advance, so that no writer has to wait for it. */
void lsmi_log_prepare_spare(struct lsmi_log *log);
/* Recycles or deletes the segments that end before position `low`, unless they are retained for log
 * shipping. With a `low` of 0 it only frees those that need no longer be retained. */
void lsmi_log_discard(struct lsmi_log *log, uint64_t low);

/* Log shipping (lsm/core/shipping.h). */

/* Durably starts or stops shipping. Calls must not overlap. */
BASE_MUST int lsmi_log_set_shipping(struct lsmi_log *log, bool is_shipping, struct base_err *err);
bool lsmi_log_is_shipping(struct lsmi_log *log); /* takes no lock */
/* Returns the position before which the log is durable. */
uint64_t lsmi_log_get_synced(struct lsmi_log *log);
/* Appends a record of a kind that replay ignores, and sets *out to its start. Fails like
 * lsmi_log_append(). */
BASE_MUST int lsmi_log_append_note(struct lsmi_log *log, uint32_t kind, struct base_slice payload,
                                   struct lsm_log_cursor *out, struct base_err *err);
/* Works like lsm_shipping_read(), but appends the kind (varint) and payload (bytes) of each change
 * in about `size_bytes` of the log. */
BASE_MUST int lsmi_log_read_shipped(struct lsmi_log *log, struct lsm_log_cursor *cursor,
                                    uint64_t upto, uint64_t needed, size_t size_bytes,
                                    struct base_buf *out, struct base_err *err);
/* Frees segments as lsm_shipping_expire() does. Returns the number of calls since the last read. */
unsigned lsmi_log_expire_shipped(struct lsmi_log *log);

struct lsmi_log_stats {
    uint64_t size_bytes, segment_count, syncs, records;
    bool stopped;
};
void lsmi_log_get_stats(struct lsmi_log *log, struct lsmi_log_stats *stats);
/* Returns the total size of the segments in bytes. Takes no lock. */
uint64_t lsmi_log_size(struct lsmi_log *log);

/* Decodes the 48-byte header of a segment without opening a log (see lsm/inspect/inspect.h). */
void lsmi_segment_inspect_header(struct base_slice bytes, struct lsm_records_head *out);

/* Syncs the log, truncates the newest segment to its used length and frees the log. The log is
 * freed even if an error is returned. */
BASE_MUST int lsmi_log_close(struct lsmi_log *log, struct base_err *err);

#endif
