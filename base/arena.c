/* Arena allocator. Chunks form a list, newest first, and allocation bumps a pointer in the
 * newest. */
#include "base/arena.h"

#include "base/budget.h"
#include "base/pager.h"

enum { CHUNK_MIN = 1024, CHUNK_MAX = 1 << 20 };

struct base_arena_chunk {
    struct base_arena_chunk *next;
    size_t size; /* including this header */
    _Alignas(16) uint8_t bytes[];
};

void base_arena_init(struct base_arena *arena)
{
    *arena = (struct base_arena){.chunk_size = CHUNK_MIN};
}

static struct base_arena_chunk *new_chunk(struct base_arena *arena, size_t size)
{
    if (base_account_charge(arena->account, size) != BASE_OK)
        return NULL;
    struct base_arena_chunk *chunk = malloc(size);
    if (!chunk) {
        base_account_credit(arena->account, size);
        return NULL;
    }

    chunk->size = size;
    arena->size_bytes += size;
    return chunk;
}

/* Frees `first` and all older chunks. */
static void free_chunks(struct base_arena *arena, struct base_arena_chunk *first)
{
    for (struct base_arena_chunk *chunk = first, *next; chunk; chunk = next) {
        next = chunk->next;
        base_account_credit(arena->account, chunk->size);
        free(chunk);
    }
}

void base_arena_fini(struct base_arena *arena)
{
    free_chunks(arena, arena->chunks);
    base_arena_init(arena);
}

void base_arena_reset(struct base_arena *arena)
{
    struct base_arena_chunk *keep = arena->chunks;
    if (!keep)
        return;
    free_chunks(arena, keep->next);
    keep->next = NULL;
    if (keep->size > 2 * CHUNK_MAX) { /* do not retain the chunk of one huge request */
        free_chunks(arena, keep);
        *arena = (struct base_arena){.account = arena->account};
        return;
    }
    arena->next = keep->bytes;
    arena->end = (uint8_t *)keep + keep->size;
    arena->size_bytes = keep->size;
}

void *base_arena_alloc_slow(struct base_arena *arena, size_t size, size_t align)
{
    BASE_ASSERT(align && align <= 16 && (align & (align - 1)) == 0);
    if (size > SIZE_MAX / 2)
        return NULL;

    size_t want = sizeof(struct base_arena_chunk) + size + align;
    size_t chunk_size = arena->chunk_size ? arena->chunk_size : CHUNK_MIN;
    if (want > chunk_size / 4 && arena->chunks && want > CHUNK_MIN) {
        /* A large request gets its own chunk behind the current one, which stays in use. */
        struct base_arena_chunk *own = new_chunk(arena, want);
        if (!own)
            return NULL;
        own->next = arena->chunks->next;
        arena->chunks->next = own;

        /* If such requests make up the arena, they should soon share chunks too. */
        if (chunk_size < arena->size_bytes / 4 && chunk_size < CHUNK_MAX)
            arena->chunk_size = chunk_size * 2;
        return (void *)(((uintptr_t)own->bytes + (align - 1)) & ~(uintptr_t)(align - 1));
    }

    while (chunk_size < want)
        chunk_size *= 2;
    struct base_arena_chunk *chunk = new_chunk(arena, chunk_size);
    if (!chunk)
        return NULL;

    chunk->next = arena->chunks;
    arena->chunks = chunk;
    arena->chunk_size = chunk_size < CHUNK_MAX ? chunk_size * 2 : CHUNK_MAX;

    uintptr_t at = ((uintptr_t)chunk->bytes + (align - 1)) & ~(uintptr_t)(align - 1);
    arena->next = (uint8_t *)(at + size);
    arena->end = (uint8_t *)chunk + chunk_size;
    return (void *)at;
}

size_t base_arena_list_chunks(const struct base_arena *arena, size_t size_min,
                              struct base_slice *out)
{
    size_t count = 0;
    for (const struct base_arena_chunk *chunk = arena->chunks; chunk; chunk = chunk->next) {
        if (out && chunk->size >= size_min)
            out[count] = base_slice(chunk->bytes, chunk->size - sizeof *chunk);
        count += chunk->size >= size_min;
    }
    return count;
}

void *base_arena_zalloc(struct base_arena *arena, size_t size)
{
    void *p = base_arena_alloc(arena, size);
    return p ? memset(p, 0, size) : NULL;
}

int base_arena_copy(struct base_arena *arena, struct base_slice s, struct base_slice *out)
{
    *out = (struct base_slice){0};
    uint8_t *p = base_arena_alloc_aligned(arena, s.len ? s.len : 1, 1);
    if (!p)
        return BASE_E_NOMEM;
    if (s.len)
        memcpy(p, s.data, s.len);
    *out = (struct base_slice){p, s.len};
    return BASE_OK;
}

char *base_arena_strdup(struct base_arena *arena, struct base_slice s)
{
    char *p = base_arena_alloc_aligned(arena, s.len + 1, 1);
    if (p) {
        if (s.len)
            memcpy(p, s.data, s.len);
        p[s.len] = 0;
    }
    return p;
}
