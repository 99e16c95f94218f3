/* The codes and messages by which a server's errors are recognized (server_error.h). */
#include "features/driver/client/server_error.h"

#include <stdlib.h>
#include <string.h>

#define TIMED_OUT "Coordinator node timed out waiting for replica nodes' responses"
/* Apache Cassandra denies access with these words, and no code, if it cannot read system_auth. */
#define AUTH_OUTAGE "Unable to perform auth"

static const struct meaning {
    int32_t code;
    int rc;
    const char *description;
} meanings[] = {
    {CQL_ERROR_SERVER, BASE_E_INVALID, "Server error"},
    {CQL_ERROR_PROTOCOL, BASE_E_INVALID, "Protocol error"},
    {CQL_ERROR_CREDENTIALS, BASE_E_UNAUTHORIZED, "Bad credentials"},
    {CQL_ERROR_UNAVAILABLE, BASE_E_UNAVAILABLE, "Unavailable exception"},
    {CQL_ERROR_OVERLOADED, BASE_E_OVERLOADED, "Coordinator node overloaded"},
    {CQL_ERROR_BOOTSTRAPPING, BASE_E_UNAVAILABLE, "Coordinator node is bootstrapping"},
    {CQL_ERROR_TRUNCATE, BASE_E_TIMEOUT, "Error during truncate"},
    {CQL_ERROR_WRITE_TIMEOUT, BASE_E_UNKNOWN, TIMED_OUT},
    {CQL_ERROR_READ_TIMEOUT, BASE_E_TIMEOUT, TIMED_OUT},
    {CQL_ERROR_READ_FAILURE, BASE_E_TIMEOUT, "Replica(s) failed to execute read"},
    {CQL_ERROR_FUNCTION_FAILURE, BASE_E_INVALID, "User Defined Function failure"},
    {CQL_ERROR_WRITE_FAILURE, BASE_E_UNKNOWN, "Replica(s) failed to execute write"},
    {CQL_ERROR_CDC_WRITE_FAILURE, BASE_E_UNKNOWN, "CDC write failure"},
    {CQL_ERROR_CAS_WRITE_UNKNOWN, BASE_E_UNKNOWN, "CAS write unknown"},
    {CQL_ERROR_SYNTAX, BASE_E_SYNTAX, "Syntax error in CQL query"},
    {CQL_ERROR_UNAUTHORIZED, BASE_E_UNAUTHORIZED, "Unauthorized"},
    {CQL_ERROR_INVALID, BASE_E_INVALID, "Invalid query"},
    {CQL_ERROR_CONFIG, BASE_E_CONFIG, "Query invalid because of configuration issue"},
    {CQL_ERROR_ALREADY_EXISTS, BASE_E_EXISTS, "Item already exists"},
    {CQL_ERROR_UNPREPARED, BASE_E_INVALID, "Prepared statement not found"},
};

static struct meaning find_meaning(int32_t code)
{
    for (size_t i = 0; i < BASE_COUNT(meanings); i++)
        if (meanings[i].code == code)
            return meanings[i];
    return (struct meaning){code, BASE_E_INVALID, "Unknown error"};
}

const char *driver_error_description(int32_t code)
{
    return find_meaning(code).description;
}

/* Returns true if a read has failed only because of corrupt replicas. Other servers, and versions
 * of the protocol before 5, never say so. */
static bool reports_corruption(const struct cql_error *error)
{
    size_t i = 0;
    while (i < error->failure_map_count && error->failure_map[i].reason == CQL_FAILED_CORRUPT)
        i++;
    return error->code == CQL_ERROR_READ_FAILURE && i > 0 && i == error->failure_map_count;
}

int driver_translate_error(const struct cql_error *error, struct base_err *err)
{
    int rc = reports_corruption(error) ? BASE_E_CORRUPT : find_meaning(error->code).rc;
    if (error->failure_map_count > 0 && error->failure_map->reason == CQL_FAILED_NO_SPACE)
        rc = BASE_E_NOSPACE;

    /* Either way the request was not executed, so the message decides only about a retry. */
    if (rc == BASE_E_UNAUTHORIZED && error->message.len &&
        memmem(error->message.data, error->message.len, AUTH_OUTAGE, strlen(AUTH_OUTAGE)))
        rc = BASE_E_UNAVAILABLE;
    return base_err_set(err, rc, "%.*s", BASE_SLICE_ARG(error->message));
}

/* Timeouts and UNAVAILABLE are retried at most once. Other retryable errors move on to the next
 * node each time. */
enum driver_retry driver_retry(const struct cql_error *error, bool is_idempotent, unsigned retries)
{
    const struct cql_outcome *outcome = &error->outcome;
    const enum driver_retry once =
        is_idempotent && retries == 0 ? DRIVER_RETRY_SAME : DRIVER_RETRY_NONE;

    switch (error->code) {
    case CQL_ERROR_BOOTSTRAPPING: /* the request was not executed */
        return DRIVER_RETRY_NEXT;
    case CQL_ERROR_UNAVAILABLE: /* not executed; the coordinator may be partitioned */
        return retries == 0 ? DRIVER_RETRY_NEXT : DRIVER_RETRY_NONE;
    case CQL_ERROR_OVERLOADED:
    case CQL_ERROR_SERVER:
    case CQL_ERROR_TRUNCATE:
        return is_idempotent ? DRIVER_RETRY_NEXT : DRIVER_RETRY_NONE;
    case CQL_ERROR_READ_TIMEOUT: /* the data replica was dead and is marked down by now */
        return outcome->received >= outcome->required && !outcome->data_present ? once
                                                                                : DRIVER_RETRY_NONE;
    case CQL_ERROR_WRITE_TIMEOUT: /* the same applies to the batchlog endpoints */
        return strcmp(cql_write_type_name(outcome->write_type), "BATCH_LOG") == 0
                   ? once
                   : DRIVER_RETRY_NONE;
    default:
        return DRIVER_RETRY_NONE;
    }
}

#define THRESHOLD_PREFIX "exceeds fail threshold of "

static const struct {
    const char *text;
    enum driver_server_error error;
} messages[] = {
    {"Batch too large", DRIVER_ERROR_BATCH_SIZE},
    {"Cannot use selection function", DRIVER_ERROR_ELEMENT_TIMES},
    {"Guardrail allow_filtering violated", DRIVER_ERROR_FILTERING},
    {"Guardrail in_select_cartesian_product violated", DRIVER_ERROR_IN_VALUES},
    {"Guardrail page_size violated", DRIVER_ERROR_PAGE_SIZE},
    {"Guardrail partition_keys_in_select violated", DRIVER_ERROR_IN_VALUES},
    {"Guardrail replica_disk_usage violated", DRIVER_ERROR_DISK_USAGE},
    {"Top-K queries can only be run with consistency level", DRIVER_ERROR_SEARCH_LEVEL},
};

enum driver_server_error driver_classify_error(const char *message, uint32_t *limit)
{
    const char *at = strstr(message, THRESHOLD_PREFIX);
    const long threshold = at ? strtol(at + strlen(THRESHOLD_PREFIX), NULL, 10) : 0;
    if (limit)
        *limit = threshold > 0 && threshold <= INT32_MAX ? (uint32_t)threshold : UINT32_MAX;
    for (size_t i = 0; i < sizeof messages / sizeof messages[0]; i++)
        if (strstr(message, messages[i].text))
            return messages[i].error;
    return DRIVER_ERROR_OTHER;
}
