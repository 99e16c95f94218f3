/* Tests token allocation. Without these tests, a cluster could become unbalanced as it grows, two
 * nodes could compute different tokens from the same ring, or a new member could get tokens that
 * are already taken. */
#include "tests/unit/ring/cluster_lib.h"

#include <stdio.h>

#include "model/schema/schema.h"
#include "ring/members.h"
#include "ring/ring.h"
#include "tests/lib/ck.h"
#include "tests/lib/scale.h"

static struct ring_state *state;
static struct base_err err;

static void setup(void)
{
    state = ring_state_new();
    ck_assert_ptr_nonnull(state);
}
static void teardown(void)
{
    ring_state_release(state);
}

/* Adds host n as a JOINING member. A member stays in that state only if it has data to stream, so
 * the change is applied with a keyspace that is replicated to it. */
static void add_joining(size_t n, const char *dc, const int64_t *tokens, size_t count)
{
    const struct model_option options[] = {
        {BASE_SLICE_LIT("class"), BASE_SLICE_LIT("SimpleStrategy")},
        {BASE_SLICE_LIT("replication_factor"), BASE_SLICE_LIT("3")}};
    const struct model_keyspace keyspace = {.name = BASE_SLICE_LIT("k"),
                                            .replication = {options, BASE_COUNT(options)}};
    const struct model_schema schema = {.keyspaces = &keyspace, .keyspace_count = 1};
    char text[24];
    const struct ring_change change = joins(state, n, dc, "r1", tokens, count, text);
    struct ring_state *next;
    ck_ok(ring_state_apply(state, &change, state->epoch + 1, &schema, &next, &err), err);
    ring_state_release(state);
    state = next;
    ck_assert(ring_state_check(state));
    ck_assert_int_eq(state->members[ring_member_find(state, host(n))].state, RING_MEMBER_JOINING);
}

/* Returns the ratio of the highest member load to the mean, for this replication factor in dc1. */
static double max_to_mean(const char *factor)
{
    struct ring_placement *p;
    double max = 0, sum = 0;
    ck_ok(place(state, WORDS("class", "NetworkTopologyStrategy", "dc1", factor), host(1), &p, &err),
          err);
    for (size_t i = 0; i < state->member_count; i++) {
        double owns = ring_placement_get_ownership(p, state->members[i].host_id);
        sum += owns;
        max = owns > max ? owns : max;
    }
    ring_placement_release(p);
    return max / (sum / (double)state->member_count);
}

TEST_GROUP(.setup = setup, .teardown = teardown, .timeout_s = 120);

/* The bounds are slightly above the measurements made by bench/ringbench, and far below the ratio
 * for random tokens (1.2 to 1.4). */
TEST(balance_from_1_to_100)
{
    for (size_t n = 1; n <= scale_rounds(100); n++) {
        add_allocated(&state, n, "dc1", "r1", RING_TOKENS_DEFAULT, 3);
        double three = max_to_mean("3"), one = max_to_mean("1");
        ck_assert_msg(three <= 1.04, "%zu nodes: %f", n, three);
        ck_assert_msg(one <= 1.10, "%zu nodes, factor 1: %f", n, one);
    }
}

/* Members join three racks in rotation. Load is even whenever the racks have the same size. In
 * between, the members of a smaller rack own more. */
TEST(balance_over_racks)
{
    static const char *const racks[] = {"r1", "r2", "r3"};
    for (size_t n = 1; n <= scale_rounds(60); n++) {
        add_allocated(&state, n, "dc1", racks[n % 3], RING_TOKENS_DEFAULT, 3);
        if (n % 3 == 0)
            ck_assert_msg(max_to_mean("3") <= 1.06, "%zu nodes: %f", n, max_to_mean("3"));
    }
}

TEST(balance_of_other_settings)
{
    static const struct {
        size_t tokens;
        unsigned rf;
        double most;
    } cases[] = {{4, 3, 1.15},  {8, 3, 1.08},  {16, 1, 1.08}, {16, 2, 1.06},
                 {16, 5, 1.12}, {32, 3, 1.03}, {256, 3, 1.02}};
    for (size_t i = 0; i < BASE_COUNT(cases); i++) {
        char factor[8];
        snprintf(factor, sizeof factor, "%u", cases[i].rf);
        for (size_t n = 1; n <= 24; n++) {
            add_allocated(&state, n, "dc1", "r1", cases[i].tokens, cases[i].rf);
            ck_assert_msg(max_to_mean(factor) <= cases[i].most,
                          "%zu tokens, factor %u, %zu nodes: %f", cases[i].tokens, cases[i].rf, n,
                          max_to_mean(factor));
        }
        teardown();
        setup();
    }
}

/* With the maximum number of tokens, no range is tiny and load is nearly even. */
TEST(many_tokens)
{
    for (size_t n = 1; n <= 8; n++) {
        add_allocated(&state, n, "dc1", "r1", RING_TOKENS_MAX, 3);
        uint64_t width_min = UINT64_MAX / state->ring_count / 8;
        for (size_t i = 1; i < state->ring_count; i++)
            ck_assert_uint_ge((uint64_t)state->ring[i].token - (uint64_t)state->ring[i - 1].token,
                              width_min);
        ck_assert_double_le(max_to_mean("3"), 1.01);
        ck_assert_double_le(max_to_mean("1"), 1.03);
    }
}

/* Load is proportional to the number of tokens, as in Cassandra, up to ownership of the whole
 * ring. */
TEST(load_goes_by_the_number_of_tokens)
{
    struct ring_placement *p;
    for (size_t n = 1; n <= 24; n++)
        add_allocated(&state, n, "dc1", "r1", n % 4 ? 16 : 32, 3);
    ck_ok(place(state, WORDS("class", "NetworkTopologyStrategy", "dc1", "3"), host(1), &p, &err),
          err);
    for (size_t n = 1; n <= 24; n++) {
        double fair = 3.0 * (n % 4 ? 16 : 32) / (18 * 16 + 6 * 32),
               owns = ring_placement_get_ownership(p, host(n));
        ck_assert_msg(owns >= fair * 0.93 && owns <= fair * 1.07, "member %zu: %f, fair is %f", n,
                      owns, fair);
    }
    ring_placement_release(p);
    teardown();
    setup();
    for (size_t n = 1; n <= 5; n++)
        add_allocated(&state, n, "dc1", "r1", n == 2 ? 256 : 8, 3);
    ck_ok(place(state, WORDS("class", "NetworkTopologyStrategy", "dc1", "3"), host(1), &p, &err),
          err);
    ck_assert_double_ge(ring_placement_get_ownership(p, host(2)), 0.95);
    ring_placement_release(p);
}

/* Allocation gives the same tokens on every machine, and for a snapshot that was encoded and
 * decoded. */
TEST(allocation_is_deterministic)
{
    uint64_t hash = 0;
    int64_t tokens[RING_TOKENS_DEFAULT], again[RING_TOKENS_DEFAULT];
    for (size_t n = 1; n <= 30; n++) {
        struct base_buf buf;
        struct ring_state *copy;
        base_buf_init(&buf, 1 << 20);
        ck_assert_int_eq(ring_state_encode(state, &buf), BASE_OK);
        ck_ok(ring_state_decode(base_buf_view(&buf), &copy, &err), err);
        base_buf_fini(&buf);
        ck_ok(ring_allocate(state, BASE_SLICE_LIT("dc1"), BASE_SLICE_LIT("r1"), BASE_COUNT(tokens),
                            3, tokens, &err),
              err);
        ck_ok(ring_allocate(copy, BASE_SLICE_LIT("dc1"), BASE_SLICE_LIT("r1"), BASE_COUNT(again), 3,
                            again, &err),
              err);
        ring_state_release(copy);
        ck_assert_mem_eq(tokens, again, sizeof tokens);
        add(&state, n, "dc1", "r1", tokens, BASE_COUNT(tokens));
        for (size_t i = 0; i < BASE_COUNT(tokens); i++)
            hash = (hash ^ (uint64_t)tokens[i]) * UINT64_C(0x100000001b3);
    }
    ck_assert_msg(hash == UINT64_C(0x1717b9e55b446a20),
                  "other tokens than before, or than on another machine: %llx. If allocation "
                  "was meant to change, note the new figure",
                  (unsigned long long)hash);
}

TEST(first_of_a_data_centre)
{
    int64_t even[4], tokens[4];
    ring_allocate_evenly_spaced(4, even);
    ck_ok(ring_allocate(state, BASE_SLICE_LIT("dc1"), BASE_SLICE_LIT("r1"), 4, 3, tokens, &err),
          err);
    ck_assert_mem_eq(tokens, even, sizeof even);
    add(&state, 1, "dc1", "r1", tokens, 4);
    ck_ok(ring_allocate(state, BASE_SLICE_LIT("dc2"), BASE_SLICE_LIT("r1"), 4, 3, tokens, &err),
          err);

    /* A member's tokens are taken from the moment it joins. */
    int64_t next[4];
    add_joining(2, "dc1", tokens, 4);
    ck_ok(ring_allocate(state, BASE_SLICE_LIT("dc2"), BASE_SLICE_LIT("r1"), 4, 3, next, &err), err);
    for (size_t i = 0; i < 4; i++)
        ck_assert_int_eq(next[i], tokens[i] - 1);
}

/* Each data centre gets at least three quarters of its fair share, at every size. */
TEST(simple_strategy_spreads_over_data_centres)
{
    static const char *const dcs[] = {"dc1", "dc2", "dc3"}, *const factors[] = {"1", "3"};
    for (size_t dc_count = 2; dc_count <= 3; dc_count++) {
        teardown();
        setup();
        for (size_t n = 1; n <= 12; n++) {
            for (size_t d = 0; d < dc_count; d++)
                add_allocated(&state, 50 * d + n, dcs[d], "r1", RING_TOKENS_DEFAULT, 3);

            for (size_t f = 0; f < BASE_COUNT(factors); f++) {
                struct ring_placement *p;
                double shares[3] = {0};
                ck_ok(place(state,
                            WORDS("class", "SimpleStrategy", "replication_factor", factors[f]),
                            host(1), &p, &err),
                      err);
                for (size_t d = 0; d < dc_count; d++)
                    for (size_t i = 1; i <= n; i++)
                        shares[d] += ring_placement_get_ownership(p, host(50 * d + i));
                ring_placement_release(p);

                const double fair = (shares[0] + shares[1] + shares[2]) / (double)dc_count;
                for (size_t d = 0; d < dc_count; d++)
                    ck_assert_msg(shares[d] >= 0.75 * fair,
                                  "%s of %zu has %.2f of its share with %zu members", dcs[d],
                                  dc_count, shares[d] / fair, n);
            }
        }
    }
}

/* A second data centre grows as evenly as the first, regardless of the first one's tokens. */
TEST(data_centres_do_not_disturb_each_other)
{
    struct ring_placement *p;
    for (size_t n = 1; n <= 24; n++) {
        add_allocated(&state, n, "dc1", "r1", RING_TOKENS_DEFAULT, 3);
        add_allocated(&state, 100 + n, "dc2", "r1", RING_TOKENS_DEFAULT, 3);
    }
    ck_ok(place(state, WORDS("class", "NetworkTopologyStrategy", "dc1", "3", "dc2", "3"), host(1),
                &p, &err),
          err);
    for (size_t i = 0; i < state->member_count; i++)
        ck_assert_double_le(ring_placement_get_ownership(p, state->members[i].host_id),
                            3 / 24.0 * 1.05);
    ring_placement_release(p);
}

/* A JOINING member counts like a NORMAL one: its tokens are taken, and its load is balanced. */
TEST(joining_member_is_counted)
{
    int64_t tokens[8], while_joining[8], once_normal[8];
    add_allocated(&state, 1, "dc1", "r1", 8, 3);
    ck_ok(ring_allocate(state, BASE_SLICE_LIT("dc1"), BASE_SLICE_LIT("r1"), 8, 3, tokens, &err),
          err);
    struct ring_state *joined = ring_state_acquire(state);
    add(&joined, 2, "dc1", "r1", tokens, 8);
    ck_ok(
        ring_allocate(joined, BASE_SLICE_LIT("dc1"), BASE_SLICE_LIT("r1"), 8, 3, once_normal, &err),
        err);
    ring_state_release(joined);
    add_joining(2, "dc1", tokens, 8);
    ck_ok(ring_allocate(state, BASE_SLICE_LIT("dc1"), BASE_SLICE_LIT("r1"), 8, 3, while_joining,
                        &err),
          err);
    ck_assert_mem_eq(while_joining, once_normal, sizeof once_normal);
    for (size_t i = 0; i < 8; i++)
        for (size_t k = 0; k < 8; k++)
            ck_assert_int_ne(tokens[i], while_joining[k]);
}

/* Allocation handles valid rings that it would never produce itself. */
TEST(odd_rings)
{
    static int64_t dense[RING_TOKENS_MAX];
    for (size_t i = 0; i < BASE_COUNT(dense); i++)
        dense[i] = (int64_t)i - 700;
    static const int64_t ends[] = {INT64_MIN + 1, INT64_MIN + 2, INT64_MAX - 1, INT64_MAX},
                         last[] = {INT64_MAX}, zero[] = {0};
    const struct {
        const int64_t *tokens;
        size_t count;
    } rings[] = {{dense, BASE_COUNT(dense)}, {ends, 4}, {last, 1}, {zero, 1}};
    for (size_t i = 0; i < BASE_COUNT(rings); i++) {
        add(&state, 1, "dc1", "r1", rings[i].tokens, rings[i].count);
        add_allocated(&state, 2, "dc2", "r1", 7, 3);
        for (size_t n = 3; n < 9; n++)
            add_allocated(&state, n, "dc1", n % 2 ? "r1" : "r2", 1 + n * n, n < 6 ? 3 : 40);
        teardown();
        setup();
    }
}

/* For random clusters, add_allocated() asserts through apply() and ring_state_check() that the new
 * tokens are ascending and unused. */
TEST(random_clusters)
{
    static const char *const dcs[] = {"dc1", "dc2"}, *const racks[] = {"r1", "r2", "r3", "r4"};
    for (uint64_t seed = 1; seed <= scale_rounds(40); seed++) {
        struct rng rng = rng_seeded(seed);
        size_t members = 1 + rng_below(&rng, 20);
        for (size_t n = 1; n <= members; n++)
            add_allocated(&state, n, dcs[rng_one_in(&rng, 4)], racks[rng_skewed(&rng, 3)],
                          1 + rng_skewed(&rng, 40), 1 + (unsigned)rng_below(&rng, 9));
        teardown();
        setup();
    }
}

TEST(invalid_arguments_are_rejected)
{
    int64_t tokens[4];
    struct base_slice dc = BASE_SLICE_LIT("dc1"), rack = BASE_SLICE_LIT("r1"), none = {0};
    ck_fails(ring_allocate(state, dc, rack, 0, 3, tokens, &err), BASE_E_INVALID, err);
    ck_fails(ring_allocate(state, dc, rack, RING_TOKENS_MAX + 1, 3, tokens, &err), BASE_E_INVALID,
             err);
    ck_fails(ring_allocate(state, dc, rack, 4, 0, tokens, &err), BASE_E_INVALID, err);
    ck_fails(ring_allocate(state, none, rack, 4, 3, tokens, &err), BASE_E_INVALID, err);
    ck_fails(ring_allocate(state, dc, none, 4, 3, tokens, &err), BASE_E_INVALID, err);
    struct ring_state full = *state;
    full.member_count = RING_MEMBERS_MAX;
    ck_fails(ring_allocate(&full, dc, rack, 4, 3, tokens, &err), BASE_E_LIMIT, err);
}
