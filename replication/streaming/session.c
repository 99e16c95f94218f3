/* Stream sessions (Cassandra: StreamSession). A session imports the token ranges of some copies
 * into new SSTables (lsm/transfer/import.c), table by table. It divides a table into units, which
 * end at the boundaries of power-of-two token shards, and commits each atomically. An interruption
 * loses only the current unit.
 *
 * A piece is the data of one response. It has either the blocks of an export that one member, the
 * source, has opened for the unit (BLOCKS in docs/formats/messages.md), or a page of a copy's scan.
 *
 * States:
 *  - `OPENING`: the source opens an export. A unit without data is skipped.
 *  - `TRANSFERRING`: blocks are transferred, and committed after the last one. An arrived piece
 *    waits until the previous one is written. The next is requested as soon as its own write
 *    starts.
 *  - `SCANNING`: pages are read and written in turn. The end of the unit is chosen on the way.
 *  - `CLEANING_UP`: after a failure, the partial import is discarded. The unit is then restarted,
 *    or the session ends.
 *
 * Invariants:
 *  1. At most one RPC and one store operation are pending, and two pieces are in memory.
 *  2. A lost message is requested again. Any other failure restarts the unit with exponential
 *     backoff. After `TRIES_MAX` attempts the caller must use another method. A full local disk is
 *     retried indefinitely, because no other method would help.
 *  3. A session that is closed during a store operation is freed when the operation completes.
 *  4. A table with materialized views is skipped. Imported rows produce no view updates, so a
 *     view would keep a row from the source that was superseded by a write that reached only this
 *     node. */
#include "base/log.h"
#include "model/page/page.h"
#include "model/type/key.h"
#include "replication/replication.h"
#include "replication/streaming/blocks_format.h"
#include "replication/streaming/copy.h"
#include "replication/streaming/streaming_private.h"
#include "ring/members.h"

#define PIECE_SIZE ((size_t)2 << 20) /* larger pieces would block an event loop for longer */
#define TRIES_MAX 4u
#define RETRY_NS UINT64_C(100000000)
#define BACKOFF_DOUBLINGS_MAX 8u /* maximum doublings of RETRY_NS, giving 26 s */
#define OPEN_TIMEOUT_FACTOR 3    /* timeout multiplier for OPEN, which must flush a memtable */
#define UNITS_MIN                                                                                  \
    9 /* for each table, unless they would be small; one is thus less than an eighth */
#define UNIT_BYTES_MAX 0x1p30
/* A unit need not be smaller than this share of all that the node has received. */
#define RECEIVED_SHARE (1.0 / 128)

enum state { OPENING, TRANSFERRING, SCANNING, CLEANING_UP };

struct repli_stream_session {
    LIST_ENTRY(repli_stream_session) link;
    struct repl *repl;
    struct repli_copy *copies[REPL_BLOCKS_SPANS_MAX]; /* valid until the session is closed */
    size_t copy_count;
    double token_count; /* of all copies */
    bool by_blocks;
    bool is_last_unit; /* a scan has failed */
    struct base_uuid source;
    enum state state;
    /* `closed`: the caller has aborted the session. `storing`: a store operation is pending.
     * `is_open`: the source has an open export. */
    bool closed, storing, is_open;
    int rc;                    /* reason for `CLEANING_UP`; OK if the unit will be restarted */
    unsigned tries;            /* failures since the last piece was written */
    unsigned restarts;         /* restarts of the current unit */
    struct base_uuid table_id; /* current table; those with smaller IDs are done */
    uint64_t shard_width; /* blocks: the tokens for each unit of the table; 0 until it is chosen */
    int64_t upto;         /* the last token of the unit */
    /* Pages: the index of the copy that is being scanned, the token that its scan has reached, and
     * the tokens and bytes of the unit so far. */
    size_t scanned;
    int64_t reached;
    double unit_tokens, unit_bytes;
    uint64_t epoch;            /* epoch at which the unit began */
    struct repl_stream stream; /* progress, for status output */
    struct repli_call call;
    struct repli_timer timer;
    struct repl_store_op op;
    struct repl_blocks blocks;
    uint64_t export, import; /* IDs of the source's export and the local import (0 if none) */
    /* The position of the next piece to request, the piece being written, and the piece that waits
     * to be written. */
    struct base_buf place, piece, arrived;
    /* `has_arrived`: `arrived` holds a piece. `all_arrived`: the unit's last piece has been
     * received. */
    bool has_arrived, all_arrived;
    struct base_buf body; /* the encoded request */
    size_t span_count;
    struct repl_span spans[REPL_BLOCKS_SPANS_MAX];
};

/* Starts the next unit, which may be in a later table. Ends the session after the last table. */
static void open_unit(struct repli_stream_session *d);
/* Continues the scans after a page has been written. */
static void advance_scan(struct repli_stream_session *d);
static void start_scan(struct repl *repl, struct repli_timer *timer);
/* Starts writing the piece that has arrived and requests the next one, or commits the unit after
 * the last piece. Does nothing while the store is busy. */
static void advance_transfer(struct repli_stream_session *d);

static void session_free(struct repli_stream_session *d)
{
    struct base_buf *bufs[] = {&d->place, &d->piece, &d->arrived, &d->body};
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

/* Units. */

/* Returns the token after which the copy still lacks rows of the current table. */
static int64_t get_stored_token(const struct repli_stream_session *d, const struct repli_copy *copy)
{
    return repli_copy_get_token(copy, copy->stored, d->table_id);
}

/* Returns the size in bytes below which a unit is not worth files of its own. */
static double get_unit_bytes_min(const struct repli_stream_session *d)
{
    return fmax((double)d->repl->config.page_size_bytes * (d->by_blocks ? 0.5 : 1.25),
                (double)d->repl->streaming->stats.bytes_received * RECEIVED_SHARE);
}

/* Returns the number of tokens for a unit, which is a power of two. `density` is in bytes per
 * token, and is positive. */
static uint64_t choose_shard_width(const struct repli_stream_session *d, double density,
                                   double bytes_min)
{
    const double width =
        fmin(fmax(d->token_count / UNITS_MIN, bytes_min / density), UNIT_BYTES_MAX / density);
    return UINT64_C(1) << ilogb(fmin(fmax(width, 1), 0x1p63));
}

/* Returns the last token of the shard that contains `token`. */
static int64_t get_shard_end(int64_t token, uint64_t width)
{
    return (int64_t)((uint64_t)token | (width - 1));
}

/* Sets the spans and the end of the next unit of the current table. It has at most `shard_width`
 * tokens, if that is set, and no spans if the table is complete. */
static void plan_unit(struct repli_stream_session *d)
{
    uint64_t left = d->shard_width ? d->shard_width : UINT64_MAX;
    d->span_count = d->scanned = 0;
    d->unit_tokens = d->unit_bytes = 0;
    d->upto = INT64_MAX;

    /* The unit ends before the shard of the first token that does not fit. */
    for (size_t i = 0; i < d->copy_count && d->upto == INT64_MAX; i++) {
        const int64_t after = get_stored_token(d, d->copies[i]);
        const uint64_t count = model_count_tokens(after, d->copies[i]->scan.upto);
        if (count > left)
            d->upto = (int64_t)((((uint64_t)after + left + 1) & ~(d->shard_width - 1)) - 1);
        else
            left -= count;
    }

    for (size_t i = 0; i < d->copy_count; i++) {
        const int64_t upto = d->copies[i]->scan.upto;
        const struct repl_span span = {get_stored_token(d, d->copies[i]),
                                       upto < d->upto ? upto : d->upto};
        if (span.after < span.upto)
            d->spans[d->span_count++] = span;
    }
}

/* Advances the copies past the unit. */
static void finish_unit(struct repli_stream_session *d)
{
    close_export(d);
    d->restarts = 0;
    for (size_t i = 0; i < d->copy_count; i++) {
        struct repli_copy *copy = d->copies[i];
        const int64_t stored = get_stored_token(d, copy);
        if (stored < copy->scan.upto && stored < d->upto)
            copy->stored = (struct repli_copy_position){d->table_id, d->upto};
    }

    if (d->unit_bytes > 0)
        repli_copy_save_progress(d->repl);
}

/* Store operations. */

/* Continues the session after a store operation: with the cleanup, with the next unit after a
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
                                     .piece = &d->piece,
                                     .is_page = !d->by_blocks,
                                     .upto = d->upto};
    d->op = (struct repl_store_op){
        .kind = REPL_STORE_BLOCKS, .done = finish_store_op, .blocks = &d->blocks, .ctx = d};
    repli_store_run(d->repl, &d->op);
}

static void release_copies(struct repli_stream_session *d, bool is_complete, int rc)
{
    LIST_REMOVE(d, link);
    d->repl->streaming->active--;
    for (size_t i = 0; i < d->copy_count; i++)
        repli_copy_leave_session(d->copies[i], d->by_blocks, is_complete, rc);
}

/* Releases the copies and frees the session. */
static void end_session(struct repli_stream_session *d, bool is_complete, int rc)
{
    release_copies(d, is_complete, rc);
    repli_copy_save_progress(d->repl);
    session_free(d);
}

/* Ends a failed session from an event of its own, or starts the next attempt. */
static void timer_fired(struct repl *repl, struct repli_timer *timer)
{
    struct repli_stream_session *d = BASE_CONTAINER(timer, struct repli_stream_session, timer);
    (void)repl;
    if (d->state == CLEANING_UP && d->rc != BASE_OK)
        end_session(d, false, d->rc);
    else
        open_unit(d);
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

/* Abandons the current attempt at the unit. The unit is restarted, unless the attempts are used
 * up, the source's version is incompatible (invariant 2), or the source was rolled back. */
static void fail_attempt(struct repli_stream_session *d, int rc, const char *text)
{
    base_trace(d->repl->ports.log, "streaming of keyspace %.*s: %s: %s",
               BASE_SLICE_ARG(d->copies[0]->scan.keyspace), base_err_describe(rc), text);
    repli_call_cancel(d->repl, &d->call);
    repli_timer_disarm(d->repl, &d->timer);
    close_export(d);
    if (d->scanned < d->copy_count)
        repli_keyspace_scan_close(&d->copies[d->scanned]->scan);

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
        finish_unit(d);
        open_unit(d);
    } else if (step == REPL_BLOCKS_IMPORT && !d->by_blocks) {
        repli_timer_start(d->repl, &d->timer, start_scan, 0);
    } else {
        if (step == REPL_BLOCKS_APPEND) {
            d->tries = 0;
            d->stream.bytes_done += d->piece.len;
            d->unit_bytes += (double)d->piece.len;
        }
        if (d->by_blocks)
            advance_transfer(d);
        else
            advance_scan(d);
    }
}

/* Transferring pages. */

/* Starts the scan of the next copy that lacks rows of the unit, or else commits the unit. */
static void start_scan(struct repl *repl, struct repli_timer *timer)
{
    struct repli_stream_session *d = BASE_CONTAINER(timer, struct repli_stream_session, timer);
    (void)repl;

    for (; d->scanned < d->copy_count; d->scanned++) {
        struct repli_copy *copy = d->copies[d->scanned];
        d->reached = get_stored_token(d, copy);
        if (d->reached < copy->scan.upto && d->reached < d->upto) {
            repli_keyspace_scan_reset(&copy->scan, &d->table_id, 1, d->reached);
            repli_keyspace_scan_run(&copy->scan);
            return;
        }
    }
    submit_store_op(d, REPL_BLOCKS_COMMIT);
}

void repli_stream_session_add_page(struct repli_stream_session *d)
{
    const struct base_slice page = d->copies[d->scanned]->scan.read.page;
    base_buf_reset(&d->piece);

    if (page.data[0] == MODEL_PAGE_END) { /* an empty table needs no free space */
        advance_scan(d);
    } else if (base_buf_put_slice(&d->piece, page) != BASE_OK) {
        fail_attempt(d, BASE_E_NOMEM, "out of memory");
    } else {
        d->repl->streaming->stats.bytes_received += page.len;
        submit_store_op(d, REPL_BLOCKS_APPEND);
    }
}

static void advance_scan(struct repli_stream_session *d)
{
    struct repli_keyspace_scan *scan = &d->copies[d->scanned]->scan;
    const int64_t token = scan->read.more ? model_token_get(scan->read.end_pkey.data) : scan->upto;
    d->unit_tokens += (double)model_count_tokens(d->reached, token);
    d->reached = token;

    if (token > d->upto) { /* the next unit reads the rest of this page again */
        repli_keyspace_scan_close(scan);
        submit_store_op(d, REPL_BLOCKS_COMMIT);
        return;
    }

    /* A unit that is large enough ends with the current shard. */
    if (d->unit_bytes >= fmin(get_unit_bytes_min(d), UNIT_BYTES_MAX / 4)) {
        const int64_t end =
            get_shard_end(token, choose_shard_width(d, d->unit_bytes / (d->unit_tokens + 1), 0));
        d->upto = end < d->upto ? end : d->upto;
    }
    repli_keyspace_scan_next(scan);
}

void repli_stream_session_end_scan(struct repli_stream_session *d)
{
    d->scanned++;
    repli_timer_start(d->repl, &d->timer, start_scan, 0);
}

void repli_stream_session_fail_scan(struct repli_stream_session *d)
{
    d->upto = d->copies[d->scanned]->scan.table_after;
    d->is_last_unit = true;
    submit_store_op(d, REPL_BLOCKS_COMMIT);
}

/* Transferring blocks. */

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

/* Decodes a response to OPEN: the export's ID, file count and size. The first export of a table
 * covers all of it, and is given up for smaller ones if it is large. Skips an empty unit, and
 * otherwise requests the first piece and opens the local import. */
static void handle_open_reply(struct repli_stream_session *d, struct base_slice body)
{
    struct base_reader in = base_reader(body);
    struct repl_stream *stream = &d->stream;
    uint64_t bytes;

    if (!base_get_varint(&in, &d->export) || !base_get_varint(&in, &stream->files) ||
        !base_get_varint(&in, &bytes)) {
        fail_attempt(d, BASE_E_CORRUPT, "malformed response");
        return;
    }

    d->is_open = true;
    if (stream->files == 0) {
        finish_unit(d);
        open_unit(d);
        return;
    }

    if (!d->shard_width)
        *stream = (struct repl_stream){
            .peer = d->source, .table_id = d->table_id, .files = stream->files, .bytes = bytes};
    if (!d->shard_width && (double)bytes > fmin(get_unit_bytes_min(d), UNIT_BYTES_MAX)) {
        double tokens = 0;
        for (size_t i = 0; i < d->span_count; i++)
            tokens += (double)model_count_tokens(d->spans[i].after, d->spans[i].upto);
        d->shard_width = choose_shard_width(d, (double)bytes / tokens, get_unit_bytes_min(d));
        close_export(d);
        open_unit(d);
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
         * is full, use another code, so that the session ends and the caller can read pages. */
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
        if (base_slice_equal(table->keyspace, d->copies[0]->scan.keyspace) &&
            memcmp(table->id.bytes, d->table_id.bytes, sizeof table->id.bytes) > 0)
            return table;
    }
    return NULL;
}

/* Leaves the current table to the scans that follow the import (invariant 4). */
static int skip_table(struct repli_stream_session *d)
{
    for (size_t i = 0; i < d->copy_count; i++)
        BASE_TRY(base_buf_put(&d->copies[i]->skipped, &d->table_id, sizeof d->table_id));
    d->upto = INT64_MAX;
    finish_unit(d);
    return BASE_OK;
}

static void open_unit(struct repli_stream_session *d)
{
    const struct model_table *table = model_schema_table_by_id(d->repl->schema, d->table_id);

    /* A source that has restarted may send blocks again, in another session. */
    if (d->is_last_unit || (!d->by_blocks && repli_copy_find_block_source(d->copies[0]) >= 0)) {
        end_session(d, false, BASE_OK);
        return;
    }

    for (plan_unit(d); !table || !d->span_count || table->view_count; plan_unit(d)) {
        const int rc = table && d->span_count ? skip_table(d) : BASE_OK;
        if (rc != BASE_OK || !(table = next_table(d))) {
            end_session(d, rc == BASE_OK, rc);
            return;
        }
        d->table_id = table->id;
        d->shard_width = d->restarts = 0;
    }

    d->state = d->by_blocks ? OPENING : SCANNING;
    d->epoch = repl_epoch(d->repl);
    if (!d->by_blocks) {
        submit_store_op(d, REPL_BLOCKS_IMPORT);
        return;
    }

    struct repli_blocks_request request = {.kind = REPLI_BLOCKS_OPEN,
                                           .table_id = table->id,
                                           .truncated_us = table->truncated_us,
                                           .span_count = d->span_count};
    memcpy(request.spans, d->spans, d->span_count * sizeof *d->spans);
    send_request(d, &request);
}

void repli_stream_session_start(struct repli_copy *const *copies, size_t count, bool by_blocks)
{
    BASE_ASSERT(count > 0 && count <= REPL_BLOCKS_SPANS_MAX);
    struct repli_stream_session *d = calloc(1, sizeof *d);
    if (!d)
        return;

    d->repl = copies[0]->scan.repl;
    d->source = copies[0]->source;
    d->by_blocks = by_blocks;
    for (; d->copy_count < count; d->copy_count++) {
        struct repli_copy *copy = d->copies[d->copy_count] = copies[d->copy_count];
        copy->state = REPLI_COPY_IMPORTING;
        copy->session = d;
        d->token_count += (double)model_count_tokens(copy->scan.after, copy->scan.upto);
    }

    struct base_buf *bufs[] = {&d->place, &d->piece, &d->arrived, &d->body};
    for (size_t i = 0; i < BASE_COUNT(bufs); i++)
        base_buf_init(bufs[i], REPLI_BODY_SIZE_MAX);

    d->repl->streaming->active++;
    LIST_INSERT_HEAD(&d->repl->streaming->sessions, d, link);
    repli_timer_start(d->repl, &d->timer, timer_fired, 0);
}

void repli_stream_session_close(struct repli_stream_session *d)
{
    release_copies(d, false, BASE_OK);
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
