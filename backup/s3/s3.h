/* A blocking client for the objects below one prefix of an S3 bucket.
 *
 * Keys are relative to the prefix. All functions but backup_s3_close() are thread-safe, and
 * callbacks may call them. A request is repeated after a network error, a stall or a temporary
 * error of the server. Error messages name the object and never contain credentials.
 *
 * Every operation can return these errors:
 *  - UNAUTHORIZED: the server rejected the credentials, or its certificate is not trusted.
 *  - CONFIG: the bucket, the region, the endpoint or this machine's clock is wrong.
 *  - UNAVAILABLE, OVERLOADED, TIMEOUT or IO: the last attempt failed, or a response was invalid.
 *  - The error of `check_cancelled`. */
#ifndef BACKUP_S3_S3_H
#define BACKUP_S3_S3_H

#include "base/bytes.h"

struct backup_s3;

/* Opens a client for s3://BUCKET or s3://BUCKET/PREFIX, without sending a request. The settings
 * come from the AWS environment variables that docs/backup.md lists. Returns CONFIG if the URL or a
 * variable is invalid, or if there are no credentials.
 *
 * `check_cancelled` is called about once a second during a request, by any thread, and its error
 * ends the operation. A deletion that begins afterwards is still tried once, for five seconds, so
 * that the caller can clean up. */
BASE_MUST int backup_s3_open(const char *url, int (*check_cancelled)(struct base_err *err),
                             struct backup_s3 **out, struct base_err *err);
void backup_s3_close(struct backup_s3 *s3); /* accepts NULL */

/* Fills `buf` with the next `len` bytes of an upload. Each byte is requested once. */
typedef int backup_s3_read_fn(void *ctx, void *buf, size_t len, struct base_err *err);
/* Receives the next bytes of a download. Each byte is delivered once. */
typedef int backup_s3_write_fn(void *ctx, struct base_slice bytes, struct base_err *err);
/* Receives one object of a listing. `modified_s` is in seconds since 1970. */
typedef int backup_s3_visit_fn(void *ctx, const char *key, uint64_t size_bytes, int64_t modified_s);

/* In the following functions, an error of the callback ends the operation and is returned. */

/* Creates or replaces an object. It holds one part in memory, which is 8 MiB or, if that is more,
 * 1/10,000 of the object. Returns LIMIT above 5 TiB, and NOSPACE if the bucket is full. */
BASE_MUST int backup_s3_put(struct backup_s3 *s3, const char *key, uint64_t size_bytes,
                            backup_s3_read_fn *read, void *ctx, struct base_err *err);
/* Downloads an object, and resumes after a broken connection. Returns NOTFOUND if there is no such
 * object, and STALE if it was replaced before the download could be resumed. */
BASE_MUST int backup_s3_get(struct backup_s3 *s3, const char *key, backup_s3_write_fn *write,
                            void *ctx, struct base_err *err);
/* Calls `visit` for each object whose key begins with `prefix`. */
BASE_MUST int backup_s3_list(struct backup_s3 *s3, const char *prefix, backup_s3_visit_fn *visit,
                             void *ctx, struct base_err *err);
/* Deletes an object. A missing one is not an error. */
BASE_MUST int backup_s3_delete(struct backup_s3 *s3, const char *key, struct base_err *err);
/* Aborts the unfinished multipart uploads, of any client, whose keys begin with `prefix`. */
BASE_MUST int backup_s3_abort_uploads(struct backup_s3 *s3, const char *prefix,
                                      struct base_err *err);

#endif
