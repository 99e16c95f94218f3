/* Opens the data directory or the cluster on which a command works (cli/core/command.h). */
#include "cli/core/command.h"
#include "node/client.h"
#include "server/server.h"

int cli_open_session(const struct cli_options *options, struct node_config *config,
                     bool (*is_interrupted)(void *ctx), struct node_session **out,
                     struct base_err *err)
{
    struct node *node;
    *out = NULL;

    config->features = &server_features;
    if (config->location) {
        config->credentials.ca = options->cacert;
        config->credentials.certificate = options->cert;
        config->credentials.key = options->key;
    }

    BASE_TRY(node_open(config, &node, err));
    int rc = node_session_new(node, out, err);
    node_release(node);
    BASE_TRY(rc);

    node_session_on_interrupt(*out, is_interrupted, NULL);
    if ((rc = node_wait_ready(*out, err)) != BASE_OK) {
        node_session_free(*out);
        *out = NULL;
    }
    return rc;
}
