/* The audit records of logins, commands, databases and requests that could not be read. */
#include "base/err.h"
#include "features/auth/audit/audit_private.h"
#include "model/schema/table.h"
#include "node/client.h"

static void append_if_wanted(struct auth_audit *audit, const struct authi_audit_record *record)
{
    if (authi_audit_wants(audit, record))
        authi_audit_append(audit, record);
}

void auth_audit_record_rejection(struct auth_audit *audit, const struct auth_audit_client *client,
                                 int rc, const char *cause)
{
    struct authi_audit_record record = {
        .client = client, .has_unknown_keyspace = true, .is_expendable = true};
    authi_audit_record_set_outcome(&record, rc, NULL, false);
    record.message = cause;
    append_if_wanted(audit, &record);
}

void authi_audit_record_login(struct auth_audit *audit, const struct auth_audit_client *client,
                              bool role_exists, const char *cause)
{
    const struct authi_audit_record record = {.client = client,
                                              .hides_role = !role_exists,
                                              .category = NODE_AUDIT_AUTH,
                                              .type = cause ? "LOGIN_ERROR" : "LOGIN_SUCCESS",
                                              .outcome = cause ? "denied" : "ok",
                                              .message = cause,
                                              .is_expendable = !role_exists};
    append_if_wanted(audit, &record);
}

void auth_audit_record_change_logs(struct auth_audit *audit, const struct auth_audit_client *client,
                                   const struct model_table *table, bool trims, int rc,
                                   const struct base_err *err)
{
    struct authi_audit_record record = {.client = client,
                                        .category = trims ? NODE_AUDIT_DML : NODE_AUDIT_QUERY,
                                        .type = trims ? "TRIM_CHANGES" : "READ_CHANGES",
                                        .keyspace = table->keyspace,
                                        .table = table->name,
                                        .outcome = "started"};
    if (rc != BASE_OK)
        authi_audit_record_set_outcome(&record, rc, err, false);
    append_if_wanted(audit, &record);
}

/* These records are few and say who had access, so they also count as AUTH. Any write of a database
 * may change its schema as well as its rows. */
static struct authi_audit_record describe_access(const struct auth_audit_client *client,
                                                 enum node_claim_kind kind,
                                                 struct base_slice keyspace)
{
    static const char *const types[NODE_CLAIM_KINDS] = {"READ_DATABASE",   "WRITE_DATABASE",
                                                        "EXPORT_DATABASE", "RESTORE_DATABASE",
                                                        "PURGE_DATABASE",  "RESTORE_BACKUP"};
    const bool reads = kind == NODE_CLAIM_READ || kind == NODE_CLAIM_EXPORT;
    return (struct authi_audit_record){.client = client,
                                       .category = reads ? NODE_AUDIT_QUERY : NODE_AUDIT_DML,
                                       .type = types[kind],
                                       .keyspace = keyspace,
                                       .outcome = "started",
                                       .has_unknown_keyspace = !keyspace.len,
                                       .other_categories = 1u << NODE_AUDIT_AUTH |
                                                           (reads ? 0 : 1u << NODE_AUDIT_DDL),
                                       .is_summary = kind <= NODE_CLAIM_WRITE};
}

void authi_audit_record_database(struct auth_audit *audit, const struct auth_audit_client *client,
                                 struct base_slice keyspace, bool writes)
{
    const struct authi_audit_record record =
        describe_access(client, writes ? NODE_CLAIM_WRITE : NODE_CLAIM_READ, keyspace);
    append_if_wanted(audit, &record);
}

void auth_log_client_line(struct node *node, const struct auth_audit_client *client,
                          struct base_slice line)
{
    struct node_claim claim;
    if (!node_decode_claim(line, &claim)) {
        node_write_slow_line(node, client->address, line);
        return;
    }

    /* A role's claim must not take the place of the summary of what the node has seen itself. */
    struct authi_audit_record record = describe_access(client, claim.kind, claim.keyspace);
    record.is_summary &= client->has_secret;
    record.is_claimed = record.is_expendable = true;
    authi_audit_record_set_text(&record, claim.text, NODE_SLOW_LINE_MAX, false);
    append_if_wanted(auth_audit_get(node), &record);
}

static struct authi_audit_record describe_command(const struct auth_audit_command *command)
{
    struct authi_audit_record record = {.client = &command->client, .category = NODE_AUDIT_OTHER};
    authi_audit_record_set_text(&record, command->text, AUTHI_AUDIT_TEXT_MAX, false);

    switch (command->kind) {
    case AUTH_AUDIT_NODETOOL:
        record.type = "NODETOOL";
        /* No filter hides who changed the log itself. */
        record.is_unfiltered = base_slice_starts_with(command->text, "enableauditlog") ||
                               base_slice_starts_with(command->text, "disableauditlog");
        break;

    case AUTH_AUDIT_BACKUP:
        record.type = "BACKUP";
        break;

    case AUTH_AUDIT_SQL:
        record.type = "SQL";
        record.has_unknown_keyspace = true;
        record.other_categories = 1u << NODE_AUDIT_QUERY | 1u << NODE_AUDIT_DML |
                                  1u << NODE_AUDIT_DDL | 1u << NODE_AUDIT_DCL;
        break;
    }
    return record;
}

void auth_audit_record_command_start(struct auth_audit *audit,
                                     const struct auth_audit_command *command)
{
    if (!auth_audit_is_enabled(audit))
        return;
    struct authi_audit_record record = describe_command(command);
    record.outcome = "started";
    record.is_summary = command->kind == AUTH_AUDIT_BACKUP;
    record.other_categories |= record.is_summary ? 1u << NODE_AUDIT_AUTH : 0;
    append_if_wanted(audit, &record);
}

void auth_audit_record_command_end(struct auth_audit *audit,
                                   const struct auth_audit_command *command, int rc,
                                   const struct base_err *err)
{
    if (!auth_audit_is_enabled(audit) || (command->kind == AUTH_AUDIT_BACKUP && rc == BASE_OK))
        return;
    struct authi_audit_record record = describe_command(command);
    authi_audit_record_set_outcome(&record, rc, err, command->kind != AUTH_AUDIT_SQL);
    if (rc == BASE_E_INTERRUPTED) /* unlike a statement, a command may have done some of its work */
        record.outcome = "unknown";
    record.is_expendable = rc == BASE_E_UNAUTHORIZED || rc == BASE_E_OVERLOADED;
    append_if_wanted(audit, &record);
}
