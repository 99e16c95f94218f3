/* What `ringlet push` and the SQL functions have in common: options, names and keys. The functions
 * are thread-safe. */
#ifndef FEATURES_PUSH_REQUEST_H
#define FEATURES_PUSH_REQUEST_H

#include "features/push/push.h"
#include "node/query/owned_tables.h"

struct push_request {
    struct push_target_config target;
    struct push_options options;
};
/* Returns a request with the default options and without a URL. */
struct push_request push_request_get_default(void);
/* Sets an option by its name in SQL, such as "keep". `value` is NULL for a flag, and is borrowed if
 * it names a file. Returns INVALID if the name is unknown or the value is not valid for it. The
 * message quotes neither, because a mistaken argument may be a password. */
BASE_MUST int push_request_set_option(struct push_request *request, struct base_slice name,
                                      const char *value, struct base_err *err);
/* Parses a positive duration with a unit, such as "30s". Returns false if it is malformed. */
BASE_MUST bool push_parse_duration(const char *text, int64_t *us);

/* Returns the name by which SQL knows an owned table, and the CQL name of any other. The slice
 * belongs to the table. */
struct base_slice push_get_sql_name(const struct model_table *table);
/* Returns the name of the table in the cluster. It depends only on push_get_sql_name(), so all
 * devices choose the same one. */
struct node_cql_name push_get_target_name(const struct model_table *table);
/* Formats a time as SQLite's datetime() does, and returns a slice of `text`. The slice is empty if
 * the time is not positive. */
enum { PUSH_TIME_SIZE = 32 };
struct base_slice push_format_time(int64_t time_us, char text[PUSH_TIME_SIZE]);
/* Appends the key of a row that has been set aside, as a JSON object. May fail with CORRUPT, NOMEM
 * or LIMIT. */
BASE_MUST int push_put_reject_key(const struct push_reject *reject, struct base_buf *out);

#endif
