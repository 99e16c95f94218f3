/* Adaptation of generated SELECTs to the server's guardrails. An SQL user does not choose page
 * sizes, IN lists or ALLOW FILTERING, so a refusal of those must not fail the query. The limits are
 * learned from the error messages, which Apache Cassandra and Ringlet share. The settings would not
 * do, because they may be unreadable and do not show whether the role is exempt. */
#include "features/driver/driver_private.h"

/* Lowers *limit to `value`. Returns true if that changed it. */
static bool lower(uint32_t *limit, uint32_t value)
{
    const bool is_lower = value < *limit;
    *limit = is_lower ? value : *limit;
    return is_lower;
}

struct driveri_select_limits driveri_get_select_limits(struct driveri_client *f)
{
    struct driveri_select_limits limits = {.page_rows = INT32_MAX, .in_values = DRIVERI_KEYS_AHEAD};
    if (BASE_LIKELY(!atomic_load(&f->has_select_limits)))
        return limits;
    pthread_mutex_lock(&f->pool.mutex);
    limits = f->select_limits;
    pthread_mutex_unlock(&f->pool.mutex);
    return limits;
}

bool driveri_learn_guardrail(struct driveri_client *f, const char *text,
                             struct driveri_select_limits *limits)
{
    uint32_t limit;
    const enum driver_server_error error = driver_classify_error(text, &limit);
    bool has_changed = false;

    if (error == DRIVER_ERROR_IN_VALUES) {
        while (limit & (limit - 1)) /* IN lists are padded to a power of two. */
            limit &= limit - 1;
        has_changed = lower(&limits->in_values, limit);
    } else if (error == DRIVER_ERROR_PAGE_SIZE) {
        has_changed = lower(&limits->page_rows, limit);
    } else if (error == DRIVER_ERROR_FILTERING && !limits->forbids_filtering) {
        has_changed = limits->forbids_filtering = true;
    }
    if (!has_changed)
        return false;

    /* This may overwrite what another thread has just learned, which is then learned again. */
    pthread_mutex_lock(&f->pool.mutex);
    f->select_limits = *limits;
    atomic_store(&f->has_select_limits, true);
    pthread_mutex_unlock(&f->pool.mutex);
    return true;
}

/* A page can have too many bytes, or too many tombstones. Before version 5, the protocol does not
 * distinguish the second from other failures of a replica. */
bool driveri_shrink_failed_page(int rc, const struct driver_reply *reply, int32_t *page_size)
{
    const bool has_failed =
        rc == BASE_E_TIMEOUT && reply->is_error && reply->error.code == CQL_ERROR_READ_FAILURE;
    if (*page_size <= 1 || !(rc == BASE_E_LIMIT || has_failed))
        return false;

    *page_size = (*page_size + 7) / 8;
    return true;
}
