/* Retry policy (retry.h). Timeouts and UNAVAILABLE are retried at most once. Other retryable errors
 * move on to the next node each time. */
#include "cassandra/driver/retry.h"

#include <string.h>

#include "cql/wire/wire.h"

enum cass_retry cass_retry(const struct cql_error *error, bool is_idempotent, unsigned retries)
{
    const struct cql_outcome *outcome = &error->outcome;
    enum cass_retry once = retries == 0 ? CASS_RETRY_SAME : CASS_RETRY_NONE;
    switch ((enum cql_error_number)error->code) {
    case CQL_ERROR_BOOTSTRAPPING: /* the request was not executed */
        return CASS_RETRY_NEXT;
    case CQL_ERROR_UNAVAILABLE: /* not executed; the coordinator may be partitioned */
        return retries == 0 ? CASS_RETRY_NEXT : CASS_RETRY_NONE;
    case CQL_ERROR_OVERLOADED:
    case CQL_ERROR_SERVER:
    case CQL_ERROR_TRUNCATE:
        return is_idempotent ? CASS_RETRY_NEXT : CASS_RETRY_NONE;
    case CQL_ERROR_READ_TIMEOUT: /* the data replica was dead and is marked down by now */
        return is_idempotent && outcome->received >= outcome->required && !outcome->data_present
                   ? once
                   : CASS_RETRY_NONE;
    case CQL_ERROR_WRITE_TIMEOUT: /* the same applies to the batchlog endpoints */
        return is_idempotent && strcmp(cql_write_type_name(outcome->write_type), "BATCH_LOG") == 0
                   ? once
                   : CASS_RETRY_NONE;
    case CQL_ERROR_PROTOCOL:
    case CQL_ERROR_CREDENTIALS:
    case CQL_ERROR_READ_FAILURE:
    case CQL_ERROR_FUNCTION_FAILURE:
    case CQL_ERROR_WRITE_FAILURE:
    case CQL_ERROR_CDC_WRITE_FAILURE:
    case CQL_ERROR_CAS_WRITE_UNKNOWN:
    case CQL_ERROR_SYNTAX:
    case CQL_ERROR_UNAUTHORIZED:
    case CQL_ERROR_INVALID:
    case CQL_ERROR_CONFIG:
    case CQL_ERROR_ALREADY_EXISTS:
    case CQL_ERROR_UNPREPARED:
        break;
    }
    return CASS_RETRY_NONE;
}
