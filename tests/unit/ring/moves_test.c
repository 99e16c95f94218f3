/* Model test of range movements (pending ranges). A QUORUM read must see every QUORUM write while
 * members join and leave. That would fail if a joining node streamed from the wrong replica, reads
 * switched to the new replicas too early, or a write omitted the pending replicas.
 *
 * For each of a few tokens, the model records the version that each member holds, if any. Writes,
 * streaming and reads use only the placements and ring_move_find_source(). */
#include "base/message.h"
#include "model/schema/schema.h"
#include "tests/lib/ck.h"
#include "tests/lib/scale.h"
#include "tests/unit/ring/cluster_lib.h"

enum { HOSTS = 24, TOKENS = 24, KEYSPACES = 3 };

struct world {
    struct rng rng;
    struct ring_state *state;
    struct model_schema schema;
    struct model_keyspace keyspaces[KEYSPACES];
    struct model_option options[KEYSPACES][3];
    int64_t tokens[TOKENS];
    unsigned has[KEYSPACES][TOKENS][HOSTS], written[KEYSPACES][TOKENS];
    /* Bit mask of the data centres in which a quorum has the latest version; 0 if unknown. */
    unsigned known[KEYSPACES][TOKENS];
    /* For the test with losses: the scope of the latest write, and whether it must be found. */
    unsigned scope[KEYSPACES][TOKENS];
    bool is_owed[KEYSPACES][TOKENS];
    uint8_t version; /* of all members; 0 selects the rules of BASE_VERSION_LEAST */
    unsigned next_host, reads, writes, copies, excluded;
};

static const char *const factors[] = {"0", "1", "2", "3", "4", "5"};
static struct base_err err;

static size_t host_of(const struct world *w, uint16_t member)
{
    return (size_t)base_get_be64(w->state->members[member].host_id.bytes);
}

static void draw_replication(struct world *w, size_t k)
{
    struct model_option *o = w->options[k];
    bool simple = rng_one_in(&w->rng, 2);
    size_t rf = 1 + rng_below(&w->rng, w->version ? 5 : 3);
    o[0] = (struct model_option){BASE_SLICE_LIT("class"),
                                 simple ? BASE_SLICE_LIT("SimpleStrategy")
                                        : BASE_SLICE_LIT("NetworkTopologyStrategy")};
    o[1] =
        (struct model_option){simple ? BASE_SLICE_LIT("replication_factor") : BASE_SLICE_LIT("dc1"),
                              base_slice_str(factors[rf])};
    o[2] = (struct model_option){BASE_SLICE_LIT("dc2"),
                                 base_slice_str(factors[rng_below(&w->rng, w->version ? 5 : 3)])};
    w->keyspaces[k].replication = (struct model_options){o, simple ? 2 : 3};
}

static struct ring_placement *place_keyspace(struct world *w, size_t k)
{
    struct ring_placement *p;
    ck_ok(ring_placement_new(w->state, w->keyspaces[k].name, &w->keyspaces[k].replication, host(0),
                             &p, &err),
          err);
    return p;
}

static unsigned dcs_of(const struct world *w, const struct ring_set *set)
{
    unsigned dcs = 0;
    for (uint16_t i = 0; i < set->count; i++)
        dcs |= 1u << (w->state->members[set->members[i]].dc.data[2] - '1');
    return dcs;
}

/* Drops the guarantee for writes that reached only a data centre that will have no replicas. */
static void forget_lost(struct world *w)
{
    for (size_t k = 0; k < KEYSPACES; k++) {
        struct ring_placement *p = place_keyspace(w, k);
        for (size_t t = 0; t < TOKENS; t++) {
            const struct ring_range *range = ring_placement_find(p, w->tokens[t]);
            unsigned there = dcs_of(w, range->move ? &range->move->to : &range->read);
            if (w->known[k][t] & ~there)
                w->known[k][t] = w->known[k][t] == 3 ? there : 0;
        }
        ring_placement_release(p);
    }
}

/* Checks that quorum recovery after losing some members at this point yields a valid snapshot,
 * which also survives encoding and decoding. */
static void lose_some(struct ring_state *state, const struct model_schema *schema)
{
    struct base_uuid lost[RING_LOST_MAX];
    struct ring_change c = {.kind = RING_CHANGE_RECOVER, .hosts = lost};
    struct ring_state *next, *again;
    struct base_buf bytes;
    c.since = ring_next_group_epoch(state->epoch, state->epoch);
    for (size_t i = 0; i < state->member_count; i++)
        if ((state->epoch * 7 + i * 5) % 11 < 6)
            lost[c.host_count++] = state->members[i].host_id;
        else
            c.host_id = state->members[i].host_id;
    if (c.host_count == 0 || c.host_count == state->member_count ||
        ring_state_apply(state, &c, state->epoch + 1, schema, &next, &err) != BASE_OK)
        return; /* no member is lost, or no joined member survives */
    ck_assert(ring_state_check(next) && next->epoch == c.since && next->placement_epoch == c.since);
    ck_assert_uint_le(next->member_count, state->member_count - c.host_count);
    base_buf_init(&bytes, 1u << 24);
    ck_assert_int_eq(ring_state_encode(next, &bytes), BASE_OK);
    ck_ok(ring_state_decode(base_buf_view(&bytes), &again, &err), err);
    base_buf_fini(&bytes);
    ring_state_release(again);
    ring_state_release(next);
}

static void step_to(struct world *w, struct ring_state *next)
{
    ck_assert(ring_state_check(next));
    if (!w->version) /* the test with losses makes its own recoveries */
        lose_some(next, &w->schema);
    ring_state_release(w->state);
    w->state = next;
    forget_lost(w);
}

static bool change(struct world *w, const struct ring_change *c)
{
    struct ring_state *next;
    if (ring_state_apply(w->state, c, w->state->epoch + 1, &w->schema, &next, &err) != BASE_OK)
        return false;
    step_to(w, next);
    return true;
}

/* Marks in `hit` a random majority of the set in each data centre of `dcs`. Returns false if the
 * set has no member in any of them. */
static bool draw_quorum(struct world *w, const struct ring_set *set, unsigned dcs, bool *hit)
{
    if (!(dcs_of(w, set) & dcs))
        return false;
    for (int dc = 1; dc <= 2; dc++) {
        if (!(dcs >> (dc - 1) & 1))
            continue;
        uint16_t in[HOSTS], count = 0;
        for (uint16_t i = 0; i < set->count; i++)
            if (w->state->members[set->members[i]].dc.data[2] == '0' + dc)
                in[count++] = set->members[i];
        unsigned have = 0;
        for (uint16_t i = 0; i < count; i++)
            have += hit[in[i]];
        while (count && have < count / 2 + 1u) {
            uint16_t member = in[rng_below(&w->rng, count)];
            have += !hit[member];
            hit[member] = true;
        }
    }
    return true;
}

static void write_one(struct world *w, size_t k, size_t t)
{
    struct ring_placement *p = place_keyspace(w, k);
    const struct ring_range *range = ring_placement_find(p, w->tokens[t]);
    bool hit[HOSTS] = {false};
    unsigned dcs = 1 + (unsigned)rng_below(&w->rng, 3);
    bool all;
    if (range->move) {
        /* Write to a quorum of both the current and the pending replicas. A set without members in
         * `dcs` uses its other data centres, because the only replicas with the write might
         * otherwise leave before it is streamed. */
        unsigned before = dcs_of(w, &range->move->from), after = dcs_of(w, &range->move->to);
        all = draw_quorum(w, &range->move->from, before & dcs ? dcs : before, hit) &&
              draw_quorum(w, &range->move->to, after & dcs ? dcs : after, hit);
    } else {
        all = draw_quorum(w, &range->write, dcs, hit);
    }
    w->written[k][t]++;
    w->known[k][t] = all ? dcs : 0;
    for (uint16_t i = 0; i < w->state->member_count; i++)
        if (hit[i]) {
            ck_assert(set_has(range->write, i));
            w->has[k][t][host_of(w, i)] = w->written[k][t];
        }
    w->writes++;
    ring_placement_release(p);
}

static void read_one(struct world *w, size_t k, size_t t)
{
    struct ring_placement *p = place_keyspace(w, k);
    bool hit[HOSTS] = {false};
    unsigned found = 0;
    const struct ring_set *set = &ring_placement_find(p, w->tokens[t])->read;
    if (w->known[k][t] && draw_quorum(w, set, w->known[k][t], hit)) {
        for (uint16_t i = 0; i < w->state->member_count; i++)
            if (hit[i] && w->has[k][t][host_of(w, i)] > found)
                found = w->has[k][t][host_of(w, i)];
        ck_assert_msg(found == w->written[k][t], "version %u of %u is read at epoch %llu", found,
                      w->written[k][t], (unsigned long long)w->state->epoch);
        w->reads++;
    }
    ring_placement_release(p);
}

/* A scope is a data centre's number, or 0 for all of them. */
static bool is_in_scope(const struct world *w, uint16_t member, unsigned scope)
{
    return !scope || w->state->members[member].dc.data[2] == '0' + scope;
}

/* Counts the members of `set` in the scope of the latest write, and those that lack it. */
static unsigned count_stale(const struct world *w, const struct ring_set *set, size_t k, size_t t,
                            unsigned *count)
{
    unsigned stale = *count = 0;
    for (uint16_t i = 0; i < set->count; i++) {
        if (!is_in_scope(w, set->members[i], w->scope[k][t]))
            continue;
        ++*count;
        stale += w->has[k][t][host_of(w, set->members[i])] != w->written[k][t];
    }
    return stale;
}

/* Marks no source if a quorum of `set` lacks the latest write, and otherwise all of them. */
static void choose_worst_sources(const struct world *w, const struct ring_set *set, size_t k,
                                 size_t t, bool *hit)
{
    unsigned count;
    const unsigned stale = count_stale(w, set, k, t, &count);
    for (uint16_t i = 0; i < set->count; i++)
        hit[set->members[i]] = stale < ring_set_quorum(set, count);
}

/* Advances a random move: either one member streams part of it and reports that it is ready, or a
 * part is finalized. */
static void progress(struct world *w)
{
    if (w->state->moves_count == 0)
        return;
    const struct ring_moves *group = &w->state->moves[rng_below(&w->rng, w->state->moves_count)];
    const struct ring_move *move = &group->moves[rng_below(&w->rng, group->count)];
    size_t k = (size_t)(group->keyspaces[rng_below(&w->rng, group->keyspace_count)].data[0] - 'a');
    struct ring_span span = {w->keyspaces[k].name, move->after, move->upto};
    if (rng_one_in(&w->rng, 3)) { /* only up to one of the model's tokens */
        int64_t cut = w->tokens[rng_below(&w->rng, TOKENS)];
        if (cut > span.after && cut < span.upto)
            span.upto = cut;
    }
    struct ring_change c = {
        .kind = RING_CHANGE_FINALIZED, .host_id = host(0), .spans = &span, .span_count = 1};
    if (move->lacking.count == 0) {
        c.host_id = w->state->members[move->to.members[0]].host_id;
        ck_assert(change(w, &c));
        return;
    }
    uint16_t member = move->lacking.members[rng_below(&w->rng, move->lacking.count)];
    int source = ring_move_find_source(w->state, move, member);
    for (size_t t = 0; t < TOKENS; t++) {
        bool hit[HOSTS] = {false};
        if (w->tokens[t] <= span.after || w->tokens[t] > span.upto)
            continue;
        if (source >= 0)
            hit[source] = true;
        else if (w->version)
            choose_worst_sources(w, &move->from, k, t, hit);
        else
            ck_assert(draw_quorum(w, &move->from, 3, hit));
        unsigned *mine = &w->has[k][t][host_of(w, member)];
        for (uint16_t i = 0; i < w->state->member_count; i++)
            if (hit[i] && w->has[k][t][host_of(w, i)] > *mine)
                *mine = w->has[k][t][host_of(w, i)];
        w->copies++;
    }
    c.kind = RING_CHANGE_READY;
    c.host_id = w->state->members[member].host_id;
    ck_assert(change(w, &c));
}

/* Simulates cleanup: a member discards its data for the tokens whose writes it no longer
 * receives. */
static void clean(struct world *w)
{
    for (size_t k = 0; k < KEYSPACES; k++) {
        struct ring_placement *p = place_keyspace(w, k);
        for (size_t t = 0; t < TOKENS; t++) {
            const struct ring_range *range = ring_placement_find(p, w->tokens[t]);
            bool keeps[HOSTS] = {false};
            for (uint16_t i = 0; i < range->write.count; i++)
                keeps[host_of(w, range->write.members[i])] = true;
            for (size_t h = 0; h < HOSTS; h++)
                if (!keeps[h])
                    w->has[k][t][h] = 0;
        }
        ring_placement_release(p);
    }
}

static bool is_involved(const struct ring_state *state, uint16_t member)
{
    for (size_t g = 0; g < state->moves_count; g++)
        for (size_t i = 0; i < state->moves[g].count; i++)
            if (set_has(state->moves[g].moves[i].from, member) ||
                set_has(state->moves[g].moves[i].to, member))
                return true;
    return false;
}

static void change_members(struct world *w)
{
    int64_t tokens[4];
    char text[24];
    size_t count = 1 + rng_below(&w->rng, 4);
    const char *dc = rng_one_in(&w->rng, 3) ? "dc2" : "dc1";
    const struct ring_member *m =
        &w->state->members[rng_below(&w->rng, w->state->member_count ? w->state->member_count : 1)];
    struct ring_change c = {.kind = RING_CHANGE_LEAVE};
    if (w->state->member_count < 3 || (w->next_host < HOSTS && rng_one_in(&w->rng, 2))) {
        if (w->next_host == HOSTS)
            return;
        ck_ok(ring_allocate(w->state, base_slice_str(dc), BASE_SLICE_LIT("r1"), count, 3, tokens,
                            &err),
              err);
        c = joins(w->state, w->next_host, dc, "r1", tokens, count, text);
        c.version = w->version ? w->version : BASE_VERSION_LEAST;
        w->next_host += change(w, &c);
        return;
    }
    c.host_id = m->host_id;
    if (m->state == RING_MEMBER_LEAVING &&
        !is_involved(w->state, (uint16_t)(m - w->state->members)))
        c.kind = RING_CHANGE_REMOVE; /* it completes its decommission */
    (void)change(w, &c);             /* rejected if it is already leaving */
}

/* Excludes a random member from repair. Its data becomes stale, and writes that reached only its
 * data centre may be lost. */
static void leave_out(struct world *w)
{
    size_t member = rng_below(&w->rng, w->state->member_count);
    struct ring_change c = {.kind = RING_CHANGE_EXCLUDE,
                            .host_id = w->state->members[member].host_id};
    struct ring_state *before = ring_state_acquire(w->state);
    size_t number = host_of(w, (uint16_t)member);
    if (change(w, &c)) {
        for (size_t k = 0; k < KEYSPACES; k++) {
            struct ring_placement *p = place_keyspace(w, k);
            bool is_void = ring_is_data_stale(before, w->state, c.host_id, w->keyspaces[k].name);
            for (size_t t = 0; is_void && t < TOKENS; t++) {
                const struct ring_range *range = ring_placement_find(p, w->tokens[t]);
                const unsigned there = dcs_of(w, &range->read);

                /* As in node/core/stale_data.c, a range's only source keeps its rows. */
                if (range->move && set_has(range->move->lacking, (uint16_t)member) &&
                    !set_has(range->move->from, (uint16_t)member))
                    w->has[k][t][number] = 0;
                w->known[k][t] =
                    w->known[k][t] == 3 || !(w->known[k][t] & ~there) ? w->known[k][t] & there : 0;
            }
            w->excluded += is_void;
            ring_placement_release(p);
        }
    }
    ring_state_release(before);
}

static void alter(struct world *w)
{
    struct ring_state *next;
    size_t k = rng_below(&w->rng, KEYSPACES);
    struct model_option options[3];
    struct model_keyspace keyspaces[KEYSPACES];
    struct model_schema before = w->schema;
    memcpy(options, w->options[k], sizeof options);
    memcpy(keyspaces, w->keyspaces, sizeof keyspaces);
    keyspaces[k].replication.items = options;
    before.keyspaces = keyspaces;
    draw_replication(w, k);
    ck_ok(ring_state_advance(w->state, w->state->epoch + 1, &before, &w->schema, &next, &err), err);
    step_to(w, next);
}

/* Returns true if any move still has different source and target replicas. */
static bool moves_left(const struct world *w)
{
    for (size_t g = 0; g < w->state->moves_count; g++)
        for (size_t i = 0; i < w->state->moves[g].count; i++) {
            const struct ring_move *move = &w->state->moves[g].moves[i];
            if (move->from.count != move->to.count ||
                memcmp(move->from.members, move->to.members,
                       move->to.count * sizeof *move->to.members) != 0)
                return true;
        }
    return false;
}

static struct world *world_new(uint64_t seed, uint8_t version)
{
    static const char *const names[KEYSPACES] = {"a", "b", "c"};
    struct world *w = calloc(1, sizeof *w);
    w->rng = rng_seeded(seed);
    w->state = ring_state_new();
    w->schema = (struct model_schema){.keyspaces = w->keyspaces, .keyspace_count = KEYSPACES};
    w->next_host = 1;
    for (size_t k = 0; k < KEYSPACES; k++) {
        w->keyspaces[k].name = base_slice_str(names[k]);
        draw_replication(w, k);
    }
    for (size_t t = 0; t < TOKENS; t++)
        w->tokens[t] = (int64_t)rng_u64(&w->rng);
    w->version = version;
    change_members(w);
    return w;
}

static unsigned run(uint64_t seed)
{
    struct world *w = world_new(seed, 0);
    for (int i = 0; i < 600; i++) {
        size_t k = rng_below(&w->rng, KEYSPACES), t = rng_below(&w->rng, TOKENS);
        switch (rng_below(&w->rng, 16)) {
        case 0:
            change_members(w);
            break;
        case 1:
            if (rng_one_in(&w->rng, 3))
                alter(w);
            break;
        case 2:
            if (rng_one_in(&w->rng, 2))
                clean(w);
            else
                leave_out(w);
            break;
        case 3:
        case 4:
        case 5:
        case 6:
        case 7:
            progress(w);
            break;
        case 8:
        case 9:
        case 10:
        case 11:
            write_one(w, k, t);
            break;
        default:
            read_one(w, k, t);
        }
    }
    for (int i = 0; i < 100000 && moves_left(w); i++)
        progress(w);
    ck_assert(!moves_left(w));
    clean(w);
    for (size_t k = 0; k < KEYSPACES; k++)
        for (size_t t = 0; t < TOKENS; t++)
            read_one(w, k, t);
    ck_assert(w->reads && w->writes && w->copies);
    unsigned excluded = w->excluded;
    ring_state_release(w->state);
    free(w);
    return excluded;
}

TEST_GROUP(.timeout_s = 300);

TEST(what_was_written_at_quorum_is_read_at_quorum)
{
    unsigned excluded = 0;
    for (uint64_t seed = 0; seed < test_rounds(150); seed++)
        excluded += run(seed);
    ck_assert_uint_ge(excluded, test_rounds(150) / 5);
}

/* Lost members. */

/* Adds members of `set` to those with the latest write, until they are a bare majority. */
static void write_majority(struct world *w, const struct ring_set *set, size_t k, size_t t)
{
    for (unsigned count, stale;
         (stale = count_stale(w, set, k, t, &count)) && 2 * stale >= count;) {
        const uint16_t member = set->members[rng_below(&w->rng, set->count)];
        if (is_in_scope(w, member, w->scope[k][t]))
            w->has[k][t][host_of(w, member)] = w->written[k][t];
    }
}

/* Checks that every quorum has each write that is owed, and replaces some writes. A write is no
 * longer owed once a loss has taken it from all read replicas, or its local level has no
 * meaning. */
static void check_and_write(struct world *w, size_t k, bool follows_loss)
{
    struct ring_placement *p = place_keyspace(w, k);
    for (size_t t = 0; t < TOKENS; t++) {
        const struct ring_range *range = ring_placement_find(p, w->tokens[t]);
        if (!follows_loss && rng_one_in(&w->rng, 20)) {
            w->written[k][t]++;
            w->scope[k][t] = (unsigned)rng_below(&w->rng, 3);
            w->is_owed[k][t] = true;
            write_majority(w, range->move ? &range->move->from : &range->read, k, t);
            write_majority(w, range->move ? &range->move->to : &range->read, k, t);
        }

        unsigned count;
        const unsigned stale = count_stale(w, &range->read, k, t, &count);
        if (!count || (follows_loss && stale == count) || (w->scope[k][t] && !p->per_dc))
            w->is_owed[k][t] = false;
        if (w->is_owed[k][t] &&
            (range->move ? stale >= ring_set_quorum(&range->read, count) : 2 * stale >= count))
            ck_abort_msg("%u of %u replicas lack a write of scope %u at epoch %llu", stale, count,
                         w->scope[k][t], (unsigned long long)w->state->epoch);
    }
    ring_placement_release(p);
}

/* Removes, replaces, excludes or rebuilds a member, or recovers without several. */
static void lose_members(struct world *w)
{
    static const enum ring_change_kind kinds[] = {RING_CHANGE_REMOVE, RING_CHANGE_REPLACE,
                                                  RING_CHANGE_EXCLUDE, RING_CHANGE_REBUILD,
                                                  RING_CHANGE_RECOVER};
    const struct ring_member *m = &w->state->members[rng_below(&w->rng, w->state->member_count)];
    struct ring_change c = {.kind = kinds[rng_below(&w->rng, BASE_COUNT(kinds))],
                            .host_id = m->host_id};
    struct base_uuid lost[HOSTS];
    char text[24];

    if (c.kind == RING_CHANGE_REPLACE && w->next_host < HOSTS) {
        c = joins(w->state, w->next_host++, m->dc.data[2] == '1' ? "dc1" : "dc2", "r1", NULL, 0,
                  text);
        c.kind = RING_CHANGE_REPLACE;
        c.other = m->host_id;
        c.version = w->version;
    } else if (c.kind == RING_CHANGE_RECOVER) {
        c.hosts = lost;
        c.since = ring_next_group_epoch(w->state->epoch, 0);
        for (size_t i = 0; i < w->state->member_count; i++)
            if (&w->state->members[i] != m && rng_one_in(&w->rng, 3))
                lost[c.host_count++] = w->state->members[i].host_id;
    }
    (void)change(w, &c);
}

TEST_GROUP(.name = "losses", .timeout_s = 300);

TEST(every_quorum_has_what_a_survivor_has)
{
    for (uint64_t seed = 0; seed < test_rounds(60); seed++) {
        struct world *w = world_new(seed, BASE_VERSION_GREATEST);
        for (int i = 0; i < 300; i++) {
            const uint64_t step = i < 20 ? 0 : rng_below(&w->rng, 24);
            if (step < 2)
                change_members(w);
            else if (step == 2)
                lose_members(w);
            else if (step == 3)
                alter(w);
            for (int n = step == 4 ? 200 : step > 4; n > 0; n--)
                progress(w);

            clean(w);
            for (size_t k = 0; k < KEYSPACES; k++)
                check_and_write(w, k, step == 2);
        }
        ring_state_release(w->state);
        free(w);
    }
}
