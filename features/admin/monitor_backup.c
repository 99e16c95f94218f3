/* The monitor's check of a continuous backup (monitor.h). A member may have missed points, or the
 * end of following. While its own record is late, it therefore asks one other member in each sample
 * and adopts a newer record. It reports the backup only after several such samples. */
#include <stdio.h>

#include "base/assert_locked.h"
#include "base/scoped.h"
#include "features/admin/monitor.h"
#include "features/admin/render/render.h"

/* A point is late after two intervals and SLACK_S. */
enum { SLACK_S = 40, INQUIRY_COUNT = 10, INQUIRY_TIMEOUT_MS = 1000, RESPONSE_SIZE_MAX = 16 << 20 };

/* The record takes effect even if it cannot be stored. */
static int store(struct admini_monitor *m, struct admini_following following, struct base_err *err)
{
    BASE_ASSERT_LOCKED(&m->record_mutex);

    pthread_mutex_lock(&m->mutex);
    m->following = following;
    pthread_mutex_unlock(&m->mutex);
    return cat_local_put(m->node->catalog, BACKUP_FOLLOWING_KEY,
                         base_slice(&following, sizeof following), err);
}

int admini_record_following(struct node *node, int64_t time_s, int64_t interval_s,
                            struct base_err *err)
{
    struct admini_monitor *m = admini_monitor_find(node);
    if (!m)
        return BASE_OK;

    /* The end must be newer than a point of the same second. */
    const int64_t now_s = node_now_s(node);
    const bool only_expects = interval_s && !time_s;
    time_s = !interval_s ? now_s + 1 : time_s && time_s < now_s ? time_s : now_s;

    pthread_mutex_lock(&m->record_mutex);
    const int rc = only_expects && m->following.interval_s
                       ? BASE_OK
                       : store(m, (struct admini_following){time_s, interval_s}, err);
    pthread_mutex_unlock(&m->record_mutex);
    return rc;
}

static void ask_member(struct admini_monitor *m, const struct admini_member *member)
{
    char url[RING_ADDRESS_LEN_MAX + 80], host_id[37];
    base_uuid_print(member->host_id, host_id);
    snprintf(url, sizeof url, "http%s://%.*s/api/v1/info?host_id=%s",
             m->node->settings.internode_encryption ? "s" : "", BASE_SLICE_ARG(member->address),
             host_id);
    struct net_http_call call = {.method = "GET",
                                 .url = url,
                                 .tls = node_cluster_get_tls_config(&m->node->settings),
                                 .timeout_ms = INQUIRY_TIMEOUT_MS,
                                 .body_size_max = RESPONSE_SIZE_MAX};
    base_buf_init(&call.response_body, RESPONSE_SIZE_MAX);

    const bool has_replied = net_http_fetch(&call, NULL) == BASE_OK && call.status == 200;
    const struct base_slice json =
        has_replied ? base_buf_view(&call.response_body) : BASE_SLICE_LIT("{}");
    const double time_s = admini_get_number(json, "follow_timestamp_seconds"),
                 interval_s = admini_get_number(json, "follow_interval_seconds");
    base_buf_fini(&call.response_body);

    pthread_mutex_lock(&m->record_mutex);
    if (time_s > (double)m->following.time_s && time_s < (double)(node_now_s(m->node) + SLACK_S) &&
        interval_s >= 0 && interval_s <= INT32_MAX)
        (void)store(m, (struct admini_following){(int64_t)time_s, (int64_t)interval_s}, NULL);
    pthread_mutex_unlock(&m->record_mutex);
}

void admini_sample_following(struct admini_monitor *m)
{
    pthread_mutex_lock(&m->mutex);
    const int64_t age_s = node_now_s(m->node) - m->following.time_s;
    const bool is_late = m->following.interval_s && age_s > 2 * m->following.interval_s + SLACK_S;
    pthread_mutex_unlock(&m->mutex);

    m->late_count = is_late ? m->late_count + 1 : 0;
    if (m->late_count > INQUIRY_COUNT)
        base_degraded_add(&m->next.report, BASE_DEGRADED_BACKUP_STALLED,
                          "the continuous backup has stored no complete point for %lld s",
                          (long long)age_s);

    /* Each member goes round the others, from its own place on. */
    BASE_AUTO_FREE struct admini_snapshot *view = is_late ? calloc(1, sizeof *view) : NULL;
    if (!view)
        return;

    if (admini_snapshot_open(m->node, view, NULL) == BASE_OK) {
        const size_t own = (size_t)ring_member_find(view->ring, m->node->identity.host_id);
        for (size_t i = 0; i < view->member_count; i++) {
            const struct admini_member *member =
                &view->members[(own + m->asked_count++) % view->member_count];
            if (!member->self && member->info.alive) {
                ask_member(m, member);
                break;
            }
        }
    }
    admini_snapshot_close(view);
}
