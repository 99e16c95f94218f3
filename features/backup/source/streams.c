/* The commit logs that a follower ships (source_private.h).
 *
 * 1. A stream's pieces hold the node's log, without a gap, from some cursor up to the stream's own.
 *    The cursor advances only once the changes before it are stored.
 * 2. A stream continues a backup only if it began before that backup did. If the node cannot supply
 *    its log, the stream begins again and continues none. */
#include <stdatomic.h>
#include <stdio.h>
#include <time.h>

#include "features/backup/source/source_private.h"

/* A node that has much to send must not delay a point that the others suffice for. */
#define SHIPPING_NS UINT64_C(3000000000)
enum {
    PIECE_SIZE = 5 << 20, /* with the last frame, a piece usually needs one request to S3 */
    PIECES_MAX = 50000,   /* of a stream; only if no base can be stored for days */
    CURSOR_SIZE = 16,
    PACING_FACTOR_MAX = 25, /* the time that a worker takes, over its CPU time */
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

/* Empties the stream, and moves it to the cursor of `at`. This must not write the host ID, which
 * other workers may be reading. */
static void restart_stream(struct backupi_stream *stream, const struct backup_node *at)
{
    stream->end = stream->mark = (struct lsm_log_cursor){at->log_position, at->log_check};
    stream->before_base = (struct lsm_log_cursor){0};
    stream->continues_base = false;
    stream->log_count = 0;
}

/* Begins a stream for each of the nodes that has none. */
static int add_streams(struct backupi_streams *all, const struct backup_set *at,
                       struct base_err *err)
{
    const size_t count = at->node_count + at->absent_count;
    if (base_array_reserve((void **)&all->items, &all->capacity, all->count + count,
                           sizeof *all->items) != BASE_OK)
        return base_err_no_memory(err, "follow the nodes");

    for (size_t i = 0; i < count; i++) {
        if (find_stream(all, at->nodes[i].host_id))
            continue;
        all->items[all->count] = (struct backupi_stream){.host_id = at->nodes[i].host_id};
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
    for (const struct backup_node *node = point->nodes;
         node < point->nodes + point->node_count + point->absent_count; node++) {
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
        if (stream.end.position < stream.before_base.position)
            stream.end = stream.before_base;
        stream.continues_base = stream.before_base.position > 0;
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

/* One round of shipping. Each worker takes the next node, and then alone uses that node's stream
 * and member. All else that the workers share is atomic or constant until they have ended. */
struct shipper {
    struct backupi_streams *streams;
    struct backup_source *source;
    struct backup_objects *dest;
    uint64_t paced_ns; /* for each node */
    atomic_size_t next_worker, next_node;
    atomic_bool has_timeout;
    atomic_int store_rc; /* the first failure of `dest`, whose thread sets *err */
    struct base_err *err;
};

/* The shipping of one stream up to a mark. */
struct shipment {
    struct shipper *shipper;
    size_t worker;
    const struct backup_node *mark;
    struct backupi_stream *stream;
    struct base_buf *frames;
    struct backup_meter pacer;
    uint64_t began_ns, began_cpu_ns;
    uint64_t paced_ns; /* how long it may be slowed down */
};

static uint64_t read_clock_ns(clockid_t clock)
{
    struct timespec now;
    clock_gettime(clock, &now);
    return (uint64_t)now.tv_sec * 1000000000 + (uint64_t)now.tv_nsec;
}

static uint64_t get_elapsed_ns(const struct shipment *t)
{
    return read_clock_ns(CLOCK_MONOTONIC) - t->began_ns;
}

static uint64_t get_cpu_ns(const struct shipment *t)
{
    return read_clock_ns(CLOCK_THREAD_CPUTIME_ID) - t->began_cpu_ns;
}

/* Sleeps so that as much CPU time as this stream took in the last round would be spread over
 * `paced_ns`, as PostgreSQL spreads a checkpoint. A burst would delay the writes of the nodes that
 * serve it or share this machine, whereas a lower priority could starve the points. */
static int pace(struct backup_meter *pacer, uint64_t bytes, struct base_err *err)
{
    const struct shipment *t = BASE_CONTAINER(pacer, struct shipment, pacer);
    const uint64_t even = t->paced_ns / (t->stream->cpu_ns + 1),
                   due_ns = get_cpu_ns(t) * (even < PACING_FACTOR_MAX ? even : PACING_FACTOR_MAX),
                   elapsed_ns = get_elapsed_ns(t);
    const bool waits = elapsed_ns < due_ns && due_ns < t->paced_ns * 5 / 4;
    (void)bytes;
    return backup_sleep(waits ? due_ns - elapsed_ns : 0, t->shipper->source->check_cancelled, err);
}

static bool has_time(const struct shipment *t)
{
    return get_elapsed_ns(t) < t->paced_ns + SHIPPING_NS;
}

/* Reads frames from *next toward the mark, until a piece is full or the time is up. Returns STALE
 * if the node's log does not continue there. */
static int read_piece(struct shipment *t, struct lsm_log_cursor *next, struct base_err *err)
{
    const uint32_t timeout_ms = (uint32_t)BACKUPI_MARK_TIMEOUT_MS
                                << t->shipper->streams->timeout_count;
    base_buf_reset(t->frames);

    do {
        const uint64_t args[] = {next->position, next->check, t->mark->log_position,
                                 t->stream->end.position};
        struct base_slice response;
        BASE_TRY(pace(&t->pacer, 0, err));
        BASE_TRY(backupi_source_read_log(t->shipper->source, t->worker, t->mark, args, timeout_ms,
                                         &response, err));
        if (response.len < CURSOR_SIZE)
            return BASE_E_STALE;

        response.len -= CURSOR_SIZE;
        next->position = base_get_le64(response.data + response.len);
        next->check = base_get_le64(response.data + response.len + 8);
        BASE_TRY(base_err_explain(err, base_buf_put_slice(t->frames, response), "read the log"));
    } while (next->position != t->mark->log_position && t->frames->len < PIECE_SIZE && has_time(t));
    return BASE_OK;
}

static int store_piece(struct shipment *t, uint64_t end, struct base_err *err)
{
    struct shipper *s = t->shipper;
    struct backup_log log;
    const int rc = backup_write_log(s->dest, t->stream->host_id, end, base_buf_view(t->frames),
                                    &t->pacer, &log, err);
    if (rc != BASE_OK && atomic_compare_exchange_strong(&s->store_rc, &(int){BASE_OK}, rc))
        base_err_copy(s->err, err);
    return rc == BASE_OK ? add_log(t->stream, &log, err) : rc;
}

/* Stores the node's log up to its mark. Returns STALE if the stream must begin again, and
 * OVERLOADED if the time is up, in which case the next round continues without pacing. */
static int ship_stream(struct shipment *t, struct base_err *err)
{
    struct backupi_stream *stream = t->stream;
    const bool is_behind = stream->end.position != stream->mark.position;
    t->began_ns = read_clock_ns(CLOCK_MONOTONIC);
    t->began_cpu_ns = read_clock_ns(CLOCK_THREAD_CPUTIME_ID);
    t->paced_ns = is_behind ? 0 : t->shipper->paced_ns;

    stream->mark = (struct lsm_log_cursor){t->mark->log_position, t->mark->log_check};

    /* A log that continues neither the current base nor the next one is of no use. */
    if ((!stream->continues_base && !stream->before_base.position) ||
        stream->log_count >= PIECES_MAX)
        return BASE_E_STALE;

    while (has_time(t)) {
        struct lsm_log_cursor next = stream->end;
        BASE_TRY(read_piece(t, &next, err));
        if (t->frames->len > 0)
            BASE_TRY(store_piece(t, next.position, err));

        stream->end = next;
        if (next.position == stream->mark.position) {
            stream->cpu_ns = get_cpu_ns(t);
            return next.check == stream->mark.check ? BASE_OK : BASE_E_STALE;
        }
    }
    return base_err_set(err, BASE_E_OVERLOADED, "its commit log is still being sent");
}

static void *run_worker(void *shipper)
{
    struct shipper *s = shipper;
    const struct backup_set *marks = s->source->backup;
    const size_t worker = s->next_worker++;
    BASE_AUTO_BUF(frames, SIZE_MAX);
    BASE_ASSERT(worker < BACKUP_WORKERS);

    for (size_t i; (i = s->next_node++) < marks->node_count;) {
        const struct backup_node *mark = &marks->nodes[i];
        struct backupi_stream *stream = find_stream(s->streams, mark->host_id);
        struct backup_member *m = backupi_source_find(s->source, mark->name);

        m->rc = ship_stream(
            &(struct shipment){s, worker, mark, stream, &frames, .pacer = {.advance = pace}},
            &m->err);
        if (m->rc == BASE_E_STALE)
            restart_stream(stream, mark);

        /* A failure of the destination fails the round, and is not attributed to the node. */
        if ((m->rc == BASE_OK || m->rc == BASE_E_STALE) && !stream->continues_base)
            m->rc = base_err_set(&m->err, BASE_E_STALE, "it awaits a new base backup");
        m->is_left_out = m->rc != BASE_OK && s->store_rc == BASE_OK;
        if (m->rc == BASE_E_TIMEOUT)
            s->has_timeout = true;
    }

    return NULL;
}

static int describe_stream(const struct backupi_stream *stream, const struct backup_node *mark,
                           struct base_arena *arena, struct backup_node *out, struct base_err *err)
{
    *out = (struct backup_node){
        .host_id = stream->host_id,
        .name = mark->name,
        .gains = mark->gains,
        .files = base_arena_alloc(arena, (stream->log_count + 1) * sizeof *out->files),
        .file_count = stream->log_count,
        .log_position = stream->end.position,
        .log_check = stream->end.check};
    if (!out->files)
        return base_err_no_memory(err, "list the logs");

    for (size_t i = 0; i < stream->log_count; i++) {
        const struct backup_log *log = &stream->logs[i];
        out->files[i] =
            (struct backup_file){log->path, NULL, log->size_bytes, .checksum = log->checksum};
    }
    return BASE_OK;
}

/* Replaces the marks in `point` by the streams that have reached them. The other streams that
 * continue the base follow as absent nodes, so that a restarted follower can resume them too. */
static int list_nodes(const struct shipper *s, struct backup_set *point, struct base_err *err)
{
    const struct backupi_streams *all = s->streams;
    const struct backup_node *mark = point->nodes, *end = mark + point->node_count;
    point->node_count = 0;
    if (!(point->nodes = base_arena_alloc(&point->arena, all->count * sizeof *point->nodes)))
        return base_err_no_memory(err, "list the logs");

    for (; mark < end; mark++)
        if (!backupi_source_find(s->source, mark->name)->is_left_out)
            BASE_TRY(describe_stream(find_stream(all, mark->host_id), mark, &point->arena,
                                     &point->nodes[point->node_count++], err));

    for (const struct backupi_stream *stream = all->items; stream < all->items + all->count;
         stream++)
        if (stream->continues_base && !backup_find_node(point, stream->host_id))
            BASE_TRY(describe_stream(stream, &(struct backup_node){.name = ""}, &point->arena,
                                     &point->nodes[point->node_count + point->absent_count++],
                                     err));
    return BASE_OK;
}

int backupi_streams_ship(struct backupi_streams *all, struct backup_source *source,
                         struct backup_objects *dest, uint64_t paced_ns, struct base_err *err)
{
    BASE_ASSERT(source->takes_marks && source->backup->node_count > 0);
    const size_t nodes_per_worker = (source->backup->node_count - 1) / BACKUP_WORKERS + 1;
    struct shipper s = {.paced_ns = paced_ns / nodes_per_worker,
                        .streams = all,
                        .source = source,
                        .dest = dest,
                        .err = err};

    BASE_TRY(add_streams(all, source->backup, err));
    backupi_run_workers("ringlet-ship", run_worker, &s);
    BASE_TRY(s.store_rc);
    BASE_TRY(list_nodes(&s, source->backup, err));

    /* A slow node is given more time only while the others do not suffice. */
    if (!s.has_timeout || backup_covers_any_keyspace(source->backup))
        all->timeout_count = 0;
    else if (all->timeout_count < TIMEOUT_DOUBLINGS_MAX)
        all->timeout_count++;
    return BASE_OK;
}
