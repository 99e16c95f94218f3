/* Replication strategies: computes the replicas of each token range from a keyspace's replication
 * options and a ring snapshot.
 *
 * A range ends at each token. As in Cassandra, its replicas are found by walking the ring from that
 * token. SimpleStrategy takes the first distinct members. NetworkTopologyStrategy takes the first
 * member of each rack in each data centre, and repeats a rack only as often as necessary
 * (Cassandra: NetworkTopologyStrategy.DatacenterEndpoints). LocalStrategy and EverywhereStrategy
 * have a single range that covers all tokens.
 *
 * Invariants:
 *  1. There is at least one range. Ranges are adjacent and cover all tokens, and the last ends at
 *     INT64_MAX.
 *  2. A set contains no member twice. Sets are empty if the cluster has no members.
 *  3. A replica either owns tokens or is an old replica of a pending range. With LocalStrategy it
 *     is the local node, whatever its state.
 *  4. The read set and the write set share one array unless the range is pending.
 *
 * To add a strategy, add to `strategies` its name and a function that either sets the factors in a
 * `struct walk` or builds the ranges itself. */
#include "ring/ring_private.h"

enum { FACTOR_MAX = RING_MEMBERS_MAX };

/* The state of one data centre during a ring walk. Data centres and racks are identified by small
 * integers. */
struct walk_dc {
    struct base_slice name;
    unsigned rf;      /* configured replication factor */
    unsigned members; /* members that own tokens */
    unsigned racks;
    unsigned left;    /* replicas that the current walk still has to find */
    int repeats_left; /* rack repeats still allowed in the current walk */
};
/* The state for finding replicas by walking the ring, reused from one range to the next. */
struct walk {
    const struct ring_state *state;
    struct walk_dc *dcs;
    size_t dc_count;
    uint16_t *member_dc, *member_rack; /* per member; rack numbers are unique across data centres */
    uint32_t *member_seen, *rack_seen; /* number of the last walk that chose each */
    uint32_t walk_number;              /* sequence number of the current walk */
};

/* Options. */

static bool parse_factor(struct base_slice text, unsigned *factor)
{
    *factor = 0;
    if (text.len == 0)
        return false;
    for (size_t i = 0; i < text.len; i++) {
        if (text.data[i] < '0' || text.data[i] > '9')
            return false;
        *factor = *factor * 10 + (unsigned)(text.data[i] - '0');
        if (*factor > FACTOR_MAX)
            return false;
    }
    return true;
}

static int invalid_factor_error(struct base_err *err, struct base_slice of, struct base_slice text)
{
    return base_err_set(err, BASE_E_INVALID,
                        "replication: %.*s: invalid replication factor %.*s (must be 0 to %d)",
                        BASE_SLICE_ARG(of), BASE_SLICE_ARG(text), FACTOR_MAX);
}

/* Numbering data centres and racks. */

struct rack {
    struct base_slice dc, name;
    size_t member;
};

static int compare_racks(const void *a, const void *b)
{
    const struct rack *x = a, *y = b;
    int c = base_slice_compare(x->dc, y->dc);
    c = c ? c : base_slice_compare(x->name, y->name);
    return c ? c : (x->member > y->member) - (x->member < y->member);
}

/* Numbers the data centres and racks of the members that own tokens. All factors start at 0.
 * Unless `by_dc` is set, all members count as one data centre, each in a rack of its own. Returns
 * NOMEM on failure. */
static int walk_init(struct walk *w, struct base_arena *scratch, const struct ring_state *state,
                     bool by_dc)
{
    size_t count = state->member_count, holder_count = 0, racks = 0;

    *w = (struct walk){.state = state};
    struct rack *all = base_arena_zalloc(scratch, count * sizeof *all);
    w->dcs = base_arena_zalloc(scratch, count * sizeof *w->dcs);
    w->member_dc = base_arena_zalloc(scratch, count * sizeof *w->member_dc);
    w->member_rack = base_arena_zalloc(scratch, count * sizeof *w->member_rack);
    w->member_seen = base_arena_zalloc(scratch, count * sizeof *w->member_seen);
    w->rack_seen = base_arena_zalloc(scratch, count * sizeof *w->rack_seen);
    if (!all || !w->dcs || !w->member_dc || !w->member_rack || !w->member_seen || !w->rack_seen)
        return BASE_E_NOMEM;

    for (size_t i = 0; i < count; i++)
        if (state->members[i].token_count)
            all[holder_count++] =
                by_dc ? (struct rack){state->members[i].dc, state->members[i].rack, i}
                      : (struct rack){.member = i};
    qsort(all, holder_count, sizeof *all, compare_racks);

    for (size_t i = 0; i < holder_count; i++) {
        bool new_dc = i == 0 || !base_slice_equal(all[i].dc, all[i - 1].dc);
        bool new_rack = !by_dc || new_dc || !base_slice_equal(all[i].name, all[i - 1].name);
        if (new_dc)
            w->dcs[w->dc_count++].name = all[i].dc;
        w->dcs[w->dc_count - 1].members++;
        w->dcs[w->dc_count - 1].racks += new_rack;
        racks += new_rack;
        w->member_dc[all[i].member] = (uint16_t)(w->dc_count - 1);
        w->member_rack[all[i].member] = (uint16_t)(racks - 1);
    }
    return BASE_OK;
}

/* Finding the replicas of one range. */

/* Fills `out` with the replicas found by walking the ring from entry `at`, in that order, and
 * returns their number. `out` must be large enough for all of them. */
static uint16_t find_replicas(struct walk *w, size_t at, uint16_t *out)
{
    const struct ring_state *state = w->state;
    unsigned left = 0;
    uint16_t count = 0;

    w->walk_number++;
    for (size_t d = 0; d < w->dc_count; d++) {
        struct walk_dc *dc = &w->dcs[d];
        dc->left = dc->rf < dc->members ? dc->rf : dc->members;
        dc->repeats_left = (int)dc->rf - (int)dc->racks;
        left += dc->left;
    }

    for (size_t step = 0; step < state->ring_count && left; step++) {
        uint16_t member = state->ring_members[at];
        struct walk_dc *dc = &w->dcs[w->member_dc[member]];
        at = at + 1 < state->ring_count ? at + 1 : 0;
        if (dc->left == 0 || w->member_seen[member] == w->walk_number)
            continue;

        /* A rack may hold a second replica only as often as the factor exceeds the number of
         * racks. */
        uint32_t *rack_seen = &w->rack_seen[w->member_rack[member]];
        if (*rack_seen == w->walk_number) {
            if (dc->repeats_left <= 0)
                continue;
            dc->repeats_left--;
        }

        *rack_seen = w->member_seen[member] = w->walk_number;
        dc->left--;
        left--;
        out[count++] = member;
    }

    BASE_ASSERT(left == 0);
    return count;
}

/* Builds the placement's ranges, one per token, with the factors in `w`. Returns NOMEM on
 * failure. */
static int build_ranges(struct ring_placement *p, struct walk *w)
{
    const struct ring_state *state = p->state;
    size_t count = state->ring_count, replicas = 0;

    /* Unless the last token is INT64_MAX, the first token's range wraps around the end of the ring.
     * Ranges in a placement do not wrap, so the part above the last token becomes an extra range
     * with the same replicas. */
    bool wraps = count == 0 || state->ring[count - 1].token != INT64_MAX;
    for (size_t d = 0; d < w->dc_count; d++)
        replicas += w->dcs[d].rf < w->dcs[d].members ? w->dcs[d].rf : w->dcs[d].members;

    struct ring_range *ranges = base_arena_alloc(&p->arena, (count + 1) * sizeof *ranges);
    uint16_t *members = base_arena_alloc(&p->arena, (count * replicas + 1) * sizeof *members);
    if (!ranges || !members)
        return BASE_E_NOMEM;

    for (size_t i = 0; i < count; i++) {
        struct ring_set set = {members, find_replicas(w, i, members), 0};
        members += set.count;
        ranges[i] = (struct ring_range){.upto = state->ring[i].token, .read = set, .write = set};
    }

    if (wraps) {
        struct ring_set set = count ? ranges[0].read : (struct ring_set){members, 0, 0};
        ranges[count] = (struct ring_range){.upto = INT64_MAX, .read = set, .write = set};
    }

    p->ranges = ranges;
    p->range_count = count + wraps;
    return BASE_OK;
}

/* Strategies. */

struct strategy_args {
    const struct model_options *options;
    struct base_uuid local;
    struct base_arena scratch; /* freed when the placement is complete */
    struct base_err *err;
};

/* SimpleStrategy: `replication_factor` replicas per range, regardless of data centre and rack. */
static int build_simple(struct ring_placement *p, struct strategy_args *args)
{
    struct walk w;
    unsigned rf;
    struct base_slice text = model_options_get(args->options, "replication_factor");
    if (!text.data || !parse_factor(text, &rf))
        return invalid_factor_error(args->err, BASE_SLICE_LIT("replication_factor"), text);
    BASE_TRY(walk_init(&w, &args->scratch, p->state, false));
    for (size_t d = 0; d < w.dc_count; d++)
        w.dcs[d].rf = rf;
    p->rf_total = rf;
    return build_ranges(p, &w);
}

/* Records the replication factor of a data centre, unless it is 0. */
static int add_dc_factor(struct ring_placement *p, struct base_slice name, unsigned rf)
{
    if (rf == 0)
        return BASE_OK;
    struct ring_dc_rf *dc = &p->dcs[p->dc_count++];
    dc->rf = rf;
    p->rf_total += rf;
    return base_arena_copy(&p->arena, name, &dc->dc);
}

static int compare_dcs(const void *a, const void *b)
{
    return base_slice_compare(((const struct ring_dc_rf *)a)->dc,
                              ((const struct ring_dc_rf *)b)->dc);
}

/* Sets the factor of each data centre from the options. `replication_factor` applies to every
 * existing data centre that they do not name. */
static int set_dc_factors(struct ring_placement *p, struct walk *w,
                          const struct model_options *options, struct base_err *err)
{
    unsigned rf, default_rf = 0;
    p->dcs = base_arena_alloc(&p->arena, (options->count + w->dc_count) * sizeof *p->dcs);
    if (!p->dcs)
        return BASE_E_NOMEM;

    for (size_t i = 0; i < options->count; i++) {
        const struct model_option *o = &options->items[i];
        if (base_slice_equal(o->key, BASE_SLICE_LIT("class")))
            continue;
        if (!parse_factor(o->value, &rf))
            return invalid_factor_error(err, o->key, o->value);
        if (!base_slice_equal(o->key, BASE_SLICE_LIT("replication_factor")))
            BASE_TRY(add_dc_factor(p, o->key, rf));
    }

    struct base_slice default_rf_text = model_options_get(options, "replication_factor");
    bool has_default_rf = default_rf_text.data && parse_factor(default_rf_text, &default_rf);
    for (size_t d = 0; d < w->dc_count; d++) {
        size_t i = 0;
        while (i < options->count && !base_slice_equal(options->items[i].key, w->dcs[d].name))
            i++;

        /* Every factor is valid, but a data centre may be named like the option `class`. */
        bool is_named = i < options->count && parse_factor(options->items[i].value, &w->dcs[d].rf);
        if (!is_named && has_default_rf) {
            w->dcs[d].rf = default_rf;
            BASE_TRY(add_dc_factor(p, w->dcs[d].name, default_rf));
        }
    }

    qsort(p->dcs, p->dc_count, sizeof *p->dcs, compare_dcs);
    return BASE_OK;
}

static int build_network_topology(struct ring_placement *p, struct strategy_args *args)
{
    struct walk w;
    BASE_TRY(walk_init(&w, &args->scratch, p->state, true));
    p->per_dc = true;
    BASE_TRY(set_dc_factors(p, &w, args->options, args->err));
    return build_ranges(p, &w);
}

/* Gives the placement a single range that covers all tokens, with these replicas. */
static int build_single_range(struct ring_placement *p, const uint16_t *members, uint16_t count)
{
    struct ring_range *range = base_arena_alloc(&p->arena, sizeof *range);
    if (!range)
        return BASE_E_NOMEM;
    *range = (struct ring_range){
        .upto = INT64_MAX, .read = {members, count, 0}, .write = {members, count, 0}};
    p->ranges = range;
    p->range_count = 1;
    return BASE_OK;
}

/* LocalStrategy: the member `local` is the only replica. There is none if it is not a member. */
static int build_local(struct ring_placement *p, struct strategy_args *args)
{
    int member = ring_member_find(p->state, args->local);
    uint16_t *members = base_arena_alloc(&p->arena, sizeof *members);
    if (!members)
        return BASE_E_NOMEM;
    *members = (uint16_t)(member < 0 ? 0 : member);
    p->rf_total = 1;
    return build_single_range(p, members, member >= 0);
}

/* EverywhereStrategy: every member that owns tokens is a replica of all tokens. */
static int build_everywhere(struct ring_placement *p, struct strategy_args *args)
{
    (void)args;
    uint16_t count = 0,
             *members = base_arena_alloc(&p->arena, (p->state->member_count + 1) * sizeof *members);
    if (!members)
        return BASE_E_NOMEM;
    for (size_t i = 0; i < p->state->member_count; i++)
        if (p->state->members[i].token_count)
            members[count++] = (uint16_t)i;
    p->rf_total = count;
    return build_single_range(p, members, count);
}

static const struct {
    const char *name;
    int (*make)(struct ring_placement *p, struct strategy_args *args);
} strategies[] = {
    {"SimpleStrategy", build_simple},
    {"NetworkTopologyStrategy", build_network_topology},
    {"LocalStrategy", build_local},
    {"EverywhereStrategy", build_everywhere},
};

/* Pending ranges. */

/* Sets *out to the write set of a move: the old replicas, followed by the new ones. */
static int make_write_set(struct base_arena *arena, const struct ring_move *move,
                          struct ring_set *out)
{
    uint16_t *members =
        base_arena_alloc(arena, (move->from.count + move->to.count + 1u) * sizeof *members);
    if (!members)
        return BASE_E_NOMEM;
    memcpy(members, move->from.members, move->from.count * sizeof *members);
    *out = (struct ring_set){members, move->from.count, 0};
    for (uint16_t i = 0; i < move->to.count; i++)
        if (!ring_set_has(&move->from, move->to.members[i]))
            members[out->count++] = move->to.members[i];
    return BASE_OK;
}

/* Overlays the pending ranges on the placement, splitting ranges at their boundaries. */
static int overlay_moves(struct ring_placement *p, const struct ring_moves *moves)
{
    struct ring_range *ranges =
        base_arena_alloc(&p->arena, (p->range_count + 2 * moves->count) * sizeof *ranges);
    int64_t after = INT64_MIN;
    size_t count = 0, k = 0;
    int rc = ranges ? BASE_OK : BASE_E_NOMEM;

    for (size_t i = 0; rc == BASE_OK && i < p->range_count;) {
        const struct ring_move *move = k < moves->count ? &moves->moves[k] : NULL;
        bool in = move && move->after <= after;
        int64_t upto = in ? move->upto : p->ranges[i].upto;
        if (!in && move && move->after < upto)
            upto = move->after;

        struct ring_range *range = &ranges[count++];
        *range = p->ranges[i];
        range->upto = after = upto;
        if (in) {
            range->move = move;
            range->read = move->lacking.count ? move->from : move->to;
            rc = make_write_set(&p->arena, move, &range->write);
        }

        k += in;
        while (i < p->range_count && p->ranges[i].upto <= upto)
            i++;
    }

    p->ranges = ranges;
    p->range_count = count;
    return rc;
}

/* Placements. */

int ring_placement_new(struct ring_state *state, struct base_slice keyspace,
                       const struct model_options *replication, struct base_uuid local,
                       struct ring_placement **out, struct base_err *err)
{
    const struct ring_moves *moves =
        keyspace.len ? ring_find_keyspace_moves(state, keyspace) : NULL;
    struct base_slice class = model_options_get(replication, "class");
    size_t k = 0;

    *out = NULL;
    while (k < BASE_COUNT(strategies) &&
           !base_slice_equal(class, base_slice_str(strategies[k].name)))
        k++;
    if (k == BASE_COUNT(strategies))
        return base_err_set(err, BASE_E_INVALID, "replication: unknown strategy \"%.*s\"",
                            BASE_SLICE_ARG(class));

    struct ring_placement *p = calloc(1, sizeof *p);
    if (!p)
        return base_err_no_memory(err, "replication");

    base_arena_init(&p->arena);
    p->refs = 1;
    p->state = ring_state_acquire(state);

    struct strategy_args args = {.options = replication, .local = local, .err = err};
    int rc = strategies[k].make(p, &args);
    base_arena_fini(&args.scratch);
    if (rc == BASE_OK && moves)
        rc = overlay_moves(p, moves);
    if (rc == BASE_E_NOMEM)
        base_err_set(err, rc, "replication: out of memory");

    /* `repaired_s` limits the purging of tombstones to those that a repair has brought to all
     * replicas. A keyspace with one replica needs no limit, unless ranges are moving: a moving
     * range has an old and a new replica even at factor 1, and one of them may lack a tombstone. */
    p->repaired_s = p->rf_total > 1 || moves ? ring_repaired_s(state) : INT64_MAX;

    if (rc == BASE_OK)
        *out = p;
    else
        ring_placement_release(p);
    return rc;
}

struct ring_placement *ring_placement_acquire(struct ring_placement *placement)
{
    int before = __atomic_fetch_add(&placement->refs, 1, __ATOMIC_RELAXED);
    BASE_ASSERT(before > 0);
    return placement;
}

void ring_placement_release(struct ring_placement *placement)
{
    if (!placement)
        return;
    int before = __atomic_fetch_sub(&placement->refs, 1, __ATOMIC_ACQ_REL);
    BASE_ASSERT(before > 0);
    if (before == 1) {
        ring_state_release(placement->state);
        base_arena_fini(&placement->arena);
        free(placement);
    }
}

const struct ring_range *ring_placement_find(const struct ring_placement *placement, int64_t token)
{
    size_t low = 0, high = placement->range_count - 1;
    while (low < high) {
        size_t mid = low + (high - low) / 2;
        if (placement->ranges[mid].upto < token)
            low = mid + 1;
        else
            high = mid;
    }
    return &placement->ranges[low];
}

unsigned ring_placement_rf(const struct ring_placement *placement, struct base_slice dc)
{
    if (!placement->per_dc)
        return placement->rf_total;
    for (size_t i = 0; i < placement->dc_count; i++)
        if (base_slice_equal(placement->dcs[i].dc, dc))
            return placement->dcs[i].rf;
    return 0;
}

/* Fills `bounds` with the (after, upto] pairs of the ranges that have the member in their read set,
 * or in their write set if `read` is false. Merges adjacent ranges and returns the number of
 * pairs. */
static size_t get_member_ranges(const struct ring_placement *placement, struct base_uuid host_id,
                                bool read, int64_t *bounds)
{
    int member = ring_member_find(placement->state, host_id);
    int64_t after = INT64_MIN;
    size_t count = 0;
    for (size_t i = 0; member >= 0 && i < placement->range_count; i++) {
        const struct ring_range *range = &placement->ranges[i];
        if (ring_set_has(read ? &range->read : &range->write, (uint16_t)member)) {
            if (count && bounds[2 * count - 1] == after)
                count--;
            else
                bounds[2 * count] = after;
            bounds[2 * count++ + 1] = range->upto;
        }
        after = range->upto;
    }
    return count;
}

size_t ring_placement_get_write_ranges(const struct ring_placement *placement,
                                       struct base_uuid host_id, int64_t *bounds)
{
    return get_member_ranges(placement, host_id, false, bounds);
}

size_t ring_placement_get_read_ranges(const struct ring_placement *placement,
                                      struct base_uuid host_id, int64_t *bounds)
{
    return get_member_ranges(placement, host_id, true, bounds);
}

double ring_placement_get_ownership(const struct ring_placement *placement,
                                    struct base_uuid host_id)
{
    int member = ring_member_find(placement->state, host_id);
    unsigned __int128 owned = 0;
    int64_t before = INT64_MIN;
    for (size_t i = 0; i < placement->range_count && member >= 0; i++) {
        const struct ring_range *range = &placement->ranges[i];
        if (ring_set_has(&range->read, member))
            owned += (uint64_t)range->upto - (uint64_t)before;
        before = range->upto;
    }
    return (double)owned / (double)UINT64_MAX;
}
