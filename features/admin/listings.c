/* The nodetool commands describering, clientstats and compactionhistory, and their formatters. */
#include <arpa/inet.h>
#include <stdio.h>
#include <time.h>

#include "base/scoped.h"
#include "features/admin/admin_private.h"
#include "features/admin/render/render.h"
#include "lsm/lsm.h"
#include "model/schema/schema.h"
#include "node/cluster/service.h"
#include "replication/replication.h"

/* The describering command. */

static void put_replica(struct admini_call *call, const struct admini_member *member)
{
    const struct repl_native *native = &member->info.native;
    char host[INET6_ADDRSTRLEN];
    const bool is_announced =
        native->address_len && inet_ntop(native->address_len == 4 ? AF_INET : AF_INET6,
                                         native->address, host, sizeof host);
    base_json_open_object(&call->json, NULL);
    admini_put_slice(call, "address", member->address);
    admini_put_slice(call, "rpc_address", is_announced ? base_slice_str(host) : member->address);
    admini_put_slice(call, "datacenter", member->dc);
    admini_put_slice(call, "rack", member->rack);
    base_json_close_object(&call->json);
}

static void put_ranges(struct admini_call *call, const struct ring_placement *placement)
{
    const struct ring_range *ranges = placement->ranges;
    size_t count = placement->range_count;

    /* A placement cuts the range that wraps around the ring in two. They are shown as one, unless
     * their replicas differ. */
    const struct ring_set first = ranges[0].read, last = ranges[count - 1].read;
    bool wraps = count > 1 && first.count == last.count;
    for (size_t i = 0; wraps && i < first.count; i++)
        wraps = first.members[i] == last.members[i];
    count -= wraps;

    base_json_open_array(&call->json, "ranges");
    for (size_t i = 0; i < count; i++) {
        base_json_open_object(&call->json, NULL);
        base_json_i64(&call->json, "start_token", ranges[(i ? i : count) - 1].upto);
        base_json_i64(&call->json, "end_token", ranges[i].upto);
        base_json_open_array(&call->json, "endpoints");
        for (size_t k = 0; k < ranges[i].read.count; k++) {
            const size_t position = call->cluster.ring_to_sorted[ranges[i].read.members[k]];
            put_replica(call, &call->cluster.members[position]);
        }
        base_json_close_array(&call->json);
        base_json_close_object(&call->json);
    }
    base_json_close_array(&call->json);
}

int admini_describering(struct admini_call *call)
{
    struct ring_placement *placement;
    char version[37];
    const struct model_keyspace *keyspace =
        admini_find_keyspace(call, base_slice_str(call->args[0]));
    if (!keyspace)
        return BASE_E_NOTFOUND;
    BASE_TRY(admini_read_ring(call));
    BASE_TRY(ring_placement_new(call->cluster.ring, keyspace->name, &keyspace->replication,
                                call->node->identity.host_id, &placement, call->err));
    admini_format_schema_version(call, call->cluster.epoch, version);
    admini_put_str(call, "schema_version", version);
    put_ranges(call, placement);
    ring_placement_release(placement);
    return BASE_OK;
}

static void show_endpoints(struct admini_renderer *l, struct base_slice range, const char *label,
                           const char *pattern)
{
    const char *separator = "";
    admini_put(l, ", %s:[", label);
    ADMINI_FOREACH (l, endpoint, base_json_member(range, "endpoints")) {
        admini_put(l, "%s", separator);
        admini_put_members(l, endpoint.value, pattern);
        separator = ", ";
    }
    admini_put(l, "]");
}

void admini_show_describering(struct admini_renderer *l, struct base_slice json)
{
    admini_put_members(l, json, "Schema Version:{schema_version}\nTokenRange: \n");
    ADMINI_FOREACH (l, range, base_json_member(json, "ranges")) {
        admini_put_members(l, range.value,
                           "\tTokenRange(start_token:{start_token}, end_token:{end_token}");
        show_endpoints(l, range.value, "endpoints", "{address:address}");
        show_endpoints(l, range.value, "rpc_endpoints", "{rpc_address:address}");
        show_endpoints(
            l, range.value, "endpoint_details",
            "EndpointDetails(host:{address:address}, datacenter:{datacenter}, rack:{rack})");
        admini_put(l, ")\n");
    }
}

/* The clientstats command. */

/* The event loop's thread fills this, and uses `call`, while the command's thread waits. */
struct client_list {
    struct admini_call *call;
    bool lists_all, lacks_memory;
    uint64_t count;
    struct user {
        struct user *next;
        uint64_t connections;
        char name[];
    } * users; /* sorted by name, in the call's arena */
};

static void count_connection(struct client_list *list, const char *name)
{
    struct user **at = &list->users;
    while (*at && strcmp((*at)->name, name) < 0)
        at = &(*at)->next;
    if (!*at || strcmp((*at)->name, name) != 0) {
        struct user *user = base_arena_zalloc(&list->call->arena, sizeof *user + strlen(name) + 1);
        if (!user) {
            list->lacks_memory = true;
            return;
        }
        memcpy(user->name, name, strlen(name));
        user->next = *at;
        *at = user;
    }
    (*at)->connections++;
    list->count++;
}

/* Writes a text that a client has chosen, without the bytes that could control a terminal. */
static void put_printable(struct admini_call *call, const char *key, const char *text)
{
    char copy[128];
    snprintf(copy, sizeof copy, "%s", text);
    for (char *at = copy; *at; at++)
        if (*at < ' ' || *at > '~')
            *at = '?';
    admini_put_str(call, key, copy);
}

static void add_client(void *ctx, const struct node_native_client *client)
{
    struct client_list *list = ctx;
    struct admini_call *call = list->call;
    char address[sizeof client->address + 8];
    count_connection(list, client->username);
    if (!list->lists_all)
        return;

    /* An SQL client has no port, and chooses its own name. */
    snprintf(address, sizeof address, strchr(client->address, ':') ? "[%s]:%u" : "%s:%u",
             client->address, client->port);
    base_json_open_object(&call->json, NULL);
    put_printable(call, "address", client->port ? address : client->address);
    admini_put_bool(call, "ssl", client->tls);
    base_json_i64(&call->json, "version", client->protocol_version);
    admini_put_str(call, "user", client->username);
    admini_put_str(call, "keyspace", client->keyspace);
    admini_put_u64(call, "requests", client->request_count);
    put_printable(call, "driver_name", client->driver_name);
    put_printable(call, "driver_version", client->driver_version);
    base_json_close_object(&call->json);
}

/* Clients that bypass the native protocol have no role. */
static const char sql_user[] = "(sql)";

static void add_attached_process(void *list, int pid, uint64_t requests)
{
    struct node_native_client client = {.username = sql_user,
                                        .keyspace = "",
                                        .driver_name = "ringlet-sql-directory",
                                        .driver_version = "",
                                        .request_count = requests};
    node_name_process(pid, client.address);
    add_client(list, &client);
}

static void list_clients(void *ctx, struct repl *repl)
{
    struct client_list *list = ctx;
    struct node_cluster *cluster = list->call->node->cluster;
    if (cluster->view)
        cluster->view->clients(cluster, add_client, list);

    const struct repl_client *sql;
    for (size_t position = 0; (sql = repl_next_client(repl, &position));) {
        struct node_native_client client = {.username = sql_user,
                                            .keyspace = "",
                                            .driver_name = "ringlet-sql-http",
                                            .driver_version = sql->release,
                                            .request_count = sql->request_count,
                                            .tls = list->call->node->settings.internode_encryption};
        snprintf(client.address, sizeof client.address, "%s", sql->process);
        add_client(list, &client);
    }
}

int admini_clientstats(struct admini_call *call)
{
    struct client_list list = {.call = call, .lists_all = call->arg_count > 0};
    if (list.lists_all && strcmp(call->args[0], "--all") != 0)
        return base_err_set(call->err, BASE_E_SYNTAX, "usage: clientstats [--all]");

    if (list.lists_all)
        base_json_open_array(&call->json, "clients");
    if (node_is_clustered(call->node))
        BASE_TRY(node_run_on_loop(call->node, list_clients, &list, call->err));
    node_list_attached(call->node, add_attached_process, &list);
    if (list.lists_all)
        base_json_close_array(&call->json);

    admini_put_u64(call, "connections", list.count);
    base_json_open_array(&call->json, "users");
    for (const struct user *user = list.users; user; user = user->next) {
        base_json_open_object(&call->json, NULL);
        admini_put_str(call, "user", user->name);
        admini_put_u64(call, "connections", user->connections);
        base_json_close_object(&call->json);
    }
    base_json_close_array(&call->json);
    return list.lacks_memory ? base_err_no_memory(call->err, NULL) : BASE_OK;
}

void admini_show_clientstats(struct admini_renderer *l, struct base_slice json)
{
    const struct base_slice clients = base_json_member(json, "clients");
    if (clients.len) {
        admini_put(l, "%-22s SSL   Version %-16s %-16s Requests %-24s Driver-Version\n", "Address",
                   "User", "Keyspace", "Driver-Name");
        ADMINI_FOREACH (l, client, clients)
            admini_put_members(l, client.value,
                               "/{address:21} {ssl:5} {version:7} {user:16} {keyspace:16} "
                               "{requests:8} {driver_name:24} {driver_version}\n");
        admini_put(l, "\n");
    }
    admini_put_members(l, json, "Total connected clients: {connections}\n\n");
    admini_put(l, "%-16s Connections\n", "User");
    ADMINI_FOREACH (l, user, base_json_member(json, "users"))
        admini_put_members(l, user.value, "{user:16} {connections}\n");
}

/* The compactionhistory command. */

static void put_time(struct admini_call *call, const char *key, int64_t time_ms)
{
    const time_t time_s = (time_t)(time_ms / 1000);
    struct tm tm;
    char text[48];
    const size_t len = gmtime_r(&time_s, &tm) ? strftime(text, sizeof text, "%FT%T", &tm) : 0;
    snprintf(text + len, sizeof text - len, ".%03d", (int)(time_ms % 1000));
    admini_put_str(call, key, text);
}

int admini_compactionhistory(struct admini_call *call)
{
    BASE_SCOPED(struct lsm_compaction_record, records, LSM_HISTORY_MAX, call->err);
    const size_t count = lsm_get_compaction_history(call->node->store, records);

    base_json_open_array(&call->json, "CompactionHistory");
    for (const struct lsm_compaction_record *r = records; r < records + count; r++) {
        const struct model_table *table = model_schema_table_by_id(call->schema, r->table_id);
        if (!table)
            continue;

        base_json_open_object(&call->json, NULL);
        admini_put_uuid(call, "id", r->id);
        admini_put_slice(call, "keyspace_name", table->keyspace);
        admini_put_slice(call, "columnfamily_name", table->name);
        put_time(call, "compacted_at", r->finished_ms);
        admini_put_u64(call, "bytes_in", r->input_bytes);
        admini_put_u64(call, "bytes_out", r->output_bytes);
        base_json_close_object(&call->json);
    }
    base_json_close_array(&call->json);
    return BASE_OK;
}

void admini_show_compactionhistory(struct admini_renderer *l, struct base_slice json)
{
    admini_put(l, "Compaction History: \n%-36s %-18s %-24s %-23s %-12s bytes_out\n", "id",
               "keyspace_name", "columnfamily_name", "compacted_at", "bytes_in");
    ADMINI_FOREACH (l, record, base_json_member(json, "CompactionHistory"))
        admini_put_members(l, record.value,
                           "{id} {keyspace_name:18} {columnfamily_name:24} {compacted_at} "
                           "{bytes_in:12} {bytes_out}\n");
}
