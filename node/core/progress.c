/* Reads and writes store/PROGRESS (node/core/progress.h). The file is overwritten in place, because
 * it is smaller than a sector and a full disk has no space for a second copy. */
#include "node/core/progress.h"

#include <errno.h>
#include <stdio.h>
#include <unistd.h>

#include "base/checksum.h"
#include "base/fs.h"
#include "base/log.h"
#include "model/schema/schema.h"
#include "node/core/core.h"

enum { EPOCH_AT = 16, LOG_END_AT = 24, CHECKSUM_AT = 32, FILE_LEN = 40 };

#define FILE_NAME "store/PROGRESS"

static bool is_recorded(const struct nodei_progress *progress)
{
    return !base_uuid_equal(progress->host_id, (struct base_uuid){0});
}

static struct nodei_progress read_file(const struct node *node)
{
    struct nodei_progress progress = {0};
    uint8_t bytes[FILE_LEN];

    if (!nodei_read_file(node, FILE_NAME, bytes, sizeof bytes) ||
        base_get_le64(bytes + CHECKSUM_AT) != base_checksum(bytes, CHECKSUM_AT))
        return progress;
    memcpy(progress.host_id.bytes, bytes, sizeof progress.host_id.bytes);
    progress.epoch = base_get_le64(bytes + EPOCH_AT);
    progress.log_end = base_get_le64(bytes + LOG_END_AT);
    return progress;
}

struct nodei_progress nodei_progress_read(struct node *node)
{
    if (node->is_secondary)
        return read_file(node);
    if (!is_recorded(&node->progress))
        node->progress = read_file(node);
    return node->progress;
}

/* Returns CORRUPT if store/CURRENT does not exist. The caller has found tables in the catalog, and
 * the store is created before the first table. */
static int check_store_exists(const struct node *node, struct base_err *err)
{
    char path[NODE_PATH_LEN_MAX];
    snprintf(path, sizeof path, "%s/store/CURRENT", node->dir);
    if (access(path, F_OK) == 0 || errno != ENOENT)
        return BASE_OK; /* opening the store reports other errors */
    return base_err_set(err, BASE_E_CORRUPT,
                        "the catalog has tables, but store/CURRENT is missing; nothing was "
                        "deleted: put back store/, restore the whole data directory from one "
                        "backup, or replace this node");
}

int nodei_progress_check_catalog(struct node *node, struct base_err *err)
{
    const struct nodei_progress progress = nodei_progress_read(node);
    struct model_schema *schema;
    if (is_recorded(&progress) && !base_uuid_equal(progress.host_id, node->identity.host_id))
        return base_err_set(err, BASE_E_CORRUPT,
                            "catalog/data.mdb and store/ belong to different nodes; nothing was "
                            "changed: " NODEI_CATALOG_REMEDY);

    const int rc = cat_schema_load(node->catalog, &schema, err);
    if (rc != BASE_OK)
        return base_err_wrap(err, rc, "read the schema");
    const uint64_t epoch = schema->epoch;
    const bool has_tables = schema->table_count > 0;
    model_schema_release(schema);

    if (epoch >= progress.epoch)
        return has_tables ? check_store_exists(node, err) : BASE_OK;
    return base_err_set(err, BASE_E_CORRUPT,
                        "catalog/data.mdb (epoch %llu) is older than store/ (epoch %llu): it is "
                        "corrupt or an earlier copy; nothing was changed: " NODEI_CATALOG_REMEDY,
                        (unsigned long long)epoch, (unsigned long long)progress.epoch);
}

static int write_progress(const struct node *node, uint64_t epoch, uint64_t log_end,
                          struct base_err *err)
{
    uint8_t bytes[FILE_LEN];
    struct base_file *file;
    memcpy(bytes, node->identity.host_id.bytes, sizeof node->identity.host_id.bytes);
    base_put_le64(bytes + EPOCH_AT, epoch);
    base_put_le64(bytes + LOG_END_AT, log_end);
    base_put_le64(bytes + CHECKSUM_AT, base_checksum(bytes, CHECKSUM_AT));
    char path[NODE_PATH_LEN_MAX];
    snprintf(path, sizeof path, "%s/" FILE_NAME, node->dir);
    int rc = base_fs_open(node->fs, path, BASE_OPEN_WRITE | BASE_OPEN_CREATE, &file, err);
    if (rc == BASE_OK)
        rc = base_file_write(file, 0, bytes, sizeof bytes, err);
    if (rc == BASE_OK)
        rc = base_file_sync(file, err);
    base_file_close(file);
    return rc;
}

void nodei_progress_advance(struct node *node, uint64_t epoch, uint64_t log_end)
{
    char dir[NODE_PATH_LEN_MAX];
    struct base_err err = {0};
    if (node->temporary)
        return;

    const struct nodei_progress old = nodei_progress_read(node);
    if (is_recorded(&old) && epoch <= old.epoch && log_end <= old.log_end)
        return;

    node->progress = (struct nodei_progress){0};
    int rc = write_progress(node, epoch > old.epoch ? epoch : old.epoch,
                            log_end > old.log_end ? log_end : old.log_end, &err);
    snprintf(dir, sizeof dir, "%s/store", node->dir);
    if (rc == BASE_OK && !is_recorded(&old))
        rc = base_fs_sync_dir(node->fs, dir, &err);

    if (rc != BASE_OK)
        base_logf(node->log, BASE_LOG_WARN,
                  "an outdated catalog or commit log may go unnoticed at the next start: %s",
                  err.text);
}
