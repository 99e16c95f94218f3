/* Seeds and workload sizes of randomized tests. Every test has a fixed default seed, so runs are
 * reproducible. These environment variables change the defaults, and command-line options override
 * them:
 *
 *   RINGLET_TEST_SEED=N           uses seed N, or consecutive seeds that start at N
 *   RINGLET_TEST_ROUNDS=N         runs N rounds or seeds
 *   RINGLET_TEST_SCALE=short      reduces the workload to an eighth; `./runtests` sets this, and so
 *                                 do the sanitizer runs, which are 5 to 15 times slower */
#ifndef TESTS_SCALE_H
#define TESTS_SCALE_H

#include <stdbool.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

enum { TEST_SCALE_SHORT = 8 };

static inline uint64_t scale_divisor(void)
{
    const char *scale = getenv("RINGLET_TEST_SCALE");
    return scale && strcmp(scale, "short") == 0 ? TEST_SCALE_SHORT : 1;
}
/* Returns the scaled number of rounds for a default of `n`. The result is at least 1. */
static inline uint64_t scale_rounds(uint64_t n)
{
    return n / scale_divisor() ? n / scale_divisor() : 1;
}
/* Returns the scaled stride for a test that by default tries every n-th position. */
static inline uint64_t scale_stride(uint64_t n)
{
    return n * scale_divisor();
}

/* Returns RINGLET_TEST_SEED if it is set, otherwise `fixed`. */
static inline uint64_t test_seed(uint64_t fixed)
{
    const char *text = getenv("RINGLET_TEST_SEED");
    return text ? strtoull(text, NULL, 0) : fixed;
}
/* Returns RINGLET_TEST_ROUNDS if it is set, otherwise scale_rounds(n). */
static inline uint64_t test_rounds(uint64_t n)
{
    const char *text = getenv("RINGLET_TEST_ROUNDS");
    return text ? strtoull(text, NULL, 0) : scale_rounds(n);
}
/* Returns whether `seed` is among the test_rounds(count) seeds that start at test_seed(1). This is
 * the condition of a loop that starts with `seed = test_seed(1)`. */
static inline bool test_has_seed(uint64_t seed, uint64_t count)
{
    return seed - test_seed(1) < test_rounds(count);
}

#endif
