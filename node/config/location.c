/* The parser of cluster URLs. location.h gives the syntax. */
#include "node/config/location.h"

#include "cql/wire/wire.h"
#include "net/net.h"

static const struct scheme {
    const char *prefix;
    enum node_protocol protocol;
    bool tls;
    uint16_t default_port;
} schemes[] = {
    {"http://", NODE_PROTOCOL_INTERNODE, false, 7000},
    {"https://", NODE_PROTOCOL_INTERNODE, true, 7000},
    {"cassandra://", NODE_PROTOCOL_NATIVE, false, 9042},
};

enum { SPECULATIVE_MS = 1000 };

/* The options of cassandra:// whose value is a number. */
static const struct number_option {
    const char *name;
    size_t offset; /* of an `unsigned` in struct node_location */
    unsigned min, max, initial;
} number_options[] = {
    {"dc_failover", offsetof(struct node_location, dc_failover), 0, 1000, 0},
    {"extensions", offsetof(struct node_location, extensions), 0, 1, 1},
    {"protocol", offsetof(struct node_location, version), CQL_WIRE_VERSION_MIN,
     CQL_WIRE_VERSION_MAX, 0},
    {"speculative", offsetof(struct node_location, speculative_ms), 0, 60000, SPECULATIVE_MS},
    {"timeout", offsetof(struct node_location, timeout_ms), 1, 3600000, 0},
};

static int reject_url(const struct node_location *location, const char *problem,
                      struct base_err *err)
{
    return base_err_set(err, BASE_E_INVALID, "invalid cluster URL: %s; expected %s", problem,
                        location->protocol == NODE_PROTOCOL_NATIVE
                            ? "cassandra://[USER@]HOST[:PORT],…[?dc=NAME&tls=1&protocol=4&"
                              "timeout=MS&speculative=MS&dc_failover=N&extensions=0]"
                            : "http://HOST[:PORT],…[?dc=NAME]");
}

static bool contains(struct base_slice text, char c)
{
    return text.len && memchr(text.data, c, text.len);
}

/* Removes a known scheme from the start of `text` and returns it; returns NULL if there is none. */
static const struct scheme *cut_scheme(struct base_slice *text)
{
    for (size_t i = 0; i < BASE_COUNT(schemes); i++)
        if (base_slice_take_prefix(text, schemes[i].prefix))
            return &schemes[i];
    return NULL;
}

/* Returns false if `text` is empty or does not fit into `size` bytes with its terminator. */
static bool copy_text(struct base_slice text, char *out, size_t size)
{
    if (text.len == 0 || text.len >= size)
        return false;
    memcpy(out, text.data, text.len);
    out[text.len] = 0;
    return true;
}

bool node_is_url(struct base_slice text)
{
    size_t len = 0;
    while (len < text.len && base_is_letter(text.data[len]))
        len++;
    return len > 0 && text.len - len >= 3 && memcmp(text.data + len, "://", 3) == 0;
}

/* Folds `host` to lower case. Returns false if it contains a character that libcurl or the resolver
 * could interpret specially. */
static bool normalize_host(char *host)
{
    const char *allowed =
        strchr(host, ':') ? "0123456789abcdef:." : "0123456789abcdefghijklmnopqrstuvwxyz.-_";
    for (char *c = host; *c; c++)
        if (base_is_letter((uint8_t)*c))
            *c |= 0x20;
    return host[strspn(host, allowed)] == 0;
}

static int add_endpoint(struct node_location *out, const struct scheme *scheme,
                        struct base_slice text, struct base_err *err)
{
    char address[NET_ADDRESS_SIZE];
    const struct scheme *repeated = cut_scheme(&text);
    if (repeated && repeated != scheme)
        return reject_url(out, "all hosts must use the same scheme", err);
    if (out->endpoint_count == NODE_LOCATION_ENDPOINTS_MAX)
        return reject_url(out, "it has too many hosts", err);
    while (text.len && text.data[text.len - 1] == '/')
        text.len--;
    if (contains(text, '/'))
        return reject_url(out, "a host is followed by a path, such as /KEYSPACE", err);

    struct node_endpoint *endpoint = &out->endpoints[out->endpoint_count++];
    endpoint->port = scheme->default_port;
    if (!copy_text(text, address, sizeof address) ||
        net_address_parse(address, endpoint->host, &endpoint->port, NULL) != BASE_OK ||
        endpoint->port == 0 || !normalize_host(endpoint->host))
        return reject_url(out, "a host or a port is malformed", err);
    return BASE_OK;
}

/* Parses "[USER@]ENDPOINT,…". Commas and spaces both separate endpoints. */
static int parse_authority(struct node_location *out, const struct scheme *scheme,
                           struct base_slice text, struct base_err *err)
{
    if (contains(text, '@')) {
        const struct base_slice user = base_slice_cut(&text, '@');
        if (out->protocol != NODE_PROTOCOL_NATIVE || contains(user, ':'))
            return reject_url(
                out,
                "it must not contain a password or a secret (pass 'secret_file=PATH' to "
                "ringlet_connect, or set RINGLET_PASSWORD)",
                err);
        if (!copy_text(user, out->user, sizeof out->user))
            return reject_url(out, "the user name is empty or too long", err);
    }

    while (text.len) {
        struct base_slice item = base_slice_cut(&text, ',');
        while (item.len) {
            const struct base_slice word = base_slice_cut(&item, ' ');
            if (word.len)
                BASE_TRY(add_endpoint(out, scheme, word, err));
        }
    }

    if (out->endpoint_count == 0)
        return reject_url(out, "it specifies no host", err);
    return BASE_OK;
}

static bool parse_number(struct base_slice text, unsigned min, unsigned max, unsigned *out)
{
    uint64_t n;
    const bool is_valid = base_parse_u64(text, max, &n) && n >= min;
    *out = (unsigned)n;
    return is_valid;
}

/* Applies one NAME=VALUE of the URL's query. Returns false if the name is unknown or the value is
 * invalid. */
static bool set_option(struct node_location *out, struct base_slice name, struct base_slice value)
{
    if (base_slice_equal(name, base_slice_str("dc")))
        return copy_text(value, out->dc, sizeof out->dc);
    if (out->protocol != NODE_PROTOCOL_NATIVE)
        return false;
    if (base_slice_equal(name, base_slice_str("tls"))) {
        out->tls = base_slice_equal(value, base_slice_str("1"));
        return out->tls || base_slice_equal(value, base_slice_str("0"));
    }
    for (size_t i = 0; i < BASE_COUNT(number_options); i++) {
        const struct number_option *option = &number_options[i];
        if (base_slice_equal(name, base_slice_str(option->name)))
            return parse_number(value, option->min, option->max,
                                (unsigned *)(void *)((char *)out + option->offset));
    }
    return false;
}

static int format_options(const struct node_location *location, struct base_buf *url)
{
    const size_t start = url->len;
    int rc = location->dc[0] ? base_buf_printf(url, "&dc=%s", location->dc) : BASE_OK;
    for (size_t i = 0; rc == BASE_OK && i < BASE_COUNT(number_options); i++) {
        unsigned value;
        memcpy(&value, (const char *)location + number_options[i].offset, sizeof value);
        if (value != number_options[i].initial)
            rc = base_buf_printf(url, "&%s=%u", number_options[i].name, value);
    }
    if (rc == BASE_OK && location->protocol == NODE_PROTOCOL_NATIVE && location->tls)
        rc = base_buf_put_str(url, "&tls=1");
    if (url->len > start)
        url->data[start] = '?';
    return rc;
}

/* Builds the canonical URL in out->url. */
static int format_url(struct node_location *out, const struct scheme *scheme, struct base_err *err)
{
    struct base_buf url;
    base_buf_init(&url, 2 * sizeof out->url);
    int rc = base_buf_printf(&url, "%s%s%s", scheme->prefix, out->user, out->user[0] ? "@" : "");
    for (size_t i = 0; rc == BASE_OK && i < out->endpoint_count; i++) {
        const struct node_endpoint *endpoint = &out->endpoints[i];
        rc = base_buf_printf(&url, strchr(endpoint->host, ':') ? "%s[%s]:%u" : "%s%s:%u",
                             i ? "," : "", endpoint->host, endpoint->port);
    }
    if (rc == BASE_OK)
        rc = format_options(out, &url);
    if (rc != BASE_OK)
        rc = base_err_no_memory(err, "cluster URL");
    else if (!copy_text(base_buf_view(&url), out->url, sizeof out->url))
        rc = reject_url(out, "it is too long", err);
    base_buf_fini(&url);
    return rc;
}

int node_location_parse(struct base_slice text, struct node_location *out, struct base_err *err)
{
    memset(out, 0, sizeof *out);
    const struct scheme *scheme = node_is_url(text) ? cut_scheme(&text) : &schemes[0];
    if (!scheme)
        return reject_url(out, "the scheme must be http://, https:// or cassandra://", err);

    out->protocol = scheme->protocol;
    out->tls = scheme->tls;
    out->speculative_ms = SPECULATIVE_MS;
    out->extensions = 1;

    for (size_t i = 0; i < text.len; i++)
        if (text.data[i] < ' ' || text.data[i] == 0x7f)
            return reject_url(out, "it contains a control character", err);
    BASE_TRY(parse_authority(out, scheme, base_slice_cut(&text, '?'), err));

    while (text.len) {
        struct base_slice value = base_slice_cut(&text, '&');
        const struct base_slice name = base_slice_cut(&value, '=');
        if (!set_option(out, name, value))
            return reject_url(out, "an option is unknown or has an invalid value", err);
    }
    return format_url(out, scheme, err);
}

static bool has_endpoint(const struct node_location *location, const struct node_endpoint *wanted)
{
    for (size_t i = 0; i < location->endpoint_count; i++)
        if (location->endpoints[i].port == wanted->port &&
            strcmp(location->endpoints[i].host, wanted->host) == 0)
            return true;
    return false;
}

bool node_location_covers(const struct node_location *granted, const struct node_location *wanted)
{
    if (granted->protocol != wanted->protocol || granted->tls != wanted->tls)
        return false;
    for (size_t i = 0; i < wanted->endpoint_count; i++)
        if (!has_endpoint(granted, &wanted->endpoints[i]))
            return false;
    return true;
}

bool node_location_is_loopback(const struct node_location *location)
{
    for (size_t i = 0; i < location->endpoint_count; i++)
        if (!net_address_is_loopback(location->endpoints[i].host))
            return false;
    return true;
}
