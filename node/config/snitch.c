/* Snitches. The EC2 snitches follow Cassandra 5.0's Ec2Snitch and Ec2MultiRegionSnitch, so that the
 * names of data centres in existing keyspaces stay valid. */
#include "node/config/snitch.h"

#include <arpa/inet.h>
#include <errno.h>
#include <stdio.h>

#include "base/log.h"
#include "base/redact/redact.h"
#include "net/net.h"
#include "node/os/os.h"

#define LETTERS "abcdefghijklmnopqrstuvwxyz"
#define DIGITS "0123456789"
#define SPACES " \t\r\n"

enum { RESPONSE_LEN_MAX = 1023, ZONE_LEN_MAX = 31 };

static enum nodei_snitch get_snitch(const struct node_settings *settings)
{
    return (enum nodei_snitch)(settings->snitch % NODEI_SNITCH_COUNT);
}

const char *node_snitch_class(const struct node_settings *settings)
{
    static const char *const names[NODEI_SNITCH_COUNT] = {
        NODE_SNITCH_PACKAGE "GossipingPropertyFileSnitch", NODE_SNITCH_PACKAGE "SimpleSnitch",
        NODE_SNITCH_PACKAGE "Ec2Snitch", NODE_SNITCH_PACKAGE "Ec2MultiRegionSnitch"};
    return names[get_snitch(settings)];
}

const char *node_snitch_dc(const struct node_settings *settings)
{
    return get_snitch(settings) == NODEI_SNITCH_SIMPLE ? "datacenter1" : settings->dc;
}

const char *node_snitch_rack(const struct node_settings *settings)
{
    return get_snitch(settings) == NODEI_SNITCH_SIMPLE ? "rack1" : settings->rack;
}

static void trim_end(char *text)
{
    for (size_t len = strlen(text); len > 0 && strchr(SPACES, text[len - 1]); len--)
        text[len - 1] = 0;
}

/* cassandra-rackdc.properties. */

/* Applies a line of the form "key=value" or "key: value". Skips comments and other keys. */
static int apply_property(struct node_settings *settings, char *line, struct base_err *err)
{
    char *key = line + strspn(line, SPACES), *end = key + strcspn(key, SPACES "=:");
    char *value = end + strspn(end, SPACES "=:"), *out = value;
    for (const char *in = value; *in; in++) /* Java writes a URL as http\://host */
        if (*in != '\\')
            *out++ = *in;
    *out = 0;
    trim_end(value);
    *end = 0;
    if (strcmp(key, "metadata_request_timeout") == 0)
        return node_settings_set(settings, "ec2_metadata_request_timeout", value, err);
    if (strncmp(key, "ec2_", 4) == 0 || strcmp(key, "metadata_url") == 0 ||
        strcmp(key, "dc_suffix") == 0)
        return node_settings_set(settings, key, value, err);
    return BASE_OK;
}

int nodei_snitch_load_properties(struct node_settings *settings, const char *config_file,
                                 struct base_err *err)
{
    char path[NODE_PATH_LEN_MAX], line[1024];
    const char *slash = strrchr(config_file, '/');
    if (snprintf(path, sizeof path, "%.*scassandra-rackdc.properties",
                 slash ? (int)(slash + 1 - config_file) : 0, config_file) >= (int)sizeof path)
        return base_err_set(err, BASE_E_LIMIT, "read %s: the path is too long", config_file);
    FILE *in = fopen(path, "re");
    if (!in)
        return errno == ENOENT ? BASE_OK : base_err_errno(err, "read", path);
    int rc = BASE_OK;
    size_t number = 0;
    while (rc == BASE_OK && fgets(line, sizeof line, in)) {
        number++;
        rc = apply_property(settings, line, err);
    }
    fclose(in);
    return rc == BASE_OK ? BASE_OK : base_err_wrap(err, rc, "%s line %zu", path, number);
}

/* The instance metadata service. */

struct imds {
    const struct node_settings *settings;
    char header[RESPONSE_LEN_MAX + 64]; /* sent with the next request; empty: none */
    unsigned status;                    /* of the last response; 0: there was none */
    char response[RESPONSE_LEN_MAX + 1];
};

/* Sends a request and stores the body in imds->response. Succeeds only if the response has status
 * 200 and is one word of printable ASCII. */
static int send_request(struct imds *imds, const char *method, const char *path,
                        struct base_err *err)
{
    const char *base = imds->settings->ec2_metadata_url;
    const size_t base_len = strlen(base);
    char url[sizeof imds->settings->ec2_metadata_url + 64], redacted[sizeof url];
    snprintf(url, sizeof url, "%.*s%s", (int)base_len - (base[base_len - 1] == '/'), base, path);

    struct net_http_call call = {.method = method,
                                 .url = url,
                                 .header = imds->header[0] ? imds->header : NULL,
                                 .timeout_ms = (uint32_t)(imds->settings->ec2_timeout_ns / 1000000),
                                 .body_size_max = RESPONSE_LEN_MAX};

    base_buf_init(&call.response_body, RESPONSE_LEN_MAX);
    int rc = net_http_fetch(&call, err);
    size_t len = call.response_body.len;
    imds->status = call.status;
    if (len)
        memcpy(imds->response, call.response_body.data, len);
    base_buf_fini(&call.response_body);
    BASE_TRY(rc);

    base_redact_url(url, redacted, sizeof redacted);
    if (call.status != 200)
        return base_err_set(err, BASE_E_IO, "%s %s: HTTP status %u", method, redacted, call.status);

    while (len > 0 && (imds->response[len - 1] == '\n' || imds->response[len - 1] == '\r'))
        len--;
    imds->response[len] = 0;

    bool is_word = len > 0;
    for (size_t i = 0; i < len; i++)
        is_word = is_word && imds->response[i] > ' ' && imds->response[i] <= '~';
    return is_word ? BASE_OK
                   : base_err_set(err, BASE_E_CORRUPT, "%s %s: the response is empty or malformed",
                                  method, redacted);
}

/* Obtains an IMDSv2 token. Falls back to IMDSv1 if the service does not support the request. */
static int open_session(struct imds *imds, struct base_err *err)
{
    snprintf(imds->header, sizeof imds->header, "X-aws-ec2-metadata-token-ttl-seconds: %u",
             (unsigned)imds->settings->ec2_token_ttl_s);
    int rc = send_request(imds, "PUT", "/latest/api/token", err);
    imds->header[0] = 0;
    if (rc == BASE_OK)
        snprintf(imds->header, sizeof imds->header, "X-aws-ec2-metadata-token: %s", imds->response);
    if (imds->status != 404 && imds->status != 405 && imds->status != 501)
        return rc;
    base_err_clear(err);
    return BASE_OK;
}

/* Derives data centre and rack from an availability zone such as us-east-1a. */
static int set_location(struct node_settings *settings, const char *zone, struct base_err *err)
{
    const size_t len = strlen(zone);
    const char *dash = strrchr(zone, '-'), *rack = zone;
    size_t region_len = len;
    while (region_len > 0 && strchr(LETTERS, zone[region_len - 1]))
        region_len--;
    if (len > ZONE_LEN_MAX || strspn(zone, LETTERS DIGITS "-") != len ||
        !strchr(LETTERS, zone[0]) || !dash || region_len == len)
        return base_err_set(err, BASE_E_CORRUPT, "\"%.64s\" is not an availability zone", zone);

    if (settings->ec2_naming_scheme == NODEI_EC2_LEGACY) {
        /* The region's number is omitted if it is 1: us-east, but us-east-2. */
        rack = dash + 1;
        region_len = len > 3 && zone[len - 2] == '1' ? len - 3 : len - 1;
    }

    snprintf(settings->dc, sizeof settings->dc, "%.*s%s", (int)region_len, zone,
             settings->dc_suffix);
    snprintf(settings->rack, sizeof settings->rack, "%.*s", ZONE_LEN_MAX, rack);
    return BASE_OK;
}

static int set_public_address(struct node_settings *settings, const char *text,
                              struct base_err *err)
{
    struct in_addr address;
    if (inet_pton(AF_INET, text, &address) != 1)
        return base_err_set(err, BASE_E_CORRUPT, "\"%.64s\" is not an IPv4 address", text);
    inet_ntop(AF_INET, &address, settings->broadcast_address, sizeof settings->broadcast_address);
    if (!settings->broadcast_rpc_address[0])
        inet_ntop(AF_INET, &address, settings->broadcast_rpc_address,
                  sizeof settings->broadcast_rpc_address);
    return BASE_OK;
}

int nodei_snitch_locate(struct node_settings *settings, struct base_log *log, struct base_err *err)
{
    const enum nodei_snitch snitch = get_snitch(settings);
    const char *name = node_snitch_class(settings) + strlen(NODE_SNITCH_PACKAGE);
    struct imds imds = {.settings = settings};
    if (!settings->is_cluster_member ||
        (snitch != NODEI_SNITCH_EC2 && snitch != NODEI_SNITCH_EC2_MULTI_REGION))
        return BASE_OK;

    int rc = settings->ec2_metadata_type == NODEI_EC2_IMDS_V2 ? open_session(&imds, err) : BASE_OK;
    if (rc == BASE_OK)
        rc = send_request(&imds, "GET", "/latest/meta-data/placement/availability-zone", err);
    if (rc == BASE_OK)
        rc = set_location(settings, imds.response, err);
    if (rc == BASE_OK && snitch == NODEI_SNITCH_EC2_MULTI_REGION) {
        rc = send_request(&imds, "GET", "/latest/meta-data/public-ipv4", err);
        if (rc == BASE_OK)
            rc = set_public_address(settings, imds.response, err);
    }

    if (rc != BASE_OK)
        return base_err_wrap(err, BASE_E_CONFIG,
                             "%s cannot read the instance metadata (check ec2_metadata_url and "
                             "ec2_metadata_type)",
                             name);
    base_logf(log, BASE_LOG_INFO, "%s: data centre %s, rack %s", name, settings->dc,
              settings->rack);
    return BASE_OK;
}
