/* Describes the requests of the native protocol to the audit log (features/auth/audit/audit.h). */
#include "cql/auth/requirements.h"
#include "cql/exec.h"
#include "server/native/native_private.h"

struct auth_audit_client serveri_audit_describe_client(const struct serveri_native_conn *conn)
{
    const struct auth_principal *principal = conn->client.principal;
    return (struct auth_audit_client){.via = "native",
                                      .address = conn->client.address,
                                      .port = conn->port,
                                      .role = principal ? principal->role
                                              : node_auth_is_required(conn->native->node)
                                                  ? NULL
                                                  : AUTH_AUDIT_ANONYMOUS};
}

static struct auth_audit_statement describe_statement(const struct serveri_prepared *entry,
                                                      const struct cql_prepared *prepared,
                                                      struct base_slice text,
                                                      struct base_slice keyspace)
{
    prepared = entry ? entry->prepared : prepared;
    return (struct auth_audit_statement){.text = entry ? entry->text : text,
                                         .keyspace = entry ? entry->keyspace : keyspace,
                                         .tree =
                                             prepared ? cql_prepared_statement(prepared) : NULL};
}

static struct auth_audit_statement get_batch_statement(const void *ctx, size_t index)
{
    const struct serveri_native_request *r = ctx;
    return describe_statement(r->batch_entries ? r->batch_entries[index] : NULL,
                              r->batch_items ? r->batch_items[index].prepared : NULL,
                              r->batch.statements[index].text, r->keyspace);
}

/* Describes element `index` of the accesses of a relayed request followed by its statements. The
 * result has no text if there is no such element. */
static struct auth_audit_statement get_relayed_part(const void *ctx, size_t index)
{
    const struct serveri_native_request *r = ctx;
    for (const struct cql_access *a = r->prepared->accesses; a; a = a->next)
        if (index-- == 0)
            return (struct auth_audit_statement){r->text, .access = a};

    for (const struct cql_prepared *p = r->prepared->parts; p; p = p->next_part)
        if (index-- == 0)
            return describe_statement(
                NULL, p, p->statement->text.len ? p->statement->text : r->text, r->keyspace);
    return (struct auth_audit_statement){0};
}

void serveri_audit_request(struct serveri_native_request *r, int rc, const struct base_err *err)
{
    if (r->is_audited)
        return;
    r->is_audited = true;

    struct node *node = r->conn->native->node;
    const uint64_t slow_ns =
        r->prepared
            ? auth_get_slow_query_time(node, cql_prepared_statement(r->prepared), r->began_ns)
            : 0;
    if (!slow_ns && !auth_audit_is_enabled(r->conn->native->audit))
        return;

    struct auth_audit_request request = {
        .client = serveri_audit_describe_client(r->conn),
        .is_prepare = r->opcode == CQL_OPCODE_PREPARE,
        .statement = describe_statement(r->entry, r->prepared, r->text, r->keyspace),
        .get_statement = r->opcode == CQL_OPCODE_BATCH ? get_batch_statement : NULL,
        .statement_count = r->batch.statement_count,
        .ctx = r};

    while (r->is_relayed && r->prepared && get_relayed_part(r, request.statement_count).text.len) {
        request.statement = get_relayed_part(r, 0);
        request.get_statement = request.statement_count++ ? get_relayed_part : NULL;
    }

    if (slow_ns)
        auth_log_slow_query(node, &request, slow_ns, rc);
    auth_audit_record_request(r->conn->native->audit, &request, rc, err);
}

void serveri_audit_prepare(struct serveri_native_conn *conn, struct base_slice text,
                           struct base_slice keyspace, const struct serveri_prepared *made, int rc,
                           const struct base_err *err)
{
    const struct auth_audit_request request = {.client = serveri_audit_describe_client(conn),
                                               .is_prepare = true,
                                               .statement =
                                                   describe_statement(made, NULL, text, keyspace)};
    auth_audit_record_request(conn->native->audit, &request, rc, err);
}

void serveri_audit_change_logs(struct serveri_native_request *r, const struct model_table *table,
                               bool trims, int rc, const struct base_err *err)
{
    const struct auth_audit_client client = serveri_audit_describe_client(r->conn);
    auth_audit_record_change_logs(r->conn->native->audit, &client, table, trims, rc, err);
    r->is_audited = true;
}

void serveri_audit_rejection(struct serveri_native_conn *conn, const char *cause)
{
    const struct auth_audit_client client = serveri_audit_describe_client(conn);
    auth_audit_record_rejection(conn->native->audit, &client, BASE_E_INVALID, cause);
}
