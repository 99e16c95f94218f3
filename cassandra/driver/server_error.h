/* Recognition of a server's errors by their messages. The native protocol reports all of these as
 * "Invalid", so only the text tells them apart. This is the only code that depends on a server's
 * wording, which Apache Cassandra and Ringlet share. It is pure and thread-safe. */
#ifndef CASSANDRA_DRIVER_SERVER_ERROR_H
#define CASSANDRA_DRIVER_SERVER_ERROR_H

#include <stdint.h>

enum cass_server_error {
    CASS_ERROR_OTHER,
    CASS_ERROR_BATCH_SIZE,    /* a batch exceeds batch_size_fail_threshold */
    CASS_ERROR_ELEMENT_TIMES, /* the server has no WRITETIME or TTL of a collection */
    CASS_ERROR_FILTERING,     /* a guardrail forbids ALLOW FILTERING */
    CASS_ERROR_IN_VALUES,     /* a guardrail limits the number of values of IN */
    CASS_ERROR_PAGE_SIZE,     /* a guardrail limits the rows of a page */
};

/* Classifies the untrusted `message` of an INVALID error. Unless `limit` is NULL, sets *limit to
 * the failure threshold that the message states, from 1 to INT32_MAX, or else to UINT32_MAX. */
enum cass_server_error cass_classify_error(const char *message, uint32_t *limit);

#endif
