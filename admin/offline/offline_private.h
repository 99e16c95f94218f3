/* Private declarations of the offline tools, `ringlet inspect` and `ringlet sstable`. */
#ifndef ADMIN_OFFLINE_OFFLINE_PRIVATE_H
#define ADMIN_OFFLINE_OFFLINE_PRIVATE_H

#include "node/os/os.h"
#include "admin/offline/rows.h"

struct base_schema;
struct lsm_sstable_info;

/* State of `ringlet inspect`. */
struct toolsi_inspect {
    struct toolsi_rows rows; /* all output goes through rows.line */
    const char *path;        /* the file being printed */
    size_t corruption_count;
    struct base_err *err;
};
/* Prints a DAMAGED line and counts it. Inspection continues, and the command fails at the end.
 * `where` may be NULL. */
BASE_MUST int toolsi_inspect_report_corruption(struct toolsi_inspect *in, const char *where,
                                               const char *what);
/* If `rc` is CORRUPT or VERSION, reports in->err with toolsi_inspect_report_corruption() and clears
 * it, so that inspection can continue. Returns any other `rc` unchanged. */
BASE_MUST int toolsi_inspect_report_if_corrupt(struct toolsi_inspect *in, int rc,
                                               const char *where);

/* Prints the commit log segment or manifest at in->path. */
BASE_MUST int toolsi_inspect_records(struct toolsi_inspect *in);
/* Prints the SSTable or index file at in->path. */
BASE_MUST int toolsi_inspect_sstable(struct toolsi_inspect *in);
/* Prints the catalog file at in->path. */
BASE_MUST int toolsi_inspect_catalog(struct toolsi_inspect *in);

/* Prints an SSTable as one JSON object per line, covering partition tombstones, static rows, rows
 * and range tombstone bounds. Stops with an error at the first corruption. `schema` may be NULL. */
BASE_MUST int toolsi_sstable_dump(const char *path, const struct base_schema *schema,
                                  const struct toolsi_printer *printer, struct base_err *err);

/* One statistic of an SSTable. All commands that print statistics share this representation. */
struct toolsi_statistic {
    const char *key, *label; /* the name in structured output, and the one in plain text */
    enum { TOOLSI_U64, TOOLSI_I64, TOOLSI_TEXT } kind;
    uint64_t u64;
    int64_t i64;
    const char *text; /* borrowed from the SSTable info or from `ids` */
};
enum { TOOLSI_STATISTICS_MAX = 40 };
/* Fills `out` with the statistics in `info` and returns their number. `ids` receives the text of
 * the UUIDs, to which `out` points. */
size_t toolsi_sstable_list_statistics(const struct lsm_sstable_info *info, char ids[3][37],
                                      struct toolsi_statistic out[TOOLSI_STATISTICS_MAX]);

/* Resolves the symbolic links among the directories in a path from the command line, because the
 * file system layer does not follow links. A path that has no links is copied unchanged. */
BASE_MUST int toolsi_resolve_argument(const char *path, char out[NODEI_PATH_LEN_MAX],
                                      struct base_err *err);
/* These two return false for a symbolic link. */
bool toolsi_is_directory(const char *path);
bool toolsi_is_socket(const char *path);
/* Loads the schema of the data directory that is or contains `path`, even while a node runs there.
 * The caller releases it. Returns NULL if no schema can be read; the tools then print raw bytes. */
struct base_schema *toolsi_load_enclosing_schema(const char *path);

#endif
