/* The standalone backend of a session. Uses the node's own store on the caller's thread.
 *
 * Two things are called a transaction. A session transaction (BEGIN ... COMMIT) only buffers writes
 * until it commits. A serializable transaction (`struct model_transaction`) reads, decides and
 * writes in one call of transact(). Below, "transaction" alone means the serializable kind.
 *
 * Invariants:
 *  1. Every write is a commit of node/serial/conflict/, which holds the locks of its partitions. So
 *     the reads of a conditional write, a counter update or a transaction see the present state,
 *     and stay true until it has written. Timestamps are assigned under those locks, and a change
 *     feed has its writes in their order.
 *  2. Inside a session transaction, a condition sees the snapshot and the session's own writes, and
 *     the write is buffered with them. The commit validates what the condition has read.
 *  3. Schema changes are serialized. After an error from the metadata log, nothing has changed. */
#include <unistd.h>

#include "base/consistency.h"
#include "base/timestamp/timestamp.h"
#include "lsm/cdc/changes.h"
#include "lsm/lsm.h"
#include "lsm/prepared.h"
#include "lsm/read/snapshot.h"
#include "lsm/spill/spill.h"
#include "model/row/condition.h"
#include "model/row/counter_add.h"
#include "model/row/mutation.h"
#include "model/row/transaction.h"
#include "model/schema/change.h"
#include "model/schema/guardrails.h"
#include "node/backend/backends.h"
#include "node/buffer/buffer.h"
#include "node/buffer/spill.h"
#include "node/client.h"
#include "node/core/changes_port.h"
#include "node/core/core.h"
#include "node/outbox/outbox.h"
#include "node/prepared/owner.h"
#include "node/serial/commit_order.h"
#include "node/serial/conflict/conflict.h"
#include "node/session/session.h"
#include "node/session/sync.h"

#define WAIT_SLICE_NS 50000000u /* interval between interrupt checks under back-pressure */

/* Returns true if `spec` writes a transactional table. */
static bool writes_transactional_table(struct node *node, const struct model_write *spec)
{
    if (BASE_LIKELY(!atomic_load_explicit(&node->transactional, memory_order_relaxed)))
        return false;

    struct model_schema *schema = node_schema(node);
    struct base_reader in = base_reader(spec->mutations);
    bool is_found = false;
    for (struct model_mutation m; !is_found && model_mutation_decode(&in, &m);) {
        const struct model_table *table = model_schema_table_by_id(schema, m.table_id);
        is_found = table && table->options.transactional;
    }
    model_schema_release(schema);
    return is_found;
}

/* Maintains nodei_shared_state.given_max_us for data that is about to be written. */
static void publish_given_timestamp(struct node *node, int64_t ts_us)
{
    base_timestamp_raise(&node->shared_state->given_max_us, ts_us);
}

/* Writes. Each layer calls the next:
 *  - write_with_retry() locks, and repeats an attempt that a concurrent TRUNCATE has invalidated.
 *  - write_once() makes one attempt as a counter, conditional or plain write.
 *  - write_validated() validates the reads of the transaction, dates the write, and records it if
 *    its table is being pushed.
 *  - write_in_order() adapts the mutations of tables with a change feed.
 *  - write_group() passes the resulting mutations to the store. */

/* Implements node_backend.check_table. Returns NOTFOUND if `table` no longer exists, and sets
 * *durable to whether its keyspace has durable_writes. */
static int check_table(struct node_session *session, const struct model_table *table, bool *durable,
                       struct base_err *err)
{
    struct node_table_ref ref;
    *durable = false;
    BASE_TRY(nodei_store_enter(session, err));
    int rc = node_table_find(session, table, &ref, err);
    node_leave_store(session);
    *durable = rc == BASE_OK && ref.durable;
    return rc;
}

/* Writes one commit log group. Under back-pressure it waits in short slices, so that it can be
 * interrupted and does not block DROP TABLE.
 *
 * `has_view_updates` means that the caller has already included any materialized view updates in
 * `spec`. If it is false and the schema has views, the write goes to nodei_write_with_views(),
 * which adds the updates and comes back through nodei_store_write(). */
static int write_group(struct node_session *session, const struct model_write *spec, bool durable,
                       bool has_view_updates, struct base_err *err)
{
    struct node *node = session->node;
    uint64_t left = node->settings.write_request_timeout_ns;
    enum lsm_durability durability = durable ? LSM_DURABLE_LOG : LSM_DURABLE_MEMORY;

    for (;;) {
        uint64_t slice = left < WAIT_SLICE_NS ? left : WAIT_SLICE_NS;
        BASE_TRY(nodei_store_enter(session, err));
        if (BASE_UNLIKELY(atomic_load_explicit(&node->view_count, memory_order_relaxed)) &&
            !has_view_updates) {
            node_leave_store(session);
            return nodei_write_with_views(session, spec, durable, err);
        }

        int rc;
        if (BASE_UNLIKELY(session->serial.prepared_id)) {
            rc = lsm_check_write_at(node->store, session->backend.write_epoch, spec->mutations,
                                    spec->mutation_count, slice, err);
            rc = rc == BASE_OK ? nodei_prepared_announce(session, err) : rc;
        } else {
            atomic_fetch_add(&node->shared_state->write_count, 1);
            rc = lsm_write_at(node->store, session->backend.write_epoch, spec->mutations,
                              spec->mutation_count, durability, slice, err);
        }
        node_leave_store(session);
        if (BASE_LIKELY(rc == BASE_OK))
            return session->serial.prepared_id ? nodei_prepared_save(session, spec, NULL, err) : rc;

        left -= slice;
        if (rc != BASE_E_OVERLOADED || left == 0)
            return rc;
        if (nodei_interrupted(session))
            return base_err_set(err, BASE_E_INTERRUPTED,
                                "interrupted while waiting for memory; nothing was written");
    }
}

int nodei_store_write(struct node_session *session, struct base_slice mutations,
                      size_t mutation_count, bool durable, struct base_err *err)
{
    const struct model_write spec = {.mutations = mutations, .mutation_count = mutation_count};
    return write_group(session, &spec, durable, true, err);
}

/* Writes a group after all that precede it in a change feed. */
static int write_in_order(struct node_session *session, struct model_write spec, bool durable,
                          struct base_err *err)
{
    struct node *node = session->node;
    struct base_buf ordered;
    if (!atomic_load_explicit(&node->has_feeds, memory_order_relaxed))
        return write_group(session, &spec, durable, false, err);
    const int64_t now_us = node_timestamp(node);
    BASE_TRY(nodei_store_enter(session, err));
    base_buf_init(&ordered, SIZE_MAX / 2);
    int rc = lsm_changes_order_group(node->store, now_us, spec.keeps_timestamps, &spec.mutations,
                                     &spec.mutation_count, &ordered, err);
    node_leave_store(session);
    if (rc == BASE_OK && spec.mutation_count)
        rc = write_group(session, &spec, durable, false, err);
    base_buf_fini(&ordered);
    return rc;
}

/* Writes `spec`, the final form of `write`, unless something that the transaction has read has
 * changed. */
static int write_validated(struct node_session *session, const struct node_write_request *write,
                           struct model_write spec, struct base_err *err)
{
    BASE_ASSERT(session->commit); /* invariant 1 */

    /* A commit whose owner died after writing it conflicts with itself. */
    int rc = nodei_commit_announce(session->node, session, session->commit, err);
    if (rc == BASE_E_CONFLICT && nodei_was_written(session, &write->order, &spec)) {
        base_err_clear(err);
        return BASE_OK;
    }
    BASE_TRY(rc);

    if (!(write->order.flags & NODEI_ORDER_BY_CLOCK) || write->order.given.len) {
        struct base_reader in = base_reader(spec.mutations);
        int64_t oldest_us, newest_us;
        for (struct model_mutation m; model_mutation_decode(&in, &m);)
            if (model_mutation_get_timestamp_range(&m, &oldest_us, &newest_us))
                publish_given_timestamp(session->node, newest_us);
    }

    struct base_buf redated, recorded;
    base_buf_init(&redated, SIZE_MAX / 2);
    base_buf_init(&recorded, SIZE_MAX / 2);
    rc = nodei_order_group(session, &write->order, &spec, &redated, err);
    if (rc == BASE_OK && atomic_load(&session->node->has_outboxes))
        rc = nodei_outbox_record_group(session, &spec, &recorded, err);

    /* Without the commit log, a crash could keep a row and lose its entry in the outbox. */
    if (rc == BASE_OK)
        rc = write_in_order(session, spec, write->durable || recorded.len, err);
    base_buf_fini(&recorded);
    base_buf_fini(&redated);
    return rc;
}

/* Writes t->mutations with the timestamps of their commit. */
static int commit(struct node_session *session, const struct node_write_request *write,
                  const struct model_transaction *t, struct base_err *err)
{
    /* Stamping merges the mutations, after which write->order.given does not describe them. */
    struct model_write spec = {.keeps_timestamps = write->order.given.len > 0};
    struct base_buf stamped;
    base_buf_init(&stamped, SIZE_MAX / 2);
    int rc = nodei_stamp_commit(session, t, &stamped, &spec.mutation_count, err);
    spec.mutations = base_buf_view(&stamped);
    if (rc == BASE_OK)
        rc = write_validated(session, write, spec, err);
    base_buf_fini(&stamped);
    return rc;
}

/* Conditions. */

struct rows {
    struct base_arena arena;
    struct model_condition_rows live;
};

static int add_row(struct rows *rows, struct base_slice ckey, struct base_slice row)
{
    BASE_TRY(base_arena_copy(&rows->arena, ckey, &ckey));
    BASE_TRY(base_arena_copy(&rows->arena, row, &row));
    return model_condition_rows_append(&rows->live, &rows->arena, ckey, row);
}

/* Copies the live rows that `cmd` selects into `rows`, the static row first. */
static int read_rows(struct node_session *session, const struct model_table *table,
                     const struct model_read *cmd, int consistency, struct rows *rows,
                     struct base_err *err)
{
    struct node_read *read = NULL;
    struct model_live_row row = {0};
    bool is_static_only = cmd->slices.count == 0;
    int rc = node_read_open(session, table, cmd, consistency, &read, err);
    while (rc == BASE_OK && (rc = node_read_next(read, &row, err)) == BASE_OK && row.pkey.len) {
        if (rows->live.count == 0 && row.static_row.len)
            rc = add_row(rows, (struct base_slice){0}, row.static_row);
        if (rc == BASE_OK && !is_static_only && row.ckey.len)
            rc = add_row(rows, row.ckey, row.row);
        if (rc != BASE_OK)
            (void)base_err_set(err, rc, "cannot evaluate the condition: out of memory");
    }
    node_read_free(read);
    return rc;
}

/* Reads the rows that the conditions refer to, evaluates the conditions and sets *is_met. */
static int evaluate_condition(struct node_session *session, const struct model_table *table,
                              struct base_slice pkey, const struct model_write *spec,
                              struct base_buf *current, bool *is_met, struct base_err *err)
{
    struct rows rows = {0};
    struct model_read cmd = MODEL_READ_INIT;
    struct base_buf unused;
    int level = spec->consistency == BASE_CL_ANY ? BASE_CL_ONE : spec->consistency;

    base_arena_init(&rows.arena);
    base_buf_init_in_arena(&unused, &rows.arena, SIZE_MAX / 2);
    cmd.table_id = table->id;
    cmd.epoch = node_schema_epoch(session->node);
    cmd.pkey = pkey;

    int rc = model_conditions_compute_slices(&rows.arena, spec->condition, (struct base_slice){0},
                                             &cmd.slices, err);
    if (rc == BASE_OK && cmd.slices.count)
        rc = read_rows(session, table, &cmd, level, &rows, err);
    cmd.slices = (struct model_slices){0};
    /* A row that was found comes with its partition's static row. If none was found, the static row
     * has to be read separately. */
    if (rc == BASE_OK && rows.live.count == 0 && table->static_count)
        rc = read_rows(session, table, &cmd, level, &rows, err);

    if (rc == BASE_OK)
        rc = model_conditions_evaluate(spec->condition, table, rows.live.items, rows.live.count,
                                       is_met, current ? current : &unused, err);
    base_arena_fini(&rows.arena);
    return rc;
}

int nodei_evaluate_and_write(struct node_session *session, const struct node_write_request *write,
                             struct base_err *err)
{
    const struct model_write *spec = write->spec;
    struct base_reader in = base_reader(spec->mutations);
    struct model_mutation m;
    bool is_met = false;
    if (!model_mutation_decode(&in, &m) || base_reader_left(&in))
        return base_err_set(err, BASE_E_INVALID,
                            "a conditional write must consist of one mutation of one partition");
    BASE_TRY(model_conditions_check(spec->condition, write->table, err));
    BASE_TRY(evaluate_condition(session, write->table, m.pkey, spec, write->current, &is_met, err));
    if (!is_met)
        return base_err_set(err, BASE_E_CONDITION,
                            "the condition was not met; nothing was written");
    /* The write must replace the data that the condition saw, so its timestamps are raised above
     * those of the stored data. */
    if (model_mutation_is_empty(&m))
        return BASE_OK;
    return nodei_write_above_stored(session, write, err);
}

/* Counters. Updates are applied under the locks of their partitions, and all results are written as
 * one group. */

/* The state of a counter write. Each update sees the results of the earlier ones in the group. */
struct counter_write {
    struct node_session *session;
    struct model_schema *schema;
    struct lsm_overlay *results; /* results so far; NULL if there is only one mutation */
    struct base_arena arena;
    struct base_buf group;
    struct base_err *err;
};

/* Opens a read of the stored counters, merged with the earlier results of this write. */
static int read_counters(struct counter_write *c, const struct model_table *table,
                         const struct model_read *cmd, struct model_source **out)
{
    struct model_source *results = NULL;
    struct node_table_ref ref;
    int rc = c->results ? lsm_overlay_read(c->results, cmd, &results, c->err) : BASE_OK;
    if (rc == BASE_OK)
        rc = nodei_store_enter(c->session, c->err);
    if (rc == BASE_OK) {
        rc = node_table_find(c->session, table, &ref, c->err);
        if (rc == BASE_OK) {
            rc = lsm_read(ref.table, cmd, true, &results, results ? 1 : 0, NULL, out, c->err);
            results = NULL; /* lsm_read took ownership */
        }
        node_leave_store(c->session);
    }
    model_source_close(results);
    return rc;
}

/* Adds the increments of `m` to the current values, and appends the resulting mutation to
 * c->group. */
static int apply_counter_update(struct counter_write *c, const struct model_mutation *m)
{
    struct node *node = c->session->node;
    struct model_read cmd = MODEL_READ_INIT;
    struct model_source *source;
    const struct model_table *table = model_schema_table_by_id(c->schema, m->table_id);
    if (!table)
        return base_err_set(c->err, BASE_E_NOTFOUND, "the target table was dropped");
    if (!model_table_has_counters(table))
        return base_err_set(c->err, BASE_E_INVALID,
                            "Counter and non-counter mutations cannot exist in the same batch");

    base_arena_reset(&c->arena);
    cmd.table_id = m->table_id;
    cmd.pkey = m->pkey;
    cmd.now_s = node_now_s(node);
    BASE_TRY(model_counters_compute_slices(&c->arena, m, &cmd.slices, c->err));
    BASE_TRY(read_counters(c, table, &cmd, &source));

    const size_t at = c->group.len;
    /* The increments go to this node's shard of each counter, which node->counter_id identifies.
     * `counts` records that the id has been used, so that a clean shutdown saves it for reuse. */
    atomic_store(&node->counter_id.counts, true);
    int rc =
        model_counters_add(m, source, model_counters_get_shard_id(node->counter_id.host, table),
                           node_table_timestamp(node, table->id), &c->arena, &c->group, c->err);
    source->ops->close(source);
    return rc == BASE_OK && c->results
               ? lsm_overlay_apply(c->results, base_slice(c->group.data + at, c->group.len - at),
                                   c->err)
               : rc;
}

static int write_counters(struct node_session *session, const struct node_write_request *write,
                          struct base_err *err)
{
    const struct model_write *spec = write->spec;
    struct node *node = session->node;
    struct counter_write c = {.session = session, .err = err};
    struct base_reader in = base_reader(spec->mutations);
    struct model_mutation m;
    if (spec->condition.len)
        return base_err_set(err, BASE_E_INVALID,
                            "Conditional updates are not supported on counter tables");

    base_arena_init(&c.arena);
    base_buf_init(&c.group, SIZE_MAX / 4);
    c.schema = node_schema(node);
    c.results = spec->mutation_count > 1 ? lsm_overlay_new() : NULL;
    int rc = spec->mutation_count > 1 && !c.results ? base_err_no_memory(err, "counters") : BASE_OK;

    while (rc == BASE_OK && base_reader_left(&in)) {
        model_mutation_decode_valid(&in, &m); /* nodei_commit_init() has already decoded it */
        rc = apply_counter_update(&c, &m);
    }

    const struct model_write results = {.mutations = base_buf_view(&c.group),
                                        .mutation_count = spec->mutation_count,
                                        .keeps_timestamps = true};
    if (rc == BASE_OK)
        rc = write_validated(session, write, results, err);

    if (c.results)
        lsm_overlay_release(c.results);
    model_schema_release(c.schema);
    base_buf_fini(&c.group);
    base_arena_fini(&c.arena);
    return rc;
}

/* Makes one attempt at a write. A plain write to a transactional table gets commit timestamps,
 * unless spec->keeps_timestamps is set. */
static int write_once(struct node_session *session, const struct node_write_request *write,
                      struct base_err *err)
{
    const struct model_write *spec = write->spec;
    if (BASE_UNLIKELY(nodei_is_counter_write(session, write->table, spec)))
        return write_counters(session, write, err);
    if (spec->condition.len)
        return nodei_evaluate_and_write(session, write, err);
    if (BASE_LIKELY(spec->keeps_timestamps || !writes_transactional_table(session->node, spec)))
        return write_validated(session, write, *spec, err);

    const struct model_transaction t = {.mutations = spec->mutations,
                                        .mutation_count = spec->mutation_count};
    return commit(session, write, &t, err);
}

/* Ends an attempt to write that returned `rc`, and returns true if it must be repeated.
 *
 * An attempt may read before it writes: the rows of a condition, a counter's value, or the old rows
 * for a view update. If the table is truncated in between, the write would be based on data that no
 * longer exists. The attempt therefore passes the schema epoch at which it began
 * (session->backend.write_epoch) to the store, which returns STALE if a TRUNCATE has happened
 * since. The attempt is repeated once the newer epoch is visible. */
static bool end_attempt(struct node_session *session, int rc)
{
    const uint64_t epoch = session->backend.write_epoch;
    session->backend.write_epoch = 0;
    if (BASE_LIKELY(rc != BASE_E_STALE))
        return false;
    pthread_mutex_lock(&session->node->ddl_mutex); /* waits until the TRUNCATE is published */
    pthread_mutex_unlock(&session->node->ddl_mutex);
    return atomic_load(&session->node->schema_epoch) > epoch;
}

/* Implements node_backend.write. Calls write_once() until end_attempt() accepts the result. */
static int write_with_retry(struct node_session *session, const struct node_write_request *write,
                            struct base_err *err)
{
    if (session->commit) /* this is part of a conditional write, whose caller does the retrying */
        return write_once(session, write, err);
    if (BASE_UNLIKELY(session->serial.prepared_id) && nodei_is_already_prepared(session))
        return BASE_OK;

    struct nodei_commit locked;
    if (!nodei_commit_init(&locked, write->spec->mutations))
        return base_err_set(err, BASE_E_CORRUPT, "write: malformed mutations");
    BASE_TRY(nodei_commit_lock(session->node, session, &locked, err));

    struct base_buf *current = write->current;
    const size_t current_len = current ? current->len : 0;
    for (;;) {
        session->backend.write_epoch = atomic_load(&session->node->schema_epoch);
        const int rc = write_once(session, write, err);
        if (!end_attempt(session, rc))
            return nodei_commit_end(session->node, session, &locked, rc);

        base_err_clear(err);
        if (current)
            current->len = current_len;
    }
}

/* Spilled transactions. */

/* Makes a written load part of the store. ddl_mutex keeps the schema and the store's owner from
 * changing between the checks and the commit. */
static int commit_load(struct node_session *session, struct lsm_load *load,
                       const struct lsm_spill *spill, struct base_err *err)
{
    struct node *node = session->node;
    const bool prepares = session->serial.prepared_id != 0;
    pthread_mutex_lock(&node->ddl_mutex);
    int rc = node->backend == &nodei_backend_local
                 ? nodei_spill_check_tables(node, node->schema, spill, err)
                 : base_err_set(err, BASE_E_CLOSED, "ownership of the store has changed");
    atomic_fetch_add(&node->shared_state->write_count, 1);
    if (rc == BASE_OK)
        rc = prepares ? nodei_prepared_announce(session, err) : lsm_load_commit(load, err);
    pthread_mutex_unlock(&node->ddl_mutex);
    return rc == BASE_OK && prepares ? nodei_prepared_save(session, NULL, load, err) : rc;
}

/* Commits a load while other commits are kept away from its tables. `is_written` says whether
 * lsm_load_write() has been called, which a late load must repeat with its new timestamps. */
static int commit_load_in_order(struct node_session *session, struct lsm_load *load,
                                struct lsm_spill *spill, uint8_t order_flags, bool is_written,
                                struct base_err *err)
{
    BASE_ASSERT(session->commit);

    struct node *node = session->node;
    const struct lsm_wait wait = nodei_spill_make_wait(session);
    bool is_late;
    BASE_TRY(nodei_commit_announce(node, session, session->commit, err));
    BASE_TRY(nodei_order_load(session, spill, order_flags, &is_late, err));

    int rc = is_late || !is_written ? lsm_load_write(load, &wait, err) : BASE_OK;
    if (rc == BASE_OK)
        rc = nodei_outbox_record_load(session, load, spill, err);
    if (rc == BASE_OK)
        rc = lsm_changes_order_load(load, node_timestamp(node), &wait, err);
    if (rc == BASE_OK)
        rc = commit_load(session, load, spill, err);

    nodei_order_end_load(node, spill);
    return rc;
}

/* Commits a load as a write of whole tables. */
static int commit_locked_load(struct node_session *session, struct lsm_load *load,
                              struct lsm_spill *spill, uint8_t order_flags, bool is_written,
                              struct base_err *err)
{
    struct nodei_commit locked;
    size_t count;
    const struct lsm_spill_run *runs = lsm_spill_get_runs(spill, &count);
    (void)nodei_commit_init(&locked, (struct base_slice){0});
    for (size_t i = 0; i < count; i++) {
        nodei_id_set_add(&locked.writes, nodei_identify(runs[i].table_id, (struct base_slice){0}));
        publish_given_timestamp(session->node, runs[i].newest_us);
    }

    BASE_TRY(nodei_commit_lock(session->node, session, &locked, err));
    const int rc = commit_load_in_order(session, load, spill, order_flags, is_written, err);
    return nodei_commit_end(session->node, session, &locked, rc);
}

/* Implements node_backend.commit_spill. The SSTables are written before other writers have to
 * wait, unless one of those has already made the load late. */
static int commit_spill(struct node_session *session, struct lsm_spill *spill, uint8_t order_flags,
                        struct base_err *err)
{
    struct node *node = session->node;
    const struct lsm_wait wait = nodei_spill_make_wait(session);
    struct lsm_load *load;
    if (!spill || nodei_is_already_prepared(session))
        return BASE_OK;
    BASE_TRY(nodei_store_enter(session, err));
    int rc = lsm_load_open(node->store, spill, &load, err);
    node_leave_store(session);

    const bool writes_first = !nodei_is_load_late(session, spill, order_flags);
    if (rc == BASE_OK && writes_first)
        rc = lsm_load_write(load, &wait, err);
    if (rc == BASE_OK)
        rc = commit_locked_load(session, load, spill, order_flags, writes_first, err);
    if (rc != BASE_OK || !session->serial.prepared_id)
        lsm_load_close(load);
    return rc;
}

/* Reads. */

/* Finishes building a materialized view, if necessary, before it is read. The session caches the
 * fact that the view is built, so later reads skip the check. */
static int ensure_view_built(struct node_session *session, const struct model_table *view,
                             struct base_err *err)
{
    struct node_table_ref ref;
    BASE_TRY(nodei_store_enter(session, err));
    int rc = node_table_find(session, view, &ref, err);
    node_leave_store(session);
    if (rc != BASE_OK || ref.is_built)
        return rc;
    BASE_TRY(nodei_build_view(session->node, view->id, err));
    BASE_TRY(nodei_store_enter(session, err));
    nodei_table_mark_built(session, view);
    node_leave_store(session);
    return BASE_OK;
}

#define PUBLICATION_POLL_US 200

/* Opens a read of the store, merged with `own`, the uncommitted writes of the session
 * transaction. Takes ownership of `own`, which may be NULL. It reads the session's snapshot, if
 * there is one, unless the read is part of a commit. */
static int open_store_read(struct node_session *session, const struct model_table *table,
                           const struct model_read *cmd, struct model_source *own,
                           struct node_stream *stream, struct base_err *err)
{
    struct model_source *reuse = stream->source;
    struct node_table_ref ref;
    struct lsm_read_snapshot *snapshot = NULL;

    int rc = session->commit ? BASE_OK : nodei_check_prepared(session->node, err);
    if (rc == BASE_OK && BASE_UNLIKELY(table->view != NULL))
        rc = ensure_view_built(session, table, err);
    if (rc == BASE_OK && session->serial.txn_state && !session->commit)
        rc = nodei_store_txn_update(session, table, &snapshot, err);
    if (rc == BASE_OK)
        rc = nodei_store_enter(session, err);
    if (rc != BASE_OK) {
        lsm_read_snapshot_release(snapshot);
        model_source_close(own);
        return rc;
    }

    uint64_t removal_epoch = 0;
    rc = node_table_find(session, table, &ref, err);
    if (rc == BASE_OK) {
        stream->source = NULL; /* lsm_read takes ownership, even on failure */
        rc = lsm_read_at(snapshot, ref.table, cmd, stream->raw, &own, own ? 1 : 0, reuse,
                         &stream->source, err);
        removal_epoch = lsm_table_get_removal_epoch(ref.table);
    } else if (own) {
        own->ops->close(own);
    }
    node_leave_store(session);
    lsm_read_snapshot_release(snapshot);

    /* The read may see a change that is about to be published, even if applying it fails. Wait
     * until node_check_table_intact() can see it too, in every process. */
    while (BASE_UNLIKELY(removal_epoch > atomic_load(&session->node->shared_state->schema_epoch)))
        usleep(PUBLICATION_POLL_US);
    return rc;
}

static int read_from_store(struct node_session *session, const struct model_table *table,
                           struct model_read *cmd, int consistency, struct node_stream *stream,
                           struct base_err *err)
{
    (void)consistency;
    struct model_source *own = NULL;
    if (stream->txn)
        BASE_TRY(nodei_txn_open_shifted(session, cmd, stream->shift_us, &own, err));
    return open_store_read(session, table, cmd, own, stream, err);
}

static int update_txn(struct node_session *session, struct base_err *err)
{
    if (!(session->serial.txn_state->flags & NODEI_TXN_UNLOCKS))
        BASE_TRY(nodei_check_prepared(session->node, err));
    return nodei_store_txn_update(session, NULL, NULL, err);
}

static void release_read(struct node_stream *stream)
{
    lsm_read_release_pins(stream->source);
}

/* Serializable transactions. */

/* A read that is open only while its rows are being consumed. A multi-row INSERT OR IGNORE has one
 * read for each row, and an open read holds a buffer for each SSTable. */
struct lazy_read {
    struct model_source source;
    struct node_session *session;
    const struct model_transaction_read *read;
    struct model_source *rows; /* NULL before the first partition and after the last */
    bool started;
};

static void close_lazy_rows(struct lazy_read *lazy)
{
    if (lazy->rows && lazy->session->backend.spare_read) {
        lazy->rows->ops->close(lazy->rows);
    } else if (lazy->rows) {
        lsm_read_release_pins(lazy->rows);
        lazy->session->backend.spare_read = lazy->rows;
    }
    lazy->rows = NULL;
}

static int lazy_partition(struct model_source *src, struct model_partition *out,
                          struct base_err *err)
{
    struct lazy_read *lazy = BASE_CONTAINER(src, struct lazy_read, source);
    int rc = BASE_OK;
    *out = (struct model_partition){.deletion = MODEL_DELETION_NONE};
    if (!lazy->started) {
        struct node_stream stream = {.source = lazy->session->backend.spare_read};
        lazy->session->backend.spare_read = NULL;
        rc = open_store_read(lazy->session, lazy->read->table, lazy->read->cmd, NULL, &stream, err);
        lazy->rows = stream.source;
        lazy->started = true;
    }
    if (rc == BASE_OK && lazy->rows)
        rc = lazy->rows->ops->partition(lazy->rows, out, err);
    if (rc == BASE_OK && out->pkey.len == 0)
        close_lazy_rows(lazy);
    return rc;
}

static int lazy_next(struct model_source *src, struct model_item *out, struct base_err *err)
{
    struct lazy_read *lazy = BASE_CONTAINER(src, struct lazy_read, source);
    *out = (struct model_item){.kind = MODEL_ITEM_END};
    return lazy->rows ? lazy->rows->ops->next(lazy->rows, out, err) : BASE_OK;
}

static void lazy_close(struct model_source *src)
{
    struct lazy_read *lazy = BASE_CONTAINER(src, struct lazy_read, source);
    close_lazy_rows(lazy);
    free(lazy);
}

/* Gives each read of the transaction a source that opens on first use. */
static int open_lazy_reads(struct node_session *session, struct model_transaction *t,
                           struct base_err *err)
{
    static const struct model_source_ops ops = {
        .partition = lazy_partition, .next = lazy_next, .close = lazy_close};
    for (size_t i = 0; i < t->read_count; i++) {
        struct lazy_read *lazy = malloc(sizeof *lazy);
        if (!lazy)
            return base_err_no_memory(err, "transaction");
        *lazy = (struct lazy_read){.source.ops = &ops, .session = session, .read = &t->reads[i]};
        t->reads[i].rows = &lazy->source;
    }
    return BASE_OK;
}

/* Makes one attempt at a transaction. It lets `decide` read the rows and choose the mutations, and
 * commits them. */
static int transact_once(struct node_session *session, struct model_transaction *t,
                         struct base_err *err)
{
    int rc = open_lazy_reads(session, t, err);
    if (rc == BASE_OK)
        rc = t->decide(t, err);
    model_transaction_close_rows(t);
    if (rc != BASE_OK || !t->mutation_count)
        return rc;
    return commit(session, &(struct node_write_request){.durable = true}, t, err);
}

static int transact(struct node_session *session, struct model_transaction *t, struct base_err *err)
{
    struct nodei_commit locked;
    (void)nodei_commit_init(&locked, (struct base_slice){0});
    for (size_t i = 0; i < t->partition_count; i++)
        nodei_id_set_add(&locked.writes,
                         nodei_identify(t->partitions[i].table_id, t->partitions[i].pkey));
    BASE_TRY(nodei_commit_lock(session->node, session, &locked, err));

    for (;;) {
        session->backend.write_epoch = atomic_load(&session->node->schema_epoch);
        const int rc = transact_once(session, t, err);
        if (!end_attempt(session, rc))
            return nodei_commit_end(session->node, session, &locked, rc);

        base_err_clear(err);
        t->mutations = (struct base_slice){0};
        t->mutation_count = 0;
    }
}

/* Schema changes. */

static int apply_change(struct node *node, const struct model_change *change,
                        struct model_schema *after, struct base_err *err)
{
    struct base_buf entry;
    base_buf_init(&entry, NODE_CHANGE_SIZE_MAX);
    int rc = base_err_explain(err, model_change_encode(change, &entry), "schema change");
    if (rc == BASE_OK && (rc = nodei_begin_generation(node, err)) == BASE_OK)
        rc = nodei_schema_apply_change(node, change, base_buf_view(&entry), (struct base_slice){0},
                                       after, err);
    base_buf_fini(&entry);
    return rc;
}

/* Returns the change as a standalone store applies it. A change log needs the epoch of a TRUNCATE
 * to recover from a crash. The owner decides this, because the flag is not part of an encoded
 * change. */
static struct model_change complete_change(const struct model_schema *schema,
                                           struct model_change change)
{
    const struct model_table *truncated = change.kind == MODEL_CHANGE_TABLE_TRUNCATE
                                              ? model_schema_table_by_id(schema, change.table_id)
                                              : NULL;
    change.records_epoch = truncated && truncated->options.cdc;
    return change;
}

/* Drops the outboxes of the tables that `before` has and the node no longer has. One that stays
 * after a failure is empty, and does no harm. */
static void drop_unused_outboxes(struct node *node, const struct model_schema *before)
{
    for (size_t i = 0; i < before->table_count; i++) {
        const struct model_table *table = before->tables_by_id[i];
        const struct model_table *outbox = model_table_get_outbox(before, table);
        if (!outbox)
            continue;

        struct model_schema *schema = node_schema(node);
        const struct model_change drop = {.kind = MODEL_CHANGE_TABLE_DROP,
                                          .expected_epoch = schema->epoch,
                                          .keyspace = outbox->keyspace,
                                          .name = outbox->name,
                                          .table_id = outbox->id};
        if (!model_schema_table_by_id(schema, table->id) &&
            model_schema_table_by_id(schema, outbox->id))
            (void)!nodei_change_local_schema(node, &drop, false, NULL);
        model_schema_release(schema);
    }
}

int nodei_change_local_schema(struct node *node, const struct model_change *requested,
                              bool is_prepared, struct base_err *err)
{
    struct model_schema *after;

    pthread_mutex_lock(&node->ddl_mutex);
    struct model_schema *before = model_schema_acquire(node->schema);
    const struct model_change completed = complete_change(node->schema, *requested),
                              *change = &completed;
    int rc = atomic_load(&node->remote_owner)
                 ? base_err_set(err, BASE_E_STALE, "ownership of the store has changed")
                 : BASE_OK;

    /* A prepared change is committed, even if this owner has other settings than its writer. */
    if (rc == BASE_OK && !is_prepared)
        rc = model_change_check_guardrails(node->schema, change,
                                           nodei_settings_forbidden_changes(&node->settings), err);
    if (rc == BASE_OK && !is_prepared && nodei_prepared_pins_schema(node))
        rc = base_err_set(err, BASE_E_STALE, "a transaction is changing the schema");

    /* A migration copies values and then drops or truncates their source, which may be a column, a
     * table or a keyspace. A schema change is durable at once, so the copies must be too. */
    if (rc == BASE_OK && !node->temporary && model_change_can_remove_data(change))
        rc = lsm_sync(node->store, err);

    if (rc == BASE_OK)
        rc = model_schema_apply(node->schema, change, &after, err);
    if (rc == BASE_OK) {
        rc = nodei_outbox_check_change(node, after, err);
        if (rc == BASE_OK)
            rc = apply_change(node, change, after, err);
        model_schema_release(after);
    }
    pthread_mutex_unlock(&node->ddl_mutex);

    if (rc == BASE_OK)
        drop_unused_outboxes(node, before);
    model_schema_release(before);
    if (rc == BASE_OK && change->kind == MODEL_CHANGE_TABLE_CREATE && change->table_new->view)
        rc = nodei_build_view(node, change->table_new->id, err);
    return rc;
}

/* Returns true if the change gives a table another outbox, or none. */
static bool relinks_outbox(struct node *node, const struct model_change *change)
{
    if (change->kind != MODEL_CHANGE_TABLE_ALTER)
        return false;

    struct model_schema *schema = node_schema(node);
    const struct model_table *old = model_schema_table_by_id(schema, change->table_new->id);
    const bool differs =
        model_table_get_outbox(schema, old) != model_table_get_outbox(schema, change->table_new);
    model_schema_release(schema);
    return differs;
}

/* A TRUNCATE is also a commit, which waits for the locks of its table. So is a change of its
 * outbox, which must not happen during another commit. */
static int change_schema(struct node *node, const struct model_change *change, struct base_err *err)
{
    BASE_TRY(nodei_await_prepared(node, false, err));

    const bool relinks = relinks_outbox(node, change);
    if (change->kind != MODEL_CHANGE_TABLE_TRUNCATE && !relinks)
        return nodei_change_local_schema(node, change, false, err);

    struct nodei_commit locked;
    nodei_commit_init_table(&locked, relinks ? change->table_new->id : change->table_id);
    BASE_TRY(nodei_commit_lock(node, NULL, &locked, err));

    int rc = nodei_commit_announce(node, NULL, &locked, err);
    if (rc == BASE_OK || rc == BASE_E_CLOSED) /* the change reports a new owner as STALE */
        rc = nodei_change_local_schema(node, change, false, err);
    return nodei_commit_end(node, NULL, &locked, rc);
}

/* Change logs. */

static int call_logs(struct node_session *session, struct node_log_call *calls, size_t count,
                     struct base_err *err)
{
    BASE_TRY(nodei_check_prepared(session->node, err));
    for (size_t i = 0; i < count; i++) {
        BASE_TRY(nodei_store_enter(session, err));
        struct node_log_call *call = &calls[i];
        struct base_err cause = {0};
        base_buf_reset(call->response);
        call->rc =
            nodei_changes_execute(session->node->store, call->request, call->response, &cause);
        node_leave_store(session);
        if (call->rc == BASE_OK)
            continue;
        base_buf_reset(call->response);
        if (base_buf_put_str(call->response, cause.text) != BASE_OK)
            return base_err_no_memory(err, NULL);
    }
    return BASE_OK;
}

const struct node_backend nodei_backend_local = {
    .reads_ahead = 1, /* local reads are synchronous, so an IN issues one at a time */
    .check_table = check_table,
    .write = write_with_retry,
    .transact = transact,
    .commit_spill = commit_spill,
    .update_txn = update_txn,
    .settle = nodei_prepared_settle,
    .sync = nodei_sync_store,
    .read = read_from_store,
    .release_stream = release_read,
    .change = change_schema,
    .call_logs = call_logs,
};
