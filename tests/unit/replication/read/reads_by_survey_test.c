/* Tests surveys. A small read of all ranges must ask each node once, and must still return what the
 * consistency level guarantees. reads_random_test.c covers surveys of random data. */
#include <stdio.h>

#include "base/consistency.h"
#include "model/schema/schema.h"
#include "replication/read/read_private.h"
#include "ring/members.h"
#include "tests/lib/ck.h"
#include "tests/unit/replication/read/read_world.h"

enum { NODES = 6, QUORUM = 2, ALL_NODES = (1 << NODES) - 1 };

static struct rw_world world;
static struct model_read cmd;
static const struct model_filter x_and_w[] = {{.column = 4, .operand = {(const uint8_t *)"x", 1}},
                                              {.column = 5, .operand = {(const uint8_t *)"w", 1}}};

static unsigned get_replicas(uint32_t p)
{
    return rw_replicas_of(&world, lib_pkey(p));
}

/* Returns the bit of replica number `n` of the partition. */
static unsigned get_replica(uint32_t p, int n)
{
    unsigned set = get_replicas(p);
    while (n--)
        set &= set - 1;
    return set & -set;
}

/* Fills the table. Row k of each partition has the k-th letter in column 4. */
static void begin_with_factor(unsigned rf)
{
    rw_init(&world,
            &(struct rw_options){.nodes = NODES,
                                 .rf = rf,
                                 .tokens = 16,
                                 .indexed = true,
                                 .lacks_static = true,
                                 .speculative_retry = "1000ms"},
            1);
    for (uint32_t p = 0; p < LIB_PARTITIONS; p++)
        for (uint32_t k = 0; k < LIB_KEYS; k++) {
            char text[32];
            snprintf(text, sizeof text, "live@3 4=%c@3", 'a' + k);
            rw_put_row(&world, get_replicas(p), p, k, text);
        }
    cmd = rw_command(&world, LIB_PARTITIONS);
    cmd.filters = x_and_w;
}

static void begin(void)
{
    begin_with_factor(3);
}

/* Starts to move the ranges of a node. Nothing is streamed. */
static void decommission(int node)
{
    const struct ring_change change = {.kind = RING_CHANGE_LEAVE,
                                       .host_id = world.ring->members[node].host_id};
    struct ring_state *ring;
    struct base_err err;
    ck_ok(ring_state_apply(world.ring, &change, ++world.schema->epoch, world.schema, &ring, &err),
          err);

    for (size_t i = 0; i < NODES; i++) {
        struct repl *repl = world.nodes[i].repl;
        repli_event_begin(repl);
        repli_publish_snapshots(repl, model_schema_acquire(world.schema), ring_state_acquire(ring));
        repli_event_end(repl);
    }
    ring_state_release(ring);
}

static unsigned count_store_reads(void)
{
    unsigned count = 0;
    for (size_t i = 0; i < NODES; i++)
        count += world.nodes[i].store_reads;
    return count;
}

/* Checks that `cmd` returns the merge of all stores. */
static void expect_merge(int consistency, uint64_t page_rows)
{
    struct base_buf text;
    struct rw_result r;
    base_buf_init(&text, 1 << 20);
    rw_expect(&world, ALL_NODES, &cmd, &text);
    rw_read(&world, 0, &cmd, consistency, page_rows, &r);
    ck_assert_uint_gt(r.rows, 0);
    rw_expect_text(&r, (char *)text.data);
    base_buf_fini(&text);
}

/* Checks that a read of the first row by column 4 has `part` among its rows. */
static void expect_first(bool descending, bool keeps_ties, const char *part)
{
    const struct model_rank_limit rank = {
        .table = world.table, .order = {4, descending}, .count = 1, .keeps_ties = keeps_ties};
    struct model_read ranked = cmd;
    struct rw_result r;
    ranked.rank = &rank;
    rw_read(&world, 0, &ranked, BASE_CL_QUORUM, 1000, &r);
    ck_assert_msg(r.outcome.rc == BASE_OK, "%s", r.outcome.err.text);
    ck_assert_msg(strstr((char *)r.text.data, part), "%s", r.text.data);
    rw_result_fini(&r);
}

TEST_GROUP(.timeout_s = 60);

TEST(lookups_and_small_scans_ask_each_node_once)
{
    for (unsigned i = 0; i < 8; i++) {
        begin();
        rw_put_row(&world, get_replicas(3), 3, 0, "4=x@5");
        cmd.filter_count = i & 1;
        if (i & 2)
            cmd.row_limit = cmd.filter_count ? 1 : 25;

        expect_merge(i & 4 ? BASE_CL_ONE : BASE_CL_QUORUM, 1000);
        ck_assert_uint_le(count_store_reads(), i % 4 == 1 ? NODES : QUORUM + NODES);
        rw_fini(&world);
    }
}

TEST(ranked_reads_ask_each_node_once)
{
    for (unsigned i = 0; i < 4; i++) {
        begin();
        expect_first(i & 1, i & 2, i & 1 ? "4/f" : "0/a");
        ck_assert_uint_le(count_store_reads(), NODES);
        rw_fini(&world);
    }
}

/* No replica matches both filters, but the merged row does. */
TEST(only_a_range_that_differs_is_fetched_again)
{
    begin();
    rw_put_row(&world, get_replica(3, 0), 3, 0, "4=x@5");
    rw_put_row(&world, get_replica(3, 1), 3, 0, "5=w@5");
    cmd.filter_count = 2;
    expect_merge(BASE_CL_ALL, 1000);
    ck_assert_uint_le(count_store_reads(), NODES + 4 * 3);
    rw_fini(&world);
}

TEST(rows_of_former_replicas_are_ignored)
{
    struct rw_result r;
    begin();
    rw_put_row(&world, ALL_NODES & ~get_replicas(3), 3, 0, "4=x@5");
    rw_put_row(&world, ALL_NODES & ~get_replicas(3), 3, 1, "4=x@5");
    cmd.filter_count = 1;
    rw_read(&world, 0, &cmd, BASE_CL_ONE, 1000, &r);
    rw_expect_text(&r, "");

    cmd.filter_count = 0; /* the two rows put the cut before all others */
    expect_first(true, false, "4=f");
    rw_fini(&world);
}

/* The failed node's missing page must not pass for an empty one. */
TEST(a_fenced_silent_or_dead_node_does_not_count)
{
    for (unsigned i = 0; i < 3 * NODES * 2; i++) {
        begin();
        struct rw_node *node = &world.nodes[i / 3 % NODES];
        node->store_rc = i % 3 == 0 ? BASE_E_CORRUPT : BASE_OK;
        node->silent = i % 3 == 1;
        rw_alive(&world, node->index, i % 3 != 2);
        expect_merge(i < 3 * NODES ? BASE_CL_ONE : BASE_CL_QUORUM, 1000);
        rw_fini(&world);
    }
}

/* A combined subrange may have no spare replica, although each of its ranges has one. */
TEST(a_node_whose_death_gossip_has_not_noticed_is_replaced)
{
    for (size_t i = 1; i < NODES; i++) {
        begin();
        rw_put_row(&world, get_replicas(3), 3, 0, "4=x@5");
        world.nodes[i].refuses = true;
        for (cmd.filter_count = 0; cmd.filter_count < 2; cmd.filter_count++)
            expect_merge(BASE_CL_QUORUM, 1000);
        rw_fini(&world);
    }
}

/* The last row is null only in the merge of two replicas, and thus comes first. */
TEST(a_cut_keeps_rows_that_may_become_null)
{
    struct base_buf mutation;
    begin();
    base_buf_init(&mutation, 256);
    ck_assert_int_eq(model_mutation_put(&mutation, lib_table_id, lib_pkey(3),
                                        (struct model_deletion){4, 1}, (struct base_slice){0}, NULL,
                                        0, NULL, 0),
                     BASE_OK);
    rw_put(&world, get_replica(3, 1), base_buf_view(&mutation));
    rw_put_row(&world, get_replica(3, 2), 3, 5, "5=w@5");
    for (uint32_t k = 0; k < 5; k++)
        rw_put_row(&world, get_replicas(3), 3, k, "live@9 4=z@9");

    const struct model_rank_limit rank = {.table = world.table, .order.column = 4, .count = 1};
    struct rw_result r;
    cmd.rank = &rank;
    rw_read(&world, 0, &cmd, BASE_CL_ALL, 1000, &r);
    ck_assert_msg(strstr((char *)r.text.data, "3/f [] 5=w@5"), "%s", r.text.data);

    rw_result_fini(&r);
    base_buf_fini(&mutation);
    rw_fini(&world);
}

TEST(failures_do_not_agree_on_an_empty_result)
{
    struct rw_result r;
    begin();
    for (size_t i = 0; i < NODES; i++)
        world.nodes[i].store_rc = BASE_E_CORRUPT;
    cmd.filter_count = 1;
    rw_read(&world, 0, &cmd, BASE_CL_QUORUM, 1000, &r);
    rw_expect_failure(&r, BASE_E_CORRUPT, "");
    rw_fini(&world);
}

TEST(a_shed_survey_does_not_fall_back_to_fetches)
{
    struct rw_result r;
    begin();
    for (size_t i = 0; i < NODES; i++)
        world.nodes[i].store_rc = BASE_E_OVERLOADED;
    cmd.filter_count = 1;
    rw_read(&world, 0, &cmd, BASE_CL_QUORUM, 1000, &r);
    ck_assert_uint_le(count_store_reads(), NODES);
    rw_expect_failure(&r, BASE_E_OVERLOADED, "");
    rw_fini(&world);
}

/* One replica is leaving and another is down. The live two agree, but a later quorum need include
 * neither, so the read must repair the future replica. */
TEST(a_read_of_a_moving_range_stays_monotonic)
{
    begin();
    const unsigned replicas = get_replicas(3);
    const int leaving = __builtin_ctz(get_replica(3, 1)), dead = __builtin_ctz(get_replica(3, 2));
    rw_put_row(&world, replicas & ~(1u << dead), 3, 0, "4=x@5");

    decommission(leaving);
    rw_alive(&world, (size_t)dead, false);

    struct base_buf text;
    base_buf_init(&text, 1 << 20);
    cmd.filter_count = 1;
    expect_merge(BASE_CL_QUORUM, 1000);
    rw_expect(&world, ALL_NODES & ~replicas, &cmd, &text);
    ck_assert_str_eq((char *)text.data, "3/a [] live@3 4=x@5\n");

    base_buf_fini(&text);
    rw_fini(&world);
}

/* The pending replicas have none of the rows of their new ranges. */
TEST(reads_ask_each_node_once_while_ranges_move)
{
    static const int levels[] = {BASE_CL_ONE, BASE_CL_QUORUM, BASE_CL_LOCAL_QUORUM, BASE_CL_ALL};
    for (unsigned i = 0; i < NODES * BASE_COUNT(levels) * 2; i++) {
        begin();
        rw_put_row(&world, get_replicas(3), 3, 0, "4=x@5");
        decommission((int)(i % NODES));
        cmd.filter_count = i / NODES % 2;

        expect_merge(levels[i / NODES / 2], 1000);
        ck_assert_uint_le(count_store_reads(), cmd.filter_count ? NODES : 3 + NODES);
        rw_fini(&world);
    }
}

TEST(ranked_reads_ask_each_node_once_while_ranges_move)
{
    for (unsigned i = 0; i < 2 * NODES; i++) {
        begin();
        decommission((int)(i / 2));
        expect_first(i & 1, false, i & 1 ? "4/f" : "0/a");
        ck_assert_uint_le(count_store_reads(), NODES);
        rw_fini(&world);
    }
}

/* No replica keeps the range, so the pending one must agree. The first read repairs it. */
TEST(a_survey_counts_a_pending_replica_only_if_it_agrees)
{
    struct base_buf text;
    base_buf_init(&text, 1 << 20);
    begin_with_factor(1);
    const unsigned replica = get_replicas(3);
    rw_put_row(&world, replica, 3, 0, "4=x@5");
    decommission(__builtin_ctz(replica));
    cmd.filter_count = 1;

    expect_merge(BASE_CL_QUORUM, 1000);
    rw_expect(&world, ALL_NODES & ~replica, &cmd, &text);
    ck_assert_str_eq((char *)text.data, "3/a [] live@3 4=x@5\n");

    const unsigned before = count_store_reads();
    expect_merge(BASE_CL_QUORUM, 1000);
    ck_assert_uint_le(count_store_reads() - before, NODES);

    base_buf_fini(&text);
    rw_fini(&world);
}
