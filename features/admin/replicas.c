/* Describes which replicas a read queries, for EXPLAIN QUERY PLAN. The placement is shared with the
 * event loop by reference. The requirements of each consistency level are looked up once, on the
 * loop's thread. */
#include <stdlib.h>

#include "base/consistency.h"
#include "features/admin/admin.h"
#include "model/schema/schema.h"
#include "node/cluster/service.h"
#include "replication/replication.h"

struct admin_replicas {
    const struct model_keyspace *keyspace; /* valid only during the call on the event loop */
    struct ring_placement *placement;
    struct repl_read_requirement needs[BASE_CL_LOCAL_ONE + 1]; /* indexed by consistency level */
};

/* Returns the placement's copy of the data centre name, which may outlive the node's copy. */
static struct base_slice find_placement_dc(const struct ring_placement *placement,
                                           struct base_slice dc)
{
    for (size_t i = 0; i < placement->state->member_count; i++)
        if (base_slice_equal(placement->state->members[i].dc, dc))
            return placement->state->members[i].dc;
    return (struct base_slice){0};
}

/* Acquires the keyspace's placement and records what each consistency level requires. Runs on the
 * event loop's thread. */
static void load_placement(void *ctx, struct repl *repl)
{
    struct admin_replicas *replicas = ctx;
    const struct ring_placement *placement = repl_placement(repl, replicas->keyspace->name);
    if (!placement)
        return;
    replicas->placement = ring_placement_acquire((struct ring_placement *)(uintptr_t)placement);
    for (int level = 0; level <= BASE_CL_LOCAL_ONE; level++) {
        replicas->needs[level] = repl_read_requirement(repl, placement, level);
        replicas->needs[level].dc = find_placement_dc(placement, replicas->needs[level].dc);
    }
}

int admin_replicas_open(struct node *node, const struct model_keyspace *keyspace,
                        struct admin_replicas **out, struct base_err *err)
{
    *out = NULL;
    if (!node_is_clustered(node))
        return BASE_OK;
    struct admin_replicas *replicas = calloc(1, sizeof *replicas);
    if (!replicas)
        return base_err_no_memory(err, NULL);
    replicas->keyspace = keyspace;
    int rc = node_run_on_loop(node, load_placement, replicas, err);
    if (rc == BASE_OK && replicas->placement) {
        *out = replicas;
        return BASE_OK;
    }
    free(replicas);
    return rc;
}

void admin_replicas_close(struct admin_replicas *replicas)
{
    if (replicas)
        ring_placement_release(replicas->placement);
    free(replicas);
}

/* Returns the number of the range's replicas that count towards the consistency level. If `out` is
 * not NULL, also appends their addresses to it. */
static unsigned put_members(const struct ring_placement *placement, const struct ring_range *range,
                            const struct repl_read_requirement *need, struct base_buf *out)
{
    unsigned count = 0;
    for (uint16_t i = 0; i < range->read.count; i++) {
        const struct ring_member *member = &placement->state->members[range->read.members[i]];
        if (need->dc.len && !base_slice_equal(member->dc, need->dc))
            continue;
        if (out)
            base_buf_addf(out, "%s%.*s", count ? ", " : "", BASE_SLICE_ARG(member->address));
        count++;
    }
    return count;
}

int admin_replicas_describe(const struct admin_replicas *replicas, int consistency,
                            const int64_t *token, struct base_buf *out)
{
    const struct ring_placement *placement = replicas->placement;
    const struct repl_read_requirement *need = &replicas->needs[consistency];
    BASE_ASSERT(consistency >= BASE_CL_ANY && consistency <= BASE_CL_LOCAL_ONE);
    if (need->count == 0)
        return BASE_OK;
    const struct ring_range *range = ring_placement_find(placement, token ? *token : 0);
    unsigned count = put_members(placement, range, need, NULL);
    if (!token)
        return base_buf_printf(out, " asks %u of the %u replicas of each partition", need->count,
                               count);
    base_buf_add_str(out, " asks ");
    if (need->count < count)
        base_buf_addf(out, "%u of ", need->count);
    (void)put_members(placement, range, need, out);
    return base_buf_end(out);
}
