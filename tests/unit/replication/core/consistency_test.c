/* Tests consistency levels with one and several data centres. The expected values follow
 * Cassandra's rules (ConsistencyLevel.blockFor, blockForWrite;
 * ReplicaPlans.assureSufficientLiveReplicas). Guards against a QUORUM with too few replicas, and
 * against Unavailable for a request that could be served. */
#include "tests/unit/replication/by_hand.h"

#include <stdio.h>
#include <unistd.h>

#include "base/consistency.h"
#include "replication/core/core.h"
#include "ring/members.h"
#include "tests/lib/ck.h"

static struct ring_state *state;
static struct ring_placement *placement;
static struct repl repl;

/* Builds a ring with hosts 1 to `per_dc` in dc1, the next `per_dc` in dc2, and so on. Each host has
 * one token. */
static void begin(size_t dcs, size_t per_dc, const char *const *options)
{
    struct base_err err;
    state = ring_state_new();
    for (size_t i = 0; i < dcs * per_dc; i++) {
        char dc[32];
        snprintf(dc, sizeof dc, "dc%zu", 1 + i / per_dc);
        int64_t token = (int64_t)(i % per_dc * dcs + i / per_dc) * 1000;
        add(&state, i + 1, dc, "r1", &token, 1);
    }
    by_hand_init(&repl, state, 1, "dc1", "r1");
    ck_ok(place(state, options, host(1), &placement, &err), err);
    for (size_t i = 2; i <= dcs * per_dc; i++)
        by_hand_alive(&repl, i, true);
}

static void end(void)
{
    ring_placement_release(placement);
    by_hand_fini(&repl);
    ring_state_release(state);
}

static void dead(size_t n)
{
    by_hand_alive(&repl, n, false);
}

/* Asserts that `level` requires `required` replicas or, if that is negative, is rejected with
 * BASE_E_INVALID. */
static void needs(int level, bool is_write, int required)
{
    struct repli_requirement need;
    struct base_err err;
    if (required < 0) {
        ck_fails(repli_get_requirement(&repl, placement, level, is_write, &need, &err),
                 BASE_E_INVALID, err);
        return;
    }
    ck_ok(repli_get_requirement(&repl, placement, level, is_write, &need, &err), err);
    ck_assert_msg((int)need.required == required, "%s: %u, expected %d",
                  base_consistency_name(level), need.required, required);
    ck_assert_int_eq(need.consistency, level);
}

/* Asserts whether `level` is achievable for the range of token 0, and the reported numbers of
 * required and live replicas. */
static void check(int level, bool is_write, bool ok, unsigned required, unsigned alive)
{
    struct repli_requirement need;
    struct repl_outcome outcome = {0};
    struct base_err err;
    ck_ok(repli_get_requirement(&repl, placement, level, is_write, &need, &err), err);
    int rc = repli_check_alive(&repl, &need, placement, ring_placement_find(placement, 0), is_write,
                               &outcome);
    ck_assert_msg(rc == (ok ? BASE_OK : BASE_E_UNAVAILABLE), "%s: %s", base_consistency_name(level),
                  outcome.err.text);
    ck_assert_int_eq(outcome.consistency, level);
    ck_assert_msg(outcome.required == required && outcome.alive == alive,
                  "%s: %u required, %u alive; expected %u, %u", base_consistency_name(level),
                  outcome.required, outcome.alive, required, alive);
    if (!ok) {
        char text[64];
        snprintf(text, sizeof text, "%u required, %u alive", required, alive);
        ck_assert_msg(strstr(outcome.err.text, text) &&
                          strstr(outcome.err.text, "Cannot achieve consistency level") &&
                          strstr(outcome.err.text, base_consistency_name(level)),
                      "%s", outcome.err.text);
    }
}

TEST(names)
{
    ck_assert_str_eq(base_consistency_name(BASE_CL_ANY), "ANY");
    ck_assert_str_eq(base_consistency_name(BASE_CL_QUORUM), "QUORUM");
    ck_assert_str_eq(base_consistency_name(BASE_CL_LOCAL_QUORUM), "LOCAL_QUORUM");
    ck_assert_str_eq(base_consistency_name(BASE_CL_EACH_QUORUM), "EACH_QUORUM");
    ck_assert_str_eq(base_consistency_name(BASE_CL_SERIAL), "SERIAL");
    ck_assert_str_eq(base_consistency_name(BASE_CL_LOCAL_SERIAL), "LOCAL_SERIAL");
    ck_assert_str_eq(base_consistency_name(BASE_CL_LOCAL_ONE), "LOCAL_ONE");
    ck_assert_ptr_null(base_consistency_name(-1));
    ck_assert_ptr_null(base_consistency_name(11));
}

TEST(quorums)
{
    static const int quorum[] = {0, 1, 2, 2, 3, 3};
    for (int rf = 1; rf <= 5; rf++) {
        char text[4];
        snprintf(text, sizeof text, "%d", rf);
        begin(1, 5, WORDS("class", "SimpleStrategy", "replication_factor", text));
        needs(BASE_CL_QUORUM, true, quorum[rf]);
        needs(BASE_CL_QUORUM, false, quorum[rf]);
        needs(BASE_CL_ALL, true, rf);
        end();
    }
}

TEST(levels_of_simple_strategy)
{
    begin(1, 4, WORDS("class", "SimpleStrategy", "replication_factor", "3"));
    for (int is_write = 0; is_write < 2; is_write++) {
        needs(BASE_CL_ONE, is_write, 1);
        needs(BASE_CL_TWO, is_write, 2);
        needs(BASE_CL_THREE, is_write, 3);
        needs(BASE_CL_QUORUM, is_write, 2);
        needs(BASE_CL_ALL, is_write, 3);
        needs(BASE_CL_LOCAL_ONE, is_write, 1);
        needs(BASE_CL_LOCAL_QUORUM, is_write, 2);
        needs(BASE_CL_EACH_QUORUM, is_write, 2);
        needs(BASE_CL_SERIAL, is_write, is_write ? -1 : 2);
        needs(BASE_CL_LOCAL_SERIAL, is_write, is_write ? -1 : 2);
        needs(11, is_write, -1);
        needs(-1, is_write, -1);
    }
    needs(BASE_CL_ANY, true, 1);
    needs(BASE_CL_ANY, false, -1);
    end();
    /* A single replica decides lightweight transactions by itself. */
    begin(1, 4, WORDS("class", "SimpleStrategy", "replication_factor", "1"));
    needs(BASE_CL_SERIAL, false, 1);
    needs(BASE_CL_LOCAL_SERIAL, false, 1);
    needs(BASE_CL_SERIAL, true, -1);
    end();
}

/* Hosts 1 to 4 have tokens 0, 1000, 2000 and 3000, so the replicas of token 0 are 1, 2 and 3. */
TEST(dead_replicas_make_levels_unavailable)
{
    begin(1, 4, WORDS("class", "SimpleStrategy", "replication_factor", "3"));
    check(BASE_CL_ALL, true, true, 3, 3);
    dead(4); /* not a replica */
    check(BASE_CL_ALL, true, true, 3, 3);
    dead(3);
    check(BASE_CL_ALL, true, false, 3, 2);
    check(BASE_CL_ALL, false, false, 3, 2);
    check(BASE_CL_THREE, false, false, 3, 2);
    check(BASE_CL_QUORUM, true, true, 2, 2);
    check(BASE_CL_EACH_QUORUM, true, true, 2, 2);
    dead(2);
    check(BASE_CL_QUORUM, true, false, 2, 1);
    check(BASE_CL_LOCAL_QUORUM, false, false, 2, 1);
    check(BASE_CL_EACH_QUORUM, false, false, 2, 1);
    check(BASE_CL_TWO, false, false, 2, 1);
    check(BASE_CL_ONE, false, true, 1, 1);
    check(BASE_CL_ANY, true, true, 1, 1);
    end();
}

TEST(text)
{
    begin(1, 3, WORDS("class", "SimpleStrategy", "replication_factor", "3"));
    dead(2);
    dead(3);
    struct repli_requirement need;
    struct repl_outcome outcome = {0};
    struct base_err err;
    ck_ok(repli_get_requirement(&repl, placement, BASE_CL_QUORUM, true, &need, &err), err);
    ck_assert_int_eq(repli_check_alive(&repl, &need, placement, ring_placement_find(placement, 0),
                                       true, &outcome),
                     BASE_E_UNAVAILABLE);
    ck_assert_str_eq(outcome.err.text,
                     "Cannot achieve consistency level QUORUM: 2 required, 1 alive");
    end();
}

/* With fewer members than the replication factor, the quorum is still computed from the factor. */
TEST(too_small_a_cluster)
{
    begin(1, 2, WORDS("class", "SimpleStrategy", "replication_factor", "5"));
    check(BASE_CL_QUORUM, true, false, 3, 2);
    check(BASE_CL_ALL, true, false, 5, 2);
    check(BASE_CL_TWO, true, true, 2, 2);
    end();
    begin(1, 2, WORDS("class", "SimpleStrategy", "replication_factor", "1"));
    check(BASE_CL_TWO, true, false, 2, 1);
    end();
}

TEST(two_data_centres)
{
    begin(2, 3, WORDS("class", "NetworkTopologyStrategy", "dc1", "3", "dc2", "2"));
    needs(BASE_CL_QUORUM, true, 3);
    needs(BASE_CL_ALL, true, 5);
    needs(BASE_CL_LOCAL_QUORUM, true, 2);
    needs(BASE_CL_LOCAL_ONE, true, 1);
    needs(BASE_CL_EACH_QUORUM, true, 4);
    needs(BASE_CL_EACH_QUORUM, false, 4);
    check(BASE_CL_EACH_QUORUM, true, true, 4, 5);
    check(BASE_CL_LOCAL_QUORUM, true, true, 2, 3); /* only local replicas count */
    /* dc2's replicas of token 0: the hosts at 1000 and 3000, which are 4 and 5 */
    dead(5);
    check(BASE_CL_EACH_QUORUM, true, false, 2, 1);
    check(BASE_CL_QUORUM, true, true, 3, 4);
    check(BASE_CL_LOCAL_QUORUM, true, true, 2, 3);
    dead(2);
    dead(3);
    check(BASE_CL_LOCAL_QUORUM, true, false, 2, 1);
    check(BASE_CL_LOCAL_ONE, true, true, 1, 1);
    check(BASE_CL_QUORUM, true, false, 3, 2);
    end();
}

/* The local data centre has no replicas, so LOCAL levels are unavailable, as in Cassandra. */
TEST(local_levels_fail_without_local_replicas)
{
    begin(2, 3, WORDS("class", "NetworkTopologyStrategy", "dc2", "3"));
    check(BASE_CL_LOCAL_ONE, false, false, 1, 0);
    check(BASE_CL_LOCAL_QUORUM, false, false, 1, 0);
    check(BASE_CL_ONE, false, true, 1, 3);
    check(BASE_CL_EACH_QUORUM, false, true, 2, 3);
    end();
}

/* With SimpleStrategy over two data centres, LOCAL_QUORUM requires a quorum of the whole
 * replication factor but counts only local replicas. */
TEST(simple_strategy_over_two_data_centres)
{
    begin(2, 3, WORDS("class", "SimpleStrategy", "replication_factor", "3"));
    check(BASE_CL_LOCAL_QUORUM, true, true, 2, 2); /* hosts 1, 4, 2 */
    check(BASE_CL_EACH_QUORUM, true, true, 2, 3);
    dead(2);
    check(BASE_CL_LOCAL_QUORUM, true, false, 2, 1);
    check(BASE_CL_QUORUM, true, true, 2, 2);
    end();
}

/* A write to a pending range must meet its level among both the current and the pending
 * replicas. */
TEST(pending_range_needs_current_and_pending_owners)
{
    begin(2, 3, WORDS("class", "NetworkTopologyStrategy", "dc1", "2", "dc2", "2"));
    static const uint16_t before[] = {0, 1, 3, 4}, after[] = {0, 2, 3, 5},
                          all[] = {0, 1, 3, 4, 2, 5};
    const struct ring_move move = {.from = {before, 4, 0}, .to = {after, 4, 0}},
                           grows = {.from = {before, 1, 0}, .to = {all, 3, 0}};
    const struct ring_range range = {INT64_MAX, move.to, {all, 6, 0}, &move},
                            growing = {INT64_MAX, grows.from, grows.to, &grows};
    static const struct {
        int level;
        unsigned each, of_one, of_three;
    } expected[] = {
        {BASE_CL_ONE, 1, 1, 1},          {BASE_CL_TWO, 2, 1, 2},       {BASE_CL_QUORUM, 3, 1, 2},
        {BASE_CL_ALL, 4, 1, 3},          {BASE_CL_LOCAL_ONE, 1, 1, 1}, {BASE_CL_ANY, 1, 1, 1},
        {BASE_CL_LOCAL_QUORUM, 2, 1, 2},
    };
    struct repli_requirement need;
    struct base_err err;
    for (size_t i = 0; i < BASE_COUNT(expected); i++) {
        ck_ok(repli_get_requirement(&repl, placement, expected[i].level, true, &need, &err), err);
        const struct ring_set *sets[] = {&move.from, &move.to};
        for (size_t k = 0; k < 2; k++)
            ck_assert_uint_eq(repli_count_required(&repl, &need, placement, &range, sets[k], NULL),
                              expected[i].each);
        ck_assert_uint_eq(
            repli_count_required(&repl, &need, placement, &growing, &grows.from, NULL),
            expected[i].of_one);
        ck_assert_uint_eq(repli_count_required(&repl, &need, placement, &growing, &grows.to, NULL),
                          expected[i].of_three);
    }
    ck_ok(repli_get_requirement(&repl, placement, BASE_CL_EACH_QUORUM, true, &need, &err), err);
    for (size_t i = 0; i < placement->dc_count; i++)
        ck_assert_uint_eq(repli_count_required(&repl, &need, placement, &range, &move.from,
                                               &placement->dcs[i].dc),
                          2);
    ck_assert_uint_eq(repli_count_required_for_read(&repl, &need, placement, &range), 4);
    /* Two pending replicas are down: three are required and two are alive. */
    dead(3);
    dead(6);
    struct repl_outcome outcome = {0};
    ck_ok(repli_get_requirement(&repl, placement, BASE_CL_QUORUM, true, &need, &err), err);
    ck_assert_int_eq(repli_check_alive(&repl, &need, placement, &range, true, &outcome),
                     BASE_E_UNAVAILABLE);
    ck_assert(outcome.required == 3 && outcome.alive == 2);
    end();
}

TEST(local_and_everywhere)
{
    begin(1, 3, WORDS("class", "LocalStrategy"));
    needs(BASE_CL_QUORUM, true, 1);
    needs(BASE_CL_ALL, true, 1);
    check(BASE_CL_ALL, true, true, 1, 1);
    end();
    begin(1, 3, WORDS("class", "EverywhereStrategy"));
    needs(BASE_CL_QUORUM, true, 2);
    needs(BASE_CL_ALL, true, 3);
    end();
}
