/* Replication-aware token allocation for a joining node, after the idea of Cassandra's
 * ReplicationAwareTokenAllocator.
 *
 * A member's load is the share of the ring for which it is a replica. Tokens are chosen greedily,
 * one at a time, to minimize a cost that is the sum of the squares of:
 *  - each member's deviation from its target load at the replication factor, which is the goal;
 *  - each member's deviation from its target primary ownership. This is the load at factor 1, and
 *    the only thing to balance while there are no more members than replicas;
 *  - the range widths. This term prevents very wide ranges, because one more token could not later
 *    fix a wide range whose primary replica is overloaded.
 *
 * Wherever a new token lies within a given range, it displaces the same members from the same
 * replica lists. Only the amount of load that moves depends on its position, and does so linearly.
 * The cost is therefore a quadratic function of the position, whose minimum can be computed
 * directly. The token goes to the range with the lowest minimum.
 *
 * As in Cassandra, a member's target is proportional to its number of tokens. Replicas are spread
 * over racks as in placement.c. bench/ringbench measures the resulting balance.
 *
 * Invariants:
 *  1. All arithmetic is in integers (a unit of load is 2^-40 of the ring), so every machine
 *     computes the same tokens.
 *  2. After each token is placed, the replica lists match the new ring, and so do the loads to
 *     within one unit per range.
 *  3. The scoring work is bounded: in a large ring only a sample of ranges, spread over the whole
 *     ring, is scored. Setup and token insertion are not bounded. If one rack has only a few of
 *     many members, each search for replicas must follow the ring a long way to reach that rack. */
#include "ring/ring_private.h"

enum {
    RF_MAX = 7,               /* larger replication factors are treated as this one */
    AFFECTED_RANGES_MAX = 64, /* most ranges that a token can affect and still be scored exactly */
    WORK_MAX = 6000000,       /* budget of ring walk steps for scoring all tokens */
    SCORED_MAX = 2048,        /* most ranges scored per token */
    /* A token keeps a distance of at least its range's width / MARGIN_DIVISOR from both ends. */
    MARGIN_DIVISOR = 4,
    UNIT_SHIFT = 24, /* a load unit is 2^UNIT_SHIFT tokens */
};
#define RING_UNITS (INT64_C(1) << (64 - UNIT_SHIFT)) /* the whole ring, in load units */

struct list { /* a range's replicas */
    uint16_t members[RF_MAX];
    uint16_t count;
};
/* The working state of one allocation. An entry is a token of the data centre's ring; `tokens`,
 * `primaries` and `replica_lists` have one element per entry. A walk follows the ring from an entry
 * to find the replicas of its range. */
struct allocator {
    struct base_arena arena; /* owns all arrays */
    size_t entry_count;
    int64_t *tokens;            /* the data centre's ring, ascending */
    uint16_t *primaries;        /* the member that has each token */
    struct list *replica_lists; /* replicas of the range that ends at each token */
    size_t member_count;        /* members of the data centre; the new member is the last */
    uint16_t *racks;            /* rack number per member */
    uint32_t *weights;          /* number of tokens per member */
    uint64_t weight;            /* total number of tokens */
    int64_t *loads, *owned;     /* per member: replicated load and primary ownership */
    int64_t *delta;             /* per member: load change of the current candidate, else 0 */
    /* the number of the last walk that chose each member and each rack */
    uint64_t *member_seen, *rack_seen;
    uint64_t walk_number; /* sequence number of the current walk */
    unsigned rf, rack_count;
    unsigned replica_count;        /* replicas per range once the new member has joined */
    unsigned replicas_without_new; /* replicas that a walk finds without the new member */
    bool has_new_token;            /* the new member has a token */
    /* The new member's tokens so far, including the candidate. Its target load scales with this. */
    uint32_t new_token_count;
    uint64_t work; /* ring walk steps taken so far */
};
/* A possible position for the next token. */
struct candidate {
    size_t entry;    /* the token splits the range that ends at this entry */
    uint64_t offset; /* distance from the start of the range */
    __int128 cost;   /* change in the sum of squares */
};

/* Ring walks. */

/* Appends `member` to `list`, unless the current walk has chosen it already, or has used its rack
 * and *repeats, the number of rack repeats still allowed, is not positive. */
static void add_replica(struct allocator *a, uint16_t member, int *repeats, struct list *list)
{
    uint64_t *rack_seen = &a->rack_seen[a->racks[member]];
    if (a->member_seen[member] == a->walk_number || (*rack_seen == a->walk_number && *repeats <= 0))
        return;
    *repeats -= *rack_seen == a->walk_number;
    *rack_seen = a->member_seen[member] = a->walk_number;
    list->members[list->count++] = member;
}

/* Fills `list` with the replicas of the range that ends at entry `at`, as if the new member had a
 * token just before entry `new_token_entry`. Pass SIZE_MAX for no such token. */
static void find_replicas(struct allocator *a, size_t at, size_t new_token_entry, struct list *list)
{
    bool with_new = a->has_new_token || new_token_entry != SIZE_MAX;
    unsigned wanted = with_new ? a->replica_count : a->replicas_without_new;
    int repeats = (int)a->rf - (int)a->rack_count;
    uint16_t new_member = (uint16_t)(a->member_count - 1);
    list->count = 0;
    a->walk_number++;
    for (size_t step = 0; step < a->entry_count && list->count < wanted; step++) {
        if (at == new_token_entry)
            add_replica(a, new_member, &repeats, list);
        if (list->count < wanted)
            add_replica(a, a->primaries[at], &repeats, list);
        at = at + 1 < a->entry_count ? at + 1 : 0;
        a->work++;
    }
}

static bool lists_equal(const struct list *a, const struct list *b)
{
    return a->count == b->count &&
           memcmp(a->members, b->members, a->count * sizeof *a->members) == 0;
}

static bool list_contains(const struct list *list, uint16_t member)
{
    for (uint16_t i = 0; i < list->count; i++)
        if (list->members[i] == member)
            return true;
    return false;
}

/* Returns the number of tokens in the range that ends at `entry`. */
static uint64_t range_width(const struct allocator *a, size_t entry)
{
    uint64_t distance =
        (uint64_t)a->tokens[entry] - (uint64_t)a->tokens[entry ? entry - 1 : a->entry_count - 1];
    return distance ? distance : UINT64_MAX; /* a single token owns the whole ring */
}

static int64_t to_load_units(uint64_t distance)
{
    return (int64_t)(distance >> UNIT_SHIFT);
}

/* Scoring. */

/* Returns the member's target share of a total load of `replicas` times the ring. The new member's
 * share grows with each token chosen. */
static int64_t target_load(const struct allocator *a, uint16_t member, unsigned replicas)
{
    uint32_t weight = member == a->member_count - 1 ? a->new_token_count : a->weights[member];
    return (int64_t)((uint64_t)RING_UNITS * replicas / a->weight * weight);
}

/* Returns the member's load minus its target load. */
static int64_t excess_load(const struct allocator *a, uint16_t member)
{
    return a->loads[member] + a->delta[member] - target_load(a, member, a->replica_count);
}

/* Returns the member's primary ownership minus its target. */
static int64_t excess_ownership(const struct allocator *a, uint16_t member)
{
    return a->owned[member] - target_load(a, member, 1);
}

struct score { /* the members whose load a candidate changes, and its cost */
    uint16_t touched[AFFECTED_RANGES_MAX * 2 * RF_MAX];
    size_t touched_count;
    __int128 cost;
};

/* Tentatively adds `by` to the member's load, and adds the resulting change in its squared
 * deviation to the cost. */
static void add_load_delta(struct allocator *a, struct score *range_score, uint16_t member,
                           int64_t by)
{
    __int128 before = excess_load(a, member);
    range_score->cost += 2 * before * by + (__int128)by * by;
    a->delta[member] += by;
    range_score->touched[range_score->touched_count++] = member;
}

/* Scores the ranges before the split one whose replicas the new token changes. Their cost does not
 * depend on the token's position within its range. */
static void score_preceding_ranges(struct allocator *a, size_t entry, struct score *range_score)
{
    size_t at = entry;
    struct list list;
    for (size_t back = 1; back < a->entry_count && back < AFFECTED_RANGES_MAX; back++) {
        at = at ? at - 1 : a->entry_count - 1;
        find_replicas(a, at, entry, &list);
        if (lists_equal(&list, &a->replica_lists[at])) /* all earlier ranges are unchanged too */
            return;
        int64_t w = to_load_units(range_width(a, at));
        for (uint16_t i = 0; i < list.count; i++)
            if (!list_contains(&a->replica_lists[at], list.members[i]))
                add_load_delta(a, range_score, list.members[i], w);
        for (uint16_t i = 0; i < a->replica_lists[at].count; i++)
            if (!list_contains(&list, a->replica_lists[at].members[i]))
                add_load_delta(a, range_score, a->replica_lists[at].members[i], -w);
    }
}

/* Returns the best position for a new token in the range that ends at `entry`, with its cost. */
static struct candidate score_range(struct allocator *a, size_t entry)
{
    struct score range_score;
    range_score.touched_count = 0;
    range_score.cost = 0;
    struct list list;
    uint16_t new_member = (uint16_t)(a->member_count - 1), primary = a->primaries[entry];

    score_preceding_ranges(a, entry, &range_score);
    find_replicas(a, entry, entry, &list);

    /* Let x be the token's distance from the start of the range. The first x units of the range
     * change replicas, so each member that gains or loses them has its deviation d changed to d ±
     * x, which adds x² ± 2dx to the cost. The same holds for primary ownership. The sum of these
     * terms is `square` * x² + 2 * `slope` * x, which is lowest at x = -`slope` / `square`. */
    __int128 square = 0, slope = 0;
    for (uint16_t i = 0; i < list.count; i++)
        if (!list_contains(&a->replica_lists[entry], list.members[i])) {
            square++;
            slope += excess_load(a, list.members[i]);
        }
    for (uint16_t i = 0; i < a->replica_lists[entry].count; i++)
        if (!list_contains(&list, a->replica_lists[entry].members[i])) {
            square++;
            slope -= excess_load(a, a->replica_lists[entry].members[i]);
        }

    if (primary != new_member) {
        square += 2;
        slope += excess_ownership(a, new_member) - excess_ownership(a, primary);
    }

    int64_t range_units = to_load_units(range_width(a, entry));
    square += 2; /* the two parts of the split range: x² + (`range_units` - x)² */
    slope -= range_units;

    /* Keep the token a margin away from both ends of the range. */
    int64_t x = (int64_t)(-slope / square);
    x = x < range_units / MARGIN_DIVISOR ? range_units / MARGIN_DIVISOR
        : x > range_units - range_units / MARGIN_DIVISOR
            ? range_units - range_units / MARGIN_DIVISOR
            : x;

    range_score.cost += square * x * x + 2 * slope * x;
    for (size_t i = 0; i < range_score.touched_count; i++)
        a->delta[range_score.touched[i]] = 0;
    return (struct candidate){entry, (uint64_t)x << UNIT_SHIFT, range_score.cost};
}

/* Placing tokens. */

/* Replaces the replicas of the range that ends at `entry`, and moves its load to the new ones. */
static void replace_replicas(struct allocator *a, size_t entry, const struct list *list)
{
    int64_t w = to_load_units(range_width(a, entry));
    for (uint16_t i = 0; i < a->replica_lists[entry].count; i++)
        a->loads[a->replica_lists[entry].members[i]] -= w;
    for (uint16_t i = 0; i < list->count; i++)
        a->loads[list->members[i]] += w;
    a->replica_lists[entry] = *list;
}

/* Inserts the token before entry `at`, and updates the replica lists and loads of all affected
 * ranges. */
static void insert_token(struct allocator *a, size_t at, int64_t token)
{
    uint16_t new_member = (uint16_t)(a->member_count - 1);
    struct list list = a->replica_lists[at < a->entry_count ? at : 0];
    size_t tail_count = a->entry_count - at;

    memmove(a->tokens + at + 1, a->tokens + at, tail_count * sizeof *a->tokens);
    memmove(a->primaries + at + 1, a->primaries + at, tail_count * sizeof *a->primaries);
    memmove(a->replica_lists + at + 1, a->replica_lists + at,
            tail_count * sizeof *a->replica_lists);
    a->tokens[at] = token;
    a->primaries[at] = new_member;
    a->replica_lists[at] = list; /* start with the replicas of the range that was split */
    a->entry_count++;
    a->has_new_token = true;

    int64_t w = to_load_units(range_width(a, at));
    a->owned[a->primaries[at + 1 < a->entry_count ? at + 1 : 0]] -= w;
    a->owned[new_member] += w;

    /* Walk backwards until a range's replicas are unaffected by the new token. */
    for (size_t step = 0; step < a->entry_count; step++) {
        find_replicas(a, at, SIZE_MAX, &list);
        if (step > 0 && lists_equal(&list, &a->replica_lists[at]))
            return;
        replace_replicas(a, at, &list);
        at = at ? at - 1 : a->entry_count - 1;
    }
}

/* Returns true if the member owns tokens in `dc`. A leaving member has none. */
static bool has_tokens_in_dc(const struct ring_member *member, struct base_slice dc)
{
    return member->token_count && base_slice_equal(member->dc, dc);
}

/* Returns true if the token is valid and no member has it. */
static bool is_token_free(const struct ring_state *state, int64_t token)
{
    return token != INT64_MIN &&
           (state->ring_count == 0 ||
            ring_lookup(state->ring, state->ring_count, token)->token != token);
}

/* Returns the index of the first entry whose token is not less than `token`. */
static size_t lower_bound(const struct allocator *a, int64_t token)
{
    size_t low = 0, high = a->entry_count;
    while (low < high) {
        size_t mid = low + (high - low) / 2;
        if (a->tokens[mid] < token)
            low = mid + 1;
        else
            high = mid;
    }
    return low;
}

/* Returns a stride near 0.618 * `count` (the golden ratio) that is coprime to `count`. It visits
 * every index, and any prefix of the visits is well spread. */
static size_t coprime_stride(size_t count)
{
    for (size_t step = count * 618 / 1000 + 1;; step++) {
        size_t x = step, y = count;
        while (y) {
            size_t rest = x % y;
            x = y;
            y = rest;
        }
        if (x == 1)
            return step;
    }
}

/* Scores a sample of the ranges, within about `work_max` walk steps, and inserts the new member's
 * token number `index` at the cheapest unused position. */
static void choose_token(struct allocator *a, const struct ring_state *state, size_t index,
                         uint64_t work_max)
{
    struct candidate best = {0};
    size_t entries = a->entry_count, step = coprime_stride(entries), scored = 0,
           k = index % entries;
    uint64_t begin = a->work, width_min = UINT64_MAX / entries / 2;

    for (size_t i = 0; i < entries; i++, k = (k + step) % entries) {
        /* Skip ranges narrower than half the mean. A token in a narrow range moves little load, so
         * it often has the lowest cost without improving the balance, and the same narrow ranges
         * would be split again and again. */
        if (range_width(a, k) < width_min)
            continue;
        struct candidate c = score_range(a, k);
        if (scored++ == 0 || c.cost < best.cost)
            best = c;
        if (scored == SCORED_MAX || a->work - begin > work_max)
            break;
    }

    BASE_ASSERT(scored > 0); /* at least one range is as wide as the mean */
    uint64_t from = (uint64_t)a->tokens[best.entry ? best.entry - 1 : entries - 1],
             at = from + best.offset;

    /* Move on to the next token for as long as the chosen one is taken. */
    size_t before = lower_bound(a, (int64_t)at);
    while ((before < entries && a->tokens[before] == (int64_t)at) ||
           !is_token_free(state, (int64_t)at))
        before = lower_bound(a, (int64_t)++at);
    insert_token(a, before, (int64_t)at);
}

/* Setup. */

/* Allocates the arrays for `entries` tokens and `members` members, both counts including the new
 * member. Returns NOMEM on failure. The caller frees a->arena in either case. */
static int allocator_init(struct allocator *a, size_t entries, size_t members)
{
    *a = (struct allocator){.member_count = members};
    a->tokens = base_arena_zalloc(&a->arena, entries * sizeof *a->tokens);
    a->primaries = base_arena_zalloc(&a->arena, entries * sizeof *a->primaries);
    a->replica_lists = base_arena_zalloc(&a->arena, entries * sizeof *a->replica_lists);
    a->racks = base_arena_zalloc(&a->arena, members * sizeof *a->racks);
    a->weights = base_arena_zalloc(&a->arena, members * sizeof *a->weights);
    a->loads = base_arena_zalloc(&a->arena, members * sizeof *a->loads);
    a->owned = base_arena_zalloc(&a->arena, members * sizeof *a->owned);
    a->delta = base_arena_zalloc(&a->arena, members * sizeof *a->delta);
    a->member_seen = base_arena_zalloc(&a->arena, members * sizeof *a->member_seen);
    a->rack_seen = base_arena_zalloc(&a->arena, members * sizeof *a->rack_seen);
    if (a->tokens && a->primaries && a->replica_lists && a->racks && a->weights && a->loads &&
        a->owned && a->delta && a->member_seen && a->rack_seen)
        return BASE_OK;
    return BASE_E_NOMEM;
}

struct rack_member {
    struct base_slice rack;
    uint16_t member;
};

static int compare_racks(const void *a, const void *b)
{
    return base_slice_compare(((const struct rack_member *)a)->rack,
                              ((const struct rack_member *)b)->rack);
}

/* Numbers the racks and computes how many replicas a walk can find. Returns NOMEM on failure. */
static int number_racks(struct allocator *a, const struct ring_state *state, struct base_slice dc,
                        struct base_slice rack)
{
    struct rack_member *all = base_arena_alloc(&a->arena, a->member_count * sizeof *all);
    uint16_t member = 0;
    unsigned same_rack_count = 0;

    if (!all)
        return BASE_E_NOMEM;

    for (size_t i = 0; i < state->member_count; i++) {
        if (!has_tokens_in_dc(&state->members[i], dc))
            continue;
        same_rack_count += base_slice_equal(state->members[i].rack, rack);
        all[member] = (struct rack_member){state->members[i].rack, member};
        member++;
    }
    all[member] = (struct rack_member){rack, member};
    BASE_ASSERT((size_t)member + 1 == a->member_count);

    qsort(all, a->member_count, sizeof *all, compare_racks);
    for (size_t i = 0; i < a->member_count; i++) {
        a->rack_count += i == 0 || compare_racks(&all[i - 1], &all[i]) != 0;
        a->racks[all[i].member] = (uint16_t)(a->rack_count - 1);
    }

    unsigned members = (unsigned)a->member_count,
             others_racks = a->rack_count - (same_rack_count == 0);
    unsigned repeats = a->rf > a->rack_count ? a->rf - a->rack_count : 0;
    a->replica_count = a->rf < members ? a->rf : members;
    a->replicas_without_new = a->rf < members - 1 ? a->rf : members - 1;
    if (a->replicas_without_new > others_racks + repeats)
        a->replicas_without_new = others_racks + repeats;
    return BASE_OK;
}

/* Builds the data centre's ring with its replica lists and loads. Returns NOMEM on failure. */
static int build_dc_ring(struct allocator *a, const struct ring_state *state, struct base_slice dc)
{
    uint16_t member = 0;
    uint16_t *numbers = base_arena_alloc(&a->arena, state->member_count * sizeof *numbers);

    if (!numbers)
        return BASE_E_NOMEM;

    for (size_t i = 0; i < state->member_count; i++) {
        numbers[i] = has_tokens_in_dc(&state->members[i], dc) ? member : UINT16_MAX;
        if (numbers[i] != UINT16_MAX)
            a->weights[member++] = state->members[i].token_count;
    }
    BASE_ASSERT((size_t)member + 1 == a->member_count);

    for (size_t i = 0; i < state->ring_count; i++) {
        if (numbers[state->ring_members[i]] == UINT16_MAX)
            continue;
        a->tokens[a->entry_count] = state->ring[i].token;
        a->primaries[a->entry_count++] = numbers[state->ring_members[i]];
    }

    for (size_t i = 0; i < a->entry_count; i++) {
        struct list list;
        find_replicas(a, i, SIZE_MAX, &list);
        replace_replicas(a, i, &list);
        a->owned[a->primaries[i]] += to_load_units(range_width(a, i));
    }
    return BASE_OK;
}

static size_t count_dcs(const struct ring_state *state)
{
    size_t count = 0;
    for (size_t i = 0; i < state->member_count; i++) {
        size_t first = 0;
        while (first <= i && !has_tokens_in_dc(&state->members[first], state->members[i].dc))
            first++;
        count += first == i;
    }
    return count;
}

/* Allocates nearly evenly spaced tokens for the first member of a data centre, shifting them down
 * until all are unused.
 *
 * SimpleStrategy gives a data centre the gaps that precede its tokens in the whole ring. Later
 * members subdivide the first one's ranges alike in every data centre, so a constant offset between
 * two data centres would favour one of them at most sizes. The offset therefore sweeps from zero to
 * a range's width and back. Multiples of the golden ratio give each data centre its own phase. */
static void allocate_first_in_dc(const struct ring_state *state, size_t count, int64_t *tokens)
{
    const size_t dcs = count_dcs(state), phase = dcs * 618 % 1000;
    ring_allocate_evenly_spaced(count, tokens);
    for (size_t i = 0; dcs && i < count; i++) {
        const size_t at = (i + phase * count / 1000) % count,
                     level = 2 * at < count ? 2 * at : 2 * (count - at) - 1;
        const uint64_t offset = UINT64_MAX / count / count / 1000 * (level * 1000 + phase);
        tokens[i] = (int64_t)((uint64_t)tokens[i] - offset);
    }

    for (size_t i = 0; i < count;) {
        if (is_token_free(state, tokens[i])) {
            i++;
            continue;
        }
        for (size_t k = 0; k < count; k++)
            tokens[k]--;
        i = 0;
    }
}

/* Allocates `count` tokens for a new member of a data centre that already has `members` members
 * with `entries` tokens in total. Returns NOMEM on failure. */
static int allocate_balanced(const struct ring_state *state, struct base_slice dc,
                             struct base_slice rack, size_t members, size_t entries, size_t count,
                             unsigned rf, int64_t *tokens)
{
    struct allocator a;

    int rc = allocator_init(&a, entries + count, members + 1);
    a.rf = rf < RF_MAX ? rf : RF_MAX;
    if (rc == BASE_OK)
        rc = number_racks(&a, state, dc, rack);
    if (rc == BASE_OK)
        rc = build_dc_ring(&a, state, dc);
    if (rc != BASE_OK)
        goto out;

    BASE_ASSERT(a.entry_count == entries);
    a.weight = entries + count;
    for (size_t i = 0; i < count; i++) {
        a.new_token_count = (uint32_t)(i + 1);
        choose_token(&a, state, i, WORK_MAX / count);
    }

    for (size_t i = 0, k = 0; i < a.entry_count; i++)
        if (a.primaries[i] == members)
            tokens[k++] = a.tokens[i];

out:
    base_arena_fini(&a.arena);
    return rc;
}

int ring_allocate(const struct ring_state *state, struct base_slice dc, struct base_slice rack,
                  size_t count, unsigned rf, int64_t *tokens, struct base_err *err)
{
    size_t members = 0, entries = 0;

    if (count == 0 || count > RING_TOKENS_MAX || rf == 0 || !ringi_name_valid(dc) ||
        !ringi_name_valid(rack))
        return base_err_set(
            err, BASE_E_INVALID,
            "cannot allocate %zu tokens with replication factor %u in data centre \"%.*s\"", count,
            rf, BASE_SLICE_ARG(dc));
    if (state->member_count >= RING_MEMBERS_MAX)
        return base_err_set(
            err, BASE_E_LIMIT,
            "cannot allocate tokens: the cluster already has the maximum of %d members",
            RING_MEMBERS_MAX);

    for (size_t i = 0; i < state->member_count; i++)
        if (has_tokens_in_dc(&state->members[i], dc)) {
            members++;
            entries += state->members[i].token_count;
        }

    int rc = BASE_OK;
    if (members == 0)
        allocate_first_in_dc(state, count, tokens);
    else
        rc = allocate_balanced(state, dc, rack, members, entries, count, rf, tokens);
    return rc == BASE_OK ? rc : base_err_set(err, rc, "tokens: out of memory");
}
