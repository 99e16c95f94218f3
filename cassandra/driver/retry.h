/* Retry policy, modeled on the Java driver's DefaultRetryPolicy. The function is pure. */
#ifndef CASSANDRA_DRIVER_RETRY_H
#define CASSANDRA_DRIVER_RETRY_H

#include <stdbool.h>

struct cql_error;

enum cass_retry {
    CASS_RETRY_NONE, /* return the error to the caller */
    CASS_RETRY_SAME, /* retry on the same node */
    CASS_RETRY_NEXT  /* retry on another node */
};
/* Decides whether and where to retry after `error`. `retries` is the number of retries so far. A
 * request is idempotent if executing it twice has the same effect as executing it once. */
enum cass_retry cass_retry(const struct cql_error *error, bool is_idempotent, unsigned retries);

#endif
