/* NODEI_REQUEST_CHANGE_LOGS: both sides of nodei_backend.call_logs between processes. The request
 * has a count (varint), and a host ID and a request (varint length, bytes) for each call. The
 * response has a code (u8) and a response or error message (varint length, bytes) for each. */
#include "node/client.h"
#include "node/ipc/ipc_private.h"
#include "replication/cdc/messages.h"

enum { CALLS_MAX = 1 << 16 };

/* Decodes the calls into an array in the handler's arena. Their responses are not set. */
static int get_calls(struct nodei_handler *handler, struct base_reader *in,
                     struct nodei_log_call **calls, size_t *count, struct base_err *err)
{
    uint64_t announced;
    *count = 0;
    bool is_valid = base_get_varint(in, &announced) && announced <= CALLS_MAX;
    if (is_valid && !(*calls = base_arena_alloc(&handler->arena, (announced + 1) * sizeof **calls)))
        return base_err_no_memory(err, "change logs");
    for (size_t i = 0; is_valid && i < announced; i++)
        is_valid =
            repl_log_id_get(in, &(*calls)[i].host_id) && base_get_bytes(in, &(*calls)[i].request);
    if (!is_valid || base_reader_left(in))
        return base_err_set(err, BASE_E_CORRUPT, "change logs: the request is malformed");
    *count = (size_t)announced;
    return BASE_OK;
}

int nodei_handle_log_calls(struct nodei_handler *handler, struct base_reader *in,
                           struct base_buf *out, struct base_err *err)
{
    struct nodei_log_call *calls = NULL;
    size_t count;
    int rc = get_calls(handler, in, &calls, &count, err);
    if (rc != BASE_OK)
        return rc;
    struct base_buf *responses = base_arena_alloc(&handler->arena, (count + 1) * sizeof *responses);
    if (!responses)
        return base_err_no_memory(err, "change logs");
    for (size_t i = 0; i < count; i++) {
        base_buf_init(&responses[i], SIZE_MAX / 2);
        calls[i].response = &responses[i];
    }
    rc = handler->backend->call_logs(handler->session, calls, count, err);
    for (size_t i = 0; i < count; i++) {
        if (rc == BASE_OK && (base_buf_put_u8(out, (uint8_t)calls[i].rc) != BASE_OK ||
                              base_buf_put_bytes(out, base_buf_view(&responses[i])) != BASE_OK))
            rc = base_err_no_memory(err, "change logs");
        base_buf_fini(&responses[i]);
    }
    return rc;
}

static int put_calls(const struct nodei_log_call *calls, size_t count, struct base_buf *out)
{
    base_buf_add_u8(out, NODEI_REQUEST_CHANGE_LOGS);
    base_buf_add_varint(out, count);
    for (size_t i = 0; i < count; i++) {
        base_buf_add(out, calls[i].host_id.b, sizeof calls[i].host_id.b);
        base_buf_add_bytes(out, calls[i].request);
    }
    return base_buf_end(out);
}

static int get_results(struct base_slice body, struct nodei_log_call *calls, size_t count,
                       struct base_err *err)
{
    struct base_reader in = base_reader(body);
    for (size_t i = 0; i < count; i++) {
        struct base_slice response;
        uint8_t code;
        if (!base_get_u8(&in, &code) || !base_get_bytes(&in, &response))
            return base_err_set(err, BASE_E_CORRUPT, "the owner's response is truncated");
        calls[i].rc = code;
        base_buf_reset(calls[i].response);
        if (base_buf_put_slice(calls[i].response, response) != BASE_OK)
            return base_err_no_memory(err, NULL);
    }
    return BASE_OK;
}

int nodei_call_logs_at_owner(struct node_session *session, struct nodei_log_call *calls,
                             size_t count, struct base_err *err)
{
    struct base_buf request, response;
    struct base_slice body = {0};
    base_buf_init(&request, SIZE_MAX / 2);
    base_buf_init(&response, SIZE_MAX / 2);
    int rc = put_calls(calls, count, &request) == BASE_OK ? BASE_OK : base_err_no_memory(err, NULL);
    const struct base_slice part = base_buf_view(&request);
    if (rc == BASE_OK)
        rc = nodei_call_owner(session->node, session, &part, 1, true, &response, &body, err);
    if (rc == BASE_OK)
        rc = get_results(body, calls, count, err);
    base_buf_fini(&request);
    base_buf_fini(&response);
    return rc;
}
