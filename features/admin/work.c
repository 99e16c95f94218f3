/* The nodetool commands for a node's workload: tpstats, netstats, proxyhistograms, stream
 * throughput, hinted handoff and drain.
 *
 * A standalone node has no internode requests and no hints. It reports zeros for them, and rejects
 * the commands that require a cluster. */
#include <time.h>

#include "features/admin/admin_private.h"
#include "lsm/lsm.h"
#include "model/schema/schema.h"
#include "node/client.h"
#include "node/cluster/service.h"
#include "replication/replication.h"

/* The tpstats command. */

static void put_pool(struct admini_call *call, const struct node_stage_stats *pool,
                     uint64_t blocked)
{
    base_json_open_object(&call->json, NULL);
    admini_put_str(call, "name", pool->name);
    admini_put_u64(call, "active", pool->active);
    admini_put_u64(call, "pending", pool->pending);
    admini_put_u64(call, "completed", pool->completed);
    admini_put_u64(call, "blocked", blocked);
    admini_put_u64(call, "threads", pool->threads);
    admini_put_u64(call, "max_threads", pool->threads_max);
    base_json_close_object(&call->json);
}

static void put_drops(struct admini_call *call)
{
    const struct net_internode_stats *net = &call->cluster.internode;
    base_json_open_object(&call->json, "dropped");
    admini_put_u64(call, "expired", call->cluster.stats.messages_expired + net->expired);
    admini_put_u64(call, "undelivered", net->undelivered);
    admini_put_u64(call, "queue_full", net->overloaded);
    admini_put_u64(call, "refused", net->refused);
    base_json_close_object(&call->json);
}

int admini_tpstats(struct admini_call *call)
{
    struct node_stage_stats pool;
    BASE_TRY(admini_read_cluster(call));
    const struct repl_stats *s = &call->cluster.stats;

    base_json_open_array(&call->json, "pools");
    if (call->cluster.clustered) {
        pool = (struct node_stage_stats){.name = "ClientRequest",
                                         .active = s->requests_in_flight,
                                         .completed = s->reads + s->range_reads + s->writes +
                                                      s->batches + s->conditional_writes,
                                         .threads = 1, /* the event loop */
                                         .threads_max = 1};
        put_pool(call, &pool, s->overloaded);
        for (int i = 0; i < NODE_STAGES && !call->node->coordinator_only; i++) {
            node_cluster_get_stage_stats(call->node, i, &pool);
            put_pool(call, &pool, 0);
        }
    }

    for (int i = 0; i < BASE_LANE_COUNT && !call->node->coordinator_only; i++) {
        node_get_lane_stats(call->node, i, &pool);
        put_pool(call, &pool, 0);
    }
    base_json_close_array(&call->json);

    put_drops(call);
    return BASE_OK;
}

/* The netstats command. */

/* The internode statistics that copy_peer_stats() collects on the event loop's thread. */
struct peers {
    struct node *node;
    struct base_json_writer json; /* writes the "peers" array to `text` */
    struct base_buf text;
    /* message counts of all peers, by connection type (lane) */
    uint64_t queued[NET_INTERNODE_LANES], completed[NET_INTERNODE_LANES],
        dropped[NET_INTERNODE_LANES];
};

static const char *const lane_names[NET_INTERNODE_LANES] = {"Gossip messages", "Small messages",
                                                            "Large messages"};

/* Writes one peer to peers->json and adds its counts to the totals. */
static int put_peer(void *ctx, const struct net_internode_peer_stats *peer)
{
    struct peers *peers = ctx;
    uint64_t queued = 0, completed = 0, dropped = 0;
    for (int i = 0; i < NET_INTERNODE_LANES; i++) {
        peers->queued[i] += peer->lane_queued[i];
        peers->completed[i] += peer->lane_completed[i];
        peers->dropped[i] += peer->lane_dropped[i];
        queued += peer->lane_queued[i];
        completed += peer->lane_completed[i];
        dropped += peer->lane_dropped[i];
    }

    base_json_open_object(&peers->json, NULL);
    base_json_str(&peers->json, "address", peer->address);
    base_json_bool(&peers->json, "connected", peer->connected);
    base_json_u64(&peers->json, "version", peer->version);
    base_json_u64(&peers->json, "pending", queued);
    base_json_u64(&peers->json, "completed", completed);
    base_json_u64(&peers->json, "dropped", dropped);
    base_json_close_object(&peers->json);
    return 0;
}

static void copy_peer_stats(void *ctx, struct repl *repl)
{
    struct peers *peers = ctx;
    (void)repl;
    net_internode_each_peer(node_internode(peers->node), put_peer, peers);
}

/* Returns the node's operation mode as netstats shows it. */
static const char *get_operation_mode(const struct admini_snapshot *snapshot, struct base_uuid self)
{
    static const char *const modes[] = {
        [REPL_STARTING] = "STARTING", [REPL_JOINING] = "JOINING", [REPL_MEMBER] = "NORMAL",
        [REPL_REFUSED] = "REFUSED",   [REPL_DRAINED] = "DRAINED", [REPL_LEFT] = "DECOMMISSIONED",
    };
    BASE_ASSERT(snapshot->stage < BASE_COUNT(modes));
    int member = snapshot->ring ? ring_member_find(snapshot->ring, self) : -1;
    if (snapshot->stage == REPL_MEMBER && member >= 0 &&
        snapshot->ring->members[member].state == RING_MEMBER_LEAVING)
        return "LEAVING";
    return modes[snapshot->stage];
}

static void put_traffic(struct admini_call *call, const struct peers *peers)
{
    base_json_open_object(&call->json, "read_repair");
    admini_put_u64(call, "attempted", call->cluster.stats.digest_mismatches);
    admini_put_u64(call, "blocking", call->cluster.stats.read_repairs);
    base_json_close_object(&call->json);

    base_json_open_array(&call->json, "pools");
    for (int i = 0; i < NET_INTERNODE_LANES; i++) {
        base_json_open_object(&call->json, NULL);
        admini_put_str(call, "name", lane_names[i]);
        admini_put_u64(call, "pending", peers->queued[i]);
        admini_put_u64(call, "completed", peers->completed[i]);
        admini_put_u64(call, "dropped", peers->dropped[i]);
        base_json_close_object(&call->json);
    }
    base_json_close_array(&call->json);

    admini_put_u64(call, "posts_sent", call->cluster.internode.posts_sent);
    admini_put_u64(call, "frames_sent", call->cluster.internode.frames_sent);
    admini_put_u64(call, "frames_received", call->cluster.internode.frames_received);
    admini_put_u64(call, "bytes_sent", call->cluster.internode.bytes_sent);
    admini_put_u64(call, "bytes_received", call->cluster.internode.bytes_received);
    base_json_raw(&call->json, "peers", base_buf_view(&peers->text));
}

/* Writes the progress of one incoming or outgoing stream session, which transfers whole SSTable
 * blocks of one table. */
static void put_stream(struct admini_call *call, const struct repl_stream *stream)
{
    struct model_schema *schema = node_schema(call->node);
    const struct model_table *table = model_schema_table_by_id(schema, stream->table_id);
    int peer = call->cluster.ring ? ring_member_find(call->cluster.ring, stream->peer) : -1;
    char name[2 * MODEL_NAME_LEN_MAX + 2] = "?";
    if (table)
        snprintf(name, sizeof name, "%.*s.%.*s", BASE_SLICE_ARG(table->keyspace),
                 BASE_SLICE_ARG(table->name));

    base_json_open_object(&call->json, NULL);
    admini_put_str(call, "direction", stream->sends ? "out" : "in");
    admini_put_slice(call, "peer",
                     peer < 0 ? BASE_SLICE_LIT("?") : call->cluster.ring->members[peer].address);
    admini_put_str(call, "table", name);
    admini_put_u64(call, "files", stream->files);
    admini_put_u64(call, "files_done", stream->files_done);
    admini_put_u64(call, "bytes", stream->bytes);
    admini_put_u64(call, "bytes_done", stream->bytes_done);
    base_json_close_object(&call->json);

    model_schema_release(schema);
}

/* Writes the pending ranges, both of this node and of the whole cluster, and the stream
 * sessions. */
static void put_streams(struct admini_call *call)
{
    uint64_t moving = 0;
    for (size_t g = 0; call->cluster.ring && g < call->cluster.ring->moves_count; g++)
        moving += call->cluster.ring->moves[g].count * call->cluster.ring->moves[g].keyspace_count;
    base_json_open_object(&call->json, "streams");
    admini_put_u64(call, "ranges_moving", moving);
    admini_put_u64(call, "ranges_left", call->cluster.streaming.ranges_left);
    admini_put_u64(call, "ranges_received", call->cluster.streaming.ranges_copied);
    admini_put_u64(call, "bytes_received", call->cluster.streaming.bytes_received);
    admini_put_u64(call, "bytes_sent", call->cluster.streaming.bytes_sent);
    base_json_open_array(&call->json, "files");
    for (size_t i = 0; i < call->cluster.stream_count; i++)
        put_stream(call, &call->cluster.streams[i]);
    base_json_close_array(&call->json);
    base_json_close_object(&call->json);
}

int admini_netstats(struct admini_call *call)
{
    struct peers peers = {.node = call->node};
    base_buf_init_in_arena(&peers.text, &call->arena, 16 << 20);
    base_json_writer_init(&peers.json, &peers.text);
    base_json_open_array(&peers.json, NULL);
    BASE_TRY(admini_read_cluster(call));
    if (call->cluster.clustered)
        BASE_TRY(node_run_on_loop(call->node, copy_peer_stats, &peers, call->err));
    base_json_close_array(&peers.json);
    int rc = base_json_finish(&peers.json);
    if (rc != BASE_OK)
        return base_err_explain(call->err, rc, "cannot encode the list of peers");
    admini_put_str(call, "mode", get_operation_mode(&call->cluster, call->node->identity.host_id));
    admini_put_str(call, "mode_reason", call->cluster.stage_text);
    put_streams(call);
    put_traffic(call, &peers);
    return BASE_OK;
}

/* The proxyhistograms command. */

/* Writes each non-empty bucket as [upper bound in µs, requests since startup]. The histogram's last
 * bucket has a null bound. A client can subtract two readings to get the latencies of the interval
 * between them. */
static void put_buckets(struct admini_call *call, const struct base_histogram *h)
{
    base_json_open_array(&call->json, "buckets");
    for (size_t i = 0; i < BASE_HISTOGRAM_BUCKETS; i++) {
        if (h->counts[i] == 0)
            continue;
        base_json_open_array(&call->json, NULL);
        if (i + 1 < BASE_HISTOGRAM_BUCKETS)
            base_json_u64(&call->json, NULL, base_histogram_bound(i));
        else
            base_json_null(&call->json, NULL);
        base_json_u64(&call->json, NULL, h->counts[i]);
        base_json_close_array(&call->json);
    }
    base_json_close_array(&call->json);
}

static void put_histogram(struct admini_call *call, const char *name,
                          const struct base_histogram *h)
{
    static const struct {
        const char *name;
        double share;
    } points[] = {{"50%", 0.5},  {"75%", 0.75}, {"95%", 0.95},
                  {"98%", 0.98}, {"99%", 0.99}, {"min", 0}};
    base_json_open_object(&call->json, name);
    for (size_t i = 0; i < BASE_COUNT(points); i++)
        admini_put_u64(call, points[i].name, base_histogram_percentile(h, points[i].share));
    admini_put_u64(call, "max", h->max);
    admini_put_u64(call, "count", h->count);
    admini_put_ratio(call, "mean", h->sum, h->count);
    put_buckets(call, h);
    base_json_close_object(&call->json);
}

static void put_latencies(struct admini_call *call, const struct repl_stats *s)
{
    put_histogram(call, "read", &s->read_latency);
    put_histogram(call, "write", &s->write_latency);
    put_histogram(call, "range", &s->range_latency);
    put_histogram(call, "cas_write", &s->conditional_latency);
}

int admini_proxyhistograms(struct admini_call *call)
{
    const struct repl_stats *s = &call->cluster.stats;
    BASE_TRY(admini_read_cluster(call));
    put_latencies(call, s);

    base_json_open_object(&call->json, "sql_clients");
    put_latencies(call, &call->cluster.client_stats);
    base_json_close_object(&call->json);

    base_json_open_object(&call->json, "errors");
    admini_put_u64(call, "timeouts", s->read_timeouts + s->write_timeouts);
    admini_put_u64(call, "unavailables", s->read_unavailables + s->write_unavailables);
    admini_put_u64(call, "failures", s->read_failures + s->write_failures);
    admini_put_u64(call, "overloaded", s->overloaded);
    base_json_close_object(&call->json);
    return BASE_OK;
}

/* Hinted handoff status. */

int admini_statushandoff(struct admini_call *call)
{
    uint64_t count = 0;
    BASE_TRY(admini_read_cluster(call));
    for (size_t i = 0; i < call->cluster.member_count; i++)
        count += call->cluster.members[i].info.hint_count;
    admini_put_bool(call, "running", call->cluster.clustered && call->cluster.hints_enabled);
    admini_put_bool(call, "paused", call->cluster.hints_paused);
    admini_put_u64(call, "hints", count);
    admini_put_u64(call, "hints_bytes", call->cluster.stats.hints_bytes);
    return BASE_OK;
}

int admini_listpendinghints(struct admini_call *call)
{
    BASE_TRY(admini_read_cluster(call));

    base_json_open_array(&call->json, NULL);
    for (size_t i = 0; i < call->cluster.member_count; i++) {
        const struct admini_member *m = &call->cluster.members[i];
        if (m->info.hint_count == 0)
            continue;

        base_json_open_object(&call->json, NULL);
        admini_put_uuid(call, "host_id", m->host_id);
        admini_put_slice(call, "address", m->address);
        admini_put_slice(call, "rack", m->rack);
        admini_put_slice(call, "datacenter", m->dc);
        admini_put_str(call, "status", m->info.alive ? "UP" : "DOWN");
        admini_put_u64(call, "hints", m->info.hint_count);
        admini_put_u64(call, "hints_bytes", m->info.hints_bytes);
        base_json_close_object(&call->json);
    }

    base_json_close_array(&call->json);
    return BASE_OK;
}

/* Stream throughput. */

static void get_stream_rate(void *ctx, struct repl *repl)
{
    *(uint64_t *)ctx = repl_stream_rate(repl);
}

static void set_stream_rate(void *ctx, struct repl *repl)
{
    repl_set_stream_rate(repl, *(const uint64_t *)ctx);
}

int admini_getstreamthroughput(struct admini_call *call)
{
    uint64_t rate = 0;
    BASE_TRY(node_run_on_loop(call->node, get_stream_rate, &rate, call->err));
    admini_put_u64(call, "stream_bytes_per_second", rate);
    return BASE_OK;
}

int admini_parse_throughput(struct admini_call *call, const char *text, uint64_t *bytes_s)
{
    char *end;
    unsigned long long mib = strtoull(text, &end, 10);
    *bytes_s = (uint64_t)mib << 20;
    if (*end || end == text || text[0] == '-' || mib > UINT32_MAX)
        return base_err_set(call->err, BASE_E_SYNTAX,
                            "invalid throughput \"%s\": expected a number of MiB/s (0 = unlimited)",
                            text);
    return BASE_OK;
}

int admini_setstreamthroughput(struct admini_call *call)
{
    uint64_t rate;
    BASE_TRY(admini_parse_throughput(call, call->args[0], &rate));
    BASE_TRY(node_run_on_loop(call->node, set_stream_rate, &rate, call->err));
    return admini_getstreamthroughput(call);
}

/* Hinted handoff control. */

static void pause_hints(void *ctx, struct repl *repl)
{
    repl_hints_pause(repl, *(const bool *)ctx);
}

int admini_pausehandoff(struct admini_call *call)
{
    BASE_TRY(node_run_on_loop(call->node, pause_hints, &(bool){true}, call->err));
    return admini_statushandoff(call);
}

int admini_resumehandoff(struct admini_call *call)
{
    BASE_TRY(node_run_on_loop(call->node, pause_hints, &(bool){false}, call->err));
    return admini_statushandoff(call);
}

static void enable_hints(void *ctx, struct repl *repl)
{
    repl_hints_enable(repl, *(const bool *)ctx);
}

int admini_disablehandoff(struct admini_call *call)
{
    BASE_TRY(node_run_on_loop(call->node, enable_hints, &(bool){false}, call->err));
    return admini_statushandoff(call);
}

int admini_enablehandoff(struct admini_call *call)
{
    BASE_TRY(node_run_on_loop(call->node, enable_hints, &(bool){true}, call->err));
    return admini_statushandoff(call);
}

/* The arguments and the result of truncate_hints(). */
struct truncation {
    const struct admini_call *call;
    size_t hosts;        /* number of members whose hints are being deleted */
    const char *unknown; /* the first argument that names no member, or NULL */
};

/* Deletes the hints for the named members, or all hints if none is named. Deletes nothing if a name
 * is unknown. Runs on the event loop's thread. */
static void truncate_hints(void *ctx, struct repl *repl)
{
    struct truncation *t = ctx;
    const struct ring_state *ring = repl_ring(repl);
    for (size_t i = 0; i < t->call->arg_count && !t->unknown; i++)
        if (ring_member_find_by_name(ring, t->call->args[i]) < 0)
            t->unknown = t->call->args[i];
    if (t->unknown)
        return;
    for (size_t i = 0; i < t->call->arg_count; i++)
        repl_hints_truncate(
            repl, ring->members[ring_member_find_by_name(ring, t->call->args[i])].host_id);
    if (t->call->arg_count == 0)
        repl_hints_truncate(repl, (struct base_uuid){{0}});
    t->hosts = t->call->arg_count ? t->call->arg_count : ring->member_count;
}

int admini_truncatehints(struct admini_call *call)
{
    struct truncation t = {.call = call};
    BASE_TRY(node_run_on_loop(call->node, truncate_hints, &t, call->err));
    if (t.unknown)
        return base_err_set(call->err, BASE_E_NOTFOUND,
                            "%s is not a member of the cluster; see `ringlet status`", t.unknown);
    admini_put_u64(call, "hosts", t.hosts);
    return BASE_OK;
}

/* The drain command. */

enum { DRAIN_POLLS_MAX = 3000, DRAIN_POLL_NS = 10 * 1000 * 1000 };

static void start_drain(void *ctx, struct repl *repl)
{
    (void)ctx;
    repl_drain(repl);
}

static void check_idle(void *ctx, struct repl *repl)
{
    *(bool *)ctx = repl_is_idle(repl);
}

/* Lets drivers reconnect to peers that have just started. Then rejects further client requests,
 * waits about 30 seconds at most for those in flight, and flushes all memtables. The node continues
 * to serve as a replica until the process exits. */
int admini_drain(struct admini_call *call)
{
    bool idle = false;
    while (node_must_wait_for_drivers(call->node))
        nanosleep(&(struct timespec){.tv_nsec = NODE_DRIVER_WAIT_POLL_NS}, NULL);
    BASE_TRY(node_run_on_loop(call->node, start_drain, NULL, call->err));

    for (int i = 0; !idle && i < DRAIN_POLLS_MAX; i++) {
        BASE_TRY(node_run_on_loop(call->node, check_idle, &idle, call->err));
        if (!idle)
            nanosleep(&(struct timespec){.tv_nsec = DRAIN_POLL_NS}, NULL);
    }

    int rc = admini_flush_all(call);
    node_enter_store(call->session);
    lsm_save_caches(call->node->store);
    node_leave_store(call->session);

    admini_put_bool(call, "drained", true);
    admini_put_bool(call, "idle", idle);
    return rc;
}
