/* Allocation fault injection. A test program that includes this file intercepts malloc,
 * calloc, realloc, aligned_alloc, posix_memalign and strdup in the objects under test, but not in
 * shared libraries. */
#ifndef TESTS_ALLOC_FAULT_H
#define TESTS_ALLOC_FAULT_H

#include <stdbool.h>
#include <stdint.h>

#include "tests/lib/wrap.h"

TEST_WRAP(malloc);
TEST_WRAP(calloc);
TEST_WRAP(realloc);
TEST_WRAP(aligned_alloc);
TEST_WRAP(posix_memalign);
TEST_WRAP(strdup);

/* Makes `times` consecutive allocations fail, starting with the k-th from now (0 is the next). */
void alloc_fault_set(uint64_t k, uint64_t times);
/* Stops injecting failures. Returns true if one was injected since alloc_fault_set(). */
bool alloc_fault_clear(void);
/* Returns the number of allocations since the process started. */
uint64_t alloc_fault_count(void);

#endif
