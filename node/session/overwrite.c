/* Applies the timestamp rule of model/row/overwrite/overwrite.h, which raises the timestamps of a
 * write above those of the data that it overwrites. A session uses it for the commits and
 * conditional writes of a standalone store, and for writes that wait in a transaction's buffer. */
#include "model/row/overwrite/overwrite.h"
#include "base/consistency.h"
#include "lsm/lsm.h"
#include "model/page/page.h"
#include "model/row/read.h"
#include "model/row/transaction.h"
#include "model/schema/schema.h"
#include "node/backend/backends.h"
#include "node/buffer/buffer.h"
#include "node/checked/read_validation.h"
#include "node/client.h"
#include "node/core/core.h"
#include "node/serial/isolation.h"
#include "node/session/session.h"

static int describe_failure(int rc, struct base_err *err)
{
    return base_err_explain(err, rc, "assign write timestamps");
}

/* Reserves the two consecutive timestamps that a commit uses, and returns the later one
 * (model_overwrite.commit_us). Tombstones of partitions, ranges, rows and collections get the
 * earlier one, so that they do not shadow the commit's own cells. */
static int64_t issue_commit_timestamp(struct node *node)
{
    (void)node_timestamp(node); /* reserves commit_us - 1, which the commit's tombstones use */
    return node_timestamp(node);
}

/* Sets *cmd to a read of the rows that `m` writes or deletes. */
static int make_read(struct node_session *session, const struct model_mutation *m,
                     struct base_arena *arena, struct model_read *cmd, struct base_err *err)
{
    *cmd = (struct model_read)MODEL_READ_INIT;
    cmd->table_id = m->table_id;
    cmd->epoch = node_schema_epoch(session->node);
    cmd->pkey = m->pkey;
    cmd->now_s = node_now_s(session->node);
    return describe_failure(model_overwrite_find_slices(m, 1, arena, &cmd->slices), err);
}

int64_t nodei_get_timestamp_bound(struct node_session *session, const struct model_table *table)
{
    struct node_table_ref ref;
    if (nodei_store_enter(session, NULL) != BASE_OK)
        return session->serial.txn_state ? atomic_load(&session->node->shared_state->given_max_us)
                                         : INT64_MAX;

    const int64_t bound_us = node_table_find(session, table, &ref, NULL) == BASE_OK
                                 ? lsm_table_get_timestamp_bound(ref.table)
                                 : INT64_MAX;
    node_leave_store(session);
    return bound_us;
}

/* Reads the data that `m` overwrites, with the writes of `txn` unless that is NULL, and sets *out
 * to its summary: the timestamps at or after `since_us`, without the values. */
static int read_summary(struct node_session *session, const struct nodei_txn *txn,
                        const struct model_table *table, const struct model_mutation *m,
                        int64_t since_us, int consistency, struct base_arena *arena,
                        struct base_slice *out, struct base_err *err)
{
    struct model_read cmd;
    const struct node_backend *backend;
    *out = (struct base_slice){0};
    if (nodei_get_timestamp_bound(session, table) < since_us &&
        !model_overwrite_extends_list(table, m) &&
        !(txn && txn->count && nodei_may_have_written(session, m->pkey)))
        return BASE_OK;

    /* The read is repeated if the store changes owners during it. */
    BASE_TRY(make_read(session, m, arena, &cmd, err));
    int rc = BASE_OK;
    do {
        struct node_stream stream = {.txn = txn, .raw = true};
        backend = session->node->backend;
        rc = backend->read(session, table, &cmd, consistency, &stream, err);
        if (rc == BASE_OK)
            rc = model_overwrite_summarize(table, m, stream.source, since_us, arena, out, err);
        nodei_stream_fini(&stream);
    } while (rc == BASE_E_CLOSED && backend != session->node->backend);
    return rc;
}

/* Reads the data that *mutation overwrites, and replaces *mutation with the result of the rule. */
static int raise_timestamps(struct node_session *session, const struct nodei_txn *txn,
                            const struct model_table *table, struct model_overwrite rule,
                            int consistency, struct base_arena *arena, struct base_slice *mutation,
                            struct base_err *err)
{
    struct base_reader in = base_reader(*mutation);
    struct model_mutation m;
    struct base_slice summary = {0};
    int64_t since_us, newest_us;
    if (!model_mutation_decode(&in, &m) ||
        !model_mutation_get_timestamp_range(&m, &since_us, &newest_us))
        return describe_failure(BASE_E_CORRUPT, err);
    if (rule.time != MODEL_OVERWRITE_OWN_TIME)
        since_us = rule.commit_us - 1;
    rule.table = table;
    rule.summaries = &summary;
    rule.summary_count = 1;
    BASE_TRY(read_summary(session, txn, table, &m, since_us, consistency, arena, &summary, err));

    if (rule.time == MODEL_OVERWRITE_OWN_TIME && !rule.has_floor && !summary.len &&
        !table->dropped_count)
        return BASE_OK;
    return model_overwrite_apply(*mutation, &rule, arena, mutation, err);
}

int nodei_write_above_stored(struct node_session *session, const struct node_write_request *write,
                             struct base_err *err)
{
    const struct model_table *table = write->table;
    const struct model_write *spec = write->spec;
    const struct model_overwrite rule = {.time = MODEL_OVERWRITE_OWN_TIME};
    struct model_write raised = *spec;
    struct base_arena arena;
    int rc = BASE_OK;

    base_arena_init(&arena);
    raised.condition = (struct base_slice){0};
    if (!table->options.transactional && !session->node->backend->evaluates_remotely)
        rc = raise_timestamps(session, write->txn, table, rule,
                              spec->consistency == BASE_CL_ANY ? BASE_CL_ONE : spec->consistency,
                              &arena, &raised.mutations, err);

    if (raised.mutations.data != spec->mutations.data)
        raised.bytes = NULL;
    const bool is_raised = raised.mutations.data != spec->mutations.data &&
                           !base_slice_equal(raised.mutations, spec->mutations);
    session->txn.has_given_timestamps |= is_raised;

    struct node_write_request plain = {
        table, &raised, write->txn, .is_timestamp_given = write->is_timestamp_given || is_raised};
    if (rc == BASE_OK)
        rc = nodei_write(session, &plain, err);
    base_arena_fini(&arena);
    return rc;
}

/* Commits. */

struct commit {
    struct node_session *session;
    struct model_schema *schema;
    bool is_serializable; /* it reads or writes a transactional table */
    int64_t commit_us;
    struct model_transaction_partition *read; /* sorted */
    size_t read_count;
};

static bool is_transactional(const struct model_schema *schema, struct base_uuid table_id)
{
    const struct model_table *table = model_schema_table_by_id(schema, table_id);
    return table && table->options.transactional;
}

/* Fills c->read with the partitions that `t` reads, and sets c->is_serializable if one of them
 * belongs to a transactional table. */
static int list_reads(struct commit *c, const struct model_transaction *t, struct base_arena *arena)
{
    c->read = base_arena_alloc(arena, (t->read_count + 1) * sizeof *c->read);
    if (!c->read)
        return BASE_E_NOMEM;
    for (size_t i = 0; i < t->read_count; i++) {
        const struct model_transaction_read *read = &t->reads[i];
        c->read[i] = (struct model_transaction_partition){read->table->id, read->cmd->pkey};
        c->is_serializable |= read->table->options.transactional;
    }
    c->read_count = model_transaction_sort_partitions(c->read, t->read_count);
    return BASE_OK;
}

/* Assigns the final timestamps to the mutation of one partition.
 *
 * In a serializable commit, every mutation is raised above the stored data. It starts from the
 * commit's time in a transactional table, and from the later of that and its own time in any other
 * table. In any other commit, only mutations of partitions that were read are raised. */
static int stamp_partition(const struct commit *c, struct model_transaction_partition partition,
                           struct base_arena *arena, struct base_slice *mutation,
                           struct base_err *err)
{
    const struct model_table *table = model_schema_table_by_id(c->schema, partition.table_id);
    struct model_overwrite rule = {.time = MODEL_OVERWRITE_OWN_TIME};
    if (!table)
        return base_err_set(err, BASE_E_NOTFOUND, "the target table was dropped");
    rule.commit_us = node_date_write(c->session->node, &table->id, c->commit_us);
    if (c->is_serializable)
        rule.time = table->options.transactional ? MODEL_OVERWRITE_COMMIT_TIME
                                                 : MODEL_OVERWRITE_LATER_OF_BOTH;
    return c->is_serializable || model_transaction_contains(c->read, c->read_count, partition)
               ? raise_timestamps(c->session, NULL, table, rule, BASE_CL_ONE, arena, mutation, err)
               : model_overwrite_apply(*mutation, &rule, arena, mutation, err);
}

int nodei_stamp_commit(struct node_session *session, const struct model_transaction *t,
                       struct base_buf *out, size_t *count, struct base_err *err)
{
    BASE_ASSERT(session->commit);

    const struct model_write spec = {.mutations = t->mutations,
                                     .mutation_count = t->mutation_count};
    struct commit c = {.session = session,
                       .schema = node_schema(session->node),
                       .commit_us = issue_commit_timestamp(session->node)};
    struct base_arena arena, scratch;
    struct model_mutation *all = NULL;

    base_arena_init(&arena);
    base_arena_init(&scratch);
    int rc = node_sort_mutations(&spec, &arena, &all);
    rc = describe_failure(rc == BASE_OK ? list_reads(&c, t, &arena) : rc, err);
    for (size_t i = 0; rc == BASE_OK && i < spec.mutation_count; i++)
        c.is_serializable |= is_transactional(c.schema, all[i].table_id);

    *count = 0;
    for (size_t i = 0; rc == BASE_OK && i < spec.mutation_count; ++*count) {
        const struct model_transaction_partition partition = {all[i].table_id, all[i].pkey};
        struct base_buf merged;
        base_arena_reset(&scratch);
        base_buf_init_in_arena(&merged, &scratch, SIZE_MAX / 2);
        rc = describe_failure(node_merge_partition(all, spec.mutation_count, &i, &merged, &scratch),
                              err);
        struct base_slice mutation = base_buf_view(&merged);
        if (rc == BASE_OK)
            rc = stamp_partition(&c, partition, &scratch, &mutation, err);
        if (rc == BASE_OK)
            rc = describe_failure(base_buf_put_slice(out, mutation), err);
    }

    base_arena_fini(&scratch);
    base_arena_fini(&arena);
    model_schema_release(c.schema);
    return rc;
}

/* Buffered writes. */

/* Sets *out to the stored element positions of the lists that `m` appends or prepends to. A later
 * statement of the transaction may address list elements by index, so the new elements need their
 * final positions when they are buffered, not at commit. The read is recorded for validation, so
 * the commit fails if another write changes the list meanwhile. Leaves *out unchanged if the
 * session's reads are not validated. */
static int read_list_positions(struct node_session *session, const struct model_table *table,
                               const struct model_mutation *m, struct base_arena *arena,
                               struct base_slice *out, struct base_err *err)
{
    struct model_read cmd;
    struct model_source *rows;
    struct base_buf page;
    bool needs_validation = false;
    BASE_TRY(make_read(session, m, arena, &cmd, err));
    BASE_TRY(nodei_prepare_transactional_access(session, table, &cmd, &needs_validation, err));
    if (!needs_validation)
        return BASE_OK;

    BASE_TRY(nodei_open_validated_read(session, table, &cmd, &page, &rows, err));
    int rc = model_overwrite_summarize(table, m, rows, INT64_MAX, arena, out, err);
    rows->ops->close(rows);
    base_buf_fini(&page);
    return rc;
}

/* Replaces *mutation, the encoding of `m`, with one that has the current time and final positions
 * for its new list elements. */
static int stamp_buffered_mutation(struct node_session *session, const struct model_table *table,
                                   const struct model_mutation *m, struct base_arena *arena,
                                   struct base_slice *mutation, struct base_err *err)
{
    struct base_slice positions = {0};
    const int rc = model_overwrite_extends_list(table, m)
                       ? read_list_positions(session, table, m, arena, &positions, err)
                       : BASE_OK;
    const int64_t commit_us = issue_commit_timestamp(session->node);
    const struct model_overwrite rule = {.table = table,
                                         .time = MODEL_OVERWRITE_COMMIT_TIME,
                                         .commit_us =
                                             node_date_write(session->node, &table->id, commit_us),
                                         .summaries = &positions,
                                         .summary_count = 1};
    return rc == BASE_OK ? model_overwrite_apply(*mutation, &rule, arena, mutation, err) : rc;
}

int nodei_stamp_buffered(struct node_session *session, struct base_arena *arena,
                         struct model_write *spec, struct base_err *err)
{
    struct model_schema *schema = node_schema(session->node);
    struct base_reader in = base_reader(spec->mutations);
    struct base_buf stamped;
    int rc = BASE_OK;
    base_buf_init_in_arena(&stamped, arena, SIZE_MAX / 2);

    while (rc == BASE_OK && base_reader_left(&in)) {
        const uint8_t *start = in.next;
        struct model_mutation m;
        rc = describe_failure(model_mutation_decode(&in, &m) ? BASE_OK : BASE_E_CORRUPT, err);
        struct base_slice mutation = base_slice(start, (size_t)(in.next - start));
        if (rc == BASE_OK && is_transactional(schema, m.table_id))
            rc = stamp_buffered_mutation(session, model_schema_table_by_id(schema, m.table_id), &m,
                                         arena, &mutation, err);
        if (rc == BASE_OK)
            rc = describe_failure(base_buf_put_slice(&stamped, mutation), err);
    }

    model_schema_release(schema);
    spec->mutations = base_buf_view(&stamped);
    spec->bytes = NULL;
    return rc;
}

/* Finds the oldest and the newest timestamp in `source`, and closes it. */
static int find_times_and_close(struct model_source *source, int64_t *oldest, int64_t *newest,
                                struct base_err *err)
{
    const int rc = model_overwrite_find_timestamp_range(source, oldest, newest, err);
    source->ops->close(source);
    return rc;
}

/* Sets *oldest to the least timestamp of the buffered writes that `cmd` reads, or to INT64_MAX. */
static int find_oldest_buffered(struct node_session *session, const struct model_read *cmd,
                                int64_t *oldest, struct base_err *err)
{
    struct model_source *source;
    int64_t unused;
    *oldest = INT64_MAX;
    BASE_TRY(nodei_txn_open_source(session, cmd, &source, err));
    return source ? find_times_and_close(source, oldest, &unused, err) : BASE_OK;
}

/* Returns how much to add to the buffered timestamps so that all of them exceed the stored ones. */
static uint64_t compute_shift(int64_t own_oldest, int64_t stored_newest)
{
    return stored_newest < own_oldest ? 0 : (uint64_t)stored_newest - (uint64_t)own_oldest + 1;
}

int nodei_txn_open_source_above(struct node_session *session, const struct model_read *cmd,
                                struct base_slice page, struct model_source **out,
                                struct base_err *err)
{
    struct model_source *source;
    int64_t own_oldest, stored_newest = MODEL_TS_NONE, unused;
    *out = NULL;
    BASE_TRY(find_oldest_buffered(session, cmd, &own_oldest, err));
    if (own_oldest == INT64_MAX)
        return BASE_OK;
    BASE_TRY(model_page_open_source(page, cmd->reversed, NULL, &source, err));
    BASE_TRY(find_times_and_close(source, &unused, &stored_newest, err));
    return nodei_txn_open_shifted(session, cmd, compute_shift(own_oldest, stored_newest), out, err);
}

/* Sets *newest to the greatest stored timestamp in the rows and ranges that `cmd` names. */
static int find_newest_stored(struct node_session *session, const struct model_table *table,
                              const struct model_read *cmd, int consistency, int64_t *newest,
                              struct base_err *err)
{
    struct model_read unlimited = MODEL_READ_INIT;
    struct node_stream stream = {.raw = true};
    int64_t unused;
    unlimited.table_id = cmd->table_id;
    unlimited.epoch = cmd->epoch;
    unlimited.pkey = cmd->pkey;
    unlimited.slices = cmd->slices;
    unlimited.row_keys = cmd->row_keys;
    unlimited.now_s = cmd->now_s;
    int rc = session->node->backend->read(session, table, &unlimited, consistency, &stream, err);
    if (rc == BASE_OK)
        rc = model_overwrite_find_timestamp_range(stream.source, &unused, newest, err);
    nodei_stream_fini(&stream);
    return rc;
}

int nodei_choose_read_shift(struct node_session *session, const struct model_table *table,
                            struct model_read *cmd, int consistency, uint64_t *shift_us,
                            struct base_err *err)
{
    struct nodei_txn *txn = &session->txn;
    const struct node_backend *backend = session->node->backend;
    int64_t own_oldest = INT64_MAX, stored_newest = MODEL_TS_NONE;
    /* A check accepts a concurrent write of the value that was read. If that write hid a buffered
     * one, the transaction's next statement would continue from the old value. */
    const bool prefers_own = cmd->prefers_own_writes;
    const bool is_raised = !prefers_own && backend->transact &&
                           (txn->tally.transactional || nodei_has_validated_reads(session));
    const int64_t rival_us = nodei_get_rival_bound(session);
    if (is_raised || rival_us)
        BASE_TRY(find_oldest_buffered(session, cmd, &own_oldest, err));

    if (own_oldest != INT64_MAX && (is_raised || txn->sets_writetime)) {
        cmd->rank = NULL;
        BASE_TRY(find_newest_stored(session, table, cmd, consistency, &stored_newest, err));
    } else if (own_oldest != INT64_MAX) {
        stored_newest = rival_us;
    }

    /* A shift would also change the timestamps that the application has given. */
    if (!is_raised && txn->sets_writetime && stored_newest != MODEL_TS_NONE) {
        if (stored_newest > txn->began_us && stored_newest <= rival_us)
            return base_err_set(err, BASE_E_CONFLICT,
                                "another connection has changed these rows since this transaction "
                                "wrote them with a writetime; run it again, and read first");
        stored_newest = MODEL_TS_NONE;
    }
    *shift_us = prefers_own ? MODEL_OWN_WRITE_SHIFT_US : compute_shift(own_oldest, stored_newest);
    return BASE_OK;
}
