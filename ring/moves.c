/* Ranges on their way: what becomes of them when members, replication or their own state change.
 *
 * A range's owners are those of its move, or those that the placement says. After the change the
 * placement says others; where it does, and rows are there already, a move begins. One that is
 * under way goes on to the new target. One whose rows have all arrived is settled first, to where
 * it was going: its readers are there already.
 *
 * Invariants:
 *  1. what was written at QUORUM every majority of a range's owners knows: of `from`, and of `to`
 *     once nobody lacks rows. The same in each data centre by itself, for LOCAL_QUORUM. A majority
 *     of fewer owners may be made of those that missed it: then they lack rows, too;
 *  2. a range whose owners are all gone has no move: there is nothing to wait for;
 *  3. where nobody is to own a range (its data centre has no members) those that do keep it: it
 *     moves from them to them, until there is somebody;
 *  4. all of it follows from snapshots and change: every node has the same moves;
 *  5. if replicas leave a range without a successor, every remaining replica lacks rows: a write
 *     may have been acknowledged by the departing replicas alone. */
#include "base/schema/schema.h"
#include "ring/members.h"
#include "ring/ring_private.h"

/* Invariant 5 applies once all members speak this version, because of invariant 4. */
#define VERSION_WITH_HANDOVER 3u

const struct ring_moves *ring_moves_of(const struct ring_state *state, struct base_slice keyspace)
{
    for (size_t i = 0; i < state->moves_count; i++)
        for (size_t k = 0; k < state->moves[i].keyspace_count; k++)
            if (base_slice_equal(state->moves[i].keyspaces[k], keyspace))
                return &state->moves[i];
    return NULL;
}

/* Sets. */

static bool is_subset(const struct ring_set *a, const struct ring_set *b)
{
    for (uint16_t i = 0; i < a->count; i++)
        if (!ring_set_has(b, a->members[i]))
            return false;
    return true;
}

static bool same_set(const struct ring_set *a, const struct ring_set *b)
{
    return a->count == b->count && is_subset(a, b);
}

static bool same_order(const struct ring_set *a, const struct ring_set *b)
{
    return a->count == b->count &&
           (a->count == 0 || memcmp(a->members, b->members, a->count * sizeof *a->members) == 0);
}

/* The only one of `set` who is not in `others`; -1: there is none, or there are several. */
static int only_in(const struct ring_set *set, const struct ring_set *others)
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

int ring_move_source(const struct ring_state *state, const struct ring_move *move, uint16_t member)
{
    if (move->from.count == 1) /* what he has is all there is */
        return move->from.members[0];
    int leaves = only_in(&move->from, &move->to), comes = only_in(&move->to, &move->from);
    return leaves >= 0 && comes == member &&
                   base_slice_equal(state->members[leaves].dc, state->members[member].dc)
               ? leaves
               : -1;
}

const char *ringi_need_of(const struct ring_state *state, uint16_t member)
{
    for (size_t g = 0; g < state->moves_count; g++)
        for (size_t i = 0; i < state->moves[g].count; i++) {
            const struct ring_move *move = &state->moves[g].moves[i];
            bool mine = ring_set_has(&move->from, member);
            if (mine && move->from.count == 1 && move->lacking.count)
                return "rows are on their way that it alone has: it is needed for them";
            for (uint16_t k = 0; k < move->lacking.count; k++)
                if (state->members[move->lacking.members[k]].left_out &&
                    (mine || ring_set_has(&move->to, member)))
                    return "another member that was left out has ranges with it: too few would be "
                           "left";
        }
    return NULL;
}

/* Its owners are and stay the same, but for who was left out. */
static bool waits_for_left_out(const struct ring_state *state, const struct ring_move *move)
{
    for (uint16_t i = 0; i < move->lacking.count; i++)
        if (!state->members[move->lacking.members[i]].left_out)
            return false;
    for (uint16_t i = 0; i < move->to.count; i++)
        if (!ring_set_has(&move->from, move->to.members[i]) &&
            !ring_set_has(&move->lacking, move->to.members[i]))
            return false;
    return move->lacking.count && is_subset(&move->from, &move->to);
}

bool ring_is_still(const struct ring_state *state)
{
    for (size_t g = 0; g < state->moves_count; g++)
        for (size_t i = 0; i < state->moves[g].count; i++)
            if (!waits_for_left_out(state, &state->moves[g].moves[i]))
                return false;
    return true;
}

bool ring_is_void(const struct ring_state *before, const struct ring_state *after,
                  struct base_uuid host_id, struct base_slice keyspace)
{
    int member = ring_member_find(after, host_id),
        was = before ? ring_member_find(before, host_id) : -1;
    const struct ring_moves *moves = ring_moves_of(after, keyspace);
    bool lacks = false;
    if (before && before->member_count && was < 0 && member >= 0)
        return true; /* not who forms a cluster: its rows are all there are */
    if (member < 0 || !after->members[member].left_out)
        return false;
    for (size_t i = 0; moves && i < moves->count && !lacks; i++)
        lacks = ring_set_has(&moves->moves[i].lacking, (uint16_t)member);
    return lacks && (was < 0 || !before->members[was].left_out ||
                     ring_repaired_s(before) != ring_repaired_s(after));
}

/* One that is being put together, in memory of its own. */
struct draft {
    struct ring_set set;
    uint16_t *members;
};

static void draft_clear(struct draft *d)
{
    d->set = (struct ring_set){d->members, 0};
}

static void draft_put(struct draft *d, uint16_t member)
{
    d->members[d->set.count++] = member;
}

static void draft_copy(struct draft *d, const struct ring_set *from)
{
    memmove(d->members, from->members, from->count * sizeof *d->members);
    d->set = (struct ring_set){d->members, from->count};
}

static void draft_remove(struct draft *d, uint16_t member)
{
    uint16_t n = 0;
    for (uint16_t i = 0; i < d->set.count; i++)
        if (d->members[i] != member)
            d->members[n++] = d->members[i];
    d->set.count = n;
}

/* A keyspace's moves. */

struct made {
    struct ring_move *moves;
    size_t count, cap;
    bool fences;    /* somebody is read or written who was not, or the other way round */
    size_t same_as; /* the first keyspace with the same moves */
};

struct maker {
    const struct ringi_step *step;
    /* the change's host; who is gone for good, who is left out, or UINT16_MAX */
    uint16_t subject, gone, left_out;
    struct draft from, to, lacking;
    struct draft were;          /* `to`, before some of them were left out */
    struct draft reads, writes; /* before the change */
    bool per_dc;                /* the keyspace has, or had, a factor for each data centre */
    struct made *made;
};

static int maker_init(struct maker *m, const struct ringi_step *step)
{
    struct draft *const drafts[] = {&m->from, &m->to, &m->lacking, &m->were, &m->reads, &m->writes};
    const size_t cap = 2 * step->next->member_count + 1;
    uint16_t *memory = malloc(BASE_COUNT(drafts) * cap * sizeof *memory);
    *m = (struct maker){
        .step = step, .subject = UINT16_MAX, .gone = UINT16_MAX, .left_out = UINT16_MAX};
    if (!memory)
        return BASE_E_NOMEM;
    for (size_t i = 0; i < BASE_COUNT(drafts); i++)
        drafts[i]->members = memory + i * cap;
    if (step->change) {
        int at = ring_member_find(step->next, step->change->host_id);
        m->subject = at < 0 ? UINT16_MAX : (uint16_t)at;
        if (step->change->kind == RING_CHANGE_REMOVE)
            m->gone = m->subject;
        else if (step->change->kind == RING_CHANGE_REPLACE)
            m->gone = (uint16_t)ring_member_find(step->next, step->change->other);
        else if (ringi_leaves_out(step->change->kind))
            m->left_out = m->subject;
    }
    return BASE_OK;
}

static void maker_fini(struct maker *m)
{
    free(m->from.members);
}

/* A set of the snapshot before, in the next one's indexes, without who is gone. */
static void draft_map(const struct maker *m, struct draft *d, const struct ring_set *old)
{
    draft_clear(d);
    for (uint16_t i = 0; i < old->count; i++) {
        uint16_t member = m->step->map[old->members[i]];
        if (member != m->gone)
            draft_put(d, member);
    }
}

static unsigned count_in(const struct ring_state *state, const struct ring_set *set,
                         const struct base_slice *dc)
{
    unsigned n = 0;
    for (uint16_t i = 0; i < set->count; i++)
        n += !dc || base_slice_equal(state->members[set->members[i]].dc, *dc);
    return n;
}

/* May a majority of `to` be made of those of `from` that missed a write (1)? Of all of them, or of
 * the member's data centre. */
static bool is_short(const struct ring_state *state, const struct ring_set *from,
                     const struct ring_set *to, uint16_t member)
{
    const struct base_slice *dc = &state->members[member].dc;
    return to->count / 2 < from->count / 2 ||
           count_in(state, to, dc) / 2 < count_in(state, from, dc) / 2;
}

/* Returns true if the range loses replicas without a successor (5): there will be fewer, or a data
 * centre will have none. */
static bool needs_handover(const struct maker *m, const struct ring_set *target)
{
    const struct ring_state *state = m->step->next;
    const struct ring_set *from = &m->from.set;
    bool shrinks = target->count < from->count;
    for (uint16_t i = 0; m->per_dc && !shrinks && i < from->count; i++)
        shrinks = count_in(state, target, &state->members[from->members[i]].dc) == 0;
    return shrinks && ring_version(m->step->before) >= VERSION_WITH_HANDOVER;
}

/* Who of `target` has to copy. Those of `from` missed at most a minority of what was written, and
 * so did newcomers that were ready, with the others of `to`. But both sets' minorities together may
 * be a majority: so where some come from each, the fewer copy. */
static void find_lacking(struct maker *m, const struct ring_set *target, bool retargets)
{
    const struct ring_state *state = m->step->next;
    unsigned returning = 0, ready = 0;
    draft_copy(&m->were, &m->to.set);
    for (uint16_t i = 0; i < m->lacking.set.count; i++)
        draft_remove(&m->to, m->lacking.members[i]);
    for (uint16_t i = 0; i < target->count; i++) {
        bool before = ring_set_has(&m->from.set, target->members[i]),
             after = ring_set_has(&m->to.set, target->members[i]);
        returning += retargets && before && !after;
        ready += !before && after;
    }
    bool by_from = ready < returning, all_copy = needs_handover(m, target);
    draft_clear(&m->lacking);
    for (uint16_t i = 0; i < target->count; i++) {
        uint16_t member = target->members[i];
        bool before = ring_set_has(&m->from.set, member), after = ring_set_has(&m->to.set, member),
             has_rows = ready == 0 || by_from ? before : after;
        if (all_copy || !has_rows || is_short(state, &m->from.set, target, member) ||
            (ready && !by_from && is_short(state, &m->were.set, target, member)))
            draft_put(&m->lacking, member);
    }
}

/* The others have what was written, for it was only one of a majority; alone it keeps its rows. */
static void leave_out(struct maker *m)
{
    if (m->from.set.count > 1)
        draft_remove(&m->from, m->left_out);
    if (ring_set_has(&m->to.set, m->left_out) && !ring_set_has(&m->from.set, m->left_out) &&
        !ring_set_has(&m->lacking.set, m->left_out))
        draft_put(&m->lacking, m->left_out);
}

/* The range's moves to come, or none: into from, to and lacking. */
static bool decide(struct maker *m, const struct ring_range *old, const struct ring_set *target,
                   enum ring_change_kind kind)
{
    const struct ring_move *move = old->move;
    draft_map(m, &m->from, move ? &move->from : &old->read);
    draft_clear(&m->to);
    draft_clear(&m->lacking);
    if (move) {
        draft_map(m, &m->to, &move->to);
        draft_map(m, &m->lacking, &move->lacking);
    }
    if (m->left_out != UINT16_MAX)
        leave_out(m);
    if (kind == RING_CHANGE_READY)
        draft_remove(&m->lacking, m->subject);
    bool settles = move && m->lacking.set.count == 0 && m->to.set.count > 0 &&
                   (move->lacking.count == 0 || kind == RING_CHANGE_READY),
         is_settled = settles && kind == RING_CHANGE_SETTLED && move->lacking.count == 0;
    if (settles && !is_settled && m->from.set.count && !same_set(&m->from.set, &m->to.set))
        return true; /* without owners before there is nobody to settle with */
    if (settles) {
        draft_copy(&m->from, &m->to.set);
        move = NULL;
    }
    if (m->from.set.count == 0)
        return false;         /* 2 */
    if (target->count == 0) { /* 3 */
        draft_copy(&m->to, &m->from.set);
        draft_clear(&m->lacking);
        return true;
    }
    if (move && same_set(&m->to.set, target))
        return true;
    find_lacking(m, target, move != NULL);
    draft_copy(&m->to, target);
    return !same_set(&m->from.set, target);
}

/* Who is read and written from now on, beside who was. */
static bool is_fenced(struct maker *m, const struct ring_range *old, const struct ring_set *target,
                      bool moves)
{
    draft_map(m, &m->reads, &old->read);
    draft_map(m, &m->writes, &old->write);
    if (!moves)
        return !same_set(&m->reads.set, target) || !same_set(&m->writes.set, target);
    const struct ring_set *read = m->lacking.set.count ? &m->from.set : &m->to.set;
    if (!same_set(&m->reads.set, read) || !is_subset(&m->from.set, &m->writes.set) ||
        !is_subset(&m->to.set, &m->writes.set))
        return true;
    for (uint16_t i = 0; i < m->writes.set.count; i++)
        if (!ring_set_has(&m->from.set, m->writes.members[i]) &&
            !ring_set_has(&m->to.set, m->writes.members[i]))
            return true;
    return false;
}

static int keep_set(struct base_arena *arena, const struct ring_set *set, struct ring_set *out)
{
    uint16_t *members = base_arena_alloc(arena, (set->count + 1u) * sizeof *members);
    if (!members)
        return BASE_E_NOMEM;
    memcpy(members, set->members, set->count * sizeof *members);
    *out = (struct ring_set){members, set->count};
    return BASE_OK;
}

static int put_move(struct maker *m, int64_t after, int64_t upto, uint64_t since)
{
    struct made *made = m->made;
    struct ring_move *last = made->count ? &made->moves[made->count - 1] : NULL;
    struct base_arena *arena = &m->step->next->arena;
    if (last && last->upto == after && last->since == since &&
        same_order(&last->from, &m->from.set) && same_order(&last->to, &m->to.set) &&
        same_order(&last->lacking, &m->lacking.set)) {
        last->upto = upto;
        return BASE_OK;
    }
    int rc =
        base_array_reserve((void **)&made->moves, &made->cap, made->count + 1, sizeof *made->moves);
    if (rc != BASE_OK)
        return rc;
    struct ring_move *move = &made->moves[made->count];
    *move = (struct ring_move){.after = after, .upto = upto, .since = since};
    rc = keep_set(arena, &m->from.set, &move->from);
    if (rc == BASE_OK)
        rc = keep_set(arena, &m->to.set, &move->to);
    if (rc == BASE_OK)
        rc = keep_set(arena, &m->lacking.set, &move->lacking);
    made->count += rc == BASE_OK;
    return rc;
}

/* Ranges end where either placement's do, and where a span of the change begins or ends. */
static int walk(struct maker *m, const struct ring_placement *old, const struct ring_placement *new,
                const struct ring_span *spans, size_t span_count)
{
    int64_t after = INT64_MIN;
    int rc = BASE_OK;
    m->per_dc = old->per_dc || new->per_dc;
    for (size_t i = 0, k = 0, s = 0; rc == BASE_OK && i < old->range_count;) {
        const struct ring_range *was = &old->ranges[i], *is = &new->ranges[k];
        int64_t upto = was->upto < is->upto ? was->upto : is->upto;
        while (s < span_count && spans[s].upto <= after)
            s++;
        bool named = s < span_count && spans[s].after <= after;
        if (named && spans[s].upto < upto)
            upto = spans[s].upto;
        else if (!named && s < span_count && spans[s].after < upto)
            upto = spans[s].after;
        bool moves = decide(m, was, &is->read, named ? m->step->change->kind : 0);
        bool fences = is_fenced(m, was, &is->read, moves);
        m->made->fences |= fences;
        if (moves)
            rc = put_move(m, after, upto,
                          fences || !was->move ? m->step->next->epoch : was->move->since);
        after = upto;
        i += was->upto == upto;
        k += is->upto == upto;
    }
    return rc;
}

static int move_keyspace(struct maker *m, const struct base_keyspace *before,
                         const struct base_keyspace *after, const struct ring_span *spans,
                         size_t span_count)
{
    static const struct base_uuid nobody;
    struct ring_placement *old, *new;
    /* options that are none have no replicas, and so no rows */
    int rc = ring_placement_new((struct ring_state *)m->step->before, before->name,
                                &before->replication, nobody, &old, NULL);
    if (rc != BASE_OK)
        return rc == BASE_E_INVALID ? BASE_OK : rc;
    rc = ring_placement_new(m->step->next, (struct base_slice){0}, &after->replication, nobody,
                            &new, NULL);
    if (rc == BASE_OK)
        rc = walk(m, old, new, spans, span_count);
    ring_placement_release(new);
    ring_placement_release(old);
    return rc == BASE_E_INVALID ? BASE_OK : rc;
}

/* Nothing of it has changed but maybe members' indexes. */
static int copy_moves(struct maker *m, const struct ring_moves *old)
{
    int rc = BASE_OK;
    for (size_t i = 0; rc == BASE_OK && old && i < old->count; i++) {
        draft_map(m, &m->from, &old->moves[i].from);
        draft_map(m, &m->to, &old->moves[i].to);
        draft_map(m, &m->lacking, &old->moves[i].lacking);
        rc = put_move(m, old->moves[i].after, old->moves[i].upto, old->moves[i].since);
    }
    return rc;
}

/* All keyspaces. */

static bool same_moves(const struct made *a, const struct made *b)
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

static bool is_local(const struct base_keyspace *keyspace)
{
    return base_slice_equal(base_options_get(&keyspace->replication, "class"),
                            BASE_SLICE_LIT("LocalStrategy"));
}

/* What decides a keyspace's moves. Those that have the same are not looked at one by one. */
struct cause {
    const struct base_keyspace *before, *after; /* before NULL: it is new, or holds nothing */
    const struct ring_moves *old;
    const struct ring_span *spans;
    size_t span_count;
    bool changes;
};

static struct cause cause_of(const struct ringi_step *step, const struct base_keyspace *after)
{
    struct cause c = {.after = after};
    const struct ring_change *change = step->change;
    if (is_local(after) || !step->schema_before)
        return c;
    c.before = base_schema_keyspace(step->schema_before, after->name);
    c.old = ring_moves_of(step->before, after->name);
    for (size_t i = 0; change && i < change->span_count; i++) {
        if (!base_slice_equal(change->spans[i].keyspace, after->name))
            continue;
        if (!c.spans)
            c.spans = &change->spans[i];
        c.span_count++;
    }
    c.changes = c.before && (step->places_change || c.span_count ||
                             !base_options_equal(&c.before->replication, &after->replication));
    return c;
}

static bool same_cause(const struct cause *a, const struct cause *b)
{
    return a->old == b->old && a->changes == b->changes && !a->span_count && !b->span_count &&
           !a->before == !b->before &&
           (!a->changes || (base_options_equal(&a->before->replication, &b->before->replication) &&
                            base_options_equal(&a->after->replication, &b->after->replication)));
}

static int make_all(struct maker *m, struct cause *causes, struct made *all, size_t count)
{
    int rc = BASE_OK;
    for (size_t i = 0; rc == BASE_OK && i < count; i++) {
        struct cause *c = &causes[i];
        size_t same = 0;
        *c = cause_of(m->step, &m->step->schema_after->keyspaces[i]);
        while (same < i && !same_cause(&causes[same], c))
            same++;
        all[i].same_as = same < i ? all[same].same_as : i;
        if (same < i)
            continue;
        m->made = &all[i];
        if (c->changes)
            rc = move_keyspace(m, c->before, c->after, c->spans, c->span_count);
        else if (c->before)
            rc = copy_moves(m, c->old);
        for (size_t k = 0; rc == BASE_OK && k < i && all[i].same_as == i; k++)
            if (all[k].same_as == k && same_moves(&all[k], &all[i]))
                all[i].same_as = k;
    }
    return rc;
}

static int keep_group(struct ringi_step *step, const struct made *all, size_t first, size_t count,
                      struct ring_moves *out)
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

static int keep_all(struct ringi_step *step, const struct made *all, size_t count)
{
    size_t groups = 0;
    for (size_t i = 0; i < count; i++)
        groups += all[i].same_as == i && all[i].count > 0;
    struct ring_moves *moves = base_arena_alloc(&step->next->arena, (groups + 1) * sizeof *moves);
    int rc = moves ? BASE_OK : BASE_E_NOMEM;
    for (size_t i = 0, k = 0; rc == BASE_OK && i < count; i++)
        if (all[i].same_as == i && all[i].count > 0)
            rc = keep_group(step, all, i, count, &moves[k++]);
    step->next->moves = moves;
    step->next->moves_count = rc == BASE_OK ? groups : 0;
    return rc;
}

int ringi_moves_make(struct ringi_step *step)
{
    size_t count = step->schema_after ? step->schema_after->keyspace_count : 0;
    struct maker m;
    struct made *all = calloc(count + 1, sizeof *all);
    struct cause *causes = calloc(count + 1, sizeof *causes);
    int rc = maker_init(&m, step);
    if (rc == BASE_OK)
        rc = all && causes ? make_all(&m, causes, all, count) : BASE_E_NOMEM;
    if (rc == BASE_OK)
        rc = keep_all(step, all, count);
    step->next->fence = step->before->fence;
    for (size_t i = 0; all && i < count; i++) {
        if (all[i].fences)
            step->next->fence = step->next->epoch;
        free(all[i].moves);
    }
    free(all);
    free(causes);
    maker_fini(&m);
    return rc;
}
