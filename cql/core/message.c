/* Names of statements and types for error messages (cql/core/message.h). */

#include "cql/core/message.h"
#include "model/type/type.h"

const char *cqli_format_type(const struct model_type *type, char text[CQLI_TYPE_TEXT_SIZE])
{
    BASE_AUTO_BUF(buf, 1 << 16);
    text[0] = 0;
    if (model_type_print(type, &buf) == BASE_OK)
        snprintf(text, CQLI_TYPE_TEXT_SIZE, "%.*s", (int)buf.len, (const char *)buf.data);
    return text;
}

const char *cqli_statement_name(enum cql_statement_kind kind)
{
    static const char *const names[] = {
        [CQL_CREATE_KEYSPACE] = "CREATE KEYSPACE",
        [CQL_ALTER_KEYSPACE] = "ALTER KEYSPACE",
        [CQL_DROP_KEYSPACE] = "DROP KEYSPACE",
        [CQL_CREATE_TABLE] = "CREATE TABLE",
        [CQL_ALTER_TABLE] = "ALTER TABLE",
        [CQL_DROP_TABLE] = "DROP TABLE",
        [CQL_CREATE_TYPE] = "CREATE TYPE",
        [CQL_ALTER_TYPE] = "ALTER TYPE",
        [CQL_DROP_TYPE] = "DROP TYPE",
        [CQL_TRUNCATE] = "TRUNCATE",
        [CQL_USE] = "USE",
        [CQL_CREATE_INDEX] = "CREATE INDEX",
        [CQL_DROP_INDEX] = "DROP INDEX",
        [CQL_CREATE_VIEW] = "CREATE MATERIALIZED VIEW",
        [CQL_ALTER_VIEW] = "ALTER MATERIALIZED VIEW",
        [CQL_DROP_VIEW] = "DROP MATERIALIZED VIEW",
        [CQL_COMMENT] = "COMMENT ON",
        [CQL_SECURITY_LABEL] = "SECURITY LABEL",
        [CQL_SELECT] = "SELECT",
        [CQL_INSERT] = "INSERT",
        [CQL_UPDATE] = "UPDATE",
        [CQL_DELETE] = "DELETE",
        [CQL_BATCH] = "BATCH",
        [CQL_TRANSACTION] = "TRANSACTION",
        [CQL_CREATE_ROLE] = "CREATE ROLE",
        [CQL_ALTER_ROLE] = "ALTER ROLE",
        [CQL_DROP_ROLE] = "DROP ROLE",
        [CQL_LIST_ROLES] = "LIST ROLES",
        [CQL_GRANT_ROLE] = "GRANT ROLE",
        [CQL_REVOKE_ROLE] = "REVOKE ROLE",
        [CQL_GRANT] = "GRANT",
        [CQL_REVOKE] = "REVOKE",
        [CQL_LIST_PERMISSIONS] = "LIST PERMISSIONS",
        [CQL_DESCRIBE] = "DESCRIBE",
        [CQL_UNSUPPORTED] = "this statement",
    };

    BASE_ASSERT((size_t)kind < BASE_COUNT(names) && names[kind]);
    return names[kind];
}
