/* The index of a snapshot's log.
 *
 * 1. The log is within the limits of format.h, so the hash table is at most half full.
 * 2. A commit has a whole patch for each block that it adds to the file. Every block of the
 *    snapshot therefore derives from a whole patch or from the checkpoint. */
#include "features/pages/protocol/protocol_private.h"

void pagesi_reset_snapshot(struct pages_connection *db, struct model_db_link link,
                           struct pagesi_entry *record)
{
    struct pagesi_snapshot *snapshot = &db->snapshot;
    struct pages_cache *cache = db->config.cache;

    pagesi_note_hot_blocks(db);

    /* New connections will need the log only until a checkpoint has replaced it. */
    for (unsigned i = 0; i < model_db_count_logged(&snapshot->tip); i++) {
        if (record)
            pagesi_cache_discard(cache, snapshot->log[i]);
        else
            pagesi_cache_release(cache, snapshot->log[i]);
    }
    for (unsigned level = PAGESI_LEAF; level <= PAGESI_ROOT; level++)
        pagesi_cache_release(cache, snapshot->path[level]);
    pagesi_cache_release(cache, snapshot->record);
    free(snapshot->patches);

    *snapshot = (struct pagesi_snapshot){.tip = {link.sequence, link.record.checksum, link},
                                         .size = pagesi_get_record(record)->size,
                                         .time_us = pagesi_get_record(record)->stamp.time_us,
                                         .record = record};
}

/* Returns the element of snapshot->newest that the block has, or would get. */
static uint16_t *find_bucket(struct pagesi_snapshot *snapshot, uint32_t block)
{
    enum { BITS = 12 };
    _Static_assert(BASE_COUNT(snapshot->newest) == 1u << BITS, "the size of the hash table");

    size_t at = base_hash_get_bucket(block, BITS);
    while (snapshot->newest[at] && snapshot->patches[snapshot->newest[at] - 1].block != block)
        at = (at + 1) % BASE_COUNT(snapshot->newest);
    return &snapshot->newest[at];
}

const struct pagesi_patch *pagesi_find_patch(struct pagesi_snapshot *snapshot, uint32_t block)
{
    const uint16_t number = *find_bucket(snapshot, block);
    return number ? &snapshot->patches[number - 1] : NULL;
}

static struct base_reader open_patches(const struct pagesi_entry *commit)
{
    const size_t header_len = sizeof(struct pagesi_commit);
    BASE_ASSERT(commit->len >= header_len);
    return base_reader(base_slice(commit->data + header_len, commit->len - header_len));
}

int pagesi_prepare_append(struct pagesi_snapshot *snapshot, const struct pagesi_entry *commit)
{
    struct base_reader in = open_patches(commit);
    const struct pagesi_commit *header = (const void *)commit->data;
    if (header->sequence != snapshot->tip.sequence + 1 || header->size > PAGES_SIZE_MAX ||
        header->parent_id != snapshot->tip.commit_id)
        return BASE_E_CORRUPT;

    const uint32_t block_count = pagesi_count_blocks(header->size);
    uint32_t next = 0, defined = pagesi_count_blocks(snapshot->size);
    size_t patch_count = snapshot->patch_count, patched_blocks = snapshot->patched_blocks;
    for (struct pagesi_patch patch; base_reader_left(&in) > 0; patch_count++) {
        if (!pagesi_patch_decode(&in, &patch) || patch.block < next || patch.block >= block_count)
            return BASE_E_CORRUPT;

        next = patch.block + 1;
        defined += patch.block == defined && patch.is_whole;
        patched_blocks += !pagesi_find_patch(snapshot, patch.block);
    }
    if (defined < block_count)
        return BASE_E_CORRUPT;

    if (model_db_count_logged(&snapshot->tip) == MODEL_DB_LOG_COMMITS_MAX ||
        snapshot->log_bytes + commit->len > PAGESI_LOG_BYTES_MAX ||
        patch_count > PAGESI_LOG_PATCHES_MAX || patched_blocks > PAGESI_LOG_BLOCKS_MAX)
        return BASE_E_LIMIT;
    return base_array_reserve((void **)&snapshot->patches, &snapshot->patch_capacity, patch_count,
                              sizeof *snapshot->patches);
}

void pagesi_append_commit(struct pagesi_snapshot *snapshot, struct pagesi_entry *commit)
{
    const struct pagesi_commit *header = (const void *)commit->data;
    struct base_reader in = open_patches(commit);

    for (struct pagesi_patch patch; pagesi_patch_decode(&in, &patch);) {
        BASE_ASSERT(snapshot->patch_count < snapshot->patch_capacity);
        uint16_t *newest = find_bucket(snapshot, patch.block);
        patch.previous = *newest;
        snapshot->patched_blocks += *newest == 0;
        snapshot->patches[snapshot->patch_count++] = patch;
        *newest = (uint16_t)snapshot->patch_count;
    }

    snapshot->log[model_db_count_logged(&snapshot->tip)] = commit;
    snapshot->log_bytes += commit->len;
    snapshot->tip.sequence++;
    snapshot->tip.commit_id = commit->key.checksum;
    snapshot->size = header->size;
    snapshot->time_us = header->stamp.time_us;
}

int pagesi_encode_archive(const struct pagesi_snapshot *snapshot, struct base_buf *out,
                          struct base_err *err)
{
    base_buf_init(out, 2 * PAGESI_LOG_BYTES_MAX);
    for (unsigned i = 0; i < model_db_count_logged(&snapshot->tip); i++)
        base_buf_add_bytes(out, base_slice(snapshot->log[i]->data, snapshot->log[i]->len));
    return base_err_explain(err, base_buf_end(out), "archive the log");
}
