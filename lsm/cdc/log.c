/* The files of a change log: opening, appending, saving and removing (lsm/cdc/log.h).
 *
 * Invariants:
 *  1. Changes and their directory entries are synced before the state file covers them.
 *  2. Bytes that `state` covers never change, because a failed save may still be durable.
 *  3. The remnants of a failed or interrupted append are durably removed before `state` advances.
 *  4. A segment is removed only after the state file has a floor at or above its end. */
#include "lsm/cdc/log.h"

#include <inttypes.h>
#include <stdio.h>

#include "base/container/listing.h"
#include "base/fs.h"
#include "base/scoped.h"

#define STATE_NAME "STATE"
enum { BLOCK_SIZE = 64 << 10, UUID_LEN = 36, NAME_SIZE = 80, STATE_COPIES = 2 };

/* Names. */

struct segment_name {
    uint64_t load_id, after, base;
};

static void print_name(struct segment_name n, char name[NAME_SIZE])
{
    if (n.load_id)
        snprintf(name, NAME_SIZE, "%016" PRIx64 "-%016" PRIx64 ".load", n.after, n.load_id);
    else
        snprintf(name, NAME_SIZE, "%016" PRIx64 "-%016" PRIx64 ".cdc", n.after, n.base);
}

static bool parse_name(const char *name, struct segment_name *out)
{
    char *end, expected[NAME_SIZE];
    const uint64_t after = strtoull(name, &end, 16);
    const uint64_t second = *end ? strtoull(end + 1, &end, 16) : 0;
    *out = strcmp(end, ".load") == 0 ? (struct segment_name){second, after, after}
                                     : (struct segment_name){0, after, second};
    print_name(*out, expected);
    return strcmp(name, expected) == 0 && after <= out->base && out->base <= LSMI_POSITION_MAX;
}

void lsmi_change_log_get_path(const struct lsmi_change_log *log, const char *name,
                              char path[LSMI_CHANGE_PATH_MAX])
{
    snprintf(path, LSMI_CHANGE_PATH_MAX, "%s/%s.%s%s%.255s", log->config->root,
             base_uuid_text(log->table_id).text, base_uuid_text(log->id).text, name ? "/" : "",
             name ? name : "");
}

static void get_named_path(const struct lsmi_change_log *log, struct segment_name n,
                           char path[LSMI_CHANGE_PATH_MAX])
{
    char name[NAME_SIZE];
    print_name(n, name);
    lsmi_change_log_get_path(log, name, path);
}

void lsmi_change_segment_get_path(const struct lsmi_change_log *log,
                                  const struct lsmi_change_segment *segment,
                                  char path[LSMI_CHANGE_PATH_MAX])
{
    get_named_path(log, (struct segment_name){log->load_id, segment->after, segment->base}, path);
}

static int list_files(const struct lsmi_change_log *log, struct base_listing *files,
                      struct base_err *err)
{
    char path[LSMI_CHANGE_PATH_MAX];
    lsmi_change_log_get_path(log, NULL, path);
    return base_listing_read(log->config->fs, path, files, err);
}

/* Lists the log's directory and then calls `visit` for each name, so that it may change the
 * files. */
static int visit_files(struct lsmi_change_log *log,
                       int (*visit)(struct lsmi_change_log *, const char *name, struct base_err *),
                       struct base_err *err)
{
    struct base_listing files;
    int rc = list_files(log, &files, err);
    for (const char *name; rc == BASE_OK && (name = base_listing_next(&files));)
        rc = visit(log, name, err);
    base_listing_fini(&files);
    return rc;
}

static int sync_directory(const struct lsmi_change_log *log, struct base_err *err)
{
    char path[LSMI_CHANGE_PATH_MAX];
    lsmi_change_log_get_path(log, NULL, path);
    return base_fs_sync_dir(log->config->fs, path, err);
}

static int remove_file(struct lsmi_change_log *log, const char *name, struct base_err *err)
{
    char path[LSMI_CHANGE_PATH_MAX];
    lsmi_change_log_get_path(log, name, path);
    const int rc = base_fs_remove(log->config->fs, path, err);
    return rc == BASE_E_NOTFOUND ? BASE_OK : rc;
}

/* Segments. */

uint64_t lsmi_change_log_get_size(const struct lsmi_change_log *log)
{
    uint64_t size = 0;
    for (size_t i = 0; i < log->segment_count; i++)
        size += log->segments[i].size_bytes;
    return size;
}

uint64_t lsmi_change_segment_get_end(const struct lsmi_change_log *log, size_t index)
{
    return index + 1 < log->segment_count ? log->segments[index + 1].after : log->state.last;
}

static int push_segment(struct lsmi_change_log *log, uint64_t after, uint64_t base,
                        uint64_t size_bytes, struct base_err *err)
{
    if (base_array_reserve((void **)&log->segments, &log->segment_cap, log->segment_count + 1,
                           sizeof *log->segments) != BASE_OK)
        return base_err_no_memory(err, "change log");
    log->segments[log->segment_count++] =
        (struct lsmi_change_segment){.after = after, .base = base, .size_bytes = size_bytes};
    return BASE_OK;
}

/* Adds the file to the segments if it is one that begins below state.last. */
static int add_segment(struct lsmi_change_log *log, const char *name, struct base_err *err)
{
    struct segment_name n;
    struct base_file *file;
    char path[LSMI_CHANGE_PATH_MAX];
    uint64_t size = 0;
    if (!parse_name(name, &n) || n.load_id || n.after >= log->state.last)
        return BASE_OK;
    lsmi_change_log_get_path(log, name, path);
    int rc = base_fs_open(log->config->fs, path, BASE_OPEN_READ, &file, err);
    if (rc == BASE_E_NOTFOUND) /* the writing process has trimmed it */
        return BASE_OK;
    if (rc == BASE_OK)
        rc = base_file_size(file, &size, err);
    base_file_close(file);
    if (n.after == log->state.tail_after && log->state.tail_size && size > log->state.tail_size)
        size = log->state.tail_size;
    return rc == BASE_OK ? push_segment(log, n.after, n.base, size, err) : rc;
}

static int compare_segments(const void *a, const void *b)
{
    const uint64_t x = ((const struct lsmi_change_segment *)a)->after,
                   y = ((const struct lsmi_change_segment *)b)->after;
    return (x > y) - (x < y);
}

/* Fills the empty array of segments from the directory. */
static int find_segments(struct lsmi_change_log *log, struct base_err *err)
{
    BASE_TRY(visit_files(log, add_segment, err));
    if (log->segment_count)
        qsort(log->segments, log->segment_count, sizeof *log->segments, compare_segments);
    return BASE_OK;
}

/* Returns the segment that receives appends, or NULL if the next one must start a segment. */
static struct lsmi_change_segment *get_tail(const struct lsmi_change_log *log)
{
    struct lsmi_change_segment *tail =
        log->segment_count ? &log->segments[log->segment_count - 1] : NULL;
    return tail && tail->after == log->state.tail_after && log->state.tail_size &&
                   tail->size_bytes == log->state.tail_size
               ? tail
               : NULL;
}

/* Opening and removing. */

struct lsmi_change_log *lsmi_change_log_new(const struct lsmi_change_config *config,
                                            struct base_uuid table_id, struct base_uuid id)
{
    struct lsmi_change_log *log = malloc(sizeof *log);
    if (log)
        *log = (struct lsmi_change_log){
            .config = config,
            .table_id = table_id,
            .id = id,
            .seed = base_checksum_seeded(id.bytes, sizeof id.bytes,
                                         base_checksum(&table_id, sizeof id.bytes)),
            .is_unsaved = true,
            .has_remnants = true,
        };
    return log;
}

void lsmi_change_log_free(struct lsmi_change_log *log)
{
    if (log)
        free(log->segments);
    free(log);
}

void lsmi_change_logs_free(struct lsmi_change_log *list)
{
    for (struct lsmi_change_log *next; list; list = next) {
        next = list->next;
        lsmi_change_log_free(list);
    }
}

/* Reads the newest valid copy in the state file. Without one, the log stays not durable. */
static int read_state(struct lsmi_change_log *log, struct base_err *err)
{
    uint8_t bytes[STATE_COPIES * LSMI_CHANGE_STATE_SIZE];
    char path[LSMI_CHANGE_PATH_MAX];
    struct base_file *file;
    size_t got = 0;

    lsmi_change_log_get_path(log, STATE_NAME, path);
    int rc = base_fs_open(log->config->fs, path, BASE_OPEN_READ, &file, err);
    if (rc == BASE_OK)
        rc = base_file_read(file, 0, bytes, sizeof bytes, &got, err);
    base_file_close(file);

    for (size_t at = 0; rc == BASE_OK && got - at >= LSMI_CHANGE_STATE_SIZE;
         at += LSMI_CHANGE_STATE_SIZE) {
        struct lsmi_change_state state;
        if (lsmi_change_state_decode(bytes + at, log->seed, &state) &&
            (!log->is_durable || state.sequence > log->state.sequence)) {
            log->state = log->saved = state;
            log->is_durable = log->may_be_unsynced = true;
            log->newest_copy = at > 0;
        }
    }
    return rc;
}

/* Opens the directory `name` if it is a log. The log is left unsaved, because after a process crash
 * its state may exist only in the page cache. */
static int open_log(const struct lsmi_change_config *config, const char *name,
                    struct lsmi_change_log **list, struct base_err *err)
{
    struct base_uuid table_id, id;
    if (strlen(name) != 2 * UUID_LEN + 1 || name[UUID_LEN] != '.' ||
        !base_uuid_parse(base_slice(name, UUID_LEN), &table_id) ||
        !base_uuid_parse(base_slice(name + UUID_LEN + 1, UUID_LEN), &id))
        return BASE_OK;

    struct lsmi_change_log *log = lsmi_change_log_new(config, table_id, id);
    if (!log)
        return base_err_no_memory(err, "change log");
    log->next = *list;
    *list = log;
    log->has_directory = true;

    int rc = read_state(log, err);
    if (rc == BASE_OK && log->is_durable)
        rc = find_segments(log, err);
    if (rc == BASE_E_NOTFOUND)
        log->is_durable = false;
    return rc == BASE_E_NOTFOUND ? BASE_OK : rc;
}

int lsmi_change_logs_open(const struct lsmi_change_config *config, struct lsmi_change_log **list,
                          struct base_err *err)
{
    struct base_listing names;
    int rc = base_listing_read(config->fs, config->root, &names, err);
    *list = NULL;
    for (const char *name; rc == BASE_OK && (name = base_listing_next(&names));)
        rc = open_log(config, name, list, err);
    base_listing_fini(&names);
    if (rc != BASE_OK) {
        lsmi_change_logs_free(*list);
        *list = NULL;
    }
    return rc == BASE_E_NOTFOUND ? BASE_OK : rc;
}

int lsmi_change_log_remove(struct lsmi_change_log *log, struct base_err *err)
{
    char path[LSMI_CHANGE_PATH_MAX];
    lsmi_change_log_get_path(log, NULL, path);
    int rc = remove_file(log, STATE_NAME, err);
    if (rc == BASE_OK)
        rc = sync_directory(log, err);
    if (rc == BASE_OK)
        rc = visit_files(log, remove_file, err);
    if (rc == BASE_OK)
        rc = base_fs_rmdir(log->config->fs, path, err);
    return rc == BASE_E_NOTFOUND ? BASE_OK : rc;
}

/* Writing. */

/* Durably creates the directory `path`, and up to `depth` levels of missing parents. */
static int create_directory(const struct lsmi_change_config *config, char *path, int depth,
                            struct base_err *err)
{
    struct base_fs *fs = config->fs;
    char *slash = strrchr(path, '/');
    const bool has_parent = slash && slash != path;
    int rc = BASE_OK;

    if (has_parent && depth) {
        *slash = 0;
        rc = create_directory(config, path, depth - 1, NULL);
        *slash = '/';
    }

    /* A parent that cannot be created or read may exist nevertheless. */
    if (rc != BASE_OK && rc != BASE_E_UNAUTHORIZED)
        return base_err_set(err, rc, "create the parent of %s: %s", path, base_err_describe(rc));
    BASE_TRY(config->create_directory ? config->create_directory(config->ctx, path, err)
                                      : base_fs_mkdir(fs, path, err));

    if (!has_parent)
        return base_fs_sync_dir(fs, slash ? "/" : ".", err);
    *slash = 0;
    rc = base_fs_sync_dir(fs, path, err);
    *slash = '/';
    return rc;
}

/* Removes the file if it is a segment that `state` does not cover. */
static int remove_remnant(struct lsmi_change_log *log, const char *name, struct base_err *err)
{
    struct segment_name n;
    if (!parse_name(name, &n) || n.load_id != log->load_id)
        return BASE_OK;
    const bool is_covered = n.after < log->state.last
                                ? log->segment_count && n.after >= log->segments[0].after
                                : log->is_load_committed;
    return is_covered ? BASE_OK : remove_file(log, name, err);
}

/* Remnants at the end of the tail segment may stay, because readers stop at a segment's last
 * position and appends overwrite them. */
int lsmi_change_log_prepare(struct lsmi_change_log *log, struct base_err *err)
{
    if (log->has_directory && !log->has_remnants)
        return BASE_OK;

    BASE_SCOPED(char, path, LSMI_CHANGE_PATH_MAX, err);
    lsmi_change_log_get_path(log, NULL, path);
    int rc = log->has_directory ? BASE_OK : create_directory(log->config, path, 2, err);
    log->has_directory = rc == BASE_OK;
    if (rc == BASE_OK)
        rc = visit_files(log, remove_remnant, err);
    if (rc == BASE_OK)
        rc = sync_directory(log, err);
    log->has_remnants = rc != BASE_OK;
    return rc;
}

/* Writes the first changes of `in` as one block at the end of the tail segment. */
static int write_block(struct lsmi_change_log *log, struct lsmi_change_segment *tail,
                       struct base_file *file, struct base_reader *in, struct base_err *err)
{
    const uint64_t room = log->config->segment_size - tail->size_bytes;
    const size_t size_max = room < BLOCK_SIZE ? (size_t)room : BLOCK_SIZE;
    const uint8_t *start = in->next;
    struct lsm_change change = {.position = log->state.last};
    uint8_t header[LSMI_CHANGE_BLOCK_HEADER];

    while (base_reader_left(in) && (size_t)(in->next - start) < size_max)
        if (!lsmi_change_get(in, change.position, &change))
            return base_err_set(err, BASE_E_LIMIT, "the positions of the log are exhausted");
    const size_t length = (size_t)(in->next - start);
    if (length > UINT32_MAX)
        return base_err_set(err, BASE_E_LIMIT, "a change of %zu bytes is too large", length);

    const struct lsmi_change_block block = {(uint32_t)length, log->state.last - tail->base,
                                            change.position - tail->base,
                                            base_checksum(start, length)};
    lsmi_change_block_encode(&block, log->seed, header);
    int rc = base_file_write(file, tail->size_bytes, header, sizeof header, err);
    if (rc == BASE_OK)
        rc = base_file_write(file, tail->size_bytes + sizeof header, start, length, err);

    tail->size_bytes += sizeof header + length;
    log->state.last = change.position;
    log->state.tail_after = tail->after;
    log->state.tail_size = tail->size_bytes;
    return rc;
}

/* Writes blocks to the tail segment, or to a new one, until it is full, and syncs it. */
static int fill_segment(struct lsmi_change_log *log, struct base_reader *in, struct base_err *err)
{
    char path[LSMI_CHANGE_PATH_MAX];
    struct base_file *file;
    struct lsmi_change_segment *tail = get_tail(log);
    if (!tail || tail->size_bytes >= log->config->segment_size) {
        BASE_TRY(push_segment(log, log->state.last, log->state.last, 0, err));
        tail = &log->segments[log->segment_count - 1];
    }
    lsmi_change_segment_get_path(log, tail, path);
    int rc = base_fs_open(log->config->fs, path, BASE_OPEN_WRITE | BASE_OPEN_CREATE, &file, err);
    while (rc == BASE_OK && base_reader_left(in) && tail->size_bytes < log->config->segment_size)
        rc = write_block(log, tail, file, in, err);
    if (rc == BASE_OK)
        rc = base_file_sync(file, err);
    base_file_close(file);
    return rc;
}

int lsmi_change_log_append(struct lsmi_change_log *log, struct base_slice changes,
                           struct base_err *err)
{
    if (!changes.len)
        return BASE_OK;

    const struct lsmi_change_state before = log->state;
    const size_t count = log->segment_count;
    const uint64_t last_size = count ? log->segments[count - 1].size_bytes : 0;
    struct base_reader in = base_reader(changes);

    int rc = lsmi_change_log_prepare(log, err);
    while (rc == BASE_OK && base_reader_left(&in))
        rc = fill_segment(log, &in, err);
    if (rc == BASE_OK && log->segment_count > count)
        rc = sync_directory(log, err);

    if (rc == BASE_OK) {
        log->is_unsaved = true;
        return BASE_OK;
    }

    /* Undo the failed append. The bytes that it has written are remnants. */
    log->state = before;
    log->segment_count = count;
    if (count)
        log->segments[count - 1].size_bytes = last_size;
    log->has_remnants = true;
    (void)!lsmi_change_log_prepare(log, NULL); /* frees the space; the next append tries again */
    return rc;
}

void lsmi_change_log_raise_floor(struct lsmi_change_log *log, uint64_t position)
{
    if (position <= log->state.floor)
        return;
    log->state.floor = position;
    if (position >= log->state.last) {
        log->state.last = position;
        log->state.tail_size = 0;
    }
    log->is_unsaved = true;
}

/* Overwrites the newest copy only after the other one is synced, so that no series of failed writes
 * can damage both. The second write needs no sync, because it only guards against corruption. */
static int write_state(struct lsmi_change_log *log, struct base_err *err)
{
    uint8_t bytes[LSMI_CHANGE_STATE_SIZE];
    char path[LSMI_CHANGE_PATH_MAX];
    struct base_file *file;
    const unsigned older = log->newest_copy, newer = !older;

    log->state.sequence++;
    lsmi_change_state_encode(&log->state, log->seed, bytes);
    lsmi_change_log_get_path(log, STATE_NAME, path);

    int rc = base_fs_open(log->config->fs, path, BASE_OPEN_WRITE | BASE_OPEN_CREATE, &file, err);
    if (rc == BASE_OK && log->may_be_unsynced && (rc = base_file_sync(file, err)) == BASE_OK)
        log->may_be_unsynced = false;
    if (rc == BASE_OK)
        rc = base_file_write(file, newer * sizeof bytes, bytes, sizeof bytes, err);
    if (rc == BASE_OK)
        rc = base_file_sync(file, err);
    if (rc == BASE_OK) {
        log->newest_copy = newer;
        rc = base_file_write(file, older * sizeof bytes, bytes, sizeof bytes, err);
    }

    base_file_close(file);
    return rc == BASE_OK && !log->is_durable ? sync_directory(log, err) : rc;
}

int lsmi_change_log_save(struct lsmi_change_log *log, struct base_err *err)
{
    if (!log->is_unsaved)
        return BASE_OK;

    BASE_TRY(lsmi_change_log_prepare(log, err));
    BASE_TRY(write_state(log, err));
    log->saved = log->state;
    log->is_durable = true;
    log->is_unsaved = false;

    /* Remove the segments that end at or before the saved floor. */
    size_t count = 0;
    while (count < log->segment_count &&
           lsmi_change_segment_get_end(log, count) <= log->saved.floor) {
        char path[LSMI_CHANGE_PATH_MAX];
        lsmi_change_segment_get_path(log, &log->segments[count++], path);
        log->has_remnants |= base_fs_remove(log->config->fs, path, NULL) != BASE_OK;
    }
    log->segment_count -= count;
    if (count)
        memmove(log->segments, log->segments + count, log->segment_count * sizeof *log->segments);
    return BASE_OK;
}

/* Loads. */

/* Renames the file to a segment if it belongs to state.load. */
static int rename_load_file(struct lsmi_change_log *log, const char *name, struct base_err *err)
{
    const struct lsmi_change_load *load = &log->state.load;
    char from[LSMI_CHANGE_PATH_MAX], to[LSMI_CHANGE_PATH_MAX];
    struct segment_name n;
    if (!parse_name(name, &n) || n.load_id != load->sstable_id)
        return BASE_OK;
    const uint64_t base = load->base + n.after;
    lsmi_change_log_get_path(log, name, from);
    get_named_path(log, (struct segment_name){0, n.after ? base : log->state.last, base}, to);
    return base_fs_rename(log->config->fs, from, to, err);
}

int lsmi_change_log_adopt_load(struct lsmi_change_log *log, struct base_err *err)
{
    struct lsmi_change_log next = *log;
    next.segments = NULL;
    next.segment_count = next.segment_cap = 0;
    next.state.last = log->state.load.base + log->state.load.count;
    next.state.tail_size = 0;
    if (log->state.load.is_discarded)
        next.state.floor = next.state.last;
    next.state.load = (struct lsmi_change_load){0};
    next.is_load_committed = false;
    next.is_unsaved = true;

    BASE_TRY(visit_files(log, rename_load_file, err));
    BASE_TRY(sync_directory(log, err));

    const int rc = find_segments(&next, err);
    free(rc == BASE_OK ? log->segments : next.segments);
    if (rc == BASE_OK)
        *log = next;
    return rc;
}

void lsmi_change_log_remove_loads(struct lsmi_change_log *log, uint64_t sstable_id)
{
    struct base_listing files;
    struct segment_name n;
    int rc = list_files(log, &files, NULL);
    for (const char *name; rc == BASE_OK && (name = base_listing_next(&files));)
        if (parse_name(name, &n) && n.load_id &&
            (sstable_id ? n.load_id == sstable_id : n.load_id != log->state.load.sstable_id))
            rc = remove_file(log, name, NULL);
    base_listing_fini(&files);
}
