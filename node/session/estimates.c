/* Estimates for the planner (estimates.h). The owner of a standalone store computes them on demand.
 * Every other node keeps the last size report that its backend has delivered. */
#include "node/session/estimates.h"

#include <math.h>
#include <unistd.h>

#include "node/backend/backend.h"
#include "node/core/core.h"
#include "node/core/sizes.h"

enum { TIMEOUT_NS = 100000000, POLL_US = 100, URGENT_AGE_MS = 1000 };

enum node_distance node_get_distance(struct node *node)
{
    if (!node_is_standalone(node))
        return NODE_IN_CLUSTER;
    return node->backend == node->store_backend ? NODE_IN_PROCESS : NODE_IN_OTHER_PROCESS;
}

struct node_estimate node_estimate_size(struct node_session *session,
                                        const struct model_table *table,
                                        const struct model_index *index)
{
    struct node *node = session->node;
    struct lsm_size size = {0};
    struct node_table_ref ref;

    if (node_is_forked(node))
        return (struct node_estimate){0};

    if (node_get_distance(node) != NODE_IN_PROCESS) {
        while (node->sizes_awaited_ns && base_clock_mono(node->clock).ns < node->sizes_awaited_ns)
            usleep(POLL_US);
        size = nodei_find_size(node, table, index);
    } else if (nodei_store_enter(session, NULL) == BASE_OK) {
        if (node_table_find(session, table, &ref, NULL) == BASE_OK)
            size = lsm_estimate_size(ref.table, index ? index->id : 0, 1);
        node_leave_store(session);
    }

    /* A report may hold any numbers. */
    const double total = fmin(size.items, NODE_ESTIMATE_MAX);
    return (struct node_estimate){total, fmin(total, fmax(1, size.items / fmax(1, size.groups)))};
}

struct deadline {
    struct base_clock *clock;
    uint64_t ns;
};

static bool has_passed(void *ctx)
{
    const struct deadline *deadline = ctx;
    return base_clock_mono(deadline->clock).ns >= deadline->ns;
}

void node_refresh_estimates(struct node_session *session, unsigned age_ms)
{
    struct node *node = session->node;
    const struct node_backend *backend = node->backend;
    if (node_is_forked(node) || node->must_reconnect || !backend || !backend->request_sizes)
        return;

    const uint64_t now_ns = base_clock_mono(node->clock).ns;
    if (node->sizes_requested_ns && now_ns < node->sizes_requested_ns + age_ms * UINT64_C(1000000))
        return;
    node->sizes_requested_ns = now_ns;

    /* Only a coordinator-only node receives its report in the background. A time that is still set
     * means that the last request is unanswered, and then nobody waits again. */
    struct deadline deadline = {node->clock, now_ns + TIMEOUT_NS};
    if (node->cluster && node->coordinator_only && age_ms < URGENT_AGE_MS &&
        !node->sizes_awaited_ns)
        node->sizes_awaited_ns = deadline.ns;

    /* The others are interrupted at the deadline. Unlike a timeout, that marks no node as down. */
    bool (*interrupted)(void *) = session->interrupted;
    void *ctx = session->interrupt_ctx;
    node_session_on_interrupt(session, has_passed, &deadline);
    backend->request_sizes(session);
    node_session_on_interrupt(session, interrupted, ctx);
}
