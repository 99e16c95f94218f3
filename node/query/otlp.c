/* OpenTelemetry span exporter. Sends OTLP as JSON over HTTP to `otlp_endpoint`. A request is
 * exported if its custom payload has a sampled W3C `traceparent`, which becomes the span's parent.
 *
 * Invariants:
 *  1. No request waits for the collector. Spans are batched for BATCH_DELAY_NS, and one POST is in
 *     flight at a time. Spans beyond QUEUE_MAX bytes are dropped and counted.
 *  2. Literals do not leave the node. They are replaced with "?". */
#include <ctype.h>
#include <stdio.h>

#include "base/hex.h"
#include "base/json.h"
#include "base/log.h"
#include "base/redact/redact.h"
#include "config.h"
#include "node/query/otlp.h"

#define BATCH_DELAY_NS UINT64_C(1000000000)
#define TIMEOUT_MS 10000
#define QUEUE_MAX ((size_t)4 << 20)
#define FLUSH_SIZE ((size_t)256 << 10) /* a queue of this size is sent without delay */

struct nodei_spans {
    struct node_cluster *cluster;
    struct net_http_client *client;
    struct net_timer timer;
    struct net_http_call call;
    struct base_buf queued, body; /* queued spans, comma-separated; the POST in flight */
    char url[1100], redacted_url[1100];
    uint64_t dropped;
    bool sending;
};

/* Returns NULL if spans are not exported. */
static struct nodei_spans *get_spans(const struct node_cluster *cluster)
{
    return node_service_get_state(cluster, &node_spans_service);
}

/* Sending. */

/* Moves the queued spans into s->body, wrapped in an OTLP export request. */
static int put_envelope(struct nodei_spans *s)
{
    base_buf_reset(&s->body);
    base_buf_addf(
        &s->body,
        "{\"resourceSpans\":[{\"resource\":{\"attributes\":["
        "{\"key\":\"service.name\",\"value\":{\"stringValue\":\"ringlet\"}},"
        "{\"key\":\"service.instance.id\",\"value\":{\"stringValue\":\"%s\"}}]},"
        "\"scopeSpans\":[{\"scope\":{\"name\":\"ringlet\",\"version\":\"%s\"},\"spans\":[",
        base_uuid_text(s->cluster->node->identity.host_id).text, PACKAGE_VERSION);
    base_buf_add_slice(&s->body, base_buf_view(&s->queued));
    base_buf_reset(&s->queued);
    base_buf_addf(&s->body, "]}]}]}");
    return base_buf_end(&s->body);
}

static void on_sent(struct net_http_call *call)
{
    struct nodei_spans *s = BASE_CONTAINER(call, struct nodei_spans, call);
    s->sending = false;
    if (call->rc != BASE_OK)
        base_logf(s->cluster->node->log, BASE_LOG_WARN,
                  "cannot export spans to %s, dropping them: %s", s->redacted_url,
                  call->error.text);
    else if (call->status / 100 != 2)
        base_logf(s->cluster->node->log, BASE_LOG_WARN,
                  "cannot export spans to %s, dropping them: HTTP status %u", s->redacted_url,
                  call->status);
    base_buf_fini(&call->response_body);
    if (s->queued.len)
        net_loop_arm(s->cluster->loop, &s->timer, s->queued.len < FLUSH_SIZE ? BATCH_DELAY_NS : 0);
}

static void send_spans(struct nodei_spans *s)
{
    struct base_err err = {0};
    if (s->sending || s->queued.len == 0)
        return;

    if (s->dropped)
        base_logf(s->cluster->node->log, BASE_LOG_WARN, "%llu spans were dropped: %s is slow",
                  (unsigned long long)s->dropped, s->redacted_url);
    s->dropped = 0;

    int rc = put_envelope(s);
    s->call = (struct net_http_call){.method = "POST",
                                     .url = s->url,
                                     .content_type = "application/json",
                                     .body = base_buf_view(&s->body),
                                     .timeout_ms = TIMEOUT_MS,
                                     .body_size_max = 65536,
                                     .done = on_sent};
    base_buf_init(&s->call.response_body, 65536);

    if (rc == BASE_OK)
        rc = net_http_client_start(s->client, &s->call, &err);
    s->sending = rc == BASE_OK;
    if (rc != BASE_OK)
        base_logf(s->cluster->node->log, BASE_LOG_WARN, "cannot export spans, dropping them: %s",
                  base_err_message(&err, rc));
}

static void on_timer(struct net_timer *timer)
{
    send_spans(BASE_CONTAINER(timer, struct nodei_spans, timer));
}

/* Spans. */

bool node_is_span_export_enabled(const struct node_cluster *cluster)
{
    return get_spans(cluster) != NULL;
}

bool node_span_parent(struct base_slice text, struct node_span_parent *out)
{
    enum { LEN = 55, TRACE = 3, SPAN = 36, FLAGS = 53 }; /* 00-TRACE-SPAN-FLAGS */
    uint8_t flags = 0;
    *out = (struct node_span_parent){0};
    return text.len >= LEN && text.data[2] == '-' && text.data[SPAN - 1] == '-' &&
           text.data[FLAGS - 1] == '-' && base_hex_parse(text.data + TRACE, out->trace, 16) &&
           base_hex_parse(text.data + SPAN, out->span, 8) &&
           base_hex_parse(text.data + FLAGS, &flags, 1) && flags & 1;
}

/* 64-bit numbers are strings in protobuf's JSON. */
static void put_time(struct base_json_writer *json, const char *key, int64_t us)
{
    char text[32];
    snprintf(text, sizeof text, "%lld000", (long long)us);
    base_json_str(json, key, text);
}

static void put_attribute(struct base_json_writer *json, const char *key, struct base_slice value)
{
    if (!value.len)
        return;
    base_json_open_object(json, NULL);
    base_json_str(json, "key", key);
    base_json_open_object(json, "value");
    base_json_string(json, "stringValue", value);
    base_json_close_object(json);
    base_json_close_object(json);
}

/* Returns whether `text` starts with a number, a blob, a duration, a UUID or a boolean. */
static bool starts_unquoted_literal(const char *text)
{
    struct base_uuid uuid;
    size_t len = 0;
    while (base_is_alphanumeric((unsigned char)text[len]) || text[len] == '_')
        len++;
    const struct base_slice word = base_slice(text, len);
    return isdigit((unsigned char)*text) ||
           base_uuid_parse(base_slice(text, strnlen(text, 36)), &uuid) ||
           base_slice_equal_nocase(word, BASE_SLICE_LIT("true")) ||
           base_slice_equal_nocase(word, BASE_SLICE_LIT("false"));
}

/* Returns the last character of the literal that begins at `text`, or NULL if none begins there.
 * `before` is the preceding character. An unterminated literal extends to the end of the text. */
static const char *find_literal_end(const char *text, char before)
{
    const bool is_dollar_quoted = text[0] == '$' && text[1] == '$';
    if (is_dollar_quoted || *text == '\'') {
        const char *end = is_dollar_quoted ? strstr(text + 2, "$$") : strchr(text + 1, '\'');
        while (!is_dollar_quoted && end && end[1] == '\'') /* a doubled quote is an escape */
            end = strchr(end + 2, '\'');
        return end ? end + is_dollar_quoted : text + strlen(text) - 1;
    }

    if (base_is_alphanumeric((unsigned char)before) || before == '_' || before == '"' ||
        !starts_unquoted_literal(text))
        return NULL;
    while (base_is_alphanumeric((unsigned char)text[1]) || text[1] == '.' || text[1] == '-')
        text++;
    return text;
}

/* Appends `text` with its literals replaced (invariant 2). */
static int put_redacted_query(struct base_buf *out, const char *text)
{
    for (char before = ' '; *text; before = *text++) {
        const char *last = find_literal_end(text, before);
        BASE_TRY(base_buf_put_u8(out, last ? '?' : (uint8_t)*text));
        text = last ? last : text;
    }
    return BASE_OK;
}

void nodei_span_enqueue(struct node_cluster *cluster, const struct nodei_span *span)
{
    struct nodei_spans *s = get_spans(cluster);
    struct base_json_writer json;
    struct base_buf query;
    const size_t before = s->queued.len;

    base_buf_init(&query, (size_t)1 << 17);
    int rc = before > QUEUE_MAX ? BASE_E_LIMIT : BASE_OK;
    if (rc == BASE_OK && span->query)
        rc = put_redacted_query(&query, span->query);
    if (rc == BASE_OK && before)
        rc = base_buf_put_u8(&s->queued, ',');

    base_json_writer_init(&json, &s->queued);
    base_json_open_object(&json, NULL);
    base_json_hex(&json, "traceId", base_slice(span->parent.trace, 16));
    base_json_hex(&json, "spanId", base_slice(span->id, 8));
    base_json_hex(&json, "parentSpanId", base_slice(span->parent.span, 8));
    base_json_string(&json, "name", span->name);
    base_json_u64(&json, "kind", span->query ? 2 : 3); /* SPAN_KIND_SERVER, SPAN_KIND_CLIENT */
    put_time(&json, "startTimeUnixNano", span->began_us);
    put_time(&json, "endTimeUnixNano", span->ended_us);

    base_json_open_array(&json, "attributes");
    put_attribute(&json, "db.system.name", BASE_SLICE_LIT("cassandra"));
    put_attribute(&json, "db.query.text", base_buf_view(&query));
    put_attribute(&json, "cassandra.consistency.level", span->consistency);
    put_attribute(&json, "server.address", span->server);
    put_attribute(&json, "client.address", span->client);
    base_json_close_array(&json);

    if (span->error) {
        base_json_open_object(&json, "status");
        base_json_u64(&json, "code", 2);
        base_json_str(&json, "message", span->error);
        base_json_close_object(&json);
    }
    base_json_close_object(&json);

    /* A span that cannot be encoded or does not fit is removed from the queue again. */
    if (rc == BASE_OK)
        rc = base_json_finish(&json);
    base_buf_fini(&query);
    if (rc != BASE_OK) {
        s->queued.len = before;
        s->dropped++;
        return;
    }

    if (!s->sending && (!before || s->queued.len >= FLUSH_SIZE))
        net_loop_arm(cluster->loop, &s->timer, s->queued.len < FLUSH_SIZE ? BATCH_DELAY_NS : 0);
}

/* The service. */

static int spans_open(struct node_cluster *cluster, struct base_err *err)
{
    const char *endpoint = cluster->node->settings.otlp_endpoint;
    if (!endpoint[0])
        return BASE_OK;
    if (strncmp(endpoint, "http://", 7) != 0 && strncmp(endpoint, "https://", 8) != 0)
        return base_err_set(err, BASE_E_CONFIG,
                            "otlp_endpoint must begin with http:// or https://, as in "
                            "http://127.0.0.1:4318");

    struct nodei_spans *s = calloc(1, sizeof *s);
    if (!s)
        return base_err_no_memory(err, "spans");

    s->cluster = cluster;
    s->timer.fired = on_timer;
    base_buf_init(&s->queued, QUEUE_MAX + ((size_t)1 << 20));
    base_buf_init(&s->body, QUEUE_MAX + ((size_t)2 << 20));

    snprintf(s->url, sizeof s->url, "%s%s", endpoint,
             strstr(endpoint, "/v1/traces")          ? ""
             : endpoint[strlen(endpoint) - 1] == '/' ? "v1/traces"
                                                     : "/v1/traces");
    base_redact_url(s->url, s->redacted_url, sizeof s->redacted_url);

    node_service_set_state(cluster, &node_spans_service, s);
    return net_http_client_new(cluster->loop, &s->client, err);
}

static void spans_stop(struct node_cluster *cluster)
{
    struct nodei_spans *s = get_spans(cluster);
    if (s)
        send_spans(s);
}

/* Returns true if shutdown may proceed: no POST is in flight, or the time for shutdown has run
 * out. */
static bool spans_are_done(struct node_cluster *cluster, bool late)
{
    const struct nodei_spans *s = get_spans(cluster);
    return late || !s || !s->sending;
}

static void spans_close(struct node_cluster *cluster)
{
    struct nodei_spans *s = get_spans(cluster);
    if (!s)
        return;
    node_service_set_state(cluster, &node_spans_service, NULL);
    net_loop_disarm(cluster->loop, &s->timer);
    net_http_client_free(s->client);
    if (s->sending)
        base_buf_fini(&s->call.response_body);
    base_buf_fini(&s->queued);
    base_buf_fini(&s->body);
    free(s);
}

const struct node_service node_spans_service = {
    .open = spans_open, .stop = spans_stop, .is_done = spans_are_done, .closed = spans_close};
