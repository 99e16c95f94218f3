/* Resolution of the seeds that are host names. A name may resolve late, change, or stand for
 * several nodes, this one among them (a headless service on Kubernetes, a service of Docker
 * Compose).
 *
 * getaddrinfo blocks and cannot be interrupted, so each lookup runs on a detached thread. The
 * thread and the loop share one `struct nodei_seeds`, and whichever releases it last frees it. */
#include "node/cluster/seeds.h"

#include <netdb.h>
#include <stdio.h>

#include "base/log.h"
#include "node/cluster/cluster.h"
#include "replication/replication.h"

#define POLL_NS UINT64_C(100000000)
#define INTERVAL_NS UINT64_C(1000000000)
enum { NAMES_MAX = 64, STACK_SIZE = 512 * 1024 };

struct name {
    char host[NET_HOST_SIZE];
    uint16_t port;
};
struct nodei_seeds {
    struct name names[NAMES_MAX];
    size_t name_count;
    _Atomic int refs; /* 2 while a lookup runs, which then owns `addresses` */
    char addresses[REPL_RESOLVED_SEEDS_MAX][RING_ADDRESS_LEN_MAX + 1];
    size_t address_count;
    /* Used only by the loop thread: */
    struct node_cluster *cluster;
    struct net_timer timer;
    bool awaits_lookup;
    bool lacks_thread; /* the latest lookup could not be started, which has been logged */
};

/* Appends the numeric addresses of `name` to s->addresses. Blocks. A name that cannot be resolved
 * adds nothing. */
static void resolve_name(struct nodei_seeds *s, const struct name *name)
{
    const struct addrinfo hints = {.ai_socktype = SOCK_STREAM};
    struct addrinfo *list;
    if (getaddrinfo(name->host, NULL, &hints, &list) != 0)
        return;
    for (const struct addrinfo *a = list; a && s->address_count < REPL_RESOLVED_SEEDS_MAX;
         a = a->ai_next) {
        char host[64];
        if (getnameinfo(a->ai_addr, a->ai_addrlen, host, sizeof host, NULL, 0, NI_NUMERICHOST) == 0)
            snprintf(s->addresses[s->address_count++], sizeof s->addresses[0],
                     a->ai_family == AF_INET6 ? "[%s]:%u" : "%s:%u", host, name->port);
    }
    freeaddrinfo(list);
}

static void resolve_all(struct nodei_seeds *s)
{
    s->address_count = 0;
    for (size_t i = 0; i < s->name_count; i++)
        resolve_name(s, &s->names[i]);
}

static void publish_addresses(const struct nodei_seeds *s)
{
    struct base_slice addresses[REPL_RESOLVED_SEEDS_MAX];
    for (size_t i = 0; i < s->address_count; i++)
        addresses[i] = base_slice_str(s->addresses[i]);
    repl_set_resolved_seeds(s->cluster->repl, addresses, s->address_count);
}

static void release_seeds(struct nodei_seeds *s)
{
    if (atomic_fetch_sub(&s->refs, 1) == 1)
        free(s);
}

static void *run_lookup(void *ctx)
{
    resolve_all(ctx);
    release_seeds(ctx);
    return NULL;
}

/* Starts a detached thread that resolves all names. Returns false if it cannot be started. */
static bool start_lookup(struct nodei_seeds *s)
{
    pthread_t thread;
    struct base_err err = {0};
    atomic_store(&s->refs, 2);
    const int rc = node_thread_start(&thread, "ringlet-seeds", STACK_SIZE, run_lookup, s, &err);
    if (rc != BASE_OK && !s->lacks_thread)
        base_logf(s->cluster->node->log, BASE_LOG_WARN, "resolve the seeds: %s", err.text);
    s->lacks_thread = rc != BASE_OK;
    if (rc != BASE_OK) {
        atomic_store(&s->refs, 1);
        return false;
    }
    pthread_detach(thread);
    return true;
}

/* Starts a lookup if replication needs seeds, or publishes the result of the lookup once it has
 * ended. */
static void on_timer(struct net_timer *timer)
{
    struct nodei_seeds *s = BASE_CONTAINER(timer, struct nodei_seeds, timer);
    if (!s->awaits_lookup) {
        s->awaits_lookup = repl_needs_seeds(s->cluster->repl) && start_lookup(s);
    } else if (atomic_load(&s->refs) == 1) {
        s->awaits_lookup = false;
        publish_addresses(s);
    }
    net_loop_arm(s->cluster->loop, timer, s->awaits_lookup ? POLL_NS : INTERVAL_NS);
}

static int format_seed(const struct node_endpoint *seed, struct base_arena *arena,
                       struct base_slice *out, struct base_err *err)
{
    char text[RING_ADDRESS_LEN_MAX + 1];
    snprintf(text, sizeof text, strchr(seed->host, ':') ? "[%s]:%u" : "%s:%u", seed->host,
             seed->port);
    const int rc = base_arena_copy(arena, base_slice_str(text), out);
    return rc == BASE_OK ? rc : base_err_no_memory(err, "seeds");
}

/* Parses the `seeds` option into `seeds`. An entry without a port gets `storage_port`. */
static int parse_seeds(const struct node_settings *settings, struct base_arena *arena,
                       struct base_slice *seeds, size_t *count, struct base_err *err)
{
    const char *text = settings->seeds;
    while (*(text += strspn(text, ", "))) {
        char entry[RING_ADDRESS_LEN_MAX + 1];
        struct node_endpoint seed = {
            .port = (uint16_t)(settings->storage_port ? settings->storage_port : 7000)};
        const size_t len = strcspn(text, ", ");

        if (len >= sizeof entry)
            return base_err_set(err, BASE_E_CONFIG, "seeds: an address in \"%s\" is too long",
                                text);
        memcpy(entry, text, len);
        entry[len] = 0;
        text += len;

        const char *address = strncmp(entry, "http://", 7) == 0    ? entry + 7
                              : strncmp(entry, "https://", 8) == 0 ? entry + 8
                                                                   : entry;
        if (net_address_parse(address, seed.host, &seed.port, err) != BASE_OK)
            return base_err_wrap(err, BASE_E_CONFIG, "seeds");
        BASE_TRY(format_seed(&seed, arena, &seeds[(*count)++], err));
    }
    return BASE_OK;
}

int nodei_seeds_list(const struct node *node, struct base_arena *arena, struct base_slice **out,
                     size_t *count, struct base_err *err)
{
    const struct node_location *location = node->location;
    const size_t capacity =
        location ? location->endpoint_count : strlen(node->settings.seeds) / 2 + 1;
    *count = 0;
    *out = base_arena_alloc(arena, capacity * sizeof **out);
    if (!*out)
        return base_err_no_memory(err, "seeds");
    if (!location)
        return parse_seeds(&node->settings, arena, *out, count, err);
    for (; *count < location->endpoint_count; ++*count)
        BASE_TRY(format_seed(&location->endpoints[*count], arena, &(*out)[*count], err));
    return BASE_OK;
}

int nodei_seeds_open(struct node_cluster *cluster, const struct base_slice *seeds, size_t count,
                     struct base_err *err)
{
    struct nodei_seeds *s = cluster->seeds = calloc(1, sizeof *s);
    if (!s)
        return base_err_no_memory(err, "seeds");

    s->cluster = cluster;
    s->timer.fired = on_timer;
    atomic_init(&s->refs, 1);

    /* Only the host names of other machines need to be resolved. */
    for (size_t i = 0; i < count && s->name_count < NAMES_MAX; i++) {
        char text[RING_ADDRESS_LEN_MAX + 1];
        struct name *name = &s->names[s->name_count];
        snprintf(text, sizeof text, "%.*s", BASE_SLICE_ARG(seeds[i]));
        s->name_count += net_address_parse(text, name->host, &name->port, NULL) == BASE_OK &&
                         !net_address_is_numeric(name->host) &&
                         !net_address_is_loopback(name->host) &&
                         strcmp(text, cluster->address) != 0;
    }

    /* A new member must know whether a name stands for itself. A client need not wait. */
    if (s->name_count && !cluster->node->coordinator_only &&
        repl_ring(cluster->repl)->member_count == 0) {
        resolve_all(s);
        publish_addresses(s);
    }
    return BASE_OK;
}

void nodei_seeds_watch(struct node_cluster *cluster)
{
    if (cluster->seeds && cluster->seeds->name_count)
        net_loop_arm(cluster->loop, &cluster->seeds->timer, 0);
}

void nodei_seeds_close(struct node_cluster *cluster)
{
    if (!cluster->seeds)
        return;
    net_loop_disarm(cluster->loop, &cluster->seeds->timer);
    release_seeds(cluster->seeds);
    cluster->seeds = NULL;
}
