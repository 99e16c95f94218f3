/* Consistency levels: how many replicas must respond, and whether enough of them are alive
 * (Cassandra: ConsistencyLevel, ReplicaPlans.assureSufficientLiveReplicas).
 *
 * Invariants:
 *  1. The requirement derives from the replication factor, not from the number of members. A
 *     cluster that is too small for it is unavailable.
 *  2. A write to a pending range (one that is moving to new replicas, `range->move`) must meet its
 *     level among both the previous and the future replicas, so a later read of either set sees it.
 *     Each set's requirement derives from its size, because the replication options describe only
 *     the future replicas. (Cassandra instead waits for one more acknowledgment per pending
 *     replica, which means all three when the factor goes from 1 to 3.)
 *  3. At a local level such as LOCAL_QUORUM, one of those two sets may have no replica in the local
 *     data centre, for example while that data centre is being added. The set's replicas in all
 *     data centres then count. Otherwise a write could be acknowledged by new replicas alone, and
 *     be lost with them before it is copied.
 *  4. A set that has lost members may keep an acknowledged write on a minority of the others. Reads
 *     and Paxos rounds then need ring_set_quorum() of it. A plain write needs only a majority. */
#include "base/consistency.h"
#include "replication/core/core.h"
#include "replication/replication.h"
#include "ring/members.h"

static unsigned quorum_of(unsigned rf)
{
    return rf / 2 + 1;
}

static unsigned each_quorum_of(const struct ring_placement *placement)
{
    unsigned n = 0;
    for (size_t i = 0; i < placement->dc_count; i++)
        n += quorum_of(placement->dcs[i].rf);
    return n;
}

int repli_get_requirement(const struct repl *repl, const struct ring_placement *placement,
                          int consistency, bool is_write, struct repli_requirement *out,
                          struct base_err *err)
{
    *out =
        (struct repli_requirement){.consistency = consistency, .required = 1, .is_write = is_write};
    if (consistency < BASE_CL_ANY || consistency > BASE_CL_LOCAL_ONE) {
        *out = (struct repli_requirement){0};
        return base_err_set(err, BASE_E_INVALID, "invalid consistency level %d", consistency);
    }

    switch ((enum base_consistency)consistency) {
    case BASE_CL_ANY:
        if (is_write)
            return BASE_OK;
        *out = (struct repli_requirement){0};
        return base_err_set(err, BASE_E_INVALID,
                            "ANY ConsistencyLevel is only supported for writes");

    case BASE_CL_ONE:
        return BASE_OK;
    case BASE_CL_TWO:
        out->required = 2;
        return BASE_OK;
    case BASE_CL_THREE:
        out->required = 3;
        return BASE_OK;

    case BASE_CL_QUORUM:
        out->required = quorum_of(placement->rf_total);
        return BASE_OK;
    case BASE_CL_ALL:
        out->required = placement->rf_total;
        return BASE_OK;

    case BASE_CL_LOCAL_ONE:
        out->local_only = true;
        return BASE_OK;
    case BASE_CL_LOCAL_QUORUM:
        out->local_only = true;
        out->required = quorum_of(ring_placement_rf(placement, repl->config.dc));
        return BASE_OK;

    case BASE_CL_EACH_QUORUM: /* equals QUORUM if the strategy has no data centres */
        out->each_dc = placement->per_dc;
        out->required =
            placement->per_dc ? each_quorum_of(placement) : quorum_of(placement->rf_total);
        return BASE_OK;

    case BASE_CL_SERIAL:
    case BASE_CL_LOCAL_SERIAL:
        if (is_write)
            break;
        /* A serial read needs only an ordinary quorum. A chosen lightweight transaction (LWT) has
         * been accepted by a majority, so every quorum includes a replica that accepted it. That
         * replica delays the read until it has written the value (replication/paxos/). */
        out->local_only = consistency == BASE_CL_LOCAL_SERIAL;
        out->required = quorum_of(out->local_only ? ring_placement_rf(placement, repl->config.dc)
                                                  : placement->rf_total);
        return BASE_OK;
    }

    *out = (struct repli_requirement){0};
    return base_err_set(err, BASE_E_INVALID,
                        "You must use conditional updates for serializable writes: %s is not a "
                        "valid consistency level for an unconditional write",
                        base_consistency_name(consistency));
}

struct repl_read_requirement repl_read_requirement(const struct repl *repl,
                                                   const struct ring_placement *placement,
                                                   int consistency)
{
    struct repli_requirement need;
    if (repli_get_requirement(repl, placement, consistency, false, &need, NULL) != BASE_OK)
        return (struct repl_read_requirement){0};
    return (struct repl_read_requirement){need.required, need.local_only ? repl->config.dc
                                                                         : (struct base_slice){0}};
}

/* Counts the members of `set`. If `dc` is not NULL, only those in that data centre count. If
 * `alive` is set, only live ones count. */
static unsigned count_replicas(const struct repl *repl, const struct ring_placement *placement,
                               const struct ring_set *set, const struct base_slice *dc, bool alive)
{
    unsigned n = 0;
    for (uint16_t i = 0; i < set->count; i++) {
        const struct ring_member *m = &placement->state->members[set->members[i]];
        n += (!dc || base_slice_equal(m->dc, *dc)) && (!alive || repl_is_alive(repl, m->host_id));
    }
    return n;
}

bool repli_spans_dcs(const struct ring_placement *placement, const struct ring_set *set)
{
    return set->count > 0 &&
           count_replicas(NULL, placement, set, &placement->state->members[set->members[0]].dc,
                          false) < set->count;
}

/* Returns the data centre in which the level must be met, or NULL if all replicas count (invariant
 * 3). */
static const struct base_slice *get_required_dc(const struct repl *repl,
                                                const struct repli_requirement *need,
                                                const struct ring_placement *placement,
                                                const struct ring_range *range,
                                                const struct ring_set *set)
{
    const struct base_slice *own = need->local_only ? &repl->config.dc : NULL;
    return own && range->move && set != &range->read &&
                   !count_replicas(repl, placement, set, own, false)
               ? NULL
               : own;
}

bool repli_counts_toward_level(const struct repl *repl, const struct repli_requirement *need,
                               const struct ring_placement *placement,
                               const struct ring_range *range, const struct ring_set *set,
                               uint16_t member)
{
    const struct base_slice *dc = get_required_dc(repl, need, placement, range, set);
    return !dc || base_slice_equal(placement->state->members[member].dc, *dc);
}

unsigned repli_count_required(const struct repl *repl, const struct repli_requirement *need,
                              const struct ring_placement *placement,
                              const struct ring_range *range, const struct ring_set *set,
                              const struct base_slice *dc)
{
    if (!range->move)
        return dc ? quorum_of(ring_placement_rf(placement, *dc)) : need->required;

    /* While the range moves, the level refers to the size of `set` instead of the replication
     * factor. */
    unsigned n = count_replicas(
        repl, placement, set, dc ? dc : get_required_dc(repl, need, placement, range, set), false);

    switch ((enum base_consistency)need->consistency) {
    case BASE_CL_TWO:
    case BASE_CL_THREE:
        return need->required < n ? need->required : n;
    case BASE_CL_ALL:
        return n;
    case BASE_CL_QUORUM:
    case BASE_CL_LOCAL_QUORUM:
    case BASE_CL_EACH_QUORUM:
    case BASE_CL_SERIAL:
    case BASE_CL_LOCAL_SERIAL:
        /* Safeguard NO_LARGER_QUORUM: Reads and Paxos rounds use the larger quorum of a set that
         * has lost several members. */
        return dc && n == 0 ? 0 : need->is_write ? quorum_of(n) : ring_set_quorum(set, n);
    case BASE_CL_ANY:
    case BASE_CL_ONE:
    case BASE_CL_LOCAL_ONE:
        break;
    }
    return 1;
}

unsigned repli_count_required_for_read(const struct repl *repl,
                                       const struct repli_requirement *need,
                                       const struct ring_placement *placement,
                                       const struct ring_range *range)
{
    unsigned n = 0;
    if (!range->move || !need->each_dc)
        return repli_count_required(repl, need, placement, range, &range->read, NULL);
    for (size_t i = 0; i < placement->dc_count; i++)
        n +=
            repli_count_required(repl, need, placement, range, &range->read, &placement->dcs[i].dc);
    return n ? n : 1;
}

/* Returns UNAVAILABLE if too few members of `set` are alive. Sets `required` and `alive` in
 * `outcome`. */
static int check_set_alive(const struct repl *repl, const struct repli_requirement *need,
                           const struct ring_placement *placement, const struct ring_range *range,
                           const struct ring_set *set, struct repl_outcome *outcome)
{
    const char *name = base_consistency_name(need->consistency);

    outcome->required = need->each_dc
                            ? need->required
                            : repli_count_required(repl, need, placement, range, set, NULL);
    outcome->alive = count_replicas(repl, placement, set,
                                    get_required_dc(repl, need, placement, range, set), true);
    if (need->consistency == BASE_CL_ANY)
        return BASE_OK; /* a hint is sufficient */

    for (size_t i = 0; need->each_dc && i < placement->dc_count; i++) {
        struct base_slice dc = placement->dcs[i].dc;
        unsigned required = repli_count_required(repl, need, placement, range, set, &dc),
                 alive = count_replicas(repl, placement, set, &dc, true);
        if (alive >= required)
            continue;
        outcome->required = required;
        outcome->alive = alive;
        return base_err_set(&outcome->err, BASE_E_UNAVAILABLE,
                            "Cannot achieve consistency level %s in DC %.*s: %u required, %u alive",
                            name, BASE_SLICE_ARG(dc), required, alive);
    }

    if (need->each_dc || outcome->alive >= outcome->required)
        return BASE_OK;

    const bool is_elsewhere =
        need->local_only && ring_placement_rf(placement, repl->config.dc) == 0;
    return base_err_set(&outcome->err, BASE_E_UNAVAILABLE,
                        "Cannot achieve consistency level %s: %u required, %u alive%s", name,
                        outcome->required, outcome->alive,
                        is_elsewhere
                            ? ". The keyspace has no replicas in this data centre; add some with "
                              "ALTER KEYSPACE, or use a level that is not local (in SQL, "
                              "ringlet_consistency('QUORUM'))"
                            : "");
}

int repli_check_alive(const struct repl *repl, const struct repli_requirement *need,
                      const struct ring_placement *placement, const struct ring_range *range,
                      bool is_write, struct repl_outcome *outcome)
{
    BASE_ASSERT(need->required > 0);
    outcome->consistency = need->consistency;
    if (!is_write || !range->move)
        return check_set_alive(repl, need, placement, range,
                               is_write ? &range->write : &range->read, outcome);
    BASE_TRY(check_set_alive(repl, need, placement, range, &range->move->from, outcome));
    return check_set_alive(repl, need, placement, range, &range->move->to, outcome);
}
