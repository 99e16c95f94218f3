/* Tests the set of row digests beyond its memory. A digest that it lost would let a commit
 * overwrite a change that the transaction has not seen. */
#include <stdlib.h>

#include "base/checksum.h"
#include "base/err.h"
#include "node/checked/row_digests.h"
#include "tests/lib/ck.h"

enum { RUN = 1 << 19 }; /* the entries that fit in memory */

static struct nodei_row_digests set;
static struct base_err err;

static uint64_t get_key(uint64_t row)
{
    return base_checksum(&row, sizeof row) | 1;
}

static int add(uint64_t row, uint64_t digest)
{
    return nodei_digests_add(&set, (struct nodei_row_digest){get_key(row), digest, NULL, row},
                             &err);
}

static void add_rows(uint64_t from, uint64_t to)
{
    int rc = BASE_OK;
    for (uint64_t row = from; rc == BASE_OK && row < to; row++)
        rc = add(row, 2 * row + 1);
    ck_assert_int_eq(rc, BASE_OK);
}

static int add_to_sum(void *sum, struct nodei_row_digest *entry)
{
    *(uint64_t *)sum += entry->digest;
    return BASE_OK;
}

static int remove_entry(void *ctx, struct nodei_row_digest *entry)
{
    (void)ctx;
    entry->digest = 0;
    return BASE_OK;
}

/* Returns the sum of the row's digests, or UINT64_MAX after an error. */
static uint64_t find(uint64_t row)
{
    uint64_t sum = 0;
    return nodei_digests_visit(&set, get_key(row), add_to_sum, &sum, &err) ? UINT64_MAX : sum;
}

TEST_GROUP(.timeout_s = 300);

TEST(every_entry_survives_repeated_merges)
{
    /* The second merge makes a table of three runs from one of two. */
    add_rows(0, RUN + 1);
    ck_assert_int_eq(add(7, 99), BASE_OK);
    add_rows(RUN + 1, 2 * RUN + 10);
    ck_assert_uint_eq(find(7), NODEI_DIGEST_AMBIGUOUS);
    for (uint64_t row = 1000; row < 2 * RUN + 10; row += 1000)
        ck_assert_int_eq(nodei_digests_visit(&set, get_key(row), remove_entry, NULL, &err), 0);
    add_rows(2 * RUN + 10, 3 * RUN + 10);

    uint64_t row = 8;
    while (row < 3 * RUN + 10 && find(row) == (row % 1000 || row > 2 * RUN ? 2 * row + 1 : 0))
        row++;
    ck_assert_uint_eq(row, 3 * RUN + 10);
    ck_assert_uint_eq(find(row), 0);
    ck_assert_uint_eq(find(7), NODEI_DIGEST_AMBIGUOUS);
    nodei_digests_fini(&set);
}

TEST(a_row_may_be_read_with_many_sets_of_columns)
{
    enum { SETS = 40, ROWS = 30000 }; /* which are more than two runs */
    static const long columns[SETS];
    int rc = BASE_OK;
    for (size_t i = 0; rc == BASE_OK && i < SETS * ROWS; i++)
        rc = nodei_digests_add(
            &set,
            (struct nodei_row_digest){get_key(i % ROWS), 3, (const void *)&columns[i / ROWS], 0},
            &err);
    ck_assert_int_eq(rc, BASE_OK);

    for (uint64_t row = 0; row < ROWS; row += 100)
        ck_assert_uint_eq(find(row), 3 * SETS);
    nodei_digests_fini(&set);
}

TEST(a_failed_merge_loses_nothing)
{
    add_rows(0, RUN + 1);
    setenv("TMPDIR", "/nonexistent", 1);
    ck_assert_uint_eq(find(1), UINT64_MAX);
    ck_assert_ptr_nonnull(strstr(err.text, "TMPDIR"));

    unsetenv("TMPDIR");
    ck_assert_uint_eq(find(1), 3);
    ck_assert_uint_eq(find(RUN), 2 * RUN + 1);
    nodei_digests_fini(&set);
}
