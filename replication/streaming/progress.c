/* The progress of the copies, which the catalog keeps across restarts
 * (docs/formats/data_directory.md).
 *
 * A saved position only chooses between importing rows and comparing them. Either method obtains
 * everything that the sources have, so a wrong or lost position costs time but no data. */
#include "replication/streaming/copy.h"
#include "replication/streaming/streaming_private.h"

int64_t repli_copy_get_token(const struct repli_copy *copy, struct repli_copy_position position,
                             struct base_uuid table_id)
{
    const int order = memcmp(table_id.bytes, position.table_id.bytes, sizeof table_id.bytes);
    if (order > 0 || (order == 0 && position.upto < copy->scan.after))
        return copy->scan.after;
    return order < 0 || position.upto > copy->scan.upto ? copy->scan.upto : position.upto;
}

struct repli_copy_position repli_copy_load_progress(const struct repli_copy *copy)
{
    const struct repli_keyspace_scan *scan = &copy->scan;
    struct base_reader in = base_reader(base_buf_view(&scan->repl->streaming->progress));
    struct base_slice keyspace;
    struct base_uuid table_id;
    uint64_t after, upto, token;

    while (base_get_bytes(&in, &keyspace) && base_get_u64le(&in, &after) &&
           base_get_u64le(&in, &upto) && base_get_uuid(&in, &table_id) &&
           base_get_u64le(&in, &token))
        if ((int64_t)after <= scan->after && (int64_t)upto > scan->after &&
            base_slice_equal(keyspace, scan->keyspace))
            return (struct repli_copy_position){table_id, (int64_t)token};
    return (struct repli_copy_position){0};
}

static void write_progress(struct repl *repl);

static void on_written(struct repl_meta_op *op)
{
    struct repl *repl = op->ctx;
    repli_event_begin(repl);
    repl->meta_ops--;
    repl->streaming->is_saving = false;
    if (op->rc == BASE_OK)
        write_progress(repl);
    repli_event_end(repl);
}

/* Starts writing the record to the catalog if it has changed, unless a write is in progress. */
static void write_progress(struct repl *repl)
{
    struct repli_streaming *s = repl->streaming;
    if (s->is_saving || repl->closing ||
        base_slice_equal(base_buf_view(&s->progress), base_buf_view(&s->saved)))
        return;

    if (base_buf_set(&s->saved, base_buf_view(&s->progress)) != BASE_OK)
        return;

    s->put = (struct repl_meta_op){.kind = REPL_META_PUT,
                                   .done = on_written,
                                   .key = REPL_STREAMED_KEY,
                                   .value = base_buf_view(&s->saved),
                                   .ctx = repl};
    s->is_saving = true;
    repl->meta_ops++;
    if (repl->ports.meta->ops->submit(repl->ports.meta, &s->put) == REPL_DONE)
        on_written(&s->put);
}

void repli_copy_save_progress(struct repl *repl)
{
    struct base_buf *out = &repl->streaming->progress;
    base_buf_reset(out);

    for (const struct repli_copy *copy = repl->streaming->copies; copy; copy = copy->next) {
        if (model_uuid_is_zero(copy->stored.table_id))
            continue;
        base_buf_add_varint(out, copy->scan.keyspace.len);
        base_buf_add_slice(out, copy->scan.keyspace);
        base_buf_add_le64(out, (uint64_t)copy->scan.after);
        base_buf_add_le64(out, (uint64_t)copy->scan.upto);
        base_buf_add(out, copy->stored.table_id.bytes, sizeof copy->stored.table_id.bytes);
        base_buf_add_le64(out, (uint64_t)copy->stored.upto);
    }

    if (base_buf_end(out) == BASE_OK)
        write_progress(repl);
}
