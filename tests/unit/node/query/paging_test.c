/* Tests paged SELECTs over SSTables. Without this test, a driver that reads partitions larger than
 * a block could get an error or duplicate rows at a page boundary. */
#include "tests/lib/ck.h"
#include "tests/unit/node/node_fixture.h"

#include "base/consistency.h"
#include "cql/exec.h"
#include "features/admin/admin.h"
#include "node/client.h"

enum { PARTITIONS = 20, ROWS = 600 };

static void fill(void)
{
    char sensor[16];
    OK(node_txn_begin(fixture.session, &fixture.err));
    for (int p = 0; p < PARTITIONS; p++)
        for (int row = 0; row < ROWS; row++) {
            snprintf(sensor, sizeof sensor, "s%d", p);
            OK(fixture_write(fixture.session, sensor, row, row));
        }
    OK(node_txn_apply(fixture.session, &fixture.err));
    node_txn_end(fixture.session);
    struct base_buf json;
    base_buf_init(&json, 4096);
    OK(admin_run(fixture.node, NULL, "flush", NULL, 0, &json, &fixture.err));
    base_buf_fini(&json);
}

/* Returns the number of rows in all pages of the query. */
static uint32_t count(const char *text, int32_t page_size)
{
    struct node_query *query;
    const struct cql_result *result;
    struct base_buf state;
    uint32_t rows = 0;
    base_buf_init(&state, 65536);
    OK(node_query_prepare(fixture.session, base_slice_str(text), &query, &fixture.err));
    do {
        struct node_query_options options = {.consistency = BASE_CL_ONE,
                                             .serial_consistency = BASE_CL_SERIAL,
                                             .page_size = page_size};
        if (state.len)
            options.paging_state = base_buf_view(&state);
        OK(node_query_run(query, NULL, 0, &options, &result, &fixture.err));
        ck_assert_uint_le(result->row_count, (uint32_t)page_size);
        rows += result->row_count;
        base_buf_reset(&state);
        OK(base_buf_put_slice(&state, base_buf_view(&result->paging_state)));
    } while (result->has_more);
    node_query_free(query);
    base_buf_fini(&state);
    return rows;
}

TEST_GROUP(.setup = fixture_setup, .teardown = fixture_teardown, .timeout_s = 60);

TEST(partitions_of_several_blocks)
{
    static const int32_t sizes[] = {50, ROWS - 1, ROWS, ROWS + 1, 1000, 5000};
    fill();
    for (size_t i = 0; i < BASE_COUNT(sizes); i++) {
        ck_assert_uint_eq(count("SELECT * FROM lab.readings", sizes[i]), PARTITIONS * ROWS);
        ck_assert_uint_eq(count("SELECT * FROM lab.readings PER PARTITION LIMIT 3", sizes[i]),
                          PARTITIONS * 3);
        ck_assert_uint_eq(count("SELECT DISTINCT sensor FROM lab.readings", sizes[i]), PARTITIONS);
        ck_assert_uint_eq(
            count("SELECT * FROM lab.readings WHERE celsius > 590 ALLOW FILTERING", sizes[i]),
            PARTITIONS * (ROWS - 591));
    }
}
