/* Reading and trimming a change log (lsm/cdc/log.h).
 *
 * Each block names the position that it follows, so a missing block or segment is detected. A
 * reader searches past an invalid header, so corruption affects only the changes it destroyed. */
#include "base/fs.h"
#include "lsm/cdc/log.h"

#define RECENT_NAME "RECENT"
#define RECENT_MAGIC "RLGCDCR1"
enum {
    RECENT_HEADER = 16,
    MARK_SPACING = LSMI_CHANGE_SEGMENT_MAX / LSMI_CHANGE_MARK_COUNT,
    RECENT_SIZE_MAX = LSM_RECENT_IDS_MAX * LSMI_RECENT_ID_SIZE,
    RECENT_SCAN_BYTES_MAX = 32 << 20, /* of the segments before the one that has the position */
};

/* Cursors. */

struct lsmi_change_cursor lsmi_change_cursor_init(struct lsmi_change_log *log, uint64_t position)
{
    return (struct lsmi_change_cursor){
        .log = log, .position = position, .changes = base_reader(BASE_SLICE_LIT(""))};
}

void lsmi_change_cursor_fini(struct lsmi_change_cursor *cursor)
{
    lsmi_record_file_fini(&cursor->file);
}

static int report_corrupt(const struct lsmi_change_cursor *c, struct base_err *err)
{
    char path[LSMI_CHANGE_PATH_MAX];
    if (c->segment)
        lsmi_change_segment_get_path(c->log, c->segment, path);
    else
        lsmi_change_log_get_path(c->log, NULL, path);
    /* The path comes last, because a long message is truncated on its way to the consumer. */
    return base_err_set(err, BASE_E_CORRUPT,
                        "a change log is corrupt; obtain a current cursor, copy the table again, "
                        "and trim to that cursor (cannot read past position %llu in %s)",
                        (unsigned long long)c->position, path);
}

/* Returns the number of segments that begin at or before `position`. */
static size_t count_segments_upto(const struct lsmi_change_log *log, uint64_t position)
{
    size_t low = 0, high = log->segment_count;
    while (low < high) {
        const size_t middle = low + (high - low) / 2;
        if (log->segments[middle].after <= position)
            low = middle + 1;
        else
            high = middle;
    }
    return low;
}

/* Opens the segment that has the next change, unless it is open, at the nearest known block. */
static int seek_segment(struct lsmi_change_cursor *c, struct base_err *err)
{
    char path[LSMI_CHANGE_PATH_MAX];
    const size_t count = count_segments_upto(c->log, c->position);
    if (count == 0)
        return report_corrupt(c, err);
    if (c->segment == &c->log->segments[count - 1])
        return BASE_OK;
    c->segment = &c->log->segments[count - 1];
    c->offset = 0;
    for (size_t i = 0; i < LSMI_CHANGE_MARK_COUNT; i++)
        if (c->segment->mark_offsets[i] && c->segment->mark_positions[i] <= c->position)
            c->offset = c->segment->mark_offsets[i];
    lsmi_change_segment_get_path(c->log, c->segment, path);
    const int rc = lsmi_record_file_open(&c->file, c->log->config->fs, path, err);
    if (rc == BASE_E_NOTFOUND && c->log->config->read_only)
        return base_err_set(err, BASE_E_STALE, "read changes: %s is no longer retained", path);
    return rc == BASE_E_NOTFOUND ? report_corrupt(c, err) : rc;
}

/* Advances c->offset to the first block that ends after c->position, and decodes its header. */
static int find_block(struct lsmi_change_cursor *c, struct lsmi_change_block *block,
                      struct base_err *err)
{
    struct lsmi_change_segment *segment = c->segment;
    for (;;) {
        struct base_slice bytes;
        if (c->offset + LSMI_CHANGE_BLOCK_HEADER > c->file.size)
            return report_corrupt(c, err);
        BASE_TRY(lsmi_record_file_read_bytes(&c->file, c->offset, LSMI_CHANGE_BLOCK_HEADER, &bytes,
                                             err));
        if (bytes.len < LSMI_CHANGE_BLOCK_HEADER ||
            !lsmi_change_block_decode(bytes.data, c->log->seed, block)) {
            c->offset++;
            continue;
        }

        const uint64_t part = c->offset / MARK_SPACING;
        if (part < LSMI_CHANGE_MARK_COUNT && !segment->mark_offsets[part]) {
            segment->mark_offsets[part] = (uint32_t)c->offset;
            segment->mark_positions[part] = segment->base + block->previous;
        }

        if (segment->base + block->last > c->position)
            return BASE_OK;
        c->offset += LSMI_CHANGE_BLOCK_HEADER + (uint64_t)block->length;
    }
}

static int read_block(struct lsmi_change_cursor *c, struct base_err *err)
{
    struct lsmi_change_block block = {0};
    struct base_slice bytes;
    BASE_TRY(seek_segment(c, err));
    BASE_TRY(find_block(c, &block, err));

    c->decoded = c->segment->base + block.previous;
    c->block_last = c->segment->base + block.last;
    c->offset += LSMI_CHANGE_BLOCK_HEADER;
    if ((block.previous ? c->decoded : c->segment->after) > c->position ||
        c->block_last > c->log->saved.last || block.length == 0 ||
        block.length > c->file.size - c->offset)
        return report_corrupt(c, err);

    BASE_TRY(lsmi_record_file_read_bytes(&c->file, c->offset, block.length, &bytes, err));
    if (base_checksum(bytes.data, bytes.len) != block.checksum)
        return report_corrupt(c, err);

    c->offset += block.length;
    c->changes = base_reader(bytes);
    return BASE_OK;
}

int lsmi_change_cursor_next(struct lsmi_change_cursor *c, struct lsm_change *change,
                            struct base_err *err)
{
    while (c->position < c->log->saved.last) {
        if (!base_reader_left(&c->changes))
            BASE_TRY(read_block(c, err));
        if (!lsmi_change_get(&c->changes, c->decoded, change) || change->position > c->block_last)
            return report_corrupt(c, err);
        c->decoded = change->position;
        if (change->position > c->position) {
            c->position = change->position;
            return BASE_OK;
        }
    }
    *change = (struct lsm_change){0};
    return BASE_OK;
}

int lsmi_change_log_read(struct lsmi_change_log *log, uint64_t position, size_t size_max,
                         int (*visit)(void *ctx, const struct lsm_change *change), void *ctx,
                         struct base_err *err)
{
    if (position < log->saved.floor)
        return base_err_set(err, BASE_E_STALE,
                            "read changes: those after position %llu are no longer retained",
                            (unsigned long long)position);

    struct lsmi_change_cursor cursor = lsmi_change_cursor_init(log, position);
    struct lsm_change change;
    int rc = BASE_OK;
    for (size_t size = 0; rc == BASE_OK && size <= size_max; size += change.bytes.len + 1) {
        rc = lsmi_change_cursor_next(&cursor, &change, err);
        if (rc != BASE_OK || !change.position) {
            rc = rc == BASE_E_CORRUPT && size ? BASE_OK : rc; /* the next call reports it */
            break;
        }
        rc = visit(ctx, &change);
    }

    lsmi_change_cursor_fini(&cursor);
    return rc;
}

/* Recent IDs. They only serve to remove duplicates, so those that are unreadable are left out. */

/* Appends the IDs in (after, upto] that the last trim has saved. */
static int read_saved_ids(const struct lsmi_change_log *log, uint64_t after, uint64_t upto,
                          struct base_buf *ids)
{
    char path[LSMI_CHANGE_PATH_MAX];
    struct lsmi_record_file file = {0};
    struct base_slice bytes;
    int rc = BASE_OK;

    lsmi_change_log_get_path(log, RECENT_NAME, path);
    if (lsmi_record_file_open(&file, log->config->fs, path, NULL) == BASE_OK &&
        file.size <= RECENT_HEADER + RECENT_SIZE_MAX &&
        lsmi_record_file_read_bytes(&file, 0, (size_t)file.size, &bytes, NULL) == BASE_OK &&
        bytes.len % LSMI_RECENT_ID_SIZE == RECENT_HEADER &&
        memcmp(bytes.data, RECENT_MAGIC, 8) == 0 &&
        base_get_le64(bytes.data + 8) ==
            base_checksum_seeded(bytes.data + RECENT_HEADER, bytes.len - RECENT_HEADER, log->seed))
        for (size_t at = RECENT_HEADER; rc == BASE_OK && at < bytes.len;
             at += LSMI_RECENT_ID_SIZE) {
            const uint64_t position = base_get_le64(bytes.data + at);
            if (position > after && position <= upto)
                rc = base_buf_put(ids, bytes.data + at, LSMI_RECENT_ID_SIZE);
        }

    lsmi_record_file_fini(&file);
    return rc;
}

static void keep_newest_ids(struct base_buf *ids)
{
    if (ids->len <= RECENT_SIZE_MAX)
        return;
    memmove(ids->data, ids->data + ids->len - RECENT_SIZE_MAX, RECENT_SIZE_MAX);
    ids->len = RECENT_SIZE_MAX;
}

/* Appends the IDs of the changes in (after, upto] that the segments have. */
static int compute_ids(struct lsmi_change_log *log, uint64_t after, uint64_t upto,
                       struct base_buf *ids, struct base_err *err)
{
    struct lsmi_change_cursor cursor = lsmi_change_cursor_init(log, after);
    struct lsm_change change;
    int rc = BASE_OK;

    while (cursor.position < upto &&
           (rc = lsmi_change_cursor_next(&cursor, &change, err)) == BASE_OK && change.position &&
           change.position <= upto) {
        const struct base_uuid id = lsm_change_get_id(&change);
        if (ids->len == 2 * RECENT_SIZE_MAX)
            keep_newest_ids(ids);
        if (base_buf_put_le64(ids, change.position) != BASE_OK ||
            base_buf_put(ids, id.bytes, sizeof id.bytes) != BASE_OK) {
            rc = base_err_no_memory(err, "read changes");
            break;
        }
    }

    lsmi_change_cursor_fini(&cursor);
    keep_newest_ids(ids);
    return rc == BASE_E_CORRUPT || rc == BASE_E_STALE ? BASE_OK : rc;
}

int lsmi_change_log_read_recent_ids(struct lsmi_change_log *log, uint64_t position,
                                    uint64_t window_ns, struct base_buf *ids, struct base_err *err)
{
    const uint64_t after = position > window_ns ? position - window_ns : 0;
    size_t first = count_segments_upto(log, position);
    first -= first > 0;
    for (uint64_t size = 0; first > 0 && size < RECENT_SCAN_BYTES_MAX;)
        size += log->segments[--first].size_bytes;
    const uint64_t start = log->segment_count ? log->segments[first].after : log->saved.last;
    base_buf_init(ids, 2 * RECENT_SIZE_MAX);
    if (first == 0 && after < start &&
        read_saved_ids(log, after, start < position ? start : position, ids) != BASE_OK)
        return base_err_no_memory(err, "read changes");
    return compute_ids(log, after > start ? after : start, position, ids, err);
}

/* Saves the IDs that precede `position`. A failure is ignored, so that a full disk can be freed. */
static void save_recent_ids(struct lsmi_change_log *log, uint64_t position, uint64_t window_ns)
{
    char path[LSMI_CHANGE_PATH_MAX];
    uint8_t header[RECENT_HEADER] = RECENT_MAGIC;
    struct base_buf ids;
    struct base_file *file = NULL;
    lsmi_change_log_get_path(log, RECENT_NAME, path);
    if (lsmi_change_log_read_recent_ids(log, position, window_ns, &ids, NULL) == BASE_OK &&
        ids.len &&
        base_fs_open(log->config->fs, path, BASE_OPEN_WRITE | BASE_OPEN_CREATE, &file, NULL) ==
            BASE_OK) {
        base_put_le64(header + 8, base_checksum_seeded(ids.data, ids.len, log->seed));
        if (base_file_write(file, 0, header, sizeof header, NULL) == BASE_OK &&
            base_file_write(file, sizeof header, ids.data, ids.len, NULL) == BASE_OK)
            (void)!base_file_truncate(file, sizeof header + ids.len, NULL);
    }
    base_file_close(file);
    base_buf_fini(&ids);
}

int lsmi_change_log_trim(struct lsmi_change_log *log, uint64_t position, uint64_t window_ns,
                         struct base_err *err)
{
    if (position > log->saved.last)
        position = log->saved.last;
    if (window_ns && log->segment_count && lsmi_change_segment_get_end(log, 0) <= position)
        save_recent_ids(log, position, window_ns);
    lsmi_change_log_raise_floor(log, position);
    return lsmi_change_log_save(log, err);
}
