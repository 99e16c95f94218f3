/* Moves the buffered writes of a large transaction to a spill (node/buffer/spill.h).
 *
 * The position of a mutation in the spill is the number of the transaction's mutations before it,
 * which is also what a savepoint records.
 *
 * A transaction first spills when its buffer is full, so one that fits behaves the same on every
 * backend and with every kind of table. There is one exception. A transaction that reads also has
 * an overlay, which is several times as large as the buffer. It spills earlier, provided that the
 * schema has no table that it could then no longer use. */
#include "node/buffer/spill.h"

#include "lsm/spill/spill.h"
#include "model/row/mutation.h"
#include "model/schema/schema.h"
#include "node/backend/backend.h"
#include "node/client.h"
#include "node/core/core.h"
#include "node/session/write_checks.h"

/* Runs cannot be merged across a savepoint, so each one that follows a write adds runs for
 * every read to search. */
#define SAVEPOINTS_MAX 100
/* A transaction that reads spills at transaction_size_max divided by this. */
#define READER_DIVISOR 4
#define CACHE_SIZE_MIN (1u << 20)

struct lsm_spill *nodei_spill_new(const struct node *node)
{
    char dir[NODE_PATH_LEN_MAX + sizeof "/store"];
    snprintf(dir, sizeof dir, "%s/store", node->dir);
    const size_t cache_size = node->settings.transaction_size_max / 2;
    const struct lsm_spill_options options = {
        .fs = node->fs,
        .random = node->random,
        .store_dir = dir,
        .cache_size_max = cache_size > CACHE_SIZE_MIN ? cache_size : CACHE_SIZE_MIN,
        .filter_size_max = node->settings.filter_memory};
    return lsm_spill_new(&options);
}

/* What prevents spilling. */

/* Returns LIMIT if a write to `table` must read the stored data when it commits. `table` is NULL if
 * it was dropped, which the commit reports. */
static int check_table(const struct node *node, const struct model_table *table,
                       struct base_err *err)
{
    if (!table)
        return BASE_OK;
    const char *property = table->view_count                 ? "has a materialized view"
                           : table->options.transactional    ? "is transactional"
                           : model_table_has_counters(table) ? "has counters"
                                                             : NULL;
    return property ? nodei_report_size_exceeded(node, err, "%.*s.%.*s %s",
                                                 BASE_SLICE_ARG(table->keyspace),
                                                 BASE_SLICE_ARG(table->name), property)
                    : BASE_OK;
}

int nodei_spill_check_tables(const struct node *node, const struct model_schema *schema,
                             const struct lsm_spill *spill, struct base_err *err)
{
    size_t count;
    const struct lsm_spill_run *runs = lsm_spill_get_runs(spill, &count);
    for (size_t i = 0; i < count; i++)
        BASE_TRY(check_table(node, model_schema_table_by_id(schema, runs[i].table_id), err));
    return BASE_OK;
}

static int check_buffered_tables(struct node_session *session, struct base_err *err)
{
    struct model_schema *schema = node_schema(session->node);
    struct base_reader in = base_reader(base_buf_view(&session->txn.buf));
    struct base_uuid verified = {{0}};
    struct model_mutation m;
    int rc = BASE_OK;
    while (rc == BASE_OK && base_reader_left(&in) && model_mutation_decode(&in, &m)) {
        if (!base_uuid_equal(m.table_id, verified))
            rc = check_table(session->node, model_schema_table_by_id(schema, m.table_id), err);
        verified = m.table_id;
    }
    model_schema_release(schema);
    return rc;
}

/* The distinct, nonzero positions of a transaction's open savepoints, in ascending order. */
struct savepoints {
    uint64_t positions[SAVEPOINTS_MAX];
    size_t count;
};

static int list_savepoints(const struct node_session *session, struct savepoints *out,
                           struct base_err *err)
{
    const struct nodei_txn *txn = &session->txn;
    uint64_t last = 0;
    out->count = 0;
    for (size_t i = 0; i < txn->savepoint_count; i++) {
        if (txn->savepoints[i].count == last)
            continue;
        if (out->count == SAVEPOINTS_MAX)
            return nodei_report_size_exceeded(
                session->node, err,
                "it has more than %d open savepoints, which RELEASE would close", SAVEPOINTS_MAX);
        last = out->positions[out->count++] = txn->savepoints[i].count;
    }
    return BASE_OK;
}

/* Passes `spill` to the backend, and repeats that if the store has changed owners meanwhile. */
static int commit_at_backend(struct node_session *session, struct lsm_spill *spill,
                             uint8_t order_flags, struct base_err *err)
{
    for (;;) {
        const struct node_backend *backend = session->node->backend;
        if (!backend->commit_spill || !node_is_standalone(session->node))
            return nodei_describe_full_buffer(session, BASE_E_LIMIT, err);
        const int rc = backend->commit_spill(session, spill, order_flags, err);
        if (rc != BASE_E_CLOSED || session->node->backend == backend)
            return rc;
    }
}

/* Returns LIMIT if a transaction that has spilled could not commit after a write to `table`. A
 * daemon may have taken the store over since it began. */
static int check_can_continue(const struct node_session *session, const struct model_table *table,
                              struct base_err *err)
{
    if (!node_is_standalone(session->node))
        return nodei_describe_full_buffer(session, BASE_E_LIMIT, err);
    return check_table(session->node, table, err);
}

int nodei_spill_begin(struct node_session *session, const struct model_table *table,
                      struct base_err *err)
{
    BASE_TRY(commit_at_backend(session, NULL, 0, err));
    BASE_TRY(check_table(session->node, table, err));
    if (!(session->txn.spill = nodei_spill_new(session->node)))
        return base_err_no_memory(err, NULL);
    return BASE_OK;
}

/* Spilling. */

static bool is_uninterrupted(void *session, double fraction)
{
    (void)fraction;
    return !nodei_interrupted(session);
}

struct lsm_wait nodei_spill_make_wait(struct node_session *session)
{
    return (struct lsm_wait){is_uninterrupted, session};
}

/* Writes the buffer as runs. A run ends at each savepoint, and before it takes too much memory. */
static int write_runs(struct node_session *session, const struct savepoints *savepoints,
                      struct base_err *err)
{
    struct nodei_txn *txn = &session->txn;
    struct base_reader in = base_reader(base_buf_view(&txn->buf));
    size_t position = txn->spilled_count, next_savepoint = 0;

    while (base_reader_left(&in)) {
        const size_t first = position;
        const uint8_t *start = in.next;
        while (next_savepoint < savepoints->count && savepoints->positions[next_savepoint] <= first)
            next_savepoint++;
        const uint64_t end =
            next_savepoint < savepoints->count ? savepoints->positions[next_savepoint] : txn->count;

        for (; position < end && (size_t)(in.next - start) < txn->buf.len_max / NODEI_SPILL_DIVISOR;
             position++) {
            struct model_mutation m;
            model_mutation_decode_valid(&in, &m); /* this process encoded it */
            const size_t index = position - txn->spilled_count;
            BASE_TRY(lsm_spill_stage(txn->spill, &m, index < txn->given_count && txn->given[index],
                                     err));
        }

        BASE_ASSERT(position > first);
        BASE_TRY(lsm_spill_flush(txn->spill, first, err));
    }
    return BASE_OK;
}

int nodei_spill_buffer(struct node_session *session, struct base_err *err)
{
    struct nodei_txn *txn = &session->txn;
    const struct lsm_wait wait = nodei_spill_make_wait(session);
    struct savepoints savepoints;

    int rc = check_buffered_tables(session, err);
    if (rc == BASE_OK)
        rc = list_savepoints(session, &savepoints, err);
    /* Merging comes first, so that the new runs can still be told apart after a failure. */
    if (rc == BASE_OK)
        rc = lsm_spill_compact(txn->spill, savepoints.positions, savepoints.count, &wait, err);
    if (rc == BASE_OK)
        rc = write_runs(session, &savepoints, err);

    if (rc == BASE_OK)
        txn->spilled_count = txn->count;
    else
        nodei_spill_rollback(session, txn->spilled_count);
    return rc == BASE_OK || rc == BASE_E_LIMIT
               ? rc
               : base_err_wrap(err, rc, "move the transaction's writes to temporary files in %s",
                               session->node->dir);
}

/* Returns true if a transaction whose buffer is not full should spill for the first time. */
static bool should_spill_early(const struct node_session *session)
{
    const struct nodei_txn *txn = &session->txn;
    return txn->overlay_upto > txn->buf.len_max / READER_DIVISOR && !txn->stays_in_memory &&
           !atomic_load(&session->node->view_count) && !atomic_load(&session->node->transactional);
}

int nodei_spill_if_needed(struct node_session *session, const struct model_table *table, size_t len,
                          bool *has_spilled, struct base_err *err)
{
    struct nodei_txn *txn = &session->txn;
    const size_t size_max = txn->buf.len_max / (txn->spill ? NODEI_SPILL_DIVISOR : 1);
    const bool is_full = txn->buf.len > 0 && txn->buf.len + len > size_max;

    int rc = txn->spill ? check_can_continue(session, table, err) : BASE_OK;
    *has_spilled = false;
    if (rc != BASE_OK || !(is_full || (!txn->spill && should_spill_early(session))))
        return rc;

    if (!txn->spill)
        rc = nodei_spill_begin(session, table, err);
    if (rc == BASE_OK)
        rc = nodei_spill_buffer(session, err);
    *has_spilled = rc == BASE_OK;
    if (rc == BASE_OK || rc == BASE_E_INTERRUPTED)
        return rc;

    /* An early spill is optional, so the transaction continues in memory after its failure. */
    if (!is_full) {
        txn->stays_in_memory = true;
        base_err_clear(err);
        return BASE_OK;
    }
    /* After SQLITE_FULL, SQLITE_IOERR or SQLITE_NOMEM, SQLite would roll back and run the caller's
     * remaining statements in autocommit mode. LIMIT instead aborts the transaction. */
    return rc == BASE_E_LIMIT ? rc
                              : base_err_wrap(err, BASE_E_LIMIT, "cannot continue the transaction");
}

void nodei_spill_rollback(struct node_session *session, size_t count)
{
    struct nodei_txn *txn = &session->txn;
    BASE_ASSERT(txn->spill && count <= txn->spilled_count);
    txn->spilled_count = count;
    if (count > 0) {
        lsm_spill_rollback(txn->spill, count);
        return;
    }
    lsm_spill_release(txn->spill);
    txn->spill = NULL;
}

int nodei_spill_commit(struct node_session *session, uint8_t order_flags, struct base_err *err)
{
    BASE_ASSERT(session->txn.spilled_count == session->txn.count);
    return commit_at_backend(session, session->txn.spill, order_flags, err);
}

size_t node_txn_get_spilled_size_max(const struct node_session *session)
{
    return session->txn.buf.len_max / NODEI_SPILL_DIVISOR;
}
