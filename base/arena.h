/* Arena (bump) allocator for allocations that are freed together. The caller provides the struct.
 * Not thread-safe.
 *
 * Chunk sizes double from 1 KiB to 1 MiB. A large request gets a chunk of its own. */
#ifndef BASE_ARENA_H
#define BASE_ARENA_H

#include "base/bytes.h"

struct base_account;
struct base_arena_chunk;

struct base_arena {
    uint8_t *next; /* next free byte */
    uint8_t *end;  /* end of the current chunk */
    struct base_arena_chunk *chunks;
    size_t chunk_size;            /* minimum size of the next chunk; 0 selects the smallest size */
    size_t size_bytes;            /* total size of all chunks */
    struct base_account *account; /* is charged for the chunks, unless NULL (budget.h) */
};

void base_arena_init(struct base_arena *arena);
void base_arena_fini(struct base_arena *arena); /* Frees all chunks. The arena may be used again. */
/* Declares `name` as an empty local arena, which is freed when it goes out of scope. A `goto` must
 * not skip the declaration. */
#define BASE_AUTO_ARENA(name) __attribute__((cleanup(base_arena_fini))) struct base_arena name = {0}
/* Releases all allocations but keeps one chunk, so that a request loop does not call malloc(). */
void base_arena_reset(struct base_arena *arena);
/* Allocates from a new chunk. This is the slow path of base_arena_alloc_aligned(). */
void *base_arena_alloc_slow(struct base_arena *arena, size_t size, size_t align);
/* Returns `size` uninitialized bytes, or NULL if memory is exhausted. `align` must be a power of
 * two, at most 16. */
static inline void *base_arena_alloc_aligned(struct base_arena *arena, size_t size, size_t align)
{
    uintptr_t at = ((uintptr_t)arena->next + (align - 1)) & ~(uintptr_t)(align - 1);
    if (BASE_LIKELY(arena->next && size <= PTRDIFF_MAX && at + size <= (uintptr_t)arena->end)) {
        arena->next = (uint8_t *)(at + size);
        return (void *)at;
    }
    return base_arena_alloc_slow(arena, size, align);
}
/* Returns `size` uninitialized bytes aligned to 8, or NULL if memory is exhausted. */
static inline void *base_arena_alloc(struct base_arena *arena, size_t size)
{
    return base_arena_alloc_aligned(arena, size, 8);
}
/* Like base_arena_alloc(), but zeroes the memory. */
void *base_arena_zalloc(struct base_arena *arena, size_t size);
/* Copies `s` into the arena. On failure, returns NOMEM and leaves `out` empty. */
BASE_MUST int base_arena_copy(struct base_arena *arena, struct base_slice s,
                              struct base_slice *out);
/* Returns a NUL-terminated copy of `s` in the arena, or NULL if memory is exhausted. */
char *base_arena_strdup(struct base_arena *arena, struct base_slice s);

#endif
