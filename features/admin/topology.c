/* Asks a store or cluster of any kind for its topology (admin.h). */
#include "features/admin/admin.h"

#include <stdio.h>

#include "base/json.h"
#include "base/scoped.h"
#include "cql/ddl/describe.h"
#include "features/admin/admin_private.h"
#include "features/auth/auth.h"
#include "model/schema/schema.h"
#include "node/client.h"
#include "node/cluster/service.h"
#include "node/core/parts.h"

enum { RESPONSE_SIZE_MAX = 64 << 20 };

int admini_snapshot_get_topology(const struct admini_snapshot *snapshot, struct base_arena *arena,
                                 struct backup_topology *out)
{
    *out = (struct backup_topology){
        .dcs = base_arena_alloc(arena, (snapshot->member_count + 1) * sizeof *out->dcs)};
    if (!out->dcs)
        return BASE_E_NOMEM;

    for (size_t i = 0; i < snapshot->member_count; i++)
        if (!snapshot->members[i].leaving)
            backup_topology_add(out, snapshot->members[i].dc, !snapshot->members[i].info.alive);
    for (size_t i = 0; i < out->dc_count; i++)
        BASE_TRY(base_arena_copy(arena, out->dcs[i].name, &out->dcs[i].name));
    return BASE_OK;
}

/* Reads the ring of a member or a coordinator-only node that runs in this process. */
static int read_ring(struct node *node, struct base_arena *arena, struct backup_topology *out,
                     struct base_err *err)
{
    BASE_SCOPED(struct admini_snapshot, snapshot, 1, err);
    int rc = admini_snapshot_open(node, snapshot, err);
    if (rc == BASE_OK)
        rc = admini_snapshot_get_topology(snapshot, arena, out);
    if (rc == BASE_OK)
        rc = base_arena_copy(arena, base_slice_str(snapshot->local_dc), &out->local_dc);
    admini_snapshot_close(snapshot);
    return rc;
}

/* Counts the elements of `members`, a JSON array of objects that have the member `datacenter` and
 * may have the `state` and `status` of the command `status`. */
static int add_members(struct backup_topology *topology, struct base_slice members,
                       struct base_arena *arena, struct base_err *err)
{
    struct base_json_walk walk;
    bool has_more;
    size_t capacity = topology->dc_count + 1;
    int rc;

    /* The first pass counts the members, because each may add a data centre. */
    base_json_walk_begin(&walk, members);
    while ((rc = base_json_walk_next(&walk, &has_more, err)) == BASE_OK && has_more)
        capacity++;

    struct cql_datacenter *dcs = base_arena_alloc(arena, capacity * sizeof *dcs);
    if (!dcs)
        return BASE_E_NOMEM;
    for (size_t i = 0; i < topology->dc_count; i++)
        dcs[i] = topology->dcs[i];
    topology->dcs = dcs;

    base_json_walk_begin(&walk, members);
    while (rc == BASE_OK && (rc = base_json_walk_next(&walk, &has_more, err)) == BASE_OK &&
           has_more) {
        const struct base_slice state = base_json_member(walk.value, "state"),
                                status = base_json_member(walk.value, "status");
        struct base_buf dc;
        base_buf_init_in_arena(&dc, arena, RESPONSE_SIZE_MAX);

        /* Cassandra may list a peer without a data centre, which owns no data. */
        if (base_slice_equal(base_json_member(walk.value, "datacenter"), BASE_SLICE_LIT("null")) ||
            base_slice_equal(state, BASE_SLICE_LIT("\"Leaving\"")))
            continue;
        if ((rc = base_json_get_string(walk.value, "datacenter", &dc)) == BASE_OK)
            backup_topology_add(topology, base_buf_view(&dc),
                                base_slice_equal(status, BASE_SLICE_LIT("\"Down\"")));
    }
    return rc;
}

/* Counts the rows of the system table `table` of a server that is reached over cassandra://. */
static int add_rows(struct backup_topology *topology, struct node_session *session,
                    const char *table, struct base_arena *arena, struct base_err *err)
{
    char text[NET_ADDRESS_SIZE];
    struct base_buf rows;
    base_buf_init_in_arena(&rows, arena, RESPONSE_SIZE_MAX);
    snprintf(text, sizeof text, "SELECT data_center AS datacenter FROM system.%s", table);
    BASE_TRY(node_cql(session, base_slice_str(text), &rows, err));
    return add_members(topology, base_buf_view(&rows), arena, err);
}

int admin_get_topology(struct node_session *session, struct base_arena *arena,
                       struct backup_topology *out, struct base_err *err)
{
    struct node *node = node_session_node(session);
    int rc = BASE_OK;
    *out = (struct backup_topology){0};
    BASE_TRY(node_begin_request(session, err));

    if (node_is_foreign(node)) {
        rc = add_rows(out, session, "local", arena, err);
        /* Unless the URL names a data centre, the driver uses that of its contact point. */
        out->local_dc = node->location->dc[0] || !out->dc_count ? base_slice_str(node->location->dc)
                                                                : out->dcs[0].name;
        if (rc == BASE_OK)
            rc = add_rows(out, session, "peers_v2", arena, err);
        if (rc == BASE_E_INVALID) /* ScyllaDB lacks that table. */
            rc = add_rows(out, session, "peers", arena, err);
    } else if (node_is_clustered(node)) {
        rc = read_ring(node, arena, out, err);
    } else if (!node_is_standalone(node)) {
        /* The ring is in the process that owns the directory. The only request with which an owner
         * of release 0.7.0 or 0.8.0 reports it is the command `status`. */
        struct base_buf status, dc;
        base_buf_init_in_arena(&dc, arena, RESPONSE_SIZE_MAX);
        base_buf_init_in_arena(&status, arena, RESPONSE_SIZE_MAX);
        rc = admin_run(node, session, "status", NULL, 0, &status, err);
        if (rc == BASE_OK)
            rc = add_members(out, base_json_member(base_buf_view(&status), "nodes"), arena, err);
        /* An owner of release 0.7.0 does not name its data centre. */
        if (rc == BASE_OK && base_json_member(base_buf_view(&status), "local_datacenter").len)
            rc = base_json_get_string(base_buf_view(&status), "local_datacenter", &dc);
        out->local_dc = base_buf_view(&dc);
    }

    return rc == BASE_OK ? rc
                         : base_err_set(err, rc, "list the members of the cluster: %s",
                                        base_err_message(err, rc));
}

/* Returns NOTFOUND with a statement that creates the default keyspace in the session's cluster. */
static int suggest_default_keyspace(struct node_session *session, struct base_err *err)
{
    BASE_AUTO_ARENA(arena);
    struct backup_topology topology;
    struct model_options replication;
    struct base_buf map, quoted;
    base_buf_init_in_arena(&map, &arena, RESPONSE_SIZE_MAX);
    base_buf_init_in_arena(&quoted, &arena, RESPONSE_SIZE_MAX);

    int rc = admin_get_topology(session, &arena, &topology, NULL);
    if (rc == BASE_OK)
        rc = backup_replication_get_default(&topology, &arena, &replication);
    if (rc == BASE_OK)
        rc = cql_describe_map(&replication, &map);

    /* Quotes are doubled, because the statement appears inside an SQL string. */
    for (size_t i = 0; rc == BASE_OK && i < map.len; i++)
        rc = map.data[i] == '\'' ? base_buf_put_str(&quoted, "''")
                                 : base_buf_put_u8(&quoted, map.data[i]);

    if (rc == BASE_OK) /* Otherwise the original message stays. */
        base_err_set(err, BASE_E_NOTFOUND,
                     "Keyspace '" NODE_DEFAULT_KEYSPACE "' doesn't exist in this cluster; "
                     "name another keyspace, or create it: SELECT ringlet_cql('CREATE "
                     "KEYSPACE " NODE_DEFAULT_KEYSPACE " WITH replication = %.*s')",
                     BASE_SLICE_ARG(base_buf_view(&quoted)));

    return BASE_E_NOTFOUND;
}

void admin_suggest_default_keyspace(struct node_session *session)
{
    node_session_on_missing_keyspace(session, suggest_default_keyspace);
}

int admin_create_keyspace(struct node_session *session, const char *name, struct base_err *err)
{
    struct model_keyspace keyspace = {
        .name = base_slice_str(name), .durable_writes = true, .grows = true};
    struct model_schema *schema = node_schema(node_session_node(session));
    const bool exists = model_schema_keyspace(schema, keyspace.name) != NULL;
    model_schema_release(schema);
    if (exists)
        return BASE_OK;

    struct backup_topology topology;
    BASE_AUTO_ARENA(arena);
    int rc = admin_get_topology(session, &arena, &topology, err);
    if (rc == BASE_OK &&
        backup_replication_get_default(&topology, &arena, &keyspace.replication) != BASE_OK)
        rc = base_err_no_memory(err, NULL);
    if (rc == BASE_OK)
        rc = auth_create_keyspace(session, &keyspace, err);

    if (rc != BASE_E_EXISTS)
        return rc;
    base_err_clear(err); /* Another client has created it. */
    return node_refresh_schema(session, true, err);
}
