/* The choice of a session's protocol, and what happens to it in a takeover.
 *
 * A node can take over a standalone store, or leave it, while a transaction is open. A session that
 * has only written simply chooses again, because all protocols share the buffer. One that has read
 * keeps those reads in a form that the new owner cannot validate. Until it has discarded them it
 * uses `takeover`, which passes requests to the new owner's protocol and fails those that depend
 * on the old reads.
 *
 * Invariants:
 *  1. Outside a takeover, only the session's protocol keeps reads. Each commit asserts that.
 *  2. No write that depends on a read from the previous owner is committed without validation. */
#include "node/session/protocol.h"

#include "node/buffer/buffer.h"
#include "node/checked/read_record.h"
#include "node/serial/conflict/conflict.h"
#include "node/serial/isolation.h"
#include "node/session/read.h"

int nodei_check_snapshot_kept(struct node_session *session, struct base_err *err)
{
    if (!session->serial.txn_state || session->commit || node_is_standalone(session->node))
        return BASE_OK;

    /* The tracker discards the snapshot if it finds that its transaction has ended. */
    if (session->tracker)
        (void)session->tracker->choose_isolation(session->tracker_ctx);
    if (session->serial.txn_state)
        return nodei_report_handover(err);
    return BASE_OK;
}

bool nodei_has_node_left(struct node_session *session)
{
    return node_txn_get_protection(session, NULL) == NODE_PROTECT_SNAPSHOT;
}

int nodei_check_node_present(struct node_session *session, struct base_err *err)
{
    if (!nodei_has_node_left(session))
        return BASE_OK;
    return base_err_set(err, BASE_E_CONFLICT,
                        "the store has changed its owner since the transaction read it; "
                        "nothing was written: run the statement or the transaction again");
}

/* The protocol during a takeover. */

static int open_read_during_takeover(struct node_read *read, struct base_err *err)
{
    if (!(read->flags & NODEI_READ_VIRTUAL))
        BASE_TRY(nodei_check_snapshot_kept(read->session, err));
    return read->session->owner_protocol->open_read(read, err);
}

static int write_rows(struct node_session *session, struct node_write_request *write,
                      unsigned flags, struct base_err *err)
{
    return session->owner_protocol->write_rows(session, write, flags, err);
}

static int insert(struct node_session *session, struct node_write_request *write,
                  struct nodei_target *target, unsigned flags, struct base_err *err)
{
    return session->owner_protocol->insert(session, write, target, flags, err);
}

/* The write must pass both protocols (invariant 2). Each accepts it if it has kept no reads. */
static int commit(struct node_session *session, const struct node_write_request *write,
                  bool is_last, struct base_err *err)
{
    if (session->serial.txn_state && session->serial.txn_state->reads.len && !session->commit &&
        !node_is_standalone(session->node))
        return nodei_report_handover(err);

    BASE_TRY(nodei_begin_isolated_commit(session, is_last, err));
    return nodei_end_isolated_commit(session, nodei_check_and_write(session, write, err));
}

static bool has_read(const struct node_session *session, struct base_uuid table_id)
{
    return nodei_protocol_serial.has_read(session, table_id) ||
           nodei_protocol_checked.has_read(session, table_id);
}

static void end(struct node_session *session)
{
    nodei_protocol_serial.end(session);
    nodei_protocol_checked.end(session);
}

static const struct nodei_protocol takeover = {
    .open_read = open_read_during_takeover,
    .write_rows = write_rows,
    .insert = insert,
    .prepare_write = nodei_prepare_checked_write,
    .commit = commit,
    .has_read = has_read,
    .end = end,
};

/* Choosing. */

void nodei_choose_protocol(struct node_session *session)
{
    const struct node *node = session->node;
    const uint64_t is_member = atomic_load(&node->shared_state->is_cluster_member);
    bool has_old_reads = false;

    if (node_is_cql_only(node)) {
        session->owner_protocol = &nodei_protocol_conditional;
    } else if (is_member || node->coordinator_only || node->settings.is_cluster_member) {
        session->owner_protocol = &nodei_protocol_checked;
        has_old_reads = session->serial.txn_state != NULL;
    } else {
        session->owner_protocol = &nodei_protocol_serial;
        has_old_reads =
            session->checked.record || session->checked.validated || session->checked.held;
    }

    /* During a takeover every request chooses, so that it ends as soon as the reads are gone. */
    session->protocol = has_old_reads ? &takeover : session->owner_protocol;
    session->chosen_for = has_old_reads ? 0 : 1 + is_member;
}

/* In a cluster, only the reads on which a write may depend are protected. */
__attribute__((noinline)) static enum node_protection
get_cluster_protection(struct node_session *session, const struct model_table *table)
{
    const struct node_tracker *tracker = session->tracker;
    const enum node_protection protection = session->owner_protocol->protection;
    const bool may_write = !table->options.transactional &&
                           tracker->is_protected(session->tracker_ctx, table) &&
                           tracker->choose_tracking(session->tracker_ctx, table) != NODE_TRACK_NONE;
    return may_write ? protection : NODE_PROTECT_NOTHING;
}

enum node_protection node_txn_get_protection(struct node_session *session,
                                             const struct model_table *table)
{
    (void)nodei_get_protocol(session);
    const enum node_protection protection = session->owner_protocol->protection;
    if (protection == NODE_PROTECT_SNAPSHOT || !table)
        return protection;
    return get_cluster_protection(session, table);
}

bool node_txn_has_read(struct node_session *session, struct base_uuid table_id)
{
    return nodei_get_protocol(session)->has_read(session, table_id);
}

void node_txn_discard_reads(struct node_session *session)
{
    session->backend.changes.count++;
    nodei_txn_forget_gaps(&session->txn);
    nodei_get_protocol(session)->end(session);
}
