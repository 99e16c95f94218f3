/* Fuzz target: a cluster URL, as it appears in a table definition. An accepted URL must have a
 * canonical form that parses to the same location, and its hosts must be safe to put into another
 * URL. A rejected URL must not be quoted, because it may contain a password. */
#include "node/config/location.h"

#include <stdlib.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void require(bool holds)
{
    if (!holds)
        abort();
}

static void check_accepted(const struct node_location *location)
{
    struct node_location other;
    require(node_is_url(base_slice_str(location->url)));
    require(node_location_parse(base_slice_str(location->url), &other, NULL) == BASE_OK);
    require(strcmp(other.url, location->url) == 0 && strcmp(other.user, location->user) == 0 &&
            strcmp(other.dc, location->dc) == 0);
    require(node_location_covers(location, &other) && node_location_covers(&other, location));
    require(location->endpoint_count > 0);
    for (size_t i = 0; i < location->endpoint_count; i++) {
        const struct node_endpoint *endpoint = &location->endpoints[i];
        require(endpoint->host[0] && endpoint->port && !strpbrk(endpoint->host, "@/?#%[]\\, "));
    }
    other.tls = !other.tls;
    require(!node_location_covers(location, &other));
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct node_location location;
    struct base_err err = {0};
    const int rc = node_location_parse(base_slice(data, size), &location, &err);
    if (rc == BASE_OK)
        check_accepted(&location);
    else
        require(rc == BASE_E_INVALID && !strstr(err.text, "hunter2"));
    return 0;
}
