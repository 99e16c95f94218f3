/* The serial protocol, which makes the transactions of a standalone store serializable. Every read
 * joins the read set (isolation.h), which the store's owner validates at the commit
 * (node/serial/conflict/conflict.h). A write therefore needs no condition of its own. */
#include "node/serial/isolation.h"
#include "node/session/read.h"
#include "node/session/session.h"
#include "node/session/sql_writes.h"

static int open_isolated_read(struct node_read *read, struct base_err *err)
{
    struct node_session *session = read->session;
    const bool has_given_time = read->cmd.now_s != 0;
    read->cmd.prefers_own_writes = false; /* no concurrent write can appear in a snapshot */
    BASE_TRY(nodei_begin_isolated_open(session, read->table, &read->cmd, read->flags,
                                       &read->tracks_expiry, err));

    /* A new owner continues the transaction, so the read stays in the read set meanwhile. */
    int rc;
    do {
        if ((rc = nodei_read_prepare(read, err)) == BASE_OK)
            rc = nodei_read_from_backend(read, err);
    } while (rc == BASE_E_CLOSED && read->backend != session->node->backend);
    BASE_TRY(nodei_end_isolated_open(session, rc));

    read->is_outdated =
        !has_given_time && nodei_is_read_time_outdated(session, read->table, read->cmd.now_s);
    return BASE_OK;
}

static int write_rows(struct node_session *session, struct node_write_request *write,
                      unsigned flags, struct base_err *err)
{
    (void)flags;
    return nodei_write(session, write, err);
}

static int insert(struct node_session *session, struct node_write_request *write,
                  struct nodei_target *target, unsigned flags, struct base_err *err)
{
    if (!(flags & NODE_INSERT_AFTER_BEGIN))
        BASE_TRY(nodei_try_insert_alone(session, write, target, flags, err));
    if (target->is_written)
        return BASE_OK;

    return nodei_insert_unless_found(session, write, target, NODEI_READ_RECORDED, err);
}

/* The backend takes the read set to the owner, which locks, validates and writes. */
static int commit(struct node_session *session, const struct node_write_request *write,
                  bool is_last, struct base_err *err)
{
    BASE_ASSERT(!session->checked.record); /* invariant 1 of node/session/protocol.c */
    BASE_TRY(nodei_begin_isolated_commit(session, is_last, err));
    const int rc = nodei_txn_send(session, write, err);
    if (session->serial.prepared_id)
        return rc;

    session->serial.commit_count += rc == BASE_OK;
    return nodei_end_isolated_commit(session, rc);
}

const struct nodei_protocol nodei_protocol_serial = {
    .protection = NODE_PROTECT_SNAPSHOT,
    .open_read = open_isolated_read,
    .write_rows = write_rows,
    .insert = insert,
    .commit = commit,
    .has_read = nodei_has_isolated_read,
    .end = nodei_end_isolation,
};
