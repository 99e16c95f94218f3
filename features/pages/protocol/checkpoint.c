/* Uploading a checkpoint: the blocks that the log or the transaction has changed, a copy-on-write
 * version of the map, the old log, the list of replaced objects, and the record.
 *
 * 1. All objects go to chunks that the writer has reserved in this turn. If it never commits, they
 *    lie between the chunks of two checkpoints, where history.c finds them.
 * 2. An object is listed as garbage exactly once, by the checkpoint that drops it from the map. No
 *    later map refers to it again, even if a block gets the same contents.
 * 3. The memory that it needs is one batch of new objects, one of old objects, and one bit for
 *    each block.
 * 4. It fetches three times for every PAGES_PREFETCH_MAX logged blocks or changed leaves, whatever
 *    the sizes of the database and the cache. */
#include "base/scoped.h"
#include "features/pages/protocol/protocol_private.h"

enum { CHUNK_OBJECTS = 64 };

struct upload {
    struct pages_connection *db;
    struct base_err *err;

    uint32_t old_blocks, new_blocks;
    uint8_t *changed;   /* a bitmap of the blocks that are added, replaced or removed */
    uint32_t pinned_to; /* the changes before this block need no further fetch */
    struct pagesi_pins pins;

    uint64_t first_chunk, last_chunk; /* the last has only the record and the list of garbage */
    uint64_t object_count;            /* in the other chunks */

    struct pages_object batch[PAGES_BATCH_MAX];
    struct pagesi_entry *batch_entries[PAGES_BATCH_MAX];
    size_t batch_count;

    struct model_db_ref
        garbage[1 + PAGES_BATCH_MAX]; /* the part in progress, as PAGESI_GARBAGE stores it */
    size_t garbage_count, garbage_parts;
};

/* Batches. */

void pages_watch_uploads(struct pages_connection *db,
                         void (*on_upload)(uint64_t offset, uint64_t size))
{
    db->on_upload = on_upload;
}

static void release_batch(struct upload *upload)
{
    while (upload->batch_count > 0)
        pagesi_cache_release(upload->db->config.cache,
                             upload->batch_entries[--upload->batch_count]);
}

/* Deletes a batch that a paused writer has sent after its chunks were swept. */
static void delete_late_batch(struct upload *upload)
{
    struct pagesi_head *head = &upload->db->head;
    if (upload->last_chunk >= head->history.sweep_to)
        return;

    for (size_t i = 0; i < upload->batch_count; i++)
        upload->garbage[i] = upload->batch[i].ref;
    (void)head->store->ops->delete_objects(head->store, upload->garbage, upload->batch_count, NULL);
}

/* Makes the batch durable, and checks that the writer still has its turn. */
static int send_batch(struct upload *upload)
{
    struct pagesi_head *head = &upload->db->head;
    struct base_err *err = upload->err;
    BASE_TRY(pagesi_sleep(head->config, 0, err));
    qsort(upload->batch, upload->batch_count, sizeof *upload->batch, pagesi_compare_refs);

    struct pagesi_retry retry = {0};
    int rc;
    do
        rc = head->store->ops->put(head->store, upload->batch, upload->batch_count, err);
    while (pagesi_should_retry(head, &retry, &rc, err));
    BASE_TRY(rc);

    BASE_TRY(pagesi_read_registers(head, err));
    rc = pagesi_check_turn(upload->db, err);
    if (rc != BASE_OK)
        delete_late_batch(upload);
    release_batch(upload);
    return rc;
}

/* Adds a copy of an object to the batch, and sets *out to its key. */
static int add_object(struct upload *upload, unsigned kind, uint32_t index, const void *data,
                      size_t len, struct model_db_ref *out)
{
    struct pages_connection *db = upload->db;
    if (upload->batch_count == db->config.limits->batch_objects)
        BASE_TRY(send_batch(upload));
    if (db->on_upload && kind == PAGESI_BLOCK && upload->batch_count == 0)
        db->on_upload((uint64_t)index * PAGES_BLOCK_SIZE, db->size);

    struct pagesi_entry *entry = pagesi_entry_new(data, len);
    if (!entry)
        return base_err_no_memory(upload->err, NULL);

    const uint64_t position = pagesi_position(kind, index);
    *out = (struct model_db_ref){upload->last_chunk,
                                 pagesi_compute_checksum(&db->head, position, data, len)};
    if (kind != PAGESI_CHECKPOINT && kind != PAGESI_GARBAGE) {
        out->chunk = upload->first_chunk + upload->object_count++ / CHUNK_OBJECTS;
        BASE_ASSERT(out->chunk < upload->last_chunk);
    }
    if (kind <= PAGESI_ROOT)
        pagesi_cache_insert(db->config.cache, pagesi_make_key(&db->head, position, out->checksum),
                            entry);

    upload->batch_entries[upload->batch_count] = entry;
    upload->batch[upload->batch_count++] =
        (struct pages_object){*out, base_slice(entry->data, len)};
    return BASE_OK;
}

/* The list of garbage. Each part begins with the key of the part that was finished before it. */

static int finish_garbage_part(struct upload *upload)
{
    const size_t len = (1 + upload->garbage_count) * sizeof *upload->garbage;
    if (upload->garbage_count == 0)
        return BASE_OK;

    upload->garbage_count = 0;
    upload->garbage_parts++;
    return add_object(upload, PAGESI_GARBAGE, 0, upload->garbage, len, &upload->garbage[0]);
}

static int add_garbage(struct upload *upload, struct model_db_ref ref)
{
    if (upload->garbage_count == upload->db->config.limits->batch_objects)
        BASE_TRY(finish_garbage_part(upload));
    upload->garbage[1 + upload->garbage_count++] = ref;
    return BASE_OK;
}

/* The map. */

static uint32_t count_bits(const struct upload *upload)
{
    return (uint32_t)pagesi_max(upload->old_blocks, upload->new_blocks);
}

/* Returns the first changed block in [from, to), or UINT32_MAX. */
static uint32_t find_changed(const struct upload *upload, uint32_t from, uint32_t to)
{
    for (const uint64_t end = pagesi_min(to, count_bits(upload)); from < end;) {
        if (pagesi_test_bit(upload->changed, from))
            return from;
        from = upload->changed[from / 8] ? from + 1 : (from | 7) + 1;
    }
    return UINT32_MAX;
}

static int mark_changes(struct upload *upload)
{
    const struct pages_scratch *changes = &upload->db->changes;
    const struct pagesi_snapshot *snapshot = &upload->db->snapshot;
    const size_t bitmap_len = count_bits(upload) / 8 + 1;
    BASE_AUTO_FREE uint32_t *in_memory = calloc(changes->in_memory.count + 1, sizeof *in_memory);
    if (!in_memory || !(upload->changed = calloc(1, bitmap_len)))
        return base_err_no_memory(upload->err, NULL);

    if (changes->spilled.len)
        memcpy(upload->changed, changes->spilled.data,
               pagesi_min(changes->spilled.len, bitmap_len));
    pages_scratch_list_in_memory(changes, in_memory);
    for (size_t i = 0; i < changes->in_memory.count; i++)
        if (in_memory[i] < upload->new_blocks)
            pagesi_set_bit(upload->changed, in_memory[i]);

    for (size_t i = 0; i < snapshot->patch_count; i++)
        if (snapshot->patches[i].block < upload->new_blocks)
            pagesi_set_bit(upload->changed, snapshot->patches[i].block);

    for (uint32_t block = upload->new_blocks; block < upload->old_blocks; block++)
        pagesi_set_bit(upload->changed, block);
    return BASE_OK;
}

static int reserve_chunks(struct upload *upload)
{
    uint64_t blocks = 0;
    for (uint32_t i = 0; i <= upload->new_blocks / 8; i++)
        blocks += (unsigned)__builtin_popcount(upload->changed[i]);

    /* Each block changes a leaf and a branch at most, and so does the end of the file. */
    const uint64_t nodes = 2 * (pagesi_min(blocks, upload->new_blocks / PAGESI_FANOUT) + 1);
    const uint64_t objects = blocks + nodes + 2; /* with the root and the archive */
    struct pagesi_change change = {.chunk_count =
                                       (objects + CHUNK_OBJECTS - 1) / CHUNK_OBJECTS + 1};
    BASE_TRY(pagesi_change_state(upload->db, &change, upload->err));

    upload->last_chunk = upload->db->head.state.last_chunk;
    upload->first_chunk = upload->last_chunk - change.chunk_count + 1;
    return BASE_OK;
}

/* Pins the old objects that the next changes from `block` on need: the nodes above them, and the
 * blocks that only the log has changed. */
static int pin_next_changes(struct upload *upload, uint32_t block)
{
    struct pages_connection *db = upload->db;
    uint32_t mapped[PAGES_PREFETCH_MAX], logged[PAGES_PREFETCH_MAX];
    size_t mapped_count = 0, logged_count = 0;

    for (; block != UINT32_MAX && pagesi_max(mapped_count, logged_count) < PAGES_PREFETCH_MAX;
         block = find_changed(upload, block + 1, UINT32_MAX)) {
        if (mapped_count == 0 || block / PAGESI_FANOUT != mapped[mapped_count - 1] / PAGESI_FANOUT)
            mapped[mapped_count++] = block;
        if (block < upload->new_blocks && !pages_scratch_has(&db->changes, block))
            logged[logged_count++] = block;
    }

    upload->pinned_to = block;
    pagesi_unpin(db, &upload->pins);
    BASE_TRY(pagesi_pin_map(db, mapped, mapped_count, &upload->pins, upload->err));
    return pagesi_pin_blocks(db, logged, logged_count, &upload->pins, upload->err);
}

static int add_block(struct upload *upload, uint32_t block, struct model_db_ref *out)
{
    struct pages_connection *db = upload->db;
    const uint64_t offset = (uint64_t)block * PAGES_BLOCK_SIZE;
    uint8_t data[PAGES_BLOCK_SIZE] = {0};

    BASE_TRY(
        pages_read(db, offset, data, pagesi_clip_to_block(offset, db->size - offset), upload->err));
    return add_object(upload, PAGESI_BLOCK, block, data, sizeof data, out);
}

/* Sets *out to the new version of the object on `level` whose range of blocks begins at `first`.
 * Beyond the new size, it only lists the old objects as garbage. */
static int update_map(struct upload *upload, unsigned level, uint32_t first,
                      struct model_db_ref *out)
{
    const uint32_t end = (uint32_t)pagesi_min(first + pagesi_get_span(level), count_bits(upload));
    const uint32_t changed = find_changed(upload, first, end);
    if (changed != UINT32_MAX && changed >= upload->pinned_to)
        BASE_TRY(pin_next_changes(upload, changed));
    if (first < upload->old_blocks)
        BASE_TRY(pagesi_find_ref(upload->db, level, first, out, upload->err));
    if (changed == UINT32_MAX)
        return BASE_OK;

    if (first < upload->old_blocks)
        BASE_TRY(add_garbage(upload, *out));
    *out = (struct model_db_ref){0};
    if (level == PAGESI_BLOCK)
        return first < upload->new_blocks ? add_block(upload, first, out) : BASE_OK;

    const uint32_t child_span = pagesi_get_span(level - 1);
    struct model_db_ref *children = calloc((end - first) / child_span + 1, sizeof *children);
    size_t count = 0;
    int rc = children ? BASE_OK : base_err_no_memory(upload->err, NULL);
    for (uint32_t at = first; rc == BASE_OK && at < end; at += child_span) {
        rc = update_map(upload, level - 1, at, &children[count]);
        count += at < upload->new_blocks;
    }

    if (rc == BASE_OK && count > 0)
        rc = add_object(upload, level, first / pagesi_get_span(level), children,
                        count * sizeof *children, out);
    free(children);
    return rc;
}

/* The record. */

/* Preserves the log, which expires together with the blocks that it applies to. */
static int archive_log(struct upload *upload, struct pagesi_checkpoint *record)
{
    const struct pagesi_snapshot *snapshot = &upload->db->snapshot;
    if (model_db_count_logged(&snapshot->tip) == 0)
        return BASE_OK;

    for (unsigned i = 0; i < model_db_count_logged(&snapshot->tip); i++)
        record->commit_ids[i] = snapshot->log[i]->key.checksum;

    struct base_buf archive;
    int rc = pagesi_encode_archive(snapshot, &archive, upload->err);
    if (rc == BASE_OK)
        rc = add_object(upload, PAGESI_ARCHIVE, 0, archive.data, archive.len, &record->archive);
    base_buf_fini(&archive);
    BASE_TRY(rc);
    return add_garbage(upload, record->archive);
}

/* Fills in all of the record that does not depend on the upload. */
static int start_record(struct pages_connection *db, struct pagesi_checkpoint *record,
                        struct base_err *err)
{
    const struct model_db_tip *tip = &db->snapshot.tip;
    const struct pagesi_checkpoint *previous = pagesi_get_record(db->snapshot.record);
    record->sequence = tip->sequence + 1;
    record->nonce = base_random_u64(db->config.host->random);
    record->size = db->size;
    record->number = previous->number + 1;

    for (unsigned i = 0; i < PAGESI_SKIP_LEVELS; i++)
        record->earlier[i] = previous->number % (1u << 2 * i) ? previous->earlier[i] : tip->base;

    if (db->head.history.seen_sequence != tip->base.sequence)
        return pagesi_get_server_time(&db->head, &record->previous_seen_ms, err);
    record->previous_seen_ms = db->head.history.seen_ms;
    return BASE_OK;
}

static int upload_all(struct upload *upload, struct pagesi_entry *entry, struct model_db_link *link)
{
    struct pages_connection *db = upload->db;
    struct pagesi_checkpoint *record = (void *)entry->data;
    upload->old_blocks = pagesi_count_blocks(pagesi_get_record(db->snapshot.record)->size);
    upload->new_blocks = pagesi_count_blocks(db->size);

    BASE_TRY(start_record(db, record, upload->err));
    BASE_TRY(mark_changes(upload));
    BASE_TRY(reserve_chunks(upload));

    BASE_TRY(update_map(upload, PAGESI_ROOT, 0, &record->root));
    BASE_TRY(archive_log(upload, record));
    BASE_TRY(finish_garbage_part(upload));

    BASE_TRY(pagesi_make_stamp(db, &record->stamp, upload->err));
    if (record->stamp.time_us < db->snapshot.time_us) {
        record->number += -record->number % PAGESI_ERA_NUMBERS;
        record->previous_seen_ms =
            pagesi_max(record->previous_seen_ms, db->snapshot.time_us / 1000);
    }
    record->first_chunk = upload->first_chunk;
    record->garbage = upload->garbage[0];
    link->sequence = record->sequence;
    BASE_TRY(add_object(upload, PAGESI_CHECKPOINT, 0, record, entry->len, &link->record));
    pagesi_cache_insert(
        db->config.cache,
        pagesi_make_key(&db->head, pagesi_position(PAGESI_CHECKPOINT, 0), link->record.checksum),
        entry);
    return send_batch(upload);
}

int pagesi_upload_checkpoint(struct pages_connection *db, struct model_db_link *link,
                             struct pagesi_entry **record, size_t *garbage_parts,
                             struct base_err *err)
{
    struct upload *upload = calloc(1, sizeof *upload);
    if (!upload)
        return base_err_no_memory(err, NULL);
    upload->db = db;
    upload->err = err;

    const size_t ids_len = model_db_count_logged(&db->snapshot.tip) * sizeof(uint64_t);
    *record = pagesi_entry_new(NULL, sizeof(struct pagesi_checkpoint) + ids_len);
    const int rc = *record ? upload_all(upload, *record, link) : base_err_no_memory(err, NULL);
    if (rc != BASE_OK)
        pagesi_cache_discard(db->config.cache, *record);

    *garbage_parts = upload->garbage_parts;
    pagesi_unpin(db, &upload->pins);
    release_batch(upload);
    free(upload->changed);
    free(upload);
    return rc;
}
