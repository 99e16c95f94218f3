/* Monotonic reads of a range that is moving to other replicas (docs/design/reads.md#moving-ranges).
 *
 * A write that arrives after a new replica has copied the range may reach a majority of the
 * previous replicas, but not of the future ones. A read that returns it must therefore also compare
 * and repair at least half of the future replicas, because every later majority includes one of
 * those. The replicas that keep the range are asked first, and are usually enough.
 *
 * A pending replica, which is only in the future set, may lack any row. It never counts towards the
 * consistency level. One that is excluded from repair is not read, since it may have stale rows. */
#include "base/consistency.h"
#include "replication/read/read.h"
#include "replication/read/read_private.h"
#include "replication/replication.h"
#include "ring/members.h"

static bool must_be_monotonic(const struct repl_read *read)
{
    const int level = read->consistency;
    return !read->copies && !read->is_repair && level != BASE_CL_ONE &&
           level != BASE_CL_LOCAL_ONE && repli_has_read_repair(read->table);
}

/* Moves candidate `from` to the earlier position `to`. */
static void promote_candidate(struct repli_fetch *f, size_t from, size_t to)
{
    const uint16_t member = f->members[from];
    memmove(f->members + to + 1, f->members + to, (from - to) * sizeof *f->members);
    f->members[to] = member;
}

void repli_fetch_plan_move(struct repli_fetch *f, const struct repl_read *read,
                           const struct repli_requirement *need,
                           const struct ring_placement *placement, const struct ring_move *move)
{
    f->move = NULL;
    if (!move || !move->lacking.count || !must_be_monotonic(read))
        return;
    /* At these levels a write need not reach half of the future replicas either. */
    if ((need->consistency == BASE_CL_TWO || need->consistency == BASE_CL_THREE) &&
        2 * need->required < move->to.count)
        return;
    f->move = move;
    f->is_local = need->local_only;
    f->covers_by_dc = need->local_only ||
                      (placement->per_dc && (need->each_dc || need->consistency == BASE_CL_ALL));
    for (size_t i = 0, front = 0; i < f->member_count; i++)
        if (ring_set_has(&move->to, f->members[i]))
            promote_candidate(f, i, front++);
}

static const struct repli_contact *find_contact(const struct repli_fetch *f, uint16_t member)
{
    const struct repli_contact *c = f->contacts;
    while (c && !base_uuid_equal(c->peer.host_id, f->ring->members[member].host_id))
        c = c->next;
    return c;
}

static enum repli_replica_state get_contact_state(const void *ctx, uint16_t member)
{
    const struct repli_fetch *f = ctx;
    const struct repli_contact *c = find_contact(f, member);
    if (!c)
        return REPLI_REPLICA_UNASKED;
    if (c->state == REPLI_CONTACT_RESPONDED &&
        (f->phase != REPLI_FETCH_REPAIR || c->is_repair_target))
        return REPLI_REPLICA_HAS_RESULT;
    return c->state == REPLI_CONTACT_FAILED ? REPLI_REPLICA_FAILED : REPLI_REPLICA_ASKED;
}

bool repli_move_wants_replica(const struct repli_fetch *plan, const struct ring_state *ring,
                              uint16_t member, repli_get_replica_state_fn *get_state,
                              const void *ctx)
{
    const struct ring_member *members = ring->members;
    const struct ring_set *to = &plan->move->to;
    const struct base_slice dc = members[member].dc;
    const enum repli_replica_state state = get_state(ctx, member);
    unsigned count = 0, covered = 0;

    if (state == REPLI_REPLICA_HAS_RESULT || members[member].excluded ||
        (plan->is_local && !base_slice_equal(dc, plan->repl->config.dc)))
        return false;

    /* An excluded member acknowledges writes, so it stands in for one that cannot respond. */
    const bool is_unavailable =
        state == REPLI_REPLICA_FAILED ||
        (state == REPLI_REPLICA_UNASKED && !repl_is_alive(plan->repl, members[member].host_id));

    for (uint16_t i = 0; i < to->count; i++) {
        if (plan->covers_by_dc && !base_slice_equal(members[to->members[i]].dc, dc))
            continue;
        count++;
        covered += get_state(ctx, to->members[i]) == REPLI_REPLICA_HAS_RESULT ||
                   (is_unavailable && members[to->members[i]].excluded);
    }

    return 2 * covered < count;
}

static bool is_wanted(const struct repli_fetch *f, uint16_t member)
{
    return repli_move_wants_replica(f, f->ring, member, get_contact_state, f);
}

bool repli_fetch_covers_move(const struct repli_fetch *f)
{
    unsigned previous = 0;
    for (uint16_t i = 0; i < f->move->to.count; i++)
        if (is_wanted(f, f->move->to.members[i]))
            return false;
    for (uint16_t i = 0; i < f->move->from.count; i++)
        previous += get_contact_state(f, f->move->from.members[i]) == REPLI_REPLICA_HAS_RESULT;
    return previous >= f->required;
}

bool repli_fetch_select_future_replica(struct repli_fetch *f)
{
    for (uint16_t i = 0; i < f->move->to.count; i++) {
        const uint16_t member = f->move->to.members[i];
        if (find_contact(f, member) || !is_wanted(f, member) ||
            !repl_is_alive(f->repl, f->ring->members[member].host_id))
            continue;
        size_t at = f->next_member;
        while (at < f->member_count && f->members[at] != member)
            at++;
        BASE_ASSERT(at < f->member_cap);
        if (at == f->member_count)
            f->members[f->member_count++] = member;
        promote_candidate(f, at, f->next_member);
        return true;
    }
    return false;
}
