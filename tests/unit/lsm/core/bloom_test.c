/* Tests the Bloom filter. A false negative hides rows, and too many false positives send reads of
 * absent keys to the disk. */
#include "lsm/core/bloom.h"

#include <stdio.h>

#include "tests/lib/ck.h"
#include "tests/lib/rng.h"

static const double chances[] = {0.5, 0.1, 0.01, 0.001, 0.0001};
enum { KEYS = 200000 };

/* Returns the measured false-positive rate, and asserts that there are no false negatives. */
static double measure(double fp_chance, size_t keys, size_t hint, int64_t mask, int64_t base)
{
    struct rng rng = rng_seeded(5), again = rng;
    struct lsmi_bloom_builder b;
    struct base_slice section;
    struct lsmi_bloom bloom;
    lsmi_bloom_builder_init(&b, fp_chance, hint);
    size_t added = 0, found = 0;
    for (size_t i = 0; i < keys; i++)
        added += lsmi_bloom_builder_add(&b, ((int64_t)rng_u64(&rng) & mask) | base) == BASE_OK;
    ck_assert_int_eq(lsmi_bloom_builder_finish(&b, &section), BASE_OK);
    ck_assert(lsmi_bloom_parse(section, &bloom));
    for (size_t i = 0; i < keys; i++)
        found += lsmi_bloom_may_contain(&bloom, ((int64_t)rng_u64(&again) & mask) | base);
    ck_assert(added == keys && found == keys);
    size_t yes = 0, absent_keys = 400000;
    for (size_t i = 0; i < absent_keys; i++)
        yes += lsmi_bloom_may_contain(&bloom, ((int64_t)rng_u64(&rng) & mask) | base);
    double bits = (double)section.len * 8 / (double)keys;
    lsmi_bloom_builder_fini(&b);
    if (getenv("BLOOM_PRINT"))
        printf("chance %g: measured %g, %.2f bits a key\n", fp_chance,
               (double)yes / (double)absent_keys, bits);
    return (double)yes / (double)absent_keys;
}

TEST_GROUP(.timeout_s = 60);

TEST_LOOP(false_positive_rate_matches_fp_chance, 0, BASE_COUNT(chances))
{
    double measured = measure(chances[_i], KEYS, KEYS, -1, 0);
    ck_assert_msg(measured <= chances[_i] * 1.25 + 0.00003, "asked for %g, got %g", chances[_i],
                  measured);
    ck_assert_msg(measured >= chances[_i] * 0.3, "asked for %g, got %g: memory wasted", chances[_i],
                  measured);
}

TEST(tokens_of_one_node_are_spread_too)
{
    /* A node owns token ranges, so all of its tokens may share their high bits. */
    double measured =
        measure(0.01, KEYS, KEYS, INT64_C(0x0000ffffffffffff), INT64_C(0x1234000000000000));
    ck_assert_msg(measured <= 0.0125, "got %g", measured);
}

TEST_LOOP(more_keys_than_are_kept_in_memory, 0, 2)
{
    /* A hint that is far too large must not waste memory. */
    double measured = measure(0.01, 3000000, _i == 0 ? 3000000 : 20000000, -1, 0);
    ck_assert_msg(measured <= 0.0125 && measured >= 0.003, "got %g", measured);
}

TEST(none_when_not_wanted)
{
    struct lsmi_bloom_builder b;
    struct base_slice section;
    lsmi_bloom_builder_init(&b, 1, 10);
    ck_assert_int_eq(lsmi_bloom_builder_add(&b, 7), BASE_OK);
    ck_assert_int_eq(lsmi_bloom_builder_finish(&b, &section), BASE_OK);
    ck_assert_uint_eq(section.len, 0);
    lsmi_bloom_builder_fini(&b);
}

TEST(impossible_sections_are_refused)
{
    uint8_t bytes[LSMI_BLOOM_HEADER + LSMI_BLOOM_LINE] = {7};
    struct lsmi_bloom bloom;
    ck_assert(lsmi_bloom_parse(base_slice(bytes, sizeof bytes), &bloom));
    ck_assert(!lsmi_bloom_parse(base_slice(bytes, sizeof bytes - 1), &bloom));
    ck_assert(!lsmi_bloom_parse(base_slice(bytes, LSMI_BLOOM_HEADER), &bloom));
    bytes[0] = 31;
    ck_assert(!lsmi_bloom_parse(base_slice(bytes, sizeof bytes), &bloom));
    bytes[0] = 0;
    ck_assert(!lsmi_bloom_parse(base_slice(bytes, sizeof bytes), &bloom));
    bytes[0] = 7;
    bytes[3] = 1;
    ck_assert(!lsmi_bloom_parse(base_slice(bytes, sizeof bytes), &bloom));
}
