/* See image.h. All bytes beyond the size are zero. */
#include "tests/sim/database/image.h"

#include "tests/sim/database/coroutine.h"

/* This differs from the protocol's block size, so that the two have no boundary cases in common. */
enum { PIECE_SIZE = 5000 };

struct dbs_piece {
    size_t references;
    uint8_t bytes[PIECE_SIZE];
};

static const struct dbs_piece zeros;

static void release(struct dbs_piece **piece)
{
    if (*piece && --(*piece)->references == 0)
        free(*piece);
    *piece = NULL;
}

static uint8_t *make_writable(struct dbs_piece **piece)
{
    if (!*piece || (*piece)->references > 1) {
        struct dbs_piece *copy = dbs_allocate(sizeof *copy);
        if (*piece)
            *copy = **piece;
        copy->references = 1;
        release(piece);
        *piece = copy;
    }
    return (*piece)->bytes;
}

/* Returns how many of the `len` bytes at `offset` lie in one piece. */
static size_t get_span(uint64_t offset, size_t len)
{
    const size_t rest = PIECE_SIZE - offset % PIECE_SIZE;
    return len < rest ? len : rest;
}

struct dbs_image dbs_image_copy(const struct dbs_image *image)
{
    struct dbs_image copy = {0};
    dbs_image_resize(&copy, image->size);
    for (size_t i = 0; i * PIECE_SIZE < image->size; i++) {
        copy.pieces[i] = image->pieces[i];
        if (copy.pieces[i])
            copy.pieces[i]->references++;
    }
    return copy;
}

void dbs_image_fini(struct dbs_image *image)
{
    for (size_t i = 0; i < image->capacity; i++)
        release(&image->pieces[i]);
    free(image->pieces);
    *image = (struct dbs_image){0};
}

void dbs_image_read(const struct dbs_image *image, uint64_t offset, void *out, size_t len)
{
    BASE_ASSERT(offset + len <= image->size);
    for (size_t done = 0, span; done < len; done += span, offset += span) {
        const struct dbs_piece *piece = image->pieces[offset / PIECE_SIZE];
        span = get_span(offset, len - done);
        memcpy((uint8_t *)out + done, (piece ? piece : &zeros)->bytes + offset % PIECE_SIZE, span);
    }
}

void dbs_image_write(struct dbs_image *image, uint64_t offset, const void *data, size_t len)
{
    if (offset + len > image->size)
        dbs_image_resize(image, offset + len);

    for (size_t done = 0, span; done < len; done += span, offset += span) {
        uint8_t *bytes = make_writable(&image->pieces[offset / PIECE_SIZE]);
        span = get_span(offset, len - done);
        memcpy(bytes + offset % PIECE_SIZE, (const uint8_t *)data + done, span);
    }
}

void dbs_image_resize(struct dbs_image *image, uint64_t size)
{
    const size_t last = size / PIECE_SIZE;
    if (last >= image->capacity) {
        const size_t capacity = last + last / 8 + 1;
        struct dbs_piece **pieces = dbs_allocate(capacity * sizeof *pieces);
        for (size_t i = 0; i < image->capacity; i++)
            pieces[i] = image->pieces[i];
        free(image->pieces);
        image->pieces = pieces;
        image->capacity = capacity;
    }

    if (size < image->size) {
        uint8_t *bytes = make_writable(&image->pieces[last]);
        memset(bytes + size % PIECE_SIZE, 0, get_span(size, PIECE_SIZE));
        for (size_t i = last + 1; i < image->capacity; i++)
            release(&image->pieces[i]);
    }
    image->size = size;
}
