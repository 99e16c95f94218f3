/* The files of the audit log (files.h).
 *
 * Invariants:
 *  1. A process appends only to files that it has created. Only the newest file can end in a torn
 *     line, and that line is removed before the next file is created.
 *  2. A file has at most an eighth of the size limit, and the older files leave room for that. */
#include "features/auth/audit/files.h"

#include <inttypes.h>
#include <time.h>

#include "base/err.h"
#include "base/fs.h"

#define FILE_SIZE_MAX (UINT64_C(256) << 20)
#define SUFFIX ".jsonl"
enum { FILES_MIN = 8, SEQUENCE_DIGITS = 10, PATH_SIZE = NODE_PATH_LEN_MAX + 64 };

void authi_audit_files_init(struct authi_audit_files *files, struct base_fs *fs, const char *dir,
                            struct base_uuid host_id)
{
    char id[37];
    base_uuid_print(host_id, id);
    *files = (struct authi_audit_files){.fs = fs};
    snprintf(files->dir, sizeof files->dir, "%s", dir);
    snprintf(files->prefix, sizeof files->prefix, "audit-%.8s-", id);
}

static uint64_t get_file_size_max(const struct authi_audit_rotation *rotation)
{
    const uint64_t share = rotation->size_max / FILES_MIN;
    BASE_ASSERT(share >= AUTHI_AUDIT_LINE_MAX);
    return share < FILE_SIZE_MAX ? share : FILE_SIZE_MAX;
}

static int open_file(const struct authi_audit_files *files, const char *name, int flags,
                     struct base_file **out, struct base_err *err)
{
    char path[PATH_SIZE];
    snprintf(path, sizeof path, "%s/%s", files->dir, name);
    return base_fs_open(files->fs, path, flags, out, err);
}

static void close_file(struct authi_audit_files *files)
{
    base_file_close(files->file);
    files->file = NULL;
}

/* Older files. */

struct old_file {
    char name[64];
    uint64_t sequence;
};
struct listing {
    const char *prefix;
    struct base_buf entries; /* an array of struct old_file */
    int rc;
};

static int add_if_own_file(void *ctx, const char *name)
{
    struct listing *listing = ctx;
    struct old_file file = {0};
    const size_t len = strlen(name), prefix_len = strlen(listing->prefix);
    if (len >= sizeof file.name || strncmp(name, listing->prefix, prefix_len) != 0 ||
        strcmp(name + len - strlen(SUFFIX), SUFFIX) != 0)
        return 0;
    const size_t digits = strspn(name + prefix_len, "0123456789");
    if (digits < SEQUENCE_DIGITS || digits > 18)
        return 0;
    memcpy(file.name, name, len);
    file.sequence = strtoull(name + prefix_len, NULL, 10);
    listing->rc = base_buf_put(&listing->entries, &file, sizeof file);
    return listing->rc;
}

static int compare_newest_first(const void *a, const void *b)
{
    const struct old_file *x = a, *y = b;
    return (x->sequence < y->sequence) - (x->sequence > y->sequence);
}

/* Truncates `file` after its last newline. A power loss can leave a long run of zeros. */
static int truncate_after_last_line(struct base_file *file, struct base_err *err)
{
    uint8_t block[4096];
    uint64_t size;
    BASE_TRY(base_file_size(file, &size, err));
    uint64_t end = size;
    for (const uint8_t *newline = NULL; end > 0 && !newline;) {
        size_t got;
        const size_t len = end < sizeof block ? (size_t)end : sizeof block;
        BASE_TRY(base_file_read(file, end - len, block, len, &got, err));
        newline = memrchr(block, '\n', got);
        end -= newline ? len - (size_t)(newline + 1 - block) : len;
    }
    if (end == size)
        return BASE_OK;
    BASE_TRY(base_file_truncate(file, end, err));
    return base_file_sync(file, err);
}

/* A file that may not be written is left as it is. The operator may have made it read-only or
 * linked it into an archive, and a symbolic link is never followed. */
static int remove_torn_line(const struct authi_audit_files *files, const char *name,
                            struct base_err *err)
{
    struct base_file *file;
    int rc = open_file(files, name, BASE_OPEN_READ | BASE_OPEN_WRITE, &file, err);
    if (rc == BASE_OK)
        rc = truncate_after_last_line(file, err);
    else if (rc != BASE_E_IO && rc != BASE_E_NOMEM && rc != BASE_E_NOSPACE)
        rc = BASE_OK;
    base_file_close(file);
    return rc;
}

/* Keeps as many of the newest files as fit in `room` bytes, and removes the others. An entry whose
 * size cannot be read counts as empty. */
static int remove_oldest(const struct authi_audit_files *files, const struct old_file *old,
                         size_t count, uint64_t room, struct base_err *err)
{
    size_t kept = 0;
    for (uint64_t total = 0; kept < count; kept++) {
        struct base_file *file;
        uint64_t size;
        if (open_file(files, old[kept].name, BASE_OPEN_READ, &file, NULL) == BASE_OK &&
            base_file_size(file, &size, NULL) == BASE_OK)
            total += size;
        base_file_close(file);
        if (total > room)
            break;
    }

    while (count > kept) {
        char path[PATH_SIZE];
        snprintf(path, sizeof path, "%s/%s", files->dir, old[--count].name);
        const int rc = base_fs_remove(files->fs, path, err);
        if (rc != BASE_OK && rc != BASE_E_NOTFOUND)
            return rc;
    }
    return BASE_OK;
}

/* Repairs and prunes the existing files, and sets *sequence to the number of the next one. */
static int make_room(const struct authi_audit_files *files,
                     const struct authi_audit_rotation *rotation, uint64_t *sequence,
                     struct base_err *err)
{
    struct listing listing = {.prefix = files->prefix};
    base_buf_init(&listing.entries, 1u << 30);
    int rc = base_fs_list(files->fs, files->dir, add_if_own_file, &listing, err);
    if (listing.rc != BASE_OK)
        rc = base_err_no_memory(err, files->dir);

    struct old_file *old = (struct old_file *)(void *)listing.entries.data;
    const size_t count = listing.entries.len / sizeof *old;
    *sequence = 1;
    if (rc == BASE_OK && count > 0) {
        qsort(old, count, sizeof *old, compare_newest_first);
        *sequence = old[0].sequence + 1;
        rc = remove_torn_line(files, old[0].name, err);
    }

    if (rc == BASE_OK)
        rc =
            remove_oldest(files, old, count, rotation->size_max - get_file_size_max(rotation), err);
    base_buf_fini(&listing.entries);
    return rc;
}

/* The current file. */

int authi_audit_files_begin(struct authi_audit_files *files,
                            const struct authi_audit_rotation *rotation, struct base_err *err)
{
    char name[sizeof files->name], when[20];
    const time_t now = (time_t)rotation->now_s;
    struct tm tm;
    uint64_t sequence;

    close_file(files);
    files->name[0] = 0;
    files->is_dirty = false;

    BASE_TRY(base_fs_mkdir(files->fs, files->dir, err));
    BASE_TRY(make_room(files, rotation, &sequence, err));

    if (!gmtime_r(&now, &tm) || !strftime(when, sizeof when, "%Y%m%dT%H%M%SZ", &tm))
        when[0] = 0;
    snprintf(name, sizeof name, "%s%0*" PRIu64 "-%s" SUFFIX, files->prefix, SEQUENCE_DIGITS,
             sequence, when);

    BASE_TRY(open_file(files, name, BASE_OPEN_WRITE | BASE_OPEN_CREATE | BASE_OPEN_EXCLUSIVE,
                       &files->file, err));
    memcpy(files->name, name, sizeof name);
    files->size = 0;
    files->created = *rotation;
    return BASE_OK;
}

/* Opens the current file again and removes what a failed append has left in it. Forgets the file if
 * someone else has removed, shortened, linked or protected it. */
static int reopen(struct authi_audit_files *files, struct base_err *err)
{
    uint64_t size = 0;
    int rc = open_file(files, files->name, BASE_OPEN_WRITE, &files->file, err);
    if (rc == BASE_OK)
        rc = base_file_size(files->file, &size, err);
    if (rc == BASE_OK && size > files->size)
        rc = base_file_truncate(files->file, files->size, err);
    if (rc == BASE_OK && size >= files->size)
        return BASE_OK;
    close_file(files);
    if (rc == BASE_E_IO || rc == BASE_E_NOMEM || rc == BASE_E_NOSPACE)
        return rc;
    files->name[0] = 0;
    files->is_dirty = false;
    return BASE_OK;
}

/* Returns the length of the lines at the start of `lines` that belong in the current file. */
static size_t measure_fitting_lines(const struct authi_audit_files *files,
                                    const struct authi_audit_rotation *rotation,
                                    struct base_slice lines)
{
    const struct authi_audit_rotation *created = &files->created;
    const bool has_cycle_ended =
        rotation->now_s / rotation->cycle_s != created->now_s / rotation->cycle_s;
    if (!files->name[0] || rotation->size_max != created->size_max ||
        (has_cycle_ended && files->size > 0))
        return 0;
    const uint64_t room = get_file_size_max(rotation) - files->size;
    const uint8_t *last = memrchr(lines.data, '\n', lines.len < room ? lines.len : (size_t)room);
    return last ? (size_t)(last + 1 - lines.data) : 0;
}

bool authi_audit_files_needs_sync(const struct authi_audit_files *files,
                                  const struct authi_audit_rotation *rotation,
                                  struct base_slice lines)
{
    return files->is_dirty && measure_fitting_lines(files, rotation, lines) == 0;
}

int authi_audit_files_append(struct authi_audit_files *files,
                             const struct authi_audit_rotation *rotation, struct base_slice lines,
                             size_t *len, struct base_err *err)
{
    BASE_ASSERT(lines.len > 0 && lines.data[lines.len - 1] == '\n');
    *len = 0;

    if (files->name[0] && !files->file)
        BASE_TRY(reopen(files, err));
    if (measure_fitting_lines(files, rotation, lines) == 0)
        BASE_TRY(authi_audit_files_begin(files, rotation, err));
    if (files->size == 0) /* an empty file belongs to the cycle of its first line */
        files->created = *rotation;

    const size_t fitting = measure_fitting_lines(files, rotation, lines);
    BASE_ASSERT(fitting > 0);
    int rc = base_file_write(files->file, files->size, lines.data, fitting, err);
    if (rc != BASE_OK) {
        close_file(files);
        return rc;
    }

    files->size += fitting;
    files->is_dirty = true;
    *len = fitting;
    return BASE_OK;
}

int authi_audit_files_sync(struct authi_audit_files *files, struct base_err *err)
{
    int rc = files->name[0] && !files->file ? reopen(files, err) : BASE_OK;
    if (rc == BASE_OK && files->is_dirty)
        rc = base_file_sync(files->file, err);
    if (rc == BASE_OK && files->is_dirty)
        rc = base_fs_sync_dir(files->fs, files->dir, err);
    close_file(files);
    files->is_dirty = false;
    if (rc != BASE_OK)
        files->name[0] = 0;
    return rc;
}
