/* NODEI_REQUEST_IN_TXN: a request on behalf of a session of a standalone store, which may wait for
 * locks and use the session's snapshot (node/serial/conflict/conflict.h).
 *
 * The request consists of:
 *  - the id of the client process and the busy timeout in nanoseconds, as varints
 *  - the ID under which a commit is only to be prepared, or 0, as a varint. An owner that cannot
 *    prepare ignores it, and commits.
 *  - u8 1 and the session's struct nodei_txn_state, or u8 0. The state is a varint for each number,
 *    in the order of get_state(), and the read set (varint length, bytes).
 *  - a request of another type, or nothing for node_backend.update_txn
 *
 * If the request has a state with its reads, a successful response ends with the new commit_number
 * (le64) and scope (u8).
 *
 * A statement that only reads needs no request to end. The client marks its end in shared memory,
 * where the owner looks while it has snapshots of that client. */
#include <unistd.h>

#include "node/client.h"
#include "node/ipc/call.h"
#include "node/serial/conflict/conflict.h"

enum { TRAILER_LEN = 9, PARTS_MAX = 8, RESEND_PAUSE_US = 1000 };

/* The owner's side. */

/* The part of a request that precedes the read set. */
struct head {
    uint64_t client_id, busy_timeout_ns, prepared_id;
    uint8_t has_state;
    struct nodei_txn_state state;
};

/* Reads the numbers of a state. Returns false if they are malformed. */
static bool get_state(struct base_reader *in, struct nodei_txn_state *state)
{
    uint64_t scope, now_s, flags, validated_len, expires_s;
    if (!base_get_varint(in, &state->id) || !base_get_varint(in, &state->serial) ||
        !base_get_varint(in, &state->commit_number) || !base_get_varint(in, &state->source_id) ||
        !base_get_varint(in, &scope) || !base_get_varint(in, &now_s) ||
        !base_get_varint(in, &flags) || !base_get_varint(in, &validated_len) ||
        !base_get_varint(in, &expires_s))
        return false;

    state->scope = (enum nodei_lock_scope)scope;
    state->now_s = (int64_t)now_s;
    state->flags = (unsigned)flags;
    state->validated_len = (size_t)validated_len;
    state->expires_s = (int64_t)expires_s;
    return scope <= NODEI_LOCK_TABLES && now_s <= INT64_MAX && validated_len <= SIZE_MAX / 2 &&
           expires_s <= INT64_MAX;
}

/* Reads the head that follows the request's type. Returns false if it is malformed. */
static bool get_head(struct base_reader *in, struct head *head)
{
    *head = (struct head){0};
    return base_get_varint(in, &head->client_id) && head->client_id &&
           base_get_varint(in, &head->busy_timeout_ns) && head->busy_timeout_ns <= UINT64_MAX / 2 &&
           base_get_varint(in, &head->prepared_id) && base_get_u8(in, &head->has_state) &&
           (!head->has_state || get_state(in, &head->state));
}

bool nodei_peek_txn_state(struct base_slice bytes, struct nodei_txn_state *state)
{
    struct base_reader in = base_reader(bytes);
    struct head head;
    uint8_t type;
    if (!base_get_u8(&in, &type) || type != NODEI_REQUEST_IN_TXN || !get_head(&in, &head))
        return false;

    *state = head.state;
    return head.has_state;
}

/* Executes the rest of the request. A member of a cluster keeps no snapshots, so it serves only
 * transactions that have not read yet. */
static int execute(struct nodei_handler *handler, struct nodei_txn_state *state,
                   struct base_reader *in, struct base_buf *out, struct base_err *err)
{
    struct node_session *session = handler->session;
    const bool is_standalone = handler->backend->update_txn != NULL;
    if (state && state->commit_number && !is_standalone)
        return nodei_report_handover(err);

    session->serial.txn_state = is_standalone ? state : NULL;
    if (handler->socket >= 0 && is_standalone)
        node_session_on_interrupt(session, nodei_handler_is_cancelled, handler);
    const int rc = base_reader_left(in)        ? nodei_dispatch_request(handler, in, out, err)
                   : session->serial.txn_state ? handler->backend->update_txn(session, err)
                                               : BASE_OK;

    node_session_on_interrupt(session, NULL, NULL);
    nodei_store_txn_detach(session);
    session->serial.txn_state = NULL;

    /* An owner that is leaving may have shut the socket down itself. The client then tries the next
     * one. */
    return rc == BASE_E_INTERRUPTED && handler->closing && atomic_load(handler->closing)
               ? base_err_set(err, BASE_E_CLOSED, "the owner of the data directory is leaving")
               : rc;
}

int nodei_handle_in_txn(struct nodei_handler *handler, struct base_reader *in, struct base_buf *out,
                        struct base_err *err)
{
    struct node_session *session = handler->session;
    struct head head;
    struct nodei_txn_state *state = &head.state;
    if (!get_head(in, &head) || (head.has_state && !base_get_bytes(in, &state->reads)) ||
        state->validated_len > state->reads.len)
        return base_err_set(err, BASE_E_CORRUPT, "transaction: malformed request");
    session->serial.client_id = head.client_id;
    session->serial.busy_timeout_ns = head.busy_timeout_ns;
    session->serial.prepared_id = head.prepared_id;
    atomic_store(&handler->client_id, head.client_id);

    const bool has_trailer = head.has_state && !(state->flags & NODEI_TXN_OMITS_READS);
    const int rc = execute(handler, head.has_state ? state : NULL, in, out, err);
    session->serial.busy_timeout_ns = NODEI_BUSY_TIMEOUT_DEFAULT_NS;
    session->serial.prepared_id = 0;
    handler->may_have_snapshots |= head.has_state;
    if (rc != BASE_OK || !has_trailer)
        return rc;

    uint8_t trailer[TRAILER_LEN] = {[8] = (uint8_t)state->scope};
    base_put_le64(trailer, state->commit_number);
    return base_buf_put(out, trailer, sizeof trailer) == BASE_OK
               ? BASE_OK
               : base_err_set(err, BASE_E_UNKNOWN, "out of memory after the request was executed");
}

/* The client's side. */

struct base_slice nodei_put_txn_head(const struct node_session *session,
                                     const struct nodei_txn_state *state, uint64_t timeout_ns,
                                     uint8_t head[NODEI_TXN_HEAD_MAX])
{
    const struct nodei_attachment *a = session->node->attachment;
    uint8_t *p = head;
    if (!a)
        return base_slice(head, 0);

    *p++ = NODEI_REQUEST_IN_TXN;
    p = base_put_varint(base_put_varint(p, a->client_id), timeout_ns);
    p = base_put_varint(p, session->serial.prepared_id);
    *p++ = state != NULL;
    if (state) {
        const uint64_t numbers[] = {
            state->id,        state->serial,        state->commit_number,
            state->source_id, state->scope,         (uint64_t)state->now_s,
            state->flags,     state->validated_len, (uint64_t)state->expires_s,
            state->reads.len};
        for (size_t i = 0; i < BASE_COUNT(numbers); i++)
            p = base_put_varint(p, numbers[i]);
    }
    return base_slice(head, (size_t)(p - head));
}

/* Sends the request once, and takes over the new state. */
static int attempt(const struct nodei_txn_call *call, uint64_t timeout_ns, bool *has_head,
                   struct base_slice *body, struct base_err *err)
{
    struct nodei_txn_state *state = call->state;
    uint8_t head[NODEI_TXN_HEAD_MAX];
    struct base_slice parts[PARTS_MAX] = {
        nodei_put_txn_head(call->session, state, timeout_ns, head)};
    /* The errors of a member are final. */
    *has_head = parts[0].len > 0 && (state || node_is_standalone(call->session->node));
    if (state && *has_head)
        parts[1] = state->reads;
    else if (!call->count)
        return BASE_OK;

    BASE_ASSERT(2 + call->count <= PARTS_MAX);
    for (size_t i = 0; i < call->count; i++)
        parts[2 + i] = call->parts[i];
    BASE_TRY(call->send(call, parts, 2 + call->count, body, err));
    if (!state || !*has_head)
        return BASE_OK;

    if (body->len < TRAILER_LEN || body->data[body->len - 1] > NODEI_LOCK_TABLES)
        return base_err_set(err, BASE_E_CORRUPT,
                            "malformed response from the process that owns the data directory");
    body->len -= TRAILER_LEN;
    state->commit_number = base_get_le64(body->data + body->len);
    state->scope = (enum nodei_lock_scope)body->data[body->len + 8];
    state->flags &= ~(unsigned)NODEI_TXN_ADVANCES;
    return BASE_OK;
}

int nodei_call_in_txn(const struct nodei_txn_call *call, struct base_slice *body,
                      struct base_err *err)
{
    struct node_session *session = call->session;

    /* The busy timeout is costly to find out, so the first attempt does not wait. */
    uint64_t timeout_ns = call->is_costly ? nodei_get_busy_timeout_ns(session) : 0;
    for (;;) {
        bool has_head;
        const int rc = attempt(call, timeout_ns, &has_head, body, err);
        if (BASE_LIKELY(rc == BASE_OK) || !has_head)
            return rc;

        if (rc == BASE_E_CLOSED && atomic_load(&session->node->remote_owner)) {
            if (nodei_interrupted(session))
                return base_err_set(err, BASE_E_INTERRUPTED, "interrupted");
            usleep(RESEND_PAUSE_US); /* the owner is leaving, and has not executed the request */
        } else if (rc == BASE_E_BUSY && !timeout_ns) {
            if (!(timeout_ns = nodei_get_busy_timeout_ns(session)))
                return rc;
        } else {
            return rc;
        }
        base_err_clear(err);
    }
}

int nodei_send_plainly(const struct nodei_txn_call *call, const struct base_slice *parts,
                       size_t count, struct base_slice *body, struct base_err *err)
{
    return nodei_call_owner(call->session->node, call->session, parts, count, call->can_resend,
                            call->response, body, err);
}

/* Marks the end of the session's transaction in shared memory. Returns true if the owner needs no
 * other notice. */
static bool mark_end(struct node_session *session)
{
    struct node *node = session->node;
    const struct nodei_txn_state *state = session->serial.txn_state;
    uint64_t mark;

    if (node->attachment && atomic_load(&node->is_reader))
        nodei_secondary_end_txn(node->attachment->secondary, state->id);
    if (atomic_load(&node->reads_files))
        return true;

    _Atomic uint64_t *slot = nodei_find_end_mark(node, state->id, state->serial, &mark);
    atomic_store_explicit(slot, mark, memory_order_release);
    return state->scope == NODEI_LOCK_NOTHING;
}

int nodei_update_txn_at_owner(struct node_session *session, struct base_err *err)
{
    struct nodei_txn_state *state = session->serial.txn_state;
    if (state->flags & NODEI_TXN_ENDS && mark_end(session))
        return BASE_OK;

    /* Releasing locks needs no read set. */
    struct nodei_txn_state release = *state;
    release.validated_len = release.reads.len = 0;

    struct base_buf response;
    struct base_slice body;
    base_buf_init(&response, SIZE_MAX / 2);
    const struct nodei_txn_call call = {.session = session,
                                        .state =
                                            state->flags & NODEI_TXN_UNLOCKS ? &release : state,
                                        .can_resend = true,
                                        .send = nodei_send_plainly,
                                        .response = &response};
    const int rc = nodei_call_in_txn(&call, &body, err);
    base_buf_fini(&response);
    return rc;
}
