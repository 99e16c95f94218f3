/* Commit log replay (crash recovery), the counterpart of Cassandra's CommitLogReplayer. This file
 * also opens and salvages the log.
 *
 * Replay makes two passes. The first reads every needed record to find the end of the log, the
 * cancelled groups and any corruption before anything is applied. The second applies the groups.
 *
 * A crash can tear any part of the unsynced data. The first record that fails verification
 * therefore marks the end of the log, and nothing after it was ever reported durable. However, if
 * the `synced` field of a later record shows that this position had been synced, the log is corrupt
 * and replay fails. Everything after the end is removed, newest segment first, and an END record is
 * written so that a later replay finds no gap before newer segments. */
#include "base/container/listing.h"
#include "lsm/commitlog/commitlog.h"
#include "lsm/commitlog/commitlog_private.h"
#include "lsm/core/record.h"
#include "lsm/core/record_file.h"

struct replay {
    struct lsmi_log *log;
    const struct lsmi_log_sink *sink; /* NULL during the first pass */
    struct lsmi_record_file file;
    struct base_buf cancelled;        /* positions of cancelled groups, le64 each */
    uint64_t synced_max;              /* the greatest `synced` of any record */
    uint64_t dirty;                   /* end of the last GROUP or CANCEL record */
    uint64_t sealed;                  /* the end of the last END record */
    uint64_t end;                     /* position where the log ends */
    struct lsmi_segment *end_segment; /* NULL if there are no segments */
    bool torn;                        /* the log ends without an END record */
};

/* Opens the segment as r->file, and reads its size and checksum seed. Returns NOTFOUND if the file
 * or its header is absent. */
static int segment_open(struct replay *r, struct lsmi_segment *segment, struct base_err *err)
{
    char path[LSMI_LOG_PATH_MAX];
    lsmi_segment_path(r->log, segment->id, path);
    int rc = lsmi_record_file_open(&r->file, r->log->fs, path, err);
    struct base_slice bytes;
    if (rc == BASE_OK)
        rc = lsmi_record_file_read_bytes(&r->file, 0, LSMI_SEGMENT_HEADER, &bytes, err);
    if (rc != BASE_OK)
        return base_err_wrap(err, rc, "replay");
    segment->size = r->file.size;
    rc = lsmi_segment_decode_header(bytes, segment->id, &segment->seed);
    if (rc == BASE_E_CORRUPT)
        return base_err_set(err, rc, "replay %s: corrupt header at offset 0", path);
    if (rc == BASE_E_VERSION)
        return base_err_set(err, rc, "replay %s: unsupported format version", path);
    return rc;
}

static bool is_cancelled(const struct replay *r, uint64_t position)
{
    for (size_t i = 0; i + 8 <= r->cancelled.len; i += 8)
        if (base_get_le64(r->cancelled.data + i) == position)
            return true;
    return false;
}

/* In the first pass, notes the record's synced position and any cancellation. In the second,
 * applies the record if it is a group that was not cancelled. */
static int handle_record(struct replay *r, uint64_t position, const struct lsm_record *record,
                         struct base_err *err)
{
    if (!r->sink) {
        if (record->synced > r->synced_max)
            r->synced_max = record->synced;
        if (record->kind == LSM_RECORD_CANCEL && record->payload.len == 8)
            return base_buf_put_slice(&r->cancelled, record->payload);
        return BASE_OK;
    }
    if (record->kind != LSM_RECORD_GROUP || is_cancelled(r, position))
        return BASE_OK;
    if (r->sink->capture && !(record->count & LSM_GROUP_IS_COPY))
        BASE_TRY(r->sink->capture(r->sink->ctx, position, record->payload, err));
    return r->sink->apply(r->sink->ctx, position, record->payload, err);
}

/* Processes the records of a segment. Sets *ended if it found an END record, and *upto to the
 * offset at which it stopped. */
static int read_segment_records(struct replay *r, const struct lsmi_segment *segment, bool *ended,
                                uint64_t *upto, struct base_err *err)
{
    struct lsmi_log *log = r->log;
    uint64_t offset = segment->id == log->low >> 32 ? (uint32_t)log->low : LSMI_SEGMENT_START;
    *ended = false;

    for (;;) {
        struct lsm_record record;
        uint64_t size, position = lsmi_position(segment->id, offset);
        *upto = offset;
        if (r->sink && position >= r->end)
            return BASE_OK;

        int rc = lsmi_record_file_read_record(&r->file, segment->seed, offset, &record, &size, err);
        if (rc == BASE_OK && size)
            rc = lsmi_record_check_supported(&record, err);
        if (rc == BASE_OK && size)
            rc = handle_record(r, position, &record, err);
        if (size && (record.kind == LSM_RECORD_GROUP || record.kind == LSM_RECORD_CANCEL))
            r->dirty = position + size;

        if (rc != BASE_OK) {
            char path[LSMI_LOG_PATH_MAX];
            lsmi_segment_path(log, segment->id, path);
            return base_err_wrap(err, rc, "replay %s: offset %llu", path,
                                 (unsigned long long)offset);
        }

        if (size == 0)
            return BASE_OK;
        offset += size;
        if (record.kind == LSM_RECORD_END) {
            *ended = true;
            r->sealed = position + size;
            *upto = offset;
            return BASE_OK;
        }
    }
}

/* Returns true if an invalid header is the result of an interrupted segment creation rather than of
 * corruption. This is the case if the previous segment has no END record, which is written only
 * once its successor is ready, or if there is no previous segment and no first record. */
static bool is_header_unfinished(struct replay *r, const struct lsmi_segment *segment)
{
    struct base_slice bytes;
    if (segment != r->log->oldest)
        return r->torn;
    if (lsmi_record_file_read_bytes(&r->file, LSMI_SEGMENT_START, LSMI_RECORD_HEADER, &bytes,
                                    NULL) != BASE_OK)
        return false;
    for (size_t i = 0; i < bytes.len; i++)
        if (bytes.data[i])
            return false;
    return true;
}

/* Returns whether a valid record has appeared at r->end since that position was read. A read-only
 * store reads the log while another process appends to it. It can find nothing at r->end, and a
 * moment later find newer records that report r->end as synced. That looks like corruption, but is
 * not if the record now exists. */
static bool has_tail_grown(struct replay *r)
{
    struct lsm_record record;
    uint64_t size = 0;
    return segment_open(r, r->end_segment, NULL) == BASE_OK &&
           lsmi_record_file_read_record(&r->file, r->end_segment->seed, (uint32_t)r->end, &record,
                                        &size, NULL) == BASE_OK &&
           size > 0;
}

/* Checks that the segment ids from `low` on are consecutive. */
static int check_segment_ids(struct lsmi_log *log, struct base_err *err)
{
    uint64_t expected = log->low >> 32 ? log->low >> 32 : 1;
    for (struct lsmi_segment *segment = log->oldest; segment; segment = segment->next, expected++) {
        if (segment->id == expected)
            continue;
        char path[LSMI_LOG_PATH_MAX];
        lsmi_segment_path(log, expected, path);
        return base_err_set(err, BASE_E_CORRUPT,
                            "commit log: %s is missing, but newer segments exist", path);
    }
    return BASE_OK;
}

/* Returns CORRUPT if the log ends before `known_end`. Without that position from the caller, an
 * empty, short or missing last segment looks like the result of a crash. */
static int check_known_end(const struct replay *r, struct base_err *err)
{
    const struct lsmi_log *log = r->log;
    char path[LSMI_LOG_PATH_MAX];
    if (r->end >= log->known_end || log->known_end >> 32 < log->low >> 32)
        return BASE_OK;
    lsmi_segment_path(log, log->known_end >> 32, path);
    return base_err_set(err, BASE_E_CORRUPT,
                        "replay %s: records up to offset %u were synced but are missing; restore "
                        "the file, or rebuild this node from its replicas",
                        path, (unsigned)log->known_end);
}

/* Runs the first pass, which verifies the records and finds the end of the log. */
static int verify_all(struct replay *r, struct base_err *err)
{
    BASE_TRY(check_segment_ids(r->log, err));
    for (struct lsmi_segment *segment = r->log->oldest; segment; segment = segment->next) {
        int rc = segment_open(r, segment, err);
        bool has_no_header = rc == BASE_E_NOTFOUND || /* created but not written before the crash */
                             (rc == BASE_E_CORRUPT && is_header_unfinished(r, segment));
        if (rc != BASE_OK && !has_no_header)
            return rc;

        uint64_t upto = LSMI_SEGMENT_START;
        bool ended = false;
        if (!r->torn) {
            if (!has_no_header)
                BASE_TRY(read_segment_records(r, segment, &ended, &upto, err));
            segment->used = has_no_header ? 0 : upto;
            r->end = lsmi_position(segment->id, upto);
            r->end_segment = segment;
            r->torn = !ended;
        }

        if (r->torn && !has_no_header)
            BASE_TRY(lsmi_record_file_find_max_synced(&r->file, segment->seed, upto, &r->synced_max,
                                                      err));
    }

    if (r->torn && r->synced_max > r->end && !(r->log->read_only && has_tail_grown(r))) {
        char path[LSMI_LOG_PATH_MAX];
        lsmi_segment_path(r->log, r->end_segment->id, path);
        return base_err_set(err, BASE_E_CORRUPT,
                            "replay %s: corrupt record at offset %u, which had been synced; "
                            "restore the file, or rebuild this node from its replicas",
                            path, (unsigned)r->end);
    }

    return check_known_end(r, err);
}

/* Rewrites a segment's used bytes from `offset` on, unchanged, and syncs the file. */
static int segment_rewrite(struct replay *r, struct lsmi_segment *segment, uint64_t offset,
                           struct base_err *err)
{
    char path[LSMI_LOG_PATH_MAX];
    struct base_file *file;
    lsmi_segment_path(r->log, segment->id, path);
    BASE_TRY(segment_open(r, segment, err));
    BASE_TRY(base_fs_open(r->log->fs, path, BASE_OPEN_READ | BASE_OPEN_WRITE, &file, err));

    int rc = BASE_OK;
    while (rc == BASE_OK && offset < segment->used) {
        struct base_slice bytes;
        uint64_t left = segment->used - offset;
        rc = lsmi_record_file_read_bytes(
            &r->file, offset, left < LSMI_RECORD_WINDOW ? (size_t)left : LSMI_RECORD_WINDOW, &bytes,
            err);
        if (rc == BASE_OK && bytes.len == 0)
            rc = base_err_set(err, BASE_E_CORRUPT, "%s: unexpected end of file at offset %llu",
                              path, (unsigned long long)offset);
        if (rc == BASE_OK)
            rc = base_file_write(file, offset, bytes.data, bytes.len, err);
        offset += bytes.len;
    }

    if (rc == BASE_OK)
        rc = base_file_sync(file, err);
    base_file_close(file);
    return rc;
}

/* Makes the log durable before it is replayed. After a process crash, the last records may exist
 * only in the page cache. They are about to become visible to reads, and new records will report
 * them as synced, so they must survive a power loss. A sync alone is not enough: after a failed
 * sync the kernel may regard the pages as clean and never write them. Data that no record reports
 * as synced is therefore written again and then synced. */
static int make_durable(struct replay *r, struct base_err *err)
{
    /* New records will also report the last END as synced. A stop may have failed to sync it, but
     * `known_end` reaches a segment only after a successful stop. */
    const bool is_clean = !r->torn && r->sealed >> 32 <= r->log->known_end >> 32;
    if (r->synced_max >= r->dirty && (is_clean || r->synced_max >= r->sealed))
        return BASE_OK;
    uint64_t first = r->synced_max >> 32;
    for (struct lsmi_segment *segment = r->log->oldest; segment; segment = segment->next) {
        bool has_records = segment->used > LSMI_SEGMENT_START && segment->id >= first;
        uint64_t from = segment->id == first ? (uint32_t)r->synced_max & ~(uint64_t)511 : 0;
        if (has_records && from < segment->used)
            BASE_TRY(segment_rewrite(r, segment, from, err));
        if (segment == r->end_segment)
            break;
    }
    return BASE_OK;
}

/* Terminates the last segment with an END record and truncates the file after that record. */
static int seal_last_segment(struct replay *r, struct base_err *err)
{
    struct lsmi_segment *segment = r->end_segment;
    char path[LSMI_LOG_PATH_MAX];
    lsmi_segment_path(r->log, segment->id, path);

    uint64_t offset = (uint32_t)r->end;
    uint8_t record[LSMI_RECORD_HEADER];
    lsmi_record_seal(record, 0, LSM_RECORD_END, 0, r->end, segment->seed, offset);

    struct base_file *file;
    int rc = base_fs_open(r->log->fs, path, BASE_OPEN_READ | BASE_OPEN_WRITE, &file, err);
    /* Keep the space for the END record allocated, because the disk may be full. */
    if (rc == BASE_OK)
        rc = base_file_truncate(file, offset + sizeof record, err);
    /* The preceding records must be durable before the END record reports them as synced. */
    if (rc == BASE_OK)
        rc = base_file_sync(file, err);
    if (rc == BASE_OK)
        rc = base_file_write(file, offset, record, sizeof record, err);
    if (rc == BASE_OK)
        rc = base_file_sync(file, err);

    base_file_close(file);
    segment->size = offset + LSMI_RECORD_HEADER;
    return rc;
}

/* Removes everything after the end of the log. The newest segment goes first, so that a crash in
 * between leaves a log that has no gap and ends at the same position. */
static int truncate_torn_tail(struct replay *r, struct base_err *err)
{
    struct lsmi_log *log = r->log;
    lsmi_record_file_close(&r->file);
    /* Only a record proves that a segment's header and name are durable, so an empty one goes. */
    const bool is_empty = r->end_segment->seed == 0 || (uint32_t)r->end == LSMI_SEGMENT_START;

    for (;;) {
        struct lsmi_segment **last = &log->oldest;
        while ((*last)->next)
            last = &(*last)->next;
        if (*last == r->end_segment && !is_empty)
            return seal_last_segment(r, err);

        BASE_TRY(lsmi_segment_remove(log, (*last)->id, err));
        BASE_TRY(base_fs_sync_dir(log->fs, log->dir, err));
        bool done = *last == r->end_segment;
        free(*last);
        *last = NULL;
        if (done)
            return BASE_OK;
    }
}

/* Runs the second pass, which passes the groups to `sink`. */
static int apply_all(struct replay *r, const struct lsmi_log_sink *sink, struct base_err *err)
{
    r->sink = sink;
    for (struct lsmi_segment *segment = r->log->oldest; segment; segment = segment->next) {
        bool ended;
        uint64_t upto;
        BASE_TRY(segment_open(r, segment, err));
        BASE_TRY(read_segment_records(r, segment, &ended, &upto, err));
    }
    return BASE_OK;
}

/* Prepares the log for appends. They go to a new segment, which the first append creates. */
static void begin_writing(struct lsmi_log *log)
{
    log->next_id = log->low >> 32 ? log->low >> 32 : 1;
    for (struct lsmi_segment *segment = log->oldest; segment; segment = segment->next) {
        log->newest = segment;
        log->next_id = segment->id + 1;
        log->segment_count++;
        atomic_fetch_add_explicit(&log->size_bytes, segment->size, memory_order_relaxed);
    }
    log->synced = log->dirty = lsmi_position(log->next_id, LSMI_SEGMENT_START);
    atomic_store(&log->position, log->synced);
    log->replayed = true;
}

/* Walks the records from log->low to the current end of the log, and stores that position in *end.
 * Segments are found by their ids, because the writer adds new ones. */
static int read_new_records(struct replay *r, uint64_t *end, struct base_err *err)
{
    *end = r->log->low >> 32 ? r->log->low : lsmi_position(1, LSMI_SEGMENT_START);
    for (bool ended = true; ended;) {
        struct lsmi_segment segment = {.id = *end >> 32};
        uint64_t upto = 0;
        int rc = segment_open(r, &segment, err);
        if (rc == BASE_E_NOTFOUND || rc == BASE_E_CORRUPT) { /* its header is not complete yet */
            base_err_clear(err);
            return BASE_OK;
        }
        BASE_TRY(rc);
        BASE_TRY(read_segment_records(r, &segment, &ended, &upto, err));
        *end = ended ? lsmi_position(segment.id + 1, LSMI_SEGMENT_START)
                     : lsmi_position(segment.id, upto);
    }
    return BASE_OK;
}

int lsmi_log_catch_up(struct lsmi_log *log, const struct lsmi_log_sink *sink, struct base_err *err)
{
    BASE_ASSERT(log->read_only);
    struct replay r = {.log = log, .cancelled.len_max = SIZE_MAX / 2};
    uint64_t applied_upto;
    int rc = read_new_records(&r, &r.end, err);

    for (size_t i = 0; rc == BASE_OK && log->replayed && i < r.cancelled.len; i += 8)
        if (base_get_le64(r.cancelled.data + i) < log->low)
            rc = base_err_set(err, BASE_E_STALE, "commit log: a write was cancelled");

    if (rc == BASE_OK && r.dirty) {
        r.sink = sink;
        rc = read_new_records(&r, &applied_upto, err);
        if (rc == BASE_OK && applied_upto != r.end)
            rc = base_err_set(err, BASE_E_STALE,
                              "commit log: a segment changed while it was being read");
    }

    if (rc == BASE_OK)
        log->low = r.end;
    lsmi_record_file_fini(&r.file);
    base_buf_fini(&r.cancelled);
    return rc;
}

int lsmi_log_replay(struct lsmi_log *log, const struct lsmi_log_sink *sink, struct base_err *err)
{
    BASE_ASSERT(!log->replayed);
    if (log->read_only) { /* another process may be writing, so nothing is synced or truncated */
        BASE_TRY(lsmi_log_verify(log, err));
        BASE_TRY(lsmi_log_catch_up(log, sink, err));
        log->replayed = true;
        return BASE_OK;
    }

    struct replay r = {.log = log, .cancelled.len_max = SIZE_MAX / 2};
    int rc = verify_all(&r, err);
    if (rc == BASE_OK && (rc = make_durable(&r, err)) != BASE_OK)
        base_err_wrap(err, rc, "replay: sync the commit log");
    if (rc == BASE_OK && r.torn && (rc = truncate_torn_tail(&r, err)) != BASE_OK)
        base_err_wrap(err, rc, "replay: truncate the torn tail");
    if (rc == BASE_OK)
        rc = apply_all(&r, sink, err);

    lsmi_record_file_fini(&r.file);
    base_buf_fini(&r.cancelled);
    if (rc == BASE_OK && r.dirty > log->known_end)
        log->known_end = r.dirty;
    if (rc == BASE_OK)
        begin_writing(log);
    return rc;
}

uint64_t lsmi_log_get_end(struct lsmi_log *log)
{
    pthread_mutex_lock(&log->lock);
    /* Until the first write, `dirty` is the start of a segment that need not exist. */
    const uint64_t end = (uint32_t)log->dirty > LSMI_SEGMENT_START ? log->dirty : log->known_end;
    pthread_mutex_unlock(&log->lock);
    return end;
}

void lsmi_log_expect_end(struct lsmi_log *log, uint64_t position)
{
    BASE_ASSERT(!log->replayed);
    log->known_end = position;
}

/* Opening. */

/* Inserts the file `name` into the log's list of segments in id order, unless it is not a
 * segment. */
static int add_listed_segment(struct lsmi_log *log, const char *name, struct base_err *err)
{
    uint64_t id = 0;
    const char *p = name;
    while (*p >= '0' && *p <= '9' && p - name < 19)
        id = id * 10 + (uint64_t)(*p++ - '0');
    if (p == name || strcmp(p, ".log") != 0 || id == 0 || id > UINT32_MAX)
        return BASE_OK;
    struct lsmi_segment *segment = calloc(1, sizeof *segment);
    if (!segment)
        return base_err_no_memory(err, NULL);
    segment->id = id;
    struct lsmi_segment **at = &log->oldest;
    while (*at && (*at)->id < id)
        at = &(*at)->next;
    segment->next = *at;
    *at = segment;
    return BASE_OK;
}

/* Removes the segments before `low`, which remain after a crash between discarding and deleting
 * them. A log that is shipped retains those that have a valid header. */
static int remove_obsolete_segments(struct lsmi_log *log, struct base_err *err)
{
    while (log->oldest && log->oldest->id < log->low >> 32) {
        struct lsmi_segment *segment = log->oldest;
        struct replay r = {.log = log};
        const bool is_retained = log->shipping_id && segment_open(&r, segment, NULL) == BASE_OK;
        lsmi_record_file_fini(&r.file);
        if (is_retained) {
            pthread_mutex_lock(&log->lock);
            lsmi_log_retain_oldest(log);
            pthread_mutex_unlock(&log->lock);
            continue;
        }

        if (!log->read_only)
            BASE_TRY(lsmi_segment_remove(log, segment->id, err));
        log->oldest = segment->next;
        free(segment);
    }
    return BASE_OK;
}

int lsmi_log_open(const struct lsmi_log_config *config, struct lsmi_log **out, struct base_err *err)
{
    *out = NULL;
    struct lsmi_log *log = calloc(1, sizeof *log);
    if (!log || !(log->dir = strdup(config->dir))) {
        free(log);
        return base_err_no_memory(err, "commit log");
    }

    BASE_ASSERT(config->segment_size >= LSMI_SEGMENT_START + 4 * LSMI_RECORD_HEADER &&
                config->segment_size <= UINT32_MAX);
    log->fs = config->fs;
    log->random = config->random;
    log->read_only = config->read_only;
    log->starts_small = config->starts_small;
    log->segment_size = config->segment_size;
    log->retained_bytes_max = config->retained_bytes_max;
    /* Round down to the record alignment, because release 0.2.0 could store a position inside the
     * last obsolete record. */
    log->low = config->low - config->low % LSMI_RECORD_ALIGN;

    pthread_mutex_init(&log->lock, NULL);
    pthread_cond_init(&log->changed, NULL);
    base_buf_init(&log->buf, (size_t)UINT32_MAX + LSMI_RECORD_HEADER + 2 * LSMI_LOG_BLOCK);

    struct base_listing files = {0};
    int rc = base_listing_read(log->fs, log->dir, &files, err);
    if (rc == BASE_E_NOTFOUND) { /* as in a saved snapshot */
        base_err_clear(err);
        rc = log->read_only ? BASE_OK : base_fs_mkdir(log->fs, log->dir, err);
    }
    for (const char *name; rc == BASE_OK && (name = base_listing_next(&files));)
        rc = strcmp(name, LSMI_SHIPPING_FILE) == 0 && !log->read_only
                 ? lsmi_log_load_shipping(log, err)
                 : add_listed_segment(log, name, err);
    base_listing_fini(&files);

    if (rc == BASE_OK)
        rc = remove_obsolete_segments(log, err);

    if (rc != BASE_OK) {
        base_err_wrap(err, rc, "open the commit log in %s", log->dir);
        (void)!lsmi_log_close(log, NULL);
        return rc;
    }
    *out = log;
    return BASE_OK;
}

int lsmi_log_read_from(struct lsmi_log *log, uint64_t *position, const struct lsmi_log_sink *sink,
                       struct base_err *err)
{
    BASE_ASSERT(log->read_only && !log->replayed);
    log->replayed = *position > log->low; /* the caller has groups that may yet be cancelled */
    if (log->replayed)
        log->low = *position;
    BASE_TRY(lsmi_log_catch_up(log, sink, err));

    log->replayed = true;
    *position = log->low;
    return remove_obsolete_segments(log, err);
}

/* Salvage. */

int lsmi_log_verify(struct lsmi_log *log, struct base_err *err)
{
    struct replay r = {.log = log, .cancelled.len_max = SIZE_MAX / 2};
    int rc = verify_all(&r, err);
    lsmi_record_file_fini(&r.file);
    base_buf_fini(&r.cancelled);
    return rc;
}

/* Handles every record that verifies. After one that does not, each aligned offset is tried. */
static int salvage_segments(struct replay *r, struct base_err *err)
{
    const uint64_t low = r->log->low;
    for (struct lsmi_segment *segment = r->log->oldest; segment; segment = segment->next) {
        const int rc = segment_open(r, segment, err);
        /* unreadable without the checksum seed from its header */
        if (rc == BASE_E_CORRUPT || rc == BASE_E_NOTFOUND)
            continue;
        BASE_TRY(rc);

        uint64_t offset = segment->id == low >> 32 ? (uint32_t)low : LSMI_SEGMENT_START;
        while (offset < segment->size) {
            struct lsm_record record;
            uint64_t size = 0;
            BASE_TRY(
                lsmi_record_file_read_record(&r->file, segment->seed, offset, &record, &size, err));
            if (size)
                BASE_TRY(handle_record(r, lsmi_position(segment->id, offset), &record, err));
            offset += size ? size : LSMI_RECORD_ALIGN;
        }
    }
    return BASE_OK;
}

int lsmi_log_salvage(struct lsmi_log *log, const struct lsmi_log_sink *sink, uint64_t min,
                     uint64_t *end, struct base_err *err)
{
    struct replay r = {.log = log, .cancelled.len_max = SIZE_MAX / 2};
    min = min > log->known_end ? min : log->known_end;
    uint64_t id = (min > log->low ? min : log->low) >> 32;
    for (const struct lsmi_segment *segment = log->oldest; segment; segment = segment->next)
        id = segment->id > id ? segment->id : id;
    *end = lsmi_position(id + 1, LSMI_SEGMENT_START);
    int rc = salvage_segments(&r, err); /* collects the cancellations */
    r.sink = sink;
    if (rc == BASE_OK)
        rc = salvage_segments(&r, err);
    lsmi_record_file_fini(&r.file);
    base_buf_fini(&r.cancelled);
    return rc;
}

int lsmi_log_remove_segments(struct lsmi_log *log, uint64_t end, struct base_err *err)
{
    BASE_ASSERT(!log->replayed && !log->read_only);
    log->low = end;
    return remove_obsolete_segments(log, err);
}
