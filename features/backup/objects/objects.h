/* An object store, the destination of backups: a directory or a prefix in an S3 bucket.
 *
 * A key is a relative path of letters, digits and the characters - _ . /, without the components
 * "." and "..". An object appears atomically and durably, and every later call sees it. Errors name
 * the object and the cause. A store may be used by several threads at once. */
#ifndef FEATURES_BACKUP_OBJECTS_OBJECTS_H
#define FEATURES_BACKUP_OBJECTS_OBJECTS_H

#include "base/bytes.h"

struct base_err;
struct backup_objects;

enum { BACKUP_OBJECTS_KEY_LEN_MAX = 400 };

struct backup_object_info {
    const char *key;
    uint64_t size_bytes;
    int64_t modified_s; /* by the store's clock, in seconds since 1970 */
};

/* The contents of an object that is being stored. */
struct backup_object_input {
    uint64_t size_bytes;
    /* Fills `buf` with the next `len` bytes. Each byte is requested once, in order. An error ends
     * the operation and is returned. */
    int (*read)(void *ctx, void *buf, size_t len, struct base_err *err);
    void *ctx;
};

typedef int backup_object_write_fn(void *ctx, struct base_slice bytes, struct base_err *err);
typedef int backup_object_visit_fn(void *ctx, const struct backup_object_info *info);

struct backup_objects_ops {
    /* Creates or replaces an object. After a failure the key has its old contents or the new
     * ones. Returns NOSPACE if the destination is full. */
    int (*put)(struct backup_objects *store, const char *key,
               const struct backup_object_input *input, struct base_err *err);
    /* Passes the object's bytes to `write`, each once and in order. Returns NOTFOUND if there is no
     * such object, or the error of `write`. */
    int (*get)(struct backup_objects *store, const char *key, backup_object_write_fn *write,
               void *ctx, struct base_err *err);
    /* Calls `visit`, in no particular order, for each object at any depth below `prefix`, which
     * ends in a slash. A result other than OK ends the call and is returned. */
    int (*list)(struct backup_objects *store, const char *prefix, backup_object_visit_fn *visit,
                void *ctx, struct base_err *err);
    /* Removes an object. A missing one is not an error. */
    int (*remove)(struct backup_objects *store, const char *key, struct base_err *err);
    /* Frees the space that interrupted calls of `put` have left, at least for the keys below
     * `prefix`. Other programs' uploads elsewhere in a bucket are kept. No `put` may be running in
     * any process. */
    int (*remove_partial)(struct backup_objects *store, const char *prefix, struct base_err *err);
    void (*close)(struct backup_objects *store);
};
struct backup_objects {
    const struct backup_objects_ops *ops;
    bool is_remote; /* operations mostly wait for the network */
    /* If not NULL, the backups are encrypted and signed with these keys (keys.h), which the opener
     * sets and owns. The operations above ignore them. */
    const struct backup_keys *keys;
};

/* Opens the store that a user names by a path or an s3:// URL. `creates` applies to a directory,
 * and `check_cancelled` (such as cli_backup_check_cancelled) to S3. */
BASE_MUST int backup_objects_open(const char *name, bool creates,
                                  int (*check_cancelled)(struct base_err *err),
                                  struct backup_objects **out, struct base_err *err);
void backup_objects_close(struct backup_objects *store); /* accepts NULL */
/* Creates or replaces an object whose contents are in memory. */
BASE_MUST int backup_objects_put_bytes(struct backup_objects *store, const char *key,
                                       struct base_slice bytes, struct base_err *err);
bool backup_objects_is_valid_key(const char *key);
/* Returns INVALID unless the key is valid. */
BASE_MUST int backupi_objects_check_key(const char *key, struct base_err *err);
/* Sleeps for `duration_ns`, or until `check_cancelled` returns an error, which is the result. It
 * polls, because a cancellation is a flag that a signal handler sets. */
BASE_MUST int backup_sleep(uint64_t duration_ns, int (*check_cancelled)(struct base_err *err),
                           struct base_err *err);
/* Implements backup_object_input.read for a `ctx` that is a slice, which it consumes. */
BASE_MUST int backupi_read_from_slice(void *ctx, void *buf, size_t len, struct base_err *err);
/* Syncs the directory that contains `path`, which is changed only during the call. */
BASE_MUST int backupi_sync_parent(char *path, struct base_err *err);
/* Writes all of `bytes` to a file descriptor, or returns false with errno set. */
bool backupi_write_fully(int fd, struct base_slice bytes);

/* Opens the store in a directory. With `creates`, a missing directory is created with mode 0700. */
BASE_MUST int backup_objects_open_directory(const char *path, bool creates,
                                            struct backup_objects **out, struct base_err *err);
/* Opens the store at s3://BUCKET or s3://BUCKET/PREFIX, without sending a request. The credentials,
 * the region and the endpoint come from the AWS environment variables in docs/reference/backups.md.
 * Returns CONFIG if the URL or a variable is invalid, or if there are no credentials.
 *
 * `check_cancelled` is called about once a second during a request, by any thread, and its error
 * ends the operation. A deletion that begins afterwards is still tried once, for five seconds, so
 * that the caller can clean up. */
BASE_MUST int backup_objects_open_s3(const char *url, int (*check_cancelled)(struct base_err *err),
                                     struct backup_objects **out, struct base_err *err);

#endif
