/* The contents of a Paxos promise. As in Cassandra's Paxos v2, the response to a PREPARE carries
 * the rows that the proposer needs, which saves a round trip.
 *
 * acceptor.c has already promised the ballot and copied the accepted value, so the rows are at
 * least as new as that value (invariant 4 of acceptor.c). This file then reads the rows, the
 * summary and the last done ballot, in that order and each only if it was requested. */
#include "model/page/command.h"
#include "model/page/page.h"
#include "model/row/condition.h"
#include "model/row/overwrite/overwrite.h"
#include "replication/core/pieces.h"
#include "replication/core/reservations.h"
#include "replication/lwt/evaluate.h"
#include "replication/paxos/acceptor_private.h"
#include "replication/replication.h"

/* Consumes the result of a store read: the last done ballot, the summary, or a page of rows for the
 * response. The store may call it on a worker thread, so it uses only the request's memory. */
static int consume(struct repl_store_op *op, struct model_source *source, struct base_err *err)
{
    struct repli_paxos_request *request = BASE_CONTAINER(op, struct repli_paxos_request, store_op);
    /* Only a scan is limited. Rows that are named by their keys are read whatever their size. */
    const struct model_page_limits limits = {
        UINT64_MAX, UINT64_MAX,
        model_command_names_rows(op->cmd) ? UINT64_MAX : REPLI_PAXOS_READ_BYTES_MAX, true};
    struct model_page_end end;
    struct base_buf page;
    struct model_overwrite_watch watch; /* a tombstone that the page omits still hides writes */

    if (request->phase == REQUEST_READS_DONE)
        return repli_paxos_get_done_ballot(source, request->cmd.now_s, &request->stored_done_ballot,
                                           err);
    if (request->phase == REQUEST_READS_SUMMARY)
        return model_overwrite_summarize(request->table, &request->footprint, source,
                                         request->since_us, &request->arena,
                                         &request->promise.summary, err);

    model_overwrite_watch(&watch, source);
    base_buf_init(&page, REPLI_BODY_SIZE_MAX);
    int rc = model_page_write_needed(&watch.source, &request->cmd, request->gc_before_s, &limits,
                                     &page, err);
    if (rc == BASE_OK && (!model_page_check(base_buf_view(&page), false, &end) || end.more))
        rc = base_err_set(err, BASE_E_LIMIT, REPLI_PAXOS_READ_TOO_LARGE);
    if (rc == BASE_OK && request->has_reads)
        rc = base_buf_put_bytes(&request->page, base_buf_view(&page));

    request->page_count++;
    if (watch.stats.ts_max > request->promise.newest_us)
        request->promise.newest_us = watch.stats.ts_max;
    if (request->has_reads)
        base_buf_fini(&page);
    else
        request->page = page; /* conditions take only this one read */
    return rc;
}

static void on_read_done(struct repl_store_op *op);

/* Submits the read in `cmd` to the store. */
static enum repl_progress submit_read(struct repl *repl, struct repli_paxos_request *request)
{
    const struct model_mutation *m = &request->footprint;
    repli_store_op_init(&request->store_op, REPL_STORE_READ, on_read_done);
    request->store_op.cmd = &request->cmd;
    request->store_op.consume = consume;
    request->store_op.is_short = !(request->phase == REQUEST_READS_SUMMARY &&
                                   (m->range_count || !model_deletion_is_none(m->deletion)));
    request->store_op.accepted_epoch = request->epoch;
    request->store_op.salvage = request->phase == REQUEST_READS_DONE && repl->is_abstaining;
    request->store_op.timeout_ns = repl->config.write_timeout_ns;
    request->store_op.deadline_ns = request->in ? request->in->deadline_ns : 0;
    request->store_op.is_continuation = request->page.len > REPLI_RESERVATION_MIN;
    return repli_store_submit(repl, &request->store_op);
}

/* Builds the read for the summary, for the next read command, or for the rows that the conditions
 * and the mutation refer to. */
static int build_rows_read(struct repl *repl, struct repli_paxos_request *request,
                           struct base_err *err)
{
    const struct repli_instance *i = request->instance;
    const struct model_table *table = model_schema_table_by_id(repl->schema, i->table_id);
    struct model_command command = {.cmd = MODEL_READ_INIT};
    struct base_slice bytes;
    int rc = BASE_OK;

    if (!table) /* dropped while the request waited */
        return base_err_set(err, BASE_E_NOTFOUND, "the table was dropped");

    if (request->phase == REQUEST_READS_SUMMARY) {
        rc = model_overwrite_find_slices(&request->footprint, 1, &request->arena,
                                         &command.cmd.slices);
    } else if (request->has_reads) {
        rc = base_get_bytes(&request->read_spec_left, &bytes)
                 ? model_command_decode(bytes, &request->arena, &command, err)
                 : BASE_E_CORRUPT;
    } else {
        request->read_spec_left = base_reader((struct base_slice){0});
        rc = model_conditions_compute_slices(&request->arena, request->read_spec, request->mutation,
                                             &command.cmd.slices, err);
    }

    request->cmd = command.cmd;
    request->cmd.reversed = false;
    request->cmd.table_id = i->table_id;
    request->cmd.pkey = repli_instance_pkey(i);
    request->cmd.epoch = repl_epoch(repl);
    request->cmd.now_s = repli_now_s(repl);
    request->gc_before_s = repli_gc_before(repl, table, request->cmd.now_s);
    return rc;
}

/* Builds the next read of a PREPARE: the rows, then the summary, then the last done ballot. Sets
 * *any to false if none is left. */
static int build_next_read(struct repl *repl, struct repli_paxos_request *request, bool *any,
                           struct base_err *err)
{
    *any = true;
    if (base_reader_left(&request->read_spec_left) > 0)
        return build_rows_read(repl, request, err);

    /* A summary needs a read of its own. For a lightweight transaction, the page just read already
     * covers the rows that the mutation writes, so that read is skipped if the page's highest
     * timestamp rules out a conflict. A footprint lacks the mutation's timestamps, of which the
     * request has the lowest. */
    int64_t since_us;
    if (request->phase == REQUEST_READS_ROWS && request->needs_summary && request->promise.agreed &&
        (request->has_reads || request->promise.newest_us >= request->since_us ||
         model_overwrite_find_drop_time(request->table, 0) >= request->since_us ||
         repli_lwt_may_conflict(request->table, &request->footprint, request->promise.newest_us,
                                &since_us))) {
        repli_request_set_phase(repl, request, REQUEST_READS_SUMMARY, "timestamps may conflict");
        return build_rows_read(repl, request, err);
    }

    *any = request->deep && request->phase != REQUEST_READS_DONE;
    if (!*any)
        return BASE_OK;
    repli_request_set_phase(repl, request, REQUEST_READS_DONE, "the round is deep");
    return repli_paxos_build_done_read(&request->arena, &request->table_id,
                                       repli_instance_pkey(request->instance), repli_now_s(repl),
                                       &request->cmd);
}

static void send_durable_promise(struct repl *repl, struct repli_sync *sync, int rc)
{
    struct repli_paxos_request *request = BASE_CONTAINER(sync, struct repli_paxos_request, sync);

    if (repl->closing) /* a response would let a local proposal continue */
        repli_request_drop(repl, request);
    else if (rc == BASE_OK)
        repli_request_respond(repl, request, "the accepted value is durable");
    else
        repli_request_fail(repl, request, rc, "cannot sync the commit log");
}

/* Performs the remaining reads of a PREPARE and sends the response. */
static void continue_prepare(struct repl *repl, struct repli_paxos_request *request)
{
    struct base_err err = {0};
    bool any = true;
    int rc = BASE_OK;
    while (rc == BASE_OK && any) {
        rc = build_next_read(repl, request, &any, &err);
        if (rc != BASE_OK || !any)
            break;
        if (submit_read(repl, request) == REPL_PENDING)
            return;
        rc = request->store_op.rc;
        err = request->store_op.err;
    }
    if (rc != BASE_OK) {
        repli_request_fail(repl, request, rc, err.text);
        return;
    }

    /* A later ballot may have written the partition between two of the reads.
     *
     * Safeguard NO_REPAIR_OVERLAP: Rows that overlap a repair are returned only if the promise
     * still stands, because the repair may have copied a part of a later ballot's value. */
    const bool overlaps_repair = request->undecided_repairs != repl->undecided_repairs;
    if (request->page_count > (overlaps_repair ? 0u : 1u) &&
        request->instance->promised != request->ballot) {
        repli_request_reject(repl, request, request->instance->promised,
                             "the promise was superseded during the reads");
        return;
    }

    request->promise.page = base_buf_view(&request->page);
    request->promise.has_pages = request->has_reads;
    if (request->allows_digest && repli_is_large_page(repl, request->page.len)) {
        model_page_digest(request->promise.page, request->digest);
        request->promise.page = base_slice(request->digest, sizeof request->digest);
        request->promise.is_digest = true;
    }

    /* Safeguard NO_DONE_RECORD: A deep promise reports the done ballot on disk, which shows the
     * proposer that an older value is obsolete. */
    if (request->promise.done < request->stored_done_ballot)
        request->promise.done = request->stored_done_ballot;

    /* Safeguard NO_SYNC_BEFORE_PROMISE: A promise reports a value as written only after that write
     * is synced, because the proposer may then replace the value (invariant 7 of acceptor.c). */
    if (request->promise.accepted && request->promise.written &&
        request->instance->synced != request->promise.accepted) {
        repli_request_set_phase(repl, request, REQUEST_SYNCS, "the value's write is not durable");
        repli_sync_local(repl, &request->sync, send_durable_promise);
    } else {
        repli_request_respond(repl, request, "the reads are complete");
    }
}

static void on_read_done(struct repl_store_op *op)
{
    struct repli_paxos_request *request = BASE_CONTAINER(op, struct repli_paxos_request, store_op);
    if (op->rc == BASE_OK)
        continue_prepare(op->repl, request);
    else
        repli_request_fail(op->repl, request, op->rc, op->err.text);
}

void repli_request_read_rows(struct repl *repl, struct repli_paxos_request *request)
{
    BASE_ASSERT(request->promise.agreed != request->promise.rows_only);
    BASE_ASSERT(!request->promise.agreed || request->instance->promised == request->ballot);

    repli_request_set_phase(repl, request, REQUEST_READS_ROWS,
                            request->promise.agreed ? "the ballot is promised"
                                                    : "another proposer is ahead");
    request->read_spec_left = base_reader(request->read_spec);
    request->undecided_repairs = repl->undecided_repairs;
    continue_prepare(repl, request);
}
