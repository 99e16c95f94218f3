/* Describes HTTP requests to the audit log (features/auth/audit/audit.h). Every request that is not
 * public is recorded, as a command with its arguments unless its route carries statements. */
#include <stdio.h>

#include "base/json.h"
#include "server/http/http_private.h"

/* The statement of a refused request is looked up on the event loop, so only in a short body. */
enum { BODY_LEN_MAX = 64 << 10, COMMAND_TEXT_SIZE = 4096 + 256 };

static struct auth_audit_client describe_client(const struct serveri_call *call)
{
    const struct auth_principal *principal = call->sender.principal;
    if (call->submission)
        return call->submission->client;
    return (struct auth_audit_client){.via = "http",
                                      .address = call->address,
                                      .role = principal ? principal->role : NULL,
                                      .has_secret = call->sender.has_secret};
}

static struct auth_audit_command describe_command(const struct serveri_call *call,
                                                  char text[COMMAND_TEXT_SIZE])
{
    size_t len = (size_t)snprintf(text, COMMAND_TEXT_SIZE, "%s", call->name);
    for (size_t i = 0; i < call->arg_count && len < COMMAND_TEXT_SIZE; i++)
        len += (size_t)snprintf(text + len, COMMAND_TEXT_SIZE - len, " %s", call->args[i]);
    if (call->member.len && len < COMMAND_TEXT_SIZE)
        snprintf(text + len, COMMAND_TEXT_SIZE - len, " (on %.*s)", BASE_SLICE_ARG(call->member));
    return (struct auth_audit_command){describe_client(call),
                                       call->is_backup ? AUTH_AUDIT_BACKUP : AUTH_AUDIT_NODETOOL,
                                       base_slice_str(text)};
}

void serveri_audit_command_start(const struct serveri_call *call)
{
    char text[COMMAND_TEXT_SIZE];
    const struct auth_audit_command command = describe_command(call, text);
    auth_audit_record_command_start(auth_audit_get(call->node), &command);
}

void serveri_audit_sql_start(const struct serveri_call *call, struct base_slice text)
{
    const struct auth_audit_command command = {describe_client(call), AUTH_AUDIT_SQL, text};
    auth_audit_record_command_start(auth_audit_get(call->node), &command);
}

void serveri_audit_sql_end(struct serveri_call *call, struct base_slice text, int rc)
{
    const struct auth_audit_command command = {describe_client(call), AUTH_AUDIT_SQL, text};
    auth_audit_record_command_end(auth_audit_get(call->node), &command, rc, &call->err);
    call->is_audited = true;
}

void serveri_audit_cql(struct serveri_call *call, const struct auth_audit_statement *statement,
                       int rc, const struct base_err *err)
{
    const struct auth_audit_request request = {.client = describe_client(call),
                                               .statement = *statement};
    const uint64_t slow_ns = auth_get_slow_query_time(call->node, statement->tree, call->began_ns);
    if (slow_ns)
        auth_log_slow_query(call->node, &request, slow_ns, rc);

    auth_audit_record_request(auth_audit_get(call->node), &request, rc, err);
    call->is_audited = true;
}

void serveri_audit_end(struct serveri_call *call, enum serveri_language language, int rc)
{
    struct auth_audit *audit = auth_audit_get(call->node);

    if (call->is_audited || !auth_audit_is_enabled(audit))
        return;

    if (language == SERVERI_NO_LANGUAGE) {
        char text[COMMAND_TEXT_SIZE];
        const struct auth_audit_command command = describe_command(call, text);
        auth_audit_record_command_end(audit, &command, rc, &call->err);
        return;
    }

    const struct base_slice body = call->body;
    BASE_AUTO_BUF(query, BODY_LEN_MAX);
    BASE_AUTO_BUF(keyspace, BODY_LEN_MAX);
    if (body.len <= BODY_LEN_MAX && base_json_get_string(body, "query", &query) == BASE_OK)
        (void)!base_json_get_string(body, "keyspace", &keyspace);

    const struct auth_audit_statement statement = {base_buf_view(&query), base_buf_view(&keyspace),
                                                   NULL, NULL};
    if (language == SERVERI_CQL)
        serveri_audit_cql(call, &statement, rc, &call->err);
    else
        serveri_audit_sql_end(call, statement.text, rc);
}
