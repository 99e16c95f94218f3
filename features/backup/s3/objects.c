/* Downloads, deletes and lists objects, and lists the unfinished uploads. */
#include <errno.h>
#include <stdio.h>
#include <time.h>

#include "features/backup/s3/s3_private.h"

enum { PAGES_MAX = 100000 }; /* ends the listing of a server whose pages form a cycle */

int backupi_s3_get(struct backup_objects *store, const char *key, backup_object_write_fn *write,
                   void *ctx, struct base_err *err)
{
    struct backup_s3 *s3 = BACKUPI_S3(store);
    const struct backupi_s3_request request = {
        .method = "GET", .key = key, .write = write, .ctx = ctx};
    BASE_TRY(backupi_objects_check_key(key, err));
    return backupi_s3_wrap_error(s3, backupi_s3_send(s3, &request, NULL, err), "download", key,
                                 err);
}

int backupi_s3_delete(struct backup_objects *store, const char *key, struct base_err *err)
{
    struct backup_s3 *s3 = BACKUPI_S3(store);
    const struct backupi_s3_request request = {
        .method = "DELETE", .key = key, .is_cleanup = s3->check_cancelled(NULL) != BASE_OK};
    BASE_TRY(backupi_objects_check_key(key, err));
    return backupi_s3_wrap_error(s3, backupi_s3_send(s3, &request, NULL, err), "delete", key, err);
}

/* Listings. */

/* The place at which a listing continues. Empty strings stand for its beginning. */
struct position {
    char token[BACKUPI_S3_TOKEN_SIZE]; /* a continuation token or an upload ID */
    char key[BACKUPI_S3_TOKEN_SIZE];   /* uploads only */
};

struct listing {
    struct backup_s3 *s3;
    char prefix[BACKUPI_S3_KEY_SIZE]; /* including the client's */
    struct position current, next;
    char is_truncated[8];
    backup_object_visit_fn *visit;
    void *ctx;

    /* The current record. */
    char key[BACKUPI_S3_KEY_SIZE];
    char size[24], modified[48];
    char upload_id[BACKUPI_S3_TOKEN_SIZE];
};

static const char *unless_empty(const char *text)
{
    return text[0] ? text : NULL;
}

/* Sets *key to the record's key without the client's prefix. */
static int get_record_key(const struct listing *l, const char **key, struct base_err *err)
{
    *key = l->key + strlen(l->s3->prefix);
    if (!l->key[0] || strncmp(l->key, l->prefix, strlen(l->prefix)) != 0)
        return base_err_set(err, BASE_E_IO, "invalid response: a key is outside the prefix");
    return BASE_OK;
}

/* Parses a time in UTC such as 2026-01-31T12:00:00.000Z. */
static bool parse_time(const char *text, int64_t *out)
{
    struct tm fields = {0};
    const bool is_valid = strptime(text, "%Y-%m-%dT%H:%M:%S", &fields) != NULL;
    *out = timegm(&fields);
    return is_valid;
}

static int visit_object(void *ctx, struct base_err *err)
{
    const struct listing *l = ctx;
    struct backup_object_info info;
    BASE_TRY(get_record_key(l, &info.key, err));
    if (!base_parse_u64(base_slice_str(l->size), UINT64_MAX, &info.size_bytes) ||
        !parse_time(l->modified, &info.modified_s))
        return base_err_set(err, BASE_E_IO, "invalid response: an object has no size or time");
    /* An invalid key may be that of a folder that a web console has created. */
    return backup_objects_is_valid_key(info.key) ? l->visit(l->ctx, &info) : BASE_OK;
}

static int abort_listed_upload(void *ctx, struct base_err *err)
{
    const struct listing *l = ctx;
    const char *key;
    BASE_TRY(get_record_key(l, &key, err));
    if (!l->upload_id[0])
        return base_err_set(err, BASE_E_IO, "invalid response: an upload has no ID");
    return backupi_s3_abort_upload(l->s3, key, l->upload_id, false, err);
}

static int read_object_page(struct listing *l, struct base_err *err)
{
    const struct backupi_s3_field fields[] = {
        {"IsTruncated", l->is_truncated, sizeof l->is_truncated},
        {"NextContinuationToken", l->next.token, sizeof l->next.token},
        {"Contents/Key", l->key, sizeof l->key},
        {"Contents/Size", l->size, sizeof l->size},
        {"Contents/LastModified", l->modified, sizeof l->modified}};
    const struct backupi_s3_document document = {
        "ListBucketResult", fields, BASE_COUNT(fields), "Contents", visit_object, l};
    const struct backupi_s3_request request = {
        .method = "GET",
        .query = {{"continuation-token", unless_empty(l->current.token)},
                  {"list-type", "2"},
                  {"prefix", l->prefix}},
        .document = &document};
    return backupi_s3_send(l->s3, &request, NULL, err);
}

static int read_upload_page(struct listing *l, struct base_err *err)
{
    const struct backupi_s3_field fields[] = {
        {"IsTruncated", l->is_truncated, sizeof l->is_truncated},
        {"NextKeyMarker", l->next.key, sizeof l->next.key},
        {"NextUploadIdMarker", l->next.token, sizeof l->next.token},
        {"Upload/Key", l->key, sizeof l->key},
        {"Upload/UploadId", l->upload_id, sizeof l->upload_id}};
    const struct backupi_s3_document document = {
        "ListMultipartUploadsResult", fields, BASE_COUNT(fields), "Upload", abort_listed_upload, l};
    const struct backupi_s3_request request = {
        .method = "GET",
        .query = {{"key-marker", unless_empty(l->current.key)},
                  {"prefix", l->prefix},
                  {"upload-id-marker", unless_empty(l->current.token)},
                  {"uploads", ""}},
        .document = &document};
    return backupi_s3_send(l->s3, &request, NULL, err);
}

/* An incomplete listing is an error, because a caller may take a missing object for deleted. */
static int read_pages(struct listing *l, const char *prefix,
                      int (*read_next)(struct listing *l, struct base_err *err),
                      struct base_err *err)
{
    if (snprintf(l->prefix, sizeof l->prefix, "%s%s", l->s3->prefix, prefix) >= BACKUPI_S3_KEY_SIZE)
        return base_err_set(err, BASE_E_LIMIT, "the prefix is too long");
    for (unsigned page = 0; page < PAGES_MAX; page++) {
        BASE_TRY(read_next(l, err));
        if (strcmp(l->is_truncated, "false") == 0)
            return BASE_OK;
        if ((!l->next.token[0] && !l->next.key[0]) ||
            (strcmp(l->next.token, l->current.token) == 0 &&
             strcmp(l->next.key, l->current.key) == 0))
            return base_err_set(err, BASE_E_IO,
                                "invalid response: the listing neither ends nor continues");
        l->current = l->next;
    }
    return base_err_set(err, BASE_E_LIMIT, "the listing has more than %d pages", PAGES_MAX);
}

int backupi_s3_list(struct backup_objects *store, const char *prefix, backup_object_visit_fn *visit,
                    void *ctx, struct base_err *err)
{
    struct backup_s3 *s3 = BACKUPI_S3(store);
    struct listing l = {.s3 = s3, .visit = visit, .ctx = ctx};
    return backupi_s3_wrap_error(s3, read_pages(&l, prefix, read_object_page, err), "list", prefix,
                                 err);
}

int backupi_s3_abort_uploads(struct backup_objects *store, const char *prefix, struct base_err *err)
{
    struct backup_s3 *s3 = BACKUPI_S3(store);
    struct listing l = {.s3 = s3};
    return backupi_s3_wrap_error(s3, read_pages(&l, prefix, read_upload_page, err),
                                 "abort the unfinished uploads in", prefix, err);
}
