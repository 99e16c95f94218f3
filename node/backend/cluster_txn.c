/* Transactions in a cluster, executed on the loop thread. A transactional table is one whose
 * `transactional_mode` enables serializable transactions. A plain write to such a table runs as a
 * transaction without reads, so that it cannot come between another transaction's read and write.
 *
 * Invariants:
 *  1. A transaction has at most one mutation per partition. The mutations that SQL buffered row by
 *     row are merged.
 *  2. A logged write is a single transaction or is rejected. An unlogged write of many partitions
 *     is split into consecutive transactions. */
#include "base/consistency.h"
#include "model/row/mutation.h"
#include "model/row/transaction.h"
#include "model/schema/schema.h"
#include "node/backend/backends.h"
#include "node/backend/ticket.h"
#include "node/client.h"
#include "node/cluster/cluster.h"
#include "node/core/core.h"
#include "node/os/host.h"
#include "replication/core/request_counts.h"
#include "replication/replication.h"

#include <semaphore.h>

/* Replaces the outcome of a write that raced with DROP TABLE by INVALID. Such a write can fail in
 * many ways, depending on which node learned of the drop first. INVALID is what the client would
 * have received had it sent the write a moment later. */
static void fail_as_dropped(struct repl_outcome *outcome)
{
    outcome->repeat_safe = false;
    outcome->rc = base_err_set(&outcome->err, BASE_E_INVALID,
                               "the table does not exist: it was dropped while the write was in "
                               "progress (a batch may have been applied to its other tables)");
}

static bool is_dropped(struct node *node, struct base_uuid table_id)
{
    struct model_schema *schema = node_schema(node);
    const bool dropped = !model_schema_table_by_id(schema, table_id);
    model_schema_release(schema);
    return dropped;
}

void nodei_write_check_dropped(struct node *node, struct repl_write *write)
{
    struct base_reader in = base_reader(write->spec.mutations);
    struct model_mutation m;
    if (write->outcome.rc == BASE_OK || write->outcome.rc == BASE_E_CONDITION)
        return;
    bool dropped = write->outcome.rc == BASE_E_NOTFOUND;
    for (unsigned i = 0; i < write->outcome.failures && i < REPL_FAILED_MAX; i++)
        dropped |= write->outcome.failed[i].rc == BASE_E_NOTFOUND;
    while (!dropped && base_reader_left(&in) && model_mutation_decode(&in, &m))
        dropped = is_dropped(node, m.table_id);
    if (dropped)
        fail_as_dropped(&write->outcome);
}

void nodei_transaction_check_dropped(struct node *node, struct repl_transaction *t)
{
    for (size_t i = 0; t->outcome.rc != BASE_OK && i < t->spec->partition_count; i++)
        if (is_dropped(node, t->spec->partitions[i].table_id))
            fail_as_dropped(&t->outcome);
}

/* Plain reads. */

int nodei_get_read_consistency(const struct model_table *table, const struct model_read *cmd,
                               int consistency)
{
    if (BASE_LIKELY(!table->options.transactional))
        return consistency;
    if (cmd->pkey.len)
        return BASE_CL_SERIAL;
    return consistency == BASE_CL_ALL ? consistency : BASE_CL_QUORUM;
}

/* Plain writes. */

/* A plain write that is executed as one or more transactions. */
struct transactional_write {
    struct repl_transaction transaction;
    struct model_transaction spec;
    struct model_transaction_partition *partitions; /* of `spec` */
    struct node_cluster *cluster;
    struct repl_write *write;
    struct base_arena arena;    /* holds the decoded mutations and the partition list */
    struct model_mutation *all; /* sorted by partition */
    size_t count, next;         /* next: index at which the next transaction starts */
    struct base_buf mutations;  /* of the current transaction */
    bool has_committed;         /* an earlier transaction of this write has committed */
};

int nodei_compare_partitions(const void *a, const void *b)
{
    const struct model_mutation *x = a, *y = b;
    int c = memcmp(x->table_id.bytes, y->table_id.bytes, sizeof x->table_id.bytes);
    return c ? c : base_slice_compare(x->pkey, y->pkey);
}

int node_sort_mutations(const struct model_write *spec, struct base_arena *arena,
                        struct model_mutation **out)
{
    struct base_reader in = base_reader(spec->mutations);
    struct model_mutation *all = base_arena_alloc(arena, spec->mutation_count * sizeof *all);
    if (!all)
        return BASE_E_NOMEM;
    for (size_t i = 0; i < spec->mutation_count; i++)
        if (!model_mutation_decode(&in, &all[i]))
            return BASE_E_CORRUPT;
    qsort(all, spec->mutation_count, sizeof *all, nodei_compare_partitions);
    *out = all;
    return BASE_OK;
}

int node_merge_partition(const struct model_mutation *all, size_t count, size_t *at,
                         struct base_buf *out, struct base_arena *scratch)
{
    const struct model_mutation *first = &all[*at];
    size_t n = 1;
    while (*at + n < count && nodei_compare_partitions(first, first + n) == 0)
        n++;
    *at += n;
    return model_mutation_put_merged(out, first, n, scratch);
}

static void finish_write(struct transactional_write *p)
{
    struct repl_write *write = p->write;
    struct repl_outcome *outcome = &write->outcome;
    /* If an earlier transaction of this write has committed, part of the write is stored. An error
     * that promises that nothing was written would be wrong, so report UNKNOWN instead. */
    if (outcome->rc != BASE_OK && p->has_committed &&
        base_err_outcome(outcome->rc) != BASE_OUTCOME_MAYBE)
        outcome->rc =
            base_err_wrap(&outcome->err, BASE_E_UNKNOWN,
                          "partial write: earlier partitions remain written; for the rest");
    base_buf_fini(&p->mutations);
    base_arena_fini(&p->arena);
    free(p);
    write->done(write);
}

/* The transaction's `decide` callback. It supplies the collected mutations unconditionally. */
static int supply_mutations(struct model_transaction *t, struct base_err *err)
{
    const struct transactional_write *p = t->ctx;
    (void)err;
    t->mutations = base_buf_view(&p->mutations);
    t->mutation_count = t->partition_count;
    return BASE_OK;
}

/* Collects the mutations of the next transaction, up to the limit on its partitions. */
static int collect_mutations(struct transactional_write *p)
{
    struct base_arena scratch;
    int rc = BASE_OK;
    p->spec.partition_count = 0;
    base_buf_reset(&p->mutations);
    base_arena_init(&scratch);
    while (rc == BASE_OK && p->next < p->count &&
           p->spec.partition_count < MODEL_TRANSACTION_PARTITIONS_MAX) {
        const struct model_mutation *first = &p->all[p->next];
        p->partitions[p->spec.partition_count++] =
            (struct model_transaction_partition){first->table_id, first->pkey};
        rc = node_merge_partition(p->all, p->count, &p->next, &p->mutations, &scratch);
    }
    base_arena_fini(&scratch);
    p->spec.footprint = base_buf_view(&p->mutations);
    return rc;
}

static void start_next_transaction(struct transactional_write *p)
{
    struct repl_outcome *outcome = &p->write->outcome;
    int rc = collect_mutations(p);
    if (rc == BASE_OK && p->next < p->count && p->write->spec.logged)
        rc = base_err_set(
            &outcome->err, BASE_E_INVALID,
            "a write to transactional tables is limited to %zu partitions; commit more often",
            p->spec.partition_count);
    if (rc == BASE_OK) {
        repl_transaction_start(p->cluster->repl, &p->transaction);
        return;
    }
    outcome->rc = rc;
    finish_write(p);
}

static void transaction_done(struct repl_transaction *t)
{
    struct transactional_write *p = BASE_CONTAINER(t, struct transactional_write, transaction);
    nodei_transaction_check_dropped(p->cluster->node, t);
    p->write->outcome = t->outcome;
    p->has_committed |= t->outcome.rc == BASE_OK;
    if (t->outcome.rc == BASE_OK && p->next < p->count)
        start_next_transaction(p);
    else
        finish_write(p);
}

static void write_as_transaction(struct node_cluster *cluster, struct repl_write *write)
{
    struct transactional_write *p = calloc(1, sizeof *p);
    if (!p) {
        write->outcome.rc = BASE_E_NOMEM;
        write->done(write);
        return;
    }

    p->transaction = (struct repl_transaction){.spec = &p->spec, .done = transaction_done};
    p->spec = (struct model_transaction){.keeps_timestamps = write->spec.keeps_timestamps,
                                         .consistency = write->spec.consistency,
                                         .decide = supply_mutations,
                                         .ctx = p};
    p->cluster = cluster;
    p->write = write;

    base_arena_init(&p->arena);
    base_buf_init(&p->mutations, SIZE_MAX / 2);
    p->count = write->spec.mutation_count;
    p->partitions = base_arena_alloc(&p->arena, p->count * sizeof *p->partitions);
    p->spec.partitions = p->partitions;

    write->outcome.rc =
        p->partitions ? node_sort_mutations(&write->spec, &p->arena, &p->all) : BASE_E_NOMEM;
    if (write->outcome.rc == BASE_OK)
        start_next_transaction(p);
    else
        finish_write(p);
}

/* Returns true if `spec` is an unconditional write that includes a transactional table. */
static bool is_transactional(const struct node_cluster *cluster, const struct model_write *spec)
{
    const struct model_schema *schema = repl_schema(cluster->repl);
    struct base_reader in = base_reader(spec->mutations);
    struct model_mutation m;
    if (BASE_LIKELY(!atomic_load_explicit(&cluster->node->transactional, memory_order_relaxed)) ||
        spec->condition.len)
        return false;
    for (size_t i = 0; i < spec->mutation_count && model_mutation_decode(&in, &m); i++) {
        const struct model_table *table = model_schema_table_by_id(schema, m.table_id);
        if (table && table->options.transactional)
            return true;
    }
    return false;
}

void nodei_write_start(struct node_cluster *cluster, struct repl_write *write)
{
    if (BASE_UNLIKELY(is_transactional(cluster, &write->spec)))
        write_as_transaction(cluster, write);
    else
        repl_write_start(cluster->repl, write);
}

/* Blocking transactions for sessions. */

struct transaction_call {
    struct nodei_loop_call loop;
    struct nodei_ticket ticket;
    struct repl_transaction repl;
};

static void call_done(struct repl_transaction *repl)
{
    struct transaction_call *call = BASE_CONTAINER(repl, struct transaction_call, repl);
    nodei_ticket_end(&call->ticket, true);
    nodei_transaction_check_dropped(call->loop.cluster->node, repl);
    if (repl->is_in_series)
        net_loop_defer_hooks(call->loop.cluster->loop);
    sem_post(&call->loop.done);
}

static void start_call(struct nodei_ticket *ticket, bool is_refused)
{
    struct transaction_call *call = BASE_CONTAINER(ticket, struct transaction_call, ticket);
    if (is_refused)
        call_done(&call->repl);
    else
        repl_transaction_start(call->loop.cluster->repl, &call->repl);
}

static void submit_call(struct net_task *task)
{
    nodei_ticket_submit(&BASE_CONTAINER(task, struct transaction_call, loop.task)->ticket);
}

static void cancel_call(void *arg, struct repl *repl)
{
    struct transaction_call *call = arg;
    if (!call->ticket.inner.queue) {
        repl_transaction_cancel(repl, &call->repl);
        return;
    }

    call->repl.outcome.rc =
        base_err_set(&call->repl.outcome.err, BASE_E_INTERRUPTED, "interrupted");
    call_done(&call->repl);
}

/* Runs the transaction on the loop, which uses the caller's memory until it ends. An interrupt
 * therefore only cancels it, which has no effect once it has proposed its writes. */
static void run_call(struct node_session *session, struct transaction_call *call)
{
    struct node_cluster *cluster = call->loop.cluster = session->node->cluster;
    bool is_cancelled = false;
    sem_init(&call->loop.done, 0, 0);
    net_loop_post_awaited(cluster->loop, &call->loop.task);

    for (uint64_t poll_ns = session->interrupted ? node_get_next_poll_ns(0) : UINT64_MAX;
         !net_loop_await(cluster->loop, &call->loop.done, poll_ns);
         poll_ns = node_get_next_poll_ns(poll_ns))
        if (!is_cancelled && nodei_interrupted(session))
            is_cancelled = node_run_on_loop(session->node, cancel_call, call, NULL) == BASE_OK;
    sem_destroy(&call->loop.done);
}

/* Runs a transaction. After UNAVAILABLE, a coordinator-only node refreshes the members' liveness
 * and tries once more. */
int nodei_transact_in_cluster(struct node_session *session, struct model_transaction *spec,
                              struct base_err *err)
{
    for (bool is_retry = false;; is_retry = true) {
        struct transaction_call call = {.loop.task.run = submit_call,
                                        .repl = {.spec = spec, .done = call_done}};

        /* A transaction with a hold continues a round of Paxos, and must not wait. */
        nodei_ticket_init(&call.ticket, session,
                          spec->partition_count && !spec->hold ? &spec->partitions->table_id : NULL,
                          NODEI_TICKET_PAXOS, &call.repl.outcome, start_call);
        run_call(session, &call);

        /* A node that shuts down may have proposed the writes, so nobody may send them again. */
        if (call.repl.outcome.rc == BASE_E_CLOSED && spec->mutation_count)
            return base_err_set(err, BASE_E_UNKNOWN, "%s", call.repl.outcome.err.text);
        if (is_retry || call.repl.outcome.rc != BASE_E_UNAVAILABLE ||
            !(repl_is_optional_hold(spec) ? nodei_refresh_liveness(session)
                                          : nodei_prepare_write_retry(session, BASE_E_UNAVAILABLE)))
            return nodei_copy_error(&call.repl.outcome, err);
    }
}
