/* The nodetool commands that describe the cluster: status, ring, describecluster, gossipinfo and
 * getendpoints.
 *
 * admini_snapshot_open() copies the cluster state in a single call on the event loop's thread, and
 * the result is built on the caller's thread. A result is therefore a consistent snapshot, and
 * building it does not block the loop. */
#include <math.h>
#include <stdio.h>

#include "base/scoped.h"
#include "config.h"
#include "features/admin/admin.h"
#include "features/admin/admin_private.h"
#include "lsm/lsm.h"
#include "model/schema/database.h"
#include "model/schema/schema.h"
#include "model/schema/system_keyspaces.h"
#include "model/type/key.h"
#include "node/client.h"
#include "node/cluster/service.h"
#include "replication/metadata/client_reports.h"
#include "replication/replication.h"
#include "ring/ring.h"

/* The cluster snapshot. */

/* The arguments of copy_cluster_state(). */
struct snapshot_task {
    struct admini_snapshot *snapshot;
    struct node *node;
    struct base_uuid self;
};

static bool allocate_members(struct admini_snapshot *snapshot, size_t count)
{
    snapshot->members = calloc(count + 1, sizeof *snapshot->members);
    snapshot->ring_to_sorted = calloc(count + 1, sizeof *snapshot->ring_to_sorted);
    snapshot->member_count = count;
    return snapshot->members && snapshot->ring_to_sorted;
}

static void copy_members(struct admini_snapshot *snapshot, const struct ring_state *ring,
                         struct base_uuid self)
{
    for (size_t i = 0; i < ring->member_count; i++) {
        const struct ring_member *from = &ring->members[i];
        snapshot->members[i] = (struct admini_member){
            .host_id = from->host_id,
            .address = from->address,
            .dc = from->dc,
            .rack = from->rack,
            .tokens = from->tokens,
            .token_count = from->token_count,
            .joining = from->state == RING_MEMBER_JOINING,
            .leaving = from->state == RING_MEMBER_LEAVING,
            .excluded = from->excluded,
            .voter = from->voter,
            .version = from->version,
            .self = base_uuid_equal(from->host_id, self),
            .ring_index = i,
        };
    }
}

static void copy_lags(struct admini_snapshot *snapshot, const struct repl *repl, int64_t now_s)
{
    struct repl_lag lag = {0};

    for (size_t i = 0; i < snapshot->member_count; i++) {
        struct admini_member *m = &snapshot->members[i];
        if (admini_begins_dc(snapshot, i))
            lag = repl_get_lag(repl, m->dc);
        m->dc_lag_s = lag.behind_s && lag.behind_s < now_s ? (uint64_t)(now_s - lag.behind_s) : 0;
        m->dc_needs_repair = lag.missed_s != 0;
    }
}

bool admini_begins_dc(const struct admini_snapshot *snapshot, size_t member)
{
    return member == 0 ||
           !base_slice_equal(snapshot->members[member].dc, snapshot->members[member - 1].dc);
}

/* Copies the cluster state into the snapshot, whose `ring` stays NULL if memory is exhausted. Runs
 * on the event loop's thread. */
static void copy_cluster_state(void *ctx, struct repl *repl)
{
    struct snapshot_task *snapshot_task = ctx;
    struct admini_snapshot *snapshot = snapshot_task->snapshot;
    struct ring_state *ring = repl_ring(repl);
    snapshot->shed = calloc(REPL_SHED_MAX, sizeof *snapshot->shed);
    if (!snapshot->shed || !allocate_members(snapshot, ring->member_count))
        return;

    snapshot->ring = ring_state_acquire(ring);
    copy_members(snapshot, ring, snapshot_task->self);
    for (size_t i = 0; i < ring->member_count; i++)
        repl_peer_get(repl, i, &snapshot->members[i].info);
    copy_lags(snapshot, repl, base_clock_wall_s(snapshot_task->node->clock));

    snapshot->epoch = repl_epoch(repl);
    snapshot->version = repl_version(repl);
    snapshot->stage = repl_stage(repl);
    snprintf(snapshot->stage_text, sizeof snapshot->stage_text, "%s", repl_stage_text(repl));
    repl_get_degraded(repl, &snapshot->degraded);
    snapshot->shed_count = repl_list_shed(repl, snapshot->shed);
    snapshot->hints_enabled = repl_hints_enabled(repl);
    snapshot->hints_paused = repl_hints_paused(repl);

    snapshot->stats = *repl_get_stats(repl);
    snapshot->client_stats = *repl_get_client_stats(repl);
    net_internode_get_stats(node_internode(snapshot_task->node), &snapshot->internode);
    repl_streaming_get(repl, &snapshot->streaming);
    snprintf(snapshot->local_dc, sizeof snapshot->local_dc, "%.*s", BASE_SLICE_ARG(repl_dc(repl)));
    snapshot->stream_count =
        repl_streams_get(repl, snapshot->streams, BASE_COUNT(snapshot->streams));
}

/* Fills the snapshot for a standalone node, which is its only member. */
static void fill_standalone_snapshot(struct node *node, struct admini_snapshot *snapshot)
{
    struct lsm_stats stats = {0};
    snapshot->stage = REPL_MEMBER;
    if (!node->coordinator_only) {
        lsm_report_degraded(node->store, &snapshot->degraded);
        lsm_get_stats(node->store, &stats);
    }

    snapshot->epoch = node_schema_epoch(node);
    snapshot->version = node_versions().greatest;
    node_listen_address(node, snapshot->own_address, sizeof snapshot->own_address);

    snapshot->members[0] = (struct admini_member){
        .host_id = node->identity.host_id,
        .address = base_slice_str(snapshot->own_address),
        .dc = base_slice_str(node_snitch_dc(&node->settings)),
        .rack = base_slice_str(node_snitch_rack(&node->settings)),
        .self = true,
        .version = snapshot->version,
        .info = {.host_id = node->identity.host_id,
                 .alive = true,
                 .generation = (uint32_t)atomic_load(&node->shared_state->generation),
                 .load_bytes = stats.disk_bytes + stats.memtable_bytes,
                 .epoch = snapshot->epoch},
    };
}

/* Compares in natural order, in which a run of digits counts as a number: 127.0.0.2 sorts before
 * 127.0.0.10. */
static int compare_naturally(struct base_slice a, struct base_slice b)
{
    size_t i = 0, k = 0;
    while (i < a.len && k < b.len) {
        uint64_t x = 0, y = 0;
        size_t from_i = i, from_k = k;
        for (; i < a.len && i - from_i < 18 && a.data[i] >= '0' && a.data[i] <= '9'; i++)
            x = x * 10 + (uint64_t)(a.data[i] - '0');
        for (; k < b.len && k - from_k < 18 && b.data[k] >= '0' && b.data[k] <= '9'; k++)
            y = y * 10 + (uint64_t)(b.data[k] - '0');

        if (i == from_i || k == from_k) { /* at least one side is not a number */
            x = a.data[from_i];
            y = b.data[from_k];
            i = from_i + 1;
            k = from_k + 1;
        }
        if (x != y)
            return x < y ? -1 : 1;
    }
    return (a.len - i > b.len - k) - (a.len - i < b.len - k);
}

static int compare_members(const void *a, const void *b)
{
    const struct admini_member *x = a, *y = b;
    int order = base_slice_compare(x->dc, y->dc);
    if (order == 0)
        order = compare_naturally(x->address, y->address);
    return order ? order : base_slice_compare(x->address, y->address);
}

/* Sorts the members for display, and builds the map from ring indexes to sorted positions. */
static void sort_members(struct admini_snapshot *snapshot)
{
    qsort(snapshot->members, snapshot->member_count, sizeof *snapshot->members, compare_members);
    for (size_t i = 0; i < snapshot->member_count; i++)
        snapshot->ring_to_sorted[snapshot->members[i].ring_index] = i;
}

int admini_snapshot_open(struct node *node, struct admini_snapshot *snapshot, struct base_err *err)
{
    *snapshot = (struct admini_snapshot){.clustered = node_is_clustered(node)};
    const uint64_t now_ns = base_clock_mono(node_real_clock()).ns;
    struct snapshot_task snapshot_task = {.snapshot = snapshot, .node = node};
    if (!node->coordinator_only)
        snapshot_task.self = node->identity.host_id;

    if (snapshot->clustered) {
        BASE_TRY(node_run_on_loop(node, copy_cluster_state, &snapshot_task, err));
        if (!snapshot->ring)
            return base_err_no_memory(err, "cannot read the cluster state");
    } else if (allocate_members(snapshot, 1)) {
        fill_standalone_snapshot(node, snapshot);
    } else {
        return base_err_no_memory(err, NULL);
    }

    sort_members(snapshot);
    for (size_t i = 0; i < snapshot->member_count; i++) {
        const uint64_t since_ns = snapshot->members[i].info.down_since_ns;
        snapshot->members[i].down_ns = since_ns && now_ns > since_ns ? now_ns - since_ns : 0;

        if (!node->coordinator_only && snapshot->members[i].self)
            snapshot->members[i].info.epoch = snapshot->epoch;
    }
    return BASE_OK;
}

void admini_snapshot_close(struct admini_snapshot *snapshot)
{
    ring_state_release(snapshot->ring);
    free(snapshot->shed);
    free(snapshot->members);
    free(snapshot->ring_to_sorted);
}

int admini_read_cluster(struct admini_call *call)
{
    admini_snapshot_close(&call->cluster);
    return admini_snapshot_open(call->node, &call->cluster, call->err);
}

/* Ownership. */

/* The meaning of the "Owns" column. */
enum ownership {
    OWNS_TOKENS,    /* share of the token ring; there is no user keyspace */
    OWNS_EFFECTIVE, /* effective ownership, which includes replication */
    OWNS_UNKNOWN,   /* keyspaces differ in replication, and none was named */
};

/* Returns the replication options that the "Owns" column refers to: those of `keyspace`, or else
 * those that all user keyspaces share. Returns NULL if there are none; `kind` gives the reason. */
static const struct model_options *common_replication(const struct model_schema *schema,
                                                      const struct model_keyspace *keyspace,
                                                      enum ownership *kind)
{
    *kind = OWNS_EFFECTIVE;
    if (keyspace)
        return &keyspace->replication;

    const struct model_options *common = NULL;
    for (size_t i = 0; i < schema->keyspace_count; i++) {
        const struct model_options *own = &schema->keyspaces[i].replication;
        if (model_is_system_keyspace(schema->keyspaces[i].name))
            continue; /* like nodetool, consider only user keyspaces */
        if (common && !model_options_equal(common, own)) {
            *kind = OWNS_UNKNOWN;
            return NULL;
        }
        common = own;
    }

    if (!common)
        *kind = OWNS_TOKENS;
    return common;
}

/* Returns the share of the data, from 0 to 1, that a member owns in `placement`, or its share of
 * the token ring if that is NULL. `ring` is NULL on a standalone node. */
static double get_ownership(const struct ring_state *ring, const struct ring_placement *placement,
                            struct base_uuid host_id)
{
    if (placement)
        return ring_placement_get_ownership(placement, host_id);
    return ring ? ring_get_ownership(ring->ring, ring->ring_count, host_id) : 1;
}

/* Versions and clocks. */

/* Writes the member's clock offset from the cluster, and whether it reaches the warning
 * threshold. */
static void put_clock_offset(struct admini_call *call, const struct admini_member *member)
{
    int64_t us = member->info.clock_ahead_us;
    uint64_t off_us = us < 0 ? -(uint64_t)us : (uint64_t)us,
             warn_us = call->node->settings.clock_warn_ns / 1000;
    admini_put_double(call, "clock_offset_seconds",
                      member->info.clock_known ? (double)us / 1e6 : (double)NAN);
    admini_put_bool(call, "clock_wrong", member->info.clock_known && warn_us && off_us >= warn_us);
}

/* Writes the messaging version of each member, and the features of this release that remain
 * disabled until all members support them. */
static void put_messaging_versions(struct admini_call *call)
{
    const unsigned greatest = node_versions().greatest;
    char text[512];
    admini_put_u64(call, "messages_version", call->cluster.version);
    base_json_open_object(&call->json, "messages_versions");

    for (unsigned version = call->cluster.version; version <= UINT8_MAX; version++) {
        bool first = true;
        for (size_t i = 0; i < call->cluster.member_count; i++) {
            if (call->cluster.members[i].version != version)
                continue;
            if (first) {
                snprintf(text, sizeof text, "%u", version);
                base_json_open_array(&call->json, text);
            }
            first = false;
            base_json_string(&call->json, NULL, call->cluster.members[i].address);
        }
        if (!first)
            base_json_close_array(&call->json);
    }
    base_json_close_object(&call->json);

    base_json_open_array(&call->json, "features_waiting");
    for (size_t i = 0; call->cluster.ring && i < REPL_FEATURE_COUNT; i++) {
        const struct repl_feature_info *feature = &repl_features[i];
        if (feature->version > greatest || feature->version <= call->cluster.version)
            continue;
        repl_list_members_below_version(call->cluster.ring, feature->version, text, sizeof text);
        base_json_open_object(&call->json, NULL);
        admini_put_str(call, "name", feature->name);
        admini_put_u64(call, "messages_version", feature->version);
        admini_put_str(call, "lacking", text);
        base_json_close_object(&call->json);
    }
    base_json_close_array(&call->json);
}

/* The status and ring commands. */

/* Writes a member's degraded states, which are the health problems listed in
 * base/health/degraded.h. Detailed causes are known only for this node. The states of a member that
 * is down are omitted, because they are out of date. */
static void put_degraded(struct admini_call *call, const struct admini_member *member)
{
    const uint64_t states = member->self         ? call->cluster.degraded.states
                            : member->info.alive ? member->info.degraded
                                                 : 0;
    if (!states)
        return;

    base_json_open_array(&call->json, "degraded");
    for (enum base_degraded_state state = 0; state < BASE_DEGRADED_COUNT; state++) {
        const struct base_degraded_info *info = &base_degraded_states[state];
        if (!base_degraded_has(states, state))
            continue;
        base_json_open_object(&call->json, NULL);
        admini_put_str(call, "state", info->name);
        admini_put_str(call, "cause",
                       member->self ? call->cluster.degraded.causes[state] : info->cause);
        admini_put_str(call, "remedy", info->remedy);
        admini_put_bool(call, "ready", info->ready_code == BASE_OK);
        base_json_close_object(&call->json);
    }
    base_json_close_array(&call->json);
}

/* Writes one row of the status output. The key "left_out" means excluded from repair. */
static void put_member(struct admini_call *call, const struct admini_member *member, double owns)
{
    const char *state = member->joining ? "Joining" : member->leaving ? "Leaving" : "Normal";
    const char code[] = {member->info.alive ? 'U' : 'D', state[0], 0};

    base_json_open_object(&call->json, NULL);
    admini_put_slice(call, "datacenter", member->dc);
    admini_put_slice(call, "rack", member->rack);
    admini_put_slice(call, "address", member->address);
    admini_put_str(call, "code", code);
    admini_put_str(call, "status", member->info.alive ? "Up" : "Down");
    admini_put_str(call, "state", state);

    admini_put_u64(call, "load_bytes", member->info.load_bytes);
    admini_put_u64(call, "tokens", member->token_count);
    admini_put_double(call, "owns", owns); /* NaN is written as null */
    admini_put_uuid(call, "host_id", member->host_id);
    admini_put_u64(call, "epoch", member->info.epoch);
    admini_put_bool(call, "voter", member->voter);
    admini_put_u64(call, "messages_version", member->version);

    put_clock_offset(call, member);
    put_degraded(call, member);
    admini_put_bool(call, "left_out", member->excluded);
    admini_put_bool(call, "self", member->self);
    base_json_close_object(&call->json);
}

/* Returns the cluster name, preferably from the cluster metadata, because the settings of a
 * coordinator-only node do not have it. */
static struct base_slice cluster_name(const struct admini_call *call)
{
    return call->cluster.ring && call->cluster.ring->cluster_name.len
               ? call->cluster.ring->cluster_name
               : base_slice_str(call->node->settings.cluster_name);
}

/* Formats the schema version of a metadata log epoch as the UUID that system.local and drivers
 * show. */
void admini_format_schema_version(const struct admini_call *call, uint64_t epoch, char text[37])
{
    char name[RING_CLUSTER_NAME_LEN_MAX + 1];
    snprintf(name, sizeof name, "%.*s", BASE_SLICE_ARG(cluster_name(call)));
    base_uuid_print(node_schema_version(name, epoch), text);
}

/* Writes the cluster's members, with their ownership in the named keyspace or in all. */
static int put_members(struct admini_call *call)
{
    static const char *const kinds[] = {
        [OWNS_TOKENS] = "tokens", [OWNS_EFFECTIVE] = "effective", [OWNS_UNKNOWN] = "unknown"};
    const struct model_keyspace *keyspace = NULL;
    enum ownership kind;

    if (call->arg_count && !(keyspace = admini_find_keyspace(call, base_slice_str(call->args[0]))))
        return BASE_E_NOTFOUND;
    const struct model_options *replication = common_replication(call->schema, keyspace, &kind);
    struct ring_placement *placement = NULL;
    if (replication && call->cluster.ring && call->cluster.ring->ring_count)
        BASE_TRY(ring_placement_new(call->cluster.ring,
                                    keyspace ? keyspace->name : (struct base_slice){0}, replication,
                                    call->cluster.members[0].host_id, &placement, call->err));

    admini_put_slice(call, "cluster_name", cluster_name(call));
    admini_put_u64(call, "epoch", call->cluster.epoch);
    if (keyspace)
        admini_put_slice(call, "keyspace", keyspace->name);
    admini_put_str(call, "ownership", kinds[kind]);

    base_json_open_array(&call->json, "nodes");
    for (size_t i = 0; i < call->cluster.member_count; i++) {
        const double owns =
            get_ownership(call->cluster.ring, placement, call->cluster.members[i].host_id);
        put_member(call, &call->cluster.members[i], kind == OWNS_UNKNOWN ? (double)NAN : owns);
    }
    base_json_close_array(&call->json);

    ring_placement_release(placement);
    return BASE_OK;
}

/* Writes the time of the last repair and, if a repair is overdue, the members that are down. These
 * block repair and therefore the purging of tombstones. */
static void put_repair_blockers(struct admini_call *call)
{
    int64_t repaired_s = call->cluster.ring ? ring_repaired_s(call->cluster.ring) : 0;
    uint64_t interval_s = call->node->settings.repair_interval_ns / 1000000000;
    int64_t age_s = base_clock_wall_s(call->node->clock) - repaired_s;
    admini_put_u64(call, "repaired_at", repaired_s > 0 ? (uint64_t)repaired_s : 0);
    base_json_open_array(&call->json, "repair_waits_for");
    for (size_t i = 0; i < call->cluster.member_count; i++) {
        const struct admini_member *m = &call->cluster.members[i];
        if (!interval_s || m->info.alive || !m->token_count || m->excluded ||
            age_s < (int64_t)interval_s)
            continue;
        base_json_open_object(&call->json, NULL);
        admini_put_slice(call, "address", m->address);
        admini_put_u64(call, "down_seconds", m->down_ns / 1000000000);
        base_json_close_object(&call->json);
    }
    base_json_close_array(&call->json);
}

/* Writes how far each data centre is behind, if there are several. */
static void put_lags(struct admini_call *call)
{
    const struct admini_member *members = call->cluster.members;
    const size_t count = call->cluster.member_count;
    if (count == 0 || base_slice_equal(members[0].dc, members[count - 1].dc))
        return;

    base_json_open_array(&call->json, "datacenters");
    for (size_t i = 0; i < count; i++) {
        if (!admini_begins_dc(&call->cluster, i))
            continue;
        base_json_open_object(&call->json, NULL);
        admini_put_slice(call, "name", members[i].dc);
        admini_put_u64(call, "lag_seconds", members[i].dc_lag_s);
        admini_put_bool(call, "needs_repair", members[i].dc_needs_repair);
        base_json_close_object(&call->json);
    }
    base_json_close_array(&call->json);
}

/* Writes `text` as a warning unless it is empty, and resets it. */
static void put_warning(struct admini_call *call, struct base_slice keyspace, struct base_buf *text)
{
    if (!text->len)
        return;

    base_json_open_object(&call->json, NULL);
    admini_put_slice(call, "keyspace", keyspace);
    admini_put_slice(call, "message", base_buf_view(text));
    base_json_close_object(&call->json);
    base_buf_reset(text);
}

/* Warns of an unsuitable replication and of an unchecked database, for each keyspace or only for
 * the named one. */
static int put_warnings(struct admini_call *call)
{
    struct backup_topology topology;
    struct base_buf text;
    if (admini_snapshot_get_topology(&call->cluster, &call->arena, &topology) != BASE_OK)
        return base_err_no_memory(call->err, NULL);

    base_buf_init_in_arena(&text, &call->arena, SIZE_MAX / 2);
    base_json_open_array(&call->json, "warnings");
    for (size_t i = 0; i < call->schema->keyspace_count; i++) {
        const struct model_keyspace *keyspace = &call->schema->keyspaces[i];
        if (call->arg_count && !base_slice_equal(keyspace->name, base_slice_str(call->args[0])))
            continue;

        if (backup_replication_put_warning(keyspace, &topology, &text) != BASE_OK)
            return base_err_no_memory(call->err, NULL);
        put_warning(call, keyspace->name, &text);

        const struct model_table *head =
            model_schema_table(call->schema, keyspace->name, BASE_SLICE_LIT(MODEL_DATABASE_HEAD));
        if (backup_replication_put_dc_warning(keyspace, head != NULL, &topology, &text) != BASE_OK)
            return base_err_no_memory(call->err, NULL);
        put_warning(call, keyspace->name, &text);

        if (head && model_is_database_unchecked(head->options.comment) &&
            base_buf_printf(&text,
                            "the database of keyspace %.*s may have lost pages in a quorum "
                            "recovery; to check it, run `ringlet db salvage` on its link or URL",
                            BASE_SLICE_ARG(keyspace->name)) != BASE_OK)
            return base_err_no_memory(call->err, NULL);
        put_warning(call, keyspace->name, &text);
    }
    base_json_close_array(&call->json);
    return BASE_OK;
}

int admini_status(struct admini_call *call)
{
    BASE_TRY(admini_read_cluster(call));
    BASE_TRY(put_members(call));
    admini_put_str(call, "local_datacenter", call->cluster.local_dc);
    put_repair_blockers(call);
    put_lags(call);
    return put_warnings(call);
}

int admini_ring(struct admini_call *call)
{
    BASE_TRY(admini_read_cluster(call));
    BASE_TRY(put_members(call));
    base_json_open_array(&call->json, "ring");
    for (size_t i = 0; call->cluster.ring && i < call->cluster.ring->ring_count; i++) {
        size_t position = call->cluster.ring_to_sorted[call->cluster.ring->ring_members[i]];
        const struct admini_member *primary = &call->cluster.members[position];
        base_json_open_object(&call->json, NULL);
        base_json_i64(&call->json, "token", call->cluster.ring->ring[i].token);
        admini_put_u64(call, "node", position); /* index in the "nodes" array */
        admini_put_slice(call, "address", primary->address);
        admini_put_slice(call, "datacenter", primary->dc);
        base_json_close_object(&call->json);
    }
    base_json_close_array(&call->json);
    return BASE_OK;
}

/* The describecluster command. */

/* Writes the addresses of the live members that are at `epoch`. If `alive` is false, writes those
 * of all members that are down, whatever their last reported epoch. */
static void put_addresses_at_epoch(struct admini_call *call, uint64_t epoch, bool alive)
{
    base_json_open_array(&call->json, NULL);
    for (size_t i = 0; i < call->cluster.member_count; i++) {
        const struct admini_member *m = &call->cluster.members[i];
        if (m->info.alive == alive && (!alive || m->info.epoch == epoch))
            base_json_string(&call->json, NULL, m->address);
    }
    base_json_close_array(&call->json);
}

/* Writes an object that maps each schema version to the addresses of the members that have it. */
static void put_schema_versions(struct admini_call *call)
{
    size_t down = 0;
    char text[37];
    base_json_open_object(&call->json, "schema_versions");
    for (size_t i = 0; i < call->cluster.member_count; i++) {
        const struct admini_member *m = &call->cluster.members[i];
        bool first = m->info.alive;
        for (size_t k = 0; k < i; k++)
            first = first && !(call->cluster.members[k].info.alive &&
                               call->cluster.members[k].info.epoch == m->info.epoch);
        down += !m->info.alive;
        if (!first)
            continue;

        admini_format_schema_version(call, m->info.epoch, text);
        /* Epoch 0 means that the member has not reported its epoch yet. A coordinator-only node
         * never receives these reports. */
        base_json_key(&call->json,
                      call->cluster.clustered && m->info.epoch == 0 ? "UNKNOWN" : text);
        put_addresses_at_epoch(call, m->info.epoch, true);
    }

    if (down) {
        base_json_key(&call->json, "UNREACHABLE");
        put_addresses_at_epoch(call, 0, false);
    }
    base_json_close_object(&call->json);
}

/* Writes the number of members in each data centre, and how many of them are down. */
static void put_datacenters(struct admini_call *call)
{
    base_json_open_object(&call->json, "datacenters");
    /* The members are sorted by data centre. */
    for (size_t first = 0, end = 0; first < call->cluster.member_count; first = end) {
        const struct base_slice dc = call->cluster.members[first].dc;
        uint64_t down = 0;
        while (end < call->cluster.member_count &&
               base_slice_equal(call->cluster.members[end].dc, dc))
            down += !call->cluster.members[end++].info.alive;
        base_json_key_slice(&call->json, dc);
        base_json_open_object(&call->json, NULL);
        admini_put_u64(call, "nodes", end - first);
        admini_put_u64(call, "down", down);
        base_json_close_object(&call->json);
    }
    base_json_close_object(&call->json);
}

static void put_keyspaces(struct admini_call *call)
{
    base_json_open_object(&call->json, "keyspaces");
    for (size_t i = 0; i < call->schema->keyspace_count; i++) {
        const struct model_keyspace *keyspace = &call->schema->keyspaces[i];
        base_json_key_slice(&call->json, keyspace->name);
        base_json_open_object(&call->json, NULL);
        for (size_t k = 0; k < keyspace->replication.count; k++) {
            base_json_key_slice(&call->json, keyspace->replication.items[k].key);
            base_json_string(&call->json, NULL, keyspace->replication.items[k].value);
        }
        base_json_close_object(&call->json);
    }
    base_json_close_object(&call->json);
}

int admini_describecluster(struct admini_call *call)
{
    uint64_t live = 0, joining = 0, leaving = 0;
    BASE_TRY(admini_read_cluster(call));

    for (size_t i = 0; i < call->cluster.member_count; i++) {
        live += call->cluster.members[i].info.alive;
        joining += call->cluster.members[i].joining;
        leaving += call->cluster.members[i].leaving;
    }

    admini_put_slice(call, "name", cluster_name(call));
    admini_put_str(call, "snitch",
                   node_snitch_class(&call->node->settings) + strlen(NODE_SNITCH_PACKAGE));
    admini_put_bool(call, "dynamic_snitch", call->cluster.clustered);
    admini_put_str(call, "partitioner", "org.apache.cassandra.dht.Murmur3Partitioner");
    admini_put_u64(call, "epoch", call->cluster.epoch);
    put_messaging_versions(call);
    put_schema_versions(call);

    admini_put_u64(call, "live", live);
    admini_put_u64(call, "joining", joining);
    admini_put_u64(call, "leaving", leaving);
    admini_put_u64(call, "unreachable", call->cluster.member_count - live);

    put_datacenters(call);
    admini_put_str(call, "release_version", PACKAGE_VERSION);
    put_keyspaces(call);
    return BASE_OK;
}

/* The gossipinfo command. */

int admini_gossipinfo(struct admini_call *call)
{
    char text[37];
    BASE_TRY(admini_read_cluster(call));

    base_json_open_array(&call->json, NULL);
    for (size_t i = 0; i < call->cluster.member_count; i++) {
        const struct admini_member *m = &call->cluster.members[i];
        base_json_open_object(&call->json, NULL);
        admini_put_slice(call, "address", m->address);
        admini_put_u64(call, "generation", m->info.generation);
        admini_put_u64(call, "heartbeat", m->info.version);
        admini_put_str(call, "status", m->joining ? "JOINING" : m->leaving ? "LEAVING" : "NORMAL");

        admini_put_bool(call, "alive", m->info.alive);
        admini_put_double(call, "phi", m->info.phi);
        admini_put_u64(call, "down_seconds", m->down_ns / 1000000000);
        admini_put_u64(call, "load_bytes", m->info.load_bytes);
        admini_put_u64(call, "epoch", m->info.epoch);
        admini_format_schema_version(call, m->info.epoch, text);
        admini_put_str(call, "schema", text);

        admini_put_slice(call, "datacenter", m->dc);
        admini_put_slice(call, "rack", m->rack);
        admini_put_uuid(call, "host_id", m->host_id);
        admini_put_u64(call, "tokens", m->token_count);

        admini_put_double(call, "latency_ms", m->info.latency_ms);
        admini_put_u64(call, "messages_version", m->version);
        put_clock_offset(call, m);
        admini_put_u64(call, "hint_count", m->info.hint_count);
        admini_put_u64(call, "hints_bytes", m->info.hints_bytes);
        base_json_close_object(&call->json);
    }

    base_json_close_array(&call->json);
    return BASE_OK;
}

/* The getendpoints command. */

#define KEY_PARTS_MAX 32

/* Splits a composite partition key in place and returns the number of components. As in nodetool,
 * components are separated by colons, and a literal colon or backslash is written as \: or \\. */
static size_t split_key(char *text, const char *parts[KEY_PARTS_MAX])
{
    size_t count = 0;
    char *out = text;
    parts[count++] = text;
    for (const char *at = text; *at; at++) {
        if (*at == '\\' && at[1]) {
            *out++ = *++at;
        } else if (*at == ':' && count < KEY_PARTS_MAX) {
            *out++ = 0;
            parts[count++] = out;
        } else {
            *out++ = *at;
        }
    }
    *out = 0;
    return count;
}

/* Converts one text per partition key column to the column's type, and appends the serialized
 * partition key to `pk`. */
static int serialize_key(struct admini_call *call, const struct model_table *table,
                         const char *const *parts, struct base_buf *pk)
{
    struct base_slice values[KEY_PARTS_MAX];
    for (size_t i = 0; i < table->partition_key_count; i++) {
        struct model_sql_value value = {.kind = MODEL_SQL_TEXT, .bytes = base_slice_str(parts[i])};
        struct base_buf bytes;
        base_buf_init_in_arena(&bytes, &call->arena, 1 << 20);
        int rc = model_value_from_sql(table->columns[i].type, &value, &bytes, call->err);
        if (rc != BASE_OK)
            return base_err_wrap(call->err, rc, "column %.*s",
                                 BASE_SLICE_ARG(table->columns[i].name));
        values[i] = bytes.len ? base_buf_view(&bytes) : BASE_SLICE_LIT("");
    }
    return model_pk_compose(values, table->partition_key_count, pk, call->err);
}

/* Computes the token of the partition key that follows the KEYSPACE and TABLE arguments. */
static int compute_token_of_args(struct admini_call *call, const struct model_table *table,
                                 int64_t *token)
{
    const char *parts[KEY_PARTS_MAX];
    size_t count = call->arg_count - 2;
    struct base_buf pk;
    base_buf_init_in_arena(&pk, &call->arena, 1 << 20);
    if (table->partition_key_count > KEY_PARTS_MAX || count > KEY_PARTS_MAX)
        return base_err_set(call->err, BASE_E_LIMIT, "partition key has more than %d columns",
                            KEY_PARTS_MAX);

    /* A composite key is given as one argument per column, or as one argument with colons. */
    memcpy(parts, call->args + 2, count * sizeof parts[0]);
    if (count == 1 && table->partition_key_count > 1) {
        char *text = base_arena_strdup(&call->arena, base_slice_str(parts[0]));
        if (!text)
            return base_err_no_memory(call->err, NULL);
        count = split_key(text, parts);
    }

    if (count != table->partition_key_count)
        return base_err_set(
            call->err, BASE_E_INVALID,
            "the partition key of %.*s.%.*s has %zu column%s, not %zu (a:b, or one argument each)",
            BASE_SLICE_ARG(table->keyspace), BASE_SLICE_ARG(table->name),
            table->partition_key_count, table->partition_key_count == 1 ? "" : "s", count);

    BASE_TRY(serialize_key(call, table, parts, &pk));
    *token = model_token(base_buf_view(&pk));
    return BASE_OK;
}

/* Writes the addresses of the token's replicas in ring order, starting with the nearest. */
static int put_endpoints(const struct admini_snapshot *snapshot,
                         const struct model_keyspace *keyspace, int64_t token,
                         struct base_json_writer *json, struct base_err *err)
{
    struct ring_placement *placement = NULL;
    if (snapshot->ring && snapshot->member_count)
        BASE_TRY(ring_placement_new(snapshot->ring, keyspace->name, &keyspace->replication,
                                    snapshot->members[0].host_id, &placement, err));

    base_json_open_array(json, NULL);
    if (placement) {
        const struct ring_range *range = ring_placement_find(placement, token);
        for (size_t i = 0; i < range->read.count; i++)
            base_json_string(
                json, NULL,
                snapshot->members[snapshot->ring_to_sorted[range->read.members[i]]].address);
        ring_placement_release(placement);
    } else if (snapshot->member_count) {
        base_json_string(json, NULL, snapshot->members[0].address);
    }
    base_json_close_array(json);
    return BASE_OK;
}

int admini_getendpoints(struct admini_call *call)
{
    struct base_slice names[2] = {base_slice_str(call->args[0]), base_slice_str(call->args[1])};
    const struct model_keyspace *keyspace = admini_find_keyspace(call, names[0]);
    if (!keyspace)
        return BASE_E_NOTFOUND;
    const struct model_table *table = admini_find_table(call, names[0], names[1]);
    if (!table)
        return BASE_E_NOTFOUND;

    int64_t token = 0;
    BASE_TRY(compute_token_of_args(call, table, &token));
    BASE_TRY(admini_read_cluster(call));
    base_json_i64(&call->json, "token", token);
    base_json_key(&call->json, "endpoints");
    return put_endpoints(&call->cluster, keyspace, token, &call->json, call->err);
}

int admin_endpoints(struct node *node, const struct model_schema *schema,
                    struct base_slice keyspace_name, int64_t token, struct base_buf *json,
                    struct base_err *err)
{
    const struct model_keyspace *keyspace = model_schema_keyspace(schema, keyspace_name);
    struct base_json_writer writer;
    BASE_SCOPED(struct admini_snapshot, snapshot, 1, err);
    if (!keyspace)
        return base_err_set(err, BASE_E_NOTFOUND, "keyspace %.*s does not exist",
                            BASE_SLICE_ARG(keyspace_name));
    if (node->foreign)
        return base_err_set(
            err, BASE_E_INVALID,
            "%s: cannot list replicas over this connection; run the command getendpoints",
            node->dir);

    base_json_writer_init(&writer, json);
    int rc = admini_snapshot_open(node, snapshot, err);
    if (rc == BASE_OK)
        rc = put_endpoints(snapshot, keyspace, token, &writer, err);
    if (rc == BASE_OK)
        rc = base_json_finish(&writer);
    admini_snapshot_close(snapshot);
    return rc;
}
