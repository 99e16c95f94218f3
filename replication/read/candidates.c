/* Replica selection. Lists the live replicas that a fetch may contact, nearest and least loaded
 * first (replication/gossip/snitch.c). */
#include "base/consistency.h"
#include "replication/gossip/gossip.h"
#include "replication/read/read_private.h"
#include "replication/replication.h"
#include "ring/members.h"

/* Streaming proceeds without a departing replica (one that loses the range) only when it has been
 * down for this long. A node that has just started considers all its peers down until it hears from
 * them, and would otherwise skip live replicas. */
#define DEPARTING_DOWN_NS UINT64_C(5000000000)

bool repli_fetch_reserve_members(struct repli_fetch *f, size_t count)
{
    return base_array_reserve((void **)&f->members, &f->member_cap, count, sizeof *f->members) ==
           BASE_OK;
}

/* Moves the best quorum of each data centre ahead of all other candidates, for EACH_QUORUM. */
static void move_quorums_to_front(struct repli_fetch *f, const struct repli_requirement *need,
                                  const struct ring_placement *placement,
                                  const struct ring_range *range)
{
    const struct ring_member *members = f->repl->ring->members;
    size_t front = 0;
    for (size_t i = 0; i < f->member_count; i++) {
        struct base_slice dc = members[f->members[i]].dc;
        unsigned have = 0;
        for (size_t j = 0; j < front; j++)
            have += base_slice_equal(members[f->members[j]].dc, dc);
        if (have >= repli_count_required(f->repl, need, placement, range, &range->read, &dc))
            continue;
        uint16_t member = f->members[i];
        memmove(f->members + front + 1, f->members + front, (i - front) * sizeof *f->members);
        f->members[front++] = member;
    }
}

/* A conditional write is written at its level before it is acknowledged if the range's write set
 * spans data centres (repli_round_must_write_first()). The rule for LOCAL_QUORUM tests the read set
 * instead. That gains a second data centre only when streaming has ended, and streaming waits for
 * the values that were acknowledged without having been written. */
bool repli_read_skips_paxos_wait(const struct repl_read *read,
                                 const struct ring_placement *placement,
                                 const struct ring_range *range)
{
    if (read->is_catch_up)
        return true;
    if (read->copies || read->cmd->unrepaired_s)
        return false;
    if (read->consistency == BASE_CL_LOCAL_QUORUM)
        return repli_spans_dcs(placement, &range->read) && !read->table->options.transactional;
    return read->consistency == BASE_CL_ONE || read->consistency == BASE_CL_LOCAL_ONE;
}

int repli_fetch_select_candidates(struct repli_fetch *f, const struct repl_read *read,
                                  const struct repli_requirement *need,
                                  const struct ring_placement *placement,
                                  const struct ring_range *range)
{
    const struct ring_set *set = &range->read;
    struct repl *repl = f->repl;
    const bool needs_all_writes = read->compares_live || ((read->copies || !read->is_repair) &&
                                                          need->consistency != BASE_CL_ONE &&
                                                          need->consistency != BASE_CL_LOCAL_ONE);

    f->member_count = f->required_max = 0;
    f->omits_replicas = false;
    f->repaired_s = placement->repaired_s;
    f->each_dc = need->each_dc;
    f->skips_paxos_wait = repli_read_skips_paxos_wait(read, placement, range);

    if (!repli_fetch_reserve_members(f, range->write.count)) /* leaves room for pending replicas */
        return BASE_E_NOMEM;
    for (size_t i = 0; i < set->count; i++) {
        uint16_t member = set->members[i];
        if (read->replica && i != (read->replica - 1) % set->count)
            continue;
        const struct ring_member *m = &repl->ring->members[member];
        if (need->local_only && !base_slice_equal(m->dc, repl->config.dc)) {
            /* The repair of rolled-back replicas waits for their acceptors to catch up. */
            f->omits_replicas |= needs_all_writes && !m->gone && !read->is_catch_up;
            continue;
        }

        f->required_max += needs_all_writes && !m->gone;
        if (repl_is_alive(repl, m->host_id))
            f->members[f->member_count++] = member;
    }

    repli_snitch_sort(repl, f->members, f->member_count);
    repli_fetch_plan_move(f, read, need, placement, range->move);
    if (need->each_dc)
        move_quorums_to_front(f, need, placement, range);
    return BASE_OK;
}

void repli_fetch_restrict_to_dc(struct repli_fetch *f, struct base_uuid host_id)
{
    const struct ring_member *members = f->ring->members;
    const struct base_slice dc = members[ring_member_find(f->ring, host_id)].dc;
    size_t kept = f->next_member > f->required ? f->next_member : f->required;
    for (size_t i = kept; i < f->member_count; i++)
        if (base_slice_equal(members[f->members[i]].dc, dc))
            f->members[kept++] = f->members[i];
    f->member_count = kept < f->member_count ? kept : f->member_count;
}

static bool is_long_down(const struct repl *repl, const struct ring_member *member)
{
    if (repl_is_alive(repl, member->host_id))
        return false;
    const struct repl_peer_info info = repli_gossip_get(repl, member->host_id);
    return repli_now(repl) - info.down_since_ns >= DEPARTING_DOWN_NS;
}

/* Returns whether a quorum of `set` is alive in the data centre, or overall if `dc` is NULL. */
static bool has_live_quorum(const struct repl *repl, const struct ring_set *set,
                            const struct base_slice *dc)
{
    unsigned all = 0, alive = 0;
    for (uint16_t i = 0; i < set->count; i++) {
        const struct ring_member *member = &repl->ring->members[set->members[i]];
        if (dc && !base_slice_equal(member->dc, *dc))
            continue;
        all++;
        alive += repl_is_alive(repl, member->host_id);
    }
    return alive >= ring_set_quorum(set, all);
}

int repli_check_sources(const struct repl *repl, const struct ring_move *move, struct base_err *err)
{
    for (uint16_t i = 0; i < move->from.count; i++) {
        const struct ring_member *member = &repl->ring->members[move->from.members[i]];
        const bool departs = !ring_set_has(&move->to, move->from.members[i]);
        if (repl_is_alive(repl, member->host_id))
            continue;

        if (departs && !is_long_down(repl, member))
            return base_err_set(err, BASE_E_UNAVAILABLE,
                                "the departing replica %.*s has only just been marked down",
                                BASE_SLICE_ARG(member->address));

        /* Safeguard NO_OVERALL_QUORUM: A copy needs a quorum of all old replicas, including those
         * that depart, because a smaller group may have missed an acknowledged write. */
        if (!has_live_quorum(repl, &move->from, NULL) ||
            !has_live_quorum(repl, &move->from, &member->dc))
            return base_err_set(
                err, BASE_E_UNAVAILABLE,
                "data centre %.*s has no live quorum to hand over its "
                "writes; start %.*s, or discard its writes with `ringlet removenode`",
                BASE_SLICE_ARG(member->dc), BASE_SLICE_ARG(member->address));
    }
    return BASE_OK;
}
