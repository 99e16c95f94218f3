/* The lifecycle of node->backups, and the job that removes what has expired (shared.h). */
#include "features/backup/local/shared.h"

#include "base/fs.h"
#include "features/backup/local/checkpoint.h"
#include "features/backup/local/snapshots.h"
#include "node/core/parts.h"

/* Removes what has expired, and returns whether anything remains that will expire later. */
static bool sweep(struct node *node)
{
    const bool has_checkpoints = backupi_checkpoints_sweep(node);
    return backupi_snapshots_sweep(node) || has_checkpoints;
}

/* The job stays posted while anything can expire. `is_sweep_requested` keeps it posted for one more
 * period if something was created during the sweep, which may have missed it. */
static enum base_step run_sweep(struct base_job *job)
{
    struct node_backups *b = BASE_CONTAINER(job, struct node_backups, sweep_job);
    const bool has_more = sweep(b->node);
    pthread_mutex_lock(&b->mutex);
    const bool continues = b->is_sweep_posted = has_more || b->is_sweep_requested;
    b->is_sweep_requested = false;
    pthread_mutex_unlock(&b->mutex);
    return continues ? BASE_STEP_WAIT : BASE_STEP_DONE;
}

static void cancel_sweep(struct base_job *job)
{
    (void)job; /* the next owner sweeps when it starts */
}

void backupi_schedule_sweep(struct node *node)
{
    struct node_backups *b = node->backups;
    pthread_mutex_lock(&b->mutex);
    if (!b->is_sweep_posted)
        base_executor_post(node->executor, &b->sweep_job);
    b->is_sweep_posted = b->is_sweep_requested = true;
    pthread_mutex_unlock(&b->mutex);
}

int backup_local_open(struct node *node, struct base_err *err)
{
    struct node_backups *b = node->backups = calloc(1, sizeof(struct backupi_local));
    if (!b)
        return base_err_no_memory(err, "open the node");

    *b = (struct node_backups){.node = node,
                               .save_tables = backupi_snapshots_save_tables,
                               .sweep_job = {.step = run_sweep,
                                             .cancelled = cancel_sweep,
                                             .name = "snapshot expiry",
                                             .delay_ns = BACKUPI_SWEEP_PERIOD_NS,
                                             .lane = BASE_LANE_COMPACT,
                                             .is_timer = true}};

    pthread_mutex_init(&b->mutex, NULL);
    pthread_mutex_init(&b->snapshots_mutex, NULL);
    pthread_mutex_init(&b->list_mutex, NULL);

    backupi_snapshots_recover(node);
    int64_t last_backup_s;
    if (cat_local_get_i64(node->catalog, BACKUPI_LAST_BACKUP_KEY, &last_backup_s, NULL) == BASE_OK)
        atomic_store(&b->last_backup_s, last_backup_s);

    if (sweep(node))
        backupi_schedule_sweep(node);
    return BASE_OK;
}

void backup_local_close(struct node *node)
{
    if (!node->backups)
        return;
    BASE_ASSERT(!node->backups->pending);
    pthread_mutex_destroy(&node->backups->mutex);
    pthread_mutex_destroy(&node->backups->snapshots_mutex);
    pthread_mutex_destroy(&node->backups->list_mutex);
    free(node->backups->snapshots.items);
    free(node->backups);
    node->backups = NULL;
}

/* Files. */

const char *backupi_join_path(char path[NODE_PATH_LEN_MAX], const char *dir, const char *name)
{
    const size_t dir_len = strlen(dir), name_len = strlen(name);
    if (dir_len == 0 || dir_len + 1 + name_len >= NODE_PATH_LEN_MAX) {
        path[0] = 0;
        return path;
    }
    memmove(path, dir, dir_len);
    path[dir_len] = '/';
    memcpy(path + dir_len + 1, name, name_len + 1);
    return path;
}

int backupi_create_lock_file(struct base_fs *fs, const char *dir, struct base_err *err)
{
    char path[NODE_PATH_LEN_MAX];
    struct base_file *file;
    backupi_join_path(path, dir, "LOCK");
    BASE_TRY(base_fs_open(fs, path, BASE_OPEN_WRITE | BASE_OPEN_CREATE, &file, err));
    base_file_close(file);
    return BASE_OK;
}
