/* One change log on disk: a directory with a state file and segments (docs/formats/changes.md).
 * Private to lsm/. Nothing here is thread-safe.
 *
 * A log changes in two steps. lsmi_change_log_append syncs the changes and advances `state`, which
 * the caller may also edit. lsmi_change_log_save then makes `state` durable and copies it to
 * `saved`. Readers see only `saved`. Either step may be repeated after a failure. */
#ifndef LSM_CDC_LOG_H
#define LSM_CDC_LOG_H

#include "lsm/cdc/format.h"
#include "lsm/core/record_file.h"

enum {
    LSMI_CHANGE_ROOT_MAX = 4200, /* size of the path of the directory that holds the logs */
    LSMI_CHANGE_PATH_MAX = LSMI_CHANGE_ROOT_MAX + 400,
    LSMI_CHANGE_SEGMENT_MAX = 4 << 20,
    LSMI_CHANGE_MARK_COUNT = 32,
};

/* What all logs of a store share. */
struct lsmi_change_config {
    struct base_fs *fs;
    char root[LSMI_CHANGE_ROOT_MAX];
    uint64_t segment_size; /* a segment ends with the first block that reaches it */
    bool read_only;        /* another process may be writing the logs */
    int (*create_directory)(void *ctx, const char *path, struct base_err *err); /* may be NULL */
    void *ctx;
};

struct lsmi_change_segment {
    uint64_t after; /* its changes follow this position, and end at the next segment's */
    uint64_t base;  /* the positions in its blocks are relative to this one */
    uint64_t size_bytes;
    /* A sparse index, which readers fill: the offset of a block in each part of the file, or 0, and
     * the position that the block follows. */
    uint32_t mark_offsets[LSMI_CHANGE_MARK_COUNT];
    uint64_t mark_positions[LSMI_CHANGE_MARK_COUNT];
};

struct lsmi_change_log {
    const struct lsmi_change_config *config;
    struct lsmi_change_log *next; /* for the store's list */
    struct lsm_table *table;      /* the open table to which the log belongs, or NULL */
    struct lsmi_capture *capture; /* that table's capture state, or NULL */
    struct base_uuid table_id, id;
    uint64_t seed; /* of the checksums */
    /* If not 0, this is not a log but the pending changes of the load that writes this SSTable. */
    uint64_t load_id;
    struct lsmi_change_state state, saved;
    struct lsmi_change_segment *segments; /* in ascending order */
    size_t segment_count, segment_cap;
    unsigned
        newest_copy; /* the copy in the state file that the next save must not damage: 0 or 1 */
    bool may_be_unsynced; /* that copy was read at a start, possibly from the page cache */
    bool has_directory;
    bool is_durable;        /* it has a state file, so `saved` is valid */
    bool is_unsaved;        /* `state` differs from `saved` */
    bool is_load_committed; /* lsmi_change_log_adopt_load must precede the next append */
    bool has_remnants;      /* the directory may hold changes that are not part of `state` */
};

/* Returns an empty log that has no files yet, or NULL if memory runs out. */
struct lsmi_change_log *lsmi_change_log_new(const struct lsmi_change_config *config,
                                            struct base_uuid table_id, struct base_uuid id);
void lsmi_change_log_free(struct lsmi_change_log *log);
/* Sets *list to the logs under config->root, without changing any file. A log whose state file is
 * missing or corrupt is listed without `is_durable`. */
BASE_MUST int lsmi_change_logs_open(const struct lsmi_change_config *config,
                                    struct lsmi_change_log **list, struct base_err *err);
void lsmi_change_logs_free(struct lsmi_change_log *list);
/* Removes the log's directory. Once the state file is gone, the rest is never used again. */
BASE_MUST int lsmi_change_log_remove(struct lsmi_change_log *log, struct base_err *err);
/* Writes the path of the file `name` of the log, or of its directory if that is NULL. */
void lsmi_change_log_get_path(const struct lsmi_change_log *log, const char *name,
                              char path[LSMI_CHANGE_PATH_MAX]);
void lsmi_change_segment_get_path(const struct lsmi_change_log *log,
                                  const struct lsmi_change_segment *segment,
                                  char path[LSMI_CHANGE_PATH_MAX]);
uint64_t lsmi_change_log_get_size(const struct lsmi_change_log *log); /* bytes of its segments */
/* Returns the last position of the segment with this index. */
uint64_t lsmi_change_segment_get_end(const struct lsmi_change_log *log, size_t index);

/* Creates the log's directory if necessary, and durably removes the segments that `state` does not
 * cover. Appending and saving do this first. */
BASE_MUST int lsmi_change_log_prepare(struct lsmi_change_log *log, struct base_err *err);
/* Appends and syncs encoded changes that follow state.last. A failure appends nothing. */
BASE_MUST int lsmi_change_log_append(struct lsmi_change_log *log, struct base_slice changes,
                                     struct base_err *err);
/* Raises state.floor to `position`, and state.last too if it is lower. */
void lsmi_change_log_raise_floor(struct lsmi_change_log *log, uint64_t position);
/* Makes `state` durable, and removes the segments that end at or below the floor. */
BASE_MUST int lsmi_change_log_save(struct lsmi_change_log *log, struct base_err *err);

/* Makes the files of state.load part of `state`, and clears state.load. */
BASE_MUST int lsmi_change_log_adopt_load(struct lsmi_change_log *log, struct base_err *err);
/* Removes the files of the load with this SSTable, or of all loads but state.load if the id is 0.
 * Files that cannot be removed stay until the store is opened again. */
void lsmi_change_log_remove_loads(struct lsmi_change_log *log, uint64_t sstable_id);

/* Reading (read.c). */

struct lsmi_change_cursor {
    struct lsmi_change_log *log;
    uint64_t position; /* the next change is the first one after it */
    struct lsmi_change_segment *segment;
    struct lsmi_record_file file;
    uint64_t offset;            /* of the next block */
    struct base_reader changes; /* the rest of the current block */
    uint64_t decoded, block_last;
};
/* Starts reading after `position`. The log must not change until lsmi_change_cursor_fini. */
struct lsmi_change_cursor lsmi_change_cursor_init(struct lsmi_change_log *log, uint64_t position);
/* Fetches the next change, which is valid until the next call. Its position is 0 at the end. */
BASE_MUST int lsmi_change_cursor_next(struct lsmi_change_cursor *cursor, struct lsm_change *change,
                                      struct base_err *err);
void lsmi_change_cursor_fini(struct lsmi_change_cursor *cursor);

/* These implement the functions of lsm/cdc/changes.h with the same verbs, for one log. */

BASE_MUST int lsmi_change_log_read(struct lsmi_change_log *log, uint64_t position, size_t size_max,
                                   int (*visit)(void *ctx, const struct lsm_change *change),
                                   void *ctx, struct base_err *err);
/* Sets `ids` to pairs of a position (le64) and an ID, in order. */
enum { LSMI_RECENT_ID_SIZE = 24 };
BASE_MUST int lsmi_change_log_read_recent_ids(struct lsmi_change_log *log, uint64_t position,
                                              uint64_t window_ns, struct base_buf *ids,
                                              struct base_err *err);
BASE_MUST int lsmi_change_log_trim(struct lsmi_change_log *log, uint64_t position,
                                   uint64_t window_ns, struct base_err *err);

/* Handing a log over (transfer.c). */

struct lsmi_change_piece {
    struct base_uuid table_id, log_id;
    uint64_t floor;
    uint64_t previous; /* the position that the first change follows */
    bool is_last, is_optional;
    uint64_t raised_epoch;
    struct base_slice changes;
};
BASE_MUST int lsmi_change_log_export(struct lsmi_change_log *log, uint64_t position,
                                     size_t size_max, struct base_buf *piece, uint64_t *next,
                                     struct base_err *err);
/* Decodes and validates a piece, including its mutations. Returns CORRUPT. */
BASE_MUST int lsmi_change_piece_decode(struct base_slice bytes, struct lsmi_change_piece *out,
                                       struct base_err *err);
BASE_MUST int lsmi_change_log_adopt(struct lsmi_change_log *log,
                                    const struct lsmi_change_piece *piece, struct base_err *err);

#endif
