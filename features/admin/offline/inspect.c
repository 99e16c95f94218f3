/* `ringlet inspect`, which prints any file of a data directory, or lists the directory.
 *
 * A file is identified by its contents, not its name: the first matching entry of `kinds` applies.
 * Files are only read, so those of a running node can be inspected. Corruption is reported on a
 * line of its own, printing continues after it, and the command fails at the end. */
#include <stdio.h>
#include <sys/stat.h>

#include "base/checksum.h"
#include "base/container/listing.h"
#include "base/fs.h"
#include "features/admin/offline/offline.h"
#include "features/admin/offline/offline_private.h"
#include "lsm/catalog/lmdb_file.h"
#include "lsm/inspect/inspect.h"
#include "model/schema/schema.h"
#include "node/os/host.h"

int admini_inspect_report_corruption(struct admini_inspect *in, const char *where, const char *what)
{
    struct admini_line *line = &in->rows.line;
    in->corruption_count++;
    admini_line_begin(line, "DAMAGED");
    if (where) {
        admini_line_str(line, "file", in->path);
        admini_line_str(line, "at", where);
    }
    admini_line_str(line, "what", what);
    return admini_line_end(line, in->err);
}

int admini_inspect_report_if_corrupt(struct admini_inspect *in, int rc, const char *where)
{
    if (in->stops_at_corruption || (rc != BASE_E_CORRUPT && rc != BASE_E_VERSION))
        return rc;
    struct base_err what = {0};
    base_err_copy(&what, in->err);
    base_err_clear(in->err);
    return admini_inspect_report_corruption(in, where, what.text);
}

/* File type detection. */

/* The bytes and the size by which a file's kind is recognized. */
struct file_sample {
    struct base_slice head, tail; /* the first 64 and the last 8 bytes */
    uint64_t size;
};

static bool is_blank(const struct file_sample *s)
{
    for (size_t i = 0; i < s->head.len; i++)
        if (s->head.data[i])
            return false;
    return true;
}

static enum lsm_file_kind get_kind_from_head(const struct file_sample *s)
{
    return lsm_file_kind(base_slice(s->head.data, s->head.len < 8 ? s->head.len : 8),
                         (struct base_slice){0});
}

static bool is_commitlog_segment(const struct file_sample *s)
{
    return get_kind_from_head(s) == LSM_FILE_SEGMENT;
}

static bool is_manifest(const struct file_sample *s)
{
    return get_kind_from_head(s) == LSM_FILE_MANIFEST;
}

static bool is_saved_cache_keys(const struct file_sample *s)
{
    return get_kind_from_head(s) == LSM_FILE_SAVED_KEYS;
}

static bool is_sstable(const struct file_sample *s)
{
    return lsm_file_kind((struct base_slice){0}, s->tail) == LSM_FILE_SSTABLE;
}

static bool is_catalog(const struct file_sample *s)
{
    return cat_file_is_data(s->head);
}

/* Recognizes LMDB's lock file, which holds its reader table, by its magic number. */
static bool is_lmdb_lock_file(const struct file_sample *s)
{
    return s->head.len >= 4 && base_get_le32(s->head.data) == 0xbeefc0de;
}

static bool is_current_manifest_file(const struct file_sample *s)
{
    return base_slice_starts_with(s->head, "MANIFEST-");
}

/* Returns true if the head, ignoring a final newline, is not empty and has only `characters`. */
static bool consists_of(const struct file_sample *s, const char *characters)
{
    size_t len =
        s->head.len && s->head.data[s->head.len - 1] == '\n' ? s->head.len - 1 : s->head.len;
    for (size_t i = 0; i < len; i++)
        if (!s->head.data[i] || !strchr(characters, s->head.data[i]))
            return false;
    return len > 0;
}

static bool is_owner_lock_file(const struct file_sample *s)
{
    /* process id, kernel id and a counter */
    return s->size < 96 && consists_of(s, "0123456789abcdef-\n");
}

static bool is_auth_token_file(const struct file_sample *s)
{
    return (s->size == 43 || s->size == 44) && /* 32 bytes as base64url */
           consists_of(s, "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-_");
}

/* store/PROGRESS ends with the checksum of its 32 bytes (docs/formats/data_directory.md). */
static bool is_progress_file(const struct file_sample *s)
{
    return s->size == 40 && s->head.len == 40 &&
           base_get_le64(s->head.data + 32) == base_checksum(s->head.data, 32);
}

/* Recognizes the file that holds the timestamp limit. Its checksum depends on the boot that wrote
 * it, so only the size identifies it. */
static bool is_timestamp_limit(const struct file_sample *s)
{
    return s->size == 16;
}

/* Recognizes the numbers of the last writes, whose file has no header either. Its last word, the ID
 * of a prepared transaction, may be missing. */
static bool is_last_writes(const struct file_sample *s)
{
    return s->size == 73752 || s->size == 73760;
}

/* Recognizes the unused counters of generated keys that release 0.5.0 has left. */
static bool is_key_counters(const struct file_sample *s)
{
    return s->size == 131072;
}

/* Recognizes the segments, the state file and the recent IDs (docs/formats/changes.md). */
static bool is_change_log_file(const struct file_sample *s)
{
    return s->head.len >= 8 &&
           (memcmp(s->head.data, "RLB1", 4) == 0 || memcmp(s->head.data, "RLGCDC", 6) == 0);
}

static bool is_text(const struct file_sample *s)
{
    for (size_t i = 0; i < s->head.len; i++)
        if (s->head.data[i] < 0x20 && !strchr("\n\r\t", s->head.data[i]))
            return false;
    return s->head.len > 0;
}

/* Printing small text files. */

static int print_lines(struct admini_inspect *in)
{
    enum { TEXT_MAX = 1 << 20 };
    struct base_file *file;
    size_t got = 0;
    BASE_TRY(base_fs_open(node_posix_fs(), in->path, BASE_OPEN_READ, &file, in->err));

    char *text = malloc(TEXT_MAX);
    int rc = text ? base_file_read(file, 0, text, TEXT_MAX, &got, in->err)
                  : base_err_no_memory(in->err, in->path);

    for (size_t at = 0; at < got && rc == BASE_OK;) {
        const char *end = memchr(text + at, '\n', got - at);
        size_t len = end ? (size_t)(end - text) - at : got - at;
        admini_line_begin(&in->rows.line, "line");
        admini_line_text(&in->rows.line, "text", base_slice(text + at, len));
        rc = admini_line_end(&in->rows.line, in->err);
        at += len + 1;
    }

    base_file_close(file);
    free(text);
    return rc;
}

static int print_unknown(struct admini_inspect *in)
{
    return admini_inspect_report_corruption(in, "start and end of file",
                                            "unrecognized file format: not a Ringlet file, or its "
                                            "header (for an SSTable, its footer) is corrupt");
}

/* The known kinds of file. To support another, add an entry and its two functions. */
static const struct kind {
    const char *name;
    bool (*matches)(const struct file_sample *file_sample); /* NULL matches any file */
    int (*print)(struct admini_inspect *in); /* NULL if the contents are not printed */
} kinds[] = {
    {"blank", is_blank, NULL}, /* preallocated or empty */
    {"commitlog", is_commitlog_segment, admini_inspect_records},
    {"manifest", is_manifest, admini_inspect_records},
    {"saved_cache_keys", is_saved_cache_keys, NULL},
    {"change_log", is_change_log_file, NULL},
    {"sstable", is_sstable, admini_inspect_sstable},
    {"catalog", is_catalog, admini_inspect_catalog},
    {"catalog_readers", is_lmdb_lock_file, NULL},
    {"current_manifest", is_current_manifest_file, print_lines},
    {"owner", is_owner_lock_file, print_lines},
    {"token", is_auth_token_file, NULL}, /* the secret is never printed */
    {"options", is_text, print_lines},
    {"progress", is_progress_file, NULL},
    {"timestamp_limit", is_timestamp_limit, NULL},
    {"last_writes", is_last_writes, NULL},
    {"key_counters", is_key_counters, NULL},
    {"unknown", NULL, print_unknown},
};

static int find_kind(struct admini_inspect *in, const struct kind **out, uint64_t *size)
{
    uint8_t head[64], tail[8];
    struct file_sample file_sample = {0};
    struct base_file *file;
    size_t head_len = 0, tail_len = 0;

    int rc = base_fs_open(node_posix_fs(), in->path, BASE_OPEN_READ, &file, in->err);
    if (rc == BASE_OK)
        rc = base_file_size(file, &file_sample.size, in->err);
    if (rc == BASE_OK)
        rc = base_file_read(file, 0, head, sizeof head, &head_len, in->err);
    if (rc == BASE_OK && file_sample.size >= sizeof tail)
        rc = base_file_read(file, file_sample.size - sizeof tail, tail, sizeof tail, &tail_len,
                            in->err);
    base_file_close(file);

    file_sample.head = base_slice(head, head_len);
    file_sample.tail = base_slice(tail, tail_len);

    /* The last kind has no test, and matches every file. */
    *out = kinds;
    while ((*out)->matches && !(*out)->matches(&file_sample))
        ++*out;
    *size = file_sample.size;
    return rc;
}

/* Files and directories. */

/* Prints a line with the file's kind and size and, if `in_full` is set, its contents. */
static int inspect_file(struct admini_inspect *in, const char *path, bool in_full)
{
    const struct kind *kind;
    uint64_t size;
    in->path = path;
    BASE_TRY(find_kind(in, &kind, &size));
    admini_line_begin(&in->rows.line, "file");
    admini_line_str(&in->rows.line, "path", path);
    admini_line_str(&in->rows.line, "kind", kind->name);
    admini_line_u64(&in->rows.line, "size", size);
    BASE_TRY(admini_line_end(&in->rows.line, in->err));
    if (in_full && kind->print)
        BASE_TRY(admini_inspect_report_if_corrupt(in, kind->print(in), "start or end of file"));
    return BASE_OK;
}

static int compare_names(const void *a, const void *b)
{
    return strcmp(*(const char *const *)a, *(const char *const *)b);
}

/* Prints one line per file, sorted by name, descending at most `depth` levels. A data directory has
 * three levels, but an unrelated directory may be deeper. */
static int inspect_directory(struct admini_inspect *in, const char *path, int depth)
{
    struct base_listing listing;
    int rc = base_listing_read(node_posix_fs(), path, &listing, in->err);
    const size_t count = listing.count;
    const char **sorted = calloc(count + 1, sizeof *sorted);
    if (rc == BASE_OK && !sorted)
        rc = base_err_no_memory(in->err, path);

    for (size_t i = 0; i < count && sorted; i++)
        sorted[i] = base_listing_next(&listing);
    if (sorted)
        qsort(sorted, count, sizeof *sorted, compare_names);

    for (size_t i = 0; i < count && rc == BASE_OK; i++) {
        char child_path[NODE_PATH_LEN_MAX];
        if (snprintf(child_path, sizeof child_path, "%s/%s", path, sorted[i]) >=
            (int)sizeof child_path)
            rc = base_err_set(in->err, BASE_E_LIMIT, "%s: the path is too long", path);
        else if (admini_is_socket(child_path))
            continue; /* the owner's socket for other processes has no contents */
        else if (!admini_is_directory(child_path))
            rc = inspect_file(in, child_path, false);
        else if (depth > 0)
            rc = inspect_directory(in, child_path, depth - 1);
        if (rc == BASE_E_NOTFOUND) /* a running node has removed it since the listing */
            rc = BASE_OK;
    }

    free(sorted);
    base_listing_fini(&listing);
    return rc;
}

int admin_inspect(const char *argument, bool json, int (*print)(void *ctx, struct base_slice text),
                  void *ctx, struct base_err *err)
{
    const struct admini_printer printer = {print, ctx};
    char path[NODE_PATH_LEN_MAX];
    BASE_TRY(admini_resolve_argument(argument, path, err));
    struct model_schema *schema = admini_load_enclosing_schema(path);
    struct base_err local_err = {0};
    struct admini_inspect in = {.err = err ? err : &local_err};
    admini_rows_init(&in.rows, schema, &printer, json);
    int rc =
        admini_is_directory(path) ? inspect_directory(&in, path, 3) : inspect_file(&in, path, true);
    admini_rows_fini(&in.rows);
    model_schema_release(schema);
    if (rc == BASE_OK && in.corruption_count)
        rc = base_err_set(err, BASE_E_CORRUPT, "%s: corrupt in %zu %s", path, in.corruption_count,
                          in.corruption_count == 1 ? "place" : "places");
    return rc;
}
