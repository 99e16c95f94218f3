/* Private declarations of the offline tools, `ringlet inspect` and `ringlet sstable`. */
#ifndef FEATURES_ADMIN_OFFLINE_OFFLINE_PRIVATE_H
#define FEATURES_ADMIN_OFFLINE_OFFLINE_PRIVATE_H

#include "features/admin/offline/rows.h"
#include "node/os/host.h"

struct model_schema;
struct lsm_sstable_info;

/* State of `ringlet inspect` or `ringlet sstable`. */
struct admini_inspect {
    struct admini_rows rows; /* all output goes through rows.line */
    const char *path;        /* the file being printed */
    size_t corruption_count;
    bool stops_at_corruption; /* admini_inspect_report_if_corrupt() returns every error */
    struct base_err *err;
};
/* Prints a DAMAGED line and counts it. Inspection continues, and the command fails at the end.
 * `where` may be NULL. */
BASE_MUST int admini_inspect_report_corruption(struct admini_inspect *in, const char *where,
                                               const char *what);
/* If `rc` is CORRUPT or VERSION, reports in->err with admini_inspect_report_corruption() and clears
 * it, so that inspection can continue. Returns any other `rc` unchanged, and every `rc` if
 * in->stops_at_corruption is set. */
BASE_MUST int admini_inspect_report_if_corrupt(struct admini_inspect *in, int rc,
                                               const char *where);

/* Prints the commit log segment or manifest at in->path. */
BASE_MUST int admini_inspect_records(struct admini_inspect *in);
/* Prints the SSTable or index file at in->path. */
BASE_MUST int admini_inspect_sstable(struct admini_inspect *in);
/* Prints the catalog file at in->path. */
BASE_MUST int admini_inspect_catalog(struct admini_inspect *in);

/* Prints the data of the SSTable at in->path, covering partition tombstones, static rows, rows and
 * range tombstone bounds. Stops with an error at the first corruption. */
BASE_MUST int admini_sstable_dump(struct admini_inspect *in);
/* Adds the statistics of an SSTable to the line, as members or, with `uses_labels`, as free text of
 * the form "Label: value". */
void admini_sstable_put_statistics(struct admini_line *line, const struct lsm_sstable_info *info,
                                   bool uses_labels);

/* Resolves the symbolic links among the directories in a path from the command line, because the
 * file system layer does not follow links. A path that has no links is copied unchanged. */
BASE_MUST int admini_resolve_argument(const char *path, char out[NODE_PATH_LEN_MAX],
                                      struct base_err *err);
/* These two return false for a symbolic link. */
bool admini_is_directory(const char *path);
bool admini_is_socket(const char *path);
/* Loads the schema of the data directory that is or contains `path`, even while a node runs there.
 * The caller releases it. Returns NULL if no schema can be read; the tools then print raw bytes. */
struct model_schema *admini_load_enclosing_schema(const char *path);

#endif
