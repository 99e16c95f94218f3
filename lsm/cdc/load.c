/* Turns the contents of a bulk load's SSTable into changes (lsm/cdc/load.h). */
#include "lsm/cdc/load.h"

#include "model/row/mutation.h"
#include "model/type/key.h"

enum { MUTATION_SIZE = 64 << 10, WRITE_SIZE = 1 << 20 };

struct lsmi_load_changes *lsmi_load_changes_new(const struct lsmi_change_log *log,
                                                uint64_t sstable_id, uint64_t truncated_epoch,
                                                uint64_t size_max, bool may_discard)
{
    struct lsmi_load_changes *load = malloc(sizeof *load);
    struct lsmi_change_log *files = lsmi_change_log_new(log->config, log->table_id, log->id);
    if (!load || !files) {
        free(load);
        lsmi_change_log_free(files);
        return NULL;
    }

    files->load_id = sstable_id;
    files->has_directory = true;
    *load = (struct lsmi_load_changes){.files = files,
                                       .truncated_epoch = truncated_epoch,
                                       .size_max = size_max,
                                       .may_discard = may_discard,
                                       .deletion = MODEL_DELETION_NONE,
                                       .open_deletion = MODEL_DELETION_NONE};

    struct base_buf *const buffers[] = {&load->pkey,      &load->static_row,  &load->ranges,
                                        &load->rows,      &load->range_start, &load->mutation,
                                        &load->rewritten, &load->changes};
    for (size_t i = 0; i < BASE_COUNT(buffers); i++)
        base_buf_init(buffers[i], UINT32_MAX);
    return load;
}

void lsmi_load_changes_free(struct lsmi_load_changes *load)
{
    if (!load)
        return;
    if (!load->is_recorded)
        lsmi_change_log_remove_loads(load->files, load->files->load_id);
    base_buf_fini(&load->pkey);
    base_buf_fini(&load->static_row);
    base_buf_fini(&load->ranges);
    base_buf_fini(&load->rows);
    base_buf_fini(&load->range_start);
    base_buf_fini(&load->mutation);
    base_buf_fini(&load->rewritten);
    base_buf_fini(&load->changes);
    lsmi_change_log_free(load->files);
    free(load);
}

static int write_changes(struct lsmi_load_changes *load, struct base_err *err)
{
    const struct base_slice changes = base_buf_view(&load->changes);
    base_buf_reset(&load->changes);
    if (lsmi_change_log_get_size(load->files) + changes.len <= load->size_max) {
        const int rc = lsmi_change_log_append(load->files, changes, err);
        if (rc != BASE_E_NOTFOUND && !(rc == BASE_E_NOSPACE && load->may_discard))
            return rc;
        base_err_clear(err);
        /* The commit decides whether the table still needs the changes. */
        load->is_orphaned = rc == BASE_E_NOTFOUND;
    }
    load->is_oversized = true;
    load->discarded_bytes = lsmi_change_log_get_size(load->files) + changes.len;
    lsmi_change_log_remove_loads(load->files, load->files->load_id);
    return BASE_OK;
}

static uint8_t *put_list(uint8_t *p, uint64_t count, const struct base_buf *items)
{
    if (count == 0)
        return p;
    p = base_put_varint(p, count);
    memcpy(p, items->data, items->len);
    return p + items->len;
}

static int add_change(struct lsmi_load_changes *load, struct base_slice mutation,
                      struct base_err *err)
{
    if (load->rewrite) {
        base_buf_reset(&load->rewritten);
        BASE_TRY(load->rewrite(load->table, mutation, &load->rewritten, err));
        mutation = base_buf_view(&load->rewritten);
        if (!mutation.len)
            return BASE_OK;
    }
    const struct lsm_change change = {.kind = LSM_CHANGE_MUTATION,
                                      .position = 1,
                                      .truncated_epoch = load->truncated_epoch,
                                      .bytes = mutation};
    if (base_buf_reserve(&load->changes, LSMI_CHANGE_OVERHEAD_MAX + mutation.len) != BASE_OK)
        return base_err_no_memory(err, "capture changes");
    lsmi_change_put(&load->changes, 0, &change);
    return load->changes.len < WRITE_SIZE ? BASE_OK : write_changes(load, err);
}

/* Encodes the collected parts of the partition, if there are any, as one change. */
static int end_mutation(struct lsmi_load_changes *load, struct base_err *err)
{
    const unsigned flags =
        (model_deletion_is_none(load->deletion) ? 0u : MODEL_MUTATION_PARTITION_DELETION) |
        (load->static_row.len ? MODEL_MUTATION_STATIC : 0u) |
        (load->range_count ? MODEL_MUTATION_RANGES : 0u) |
        (load->row_count ? MODEL_MUTATION_ROWS : 0u);
    const size_t size_max = sizeof(struct base_uuid) + 1 + 6 * BASE_VARINT_LEN_MAX +
                            load->pkey.len + load->static_row.len + load->ranges.len +
                            load->rows.len;
    if (!flags)
        return BASE_OK;

    if (base_buf_reserve(&load->mutation, size_max) != BASE_OK)
        return base_err_no_memory(err, "capture changes");

    uint8_t *p = load->mutation.data;
    memcpy(p, load->files->table_id.bytes, sizeof(struct base_uuid));
    p = base_put_bytes(p + sizeof(struct base_uuid), base_buf_view(&load->pkey));
    *p++ = (uint8_t)flags;
    if (flags & MODEL_MUTATION_PARTITION_DELETION)
        p = model_deletion_put(p, load->deletion);
    if (flags & MODEL_MUTATION_STATIC)
        p = base_put_bytes(p, base_buf_view(&load->static_row));
    p = put_list(p, load->range_count, &load->ranges);
    p = put_list(p, load->row_count, &load->rows);

    load->deletion = MODEL_DELETION_NONE;
    load->static_row.len = load->ranges.len = load->rows.len = 0;
    load->range_count = load->row_count = 0;
    return add_change(load, base_slice(load->mutation.data, (size_t)(p - load->mutation.data)),
                      err);
}

int lsmi_load_changes_add_partition(struct lsmi_load_changes *load,
                                    const struct model_partition *partition, struct base_err *err)
{
    BASE_TRY(end_mutation(load, err));
    if (load->is_oversized)
        return BASE_OK;
    base_buf_reset(&load->pkey);
    load->deletion = partition->deletion;
    return base_buf_put_slice(&load->pkey, partition->pkey) == BASE_OK &&
                   base_buf_put_slice(&load->static_row, partition->static_row) == BASE_OK
               ? BASE_OK
               : base_err_no_memory(err, "capture changes");
}

/* Appends two byte strings and, unless it is none, a deletion. Returns false if memory runs out. */
static bool put_pair(struct base_buf *out, struct base_slice first, struct base_slice second,
                     struct model_deletion deletion)
{
    if (base_buf_reserve(out, first.len + second.len + 4 * BASE_VARINT_LEN_MAX) != BASE_OK)
        return false;
    uint8_t *p = base_put_bytes(base_put_bytes(out->data + out->len, first), second);
    if (!model_deletion_is_none(deletion))
        p = model_deletion_put(p, deletion);
    out->len = (size_t)(p - out->data);
    return true;
}

/* Adds the open range tombstone, if there is one, up to `bound`, where its next part starts. */
static bool add_range(struct lsmi_load_changes *load, struct base_slice bound)
{
    const struct base_slice start = base_buf_view(&load->range_start);
    if (!model_deletion_is_none(load->open_deletion) && base_slice_compare(start, bound) < 0) {
        if (!put_pair(&load->ranges, start, bound, load->open_deletion))
            return false;
        load->range_count++;
    }
    return base_buf_set(&load->range_start, bound) == BASE_OK;
}

/* Adds the open range tombstone up to and including a row, so that no later change deletes it. */
static bool add_range_through(struct lsmi_load_changes *load, struct base_slice ckey)
{
    struct base_buf *bound = &load->mutation;
    base_buf_reset(bound);
    const bool ok = base_buf_put(bound, ckey.data, ckey.len - 1) == BASE_OK &&
                    base_buf_put_u8(bound, MODEL_KEY_AFTER) == BASE_OK &&
                    add_range(load, base_buf_view(bound));
    base_buf_reset(bound);
    return ok;
}

int lsmi_load_changes_add_item(struct lsmi_load_changes *load, const struct model_item *item,
                               struct base_err *err)
{
    if (load->is_oversized)
        return BASE_OK;
    const bool is_row = item->kind == MODEL_ITEM_ROW;
    if (is_row ? !put_pair(&load->rows, item->ckey, item->row, MODEL_DELETION_NONE)
               : !add_range(load, item->ckey))
        return base_err_no_memory(err, "capture changes");
    load->row_count += is_row;
    if (!is_row)
        load->open_deletion = item->after;
    if (load->ranges.len + load->rows.len < MUTATION_SIZE)
        return BASE_OK;
    return is_row && !add_range_through(load, item->ckey)
               ? base_err_no_memory(err, "capture changes")
               : end_mutation(load, err);
}

int lsmi_load_changes_finish(struct lsmi_load_changes *load, struct base_err *err)
{
    BASE_TRY(end_mutation(load, err));
    return load->is_oversized ? BASE_OK : write_changes(load, err);
}
