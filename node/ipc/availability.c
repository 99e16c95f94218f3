/* NODEI_REQUEST_AVAILABLE: a client process asks the owner of the data directory whether enough
 * replicas are alive for a write that the client is about to buffer
 * (node/session/write_checks.h). */
#include "base/consistency.h"
#include "node/client.h"
#include "node/ipc/ipc_private.h"
#include "node/session/session.h"

enum { TOKEN_LEN = 8 }; /* a partition key begins with its token */

int nodei_handle_available(struct nodei_handler *handler, struct base_reader *in,
                           struct base_buf *out, struct base_err *err)
{
    uint8_t consistency, all_partitions;
    struct base_uuid table_id;
    struct base_slice id;
    if (!base_get_u8(in, &consistency) || !base_get_u8(in, &all_partitions) ||
        !base_get_raw(in, sizeof table_id.b, &id) || base_reader_left(in) < TOKEN_LEN)
        return base_err_set(err, BASE_E_CORRUPT, "availability check: the request is truncated");
    memcpy(table_id.b, id.data, id.len);
    if (consistency != BASE_CL_SERIAL)
        BASE_TRY(nodei_check_consistency(consistency, true, err));

    struct nodei_availability found = {.all_partitions = all_partitions != 0};
    struct model_schema *schema = node_schema(handler->node);
    const struct model_table *table = model_schema_table_by_id(schema, table_id);
    int rc = BASE_OK;
    if (table && handler->backend->check_available)
        rc = handler->backend->check_available(handler->session, table,
                                               base_slice(in->p, base_reader_left(in)), consistency,
                                               &found, err);
    model_schema_release(schema);
    if (rc == BASE_OK && (base_buf_put_u8(out, found.all_partitions) != BASE_OK ||
                          base_buf_put_varint(out, found.cluster_size_max) != BASE_OK))
        rc = base_err_no_memory(err, "availability check");
    return rc;
}
