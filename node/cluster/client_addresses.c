/* Persistent cache of each member's last known CQL address. It lets system.peers list a member that
 * is down, even if this node has not had contact with it since starting
 * (docs/design/membership.md#client-addresses). The cache also records when each member began to
 * serve, for which a graceful stop may wait.
 *
 * Invariants:
 *  1. Only an address that the member itself announced by gossip is cached. The entry stays until
 *     the member announces another address or leaves the cluster.
 *  2. At most one write is in flight, on the metadata stage; changes made meanwhile are written
 *     after it. A failed write is retried with the next change, because the cache is only a
 *     convenience.
 *  3. Everything except opening and closing runs on the loop thread. */
#include <stdlib.h>

#include "base/log.h"
#include "node/cluster/cluster.h"
#include "replication/replication.h"

#define CLIENT_ADDRESSES_KEY "natives"
enum { VERSION = 1, BYTES_MAX = 1 << 20 };

/* Drivers delay their reaction to an UP event by up to two seconds, and then have to connect, log
 * in and prepare their statements. The wait must stay well below the 10 s of `docker stop`. */
#define RECONNECT_NS UINT64_C(5000000000)

/* The steps by which a member returns. A live one that has no listener is probably starting. */
enum presence { PRESENCE_DOWN, PRESENCE_ALIVE, PRESENCE_SERVING };

/* One member's CQL address, port and release version. */
struct known {
    struct base_uuid host_id;
    struct repl_native native;
    /* These two are not saved. */
    enum presence presence;
    uint64_t returned_ns; /* the loop's time at which `presence` last rose */
};
struct nodei_client_addresses {
    struct node_cluster *cluster;
    struct known *known;
    size_t count, cap;
    bool changed, is_saving; /* the entries have unsaved changes; a write is in flight */
    struct base_buf bytes;   /* the encoded entries, which `put` writes to the catalog */
    struct repl_meta_op put;
    uint64_t stop_deadline_ns; /* the latest end of the wait for drivers; 0 before a stop */
};

/* Serialization. */

static int encode(const struct nodei_client_addresses *n, struct base_buf *out)
{
    base_buf_reset(out);
    base_buf_add_u8(out, VERSION);
    for (size_t i = 0; i < n->count; i++) {
        const struct repl_native *at = &n->known[i].native;
        base_buf_add(out, n->known[i].host_id.bytes, sizeof n->known[i].host_id.bytes);
        base_buf_add_bytes(out, base_slice(at->address, at->address_len));
        base_buf_add_varint(out, at->port);
        base_buf_add_bytes(out, base_slice_str(at->release));
    }
    return base_buf_end(out);
}

/* Decodes one entry. Returns false if it is malformed. */
static bool decode_entry(struct base_reader *in, struct known *out)
{
    struct base_slice address, release;
    uint64_t port;
    *out = (struct known){0};
    if (!base_get_uuid(in, &out->host_id) || !base_get_bytes(in, &address) ||
        !base_get_varint(in, &port) || !base_get_bytes(in, &release) ||
        (address.len != 4 && address.len != 16) || port > UINT16_MAX ||
        release.len > REPL_RELEASE_LEN_MAX)
        return false;
    memcpy(out->native.address, address.data, address.len);
    memcpy(out->native.release, release.data, release.len);
    out->native.address_len = (uint8_t)address.len;
    out->native.port = (uint16_t)port;
    return true;
}

static struct known *append_entry(struct nodei_client_addresses *n)
{
    if (base_array_reserve((void **)&n->known, &n->cap, n->count + 1, sizeof *n->known) != BASE_OK)
        return NULL;
    return &n->known[n->count++];
}

/* Ignores whatever cannot be decoded, because the members announce their addresses again. */
static void decode_entries(struct nodei_client_addresses *n, struct base_slice bytes)
{
    struct base_reader in = base_reader(bytes);
    struct known known, *slot;
    uint8_t version;
    if (!base_get_u8(&in, &version) || version != VERSION)
        return;
    while (base_reader_left(&in) && decode_entry(&in, &known) && (slot = append_entry(n)))
        *slot = known;
}

/* Lookup and update. */

static struct known *find_entry(const struct nodei_client_addresses *n, struct base_uuid host_id)
{
    for (size_t i = 0; i < n->count; i++)
        if (base_uuid_equal(n->known[i].host_id, host_id))
            return &n->known[i];
    return NULL;
}

bool nodei_client_addresses_find(const struct node_cluster *cluster, struct base_uuid host_id,
                                 struct repl_native *out)
{
    const struct known *known =
        cluster->client_addresses ? find_entry(cluster->client_addresses, host_id) : NULL;
    if (known)
        *out = known->native;
    return known != NULL;
}

static bool is_same_address(const struct repl_native *a, const struct repl_native *b)
{
    return a->address_len == b->address_len && a->port == b->port &&
           memcmp(a->address, b->address, a->address_len) == 0 &&
           strcmp(a->release, b->release) == 0;
}

static void update_entry(struct nodei_client_addresses *n, struct base_uuid host_id,
                         const struct repl_native *native)
{
    struct known *known = find_entry(n, host_id);
    if (known && is_same_address(&known->native, native))
        return;
    if (!known && !(known = append_entry(n)))
        return;
    *known = (struct known){.host_id = host_id, .native = *native};
    n->changed = true;
}

static void update_presence(struct nodei_client_addresses *n, const struct repl_peer_info *info)
{
    struct known *known = find_entry(n, info->host_id);
    const enum presence presence = !info->alive               ? PRESENCE_DOWN
                                   : info->native.address_len ? PRESENCE_SERVING
                                                              : PRESENCE_ALIVE;
    if (!known)
        return;
    if (presence > known->presence)
        known->returned_ns = net_loop_now(n->cluster->loop).ns;
    known->presence = presence;
}

static void on_save_done(struct repl_meta_op *op);

/* Starts saving the cache on the metadata stage, the worker thread that writes the catalog. Does
 * nothing if the cache is unchanged, a write is in flight or the node is closing. */
static void save_if_changed(struct nodei_client_addresses *n)
{
    struct node_cluster *cluster = n->cluster;
    if (!n->changed || n->is_saving || cluster->close_deadline_ns ||
        encode(n, &n->bytes) != BASE_OK)
        return;
    n->changed = false;
    n->put = (struct repl_meta_op){.kind = REPL_META_PUT,
                                   .done = on_save_done,
                                   .key = CLIENT_ADDRESSES_KEY,
                                   .value = base_buf_view(&n->bytes),
                                   .ctx = n};
    n->is_saving = cluster->work.meta.ops->submit(&cluster->work.meta, &n->put) == REPL_PENDING;
    BASE_ASSERT(n->is_saving); /* the metadata stage completes nothing at once */
}

static void on_save_done(struct repl_meta_op *op)
{
    struct nodei_client_addresses *n = op->ctx;
    n->is_saving = false;
    if (op->rc == BASE_OK)
        save_if_changed(n);
    else
        n->changed = true;
}

void nodei_client_addresses_refresh(struct node_cluster *cluster)
{
    struct nodei_client_addresses *n = cluster->client_addresses;
    if (!n || cluster->close_deadline_ns)
        return;

    /* Nodes that have left the cluster are forgotten. */
    const struct ring_state *ring = repl_ring(cluster->repl);
    for (size_t i = n->count; i-- > 0;)
        if (ring_member_find(ring, n->known[i].host_id) < 0) {
            n->known[i] = n->known[--n->count];
            n->changed = true;
        }

    for (size_t i = 0; i < ring->member_count; i++) {
        struct repl_peer_info info;
        if (base_uuid_equal(ring->members[i].host_id, cluster->node->identity.host_id))
            continue;
        repl_peer_get(cluster->repl, i, &info);
        if (info.native.address_len)
            update_entry(n, info.host_id, &info.native);
        update_presence(n, &info);
    }

    save_if_changed(n);
}

/* Waiting for drivers before a stop. */

struct driver_wait {
    struct node_cluster *cluster;
    uint64_t oldest_ns; /* when the oldest client connected, or UINT64_MAX */
    bool must_wait;
};

static void note_client(void *ctx, const struct node_native_client *client)
{
    struct driver_wait *wait = ctx;
    if (client->opened_ns < wait->oldest_ns)
        wait->oldest_ns = client->opened_ns;
}

static void check_drivers(void *ctx, struct repl *repl)
{
    struct driver_wait *wait = ctx;
    struct node_cluster *cluster = wait->cluster;
    struct nodei_client_addresses *n = cluster->client_addresses;
    const uint64_t now = net_loop_now(cluster->loop).ns;
    (void)repl;
    if (!n || !cluster->view || !cluster->view->is_listening(cluster))
        return;

    /* A client that connected after a peer's return has found that peer serving. */
    const struct known *peer = NULL;
    cluster->view->clients(cluster, note_client, wait);
    for (const struct known *k = n->known; k < n->known + n->count; k++)
        if (k->presence != PRESENCE_DOWN && k->returned_ns > wait->oldest_ns &&
            now < k->returned_ns + RECONNECT_NS)
            peer = k;

    if (peer && !n->stop_deadline_ns) {
        n->stop_deadline_ns = now + RECONNECT_NS;
        base_logf(cluster->node->log, BASE_LOG_INFO,
                  "waiting up to %d s before draining, so that drivers can reconnect to node %s, "
                  "which has just started",
                  (int)(RECONNECT_NS / 1000000000), base_uuid_text(peer->host_id).text);
    }
    wait->must_wait = peer && now < n->stop_deadline_ns;
}

bool node_must_wait_for_drivers(struct node *node)
{
    struct driver_wait wait = {.cluster = node->cluster, .oldest_ns = UINT64_MAX};
    return node_run_on_loop(node, check_drivers, &wait, NULL) == BASE_OK && wait.must_wait;
}

/* Opening and closing. */

int nodei_client_addresses_open(struct node_cluster *cluster, struct base_err *err)
{
    if (cluster->node->coordinator_only)
        return BASE_OK;
    struct nodei_client_addresses *n = cluster->client_addresses = calloc(1, sizeof *n);
    if (!n)
        return base_err_no_memory(err, "cluster");
    n->cluster = cluster;
    base_buf_init(&n->bytes, BYTES_MAX);
    if (cat_local_get(cluster->node->catalog, CLIENT_ADDRESSES_KEY, &n->bytes, NULL) == BASE_OK)
        decode_entries(n, base_buf_view(&n->bytes));
    return BASE_OK;
}

void nodei_client_addresses_close(struct node_cluster *cluster)
{
    struct nodei_client_addresses *n = cluster->client_addresses;
    if (!n)
        return;
    BASE_ASSERT(!n->is_saving);
    base_buf_fini(&n->bytes);
    free(n->known);
    free(n);
    cluster->client_addresses = NULL;
}
