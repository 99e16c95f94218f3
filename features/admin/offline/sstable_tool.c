/* `ringlet sstable dump | metadata | verify`, the counterparts of Cassandra's sstabledump,
 * sstablemetadata and sstableverify. They read files without opening a node, and SSTables are
 * immutable, so they also work while a node runs. Names and types come from the data directory's
 * catalog. Without it, values are printed as bytes. */
#include <inttypes.h>
#include <stdio.h>
#include <sys/stat.h>

#include "base/fs.h"
#include "features/admin/offline/offline.h"
#include "features/admin/offline/offline_private.h"
#include "lsm/lsm.h"
#include "model/schema/schema.h"
#include "node/os/host.h"

struct tool {
    struct model_schema *schema; /* NULL if unknown */
    struct admini_inspect in;
    size_t file_count;
    struct base_buf names; /* an array of struct file_name, while a directory is processed */
    bool includes_indexes; /* also process index files */
};
typedef int (*file_fn)(struct tool *tool, const char *path);

/* Selecting files. */

/* Extracts the SSTable id from a name such as "17.sst" or, if `includes_indexes` is set,
 * "17.3.idx". Returns false for any other name. */
static bool parse_name(const char *name, bool includes_indexes, uint64_t *id)
{
    char *end;
    if (name[0] < '0' || name[0] > '9')
        return false;
    *id = strtoull(name, &end, 10);
    if (strcmp(end, ".sst") == 0)
        return true;
    return includes_indexes && *end == '.' && strtoull(end + 1, &end, 10) > 0 &&
           strcmp(end, ".idx") == 0;
}

struct file_name {
    uint64_t id;
    char name[56];
};

static int collect_file_name(void *ctx, const char *name)
{
    struct tool *tool = ctx;
    struct file_name entry = {0};
    if (!parse_name(name, tool->includes_indexes, &entry.id) || strlen(name) >= sizeof entry.name)
        return BASE_OK;
    strcpy(entry.name, name);
    return base_buf_put(&tool->names, &entry, sizeof entry);
}

static int compare_file_ids(const void *a, const void *b)
{
    const struct file_name *x = a, *y = b;
    /* Each SSTable sorts before its index files. */
    return x->id != y->id ? (x->id > y->id) - (x->id < y->id) : strcmp(y->name, x->name);
}

static int process_file(struct tool *tool, const char *path, file_fn fn)
{
    tool->file_count++;
    return fn(tool, path);
}

/* Calls `fn` for the SSTables in `dir` in order of id, and for their index files if
 * `includes_indexes` is set. */
static int process_directory(struct tool *tool, const char *dir, file_fn fn)
{
    char path[NODE_PATH_LEN_MAX];

    base_buf_init(&tool->names, 64u << 20);
    int rc = base_fs_list(node_posix_fs(), dir, collect_file_name, tool, tool->in.err);
    size_t n = tool->names.len / sizeof(struct file_name);
    struct file_name *files = (struct file_name *)(void *)tool->names.data;
    if (n)
        qsort(files, n, sizeof *files, compare_file_ids);

    for (size_t i = 0; i < n && rc == BASE_OK; i++) {
        int len = snprintf(path, sizeof path, "%s/%s", dir, files[i].name);
        if (len < 0 || len >= (int)sizeof path)
            rc = base_err_set(tool->in.err, BASE_E_LIMIT, "%s: the path is too long", dir);
        else
            rc = process_file(tool, path, fn);
        if (rc == BASE_E_NOTFOUND) /* a running node has removed it by compaction */
            rc = BASE_OK;
    }

    base_buf_fini(&tool->names);
    return rc;
}

/* Calls `fn` for each SSTable of `argument`, which is a data directory, a store, a directory of
 * SSTables or a single file. */
static int process_argument(struct tool *tool, const char *argument, file_fn fn)
{
    char path[NODE_PATH_LEN_MAX], dir[NODE_PATH_LEN_MAX];
    const char *const subdirectories[] = {"/store/sst", "/sst", ""};
    struct stat st;
    if (stat(argument, &st) != 0)
        return base_err_set(tool->in.err, BASE_E_NOTFOUND, "%s: no such file or directory",
                            argument);

    BASE_TRY(admini_resolve_argument(argument, path, tool->in.err));
    tool->schema = admini_load_enclosing_schema(path);
    tool->in.rows.schema = tool->schema;
    if (!S_ISDIR(st.st_mode))
        return process_file(tool, path, fn);

    for (size_t i = 0; i < BASE_COUNT(subdirectories); i++) {
        if (snprintf(dir, sizeof dir, "%s%s", path, subdirectories[i]) >= (int)sizeof dir ||
            lstat(dir, &st) != 0 || S_ISREG(st.st_mode))
            continue;
        BASE_TRY(process_directory(tool, dir, fn));
        if (tool->file_count == 0 &&
            subdirectories[i][0] == 0) /* a mistyped path must not look like success */
            return base_err_set(tool->in.err, BASE_E_NOTFOUND,
                                "%s contains no SSTables; specify a data directory "
                                "(DATABASE-FILE-ringlet) or an .sst file",
                                path);
        return BASE_OK;
    }
    return BASE_OK;
}

/* Metadata. */

static int print_file_metadata(struct tool *tool, const char *path)
{
    struct lsm_sstable_info info;
    struct admini_line *line = &tool->in.rows.line;
    struct lsm_sstable *sst;
    BASE_TRY(lsm_sstable_open_file(node_posix_fs(), path, &sst, tool->in.err));
    lsm_sstable_get_info(sst, &info);
    lsm_sstable_close(sst);
    admini_line_begin(line, NULL);
    if (line->is_json)
        admini_line_str(line, "file", path);
    else
        admini_line_printf(line, "SSTable: %s\n", path);
    admini_sstable_put_statistics(line, &info, !line->is_json);
    return admini_line_end(line, tool->in.err);
}

/* Verify and dump. */

/* Prints the result for one file. `corruption` is NULL if the file is intact. */
static int print_verify_result(struct tool *tool, const char *path,
                               const struct lsm_sstable_info *info,
                               const struct base_err *corruption)
{
    struct admini_line *line = &tool->in.rows.line;
    admini_line_begin(line, NULL);
    if (line->is_json) {
        admini_line_str(line, "file", path);
        admini_line_scalar(line, "ok", corruption ? "false" : "true");
        if (corruption)
            admini_line_str(line, "error", base_err_text(corruption));
    } else if (corruption) {
        admini_line_printf(line, "%s: DAMAGED: %s", path, base_err_text(corruption));
    } else {
        admini_line_printf(line,
                           "%s: ok, %" PRIu64 " partitions, %" PRIu64 " rows, %" PRIu64 " bytes",
                           path, info->partition_count, info->row_count, info->file_size);
    }
    return admini_line_end(line, tool->in.err);
}

/* Verifies one file and prints the result. Corruption is only counted here, so that the remaining
 * files are checked before the command fails. */
static int verify_file(struct tool *tool, const char *path)
{
    struct base_err corruption = {0};
    struct lsm_sstable_info info = {0};
    struct lsm_sstable *sst;
    int rc = lsm_sstable_open_file(node_posix_fs(), path, &sst, &corruption);
    if (rc == BASE_OK) {
        lsm_sstable_get_info(sst, &info);
        rc = lsm_sstable_verify(sst, NULL, &corruption);
        lsm_sstable_close(sst);
    }
    if (rc != BASE_OK && rc != BASE_E_CORRUPT && rc != BASE_E_VERSION)
        return base_err_set(tool->in.err, rc, "%s", corruption.text);
    tool->in.corruption_count += rc != BASE_OK;
    return print_verify_result(tool, path, &info, rc == BASE_OK ? NULL : &corruption);
}

static int dump_file(struct tool *tool, const char *path)
{
    tool->in.path = path;
    int rc = admini_sstable_dump(&tool->in);
    return rc == BASE_OK ? BASE_OK : base_err_wrap(tool->in.err, rc, "%s", path);
}

int admin_sstable_command(const char *command, const char *path, bool json,
                          int (*print_fn)(void *, struct base_slice), void *ctx,
                          struct base_err *err)
{
    static const struct {
        const char *name;
        file_fn fn;
    } commands[] = {
        {"dump", dump_file}, {"metadata", print_file_metadata}, {"verify", verify_file}};
    const struct admini_printer printer = {print_fn, ctx};
    struct tool tool = {.in.err = err};

    file_fn fn = NULL;
    for (size_t i = 0; i < BASE_COUNT(commands); i++)
        if (strcmp(command, commands[i].name) == 0)
            fn = commands[i].fn;
    /* Index files are verified, but not dumped or described. */
    tool.includes_indexes = fn == verify_file;
    if (!fn)
        return base_err_set(err, BASE_E_NOTFOUND,
                            "unknown command \"sstable %s\"; expected dump, metadata or verify",
                            command);

    admini_rows_init(&tool.in.rows, NULL, &printer, json || fn == dump_file);
    int rc = process_argument(&tool, path, fn);
    admini_rows_fini(&tool.in.rows);
    model_schema_release(tool.schema);

    if (rc == BASE_OK && tool.in.corruption_count)
        rc = base_err_set(err, BASE_E_CORRUPT, "%zu of %zu SSTables are corrupt",
                          tool.in.corruption_count, tool.file_count);
    return rc;
}
