/* The client's side of writes and commits. */
#include "node/ipc/ipc_private.h"

#include "node/client.h"
#include "node/conflict/conflict.h"
#include "node/session/session.h"

int nodei_put_commit_head(const struct node_session *session, struct base_buf *out,
                          struct base_err *err)
{
    const struct nodei_shared_state *shared = session->node->shared_state;
    const uint8_t head[] = {NODEI_REQUEST_COMMIT, session->txn.has_given_timestamps};
    if (!session->is_committing || !(session->reads.count || session->txn.guard_count))
        return BASE_OK;
    /* An owner of an earlier release has no history, so only row locks can protect a commit. */
    if (!atomic_load(&shared->written_generation))
        return session->reads.is_guarded && !session->reads.is_locked
                   ? base_err_set(err, BASE_E_VERSION,
                                  "the process that owns the data directory runs an older release, "
                                  "which cannot detect lost updates; restart it with this release")
                   : BASE_OK;
    return base_buf_put(out, head, sizeof head) == BASE_OK &&
                   nodei_read_set_encode(&session->reads, out) == BASE_OK
               ? BASE_OK
               : base_err_no_memory(err, "commit");
}

int nodei_write_at_owner(struct node_session *session, const struct model_table *table,
                         const struct model_write *what, bool durable, struct base_buf *current,
                         struct base_err *err)
{
    uint8_t head[3 + 2 * BASE_VARINT_LEN_MAX], *p = head;
    struct base_buf commit, response;
    struct base_slice body = {0};
    const bool has_clock_timestamps = session->is_committing && !session->txn.has_given_timestamps;
    const bool has_shards = what->keeps_timestamps && table && model_table_has_counters(table);
    *p++ = has_shards ? NODEI_REQUEST_WRITE_SHARDS : NODEI_REQUEST_WRITE;
    *p++ = (uint8_t)what->consistency;
    *p++ = (uint8_t)((what->logged ? NODEI_WRITE_LOGGED : 0) | (durable ? NODEI_WRITE_DURABLE : 0) |
                     (what->keeps_timestamps ? NODEI_WRITE_KEEPS_TIMESTAMPS : 0) |
                     (what->local_serial ? NODEI_WRITE_LOCAL_SERIAL : 0) |
                     (has_clock_timestamps ? NODEI_WRITE_CLOCK_TIMESTAMPS : 0));
    p = base_put_varint(p, what->mutation_count);
    p = base_put_varint(p, what->condition.len);
    base_buf_init(&commit, SIZE_MAX / 2);
    base_buf_init(&response, SIZE_MAX / 2);
    const bool can_resend = !what->condition.len && !nodei_is_counter_write(session, table, what);
    int rc = node_enable_writes(session->node, err);
    if (rc == BASE_OK)
        rc = nodei_put_commit_head(session, &commit, err);
    const struct base_slice parts[] = {
        base_buf_view(&commit), {head, (size_t)(p - head)}, what->condition, what->mutations};
    if (rc == BASE_OK)
        rc = nodei_call_owner(session->node, session, parts, BASE_COUNT(parts), can_resend,
                              &response, &body, err);
    base_buf_fini(&commit);
    if (rc == BASE_E_CONDITION && current && base_buf_put_slice(current, body) != BASE_OK)
        rc = base_err_set(err, BASE_E_NOMEM,
                          "nothing was written; out of memory while returning the current values "
                          "for the condition");
    base_buf_fini(&response);
    return rc;
}
