/* The writes of SQL statements and frames: node_write_rows() and node_insert_if_absent().
 *
 * A conditional INSERT of a single row is one lightweight transaction. Otherwise each row is looked
 * up and buffered, so that a later failure leaves nothing. The commit validates that lookup like
 * any other read (isolation.h, read_record.h), or else the row gets a guard (guards.c). */
#include "node/session/sql_writes.h"

#include "base/consistency.h"
#include "model/row/condition.h"
#include "node/client.h"
#include "node/core/core.h"
#include "node/session/read_record.h"
#include "node/session/session.h"

void nodei_decode_target(struct base_slice mutations, size_t offset, int64_t now_s,
                         struct nodei_target *out)
{
    BASE_ASSERT(offset < mutations.len);
    mutations = base_slice(mutations.data + offset, mutations.len - offset);
    struct base_reader in = base_reader(mutations);
    struct base_slice ckey = {0}, row;
    bool decoded = model_mutation_decode(&in, &out->mutation);
    struct base_reader rows = out->mutation.rows;
    decoded = decoded && (!out->mutation.row_count || model_mutation_next_row(&rows, &ckey, &row));
    BASE_ASSERT(decoded);
    out->bytes = base_slice(mutations.data, (size_t)(in.next - mutations.data));
    out->row = (struct model_range){ckey, ckey};
    out->cmd = MODEL_READ_INIT;
    out->cmd.table_id = out->mutation.table_id;
    out->cmd.pkey = out->mutation.pkey;
    out->cmd.slices = (struct model_slices){&out->row, ckey.len ? 1 : 0};
    out->cmd.row_limit = 1;
    out->cmd.now_s = now_s;
}

int nodei_write_now(struct node_session *session, const struct model_table *table,
                    const struct model_write *spec, struct base_err *err)
{
    struct node_write_request write = {table, spec, .txn = NULL, .is_timestamp_given = true};
    return nodei_write(session, &write, err);
}

/* Writes the row of `spec` with IF NOT EXISTS, outside the session's transaction. */
static int write_if_absent(struct node_session *session, const struct model_table *table,
                           struct model_write spec, const struct nodei_target *target,
                           struct base_err *err)
{
    struct base_buf condition;
    base_buf_init(&condition, SIZE_MAX / 2);
    int rc = base_buf_put_varint(&condition, 1);
    if (rc == BASE_OK)
        rc = model_condition_put_row(&condition, MODEL_CONDITION_NOT_EXISTS, target->row.lo);
    spec.condition = base_buf_view(&condition);
    rc = rc == BASE_OK ? nodei_write_now(session, table, &spec, err)
                       : base_err_no_memory(err, "conditional insert");
    base_buf_fini(&condition);
    return rc;
}

int nodei_check_absent(struct node_session *session, const struct node_write_request *write,
                       struct nodei_target *target, unsigned flags, struct base_err *err)
{
    const int consistency = write->spec->consistency;
    struct model_live_row row = {0};
    target->cmd.epoch = node_schema_epoch(session->node);
    target->cmd.prefers_own_writes = !node_is_standalone(session->node);
    int rc = nodei_read_open(session, write->table, &target->cmd,
                             consistency == BASE_CL_ANY ? BASE_CL_ONE : consistency, flags, NULL,
                             &session->existence_read, err);
    if (rc == BASE_OK)
        rc = node_read_next(session->existence_read, &row, err);
    if (rc == BASE_OK && row.pkey.len && flags & NODEI_READ_COMMITTED)
        rc = node_txn_note_values(session, write->table, &row, NULL, err);
    node_read_close(session->existence_read);
    return rc == BASE_OK && row.pkey.len
               ? base_err_set(err, BASE_E_CONDITION, "the row exists; nothing was written")
               : rc;
}

/* Adds a write to a transaction that ends with a checked commit. If it has a `target`, that row
 * must be absent, now and at the commit. */
static int write_checked(struct node_session *session, struct node_write_request *write,
                         struct nodei_target *target, struct base_err *err)
{
    if (target)
        BASE_TRY(nodei_check_absent(session, write, target, NODEI_READ_RECORDED, err));

    /* From now on the partitions are limited, so the earlier writes must be counted too. */
    struct node_write_totals *tally = &session->txn.tally;
    tally->len = tally->is_checked ? tally->len : 0;
    tally->is_checked = true;
    BASE_TRY(nodei_write(session, write, err));

    return session->txn.count >= NODEI_CHECKED_CHUNK && node_session_is_batch_unlogged(session)
               ? node_txn_apply(session, err)
               : BASE_OK;
}

int node_write_rows(struct node_session *session, const struct model_table *table,
                    const struct model_write *spec, unsigned flags, struct base_err *err)
{
    struct node_write_request write = {table, spec, &session->txn,
                                       .is_timestamp_given = flags & NODE_WRITE_GIVEN_TIMESTAMP};
    if (write.is_timestamp_given)
        session->txn.has_given_timestamps = session->txn.sets_writetime = true;
    session->txn.needs_empty_table |= (flags & NODE_WRITE_EMPTY_TABLE) != 0;

    if (session->txn.open && !(flags & NODE_WRITE_GIVEN_TIMESTAMP) &&
        nodei_has_checked_commits(session->node)) {
        struct nodei_target target;
        /* Under last-write-wins, the statement's own lookup of a new key was not recorded. */
        const bool is_blind = flags & NODE_WRITE_UNGUARDED, is_new = flags & NODE_WRITE_NEW_ROW;
        if (is_blind && is_new) {
            nodei_decode_target(spec->mutations, 0, node_now_s(session->node), &target);
            return write_checked(session, &write, &target, err);
        }
        return !is_blind && flags & NODE_WRITE_FOUND_ROW ? write_checked(session, &write, NULL, err)
                                                         : nodei_write(session, &write, err);
    }

    const bool may_need_guard =
        session->values || (flags & NODE_WRITE_NEW_ROW && !node_is_standalone(session->node));
    return BASE_UNLIKELY(may_need_guard) && !table->options.transactional
               ? nodei_guard_rows(session, &write, flags, err)
               : nodei_write(session, &write, err);
}

int node_insert_if_absent(struct node_session *session, const struct model_table *table,
                          const struct model_write *spec, enum node_insert_scope scope,
                          struct base_err *err)
{
    struct node_write_request write = {table, spec, .txn = &session->txn};
    struct nodei_target target;
    BASE_ASSERT(spec->mutation_count == 1 && session->txn.open);
    nodei_decode_target(spec->mutations, 0, node_now_s(session->node), &target);
    /* Unlogged writes need not be atomic, so the row is sent alone, after the earlier ones. */
    const bool is_alone = scope != NODE_INSERT_UNGUARDED && node_session_is_batch_unlogged(session);
    if (is_alone)
        BASE_TRY(node_txn_apply(session, err));
    if ((is_alone || (scope == NODE_INSERT_ONLY_ROW && !nodei_has_validated_reads(session) &&
                      session->txn.count == 0)) &&
        !nodei_has_recorded(session, table->id, target.mutation.pkey))
        return write_if_absent(session, table, *spec, &target, err);
    if (scope != NODE_INSERT_UNGUARDED && nodei_has_checked_commits(session->node))
        return write_checked(session, &write, &target, err);

    const unsigned flags = node_is_standalone(session->node) ? NODEI_READ_RECORDED : 0;
    BASE_TRY(nodei_check_absent(session, &write, &target, flags, err));
    /* A transactional table and a standalone store need no guard, because they validate reads. */
    if (scope == NODE_INSERT_UNGUARDED || table->options.transactional || session->txn_state)
        return nodei_write_above_stored(session, &write, err);
    return nodei_guard_insert(session, &write, &target, err);
}
