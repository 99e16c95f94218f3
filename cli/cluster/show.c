/* Prints the state of a development cluster as JSON, for scripts. */
#include <stdio.h>

#include "base/json.h"
#include "cli/cluster/cluster_private.h"

void cli_cluster_show_json(const struct cli_cluster *cluster,
                           const struct cli_cluster_status_report *report)
{
    struct base_json_writer json;
    struct base_buf text;
    base_buf_init(&text, 1 << 20);
    base_json_writer_init(&json, &text);
    base_json_open_object(&json, NULL);
    base_json_str(&json, "name", cluster->name);
    base_json_str(&json, "directory", cluster->dir);
    base_json_u64(&json, "port", cluster->port);
    base_json_u64(&json, "native_transport_port", cli_cluster_cql_port(cluster));
    base_json_open_array(&json, "nodes");
    for (size_t i = 0; i < cluster->node_count; i++) {
        const struct cli_cluster_node *node = &cluster->nodes[i];
        char address[48];
        pid_t pid;
        enum cli_node_state state = cli_cluster_get_node_state(cluster, node, &pid);
        snprintf(address, sizeof address, "%s:%u", node->address, cluster->port);
        const char *pairs[][2] = {{"name", node->name},
                                  {"address", address},
                                  {"state", cli_node_state_name(state)},
                                  {"code", report->ring_status[i]},
                                  {"dc", node->dc},
                                  {"rack", node->rack}};
        base_json_open_object(&json, NULL);
        for (size_t k = 0; k < BASE_COUNT(pairs); k++)
            base_json_str(&json, pairs[k][0], pairs[k][1]);
        base_json_i64(&json, "process_id", pid);
        base_json_close_object(&json);
    }
    base_json_close_array(&json);
    base_json_close_object(&json);
    if (base_json_finish(&json) == BASE_OK)
        printf("%.*s\n", BASE_SLICE_ARG(base_buf_view(&text)));
    base_buf_fini(&text);
}
