/* Tests coordinated reads through secondary indexes. A replica that missed a write must neither
 * hide rows that match by their newer value nor return rows that no longer match. */
#include <stdio.h>

#include "base/consistency.h"
#include "model/type/key.h"
#include "replication/read/read_private.h"
#include "tests/lib/ck.h"
#include "tests/unit/replication/read/read_world.h"

static struct rw_world world;
static const struct rw_options three = {.nodes = 3, .rf = 3, .speculative_retry = "NONE"};

static const struct model_filter x_and_w[] = {{.column = 4, .operand = {(const uint8_t *)"x", 1}},
                                              {.column = 5, .operand = {(const uint8_t *)"w", 1}}};

TEST_GROUP(.timeout_s = 300);

/* One replica missed an overwrite. If two replicas disagree, neither one's index result is trusted.
 * A single replica's result is. */
TEST(an_index_of_a_stale_replica_is_not_believed)
{
    struct rw_result r;
    struct rw_options options = three;
    options.indexed = true;
    rw_init(&world, &options, 6);
    rw_alive(&world, 2, false);
    rw_put_row(&world, 3, 0, 0, "live@3 4=x@3");
    rw_put_row(&world, 2, 0, 0, "4=y@5");
    rw_put_row(&world, 3, 0, 1, "live@3 4=y@3");
    rw_put_row(&world, 2, 0, 1, "4=x@5");
    rw_put_row(&world, 3, 0, 2, "live@3 5=z@3");
    rw_put_row(&world, 1, 0, 2, "4=x@5");
    rw_put_row(&world, 2, 0, 2, "5=w@6");
    struct model_read cmd = rw_command(&world, 0);
    cmd.filters = x_and_w;
    cmd.filter_count = 1;
    rw_read(&world, 0, &cmd, BASE_CL_QUORUM, 1, &r);
    rw_expect_text(&r, "0/b [] live@3 4=x@5\n0/c [] live@3 4=x@5 5=w@6\n");
    rw_fini(&world);
    rw_init(&world, &options, 6);
    rw_put_row(&world, 3, 0, 2, "live@3 5=z@3");
    rw_put_row(&world, 1, 0, 2, "4=x@5");
    rw_put_row(&world, 2, 0, 2, "5=w@6");
    world.nodes[2].refuses = true;
    rw_alive(&world, 2, false);
    cmd.filter_count = 2; /* each replica matches only one of the filters */
    rw_read(&world, 0, &cmd, BASE_CL_QUORUM, 1, &r);
    rw_expect_text(&r, "0/c [] live@3 4=x@5 5=w@6\n");
    rw_fini(&world);
}

/* Of two filters, the more selective one drives the read. All replicas use the same one, whichever
 * node coordinates, and the first is the fallback if counting fails. Otherwise a query for a rare
 * and a common value could read every row with the common one. */
TEST(most_selective_filter_drives_the_read)
{
    struct rw_result r;
    struct rw_options options = {.nodes = 5, .rf = 3, .indexed = true};
    const struct {
        uint64_t counts[2];
        int fails;
        uint32_t column;
    } cases[] = {{{9, 5}, 0, 5}, {{5, 9}, 0, 4}, {{UINT64_MAX, 9}, 0, 5}, {{9, 5}, BASE_E_IO, 4}};
    for (unsigned i = 0; i < BASE_COUNT(cases) * 5; i++) {
        unsigned counted = 0, compared = 0;
        rw_init(&world, &options, 60 + i);
        world.pending_percent = i % 3 * 50;
        for (size_t k = 0; k < world.count; k++) {
            memcpy(world.nodes[k].counts, cases[i / 5].counts, sizeof cases[0].counts);
            world.nodes[k].count_rc = cases[i / 5].fails;
        }
        struct model_read cmd = rw_command(&world, 0);
        cmd.filters = x_and_w;
        cmd.filter_count = 2;
        rw_read(&world, i % 5, &cmd, BASE_CL_QUORUM, 1000, &r);
        ck_assert_msg(r.outcome.rc == BASE_OK, "%s", r.outcome.err.text);
        rw_result_fini(&r);
        for (size_t k = 0; k < world.count; k++) {
            counted += world.nodes[k].count_ops;
            compared += world.nodes[k].filtered_reads;
            if (!world.nodes[k].filtered_reads)
                continue;
            ck_assert_uint_eq(world.nodes[k].filters_seen, 1);
            ck_assert_uint_eq(world.nodes[k].filter_first, cases[i / 5].column);
        }
        ck_assert_uint_ge(counted, 1);
        ck_assert_uint_ge(compared, 2);
        rw_fini(&world);
    }
    /* A read from a single replica sends all filters at once. */
    rw_init(&world, &options, 6);
    struct model_read cmd = rw_command(&world, 0);
    cmd.filters = x_and_w;
    cmd.filter_count = 2;
    rw_read(&world, 0, &cmd, BASE_CL_ONE, 1000, &r);
    ck_assert_msg(r.outcome.rc == BASE_OK, "%s", r.outcome.err.text);
    rw_result_fini(&r);
    for (size_t k = 0; k < world.count; k++) {
        ck_assert_uint_eq(world.nodes[k].count_ops, 0);
        ck_assert(!world.nodes[k].filtered_reads || world.nodes[k].filters_seen == 2);
    }
    rw_fini(&world);
}

/* The read does not wait for a slow or silent replica to estimate the filters' selectivity. */
TEST(read_does_not_wait_for_selectivity)
{
    struct rw_options options = {.nodes = 5, .rf = 3, .indexed = true};
    for (unsigned i = 0; i < 15; i++) {
        struct rw_result r;
        rw_init(&world, &options, 80 + i);
        world.nodes[i % 5].silent = true;
        struct model_read cmd = rw_command(&world, 0);
        cmd.filters = x_and_w;
        cmd.filter_count = 2;
        rw_read(&world, (i + 1) % 5, &cmd, BASE_CL_QUORUM, 1000, &r);
        rw_expect_text(&r, "");
        rw_fini(&world);
    }
}
