/* NODEI_REQUEST_CHANGE_LOGS: the owner's side of nodei_backend.call_logs. The request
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
    BASE_TRY(get_calls(handler, in, &calls, &count, err));
    struct base_buf *responses = base_arena_alloc(&handler->arena, (count + 1) * sizeof *responses);
    if (!responses)
        return base_err_no_memory(err, "change logs");
    for (size_t i = 0; i < count; i++) {
        base_buf_init(&responses[i], SIZE_MAX / 2);
        calls[i].response = &responses[i];
    }
    int rc = handler->backend->call_logs(handler->session, calls, count, err);
    for (size_t i = 0; i < count; i++) {
        if (rc == BASE_OK && (base_buf_put_u8(out, (uint8_t)calls[i].rc) != BASE_OK ||
                              base_buf_put_bytes(out, base_buf_view(&responses[i])) != BASE_OK))
            rc = base_err_no_memory(err, "change logs");
        base_buf_fini(&responses[i]);
    }
    return rc;
}
