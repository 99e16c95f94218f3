/* Consumers' access to a store's change logs, as far as it does not involve the commit log
 * (lsm/cdc/changes.h). */
#include "lsm/store_private.h"

int lsmi_changes_lock_log(struct lsmi_changes *changes, const struct lsm_changes_at *at,
                          struct lsmi_change_log **log, struct base_err *err)
{
    pthread_mutex_lock(&changes->io_lock);
    *log = lsmi_changes_find_log(changes, at->table_id, at->log_id);
    if (*log && (*log)->is_durable)
        return BASE_OK;
    pthread_mutex_unlock(&changes->io_lock);
    return base_err_set(err, BASE_E_NOTFOUND, "read changes: the change log does not exist");
}

int lsm_changes_read(struct lsm_store *store, const struct lsm_changes_at *at, size_t size_max,
                     int (*visit)(void *ctx, const struct lsm_change *change), void *ctx,
                     struct base_err *err)
{
    struct lsmi_changes *changes = &store->changes;
    struct lsmi_change_log *log;
    BASE_TRY(lsmi_changes_lock_log(changes, at, &log, err));
    if (log->state.is_optional && !changes->config.read_only) { /* it has a consumer now */
        log->state.is_optional = false;
        log->is_unsaved = true;
        if (log->capture)
            atomic_store(&log->capture->may_block, changes->blocks_writes);
        lsmi_changes_count_space(changes);
        (void)!lsmi_change_log_save(log, NULL); /* the next save repeats it */
    }
    int rc = lsmi_change_log_read(log, at->position, size_max, visit, ctx, err);
    pthread_mutex_unlock(&changes->io_lock);
    return rc;
}

int lsm_changes_read_recent_ids(struct lsm_store *store, const struct lsm_changes_at *at,
                                uint64_t window_ns,
                                int (*visit)(void *ctx, uint64_t position, struct base_uuid id),
                                void *ctx, struct base_err *err)
{
    struct lsmi_change_log *log;
    struct base_buf ids;
    BASE_TRY(lsmi_changes_lock_log(&store->changes, at, &log, err));
    int rc = lsmi_change_log_read_recent_ids(log, at->position, window_ns, &ids, err);
    pthread_mutex_unlock(&store->changes.io_lock);
    for (size_t i = 0; rc == BASE_OK && i < ids.len; i += LSMI_RECENT_ID_SIZE) {
        struct base_uuid id;
        memcpy(id.bytes, ids.data + i + 8, sizeof id.bytes);
        rc = visit(ctx, base_get_le64(ids.data + i), id);
    }
    base_buf_fini(&ids);
    return rc;
}

int lsm_changes_trim(struct lsm_store *store, const struct lsm_changes_at *at, uint64_t window_ns,
                     struct base_err *err)
{
    struct lsmi_changes *changes = &store->changes;
    struct lsmi_change_log *log;
    if (changes->config.read_only)
        return base_err_set(err, BASE_E_READONLY, "cannot trim: the store is open read-only");
    BASE_TRY(lsmi_changes_lock_log(changes, at, &log, err));
    int rc = lsmi_change_log_trim(log, at->position, window_ns, err);
    lsmi_changes_count_space(changes);
    pthread_mutex_unlock(&changes->io_lock);
    return rc;
}

int lsm_changes_adopt(struct lsm_store *store, struct base_slice bytes, struct base_err *err)
{
    struct lsmi_changes *changes = &store->changes;
    struct lsmi_change_piece piece;
    BASE_TRY(lsmi_change_piece_decode(bytes, &piece, err));
    pthread_mutex_lock(&changes->io_lock);
    int rc = lsmi_changes_adopt_piece(changes, &piece, err);
    pthread_mutex_unlock(&changes->io_lock);
    return rc;
}
