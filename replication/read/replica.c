/* The replica side of a read, like Cassandra's ReadCommandVerbHandler. Executes a command from a
 * peer or from the local coordinator, and produces a page or its digest.
 *
 * The store port may run `consume` on another thread, so that callback touches only the state of
 * its own read.
 *
 * Invariants:
 *  1. A command is executed only if the local snapshot has its table, with the same truncation time
 *     as the coordinator's, and lists this node as a replica for all of its tokens (except in a
 *     survey). A page never shows a TRUNCATE or a dropped column that the coordinator does not know
 *     of.
 *  2. A resumed read puts the rest of the position's partition and then the following range into
 *     one page.
 *  3. The page of an index read has exactly the live rows that match the filters locally. It thus
 *     depends on the data, and not on the contents or the existence of a local index.
 *  4. A struct repli_replica_read is held by the store, waiting to be released, or in the free
 *     list. A cancelled one goes to the free list when the store returns it.
 *  5. A read waits for writes that Paxos may have chosen but that are not applied here yet.
 *  6. A read that fails only because this replica is healing fails with BUSY. The coordinator then
 *     tries another replica, or waits if it needs this one.
 *  7. After a detected rollback, a READ or COPY fails with CONDITION. The coordinator thus learns
 *     that this replica may have lost writes, and repeats the request as READ_OUTDATED. */
#include "model/page/gaps.h"
#include "model/schema/schema.h"
#include "model/type/key.h"
#include "replication/core/fences.h"
#include "replication/gossip/rollback.h"
#include "replication/read/read.h"
#include "replication/read/read_private.h"
#include "replication/replication.h"
#include "ring/members.h"

#define KEEP_BYTES_MAX ((size_t)64 << 10) /* largest buffer kept in the free list */
#define COPY_PAGES_PER_S 4u    /* minimum number of streamed pages per second at the rate limit */
#define COPY_DIGEST_DIVISOR 8u /* rows are compared this many times as fast as they may be sent */
#define ADMIT_BYTES ((size_t)16 << 10)
/* An index read ends its page after examining this many rows without a match, because other reads
 * are queued behind it. */
#define UNMATCHED_ROWS_MAX 10000
/* A slice of at most so many rows is first tried as a brief read, which needs no thread. */
#define BRIEF_ROWS_MAX 32
#define BRIEF_STEPS_MAX 128

static struct repli_replica_read *read_new(struct repl *repl)
{
    struct repli_replica_read *r = repl->reads->replica_reads;
    if (r) {
        repl->reads->replica_reads = r->next;
        r->next = NULL;
        return r;
    }
    r = calloc(1, sizeof *r);
    if (!r)
        return NULL;
    r->repl = repl;
    base_arena_init(&r->arena);
    base_buf_init(&r->page, REPLI_BODY_SIZE_MAX);
    base_buf_init(&r->omissions, REPLI_FRAME_SIZE_MAX);
    return r;
}

void repli_replica_read_release(struct repl *repl, struct repli_replica_read *r)
{
    if (r->writing)
        model_page_abandon(&r->writer);
    r->writing = false;
    r->in = NULL;
    r->done = NULL;
    model_schema_release(r->schema);
    r->schema = NULL;
    base_arena_reset(&r->arena);
    base_buf_reset(&r->omissions);
    base_buf_reset(&r->page);
    base_buf_free_if_large(&r->page, KEEP_BYTES_MAX);
    r->next = repl->reads->replica_reads;
    repl->reads->replica_reads = r;
    repli_read_pools_free_later(repl);
}

void repli_replica_read_cancel(struct repli_replica_read *r)
{
    BASE_ASSERT(!r->in && r->done);
    r->done = NULL;
    atomic_store_explicit(&r->op.unwanted, true, memory_order_relaxed);
}

void repli_replica_reads_close(struct repl *repl)
{
    repli_timer_disarm(repl, &repl->reads->copies_timer);
    for (struct repl_inbound *in; (in = repl->reads->deferred_copies) != NULL;) {
        repl->reads->deferred_copies = in->next;
        repli_drop(repl, in);
    }
}

/* Admission. */

bool repli_is_replica_of(const struct ring_placement *placement, int member, int64_t after,
                         int64_t upto, bool for_writes)
{
    for (const struct ring_range *range = ring_placement_find(placement, after + 1);
         ring_set_has(for_writes ? &range->write : &range->read, member); range++)
        if (range->upto >= upto)
            return true;
    return false;
}

/* Returns whether this node receives the writes for everything that the command covers. A pending
 * replica is read when it heals, and by a coordinator that knows it to be one (moving_range.c). */
static bool is_replica_for(const struct repl *repl, const struct ring_placement *placement,
                           const struct model_read *cmd)
{
    int self = repli_self_index(repl);
    if (cmd->pkey.len)
        return ring_set_has(&ring_placement_find(placement, model_token_get(cmd->pkey.data))->write,
                            self);
    return repli_is_replica_of(placement, self, cmd->token_after, cmd->token_upto, true);
}

/* Validates the filters of an index read, and retains the schema because they are evaluated on the
 * thread pool. Returns STALE for an unknown column, which means that one of the two nodes has an
 * outdated schema. */
static int admit_index(struct repl *repl, struct repli_replica_read *r,
                       const struct model_table *table)
{
    for (size_t i = 0; i < r->request.index_count; i++) {
        int rc = model_filter_check(&r->request.index[i], table, &r->err);
        if (rc != BASE_OK)
            return rc == BASE_E_NOTFOUND ? base_err_wrap(&r->err, BASE_E_STALE, "index read") : rc;
    }
    r->request.cmd.filters = r->request.index;
    r->request.cmd.filter_count = r->request.index_count;
    r->request.cmd.row_limit = r->request.limits.rows_max; /* for the store's choice of an index */
    model_command_bind_rank(&r->request, table);
    r->schema = model_schema_acquire(repl->schema);
    return BASE_OK;
}

/* Checks invariants 1 and 7, and prepares the filters of an index read. */
static int admit_command(struct repl *repl, struct repli_replica_read *r)
{
    const struct model_read *cmd = &r->request.cmd;
    const struct model_table *table = model_schema_table_by_id(repl->schema, cmd->table_id);

    if (r->in && r->in->message.epoch < repl->ring->placement_epoch)
        return base_err_set(&r->err, BASE_E_STALE,
                            "range ownership changed after the request was planned");
    if (r->in && repli_check_purge_horizon(repl, r->in->message.epoch, &r->err) != BASE_OK)
        return BASE_E_STALE;

    if (!table)
        return base_err_set(&r->err, BASE_E_STALE, "the table no longer exists");
    const struct ring_placement *placement = repl_placement(repl, table->keyspace);
    if (!placement)
        return base_err_set(&r->err, BASE_E_NOMEM,
                            "compute the placement of keyspace %.*s: out of memory",
                            BASE_SLICE_ARG(table->keyspace));

    if (r->request.truncated_us != table->truncated_us)
        return base_err_set(&r->err, BASE_E_STALE, "table %.*s.%.*s was truncated",
                            BASE_SLICE_ARG(table->keyspace), BASE_SLICE_ARG(table->name));
    if (!r->request.is_survey && !is_replica_for(repl, placement, cmd))
        return base_err_set(&r->err, BASE_E_STALE,
                            "this node is not a replica for that range of table %.*s.%.*s",
                            BASE_SLICE_ARG(table->keyspace), BASE_SLICE_ARG(table->name));

    /* Safeguard NO_ROLLBACK_REFUSAL: A rolled-back replica refuses reads and copies, so that their
     * coordinators count it only beside other replicas (invariant 7). */
    if (BASE_UNLIKELY(repl_is_rolled_back(repl)) &&
        (r->verb == REPL_VERB_READ ||
         (r->verb == REPL_VERB_COPY && !model_keyspace_is_diagnostic(table->keyspace))))
        return base_err_set(&r->err, BASE_E_CONDITION,
                            "this replica runs on an old copy of its data directory, so all "
                            "replicas must respond; see `ringlet status`");

    /* Until its peers have replied, a node cannot tell whether invariant 7 applies to it. */
    if (BASE_UNLIKELY(repli_rollback_is_checking(repl)) && r->verb == REPL_VERB_READ)
        return base_err_set(&r->err, BASE_E_BUSY, "this replica is still starting");

    /* Safeguard NO_WAIT_FOR_CHECK: A source serves no copy before it has asked the members that
     * could prove its rollback. A later detection would not make the new replica copy again. */
    if (r->verb == REPL_VERB_COPY && !model_keyspace_is_diagnostic(table->keyspace))
        BASE_TRY(repli_rollback_check_source(repl, &r->err));

    r->placement_epoch = repl->ring->placement_epoch;
    r->epoch = r->in ? r->in->message.epoch : repl_epoch(repl);
    return r->request.by_index || r->request.rank.count ? admit_index(repl, r, table) : BASE_OK;
}

/* Reading. */

/* Replaces the page with its subrange digests. */
static int write_subrange_digests(struct repli_replica_read *r, struct base_err *err)
{
    const struct model_read *cmd = &r->request.cmd;
    uint64_t digests[MODEL_PAGE_SUBRANGES];

    model_page_subrange_digests(base_buf_view(&r->page), cmd->token_after, cmd->token_upto,
                                digests);
    base_buf_reset(&r->page);
    for (size_t i = 0; i < MODEL_PAGE_SUBRANGES; i++)
        base_buf_add_le64(&r->page, digests[i]);
    return base_buf_end(&r->page) == BASE_OK ? BASE_OK : base_err_no_memory(err, "read");
}

/* Finishes the page and computes the requested digests. `stopped` is not NULL if the read
 * passed too many unmatched or dead rows, and then gives the end position. */
static int end_page(struct repli_replica_read *r, const struct model_filtered *stopped,
                    struct base_err *err)
{
    struct model_page_end end = {.more = true};
    if (stopped) {
        end.pkey = base_buf_view(&stopped->pkey);
        end.ckey = base_buf_view(&stopped->ckey);
    }
    if (r->omissions.len) {
        const struct model_page_end reached = {.ckey = model_page_get_limited_end(&r->writer)};
        r->omissions.len =
            model_omissions_take(base_buf_view(&r->omissions), &reached, r->request.cmd.reversed)
                .len;
    }

    r->writing = false;
    BASE_TRY(model_page_finish(&r->writer, stopped ? &end : NULL, err));
    if (r->request.agreement.gap_hash)
        repli_agreement_check_gap(r);

    if (r->writer.hashing == MODEL_PAGE_HASHING_ONLY)
        memcpy(r->digest, r->page.data, sizeof r->digest);
    else if (r->request.digest)
        model_page_digest(base_buf_view(&r->page), r->digest);
    else if (r->request.signature.len && !r->request.subrange_digests)
        model_page_encode_delta(&r->page, r->request.signature);

    if (r->request.agreement.scope)
        return base_err_explain(err, repli_agreement_put_omissions(r), "read");
    return r->request.subrange_digests ? write_subrange_digests(r, err) : BASE_OK;
}

/* Returns whether the read is cheap, because it selects rows by key or only a few rows of one
 * partition. */
static bool is_short(const struct repli_replica_read *r)
{
    enum { ROWS = 100 };
    const struct model_read *cmd = &r->request.cmd;
    const struct model_slices *slices = &cmd->slices;
    if (cmd->pkey.len == 0 || r->request.by_index || slices->count > ROWS)
        return false;
    size_t i = 0;
    while (i < slices->count && base_slice_equal(slices->ranges[i].lo, slices->ranges[i].hi) &&
           slices->ranges[i].lo.len)
        i++;
    return r->request.limits.rows_max <= ROWS || (i > 0 && i == slices->count);
}

/* Returns whether the read is for the first few rows of a slice. The store knows by itself whether
 * named rows are in memory. */
static bool may_be_brief(const struct repli_replica_read *r)
{
    const struct model_command *request = &r->request;
    return r->verb == REPL_VERB_READ && request->cmd.pkey.len && request->cmd.slices.count == 1 &&
           request->limits.rows_max <= BRIEF_ROWS_MAX && !request->after_pkey.len &&
           !request->cmd.filter_count && !request->cmd.rank && !request->cmd.row_keys.len &&
           !request->agreement.gap_hash && !model_command_names_rows(&request->cmd);
}

/* Returns whether `op` read the rest of a partition and the page continues with the following
 * range. */
static bool has_range_left(const struct repli_replica_read *r, const struct repl_store_op *op)
{
    return op->cmd == &r->partition && r->has_range && !r->writer.ended;
}

/* Consumes a source without tombstones, which may end the page early. For an index read, the store
 * has skipped the rows that it could, and the remaining ones are filtered here. */
static int consume_live_rows(struct repl_store_op *op, struct model_source *source,
                             struct base_err *err)
{
    struct repli_replica_read *r = op->ctx;
    struct model_filtered filtered;
    const struct model_table *table =
        r->request.by_index ? model_schema_table_by_id(r->schema, op->cmd->table_id) : NULL;
    int rc = model_filtered_init(&filtered, op->cmd, table, source, UNMATCHED_ROWS_MAX, err);
    if (rc == BASE_OK)
        rc = model_page_add(&r->writer, &filtered.source, r->request.after_pkey,
                            r->request.rows_before, err);
    bool stopped = filtered.stopped && !r->writer.ended;
    if (rc == BASE_OK && (stopped || !has_range_left(r, op)))
        rc = end_page(r, stopped ? &filtered : NULL, err);
    model_filtered_fini(&filtered);
    return rc;
}

/* Writes the store's source into the page. Runs on a thread that may block. */
static int consume(struct repl_store_op *op, struct model_source *source, struct base_err *err)
{
    struct repli_replica_read *r = op->ctx;
    if (r->request.by_index || op->cmd->live_only)
        return consume_live_rows(op, source, err);
    BASE_TRY(
        model_page_add(&r->writer, source, r->request.after_pkey, r->request.rows_before, err));
    return has_range_left(r, op) ? BASE_OK : end_page(r, NULL, err);
}

static void on_store_done(struct repl_store_op *op);
static void begin_page(struct repl *repl, struct repli_replica_read *r);

/* Copies the store's result, reporting CORRUPT as BUSY while the table is healing (invariant 6). */
static void take_store_result(struct repli_replica_read *r)
{
    r->rc = r->op.rc;
    if (BASE_LIKELY(r->rc == BASE_OK))
        return;

    /* A read that is not brief begins again. */
    if (r->rc == BASE_E_BUSY && r->range.steps_max && r->writing) {
        model_page_abandon(&r->writer);
        begin_page(r->repl, r);
        base_buf_reset(&r->omissions);
        r->request.agreement.dropped = (struct model_dropped){0};
        r->range.steps_max = 0;
        r->op.cmd = NULL;
        r->rc = BASE_OK;
        return;
    }

    r->err = r->op.err;
    if (r->rc == BASE_E_CORRUPT && repli_fences_are_healing(r->repl, r->request.cmd.table_id))
        r->rc = r->err.code = BASE_E_BUSY;
}

/* Counts index matches instead of reading a page. Returns the same as continue_read(). */
static bool continue_counting(struct repli_replica_read *r)
{
    size_t count = r->request.index_count;

    if (r->rc != BASE_OK)
        return true;

    if (!r->op.cmd) {
        r->op = (struct repl_store_op){
            .kind = REPL_STORE_COUNT,
            .done = on_store_done,
            .cmd = &r->request.cmd,
            .counts = r->counts,
            .ctx = r,
        };
        if (repli_store_submit(r->repl, &r->op) == REPL_PENDING)
            return false;
        if ((r->rc = r->op.rc) != BASE_OK) {
            r->err = r->op.err;
            return true;
        }
    }

    for (size_t i = 0; i < count && r->rc == BASE_OK; i++)
        r->rc = base_buf_put_varint(&r->page, r->counts[i]);
    if (r->rc != BASE_OK)
        base_err_set(&r->err, r->rc, "read: %s", base_err_describe(r->rc));
    return true;
}

/* Submits the remaining store operations. Returns false if one is pending, and true if the read has
 * finished with its result in `rc`. */
static bool continue_read(struct repli_replica_read *r)
{
    if (r->counts)
        return continue_counting(r);
    for (;;) {
        const struct model_read *last = r->op.cmd;
        if (r->rc != BASE_OK || !r->writing || (last == &r->range) || (last && !r->has_range))
            return true;

        r->op = (struct repl_store_op){
            .kind = REPL_STORE_READ,
            .done = on_store_done,
            .cmd = !last && r->has_partition ? &r->partition : &r->range,
            .consume = consume,
            .reader_epoch = r->epoch,
            .deadline_ns = r->in ? r->in->deadline_ns : 0,
            .is_short = is_short(r),
            .salvage = r->verb == REPL_VERB_SALVAGE,
            .ctx = r,
        };
        if (repli_store_submit(r->repl, &r->op) == REPL_PENDING)
            return false;
        take_store_result(r);
    }
}

uint64_t repli_stream_throttle_until_ns(const struct repl *repl)
{
    return repl->reads->throttle_until_ns;
}

void repli_stream_throttle_charge(struct repl *repl, uint64_t bytes)
{
    uint64_t *from = &repl->reads->throttle_until_ns, now = repli_now(repl),
             rate = repl->config.stream_bytes_s;
    *from = (*from > now ? *from : now) + (rate ? bytes * UINT64_C(1000000000) / rate : 0);
}

uint64_t repli_limit_copy_page(const struct repl *repl, uint64_t bytes)
{
    const uint64_t most = repl->config.stream_bytes_s / COPY_PAGES_PER_S + 1;
    return repl->config.stream_bytes_s && bytes > most ? most : bytes;
}

static void reply_to_peer(struct repl *repl, struct repli_replica_read *r)
{
    struct repl_inbound *in = r->in;
    /* Range ownership changed while the read was running, so cleanup may have removed rows that
     * this node no longer owns. */
    if (r->rc == BASE_OK && r->placement_epoch < repl->ring->placement_epoch)
        r->rc = base_err_set(&r->err, BASE_E_STALE, "range ownership changed during the request");

    if (repli_is_expired(repl, in)) {
        repli_drop_expired(repl, in);
    } else if (r->rc != BASE_OK) {
        repli_refuse(repl, in, r->rc, r->err.text);
    } else {
        if (in->message.verb == REPL_VERB_COPY)
            repli_stream_throttle_charge(repl, r->page.len /
                                                   (r->request.digest ? COPY_DIGEST_DIVISOR : 1));
        in->skipped_tombstones = (uint32_t)r->op.skipped_tombstones;

        /* Safeguard NO_REPAIR_OVERLAP: The response is marked if a repair may have copied a part of
         * an undecided value during the read. */
        in->overlaps_repair = r->undecided_repairs != repl->undecided_repairs;
        repli_reply(repl, in,
                    r->request.digest ? base_slice(r->digest, sizeof r->digest)
                                      : base_buf_view(&r->page));
    }

    repli_release_admission(repl, ADMIT_BYTES);
    repli_replica_read_release(repl, r);
}

static void deliver_result(struct repl *repl, struct repli_replica_read *r)
{
    if (r->in)
        reply_to_peer(repl, r);
    else
        r->done(repl, r);
}

static void on_store_done(struct repl_store_op *op)
{
    struct repli_replica_read *r = op->ctx;
    struct repl *repl = r->repl;
    take_store_result(r);
    bool wanted = r->in || r->done;
    if (!wanted)
        repli_replica_read_release(repl, r);
    else if (continue_read(r))
        deliver_result(repl, r);
}

static void on_paxos_wait_done(struct repl *repl, struct repli_paxos_waiter *wait);

/* Starts the read unless it has to wait for Paxos (invariant 5). `since_ns` is 0 unless it has
 * waited before. Returns the same as continue_read(). */
static bool begin_or_wait(struct repl *repl, struct repli_replica_read *r, uint64_t since_ns)
{
    r->wait = (struct repli_paxos_waiter){.resume = on_paxos_wait_done, .since_ns = since_ns};
    /* During shutdown, fail the read at once. A local coordinator that retries after CLOSED would
     * otherwise queue it on the Paxos subsystem, which may be closed already and would never resume
     * it. */
    if (repl->closing && r->rc == BASE_OK)
        r->rc = base_err_set(&r->err, BASE_E_CLOSED, "this node is shutting down");
    if (BASE_UNLIKELY(repl->is_abstaining) && r->rc == BASE_OK && !r->request.skip_paxos_wait &&
        !repl->paxos_hooks->may_read(repl, &r->request.cmd))
        r->rc = base_err_set(&r->err, BASE_E_BUSY,
                             "this replica has lost Paxos state and serves only reads at ONE until "
                             "the range's other replicas have completed all earlier rounds");

    /* Safeguard NO_READ_WAIT: The read waits for the undecided values that it covers
     * (invariant 5). */
    if (BASE_UNLIKELY(repl->undecided) && r->rc == BASE_OK && !r->request.skip_paxos_wait &&
        repl->paxos_hooks->defer_read(repl, &r->request.cmd, &r->wait))
        return false;

    r->undecided_repairs = repl->undecided_repairs;
    return continue_read(r);
}

static void on_paxos_wait_done(struct repl *repl, struct repli_paxos_waiter *wait)
{
    struct repli_replica_read *r = BASE_CONTAINER(wait, struct repli_replica_read, wait);
    if (!r->in && !r->done)
        repli_replica_read_release(repl, r);
    else if (begin_or_wait(repl, r, wait->since_ns))
        deliver_result(repl, r);
}

/* Starts the page writer with the command's limits, lowered to those of this node. */
static void begin_page(struct repl *repl, struct repli_replica_read *r)
{
    const struct model_command *request = &r->request;
    struct model_page_limits limits = request->limits;
    const uint64_t bytes_max = request->rank.count || request->cmd.row_keys.len
                                   ? MODEL_SEARCH_PAGE_BYTES
                                   : REPLI_READ_BYTES_MAX;
    if (limits.bytes_max > bytes_max)
        limits.bytes_max = bytes_max;

    if (r->in && r->in->message.verb == REPL_VERB_COPY)
        limits.bytes_max = repli_limit_copy_page(repl, limits.bytes_max);

    model_page_begin(&r->writer, request->cmd.reversed, request->cmd.now_s, request->gc_before_s,
                     &limits, &r->page);
    if (request->is_projected)
        model_page_project(&r->writer, request->cmd.columns, request->cmd.column_count);
    model_page_allow_blocks(&r->writer, request->blocks);
    if (!request->cmd.pkey.len && r->verb != REPL_VERB_SALVAGE)
        model_page_allow_spans(&r->writer, &request->cmd,
                               model_schema_table_by_id(repl->schema, request->cmd.table_id));
    if (request->has_content_digest)
        model_page_hash_content(&r->writer, request->digest ? MODEL_PAGE_HASHING_ONLY
                                                            : MODEL_PAGE_HASHING_APPEND);
    r->writing = true;
}

/* Decodes and admits the command in `body`, and prepares the page writer. */
static int prepare_read(struct repl *repl, struct repli_replica_read *r, struct base_slice body)
{
    struct base_slice body_copy;

    base_err_clear(&r->err);
    r->op = (struct repl_store_op){0};
    r->counts = NULL;

    if (base_arena_copy(&r->arena, body, &body_copy) != BASE_OK)
        return base_err_no_memory(&r->err, "read");
    BASE_TRY(model_command_decode(body_copy, &r->arena, &r->request, &r->err));
    BASE_TRY(admit_command(repl, r));

    const struct model_command *request = &r->request;
    if (request->count) {
        r->counts = base_arena_zalloc(&r->arena, request->index_count * sizeof *r->counts);
        return r->counts ? BASE_OK : base_err_no_memory(&r->err, "read");
    }

    if (request->agreement.scope && model_read_needs_tombstones(&request->cmd)) {
        r->request.agreement.omissions = &r->omissions;
        r->request.cmd.agreement = &r->request.agreement;
        r->request.cmd.keeps_pins = request->agreement.gap_hash != 0; /* for `agree` */
    }

    r->has_partition = false;
    r->has_range = true;
    r->range = request->cmd;
    if (may_be_brief(r))
        r->range.steps_max = BRIEF_STEPS_MAX;

    int rc = BASE_OK;
    if (request->after_pkey.len)
        rc = model_page_continue(&request->cmd, request->after_pkey, request->after_ckey, &r->arena,
                                 &r->partition, &r->has_partition, &r->range, &r->has_range);
    BASE_TRY(base_err_explain(&r->err, rc, "read"));

    begin_page(repl, r);

    /* If nothing is left to read, the page is empty. */
    return r->has_partition || r->has_range ? BASE_OK : end_page(r, NULL, &r->err);
}

enum repl_progress repli_replica_read_start(struct repl *repl, struct base_slice body, uint8_t verb,
                                            void (*done)(struct repl *repl,
                                                         struct repli_replica_read *r),
                                            void *ctx, struct repli_replica_read **out)
{
    struct repli_replica_read *r = *out = read_new(repl);
    if (!r)
        return REPL_DONE;
    r->verb = verb;
    r->done = done;
    r->ctx = ctx;
    r->rc = prepare_read(repl, r, body);
    return begin_or_wait(repl, r, 0) ? REPL_DONE : REPL_PENDING;
}

/* The polling interval for deferred COPY requests, with which a new replica streams a range. Writes
 * that were planned before it became a replica are not sent to it, so it can get them only by
 * streaming. Its request therefore waits until this node has stored all such writes. It also waits
 * for the throttle, so that streaming does not delay clients. */
#define COPIES_POLL_NS UINT64_C(1000000)
#define COPY_REPLY_NS UINT64_C(1000000000) /* time reserved for reading and sending a page */

/* A request is served shortly before its deadline in spite of the throttle. Otherwise a row that is
 * large relative to the rate would make every following request time out. */
static bool is_copy_throttled(const struct repl *repl, const struct repl_inbound *in)
{
    const uint64_t now = repli_now(repl);
    return now < repl->reads->throttle_until_ns && now + COPY_REPLY_NS < in->deadline_ns;
}

static void poll_deferred_copies(struct repl *repl, struct repli_timer *timer)
{
    struct repl_inbound *list = repl->reads->deferred_copies;
    repl->reads->deferred_copies = NULL;
    for (struct repl_inbound *next; list; list = next) {
        next = list->next;
        repli_replica_read_handle(repl, list); /* may defer it again */
    }
    if (repl->reads->deferred_copies)
        repli_timer_arm_after(repl, timer, COPIES_POLL_NS);
}

static void defer_copy(struct repl *repl, struct repl_inbound *in)
{
    struct repli_timer *timer = &repl->reads->copies_timer;
    in->next = repl->reads->deferred_copies;
    repl->reads->deferred_copies = in;
    if (!repli_timer_is_armed(timer))
        repli_timer_start(repl, timer, poll_deferred_copies, COPIES_POLL_NS);
}

void repli_replica_read_handle(struct repl *repl, struct repl_inbound *in)
{
    if (repli_is_expired(repl, in)) {
        repli_drop_expired(repl, in);
        return;
    }

    /* Safeguard NO_WAIT_FOR_ACCEPTED: A copy waits for the values that were accepted before the
     * replicas changed, because the new replica has not received them.
     *
     * Safeguard NO_WAIT_FOR_CHECK: It also waits for the check for a rollback that follows a
     * start. */
    if (in->message.verb == REPL_VERB_COPY &&
        (repl->writes_before_move > 0 || repl->paxos_hooks->has_unresolved_before_move(repl) ||
         repli_rollback_is_checking(repl) || is_copy_throttled(repl, in))) {
        defer_copy(repl, in);
        return;
    }

    if (!repli_admit(repl, ADMIT_BYTES)) {
        repli_refuse(repl, in, BASE_E_OVERLOADED, "too many requests are in flight");
        return;
    }
    struct repli_replica_read *r = read_new(repl);
    if (!r) {
        repli_release_admission(repl, ADMIT_BYTES);
        repli_refuse(repl, in, BASE_E_NOMEM, "read: out of memory");
        return;
    }

    r->in = in;
    r->verb = in->message.verb;
    r->rc = prepare_read(repl, r, in->message.body);
    if (r->request.cmd.pkey.len)
        repl->served_ns = repli_now(repl);
    if (begin_or_wait(repl, r, 0))
        reply_to_peer(repl, r);
}
