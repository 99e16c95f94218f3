/* The public API of features/admin/offline/: `ringlet sstable` and `ringlet inspect`, which read
 * the files of a data directory without opening a node. */
#ifndef FEATURES_ADMIN_OFFLINE_OFFLINE_H
#define FEATURES_ADMIN_OFFLINE_OFFLINE_H

#include "base/bytes.h"
#include "base/err.h"

/* Runs the SSTable command "dump" (one JSON object per row and marker), "metadata" or "verify", and
 * passes its output to `print`. `path` is a data directory or an .sst file. */
BASE_MUST int admin_sstable_command(const char *command, const char *path, bool json,
                                    int (*print)(void *ctx, struct base_slice text), void *ctx,
                                    struct base_err *err);

/* Prints any file of a data directory as readable lines or, if `json` is set, as one JSON object
 * per line. For a directory it prints one line per file. It may be used while a node is running. If
 * it finds corruption, it reports that in the output, prints what is readable and returns
 * CORRUPT. */
BASE_MUST int admin_inspect(const char *path, bool json,
                            int (*print)(void *ctx, struct base_slice text), void *ctx,
                            struct base_err *err);

/* Returns the number of members of the cluster that a data directory belongs to, or 0 if it belongs
 * to none or its catalog cannot be read. */
size_t admin_count_members(const char *dir);

#endif
