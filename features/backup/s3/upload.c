/* Uploads objects. Each request's body is held in memory, because it must be hashed before it is
 * sent and may have to be sent again. An object that is larger than one part therefore becomes a
 * multipart upload. */
#include <gnutls/crypto.h>
#include <stdio.h>

#include "base/hex.h"
#include "features/backup/s3/s3_private.h"

#define OBJECT_BYTES_MAX (UINT64_C(5) << 40)

enum { PART_BYTES_MIN = 8 << 20, PARTS_MAX = 10000, PART_LIST_BYTES_MAX = 16 << 20 };

struct upload {
    struct backup_s3 *s3;
    const char *key;
    const struct backup_object_input *input;
    uint64_t left_bytes; /* not yet read */
    uint8_t *part;
    size_t part_bytes;

    /* Multipart uploads only. */
    char id[BACKUPI_S3_TOKEN_SIZE];
    char mark[33];             /* a random value that identifies the resulting object */
    struct base_buf part_list; /* the body of CompleteMultipartUpload */
};

static size_t choose_part_bytes(uint64_t size_bytes)
{
    const uint64_t needed = (size_bytes + PARTS_MAX - 1) / PARTS_MAX;
    return needed > PART_BYTES_MIN ? (size_t)needed : PART_BYTES_MIN;
}

/* Reads the next part and sends it as the body of `request`. `response` may be NULL. */
static int send_part(struct upload *u, struct backupi_s3_request request,
                     struct backupi_s3_response *response, struct base_err *err)
{
    const size_t len = u->left_bytes < u->part_bytes ? (size_t)u->left_bytes : u->part_bytes;
    if (len)
        BASE_TRY(u->input->read(u->input->ctx, u->part, len, err));
    u->left_bytes -= len;
    request.body = base_slice(u->part, len);
    return backupi_s3_send(u->s3, &request, response, err);
}

static int begin_multipart(struct upload *u, struct base_err *err)
{
    uint64_t random[2];
    if (gnutls_rnd(GNUTLS_RND_NONCE, random, sizeof random) != 0)
        return base_err_set(err, BASE_E_INTERNAL, "cannot generate a random number");
    base_hex_print(base_slice(random, sizeof random), u->mark);
    const struct backupi_s3_field id = {"UploadId", u->id, sizeof u->id};
    const struct backupi_s3_document document = {
        .root = "InitiateMultipartUploadResult", .fields = &id, .field_count = 1};
    const struct backupi_s3_request request = {.method = "POST",
                                               .key = u->key,
                                               .query = {{"uploads", ""}},
                                               .mark = u->mark,
                                               .document = &document};
    BASE_TRY(backupi_s3_send(u->s3, &request, NULL, err));
    return u->id[0] ? BASE_OK
                    : base_err_set(err, BASE_E_IO, "invalid response: it has no upload ID");
}

static int upload_part(struct upload *u, unsigned number, struct base_err *err)
{
    char text[16];
    snprintf(text, sizeof text, "%u", number);
    const struct backupi_s3_request request = {
        .method = "PUT", .key = u->key, .query = {{"partNumber", text}, {"uploadId", u->id}}};
    struct backupi_s3_response response;
    BASE_TRY(send_part(u, request, &response, err));
    if (!response.etag[0] || strpbrk(response.etag, "<>&"))
        return base_err_set(err, BASE_E_IO, "invalid response: part %u has no valid ETag", number);
    base_buf_addf(&u->part_list, "<Part><PartNumber>%u</PartNumber><ETag>%s</ETag></Part>", number,
                  response.etag);
    return BASE_OK;
}

/* Returns whether the key now has the object of this upload. */
static bool is_complete(const struct upload *u)
{
    const struct backupi_s3_request request = {.method = "HEAD", .key = u->key};
    struct backupi_s3_response response;
    const int rc = backupi_s3_send(u->s3, &request, &response, NULL);
    return rc == BASE_OK && strcmp(response.mark, u->mark) == 0;
}

static int complete_multipart(struct upload *u, struct base_err *err)
{
    const struct backupi_s3_document document = {.root = "CompleteMultipartUploadResult"};
    base_buf_add_str(&u->part_list, "</CompleteMultipartUpload>");
    if (base_buf_end(&u->part_list) != BASE_OK)
        return base_err_no_memory(err, "list the parts");
    const struct backupi_s3_request request = {.method = "POST",
                                               .key = u->key,
                                               .query = {{"uploadId", u->id}},
                                               .body = base_buf_view(&u->part_list),
                                               .document = &document};
    int rc = backupi_s3_send(u->s3, &request, NULL, err);
    /* If the response to a successful attempt was lost, the next attempt finds no upload. */
    if ((rc == BASE_E_NOTFOUND || rc == BASE_E_IO) && is_complete(u)) {
        base_err_clear(err);
        rc = BASE_OK;
    }
    return rc;
}

static int upload_multipart(struct upload *u, struct base_err *err)
{
    BASE_TRY(begin_multipart(u, err));
    base_buf_init(&u->part_list, PART_LIST_BYTES_MAX);
    base_buf_add_str(&u->part_list, "<CompleteMultipartUpload xmlns=\""
                                    "http://s3.amazonaws.com/doc/2006-03-01/\">");
    int rc = BASE_OK;
    for (unsigned number = 1; rc == BASE_OK && u->left_bytes; number++)
        rc = upload_part(u, number, err);
    if (rc == BASE_OK)
        rc = complete_multipart(u, err);
    if (rc != BASE_OK) /* if this fails too, backupi_s3_abort_uploads() frees the parts later */
        (void)!backupi_s3_abort_upload(u->s3, u->key, u->id, true, NULL);
    base_buf_fini(&u->part_list);
    return rc;
}

int backupi_s3_put(struct backup_objects *store, const char *key,
                   const struct backup_object_input *input, struct base_err *err)
{
    const uint64_t size_bytes = input->size_bytes;
    struct upload u = {.s3 = BACKUPI_S3(store),
                       .key = key,
                       .input = input,
                       .left_bytes = size_bytes,
                       .part_bytes = choose_part_bytes(size_bytes)};
    const bool is_multipart = size_bytes > u.part_bytes;
    BASE_TRY(backupi_objects_check_key(key, err));

    int rc;
    if (size_bytes > OBJECT_BYTES_MAX)
        rc = base_err_set(err, BASE_E_LIMIT, "the object is larger than S3's limit of 5 TiB");
    else if (!(u.part = malloc(is_multipart ? u.part_bytes : (size_t)size_bytes + 1)))
        rc = base_err_no_memory(err, NULL);
    else if (is_multipart)
        rc = upload_multipart(&u, err);
    else
        rc = send_part(&u, (struct backupi_s3_request){.method = "PUT", .key = key}, NULL, err);

    free(u.part);
    return backupi_s3_wrap_error(u.s3, rc, "upload", key, err);
}

int backupi_s3_abort_upload(struct backup_s3 *s3, const char *key, const char *upload_id,
                            bool is_cleanup, struct base_err *err)
{
    /* Without an ID, the request would delete the object. */
    BASE_ASSERT(upload_id[0]);
    const struct backupi_s3_request request = {.method = "DELETE",
                                               .key = key,
                                               .query = {{"uploadId", upload_id}},
                                               .is_cleanup = is_cleanup};
    return backupi_s3_send(s3, &request, NULL, err);
}
