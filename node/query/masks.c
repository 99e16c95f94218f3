/* Refuses the masks that no authorizer would apply (guardrails.h). */
#include <stdio.h>

#include "base/json.h"
#include "model/schema/schema.h"
#include "net/api_client.h"
#include "node/cluster/service.h"
#include "node/core/core.h"
#include "node/query/guardrails.h"
#include "node/query/statements.h"

enum { ASK_TIMEOUT_MS = 2000, RESPONSE_SIZE_MAX = 4096 };

bool node_ignores_permissions(const struct node *node)
{
    return node->cluster && !node_auth_has_permissions(node) &&
           (node->cluster->serves_clients || node_auth_is_required(node));
}

/* Returns true if the first contact point that responds says that it ignores permissions. Options
 * are not part of the cluster's metadata, so a coordinator-only node must ask. It blocks. */
static bool cluster_ignores_permissions(const struct node *node)
{
    for (size_t i = 0; i < node->location->endpoint_count; i++) {
        const struct node_endpoint *at = &node->location->endpoints[i];
        char origin[NET_API_ORIGIN_SIZE], url[NET_API_ORIGIN_SIZE + 16];
        net_api_format_origin(node->location->tls, at->host, at->port, origin);
        snprintf(url, sizeof url, "%s/api/v1/session", origin);

        struct net_http_call call = {.method = "GET",
                                     .url = url,
                                     .tls = node_cluster_get_tls_config(&node->settings),
                                     .timeout_ms = ASK_TIMEOUT_MS,
                                     .body_size_max = RESPONSE_SIZE_MAX};
        base_buf_init(&call.response_body, RESPONSE_SIZE_MAX);
        const bool has_responded = net_http_fetch(&call, NULL) == BASE_OK && call.status == 200;
        const bool ignores = base_slice_equal(
            base_json_member(base_buf_view(&call.response_body), "ignores_permissions"),
            BASE_SLICE_LIT("true"));
        base_buf_fini(&call.response_body);
        if (has_responded)
            return ignores;
    }
    return false;
}

static const struct model_column *find_new_mask(const struct model_schema *schema,
                                                const struct model_table *table)
{
    const struct model_table *old = model_schema_table(schema, table->keyspace, table->name);
    for (size_t i = 0; i < table->column_count; i++) {
        const struct model_column *column = &table->columns[i];
        const struct model_column *before =
            old && column->mask.len ? model_table_column_by_id(old, column->id) : NULL;
        if (column->mask.len && !(before && base_slice_equal(before->mask, column->mask)))
            return column;
    }
    return NULL;
}

int nodei_check_masks(const struct node *node, const struct model_schema *schema,
                      const struct model_table *table, struct base_err *err)
{
    const struct model_column *column = table && !table->view ? find_new_mask(schema, table) : NULL;
    if (!column || !(node->coordinator_only ? cluster_ignores_permissions(node)
                                            : node_ignores_permissions(node)))
        return BASE_OK;
    return base_err_set(
        err, BASE_E_INVALID,
        "the mask of column %.*s would have no effect, because the node's "
        "authorizer is AllowAllAuthorizer; set authenticator: PasswordAuthenticator "
        "and authorizer: CassandraAuthorizer on all nodes",
        BASE_SLICE_ARG(column->name));
}
