/* Receiving side of a stream session. It fetches token ranges from one member, the source, as whole
 * SSTable blocks, table by table, and commits each table atomically (BLOCKS in
 * docs/formats/messages.md; lsm/transfer/import.c). The source reads from an export, this node
 * writes to an import, and a piece is the data of one response.
 *
 * States:
 *  - `OPENING`: the source opens an export of the table. A table without data is skipped.
 *  - `TRANSFERRING`: pieces are transferred, and committed after the last one. An arrived piece
 *    waits until the previous one is written. The next is requested as soon as its own write
 *    starts.
 *  - `CLEANING_UP`: after a failure, the partial import is discarded. The table is then restarted,
 *    or the session ends.
 *
 * Invariants:
 *  1. At most one RPC and one store operation are pending, and two pieces are in memory.
 *  2. A lost message is requested again. Any other failure restarts the table with exponential
 *     backoff. After `TRIES_MAX` attempts the caller must use another method. A full local disk is
 *     retried indefinitely, because no other method would help.
 *  3. A session that is closed during a store operation is freed when the operation completes.
 *  4. A table with materialized views is skipped. Imported blocks produce no view updates, so a
 *     view would keep a row from the source that was superseded by a write that reached only this
 *     node. */
#include "base/log.h"
#include "replication/replication.h"
#include "replication/streaming/blocks_format.h"
#include "replication/streaming/streaming_private.h"
#include "ring/members.h"

#define PIECE_SIZE ((size_t)2 << 20) /* larger pieces would block an event loop for longer */
#define TRIES_MAX 4u
#define RETRY_NS UINT64_C(100000000)
#define BACKOFF_DOUBLINGS_MAX 8u /* maximum doublings of RETRY_NS, giving 26 s */
#define OPEN_TIMEOUT_FACTOR 3    /* timeout multiplier for OPEN, which must flush a memtable */

enum state { OPENING, TRANSFERRING, CLEANING_UP };

struct repli_stream_session {
    LIST_ENTRY(repli_stream_session) link;
    struct repl *repl;
    void (*ended)(struct repl *repl, struct repli_stream_session *session, int rc);
    struct base_uuid source;
    enum state state;
    /* `closed`: the caller has aborted the session. `storing`: a store operation is pending.
     * `is_open`: the source has an open export. */
    bool closed, storing, is_open;
    int rc;                    /* reason for `CLEANING_UP`; OK if the table will be restarted */
    unsigned tries;            /* failures since the last piece was written */
    unsigned restarts;         /* restarts of the current table */
    struct base_uuid table_id; /* current table; those with smaller IDs are done */
    bool in_table;             /* the table `table_id` is not finished yet */
    uint64_t epoch;            /* epoch of the OPEN request */
    struct repl_stream stream; /* progress, for status output */
    struct repli_call call;
    struct repli_timer timer;
    struct repl_store_op op;
    struct repl_blocks blocks;
    uint64_t export, import; /* IDs of the source's export and the local import (0 if none) */
    /* The position of the next piece to request, the piece being written, and the piece that waits
     * to be written. */
    struct base_buf place, piece, arrived;
    /* `has_arrived`: `arrived` holds a piece. `all_arrived`: the table's last piece has been
     * received. */
    bool has_arrived, all_arrived;
    struct base_buf body;    /* the encoded request */
    struct base_buf skipped; /* table IDs */
    size_t span_count;
    struct repl_span spans[REPL_BLOCKS_SPANS_MAX];
    size_t keyspace_len;
    uint8_t keyspace[];
};

static void open_table(struct repli_stream_session *d);
/* Starts writing the piece that has arrived and requests the next one, or commits the table after
 * the last piece. Does nothing while the store is busy. */
static void advance_transfer(struct repli_stream_session *d);

static void session_free(struct repli_stream_session *d)
{
    struct base_buf *bufs[] = {&d->place, &d->piece, &d->arrived, &d->body, &d->skipped};
    for (size_t i = 0; i < BASE_COUNT(bufs); i++)
        base_buf_fini(bufs[i]);
    free(d);
}

/* Closes the export, so that the source can release its files. */
static void close_export(struct repli_stream_session *d)
{
    struct repli_blocks_request request = {.kind = REPLI_BLOCKS_CLOSE, .number = d->export};
    const int source = ring_member_find(d->repl->ring, d->source);
    base_buf_reset(&d->body);
    if (d->is_open && source >= 0 && repli_blocks_request_put(&request, &d->body) == BASE_OK)
        repli_send_one_way(d->repl, repli_member_peer(d->repl, (size_t)source), REPL_LANE_BULK,
                           REPL_VERB_BLOCKS, base_buf_view(&d->body));
    d->is_open = false;
}

/* Store operations. */

/* Continues the session after a store operation: with the cleanup, with the next table after a
 * commit, or with the next piece. */
static void finish_store_op(struct repl_store_op *op);

static void submit_store_op(struct repli_stream_session *d, enum repl_blocks_step step)
{
    BASE_ASSERT(!d->storing);
    d->storing = true;
    d->blocks = (struct repl_blocks){.step = step,
                                     .table_id = d->table_id,
                                     .spans = d->spans,
                                     .span_count = d->span_count,
                                     .number = d->import,
                                     .epoch = d->epoch,
                                     .piece = &d->piece};
    d->op = (struct repl_store_op){
        .kind = REPL_STORE_BLOCKS, .done = finish_store_op, .blocks = &d->blocks, .ctx = d};
    repli_store_run(d->repl, &d->op);
}

/* Reports `rc` to the `ended` callback and frees the session. */
static void end_session(struct repli_stream_session *d, int rc)
{
    LIST_REMOVE(d, link);
    d->ended(d->repl, d, rc);
    session_free(d);
}

/* Ends a failed session from an event of its own, or starts the next attempt. */
static void timer_fired(struct repl *repl, struct repli_timer *timer)
{
    struct repli_stream_session *d = BASE_CONTAINER(timer, struct repli_stream_session, timer);
    (void)repl;
    if (d->state == CLEANING_UP && d->rc != BASE_OK)
        end_session(d, d->rc);
    else
        open_table(d);
}

/* Continues after the partial import has been discarded: frees a closed session, or schedules its
 * retry or its end. */
static void finish_cleanup(struct repli_stream_session *d)
{
    if (d->closed) {
        session_free(d);
        return;
    }
    unsigned doubled = d->restarts < BACKOFF_DOUBLINGS_MAX ? d->restarts : BACKOFF_DOUBLINGS_MAX;
    repli_timer_start(d->repl, &d->timer, timer_fired, d->rc == BASE_OK ? RETRY_NS << doubled : 0);
}

/* Discards the partial import, if there is one, and then calls finish_cleanup(). */
static void start_cleanup(struct repli_stream_session *d)
{
    d->state = CLEANING_UP;
    if (d->storing)
        return; /* finish_store_op() calls this function again */
    if (d->import && !d->repl->closing)
        submit_store_op(d, REPL_BLOCKS_IMPORT_CLOSE);
    else
        finish_cleanup(d);
}

/* Abandons the current attempt at the table. The table is restarted, unless the attempts are used
 * up, the source's version is incompatible (invariant 2), or the source was rolled back. */
static void fail_attempt(struct repli_stream_session *d, int rc, const char *text)
{
    base_trace(d->repl->ports.log, "streaming of keyspace %.*s: %s: %s", (int)d->keyspace_len,
               (const char *)d->keyspace, base_err_describe(rc), text);
    repli_call_cancel(d->repl, &d->call);
    repli_timer_disarm(d->repl, &d->timer);
    close_export(d);
    d->tries++;
    d->restarts++;
    bool is_exhausted = d->tries >= TRIES_MAX || d->restarts >= TRIES_MAX || rc == BASE_E_VERSION ||
                        rc == BASE_E_CONDITION;
    d->rc = is_exhausted && rc != BASE_E_NOSPACE ? rc : BASE_OK;
    start_cleanup(d);
}

static void finish_store_op(struct repl_store_op *op)
{
    struct repli_stream_session *d = op->ctx;
    enum repl_blocks_step step = d->blocks.step;
    int rc = d->op.rc;

    d->storing = false;
    if (step == REPL_BLOCKS_IMPORT && rc == BASE_OK)
        d->import = d->blocks.number;
    if (step == REPL_BLOCKS_IMPORT_CLOSE || (step == REPL_BLOCKS_COMMIT && rc == BASE_OK))
        d->import = 0;

    if (d->closed || d->state == CLEANING_UP) {
        start_cleanup(d);
    } else if (rc != BASE_OK) {
        fail_attempt(d, rc, d->op.err.text);
    } else if (step == REPL_BLOCKS_COMMIT) {
        close_export(d);
        d->in_table = false;
        open_table(d);
    } else {
        if (step == REPL_BLOCKS_APPEND) {
            d->tries = 0;
            d->stream.bytes_done += d->piece.len;
        }
        advance_transfer(d);
    }
}

/* Transferring pieces. */

static void call_done(struct repl *repl, struct repli_call *call, int rc,
                      const struct base_message *reply);

static void send_request(struct repli_stream_session *d, const struct repli_blocks_request *request)
{
    struct repl *repl = d->repl;
    const int source = ring_member_find(d->repl->ring, d->source);
    bool opens = request->kind == REPLI_BLOCKS_OPEN;

    base_buf_reset(&d->body);
    if (source < 0 || !repl_is_alive(repl, d->source)) {
        d->tries = TRIES_MAX; /* do not retry */
        fail_attempt(d, BASE_E_UNAVAILABLE, "the source node is down or no longer a member");
        return;
    }

    if (repli_blocks_request_put(request, &d->body) != BASE_OK) {
        fail_attempt(d, BASE_E_NOMEM, "out of memory");
        return;
    }

    d->call.done = call_done;
    repli_call_start(repl, &d->call, repli_member_peer(d->repl, (size_t)source), REPL_LANE_BULK,
                     REPL_VERB_BLOCKS, base_buf_view(&d->body),
                     repl->config.range_timeout_ns * (opens ? OPEN_TIMEOUT_FACTOR : 1));
}

static void request_piece(struct repli_stream_session *d)
{
    send_request(d, &(struct repli_blocks_request){.kind = REPLI_BLOCKS_READ,
                                                   .number = d->export,
                                                   .size_max = PIECE_SIZE,
                                                   .place = base_buf_view(&d->place)});
}

static void retry_piece(struct repl *repl, struct repli_timer *timer)
{
    (void)repl;
    request_piece(BASE_CONTAINER(timer, struct repli_stream_session, timer));
}

static void advance_transfer(struct repli_stream_session *d)
{
    if (d->storing || !d->import)
        return;
    if (d->has_arrived) {
        struct base_buf swap = d->piece;
        d->piece = d->arrived;
        d->arrived = swap;
        d->has_arrived = false;
        if (!d->all_arrived)
            request_piece(d);
        if (d->state == TRANSFERRING) /* the request did not fail */
            submit_store_op(d, REPL_BLOCKS_APPEND);
    } else if (d->all_arrived) {
        submit_store_op(d, REPL_BLOCKS_COMMIT);
    }
}

/* Decodes a response to OPEN: the export's ID, file count and size. Skips an empty table, and
 * otherwise requests the first piece and opens the local import. */
static void handle_open_reply(struct repli_stream_session *d, struct base_slice body)
{
    struct base_reader in = base_reader(body);
    struct repl_stream *stream = &d->stream;

    *stream = (struct repl_stream){.peer = d->source, .table_id = d->table_id};
    if (!base_get_varint(&in, &d->export) || !base_get_varint(&in, &stream->files) ||
        !base_get_varint(&in, &stream->bytes)) {
        fail_attempt(d, BASE_E_CORRUPT, "malformed response");
        return;
    }

    d->is_open = true;
    if (stream->files == 0) {
        close_export(d);
        d->in_table = false;
        open_table(d);
        return;
    }

    d->state = TRANSFERRING;
    d->has_arrived = d->all_arrived = false;
    base_buf_reset(&d->place);
    request_piece(d);
    if (d->state == TRANSFERRING)
        submit_store_op(d, REPL_BLOCKS_IMPORT);
}

/* Decodes a response to READ: the piece, the next position, and that position's length (le32). An
 * empty position marks the last piece. */
static void handle_read_reply(struct repli_stream_session *d, struct base_slice body)
{
    uint32_t len = body.len >= 4 ? base_get_le32(body.data + body.len - 4) : 0;

    base_buf_reset(&d->place);
    base_buf_reset(&d->arrived);
    if (body.len < 4 || len > body.len - 4) {
        fail_attempt(d, BASE_E_CORRUPT, "malformed response");
        return;
    }

    size_t piece_len = body.len - 4 - len;
    if (base_buf_put(&d->place, body.data + piece_len, len) != BASE_OK ||
        base_buf_put(&d->arrived, body.data, piece_len) != BASE_OK) {
        fail_attempt(d, BASE_E_NOMEM, "out of memory");
        return;
    }

    d->repl->streaming->stats.bytes_received += piece_len;
    uint64_t file;
    struct base_reader place = base_reader(base_buf_view(&d->place));
    d->all_arrived = len == 0;
    d->stream.files_done =
        !d->all_arrived && base_get_varint(&place, &file) ? file : d->stream.files;

    d->has_arrived = true;
    advance_transfer(d);
}

static void call_done(struct repl *repl, struct repli_call *call, int rc,
                      const struct base_message *reply)
{
    struct repli_stream_session *d = BASE_CONTAINER(call, struct repli_stream_session, call);
    bool lost = rc == BASE_E_TIMEOUT || rc == BASE_E_OVERLOADED || rc == BASE_E_UNAVAILABLE;
    if (rc == BASE_OK && d->state == OPENING) {
        handle_open_reply(d, reply->body);
    } else if (rc == BASE_OK) {
        handle_read_reply(d, reply->body);
    } else if (d->state == TRANSFERRING && lost && ++d->tries < TRIES_MAX) {
        repli_timer_start(repl, &d->timer, retry_piece, RETRY_NS);
    } else {
        /* NOSPACE is retried indefinitely, which is meant for the local disk. If the source's disk
         * is full, use another code, so that the session ends and the caller can copy by rows. */
        fail_attempt(d, rc == BASE_E_NOSPACE ? BASE_E_UNAVAILABLE : rc,
                     "the source node did not provide the data");
    }
}

/* Iterating over tables. */

/* Returns the keyspace's next table in ID order, or NULL. */
static const struct model_table *next_table(const struct repli_stream_session *d)
{
    const struct model_schema *schema = d->repl->schema;
    for (size_t i = 0; i < schema->table_count; i++) {
        const struct model_table *table = schema->tables_by_id[i];
        if (base_slice_equal(table->keyspace, base_slice(d->keyspace, d->keyspace_len)) &&
            memcmp(table->id.bytes, d->table_id.bytes, sizeof table->id.bytes) > 0)
            return table;
    }
    return NULL;
}

/* Sends OPEN for the current table, or for the next one if it is finished. Ends the session after
 * the last table. */
static void open_table(struct repli_stream_session *d)
{
    const struct model_table *table =
        d->in_table ? model_schema_table_by_id(d->repl->schema, d->table_id) : NULL;
    if (!table) {
        table = next_table(d);
        d->restarts = 0;
    }

    /* Tables with materialized views are not streamed as blocks, and are recorded as skipped. */
    for (; table && table->view_count; table = next_table(d)) {
        d->table_id = table->id;
        if (base_buf_put(&d->skipped, &table->id, sizeof table->id) != BASE_OK) {
            end_session(d, BASE_E_NOMEM);
            return;
        }
    }

    if (!table) {
        end_session(d, BASE_OK);
        return;
    }

    d->state = OPENING;
    d->in_table = true;
    d->table_id = table->id;
    d->epoch = repl_epoch(d->repl);

    struct repli_blocks_request request = {.kind = REPLI_BLOCKS_OPEN,
                                           .table_id = table->id,
                                           .truncated_us = table->truncated_us,
                                           .span_count = d->span_count};
    memcpy(request.spans, d->spans, d->span_count * sizeof *d->spans);
    send_request(d, &request);
}

struct repli_stream_session *repli_stream_session_start(
    struct repl *repl, struct base_slice keyspace, struct base_uuid source,
    const struct repl_span *spans, size_t count,
    void (*ended)(struct repl *repl, struct repli_stream_session *session, int rc))
{
    BASE_ASSERT(count > 0 && count <= REPL_BLOCKS_SPANS_MAX);
    struct repli_stream_session *d = calloc(1, sizeof *d + keyspace.len);
    if (!d)
        return NULL;

    d->repl = repl;
    d->ended = ended;
    d->source = source;
    d->span_count = count;
    memcpy(d->spans, spans, count * sizeof *spans);
    d->keyspace_len = keyspace.len;
    memcpy(d->keyspace, keyspace.data, keyspace.len);

    struct base_buf *bufs[] = {&d->place, &d->piece, &d->arrived, &d->body, &d->skipped};
    for (size_t i = 0; i < BASE_COUNT(bufs); i++)
        base_buf_init(bufs[i], REPLI_BODY_SIZE_MAX);

    LIST_INSERT_HEAD(&repl->streaming->sessions, d, link);
    repli_timer_start(repl, &d->timer, timer_fired, 0);
    return d;
}

struct base_slice repli_stream_session_get_skipped(const struct repli_stream_session *d)
{
    return base_buf_view(&d->skipped);
}

void repli_stream_session_close(struct repli_stream_session *d)
{
    LIST_REMOVE(d, link);
    repli_call_cancel(d->repl, &d->call);
    repli_timer_disarm(d->repl, &d->timer);
    if (!d->repl->closing)
        close_export(d);
    d->closed = true;
    start_cleanup(d);
}

size_t repli_blocks_list_incoming(const struct repl *repl, struct repl_stream *out, size_t max)
{
    size_t count = 0;
    for (const struct repli_stream_session *d = LIST_FIRST(&repl->streaming->sessions);
         d && count < max; d = LIST_NEXT(d, link))
        if (d->state == TRANSFERRING)
            out[count++] = d->stream;
    return count;
}
