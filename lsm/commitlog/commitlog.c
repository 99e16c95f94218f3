/* Commit log writer. Replay is in replay.c, and the format in docs/formats/commitlog.md.
 *
 * It relies on the guarantees of base/fs.h: a write is visible immediately and survives a process
 * crash, and synced data also survives a machine crash.
 *
 * Invariants:
 *  1. Records are contiguous from LSMI_SEGMENT_START up to the END record or the write offset.
 *  2. A segment's header and directory entry are durable before its first record is written.
 *  3. Segment ids have no gaps.
 *  4. A record's `synced` field is accurate when the record is written, so corruption before that
 *     position cannot be a torn tail.
 *  5. Nothing is written after the first failed write or sync, because the file's contents are then
 *     unknown. The exception is a write that fails for lack of space: the next record reuses its
 *     offset.
 *  6. No write forces the kernel to read from disk. The first write to a block covers the whole
 *     block, and so does the first write after a sync, when the page cache may have evicted it. A
 *     read would queue behind all other writes to the disk and stall every writer.
 *
 * Locking: `lock` guards all fields. It is held while a record is written, which orders the
 * records, but not during a sync. The thread that sets `syncing` syncs on behalf of all waiters. */
#include "lsm/commitlog/commitlog.h"
#include "base/assert_locked.h"
#include "base/clock.h"
#include "base/fs.h"
#include "lsm/commitlog/commitlog_private.h"
#include "lsm/core/record.h"
#include "lsm/core/shipping.h"
#include "lsm/core/visitors.h"

#include <stdio.h>

enum { FREE_SEGMENTS_MAX = 2 };
#define BUF_KEEP_MAX ((size_t)1 << 20)
#define SMALL_SEGMENT_SIZE (UINT64_C(16) << 10)
/* A process that has reached a segment of this size is busy, and prepares the next one early.
 * Until then, a writer creates each segment when it needs it. */
#define BUSY_SEGMENT_SIZE (UINT64_C(1) << 20)
#define TIGHT_SEGMENT_SIZE (UINT64_C(256) << 10)

void lsmi_segment_path(const struct lsmi_log *log, uint64_t id, char path[LSMI_LOG_PATH_MAX])
{
    snprintf(path, LSMI_LOG_PATH_MAX, "%s/%010llu.log", log->dir, (unsigned long long)id);
}

int lsmi_segment_remove(const struct lsmi_log *log, uint64_t id, struct base_err *err)
{
    char path[LSMI_LOG_PATH_MAX];
    lsmi_segment_path(log, id, path);
    return base_fs_remove(log->fs, path, err);
}

/* Returns the checksum seed for the records of a segment. */
static uint64_t get_seed(uint64_t id, uint64_t salt)
{
    return base_checksum_seeded(&id, sizeof id, salt);
}

/* Encodes a segment header, including its checksum. */
static void encode_header(uint8_t out[LSMI_SEGMENT_HEADER], uint64_t id, uint64_t salt,
                          uint64_t size)
{
    base_put_le64(out, LSMI_SEGMENT_MAGIC);
    base_put_le32(out + 8, LSMI_SEGMENT_VERSION);
    base_put_le32(out + 12, LSMI_SEGMENT_START);
    base_put_le64(out + 16, id);
    base_put_le64(out + 24, salt);
    base_put_le64(out + 32, size);
    base_put_le64(out + 40, base_checksum(out, 40));
}

int lsmi_segment_decode_header(struct base_slice bytes, uint64_t id, uint64_t *seed)
{
    *seed = 0;
    bool zero = true;
    for (size_t i = 0; i < bytes.len && i < LSMI_SEGMENT_HEADER; i++)
        zero &= bytes.data[i] == 0;
    if (zero)
        return BASE_E_NOTFOUND;

    if (bytes.len < LSMI_SEGMENT_HEADER ||
        base_get_le64(bytes.data + 40) != base_checksum(bytes.data, 40) ||
        base_get_le64(bytes.data) != LSMI_SEGMENT_MAGIC)
        return BASE_E_CORRUPT;

    if (base_get_le32(bytes.data + 8) != LSMI_SEGMENT_VERSION ||
        base_get_le32(bytes.data + 12) != LSMI_SEGMENT_START)
        return BASE_E_VERSION;
    if (base_get_le64(bytes.data + 16) != id)
        return BASE_E_NOTFOUND;
    *seed = get_seed(id, base_get_le64(bytes.data + 24));
    return BASE_OK;
}

void lsmi_segment_inspect_header(struct base_slice bytes, struct lsm_records_head *out)
{
    uint64_t id = base_get_le64(bytes.data + 16), salt = base_get_le64(bytes.data + 24);
    *out = (struct lsm_records_head){.kind = LSM_FILE_SEGMENT,
                                     .version = base_get_le32(bytes.data + 8),
                                     .first = LSMI_SEGMENT_START,
                                     .number = id,
                                     .salt = salt,
                                     .seed = get_seed(id, salt),
                                     .is_corrupt = base_get_le64(bytes.data + 40) !=
                                                   base_checksum(bytes.data, 40)};
}

/* Makes all later writes fail. Only the first cause is kept. */
static void stop_writes(struct lsmi_log *log, const struct base_err *cause)
{
    BASE_ASSERT_LOCKED(&log->lock);

    if (log->cause.code == BASE_OK)
        base_err_copy(&log->cause, cause);
    log->stopped = true;
    pthread_cond_broadcast(&log->changed);
}

void lsmi_log_stop(struct lsmi_log *log, const struct base_err *cause)
{
    pthread_mutex_lock(&log->lock);
    stop_writes(log, cause);
    pthread_mutex_unlock(&log->lock);
}

static int fail_stopped(struct lsmi_log *log, struct base_err *err)
{
    return base_err_set(err, BASE_E_STOPPED, "writes are stopped: %s; fix the disk and restart",
                        log->cause.text);
}

int lsmi_log_check_usable(struct lsmi_log *log, struct base_err *err)
{
    pthread_mutex_lock(&log->lock);
    int rc = log->cause.code ? fail_stopped(log, err) : BASE_OK;
    pthread_mutex_unlock(&log->lock);
    return rc;
}

/* Segments. */

static void segment_free(struct lsmi_segment *segment)
{
    base_file_close(segment->file);
    free(segment);
}

/* Makes `segment` the durable segment `id` at `path`. A segment that has a file is renamed. */
static int write_segment_file(struct lsmi_log *log, struct lsmi_segment *segment, uint64_t id,
                              uint64_t size, const char *path, struct base_err *err)
{
    const uint64_t salt = base_random_u64(log->random);

    if (segment->file) {
        char from[LSMI_LOG_PATH_MAX];
        lsmi_segment_path(log, segment->id, from);
        BASE_TRY(base_fs_rename(log->fs, from, path, err));
    } else {
        BASE_TRY(base_fs_open(log->fs, path, BASE_OPEN_READ | BASE_OPEN_WRITE | BASE_OPEN_CREATE,
                              &segment->file, err));
        BASE_TRY(base_file_preallocate(segment->file, size, err));
    }

    segment->id = id;
    segment->size = size;
    segment->next = NULL;
    segment->seed = get_seed(id, salt);
    encode_header(segment->header, id, salt, size);

    uint8_t block[LSMI_LOG_BLOCK] = {0};
    memcpy(block, segment->header, sizeof segment->header);
    BASE_TRY(
        base_file_write(segment->file, 0, block, size < sizeof block ? size : sizeof block, err));
    BASE_TRY(base_file_sync(segment->file, err));
    return base_fs_sync_dir(log->fs, log->dir, err);
}

/* Creates a segment file and makes its header and directory entry durable. If `recycled` is not
 * NULL, takes ownership of it and reuses its file. */
static int segment_create(struct lsmi_log *log, uint64_t id, uint64_t size,
                          struct lsmi_segment *recycled, struct lsmi_segment **out,
                          struct base_err *err)
{
    *out = NULL;
    struct lsmi_segment *segment = recycled ? recycled : calloc(1, sizeof *segment);
    if (!segment)
        return base_err_no_memory(err, "commit log");

    char path[LSMI_LOG_PATH_MAX];
    lsmi_segment_path(log, id, path);
    const int rc =
        write_segment_file(log, segment, id, recycled ? recycled->size : size, path, err);
    if (rc != BASE_OK) {
        segment_free(segment);
        (void)!base_fs_remove(log->fs, path, NULL); /* best effort; replay also removes it */
        return base_err_wrap(err, rc, "commit log: create segment");
    }
    *out = segment;
    return BASE_OK;
}

/* Removes and returns a recyclable segment of at least `size` bytes, or returns NULL. */
static struct lsmi_segment *free_list_take(struct lsmi_log *log, uint64_t size)
{
    for (struct lsmi_segment **at = &log->free_list; *at; at = &(*at)->next) {
        struct lsmi_segment *segment = *at;
        if (segment->size >= size) {
            *at = segment->next;
            log->free_count--;
            return segment;
        }
    }
    return NULL;
}

static void publish_position(struct lsmi_log *log)
{
    atomic_store_explicit(&log->position, lsmi_position(log->newest->id, log->offset),
                          memory_order_release);
}

/* Returns the address at which the next record is assembled. The buffer has one block of space
 * before and after the record for record_write(). */
static uint8_t *record_buffer(struct lsmi_log *log)
{
    return log->buf.data + LSMI_LOG_BLOCK;
}

static int buf_reserve(struct lsmi_log *log, uint64_t payload_len, struct base_err *err)
{
    base_buf_reset(&log->buf);
    int rc = base_buf_reserve(&log->buf, lsmi_record_size(payload_len) + 2 * LSMI_LOG_BLOCK);
    return rc == BASE_OK
               ? rc
               : base_err_set(err, rc, "commit log: buffer a write group of %llu bytes: %s",
                              (unsigned long long)payload_len, base_err_describe(rc));
}

/* Returns whether the newest segment is known to have these bytes at the log's offset. */
static bool is_in_file(const struct lsmi_log *log, const uint8_t *bytes, size_t len)
{
    uint8_t *copy = malloc(len);
    size_t got = 0;
    const bool is_equal =
        copy && base_file_read(log->newest->file, log->offset, copy, len, &got, NULL) == BASE_OK &&
        got == len && memcmp(copy, bytes, len) == 0;
    free(copy);
    return is_equal;
}

/* Writes a record at the write offset of the newest segment. The payload must already be in the
 * buffer. */
static int record_write(struct lsmi_log *log, uint32_t payload_len, uint32_t kind, uint32_t count,
                        struct base_err *err)
{
    BASE_ASSERT_LOCKED(&log->lock);

    struct base_err own;
    base_err_clear(&own);
    err = err ? err : &own;

    const struct lsmi_segment *segment = log->newest;
    uint8_t *record = record_buffer(log);
    uint64_t size = lsmi_record_size(payload_len), end = log->offset + size;
    BASE_ASSERT(end <= segment->size);
    lsmi_record_seal(record, payload_len, kind, count, log->synced, segment->seed, log->offset);

    /* Pad the write to whole blocks (invariant 6). Prepend the block's earlier records if the page
     * cache may have evicted them, and append zeros if the last block has not been written yet. */
    size_t used = log->offset % LSMI_LOG_BLOCK, last = end % LSMI_LOG_BLOCK;
    bool may_be_evicted = log->offset == LSMI_SEGMENT_START ||
                          lsmi_position(segment->id, log->offset - used) < log->synced;
    bool starts_new_block = used == 0 || used + size > LSMI_LOG_BLOCK;
    size_t before = may_be_evicted ? used : 0,
           after = (may_be_evicted || starts_new_block) && last ? LSMI_LOG_BLOCK - last : 0;
    if (after > segment->size - end)
        after = segment->size - end;

    memcpy(record - before, log->tail, before);
    memset(record + size, 0, after);
    int rc = base_file_write(segment->file, log->offset - before, record - before,
                             before + size + after, err);
    /* The disk is full, but the record itself may have been written completely, with only the
     * padding missing. A replay would then apply a write that was reported as failed, so zero the
     * start of its header. If that fails too and the record is intact, the write has succeeded. */
    if (rc == BASE_E_NOSPACE) {
        if (base_file_write(segment->file, log->offset, (uint8_t[8]){0}, 8, NULL) == BASE_OK ||
            !is_in_file(log, record, LSMI_RECORD_HEADER + (size_t)payload_len))
            return base_err_wrap(err, rc, "commit log");
        base_err_clear(err);
        rc = BASE_OK;
    }
    if (rc != BASE_OK) {
        base_err_wrap(err, rc, "commit log");
        stop_writes(log, err);
        return rc;
    }

    size_t kept = last < size ? last : size; /* bytes of this record in the last block */
    memcpy(log->tail + last - kept, record + size - kept, kept);
    log->offset = end;
    publish_position(log);
    return BASE_OK;
}

/* Returns the size of the next segment. The first segment after startup is small because a writer
 * waits for it, and because its zeros wear flash memory even if the process writes only one row.
 * Sizes then grow gradually, so that each segment is ready before the previous one is full. */
static uint64_t choose_segment_size(const struct lsmi_log *log)
{
    bool open = log->newest && log->newest->file;
    uint64_t size = log->starts_small ? SMALL_SEGMENT_SIZE : BUSY_SEGMENT_SIZE;
    if (open)
        size = log->newest->size * (log->newest->size < BUSY_SEGMENT_SIZE ? 8 : 4);
    size = size < log->segment_size ? size : log->segment_size;

    /* A nearly full disk needs its space for flushes, and the newest segment is never freed. */
    const uint64_t free_bytes = log->fs->ops->get_free_space(log->fs, log->dir);
    while (size > TIGHT_SEGMENT_SIZE && size > free_bytes / 16)
        size /= 2;
    return size;
}

/* Returns true if the newest segment is open and has space for a record of `size` bytes and an END
 * record. */
static bool segment_has_space(const struct lsmi_log *log, uint64_t size)
{
    return log->newest && log->newest->file &&
           log->offset + size + LSMI_RECORD_HEADER <= log->newest->size;
}

/* Makes the spare segment the newest one, which receives the following records. */
static void activate_spare(struct lsmi_log *log)
{
    BASE_ASSERT(log->spare->id == log->next_id && !log->spare->next); /* invariant 3 */

    if (log->newest)
        log->newest->next = log->spare;
    else
        log->oldest = log->spare;
    log->newest = log->spare;
    log->spare = NULL;
    log->next_id = log->newest->id + 1;

    log->offset = LSMI_SEGMENT_START;
    memset(log->tail, 0, LSMI_SEGMENT_START);
    memcpy(log->tail, log->newest->header, sizeof log->newest->header);

    if (!log->unsynced)
        log->unsynced = log->newest;
    log->segment_count++;
    atomic_fetch_add_explicit(&log->size_bytes, log->newest->size, memory_order_relaxed);
    publish_position(log);
}

/* Ensures that the newest segment has space for a record of `size` bytes and an END record,
 * switching to a new segment if necessary. */
static int ensure_segment_space(struct lsmi_log *log, uint64_t size, struct base_err *err)
{
    BASE_ASSERT_LOCKED(&log->lock);

    /* Recheck after each wait, since another writer may have switched segments. */
    for (;; pthread_cond_wait(&log->changed, &log->lock)) {
        if (segment_has_space(log, size))
            return BASE_OK;
        if (!log->preparing)
            break;
    }

    bool open = log->newest && log->newest->file;
    uint64_t want = LSMI_SEGMENT_START + size + LSMI_RECORD_HEADER;
    if (want > UINT32_MAX)
        return base_err_set(err, BASE_E_LIMIT, "commit log: write group of %llu bytes is too large",
                            (unsigned long long)size);
    uint64_t usual = choose_segment_size(log);
    want = want < usual ? usual : (want + 4095) & ~(uint64_t)4095;

    /* The preallocated segment is too small for this group. Segment ids must have no gaps, so
     * delete it and create a larger one with the same id. */
    if (log->spare && log->spare->size < want) {
        int rc = lsmi_segment_remove(log, log->spare->id, err);
        if (rc != BASE_OK)
            return base_err_wrap(err, rc, "commit log");
        segment_free(log->spare);
        log->spare = NULL;
    }
    if (!log->spare)
        BASE_TRY(
            segment_create(log, log->next_id, want, free_list_take(log, want), &log->spare, err));

    if (open) {
        BASE_TRY(buf_reserve(log, 0, err));
        BASE_TRY(record_write(log, 0, LSM_RECORD_END, 0, err));
    }

    activate_spare(log);
    return BASE_OK;
}

/* Appending. */

/* Appends a record, switching segments if necessary, and sets *position to its start. */
static int append_record(struct lsmi_log *log, struct base_slice payload, uint32_t kind,
                         uint32_t count, uint64_t *position, struct base_err *err)
{
    BASE_ASSERT_LOCKED(&log->lock);
    BASE_ASSERT(log->replayed);
    if (log->cause.code)
        return fail_stopped(log, err);

    BASE_TRY(ensure_segment_space(log, lsmi_record_size(payload.len), err));
    BASE_TRY(buf_reserve(log, payload.len, err));
    memcpy(record_buffer(log) + LSMI_RECORD_HEADER, payload.data, payload.len);

    *position = lsmi_position(log->newest->id, log->offset);
    int rc = record_write(log, (uint32_t)payload.len, kind, count, err);
    if (rc == BASE_OK) {
        log->dirty = lsmi_position(log->newest->id, log->offset);
        log->records++;

        const uint64_t size = log->newest->size;
        const bool wanted =
            size >= log->segment_size ? log->offset > size / 2 : size >= BUSY_SEGMENT_SIZE;
        if (wanted && !log->spare && !log->preparing)
            atomic_store_explicit(&log->want_spare, true, memory_order_relaxed);
    }

    /* Release the memory of an unusually large group. */
    base_buf_free_if_large(&log->buf, BUF_KEEP_MAX);
    return rc;
}

int lsmi_log_append(struct lsmi_log *log, struct base_slice group, uint32_t count,
                    uint64_t *position, struct base_err *err)
{
    *position = 0;
    BASE_ASSERT(group.len > 0);
    pthread_mutex_lock(&log->lock);
    int rc = append_record(log, group, LSM_RECORD_GROUP, count, position, err);
    pthread_mutex_unlock(&log->lock);
    return rc;
}

bool lsmi_log_has_space(struct lsmi_log *log, size_t size_bytes)
{
    if (pthread_mutex_trylock(&log->lock) != 0)
        return false;
    bool has_space =
        segment_has_space(log, lsmi_record_size(size_bytes)) && log->cause.code == BASE_OK;
    pthread_mutex_unlock(&log->lock);
    return has_space;
}

int lsmi_log_cancel(struct lsmi_log *log, uint64_t position, struct base_err *err)
{
    uint8_t payload[8];
    uint64_t at;
    base_put_le64(payload, position);
    pthread_mutex_lock(&log->lock);
    int rc =
        append_record(log, base_slice(payload, sizeof payload), LSM_RECORD_CANCEL, 1, &at, err);
    pthread_mutex_unlock(&log->lock);
    return rc;
}

int lsmi_log_append_note(struct lsmi_log *log, uint32_t kind, struct base_slice payload,
                         struct lsm_log_cursor *out, struct base_err *err)
{
    pthread_mutex_lock(&log->lock);
    const int rc = append_record(log, payload, kind, 0, &out->position, err);
    out->check = rc == BASE_OK ? log->shipping_id ^ log->newest->seed : 0;
    pthread_mutex_unlock(&log->lock);
    return rc;
}

/* Syncing. */

/* Syncs every segment from `unsynced` on, releasing the lock during the I/O. These segments are not
 * discarded while `syncing` is set, so the list remains valid. */
static int sync_segments(struct lsmi_log *log, struct base_err *err)
{
    BASE_ASSERT_LOCKED(&log->lock);
    BASE_ASSERT(!log->syncing && log->newest && log->unsynced);
    log->syncing = true;
    struct lsmi_segment *last = log->newest, *at = log->unsynced;
    uint64_t target = lsmi_position(last->id, log->offset);

    int rc = BASE_OK;
    for (;;) {
        pthread_mutex_unlock(&log->lock);
        rc = base_file_sync(at->file, err);
        pthread_mutex_lock(&log->lock);
        if (rc != BASE_OK || at == last)
            break;
        at = at->next;
    }

    log->syncing = false;
    log->syncs++;
    if (rc != BASE_OK) {
        base_err_wrap(err, rc, "commit log");
        stop_writes(log, err);
        return rc;
    }

    log->unsynced = last;
    BASE_ASSERT(log->synced <= target);
    log->synced = target;

    /* Record the sync in the log, so that replay reports invalid data before `target` as corruption
     * instead of treating it as a torn tail. */
    if (log->cause.code == BASE_OK && log->offset + 2 * LSMI_RECORD_HEADER <= log->newest->size &&
        buf_reserve(log, 0, err) == BASE_OK)
        rc = record_write(log, 0, LSM_RECORD_MARK, 0, err);
    if (rc == BASE_E_NOSPACE)
        rc = BASE_OK; /* the MARK record is optional */
    pthread_cond_broadcast(&log->changed);
    return rc;
}

int lsmi_log_sync(struct lsmi_log *log, uint64_t upto, struct base_err *err)
{
    struct base_err own;
    base_err_clear(&own);
    err = err ? err : &own;

    int rc = BASE_OK;
    pthread_mutex_lock(&log->lock);
    if (upto > log->dirty)
        upto = log->dirty;
    while (rc == BASE_OK && log->synced < upto) {
        if (log->cause.code)
            rc = base_err_set(err, BASE_E_IO, "%s", log->cause.text);
        else if (log->syncing)
            pthread_cond_wait(&log->changed, &log->lock);
        else
            rc = sync_segments(log, err);
    }
    pthread_mutex_unlock(&log->lock);
    return rc;
}

bool lsmi_log_is_dirty(struct lsmi_log *log)
{
    pthread_mutex_lock(&log->lock);
    bool dirty = log->synced < log->dirty && log->cause.code == BASE_OK;
    pthread_mutex_unlock(&log->lock);
    return dirty;
}

/* Preallocating and discarding segments. */

bool lsmi_log_wants_spare(struct lsmi_log *log)
{
    return atomic_load_explicit(&log->want_spare, memory_order_relaxed);
}

void lsmi_log_prepare_spare(struct lsmi_log *log)
{
    pthread_mutex_lock(&log->lock);
    atomic_store_explicit(&log->want_spare, false, memory_order_relaxed);
    if (log->spare || log->preparing || log->cause.code || !log->newest) {
        pthread_mutex_unlock(&log->lock);
        return;
    }

    log->preparing = true;
    uint64_t id = log->next_id, size = choose_segment_size(log);
    struct lsmi_segment *recycled = free_list_take(log, size), *spare = NULL;
    pthread_mutex_unlock(&log->lock);

    /* A failure is ignored. The writer that needs the segment retries and reports the error. */
    (void)!segment_create(log, id, size, recycled, &spare, NULL);

    pthread_mutex_lock(&log->lock);
    log->preparing = false;
    log->spare = spare;
    pthread_cond_broadcast(&log->changed);
    pthread_mutex_unlock(&log->lock);
}

/* Frees a list of segments and removes their files. On failure, the next open removes them. */
static void segments_remove(struct lsmi_log *log, struct lsmi_segment *segment)
{
    for (struct lsmi_segment *next; segment; segment = next) {
        const uint64_t id = segment->id;
        next = segment->next;
        segment_free(segment);
        (void)lsmi_segment_remove(log, id, NULL);
    }
}

void lsmi_log_retain_oldest(struct lsmi_log *log)
{
    BASE_ASSERT_LOCKED(&log->lock);

    struct lsmi_segment *segment = log->oldest, **end = &log->retained;
    while (*end)
        end = &(*end)->next;

    log->oldest = segment->next;
    segment->next = NULL;
    *end = segment;
    log->retained_bytes += segment->size;
}

void lsmi_log_discard(struct lsmi_log *log, uint64_t low)
{
    struct lsmi_segment *to_delete = NULL;
    const uint64_t free_bytes =
        log->shipping_id ? log->fs->ops->get_free_space(log->fs, log->dir) : UINT64_MAX;

    pthread_mutex_lock(&log->lock);
    while (log->oldest && log->oldest != log->newest && log->oldest->id < low >> 32) {
        struct lsmi_segment *segment = log->oldest;
        if (segment == log->unsynced) {
            if (log->syncing) /* being synced; a later call discards it */
                break;
            log->unsynced = segment->next; /* a discarded segment needs no sync */
        }

        log->segment_count--;
        atomic_fetch_sub_explicit(&log->size_bytes, segment->size, memory_order_relaxed);
        lsmi_log_retain_oldest(log);
    }

    /* A reader that has fallen too far behind loses its place, so that it cannot fill the disk. */
    const uint64_t share_bytes = free_bytes / 4 + log->retained_bytes / 4;
    while (log->retained &&
           (!log->shipping_id || log->retained->id < log->retained_from >> 32 ||
            log->retained_bytes > log->retained_bytes_max || log->retained_bytes > share_bytes)) {
        struct lsmi_segment *segment = log->retained;
        log->retained = segment->next;
        log->retained_bytes -= segment->size;

        bool keep = segment->file && segment->size == log->segment_size &&
                    log->free_count < FREE_SEGMENTS_MAX;
        struct lsmi_segment **list = keep ? &log->free_list : &to_delete;
        segment->next = *list;
        *list = segment;
        log->free_count += keep;
    }

    pthread_mutex_unlock(&log->lock);
    segments_remove(log, to_delete);
}

uint64_t lsmi_log_position(struct lsmi_log *log)
{
    return atomic_load_explicit(&log->position, memory_order_acquire);
}

uint64_t lsmi_log_size(struct lsmi_log *log)
{
    return atomic_load_explicit(&log->size_bytes, memory_order_relaxed);
}

void lsmi_log_get_stats(struct lsmi_log *log, struct lsmi_log_stats *stats)
{
    *stats = (struct lsmi_log_stats){.size_bytes = log->size_bytes + log->retained_bytes,
                                     .segment_count = log->segment_count,
                                     .syncs = log->syncs,
                                     .records = log->records,
                                     .stopped = log->stopped};
}

/* Closing. */

/* Syncs the log, ends the newest segment with an END record and truncates it there. */
static int seal_newest_segment(struct lsmi_log *log, struct base_err *err)
{
    /* The last writes may not be durable, so the close must not report success. */
    if (log->cause.code)
        return base_err_set(err, BASE_E_IO, "%s", log->cause.text);
    if (!log->newest || !log->newest->file)
        return BASE_OK;
    BASE_TRY(lsmi_log_sync(log, UINT64_MAX, err));
    BASE_TRY(buf_reserve(log, 0, err));
    pthread_mutex_lock(&log->lock);
    const int rc = record_write(log, 0, LSM_RECORD_END, 0, err);
    pthread_mutex_unlock(&log->lock);
    BASE_TRY(rc);
    BASE_TRY(base_file_truncate(log->newest->file, log->offset, err));
    return base_file_sync(log->newest->file, err);
}

static void segments_free(struct lsmi_segment *segment)
{
    for (struct lsmi_segment *next; segment; segment = next) {
        next = segment->next;
        segment_free(segment);
    }
}

int lsmi_log_close(struct lsmi_log *log, struct base_err *err)
{
    if (!log)
        return BASE_OK;
    BASE_ASSERT(!log->syncing && !log->preparing);
    int rc = seal_newest_segment(log, err);

    /* Delete unused segments so that they take no disk space until the next start. */
    segments_remove(log, log->free_list);
    segments_remove(log, log->spare);
    segments_free(log->retained);
    segments_free(log->oldest);

    base_buf_fini(&log->buf);
    pthread_cond_destroy(&log->changed);
    pthread_mutex_destroy(&log->lock);
    free(log->dir);
    free(log);
    return rc;
}
