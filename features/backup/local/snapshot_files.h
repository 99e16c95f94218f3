/* The files in the directory of one table's snapshot (docs/formats/data_directory.md). Their
 * contents are untrusted. */
#ifndef FEATURES_BACKUP_LOCAL_SNAPSHOT_FILES_H
#define FEATURES_BACKUP_LOCAL_SNAPSHOT_FILES_H

#include "features/backup/local/shared.h"

struct lsm_snapshot;
struct ring_state;

#define BACKUPI_SNAPSHOT_MANIFEST "manifest.json"
#define BACKUPI_SNAPSHOT_NAME_SIZE 48 /* holds the name of any file of a snapshot */

bool backupi_is_sstable_name(const char *name);
/* Returns true for the names of all files that a snapshot has. */
bool backupi_is_snapshot_file_name(const char *name);

/* The state of a node from which the snapshots of several tables are written. */
struct backupi_snapshot_origin {
    struct node *node;
    const struct model_schema *schema;
    struct ring_state *ring; /* NULL if the node owns all tokens */
    struct lsm_snapshot *pinned;
    bool skips_memtables;
    int64_t created_ms, expires_ms; /* since 1970; an expiry of 0 means none */
};
/* Durably writes the snapshot of `table` into the empty directory `dir`. */
BASE_MUST int backupi_snapshot_write_files(const struct backupi_snapshot_origin *origin,
                                           const struct model_table *table, const char *dir,
                                           struct base_err *err);

struct backupi_snapshot_manifest {
    struct base_buf text;
    struct base_slice files; /* the JSON array of the SSTables' names; points into `text` */
    int64_t created_ms, expires_ms;
};
/* Reads manifest.json. The caller frees out->text, also after a failure. Returns NOTFOUND if the
 * file is missing, and CORRUPT if it is malformed. */
BASE_MUST int backupi_snapshot_read_manifest(struct base_fs *fs, const char *dir,
                                             struct backupi_snapshot_manifest *out,
                                             struct base_err *err);

/* What is needed to interpret a snapshot's SSTables. */
struct backupi_snapshot_schema {
    struct model_schema *schema;
    const struct model_table *table; /* part of `schema` */
    int64_t *bounds; /* the ascending token ranges (after, upto] that the node owned, as pairs */
    size_t range_count;
    struct base_slice files; /* the JSON array of the SSTables' names; points into the following */
    struct base_buf bytes;
    struct backupi_snapshot_manifest manifest; /* read only if the schema file lacks that array */
};
/* Reads the schema file. The caller calls backupi_snapshot_schema_fini(), also after a failure.
 * Returns NOTFOUND if the file is missing, CORRUPT if it is malformed, and VERSION if it is too
 * new. Returns INVALID if there are several. */
BASE_MUST int backupi_snapshot_read_schema(struct base_fs *fs, const char *dir,
                                           struct backupi_snapshot_schema *out,
                                           struct base_err *err);
void backupi_snapshot_schema_fini(struct backupi_snapshot_schema *schema);

#endif
