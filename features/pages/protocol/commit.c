/* Write transactions. The changed blocks are private until one swap of the state commits them,
 * either as a row of the log or as a checkpoint that has been uploaded before. */
#include "base/scoped.h"
#include "features/pages/protocol/protocol_private.h"

enum {
    SMALL_COMMIT_BYTES = 64 << 10,
    LOGGED_BLOCKS_MAX = 1024,        /* of one commit */
    UNRECLAIMED_BYTES_MAX = 1 << 20, /* by which the log may shrink the file */
};

/* Writing. */

/* Changes bytes within one block. They begin at or before the end of the file. */
static int write_part(struct pages_connection *db, uint64_t offset, const void *data, size_t len,
                      struct base_err *err)
{
    const uint32_t block = (uint32_t)(offset / PAGES_BLOCK_SIZE);
    const uint64_t start = offset - offset % PAGES_BLOCK_SIZE;

    if (len < PAGES_BLOCK_SIZE && start < db->size && !pages_scratch_has(&db->changes, block)) {
        struct pagesi_entry *before;
        BASE_TRY(pagesi_get_block(db, block, &before, err));
        const int rc = pages_scratch_write(&db->changes, start, before->data, before->len, err);
        pagesi_cache_release(db->config.cache, before);
        BASE_TRY(rc);
    }

    BASE_TRY(pages_scratch_write(&db->changes, offset, data, len, err));
    db->size = pagesi_max(db->size, offset + len);
    return BASE_OK;
}

int pages_write(struct pages_connection *db, uint64_t offset, const void *data, size_t len,
                struct base_err *err)
{
    static const uint8_t zeros[PAGES_BLOCK_SIZE];
    if (!db->turn.is_locked)
        return base_err_set(err, BASE_E_INVALID,
                            "the writer has no turn, as after fork(); run the transaction again");
    if (offset > PAGES_SIZE_MAX || len > PAGES_SIZE_MAX - offset)
        return base_err_set(err, BASE_E_LIMIT,
                            "the database cannot exceed 1 TiB; use partitioned tables for more");

    while (db->size < offset)
        BASE_TRY(write_part(db, db->size, zeros, pagesi_clip_to_block(db->size, offset - db->size),
                            err));

    for (size_t done = 0, part; done < len; done += part) {
        part = pagesi_clip_to_block(offset + done, len - done);
        BASE_TRY(write_part(db, offset + done, (const uint8_t *)data + done, part, err));
    }
    return BASE_OK;
}

int pages_truncate(struct pages_connection *db, uint64_t size, struct base_err *err)
{
    BASE_TRY(pages_write(db, size, NULL, 0, err));
    db->size = size;
    return BASE_OK;
}

/* Encoding a commit for the log. */

static int compare_blocks(const void *a, const void *b)
{
    const uint32_t *x = a, *y = b;
    return (*x > *y) - (*x < *y);
}

static int add_patch(struct pages_connection *db, uint32_t block, struct base_buf *out,
                     struct base_err *err)
{
    uint8_t after[PAGES_BLOCK_SIZE];
    struct pagesi_entry *before = NULL;
    BASE_TRY(pages_scratch_read(&db->changes, (uint64_t)block * PAGES_BLOCK_SIZE, after,
                                sizeof after, err));
    if (block < pagesi_count_blocks(db->snapshot.size))
        BASE_TRY(pagesi_get_block(db, block, &before, err));

    const uint64_t checksum = pagesi_compute_checksum(
        &db->head, pagesi_position(PAGESI_BLOCK, block), after, sizeof after);
    pagesi_patch_encode(out, block, before ? before->data : NULL, after, checksum);
    pagesi_cache_release(db->config.cache, before);
    return BASE_OK;
}

/* Adds the commit to `out`, and stops early if that is full. */
static int add_commit(struct pages_connection *db, struct base_buf *out, struct base_err *err)
{
    struct pagesi_commit header = {.sequence = db->snapshot.tip.sequence + 1,
                                   .nonce = base_random_u64(db->config.host->random),
                                   .size = db->size,
                                   .parent_id = db->snapshot.tip.commit_id};
    BASE_TRY(pagesi_make_stamp(db, &header.stamp, err));
    base_buf_add(out, &header, sizeof header);

    uint32_t blocks[LOGGED_BLOCKS_MAX];
    size_t count = db->changes.in_memory.count;
    pages_scratch_list_in_memory(&db->changes, blocks);
    qsort(blocks, count, sizeof *blocks, compare_blocks);
    while (count > 0 && blocks[count - 1] >= pagesi_count_blocks(db->size))
        count--;

    BASE_SCOPED(struct pagesi_pins, pins, 1, err);
    int rc = BASE_OK;
    pins->count = 0;
    for (size_t i = 0; rc == BASE_OK && i < count && !out->failure;) {
        const size_t end = pagesi_min(count, i + PAGES_PREFETCH_MAX);
        rc = pagesi_pin_blocks(db, blocks + i, end - i, pins, err);
        while (rc == BASE_OK && i < end && !out->failure)
            rc = add_patch(db, blocks[i++], out, err);
        pagesi_unpin(db, pins);
    }
    return rc;
}

/* Sets *out to a commit that is ready to be appended, or to NULL if a checkpoint is needed. */
static int encode_commit(struct pages_connection *db, struct pagesi_entry **out,
                         struct base_err *err)
{
    struct pagesi_snapshot *snapshot = &db->snapshot;
    *out = NULL;
    if (db->changes.file || db->changes.in_memory.count > LOGGED_BLOCKS_MAX ||
        model_db_count_logged(&snapshot->tip) >= db->config.limits->log_commits ||
        db->size + UNRECLAIMED_BYTES_MAX < pagesi_get_record(snapshot->record)->size)
        return BASE_OK;

    /* A logged commit is stored twice, so a large one must be much smaller than its blocks. */
    const size_t worthwhile = db->changes.in_memory.count * PAGES_BLOCK_SIZE / 3;
    size_t bytes_max =
        pagesi_min(pagesi_max(worthwhile, SMALL_COMMIT_BYTES), MODEL_DB_COMMIT_BYTES_MAX);
    if (db->head.store->log_bytes_max)
        bytes_max = pagesi_min(bytes_max, db->head.store->log_bytes_max);

    BASE_AUTO_BUF(bytes, bytes_max);
    const int rc = add_commit(db, &bytes, err);
    if (base_buf_end(&bytes) == BASE_OK && rc == BASE_OK)
        *out = pagesi_entry_new(bytes.data, bytes.len);

    /* Only a checkpoint can begin an era. */
    const struct pagesi_commit *header = *out ? (const void *)(*out)->data : NULL;
    if (header && (header->stamp.time_us < snapshot->time_us ||
                   pagesi_prepare_append(snapshot, *out) != BASE_OK)) {
        pagesi_cache_discard(db->config.cache, *out);
        *out = NULL;
    }
    return rc;
}

/* Committing. */

/* Makes `tip` the latest commit and passes the turn on. Resolves an unknown outcome if it can. */
static int publish(struct pages_connection *db, const struct model_db_tip *tip,
                   struct base_slice commit, struct base_err *err)
{
    struct pagesi_change change = {.tip = tip, .commit = commit, .ends_turn = true};
    int rc = pagesi_change_state(db, &change, err);

    /* Once the state has changed, no attempt can take effect any more. */
    if (rc == BASE_E_CONFLICT) {
        uint64_t id = 0;
        rc = BASE_OK;
        if (db->head.state.tip.sequence >= tip->sequence)
            rc = pagesi_find_successor(db, &id, err);
        if (rc == BASE_OK && id == tip->commit_id)
            return BASE_OK;
        if (rc == BASE_OK || !change.may_have_applied)
            return pagesi_report_lost_turn(err);
    }
    if (rc == BASE_OK || !change.may_have_applied)
        return rc;

    return base_err_set(err, BASE_E_UNKNOWN,
                        "the outcome of the commit is unknown; check for its changes after BEGIN "
                        "IMMEDIATE before you repeat it: %s",
                        base_err_message(err, rc));
}

/* Takes the reference to `commit`. */
static int commit_to_log(struct pages_connection *db, struct pagesi_entry *commit,
                         struct base_err *err)
{
    const uint64_t position = pagesi_position(PAGESI_COMMIT, 0);
    struct model_db_tip tip = db->snapshot.tip;
    tip.sequence++;
    tip.commit_id = pagesi_compute_checksum(&db->head, position, commit->data, commit->len);
    pagesi_cache_insert(db->config.cache, pagesi_make_key(&db->head, position, tip.commit_id),
                        commit);

    const int rc = publish(db, &tip, base_slice(commit->data, commit->len), err);
    if (rc == BASE_OK)
        pagesi_append_commit(&db->snapshot, commit);
    else
        pagesi_cache_discard(db->config.cache, commit);
    return rc;
}

/* Sets *step_count to the steps of garbage collection that the checkpoint will cause. `log_data` is
 * empty or PAGESI_ERASED. */
static int commit_checkpoint(struct pages_connection *db, struct base_slice log_data,
                             size_t *step_count, struct base_err *err)
{
    struct model_db_link link;
    struct pagesi_entry *record;
    size_t garbage_parts;
    BASE_TRY(pagesi_upload_checkpoint(db, &link, &record, &garbage_parts, err));
    *step_count = garbage_parts + 2;

    const struct model_db_tip tip = {link.sequence, link.record.checksum, link};
    const int rc = publish(db, &tip, log_data, err);
    if (rc == BASE_OK)
        pagesi_reset_snapshot(db, link, record);
    else
        pagesi_cache_discard(db->config.cache, record);
    return rc;
}

void pages_note_freed_space(struct pages_connection *db)
{
    db->head.store->is_urgent = db->turn.is_locked;
}

int pages_commit(struct pages_connection *db, struct base_err *err)
{
    if (!db->turn.is_locked)
        return pagesi_report_lost_turn(err);
    if (!db->changes.in_memory.count && !db->changes.file && db->size == db->snapshot.size) {
        pages_unlock(db);
        return BASE_OK;
    }

    struct pagesi_entry *commit;
    size_t step_count = 0;
    db->head.store->is_urgent |= db->size < db->snapshot.size;
    int rc = encode_commit(db, &commit, err);
    bool needs_checkpoint = rc == BASE_OK && !commit;
    if (rc == BASE_OK && commit) {
        /* Only an upload can tell the nodes that it is urgent. */
        rc = commit_to_log(db, commit, err);
        needs_checkpoint = rc == BASE_E_NOSPACE && db->head.store->is_urgent;
    }
    if (needs_checkpoint)
        rc = commit_checkpoint(db, BASE_SLICE_LIT(""), &step_count, err);
    pagesi_finish_turn(db, rc == BASE_OK);

    /* Each writer collects more than it adds, so garbage stays bounded even if no process lives
     * long enough for the task to run. */
    if (rc == BASE_OK)
        pagesi_continue_collection(db, 2 * step_count);
    return rc;
}

int pages_purge(struct pages_connection *db, struct base_err *err)
{
    BASE_ASSERT(db->turn.is_locked);
    db->head.store->is_urgent = true;
    const int rc = commit_checkpoint(db, PAGESI_ERASED, &(size_t){0}, err);
    pagesi_finish_turn(db, rc == BASE_OK);
    if (rc != BASE_OK && rc != BASE_E_NOSPACE)
        return rc;

    /* Without a new checkpoint, the history before the previous one can still be deleted. */
    BASE_TRY(pagesi_delete_history(db, err));
    if (rc == BASE_OK)
        return BASE_OK;
    return base_err_set(err, rc,
                        "the disks are too full for the purge to finish, but it has deleted the "
                        "older history; run it again when that space has come back, or, if none "
                        "does within a minute, free or add some space on the nodes' disks");
}
