/* Growth of an array that lives in an arena. For an array on the heap, use base_array_reserve()
 * (base/bytes.h). */
#ifndef BASE_CONTAINER_ARENA_ARRAY_H
#define BASE_CONTAINER_ARENA_ARRAY_H

#include "base/arena.h"

/* Ensures that *items, which has room for *cap items of `item_size` bytes, has room for `count`. An
 * array starts with *items NULL and *cap 0.
 *
 * Growing copies the items to a block that is at least twice as large and aligned to 16 bytes, so
 * pointers to items become stale. The added items are uninitialized. Returns NOMEM and leaves the
 * array unchanged if memory is exhausted or the size overflows. */
BASE_MUST static inline int base_arena_array_reserve(struct base_arena *arena, void **items,
                                                     size_t *cap, size_t count, size_t item_size)
{
    if (count <= *cap)
        return BASE_OK;
    if (count > PTRDIFF_MAX / 2 / item_size)
        return BASE_E_NOMEM;
    size_t larger = *cap < 2 ? 4 : 2 * *cap;
    larger = larger < count ? count : larger;
    void *moved = base_arena_alloc_aligned(arena, larger * item_size, 16);
    if (!moved)
        return BASE_E_NOMEM;
    if (*cap)
        memcpy(moved, *items, *cap * item_size);
    *items = moved;
    *cap = larger;
    return BASE_OK;
}

#endif
