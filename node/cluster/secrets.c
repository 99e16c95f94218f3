/* Cluster secrets and their rotation without downtime. The new secret is added as the second line
 * of each node's file, then moved to the first line, and finally the old one is removed
 * (docs/cluster.md). When a secret is removed, peers must repeat the handshake, and are refused
 * if they have no other valid secret. Every change also replaces the node's token, which a copy of
 * the data directory would reveal. */
#include "base/log.h"
#include "node/cluster/cluster.h"

#define RELOAD_INTERVAL_NS UINT64_C(1000000000)

/* Gives a member a token that belongs to the current secrets. The old token is invalid even if
 * this fails. */
static int renew_token(struct node_cluster *cluster, struct base_err *err)
{
    struct nodei_secrets *s = &cluster->secrets;
    const struct node *node = cluster->node;
    if (node->coordinator_only)
        return BASE_OK;

    const int rc = net_token_open(node->dir, &s->known, node->random, cluster->token, err);
    if (rc != BASE_OK && !s->is_token_unsaved)
        base_logf(node->log, BASE_LOG_WARN, "the node has no usable token: %s", base_err_text(err));
    s->is_token_unsaved = rc != BASE_OK;
    return rc;
}

int nodei_secrets_open(struct node_cluster *cluster, struct base_err *err)
{
    struct nodei_secrets *s = &cluster->secrets;
    const char *path = cluster->node->settings.cluster_secret_file;
    if (path[0]) {
        s->stamp = net_file_stamp_read(path);
        BASE_TRY(net_secrets_read(path, &s->known, err));
    }

    /* With a full disk, the secret serves until reload_timer() has saved the token. */
    const int rc = renew_token(cluster, err);
    if (rc != BASE_E_NOSPACE || !path[0])
        return rc;
    base_err_clear(err);
    return BASE_OK;
}

/* Returns true if a secret of `before` is missing from `now`. */
static bool is_any_removed(const struct net_secrets *before, const struct net_secrets *now)
{
    for (size_t i = 0; i < NET_SECRETS; i++) {
        bool is_present = before->len[i] == 0;
        for (size_t k = 0; k < NET_SECRETS; k++)
            is_present |= before->len[i] == now->len[k] &&
                          memcmp(before->text[i], now->text[k], now->len[k]) == 0;
        if (!is_present)
            return true;
    }
    return false;
}

/* Reloads the secret file if it has changed. Ends all peer sessions if a secret has been
 * removed. */
static void reload_timer(struct net_timer *timer)
{
    struct node_cluster *cluster = BASE_CONTAINER(timer, struct node_cluster, secrets.reload_timer);
    struct nodei_secrets *s = &cluster->secrets;
    const char *path = cluster->node->settings.cluster_secret_file;
    const struct net_file_stamp stamp = net_file_stamp_read(path);
    struct net_secrets fresh;
    struct base_err err = {0};

    net_loop_arm(cluster->loop, timer, RELOAD_INTERVAL_NS);
    if (s->is_token_unsaved)
        renew_token(cluster, &err);
    if (net_file_stamp_equal(&stamp, &s->stamp))
        return;

    const int rc = net_secrets_read(path, &fresh, &err);
    if (rc != BASE_E_IO && rc != BASE_E_NOMEM) /* possibly transient: the next check retries */
        s->stamp = stamp;
    if (rc != BASE_OK) {
        base_logf(cluster->node->log, BASE_LOG_WARN,
                  "cannot reload the cluster secret, keeping the current one: %s", err.text);
        return;
    }

    bool ends_sessions = is_any_removed(&s->known, &fresh);
    s->known = fresh;
    explicit_bzero(&fresh, sizeof fresh);
    renew_token(cluster, &err);
    if (ends_sessions)
        net_internode_end_sessions(cluster->internode);
    base_logf(cluster->node->log, BASE_LOG_INFO, "reloaded the cluster secret: %s",
              s->known.len[1] ? "a second secret is also accepted" : "no other secret is accepted");
}

void nodei_secrets_watch(struct node_cluster *cluster)
{
    cluster->secrets.reload_timer.fired = reload_timer;
    if (cluster->node->settings.cluster_secret_file[0])
        net_loop_arm(cluster->loop, &cluster->secrets.reload_timer, RELOAD_INTERVAL_NS);
}

void nodei_secrets_close(struct node_cluster *cluster)
{
    net_loop_disarm(cluster->loop, &cluster->secrets.reload_timer);
    explicit_bzero(&cluster->secrets.known, sizeof cluster->secrets.known);
}

bool node_request_has_cluster_secret(const struct node *node,
                                     const struct net_http_request *request)
{
    const struct node_cluster *cluster = node->cluster;
    struct base_slice header = net_http_header(request, "Authorization");
    if (!cluster || !base_slice_take_prefix(&header, "Bearer ") || !header.len)
        return false;

    const struct net_secrets *known = &cluster->secrets.known;
    bool matches_any = false;
    for (size_t i = 0; i < NET_SECRETS; i++)
        matches_any |=
            base_slice_equal_in_constant_time(header, base_slice(known->text[i], known->len[i]));
    return matches_any;
}
