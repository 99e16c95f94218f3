/* Relayed requests (node/relay/relay.h) on the native protocol. One is executed like a statement
 * (request.c), which supplies admission, the offload thread, retries and cancellation. */
#include "node/relay/relay.h"

#include "base/checksum.h"
#include "model/schema/schema.h"
#include "node/client.h"
#include "server/native/native_private.h"

/* The part of the largest message that is left for the request apart from its mutations. */
enum { OVERHEAD_SHARE = 16 };

bool serveri_relay_admit(struct serveri_native_request *r)
{
    struct node *node = r->conn->native->node;
    const struct cql_query_options *options = &r->options;
    if (options->value_count == 1 && options->values->state == CQL_VALUE_SET)
        r->relayed = options->values->bytes;

    struct model_schema *schema = node_schema(node);
    const bool is_ahead = node_relay_is_ahead(r->relayed, schema);
    model_schema_release(schema);
    if (is_ahead) {
        serveri_conn_respond_errorf(r->conn, r->stream, CQL_ERROR_BOOTSTRAPPING,
                                    "the node has not received the latest schema yet; retry");
        r->is_audited = true;
        serveri_request_end(r);
        return false;
    }

    r->is_relayed = true;
    r->options = (struct cql_query_options){0};
    if (node_relay_is_write(r->relayed))
        serveri_limits_charge(r->conn, SERVERI_POOL_REQUESTS, &r->charged_bytes,
                              NODE_RELAY_MEMORY_FACTOR * r->body.len + SERVERI_REQUEST_OVERHEAD);
    return true;
}

int serveri_relay_prepare(struct serveri_native_request *r, struct base_err *err)
{
    struct node *node = r->conn->native->node;
    const size_t size_max = r->conn->in.frame_size_max;
    const char *role = r->client->principal ? r->client->principal->role : "";

    r->schema = node_schema(node);
    const struct node_relay_context context = {
        node, r->schema, size_max - size_max / OVERHEAD_SHARE, base_checksum(role, strlen(role)),
        (uintptr_t)r->conn};
    return node_relay_prepare(&r->arena, &context, r->relayed, &r->prepared, err);
}

void serveri_relay_respond(struct serveri_native_request *r)
{
    struct cql_exec *exec = &r->exec;

    /* A request that names no table is not worth a record. */
    r->is_audited |= exec->rc == BASE_OK && !r->prepared->accesses;
    serveri_audit_request(r, exec->rc == BASE_E_CONDITION ? BASE_OK : exec->rc, &exec->err);

    node_relay_end(exec, node_schema_epoch(r->conn->native->node));
    serveri_request_respond(r);
    serveri_request_end(r);
}
