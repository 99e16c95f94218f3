/* The commit logs that a follower ships (source_private.h).
 *
 * 1. A stream's pieces hold the node's log, without a gap, from some cursor up to the stream's own.
 *    The cursor advances only once the changes before it are stored.
 * 2. A stream continues a backup only if it began before that backup did. If the node cannot supply
 *    its log, the stream begins again and continues none. */
#include <stdatomic.h>
#include <stdio.h>

#include "backup/source/source_private.h"
#include "base/clock.h"

/* A node that has much to send must not delay a point that the others suffice for. */
#define SHIPPING_NS UINT64_C(4000000000)
enum {
    PIECE_SIZE = 5 << 20, /* with the last frame, a piece usually needs one request to S3 */
    PIECES_MAX = 50000,   /* of a stream; only if no base can be stored for days */
    CURSOR_SIZE = 16,
    TIMEOUT_DOUBLINGS_MAX = 5,
};

static struct backupi_stream *find_stream(const struct backupi_streams *all,
                                          struct base_uuid host_id)
{
    for (size_t i = 0; i < all->count; i++)
        if (base_uuid_equal(all->items[i].host_id, host_id))
            return &all->items[i];
    return NULL;
}

static void restart_stream(struct backupi_stream *stream, const struct backup_node *at)
{
    const struct lsm_log_cursor mark = {at->log_position, at->log_check};
    free(stream->logs);
    *stream = (struct backupi_stream){.host_id = at->host_id, .end = mark, .mark = mark};
}

/* Begins a stream for each of the nodes that has none. */
static int add_streams(struct backupi_streams *all, const struct backup_set *at,
                       struct base_err *err)
{
    if (base_array_reserve((void **)&all->items, &all->capacity, all->count + at->node_count,
                           sizeof *all->items) != BASE_OK)
        return base_err_no_memory(err, "follow the nodes");

    for (size_t i = 0; i < at->node_count; i++) {
        if (find_stream(all, at->nodes[i].host_id))
            continue;
        all->items[all->count].logs = NULL;
        restart_stream(&all->items[all->count++], &at->nodes[i]);
    }
    return BASE_OK;
}

static int add_log(struct backupi_stream *stream, const struct backup_log *log,
                   struct base_err *err)
{
    if (base_array_reserve((void **)&stream->logs, &stream->log_capacity, stream->log_count + 1,
                           sizeof *log) != BASE_OK)
        return base_err_no_memory(err, "follow the nodes");
    stream->logs[stream->log_count++] = *log;
    return BASE_OK;
}

int backupi_streams_resume(struct backupi_streams *all, const struct backup_set *point,
                           struct base_err *err)
{
    BASE_TRY(add_streams(all, point, err));
    for (const struct backup_node *node = point->nodes; node < point->nodes + point->node_count;
         node++) {
        struct backupi_stream *stream = find_stream(all, node->host_id);
        restart_stream(stream, node);

        for (size_t i = node->file_count - node->log_count; i < node->file_count; i++) {
            const struct backup_file *file = &node->files[i];
            struct backup_log log = {backup_get_log_end(file->path), "", file->size_bytes,
                                     file->checksum};
            snprintf(log.path, sizeof log.path, "%s", file->path);
            BASE_TRY(add_log(stream, &log, err));
        }
        stream->continues_base = true;
    }
    return BASE_OK;
}

bool backupi_streams_adopt(struct backupi_streams *all, const struct backup_set *base)
{
    const size_t count = all->count;
    all->count = 0;

    for (size_t i = 0; i < count; i++) {
        struct backupi_stream stream = all->items[i];
        const struct backup_node *node = backup_find_node(base, stream.host_id);
        if (!node) {
            free(stream.logs);
            continue;
        }

        const size_t log_count = stream.log_count;
        stream.log_count = 0;
        for (size_t k = 0; k < log_count; k++)
            if (stream.logs[k].end > node->log_position)
                stream.logs[stream.log_count++] = stream.logs[k];

        /* A stream that has fallen behind skips the log that the base has made unnecessary. */
        if (stream.end.position < stream.before_next.position)
            stream.end = stream.before_next;
        stream.continues_base = stream.before_next.position > 0;
        all->items[all->count++] = stream;
    }
    return all->count == count;
}

void backupi_streams_clear(struct backupi_streams *all)
{
    for (size_t i = 0; i < all->count; i++)
        free(all->items[i].logs);
    free(all->items);
    *all = (struct backupi_streams){0};
}

/* Shipping. */

struct shipper {
    struct backupi_streams *streams;
    struct backup_source *source;
    struct backup_objects *dest;
    atomic_size_t next_worker, next_node;
};

/* Reads frames from the cursor in `next` toward the mark, until a piece is full or the time is up.
 * Returns STALE if the node's log does not continue there. */
static int read_piece(struct shipper *s, size_t worker, const struct backup_node *mark,
                      uint64_t until_ns, struct backupi_stream *next, struct base_buf *frames,
                      struct base_err *err)
{
    const uint64_t stored = next->end.position;
    do {
        const uint64_t args[] = {next->end.position, next->end.check, mark->log_position, stored};
        struct base_slice response;
        BASE_TRY(backupi_source_read_log(s->source, worker, mark, args,
                                         (uint32_t)BACKUPI_MARK_TIMEOUT_MS << next->timeout_count,
                                         &response, err));
        if (response.len < CURSOR_SIZE || next->log_count >= PIECES_MAX)
            return BASE_E_STALE;

        response.len -= CURSOR_SIZE;
        next->end.position = base_get_le64(response.data + response.len);
        next->end.check = base_get_le64(response.data + response.len + 8);
        BASE_TRY(base_err_explain(err, base_buf_put_slice(frames, response), "read the log"));
    } while (next->end.position != mark->log_position && frames->len < PIECE_SIZE &&
             base_clock_mono(node_real_clock()).ns < until_ns);
    return BASE_OK;
}

static int ship_stream(struct shipper *s, size_t worker, const struct backup_node *mark,
                       struct backupi_stream *stream, struct base_buf *frames, struct base_err *err)
{
    const uint64_t until_ns = base_clock_mono(node_real_clock()).ns + SHIPPING_NS;
    stream->mark = (struct lsm_log_cursor){mark->log_position, mark->log_check};
    if (!stream->continues_base && !stream->before_next.position)
        return BASE_E_STALE;

    while (base_clock_mono(node_real_clock()).ns < until_ns) {
        struct backupi_stream next = *stream;
        struct backup_log log;
        base_buf_reset(frames);
        const int rc = read_piece(s, worker, mark, until_ns, &next, frames, err);

        /* One large mutation may need longer on a slow network. */
        stream->timeout_count =
            rc != BASE_E_TIMEOUT
                ? 0
                : stream->timeout_count + (stream->timeout_count < TIMEOUT_DOUBLINGS_MAX);
        BASE_TRY(rc);

        if (frames->len > 0) {
            BASE_TRY(backup_write_log(s->dest, mark->host_id, next.end.position,
                                      base_buf_view(frames), &log, err));
            BASE_TRY(add_log(stream, &log, err));
        }
        stream->end = next.end;
        if (stream->end.position == mark->log_position)
            return stream->end.check == mark->log_check ? BASE_OK : BASE_E_STALE;
    }
    return base_err_set(err, BASE_E_OVERLOADED, "its commit log is still being sent");
}

static void *run_worker(void *shipper)
{
    struct shipper *s = shipper;
    const struct backup_set *marks = s->source->backup;
    const size_t worker = s->next_worker++;
    struct base_buf frames = {.len_max = SIZE_MAX};

    for (size_t i; (i = s->next_node++) < marks->node_count;) {
        const struct backup_node *mark = &marks->nodes[i];
        struct backupi_stream *stream = find_stream(s->streams, mark->host_id);
        struct backup_member *m = backupi_source_find(s->source, mark->name);

        m->rc = ship_stream(s, worker, mark, stream, &frames, &m->err);
        if (m->rc == BASE_E_STALE)
            restart_stream(stream, mark);
        if ((m->rc == BASE_OK || m->rc == BASE_E_STALE) && !stream->continues_base)
            m->rc = base_err_set(&m->err, BASE_E_STALE, "it awaits a new base backup");
        m->is_left_out = m->rc != BASE_OK;
    }

    base_buf_fini(&frames);
    return NULL;
}

/* Removes the nodes that are left out from `point`, and gives the others their logs. */
static int list_logs(const struct shipper *s, struct backup_set *point, struct base_err *err)
{
    const size_t count = point->node_count;
    point->node_count = 0;

    for (size_t i = 0; i < count; i++) {
        struct backup_node node = point->nodes[i];
        const struct backupi_stream *stream = find_stream(s->streams, node.host_id);
        if (backupi_source_find(s->source, node.name)->is_left_out)
            continue;

        node.file_count = stream->log_count;
        if (!(node.files =
                  base_arena_alloc(&point->arena, (node.file_count + 1) * sizeof *node.files)))
            return base_err_no_memory(err, "list the logs");
        for (size_t k = 0; k < node.file_count; k++) {
            const struct backup_log *log = &stream->logs[k];
            node.files[k] = (struct backup_file){log->path, NULL, log->size_bytes, log->checksum};
        }
        point->nodes[point->node_count++] = node;
    }
    return BASE_OK;
}

int backupi_streams_ship(struct backupi_streams *all, struct backup_source *source,
                         struct backup_objects *dest, struct base_err *err)
{
    struct shipper s = {.streams = all, .source = source, .dest = dest};
    BASE_TRY(add_streams(all, source->backup, err));
    backupi_run_workers("ringlet-ship", run_worker, &s);
    return list_logs(&s, source->backup, err);
}
