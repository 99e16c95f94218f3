/* A server's errors: their meaning, and the retry policy, which is modeled on the Java driver's
 * DefaultRetryPolicy. The functions are pure and thread-safe. */
#ifndef FEATURES_DRIVER_CLIENT_SERVER_ERROR_H
#define FEATURES_DRIVER_CLIENT_SERVER_ERROR_H

#include "cql/wire/wire.h"

/* Returns the description of a protocol error code, as the Python driver prints it. */
const char *driver_error_description(int32_t code);
/* Translates a native protocol error into *err and returns its BASE_E_* code. That is CORRUPT if
 * every replica that failed a read has lost its copy, NOSPACE if full disks have refused a write,
 * and UNAVAILABLE if the server could not read the role or its permissions. */
int driver_translate_error(const struct cql_error *error, struct base_err *err);

enum driver_retry {
    DRIVER_RETRY_NONE, /* return the error to the caller */
    DRIVER_RETRY_SAME, /* retry on the same node */
    DRIVER_RETRY_NEXT  /* retry on another node */
};
/* Decides whether and where to retry after `error`. `retries` is the number of retries so far. A
 * request is idempotent if executing it twice has the same effect as executing it once. */
enum driver_retry driver_retry(const struct cql_error *error, bool is_idempotent, unsigned retries);

/* The errors that are recognized by their messages. The native protocol reports all of these as
 * "Invalid", so only the text tells them apart. No other file of features/driver/ depends on a
 * server's wording, which Apache Cassandra and Ringlet share. A match may only choose a message, or
 * another attempt at a request that was refused (docs/design/access.md). */
enum driver_server_error {
    DRIVER_ERROR_OTHER,
    DRIVER_ERROR_BATCH_SIZE,    /* a batch exceeds batch_size_fail_threshold */
    DRIVER_ERROR_DISK_USAGE,    /* a replica's disk is too full for the write */
    DRIVER_ERROR_ELEMENT_TIMES, /* the server has no WRITETIME or TTL of a collection */
    DRIVER_ERROR_FILTERING,     /* a guardrail forbids ALLOW FILTERING */
    DRIVER_ERROR_IN_VALUES,     /* a guardrail limits the number of values of IN */
    DRIVER_ERROR_PAGE_SIZE,     /* a guardrail limits the rows of a page */
    DRIVER_ERROR_SEARCH_LEVEL,  /* ANN OF is refused at this consistency level */
};

/* Classifies the untrusted `message` of an INVALID error. Unless `limit` is NULL, sets *limit to
 * the failure threshold that the message states, from 1 to INT32_MAX, or else to UINT32_MAX. */
enum driver_server_error driver_classify_error(const char *message, uint32_t *limit);

#endif
