/* Classifies the failures of S3 requests, and explains them to the user. */
#include <stdio.h>
#include <time.h>

#include "features/backup/s3/s3_private.h"
#include "net/transfer.h"

enum { CLOCK_SKEW_MAX_S = 15 * 60 }; /* S3's tolerance */

#define CHECK_ENDPOINT "check AWS_ENDPOINT_URL and AWS_REGION"
#define RENEW_TOKEN                                                                                \
    "renew the credentials; only those in AWS_SHARED_CREDENTIALS_FILE are read again"

/* The meaning of an error code of S3 or, for all other codes, of an HTTP status. */
static const struct cause {
    const char *code;
    long status;
    int rc;
    bool is_temporary;
    const char *remedy;
} causes[] = {
    {"NoSuchKey", .rc = BASE_E_NOTFOUND},
    {"NoSuchUpload", .rc = BASE_E_NOTFOUND},
    {"NoSuchBucket", .rc = BASE_E_CONFIG, .remedy = "create the bucket or correct its name"},
    {"InvalidAccessKeyId", .rc = BASE_E_UNAUTHORIZED, .remedy = "check AWS_ACCESS_KEY_ID"},
    {"SignatureDoesNotMatch", .rc = BASE_E_UNAUTHORIZED, .remedy = "check AWS_SECRET_ACCESS_KEY"},
    {"ExpiredToken", .rc = BASE_E_UNAUTHORIZED, .remedy = RENEW_TOKEN},
    {"InvalidToken", .rc = BASE_E_UNAUTHORIZED, .remedy = RENEW_TOKEN},
    {"RequestTimeTooSkewed", .rc = BASE_E_CONFIG, .remedy = "correct this machine's clock"},
    {"AuthorizationHeaderMalformed", .rc = BASE_E_CONFIG, .remedy = CHECK_ENDPOINT},
    {"InvalidObjectState", .rc = BASE_E_UNAVAILABLE, .remedy = "restore it from the archive"},
    {"QuotaExceeded", .rc = BASE_E_NOSPACE, .remedy = "free space in the bucket"},
    {"InternalError", .rc = BASE_E_IO, .is_temporary = true},
    {"ServiceUnavailable", .rc = BASE_E_UNAVAILABLE, .is_temporary = true},
    {"RequestTimeout", .rc = BASE_E_TIMEOUT, .is_temporary = true},
    {"RequestTimeoutException", .rc = BASE_E_TIMEOUT, .is_temporary = true},
    {"IncompleteBody", .rc = BASE_E_IO, .is_temporary = true},
    {"ConditionalRequestConflict", .rc = BASE_E_IO, .is_temporary = true},
    {"OperationAborted", .rc = BASE_E_IO, .is_temporary = true},
    {"BadDigest", .rc = BASE_E_IO, .is_temporary = true},
    {"XAmzContentSHA256Mismatch", .rc = BASE_E_IO, .is_temporary = true},
    {.status = 301, .rc = BASE_E_CONFIG, .remedy = CHECK_ENDPOINT},
    {.status = 307, .rc = BASE_E_CONFIG, .remedy = CHECK_ENDPOINT},
    {.status = 401, .rc = BASE_E_UNAUTHORIZED, .remedy = "check the credentials"},
    {.status = 403, .rc = BASE_E_UNAUTHORIZED, .remedy = "check the credentials' permissions"},
    {.status = 404, .rc = BASE_E_CONFIG, .remedy = CHECK_ENDPOINT},
    {.status = 408, .rc = BASE_E_TIMEOUT, .is_temporary = true},
    {.status = 412, .rc = BASE_E_STALE, .remedy = "the object was replaced during the download"},
    {.status = 429, .rc = BASE_E_OVERLOADED, .is_temporary = true},
    {.status = 501, .rc = BASE_E_IO},
    {.status = 507, .rc = BASE_E_NOSPACE, .remedy = "free space on the server"},
};

/* The codes that AWS's clients treat as throttling, whatever their status, between spaces. */
static const char throttling_codes[] =
    " BandwidthLimitExceeded EC2ThrottledException LimitExceededException PriorRequestNotComplete"
    " ProvisionedThroughputExceededException RequestLimitExceeded RequestThrottled"
    " RequestThrottledException SlowDown ThrottledException Throttling ThrottlingException"
    " TooManyRequestsException TransactionInProgressException ";

static struct cause find_cause(const char *code, long status)
{
    char word[BACKUPI_S3_CODE_SIZE + 2];
    snprintf(word, sizeof word, " %s ", code);
    if (strstr(throttling_codes, word))
        return (struct cause){.rc = BASE_E_OVERLOADED, .is_temporary = true};

    for (size_t i = 0; i < BASE_COUNT(causes); i++)
        if (causes[i].code ? strcmp(causes[i].code, code) == 0 : causes[i].status == status)
            return causes[i];
    return (struct cause){.rc = BASE_E_IO, .is_temporary = status >= 500 || status / 100 == 2};
}

/* Empties text from the server that is unsafe to print. */
static void censor(const struct backupi_s3_credentials *credentials, char *text)
{
    if (!backupi_s3_is_printable(text) || strstr(text, credentials->secret_key) ||
        (credentials->session_token[0] && strstr(text, credentials->session_token)))
        text[0] = 0;
}

/* Returns the number of seconds by which this machine's clock is ahead of the server's, or 0 if
 * that is unknown. */
static int64_t measure_clock_skew(CURL *easy)
{
    char date[64];
    backupi_s3_copy_header(easy, "Date", date, sizeof date);
    const time_t server_s = curl_getdate(date, NULL);
    return server_s < 0 ? 0 : (int64_t)time(NULL) - server_s;
}

int backupi_s3_check_response(const struct backup_s3 *s3,
                              const struct backupi_s3_credentials *credentials, CURL *easy,
                              struct base_slice body, bool *is_temporary, struct base_err *err)
{
    char code[BACKUPI_S3_CODE_SIZE], message[2048], region[BACKUPI_S3_CODE_SIZE], remedy[200];
    const struct backupi_s3_field fields[] = {{"Code", code, sizeof code},
                                              {"Region", region, sizeof region},
                                              {"Message", message, sizeof message}};
    const struct backupi_s3_document document = {
        .root = "Error", .fields = fields, .field_count = BASE_COUNT(fields)};

    long status = 0;
    curl_easy_getinfo(easy, CURLINFO_RESPONSE_CODE, &status);
    /* CompleteMultipartUpload sends the status 200 before it knows the outcome. */
    const bool is_error = backupi_s3_parse_xml(body, &document, NULL) == BASE_OK;
    if (status / 100 == 2 && !is_error && !code[0])
        return BASE_OK;

    if (!region[0])
        backupi_s3_copy_header(easy, "x-amz-bucket-region", region, sizeof region);
    for (size_t i = 0; i < BASE_COUNT(fields); i++)
        censor(credentials, fields[i].value);

    /* A wrong region or clock explains the failure better than the server's error code does. */
    struct cause cause = find_cause(code, status);
    const int64_t skew_s = measure_clock_skew(easy);
    snprintf(remedy, sizeof remedy, "%s", cause.remedy ? cause.remedy : "");
    if (region[0] && strcmp(region, s3->region) != 0 && (status / 100 == 3 || status == 400)) {
        cause = (struct cause){.rc = BASE_E_CONFIG};
        snprintf(remedy, sizeof remedy, "the bucket is not in %s, so set AWS_REGION=%s", s3->region,
                 region);
    } else if (status == 403 && llabs(skew_s) >= CLOCK_SKEW_MAX_S) {
        cause = (struct cause){.rc = BASE_E_CONFIG};
        snprintf(remedy, sizeof remedy,
                 "correct this machine's clock, which is %lld minutes %s the server's",
                 (llabs(skew_s) + 30) / 60, skew_s > 0 ? "ahead of" : "behind");
    }

    *is_temporary = cause.is_temporary;
    return base_err_set(err, cause.rc, "HTTP %ld%s%s%s%.300s%s%s%s", status, code[0] ? " " : "",
                        code, message[0] ? " (" : "", message, message[0] ? ")" : "",
                        remedy[0] ? "; " : "", remedy);
}

int backupi_s3_explain_transfer(const struct backup_s3 *s3, CURLcode code, const char *detail,
                                bool *is_temporary, struct base_err *err)
{
    const char *url = s3->bucket_url;
    const char *why =
        detail[0] && backupi_s3_is_printable(detail) ? detail : curl_easy_strerror(code);
    *is_temporary = false;
    if (neti_transfer_explain_tls_files(code, url, &s3->tls, err))
        return base_err_wrap(err, BASE_E_CONFIG, "AWS_CA_BUNDLE");

    switch (code) {
    case CURLE_OUT_OF_MEMORY:
        return base_err_no_memory(err, url);
    case CURLE_NOT_BUILT_IN:
    case CURLE_UNKNOWN_OPTION:
        return base_err_set(err, BASE_E_CONFIG, "this build of libcurl cannot sign S3 requests");
    case CURLE_URL_MALFORMAT:
    case CURLE_UNSUPPORTED_PROTOCOL:
        return base_err_set(err, BASE_E_CONFIG, "%s: %s; " CHECK_ENDPOINT, url, why);
    case CURLE_PEER_FAILED_VERIFICATION:
    case CURLE_SSL_CACERT_BADFILE:
        return base_err_set(err, BASE_E_UNAUTHORIZED,
                            "%s: %s; set AWS_CA_BUNDLE to the file of the server's CA", url, why);
    case CURLE_COULDNT_RESOLVE_HOST:
    case CURLE_COULDNT_CONNECT:
    case CURLE_SSL_CONNECT_ERROR:
        *is_temporary = true;
        return base_err_set(err, BASE_E_UNAVAILABLE, "%s: %s; " CHECK_ENDPOINT, url, why);
    default:
        *is_temporary = true;
        return base_err_set(err, code == CURLE_OPERATION_TIMEDOUT ? BASE_E_TIMEOUT : BASE_E_IO,
                            "%s: %s", url, why);
    }
}
