/* Sending side of a stream session. It serves whole SSTable blocks to the new replicas of ranges
 * (BLOCKS in docs/formats/messages.md). OPEN creates an export, which retains the files of a
 * table's token ranges, and each READ returns one piece of it.
 *
 * Invariants:
 *  1. An export contains every write accepted before the last ownership change. OPEN waits for
 *     those writes, and fails if ownership changes while the store is opening the export.
 *  2. Only the files are retained for a receiver. Each piece is read on request, and is requested
 *     after the previous one has arrived. An export that is idle for IDLE_NS is closed.
 *  3. Pieces and the pages of row-by-row streaming share the limit `stream_bytes_s`. */
#include "model/row/read.h"
#include "replication/gossip/rollback.h"
#include "replication/read/read.h"
#include "replication/replication.h"
#include "replication/streaming/blocks_format.h"
#include "replication/streaming/streaming_private.h"
#include "ring/members.h"

#define EXPORTS_MAX 128u
#define IDLE_NS UINT64_C(120000000000)
#define POLL_NS UINT64_C(1000000)
#define PIECE_MAX ((size_t)15 << 20) /* only a block with a large row makes a piece longer */
#define PIECE_MIN ((size_t)64 << 10)
#define PIECES_PER_S 256u /* approximate pieces per second at the rate limit */

/* An export that is open in the store for one receiver. */
struct open_export {
    struct open_export *next;
    uint64_t number, used_ns; /* the store's ID for the export; the time of its last use */
    struct repl_stream stream;
};
/* One request and its store operation. */
struct task {
    struct repl_inbound *in; /* NULL if no reply is due */
    struct repl_store_op op;
    struct repl_blocks blocks;
    struct repl_span spans[REPL_BLOCKS_SPANS_MAX];
    uint64_t placement_epoch;   /* the last epoch that changed ownership, when the task began */
    struct base_buf body, next; /* the reply's body; the position of the next piece */
};
struct repli_blocks_out {
    struct open_export *exports;
    /* requests that wait for older writes or for the throttle */
    struct repl_inbound *held, **held_end;
    struct repli_timer poll_timer, idle_timer;
};

/* Sends the reply, if one is due, and frees the task. */
static void finish_task(struct repl_store_op *op);

static struct task *task_new(struct repl_inbound *in)
{
    struct task *task = calloc(1, sizeof *task);
    if (!task)
        return NULL;
    task->in = in;
    base_buf_init(&task->body, REPLI_BODY_SIZE_MAX);
    base_buf_init(&task->next, 1 << 20);
    task->blocks =
        (struct repl_blocks){.spans = task->spans, .piece = &task->body, .next = &task->next};
    task->op = (struct repl_store_op){
        .kind = REPL_STORE_BLOCKS, .done = finish_task, .blocks = &task->blocks, .ctx = task};
    return task;
}

/* Store operations. */

/* Returns the list link that points to the export with this ID, or the final NULL link. */
static struct open_export **find_export(struct repl *repl, uint64_t number)
{
    struct open_export **at = &repl->streaming->out->exports;
    while (*at && (*at)->number != number)
        at = &(*at)->next;
    return at;
}

/* Closes an export. If memory runs out, the store retains the files until it is closed itself. */
static void close_export(struct repl *repl, uint64_t number)
{
    struct open_export **at = find_export(repl, number), *open_export = *at;
    if (open_export)
        *at = open_export->next;
    free(open_export);
    struct task *task = repl->closing ? NULL : task_new(NULL);
    if (!task)
        return;
    task->blocks.step = REPL_BLOCKS_EXPORT_CLOSE;
    task->blocks.number = number;
    repli_store_run(repl, &task->op);
}

static void close_idle_exports(struct repl *repl, struct repli_timer *timer)
{
    uint64_t now = repli_now(repl);
    struct open_export *next;
    for (struct open_export *open_export = repl->streaming->out->exports; open_export;
         open_export = next) {
        next = open_export->next;
        if (now - open_export->used_ns >= IDLE_NS)
            close_export(repl, open_export->number);
    }
    if (repl->streaming->out->exports)
        repli_timer_arm_after(repl, timer, IDLE_NS / 4);
}

/* Registers a newly opened export and encodes the reply to OPEN. */

static int register_export(struct task *task)
{
    struct repl *repl = task->op.repl;
    struct repli_blocks_out *out = repl->streaming->out;
    const struct repl_blocks *blocks = &task->blocks;

    struct open_export *open_export = calloc(1, sizeof *open_export);
    if (!open_export) {
        close_export(repl, blocks->number);
        return base_err_no_memory(&task->op.err, "export SSTable blocks");
    }

    *open_export = (struct open_export){
        .next = out->exports,
        .number = blocks->number,
        .used_ns = repli_now(repl),
        .stream = {.peer = task->in->message.sender,
                   .table_id = blocks->table_id,
                   .sends = true,
                   .files = blocks->files,
                   .bytes = blocks->size_bytes},
    };
    out->exports = open_export;
    if (!repli_timer_is_armed(&out->idle_timer))
        repli_timer_arm_after(repl, &out->idle_timer, IDLE_NS / 4);

    if (task->placement_epoch < repl->ring->placement_epoch) { /* invariant 1 */
        close_export(repl, blocks->number);
        return base_err_set(&task->op.err, BASE_E_STALE,
                            "range ownership changed during the request");
    }

    base_buf_add_varint(&task->body, blocks->number);
    base_buf_add_varint(&task->body, blocks->files);
    base_buf_add_varint(&task->body, blocks->size_bytes);
    return base_buf_end(&task->body);
}

/* Completes the reply to READ. The body already holds the piece, and this appends the next position
 * and that position's length. */
static int finish_read_reply(struct task *task)
{
    struct repl *repl = task->op.repl;
    struct open_export *open_export = *find_export(repl, task->blocks.number);
    size_t len = task->body.len;
    if (open_export) {
        open_export->used_ns = repli_now(repl);
        open_export->stream.bytes_done += len;
        uint64_t file = 0;
        struct base_reader next = base_reader(base_buf_view(&task->next));
        open_export->stream.files_done =
            base_get_varint(&next, &file) ? file : open_export->stream.files;
    }
    repl->streaming->stats.bytes_sent += len;
    repli_stream_throttle_charge(repl, len);
    BASE_TRY(base_buf_put_slice(&task->body, base_buf_view(&task->next)));
    return base_buf_put_le32(&task->body, (uint32_t)task->next.len);
}

static void finish_task(struct repl_store_op *op)
{
    struct task *task = op->ctx;
    struct repl *repl = task->op.repl;
    struct repl_inbound *in = task->in;
    int rc = task->op.rc;
    if (rc == BASE_OK && task->blocks.step == REPL_BLOCKS_EXPORT)
        rc = register_export(task);
    else if (rc == BASE_OK && task->blocks.step == REPL_BLOCKS_READ)
        rc = finish_read_reply(task);
    if (in && repli_is_expired(repl, in))
        repli_drop_expired(repl, in);
    else if (in)
        repli_respond(repl, in, rc, base_buf_view(&task->body), op->err.text);
    base_buf_fini(&task->body);
    base_buf_fini(&task->next);
    free(task);
}

/* Requests. */

/* Returns true if this node must not send the span yet because it has lost Paxos state. It may have
 * accepted a lightweight transaction that was chosen but is not in its rows, and the receiver would
 * then lack that write too. */
static bool has_lost_paxos_state(struct repl *repl, struct base_uuid table_id,
                                 const struct repl_span *span)
{
    const struct model_read cmd = {
        .table_id = table_id, .token_after = span->after, .token_upto = span->upto};
    return repl->is_abstaining && !repl->paxos_hooks->may_read(repl, &cmd);
}

/* Checks that this node can serve an OPEN request. Returns OK, STALE, BUSY, CONDITION, OVERLOADED
 * or NOMEM. */
static int check_open_request(struct repl *repl, struct task *task,
                              const struct repli_blocks_request *request, struct base_err *err)
{
    const struct model_table *table = model_schema_table_by_id(repl->schema, request->table_id);

    if (task->in->message.epoch < repl->ring->placement_epoch)
        return base_err_set(err, BASE_E_STALE,
                            "range ownership changed after the request was planned");
    if (!table || table->truncated_us != request->truncated_us)
        return base_err_set(err, BASE_E_STALE, "the table was dropped or truncated");

    /* Safeguard NO_ROLLBACK_REFUSAL: A node that has detected its rollback exports nothing.
     *
     * Safeguard NO_WAIT_FOR_CHECK: Nor does one that has yet to rule a rollback out. */
    if (repl_is_rolled_back(repl))
        return base_err_set(err, BASE_E_CONDITION,
                            "this node runs on an old copy of its data directory");
    if (repli_rollback_is_checking(repl))
        return base_err_set(err, BASE_E_BUSY, "this node is still checking for a rollback");
    BASE_TRY(repli_rollback_check_source(repl, err));

    const struct ring_placement *placement = repl_placement(repl, table->keyspace);
    if (!placement)
        return base_err_no_memory(err, "placement");
    for (size_t i = 0; i < request->span_count; i++) {
        /* Unless this node is a read replica for the whole span, it may no longer have the rows. */
        const struct repl_span *span = &request->spans[i];
        if (!repli_is_replica_of(placement, repli_self_index(repl), span->after, span->upto, false))
            return base_err_set(err, BASE_E_STALE,
                                "this node is not a read replica for all requested ranges");
        if (has_lost_paxos_state(repl, table->id, span))
            return base_err_set(err, BASE_E_BUSY,
                                "this node has lost Paxos state and hands over the range only when "
                                "its other replicas are up and have completed all earlier rounds");
    }

    size_t open = 0;
    for (const struct open_export *h = repl->streaming->out->exports; h; h = h->next)
        open++;
    return open < EXPORTS_MAX
               ? BASE_OK
               : base_err_set(err, BASE_E_OVERLOADED,
                              "too many outgoing stream sessions (limit %u)", EXPORTS_MAX);
}

/* Returns the size of the next piece. A throttled node is assumed to be serving clients, so it
 * sends smaller pieces, which block the event loops for less time. */
static size_t piece_size(const struct repl *repl, uint64_t wanted)
{
    uint64_t rate = repl->config.stream_bytes_s,
             most = rate ? rate / PIECES_PER_S + PIECE_MIN : PIECE_MAX;
    most = most < PIECE_MAX ? most : PIECE_MAX;
    return wanted < most ? wanted : most;
}

static void execute_request(struct repl *repl, struct repl_inbound *in,
                            const struct repli_blocks_request *request)
{
    struct task *task = task_new(in);
    if (!task) {
        repli_refuse(repl, in, BASE_E_NOMEM, "export SSTable blocks: out of memory");
        return;
    }

    struct repl_blocks *blocks = &task->blocks;
    if (request->kind == REPLI_BLOCKS_OPEN)
        task->op.rc = check_open_request(repl, task, request, &task->op.err);

    task->placement_epoch = repl->ring->placement_epoch;
    blocks->number = request->number;
    blocks->table_id = request->table_id;
    blocks->span_count = request->span_count;
    memcpy(task->spans, request->spans, request->span_count * sizeof *task->spans);
    blocks->place = request->place; /* points into the message, which outlives the task */
    blocks->size_max = piece_size(repl, request->size_max);
    blocks->step = request->kind == REPLI_BLOCKS_OPEN ? REPL_BLOCKS_EXPORT : REPL_BLOCKS_READ;

    repli_store_run(repl, &task->op);
}

/* Returns whether the request must wait: OPEN for the writes and Paxos rounds from before the last
 * ownership change, and READ for the throttle.
 *
 * Safeguard NO_WAIT_FOR_ACCEPTED: An export waits for the values that were accepted before the
 * change, because the new replica has not received them. */
static bool must_wait(struct repl *repl, const struct repli_blocks_request *request)
{
    return request->kind == REPLI_BLOCKS_OPEN
               ? repl->writes_before_move > 0 || repl->paxos_hooks->has_unresolved_before_move(repl)
               : repli_now(repl) < repli_stream_throttle_until_ns(repl);
}

static void retry_held_requests(struct repl *repl, struct repli_timer *timer)
{
    struct repli_blocks_out *out = repl->streaming->out;
    struct repl_inbound *list = out->held;
    (void)timer;
    out->held = NULL;
    out->held_end = &out->held;
    for (struct repl_inbound *next; list; list = next) {
        next = list->next;
        list->next = NULL;
        repli_blocks_handle(repl, list); /* may queue it again */
    }
}

/* Queues a request that must wait, and schedules its retry. */
static void queue_request(struct repl *repl, struct repl_inbound *in)
{
    struct repli_blocks_out *out = repl->streaming->out;
    uint64_t now = repli_now(repl), from = repli_stream_throttle_until_ns(repl);
    in->next = NULL;
    *out->held_end = in;
    out->held_end = &in->next;
    if (!repli_timer_is_armed(&out->poll_timer))
        repli_timer_arm(repl, &out->poll_timer,
                        from > now && repl->writes_before_move == 0 ? from : now + POLL_NS);
}

void repli_blocks_handle(struct repl *repl, struct repl_inbound *in)
{
    struct repli_blocks_request request;
    if (repli_is_expired(repl, in)) {
        repli_drop_expired(repl, in);
    } else if (!repli_blocks_request_get(in->message.body, &request)) {
        repli_refuse(repl, in, BASE_E_CORRUPT, "malformed streaming request");
    } else if (request.kind == REPLI_BLOCKS_CLOSE) {
        repli_drop(repl, in);
        if (*find_export(repl, request.number))
            close_export(repl, request.number);
    } else if (request.kind == REPLI_BLOCKS_READ && !*find_export(repl, request.number)) {
        repli_refuse(repl, in, BASE_E_NOTFOUND, "the stream session no longer exists; restart it");
    } else if (must_wait(repl, &request)) {
        queue_request(repl, in);
    } else {
        execute_request(repl, in, &request);
    }
}

int repli_blocks_open(struct repl *repl, struct base_err *err)
{
    struct repli_blocks_out *out = repl->streaming->out = calloc(1, sizeof *out);
    if (!out)
        return base_err_no_memory(err, "streaming");
    out->held_end = &out->held;
    out->poll_timer.fired = retry_held_requests;
    out->idle_timer.fired = close_idle_exports;
    return BASE_OK;
}

void repli_blocks_close(struct repl *repl)
{
    struct repli_blocks_out *out = repl->streaming->out;
    if (!out)
        return;
    repli_timer_disarm(repl, &out->poll_timer);
    repli_timer_disarm(repl, &out->idle_timer);
    for (struct repl_inbound *in; (in = out->held) != NULL;) {
        out->held = in->next;
        repli_drop(repl, in);
    }
    for (struct open_export *open_export; (open_export = out->exports) != NULL;) {
        out->exports = open_export->next;
        free(open_export); /* the store closes its open exports itself */
    }
    free(out);
    repl->streaming->out = NULL;
}

size_t repli_blocks_list_outgoing(const struct repl *repl, struct repl_stream *out, size_t max)
{
    size_t count = 0;
    for (const struct open_export *h = repl->streaming->out->exports; h && count < max; h = h->next)
        out[count++] = h->stream;
    return count;
}
