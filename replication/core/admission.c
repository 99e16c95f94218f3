/* Admission control for requests, and accounting of pending store operations. */
#include "model/row/read.h"
#include "model/schema/schema.h"
#include "replication/core/core.h"
#include "replication/core/request_counts.h"
#include "replication/core/reservations.h"
#include "replication/core/space.h"
#include "replication/core/subsystem.h"
#include "replication/replication.h"
#include "ring/members.h"

#define COST_MAX ((size_t)32 << 20)
#define LARGE_BYTES_MIN ((size_t)64 << 10)
#define IDLE_AFTER_NS UINT64_C(500000000)
#define STORE_READ_COPIES 2 /* of a row: the store's, and that of the submitter */

static size_t get_cost(size_t bytes)
{
    return bytes < COST_MAX ? bytes : COST_MAX;
}

void repli_admit_unconditionally(struct repl *repl, size_t bytes)
{
    repl->stats.requests_in_flight++;
    repl->stats.requests_in_flight_bytes += get_cost(bytes);
    repl->large_request_bytes += bytes < LARGE_BYTES_MIN ? 0 : get_cost(bytes);
}

bool repli_admit(struct repl *repl, size_t bytes)
{
    REPLI_EACH_SUBSYSTEM (repl, subsystem, on_request)
        subsystem->on_request(repl);

    /* Small requests may always use a quarter of the limit, so that large ones cannot exclude
     * them. */
    const uint64_t total = repl->stats.requests_in_flight_bytes + get_cost(bytes);
    const uint64_t max = repl->config.requests_max_bytes;
    const bool has_share = bytes < LARGE_BYTES_MIN && total - repl->large_request_bytes <= max / 4;
    if (total > max && !has_share && repl->stats.requests_in_flight > 0) {
        repl->stats.overloaded++;
        return false;
    }
    repli_admit_unconditionally(repl, bytes);
    return true;
}

void repli_release_admission(struct repl *repl, size_t bytes)
{
    BASE_ASSERT(repl->stats.requests_in_flight > 0 &&
                repl->stats.requests_in_flight_bytes >= get_cost(bytes));
    repl->stats.requests_in_flight--;
    repl->stats.requests_in_flight_bytes -= get_cost(bytes);
    repl->large_request_bytes -= bytes < LARGE_BYTES_MIN ? 0 : get_cost(bytes);
}

bool repli_is_serving_clients(const struct repl *repl)
{
    return repl->served_ns && repli_now(repl) - repl->served_ns < IDLE_AFTER_NS;
}

void repl_count_write(struct repl *repl, int rc, bool is_conditional, uint64_t elapsed_ns)
{
    struct repl_stats *stats = &repl->stats;
    repl->served_ns = repli_now(repl);
    stats->write_timeouts += rc == BASE_E_TIMEOUT;
    stats->write_failures += rc == BASE_E_UNKNOWN;
    stats->write_unavailables += rc == BASE_E_UNAVAILABLE;

    if (is_conditional && rc != BASE_E_UNAVAILABLE) {
        stats->conditional_writes++;
        base_histogram_add(&stats->conditional_latency, elapsed_ns / 1000);
    } else {
        stats->writes++;
        base_histogram_add(&stats->write_latency, rc == BASE_E_UNAVAILABLE ? 0 : elapsed_ns / 1000);
    }
}

void repli_count_write_result(struct repl *repl, int rc, struct base_histogram *latency,
                              uint64_t started_ns)
{
    repl_count_write(repl, rc, latency != &repl->stats.write_latency,
                     repli_precise_now(repl) - started_ns);
    BASE_ASSERT(repl->client_requests > 0);
    repl->client_requests--;
}

static const char *get_trace_name(const struct repl_store_op *op)
{
    return op->kind == REPL_STORE_WRITE ? "WRITE" : op->kind == REPL_STORE_READ ? "READ" : "STORE";
}

/* Undoes the accounting of repli_store_submit() and restores the submitter's `done`. While Paxos
 * has proposals that are not in the store yet, it is notified of each write, which may
 * concern one of them. */
static void finish_store_op(struct repl *repl, struct repl_store_op *op)
{
    if (BASE_UNLIKELY(op->observer))
        repli_trace_response(repl, op->observer, get_trace_name(op), repl->config.host_id, op->rc);
    BASE_ASSERT(repl->store_ops > 0 && (op->kind != REPL_STORE_WRITE || repl->store_writes > 0));
    repl->store_ops--;
    repl->store_writes -= op->kind == REPL_STORE_WRITE;
    repl->writes_before_move -=
        op->kind == REPL_STORE_WRITE && op->epoch < repl->ring->placement_epoch;
    repl->writes_before_views -= op->kind == REPL_STORE_WRITE && op->epoch < repl->views_epoch;
    op->done = op->submitter_done;
    repli_release_reservation(repl, &op->memory);
    if (BASE_UNLIKELY(repl->undecided || repl->standing_count) && op->kind == REPL_STORE_WRITE &&
        (op->rc == BASE_OK || !op->includes_view_updates))
        repl->paxos_hooks->written(repl, op->group, op->rc);
}

static void store_op_done(struct repl_store_op *op)
{
    struct repl *repl = op->repl;
    repli_event_begin(repl);
    finish_store_op(repl, op);
    uint64_t observer = repl_trace_observer_set(repl, op->observer);
    op->done(op);
    repl_trace_observer_set(repl, observer);
    repli_event_end(repl);
}

/* Returns whether the operation accesses the data of user tables. Such operations are refused while
 * this node runs on an old copy of its data directory (`repl->is_too_old`), whose rows may have
 * been deleted since. Reads and writes of internal tables are allowed, and so is importing blocks
 * from other replicas. */
static bool touches_user_table(const struct repl *repl, const struct repl_store_op *op)
{
    struct base_reader in = base_reader(op->group);
    struct model_mutation m;
    if (op->kind == REPL_STORE_READ)
        return model_schema_table_by_id(repl->schema, op->cmd->table_id) != NULL;
    if (op->kind == REPL_STORE_BLOCKS)
        return op->blocks->step == REPL_BLOCKS_EXPORT || op->blocks->step == REPL_BLOCKS_READ;
    if (op->kind != REPL_STORE_WRITE)
        return true;
    while (base_reader_left(&in) > 0 && model_mutation_decode(&in, &m))
        if (model_schema_table_by_id(repl->schema, m.table_id))
            return true;
    return false;
}

/* Passes a read that has waited for memory to the store, unless it is no longer needed. */
static void submit_granted_read(struct repl *repl, struct repl_reservation *memory)
{
    struct repl_store_op *op = BASE_CONTAINER(memory, struct repl_store_op, memory);
    if (repl->closing)
        op->unwanted = true;
    if (repl_store_op_is_obsolete(op, repli_now(repl)) ||
        repl->ports.store->ops->submit(repl->ports.store, op) == REPL_DONE)
        store_op_done(op);
}

/* Reserves memory for the rows that a read may meet. Returns false if the read has to wait. */
static bool reserve_for_read(struct repl *repl, struct repl_store_op *op)
{
    const size_t bytes = STORE_READ_COPIES * repli_estimate_row_size(repl, op->cmd);
    if (!op->is_continuation)
        return repli_reserve(repl, &op->memory, bytes);

    repli_reserve_unconditionally(repl, &op->memory, bytes);
    return true;
}

bool repl_store_op_is_obsolete(struct repl_store_op *op, uint64_t now_ns)
{
    if (atomic_load_explicit(&op->unwanted, memory_order_relaxed))
        op->rc = base_err_set(&op->err, BASE_E_CLOSED, "the request was cancelled");
    else if (op->deadline_ns && now_ns >= op->deadline_ns)
        op->rc = base_err_set(&op->err, BASE_E_TIMEOUT, "the request expired before it was read");
    else
        return false;
    return true;
}

enum repl_progress repli_store_submit(struct repl *repl, struct repl_store_op *op)
{
    BASE_ASSERT(repl->ports.store && op->done != store_op_done);
    repl->store_ops++;
    repl->store_writes += op->kind == REPL_STORE_WRITE;

    /* Safeguard NO_REPAIR_OVERLAP: Repairs are counted while any value is undecided, so that a read
     * can detect that it may have seen a part of one. */
    repl->undecided_repairs += repl->undecided && (op->is_repair || op->is_streamed);
    op->repl = repl;
    op->epoch = repl_epoch(repl);
    if (op->kind == REPL_STORE_WRITE && !op->accepted_epoch)
        op->accepted_epoch = op->epoch;
    op->submitter_done = op->done;
    op->done = store_op_done;
    op->observer = repl->observer;
    op->memory = (struct repl_reservation){.granted = submit_granted_read, .is_for_store = true};
    if (BASE_UNLIKELY(op->observer))
        repli_trace_request(repl, op->observer, get_trace_name(op), repl->config.host_id);
    if (BASE_UNLIKELY(repl->undecided) && op->kind == REPL_STORE_WRITE &&
        !op->includes_view_updates)
        op->is_owed |= repl->paxos_hooks->writing(repl, op->group);
    if (BASE_UNLIKELY(repl->is_too_old) && touches_user_table(repl, op)) {
        op->rc = base_err_set(&op->err, BASE_E_UNAVAILABLE,
                              "this replica's data is too old and has not been rebuilt yet");
        finish_store_op(repl, op);
        return REPL_DONE;
    }

    if ((op->rc = repli_check_op_space(repl, op)) != BASE_OK) {
        finish_store_op(repl, op);
        return REPL_DONE;
    }

    if (op->deadline_ns && repl_store_op_is_obsolete(op, repli_now(repl))) {
        finish_store_op(repl, op);
        return REPL_DONE;
    }
    if (op->kind == REPL_STORE_READ && !reserve_for_read(repl, op))
        return REPL_PENDING;

    bool views =
        op->kind == REPL_STORE_WRITE && repl->schema->view_count && !op->includes_view_updates;
    enum repl_progress progress = BASE_UNLIKELY(views)
                                      ? repl->views_submit(repl, op)
                                      : repl->ports.store->ops->submit(repl->ports.store, op);
    if (progress == REPL_DONE)
        finish_store_op(repl, op);
    return progress;
}

void repli_store_run(struct repl *repl, struct repl_store_op *op)
{
    op->repl = repl;
    if (op->rc != BASE_OK || repli_store_submit(repl, op) == REPL_DONE)
        op->done(op);
}

void repli_store_read(struct repl *repl, struct repl_store_op *op, const struct model_read *cmd,
                      int (*consume)(struct repl_store_op *, struct model_source *,
                                     struct base_err *),
                      void (*done)(struct repl_store_op *op))
{
    op->kind = REPL_STORE_READ;
    op->cmd = cmd;
    op->consume = consume;
    op->done = done;
    repli_store_run(repl, op);
}

void repli_store_write(struct repl *repl, struct repl_store_op *op, const struct base_buf *group,
                       size_t count, enum repl_durability durability,
                       void (*done)(struct repl_store_op *op))
{
    op->kind = REPL_STORE_WRITE;
    op->group = base_buf_view(group);
    op->mutation_count = count;
    op->durability = durability;
    op->timeout_ns = repl->config.write_timeout_ns;
    op->done = done;
    repli_store_run(repl, op);
}
