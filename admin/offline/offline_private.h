/* Private declarations of the offline tools, `ringlet inspect` and `ringlet sstable`. */
#ifndef ADMIN_OFFLINE_OFFLINE_PRIVATE_H
#define ADMIN_OFFLINE_OFFLINE_PRIVATE_H

#include "admin/offline/rows.h"
#include "node/os/os.h"

struct model_schema;
struct lsm_sstable_info;

/* State of `ringlet inspect`. */
struct admini_inspect {
    struct admini_rows rows; /* all output goes through rows.line */
    const char *path;        /* the file being printed */
    size_t corruption_count;
    struct base_err *err;
};
/* Prints a DAMAGED line and counts it. Inspection continues, and the command fails at the end.
 * `where` may be NULL. */
BASE_MUST int admini_inspect_report_corruption(struct admini_inspect *in, const char *where,
                                               const char *what);
/* If `rc` is CORRUPT or VERSION, reports in->err with admini_inspect_report_corruption() and clears
 * it, so that inspection can continue. Returns any other `rc` unchanged. */
BASE_MUST int admini_inspect_report_if_corrupt(struct admini_inspect *in, int rc,
                                               const char *where);

/* Prints the commit log segment or manifest at in->path. */
BASE_MUST int admini_inspect_records(struct admini_inspect *in);
/* Prints the SSTable or index file at in->path. */
BASE_MUST int admini_inspect_sstable(struct admini_inspect *in);
/* Prints the catalog file at in->path. */
BASE_MUST int admini_inspect_catalog(struct admini_inspect *in);

/* Prints an SSTable as one JSON object per line, covering partition tombstones, static rows, rows
 * and range tombstone bounds. Stops with an error at the first corruption. `schema` may be NULL. */
BASE_MUST int admini_sstable_dump(const char *path, const struct model_schema *schema,
                                  const struct admini_printer *printer, struct base_err *err);

/* One statistic of an SSTable. All commands that print statistics share this representation. */
struct admini_statistic {
    const char *key, *label; /* the name in structured output, and the one in plain text */
    enum { ADMINI_U64, ADMINI_I64, ADMINI_TEXT } kind;
    uint64_t u64;
    int64_t i64;
    const char *text; /* borrowed from the SSTable info or from `ids` */
};
enum { ADMINI_STATISTICS_MAX = 40 };
/* Fills `out` with the statistics in `info` and returns their number. `ids` receives the text of
 * the UUIDs, to which `out` points. */
size_t admini_sstable_list_statistics(const struct lsm_sstable_info *info, char ids[3][37],
                                      struct admini_statistic out[ADMINI_STATISTICS_MAX]);

/* Resolves the symbolic links among the directories in a path from the command line, because the
 * file system layer does not follow links. A path that has no links is copied unchanged. */
BASE_MUST int admini_resolve_argument(const char *path, char out[NODEI_PATH_LEN_MAX],
                                      struct base_err *err);
/* These two return false for a symbolic link. */
bool admini_is_directory(const char *path);
bool admini_is_socket(const char *path);
/* Loads the schema of the data directory that is or contains `path`, even while a node runs there.
 * The caller releases it. Returns NULL if no schema can be read; the tools then print raw bytes. */
struct model_schema *admini_load_enclosing_schema(const char *path);

#endif
