/* Creation of the replicated system keyspaces system_auth, system_traces and system_distributed,
 * which consist of stored tables. Every node that serves clients ensures that they exist once it
 * is a member. The metadata log orders concurrent attempts.
 *
 * Invariants:
 *  1. One statement runs at a time. Each CREATE has IF NOT EXISTS, so any node can repeat it at any
 *     time.
 *  2. system_auth, and the default keyspace of a store that has reached a cluster, have one replica
 *     per member, up to three, until a user sets their replication (model_keyspace.grows). The
 *     count is per data centre if there are several data centres or racks, and for system_auth also
 *     if any keyspace uses NetworkTopologyStrategy. Only system_auth enters a data centre that its
 *     replication does not name. All nodes maintain this. The first members act at once, and the
 *     others later if the change is still needed.
 *  3. The work runs in the background. A statement that fails, for example without a majority, is
 *     retried with exponential backoff for as long as the node runs. */
#include "base/log.h"
#include "base/quote.h"
#include "cql/cql.h"
#include "cql/exec.h"
#include "node/client.h"
#include "node/core/core.h"
#include "node/core/parts.h"
#include "node/query/query.h"
#include "replication/replication.h"
#include "ring/dc_name.h"
#include "ring/members.h"

#include <stdio.h>

#define SECOND UINT64_C(1000000000)
/* Initial delay if there are other members, one of which has probably created the keyspaces or is
 * about to. */
#define FIRST_WAIT_NS (2 * SECOND)
#define RETRY_WAIT_MAX_NS (60 * SECOND)

#define AUTH_TABLE_OPTIONS " AND gc_grace_seconds = 7776000"
#define TRACE_TABLE_OPTIONS " AND gc_grace_seconds = 0"
#define HISTORY_TABLE_OPTIONS                                                                      \
    " WITH comment = 'Repair history' AND default_time_to_live = 2592000 AND compaction = "        \
    "{'class': 'TimeWindowCompactionStrategy', 'compaction_window_unit': 'DAYS', "                 \
    "'compaction_window_size': '1'}"

/* The definitions of Cassandra 5. As there, system_auth starts with one replica and system_traces
 * with two. */
static const char *const statements[] = {
    "CREATE KEYSPACE IF NOT EXISTS system_auth WITH replication = {'class': 'SimpleStrategy', "
    "'replication_factor': '1'}",
    "CREATE TABLE IF NOT EXISTS system_auth.roles (role text PRIMARY KEY, can_login boolean, "
    "is_superuser boolean, member_of set<text>, "
    "salted_hash text) WITH comment = 'role definitions'" AUTH_TABLE_OPTIONS,
    "CREATE TABLE IF NOT EXISTS system_auth.role_members (role text, member text, PRIMARY KEY "
    "(role, member)) "
    "WITH comment = 'role memberships lookup table'" AUTH_TABLE_OPTIONS,
    "CREATE TABLE IF NOT EXISTS system_auth.role_permissions (role text, resource text, "
    "permissions set<text>, "
    "PRIMARY KEY (role, resource)) WITH comment = 'permissions granted to db "
    "roles'" AUTH_TABLE_OPTIONS,
    "CREATE TABLE IF NOT EXISTS system_auth.resource_role_permissons_index (resource text, role "
    "text, PRIMARY KEY (resource, role)) "
    "WITH comment = 'index of db roles with permissions granted on a resource'" AUTH_TABLE_OPTIONS,
    "CREATE TABLE IF NOT EXISTS system_auth.network_permissions (role text PRIMARY KEY, dcs "
    "frozen<set<text>>) "
    "WITH comment = 'user network permissions'" AUTH_TABLE_OPTIONS,
    "CREATE TABLE IF NOT EXISTS system_auth.cidr_permissions (role text PRIMARY KEY, cidr_groups "
    "frozen<set<text>>) "
    "WITH comment = 'user cidr permissions'" AUTH_TABLE_OPTIONS,
    "CREATE TABLE IF NOT EXISTS system_auth.cidr_groups (cidr_group text PRIMARY KEY, cidrs "
    "frozen<set<frozen<tuple<inet, smallint>>>>) "
    "WITH comment = 'cidr groups to cidrs mapping'" AUTH_TABLE_OPTIONS,
    "CREATE TABLE IF NOT EXISTS system_auth.identity_to_role (identity text PRIMARY KEY, role "
    "text) "
    "WITH comment = 'mtls authorized identities lookup table'" AUTH_TABLE_OPTIONS,
    "CREATE KEYSPACE IF NOT EXISTS system_traces WITH replication = {'class': 'SimpleStrategy', "
    "'replication_factor': '2'}",
    "CREATE TABLE IF NOT EXISTS system_traces.sessions (session_id uuid PRIMARY KEY, client inet, "
    "command text, coordinator inet, "
    "coordinator_port int, duration int, parameters map<text, text>, request text, started_at "
    "timestamp) "
    "WITH comment = 'tracing sessions'" TRACE_TABLE_OPTIONS,
    "CREATE TABLE IF NOT EXISTS system_traces.events (session_id uuid, event_id timeuuid, activity "
    "text, source inet, source_elapsed int, "
    "source_port int, thread text, PRIMARY KEY (session_id, event_id)) WITH comment = 'tracing "
    "events'" TRACE_TABLE_OPTIONS,
    /* Operators commonly begin by setting the replication of this keyspace, so it has to exist. */
    NODE_CREATE_SYSTEM_DISTRIBUTED,
    "CREATE TABLE IF NOT EXISTS system_distributed.repair_history (keyspace_name text, "
    "columnfamily_name text, id timeuuid, parent_id timeuuid, range_begin text, range_end text, "
    "coordinator inet, coordinator_port int, participants set<inet>, participants_v2 set<text>, "
    "exception_message text, exception_stacktrace text, status text, started_at timestamp, "
    "finished_at timestamp, PRIMARY KEY ((keyspace_name, columnfamily_name), "
    "id))" HISTORY_TABLE_OPTIONS,
    "CREATE TABLE IF NOT EXISTS system_distributed.parent_repair_history (parent_id timeuuid "
    "PRIMARY KEY, keyspace_name text, columnfamily_names set<text>, started_at timestamp, "
    "finished_at timestamp, exception_message text, exception_stacktrace text, requested_ranges "
    "set<text>, successful_ranges set<text>, options map<text, text>)" HISTORY_TABLE_OPTIONS,
    "CREATE TABLE IF NOT EXISTS system_distributed.view_build_status (keyspace_name text, "
    "view_name text, host_id uuid, status text, PRIMARY KEY ((keyspace_name, view_name), "
    "host_id)) WITH comment = 'Materialized View build status'",
    "CREATE TABLE IF NOT EXISTS system_distributed.partition_denylist (ks_name text, table_name "
    "text, key blob, PRIMARY KEY ((ks_name, table_name), key)) WITH comment = 'Partition keys "
    "which have been denied access'",
};

enum { REPLICAS_MAX = 3, ALTER_TEXT_MAX = 8192 };

/* The creator: the background task that runs `statements` and then maintains the replication of
 * the keyspaces that grow. */
struct nodei_system_keyspaces {
    struct node_client client;
    struct cql_admin admin;
    struct cql_result result;
    struct base_arena arena;
    struct net_timer timer;
    /* Index into `statements`. At the end of the list, only the replication is maintained. */
    size_t next;
    char alter_text[ALTER_TEXT_MAX]; /* the ALTER KEYSPACE in progress */
    uint64_t wait_ns;                /* Delay before the next retry. */
    bool in_flight, stopping;
};

static struct node_cluster *cluster_of(const struct nodei_system_keyspaces *k)
{
    return k->client.node->cluster;
}

static void keyspaces_free(struct nodei_system_keyspaces *k)
{
    net_loop_disarm(cluster_of(k)->loop, &k->timer);
    nodei_system_keyspaces_get_state(cluster_of(k))->creator = NULL;
    cql_result_fini(&k->result);
    base_arena_fini(&k->arena);
    free(k);
}

static void ready(struct cql_admin *admin);

/* Replication of the keyspaces that grow. */

static bool uses_network_topology(const struct model_keyspace *keyspace)
{
    return base_slice_equal(model_options_get(&keyspace->replication, "class"),
                            BASE_SLICE_LIT("NetworkTopologyStrategy"));
}

/* Returns true if `member` is the first member with tokens in its data centre. */
static bool is_first_of_dc(const struct ring_state *ring, size_t member)
{
    for (size_t i = 0; i < member; i++)
        if (ring->members[i].token_count &&
            base_slice_equal(ring->members[i].dc, ring->members[member].dc))
            return false;
    return ring->members[member].token_count > 0;
}

/* Returns the number of members with tokens in `dc`, or in the cluster if it is NULL, up to
 * REPLICAS_MAX. */
static unsigned count_replicas(const struct ring_state *ring, const struct base_slice *dc)
{
    unsigned n = 0;
    for (size_t i = 0; i < ring->member_count && n < REPLICAS_MAX; i++)
        n += ring->members[i].token_count && (!dc || base_slice_equal(ring->members[i].dc, *dc));
    return n;
}

/* Returns the value of the replication option `key`, which is empty if it is absent. */
static struct base_slice get_option(const struct model_keyspace *keyspace, struct base_slice key)
{
    for (size_t i = 0; i < keyspace->replication.count; i++)
        if (base_slice_equal(keyspace->replication.items[i].key, key))
            return keyspace->replication.items[i].value;
    return (struct base_slice){0};
}

/* Returns true if the replication option `key` already has the value `replicas`. */
static bool has_replication_factor(const struct model_keyspace *keyspace, struct base_slice key,
                                   unsigned replicas)
{
    char text[12];
    snprintf(text, sizeof text, "%u", replicas);
    return base_slice_equal(get_option(keyspace, key), base_slice_str(text));
}

/* Writes the ALTER KEYSPACE that a keyspace that grows needs to `text`. Returns false if there is
 * none. */
static bool format_alter(const struct repl *repl, const struct model_keyspace *keyspace, char *text,
                         size_t size)
{
    const struct model_schema *schema = repl_schema(repl);
    const struct ring_state *ring = repl_ring(repl);
    const bool is_auth = base_slice_equal(keyspace->name, BASE_SLICE_LIT("system_auth"));

    bool by_dc = uses_network_topology(keyspace), was_by_dc = by_dc, differs = false;
    for (size_t i = 0; is_auth && i < schema->keyspace_count; i++)
        by_dc |= uses_network_topology(&schema->keyspaces[i]);
    /* An application's quorum must not depend on a node whose join may still fail. */
    for (size_t i = 0; !is_auth && i < ring->member_count; i++)
        if (ring->members[i].state == RING_MEMBER_JOINING)
            return false;
    /* With several data centres, each gets its own replicas, so that a request does not depend on a
     * remote one. With several racks, only NetworkTopologyStrategy keeps the replicas apart. */
    for (size_t i = 1; i < ring->member_count; i++)
        by_dc |= !base_slice_equal(ring->members[i].dc, ring->members[0].dc) ||
                 !base_slice_equal(ring->members[i].rack, ring->members[0].rack);
    /* An earlier release may have admitted a data centre that a replication map cannot name. */
    for (size_t i = 0; i < ring->member_count; i++)
        by_dc &= was_by_dc || !ring_dc_is_reserved(ring->members[i].dc);

    int len = snprintf(text, size, "ALTER KEYSPACE \"%.*s\" WITH replication = {'class': '%s'",
                       BASE_SLICE_ARG(keyspace->name),
                       by_dc ? "NetworkTopologyStrategy" : "SimpleStrategy");

    size_t dcs = 0;
    for (size_t i = 0; by_dc && i < ring->member_count && len > 0 && (size_t)len < size; i++) {
        struct base_slice dc = ring->members[i].dc;
        if (!is_first_of_dc(ring, i) || base_slice_equal(dc, BASE_SLICE_LIT("class")) ||
            (was_by_dc && !is_auth && !get_option(keyspace, dc).len))
            continue;
        unsigned n = count_replicas(ring, &dc);
        differs |= !has_replication_factor(keyspace, dc, n);
        dcs++;
        len += snprintf(text + len, size - (size_t)len, ", %s: %u", base_quote(dc).text, n);
    }

    if (!by_dc && len > 0) {
        unsigned n = count_replicas(ring, NULL);
        differs = n && !has_replication_factor(keyspace, BASE_SLICE_LIT("replication_factor"), n);
        len += snprintf(text + len, size - (size_t)len, ", 'replication_factor': %u", n);
    }
    differs |= dcs && (!was_by_dc || keyspace->replication.count != dcs + 1);

    if (len <= 0 || (size_t)len + 2 > size)
        /* The statement does not fit, which takes hundreds of data centres. The operator then has
         * to set the replication. */
        return false;
    memcpy(text + len, "}", 2);
    return differs;
}

/* Calls format_alter() for the keyspaces that grow, until one needs a change. */
static bool format_next_alter(const struct repl *repl, char *text, size_t size)
{
    const struct model_schema *schema = repl_schema(repl);
    for (size_t i = 0; i < schema->keyspace_count; i++)
        if (schema->keyspaces[i].grows && format_alter(repl, &schema->keyspaces[i], text, size))
            return true;
    return false;
}

/* Starts the next statement. Returns true if it has already finished. */
static bool start_statement(struct nodei_system_keyspaces *k)
{
    struct cql_statement *statement;
    base_arena_reset(&k->arena);
    cql_result_fini(&k->result);
    cql_result_init(&k->result, 65536);
    k->admin = (struct cql_admin){.arena = &k->arena, .ready = ready, .result = &k->result};
    k->admin.rc = cql_parse(
        &k->arena,
        base_slice_str(k->next < BASE_COUNT(statements) ? statements[k->next] : k->alter_text),
        &statement, &k->admin.err);
    if (k->admin.rc != BASE_OK)
        return true;
    k->admin.statement = statement;
    k->in_flight = k->client.ports.ops->admin(&k->client.ports, &k->admin) == CQL_PENDING;
    return !k->in_flight;
}

/* Advances after a successful statement. After a failure, schedules a retry and returns false. */
static bool handle_statement_result(struct nodei_system_keyspaces *k)
{
    if (k->admin.rc == BASE_OK || k->admin.rc == BASE_E_EXISTS) {
        k->next += k->next < BASE_COUNT(statements);
        k->wait_ns = SECOND;
        return true;
    }
    base_logf(k->client.node->log, BASE_LOG_WARN, "cannot %s yet, retrying in %u s: %s",
              k->next < BASE_COUNT(statements) ? "create all system keyspaces"
                                               : "adjust the replication",
              (unsigned)(k->wait_ns / SECOND), k->admin.err.text);
    net_loop_arm(cluster_of(k)->loop, &k->timer, k->wait_ns);
    k->wait_ns = k->wait_ns < RETRY_WAIT_MAX_NS / 2 ? k->wait_ns * 2 : RETRY_WAIT_MAX_NS;
    return false;
}

/* Runs the remaining statements, and then any ALTER KEYSPACE, until one is pending
 * or fails. */
static void run_statements(struct nodei_system_keyspaces *k)
{
    while (k->next < BASE_COUNT(statements)) {
        if (!start_statement(k) || !handle_statement_result(k))
            return;
    }
    if (format_next_alter(cluster_of(k)->repl, k->alter_text, sizeof k->alter_text)) {
        base_logf(k->client.node->log, BASE_LOG_INFO,
                  "adjusting a default replication to the members: %s", k->alter_text);
        if (start_statement(k))
            (void)handle_statement_result(k);
    }
}

/* Schedules a change of replication if the members or the schema require one.
 * The delay grows with the node's position among the members, so that they do not all act at
 * once. */
static void check_replication(struct node_cluster *cluster)
{
    struct node *node = cluster->node;
    struct nodei_system_keyspaces *k = nodei_system_keyspaces_get_state(cluster)->creator;
    char text[ALTER_TEXT_MAX];
    if (!k || k->stopping || k->in_flight || k->next < BASE_COUNT(statements) || k->timer.armed ||
        !format_next_alter(cluster->repl, text, sizeof text))
        return;
    int self = ring_member_find(repl_ring(cluster->repl), node->identity.host_id);
    net_loop_arm(cluster->loop, &k->timer,
                 SECOND / 5 + (uint64_t)(self > 0 ? self < 10 ? self : 10 : 0) * SECOND);
}

static void ready(struct cql_admin *admin)
{
    struct nodei_system_keyspaces *k = BASE_CONTAINER(admin, struct nodei_system_keyspaces, admin);
    k->in_flight = false;
    if (k->stopping)
        keyspaces_free(k);
    else if (handle_statement_result(k))
        run_statements(k);
}

static void on_timer(struct net_timer *timer)
{
    run_statements(BASE_CONTAINER(timer, struct nodei_system_keyspaces, timer));
}

static void start_creator(struct node_cluster *cluster)
{
    struct node *node = cluster->node;
    struct nodei_system_keyspaces_state *state = nodei_system_keyspaces_get_state(cluster);
    if (!cluster->serves_clients || state->creator)
        return;

    struct nodei_system_keyspaces *k = calloc(1, sizeof *k);
    if (!k) {
        base_logf(node->log, BASE_LOG_ERROR, "cannot create the system keyspaces: out of memory");
        return;
    }

    node_client_init_on_loop(&k->client, node);
    k->client.internal = true;
    base_arena_init(&k->arena);
    cql_result_init(&k->result, 65536);
    k->timer.fired = on_timer;
    k->wait_ns = SECOND;

    state->creator = k;
    nodei_forget_dropped_views(cluster); /* notes the present views */
    net_loop_arm(cluster->loop, &k->timer,
                 repl_ring(cluster->repl)->member_count > 1 ? FIRST_WAIT_NS : 0);
}

static void stop_creator(struct node_cluster *cluster)
{
    struct nodei_system_keyspaces *k = nodei_system_keyspaces_get_state(cluster)->creator;
    if (!k)
        return;
    /* If a statement is in flight, repl_close() ends it, and its callback frees `k`. */
    k->stopping = true;
    net_loop_disarm(cluster->loop, &k->timer);
    if (!k->in_flight)
        keyspaces_free(k);
}

/* Creation on demand. */

/* Implements node_ddl_fn for the element of `statements` whose index is at `ctx`. */
static int analyze_statement(struct node_session *session, struct base_arena *arena,
                             const struct model_schema *schema, void *ctx,
                             struct model_change *change, bool *nothing, struct base_err *err)
{
    return node_analyze_internal_ddl(node_session_node(session), arena, schema,
                                     statements[*(size_t *)ctx], change, nothing, err);
}

int node_create_auth_tables(struct node_session *session, struct base_err *err)
{
    for (size_t i = 0; i < BASE_COUNT(statements); i++)
        if (strstr(statements[i], "EXISTS system_auth"))
            BASE_TRY(node_run_ddl(session, analyze_statement, &i, err));
    return BASE_OK;
}

/* The service. */

struct nodei_system_keyspaces_state *
nodei_system_keyspaces_get_state(const struct node_cluster *cluster)
{
    return node_service_get_state(cluster, &node_system_keyspaces_service);
}

/* Returns true if shutdown may proceed: nothing is in flight, or the time for shutdown has run
 * out. */
static bool is_done(struct node_cluster *cluster, bool late)
{
    const struct nodei_system_keyspaces_state *state = nodei_system_keyspaces_get_state(cluster);
    return (!state->creator && !state->history_writes_in_flight) || late;
}

static void on_state_change(struct node_cluster *cluster)
{
    check_replication(cluster);
    nodei_forget_dropped_views(cluster);
}

static void free_state(struct node_cluster *cluster)
{
    const struct nodei_system_keyspaces_state *state = nodei_system_keyspaces_get_state(cluster);
    if (state)
        model_schema_release(state->recorded_schema);
}

const struct node_service node_system_keyspaces_service = {
    .state_size = sizeof(struct nodei_system_keyspaces_state),
    .on_state_change = on_state_change,
    .on_member = start_creator,
    .repaired = nodei_record_repair_history,
    .view_built = nodei_record_view_status,
    .stop = stop_creator,
    .is_done = is_done,
    .free = free_state,
};
