/* Range streaming (Cassandra: RangeStreamer). Fetches the pending ranges that this node will own,
 * and proposes READY to the metadata log once a range is complete and durable. A "copy" is the
 * transfer of one token range of one keyspace. A "move" is the ring's record of a pending range,
 * with its previous replicas (`from`) and new replicas (`to`).
 *
 * A copy first imports the rows that this node has not received before, in stream sessions that it
 * shares with other copies (session.c). They arrive as whole SSTable blocks if a single member has
 * all the required data. Otherwise, or if that fails, they are the pages of a normal read, either
 * at EACH_QUORUM or from the one member that this node replaces. The responses are merged, so a
 * replica that missed a write does no harm. The read at EACH_QUORUM also needs a response from
 * every other live replica, including those of a departing data centre. Concurrent writes reach
 * this node as they reach any replica.
 *
 * The copy then scans the rest with the same read. It compares the rows that were here already, and
 * fetches only the differences. It applies the pages of tables with materialized views as writes.
 *
 * After the rows, a copy fetches the records of completed Paxos rounds from every live replica
 * (replication/paxos/handover.c).
 *
 * Invariants:
 *  1. A copy's range has been pending for this node, with the same new replicas, in every ring
 *     snapshot since the copy began. Every QUORUM write since then has thus reached a majority of
 *     exactly those replicas. Skipping a snapshot cancels all copies. A snapshot that makes the
 *     local data of a keyspace stale (ring_is_data_stale()) cancels that keyspace's copies.
 *  2. READY names only ranges whose rows and records are durable. It becomes the very next log
 *     entry, or fails.
 *  3. A copy that is closed during a store operation is freed when the operation completes.
 *  4. If a corrupt source could not supply some tokens, the local store has a fence (a durable
 *     record that data may be missing) for them before READY names them.
 *  5. Every copy began after this node learned of the rollbacks in `distrusted`. A source reports
 *     its rollback by gossip, and at the latest when it is asked for its records. */
#include "base/clock.h"
#include "base/health/degraded.h"
#include "base/log.h"
#include "replication/streaming/streaming_private.h"

#include "base/consistency.h"
#include "replication/core/fences.h"
#include "replication/gossip/gossip.h"
#include "replication/replication.h"
#include "replication/streaming/copy.h"
#include "ring/members.h"

#define ACTIVE_MAX 8u
/* The number of sessions among which the copies of one keyspace and source are divided. That many
 * keep both sides busy. */
#define BLOCK_SESSIONS 2u
#define PAGE_SESSIONS 4u
/* How long a finished range waits to be announced together with others. Every READY entry forces
 * the requests in flight to be planned again. */
#define ANNOUNCE_DELAY_NS UINT64_C(5000000000)
#define ANNOUNCE_RETRY_NS UINT64_C(20000000)
#define HEALING_POLL_NS UINT64_C(500000000)
#define ROLLBACK_POLL_NS UINT64_C(500000000)
#define RECORDS_RETRY_NS UINT64_C(100000000)
#define WARNING_INTERVAL_NS UINT64_C(60000000000)

static void schedule_queued_copies(struct repl *repl);

/* Lifecycle of one copy. */

static void copy_free(struct repli_copy *copy)
{
    repli_keyspace_scan_close(&copy->scan);
    repli_call_cancel(copy->scan.repl, &copy->records.call);
    repli_timer_disarm(copy->scan.repl, &copy->records.next);
    base_buf_fini(&copy->records.finished);
    base_buf_fini(&copy->group);
    base_buf_fini(&copy->skipped);
    base_buf_fini(&copy->tables);
    free(copy);
}

/* Returns whether the copy counts towards `active`. A stream session counts once for all its
 * copies. */
static bool is_active(const struct repli_copy *copy)
{
    return copy->state != REPLI_COPY_QUEUED && copy->state != REPLI_COPY_IMPORTING &&
           copy->state != REPLI_COPY_READY;
}

/* Cancels a copy that has been removed from the list, and frees it subject to invariant 3. */
static void copy_close(struct repli_copy *copy)
{
    struct repli_streaming *subsystem = copy->scan.repl->streaming;
    subsystem->active -= is_active(copy);
    copy->closed = true;
    if (copy->session)
        repli_stream_session_close(copy->session);
    if (copy->state != REPLI_COPY_WRITING && copy->state != REPLI_COPY_SYNCING)
        copy_free(copy);
}

static void copy_retry(struct repli_copy *copy, int rc, const char *text)
{
    copy->state = REPLI_COPY_READING_ROWS;
    repli_keyspace_scan_retry(&copy->scan, rc, text);
}

/* Schedules the READY proposal: at once if all copies are ready, and otherwise after
 * ANNOUNCE_DELAY_NS. */
static void schedule_announcement(struct repl *repl)
{
    struct repli_streaming *subsystem = repl->streaming;
    bool all = true;
    for (const struct repli_copy *copy = subsystem->copies; copy; copy = copy->next)
        all &= copy->state == REPLI_COPY_READY;
    if (all || !repli_timer_is_armed(&subsystem->announce_timer))
        repli_timer_arm_after(repl, &subsystem->announce_timer, all ? 0 : ANNOUNCE_DELAY_NS);
}

static void set_ready(struct repl *repl, struct repli_copy *copy)
{
    copy->state = REPLI_COPY_READY;
    repl->streaming->stats.ranges_copied++;
    schedule_announcement(repl);
}

/* Advances an inactive copy whose rows are durable. It either waits to fetch the Paxos records or
 * becomes ready. */
static void finish_rows(struct repl *repl, struct repli_copy *copy)
{
    copy->has_rows = true;
    copy->paused_ns = 0;
    copy->state = REPLI_COPY_QUEUED;
    if (model_keyspace_is_diagnostic(copy->scan.keyspace))
        set_ready(repl, copy);
}

/* Returns the move that contains the scan's range in the snapshot `ring`, or NULL if there is none
 * or this node does not lack its rows. */
static const struct ring_move *find_move(const struct ring_state *ring,
                                         const struct repli_keyspace_scan *scan)
{
    const struct ring_moves *moves = ring_find_keyspace_moves(ring, scan->keyspace);
    const int self = ring_member_find(ring, scan->repl->config.host_id);
    for (size_t i = 0; moves && i < moves->count; i++) {
        const struct ring_move *move = &moves->moves[i];
        if (move->after <= scan->after && move->upto >= scan->upto)
            return ring_set_has(&move->lacking, self) ? move : NULL;
    }
    return NULL;
}

/* Rolled-back sources. */

static bool contains_id(const struct base_buf *ids, struct base_uuid id)
{
    return base_uuids_contain((const struct base_uuid *)ids->data, ids->len / sizeof id, id);
}

static bool is_distrusted(const struct repl *repl, uint16_t member)
{
    return contains_id(&repl->streaming->distrusted, repl->ring->members[member].host_id);
}

/* Closes all copies and starts them again. If memory runs out, the member's next report restarts
 * them once more.
 *
 * Safeguard NO_COPY_AFTER_DETECTION: A copy that began before a rollback was known is never
 * announced afterwards, because it may have relied on the rolled-back member. */
static void distrust_source(struct repl *repl, struct base_uuid host_id)
{
    base_buf_add(&repl->streaming->distrusted, host_id.bytes, sizeof host_id.bytes);
    if (base_buf_end(&repl->streaming->distrusted) != BASE_OK)
        base_buf_reset(&repl->streaming->distrusted);

    ring_state_release(repl->streaming->ring);
    repl->streaming->ring = NULL; /* this has the effect of a skipped snapshot */
    repli_range_streamer_on_epoch(repl);
}

/* Distrusts the members whose rollback gossip reports. This node can be its own source. */
static void check_for_rollbacks(struct repl *repl)
{
    for (uint16_t i = 0; repl->streaming->copies && i < repl->ring->member_count; i++) {
        const struct base_uuid host_id = repl->ring->members[i].host_id;
        const uint64_t states = repli_gossip_get(repl, host_id).degraded;
        if (!is_distrusted(repl, i) &&
            (base_degraded_has(states, BASE_DEGRADED_ROLLED_BACK) ||
             (repli_is_self(repl, host_id) && repl_is_rolled_back(repl))))
            distrust_source(repl, host_id);
    }
}

/* Scans. */

/* Returns the position after the last table. */
static struct repli_copy_position get_end_position(void)
{
    struct repli_copy_position end = {.upto = INT64_MAX};
    memset(end.table_id.bytes, 0xff, sizeof end.table_id.bytes);
    return end;
}

/* Returns whether the import has left out all of the table, because of its materialized views. */
static bool is_skipped(const struct repli_copy *copy, struct base_uuid table_id)
{
    return contains_id(&copy->skipped, table_id);
}

/* Prepares the scan of the tables that were not imported entirely, if there are any. If memory runs
 * out, it reads all tables. */
static void finish_import(struct repli_copy *copy)
{
    struct repli_keyspace_scan *scan = &copy->scan;
    const struct model_keyspace *keyspace =
        model_schema_keyspace(scan->repl->schema, scan->keyspace);

    for (size_t i = 0; keyspace && i < keyspace->table_count; i++) {
        const struct base_uuid id = keyspace->tables[i]->id;
        if (is_skipped(copy, id) || repli_copy_get_token(copy, copy->resumed, id) > scan->after)
            base_buf_add(&copy->tables, &id, sizeof id);
    }

    const bool is_listed = base_buf_end(&copy->tables) == BASE_OK;
    repli_keyspace_scan_reset(scan, is_listed ? (const void *)copy->tables.data : NULL,
                              is_listed ? copy->tables.len / sizeof(struct base_uuid) : 0,
                              scan->after);
    copy->stored = get_end_position();
    copy->is_imported = true;
    if (is_listed && !copy->tables.len)
        finish_rows(scan->repl, copy);
}

/* Continues after a page has been written, after the tokens that fence_remaining_tokens() has
 * fenced, or after the final sync. */
static void on_stored(struct repl_store_op *op)
{
    struct repli_copy *copy = BASE_CONTAINER(op, struct repli_copy, op);
    struct repl *repl = copy->scan.repl;
    BASE_ASSERT(copy->state == REPLI_COPY_WRITING || copy->state == REPLI_COPY_SYNCING);

    if (copy->closed) {
        copy_free(copy);
    } else if (op->rc != BASE_OK) {
        copy_retry(copy, op->rc, op->err.text);
    } else if (copy->state == REPLI_COPY_SYNCING) {
        repl->streaming->active--;
        finish_rows(repl, copy);
        schedule_queued_copies(repl);
    } else {
        copy->state = REPLI_COPY_READING_ROWS;
        /* Continue only if the range is still pending. This function can run after a new ring
         * snapshot has been installed but before repli_range_streamer_on_epoch() has seen it. If
         * that snapshot no longer has the move, that function is about to close the copy. */
        if (!find_move(repl->ring, &copy->scan))
            return;
        if (op->kind == REPL_STORE_RAISE_FENCE)
            repli_keyspace_scan_skip(&copy->scan, copy->fence.last);
        else
            repli_keyspace_scan_next(&copy->scan);
    }
}

/* Syncs the store after all tables have been copied. */
static void on_scan_ended(struct repli_keyspace_scan *scan, int rc)
{
    struct repli_copy *copy = BASE_CONTAINER(scan, struct repli_copy, scan);
    BASE_ASSERT(rc == BASE_OK); /* this scan retries until it succeeds */
    if (copy->session) {
        repli_stream_session_end_scan(copy->session);
        return;
    }

    copy->state = REPLI_COPY_SYNCING;
    copy->op = (struct repl_store_op){.kind = REPL_STORE_SYNC, .done = on_stored};
    repli_store_run(scan->repl, &copy->op);
}

/* Logs, once for the keyspace, that the copy goes on without departing replicas that are down. */
static void warn_of_lost_writes(struct repl *repl, const struct repli_copy *copy)
{
    const struct repli_keyspace_scan *scan = &copy->scan;
    const struct ring_move *move = find_move(repl->ring, scan);
    bool warned = false;

    if (!move || copy->warned || model_keyspace_is_diagnostic(scan->keyspace))
        return;

    for (uint16_t i = 0; i < move->from.count; i++) {
        const struct ring_member *member = &repl->ring->members[move->from.members[i]];
        if (ring_set_has(&move->to, move->from.members[i]) || repl_is_alive(repl, member->host_id))
            continue;
        base_logf(repl->ports.log, BASE_LOG_WARN,
                  "keyspace %.*s: the departing replica %.*s in data centre %.*s is down, and its "
                  "ranges move without it: writes that no live replica has are lost",
                  BASE_SLICE_ARG(scan->keyspace), BASE_SLICE_ARG(member->address),
                  BASE_SLICE_ARG(member->dc));
        warned = true;
    }

    for (struct repli_copy *other = repl->streaming->copies; warned && other; other = other->next)
        other->warned |= base_slice_equal(other->scan.keyspace, scan->keyspace);
}

/* Applies the page that has been read to the local store. */
static void write_page(struct repli_keyspace_scan *scan)
{
    struct repli_copy *copy = BASE_CONTAINER(scan, struct repli_copy, scan);
    struct repl *repl = scan->repl;
    struct base_err err = {0};

    warn_of_lost_writes(repl, copy);
    if (copy->session) {
        repli_stream_session_add_page(copy->session);
        return;
    }

    int rc = repli_keyspace_scan_prepare_write(scan, &copy->group, &copy->op, &err);
    if (rc != BASE_OK) {
        copy_retry(copy, rc, err.text);
        return;
    }
    repl->streaming->stats.bytes_received += copy->group.len;
    copy->state = REPLI_COPY_WRITING;
    copy->op.done = on_stored;
    if (copy->op.mutation_count == 0 || repli_store_submit(repl, &copy->op) == REPL_DONE)
        on_stored(&copy->op);
}

static void set_single_source(struct repli_copy *copy, struct base_uuid source)
{
    copy->is_single_source = true;
    copy->source = source;
}

/* Returns whether `move` has the same new replicas as the copy's range had in the snapshot
 * `before`.
 *
 * Safeguard NO_RESTART: A copy starts again if its move gets another target. This node may have
 * missed a write that a majority of the earlier set acknowledged, and may form a majority of the
 * new set with others that lack it too. */
static bool has_same_target(const struct repl *repl, const struct ring_state *before,
                            const struct repli_copy *copy, const struct ring_move *move)
{
    const struct ring_move *old = find_move(before, &copy->scan);
    if (!old || old->to.count != move->to.count)
        return false;
    for (uint16_t i = 0; i < old->to.count; i++) {
        const int member =
            ring_member_find(repl->ring, before->members[old->to.members[i]].host_id);
        if (member < 0 || !ring_set_has(&move->to, (uint16_t)member))
            return false;
    }
    return true;
}

/* Returns whether the copy may continue after the snapshot `before` (invariant 1). If it reads a
 * single source, that source must still be sufficient, which later joins and departures can
 * change. */
static bool can_continue(const struct repl *repl, const struct ring_state *before,
                         const struct repli_copy *copy, uint16_t self)
{
    const struct ring_move *move = find_move(repl->ring, &copy->scan);
    if (!move || !has_same_target(repl, before, copy, move))
        return false;
    if (!copy->is_single_source)
        return true;
    int source = ring_move_find_source(repl->ring, move, self);
    return source >= 0 && base_uuid_equal(repl->ring->members[source].host_id, copy->source);
}

/* Configures the read of a table: from one replica if that has all the data and is alive, and
 * otherwise at EACH_QUORUM (ONE for a diagnostic keyspace). */
static void prepare(struct repli_keyspace_scan *scan)
{
    struct repl *repl = scan->repl;
    uint16_t self = (uint16_t)repli_self_index(repl);
    const struct ring_move *move = find_move(repl->ring, scan);
    BASE_ASSERT(move); /* otherwise the copy would have been closed */
    int source = ring_move_find_source(repl->ring, move, self);
    struct repli_copy *copy = BASE_CONTAINER(scan, struct repli_copy, scan);
    bool is_single_source = source >= 0 && !copy->is_source_rolled_back &&
                            repl_is_alive(repl, repl->ring->members[source].host_id);

    /* Of a table that was resumed midway, the sessions have imported the later tokens. The read of
     * those is reduced to the last one. */
    const int64_t resumed = repli_copy_get_token(copy, copy->resumed, scan->table_id);
    if (copy->is_imported && !is_skipped(copy, scan->table_id)) {
        if (scan->table_after < resumed)
            scan->cmd.token_upto = resumed;
        else
            scan->cmd.token_after = scan->upto - 1;
    }

    /* A comparison omits the versions that local rows supersede. A new replica must apply those of
     * a table with views, because it cannot otherwise remove their view rows. */
    const bool may_compare = !scan->table->view_count || ring_set_has(&move->from, self);
    repli_keyspace_scan_prepare_copy(scan, may_compare && copy->is_imported &&
                                               scan->table_after < resumed);
    scan->read.consistency = is_single_source || model_keyspace_is_diagnostic(scan->keyspace)
                                 ? BASE_CL_ONE
                                 : BASE_CL_EACH_QUORUM;
    if (is_single_source)
        set_single_source(copy, scan->read.source = repl->ring->members[source].host_id);
}

/* Failures. */

/* Handles a source that reports corruption which it cannot repair. If it is the range's only
 * previous replica and remains a replica, waiting would block the move forever. This function then
 * fences the uncopied rest of the range in the local store, so that the scan can skip it and the
 * move can finish. Healing later fetches the keys that the source can still read
 * (docs/design/storage.md#healing). Returns false if the copy has to wait for the source
 * instead. */
static bool fence_remaining_tokens(struct repli_copy *copy)
{
    const struct repli_keyspace_scan *scan = &copy->scan;
    struct repl *repl = scan->repl;
    const struct ring_placement *placement = repl_placement(repl, scan->keyspace);
    if (!placement || !scan->in_table || copy->session || scan->read.is_repair)
        return false;
    const struct ring_range *range = ring_placement_find(placement, scan->table_after + 1);
    if (!repli_can_move_inherit_fences(range->move))
        return false;
    copy->fence = (struct repl_fence){.table_id = scan->table_id,
                                      .first = scan->table_after + 1,
                                      .last = range->upto < scan->upto ? range->upto : scan->upto};
    copy->state = REPLI_COPY_WRITING;
    copy->op = (struct repl_store_op){
        .kind = REPL_STORE_RAISE_FENCE, .done = on_stored, .fence = &copy->fence};
    repli_store_run(repl, &copy->op);
    return true;
}

/* Requeues a copy that has failed, so that blocked ranges do not starve the others. */
static void requeue(struct repli_copy *copy)
{
    struct repl *repl = copy->scan.repl;
    BASE_ASSERT(is_active(copy) && repl->streaming->active > 0);
    copy->state = REPLI_COPY_QUEUED;
    copy->paused_ns = repli_now(repl);
    repl->streaming->active--;
    schedule_queued_copies(repl);
}

static void handle_failure(struct repli_keyspace_scan *scan, int rc)
{
    struct repli_copy *copy = BASE_CONTAINER(scan, struct repli_copy, scan);
    if (rc == BASE_E_CORRUPT && fence_remaining_tokens(copy))
        return;

    /* The scan warns only after many attempts, but a member that is down needs an operator. The
     * message does not suggest its removal, because it may have the only copy of some writes. */
    const struct repl_outcome *outcome = &scan->read.outcome;
    if (rc == BASE_E_UNAVAILABLE && repli_now(scan->repl) >= scan->repl->streaming->warn_at_ns) {
        scan->repl->streaming->warn_at_ns = repli_now(scan->repl) + WARNING_INTERVAL_NS;
        base_logf(scan->repl->ports.log, BASE_LOG_WARN,
                  "cannot fetch keyspace %.*s yet; start the members that are down: %s",
                  BASE_SLICE_ARG(scan->keyspace), outcome->err.text);
    }

    copy->is_source_rolled_back |= outcome->failures && outcome->failed[0].rc == BASE_E_CONDITION;
    if (!copy->session) {
        requeue(copy);
        return;
    }

    /* Only the scan after the import can skip and fence unreadable tokens. */
    if (rc == BASE_E_CORRUPT)
        copy->resumed = copy->stored = get_end_position();
    copy->paused_ns = repli_now(scan->repl);
    repli_stream_session_fail_scan(copy->session);
}

/* Stream sessions. */

void repli_copy_leave_session(struct repli_copy *copy, bool by_blocks, bool is_complete, int rc)
{
    struct repl *repl = copy->scan.repl;
    repli_keyspace_scan_close(&copy->scan);
    copy->session = NULL;
    copy->state = REPLI_COPY_QUEUED;

    if (is_complete) {
        finish_import(copy);
    } else if (rc == BASE_E_CONDITION) { /* the blocks so far may lack writes too */
        copy->is_source_rolled_back = true;
        copy->resumed = copy->stored;
    } else if (rc != BASE_OK && by_blocks) {
        copy->failed_generation = repli_gossip_get(repl, copy->source).generation + UINT64_C(1);
    } else if (rc != BASE_OK) { /* the store may still accept the rows as writes */
        copy->resumed = copy->stored = get_end_position();
    }
    schedule_queued_copies(repl);
}

int repli_copy_find_block_source(const struct repli_copy *copy)
{
    struct repl *repl = copy->scan.repl;
    const struct ring_move *move = find_move(repl->ring, &copy->scan);
    const int source =
        move && !copy->is_source_rolled_back
            ? ring_move_find_source(repl->ring, move, (uint16_t)repli_self_index(repl))
            : -1;
    if (source < 0)
        return -1;

    const struct base_uuid host_id = repl->ring->members[source].host_id;
    return repl_is_alive(repl, host_id) &&
                   repli_gossip_get(repl, host_id).generation >= copy->failed_generation
               ? source
               : -1;
}

/* Returns whether the copy can share a session with `first`, whose blocks come from `source`. A
 * copy whose scan has failed reads its pages alone, so that it holds up no others. */
static bool can_share_session(const struct repli_copy *copy, const struct repli_copy *first,
                              int source)
{
    return copy == first ||
           (!copy->is_imported && (source >= 0 || !(copy->paused_ns || first->paused_ns)) &&
            base_slice_equal(copy->scan.keyspace, first->scan.keyspace) &&
            repli_copy_find_block_source(copy) == source);
}

/* Starts a stream session for `first` and a share of the following copies with the same keyspace
 * and source. Returns false if memory runs out. */
static bool start_stream_session(struct repl *repl, struct repli_copy *first)
{
    struct repli_copy *copies[REPL_BLOCKS_SPANS_MAX];
    const int source = repli_copy_find_block_source(first);
    const size_t sessions = source >= 0 ? BLOCK_SESSIONS : PAGE_SESSIONS;
    size_t count = 0, all = 0;

    for (const struct repli_copy *copy = repl->streaming->copies; copy; copy = copy->next)
        all += can_share_session(copy, first, source);

    for (struct repli_copy *copy = first;
         copy && count * sessions < all && count < BASE_COUNT(copies); copy = copy->next) {
        if (copy->state != REPLI_COPY_QUEUED || !can_share_session(copy, first, source))
            continue;
        copies[count++] = copy;
        if (source >= 0)
            set_single_source(copy, repl->ring->members[source].host_id);
    }

    repli_stream_session_start(copies, count, source >= 0);
    return first->session != NULL;
}

/* Records of completed Paxos rounds. */

/* Returns whether the member's Paxos records have all been fetched, or the member is this node. */
static bool has_records_of(const struct repl *repl, const struct repli_copy *copy, uint16_t member)
{
    const struct base_uuid host_id = repl->ring->members[member].host_id;
    return contains_id(&copy->records.finished, host_id) || repli_is_self(repl, host_id);
}

/* Returns whether the Paxos records fetched so far are sufficient. Every new quorum must have the
 * record of a completed round, both to recognize the older values that an absent replica may still
 * hold, and to show a coordinator that another node has completed its transaction. The records are
 * sufficient if they include those of the replica that this node replaces or, for each absent
 * replica, those of a majority of its data centre (of all replicas, under SimpleStrategy).
 *
 * Safeguard NO_ROLLBACK_REFUSAL: The records of a rolled-back member count towards neither. */
static bool has_enough_records(struct repl *repl, const struct repli_copy *copy,
                               const struct ring_move *move)
{
    const struct ring_member *members = repl->ring->members;
    const int source = ring_move_find_source(repl->ring, move, (uint16_t)repli_self_index(repl));

    if (source >= 0 && has_records_of(repl, copy, (uint16_t)source) &&
        !is_distrusted(repl, (uint16_t)source))
        return true;

    const struct ring_placement *placement = repl_placement(repl, copy->scan.keyspace);
    for (uint16_t i = 0; placement && i < move->from.count; i++) {
        const uint16_t absent = move->from.members[i];
        unsigned all = 0, read = 0;
        if (has_records_of(repl, copy, absent))
            continue;
        for (uint16_t k = 0; k < move->from.count; k++) {
            const uint16_t member = move->from.members[k];
            if (placement->per_dc && !base_slice_equal(members[member].dc, members[absent].dc))
                continue;
            all++;
            read += has_records_of(repl, copy, member) && !is_distrusted(repl, member);
        }
        if (read < ring_set_quorum(&move->from, all))
            return false;
    }

    return placement != NULL;
}

/* Requests the next page of Paxos records from a live previous replica. If none is left, makes the
 * copy ready, or requeues it if the records are insufficient. */
static void request_records(struct repl *repl, struct repli_timer *timer)
{
    struct repli_copy *copy = BASE_CONTAINER(timer, struct repli_copy, records.next);
    const struct ring_move *move = find_move(repl->ring, &copy->scan);

    if (!move || repl->closing || repl->draining)
        return;

    for (uint16_t i = 0; i < move->from.count; i++) {
        const struct repli_peer peer = repli_member_peer(repl, move->from.members[i]);
        uint8_t body[17] = {[16] = 1}; /* the last byte acknowledges a rollback */
        if (has_records_of(repl, copy, move->from.members[i]) || !repl_is_alive(repl, peer.host_id))
            continue;

        if (!base_uuid_equal(copy->records.host_id, peer.host_id))
            copy->records.after = copy->scan.after;
        copy->records.host_id = peer.host_id;
        base_put_le64(body, (uint64_t)copy->records.after);
        base_put_le64(body + 8, (uint64_t)copy->scan.upto);
        const bool knows_rollback = is_distrusted(repl, move->from.members[i]) &&
                                    repl_has_feature(repl, REPL_FEATURE_LOSS_COUNTS);
        repli_call_start(repl, &copy->records.call, peer, REPL_LANE_POINT, REPL_VERB_PAXOS_RECORDS,
                         base_slice(body, 16u + knows_rollback), repl->config.range_timeout_ns);
        return;
    }

    /* Safeguard NO_RECORDS: A copy is ready only once it also has the done ballots of enough old
     * replicas. */
    if (has_enough_records(repl, copy, move)) {
        repl->streaming->active--;
        set_ready(repl, copy);
        schedule_queued_copies(repl);
    } else {
        requeue(copy);
    }
}

/* Ends a page of records. After a failure, the replica is read again from the beginning. */
static void finish_records_page(struct repl_store_op *op)
{
    struct repli_copy *copy = op->ctx;
    int rc = op->rc;
    if (copy->closed) {
        copy_free(copy);
        return;
    }
    if (rc == BASE_OK && copy->records.after == copy->scan.upto)
        rc = base_buf_put(&copy->records.finished, copy->records.host_id.bytes,
                          sizeof copy->records.host_id.bytes);
    if (rc == BASE_OK) {
        copy->state = REPLI_COPY_READING_PAXOS_RECORDS;
        repli_timer_arm_after(copy->scan.repl, &copy->records.next, 0);
    } else {
        copy->records.after = copy->scan.after;
        requeue(copy);
    }
}

/* Decodes a page of Paxos records, which starts with the last token that it covers, and writes it
 * to the store. */
static void handle_records_reply(struct repl *repl, struct repli_call *call, int rc,
                                 const struct base_message *reply)
{
    struct repli_copy *copy = BASE_CONTAINER(call, struct repli_copy, records.call);
    struct base_reader in = base_reader(rc == BASE_OK ? reply->body : (struct base_slice){0});
    uint64_t last = 0;
    size_t count = 0;

    if (rc == BASE_E_CONDITION && !contains_id(&repl->streaming->distrusted, call->to)) {
        distrust_source(repl, call->to);
        return;
    }

    base_buf_reset(&copy->group);
    if (!base_get_u64le(&in, &last) || (int64_t)last <= copy->records.after ||
        (int64_t)last > copy->scan.upto ||
        repl->paxos_hooks->decode_records(repl, copy->scan.keyspace,
                                          base_slice(in.next, base_reader_left(&in)), &copy->group,
                                          &count) != BASE_OK) {
        requeue(copy);
        return;
    }

    copy->records.after = (int64_t)last;
    copy->state = REPLI_COPY_WRITING;
    copy->op = (struct repl_store_op){.kind = REPL_STORE_WRITE,
                                      .done = finish_records_page,
                                      .group = base_buf_view(&copy->group),
                                      .mutation_count = count,
                                      .durability = REPL_DURABLE_SYNCED,
                                      .timeout_ns = repl->config.range_timeout_ns,
                                      .ctx = copy};

    if (count == 0 || repli_store_submit(repl, &copy->op) == REPL_DONE)
        finish_records_page(&copy->op);
}

/* Scheduling of copies. */

/* Returns the waiting copy to run next, or NULL. */
static struct repli_copy *find_next_queued(const struct repli_streaming *subsystem)
{
    struct repli_copy *next = NULL;
    for (struct repli_copy *copy = subsystem->copies; copy; copy = copy->next)
        if (copy->state == REPLI_COPY_QUEUED && (!next || copy->paused_ns < next->paused_ns))
            next = copy;
    return next;
}

/* Starts waiting copies until ACTIVE_MAX transfers are running. */
static void start_queued_copies(struct repl *repl, struct repli_timer *timer)
{
    struct repli_streaming *subsystem = repl->streaming;

    /* A rollback may be detected and repaired within one long transfer. */
    if (subsystem->copies && !repl->draining)
        repli_timer_arm_after(repl, timer, ROLLBACK_POLL_NS);
    check_for_rollbacks(repl);

    for (struct repli_copy *copy;
         subsystem->active < ACTIVE_MAX && (copy = find_next_queued(subsystem));) {
        if (!copy->is_imported && !start_stream_session(repl, copy))
            return;
        if (copy->session)
            continue;

        copy->state = copy->has_rows ? REPLI_COPY_READING_PAXOS_RECORDS : REPLI_COPY_READING_ROWS;
        subsystem->active++;
        if (copy->has_rows)
            repli_timer_arm_after(repl, &copy->records.next,
                                  copy->paused_ns ? RECORDS_RETRY_NS : 0);
        else
            repli_keyspace_scan_run(&copy->scan);
    }
}

/* Starts waiting copies from a separate event, because a copy that completes immediately would
 * otherwise recurse. */
static void schedule_queued_copies(struct repl *repl)
{
    struct repli_streaming *subsystem = repl->streaming;
    if (!repl->closing && !repl->draining && repl->started)
        repli_timer_arm_after(repl, &subsystem->start_timer, 0);
}

static struct repli_copy *copy_new(struct repl *repl, struct base_slice keyspace, int64_t after,
                                   int64_t upto)
{
    struct repli_copy *copy = calloc(1, sizeof *copy + keyspace.len);
    if (!copy)
        return NULL;

    memcpy(copy->keyspace, keyspace.data, keyspace.len);
    copy->scan = (struct repli_keyspace_scan){
        .repl = repl,
        .keyspace = base_slice(copy->keyspace, keyspace.len),
        .after = after,
        .upto = upto,
        .prepare = prepare,
        .page = write_page,
        .ended = on_scan_ended,
        .paused = handle_failure,
    };

    base_buf_init(&copy->skipped, REPLI_BODY_SIZE_MAX);
    base_buf_init(&copy->tables, REPLI_BODY_SIZE_MAX);
    base_buf_init(&copy->group, REPLI_BODY_SIZE_MAX);
    base_buf_init(&copy->records.finished, REPLI_BODY_SIZE_MAX);
    copy->records.call.done = handle_records_reply;
    copy->records.next.fired = request_records;
    return copy;
}

/* Returns the list link at which the copy that covers the tokens following `after` is, or would be
 * inserted. */
static struct repli_copy **find_list_position(struct repl *repl, struct base_slice keyspace,
                                              int64_t after)
{
    struct repli_copy **at = &repl->streaming->copies;
    while (*at) {
        int order = base_slice_compare((*at)->scan.keyspace, keyspace);
        if (order > 0 || (order == 0 && (*at)->scan.upto > after))
            break;
        at = &(*at)->next;
    }
    return at;
}

/* Creates copies for the parts of the move that have none. `before` is the previous snapshot, or
 * NULL. If memory runs out, the next epoch or the retry of an existing copy tries again. */
static void add_missing_copies(struct repl *repl, const struct ring_state *before,
                               struct base_slice keyspace, const struct ring_move *move)
{
    for (int64_t after = move->after, upto = move->upto; after < upto;) {
        struct repli_copy **at = find_list_position(repl, keyspace, after), *next = *at;
        bool same = next && base_slice_equal(next->scan.keyspace, keyspace);
        int64_t end = same && next->scan.after < upto ? next->scan.after : upto;
        if (end > after) {
            struct repli_copy *copy = copy_new(repl, keyspace, after, end);
            if (!copy)
                return;

            /* A previous replica has nearly all rows already. */
            if (ring_set_has(&move->from, repli_self_index(repl)))
                copy->resumed = get_end_position();
            else if (!ring_is_data_stale(before, repl->ring, repl->config.host_id, keyspace))
                copy->resumed = repli_copy_load_progress(copy);
            copy->stored = copy->resumed;

            copy->next = next;
            *at = copy;
        }
        after = same && next->scan.after < upto ? next->scan.upto : upto;
    }
}

void repli_range_streamer_on_epoch(struct repl *repl)
{
    struct repli_streaming *subsystem = repl->streaming;
    int self = repli_self_index(repl);
    struct ring_state *before = subsystem->ring;
    bool skipped_snapshot = !before || repl_epoch(repl) > before->epoch + 1; /* invariant 1 */

    subsystem->ring = ring_state_acquire(repl->ring);

    /* Close the copies that the new ring has made obsolete. */
    for (struct repli_copy **at = &subsystem->copies, *copy; (copy = *at) != NULL;) {
        if (self >= 0 && !skipped_snapshot && can_continue(repl, before, copy, (uint16_t)self) &&
            !ring_is_data_stale(before, repl->ring, repl->config.host_id, copy->scan.keyspace)) {
            at = &copy->next;
            continue;
        }
        *at = copy->next;
        copy_close(copy);
    }

    /* Add copies for the moving ranges whose data this node lacks. */
    for (size_t g = 0; self >= 0 && g < repl->ring->moves_count; g++) {
        const struct ring_moves *moves = &repl->ring->moves[g];
        for (size_t i = 0; i < moves->count; i++)
            if (ring_set_has(&moves->moves[i].lacking, self))
                for (size_t n = 0; n < moves->keyspace_count; n++)
                    add_missing_copies(repl, before, moves->keyspaces[n], &moves->moves[i]);
    }
    ring_state_release(before);
    repli_copy_save_progress(repl);

    subsystem->stats.ranges_left = 0;
    for (const struct repli_copy *copy = subsystem->copies; copy; copy = copy->next)
        subsystem->stats.ranges_left++;

    if (subsystem->copies) {
        schedule_queued_copies(repl);
        schedule_announcement(repl);
    } else {
        base_buf_reset(&subsystem->distrusted);
    }
}

/* Proposing READY. */

static void on_ready_decided(struct repl *repl, struct repli_topology_proposal *topology,
                             const struct repl_outcome *outcome)
{
    (void)topology;
    if (!repl->streaming->copies)
        return;
    if (outcome->rc == BASE_OK)
        schedule_announcement(repl);
    else
        repli_timer_arm_after(repl, &repl->streaming->announce_timer,
                              ANNOUNCE_RETRY_NS / 2 +
                                  base_random_u64(repl->ports.random) % ANNOUNCE_RETRY_NS);
}

/* Returns true if this joining node must not announce the range before its join is complete. A
 * joining node that dies is removed, and the ranges that it has taken over must then be streamed
 * back from their other replicas. That is unsafe if the range has fewer than two other replicas in
 * this data centre. */
static bool needs_complete_join(const struct repl *repl, const struct repli_copy *copy)
{
    const int self = repli_self_index(repl);
    const struct ring_member *members = repl->ring->members;
    const struct ring_move *move = find_move(repl->ring, &copy->scan);
    unsigned local = 0;
    if (!move || members[self].state != RING_MEMBER_JOINING)
        return false;
    for (uint16_t i = 0; i < move->to.count; i++)
        local += base_slice_equal(members[move->to.members[i]].dc, members[self].dc);
    return local < 3;
}

/* Returns true if the range has a local fence and this node will be its only replica. Such a range
 * must not be announced yet: the missing data can be refetched only from the previous replicas, and
 * they may delete it once the move has finished. */
static bool must_heal_first(const struct repl *repl, const struct repli_copy *copy)
{
    for (size_t i = 0; i < repl->fence_count; i++) {
        const struct repl_fence *fence = &repl->fences[i].range;
        const struct model_table *table = model_schema_table_by_id(repl->schema, fence->table_id);
        if (!table || !base_slice_equal(table->keyspace, copy->scan.keyspace) ||
            fence->last <= copy->scan.after || fence->first > copy->scan.upto)
            continue;
        const struct ring_move *move = find_move(repl->ring, &copy->scan);
        return move && move->to.count == 1;
    }
    return false;
}

static bool is_ready(const struct repl *repl, const struct repli_copy *copy)
{
    return copy->state == REPLI_COPY_READY && !must_heal_first(repl, copy);
}

/* Fills `spans` with the ranges that may be announced as READY now, and returns their number. A
 * range that needs a complete join waits for the last entry, which also makes this node NORMAL. */
static size_t collect_ready(const struct repl *repl, struct ring_span *spans)
{
    size_t count = 0;
    bool complete = true;
    for (const struct repli_copy *copy = repl->streaming->copies; copy; copy = copy->next)
        complete &= is_ready(repl, copy);
    for (const struct repli_copy *copy = repl->streaming->copies; copy; copy = copy->next)
        if (is_ready(repl, copy) && (complete || !needs_complete_join(repl, copy)))
            spans[count++] =
                (struct ring_span){copy->scan.keyspace, copy->scan.after, copy->scan.upto};
    return count;
}

/* Proposes READY for the ranges that may be announced now. */
static void announce_ready(struct repl *repl, struct repli_timer *timer)
{
    struct repli_streaming *subsystem = repl->streaming;
    size_t count = 0;

    check_for_rollbacks(repl);
    repli_fences_refresh(repl);
    for (const struct repli_copy *copy = subsystem->copies; copy; copy = copy->next)
        count += copy->state == REPLI_COPY_READY;
    if (subsystem->ready.pending || count == 0 || repl->closing ||
        !repli_reachability_confirm(repl, timer))
        return;

    struct ring_span *spans = malloc(count * sizeof *spans);
    if (!spans) {
        repli_timer_arm_after(repl, &subsystem->announce_timer, ANNOUNCE_DELAY_NS);
        return;
    }

    count = collect_ready(repl, spans);
    if (count)
        repli_topology_propose(repl, &subsystem->ready,
                               &(struct ring_change){.kind = RING_CHANGE_READY,
                                                     .host_id = repl->config.host_id,
                                                     .spans = spans,
                                                     .span_count = count});
    else if (repl->fence_count)
        repli_timer_arm_after(repl, &subsystem->announce_timer, HEALING_POLL_NS);

    free(spans);
}

void repli_range_streamer_open(struct repl *repl)
{
    struct repli_streaming *subsystem = repl->streaming;
    subsystem->start_timer.fired = start_queued_copies;
    subsystem->announce_timer.fired = announce_ready;
    subsystem->ready.done = on_ready_decided;
    base_buf_init(&subsystem->distrusted, REPLI_BODY_SIZE_MAX);

    base_buf_init(&subsystem->progress, REPLI_BODY_SIZE_MAX);
    base_buf_init(&subsystem->saved, REPLI_BODY_SIZE_MAX);
    base_buf_add_slice(&subsystem->progress, repl->initial->streamed);
    base_buf_add_slice(&subsystem->saved, repl->initial->streamed);
}

void repli_range_streamer_close(struct repl *repl)
{
    struct repli_streaming *subsystem = repl->streaming;
    repli_topology_close(repl, &subsystem->ready);
    repli_timer_disarm(repl, &subsystem->start_timer);
    repli_timer_disarm(repl, &subsystem->announce_timer);
    for (struct repli_copy *copy; (copy = subsystem->copies) != NULL;) {
        subsystem->copies = copy->next;
        /* no store operation is pending */
        BASE_ASSERT(copy->state != REPLI_COPY_WRITING && copy->state != REPLI_COPY_SYNCING);
        copy_close(copy);
    }
    ring_state_release(subsystem->ring);
    subsystem->ring = NULL;
    base_buf_fini(&subsystem->distrusted);
    base_buf_fini(&subsystem->progress);
    base_buf_fini(&subsystem->saved);
}
