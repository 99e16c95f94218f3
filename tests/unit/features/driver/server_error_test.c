/* Tests the recognition of a server's errors by their messages. If it were wrong, SQL over
 * cassandra:// would fail at a guardrail to which it can adapt, or give wrong advice. */
#include "base/assert.h"
#include "features/driver/client/server_error.h"
#include "tests/lib/ck.h"

#define NONE UINT32_MAX

static const struct {
    const char *message;
    enum driver_server_error error;
    uint32_t limit;
} cases[] = {
    {"Batch too large", DRIVER_ERROR_BATCH_SIZE, NONE},
    {"10.0.0.1:9042: Batch too large", DRIVER_ERROR_BATCH_SIZE, NONE},
    {"Cannot use selection function writeTime on non-frozen collection s",
     DRIVER_ERROR_ELEMENT_TIMES, NONE},
    {"Guardrail allow_filtering violated: Querying with ALLOW FILTERING is not allowed",
     DRIVER_ERROR_FILTERING, NONE},
    {"Guardrail partition_keys_in_select violated: Aborting query with partition keys in IN clause "
     "on table t, number of partition keys 4 exceeds fail threshold of 3.",
     DRIVER_ERROR_IN_VALUES, 3},
    {"Guardrail in_select_cartesian_product violated: Aborting query because the cartesian product "
     "of the IN restrictions on partition key produces 7 values, this exceeds fail threshold of 6.",
     DRIVER_ERROR_IN_VALUES, 6},
    {"Guardrail page_size violated: Aborting query for table t, page size 5000 exceeds fail "
     "threshold of 100.",
     DRIVER_ERROR_PAGE_SIZE, 100},
    {"Guardrail page_size violated: exceeds fail threshold of 0.", DRIVER_ERROR_PAGE_SIZE, NONE},
    {"Guardrail page_size violated: exceeds fail threshold of -1", DRIVER_ERROR_PAGE_SIZE, NONE},
    {"Guardrail page_size violated: exceeds fail threshold of 2147483648", DRIVER_ERROR_PAGE_SIZE,
     NONE},
    {"Undefined column name v in table s.t", DRIVER_ERROR_OTHER, NONE},
    {"", DRIVER_ERROR_OTHER, NONE},
};

TEST_LOOP(a_message_identifies_its_error_and_limit, 0, BASE_COUNT(cases))
{
    uint32_t limit;
    ck_assert_int_eq(driver_classify_error(cases[_i].message, &limit), cases[_i].error);
    ck_assert_uint_eq(limit, cases[_i].limit);
    ck_assert_int_eq(driver_classify_error(cases[_i].message, NULL), cases[_i].error);
}
