/* Configuration, life cycle and statistics of internode messaging. The outbound side is in client.c
 * and the inbound side in server.c.
 *
 * Invariants:
 * 1. Requests and replies produced during a loop iteration are sent at its end. One hook flushes
 *    both.
 * 2. The user's callbacks run on the loop, never from within net_internode_send(),
 *    net_internode_reply() or net_internode_drop(). */
#include "base/log.h"
#include "net/internode/internode_private.h"

static void on_flush(struct net_hook *hook)
{
    struct net_internode *internode = BASE_CONTAINER(hook, struct net_internode, flush);
    neti_inbound_posts_flush(internode);
    neti_peers_flush(internode);
}

static void on_batch_timer(struct net_timer *timer)
{
    neti_peers_flush(BASE_CONTAINER(timer, struct net_internode, batch_timer));
}

static void on_reply_timer(struct net_timer *timer)
{
    neti_inbound_posts_flush(BASE_CONTAINER(timer, struct net_internode, reply_timer));
}

uint64_t neti_now(const struct net_internode *internode)
{
    return net_loop_now(internode->config.loop).ns;
}

void neti_warn_rate_limited(struct net_internode *internode, const char *what, const char *detail)
{
    uint64_t now_ns = neti_now(internode);
    if (internode->last_warning_ns && now_ns - internode->last_warning_ns < NETI_WARN_INTERVAL_NS) {
        internode->suppressed_warnings++;
        return;
    }
    if (internode->suppressed_warnings)
        base_logf(internode->config.log, BASE_LOG_WARN,
                  "internode: %s: %s (%llu earlier warnings suppressed)", what, detail,
                  (unsigned long long)internode->suppressed_warnings);
    else
        base_logf(internode->config.log, BASE_LOG_WARN, "internode: %s: %s", what, detail);
    internode->last_warning_ns = now_ns;
    internode->suppressed_warnings = 0;
}

void net_internode_config_init(struct net_internode_config *config)
{
    *config = (struct net_internode_config){
        .versions = BASE_VERSIONS,
        .cluster_name = "",
        .frame_size_max = (16u << 20) + 4096,
        .body_size_max = 32u << 20,
        .queue_bytes_max = 16u << 20,
        .inbound_bytes_max = 64u << 20,
        .gather_bytes = 64u << 10,
        .posts_max = 8,
        .connect_timeout_ns = 2000000000u,
    };
}

/* Replaces *string, unless it is NULL, with a copy that *owned owns. */
static int copy_string(const char **string, char **owned)
{
    if (!*string)
        return BASE_OK;
    *owned = strdup(*string);
    *string = *owned;
    return *owned ? BASE_OK : BASE_E_NOMEM;
}

static int check_config(const struct net_internode_config *config, struct base_err *err)
{
    BASE_ASSERT(config->loop && config->random && config->credential);
    BASE_ASSERT(config->on_request && config->on_reply && config->on_undelivered &&
                config->on_unanswered);
    if (strlen(config->cluster_name) > 255)
        return base_err_set(err, BASE_E_CONFIG, "cluster_name must be at most 255 bytes long");
    BASE_ASSERT(config->token.len <= NET_CREDENTIAL_LEN_MAX);
    if (config->posts_max == 0 || config->body_size_max > UINT32_MAX ||
        config->frame_size_max + NETI_FRAME_HEADER > config->body_size_max)
        return base_err_set(
            err, BASE_E_CONFIG,
            "invalid internode limits: a message of %zu bytes does not fit in a body of %zu bytes",
            config->frame_size_max, config->body_size_max);
    return BASE_OK;
}

int net_internode_open(const struct net_internode_config *config, struct net_internode **out,
                       struct base_err *err)
{
    *out = NULL;
    BASE_TRY(check_config(config, err));

    struct net_internode *internode = calloc(1, sizeof *internode);
    if (!internode)
        return base_err_no_memory(err, "internode");

    struct net_internode_config *own = &internode->config;
    *own = *config;

    neti_sessions_init(&internode->sessions);
    internode->flush.run = on_flush;
    internode->batch_timer.fired = on_batch_timer;
    internode->reply_timer.fired = on_reply_timer;

    int rc = BASE_OK;
    const char **strings[] = {&own->cluster_name, &own->tls.certificate, &own->tls.key,
                              &own->tls.ca};
    _Static_assert(BASE_COUNT(strings) == BASE_COUNT(internode->strings),
                   "a place for each string");
    for (size_t i = 0; i < BASE_COUNT(strings) && rc == BASE_OK; i++)
        rc = copy_string(strings[i], &internode->strings[i]);

    if (rc == BASE_OK)
        rc = net_http_client_new(own->loop, &internode->http, err);
    if (rc != BASE_OK) {
        net_internode_close(internode);
        return base_err_set(err, rc, "internode: out of memory");
    }

    *out = internode;
    return BASE_OK;
}

void net_internode_reject_inbound(struct net_internode *internode)
{
    internode->rejects_inbound = true;
}

void net_internode_close(struct net_internode *internode)
{
    if (!internode)
        return;
    neti_inbound_posts_flush(internode); /* send the last replies */
    BASE_ASSERT(internode->inbound_post_count == 0);
    neti_peers_free(internode);
    net_http_client_free(internode->http);
    net_loop_cancel_hook(internode->config.loop, &internode->flush);
    net_loop_disarm(internode->config.loop, &internode->batch_timer);
    net_loop_disarm(internode->config.loop, &internode->reply_timer);
    neti_sessions_fini(&internode->sessions);
    for (size_t i = 0; i < BASE_COUNT(internode->strings); i++)
        free(internode->strings[i]);
    free(internode);
}

void net_internode_end_sessions(struct net_internode *internode)
{
    neti_sessions_fini(&internode->sessions);
}

/* Returns the time at which the queue's first one-way message was queued, if that is earlier than
 * `oldest_ns`, and otherwise `oldest_ns`. */
static uint64_t find_oldest_notice(const struct neti_queue *queue, uint64_t oldest_ns)
{
    const struct neti_outbound_request *q = queue->first;
    while (q && !(q->message.flags & BASE_MESSAGE_ONE_WAY))
        q = q->next;
    return q && q->queued_ns < oldest_ns ? q->queued_ns : oldest_ns;
}

bool net_internode_is_sending_notices(const struct net_internode *internode, uint64_t age_max_ns)
{
    for (const struct neti_peer *peer = internode->peers; peer; peer = peer->next) {
        uint64_t oldest_ns = UINT64_MAX;
        for (size_t i = 0; i < NET_INTERNODE_LANES; i++) {
            const struct neti_post *post;
            oldest_ns = find_oldest_notice(&peer->lanes[i].queue, oldest_ns);
            LIST_FOREACH (post, &peer->lanes[i].in_flight, link)
                oldest_ns = find_oldest_notice(&post->frames, oldest_ns);
        }
        if (oldest_ns != UINT64_MAX && neti_now(internode) - oldest_ns < age_max_ns)
            return true;
    }
    return false;
}

void net_internode_get_stats(const struct net_internode *internode,
                             struct net_internode_stats *stats)
{
    *stats = internode->stats;
}
