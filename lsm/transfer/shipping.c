/* Log shipping (lsm/core/shipping.h): marks, and the frames in which changes travel.
 *
 * Applying a mutation twice has no further effect, and a truncation is followed by all later
 * writes. The log may therefore overlap with the snapshot to which it is applied. */
#include "lsm/core/shipping.h"

#include "base/assert_locked.h"
#include "base/compress.h"
#include "lsm/commitlog/commitlog.h"
#include "lsm/core/record.h"
#include "lsm/memtable/memtable.h"
#include "lsm/store_private.h"
#include "model/row/mutation.h"

#define WRITE_TIMEOUT_NS (600 * LSMI_SECOND_NS)
enum {
    FRAME_HEADER = 8,
    FRAME_SIZE = 1 << 20, /* before compression; the last group may exceed it */
    FRAME_SIZE_MAX = 256 << 20,
    SAMPLE_SIZE = 16 << 10,
    ZSTD_LEVEL = 1,
    ZSTD_FAST_LEVEL = -5, /* a quarter of the time for data that hardly shrinks */
};

static int set_shipping(struct lsm_store *store, bool is_shipping, struct base_err *err)
{
    pthread_mutex_lock(&store->manifest_lock);
    const int rc = lsmi_log_set_shipping(store->log, is_shipping, err);
    pthread_mutex_unlock(&store->manifest_lock);
    return rc;
}

bool lsm_is_shipping(struct lsm_store *store)
{
    return lsmi_log_is_shipping(store->log);
}

/* The usual call changes nothing, and must not wait for the manifest edit of a compaction. */
int lsm_shipping_start(struct lsm_store *store, struct base_err *err)
{
    return lsmi_log_is_shipping(store->log) ? BASE_OK : set_shipping(store, true, err);
}

int lsm_shipping_stop(struct lsm_store *store, struct base_err *err)
{
    return set_shipping(store, false, err);
}

bool lsm_shipping_expire(struct lsm_store *store, unsigned idle_calls_max)
{
    if (lsmi_log_is_shipping(store->log) && lsmi_log_expire_shipped(store->log) >= idle_calls_max)
        (void)!lsm_shipping_stop(store, NULL); /* the next call tries again */
    return lsmi_log_is_shipping(store->log);
}

int lsm_shipping_mark(struct lsm_store *store, struct lsm_log_cursor *out, struct base_err *err)
{
    pthread_rwlock_wrlock(&store->write_gate);
    const int rc = lsmi_log_append_note(store->log, LSM_RECORD_MARK, BASE_SLICE_LIT(""), out, err);
    pthread_rwlock_unlock(&store->write_gate);
    return rc;
}

int lsmi_ship_truncation(struct lsm_store *store, struct base_uuid table_id,
                         const struct lsmi_memtable *kept, struct base_err *err)
{
    BASE_ASSERT_LOCKED(&store->manifest_lock);

    struct lsm_log_cursor cursor;
    if (!lsmi_log_is_shipping(store->log))
        return BASE_OK;

    /* The record would also remove the writes that have arrived since the truncation began. */
    pthread_rwlock_wrlock(&store->write_gate);
    const bool is_logged =
        store->replayed && (!kept || lsmi_memtable_size(kept) == 0) &&
        lsmi_log_append_note(store->log, LSM_RECORD_TRUNCATE,
                             base_slice(&table_id, sizeof table_id), &cursor, NULL) == BASE_OK;
    pthread_rwlock_unlock(&store->write_gate);

    return is_logged ? lsmi_log_sync(store->log, cursor.position + 1, err)
                     : lsmi_log_set_shipping(store->log, false, err);
}

/* Frames. */

static int put_frame(struct base_buf *out, struct base_slice changes)
{
    const size_t start = out->len,
                 sample_len = changes.len < SAMPLE_SIZE ? changes.len : SAMPLE_SIZE;
    BASE_TRY(
        base_compress(BASE_COMPRESS_ZSTD, ZSTD_LEVEL, base_slice(changes.data, sample_len), out));
    const int level = out->len - start > sample_len * 2 / 3 ? ZSTD_FAST_LEVEL : ZSTD_LEVEL;
    out->len = start;

    BASE_TRY(base_buf_put_le64(out, changes.len));
    BASE_TRY(base_compress(BASE_COMPRESS_ZSTD, level, changes, out));
    base_put_le32(out->data + start + 4, (uint32_t)(out->len - start - FRAME_HEADER));
    return BASE_OK;
}

int lsm_shipping_read(struct lsm_store *store, struct lsm_log_cursor *cursor, uint64_t upto,
                      uint64_t needed, struct base_buf *out, struct base_err *err)
{
    struct base_buf changes = {.len_max = FRAME_SIZE_MAX};
    struct lsm_log_cursor next = *cursor;
    int rc = lsmi_log_read_shipped(store->log, &next, upto, needed, FRAME_SIZE, &changes, err);
    if (rc == BASE_OK && changes.len > 0)
        rc = base_err_explain(err, put_frame(out, base_buf_view(&changes)), "compress the log");
    if (rc == BASE_OK)
        *cursor = next;

    base_buf_fini(&changes);
    return rc;
}

/* Applying. The mutations of a frame are written together, which sorts them by token. */

struct applier {
    struct lsm_store *store;
    struct base_buf changes, group;
    size_t mutation_count; /* in `group` */
    struct base_err *err;
};

static int fail_malformed(const struct applier *a)
{
    return base_err_set(a->err, BASE_E_CORRUPT, "the shipped log is malformed");
}

static int write_mutations(struct applier *a)
{
    if (a->mutation_count > 0)
        BASE_TRY(lsm_write(a->store, base_buf_view(&a->group), a->mutation_count,
                           LSM_DURABLE_MEMORY, WRITE_TIMEOUT_NS, a->err));
    base_buf_reset(&a->group);
    a->mutation_count = 0;
    return BASE_OK;
}

static int add_mutations(struct applier *a, struct base_reader in)
{
    while (base_reader_left(&in) > 0) {
        const uint8_t *start = in.next;
        struct model_mutation m;
        if (!model_mutation_decode(&in, &m) || !model_mutation_check(&m))
            return fail_malformed(a);
        if (!lsm_table_find(a->store, m.table_id))
            continue;

        if (base_buf_put(&a->group, start, (size_t)(in.next - start)) != BASE_OK)
            return base_err_no_memory(a->err, NULL);
        a->mutation_count++;
    }
    return BASE_OK;
}

static int apply_truncation(struct applier *a, struct base_reader in)
{
    struct base_uuid id;
    if (!base_get_uuid(&in, &id))
        return fail_malformed(a);
    BASE_TRY(write_mutations(a));

    struct lsm_table *table = lsm_table_find(a->store, id);
    return table ? lsm_table_truncate(table, a->err) : BASE_OK;
}

static int apply_frame(struct applier *a, struct base_reader *frames)
{
    uint32_t size, compressed_size;
    struct base_slice compressed, payload;
    if (!base_get_u32le(frames, &size) || !base_get_u32le(frames, &compressed_size) ||
        !base_get_raw(frames, compressed_size, &compressed) || size == 0 || size > FRAME_SIZE_MAX)
        return fail_malformed(a);

    if (base_buf_reserve(&a->changes, size) != BASE_OK)
        return base_err_no_memory(a->err, NULL);
    if (base_decompress(BASE_COMPRESS_ZSTD, compressed, a->changes.data, size) != BASE_OK)
        return fail_malformed(a);

    struct base_reader in = base_reader(base_slice(a->changes.data, size));
    for (uint64_t kind; base_reader_left(&in) > 0;) {
        if (!base_get_varint(&in, &kind) || !base_get_bytes(&in, &payload))
            return fail_malformed(a);
        BASE_TRY(kind == LSM_RECORD_GROUP      ? add_mutations(a, base_reader(payload))
                 : kind == LSM_RECORD_TRUNCATE ? apply_truncation(a, base_reader(payload))
                                               : fail_malformed(a));
    }
    return write_mutations(a);
}

int lsm_shipping_apply(struct lsm_store *store, struct base_slice frames, struct base_err *err)
{
    struct applier a = {store, {.len_max = FRAME_SIZE_MAX}, {.len_max = FRAME_SIZE_MAX}, 0, err};
    int rc = BASE_OK;
    for (struct base_reader in = base_reader(frames); rc == BASE_OK && base_reader_left(&in) > 0;)
        rc = apply_frame(&a, &in);

    base_buf_fini(&a.changes);
    base_buf_fini(&a.group);
    return rc;
}
