/* Comparators for qsort() and bsearch(). Each orders an array of the named type, ascending. */
#ifndef BASE_CONTAINER_COMPARE_H
#define BASE_CONTAINER_COMPARE_H

#include "base/bytes.h"

static inline int base_compare_slices(const void *a, const void *b)
{
    return base_slice_compare(*(const struct base_slice *)a, *(const struct base_slice *)b);
}

static inline int base_compare_u64(const void *a, const void *b)
{
    const uint64_t x = *(const uint64_t *)a, y = *(const uint64_t *)b;
    return (x > y) - (x < y);
}

static inline int base_compare_i64(const void *a, const void *b)
{
    const int64_t x = *(const int64_t *)a, y = *(const int64_t *)b;
    return (x > y) - (x < y);
}

#endif
