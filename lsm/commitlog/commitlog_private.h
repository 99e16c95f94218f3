/* Commit log internals shared by commitlog.c and replay.c. */
#ifndef LSM_COMMITLOG_COMMITLOG_PRIVATE_H
#define LSM_COMMITLOG_COMMITLOG_PRIVATE_H

#include <pthread.h>
#include <stdatomic.h>

#include "base/bytes.h"

struct base_file;
struct base_fs;
struct base_random;

enum { LSMI_SEGMENT_START = 512, LSMI_SEGMENT_HEADER = 48, LSMI_LOG_PATH_MAX = 4096 };
/* The smallest unit that file systems cache and write. Writing part of a block requires the rest of
 * it to be in the page cache. */
enum { LSMI_LOG_BLOCK = 4096 };
#define LSMI_SEGMENT_MAGIC UINT64_C(0x31474f4c474e4952) /* "RINGLOG1" */
enum { LSMI_SEGMENT_VERSION = 1 };
#define LSMI_SHIPPING_FILE "SHIPPING"

struct lsmi_segment {
    struct lsmi_segment *next; /* the next newer segment */
    /* `size` is the file's size, and `seed` seeds the checksums of its records. */
    uint64_t id, size, seed;
    uint64_t used; /* offset at which the records end; set by replay */
    /* NULL for a segment of an earlier process, which is only tracked until it is discarded */
    struct base_file *file;
    uint8_t header[LSMI_SEGMENT_HEADER]; /* valid if `file` is set */
};

struct lsmi_log {
    struct base_fs *fs;
    struct base_random *random;
    char *dir;
    /* The size of a normal segment, and the first position that replay needs. */
    uint64_t segment_size, low;
    uint64_t known_end; /* earlier processes wrote durable records up to this position */
    bool starts_small;  /* from the configuration */
    bool read_only;     /* `low` is then advanced to the first record that was not read yet */

    pthread_mutex_t lock;
    pthread_cond_t changed; /* signalled when a sync ends or a spare is ready */
    /* `syncing` and `preparing` are set while a thread syncs the log or creates `spare`, without
     * holding the lock. */
    bool replayed, syncing, preparing;
    struct base_err cause;                /* why the log stopped; code 0 if it has not */
    struct lsmi_segment *oldest, *newest; /* records go to newest->file, if it is open */
    struct lsmi_segment *spare;           /* preallocated segment with id newest->id + 1 */
    struct lsmi_segment *unsynced;        /* oldest segment that may have unsynced bytes */
    struct lsmi_segment *free_list;       /* discarded segments to be recycled */
    unsigned free_count;
    uint64_t next_id;    /* id of the next segment */
    uint64_t offset;     /* write offset in `newest` */
    uint64_t synced;     /* position up to which the log is durable */
    uint64_t dirty;      /* end of the last group; nothing needs a sync if synced >= dirty */
    struct base_buf buf; /* the record being assembled */
    uint8_t tail[LSMI_LOG_BLOCK]; /* contents of the current block before `offset` */
    /* Statistics are read without the lock, which a stalled write may hold. */
    _Atomic uint64_t syncs, records, segment_count;
    atomic_bool stopped;       /* true once `cause` is set */
    _Atomic uint64_t position; /* position of the next record */
    _Atomic uint64_t size_bytes;
    /* set when the newest segment is half full or while the segments of a busy process grow */
    atomic_bool want_spare;

    /* Log shipping (shipping.c). */
    _Atomic uint64_t shipping_id;  /* 0 unless the log is shipped */
    struct lsmi_segment *retained; /* the discarded segments that are kept for it, oldest first */
    _Atomic uint64_t retained_bytes;
    uint64_t retained_bytes_max;
    uint64_t retained_from; /* readers need nothing before this position */
    uint64_t needed_lately; /* the least position that one has needed since the last expiry, or 0 */
    unsigned idle_count;    /* consecutive expiries without a reader */
};

static inline uint64_t lsmi_position(uint64_t segment, uint64_t offset)
{
    return segment << 32 | offset;
}
void lsmi_segment_path(const struct lsmi_log *log, uint64_t id, char path[LSMI_LOG_PATH_MAX]);
/* Removes the file of a segment, without syncing the directory. */
int lsmi_segment_remove(const struct lsmi_log *log, uint64_t id, struct base_err *err);
/* Decodes the header of segment `id` and sets *seed. Returns NOTFOUND if no header has been written
 * yet: the bytes are absent or all zero, or they carry another id because the file was recycled.
 * Returns CORRUPT or VERSION for an invalid header. */
int lsmi_segment_decode_header(struct base_slice bytes, uint64_t id, uint64_t *seed);
/* Moves the oldest segment to the end of `retained`. The caller holds the lock. */
void lsmi_log_retain_oldest(struct lsmi_log *log);
/* Reads `shipping_id` from LSMI_SHIPPING_FILE, which must exist. */
BASE_MUST int lsmi_log_load_shipping(struct lsmi_log *log, struct base_err *err);

#endif
