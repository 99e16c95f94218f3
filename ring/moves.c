/* Range movements: computes the pending ranges after a change of membership, replication or
 * streaming progress (docs/design/membership.md#range-movements).
 *
 * A move is a pending range, whose replicas change from the set `from` to the set `to`. Its set
 * `lacking` holds the members of `to` that have yet to stream the data. Each reports the token
 * ranges (spans) that it has streamed with RING_CHANGE_READY. When `lacking` is empty, reads switch
 * to `to`, and RING_CHANGE_FINALIZED then ends the move. A member that is excluded from repair (the
 * others purge tombstones without it) must discard its data, and so counts as lacking the data of
 * its ranges.
 *
 * A range's current replicas are those of its move, if it has one, or else those of the placement.
 * If the new placement names other replicas (the target) and the range already holds data, a move
 * begins. A move in progress is redirected to the new target. A move whose data has all been
 * streamed is first finalized at its original target, because reads already go there.
 *
 * Invariants:
 *  1. Every quorum of a range's replicas (ring_set_quorum()) includes one that has seen any given
 *     QUORUM write, unless all that had it are lost. This holds for `from`, and for `to` once no
 *     member lacks data. It also holds per data centre, for LOCAL_QUORUM. If the replica set
 *     shrinks so that a majority could consist of replicas that missed a write, those replicas
 *     count as lacking data too.
 *  2. A range whose replicas are all gone has no move, because there is nothing to stream.
 *  3. If a range has no target replicas (its data centre has no members), the current replicas keep
 *     it. It has a move with `to` equal to `from` until a target exists.
 *  4. Moves depend only on the snapshots and the change, so all nodes compute the same moves.
 *  5. If replicas leave a range and no new ones take their place, every remaining replica lacks
 *     data. A write at ONE, or at LOCAL_QUORUM in a data centre that is being removed, may exist
 *     only on the departing replicas.
 *  6. The placement epoch advances when a move gets another target, even if the same members
 *     receive the writes. A write that was planned earlier does not wait for a quorum of the new
 *     target, whose members could miss it both as a write and in the data that they stream.
 *  7. A set that loses a member counts it in `lost`, and the range has a move until a set without
 *     losses has taken over, even one with the same members. Outside a move, a majority of the
 *     replicas therefore has each of those writes (docs/design/membership.md#new-quorums). */
#include "base/container/arena_array.h"
#include "model/schema/change.h"
#include "ring/ring_private.h"

/* The message version that introduced invariant 5. Older releases compute moves without that rule.
 * It therefore applies only once all members have this version; otherwise old and new members would
 * derive different moves from the same log, against invariant 4. */
#define VERSION_WITH_DEPARTURE_STREAMING 3u
/* The message version that introduced invariant 6, which is restricted for the same reason. */
#define VERSION_WITH_TARGET_EPOCH 4u
/* The message version that introduced invariant 7, which is restricted for the same reason. */
#define VERSION_WITH_LOSS_COUNTS 9u

const struct ring_moves *ring_find_keyspace_moves(const struct ring_state *state,
                                                  struct base_slice keyspace)
{
    for (size_t i = 0; i < state->moves_count; i++)
        if (base_slices_contain(state->moves[i].keyspaces, state->moves[i].keyspace_count,
                                keyspace))
            return &state->moves[i];
    return NULL;
}

/* Replica sets. */

static bool same_order(const struct ring_set *a, const struct ring_set *b)
{
    return a->count == b->count && a->lost == b->lost &&
           (a->count == 0 || memcmp(a->members, b->members, a->count * sizeof *a->members) == 0);
}

/* Returns the only member of `set` that is not in `others`, or -1 if there are none or several. */
static int find_sole_difference(const struct ring_set *set, const struct ring_set *others)
{
    int found = -1;
    for (uint16_t i = 0; i < set->count; i++) {
        if (ring_set_has(others, set->members[i]))
            continue;
        if (found >= 0)
            return -1;
        found = set->members[i];
    }
    return found;
}

int ring_move_find_source(const struct ring_state *state, const struct ring_move *move,
                          uint16_t member)
{
    if (move->from.count == 1) /* the only replica has all the data */
        return move->from.members[0];
    int departing = find_sole_difference(&move->from, &move->to),
        arriving = find_sole_difference(&move->to, &move->from);
    return departing >= 0 && arriving == member && !move->from.lost &&
                   base_slice_equal(state->members[departing].dc, state->members[member].dc)
               ? departing
               : -1;
}

const char *ringi_find_exclusion_blocker(const struct ring_state *state, uint16_t member)
{
    for (size_t g = 0; g < state->moves_count; g++)
        for (size_t i = 0; i < state->moves[g].count; i++) {
            const struct ring_move *move = &state->moves[g].moves[i];
            bool is_source = ring_set_has(&move->from, member);
            if (is_source && move->from.count == 1 && move->lacking.count)
                return "the member is the only source of rows that are still being streamed";
            for (uint16_t k = 0; k < move->lacking.count; k++)
                if (state->members[move->lacking.members[k]].excluded &&
                    (is_source || ring_set_has(&move->to, member)))
                    return "the member shares ranges with another excluded member, so too few "
                           "replicas would remain";
        }
    return NULL;
}

/* Returns true if the move only waits for members that are excluded from repair, and otherwise
 * leaves the replicas unchanged. */
static bool waits_only_for_excluded(const struct ring_state *state, const struct ring_move *move)
{
    for (uint16_t i = 0; i < move->lacking.count; i++)
        if (!state->members[move->lacking.members[i]].excluded)
            return false;
    for (uint16_t i = 0; i < move->to.count; i++)
        if (!ring_set_has(&move->from, move->to.members[i]) &&
            !ring_set_has(&move->lacking, move->to.members[i]))
            return false;
    return move->lacking.count && ring_set_is_subset(&move->from, &move->to);
}

static bool is_group_stable(const struct ring_state *state, const struct ring_moves *group)
{
    for (size_t i = 0; i < group->count; i++)
        if (!waits_only_for_excluded(state, &group->moves[i]))
            return false;
    return true;
}

bool ring_is_stable(const struct ring_state *state)
{
    for (size_t g = 0; g < state->moves_count; g++)
        if (!is_group_stable(state, &state->moves[g]))
            return false;
    return true;
}

bool ring_is_keyspace_stable(const struct ring_state *state, struct base_slice keyspace)
{
    const struct ring_moves *group = ring_find_keyspace_moves(state, keyspace);
    return !group || is_group_stable(state, group);
}

bool ring_is_data_stale(const struct ring_state *before, const struct ring_state *after,
                        struct base_uuid host_id, struct base_slice keyspace)
{
    int member = ring_member_find(after, host_id),
        was = before ? ring_member_find(before, host_id) : -1;
    const struct ring_moves *moves = ring_find_keyspace_moves(after, keyspace);
    bool lacks = false;
    if (before && before->member_count && was < 0 && member >= 0)
        return true; /* a joining node; a cluster's first member keeps its data */
    if (member < 0 || !after->members[member].excluded)
        return false;
    for (size_t i = 0; moves && i < moves->count && !lacks; i++)
        lacks = ring_set_has(&moves->moves[i].lacking, (uint16_t)member);
    return lacks && (was < 0 || !before->members[was].excluded ||
                     ring_repaired_s(before) != ring_repaired_s(after) ||
                     before->short_grace.repaired_s != after->short_grace.repaired_s);
}

/* A replica set under construction, with its own storage. */
struct set_builder {
    struct ring_set set;
    uint16_t *members;
};

static void set_clear(struct set_builder *d)
{
    d->set = (struct ring_set){d->members, 0, 0};
}

static void set_add(struct set_builder *d, uint16_t member)
{
    d->members[d->set.count++] = member;
}

static void set_assign(struct set_builder *d, const struct ring_set *from)
{
    memmove(d->members, from->members, from->count * sizeof *d->members);
    d->set = (struct ring_set){d->members, from->count, from->lost};
}

static void set_remove(struct set_builder *d, uint16_t member)
{
    uint16_t n = 0;
    for (uint16_t i = 0; i < d->set.count; i++)
        if (d->members[i] != member)
            d->members[n++] = d->members[i];
    d->set.count = n;
}

/* The moves computed for one keyspace. */

struct keyspace_moves {
    struct ring_move *moves;
    size_t count, cap;
    bool changes_replicas; /* a read set, write set or target has changed */
    size_t same_as;        /* index of the first keyspace with the same moves */
};

/* The working state for computing the moves of one transition between snapshots. */
struct move_builder {
    struct ringi_transition *step;
    /* Indexes of the change's host, the member that is permanently removed, and the member that is
     * excluded from repair. Each is UINT16_MAX if there is none. */
    uint16_t change_host, removed, excluded;
    struct set_builder from, to, lacking; /* the move of the current range */
    struct set_builder previous_to;       /* `to` before its lacking members were removed */
    struct set_builder old_read_set, old_write_set; /* read and write sets before the change */
    bool counts_losses;                             /* invariant 7 applies */
    bool per_dc; /* the keyspace has, or had, a factor for each data centre */
    struct keyspace_moves *keyspace_moves; /* receives the moves of the current keyspace */
};

/* Returns true if invariant 7 applies. The versions of the members that are being removed do not
 * matter, because those members compute no further moves. */
static bool can_count_losses(const struct ring_state *before, const struct ring_change *change)
{
    const bool is_removal = change && change->kind == RING_CHANGE_REMOVE;
    for (size_t i = 0; i < before->member_count; i++) {
        const struct ring_member *m = &before->members[i];
        bool is_lost = m->gone || (is_removal && base_uuid_equal(m->host_id, change->host_id));
        for (size_t k = 0; is_removal && k < change->host_count; k++)
            is_lost |= base_uuid_equal(m->host_id, change->hosts[k]);
        if (!is_lost && m->version < VERSION_WITH_LOSS_COUNTS)
            return false;
    }
    return true;
}

static int move_builder_init(struct move_builder *m, struct ringi_transition *step)
{
    struct set_builder *const builders[] = {&m->from,        &m->to,           &m->lacking,
                                            &m->previous_to, &m->old_read_set, &m->old_write_set};
    const size_t cap = 2 * step->next->member_count + 1;
    uint16_t *memory =
        base_arena_alloc(&step->scratch, BASE_COUNT(builders) * cap * sizeof *memory);

    *m = (struct move_builder){
        .step = step, .change_host = UINT16_MAX, .removed = UINT16_MAX, .excluded = UINT16_MAX};
    if (!memory)
        return BASE_E_NOMEM;
    for (size_t i = 0; i < BASE_COUNT(builders); i++)
        builders[i]->members = memory + i * cap;
    m->counts_losses = can_count_losses(step->before, step->change);

    if (step->change) {
        int at = ring_member_find(step->next, step->change->host_id);
        m->change_host = at < 0 ? UINT16_MAX : (uint16_t)at;
        if (step->change->kind == RING_CHANGE_REMOVE)
            m->removed = m->change_host;
        else if (step->change->kind == RING_CHANGE_REPLACE)
            m->removed = (uint16_t)ring_member_find(step->next, step->change->other);
        else if (ringi_is_exclusion(step->change->kind))
            m->excluded = m->change_host;
    }
    return BASE_OK;
}

/* Removes a member that cannot hand over its data, if the set has it.
 *
 * Safeguard NO_LARGER_QUORUM: The set counts the loss, from which ring_set_quorum() derives its
 * quorum. */
static void set_lose(const struct move_builder *m, struct set_builder *d, uint16_t member)
{
    if (m->counts_losses && ring_set_has(&d->set, member) && d->set.lost < RING_MEMBERS_MAX)
        d->set.lost++;
    set_remove(d, member);
}

/* Translates a set of the old snapshot to the new member indexes, omitting the removed member. */
static void set_assign_mapped(const struct move_builder *m, struct set_builder *d,
                              const struct ring_set *old)
{
    set_assign(d, old);
    for (uint16_t i = 0; i < old->count; i++)
        d->members[i] = m->step->map[old->members[i]];
    set_lose(m, d, m->removed);
}

/* Returns the number of members of `set` in the data centre `dc`, or in all of them if it is
 * NULL. */
static unsigned count_in_dc(const struct ring_state *state, const struct ring_set *set,
                            const struct base_slice *dc)
{
    unsigned n = 0;
    for (uint16_t i = 0; i < set->count; i++)
        n += !dc || base_slice_equal(state->members[set->members[i]].dc, *dc);
    return n;
}

/* Returns true if a majority of `to` could consist of members of `from` that missed a QUORUM write
 * (invariant 1), either overall or within the data centre of `member`. Up to n / 2 of n replicas
 * may have missed the write, and a majority of m replicas is m / 2 + 1, so this is possible
 * if m / 2 < n / 2. For example, when three replicas shrink to one, that one may be the replica
 * that missed the write. */
static bool may_miss_quorum_write(const struct ring_state *state, const struct ring_set *from,
                                  const struct ring_set *to, uint16_t member)
{
    const struct base_slice *dc = &state->members[member].dc;
    return to->count / 2 < from->count / 2 ||
           count_in_dc(state, to, dc) / 2 < count_in_dc(state, from, dc) / 2;
}

/* Returns true if `target` is smaller than the set `old` of the previous snapshot was before its
 * losses, or has fewer members than that set in a data centre with its own factor. */
static bool is_smaller(const struct move_builder *m, const struct ring_set *target,
                       const struct ring_set *old)
{
    const struct ring_state *before = m->step->before;
    bool shrinks = target->count < old->count + old->lost;
    for (uint16_t i = 0; m->per_dc && !shrinks && i < old->count; i++) {
        const struct base_slice *dc = &before->members[old->members[i]].dc;
        shrinks = count_in_dc(m->step->next, target, dc) < count_in_dc(before, old, dc);
    }
    return shrinks;
}

/* Returns true if an old replica has yet to stream because of a loss. A set does not record the
 * data centres of its losses, so this is the only trace of one whose replicas have become fewer. */
static bool is_survivor_lacking(const struct move_builder *m)
{
    for (uint16_t i = 0; m->from.set.lost && i < m->lacking.set.count; i++)
        if (ring_set_has(&m->from.set, m->lacking.members[i]))
            return true;
    return false;
}

/* Returns true if the range loses replicas that no new ones replace, so that all remaining replicas
 * must stream (invariants 5 and 7). That is the case if there will be fewer replicas, overall or in
 * a data centre. Older versions ignore lost members, and data centres that keep a replica. */
static bool has_unreplaced_departures(const struct move_builder *m, const struct ring_range *old,
                                      const struct ring_set *target, bool retargets)
{
    if (m->counts_losses)
        return (retargets && is_smaller(m, target, &old->move->from)) ||
               is_smaller(m, target, old->move ? &old->move->to : &old->read) ||
               is_survivor_lacking(m);

    const struct ring_state *state = m->step->next;
    const struct ring_set *from = &m->from.set;
    bool shrinks = target->count < from->count;
    for (uint16_t i = 0; m->per_dc && !shrinks && i < from->count; i++)
        shrinks = count_in_dc(state, target, &state->members[from->members[i]].dc) == 0;
    return shrinks && ring_cluster_version(m->step->before) >= VERSION_WITH_DEPARTURE_STREAMING;
}

/* Sets m->lacking to the members of `target` that must stream the range. `retargets` is true if a
 * move in progress is being redirected. Overwrites m->to, which the caller then sets to `target`.
 *
 * Two groups may already have the data: the members of `from`, and the members of the previous `to`
 * that do not lack it. Within each group, at most a minority missed any QUORUM write, but the two
 * minorities combined could form a majority of `target`. Only one group can therefore be trusted.
 * If `target` has members that are only in the first group and members that are only in the second,
 * the less numerous kind streams.
 *
 * Members of the trusted group stream too if the replica set shrinks too far (invariants 1 and
 * 5). */
static void find_lacking(struct move_builder *m, const struct ring_range *old,
                         const struct ring_set *target, bool retargets)
{
    const struct ring_state *state = m->step->next;
    unsigned only_in_from = 0, only_in_to = 0;

    set_assign(&m->previous_to, &m->to.set);
    for (uint16_t i = 0; i < m->lacking.set.count; i++)
        set_remove(&m->to, m->lacking.members[i]);

    for (uint16_t i = 0; i < target->count; i++) {
        bool before = ring_set_has(&m->from.set, target->members[i]),
             after = ring_set_has(&m->to.set, target->members[i]);
        only_in_from += retargets && before && !after;
        only_in_to += !before && after;
    }

    bool trusts_from = only_in_to < only_in_from,
         all_must_stream = has_unreplaced_departures(m, old, target, retargets);
    set_clear(&m->lacking);
    for (uint16_t i = 0; i < target->count; i++) {
        uint16_t member = target->members[i];
        bool before = ring_set_has(&m->from.set, member), after = ring_set_has(&m->to.set, member),
             has_rows = only_in_to == 0 || trusts_from ? before : after;
        if (m->counts_losses && before && m->from.set.count == 1)
            continue; /* the only old replica has nothing to fetch */

        /* Safeguard NO_COPY_ON_SHRINKING: If the set of replicas shrinks, the remaining ones stream
         * too, because they may all have missed a write (invariants 1 and 5). */
        if (all_must_stream || !has_rows ||
            may_miss_quorum_write(state, &m->from.set, target, member) ||
            (only_in_to && !trusts_from &&
             may_miss_quorum_write(state, &m->previous_to.set, target, member)))
            set_add(&m->lacking, member);
    }
}

/* Removes the member that is being excluded from repair from `from`, and marks it as lacking data.
 * No QUORUM write is lost: the member was only one of the majority that acknowledged it, so another
 * replica has it too. If the member is the only replica, there is no other to stream from, so it
 * stays in `from` and keeps its data. */
static void exclude_member(struct move_builder *m)
{
    if (m->from.set.count > 1)
        set_lose(m, &m->from, m->excluded);
    if (ring_set_has(&m->to.set, m->excluded) && !ring_set_has(&m->from.set, m->excluded) &&
        !ring_set_has(&m->lacking.set, m->excluded))
        set_add(&m->lacking, m->excluded);
}

/* Makes the new replicas the old ones of a range that has lost all of those. Any one of them may
 * have the only copy of a write, so each must stream from all the others. */
static void promote_new_replicas(struct move_builder *m)
{
    for (uint16_t i = 0; i < m->to.set.count; i++)
        if (!m->step->next->members[m->to.members[i]].excluded)
            set_add(&m->from, m->to.members[i]);
    m->from.set.lost = RING_MEMBERS_MAX;
    set_assign(&m->lacking, &m->from.set);
    set_clear(&m->to);
}

/* Computes the next move of a range into m->from, m->to and m->lacking. Returns false if the range
 * has no move. `old` is the range in the previous placement, and `target` holds the replicas that
 * the new placement assigns to it. `kind` is the kind of the change if one of its spans covers the
 * range, or else 0.
 *
 * The change is first applied to the existing move, if any. If that move is then fully streamed, it
 * either stays until FINALIZED or ends, which makes `to` the current replicas. Finally, a move
 * towards `target` is continued, redirected or started. */
static bool compute_range_move(struct move_builder *m, const struct ring_range *old,
                               const struct ring_set *target, enum ring_change_kind kind)
{
    const struct ring_move *move = old->move;

    set_assign_mapped(m, &m->from, move ? &move->from : &old->read);
    set_clear(&m->to);
    set_clear(&m->lacking);
    if (move) {
        set_assign_mapped(m, &m->to, &move->to);
        set_assign_mapped(m, &m->lacking, &move->lacking);
        m->lacking.set.lost = 0;
    }

    if (m->excluded != UINT16_MAX)
        exclude_member(m);
    if (kind == RING_CHANGE_READY)
        set_remove(&m->lacking, m->change_host);

    bool is_streamed = move && m->lacking.set.count == 0 && m->to.set.count > 0 &&
                       (move->lacking.count == 0 || kind == RING_CHANGE_READY),
         is_finalized = is_streamed && kind == RING_CHANGE_FINALIZED && move->lacking.count == 0;
    if (is_streamed && !is_finalized && m->from.set.count &&
        !ring_set_equal(&m->from.set, &m->to.set))
        /* All data is streamed, but the old replicas must receive writes until FINALIZED. There is
         * no such wait if none of them remain, or if they are the same as the new ones. */
        return true;

    if (is_streamed) {
        set_assign(&m->from, &m->to.set);
        move = NULL;
    }

    if (m->from.set.count == 0 && m->counts_losses)
        promote_new_replicas(m);
    if (m->from.set.count == 0)
        return false;         /* invariant 2 */
    if (target->count == 0) { /* invariant 3 */
        set_assign(&m->to, &m->from.set);
        set_clear(&m->lacking);
        return true;
    }

    if (move && ring_set_equal(&m->to.set, target) && !m->to.set.lost)
        return true;
    find_lacking(m, old, target, move != NULL);
    set_assign(&m->to, target);

    /* Safeguard NO_COPY_AFTER_LOSS: A range that has lost a replica has a move even if its target
     * is the survivors, until they have streamed from each other (invariant 7). */
    return !ring_set_equal(&m->from.set, target) || (m->from.set.lost && m->lacking.set.count);
}

/* Returns true if the move in `m` leads to other replicas than the range had or was moving to
 * (invariant 6). Overwrites m->previous_to. */
static bool changes_target(struct move_builder *m, const struct ring_range *old)
{
    set_assign_mapped(m, &m->previous_to, old->move ? &old->move->to : &old->read);
    return !ring_set_equal(&m->previous_to.set, &m->to.set) &&
           ring_cluster_version(m->step->before) >= VERSION_WITH_TARGET_EPOCH;
}

/* Returns true if the change alters the range's read set, write set or target. `moves` is true if
 * the range now has the move in `m`, and false if its replicas are simply `target`. */
static bool changes_replica_sets(struct move_builder *m, const struct ring_range *old,
                                 const struct ring_set *target, bool moves)
{
    set_assign_mapped(m, &m->old_read_set, &old->read);
    set_assign_mapped(m, &m->old_write_set, &old->write);
    if (m->old_write_set.set.lost) /* an earlier plan may count the removed member's response */
        return true;
    if (!moves)
        return !ring_set_equal(&m->old_read_set.set, target) ||
               !ring_set_equal(&m->old_write_set.set, target);
    const struct ring_set *read = m->lacking.set.count ? &m->from.set : &m->to.set;
    if (!ring_set_equal(&m->old_read_set.set, read) ||
        !ring_set_is_subset(&m->from.set, &m->old_write_set.set) ||
        !ring_set_is_subset(&m->to.set, &m->old_write_set.set) || changes_target(m, old))
        return true;
    for (uint16_t i = 0; i < m->old_write_set.set.count; i++)
        if (!ring_set_has(&m->from.set, m->old_write_set.members[i]) &&
            !ring_set_has(&m->to.set, m->old_write_set.members[i]))
            return true;
    return false;
}

static int copy_set(struct base_arena *arena, const struct ring_set *set, struct ring_set *out)
{
    uint16_t *members = base_arena_alloc(arena, (set->count + 1u) * sizeof *members);
    if (!members)
        return BASE_E_NOMEM;
    memcpy(members, set->members, set->count * sizeof *members);
    *out = (struct ring_set){members, set->count, set->lost};
    return BASE_OK;
}

/* Appends the move in `m` for (after, upto], merging it into an equal, adjacent previous move. */
static int append_move(struct move_builder *m, int64_t after, int64_t upto, uint64_t since)
{
    struct keyspace_moves *keyspace_moves = m->keyspace_moves;
    struct ring_move *last =
        keyspace_moves->count ? &keyspace_moves->moves[keyspace_moves->count - 1] : NULL;
    struct base_arena *arena = &m->step->next->arena;

    BASE_ASSERT(after < upto && (!last || last->upto <= after));
    if (last && last->upto == after && last->since == since &&
        same_order(&last->from, &m->from.set) && same_order(&last->to, &m->to.set) &&
        same_order(&last->lacking, &m->lacking.set)) {
        last->upto = upto;
        return BASE_OK;
    }

    BASE_TRY(base_arena_array_reserve(&m->step->scratch, (void **)&keyspace_moves->moves,
                                      &keyspace_moves->cap, keyspace_moves->count + 1,
                                      sizeof *keyspace_moves->moves));
    struct ring_move *move = &keyspace_moves->moves[keyspace_moves->count++];
    *move = (struct ring_move){.after = after, .upto = upto, .since = since};

    BASE_TRY(copy_set(arena, &m->from.set, &move->from));
    BASE_TRY(copy_set(arena, &m->to.set, &move->to));
    return copy_set(arena, &m->lacking.set, &move->lacking);
}

/* Computes a keyspace's moves range by range. The ring is split at the boundaries of both
 * placements and of the change's spans. */
static int compute_moves(struct move_builder *m, const struct ring_placement *old,
                         const struct ring_placement *new, const struct ring_span *spans,
                         size_t span_count)
{
    int64_t after = INT64_MIN;

    m->per_dc = old->per_dc || new->per_dc;
    for (size_t i = 0, k = 0, s = 0; i < old->range_count;) {
        const struct ring_range *was = &old->ranges[i], *is = &new->ranges[k];
        int64_t upto = was->upto < is->upto ? was->upto : is->upto;

        while (s < span_count && spans[s].upto <= after)
            s++;
        bool in_span = s < span_count && spans[s].after <= after;
        if (in_span && spans[s].upto < upto)
            upto = spans[s].upto;
        else if (!in_span && s < span_count && spans[s].after < upto)
            upto = spans[s].after;

        bool moves = compute_range_move(m, was, &is->read, in_span ? m->step->change->kind : 0);
        bool changes_replicas = changes_replica_sets(m, was, &is->read, moves);
        m->keyspace_moves->changes_replicas |= changes_replicas;
        if (moves)
            BASE_TRY(append_move(m, after, upto,
                                 changes_replicas || !was->move ? m->step->next->epoch
                                                                : was->move->since));

        after = upto;
        i += was->upto == upto;
        k += is->upto == upto;
    }
    return BASE_OK;
}

/* Computes one keyspace's moves from its placements before and after the change. */
static int compute_keyspace_moves(struct move_builder *m, const struct model_keyspace *before,
                                  const struct model_keyspace *after, const struct ring_span *spans,
                                  size_t span_count)
{
    static const struct base_uuid zero_id;
    struct ring_placement *old, *new;
    /* If the replication options are invalid, the keyspace has no replicas and therefore no data to
     * move, so INVALID is not an error here. */
    int rc = ring_placement_new((struct ring_state *)m->step->before, before->name,
                                &before->replication, zero_id, &old, NULL);
    if (rc != BASE_OK)
        return rc == BASE_E_INVALID ? BASE_OK : rc;
    rc = ring_placement_new(m->step->next, (struct base_slice){0}, &after->replication, zero_id,
                            &new, NULL);
    if (rc == BASE_OK)
        rc = compute_moves(m, old, new, spans, span_count);
    ring_placement_release(new);
    ring_placement_release(old);
    return rc == BASE_E_INVALID ? BASE_OK : rc;
}

/* Copies a keyspace's moves unchanged, except for the member indexes. */
static int copy_moves(struct move_builder *m, const struct ring_moves *old)
{
    for (size_t i = 0; old && i < old->count; i++) {
        set_assign_mapped(m, &m->from, &old->moves[i].from);
        set_assign_mapped(m, &m->to, &old->moves[i].to);
        set_assign_mapped(m, &m->lacking, &old->moves[i].lacking);
        BASE_TRY(append_move(m, old->moves[i].after, old->moves[i].upto, old->moves[i].since));
    }
    return BASE_OK;
}

/* Combining the moves of all keyspaces. */

static bool same_moves(const struct keyspace_moves *a, const struct keyspace_moves *b)
{
    if (a->count != b->count)
        return false;
    for (size_t i = 0; i < a->count; i++) {
        const struct ring_move *x = &a->moves[i], *y = &b->moves[i];
        if (x->after != y->after || x->upto != y->upto || x->since != y->since ||
            !same_order(&x->from, &y->from) || !same_order(&x->to, &y->to) ||
            !same_order(&x->lacking, &y->lacking))
            return false;
    }
    return true;
}

static bool uses_local_strategy(const struct model_keyspace *keyspace)
{
    return base_slice_equal(model_options_get(&keyspace->replication, "class"),
                            BASE_SLICE_LIT("LocalStrategy"));
}

/* The inputs that determine a keyspace's moves. Keyspaces with equal inputs share one
 * computation. */
struct move_inputs {
    /* `before` is NULL if the keyspace is new or has no data to move */
    const struct model_keyspace *before, *after;
    const struct ring_moves *old;  /* its moves in the previous snapshot, or NULL */
    const struct ring_span *spans; /* the token ranges of this keyspace that the change names */
    size_t span_count;
    bool needs_recompute; /* the moves must be recomputed rather than copied */
};

/* Collects the inputs for the moves of the keyspace `after`, and decides whether the transition can
 * affect those moves. */
static struct move_inputs get_move_inputs(const struct ringi_transition *step,
                                          const struct model_keyspace *after)
{
    struct move_inputs c = {.after = after};
    const struct ring_change *change = step->change;

    if (uses_local_strategy(after) || !step->schema_before)
        return c;

    c.before = model_schema_keyspace(step->schema_before, after->name);
    c.old = ring_find_keyspace_moves(step->before, after->name);

    for (size_t i = 0; change && i < change->span_count; i++) {
        if (!base_slice_equal(change->spans[i].keyspace, after->name))
            continue;
        if (!c.spans)
            c.spans = &change->spans[i];
        c.span_count++;
    }

    c.needs_recompute =
        c.before && (step->may_change_placement || c.span_count ||
                     !model_options_equal(&c.before->replication, &after->replication));
    return c;
}

/* Returns true if two keyspaces are certain to get the same moves. Keyspaces for which the change
 * names spans never count as equal. */
static bool are_inputs_equal(const struct move_inputs *a, const struct move_inputs *b)
{
    return a->old == b->old && a->needs_recompute == b->needs_recompute && !a->span_count &&
           !b->span_count && !a->before == !b->before &&
           (!a->needs_recompute ||
            (model_options_equal(&a->before->replication, &b->before->replication) &&
             model_options_equal(&a->after->replication, &b->after->replication)));
}

/* Computes the moves of each of the `count` keyspaces into `all`, and links keyspaces with equal
 * moves through `same_as`. */
static int compute_all_moves(struct move_builder *m, struct move_inputs *inputs,
                             struct keyspace_moves *all, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        struct move_inputs *c = &inputs[i];
        size_t same = 0;

        /* A keyspace with the same inputs as an earlier one shares its moves without computing
         * them. */
        *c = get_move_inputs(m->step, &m->step->schema_after->keyspaces[i]);
        while (same < i && !are_inputs_equal(&inputs[same], c))
            same++;
        all[i].same_as = same < i ? all[same].same_as : i;
        if (same < i)
            continue;

        m->keyspace_moves = &all[i];
        if (c->needs_recompute)
            BASE_TRY(compute_keyspace_moves(m, c->before, c->after, c->spans, c->span_count));
        else if (c->before)
            BASE_TRY(copy_moves(m, c->old));

        /* Different inputs may still have produced equal moves. */
        for (size_t k = 0; k < i && all[i].same_as == i; k++)
            if (all[k].same_as == k && same_moves(&all[k], &all[i]))
                all[i].same_as = k;
    }
    return BASE_OK;
}

/* Copies the moves of keyspace `first`, and the names of all keyspaces that share them, into the
 * new snapshot's arena. */
static int store_move_group(struct ringi_transition *step, const struct keyspace_moves *all,
                            size_t first, size_t count, struct ring_moves *out)
{
    struct base_arena *arena = &step->next->arena;
    size_t names = 0;
    for (size_t i = first; i < count; i++)
        names += all[i].same_as == first;
    struct base_slice *keyspaces = base_arena_alloc(arena, names * sizeof *keyspaces);
    struct ring_move *moves = base_arena_alloc(arena, all[first].count * sizeof *moves);
    int rc = keyspaces && moves ? BASE_OK : BASE_E_NOMEM;
    for (size_t i = first, k = 0; rc == BASE_OK && i < count; i++)
        if (all[i].same_as == first)
            rc = base_arena_copy(arena, step->schema_after->keyspaces[i].name, &keyspaces[k++]);
    if (rc == BASE_OK)
        memcpy(moves, all[first].moves, all[first].count * sizeof *moves);
    *out = (struct ring_moves){keyspaces, names, moves, all[first].count};
    return rc;
}

/* Stores one group in the new snapshot for each distinct, non-empty list of moves. */
static int store_move_groups(struct ringi_transition *step, const struct keyspace_moves *all,
                             size_t count)
{
    size_t groups = 0;
    for (size_t i = 0; i < count; i++)
        groups += all[i].same_as == i && all[i].count > 0;
    struct ring_moves *moves = base_arena_alloc(&step->next->arena, (groups + 1) * sizeof *moves);
    int rc = moves ? BASE_OK : BASE_E_NOMEM;
    for (size_t i = 0, k = 0; rc == BASE_OK && i < count; i++)
        if (all[i].same_as == i && all[i].count > 0)
            rc = store_move_group(step, all, i, count, &moves[k++]);
    step->next->moves = moves;
    step->next->moves_count = rc == BASE_OK ? groups : 0;
    return rc;
}

int ringi_compute_moves(struct ringi_transition *step)
{
    size_t count = step->schema_after ? step->schema_after->keyspace_count : 0;
    struct move_builder m;
    struct keyspace_moves *all = base_arena_zalloc(&step->scratch, count * sizeof *all);
    struct move_inputs *inputs = base_arena_zalloc(&step->scratch, count * sizeof *inputs);
    if (!all || !inputs)
        return BASE_E_NOMEM;
    BASE_TRY(move_builder_init(&m, step));
    BASE_TRY(compute_all_moves(&m, inputs, all, count));

    /* Safeguard NO_PLACEMENT_EPOCH: The placement epoch advances whenever the replicas of a range
     * change, which makes the replicas refuse requests that were planned earlier. */
    step->next->placement_epoch = step->before->placement_epoch;
    for (size_t i = 0; i < count; i++)
        if (all[i].changes_replicas)
            step->next->placement_epoch = step->next->epoch;
    return store_move_groups(step, all, count);
}
