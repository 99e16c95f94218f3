/* The audit records of logins, commands and requests that could not be read. */
#include "base/err.h"
#include "model/schema/schema.h"
#include "auth/audit/audit_private.h"

void nodei_audit_record_rejection(struct nodei_audit *audit,
                                  const struct nodei_audit_client *client, int rc,
                                  const char *cause)
{
    struct nodei_audit_record record = {
        .client = client, .has_unknown_keyspace = true, .is_expendable = true};
    nodei_audit_record_set_outcome(&record, rc, NULL, false);
    record.message = cause;
    if (nodei_audit_wants(audit, &record))
        nodei_audit_append(audit, &record);
}

void nodei_audit_record_login(struct nodei_audit *audit, const struct nodei_audit_client *client,
                              bool role_exists, const char *cause)
{
    const struct nodei_audit_record record = {.client = client,
                                              .hides_role = !role_exists,
                                              .category = NODEI_AUDIT_AUTH,
                                              .type = cause ? "LOGIN_ERROR" : "LOGIN_SUCCESS",
                                              .outcome = cause ? "denied" : "ok",
                                              .message = cause,
                                              .is_expendable = !role_exists};
    if (nodei_audit_wants(audit, &record))
        nodei_audit_append(audit, &record);
}

void nodei_audit_record_change_logs(struct nodei_audit *audit,
                                    const struct nodei_audit_client *client,
                                    const struct base_table *table, bool trims, int rc,
                                    const struct base_err *err)
{
    struct nodei_audit_record record = {.client = client,
                                        .category = trims ? NODEI_AUDIT_DML : NODEI_AUDIT_QUERY,
                                        .type = trims ? "TRIM_CHANGES" : "READ_CHANGES",
                                        .keyspace = table->keyspace,
                                        .table = table->name,
                                        .outcome = "started"};
    if (rc != BASE_OK)
        nodei_audit_record_set_outcome(&record, rc, err, false);
    if (nodei_audit_wants(audit, &record))
        nodei_audit_append(audit, &record);
}

static bool starts_with(struct base_slice text, const char *prefix)
{
    return text.len >= strlen(prefix) && memcmp(text.data, prefix, strlen(prefix)) == 0;
}

static struct nodei_audit_record describe_command(const struct nodei_audit_command *command)
{
    struct nodei_audit_record record = {.client = &command->client, .category = NODEI_AUDIT_OTHER};
    nodei_audit_record_set_text(&record, command->text, NODEI_AUDIT_TEXT_MAX, false);
    switch (command->kind) {
    case NODEI_AUDIT_NODETOOL:
        record.type = "NODETOOL";
        /* No filter hides who changed the log itself. */
        record.is_unfiltered = starts_with(command->text, "enableauditlog") ||
                               starts_with(command->text, "disableauditlog");
        break;
    case NODEI_AUDIT_SQL:
        record.type = "SQL";
        record.has_unknown_keyspace = true;
        record.other_categories = 1u << NODEI_AUDIT_QUERY | 1u << NODEI_AUDIT_DML |
                                  1u << NODEI_AUDIT_DDL | 1u << NODEI_AUDIT_DCL;
        break;
    }
    return record;
}

void nodei_audit_record_command_start(struct nodei_audit *audit,
                                      const struct nodei_audit_command *command)
{
    if (!nodei_audit_is_enabled(audit))
        return;
    struct nodei_audit_record record = describe_command(command);
    record.outcome = "started";
    if (nodei_audit_wants(audit, &record))
        nodei_audit_append(audit, &record);
}

void nodei_audit_record_command_end(struct nodei_audit *audit,
                                    const struct nodei_audit_command *command, int rc,
                                    const struct base_err *err)
{
    if (!nodei_audit_is_enabled(audit))
        return;
    struct nodei_audit_record record = describe_command(command);
    nodei_audit_record_set_outcome(&record, rc, err, command->kind == NODEI_AUDIT_NODETOOL);
    if (rc == BASE_E_INTERRUPTED) /* unlike a statement, a command may have done some of its work */
        record.outcome = "unknown";
    record.is_expendable = rc == BASE_E_UNAUTHORIZED || rc == BASE_E_OVERLOADED;
    if (nodei_audit_wants(audit, &record))
        nodei_audit_append(audit, &record);
}
