/* Connects the node's options to the store's change logs (lsm/cdc/changes.h). */
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/checksum.h"
#include "base/fs.h"
#include "lsm/cdc/changes.h"
#include "node/core/core.h"

#define FLAG_DIR_NAME "cdc_raw_is_elsewhere"

/* In a directory that an option names, the logs have a subdirectory that depends on the host ID and
 * the data directory's path. Neither another node nor a copy of this one can then change them.
 * backup_check_path() relies on the form of its name. */
static void choose_directory(const struct node *node, char *path, size_t size)
{
    char resolved[NODE_PATH_LEN_MAX];
    if (!node->settings.cdc_raw_directory[0]) {
        snprintf(path, size, "%s/cdc_raw", node->dir);
        return;
    }
    /* An unusable directory matters only once a table captures changes, which then reports it. */
    if (node_resolve_path(node->settings.cdc_raw_directory, true, resolved, NULL) != BASE_OK)
        snprintf(resolved, sizeof resolved, "%s", node->settings.cdc_raw_directory);
    snprintf(path, size, "%s/%s.%08x", resolved, base_uuid_text(node->identity.host_id).text,
             (unsigned)base_checksum(node->dir, strlen(node->dir)));
}

/* Creates a directory with the owning user and the permissions of the data directory, so that every
 * user who can open the store can also open its logs. */
static int create_directory(void *ctx, const char *path, struct base_err *err)
{
    const struct node *node = ctx;
    struct stat data;
    if (stat(node->dir, &data) != 0 || (data.st_uid == geteuid() && !(data.st_mode & 0077)))
        return base_fs_mkdir(node->fs, path, err);
    BASE_TRY(node_owner_fs_check(&node->owner_fs, err));
    return node_create_directory(path, &data, 0700 | (data.st_mode & 0077), err);
}

/* An owner that lacks cdc_raw_directory would begin new logs, and so invalidate the existing ones.
 * A flag directory prevents that. It holds no path, because the data directory may be untrusted. */
static int check_flag_dir(struct node *node, struct base_err *err)
{
    char path[NODE_PATH_LEN_MAX + sizeof FLAG_DIR_NAME];
    struct stat st;
    snprintf(path, sizeof path, "%s/" FLAG_DIR_NAME, node->dir);
    const bool has_flag_dir = lstat(path, &st) == 0;

    if (node->settings.cdc_raw_directory[0]) {
        /* A full disk must not prevent the start. The next start tries again. */
        const bool is_new = !has_flag_dir && create_directory(node, path, NULL) == BASE_OK;
        return is_new ? base_fs_sync_dir(node->fs, node->dir, err) : BASE_OK;
    }

    if (has_flag_dir && node->settings.cdc_enabled && atomic_load(&node->has_feeds))
        return base_err_set(err, BASE_E_CONFIG,
                            "the change logs are outside the data directory; set cdc_raw_directory "
                            "as before, for all commands in its ringlet.yaml, or remove %s to "
                            "discard them",
                            path);
    return has_flag_dir ? base_fs_rmdir(node->fs, path, err) : BASE_OK;
}

int nodei_change_logs_configure(struct node *node, struct base_err *err)
{
    char path[NODE_PATH_LEN_MAX + 64];
    const struct lsm_changes_options options = {.dir = path,
                                                .size_max = node->settings.cdc_total_space,
                                                .blocks_writes = node->settings.cdc_block_writes,
                                                .is_disabled = !node->settings.cdc_enabled,
                                                .clock = node->clock,
                                                .create_directory = create_directory,
                                                .ctx = node};
    choose_directory(node, path, sizeof path);
    if (node->backups)
        BASE_TRY(check_flag_dir(node, err)); /* only an owner has them */
    return lsm_changes_configure(node->store, &options, err);
}
