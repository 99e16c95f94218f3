/* Disables checksums in a fuzz target that includes this file. Every checksum, on both reads and
 * writes, is the same constant (not 0, which sometimes means "none"). Mutated inputs therefore
 * reach the code behind the checksums, as the output of a hostile or buggy writer would. */
#ifndef TESTS_CHECKSUM_OFF_H
#define TESTS_CHECKSUM_OFF_H

#include "tests/lib/wrap.h"

TEST_WRAP(base_checksum);
TEST_WRAP(base_checksum_seeded);

#endif
