/* The writes of SQL statements and frames: node_write_rows() and node_insert_if_absent().
 *
 * A conditional INSERT of a single row is one lightweight transaction. Otherwise each row is looked
 * up and buffered, so that a later failure leaves nothing. The commit validates that lookup like
 * any other read (node/serial/isolation.h, node/checked/read_record.h), or else the row gets a
 * precondition (node/conditional/preconditions.c). */
#include "node/session/sql_writes.h"

#include "base/consistency.h"
#include "model/row/condition.h"
#include "node/checked/read_record.h"
#include "node/checked/read_validation.h"
#include "node/conditional/read_values.h"
#include "node/session/read.h"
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
    out->is_written = false;
}

/* Repeats a conditional write while another commit occupies its partition in a cluster. */
static int write_under_busy_timeout(struct node_session *session, struct node_write_request *write,
                                    struct base_err *err)
{
    const struct node_tracker *tracker = session->tracker;
    const uint64_t began_ns = base_clock_mono(session->node->clock).ns;
    int rc;

    while ((rc = nodei_write(session, write, err)) == BASE_E_BUSY && tracker &&
           !node_is_standalone(session->node) &&
           base_clock_mono(session->node->clock).ns - began_ns <
               tracker->get_busy_timeout_ns(session->tracker_ctx))
        base_err_clear(err);
    return rc;
}

int nodei_try_insert_alone(struct node_session *session, const struct node_write_request *write,
                           struct nodei_target *target, unsigned flags, struct base_err *err)
{
    /* Unlogged writes need not be atomic, so the row is sent alone, after the earlier ones. */
    if (node_session_is_batch_unlogged(session))
        BASE_TRY(node_txn_apply(session, err));
    else if (!(flags & NODE_INSERT_ONLY_ROW) || session->txn.count ||
             nodei_has_validated_reads(session))
        return BASE_OK;

    /* IF NOT EXISTS would not check what else the transaction has read. */
    struct nodei_dependence noted;
    BASE_TRY(nodei_test_dependence(session, &target->mutation, 0, &noted, err));
    if (nodei_has_recorded(session, write->table->id, target->mutation.pkey) ||
        nodei_has_other_reads(session, write->table->id) || noted.has_values)
        return BASE_OK;

    struct model_write spec = *write->spec;
    struct node_write_request now = {write->table, &spec, .txn = NULL, .is_timestamp_given = true};
    struct base_buf condition;
    base_buf_init(&condition, SIZE_MAX / 2);
    int rc = base_buf_put_varint(&condition, 1);
    if (rc == BASE_OK)
        rc = model_condition_put_row(&condition, MODEL_CONDITION_NOT_EXISTS, target->row.lo);
    spec.condition = base_buf_view(&condition);
    spec.reports_busy = true;

    if (rc == BASE_OK)
        rc = write_under_busy_timeout(session, &now, err);
    else
        rc = base_err_no_memory(err, "conditional insert");
    target->is_written = rc == BASE_OK;
    base_buf_fini(&condition);
    return rc;
}

int nodei_report_existing_row(struct base_err *err)
{
    return base_err_set(err, BASE_E_CONDITION, "the row exists; nothing was written");
}

int nodei_check_absent(struct node_session *session, const struct node_write_request *write,
                       struct nodei_target *target, unsigned flags, struct base_err *err)
{
    const int consistency = write->spec->consistency;
    struct model_live_row row = {0};
    target->cmd.epoch = node_schema_epoch(session->node);
    target->cmd.prefers_own_writes = true;
    int rc = nodei_read_open(session, write->table, &target->cmd,
                             consistency == BASE_CL_ANY ? BASE_CL_ONE : consistency, flags, NULL,
                             &session->existence_read, err);
    if (rc == BASE_OK)
        rc = node_read_next(session->existence_read, &row, err);
    if (rc == BASE_OK && row.pkey.len && flags & NODEI_READ_COMMITTED)
        rc = nodei_note_values(session, NULL, write->table, &row, NULL, err);
    node_read_close(session->existence_read);
    return rc == BASE_OK && row.pkey.len ? nodei_report_existing_row(err) : rc;
}

int nodei_insert_unless_found(struct node_session *session, const struct node_write_request *write,
                              struct nodei_target *target, unsigned read_flags,
                              struct base_err *err)
{
    BASE_TRY(nodei_check_absent(session, write, target, read_flags, err));
    return nodei_write_above_stored(session, write, err);
}

int node_write_rows(struct node_session *session, const struct model_table *table,
                    const struct model_write *spec, unsigned flags, struct base_err *err)
{
    struct node_write_request write = {table, spec, &session->txn,
                                       .is_timestamp_given = flags & NODE_WRITE_GIVEN_TIMESTAMP};
    if (write.is_timestamp_given)
        session->txn.has_given_timestamps = session->txn.sets_writetime = true;
    session->txn.needs_empty_table |= (flags & NODE_WRITE_EMPTY_TABLE) != 0;

    return nodei_get_protocol(session)->write_rows(session, &write, flags, err);
}

int node_insert_if_absent(struct node_session *session, const struct model_table *table,
                          const struct model_write *spec, unsigned flags, struct base_err *err)
{
    struct node_write_request write = {table, spec, .txn = &session->txn};
    struct nodei_target target;
    BASE_ASSERT(spec->mutation_count == 1 && session->txn.open);
    nodei_decode_target(spec->mutations, 0, node_now_s(session->node), &target);
    return nodei_get_protocol(session)->insert(session, &write, &target, flags, err);
}
