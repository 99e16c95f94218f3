/* The spool (spool.h). Keys are partitioned by their digests, as in a Grace hash join. */
#include "bindings/c/import/spool.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <unistd.h>

#include "base/checksum.h"

enum { MEMORY_SIZE = 4 << 20, BUCKET_BUFFER_SIZE = 16 << 10, KEYS_PER_PASS = 1 << 18 };

struct key_entry {
    uint64_t digest[2], content;
    uint64_t number; /* the row plus 1; 0 in an empty slot of a hash table */
};

/* A sequence of blocks. Offsets below MEMORY_SIZE are in memory, and the others in the file. */
struct tape {
    struct block {
        uint64_t offset, len;
    } * blocks;
    size_t count, cap;
    struct base_buf tail; /* what follows the last block */
};

struct capi_spool {
    const char *dir;
    int fd; /* -1 until the file is needed */
    uint64_t file_end;
    struct base_buf memory, block, slots;
    struct tape tapes[CAPI_SPOOL_BUCKETS + 1]; /* the buckets, and then the rows */
};

struct capi_spool *capi_spool_new(const char *dir)
{
    struct capi_spool *spool = malloc(sizeof *spool);
    if (!spool)
        return NULL;
    *spool = (struct capi_spool){.dir = dir, .fd = -1, .file_end = MEMORY_SIZE};
    base_buf_init(&spool->memory, MEMORY_SIZE);
    base_buf_init(&spool->block, BUCKET_BUFFER_SIZE);
    base_buf_init(&spool->slots, SIZE_MAX / 2);
    for (size_t i = 0; i < CAPI_SPOOL_BUCKETS; i++)
        base_buf_init(&spool->tapes[i].tail, BUCKET_BUFFER_SIZE);
    return spool;
}

void capi_spool_free(struct capi_spool *spool)
{
    if (!spool)
        return;
    for (size_t i = 0; i < BASE_COUNT(spool->tapes); i++) {
        free(spool->tapes[i].blocks);
        base_buf_fini(&spool->tapes[i].tail);
    }
    base_buf_fini(&spool->memory);
    base_buf_fini(&spool->block);
    base_buf_fini(&spool->slots);
    if (spool->fd >= 0)
        close(spool->fd);
    free(spool);
}

static int create_file(struct capi_spool *spool, struct base_err *err)
{
    char path[4096];
    if ((spool->fd = open(spool->dir, O_TMPFILE | O_RDWR | O_CLOEXEC, 0600)) >= 0)
        return BASE_OK;
    const char *dir = getenv("TMPDIR");
    spool->dir = "TMPDIR";
    snprintf(path, sizeof path, "%s/ringlet-XXXXXX", dir && *dir ? dir : "/tmp");
    if ((spool->fd = mkostemp(path, O_CLOEXEC)) < 0 || unlink(path) != 0)
        return base_err_errno(err, "create the temporary file", path);
    return BASE_OK;
}

/* Writes a block from `from`, or reads it into `to` if that is not NULL. */
static int transfer(struct capi_spool *spool, struct block block, const uint8_t *from, uint8_t *to,
                    struct base_err *err)
{
    for (size_t done = 0; done < block.len;) {
        const off_t at = (off_t)(block.offset - MEMORY_SIZE + done);
        errno = EIO;
        const ssize_t n = to ? pread(spool->fd, to + done, block.len - done, at)
                             : pwrite(spool->fd, from + done, block.len - done, at);
        if (n > 0)
            done += (size_t)n;
        else if (errno != EINTR)
            return base_err_errno(err, "keep the rows in a temporary file in", spool->dir);
    }
    return BASE_OK;
}

static int add_block(struct capi_spool *spool, struct tape *tape, struct base_slice bytes,
                     struct base_err *err)
{
    struct block block = {spool->memory.len, bytes.len};
    BASE_TRY(base_array_reserve((void **)&tape->blocks, &tape->cap, tape->count + 1, sizeof block));
    if (base_buf_put_slice(&spool->memory, bytes) != BASE_OK) {
        if (spool->fd < 0)
            BASE_TRY(create_file(spool, err));
        block.offset = spool->file_end;
        spool->file_end += block.len;
        BASE_TRY(transfer(spool, block, bytes.data, NULL, err));
    }
    tape->blocks[tape->count++] = block;
    return BASE_OK;
}

static int read_block(struct capi_spool *spool, const struct tape *tape, size_t index,
                      struct base_buf *out, struct base_err *err)
{
    base_buf_reset(out);
    if (index >= tape->count)
        return base_buf_put_slice(out, base_buf_view(&tape->tail));
    const struct block block = tape->blocks[index];
    if (block.offset < MEMORY_SIZE)
        return base_buf_put(out, spool->memory.data + block.offset, block.len);
    BASE_TRY(base_buf_reserve(out, block.len));
    out->len = block.len;
    return transfer(spool, block, NULL, out->data, err);
}

int capi_spool_add_block(struct capi_spool *spool, struct base_slice block, struct base_err *err)
{
    return add_block(spool, &spool->tapes[CAPI_SPOOL_BUCKETS], block, err);
}

int capi_spool_read_block(struct capi_spool *spool, size_t index, struct base_buf *out,
                          struct base_err *err)
{
    return read_block(spool, &spool->tapes[CAPI_SPOOL_BUCKETS], index, out, err);
}

int capi_spool_add_key(struct capi_spool *spool, struct base_slice key, uint64_t content,
                       uint64_t row, struct base_err *err)
{
    struct key_entry entry = {.content = content, .number = row + 1};
    base_digest(key.data, key.len, (uint8_t *)entry.digest);
    struct tape *tape = &spool->tapes[entry.digest[0] % CAPI_SPOOL_BUCKETS];
    if (tape->tail.len == BUCKET_BUFFER_SIZE) {
        BASE_TRY(add_block(spool, tape, base_buf_view(&tape->tail), err));
        base_buf_reset(&tape->tail);
    }
    return base_buf_put(&tape->tail, &entry, sizeof entry);
}

/* Maps 32 bits of a digest to a number below `count`. */
static size_t reduce(uint64_t digest, size_t count)
{
    return (digest >> 32) * count >> 32;
}

/* Adds an entry to a hash table, or records its conflict. Returns false if the table is full. */
static bool insert_entry(struct key_entry *slots, size_t count, const struct key_entry *entry,
                         struct capi_conflict *first)
{
    size_t at = reduce(entry->digest[1], count);
    for (size_t left = count;
         slots[at].number && memcmp(slots[at].digest, entry->digest, sizeof entry->digest) != 0;
         at = at + 1 < count ? at + 1 : 0)
        if (--left == 0)
            return false;
    if (!slots[at].number)
        slots[at] = *entry;
    else if ((!entry->content || entry->content != slots[at].content) &&
             (!first->row || entry->number <= first->row))
        *first =
            (struct capi_conflict){entry->number - 1, slots[at].number - 1, entry->content != 0};
    return true;
}

int capi_spool_find_conflict(struct capi_spool *spool, size_t bucket, struct capi_conflict *first,
                             struct base_err *err)
{
    BASE_ASSERT(bucket < CAPI_SPOOL_BUCKETS);
    const struct tape *tape = &spool->tapes[bucket];
    const size_t count =
        (tape->count * BUCKET_BUFFER_SIZE + tape->tail.len) / sizeof(struct key_entry);
    const size_t passes = (count + KEYS_PER_PASS - 1) / KEYS_PER_PASS;

    for (size_t pass = 0; pass < passes; pass++) {
        const size_t slot_count = 2 * count / passes, size = slot_count * sizeof(struct key_entry);
        BASE_TRY(base_buf_reserve(&spool->slots, size));
        struct key_entry *slots = memset(spool->slots.data, 0, size);

        for (size_t index = 0; index <= tape->count; index++) {
            BASE_TRY(read_block(spool, tape, index, &spool->block, err));
            const struct key_entry *entries = (const void *)spool->block.data;
            for (size_t i = 0; i < spool->block.len / sizeof *entries; i++)
                if (reduce(entries[i].digest[0], passes) == pass &&
                    !insert_entry(slots, slot_count, &entries[i], first))
                    return base_err_set(
                        err, BASE_E_LIMIT,
                        "too many keys have similar hashes: write the frame in parts");
        }
    }
    return BASE_OK;
}
