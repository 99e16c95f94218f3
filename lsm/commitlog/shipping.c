/* The commit log's part of log shipping (lsm/core/shipping.h): its durable state, and the reading
 * of retained segments. commitlog.c retains them.
 *
 * Each period of shipping has a random ID, which the file SHIPPING holds. A cursor's check combines
 * it with the random seed of the cursor's segment. A cursor is therefore also rejected by a node
 * that has started from an old copy of its disk, and has used the same positions again. */
#include "lsm/core/shipping.h"
#include "base/clock.h"
#include "base/fs.h"
#include "base/scoped.h"
#include "lsm/commitlog/commitlog.h"
#include "lsm/commitlog/commitlog_private.h"
#include "lsm/core/record.h"
#include "lsm/core/record_file.h"

static const char *get_id_path(const struct lsmi_log *log, char path[LSMI_LOG_PATH_MAX])
{
    snprintf(path, LSMI_LOG_PATH_MAX, "%s/" LSMI_SHIPPING_FILE, log->dir);
    return path;
}

/* A torn or corrupt file yields another ID, which only invalidates the cursors. */
int lsmi_log_load_shipping(struct lsmi_log *log, struct base_err *err)
{
    char path[LSMI_LOG_PATH_MAX];
    struct base_file *file;
    uint64_t id = 0;
    BASE_TRY(base_fs_open(log->fs, get_id_path(log, path), BASE_OPEN_READ, &file, err));

    const int rc = base_file_read(file, 0, &id, sizeof id, &(size_t){0}, err);
    base_file_close(file);
    log->shipping_id = id | 1;
    return rc;
}

static int write_id(struct lsmi_log *log, const char *path, uint64_t id, struct base_err *err)
{
    struct base_file *file;
    BASE_TRY(base_fs_open(log->fs, path, BASE_OPEN_WRITE | BASE_OPEN_CREATE, &file, err));

    int rc = base_file_write(file, 0, &id, sizeof id, err);
    if (rc == BASE_OK)
        rc = base_file_sync(file, err);
    base_file_close(file);
    return rc;
}

int lsmi_log_set_shipping(struct lsmi_log *log, bool is_shipping, struct base_err *err)
{
    if (is_shipping == lsmi_log_is_shipping(log))
        return BASE_OK;

    BASE_SCOPED(char, path, LSMI_LOG_PATH_MAX, err);
    const uint64_t id = is_shipping ? base_random_u64(log->random) | 1 : 0;
    const int rc = is_shipping ? write_id(log, get_id_path(log, path), id, err)
                               : base_fs_remove(log->fs, get_id_path(log, path), err);
    if (rc != BASE_E_NOTFOUND) /* an earlier attempt may have failed only at the sync */
        BASE_TRY(rc);
    BASE_TRY(base_fs_sync_dir(log->fs, log->dir, err));

    pthread_mutex_lock(&log->lock);
    log->shipping_id = id;
    log->idle_count = 0;
    pthread_mutex_unlock(&log->lock);

    lsmi_log_discard(log, 0);
    return BASE_OK;
}

bool lsmi_log_is_shipping(struct lsmi_log *log)
{
    return log->shipping_id != 0;
}

uint64_t lsmi_log_get_synced(struct lsmi_log *log)
{
    pthread_mutex_lock(&log->lock);
    const uint64_t synced = log->synced;
    pthread_mutex_unlock(&log->lock);
    return synced;
}

unsigned lsmi_log_expire_shipped(struct lsmi_log *log)
{
    pthread_mutex_lock(&log->lock);
    const unsigned idle_count = log->idle_count = log->needed_lately ? 0 : log->idle_count + 1;
    if (log->needed_lately)
        log->retained_from = log->needed_lately;
    log->needed_lately = 0;
    pthread_mutex_unlock(&log->lock);

    lsmi_log_discard(log, 0);
    return idle_count;
}

/* Reading. */

struct reader {
    struct lsmi_log *log;
    struct lsmi_record_file file;
    uint64_t seed; /* of the open segment */
};

static int fail_stale(struct base_err *err)
{
    return base_err_set(err, BASE_E_STALE, "the commit log no longer continues at that position");
}

/* The segment may be recycled while it is open. Its records then fail their checks. */
static int open_segment(struct reader *r, uint64_t id, struct base_err *err)
{
    char path[LSMI_LOG_PATH_MAX];
    struct base_slice header;
    lsmi_segment_path(r->log, id, path);
    const int rc = lsmi_record_file_open(&r->file, r->log->fs, path, err);
    BASE_TRY(rc == BASE_E_NOTFOUND ? fail_stale(err) : rc);

    BASE_TRY(lsmi_record_file_read_bytes(&r->file, 0, LSMI_SEGMENT_HEADER, &header, err));
    return lsmi_segment_decode_header(header, id, &r->seed) == BASE_OK ? BASE_OK : fail_stale(err);
}

static int read_changes(struct reader *r, struct lsm_log_cursor *cursor, uint64_t upto,
                        size_t size_bytes, struct base_buf *out, struct base_err *err)
{
    const uint64_t shipping_id = r->log->shipping_id;
    uint64_t position = cursor->position;
    BASE_TRY(open_segment(r, position >> 32, err));
    if (!shipping_id || cursor->check != (shipping_id ^ r->seed) || position > upto)
        return fail_stale(err);

    for (uint64_t read_bytes = 0, size; position < upto && read_bytes < size_bytes;
         read_bytes += size) {
        struct lsm_record record;
        BASE_TRY(lsmi_record_file_read_record(&r->file, r->seed, (uint32_t)position, &record, &size,
                                              err));
        /* A cancelled group may already have been shipped. No mark lies between the two. */
        if (size == 0 || record.kind == LSM_RECORD_CANCEL)
            return fail_stale(err);

        position += size;
        if (record.kind == LSM_RECORD_END) {
            position = lsmi_position((position >> 32) + 1, LSMI_SEGMENT_START);
            BASE_TRY(open_segment(r, position >> 32, err));
        } else if (record.kind != LSM_RECORD_MARK) {
            base_buf_add_varint(out, record.kind);
            base_buf_add_bytes(out, record.payload);
        }
    }

    *cursor = (struct lsm_log_cursor){position, shipping_id ^ r->seed};
    return base_err_explain(err, base_buf_end(out), "read the commit log");
}

int lsmi_log_read_shipped(struct lsmi_log *log, struct lsm_log_cursor *cursor, uint64_t upto,
                          uint64_t needed, size_t size_bytes, struct base_buf *out,
                          struct base_err *err)
{
    pthread_mutex_lock(&log->lock);
    if (!log->needed_lately || needed < log->needed_lately)
        log->needed_lately = needed;
    pthread_mutex_unlock(&log->lock);

    /* A backup must not have a write that the store loses in a power cut, because the store's later
     * writes would not take it into account. */
    BASE_TRY(lsmi_log_sync(log, upto + 1, err));

    struct reader reader = {.log = log};
    const int rc = read_changes(&reader, cursor, upto, size_bytes, out, err);
    lsmi_record_file_fini(&reader.file);
    return rc;
}
